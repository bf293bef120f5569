"""Runs the operator commands that ``wire/operator/commands.py`` declares (docs/commands.md)."""

from __future__ import annotations

from functools import partial
from typing import Final, TypeAlias

from msgspec.structs import replace

from trio_sentinel.model.decide.overrides import give, take_back
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.effects import Answer, AnswerOpinion
from trio_sentinel.model.inputs import RollCallAsked, StandingOrderAsked, StandingOrderEndAsked, SwitchoverAsked
from trio_sentinel.model.peers import reach
from trio_sentinel.model.reasons.refusals import Refusal, Refused
from trio_sentinel.model.records.override_kinds import Drain
from trio_sentinel.reports.history import HistoryReport
from trio_sentinel.reports.rescue import plan_of_rescue
from trio_sentinel.reports.standing import OrdersReport, drain_warnings, orders_of, plan_of_drain
from trio_sentinel.reports.status import report_on
from trio_sentinel.reports.switchover import SwitchoverReport, plan_of, report_of_move
from trio_sentinel.runtime.clients.listing import origin_of
from trio_sentinel.runtime.clients.outbox import Reply
from trio_sentinel.runtime.clients.registry import CommandHandler
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.wire import answers, documents, resp
from trio_sentinel.wire.operator.commands import EXPLAIN, HISTORY, WITH_ACTION
from trio_sentinel.wire.operator.declaration import OperatorCommand, master_of
from trio_sentinel.wire.requests import NO_SUCH_MASTER, refuse
from trio_sentinel.wire.resp import Argv

_Asked: TypeAlias = StandingOrderAsked | StandingOrderEndAsked | SwitchoverAsked


def run(command: OperatorCommand, session: Session, argv: Argv) -> Reply:
    """Any command with an action. The reply is the report of a promotion, or the override as ORDERS names it."""
    assert command.action is not None
    values, model, proto = command.parse(argv), session.context.model, session.proto
    asked = command.action.request(model.state, values, origin_of(session, values.get("reason", "")), model.wall_ms())
    if values.get("plan"):
        return _plan_after_majority_check(session, asked)

    def encode(answer: Answer | AnswerOpinion) -> bytes:
        if isinstance(answer, Answer) and answer.error is None and not isinstance(asked, SwitchoverAsked):
            _log_warnings(session, asked)
            return resp.bulk(str(asked.what))
        if isinstance(answer, Answer) and answer.moved is not None:
            return documents.write(report_of_move(values["name"], answer.moved), proto)
        return answers.answer(answer)

    return session.ask(lambda request: replace(asked, request=request), encode)


def _log_warnings(session: Session, asked: _Asked) -> None:
    """The reply to DRAIN has no room for them: scripts compare it with the name of the override."""
    if isinstance(asked, StandingOrderAsked) and isinstance(asked.what, Drain):
        model = session.context.model
        for reason in drain_warnings(situation_at(model.state, model.observations, model.now_ms()), asked.what):
            session.context.warn(f"{reason.text}. {reason.hint}")


def _plan_after_majority_check(session: Session, asked: _Asked) -> Reply:
    """A sentinel in a minority refuses a plan as it refuses the command."""
    model = session.context.model
    if not isinstance(asked, StandingOrderEndAsked) and asked.fenced:
        names: tuple[str, ...] = ()
    elif isinstance(asked, SwitchoverAsked):
        names = (asked.name,)
    else:
        s = situation_at(model.state, model.observations, model.now_ms())
        names = tuple(master.name for master in reach.concerned(s, asked.what))

    def encode(answer: Answer | AnswerOpinion) -> bytes:
        plan = _plan(session, asked)
        if isinstance(plan, Refusal | Refused) and plan is not Refusal.NOT_ORDERED:  # the majority may know an override
            return resp.error(plan.value)
        is_refused = isinstance(plan, SwitchoverReport) and plan.result == "refused"
        if isinstance(answer, Answer) and answer.error is not None and not is_refused:
            return resp.error(answer.error)
        if isinstance(plan, Refusal):
            return resp.error(plan.value)
        return resp.bulk(plan) if isinstance(plan, str) else documents.write(plan, session.proto)

    return session.ask(lambda request: RollCallAsked(request, names), encode)


def _plan(session: Session, asked: _Asked) -> object:
    """What a request would do: a report for a promotion or a drain, else the reply that the command would get."""
    model = session.context.model
    state, observations, now_ms = model.state, model.observations, model.now_ms()
    if isinstance(asked, SwitchoverAsked):
        if (master := state.masters.get(asked.name)) is None:
            return Refusal.NO_SUCH_MASTER  # it was removed during the majority check
        if asked.rescue:
            return plan_of_rescue(state, observations, master, now_ms, fenced=asked.fenced)
        return plan_of(state, observations, master, now_ms, asked.to, asked.zone, force=asked.force)
    s = situation_at(state, observations, now_ms)
    found = give(s, asked) if isinstance(asked, StandingOrderAsked) else take_back(s, asked)
    if isinstance(found, Refusal | Refused):
        return found
    if isinstance(asked, StandingOrderAsked) and isinstance(asked.what, Drain):
        return plan_of_drain(state, observations, now_ms, asked.what)
    return str(asked.what)


def orders(session: Session, argv: Argv) -> Reply:
    """ORDERS."""
    model = session.context.model
    found = orders_of(model.state, model.observations, model.now_ms())
    return documents.write(OrdersReport(orders=found), session.proto)


def explain(session: Session, argv: Argv) -> Reply:
    """EXPLAIN. The status document with this master alone."""
    context = session.context
    model = context.model
    report = report_on(
        model.state,
        model.observations,
        master_of(model.state, EXPLAIN.parse(argv)),
        model.now_ms(),
        version=context.identity.version,
        certificates=context.certificates,
        last_failover=context.last_failover,
        data_losses=context.data_losses,
    )
    return documents.write(report, session.proto)


def history(session: Session, argv: Argv) -> Reply:
    """HISTORY. Also for a master that is no longer monitored."""
    values, proto = HISTORY.parse(argv), session.proto
    may_be_unknown = values["after"] is None and values["name"] not in (None, *session.context.model.state.masters)

    def encode(report: HistoryReport) -> bytes:
        if may_be_unknown and not report.failovers and all(entry.master is None for entry in report.entries):
            return resp.error(str(refuse(NO_SUCH_MASTER)))
        return documents.write(report, proto)

    begin = session.context.ask_history(encode, values["name"], values["after"], max(1, values["limit"]))
    return session.wait_for(begin, lambda reply, slot: session.fill(slot, reply))


HANDLERS: Final[dict[str, CommandHandler]] = {
    **{f"sentinel|{name}": partial(run, one) for name, one in WITH_ACTION.items()},
    "sentinel|explain": explain,
    "sentinel|history": history,
    "sentinel|orders": orders,
}
"""By full name. ``sentinel_commands.py`` replaces the row of FORGET, which has a second form."""
