"""Reports the position of a running server that an election has detached, in the unit of a restarted one's file.

A replication offset also counts hellos, PINGs and WAIT, so it cannot be compared with a file. But a detached server
applies nothing more, and its own file can be counted (``aof_tail.py``). The count goes into its process title.
"""

from __future__ import annotations

from typing import Final

import trio
from msgspec.structs import replace

from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.values import Address, Applied
from trio_sentinel.serve.aof_tail import read_tail_in_time
from trio_sentinel.serve.checkpoints import is_writing_first_file
from trio_sentinel.serve.data_files import awaits_rewrite
from trio_sentinel.serve.own_server import OwnServer, Session
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.fields import Fields, number

CANNOT_REPORT: Final = "Cannot report the server's position"
AGAIN_S: Final = 0.05
MOST_PAUSE_S: Final = 5.0
"""The pause between two connections doubles up to this while the server does not answer."""


async def report_positions(server: OwnServer) -> None:
    """Run until cancelled. The command that detaches a server also disconnects its clients, so an idle connection
    notices it without polling."""

    async def talk(session: Session) -> float:
        if (info := await _wait_written(session, server.conf)) is not None:
            try:
                await _report(session, server.conf, info)
            except PermissionError as error:  # the next attempt would count the file again, and fail too
                server.warn(CANNOT_REPORT, error)
            await session.wait_closed()
        return AGAIN_S

    await server.keep_connected(talk, pause_s=AGAIN_S, most_pause_s=MOST_PAUSE_S, problem=CANNOT_REPORT)


async def _wait_written(session: Session, conf: ServerConf) -> Fields | None:
    """The server's INFO; of a detached one, as soon as its file has all its writes. None if it is refused."""
    while (info := await session.info()) is not None:
        if not (_is_detached(info) and (number(info, "aof_buffer_length") or is_writing_first_file(conf, info))):
            return info
        await trio.sleep(AGAIN_S)
    return None


def _is_detached(info: Fields) -> bool:
    source = Address(str(info.get("master_host", "")), number(info, "master_port", -1))
    return detach_address.is_mark(source) and info.get("loading") != "1"


async def _report(session: Session, conf: ServerConf, info: Fields) -> None:
    """The note names the offset, so it is void once the server goes on. Raises PermissionError."""
    has_stream = info.get("repl_backlog_active") == "1"  # otherwise the note of its start still holds
    if not (_is_detached(info) and has_stream and info.get("aof_enabled") == "1"):
        return
    if info.get("aof_rewrite_scheduled") == "1" or awaits_rewrite(conf):
        return
    tail = await read_tail_in_time(conf)
    if tail is None or tail.marker is None:
        return
    applied = Applied(
        str(info.get("run_id")), number(info, "slave_repl_offset"), tail.marker, tail.size, tail.replicated
    )
    await session.change_title(lambda title: replace(title, applied=applied))
