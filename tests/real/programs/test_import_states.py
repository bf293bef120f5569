"""``trio-sentinel import`` on a bad day: repeated, undone, and with an old deployment that fails."""

import re
import tomllib

import pytest
import trio

from tests.lab.harness.lab import MASTER, Kind, Monitor
from tests.lab.harness.processes import open_client
from tests.real.programs.imports import deployment, run, writable
from trio_sentinel.cli import main
from trio_sentinel.cli.importing import cutover, lock, old_deployment
from trio_sentinel.cli.importing.source import FENCE

pytestmark = [pytest.mark.real, pytest.mark.long]


class Move:
    def __init__(self, lab, capsys):
        self.old, self.capsys = lab.server(), capsys
        self.old.ask("SET", "before", "1")
        self.new, self.replica, self.sentinel = deployment(lab)

    def __call__(self, options, status, says="", source=None):
        self.capsys.readouterr()
        found = run(source or self.old, self.sentinel, *options.split())
        said = "".join(self.capsys.readouterr())
        assert found == status and says in said, said
        return said


@pytest.fixture
def move(lab, capsys):
    return Move(lab, capsys)


@pytest.mark.parametrize("finish", ["--finish", "--finish --writers-stopped"])
def test_no_option_erases_the_writes_since_the_cutover(lab, move, finish):
    move("", 0)
    move(finish, 0)
    move.new.ask("SET", "after", "1")
    files = move.new.conf(), move.replica.conf()
    for option, status in {"": 0, finish: 0, "--check": 0, "--abort": 3, "--replace": 3}.items():
        assert ("--replace" in move(option, status, "The import is finished")) == (option == "--replace")
    assert (move.new.conf(), move.replica.conf()) == files
    assert main(["switchover", MASTER, f":{move.sentinel.port}", "--profile", "none"]) == 0
    move.new.kill()
    move.old.kill()
    move(finish, 0, "The import is finished")
    lab.start(move.old)
    move.old.ask("FLUSHALL")
    move("--replace --discard-new-writes", 3, "may be the only copy")
    move.old.ask("SET", "stray", "1")
    move("--replace", 3, "The import is finished")
    move("--replace", 3, "State: other source", source=lab.server())
    assert move.replica.ask("EXISTS", "before", "after") == 2
    move.replica.ask("FLUSHALL")  # as a queue that has drained
    move("--check", 0, "The import is finished")


def test_a_stalled_cutover_does_not_undo_the_one_that_replaced_it(move, monkeypatch):
    async def stall(*_, **__):
        monkeypatch.undo()
        await trio.to_thread.run_sync(take_over)
        raise KeyboardInterrupt

    def take_over():
        move.new.ask(*move("--finish", 3, "CLIENT KILL ID").split()[-4:])
        move("--finish", 0)

    move("", 0)
    monkeypatch.setattr(cutover, "_check_stopped", stall)
    move("--finish", 130, "State: finished")
    assert writable(move.old, move.new) == [move.new]


def test_abort_leaves_a_wrongly_named_server_alone(lab, move):
    move("", 0)
    other = lab.server()
    other.ask("CONFIG", "SET", "min-replicas-to-write", FENCE)
    assert "must use" not in move("--abort", 1, f"was from 127.0.0.1:{move.old.port}", source=other)
    assert not writable(other)


def test_a_rollback_deletes_nothing(move):
    move("", 0)
    move("--finish", 0)
    move.new.ask("SET", "after", "1")
    move.old.ask("CONFIG", "REWRITE")
    move.old.deny("config")
    move("--replace --discard-new-writes", 3, "could not be lifted")
    move.old.ask("ACL", "SETUSER", "default", "+@all")
    move("--abort --discard-new-writes", 0, "accepts writes again")
    move("--abort", 0, "is not copying")
    assert writable(move.old) and move.new.ask("EXISTS", "after")
    assert f"min-replicas-to-write {FENCE}" not in move.old.conf()


def test_the_master_may_move_right_after_the_cutover(move, monkeypatch):
    wait_writable = cutover.wait_writable

    async def switch_over(target):
        await wait_writable(target)
        words = ["switchover", MASTER, f":{move.sentinel.port}", "--profile", "none"]
        assert await trio.to_thread.run_sync(main, words) == 0
        return await wait_writable(target)

    move("", 0)
    monkeypatch.setattr(cutover, "wait_writable", switch_over)
    move("--finish", 0)


def test_a_cutover_by_an_earlier_version_is_not_erased(move):
    move.new.ask("SET", "after", "1")
    move.old.ask("CONFIG", "SET", "min-replicas-to-write", FENCE)
    for option in ("", "--finish", "--abort", "--replace"):
        move(option, 3, "their writes exist nowhere else")
    assert move.new.ask("EXISTS", "after") and writable(move.old, move.new) == [move.new]


def test_status_and_each_option_name_an_interrupted_cutover(lab, move, monkeypatch, capsys):
    async def die(*_, **__):
        raise KeyboardInterrupt

    def status():
        main(["status", f":{move.sentinel.port}", "--profile", "none"])
        return capsys.readouterr().out

    move("", 0)
    monkeypatch.setattr(cutover, "_check_stopped", die)
    monkeypatch.setattr(cutover, "_undo", die)
    move("--finish", 130, "is fenced, and refuses writes")
    move("", 3, "is fenced, and refuses writes")
    lab.wait_until(lambda: "A cutover from" in status(), "status reports the cutover", pause=1)
    move.old.deny("info")
    move("--abort", 3, "--source-user")
    assert not writable(move.new)
    move.sentinel.terminate()
    move("--abort", 3, "CONFIG SET min-replicas-to-write")


def test_the_hellos_reveal_a_source_that_was_just_replaced(lab, move):
    """The sentinel is not permitted to demote it, so that state lasts."""
    (successor,) = lab.replicas_of(move.old, 100)
    stock = lab.sentinel(Kind.VALKEY, Monitor(move.old.port, quorum=1))
    lab.wait_acquainted([stock], replicas=1)
    move.old.deny("slaveof")
    move.old.deny("replicaof")
    lab.start_failover(stock)
    lab.wait_event(stock, "+switch-master")
    move("", 0)
    move("--finish", 3, f"advertise 127.0.0.1:{successor.port}")
    assert writable(move.old, move.new) == [move.old]
    successor.ask("SET", "late", "1")
    move("--finish", 3, "without --finish", source=successor)
    move("", 0, source=successor)
    move("--finish", 0, source=successor)
    assert move.new.ask("EXISTS", "before", "late") == 2


def test_a_promotion_is_noticed_without_hellos(lab, move, monkeypatch):
    (successor,) = lab.replicas_of(move.old, 100)
    verify = old_deployment.verify

    async def verify_and_fail_over(*arguments):
        verified = await verify(*arguments)
        successor.ask("REPLICAOF", "NO", "ONE")
        return verified

    move("", 0)
    move.old.deny("subscribe")
    monkeypatch.setattr(old_deployment, "verify", verify_and_fail_over)
    move("--finish", 3, "has just been replaced")
    assert writable(move.old, successor, move.new) == [move.old, successor]
    move("--finish", 3, "had 1 replica when the copy began, and now has 0")


def test_the_copy_of_a_dead_source_is_kept(lab, move):
    move("", 0)
    move.old.kill()
    for option in ("", "--finish", "--replace"):
        assert "cacert" not in move(option, 3, "without --finish")
    move("", 3, "unrelated replication ID", source=lab.server())
    move("--abort", 1)
    move("--replace", 3, "Cannot query")
    lab.start(move.old)
    move.old.ask("FLUSHALL")
    move("--replace", 3, "may be the only copy")
    assert move.new.ask("EXISTS", "before") and writable(move.new)


@pytest.mark.parametrize("denied", ["config", "config|set"])
def test_a_denied_fence_needs_no_lifting(move, denied):
    move.old.deny(denied)
    move("", 0)
    assert "min-replicas-to-write" not in move("--finish", 3, "--writers-stopped")
    move("--abort", 0)


def test_only_one_command_changes_the_deployment(move):
    with open_client(move.new.port) as other:
        other.client_setname(lock.CLIENT_NAME)
        move("", 3, f"CLIENT KILL ID {other.client_id()}")
        move("--check", 0, "State: empty")
    move("", 0)


def test_a_full_cache_moves_with_the_printed_settings(move):
    settings = {"maxmemory": "8mb", "maxmemory-policy": "allkeys-lru", "notify-keyspace-events": "Ex"}
    move.old.configure(settings | {"client-output-buffer-limit": "pubsub 0 0 0"})
    move.old.ask("ACL", "SETUSER", "reports", "on", ">secret", "~report:*", "+get")
    for number in range(1000):
        move.old.ask("SET", number, "x" * 10_000)
    inventory = tomllib.loads("\n".join(re.findall("(?m)^    (.*)", move("--check", 0, "maxmemory"))))
    assert "~report:*" in inventory["users"]["reports"] and "#" not in inventory["users"]["reports"]
    assert len(inventory["server_config"]) == 4
    move.new.configure({"maxmemory": "4mb"})
    move("", 3, "too low")
    for server in (move.new, move.replica):
        server.configure(dict(line.split(" ", 1) for line in inventory["server_config"]))
    assert "server_config" not in move("", 0)
    with open_client(move.new.port) as client:
        client.execute_command("SCRIPT", "LOAD", "--" + "x" * 2**20)  # now it is above its limit
    move("--finish", 0)
