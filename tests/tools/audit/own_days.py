"""The day that each rule was made for."""

from __future__ import annotations

from collections.abc import Callable
from unittest.mock import patch

from attrs import evolve, frozen

from tests.sim.days.scripted import a_day, fault
from tests.tools.audit.trial import Gain, gains
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.values import Address
from trio_sentinel.sim.days.client import NAME
from trio_sentinel.sim.days.common import day_of
from trio_sentinel.sim.days.day import Fault, Kind, Role
from trio_sentinel.sim.days.faults import ACTIONS
from trio_sentinel.sim.fast.hardware import Hardware

MASTER, REPLICA, REPLICAS, ALL = Role.MASTER, Role.REPLICA, Role.REPLICAS, Role.ALL
DEATH = fault(Kind.DEATH, MASTER, 1)


@frozen(kw_only=True)
class Script(Fault):
    """A fault that no day draws."""

    action: Callable
    """It gets the schedule and the server."""


def script(action, role=MASTER, after_s=1):
    return Script(kind=Kind.FAILOVER, role=role, after_ms=1000 * after_s, action=action)


def sets(role, **values):
    return script(lambda _, server: [setattr(server, *one) for one in values.items()], role)


def day(*faults, data_bytes=0, fsync_ms=0, shares_disk=False, pooled=False, has_volumes=True, **options):
    plain = a_day(*faults)
    return evolve(
        plain,
        options=evolve(
            plain.options, **{"down_after_ms": 5000, "failover_timeout_ms": 60_000, "sync_delay_ms": 5000, **options}
        ),
        hardware=Hardware(data_bytes=data_bytes, fsync_ms=fsync_ms),
        shares_disk=shares_disk,
        follows_only_events=pooled,
        has_volumes=has_volumes,
    )


def cache(*faults, **options):
    return day(*faults, persistence=("none",), has_volumes=False, **options)


def _follow_nobody(schedule, server):
    server.follow(Address("10.0.0.99", 6379))


def _form_a_ring(schedule, master):
    one, other = master.replicas()
    one.follow(other.address)
    other.follow(one.address)


def _disconnect_sentinels(schedule, server):
    for connection in [one for one in server.connections.values() if one.owner in schedule.cluster.each_up()]:
        schedule.cluster.network.hang_up(connection)


def _crash_two_sentinels(schedule, _):
    for sentinel in schedule.cluster.each_up()[:2]:
        sentinel.crash()


def _reset_sentinels(schedule, master):
    master.frozen = True
    for sentinel in schedule.cluster.each_up():
        sentinel.ask(lambda request: i.ResetAsked(request, (NAME,)))


def _to_first_candidate(action):
    def subscribe(schedule, _):
        def hear(sentinel, event):
            if type(event) is e.ReplicaSelected and pending:
                schedule.world.after(0, pending.pop(), schedule.cluster.servers[event.address])

        pending = [action]
        schedule.cluster.subscribers.append(hear)

    return script(subscribe)


def _return_as_empty_master(server):
    server.kill()
    server.configured_master = None
    server.restart("f" * 40, empty=True)


def _stopped_replica(unnoticed_s, reboot_s):
    stop = fault(Kind.STOP, REPLICA, 1, unnoticed_s + 10)
    return day(stop, fault(Kind.REBOOT, MASTER, unnoticed_s, reboot_s), replicas=1)


BROKEN_LINK = fault(Kind.BROKEN_LINK, REPLICA, 1)
FAILOVER = fault(Kind.FAILOVER, MASTER, 1)
FULL = fault(Kind.MAXCLIENTS, MASTER, 1)
DAYS = {
    "last connection attempt": day(fault(Kind.FIREWALL, MASTER, 1)),
    "connection kept at maxclients": day(FULL, fault(Kind.STALL, MASTER, 15, 2), fsync_ms=1500, down_after_ms=3000),
    "short TILT": day(fault(Kind.STALL, REPLICA, 1, 3, with_sentinel=True), DEATH),
    "master turned replica": day(script(_follow_nobody)),
    "restarted master": cache(fault(Kind.CRASH, MASTER, 1, 1)),
    "loading master": day(fault(Kind.CRASH, MASTER, 1, 1), data_bytes=4 * 10**9),
    "nearly loaded master": day(fault(Kind.CRASH, MASTER, 1, 1), data_bytes=3 * 10**8, fsync_ms=2500),
    "ordered candidates": day_of(1013, "default"),
    "quick retry": day(fault(Kind.PARTITION, REPLICA, 1, 30), evolve(DEATH, after_ms=0), quorum=1),
    "members recalled": day(script(_reset_sentinels)),
    "most data first": day(sets(REPLICA, priority=1), BROKEN_LINK, fault(Kind.DEATH, MASTER, 20)),
    "permissions checked": day(
        sets(REPLICA, priority=1, refuses_orders=True), fault(Kind.CRASH, REPLICA, 1, 1), fault(Kind.DEATH, MASTER, 30)
    ),
    "empty replica": cache(fault(Kind.CRASH, REPLICAS, 1, 2), fault(Kind.STALL, MASTER, 1, 60)),
    "lost cache": cache(fault(Kind.STOP, ALL, 1, 2, stays_off=MASTER), replicas=1),
    "age survives a restart": _stopped_replica(60, 150),
    "locked-out sentinels": day(
        BROKEN_LINK, FULL, script(_disconnect_sentinels, after_s=15), fault(Kind.MAXCLIENTS, MASTER, 40), replicas=1
    ),
    "only copy restored": day(BROKEN_LINK, script(_follow_nobody, after_s=70), replicas=1),
    "no sooner with less data": _stopped_replica(30, 45),
    "wait for a better server": day(BROKEN_LINK, fault(Kind.REBOOT, MASTER, 30, 15), replicas=1),
    "failed promotion": day(_to_first_candidate(lambda server: server.kill()), DEATH),
    "restarted candidate": day(_to_first_candidate(_return_as_empty_master), DEATH),
    "immediate demotion": day(script(_crash_two_sentinels), fault(Kind.FAILOVER, MASTER, 15), pooled=True),
    "demotion on return": day(fault(Kind.PARTITION, MASTER, 1, 10), pooled=True),
    "demotion above maxmemory": day(fault(Kind.MAXMEMORY, MASTER, 1), FAILOVER, pooled=True),
    "stranded clients": day(FAILOVER, pooled=True),
    "silent link": day(fault(Kind.FIREWALL, REPLICAS, 1), fault(Kind.DEATH, MASTER, 40)),
    "chained replica": day(script(_form_a_ring), fault(Kind.DEATH, MASTER, 40)),
}
"""The other rules protect what a day does not measure, or need other servers. docs/parity.md names their tests."""


def own_gain(name: str) -> Gain:
    """What a rule saves on its day."""
    usual = ACTIONS[Kind.FAILOVER]

    def act(schedule, server, one):
        return one.action(schedule, server) if isinstance(one, Script) else usual(schedule, server, one)

    with patch.dict(ACTIONS, {Kind.FAILOVER: act}):
        return gains(DAYS[name], [name]).get(name, Gain(0, 0))
