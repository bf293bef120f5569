"""Who reaches whom, as all sentinels that answer say. So a fault is reported in the same way on each host."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.diagnosis.reasons import Code, Reason, told_of
from trio_sentinel.model.diagnosis.wording import ERROR_HINTS
from trio_sentinel.model.observations import OF_TLS
from trio_sentinel.reports.status import MasterReport

MAX_NAMED: Final = 5
LOGIN: Final = frozenset({Code.WRONG_PASSWORD.value, Code.PASSWORD_MISSING.value})
ANSWERS: Final = frozenset({Code.MASTER_IS_REPLICA.value, Code.MASTER_LOST_DATA.value, Code.FOREIGN_MASTER.value})
"""Why a master counts as down although it is reached."""

LOOK_THERE: Final = "Look at its log, and at the lines about TLS and bind in its file: trio-sentinel doctor FILE, there"

View = Mapping[str, bool]
"""Whether each server and sentinel of one master answers, by its address."""


def seen(report: MasterReport) -> View:
    """What the author of this report reaches; it is the first sentinel there. It does not speak with unproven
    sentinels, even if it could reach them."""
    answers = any(problem.code in ANSWERS for problem in report.problems)
    found = {report.address: answers or report.state not in ("sdown", "odown")}
    found |= {one.address: one.state == "ok" for one in report.replicas}
    return found | {one.address: one.state == "ok" for one in report.sentinels[1:] if one.proven is not False}


def best_informed(reports: Mapping[str, MasterReport]) -> MasterReport:
    """The report of the sentinel that knows the newest master and reaches the most. Of equal ones the lowest id
    decides, so that it is the same one on each host."""

    def knowledge(report: MasterReport) -> tuple[int, bool, bool, int, bool]:
        own = report.sentinels[0].reasons if report.sentinels else ()
        stuck = any(one.code == Code.STUCK_LEADER.value for one in report.problems)  # that one says it is at work
        return report.config_epoch, stuck, report.state in ("odown", "failover"), sum(seen(report).values()), not own

    by_id = sorted(reports.values(), key=lambda report: report.sentinels[0].id if report.sentinels else "")
    return max(by_id, key=knowledge)


def cuts(reports: Mapping[str, MasterReport]) -> Iterator[Reason]:
    """What one sentinel does not reach and others do. `reports` are those of the sentinels that answer, by address."""
    views = {sentinel: seen(report) for sentinel, report in reports.items()}
    alive = {place for view in views.values() for place, answers in view.items() if answers} | views.keys()
    hosts: set[tuple[str, ...]] = set()
    for sentinel, view in sorted(views.items()):
        missing = {place for place, answers in view.items() if not answers and place in alive and place != sentinel}
        if missing and (refusal := _refused_login(reports[sentinel], missing)) is not None:
            text = f"The sentinel {sentinel} cannot log in at {_listed(missing)}. Others can"
            yield Reason(code=refusal.code, text=text, hint=_said_there(sentinel, refusal.hint))
            continue
        for reason in reports[sentinel].problems:
            if reason.code == Code.NAME_UNRESOLVED.value and reports[sentinel].address in missing:
                yield replace(reason, text=f"{sentinel}: {reason.text}")
                missing.discard(reports[sentinel].address)
        if len(missing) > 1 and not any(answers for place, answers in view.items() if place != sentinel):
            text = f"The sentinel {sentinel} reaches nobody, neither servers nor sentinels, and can be reached itself"
            yield Reason(code="reaches-nobody", text=text + _refused_by_tls(reports[sentinel]), hint=LOOK_THERE)
            continue
        here = _host(sentinel)
        whole = {host for host in map(_host, missing) if host != here and not _reaches_any(view, host)}
        hosts |= {tuple(sorted((here, host))) for host in whole}
        rest = {place for place in missing if _host(place) not in whole}
        for replica in reports[sentinel].replicas:
            for reason in replica.reasons if replica.address in rest else ():
                if reason.hint in ERROR_HINTS.values():
                    text = f"{told_of(replica.address, reason)}. The sentinel {sentinel} says so, and others reach it"
                    yield Reason(code=reason.code, text=text, hint=reason.hint)
                    rest.discard(replica.address)
        if rest:
            text = f"The sentinel {sentinel} does not reach {_listed(rest)}. Others do"
            yield Reason(code="cut-link", text=text, hint="If this lasts, look for a firewall between them")
    for one, other in sorted(hosts):  # in one sentence, whichever of them could be asked
        text = f"{one} and {other} do not reach each other. Others reach both"
        yield Reason(code="cut-link", text=text, hint="Look at the network between these machines")


def _host(place: str) -> str:
    return place.rpartition(":")[0]


def _reaches_any(view: View, host: str) -> bool:
    return any(answers for place, answers in view.items() if _host(place) == host)


def _listed(places: Collection[str]) -> str:
    more = f" and {len(places) - MAX_NAMED} more" if len(places) > MAX_NAMED else ""
    return f"{', '.join(sorted(places)[:MAX_NAMED])}{more}"


def _said_there(sentinel: str, hint: str) -> str:
    """A hint with a command that only this sentinel needs."""
    host, _, port = sentinel.rpartition(":")
    return hint.replace(", on each sentinel", "").replace(
        "SENTINEL ", f"redis-cli -h {host.strip('[]')} -p {port} SENTINEL ", 1
    )


def _refused_by_tls(report: MasterReport) -> str:
    """What TLS says to a sentinel that reaches nobody, if it says anything."""
    told = [reason.text for one in report.replicas for reason in one.reasons]
    told += [reason.text for one in report.sentinels for reason in one.reasons]
    error = next((text.partition(OF_TLS)[2] for text in told if OF_TLS in text), "")
    return f". It meets an error of {OF_TLS}{error}" if error else ""


def _refused_login(report: MasterReport, missing: Collection[str]) -> Reason | None:
    """Why a sentinel cannot log in at one of `missing`, as it says itself; None if that is not the cause."""
    told = [*report.problems, *report.failover.reasons]
    told += [reason for one in report.replicas if one.address in missing for reason in one.reasons]
    told += [reason for one in report.sentinels[1:] if one.address in missing for reason in one.reasons]
    return next((reason for reason in told if reason.code in LOGIN), None)
