"""Connections to sentinels that may authenticate (docs/decisions/0008-proven-peers.md).

1. The first request asks for the proof. Nothing else is sent before the answer is there, and no password after it.
2. Then every hello and question carries a proof, and so does every reply to one. A wrong reply closes the connection.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final, TypeAlias

import trio
from attrs import frozen

from trio_sentinel.errors import ProtocolError
from trio_sentinel.interfaces import Model, Transport
from trio_sentinel.model.effects import Introduce, SayHello
from trio_sentinel.model.values import Address, PeerLink, RunId
from trio_sentinel.runtime.links.conversation import Conversation, ConversationError
from trio_sentinel.runtime.links.link import CommandConnection, Lost
from trio_sentinel.runtime.links.link_throttle import LinkThrottle
from trio_sentinel.wire import server_commands
from trio_sentinel.wire.proofs import NONCE, REFUSED, Call, Keys, Signer
from trio_sentinel.wire.readings import MAX_DENIAL
from trio_sentinel.wire.replies import ErrorReply, Reply, ReplyReader
from trio_sentinel.wire.server_commands import Awaited, Expected, Order

FORGED: Final = "invalid signature on a reply"
INTRODUCTION_S: Final = 5.0

Answered: TypeAlias = Callable[["PeerConnection"], None]
"""Called when the other side has answered the request for a proof, with one or without."""


@frozen(eq=False, repr=False)
class Prover:
    """What a sentinel needs to authenticate."""

    keys: Keys
    random_bytes: Callable[[int], bytes]

    def call(self, my_id: RunId, address: Address, ip: str) -> Call:
        """What to say first to a sentinel at `address`, whose host has this IP."""
        words = (my_id, self.random_bytes(NONCE).hex(), address.host, ip, str(address.port))
        return Call(self.keys, tuple([word.encode("utf-8", "surrogateescape") for word in words]))


async def authenticate(
    model: Model, prover: Prover, sentinel: Conversation, run_id: RunId | None, at: Address
) -> Signer | None:
    """Begin a conversation with the sentinel `run_id`: both sides prove that they have the shared secret. Returns what
    signs the next commands; None if it gave no valid proof."""
    call = prover.call(model.state.my_id, at, model.state.ip(at.host))
    await sentinel.send_bytes(server_commands.prove(call).data)
    proof = await sentinel.reply()
    return call.accept(proof, run_id) if isinstance(proof, list) else None


async def introduce(model: Model, prover: Prover, effect: Introduce, sentinel: Conversation) -> None:
    """Send one hello to a sentinel that is not a peer yet, if it authenticates itself. The result is not reported: the
    model retries."""
    with trio.move_on_after(INTRODUCTION_S), suppress(ConversationError):
        async with sentinel:
            if (signer := await authenticate(model, prover, sentinel, effect.run_id, effect.address)) is not None:
                hello = SayHello(PeerLink(signer.run_id), effect.hello)
                order = server_commands.say_hello(hello, model.state.own_host(sentinel.local_host))
                await sentinel.send_bytes(server_commands.signed(order, signer).data)


class PeerConnection(CommandConnection):
    """A command connection to a sentinel that is asked for a proof first."""

    __slots__ = ("_call", "_on_answer", "refusal", "signer")
    checks_replies = True

    def __init__(
        self,
        link: PeerLink,
        model: Model,
        transport: Transport,
        on_lost: Lost,
        line: LinkThrottle,
        call: Call,
        on_answer: Answered,
    ) -> None:
        super().__init__(link, model, transport, on_lost, line)
        self._call = call
        self._on_answer = on_answer
        self.signer: Signer | None = None
        """None until the other side has proven itself."""
        self.refusal = ""
        """Why it did not, if it knows what was asked."""
        self.queue(server_commands.prove(call))
        self.flush()

    def queue(self, order: Order) -> bool:
        """Send `order` with the next `flush`, with a proof if it needs one."""
        if self.signer is not None and isinstance(order.expected[0], server_commands.PROVEN):
            order = server_commands.signed(order, self.signer)
        return super().queue(order)

    def _answer(self, expected: Expected, reply: Reply) -> None:
        if expected is Awaited.PROOF:
            assert isinstance(self.link, PeerLink)
            self.signer = self._call.accept(reply, self.link.run_id) if isinstance(reply, list) else None
            if isinstance(reply, ErrorReply) and reply.text.startswith(REFUSED.encode()):
                self.refusal = reply.text[:MAX_DENIAL].decode("ascii", "replace")
            self._on_answer(self)
            return
        if self.signer is not None and isinstance(expected, server_commands.PROVEN):
            checked = _checked(self.signer, reply)
            if checked is None:
                self.fail(FORGED)
                return
            reply = checked
        super()._answer(expected, reply)


def _checked(signer: Signer, reply: Reply) -> Reply:
    """The reply in a signed one; None when its proof is wrong."""
    if not isinstance(reply, list) or len(reply) != 2:
        return None
    proof, body = reply
    if not isinstance(proof, bytes) or not isinstance(body, bytes) or not signer.check_reply(proof, body):
        return None
    try:
        replies = ReplyReader().feed(body)
    except ProtocolError:
        return None
    return replies[0] if len(replies) == 1 else None
