"""Waits for the copy, the offset and the sentinels. ``--timeout`` raises the limits for the first two."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

import trio

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.importing import servers
from trio_sentinel.cli.importing.output import Progress
from trio_sentinel.cli.importing.source import NO_PORT, Source
from trio_sentinel.cli.importing.target import Target, progress
from trio_sentinel.client.access import Unusable
from trio_sentinel.client.connection import Connection
from trio_sentinel.model.reasons.reason import listed
from trio_sentinel.model.values import Address
from trio_sentinel.reports.status import MasterReport
from trio_sentinel.wire.fields import Fields, number

POLL_S: Final = 0.5
EAGER_S: Final = 0.01
"""The interval while no master accepts writes."""
STALLED_S: Final = 20.0
"""A copy that shows no sign of life for this long has failed."""
MAX_SNAPSHOTS: Final = 3
SENTINELS_S: Final = 60.0
"""Sentinels need up to 35 s to record that a master has become empty."""
CATCH_UP_S: Final = 10.0
"""Writes stay refused for at most this long while the new master catches up."""


async def wait_sentinels(target: Target, condition: Callable[[MasterReport], bool], what: str) -> str:
    """Wait until this holds for every sentinel that answers. Returns those for which it does not in time."""
    shown, began = Progress(), trio.current_time()
    while True:
        views = await target.views()
        lacking = [where for where, report in views.items() if not condition(report)] if views else target.sentinels
        slow = listed([str(where) for where in lacking])
        if not slow or trio.current_time() - began > SENTINELS_S:
            return slow
        if trio.current_time() - began > 2:
            shown.show(f"Waiting for the sentinels to {what}")
        await trio.sleep(POLL_S / 5 if trio.current_time() - began < 2 else POLL_S)


async def wait_copied(target: Target, source: Source, *, lock: Connection | None = None) -> Mapping[Address, Fields]:
    """Wait until the master has the source's stream, and its replicas and files have its data. Returns their INFOs."""
    limit_s = max(STALLED_S, source.login.timeout_s)
    shown, alive_at, first = Progress(), trio.current_time(), await source.info(timeout_s=limit_s)
    while True:
        old, infos = await source.info(timeout_s=limit_s), await target.infos()  # a large fork blocks it for seconds
        info, text = infos.get(target.master, {}), ""
        if info and not target.is_copying(info):
            raise Unusable(f"{target.name} has stopped copying, after a restart, a failover or --abort")
        if servers.follows(info, old):
            if not (text := target.awaited(infos)):
                return infos
        elif number(old, "sync_full") - number(first, "sync_full") > MAX_SNAPSHOTS:
            raise Unusable(
                f"{source.address} has sent {MAX_SNAPSHOTS} snapshots in vain. See the logs of both masters. Usual "
                "causes are a missing module, a full disk, and client-output-buffer-limit on the old master"
            )
        elif not (text := progress(info)) and info.get("master_link_status") == "down":
            is_listed = any(one.port == NO_PORT for one in servers.listed_replicas(old))
            text = "Waiting for the old master's snapshot" if is_listed else ""
        if text:
            alive_at = trio.current_time()
            shown.show(text)
        elif trio.current_time() - alive_at > limit_s:
            raise Unusable(
                f"{target.master} does not receive the replication stream of {source.address}. Its log has the "
                "reason. It must reach that address, trust its certificate, and be permitted PSYNC"
            )
        if lock is not None:
            await lock.ask("PING")  # the server may close idle connections
        await trio.sleep(POLL_S)


async def wait_reached(master: Connection, source: Source, old: Fields) -> None:
    """Wait until the master has applied everything that the old one had at this INFO."""
    limit_s = max(CATCH_UP_S, source.login.timeout_s)
    deadline, offset = trio.current_time() + limit_s, number(old, "master_repl_offset")
    while True:
        info = await servers.read_info(master)
        reached = number(info, "slave_repl_offset", -1)
        if servers.follows(info, old) and reached >= offset:
            return
        if trio.current_time() > deadline:
            raise Unusable(
                f"The new master has not caught up within {limit_s:g} s: it is at {info.get('master_replid')} "
                f"offset {reached}, and the old one at {old.get('master_replid')} offset {offset}. "
                "To wait longer, raise --timeout"
            )
        await trio.sleep(EAGER_S)


async def wait_writable(target: Target) -> list[str]:
    """In durable mode the sentinels also report a master that has too few replicas for its fence."""

    def is_writable(report: MasterReport) -> bool:
        return report.state == "ok" and not report.next_step

    def is_copied(infos: Mapping[Address, Fields]) -> bool:
        """A drain can move the master as soon as the import has ended."""
        role = infos.get(target.master, {}).get("role")
        return role == "slave" or (role == "master" and not target.awaited(infos))

    with trio.move_on_after(SENTINELS_S):
        while not is_copied(await target.infos()):  # noqa: ASYNC110
            await trio.sleep(POLL_S / 5)
        if not await wait_sentinels(target, is_writable, "report the master as writable"):
            return []
    return [f"The new master or its replicas are not ready yet. See: {NAME} status"]
