"""Opens the listening sockets, with the errors of redis-sentinel (protocol/configuration.md 1.6,
protocol/process.md 3).

On Linux and the BSDs accepted connections inherit the options of the listening socket (no delay, keepalive), so they
are set only there.
"""

from __future__ import annotations

import contextlib
import errno
import grp
import os
import socket
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.adapters.system import NO_LISTENER
from trio_sentinel.errors import StartupError
from trio_sentinel.model.values import Address
from trio_sentinel.wire.conf.directives import Directives
from trio_sentinel.wire.conf.extras import NO_EXTRAS, Extras

SOMAXCONN: Final = Path("/proc/sys/net/core/somaxconn")
USUAL_BACKLOG: Final = 511
LONG_BACKLOG: Final = 4096
"""Used instead of USUAL_BACKLOG, the default of redis-sentinel. When thousands of clients reconnect concurrently and
the process is busy for 20 ms, a queue of 511 overflows, and the dropped clients try again only a second later."""
ATTEMPTS: Final = 20
"""How often another free port is tried when another process has taken the last one first."""
DISCOVERY: Final = "relay.sentinel_port"
MAX_UNIX_PATH: Final = 108  # sun_path with its final zero

_UNSUPPORTED: Final = frozenset(
    {errno.ENOPROTOOPT, errno.EPROTONOSUPPORT, errno.ESOCKTNOSUPPORT, errno.EPFNOSUPPORT, errno.EAFNOSUPPORT}
)
"""Errors on a system without IPv6 (or IPv4): such an address is skipped."""


class ListeningSocket(socket.socket):
    """Its connections are the plain sockets of the interpreter. What `socket.socket` adds to them in Python takes as
    long as accepting them, and nothing here uses it."""

    def accept(self) -> tuple[Any, Any]:
        """A new connection, and the name of its other end."""
        descriptor, remote = self._accept()  # type: ignore[attr-defined]  # as `socket.socket` does
        family: int = super(socket.socket, self).family  # without looking up its name
        return socket.SocketType(family, socket.SOCK_STREAM, 0, descriptor), remote


class Listeners(Struct, frozen=True, kw_only=True):
    """Listening sockets, ready for a reactor, and the warnings from opening them."""

    plain: tuple[socket.socket, ...]
    tls: tuple[socket.socket, ...]
    unix: socket.socket | None
    warnings: tuple[str, ...]
    discovery: tuple[socket.socket, ...] = ()

    @property
    def without_tls(self) -> tuple[socket.socket, ...]:
        """The plain ones and the unix socket."""
        return self.plain if self.unix is None else (*self.plain, self.unix)

    def close(self) -> None:
        """Close all of them (only if no reactor has taken them over)."""
        for sock in (*self.without_tls, *self.tls, *self.discovery):
            sock.close()


def open_listeners(directives: Directives) -> Listeners:
    """Listen wherever the configuration says.

    Raises:
        StartupError: with the lines for the log. No socket stays open then.
    """
    warnings: list[str] = []
    with contextlib.ExitStack() as undo:
        plain = _listen_tcp(directives, directives.port, "tcp", warnings, undo)
        tls = _listen_tcp(directives, directives.tls_port, "tls", warnings, undo)
        unix = _listen_unix(directives, undo) if directives.unixsocket else None
        if not (plain or tls or unix):
            raise StartupError(*warnings, NO_LISTENER)
        undo.pop_all()
    return Listeners(plain=plain, tls=tls, unix=unix, warnings=tuple(warnings))


def with_discovery(listeners: Listeners, directives: Directives, extras: Extras) -> Listeners:
    """Also listen on the discovery port, if there is one. Raises StartupError, and then closes `listeners`."""
    warnings = list(listeners.warnings)
    with contextlib.ExitStack() as undo:
        undo.callback(listeners.close)
        opened = _listen_tcp(directives, _discovery_port(directives, extras), DISCOVERY, warnings, undo)
        undo.pop_all()
    return replace(listeners, discovery=opened, warnings=tuple(warnings))


def _discovery_port(directives: Directives, extras: Extras) -> int:
    """0 if there is none. Raises StartupError."""
    port = extras.relay.sentinel_port
    http = None if extras.http is None else Address.read(extras.http.listen)
    others = {directives.port: "'port'", directives.tls_port: "'tls-port'", http.port if http else 0: "the HTTP port"}
    if port is not None and port in others:
        raise StartupError(f"{DISCOVERY} and {others[port]} are both {port}. Give the discovery port its own number")
    return port or 0


class Tried(Struct, frozen=True, kw_only=True):
    """What may change until the next start: it is no mistake in the configuration."""

    taken: tuple[int, ...]
    """Ports on which a program listens now. Usually it is the sentinel of this configuration."""
    elsewhere: tuple[str, ...]
    """Addresses that this machine does not have now."""


def try_listeners(directives: Directives, extras: Extras = NO_EXTRAS) -> Tried:
    """See whether `open_listeners` would work, and accept nothing.

    Raises:
        StartupError: as `open_listeners`, but for what `Tried` names.
    """
    taken: dict[int, None] = {}
    elsewhere: dict[str, None] = {}
    discovery = _discovery_port(directives, extras)
    for port, kind in ((directives.port, "tcp"), (directives.tls_port, "tls"), (discovery, DISCOVERY)):
        for word in directives.bind if port else ():
            host = word.removeprefix("-")
            try:
                with contextlib.ExitStack() as closing:
                    if host:
                        _tcp_listener(host, port, directives, closing, only_bind=True)
            except OSError as error:
                if error.errno == errno.EADDRINUSE:
                    taken[port] = None
                elif error.errno == errno.EADDRNOTAVAIL:
                    elsewhere.update({} if word.startswith("-") else {host: None})
                elif error.errno not in _UNSUPPORTED:
                    raise StartupError(*_refusal(host, port, kind, error)) from error
    if directives.unixsocket:
        _refuse_long_path(directives.unixsocket)
        directory = Path(directives.unixsocket).parent
        if not os.access(directory, os.W_OK | os.X_OK):
            reason = os.strerror(errno.EACCES if directory.exists() else errno.ENOENT)
            raise StartupError(f"Failed opening Unix socket {directives.unixsocket}: {reason}")
    return Tried(taken=tuple(taken), elsewhere=tuple(elsewhere))


def open_anywhere(directives: Directives, *, port: bool, tls_port: bool) -> tuple[Directives, Listeners]:
    """As `open_listeners`, with any free port for `port` or `tls_port`, or both: that of the directives if it is free.
    The result has the numbers."""
    wanted = directives
    for attempt in range(ATTEMPTS + 1):
        found = replace(
            wanted,
            port=wanted.port or _free_port(wanted) if port else wanted.port,
            tls_port=wanted.tls_port or _free_port(wanted) if tls_port else wanted.tls_port,
        )
        try:
            return found, open_listeners(found)
        except StartupError as error:
            is_taken = isinstance(error.__cause__, OSError) and error.__cause__.errno == errno.EADDRINUSE
            if not (is_taken and (port or tls_port)) or attempt == ATTEMPTS:
                raise
            wanted = replace(wanted, port=0 if port else wanted.port, tls_port=0 if tls_port else wanted.tls_port)
    raise AssertionError("the last attempt returns or raises")


def _free_port(directives: Directives) -> int:
    """A port that was free at this moment. It is tried at one address; another one may be taken there."""
    hosts = [word.removeprefix("-") for word in directives.bind]
    family = socket.AF_INET6 if hosts and all(":" in host for host in hosts) else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM) as sock:
        sock.bind(("", 0))
        number: int = sock.getsockname()[1]
        return number


def backlog_of(directives: Directives) -> int:
    """How many connections may wait to be accepted; the kernel may allow fewer."""
    configured = directives.tcp_backlog
    return LONG_BACKLOG if configured == USUAL_BACKLOG else configured


def backlog_warning(backlog: int) -> str | None:
    """The warning that the kernel allows a shorter queue than configured; None when it allows it, or does not say."""
    try:
        allowed = int(SOMAXCONN.read_text())
    except OSError, ValueError:
        return None
    if 0 < allowed < backlog:
        return (
            f"WARNING: The TCP backlog setting of {backlog} cannot be enforced because {SOMAXCONN} "
            f"is set to the lower value of {allowed}."
        )
    return None


def remove_unix_socket(path: str) -> None:
    """Remove the socket file at `path`, if it is one."""
    with contextlib.suppress(OSError):
        if stat.S_ISSOCK(os.lstat(path).st_mode):
            Path(path).unlink()


# ---------------------------------------------------------------- TCP


def _listen_tcp(
    directives: Directives, port: int, kind: str, warnings: list[str], undo: contextlib.ExitStack
) -> tuple[socket.socket, ...]:
    if not port:
        return ()
    opened = []
    for word in directives.bind:
        optional = word.startswith("-")
        host = word[1:] if optional else word
        if not host:
            continue
        try:
            sock = _tcp_listener(host, port, directives, undo)
        except OSError as error:
            refusal = _refusal(host, port, kind, error)
            unavailable = optional and error.errno == errno.EADDRNOTAVAIL
            if not (unavailable or error.errno in _UNSUPPORTED):
                raise StartupError(*warnings, *refusal) from error
            warnings.append(refusal[0])
        else:
            opened.append(sock)
    return tuple(opened)


def _refusal(host: str, port: int, kind: str, error: OSError) -> tuple[str, ...]:
    """The lines for the log when an address cannot be used; the first one is enough where it is optional."""
    failure = f"Failed listening on port {port} ({kind}), aborting."
    hint: tuple[str, ...] = ()
    if "," in host:
        hint = ("bind takes addresses separated by spaces, not commas",)
    elif "#" in host:
        hint = ("Comments need a line of their own: bind reads every word as an address",)
    elif error.errno == errno.EADDRINUSE:
        hint = (
            (
                "The port is in use, possibly by another instance of this sentinel. To find the process: ss -ltnp "
                f"'sport = :{port}'"
            ),
        )
    return f"Warning: Could not create server TCP listening socket {host}:{port}: {error.strerror}", *hint, failure


def _tcp_listener(
    host: str, port: int, directives: Directives, undo: contextlib.ExitStack, *, only_bind: bool = False
) -> socket.socket:
    """Listen on the first address of `host` that works. The message of an error begins with the call that failed."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    node = None if host in ("*", "::*") else host
    found = socket.getaddrinfo(node, port, family, socket.SOCK_STREAM, 0, socket.AI_PASSIVE)
    last: OSError | None = None
    for _, _, protocol, _, address in found:
        try:
            sock = ListeningSocket(family, socket.SOCK_STREAM, protocol)
        except OSError as error:
            last = error
            continue
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(sock.close)
            if family == socket.AF_INET6:
                with _step("setsockopt"):
                    sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            with _step("bind"):
                sock.bind(address)
            if not only_bind:
                with _step("listen"):
                    sock.listen(backlog_of(directives))
            prepare(sock, directives.tcp_keepalive)
            undo.push(cleanup.pop_all())
        return sock
    assert last is not None
    raise OSError(last.errno, f"unable to bind socket, errno: {last.errno}") from last


@contextlib.contextmanager
def _step(name: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise OSError(error.errno, f"{name}: {error.strerror}") from error


def prepare(sock: socket.socket, keepalive_s: int) -> None:
    """Set TCP_NODELAY, and keepalive probes after `keepalive_s` seconds without data (0 for none)."""
    sock.setblocking(False)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if not keepalive_s:
        return
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in (
        ("TCP_KEEPIDLE", keepalive_s),
        ("TCP_KEEPALIVE", keepalive_s),  # its name on macOS
        ("TCP_KEEPINTVL", max(keepalive_s // 3, 1)),
        ("TCP_KEEPCNT", 3),
    ):
        option = getattr(socket, name, None)
        if option is not None:
            with contextlib.suppress(OSError):  # a value that this system does not allow: its default stays
                sock.setsockopt(socket.IPPROTO_TCP, option, value)


# ---------------------------------------------------------------- unix


def _listen_unix(directives: Directives, undo: contextlib.ExitStack) -> socket.socket:
    """Listen on a path. An old socket file there is removed first; any other file is kept, unlike by redis-sentinel."""
    path = directives.unixsocket
    _refuse_long_path(path)
    remove_unix_socket(path)
    sock = ListeningSocket(socket.AF_UNIX, socket.SOCK_STREAM)
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(sock.close)
        try:
            with _step("bind"):
                sock.bind(path)
            cleanup.callback(remove_unix_socket, path)
            if directives.unixsocketperm:
                with _step("chmod"):
                    Path(path).chmod(directives.unixsocketperm)
            if directives.unixsocketgroup:
                with _step("chown"):
                    _give_to_group(path, directives.unixsocketgroup)
            with _step("listen"):
                sock.listen(backlog_of(directives))
        except OSError as error:
            raise StartupError(f"Failed opening Unix socket: {error.strerror}") from error
        sock.setblocking(False)
        undo.push(cleanup.pop_all())
    return sock


def _refuse_long_path(path: str) -> None:
    if len(os.fsencode(path)) >= MAX_UNIX_PATH:
        reason = f"unix socket path too long ({len(os.fsencode(path))}), must be under {MAX_UNIX_PATH}"
        raise StartupError(f"Failed opening Unix socket: {reason}")


def _give_to_group(path: str, group: str) -> None:
    try:
        number = grp.getgrnam(group).gr_gid
    except KeyError:
        raise OSError(errno.ENOENT, f"no group named '{group}'") from None
    os.chown(path, -1, number)
