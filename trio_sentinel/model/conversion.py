"""Converts a value from an application to a declared type, or refuses it by name.

Errors show the value's type and never the value, which may be a password.
"""

from __future__ import annotations

import inspect
import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from types import NoneType, UnionType
from typing import Annotated, Any, Final, Literal, TypeAlias, Union, get_args, get_origin

Seed: TypeAlias = Annotated[int, "or a name"]
"""A search counts its seeds, but a name seeds a single run just as well."""

_NAMES: Final[dict[object, str]] = {
    NoneType: "None",
    float: "a number",
    Callable: "a function",
    **dict.fromkeys((tuple, Sequence, Iterable), "a list"),
    **dict.fromkeys((dict, Mapping), "a dict"),
}
_TRUE: Final = ("1", "enable", "enabled", "on", "t", "true", "y", "yes")
"""Their opposites are refused: Python takes ``"no"`` as true."""
_UNFIT: Final = object()


def convert(name: str, value: Any, hint: Any) -> Any:
    """`value` as the type `hint`. An `Annotated` type is left to the caller. Raises TypeError or ValueError."""
    choices = get_args(hint) if get_origin(hint) in (Union, UnionType) else (hint,)
    if type(value) in choices:
        return value
    for choice in choices:
        if (result := _as_type(name, value, choice)) is not _UNFIT:
            return result
    if (value is False or (isinstance(value, str) and not value)) and NoneType in choices:  # ``path and Thing(path)``
        return None
    kinds = [get_origin(one) or one for one in choices]
    wanted = " or ".join(_NAMES.get(one) or one.__name__ for one in kinds if one is not NoneType)
    raise TypeError(f"{name} must be {wanted}, not {'None' if value is None else type(value).__name__}")


def _as_type(name: str, value: Any, hint: Any) -> Any:
    kind, inner = get_origin(hint) or hint, get_args(hint)
    if hint == Seed:
        return convert(name, value, int | str)
    if kind in (Any, Annotated):
        return value
    if kind is Literal:
        if value not in inner:
            raise ValueError(f"{name} must be {' or '.join(map(repr, inner))}")
        return value
    if kind in (tuple, Sequence, Iterable):
        return _as_items(name, value, kind, inner)
    if kind in (dict, Mapping):
        return _as_dict(name, value, inner)
    if kind is Callable and inspect.iscoroutinefunction(value):
        raise TypeError(f"{name} must be an ordinary function, not an async one")
    if isinstance(value, Mapping) and (hasattr(kind, "__struct_fields__") or hasattr(kind, "__attrs_attrs__")):
        try:
            return kind(**value)
        except TypeError as error:
            raise TypeError(f"{name}: {error}") from None
    return _as_scalar(value, kind)


def _as_dict(name: str, value: Any, inner: tuple[Any, ...]) -> Any:
    if not isinstance(value, Iterable):
        return _UNFIT
    pairs = list(value.items() if hasattr(value, "items") else value)
    if not all(isinstance(pair, tuple | list) and len(pair) == 2 for pair in pairs):
        return _UNFIT
    return {
        convert(f"each key of {name}", key, inner[0]): convert(f"{name}[{key!r}]", one, inner[1]) for key, one in pairs
    }


def _as_items(name: str, value: Any, kind: Any, inner: tuple[Any, ...]) -> Any:
    """A single item stands for a list of one. A string in particular is never a list of its characters."""
    is_single = (isinstance(value, str | bytes | Mapping) and len(value) > 0) or not isinstance(value, Iterable)
    if value is None or (is_single and inner[0] in (int, Seed)):  # a number could also mean how many
        return _UNFIT
    if kind is Iterable and not is_single:  # it may be endless
        return (convert(f"each item of {name}", one, inner[0]) for one in value)
    items = (value,) if is_single else tuple(value)
    hints = inner if kind is tuple and ... not in inner else inner[:1] * len(items)
    if len(hints) != len(items):
        raise TypeError(f"{name} must be {len(hints)} values, not {len(items)}")
    return tuple(convert(f"each item of {name}", one, hint) for one, hint in zip(items, hints, strict=True))


def _as_scalar(value: Any, kind: Any) -> Any:
    if isinstance(value, bool) and kind in (int, float):
        return int(value)
    if kind is bool and (not value or str(value).lower() in _TRUE):
        return bool(value)
    if isinstance(value, kind) or (kind is float and isinstance(value, int)):
        return value
    if kind is float and hasattr(value, "total_seconds"):  # every float of the API is a number of seconds
        return value.total_seconds()
    if kind is str and hasattr(value, "__fspath__"):
        return value.__fspath__()
    if hasattr(value, "__float__"):
        if kind is float or (kind is int and float(value).is_integer()) or (kind is bool and value == 1):
            return kind(value)
        if kind is int and not math.isnan(value):  # a limit may be a day and a half, or infinite
            return float(value)
    return value if _acts_as(value, kind) else _UNFIT


def _acts_as(value: object, kind: type) -> bool:
    """Whether it has the whole interface of a class. For example, gevent and truststore replace `ssl.SSLContext`."""
    names = [name for name in dir(kind) if not name.startswith("_")]
    if not names or kind.__module__ == "builtins" or isinstance(value, type):
        return False
    return set(names) <= set(dir(value))
