"""Servers and sentinels in memory, which `serve` reaches through its real connections."""

from __future__ import annotations

import errno
import math
from datetime import UTC, datetime
from typing import Any

import trio
from attrs import Factory, define

from tests.unit.serve.fakes import CONF, ME, OTHER
from trio_sentinel.client.access import Access
from trio_sentinel.follow.known import Known, Told
from trio_sentinel.follow.start import settings_of
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.values import Address, Level, Origin
from trio_sentinel.reports.standing import OrderReport, OrdersReport
from trio_sentinel.reports.status import FailoverReport, MasterReport, OwnReport, ReplicaReport, StatusReport
from trio_sentinel.serve.sentinels import Sentinels
from trio_sentinel.wire import documents, resp

ACCESS, SENTINEL_ACCESS = Access(timeout_s=2), Access(timeout_s=2, password="secret")
SENTINELS = [Address(f"sentinel-{number}", 26379) for number in range(3)]
MASTER_INFO = {
    "role": "master",
    "loading": "0",
    "aof_enabled": "1",
    "aof_last_write_status": "ok",
    "repl_backlog_active": "1",
}
LINKED = {"role": "slave", "master_link_status": "up", "db0": "keys=1,expires=0"}
DETACHED = {"role": "slave", "master_host": "127.0.0.4", "master_port": "0", "run_id": "a" * 40}


@define(eq=False)
class Node:
    """What servers and sentinels have in common."""

    is_up: bool = True
    delay_s: float = 0
    errors: dict[str, str] = Factory(dict)
    """The replies to the commands that begin with these words."""
    commands: list[str] = Factory(list)
    """Those that it has accepted."""
    streams: list[Stream] = Factory(list)

    def reply(self, words: list[str]) -> bytes:
        command = " ".join(words)
        for beginning, error in self.errors.items():
            if command.startswith(beginning):
                return resp.error(error)
        self.commands.append(command)
        return documents.write(self.answer(words), 2)

    def answer(self, words: list[str]) -> Any:
        raise NotImplementedError

    def disconnect_clients(self) -> None:
        for stream in self.streams:
            stream.replies.send_nowait(b"")


class Stream(trio.abc.AsyncResource):
    def __init__(self, node: Node) -> None:
        self.node = node
        self.replies, self._received = trio.open_memory_channel[bytes](math.inf)
        node.streams.append(self)

    async def send_all(self, data: bytes) -> None:
        reader, replies = resp.RequestReader(10_000), b""
        reader.feed(data)
        while (words := reader.next(False)) is not None:
            replies += self.node.reply([word.decode() for word in words])
        self.replies.send_nowait(replies)

    async def receive_some(self, size: int) -> bytes:
        if self.node.delay_s:
            await trio.sleep(self.node.delay_s)
        return await self._received.receive()

    async def aclose(self) -> None:
        self.node.streams.remove(self)


@define(eq=False)
class Server(Node):
    info: dict[str, str] = Factory(MASTER_INFO.copy)
    settings: dict[str, str] = Factory(lambda: {TITLE_SETTING: "{title}"})

    @property
    def title(self) -> Title:
        return Title.of(self.settings)

    def answer(self, words: list[str]) -> Any:
        match words:
            case ["INFO", *_]:
                return "".join(f"{name}:{value}\r\n" for name, value in self.info.items())
            case ["CONFIG", "GET", *names]:
                return {name: self.settings[name] for name in names if name in self.settings}
            case ["CONFIG", "SET", name, value]:
                self.settings[name] = value
            case ["REPLICAOF", host, _]:
                self.info["role"] = "master" if host == "NO" else "slave"
        return "OK"


@define(eq=False)
class Sentinel(Node):
    id: str = ""
    master: Address = ME
    fields: dict[str, str] = Factory(dict)
    """More fields of SENTINEL MASTER."""
    replicas: dict[Address, str] = Factory(dict)
    peers: dict[Address, str] = Factory(dict)
    """Both have the flags of each address."""
    wiped: tuple[Address, ...] = ()
    overrides: tuple[OrderReport, ...] = ()
    durable: int = 0
    leader_epoch: int = 0

    def answer(self, words: list[str]) -> Any:
        assert words[0] != "HELLO" or words[-1] == SENTINEL_ACCESS.password
        match words[1:]:
            case ["MYID"]:
                return self.id
            case ["GET-MASTER-ADDR-BY-NAME", "mymaster"]:
                return [*map(str, self.master)]
            case ["MASTER", "mymaster"]:
                counts = {"num-other-sentinels": str(len(self.peers)), "num-slaves": str(len(self.replicas))}
                return _instance(self.master, "master") | counts | self.fields
            case ["REPLICAS" | "SENTINELS" as kind, "mymaster"]:
                return [_instance(*one) for one in (self.replicas if kind == "REPLICAS" else self.peers).items()]
            case ["ORDERS"]:
                return OrdersReport(orders=self.overrides)
            case ["EXPLAIN", "mymaster"]:
                return StatusReport(sentinel=OwnReport(id=self.id), masters=(self._report(),))
        return "OK"

    def _report(self) -> MasterReport:
        return MasterReport(
            name="mymaster",
            address=str(self.master),
            state="ok",
            quorum=2,
            failover=FailoverReport(possible=True),
            durable=self.durable,
            leader_epoch=self.leader_epoch,
            replicas=tuple(
                ReplicaReport(address=str(one), state="ok", link="up", promotable=True, wiped=one in self.wiped)
                for one in self.replicas
            ),
        )


def _instance(address: Address, flags: str) -> dict[str, str]:
    return {"ip": address.host, "port": str(address.port), "flags": flags}


def override(order: str, reason: str = "") -> OrderReport:
    """An active override, such as ``pause mymaster`` or ``drain HOST``."""
    (kind, _, target), now = order.partition(" "), datetime.now(UTC)
    master = target if kind == "pause" and target else None
    return OrderReport(order=order, kind=kind, master=master, given_at=now, until=now, origin=Origin(reason=reason))


class Deployment:
    """Three sentinels, the supervised `server` at `ME`, and the server at `OTHER`, which they do not list yet."""

    def __init__(self) -> None:
        self.server, self.other = Server(), Server(info=MASTER_INFO | LINKED)
        self.sentinels = [
            Sentinel(id=one.host, peers={peer: "sentinel" for peer in SENTINELS if peer != one}) for one in SENTINELS
        ]
        self.nodes: dict[Address, Node] = dict(zip(SENTINELS, self.sentinels, strict=True))
        self.nodes |= {CONF.here: self.server, ME: self.server, OTHER: self.other}
        self.settings = settings_of("mymaster", SENTINELS, user=None, password=None)
        self.views: list[Known] = []
        self.log: list[str] = []
        self._named = ME

    def report(self, **attributes: Any) -> None:
        """Set attributes of all sentinels."""
        for sentinel in self.sentinels:
            for name, value in attributes.items():
                setattr(sentinel, name, value)
        self._named = attributes.get("master", self._named)
        for view in self.views:
            view.tell(Told(named=self._named))

    def client(self, *given: Address, count: int = 0) -> Sentinels:
        """The sentinels as `serve` sees them if it is `given` these addresses, or else all."""
        self.join(view := Known(settings_of("mymaster", given or SENTINELS, user=None, password=None)))
        return Sentinels(view, SENTINEL_ACCESS, ACCESS, CONF.here, count)

    def requests(self, subcommand: str) -> list[str]:
        """The commands of this kind that any sentinel has accepted."""
        return [line for one in self.sentinels for line in one.commands if line.startswith(f"SENTINEL {subcommand}")]

    def write(self, level: Level, text: str) -> None:
        """The log."""
        assert isinstance(level, Level)
        self.log.append(text)

    def join(self, view: Known) -> None:
        self.views.append(view)
        view.tell(Told(named=self._named))

    async def connect(self, host: str, port: int) -> Stream:
        await trio.lowlevel.checkpoint()
        if (node := self.nodes.get(Address(host, port))) is None or not node.is_up:
            raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused")
        return Stream(node)
