"""The standing orders of operators: PAUSE, RESUME, ORDERS (docs/operations.md)."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.decide.overrides import give
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.diagnosis.refusals import Refusal, Refused
from trio_sentinel.model.effects import Answer, AnswerOpinion
from trio_sentinel.model.operator.override_kinds import What
from trio_sentinel.model.values import Millis
from trio_sentinel.reports.standing import OrdersReport, orders_of, plan_of_drain
from trio_sentinel.runtime.clients.listing import origin_of
from trio_sentinel.runtime.clients.outbox import Reply
from trio_sentinel.runtime.clients.registry import CommandHandler
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.wire import answers, documents, resp, standing_requests
from trio_sentinel.wire.requests import refuse
from trio_sentinel.wire.resp import Argv, decode


def pause(session: Session, argv: Argv) -> Reply:
    """PAUSE name|* length [REASON text] [PLAN]."""
    argv, plan = standing_requests.without_plan(argv, 4)
    what, length_ms, reason = standing_requests.pause(argv)
    return _give(session, what, length_ms, reason, plan=plan)


def resume(session: Session, argv: Argv) -> Reply:
    """RESUME name|* [REASON text]."""
    what, reason = standing_requests.resume(argv)
    return _take_back(session, what, reason)


def forget(session: Session, argv: Argv) -> Reply:
    """FORGET name id|host:port EVERYWHERE [REASON text] [PLAN]."""
    argv, plan = standing_requests.without_plan(argv, 5)
    state = session.context.model.state
    word, reason = standing_requests.forget(argv)
    what = standing_requests.member_of(state.masters[decode(argv[2])], state.standing, word)
    return _give(session, what, standing_requests.FORGOTTEN_MS, reason, plan=plan)


def drain(session: Session, argv: Argv) -> Reply:
    """DRAIN host|host:port [REASON text] [TIMEOUT ms] [PLAN]. With a time, it is answered when the machine may stop."""
    what, wanted = standing_requests.drain(argv)
    if wanted.plan:
        _give(session, what, standing_requests.DRAINED_MS, wanted.reason, plan=True)
        model = session.context.model
        found = plan_of_drain(model.state, model.observations, model.now_ms(), what)
        if isinstance(found, Refusal | Refused):
            raise refuse(found.text)
        return documents.write(found, session.proto)
    return _give(session, what, standing_requests.DRAINED_MS, wanted.reason, wait_ms=wanted.timeout_ms)


def return_(session: Session, argv: Argv) -> Reply:
    """RETURN host|host:port [REASON text]."""
    return _take_back(session, *standing_requests.return_(argv))


def _give(
    session: Session, what: What, length_ms: Millis, reason: str, *, wait_ms: Millis = 0, plan: bool = False
) -> Reply:
    """The reply is what the order is called, as ORDERS shows it. With `plan` the answer is the same, and nothing
    changes."""
    model = session.context.model
    make = standing_requests.given(what, length_ms, origin_of(session, reason), model.wall_ms(), wait_ms=wait_ms)
    if plan:
        found = give(situation_at(model.state, model.observations, model.now_ms()), make(0))
        if isinstance(found, Refusal | Refused):
            raise refuse(found.text)
        return resp.bulk(str(what))
    return session.ask(make, lambda answer: _named(what, answer))


def _take_back(session: Session, what: What, reason: str) -> Reply:
    make = standing_requests.taken_back(what, origin_of(session, reason), session.context.model.wall_ms())
    return session.ask(make, lambda answer: _named(what, answer))


def _named(what: What, answer: Answer | AnswerOpinion) -> bytes:
    refused = isinstance(answer, Answer) and answer.error is not None
    return answers.answer(answer) if refused else resp.bulk(str(what))


def orders(session: Session, argv: Argv) -> Reply:
    """ORDERS. What holds now, and which sentinels know it."""
    model = session.context.model
    found = orders_of(model.state, model.observations, model.now_ms())
    return documents.write(OrdersReport(orders=found), session.proto)


HANDLERS: Final[dict[str, CommandHandler]] = {
    "sentinel|drain": drain,
    "sentinel|orders": orders,
    "sentinel|pause": pause,
    "sentinel|resume": resume,
    "sentinel|return": return_,
}
"""By full name."""
