"""What the HTTP port answers."""

from __future__ import annotations

import inspect
import re
import subprocess
import sys
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec
import pytest
import trio

from tests.unit.web.http import LIMIT_S, NOBODY, open_port
from trio_sentinel.errors import StartupError
from trio_sentinel.reports.history import JournalEntry
from trio_sentinel.reports.status import StatusReport
from trio_sentinel.running import Running
from trio_sentinel.runtime.journal import Journal
from trio_sentinel.web import start
from trio_sentinel.web.roles import CHECKS
from trio_sentinel.web.routes import Routes
from trio_sentinel.wire.conf.extras import Http


async def test_the_status_is_that_of_the_library(tmp_path: Path) -> None:
    async with open_port(tmp_path) as port:
        assert (await port.ask("/api/v1/status")).headers["content-type"] == "application/json"

        async def read() -> StatusReport:
            return msgspec.json.decode((await port.ask("/api/v1/status")).body, type=StatusReport)

        with trio.fail_after(LIMIT_S):
            while await read() != port.sentinel.status():  # a text in it grows with the seconds
                pass


async def test_the_name_of_a_master_may_be_any_bytes(tmp_path: Path) -> None:
    async with open_port(tmp_path, f'sentinel monitor "caf\\xe9" 127.0.0.1 {NOBODY} 2') as port:
        assert [master["name"] for master in (await port.ask("/api/v1/status")).document["masters"]] == [
            "mymaster",
            "caf\ufffd",
        ]
        assert 'master_name="caf\ufffd"' in (await port.ask("/metrics")).body.decode()


async def test_a_start_without_the_packages_says_what_to_install(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(start, "PACKAGES", ("no_such_package", "trio"))
    with pytest.raises(StartupError, match=r"trio-sentinel\[web\].* -m pip install no_such_package$"):
        async with open_port(tmp_path):
            pass


async def test_a_start_says_where_it_cannot_listen(tmp_path: Path) -> None:
    async with open_port(tmp_path) as port:
        (tmp_path / "other").mkdir()
        taken = Http(listen=f"127.0.0.1:{port.number}")
        with pytest.raises(StartupError, match=r"Cannot listen on 127.*http\.listen in sentinel\.toml"):
            async with open_port(tmp_path / "other", http=taken):
                pass


async def test_events_go_on_after_the_last_one_that_a_client_read(tmp_path: Path) -> None:
    """Also with what happened before it came, and what happens while it reads."""
    async with open_port(tmp_path) as port:
        for quorum in (3, 4):
            await port.sentinel.set("mymaster", quorum=quorum)
        first, second = (await port.sentinel.history()).entries[-2:]
        with trio.fail_after(LIMIT_S):
            async with await trio.open_tcp_stream("127.0.0.1", port.number) as client:
                await client.send_all(f"GET /api/v1/events HTTP/1.0\r\nLast-Event-ID: {first.id}\r\n\r\n".encode())
                read = b""
                while b"quorum 4" not in read:
                    read += await client.receive_some()
                await port.sentinel.set("mymaster", quorum=5)
                while b"quorum 5" not in read:
                    read += await client.receive_some()
        third = (await port.sentinel.history()).entries[-1]
        assert re.findall(rb"^id: (\d+)$", read, re.MULTILINE) == [str(one.id).encode() for one in (second, third)]
        told = re.findall(rb"^data: (.*)$", read, re.MULTILINE)
        assert [msgspec.json.decode(text, type=JournalEntry) for text in told] == [second, third]


async def test_the_description_names_every_route(tmp_path: Path) -> None:
    async with open_port(tmp_path) as port:
        description = (await port.ask("/api/v1/openapi.json")).document
        assert (await port.ask("/api/v1/masters/nobody")).status == 404
    paths = set(re.findall(r'^            f?"(/[^"]+)"', inspect.getsource(Routes.table), re.MULTILINE))
    paths |= {f"/masters/{{name}}/{role}" for role in CHECKS}
    assert set(description["paths"]) == {
        path for path in paths if "{{" not in path and path not in ("/metrics", "/api/v1/openapi.json")
    }
    text = str(description)
    names = set(re.findall(r"#/components/schemas/(\w+)", text))
    assert names == set(description["components"]["schemas"])


async def test_no_answer_has_a_password(tmp_path: Path) -> None:
    secrets = ("sentinel auth-pass mymaster hidden1", "sentinel sentinel-pass hidden2", "user other on >hidden3 +@all")
    async with open_port(tmp_path, *secrets) as port:
        await port.sentinel.set("mymaster", auth_pass="hidden4")
        await port.sentinel.configure(sentinel_pass="hidden5")
        for path in ("status", "masters/mymaster", "history", "openapi.json"):
            assert b"hidden" not in (await port.ask(f"/api/v1/{path}")).body
        assert b"hidden" not in (await port.ask("/metrics")).body


async def test_a_request_that_is_too_long_is_refused(tmp_path: Path) -> None:
    async with open_port(tmp_path) as port:
        assert (await port.ask("/api/v1/status", cookie="x" * 200_000)).status == 431


def test_a_sentinel_without_http_imports_nothing_of_it() -> None:
    program = "import sys, trio_sentinel.daemon.process, trio_sentinel.daemon.service\n"
    program += "print([name for name in sys.modules if name.startswith(('trio_sentinel.web', 'anycorn', 'starlette'))])"
    assert subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout == "[]\n"


STRANGE = {
    b"GET /masters/%ff%fe/primary?address=%ff HTTP/1.1\r\nHost: localhost\r\n\r\n": b"400",
    b"GET /api/v1/status HTTP/1.1\r\nHost: localhost\r\nOrigin: http://[\r\n\r\n": b"403",
    b"GET /api/v1/status HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic \xff\r\n\r\n": b"401",
    b"GET /api/v1/history?after=%C2%B2 HTTP/1.1\r\nHost: localhost\r\n\r\n": b"400",
    b"GET /%2e%2e/app.py HTTP/1.1\r\nHost: localhost\r\n\r\n": b"404",
    b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + b"\xff" * 200: b"",
    b"GET / HTTP/1.1\r\nHost: a\r\nUpgrade: h2c\r\nConnection: Upgrade, HTTP2-Settings\r\n"
    b"HTTP2-Settings: AAAA\r\n\r\n": b"",
    b"GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
    b"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n": b"403",
}


async def test_strange_requests_are_refused_and_are_no_bugs(tmp_path: Path) -> None:
    told: list[str] = []
    async with open_port(tmp_path, log=lambda level, text: told.append(text)) as port:
        for request, status in STRANGE.items():
            with trio.fail_after(LIMIT_S):
                async with await trio.open_tcp_stream("127.0.0.1", port.number) as client:
                    await client.send_all(request)
                    assert status in (await client.receive_some())[:12], request
        assert (await port.ask("/liveness")).status == 200
    assert [text for text in told if "bug" in text] == []


async def test_a_bug_in_a_report_costs_the_answer_and_not_the_sentinel(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object, **__: object) -> None:
        raise KeyError("planted")

    told: list[str] = []
    async with open_port(tmp_path, log=lambda level, text: told.append(text)) as port:
        monkeypatch.setattr(Running, "report", fail)
        monkeypatch.setattr(Journal, "history", fail)
        assert (await port.ask("/api/v1/status")).status == 500
        assert (await port.ask("/api/v1/history")).status == 500
        assert (await port.ask("/liveness")).status == 200
    assert len([text for text in told if "planted" in text]) == 1


async def test_the_short_way_of_a_probe_gives_the_same_answer(tmp_path: Path) -> None:
    """A request with an Origin takes the long way."""
    async with open_port(tmp_path) as port:
        for path in ("/liveness", "/readiness"):
            short, long = await port.ask(path), await port.ask(path, Origin=f"http://localhost:{port.number}")
            assert (short.status, short.document) == (long.status, long.document) == (200, {"ok": True})
            assert short.headers == {"connection": "close"} | {k: v for k, v in long.headers.items() if k != "date"}


async def test_a_sentinel_whose_password_the_master_refuses_is_not_healthy(
    tmp_path: Path, nursery: trio.Nursery
) -> None:
    async def refuse(stream: trio.SocketStream) -> None:
        with suppress(trio.BrokenResourceError):
            async for data in stream:
                await stream.send_all(b"-NOAUTH Authentication required.\r\n" * len(re.findall(rb"\*\d+\r\n", data)))

    (listener,) = await nursery.start(partial(trio.serve_tcp, refuse, 0, host="127.0.0.1"))
    async with open_port(tmp_path, f"sentinel monitor locked 127.0.0.1 {listener.socket.getsockname()[1]} 2") as port:
        with trio.fail_after(LIMIT_S):
            while (await port.ask("/health")).status != 503:
                await trio.sleep(0.05)
        assert (await port.ask("/readiness")).status == 200
