"""``trio-sentinel switchover`` says "no acknowledged write was lost". Is that true?"""

from __future__ import annotations

from collections.abc import Iterator

from tests.lab.hosts.records import Claim, Records

NO_LOSS = "no acknowledged write was lost"


def lost_despite(claim: Claim, records: Records) -> list[int] | None:
    """The writes that the old master acknowledged and kept, and that the new one lacked when it was first seen as a
    master. None if it was not seen in time, because another fault hit it."""
    own = [look for look in records.servers if look.server == claim.new and look.run_id]
    before = [look for look in own if look.at < claim.at and look.role != "master"]
    after = next((look for look in own if before and look.at > before[-1].at and look.role == "master"), None)
    if after is None or after.run_id != before[-1].run_id:
        return None
    old = [look for look in records.servers if look.server == claim.old and look.role == "master"]
    last = next((look for look in reversed(old) if look.at < after.at), None)
    if last is None:
        return None
    acknowledged = (
        write
        for write in records.writes
        if last.has(write.number) or (write.server == claim.old and last.asked_at < write.sent_at < write.at < claim.at)
    )
    return [write.number for write in acknowledged if not after.has(write.number)]


def findings(records: Records) -> Iterator[tuple[bool, str]]:
    """Each false claim, and a line with the totals; with whether it is wrong."""
    checked = [(claim, lost) for claim in records.claims if (lost := lost_despite(claim, records)) is not None]
    for claim, lost in checked:
        if lost:
            where = f"the switchover from {claim.old} to {claim.new} at {claim.at - records.changes[0].at:.1f} s"
            yield True, f'{where} lost {len(lost)} writes, and said "{NO_LOSS}"'
    if records.claims:
        yield False, f'"{NO_LOSS}": {len(checked)} of {len(records.claims)} claims could be checked'
