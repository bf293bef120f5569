"""What structs of msgspec lack: fields hidden from a `repr`, type checks, and attributes that are set quickly."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeAlias, get_type_hints

from msgspec import Struct
from msgspec.structs import force_setattr

if TYPE_CHECKING:

    class _PathLike(Protocol):
        def __fspath__(self) -> str: ...

    StrPath: TypeAlias = str | _PathLike
else:
    StrPath = str  # as msgspec reads it from a file, and as `convert_fields` leaves it


SET_LATER: Final[Any] = None
"""The default of a field that `__post_init__` computes."""


def hiding(*hidden: str) -> Callable[[object], str]:
    """A `__repr__` that does not show these fields, because there are secrets in them."""

    def shown(self: object) -> str:
        assert isinstance(self, Struct)
        parts = [f"{name}={getattr(self, name)!r}" for name in self.__struct_fields__ if name not in hidden]
        return f"{type(self).__name__}({', '.join(parts)})"

    return shown


def convert_fields(table: Struct) -> None:
    """For `__post_init__` of a table that applications construct: msgspec checks types only when it decodes.

    Defaults are skipped, so that a daemon without such settings never loads the converters. So are the fields that an
    application adds in a subclass."""
    kind = next(one for one in reversed(type(table).__mro__) if issubclass(one, Struct) and one.__struct_fields__)
    defaults = dict(zip(reversed(kind.__struct_fields__), reversed(kind.__struct_defaults__), strict=False))
    for name in kind.__struct_fields__:
        value, default = getattr(table, name), defaults.get(name, ...)
        if value is not default and not (value == {} and hasattr(default, "factory")):
            from trio_sentinel.model.conversion import convert

            force_setattr(table, name, convert(f"{kind.__name__}.{name}", value, get_type_hints(kind)[name]))


def often_set[S: Struct](struct: type[S]) -> type[S]:
    """For a struct whose attributes are set all the time: msgspec's own way to set one takes three times as long.

    That way tells the garbage collector of a struct that got its first container. Without it, no such struct may be
    part of a cycle unless it is made with a container."""
    type.__setattr__(struct, "__setattr__", object.__setattr__)
    type.__setattr__(struct, "__delattr__", object.__delattr__)
    return struct
