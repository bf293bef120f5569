"""``[::]`` serves both IP families, whatever the kernel's default is."""

from __future__ import annotations

import errno
import socket

import pytest

from trio_sentinel.web.sockets import listen


def test_the_ipv6_wildcard_accepts_ipv4_too() -> None:
    with listen("::", 0) as listener:
        socket.create_connection(("127.0.0.1", listener.getsockname()[1]), 10).close()


def test_the_ipv6_wildcard_works_on_a_kernel_without_ipv6(monkeypatch: pytest.MonkeyPatch) -> None:
    real = socket.socket

    def only_ipv4(family: int, kind: int, protocol: int) -> socket.socket:
        if family == socket.AF_INET6:
            raise OSError(errno.EAFNOSUPPORT, "Address family not supported by protocol")
        return real(family, kind, protocol)

    monkeypatch.setattr(socket, "socket", only_ipv4)
    with listen("::", 0) as listener:
        assert listener.getsockname()[0] == "0.0.0.0"
