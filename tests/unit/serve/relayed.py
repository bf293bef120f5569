"""The whole relay on a virtual clock, with a fake master, its three replicas and three fake sentinels."""

from __future__ import annotations

import socket
from contextlib import suppress
from types import SimpleNamespace

import trio
from trio_util import AsyncValue

from tests.unit.serve.fake_network import Network, Process, Socket
from trio_sentinel.client.access import Access
from trio_sentinel.follow.start import settings_of
from trio_sentinel.model.servers.durable import fence
from trio_sentinel.model.values import Address
from trio_sentinel.serve.relay import eager_reactor, service
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire import barrier, resp

LOOPBACK, PUBLIC = "127.0.0.1", "192.0.2.1"
CONF = ServerConf(bind=(LOOPBACK, PUBLIC), announced_host=PUBLIC)
HERE, ELSEWHERE = Address(PUBLIC, CONF.port), Address("192.0.2.2", 7000)
SENTINELS = [Address(f"192.0.2.{number}", 26379) for number in (1, 2, 3)]
OK = resp.OK


async def settle() -> None:
    """The clock advances only when nothing else is left to do."""
    await trio.sleep(0.001)


class Master(Process):
    """With W = 2. As in Valkey, WAIT awaits only what its own connection has added to the replication stream."""

    def __init__(self) -> None:
        super().__init__()
        self.role, self.replid, self.login = "master", "a" * 40, ("relay", "secret")
        self.settings, self.keys = fence.settings(2), {}
        self.offset, self.lags = 0, (0, 0, 0)
        self._prompt, self._acknowledged = 3, AsyncValue((0, 0, 0))

    def replicate_to(self, replicas: int) -> None:
        """From now on, only this many replicas acknowledge the stream."""
        self._prompt = replicas
        self.acknowledge(replicas)

    def acknowledge(self, replicas: int, offset: int | None = None) -> None:
        self._acknowledged.value = (offset or self.offset,) * replicas + self._acknowledged.value[replicas:]

    @property
    def subscribers(self) -> list[SimpleNamespace]:
        return [one for one in self.sessions if getattr(one, "channel", "") == barrier.DRAIN_CHANNEL]

    async def announce_switchover(self) -> None:
        (subscriber,) = self.subscribers
        await subscriber.stream.send_all(resp.bulks(["smessage", subscriber.channel, ""]))
        await settle()

    async def answer(self, session, *words):
        match words:
            case _ if hasattr(session, "in_multi"):
                return resp.simple("QUEUED")
            case "AUTH", *login if tuple(login) != self.login:
                return resp.error("WRONGPASS invalid username-password pair or user is disabled.")
            case "AUTH", *_:
                session.is_relay = True
            case "SET", key, value:
                self.keys[key] = value
                self._propagate(session)
            case "GET", key:
                return resp.bulk(self.keys[key])
            case ("QUIT",):
                await session.stream.send_all(OK)
                session.scope.cancel()
            case ("MULTI",):
                session.in_multi = True
            case _:
                return await self._answer_relay(session, *words)
        return OK

    async def _answer_relay(self, session, *words):
        match words:
            case _ if not hasattr(session, "is_relay"):
                return resp.error("NOPERM this user has no permissions to run the command")
            case "CONFIG", "GET", *names:
                return resp.bulks([word for name in names for word in (name, self.settings[name])])
            case "INFO", "replication":
                return resp.bulk(self.info())
            case "SPUBLISH", barrier.CHANNEL, _:
                self._propagate(session)
                return resp.integer(0)
            case "SSUBSCRIBE", channel:
                session.channel = channel
                return resp.array([resp.bulk("ssubscribe"), resp.bulk(channel), resp.integer(1)])
            case "WAIT", replicas, timeout_ms:
                return resp.integer(await self._wait(getattr(session, "offset", 0), int(replicas), int(timeout_ms)))
        raise AssertionError(words)

    def _propagate(self, session) -> None:
        session.offset = self.offset = self.offset + 1
        self.acknowledge(self._prompt)

    async def _wait(self, offset: int, replicas: int, timeout_ms: int) -> int:
        with trio.move_on_after(timeout_ms / 1000 or float("inf")):
            await self._acknowledged.wait_value(lambda offsets: sum(one >= offset for one in offsets) >= replicas)
        return sum(one >= offset for one in self._acknowledged.value)

    def info(self) -> str:
        lines = ["# Replication", f"role:{self.role}"]
        if self.settings[fence.REQUIRED] != "0":
            lines.append(f"min_slaves_good_slaves:{sum(lag <= fence.MAX_LAG_S for lag in self.lags)}")
        lines += [f"slave{n}:ip=r{n},port=6379,state=online,offset=1,lag={lag}" for n, lag in enumerate(self.lags)]
        return "\r\n".join([*lines, f"master_replid:{self.replid}", ""])


class Sentinel(Process):
    """With ``down-after-milliseconds 5000``."""

    def __init__(self, address: Address) -> None:
        super().__init__()
        self.id, self.master, self.peers = str(address), HERE, [one for one in SENTINELS if one != address]

    async def answer(self, session, *words):
        if words[0] == "HELLO":
            return resp.fields([("proto", 3)], 3)
        return {
            "MYID": resp.bulk(self.id),
            "GET-MASTER-ADDR-BY-NAME": resp.bulks(self.master),
            "MASTER": resp.fields([("num-other-sentinels", "2"), ("down-after-milliseconds", "5000")], 3),
            "SENTINELS": resp.array([resp.fields([("ip", host), ("port", str(port))], 3) for host, port in self.peers]),
            "EXPLAIN": resp.error("ERR unknown subcommand"),
        }[words[1]]


class Client:
    """It never blocks, so a missing reply fails a test instead of hanging it."""

    def __init__(self, sock: socket.socket) -> None:
        self.socket, self.is_closed = sock, False

    async def send(self, data: bytes) -> bytes:
        """Returns what the relay does not take."""
        with suppress(BlockingIOError, ConnectionError):
            while data:
                data = data[self.socket.send(data) :]
                await settle()
        return data

    async def read(self, after_s: float = 0) -> bytes:
        """All that has arrived."""
        await trio.sleep(after_s)
        received = b""
        with suppress(BlockingIOError):
            while not self.is_closed:
                await settle()
                data = b""
                with suppress(ConnectionResetError):
                    data = self.socket.recv(2**20)
                received, self.is_closed = received + data, not data
        return received

    async def ask(self, command: str) -> bytes:
        await self.send(resp.bulks(command.split()))
        return await self.read()


class Relayed:
    """`access` stands for the credentials in the server's files."""

    def __init__(self, nursery: trio.Nursery, monkeypatch, given: list[Address] = SENTINELS, timeout_s=0.1) -> None:
        self.master, self.sentinels = Master(), {one: Sentinel(one) for one in SENTINELS}
        self.network = Network(nursery, monkeypatch, {CONF.here: self.master, HERE: self.master, **self.sentinels})
        self.access, self.log = Access(user="relay", password="secret", timeout_s=timeout_s), []
        reactor = eager_reactor.EagerReactor()
        reactor.sockets, reactor.stopwatch_s = self.network, trio.current_time
        monkeypatch.setattr(eager_reactor, "WAIT_S", 0)
        monkeypatch.setattr(service, "EagerReactor", lambda: reactor)
        monkeypatch.setattr(service, "open_listeners", self._listen)
        monkeypatch.setattr(service, "fit_descriptors", lambda count: ())
        settings = settings_of("mymaster", given, user=None, password=None)
        plan = SimpleNamespace(conf=CONF, settings=settings, sentinels=Access(), servers=self.access)
        relay = service.Relay(9379, plan, lambda: self.access, lambda level, text: self.log.append(text))
        self.counters = relay.counters
        nursery.start_soon(relay.run)

    def _listen(self, directives) -> SimpleNamespace:
        self.listeners = {host: Socket(self.network, host) for host in directives.bind}
        return SimpleNamespace(plain=self.listeners.values())

    def connect(self, to: str = PUBLIC, source: str = "192.0.2.9") -> Client:
        accepted = Socket(self.network, to)
        self.listeners[to].backlog.append((accepted, (source, 40_000)))
        self.listeners[to].far.send(b"!")
        return Client(accepted.far)

    async def client(self) -> Client:
        """One that has been served once."""
        client = self.connect()
        assert await client.ask("SET first 1") == OK
        return client

    async def client_with_held_reply(self) -> Client:
        """Its last write has reached one replica."""
        client = await self.client()
        self.master.replicate_to(1)
        assert await client.ask("SET held 1") == b""
        assert "held" in self.master.keys
        return client
