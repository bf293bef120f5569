"""A simulated server behind a port: it speaks RESP, as far as sentinels, writers and operators use it.

Which commands are refused while a server loads, is busy or has lost its master is taken from the flags that real
servers show in COMMAND INFO; ``tests/real/test_fake_conformance.py`` compares the rest with real servers.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Any, ClassVar, Final, TypeAlias

from attrs import Factory, define

from trio_sentinel.model.records.title import TITLE_SETTING
from trio_sentinel.model.values import Address, Channel, Hello
from trio_sentinel.sim.fast.limits import OUT_OF_MEMORY
from trio_sentinel.sim.fast.network import RETRY_MS, TURNED_AWAY, Process
from trio_sentinel.sim.fast.server import UNASKED_STEP_MS, Condition, FakeServer, Write
from trio_sentinel.sim.full.info import info_text
from trio_sentinel.sim.full.network import Endpoint, StreamNetwork
from trio_sentinel.sim.properties.broken import require
from trio_sentinel.wire import marker
from trio_sentinel.wire.resp import OK, PONG, Argv, array, bulk, decode, error, integer, simple
from trio_sentinel.wire.server_commands import HELLO_CHANNEL

Reply: TypeAlias = bytes

QUEUED: Final = b"+QUEUED\r\n"
NO_VALUE: Final = b"$-1\r\n"
BUSY: Final = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
ABORTED: Final = "EXECABORT Transaction discarded because of previous errors."
READONLY: Final = "READONLY You can't write against a read only replica."
NO_REPLICAS: Final = "NOREPLICAS Not enough good replicas to write."
FAILING_OVER: Final = "ERR REPLICAOF not allowed while failing over."
HELLO_COMMAS: Final = 7
"""In a hello; a signed one has more."""
MAX_TIMEOUT_MS: Final = 10**9


@define(eq=False, kw_only=True)
class RespServer(FakeServer):
    """A simulated server behind a port."""

    rewrites_config: ClassVar[bool] = False

    password: str | None = None
    forbidden: bytes = b""
    """A command that an ACL forbids to all users."""
    clients: dict[int, ClientConnection] = Factory(dict)
    writes: dict[bytes, Write] = Factory(dict)
    """Writes whose client has no answer yet, by their value."""

    @property
    def process(self) -> Process:
        """See `full/network.py`."""
        return self

    def listen(self) -> None:
        """Open the port."""
        self.move_in()

    def move_in(self) -> None:
        super().move_in()
        assert isinstance(self.network, StreamNetwork)
        self.network.listeners[self.address] = self

    def accepted(self, end: Endpoint) -> None:
        """See `full/network.py`."""
        if self.turn_away():
            end.flush(bytearray(error(TURNED_AWAY)))
            end.close()
        else:
            self.clients[end.number] = end.user = ClientConnection(self, end)

    def kill(self, *, with_host: bool = False) -> None:
        """SIGKILL, or a power failure of the host."""
        super().kill(with_host=with_host)
        self.clients.clear()

    def publish_for_client(self, hello: Hello) -> None:
        self.publish(HELLO_CHANNEL.encode(), str(hello).encode())

    def repeat_for_client(self, recorded: Any) -> None:
        self.publish(HELLO_CHANNEL.encode(), recorded)

    def publish(self, channel: bytes, payload: bytes) -> int:
        """Send a message to all subscribers, and return how many there are."""
        if self.network.proven and payload.count(b",") > HELLO_COMMAS:
            self.network.recorded.append(payload)
        frame = array([bulk(b"message"), bulk(channel), bulk(payload)])
        self.propagate(len(frame))
        heard = [client for client in self.clients.values() if channel in client.channels]
        for client in heard:
            client.say(frame)
        return len(heard)

    def close_clients(self, kind: Channel, caller: ClientConnection) -> int:
        """CLIENT KILL TYPE. Returns how many connections were closed."""
        closing = [client for client in self.clients.values() if client.kind is kind and client is not caller]
        for client in closing:
            self.thread.finish(client.leave)
        if kind is Channel.COMMAND:
            self.thread.finish(self.drop_applications)
        return len(closing)


class ClientConnection:
    """One connection to a server."""

    def __init__(self, server: RespServer, end: Endpoint) -> None:
        self.server = server
        self.end = end
        self.channels: dict[bytes, None] = {}
        self.trusted = server.password is None
        self.queue: list[Argv] | None = None
        self.queue_failed = False
        self.asks_retry = False
        self._in = bytearray()
        self._out = bytearray()
        self._todo: deque[Argv] = deque()
        self._retry_ms = 0
        self._is_unread = False

    @property
    def kind(self) -> Channel:
        """The type of the connection for CLIENT KILL TYPE."""
        return Channel.PUBSUB if self.channels else Channel.COMMAND

    # ------------------------------------------------------------ bytes

    def changed(self) -> None:
        """See `full/network.py`."""
        if self.end.broken:
            if not self._is_unread:
                self.leave()
            return
        self.end.flush(self._out)
        self._in += self.end.read(len(self.end.inbox))
        self._cut()
        self._work()
        if self.end.ended and not self._todo:
            self.leave()

    def _cut(self) -> None:
        """Read requests. All clients here send arrays of bulk strings."""
        while (request := _request(self._in)) is not None:
            argv, size = request
            del self._in[:size]
            self._todo.append(argv)

    def _work(self) -> None:
        """Carry out the commands that have arrived, unless the server is frozen or the next one has to wait."""
        if self.asks_retry or self._is_unread:
            return
        while self._todo and not self.end.closed:
            if self.server.thread.is_blocked:
                self._is_unread = True
                self.server.thread.read_later(self._read_late)
                return
            if self.server.frozen or (self.server.paused and _waits(self, self._todo[0])):
                self._retry_ms = min(2 * self._retry_ms or RETRY_MS[0], RETRY_MS[1])
                self.asks_retry = True
                self.server.world.after(self._retry_ms, self._try_again)
                return
            self._retry_ms = 0
            self.server.thread.finish(self.say, answer(self, self._todo.popleft()))

    def _read_late(self) -> None:
        """The commands in the socket's buffer run, even if the client has closed the connection since."""
        self._is_unread = False
        self._work()
        if not self.end.closed:
            self.changed()

    def _try_again(self) -> None:
        self.asks_retry = False
        if not self.end.dead:
            self._work()

    def say(self, data: bytes) -> None:
        """Send bytes, and keep those for which there is no room."""
        self._out += data
        self.end.flush(self._out)

    def leave(self) -> None:
        self.server.clients.pop(self.end.number, None)
        self.end.close()


def _request(data: bytearray) -> tuple[Argv, int] | None:
    """The first request in `data` and its length. None when it is not complete."""
    head = data.find(b"\r\n")
    if head < 0:
        return None
    require(data[:1] == b"*" and data[1:head].isdigit(), "framing", f"no array: {bytes(data[:40])!r}")
    at, words = head + 2, []
    for _ in range(int(data[1:head])):
        head = data.find(b"\r\n", at)
        if head < 0:
            return None
        sound = data[at : at + 1] == b"$" and data[at + 1 : head].isdigit()
        require(sound, "framing", f"no bulk string: {bytes(data[at : at + 40])!r}")
        begin = head + 2
        at = begin + int(data[at + 1 : head]) + 2
        if len(data) < at:
            return None
        words.append(bytes(data[begin : at - 2]))
    return tuple(words), at


# ---------------------------------------------------------------- what may run

_REFUSED_LOADING: Final = frozenset({b"ping", b"slaveof", b"replicaof", b"failover", b"set", b"script", b"eval"})
_REFUSED_STALE: Final = frozenset({b"ping", b"set", b"get", b"script"})
_ALLOWED_BUSY: Final = frozenset({b"auth", b"multi", b"discard", b"script"})
_ORDERS: Final = frozenset({b"slaveof", b"replicaof", b"failover", b"config"})
_WRITES: Final = frozenset({b"set", b"publish", b"eval"})


def _waits(client: ClientConnection, argv: Argv) -> bool:
    """Whether CLIENT PAUSE WRITE delays a command. It delays all that may reach replicas, also in a transaction."""
    word = argv[0].lower()
    if word == b"exec":
        return any(queued[0].lower() in _WRITES for queued in client.queue or ())
    return word in _WRITES


def refusal(client: ClientConnection, argv: Argv) -> str | None:
    """The error when a command cannot run now."""
    word, condition = argv[0].lower(), client.server.condition
    if word != b"auth" and (condition is Condition.LOCKED or not client.trusted):
        return Condition.LOCKED.value
    if word not in COMMANDS:
        return f"ERR unknown command '{decode(argv[0])}', with args beginning with: "
    if condition is Condition.BUSY and word not in _ALLOWED_BUSY:
        return BUSY
    if condition is Condition.LOADING and word in _REFUSED_LOADING:
        return Condition.LOADING.value
    if condition is Condition.STALE and word in _REFUSED_STALE:
        return Condition.STALE.value
    if (word in _ORDERS and client.server.refuses_orders) or word == client.server.forbidden:
        return f"NOPERM User default has no permissions to run the '{decode(word)}' command"
    if word == b"set" and client.server.master is not None:
        return READONLY
    is_queued = client.queue is not None and word not in (b"exec", b"discard")
    if (word == b"set" and client.server.is_out_of_memory) or (is_queued and client.server.refuses_transactions):
        client.server.limits.oom_errors += 1
        return OUT_OF_MEMORY
    return None


def answer(client: ClientConnection, argv: Argv) -> Reply:
    """Run one command, or queue it in a transaction."""
    word = argv[0].lower()
    wrong = refusal(client, argv)
    if wrong is not None and word == b"exec":
        client.queue = None
        return error(f"EXECABORT Transaction discarded because of: {wrong}")
    if wrong is not None:
        client.queue_failed = client.queue_failed or client.queue is not None
        return error(wrong)
    if client.queue is not None and word not in (b"exec", b"discard", b"multi"):
        client.queue.append(argv)
        return QUEUED
    return COMMANDS[word](client, argv)


# ---------------------------------------------------------------- the commands


def _ping(client: ClientConnection, argv: Argv) -> Reply:
    return PONG


def _info(client: ClientConnection, argv: Argv) -> Reply:
    return bulk(info_text(client.server))


def _auth(client: ClientConnection, argv: Argv) -> Reply:
    wanted = client.server.password
    if wanted is None:
        return error(
            "ERR AUTH <password> called without any password configured for the default user. "
            "Are you sure your configuration is correct?"
        )
    if argv[-1] != wanted.encode() or (len(argv) == 3 and argv[1] != b"default"):
        return error("WRONGPASS invalid username-password pair or user is disabled.")
    client.trusted = True
    return OK


def _client(client: ClientConnection, argv: Argv) -> Reply:
    server, word = client.server, argv[1].lower()
    if word == b"kill" and argv[3].lower() == b"replica":
        linked = len(server.feeds)
        server.dismiss_replicas()
        return integer(linked)
    if word == b"kill" and argv[3].lower() == b"master":
        return integer(int(server.drop_master_link()))
    if word == b"kill":
        kind = Channel.PUBSUB if argv[3].lower() == b"pubsub" else Channel.COMMAND
        return integer(server.close_clients(kind, caller=client))
    if word == b"pause":
        server.pause(min(int(argv[2]), MAX_TIMEOUT_MS))
    elif word == b"unpause":
        server.pause(0)
    return OK


def _subscribe(client: ClientConnection, argv: Argv) -> Reply:
    replies = []
    for channel in argv[1:]:
        client.channels[channel] = None
        replies.append(array([bulk(b"subscribe"), bulk(channel), integer(len(client.channels))]))
    return b"".join(replies)


def _publish(client: ClientConnection, argv: Argv) -> Reply:
    return integer(client.server.publish(argv[1], argv[2]))


def _multi(client: ClientConnection, argv: Argv) -> Reply:
    if client.queue is not None:
        return error("ERR MULTI calls can not be nested")
    client.queue, client.queue_failed = [], False
    return OK


def _discard(client: ClientConnection, argv: Argv) -> Reply:
    if client.queue is None:
        return error("ERR DISCARD without MULTI")
    client.queue = None
    return OK


def _exec(client: ClientConnection, argv: Argv) -> Reply:
    queue, client.queue = client.queue, None
    if queue is None:
        return error("ERR EXEC without MULTI")
    if client.queue_failed:
        return error(ABORTED)
    return array([COMMANDS[queued[0].lower()](client, queued) for queued in queue])


def _replicaof(client: ClientConnection, argv: Argv) -> Reply:
    server = client.server
    if server.handing_over:
        return error(FAILING_OVER)
    if (argv[1].lower(), argv[2].lower()) == (b"no", b"one"):
        server.obey_replicaof(None)
        return OK
    target = Address(decode(argv[1]), int(argv[2]))
    if target == server.master:
        return simple("OK Already connected to specified master")
    server.obey_replicaof(target)
    return OK


def _config(client: ClientConnection, argv: Argv) -> Reply:
    if len(argv) == 1:
        return error("ERR wrong number of arguments for 'config' command")
    if argv[1].lower() == b"rewrite":
        client.server.rewrite_config()
        return OK
    name = decode(argv[2]) if len(argv) > 2 else ""
    if argv[1].lower() == b"get" and name == TITLE_SETTING:
        return array([bulk(argv[2]), bulk(client.server.title)])
    if argv[1].lower() == b"get" and name == "save":
        return array([bulk(argv[2]), bulk(client.server.save_rules.encode())])
    if argv[1].lower() == b"get" and name in client.server.settings:
        return array([bulk(argv[2]), bulk(client.server.settings[name].encode())])
    if argv[1].lower() == b"set" and name in client.server.settings:
        client.server.configure({name: decode(argv[3])})
        return OK
    return error("ERR unknown subcommand. Try CONFIG HELP.")


def _failover(client: ClientConnection, argv: Argv) -> Reply:
    server, words = client.server, [word.lower() for word in argv]
    if words[1:] == [b"abort"]:
        if not server.handing_over:
            return error("ERR No failover in progress.")
        server.end_handover()
        return OK
    if server.handing_over:
        return error("ERR FAILOVER already in progress.")
    if server.master is not None:
        return error("ERR FAILOVER is not valid when server is a replica.")
    replicas = [replica.address for replica in server.replicas() if replica.link_up]
    if not replicas:
        return error("ERR FAILOVER requires connected replicas.")
    target = Address(decode(argv[2]), int(argv[3]))
    if target not in replicas:
        return error("ERR FAILOVER target HOST and PORT is not a replica.")
    timeout_ms = min(int(words[words.index(b"timeout") + 1]), MAX_TIMEOUT_MS)
    server.hand_over(target, timeout_ms, forced=b"force" in words)
    return OK


def _replconf(client: ClientConnection, argv: Argv) -> Reply:
    """Only GETACK, which has no reply."""
    client.server.acknowledges_until_ms = client.server.world.now_ms + UNASKED_STEP_MS
    return b""


def _role(client: ClientConnection, argv: Argv) -> Reply:
    server = client.server
    offset = integer(server.stream.offset)
    if server.master is None:
        linked = [(one.address.host, one.address.port, one.stream.offset) for one in server.replicas() if one.link_up]
        replicas = [array([bulk(str(value).encode()) for value in replica]) for replica in linked]
        return array([bulk(b"master"), offset, array(replicas)])
    host, port = bulk(server.master.host.encode()), integer(server.master.port)
    return array([bulk(b"slave"), host, port, bulk(server.link_state.encode()), offset])


def _save(client: ClientConnection, argv: Argv) -> Reply:
    client.server.save_dump()
    client.server.thread.block(client.server.hardware.save_ms)
    return OK


def _script(client: ClientConnection, argv: Argv) -> Reply:
    if client.server.condition is not Condition.BUSY:
        return error("NOTBUSY No scripts in execution right now.")
    client.server.condition = Condition.WELL
    return OK


def _set(client: ClientConnection, argv: Argv) -> Reply:
    write = client.server.write()
    if write is None:
        return error(NO_REPLICAS)
    client.server.writes[argv[2]] = write
    return OK


def _select(client: ClientConnection, argv: Argv) -> Reply:
    return OK


def _get(client: ClientConnection, argv: Argv) -> Reply:
    """Only the position marker has a value."""
    found = client.server.data.marker
    return bulk(b"%d %d %d/0" % found) if found is not None and decode(argv[1]) == marker.KEY else NO_VALUE


def _eval(client: ClientConnection, argv: Argv) -> Reply:
    """The only scripts are those that write and remove the position marker."""
    if not client.server.accepts_deletions:
        return error(NO_REPLICAS if client.server.master is None else READONLY)
    if decode(argv[1]) == marker.REMOVE:
        client.server.remove_marker()
    else:
        reason = decode(argv[5]) if len(argv) > 5 else ""
        client.server.write_marker(
            int(argv[4]), is_promoted=reason == marker.PROMOTED, follows_rewrite=reason == marker.REWRITTEN
        )
    return integer(1)


COMMANDS: Final[dict[bytes, Callable[[ClientConnection, Argv], Reply]]] = {
    b"ping": _ping,
    b"info": _info,
    b"auth": _auth,
    b"client": _client,
    b"subscribe": _subscribe,
    b"publish": _publish,
    b"multi": _multi,
    b"discard": _discard,
    b"exec": _exec,
    b"slaveof": _replicaof,
    b"replicaof": _replicaof,
    b"config": _config,
    b"failover": _failover,
    b"replconf": _replconf,
    b"role": _role,
    b"save": _save,
    b"script": _script,
    b"set": _set,
    b"select": _select,
    b"get": _get,
    b"eval": _eval,
}
