"""Everything over TLS with client certificates: data servers, sentinels among themselves, and their clients."""

from __future__ import annotations

import shutil
import signal
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
import redis

from tests.lab.harness.certificates import Certificates
from tests.lab.harness.lab import LOOPBACK, MASTER, Lab
from tests.lab.harness.processes import Child
from tests.lab.harness.sentinels import Kind
from tests.lab.harness.servers import redis7_binary

pytestmark = pytest.mark.real


def tls_only(certificates: Certificates, port: int) -> list[str]:
    """The lines of a program that speaks TLS and nothing else, to everybody."""
    return ["port 0", f"bind {LOOPBACK}", "tls-replication yes", *certificates.lines(port)]


def client_of(certificates: Certificates, port: int, *, with_certificate: bool = True) -> redis.Redis:
    shown = certificates.shown(with_certificate=with_certificate)
    return redis.Redis(host=LOOPBACK, port=port, decode_responses=True, **shown)


def run_child(lab: Lab, name: str, command: Sequence[str], lines: Sequence[str], directory: Path) -> Child:
    """A program with a configuration file, for which CONF stands in the command."""
    home = directory / name
    home.mkdir()
    conf = home / "program.conf"
    conf.write_text("\n".join([*lines, f"dir {home}", f"logfile {home / 'log'}"]) + "\n")
    return Child(name, [word.replace("CONF", str(conf)) for word in command], out_path=home / "out", cwd=home)


@pytest.mark.needs_redis7
def test_a_failover_over_tls_with_client_certificates(lab: Lab, tmp_path: Path) -> None:
    certificates = Certificates(tmp_path)
    ports = [lab.ports.claim() for _ in range(6)]
    children: list[Child] = []
    try:
        for number, port in enumerate(ports[:3]):
            lines = [*tls_only(certificates, port), 'save ""', "repl-diskless-sync-delay 0"]
            if number:
                lines.append(f"replicaof {LOOPBACK} {ports[0]}")
            children.append(run_child(lab, f"server{number}", [redis7_binary("redis-server"), "CONF"], lines, tmp_path))
        for number, port in enumerate(ports[3:]):
            watch = [
                f"sentinel monitor {MASTER} {LOOPBACK} {ports[0]} 2",
                f"sentinel down-after-milliseconds {MASTER} 1000",
                f"sentinel failover-timeout {MASTER} 5000",
            ]
            command, lines = Kind.OURS.command(Path("CONF")), [*tls_only(certificates, port), *watch]
            children.append(run_child(lab, f"sentinel{number}", command, lines, tmp_path))
        for child in children:
            child.spawn()
        clients = [client_of(certificates, port) for port in ports[3:]]

        def ask(client: redis.Redis, *words: str) -> Any:
            return client.execute_command(*words)

        def acquainted() -> bool:
            masters: list[Any] = [client.sentinel_master(MASTER) for client in clients]
            reachable = all(ask(client, "SENTINEL", "CKQUORUM", MASTER).startswith("OK 3 ") for client in clients)
            return reachable and all(m["num-other-sentinels"] == 2 and m["num-slaves"] == 2 for m in masters)

        lab.wait_until(acquainted, "the sentinels know each other and the replicas, over TLS")
        with pytest.raises((redis.ConnectionError, OSError)):
            client_of(certificates, ports[3], with_certificate=False).ping()

        children[0].kill()

        def switched() -> int | None:
            told = {int(ask(client, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER)[1]) for client in clients}
            return told.pop() if len(told) == 1 and ports[0] not in told else None

        new_port = lab.wait_until(switched, "all agree on a new master")
        assert new_port is not None
        assert client_of(certificates, new_port).info("replication")["role"] == "master"
    finally:
        for child in children:
            child.clean_up()


@pytest.mark.long
@pytest.mark.parametrize("way", ["signal", "interval"])
@pytest.mark.usefixtures("refused_clients")
def test_certificates_are_renewed_without_a_restart(lab: Lab, tmp_path: Path, way: str) -> None:
    """Open connections stay; later ones meet the new certificate and need one of the new authority."""
    certificates = Certificates(tmp_path)
    (tmp_path / "old").mkdir()
    for name in ("ca.pem", "cert.pem", "key.pem"):
        shutil.copy(tmp_path / name, tmp_path / "old" / name)
    port, nobody = lab.ports.claim(), lab.ports.claim()
    lines = [*tls_only(certificates, port), f"sentinel monitor {MASTER} {LOOPBACK} {nobody} 1"]
    if way == "interval":
        lines.append("tls-auto-reload-interval 1")
    child = run_child(lab, "sentinel", Kind.OURS.command(Path("CONF")), lines, tmp_path)
    try:
        child.spawn()
        before = client_of(certificates, port)
        lab.wait_until(before.ping, "it answers over TLS")
        if way == "signal":
            Path(certificates.key).write_text("half written")
            child.send_signal(signal.SIGHUP)
            log = tmp_path / "sentinel" / "log"
            lab.wait_until(lambda: "TLS certificates were not reloaded" in log.read_text(), "it says what is wrong")
            shutil.copy(tmp_path / "old" / "key.pem", certificates.key)
            assert client_of(certificates, port).ping()
        certificates.issue()
        if way == "signal":
            child.send_signal(signal.SIGHUP)
        lab.wait_until(
            lambda: client_of(certificates, port).ping(), "it shows the new certificate and takes one of ours"
        )
        assert before.ping()
        old = redis.Redis(
            host=LOOPBACK,
            port=port,
            ssl=True,
            ssl_ca_certs=certificates.authority,
            ssl_certfile=str(tmp_path / "old" / "cert.pem"),
            ssl_keyfile=str(tmp_path / "old" / "key.pem"),
        )
        with pytest.raises((redis.ConnectionError, OSError)):
            old.ping()
    finally:
        child.clean_up()
