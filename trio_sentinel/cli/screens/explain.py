"""One master, explained: what stands in the way of a failover, and what to do about it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace
from rich.console import RenderableType
from rich.text import Text

from trio_sentinel.cli.client import access
from trio_sentinel.cli.screens import page
from trio_sentinel.cli.screens.history import failover_lines
from trio_sentinel.cli.screens.operations import overrides
from trio_sentinel.cli.screens.page import BAD, POOR, safe
from trio_sentinel.cli.screens.status import comparison, heading, is_incident, outlook, unproven
from trio_sentinel.model.reasons.reason import Code, Reason, because, noted
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.reports.cluster import ClusterReport, is_alone
from trio_sentinel.reports.status import MasterReport


def explain_page(report: ClusterReport) -> RenderableType:
    """The page for each master of the report, which is usually one."""
    parts = [*(part for master in report.masters for part in _master(report, master))]
    parts += [*overrides(report.standing_orders), *unproven(report)]
    return page.pages((*parts, *_how_to_send(report, parts)))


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
    yield from outlook(report, master, hints=True)
    refused = [one for one in master.replicas if not one.promotable]
    if refused:
        yield from _group(
            master, "Replicas that would not be promoted:", ((one.address, one.reasons) for one in refused), POOR
        )
    behind = [
        (one.address, (replace(one.behind, hint=""),)) for one in master.replicas if one.promotable and one.behind
    ]
    if behind:
        yield from _group(master, "Why the other replicas rank lower:", behind, "")
    broken = [(one.address, one.problems) for one in master.replicas if one.problems]
    if broken and is_incident(master):  # else they are among the details
        yield from _group(master, "Replicas with problems:", broken, POOR)
    yield from comparison(master, hints=not is_incident(master))
    yield from _sentinels(report, master)
    if master.last_failover is not None:
        yield Text()
        yield Text("  The last failover:")
        addresses = {one.id: one.address for one in master.sentinels}
        yield from failover_lines(master.last_failover, addresses, losses=master.data_losses)


def _sentinels(report: ClusterReport, master: MasterReport) -> Iterator[RenderableType]:
    """What the first sentinel says of each, and what each said itself."""
    found = {one.address: list(one.reasons) for one in master.sentinels}
    found.setdefault(report.sentinel.address, []).extend(report.sentinel.problems)
    reached = () if is_alone(report.asked) else [one.address for one in master.sentinels if one.state == "ok"]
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
        yield from _group(master, "Sentinels:", found.items(), BAD if differing else POOR)
        return
    yield Text()
    if len(master.sentinels) > 1:
        yield Text(f"  All {len(master.sentinels)} sentinels answer, and agree on the master.", style=page.GOOD)
    else:
        yield Text("  No other sentinel is known. Sentinels find each other through the master.", style=POOR)


def _differs(master: MasterReport, named: str | None) -> Reason:
    row = Code.DOES_NOT_WATCH if named is None else Code.NAMES_ANOTHER
    return because(row, master=master.name, named=named, address=master.address)


def _group(
    master: MasterReport, title: str, rows: Iterable[tuple[str, Iterable[Reason]]], style: str
) -> Iterator[RenderableType]:
    """A reason that applies to several instances is shown once. In an incident, none has a hint."""
    alike: dict[Reason, list[str]] = {}
    for address, found in rows:
        for reason in dict.fromkeys(found):
            shown = replace(reason, hint="") if is_incident(master) else reason
            alike.setdefault(shown, []).append(safe(address))
    yield Text()
    yield Text(f"  {title}")
    yield page.reasons(
        (replace(reason, text=f"{', '.join(addresses)}: {reason.text}") for reason, addresses in alike.items()), style
    )
