"""The old master: whether it can be copied, and how its writes are stopped.

The fence is ``min-replicas-to-write``, with more replicas than any master has. ``CLIENT PAUSE`` would not do: it ends,
and the waiting writes are then acknowledged. It also blocks the old sentinels, which would promote a replica.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from typing import Final, NamedTuple

import trio
from attrs import frozen
from msgspec.structs import replace

from trio_sentinel.cli.importing import servers
from trio_sentinel.client.access import Access, Unusable
from trio_sentinel.client.connection import WRONG_LOGIN, Connection, NoAnswer, at_once, open_connection
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.records.profile import Version, read_profile
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.servers.durable.fence import REQUIRED
from trio_sentinel.model.values import Address
from trio_sentinel.wire.fields import Fields, info_fields, number

FENCE: Final = 1_000_000
"""This is added to the server's own value, so that a later run of the command can restore that."""
MAX_LAG: Final = "min-replicas-max-lag"
"""0 disables the fence."""
FENCES_SCRIPTS: Final = (6, 2, 7)
"""Before this version of Redis, a Lua script writes in spite of the fence."""
NO_PORT: Final = 1
"""The port that the new master announces to the old one. The old sentinels must not find it there: they would promote
it, or make it a replica again after the cutover. A server cannot be told to announce port 0."""
LIFT: Final = (
    f"On each old server where CONFIG GET min-replicas-to-write shows {FENCE} + N, "
    "run: CONFIG SET min-replicas-to-write N. After a failover there, also run CONFIG REWRITE"
)
_DOWN: Final = (Code.TIMEOUT.code, Code.REFUSED.code, Code.NETWORK.code, Code.NO_NAME.code)


class Gone(Unusable):
    """The source is down, or has become a replica."""


class TlsFiles(NamedTuple):
    """Absolute paths; empty if not used."""

    cacert: str = ""
    cert: str = ""
    key: str = ""


@frozen(kw_only=True)
class Source:
    """The old master, and how to log in there."""

    address: Address
    login: Access
    files: TlsFiles

    @property
    def link_settings(self) -> dict[str, str]:
        """The settings with which a server can replicate from it."""
        paths = zip(("tls-ca-cert-file", "tls-client-cert-file", "tls-client-key-file"), self.files, strict=True)
        return {
            "masteruser": self.login.user or "",
            "masterauth": self.login.password or "",
            "replica-announce-port": str(NO_PORT),
            "tls-replication": "yes" if self.files.cacert else "no",
            **{name: path for name, path in paths if path},
        }

    async def info(self, *, timeout_s: float = 0) -> Fields:
        """Its INFO, with at least this timeout. Raises Unusable unless it is a master."""
        info = await self.any_info(timeout_s=timeout_s)
        self.check_role(info)
        return info

    async def any_info(self, *, timeout_s: float = 0) -> Fields:
        """The same in any role."""
        login = replace(self.login, timeout_s=max(timeout_s, self.login.timeout_s))
        try:
            return await servers.fetch_info(self.address, login)
        except (NoAnswer, servers.Refused) as error:
            text = f"{self.address}: {error.reason.text}" if isinstance(error, NoAnswer) else str(error)
            is_login = isinstance(error, servers.Refused) or error.reason.code in WRONG_LOGIN
            options = "--source-user and --source-password-file" if is_login else "its address, and --source-cacert"
            kind = Gone if isinstance(error, NoAnswer) and error.reason.code in _DOWN else Unusable
            raise kind(f"Cannot query the old master. {text}\nCheck {options}") from None

    def check_role(self, info: Fields) -> None:
        """Raises Unusable unless this is the INFO of a standalone master."""
        if (mode := info.get("redis_mode") or info.get("server_mode") or "standalone") != "standalone":
            raise Unusable(
                f"{self.address} runs in {mode} mode. Name the old master, which must be a standalone server"
            )
        if (master := servers.master_of(info)) is not None:
            raise Gone(f"{self.address} is a replica of {master}.\nRun the command with the old master's address")

    async def check_replication(self) -> None:
        """Raises Unusable if it does not accept our user as a replica."""
        async with open_connection(self.address, self.login) as connection:
            try:
                await servers.require(connection, "REPLCONF", "listening-port", str(NO_PORT))
            except servers.Refused as error:
                raise Unusable(f"{error}\nThe user needs +psync and +replconf. Otherwise restore a backup") from None

    async def read_fence(self) -> bool | None:
        """Whether it is fenced; None if it does not tell."""
        with suppress(NoAnswer, servers.Refused):
            async with open_connection(self.address, self.login) as connection:
                return await is_fenced(connection)
        return None

    def check_fence(self, info: Fields, *, is_readable: bool) -> None:
        """Raises Unusable if it is known that a fence cannot be set, or would not stop all writes."""
        if not is_readable:
            raise Unusable(
                f"{self.address} denies CONFIG, so its writes cannot be stopped. Grant the user +config|get and "
                "+config|set, or stop all clients that write, and add --writers-stopped"
            )
        version = _version_of(info)
        if version and version.is_redis_family and (*version.release, version.patch) < FENCES_SCRIPTS:
            raise Unusable(
                f"{self.address} runs {version}, which cannot be made to refuse the writes of Lua scripts. "
                "Stop all clients that write, and add --writers-stopped"
            )

    def replicas(self, info: Fields, ours: Collection[Address]) -> list[Address]:
        """The replicas that its sentinels could promote."""
        return [one for one in servers.listed_replicas(info) if one.port > NO_PORT and one not in ours]

    async def reopen(self, replicas: Collection[Address]) -> list[str]:
        """Lift its fence, and those of these replicas. Returns warnings."""

        async def lift(address: Address) -> str:
            try:
                async with open_connection(address, self.login) as connection:
                    required = number(await servers.read_settings(connection, [REQUIRED]), REQUIRED)
                    if required >= FENCE:
                        await servers.change_settings(connection, {REQUIRED: str(required - FENCE)})
                        return await _unsave_fence(connection)
            except (NoAnswer, servers.Refused) as error:  # the fence may have been set with another login
                return f"{address} may still refuse writes: {servers.cause(error)}\n{LIFT}"
            return ""

        # Its own first: the next command takes a fenced master to mean that its replicas are fenced too.
        return [*filter(None, [await lift(self.address), *await at_once(lift, replicas)])]


async def fence(connection: Connection) -> None:
    """Make a server refuse writes with NOREPLICAS until its restart. Raises Refused and NoAnswer."""
    found = await servers.read_settings(connection, [REQUIRED, MAX_LAG])
    is_disabled = found.get(MAX_LAG) == "0"
    own = 0 if is_disabled else number(found, REQUIRED) % FENCE
    with trio.CancelScope(shield=True):  # a command that is still in flight could arrive after the fence was lifted
        await servers.change_settings(connection, {REQUIRED: str(FENCE + own)})
        if is_disabled:
            await servers.change_settings(connection, {MAX_LAG: "10"})


async def _unsave_fence(connection: Connection) -> str:
    """In a failover, the old sentinels save the fence in a server's file, from which a restart would bring it back.
    A file that they have never rewritten stays untouched. So does one of durable mode, which resets the setting.
    Returns a warning, or an empty string."""
    calls = info_fields(await connection.ask("INFO", "commandstats"))
    is_durable = Title.of(await servers.read_settings(connection, [TITLE_SETTING])).unfenced is not None
    if is_durable or calls.keys().isdisjoint({"cmdstat_slaveof", "cmdstat_config|rewrite"}):
        return ""
    error = servers.save_error(await connection.ask("CONFIG", "REWRITE"))
    return error and (
        f"{connection.where} may refuse writes after a restart, because CONFIG REWRITE has failed: {error}\n"
        f"If its configuration file has {REQUIRED} {FENCE} + N, change that to N"
    )


async def is_fenced(connection: Connection) -> bool:
    """Whether the fence is still set. Sentinels in durable mode replace it with their own."""
    return number(await servers.read_settings(connection, [REQUIRED]), REQUIRED) >= FENCE


def changes(info: Fields) -> tuple[str | None, ...]:
    """What every write changes. The offset also grows with pings, Pub/Sub and expiry."""
    return tuple(map(info.get, ("run_id", "rdb_last_save_time", "rdb_changes_since_last_save")))


def _version_of(info: Fields) -> Version | None:
    lines = (f"\n{name}:{value}\r" for name, value in info.items() if name.endswith("_version"))
    return read_profile("".join(lines).encode(errors="replace")).version
