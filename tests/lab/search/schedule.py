"""A day of the search as data: drawn from a seed, saved as JSON, and played by ``day.py``."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from random import Random
from typing import Annotated, Literal, get_args

import msgspec
from msgspec import Meta, Struct
from msgspec.structs import replace

Setup = Literal["durable", "available", "drop-in", "stock"]
"""The last two run the same servers without ``serve``, for comparison."""
Server = Literal["redis-7.0", "redis-8", "valkey"]
Load = Literal["busy", "light", "idle"]
Count = Annotated[int, Meta(ge=0)]
Duration = Annotated[float, Meta(ge=0)]
SETUPS, SERVERS = get_args(Setup), get_args(Server)

FAULTS = {
    "power-failure": 10,
    "replace-disks": 7,
    "partition": 8,
    "drop-packets": 4,
    "kill": 5,
    "freeze": 3,
    "slow-disk": 4,
    "full-disk": 3,
}
OPERATIONS = {
    "switchover": 8,
    "sentinel-failover": 1,
    "restart": 2,
    "reboot": 2,
    "drain-and-reboot": 1,
    "pause": 1,
    "rewrite": 4,
    "save": 1,
    "io-threads": 1,
    "maxmemory": 1,
}
"""The weight of each kind of step. ``steps.py`` has a function for each."""
EMERGENCIES = {
    "most-hosts-lost": 8,
    "one-lost-host-returns-empty": 3,
    "most-hosts-stay-off": 1,
    "lasting-partition": 1,
    "services-stay-stopped": 1,
    "disks-stay-full": 1,
    "master-lost-in-pause": 1,
    "master-lost-without-candidate": 1,
}
"""These last until an operator acts (``emergencies.py``). They are drawn only on request, one in each round."""
KINDS = FAULTS | OPERATIONS | EMERGENCIES
ABSENCES = ("power-failure", "replace-disks", "partition", "freeze")
"""The faults that take a host or a process away for as long as they last."""
LASTING_S = (65, 120)
"""A few of them outlast ``failover-timeout``, and the time for which the sentinels wait for a dead host."""


class Step(Struct, kw_only=True, forbid_unknown_fields=True):
    """One fault or operation. It does not wait for the end of the step before it."""

    kind: str
    hosts: list[Count]
    """0 had the master when the round began, and the others follow in the order of their addresses."""
    seconds: list[Duration]
    """How long it lasts on each of them."""
    after_lines: Count = 0
    """It begins once the processes of `logged_by` have logged that many lines since the step before ..."""
    logged_by: Literal["sentinel", "server"] = "sentinel"
    delay_s: Duration = 0.0
    """... and this much later."""
    aims_at_logger: bool = False
    """Whether `hosts` are counted from the host of that last line instead."""
    seed: int = 0
    """For its details."""


class Round(Struct, kw_only=True, forbid_unknown_fields=True):
    """Once its steps have ended, the deployment must recover, and the oracle judges it."""

    load: Load
    steps: list[Step]


class Day(Struct, kw_only=True, forbid_unknown_fields=True):
    """The life of one deployment."""

    seed: int
    """For its workload."""
    setup: Setup
    server: Server
    fsync_ms: list[Duration]
    """One for each host."""
    ballast_mb: Count = 0
    haproxy: bool = False
    rounds: list[Round]

    @property
    def name(self) -> str:
        return f"{self.seed}-{self.setup}-{len(self.fsync_ms)}-{self.server}"

    @property
    def minority(self) -> int:
        """How many hosts may lose their disks at a time. It is also the W of ``init``."""
        return len(self.fsync_ms) // 2


def save(value: Struct, path: Path) -> None:
    path.write_bytes(msgspec.json.format(msgspec.json.encode(value), indent=1) + b"\n")


def load(path: Path) -> Day:
    """Raises OSError or ValueError."""
    day = msgspec.json.decode(path.read_bytes(), type=Day)
    if not 3 <= (count := len(day.fsync_ms)) <= 7:
        raise ValueError(f"`fsync_ms` needs a number for each of 3 to 7 hosts, and has {count}")
    if not day.rounds:
        raise ValueError("`rounds` is empty")
    for step in (step for one in day.rounds for step in one.steps):
        if step.kind not in KINDS:
            raise ValueError(f"unknown kind {step.kind!r}; choose from {', '.join(KINDS)}")
        if not 0 < len(step.hosts) == len(step.seconds):
            raise ValueError(f"a step {step.kind!r} needs hosts, and a number of seconds for each")
        if len({*step.hosts}) < len(step.hosts) or max(step.hosts) >= count:
            raise ValueError(f"a step {step.kind!r} needs different hosts from 0 to {count - 1}, and has {step.hosts}")
    return day


def draw(seed: int, rounds: int, *, hosts: int | None = None) -> Day:
    """Each day favours a few kinds of steps, so that rare combinations are common on some days (swarm testing). Its
    last round stops all hosts, because only that shows what is in every file."""
    rng = Random(seed)
    drawn_hosts = rng.choice((3, 3, 3, 5))
    count = hosts or drawn_hosts
    weights = {kind: weight * rng.choice((0.1, 1, 1, 4)) for kind, weight in (FAULTS | OPERATIONS).items()}
    last = Step(kind=rng.choice(("power-failure", "reboot")), hosts=[*range(count)], seconds=[1.0] * count, delay_s=1)
    return Day(
        seed=seed,
        setup=rng.choice(("durable", "durable", "available")),
        server=rng.choice(SERVERS),
        fsync_ms=[rng.choice((0, 5, 20, 50)) for _ in range(count)],
        ballast_mb=rng.choice((0, 0, 2, 16)),
        haproxy=rng.random() < 0.2,
        rounds=[*(_round(rng, weights, count) for _ in range(rounds - 1)), Round(load="busy", steps=[last])],
    )


def with_only(day: Day, kinds: Sequence[str]) -> Day:
    """The same deployment and number of rounds, each with one step of these kinds."""
    rng, weights = Random(f"only {day.seed}"), [KINDS[kind] for kind in kinds]
    steps = [_step(rng, kind, len(day.fsync_ms)) for kind in rng.choices(kinds, weights, k=len(day.rounds))]
    return replace(day, rounds=[Round(load="busy", steps=[replace(step, delay_s=2)]) for step in steps])


def _round(rng: Random, weights: dict[str, float], count: int) -> Round:
    kinds = rng.choices([*weights], [*weights.values()], k=rng.choice((1, 2, 2, 3, 3, 4, 5, 6)))
    first, *others = steps = [_step(rng, kind, count) for kind in kinds]
    first.delay_s = round(rng.uniform(0.5, 4), 3)
    for step in others:
        if rng.random() < 0.6:
            step.after_lines, step.logged_by = rng.randint(1, 30), rng.choice(("sentinel", "sentinel", "server"))
            step.delay_s, step.aims_at_logger = round(rng.choice((0, rng.uniform(0, 0.15))), 3), rng.random() < 0.5
        else:
            step.delay_s = round(rng.choice((0, 1, 8)) * rng.random(), 3)
    if rng.random() < 0.1:
        _confine(rng, steps, count)
    return Round(load=rng.choice(("busy", "busy", "busy", "light", "idle")), steps=steps)


def _step(rng: Random, kind: str, count: int) -> Step:
    usual = count if kind in ("power-failure", "replace-disks") else 1  # hosts tend to share their power supply
    hosts = rng.sample(range(count), rng.choice((1, usual, usual, rng.randint(2, count - 1), rng.choice((1, count)))))
    if 0 not in hosts and rng.random() < 0.3:
        hosts[0] = 0
    seconds = [round(rng.uniform(*rng.choice(((0, 3), (3, 15), (3, 15), (15, 35)))), 2) for _ in hosts]
    if kind in ABSENCES and rng.random() < 0.04:
        seconds[0] = round(rng.uniform(*LASTING_S), 2)
    return Step(kind=kind, hosts=hosts, seconds=seconds, seed=rng.getrandbits(32))


def _confine(rng: Random, steps: list[Step], count: int) -> None:
    """To a minority of the hosts, which the last step takes away for long. The others must go on without them."""
    minority = rng.choice(([*range(count // 2)], rng.sample(range(count), count // 2)))
    steps[-1].kind = rng.choice(ABSENCES)
    for step in steps:
        step.hosts, step.aims_at_logger = minority[: len(step.hosts)], False
        step.seconds = step.seconds[: len(step.hosts)]
    steps[-1].seconds = [round(rng.uniform(*LASTING_S), 2) for _ in steps[-1].hosts]
