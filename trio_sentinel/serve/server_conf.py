"""Reads a server's command line and configuration files by the server's own rules, as far as `serve` needs them. The
server cannot be asked, because its role must be known before it starts. Pure: the file reader is an argument."""

from __future__ import annotations

import posixpath
from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from attrs import field, frozen

from trio_sentinel.model.records.title import DEFAULT_TITLE, TITLE_SETTING, Title
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.values import Address
from trio_sentinel.wire.conf.directives import Directives
from trio_sentinel.wire.lexer import Unbalanced, split_line
from trio_sentinel.wire.resp import decode, encode

PORT: Final = 6379
EVERYWHERE: Final = ("", "*", "::*", "0.0.0.0", "::")
DETACHED: Final = detach_address.mark(0)
"""What a master with a ``replicaof`` line replicates from until it is promoted. No election has this epoch."""
FLUSHING: Final = {
    "appendonly": "yes",
    "appendfsync": "always",
    "no-appendfsync-on-rewrite": "no",
    "repl-diskless-sync": "yes",  # or a replica may replace its file by a snapshot from before its last writes
}
"""With these settings, a server's file has all that it has acknowledged. The last two are defaults."""

REQUIRED: Final = "min-replicas-to-write"
STOP_FENCE: Final = "999999"
"""The `REQUIRED` of a stopping master (``stop_fence.py``). No master has so many replicas, and no operator sets it."""

MAX_INCLUDED: Final = 200
"""Ends a cycle of files that include each other."""
INFORMS: Final = frozenset({"-v", "--version", "-h", "--help", "--test-memory", "--check-system"})
"""With one of these arguments the server prints something and exits."""
ALIASES: Final = {
    "slaveof": "replicaof",
    "slave-announce-ip": "replica-announce-ip",
    "slave-announce-port": "replica-announce-port",
    "primaryuser": "masteruser",
    "primaryauth": "masterauth",
}
CLIENT_TLS: Final = (
    "tls-cert-file",
    "tls-key-file",
    "tls-client-cert-file",
    "tls-client-key-file",
    "tls-ca-cert-file",
    "tls-ca-cert-dir",
    "tls-key-file-pass",
    "tls-client-key-file-pass",
    "tls-protocols",
    "tls-ciphers",
    "tls-ciphersuites",
)
"""The directives that apply when a server connects to another one."""

Reader = Callable[[str], Sequence[bytes]]
"""Returns the contents of the files that match a name or a pattern."""


class Declaration(NamedTuple):
    """A ``user``, ``role`` or ``loadmodule`` directive. The server accepts only one for each name."""

    directive: str
    name: str
    """The name of the user or role, or the path of the module."""

    def __str__(self) -> str:
        return f"{self.directive} {self.name}"


@frozen(kw_only=True)
class ServerConf:
    """The server's settings that matter to `serve`, with their defaults."""

    file: str = ""
    """The main file, which CONFIG REWRITE changes; empty if there is none."""
    declared_elsewhere: frozenset[Declaration] = frozenset()
    """The declarations in included files and on the command line."""
    port: int = PORT
    tls_port: int = 0
    optional_ports: tuple[str, ...] = ()
    """The names of its port settings that not every server knows."""
    tls_replication: bool = False
    bind: tuple[str, ...] = ()
    announced_host: str = ""
    announced_port: int = 0
    requirepass: str = field(default="", repr=False)
    masteruser: str = ""
    masterauth: str = field(default="", repr=False)
    tls: Directives = field(factory=Directives, repr=False)
    """The values of `CLIENT_TLS`."""
    has_replicaof: bool = False
    """Whether any ``replicaof`` line names a master, or may do so: standard input is not read."""
    has_stop_fence: bool = False
    """Whether CONFIG REWRITE has saved the `STOP_FENCE` of the last process."""
    daemonize: bool = False
    logfile: str = ""
    """Empty for standard output."""
    dump: str = "./dump.rdb"
    appendonly: bool = False
    flushes: bool = False
    """Whether it has the settings of `FLUSHING`."""
    loads_truncated: bool = True
    """False if the operator wants to decide about an append-only file that ends inside a write."""
    io_threads: int = 1
    saves_dumps: bool = True
    """False with ``save ""``."""
    skips_last_dump: bool = False
    """Whether it saves no dump on SIGTERM, whatever its `save` rules are."""
    aof_dir: str = "./appendonlydir"
    aof_file: str = "./appendonly.aof"
    """The single append-only file of Redis 6. Later versions move it into `aof_dir`."""
    preloads: bool = False
    """Whether Redis 8.10 or later loads a ``preload-file`` instead of its data files."""
    title: str = DEFAULT_TITLE
    """The template of the process title. CONFIG REWRITE may have saved it with the note of an earlier start."""

    @property
    def ports(self) -> frozenset[int]:
        """The ports under which sentinels may know it."""
        return frozenset({self.announced_port or self.port, self.port, self.tls_port} - {0})

    @property
    def here(self) -> Address:
        """Where a client on the same host reaches it."""
        named = [host for word in self.bind if (host := word.removeprefix("-")) not in EVERYWHERE]
        loopback = [host for host in named if host in ("127.0.0.1", "::1", "localhost")]
        port = self.tls_port if self.uses_tls else self.port
        return Address((loopback or named or ["127.0.0.1"])[0], port)

    @property
    def uses_tls(self) -> bool:
        """Whether the servers use TLS for replication."""
        return self.tls_port > 0 and (self.tls_replication or not self.port)


def read(words: Sequence[str], files: Reader) -> ServerConf:
    """The settings of a server that is started with `words`, which begin with its program."""
    loader = _Loader(files)
    given = arguments(words)
    reads_stdin, file = "-" in given, ""
    if given and not given[0].startswith("-"):
        file, *given = given
        loader.include(file, is_main=True)
    for line in _options(given):
        loader.apply(line)
    values, path = loader.values, loader.path

    def is_on(name: str) -> bool:
        return values.get(name, "").lower() == "yes"

    tls = {name: values[name] for name in CLIENT_TLS if values.get(name)}
    tls |= {name: path(value) for name, value in tls.items() if name.endswith(("-file", "-dir"))}
    flushing = {"appendonly": "no", "appendfsync": "everysec", **values}
    return ServerConf(
        file=file,
        declared_elsewhere=frozenset(loader.declared_elsewhere),
        port=_number(values.get("port"), PORT),
        tls_port=_number(values.get("tls-port"), 0),
        optional_ports=tuple(name for name in ("tls-port", "rdma-port") if name in values),
        tls_replication=is_on("tls-replication"),
        bind=tuple(values.get("bind", "").split()),
        announced_host=values.get("replica-announce-ip", ""),
        announced_port=_number(values.get("replica-announce-port"), 0),
        requirepass=values.get("requirepass", ""),
        masteruser=values.get("masteruser", ""),
        masterauth=values.get("masterauth", ""),
        tls=Directives(**{name.replace("-", "_"): value for name, value in tls.items()}),  # type: ignore[arg-type]
        has_replicaof=loader.has_replicaof or reads_stdin,
        logfile=path(values["logfile"]) if values.get("logfile") else "",
        has_stop_fence=values.get(REQUIRED) == STOP_FENCE,
        daemonize=is_on("daemonize"),
        dump=path(values.get("dbfilename", "dump.rdb")),
        appendonly=is_on("appendonly"),
        flushes=all(flushing.get(name, its).lower() == its for name, its in FLUSHING.items()),
        loads_truncated=values.get("aof-load-truncated", "").lower() != "no",
        io_threads=_number(values.get("io-threads"), 1),
        saves_dumps=values.get("save") != "",
        skips_last_dump="nosave" in values.get("shutdown-on-sigterm", "").lower().split(),
        aof_dir=path(values.get("appenddirname", "appendonlydir")),
        aof_file=path(values.get("appendfilename", "appendonly.aof")),
        preloads=bool(values.get("preload-file")),
        title=values.get(TITLE_SETTING, DEFAULT_TITLE),
    )


def arguments(words: Sequence[str]) -> Sequence[str]:
    """What follows the server's program, which may itself follow another one, such as ``gosu valkey``."""
    servers = [at for at, word in enumerate(words) if word.endswith("-server")]
    return words[(servers or [0])[0] + 1 :]


def with_master(
    words: Sequence[str], master: Address | None, conf: ServerConf, notes: Title | None = None
) -> list[str]:
    """The command that starts the server as a replica of `master`, or as a master if that is None. The last option
    overrides a ``replicaof`` line, which the server itself may have written. A master with such a line starts
    detached: see ``promotion.py``. `notes` replace those of the last process in the title."""
    more = []
    if master is None and conf.has_replicaof:
        master = DETACHED
    if master is not None:
        more += ["--replicaof", master.host, str(master.port)]
    kept, added = Title.parse(conf.title).for_next_process().render(), "" if notes is None else notes.render()
    if added or kept != conf.title:
        more += [f"--{TITLE_SETTING}", (kept or DEFAULT_TITLE) + added]
    if conf.has_stop_fence:
        more += [f"--{REQUIRED}", "0"]
    if conf.daemonize:
        more += ["--daemonize", "no"]
    return with_options(words, more)


def with_options(words: Sequence[str], options: Sequence[str]) -> list[str]:
    """The command with options that override all its other settings."""
    return [*words[:-1], *options, "-"] if words[-1] == "-" else [*words, *options]


def declaration_in(line: bytes) -> Declaration | None:
    """What a line of a file declares."""
    return _declaration(_split(line))


def _declaration(line: Sequence[str]) -> Declaration | None:
    directive = line[0].lower() if len(line) > 1 else ""
    if directive == "loadmodule":
        return Declaration(directive, posixpath.normpath(line[1]))
    return Declaration(directive, line[1]) if directive in ("user", "role") else None


class _Loader:
    """Applies directives in order. The last value wins, and ``dir`` changes the working directory immediately."""

    def __init__(self, files: Reader) -> None:
        self.values: dict[str, str] = {}
        self.has_replicaof = False
        self.declared_elsewhere: set[Declaration] = set()
        self._files = files
        self._directory = "."
        self._included = 0

    def path(self, name: str) -> str:
        return posixpath.join(self._directory, name)

    def include(self, pattern: str, *, is_main: bool = False) -> None:
        for data in self._files(self.path(pattern).removeprefix("./")):
            self._included += 1
            if self._included > MAX_INCLUDED:
                return
            for line in data.split(b"\n"):
                if not line.strip().startswith(b"#"):
                    self.apply(_split(line), is_main=is_main)

    def apply(self, line: Sequence[str], *, is_main: bool = False) -> None:
        if not line:
            return
        if not is_main and (declared := _declaration(line)) is not None:
            self.declared_elsewhere.add(declared)
        name, value = line[0].lower(), " ".join(line[1:])
        if name == "include":
            self.include(value)
        elif name == "dir":
            self._directory = self.path(value)
        elif ALIASES.get(name, name) == "replicaof":
            self.has_replicaof |= value.lower() != "no one"  # which does not cancel an earlier line
        else:
            self.values[ALIASES.get(name, name)] = value


def _options(words: Sequence[str]) -> Iterator[list[str]]:
    """The directives of a command line. One word can hold both name and value (``"--port 7001"``). The word after a
    bare name is its value even if it starts with ``--``, except after ``--save``."""
    line: list[str] = []
    for word in words[:-1] if words and words[-1] == "-" else words:
        if word.startswith("--") and (len(line) != 1 or line[0].lower() == "save"):
            yield line
            line = _split(encode(word[2:]))
        elif line:
            line.append(word)
    yield line


def _split(line: bytes) -> list[str]:
    try:
        return [decode(word) for word in split_line(line)]
    except Unbalanced:  # the server reports it
        return []


def _number(text: str | None, default: int) -> int:
    return int(text) if text is not None and text.isascii() and text.isdecimal() else default
