"""A day as a TOML file that people read and edit. Its keys are the fields of `Day` and of its parts."""

from __future__ import annotations

import enum
import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Annotated, Any, Final, Literal, TypeAlias, get_args, get_type_hints

import msgspec
from attrs import evolve, fields, frozen

from trio_sentinel.sim.days.day import Day, Fault, Kind, Role, SetUp
from trio_sentinel.sim.fast.hardware import INSTANT, Hardware
from trio_sentinel.sim.search.options import Options
from trio_sentinel.wire.toml_files import Invalid, as_struct, parse_toml

Requirement: TypeAlias = Literal["writable", "no confirmed loss", "no failover", "no worse than Redis Sentinel"]

PLAIN: Final = Options(
    seed=1,
    shares_hosts=True,
    down_after_ms=5000,
    failover_timeout_ms=60_000,
    repl_timeout_ms=60_000,
    sync_delay_ms=1000,
    persistence=("aof",),
    dump_ms=1000,
)
"""The deployment of a file without ``[options]``. Saved files rely on it, so it does not follow ``init``."""
_NOT_SAVED: Final = (
    *("profile", "serve", "masters", "named", "cutover_ms", "weights", "skipped_faults"),
    *("pause_ms", "faults_ms", "stable_ms", "quiet_ms", "lasting", "data_bytes", "fsync_ms"),
)
"""These follow from the set-up or ``[hardware]``, or only steer the random faults of a profile."""
OPTIONS: Final = tuple(one.name for one in fields(Options) if one.name not in _NOT_SAVED)
_DAY: Final = tuple(one.name for one in fields(Day) if one.name not in ("options", "hardware", "faults", "variant"))
_HARDWARE: Final = tuple(one.name for one in fields(Hardware))
_FAULT: Final = tuple(one.name for one in fields(Fault) if one.name not in ("kind", "role"))
_PLAIN_FAULT: Final = Fault(kind=Kind.CRASH, role=Role.MASTER)

_RESTARTS: Final = (Kind.CRASH, Kind.STOP, Kind.REBOOT, Kind.POWER_FAILURE)
_KINDS_WITH: Final = {
    **dict.fromkeys(("stays_off", "loading_ms", "loses_writes", "loses_files", "loses_replicaof"), _RESTARTS),
    "length_ms": (*_RESTARTS, Kind.STALL, Kind.PARTITION, Kind.MAXMEMORY, Kind.NO_CONNECTIONS),
    "only": (*_RESTARTS, Kind.DEATH, Kind.STALL),
    "with_sentinel": (Kind.CRASH, Kind.STALL),
    "saves": (Kind.STOP,),
    "is_silent": (Kind.NO_CONNECTIONS,),
    "fsync_ms": (Kind.SLOW_DISK,),
    "drops": (Kind.PARTITION,),
}
"""Other kinds would ignore these keys, and the file would not say what happens."""


@frozen(kw_only=True)
class SavedDay:
    """The content of a schedule file."""

    day: Day
    set_up: SetUp = "default"
    requires: tuple[Requirement, ...] = ("writable",)
    """What must hold, besides the safety properties."""


# ---------------------------------------------------------------- writing


def as_text(saved: SavedDay, comments: Iterable[str] = ()) -> str:
    """The file, without the values that are defaults."""
    day = saved.day
    head = _changed(saved, SavedDay(day=day), ("set_up", "requires"))
    head |= _changed(day, Day(options=PLAIN, hardware=INSTANT, faults=()), _DAY)
    tables = [
        ("[options]", _changed(day.options, PLAIN, OPTIONS)),
        ("[hardware]", _changed(day.hardware, INSTANT, _HARDWARE)),
        *(("[[faults]]", _fault_table(fault)) for fault in day.faults),
    ]
    blocks = [[*(f"# {line}" for line in comments), *_lines(head)]]
    blocks += ([title, *_lines(table)] for title, table in tables if table)
    return "\n\n".join("\n".join(block) for block in blocks if block) + "\n"


def _fault_table(fault: Fault) -> dict[str, Any]:
    if Role.REPLICA not in (fault.role, fault.stays_off):
        fault = evolve(fault, replica=0)  # it is drawn for every fault
    return {"kind": fault.kind, "role": fault.role} | _changed(fault, _PLAIN_FAULT, _FAULT)


def _changed(one: object, plain: object, names: Iterable[str]) -> dict[str, Any]:
    return {name: getattr(one, name) for name in names if getattr(one, name) != getattr(plain, name)}


def _lines(table: Mapping[str, Any]) -> Iterator[str]:
    """These values are written in TOML as in JSON."""
    return (f"{name} = {json.dumps(msgspec.to_builtins(value))}" for name, value in table.items())


# ---------------------------------------------------------------- reading


def parse(content: bytes) -> SavedDay:
    """The day in a file. Raises Invalid."""
    table = parse_toml(content, example='kind = "crash"')
    as_struct(table, _file_shape())
    head: dict[str, Any] = {name: table.pop(name) for name in ("set_up", "requires") if name in table}
    table["options"] = msgspec.to_builtins(PLAIN) | table.get("options", {})
    try:
        saved = msgspec.convert({**head, "day": {"hardware": {}, **table}}, SavedDay)
    except ValueError as error:
        raise Invalid(str(error)) from None
    if not saved.day.faults:
        raise Invalid("'faults' is empty", "Add a [[faults]] table")
    for index, fault in enumerate(saved.day.faults):
        _check(fault, f"faults[{index}]", saved.day.options_of(saved.set_up))
    return saved


def _file_shape() -> type[msgspec.Struct]:
    """For the messages of `as_struct`. msgspec ignores unknown keys of an attrs class."""

    def table(*keys: Any) -> Any:
        return msgspec.defstruct("Table", keys, kw_only=True)

    fault = table(("kind", _strict(Kind)), ("role", _strict(Role)), *_keys(Fault, _FAULT))
    shape: type[msgspec.Struct] = table(
        *_keys(SavedDay, ("set_up", "requires")),
        *_keys(Day, _DAY),
        ("options", table(*_keys(Options, OPTIONS)), None),
        ("hardware", table(*_keys(Hardware, _HARDWARE)), None),
        ("faults", tuple[fault, ...]),  # type: ignore[valid-type]
    )
    return shape


def _keys(owner: type, names: Iterable[str]) -> list[tuple[str, Any, None]]:
    types = get_type_hints(owner)
    return [(name, int if name == "seed" else _strict(types[name]), None) for name in names]


def _strict(kind: Any) -> Any:
    """The type in a file: it has no None and no negative number, and the values of an enum are listed."""
    if type(None) in get_args(kind):
        kind = get_args(kind)[0]
    if isinstance(kind, enum.EnumType):
        return Literal[tuple(one.value for one in kind)]  # type: ignore[var-annotated]
    return Annotated[int, msgspec.Meta(ge=0)] if kind is int else kind


def _check(fault: Fault, key: str, options: Options) -> None:
    for name in _changed(fault, _PLAIN_FAULT, _KINDS_WITH):
        if fault.kind not in _KINDS_WITH[name]:
            kinds = ", ".join(kind.value for kind in _KINDS_WITH[name])
            raise Invalid(f"'{key}.{name}' does not apply to '{fault.kind.value}'", f"It applies to: {kinds}")
    if fault.kind is Kind.STALL and fault.length_ms is None:
        raise Invalid(f"'{key}.length_ms' is missing")
    if fault.role is Role.SENTINEL:
        if fault.kind not in (*_KINDS_WITH["only"], Kind.PARTITION):
            raise Invalid(f"'{key}.kind' cannot be '{fault.kind.value}' for a host without a server")
        shared = 1 + options.replicas if options.shares_hosts or options.is_recommended else 0
        if fault.sentinel >= options.sentinels - shared:
            raise Invalid(f"'{key}': there is no lone sentinel {fault.sentinel}", "They are counted from 0")
