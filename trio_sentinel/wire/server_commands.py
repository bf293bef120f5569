"""Effect -> the bytes of Redis commands, and what their replies will be about
(protocol/monitoring.md 2.2, protocol/failover.md 6).

1. Commands are spelt exactly as redis-sentinel spells them (``SLAVEOF``, ``PUBLISH``, a lower-case
   ``is-master-down-by-addr``): ACL rules and ``rename-command`` lines of existing servers depend on it.
2. ``renamed`` maps a command to its name on that server; None when no command is renamed. Orders to peers do not use
   it, because sentinels have no renamed commands (defect Q12).
3. A transaction has only the commands that redis-sentinel sends: if the ACL of a server refused one more, the whole
   transaction would fail.
4. Above ``maxmemory``, Redis before 7.4 refuses every command in a transaction. A change of role then has a `Fallback`.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any, Final, NamedTuple, TypeAlias

from trio_sentinel.model.effects import (
    AskPeer,
    DropClients,
    DropMasterLink,
    DropReplicas,
    HandOver,
    KillClients,
    KillScript,
    PauseWriters,
    PollInfo,
    Promote,
    ReadMarker,
    ReadSettings,
    Repoint,
    SayHello,
    SendMembers,
    SendNotice,
    SendOverrides,
    SendPing,
    SetFence,
    UnpauseWriters,
    WriteMarker,
)
from trio_sentinel.model.records.title import TITLE_SETTING
from trio_sentinel.model.servers.durable.fence import REQUIRED
from trio_sentinel.model.values import LINK_STATE, Address, Channel, Hello, RunId
from trio_sentinel.wire import marker, members, notices, overrides, resp
from trio_sentinel.wire.proofs import Call, Keys, Signer

HELLO_CHANNEL: Final = "__sentinel__:hello"
MAX_HELLO: Final = 1069  # bytes; redis-sentinel cuts its hellos there

Renamed: TypeAlias = Callable[[str], str]


class Awaited(enum.Enum):
    """What an expected reply is about."""

    NOTHING = "a reply that is ignored"
    PONG = "the reply to PING"
    INFO = "the reply to INFO"
    PAUSE = "the reply to CLIENT PAUSE"
    CLIENTS = "the reply to CLIENT LIST"
    PROOF = "the reply to SENTINEL PROVE"
    SETTING = "the reply to CONFIG GET or CONFIG SET"
    STATISTICS = "the reply to INFO commandstats"
    ROLE = "the reply to ROLE"
    MARKER = "the reply to the transaction that reads the position marker"
    MARKED = "the reply to the script that writes it"
    UNUSED = "a reply that is ignored, even if it denies a permission"
    LOGIN = "the reply to a login over a connection that works"


class Sequel(NamedTuple):
    """A reply that is ignored. `commands` are sent when it has come, and their `replies` are ignored too."""

    commands: bytes
    replies: int


class Fallback(NamedTuple):
    """The reply to EXEC. If the transaction was refused for lack of memory, `commands` are sent without one. They leave
    in one packet, which a server executes without serving another client in between."""

    commands: bytes
    expected: tuple[Awaited, ...]


class Branch(NamedTuple):
    """A reply that only decides what is sent next: `if_error` if it is this `error`."""

    error: bytes
    if_error: Order
    otherwise: Order


Expected: TypeAlias = (
    Awaited | Sequel | Fallback | Branch | SayHello | AskPeer | SendOverrides | SendMembers | SendNotice
)
"""The reply to a hello or a question is expected as that effect, because the model needs its values."""
PROVEN: Final = (SayHello, AskPeer, SendOverrides, SendMembers, SendNotice)
"""What has a proof, and gets one with the reply, where sentinels authenticate."""


class Order(NamedTuple):
    """Bytes to send, and the expected replies."""

    data: bytes
    expected: tuple[Expected, ...]


def command(*words: str) -> bytes:
    """One command in RESP. Surrogates become the bytes they stand for."""
    return resp.bulks(words)


def commands(renamed: Renamed | None, *lines: tuple[str, ...]) -> bytes:
    """Some commands, with the names that they have on the server."""
    if renamed is None:
        return b"".join(command(*words) for words in lines)
    return b"".join(command(renamed(words[0]), *words[1:]) for words in lines)


_NOTHING: Final = (Awaited.NOTHING,)
_PING: Final = Order(command("PING"), (Awaited.PONG,))
_INFO: Final = Order(command("INFO"), (Awaited.INFO,))
_PUBLISH: Final = b"*3" + command("PUBLISH", HELLO_CHANNEL)[2:]  # the payload follows
_KILL_CLIENTS: Final = (("CLIENT", "KILL", "TYPE", "normal"), ("CLIENT", "KILL", "TYPE", "pubsub"))


def handshake(
    my_id: RunId, channel: Channel, auth_user: str | None, auth_pass: str | None, renamed: Renamed | None
) -> Order:
    """The first commands on a new connection: login, name, subscription. Their replies are ignored."""
    lines: list[tuple[str, ...]] = []
    if auth_pass is not None:
        lines.append(("AUTH", auth_user, auth_pass) if auth_user else ("AUTH", auth_pass))
    lines.append(("CLIENT", "SETNAME", f"sentinel-{my_id[:8]}-{channel.value}"))
    if channel is Channel.PUBSUB:
        lines.append(("SUBSCRIBE", HELLO_CHANNEL))
    return Order(commands(renamed, *lines), _NOTHING * len(lines))


@lru_cache(maxsize=16)  # most servers have the same login
def try_login(auth_user: str | None, auth_pass: str | None, renamed: Renamed | None) -> Order:
    """See whether a new connection could log in. If not, this one stays logged in, which AUTH does not promise: Redis 5
    would log it out. It knows no HELLO."""
    line = ("HELLO", "2", "AUTH", (auth_pass and auth_user) or "default", auth_pass or "")
    return Order(commands(renamed, line), (Awaited.LOGIN,))


TRIED: Final = (("SLAVEOF", "nobody", "no-port"), ("CONFIG", "REWRITE"), ("CLIENT", "KILL", "TYPE", "nobody"))
"""The commands of a promotion, for a transaction that is never carried out. If it were, no server would follow anybody
or lose a client. (Older servers take ``CLIENT KILL ID 0`` for all clients.)"""


def ping(renamed: Renamed | None = None) -> Order:
    """PING."""
    return _PING if renamed is None else Order(command(renamed("PING")), _PING.expected)


def info(renamed: Renamed | None = None) -> Order:
    """INFO."""
    return _INFO if renamed is None else Order(command(renamed("INFO")), _INFO.expected)


def _hello_payload(hello: Hello, local_host: str) -> bytes:
    """The text of a hello; `local_host` fills in where it names no host."""
    return (
        f"{hello.host or local_host},{hello.port},{hello.run_id},{hello.current_epoch},"
        f"{hello.master},{hello.master_host},{hello.master_port},{hello.config_epoch}"
    ).encode("utf-8", "surrogateescape")[:MAX_HELLO]


def _publish(payload: bytes, renamed: Renamed | None = None) -> bytes:
    """PUBLISH on the channel of hellos."""
    name = "PUBLISH" if renamed is None else renamed("PUBLISH")
    head = _PUBLISH if name == "PUBLISH" else b"*3" + command(name, HELLO_CHANNEL)[2:]
    return b"%b$%d\r\n%b\r\n" % (head, len(payload), payload)


def say_hello(effect: SayHello, local_host: str, renamed: Renamed | None = None) -> Order:
    """PUBLISH our hello; `local_host` fills in where it names no host."""
    return Order(_publish(_hello_payload(effect.hello, local_host), renamed), (effect,))


def signed_hello(effect: SayHello, local_host: str, renamed: Renamed | None, keys: Keys, *, only: bool) -> Order:
    """PUBLISH our hello on a server, with its signatures; unless `only`, after the plain one, which stock reads."""
    payload = _hello_payload(effect.hello, local_host)
    signed = _publish(payload + keys.signatures(payload), renamed)
    return Order(signed, (effect,)) if only else Order(_publish(payload, renamed) + signed, (effect, Awaited.NOTHING))


def prove(call: Call) -> Order:
    """Ask a sentinel to authenticate, and authenticate to it."""
    return Order(resp.bulks([b"SENTINEL", b"PROVE", *call.words, *call.tags]), (Awaited.PROOF,))


def signed(order: Order, signer: Signer) -> Order:
    """`order`, which has one command, with a proof that it is ours."""
    head, _, body = order.data.partition(b"\r\n")
    words = resp.bulks([b"SENTINEL", b"SIGNED", signer.sign_request(body)]).partition(b"\r\n")[2]
    return Order(b"*%d\r\n%b%b" % (int(head[1:]) + 3, words, body), order.expected)


def ask(effect: AskPeer) -> Order:
    """Ask a peer whether it sees the master down, and for its vote when there is a candidate
    (protocol/monitoring.md 7.3)."""
    words = (effect.announced_host, str(effect.address.port), str(effect.epoch), effect.candidate or "*")
    return Order(command("SENTINEL", "is-master-down-by-addr", *words), (effect,))


def tell_orders(effect: SendOverrides) -> Order:
    """PUBLISH this sentinel's overrides to another sentinel, where hellos go."""
    return Order(_publish(overrides.message(effect.sender, effect.orders, effect.left_ms)), (effect,))


def tell_members(effect: SendMembers) -> Order:
    """PUBLISH the servers that we know to another sentinel, where hellos go."""
    return Order(_publish(members.message(effect.members)), (effect,))


def give_notice(effect: SendNotice) -> Order:
    """PUBLISH the notice of a handover to another sentinel, where hellos go."""
    return Order(_publish(notices.message(effect.notice)), (effect,))


def promote(renamed: Renamed | None, *, keeps_clients: bool = False, saves_role: bool = True) -> Order:
    """Make the server a master, save that, and close the connections of its clients. INFO follows, to see the new role
    immediately. With `keeps_clients`, `kill_clients` saves it later."""
    if keeps_clients:
        return Order(commands(renamed, ("SLAVEOF", "NO", "ONE"), ("INFO",)), (Awaited.NOTHING, Awaited.INFO))
    return _role_change(renamed, (("SLAVEOF", "NO", "ONE"), *_saved(saves_role), *_KILL_CLIENTS), with_info=True)


def _role_change(renamed: Renamed | None, lines: tuple[tuple[str, ...], ...], *, with_info: bool) -> Order:
    """`lines` as a transaction, which takes effect above ``maxmemory`` too."""
    after, answers = ((("INFO",),), (Awaited.INFO,)) if with_info else ((), ())
    fallback = Fallback(commands(renamed, *lines, *after), (*_NOTHING * len(lines), *answers))
    expected: tuple[Expected, ...] = (*_NOTHING * (1 + len(lines)), fallback, *answers)
    return Order(commands(renamed, ("MULTI",), *lines, ("EXEC",), *after), expected)


def _saved(saves: bool) -> tuple[tuple[str, ...], ...]:
    return (("CONFIG", "REWRITE"),) if saves else ()


def read_settings(effect: ReadSettings, renamed: Renamed | None) -> Order:
    """The command statistics, and CONFIG GET, one name at a time: servers before Redis 7 accept no more."""
    names = (TITLE_SETTING, *effect.names) if effect.with_title else effect.names
    asked: dict[tuple[str, ...], Awaited] = {("INFO", "commandstats"): Awaited.STATISTICS} if effect.with_title else {}
    for name in names:
        asked |= {("ROLE",): Awaited.ROLE} if name == LINK_STATE else {("CONFIG", "GET", name): Awaited.SETTING}
    return Order(commands(renamed, *asked), tuple(asked.values()))


def set_fence(effect: SetFence, renamed: Renamed | None) -> Order:
    """CONFIG SET. To get ``replicaof`` into its file, a master is a replica for the length of one transaction. Its
    replicas reconnect and continue where they were."""
    lines = [*(("CONFIG", "SET", *setting) for setting in effect.settings), *_saved(effect.saves)]
    if (source := effect.restarts_from) is not None:
        lines += [("SLAVEOF", source.host, str(source.port)), *_saved(True), ("SLAVEOF", "NO", "ONE")]
        lines = [("MULTI",), *lines, _KILL_CLIENTS[0], ("EXEC",)]
    removal = [("EVAL", marker.REMOVE, "1", marker.KEY)] if effect.removes_marker else []
    expected = (Awaited.SETTING,) * len(lines) + (Awaited.UNUSED,) * len(removal)
    return Order(commands(renamed, *lines, *removal), expected)


def read_marker(renamed: Renamed | None) -> Order:
    """Read the position marker, and what ``serve`` has noted about it. A detached server that refuses stale reads
    allows them for the length of one packet, which it executes without serving another client in between."""
    reads = (("SELECT", str(marker.DATABASE)), ("GET", marker.KEY), ("CONFIG", "GET", TITLE_SETTING))
    lines = (("MULTI",), *reads, ("SELECT", "0"), ("EXEC",))
    expected = (Awaited.UNUSED,) * (len(lines) - 1) + (Awaited.MARKER,)
    allow, forbid = (("CONFIG", "SET", "replica-serve-stale-data", value) for value in ("yes", "no"))
    allowed = Order(commands(renamed, allow, *lines, forbid), (Awaited.UNUSED, *expected, Awaited.UNUSED))
    branch = Branch(b"MASTERDOWN", allowed, Order(commands(renamed, *lines), expected))
    return Order(commands(renamed, ("GET", marker.KEY)), (branch,))


def write_marker(effect: WriteMarker, renamed: Renamed | None) -> Order:
    """Write the position marker. No client can write while the fence is lifted for it: that is one transaction."""
    reason = [marker.PROMOTED] if effect.is_promoted else [marker.REWRITTEN] if effect.follows_rewrite else []
    script = ("EVAL", marker.WRITE, "1", marker.KEY, str(effect.epoch), *reason)
    if not effect.fence:
        return Order(commands(renamed, script), (Awaited.MARKED,))
    lift, restore = (("CONFIG", "SET", REQUIRED, str(replicas)) for replicas in (0, effect.fence))
    lines = (("MULTI",), lift, script, restore, ("EXEC",))
    return Order(commands(renamed, *lines), (Awaited.UNUSED,) * len(lines))


def repoint(effect: Repoint, renamed: Renamed | None) -> Order:
    """Make the server follow another one; with `abort_handover` after FAILOVER ABORT. INFO follows."""
    abort = (("FAILOVER", "ABORT"),) if effect.abort_handover else ()
    follow = ("SLAVEOF", effect.host, str(effect.port))
    lines = (follow, *_saved(True))
    if (source := effect.restarts_from) is not None:
        lines = (("SLAVEOF", source.host, str(source.port)), *_saved(True), follow)
    return _role_change(renamed, (*abort, *lines, *_KILL_CLIENTS), with_info=True)


def pause_writers(effect: PauseWriters, renamed: Renamed | None) -> Order:
    """Pause the writers of a master, and list its clients for `hand_over`. INFO follows, for its replication offset."""
    lines = (("CLIENT", "PAUSE", str(effect.pause_ms), "WRITE"), ("CLIENT", "LIST", "TYPE", "normal"), ("INFO",))
    return Order(commands(renamed, *lines), (Awaited.PAUSE, Awaited.CLIENTS, Awaited.INFO))


def unpause_writers(effect: UnpauseWriters, renamed: Renamed | None) -> Order:
    """CLIENT UNPAUSE to a master; with `abort_handover` after FAILOVER ABORT, with `restore` after it is a master."""
    before: tuple[tuple[str, ...], ...] = (("FAILOVER", "ABORT"),) if effect.abort_handover else ()
    if effect.restore:
        before = (("SLAVEOF", "NO", "ONE"), ("CONFIG", "REWRITE"))
    lines = (*before, ("CLIENT", "UNPAUSE"))
    return Order(commands(renamed, *lines), _NOTHING * len(lines))


LONGEST_PAUSE_MS: Final = 6000
"""If this sentinel dies now, nothing else ends the pause of the clients that are connected there."""


def handover_limit_ms(effect: HandOver) -> int:
    """How long the master pauses writes, and waits for its replica."""
    return min(effect.timeout_ms, LONGEST_PAUSE_MS) if effect.at_once else effect.timeout_ms


def hand_over(effect: HandOver, renamed: Renamed | None, closing: Sequence[int] = ()) -> Order:
    """Make a master pause its writers and hand over to one of its replicas by itself (protocol/failover.md 5.3).

    Never add FORCE: this command can arrive after the pause has ended, so the master itself must check that the replica
    has everything.

    The clients with the IDs in `closing` are disconnected first. Blocked ones would get ``UNBLOCKED``, which libraries
    do not retry. The other applications stay, because a confirmed write needs its reply. An ACL that denies this does
    not stop the transaction.
    """
    timeout = str(handover_limit_ms(effect))
    failover = ("FAILOVER", "TO", effect.host, str(effect.port), "TIMEOUT", timeout)
    lines = (("MULTI",), ("CLIENT", "PAUSE", timeout, "WRITE"), failover, ("EXEC",))
    kills = [("CLIENT", "KILL", "ID", str(client)) for client in closing]
    return Order(commands(renamed, *kills, *lines), (Awaited.UNUSED,) * len(kills) + _NOTHING * len(lines))


def kill_clients(
    renamed: Renamed | None, *, keeps_clients: bool = False, saves_role: bool = True, successor: Address | None = None
) -> Order:
    """After a handover: save the new role, close the connections of clients, and unpause the writers. A server answers
    unpaused commands only at the end of its event loop's iteration, so refusing them first takes two round trips. A
    handover can fail on the old master after it has succeeded on its `successor`, and would then apply them."""
    if successor is not None:
        kill = Sequel(commands(renamed, *_KILL_CLIENTS), len(_KILL_CLIENTS))
        first = (("SLAVEOF", successor.host, str(successor.port)), *_saved(saves_role))
        return Order(commands(renamed, *first, ("CLIENT", "UNPAUSE")), (*_NOTHING * len(first), kill))
    if keeps_clients:
        return Order(commands(renamed, *_saved(saves_role)), _NOTHING * saves_role)
    return _role_change(renamed, (*_saved(saves_role), *_KILL_CLIENTS, ("CLIENT", "UNPAUSE")), with_info=False)


def drop_replicas(renamed: Renamed | None) -> Order:
    """Close the connections of all replicas. Those that are alive connect again."""
    return Order(commands(renamed, ("CLIENT", "KILL", "TYPE", "replica")), _NOTHING)


def drop_master_link(renamed: Renamed | None) -> Order:
    """Close a replica's connection to its master. It connects again."""
    return Order(commands(renamed, ("CLIENT", "KILL", "TYPE", "master")), _NOTHING)


def kill_script(renamed: Renamed | None) -> Order:
    """SCRIPT KILL."""
    return Order(commands(renamed, ("SCRIPT", "KILL")), _NOTHING)


CHANGES: Final = frozenset({Promote, Repoint, PauseWriters, UnpauseWriters, HandOver, KillClients, SetFence})
"""The effects that change a role, a pause or the fence."""
LEAST_DELIVERY_MS: Final = 5000
"""The kernel stops retransmitting such a command after this time, or after the timeout that the operator has set."""

ORDERS: Final[dict[type, Callable[[Any, str, Renamed | None], Order]]] = {
    SendPing: lambda effect, local_host, renamed: ping(renamed),
    PollInfo: lambda effect, local_host, renamed: info(renamed),
    SayHello: say_hello,
    AskPeer: lambda effect, local_host, renamed: ask(effect),
    SendOverrides: lambda effect, local_host, renamed: tell_orders(effect),
    SendMembers: lambda effect, local_host, renamed: tell_members(effect),
    SendNotice: lambda effect, local_host, renamed: give_notice(effect),
    Promote: lambda effect, local_host, renamed: promote(
        renamed, keeps_clients=effect.keeps_clients, saves_role=effect.saves_role
    ),
    Repoint: lambda effect, local_host, renamed: repoint(effect, renamed),
    PauseWriters: lambda effect, local_host, renamed: pause_writers(effect, renamed),
    UnpauseWriters: lambda effect, local_host, renamed: unpause_writers(effect, renamed),
    HandOver: lambda effect, local_host, renamed: hand_over(effect, renamed),
    KillClients: lambda effect, local_host, renamed: kill_clients(
        renamed, keeps_clients=effect.keeps_clients, saves_role=effect.saves_role, successor=effect.successor
    ),
    ReadSettings: lambda effect, local_host, renamed: read_settings(effect, renamed),
    SetFence: lambda effect, local_host, renamed: set_fence(effect, renamed),
    ReadMarker: lambda effect, local_host, renamed: read_marker(renamed),
    WriteMarker: lambda effect, local_host, renamed: write_marker(effect, renamed),
    DropClients: lambda effect, local_host, renamed: Order(commands(renamed, _KILL_CLIENTS[0]), _NOTHING),
    DropReplicas: lambda effect, local_host, renamed: drop_replicas(renamed),
    DropMasterLink: lambda effect, local_host, renamed: drop_master_link(renamed),
    KillScript: lambda effect, local_host, renamed: kill_script(renamed),
}
"""Effect -> order, for every effect that is sent over an open connection. `local_host` is the address of our end."""
