"""The rules of ``simulate`` that need no simulation: what is wrong with a deployment that is only planned."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from attrs import frozen

from trio_sentinel.model.diagnosis.quorum import Fit, fit
from trio_sentinel.model.majorities import majority, votes_needed
from trio_sentinel.model.reasons.wording import Caution, Phrase
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.terminal import counted

LONG_DOWN_AFTER_MS = 120_000
"""Four times the default. A longer wait for a failover is probably a mistake."""


@frozen(kw_only=True)
class Layout:
    """One master, its replicas and its sentinels, and the zone of each. Lengths in ms."""

    settings: MasterSettings
    servers: tuple[int, ...] = (0, 0, 0)
    """The zone of each server; the first is the master."""
    sentinels: tuple[int, ...] = (0, 0, 0)
    """The zone of each sentinel."""
    latency_ms: tuple[int, int] = (0, 2)
    zone_latency_ms: int = 0
    """Additional one-way latency between zones."""
    min_replicas: int = 0
    """``min-replicas-to-write`` of the servers."""

    @property
    def zones(self) -> tuple[int, ...]:
        """All zones, in order."""
        return tuple(sorted({*self.servers, *self.sentinels}))

    @property
    def majority(self) -> int:
        """More than half of the sentinels."""
        return majority(len(self.sentinels))

    @property
    def votes_needed(self) -> int:
        """The votes a leader needs: a majority, and at least the quorum."""
        return votes_needed(len(self.sentinels), self.settings.quorum)


def warnings(plan: Layout) -> Iterator[str]:
    """Warnings about a plan, worst first."""
    yield from _about_votes(plan)
    yield from _about_servers(plan)
    yield from _about_zones(plan)
    yield from _about_times(plan)


def _about_votes(plan: Layout) -> Iterator[str]:
    quorum, count = plan.settings.quorum, len(plan.sentinels)
    spare = count - plan.majority
    if count <= 2:
        yield Caution.ONE_SENTINEL() if count == 1 else Caution.TWO_SENTINELS()
    elif count % 2 == 0:
        yield Caution.EVEN_SENTINELS(count=count, spare=spare, fewer=count - 1)
    match fit(quorum, count):
        case Fit.TOO_HIGH:
            yield Caution.QUORUM_TOO_HIGH(quorum=quorum, sentinels=counted(count, "sentinel"))
        case Fit.ABOVE_MAJORITY:
            yield Caution.QUORUM_ABOVE_MAJORITY(
                quorum=quorum,
                count=count,
                spare=count - quorum or Phrase.NONE(),
                majority=plan.majority,
                most_spare=spare,
            )
        case Fit.SINGLE:
            yield Caution.QUORUM_ONE(majority=plan.majority)


def _about_servers(plan: Layout) -> Iterator[str]:
    replicas, wanted = len(plan.servers) - 1, plan.min_replicas
    if replicas <= 1:
        yield Caution.ONE_REPLICA() if replicas else Caution.NO_REPLICA()
    if replicas and not wanted:
        yield Caution.NO_MIN_REPLICAS()
    if wanted and wanted >= replicas:
        caution = Caution.MIN_REPLICAS_TOO_HIGH if wanted > replicas else Caution.MIN_REPLICAS_ALL
        yield caution(wanted=wanted, replicas=counted(replicas, "replica"))
    if plan.settings.parallel_syncs >= replicas - 1 > 1:
        yield Caution.PARALLEL_SYNCS(syncs=plan.settings.parallel_syncs, others=replicas - 1)


def _about_zones(plan: Layout) -> Iterator[str]:
    if len(plan.zones) == 1:
        return
    by_zone = Counter(plan.sentinels)
    if len(by_zone) == 1:
        yield Caution.SENTINELS_IN_ONE_ZONE(zone=plan.sentinels[0] + 1)
    else:
        for zone, number in sorted(by_zone.items()):
            if (left := len(plan.sentinels) - number) < plan.votes_needed:
                votes = counted(plan.votes_needed, "vote")
                yield Caution.ZONE_HAS_THE_VOTES(zone=zone + 1, are_sentinels=_are(left, "sentinel"), votes=votes)
    if len(set(plan.servers)) == 1:
        yield Caution.SERVERS_IN_ONE_ZONE(zone=plan.servers[0] + 1)
    else:
        yield from _about_replicas_in_zones(plan)


def _about_replicas_in_zones(plan: Layout) -> Iterator[str]:
    """What ``min-replicas-to-write`` means when a zone is lost or partitioned."""
    wanted, servers, master_zone = plan.min_replicas, Counter(plan.servers), plan.servers[0]
    replicas = len(plan.servers) - 1
    if not wanted or wanted >= replicas:
        return
    for zone, number in sorted(servers.items()):
        if (left := replicas - number) < wanted:
            rest = counted(left, "replica") if left else Phrase.NO_REPLICAS()
            yield Caution.ZONE_HAS_THE_REPLICAS(
                zone=zone + 1, are_servers=_are(left + 1, "server"), replicas=rest, wanted=wanted
            )
    if (beside := servers[master_zone] - 1) >= wanted:
        yield Caution.ZONE_WRITES_ALONE(zone=master_zone + 1, replicas=counted(beside, "replica"), wanted=wanted)


def _are(number: int, what: str) -> str:
    """Such as: is 1 sentinel."""
    return f"{'is' if number == 1 else 'are'} {counted(number, what)}"


def _about_times(plan: Layout) -> Iterator[str]:
    down_after_ms, timeout_ms = plan.settings.down_after_ms, plan.settings.failover_timeout_ms
    round_trip_ms = 2 * (plan.latency_ms[1] + (plan.zone_latency_ms if len(plan.zones) > 1 else 0))
    if down_after_ms <= 2 * round_trip_ms:
        yield Caution.DOWN_AFTER_WITHIN_LATENCY(ms=down_after_ms, trips_ms=2 * round_trip_ms)
    elif down_after_ms < 1000:
        yield Caution.DOWN_AFTER_SHORT(ms=down_after_ms)
    elif down_after_ms > LONG_DOWN_AFTER_MS:
        yield Caution.DOWN_AFTER_LONG(ms=down_after_ms, seconds=down_after_ms // 1000)
    if timeout_ms <= 2 * round_trip_ms:
        yield Caution.TIMEOUT_WITHIN_LATENCY(ms=timeout_ms, trips_ms=2 * round_trip_ms)
    elif timeout_ms < 2 * down_after_ms:
        yield Caution.TIMEOUT_SHORT(ms=timeout_ms, down_after_ms=down_after_ms)
