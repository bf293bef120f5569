"""The recipes of the operations manual, followed to the letter: each block of commands runs as it stands there, on
hosts with the addresses that the page uses. What the page says in words is done by the test between the blocks."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Final

import pytest
import yaml
from attrs import Factory, define

from tests.lab.harness.lab import Lab, check
from tests.lab.harness.machines import Machine
from tests.lab.harness.processes import Child
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT: Final = Path(__file__).resolve().parents[3]
PAGES: Final = ("maintenance", "rotation", "troubleshooting", "upgrades")
MANUAL: Final = "".join((ROOT / f"docs/{page}.md").read_text() for page in PAGES)
DEPLOY: Final = ROOT / "docs/deploy"
PATIENT_S: Final = 90.0
OPERATOR: Final = 2
"""Who works here sits at 10.0.0.2."""


def recipe(title: str) -> list[str]:
    """The blocks of commands below a heading, without what they answer."""
    (section,) = re.findall(rf"^## {re.escape(title)}\n(.*?)(?=^##? |\Z)", MANUAL, re.DOTALL | re.MULTILINE)
    blocks = re.findall(r"(?:^    .*\n)(?:(?:^    .*)?\n)*", section, re.MULTILINE)
    return [commands(re.sub("^    ", "", block, flags=re.MULTILINE).strip()) for block in blocks]


def commands(block: str) -> str:
    """What is typed: the lines behind a prompt, or all if there is none."""
    prompted = re.findall(r"^\$ (.*)$", block, re.MULTILINE)
    return "\n".join(prompted) or block


@define
class Deployment:
    """A server and a sentinel on each of some hosts; the first server is the master."""

    hosts: list[Machine]
    flavour: Flavour = Flavour.REDIS62
    servers: dict[int, Child] = Factory(dict)
    sentinels: dict[int, Child] = Factory(dict)

    def server(self, number: int, *more: str) -> None:
        """Start the server of a host, with `more` lines in a new file."""
        conf = self._file(number, "server.conf", [*more, "protected-mode no", "repl-diskless-sync-delay 0"])
        self.servers[number] = self._start(number, "server", [self.flavour.binary, str(conf)])

    def sentinel(self, number: int, *more: str, master: str = "10.0.0.1") -> None:
        """Start the sentinel of a host, with `more` lines in a new file."""
        lines = [f"sentinel monitor mymaster {master} 6379 2", "sentinel down-after-milliseconds mymaster 3000", *more]
        conf = self._file(number, "sentinel.conf", lines)
        self.sentinels[number] = self._start(number, "sentinel", ["trio-sentinel", str(conf)])

    def start(self, *more: str, sentinels: tuple[str, ...] = ()) -> None:
        """Three servers and three sentinels, and wait until all is well."""
        for number in (1, 2, 3):
            self.server(number, *more, *(() if number == 1 else ("replicaof 10.0.0.1 6379",)))
        for number in (1, 2, 3):
            self.sentinel(number, *sentinels)

    def _file(self, number: int, name: str, lines: list[str]) -> Path:
        conf = self.hosts[number - 1].directory / name
        if not conf.exists():
            conf.write_text("\n".join([f"dir {conf.parent}", *lines, ""]))
        return conf

    def _start(self, number: int, what: str, words: list[str]) -> Child:
        return self.hosts[number - 1].run(what, *words, **environment())

    def type(self, text: str, *, at: int = OPERATOR, status: int = 0, **more: str) -> str:
        """Run commands in a shell, which must end with `status`. What they say."""
        shell = self.hosts[at - 1].command("bash", "-e", "-c", text)
        done = subprocess.run(
            shell, capture_output=True, text=True, timeout=PATIENT_S, check=False, env=os.environ | environment() | more
        )
        told = done.stdout + done.stderr
        assert done.returncode == status, f"{text}\n{told}"
        refusals = re.findall(r"^(?:AUTH failed: )?[A-Z]{3,} .*", told, re.MULTILINE)
        assert refusals == [], text  # redis-cli ends with 0 all the same
        return done.stdout

    def wait(self, what: str, text: str, condition: Callable[[str], bool], **more: str) -> str:
        """Repeat commands until `condition` holds for what they say."""
        shell, variables = self.hosts[OPERATOR - 1].command("bash", "-c", text), os.environ | environment() | more

        def holds() -> subprocess.CompletedProcess[str]:
            done = subprocess.run(shell, capture_output=True, text=True, check=False, timeout=PATIENT_S, env=variables)
            check(condition(done.stdout), done.stdout + done.stderr)
            return done

        return wait_until(holds, what, seconds=PATIENT_S, pause=1.0).stdout

    def lets_in(self, port: int, password: str) -> bool:
        """Whether all servers, or sentinels, take a password."""
        answers = set()
        for number in (1, 2, 3):
            words = ["redis-cli", "-h", f"10.0.0.{number}", "-p", str(port), "-a", password, "ping"]
            done = subprocess.run(self.hosts[0].command(*words), capture_output=True, text=True, check=False)
            answers.add(done.stdout == "PONG\n")
        (answer,) = answers
        return answer

    def restart(self, *children: Child) -> None:
        """Stop them and start them again."""
        for child in children:
            child.terminate()
            child.spawn()

    def wait_well(self, replicas: int = 2, **more: str) -> str:
        """Wait until the status says that all is well with three sentinels and this many replicas."""

        def well(told: str) -> bool:
            usable = re.findall(r"replica +up .* yes", told)
            return " ok," in told.partition("\n")[0] and len(usable) == replicas and told.count("the same") == 3

        return self.wait("all is well", "trio-sentinel status", well, **more)


def environment() -> dict[str, str]:
    """The commands of this installation come first."""
    return {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", "PYTHONPATH": str(ROOT)}


@pytest.fixture
def site(lab: Lab) -> Deployment:
    """Four hosts. Nothing runs yet, and the last one is for a new machine."""
    if shutil.which("redis-cli") is None:
        pytest.skip("redis-cli is not installed (apt-get install redis-tools)")
    return Deployment(lab.add_machines("1234"))


@pytest.mark.long
def test_the_servers_get_another_password(site: Deployment) -> None:
    site.start("requirepass OLD", "masterauth OLD", sentinels=("sentinel auth-pass mymaster OLD",))
    site.wait_well()
    both, end = recipe("Rotating server passwords")
    site.type(both)
    assert [site.lets_in(6379, password) for password in ("OLD", "NEW")] == [True, True]
    site.type(end)
    assert [site.lets_in(6379, password) for password in ("OLD", "NEW")] == [False, True]
    site.type("trio-sentinel switchover mymaster --to 10.0.0.3:6379")
    for child in site.servers.values():  # the files know it as well
        site.restart(child)
        site.wait_well()
    site.restart(*site.sentinels.values())
    site.wait_well()


@pytest.mark.long
def test_the_sentinels_get_another_password(site: Deployment) -> None:
    site.start(sentinels=("requirepass OLD",))
    site.wait_well(TRIO_SENTINEL_PASSWORD="OLD")
    both, end = recipe("Rotating sentinel passwords")
    site.type(both)
    assert [site.lets_in(26379, password) for password in ("OLD", "NEW")] == [True, True]
    site.type(end)
    assert [site.lets_in(26379, password) for password in ("OLD", "NEW")] == [False, True]
    site.restart(*site.sentinels.values())
    site.wait_well(TRIO_SENTINEL_PASSWORD="NEW")


@pytest.mark.long
def test_a_machine_is_replaced(site: Deployment) -> None:
    site.start()
    site.wait_well()
    site.server(4)
    site.wait("the new server is up", "redis-cli -h 10.0.0.4 ping", lambda told: "PONG" in told)
    replica, move, forget, forget_sentinel = recipe("Replacing a host")
    site.type(replica)
    site.wait("it has all data", "trio-sentinel status", lambda told: bool(re.search(r"0\.4:6379 .* yes", told)))
    site.type(move)
    site.wait("the old server is down", "trio-sentinel status", lambda told: bool(re.search(r"0\.1:6379 .*DOWN", told)))
    site.type(forget)
    site.wait_well()
    site.sentinel(4, master="10.0.0.4")
    site.wait("it is found", "trio-sentinel status", lambda told: bool(re.search(r"0\.4:26379 .* ok", told)))
    site.sentinels[1].terminate()
    site.wait("the old one is down", "trio-sentinel status", lambda told: bool(re.search(r"0\.1:26379 .*down", told)))
    site.type(forget_sentinel)
    told = site.wait_well()
    assert "10.0.0.1" not in told


@pytest.mark.long
def test_the_servers_get_another_version(site: Deployment) -> None:
    site.start()
    site.wait_well()
    site.type("redis-cli -h 10.0.0.1 set key value")
    site.flavour = Flavour.VALKEY9
    (move,) = recipe("Upgrading Redis or Valkey")
    for number in (2, 3, 1):
        if number == 1:
            site.type(move)
        site.servers[number].terminate()
        site.server(number)
        site.wait_well()
    assert site.type("redis-cli -h 10.0.0.2 get key") == "value\n"


@pytest.mark.long
def test_the_sentinels_get_another_version(site: Deployment) -> None:
    site.start()
    site.wait_well()
    (update,) = recipe("Upgrading trio-sentinel")
    restart, ask = update.split("\n")
    assert restart == "systemctl restart trio-sentinel"
    for number, child in site.sentinels.items():
        site.restart(child)
        site.wait_well()
        site.type(ask, at=number)


@pytest.mark.long
def test_the_tasks_of_the_table(site: Deployment) -> None:
    """A pause, moves, and a machine that stops; each command is enough for all sentinels."""
    site.start()
    site.wait_well()
    pause, resume = recipe("Pausing failover (maintenance mode)")
    assert "paused until" in site.type(pause)
    assert "no longer paused" in site.type(resume, at=3)

    move = recipe("Restarting the master without downtime (switchover)")[0]
    assert "changed from 10.0.0.1:6379" in site.type(move)
    (named,) = recipe("Switching over to a specific replica")
    site.type("trio-sentinel switchover mymaster --to 10.0.0.1:6379")
    assert "10.0.0.3:6379 can take over" in site.type(named)

    site.type("trio-sentinel switchover mymaster --to 10.0.0.1:6379")
    drain, back, over_resp = recipe("Draining a host")
    assert "10.0.0.1 may stop" in site.type(drain)
    assert "10.0.0.1 is back" in site.type(back)
    site.type("trio-sentinel switchover mymaster --to 10.0.0.1:6379")
    assert site.type(over_resp) == "drain 10.0.0.1\n"
    site.servers[1].terminate()
    site.wait("it is down", "trio-sentinel status", lambda told: bool(re.search(r"0\.1:6379 .*DOWN", told)))
    (forget,) = recipe("Removing a dead server or sentinel")
    site.type(forget.replace("10.0.0.2", "10.0.0.1"))
    assert not re.search(r"10\.0\.0\.1:6379 +(master|replica)", site.wait_well(replicas=1))  # a loss report may name it


@pytest.mark.long
def test_there_is_a_master_again_where_none_may_be_promoted(site: Deployment) -> None:
    site.start("replica-priority 0")
    site.wait("all are found", "trio-sentinel status", lambda told: told.count("no: its replica-priority is 0") == 2)
    for number in (1, 2, 3):  # one that knows only the dead master would find nobody any more
        ask = f"redis-cli -h 10.0.0.{number} -p 26379 info sentinel"
        site.wait("each knows all", ask, lambda told: "slaves=2,sentinels=3" in told)
    site.type("redis-cli -h 10.0.0.1 set key value")
    site.servers[1].kill()
    plan = recipe("No replica can be promoted")[0]
    site.wait("it is down", plan, lambda told: "has the best data, and can become the master" in told)
    assert "the master is" in site.type(plan.removesuffix(" --plan"))
    site.servers[1].spawn()
    site.wait("the old one follows", "trio-sentinel status", lambda told: "10.0.0.1:6379  replica  up" in told)
    address = site.type("redis-cli -p 26379 sentinel get-master-addr-by-name mymaster").split()[0]
    assert site.type(f"redis-cli -h {address} get key") == "value\n"


@pytest.mark.long
def test_the_sentinels_have_lost_their_files_with_the_master(site: Deployment) -> None:
    """The server at 10.0.0.1 is gone, and nobody knows the others."""
    for number in (2, 3):
        site.server(number, "replicaof 10.0.0.1 6379")
    for number in (1, 2, 3):
        site.sentinel(number)
    site.wait("it is down", "trio-sentinel explain mymaster", lambda told: "SENTINEL MONITOR" in " ".join(told.split()))
    (anew,) = recipe("All sentinels have lost their state")
    site.type(anew)
    assert site.wait_well(replicas=1).startswith("mymaster  10.0.0.2:6379  ok")


@pytest.mark.long
def test_a_master_moves_whenever_its_server_is_stopped(site: Deployment) -> None:
    """The lines for systemd and for Kubernetes, with the addresses of this deployment."""
    site.start()
    site.wait_well()
    (line,) = re.findall(r"^ExecStop=/opt/trio-sentinel/bin/(.*)$", (DEPLOY / "drain.conf").read_text(), re.MULTILINE)
    assert "10.0.0.1 may stop" in site.type(line, at=1)
    site.type("trio-sentinel return 10.0.0.1; trio-sentinel switchover mymaster --to 10.0.0.1:6379")

    comment = (DEPLOY / "kubernetes.yaml").read_text().partition("#   lifecycle:")[2].partition("\n\n")[0]
    hook = yaml.safe_load(comment.replace("#", " "))["preStop"]["exec"]["command"]
    assert hook[:2] == ["sh", "-c"]
    # The name leads to any sentinel; the first one hangs.
    site.sentinels[3].stop()
    there = hook[2].replace("-h trio-sentinel", "-h 10.0.0.$((4 - try))").replace("$(hostname -f)", "10.0.0.1")
    site.type(there, at=1)
    site.sentinels[3].cont()
    assert "10.0.0.1" not in site.type("redis-cli -p 26379 sentinel get-master-addr-by-name mymaster")
