"""A key-value store with one master and its replicas, which sentinels watch and fail over as they do with Redis.

    python store.py store.conf

What sentinels need of a system: it answers PING; INFO tells its role, replicas and how far it is; SLAVEOF changes its
role; with PUBLISH and SUBSCRIBE the sentinels find each other. The commands come in RESP, the protocol of Redis.
"""

from __future__ import annotations

import secrets
import socket
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

import trio

Address = tuple[str, int]
MOST_WAITING = 10_000
RETRY_S = 0.1


def encode(*words: object) -> bytes:
    """A command, or a reply of several words."""
    parts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%b\r\n" % (len(part), part) for part in parts)


async def commands(stream: trio.abc.ReceiveStream) -> AsyncIterator[list[bytes]]:
    """The commands that arrive on a connection, until it ends."""
    buffer = bytearray()

    async def read(size: int | None = None) -> bytes:
        """This many bytes, or a line; without its end."""
        while (end := buffer.find(b"\r\n") if size is None else size) < 0 or len(buffer) < end + 2:
            if not (data := await stream.receive_some()):
                raise EOFError
            buffer.extend(data)
        taken = bytes(buffer[:end])
        del buffer[: end + 2]
        return taken

    try:
        while True:
            count = int((await read())[1:])
            yield [await read(int((await read())[1:])) for _ in range(count)]
    except EOFError, OSError, trio.BrokenResourceError, trio.ClosedResourceError:
        return


class Client:
    """A connection to this server. What is sent to it waits in a queue, so that nobody waits for a slow reader."""

    def __init__(self, scope: trio.CancelScope) -> None:
        self.queue, self.waiting = trio.open_memory_channel[bytes](MOST_WAITING)
        self.scope = scope
        self.transaction: list[list[bytes]] | None = None
        self.replica: Address | None = None
        self.channels: set[bytes] = set()

    def send(self, data: bytes) -> None:
        """Send it later, or end a connection that does not read."""
        try:
            self.queue.send_nowait(data)
        except trio.WouldBlock:
            self.scope.cancel()


class Store:
    """One server."""

    def __init__(
        self, address: Address, connect: Callable[[str, int], Awaitable[trio.abc.Stream]], master: Address | None
    ) -> None:
        self.address, self.connect, self.master = address, connect, master
        self.run_id = secrets.token_hex(20)
        self.data: dict[bytes, bytes] = {}
        self.offset = 0  # how many writes the data has
        self.linked = False
        self.clients: set[Client] = set()
        self.following = trio.CancelScope()

    async def serve(self, stream: trio.abc.Stream) -> None:
        """Answer one client, sentinel or replica until it leaves."""
        async with stream, trio.open_nursery() as nursery:
            client = Client(nursery.cancel_scope)
            self.clients.add(client)
            nursery.start_soon(self.send, client, stream)
            async for words in commands(stream):
                client.send(self.answer(client, words))
            nursery.cancel_scope.cancel()
        self.clients.discard(client)

    async def send(self, client: Client, stream: trio.abc.SendStream) -> None:
        """Send what waits for a client."""
        try:
            async for data in client.waiting:
                await stream.send_all(data)
        except OSError, trio.BrokenResourceError:
            client.scope.cancel()

    def answer(self, client: Client, words: list[bytes]) -> bytes:
        """The reply to a command. What this server does not know, it accepts: CLIENT SETNAME, CONFIG REWRITE."""
        name = words[0].upper()
        if client.transaction is not None and name != b"EXEC":
            client.transaction.append(words)
            return b"+QUEUED\r\n"
        match [name, *words[1:]]:
            case [b"PING"]:
                return b"+PONG\r\n"
            case [b"INFO", *_]:
                return b"$%d\r\n%b\r\n" % (len(text := self.info()), text)
            case [b"MULTI"]:
                client.transaction = []
            case [b"EXEC"]:
                queued, client.transaction = client.transaction or [], None
                return b"*%d\r\n" % len(queued) + b"".join([self.answer(client, each) for each in queued])
            case [b"SLAVEOF" | b"REPLICAOF", host, port]:
                self.master = None if port.upper() == b"ONE" else (host.decode(), int(port))
                self.following.cancel()
            case [b"SUBSCRIBE", channel]:
                client.channels.add(channel)
                return b"*3\r\n$9\r\nsubscribe\r\n$%d\r\n%b\r\n:1\r\n" % (len(channel), channel)
            case [b"PUBLISH", channel, text]:
                return b":%d\r\n" % self.tell(encode("message", channel, text), lambda one: channel in one.channels)
            case [b"GET", key]:
                value = self.data.get(key)
                return b"$-1\r\n" if value is None else b"$%d\r\n%b\r\n" % (len(value), value)
            case [b"SET", _, _] if self.master is not None:
                return b"-READONLY You can't write against a read only replica.\r\n"
            case [b"SET", key, value]:
                self.write(key, value)
            case [b"FOLLOW", host, port]:
                client.replica = host.decode(), int(port)
                return encode("DATA", self.offset, *(word for pair in self.data.items() for word in pair))
        return b"+OK\r\n"

    def write(self, key: bytes, value: bytes) -> None:
        """Change the data, and send the change to the replicas."""
        self.data[key] = value
        self.offset += 1
        self.tell(encode("SET", key, value), lambda one: one.replica is not None)

    def tell(self, data: bytes, is_meant: Callable[[Client], bool]) -> int:
        """Send it to all clients who are meant, and return how many they are."""
        meant = [client for client in self.clients if is_meant(client)]
        for client in meant:
            client.send(data)
        return len(meant)

    def info(self) -> bytes:
        """The fields that sentinels read."""
        lines = [f"run_id:{self.run_id}", "# Replication", f"role:{'slave' if self.master else 'master'}"]
        if self.master:
            lines += [f"master_host:{self.master[0]}", f"master_port:{self.master[1]}"]
            lines += [f"master_link_status:{'up' if self.linked else 'down'}"]
            lines += ["slave_priority:100", f"slave_repl_offset:{self.offset}"]
        replicas = [client.replica for client in self.clients if client.replica]
        lines += [f"slave{n}:ip={host},port={port},state=online" for n, (host, port) in enumerate(replicas)]
        return "\r\n".join([*lines, f"master_repl_offset:{self.offset}", ""]).encode()

    async def follow(self) -> None:
        """Copy the data of the master and then each of its writes, for as long as there is a master."""
        while True:
            with trio.CancelScope() as self.following:
                if self.master is None:
                    await trio.sleep_forever()
                with suppress(OSError, trio.BrokenResourceError):
                    async with await self.connect(*self.master) as stream:
                        await stream.send_all(encode("FOLLOW", *self.address))
                        async for name, *words in commands(stream):
                            if name == b"DATA":
                                self.offset, self.data = int(words[0]), dict(zip(words[1::2], words[2::2], strict=True))
                                self.linked = True
                            else:
                                self.write(*words)
                self.linked = False
                await trio.sleep(RETRY_S)


async def main(settings: dict[str, str]) -> None:
    """Serve as the configuration says, which has words of redis.conf."""
    address = settings["replica-announce-ip"], int(settings["replica-announce-port"])
    host, port = settings["replicaof"].split() if "replicaof" in settings else ("", "0")
    connect = partial(trio.open_tcp_stream, local_address=settings["bind-source-addr"])
    store = Store(address, connect, (host, int(port)) if host else None)
    with trio.socket.socket(socket.AF_UNIX) as listener:
        await listener.bind(settings["unixsocket"])
        listener.listen()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(store.follow)
            await trio.serve_listeners(store.serve, [trio.SocketListener(listener)])


if __name__ == "__main__":
    trio.run(main, dict(line.split(" ", 1) for line in Path(sys.argv[1]).read_text().splitlines()))
