"""The installer's conversations with running sentinels and servers. It logs in as the operator."""

from __future__ import annotations

import base64
import http.client
import re
import ssl
from collections.abc import Mapping, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any, Final

import trio
from attrs import frozen

from trio_sentinel.client.access import TIMEOUT_S, Access, Where
from trio_sentinel.client.connection import NoAnswer, at_once, open_connection
from trio_sentinel.client.profile import parse_profile
from trio_sentinel.model.durable.fence import REQUIRED
from trio_sentinel.model.values import Address
from trio_sentinel.provision import manifest
from trio_sentinel.provision.deployment import Refused
from trio_sentinel.wire.fields import Fields, address_of, fields_of, flags_of, info_fields, instances_of, number
from trio_sentinel.wire.replies import ErrorText

SWITCHOVER_S: Final = 25.0
MONITOR: Final = re.compile(r'(?m)^sentinel monitor "?([^\s"]+)"? "?([^\s"]+)"? (\d+)(?= )')


def monitored(conf: str) -> dict[str, Address]:
    """The masters in the text of a sentinel.conf."""
    return {name: Address(host, int(port)) for name, host, port in MONITOR.findall(conf)}


def with_masters(conf: str, masters: Mapping[str, Address]) -> str:
    """The text with these addresses in its ``sentinel monitor`` lines."""

    def line(found: re.Match[str]) -> str:
        address = masters.get(found[1])
        return found[0] if address is None else f"sentinel monitor {found[1]} {address.host} {address.port}"

    return MONITOR.sub(line, conf)


@frozen(kw_only=True)
class Live:
    """The group of one host."""

    host: str
    sentinels: Sequence[Where]
    masters: Sequence[str]
    access: Access

    @classmethod
    def of(cls, folder: Path, host: str) -> Live:
        """From the profile in the host's folder."""
        path = folder / manifest.PROFILE
        (group,) = parse_profile(path.read_bytes(), str(path))
        tls = ssl.create_default_context(cafile=group.cacert)
        access = Access(user=group.user, password=group.password, tls=tls)
        return cls(host=host, sentinels=group.addresses, masters=group.masters, access=access)

    async def _ask(self, where: Where, *words: str, within_s: float = TIMEOUT_S) -> Any:
        """The reply; None without one, or if it is an error."""
        try:
            async with open_connection(where, self.access, resp3=False) as connection:
                reply = await connection.ask_and_wait(words, within_s)
        except NoAnswer:
            return None
        return None if isinstance(reply, ErrorText) else reply

    async def current_masters(self) -> dict[str, Address]:
        """Where the masters are, according to the sentinel with the newest configuration of each."""
        replies = await at_once(lambda sentinel: self._ask(sentinel, "SENTINEL", "MASTERS"), self.sentinels)
        known = [fields for reply in replies for fields in instances_of(reply or [])]
        known.sort(key=lambda fields: number(fields, "config-epoch"))
        return {fields["name"]: address_of(fields) for fields in known}

    async def missing_sentinels(self, master: str) -> list[Where]:
        """Those that do not answer, or do not monitor `master` yet."""
        replies = await at_once(lambda one: self._ask(one, "SENTINEL", "MASTER", master), self.sentinels)
        return [one for one, reply in zip(self.sentinels, replies, strict=True) if not fields_of(reply or [])]

    async def has_majority(self, http_port: int) -> bool:
        """Whether this host's sentinel has heard from a majority, and load balancers can rely on it."""
        return await trio.to_thread.run_sync(self._has_majority, http_port)

    def _has_majority(self, port: int) -> bool:
        token = base64.b64encode(f"{self.access.user}:{self.access.password}".encode()).decode()
        try:
            with closing(http.client.HTTPSConnection(self.host, port, timeout=3, context=self.access.tls)) as web:
                for master in self.masters:
                    web.request("HEAD", f"/masters/{master}/majority", headers={"Authorization": f"Basic {token}"})
                    with web.getresponse() as response:
                        if response.status != 200:
                            return False
        except (OSError, http.client.HTTPException):
            return False
        return True

    async def is_in_sync(self, master: str, port: int) -> bool:
        """Whether this host's server is a master with a replica, or a replica that the sentinels could promote."""
        server = Address(self.host, port)
        info = await self._info(server)
        if info.get("master_link_status") != "up":
            return info.get("role") == "master" and _replicas(info) > 0
        replies = await at_once(lambda one: self._ask(one, "SENTINEL", "REPLICAS", master), self.sentinels)
        return all(
            any(address_of(one) == server and _is_healthy(one) for one in instances_of(reply))
            for reply in replies
            if reply is not None
        )

    async def release(self, master: str, port: int) -> bool:
        """Whether writes would continue without this host's server. If it is the master, start a switchover."""
        own = await self._info(Address(self.host, port))
        is_master = own.get("role") == "master"
        if not is_master and own.get("master_link_status") != "up":
            return True  # it is of no use to the others now
        at = Address(self.host, port) if is_master else Address(own["master_host"], number(own, "master_port"))
        fence = fields_of(await self._ask(at, "CONFIG", "GET", REQUIRED) or [])
        if _replicas(await self._info(at)) <= number(fence, REQUIRED):
            return False
        if is_master:
            sentinel = next(one for one in self.sentinels if isinstance(one, Address) and one.host == self.host)
            words = ("SENTINEL", "SWITCHOVER", master, "REASON", "install.sh restarts the server")
            return await self._ask(sentinel, *words, within_s=SWITCHOVER_S) is not None
        return True

    async def _info(self, server: Address) -> dict[str, str]:
        return info_fields(await self._ask(server, "INFO", "replication") or "")

    async def reload_server(self, port: int, acl: str) -> None:
        """Apply the installed certificate and users. Unlike ACL LOAD, this disconnects nobody whose user still exists.
        Raises NoAnswer and Refused."""
        users = {name: rules for _, name, *rules in map(str.split, acl.splitlines())}
        async with open_connection(Address(self.host, port), self.access, resp3=False) as connection:
            present = await connection.ask("ACL", "USERS")
            commands: list[Sequence[str]] = [("CONFIG", "SET", "tls-cert-file", f"{manifest.ETC}/{manifest.CERT_FILE}")]
            commands += [("ACL", "SETUSER", name, "reset", *rules) for name, rules in users.items()]
            commands += [("ACL", "DELUSER", name) for name in _names(present) if name not in users]
            for reply in await connection.ask_all(commands):
                if isinstance(reply, ErrorText):
                    raise Refused(reply.text)


def _is_healthy(replica: Fields) -> bool:
    return replica.get("master-link-status") == "ok" and not flags_of(replica) & {"s_down", "disconnected"}


def _replicas(info: Mapping[str, str]) -> int:
    """How many replicas of a master are online. With a fence, it also says how many have answered recently."""
    online = sum(name.startswith("slave") and "state=online" in value for name, value in info.items())
    return number(info, "min_slaves_good_slaves") if "min_slaves_good_slaves" in info else online


def _names(reply: Any) -> list[str]:
    return [str(name) for name in reply] if isinstance(reply, list) else []
