"""Reasons as data: why something would not work, or is wrong, with its values and what to do next.

The rules make them, and INFO, the log, CKQUORUM and the status document show them. docs/reasons.md explains each code.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from trio_sentinel.model.values import Address, Millis


class Code(enum.Enum):
    """The short name of a reason, for programs. It never changes its meaning."""

    # This sentinel alone
    DISK = "disk"
    DISK_SILENT = "disk-silent"
    REPLACED = "replaced"
    TILT = "tilt"
    DESCRIPTORS = "descriptors"
    SCRIPT = "script"
    SERVICE = "service"
    OPTIONAL_SERVICE = "optional-service"
    # What servers and sentinels answer, and where they are
    WRONG_PASSWORD = "wrong-password"
    PASSWORD_MISSING = "password-missing"
    NOT_PERMITTED = "not-permitted"
    COMMAND_MISSING = "command-missing"
    UNCONNECTED = "unconnected"
    NAME_UNRESOLVED = "name-unresolved"
    FOREIGN_LOOPBACK = "foreign-loopback"
    UNUSABLE_ADDRESS = "unusable-address"
    # Whether enough sentinels can agree and vote
    NO_MAJORITY = "no-majority"
    NO_QUORUM = "no-quorum"
    QUORUM_TOO_HIGH = "quorum-too-high"
    NO_SPARE_SENTINEL = "no-spare-sentinel"
    SENTINEL_DOWN = "sentinel-down"
    SENTINEL_UNPROVEN = "sentinel-unproven"
    COPIED_ID = "copied-id"
    OTHER_MASTER = "other-master"
    # The master
    MASTER_SILENT = "master-silent"
    MASTER_GONE = "master-gone"
    MASTER_IS_REPLICA = "master-is-replica"
    MASTER_REBOOTED = "master-rebooted"
    MASTER_LOST_DATA = "master-lost-data"
    WRITERS_PAUSED = "writers-paused"
    FOREIGN_MASTER = "foreign-master"
    NOT_AGREED = "not-agreed"
    # When a failover may begin
    PAUSED = "paused"
    AWAITS_DATA = "awaits-data"
    RECENT_ATTEMPT = "recent-attempt"
    VOTED_FOR_ANOTHER = "voted-for-another"
    STUCK_LEADER = "stuck-leader"
    ITS_TURN = "its-turn"
    OTHER_ELECTIONS = "other-elections"
    NO_MORE_EPOCHS = "no-more-epochs"
    # Whether an operator can move the master
    FAILOVER_RUNNING = "failover-running"
    UNKNOWN_REPLICA = "unknown-replica"
    # Whether a replica could be promoted
    NO_REPLICA = "no-replica"
    NO_GOOD_REPLICA = "no-good-replica"
    REPLICA_DOWN = "replica-down"
    REPLICA_SILENT = "replica-silent"
    DRAINED = "drained"
    PRIORITY_ZERO = "priority-zero"
    INFO_TOO_OLD = "info-too-old"
    CUT_OFF = "cut-off"
    LOADING = "loading"
    NO_DATA = "no-data"
    SAYS_MASTER = "says-master"
    FOREIGN_SERVER = "foreign-server"
    MASTER_ALIVE = "master-alive"
    LINK_DOWN = "link-down"
    FOLLOWS_ANOTHER = "follows-another"
    # Why another replica is chosen first
    OTHER_HISTORY = "other-history"
    OLDER_DATA = "older-data"
    UNKNOWN_DATA = "unknown-data"
    PROMOTION_FAILED = "promotion-failed"
    NEVER_SYNCED = "never-synced"
    LOWER_PRIORITY = "lower-priority"
    RUNS_LONGER = "runs-longer"
    LESS_DATA = "less-data"
    NO_RUN_ID = "no-run-id"
    HIGHER_RUN_ID = "higher-run-id"
    # Why an operator need not help
    NOT_NEEDED = "not-needed"
    # What a running failover waits for
    AWAITS_VOTES = "awaits-votes"
    AWAITS_INFO = "awaits-info"
    AWAITS_PROMOTION = "awaits-promotion"
    AWAITS_REPLICAS = "awaits-replicas"


NEEDS: Final = ". What each of them needs"
HINTS: Final[dict[Code, str]] = {
    Code.DISK: "Make the configuration file and its directory writable, and free space on the disk",
    Code.DISK_SILENT: "Look at the disk or the file server that has the configuration file",
    Code.REPLACED: "Stop this Sentinel before its file is changed, or keep the state elsewhere with --state-dir",
    Code.TILT: "If this comes again, look at the time service, at suspended machines and at the load",
    Code.DESCRIPTORS: "Raise the limit of open files (ulimit -n, LimitNOFILE), or lower maxclients",
    Code.SCRIPT: "Restore the script, or set another one with SENTINEL SET",
    Code.SERVICE: "If this lasts, look whether the API server answers, and at the rights of this Sentinel there",
    Code.OPTIONAL_SERVICE: "Failovers are not affected. The log has the traceback: please report it as a bug",
    Code.WRONG_PASSWORD: "Set the right password: {how}",
    Code.PASSWORD_MISSING: "Set the password: {how}",
    Code.NOT_PERMITTED: "{how}. docs/run.md lists all rights that are needed",
    Code.COMMAND_MISSING: "If it was renamed there, tell how: SENTINEL SET {master} rename-command CONFIG newname",
    Code.UNCONNECTED: "Look whether the process runs, and whether a firewall lies between",
    Code.NAME_UNRESOLVED: "Repair the name service, or use an IP address",
    Code.FOREIGN_LOOPBACK: "Let it announce an address that all machines reach: {how}",
    Code.UNUSABLE_ADDRESS: "{how}",
    Code.NO_MAJORITY: "Start the missing sentinels, or repair the network: this side may be the one that is cut off",
    Code.NO_QUORUM: "Start the missing sentinels{how}",
    Code.QUORUM_TOO_HIGH: "Start the other sentinels. If they run, check the address of the master there and here{how}",
    Code.NO_SPARE_SENTINEL: "{how}",
    Code.SENTINEL_UNPROVEN: "Give it the secret of the others: [peers] in its sentinel.toml. Start it if it is down",
    Code.SENTINEL_DOWN: "Start it again, or repair the network to it{how}",
    Code.COPIED_ID: (
        "If it is one sentinel with two addresses, set its announce-ip. If a file was copied: stop the copy, remove "
        "the line `sentinel myid` there, and start it again"
    ),
    Code.OTHER_MASTER: "If this lasts, compare SENTINEL MASTER {master} on both, and monitor it anew on the wrong one",
    Code.MASTER_SILENT: "Look at the server and at the network between",
    Code.MASTER_GONE: "Start it again. If a replica has taken its place, it follows that one",
    Code.MASTER_IS_REPLICA: "{how}",
    Code.MASTER_LOST_DATA: (
        "A replica takes over. To restore a backup on purpose, pause failovers before you restart the master: "
        "trio-sentinel pause {master} --for 1h"
    ),
    Code.MASTER_REBOOTED: "It may still load its data",
    Code.WRITERS_PAUSED: "If nobody is at work there, end it: CLIENT UNPAUSE, on the master",
    Code.FOREIGN_MASTER: "Find out who was given the address of the master. A replica takes its place meanwhile",
    Code.NOT_AGREED: "If the others reach the master, look at the network of this machine",
    Code.PAUSED: "{when}: trio-sentinel resume {name}",
    Code.AWAITS_DATA: "Start that server. To fail over now and risk data loss: SENTINEL FAILOVER {master}",
    Code.RECENT_ATTEMPT: "Put in order what is named beside this",
    Code.VOTED_FOR_ANOTHER: "Nothing to do: if that sentinel fails, another one takes over",
    Code.STUCK_LEADER: "If its vote is needed and you cannot wait: SENTINEL FAILOVER {master}, at another sentinel",
    Code.ITS_TURN: "Nothing to do: sentinels begin one after the other, so that they do not split the votes",
    Code.OTHER_ELECTIONS: "Nothing to do: the elections that run are decided first",
    Code.NO_MORE_EPOCHS: "Somebody sent this epoch. Stop all sentinels, and lower the epochs in their files",
    Code.FAILOVER_RUNNING: "Look where the master is, and repeat the command if it must still be moved",
    Code.UNKNOWN_REPLICA: "Name one of its replicas: {known}. A new one is found within ten seconds",
    Code.NO_REPLICA: "Start a replica: REPLICAOF with the address of the master",
    Code.NO_GOOD_REPLICA: f"Put one of the replicas in order{NEEDS}: SENTINEL EXPLAIN {{master}}",
    Code.REPLICA_DOWN: "Look at the server and at the network between",
    Code.REPLICA_SILENT: "Look at the load of the server and at the network between",
    Code.DRAINED: "Nothing to do if it is started again soon. If it does not stop: trio-sentinel return {where}",
    Code.PRIORITY_ZERO: "If it may become a master: CONFIG SET replica-priority 100, there",
    Code.INFO_TOO_OLD: "Look whether the server answers INFO, and at its load",
    Code.CUT_OFF: "Look at its log: it needs the right masterauth, and a way to the master",
    Code.LOADING: "Wait: it can be promoted as soon as it has loaded its data",
    Code.NO_DATA: (
        "Wait until its first copy is complete. If the master is lost for good and this server must replace it, empty "
        "as it is: SENTINEL FAILOVER {master}"
    ),
    Code.SAYS_MASTER: "It will be ordered to follow the master soon. If not: REPLICAOF with the address of the master",
    Code.FOREIGN_SERVER: (
        "Nothing to do if it is somebody else's: it gets no order. If it is yours, and its data may be deleted: "
        "redis-cli -h {host} -p {port} REPLICAOF {master_host} {master_port}"
    ),
    Code.MASTER_ALIVE: "Give the sentinels the master's password: SENTINEL SET {master} auth-pass PASSWORD",
    Code.LINK_DOWN: "Look at its log: it needs the right masterauth, and a way to the master",
    Code.FOLLOWS_ANOTHER: "It will be ordered to follow the master after failover-timeout",
    Code.OTHER_HISTORY: "Nothing to do: it copies the data of the master as soon as it follows it",
    Code.OLDER_DATA: "Nothing to do: it gets the newer data as soon as it follows the master",
    Code.UNKNOWN_DATA: "If it may have data that no other server has, copy its files before it resynchronises",
    Code.PROMOTION_FAILED: "Look at its log, and whether it answers; it is tried again after the others",
    Code.NEVER_SYNCED: "Look at its log, and wait until its first synchronisation is complete",
    Code.LOWER_PRIORITY: "If it should come first, give it the lowest replica-priority above 0",
    Code.RUNS_LONGER: "Nothing to do: name a replica if you want another one",
    Code.LESS_DATA: "Nothing to do: the replica with the newest data is chosen",
    Code.NO_RUN_ID: "Nothing to do: its first INFO is still missing",
    Code.HIGHER_RUN_ID: "Nothing to do: both are equally good",
    Code.NOT_NEEDED: "See: trio-sentinel explain {name}",
    Code.AWAITS_VOTES: "If this takes long, look whether the other sentinels are up and can save",
    Code.AWAITS_INFO: "Nothing to do: it takes 300 ms at most",
    Code.AWAITS_PROMOTION: "If this takes long, look at the log of the chosen replica",
    Code.AWAITS_REPLICAS: "Nothing to do: clients use the new master. parallel-syncs says how many follow at a time",
}
"""What to do next. Names in braces are filled in by `because`."""
ERROR_HINTS: Final = {
    "MISCONF": "It cannot save its data: free space on its disk. Its log says more",
    "DENIED": "Set a password there, or the line protected-mode no",
    "ERR max number of clients": "Raise maxclients there, or end some of its clients",
    "LOADING": "Wait: it was started again, and loads its data",
    "BUSY": "A script runs there for too long. SCRIPT KILL ends it, if it has not written anything",
    "MASTERDOWN": "It has lost its master and answers nothing before it is back (replica-serve-stale-data no)",
    "TLS: ": "Both need TLS, and certificates that are valid now. trio-sentinel doctor FILE tries them",
    "": "Put the server in order: its log says more. The network works",
}
"""What to do where a server answers with an error that begins so, instead of the hint that a silent one has."""

NO_VOTES: Final = frozenset({Code.DISK.value, Code.DISK_SILENT.value, Code.TILT.value, Code.DESCRIPTORS.value})
"""With these, a sentinel does nothing for a failover. It gives no votes, or in TILT finds no master down."""


class Reason(Struct, frozen=True, kw_only=True):
    """One rule that stands in the way of something, or one thing that is wrong."""

    code: str
    """For programs; it never changes its meaning."""
    text: str
    """What is so, with its values, for people."""
    hint: str = ""
    """What to do next."""


def because(code: Code, text: str, **names: str | int) -> Reason:
    """A reason with its hint; `names` are those in the braces of the hint."""
    hint = HINTS[code]
    return Reason(code=code.value, text=text, hint=hint.format(**names) if names else hint)


def hint_about(error: str) -> str:
    """What to do about a server that answers PING or a connection with this error."""
    return next(hint for beginning, hint in ERROR_HINTS.items() if error.startswith(beginning))


def can_vote(problems: Iterable[Reason]) -> bool:
    """Whether a sentinel with these problems does its part in a failover."""
    return all(problem.code not in NO_VOTES for problem in problems)


def length(ms: Millis) -> str:
    """A length of time for people."""
    if ms < 1000:
        return f"{max(0, ms)} ms"
    for size_ms, unit, limit in ((1000, "s", 300), (60_000, "min", 300), (3_600_000, "h", 100)):
        if ms < limit * size_ms:
            return f"{ms // size_ms} {unit}"
    return f"{ms // 86_400_000} days"


def told_of(address: Address | str, reason: Reason) -> str:
    """A reason inside a sentence about several instances."""
    return f"{address}: {reason.text[:1].lower()}{reason.text[1:]}"
