"""Encodes a follower's requests to sentinels and servers, and parses their replies. Pure."""

from __future__ import annotations

from collections import deque
from typing import Any, Final

from attrs import frozen

from trio_sentinel.errors import SentinelError
from trio_sentinel.follow.rules import Answer
from trio_sentinel.model.values import Address
from trio_sentinel.wire import resp
from trio_sentinel.wire.fields import READ_REPLICAS, WITHHELD, address_of, instances_of, master_address, number
from trio_sentinel.wire.login import Handshake
from trio_sentinel.wire.replies import ErrorText, as_map, client_reader

SWITCH: Final = "+switch-master"
MAX_TEXT: Final = 200


class Refused(SentinelError):
    """The other side answers with an error, so it cannot help."""


@frozen
class Switched:
    """A sentinel says that the master `name` has left the address `old`."""

    name: str
    old: Address


class _Talk:
    """A connection that begins with a login. Commands may follow `greeting` without waiting for its reply."""

    def __init__(self, user: str | None, password: str | None) -> None:
        self._login = Handshake(user, password)
        self._reader = client_reader()
        self.greeting = resp.bulks(self._login.request)

    def _read(self, data: bytes) -> list[Any]:
        """The replies that `data` completes, without that to the login."""
        replies = self._reader.feed(data)
        if replies and self._login.request:
            _check(self._login.on_reply(replies.pop(0)))
        return replies


class SentinelTalk(_Talk):
    """One connection to a sentinel: it is asked for masters by name, and tells switches without being asked."""

    def __init__(self, user: str | None = None, password: str | None = None) -> None:
        super().__init__(user, password)
        self.greeting += resp.bulks(["SUBSCRIBE", SWITCH])
        self._asked: deque[int] = deque()
        """How many replies each question will have."""
        self._replies: list[Any] = []

    def question(self, name: str) -> bytes:
        """Ask for the master `name`, and for its replicas."""
        # The epoch is asked before the address, so that an old address never comes with a new epoch.
        commands = [("MYID",), *((one, name) for one in ("SENTINELS", "MASTER", "GET-MASTER-ADDR-BY-NAME", "REPLICAS"))]
        self._asked.append(len(commands))
        return b"".join(resp.bulks(["SENTINEL", *words]) for words in commands)

    def feed(self, data: bytes) -> list[Answer | Switched]:
        """What `data` completes: answers in the order of the questions, and what the sentinel tells unasked.

        Raises:
            Refused: the login was refused.
            ProtocolError: this is no sentinel.
        """
        found: list[Answer | Switched] = []
        for value in self._read(data):
            if isinstance(value, list) and len(value) == 3 and value[0] in ("message", "subscribe"):
                words = str(value[2]).split(" ")  # name, old host and port, new host and port
                if value[:2] == ["message", SWITCH] and len(words) == 5:
                    old = _usable(master_address(words[1:3]))
                    found += [] if old is None else [Switched(words[0], old)]
            elif self._asked:
                self._replies.append(value)
                if len(self._replies) == self._asked[0]:
                    found.append(_answer(*self._replies))
                    self._asked.popleft()
                    self._replies.clear()
        return found


class ServerTalk(_Talk):
    """One connection to a server, which is asked the same again and again."""

    def __init__(self, user: str | None, password: str | None, *words: str) -> None:
        super().__init__(user, password)
        self.question = resp.bulks(words)

    def feed(self, data: bytes) -> Any:
        """The reply, as soon as it came, else None. Raises Refused and ProtocolError, see `SentinelTalk.feed`."""
        replies = self._read(data)
        for reply in replies:
            _check(reply)
        return replies[0] if replies else None


def _check(reply: Any) -> None:
    if isinstance(reply, ErrorText):
        raise Refused(reply.text[:MAX_TEXT])


def _answer(my_id: Any, peers: Any, master: Any, address: Any, replicas: Any) -> Answer:
    """What the replies say together."""
    if isinstance(master, ErrorText) and master.text.startswith(("NOPERM", "NOAUTH")):
        _check(master)
    if isinstance(master, ErrorText) and master.text.startswith("ERR unknown command"):
        raise Refused("it is a data server, not a sentinel")
    run_id = my_id if isinstance(my_id, str) else ""
    if isinstance(master, ErrorText) and master.text.startswith(WITHHELD):
        return Answer(run_id, None, peers=_peers(peers), withheld=master.text[:MAX_TEXT])
    if isinstance(master, ErrorText) or (named := master_address(address, master)) is None:
        return Answer(run_id, None)
    listed = _replicas(replicas) or _read_replicas(master) if isinstance(replicas, list) else ()
    return Answer(
        sentinel_id=run_id,
        address=_usable(named),
        epoch=number(as_map(master), "config-epoch"),
        peers=_peers(peers),
        replicas=listed,
        withheld=replicas.text[:MAX_TEXT] if isinstance(replicas, ErrorText) else "",
        hides_replicas=number(as_map(master), "num-slaves") > len(listed),
        is_relayed=READ_REPLICAS in as_map(master),
    )


def _peers(reply: Any) -> dict[str, Address]:
    found = {str(one.get("runid") or one.get("name")): _usable(address_of(one)) for one in instances_of(reply)}
    return {run_id: address for run_id, address in found.items() if address is not None}


def _replicas(reply: Any) -> tuple[Address, ...]:
    return tuple(filter(_usable, map(address_of, instances_of(reply))))


def _read_replicas(master: Any) -> tuple[Address, ...]:
    """The discovery port lists them only in the description of their master."""
    listed = str(as_map(master).get(READ_REPLICAS, "")).split(",")
    return tuple(filter(None, (_usable(Address.read(one)) for one in listed)))


def _usable(address: Address | None) -> Address | None:
    """The address, if one can connect to it."""
    return address if address is not None and address.host and 0 < address.port < 65536 else None
