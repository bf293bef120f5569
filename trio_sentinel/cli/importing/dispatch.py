"""Finds out where an import stands, and runs what the table in ``states.py`` has for the option."""

from __future__ import annotations

from contextlib import suppress
from typing import NamedTuple

import trio

from trio_sentinel.cli.importing import copying, cutover, rollback, servers
from trio_sentinel.cli.importing.lock import locked_master
from trio_sentinel.cli.importing.output import alert, say
from trio_sentinel.cli.importing.source import Gone, Source
from trio_sentinel.cli.importing.states import TABLE, Action, Facts, State, describe, state_of
from trio_sentinel.cli.importing.target import Target
from trio_sentinel.client.access import Unusable
from trio_sentinel.client.connection import Connection, NoAnswer, open_connection
from trio_sentinel.model.records.title import Stage
from trio_sentinel.wire.fields import Fields


class Request(NamedTuple):
    """What the operator has asked for."""

    option: str
    """A column of the table."""
    writers_stopped: bool
    discards_writes: bool
    ignores_modules: bool


async def run(target: Target, source: Source, request: Request, warnings: list[str]) -> None:
    """Adds to `warnings`. Raises Unusable or NoAnswer if the command is refused or fails."""
    try:
        async with locked_master(target) as master:
            facts = await _read(master, target, source)
            action = _choose(facts, request)
            await _act(action, master, target, source, facts, request, warnings)
        if action is Action.COPY or action.erases:
            await copying.wait(target, source)  # without the lock, so that --abort works in another terminal
            facts = await _fetch(target, source)
            say(describe(facts))
            if state_of(facts) is State.CUTOVER_INTERRUPTED:
                warnings.append("If that fence is from a cutover to another deployment, --abort would lift it as well")
    except* trio.Cancelled, KeyboardInterrupt:  # a group, if several servers were being queried
        alert("Interrupted.")
        with trio.CancelScope(shield=True), suppress(NoAnswer, Unusable):
            alert(describe(await _fetch(target, source)))
        raise


async def check(target: Target, source: Source, *, ignores_modules: bool) -> None:
    """Print the state and the comparison, and change nothing. Raises what a copy would raise for them."""
    facts = await _fetch(target, source)
    state = state_of(facts)
    if state not in (State.FINISHED, State.FENCE_LOST):
        if facts.problem:
            raise _refusal(facts)
        await copying.verify(target, source, facts, ignores_modules=ignores_modules)
        try:
            source.check_fence(facts.old, is_readable=facts.is_fenced is not None)
        except Unusable as error:
            say(f"For the cutover: {error}")
    say(describe(facts))


def _choose(facts: Facts, request: Request) -> Action:
    action: Action = getattr(TABLE[state_of(facts)], request.option)
    # An abort must work if the source is lost, but a wrong password must not leave it fenced.
    aborts_alone = action is Action.ABORT and (facts.is_source_gone or facts.stage is not Stage.CUTOVER)
    lacks_source = facts.problem and not (aborts_alone or action is Action.CONFIRM)
    needs_consent = action.discards_writes or (action.erases and facts.may_have_unique_keys)
    lacks_consent = needs_consent and not request.discards_writes
    is_refresh = action is Action.START_OVER and facts.stage is Stage.FINISHED and facts.is_own_source
    if is_refresh and lacks_consent and not (facts.problem or facts.may_be_only_copy):  # as in a nightly job
        again = "To erase it, with all writes since the cutover, and copy again, use --replace --discard-new-writes"
        raise Unusable(f"{_refusal(facts)}\n{again}")
    if action is Action.REFUSE or lacks_source or lacks_consent or (action.erases and facts.may_be_only_copy):
        raise _refusal(facts)
    return action


def _refusal(facts: Facts) -> Unusable:
    """No advice leads to erasing a copy while its original is out of reach."""
    state = state_of(facts)
    if not facts.problem:
        return Unusable(f"Refused, and nothing was changed.\n{describe(facts)}")
    if state in (State.SOURCE_LOST, State.FINISHED):
        return Unusable(f"{facts.problem.splitlines()[0]}\n{describe(facts)}")
    return Unusable(f"State: {state}\n{facts.problem}")


async def _act(
    action: Action,
    master: Connection,
    target: Target,
    source: Source,
    facts: Facts,
    request: Request,
    warnings: list[str],
) -> None:
    match action:
        case Action.COPY | Action.REPLACE | Action.START_OVER:
            await copying.start(
                master, target, source, facts, action, warnings, ignores_modules=request.ignores_modules
            )
        case Action.CUT_OVER:
            await cutover.finish(master, target, source, facts, warnings, writers_stopped=request.writers_stopped)
        case Action.ABORT | Action.ROLLBACK:
            await rollback.abort(master, target, source, facts, warnings, rolls_back=action is Action.ROLLBACK)
        case _:
            assert action in (Action.CONFIRM, Action.WARN) and facts.note is not None
            await target.record(facts.note)  # the cutover may have been killed before it reached the replicas
            with suppress(Unusable):
                for problem in await target.repair(await target.shared_settings()):
                    say(problem)  # no warning: the import is finished, even if a server is down by now
            say(describe(facts))
            if action is Action.WARN:
                warnings.append("Both masters accept writes")


async def _fetch(target: Target, source: Source) -> Facts:
    async with open_connection(target.master, target.login) as master:
        return await _read(master, target, source)


async def _read(master: Connection, target: Target, source: Source) -> Facts:
    old: Fields = {}
    problem = None
    try:
        old = await source.any_info()
        source.check_role(old)
    except Unusable as error:
        problem = error
    is_fenced = await source.read_fence() if old else None
    note, new = await target.read_note(), await servers.read_info(master)
    return Facts(
        name=target.name,
        new=new,
        keys=await target.count_keys(master),
        copied=servers.master_of(new) if target.is_copying(new) else None,
        note=note,
        source=source.address,
        old=old,
        is_fenced=is_fenced,
        problem=str(problem or ""),
        is_source_gone=isinstance(problem, Gone),
    )
