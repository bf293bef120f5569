"""The role checks and both HAProxy examples in a real partition. The files are used as they are."""

from __future__ import annotations

import http.client
import shutil
import signal
import time
from contextlib import closing
from typing import Final

import pytest

from tests.lab.harness.connection import Conn
from tests.lab.harness.drop_in import (
    IN_MEMORY,
    add_servers,
    settled_master,
    start_sentinels,
)
from tests.lab.harness.lab import LOOPBACK, MASTER, Flavour, Kind, Lab
from tests.lab.harness.machines import SERVER_PORT, Machine, cut_links, restore_links
from tests.lab.harness.processes import REPOSITORY, Child

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.ours_only]

HAPROXY: Final = shutil.which("haproxy", path="/usr/sbin:/usr/local/sbin:/usr/bin:/usr/local/bin")
FILES: Final = ("haproxy.cfg", "haproxy-roles.cfg")
DOWN_AFTER_MS: Final = 5000
USERS: Final = ("user default on nopass &* +@all", "user haproxy on >PASSWORD -@all +sentinel|get-master-addr-by-name")


def start_hosts(lab: Lab, hosts: list[Machine], kinds: list[Kind]) -> None:
    lab.start(*add_servers(hosts, Flavour.VALKEY9, *IN_MEMORY))
    extras = '[http]\nlisten = "0.0.0.0:8080"\n'
    for host, kind in zip(hosts, kinds, strict=True):
        start_sentinels([host], hosts[0].address, *USERS, down_after_ms=DOWN_AFTER_MS, extras=extras, kind=kind)
    lab.wait_until(lambda: settled_master(hosts), "the sentinels know everybody")
    # A proxy that starts earlier marks a sentinel as down until its next check, and then has none to fall back on.
    ours = [host for host, kind in zip(hosts, kinds, strict=True) if kind is Kind.OURS]
    lab.wait_until(lambda: all(check(one, "majority", hosts[0]) == 200 for one in ours), "each has a majority")


def check(at: Machine, role: str, server: Machine) -> int:
    """The status of a role check at the sentinel on `at`."""
    with at.inside(), closing(http.client.HTTPConnection(LOOPBACK, 8080, timeout=30)) as connection:
        connection.request("GET", f"/masters/{MASTER}/{role}?address={server.address}:{SERVER_PORT}")
        return connection.getresponse().status


def start_proxy(machine: Machine, file: str, *more: str) -> Child:
    return machine.run("haproxy", str(HAPROXY), "-db", "-f", str(REPOSITORY / "docs" / "deploy" / file), *more)


def connect(proxy: Machine, port: int = 6379) -> Conn:
    with proxy.inside():
        return Conn(port, LOOPBACK, 30)


def served_by(conn: Conn) -> str | None:
    """The address of the server behind a connection; None if the proxy has closed it."""
    try:
        return str(conn.ask("CLIENT", "INFO")).partition(" laddr=")[2].partition(":")[0] or None
    except OSError, EOFError:
        return None


def routes_to(proxy: Machine, port: int = 6379) -> str | None:
    try:
        with closing(connect(proxy, port)) as conn:
            return served_by(conn)
    except ConnectionError:
        return None


@pytest.mark.long
@pytest.mark.skipif(HAPROXY is None, reason="haproxy is not installed (apt-get install haproxy)")
def test_the_minority_side_closes_and_the_majority_side_follows_the_failover(lab: Lab) -> None:
    """Each side has one proxy for each file. One sentinel of the majority is stock, so it has no HTTP port."""
    a, b, c, *proxies = lab.add_machines("abcdefg")
    stranded, with_majority = proxies[:2], proxies[2:]
    start_hosts(lab, [a, b, c], [Kind.OURS, Kind.OURS, Kind.VALKEY])
    running = [start_proxy(proxy, file) for proxy, file in zip(proxies, FILES * 2, strict=True)]
    for proxy in proxies:
        lab.wait_until(lambda proxy=proxy: routes_to(proxy) == a.address, f"the proxy on {proxy} finds the master")
        lab.wait_until(lambda proxy=proxy: routes_to(proxy, 6380) in (b.address, c.address), "and a replica")
    sessions = [connect(proxy) for proxy in proxies]
    assert [served_by(session) for session in sessions] == [a.address] * 4
    assert (check(a, "primary", a), check(b, "primary", a)) == (200, 200)

    cut_links([a, *stranded], [b, c, *with_majority])
    began_s, took_s = time.monotonic(), {}

    def note(what: str, is_so: bool) -> None:
        if is_so:
            took_s.setdefault(what, round(time.monotonic() - began_s, 1))

    def all_has_happened() -> bool:
        assert check(b, "majority", a) == 200
        note("/primary closed", check(a, "primary", a) == 503)
        note("promotion", "master" in (b.server.role, c.server.role))
        for file, session, proxy in zip(FILES, sessions, with_majority, strict=False):
            note(f"{file} closed its session", served_by(session) is None)
            if "promotion" in took_s:
                note(f"{file} routes to the new master", routes_to(proxy) in (b.address, c.address))
        return len(took_s) == 6

    lab.wait_until(all_has_happened, "the minority closes, and the majority fails over")
    print("seconds after the partition:", took_s)
    new = b if b.server.role == "master" else c
    assert a.server.role == "master"
    assert (check(a, "primary", a), check(a, "read-only", a), check(b, "primary", new)) == (503, 503, 200)

    for proxy, file, old in zip(stranded, FILES, running, strict=False):  # a reload forgets what was checked
        old.send_signal(signal.SIGUSR1)
        old.wait_exit()
        start_proxy(proxy, file)
        with closing(lab.wait_until(lambda proxy=proxy: connect(proxy), "it listens again", pause=0.001)) as first:
            assert served_by(first) is None

    restore_links([a, *stranded], [b, c, *with_majority])

    def is_back() -> bool:
        assert check(a, "primary", a) == 503
        routes = {routes_to(proxy) for proxy in stranded}
        assert a.address not in routes
        return routes == {new.address} and check(a, "primary", new) == 200

    lab.wait_until(is_back, "the former minority follows the new master", pause=0.01)
    for session in sessions:
        session.close()


@pytest.mark.long
@pytest.mark.skipif(HAPROXY is None, reason="haproxy is not installed (apt-get install haproxy)")
def test_sessions_survive_the_restart_and_the_partition_of_the_first_sentinel(lab: Lab) -> None:
    """The master is on the second host. The proxies reach everybody, also the sentinel that is in a minority."""
    a, b, c, *proxies = lab.add_machines("abcde")
    start_hosts(lab, [b, a, c], [Kind.OURS] * 3)
    for proxy, file in zip(proxies, FILES, strict=True):
        start_proxy(proxy, file)
    for proxy in proxies:
        lab.wait_until(lambda proxy=proxy: routes_to(proxy) == b.address, f"the proxy on {proxy} finds the master")
    with closing(connect(proxies[0])) as one, closing(connect(proxies[1])) as other:

        def says(status: int) -> None:
            lab.wait_until(lambda: check(a, "majority", b) == status, f"the first sentinel answers {status}")
            time.sleep(2)  # for the checks of the proxies
            assert (served_by(one), served_by(other)) == (b.address, b.address)

        a.sentinel.kill()
        a.sentinel.spawn()
        says(200)
        cut_links([a], [b, c])
        says(503)
        restore_links([a], [b, c])
        says(200)
