"""The log: lines in the formats of redis-sentinel and valkey-sentinel (protocol/events.md 3, docs/logs.md), to a file,
standard output and syslog.

1. Nothing here raises: a full disk or a closed standard output must not end a failover.
2. Nothing here waits for a reader: when a pipe is full, the line is dropped, and a later line says how many were.
3. A file is opened for each line, so that rotation needs no signal.

It does not use a logging library: these formats would still have to be written, and importing one makes the
start slower.
"""

from __future__ import annotations

import errno
import os
import re
import select
import syslog
import time
from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Final

from msgspec import Struct

from trio_sentinel.model.values import Level
from trio_sentinel.terminal import plain_json, printable
from trio_sentinel.wire.requests import LOGLEVELS

_MARKS: Final = {Level.DEBUG: ".", Level.VERBOSE: "-", Level.NOTICE: "*", Level.WARNING: "#"}
_WORDS: Final = {Level.DEBUG: "debug", Level.VERBOSE: "info", Level.NOTICE: "notice", Level.WARNING: "warning"}
_PRIORITIES: Final = {
    Level.DEBUG: syslog.LOG_DEBUG,
    Level.VERBOSE: syslog.LOG_INFO,
    Level.NOTICE: syslog.LOG_NOTICE,
    Level.WARNING: syslog.LOG_WARNING,
}
_MONTHS: Final = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
_ESCAPABLE: Final = re.compile("[^\t -~\ud800-\udc7f\udca0-\udfff]")
"""Tabs stay. Surrogates are left to `_bytes`, except the bytes that are control characters in Latin-1."""
_ATOMIC: Final = 4096  # a writable pipe accepts this much without blocking (PIPE_BUF)


class LogOptions(Struct, frozen=True, kw_only=True):
    """The log directives of the configuration, in their own words (protocol/configuration.md 1.6)."""

    level: str = "notice"
    layout: str = "legacy"
    timestamp: str = "legacy"
    path: str = ""
    """Empty for standard output."""
    syslog_ident: str | None = None
    """None for no syslog."""
    syslog_facility: str = "local0"


def stamp(kind: str, wall_s: float) -> str:
    """The moment `wall_s` (seconds since 1970) in local time, months in English whatever the locale."""
    seconds, ms = divmod(int(wall_s * 1000), 1000)
    if kind == "milliseconds":
        return f"{seconds}{ms:03}"
    at = time.localtime(seconds)
    clock = f"{at.tm_hour:02}:{at.tm_min:02}:{at.tm_sec:02}.{ms:03}"
    if kind == "iso8601":
        sign, offset = ("-", -at.tm_gmtoff) if at.tm_gmtoff < 0 else ("+", at.tm_gmtoff)
        zone = f"{sign}{offset // 3600:02}:{offset % 3600 // 60:02}"
        return f"{at.tm_year}-{at.tm_mon:02}-{at.tm_mday:02}T{clock}{zone}"
    return f"{at.tm_mday:02} {_MONTHS[at.tm_mon - 1]} {at.tm_year} {clock}"


def _escaped(found: re.Match[str]) -> str:
    return f"\\x{ord(found[0]):02x}" if found[0] < " " else printable(found[0])


def _one_line(text: str) -> str:
    """`text` with control and invisible characters escaped, so that a name from outside cannot add a line to the log,
    or change how a terminal shows one."""
    return _ESCAPABLE.sub(_escaped, text)


def _bytes(text: str) -> bytes:
    """`text` as UTF-8. Bytes that were no UTF-8 come out unchanged; a character that cannot be encoded becomes
    ``?``."""
    try:
        return text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError:
        return text.encode("utf-8", "replace")


class Log(Struct, eq=False):
    """The log of a daemon; see `interfaces.Log` and LogOptions."""

    options: LogOptions
    wall: Callable[[], float] = time.time
    stdout: int = 1
    """The descriptor of standard output; -1 for none."""
    _level: Level | None = None
    _lost: int = 0

    def __post_init__(self) -> None:
        self._level = LOGLEVELS[self.options.level]
        if self.structured:
            import json  # noqa: F401 - now, because later there may be no descriptor for it
        if self.options.syslog_ident is not None:
            facility = getattr(syslog, f"LOG_{self.options.syslog_facility.upper()}")
            syslog.openlog(self.options.syslog_ident, syslog.LOG_PID | syslog.LOG_NDELAY, facility)

    @property
    def level(self) -> str:
        """The active value of `loglevel`."""
        return next(word for word, level in LOGLEVELS.items() if level is self._level)

    def set_level(self, word: str) -> None:
        """``SENTINEL CONFIG SET loglevel``; `word` is one of LOGLEVELS."""
        self._level = LOGLEVELS[word]

    def __call__(self, level: Level, text: str) -> None:
        """Write one line, unless `loglevel` says no."""
        self.with_fields(level, text, {})

    @property
    def structured(self) -> bool:
        """Whether the fields of events are written."""
        return self.options.layout == "json"

    def with_fields(self, level: Level, text: str, fields: Mapping[str, object]) -> None:
        """Write one line about an event. Only JSON shows its fields."""
        if self._level is None or level < self._level:
            return
        self._put(self.render(level, text, fields))
        self._copy(level, text)

    def from_signal(self, text: str) -> None:
        """Log what a signal causes. As in redis-sentinel, such a line always has the same form, except in a JSON
        log."""
        if self._level is None:
            return
        if self.structured:
            self._put(self.render(Level.WARNING, text))
            return
        self._put(f"{os.getpid()}:signal-handler ({int(self.wall())}) {_one_line(text)}\n")

    def render(self, level: Level, text: str, fields: Mapping[str, object] = MappingProxyType({})) -> str:
        """One line, with its line end."""
        pid = os.getpid()  # not cached, because it changes in the background
        at = stamp(self.options.timestamp, self.wall())
        if self.options.layout == "json":
            import json  # loaded by `__post_init__`

            head = {"pid": pid, "role": "sentinel", "timestamp": at, "level": _WORDS[level], "message": text}
            line = json.dumps({**head, **fields}, separators=(",", ":"), ensure_ascii=False)
            return plain_json(_bytes(line).decode("utf-8", "replace")) + "\n"
        if self.options.layout == "logfmt":
            clean = _one_line(text.replace('"', "'").replace("\r", " ").replace("\n", " "))
            return f'pid={pid} role=sentinel timestamp="{at}" level={_WORDS[level]} message="{clean}"\n'
        return f"{pid}:X {at} {_MARKS[level]} {_one_line(text)}\n"

    # ------------------------------------------------------------ where it goes

    def _copy(self, level: Level, text: str) -> None:
        """Send the text to syslog, which adds time and process id itself."""
        if self.options.syslog_ident is not None:
            syslog.syslog(_PRIORITIES[level], _one_line(text).encode("utf-8", "replace").decode())

    def _put(self, line: str) -> None:
        data = _bytes(line)
        if self.options.path:
            self._append(data)
        elif self.stdout >= 0:
            self._print(data)

    def _append(self, data: bytes) -> None:
        try:
            out = os.open(self.options.path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o666)
        except OSError:
            return
        try:
            os.write(out, data)
        except OSError:
            pass
        finally:
            os.close(out)

    def _print(self, data: bytes) -> None:
        if self._lost:
            noun = "line was" if self._lost == 1 else "lines were"
            data = self.render(Level.WARNING, f"{self._lost} log {noun} lost: standard output was full").encode() + data
        try:
            for start in range(0, len(data), _ATOMIC):
                if not self._takes_more():
                    raise BlockingIOError(errno.EAGAIN, "full")
                os.write(self.stdout, data[start : start + _ATOMIC])
            self._lost = 0
        except OSError:
            self._lost += 1

    def _takes_more(self) -> bool:
        poll = select.poll()  # a new one each time: the thread that saves logs as well, and a shared one would raise
        poll.register(self.stdout, select.POLLOUT)
        return bool(poll.poll(0))
