"""Runs a command for the groups of a profile: for the one that has the master, or for all of them at the same time."""

from __future__ import annotations

import argparse
import copy
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Any, Final, TypeAlias

from attrs import define, field, frozen
lazy from rich.console import RenderableType
lazy from rich.text import Text

from trio_sentinel.client.access import Access, Unusable, Where
from trio_sentinel.client.connection import SERVER, NoAnswer, at_once, denial, open_connection
from trio_sentinel.model.reasons.reason import Reason, listed
from trio_sentinel.model.reasons.refusals import NO_SUCH_HOST
from trio_sentinel.wire.fields import instances_of
from trio_sentinel.wire.replies import ErrorText
lazy from trio_sentinel.cli.client import run
lazy from trio_sentinel.cli.screens import page

Command: TypeAlias = Callable[[argparse.Namespace, Sequence[Where], Access], Awaitable[int]]

BY_SEVERITY: Final = (0, 1, 3, 2)
"""Exit statuses. A master that is down is worse than a group that cannot be asked."""
NO_ANSWER: Final = 3


@frozen(kw_only=True)
class Target:
    """Sentinels that a command asks."""

    name: str = ""
    """That of the group; empty without a profile."""
    wheres: Sequence[Where]
    login: Callable[[], Access]
    """Reads files, and raises Unusable. A missing file of one group must not stop the work on another."""
    masters: Sequence[str] = ()
    """Those that the profile lists."""


async def first_answer(target: Target) -> tuple[Where, list[str]]:
    """The first sentinel that answers, and the names of its masters. Raises NoAnswer and Unusable."""
    login = target.login()
    for where in target.wheres:
        try:
            async with open_connection(where, login) as connection:
                reply = await connection.ask("SENTINEL", "MASTERS")
            if not isinstance(reply, list):
                raise NoAnswer(where, (isinstance(reply, ErrorText) and denial(reply)) or SERVER)
            return where, [one.get("name", "") for one in instances_of(reply)]
        except NoAnswer:
            if where == target.wheres[-1]:
                raise
    raise Unusable("No sentinel was specified")


async def group_of(master: str, targets: Sequence[Target], *, certain: bool) -> Target:
    """The group that has this master. `certain`: refuse while a silent group may have one of the same name. Raises
    Unusable."""

    async def masters_of(target: Target) -> list[str] | Exception:
        try:
            return (await first_answer(target))[1]
        except (NoAnswer, Unusable) as error:
            return error

    found = [one for one in targets if master in one.masters or len(targets) == 1]
    if not found:
        answers = list(zip(targets, await at_once(masters_of, targets), strict=True))
        found = [one for one, names in answers if isinstance(names, list) and master in names]
        for one, error in answers:
            if isinstance(error, Exception) and (not found or (certain and not one.masters)):
                option = f"--group {found[0].name if found else 'NAME'}"
                cause = str(error).partition("\n")[0]
                raise Unusable(f"Cannot tell whether the group {one.name} has {master}: {cause}\nAdd {option}")
        if not found:
            known = sorted({name for _, names in answers if isinstance(names, list) for name in names})
            raise Unusable(f"No group has a master named {master}. The masters are: {listed(known) or 'none'}")
    if len(found) > 1:
        raise Unusable(f"{master} is in the groups {listed([one.name for one in found])}. Choose one with --group NAME")
    return found[0]


@define
class _Result:
    """What a command has found in one group."""

    name: str
    status: int = NO_ANSWER
    output: list[run.Output] = field(factory=list)
    error: NoAnswer | None = None

    @property
    def is_unconcerned(self) -> bool:
        """Whether the command is about a host that this group does not have."""
        return self.error is not None and self.error.error_code == NO_SUCH_HOST


async def in_each(command: Command, given: argparse.Namespace, targets: Sequence[Target]) -> int:
    """Run it for all groups, and show the results together; the worst exit status."""

    async def in_one(target: Target) -> _Result:
        result = _Result(target.name)
        run.COLLECTED.set(result.output)
        try:
            result.status = await command(copy.copy(given), target.wheres, target.login())
        except NoAnswer as error:
            result.error = error
        except Unusable as error:
            result.error = NoAnswer(target.wheres[0], Reason(code="unusable", text=str(error)))
        return result

    results = await at_once(in_one, targets)
    results = [one for one in results if not one.is_unconcerned] or results
    verdict = "Not completed" if hasattr(given, "command") else "Attention needed"
    run.tell(given, {"groups": [_document(one) for one in results]}, lambda: page.pages(_parts(results, verdict)))
    return max((one.status for one in results), key=BY_SEVERITY.index)


def _document(result: _Result) -> dict[str, Any]:
    return {
        "name": result.name,
        "exit_status": result.status,
        "result": result.output[-1].document if result.output else None,
        "error": None if result.error is None else run.error_document(result.error),
    }


def _parts(results: Sequence[_Result], verdict: str) -> Iterator[RenderableType]:
    for number, result in enumerate(results):
        if number:
            yield Text()
        yield heading(result.name)
        yield from (one.page() for one in result.output)
        if result.error is not None:
            yield from (page.say(line, page.BAD) for line in str(result.error).splitlines())
    if poor := [one.name for one in results if one.status]:
        yield Text()
        yield page.say(f"{verdict} in {len(poor)} of {len(results)} groups: {', '.join(poor)}.", page.POOR)


def heading(name: str) -> Text:
    """The line above the output of one group."""
    return page.say(f"== Group {name} ==", "bold")
