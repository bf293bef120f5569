"""What only other sentinels send: a request for a proof, and messages that carry one
(docs/decisions/0008-proven-peers.md)."""

from __future__ import annotations

from typing import Final

from trio_sentinel.errors import CommandRefused
from trio_sentinel.model.effects import Answer, AnswerOpinion
from trio_sentinel.model.inputs import HelloHeard, MembersHeard, NoticeHeard, StandingOrdersHeard
from trio_sentinel.model.values import Address, Proof
from trio_sentinel.runtime.clients.accounts import PROVEN_PEER
from trio_sentinel.runtime.clients.outbox import Reply
from trio_sentinel.runtime.clients.registry import CommandHandler
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.wire import answers, members, notices, overrides, readings, requests, resp
from trio_sentinel.wire.proofs import NONCE, REFUSED, Signer, answer_call
from trio_sentinel.wire.requests import refuse
from trio_sentinel.wire.resp import Argv, decode

NO_SECRET: Final = "no matching shared secret"
NOT_HERE: Final = "it was contacted at an address that it does not announce"


def prove(session: Session, argv: Argv) -> Reply:
    """PROVE id number host ip port tag [tag]. The address is where the other sentinel believes to be connected to: if
    that is not here, a man in the middle wants to show our answer as its own."""
    context = session.context
    words, state = argv[2:7], context.model.state
    caller, port = readings.run_id(words[0]), resp.strict_int(words[4])
    if context.keys is None or caller is None or port is None:
        raise _refused(NO_SECRET)
    answer = answer_call(context.keys, words, argv[7:], state.my_id, context.random_bytes(NONCE))
    if answer is None or caller == state.my_id:
        raise _refused(NO_SECRET)
    here = session.transport.local_host
    if not any(state.is_my_address(Address(decode(host), port), here) for host in words[2:4]):
        raise _refused(NOT_HERE)
    told, session.signer = answer
    return resp.bulks(told)


def _refused(reason: str) -> CommandRefused:
    return CommandRefused(REFUSED.split()[0], REFUSED.partition(" ")[2] + reason)


def signed(session: Session, argv: Argv) -> Reply:
    """SIGNED proof word ...: a hello, overrides or a question."""
    signer, words = session.signer, argv[3:]
    number = None if signer is None else signer.check_request(argv[2], b"".join(map(resp.bulk, words)))
    if signer is None or number is None:
        session.closing = True
        raise refuse("Invalid message signature")
    if number == 1:
        session.name = b"sentinel-%b-cmd" % signer.run_id[:8].encode()  # as sentinels that log in call themselves
        if session.user is None:
            session.log_in(PROVEN_PEER)
    verb = words[0].lower()
    if verb == b"publish" and len(words) == 3:
        hello, model = readings.hello(words[2]), session.context.model
        if hello is not None:
            proof = Proof.LIVE if hello.run_id == signer.run_id else Proof.NONE
            model.hear(HelloHeard(hello, proof, direct=True))
        elif (told := overrides.in_message(words[2])) is not None:
            proof = Proof.LIVE if told.sender == signer.run_id else Proof.NONE
            model.hear(StandingOrdersHeard(*told, model.wall_ms(), proof))
        elif (listed := members.in_message(words[2])) is not None:
            model.hear(MembersHeard(listed, Proof.LIVE if listed.sender == signer.run_id else Proof.NONE))
        elif (notice := notices.in_message(words[2])) is not None:
            model.hear(NoticeHeard(notice, Proof.LIVE if notice.sender == signer.run_id else Proof.NONE))
        return _with_proof(signer, number, resp.integer(1))
    if verb == b"sentinel" and len(words) == 6:

        def encode(answer: Answer | AnswerOpinion) -> bytes:
            return _with_proof(signer, number, answers.answer(answer))

        return session.ask(requests.opinion(words, signer.run_id), encode)
    raise refuse("Only PUBLISH and SENTINEL IS-MASTER-DOWN-BY-ADDR can be signed")


def _with_proof(signer: Signer, number: int, reply: bytes) -> bytes:
    return resp.bulks([signer.sign_reply(number, reply), reply])


HANDLERS: Final[dict[str, CommandHandler]] = {"sentinel|prove": prove, "sentinel|signed": signed}
"""By full name."""
PROOFS: Final = frozenset(HANDLERS)
