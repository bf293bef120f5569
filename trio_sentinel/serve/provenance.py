"""How the provenance of a server's data changes (``model/records/provenance.py``). Pure, and run by the simulator too.

| event | provenance |
|---|---|
| a start without data | a new deployment, unless the server copies a master before it becomes one |
| a restore, or ``force-master.signal`` | a new deployment that replaces all earlier ones |
| a replica has a link to its master | the master's |
| a promotion | the next epoch. It is stored only once a replica follows, so failed promotions do not add up |
| a promotion of data of unknown provenance | as for a restore |
"""

from __future__ import annotations

from attrs import evolve, frozen

from trio_sentinel.model.records.provenance import UNRECORDED, Provenance


@frozen(kw_only=True)
class Claim:
    """What `serve` claims about the data of one process."""

    stored: Provenance | None
    """For the next start. None: whatever data it has by then came from a master whose provenance was not read."""
    reported: Provenance | None
    """In the title."""
    is_master: bool = False


def starting(
    stored: Provenance | None, *, has_files: bool, has_keys: bool, is_master: bool, is_forced: bool, now_us: int
) -> Claim:
    """`stored` is `UNRECORDED` if there is no record. A file without keys keeps its provenance: FLUSHALL is a write."""
    if is_forced:
        stored = _replacing(stored, now_us)
    elif not (has_keys or (has_files and stored not in (None, UNRECORDED))):
        return Claim(stored=None, reported=Provenance(now_us), is_master=is_master)
    return Claim(stored=stored, reported=stored, is_master=is_master)


def as_master(claim: Claim, *, has_copied: bool, is_followed: bool, now_us: int) -> Claim:
    """The server is a master. `has_copied`: it was in another master's stream before its promotion."""
    stored, reported = claim.stored, claim.reported
    if stored is None and reported is not None and (claim.is_master or not has_copied):
        stored = reported
    elif stored is None or stored == UNRECORDED:
        stored = reported = _replacing(reported, now_us)
    elif not claim.is_master:
        reported = stored._replace(epoch=stored.epoch + 1)
    return Claim(stored=reported if is_followed else stored, reported=reported, is_master=True)


def as_replica(claim: Claim) -> Claim:
    """The server is a replica, or detached."""
    return evolve(claim, reported=claim.stored or claim.reported, is_master=False)


def linked(claim: Claim, master: Provenance | None) -> Claim:
    """The server has the stream of a master with this provenance. Under one that reports none, its own gets stale."""
    if master in (None, UNRECORDED):
        master = UNRECORDED if claim.stored == UNRECORDED else None
    return Claim(stored=master, reported=master)


def _replacing(before: Provenance | None, now_us: int) -> Provenance:
    """It is later than the server's own even if the clock was set back."""
    return Provenance(max(now_us, 1 + (before or UNRECORDED).deployment), replaces=True)
