"""An old and a new deployment in memory, on which the whole command runs under a virtual clock.

Connections, DNS and the new sentinels' reports are replaced. ``tests/real/programs/test_import.py`` has real ones.
"""

from __future__ import annotations

import re
import signal
import socket
from functools import partial
from itertools import count
from types import SimpleNamespace

import trio
from trio.testing import MockClock

from tests.unit.cli.importing.fake_server import REQUIRED, TITLE, Server
from trio_sentinel.cli.importing import command, target, waiting
from trio_sentinel.client import connection
from trio_sentinel.client.access import PASSWORD_VARIABLES
from trio_sentinel.client.connection import CLOSED, NoAnswer
from trio_sentinel.model.reasons.reason import Code, Reason, because
from trio_sentinel.reports.status import Diagnosis, FailoverReport, MasterReport, ReplicaReport, SentinelReport

DONE, WARNED, REFUSED, INTERRUPTED, KILLED = 0, 1, 3, 130, 137
IMPORTING = Diagnosis(cause=Reason(code=Code.MIGRATING.code, text=""), step="", outage=True)
_PARSER = command.make_parser()


class Killed(BaseException):
    """Raised for every packet after SIGKILL, so that the command cannot clean up."""


class Deployments:
    """The masters `old` and `new`, with two replicas each, and the unrelated server `other`."""

    def __init__(self, monkeypatch, capsys):
        self.capsys, self.clock = capsys, MockClock(autojump_threshold=0)
        self.reset()
        monkeypatch.setenv(command.PASSWORD_VARIABLE, "old-secret")
        monkeypatch.setenv(PASSWORD_VARIABLES[0], "new-secret")
        monkeypatch.setattr(connection, "_connect", self._connect)
        monkeypatch.setattr(connection, "Connection", lambda _where, client, *_: client)
        monkeypatch.setattr(waiting, "EAGER_S", 0.25)  # fewer polls
        monkeypatch.setattr(target, "look", self._look)
        monkeypatch.setattr(trio.socket, "getaddrinfo", self._resolve)
        monkeypatch.setattr(trio, "run", partial(trio.run, clock=self.clock))
        monkeypatch.setattr(command, "make_parser", lambda: _PARSER)

    def reset(self):
        old, new = (partial(Server, clock=self.clock, password=one) for one in ("old-secret", "new-secret"))
        self.old, self.new, self.other = old("old"), new("new"), old("other")
        self.olds = [self.old, old("old1", master=self.old), old("old2", master=self.old)]
        self.news = [self.new, new("new1", master=self.new), new("new2", master=self.new)]
        self.servers = {one.address.host: one for one in (*self.olds, self.other, *self.news)}
        self.new.lag_s = 0.005
        self.sentinels = {"s1": {}, "s2": {}}
        """For each new sentinel, the fields of its report that a test replaces; None if it is down."""
        self.hellos = [(2.1, "old", 0)]
        """From the old sentinels: seconds after SUBSCRIBE, the advertised host, and the configuration epoch."""
        self.dns = {}
        self.has_writer = True
        """Whether a client tries to write to every old server between the packets of the command."""
        self.acknowledged = self.old.write()
        self.other.write()
        self.pending, self.packet, self.delay_s, self.in_flight = [], "", 0, []

    # ------------------------------------------------------------ the command

    def run(self, options="", source="old"):
        """Returns the exit status, and leaves the output in `said`."""
        self.settle()
        self.began, self.changes, self.is_killed = self.clock.current_time(), 0, False
        try:
            status = command.import_(["shop", source, "s1:26379", *options.split()])
        except* Killed:
            status = KILLED
        except* KeyboardInterrupt:
            status = INTERRUPTED
        self.said, self.took_s = "".join(self.capsys.readouterr()), self.elapsed_s
        assert "-secret" not in self.said
        self.settle()
        return status

    def expect(self, status, options="", says="", source="old"):
        assert (self.run(options, source), says in self.said) == (status, True), self.said
        assert not self.pending, "The command ended before an event of the test"

    def refuses(self, options, says, source="old"):
        """The command names the cause, and changes no role, setting, file or key."""
        self.settle()
        before, keys = self.configuration(), self.new.keys
        self.expect(REFUSED, options, says, source)
        assert self.configuration() == before and keys <= self.new.keys

    def configuration(self):
        return [(one.master, dict(one.settings), one.file) for one in self.servers.values()]

    @property
    def writable(self):
        return [one for one in (*self.olds, *self.news) if one.is_writable]

    @property
    def fenced(self):
        return [one for one in self.olds if one.is_fenced]

    def assert_moved(self):
        assert self.writable == [self.new]
        assert all(self.acknowledged <= one.keys for one in self.news if one.is_up)

    # ------------------------------------------------------------ events during the next command

    @property
    def elapsed_s(self):
        return self.clock.current_time() - self.began

    def when(self, condition, *actions):
        """Act once, just before the first packet at which the condition holds."""
        self.pending.append((condition, actions))

    def after(self, seconds, *actions):
        self.when(lambda: self.elapsed_s >= seconds, *actions)

    def before(self, words, *actions):
        """`words` are part of a packet, which reads like ``old: CONFIG SET name value``."""
        self.when(lambda: words in self.packet, *actions)

    def once_fenced(self, *actions):
        self.when(lambda: self.old.is_fenced, *actions)

    def at_each_change(self, prepare, options, action):
        """Run the command on fresh deployments, with the action before its first change, its second, and so on.
        Yields the exit statuses."""
        for number in count(1):
            self.reset()
            prepare(self)
            self.when(lambda number=number: self.changes == number, action)
            status = self.run(options)
            if self.pending:
                assert number > 1
                return
            yield status

    def kill(self):
        self.is_killed = True

    def interrupt(self, number=signal.SIGTERM):
        signal.getsignal(number)(number, None)  # a real signal without a handler would end pytest

    def delay(self, seconds):
        """The packet takes this long. If its sender stops waiting, it arrives after the command has ended."""
        self.delay_s = seconds

    def fail_over(self):
        """The old sentinels promote `old1`. They have not reconfigured the other servers yet."""
        self.olds[1].promote()
        self.olds[1].save()
        self.hellos = [(2.1, "old1", 1)]

    # ------------------------------------------------------------ the network

    async def deliver(self, packet):
        assert self.elapsed_s < 200, "The command hangs"
        self.packet = packet
        self.changes += "CONFIG SET" in packet or "REPLICAOF" in packet or "FLUSHALL" in packet
        for event in [one for one in self.pending if one[0]()]:
            self.pending.remove(event)
            for action in event[1]:
                action()
        if self.is_killed:
            raise Killed
        if "CONFIG GET" not in packet[:20] and "HELLO" not in packet:  # those are frequent, and see no data
            self._advance()
            await trio.lowlevel.cancel_shielded_checkpoint()

    def settle(self):
        self.clock.jump(1)
        while self.in_flight:
            self.in_flight.pop()()
        self._advance()

    def _advance(self):
        for server in self.olds if self.has_writer else ():
            self.acknowledged |= server.write()
        for server in self.servers.values():
            server.replicas = []
        for server in self.servers.values():
            if server.master:
                server.replicate(self._find(server.master))

    def _find(self, address):
        return self.servers.get(self.dns.get(address.host, address.host)) if address.port == 6379 else None

    async def _connect(self, where, access, scope, on_accepted):
        server = self._find(where)
        if not (server and server.is_up):
            raise NoAnswer(where, because(Code.REFUSED))
        return Client(self, server, where, access.timeout_s, scope)

    async def _resolve(self, host, port):
        if host not in self.dns:
            raise socket.gaierror
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (self.dns[host], port))]

    async def _look(self, wheres, _access, *, master, others=True):
        await trio.lowlevel.checkpoint_if_cancelled()
        await self.deliver(f"{wheres[0].host}: SENTINEL")
        if (own := self.sentinels[wheres[0].host]) is None:
            raise NoAnswer(wheres[0], because(Code.REFUSED))
        replica = partial(ReplicaReport, state="ok", link="up", promotable=True)
        fields = {
            "address": str(self.new.address),
            "state": "ok",
            "replicas": [replica(address=str(one.address)) for one in self.news if one is not self.new],
            "sentinels": [SentinelReport(id=one, address=f"{one}:26379", state="ok") for one in self.sentinels],
            "empty": not self.new.keys,
            "diagnosis": IMPORTING if self.new.master else None,
        }
        report = MasterReport(name=master, quorum=2, failover=FailoverReport(possible=True), **fields | own)
        return SimpleNamespace(masters=[report])


class Client(connection.Connection):
    """A connection without bytes. A server executes each packet whole, even if the sender is cancelled meanwhile."""

    ids = count(100)

    def __init__(self, deployments, server, where, timeout_s, scope):
        self.deployments, self.server = deployments, server
        self.where, self.timeout_s, self._scope = where, timeout_s, scope
        self.id, self.name, self.is_authenticated = next(self.ids), "", False
        self.used_at, self.heard = trio.current_time(), 0
        server.clients.append(self)

    async def ask_all(self, questions):
        await trio.lowlevel.checkpoint_if_cancelled()
        await self.deployments.deliver(f"{self.server}: " + "; ".join(map(" ".join, questions)))
        self.wait_longer()
        if delay_s := self.deployments.delay_s:
            self.deployments.delay(0)
            self.deployments.in_flight.append(lambda: self._execute(questions))
            await trio.sleep(min(delay_s, self.timeout_s))
            if delay_s > self.timeout_s:
                raise NoAnswer(self.where, because(Code.TIMEOUT, seconds=self.timeout_s))
            self.deployments.in_flight.pop()
        now = trio.current_time()
        if self not in self.server.clients or 0 < int(self.server.settings["timeout"]) < now - self.used_at:
            raise NoAnswer(self.where, CLOSED)
        self.used_at = now
        return self._execute(questions)

    def _execute(self, questions):
        return [self.server.execute(self, words) for words in questions]

    async def hear(self):
        if self.heard >= len(self.deployments.hellos):
            await trio.sleep_forever()
        delay_s, host, epoch = self.deployments.hellos[self.heard]
        await trio.sleep_until(self.used_at + delay_s)
        self.heard += 1
        return ["message", "__sentinel__:hello", f"sentinel,26379,{'a' * 40},{epoch},shop,{host},6379,{epoch},signed"]

    async def aclose(self):
        if self in self.server.clients:
            self.server.clients.remove(self)


# ---------------------------------------------------------------- the states of docs/migrating.md
# The two most frequent ones are set directly, which halves the time. test_states.py compares them with the command's.


def _record(both, note):
    for server in both.news:
        server.settings[TITLE] = f"{{title}} migration={note}"
    for server in both.news[1:]:
        server.save()


def empty(both):
    pass


def occupied(both):
    both.new.write()


def copying(both):
    _record(both, "1,copying,old:6379,2,")
    both.new.settings[TITLE] += " before-import=replica-announce-port=0"
    both.new.settings |= {"masterauth": "old-secret", "replica-announce-port": "1"}
    both.new.master = both.old.address
    both.settle()


def copying_without_record(both):
    """As version 0.3.0 left it."""
    copying(both)
    for server in both.news:
        server.settings[TITLE] = re.sub(r" migration=\S+", "", server.settings[TITLE])


def source_lost(both):
    copying(both)
    both.old.stop()


def copy_broken(both):
    copying(both)
    both.new.restart()


def cutover_interrupted(both):
    copying(both)
    both.once_fenced(both.kill)
    both.expect(KILLED, "--finish")


def cutover_unverified(both):
    cutover_interrupted(both)
    both.new.restart()
    assert both.new.write()


def finished(both):
    copying(both)
    for server in both.olds:
        server.settings[REQUIRED] = "1000000"
    both.settle()
    _record(both, f"3,finished,old:6379,0,{both.old.run_id[:8]}")
    both.new.settings = dict(both.news[1].settings)
    both.new.promote()
    both.new.save()
    assert both.new.write()


def fence_lost(both):
    finished(both)
    both.old.restart()
