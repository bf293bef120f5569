"""The HTTP port of running daemons: HAProxy asks it for roles, and many clients read events."""

from __future__ import annotations

import json
import re
import shutil
import socket
import subprocess
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any, Final

import pytest
import redis

from tests.lab.harness.certificates import Certificates
from tests.lab.harness.lab import LOOPBACK, MASTER, Kind, Lab, Monitor, Sentinel
from tests.lab.harness.processes import NO_ANSWER, Child, open_client
from tests.lab.harness.servers import DataServer, Flavour
from trio_sentinel.haproxy import Service, render_haproxy, sentinel_user
from trio_sentinel.model.values import Address

pytestmark = [pytest.mark.real, pytest.mark.ours_only]

EXAMPLE: Final = Path(__file__).parents[3] / "docs" / "deploy" / "haproxy-roles.cfg"
HAPROXY: Final = shutil.which("haproxy", path="/usr/sbin:/usr/local/sbin:/usr/bin:/usr/local/bin")
USERS: Final = ("user default on nopass &* +@all", "user haproxy on >PASSWORD -@all +sentinel|get-master-addr-by-name")


def with_http(lab: Lab, monitor: Monitor, lines: tuple[str, ...] = ()) -> tuple[Sentinel, int]:
    """A sentinel that is not started yet, and its HTTP port."""
    sentinel, port = lab.sentinel(Kind.OURS, monitor, lines=lines, start=False), lab.ports.claim()
    sentinel.conf_path.with_name("sentinel.toml").write_text(f'[http]\nlisten = "{LOOPBACK}:{port}"\n')
    return sentinel, port


@pytest.fixture
def proxy(lab: Lab) -> Iterator[Child]:
    """HAProxy, not yet started; the test writes its file."""
    if HAPROXY is None:
        pytest.skip("haproxy is not installed (apt-get install haproxy)")
    words = [HAPROXY, "-db", "-f", str(lab.directory / "haproxy.cfg")]
    child = Child("haproxy", words, out_path=lab.directory / "haproxy.out", cwd=lab.directory)
    yield child
    child.clean_up()


@pytest.mark.long
def test_haproxy_follows_a_failover_by_role_checks(lab: Lab, proxy: Child) -> None:
    """A client writes through it, and knows nothing of sentinels. The sentinel that answers the checks dies, too."""
    servers = list(lab.trio_of_servers())
    sentinels, http_ports = zip(*(with_http(lab, Monitor(servers[0].port), USERS) for _ in range(3)), strict=True)
    lab.start(*sentinels)
    lab.wait_acquainted(sentinels, replicas=2)
    text = EXAMPLE.read_text()
    here = {f"10.0.0.{n}:6379": server.port for n, server in enumerate(servers, 1)}
    here |= {f"10.0.0.{n}:8080": http_port for n, http_port in enumerate(http_ports, 1)}
    for usual, port in here.items():
        text = text.replace(usual, f"{LOOPBACK}:{port}")
    writing, reading, checks = (lab.ports.claim() for _ in range(3))
    text = text.replace("8099", str(checks)).replace("bind :6379", f"bind {LOOPBACK}:{writing}")
    text = text.replace("bind :6380", f"bind {LOOPBACK}:{reading}")
    assert not re.search(r"10\.0\.0\.", text)
    (lab.directory / "haproxy.cfg").write_text(text)
    proxy.spawn()
    written = 0

    def write() -> int:
        """Write once, and tell to which server."""
        nonlocal written
        with open_client(writing) as client:
            written += bool(client.incr("counter"))
            return int(client.info("server")["tcp_port"])

    def reads_from(ports: set[int]) -> bool:
        try:
            with open_client(reading) as client:
                return int(client.info("server")["tcp_port"]) in ports
        except NO_ANSWER:
            return False

    def writes_to(port: int) -> bool:
        try:
            return write() == port
        except NO_ANSWER:
            return False

    lab.wait_until(lambda: writes_to(servers[0].port), "HAProxy finds the master")
    lab.wait_until(lambda: reads_from({server.port for server in servers[1:]}), "HAProxy finds a replica")
    sentinels[0].kill()
    servers[0].kill()
    new, _ = lab.wait_agreement(sentinels[1:], servers)
    lab.wait_until(lambda: writes_to(new.port), "HAProxy finds the new master")
    other = next(server for server in servers[1:] if server is not new)
    lab.wait_until(lambda: reads_from({other.port}), "HAProxy finds the replica of the new master")


@pytest.mark.long
def test_haproxy_rejects_only_the_clients_above_its_limit(
    lab: Lab, proxy: Child, monkeypatch: pytest.MonkeyPatch
) -> None:
    """More clients than ``maxconn`` connect, on both ports. The role checks must still get through."""
    monkeypatch.setattr("trio_sentinel.haproxy.MAX_CLIENTS", limit := 20)
    servers = lab.trio_of_servers()
    sentinel, http_port = with_http(lab, Monitor(servers[0].port, quorum=1), USERS)
    lab.start(sentinel)
    writing, reading, checks = (lab.ports.claim() for _ in range(3))
    service = Service(
        name=MASTER,
        servers=[Address(LOOPBACK, one.port) for one in servers],
        sentinels=[Address(LOOPBACK, http_port)],
        write_port=writing,
        read_port=reading,
        bind=LOOPBACK,
    )
    (lab.directory / "haproxy.cfg").write_text(render_haproxy([service], check_port=checks))
    proxy.spawn()

    def is_served(client: socket.socket) -> bool:
        with suppress(ConnectionError):
            client.sendall(b"PING\r\n")
            return client.recv(100) == b"+PONG\r\n"
        return False

    with ExitStack() as stack:

        def connect(port: int) -> socket.socket | None:
            with suppress(ConnectionError):
                client = stack.enter_context(socket.create_connection((LOOPBACK, port), 30))
                return client if is_served(client) else None
            return None

        served = [lab.wait_until(lambda: connect(writing), "HAProxy finds the master")]
        served += filter(None, (connect(writing) for _ in range(200)))
        assert (len(served), connect(reading)) == (limit, None)
        with urllib.request.urlopen(f"http://{LOOPBACK}:{checks}/ready", timeout=30) as response:
            assert response.status == 200
        assert all(map(is_served, served))
        served[0].close()
        lab.wait_until(lambda: connect(reading), "the free slot is used")


@pytest.mark.needs_redis7
def test_haproxy_with_tls_follows_a_switchover_and_trusts_no_unchecked_server(lab: Lab, proxy: Child) -> None:
    """Clients and checks use TLS. The master comes last, so HAProxy would choose a replica by itself."""
    files = Certificates(lab.directory)
    (both := lab.directory / "both.pem").write_text(Path(files.certificate).read_text() + Path(files.key).read_text())
    http_port, writing, reading, checks, own, *ports = (lab.ports.claim() for _ in range(7))
    common = ["tls-replication yes", "repl-diskless-sync-delay 0"]
    for port, follow in zip(ports, ([f"replicaof {LOOPBACK} {ports[1]}"], []), strict=True):
        place: dict[str, Any] = {"port": lab.ports.claim(), "directory": lab.directory / str(port)}
        lab.servers.append(
            DataServer(str(port), Flavour.REDIS70, lines=[*files.lines(port), *common, *follow], **place)
        )
    lab.start(*reversed(lab.servers))
    lines = (*files.lines(own), common[0], USERS[0], sentinel_user("secret"))
    sentinel = lab.sentinel(Kind.OURS, Monitor(ports[1], quorum=1), lines=lines, start=False)
    sentinel.conf_path.with_name("sentinel.toml").write_text(f'[http]\nlisten = "{LOOPBACK}:{http_port}"\ntls = true\n')
    service = Service(
        name=MASTER,
        servers=[Address(LOOPBACK, port) for port in ports],
        sentinels=[Address(LOOPBACK, http_port)],
        write_port=writing,
        read_port=reading,
        bind=LOOPBACK,
        password="secret",
        ca_file=files.authority,
        cert_file=str(both),
    )
    (lab.directory / "haproxy.cfg").write_text(render_haproxy([service], check_port=checks))

    def behind(port: int) -> int | None:
        with suppress(redis.ConnectionError), redis.Redis(LOOPBACK, port, retry=None, **files.shown()) as client:
            return int(client.config_get("tls-port")["tls-port"])
        return None

    def is_listening() -> bool:
        with socket.socket() as sock:
            return sock.connect_ex((LOOPBACK, reading)) == 0

    with socket.create_server((LOOPBACK, http_port)):  # accepts the checks, and never answers
        proxy.spawn()
        lab.wait_until(is_listening, "HAProxy listens")
        assert (behind(writing), behind(reading)) == (None, None)
    lab.start(sentinel)
    lab.wait_until(lambda: [behind(reading), behind(writing)] == ports, "HAProxy finds both servers")
    lab.wait_until(
        lambda: sentinel.ask("SENTINEL", "SWITCHOVER", MASTER), "a switchover", errors=(redis.ResponseError,)
    )
    lab.wait_until(lambda: [behind(writing), behind(reading)] == ports, "HAProxy follows")


@pytest.mark.long
def test_the_terminal_and_http_tell_the_same(lab: Lab) -> None:
    """Field by field, except for what the terminal adds: which others it asked."""
    master = lab.server()
    lab.replicas_of(master, 100)
    sentinel, http_port = with_http(lab, Monitor(master.port))
    sentinels = [sentinel, lab.sentinel(Kind.OURS, Monitor(master.port), start=False)]
    lab.start(*sentinels)
    lab.wait_acquainted(sentinels, replicas=1)

    def all_agree() -> bool:
        """The first hello only introduces a peer. What it names is known from the second."""
        with urllib.request.urlopen(f"http://{LOOPBACK}:{http_port}/api/v1/masters/{MASTER}") as answer:
            return all(one["agrees"] for one in json.load(answer)["sentinels"])

    lab.wait_until(all_agree, "the other sentinel has named the master")
    for one in sentinels:
        one.set_pace(publish_period=3_600_000)  # each hello is data that the replica has a little later

    def agree(words: list[str], path: str) -> bool:
        command = [*sentinel.argv[:-1], *words, f"{LOOPBACK}:{sentinel.port}", "--json"]
        done = subprocess.run(command, capture_output=True, check=False, cwd=EXAMPLE.parents[2])
        told = json.loads(done.stdout)
        del told["asked"], told["where"], told["client_certificates"], told["majority_at"], told["diagnosed_at"]
        with urllib.request.urlopen(f"http://{LOOPBACK}:{http_port}/api/v1/{path}") as answer:
            return bool(json.load(answer) == told)

    for words, path in ((["status"], "status"), (["explain", MASTER], f"masters/{MASTER}/explain")):
        lab.wait_until(lambda: agree(words, path), f"both tell the same {path}")  # noqa: B023 - called here


STREAMS: Final = 200
SILENT: Final = 20


@pytest.mark.slow
@pytest.mark.long
def test_many_readers_of_events_do_not_disturb_the_monitoring(lab: Lab) -> None:
    """Some never read. No PING comes late enough for the master to seem down, and the process ends with them."""
    server = lab.server()
    sentinel, http_port = with_http(lab, Monitor(server.port, down_after_ms=1000))
    lab.start(sentinel)
    lab.wait_until(lambda: "HTTP: listening" in sentinel.log(), "the HTTP port is open")
    with ExitStack() as stack:
        clients = [stack.enter_context(socket.create_connection((LOOPBACK, http_port))) for _ in range(STREAMS)]
        for client in clients:
            client.settimeout(60)
            client.sendall(b"GET /api/v1/events?after=1 HTTP/1.1\r\nHost: localhost\r\n\r\n")
        readers = [client.makefile("rb") for client in clients[SILENT:]]
        for reader in readers:
            stack.callback(reader.close)
        pool = stack.enter_context(ThreadPoolExecutor(len(readers)))  # one that waited its turn would be disconnected
        got_last = pool.map(lambda reader: any(b"failover-timeout 5300" in line for line in reader), readers)
        for number in range(300):
            assert sentinel.ask("SENTINEL", "SET", "mymaster", "failover-timeout", 5001 + number) == "OK"
        assert all(got_last)
        assert sentinel.events.named("+sdown") == []
        assert sentinel.terminate() == 0
