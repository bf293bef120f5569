"""Servers and sentinels on machines, configured as for Redis Sentinel: without the files of ``init``.

Such a deployment is a list of machines, each with a server, a sentinel or both. The conditions here are for
`wait_until`, and raise `NotYet` with what they saw.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from tests.lab.harness.machines import SERVER_PORT, Machine
from tests.lab.harness.processes import Command
from tests.lab.harness.sentinels import MASTER, Kind
from tests.lab.harness.servers import DataServer, Flavour
from tests.lab.harness.waiting import check

SYNC_AT_ONCE = "repl-diskless-sync-delay 0"
IN_MEMORY = ('save ""', SYNC_AT_ONCE)


def add_servers(machines: Sequence[Machine], flavour: Flavour, *lines: str) -> list[DataServer]:
    """Configure a master on the first machine, and its replicas on the others. `Lab.start` starts them."""
    first, *others = machines
    follow = f"replicaof {first.address} {SERVER_PORT}"
    return [first.add_server(flavour, *lines), *(one.add_server(flavour, *lines, follow) for one in others)]


def start_sentinels(
    machines: Sequence[Machine],
    master: str,
    *lines: str,
    down_after_ms: int = 30_000,
    failover_timeout_ms: int = 180_000,
    extras: str = "",
    kind: Kind = Kind.OURS,
    command: Command | None = None,
    environment: Mapping[str, str] = {},
) -> None:
    """Monitor the host `master` with a quorum of two, and do not wait. `extras` is the text of sentinel.toml."""
    monitor = (
        f"sentinel monitor {MASTER} {master} {SERVER_PORT} 2",
        f"sentinel down-after-milliseconds {MASTER} {down_after_ms}",
        f"sentinel failover-timeout {MASTER} {failover_timeout_ms}",
    )
    for machine in machines:
        sentinel = machine.add_sentinel(kind, *lines, *monitor, command=command)
        if extras:
            sentinel.conf_path.with_name("sentinel.toml").write_text(extras)
        sentinel.environment |= environment
        sentinel.spawn()


def are_acquainted(machines: Sequence[Machine]) -> bool:
    """Every sentinel lists as many replicas and peers as there are."""
    sentinels = [one.sentinel for one in machines if one.sentinel]
    wanted = (sum(one.server is not None for one in machines) - 1, len(sentinels) - 1)
    for sentinel in sentinels:
        view = sentinel.master()
        check((int(view["num-slaves"]), int(view["num-other-sentinels"])) == wanted, f"{sentinel.name}: {view}")
    return True


def followed_master(machines: Sequence[Machine]) -> Machine:
    """The machine of the only master, once all other servers have a link to it."""
    masters = [one for one in machines if one.server.role == "master"]
    check(len(masters) == 1, f"there are {len(masters)} masters")
    (master,) = masters
    for one in machines:
        check(one is master or one.server.follows(master.server), f"{one} does not follow {master}")
    return master


def settled_master(machines: Sequence[Machine], *, links_seen: bool = True) -> Machine:
    """`followed_master`, once the sentinel of each machine reports it and its replicas as healthy."""
    master = followed_master(machines)
    are_acquainted(machines)
    for one in machines:
        view = one.sentinel.master()
        check((view["ip"], view["flags"]) == (master.address, "master"), f"{one}: {view}")
        for replica in one.sentinel.replicas().values():
            is_linked = replica["master-link-status"] == "ok" or not links_seen
            check(replica["flags"] == "slave" and is_linked, f"{one}: {replica}")
    return master
