"""Why somebody gives no answer."""

from __future__ import annotations

import ssl

import pytest
import trio
from trio.testing import MockClock

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import Connection, NoAnswer, open_connection, reason_of
from trio_sentinel.model.values import Address
from trio_sentinel.runtime.sockets.tls import reason_of_tls


class Gone(trio.abc.Stream):
    """The other side has closed it, after these words."""

    def __init__(self, words: bytes) -> None:
        self.words = words

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        raise trio.BrokenResourceError from BrokenPipeError(32, "Broken pipe")

    async def wait_send_all_might_not_block(self) -> None:
        """Never called."""

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        words, self.words = self.words, b""
        return words

    async def aclose(self) -> None:
        """Nothing is open."""


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (b"-ERR max number of clients reached\r\n", "ERR max number of clients reached"),
        (b"-ERR something new\r\n", "ERR something new"),
        (b"", "closed without an answer"),
    ],
)
async def test_who_closes_the_connection_at_once_is_quoted(words: bytes, said: str) -> None:
    access = Access(user=None, password=None, tls=None, timeout_s=9)
    connection = Connection(Address("10.0.0.1", 6379), Gone(words), access, trio.CancelScope())
    with pytest.raises(NoAnswer) as caught:
        await connection.ask("PING")
    assert said in caught.value.reason.text


def test_whose_certificate_is_refused_is_told() -> None:
    error = ssl.SSLError(1, "[SSL: SSLV3_ALERT_CERTIFICATE_EXPIRED] sslv3 alert certificate expired (_ssl.c:2580)")
    error.reason = "SSLV3_ALERT_CERTIFICATE_EXPIRED"
    assert reason_of(error).text == "It refuses our certificate: certificate expired"
    assert reason_of_tls(error) == "TLS: rejected by the peer: certificate expired"
    expired = ssl.SSLCertVerificationError(1, "certificate verify failed")
    expired.verify_code, expired.verify_message = 10, "certificate has expired"
    assert "Renew its certificate" in reason_of(expired).hint
    assert reason_of_tls(expired) == "TLS: certificate has expired"


async def test_a_tls_handshake_gets_more_time_on_a_slow_network(
    autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def connect(host: str, port: int) -> Gone:
        await trio.sleep(1)
        return Gone(b"")

    async def shake_hands(stream: trio.SSLStream[Gone]) -> None:
        await trio.sleep(2)

    monkeypatch.setattr(trio, "open_tcp_stream", connect)
    monkeypatch.setattr(trio.SSLStream, "do_handshake", shake_hands)
    access = Access(tls=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), timeout_s=2)
    async with open_connection(Address("far.example", 6379), access, resp3=False):
        assert trio.current_time() == 3
