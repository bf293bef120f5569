"""One master, explained: what stands in the way of a failover, and what to do about it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace
from rich.console import RenderableType
from rich.text import Text

from trio_sentinel.cli.client import access
from trio_sentinel.cli.screens import page
from trio_sentinel.cli.screens.history import failover_lines
from trio_sentinel.cli.screens.operations import overrides
from trio_sentinel.cli.screens.page import BAD, POOR, safe
from trio_sentinel.cli.screens.status import comparison, heading, is_alone, outlook, unproven
from trio_sentinel.model.diagnosis.reasons import Code, Reason, because, noted
from trio_sentinel.model.diagnosis.wording import Note
from trio_sentinel.reports.cluster import ClusterReport
from trio_sentinel.reports.old_reasons import with_fields
from trio_sentinel.reports.status import MasterReport

UNREACHED: Final = frozenset(
    code.value
    for code in (
        Code.NO_MAJORITY,
        Code.NO_QUORUM,
        Code.NO_GOOD_REPLICA,
        Code.MASTER_SILENT,
        Code.REPLICA_DOWN,
        Code.SENTINEL_DOWN,
        Code.UNCONNECTED,
    )
)


def explain_page(report: ClusterReport) -> RenderableType:
    """The page for each master of the report, which is usually one."""
    masters = [_seen_alone(master) if is_alone(report) else master for master in report.masters]
    parts = [*(part for master in masters for part in _master(report, master))]
    parts += [*overrides(report.standing_orders), *unproven(report)]
    return page.pages((*parts, *_how_to_send(report, parts)))


def _seen_alone(master: MasterReport) -> MasterReport:
    """Without advice to start those that this machine does not reach: it may be cut off itself."""

    def told(reasons: Iterable[Reason]) -> tuple[Reason, ...]:
        return tuple(replace(reason, hint="") if reason.code in UNREACHED else reason for reason in reasons)

    return replace(
        master,
        failover=replace(master.failover, reasons=told(master.failover.reasons)),
        problems=told(master.problems),
        replicas=tuple(replace(one, reasons=told(one.reasons)) for one in master.replicas),
        sentinels=tuple(replace(one, reasons=told(one.reasons)) for one in master.sentinels),
    )


def _how_to_send(report: ClusterReport, parts: Sequence[RenderableType]) -> Iterator[RenderableType]:
    """How to send the commands that the page names."""
    where = next(iter(report.majority_at.values()), report.where or str(access.USUAL))
    if re.search(r"(?<!\d )SENTINEL ", page.text_of(parts)):
        host, _, port = where.rpartition(":")
        at = f"-s {where}" if "/" in where else f"-h {host.strip('[]')} -p {port}"
        yield Text()
        yield page.indented(Text(f"How to send SENTINEL commands: redis-cli {safe(at)} SENTINEL ...", style=page.QUIET))


def _master(report: ClusterReport, master: MasterReport) -> Iterator[RenderableType]:
    yield heading(report, master)
    yield from outlook(report, _without_reference(master), hints=True)
    refused = [one for one in master.replicas if not one.promotable]
    if refused:
        yield from _group("Replicas that would not be promoted:", ((one.address, one.reasons) for one in refused), POOR)
    behind = [
        (one.address, (replace(one.behind, hint=""),)) for one in master.replicas if one.promotable and one.behind
    ]
    if behind:
        yield from _group("Why the other replicas rank lower:", behind, "")
    broken = [(one.address, one.problems) for one in master.replicas if one.problems]
    if broken:
        yield from _group("Replicas with problems:", broken, POOR)
    yield from comparison(master, hints=True)
    yield from _sentinels(report, master)
    if master.last_failover is not None:
        yield Text()
        yield Text("  The last failover:")
        addresses = {one.id: one.address for one in master.sentinels}
        yield from failover_lines(master.last_failover, addresses, losses=master.data_losses)


def _without_reference(master: MasterReport) -> MasterReport:
    """This is the page that the hint in the log leads to."""
    if not master.reaches_majority:
        return master
    hint = Code.NO_GOOD_REPLICA.hint
    reasons = (
        replace(one, hint=hint) if "explain" in with_fields(one).fields else one for one in master.failover.reasons
    )
    return replace(master, failover=replace(master.failover, reasons=tuple(reasons)))


def _sentinels(report: ClusterReport, master: MasterReport) -> Iterator[RenderableType]:
    """What the first sentinel says of each, and what each said itself."""
    found = {one.address: list(one.reasons) for one in master.sentinels}
    found.setdefault(report.sentinel.address, []).extend(report.sentinel.problems)
    reached = () if is_alone(report) else [one.address for one in master.sentinels if one.state == "ok"]
    answering = {*reached, *(one.address for one in report.asked if one.answers)}
    differing = [one for one in master.sentinels if one.agrees is False and one.address in answering]
    for each in differing:
        if all(reason.code != Code.OTHER_MASTER.code for reason in each.reasons):
            found[each.address].append(_differs(master, each.master_address))
    for one in report.asked:
        reasons = found.setdefault(one.address, [])
        if one.reason is not None and reasons:  # down for both: one hint is enough
            reasons[0] = replace(reasons[0], text=f"{one.reason.text}. {reasons[0].text}")
        elif one.reason is not None and one.address in reached:
            reasons.append(noted(one.reason, Note.NOT_REACHED_FROM_HERE))
        elif one.reason is not None:
            reasons.append(one.reason)
        reasons.extend(one.problems)
    told = {*master.failover.reasons, *master.problems}
    found = {address: [reason for reason in reasons if reason not in told] for address, reasons in found.items()}
    if any(found.values()):
        yield from _group("Sentinels:", found.items(), BAD if differing else POOR)
        return
    yield Text()
    if len(master.sentinels) > 1:
        yield Text(f"  All {len(master.sentinels)} sentinels answer, and agree on the master.", style=page.GOOD)
    else:
        yield Text("  No other sentinel is known. Sentinels find each other through the master.", style=POOR)


def _differs(master: MasterReport, named: str | None) -> Reason:
    row = Code.DOES_NOT_WATCH if named is None else Code.NAMES_ANOTHER
    return because(row, master=master.name, named=named, address=master.address)


def _group(title: str, rows: Iterable[tuple[str, Iterable[Reason]]], style: str) -> Iterator[RenderableType]:
    """A reason that applies to several instances is shown once."""
    alike: dict[Reason, list[str]] = {}
    for address, found in rows:
        for reason in dict.fromkeys(found):
            alike.setdefault(reason, []).append(safe(address))
    yield Text()
    yield Text(f"  {title}")
    yield page.reasons(
        (replace(reason, text=f"{', '.join(addresses)}: {reason.text}") for reason, addresses in alike.items()), style
    )
