"""Messages reach their receivers, signed; a dead receiver costs nothing, and no secret gets into a text."""

from __future__ import annotations

import email
import email.policy
import json
import socketserver
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
import trio

from trio_sentinel.cli.notify_test import notify_test
from trio_sentinel.notify import delivery
from trio_sentinel.notify.delivery import Receiver, receivers_of
from trio_sentinel.notify.messages import Message, Notice, message_of
from trio_sentinel.notify.send import signature
from trio_sentinel.wire.conf.extras import Notify

SECRET = "s3cret"
MESSAGE: Message = message_of(
    [Notice(level="info", title="Title", text="Text")], my_id="a" * 40, at=datetime(2026, 12, 17, tzinfo=UTC)
)


@contextmanager
def receiver(status: int = 200) -> Iterator[tuple[int, list[tuple[Any, bytes]]]]:
    """An HTTP server on this machine: its port, and what it got."""
    got: list[tuple[Any, bytes]] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            got.append((self.headers, self.rfile.read(int(self.headers["content-length"]))))
            self.send_response(status)
            self.end_headers()

        def log_message(self, *about: Any) -> None:
            """Quiet."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield server.server_port, got
        finally:
            server.shutdown()
            thread.join()


def test_the_signature_is_that_of_the_standard() -> None:
    """The example of standardwebhooks.com."""
    body = b'{"test": 2432232314}'
    secret = b"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
    told = signature(secret, "msg_p5jXN8AQM9LWM0D4loKWxJek", 1614265330, body)
    assert told == "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="


def test_the_name_of_a_receiver_has_nothing_of_its_address() -> None:
    """It is in the log. Some people write the address without ``slack://``, which Apprise refuses."""
    urls = ("slack://T0/secret", "hooks.slack.com/services/T0/secret", "T0:secret@slack")
    assert [one.name for one in receivers_of(Notify(urls=urls))] == ["url 1 (slack)", "url 2", "url 3"]


@pytest.mark.long
def test_notify_test_reaches_a_webhook_and_a_service_of_apprise(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "secret").write_text(SECRET)
    with receiver() as (port, got):
        (tmp_path / "sentinel.toml").write_text(
            f'[notify]\nwebhook = "http://127.0.0.1:{port}/hook"\nsecret_file = "secret"\n'
            f'urls = ["json://user:{SECRET}@127.0.0.1:{port}/x"]\n'
        )
        status = notify_test([str(tmp_path / "sentinel.conf")])
    assert capsys.readouterr().out == "the webhook: sent\nurl 1 (json): sent\n"
    assert status == 0
    (headers, body), (_, by_apprise) = got
    at_s = int(headers["webhook-timestamp"])
    assert headers["webhook-signature"] == signature(SECRET.encode(), headers["webhook-id"], at_s, body)
    assert json.loads(body)["title"] == json.loads(by_apprise)["title"] == "trio-sentinel test notification"


@pytest.mark.parametrize(
    ("webhook", "may_retry", "problem"),
    [
        (f"http://user:{SECRET}@127.0.0.1:1/{SECRET}", True, "Connection refused"),
        (f"ftp://127.0.0.1/{SECRET}", False, "webhook must begin with http:// or https://"),
        (f"http://[{SECRET}", True, "ValueError"),
    ],
)
async def test_a_failure_is_told_without_the_address(webhook: str, may_retry: bool, problem: str) -> None:
    assert await Receiver(name="w", webhook=webhook).send(MESSAGE) == (may_retry, problem)


async def test_a_receiver_that_fails_is_tried_again_and_then_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(delivery, "DELAYS_S", (0.0,))
    lines: list[str] = []
    put, get = trio.open_memory_channel[Message](1)
    with receiver(500) as (port, got):
        put.send_nowait(MESSAGE)
        put.close()
        where = Receiver(name="the webhook", webhook=f"http://127.0.0.1:{port}/{SECRET}")
        await delivery._deliver(where, get, lambda level, line: lines.append(line))
    assert len(got) == 2
    assert lines == ["Could not notify the webhook: HTTP status 500. Not sent: Title"]


async def test_a_receiver_that_never_answers_is_left(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(delivery, "SEND_S", 0.5)
    with trio.socket.socket() as silent:
        await silent.bind(("127.0.0.1", 0))
        silent.listen(1)
        where = Receiver(name="w", webhook=f"http://127.0.0.1:{silent.getsockname()[1]}/")
        assert await where.send(MESSAGE) == (True, "no response within 0.5 s")


async def test_bytes_that_are_not_utf_8_and_control_characters_are_escaped_as_in_the_status() -> None:
    notice = Notice(level="info", title="Z\udcfcrich\n", text="Z\udcfcrich\nZürich\x9b\u202e", master="Z\udcfcrich")
    with receiver() as (port, got):
        where = Receiver(name="w", webhook=f"http://127.0.0.1:{port}/")
        assert await where.send(message_of([notice], my_id=MESSAGE.sentinel, at=MESSAGE.at)) == (False, None)
    sent = json.loads(got[0][1])
    assert (sent["title"], sent["text"]) == ("Z\\xfcrich\\n", "Z\\xfcrich\nZürich\\x9b\\u202e")
    assert sent["master"] == "Z\ufffdrich", "as in all other JSON"


@pytest.mark.long
async def test_a_mail_shows_the_text_as_it_was_written() -> None:
    mails: list[bytes] = []

    class Smtp(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            self.wfile.write(b"220 here\r\n")
            for line in self.rfile:
                if line.upper().startswith(b"DATA"):
                    self.wfile.write(b"354 go on\r\n")
                    mails.append(b"".join(iter(lambda: self.rfile.readline() or b".\r\n", b".\r\n")))
                self.wfile.write(b"221 bye\r\n" if line.upper().startswith(b"QUIT") else b"250 ok\r\n")

    notice = Notice(level="info", title="a <b> & c", text='by <ops@example.com>\n<a href="x">log in</a> & more')
    with socketserver.TCPServer(("127.0.0.1", 0), Smtp) as smtp:
        threading.Thread(target=smtp.handle_request, daemon=True).start()
        url = f"mailto://127.0.0.1:{smtp.server_address[1]}?from=sentinel@example.com&to=oncall@example.com"
        message = message_of([notice], my_id=MESSAGE.sentinel, at=MESSAGE.at)
        assert await Receiver(name="mail", url=url).send(message) == (False, None)
    mail = email.message_from_bytes(mails[0], policy=email.policy.default)
    parts = {one.get_content_type(): one.get_content() for one in mail.walk() if not one.is_multipart()}
    assert mail["subject"] == notice.title
    assert parts["text/plain"].splitlines() == notice.text.splitlines()
    assert "<a" not in parts.get("text/html", ""), "some versions of Apprise add this part"
