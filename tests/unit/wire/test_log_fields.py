"""The fields of the JSON log: complete, about the right instance, without passwords, and as in docs/logs.md."""

from __future__ import annotations

import json
import os
import re
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, get_args

import pytest

from tests.unit.wire.test_notifications import CASES, ID, MASTER, ONE, PEER, REPLICA, TWO, switched
from trio_sentinel.adapters.logs import Log, LogOptions
from trio_sentinel.model import events as e
from trio_sentinel.model.effects import Announce
from trio_sentinel.model.records.loss import Loss
from trio_sentinel.model.settings import GlobalSettings, MasterSettings, Timing
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.state import FailoverMode, Switchover
from trio_sentinel.model.values import Address, Kind, Origin, Subject
from trio_sentinel.runtime.publisher import EventPublisher
from trio_sentinel.wire.log_fields import FIELDS, LogFields, fields_of
from trio_sentinel.wire.notifications import TABLE, _not_published, notifications_of

PAGE = (Path(__file__).resolve().parents[3] / "docs" / "logs.md").read_text()
RESTORED = e.SentinelRestored(my_id=ID, own_port=1, current_epoch=0, settings=GlobalSettings(), timing=Timing())
EVENTS = [RESTORED, *(event for event, _ in CASES)]


def lines(event: e.Event) -> list[LogFields]:
    return [fields_of(notification, event) for notification in notifications_of(event)]


def test_every_event_that_is_logged_has_its_fields() -> None:
    assert set(FIELDS) == {event for event in get_args(e.Event) if TABLE[event] is not _not_published}


def test_each_line_is_about_its_own_instance() -> None:
    """One event may be published for several instances."""
    by, switch, one, other = lines(switched(PEER))
    assert by == {
        "event": "+config-update-from",
        "master": "mymaster",
        "instance_type": "sentinel",
        "name": ID,
        "host": "127.0.0.1",
        "port": 43011,
    }
    assert switch == {
        "event": "+switch-master",
        "master": "mymaster",
        "old_host": "old.example",
        "old_port": 43001,
        "new_host": "127.0.0.1",
        "new_port": 43003,
        "config_epoch": 1,
        "reported_by": ID,
    }
    assert [(line["event"], line["instance_type"], line["port"]) for line in (one, other)] == [
        ("+slave", "replica", 43002),
        ("+slave", "replica", 43001),
    ]
    assert lines(e.PromotionPublished(subject=MASTER, replica=REPLICA, at_ms=0))[0]["instance_type"] == "replica"


def test_times_are_written_as_the_time_until_then() -> None:
    (line,) = lines(e.AgreedDown(subject=MASTER, agreed=2, quorum=2, stand_at_ms=1_000_250, at_ms=1_000_000))
    assert (line["sentinels_down"], line["quorum"], line["election_in_ms"]) == (2, 2, 250)
    (line,) = lines(e.FailoverAborted(subject=MASTER, reason=e.Abort.NOT_ELECTED, retry_at_ms=7_000, at_ms=3_000))
    assert (line["reason"], line["retry_in_ms"]) == ("not-elected", 4_000)


@pytest.mark.parametrize("event", EVENTS, ids=lambda event: type(event).__name__)
def test_no_field_is_empty_or_a_password(event: e.Event) -> None:
    """All settings in the events have passwords here."""
    secret = MasterSettings(quorum=2, auth_user="s3cret", auth_pass="s3cret")
    changes: dict[str, Any] = {
        "settings": GlobalSettings(sentinel_pass="s3cret") if isinstance(event, e.SentinelRestored) else secret,
        "snapshot": MasterSnapshot(name="mymaster", address=ONE, settings=secret),
    }
    values = {name: changes.get(name, getattr(event, name)) for name in event.__struct_fields__}
    for line in lines(type(event)(**values)):
        assert "s3cret" not in json.dumps(line)
        assert None not in line.values()


# ---------------------------------------------------------------- docs/logs.md


def test_the_page_names_every_field() -> None:
    told = {name for cell in re.findall(r"^\| (`.*?`) \|", PAGE, re.MULTILINE) for name in re.findall(r"\w+", cell)}
    loss: dict[str, Any] = {
        "bytes": 1,
        "commands": 1,
        "since_ms": 0,
        "until_ms": 0,
        "salvaged": "x",
        "not_salvaged": "x",
        "where": "x",
        "uses_wait": True,
    }
    drain = Switchover(until_ms=1, origin=Origin(), drained="db1")
    full: list[e.Event] = [
        e.MasterReinstated(subject=MASTER, epoch=1, retry_at_ms=0, doubt="30 bytes of writes"),
        e.WentDown(subject=MASTER, address=ONE, run_id=None, why="it refuses the login", failing_ms=5000, at_ms=0),
        e.WentDown(subject=MASTER, address=ONE, run_id=None, never_worked=True, worked_ago_ms=1, at_ms=0),
        e.FailoverAborted(subject=MASTER, reason=e.Abort.NOT_ELECTED, retry_at_ms=1, at_ms=0),
        e.FailoverStarted(
            subject=MASTER, epoch=1, mode=FailoverMode.COORDINATED, attempt_at_ms=0, at_ms=0, order=drain
        ),
        e.ReplicaSelected(subject=REPLICA, address=TWO, not_chosen=((ONE, "x"),), lag_bytes=7, at_ms=0),
        e.DataLossAssessed(subject=REPLICA, loss=Loss(verdict="lost", replid="A", **loss), at_ms=0),
    ]
    written = {name for event in (*EVENTS, *full) for line in lines(event) for name in line}
    assert told == written | {"pid", "role", "timestamp", "level", "message"}


@pytest.fixture
def utc(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setenv("TZ", "UTC")
    time.tzset()
    yield
    monkeypatch.undo()
    time.tzset()


@pytest.mark.usefixtures("utc")
def test_the_failover_on_the_page_is_what_is_written(tmp_path: Path) -> None:
    shown = re.findall(r"^    (\{.*\})$", PAGE, re.MULTILINE)
    path, now_ms = tmp_path / "log", 0
    log = Log(LogOptions(path=str(path), layout="json", timestamp="iso8601"), wall=lambda: 1795339053 + now_ms / 1000)
    publisher = EventPublisher(log, lambda path, arguments: None, log.with_fields)
    for event in failover():
        now_ms = event.at_ms
        publisher.publish(Announce(event, None))
    written = path.read_text().replace(f'"pid":{os.getpid()},', '"pid":1248,').splitlines()
    assert len(shown) >= 3
    assert [line for line in written if line in shown] == shown, "\n".join(written)


def failover() -> list[e.AgreedDown | e.FailoverStarted | e.ReplicaSelected | e.MasterSwitched]:
    old, new, third = (Address(f"10.0.0.{number}", 6379) for number in (1, 2, 3))

    def subject(kind: Kind, address: Address, of: Address) -> Subject:
        name = "mymaster" if kind is Kind.MASTER else str(address)
        return Subject(
            kind=kind,
            name=name,
            host=address.host,
            port=address.port,
            master="mymaster",
            master_host=of.host,
            master_port=of.port,
        )

    master = subject(Kind.MASTER, old, old)
    return [
        e.AgreedDown(subject=master, agreed=2, quorum=2, stand_at_ms=112, at_ms=100),
        e.FailoverStarted(subject=master, epoch=7, mode=FailoverMode.AUTOMATIC, attempt_at_ms=112, at_ms=112),
        e.ReplicaSelected(
            subject=subject(Kind.REPLICA, new, old),
            address=new,
            not_chosen=((third, "Its replication offset is 8120, and the chosen replica's is 8204"),),
            at_ms=140,
        ),
        e.MasterSwitched(
            subject=master,
            old=old,
            new=new,
            announced_old_host=old.host,
            announced_new_host=new.host,
            by=None,
            replicas=(third, old),
            replica_subjects=(subject(Kind.REPLICA, third, new), subject(Kind.REPLICA, old, new)),
            config_epoch=7,
            at_ms=900,
        ),
    ]
