"""Entries of the journal -> what people are told, and by which sentinel.

1. The leader of a failover tells it. If the leader is down a minute later, its deputy does.
2. A master that stays down without being replaced is told by the deputy: of the sentinels that are up, the one with the
   lowest id. Each sentinel finds it alone, so when the network is cut, there may be one on each side. Where a pause is
   the reason, this is reported immediately.
3. What only this sentinel knows, such as a full disk, it tells itself.
4. Data loss is reported by the sentinel that demoted the server, which knows the exact amount, and by the deputy,
   because a server may also resynchronise by itself.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from datetime import timedelta
from typing import Final

from attrs import Factory, define

from trio_sentinel.model.values import Address, RunId
from trio_sentinel.notify.messages import (
    Notice,
    told_back,
    told_change,
    told_down,
    told_failover,
    told_loading,
    told_loss,
)
from trio_sentinel.reports.failovers import FailoverReader
from trio_sentinel.reports.history import DataLoss, FailoverRecord, JournalEntry
from trio_sentinel.reports.losses import loss_in
from trio_sentinel.reports.status import MasterReport

DOWN_S: Final = 30.0
"""How long a master may be down before people get a message that nothing replaces it."""
LEADER_S: Final = 60.0
"""How long another leader has to report its failover before this sentinel checks whether it is still there."""
PROBLEMS: Final = {
    "disk-failed": "failure",
    "problem-found": "failure",
    "disk-recovered": "info",
    "problem-over": "info",
}


CHANGES: Final = frozenset({"+monitor", "-monitor", "+set", "+reset-master", "globals-changed", "command-run"})
"""What operators request of one sentinel. Operators who send a request to all of them are named when it matters."""
DEMOTIONS: Final = frozenset({"+convert-to-slave", "+fix-slave-config", "+slave-reconf-sent"})
type _Waiting[T] = dict[str, tuple[float, T]]
"""By master: when something is reported, unless it is over by then, and what."""


def _due[T](waiting: _Waiting[T], now_s: float) -> list[tuple[str, T]]:
    """What must be reported now; it does not wait any more."""
    names = [name for name, (due_s, _) in waiting.items() if due_s <= now_s]
    return [(name, waiting.pop(name)[1]) for name in names]


@define(eq=False)
class Notices:
    """Reads entries, and returns what to report. `look` gives the current state of a master."""

    my_id: RunId
    events: Collection[str]
    look: Callable[[str], MasterReport | None]
    where: Callable[[], str] = str
    """Gives the address of this sentinel: people look for a machine, not for an id. Empty while it is not known."""
    _reader: FailoverReader = Factory(FailoverReader)
    _down: _Waiting[JournalEntry] = Factory(dict)
    _told_down: set[str] = Factory(set)
    _led_elsewhere: _Waiting[FailoverRecord] = Factory(dict)
    _demoted: set[tuple[str, str]] = Factory(set)
    """Masters and those of their servers to which this sentinel has sent REPLICAOF."""
    _unknown_loss: set[tuple[str, str]] = Factory(set)
    """Likewise, those whose loss was announced as unknown."""
    _ready: list[Notice] = Factory(list)

    def read(self, entry: JournalEntry, now_s: float) -> None:
        """Take one entry."""
        if entry.event in PROBLEMS and "problem" in self.events:
            level = PROBLEMS[entry.event]
            title = f"Sentinel {self.where() or self.my_id[:12]}: {entry.text}"
            self._ready.append(Notice(level=level, title=title, text=entry.text))  # type: ignore[arg-type]
        if entry.event in CHANGES and "origin" in entry.fields and "change" in self.events:
            self._ready.append(told_change(entry, self.where() or self.my_id[:12]))
        for record in self._reader.read(entry, self.my_id):
            if record.result != "running" and "failover" in self.events:
                self._over(record, now_s)
        if entry.master is not None and "loss" in self.events:
            self._follow_losses(entry, entry.master)
        if entry.master is not None and "down" in self.events:
            self._master(entry, entry.master, now_s)

    def _follow_losses(self, entry: JournalEntry, name: str) -> None:
        fields = entry.fields
        if entry.event in DEMOTIONS or (entry.event == "+try-failover" and fields["mode"] == "forced"):
            self._demoted.add((name, str(Address(fields["host"], fields["port"]))))
        elif entry.event == "-monitor":
            for known in (self._demoted, self._unknown_loss):
                known -= {one for one in known if one[0] == name}
        elif (loss := loss_in(entry)) is not None and self._is_news(loss):
            self._ready.append(told_loss(loss, self.where() or self.my_id[:12]))

    def _is_news(self, loss: DataLoss) -> bool:
        """The message about a failover says that its loss is unknown, so "none" is news only after an outage."""
        key = loss.master, loss.server
        if loss.pending:
            self._unknown_loss.add(key)
        demoted, awaited = key in self._demoted, key in self._unknown_loss
        if not loss.pending:
            self._demoted.discard(key)
            self._unknown_loss.discard(key)
        says_nothing = (loss.verdict == "unknown" and loss.confirmed != "at-risk") or (
            loss.verdict != "none" and not loss.suspected
        )
        if not loss.salvaged and (says_nothing or (loss.verdict == "none" and not awaited)):
            return False
        report = self.look(loss.master)
        return bool(loss.salvaged) or (demoted and loss.exact) or (report is not None and self._is_deputy(report))

    def _over(self, record: FailoverRecord, now_s: float) -> None:
        if record.leader != self.my_id:
            self._led_elsewhere[record.master] = now_s + LEADER_S, record
        elif record.result == "switched" or record.mode != "automatic":
            now = None if record.result == "switched" else self.look(record.master)
            self._ready.append(told_failover(record, self.where() or self.my_id, now))
        # An automatic failover that was aborted begins again, here or elsewhere: reported as a master that stays down.

    def _master(self, entry: JournalEntry, name: str, now_s: float) -> None:
        is_master = entry.fields.get("instance_type") == "master"
        if entry.event in ("+sdown", "+reboot") and is_master:
            self._down[name] = now_s + DOWN_S, entry
        elif entry.event == "+failover-held" and name in self._down:
            self._down[name] = now_s, self._down[name][1]  # nothing will replace it soon
        elif entry.event in ("+switch-master", "-monitor") or (entry.event == "-sdown" and is_master):
            if not (entry.event == "-sdown" and name in self._down and self._down[name][1].event == "+reboot"):
                self._down.pop(name, None)  # one that was restarted may still load its data
            if name in self._told_down:
                self._told_down.discard(name)
                if entry.event == "-sdown":
                    self._ready.append(told_back(name))

    def take(self, now_s: float) -> list[Notice]:
        """Everything that must be reported now."""
        for name, entry in _due(self._down, now_s):
            report = self.look(name)
            if report is None or not self._is_deputy(report):
                continue
            if entry.event == "+reboot" and report.state == "ok":
                self._ready += told_loading(name, entry.at, report)
            else:
                self._told_down.add(name)
                silence = timedelta(milliseconds=entry.fields.get("failing_ms", 0))
                self._ready.append(told_down(name, entry.at - silence, report))
        for name, record in _due(self._led_elsewhere, now_s):
            report = self.look(name)
            if report is not None and _is_gone(report, record.leader) and self._is_deputy(report):
                leader = next((one.address for one in report.sentinels if one.id == record.leader), record.leader)
                self._ready.append(told_failover(record, leader or "unknown"))
        ready, self._ready = self._ready, []
        return ready

    def _is_deputy(self, report: MasterReport) -> bool:
        up = [one.id for one in report.sentinels if one.state == "ok"]
        return self.my_id <= min(up, default=self.my_id)


def _is_gone(report: MasterReport, leader: str | None) -> bool:
    return all(one.state != "ok" for one in report.sentinels if one.id == leader)
