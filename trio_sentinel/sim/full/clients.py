"""Clients of the full simulation. They speak RESP over streams and know only the replies.

They also check two things. A sentinel may report only an address that was its master at some moment between question
and answer. A subscriber gets every ``+switch-master`` in order.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

import hiredis
from attrs import Factory, define

from trio_sentinel.model import inputs as i
from trio_sentinel.model.records.override_kinds import Drain, Forget, Pause
from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.cluster import Writer
from trio_sentinel.sim.full.network import Endpoint, StreamNetwork
from trio_sentinel.sim.properties.broken import require
from trio_sentinel.wire.replies import ErrorReply, Reply
from trio_sentinel.wire.server_commands import command

if TYPE_CHECKING:
    from trio_sentinel.sim.full.cluster import DaemonCluster
    from trio_sentinel.sim.full.sentinel import DaemonSentinel

ANSWER_WITHIN_MS: Final = 1000
OPERATOR_RETRY_MS: Final = 100
MOST_TRIES: Final = 300
"""How often an operator tries to reach the port."""


@define(eq=False)
class ClientProcess:
    """A process that only opens connections. It never dies and is never frozen."""

    address: Address
    up: bool = True
    host_up: bool = True
    frozen: bool = False
    life: int = 1
    connections: dict[int, Any] = Factory(dict)

    def take(self, wire: Any, item: Any) -> Any:
        """Never called, because nothing connects to it."""
        raise AssertionError


def make_reader() -> hiredis.Reader:
    """The parser of hiredis instead of ours. With one parser on both sides, a mistake in it could go unnoticed. False
    means that no reply is complete."""
    as_value: Any = lambda text: ErrorReply(text.encode())  # noqa: E731 - hiredis wants an exception, and takes a value
    return hiredis.Reader(replyError=as_value, notEnoughData=False)


class RespClient:
    """One connection of a client, without a task."""

    def __init__(
        self,
        network: StreamNetwork,
        client_process: ClientProcess,
        target: Address,
        on_reply: Callable[[Reply], None],
        on_gone: Callable[[], None],
        password: str | None = None,
    ) -> None:
        self._on_reply = on_reply
        self._on_gone = on_gone
        self._unheard = 0 if password is None else 1
        self._reader = make_reader()
        self._out = bytearray()
        self.gone = False
        self._end: Endpoint = network.connect(client_process, client_process.address.host, target, self)
        if password is not None:
            self.say("AUTH", password)

    @property
    def life(self) -> int:
        """The number of the process at the other end, when the connection is open."""
        assert self._end.far is not None
        return self._end.far.life

    def say(self, *words: str) -> None:
        """Send one command when the connection is open."""
        self._out += command(*words)
        self._end.flush(self._out)

    def changed(self) -> None:
        """See `full/network.py`."""
        end = self._end
        end.flush(self._out)
        if end.inbox:
            self._reader.feed(end.read(len(end.inbox)))
            while not self.gone and (reply := self._reader.gets()) is not False:
                if self._unheard:
                    self._unheard -= 1  # the answer to AUTH
                else:
                    self._on_reply(reply)
        if (end.broken or end.ended) and not self.gone:
            self.close()
            self._on_gone()

    def close(self) -> None:
        """Close the connection without telling its owner."""
        if not self.gone:
            self.gone = True
            self._end.close()


# ---------------------------------------------------------------- the operator


class Operator:
    """An operator with redis-cli on a sentinel's host, who tries until the connection is open and then sends all
    commands."""

    def __init__(self, sentinel: DaemonSentinel) -> None:
        self._sentinel = sentinel
        self._client_process = ClientProcess(Address(sentinel.address.host, 1))
        self._client: RespClient | None = None
        self._words: deque[tuple[str, ...]] = deque()
        self._unanswered = 0
        self._tries = 0

    def send(self, request: i.Request) -> None:
        """Send the commands of a request after the earlier ones."""
        self._words.extend(commands_of(request))
        password = self._sentinel.cluster.extra.server_password
        if isinstance(request, i.MonitorAsked) and password is not None:
            self._words.append(("SENTINEL", "SET", request.name, "auth-pass", password))
        if self._client is None:
            self._call()

    def forget(self) -> None:
        """The process died and lost its requests. After the repair they are sent again to the next process."""
        if self._client is not None:
            self._client.close()
        self._refused()

    def _call(self) -> None:
        sentinel = self._sentinel
        self._unanswered = len(self._words)
        client = self._client = RespClient(
            sentinel.network, self._client_process, sentinel.address, self._heard, self._refused, sentinel.password
        )
        for words in self._words:
            client.say(*words)

    def _heard(self, reply: Reply) -> None:
        self._tries = 0
        if self._words:
            self._words.popleft()
        self._unanswered -= 1
        if self._unanswered <= 0:
            self._hang_up()

    def _hang_up(self) -> None:
        if self._client is not None:
            self._client.close()
            self._client = None
        if self._words:
            self._call()

    def _refused(self) -> None:
        self._client = None
        self._tries += 1
        may_try = self._sentinel.up or self._sentinel.cluster.is_repaired
        if self._tries < MOST_TRIES and may_try:
            self._sentinel.world.after(OPERATOR_RETRY_MS, self._retry)
        else:
            self._words.clear()

    def _retry(self) -> None:
        if self._client is None and self._words:
            self._call()


def commands_of(asked: i.Request) -> list[tuple[str, ...]]:
    """The commands that an operator types for a request."""
    match asked:
        case i.MonitorAsked(address=address):
            return [("SENTINEL", "MONITOR", asked.name, address.host, str(address.port), str(asked.quorum))]
        case i.RemoveAsked():
            return [("SENTINEL", "REMOVE", asked.name)]
        case i.ResetAsked():
            return [("SENTINEL", "RESET", name) for name in asked.names]
        case i.SetAsked():
            return [("SENTINEL", "SET", asked.name, *(word for option in asked.options for word in option.words))]
        case i.FailoverAsked():
            return [("SENTINEL", "FAILOVER", asked.name, *(("COORDINATED",) if asked.coordinated else ()))]
        case i.CrashPointsSetAsked():
            points = (("crash-after-election", asked.after_election), ("crash-after-promotion", asked.after_promotion))
            words = [word for word, wanted in points if wanted]
            return [("SENTINEL", "SIMULATE-FAILURE", *(words or ("help",)))]  # each call replaces the earlier setting
        case i.GlobalsSetAsked():  # a fault changes only this setting
            return [("SENTINEL", "CONFIG", "SET", "announce-ip", asked.settings.announce_ip or "")]
        case i.SwitchoverAsked(rescue=True):
            return [("SENTINEL", "RESCUE", asked.name)]
        case i.SwitchoverAsked():
            to = () if asked.to is None else ("TO", asked.to.host, str(asked.to.port))
            return [("SENTINEL", "SWITCHOVER", asked.name, "TIMEOUT", str(asked.timeout_ms), *to)]
        case i.StandingOrderAsked(what=Pause(master=master)):
            return [("SENTINEL", "PAUSE", master or "*", str(asked.length_ms // 1000))]
        case i.StandingOrderAsked(what=Forget(master=master, replica=replica, sentinel=sentinel)):
            return [("SENTINEL", "FORGET", master, str(replica or sentinel), "EVERYWHERE")]
        case i.StandingOrderAsked(what=Drain(host=host)):
            return [("SENTINEL", "DRAIN", host)]
        case i.StandingOrderEndAsked(what=Drain(host=host)):
            return [("SENTINEL", "RETURN", host)]
        case i.StandingOrderEndAsked(what=Pause(master=master) | Forget(master=master)):
            return [("SENTINEL", "RESUME", master or "*")]
    raise ValueError(f"no command for {asked}")


# ---------------------------------------------------------------- a client that writes


class RespWriter(Writer):
    """A client of one master that asks a sentinel, subscribes, and writes, all over connections."""

    cluster: DaemonCluster

    def __init__(self, *args: Any, **more: Any) -> None:
        super().__init__(*args, **more)
        self.client_process = ClientProcess(Address(self.host, 1))
        self.asking: RespClient | None = None
        self.listening: RespClient | None = None
        self.writing: RespClient | None = None
        self.written_to: Address | None = None
        self.asked: deque[tuple[int, DaemonSentinel, int]] = deque()
        self.sent: deque[tuple[int, Address, bytes]] = deque()
        self.source: DaemonSentinel | None = None
        self.count = 0

    def _connect(
        self, target: Address, on_reply: Callable[[Reply], None], on_gone: Callable[[], None], password: str | None
    ) -> RespClient:
        return RespClient(self.cluster.streams, self.client_process, target, on_reply, on_gone, password)

    # ------------------------------------------------------------ asking

    def run(self) -> None:
        """Ask once, and plan the next time."""
        world = self.cluster.world
        world.after(self.period_ms, self.run)
        if self.listening is None:
            self._listen()
        if self.asked and world.now_ms - self.asked[0][0] > ANSWER_WITHIN_MS:
            self._lost_sentinel()
        if self.asking is None:
            self._choose_sentinel()
        assert self.asking is not None
        assert self.source is not None
        self.asked.append((world.now_ms, self.source, self.source.life))
        self.asking.say("SENTINEL", "GET-MASTER-ADDR-BY-NAME", self.name)

    def _choose_sentinel(self) -> None:
        source = self.source = self.cluster.world.random.choice(self.cluster.daemons())
        self.asking = self._connect(source.address, self._told_address, self._lost_sentinel, source.password)

    def _lost_sentinel(self) -> None:
        if self.asking is not None:
            self.asking.close()
        self.asking, self.source = None, None
        self.asked.clear()

    def _told_address(self, reply: Reply) -> None:
        asked_ms, sentinel, life = self.asked.popleft()
        if not isinstance(reply, list):
            return  # an operator has removed it for a while
        host, port = reply
        assert isinstance(host, bytes)
        assert isinstance(port, bytes)
        address = Address(host.decode(), int(port))
        if sentinel.life == life:
            known = self._was_shown(sentinel, address, asked_ms)
            require(known, "reply cache", f"{sentinel.name} reports a stale address for {self.name}: {address}")
        self._write(address)

    def _was_shown(self, sentinel: DaemonSentinel, address: Address, since_ms: int) -> bool:
        """Whether the sentinel reported `address` at some moment since then."""
        shown = sentinel.shown.get(self.name, [])
        ends = [at_ms for at_ms, _ in shown[1:]] + [self.cluster.world.now_ms]
        return any(told == address and end_ms >= since_ms for (_, told), end_ms in zip(shown, ends, strict=True))

    # ------------------------------------------------------------ subscribing

    def _listen(self) -> None:
        sentinel = self.cluster.world.random.choice(self.cluster.daemons())
        places: list[int] | None = None

        def heard(reply: Reply) -> None:
            nonlocal places
            if not isinstance(reply, list) or reply[0] != b"message":
                return
            payload = reply[2]
            switches = sentinel.switches[client.life]
            wanted = range(len(switches)) if places is None else [place + 1 for place in places]
            places = [place for place in wanted if switches[place : place + 1] == [payload]]
            require(bool(places), "notifications", f"{sentinel.name} publishes {payload!r} out of order")
            self.cluster.coverage["a subscriber receives a switch"] += 1

        client = self.listening = self._connect(sentinel.address, heard, self._deaf, sentinel.password)
        client.say("SUBSCRIBE", "+switch-master")

    def _deaf(self) -> None:
        self.listening = None

    # ------------------------------------------------------------ writing

    def _write(self, address: Address) -> None:
        now_ms = self.cluster.world.now_ms
        stuck = bool(self.sent) and now_ms - self.sent[0][0] > ANSWER_WITHIN_MS
        if self.written_to != address or stuck:
            self._leave_server()
        if self.writing is None:
            self.written_to = address
            self.writing = self._connect(address, self._written, self._leave_server, self.cluster.extra.server_password)
        self.count += 1
        value = f"{self.name} {self.count}"
        self.sent.append((now_ms, address, value.encode()))
        self.writing.say("SET", "key", value)

    def _leave_server(self) -> None:
        if self.writing is not None:
            self.writing.close()
        self.refused += len(self.sent)
        self.writing, self.written_to = None, None
        self.sent.clear()

    def _written(self, reply: Reply) -> None:
        _, address, value = self.sent.popleft()
        if isinstance(reply, ErrorReply):
            self.refused += 1
            return
        self._note(self.cluster.resp_server(address).writes.pop(value))
