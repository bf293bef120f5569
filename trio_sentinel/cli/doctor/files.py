"""Looks at the configuration files and the programs of the servers on this host, which no command returns."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import trio

from trio_sentinel.adapters.processes import deleted_program
from trio_sentinel.model.diagnosis.preflight import Finding, Server, finding
from trio_sentinel.model.reasons.reason import Code, Reason, because, listed
from trio_sentinel.model.servers.durable.fence import REQUIRED
from trio_sentinel.serve import server_conf
from trio_sentinel.serve.duplicates import at_risk
from trio_sentinel.serve.machine import is_local, read_files


async def about_files(master: str, servers: Sequence[Server], *, durable: bool) -> list[Finding]:
    """Which of them would not start again, or would start differently."""

    def look(server: Server) -> list[Finding]:
        if server.unreachable is not None or not is_local(server.address.host):
            return []
        reasons = (*_about_file(master, server, durable), *_about_program(server))
        return [finding("warning", server.address, one) for one in reasons]

    return [one for server in servers for one in await trio.to_thread.run_sync(look, server, abandon_on_cancel=True)]


def _about_file(master: str, server: Server, durable: bool) -> Iterator[Reason]:
    path = server.config_file
    if not _is_path(path) or not read_files(path):  # nothing follows from a file that cannot be read
        return
    if not _runs_under_serve(server.process_id) and (twice := at_risk(path, read_files)):
        yield because(Code.DECLARED_TWICE, file=path, lines=listed([str(one) for one in twice]))
    is_fenced = durable and server.is_master and (server.config or {}).get(REQUIRED, "0") != "0"
    if is_fenced and is_visible(server) and not server_conf.read(["redis-server", path], read_files).has_replicaof:
        yield because(Code.NO_REPLICAOF, file=path, master=master)


def _about_program(server: Server) -> Iterator[Reason]:
    """A package upgrade replaces the file. Other upgrades point a link at a new one."""
    with suppress(OSError):
        if is_visible(server):
            path, installed = deleted_program(server.process_id), Path(server.executable)
            if path is None and installed.exists() and not installed.samefile(f"/proc/{server.process_id}/exe"):
                path = server.executable
            if path is not None:
                yield because(Code.OLD_PROGRAM, program=path)


def _is_path(text: str) -> bool:
    return text.startswith("/") and text.isprintable()


def is_visible(server: Server) -> bool:
    """Whether its process ID means the same here. In a container it does not, and neither do its paths."""
    with suppress(OSError):
        title = Path(f"/proc/{server.process_id}/cmdline").read_bytes().decode(errors="replace")
        return _is_path(server.executable) and Path(server.executable).name in title
    return False


def _runs_under_serve(process_id: int) -> bool:
    """``serve`` repairs the file. False if that is unknown."""
    try:
        parent = Path(f"/proc/{process_id}/stat").read_bytes().rpartition(b")")[2].split()[1].decode()
        return b"serve" in Path(f"/proc/{parent}/cmdline").read_bytes().split(b"\0")
    except OSError, IndexError:
        return False
