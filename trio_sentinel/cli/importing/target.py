"""The new deployment: its sentinels' view, the progress of the copy, and the commands that end it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress

from attrs import frozen

from trio_sentinel.cli.client.cluster import look
from trio_sentinel.cli.importing import link_settings, servers
from trio_sentinel.client.access import Access, Unusable, Where
from trio_sentinel.client.connection import Connection, NoAnswer, at_once, open_connection
from trio_sentinel.model.reasons.reason import listed, size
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

    def is_copying(self, info: Fields) -> bool:
        """Whether the server with this INFO is a replica of an outside server."""
        source = servers.master_of(info)
        return source is not None and source.port != 0 and source not in (self.master, *self.replicas)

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

        addresses = (self.master, *self.replicas)
        return {address: info for address, info in zip(addresses, await at_once(ask, addresses), strict=True) if info}

    async def count_keys(self, connection: Connection) -> int:
        """The master's keys, without the position marker of durable mode."""
        info = await servers.read_info(connection)
        keys = servers.keys_by_database(info)
        has_last = number(await servers.read_settings(connection, ["databases"]), "databases") > marker.DATABASE
        is_marked = self.report.durable > 0 and info.get("aof_enabled") == "1"
        return sum(keys.values()) - (is_marked and (marker.DATABASE if has_last else 0) in keys)

    def awaited(self, infos: Mapping[Address, Fields]) -> str:
        """What the replicas and the disks still lack of the master's data; empty if nothing."""
        replid, replicas = infos[self.master].get("master_replid"), [one for one in self.replicas if one in infos]
        if len(replicas) < max(1, self.report.durable):
            return f"Waiting for {listed([str(one) for one in self.replicas if one not in infos])} to answer"
        if behind := [str(one) for one in replicas if not _is_linked(infos[one], replid)]:
            return f"Waiting for {listed(behind)} to copy the new master"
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

    async def promote(self, connection: Connection, shared: Fields) -> list[str]:
        """End the copy; returns warnings. A sentinel may have saved the import's settings, so the file is rewritten. In
        durable mode it must say that the master starts detached."""
        detached = detach_address.mark(self.report.config_epoch)
        save, promote = ("CONFIG", "REWRITE"), ("REPLICAOF", "NO", "ONE")
        detach = ("REPLICAOF", detached.host, str(detached.port))
        commands = [detach, save, promote] if self.report.durable else [promote, save]
        await _restore(connection, shared)
        # In one packet, so that no sentinel sees a detached master and starts an election.
        replies = dict(zip(commands, await connection.ask_all(commands), strict=True))
        if isinstance(error := replies[promote], ErrorText):
            raise servers.Refused(f"{self.master} refuses REPLICAOF NO ONE: {error.text}")
        return _unsaved(self.master, replies[save])

    async def repair(self, shared: Fields) -> list[str]:
        """Restore the servers that were replaced or promoted while they copied; returns warnings."""
        warnings = []
        for address in (self.master, *self.replicas):
            try:
                async with open_connection(address, self.login) as connection:
                    is_marked = link_settings.are_changed(await servers.read_settings(connection, link_settings.ALL))
                    if is_marked and not self.is_copying(await servers.read_info(connection)):
                        await _restore(connection, shared)
                        warnings += _unsaved(address, await connection.ask("CONFIG", "REWRITE"))
            except NoAnswer as error:
                warnings.append(f"{address} could not be checked: {error.reason.text}")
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
    if info.get("loading") == "1":
        return f"Loading the snapshot: {size(number(info, 'loading_loaded_bytes'))}"
    if info.get("master_sync_in_progress") == "1":
        return f"Receiving the snapshot: {size(number(info, 'master_sync_read_bytes'))}"
    return ""


async def _restore(connection: Connection, shared: Fields) -> None:
    found = await servers.read_settings(connection, link_settings.ALL)
    await servers.change_settings(connection, link_settings.restoring(found, shared))


def _addresses(texts: Sequence[str]) -> tuple[Address, ...]:
    return tuple(address for text in texts if (address := Address.read(text)) is not None)


def _is_linked(info: Fields, replid: str | None) -> bool:
    return info.get("master_link_status") == "up" and info.get("master_replid") == replid


def _is_rewriting(info: Fields) -> bool:
    is_busy = "1" in (info.get("aof_rewrite_in_progress"), info.get("aof_rewrite_scheduled"))
    return info.get("aof_enabled") == "1" and is_busy


def _unsaved(address: Address, reply: object) -> list[str]:
    if not isinstance(reply, ErrorText) or "without a config file" in reply.text:
        return []
    return [f"{address} could not save its settings, so check masterauth in its file: {reply.text}"]
