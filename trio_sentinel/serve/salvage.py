"""Keeps what the master may lack of a server's files before it starts as a replica, because its first resynchronisation
replaces them."""

from __future__ import annotations

import errno
import threading
from datetime import UTC, datetime
from pathlib import Path

import trio
from attrs import Factory, define
from msgspec.structs import replace

from trio_sentinel.adapters.salvage_dir import Draft, SalvageDirectory
from trio_sentinel.interfaces import Log
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.settings import Salvage
from trio_sentinel.model.values import Address, Level
from trio_sentinel.reports.salvage import FILE_NAMES, SalvageRecord
from trio_sentinel.serve.data_files import data_paths, log_paths, name_of, saved_data
from trio_sentinel.serve.divergence import Divergence, chunks_from, database_at, divergence_of, next_command, size_of
from trio_sentinel.serve.saved import Saved
from trio_sentinel.serve.sentinels import Sentinels
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.fields import Fields


async def keep_files(sentinels: Sentinels, master: Address, conf: ServerConf, settings: Salvage, log: Log) -> None:
    """Salvage what the master is not known to have. A failure is logged, and the server starts."""
    saved = saved_data(conf)
    if not saved.any:
        return
    info = {} if detach_address.is_mark(master) else await sentinels.info(master) or {}
    record = SalvageRecord(
        master=sentinels.name,
        server=str(Address(conf.announced_host or conf.here.host, conf.announced_port or conf.here.port)),
        at=datetime.now(UTC),
        kind="files",
        replid=saved.history,
        offset=saved.offset if saved.history else None,
    )
    work = _Copy(SalvageDirectory(settings), conf, record)
    problem = f"timed out after {settings.timeout:g} s"
    try:
        with trio.move_on_after(settings.timeout):
            if path := await trio.to_thread.run_sync(work.run, saved, info, abandon_on_cancel=True):
                log(Level.WARNING, _described(work.record, path))
            return
        if work.copied.is_set():  # the server may change its files now, and the thread completes the salvage
            work.draft = None
            text = "The server's files may have writes that the master lacks. Their salvage is still being flushed to"
            log(Level.WARNING, f"{text} {settings.dir}")
            return
    except OSError as error:
        problem = f"{error.filename}: {error.strerror}" if error.filename else error.strerror or str(error)
    finally:
        work.abandoned.set()
        if work.draft is not None:  # this also stops a thread that is still copying
            with trio.move_on_after(1, shield=True):
                await trio.to_thread.run_sync(work.draft.discard, abandon_on_cancel=True)
    log(Level.WARNING, f"Cannot salvage the server's files, which may have writes that the master lacks: {problem}")


def _described(record: SalvageRecord, path: str) -> str:
    text = f"The server's files {'may have' if record.is_precaution else 'have'} writes that the master lacks. Salvaged"
    if record.kind == "files":
        return f"{text} them to {path}"
    missing = ". Earlier writes are not in it" if record.is_partial else ""
    return f"{text} the tail of the append-only file to {path}{missing}"


@define(eq=False)
class _Copy:
    """The work of the thread."""

    directory: SalvageDirectory
    conf: ServerConf
    record: SalvageRecord
    draft: Draft | None = None
    copied: threading.Event = Factory(threading.Event)
    abandoned: threading.Event = Factory(threading.Event)

    def run(self, saved: Saved, master: Fields) -> str:
        """Returns the path of the salvage; empty if none is needed."""
        if (found := divergence_of(self.conf, saved, master)) is None:
            return ""
        self.record = replace(self.record, is_precaution=not found.is_certain)
        files = data_paths(self.conf)
        newest = (log_paths(self.conf)[-1:] if saved.is_log else []) or files  # also if the clock was set back
        changed_at = datetime.fromtimestamp(max(path.stat().st_mtime for path in newest), UTC)
        if (kept := self.directory.find(self.record, changed_at)) is not None:  # the server fails at every start
            self.record = kept.record
            return str(kept.path)
        self.directory.require_space(0)
        # The resynchronisation needs disk space too, and the next precaution needs room in the directory.
        room = min(self.directory.free_bytes() // 2, self.directory.room(self.record) // (1 if found.is_certain else 2))
        if found.start is None or (found.needs_all_files and size_of(files) <= room):
            draft = self._keep_all(files)
        else:
            draft = self._keep_tail(found, room)
        self.copied.set()
        return draft.commit(changed_at)

    def _begin(self, size: int) -> Draft:
        self.draft = draft = self.directory.begin(self.record, size)
        if self.abandoned.is_set():  # the server may be changing its files
            draft.discard()
            raise TimeoutError
        return draft

    def _keep_all(self, files: list[Path]) -> Draft:
        draft = self._begin(size_of(files))
        for path in files:  # a server appends to its log; it replaces dumps and base files by renaming
            is_immutable = path == Path(self.conf.dump) or path.name.endswith((".base.rdb", ".base.aof"))
            draft.add(name_of(self.conf, path), path, is_immutable=is_immutable)
        return draft

    def _keep_tail(self, found: Divergence, room: int) -> Draft:
        assert found.start is not None
        paths, start = log_paths(self.conf), found.start
        end = size_of(paths)
        if found.shared is None or end - start > room:
            start = next_command(paths, max(start, end - room))
        if start >= end:
            sizes = f"they have {size_of(data_paths(self.conf)):,} bytes, and there is room for {room:,}"
            raise OSError(errno.EFBIG, f"{sizes}. No command since their last rewrite {'fits' if end else 'exists'}")
        database = 0 if start == 0 else database_at(paths, start)
        self.record = replace(
            self.record,
            kind="tail",
            fork_offset=found.fork_offset,
            databases=() if database is None else (database,),
            overlap_bytes=found.overlap,
            is_partial=found.shared is None or start > found.start,
        )
        draft = self._begin(end - start)
        for chunk in chunks_from(paths, start):
            draft.write(FILE_NAMES["tail"], chunk)
        return draft
