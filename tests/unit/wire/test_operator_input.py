"""Operator commands accept short forms where only one thing can be meant."""

from __future__ import annotations

import pytest

from tests.unit.model.given import MASTER, NAME, P1, R1, R2, given, peer_address
from trio_sentinel.cli.first_words import hint_for
from trio_sentinel.errors import CommandRefused
from trio_sentinel.model.records.override_kinds import Forget
from trio_sentinel.model.state import Replica
from trio_sentinel.model.values import Address
from trio_sentinel.wire.operator.commands import LENGTH, TIMEOUT, TO
from trio_sentinel.wire.operator.members import member_of, server_of
from trio_sentinel.wire.operator.value_types import length_ms


@pytest.mark.parametrize("text", ["5400", "90m", "90 min", "1h30m", "1H 30M", "1.5h", "1 hour 30 minutes", "5400000ms"])
def test_a_duration_has_many_spellings(text: str) -> None:
    assert length_ms(text) == TIMEOUT.type.from_cli(text) == 5_400_000


@pytest.mark.parametrize("text", ["", "h", "1h30", "1.5", "-5m", "1 month", "1y", "\N{ARABIC-INDIC DIGIT ONE}"])
def test_an_unclear_duration_is_refused(text: str) -> None:
    assert length_ms(text) is None


@pytest.mark.parametrize("seconds", [1, 600, 45_000, 90_000, 600_000])
def test_a_bare_number_over_resp_is_seconds(seconds: int) -> None:
    assert LENGTH.type.from_resp([str(seconds)]) == seconds * 1000


def test_a_server_needs_no_port_or_domain_unless_several_fit() -> None:
    kit = given()
    named = Address("db4.example.com", 6380)
    kit.master.replicas[named] = Replica(address=named)

    def meant(text: str) -> Address | None:
        return server_of(kit.engine.state, kit.master, TO.type.from_cli(text))

    assert [meant(text) for text in (R2.host, MASTER.host, "DB4", "db4:6380")] == [R2, MASTER, named, named]
    assert [meant(text) for text in ("db", "10.0.0", "fd00::2")] == [("db", 0), ("10.0.0", 0), ("fd00::2", 0)]
    second = Address(R2.host, 6380)
    kit.master.replicas[second] = Replica(address=second)
    with pytest.raises(CommandRefused, match=f"ambiguous.*{R2}, {second}"):
        meant(R2.host)


def test_forget_takes_a_host_or_the_id_that_status_shows() -> None:
    kit = given()
    state, master, neighbour = kit.engine.state, kit.master, Address(peer_address(P1).host, 6379)
    assert member_of(state, master, R1.host) == Forget(master=NAME, replica=R1)
    assert member_of(state, master, P1[:8]) == Forget(master=NAME, sentinel=P1)
    master.replicas[neighbour] = Replica(address=neighbour)
    with pytest.raises(CommandRefused, match="ambiguous"):
        member_of(state, master, neighbour.host)
    master.replicas[neighbour].s_down = True
    assert member_of(state, master, neighbour.host) == Forget(master=NAME, replica=neighbour)


def test_a_command_of_another_tool_leads_to_ours() -> None:
    assert "'trio-sentinel switchover'" in (hint_for("failover", alone=False) or "")
