"""A day: a deployment, its hardware and its faults. It is drawn from a seed, and depends on no sentinel."""

from __future__ import annotations

import enum
import math
import random
from collections.abc import Iterable
from typing import Final, Literal, TypeAlias, get_args

from attrs import evolve, frozen

from trio_sentinel.sim.fast.hardware import Hardware
from trio_sentinel.sim.search.options import Options, draw

SetUp: TypeAlias = Literal["default", "serve", "available", "durable"]
"""The default mode, the same with the servers under ``serve``, or one of the two set-ups of ``init``."""
SET_UPS: Final[tuple[SetUp, ...]] = get_args(SetUp)


class Role(enum.Enum):
    """Which hosts a fault hits."""

    MASTER = "the master"
    REPLICA = "a replica"
    REPLICAS = "all replicas"
    ALL = "all hosts"
    SENTINEL = "a lone sentinel"
    """A host without a server."""


class Kind(enum.Enum):
    """What happens to them."""

    CRASH = "crash"
    REBOOT = "reboot"
    DEATH = "host death"
    POWER_FAILURE = "power failure"
    PARTITION = "partition"
    STALL = "stall"
    SLOW_DISK = "slow disk"
    MAXCLIENTS = "maxclients"
    MAXMEMORY = "maxmemory"
    FIREWALL = "forgetful firewall"
    NO_CONNECTIONS = "no new connections"
    STOP = "stopped server"
    BROKEN_LINK = "broken replication"
    FAILOVER = "manual failover"
    REWRITE = "rewrite"


@frozen(kw_only=True)
class Fault:
    """One fault of a day."""

    kind: Kind
    role: Role
    after_ms: int = 0
    """The time since the fault before it, or since the warm-up. 0: both hit together, and find the same roles."""
    length_ms: int | None = None
    """None: it is never repaired."""
    stays_off: Role | None = None
    """Of a power failure or a stop: the host or server that does not return."""
    with_sentinel: bool = False
    """Of a crash or a stall: whether it hits the host's sentinel too."""
    saves: bool = False
    """Of a stop: SHUTDOWN SAVE, which writes a dump even without persistence."""
    is_silent: bool = False
    """Of a firewall: whether it drops new connections. Otherwise it refuses them."""
    fsync_ms: int = 0
    """Of a disk that becomes slow."""
    replica: int = 0
    """Which one `Role.REPLICA` means."""
    sentinel: int = 0
    """Which one `Role.SENTINEL` means."""
    only: Literal["server", "sentinel"] | None = None
    """The one process of the host that it hits."""
    drops: Literal["incoming", "outgoing"] | None = None
    """Of a partition in one direction."""
    loading_ms: int = 0
    """How long the server loads at least when it restarts ..."""
    loses_writes: int = 0
    """... how many writes its file has lost by then ..."""
    loses_files: bool = False
    loses_replicaof: bool = False
    """... and whether its data files, or that line of its configuration, are gone."""

    @property
    def name(self) -> str:
        """Without its numbers, so that similar days have the same."""
        off = "" if self.stays_off is None else f", {self.stays_off.value} stays off"
        return f"{self.kind.value} ({self.role.value}{off})"

    @property
    def text(self) -> str:
        """With its numbers."""
        fsync = f", {self.fsync_ms} ms for an fsync" if self.fsync_ms else ""
        length = "" if self.length_ms is None else f", for {self.length_ms / 1000:.1f} s"
        how = ", with the sentinel" * self.with_sentinel + ", silently" * self.is_silent + ", saving" * self.saves
        how += f", only the {self.only}" * bool(self.only) + f", only {self.drops} packets" * bool(self.drops)
        how += f", losing {self.loses_writes} of its writes" * bool(self.loses_writes)
        how += ", losing its files" * self.loses_files + ", losing its replicaof line" * self.loses_replicaof
        return f"{self.name}{how}{fsync}{length}"


@frozen(kw_only=True)
class Day:
    """Everything that is the same for both sides."""

    options: Options
    """The deployment, with our sentinels in the default mode. Its faults are not used."""
    hardware: Hardware
    faults: tuple[Fault, ...]
    shares_disk: bool = False
    """Whether a sentinel's file is on the disk of its server. Otherwise it is on a quick one."""
    output_buffer_writes: int | None = None
    """See `Limits`."""
    expiring_keys: int = 0
    """How many keys expire during the day, one after the other."""
    has_volumes: bool = True
    """Otherwise a server starts without any file, not even that of its last full resynchronisation."""
    follows_only_events: bool = False
    """Whether the application is a `PooledClient`."""
    has_second_client: bool = False
    """Whether the client of the profiles writes too: every `Options.write_ms`, through the relay if there is one."""
    is_new: bool = False
    """Whether the servers start together with the sentinels, and not a minute earlier."""
    is_exact: bool = False
    """Whether faults keep their times. They then wait for no master, `Fault.replica` also counts the hosts that are
    off, and hosts boot without a random delay."""
    variant: int = 0
    """Each variant has other random numbers for the network, the sentinels and the run IDs."""

    def under(self, set_up: SetUp) -> Day:
        """With the servers' settings of a set-up. Those of ``init`` apply to both sides."""
        if set_up not in ("available", "durable"):
            return self
        init = draw(self.options.seed, "init" if set_up == "durable" else "available")
        options = evolve(
            self.options, persistence=init.persistence, dump_ms=init.dump_ms, sync_delay_ms=init.sync_delay_ms
        )
        if set_up == "available":
            options = evolve(options, failover_timeout_ms=init.failover_timeout_ms)
        return evolve(self, options=options, has_volumes=True)

    def options_of(self, set_up: SetUp | None) -> Options:
        """The deployment of one side. None is stock."""
        options = self.options
        if set_up is None:
            return evolve(options, members=("valkey 9" if options.valkey else "redis 7",) * options.sentinels)
        if set_up in ("available", "durable"):
            init = draw(options.seed, "init" if set_up == "durable" else "available")
            return evolve(
                options, profile=init.profile, serve=True, durable=init.durable, crash_after_ms=init.crash_after_ms
            )
        return evolve(options, serve=set_up == "serve")

    @property
    def random_seed(self) -> int:
        """For everything that is left to chance."""
        return self.options.seed + (self.variant << 64)

    @property
    def fsync_ms(self) -> int:
        """The longest of the day."""
        return max(self.hardware.fsync_ms, *(fault.fsync_ms for fault in self.faults))

    @property
    def patience_ms(self) -> int:
        """How long after its last change the day ends. Stock has time for a second attempt, and the servers for
        three full resyncs."""
        options = self.options
        failover_ms = 3 * options.down_after_ms + 2 * options.failover_timeout_ms + 60_000
        return failover_ms + 3 * self.hardware.resync_ms + 40 * self.fsync_ms


# ---------------------------------------------------------------- drawing

DOWN_AFTER_MS: Final = (1000, 2000, 3000, *[5000] * 10, 10_000, 30_000)
PERSISTENCE: Final = (*[("aof", 1000)] * 2, *[("rdb", 60_000)] * 2, ("none", 0))
DATA_BYTES: Final = (1e5, 2e10)
DISK_BYTES_PER_S: Final = (5e7, 1e9)
FSYNC_MS: Final = (1, 3000)
SLOW_FSYNC_MS: Final = (300, 5000)
PAUSE_MS: Final = (1000, 20_000)
"""Between two faults that do not hit together."""
TOGETHER_SHARE: Final = 0.25
_M, _R, _RS, _ALL = Role.MASTER, Role.REPLICA, Role.REPLICAS, Role.ALL
TARGETS: Final = {
    Kind.CRASH: (_M, _M, _M, _R, _RS, _ALL),
    Kind.REBOOT: (_M, _M, _R, _ALL),
    Kind.DEATH: (_M, _M, _M, _M, _M, _R),
    Kind.POWER_FAILURE: (_M, _RS, _ALL, _ALL, _ALL),
    Kind.PARTITION: (_M, _M, _M, _R),
    Kind.STALL: (_M, _M, _R, _RS, _RS),
    Kind.SLOW_DISK: (_ALL, _RS),
    Kind.MAXCLIENTS: (_M, _M, _M),
    Kind.MAXMEMORY: (_M, _ALL),
    Kind.FIREWALL: (_M, _ALL),
    Kind.NO_CONNECTIONS: (_M, _R),
}
"""Each entry is equally likely."""
LATENT, LATENT_SHARE = (Kind.SLOW_DISK, Kind.MAXCLIENTS, Kind.NO_CONNECTIONS), 0.25
"""These do no harm until another fault hits, so this many of the days with several faults begin with one."""
LENGTH_MS: Final = {
    Kind.CRASH: (500, 5000),
    Kind.REBOOT: (2000, 30_000),
    Kind.POWER_FAILURE: (2000, 30_000),
    Kind.PARTITION: (1000, 40_000),
    Kind.STALL: (1000, 20_000),
    Kind.MAXMEMORY: (5000, 30_000),
}
"""Other faults are never repaired ..."""
LASTING_SHARE: Final = {Kind.PARTITION: 0.3}
"""... nor are this many of these."""


def draw_day(seed: int) -> Day:
    """Sizes and times are log-uniform, so that each order of magnitude is equally likely."""
    rng = random.Random(f"day {seed}")
    hosts = rng.choice((*[3] * 9, 5))
    persistence, dump_ms = rng.choice(PERSISTENCE)
    options = Options(
        seed=seed,
        shares_hosts=True,
        sentinels=hosts,
        replicas=hosts - 1,
        quorum=hosts // 2 + 1,
        down_after_ms=rng.choice(DOWN_AFTER_MS),
        failover_timeout_ms=rng.choice((60_000, 60_000, 180_000)),
        persistence=(persistence,),
        dump_ms=dump_ms,
        repl_timeout_ms=60_000,
        sync_delay_ms=5000,
        backlog_writes=rng.choice((10, 1_000_000, 1_000_000)),
        valkey=rng.random() < 0.5,
    )
    hardware = Hardware(
        data_bytes=between(rng, DATA_BYTES),
        disk_bytes_per_s=between(rng, DISK_BYTES_PER_S),
        fsync_ms=between(rng, FSYNC_MS),
    )
    more = rng.choice((0, 0, 1, 1, 2))
    faults = [_fault(rng, rng.randint(1, 3000), LATENT if more and rng.random() < LATENT_SHARE else TARGETS)]
    for _ in range(more):
        after_ms = 0 if rng.random() < TOGETHER_SHARE else between(rng, PAUSE_MS)
        faults.append(_fault(rng, after_ms, TARGETS))
    return Day(
        options=options,
        hardware=hardware,
        faults=tuple(faults),
        shares_disk=rng.random() < 0.3,
        output_buffer_writes=60 if options.backlog_writes < 60 and rng.random() < 0.5 else None,
        expiring_keys=rng.choice((0, 0, 500)),
    )


def _fault(rng: random.Random, after_ms: int, kinds: Iterable[Kind]) -> Fault:
    kind, role = rng.choice([(kind, role) for kind in kinds for role in TARGETS[kind]])
    ends = kind in LENGTH_MS and rng.random() >= LASTING_SHARE.get(kind, 0)
    is_blackout = (kind, role) == (Kind.POWER_FAILURE, Role.ALL)
    return Fault(
        kind=kind,
        role=role,
        after_ms=after_ms,
        length_ms=between(rng, LENGTH_MS[kind]) if ends else None,
        stays_off=rng.choice((None, Role.MASTER, Role.REPLICA)) if is_blackout else None,
        with_sentinel=kind in (Kind.CRASH, Kind.STALL) and rng.random() < 0.3,
        is_silent=kind is Kind.NO_CONNECTIONS and rng.random() < 0.5,
        fsync_ms=between(rng, SLOW_FSYNC_MS) if kind is Kind.SLOW_DISK else 0,
        replica=rng.randrange(12),
    )


def between(rng: random.Random, ends: tuple[float, float]) -> int:
    """A log-uniform number."""
    return round(math.exp(rng.uniform(*map(math.log, ends))))
