"""Judges each promotion that no operator requested, by what the servers had just before it."""

from __future__ import annotations

import enum
from collections.abc import Iterator

from attrs import frozen

from trio_sentinel.model.values import Address
from trio_sentinel.sim.meter.records import JUST_BACK, Promotion, Record, ServerState


class Flaw(enum.Enum):
    """What can be wrong with a promotion. Sentinels need a moment to see a server that has returned, so that case is
    counted separately."""

    HEALTHY_MASTER = "a healthy master with all writes was replaced"
    RETURNED_MASTER = "a master with all writes was replaced within a second of its return"
    BETTER_SERVER = "a server was promoted while another had all its writes and more"
    RETURNED_SERVER = "the same, within a second of that server's return"


@frozen(kw_only=True)
class FlawedPromotion:
    """One flaw of one promotion."""

    flaw: Flaw
    at_ms: int
    promoted: Address
    passed_over: Address
    remarks: tuple[str, ...]
    """What may have kept sentinels from using the other server."""


def flawed_promotions(record: Record) -> Iterator[FlawedPromotion]:
    """Only acknowledged writes count."""
    acknowledged = sum(1 << write.number for write in record.writes if write.acknowledged)
    for promotion in record.promotions:
        for flaw, other in _flaws(promotion, acknowledged):
            yield FlawedPromotion(
                flaw=flaw,
                at_ms=promotion.before.at_ms,
                promoted=promotion.promoted,
                passed_over=other.address,
                remarks=other.remarks,
            )


def _flaws(promotion: Promotion, acknowledged: int) -> Iterator[tuple[Flaw, ServerState]]:
    servers = promotion.before.servers
    writes = {address: server.writes & acknowledged for address, server in servers.items()}
    others = [one for one in servers.values() if one.reachable and one.serves and one.address != promotion.promoted]
    has = writes[promotion.promoted]
    for other in others:
        its, is_back = writes[other.address], JUST_BACK in other.remarks
        is_complete = all(writes[one.address] & ~its == 0 for one in servers.values() if one.reachable)
        if other.address == promotion.replaced and other.is_master and is_complete:
            yield Flaw.RETURNED_MASTER if is_back else Flaw.HEALTHY_MASTER, other
        if has & ~its == 0 and its != has:
            yield Flaw.RETURNED_SERVER if is_back else Flaw.BETTER_SERVER, other
