"""Which replies of the server confirm a barrier, repeat it, or end the term."""

import pytest

from trio_sentinel.serve.relay.barriers import NOT_MASTER, SILENT, SLOW, TOO_FEW, Barriers
from trio_sentinel.wire import resp

PUBLISHED = resp.integer(0)


def state(required=2, role="master", replid="a", lags=(0, 0, 0), good=3):
    """The replies to CONFIG GET and INFO."""
    info = f"# Replication\r\nrole:{role}\r\nmaster_replid:{replid * 40}\r\nmin_slaves_good_slaves:{good}\r\n"
    info += "".join(f"slave{n}:ip=r{n},port=6379,state=online,offset=1,lag={lag}\r\n" for n, lag in enumerate(lags))
    return resp.bulks(["min-replicas-to-write", str(required)]) + resp.bulk(info)


class Server:
    """The transport of a relay with W = 2 that has sent its first barrier."""

    def __init__(self):
        self.results, self.sent, self.now_s = [], b"", 0
        self.barriers = Barriers(
            self, lambda: self.now_s, list, lambda: self.results.append("confirmed"), self.results.append
        )
        self.barriers.check()
        self.barriers.received(state())
        self.barriers.begin()

    def send(self, data):
        self.sent += data

    def close(self, *, flush):
        pass

    def answer(self, replies, acknowledged):
        self.barriers.received(replies + resp.integer(acknowledged))
        return self.results


@pytest.mark.parametrize(("required", "enough"), [(2, 2), (3, 3), (1, 2)], ids=["same W", "raised", "lowered"])
def test_a_barrier_is_repeated_until_w_replicas_confirm_it(required, enough):
    server = Server()
    for _ in range(20):
        assert server.answer(state(required) + PUBLISHED, enough - 1) == []
    assert server.sent.count(b"WAIT") == 21
    assert server.answer(state(required) + PUBLISHED, enough) == ["confirmed"]


@pytest.mark.parametrize("error", ["BUSY", "MISCONF", "NOPERM"])
def test_an_error_neither_confirms_a_barrier_nor_ends_the_term(error):
    server = Server()
    assert server.answer(state() + resp.error(error), 2) == []
    assert error in server.barriers.why_late()
    server.barriers.check()
    server.barriers.received(state())
    assert server.answer(state() + PUBLISHED, 2) == ["confirmed"]
    assert not server.barriers.why_late()


@pytest.mark.parametrize("changed", [state(role="slave"), state(replid="b")], ids=["demoted", "promoted again"])
def test_confirmations_for_another_master_end_the_term(changed):
    assert Server().answer(changed + PUBLISHED, 2) == [NOT_MASTER]


@pytest.mark.parametrize(
    "changed", [state(role="slave"), state(replid="b"), state(replid="")], ids=["role", "ID", "none"]
)
def test_a_check_that_finds_another_master_ends_the_term(changed):
    server = Server()
    server.barriers.check()
    server.answer(state() + PUBLISHED, 1)
    server.barriers.received(changed)
    assert server.results == [NOT_MASTER]


def test_a_barrier_is_confirmed_by_its_last_byte():
    server, replies = Server(), state() + PUBLISHED + resp.integer(2)
    for byte in replies:
        assert server.results == []
        server.barriers.received(bytes([byte]))
    assert server.results == ["confirmed"]


@pytest.mark.parametrize("setting", [[], ["min-replicas-to-write", ""]])
def test_nothing_is_confirmed_while_w_is_unknown(setting):
    server, info = Server(), state().partition(b"\r\n2\r\n")[2]
    assert server.answer(resp.bulks(setting) + info + PUBLISHED, 2) == []
    assert "min-replicas-to-write" in server.barriers.why_late()


def test_subscribers_of_the_barriers_channel_are_no_replicas():
    assert Server().answer(state() + resp.integer(5), 1) == []


@pytest.mark.parametrize("fail", [Barriers.ended, lambda barriers: barriers.received(b"?\r\n")], ids=["EOF", "garbage"])
def test_nothing_is_confirmed_after_a_failure(fail):
    server = Server()
    fail(server.barriers)
    (reason,) = server.results
    server.barriers.lost("again")
    assert server.answer(state() + PUBLISHED, 2) == [reason]
    assert reason


@pytest.mark.parametrize(("good", "waits_s"), [(2, [2, 4, 8, 16, 16]), (1, [1, 1])], ids=["lagging", "gone"])
def test_only_replicas_that_are_still_there_get_more_time_with_each_attempt(good, waits_s):
    server = Server()
    for wait_s in waits_s:
        server.sent = b""
        server.answer(state(good=good) + PUBLISHED, 1)
        assert server.sent.endswith(resp.bulks(["WAIT", 2, 1000 * wait_s]))


@pytest.mark.parametrize(
    ("lags", "good", "why"), [((0, 1, 9), 2, ""), ((0, 2), 2, TOO_FEW), ((0, 0), 1, TOO_FEW), ((0, -1), 2, "")]
)
def test_requests_are_late_unless_the_fence_stays_open_for_a_second(lags, good, why):
    server = Server()
    server.barriers.check()
    server.answer(state() + PUBLISHED, 2)
    server.barriers.received(state(lags=lags, good=good))
    assert (server.barriers.why_late(), server.results) == (why, ["confirmed"])


def test_requests_are_late_while_a_barrier_or_a_check_is_overdue():
    server = Server()
    for server.now_s, why in ((0, ""), (0.4, ""), (0.6, SLOW)):
        server.barriers.check()
        assert server.barriers.why_late() == why
    server.answer(state() + PUBLISHED, 2)
    assert server.barriers.why_late() == SILENT
    server.barriers.received(state())
    assert server.barriers.why_late() == ""
