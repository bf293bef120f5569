"""The documents of ``reports/`` as JSON, and as replies and back: maps in maps, with numbers, truth values and nulls.

In RESP3 a reply has the shape of the JSON document, so `msgspec.convert` reads it back. RESP2 has neither maps nor
truth values: a map is a list of names and values in turn, and true is 1. `read` knows from the class what was meant.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from functools import lru_cache
from typing import Any, Final

import msgspec
from msgspec import inspect

from trio_sentinel.wire import resp

_NULL: Final = {2: resp.null_bulk(2), 3: resp.null_bulk(3)}
_TRUTH: Final = {2: {True: b":1\r\n", False: b":0\r\n"}, 3: {True: b"#t\r\n", False: b"#f\r\n"}}


def as_json(document: object) -> bytes:
    """The document as JSON. Names of masters may be any bytes, and JSON may not."""
    try:
        return msgspec.json.encode(document)
    except UnicodeEncodeError:
        return msgspec.json.encode(as_utf8(msgspec.to_builtins(document)))


def as_utf8(value: Any) -> Any:
    """`value` with a replacement character for each byte that is no UTF-8."""
    if isinstance(value, str):
        return value if value.isascii() else resp.encode(value).decode("utf-8", "replace")
    if isinstance(value, dict):
        return {as_utf8(name): as_utf8(one) for name, one in value.items()}
    return [as_utf8(one) for one in value] if isinstance(value, list | tuple) else value


def write(document: object, proto: int) -> bytes:
    """The reply for an instance of a document class."""
    return _write(msgspec.to_builtins(document), proto)


def _write(value: Any, proto: int) -> bytes:
    if value is None:
        return _NULL[proto]
    if isinstance(value, str):
        return resp.bulk(value)
    if isinstance(value, bool):
        return _TRUTH[proto][value]
    if isinstance(value, int):
        return resp.integer(value)
    if isinstance(value, float):
        return resp.double(value, proto)
    if isinstance(value, Mapping):
        return resp.mapping([(resp.bulk(str(name)), _write(one, proto)) for name, one in value.items()], proto)
    return resp.array([_write(one, proto) for one in value])


@lru_cache(maxsize=64)  # a thousand masters are a thousand documents
def _type_of(kind: Hashable) -> inspect.Type:
    return inspect.type_info(kind)


def read[T](kind: type[T], reply: Any) -> T:
    """The document in a reply of either protocol, as client libraries give it. Raises msgspec.ValidationError."""
    shape: Any = kind
    try:
        return msgspec.convert(_named(_type_of(shape), reply), kind, strict=False)
    except UnicodeEncodeError as error:  # such a text where a number must be
        raise msgspec.ValidationError(str(error)) from None


def _named(kind: inspect.Type, value: Any) -> Any:
    """`value` with maps where `kind` has some."""
    if isinstance(value, bytes):
        return resp.decode(value)
    if isinstance(kind, inspect.UnionType):
        kind = next((one for one in kind.types if not isinstance(one, inspect.NoneType)), kind)
    if isinstance(kind, inspect.StructType | inspect.DataclassType | inspect.DictType):
        if isinstance(value, list):
            value = dict(zip(map(_text, value[::2]), value[1::2], strict=False))
        if not isinstance(value, Mapping):
            return value
        if isinstance(kind, inspect.DictType):
            return {_text(name): _named(kind.value_type, one) for name, one in value.items()}
        fields = {field.encode_name: field.type for field in kind.fields}
        return {_text(name): _named(fields.get(_text(name), _ANY), one) for name, one in value.items()}
    if isinstance(value, list | tuple):
        inner = kind.item_type if isinstance(kind, inspect.VarTupleType) else _ANY
        return [_named(inner, one) for one in value]
    if isinstance(value, Mapping):  # in a field that may have anything
        return {_text(name): _named(_ANY, one) for name, one in value.items()}
    return value


_ANY: Final = inspect.AnyType()


def _text(name: Any) -> str:
    return resp.decode(name) if isinstance(name, bytes) else str(name)
