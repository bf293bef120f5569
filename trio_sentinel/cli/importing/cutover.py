"""The cutover: note it, fence the old servers, compare the offsets, and promote the new master.

At no time do both masters accept writes. A failure or a signal before the promotion lifts the fences. The note is
written before the first fence and withdrawn after the last, so the next command can continue after SIGKILL.
"""

from __future__ import annotations

import signal
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

import trio

from trio_sentinel.adapters.signals import interruptible
from trio_sentinel.cli.importing import comparison, old_deployment, servers
from trio_sentinel.cli.importing.output import alert, say
from trio_sentinel.cli.importing.source import Source, changes, fence, is_fenced
from trio_sentinel.cli.importing.states import Facts
from trio_sentinel.cli.importing.target import Target
from trio_sentinel.cli.importing.waiting import wait_copied, wait_reached, wait_writable
from trio_sentinel.client.access import Unusable
from trio_sentinel.client.connection import Connection, NoAnswer, at_once, open_connection
from trio_sentinel.model.records.title import Migration, Stage
from trio_sentinel.model.values import Address
from trio_sentinel.terminal import counted
from trio_sentinel.wire.fields import Fields, number

QUIET_S: Final = 3.0
"""Without a fence, the old master must have no write for this long."""
_NEXT_STEP: Final = "For the next step, repeat the command with --check instead of --finish"


async def finish(
    master: Connection, target: Target, source: Source, facts: Facts, warnings: list[str], *, writers_stopped: bool
) -> None:
    """Stop the writes on the source, and promote the master once it has them all. Adds to `warnings`."""
    note, expected = facts.note, facts.note.replicas if facts.note else 0
    is_begun = bool(facts.is_fenced) or facts.stage is Stage.CUTOVER
    fenced = source.replicas(facts.old, target.addresses) if is_begun else []
    with interruptible([signal.SIGTSTP]):  # a suspended command would leave both masters read-only
        try:
            if not writers_stopped:
                source.check_fence(facts.old, is_readable=facts.is_fenced is not None)
            _check_data(await wait_copied(target, source, lock=master), facts.old)
            await comparison.report(target, source, ignores_modules=True)  # the data has loaded without them
            shared = await target.shared_settings()
            replicas, unfenced = await old_deployment.verify(source, target.addresses, expected, master)
            await wait_reached(master, source, await source.info())  # writes then pause only for the last few
            if not writers_stopped:
                is_begun, fenced = True, [*{*fenced, *replicas}]
                # A new serial even for a repeated cutover, so that a stalled command sees that it was superseded.
                note = Migration(note.serial + 1 if note else 1, Stage.CUTOVER, str(source.address), expected)
                await target.record(note)
                unfenced += await _fence_replicas(source, replicas)
            last = await _drain(master, source, replicas, writers_stopped=writers_stopped)
        except BaseException as error:
            outcome = await _undo(target, source, fenced, note) if is_begun else []
            if isinstance(error, NoAnswer):
                failed = f"The cutover has failed. {error.where}: {servers.cause(error)}"
                raise Unusable("\n".join([failed, *outcome, _NEXT_STEP])) from None
            if isinstance(error, Unusable):
                raise Unusable("\n".join([str(error), *outcome])) from None
            for line in outcome:
                alert(line)
            raise
        warnings += [] if writers_stopped else unfenced
        with trio.CancelScope(shield=True):
            process = "" if writers_stopped else last.get("run_id", "")
            finished = Migration.after(note, Stage.FINISHED, source.address, fenced=process)
            warnings += await _promote(master, target, shared, finished, last)
    warnings += await wait_writable(target)
    if writers_stopped:  # without a fence, nothing is known of the time after the comparison
        with suppress(Unusable):  # the operator may have stopped it by now
            if changes(await source.any_info()) != changes(last):
                warnings.append(f"{source.address} has accepted a write or saved since. New writes were not copied")
        say(f"The import is finished: {target.name} has the writes up to that offset. Move the clients now.")
        say(f"Later writes to {source.address} are not copied.")
    else:
        say(f"The import is finished: {target.name} has every write of {source.address}. Move the clients now.")
        say(f"{source.address} refuses writes until it restarts. Shut it down, after its sentinels.")
    warnings += await target.repair(shared)


def _check_data(infos: Mapping[Address, Fields], old: Fields) -> None:
    """Equal offsets prove nothing if a server has rejected commands, or would evict keys that the old one keeps."""
    for address, info in infos.items():
        if errors := number(info, "unexpected_error_replies"):
            raise Unusable(
                f"{address} has rejected {counted(errors, 'replicated command')}, so its data may differ. See its log. "
                "If that was before this import, send it CONFIG RESETSTAT"
            )
        limit, policy = number(info, "maxmemory"), info.get("maxmemory_policy")
        is_same_cache = 0 < number(old, "maxmemory") <= limit and old.get("maxmemory_policy") == policy != "noeviction"
        if not is_same_cache and 0 < limit < number(info, "used_memory") - number(info, "mem_not_counted_for_evict"):
            raise Unusable(f"{address} is above its maxmemory, and would evict keys or refuse writes. Raise it first")


async def _fence_replicas(source: Source, replicas: Sequence[Address]) -> list[str]:
    """The old sentinels promote one when the old master is shut down. Returns warnings."""

    async def fence_replica(address: Address) -> str:
        try:
            async with open_connection(address, source.login) as connection:
                await fence(connection)
        except (NoAnswer, servers.Refused) as error:
            return old_deployment.unfenced(address, servers.cause(error))
        return ""

    return [*filter(None, await at_once(fence_replica, replicas))]


async def _drain(master: Connection, source: Source, replicas: Sequence[Address], *, writers_stopped: bool) -> Fields:
    """Stop the source's writes, and wait until the master has them all. Returns the source's INFO after its last."""
    async with open_connection(source.address, source.login, endless=True) as old:
        if writers_stopped:
            await _require_quiet(old)
        # A replica that is fenced and still a replica has accepted no write of its own, and never will.
        await old_deployment.read_replicas(source, replicas, await servers.read_info(old))
        if not writers_stopped:
            await _fence_master(old)
        last = await servers.read_info(old)
        await wait_reached(master, source, last)
        await _check_stopped(old, last, is_fence_set=not writers_stopped)
    return last


async def _fence_master(old: Connection) -> None:
    try:
        await fence(old)
    except servers.Refused as error:
        raise Unusable(f"{error}\nStop all clients that write, and add --writers-stopped") from None


async def _require_quiet(old: Connection) -> None:
    before = changes(await servers.read_info(old))
    await trio.sleep(QUIET_S)
    if None in before or changes(await servers.read_info(old)) != before:
        raise Unusable(f"{old.where} may have had a write in the last {QUIET_S:g} s. Stop its clients, and retry")


async def _check_stopped(old: Connection, last: Fields, *, is_fence_set: bool) -> None:
    """The old master must still be one, and can have had no write since the INFO `last`."""
    info = await servers.read_info(old)
    if info.get("role") != "master" or info.get("master_replid") != last.get("master_replid"):
        raise Unusable(f"{old.where} has just been replaced. Repeat the command without --finish, for its successor")
    if not (await is_fenced(old) if is_fence_set else changes(info) == changes(last)):
        raise Unusable(f"{old.where} has accepted writes again. If its sentinels use durable mode, pause them first")


async def _undo(target: Target, source: Source, replicas: Sequence[Address], note: Migration | None) -> list[str]:
    """Lift the fences, also after a signal: each connection has its own deadline. Returns what to tell."""
    with trio.CancelScope(shield=True):
        latest = await target.read_note()
        if latest and latest.stage in (Stage.CUTOVER, Stage.FINISHED) and latest.serial > (note.serial if note else 0):
            return ["Another import command has taken over the cutover, so the fences stay"]
        was_fenced = await source.read_fence()
        problems = await source.reopen(replicas)
        if await source.read_fence() is not False:
            return problems
        copying = Migration.after(note, Stage.COPYING, source.address, replicas=note.replicas if note else 0)
        with suppress(NoAnswer, servers.Refused):  # the new master's failure may be why we are here
            await target.record(copying)
    return [f"{source.address} accepts writes again", *problems] if was_fenced else problems


async def _promote(master: Connection, target: Target, shared: Fields, finished: Migration, last: Fields) -> list[str]:
    try:
        warnings = await target.promote(master, shared, finished)
        promoted = await servers.fetch_info(target.master, target.login)
    except (NoAnswer, servers.Refused) as error:
        raise Unusable(
            f"{servers.cause(error)}\n"
            f"The new master may have been promoted, so do not let clients write to {finished.source}. "
            "To find out and continue, repeat the command with --finish"
        ) from None
    offset, fork = number(last, "master_repl_offset"), number(promoted, "second_repl_offset") - 1
    # A full resynchronisation may have begun between the comparison and the promotion.
    if promoted.get("master_replid2") != last.get("master_replid") or fork < offset:
        await target.record(finished._replace(serial=finished.serial + 1, stage=Stage.CUTOVER))
        raise Unusable(
            f"The new master lost its link during the cutover, and may lack data. Do not move the clients. {_NEXT_STEP}"
        )
    await target.record(finished)
    say(f"Replication ID {last.get('master_replid')}")
    say(f"  {finished.source} had its last write at or before offset {offset}")
    say(f"  {target.master} became the master at offset {fork}")
    return warnings
