"""What ``serve`` does about the files of a real server: a dump that is out of date, and a backup that it rejects."""

from __future__ import annotations

import pytest

from tests.lab.harness.lab import Kind, Lab, Monitor
from tests.lab.harness.served import served_servers
from tests.lab.harness.servers import DEFAULT
from trio_sentinel.model.records.title import TITLE_SETTING

pytestmark = [pytest.mark.real, pytest.mark.any_server, pytest.mark.long]


def test_no_write_is_lost_when_appendonly_is_turned_off_and_a_skipped_restore_is_noted(lab: Lab) -> None:
    DEFAULT.needs_redis_7("shutdown-on-sigterm")
    (server,) = served_servers(lab, count=1)
    sentinel = lab.sentinel(Kind.OURS, Monitor(server.port, down_after_ms=60_000))
    server.follow([sentinel.port])
    plain = server.conf_path.read_text() + "save 3600 1\n"
    server.conf_path.write_text(f"{plain}appendonly yes\nshutdown-on-sigterm nosave\n")
    lab.start(server)
    server.ask("SAVE")
    server.ask("SET", "a", "1")
    server.terminate()

    server.conf_path.write_text(f"{plain}appendonly no\n")
    (server.directory / "restore.rdb").write_bytes(b"REDIS0011")
    lab.start(server)
    lab.wait_until(lambda: server.info("persistence")["aof_enabled"] == 0, "the append-only file is disabled")
    assert server.ask("INCR", "a") == 2

    def is_noted() -> bool:
        return "unrestored=incomplete" in server.client.config_get(TITLE_SETTING)[TITLE_SETTING]

    assert is_noted()
    (server.directory / "restore.rdb.ignored").unlink()
    lab.wait_until(lambda: not is_noted(), "the note is withdrawn")
    server.terminate()

    server.conf_path.write_text(f"{plain}appendonly yes\n")
    lab.start(server)
    assert server.ask("INCR", "a") == 3
