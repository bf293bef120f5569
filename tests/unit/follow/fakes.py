"""A sentinel and servers that say what a test wants: threads on 127.0.0.1 that understand as much as followers ask."""

import contextlib
import socket
import socketserver
import threading
import time

from trio_sentinel.model.values import Address
from trio_sentinel.wire import resp

LIMIT_S = 60


class _Port(socketserver.ThreadingTCPServer):
    """Answers commands. A command that is not known here is a write, and gets OK."""

    daemon_threads = True
    allow_reuse_address = True
    request_queue_size = 512

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Client)
        self.address = Address(*self.server_address)
        self.opened = 0
        self.heard: list[list[str]] = []
        self.open: set[socket.socket] = set()

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        """Refuse connections, and end the open ones."""
        self.shutdown()
        self.server_close()
        for one in tuple(self.open):
            with contextlib.suppress(OSError):  # it has just ended
                one.shutdown(socket.SHUT_RDWR)

    def answer(self, words: list[str]) -> bytes:
        raise NotImplementedError


class _Client(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        port = self.server
        port.opened += 1
        port.open.add(self.request)
        try:
            while line := self.rfile.readline():
                words = [self._word() for _ in range(int(line[1:]))]
                port.heard.append(words)
                self.request.sendall(port.answer(words))
        except OSError:
            pass
        finally:
            port.open.discard(self.request)

    def _word(self) -> str:
        length = int(self.rfile.readline()[1:])
        return self.rfile.read(length + 2)[:-2].decode()


_VERSION = (resp.bulk("version"), resp.bulk("7.0.0"))
HELLO = resp.mapping([(resp.bulk("proto"), resp.integer(3)), _VERSION, (resp.bulk("id"), resp.integer(1))], 3)


class FakeServer(_Port):
    """A server. `role` is what it says to ROLE; `refusal` is its answer to writes."""

    def __init__(self, role: str = "master") -> None:
        super().__init__()
        self.role = role
        self.refusal = b""

    def answer(self, words: list[str]) -> bytes:
        match [words[0].upper(), *words[1:]]:
            case ["HELLO", *_]:
                return HELLO
            case ["ROLE"]:
                return resp.array([resp.bulk(self.role)])
            case ["CLIENT" | "PING" | "SELECT", *_]:
                return b"+OK\r\n"
            case _:
                return self.refusal or b":1\r\n"


class FakeSentinel(_Port):
    """A sentinel that names `master` for each name, until it moves."""

    def __init__(self, master: Address) -> None:
        super().__init__()
        self.master = master
        self.replicas: list[Address] = []
        self.hangs = False
        self.moved: dict[str, tuple[Address, int]] = {}
        """Where the master of a name is now, and its epoch."""

    def answer(self, words: list[str]) -> bytes:
        wait_for(lambda: not self.hangs)  # a dropped reply would shift all later ones, which no server does
        match [words[0].upper(), *words[1:]]:
            case ["HELLO", *_]:
                return HELLO
            case ["SUBSCRIBE", channel]:
                return resp.push([resp.bulk("subscribe"), resp.bulk(channel), resp.integer(1)], 3)
            case ["SENTINEL", "MYID"]:
                return resp.bulk("id1")
            case ["SENTINEL", "MASTER", name]:
                return resp.fields([("name", name), ("config-epoch", self._now(name)[1])], 3)
            case ["SENTINEL", "REPLICAS", _]:
                return resp.array([resp.fields([("ip", host), ("port", port)], 3) for host, port in self.replicas])
            case ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name]:
                return resp.bulks([str(one) for one in self._now(name)[0]])
            case _:
                return resp.array([])

    def _now(self, name: str) -> tuple[Address, int]:
        return self.moved.get(name, (self.master, 1))

    def switch(self, name: str, new: Address) -> None:
        """The master moves, and everybody is told."""
        old, epoch = self._now(name)
        self.moved[name] = new, epoch + 1
        text = f"{name} {old.host} {old.port} {new.host} {new.port}"
        told = resp.push([resp.bulk("message"), resp.bulk("+switch-master"), resp.bulk(text)], 3)
        for client in tuple(self.open):
            client.sendall(told)


def wait_for(condition) -> None:
    """Wait until it holds."""
    until = time.monotonic() + LIMIT_S
    while not condition():
        assert time.monotonic() < until, "waited in vain"
        time.sleep(0.005)
