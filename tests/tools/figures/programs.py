"""The tables that come from the output of the labs and of the simulator."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Mapping
from typing import Final

from tests.lab.harness.processes import REPOSITORY
from tests.tools.figures.pages import table

RUNS: Final = 1000
_RUNS_THAT: Final = r": ([\d,]+) runs?"
DEFAULT_MODE: Final = {
    "runs that replaced a healthy master with all writes": f"a healthy master with all writes was replaced{_RUNS_THAT}",
    "runs that promoted a server while another had all its writes and more": f"all its writes and more{_RUNS_THAT}",
    "acknowledged writes lost": r"all lost writes: ([\d,]+ of [\d,]+)",
    "of those, while a reachable server had them": r"avoidable: a reachable server had it +[\d,]+ +([\d,]+)",
    "time without writes, per run": r"time without writes: ([\d.]+ s)",
}
INIT: Final = {
    "runs that overwrote confirmed writes which a reachable server had": f"reachable server had them{_RUNS_THAT}",
    "runs that lost confirmed writes which no reachable server had": f"no reachable server had{_RUNS_THAT}",
    "runs that needed an operator although all servers were back": f"all servers are back{_RUNS_THAT}",
    "lost writes, including unconfirmed ones": r"all lost writes: ([\d,]+ of [\d,]+)",
    "lost writes that a resynchronisation overwrote": r"resync overwrote: (.* not salvaged)",
    "time without writes per run, also while hosts are down": r"time without writes: ([\d.]+ s)",
}
ON_CALL: Final = {
    "runs with a broken property, an unannounced loss, or no master in the end": r"runs, (\d+) with a finding",
    "runs in which two hosts could work": r"a master was possible in (\d+)",
    "of those, the operator reached a master": r"and reached in (\d+)",
    "runs with a `rescue`": r"(\d+) had a rescue",
    "of those, with a loss of confirmed writes": r"lost confirmed writes in (\d+)",
}
DAYS: Final = 2000
PAIRED_DAYS: Final = {
    "days on which Redis Sentinel is writable in the end": r"Redis Sentinel ends writable +(.*)",
    "days on which only trio-sentinel is writable in the end": r"only trio-sentinel ends writable +(.*)",
    "days on which it is more than 3 s faster": r"more than 3 s faster +(.*)",
    "days on which it keeps over 5 s of writes that Redis Sentinel loses": r"saved over 5 s of writes +(.*)",
    "days on which it waits for an operator, and so keeps a dataset": r"protective waits to the end +(.*)",
    "worse: no master, although the wait protects nothing": r"nothing protected +(.*?\))",
    "worse: over 5 s of writes lost by replacing a dead master sooner": r"dead master sooner +(.*?\))",
    "worse: the same for a partitioned master": r"partitioned master sooner +(.*?\))",
    "worse: over 5 s of writes lost in another way": r"in another way +(.*?\))",
    "worse: more than 3 s slower without saving a write": r"without saving a write +(.*?\))",
    "days with a broken [property](protocol/safety-properties.md)": r"broken properties +(.*)",
}
DURABLE_DAYS: Final = {
    "days on which Redis Sentinel is writable in the end": r"Redis Sentinel ends writable +(.*)",
    "of those, the durable set-up is not, and its wait protects nothing": r"\n  findings +(.*)",
    "of those, the same with three sets of random numbers": r"nothing protected +(.*?\))",
    "of those, the durable set-up is not, and its wait protects something": r"protective waits to the end +(.*)",
    "days on which the durable set-up is more than 3 s slower": r"more than 3 s slower +(.*)",
    "of those, no replica could confirm the writes that Redis Sentinel allows": r"protecting the fence +(.*)",
    "of those, it awaits the only server with a confirmed write": r"protecting a confirmed write +(.*)",
    "of those, it keeps a dataset that Redis Sentinel erases": r"protecting a dataset +(.*)",
    "of those, the wait protects nothing": r"protecting nothing +(.*)",
    "days on which it is more than 3 s faster": r"more than 3 s faster +(.*)",
    "days with a broken [property](protocol/safety-properties.md), such as an overwritten confirmed write": (
        r"broken properties +(.*)"
    ),
}
"""The rows of each table, with the pattern that finds the figure."""


def _output(command: str) -> str:
    """Of ``python -m``. Exit status 1 means findings, which are figures too."""
    done = subprocess.run([sys.executable, "-m", *command.split()], cwd=REPOSITORY, stdout=subprocess.PIPE, check=False)
    print(output := done.stdout.decode(), file=sys.stderr)
    assert done.returncode in (0, 1), f"{command} has exit status {done.returncode}"
    return output


def _found(pattern: str, output: str) -> str:
    found = re.search(pattern, output)
    assert found, f"the output lacks {pattern}"
    return found[1]


def _rows(patterns: Mapping[str, str], *outputs: str) -> list[tuple[str, ...]]:
    return [(text, *(_found(pattern, one) for one in outputs)) for text, pattern in patterns.items()]


def _table_in(output: str) -> list[str]:
    lines = [line for line in output.splitlines() if line.startswith("|")]
    assert lines, "the output has no table"
    return lines


def _simulate(profile: str, seed: int, option: str) -> str:
    return _output(f"trio_sentinel simulate --plain --profile {profile} --seeds {seed}..{seed + RUNS - 1} {option}")


def _broken(output: str) -> tuple[str, str]:
    """Their seeds are in the output on stderr."""
    seeds = set(re.findall(r"! seed (\d+): ", output))
    return "runs with a broken [property](protocol/safety-properties.md)", str(len(seeds))


def default_mode(seed: int) -> str:
    """The same faults for both programs."""
    output = _simulate("servers", seed, "--against-stock")
    ours, stock = output.split("== Data loss with Redis Sentinel")
    only = (_found(f"loss only with {name}{_RUNS_THAT}", stock) for name in ("trio-sentinel", "Redis Sentinel"))
    rows = [*_rows(DEFAULT_MODE, ours, stock), ("runs with an avoidable loss on this side only", *only)]
    return table(
        (f"{RUNS:,} runs from seed {seed}", "trio-sentinel", "Redis Sentinel"), [*rows, (*_broken(output), "")]
    )


def recommended(seed: int) -> str:
    """The profile ``init``."""
    output = _simulate("init", seed, "--no-shrink")
    return table((f"{RUNS:,} runs from seed {seed}", "durable set-up"), [*_rows(INIT, output), _broken(output)])


def on_call(seed: int) -> str:
    """The simulated operator."""
    output = _output(f"tests.tools.on_call --seed {seed} --runs {RUNS // 2}")
    return table((f"{RUNS // 2:,} runs from seed {seed}", ""), _rows(ON_CALL, output))


def paired_days(seed: int) -> str:
    """The default mode against stock. The classes of slower days are in the output on stderr."""
    output = _output(
        f"trio_sentinel simulate --plain --paired-days default available --seeds {seed}..{seed + DAYS - 1}"
    )
    head = (f"{DAYS:,} days from seed {seed}", "drop-in", "available")
    return table(head, _rows(PAIRED_DAYS, *output.split("== Set-up ")[1:]))


def durable_days(seed: int) -> str:
    """The same for durable mode, with what its waits protect."""
    output = _output(f"trio_sentinel simulate --plain --paired-days durable --seeds {seed}..{seed + DAYS - 1}")
    return table((f"{DAYS:,} days from seed {seed}", "durable"), _rows(DURABLE_DAYS, output))


def history(seed: int) -> str:
    """The same days of the search, in three set-ups. They share the cores, so the row of times is left out."""
    days = f"--seed {seed} --days 4 --rounds 5 --jobs 3 --hosts 3 --setup stock available durable"
    _, _, *rows, _ = _found(r"(?m)((?:^\|.*\n)+)", _output(f"tests.lab search {days}")).splitlines()
    return "\n".join([table((f"seed {seed}", "Redis Sentinel", "available", "durable"), ()), *rows])


def size() -> str:
    """Two tables: the faults with 1 GB of data, and what the hosts need. They take three hours, so the runs of
    the same committed source are kept."""
    source = subprocess.check_output(["git", "rev-parse", "--short=8", "HEAD:trio_sentinel"], cwd=REPOSITORY, text=True)
    output = _output(f"tests.lab size --runs 3 --results build/size-results/{source.strip()}")
    return "\n\n".join("\n".join(_table_in(part)) for part in output.split("\n\n")[:2])


def relay() -> str:
    """Clients without WAIT, with both settings of ``[detect]``."""
    return "\n".join(_table_in(_output("tests.lab relay")))


def relay_speed() -> str:
    """Next to a direct connection and HAProxy."""
    return "\n".join(_table_in(_output("tests.lab relay-speed")))


def reconnects() -> str:
    """With the key exchange that this machine prefers, and with the fastest one."""
    outputs = (_output(f"tests.lab reconnects {option}") for option in ("", "--group X25519"))
    return "\n\n".join("\n".join(_table_in(one)) for one in outputs)


def etcd() -> str:
    """Next to the durable set-up."""
    return "\n".join(_table_in(_output("tests.lab etcd --runs 5 --seconds 4")))


def flushing() -> str:
    """Both values of ``appendfsync``, on disks of several speeds."""
    return "\n".join(_table_in(_output("tests.lab flushing")))


def libraries() -> str:
    """The manual's Sentinel clients, through the relay."""
    return "\n".join(_table_in(_output("tests.lab libraries")))


def load_balancers() -> str:
    """Through HAProxy."""
    return "\n".join(_table_in(_output("tests.lab haproxy --rounds 10")))


def kubernetes() -> str:
    """The chart, and the design of Valkey's official one."""
    return "\n".join(_table_in(_output("tests.lab cluster --times 3 compare")))
