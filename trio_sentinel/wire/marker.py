"""The position marker of durable mode: one key that records how far a server's data reaches (docs/durability.md).

An append-only file has no replication offset. The marker is written through the master like any other key, so every
copy of the data has one. Its value is ``EPOCH OFFSET SINCE/PROCESS/STAMP``: the master's configuration epoch, its
replication offset, a time in the life of its process and the start of its run ID, and its count of changes, by which
the next script sees that nothing was written since.
"""

from __future__ import annotations

import re
from typing import Final

from trio_sentinel.model.servers.data.file_starts import CLEAN_NOTE
from trio_sentinel.model.servers.durable import originals
from trio_sentinel.model.values import Marker, Position

KEY: Final = "__trio_sentinel__:position"
DATABASE: Final = 15
"""The last one by default. A server with fewer databases has the marker in database 0."""
PERMISSIONS: Final = f"+eval +select +get +set +del ~{KEY}"
TITLE_SETTING: Final = originals.TITLE
"""``serve`` adds a note to this setting: the only free text that a server accepts at its start and reports later."""

# A script that has written once may go on at `maxmemory`, and DEL is always allowed. An idle master gets no marker,
# or it would save its data forever. A promotion (ARGV[2]) raises the epoch even above that of a restored backup.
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
elseif ARGV[2] then epoch = string.format('%d', epoch + 1)
elseif since and (changes() == 0 or stamp == saved .. ':' .. changes()) then return 0 end
local position = epoch .. ' ' .. info('replication', 'master_repl_offset') .. ' ' .. (since or saved)
if redis.call('DEL', KEYS[1]) == 0 then redis.call('SET', KEYS[1], '') end
redis.call('SET', KEYS[1], position .. '/' .. process .. '/' .. saved .. ':' .. (changes() + 1))
return 1"""

_VALUE: Final = re.compile(rb"([0-9]{1,19}) ([0-9]{1,19}) (?:([0-9]{1,19})/)?[!-~]*")
_NOTE: Final = re.compile(rb"position=(?:([0-9]{1,19}):([0-9]{1,19})|base)\+([0-9]{1,19})(,whole)?")
_ANY_NOTE: Final = re.compile(f" ?(?:{_NOTE.pattern.decode()}|{CLEAN_NOTE}[0-9]+)")


def parse(value: bytes) -> Position | None:
    """The position in the value of the key; None if it is not a marker."""
    found = _VALUE.fullmatch(value)
    return None if found is None else Position(int(found[1]), int(found[2]), int(found[3] or 0))


def title_note(marker: Position | None, tail_bytes: int, *, is_whole: bool = False) -> str:
    """The note for a server whose file has `tail_bytes` of writes after `marker`, or with None, after its base file."""
    start = "base" if marker is None else f"{marker.epoch}:{marker.offset}"
    return f"position={start}+{tail_bytes}" + (",whole" if is_whole else "")


def start_note(position: str, *, was_clean: bool, now_s: int = 0) -> str:
    """All that ``serve`` notes. A file that was cut before the last clean shutdown is still cut."""
    is_clean = was_clean and (not position or position.endswith(",whole"))
    return f"{position} {CLEAN_NOTE}{now_s}".strip() if is_clean else position


def without_notes(title: str) -> str:
    """A title without what ``serve`` noted at an earlier start, which CONFIG REWRITE saves."""
    return _ANY_NOTE.sub("", title)


def with_note(marker: Position, title: bytes) -> Marker:
    """A marker with the note in the server's title. A note about another marker is out of date."""
    found = _NOTE.search(title)
    if found is None or (found[1] is not None and (int(found[1]), int(found[2])) != (marker.epoch, marker.offset)):
        return Marker(marker)
    return Marker(marker, int(found[3]), is_whole=found[4] is not None, is_rewritten=found[1] is None)
