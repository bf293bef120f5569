"""One cause and one next step for a master. Every other reason becomes a detail.

``outage.py`` derives them from the state while clients cannot write. At other times the cause is the first reason that
does not merely follow from another one. That needs only the reasons, so it also works for the merged reports of
``status``, and for Redis Sentinel.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model.diagnosis.steps import NextStep, step_of
from trio_sentinel.model.reasons.reason import LOGIN, Code, Reason, lowered, noted
from trio_sentinel.model.reasons.wording import Note


def codes(*rows: Code) -> frozenset[str]:
    """The codes of these rows."""
    return frozenset(row.code for row in rows)


ROOTS: Final = LOGIN | codes(
    Code.DATA_CONFLICT,
    Code.SAYS_MASTER,
    Code.CUT_LINK,
    Code.REACHES_NOBODY,
    Code.NAME_UNRESOLVED,
    Code.HOSTS_LOST,
    Code.DATA_DISK_FULL,
    Code.SLOW_DISK,
)
"""These come first: they lose writes now, or make healthy servers and sentinels look dead."""
LIMITS: Final = codes(Code.MAXCLIENTS, Code.MAXMEMORY)
"""These come even before them: a master at such a limit refuses clients now."""
OF_REPLICAS: Final = codes(
    Code.NO_GOOD_REPLICA, Code.MISSING_REPLICA, Code.NO_SPARE_REPLICA, Code.NOT_WRITABLE, Code.NOT_REPLICATED
)
OF_SENTINELS: Final = codes(Code.NO_MAJORITY, Code.NO_QUORUM, Code.NO_SPARE_SENTINEL)
"""These only count the members that have a problem, so that problem is the cause."""
TEMPORARY: Final = codes(
    Code.AWAITS_DATA,
    Code.COPYING,
    Code.ITS_TURN,
    Code.OTHER_ELECTIONS,
    Code.RECENT_ATTEMPT,
    Code.STUCK_LEADER,
    Code.TILT,
    Code.VOTED_FOR_ANOTHER,
)
"""These blockers end without an operator."""
NO_WRITES: Final = LIMITS | codes(Code.LOADING, Code.NOT_WRITABLE)
"""A master with these problems answers, and serves no new writer."""
ON_PURPOSE: Final = codes(Code.PRIORITY_ZERO, Code.DRAINED, Code.ZONE_EXCLUDED)
"""Why a replica may not be promoted, by order of an operator."""
PROMISES: Final = TEMPORARY - codes(Code.TILT)
"""These announce an election, which an operator has to make possible first."""


class Diagnosis(Struct, frozen=True, kw_only=True):
    """The one cause of what is wrong with a master, and the one next step."""

    cause: Reason
    """It has no hint."""
    step: str
    command: str = ""
    fallback: str = ""
    """What to do if `step` is impossible. It says what can be lost."""
    fallback_command: str = ""
    last_resort: str = ""
    """What to do if hosts are lost for good. Only a person can know that."""
    last_resort_command: str = ""
    details: tuple[Reason, ...] = ()
    """The other reasons. Only one that needs a repair of its own has a hint, and none does in an incident."""
    outage: bool = False
    """Whether clients cannot write, as far as this sentinel can tell."""
    minority: bool = False
    """Whether it reaches no majority, so that all of this may be out of date."""
    needs_operator: bool = True
    """If not, `step` is to wait."""

    @property
    def is_incident(self) -> bool:
        """Whether `step` is the only advice to show."""
        return self.outage or self.minority


def diagnosis(cause: Reason, next_step: NextStep, fallback: NextStep | None = None) -> Diagnosis:
    """A cause with its step."""
    return Diagnosis(
        cause=replace(cause, hint=""),
        step=next_step.text,
        command=next_step.command,
        fallback="" if fallback is None else fallback.text,
        fallback_command="" if fallback is None else fallback.command,
        needs_operator=next_step.needs_operator,
    )


def at(address: str, reasons: Iterable[Reason]) -> list[Reason]:
    """The reasons of one replica or sentinel, each with that address."""
    return [noted(replace(one, text=lowered(one.text)), Note.AT, address=address) for one in reasons]


def first_cause(of_master: Sequence[Reason], replicas: Sequence[Reason], sentinels: Sequence[Reason]) -> Reason | None:
    """The reason to act on. `of_master` begins with those that block a failover. One without a hint has a neighbour
    that says what to do."""
    replicas = sorted(replicas, key=lambda one: (one.code in ON_PURPOSE, not one.hint))
    sentinels = sorted(sentinels, key=lambda one: not one.hint)
    if backup := next((one for one in of_master if one.code == Code.NOT_RESTORED.code), None):
        # The step for a pause is to resume, but the restore that it was made for has to be repeated first.
        of_master = [
            noted(one, Note.RESTORE_FIRST, backup=backup.text, remedy=backup.hint)
            if one.code == Code.PAUSED.code
            else one
            for one in of_master
        ]
    roots = (one for wanted in (LIMITS, ROOTS) for one in of_master if one.code in wanted)
    unwanted = (one for one in (*replicas, *sentinels) if one.code not in ON_PURPOSE)
    found = next(iter([*roots, *sorted(of_master, key=lambda one: not one.hint), *unwanted]), None)
    if found is None:
        return None
    members = replicas if found.code in OF_REPLICAS else sentinels if found.code in OF_SENTINELS else ()
    found = next(iter(members), found)
    return next((host for host, pair in _lost_hosts(replicas, sentinels) if found in pair), found)


def _lost_hosts(replicas: Sequence[Reason], sentinels: Sequence[Reason]) -> Iterator[tuple[Reason, tuple[Reason, ...]]]:
    """One reason for a server and a sentinel that are down on the same host, with the two that it stands for."""
    for server in (one for one in replicas if one.code == Code.REPLICA_DOWN.code and "step" in one.fields):
        for sentinel in (one for one in sentinels if one.code == Code.SENTINEL_DOWN.code):
            here, there, silent = server.fields["address"], sentinel.fields["address"], server.fields["silent"]
            if here.rpartition(":")[0] == there.rpartition(":")[0]:
                yield (
                    noted(server, Note.WITH_ITS_SENTINEL, address=here, sentinel=there, silent=silent),
                    (server, sentinel),
                )


def from_hint(cause: Reason) -> Diagnosis:
    """The diagnosis whose step is the hint of its cause."""
    return diagnosis(cause, step_of(cause))


def with_details(found: Diagnosis, reasons: Iterable[Reason]) -> Diagnosis:
    """`found` with those of `reasons` that add something to its cause."""
    left_out = {found.cause.code} if found.is_incident else set()
    if found.is_incident and found.needs_operator:
        left_out |= PROMISES | OF_SENTINELS if found.minority else PROMISES
    details = [
        replace(one, hint="") if found.is_incident or one.code in OF_REPLICAS | OF_SENTINELS else one
        for one in reasons
        if one.code not in left_out and _subject(one) != _subject(found.cause)
    ]
    return replace(found, details=tuple(dict.fromkeys(details)))


def _subject(reason: Reason) -> tuple[str, str]:
    return reason.code, reason.fields.get("address", reason.text)
