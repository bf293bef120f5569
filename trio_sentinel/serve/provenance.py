"""How the provenance of a server's data changes (``model/records/provenance.py``). Pure, and run by the simulator too.

| event | provenance |
|---|---|
| a start without data | a new deployment, unless the server copies a master before it becomes one |
| a restore, a rescue, or ``force-master.signal`` | a new deployment that replaces all earlier ones |
| a master has passed the check | the master's. An empty server waits for the link, or it could pass for a copy |
| that master's data never arrives | the former one again: immediately in memory, and at the next start for the files |
| a promotion | the next epoch. It is stored only once a replica follows, so failed promotions do not add up |
| a promotion of data from a master whose provenance was not read | as for a restore, or its replicas would refuse it |
"""

from __future__ import annotations

from typing import Final, NamedTuple

from attrs import evolve, frozen

from trio_sentinel.model.records.provenance import ID_CHARS, KEPT_PROMOTIONS, UNRECORDED, Provenance
from trio_sentinel.model.values import Address
from trio_sentinel.serve.control import Extent

SETTLED_US: Final = 5_000_000
"""By then each replica that has followed a master has recorded its provenance."""
FOLLOWING_LAG_S: Final = 2
"""A replica with a higher lag does not follow. A master lists it until ``repl-timeout``, but a partition may have kept
it from reading the provenance."""
_ID_MODULUS: Final = 65521
"""The largest prime with `ID_CHARS` hex digits, so that a coarse clock gives different IDs too."""


class Awaited(NamedTuple):
    """A master whose provenance the server has taken, although it does not have its data yet."""

    master: Address
    former: Provenance


class Former(NamedTuple):
    """The provenance of files that do not have a master's data yet, and the end of their newest incremental file."""

    provenance: Provenance
    name: str
    size: int


@frozen(kw_only=True)
class Claim:
    """What `serve` claims about the data of one process."""

    stored: Provenance | None
    """For the next start. None: whatever data it has by then came from a master whose provenance was not read."""
    reported: Provenance | None
    """In the title."""
    is_master: bool = False
    followed_since_us: int | None = None
    awaited: Awaited | None = None


def of_files(
    stored: Provenance | None, former: Former | None, extent: Extent | None, *, has_only_reads: bool = False
) -> Provenance | None:
    """What the records mean at a start. A master's data comes as a new incremental file, or makes that longer.
    `has_only_reads`: all that follows the recorded end is like PFCOUNT, which a replica appends by itself."""
    if former is None or extent is None or extent.name != former.name:
        return stored
    return former.provenance if extent.size <= former.size or has_only_reads else stored


def former_of(
    recorded: Former | None, before: Claim, after: Claim, extent: Extent | None, *, awaits_rewrite: bool
) -> Former | None:
    """What to record with `after`. The files lack a master's data while that is awaited, and after a snapshot until
    they are rewritten. Before it arrives only the server changes them, as by a rewrite, so the record follows that."""
    if extent is None or not (after.awaited or awaits_rewrite):
        return None
    if recorded is not None:
        return Former(recorded.provenance, extent.name, extent.size) if after.awaited else recorded
    if after.is_master or before.stored is None or after.stored is None or before.stored[:3] == after.stored[:3]:
        return None
    return Former(before.stored, extent.name, extent.size)


def has_had_other_masters(stored: Provenance | None) -> bool:
    """Whether this data may have been copied from another master. That one can have more of it under the same
    provenance, so the check before an overwrite would not protect it from this server. Data of unknown provenance would
    even replace all other. A replacement begins at epoch 0 again, and is settled once replicas have copied it."""
    return stored is None or stored.epoch > 0 or (stored.replaces and stored.is_settled)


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
    elif stored is None or reported is None:
        stored = reported = _replacing(reported, now_us)
    elif not claim.is_master or reported == UNRECORDED:
        reported = _promoted(stored, now_us)
    if not is_followed:
        return Claim(stored=stored, reported=reported, is_master=True)
    since_us = claim.followed_since_us or now_us
    reported = reported._replace(is_settled=reported.is_settled or now_us - since_us >= SETTLED_US)
    return Claim(stored=reported, reported=reported, is_master=True, followed_since_us=since_us)


def rescued(claim: Claim, now_us: int) -> Claim:
    """The server has become the master by a rescue."""
    chosen = _replacing(claim.reported, now_us)
    return Claim(stored=chosen, reported=chosen, is_master=True)


def is_replacement(claim: Claim) -> bool:
    """Whether the claim is already what a rescue makes it."""
    return claim.reported is not None and claim.reported.replaces and claim.reported.epoch == 0


def as_replica(claim: Claim, *, has_copied: bool = False) -> Claim:
    """The server is a replica, or detached. Once it `has_copied` a master, it is no longer a new deployment."""
    reported = claim.stored or (None if has_copied else claim.reported)
    return Claim(stored=claim.stored, reported=reported, awaited=claim.awaited)


def following(claim: Claim, master: Address | None, *, has_received: bool) -> Claim:
    """The server has this master now, and may have received a master's data since the last look. If it has left the
    awaited one without, it must not pass for a copy of that."""
    if has_received or claim.awaited is None:
        return evolve(claim, awaited=None)
    former = claim.awaited.former
    return claim if master == claim.awaited.master else Claim(stored=former, reported=former)


def attached(claim: Claim, address: Address, master: Provenance | None) -> Claim:
    """A master with this provenance has passed the check, and its data may arrive at any moment. If the record came
    only after the data, a crash in between would make the server look like an older copy. The promotion is
    not settled for this server until it has a link."""
    if claim.stored is None or master is None or master[:3] == claim.stored[:3]:
        return claim
    coming = master._replace(is_settled=False)
    former = claim.stored if claim.awaited is None else claim.awaited.former
    return Claim(stored=coming, reported=coming, awaited=Awaited(address, former))


def linked(claim: Claim, master: Provenance | None) -> Claim:
    """The server has the stream of a master with this provenance. Under one that reports none, its own gets stale."""
    if master is None and claim.stored == UNRECORDED:
        return claim
    return Claim(stored=master, reported=master)


def _promoted(before: Provenance, now_us: int) -> Provenance:
    promotions = f"{before.promotions}{now_us % _ID_MODULUS:0{ID_CHARS}x}"[-ID_CHARS * KEPT_PROMOTIONS :]
    return before._replace(epoch=before.epoch + 1, promotions=promotions, is_settled=False)


def _replacing(before: Provenance | None, now_us: int) -> Provenance:
    """It is later than the server's own even if the clock was set back."""
    return Provenance(max(now_us, 1 + (before or UNRECORDED).deployment), replaces=True)
