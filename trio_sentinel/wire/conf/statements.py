"""The ``sentinel`` lines of sentinel.conf -> a `Snapshot` (protocol/configuration.md 1.3 and 1.5).

1. There are three passes: global lines, then ``monitor`` lines, then all others. So their order in the file is free.
2. A word that is no number is read as by redis-sentinel, and a warning says what was probably meant. A number beyond
   32 bits is refused: redis-sentinel wraps it around, so that 4294967297 is 1.
3. An epoch outside 0..MAX_EPOCH is refused. Otherwise it would spread to all other sentinels and prevent the next
   failover. The operator must repair the file.
4. ``current-epoch`` becomes the largest epoch in the file, so that no vote can be given twice.
"""

from __future__ import annotations

import enum
import ipaddress
from collections.abc import Callable, Sequence
from typing import Any, Final, TypeAlias

from msgspec import Struct, field
from msgspec.structs import replace

from trio_sentinel.errors import ConfigError
from trio_sentinel.model.reasons.hosts import fault_of, shown
from trio_sentinel.model.settings import GlobalSettings, MasterSettings
from trio_sentinel.model.snapshot import MasterSnapshot, Snapshot
from trio_sentinel.model.values import MAX_EPOCH, Address, Epoch, RunId, is_ip
from trio_sentinel.wire.conf.directives import INT_MAX, BadValue
from trio_sentinel.wire.conf.hints import NO_SUCH_MASTER, UNRECOGNIZED, UNRESOLVED, hint_for
from trio_sentinel.wire.conf.numbers import meant_ms, meant_number, read_beginning, read_int
from trio_sentinel.wire.global_options import GLOBAL_OPTIONS, GlobalOption
from trio_sentinel.wire.master_options import ALIASES, OPTIONS
from trio_sentinel.wire.readings import MAX_REPLICAS

BAD_PORT: Final = "Invalid port number."
BAD_EPOCH: Final = f"Epoch must be between 0 and {MAX_EPOCH} inclusive."
RUN_ID_LENGTH: Final = 40


class Origin(enum.Enum):
    """Where a line comes from. An earlier start may have written a line of the command line to the file. The same
    option has no effect then; redis-sentinel refuses to start."""

    FILE = enum.auto()  # and included files
    COMMAND_LINE = enum.auto()  # options and standard input


class Statement(Struct, frozen=True):
    """One ``sentinel`` line: its words after the first, and its place."""

    words: tuple[str, ...]
    line: int
    source: str
    origin: Origin


def place_of(line: int, source: str) -> str:
    """How a warning begins."""
    return f"Configuration line {line}, '{source}'"


class _Number(Struct, frozen=True):
    """One kind of number in the file: its bounds, the error outside them, and what to suggest for a word that is no
    number."""

    name: str
    low: int
    high: int
    problem: str
    otherwise: str
    meant: Callable[[str], int | None] = meant_number


_PORT: Final = _Number("port", 0, 65535, BAD_PORT, "a number from 1 to 65535")
_ANNOUNCED_PORT: Final = _Number("port", -INT_MAX, INT_MAX, BAD_PORT, "a number from 1 to 65535")
_QUORUM: Final = _Number("quorum", 1, INT_MAX, "Quorum must be 1 or greater.", "a number of sentinels")
_EPOCH: Final = _Number("epoch", 0, MAX_EPOCH, BAD_EPOCH, "a number")
_MILLISECONDS: Final = "a number of milliseconds"
_TIME: Final = _Number("time", 1, INT_MAX, "negative or zero time parameter.", _MILLISECONDS, meant_ms)
_TIME_OR_NONE: Final = _Number("time", 0, INT_MAX, "negative time parameter.", _MILLISECONDS, meant_ms)


def numeric_host(host: str) -> str:
    """IPv6 in its shortest form, as servers report it; every other host unchanged."""
    try:
        address = ipaddress.IPv6Address(host)
    except ValueError:
        return host
    return host if address.ipv4_mapped or address.scope_id else address.compressed


class _Master(Struct, eq=False):
    """A master while its lines are read."""

    name: str
    address: Address
    settings: MasterSettings
    origin: Origin
    config_epoch: Epoch = 0
    leader_epoch: Epoch | None = None
    """None without a line. We and stock always write one, so a person has taken it out, or has added the master."""
    replicas: list[Address] = field(default_factory=list)
    hosts: dict[int, dict[str, None]] = field(default_factory=dict)
    """Port -> the hosts of the replicas there, in lower case."""
    ips: dict[int, set[str | None]] = field(default_factory=dict)
    """Port -> where these hosts lead to, once one of several is a name."""
    peers: dict[RunId, Address] = field(default_factory=dict)

    def set(self, **changes: Any) -> None:
        self.settings = replace(self.settings, **changes)

    def snapshot(self, current_epoch: Epoch) -> MasterSnapshot:
        """Without a line about this sentinel's last vote, that may have been in the current epoch."""
        return MasterSnapshot(
            name=self.name,
            address=self.address,
            settings=self.settings,
            config_epoch=self.config_epoch,
            leader_epoch=current_epoch if self.leader_epoch is None else self.leader_epoch,
            replicas=tuple(self.replicas),
            peers=tuple(self.peers.items()),
        )


class Statements(Struct, eq=False, kw_only=True):
    """Applies the lines to an empty state."""

    is_executable: Callable[[str], bool]
    resolve: Callable[[str], str | None]
    settings: GlobalSettings = field(default_factory=GlobalSettings)
    my_id: RunId | None = None
    current_epoch: Epoch = 0
    masters: dict[str, _Master] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)
    """Words that were not read as they were probably meant: one text for each."""
    doubts: list[str] = field(default_factory=list)
    """The same for the line that is being applied."""
    misread_time: bool = False
    """Whether one of the warnings is about a time."""

    def applied(self, statements: Sequence[Statement]) -> Snapshot:
        """The state that the lines describe; raises `ConfigError`."""
        for number in (1, 2, 3):
            for statement in statements:
                if _pass_of(statement) == number:
                    try:
                        self._apply(statement)
                    except BadValue as error:
                        hint = hint_for(str(error), ("sentinel", *statement.words))
                        raise ConfigError(str(error), line=statement.line, source=statement.source, hint=hint) from None
                    place = place_of(statement.line, statement.source)
                    self.warnings += [f"{place}: {doubt}" for doubt in self.doubts]
                    self.doubts.clear()
        masters = self.masters.values()
        self.warnings += [
            f"{master.name} has {len(master.replicas)} known replicas. More than {MAX_REPLICAS} are monitored "
            f"only if the file lists them. Forget those that are gone with SENTINEL RESET {master.name}"
            for master in masters
            if len(master.replicas) > MAX_REPLICAS
        ]
        epochs = [epoch for master in masters for epoch in (master.config_epoch, master.leader_epoch or 0)]
        current_epoch = max([self.current_epoch, *epochs])
        return Snapshot(
            my_id=self.my_id,
            current_epoch=current_epoch,
            settings=self.settings,
            masters=tuple(master.snapshot(current_epoch) for master in masters),
        )

    def _apply(self, statement: Statement) -> None:
        name, values = statement.words[0].lower(), statement.words[1:]
        if name in _GLOBAL and len(values) == 1:
            _GLOBAL[name](self, values[0])
        elif name == "monitor" and len(values) == 4:
            self._monitor(values, statement.origin)
        elif name == "known-sentinel" and len(values) == 3:
            return  # the form of Redis 2.8.0, without a run id: ignored
        elif name in _OF_MASTER and len(values) == _OF_MASTER[name][0]:
            if values[0] not in self.masters:
                raise BadValue(NO_SUCH_MASTER)
            _OF_MASTER[name][1](self, self.masters[values[0]], values[1:], statement.origin)
        else:
            raise BadValue(UNRECOGNIZED)

    # ------------------------------------------------------------ numbers

    def _number(self, word: str, kind: _Number) -> int:
        """The number that redis-sentinel reads. Raises `BadValue` when it is out of range."""
        number = read_int(word)
        doubtful = number is None
        if number is None:
            number = read_beginning(word)
        if number is None or not kind.low <= number <= kind.high:
            raise BadValue(kind.problem)
        if doubtful:
            self.misread_time |= kind in (_TIME, _TIME_OR_NONE)
            meant = kind.meant(word) or kind.otherwise
            doubt = f"the {kind.name} is read as {number}"
            self.doubts.append(doubt if meant == number else f"{doubt}; {meant} was probably meant")
        return number

    # ------------------------------------------------------------ addresses

    def _address(self, host: str, port: str) -> Address:
        number = self._number(port, _PORT)
        if not host or not (self.settings.resolve_hostnames or is_ip(host)):
            raise BadValue(UNRESOLVED)
        return Address(numeric_host(host), number)

    def _ip(self, host: str) -> str | None:
        return host if is_ip(host) else self.resolve(host)

    def _leads_to_known(self, master: _Master, address: Address) -> bool:
        """Whether a new address leads to a replica that is listed under another one. Names are looked up only when
        the ports are equal."""
        hosts, ips = master.hosts.get(address.port, {}), master.ips.get(address.port)
        if ips is None:
            if not hosts or all(map(is_ip, (address.host, next(iter(hosts))))):
                return False
            ips = master.ips[address.port] = {self._ip(host) for host in hosts}
        ip = self._ip(address.host)
        if ip is not None and ip in ips:
            return True
        ips.add(ip)
        return False

    # ------------------------------------------------------------ pass 1 and 2

    def _set(self, **changes: Any) -> None:
        self.settings = replace(self.settings, **changes)

    def _global_option(self, option: GlobalOption, text: str) -> None:
        if option.is_switch:
            if text.lower() not in ("yes", "no"):
                noun = "options" if option.word == "deny-scripts-reconfig" else "option"  # as redis-sentinel writes it
                raise BadValue(f"Please specify yes or no for the {option.word} {noun}.")
            self._set(**{option.field: text.lower() == "yes"})
        elif option.limits is not None:
            kind = _Number("number", *option.limits, f"{option.word} is out of range.", str(option.default))
            self._set(**{option.field: self._number(text, kind)})
        elif text:
            self._set(**{option.field: text})

    def _own_id(self, value: str) -> None:
        if len(value) != RUN_ID_LENGTH:
            raise BadValue("Malformed Sentinel id in myid option.")
        self.my_id = RunId(value)

    def _current_epoch(self, value: str) -> None:
        self.current_epoch = max(self.current_epoch, self._number(value, _EPOCH))

    def _announce_port(self, value: str) -> None:
        port = self._number(value, _ANNOUNCED_PORT)
        if not 0 <= port <= 65535:  # redis-sentinel announces it, and the other sentinels never find this one
            self.doubts.append(f"{port} is not a valid port and is ignored; {_PORT.otherwise} was probably meant")
            port = 0
        self._set(announce_port=port)

    def _announce_ip(self, value: str) -> None:
        if value:
            fault = fault_of(value.strip())
            if fault is not None:  # no other sentinel would ever find this one
                self.doubts.append(f"{shown(value)} is not announced: {fault}")
            self._set(announce_ip=value)

    def _monitor(self, values: Sequence[str], origin: Origin) -> None:
        name, host, port, wanted = values
        quorum = self._number(wanted, _QUORUM)
        address = self._address(host, port)
        known = self.masters.get(name)
        if known is None:
            self.masters[name] = _Master(name, address, MasterSettings(quorum=quorum), origin)
        elif known.origin is origin:
            raise BadValue("Duplicate master name.")
        # Otherwise an earlier start has written it to the file, and the address may have changed since.

    # ------------------------------------------------------------ pass 3

    def _option(self, master: _Master, word: str, text: str) -> None:
        option = OPTIONS[word]
        if option.no_script and not self.is_executable(text):
            raise BadValue(f"{option.no_script}.")
        value: str | int = text
        if option.limits is not None:
            kind = _Number("number", -INT_MAX, INT_MAX, f"{word} is out of range.", str(option.default))
            if option.is_time:
                kind = _TIME if option.limits[0] > 0 else _TIME_OR_NONE
            value = self._number(text, kind)
        master.set(**{option.field: value})

    def _config_epoch(self, master: _Master, values: Sequence[str], origin: Origin) -> None:
        master.config_epoch = self._number(values[0], _EPOCH)

    def _leader_epoch(self, master: _Master, values: Sequence[str], origin: Origin) -> None:
        master.leader_epoch = self._number(values[0], _EPOCH)

    def _rename_command(self, master: _Master, values: Sequence[str], origin: Origin) -> None:
        pairs = master.settings.renamed_commands
        for old, new in pairs:
            if old.lower() == values[0].lower():
                if origin is Origin.COMMAND_LINE and new == values[1]:
                    return
                raise BadValue("Same command renamed multiple times with rename-command.")
        master.set(renamed_commands=(*pairs, (values[0], values[1])))

    def _known_replica(self, master: _Master, values: Sequence[str], origin: Origin) -> None:
        address = self._address(values[0], values[1])
        host = address.host.lower()
        if host in master.hosts.get(address.port, ()):
            if origin is Origin.FILE:
                self.doubts.append("this replica is listed twice; the duplicate is ignored")
            return
        if self._leads_to_known(master, address):
            return  # two names may lead to one address now; that must not prevent a start
        master.hosts.setdefault(address.port, {})[host] = None
        master.replicas.append(address)

    def _known_slave(self, master: _Master, values: Sequence[str], origin: Origin) -> None:
        """Redis 7 leaves these lines of Redis 4 in the file that it rewrites, and adds the same servers under another
        word. After a failover one of them may name the new master."""
        if self._address(values[0], values[1]) == master.address:
            self.doubts.append("this is the master's own address, so it is not added as a replica")
        else:
            self._known_replica(master, values, origin)

    def _known_sentinel(self, master: _Master, values: Sequence[str], origin: Origin) -> None:
        address, run_id = self._address(values[0], values[1]), RunId(values[2])
        if run_id in master.peers:
            if origin is Origin.COMMAND_LINE:
                return
            if master.peers[run_id] != address:
                raise BadValue("Duplicate runid for sentinel.")
            self.doubts.append("this sentinel is listed twice; the duplicate is ignored")
            return
        if run_id and run_id != self.my_id:  # this sentinel as its own peer would count as one more voter: defect Q10
            master.peers[run_id] = address


_ReadGlobal: TypeAlias = Callable[[Statements, str], None]
_ReadOfMaster: TypeAlias = Callable[[Statements, _Master, Sequence[str], Origin], None]


def _pass_of(statement: Statement) -> int:
    name = statement.words[0].lower()
    return 1 if name in _GLOBAL else 2 if name == "monitor" else 3


def _global_option(word: str) -> _ReadGlobal:
    return lambda statements, value: statements._global_option(GLOBAL_OPTIONS[word], value)


def _option(word: str) -> _ReadOfMaster:
    return lambda statements, master, values, origin: statements._option(master, ALIASES.get(word, word), values[0])


_GLOBAL: Final[dict[str, _ReadGlobal]] = {
    **{word: _global_option(word) for word in GLOBAL_OPTIONS},
    "announce-ip": Statements._announce_ip,  # these two warn about a value that no other sentinel could use
    "announce-port": Statements._announce_port,
    "current-epoch": Statements._current_epoch,
    "myid": Statements._own_id,
}

_OF_MASTER: Final[dict[str, tuple[int, _ReadOfMaster]]] = {
    **{word: (2, _option(word)) for word in (*OPTIONS, *ALIASES)},
    "config-epoch": (2, Statements._config_epoch),
    "leader-epoch": (2, Statements._leader_epoch),
    "rename-command": (3, Statements._rename_command),
    "known-replica": (3, Statements._known_replica),
    "known-slave": (3, Statements._known_slave),
    "known-sentinel": (4, Statements._known_sentinel),
}
"""Option -> the number of words after it, with the name of the master, and the function for the words after that."""

GLOBAL_WORDS: Final = frozenset(_GLOBAL)
MASTER_WORDS: Final = frozenset({"monitor", *_OF_MASTER})
"""The words that may follow ``sentinel``: in lines about the whole sentinel, and in lines about one master."""
