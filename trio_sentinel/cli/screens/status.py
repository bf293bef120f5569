"""The status of masters as a page, problems first."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Final

from rich.console import RenderableType
from rich.text import Text

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client.access import CRITICAL, GOOD, WARNING
from trio_sentinel.cli.screens import page
from trio_sentinel.cli.screens.certificates import expiry_lines
from trio_sentinel.cli.screens.losses import loss_lines
from trio_sentinel.cli.screens.operations import diagnosis, overrides, sentinel_for
from trio_sentinel.cli.screens.page import BAD, POOR, QUIET, safe, say
from trio_sentinel.model.diagnosis.causes import TEMPORARY
from trio_sentinel.model.reasons.reason import LOGIN, Code, Reason, can_vote, listed, lowered, noted
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.servers.comparison.rules import Severity
from trio_sentinel.reports.cluster import AskedSentinel, ClusterReport, is_alone
from trio_sentinel.reports.history import DataLoss
from trio_sentinel.reports.losses import is_alarming
from trio_sentinel.reports.status import MasterReport, ReplicaReport, SentinelReport, is_importing
from trio_sentinel.terminal import counted

PROMISES: Final = {
    "flushed": "They survive failovers, and a power failure of all hosts.",
    "last-seconds": "They survive failovers. A power failure can lose the last seconds: not every server flushes.",
    "memory": "They can be lost if more than {w} of the servers restart: some lack serve or a usable append-only file. "
    "A restart can also need trio-sentinel rescue.",
}
SHOWN_WHOLE: Final = 10
"""Up to this many masters are shown with all their servers."""
LISTED: Final = 30
"""If there are more, up to this many masters with problems have one line each."""
LOSS_SHOWN_FOR: Final = timedelta(hours=24)
RELAY_STYLES: Final = {"ok": "", "unusable": BAD}
WRITES: Final = {
    True: ("clients can write", ""),
    False: ("clients cannot write", BAD),
    None: ("writes may fail", POOR),
}
STATES: Final = {
    "ok": ("ok", page.GOOD),
    "sdown": ("DOWN", BAD),
    "odown": ("DOWN", BAD),
    "failover": ("FAILOVER RUNNING", POOR),
}


def is_locked_out(master: MasterReport) -> bool:
    """Whether the sentinel has never been logged in at the master. It counts as down there, however well it works."""
    return any(reason.code in LOGIN for reason in master.failover.reasons)


def _has(master: MasterReport, code: Code) -> bool:
    return master.state == "ok" and any(problem.code == code.code for problem in master.problems)


def _refusal(master: MasterReport) -> str:
    """How a master that answers fails its clients."""
    if is_importing(master):
        return "IMPORTING"
    if _has(master, Code.LOADING):
        return "LOADING"
    if master.diagnosis is not None and master.diagnosis.cause.code == Code.RELAY_UNUSABLE.code:
        return "RELAY UNUSABLE"
    is_only_full = _has(master, Code.MAXCLIENTS) and not (
        _has(master, Code.NOT_WRITABLE) or _has(master, Code.MAXMEMORY)
    )
    return "REFUSES CONNECTIONS" if is_only_full else "REFUSES WRITES"


def _refuses_writes(master: MasterReport) -> bool:
    return master.state == "ok" and master.diagnosis is not None and master.diagnosis.outage


def is_incident(master: MasterReport) -> bool:
    """Whether its next step is the only advice to show."""
    return master.diagnosis is not None and master.diagnosis.is_incident


def _severity(report: ClusterReport, master: MasterReport) -> int:
    """How bad it is, as an exit status: CRITICAL without a master, WARNING when the next failure would hurt."""
    awaits_successor = master.state == "failover" and master.down_ms is not None and bool(master.next_step)
    if (
        (master.state in ("sdown", "odown") and not is_locked_out(master))
        or awaits_successor
        or _refuses_writes(master)
    ):
        return CRITICAL
    poor = (
        master.state != "ok"
        or not master.failover.possible
        or master.degraded
        or any(one.agrees is False for one in master.sentinels)  # a stock sentinel does not say that of the others
        or any(named.name == master.name for one in report.asked for named in one.differs)
        or any(one.reasons or _own_problems(report, one) for one in master.sentinels)
        or any(map(_is_poor, filter(None, map(partial(_asked, report), master.sentinels))))
    )
    return WARNING if poor else GOOD


def _is_poor(asked: AskedSentinel) -> bool:
    return not asked.answers or bool(asked.problems)


def worst(report: ClusterReport) -> int:
    """The exit status for all masters together."""
    alone = WARNING if report.sentinel.problems or any(map(_is_poor, report.asked)) else GOOD
    return max((_severity(report, master) for master in report.masters), default=alone)


def status_page(report: ClusterReport, *, everything: bool = False) -> RenderableType:
    """All masters, those with problems first and in full."""
    return page.pages((*_parts(report, everything), *expiry_lines(report)))


def _parts(report: ClusterReport, everything: bool) -> Iterator[RenderableType]:
    masters = sorted(report.masters, key=lambda master: -_severity(report, master))
    poor = [master for master in masters if _severity(report, master) != GOOD]
    is_whole = everything or len(masters) <= SHOWN_WHOLE
    if report.sentinel.problems and not (masters and is_whole):  # else they are told with each master
        yield Text(f"The sentinel {safe(report.sentinel.address)} has problems:", style=BAD)
        yield page.reasons(report.sentinel.problems, BAD)
        yield Text()
    if not masters:
        yield Text("This sentinel monitors no masters yet. Add one with SENTINEL MONITOR.")
        return
    if is_whole:
        for number, master in enumerate(masters):
            if number:
                yield Text("\n")
            yield from _master(report, master)
    else:
        yield from _summary(report, masters, poor)
        yield from _losses([loss for master in masters for loss in master.data_losses if loss.verdict == "lost"])
    others = ((one.address, one.version) for one in report.asked)
    yield from _versions("SENTINELS", [(report.sentinel.address, report.sentinel.version), *others])
    strangers = [one for one in report.asked if not one.answers and not _listed(report, one)]
    if strangers:
        yield Text()
        yield from map(_silent, strangers)
    yield from overrides(report.standing_orders)
    yield from unproven(report)


def unproven(report: ClusterReport) -> Iterator[Text]:
    """The processes that claim to be sentinels and do not have the secret."""
    known = {one.id for master in report.masters for one in master.sentinels}  # of those the table says so
    for one in [one for one in report.strangers if one.id not in known][:LISTED]:
        text = f"{one.address} claims to be a sentinel of {one.master}, but has not authenticated, so it is ignored."
        yield Text()
        yield say(f"{text} If it is yours, it needs the secret in [peers].", POOR)


def _summary(
    report: ClusterReport, masters: Sequence[MasterReport], poor: Sequence[MasterReport]
) -> Iterator[RenderableType]:
    """One line for each master with a problem."""
    words = f"{counted(len(masters), 'master')}: {len(masters) - len(poor):,} healthy, {len(poor):,} with problems"
    yield Text(words, style=f"bold {POOR}" if poor else page.GOOD)
    if poor:
        yield Text()
        yield page.table(("MASTER", "ADDRESS", "PROBLEM"), [_short(one) for one in poor[:LISTED]])
        if len(poor) > LISTED:
            yield Text(f"  and {len(poor) - LISTED:,} more", style=QUIET)
        yield Text()
        yield from diagnosis(report, poor[0], named=True)
        yield Text(f"More: {_explain(report, poor[0])}", style=QUIET)
    yield Text("One master with all its servers: --master NAME. All of them: --all", style=QUIET)


def _short(master: MasterReport) -> tuple[page.Cell, ...]:
    word, style = STATES[master.state]
    cause = "a server or sentinel is missing" if master.diagnosis is None else master.diagnosis.cause.text
    return master.name, master.address, say(word, style) if master.state != "ok" else say(cause, POOR)


def heading(report: ClusterReport, master: MasterReport) -> Text:
    """Its name, where clients write, its state in the words of the dashboard, and whether they can write."""
    word, style = _state(report, master)
    title = _title(master, word, style)
    state_ms = master.failover.running_ms if master.state == "failover" else master.down_ms
    if state_ms is not None and not word.startswith("unknown"):
        title.append(f" for {page.length(state_ms)}", style=style)
    if master.failover.phase is not None:
        title.append(f" ({safe(master.failover.phase)})", style=QUIET)
    words, style = WRITES[master.writable]
    where = " here" if master.diagnosis is not None and master.diagnosis.minority else ""
    return title.append(f", {words}{where}", style=style)


def _state(report: ClusterReport, master: MasterReport) -> tuple[str, str]:
    if any(one.code == Code.SPLIT_BRAIN.code for one in master.problems):
        return "SPLIT BRAIN", BAD
    if is_locked_out(master):
        return "unknown: authentication failed", BAD
    if master.diagnosis is not None and master.diagnosis.minority:
        return "unknown: no majority", BAD
    if _refuses_writes(master):
        return _refusal(master), BAD
    if master.state == "ok" and not master.failover.possible:
        return "no failover possible", POOR
    if _has(master, Code.NOT_REPLICATED):
        return "NOT REPLICATED", BAD
    return ("degraded", POOR) if master.state == "ok" and _severity(report, master) != GOOD else STATES[master.state]


def _title(master: MasterReport, word: str, style: str) -> Text:
    return Text.assemble((safe(master.name), "bold"), "  ", safe(master.address), "  ", (word, style))


def _master(report: ClusterReport, master: MasterReport) -> Iterator[RenderableType]:
    yield heading(report, master)
    yield from outlook(report, master)
    if master.durable and not _has(master, Code.UNCONFIRMED):
        relay = "" if master.relay is None else f" or by the relay on port {master.relay.port}"
        yield Text(f"  Durable mode is on, for writes confirmed by WAIT {master.durable}{relay}.", style=QUIET)
        if promise := PROMISES.get(master.promise or ""):
            yield Text(f"  {promise.format(w=master.durable)}", style=QUIET)
    if _severity(report, master) != GOOD and not (master.diagnosis and master.diagnosis.minority):
        yield Text(f"  More: {_explain(report, master)}", style=QUIET)
    if master.zone_risks and master.state == "ok":
        yield Text("  Zones:", style=POOR)
        yield page.reasons(master.zone_risks)
    yield Text()
    yield _servers(master)
    yield from comparison(master)
    yield Text()
    yield page.table(
        ("SENTINEL", "ID", "STATE", "REPORTED MASTER"), [_sentinel(report, master, one) for one in master.sentinels]
    )
    yield from _losses([one for one in master.data_losses if is_alarming(one)])


def _servers(master: MasterReport) -> RenderableType:
    replicas = [one for one in master.replicas if one.address != master.address]
    titles, relays = ["SERVER", "ROLE", "LINK", "BEHIND", "PRIORITY"], [master.relay, *(one.relay for one in replicas)]
    first = (_in_zone(master.address, master.zone), "master", "", "", "", "")
    rows = [first, *(_replica(master, one) for one in replicas)]
    if any(relays):
        titles.append("RELAY")
        states = (_relay_state(master), *map(_relay_state, replicas))
        rows = [(*row[:-1], say(it, RELAY_STYLES.get(it, POOR)), row[-1]) for row, it in zip(rows, states, strict=True)]
    return page.table((*titles, "NEXT MASTER?"), rows, right=(3, 4))


def _relay_state(server: MasterReport | ReplicaReport) -> str:
    """A server reports its own relay, so only one that has answered, with its version, is known to have none."""
    if server.relay is not None:
        return server.relay.state
    return "unknown" if server.version is None else "none"


def comparison(master: MasterReport, *, hints: bool = False) -> Iterator[RenderableType]:
    """The versions if they differ, the differences that are no problems, and what was not compared."""
    replicas = ((one.address, one.version) for one in master.replicas)
    yield from _versions("SERVERS", [(master.address, master.version), *replicas])
    minor = _differences(master, "minor")
    if minor or master.not_compared:
        yield Text()
        yield Text("  Compared with the master:", style=QUIET)
        yield page.reasons((*minor, *master.not_compared), QUIET, hints=hints)


def _versions(title: str, versions: Sequence[tuple[str, str | None]]) -> Iterator[RenderableType]:
    """The addresses by version, if the known versions differ."""
    found: dict[str, list[str]] = {}
    for address, version in versions:
        if version:
            found.setdefault(version, []).append(address)
    if len(found) > 1:
        yield Text()
        yield page.table(("VERSION", title), [(version, listed(addresses)) for version, addresses in found.items()])


def _differences(master: MasterReport, *severities: Severity) -> list[Reason]:
    return [
        noted(one.reason, Note.AT, address=replica.address)
        for replica in master.replicas
        for one in replica.differences
        if one.severity in severities
    ]


def _losses(losses: Sequence[DataLoss]) -> Iterator[RenderableType]:
    """The recent ones. They do not change the exit status, which is about the present."""
    if recent := [one for one in losses if datetime.now(UTC) - one.at <= LOSS_SHOWN_FOR][-LISTED:]:
        yield Text()
        yield Text("  Data loss reports of the last 24 hours:", style=QUIET)
        for loss in recent:
            yield from loss_lines(loss)


def outlook(report: ClusterReport, master: MasterReport, *, hints: bool = False) -> Iterator[RenderableType]:
    """Whether a failover would work now, the cause and the next step, and the details; with `hints` also what to do
    about those."""
    if (verdict := _verdict(master)) is not None:
        yield page.indented(verdict)
    if master.failover.possible and master.failover.led_elsewhere:
        unable = next((one for one in master.sentinels if not can_vote(one.reasons)), master.sentinels[0])
        yield Text(f"  The sentinel {safe(unable.address)} cannot lead it; the others can.", style=POOR)
    yield from diagnosis(report, master)
    if (found := master.diagnosis) is not None and found.details:
        yield Text("  Seen from here:" if found.minority else "  Details:", style=QUIET)
        yield page.reasons(found.details, QUIET, hints=hints)


def _verdict(master: MasterReport) -> Text | None:
    """A sentinel without a majority has none, and neither has an outage that a failover would not end."""
    failover, found = master.failover, master.diagnosis
    successor = f": {failover.successor} is next." if failover.successor else "."
    if (found is not None and found.minority) or _refuses_writes(master):
        return None
    if master.state == "failover":
        return say("A failover is running.", POOR)
    if is_locked_out(master):
        return say("The master may be healthy, but this sentinel cannot check it.", BAD)
    if master.state != "ok":
        is_temporary = all(one.code in TEMPORARY for one in failover.reasons)
        if found is not None and found.needs_operator and not (failover.possible or is_temporary):
            return say("Failover is blocked.", BAD)
        if is_temporary and any(one.code == Code.AWAITS_DATA.code for one in failover.reasons):
            return say("The failover waits for a server that may have more data.", BAD)
        is_due = is_temporary and failover.successor != master.address
        return say(f"It is about to be replaced{successor}", POOR) if is_due else None
    if not failover.possible:
        return say("A failover would NOT work now.", BAD)
    if _has(master, Code.NOT_REPLICATED):
        return say(f"A failover now would lose the latest writes{successor}", BAD)
    if _is_successor_unsafe(master):
        return say(
            f"A failover now could lose data: {failover.successor} is next, and is not fit to be the master.", BAD
        )
    return say(f"A failover would work now{successor}", page.GOOD)


def _is_successor_unsafe(master: MasterReport) -> bool:
    successors = (one for one in master.replicas if one.address == master.failover.successor)
    return any(one.severity == "unsafe" for replica in successors for one in replica.differences)


def _explain(report: ClusterReport, master: MasterReport) -> str:
    """The command that tells more. It never names a sentinel that reaches no majority."""
    words = [NAME, "explain", master.name]
    if not master.reaches_majority and master.name not in report.majority_at:
        return f"on the host of another sentinel, run {safe(shlex.join(words))}"
    where = sentinel_for(report, master)
    return safe(shlex.join([*words, where] if where else words))


def _replica(master: MasterReport, replica: ReplicaReport) -> Sequence[page.Cell]:
    link = {"down": say("DOWN", BAD), "disconnected": say("no connection", POOR)}.get(
        replica.state, say(replica.link, "" if replica.link == "up" else BAD)
    )
    if replica.promotable:
        word = "yes" if master.failover.possible else "eligible"
        future = say(f"{word}, the first choice" if replica.address == master.failover.successor else word)
        for problem in replica.problems:
            future.append(f"; {safe(_brief(problem))}", style=POOR)
    else:
        future = say(f"no: {'; '.join(map(_brief, replica.reasons))}", POOR)
    priority = "?" if replica.priority is None else str(replica.priority)
    return _in_zone(replica.address, replica.zone), "replica", link, page.size(replica.lag_bytes), priority, future


def _in_zone(address: str, zone: str | None) -> str:
    return address if zone is None else f"{address} ({zone})"


def _brief(reason: Reason) -> str:
    """Only the first clause of a reason, because a column is narrow. It follows other words, so it has no capital."""
    return lowered(re.split(r"[.:;,](?: |$)", reason.text, maxsplit=1)[0])


def _sentinel(report: ClusterReport, master: MasterReport, one: SentinelReport) -> Sequence[page.Cell]:
    asked = _asked(report, one)
    found = dict.fromkeys((*one.reasons, *_own_problems(report, one)))
    in_tilt = any(reason.code == Code.TILT.value for reason in found)
    state = say(one.state if one.state != "ok" or can_vote(found) else "TILT" if in_tilt else "no votes")
    if one.state != "ok" and asked is not None and asked.answers:  # it runs, and another sentinel does not reach it
        state, found = say("not reached"), {why: None for why in found if why.code != Code.SENTINEL_DOWN.code}
    if state.plain != "ok":
        state.stylize(BAD)
    if asked is not None and asked.reason is not None:
        others = "others reach it" if one.state == "ok" and not is_alone(report.asked) else _brief(asked.reason)
        opinion = say(f"does not answer here: {others}", POOR)
    elif one.agrees is False:
        opinion = say(one.master_address or "does not monitor it", BAD)
    else:
        opinion = say("?" if one.agrees is None and asked is None else "the same")
    told = {reason.text.rstrip(".") for reason in master.problems}
    if asked is not None and not asked.answers:
        found = {}  # that it is down was said
    for reason in found:
        if reason.text.rstrip(".") in told:
            continue
        opinion.append(f"; {safe(_brief(reason))}" if opinion.plain else safe(_brief(reason)), style=POOR)
    return one.address, safe(one.id)[:8], state, opinion


def _own_problems(report: ClusterReport, sentinel: SentinelReport) -> tuple[Reason, ...]:
    """The problems that a sentinel reports itself."""
    if sentinel.id == report.sentinel.id:
        return report.sentinel.problems
    asked = _asked(report, sentinel)
    return asked.problems if asked else ()


def _asked(report: ClusterReport, sentinel: SentinelReport) -> AskedSentinel | None:
    """What this sentinel answered itself, if it was asked."""
    return next((one for one in report.asked if one.id == sentinel.id or one.address == sentinel.address), None)


def _listed(report: ClusterReport, asked: AskedSentinel) -> bool:
    return any(
        one.id == asked.id or one.address == asked.address for master in report.masters for one in master.sentinels
    )


def _silent(asked: AskedSentinel) -> Text:
    reason = asked.reason
    return say(f"{asked.address} does not answer: {reason.text if reason else ''}", POOR)
