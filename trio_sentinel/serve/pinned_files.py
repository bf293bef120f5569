"""Hard links to the append-only files of a replica whose master has not been checked (``overwrite_guard.py``).

A full resynchronisation unlinks the old files, and does not write to them. So the links keep the data, and they cost
no space unless that happens.
"""

from __future__ import annotations

import shutil
from contextlib import suppress
from pathlib import Path

import trio

from trio_sentinel.files import exists, is_file, sync
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.serve.data_files import aof_files, make_aside, manifest_file, name_of, saved_data
from trio_sentinel.serve.server_conf import ServerConf


class Pins:
    """The links of one server. They are a precaution, so an error of the disk is no reason to stop."""

    def __init__(self, conf: ServerConf, log: Log) -> None:
        self._conf, self._log = conf, log
        self._folder = Path(f"{conf.aof_file}.pinned")
        self._are_set = False

    async def pin(self) -> None:
        """Link the present files, unless earlier ones are linked, or they have no keys."""
        if not self._are_set:
            self._are_set = True
            with suppress(OSError):
                await trio.to_thread.run_sync(self._link)

    async def release(self) -> None:
        """The files may be replaced."""
        if self._are_set:
            self._are_set = False
            await trio.to_thread.run_sync(lambda: shutil.rmtree(self._folder, ignore_errors=True))

    async def keep(self) -> None:
        """The server may have copied another master. Move the links to a directory that nothing deletes."""
        were_set, self._are_set = self._are_set, False
        with suppress(OSError):
            if were_set and exists(self._folder):
                aside = await trio.to_thread.run_sync(self._move_aside)
                text = "The server may have copied a master that serve had not checked"
                self._log(Level.WARNING, f"{text}. Its previous files are in {aside}")

    async def settle(self) -> None:
        """Before a start: deal with the links of an earlier process, which may have ended in the middle of a race."""
        with suppress(OSError):
            self._are_set = exists(self._folder)
            await (self.keep() if self._are_set and self._has_other_files() else self.release())

    def _link(self) -> None:
        if not saved_data(self._conf).any:
            return
        manifest = manifest_file(self._conf)
        for path in sorted(aof_files(self._conf), key=manifest.__eq__):  # no link must wait for its fsync
            link = self._folder / name_of(self._conf, path)
            link.parent.mkdir(parents=True, exist_ok=True)
            if path == manifest:  # a link would change its ctime, which ``control.py`` compares
                sync(shutil.copyfile(path, link))
            else:
                link.hardlink_to(path)

    def _has_other_files(self) -> bool:
        present = {path.stat().st_ino for path in aof_files(self._conf)}
        links = (one for one in self._folder.rglob("*") if is_file(one) and one.suffix != ".manifest")
        return any(one.stat().st_ino not in present for one in links)

    def _move_aside(self) -> Path:
        aside = make_aside(self._conf, [self._folder])
        assert aside is not None
        self._folder.replace(aside)
        sync(aside.parent)
        return aside
