"""The three steps of an import. Each returns its warnings, and raises Unusable or NoAnswer if it fails.

At no time do both masters accept writes, and the old one is writable again if the cutover fails before the promotion.
``--timeout`` raises the time limits for the copy and for catching up.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

import trio

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.importing import link_settings, servers
from trio_sentinel.cli.importing.source import FENCE, NO_PORT, Source, changes, fence, is_fenced
from trio_sentinel.cli.importing.target import Target, progress
from trio_sentinel.client.access import Unusable
from trio_sentinel.client.connection import Connection, NoAnswer, at_once, open_connection
from trio_sentinel.model.reasons.reason import listed
from trio_sentinel.model.values import Address
from trio_sentinel.reports.status import MasterReport, is_importing
from trio_sentinel.terminal import counted, plain_lines, print_error
from trio_sentinel.wire.fields import Fields, number

POLL_S: Final = 0.5
EAGER_S: Final = 0.01
"""The interval while no master accepts writes."""
REPEAT_S: Final = 5.0
"""A progress line in which only numbers have changed is printed this often."""
STALLED_S: Final = 20.0
"""A copy that shows no sign of life for this long has failed."""
MAX_SNAPSHOTS: Final = 3
SENTINELS_S: Final = 60.0
"""Sentinels need up to 35 s to record that a master has become empty."""
CATCH_UP_S: Final = 10.0
"""Writes stay refused for at most this long while the new master catches up."""
QUIET_S: Final = 3.0
"""Without a fence, the old master must have no write for this long."""
UNDO: Final = f"subtract {FENCE} from min-replicas-to-write on the old servers, with CONFIG SET"
LIFT: Final = (
    f"On each old server where CONFIG GET min-replicas-to-write shows {FENCE} + N, "
    "run: CONFIG SET min-replicas-to-write N"
)


def say(text: str) -> None:
    """Print a line now: the command may run for minutes."""
    print(plain_lines(text), flush=True)


class _Progress:
    """Prints what is awaited, without a line for every poll."""

    def __init__(self) -> None:
        self._words, self._at = "", -math.inf

    def show(self, text: str) -> None:
        words = re.split(r": \d", text)[0]
        if words != self._words or (words != text and trio.current_time() - self._at >= REPEAT_S):
            self._words, self._at = words, trio.current_time()
            say(text)


# ---------------------------------------------------------------- the copy


async def start(target: Target, source: Source, *, replaces: bool) -> list[str]:
    """Make the master a replica of the source, and wait until all servers have the data."""
    shared = await target.shared_settings()
    async with open_connection(target.master, target.login, endless=True) as master:
        info = await servers.read_info(master)
        was_copying = target.is_copying(info)
        if (await source.info()).get("run_id") in (one.get("run_id") for one in (await target.infos()).values()):
            raise Unusable(f"{source.address} is a server of {target.name}. Name the old master")
        await source.check_copy_to(info)
        warnings = await target.repair(shared)
        wanted = await _link_settings(master, source, shared, was_copying=was_copying)
        if not was_copying and replaces:
            await _rehearse(master, target, source, wanted)
            say(f"Deleting {counted(await target.count_keys(master), 'key')} of {target.name}")
            await servers.require(master, "FLUSHALL", "ASYNC")
        if not was_copying:
            await _require_empty(master, target, source)
        if slow := await _wait_sentinels(target, lambda one: one.empty or is_importing(one), "see the empty master"):
            raise Unusable(_would_fail_over(slow))
        if not was_copying:
            await _require_empty(master, target, source)  # that wait may have been long
        await _change_link(master, source, wanted)
        if servers.master_of(info) != source.address:
            await servers.require(master, "REPLICAOF", source.address.host, str(source.address.port))
    say(f"{target.name}: {target.master} is copying {source.address}, and accepts no writes")
    try:
        infos = await _wait_copied(target, source)
    except Unusable as error:
        raise Unusable(f"{error}\nCorrect that and repeat the command, or end the import with --abort") from None
    except BaseException:
        print_error("The copy continues. Repeat the command to wait for it, or add --abort to end it")
        raise
    keys = sum(servers.keys_by_database(infos[target.master]).values())
    say(f"{counted(len(infos), 'server')} have {counted(keys, 'key')}, and receive every new write.")
    say("To cut over, repeat the command with --finish")
    return warnings


async def _link_settings(master: Connection, source: Source, shared: Fields, *, was_copying: bool) -> dict[str, str]:
    """What the master must change to reach the source."""
    found = await servers.read_settings(master, (*link_settings.ALL, "tls-auth-clients"))
    if not (was_copying or link_settings.are_changed(found)) and (unlike := link_settings.differences(found, shared)):
        raise Unusable(f"The master and its replicas differ in {listed([*unlike])}. Give them the same value first")
    wanted = link_settings.changing(found, shared, source.link_settings)
    if "tls-ca-cert-file" in wanted and found.get("tls-ca-cert-file") and found.get("tls-auth-clients") != "no":
        raise Unusable(
            f"The master verifies its clients with {found['tls-ca-cert-file']}, so it must keep that file. "
            "Add the old CA to it, and name it with --source-cacert"
        )
    return wanted


async def _change_link(master: Connection, source: Source, wanted: Fields) -> None:
    try:
        await servers.change_settings(master, wanted)
    except servers.Refused as error:
        hint = f"\nThe server must be able to read {listed([*filter(None, source.files)])} on its own host"
        raise Unusable(f"{error}{hint if source.files.cacert else ''}") from None


async def _rehearse(master: Connection, target: Target, source: Source, wanted: Fields) -> None:
    """Raise what the later steps are known to raise, while the keys still exist."""
    views = await target.views()
    unfit = [where for where, report in views.items() if report.empty is None] if views else target.sentinels
    if unfit:
        raise Unusable(_would_fail_over(listed([str(where) for where in unfit])))
    await _require_master(master, target)
    await servers.require_permitted(master, "REPLICAOF", source.address.host, "no-port")
    async with open_connection(source.address, source.login) as old:
        await servers.require_permitted(old, "PSYNC", "?", "-1", "FAILOVER")  # no server has that replication ID
    found = await servers.read_settings(master, wanted)
    await _change_link(master, source, wanted)
    await servers.change_settings(master, found)


def _would_fail_over(sentinels: str) -> str:
    return f"{sentinels} would end the copy with a failover. Check that they run this version of {NAME}"


async def _require_master(master: Connection, target: Target) -> None:
    if (await servers.read_info(master)).get("role") != "master":
        raise Unusable(f"{target.master} is not the master now. See: {NAME} status")


async def _require_empty(master: Connection, target: Target, source: Source) -> None:
    await _require_master(master, target)
    if keys := await target.count_keys(master):
        raise Unusable(
            f"{target.name} has {counted(keys, 'key')}, which a copy of {source.address} would erase. "
            "To delete all its keys, add --replace"
        )


async def _wait_sentinels(target: Target, condition: Callable[[MasterReport], bool], what: str) -> str:
    """Wait until this holds for every sentinel that answers. Returns those for which it does not in time."""
    shown, began = _Progress(), trio.current_time()
    while True:
        views = await target.views()
        lacking = [where for where, report in views.items() if not condition(report)] if views else target.sentinels
        slow = listed([str(where) for where in lacking])
        if not slow or trio.current_time() - began > SENTINELS_S:
            return slow
        if trio.current_time() - began > 2:
            shown.show(f"Waiting for the sentinels to {what}")
        await trio.sleep(POLL_S / 5 if trio.current_time() - began < 2 else POLL_S)


async def _wait_copied(target: Target, source: Source) -> Mapping[Address, Fields]:
    """Wait until the master has the source's stream, and its replicas and files have its data. Returns their INFOs."""
    limit_s = max(STALLED_S, source.login.timeout_s)
    shown, alive_at, first = _Progress(), trio.current_time(), await source.info(timeout_s=limit_s)
    while True:
        old, infos = await source.info(timeout_s=limit_s), await target.infos()  # a large fork blocks it for seconds
        info, text = infos.get(target.master, {}), ""
        if info and not target.is_copying(info):
            raise Unusable(_interrupted(target))
        if _follows(info, old):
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
        await trio.sleep(POLL_S)


def _follows(info: Fields, old: Fields) -> bool:
    """Whether the server with this INFO receives the old master's stream."""
    return info.get("master_link_status") == "up" and info.get("master_replid") == old.get("master_replid")


def _interrupted(target: Target) -> str:
    return (
        f"{target.name} is not copying another server: the import has not begun, is finished, or was ended by a "
        "restart or a failover. In that last case its data is incomplete, so begin again with --replace"
    )


# ---------------------------------------------------------------- the cutover


async def finish(target: Target, source: Source, *, writers_stopped: bool) -> list[str]:
    """Stop the writes on the source, and promote the master once it has them all."""
    if not target.is_copying(await servers.fetch_info(target.master, target.login)):
        raise Unusable(_interrupted(target))
    _check_data(await _wait_copied(target, source))
    shared, before, warnings = await target.shared_settings(), await source.info(), list[str]()
    if not writers_stopped:
        source.check_fence(before)
    fenced = [] if writers_stopped else [source.address, *source.replicas(before, (target.master, *target.replicas))]
    async with (
        open_connection(target.master, target.login, endless=True) as master,
        open_connection(source.address, source.login, endless=True) as old,
    ):
        await _wait_reached(master, source, before)  # writes are refused only for as long as the last ones need
        try:
            if writers_stopped:
                await _require_quiet(old)
            else:
                warnings += await _stop_writes(old, source, fenced[1:], before)
            last = await servers.read_info(old)
            await _wait_reached(master, source, last)
            await _check_stopped(old, last, is_fence_set=not writers_stopped)
        except BaseException:
            for problem in await _reopen(source, fenced):
                print_error(problem)
            raise
        try:
            warnings += await target.promote(master, shared)
            promoted = await servers.read_info(master)
            _check_fork(promoted, last)
        except BaseException:
            print_error(
                f"The new master may have been promoted, so writes on {source.address} stay stopped. If status still "
                f"shows the import, repeat the command. To go back instead: {UNDO}"
            )
            raise
        say(f"Replication ID {last.get('master_replid')}")
        say(f"  {source.address} had its last write at or before offset {number(last, 'master_repl_offset')}")
        say(f"  {target.master} became the master at offset {number(promoted, 'second_repl_offset') - 1}")
        warnings += await _wait_writable(target)
        with suppress(NoAnswer, servers.Refused):  # the operator may have stopped it by now
            if writers_stopped and changes(await servers.read_info(old)) != changes(last):
                warnings.append(f"{source.address} has accepted a write or saved since. New writes were not copied")
    if writers_stopped:  # without a fence, nothing is known of the time after the comparison
        say(f"{target.name} has the writes up to that offset. Move the clients now.")
        say(f"{source.address} still accepts writes, and they are not copied.")
    else:
        say(f"{target.name} has every write. Move the clients now.")
        say(f"{source.address} refuses writes until it restarts. Shut it down, after its sentinels.")
    return [*warnings, *await target.repair(shared)]


def _check_data(infos: Mapping[Address, Fields]) -> None:
    """Equal offsets prove nothing if a server has rejected commands, or would evict keys as a master."""
    for address, info in infos.items():
        if errors := number(info, "unexpected_error_replies"):
            raise Unusable(
                f"{address} has rejected {counted(errors, 'replicated command')}, so its data may differ. See its log. "
                "If that was before this import, send it CONFIG RESETSTAT"
            )
        if 0 < number(info, "maxmemory") < number(info, "used_memory") - number(info, "mem_not_counted_for_evict"):
            raise Unusable(f"{address} is above its maxmemory, and would evict keys or refuse writes. Raise it first")


async def _stop_writes(old: Connection, source: Source, replicas: Sequence[Address], before: Fields) -> list[str]:
    """The replicas are fenced too, because the old sentinels promote one when the old master is shut down."""

    async def fence_replica(address: Address) -> str:
        try:
            await source.fence_replica(address, before.get("master_replid", ""))
        except (NoAnswer, Unusable) as error:
            why = error.reason.text if isinstance(error, NoAnswer) else error
            return f"The old replica {address} would accept writes after a failover. Stop the old sentinels now: {why}"
        return ""

    warnings = await at_once(fence_replica, replicas)  # first, because clients do not wait for that
    try:
        await fence(old)
    except servers.Refused as error:
        raise Unusable(f"{error}\nStop all clients that write, and add --writers-stopped") from None
    return [*filter(None, warnings)]


async def _require_quiet(old: Connection) -> None:
    before = changes(await servers.read_info(old))
    await trio.sleep(QUIET_S)
    if None in before or changes(await servers.read_info(old)) != before:
        raise Unusable(f"{old.where} is not known to have had no writes for {QUIET_S:g} s. Stop its clients, and retry")


async def _wait_reached(master: Connection, source: Source, old: Fields) -> None:
    """Wait until the master has applied everything that the old one had at this INFO."""
    limit_s = max(CATCH_UP_S, source.login.timeout_s)
    deadline, offset = trio.current_time() + limit_s, number(old, "master_repl_offset")
    while True:
        info = await servers.read_info(master)
        reached = number(info, "slave_repl_offset", -1)
        if _follows(info, old) and reached >= offset:
            return
        if trio.current_time() > deadline:
            raise Unusable(
                f"The new master has not caught up within {limit_s:g} s: it is at {info.get('master_replid')} "
                f"offset {reached}, and the old one at {old.get('master_replid')} offset {offset}. "
                "To wait longer, raise --timeout"
            )
        await trio.sleep(EAGER_S)


async def _check_stopped(old: Connection, last: Fields, *, is_fence_set: bool) -> None:
    """The old master must still be one, and can have had no write since the INFO `last`."""
    info = await servers.read_info(old)
    if info.get("role") != "master" or info.get("master_replid") != last.get("master_replid"):
        raise Unusable(f"{old.where} has just been replaced. Run the command with the address of its successor")
    if not (await is_fenced(old) if is_fence_set else changes(info) == changes(last)):
        raise Unusable(f"{old.where} has accepted writes again. If its sentinels use durable mode, pause them first")


def _check_fork(promoted: Fields, last: Fields) -> None:
    """A full resynchronisation may have begun between the comparison and the promotion."""
    is_child = promoted.get("master_replid2") == last.get("master_replid")
    if not is_child or number(promoted, "second_repl_offset") <= number(last, "master_repl_offset"):
        raise Unusable("The new master lost its link during the cutover, and may lack data. Begin again with --replace")


async def _wait_writable(target: Target) -> list[str]:
    """In durable mode the sentinels also report a master that has too few replicas for its fence."""

    def is_writable(report: MasterReport) -> bool:
        return report.state == "ok" and not report.next_step and report.address == target.report.address

    with trio.move_on_after(SENTINELS_S):
        while target.master not in (infos := await target.infos()) or target.awaited(infos):  # noqa: ASYNC110
            await trio.sleep(POLL_S / 5)
        if not await _wait_sentinels(target, is_writable, "report the master as writable"):
            return []
    return [f"The new master or its replicas are not ready yet. See: {NAME} status"]


# ---------------------------------------------------------------- going back


async def abort(target: Target, source: Source) -> list[str]:
    """Make the master independent again, with whatever it has copied."""
    shared, warnings, shown = await target.shared_settings(), list[str](), _Progress()
    async with open_connection(target.master, target.login, endless=True) as master:
        while (info := await servers.read_info(master)).get("loading") == "1":  # it would refuse REPLICAOF
            shown.show(progress(info))
            await trio.sleep(POLL_S)
        if target.is_copying(info):
            try:  # a cutover that was killed has left its fence
                warnings += await _reopen(source, [source.address, *source.replicas(await source.info(), ())])
            except Unusable as error:  # the source may be gone for good, which must not prevent this step
                warnings.append(
                    f"{error}\nIf --finish was interrupted, the old servers may still refuse writes. {LIFT}"
                )
            warnings += await target.promote(master, shared)
            say(f"{target.name} has stopped copying {servers.master_of(info)}. Its keys, if any, are an outdated copy")
        else:
            say(f"{target.name} is not copying another server")
    if not (warnings := [*warnings, *await target.repair(shared)]):
        say("All its servers have their own settings")
    return warnings


async def _reopen(source: Source, addresses: Sequence[Address]) -> list[str]:
    """Lift the fences, also after Ctrl-C; returns warnings. Each connection has its own deadline."""
    warnings = []
    with trio.CancelScope(shield=True):
        for address in addresses:
            try:
                if await source.lift_fence(address) and address == source.address:
                    print_error(f"{address} accepts writes again")
            except (NoAnswer, servers.Refused) as error:  # the fence may have been set with another login
                why = error.reason.text if isinstance(error, NoAnswer) else error
                warnings.append(f"Cannot check whether {address} still refuses writes: {why}\n{LIFT}")
    return warnings
