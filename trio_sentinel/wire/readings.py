"""Replies and hellos of servers and peers -> values for the model.

1. Nothing here raises, whatever the other side sends. A malformed value is left out.
2. Hosts and run ids are written to sentinel.conf and sent to servers, so they may have only harmless characters.
3. Every number has a bound: ports 0..65535, epochs 0..2^63-1 (defect Q6).
"""

from __future__ import annotations

import re
from collections.abc import Collection
from functools import lru_cache
from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.reasons.hosts import shown
from trio_sentinel.model.values import (
    MAX_EPOCH,
    Address,
    Epoch,
    Hello,
    InfoReading,
    MarkerReading,
    RefusalCounts,
    Role,
    RunId,
)
from trio_sentinel.wire import marker
from trio_sentinel.wire.replies import KEPT_IN_ARRAY, ErrorReply, Reply

MAX_REPLICAS: Final = 1024
"""At most this many lines about replicas are read in one INFO, usable or not."""
MAX_REPLICAS_OF_REPLICA: Final = 64
"""The same for the INFO of a replica, of which there may be a thousand."""
OTHER_LINES: Final = 128  # a server has some 30
SERVER_SECTION: Final = 4096  # bytes; a server's first section is shorter
MAX_TEXT: Final = 128
MAX_UNUSABLE: Final = 4
"""At most this many replicas without a usable address are named."""
MAX_DENIAL: Final = 256
MAX_SETTING: Final = KEPT_IN_ARRAY - 1
"""The reader may have truncated a longer value. A process title with all its notes has several hundred bytes."""
MAX_HELLO: Final = 2048  # bytes; redis-sentinel sends at most 1069. Hellos are cached, so they must be short

_HOST: Final = re.compile(rb"[0-9A-Za-z._:%-]{1,255}")
_PRINTABLE: Final = re.compile(rb"[ -~]{1,255}")
_RUN_ID: Final = re.compile(rb"[0-9A-Za-z._-]{1,64}")
_NUMBER: Final = re.compile(rb"-?[0-9]{1,19}")
_COUNT: Final = re.compile(rb"[0-9]{1,19}")
_PORT: Final = re.compile(rb"[0-9]{1,5}")
_KEYS: Final = re.compile(rb"\r\ndb[0-9]{1,9}:keys=([0-9]{1,18}),(?:expires=([0-9]{1,18}))?")
_ACKNOWLEDGED: Final = re.compile(rb",state=online,offset=([0-9]{1,19})")
_NO_ACKNOWLEDGEMENT: Final = b",offset=0,"
"""Such a reader, like a salvage or a backup, has confirmed no write."""
_REPLICA: Final = re.compile(rb"ip=([^,]*),port=([^,]*)")
_REWRITES: Final = re.compile(rb"\ncmdstat_config\|rewrite:calls=([0-9]+),[^\n]{0,200},failed_calls=([0-9]+)")
_SECOND_CHANNEL: Final = b",type=rdb-channel"
"""The end of the line about a second connection, over which a replica of Valkey 8.0 and later copies all data. It has
the source address of that connection, and not the one that the replica announces."""
_OLD_REPLICA: Final = re.compile(rb"([^,=]*),([0-9]{1,5}),")

_HEADER: Final = b"# Replication\r\n"
_LOADING_KEY: Final = b"\r\nloading:"
_AOF_KEY: Final = b"\r\naof_current_size:"
_AOF_BASE_KEY: Final = b"\r\naof_base_size:"
_AOF_PENDING_KEY: Final = b"\r\naof_buffer_length:"
_REMOVED_KEYS: Final = (
    *(b"\r\nrdb_last_load_keys_expired:", b"\r\nexpired_keys:", b"\r\nevicted_keys:"),
    *(b"\r\nexpired_subkeys:", b"\r\nexpired_fields:"),  # of hashes, in Redis and Valkey. Both propagate HDEL
)
_REWRITE_KEYS: Final = (b"\r\naof_rewrite_in_progress:", b"\r\naof_rewrite_scheduled:")
_LOADED_KEY: Final = b"\r\nrdb_last_load_keys_loaded:"
_NO_SAVES: Final = b"\r\nrdb_saves:0\r"
_REPLICA_LINE: Final = re.compile(rb"\nslave[0-9]+:([^\r\n]*)")
_CLOCK: Final = re.compile(rb"\nserver_time_usec:([0-9]{1,13})[0-9]{6}\r\nuptime_in_seconds:(-?[0-9]{1,13})\r")
_SAVED_KEY: Final = b"\r\nrdb_last_save_time:"
_CHANGES_KEY: Final = b"\r\nrdb_changes_since_last_save:"
_FULL_SYNCS_KEY: Final = b"\r\nsync_full:"
_PARTIAL_SYNCS_KEY: Final = b"\r\nsync_partial_ok:"
_REJECTED_KEY: Final = b"\r\nrejected_connections:"
_OOM_KEY: Final = b"\nerrorstat_OOM:count="
_NOREPLICAS_KEY: Final = b"\nerrorstat_NOREPLICAS:count="
_PERSISTENCE_SECTION: Final = 4096  # bytes, at most, with the first lines of ``# Stats``
_KEYSPACE: Final = b"# Keyspace\r\n"
_RUN_ID_KEY: Final = b"run_id:"
_NO_CONFIG_FILE: Final = b"\nconfig_file:\r"
_RUN_ID_SIZE: Final = 40
_ZONE: Final = re.compile(rb"\navailability_zone:([^\r\n]{1,128})\r")
_UPTIME: Final = re.compile(rb"\nuptime_in_seconds:([0-9]{1,12})\r")


# ---------------------------------------------------------------- INFO


def info(text: bytes, max_replicas: int = MAX_REPLICAS) -> InfoReading:
    """Read an INFO text (protocol/monitoring.md 5.1). If there is a section ``# Replication``, only that is read, and
    of that at most as many lines as a server needs with `max_replicas`. Others may be able to make it longer."""
    begin = text.rfind(_HEADER)
    if begin < 0:
        section = text
    else:
        end = text.find(b"\r\n#", begin + len(_HEADER))
        section = text[begin + len(_HEADER) : len(text) if end < 0 else end]
    fields: dict[bytes, bytes] = {}
    replicas: dict[Address, int] = {}
    unusable: dict[str, None] = {}
    readers: dict[Address, None] = {}
    acknowledged: list[int] = []
    wanted = _OF_MASTERS
    max_lines = OTHER_LINES + max_replicas
    for line in section.split(b"\r\n", max_lines)[:max_lines]:
        key, colon, value = line.partition(b":")
        if colon and key in wanted:
            fields[key] = value
            if key == b"role" and value == b"slave":
                wanted = _OF_REPLICAS
        elif key[:5] == b"slave" and key[5:6].isdigit() and not value.endswith(_SECOND_CHANNEL):
            address = _replica(value)
            if address is None:
                unusable[_shown_replica(value)] = None
            elif len(replicas) < max_replicas:
                lag_ms = _lag_ms(value)
                replicas[address] = min(lag_ms, replicas.get(address, lag_ms))  # a dead connection stays listed
                acknowledged += map(int, _ACKNOWLEDGED.findall(value))
                if not address.port and b",state=online," in value and _NO_ACKNOWLEDGEMENT not in value:
                    readers[address] = None
    reading = _reading(fields, replicas, min(acknowledged, default=None), text)
    if replicas and _NO_ACKNOWLEDGEMENT in text:
        reading = replace(reading, unsynced=_unsynced(text, replicas))
    if unusable or readers:
        return replace(reading, unusable=tuple(unusable)[:MAX_UNUSABLE], readers=tuple(readers))
    return reading


def _unsynced(text: bytes, replicas: Collection[Address]) -> tuple[Address, ...]:
    """A replica can have two lines. It has acknowledged something if the master still hears that connection."""
    lines = [(_replica(value), value) for value in _REPLICA_LINE.findall(text)[: 2 * len(replicas)]]
    waiting = {address: _lag_ms(value) for address, value in lines if _NO_ACKNOWLEDGEMENT in value}
    others = ((address, value) for address, value in lines if _NO_ACKNOWLEDGEMENT not in value)
    heard = {address for address, value in others if _lag_ms(value) <= waiting.get(address, 0) + 1000}
    return tuple(one for one in replicas if one in waiting and one not in heard)


def _lag_ms(value: bytes) -> int:
    """``...,lag=1``: for how many seconds the master has not heard from a replica."""
    seconds = value.rpartition(b",lag=")[2].partition(b",")[0]
    return int(seconds) * 1000 if seconds.isdigit() and len(seconds) < 10 else 0


_OF_ALL: Final = frozenset(
    {
        b"role",
        b"master_link_down_since_seconds",
        b"master_failover_state",
        b"master_replid",
        b"master_replid2",
        b"second_repl_offset",
        b"min_slaves_good_slaves",
        b"repl_backlog_size",
        b"repl_backlog_first_byte_offset",
    }
)
_OF_MASTERS: Final = _OF_ALL | {b"master_repl_offset"}
_OF_REPLICAS: Final = _OF_ALL | {
    b"master_host",
    b"master_port",
    b"master_link_status",
    b"master_last_io_seconds_ago",
    b"master_sync_in_progress",
    b"slave_priority",
    b"slave_repl_offset",
    b"replica_announced",
}
"""Read below a ``role:slave`` line. Above it, and without one, ``_OF_MASTERS`` are read."""

_ROLES: Final = {b"master": Role.MASTER, b"slave": Role.REPLICA}


def _reading(
    fields: dict[bytes, bytes], replicas: dict[Address, int], acknowledged: int | None, text: bytes
) -> InfoReading:
    status = fields.get(b"master_link_status")
    announced = _number(fields.get(b"replica_announced"))
    state = fields.get(b"master_failover_state")
    host = fields.get(b"master_host")
    until = _number(fields.get(b"second_repl_offset"))
    persistence = text.find(_LOADING_KEY)
    aof_bytes, loaded_keys = _persisted(text, persistence, _AOF_KEY), _persisted(text, persistence, _LOADED_KEY)
    saved, changes = _persisted(text, persistence, _SAVED_KEY), _persisted(text, persistence, _CHANGES_KEY)
    first_byte = _number(fields.get(b"repl_backlog_first_byte_offset"))
    full_syncs = _persisted(text, persistence, _FULL_SYNCS_KEY)
    partial_syncs = _persisted(text, persistence, _PARTIAL_SYNCS_KEY)
    keys, expiring_keys = _keys(text)
    loading = None if persistence < 0 else text.startswith(b"1", persistence + len(_LOADING_KEY))
    return InfoReading(
        run_id=_run_id(text),
        role=_ROLES.get(fields.get(b"role", b"")),
        replicas=tuple(replicas),
        heard_ago_ms=tuple(replicas.values()) if any(replicas.values()) else (),
        master_host=None if host is None else _text(host),
        master_port=_port(fields.get(b"master_port", b"")),
        master_link_up=None if status is None else status.lower() == b"up",
        master_link_down_ms=(_number(fields.get(b"master_link_down_since_seconds")) or 0) * 1000,
        priority=_number(fields.get(b"slave_priority")),
        repl_offset=_number(fields.get(b"slave_repl_offset")),
        written_offset=_number(fields.get(b"master_repl_offset")),
        announced=None if announced is None else announced != 0,
        failover_state=None if state is None else _text(state),
        replid=_history(fields.get(b"master_replid", b"")),
        replid2=_history(fields.get(b"master_replid2", b"")),
        replid2_until=-1 if until is None else until,
        keys=keys,
        uptime_ms=_uptime_ms(text),
        started_at_s=_started_at_s(text),
        loading=loading,
        aof_bytes=aof_bytes,
        aof_rewriting=aof_bytes is not None and any(_persisted(text, persistence, key) for key in _REWRITE_KEYS),
        master_silent_ms=max(0, _number(fields.get(b"master_last_io_seconds_ago")) or 0) * 1000,
        good_replicas=_number(fields.get(b"min_slaves_good_slaves")),
        has_config_file=text.find(_NO_CONFIG_FILE, 0, SERVER_SECTION) < 0,
        zone=_zone(text),
        loaded_keys=loaded_keys,
        has_no_file=aof_bytes is None and loaded_keys == 0 and _has_never_saved(text, persistence, saved),
        changes=None if saved is None or changes is None else (saved, changes),
        syncing=fields.get(b"master_sync_in_progress") == b"1",
        full_syncs=None if host is not None else full_syncs,
        syncs=None if partial_syncs is None else partial_syncs + (full_syncs or 0),
        acknowledged_offset=acknowledged,
        backlog_from=first_byte - 1 if first_byte else None,
        backlog_bytes=_number(fields.get(b"repl_backlog_size")),
        expiring_keys=expiring_keys,
        removed_keys=sum(_persisted(text, persistence, key) or 0 for key in _REMOVED_KEYS),
        aof_base_bytes=(aof_bytes and _persisted(text, persistence, _AOF_BASE_KEY)) or 0,
        aof_pending_bytes=(aof_bytes and _persisted(text, persistence, _AOF_PENDING_KEY)) or 0,
        refusal_counts=None if host is not None else _refusal_counts(text, persistence),
        loading_left_ms=_loading_left_ms(text, persistence) if loading else None,
    )


def _has_never_saved(text: bytes, persistence: int, saved_at_s: int | None) -> bool:
    """CONFIG RESETSTAT resets the count of saves, but not the time of the last one, which begins as that of the
    start. Both times are whole seconds."""
    if text.find(_NO_SAVES, persistence, persistence + _PERSISTENCE_SECTION) < 0:
        return False
    started_at_s = _started_at_s(text)
    return started_at_s is None or (saved_at_s or 0) <= started_at_s + 1


def _started_at_s(text: bytes) -> int | None:
    """The uptime is negative if the clock was set back."""
    clock = _CLOCK.search(text, 0, SERVER_SECTION)
    return None if clock is None else int(clock[1]) - int(clock[2])


def _refusal_counts(text: bytes, persistence: int) -> RefusalCounts | None:
    """``# Errorstats`` is near the end, and lists only the errors that have occurred."""
    rejected = _persisted(text, persistence, _REJECTED_KEY)
    if rejected is None:
        return None
    section = text.rfind(b"# Errorstats")
    memory, replicas = _persisted(text, section, _OOM_KEY), _persisted(text, section, _NOREPLICAS_KEY)
    return RefusalCounts(memory or 0, rejected, replicas or 0)


def _persisted(text: bytes, section: int, key: bytes) -> int | None:
    """A number in the section whose first line is at `section`, usually ``# Persistence``."""
    at = -1 if section < 0 else text.find(key, section, section + _PERSISTENCE_SECTION)
    found = None if at < 0 else _COUNT.match(text, at + len(key))
    return None if found is None else int(found[0])


def _zone(text: bytes) -> str | None:
    found = _ZONE.search(text, 0, SERVER_SECTION)
    return None if found is None else _text(found[1])


def _uptime_ms(text: bytes) -> int | None:
    """By ``# Server``, the first section."""
    found = _UPTIME.search(text, 0, SERVER_SECTION)
    return None if found is None else int(found[1]) * 1000


def _keys(text: bytes) -> tuple[int | None, int]:
    """All keys, and those with an expiry time. ``# Keyspace``, the last section, has a line for each database."""
    begin = text.rfind(_KEYSPACE)
    if begin < 0:
        return None, 0
    databases = _KEYS.findall(text, begin + len(_KEYSPACE) - 2)
    return sum(int(keys) for keys, _ in databases), sum(int(expiring or 0) for _, expiring in databases)


_NO_HISTORY: Final = b"0" * 40


def _history(word: bytes) -> str | None:
    """A replication id; zeros mean none."""
    return None if word == _NO_HISTORY or _RUN_ID.fullmatch(word) is None else word.decode("ascii")


def _run_id(text: bytes) -> str | None:
    at = 0 if text.startswith(_RUN_ID_KEY) else text.find(b"\n" + _RUN_ID_KEY) + 1
    if at == 0 and not text.startswith(_RUN_ID_KEY):
        return None
    value = text[at + len(_RUN_ID_KEY) : at + len(_RUN_ID_KEY) + _RUN_ID_SIZE]
    if len(value) < _RUN_ID_SIZE or _RUN_ID.fullmatch(value) is None:
        return None
    return value.decode("ascii")


def _replica(value: bytes) -> Address | None:
    """``ip=1.2.3.4,port=6379,state=online,...``, or ``1.2.3.4,6379,online`` of servers before 2.8."""
    found = _REPLICA.match(value) or _OLD_REPLICA.match(value)
    return None if found is None else _address(found[1], found[2])


def _shown_replica(value: bytes) -> str:
    found = _REPLICA.match(value)
    host, port = (value, b"") if found is None else (found[1], found[2])
    return f"{shown(_text(host))}:{shown(_text(port))}" if port else shown(_text(host))


def _address(host: bytes, port: bytes) -> Address | None:
    host, number = host.strip(b" "), _port(port)
    if number is None or _HOST.fullmatch(host) is None:
        return None
    return Address(host.decode("ascii"), number)


def _port(digits: bytes) -> int | None:
    if _PORT.fullmatch(digits) is None:
        return None
    port = int(digits)
    return port if port <= 65535 else None


def _number(digits: bytes | None) -> int | None:
    if digits is None or _NUMBER.fullmatch(digits) is None:
        return None
    return int(digits)


def _text(value: bytes) -> str:
    return value[:255].decode("utf-8", "replace")


# ---------------------------------------------------------------- hellos and opinions


def hello(payload: bytes) -> Hello | None:
    """Read a hello; None unless it has eight words, with usable addresses and epochs
    (protocol/monitoring.md 6.1, defects Q5, Q6).

    The name of a master is read as UTF-8; other bytes become surrogates, as in a configuration file.
    """
    return _hello(payload) if len(payload) <= MAX_HELLO else None


@lru_cache(maxsize=8192)  # the same hello comes every two seconds from every sentinel over every server
def _hello(payload: bytes) -> Hello | None:
    words = payload.split(b",")
    if len(words) != 8:
        return None
    host, port, sentinel_id, current_epoch, master, master_host, master_port, config_epoch = words
    mine, its = _address(host, port), _address(master_host, master_port)
    current, config = _epoch(current_epoch), _epoch(config_epoch)
    if mine is None or its is None or current is None or config is None:
        return None
    sentinel = run_id(sentinel_id)
    if sentinel is None or not master:
        return None
    return Hello(
        host=mine.host,
        port=mine.port,
        run_id=sentinel,
        current_epoch=current,
        master=master.decode("utf-8", "surrogateescape"),
        master_host=its.host,
        master_port=its.port,
        config_epoch=config,
    )


def bad_hello(payload: bytes) -> tuple[RunId, str, str] | None:
    """Who says hello from an address that cannot be used, for which master, and what the address is; None if it is no
    hello at all."""
    words = payload.split(b",", 7) if len(payload) <= MAX_HELLO else []
    sentinel = run_id(words[2]) if len(words) == 8 else None
    if sentinel is None or not words[4] or _PRINTABLE.fullmatch(words[0]) is None:
        return None
    return sentinel, words[4].decode("utf-8", "surrogateescape"), shown(_text(words[0]))


def run_id(word: bytes) -> RunId | None:
    """The run id of a sentinel; None for ``*``, which means no sentinel, and for a word that cannot be a run id."""
    return RunId(word.decode("ascii")) if _RUN_ID.fullmatch(word) else None


def _epoch(digits: bytes) -> Epoch | None:
    if _COUNT.fullmatch(digits) is None:
        return None
    epoch = int(digits)
    return epoch if epoch <= MAX_EPOCH else None


def opinion(reply: Reply) -> tuple[bool, RunId | None, Epoch] | None:
    """Read the answer to is-master-down-by-addr: (down, voted for, epoch of the vote); None when malformed."""
    if not isinstance(reply, list) or len(reply) != 3:
        return None
    down, leader, epoch = reply
    if type(down) is not int or type(leader) is not bytes or type(epoch) is not int:
        return None
    if not 0 <= epoch <= MAX_EPOCH:
        return None
    voted_for = run_id(leader)
    if voted_for is None and leader != b"*":
        return None
    return down == 1, voted_for, epoch


def setting(reply: Reply) -> tuple[str, str, str] | None:
    """Read a reply to CONFIG: (name, value, error); None for one that says neither, and for a value that could not
    be set again as it is read."""
    if isinstance(reply, list):  # that of EXEC has the errors of its commands
        reply = next((one for one in reply if isinstance(one, ErrorReply)), reply)
    if isinstance(reply, ErrorReply):
        return None if reply.text.startswith(b"EXECABORT") else ("", "", ping_text(reply))
    if isinstance(reply, list) and len(reply) == 2 and isinstance(reply[0], bytes) and isinstance(reply[1], bytes):
        value = reply[1][:MAX_SETTING].decode("utf-8", "replace")
        return (_text(reply[0]), value, "") if value.encode() == reply[1] else None
    return None


def link_state(reply: Reply) -> str:
    """Read a replica's reply to ROLE; empty for any other reply."""
    match reply:
        case [b"slave", _, _, bytes(state), _]:
            return _text(state)
    return ""


def _loading_left_ms(text: bytes, persistence: int) -> int | None:
    left_s = _persisted(text, persistence, b"\nloading_eta_seconds:")
    return None if left_s is None else 1000 * left_s


def has_every_rewrite_failed(reply: Reply) -> bool:
    """Read the reply to INFO commandstats, which lists CONFIG REWRITE since Redis 7.0."""
    found = _REWRITES.search(reply) if isinstance(reply, bytes) else None
    return found is not None and found[1] == found[2] != b"0"


def has_waits(reply: Reply) -> bool:
    """Whether that reply lists WAIT or WAITAOF."""
    return isinstance(reply, bytes) and b"\ncmdstat_wait" in reply


def position_marker(reply: Reply) -> MarkerReading:
    """Read the reply to ``server_commands.read_marker``. It is empty if the server refuses to report anything."""
    match reply:
        case [_, value, [_, bytes(title)], _]:
            key = marker.parse(value) if isinstance(value, bytes) else None
            return marker.with_notes(key, title.decode("ascii", "replace"))
        case _:
            return MarkerReading()


_PASSING: Final = (b"NOREPLICAS", b"READONLY", b"MISCONF", b"LOADING", b"BUSY", b"OOM")


def marker_error(reply: Reply) -> str:
    """Why a server does not accept the position marker; empty if it does, or if it refuses every write just now."""
    lasts = isinstance(reply, ErrorReply) and not any(word in reply.text for word in _PASSING)
    return ping_text(reply) if lasts else ""


_DENIALS: Final = (
    *(b"WRONGPASS", b"NOAUTH", b"NOPERM", b"ERR unknown command '", b"ERR unknown command `"),
    *(b"DENIED", b"ERR max number of clients"),  # the connection is closed then
)


def is_out_of_memory(reply: ErrorReply) -> bool:
    """Whether a server has refused a command because it is above ``maxmemory``."""
    return reply.text.startswith(b"OOM ")


def denial(reply: ErrorReply) -> str | None:
    """The text of an error that refuses us, our login or a command; None for any other error."""
    if not reply.text.startswith(_DENIALS):
        return None
    if reply.text.startswith(b"DENIED"):
        return ping_text(reply)  # it goes on with advice for half a page
    return reply.text[:MAX_DENIAL].decode("ascii", "backslashreplace")


def ping_text(reply: Reply) -> str:
    """The text of a status or error reply to PING, without a full stop; empty for any other reply. Of one with more
    than `MAX_TEXT` bytes, the whole sentences or words that fit."""
    if isinstance(reply, ErrorReply):
        reply = reply.text
    if not isinstance(reply, bytes):
        return ""
    text = reply[:MAX_TEXT].decode("utf-8", "replace")
    if len(reply) <= MAX_TEXT:
        return text.rstrip(".")
    sentences, _, _ = text.rpartition(". ")
    return sentences or f"{text.rpartition(' ')[0] or text}..."


_BLOCKING_CLIENT: Final = re.compile(
    rb"^id=(\d{1,19}) .* cmd=(?:b[lr]pop|brpoplpush|blmove|blmpop|bzpopm(?:in|ax)|bzmpop|xread|xreadgroup)\b",
    re.MULTILINE,
)


_OTHER_SENTINEL: Final = re.compile(
    rb"^id=(\d{1,19}) .* name=sentinel-\S{1,8}-cmd .* cmd=(?!client(?:\|list)? )", re.MULTILINE
)


def other_sentinels(reply: Reply) -> tuple[int, ...]:
    """From CLIENT LIST, the IDs of the sentinels' command connections, except the one that has asked."""
    return tuple(map(int, _OTHER_SENTINEL.findall(reply))) if isinstance(reply, bytes) else ()


def blocking_clients(reply: Reply) -> tuple[int, ...]:
    """From CLIENT LIST, the IDs of the clients whose last command can wait for data. One that is not waiting now may
    be by the time of the handover. Empty if the command was denied."""
    return tuple(map(int, _BLOCKING_CLIENT.findall(reply))) if isinstance(reply, bytes) else ()
