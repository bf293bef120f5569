"""The daemon and its operating system: file descriptors, pid file, process title, background, supervision.

Most functions return their log lines, and the caller writes them. Nothing here needs Trio, so a start that is refused
does not import it.
"""

from __future__ import annotations

import errno
import faulthandler
import os
import re
import resource
import signal
import socket
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from itertools import takewhile
from pathlib import Path
from typing import TYPE_CHECKING, Final, TypeAlias

from msgspec import Struct, field

from trio_sentinel.errors import StartupError
from trio_sentinel.model.values import Address, Level

if TYPE_CHECKING:
    from trio_sentinel.interfaces import Log
    from trio_sentinel.wire.conf.directives import Directives

NAME: Final = "trio-sentinel"
VERSION: Final = "0.4.0"
"""Of both packages. ``python -m tests.project.chart_files`` copies it to the chart and the image tags."""
LEAST_CLIENTS: Final = 16  # may always connect, however few descriptors there are, to look for the reason
RESERVED_DESCRIPTORS: Final = 32  # on top of maxclients and of the links: listeners, scripts, files, the journal

EXTRAS: Final = "sentinel.toml"
"""The file next to sentinel.conf with settings that redis-sentinel would refuse."""
STATE_DIR_HINT: Final = (
    "Votes and epochs must survive a restart: make the file writable and free space on its disk, or set a state "
    "directory with --state-dir (in the library: state_dir)."
)
NO_LISTENER: Final = "Configured to not listen anywhere, exiting."

Line: TypeAlias = tuple[Level, str]


def refuse_unwritable(path: str) -> None:
    """Raises StartupError when the configuration at `path` exists and may not be written
    (protocol/configuration.md 2.5)."""
    if Path(path).exists() and not os.access(path, os.W_OK):
        reason = os.strerror(errno.EROFS if os.statvfs(path).f_flag & os.ST_RDONLY else errno.EACCES)
        raise StartupError(f"Sentinel config file {path} is not writable: {reason}. Exiting...", STATE_DIR_HINT)


def refuse_two_user_lists(directives: Directives) -> None:
    """Raises StartupError when there are both `user` lines and an ACL file (protocol/process.md 3)."""
    if directives.users and directives.aclfile:
        raise StartupError(
            f"Configuring {NAME} with users defined in sentinel.conf and at the same setting an ACL file path is "
            "invalid. This setup is very likely to lead to configuration errors and security holes, please define "
            "either an ACL file or declare users directly in your sentinel.conf, but not both."
        )


def refuse_no_listener(directives: Directives) -> None:
    """Raises StartupError when the configuration names nothing to listen on (protocol/process.md 3)."""
    by_tcp = any(directives.bind) and (directives.port or directives.tls_port)
    if not by_tcp and not directives.unixsocket:
        raise StartupError(NO_LISTENER)


# ---------------------------------------------------------------- descriptors and backlog


def fit_descriptors(maxclients: int, links: int = 0) -> tuple[Line, ...]:
    """Raise the limit of open files so that `maxclients` and `links` fit; returns the log lines about it
    (protocol/process.md 7). `client_limit` then says how many clients fit.

    Raises StartupError when not even one client fits. A reduced number is never saved, unlike by redis-sentinel.
    """
    needed = maxclients + RESERVED_DESCRIPTORS + links
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY or soft >= needed:
        return ()
    refusal = _raise_limit(needed, hard)
    if refusal is None:
        text = f"Increased maximum number of open files to {needed} (it was originally set to {soft})."
        return ((Level.NOTICE, text),)
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    if limit <= RESERVED_DESCRIPTORS:
        raise StartupError(
            f"Your current 'ulimit -n' of {limit} is not enough for the server to start. "
            f"Please increase your open file limit to at least {needed}. Exiting."
        )
    lines = (
        f"You requested maxclients of {maxclients} requiring at least {needed} max file descriptors.",
        f"Server can't set maximum open files to {needed} because of OS error: {refusal}.",
        (
            f"Current maximum open files is {limit}. maxclients has been reduced to {client_limit(maxclients, links)} "
            "to compensate for low ulimit. If you need higher maxclients increase 'ulimit -n'."
        ),
        *_unwatched(maxclients, links),
    )
    return tuple([(Level.WARNING, line) for line in lines])


def client_limit(maxclients: int, links: int = 0) -> int:
    """How many clients the descriptors of this process allow in addition to `links` links, at most `maxclients`.

    Connections to servers and peers come first: without them a sentinel cannot monitor anything.
    """
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    if limit == resource.RLIM_INFINITY:
        return maxclients
    return min(maxclients, max(LEAST_CLIENTS, limit - RESERVED_DESCRIPTORS - links))


def _unwatched(maxclients: int, links: int) -> tuple[str, ...]:
    """What to say when there are too few descriptors for all links."""
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    if limit == resource.RLIM_INFINITY or links + LEAST_CLIENTS + RESERVED_DESCRIPTORS <= limit:
        return ()
    text = (
        f"Monitoring all servers needs {links} connections, but the open file limit is {limit}. Some servers are "
        "not monitored and will appear to be down. Increase 'ulimit -n' to "
        f"{maxclients + RESERVED_DESCRIPTORS + links}."
    )
    return (text,)


def growing_client_limit(warn: Callable[[str], None] = lambda text: None) -> Callable[[int, int], int]:
    """`client_limit` for a process of our own: masters may be added while it runs, and then its limit of open files is
    raised again. `warn` gets a text when that fails, and whenever the links have grown by a quarter since."""
    known = told = 0

    def limit(maxclients: int, links: int) -> int:
        nonlocal known, told
        if links > known:
            is_start, known = not known, links
            needed = maxclients + RESERVED_DESCRIPTORS + links
            soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
            is_short = resource.RLIM_INFINITY != soft < needed and _raise_limit(needed, hard) is not None
            if is_short and links > told + told // 4:
                told = links
                if not is_start:  # `fit_descriptors` has said it
                    warn(_room_left(maxclients, links))
        return client_limit(maxclients, links)

    return limit


def _room_left(maxclients: int, links: int) -> str:
    if lines := _unwatched(maxclients, links):
        return lines[0]
    return (
        f"{links} connections to servers and other sentinels leave room for {client_limit(maxclients, links)} clients, "
        f"and maxclients is {maxclients}. Increase 'ulimit -n' to {maxclients + RESERVED_DESCRIPTORS + links}."
    )


def _raise_limit(needed: int, hard: int) -> str | None:
    """Raise the soft limit to `needed`; if that fails, as far as possible, and return the reason."""
    is_unlimited = hard == resource.RLIM_INFINITY
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (needed, hard if is_unlimited else max(needed, hard)))
    except OSError, ValueError:
        if not is_unlimited:
            resource.setrlimit(resource.RLIMIT_NOFILE, (min(needed, hard), hard))
        return "Operation not permitted"
    return None


# ---------------------------------------------------------------- background, pid file, title, signals


def daemonize() -> None:
    """Go to the background: the parent exits 0 immediately, the child has its own session and no terminal
    (protocol/process.md 6)."""
    if os.fork() != 0:
        os._exit(0)
    os.setsid()
    null = os.open(os.devnull, os.O_RDWR)
    for stream in (0, 1, 2):
        os.dup2(null, stream)
    if null > 2:
        os.close(null)


def write_pid_file(path: str) -> str | None:
    """Write ``<pid>\\n``; returns a line for the log when that fails; the sentinel starts anyway
    (protocol/process.md 5)."""
    try:
        Path(path).write_text(f"{os.getpid()}\n")
    except OSError as error:
        return f"Failed to write PID file: {error.strerror}"
    return None


def remove_pid_file(path: str) -> None:
    """Remove it, if that is possible."""
    with suppress(OSError):
        Path(path).unlink()


def main_port(directives: Directives) -> int:
    """The port for log lines and the process title: the TLS port when there is no plain one."""
    return directives.port or directives.tls_port


def listen_address(directives: Directives) -> str:
    """What the process title shows: the first address and port, or the unix socket."""
    port = main_port(directives)
    if port == 0 and directives.unixsocket:
        return f"unixsocket:{directives.unixsocket}"
    host = directives.bind[0].removeprefix("-") if directives.bind else "*"
    return str(Address(host, port))


def title_of(directives: Directives, program: str, config_file: str) -> str:
    """The process title by `proc-title-template`."""
    words = {
        "{title}": program,
        "{listen-addr}": listen_address(directives),
        "{server-mode}": "[sentinel]",
        "{port}": str(directives.port),
        "{tls-port}": str(directives.tls_port),
        "{unixsocket}": directives.unixsocket,
        "{config-file}": config_file,
    }
    title = re.sub(r"\{[a-z-]+\}", lambda found: words.get(found[0], found[0]), directives.proc_title_template)
    return title.rstrip(" ")


def set_title(title: str) -> None:
    """Show `title` in ``ps``, in place of the command line and the passwords that may be in it. The short name
    (``pidof``, ``top``) becomes NAME, where the system allows it."""
    from setproctitle import setproctitle

    setproctitle(title)
    with suppress(OSError):
        Path("/proc/self/comm").write_text(NAME)


def hide_passwords(words: Sequence[str]) -> None:
    """Remove the options from the process list immediately when there may be a password in them: until the start has
    come to `set_title`, every user of the machine could read it, and with ``set-proc-title no`` also later."""
    if any("pass" in word or "auth" in word or word.startswith("--user") for word in map(str.lower, words)):
        set_title(" ".join([NAME, *takewhile(lambda word: not word.startswith("-"), words)]))


def ignore_signals() -> None:
    """SIGHUP, SIGPIPE and SIGUSR2 have no effect (protocol/process.md 4); scripts inherit that."""
    for number in (signal.SIGHUP, signal.SIGPIPE, signal.SIGUSR2):
        signal.signal(number, signal.SIG_IGN)


def report_crashes(path: str) -> None:
    """From now on a crash (SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT) leaves the stacks of all threads in the log file
    at `path`, or on standard output, before the process dies of it (protocol/process.md 4)."""
    target = 1
    if path:
        with suppress(OSError):
            target = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o666)
    faulthandler.enable(target)


# ---------------------------------------------------------------- supervision


class Supervision(Struct, eq=False):
    """Notifies the supervisor of this process: ``systemd``, ``upstart`` or none (None)."""

    kind: str | None
    log: Log
    environ: Mapping[str, str] = field(default_factory=lambda: os.environ)

    def begin(self) -> bool:
        """Notify it that the start begins. True when there is a supervisor; `daemonize` has no effect then."""
        if self.kind == "systemd":
            if not self.notify(f"STATUS={NAME} is loading...\n"):
                return False
            self.log(
                Level.NOTICE,
                "Supervised by systemd. Please make sure you set appropriate values for TimeoutStartSec and "
                "TimeoutStopSec in your service unit.",
            )
            return True
        if self.kind == "upstart":
            self.log(Level.NOTICE, "Supervised by upstart, will stop to signal readiness.")
            os.kill(os.getpid(), signal.SIGSTOP)
            return True
        return False

    def ready(self) -> None:
        """Notify it that clients can connect."""
        if self.kind == "systemd":
            self.notify("STATUS=Ready to accept connections\n")
            self.notify("READY=1\n")

    def stopping(self) -> None:
        """Notify it that the process stops."""
        if self.kind == "systemd":
            self.notify("STOPPING=1\n")

    def notify(self, text: str) -> bool:
        """Send one datagram to systemd. If that fails, log it and return False."""
        path = self.environ.get("NOTIFY_SOCKET", "")
        if not path:
            self.log(Level.WARNING, "systemd supervision error: NOTIFY_SOCKET not found!")
            return False
        address = "\0" + path[1:] if path.startswith("@") else path
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as out:
                out.setblocking(False)  # a supervisor that does not read must not stop us
                out.sendto(text.encode(), address)
        except OSError as error:
            self.log(Level.WARNING, f"systemd supervision error: cannot notify: {error.strerror}")
            return False
        return True


def supervision_of(word: str, log: Log, environ: Mapping[str, str] = os.environ) -> Supervision:
    """What `supervised` means in this environment (protocol/process.md 6)."""
    kind: str | None = None
    if word == "systemd":
        kind = "systemd"
    elif word == "upstart":
        if "UPSTART_JOB" in environ:
            kind = "upstart"
        else:
            log(Level.WARNING, "upstart supervision requested, but UPSTART_JOB not found!")
    elif word == "auto":
        kind = "upstart" if "UPSTART_JOB" in environ else "systemd" if "NOTIFY_SOCKET" in environ else None
    return Supervision(kind, log, environ)


def keep_freed_memory(size: int) -> None:
    """Make glibc reuse up to `size` freed bytes instead of returning them to the kernel. It keeps twice the size of the
    largest block that it has unmapped (mallopt(3), "dynamic mmap threshold"). Other allocators ignore this."""
    bytes(size // 2)
