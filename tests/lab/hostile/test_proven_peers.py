"""Sentinels that have a secret believe only each other, and tell it to nobody (docs/security.md)."""

from __future__ import annotations

import socket
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import closing

import pytest

from tests.lab.harness.lab import LOOPBACK, Kind, Lab, Monitor, Sentinel, check
from tests.lab.harness.peers import LoopbackServer, publish_on_server
from tests.lab.harness.ports import PortClaims

pytestmark = [pytest.mark.real, pytest.mark.long]

SECRET = "5ca1ab1e" * 8
PASSWORD = "geheim-4711"
EVIL_ID = "e" * 40
HIGHEST = 2**63 - 1


def give_secret(sentinel: Sentinel, *, require: bool, admit: str = "") -> None:
    """Write the secret and `sentinel.toml` for the next start."""
    beside = sentinel.conf_path.parent
    (beside / "secret").write_text(f"{SECRET}\n")
    lines = ["[peers]", 'secret_file = "secret"', f"require = {str(require).lower()}"]
    (beside / "sentinel.toml").write_text("\n".join([*lines, f'admit = ["{admit}"]' if admit else ""]))


class Recorder(LoopbackServer):
    """Says that it is a sentinel, answers everything with OK, and keeps what it is told."""

    def __init__(self, ports: PortClaims) -> None:
        self.heard = b""
        super().__init__(ports)

    def serve(self, connection: socket.socket) -> None:
        while data := connection.recv(65536):
            self.heard += data
            connection.sendall(b"+OK\r\n" * data.count(b"*"))


def attack(stranger: Recorder, master: int, sentinels: Sequence[Sentinel]) -> None:
    """Announce made-up sentinels and another master, and ask for votes under the highest epoch."""
    own_ids = [sentinel.id for sentinel in sentinels]
    for number, run_id in enumerate([EVIL_ID, *own_ids, *(f"{n:040x}" for n in range(40))]):
        epoch = HIGHEST - number
        where = f"{LOOPBACK},{stranger.port},{run_id},{epoch},mymaster"
        publish_on_server(master, f"{where},{LOOPBACK},{master},0")
        publish_on_server(master, f"{where},{LOOPBACK},{stranger.port},{epoch}")
    for sentinel in sentinels:
        assert sentinel.opinion(master, HIGHEST, EVIL_ID) == (False, "*", 0)


class OnePort(PortClaims):
    """Gives a port that is known to be free."""

    def __init__(self, port: int) -> None:
        self.port = port

    def claim(self) -> int:
        return self.port


def proven_quorum(lab: Lab, master_port: int, *, sentinels: int, replicas: int) -> list[Sentinel]:
    """Sentinels with a password and a common secret, which believe only each other."""
    lines = [f"requirepass {PASSWORD}"]
    found = [
        lab.sentinel(Kind.OURS, Monitor(master_port), lines=lines, password=PASSWORD, start=False)
        for _ in range(sentinels)
    ]
    for sentinel in found:
        give_secret(sentinel, require=True)
    lab.start(*found)
    lab.wait_acquainted(found, replicas=replicas)
    return found


def test_a_stranger_changes_nothing_and_learns_no_password(lab: Lab) -> None:
    master, *replicas = lab.trio_of_servers()
    sentinels = proven_quorum(lab, master.port, sentinels=3, replicas=2)
    with closing(Recorder(lab.ports)) as stranger:
        attack(stranger, master.port, sentinels)
        for sentinel in sentinels:
            lab.wait_until(lambda log=sentinel.log: "Ignoring unauthenticated peer" in log(), "a stranger is named")
            assert sentinel.master()["num-other-sentinels"] == "2"
        master.kill()
        _, epoch = lab.wait_agreement(sentinels, [master, *replicas])
    assert epoch < 10, "no made-up epoch was taken"
    assert stranger.heard == b"", "nobody even connects to a stranger"
    left = sentinels.pop()
    assert left.terminate() == 0
    with closing(Recorder(OnePort(left.port))) as stranger:
        lab.wait_until(lambda: b"PROVE" in stranger.heard, "a peer is called that is somebody else now")
        lab.wait_until(lambda: "s_down" in sentinels[0].peers()[left.port]["flags"], "it counts as down")
    for secret in (SECRET, PASSWORD):
        assert secret.encode() not in stranger.heard
        assert not any(secret in sentinel.log() for sentinel in sentinels)


def test_doctor_tells_no_stranger_a_password_and_finds_the_others(lab: Lab) -> None:
    """It hears of other sentinels where everybody can write, and logs in there."""
    master = lab.server()
    sentinels = proven_quorum(lab, master.port, sentinels=2, replicas=0)
    command = [sys.executable, "-m", "trio_sentinel", "doctor", "--json", str(sentinels[0].conf_path)]
    with closing(Recorder(lab.ports)) as stranger:
        hello = f"{LOOPBACK},{stranger.port},{EVIL_ID},1,mymaster,{LOOPBACK},{master.port},0"
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as doctor:
            while doctor.poll() is None:
                publish_on_server(master.port, hello)
                time.sleep(0.1)
            assert doctor.stdout is not None
            found = doctor.stdout.read()
        assert PASSWORD.encode() not in stranger.heard
    assert '"peer-reached"' in found
    assert '"unproven"' not in found


@pytest.mark.slow
def test_it_is_switched_on_one_sentinel_at_a_time_and_a_failover_always_works(lab: Lab) -> None:
    """First all prove themselves, then all require it. A failover follows when some do and others do not yet."""
    master = lab.server()
    servers = [master, *lab.replicas_of(master, 100, 100, 100)]
    sentinels = lab.quorum([Kind.OURS] * 3, Monitor(master.port), replicas=3)

    def restart(sentinel: Sentinel, *, require: bool) -> None:
        assert sentinel.terminate() == 0
        give_secret(sentinel, require=require)
        lab.start(sentinel)
        assert sentinel.master()["num-other-sentinels"] == "2", "the majority is no smaller after a restart"

    def fail_over() -> None:
        running = [server for server in servers if server.alive]
        next(server for server in running if server.address == sentinels[0].address()).kill()
        lab.wait_agreement(sentinels, running)

    def unproven(sentinel: Sentinel) -> int:
        return sum("unproven" in peer["flags"] for peer in sentinel.peers().values())

    restart(sentinels[0], require=False)
    lab.wait_until(lambda: unproven(sentinels[0]) == 2, "the others are shown as unproven")
    fail_over()
    restart(sentinels[1], require=False)
    restart(sentinels[2], require=False)
    lab.wait_until(lambda: not any(map(unproven, sentinels)), "all have proven themselves")
    restart(sentinels[0], require=True)
    fail_over()
    restart(sentinels[1], require=True)
    restart(sentinels[2], require=True)
    fail_over()


def test_a_stock_sentinel_that_is_admitted_takes_part(lab: Lab) -> None:
    """Its vote is needed: one of ours is gone."""
    master, *replicas = lab.trio_of_servers()
    lines = [f"requirepass {PASSWORD}"]
    kinds = [Kind.VALKEY, Kind.OURS, Kind.OURS]
    watch = Monitor(master.port)
    everybody = [lab.sentinel(kind, watch, lines=lines, password=PASSWORD, start=False) for kind in kinds]
    stock, left, gone = everybody
    for sentinel in (left, gone):
        give_secret(sentinel, require=True, admit=f"{LOOPBACK}:{stock.port}")
    lab.start(*everybody)

    def linked() -> bool:
        flags = {one.name: [peer["flags"] for peer in one.peers().values()] for one in everybody}
        check(all(len(seen) == 2 and "disconnected" not in "".join(seen) for seen in flags.values()), flags)
        return True

    lab.wait_until(linked, "all know each other")
    assert left.peers()[stock.port]["flags"] == "sentinel,unproven"
    gone.kill()
    master.kill()
    lab.wait_agreement([stock, left], [master, *replicas])


def test_without_a_secret_an_operator_undoes_what_a_stranger_made_up(lab: Lab) -> None:
    """Forty sentinels that never vote, and the highest epoch: then a manual failover, and an automatic one."""
    master = lab.server()
    servers = [master, *lab.replicas_of(master, 100, 100)]
    sentinels = lab.quorum([Kind.OURS] * 3, Monitor(master.port), replicas=2)

    def are_believed() -> bool:
        """They say hello again and again, as sentinels do: a busy one may miss a hello."""
        for number in range(40):
            who = f"{LOOPBACK},{number + 1},{number:040x},{HIGHEST}"
            publish_on_server(master.port, f"{who},mymaster,{LOOPBACK},{master.port},0")
        return all(one.master()["num-other-sentinels"] == "42" for one in sentinels)

    lab.wait_until(are_believed, "all believe that")

    def forget(sentinel: Sentinel) -> bool:
        """Again if needed: the replicas pass on what is published on their master, a little later."""
        made_up = [peer["runid"] for peer in sentinel.peers().values() if peer["runid"].startswith("0" * 38)]
        return not made_up or sentinel.ask("SENTINEL", "FORGET", "mymaster", *made_up) != "OK"

    for sentinel in sentinels:
        sentinel.opinion(master.port, HIGHEST, EVIL_ID)
        lab.wait_until(lambda one=sentinel: forget(one), "they are forgotten")  # type: ignore[misc]
    lab.start_failover(sentinels[0])
    lab.wait_until(lambda: sentinels[0].address() != master.address, "the manual failover has begun")
    second, _ = lab.wait_agreement(sentinels, servers)
    second.kill()
    lab.wait_agreement(sentinels, servers)
