"""The declarations of the operator commands.

COMMAND, COMMAND DOCS, SENTINEL HELP, the RESP parser and handler, the command line and the words that it sends, the
library's checks and docs/reference.md are all derived from them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from trio_sentinel.model.diagnosis.refusals import Refusal
from trio_sentinel.model.operator.override_kinds import Forget, Pause
from trio_sentinel.model.values import RunId
from trio_sentinel.wire.operator import value_types as types
from trio_sentinel.wire.operator.declaration import (
    SWITCHOVER_MS,
    Argument,
    EndOverride,
    OperatorCommand,
    Promote,
    SetOverride,
    Values,
    master_of,
)
from trio_sentinel.wire.requests import refuse

if TYPE_CHECKING:
    from trio_sentinel.model.state import SentinelState

WEEK_MS: Final = 7 * 86_400_000
"""After this time no old state can bring back a forgotten member, and a drained machine is not expected back."""

MAX_NAMED: Final = 10
"""The error about an unknown member lists at most this many known ones."""

_MASTER: Final = "The name of the master"
NAME: Final = Argument(
    "name", types.Name(_MASTER, "primary-name", metavar="NAME"), "the name of the master, as in sentinel monitor"
)
NAME_OR_ALL: Final = replace(NAME, type=types.NameOrAll(_MASTER, "primary-name", metavar="NAME"))
ANY_NAME: Final = replace(NAME, type=types.ValueType("primary-name"))
"""For queries, which must work with any name that sentinel.conf allows."""
MACHINE: Final = Argument(
    "machine",
    types.Machine("The host", "machine", metavar="HOST"),
    "the address of the machine, or HOST:PORT for one server there",
)
MEMBER: Final = Argument(
    "member",
    types.Name("The replica or sentinel", "member", metavar="MEMBER"),
    "the address of a replica or sentinel, HOST:PORT, or the id of a sentinel",
)
LENGTH: Final = Argument(
    "length_ms", types.Duration("length", metavar="TIME"), "how long: 90s, 30m, 2h or 1d", flag="--for"
)
TO: Final = Argument(
    "to",
    types.Server("The replica", "ip", "port:integer", metavar="HOST:PORT"),
    "the replica that takes over (default: the best one)",
    "TO",
    "--to",
)
ZONE: Final = Argument(
    "zone",
    types.Name("The zone", "zone", metavar="ZONE"),
    "the zone whose best replica takes over, even if it is excluded from automatic failover",
    "ZONE",
    "--zone",
)
TIMEOUT: Final = Argument(
    "timeout_ms",
    types.Timeout("ms:integer", metavar="S"),
    f"abort after this time (default: {SWITCHOVER_MS // 1000} seconds)",
    "TIMEOUT",
    "--timeout",
    default=SWITCHOVER_MS,
)
WAIT: Final = replace(
    TIMEOUT,
    help="how long to wait until the machine may stop (default: 20 seconds; over RESP, no wait)",
    default=0,
    cli_default=20_000,
)
REASON: Final = Argument(
    "reason",
    types.Reason("text", metavar="TEXT"),
    "why; shown in the history, the status and notifications",
    "REASON",
    "--reason",
    default="",
)
PLAN: Final = Argument(
    "plan", types.Flag(), "change nothing: show what would be done, or why not", "PLAN", "--plan", default=False
)
FORCE: Final = Argument(
    "force",
    types.Flag(),
    "switch over although the replica lags, or differs from the master in a way that can lose data",
    "FORCE",
    "--force",
    default=False,
)


def _member(state: SentinelState, values: Values) -> Forget:
    """The replica or sentinel that is named, even if it is forgotten already. Raises CommandRefused."""
    master, word = master_of(state, values), values["member"]
    if word in master.peers:
        return Forget(master=master.name, sentinel=RunId(word))
    for address in master.replicas:
        if str(address) == word:
            return Forget(master=master.name, replica=address)
    for run_id, peer in master.peers.items():
        if str(peer.address) == word:
            return Forget(master=master.name, sentinel=run_id)
    for what in state.standing:
        if isinstance(what, Forget) and what.master == master.name and word in (str(what.replica), what.sentinel):
            return what
    if str(master.address) == word:
        raise refuse(f"This is the master of {master.name}. It can be forgotten when another server is the master")
    members = [*map(str, master.replicas), *(str(peer.address) for peer in master.peers.values())]
    others = f". Known are {', '.join(members[:MAX_NAMED])}" if members else ""
    raise refuse(Refusal.NOT_KNOWN.text + others)


SWITCHOVER: Final = OperatorCommand(
    "switchover",
    "Promotes a replica without losing a write.",
    (NAME, TO, ZONE, TIMEOUT, REASON, PLAN, FORCE),
    Promote(),
    "The master pauses writes until the replica has caught up. If that takes too long, nothing changes.",
)
RESCUE: Final = OperatorCommand(
    "rescue",
    "Promotes the best replica when none is eligible.",
    (NAME, REASON, PLAN),
    Promote(rescue=True),
    "Use it when all replicas are stale, empty or have priority 0. Data may be lost: the plan shows how much.",
)
DRAIN: Final = OperatorCommand(
    "drain",
    "Moves masters off a machine before it stops.",
    (MACHINE, REASON, WAIT, PLAN),
    SetOverride(lambda _, values: types.drain_of(values["machine"]), WEEK_MS),
    "No write is lost. No server there is promoted until it has been restarted.",
)
RETURN: Final = OperatorCommand(
    "return",
    "Ends a drain.",
    (MACHINE, REASON, PLAN),
    EndOverride(lambda _, values: types.drain_of(values["machine"])),
    "The machine does not stop after all, or is ready again: servers there may be promoted.",
)
PAUSE: Final = OperatorCommand(
    "pause",
    "Suspends automatic failover for a while.",
    (NAME_OR_ALL, LENGTH, REASON, PLAN),
    SetOverride(lambda _, values: Pause(master=values["name"])),
    "The name * means all masters. One command is enough for all sentinels. They still monitor, answer clients and "
    "vote, and an operator can still request a failover.",
)
RESUME: Final = OperatorCommand(
    "resume", "Ends a pause.", (NAME_OR_ALL, REASON, PLAN), EndOverride(lambda _, values: Pause(master=values["name"]))
)
FORGET: Final = OperatorCommand(
    "forget",
    "Removes a dead replica or sentinel from the lists.",
    (NAME, MEMBER, REASON, PLAN),
    SetOverride(_member, WEEK_MS),
    "It must be down, and is discovered again if it comes back. One command is enough for all sentinels; "
    "redis-sentinel and valkey-sentinel need SENTINEL RESET. Over RESP without EVERYWHERE, it takes ids of sentinels, "
    "and only this sentinel forgets them.",
    marker="EVERYWHERE",
    since="7.0.0",
)
ORDERS: Final = OperatorCommand(
    "orders", "Lists the active overrides, and which sentinels know them.", complexity="O(N), N: overrides"
)
EXPLAIN: Final = OperatorCommand(
    "explain",
    "Shows what this sentinel knows of a master, and why a failover would work or not.",
    (ANY_NAME,),
    complexity="O(N), N: replicas and sentinels of the master",
)
HISTORY: Final = OperatorCommand(
    "history",
    "Shows what this sentinel did, and each failover as one record.",
    (
        replace(ANY_NAME, optional=True),
        Argument("after", types.Count("id:integer"), "the first entries with a greater id, not the latest", "AFTER"),
        Argument("limit", types.Count("count:integer"), "at most this many (default: 100)", "LIMIT", default=100),
    ),
    complexity="O(N), N: entries shown",
)

OPERATOR_COMMANDS: Final = {
    one.name: one for one in (SWITCHOVER, RESCUE, DRAIN, RETURN, PAUSE, RESUME, FORGET, ORDERS, EXPLAIN, HISTORY)
}
"""By name, in the order of ``--help`` and of the reference page."""
WITH_ACTION: Final = {name: one for name, one in OPERATOR_COMMANDS.items() if one.action is not None}
"""Those that are not queries."""
