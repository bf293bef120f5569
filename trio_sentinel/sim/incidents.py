"""Simulates incidents in a deployment, one in each run, and measures them with clients that write.

The incident begins at a random moment, and a client in each zone writes all the time. Some time after the failover
everything is repaired. An acknowledged write that the last master does not have is lost.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from attrs import Factory, define, frozen

from trio_sentinel.arguments import checked
from trio_sentinel.deprecated import OldFields
from trio_sentinel.model import inputs as i
from trio_sentinel.model.conversion import Seed
from trio_sentinel.model.observe.pace import PINGS_A_SECOND
from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel, Writer
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.plan import Plan

SETTLE_MS = 15_000
"""All sentinels know each other after the second INFO, which comes after ten seconds."""
AFTER_FAILOVER_MS = 10_000
REPAIRED_MS = 30_000
"""An old master that returns becomes a replica after eight seconds and one INFO period."""
LOOK_MS = 100
WRITE_MS = 50
SLACK_MS = 60_000
"""When a failover takes this much longer than expected, the run counts as one that needs an operator."""


@frozen(kw_only=True)
class Sample(OldFields):
    """The measurements of one run."""

    incident: str
    seed: int
    replaced: bool
    recovered_ms: int | None
    """Time from the incident to the new master's first write from an unaffected client, if any."""
    unavailable_ms: int
    """The longest write outage for clients that were not partitioned."""
    acknowledged: int
    lost: int
    lost_on_return: int
    """Lost writes that were acknowledged after the repair began."""
    lost_confirmed: int = 0
    """Lost writes that WAIT had confirmed, for one replica or as durable mode requires."""
    split_brain_ms: int = 0
    """The longest period with two writable masters."""
    false_failover: bool
    """A healthy master was replaced."""
    needs_operator: bool
    """No server accepted writes until the repair."""


@define(eq=False)
class Client(Writer):
    """A client that reaches no sentinel keeps its connection to the master that it used last."""

    known: Address | None = None

    def _address(self) -> Address | None:
        self.known = super()._address() or self.known
        return self.known


@define(eq=False)
class Trial:
    """One run of a plan."""

    plan: Plan
    cluster: Cluster
    zones: dict[str, int] = Factory(dict)
    """The zone of each host."""
    writers: dict[int, Writer] = Factory(dict)
    """The client of each zone."""
    out: set[int] = Factory(set)
    """Zones whose clients are partitioned by the incident."""
    branch: int = 0
    """The replication history of the first master when the incident began."""
    split_brain_ms: int = 0
    _two_masters_ms: int = 0

    @property
    def master(self) -> FakeServer:
        return next(iter(self.cluster.servers.values()))

    @property
    def sentinels(self) -> list[SimSentinel]:
        return list(self.cluster.sentinels.values())

    @property
    def outside(self) -> list[Writer]:
        """The clients that the incident has not partitioned."""
        return [writer for zone, writer in self.writers.items() if zone not in self.out]

    def count_masters(self) -> None:
        """Called every LOOK_MS."""
        two = sum(server.accepts_writes for server in self.cluster.servers.values()) > 1
        self._two_masters_ms = self._two_masters_ms + LOOK_MS if two else 0
        self.split_brain_ms = max(self.split_brain_ms, self._two_masters_ms)

    def hosts(self, zone: int) -> list[str]:
        """The machines of a zone, with that of its client."""
        return [host for host, at in self.zones.items() if at == zone]

    def cut_off(self, hosts: list[str]) -> None:
        """Cut all connections between these machines and the others."""
        for one in hosts:
            for other in self.zones:
                if other not in hosts:
                    self.cluster.network.cut |= {(one, other), (other, one)}

    def power_off(self, zone: int) -> None:
        """Turn off every machine of a zone."""
        hosts = self.hosts(zone)
        for server in self.cluster.servers.values():
            if server.address.host in hosts:
                server.kill(with_host=True)
        for sentinel in self.sentinels:
            if sentinel.address.host in hosts:
                sentinel.crash(with_host=True)
        self.cut_off([writer.host for at, writer in self.writers.items() if at == zone])
        self.out.add(zone)

    def repair(self) -> None:
        """Connect all machines again and start everything that does not run."""
        self.cluster.network.cut.clear()
        for server in self.cluster.servers.values():
            server.thaw()
            if not server.up:
                server.restart(self.cluster.new_id())
        for sentinel in self.sentinels:
            sentinel.thaw()
            sentinel.start()


def build(plan: Plan, seed: int) -> Trial:
    """Start the deployment of a plan, with a client in each zone."""
    cluster = Cluster(World(seed), plan.latency_ms)
    cluster.pings_a_second, cluster.extras = PINGS_A_SECOND, plan.extras
    trial = Trial(plan, cluster)
    for n, zone in enumerate(plan.servers):
        host = f"10.{zone + 1}.0.{n + 1}"
        server = cluster.add_server(host, trial.master.address if n else None, master_name=plan.name)
        server.min_replicas, server.wait_replicas = plan.min_replicas, max(1, plan.durable)
        trial.zones[host] = zone
    for n, zone in enumerate(plan.sentinels):
        host = f"10.{zone + 1}.1.{n + 1}"
        cluster.add_sentinel(host, {plan.name: trial.master.address}, plan.settings)
        trial.zones[host] = zone
    for zone in plan.zones:
        host = f"10.{zone + 1}.9.1"
        trial.zones[host] = zone
        trial.writers[zone] = Client(cluster, plan.name, WRITE_MS, [], last_ok_at_ms=cluster.world.now_ms, host=host)
        cluster.world.after(1, trial.writers[zone].run)
    if plan.zone_latency_ms:
        for one, here in trial.zones.items():
            for other, there in trial.zones.items():
                if here != there:
                    cluster.network.slow[one, other] = plan.zone_latency_ms
    return trial


# ---------------------------------------------------------------- incidents


@frozen(kw_only=True)
class Incident:
    """A kind of incident."""

    title: str
    begin: Callable[[Trial], None]
    harmless: bool = False
    """The master stays healthy, so replacing it is a mistake."""
    planned: bool = False
    many_zones: bool = False
    """Needs more than one zone."""


def _process_dies(trial: Trial) -> None:
    trial.master.kill()


def _power_fails(trial: Trial) -> None:
    trial.master.kill(with_host=True)


def _hangs(trial: Trial) -> None:
    trial.master.frozen = True


def _partitioned(trial: Trial) -> None:
    trial.cut_off([trial.master.address.host])


def _degraded(trial: Trial) -> None:
    rng = trial.cluster.world.random
    rng.choice(trial.sentinels).crash(with_host=True)
    trial.cluster.world.run_for(rng.randrange(5000))
    trial.master.kill(with_host=True)


def _zone_loses_power(trial: Trial) -> None:
    trial.power_off(trial.zones[trial.master.address.host])


def _zone_partitioned(trial: Trial) -> None:
    zone = trial.zones[trial.master.address.host]
    trial.cut_off(trial.hosts(zone))
    trial.out.add(zone)


def _short_pause(trial: Trial) -> None:
    length_ms = int(trial.plan.settings.down_after_ms * trial.cluster.world.random.uniform(0.3, 0.9))
    trial.master.frozen = True
    trial.cluster.world.after(length_ms, trial.master.thaw)


def _sentinel_partitioned(trial: Trial) -> None:
    trial.cut_off([trial.cluster.world.random.choice(trial.sentinels).address.host])


def _sentinel_half_blind(trial: Trial) -> None:
    sentinel, master = trial.cluster.world.random.choice(trial.sentinels), trial.master.address.host
    trial.cluster.network.cut |= {(sentinel.address.host, master), (master, sentinel.address.host)}


def _planned(trial: Trial) -> None:
    sentinel = trial.cluster.world.random.choice(trial.sentinels)
    sentinel.ask(lambda n: i.FailoverAsked(n, trial.plan.name, False))


INCIDENTS: dict[str, Incident] = {
    "dies": Incident(title="the master crashes", begin=_process_dies),
    "power": Incident(title="the master's host loses power", begin=_power_fails),
    "hangs": Incident(title="the master hangs", begin=_hangs),
    "cut off": Incident(title="the master's host is partitioned", begin=_partitioned),
    "degraded": Incident(title="a sentinel fails, then the master", begin=_degraded),
    "zone power": Incident(title="the master's zone loses power", begin=_zone_loses_power, many_zones=True),
    "zone cut off": Incident(title="the master's zone is partitioned", begin=_zone_partitioned, many_zones=True),
    "pause": Incident(title="the master stalls briefly", begin=_short_pause, harmless=True),
    "sentinel cut off": Incident(title="a sentinel's host is partitioned", begin=_sentinel_partitioned, harmless=True),
    "half blind": Incident(title="a sentinel cannot reach the master", begin=_sentinel_half_blind, harmless=True),
    "planned": Incident(title="an operator requests a failover", begin=_planned, planned=True),
}


def incidents_of(plan: Plan) -> tuple[str, ...]:
    """The incidents that can happen in a plan."""
    return tuple(name for name, incident in INCIDENTS.items() if len(plan.zones) > 1 or not incident.many_zones)


# ---------------------------------------------------------------- one sample


@frozen
class Task:
    """The parameters of one run."""

    plan: Plan
    incident: str
    seed: int


@checked
def tasks(plan: Plan, *, runs: int, first_seed: int = 0) -> Iterator[Task]:
    """Yield `runs` tasks for each incident, interleaved."""
    for seed in range(first_seed, first_seed + runs):
        for incident in incidents_of(plan):
            yield Task(plan, incident, seed)


@checked
def sample(task: Task) -> Sample:
    """Run a task and measure it."""
    if task.incident not in INCIDENTS:
        raise KeyError(f"{task.incident!r} is not one of {', '.join(INCIDENTS)}")
    place = list(INCIDENTS).index(task.incident)
    trial, incident = build(task.plan, task.seed * len(INCIDENTS) + place), INCIDENTS[task.incident]
    world, before = trial.cluster.world, trial.master.address
    world.run_for(SETTLE_MS + world.random.randrange(10_000))
    writers = trial.writers.values()
    for writer in writers:
        writer.longest_gap_ms = 0
    trial.branch = trial.master.branch
    meter = trial.cluster.add_meter()
    world.every(LOOK_MS, trial.count_masters)
    incident.begin(trial)
    began_ms = world.now_ms
    recovered_ms = _await_writes(trial, incident, began_ms)
    world.run_for(AFTER_FAILOVER_MS)
    unavailable_ms = max((writer.gap_ms for writer in trial.outside), default=0)
    replaced = any(_address(trial, sentinel) != before for sentinel in trial.sentinels)
    trial.repair()
    repaired_ms = world.now_ms
    world.run_for(REPAIRED_MS)
    holder = trial.cluster.servers[_address(trial, trial.sentinels[0])]
    writes = [write for writer in writers for write in writer.writes]
    lost = [write for write in writes if not holder.has(write)]
    return Sample(
        incident=task.incident,
        seed=task.seed,
        replaced=replaced,
        recovered_ms=recovered_ms,
        unavailable_ms=unavailable_ms,
        acknowledged=len(writes),
        lost=len(lost),
        lost_on_return=sum(1 for write in lost if write.at_ms >= repaired_ms),
        lost_confirmed=sum(loss.confirmed for loss in meter.losses()),
        split_brain_ms=trial.split_brain_ms,
        false_failover=incident.harmless and replaced,
        needs_operator=recovered_ms is None and not incident.harmless and not incident.planned,
    )


@checked
def simulate_incident(plan: Plan, incident: str, *, seed: Seed = 0) -> Sample:
    """Simulate one of the INCIDENTS once. Raises KeyError for an unknown one."""
    return sample(Task(plan, incident, seed))


def _address(trial: Trial, sentinel: SimSentinel) -> Address:
    return sentinel.engine.state.masters[trial.plan.name].current_address


def _await_writes(trial: Trial, incident: Incident, began_ms: int) -> int | None:
    """Wait until another server accepts a write of a client outside the incident. Returns its time, or None."""
    world, before = trial.cluster.world, trial.master.address
    limit_ms = failover_limit_ms(trial.plan, incident)
    while world.now_ms - began_ms < limit_ms:
        world.run_for(LOOK_MS)
        for writer in trial.outside:
            last = writer.writes[-1] if writer.writes else None
            new = last is not None and last.at_ms > began_ms and last.branch != trial.branch
            if new and any(_address(trial, sentinel) != before for sentinel in trial.cluster.each_up()):
                assert last is not None
                return next(w.at_ms for w in writer.writes if w.branch == last.branch) - began_ms
    return None


def failover_limit_ms(plan: Plan, incident: Incident) -> int:
    """How long a run waits for a failover. Where no candidate could be elected or promoted at first, the next attempt
    may begin after twice the failover timeout."""
    again_ms = 0 if incident.harmless else 2 * plan.settings.failover_timeout_ms
    return plan.settings.down_after_ms + again_ms + SLACK_MS


# ---------------------------------------------------------------- all samples


@define(eq=False)
class IncidentResults:
    """All samples of a plan, by incident."""

    plan: Plan
    samples: dict[str, list[Sample]] = Factory(dict)

    def add(self, sample: Sample) -> None:
        """Add a sample."""
        self.samples.setdefault(sample.incident, []).append(sample)

    @property
    def count(self) -> int:
        """The number of samples."""
        return sum(len(samples) for samples in self.samples.values())


@checked
def recommendations(results: IncidentResults) -> Iterator[str]:
    """Advice for an operator, based on the results."""
    for name, samples in results.samples.items():
        incident, count = INCIDENTS[name], len(samples)
        dead = sum(sample.needs_operator for sample in samples)
        if dead:
            client = "client in another zone" if name == "zone cut off" else "client"
            yield f"{incident.title}: in {dead} of {count} runs no {client} could write until the fault was repaired"
        false = sum(sample.false_failover for sample in samples)
        if false:
            yield f"{incident.title}: in {false} of {count} runs the healthy master was replaced"
        refused = sum(sample.recovered_ms is None for sample in samples) if incident.planned else 0
        if refused:
            yield f"{incident.title}: in {refused} of {count} runs there was no failover"
    yield from _about_lost_writes(results)


def _about_lost_writes(results: IncidentResults) -> Iterator[str]:
    is_fenced = results.plan.min_replicas or results.plan.durable
    every = [sample for samples in results.samples.values() for sample in samples]
    worst = max(every, key=lambda s: s.lost - s.lost_on_return, default=None)
    if worst is not None and worst.lost > worst.lost_on_return:
        title, count = INCIDENTS[worst.incident].title, worst.lost - worst.lost_on_return
        cut_off = worst.incident in ("cut off", "zone cut off")
        reducible = cut_off and not is_fenced
        advice = ". min-replicas-to-write limits this loss: try --min-replicas 1" if reducible else ""
        yield f"{title}: up to {count} of {worst.acknowledged} acknowledged writes were lost{advice}"
    worst = max(every, key=lambda s: s.lost_on_return, default=None)
    if worst is not None and worst.lost_on_return:
        advice = (
            ""
            if results.plan.min_replicas or results.plan.durable
            else ". min-replicas-to-write also helps: try --min-replicas 1"
        )
        yield (
            f"{INCIDENTS[worst.incident].title}: up to {worst.lost_on_return} writes were lost after the repair, "
            "because a restarted sentinel reports the old master until it learns of the failover. "
            f"Start the old master last{advice}"
        )
