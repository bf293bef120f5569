"""The new deployment: its sentinels' view, the progress of the copy, and the commands that end it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from itertools import chain

from attrs import frozen
from msgspec.structs import replace

from trio_sentinel.cli.client.cluster import look
from trio_sentinel.cli.importing import link_settings, servers
from trio_sentinel.client.access import Access, Unusable, Where
from trio_sentinel.client.connection import Connection, NoAnswer, at_once, open_connection
from trio_sentinel.model.reasons.reason import listed, size
from trio_sentinel.model.records.title import TITLE_SETTING, Migration, Title
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.values import Address
from trio_sentinel.reports.status import MasterReport
from trio_sentinel.wire import marker
from trio_sentinel.wire.fields import Fields, number
from trio_sentinel.wire.replies import ErrorText


@frozen(kw_only=True)
class Target:
    """The new deployment, as its sentinels reported it when the command began."""

    report: MasterReport
    master: Address
    replicas: tuple[Address, ...]
    sentinels: tuple[Where, ...]
    login: Access
    """At the servers."""
    sentinel_login: Access

    @property
    def name(self) -> str:
        return self.report.name

    @property
    def addresses(self) -> tuple[Address, ...]:
        return (self.master, *self.replicas)

    def is_copying(self, info: Fields) -> bool:
        """Whether the server with this INFO is a replica of an outside server."""
        source = servers.master_of(info)
        return source is not None and source.port != 0 and source not in self.addresses

    async def views(self) -> dict[Where, MasterReport]:
        """The report of each sentinel that answers."""

        async def ask(where: Where) -> MasterReport | None:
            with suppress(NoAnswer):
                return (await look([where], self.sentinel_login, master=self.name, others=False)).masters[0]
            return None

        answers = zip(self.sentinels, await at_once(ask, self.sentinels), strict=True)
        return {where: report for where, report in answers if report is not None}

    async def infos(self) -> dict[Address, Fields]:
        """The INFO of each server that answers."""

        async def ask(address: Address) -> Fields | None:
            with suppress(NoAnswer, servers.Refused):
                return await servers.fetch_info(address, self.login)
            return None

        answers = zip(self.addresses, await at_once(ask, self.addresses), strict=True)
        return {address: info for address, info in answers if info}

    async def read_note(self) -> Migration | None:
        """The latest note. A server that was down or has restarted can have an earlier one."""

        async def ask(address: Address) -> Migration | None:
            with suppress(NoAnswer, servers.Refused):
                async with open_connection(address, self.login) as connection:
                    return Title.of(await servers.read_settings(connection, [TITLE_SETTING])).migration
            return None

        return max(filter(None, await at_once(ask, self.addresses)), default=None)

    async def record(self, note: Migration) -> None:
        """Give the note to the master, and to each replica that answers. Only replicas save it: the master's file
        must get neither the old master's address nor, in durable mode, the master role."""

        async def write(address: Address) -> None:
            async with open_connection(address, self.login) as connection:
                title = Title.of(await servers.read_settings(connection, [TITLE_SETTING]))
                if title.migration is None or title.migration.serial < note.serial:
                    await servers.change_settings(connection, {TITLE_SETTING: replace(title, migration=note).render()})
                    if servers.master_of(await servers.read_info(connection)) in self.addresses:
                        await connection.ask("CONFIG", "REWRITE")

        async def offer(address: Address) -> None:
            with suppress(NoAnswer, servers.Refused):
                await write(address)

        await at_once(offer, self.replicas)
        await write(self.master)

    async def count_keys(self, connection: Connection) -> int:
        """The master's keys, without the position marker of durable mode."""
        info = await servers.read_info(connection)
        keys = servers.keys_by_database(info)
        has_last = number(await servers.read_settings(connection, ["databases"]), "databases") > marker.DATABASE
        is_marked = self.report.durable > 0 and info.get("aof_enabled") == "1"
        return sum(keys.values()) - (is_marked and (marker.DATABASE if has_last else 0) in keys)

    def awaited(self, infos: Mapping[Address, Fields]) -> str:
        """What the replicas and the disks still lack of the master's data; empty if nothing."""
        master, replicas = infos[self.master], [one for one in self.replicas if one in infos]
        if len(replicas) < max(1, self.report.durable):
            return f"Waiting for {listed([str(one) for one in self.replicas if one not in infos])} to answer"
        if behind := [one for one in replicas if not servers.follows(infos[one], master)]:
            amount = _transferred(infos[behind[0]])
            return f"Waiting for {listed([*map(str, behind)])} to copy the new master{amount and f': {amount}'}"
        if writing := [str(address) for address, info in infos.items() if _is_rewriting(info)]:
            return f"Waiting for {listed(writing)} to write the append-only file"  # a power failure would erase all
        return ""

    async def shared_settings(self) -> dict[str, str]:
        """The `link_settings.SHARED` of this deployment, from a replica. Raises Unusable."""
        for address in self.replicas:
            with suppress(NoAnswer):
                async with open_connection(address, self.login) as connection:
                    found = await servers.read_settings(connection, link_settings.ALL)
                if not link_settings.are_changed(found):
                    return {name: found[name] for name in link_settings.SHARED if name in found}
        raise Unusable(f"No replica of {self.name} answers, and the master's own settings are restored from a replica")

    async def promote(self, connection: Connection, shared: Fields, note: Migration) -> list[str]:
        """End the copy; returns warnings. A sentinel may have saved the import's settings, so the file is rewritten. In
        durable mode it must say that the master starts detached."""
        detached = detach_address.mark(self.report.config_epoch)
        save, promote = ("CONFIG", "REWRITE"), ("REPLICAOF", "NO", "ONE")
        detach = ("REPLICAOF", detached.host, str(detached.port))
        found = await servers.read_settings(connection, link_settings.ALL)
        own = link_settings.restoring(found, shared)
        own[TITLE_SETTING] = replace(Title.of(found | own), migration=note).render()
        restore = ("CONFIG", "SET", *chain.from_iterable(own.items()))
        commands = [restore, detach, save, promote] if self.report.durable else [restore, promote, save]
        # In one packet, so that SIGKILL cannot part the note from the role, and no sentinel sees a detached master.
        replies = dict(zip(commands, await connection.ask_all(commands), strict=True))
        if isinstance(error := replies[promote], ErrorText):
            raise servers.Refused(f"{self.master} refuses REPLICAOF NO ONE: {error.text}")
        if isinstance(error := replies[restore], ErrorText):
            return [f"{self.master} could not restore its settings: {error.text}"]
        return _unsaved(self.master, replies[save])

    async def repair(self, shared: Fields) -> list[str]:
        """Restore the servers that were replaced or promoted while they copied; returns warnings."""
        warnings = []
        for address in self.addresses:
            try:
                async with open_connection(address, self.login) as connection:
                    is_marked = link_settings.are_changed(await servers.read_settings(connection, link_settings.ALL))
                    if is_marked and not self.is_copying(await servers.read_info(connection)):
                        await _restore(connection, shared)
                        warnings += _unsaved(address, await connection.ask("CONFIG", "REWRITE"))
            except (NoAnswer, servers.Refused) as error:
                warnings.append(f"{address} could not be checked: {servers.cause(error)}")
        return warnings


async def find_target(name: str, wheres: Sequence[Where], sentinel_login: Access, login: Access) -> Target:
    """Ask the sentinels. Raises Unusable unless they agree on a master that answers."""
    (report,) = (await look(wheres, sentinel_login, master=name)).masters
    if report.state != "ok" or not report.reaches_majority or any(one.agrees is False for one in report.sentinels):
        raise Unusable(f"{name} has no master that the sentinels agree on. See: trio-sentinel status")
    (master,) = _addresses([report.address])
    return Target(
        report=report,
        master=master,
        replicas=_addresses([one.address for one in report.replicas]),
        sentinels=_addresses([one.address for one in report.sentinels]),
        login=login,
        sentinel_login=sentinel_login,
    )


def progress(info: Fields) -> str:
    """How far the master is with a snapshot; empty if it is neither receiving nor loading one."""
    amount = _transferred(info)
    return amount and f"Copying the snapshot: {amount}"


def _transferred(info: Fields) -> str:
    """The size of a diskless transfer is not known in advance."""
    if info.get("loading") == "1":
        done, total, verb = number(info, "loading_loaded_bytes"), number(info, "loading_total_bytes"), "loaded"
    elif info.get("master_sync_in_progress") == "1":
        done, total, verb = number(info, "master_sync_read_bytes"), number(info, "master_sync_total_bytes"), "received"
    else:
        return ""
    return f"{size(done)} of {size(total)} {verb}" if total > 0 else f"{size(done)} {verb}"


async def _restore(connection: Connection, shared: Fields) -> None:
    found = await servers.read_settings(connection, link_settings.ALL)
    await servers.change_settings(connection, link_settings.restoring(found, shared))


def _addresses(texts: Sequence[str]) -> tuple[Address, ...]:
    return tuple(address for text in texts if (address := Address.read(text)) is not None)


def _is_rewriting(info: Fields) -> bool:
    is_busy = "1" in (info.get("aof_rewrite_in_progress"), info.get("aof_rewrite_scheduled"))
    return info.get("aof_enabled") == "1" and is_busy


def _unsaved(address: Address, reply: object) -> list[str]:
    error = servers.save_error(reply)
    return [f"{address} could not save its settings, so check masterauth in its file: {error}"] if error else []
