"""Which server has which role, as load balancers ask."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from tests.unit.web.http import NOBODY, open_port
from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import open_connection
from trio_sentinel.model.values import Notice, RunId
from trio_sentinel.reports.status import FailoverReport, InstanceState, MasterReport, ReplicaReport
from trio_sentinel.web.access import Refused
from trio_sentinel.web.roles import CHECKS, address_of, size_of
from trio_sentinel.wire import notices


def replica(address: str, *, state: InstanceState = "ok", up: bool = True, lag: int | None = 0) -> ReplicaReport:
    return ReplicaReport(address=address, state=state, link="up" if up else "down", lag_bytes=lag, promotable=True)


MASTER = MasterReport(
    name="m",
    address="a:1",
    state="ok",
    quorum=2,
    failover=FailoverReport(possible=True),
    replicas=(
        replica("b:1", lag=1024),
        replica("silent:1", state="down"),
        replica("alone:1", up=False),
        replica("new:1", lag=None),
    ),
)


@pytest.mark.parametrize(
    ("address", "lag", "roles"),
    [
        ("a:1", None, {"primary", "read-only"}),
        ("a:1", 0, {"primary", "read-only"}),
        ("b:1", None, {"replica", "read-only"}),
        ("b:1", 1024, {"replica", "read-only"}),
        ("b:1", 1023, set()),
        ("new:1", None, {"replica", "read-only"}),
        ("new:1", 1024, set()),
        ("silent:1", None, set()),
        ("alone:1", None, set()),
        ("stranger:1", None, set()),
    ],
)
def test_a_server_has_the_roles_that_the_sentinel_sees(address: str, lag: int | None, roles: set[str]) -> None:
    assert {role for role, why_not in CHECKS.items() if why_not(MASTER, address, lag) is None} == roles


def test_a_promoted_replica_is_no_replica_any_more() -> None:
    """From the promotion to the switch it is still among the replicas of the old master."""
    promoted = MasterReport(
        name="m", address="b:1", state="failover", quorum=2, failover=MASTER.failover, replicas=MASTER.replicas
    )
    assert {role for role, why_not in CHECKS.items() if why_not(promoted, "b:1", None) is None} == {
        "primary",
        "read-only",
    }


def test_haproxy_can_tell_the_address_in_its_own_header() -> None:
    state = "UP; address=10.0.0.1; port=6379; name=master/server1; node=lb; weight=1/1; scur=0/0; qcur=0"
    assert address_of({}, {"x-haproxy-server-state": state}) == "10.0.0.1:6379"
    assert address_of({}, {"x-haproxy-server-state": "UP; address=::1; port=6379"}) == "[::1]:6379"
    assert address_of({"address": "a:1"}, {"x-haproxy-server-state": state}) == "a:1"
    with pytest.raises(Refused, match=r"\?address=HOST:PORT"):
        address_of({}, {})


def test_a_lag_is_written_as_in_patroni() -> None:
    assert [size_of(text) for text in ("1", "16kB", "64MB", "1GB")] == [1, 16 << 10, 64 << 20, 1 << 30]
    with pytest.raises(Refused, match="such as"):
        size_of("much")


async def test_a_check_is_answered_to_get_head_and_options(tmp_path: Path) -> None:
    async with open_port(tmp_path) as port:
        for address, status in ((f"127.0.0.1:{NOBODY}", 200), ("127.0.0.1:8", 503)):
            path = f"/masters/mymaster/primary?address={address}"
            answers = {method: await port.ask(path, method) for method in ("GET", "HEAD", "OPTIONS")}
            assert {method: answer.status for method, answer in answers.items()} == dict.fromkeys(answers, status)
            assert [bool(answer.body) for answer in answers.values()] == [True, False, False]
        assert (await port.ask("/masters/other/primary?address=a:1")).status == 503
        assert (await port.ask("/masters/mymaster/primary?address=a:1", "POST")).status == 405


async def test_all_checks_fail_at_a_sentinel_that_has_not_heard_the_majority(tmp_path: Path) -> None:
    peers = [f"sentinel known-sentinel mymaster 127.0.0.{n} {NOBODY} {str(n) * 40}" for n in (2, 3)]
    for known, status in ((peers[:1], 200), (peers, 503)):
        async with open_port(tmp_path, *known) as port:
            for check in ("primary", "read-only", "majority"):
                answer = await port.ask(f"/masters/mymaster/{check}?address=127.0.0.1:{NOBODY}")
                assert answer.status == status
                assert (b"in a minority: 2 of 3 sentinels" in answer.body) == (status == 503)
            assert (await port.ask("/masters/other/majority")).status == 503


def test_an_ipv6_address_needs_no_brackets() -> None:
    assert {address_of({"address": text}, {}) for text in ("fd00::1:6379", "[fd00::1]:6379")} == {"[fd00::1]:6379"}


async def test_a_long_poll_is_held_only_while_its_client_has_the_answer(tmp_path: Path) -> None:
    async with open_port(tmp_path) as port:
        master, other = (f"/masters/mymaster/primary?address=127.0.0.1:{number}" for number in (NOBODY, 8))
        for path, status in (
            (f"{master}&wait=60", 200),
            (f"{master}&wait=60&state=down", 200),
            (f"{other}&wait=60&state=up", 409),
            (f"{other}&wait=0&state=down", 409),
            ("/masters/other/primary?address=a:1&wait=60&state=down", 503),
            (f"{master}&wait=61", 400),
            (f"{master}&wait=nan", 400),
            (f"{master}&wait=1&state=200", 400),
        ):
            assert (await port.ask(path)).status == status, path
        began_s = trio.current_time()
        assert (await port.ask(f"{master}&wait=0.1&state=up")).status == 200
        assert trio.current_time() - began_s >= 0.1


async def test_a_switch_ends_a_long_poll(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("trio_sentinel.web.routes.RECHECK_S", 1e9)
    async with open_port(tmp_path) as port, trio.open_nursery() as nursery:

        async def poll(number: int, state: str, status: int) -> None:
            path = f"/masters/mymaster/primary?address=127.0.0.1:{number}&wait=60"
            ends_at_s = trio.current_time() + 60
            assert (await port.ask(path, x_haproxy_server_state=state)).status == status
            assert trio.current_time() < ends_at_s

        await port.ask("/masters/mymaster/majority")  # the server has started
        nursery.start_soon(poll, NOBODY, "UP; name=a", 409)
        nursery.start_soon(poll, 8, "DOWN; name=b", 200)
        await trio.sleep(0.3)
        hello = f"127.0.0.1,7,{'a' * 40},5,mymaster,127.0.0.1,8,5"
        async with open_connection(str(tmp_path / "s"), Access()) as connection:
            assert await connection.ask("PUBLISH", "__sentinel__:hello", hello) == 1


async def test_the_notice_of_a_handover_and_its_end_each_end_a_long_poll(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("trio_sentinel.web.routes.RECHECK_S", 1e9)
    path, peer = f"/masters/mymaster/primary?address=127.0.0.1:{NOBODY}&wait=60", RunId("a" * 40)
    async with open_port(tmp_path) as port, open_connection(str(tmp_path / "s"), Access()) as connection:

        async def publish(payload: str) -> None:
            await trio.sleep(0.2)
            assert await connection.ask("PUBLISH", "__sentinel__:hello", payload) == 1

        await publish(f"127.0.0.1,7,{peer},0,mymaster,127.0.0.1,{NOBODY},0")
        for length_ms, state, status in ((6000, "UP", 409), (0, "DOWN", 200)):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(publish, notices.message(Notice(peer, "mymaster", 0, length_ms)).decode())
                ends_at_s = trio.current_time() + 60
                assert (await port.ask(path, x_haproxy_server_state=state)).status == status
                assert trio.current_time() < ends_at_s
