"""The status documents of several sentinels, merged into one. The rules are in ``model/diagnosis``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import chain
from typing import Final

import attrs
from attrs import Factory, frozen
from msgspec import field
from msgspec.structs import replace

from trio_sentinel.model.diagnosis import causes, outage, partitions, quorum
from trio_sentinel.model.diagnosis.steps import NextStep
from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.reasons.reason import Code, Reason, because, can_vote, noted
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.reports.certificates import CertificateReport
from trio_sentinel.reports.history import FailoverRecord
from trio_sentinel.reports.losses import best_losses, located
from trio_sentinel.reports.rivals import View, left_behind, with_rivals
from trio_sentinel.reports.status import MasterReport, OwnReport, SentinelReport, StatusReport, diagnosed, with_writable
from trio_sentinel.reports.viewpoints import viewpoint, with_all_problems

UNREACHABLE: Final = causes.codes(Code.TIMEOUT, Code.NETWORK, Code.NO_NAME)


@frozen(kw_only=True)
class NamedMaster:
    """A master that a sentinel names differently from the first one."""

    name: str
    address: str | None
    """None: this sentinel does not watch it."""


@frozen(kw_only=True)
class AskedSentinel:
    """What one of the other sentinels answered."""

    address: str
    id: str | None = None
    answers: bool
    reason: Reason | None = None
    """Why there is no answer."""
    differs: tuple[NamedMaster, ...] = ()
    """The masters for which it names another address."""
    problems: tuple[Reason, ...] = ()
    """What keeps it from doing its part, as it reports itself. Other sentinels do not see that."""
    certificates: tuple[CertificateReport, ...] = ()
    version: str = ""
    """As in `OwnReport`; empty without an answer."""


@frozen(kw_only=True)
class Answer:
    """What one of the other sentinels says, with its address for each master."""

    asked: AskedSentinel
    masters: Mapping[str, str] = Factory(dict)
    quorums: Mapping[str, str] = Factory(dict)
    """Its quorum for each master."""
    reports: Mapping[str, MasterReport] = Factory(dict)
    """All that it knows of each master."""


class ClusterReport(StatusReport, frozen=True, kw_only=True):
    """The status of the sentinel that was asked first, and what the others say."""

    asked: tuple[AskedSentinel, ...] = ()
    where: str = ""
    """How the first one was reached."""
    client_certificates: tuple[CertificateReport, ...] = ()
    """Those with which the command has connected."""
    majority_at: dict[str, str] = field(default_factory=dict)
    """For each master for which the first one reaches no majority: a sentinel that does, if one has answered."""
    diagnosed_at: dict[str, str] = field(default_factory=dict)
    """For each master whose incident another sentinel knows best: that one. The next step is for it."""


def compared(report: StatusReport, answers: Sequence[Answer]) -> ClusterReport:
    """What all of them know together. So the answer does not depend on the sentinel that is asked."""
    own = {master.name: str(master.quorum) for master in report.masters}
    quorums = {report.sentinel.address: own, **{one.asked.address: one.quorums for one in answers}}
    masters = tuple(_with_quorums(_with_reports(report, master, answers), quorums) for master in report.masters)
    asked = tuple(attrs.evolve(one.asked, differs=tuple(_differs(report, one))) for one in answers)
    by_id = {one.asked.id: one.masters for one in answers if one.asked.answers and one.asked.id is not None}
    by_id[report.sentinel.id] = {master.name: master.address for master in report.masters}
    said = [(report.sentinel.id, report.sentinel.problems), *((one.asked.id, one.asked.problems) for one in answers)]
    unable = {run_id for run_id, problems in said if not can_vote(problems)}
    masters = tuple(_with_votes(_with_opinions(report, master, by_id), unable) for master in masters)
    masters = tuple(_rediagnosed(master, report.sentinel, asked) for master in masters)
    masters = tuple(with_rivals(master, _views(report, master.name, answers)) for master in masters)
    return ClusterReport(
        sentinel=report.sentinel,
        masters=tuple(map(with_writable, masters)),
        diagnosed_at=dict(_diagnosed_at(report, answers)),
        strangers=report.strangers,
        standing_orders=report.standing_orders,
        asked=asked,
        majority_at=dict(_majority_at(report, answers)),
    )


def is_alone(asked: Sequence[AskedSentinel]) -> bool:
    """Whether no other sentinel answers here. A host that refuses a connection or a password is reached."""
    silent = [one for one in asked if not one.answers and (one.reason is None or one.reason.code in UNREACHABLE)]
    return len(silent) == len(asked) > 0


def _rediagnosed(master: MasterReport, first: OwnReport, asked: Sequence[AskedSentinel]) -> MasterReport:
    """The diagnosis of a merged report. Only one sentinel's state can explain an outage, so that diagnosis stays."""
    own = [(first.address, first.problems), *((one.address, one.problems) for one in asked)]
    of_sentinels = [why for address, problems in own for why in causes.at(address, problems)]
    found = master.diagnosis
    if found is None and master.next_step:  # from an older sentinel
        found = diagnosed(master, None).diagnosis
        step = NextStep(master.next_step, master.next_command)
        found = found and replace(causes.diagnosis(found.cause, step), outage=True)
    if found is not None and found.cause.code == Code.OVERDUE.code:  # its step is this very comparison
        unable = (why for why in of_sentinels if not can_vote([why]))
        cause = next(chain(unable, (why for why in master.problems if why.code in causes.ROOTS)), None)
        found = found if cause is None else replace(causes.from_hint(cause), outage=True)
    has_lost_hosts = any(one.code == Code.HOSTS_LOST.code for one in master.problems)
    if is_alone(asked) and not has_lost_hosts and not (found is not None and found.minority):
        is_down = master.state in ("sdown", "odown") or (found is not None and found.outage)
        found = outage.from_minority(because(Code.NOBODY_ELSE), [one.address for one in asked], outage=is_down)
        if all(one.reason is not None and one.reason.code == Code.NO_NAME.code for one in asked):
            found = outage.from_dns([one.address.rpartition(":")[0] for one in asked], outage=is_down)
    return diagnosed(master, found if found is not None and found.is_incident else None, of_sentinels)


def _majority_at(report: StatusReport, answers: Sequence[Answer]) -> Iterator[tuple[str, str]]:
    for name in (master.name for master in report.masters if not master.reaches_majority):
        others = [one.asked.address for one in answers if name in one.reports and one.reports[name].reaches_majority]
        if others:
            yield name, min(others)


def _diagnosed_at(report: StatusReport, answers: Sequence[Answer]) -> Iterator[tuple[str, str]]:
    for master in report.masters:
        others = {one.asked.address: one.reports[master.name] for one in answers if master.name in one.reports}
        best = best_informed({"": master, **others})
        if best is not master and best.diagnosis is not None and best.diagnosis.is_incident:
            yield master.name, next(address for address, one in others.items() if one is best)


def _views(report: StatusReport, name: str, answers: Sequence[Answer]) -> list[View]:
    own = [View(report.sentinel.id, report.sentinel.address, one) for one in report.masters if one.name == name]
    others = (
        View(one.asked.id, one.asked.address, one.reports[name])
        for one in answers
        if one.asked.id and name in one.reports
    )
    return [*{one.id: one for one in (*others, *own)}.values()]


def _with_reports(report: StatusReport, master: MasterReport, answers: Sequence[Answer]) -> MasterReport:
    """What the best informed sentinel says, the problems that only others see, and what only some of them reach."""
    reports = {one.asked.address: one.reports[master.name] for one in answers if master.name in one.reports}
    if not reports:
        return master
    known = (one for told in reports.values() for one in told.sentinels if one.id == report.sentinel.id)
    here = next((one.address for one in known), report.sentinel.address)  # one without connections has no address
    reports = {here: master, **reports}
    replaced = dict(left_behind(reports))
    reports = {at: one for at, one in reports.items() if at not in replaced}
    best = with_all_problems(best_informed(reports), reports)
    failovers = [one.last_failover for one in reports.values() if one.last_failover is not None]
    best = replace(
        best,
        sentinels=tuple(sorted(best.sentinels, key=lambda one: (one.id != report.sentinel.id, one.address))),
        last_failover=max(failovers, key=_knowledge, default=None),
        data_losses=best_losses(located(loss, at) for at, one in reports.items() for loss in one.data_losses),
    )
    if replaced:
        best = replace(best, problems=(next(iter(replaced.values())), *best.problems), degraded=True)
    views = {address: viewpoint(one) for address, one in reports.items()}
    found = tuple(partitions.cuts(views))
    if not found:
        return best
    alive = partitions.alive(views)
    sentinels = tuple(_reached_elsewhere(one) if one.address in alive else one for one in best.sentinels)
    is_vague = best.diagnosis is not None and best.diagnosis.cause.code != Code.NAME_UNRESOLVED.code
    if best.diagnosis and best.diagnosis.minority and is_vague and is_majority(len(reports), len(best.sentinels)):
        # A majority has answered, and none of them reaches one. Only their connections need to be repaired.
        best = replace(best, diagnosis=replace(causes.from_hint(found[0]), outage=best.diagnosis.outage, minority=True))
    return replace(best, problems=(*best.problems, *found), degraded=True, sentinels=sentinels)


def best_informed(reports: Mapping[str, MasterReport]) -> MasterReport:
    """The report of the sentinel that knows the newest master and reaches the most. Of equal ones the lowest id
    decides, so that it is the same one on each host. Only a sentinel in durable mode knows what that mode requires."""

    missed = Counter(one.id for report in reports.values() for one in report.sentinels[1:] if one.state != "ok")

    def knowledge(report: MasterReport) -> tuple[int | tuple[int, ...], ...]:
        own = report.sentinels[0].reasons if report.sentinels else ()
        stuck = any(one.code == Code.STUCK_LEADER.value for one in report.problems)  # that one says it is at work
        reaches = viewpoint(report).reaches
        reached = sum(reaches.values()), len(reaches)  # a new sentinel does not know the members that are down
        at_work = report.state in ("odown", "failover")
        if report.state == "sdown" and any(one.code == Code.MAXCLIENTS.code for one in report.problems):
            reached = reached[0] - 1, reached[1]  # it gets no INFO
        is_reached = not any(is_majority(missed[one.id], len(report.sentinels)) for one in report.sentinels[:1])
        in_majority = report.reaches_majority, is_reached
        sees_refusals = report.state == "ok" and bool(report.next_step)  # the others will with their next INFO
        return report.config_epoch, in_majority, stuck, at_work, report.durable > 0, reached, not own, sees_refusals

    by_id = sorted(reports.values(), key=lambda report: report.sentinels[0].id if report.sentinels else "")
    return max(by_id, key=knowledge)


def _knowledge(failover: FailoverRecord) -> tuple[int, int, float]:
    """The leader knows most about the last failover. Next comes the sentinel that saw it first."""
    return failover.epoch, len(failover.phases), -failover.started_at.timestamp()


def _reached_elsewhere(sentinel: SentinelReport) -> SentinelReport:
    """It does not need to be started, and must not be forgotten."""
    reasons = (
        noted(reason, Note.REACHED_ELSEWHERE) if reason.code == Code.SENTINEL_DOWN.value else reason
        for reason in sentinel.reasons
    )
    return replace(sentinel, reasons=tuple(reasons))


def _differs(report: StatusReport, answer: Answer) -> Iterator[NamedMaster]:
    for master in report.masters if answer.asked.answers else ():
        named = answer.masters.get(master.name)
        expected = any(answer.asked.id == sentinel.id for sentinel in master.sentinels)
        if named != master.address and (named is not None or expected):
            yield NamedMaster(name=master.name, address=named)


def _with_quorums(master: MasterReport, quorums: Mapping[str, Mapping[str, str]]) -> MasterReport:
    own = {address: named[master.name] for address, named in quorums.items() if named.get(master.name)}
    reason = quorum.differing(master.name, own)
    return master if reason is None else replace(master, problems=(reason, *master.problems), degraded=True)


def _with_votes(master: MasterReport, unable: Collection[str | None]) -> MasterReport:
    """No failover is possible if too many give no votes, which the first sentinel does not see."""
    up = [one for one in master.sentinels if one.state == "ok"]
    silent = [one.address for one in up if one.id in unable]
    reason = quorum.too_many_unable(master.quorum, voters=len(master.sentinels), up=len(up), unable=silent)
    if reason is None or master.state == "failover":
        return master
    others = (one for one in master.failover.reasons if one.code != reason.code)
    failover = replace(master.failover, possible=False, led_elsewhere=False, reasons=(reason, *others))
    problems = tuple(one for one in master.problems if one.code != Code.NO_SPARE_SENTINEL.value)
    if master.state != "ok" and master.reaches_majority:
        master = replace(master, diagnosis=None, next_step="", next_command="")  # this is the cause
    return replace(master, failover=failover, problems=problems)


def _with_opinions(report: StatusReport, master: MasterReport, by_id: Mapping[str, Mapping[str, str]]) -> MasterReport:
    """What each sentinel names by its own word, instead of what another one has heard; and a first one that is stock,
    which does not tell of itself."""
    own = report.sentinel
    sentinels = []
    if all(one.id != own.id for one in master.sentinels):
        its = by_id[own.id].get(master.name)
        sentinels.append(
            SentinelReport(id=own.id, address=own.address, state="ok", agrees=its == master.address, master_address=its)
        )
    for one in master.sentinels:
        told = by_id.get(one.id)
        if told is not None:
            named = told.get(master.name)
            one = replace(one, agrees=named == master.address, master_address=named)  # noqa: PLW2901
        sentinels.append(one)
    return replace(master, sentinels=tuple(sentinels))
