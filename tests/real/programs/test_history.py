"""After a real failover: what the sentinels remember, and who is told."""

from __future__ import annotations

import json
import sqlite3
from contextlib import closing

import pytest

from tests.lab.harness.lab import LOOPBACK, MASTER, Kind, Lab, Monitor
from tests.unit.notify.test_delivery import receiver
from trio_sentinel.reports.history import HistoryReport
from trio_sentinel.wire import documents

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.ours_only]


@pytest.mark.long
def test_a_failover_is_in_every_journal_and_one_message_tells_it(lab: Lab) -> None:
    servers = lab.trio_of_servers()
    monitor = Monitor(servers[0].port)
    with receiver() as (port, got):
        sentinels = [lab.sentinel(Kind.OURS, monitor, start=False) for _ in range(3)]
        for one in sentinels:
            settings = f'[notify]\nwebhook = "http://{LOOPBACK}:{port}/"\n'
            one.conf_path.with_name("sentinel.toml").write_text(settings)
        lab.start(*sentinels)
        lab.wait_acquainted(sentinels, replicas=2)
        servers[0].kill()
        new, _ = lab.wait_agreement(sentinels, servers)
        lab.wait_until(lambda: got, "a message came", seconds=60)
        message = json.loads(got[0][1])
        change = f"from {LOOPBACK}:{servers[0].port} to {LOOPBACK}:{new.port}"
        assert message["title"].startswith(f"{MASTER}: the master changed {change}")
        for one in sentinels:
            *_, record = documents.read(HistoryReport, one.ask("SENTINEL", "HISTORY", MASTER)).failovers
            assert (record.result, record.new_address) == ("switched", f"{LOOPBACK}:{new.port}")
            if one.id == message["sentinel"]:
                assert record.leader == one.id
                assert message["failover"]["id"] == record.id
        for one in sentinels:
            assert one.terminate() == 0
        assert len(got) == 1
    for one in sentinels:
        with closing(sqlite3.connect(f"{one.conf_path}.journal")) as journal:
            assert journal.execute("SELECT count(*) FROM failovers").fetchone() > (0,)
