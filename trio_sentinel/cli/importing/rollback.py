"""Ends an import without a cutover, or undoes the cutover. It deletes nothing."""

from __future__ import annotations

import trio

from trio_sentinel.cli.importing import servers
from trio_sentinel.cli.importing.output import Progress, say
from trio_sentinel.cli.importing.source import LIFT, Source
from trio_sentinel.cli.importing.states import Facts
from trio_sentinel.cli.importing.target import Target, progress
from trio_sentinel.cli.importing.waiting import POLL_S
from trio_sentinel.client.access import Unusable
from trio_sentinel.client.connection import Connection
from trio_sentinel.model.records.title import Migration, Stage
from trio_sentinel.terminal import counted


async def abort(
    master: Connection, target: Target, source: Source, facts: Facts, warnings: list[str], *, rolls_back: bool
) -> None:
    """Make the old master writable, and the new one independent with whatever data it has. Adds to `warnings`."""
    note = Migration.after(facts.note, Stage.ABORTED, facts.other_source or source.address)
    if rolls_back or facts.copied is not None or facts.stage not in (None, Stage.ABORTED):
        warnings += await reopen(target, source, facts)  # first, because clients may be waiting
        if facts.copied is not None:
            await _wait_loaded(master)
            warnings += await target.promote(master, await target.shared_settings(), note)
            say(f"{target.name} has stopped copying {facts.copied}.")
        await target.record(note)
        keys = counted(await target.count_keys(master), "key")
        say(f"{target.name} keeps its {keys}, and accepts writes. Nothing is copied in either direction.")
        if facts.is_own_source and not (facts.problem or facts.may_be_only_copy):
            say(f"All clients must use {source.address}.")
            say("To erase those keys and import again, repeat the command with --replace --discard-new-writes")
    else:
        say(f"{target.name} is not copying another server")
        foreign = f"{source.address} is fenced, perhaps by a cutover to another deployment. If not:\n{LIFT}"
        warnings += [foreign] if facts.is_fenced else []
    warnings += await target.repair(await target.shared_settings())
    if not warnings:
        say("The replication settings of the new servers are restored")


async def reopen(target: Target, source: Source, facts: Facts) -> list[str]:
    """Lift the fences that an earlier command may have left. Raises Unusable if the old master stays fenced."""
    if facts.problem:  # the source may be gone for good, which must not prevent an abort
        cause = facts.problem.splitlines()[0]
        return [f"{cause}\nIf --finish was interrupted, the old servers may still refuse writes. {LIFT}"]
    if facts.other_source:
        return [f"The import was from {facts.other_source}, not from {source.address}. Any fence stays. {LIFT}"]
    was_fenced = facts.note is not None and bool(facts.note.fenced)
    if not (facts.is_fenced or was_fenced or facts.stage is Stage.CUTOVER):
        return []
    warnings = await source.reopen(source.replicas(facts.old, target.addresses))
    if facts.is_fenced is not False:
        if await source.read_fence() is not False:
            raise Unusable("\n".join([f"The fence of {source.address} could not be lifted.", *warnings]))
        say(f"{source.address} accepts writes again.")
    return warnings


async def _wait_loaded(master: Connection) -> None:
    """A server refuses REPLICAOF while it loads."""
    shown = Progress()
    while (info := await servers.read_info(master)).get("loading") == "1":
        shown.show(progress(info))
        await trio.sleep(POLL_S)
