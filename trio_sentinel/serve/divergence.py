"""Which part of a server's files the master may lack. Everything here blocks, and raises OSError.

| what the master's INFO and the checkpoints show | what is salvaged |
|---|---|
| the master has a checkpoint | the append-only file from there |
| the fork is before the first checkpoint, as after a rewrite; or the master is empty | all files, or else the tail |
| nothing, but the master lacks most keys, or a rewrite followed the end of replication | the same, as a precaution |
| nothing, and the server stopped as a replica that was in sync | nothing |
| nothing, as after a power failure of all hosts | a short tail, or all files if they are no larger |
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from attrs import frozen

from trio_sentinel.serve import control, control_files
from trio_sentinel.serve.checkpoints import Checkpoint, keys_in, places_of, read_checkpoints
from trio_sentinel.serve.data_files import checkpoints_file, data_paths, log_paths
from trio_sentinel.serve.rules import history_of, master_has
from trio_sentinel.serve.saved import Saved
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.fields import Fields
from trio_sentinel.wire.replication_stream import first_command, last_select

MB: Final = 1024 * 1024
PRECAUTION_BYTES: Final = 32 * MB
"""Without a fork, the tail has at least this size ..."""
PRECAUTION_CHECKPOINTS: Final = 10
"""... and begins this many checkpoints before the server was last replicated."""
SELECT_S: Final = 0.3
"""The database in which a tail begins is searched for this long. The last SELECT can be gigabytes before it."""


@frozen(kw_only=True)
class Divergence:
    """What should be salvaged. Places count the bytes of the `log_paths`, one after the other."""

    is_certain: bool
    """Whether the master is known to lack some of it."""
    needs_all_files: bool = False
    start: int | None = None
    """Where the tail begins; None if there is no append-only file."""
    shared: Checkpoint | None = None
    """The checkpoint at `start`, if the master has it."""
    fork_offset: int | None = None
    overlap: int | None = None
    """Then it has at most this many bytes of the writes that follow."""


def divergence_of(conf: ServerConf, saved: Saved, master: Fields) -> Divergence | None:
    """`master` is the master's INFO, or empty if that is not known. None: nothing needs to be salvaged."""
    ends = history_of(master)
    is_serving = (master.get("role"), master.get("loading")) == ("master", "0")
    is_empty = is_serving and not keys_in(master)
    if not saved.is_log:
        is_certain = is_empty or saved.history in ends
        return None if master_has(master, saved) else Divergence(is_certain=is_certain, needs_all_files=True)
    paths, checkpoints = log_paths(conf), read_checkpoints(conf)
    places, end = places_of(checkpoints, paths), size_of(paths)
    known = [one for one in checkpoints if one.replid in ends]
    shared = [one for one in known if one.offset <= ends[one.replid]]
    beyond = known[known.index(shared[-1]) + 1 :] if shared else known
    beyond = [one for one in beyond if one not in shared]
    # A master that has lost its data is empty only until the first write.
    lacks_most = is_serving and not shared and any(2 * keys_in(master) < one.keys for one in checkpoints[-1:])
    was_in_sync = control.was_in_sync(control_files.read(conf), control_files.look(conf))
    if was_in_sync and not (beyond or lacks_most or (is_empty and not shared)):
        return None
    # A file that is measured during a write can end inside a command.
    usable = (one for one in reversed(shared) if one in places and _begins_command(paths, places[one]))
    if (last := next(usable, None)) is not None:
        start, fork = places[last], ends[last.replid]
        bounds = (places[one] + one.pending - start for one in beyond if one in places)
        # After its last checkpoint, a replica may have followed the new master, whose offsets continue the old ones.
        reach = fork if beyond or (checkpoints[-1].is_master and not _may_be_demoted(conf)) else max(ends.values())
        overlap = min([reach - last.offset + last.pending, *bounds])
        # SELECT and timestamps are in the file without being in the stream.
        is_certain = end - start > overlap + overlap // 16 + 64
        found = Divergence(is_certain=is_certain, start=start, shared=last, fork_offset=fork, overlap=overlap)
        return found if start < end else None
    # Then the base file has writes that no other server was seen to receive.
    was_rewritten_alone = not any(one.is_replicated for one in (*places, *checkpoints[-1:])) and bool(checkpoints)
    if beyond or is_empty or lacks_most or was_rewritten_alone:
        return Divergence(is_certain=bool(beyond) or is_empty, needs_all_files=True, start=0)
    replicated = [place for one, place in places.items() if one.is_replicated] or [*places.values()][:1]
    start = max(0, min([end - PRECAUTION_BYTES, *replicated[-PRECAUTION_CHECKPOINTS:]]))
    return Divergence(is_certain=False, needs_all_files=size_of(data_paths(conf)) <= PRECAUTION_BYTES, start=start)


def size_of(paths: Sequence[Path]) -> int:
    """Of these files together."""
    return sum(path.stat().st_size for path in paths)


def chunks_from(paths: Sequence[Path], place: int) -> Iterator[bytes]:
    """The bytes of these files after `place`."""
    for path in paths:
        with path.open("rb") as file:
            file.seek(place)
            while chunk := file.read(MB):
                yield chunk
        place = max(0, place - path.stat().st_size)


def next_command(paths: Sequence[Path], place: int) -> int:
    """The place of the first command that begins at `place` or later; the end if there is none."""
    for chunk in chunks_from(paths, place):
        if (found := first_command(chunk)) is not None:
            return place + found
        place += len(chunk)
    return place


def database_at(paths: Sequence[Path], place: int) -> int | None:
    """The database that is selected there; None if that is not known."""
    deadline = time.monotonic() + SELECT_S
    for start in range(place - MB, -MB, -(MB - 64)):  # a SELECT may span two windows
        chunks, window = chunks_from(paths, max(0, start)), b""
        while len(window) < MB and (chunk := next(chunks, b"")):
            window += chunk
        if (found := last_select(window[: MB + min(0, start)])) is not None:
            return found
        if time.monotonic() > deadline:
            break
    return None


def _may_be_demoted(conf: ServerConf) -> bool:
    """Since the last checkpoint. A sentinel sends CONFIG REWRITE together with REPLICAOF."""
    if not (conf.has_replicaof and conf.file):
        return False
    return Path(conf.file).stat().st_mtime >= checkpoints_file(conf).stat().st_mtime


def _begins_command(paths: Sequence[Path], place: int) -> bool:
    head = next(chunks_from(paths, place), b"")[:4096].rstrip(b"\0")
    return len(head) < 16 or first_command(head) == 0
