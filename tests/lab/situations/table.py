"""Each situation: how it is made, and what `trio-sentinel status` must say of it on every host."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from attrs import Factory, frozen

from tests.lab.situations import faults
from tests.lab.situations.scene import Scene

OK, DEGRADED, NO_FAILOVER, DOWN, LOADING = "ok", "degraded", "no failover possible", "DOWN", "LOADING"
ALONE = "may be partitioned, and the others may have another master"
LOST_HOST = "The server 10.0.0.1:6379 and the sentinel 10.0.0.1:26379 are down"
NOT_HERE = "Connection refused"
"""The sentinel of this host does not run."""


@frozen
class Situation:
    """One row of the table."""

    what: str
    make: Callable[[Scene], None]
    state: str
    """What stands behind the address of the master in the first line."""
    says: tuple[str, ...] = ()
    """What else is read on each host."""
    apart: Mapping[str, str] = Factory(dict)
    """Hosts that cannot know the state, and how they say so."""
    off: str = ""
    """Hosts without power: nobody reads anything there."""

    @property
    def name(self) -> str:
        """For the command line."""
        return self.make.__name__.replace("_", "-")


TABLE = (
    Situation("nothing is wrong", faults.nothing, OK),
    # The network
    Situation(
        "the master's host and another one are partitioned",
        faults.line_of_master_cut,
        DEGRADED,
        ("10.0.0.1 and 10.0.0.2 cannot reach each other",),
    ),
    Situation(
        "the replicas' hosts are partitioned",
        faults.line_of_replicas_cut,
        DEGRADED,
        ("10.0.0.2 and 10.0.0.3 cannot reach each other",),
    ),
    Situation(
        "a one-way partition",
        faults.one_direction_cut,
        DEGRADED,
        ("10.0.0.1 and 10.0.0.2 cannot reach each other",),
    ),
    Situation("the master's host is isolated", faults.master_cut_off, DEGRADED, apart={"a": ALONE}),
    Situation("a replica's host is isolated", faults.replica_cut_off, DEGRADED, apart={"c": ALONE}),
    Situation("no host reaches another one", faults.all_cut_off, "", apart=dict.fromkeys("abc", ALONE)),
    # Hosts and processes
    Situation("the master's host is lost", faults.host_of_master_lost, DEGRADED, (LOST_HOST,), off="a"),
    Situation("a replica's host is lost", faults.host_of_replica_lost, DEGRADED, off="c"),
    Situation("all hosts but the master's are lost", faults.hosts_of_replicas_lost, "", apart={"a": ALONE}, off="bc"),
    Situation(
        "the master's host and another one are lost",
        faults.master_and_another_host_lost,
        "",
        apart={"b": ALONE},
        off="ac",
    ),
    Situation("the master is killed", faults.master_killed, DEGRADED, ("10.0.0.1:6379: it is down",)),
    Situation("the master hangs", faults.master_frozen, DEGRADED, ("10.0.0.1:6379: it is down",)),
    Situation("a replica hangs", faults.replica_frozen, DEGRADED, ("10.0.0.3:6379: it is down",)),
    Situation("all replicas are killed", faults.replicas_killed, NO_FAILOVER, ("0 of 2 replicas could be promoted",)),
    Situation("a sentinel is killed", faults.sentinel_killed, DEGRADED, apart={"c": NOT_HERE}),
    Situation("a sentinel hangs", faults.sentinel_frozen, DEGRADED, apart={"c": "Its process hangs or is stopped"}),
    Situation(
        "two of three sentinels are killed",
        faults.two_sentinels_killed,
        "unknown: no majority",
        ("reaches only 1 of 3 sentinels",),
        apart={"b": NOT_HERE, "c": NOT_HERE},
    ),
    Situation(
        "the master and two of three sentinels are killed",
        faults.master_and_two_sentinels_killed,
        "unknown: no majority",
        ("reaches only 1 of 3 sentinels",),
        apart={"a": NOT_HERE, "b": NOT_HERE},
    ),
    Situation(
        "the master is dead, and no replica may be promoted",
        faults.master_killed_and_none_may_follow,
        DOWN,
        ("Failover is blocked", "its replica-priority is 0"),
    ),
    Situation("the master has restarted and is loading", faults.master_loads, DEGRADED, ("it is loading its data",)),
    Situation("the same during a pause", faults.paused_and_master_loads, DOWN, ("Wait until the master has loaded",)),
    Situation("the same without replicas", faults.only_master_loads, LOADING),
    Situation("a replica loads its data", faults.replica_loads, DEGRADED, ("it is loading its data",)),
    # Disks
    Situation("the disk of the master's host is full", faults.disk_of_master_full, DEGRADED, ("MISCONF",)),
    Situation(
        "the disk of another host is full",
        faults.disk_of_replica_full,
        DEGRADED,
        ("10.0.0.3:26379: the configuration cannot be saved", "No space left on device"),
    ),
    # Logins
    Situation(
        "one sentinel has an old password for the servers",
        faults.one_sentinel_with_old_password,
        DEGRADED,
        ("The sentinel 10.0.0.3:26379 cannot authenticate to",),
    ),
    Situation(
        "the servers have a new password, and old connections live on",
        faults.new_password_on_servers_only,
        DEGRADED,
        ("would refuse a new login",),
    ),
    Situation(
        "one sentinel has an old password for the others",
        faults.sentinels_with_passwords_but_one,
        DEGRADED,
        ("The sentinel 10.0.0.3:26379 cannot authenticate to 10.0.0.1:26379, 10.0.0.2:26379",),
    ),
    Situation(
        "the user of the sentinels may not promote a server",
        faults.user_without_rights,
        NO_FAILOVER,
        ("the user watcher may not run SLAVEOF, CONFIG REWRITE, CLIENT KILL",),
    ),
    Situation("a replica has an old password for the master", faults.replica_without_masterauth, DEGRADED),
    Situation(
        "one sentinel speaks TLS, and nobody else does",
        faults.tls_on_one_side,
        DEGRADED,
        ("The sentinel 10.0.0.3:26379 is reachable, but cannot connect to any server or sentinel",),
    ),
    Situation(
        "the master has too many clients", faults.max_clients, OK
    ),  # it was replaced, which disconnected its clients
    Situation("a server answers only its own machine", faults.replica_refuses_strangers, DEGRADED, ("DENIED",)),
    # What operators did
    Situation("failovers are paused", faults.paused, NO_FAILOVER, ("paused for another 29 min", "new switch")),
    Situation(
        "failovers are paused, and the master is dead",
        faults.paused_and_master_killed,
        DOWN,
        ("Failover is blocked", "paused for another 29 min"),
    ),
    Situation("a replica's host is drained", faults.replica_drained, OK, ("it is drained for maintenance",)),
    Situation("the quorum is higher than the number of sentinels", faults.quorum_too_high, NO_FAILOVER),
    Situation("one sentinel has another quorum", faults.quorums_differ, DEGRADED, ("3 for 10.0.0.3:26379",)),
    Situation("a sentinel got its first file back after a failover", faults.old_configuration, OK),
    Situation("the file of one sentinel was copied to another one", faults.copied_file, DEGRADED, ("same id",)),
    # Strange things
    Situation("the clock of a host is a day ahead, and the master is dead", faults.clock_ahead, DEGRADED),
    Situation(
        "another deployment has the address of a dead replica",
        faults.foreign_server,
        DEGRADED,
    ),
    Situation("one sentinel has another shared secret", faults.wrong_secret, DEGRADED, ("has not authenticated",)),
)
