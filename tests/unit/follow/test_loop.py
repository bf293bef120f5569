"""The loop of the followers disturbs no program: not under gevent, and not at its exit."""

import asyncio
import itertools
import selectors
import socket
import ssl
import subprocess
import sys
import threading
from contextlib import suppress

import pytest

from tests.lab.harness.certificates import Certificates
from tests.unit.follow.fakes import LIMIT_S, FakeSentinel, FakeServer
from trio_sentinel import Address, NoMaster, follow_master
from trio_sentinel.follow import hub, lines
from trio_sentinel.follow.settings import Login

AT_EXIT = """
import atexit, sys
from trio_sentinel import follow_master

@atexit.register
def ask():
    with follow_master(sys.argv[1]) as master:
        print(master.address())
"""


@pytest.fixture(autouse=True)
def _new_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    """Followers that other tests have left to the garbage collector keep theirs."""
    monkeypatch.setattr(hub, "_hub", None)
    monkeypatch.setattr(hub, "_followers", set())


def test_no_loop_is_running_while_other_greenlets_would_run(monkeypatch: pytest.MonkeyPatch) -> None:
    """gevent switches to them in `select`, and they share what asyncio keeps for the thread."""
    seen = set()

    class Selector(selectors.DefaultSelector):
        def select(self, timeout=None):
            seen.add(asyncio._get_running_loop())
            return super().select(timeout)

    monkeypatch.setattr(selectors, "DefaultSelector", Selector)
    with (
        FakeServer() as server,
        FakeSentinel(server.address) as sentinel,
        follow_master("orders", [sentinel.address], timeout=LIMIT_S) as master,
    ):
        master.address()
    assert seen == {None}


def test_a_follower_that_joins_while_the_thread_starts_shares_it(monkeypatch: pytest.MonkeyPatch) -> None:
    """As a second request does in a worker of ``gunicorn --preload -k gevent``."""
    start, threads, others = threading.Thread.start, [], []

    def start_and_switch(thread: threading.Thread) -> None:
        start(thread)
        if thread.name == "follow_master":
            threads.append(thread)
            if len(threads) == 1:
                others.append(follow_master("users", ["127.0.0.1:9"]).start())

    monkeypatch.setattr(threading.Thread, "start", start_and_switch)
    with follow_master("orders", ["127.0.0.1:9"]):
        others[0].close()
    assert len(threads) == 1


def test_host_names_are_resolved_after_the_main_thread_has_ended() -> None:
    with FakeServer() as server, FakeSentinel(server.address) as sentinel:
        url = f"sentinel://localhost:{sentinel.address.port}/orders?timeout={LIMIT_S}"
        done = subprocess.run([sys.executable, "-c", AT_EXIT, url], capture_output=True, text=True, check=False)
    assert (done.stdout, done.stderr) == (f"{server.address}\n", "")


def test_an_unexpected_error_is_not_reported_as_a_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*arguments: object, **options: object) -> None:
        raise RuntimeError("injected")

    monkeypatch.setattr(socket, "getaddrinfo", fail)
    with follow_master("orders", ["localhost:9"], timeout=0.1, answer_timeout=LIMIT_S) as master:
        for _ in range(10 * LIMIT_S):
            with pytest.raises(NoMaster) as raised:
                master.address()
            if "injected" in str(raised.value):
                return
    pytest.fail(str(raised.value))


def test_a_tls_connection_that_is_cancelled_at_any_step_closes_its_socket(tmp_path, monkeypatch) -> None:
    """The loop ends soon after the last follower, so closing cannot wait for the peer."""
    certificates, ours = Certificates(tmp_path), []
    login = Login(None, None, ssl.create_default_context(cafile=certificates.authority))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificates.certificate, certificates.key)
    sock_connect = asyncio.SelectorEventLoop.sock_connect
    monkeypatch.setattr(
        asyncio.SelectorEventLoop, "sock_connect", lambda *given: ours.append(given[1]) or sock_connect(*given)
    )

    async def connects_within(steps: int, listener: socket.socket) -> bool:
        task, theirs = asyncio.create_task(lines.connect(Address(*listener.getsockname()), login)), None
        for _ in range(steps):
            await asyncio.sleep(0)
            with suppress(BlockingIOError, ssl.SSLWantReadError):
                if theirs is None:
                    accepted, _ = listener.accept()
                    accepted.setblocking(False)
                    theirs = tls.wrap_socket(accepted, server_side=True, do_handshake_on_connect=False)
                theirs.do_handshake()
        task.cancel()
        with suppress(asyncio.CancelledError):
            (await task)[1].transport.abort()
        await asyncio.sleep(0)
        still_open = [one for one in ours if one.fileno() != -1]
        if theirs is not None:
            theirs.close()
        assert not still_open
        return not task.cancelled()

    for steps in itertools.count():
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.setblocking(False)
            if asyncio.run(connects_within(steps, listener)):
                break
