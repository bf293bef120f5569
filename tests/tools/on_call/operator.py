"""An operator who reads the diagnosis of any sentinel at any time, and does what it says.

The operator has only the words and the commands of a step, and no judgement: a step is followed late, and even if the
situation has changed since. Hosts that are `beyond_repair` cannot be started, reconnected or logged in to.
"""

from __future__ import annotations

import random
import re
import shlex
from collections import Counter
from collections.abc import Callable

import attrs
from attrs import Factory, define

from trio_sentinel.model import inputs as i
from trio_sentinel.model.diagnosis.causes import Diagnosis
from trio_sentinel.model.diagnosis.steps import AND
from trio_sentinel.model.reasons.wording import Code, Step
from trio_sentinel.model.records.override_kinds import Drain, Forget, Pause
from trio_sentinel.model.values import Address
from trio_sentinel.reports.cluster import Answer, AskedSentinel, compared
from trio_sentinel.reports.status import StatusReport, report_on
from trio_sentinel.sim.fast.cluster import SERVER_PORT, Cluster, FakeServer, SimSentinel
from trio_sentinel.sim.search.faults import orders

NAME = "mymaster"
LOOKS_MS = (200, 6000)
"""The time between two looks at a sentinel."""
TYPING_MS = (0, 0, 1000, 5000)
"""The time between reading a step and following it."""
ANNOUNCES_LOSS = "can lose writes"
HOST = re.compile(r"\d+\.\d+\.\d+\.\d+")


def _pattern(template: str) -> re.Pattern[str]:
    """Finds a sentence of the table. Its groups are the lists of addresses in it."""
    return re.compile(re.sub(r"\\{\w+\\}", lambda _: r"((?:[\d.:]*\d(?:, )?)*)", re.escape(template)))


@define(eq=False)
class Operator:
    cluster: Cluster
    rng: random.Random
    beyond_repair: frozenset[str]
    followed: Counter[str] = Factory(Counter)
    """The steps that were read, by their name in the table."""
    rescues: list[tuple[int, bool]] = Factory(list)
    """When a rescue was requested, and whether its step announced data loss."""
    last: dict[str, Diagnosis | None] = Factory(dict)

    def begin(self) -> None:
        self.cluster.world.after(self.rng.randint(*LOOKS_MS), self._look)

    def _look(self) -> None:
        """At the dashboard of one sentinel, or at `status` on its host."""
        if not self.cluster.is_repaired:
            self.begin()
            if running := [one for one in self.cluster.sentinels.values() if one.runs]:
                self._read(self.rng.choice(running), merged=self.rng.random() < 0.5)
            else:  # `status` says that the sentinel is not running
                self._start_host(self.rng.choice(sorted(self.cluster.sentinels)))

    def _read(self, sentinel: SimSentinel, *, merged: bool, go_on: bool = True) -> None:
        report = self._status(sentinel) if merged else _report(sentinel)
        found = self.last[sentinel.name] = report.masters[0].diagnosis
        if found is not None:
            self.cluster.world.after(self.rng.choice(TYPING_MS), self._follow, sentinel, found, go_on)

    def _status(self, sentinel: SimSentinel) -> StatusReport:
        answers = []
        for other in self.cluster.sentinels.values():
            asked = AskedSentinel(address=str(other.address), id=other.engine.state.my_id, answers=False)
            if other is sentinel:
                continue
            if other.runs and self.cluster.network.connects(sentinel.name, other.name):
                report = _report(other)
                asked = attrs.evolve(asked, answers=True, problems=report.sentinel.problems)
                (master,) = report.masters
                answers.append(Answer(asked=asked, masters={NAME: master.address}, reports={NAME: master}))
            else:
                answers.append(Answer(asked=asked))
        return compared(_report(sentinel), answers)

    # ------------------------------------------------------------ following a step

    def _follow(self, sentinel: SimSentinel, found: Diagnosis, go_on: bool) -> None:
        if self.cluster.is_repaired:
            return
        if Step.CHECK_ELSEWHERE.text.partition("{")[0] in found.step:
            self.followed[Step.CHECK_ELSEWHERE.name] += 1
            if go_on:
                self._look_elsewhere(sentinel, HOST.findall(found.step))
        elif not self._do(sentinel, found.step, found.command, found.cause.text) and found.fallback:
            self._do(sentinel, found.fallback, found.fallback_command, found.cause.text)

    def _look_elsewhere(self, here: SimSentinel, hosts: list[str]) -> None:
        others = [self.cluster.sentinels[host] for host in hosts]
        if informed := [one for one in others if one.runs and _report(one).masters[0].reaches_majority]:
            self._read(self.rng.choice(informed), merged=True, go_on=False)
        else:
            self.followed[Step.RESTORE_MAJORITY.name] += 1
            for host in (*hosts, here.name):
                self._start_host(host)

    def _do(self, sentinel: SimSentinel, text: str, command: str, cause: str) -> bool:
        """Returns False if none of the step was possible."""
        work: dict[Step | Code, Callable[[str], bool]] = {
            Step.START_HOST: lambda host: self._start_host(host) and self._wake(host),
            Step.START_SENTINELS: self._start_host,
            Step.START_SOMEHOW: self._start_server,
            Step.WAKE_SERVER: self._wake,
            Step.RECONNECT: self._reconnect,
            Step.OPEN_FIREWALL: self._reconnect,
            Step.CHECK_LINK: self._reconnect,
            Step.CHECK_NETWORK: self._reconnect,
            Code.SENTINEL_DOWN: self._start_host,
            Code.UNCONNECTED: self._start_host,
            Code.HOSTS_PARTITIONED: self._reconnect,
            Code.HOST_PARTITIONED: self._reconnect,
            Code.CUT_LINK: self._reconnect,
            Code.DISK: self._free_disk,
        }
        results = []
        for row in (*Step, *(one for one in work if isinstance(one, Code))):
            for found in _pattern(row.text if isinstance(row, Step) else row.hint).finditer(text):
                self.followed[row.name] += 1
                hosts = HOST.findall(found[0]) or HOST.findall(cause) or [sentinel.name]
                results += [work[row](host) for host in hosts] if row in work else []
        if "trio-sentinel rescue" in command:
            self.rescues.append((self.cluster.world.now_ms, ANNOUNCES_LOSS in text))
        for one in filter(None, command.split(AND)):
            self._type(sentinel, shlex.split(one))
        return any(results) or not results

    def _type(self, sentinel: SimSentinel, words: list[str]) -> None:
        self.cluster.note(f"the operator at {sentinel.name} types {shlex.join(words)}")
        match words:
            case ["ss", *_] | [*_, "maxmemory", "SIZE"]:
                pass  # the application is not the operator's to repair
            case ["systemctl", "start", _]:
                pass  # the sentence has said where
            case ["trio-sentinel", *_] if not sentinel.runs:
                pass
            case ["trio-sentinel", "history", _]:
                pass
            case ["trio-sentinel", "status"]:
                self._read(sentinel, merged=True)
            case ["trio-sentinel", "rescue", name]:
                sentinel.ask(lambda n: i.SwitchoverAsked(n, name, None, 10_000, orders.OPERATOR, rescue=True))
            case ["trio-sentinel", "rescue", name, "--fenced", "--plan"]:  # and then the command that the plan prints
                if self._are_missing_hosts_off():
                    fenced = {"rescue": True, "fenced": True, "wall_ms": sentinel.wall_ms()}
                    sentinel.ask(lambda n: i.SwitchoverAsked(n, name, None, 10_000, orders.OPERATOR, **fenced))
            case ["trio-sentinel", "forget", name, address]:
                orders.order(sentinel, Forget(master=name, replica=Address.read(address)), 3_600_000)
            case ["trio-sentinel", "pause", name]:
                orders.order(sentinel, Pause(master=name), 3_600_000)
            case ["trio-sentinel", "resume", name]:
                orders.take_back(sentinel, Pause(master=None if name == "--all" else name))
            case ["trio-sentinel", "return", host]:
                orders.take_back(sentinel, Drain(host=host))
            case ["redis-cli", "-h", host, "-p", _, "CONFIG", "SET", name, value]:
                self._server(host).configure({name: value})
            case ["redis-cli", "-h", host, "-p", _, "CLIENT", "UNPAUSE"]:
                self._server(host).paused_until_ms = self.cluster.world.now_ms
            case _:
                raise AssertionError(f"the operator does not know the command {shlex.join(words)}")

    # ------------------------------------------------------------ work on a host

    def _server(self, host: str) -> FakeServer:
        return self.cluster.servers[Address(host, SERVER_PORT)]

    def _are_missing_hosts_off(self) -> bool:
        """The step tells the operator to make sure of that."""
        return not any(self.cluster.sentinels[host].runs or self._server(host).up for host in self.beyond_repair)

    def _start_host(self, host: str) -> bool:
        """Its units start when it boots."""
        if host in self.beyond_repair:
            return False
        sentinel = self.cluster.sentinels[host]
        sentinel.host_up = True
        sentinel.thaw()
        sentinel.start()
        return self._reconnect(host) and self._start_server(host)

    def _start_server(self, host: str) -> bool:
        if host not in self.beyond_repair and not (server := self._server(host)).up:
            server.restart(self.cluster.new_id())
        return host not in self.beyond_repair

    def _wake(self, host: str) -> bool:
        if host not in self.beyond_repair:
            self._server(host).thaw()
        return self._reconnect(host)

    def _reconnect(self, host: str) -> bool:
        cut = self.cluster.network.cut
        cut -= {pair for pair in cut if host in pair and self.beyond_repair.isdisjoint(pair)}
        return host not in self.beyond_repair

    def _free_disk(self, host: str) -> bool:
        if host not in self.beyond_repair:
            self.cluster.sentinels[host].disk_fails = False
        return host not in self.beyond_repair


def _report(sentinel: SimSentinel) -> StatusReport:
    engine = sentinel.engine
    return report_on(engine.state, engine.observations, engine.state.masters[NAME], sentinel.clock_ms())
