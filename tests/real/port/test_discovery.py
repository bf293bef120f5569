"""The discovery port beside the first one. No relay runs here: ``tests/unit/testing/test_relayed.py`` has those."""

from __future__ import annotations

import signal
import subprocess
import sys
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import pytest
import redis
import trio

import trio_sentinel
from tests.lab.harness.certificates import Certificates
from tests.lab.harness.connection import Conn
from tests.lab.harness.lab import LOOPBACK, MASTER, Kind, Lab, Monitor, Sentinel
from tests.lab.harness.waiting import wait_until
from trio_sentinel.provision import permissions
from trio_sentinel.wire.fields import fields_of, instances_of

pytestmark = pytest.mark.real

PEERS = ("a" * 40, "b" * 40)


def start(lab: Lab, sentinel: Sentinel, settings: str) -> None:
    sentinel.conf_path.with_name("sentinel.toml").write_text(settings)
    lab.start(sentinel)


@pytest.mark.long
@pytest.mark.parametrize(("proto", "host"), [(2, LOOPBACK), (3, "localhost")])
def test_each_port_has_its_own_replies(lab: Lab, proto: int, host: str) -> None:
    second, relay, replica, mapped, its_second, unmapped, shop, cache, forgotten = (lab.ports.claim() for _ in range(9))
    lines = [
        "sentinel resolve-hostnames yes",
        "sentinel announce-hostnames yes",
        f"sentinel monitor shop {host} {shop} 2",
        *(f"sentinel known-replica {name} {host} {replica}" for name in ("shop", "cache")),
        f"sentinel known-sentinel shop {host} {mapped} {PEERS[0]}",
        f"sentinel known-sentinel shop {host} {unmapped} {PEERS[1]}",
    ]
    one = lab.sentinel(
        Kind.OURS, Monitor(cache, name="cache"), Monitor(forgotten, name="forgotten"), lines=lines, start=False
    )
    start(
        lab,
        one,
        f"durable = {{ shop = 1, forgotten = 1 }}\n[relay]\nsentinel_port = {second}\nports.shop = {relay}\n"
        f'addresses."{host}:{mapped}" = {its_second}\n',
    )
    with closing(Conn(one.port, timeout_s=30)) as first, closing(Conn(second, timeout_s=30)) as discovery:
        for conn, port, replicas in 2 * ((first, shop, 1), (discovery, relay, 0)):  # the second time, from the cache
            conn.ask("HELLO", proto)
            for word, plural, others in (("MASTER", "MASTERS", "SLAVES"), ("PRIMARY", "PRIMARIES", "REPLICAS")):
                assert conn.ask("SENTINEL", f"GET-{word}-ADDR-BY-NAME", "shop") == [host, str(port)]
                described = fields_of(conn.ask("SENTINEL", word, "shop"))
                assert (described["port"], described["num-slaves"]) == (str(port), str(replicas))
                assert described.get("read-replicas") == (None if conn is first else f"{host}:{replica}")
                listed = {one["name"]: int(one["port"]) for one in instances_of(conn.ask("SENTINEL", plural))}
                assert listed == {"shop": port, "cache": cache} | ({"forgotten": forgotten} if conn is first else {})
                assert [len(conn.ask("SENTINEL", others, name)) for name in ("shop", "cache")] == [replicas, 1]
            assert f"address={host}:{port},slaves={replicas}" in conn.ask("INFO")
        for word in ("GET-MASTER-ADDR-BY-NAME", "MASTER"):
            assert str(discovery.ask("SENTINEL", word, "forgotten")).startswith("IDONTKNOW This master is durable")
        with trio_sentinel.follow_master("forgotten", [(LOOPBACK, second)], timeout=0.1) as master:
            wait_until(lambda: "[relay]" in why_no_master(master), "it says why")
        assert "name=forgotten" not in discovery.ask("INFO")
        assert [one["port"] for one in instances_of(discovery.ask("SENTINEL", "SENTINELS", "shop"))] == [
            str(its_second)
        ]


def why_no_master(master) -> str:
    with pytest.raises(trio_sentinel.NoMaster) as raised:
        master.address()
    return str(raised.value)


def test_no_event_of_a_failover_has_a_first_port(lab: Lab) -> None:
    servers = lab.trio_of_servers()
    second, unmapped, *relays = (lab.ports.claim() for _ in range(5))
    relay_of = {server.port: relay for server, relay in zip(servers, relays, strict=True)}
    one = lab.sentinel(Kind.OURS, Monitor(servers[0].port, quorum=1), start=False)
    table = "".join(f'"{LOOPBACK}:{port}" = {relay}\n' for port, relay in relay_of.items())
    start(lab, one, f"relay.sentinel_port = {second}\n[relay.addresses]\n{table}")
    lab.wait_acquainted([one], replicas=2)
    with ExitStack() as stack:
        first, *others = (stack.enter_context(closing(Conn(port, timeout_s=60))) for port in (one.port, second, second))
        others[1].ask("HELLO", 3)
        for conn in (first, *others):
            conn.ask("SUBSCRIBE", "+switch-master")
            conn.ask("PSUBSCRIBE", "*")
        assert one.ask("SENTINEL", "FAILOVER", MASTER) == "OK"
        direct = heard(first, "+slave")
        assert [channel for channel, _ in direct].count("+switch-master") == 2
        for port, relay in relay_of.items():
            direct = [(channel, text.replace(str(port), str(relay))) for channel, text in direct]
        assert [heard(conn, "+slave") for conn in others] == [direct, direct]

        for run_id, port in zip(PEERS, (unmapped, one.port), strict=True):
            one.ask(
                "PUBLISH", "__sentinel__:hello", f"127.0.0.2,{port},{run_id},1,{MASTER},{LOOPBACK},{one.address()[1]},1"
            )
        assert heard(others[0], "+sentinel")[-1][1].startswith(f"sentinel {PEERS[1]} 127.0.0.2 {second} @")


def heard(conn: Conn, last: str) -> list[tuple[str, str]]:
    found = [tuple(conn.read()[-2:])]
    while found[-1][0] != last:
        found.append(tuple(conn.read()[-2:]))
    return found


@pytest.mark.long
def test_it_has_the_certificates_and_the_password_of_the_tls_port(lab: Lab, tmp_path: Path) -> None:
    certificates, second = Certificates(tmp_path), lab.ports.claim()
    lines = [*certificates.lines(lab.ports.claim()), "requirepass secret"]
    one = lab.sentinel(Kind.OURS, Monitor(lab.ports.claim()), lines=lines, password="secret", start=False)
    start(lab, one, f"relay.sentinel_port = {second}")

    def answers(password: str | None = "secret") -> bool:
        client = redis.Redis(LOOPBACK, second, password=password, retry=None, **certificates.shown())
        with suppress(redis.RedisError), client:
            return client.ping()
        return False

    assert (answers(), answers(None)) == (True, False)
    certificates.issue()
    assert not answers()
    one.send_signal(signal.SIGHUP)
    wait_until(answers, "the new certificate is in use")


def test_the_users_of_init_can_enable_tracking_and_end_scripts(lab: Lab) -> None:
    server = lab.trio_of_servers()[0]
    server.ask("ACL", "SETUSER", "operator", *permissions.ON_SERVERS["operator"].split())
    assert [server.ask("ACL", "DRYRUN", "operator", word, "KILL") for word in ("SCRIPT", "FUNCTION")] == ["OK", "OK"]
    line = permissions.user_line("app", ["secret"], permissions.APP_ON_SENTINELS)
    with closing(Conn(lab.sentinel(Kind.OURS, Monitor(server.port), lines=[line]).port, timeout_s=30)) as conn:
        assert [conn.ask("AUTH", "app", "secret"), conn.ask("CLIENT", "TRACKING", "ON", "OPTIN")] == ["OK", "OK"]


async def test_an_embedded_sentinel_has_one_and_releases_it(lab: Lab, tmp_path: Path) -> None:
    second, relay, server = (lab.ports.claim() for _ in range(3))
    config = trio_sentinel.SentinelConfig(
        masters=[trio_sentinel.Monitor("shop", LOOPBACK, server, quorum=2)],
        state=tmp_path / "state",
        port=trio_sentinel.ANY_PORT,
        bind=[LOOPBACK],
        durable={"*": 1},
        relay=trio_sentinel.Relay(sentinel_port=second, ports={"*": relay}),
    )
    for _ in range(2):
        async with trio_sentinel.open_sentinel(config), await trio.open_tcp_stream(LOOPBACK, second) as client:
            await client.send_all(b"SENTINEL GET-MASTER-ADDR-BY-NAME shop\r\n")
            assert (await client.receive_some()).endswith(b"\n%d\r\n" % relay)


@pytest.mark.long
@pytest.mark.parametrize(
    ("settings", "status", "text"),
    [
        ("sentinel_port = {first}", 1, "relay.sentinel_port and 'port' are both"),
        ("sentinel_port = {second}\n[http]\nlisten = '127.0.0.1:{second}'", 1, "and the HTTP port are both"),
        ("sentinel_port = 70000", 1, "must be 1 to 65535"),
        ("addresses.host = 1", 1, "must map HOST:PORT to a port"),
        ("ports.shpo = 9379", 0, "lists shpo, but no master"),
        ("sentinel_port = {second}\n[durable]\nshop = 1", 0, "no relay is set for"),
        ("sentinel_port = {second}\nports.shop = {server}\n[durable]\nshop = 1", 0, "no relay is set for"),
        ("sentinel_port = {second}\nports.'*' = 9379", 0, "without durable mode"),
    ],
)
def test_wrong_settings_are_explained(lab: Lab, tmp_path: Path, settings: str, status: int, text: str) -> None:
    ports = {name: lab.ports.claim() for name in ("first", "second", "server")}
    conf = tmp_path / "sentinel.conf"
    conf.write_text("bind 127.0.0.1\nport {first}\nsentinel monitor shop 127.0.0.1 {server} 1\n".format(**ports))
    conf.with_suffix(".toml").write_text("[relay]\n" + settings.format(**ports))
    for words in (["check"], [])[: 1 + status]:  # what `check` refuses does not start either
        command = [sys.executable, "-m", "trio_sentinel", *words, str(conf)]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert (done.returncode, text in done.stdout + done.stderr) == (status, True), done
