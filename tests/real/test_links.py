"""Links against real servers: every order is understood, and what comes back is read. A scripted model listens."""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import attrs
import pytest
import redis
import trio
import trustme
from msgspec.structs import replace

from tests.lab.harness.ports import PortClaims
from tests.lab.harness.servers import redis7_binary, valkey_binary
from tests.unit.runtime.sockets.running import open_reactor
from trio_sentinel.adapters.tls import make_contexts
from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs
from trio_sentinel.model.observations import Observations
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Address, Channel, Hello, PeerLink, Role, RunId, ServerLink
from trio_sentinel.runtime.links.manager import LinkManager
from trio_sentinel.wire.conf.directives import Directives

pytestmark = pytest.mark.real

MY_ID = RunId("0123456789abcdef0123456789abcdef01234567")
OTHER = RunId("fedcba9876543210fedcba9876543210fedcba98")


@pytest.fixture
def ports() -> Iterator[PortClaims]:
    claims = PortClaims()
    yield claims
    claims.release()


@contextlib.contextmanager
def running(binary: str, directory: Path, *lines: str, sentinel: bool = False) -> Iterator[None]:
    """A server or sentinel with a configuration file of these lines."""
    directory.mkdir()
    conf = directory / "server.conf"
    conf.write_text("\n".join((f"dir {directory}", "bind 127.0.0.1", *lines)) + "\n")
    argv = [binary, str(conf), *(["--sentinel"] if sentinel else [])]
    with (directory / "out").open("wb") as out:
        process = subprocess.Popen(argv, stdout=out, stderr=out, stdin=subprocess.DEVNULL)
    try:
        yield
        assert process.poll() is None, (directory / "out").read_text()
    finally:
        process.terminate()
        process.wait(60)


class Listener:
    """A `Model` that only listens."""

    def __init__(self) -> None:
        self.state = SentinelState(my_id=MY_ID, own_port=26379)
        self.observations = Observations()
        self.version = 0
        self.heard: list[inputs.Input] = []

    def know(self, address: Address, **settings: Any) -> ServerLink:
        master = Master(name="mymaster", address=address, settings=MasterSettings(quorum=1, **settings))
        self.state.masters["mymaster"] = master
        return ServerLink("mymaster", address)

    def hear(self, perceived: inputs.Input) -> None:
        self.heard.append(perceived)

    def now_ms(self) -> int:
        return 0

    def wall_ms(self) -> int:
        return 0

    def ask(self, make: object, on_answer: object) -> None:
        raise AssertionError

    def resolve(self, host: str, on_ip: object) -> None:
        raise AssertionError


@attrs.define(eq=False)
class Links:
    """A link manager with its listener."""

    model: Listener
    links: LinkManager

    def do(self, *orders: fx.Effect) -> None:
        for order in orders:
            self.links.execute(order)
        self.links.flush()

    async def wait[T](self, kind: type[T]) -> T:
        """The next thing of this kind that is heard."""
        with trio.fail_after(60):
            while True:
                for perceived in self.model.heard:
                    if isinstance(perceived, kind):
                        self.model.heard.remove(perceived)
                        return perceived
                await trio.sleep(0.005)

    async def open(self, order: fx.OpenLink) -> inputs.LinkOpened:
        """Dial again and again until the server is up."""
        while True:
            self.do(order)
            with trio.fail_after(60):
                while not self.model.heard:
                    await trio.sleep(0.005)
            told = self.model.heard.pop(0)
            if isinstance(told, inputs.LinkOpened):
                return told
            assert isinstance(told, inputs.LinkLost)
            assert told.reason == "Connection refused"
            await trio.sleep(0.05)


@contextlib.asynccontextmanager
async def open_links(**options: Any) -> AsyncIterator[Links]:
    async with open_reactor() as reactor:
        model = Listener()
        links = LinkManager(reactor, model, **options)
        with links.lease_master("mymaster"), links.lease_peers("mymaster"):
            yield Links(model, links)


def hello(port: int) -> Hello:
    return Hello(
        host="",
        port=26379,
        run_id=MY_ID,
        current_epoch=3,
        master="mymaster",
        master_host="127.0.0.1",
        master_port=port,
        config_epoch=2,
    )


async def test_a_server_is_probed_promoted_and_repointed(tmp_path: Path, ports: PortClaims) -> None:
    port, other_port = ports.claim(), ports.claim()
    with (
        running(valkey_binary(), tmp_path / "one", f"port {port}", "requirepass s3cret", "masterauth s3cret"),
        running(valkey_binary(), tmp_path / "two", f"port {other_port}", "requirepass s3cret", "masterauth s3cret"),
    ):
        async with open_links() as links:
            link = links.model.know(Address("127.0.0.1", port), auth_pass="s3cret")
            opened = await links.open(fx.OpenLink(link, link.address, Channel.COMMAND))
            assert opened.local_host == "127.0.0.1"
            await links.open(fx.OpenLink(link, link.address, Channel.PUBSUB))
            assert await links.wait(inputs.PubSubHeard) == inputs.PubSubHeard(link)
            links.do(fx.SendPing(link), fx.PollInfo(link), fx.SayHello(link, hello(port)))
            assert (await links.wait(inputs.PingAnswered)).text == "PONG"
            info = await links.wait(inputs.InfoHeard)
            assert info.reading is not None
            assert info.reading.role is Role.MASTER
            assert info.reading.failover_state == "no-failover"
            assert await links.wait(inputs.HelloAccepted) == inputs.HelloAccepted(link, "mymaster", True)
            with redis.Redis(port=port, password="s3cret", protocol=2) as client:
                text = str(client.client_list())
                assert f"sentinel-{MY_ID[:8]}-cmd" in text
                assert f"sentinel-{MY_ID[:8]}-pubsub" in text
                theirs = replace(hello(port), run_id=OTHER, host="10.1.1.1")
                client.publish("__sentinel__:hello", str(theirs))
            assert await links.wait(inputs.HelloHeard) == inputs.HelloHeard(theirs, server=link)

            links.do(fx.Repoint(link, "127.0.0.1", other_port, abort_handover=False))
            info = await links.wait(inputs.InfoHeard)
            assert info.reading is not None
            assert (info.reading.role, info.reading.master_port) == (Role.REPLICA, other_port)
            lost = await links.wait(inputs.LinkLost)  # CLIENT KILL TYPE pubsub is for us, too
            assert (lost.link, lost.channel) == (link, Channel.PUBSUB)
            links.do(fx.Promote(link))
            info = await links.wait(inputs.InfoHeard)
            assert info.reading is not None
            assert info.reading.role is Role.MASTER
            links.do(fx.KillClients(link), fx.KillScript(link), fx.SendPing(link))
            assert (await links.wait(inputs.PingAnswered)).text == "PONG"
            assert not any(isinstance(each, inputs.LinkLost) for each in links.model.heard)
        assert f"replicaof 127.0.0.1 {other_port}" not in (tmp_path / "one" / "server.conf").read_text()


@pytest.mark.parametrize("closes", [False, True], ids=["the link stays", "the link is closed"])
async def test_a_paused_write_is_refused_before_its_client_is_disconnected(
    tmp_path: Path, ports: PortClaims, closes: bool
) -> None:
    port = ports.claim()
    with running(valkey_binary(), tmp_path / "one", f"port {port}"), redis.Redis(port=port, protocol=2) as operator:
        async with open_links() as links, AsyncExitStack() as stack:
            link = links.model.know(Address("127.0.0.1", port))
            await links.open(fx.OpenLink(link, link.address, Channel.COMMAND))
            client = await stack.enter_async_context(await trio.open_tcp_stream("127.0.0.1", port))
            operator.client_pause(60_000, all=False)
            await client.send_all(b"INCR n\r\n")
            with trio.fail_after(60):
                while not operator.info("clients")["blocked_clients"]:
                    await trio.sleep(0.01)
                kill = fx.KillClients(link, successor=Address("127.0.0.1", 0))  # it has aborted, and is still a master
                links.do(kill, *[fx.CloseLink(link, Channel.COMMAND, "")] * closes)
                assert b"".join([data async for data in client]).startswith(b"-READONLY")


@pytest.mark.long
@pytest.mark.parametrize("at_once", [False, True])
async def test_a_master_hands_over(tmp_path: Path, ports: PortClaims, at_once: bool) -> None:
    port, other_port = ports.claim(), ports.claim()
    with (
        running(valkey_binary(), tmp_path / "one", f"port {port}", "repl-diskless-sync-delay 0"),
        running(valkey_binary(), tmp_path / "two", f"port {other_port}", f"replicaof 127.0.0.1 {port}"),
    ):
        async with open_links() as links:
            link = links.model.know(Address("127.0.0.1", port))
            await links.open(fx.OpenLink(link, link.address, Channel.COMMAND))
            replica = redis.Redis(port=other_port, protocol=2)
            with trio.fail_after(60):
                # The master says "online" before the replica has taken over its replication id: ask the replica.
                while replica.info("replication").get("master_link_status") != "up":
                    await trio.sleep(0.05)
            links.do(fx.PollInfo(link))
            info = await links.wait(inputs.InfoHeard)
            assert info.reading is not None
            assert info.reading.replicas == (Address("127.0.0.1", other_port),)
            links.do(fx.PauseWriters(link, 5000))
            assert (await links.wait(inputs.PauseAnswered)).ok
            reading = (await links.wait(inputs.InfoHeard)).reading
            assert reading is not None and reading.written_offset is not None
            links.do(fx.HandOver(link, "127.0.0.1", other_port, 5000, at_once=at_once))
            with trio.fail_after(60):
                while True:
                    links.do(fx.PollInfo(link))
                    reading = (await links.wait(inputs.InfoHeard)).reading
                    assert reading is not None
                    if reading.role is Role.REPLICA and reading.master_link_up:
                        break
            assert reading.master_port == other_port
            assert replica.info("replication")["role"] == "master"
            replica.close()


async def test_a_wrong_password_shows_in_the_answers(tmp_path: Path, ports: PortClaims) -> None:
    port = ports.claim()
    with running(valkey_binary(), tmp_path / "one", f"port {port}", "requirepass s3cret"):
        async with open_links() as links:
            link = links.model.know(Address("127.0.0.1", port), auth_pass="wrong")
            await links.open(fx.OpenLink(link, link.address, Channel.COMMAND))
            links.do(fx.SendPing(link), fx.PollInfo(link), fx.SayHello(link, hello(port)))
            assert (await links.wait(inputs.PingAnswered)).text.startswith("NOAUTH")
            assert (await links.wait(inputs.InfoHeard)).reading is None
            assert not (await links.wait(inputs.HelloAccepted)).ok


async def test_renamed_commands_are_found(tmp_path: Path, ports: PortClaims) -> None:
    port = ports.claim()
    lines = (f"port {port}", "rename-command PING zing", "rename-command INFO innards")
    with running(valkey_binary(), tmp_path / "one", *lines):
        async with open_links() as links:
            names = (("ping", "zing"), ("INFO", "innards"))
            link = links.model.know(Address("127.0.0.1", port), renamed_commands=names)
            await links.open(fx.OpenLink(link, link.address, Channel.COMMAND))
            links.do(fx.SendPing(link), fx.PollInfo(link))
            assert (await links.wait(inputs.PingAnswered)).text == "PONG"
            assert (await links.wait(inputs.InfoHeard)).reading is not None


async def test_a_stock_sentinel_answers_as_a_peer(tmp_path: Path, ports: PortClaims) -> None:
    port, watched = ports.claim(), ports.claim()
    lines = (f"port {port}", f"sentinel monitor mymaster 127.0.0.1 {watched} 1")
    with running(valkey_binary(), tmp_path / "one", *lines, sentinel=True):
        async with open_links() as links:
            peer, address = PeerLink(OTHER), Address("127.0.0.1", port)
            await links.open(fx.OpenLink(peer, address, Channel.COMMAND))
            question = fx.AskPeer(peer, "mymaster", Address("127.0.0.1", watched), "127.0.0.1", 5, None)
            links.do(fx.SendPing(peer), question, fx.SayHello(peer, hello(watched)))
            assert (await links.wait(inputs.PingAnswered)).text == "PONG"
            opinion = await links.wait(inputs.OpinionHeard)
            assert (opinion.down, opinion.leader, opinion.leader_epoch) == (False, None, 0)
            assert (await links.wait(inputs.HelloAccepted)).ok
            links.do(replace(question, candidate=MY_ID))
            opinion = await links.wait(inputs.OpinionHeard)
            assert (opinion.leader, opinion.leader_epoch) == (MY_ID, 5)


@pytest.mark.needs_redis7
async def test_a_server_is_reached_over_tls(tmp_path: Path, ports: PortClaims) -> None:
    port = ports.claim()
    authority = trustme.CA()
    issued = authority.issue_cert("server.example")
    files = {name: str(tmp_path / name) for name in ("ca", "key", "cert")}
    authority.cert_pem.write_to_path(files["ca"])
    issued.private_key_pem.write_to_path(files["key"])
    issued.cert_chain_pems[0].write_to_path(files["cert"])
    lines = (f"tls-ca-cert-file {files['ca']}", f"tls-key-file {files['key']}", f"tls-cert-file {files['cert']}")
    contexts = make_contexts(
        Directives(
            tls_replication=True,
            tls_ca_cert_file=files["ca"],
            tls_key_file=files["key"],
            tls_cert_file=files["cert"],
        )
    )
    assert contexts is not None
    with running(redis7_binary("redis-server"), tmp_path / "one", "port 0", f"tls-port {port}", *lines):
        async with open_links(tls=contexts.client) as links:
            link = links.model.know(Address("127.0.0.1", port))
            await links.open(fx.OpenLink(link, link.address, Channel.COMMAND))
            await links.open(fx.OpenLink(link, link.address, Channel.PUBSUB))
            links.do(fx.SendPing(link), fx.PollInfo(link), fx.SayHello(link, hello(port)))
            assert (await links.wait(inputs.PingAnswered)).text == "PONG"
            reading = (await links.wait(inputs.InfoHeard)).reading
            assert reading is not None
            assert reading.role is Role.MASTER
            assert (await links.wait(inputs.HelloAccepted)).ok
            await links.wait(inputs.PubSubHeard)
