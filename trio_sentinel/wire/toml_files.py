"""Reads the TOML files that people write: sentinel.toml, the client profile and the inventory of ``init``.

An error names the line or the key. It never quotes a line, which may contain a password.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from types import UnionType
from typing import Any, Final, Literal, Union, get_args, get_origin, get_type_hints

import msgspec
from msgspec import Struct

from trio_sentinel.wire.signs import is_utf_16, odd_sign, without_mark

_TYPES: Final = {
    "str": "a string in quotes",
    "int": "an integer",
    "float": "a number",
    "bool": "true or false",
    "array": "a list in [brackets]",
    "object": "a table",
}
MAX_DEPTH: Final = 32
_TOO_DEEP: Final = "invalid TOML: lists or tables are nested too deeply"
_TOO_LARGE: Final = "invalid TOML: an integer has more than 64 bits"
_QUOTE_DOTS: Final = 'A key with a dot in it must be in quotes, as in "10.0.0.1"'


class Invalid(Exception):
    """The file cannot be used. ``hint`` may suggest a fix, and ``key`` is unknown or has the wrong type."""

    def __init__(self, problem: str, hint: str = "", *, key: str = "") -> None:
        self.problem, self.hint, self.key = problem, hint, key
        super().__init__(f"{problem}. {hint}" if hint else problem)


def parse_toml(content: bytes, *, example: str) -> dict[str, Any]:
    """The table in `content`. `example` is a valid line, for the hint after a syntax error. Raises Invalid."""
    import tomllib  # slow to import, and most sentinels have no such file

    if is_utf_16(content):
        raise Invalid("the file is UTF-16", "Save it as UTF-8")
    try:
        text = without_mark(content).decode()
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise Invalid(f"line {line} is not UTF-8", "Save the file as UTF-8") from None
    try:
        table = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        odd = odd_sign(error.doc[error.pos : error.pos + 1].strip("\t\n"))
        hint = f"That character {odd}" if odd else f"Write lines like: {example}"
        raise Invalid(f"invalid TOML: {error}", hint) from None
    except RecursionError:
        raise Invalid(_TOO_DEEP) from None
    except ValueError:  # Python's limit on the digits of an integer
        raise Invalid(_TOO_LARGE) from None
    _check_size(table, MAX_DEPTH)
    return table


def _check_size(value: Any, depth_left: int) -> None:
    """Dotted keys and hexadecimal numbers get past those limits of Python, and would meet them in an error message."""
    if isinstance(value, int) and value.bit_length() > 64:
        raise Invalid(_TOO_LARGE)
    if isinstance(value, dict | list):
        if not depth_left:
            raise Invalid(_TOO_DEEP)
        for inner in value.values() if isinstance(value, dict) else value:
            _check_size(inner, depth_left - 1)


def as_struct[S: Struct](table: dict[str, Any], shape: type[S]) -> S:
    """Convert a parsed file. An unknown key is refused, because it is usually a typo. Raises Invalid."""
    _check(table, shape, "", shape)
    return msgspec.convert(table, shape)


def _check(value: Any, kind: Any, key: str, root: type[Struct]) -> None:
    """Inner values come first, so the error has the full key. msgspec would leave out the keys of a dict."""
    for choice in _choices(kind):
        for inner in _inner_values(value, choice, key, root):
            _check(*inner, root)
    try:
        msgspec.convert(value, kind)
    except msgspec.ValidationError as error:
        raise _explained(str(error), value, kind, key) from None


def _choices(kind: Any) -> tuple[Any, ...]:
    return get_args(kind) if get_origin(kind) in (Union, UnionType) else (kind,)


def _inner_values(value: Any, kind: Any, key: str, root: type[Struct]) -> Iterator[tuple[Any, Any, str]]:
    """Each with its type and its key."""
    prefix = f"{key}." if key else ""
    if isinstance(value, list) and get_origin(kind) is tuple:
        yield from ((item, get_args(kind)[0], f"{key}[{index}]") for index, item in enumerate(value))
    elif isinstance(value, dict) and get_origin(kind) is dict:
        yield from ((item, get_args(kind)[1], prefix + name) for name, item in value.items())
    elif isinstance(value, dict) and get_origin(kind) is None and issubclass(kind, Struct):
        types = get_type_hints(kind, include_extras=True)
        for name, item in value.items():
            if name in kind.__struct_fields__:
                yield item, types[name], prefix + name
            elif name in root.__struct_fields__:
                raise Invalid(f"unknown key '{prefix}{name}'", f"Move '{name}' above the first [table] line")
            else:
                known = ", ".join(kind.__struct_fields__)
                raise Invalid(f"unknown key '{prefix}{name}'; known: {known}", key=prefix + name)


def _explained(error: str, value: Any, kind: Any, key: str) -> Invalid:
    """An error of msgspec, in the terms of TOML."""
    if found := re.fullmatch(r"Expected `(.+)`, got `\w+`", error):
        wanted = " or ".join(_TYPES.get(name, name) for name in found[1].split(" | ") if name != "null")
        # A dot in an unquoted key makes a table. Only keys that the user chooses have dots, and none of them is a list.
        may_be_dotted = isinstance(value, dict) and "array" not in found[1]
        return Invalid(f"'{key}' must be {wanted}", _QUOTE_DOTS if may_be_dotted else "", key=key)
    if found := re.fullmatch(r"Expected `\w+` ([<>].+)", error):
        return Invalid(f"'{key}' must be {found[1]}: {value}")
    if found := re.fullmatch(r"Object missing required field `(\w+)`", error):
        return Invalid(f"'{f'{key}.' if key else ''}{found[1]}' is missing")
    for choice in (one for one in _choices(kind) if get_origin(one) is Literal):
        return Invalid(f"'{key}' cannot be {value!r}", f"Use one of these values: {', '.join(get_args(choice))}")
    return Invalid(f"{error} (at '{key}')" if key else error)
