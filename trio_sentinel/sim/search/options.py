"""The options of a run, drawn from its seed: some faults never happen, others very often (swarm testing).

Runs in which every fault happens sometimes are all alike; runs in which one fault happens all the time are not.
"""

from __future__ import annotations

import json
import random
from collections.abc import Iterator
from typing import Any, Literal, TypeAlias, get_args

from attrs import evolve, field, fields, frozen, validators

from trio_sentinel.arguments import checked
from trio_sentinel.haproxy import NOTICE_S
from trio_sentinel.model.conversion import Seed
from trio_sentinel.model.observe.pace import PINGS_A_SECOND
from trio_sentinel.model.situation import MANY_MASTERS
from trio_sentinel.sim.fast.hardware import Hardware
from trio_sentinel.sim.search.faults.injector import FAULT_ACTIONS

Profile: TypeAlias = Literal["mixed", "servers", "serve", "durable", "init", "relay", "available", "defaults"]
PROFILES: tuple[Profile, ...] = get_args(Profile)
DURABLE_PROFILES: tuple[Profile, ...] = ("durable", "init", "relay", "defaults")
SERVERS_SHARE = 1 / 3
"""How many of the runs have the profile "servers"."""
INIT_SHARE = 0.1
"""How many seeds have the profile "init" instead of one of the first two."""
STABLE_MS = 25_000
"""How long everything must stay in order at the end of a thorough run."""
OURS = "ours"
MEMBERS: tuple[str, ...] = (OURS, "redis 7", "valkey 9")
MIXED_SHARE = 0.25
"""How many of the runs have stock sentinels in their quorum."""
OLD_SERVERS_SHARE = 0.3
"""How many of the runs with switchovers have servers that do not know FAILOVER."""
UNANNOUNCED_SHARE = 0.04
"""How many of the runs have replicas that sentinels do not report to clients."""
QUICK_PINGS_SHARE = 0.05
"""In how many of the runs sentinels send PING more than once a second. These runs take three times as long."""
MANY_MASTERS_SHARE = 0.3
"""In how many of the runs sentinels save probes as if they watched many masters."""
SLOW_COPIES_SHARE = 0.08
"""In how many of the runs a copy of all data takes up to a minute."""
ZONE_RUN_MS, ZONE_PAUSE_MS = 240_000, 30_000
"""The length of runs in which zones are partitioned, and the mean time between two faults in them."""
CRASH_SHARE = 0.3
"""In how many of the runs a master that refuses connections is down sooner than one that is silent."""
QUIET_MS = 60_000
"""How long a deployment has to help itself in many of the runs."""
LONG_TIMEOUT_SHARE = 0.2
"""In how many of the runs `failover-timeout` is three minutes, as by default."""
MIGRATION_SHARE = {"mixed": 0.02, "servers": 0.08}
"""How many of the runs of each profile begin with a migration."""
PERSISTENCE = (
    *[(("rdb",), 0)] * 2,
    (("rdb",), 3000),
    (("rdb",), 15_000),
    (("aof",), 0),
    (("aof",), 1000),
    (("none",), 0),
    (("none", "rdb", "aof"), 3000),
)
"""The choices for `Options.persistence` and `Options.dump_ms`."""
APPENDFSYNC = {"always": 0, "everysec": 1000}
"""`Options.dump_ms` for each setting of an append-only file."""
LATER_FAULTS = {
    "lossy link": 0.2,
    "hanging attempts": 0.08,
    "questions refused": 0.08,
    "death in synchronisation": 0.08,
    "operator forgets handover": 0.05,
    "stranger": 0.08,
    "zone cut off": 0.06,
    "older file": 0.08,
    "address of others": 0.08,
    "address of others, unseen": 0.06,
    "quick restart": 0.08,
    "refused connections": 0.08,
    "full listen queue": 0.05,
    "name with several addresses": 0.05,
    "first file": 0.05,
    "old copy": 0.05,
    "operator switchover": 0.12,
    "operator pause": 0.08,
    "operator forget": 0.06,
    "operator drain": 0.06,
    "operator rescue": 0.04,
    "operator stop": 0.06,
    "operator interferes": 0.06,
    "cold start": 0.04,
    "restored backup": 0.03,
    "replica restarts as master": 0.05,
    "master restarts with older data": 0.05,
    "preferred replica lags": 0.04,
    "long load": 0.04,
    "confirming replica away": 0.0,
    "master hidden from sentinels": 0.0,
    "brief partition": 0.0,
    "process crash": 0.0,
    "reboot": 0.0,
    "power failure": 0.0,
    "late command": 0.0,
    "older files": 0.0,
    "host death": 0.0,
    "rebuilt host": 0.0,
    "slow host disk": 0.0,
    "rewrite": 0.0,
    "idle clients": 0.0,
    "partitioned switchover": 0.0,
}
"""How many of the runs have these faults. They were added later and have their own random numbers. A new fault among
the others would change the options of every seed."""
NAME_FAULTS = ("slow names", "names fail", "wrong name", "name with several addresses")
"""In runs with one of these faults, servers have host names."""
RARE: frozenset[str] = frozenset(
    {
        "copied file",
        "new identity",
        "operator reset",
        "operator remove",
        "operator set",
        "server loses data",
        "announced elsewhere",
        "second name",
        "bad hello",
        *NAME_FAULTS,
    }
)
"""Some properties are not fully checked after these faults, so most runs have none of them."""
FAILOVER_MAKERS: frozenset[str] = frozenset(
    {"kill server", "power off server", "freeze server", "isolate host", "partition", "operator failover"}
)
"""Every run has one of them: most crash points are reached only in a failover."""
SERVER_FAULTS = {
    "kill server": 0.7,
    "power off server": 0.5,
    "older file": 0.5,
    "quick restart": 0.5,
    "server loses data": 0.4,
    "freeze server": 0.4,
    "death in synchronisation": 0.4,
    "cold start": 0.3,
    "restored backup": 0.15,
    "replica restarts as master": 0.3,
    "master restarts with older data": 0.4,
    "preferred replica lags": 0.3,
    "long load": 0.2,
    "isolate host": 0.25,
    "partition": 0.25,
    "operator failover": 0.25,
    "crash sentinel": 0.25,
}
"""How many of the runs with the profile "servers" have each fault. The last four leave a server behind the others, or
make a sentinel miss a restart."""
NOT_DURABLE: frozenset[str] = frozenset(
    {
        *("replica follows another", "replica restarts as master", "restored backup", "old copy", "operator rescue"),
        *("operator interferes", "operator remove", "operator forgets handover", "first file", "copied file"),
        *("new identity", "second name", "bad hello", "address of others", "address of others, unseen", "info lag"),
        *NAME_FAULTS,
    }
)
"""The faults that the profile "durable" leaves out: a person changes roles, data or identities by hand, an address
leads to another server, or INFO reports old offsets, which no real server does."""
DURABLE_FAULTS = {"confirming replica away": 0.3, "master hidden from sentinels": 0.3}
"""How many of its runs have these faults, which no other profile has."""
SPARE_SHARE = 0.8
"""How many of its runs with one replica get a second one, without which a promoted replica accepts no writes."""
HOST_FAULTS = ("process crash", "reboot", "power failure")
"""Every run of the profile "init" has at least one of these ..."""
INIT_FAULTS = {**dict.fromkeys(HOST_FAULTS, 0.6), "isolate host": 0.2, "partition": 0.2, "freeze server": 0.15}
"""... and this is how many of its runs have each fault."""
OLDER_FILES_SHARE = 0.1
"""In how many of its runs an operator copies older files over those of a server."""
RELAY_FAULTS = {
    **dict.fromkeys(("isolate host", "partition", "brief partition", "power off server"), 0.6),
    **dict.fromkeys(("lossy link", "full listen queue", "operator switchover", "operator failover"), 0.2),
    **dict.fromkeys(("master hidden from sentinels", "confirming replica away"), 0.1),
    "late command": 0.2,
}
"""How many runs of the profile "relay" have these faults, in addition to those of "init"."""
DEFAULTS_FAULTS = {
    **dict.fromkeys(("idle clients", "partitioned switchover"), 0.5),
    **dict.fromkeys(("host death", "rebuilt host", "slow host disk", "rewrite"), 0.3),
    **dict.fromkeys(("brief partition", "late command", "operator switchover"), 0.15),
}
"""The same for the profile "defaults"."""


@frozen(kw_only=True)
class Options:
    """The parameters of a run. Times are in ms."""

    seed: int
    profile: Profile = field(default="mixed", validator=validators.in_(PROFILES))
    """The kind of run: faults of all kinds, or faults of servers in quick succession. `weights` has the faults."""
    sentinels: int = 3
    masters: int = 1
    replicas: int = 2
    quorum: int = 2
    down_after_ms: int = 1000
    failover_timeout_ms: int = 6000
    parallel_syncs: int = 1
    latency_ms: tuple[int, int] = (0, 2)
    save_ms: tuple[int, int] = (1, 4)
    clock_ppm: tuple[int, ...] = ()
    repl_timeout_ms: int = 10_000
    resync_ms: tuple[int, int] = (0, 0)
    """How long a replica takes to get all data of its master."""
    sync_delay_ms: int = 0
    """How long a master waits before it sends a full copy (``repl-diskless-sync-delay``)."""
    backlog_writes: int = 1_000_000
    """The length of the backlog: a replica that has missed more writes needs a full copy."""
    backlog_ttl_ms: int = 3_600_000
    """After this time without replicas a master frees its backlog and changes its replication ID."""
    persistence: tuple[str, ...] = ("rdb",)
    """How the servers keep their data, in turn: `none`, `rdb` or `aof`."""
    dump_ms: int = 0
    """The time between two dumps; append-only files are then synced once a second. 0: files are always up to date."""
    keys: tuple[int, int] = (900, 1100)
    """The number of keys after a write is anywhere in this range."""
    valkey: bool = False
    """Whether the servers are Valkey 9.1 instead of Redis 7.0."""
    cutover_ms: int = 0
    """For this long after the start, the first master replicates from an outside service. 0: no migration."""
    weights: tuple[tuple[str, int], ...] = ()
    """The faults of the run, with their relative frequency."""
    pause_ms: int = 5000
    """Mean time between two faults."""
    faults_ms: int = 60_000
    stable_ms: int = STABLE_MS
    """How long everything must stay in order after the recovery."""
    quiet_ms: int = 0
    """How long at most, after the last fault, the deployment has to help itself before the repair."""
    lasting: float = 0.1
    """The share of the faults that last until the repair."""
    write_ms: int = 250
    pings_a_second: int = 0
    """PINGs that our sentinels may send in a second to detect failures sooner, as the daemon does. 0: one PING a second
    for each server."""
    many_masters: int = MANY_MASTERS
    """With this many masters our sentinels save probes. 1: they always do."""
    crash_after_ms: int = 0
    """For how long a master must refuse connections to be down for our sentinels. 0: only its silence counts."""
    host_after_ms: int = 0
    """For how long a master's host must be silent to be down for our sentinels. 0: it is not probed."""
    waits_for_fence: bool = True
    relayed: bool = False
    """Whether clients go through the relay of ``serve``."""
    notice_ms: int = 0
    """``[balancers] notice``"""
    data_bytes: int = 0
    fsync_ms: int = 0
    """These two are the `Hardware` of every host."""
    durable: int = 0
    """How many replicas must confirm a write in durable mode. 0: it is off."""
    serve: bool = False
    """Whether the servers run under ``serve``."""
    shares_hosts: bool = False
    """Whether each sentinel runs on the host of a server, as it always does if `is_recommended`."""
    unannounced: bool = False
    """Whether each master's first replica has ``replica-announced no``."""
    old_servers: bool = False
    """Whether the servers are Redis before 6.2, without FAILOVER."""
    named: bool = False
    """Whether servers have host names, which all sentinels resolve and announce. Only without stock sentinels."""
    skipped_faults: tuple[int, ...] = ()
    """Numbers of faults that are left out, to make a finding shorter."""
    members: tuple[str, ...] = ()
    """The kind of each sentinel: `ours`, `redis 7` or `valkey 9`. Sentinels without an entry are ours."""

    @property
    def hardware(self) -> Hardware:
        """That of a host without faults."""
        return Hardware(data_bytes=self.data_bytes, fsync_ms=self.fsync_ms)

    @property
    def mixed(self) -> bool:
        """Whether a stock sentinel is among them."""
        return any(member != OURS for member in self.members)

    @property
    def is_recommended(self) -> bool:
        """Whether it is a deployment of ``init``, in which each sentinel shares a host with a server."""
        return self.serve and (bool(self.durable) or self.profile == "available")

    @property
    def proven(self) -> bool:
        """Whether sentinels must authenticate: with the defaults of ``init``, and in runs with unauthenticated peers,
        except those with stock sentinels."""
        return not self.mixed and (self.profile == "defaults" or "stranger" in dict(self.weights))

    @property
    def text(self) -> str:
        """The options that differ from the defaults, in one line. ``parse`` reads it."""
        plain = Options(seed=self.seed)
        chosen = {one.name: getattr(self, one.name) for one in fields(Options)}
        changed = {name: value for name, value in chosen.items() if name == "seed" or value != getattr(plain, name)}
        return json.dumps(changed, separators=(",", ":"))


def parse(text: str) -> Options:
    """The options of an ``Options.text``. Raises ValueError."""
    try:
        given = json.loads(text)
        known = {one.name: one for one in fields(Options)}
        return Options(**{known[name].name: _frozen(value) for name, value in given.items()})
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"invalid run options: {error}") from error


def _frozen(value: Any) -> Any:
    return tuple(_frozen(item) for item in value) if isinstance(value, list) else value


@checked
def draw(seed: Seed, profile: Profile | None = None) -> Options:
    """The options for a seed. `profile` overrides the seed's own choice."""
    if profile == "init" or (profile is None and random.Random(f"profile init {seed}").random() < INIT_SHARE):
        return _as_init_sets_up(seed)
    if profile == "relay":
        return _with_relay(_as_init_sets_up(seed))
    if profile == "defaults":
        return _with_all_defaults(_as_init_sets_up(seed))
    if profile == "available":
        return evolve(_as_init_sets_up(seed), profile=profile, durable=0, dump_ms=APPENDFSYNC["everysec"])
    if profile == "serve":
        return evolve(draw_without_serve(seed, "servers"), profile=profile, serve=True, members=(), cutover_ms=0)
    return draw_without_serve(seed, profile)


def with_appendfsync(options: Options, appendfsync: str) -> Options:
    """The same run with this setting, if it has the durable set-up."""
    return evolve(options, dump_ms=APPENDFSYNC[appendfsync]) if options.serve and options.durable else options


def draw_without_serve(seed: int, profile: Profile | None = None) -> Options:
    """Like `draw`, but no seed picks the profile "init": whole daemons and stock sentinels cannot run it."""
    if profile == "durable":
        return _in_durable_mode(draw_without_serve(seed))
    rng = random.Random(f"options {seed}")
    sentinels = rng.choice((1, 2, *[3] * 14, 4, 4, 5, 5, 5, 5, 5, 7))
    majority = sentinels // 2 + 1
    down_after_ms = rng.choice((300, 1000, 1000, 2000, 5000))
    latency_ms = rng.choice(((0, 2), (0, 2), (1, 20), (0, 150), (40, 60)))
    if 8 * latency_ms[1] > down_after_ms:
        latency_ms = (0, 2)  # or the latency alone would make servers look down
    weights, members = (*_weights(rng), *_later_weights(seed)), _members(seed, sentinels)
    plain = Options(
        seed=seed,
        sentinels=sentinels,
        masters=rng.choice((1, 1, 1, 1, 2, 3)),
        replicas=rng.choice((1, 2, 2, 2, 3, 4)),
        quorum=rng.choice((majority, majority, majority, 1, max(1, sentinels // 2), sentinels)),
        down_after_ms=down_after_ms,
        failover_timeout_ms=rng.choice((1500, 3000, 6000, 6000, 12_000, 20_000)),
        parallel_syncs=rng.choice((1, 1, 2, 3)),
        latency_ms=latency_ms,
        save_ms=rng.choice(((1, 4), (1, 4), (0, 0), (5, 60), (1, 900))),
        clock_ppm=tuple(rng.choice((0, 0, 200, -200, 20_000, -20_000)) for _ in range(sentinels)),
        repl_timeout_ms=rng.choice((3000, 10_000, 60_000)),
        weights=weights,
        pause_ms=rng.choice((300, 700, 1500, 1500, 4000)),
        # Most runs are short: more seeds find more than longer runs with the same faults.
        faults_ms=rng.choice((5000, 5000, 8000, 8000, 8000, 15_000, 15_000, 45_000)),
        stable_ms=rng.choice((*[2000] * 7, STABLE_MS)),
        pings_a_second=PINGS_A_SECOND if rng.random() < QUICK_PINGS_SHARE else 0,
        many_masters=1 if random.Random(f"many masters {seed}").random() < MANY_MASTERS_SHARE else MANY_MASTERS,
        named=not members and any(name in NAME_FAULTS for name, _ in weights),
        members=members,
        crash_after_ms=_crash_after_ms(seed, latency_ms[1]),
    )
    if profile is None:
        profile = "servers" if random.Random(f"profile {seed}").random() < SERVERS_SHARE else "mixed"
    if profile == "servers":
        plain = _with_server_faults(plain)
    return _with_quiet_time(_with_long_faults(_with_data(_with_replication(plain))))


def _in_durable_mode(options: Options) -> Options:
    """The same run in durable mode: only our sentinels, and no operator who overrides them. Runs are short and have
    many writes, because a race loses only those of a few milliseconds."""
    rng = random.Random(f"durable {options.seed}")
    weights = tuple((name, share) for name, share in options.weights if name not in NOT_DURABLE)
    weights += tuple((name, rng.choice((2, 5))) for name, share in DURABLE_FAULTS.items() if rng.random() < share)
    if FAILOVER_MAKERS.isdisjoint(dict(weights)):
        weights += (("kill server", 1),)
    replicas = max(2, options.replicas) if rng.random() < SPARE_SHARE else options.replicas
    return evolve(
        options,
        profile="durable",
        durable=rng.choice((1, 1, max(1, replicas // 2), max(1, replicas - 1))),
        replicas=replicas,
        weights=weights,
        faults_ms=min(options.faults_ms, 15_000),
        pause_ms=min(options.pause_ms, 3000),
        quiet_ms=0 if rng.random() < 0.9 else options.quiet_ms,
        stable_ms=2000,
        write_ms=rng.choice((20, 100, 250)),
        pings_a_second=0,
        masters=1,
        members=(),
        cutover_ms=0,
        old_servers=False,
        named=False,
    )


def _as_init_sets_up(seed: int) -> Options:
    """Three hosts with the defaults of ``trio-sentinel init`` and of the servers. A test compares them with the files
    that it writes."""
    rng = random.Random(f"init {seed}")
    chosen = [name for name, share in INIT_FAULTS.items() if rng.random() < share]
    if set(chosen).isdisjoint(HOST_FAULTS):
        chosen.append(rng.choice(HOST_FAULTS))
    has_older_files = random.Random(f"older files {seed}").random() < OLDER_FILES_SHARE
    return Options(
        seed=seed,
        profile="init",
        serve=True,
        durable=1,
        down_after_ms=5000,
        failover_timeout_ms=60_000,
        crash_after_ms=250,
        persistence=("aof",),
        dump_ms=APPENDFSYNC["always"],
        sync_delay_ms=1000,
        repl_timeout_ms=60_000,
        resync_ms=rng.choice(((5, 50), (50, 300), (500, 3000))),
        valkey=rng.random() < 0.5,
        weights=(*((name, rng.choice((1, 2, 5))) for name in chosen), *[("older files", 1)] * has_older_files),
        pause_ms=rng.choice((1500, 4000, 10_000)),
        faults_ms=rng.choice((10_000, 20_000, 40_000)),
        quiet_ms=rng.choice((0, 0, 30_000)),
        stable_ms=5000,
        write_ms=100,
    )


def _with_relay(options: Options) -> Options:
    """The same with the relay, host detection and no wait for the fence, and with more faults of the network."""
    rng = random.Random(f"relay {options.seed}")
    more = {name: rng.choice((1, 2, 5)) for name, share in RELAY_FAULTS.items() if rng.random() < share}
    return evolve(
        options,
        profile="relay",
        relayed=True,
        host_after_ms=500,
        waits_for_fence=False,
        pings_a_second=PINGS_A_SECOND,
        weights=tuple((dict(options.weights) | more).items()),
    )


def _with_all_defaults(options: Options) -> Options:
    """The same with everything else that ``init`` enables, on disks that take time. Every run has a quiet period, in
    which a dead host stays dead."""
    rng = random.Random(f"defaults {options.seed}")
    more = {name: rng.choice((1, 2, 5)) for name, share in DEFAULTS_FAULTS.items() if rng.random() < share}
    return evolve(
        options,
        profile="defaults",
        relayed=True,
        notice_ms=round(1000 * NOTICE_S),
        pings_a_second=PINGS_A_SECOND,
        data_bytes=rng.choice((10**5, 10**7, 10**8)),
        fsync_ms=rng.choice((1, 1, 10, 50)),
        weights=tuple((dict(options.weights) | more).items()),
        quiet_ms=2 * QUIET_MS,
    )


def _with_server_faults(options: Options) -> Options:
    """One fault every 0.7 to 3 s, so that the next one meets servers that still have different data."""
    rng = random.Random(f"server faults {options.seed}")
    chosen = [name for name, share in SERVER_FAULTS.items() if rng.random() < share]
    if not FAILOVER_MAKERS.intersection(chosen):
        chosen.append("kill server")
    return evolve(
        options,
        profile="servers",
        weights=tuple((name, rng.choice((1, 2, 5))) for name in chosen),
        masters=1,
        replicas=rng.choice((1, 2, 2, 2, 3, 3, 4)),
        pause_ms=rng.choice((700, 1500, 1500, 3000)),
        faults_ms=rng.choice((5000, 10_000, 20_000)),
        named=False,
    )


def _with_replication(options: Options) -> Options:
    """How long a full copy takes, and how long the backlog is. Most copies take no time, some take seconds, but never
    so long that a failover runs out of time."""
    rng = random.Random(f"replication {options.seed}")
    longest_ms = options.failover_timeout_ms // 3
    low, high = rng.choice(((0, 0), (5, 50), (5, 50), (50, 300), (500, 3000)))
    resync_ms = min(low, longest_ms), min(high, longest_ms)
    backlog_writes = rng.choice((1_000_000, 1_000_000, 20, 2))
    unannounced = rng.random() < UNANNOUNCED_SHARE
    old = any(name == "operator switchover" for name, _ in options.weights)
    old = old and random.Random(f"old servers {options.seed}").random() < OLD_SERVERS_SHARE
    return evolve(options, resync_ms=resync_ms, backlog_writes=backlog_writes, unannounced=unannounced, old_servers=old)


def _with_data(options: Options) -> Options:
    """How the servers keep their data, and where it comes from."""
    rng = random.Random(f"data {options.seed}")
    persistence, dump_ms = rng.choice(PERSISTENCE)
    migrates = rng.random() < MIGRATION_SHARE[options.profile]
    return evolve(
        options,
        persistence=tuple(rng.sample(persistence, len(persistence))),
        dump_ms=dump_ms,
        keys=rng.choice(((1, 1), (1000, 1000), (900, 1100), (1, 1000))),
        valkey=rng.random() < 0.5,
        sync_delay_ms=rng.choice((0, 5000)),
        backlog_ttl_ms=rng.choice((*[3_600_000] * 3, 2000)),
        cutover_ms=rng.choice((2000, 8000, 15_000)) if migrates else 0,
    )


def _with_long_faults(options: Options) -> Options:
    """Zones are partitioned for minutes, while less happens. In some runs a copy of all data takes up to a minute."""
    rng, faults = random.Random(f"long {options.seed}"), dict(options.weights)
    if "zone cut off" in faults:
        options = evolve(options, faults_ms=ZONE_RUN_MS, pause_ms=ZONE_PAUSE_MS, write_ms=1000)
    if rng.random() < SLOW_COPIES_SHARE:
        options = evolve(options, resync_ms=(10_000, 60_000), backlog_writes=rng.choice((2, 20)))
    return options


def _with_quiet_time(options: Options) -> Options:
    """In some runs faults last, and nothing is repaired for a while. Nothing may wait for the long
    `failover-timeout` that most deployments have."""
    rng = random.Random(f"quiet {options.seed}")
    quiet_ms, lasting = rng.choice(((0, 0.1), (QUIET_MS, 0.1), (QUIET_MS, 0.5)))
    if rng.random() < LONG_TIMEOUT_SHARE:
        options = evolve(options, failover_timeout_ms=180_000)
    return evolve(options, quiet_ms=quiet_ms, lasting=lasting)


def _crash_after_ms(seed: int, latency_ms: int) -> int:
    """It must be longer than the way there and back."""
    rng = random.Random(f"crash {seed}")
    return max(rng.choice((100, 250, 250, 1000)), 4 * latency_ms) if rng.random() < CRASH_SHARE else 0


def _members(seed: int, sentinels: int) -> tuple[str, ...]:
    """The kinds of the sentinels: in most runs only ours, in some a mixture, in a few only stock."""
    rng = random.Random(f"members {seed}")
    if rng.random() >= MIXED_SHARE:
        return ()
    kinds = rng.choice((MEMBERS, MEMBERS, (OURS, "redis 7"), (OURS, "valkey 9"), MEMBERS[1:]))
    return tuple(rng.choice(kinds) for _ in range(sentinels))


def _weights(rng: random.Random) -> tuple[tuple[str, int], ...]:
    """Half of the faults or fewer, with very different frequencies."""
    share = rng.choice((0.15, 0.3, 0.5))
    early = (name for name in FAULT_ACTIONS if name not in LATER_FAULTS)
    chosen = [name for name in early if rng.random() < (share / 3 if name in RARE else share)]
    if not any(name in FAILOVER_MAKERS for name in chosen):
        chosen.append("kill server")
    return tuple((name, rng.choice((1, 1, 2, 5, 20))) for name in chosen)


def _later_weights(seed: int) -> Iterator[tuple[str, int]]:
    for name, share in LATER_FAULTS.items():
        rng = random.Random(f"{'loss' if name == 'lossy link' else name} {seed}")
        if rng.random() < share:
            yield name, rng.choice((1, 2, 5, 20))
