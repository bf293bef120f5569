"""Keeps a server's data files before it starts as a replica, because its first resynchronisation replaces them."""

from __future__ import annotations

import threading
from datetime import UTC, datetime
from pathlib import Path

import trio

from trio_sentinel.adapters.salvage_dir import Draft, SalvageDirectory
from trio_sentinel.interfaces import Log
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.settings import Salvage
from trio_sentinel.model.values import Address, Level
from trio_sentinel.reports.salvage import SalvageRecord
from trio_sentinel.serve.data_files import data_paths, name_of, saved_data
from trio_sentinel.serve.rules import master_has
from trio_sentinel.serve.sentinels import Sentinels
from trio_sentinel.serve.server_conf import ServerConf


async def keep_files(sentinels: Sentinels, master: Address, conf: ServerConf, settings: Salvage, log: Log) -> None:
    """Keep them, unless the master is known to have all their data. A failure is logged, and the server starts."""
    saved = saved_data(conf)
    if not saved.any or (not detach_address.is_mark(master) and master_has(await sentinels.info(master) or {}, saved)):
        return
    record = SalvageRecord(
        master=sentinels.name,
        server=str(Address(conf.announced_host or conf.here.host, conf.announced_port or conf.here.port)),
        at=datetime.now(UTC),
        kind="files",
        replid=saved.history,
        offset=saved.offset if saved.history else None,
    )
    drafts: list[Draft] = []
    copied = threading.Event()
    problem = f"timed out after {settings.timeout:g} s"
    try:
        with trio.move_on_after(settings.timeout):
            directory = SalvageDirectory(settings)
            path = await trio.to_thread.run_sync(_keep, directory, record, conf, drafts, copied, abandon_on_cancel=True)
            log(Level.WARNING, f"The server's files may have writes that the master lacks. Salvaged them to {path}")
            return
        if copied.is_set():  # the server may change its files now, and the thread completes the salvage
            drafts.clear()
            text = "The server's files may have writes that the master lacks. Their salvage is still being flushed to"
            log(Level.WARNING, f"{text} {settings.dir}")
            return
    except OSError as error:
        problem = f"{error.filename}: {error.strerror}" if error.filename else error.strerror or str(error)
    finally:
        for draft in drafts:  # this also stops a thread that is still copying
            with trio.move_on_after(1, shield=True):
                await trio.to_thread.run_sync(draft.discard, abandon_on_cancel=True)
    log(Level.WARNING, f"Cannot salvage the server's files, which may have writes that the master lacks: {problem}")


def _keep(
    directory: SalvageDirectory, record: SalvageRecord, conf: ServerConf, drafts: list[Draft], copied: threading.Event
) -> str:
    files = {name_of(conf, path): path for path in data_paths(conf)}
    drafts.append(draft := directory.begin(record, sum(path.stat().st_size for path in files.values())))
    for name, path in files.items():  # a server appends to its log; it replaces dumps and base files by renaming
        draft.add(name, path, is_immutable=path == Path(conf.dump) or name.endswith((".base.rdb", ".base.aof")))
    changed_at = datetime.fromtimestamp(max(path.stat().st_mtime for path in files.values()), UTC)
    copied.set()
    return draft.commit(changed_at)
