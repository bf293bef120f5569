"""``import`` is killed after each of its steps, under a writer. Then each option is run, and its advice is followed."""

import os
import re
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count, cycle, product

import pytest
import redis

from tests.lab.harness.lab import open_lab
from tests.real.programs import import_killer
from tests.real.programs.imports import deployment, run, words, writable
from trio_sentinel.cli.importing.source import FENCE

pytestmark = [pytest.mark.real, pytest.mark.long]

OPTIONS = ("", "--finish", "--abort", "--replace")
BEFORE = {
    "": [],
    "--finish": [""],
    "--abort": ["", "killed --finish"],
    "--discard-new-writes --replace": ["", "--abort"],
    "--abort --discard-new-writes": ["", "--finish"],
    "--replace --discard-new-writes": ["", "--finish"],
}
"""The command that is killed, and those that lead up to it."""
EXHAUSTIVE = os.environ.get("IMPORT_KILLS") == "all"
"""Otherwise only the durable cutover gets every option after every step, and the other commands get one option each."""
SIDE_BY_SIDE = 10 if EXHAUSTIVE else 3
"""A round mostly waits for its sentinel."""
ADVICE = re.compile(r"repeat the command (?:without |with ((?:--[a-z-]+ ?)+))")


class Round:
    """An old master with a replica, and an empty new deployment."""

    def __init__(self, lab, durable):
        self.old = lab.server()
        (self.old_replica,) = lab.replicas_of(self.old, 100)
        self.old.ask("CONFIG", "SET", "min-replicas-to-write", 1)  # so that its fence differs from its replica's
        self.new, self.replica, self.sentinel = deployment(lab, durable)
        self.lab, self.acknowledged, self.transcript = lab, [], ""

    def command(self, options, kill_after=0):
        if options.startswith("killed "):
            options, kill_after = options.removeprefix("killed "), f"\n{FENCE + 1}\r"
        given = words(self.old, self.sentinel, "--timeout", "20", *options.split())
        program = [sys.executable, import_killer.__file__, "SIGKILL", str(kill_after), *given]
        done = subprocess.run(program, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        self.transcript += f"$ import {options} ({kill_after!r}: {done.returncode})\n{done.stdout}"
        assert done.returncode in ((-signal.SIGKILL,) if kill_after else (0, 1, 3)), self.transcript
        assert "Traceback" not in done.stdout, self.transcript
        return done.stdout

    @contextmanager
    def writing(self, *, moves):
        """If the writer `moves`, it uses the new master as soon as only that accepts writes."""
        stop = threading.Event()

        def write():
            for number in count():
                with suppress(redis.RedisError):
                    for server in [self.old, *(writable(self.new) if moves else ())]:
                        with suppress(redis.ResponseError):
                            server.ask("SADD", "written", number)
                            self.acknowledged.append(str(number))
                            break
                if stop.wait(0.03):
                    return

        writer = threading.Thread(target=write)
        writer.start()
        try:
            yield
        finally:
            stop.set()
            writer.join()

    def follow_advice(self, options):
        """Of several ways on, the first. An import that has not begun is begun."""
        for _ in range(6):
            said = self.command(options)
            if "The import is finished:" in said:
                return
            if "All clients must use" in said:
                assert writable(self.old), self.transcript
                assert set(self.old_replica.client.config_get("min-replicas-to-write").values()) == {"0"}
            advice = ADVICE.search(said)
            assert advice or "is not copying another server" in said, self.transcript
            options = (advice and advice[1]) or ""
        pytest.fail(f"The advice goes in circles:\n{self.transcript}")

    def verify(self):
        self.old_replica.ask("REPLICAOF", "NO", "ONE")
        self.lab.wait_until(lambda: writable(self.new), "the new master accepts writes")
        assert writable(self.old, self.old_replica, self.new, self.replica) == [self.new], self.transcript
        assert self.acknowledged and {*self.acknowledged} <= self.new.client.smembers("written"), self.transcript
        assert self.new.client.config_get("replica-announce-port") == {"replica-announce-port": "0"}


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(("killed", "durable"), [("--finish", 0), *product(BEFORE, [1])])
def test_the_advice_after_sigkill_ends_with_one_master_that_has_every_write(tmp_path, killed, durable):
    def play(step, option):
        (directory := tmp_path / f"{step}{option}".replace(" ", "")).mkdir()
        with open_lab(directory) as lab:
            one = Round(lab, durable)
            with one.writing(moves="--discard-new-writes" not in killed):
                for options in BEFORE[killed]:
                    one.command(options)
                said = one.command(killed, kill_after=step)
                assert "State: " in one.command("--check"), one.transcript
                one.follow_advice(option)
            one.verify()
        return said, len(one.acknowledged)

    steps = int(play(0, killed)[0].split()[-1])
    assert steps >= 3
    numbers, is_whole = range(1, steps + 1), EXHAUSTIVE or (killed, durable) == ("--finish", 1)
    pairs = product(numbers, OPTIONS) if is_whole else zip(numbers, cycle(OPTIONS))
    with ThreadPoolExecutor(SIDE_BY_SIDE) as pool:
        rounds = [*pool.map(lambda pair: play(*pair), pairs)]
    print(f"import {killed}: {steps} steps, {len(rounds)} rounds, {sum(writes for _, writes in rounds)} writes")


def test_a_signal_in_the_cutover_lifts_the_fences_even_without_a_terminal(lab):
    """The signal comes with every change of a fence, so it also hits the cleanup."""
    one = Round(lab, durable=0)
    assert run(one.old, one.sentinel) == 0
    keyboard, terminal = os.openpty()
    os.close(keyboard)
    given = words(one.old, one.sentinel, "--finish")
    for name, step in (
        *product(["SIGINT", "SIGHUP", "SIGTERM", "SIGQUIT", "SIGTSTP"], [f"\n{FENCE + 1}\r"]),
        ("SIGHUP", "min-replicas-to-write"),
    ):
        program = [sys.executable, import_killer.__file__, name, step, *given]
        assert subprocess.run(program, stdout=terminal, stderr=terminal, check=False).returncode == 130, name
        assert writable(one.old, one.new) == [one.old], name
        assert one.old_replica.client.config_get("min-replicas-to-write") == {"min-replicas-to-write": "0"}
        assert "State: copying" in one.command("--check")
    os.close(terminal)
