"""The comparison of the servers that a sentinel monitors, by what it has last heard from them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.observations import ServerObservation, lag_bytes, reported_lag_bytes
from trio_sentinel.model.reasons.reason import Code, Reason, because, length
from trio_sentinel.model.records.profile import UNKNOWN, Profile, read_profile
from trio_sentinel.model.servers.comparison import rules
from trio_sentinel.model.servers.comparison.rules import Difference
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address

IN_FLIGHT_MS: Final = 1000
"""What the master writes in this time does not count as replication lag."""
LOOP_MS: Final = 300_000
LOOP_SYNCS: Final = 3
"""This many full resynchronisations for each replica within `LOOP_MS` are a loop."""
MAX_VERSIONS: Final = 8
MAX_WITH_USERS: Final = 16
"""With more replicas, users are not read: anybody who can write to a server can announce a thousand."""


def profile_of(observed: ServerObservation) -> Profile:
    """The profile in the last INFO of a server of ours. Each INFO is parsed at most once."""
    if observed.foreign_reason:
        return UNKNOWN
    if observed.profile is None:
        observed.profile = read_profile(observed.info_text)
    return observed.profile


def differences(s: Situation, master: Master, address: Address) -> list[Difference]:
    """How the replica at `address` differs from its master, the worst first."""
    at_master, observed = s.server(master), s.server(master, address)
    wanted, its = profile_of(at_master), profile_of(observed)
    if observed.rejected_before:
        its = replace(its, rejected=its.rejected + observed.rejected_before)
    lag = 0 if master.s_down or not observed.master_link_up else _lasting_lag(at_master, observed)
    users = at_master.users, observed.users
    return rules.compare(wanted, its, lag_bytes=lag, users=users, is_durable=s.confirmations(master) > 0)


def risks(s: Situation, master: Master, address: Address) -> list[Reason]:
    """Why a promotion of this replica would lose or refuse writes."""
    return [one.reason for one in differences(s, master, address) if one.severity == "unsafe"]


def stranded(s: Situation, master: Master, new: Address) -> list[Address]:
    """The servers, with the present master, whose version could not replicate `new`."""
    version = profile_of(s.server(master, new)).version
    if version is None:
        return []
    others = ((one, profile_of(s.server(master, one)).version) for one in (master.address, *master.replicas))
    return [one for one, its in others if its is not None and not its.can_follow(version)]


def stranded_counts(s: Situation, master: Master) -> dict[Address, int]:
    """The length of `stranded` for each replica. Its cost grows with the number of versions, not with that of pairs."""
    versions = {one: profile_of(s.server(master, one)).version for one in (master.address, *master.replicas)}
    common = Counter(filter(None, versions.values())).most_common(MAX_VERSIONS)
    return {
        one: 0 if new is None else sum(count for its, count in common if not its.can_follow(new))
        for one, new in versions.items()
    }


def missing_keys(s: Situation, master: Master, address: Address) -> Reason | None:
    """For a replica that has caught up with a paused master: whether it lacks keys all the same. Neither of them
    expires or evicts any during the pause, so the counts must be equal."""
    wanted, its = s.server(master).keys, s.server(master, address).keys
    return None if wanted is None or its is None or its >= wanted else because(Code.FEWER_KEYS, its=its, wanted=wanted)


def not_compared(s: Situation, master: Master) -> Iterator[Reason]:
    """What is left out of the comparison, and why."""
    at_master, replicas = s.server(master), [s.server(master, one) for one in master.replicas]
    wanted, user = profile_of(at_master), master.settings.auth_user or "default"
    known = [its for its in map(profile_of, replicas) if its is not UNKNOWN]
    if wanted is UNKNOWN or not known:
        return
    if len(replicas) > MAX_WITH_USERS:
        yield because(Code.TOO_MANY_FOR_USERS, limit=MAX_WITH_USERS)
    elif any(one.hides_users for one in (at_master, *replicas)):
        yield because(Code.NOT_COMPARED, user=user)
    if (unreported := rules.not_reported(wanted, known)) is not None:
        yield unreported


def _lasting_lag(at_master: ServerObservation, observed: ServerObservation) -> int:
    """The replication lag, without what the master wrote between the replica's INFO and its own."""
    lag, now, before = lag_bytes(at_master, observed), at_master.data, at_master.earlier_data
    if not lag or now is None or before is None or not before.point.replid == now.point.replid == observed.replid:
        return 0
    if (reported_lag_bytes(at_master, observed) or 0) <= rules.LAG_BYTES:
        return 0
    gap_ms = max(0, now.at_ms - (observed.info_at_ms or 0)) + IN_FLIGHT_MS
    written = now.point.offset - before.point.offset
    return lag if lag - written * gap_ms // max(1, now.at_ms - before.at_ms) > rules.LAG_BYTES else 0


# ---------------------------------------------------------------- resynchronisation loops


def resync_loop(s: Situation, master: Master) -> Reason | None:
    """Whether the master keeps serving full resynchronisations, while a replica still has no link."""
    samples = s.server(master).full_syncs
    if len(samples) < 2:
        return None
    before = [count for at_ms, count in samples if s.now_ms - at_ms > LOOP_MS] or [samples[0][1]]
    count = samples[-1][1] - before[-1]
    unlinked = any(not (one.s_down or s.server(master, one.address).master_link_up) for one in master.replicas.values())
    if unlinked and count >= LOOP_SYNCS * len(master.replicas):
        return because(Code.RESYNC_LOOP, count=count, period=length(LOOP_MS))
    return None
