"""A sentinel that reaches no majority advises no change to a server: the others may have replaced its master."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec import json
from msgspec.structs import replace

from tests.sim.test_durable import cut, deployment, report, servers
from tests.unit.model.given import MASTER, NAME, P1, R1, R2, Given, given, peer_address, replica_info
from tests.unit.model.test_outage import report as report_of
from tests.unit.model.test_standing_orders import pause
from trio_sentinel.cli.screens.explain import explain_page
from trio_sentinel.cli.screens.page import text_of
from trio_sentinel.cli.screens.status import status_page
from trio_sentinel.model.reasons.wording import Code, Step
from trio_sentinel.reports.cluster import Answer, AskedSentinel, compared

LIFT = "min-replicas-to-write 0"
HERE = "10.0.1.1:26379"
ASK_THE_OTHERS = Step.CHECK_ELSEWHERE.text.format(sentinels="10.0.1.2:26379, 10.0.1.3:26379")


def partitioned(prepare: Callable[[Given], object] = lambda _: None) -> Given:
    kit = given()
    prepare(kit)
    for peer in kit.peers.values():
        peer.silent()
    kit.wait(20_000)
    return kit


def test_a_partitioned_sentinel_never_advises_lifting_the_fence() -> None:
    """Not even in the seconds between the closing of the fence and the timeout of the other sentinels."""
    made = deployment(down_after_s=30)
    old, *replicas = servers(made)
    for inside in (old, made._sentinel("s1")):
        for outside in (*replicas, made._sentinel("s2"), made._sentinel("s3")):
            cut(made, inside.address.host, outside.address.host)
    for _ in range(100):
        made.advance(0.1)
        assert LIFT not in json.encode(report(made)).decode()
    seen = report(made)
    assert "not-writable" in [one.code for one in seen.problems]
    assert seen.next_step.startswith("Change nothing here. Run trio-sentinel status on the host of another sentinel")
    assert not seen.next_command


@pytest.mark.parametrize(
    ("prepare", "advice"),
    [
        (lambda kit: (kit.info(R1, replica_info(MASTER, priority=0)), kit.lose(R2)), "CONFIG SET"),
        (pause, Code.PAUSED.hint.partition("{")[0].strip()),
    ],
)
def test_no_other_change_is_advised_either(prepare: Callable[[Given], object], advice: str) -> None:
    text = " ".join(text_of([explain_page(compared(report_of(partitioned(prepare)), ()))]).split())
    assert advice not in text
    assert ASK_THE_OTHERS in text


def test_status_sends_the_operator_to_a_sentinel_of_the_majority() -> None:
    minority, healthy = report_of(partitioned()), given()
    healthy.lose(R2)
    other = AskedSentinel(address=str(peer_address(P1)), id=P1, answers=True)
    answer = Answer(asked=other, masters={NAME: str(MASTER)}, reports={NAME: report_of(healthy).masters[0]})
    with_other, alone = (
        text_of([status_page(replace(compared(minority, answers), where=HERE))]) for answers in ([answer], [])
    )
    assert f"explain {NAME} {other.address}" in with_other
    assert ASK_THE_OTHERS in " ".join(alone.split())
    assert f"explain {NAME} {HERE}" not in with_other + alone
