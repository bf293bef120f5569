"""Reports the position of a running server that an election has detached, in the unit of a restarted one's file.

A replication offset also counts hellos, PINGs and WAIT, so it cannot be compared with a file. But a detached server
applies nothing more, and its own file can be counted (``aof_tail.py``). The count goes into its process title.
"""

from __future__ import annotations

from typing import Final

import trio
from msgspec.structs import replace

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import FOUND_SERVER, Connection, NoAnswer, open_connection
from trio_sentinel.interfaces import Log
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.values import Address, Applied, Level
from trio_sentinel.serve.aof_tail import read_tail_in_time
from trio_sentinel.serve.checkpoints import is_writing_first_file
from trio_sentinel.serve.data_files import awaits_rewrite
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire import marker
from trio_sentinel.wire.fields import Fields, fields_of, info_fields, number
from trio_sentinel.wire.replies import ErrorText

CANNOT_REPORT: Final = "Cannot report the server's position"
AGAIN_S: Final = 0.05
MOST_PAUSE_S: Final = 5.0
"""The pause between two connections doubles up to this while the server does not answer."""


async def report_positions(conf: ServerConf, access: Access, log: Log) -> None:
    """Run until cancelled. The command that detaches a server also disconnects its clients, so an idle connection
    notices it without polling."""
    pause_s, logged = AGAIN_S, ""
    while True:
        try:
            async with open_connection(conf.here, access, resp3=False, endless=True, longest=FOUND_SERVER) as server:
                if (info := await _wait_written(server, conf)) is not None:
                    pause_s = AGAIN_S
                    if (refusal := await _report(server, conf, info)) not in ("", logged):
                        log(Level.WARNING, f"{CANNOT_REPORT}: {refusal}. Grant its user {marker.SERVE_NEEDS}")
                        logged = refusal
                    await server.hear()
        except NoAnswer:
            pass
        except (RuntimeError, MemoryError) as error:  # as when no thread can start. That must not end `serve`
            log(Level.WARNING, f"{CANNOT_REPORT}: {error!r}")
        await trio.sleep(pause_s)
        pause_s = min(2 * pause_s, MOST_PAUSE_S)


async def _wait_written(server: Connection, conf: ServerConf) -> Fields | None:
    """The server's INFO; of a detached one, as soon as its file has all its writes. None if it is refused."""
    while isinstance(reply := await server.ask("INFO"), str):
        info = info_fields(reply)
        if not (_is_detached(info) and (number(info, "aof_buffer_length") or is_writing_first_file(conf, info))):
            return info
        await trio.sleep(AGAIN_S)
    return None


def _is_detached(info: Fields) -> bool:
    source = Address(str(info.get("master_host", "")), number(info, "master_port", -1))
    return detach_address.is_mark(source) and info.get("loading") != "1"


async def _report(server: Connection, conf: ServerConf, info: Fields) -> str:
    """Returns the server's error, if any. The note names the offset, so it is void once the server goes on."""
    has_stream = info.get("repl_backlog_active") == "1"  # otherwise the note of its start still holds
    if not (_is_detached(info) and has_stream and info.get("aof_enabled") == "1"):
        return ""
    if info.get("aof_rewrite_scheduled") == "1" or awaits_rewrite(conf):
        return ""
    tail = await read_tail_in_time(conf)
    if tail is None or tail.marker is None:
        return ""
    applied = Applied(str(info.get("run_id")), number(info, "slave_repl_offset"), tail.marker, tail.size)
    reply = await server.ask("CONFIG", "GET", TITLE_SETTING)
    if not isinstance(reply, ErrorText):
        title = replace(Title.of(fields_of(reply)), applied=applied).render()
        reply = await server.ask("CONFIG", "SET", TITLE_SETTING, title)
    return reply.text if isinstance(reply, ErrorText) else ""
