"""Starts the copy. Whatever is known to refuse it is checked before a key is deleted."""

from __future__ import annotations

from functools import partial

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.importing import comparison, link_settings, rollback, servers
from trio_sentinel.cli.importing.output import say
from trio_sentinel.cli.importing.source import Source
from trio_sentinel.cli.importing.states import Action, Facts
from trio_sentinel.cli.importing.target import Target
from trio_sentinel.cli.importing.waiting import wait_copied, wait_sentinels
from trio_sentinel.client.access import Unusable
from trio_sentinel.client.connection import Connection, open_connection
from trio_sentinel.model.reasons.reason import listed
from trio_sentinel.model.records.title import Migration, Stage
from trio_sentinel.reports.status import MasterReport, is_importing
from trio_sentinel.terminal import counted
from trio_sentinel.wire.fields import Fields


async def verify(target: Target, source: Source, facts: Facts, *, ignores_modules: bool) -> None:
    """Print how the servers differ. Raises Unusable if the copy is known to fail."""
    if facts.old.get("run_id") in (one.get("run_id") for one in (await target.infos()).values()):
        raise Unusable(f"{source.address} is a server of {target.name}. Name the old master")
    is_loaded = servers.follows(facts.new, facts.old)
    blockers = await comparison.report(target, source, ignores_modules=ignores_modules or is_loaded)
    if blockers and not is_loaded:
        raise Unusable("\n".join([f"{target.name} cannot take over the data of {source.address}.", *blockers]))
    await source.check_replication()


async def start(
    master: Connection,
    target: Target,
    source: Source,
    facts: Facts,
    action: Action,
    warnings: list[str],
    *,
    ignores_modules: bool,
) -> None:
    """Make the master a replica of the source. Adds to `warnings`."""
    shared, was_copying = await target.shared_settings(), facts.copied is not None
    await verify(target, source, facts, ignores_modules=ignores_modules)
    warnings += await target.repair(shared)
    note, wanted = facts.note, await _link_settings(master, source, shared, was_copying=was_copying)
    flushes = not was_copying and action.erases  # a replica loses its keys with the next snapshot
    if flushes:
        await _rehearse(master, target, source, wanted)
    if action is Action.START_OVER or facts.stage is Stage.CUTOVER:  # clients must not wait for a whole new copy
        warnings += await rollback.reopen(target, source, facts)
    if facts.stage is Stage.FINISHED:  # that note must not outlive the data
        await target.record(note := Migration.after(note, Stage.ABORTED, source.address))
    if flushes:
        say(f"Deleting {counted(await target.count_keys(master), 'key')} of {target.name}")
        await servers.require(master, "FLUSHALL", "ASYNC")
    if not was_copying:
        await _require_empty(master, target, source)
    if slow := await wait_sentinels(target, partial(_permits_copy, was_copying=was_copying), "see the empty master"):
        raise Unusable(_would_fail_over(slow))
    replicas = source.replicas(await source.info(), target.addresses)
    if note and facts.copied == source.address and len(replicas) < note.replicas:
        warnings.append(f"{source.address} has lost replicas. Cut over only if the old sentinels still advertise it")
    await target.record(Migration.after(note, Stage.COPYING, source.address, replicas=len(replicas)))
    if not was_copying:
        await _require_empty(master, target, source)  # that wait may have been long
    # Not `wanted`: it has the title without the new note.
    await _change_link(master, source, await _link_settings(master, source, shared, was_copying=was_copying))
    if facts.copied != source.address:
        await servers.require(master, "REPLICAOF", source.address.host, str(source.address.port))
    say(f"{target.name}: {target.master} is copying {source.address}")


async def wait(target: Target, source: Source) -> None:
    """Wait until all servers have the data."""
    try:
        infos = await wait_copied(target, source)
    except Unusable as error:
        raise Unusable(f"{error}\nRepeat the command for the next step, or end the import with --abort") from None
    keys = sum(servers.keys_by_database(infos[target.master]).values())
    say(f"{counted(len(infos), 'server')} have {counted(keys, 'key')}, and follow the old master.")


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


async def _change_link(master: Connection, source: Source, *changes: Fields) -> None:
    try:
        await servers.change_settings(master, *changes)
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
    await _change_link(master, source, wanted, found)


def _permits_copy(report: MasterReport, *, was_copying: bool) -> bool:
    """A sentinel that reports a copy which has ended is behind. It may yet see the keys that this copy has left."""
    return was_copying if is_importing(report) else bool(report.empty)


def _would_fail_over(sentinels: str) -> str:
    return f"{sentinels} would end the copy with a failover. Check that they run this version of {NAME}"


async def _require_master(master: Connection, target: Target) -> None:
    if (await servers.read_info(master)).get("role") != "master":
        raise Unusable(f"{target.master} is not the master now. See: {NAME} status")


async def _require_empty(master: Connection, target: Target, source: Source) -> None:
    await _require_master(master, target)
    if keys := await target.count_keys(master):
        raise Unusable(
            f"A client has just written {counted(keys, 'key')} to {target.name}, which a copy of {source.address} "
            "would erase. Stop its clients, and repeat the command"
        )
