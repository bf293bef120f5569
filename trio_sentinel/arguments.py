"""The arguments of the public API: each is converted, or refused at the call with its name.

`checked` does that by a function's type hints (``model/conversion.py``). Addresses and times have their own converters.
"""

from __future__ import annotations

import inspect
import math
import re
from collections.abc import Callable
from datetime import timedelta
from functools import cache, wraps
from types import SimpleNamespace
from typing import Annotated, Any, Final, TypeAlias, cast, get_type_hints

from trio_sentinel.model.conversion import convert
from trio_sentinel.model.values import Address, is_ip

AS_GIVEN: Final = "the function checks this argument itself"
Seconds: TypeAlias = float | timedelta
AddressLike: TypeAlias = Annotated[str | tuple[str, int], AS_GIVEN]


def checked[F: Callable[..., Any]](function: F) -> F:
    """Convert the named arguments of each call to their declared types."""
    code = function.__code__
    positional = code.co_varnames[: code.co_argcount]
    named = function.__annotations__.keys() & code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    required = positional[: len(positional) - len(function.__defaults__ or ())]

    @cache
    def hints() -> dict[str, Any]:
        """Without the result's type, which may belong to a package that is not installed."""
        declared = SimpleNamespace(__annotations__={name: function.__annotations__[name] for name in named})
        return get_type_hints(declared, function.__globals__, include_extras=True)

    def converted(name: str, value: object) -> object:
        result = convert(name, value, hints()[name]) if name in named else value
        if value is not None and result is None and name in required:  # there None is a choice, such as all masters
            raise TypeError(f"{name} must not be {value!r}")
        return result

    def call(*values: Any, **keywords: Any) -> Any:
        keywords = {name: converted(name, value) for name, value in keywords.items()}
        return function(*map(converted, positional, values, strict=False), *values[len(positional) :], **keywords)

    async def call_async(*values: Any, **keywords: Any) -> Any:
        return await call(*values, **keywords)

    return cast("F", wraps(function)(call_async if inspect.iscoroutinefunction(function) else call))


def to_seconds(name: str, value: Seconds) -> float:
    """A duration, which may be infinite. Raises TypeError or ValueError."""
    seconds: float = convert(name, value, float)
    if math.isnan(seconds) or seconds < 0:
        raise ValueError(f"{name} must be a number of seconds, 0 or more, not {seconds}")
    return seconds


def is_pair(value: object) -> bool:
    """Whether it is one host and port, rather than a list of two addresses."""
    return isinstance(value, tuple | list) and len(value) == 2 and _text(value[1]).strip().isdecimal()


def address_text(name: str, value: Any) -> str:
    """A string without the white space around it, and any other form of an address as ``host:port``: a pair, bytes from
    a client library, or a report or view of a server. Raises TypeError."""
    value = getattr(value, "address", value)
    if hasattr(value, "host") and hasattr(value, "port"):
        value = value.host, value.port
    if isinstance(value, str | bytes):
        return _text(value).strip()
    if is_pair(value) and isinstance(value[0], str | bytes):
        return str(Address(_text(value[0]).strip(), int(value[1])))
    raise TypeError(f"{name} must be an address, 'HOST:PORT' or (host, port), not {type(value).__name__}")


def to_address(name: str, value: object, default_port: int | None = None) -> Address:
    """Any form of `address_text` as an `Address`. Raises TypeError or ValueError."""
    if isinstance(value, Address) and type(value.host) is str and type(value.port) is int:
        return value
    text = address_text(name, value)
    address = Address.read(f"[{text}]" if is_ip(text) else text, default_port)
    if address is None or re.search(r"[\s,/@]", address.host):
        raise ValueError(f"{name} must be an address, 'HOST:PORT' or (host, port), not {quoted(text)}")
    return address


def to_compared_address(name: str, value: object) -> Address | None:
    """For an argument that is only compared with addresses. A placeholder equals none: a word such as ``"unknown"``,
    or an address with neither host nor port. What looks like a host without its port is refused, because it would
    equal none either."""
    is_placeholder = isinstance(value, str | bytes) and re.fullmatch("[^.:]*|:0?", _text(value)) is not None
    is_empty = not (any(value) if isinstance(value, tuple | list) else value)
    return None if is_placeholder or is_empty else to_address(name, value)


def lacks_port(value: object) -> bool:
    """Whether it is a host alone. The colons of an IPv6 address are no port."""
    return isinstance(value, str | bytes) and (":" not in (text := _text(value).strip()) or is_ip(text.strip("[]")))


def to_host(name: str, value: object) -> str:
    """A host whose port is another argument. Raises TypeError or ValueError."""
    host: str = convert(name, value, str)
    if not is_ip(host) and Address.read(host) is not None:
        raise ValueError(f"{name} must not include the port: pass both separately, as in *Address.read(address)")
    return host


def quoted(text: str) -> str:
    """An argument for an error message. A misplaced URL or login may have a password, and is not shown."""
    return "'...'" if re.search("://|:.*@|password=", text) else repr(text)


def synchronous[T](name: str, result: T) -> T:
    """The result of a callback. A coroutine, as from ``lambda: check()``, would count as true. Raises TypeError."""
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError(f"{name} must be an ordinary function, not an async one")
    return result


def _text(value: object) -> str:
    if isinstance(value, str):
        return str.__str__(value)  # str() would give the name of an enum's member
    return value.decode(errors="replace") if isinstance(value, bytes) else str(value)
