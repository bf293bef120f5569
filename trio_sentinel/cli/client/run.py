"""Runs a command that asks sentinels, and prints its result or its error."""

from __future__ import annotations

import argparse
import signal
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, NamedTuple

import trio
from msgspec.structs import replace

from trio_sentinel.cli.screens.page import open_console, safe, show
from trio_sentinel.client.access import Unusable, Where
from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.model.reasons.reason import Code, because
from trio_sentinel.terminal import plain_json, print_error
from trio_sentinel.wire.documents import as_json

if TYPE_CHECKING:
    from rich.console import RenderableType

LOST = Code.LOST.value
"""The code of the reason when a sentinel received a request and did not answer."""


class Output(NamedTuple):
    """The result of a command, for programs and for people."""

    document: Any
    page: Callable[[], RenderableType]


COLLECTED: ContextVar[list[Output] | None] = ContextVar("collected", default=None)
"""Where `tell` puts the result while a command runs for one of several groups."""


def run(command: Callable[[], Awaitable[int]], *, endless: bool) -> int:
    """Run it on Trio; its exit status. An `endless` one is ended by a signal."""
    try:
        return trio.run(_until_signal, command) if endless else trio.run(command)
    except BaseExceptionGroup as group:  # Ctrl-C comes in any task
        if group.subgroup(KeyboardInterrupt) is None:
            raise
        raise KeyboardInterrupt from None


@contextmanager
def under_way(where: Where, hint: str) -> Iterator[None]:
    """Run a block in which a sentinel executes a request. If that is interrupted, `hint` says what holds."""
    try:
        yield
    except trio.Cancelled, KeyboardInterrupt:
        with suppress(OSError):  # the terminal may be gone
            print_error(hint)
        raise
    except NoAnswer as error:
        if error.reason.code not in (Code.CLOSED.value, Code.NETWORK.value, Code.TIMEOUT.value):
            raise
        raise NoAnswer(where, replace(because(Code.LOST), hint=hint)) from None


def refuse(error: NoAnswer, *, as_json: bool) -> None:
    """Report why no sentinel could be asked."""
    if as_json:
        print_json({"error": error_document(error)})
    print_error("\n".join(map(safe, error.lines)))


def error_document(error: NoAnswer) -> dict[str, str]:
    """The error in ``--json``."""
    return {"address": str(error.where), "code": error.reason.code, "text": error.reason.text}


def tell(given: argparse.Namespace, document: Any, page: Callable[[], RenderableType]) -> None:
    """Show what was found: the document to programs, the page to people."""
    if (collected := COLLECTED.get()) is not None:
        collected.append(Output(document, page))
    elif given.json:
        print_json(document)
    else:
        show(open_console(plain=given.plain), page())


def print_json(document: Any) -> None:
    """One line for each document."""
    sys.stdout.flush()
    sys.stdout.buffer.write(plain_json(as_json(document).decode()).encode() + b"\n")
    sys.stdout.buffer.flush()


async def _until_signal(command: Callable[[], Awaitable[int]]) -> int:
    """Ctrl-C cancels the command, and is no failure."""
    status, refused = 0, None

    async def listen(scope: trio.CancelScope) -> None:
        with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM, signal.SIGHUP) as signals:
            async for _ in signals:
                scope.cancel()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(listen, nursery.cancel_scope)
        try:
            status = await command()
        except (NoAnswer, Unusable) as error:
            refused = error
        nursery.cancel_scope.cancel()
    if refused is not None:
        raise refused
    return status
