"""Simulated and real servers keep and lose the same data, and report the same about it.

Hypothesis applies the same random operations to three simulated and three real servers. After each one, when
replication has settled, their INFO and their data are compared. ``FAKE_DATA_SEED=7 FAKE_DATA_RUNS=50`` tries others.
"""

from __future__ import annotations

import os
import tempfile
import time
from collections import defaultdict
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from tests.lab.harness.processes import LOOPBACK
from tests.lab.harness.rigs import HOUR_MS, NAMES, FakeRig, Line, RealRig, Rig, shape
from tests.lab.harness.servers import FLAVOURS, Flavour
from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.data import Write
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.fast.stream import PING_BYTES
from trio_sentinel.sim.full.info import NO_REPLID

pytestmark = [pytest.mark.real, pytest.mark.any_server]

SEED = int(os.environ.get("FAKE_DATA_SEED", "1"))
REDIS_RUNS, VALKEY_RUNS = 10, 4
"""A replica of Valkey 9.1 waits for up to a second before it loads a full copy, so its runs take longer."""
STEPS = 30
SETTLE_S = 20
QUIET = (
    *("--repl-ping-replica-period", str(2**31 - 1)),  # Valkey counts the first period from 1970
    *("--repl-timeout", "3600", "--shutdown-timeout", "0", "--hz", "100"),
)
"""Real servers send their replicas nothing by themselves. One PING can decide between a partial and a full resync."""
SETTLE_MS = 4000
"""Simulated replicas in a chain connect again one after the other, each within a second."""
BUSY = ("loading", "aof_rewrite_in_progress", "aof_rewrite_scheduled", "rdb_bgsave_in_progress")
Info = dict[str, str]


class Side:
    """The running servers of one rig, with one connection to each."""

    def __init__(self, rig: Rig) -> None:
        self.rig = rig
        self.lines: dict[str, Line] = {name: rig.line(name) for name in NAMES}
        self._offsets: dict[str, set[int]] = defaultdict(set)
        """All offsets that were reported, by replication ID in the order of their appearance."""

    def ask(self, name: str, *words: str) -> Any:
        return shape(self.lines[name].ask(*words))

    def info(self, name: str) -> Info:
        lines = (line.partition(":") for line in self.ask(name, "INFO").splitlines())
        return {key: value for key, _, value in lines}

    def master_of(self, info: Info) -> str | None:
        if info["role"] == "master":
            return None
        return self.rig.called(Address(info["master_host"], int(info["master_port"])))

    def reports(self) -> dict[str, dict[str, Any]]:
        """What INFO says. IDs are numbered, and an offset is replaced by its rank among those of its ID."""
        infos = {name: self.info(name) for name in sorted(self.lines)}
        for info in infos.values():
            for replid, offset in positions(info):
                self._offsets[replid].add(offset)
        return {name: self._report(info) for name, info in infos.items()}

    def _report(self, info: Info) -> dict[str, Any]:
        ids, offset, replica_offset = list(self._offsets), info["master_repl_offset"], info.get("slave_repl_offset")
        return {
            "master": self.master_of(info),
            "link": info.get("master_link_status"),
            "never linked": info.get("master_link_down_since_seconds") == "-1",
            "positions": [(ids.index(one), sorted(self._offsets[one]).index(at)) for one, at in positions(info)],
            "offset is 0": positions(info)[0][1] == 0,
            "slave_repl_offset": "the same" if replica_offset == offset else replica_offset,
            "backlog": info["repl_backlog_active"],
            "empty": "db0" not in info,
        }


def positions(info: Info) -> list[tuple[str, int]]:
    """The replication ID with its offset, and the one before it, if any. Valkey's first PING does not count: timing
    decides whether a full copy is made before or after it."""
    both = (
        (info["master_replid"], int(info["master_repl_offset"])),
        (info["master_replid2"], int(info["second_repl_offset"]) - 1),
    )
    return [(replid, 0 if offset == PING_BYTES else offset) for replid, offset in both if replid != NO_REPLID]


def has_settled(real: Side, name: str) -> bool:
    """Whether a real server has done all that it will do by itself. This does not look at the simulated ones."""
    info = real.info(name)
    if any(info[key] == "1" for key in BUSY):
        return False
    master, linked = real.master_of(info), info.get("master_link_status") == "up"
    if master is None:
        will_ping = "valkey_version" in info and info["connected_slaves"] != "0" and info["master_repl_offset"] == "0"
        return not will_ping
    if master not in real.lines:
        return not linked
    source = real.info(master)
    if linked:
        return all(info[key] == source[key] for key in ("master_replid", "master_repl_offset"))
    if source.get("master_link_status") == "down":
        return True  # -NOMASTERLINK
    if real.ask(name, "ROLE")[3] == "connect":  # it would wait up to a second for its next attempt
        real.ask(name, "REPLICAOF", LOOPBACK, real.rig.target(name)[1])
        real.ask(name, "REPLICAOF", *real.rig.target(master))
    return False


class SameOperations(RuleBasedStateMachine):
    """A is the master of B and C at first. Each write has a key of its own."""

    def __init__(self, flavour: Flavour, directory: Path) -> None:
        super().__init__()
        self.real_rig = RealRig(flavour, Path(tempfile.mkdtemp(dir=directory)), *QUIET)
        self.fake_rig = FakeRig(flavour)
        for name in NAMES:
            self.fake_rig.server(name).ping_ms = HOUR_MS
        self.real, self.fake = self.sides = Side(self.real_rig), Side(self.fake_rig)
        self.writes: dict[str, Write] = {}

    def teardown(self) -> None:
        self.real_rig.end()

    def running(self) -> list[str]:
        return sorted(self.fake.lines)

    def masters(self) -> list[str]:
        return [name for name in self.running() if self.fake_rig.server(name).master is None]

    def ask_both(self, name: str, *words: str) -> None:
        assert self.fake.ask(name, *words) == self.real.ask(name, *words)

    @initialize(modes=st.tuples(*[st.sampled_from(Persistence)] * len(NAMES)))
    def configure(self, modes: tuple[Persistence, ...]) -> None:
        for side in self.sides:
            for name, mode in zip(NAMES, modes, strict=True):
                side.rig.persist(name, mode)

    @precondition(masters)
    @rule(data=st.data())
    def write(self, data: st.DataObject) -> None:
        name, key = data.draw(st.sampled_from(self.masters())), f"key{len(self.writes)}"
        self.ask_both(name, "SET", key, key)
        self.writes[key] = self.fake_rig.server(name).writes[key.encode()]

    @precondition(running)
    @rule(data=st.data(), words=st.sampled_from((("SAVE",), ("PUBLISH", "channel", "hello"))))
    def save_or_publish(self, data: st.DataObject, words: tuple[str, ...]) -> None:
        self.ask_both(data.draw(st.sampled_from(self.running())), *words)

    @precondition(running)
    @rule(data=st.data(), cleanly=st.booleans())
    def stop(self, data: st.DataObject, cleanly: bool) -> None:
        self._stop(data.draw(st.sampled_from(self.running())), cleanly=cleanly)

    @precondition(lambda self: len(self.running()) < len(NAMES))
    @rule(data=st.data(), empty=st.booleans())
    def start(self, data: st.DataObject, empty: bool) -> None:
        self._start(data.draw(st.sampled_from([name for name in NAMES if name not in self.running()])), empty=empty)

    @precondition(running)
    @rule(data=st.data(), cleanly=st.booleans())
    def restart(self, data: st.DataObject, cleanly: bool) -> None:
        name = data.draw(st.sampled_from(self.running()))
        self._stop(name, cleanly=cleanly)
        self.both_report_and_have_the_same()
        self._start(name, empty=False)

    def _stop(self, name: str, *, cleanly: bool) -> None:
        for side in self.sides:
            del side.lines[name]
            (side.rig.shut_down if cleanly else side.rig.kill)(name)

    def _start(self, name: str, *, empty: bool) -> None:
        for side in self.sides:
            if empty:
                side.rig.lose_data(name)
            side.rig.start(name)
            side.lines[name] = side.rig.line(name)

    @precondition(running)
    @rule(data=st.data(), rewrite=st.booleans())
    def replicaof(self, data: st.DataObject, rewrite: bool) -> None:
        """Without CONFIG REWRITE, the next start has the earlier role."""
        name = data.draw(st.sampled_from(self.running()))
        master = data.draw(st.sampled_from([None, *(other for other in NAMES if not self.leads_to(other, name))]))
        for side in self.sides:
            assert side.ask(name, "REPLICAOF", *(side.rig.target(master) if master else ("NO", "ONE"))).startswith("OK")
        if rewrite:
            self.ask_both(name, "CONFIG", "REWRITE")

    def leads_to(self, name: str, end: str) -> bool:
        """Whether `name` replicates from `end`, or may after restarts. In a circle the result depends on timing."""
        server = self.fake_rig.server(name)
        masters = {self.fake_rig.called(one) for one in (server.master, server.configured_master) if one is not None}
        return name == end or any(self.leads_to(master, end) for master in masters)

    @invariant()
    def both_report_and_have_the_same(self) -> None:
        self.fake_rig.world.run_for(SETTLE_MS)
        late = time.monotonic() + SETTLE_S
        while not all(has_settled(self.real, name) for name in 2 * self.running()):
            assert time.monotonic() < late, f"the real servers do not settle: {self.real.reports()}"
            time.sleep(0.01)
        simulated, real = self.fake.reports(), self.real.reports()
        for name in self.running():
            assert simulated[name] == real[name], f"the INFO of {name}: {simulated[name]}, in reality {real[name]}"
            kept = {key for key, write in self.writes.items() if self.fake_rig.server(name).has(write)}
            assert kept == set(self.real.ask(name, "KEYS", "*")), f"the data of {name}"


@pytest.mark.parametrize("flavour", FLAVOURS)
def test_the_same_operations_leave_the_same_data_and_info(flavour: Flavour, tmp_path: Path) -> None:
    limits = settings(
        max_examples=int(os.environ.get("FAKE_DATA_RUNS", VALKEY_RUNS if flavour.is_valkey else REDIS_RUNS)),
        stateful_step_count=STEPS,
        phases=[Phase.generate],  # each attempt to shrink would start real servers
        suppress_health_check=list(HealthCheck),
    )
    run_state_machine_as_test(seed(SEED)(lambda: SameOperations(flavour, tmp_path)), settings=limits)  # type: ignore[no-untyped-call]
