"""What a server will be told by its command line and its configuration file, as far as `serve` must know it. Pure: the
function that reads files is an argument."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from attrs import field, frozen

from trio_sentinel.model.values import Address
from trio_sentinel.wire.lexer import Unbalanced, split_line
from trio_sentinel.wire.resp import decode

PORT: Final = 6379
EVERYWHERE: Final = ("", "*", "::*", "0.0.0.0", "::")
MAX_INCLUDED: Final = 100
"""Files that include each other; a server would read them until it has no memory."""
INFORMS: Final = frozenset({"-v", "--version", "-h", "--help", "--test-memory", "--check-system"})
"""With one of these words a program tells something and ends."""
OLD_NAMES: Final = {
    "slaveof": "replicaof",
    "slave-announce-ip": "replica-announce-ip",
    "slave-announce-port": "replica-announce-port",
    "slave-priority": "replica-priority",
}

Reader = Callable[[str], Sequence[bytes]]
"""The contents of the files that a name or a pattern in a configuration stands for."""


@frozen(kw_only=True)
class ServerConf:
    """The settings of the server that matter here, with its defaults."""

    port: int = PORT
    tls_port: int = 0
    tls_replication: bool = False
    bind: tuple[str, ...] = ()
    announced_host: str = ""
    announced_port: int = 0
    requirepass: str = field(default="", repr=False)
    masteruser: str = ""
    masterauth: str = field(default="", repr=False)
    tls_files: tuple[str, str, str] = ("", "", "")
    """The authorities, the certificate and its key."""
    daemonize: bool = False
    logfile: str = ""
    """Empty for standard output."""
    dump: str = "./dump.rdb"
    logs: tuple[str, ...] = ()
    """Where the log of writes may be, with ``appendonly yes``. The server then ignores the dump."""

    @property
    def ports(self) -> frozenset[int]:
        """The ports under which sentinels may know it."""
        return frozenset({self.announced_port or self.port, self.port, self.tls_port} - {0})

    @property
    def here(self) -> Address:
        """Where a client on the same machine reaches it."""
        named = [host for word in self.bind if (host := word.removeprefix("-")) not in EVERYWHERE]
        loopback = [host for host in named if host in ("127.0.0.1", "::1", "localhost")]
        port = self.tls_port if self.uses_tls else self.port
        return Address((loopback or named or ["127.0.0.1"])[0], port)

    @property
    def uses_tls(self) -> bool:
        """Whether servers speak TLS with each other."""
        return self.tls_port > 0 and (self.tls_replication or not self.port)


def read(words: Sequence[str], files: Reader) -> ServerConf:
    """The settings of a server that is started with `words`, which begin with its program."""
    said: dict[str, list[str]] = {}
    for first, *values in _lines(arguments(words), files):
        name = first.lower()
        said[OLD_NAMES.get(name, name)] = values
    one = {name: " ".join(values) for name, values in said.items()}
    directory = one.get("dir", ".")
    logs = (one.get("appenddirname", "appendonlydir"), one.get("appendfilename", "appendonly.aof"))
    return ServerConf(
        port=_number(one.get("port"), PORT),
        tls_port=_number(one.get("tls-port"), 0),
        tls_replication=one.get("tls-replication") == "yes",
        bind=tuple(" ".join(said.get("bind", ())).split()),
        announced_host=one.get("replica-announce-ip", ""),
        announced_port=_number(one.get("replica-announce-port"), 0),
        requirepass=one.get("requirepass", ""),
        masteruser=one.get("masteruser", ""),
        masterauth=one.get("masterauth", ""),
        tls_files=(one.get("tls-ca-cert-file", ""), one.get("tls-cert-file", ""), one.get("tls-key-file", "")),
        logfile=one.get("logfile", ""),
        daemonize=one.get("daemonize") == "yes",
        dump=f"{directory}/{one.get('dbfilename', 'dump.rdb')}",
        logs=tuple(f"{directory}/{name}" for name in logs) if one.get("appendonly") == "yes" else (),
    )


def arguments(words: Sequence[str]) -> Sequence[str]:
    """What follows the program of the server. That may follow another program, such as ``gosu valkey``."""
    servers = [at for at, word in enumerate(words) if word.endswith("-server")]
    return words[(servers or [0])[0] + 1 :]


def with_master(words: Sequence[str], master: Address | None, conf: ServerConf) -> list[str]:
    """The command that starts the server as a replica of `master`, or as a master without one. Options after the file
    win over a line ``replicaof`` in it, which the server itself may have written."""
    more = ["--replicaof", *(("no", "one") if master is None else (master.host, str(master.port)))]
    if conf.daemonize:
        more += ["--daemonize", "no"]
    if words[-1] == "-":  # the server reads more lines from its standard input
        return [*words[:-1], *more, "-"]
    return [*words, *more]


def _lines(words: Sequence[str], files: Reader) -> Iterator[list[str]]:
    """Each directive with its values, in the order in which the server reads them."""
    if words and not words[0].startswith("-"):
        yield from _file_lines(words[0], files, [MAX_INCLUDED])
    line: list[str] = []
    for word in words:
        if word.startswith("--"):
            if line:
                yield line
            line = [word[2:]]
        elif line:
            line.append(word)
    if line:
        yield line


def _file_lines(pattern: str, files: Reader, left: list[int]) -> Iterator[list[str]]:
    for data in files(pattern):
        left[0] -= 1
        if left[0] < 0:
            return
        for raw in data.splitlines():
            if raw.strip()[:1] in (b"", b"#"):
                continue
            try:
                line = [decode(word) for word in split_line(raw)]
            except Unbalanced:  # the server will say so
                continue
            if len(line) == 2 and line[0].lower() == "include":
                yield from _file_lines(line[1], files, left)
            elif line:
                yield line


def _number(text: str | None, default: int) -> int:
    return int(text) if text is not None and text.isascii() and text.isdecimal() else default
