"""Periodically checks that the sentinel can save its state, open connections and run its scripts.

Otherwise a problem such as a read-only directory would go unnoticed until the master fails.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection
from typing import Final, TypeAlias

import trio
from attrs import Factory, define

from trio_sentinel.interfaces import Model, Sockets
from trio_sentinel.model.inputs import HostChecked
from trio_sentinel.model.servers.problems import scripts_of
from trio_sentinel.model.values import HostProblem, HostProblemKind
from trio_sentinel.runtime.config_writer import ConfigWriter

CHECK_S: Final = 10.0

FindUnusable: TypeAlias = Callable[[Collection[str]], Awaitable[Collection[str]]]
"""Returns those of some scripts that cannot be executed."""


@define(eq=False, repr=False)
class HostChecks:
    """The task that checks."""

    _model: Model
    _saves: ConfigWriter
    _sockets: Sockets
    _find_unusable: FindUnusable
    _look_ahead: Callable[[], Awaitable[None]] = trio.lowlevel.checkpoint
    """Called after each check (``health_warnings.py``)."""
    _found: tuple[HostProblem, ...] = ()
    _reported: dict[HostProblemKind, str] = Factory(dict)
    """What others have found, which this task does not look at."""
    _is_serving: bool = False
    """Some optional services start before the model, and stop after it."""

    async def serve(self) -> None:
        """Check immediately and then every `CHECK_S`, until cancelled."""
        self._is_serving = True
        try:
            await self._check_forever()
        finally:
            self._is_serving = False

    async def _check_forever(self) -> None:
        while True:
            of_saves = await self._saves.check()
            problems = [HostProblem(HostProblemKind.SCRIPT, path) for path in sorted(await self._unusable_scripts())]
            if (reason := self._no_descriptor()) is not None:
                problems.insert(0, HostProblem(HostProblemKind.DESCRIPTORS, reason))
            if of_saves is not None:
                problems.insert(0, HostProblem(of_saves, ""))
            self._found = tuple(problems)
            self._tell()
            await self._look_ahead()
            await trio.sleep(CHECK_S)

    def report(self, what: HostProblemKind, detail: str | None) -> None:
        """Another component has found a problem; None: it is over."""
        if self._reported.get(what) == detail:
            return
        if detail is None:
            del self._reported[what]
        else:
            self._reported[what] = detail
        if self._is_serving:
            self._tell()

    def _tell(self) -> None:
        self._model.hear(HostChecked((*self._found, *(HostProblem(*one) for one in self._reported.items()))))

    async def _unusable_scripts(self) -> Collection[str]:
        scripts = scripts_of(self._model.state)
        return await self._find_unusable(scripts) if scripts else ()

    def _no_descriptor(self) -> str | None:
        """Why no file descriptor can be had, or None."""
        try:
            self._sockets.spare().close()
        except OSError as error:
            return error.strerror or str(error)
        return None
