"""Real servers that differ: what ``status``, ``doctor`` and a switchover make of their INFO and their users."""

from __future__ import annotations

import json

import pytest
import redis

from tests.lab.harness.lab import MASTER, Kind, Lab, Monitor
from trio_sentinel.cli import main

pytestmark = [pytest.mark.real, pytest.mark.any_server]

LEAST = (
    "allchannels +ping +info +publish +subscribe +multi +exec +slaveof +failover +config|rewrite +client|setname "
    "+client|kill +client|pause +client|unpause +script|kill"
)


def test_differences_are_found_and_stop_a_switchover(lab: Lab) -> None:
    if Kind.OURS.runs_as is not Kind.OURS:
        pytest.skip("stock compares nothing")
    master = lab.server()
    replica = lab.server(replica_of=master)
    for number in range(100):  # more than a link would read
        master.ask("ACL", "SETUSER", f"app{number}", "on", ">secret")
    replica.ask("CONFIG", "SET", "maxmemory", "1000")
    sentinel = lab.sentinel(Kind.OURS, Monitor(master.port, quorum=1))

    def is_reported() -> bool:
        report = str(sentinel.ask("SENTINEL", "EXPLAIN", MASTER))
        return "missing-user" in report and "low-maxmemory" in report and "not-compared" not in report

    lab.wait_until(is_reported, "the differences are reported")
    with pytest.raises(redis.ResponseError, match="maxmemory"):
        sentinel.ask("SENTINEL", "SWITCHOVER", MASTER)
    assert "low-maxmemory" in str(sentinel.ask("SENTINEL", "SWITCHOVER", MASTER, "PLAN", "FORCE"))


def test_doctor_passes_with_the_least_permissions_and_reads_more_with_a_second_login(
    lab: Lab, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("trio_sentinel.cli.doctor.servers.HELLOS_S", 0.0)
    monkeypatch.setattr("trio_sentinel.cli.doctor.command.SLOW_SAVE_MS", 10**6)
    master = lab.server()
    for server in (master, lab.server(replica_of=master)):
        server.ask("ACL", "SETUSER", "sentinel", "on", ">secret", *LEAST.split())
        server.ask("ACL", "SETUSER", "auditor", "on", ">audit", "+config|get", "+acl|list")
    master.ask("ACL", "SETUSER", "app", "on", ">secret")
    lines = [f"sentinel auth-user {MASTER} sentinel", f"sentinel auth-pass {MASTER} secret"]
    file = lab.sentinel(Kind.OURS, Monitor(master.port, quorum=1), lines=lines, start=False).conf_path

    def doctor(*words: str) -> tuple[int, str]:
        ended = main(["doctor", "--json", str(file), *words])
        return ended, str(json.loads(capsys.readouterr().out)["findings"])

    ended, found = doctor()
    assert (ended, "no-config-get" in found, "not-compared" in found) == (0, True, True), found
    (file.parent / "password").write_text("audit\n")
    ended, found = doctor("--server-user", "auditor", "--server-password-file", str(file.parent / "password"))
    assert (ended, "no-config-get" in found, "missing-user" in found) == (1, False, True), found
    (file.parent / "sentinel.toml").write_text('[salvage]\ndir = "salvage"\n')
    ended, found = doctor()
    assert (ended, "+psync" in found) == (2, True), found
    syncs = master.info("stats")["sync_full"]
    master.ask("ACL", "SETUSER", "sentinel", "+psync")
    assert doctor()[1].count("+psync") == 1, "only the replica lacks it now"
    assert master.info("stats")["sync_full"] == syncs
