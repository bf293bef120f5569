"""Reads the configuration files of the servers on this host, which no command returns."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import trio

from trio_sentinel.model.diagnosis.preflight import Finding, Server, finding
from trio_sentinel.model.diagnosis.reasons import Code, because, listed
from trio_sentinel.serve.duplicates import at_risk
from trio_sentinel.serve.machine import is_local, read_files


async def about_files(servers: Sequence[Server]) -> list[Finding]:
    """Which of them would not start again after CONFIG REWRITE."""
    found = [await trio.to_thread.run_sync(_about_file, one, abandon_on_cancel=True) for one in servers]
    return [one for one in found if one is not None]


def _about_file(server: Server) -> Finding | None:
    is_path = server.config_file.startswith("/") and server.config_file.isprintable()
    if not (is_path and is_local(server.address.host)) or _runs_under_serve(server.process_id):
        return None
    if not (twice := at_risk(server.config_file, read_files)):
        return None
    reason = because(Code.DECLARED_TWICE, file=server.config_file, lines=listed([str(one) for one in twice]))
    return finding("warning", server.address, reason)


def _runs_under_serve(process_id: int) -> bool:
    """``serve`` repairs the file. False if that is unknown."""
    try:
        parent = Path(f"/proc/{process_id}/stat").read_bytes().rpartition(b")")[2].split()[1].decode()
        return b"serve" in Path(f"/proc/{parent}/cmdline").read_bytes().split(b"\0")
    except (OSError, IndexError):
        return False
