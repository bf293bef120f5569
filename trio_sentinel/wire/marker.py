"""The position marker: one key that records how far a server's data reaches (docs/durable-internals.md).

An append-only file has no replication offset. The marker is written through the master like any other key, so every
copy of the data has one. Its value is ``EPOCH OFFSET SINCE/PROCESS/STAMP``: the master's configuration epoch, its
replication offset, a time in the life of its process and the start of its run ID, and its count of changes, by which
the next script sees that nothing was written since.
"""

from __future__ import annotations

import re
from typing import Final

from trio_sentinel.model.records.title import Title
from trio_sentinel.model.values import MarkerReading, Position

KEY: Final = "__trio_sentinel__:position"
DATABASE: Final = 15
"""The last one by default. A server with fewer databases has the marker in database 0."""
PERMISSIONS: Final = f"+eval +select +get +set +del ~{KEY}"
SERVE_NEEDS: Final = "+config|get +config|set"
"""With these permissions, ``serve`` can add a note to a running server."""
PROMOTED: Final = "promoted"
REWRITTEN: Final = "rewritten"

# A script that has written once may go on at `maxmemory`, and DEL is always allowed. An idle master gets no marker,
# or it would save its data forever, unless ARGV[2] gives a reason. A promotion raises the epoch even above that of a
# restored backup. If this process has already written one of that epoch, the command is late, and the next epoch may be
# another master's.
WRITE: Final = f"""\
redis.pcall('SELECT', {DATABASE})
local function info(section, name) return string.match(redis.call('INFO', section), name .. ':(%d+)') end
local function changes() return tonumber(info('persistence', 'rdb_changes_since_last_save')) end
local saved = info('persistence', 'rdb_last_save_time')
local process = string.match(redis.call('INFO', 'server'), 'run_id:(%x%x%x%x%x%x%x%x)')
local last = redis.call('GET', KEYS[1]) or ''
local epoch = string.match(last, '^(%d+) %d+ ')
local since, stamp = string.match(last, ' (%d+)/' .. process .. '/(.*)$')
if not epoch or tonumber(epoch) < tonumber(ARGV[1]) then epoch = ARGV[1]
elseif ARGV[2] == '{PROMOTED}' and not (since and epoch == ARGV[1]) then epoch = string.format('%d', epoch + 1)
elseif since and not ARGV[2] and (changes() == 0 or stamp == saved .. ':' .. changes()) then return 0 end
local before = string.match(last, '^' .. epoch .. ' %d+ (%d+)/') or 0
since = since or string.format('%d', math.max(saved, before + 1))
local position = epoch .. ' ' .. info('replication', 'master_repl_offset') .. ' ' .. since
if redis.call('DEL', KEYS[1]) == 0 then redis.call('SET', KEYS[1], '') end
redis.call('SET', KEYS[1], position .. '/' .. process .. '/' .. saved .. ':' .. (changes() + 1))
return 1"""
REMOVE: Final = f"redis.pcall('SELECT', {DATABASE}) return redis.call('DEL', KEYS[1])"

_VALUE: Final = re.compile(rb"([0-9]{1,19}) ([0-9]{1,19}) (?:([0-9]{1,19})/)?[!-~]*")


def parse(value: bytes) -> Position | None:
    """The position in the value of the key; None if it is not a marker."""
    found = _VALUE.fullmatch(value)
    return None if found is None else Position(int(found[1]), int(found[2]), int(found[3] or 0))


def with_notes(key: Position | None, title: str) -> MarkerReading:
    """The value of the key, with the notes in the server's title."""
    notes = Title.parse(title)
    return MarkerReading(key, notes.position, notes.applied, notes.carried, notes.flushing)
