"""The declarations of the operator commands.

COMMAND, COMMAND DOCS, SENTINEL HELP, the RESP parser and handler, the command line and the words that it sends, the
library's checks and docs/reference.md are all derived from them.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.records.override_kinds import Pause
from trio_sentinel.wire.operator import value_types as types
from trio_sentinel.wire.operator.declaration import (
    SWITCHOVER_MS,
    Argument,
    EndOverride,
    OperatorCommand,
    Promote,
    SetOverride,
    master_of,
)
from trio_sentinel.wire.operator.members import member_of

WEEK_MS: Final = 7 * 86_400_000
"""After this time no old state can bring back a forgotten member, and a drained machine is not expected back."""

_MASTER: Final = "The master name"
NAME: Final = Argument(
    "name", types.Name(_MASTER, "primary-name", metavar="NAME"), "the name of the master, as in sentinel monitor"
)
NAME_OR_ALL: Final = replace(NAME, type=types.NameOrAll(_MASTER, "primary-name", metavar="NAME"))
ANY_NAME: Final = replace(NAME, type=types.ValueType("primary-name"))
"""For queries, which must work with any name that sentinel.conf allows."""
MACHINE: Final = Argument(
    "machine",
    types.Machine("The host", "machine", metavar="HOST"),
    "a host, or HOST:PORT for one server on it",
)
MEMBER: Final = Argument(
    "member",
    types.Name("The replica or sentinel", "member", metavar="MEMBER"),
    "a replica or sentinel as HOST[:PORT], or the id of a sentinel",
)
LENGTH: Final = Argument(
    "length_ms", types.Duration("length", metavar="TIME"), "the duration, such as 90s, 1h30m or 2d", flag="--for"
)
TO: Final = Argument(
    "to",
    types.Server("The replica", "ip", "port:integer", metavar="HOST[:PORT]"),
    "the replica to promote (default: the best one)",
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
    help="how long to wait until the host may stop (default: 20 seconds; over RESP, no wait)",
    default=0,
    cli_default=20_000,
)
REASON: Final = Argument(
    "reason",
    types.Reason("text", metavar="TEXT"),
    "a note that is shown in status, history and notifications",
    "REASON",
    "--reason",
    default="",
)
PLAN: Final = Argument(
    "plan", types.Flag(), "dry run: show what would happen, or why it would be refused", "PLAN", "--plan", default=False
)
FENCED: Final = Argument(
    "fenced",
    types.Flag(),
    "allow it without a majority: you guarantee that the member is powered off or isolated from all clients",
    "FENCED",
    "--fenced",
    default=False,
)
HOSTS_FENCED: Final = replace(
    FENCED,
    help="continue without the servers and sentinels that are down: you guarantee that they are powered off or "
    "isolated from all clients, and stay so until they are rebuilt",
)
FORCE: Final = Argument(
    "force",
    types.Flag(),
    "switch over even if the replica lags, or differs from the master in a way that can lose data",
    "FORCE",
    "--force",
    default=False,
)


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
    (NAME, REASON, PLAN, HOSTS_FENCED),
    Promote(rescue=True),
    "Use it when all replicas are stale, empty or have priority 0, or when most hosts are lost for good. Data may be "
    "lost: the plan shows what is known about that.",
)
DRAIN: Final = OperatorCommand(
    "drain",
    "Moves masters off a host before it stops.",
    (MACHINE, REASON, WAIT, PLAN),
    SetOverride(lambda _, values: types.drain_of(values["machine"]), WEEK_MS),
    "Each master there gets a switchover. No server on the host is promoted until one of them has restarted.",
)
RETURN: Final = OperatorCommand(
    "return",
    "Ends a drain.",
    (MACHINE, REASON, PLAN),
    EndOverride(lambda _, values: types.drain_of(values["machine"])),
    "Servers on the host can be promoted again.",
)
PAUSE: Final = OperatorCommand(
    "pause",
    "Suspends automatic failover for a while.",
    (NAME_OR_ALL, LENGTH, REASON, PLAN),
    SetOverride(lambda _, values: Pause(master=values["name"])),
    "The name * means all masters. One command is enough for all sentinels. They still monitor, answer clients and "
    "vote, and an operator can still request a failover. A longer pause that is already active stays.",
)
RESUME: Final = OperatorCommand(
    "resume", "Ends a pause.", (NAME_OR_ALL, REASON, PLAN), EndOverride(lambda _, values: Pause(master=values["name"]))
)
FORGET: Final = OperatorCommand(
    "forget",
    "Forgets a dead replica or sentinel.",
    (NAME, MEMBER, REASON, PLAN, FENCED),
    SetOverride(lambda state, values: member_of(state, master_of(state, values), values["member"]), WEEK_MS),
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
    "Shows the state of a master, and anything that blocks a failover.",
    (ANY_NAME,),
    complexity="O(N), N: replicas and sentinels of the master",
)
HISTORY: Final = OperatorCommand(
    "history",
    "Shows this sentinel's recorded events and failovers.",
    (
        replace(ANY_NAME, optional=True),
        Argument(
            "after",
            types.Count("id:integer"),
            "start after this entry ID, instead of showing the latest entries",
            "AFTER",
        ),
        Argument(
            "limit", types.Count("count:integer"), "the maximum number of entries (default: 100)", "LIMIT", default=100
        ),
    ),
    complexity="O(N), N: entries shown",
)

OPERATOR_COMMANDS: Final = {
    one.name: one for one in (SWITCHOVER, RESCUE, DRAIN, RETURN, PAUSE, RESUME, FORGET, ORDERS, EXPLAIN, HISTORY)
}
"""By name, in the order of ``--help`` and of the reference page."""
WITH_ACTION: Final = {name: one for name, one in OPERATOR_COMMANDS.items() if one.action is not None}
"""Those that are not queries."""
