"""Decides whether a backup is restored, and logs the result. No data file moves before the backup has been loaded."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final, NamedTuple

import trio
from attrs import frozen
from msgspec.structs import replace

from trio_sentinel.errors import StartupError
from trio_sentinel.interfaces import Log
from trio_sentinel.model.servers.data.restores import NotRestored
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve import data_files
from trio_sentinel.serve.data_files import exists, path_of
from trio_sentinel.serve.own_server import OwnServer, Session
from trio_sentinel.serve.prepare import how_to_decompress
from trio_sentinel.serve.restore import files
from trio_sentinel.serve.restore.files import BACKUP_FILE, IGNORED_FILE
from trio_sentinel.serve.restore.progress import Progress
from trio_sentinel.serve.rules import Standing
from trio_sentinel.serve.server_conf import ServerConf

LOOK_S: Final = 2.0
MOST_PAUSE_S: Final = 60.0


class _Refusal(NamedTuple):
    reason: NotRestored
    text: str
    """For the log."""


_INTERRUPTED: Final = _Refusal(
    NotRestored.INTERRUPTED,
    f"{NotRestored.INTERRUPTED.value}. If nobody stopped it, check that the data fits in memory",
)
"""The check is not repeated: systemd and Kubernetes end `serve` when its child runs out of memory, at every attempt."""


@frozen(kw_only=True)
class Restore:
    """What one start of a server does about a backup."""

    name: str
    conf: ServerConf
    log: Log
    wait_standing: Callable[[], Awaitable[Standing | Address]]
    """Returns the master's address if another server is the master."""
    why_unloadable: Callable[[Progress], Awaitable[str]]
    """The trial load of the staged backup."""

    async def run(self) -> NotRestored | None:
        """End an interrupted restore. Then install the backup if there is one, or else rename it and return why. Raises
        StartupError."""
        try:
            reason = self._conclude(_INTERRUPTED)
            if exists(self.conf, BACKUP_FILE):
                refusal = await self._check_standing()
                files.claim(self.conf)
                reason = self._conclude(refusal or self._check_format() or await self._check_and_commit())
        except OSError as error:
            way_out = "start again to complete the restore" if files.is_committed(self.conf) else "start again"
            raise StartupError(
                f"Cannot restore {self._backup}: {_described(error)}. Fix that, and {way_out}"
            ) from error
        return reason

    @property
    def _backup(self) -> Path:
        return path_of(self.conf, BACKUP_FILE)

    def _conclude(self, refusal: _Refusal | None) -> NotRestored | None:
        """The record on the disk decides, so that this start and the one after a crash do the same."""
        if files.is_committed(self.conf):
            aside = files.install(self.conf)
            self.log(
                Level.WARNING, f"Restored {self._backup}" + (f". The previous data is in {aside}" if aside else "")
            )
        elif refusal is not None and files.is_claimed(self.conf):
            files.reject(self.conf)
            renamed = f"Renamed it to {IGNORED_FILE}. The server keeps its present data"
            self.log(Level.WARNING, f"The restore of {self._backup} was NOT done: {refusal.text}. {renamed}")
            return refusal.reason
        return None

    async def _check_standing(self) -> _Refusal | None:
        standing, pause = await self.wait_standing(), f"'trio-sentinel pause {self.name} --for 1h'"
        if isinstance(standing, Address):
            return _Refusal(NotRestored.REPLICA, f"the master is {standing}. Run {pause}, and restore it there")
        if standing.replicas and not (standing.paused or standing.is_stock):
            return _Refusal(NotRestored.UNPAUSED, f"a replica would take over and overwrite it. First run {pause}")
        return None

    def _check_format(self) -> _Refusal | None:
        """The trial load is not enough: a server accepts an empty or truncated append-only file."""
        backup = Path(files.staged(self.conf).dump)
        try:
            is_whole = data_files.looks_like_dump(backup)
        except OSError as error:
            return _Refusal(NotRestored.UNREADABLE, f"user {os.geteuid()} cannot read it: {error.strerror}")
        if data_files.is_compressed(backup) and (self.conf.appendonly or not is_whole):
            cause = "cannot become an append-only file" if is_whole else "is incomplete or has another codec than LZ4"
            advice = how_to_decompress(path_of(self.conf, IGNORED_FILE), BACKUP_FILE)
            return _Refusal(NotRestored.COMPRESSED, f"it is compressed, and {cause}. {advice}")
        return None if is_whole else _Refusal(NotRestored.INCOMPLETE, NotRestored.INCOMPLETE.value)

    async def _check_and_commit(self) -> _Refusal | None:
        self.log(Level.NOTICE, f"Checking that the server can load the backup {self._backup}")
        try:
            await self._stage()
            if problem := await self.why_unloadable(Progress("Checking the backup", self.log)):
                return _Refusal(NotRestored.UNLOADABLE, f"the server cannot load it. {problem}")
            if refusal := await self._check_standing():  # the pause may have ended during a long load
                return refusal
            files.commit(self.conf)
        except StartupError as error:
            return _Refusal(NotRestored.UNLOADABLE, str(error))
        except OSError as error:
            return _Refusal(NotRestored.UNPREPARED, f"its files cannot be prepared: {_described(error)}")
        return None

    async def _stage(self) -> None:
        """Raises OSError."""
        new = files.staged(self.conf)
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(Progress("Copying the backup", self.log).follow_copy, new.dump, new.aof_file)
                await trio.to_thread.run_sync(files.stage, self.conf, abandon_on_cancel=True)
                nursery.cancel_scope.cancel()
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None


def _described(error: OSError) -> str:
    path = error.filename2 or error.filename
    return f"{error.strerror or error}" + (f" ({path})" if path else "")


async def withdraw_restore_note(server: OwnServer) -> None:
    """Once the operator has removed the ignored backup, take the note about it out of the server's title."""
    # Renamed back, it still awaits its restart.
    while exists(server.conf, IGNORED_FILE) or exists(server.conf, BACKUP_FILE):  # noqa: ASYNC110
        await trio.sleep(LOOK_S)

    async def talk(session: Session) -> None:
        await session.change_title(lambda title: replace(title, unrestored=None))

    await server.keep_connected(talk, pause_s=LOOK_S, most_pause_s=MOST_PAUSE_S)
