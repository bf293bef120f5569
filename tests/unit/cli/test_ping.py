"""``trio-sentinel ping``: the exit status tells whether a sentinel answers."""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from trio_sentinel.cli import main

Serve = Callable[[bytes], str]


@pytest.fixture
def serve() -> Iterator[Serve]:
    """A server on loopback that gives one answer to one client; nothing is answered for an empty one."""
    opened: list[socket.socket] = []

    def begin(answer: bytes) -> str:
        listener = socket.create_server(("127.0.0.1", 0))
        opened.append(listener)

        def run() -> None:
            client, _ = listener.accept()
            opened.append(client)
            assert client.recv(100) == b"PING\r\n"
            client.sendall(answer)

        threading.Thread(target=run, daemon=True).start()
        return f"127.0.0.1:{listener.getsockname()[1]}"

    yield begin
    for sock in opened:
        sock.close()


@pytest.mark.parametrize(
    ("answer", "status", "said"),
    [
        (b"+PONG\r\n", 0, "PONG\n"),
        (b"-NOAUTH Authentication required.\r\n", 0, "NOAUTH Authentication required.\n"),
        (b"HTTP/1.1 400 Bad Request\r\n", 1, ""),
        (b"+\x1b[2J\r\n", 1, ""),  # would clear the screen
        (b"+" + b"x" * 2000, 1, ""),
    ],
)
def test_an_answer_is_a_sign_of_life(
    serve: Serve, capsys: pytest.CaptureFixture[str], answer: bytes, status: int, said: str
) -> None:
    assert main(["ping", serve(answer)]) == status
    assert capsys.readouterr().out == said


def test_an_answer_may_come_in_pieces(capsys: pytest.CaptureFixture[str]) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def answer() -> None:
            client, _ = listener.accept()
            with client:
                client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                client.sendall(b"+PO")
                time.sleep(0.05)
                client.sendall(b"NG\r\n")

        threading.Thread(target=answer, daemon=True).start()
        assert main(["ping", f"127.0.0.1:{listener.getsockname()[1]}"]) == 0
    assert capsys.readouterr().out == "PONG\n"


def test_silence_is_none(serve: Serve, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["ping", "--timeout", "0.1", serve(b"")]) == 1
    assert "timed out" in capsys.readouterr().err


def test_nobody_there(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["ping", "127.0.0.1:1"]) == 1
    assert main(["ping", str(tmp_path / "socket")]) == 1
    assert main(["ping", "127.0.0.1:x"]) == 1
    assert capsys.readouterr().err == (
        f"127.0.0.1:1: Connection refused\n{tmp_path}/socket: No such file or directory\n"
        "127.0.0.1:x: write it as HOST:PORT\n"
    )


def test_a_unix_socket_is_asked_by_its_path(tmp_path: Path) -> None:
    path = tmp_path / "s"
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(path))
        listener.listen()

        def answer() -> None:
            client, _ = listener.accept()
            with client:
                assert client.recv(100) == b"PING\r\n"
                client.sendall(b"+PONG\r\n")

        threading.Thread(target=answer, daemon=True).start()
        assert main(["ping", str(path)]) == 0
