"""Renders a `SentinelConfig` as ``sentinel.conf`` lines, so that code and files share one parser, and maps an error's
line back to its field."""

from __future__ import annotations

import copy
import math
import os
from collections.abc import Callable, Iterator, Mapping
from datetime import timedelta
from pathlib import Path
from types import NoneType, UnionType
from typing import Any, Final, TypeAlias, get_args, get_type_hints

from attrs import fields
from msgspec import Struct
from msgspec.structs import asdict

from trio_sentinel.arguments import to_host
from trio_sentinel.errors import ConfigError
from trio_sentinel.library.config import Monitor, SentinelConfig, Tls
from trio_sentinel.model.conversion import convert
from trio_sentinel.model.settings import GlobalSettings
from trio_sentinel.wire import lexer
from trio_sentinel.wire.conf import directives
from trio_sentinel.wire.master_options import OPTIONS, Option
from trio_sentinel.wire.resp import encode

HEADER: Final = b"# Of a program with trio-sentinel inside, which has the settings and writes this file."

Writer: TypeAlias = Callable[[Any], bytes]


class Line(Struct, frozen=True):
    """One line, and the field that it comes from."""

    field: str
    words: bytes


def _must_be(what: str, value: object, *kinds: type) -> None:
    if not isinstance(value, kinds) or (isinstance(value, bool) and bool not in kinds):
        raise TypeError(f"must be {what}, not {type(value).__name__}")  # without the value: it may be a password


def _text(value: Any) -> bytes:
    _must_be("str", value, str)
    return lexer.quoted(value)


def _rules(value: Any) -> bytes:
    """The words of a ``user`` line after the name, quoted like there where they need it."""
    _must_be("str", value, str)
    return encode(value.replace("\n", " "))


def _path(value: Any) -> bytes:
    """Absolute, because the program may change its directory."""
    _must_be("a path", value, str, os.PathLike)
    return lexer.quoted(str(Path(value).absolute()))


def _yes_no(value: Any) -> bytes:
    _must_be("bool", value, bool)
    return b"yes" if value else b"no"


def _number(value: Any) -> bytes:
    _must_be("int", value, int)
    return b"%d" % value


def _octal(value: Any) -> bytes:
    _must_be("int", value, int)
    return b"%o" % value


def to_ms(seconds: object) -> int:
    """A time in the unit of the protocol. Raises TypeError or ValueError."""
    seconds = seconds.total_seconds() if isinstance(seconds, timedelta) else seconds
    _must_be("a number of seconds", seconds, int, float)
    assert isinstance(seconds, int | float)
    if not math.isfinite(seconds):
        raise ValueError("must be a number of seconds")
    if 0 < seconds < 0.001:
        raise ValueError("must be at least a millisecond")
    return round(seconds * 1000)


def _ms(value: Any) -> bytes:
    return b"%d" % to_ms(value)


def _whole_seconds(value: Any) -> bytes:
    seconds, rest_ms = divmod(to_ms(value), 1000)
    if rest_ms:
        raise ValueError("must be whole seconds")
    return b"%d" % seconds


def _port(value: Any) -> bytes:
    """None listens nowhere, which is 0 in the file. ANY_PORT is 0 as well, until the port is known."""
    return b"0" if value is None else _number(value)


OF_DIRECTIVES: Final[dict[type[directives.Kind], Writer]] = {
    directives.YesNo: _yes_no,
    directives.Integer: _number,
    directives.Memory: _number,
    directives.Octal: _octal,
    directives.OneOf: _text,
    directives.Text: _text,
}
PATHS: Final = frozenset(
    """
    unixsocket aclfile tls-cert-file tls-key-file tls-client-cert-file tls-client-key-file tls-ca-cert-file
    tls-ca-cert-dir tls-dh-params-file
    """.split()
)
SECONDS: Final = frozenset("timeout tcp-keepalive tls-auto-reload-interval tls-session-cache-timeout".split())
PORTS: Final = frozenset({"port", "tls-port"})

OF_SENTINEL: Final[dict[str, Writer]] = {
    name: {bool: _yes_no, int: _number}.get(type(default), _text) for name, default in asdict(GlobalSettings()).items()
}
"""Fields of `SentinelConfig` with a ``sentinel`` line."""

OF_MASTER: Final = {option.keyword: word for word, option in OPTIONS.items()}
"""Fields of `Monitor` with a line of their own, and its directive."""


def _writer_of_option(option: Option) -> Writer:
    if option.limits is not None:
        return _ms if option.is_time else _number
    return _path if option.no_script else _text


def writer_of(directive: str) -> Writer:
    """How the value of a general directive is written."""
    if directive in PATHS:
        return _path
    if directive in SECONDS:
        return _whole_seconds
    return _port if directive in PORTS else OF_DIRECTIVES[type(directives.KINDS[directive])]


def _written(place: str, writer: Writer, value: object) -> bytes:
    try:
        return writer(value)
    except (TypeError, ValueError) as error:
        raise ConfigError(f"{place}: {error}") from None


def _converted(place: str, value: object, hint: Any) -> Any:
    try:
        return convert(place, value, hint)
    except (TypeError, ValueError) as error:
        raise ConfigError(str(error)) from None


def with_declared_types(config: SentinelConfig) -> SentinelConfig:
    """Convert the lists, dicts and tables. A directive is checked when its line is written. Raises ConfigError."""
    config = copy.copy(config)  # a subclass may have another constructor
    for name, hint in get_type_hints(SentinelConfig).items():
        if name.replace("_", "-") not in directives.KINDS and name not in OF_SENTINEL:
            value = getattr(config, name)
            table, *others = get_args(hint) if isinstance(hint, UnionType) else (hint,)
            is_table = isinstance(table, type) and issubclass(table, Struct)
            # As from ``wanted and Table()``. Of the journal, that could mean the defaults, or that there is none.
            if is_table and value in (None, "", 0) and name != "journal":
                value = None if NoneType in others else table()
            object.__setattr__(config, name, _converted(f"SentinelConfig.{name}", value, hint))
    return config


def _changed(settings: SentinelConfig | Tls | Monitor) -> Iterator[tuple[str, Any]]:
    """The fields that do not have their default."""
    for each in fields(type(settings)):
        value = getattr(settings, each.name)
        if value != each.default:
            yield each.name, value


def _pairs(place: str, head: bytes, pairs: Mapping[str, str]) -> Iterator[Line]:
    for old, new in _converted(place, pairs, Mapping[str, str]).items():
        yield Line(place, b" ".join((head, _written(place, _text, old), _written(place, _text, new))))


def lines_of(config: SentinelConfig) -> Iterator[Line]:
    """The lines that say the same. Raises ConfigError for a value of the wrong type."""
    for name, value in _changed(config):
        place, directive = f"SentinelConfig.{name}", name.replace("_", "-")
        if directive in directives.KINDS:
            yield Line(place, directive.encode() + b" " + _written(place, writer_of(directive), value))
        elif name in OF_SENTINEL:
            yield Line(place, b"sentinel " + directive.encode() + b" " + _written(place, OF_SENTINEL[name], value))
    bind = [_written("SentinelConfig.bind", _text, host) for host in config.bind]
    yield Line("SentinelConfig.bind", b"bind " + (b" ".join(bind) or b'""'))
    yield from _pairs("SentinelConfig.rename_commands", b"rename-command", config.rename_commands)
    for user, rules in config.users.items():
        place = f"SentinelConfig.users[{user!r}]"
        yield Line(place, b" ".join((b"user", _written(place, _text, user), _written(place, _rules, rules))))
    for kind, limit in config.client_output_buffer_limit.items():
        place = f"SentinelConfig.client_output_buffer_limit[{kind!r}]"
        sizes = [_written(place, _number, size) for size in (limit.hard, limit.soft)]
        words = (b"client-output-buffer-limit", _written(place, _text, kind), *sizes)
        yield Line(place, b" ".join((*words, _written(place, _whole_seconds, limit.soft_seconds))))
    if config.tls is not None:
        yield from _tls_lines(config.tls)
    for master in config.masters:
        yield from _master_lines(master)


def _tls_lines(tls: Tls) -> Iterator[Line]:
    for name, value in _changed(tls):
        place, directive = f"Tls.{name}", "tls-" + name.replace("_", "-")
        yield Line(place, directive.encode() + b" " + _written(place, writer_of(directive), value))


def _master_lines(master: Monitor) -> Iterator[Line]:
    place = f"Monitor({master.name!r}, {master.host!r}, {master.port!r}, quorum={master.quorum!r})"
    name = _written(place, _text, master.name)
    address = (
        _written(place, lambda host: _text(to_host("host", host)), master.host)
        + b" "
        + _written(place, _number, master.port)
    )
    yield Line(place, b" ".join((b"sentinel monitor", name, address, _written(place, _number, master.quorum))))
    for option, value in _changed(master):
        if option in OF_MASTER:
            directive = OF_MASTER[option]
            writer = _writer_of_option(OPTIONS[directive])
            place = f"Monitor({master.name!r}).{option}"
            yield Line(place, b" ".join((b"sentinel", directive.encode(), name, _written(place, writer, value))))
    place = f"Monitor({master.name!r}).rename_commands"
    yield from _pairs(place, b"sentinel rename-command " + name, master.rename_commands)


def text_of(config: SentinelConfig) -> tuple[bytes, tuple[str, ...]]:
    """The content of a ``sentinel.conf`` that says the same, and the field that each of its lines comes from."""
    lines = tuple(lines_of(config))
    return b"\n".join((HEADER, *(line.words for line in lines), b"")), ("", *(line.field for line in lines))


def named(error: ConfigError, fields_of_lines: tuple[str, ...]) -> ConfigError:
    """The error with the name of the field instead of the line."""
    if error.line is None:
        return error
    return ConfigError(f"{fields_of_lines[error.line - 1]}: {error.problem}")
