"""A local deployment does to real servers what its methods say, and leaves nothing behind."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.lab.harness.servers import redis62_binary
from trio_sentinel.errors import FailoverFailed, StartupError
from trio_sentinel.library.sentinel import Sentinel
from trio_sentinel.model.values import Address
from trio_sentinel.testing import CLIENT, LocalDeployment, MasterTimeout

pytestmark = pytest.mark.real

ROOT = Path(__file__).resolve().parents[3]
LIMIT_S = 60


def wait_for(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + LIMIT_S
    while not condition():
        assert time.monotonic() < deadline, "waited in vain"
        time.sleep(0.01)


def client(address: Address, timeout_s: float = LIMIT_S) -> redis.Redis:
    """It asks once: redis-py repeats a command ten times, which takes seconds where no answer is expected."""
    return redis.Redis(*address, socket_timeout=timeout_s, retry=Retry(NoBackoff(), 0), decode_responses=True)


def role(address: Address) -> str:
    with client(address) as server:
        return str(server.role()[0])


def role_if_it_answers(address: Address) -> str | None:
    """A server that becomes a replica closes the connections of its clients."""
    try:
        return role(address)
    except redis.ConnectionError:
        return None


@pytest.fixture(scope="module")
def deployment() -> Iterator[LocalDeployment]:
    """One for several tests. Each leaves it whole."""
    with LocalDeployment() as deployment:
        yield deployment


def test_a_killed_master_is_replaced_and_refuses_connections_at_its_port(local_deployment: LocalDeployment) -> None:
    old = local_deployment.kill()
    new = local_deployment.wait_master(other_than=old)
    assert role(new) == "master"
    with pytest.raises(redis.ConnectionError, match="refused"):
        role(old)
    local_deployment.restart(old)
    wait_for(lambda: role_if_it_answers(old) == "slave")


def test_a_frozen_master_is_replaced_and_answers_when_it_is_thawed(deployment: LocalDeployment) -> None:
    old = deployment.freeze()
    assert role(deployment.wait_master(other_than=old)) == "master"
    with pytest.raises(redis.TimeoutError), client(old, 0.1) as server:
        server.ping()
    deployment.thaw()
    assert role(old)


@pytest.mark.long
def test_a_cut_connection_is_silent_and_goes_on_when_it_is_healed(deployment: LocalDeployment) -> None:
    master = deployment.master
    replica = next(server for server in deployment.servers if server != master)
    connection = redis.Connection(master.host, master.port, socket_timeout=LIMIT_S, decode_responses=True)
    connection.connect()
    deployment.partition([CLIENT])
    connection.send_command("PING")
    assert not connection.can_read(0.2)
    assert deployment.master == master
    deployment.heal()
    assert connection.read_response() == "PONG"
    connection.disconnect()
    assert role(replica)


def test_a_master_that_is_cut_off_with_the_client_takes_writes_until_the_network_is_healed(
    local_deployment: LocalDeployment,
) -> None:
    old = local_deployment.master
    apart = local_deployment.sentinels[0]
    local_deployment.partition([old, apart, CLIENT])
    new = local_deployment.wait_master(other_than=old)
    with client(old) as server, client(apart) as sentinel:
        assert server.set("lost", 1)
        told = sentinel.execute_command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", local_deployment.name)
        assert told == [old.host, str(old.port)]
    local_deployment.heal()
    with client(apart) as sentinel:
        ask = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", local_deployment.name)
        wait_for(lambda: sentinel.execute_command(*ask) == [new.host, str(new.port)])


def test_a_switchover_loses_no_write(deployment: LocalDeployment) -> None:
    old = deployment.master
    with client(old) as server:
        for number in range(100):
            server.set(f"write:{number}", number)
    new = deployment.switchover()
    assert new != old
    with client(new) as server:
        assert len(server.keys("write:*")) == 100


def test_an_aborted_switchover_is_retried(deployment: LocalDeployment, monkeypatch: pytest.MonkeyPatch) -> None:
    async def aborted(*_args, wait=False, **_options):
        assert wait, "only a caller that waits learns of an abort"
        monkeypatch.setattr(Sentinel, "failover", failover)
        raise FailoverFailed("the attempt timed out")

    failover, old = Sentinel.failover, deployment.master
    monkeypatch.setattr(Sentinel, "failover", aborted)
    assert deployment.switchover() != old
    assert Sentinel.failover is failover, "the first attempt was aborted"


def test_a_second_entry_leaves_a_running_deployment_alone(deployment: LocalDeployment) -> None:
    with pytest.raises(RuntimeError, match="create a new one"), deployment:
        pass
    with client(deployment.master) as server:
        assert server.ping()


def test_a_switchover_waits_for_replicas_that_were_just_started(deployment: LocalDeployment) -> None:
    replicas = set(deployment.servers) - {deployment.master}
    for replica in replicas:
        deployment.kill(replica)
    time.sleep(0.5)  # the sentinels notice it
    for replica in replicas:
        deployment.restart(replica)
    assert deployment.switchover() in replicas


def test_a_busy_machine_alone_leads_to_no_failover(deployment: LocalDeployment) -> None:
    """The sentinels are quick only after the deployment itself has broken something."""
    master = deployment.master
    with client(master) as server:
        pid = server.info("server")["process_id"]
    os.kill(pid, signal.SIGSTOP)
    time.sleep(0.8)
    os.kill(pid, signal.SIGCONT)
    assert role(master) == "master"
    assert deployment.master == master


@pytest.mark.local_deployment(sentinels=1, replicas=0)
def test_a_wait_in_vain_says_why(local_deployment: LocalDeployment) -> None:
    old = local_deployment.kill()
    with pytest.raises(MasterTimeout, match=r"still report 127\.0\.0\.1:\d+; .*replica"):
        local_deployment.wait_master(other_than=old, timeout=0.5)


def test_wait_master_takes_a_placeholder_but_not_another_name_of_a_member(deployment):
    for nobody in (None, ("127.0.0.1", 1)):
        assert deployment.wait_master(other_than=nobody) == deployment.master
    with pytest.raises(ValueError, match="is not in this deployment"):
        deployment.wait_master(other_than=("localhost", deployment.master.port))


def test_what_is_no_place_and_no_group_is_refused(deployment: LocalDeployment) -> None:
    master = deployment.master
    with pytest.raises(ValueError, match="is not in this deployment; its members are"):
        deployment.kill(("127.0.0.1", 1))
    with pytest.raises(ValueError, match="each group must be a list"):
        deployment.partition("s1")
    with pytest.raises(ValueError, match="in two groups"):
        deployment.partition([master], [master])
    with pytest.raises(RuntimeError, match="with block"):
        LocalDeployment().kill()
    with pytest.raises(ValueError, match="durable must be between 0 and 1, not 2"):
        LocalDeployment(replicas=1, durable=2)


KILLED = """
import os, signal, redis
from trio_sentinel.testing import LocalDeployment
with LocalDeployment() as deployment:
    for address in deployment.servers:
        print(redis.Redis(*address).info("server")["process_id"])
    print(redis.Redis(*deployment.master).config_get("dir")["dir"], flush=True)
    os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.mark.long
def test_nothing_is_left_when_the_test_process_is_killed() -> None:
    env = {**os.environ, "PYTHONPATH": str(ROOT)}
    done = subprocess.run([sys.executable, "-c", KILLED], capture_output=True, text=True, env=env, check=False)
    assert done.returncode == -signal.SIGKILL, done.stderr
    *pids, directory = done.stdout.split()
    assert len(pids) == 3
    wait_for(lambda: not any(Path("/proc", pid, "exe").exists() for pid in pids))  # whoever ended has none
    wait_for(lambda: not Path(directory).parent.exists())


FORKED = """
import os, time
from trio_sentinel.testing import LocalDeployment
parent = os.getpid()
with LocalDeployment(sentinels=1, replicas=0):
    if os.fork() == 0:
        while os.getppid() == parent:
            time.sleep(0.1)
        os._exit(0)
"""


@pytest.mark.long
def test_a_process_that_the_test_has_forked_does_not_hold_up_the_end() -> None:
    """Multiprocessing forks, and the child has all open files of the test."""
    env = {**os.environ, "PYTHONPATH": str(ROOT), "PYTHONWARNINGS": "ignore"}
    subprocess.run([sys.executable, "-c", FORKED], env=env, check=True, timeout=LIMIT_S)


def test_the_plugin_loads_nothing_before_a_fixture_is_used() -> None:
    program = "import sys, trio_sentinel.testing.pytest_plugin; print(*(m for m in sys.modules if 'trio' in m))"
    env = {**os.environ, "PYTHONPATH": str(ROOT)}
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, env=env, check=True)
    assert done.stdout.split() == ["trio_sentinel", "trio_sentinel.testing", "trio_sentinel.testing.pytest_plugin"]


def test_what_a_server_says_before_it_has_a_log_is_told() -> None:
    program = ["sh", "-c", "echo this program cannot be a server >&2; exit 1"]
    with pytest.raises(StartupError, match="this program cannot be a server"), LocalDeployment(server=program):
        pass


def test_an_old_server_can_be_cut_off_and_replaced() -> None:
    """Redis 6.2 does not know all directives, and takes the address to connect from out of another one."""
    with LocalDeployment(server=[redis62_binary()]) as deployment:
        old = deployment.master
        with client(old) as server:
            assert server.info("server")["redis_version"].startswith("6.2")
        deployment.partition([old])
        assert deployment.wait_master(other_than=old) != old
        deployment.heal()
        wait_for(lambda: role_if_it_answers(old) == "slave")


@pytest.mark.long
@pytest.mark.parametrize(
    "options", [{}, {"durable": 1, "relay": True, "wait_for_fence": False}], ids=["plain", "relay"]
)
def test_a_dead_host_is_detected_and_can_return(options: dict) -> None:
    with LocalDeployment(down_after=10, host_after=0.5, **options) as here:
        downs = [one.events("+sdown") for one in here._running()[:2]]  # a quorum of two includes one of them
        old = here.kill(power=True)
        assert here.wait_master(other_than=str(old)) != old
        assert any(here._loop.call(anext, one).host_silent for one in downs)
        for place in (old, here.kill(list(here.sentinels[0]), power=True)):
            here.restart(str(place))
            with redis.Redis(*place) as client:
                assert client.ping()
