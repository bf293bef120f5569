"""``ok`` means that clients can connect and write, and that their writes are replicated."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from tests.unit.model.given import MASTER, NAME, R1, R2, Given, given, replica_info
from trio_sentinel.cli.client.access import CRITICAL, GOOD, WARNING
from trio_sentinel.cli.screens.page import text_of
from trio_sentinel.cli.screens.status import status_page, worst
from trio_sentinel.model import inputs as i
from trio_sentinel.model.observe.history.refusals import RECENT_MS
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.settings import GlobalSettings
from trio_sentinel.model.values import Address, PeerLink, ServerLink
from trio_sentinel.reports.cluster import ClusterReport, compared
from trio_sentinel.reports.status import report_on
from trio_sentinel.web import metrics
from trio_sentinel.wire import readings
from trio_sentinel.wire.replies import ErrorReply

# ruff: noqa: ISC004
REPLID = "1" * 40
LIMIT = 100_000_000
FULL = "ERR max number of clients reached"
USUAL = {
    "connected_clients": 50,
    "maxclients": 200,
    "used_memory": 20_000_000,
    "maxmemory": LIMIT,
    "maxmemory_policy": "noeviction",
    "mem_not_counted_for_evict": 0,
    "loading": 0,
    "rejected_connections": 0,
}


def master_says(
    kit: Given,
    *,
    lags: tuple[tuple[Address, int], ...] = ((R1, 0), (R2, 0)),
    good: int | None = None,
    errors: str = "ERR:count=1",
    expires: int = 0,
    offset: int = 1000,
    **fields: object,
) -> None:
    """The master answers INFO with this text from now on."""
    lines = [f"{name}:{value}" for name, value in (USUAL | fields).items()]
    lines += ["# Replication", "role:master", f"connected_slaves:{len(lags)}"]
    lines += [] if good is None else [f"min_slaves_good_slaves:{good}"]
    lines += [f"slave{n}:ip={at.host},port={at.port},state=online,offset=9,lag={s}" for n, (at, s) in enumerate(lags)]
    lines += [f"master_replid:{REPLID}", f"master_repl_offset:{offset}", "# Errorstats", f"errorstat_{errors}"]
    text = "\r\n".join(["# Server", *lines, "# Keyspace", f"db0:keys=9,expires={expires},", ""]).encode()
    kit.servers[MASTER].text = text
    kit.info(MASTER, readings.info(text))


def serving(**changes: object) -> Given:
    kit = given()
    for address in (R1, R2):
        kit.info(address, replica_info(replid=REPLID, run_id=f"{address.host:0<40}", keys=9))
    master_says(kit)
    master_says(kit, **changes)  # type: ignore[arg-type]
    return kit


def report(kit: Given) -> ClusterReport:
    return compared(report_on(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms), ())


def verdict(kit: Given) -> tuple[int, str]:
    """The exit status, and the code of the cause."""
    found = report(kit).masters[0].diagnosis
    return worst(report(kit)), "" if found is None else found.cause.code


def page(kit: Given) -> str:
    return " ".join(text_of([status_page(report(kit))]).split())


def promoting_slowly() -> Given:
    kit = given()
    kit.elected()
    kit.servers[R1].silent()
    kit.wait(3000)
    return kit


WELL, OOM, NO_ROOM = (GOOD, ""), (CRITICAL, "maxmemory"), (CRITICAL, "maxclients")
SITUATIONS: dict[Code, tuple[str, Callable[[], Given]]] = {
    Code.MAXMEMORY: (
        "master: The master refuses writes (OOM): it uses 102 MB of its maxmemory of 100 MB, and finds no key to evict "
        "(noeviction)",
        lambda: serving(used_memory=102_000_000),
    ),
    Code.MAXCLIENTS: (
        "master: The master refuses new connections, also from replicas: it has reached maxclients (200)",
        lambda: serving(connected_clients=198),
    ),
    Code.NOT_REPLICATED: (
        "master: No replica receives the master's writes, so a failover would lose them",
        lambda: serving(lags=((R1, 9), (R2, 9))),
    ),
    Code.LINK_SILENT: (
        f"{R1}: The master has not heard from it for 9 s. It still reports its link as up",
        lambda: serving(lags=((R1, 9), (R2, 0))),
    ),
    Code.SLOW_ROLE_CHANGE: (
        f"master: No reply from {R1} for 2 s after a change of role: its CONFIG REWRITE waits for the disk",
        promoting_slowly,
    ),
}
"""For ``test_reasons.py``."""


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, WELL),
        ({"used_memory": LIMIT + 1}, OOM),
        ({"used_memory": LIMIT - 2000}, OOM),
        ({"used_memory": LIMIT - 2_000_000}, WELL),
        ({"used_memory": LIMIT - 2_000_000, "errors": "OOM:count=7"}, OOM),
        ({"used_memory": 2 * LIMIT, "mem_not_counted_for_evict": LIMIT + 9_000_000}, WELL),
        ({"used_memory": LIMIT + 1, "maxmemory": 0}, WELL),
        ({"used_memory": LIMIT + 1, "maxmemory_policy": "allkeys-lru"}, WELL),
        ({"used_memory": LIMIT + 1, "maxmemory_policy": "volatile-lru", "expires": 3}, WELL),
        ({"used_memory": LIMIT + 1, "maxmemory_policy": "volatile-lru"}, OOM),
        ({"errors": "OOM:count=1"}, WELL),
        ({"connected_clients": 197}, WELL),
        ({"connected_clients": 198}, NO_ROOM),
        ({"connected_clients": 190, "rejected_connections": 4}, NO_ROOM),
        ({"good": 2}, WELL),
        ({"good": 0}, (CRITICAL, "not-writable")),
        ({"lags": ((R1, 3), (R2, 0))}, WELL),
        ({"lags": ((R1, 9), (R2, 0))}, (WARNING, "link-silent")),
        ({"lags": ((R1, 0), (R1, 50), (R2, 0))}, WELL),
        ({"lags": ((R2, 0),), "offset": 2000}, (WARNING, "link-silent")),
        ({"lags": ((R2, 0),)}, WELL),  # R1 has all that the master had written then, so it has connected since
    ],
    ids=str,
)
def test_what_an_info_of_the_master_means(changes: dict[str, object], expected: tuple[int, str]) -> None:
    assert verdict(serving(**changes)) == expected


@pytest.mark.parametrize(
    ("counted", "expected"),
    [(lambda n: {"errors": f"OOM:count={n}"}, OOM), (lambda n: {"rejected_connections": n}, NO_ROOM)],
)
def test_refusals_far_below_a_limit_count_while_they_repeat(
    counted: Callable[[int], dict[str, str]], expected: tuple[int, str]
) -> None:
    kit = serving(**counted(1))
    kit.wait(3000)
    assert verdict(kit) == WELL
    master_says(kit, **counted(2))  # type: ignore[arg-type]
    assert verdict(kit) == expected
    kit.wait(RECENT_MS + 2000)
    assert verdict(kit) == WELL


def test_the_memory_of_an_installed_server_is_raised_in_the_inventory() -> None:
    kit = serving(used_memory=LIMIT + 1, config_file="/var/lib/trio-sentinel-server/shop/server.conf")
    found = report(kit).masters[0].diagnosis
    assert found is not None and "server_config" in found.step and not found.command


def test_the_end_of_a_cause_is_seen_within_seconds() -> None:
    kit = serving(connected_clients=198, rejected_connections=5)
    healthy = serving(rejected_connections=9).servers[MASTER]
    kit.servers[MASTER] = healthy
    assert verdict(kit) == NO_ROOM
    kit.wait(2000)
    assert verdict(kit) == WELL


def test_the_operators_own_min_replicas_to_write_is_seen_by_its_refusals() -> None:
    kit = serving(good=2)
    master_says(kit, good=2, errors="NOREPLICAS:count=3")
    found = report(kit).masters[0].diagnosis
    assert found is not None and found.outage
    assert (found.step, found.fallback_command[-23:]) == (f"Start a replica of {MASTER}", "min-replicas-to-write 2")
    master_says(kit, errors="NOREPLICAS:count=5")
    assert verdict(kit) == WELL


def test_links_that_the_master_does_not_hear_are_not_shown_as_up() -> None:
    kit = serving(lags=((R1, 9), (R2, 9)))
    assert [one.link for one in report(kit).masters[0].replicas] == ["down", "down"]
    assert "NOT REPLICATED" in page(kit)
    assert "masterauth" not in page(kit) and "would work" not in page(kit)


def test_replicas_that_cannot_reconnect_point_to_maxclients() -> None:
    kit = serving(lags=(), good=0, connected_clients=200)
    for address in (R1, R2):
        kit.info(address, replica_info(replid=REPLID, keys=9, master_link_up=False, master_link_down_ms=9000))
    assert verdict(kit) == NO_ROOM
    assert all("maxclients" in one.problems[0].hint for one in report(kit).masters[0].replicas)


def test_a_sentinel_that_finds_no_room_does_not_blame_the_network() -> None:
    kit = serving()
    kit.servers[MASTER].silent()
    for _ in range(8):
        kit.hear(i.AccessDenied(ServerLink(NAME, MASTER), FULL))
        kit.wait(1000)
    assert kit.master.s_down
    assert verdict(kit) == NO_ROOM
    kit.wait(6000)  # its host has died
    assert verdict(kit) != NO_ROOM


def test_the_metrics_name_the_cause() -> None:
    masters = report(serving(used_memory=2 * LIMIT, lags=((R1, 9), (R2, 0)))).masters
    assert metrics._of_members(masters).decode().splitlines()[2:] == [
        f'trio_sentinel_member_problem{{master_name="{NAME}",role="{role}",address="{at}",code="{code}"}} 1'
        for role, at, code in (("master", MASTER, "maxmemory"), ("replica", R1, "link-silent"))
    ]


def test_a_sentinel_that_cannot_look_up_the_others_says_so() -> None:
    kit = given()
    assert kit.disk is not None
    (master,) = kit.disk.masters
    peers = tuple((run_id, Address(f"host-{run_id[0]}", 26379)) for run_id, _ in master.peers)
    for run_id, _ in peers:
        kit._partner(PeerLink(run_id)).reachable = False
    settings = GlobalSettings(resolve_hostnames=True)
    kit.restart(disk=replace(kit.disk, settings=settings, masters=(replace(master, peers=peers),)))
    kit.wait(10_000)
    assert verdict(kit)[1] == Code.NAME_UNRESOLVED.code
    assert "DNS lookup failed for host-b, host-c" in page(kit)


def test_a_reader_that_has_acknowledged_nothing_has_confirmed_no_write() -> None:
    """A salvage is such a reader."""
    line = b"role:master\r\nslave0:ip=10.0.0.8,port=0,state=online,offset=%d,lag=0\r\n"
    assert [readings.info(line % offset).readers for offset in (0, 10)] == [(), (Address("10.0.0.8", 0),)]


def test_a_full_master_is_not_said_to_forbid_the_position_marker() -> None:
    assert readings.marker_error(ErrorReply(b"OOM command not allowed when used memory > 'maxmemory'.")) == ""
