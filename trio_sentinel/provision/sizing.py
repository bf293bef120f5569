"""The server settings that depend on the size of the data, for ``init`` and for the Helm chart.

They change only at powers of two, so the chart can look them up in a table that is generated from here.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from trio_sentinel.wire.conf.directives import BadValue, read_memory
from trio_sentinel.wire.lexer import split_line

MB: Final = 2**20
STEPS: Final = tuple(2**power * MB for power in range(3, 18))
"""A memory limit is rounded down to one of these, from 8 MB to 128 GB."""
ASSUMED_LIMIT: Final = 2048 * MB
"""For a server without a memory limit."""

WITH_APPEND_ONLY_FILE: Final = ("save 3600 1", "shutdown-on-sigterm nosave")
"""No start reads the dump of such a server, and each dump costs a fork and seconds for every GB. One an hour keeps
``dump.rdb`` usable for backups that copy it. Leave both out if the user has `save` rules, because these add up."""

FAST_RESYNC: Final = ("rdbcompression no", "replica-lazy-flush yes")
"""A durable master accepts no writes until a replica has loaded its snapshot. Compression takes most of the time to
send one, and freeing the old data delays its load. Only new masters get these lines, because an installed one may have
no room for larger files."""


def memory_bytes(text: str) -> int | None:
    """A size such as ``2gb``; None if a server would reject it."""
    try:
        return read_memory(text) if text[:1].isdigit() else None
    except BadValue:
        return None


def directives_in(configuration: Iterable[str]) -> dict[bytes, str]:
    """The last value of each, in lower case."""
    split = (split_line(line.lower().encode()) for line in configuration)
    return {words[0]: b" ".join(words[1:]).decode(errors="replace") for words in split if words}


def defaults_for(configuration: Iterable[str]) -> list[str]:
    """The lines to put before the user's own `configuration`, for a server that has an append-only file by default."""
    given = directives_in(configuration)
    lines = replication_settings(memory_bytes(given.get(b"maxmemory", "")))
    # An included file may turn the append-only file off, and then the dump at a stop is all that there is.
    if given.keys().isdisjoint((b"save", b"include")) and given.get(b"appendonly", "yes") == "yes":
        lines += WITH_APPEND_ONLY_FILE
    return lines


def replication_settings(maxmemory: int | None) -> list[str]:
    """Lines for the configuration of a server that may hold `maxmemory` bytes of data."""
    limit = max((step for step in STEPS if step <= (maxmemory or ASSUMED_LIMIT)), default=STEPS[0]) // MB
    # The backlog counts towards `maxmemory`, so it must stay a small part of it.
    backlog = min(max(limit // 32, min(64, limit // 8)), 1024)
    # The buffer holds all writes during a full sync, which takes longer with more data. A soft limit would end every
    # attempt that takes over a minute. A replica that hangs is dropped by `repl-timeout`.
    buffer = max(limit // 2, 256)
    return [
        f"repl-backlog-size {backlog}mb",
        f"client-output-buffer-limit replica {buffer}mb 0 0",
        "repl-diskless-sync-delay 1",  # after a reboot of all hosts, durable mode waits for the first full sync
    ]
