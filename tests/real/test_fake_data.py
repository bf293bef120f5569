"""Simulated and real servers keep and lose the same data, and report the same about it.

Hypothesis applies the same random operations to three simulated and three real servers. After each one, when
replication has settled, their INFO and their data are compared. ``FAKE_DATA_SEED=7 FAKE_DATA_RUNS=50`` tries others.
"""

from __future__ import annotations

import os
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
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
EXPIRING, TTL_MS = 3, 10
QUIET = (
    *("--repl-ping-replica-period", str(2**31 - 1)),  # Valkey counts the first period from 1970
    *("--repl-timeout", "3600", "--shutdown-timeout", "0", "--hz", "100", "--enable-debug-command", "local"),
)
"""One PING can decide between a partial and a full resync."""
SETTLE_MS = 4000
"""Simulated replicas in a chain connect again one after the other, each within a second."""
BUSY = ("loading", "aof_rewrite_in_progress", "aof_rewrite_scheduled", "rdb_bgsave_in_progress")
Info = dict[str, str]


class QuietRig(RealRig):
    """Real servers that send their replicas nothing by themselves.

    The first replication cron sends a PING whatever the period. Normally it runs before any replica can connect, but
    loading a file can postpone it by a second. With ``hz 1`` it is part of the first cron of all.
    """

    def __init__(self, flavour: Flavour, directory: Path) -> None:
        super().__init__(flavour, directory, *QUIET)
        for server in self._servers.values():
            server.argv += ("--hz", "1")

    def start(self, name: str) -> None:
        super().start(name)
        self.wait(lambda: "loading:1" not in shape(self.line(name).ask("INFO", "persistence")))
        assert shape(self.line(name).ask("CONFIG", "SET", "hz", "100")) == "OK"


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
            "changes": info["rdb_changes_since_last_save"],
            "loaded no key": info["rdb_last_load_keys_loaded"] == "0",
            "expired at load": info["rdb_last_load_keys_expired"],
        }


def positions(info: Info) -> list[tuple[str, int]]:
    """The replication ID with its offset, and the one before it, if any. Valkey's first PING does not count: timing
    decides whether a full copy is made before or after it."""
    both = (
        (info["master_replid"], int(info["master_repl_offset"])),
        (info["master_replid2"], int(info["second_repl_offset"]) - 1),
    )
    return [(replid, 0 if offset == PING_BYTES else offset) for replid, offset in both if replid != NO_REPLID]


def is_busy_with_keys(info: Info) -> bool:
    """Whether a server has yet to load its file, or as a master to delete expired keys."""
    has_expired_keys = "db0" in info and ",expires=0," not in info["db0"]
    return info["loading"] == "1" or (info["role"] == "master" and has_expired_keys)


def has_settled(real: Side, name: str) -> bool:
    """Whether a real server has done all that it will do by itself. This does not look at the simulated ones."""
    info = real.info(name)
    if any(info[key] == "1" for key in BUSY):
        return False
    master, linked = real.master_of(info), info.get("master_link_status") == "up"
    if master is None:
        return not (real.rig.pings_early and info["connected_slaves"] != "0" and info["master_repl_offset"] == "0")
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
        self.real_rig = QuietRig(flavour, Path(tempfile.mkdtemp(dir=directory)))
        self.fake_rig = FakeRig(flavour)
        for name in NAMES:
            self.fake_rig.server(name).ping_ms = HOUR_MS
        self.real, self.fake = self.sides = Side(self.real_rig), Side(self.fake_rig)
        self.writes: dict[str, Write] = {}
        self.numbers = count()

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
        self.write_to(data.draw(st.sampled_from(self.masters())))

    def write_to(self, name: str) -> None:
        key = f"key{len(self.writes)}"
        self.ask_both(name, "SET", key, key)
        self.writes[key] = self.fake_rig.server(name).writes[key.encode()]

    @precondition(masters)
    @rule(data=st.data(), save=st.booleans(), cleanly=st.booleans())
    def stop_before_keys_expire(self, data: st.DataObject, save: bool, cleanly: bool) -> None:
        """Their deletion is left to the next start, or to a replica that is promoted."""
        self.leave_expired_keys(data.draw(st.sampled_from(self.masters())), save=save, cleanly=cleanly)

    def leave_expired_keys(self, name: str, *, save: bool, cleanly: bool) -> None:
        self.real.ask(name, "DEBUG", "SET-ACTIVE-EXPIRE", "0")
        for _ in range(EXPIRING):
            self.real.ask(name, "SET", f"cached{next(self.numbers)}", "x", "PX", str(TTL_MS))
        self.fake_rig.server(name).set_expiring_keys(EXPIRING, TTL_MS)
        if save:
            self.real.ask(name, "SAVE")
            self.fake_rig.server(name).save_dump()
        self.settle_real_servers()
        self.stop_one(name, cleanly=cleanly)
        time.sleep(2 * TTL_MS / 1000)

    @precondition(running)
    @rule(data=st.data(), words=st.sampled_from((("SAVE",), ("PUBLISH", "channel", "hello"))))
    def save_or_publish(self, data: st.DataObject, words: tuple[str, ...]) -> None:
        self.ask_both(data.draw(st.sampled_from(self.running())), *words)

    @precondition(running)
    @rule(data=st.data(), cleanly=st.booleans())
    def stop(self, data: st.DataObject, cleanly: bool) -> None:
        self.stop_one(data.draw(st.sampled_from(self.running())), cleanly=cleanly)

    @precondition(lambda self: len(self.running()) < len(NAMES))
    @rule(data=st.data(), empty=st.booleans())
    def start(self, data: st.DataObject, empty: bool) -> None:
        self.start_one(data.draw(st.sampled_from([name for name in NAMES if name not in self.running()])), empty=empty)

    @precondition(running)
    @rule(data=st.data(), cleanly=st.booleans())
    def restart(self, data: st.DataObject, cleanly: bool) -> None:
        self.restart_one(data.draw(st.sampled_from(self.running())), cleanly=cleanly)

    def restart_one(self, name: str, *, cleanly: bool) -> None:
        self.stop_one(name, cleanly=cleanly)
        self.both_report_and_have_the_same()
        self.start_one(name, empty=False)

    def stop_one(self, name: str, *, cleanly: bool) -> None:
        for side in self.sides:
            del side.lines[name]
            (side.rig.shut_down if cleanly else side.rig.kill)(name)

    def start_one(self, name: str, *, empty: bool) -> None:
        with self.expiry_before_replicas(name):
            for side in self.sides:
                if empty:
                    side.rig.lose_data(name)
                side.rig.start(name)
                side.lines[name] = side.rig.line(name)

    @contextmanager
    def expiry_before_replicas(self, name: str) -> Iterator[None]:
        """If the block makes a real server a master, no replica connects before it has deleted its expired keys.
        Otherwise timing would decide whether those deletions are in the stream."""
        others = [other for other in self.running() if other != name]
        for other in others:
            self.real_rig.stop(other)
        yield
        self.real_rig.wait(lambda: not is_busy_with_keys(self.real.info(name)))
        for other in others:
            self.real_rig.cont(other)

    @precondition(running)
    @rule(data=st.data(), rewrite=st.booleans())
    def replicaof(self, data: st.DataObject, rewrite: bool) -> None:
        """Without CONFIG REWRITE, the next start has the earlier role."""
        name = data.draw(st.sampled_from(self.running()))
        master = data.draw(st.sampled_from([None, *(other for other in NAMES if not self.leads_to(other, name))]))
        with self.expiry_before_replicas(name):
            for side in self.sides:
                target = side.rig.target(master) if master else ("NO", "ONE")
                assert side.ask(name, "REPLICAOF", *target).startswith("OK")
        if rewrite:
            self.ask_both(name, "CONFIG", "REWRITE")

    def leads_to(self, name: str, end: str) -> bool:
        """Whether `name` replicates from `end`, or may after restarts. In a circle the result depends on timing."""
        server = self.fake_rig.server(name)
        masters = {self.fake_rig.called(one) for one in (server.master, server.configured_master) if one is not None}
        return name == end or any(self.leads_to(master, end) for master in masters)

    def settle_real_servers(self) -> None:
        late = time.monotonic() + SETTLE_S
        while not all(has_settled(self.real, name) for name in 2 * self.running()):
            assert time.monotonic() < late, f"the real servers do not settle: {self.real.reports()}"
            time.sleep(0.01)

    @invariant()
    def both_report_and_have_the_same(self) -> None:
        self.fake_rig.world.run_for(SETTLE_MS)
        self.settle_real_servers()
        simulated, real = self.fake.reports(), self.real.reports()
        for name in self.running():
            assert simulated[name] == real[name], f"the INFO of {name}: {simulated[name]}, in reality {real[name]}"
            kept = {key for key, write in self.writes.items() if self.fake_rig.server(name).has(write)}
            assert kept == set(self.real.ask(name, "KEYS", "*")), f"the data of {name}"


@pytest.fixture(params=FLAVOURS, ids=lambda flavour: flavour.value)
def flavour(request: pytest.FixtureRequest) -> Flavour:
    chosen: Flavour = request.param
    chosen.needs_redis_7("the simulated server has the files and replication IDs of later versions")
    return chosen


@pytest.fixture
def both(flavour: Flavour, tmp_path: Path) -> Iterator[SameOperations]:
    """For sequences that a few random runs may miss."""
    made = SameOperations(flavour, tmp_path)
    yield made
    made.teardown()


def with_one_write(both: SameOperations, mode: Persistence) -> None:
    both.configure((mode,) * len(NAMES))
    both.both_report_and_have_the_same()
    both.write_to("A")
    both.both_report_and_have_the_same()


@pytest.mark.parametrize("cleanly", [True, False], ids=["shutdown", "crash"])
def test_a_start_from_an_append_only_file_gives_the_same_offset(both: SameOperations, cleanly: bool) -> None:
    with_one_write(both, Persistence.AOF)
    both.ask_both("A", "PUBLISH", "channel", "in the stream, but not in the file")
    both.both_report_and_have_the_same()
    before = [int(side.info("A")["master_repl_offset"]) for side in both.sides]
    both.stop_one("B", cleanly=True)
    both.stop_one("C", cleanly=True)
    both.restart_one("A", cleanly=cleanly)
    both.both_report_and_have_the_same()
    after = [int(side.info("A")["master_repl_offset"]) for side in both.sides]
    real, simulated = ((new > 0, new < old) for old, new in zip(before, after, strict=True))
    assert simulated == real


@pytest.mark.long
@pytest.mark.parametrize("mode", [Persistence.RDB, Persistence.AOF], ids=lambda mode: mode.value)
def test_keys_that_expire_in_a_file_leave_the_same_data_and_info(both: SameOperations, mode: Persistence) -> None:
    with_one_write(both, mode)
    both.leave_expired_keys("A", save=True, cleanly=False)
    both.both_report_and_have_the_same()
    both.start_one("A", empty=False)
    both.both_report_and_have_the_same()
    assert both.real.info("A")["rdb_last_load_keys_expired"] == str(EXPIRING * (mode is Persistence.RDB))


def test_keys_that_expire_in_a_dump_without_a_position_leave_the_same_info(both: SameOperations) -> None:
    with_one_write(both, Persistence.RDB)
    for name in NAMES:
        both.stop_one(name, cleanly=False)
    both.start_one("A", empty=True)
    both.leave_expired_keys("A", save=True, cleanly=False)
    both.both_report_and_have_the_same()
    both.start_one("A", empty=False)
    both.both_report_and_have_the_same()


@pytest.mark.long
def test_the_same_operations_leave_the_same_data_and_info(flavour: Flavour, tmp_path: Path) -> None:
    limits = settings(
        max_examples=int(os.environ.get("FAKE_DATA_RUNS", VALKEY_RUNS if flavour.is_valkey else REDIS_RUNS)),
        stateful_step_count=STEPS,
        phases=[Phase.generate],  # each attempt to shrink would start real servers
        suppress_health_check=list(HealthCheck),
    )
    run_state_machine_as_test(seed(SEED)(lambda: SameOperations(flavour, tmp_path)), settings=limits)  # type: ignore[no-untyped-call]
