"""A host probe is a miss only if neither the link's data nor a new connection gets any answer."""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from tests.unit.runtime.links.test_link import LINK, RecordingTransport, ScriptedModel
from trio_sentinel.model import effects as fx
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Channel
from trio_sentinel.runtime.links.host_probe import MAX_PENDING
from trio_sentinel.runtime.links.manager import LinkManager
from trio_sentinel.runtime.sockets.dialing import UNANSWERED_S
from trio_sentinel.runtime.sockets.transport import SocketTransport

ACCEPTED = 0


class Attempt(SimpleNamespace):
    """A `Dialing`. The kernel may have its `result`, an errno, before a busy sentinel has noticed."""

    result, closed = None, False

    def read_now(self) -> None:
        if self.result is not None and not self.closed:
            self.close()
            if self.result == ACCEPTED:
                assert self.connected(self.transport) is not None
            else:
                self.on_failed(os.strerror(self.result))

    def close(self) -> None:
        self.closed = True


class Host:
    """The reactor of a link manager. The master's host answers nothing unless a test says so."""

    stopwatch_s = float

    def __init__(self) -> None:
        self.attempts, self.timers, self.acknowledges, self.model = [], [], False, ScriptedModel()
        master = Master(name="mymaster", address=LINK.address, settings=MasterSettings(quorum=2))
        self.model.state.masters[master.name] = master
        self.links = LinkManager(self, self.model, tls=object(), source_address="127.0.0.2")

    def dial(self, place, connected, tls=None, **options) -> Attempt:
        self.attempts.append(
            Attempt(place=place, connected=connected, tls=tls, transport=RecordingTransport(), **options)
        )
        return self.attempts[-1]

    def defer(self, callback) -> None:
        callback()

    def call_later(self, callback, after_s) -> None:
        self.timers.append((callback, after_s))

    @property
    def pending(self) -> list[Attempt]:
        return [one for one in self.attempts if not one.closed]

    def misses(self, *, is_first: bool = False) -> bool:
        self.links.execute(fx.ProbeHost(LINK, LINK.address, is_first))
        return self.model.heard.pop().is_miss


@pytest.fixture
def host() -> Iterator[Host]:
    host = Host()
    with host.links.lease_master("mymaster"):
        host.links.execute(fx.OpenLink(LINK, LINK.address, Channel.COMMAND))
        link = host.attempts.pop()
        link.transport.is_unacknowledged = lambda: not host.acknowledges
        link.connected(link.transport)
        yield host


@pytest.mark.parametrize("attempt", [0, -1], ids=["oldest", "newest"])
@pytest.mark.parametrize("result", [ACCEPTED, errno.ECONNREFUSED, errno.EMFILE, errno.ENETUNREACH])
def test_one_answer_or_local_error_ends_a_series_of_misses(host, attempt, result):
    assert all(host.misses() for _ in range(3))
    host.attempts[1].result = errno.EHOSTUNREACH
    host.attempts[attempt].result = result
    assert not host.misses()
    assert host.misses(is_first=True)
    assert host.pending == host.attempts[3:]


def test_a_host_that_its_router_cannot_reach_is_silent(host):
    for _ in range(3):
        assert host.misses()
        host.attempts[-1].result = errno.EHOSTUNREACH


def test_a_host_that_acknowledges_data_is_alive_and_gets_no_new_connection(host):
    assert host.misses()
    host.acknowledges = True
    assert (host.misses(), host.pending, len(host.attempts)) == (False, [], 1)


def test_nothing_is_known_without_a_link(host):
    assert host.misses()
    host.links.execute(fx.CloseLink(LINK, Channel.COMMAND, "test"))
    assert (host.pending, host.misses()) == ([], False)


def test_a_probe_takes_the_links_route_and_needs_nothing_from_the_process(host):
    """A TLS handshake would make a busy server look like a dead host."""
    host.misses()
    (attempt,) = host.attempts
    attempt.result = ACCEPTED
    attempt.read_now()
    assert (attempt.place, attempt.source_address, attempt.tls) == (LINK.address, "127.0.0.2", None)
    assert (attempt.transport.writes, attempt.transport.closed) == ([], True)


def test_unanswered_attempts_are_limited_in_number_and_time(host):
    assert all(host.misses() for _ in range(2 * MAX_PENDING))
    assert host.pending == host.attempts[MAX_PENDING:]
    for callback, after_s in host.timers:
        assert 0.5 <= after_s < UNANSWERED_S[0]
        callback()
    assert not host.pending


class Recorded(socket.socket):
    """A socket with these fields in its ``struct tcp_info``, at their offsets in <linux/tcp.h>."""

    def record(self, *, retransmits=0, unacked=0, last_ack_ms=100, rtt_us=200, notsent=0, window=65_535, size=232):
        info = memoryview(bytearray(232))
        info[2] = retransmits
        for offset, value in {24: unacked, 56: last_ack_ms, 68: rtt_us, 144: notsent, 228: window}.items():
            info.cast("I")[offset // 4] = value
        self.getsockopt = lambda *option: bytes(info[:size])


@pytest.mark.parametrize(
    ("record", "is_unacknowledged"),
    [
        pytest.param({}, False, id="all acknowledged"),
        pytest.param({"unacked": 1}, True, id="no acknowledgement"),
        pytest.param({"unacked": 1, "last_ack_ms": 60}, False, id="a delayed acknowledgement"),
        pytest.param({"unacked": 1, "rtt_us": 150_000, "notsent": 1}, False, id="a slow link"),
        pytest.param({"unacked": 1, "rtt_us": 150_000, "retransmits": 1}, True, id="a slow link that retransmits"),
        pytest.param({"notsent": 1}, True, id="dropped by our own firewall"),
        pytest.param({"notsent": 1, "window": 0}, False, id="a busy process has a full buffer"),
        pytest.param({"notsent": 1, "size": 192}, False, id="an old kernel reports no window"),
    ],
)
def test_what_the_kernel_knows_about_a_link(record, is_unacknowledged):
    with Recorded() as sock:
        sock.record(**record)
        assert SocketTransport(sock, None, None).is_unacknowledged() is is_unacknowledged


def test_a_link_without_a_tcp_record_is_no_sign_of_a_dead_host():
    with socket.socket(socket.AF_UNIX) as sock:
        assert not SocketTransport(sock, None, None).is_unacknowledged()
