"""A run as text: a row for each event, in the order of time, and a column for each process."""

from __future__ import annotations

import itertools
import textwrap
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from attrs import evolve, frozen

from trio_sentinel.arguments import checked
from trio_sentinel.model import events as e
from trio_sentinel.model.values import Address, Kind, RunId
from trio_sentinel.sim.fast.cluster import SERVER_PORT
from trio_sentinel.sim.properties.broken import Broken
from trio_sentinel.sim.search.options import OURS
from trio_sentinel.sim.search.report import Report
from trio_sentinel.sim.search.runs import sentinel_host, server_host, server_ip
from trio_sentinel.terminal import counted, wrapped_items

LEAST_WIDTH = 12
TIME_WIDTH = 9


@frozen
class Row:
    """What one process did at one moment. What was done to the deployment belongs to no process."""

    at_ms: int
    process: str | None
    text: str
    kind: type[e.Event | Broken] | None = None


class Names:
    """Short names: s1, s2 ... for sentinels; a1, a2 ... for the servers of the first master, b1 ... of the second."""

    def __init__(self, report: Report) -> None:
        self.sentinels = {sentinel_host(report.options, n + 1): f"s{n + 1}" for n in range(report.options.sentinels)}
        self.servers: dict[Address, str] = {}
        self.numeric: dict[str, str] = {}
        """By numeric address. A server with a host name has one too."""
        for n in range(report.options.masters):
            for k in range(report.options.replicas + 1):
                short = f"{chr(ord('a') + n)}{k + 1}"
                self.servers[Address(server_host(report.options, n, k + 1), SERVER_PORT)] = short
                self.numeric[server_ip(n, k + 1)] = short
        self.ids: dict[RunId, str] = {}
        for recorded in report.event_log:
            if isinstance(recorded.event, e.SentinelRestored):
                self.ids.setdefault(recorded.event.my_id, self.sentinels[recorded.who])

    def server(self, address: Address | None) -> str:
        return "?" if address is None else self.servers.get(address, str(address))

    def sentinel(self, run_id: RunId | None) -> str:
        return "?" if run_id is None else self.ids.get(run_id, run_id[:6])

    def shortened(self, text: str) -> str:
        """The text with short names in the place of addresses. The longest address is replaced first, because 10.0.0.1
        is also a part of 10.0.0.12."""
        long = {str(address): name for address, name in self.servers.items()}
        long |= {address.host: name for address, name in self.servers.items()} | self.sentinels | self.numeric
        for address in sorted(long, key=len, reverse=True):
            text = text.replace(address, long[address])
        return text


class Columns:
    """A column for each process. On a narrow screen the servers share one."""

    def __init__(self, names: Names, width: int) -> None:
        self.width = width
        sentinels, servers = list(names.sentinels.values()), list(names.servers.values())
        room = width - TIME_WIDTH - 2
        if room // (len(sentinels) + len(servers)) < LEAST_WIDTH:
            self.titles = [*sentinels, "servers"]
            self.places = {name: n for n, name in enumerate(sentinels)} | dict.fromkeys(servers, len(sentinels))
        else:
            self.titles = [*sentinels, *servers]
            self.places = {name: n for n, name in enumerate(self.titles)}
        self.share = max(LEAST_WIDTH, room // len(self.titles))

    @property
    def header(self) -> str:
        return f"{'seconds':>{TIME_WIDTH}}  " + "".join(f"{title:<{self.share}}" for title in self.titles).rstrip()

    def printed(self, row: Row) -> Iterator[str]:
        clock = f"{(row.at_ms - 1_000_000) / 1000:>{TIME_WIDTH}.3f}  "
        indent = 0 if row.process is None else self.share * self.places[row.process]
        room = max(self.width - len(clock) - indent, 2 * LEAST_WIDTH)
        for n, line in enumerate(textwrap.wrap(row.text, room) or [""]):
            yield f"{clock if n == 0 else ' ' * len(clock)}{' ' * indent}{line}"


@checked
def timeline(report: Report, *, width: int = 120, last: int | None = None, details: bool = False) -> Iterator[str]:
    """Render a run's processes, events and lost writes as lines of text. `last` keeps only the last events, or those
    before a finding. `details` shows all events and fields."""
    names = Names(report)
    columns = Columns(names, width)
    if details:
        yield f"Options:   {report.options.text}"
    kinds = [*report.options.members, *[OURS] * len(names.sentinels)]
    sentinels = [f"{short} ({kind})" for short, kind in zip(names.sentinels.values(), kinds, strict=False)]
    yield from wrapped_items(sentinels, width, first="Sentinels: ", indent=11)
    servers = [f"{short} {address}" for address, short in names.servers.items()]
    yield from wrapped_items(servers, width, first="Servers:   ", indent=11)
    yield ""
    yield columns.header
    rows = list(_rows(report, names, details=details))
    if last is not None and report.broken is not None:
        del rows[1 + max(n for n, row in enumerate(rows) if row.kind is Broken) :]
    shown = rows if last is None else rows[max(0, len(rows) - last) :]
    if len(shown) < len(rows):
        yield f"{'...':>{TIME_WIDTH}}  {len(rows) - len(shown)} earlier rows omitted"
    for row in shown:
        yield from columns.printed(row)
    for loss in report.losses:
        yield loss.text(names.server)
        for line in loss.details(names.server):
            yield from textwrap.wrap(line, width, initial_indent="    ", subsequent_indent="        ")
    for command, times in report.foreign_commands.items():
        yield f"foreign server changed: {command}, {counted(times, 'time')}"


def _rows(report: Report, names: Names, *, details: bool) -> Iterator[Row]:
    rows = [Row(at_ms, None, f"*** {names.shortened(text)}") for at_ms, text in report.notes]
    for at_ms, server, master in report.moves:
        short = names.server(server)
        role = "is a master" if master is None else f"replicates from {names.server(master)}"
        rows.append(Row(at_ms, short, f"{short} {role}"))
    for recorded in report.event_log:
        event, process = recorded.event, names.sentinels[recorded.who]
        if details:
            rows.append(Row(recorded.at_ms, process, describe(event)))
        elif type(event) in EVENT_TEXTS:
            rows.append(Row(recorded.at_ms, process, EVENT_TEXTS[type(event)](names, event), type(event)))
    if report.broken is not None:
        at_ms = 1_000_000 + (report.virtual_ms if report.broken_at_ms is None else report.broken_at_ms)
        rows.append(Row(at_ms, None, f"*** {names.shortened(report.broken)}", Broken))
    yield from _joined(sorted(rows, key=lambda row: row.at_ms))


JOINED = (e.MasterMonitored, e.ReplicaFound, e.PeerFound, e.ReconfSent)
"""Events of which a process often has several at one moment. They share a row when only their last words differ."""


def _joined(rows: Sequence[Row]) -> Iterator[Row]:
    def key(row: Row) -> tuple[object, ...]:
        return row.at_ms, row.process, row.text.rpartition(" ")[0] if row.kind in JOINED else id(row)

    for _, group in itertools.groupby(rows, key):
        first, *others = group
        yield evolve(first, text=", ".join([first.text, *(row.text.rpartition(" ")[2] for row in others)]))


# ---------------------------------------------------------------- events with all their fields

NOT_SHOWN = frozenset(
    {"subject", "at_ms", "replica_subjects", "losers", "snapshot", "settings", "timing", "by", "replica"}
)
"""Fields that are too long, or that repeat another one."""


def describe(event: e.Event) -> str:
    """The name of an event, the instance that it is about, and its other fields."""
    words = [type(event).__name__]
    subject = getattr(event, "subject", None)
    if subject is not None:
        words.append(subject.name if subject.kind is not Kind.PEER else subject.name[:8])
    for name in event.__struct_fields__:
        value = getattr(event, name)
        if name not in NOT_SHOWN and value is not None and str(value) != words[-1]:
            words.append(f"{name}={_short(value)}")
    return " ".join(words)


def _short(value: object) -> str:
    if isinstance(value, tuple) and not isinstance(value, Address):
        return "[" + " ".join(_short(item) for item in value) + "]"
    text = str(getattr(value, "value", value))
    return text[:8] if len(text) == 40 and ":" not in text else text  # a run id


# ---------------------------------------------------------------- events in words


def _about(names: Names, event: e.WentDown | e.CameBack) -> str:
    if event.run_id is not None:
        return names.sentinel(event.run_id)
    if event.subject.kind is Kind.MASTER:
        return f"master {names.server(event.address)}"
    return names.server(event.address)


EVENT_TEXTS: dict[type[e.Event], Callable[[Names, Any], str]] = {
    e.SentinelRestored: lambda names, event: f"starts, epoch {event.current_epoch}",
    e.MasterMonitored: lambda names, event: f"monitors {event.subject.master}",
    e.MasterRemoved: lambda names, event: f"removes {event.subject.master}",
    e.MasterReset: lambda names, event: f"resets {event.subject.master}",
    e.SettingChanged: lambda names, event: f"sets {' '.join(event.words)}",
    e.DiskFailed: lambda names, event: "cannot save its state",
    e.DiskRecovered: lambda names, event: "can save its state again",
    e.HostProblemFound: lambda names, event: f"host problem: {event.problem.detail}",
    e.HostProblemOver: lambda names, event: f"host problem resolved: {event.problem.detail}",
    e.StandingOrderTaken: lambda names, event: f"override set: {names.shortened(str(event.known.order.what))}",
    e.StandingOrderEnded: lambda names, event: f"override ended: {names.shortened(str(event.known.order.what))}",
    e.StandingOrderExpired: lambda names, event: f"override expired: {names.shortened(str(event.order.what))}",
    e.ReplicaFound: lambda names, event: f"discovers {names.server(event.address)}",
    e.PeerFound: lambda names, event: f"discovers {names.sentinel(event.run_id)} for {event.subject.master}",
    e.PeerEvicted: lambda names, event: f"removes {names.sentinel(event.run_id)}: its address was reused",
    e.ReplicaForgotten: lambda names, event: f"forgets {names.server(event.address)}",
    e.PeerForgotten: lambda names, event: f"forgets {names.sentinel(event.run_id)} for {event.subject.master}",
    e.DataLossAssessed: lambda names, event: (
        f"data loss on {names.server(Address(event.subject.host, event.subject.port))}: {event.loss.verdict}"
    ),
    e.RoleReported: lambda names, event: f"{names.server(event.address)} reports role {event.role.name.lower()}",
    e.ServerDetached: lambda names, event: f"detaches {names.server(event.address)}",
    e.PositionsFrozen: lambda names, event: f"has the offsets of {', '.join(map(names.server, event.servers))}",
    e.CopyOrdered: lambda names, event: f"has {names.server(event.address)} copy {names.server(event.source)}",
    e.MasterReinstated: lambda names, event: f"REINSTATES the master, epoch {event.epoch}",
    e.ServerAttached: lambda names, event: f"attaches {names.server(event.address)} to {names.server(event.to)}",
    e.FenceSet: lambda names, event: f"fences {names.server(event.address)}",
    e.FenceFailed: lambda names, event: f"cannot fence {names.server(event.address)}",
    e.ReplicaConverted: lambda names, event: f"demotes {names.server(event.address)} to a replica",
    e.ReplicaReconnected: lambda names, event: f"makes {names.server(event.address)} reconnect to the master",
    e.ReplicaRepointed: lambda names, event: f"points {names.server(event.address)} back to the master",
    e.MasterSwitched: lambda names, event: (
        f"SWITCHES from {names.server(event.old)} to {names.server(event.new)}, epoch {event.config_epoch}"
    ),
    e.ConfigEpochAdopted: lambda names, event: f"configuration epoch {event.epoch}",
    e.WentDown: lambda names, event: f"{_about(names, event)} down",
    e.CameBack: lambda names, event: f"{_about(names, event)} up",
    e.AgreedDown: lambda names, event: f"AGREED DOWN {event.subject.master} {event.agreed}/{event.quorum}",
    e.NoLongerAgreed: lambda names, event: f"no longer agreed down: {event.subject.master}",
    e.FailoverHeld: lambda names, event: f"failover of {event.subject.master} is paused",
    e.FailoverReleased: lambda names, event: f"failover of {event.subject.master} is resumed",
    e.TiltEntered: lambda names, event: "enters TILT",
    e.TiltExited: lambda names, event: "exits TILT",
    e.VoteCast: lambda names, event: f"votes for {names.sentinel(event.candidate)}, epoch {event.epoch}",
    e.FailoverStarted: lambda names, event: (
        f"STARTS FAILOVER of {event.subject.master} ({event.mode.value}), epoch {event.epoch}"
    ),
    e.LeaderElected: lambda names, event: f"LEADER for {event.subject.master}, {event.votes} of {event.voters} votes",
    e.FailoverAborted: lambda names, event: f"aborts: {event.reason.value}",
    e.ReplicaSelected: lambda names, event: f"selects {names.server(event.address)}",
    e.WritersPaused: lambda names, event: f"pauses writes to {event.subject.master}",
    e.HandoverAnnounced: lambda names, event: f"{'notes' if event.length_ms else 'drops'} the notice of a switchover",
    e.CandidatePrepared: lambda names, event: f"tells {names.server(event.address)} to save a detach address",
    e.MasterDemoted: lambda names, event: f"demotes the master in favour of {names.server(event.address)}",
    e.PromotionSent: lambda names, event: f"promotes {names.server(event.address)}",
    e.PromotionSeen: lambda names, event: f"sees {names.server(event.address)} promoted",
    e.PromotionPublished: lambda names, event: "publishes the promotion",
    e.ReconfSent: lambda names, event: f"reconfigures {names.server(event.address)}",
    e.ReconfTimedOut: lambda names, event: f"timed out reconfiguring {names.server(event.address)}",
    e.ReconfDone: lambda names, event: f"{names.server(event.address)} is reconfigured",
    e.FailoverEnded: lambda names, event: (
        f"ends failover of {event.subject.master}{' (timed out)' if event.timed_out else ''}"
    ),
}
"""The text of each event that matters to the reader of a run. The others are shown with all details only: another row
says the same, or they come too often."""
