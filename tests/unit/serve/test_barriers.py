"""Which replies of the server confirm a barrier, repeat it, or end the term."""

import pytest

from trio_sentinel.serve.relay.barriers import NOT_MASTER, Barriers
from trio_sentinel.wire import resp

PUBLISHED = resp.integer(0)


def state(required=2, role="master", replid="a"):
    """The replies to CONFIG GET and INFO."""
    info = f"# Replication\r\nrole:{role}\r\nmaster_replid:{replid * 40}\r\n"
    return resp.bulks(["min-replicas-to-write", str(required)]) + resp.bulk(info)


class Server:
    """The transport of a relay with W = 2 that has sent its first barrier."""

    def __init__(self):
        self.results, self.sent = [], b""
        self.barriers = Barriers(self, float, list, lambda: self.results.append("confirmed"), self.results.append)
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
