"""The sentinels learn from a restarted server's title that its backup was not restored."""

from __future__ import annotations

from tests.sim.test_durable import override, report, servers
from trio_sentinel.model.records.override_kinds import Pause
from trio_sentinel.model.servers.data.restores import NotRestored
from trio_sentinel.sim import Deployment


def test_it_is_reported_until_serve_withdraws_its_note() -> None:
    made = Deployment()
    replica = servers(made)[1]
    made.kill(replica.address)
    made.restart(replica.address)
    replica.template = f"{{title}} unrestored={NotRestored.REPLICA.note}"
    made.advance(25)
    assert [one.code for one in report(made).problems] == ["not-restored"]
    override(made, Pause(master=made.name))
    made.advance(1)
    found = report(made).diagnosis
    assert (found.cause.code, [one.code for one in found.details]) == ("paused", ["not-restored"])
    assert "repeat the restore" in found.step and "trio-sentinel resume" not in found.step + found.command
    replica.template = "{title}"
    made.advance(12)
    assert not report(made).problems
