"""``/metrics`` in the text format of Prometheus.

1. Families of one line for each master are written by `families`: with a thousand masters, prometheus_client would take
   fifteen times as long. Counters and histograms of the process are objects of prometheus_client.
2. The names and labels ``redis_*`` are those of redis_exporter for a sentinel, so that its dashboards and alerts work.
3. Labels are names of masters, addresses, and words from our own tables; their number is bounded by the servers.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple, TypeAlias

from prometheus_client import CollectorRegistry, Histogram, generate_latest
from prometheus_client.metrics_core import Metric

from trio_sentinel.model.diagnosis.causes import ON_PURPOSE
from trio_sentinel.model.values import RunId
from trio_sentinel.model.views import QuorumView
from trio_sentinel.reports.failovers import FailoverReader
from trio_sentinel.reports.figures import MasterFigures, ProcessFigures
from trio_sentinel.reports.history import DataLoss, FailoverRecord, JournalEntry
from trio_sentinel.reports.losses import is_alarming, loss_in
from trio_sentinel.reports.status import MasterReport
from trio_sentinel.wire import answers
from trio_sentinel.wire.documents import as_utf8

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"
RESULTS: Final = ("switched", "given-up")
PHASES: Final = ("agreement", "election", "selection", "promotion", "reconfiguration")
MAX_ENTRIES: Final = 64
"""The lost bytes of this many replication IDs are remembered for each master."""
Value: TypeAlias = float | int


class Family(NamedTuple):
    """A metric's help text, label names and type."""

    help: str
    labels: tuple[str, ...] = ()
    kind: str = "gauge"


_NAME: Final = ("master_name",)
_MASTER: Final = (*_NAME, "master_address")
FAMILIES: Final = {
    "redis_up": Family("Always 1"),
    "redis_uptime_in_seconds": Family("Uptime of this sentinel"),
    "redis_connected_clients": Family("Connected clients"),
    "redis_sentinel_masters": Family("Monitored masters"),
    "redis_sentinel_tilt": Family("1 in TILT mode"),
    "redis_sentinel_running_scripts": Family("Running scripts"),
    "redis_sentinel_scripts_queue_length": Family("Running and queued scripts"),
    "redis_sentinel_simulate_failure_flags": Family("Flags set by SENTINEL SIMULATE-FAILURE"),
    "redis_sentinel_master_status": Family("1 if the master is up", (*_MASTER, "master_status")),
    "redis_sentinel_master_slaves": Family("Known replicas", _MASTER),
    "redis_sentinel_master_ok_slaves": Family("Replicas that are up", _MASTER),
    "redis_sentinel_master_sentinels": Family("Known sentinels, including this one", _MASTER),
    "redis_sentinel_master_ok_sentinels": Family("Sentinels that are up, including this one", _MASTER),
    "redis_sentinel_master_ckquorum_status": Family("1 if SENTINEL CKQUORUM returns OK", (*_NAME, "message")),
    "redis_sentinel_master_config_epoch": Family("Configuration epoch, which grows with each failover", _MASTER),
    "redis_sentinel_master_last_ok_ping_reply_seconds": Family("Time since the master's last valid reply", _MASTER),
    "redis_sentinel_master_setting_ckquorum": Family("Configured quorum", _MASTER),
    "redis_sentinel_master_setting_down_after_milliseconds": Family("Configured down-after-milliseconds", _MASTER),
    "redis_sentinel_master_setting_failover_timeout": Family("Configured failover-timeout, in ms", _MASTER),
    "redis_sentinel_master_setting_parallel_syncs": Family("Configured parallel-syncs", _MASTER),
    "trio_sentinel_failover_possible": Family("1 if a failover would work now", _NAME),
    "trio_sentinel_failover_obstacle": Family("1 for each reason that blocks a failover", (*_NAME, "code")),
    "trio_sentinel_failover_lag_bytes": Family("Replication lag of the replica that would be promoted", _NAME),
    "trio_sentinel_failovers_total": Family(
        "Finished failovers seen by this sentinel: switched or given-up", (*_NAME, "result"), "counter"
    ),
    "trio_sentinel_failover_phase_seconds": Family("Duration of failover phases", ("phase",), "histogram"),
    "trio_sentinel_data_loss_reports_total": Family(
        "Data loss reports: lost, possible, none or unknown", (*_NAME, "verdict"), "counter"
    ),
    "trio_sentinel_data_loss_bytes_total": Family("Bytes of replication stream known to be lost", _NAME, "counter"),
    "trio_sentinel_data_loss_doubts_total": Family(
        "Reports that writes may be lost: possible, or unknown unless confirmed writes were kept", _NAME, "counter"
    ),
    "trio_sentinel_replica_difference": Family(
        "1 for each difference between a replica and its master", (*_NAME, "replica_address", "code", "severity")
    ),
    "trio_sentinel_member_problem": Family(
        "1 for each problem of a master, a replica or another sentinel", (*_NAME, "role", "address", "code")
    ),
    "trio_sentinel_durable_replicas": Family("W: the replicas that must confirm a write, in durable mode", _NAME),
    "trio_sentinel_relay_usable": Family(
        "0 if a quorum cannot use a server's relay, otherwise 1; absent while unknown", (*_NAME, "role", "address")
    ),
    "trio_sentinel_master_ping_seconds": Family("Round-trip time of the last PING", _MASTER),
    "trio_sentinel_problem": Family("1 for each problem with this sentinel itself", ("code",)),
    "trio_sentinel_certificate_expiry_timestamp_seconds": Family("When a TLS certificate in use expires", ("file",)),
    "trio_sentinel_certificate_renew_by_timestamp_seconds": Family(
        "When a certificate is due for renewal: 30 days before expiry, or a fifth of a shorter lifetime", ("file",)
    ),
    "trio_sentinel_saves_total": Family("State saves, by result: ok or failed", ("result",), "counter"),
    "trio_sentinel_save_seconds": Family("Duration of the last save"),
    "trio_sentinel_loop_lag_seconds": Family("Event loop lag, sampled every second", kind="histogram"),
}
"""Every metric. docs/metrics.md is generated from this table."""

_PER_MASTER: Final[Mapping[str, Callable[[MasterFigures], Value]]] = {
    "redis_sentinel_master_slaves": lambda it: it.replicas,
    "redis_sentinel_master_ok_slaves": lambda it: it.ok_replicas,
    "redis_sentinel_master_sentinels": lambda it: it.sentinels,
    "redis_sentinel_master_ok_sentinels": lambda it: it.ok_sentinels,
    "redis_sentinel_master_setting_ckquorum": lambda it: it.settings.quorum,
    "redis_sentinel_master_setting_failover_timeout": lambda it: it.settings.failover_timeout_ms,
    "redis_sentinel_master_setting_parallel_syncs": lambda it: it.settings.parallel_syncs,
    "redis_sentinel_master_setting_down_after_milliseconds": lambda it: it.settings.down_after_ms,
    "redis_sentinel_master_config_epoch": lambda it: it.config_epoch,
    "redis_sentinel_master_last_ok_ping_reply_seconds": lambda it: it.ok_ping_ago_ms / 1000,
}
"""Families with the labels master_name and master_address."""

_PROCESS: Final[Mapping[str, Callable[[ProcessFigures], Value]]] = {
    "redis_up": lambda it: 1,
    "redis_uptime_in_seconds": lambda it: it.uptime_s,
    "redis_connected_clients": lambda it: it.clients,
    "redis_sentinel_tilt": lambda it: int(it.tilt),
    "redis_sentinel_running_scripts": lambda it: it.running_scripts,
    "redis_sentinel_scripts_queue_length": lambda it: it.queued_scripts,
    "redis_sentinel_simulate_failure_flags": lambda it: it.crash_flags,
    "trio_sentinel_save_seconds": lambda it: it.save_s,
}


class LossCounts:
    """The reports of data loss of one master."""

    def __init__(self) -> None:
        self.reports = Counter[str]()
        self.bytes = self.doubts = 0
        self._counted: dict[str, int] = {}

    def add(self, loss: DataLoss) -> None:
        """Bytes count once, however many servers lost them, and whether or not a salvage has found writes in them."""
        self.reports[loss.verdict] += 1
        if is_alarming(loss) and (loss.verdict, loss.confirmed) != ("unknown", "kept") and loss.verdict != "lost":
            self.doubts += 1
        if loss.verdict in ("lost", "possible"):
            before = self._counted.pop(loss.replid, 0)
            self._counted[loss.replid] = most = max(before, loss.bytes or 0)
            self.bytes += most - before
            if len(self._counted) > MAX_ENTRIES:
                del self._counted[next(iter(self._counted))]


class Counters:
    """What is counted since the start. Lives on the loop of the HTTP server."""

    def __init__(self, my_id: RunId) -> None:
        self._own_id = my_id
        self._registry = CollectorRegistry()
        self.loop_lag = self._histogram(
            "trio_sentinel_loop_lag_seconds", (0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5)
        )
        self._phases = self._histogram(
            "trio_sentinel_failover_phase_seconds", (0.01, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 180)
        )
        for phase in PHASES:
            self._phases.labels(phase)  # so that it begins with 0
        self._reader = FailoverReader()
        self._failovers: dict[tuple[str, str], int] = {}
        self.losses: dict[str, LossCounts] = {}
        """By the name of the master; only those that had a report."""

    def _histogram(self, name: str, buckets: Sequence[float]) -> Histogram:
        return Histogram(name, FAMILIES[name].help, FAMILIES[name].labels, buckets=buckets, registry=self._registry)

    def receive(self, entries: Iterable[JournalEntry]) -> None:
        """Count the failovers that end in these entries of the journal, and their reports of data loss."""
        for entry in entries:
            if (loss := loss_in(entry)) is not None:
                self.losses.setdefault(loss.master, LossCounts()).add(loss)
            for record in self._reader.read(entry, self._own_id):
                if record.result in RESULTS:
                    self._count(record)

    def _count(self, record: FailoverRecord) -> None:
        key = record.master, record.result
        self._failovers[key] = self._failovers.get(key, 0) + 1
        for phase in record.phases:
            self._phases.labels(phase.name).observe(phase.ms / 1000)

    def collect(self) -> Iterator[Metric]:
        """The histograms for `generate_latest`, without the time at which each was made: it is not needed."""
        for metric in self._registry.collect():
            metric.samples = [sample for sample in metric.samples if not sample.name.endswith("_created")]
            yield metric

    def failovers(self, name: str, result: str) -> int:
        """How many failovers of one master ended with this result."""
        return self._failovers.get((name, result), 0)

    def keep(self, names: Collection[str]) -> None:
        """Forget masters that are no longer monitored."""
        self._failovers = {key: count for key, count in self._failovers.items() if key[0] in names}
        self.losses = {name: counts for name, counts in self.losses.items() if name in names}


def families(
    counters: Counters,
    figures: Mapping[str, MasterFigures],
    reports: Sequence[MasterReport],
    process: ProcessFigures,
) -> Iterator[bytes]:
    """The text of each metric family. `figures` are by master name."""
    counters.keep(figures)
    for name, value in _PROCESS.items():
        yield _family(name, [""], [value(process)])
    results = ['{result="ok"}', '{result="failed"}']
    saves = [process.saves, process.failed_saves]
    yield _family("trio_sentinel_saves_total", results, saves)
    codes = [f'{{code="{code}"}}' for code in process.problems]
    yield _family("trio_sentinel_problem", codes)
    yield from _of_certificates(process)
    yield _family("redis_sentinel_masters", [""], [len(figures)])
    yield from _of_masters(list(figures), list(figures.values()))
    yield from _of_failovers(counters, figures, reports)
    yield _of_differences(reports)
    yield _of_members(reports)
    yield from _of_durable_mode([one for one in reports if one.durable])
    yield from _of_losses(counters, figures)
    yield generate_latest(counters)


def _of_certificates(process: ProcessFigures) -> Iterator[bytes]:
    files = [f'{{file="{_escaped(one.file)}"}}' for one in process.certificates]
    ends = [int(one.expires_at.timestamp()) for one in process.certificates]
    yield _family("trio_sentinel_certificate_expiry_timestamp_seconds", files, ends)
    due = [int(one.renew_by.timestamp()) for one in process.certificates]
    yield _family("trio_sentinel_certificate_renew_by_timestamp_seconds", files, due)


def _of_masters(names: Sequence[str], figures: Sequence[MasterFigures]) -> Iterator[bytes]:
    labels = [
        f'{{master_name="{_escaped(name)}",master_address="{_escaped(it.address)}"}}'
        for name, it in zip(names, figures, strict=True)
    ]
    status = [f'{label[:-1]},master_status="{it.status}"}}' for label, it in zip(labels, figures, strict=True)]
    answers_now = [int(it.status == "ok") for it in figures]
    yield _family("redis_sentinel_master_status", status, answers_now)
    for name, value in _PER_MASTER.items():
        yield _family(name, labels, [value(it) for it in figures])
    quorums = [_quorum(it.election) for it in figures]
    told = [f'{{master_name="{_escaped(name)}",{text}' for name, (text, _) in zip(names, quorums, strict=True)]
    able = [reached for _, reached in quorums]
    yield _family("redis_sentinel_master_ckquorum_status", told, able)
    known = [(label, it.round_trip_ms) for label, it in zip(labels, figures, strict=True)]
    pinged = [label for label, ms in known if ms is not None]
    times = [ms / 1000 for _, ms in known if ms is not None]
    yield _family("trio_sentinel_master_ping_seconds", pinged, times)


def _of_failovers(counters: Counters, names: Iterable[str], reports: Sequence[MasterReport]) -> Iterator[bytes]:
    """Masters that were added or removed since the last reports come with the next ones."""
    ends = [(name, result) for name in names for result in RESULTS]
    labels = [f'{{master_name="{_escaped(name)}",result="{result}"}}' for name, result in ends]
    counts = [counters.failovers(name, result) for name, result in ends]
    yield _family("trio_sentinel_failovers_total", labels, counts)
    labels = [f'{{master_name="{_escaped(report.name)}"}}' for report in reports]
    possible = [int(report.failover.possible) for report in reports]
    yield _family("trio_sentinel_failover_possible", labels, possible)
    obstacles = [
        f'{label[:-1]},code="{_escaped(code)}"}}'
        for label, report in zip(labels, reports, strict=True)
        for code in dict.fromkeys([reason.code for reason in report.failover.reasons])
    ]
    yield _family("trio_sentinel_failover_obstacle", obstacles)
    lags = [(label, lag) for label, it in zip(labels, reports, strict=True) if (lag := _lag(it)) is not None]
    with_lag, sizes = [label for label, _ in lags], [lag for _, lag in lags]
    yield _family("trio_sentinel_failover_lag_bytes", with_lag, sizes)


def _of_differences(reports: Sequence[MasterReport]) -> bytes:
    """Only differences that exist have a series."""
    labels = {
        f'{{master_name="{_escaped(report.name)}",replica_address="{_escaped(replica.address)}",'
        f'code="{one.reason.code}",severity="{one.severity}"}}': None
        for report in reports
        for replica in report.replicas
        for one in replica.differences
    }
    return _family("trio_sentinel_replica_difference", [*labels])


def _of_members(reports: Sequence[MasterReport]) -> bytes:
    """Only problems that exist have a series."""
    labels: dict[str, None] = {}
    for report in (one for one in reports if one.degraded):
        members = [("master", report.address, report.problems)]
        members += [("replica", one.address, (*one.reasons, *one.problems)) for one in report.replicas]
        members += [("sentinel", one.address, one.reasons) for one in report.sentinels[1:]]
        for role, address, reasons in members:
            place = f'master_name="{_escaped(report.name)}",role="{role}",address="{_escaped(address)}"'
            labels |= {f'{{{place},code="{one.code}"}}': None for one in reasons if one.code not in ON_PURPOSE}
    return _family("trio_sentinel_member_problem", [*labels])


def _of_durable_mode(reports: Sequence[MasterReport]) -> Iterator[bytes]:
    names = [f'master_name="{_escaped(one.name)}"' for one in reports]
    yield _family("trio_sentinel_durable_replicas", [f"{{{one}}}" for one in names], [one.durable for one in reports])
    usable: dict[str, int] = {}
    for name, report in zip(names, reports, strict=True):
        replicas = (("replica", one.address, one.relay) for one in report.replicas if one.address != report.address)
        for role, address, relay in (("master", report.address, report.relay), *replicas):
            if relay is not None and relay.state != "unknown":
                usable[f'{{{name},role="{role}",address="{_escaped(address)}"}}'] = int(relay.state != "unusable")
    yield _family("trio_sentinel_relay_usable", [*usable], [*usable.values()])


def _of_losses(counters: Counters, names: Iterable[str]) -> Iterator[bytes]:
    """``lost`` begins with 0, so that an alert sees its first increase. Other verdicts appear with their first."""
    nothing = LossCounts()
    counts = {f'master_name="{_escaped(name)}"': counters.losses.get(name, nothing) for name in names}
    reports = {
        f'{{{label},verdict="{verdict}"}}': count
        for label, it in counts.items()
        for verdict, count in {"lost": 0, **it.reports}.items()
    }
    yield _family("trio_sentinel_data_loss_reports_total", [*reports], [*reports.values()])
    labels, sizes = [f"{{{label}}}" for label in counts], [it.bytes for it in counts.values()]
    yield _family("trio_sentinel_data_loss_bytes_total", labels, sizes)
    yield _family("trio_sentinel_data_loss_doubts_total", labels, [it.doubts for it in counts.values()])


def _family(name: str, labels: Sequence[str], values: Sequence[Value] | None = None) -> bytes:
    """All lines of one family. Without `values` all are 1."""
    if values is None:
        values = [1] * len(labels)
    lines = [f"{name}{label} {value}\n" for label, value in zip(labels, values, strict=True)]
    family = FAMILIES[name]
    return f"# HELP {name} {family.help}\n# TYPE {name} {family.kind}\n{''.join(lines)}".encode()


def _quorum(election: QuorumView) -> tuple[str, int]:
    """The rest of the labels, and the value."""
    text = answers.quorum(election).decode("utf-8", "replace")
    return f'message="{_escaped(text[1:].strip())}"}}', int(text[0] == "+")


def _lag(report: MasterReport) -> int | None:
    """How far the replica that would be promoted is behind."""
    chosen = report.failover.successor
    return next((replica.lag_bytes for replica in report.replicas if replica.address == chosen), None)


def _escaped(text: str) -> str:
    """A label as the format wants it. Most names need no change."""
    if text.isascii() and text.isprintable() and '"' not in text and "\\" not in text:
        return text
    shown = str(as_utf8(text))
    return shown.replace("\\", "\\\\").replace("\n", "\\n").replace('"', '\\"')
