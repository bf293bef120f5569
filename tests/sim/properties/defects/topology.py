"""Planted mistakes with hellos, names, and replicas of a wrong master."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from tests.sim.properties.defects.planting import CUTS, FAILOVERS, TOPOLOGY, Defect, Patch
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide import topology
from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.model.observe import links
from trio_sentinel.model.observe.on_input import PERCEIVE
from trio_sentinel.model.servers.data import positions
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Address, Role
from trio_sentinel.sim.fast.sentinel import SimSentinel


def _older_configuration_adopted(patch: Patch) -> None:
    """A hello with a lower configuration epoch and another address is adopted."""
    hear = topology.hear_hello

    def planted(s: Situation, heard: Any, switch: Any) -> Iterator[e.Event]:
        hello = heard.hello
        yield from hear(s, heard, switch)
        master = s.state.masters.get(hello.master)
        new = hello.named
        if master is not None and hello.config_epoch < master.config_epoch and new != master.address:
            by = s.state.subject_of_peer(master, hello.run_id, Address(hello.host, hello.port))
            yield switch(s, master, new, hello.config_epoch, by)

    patch.setattr(topology, "hear_hello", planted)
    patch.setitem(PERCEIVE, i.HelloHeard, lambda s, heard: (heard.hello.master,))


def _unknown_master_raises_epoch(patch: Patch) -> None:
    """A hello about an unknown master raises the current epoch."""
    hear = topology.hear_hello

    def planted(s: Situation, heard: Any, switch: Any) -> Iterator[e.Event]:
        hello = heard.hello
        if hello.master not in s.state.masters and hello.current_epoch > s.state.current_epoch:
            yield e.EpochRaised(epoch=hello.current_epoch, subject=None)
        yield from hear(s, heard, switch)

    patch.setattr(topology, "hear_hello", planted)
    patch.setitem(PERCEIVE, i.HelloHeard, lambda s, heard: (heard.hello.master,))


def _own_hello_makes_a_peer(patch: Patch) -> None:
    """The sentinel's own hello creates a peer (defect Q10)."""
    hear = topology.hear_hello

    def planted(s: Situation, heard: Any, switch: Any) -> Iterator[e.Event]:
        hello = heard.hello
        master = s.state.masters.get(hello.master)
        if master is not None and hello.run_id == s.state.my_id:
            yield from topology._peer_arrives(s, master, hello.run_id, Address(hello.host, hello.port))
        else:
            yield from hear(s, heard, switch)

    patch.setattr(topology, "hear_hello", planted)
    patch.setitem(PERCEIVE, i.HelloHeard, lambda s, heard: (heard.hello.master,))
    patch.setattr(SimSentinel, "_is_echo", lambda sentinel, hello: False)  # as the connections of a daemon do


def _converted_at_once(patch: Patch) -> None:
    """A replica that reports itself as a master is converted at once."""

    def planted(s: Situation, master: Master, replica: Any, reading: Any) -> Iterator[e.Event]:
        if reading.role is Role.MASTER:
            subject = s.state.subject_of_replica(master, replica.address)
            yield e.ReplicaConverted(subject=subject, address=replica.address)

    patch.setattr(topology, "correct", planted)


def _repointed_at_once(patch: Patch) -> None:
    """A replica of another master is repointed at its first INFO, although that master may be the right one."""

    def planted(s: Situation, master: Master, replica: Any, reading: Any) -> Iterator[e.Event]:
        promoted = master.failover is not None and master.failover.promoted == replica.address
        if reading.role is Role.REPLICA and s.is_healthy(master) and not promoted:
            if positions.follows_another(s, master, s.server(master, replica.address)):
                subject = s.state.subject_of_replica(master, replica.address)
                yield e.ReplicaRepointed(subject=subject, address=replica.address)

    patch.setattr(topology, "correct", planted)


def _never_repointed(patch: Patch) -> None:
    """Replicas are never corrected."""
    patch.setattr(topology, "correct", lambda s, master, replica, reading: iter(()))


def _newer_configuration_ignored(patch: Patch) -> None:
    """A higher configuration epoch is not adopted."""
    patch.setattr(topology, "_newer_configuration", lambda s, master, hello, switch: iter(()))


def _wrong_names_used(patch: Patch) -> None:
    """Two names with one address count as one server, also while the name service answers wrongly."""
    patch.setattr(SentinelState, "names_same_server", SentinelState.same_address)


def _moved_name_not_followed(patch: Patch) -> None:
    """A connection that was opened before its name was resolved keeps the old address."""
    patch.setattr(links, "follow_name", lambda s, host: ())


def _only_one_attempt(patch: Patch) -> None:
    """A lost connection is tried again only when something is decided about its master. So this shows only where little
    happens."""
    dial = links.dial

    def planted(s: Situation, observed: Any, end: Any, channel: Any, effects: Any) -> int:
        dial(s, observed, end, channel, effects)
        return NEVER_MS

    patch.setattr(links, "dial", planted)


DEFECTS: dict[str, Defect] = {
    "an older configuration is adopted": Defect(_older_configuration_adopted, ("20", "21"), CUTS),
    "hellos about unknown masters raise the epoch": Defect(
        _unknown_master_raises_epoch, ("28",), (("operator remove", 8), ("kill server", 4), ("operator failover", 4))
    ),
    "a sentinel's own hello makes it its own peer": Defect(_own_hello_makes_a_peer, ("27",)),
    "replicas that say they are masters are converted at once": Defect(_converted_at_once, ("18",), TOPOLOGY),
    "replicas of another master are repointed at once": Defect(_repointed_at_once, ("18", "31"), TOPOLOGY),
    "replicas of another master are never repointed": Defect(_never_repointed, ("31",), TOPOLOGY),
    "newer configurations are not adopted": Defect(
        _newer_configuration_ignored, ("30", "8", "22", "29", "35"), FAILOVERS
    ),
    "wrong answers of the name service are used": Defect(
        _wrong_names_used,
        ("22", "30", "31"),
        (("wrong name", 8), ("operator failover", 6), ("kill server", 1)),
        (("named", True), ("pause_ms", 700)),
    ),
    "a connection does not follow its name to the new address": Defect(
        _moved_name_not_followed,
        ("18", "22", "26", "29", "30", "31", "35", "reconnect"),
        (("wrong name", 8), ("kill server", 3)),
        (("named", True),),
    ),
    "a refused connection is not tried again": Defect(
        _only_one_attempt,
        ("reconnect",),
        (("refused connections", 1), ("kill server", 1)),
        (("pause_ms", 20_000), ("faults_ms", 120_000)),
    ),
}
