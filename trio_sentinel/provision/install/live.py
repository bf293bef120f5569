"""The installer's conversations with running sentinels and servers. It logs in as the operator."""

from __future__ import annotations

import base64
import http.client
import re
import ssl
from collections.abc import Mapping, Sequence
from contextlib import closing
from itertools import chain
from pathlib import Path
from typing import Any, Final

import msgspec
import trio
from attrs import frozen

from trio_sentinel.client.access import TIMEOUT_S, Access, Where
from trio_sentinel.client.connection import NoAnswer, at_once, denial, open_connection, reason_of
from trio_sentinel.client.profile import parse_profile
from trio_sentinel.model.reasons.reason import Code, because
from trio_sentinel.model.records.profile import read_profile
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.servers.durable.fence import REQUIRED
from trio_sentinel.model.values import Address
from trio_sentinel.provision import manifest
from trio_sentinel.provision.manifest import Service
from trio_sentinel.provision.server_settings import LEFT_OUT, Settings, release_of
from trio_sentinel.reports.switchover import SwitchoverReport
from trio_sentinel.terminal import counted
from trio_sentinel.wire import documents, resp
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
        """Raises NoAnswer, also if the reply is an error."""
        async with open_connection(where, self.access, resp3=False) as connection:
            return _checked(where, await connection.ask_and_wait(words, within_s))

    async def _ask_sentinels(self, *words: str) -> list[Any]:
        """The reply of each, or its NoAnswer."""

        async def ask(sentinel: Where) -> Any:
            try:
                return await self._ask(sentinel, *words)
            except NoAnswer as error:
                return error

        return await at_once(ask, self.sentinels)

    async def current_masters(self) -> dict[str, Address]:
        """Where the masters are, according to the sentinel with the newest configuration of each."""
        known = [fields for reply in await self._ask_sentinels("SENTINEL", "MASTERS") for fields in instances_of(reply)]
        known.sort(key=lambda fields: number(fields, "config-epoch"))
        return {fields["name"]: address_of(fields) for fields in known}

    async def missing_sentinels(self, master: str) -> list[str]:
        """Those that do not answer, or do not monitor `master` yet, each with the cause."""
        replies = await self._ask_sentinels("SENTINEL", "MASTER", master)
        return [cause_of(reply) for reply in replies if isinstance(reply, NoAnswer)]

    async def why_no_majority(self, sentinel: Service) -> str:
        """Empty once this host's sentinel has heard from a majority, and load balancers can rely on it."""
        obstacle = await trio.to_thread.run_sync(self._why_no_majority, sentinel.ports[1])
        return obstacle and ". ".join([obstacle, *await self.missing_sentinels(self.masters[0])])

    def _why_no_majority(self, port: int) -> str:
        token = base64.b64encode(f"{self.access.user}:{self.access.password}".encode()).decode()
        try:
            with closing(http.client.HTTPSConnection(self.host, port, timeout=3, context=self.access.tls)) as web:
                for master in self.masters:
                    web.request("HEAD", f"/masters/{master}/majority", headers={"Authorization": f"Basic {token}"})
                    with web.getresponse() as response:
                        if response.status == 503:
                            return f"The sentinel does not reach a majority of the sentinels of {master}"
                        if response.status != 200:
                            return f"{Address(self.host, port)}: HTTP status {response.status} {response.reason}"
        except (OSError, http.client.HTTPException) as error:
            return f"{Address(self.host, port)}: {reason_of(error).text}"
        return ""

    async def why_not_in_sync(self, server: Service) -> str:
        """Empty once this host's server is a master with a replica, or a replica that the sentinels could promote."""
        address = Address(self.host, server.ports[0])
        try:
            info = await self.info(address)
        except NoAnswer as error:
            return cause_of(error)
        if info.get("role") == "master":
            return "" if _replicas(info) else f"The master {address} has no replica"
        if info.get("master_link_status") != "up":
            return _why_unlinked(address, info)
        is_known = all(
            any(address_of(one) == address and _is_healthy(one) for one in instances_of(reply))
            for reply in await self._ask_sentinels("SENTINEL", "REPLICAS", server.master)
            if not isinstance(reply, NoAnswer)
        )
        return "" if is_known else f"Not all sentinels list {address} as a healthy replica"

    async def release(self, server: Service) -> str:
        """Why writes would stop without this host's server; empty if they would not. A master is switched over."""
        here = Address(self.host, server.ports[0])
        try:
            own = await self.info(here)
            is_master = own.get("role") == "master"
            if not is_master and own.get("master_link_status") != "up":
                return ""  # it is of no use to the others now
            at = here if is_master else Address(own["master_host"], number(own, "master_port"))
            needed = number(await self._config(at, REQUIRED), REQUIRED)
            if (count := _replicas(await self.info(at))) <= needed:
                return f"The master {at} has {counted(count, 'replica')} online. A restart needs {needed + 1}"
            if is_master:
                await self._switch_over(server, "REASON", "install.sh restarts the server")
        except NoAnswer as error:
            # Any other error, such as a refused password, can come from a master with clients.
            is_down = error.where == here and error.reason == because(Code.REFUSED)
            return "" if is_down else cause_of(error)
        return ""

    async def has_unsafe_successor(self, server: Service) -> bool:
        """Whether this host's server is a master whose switchover is refused for a difference from its replica."""
        try:
            plan = documents.read(SwitchoverReport, await self._switch_over(server, "PLAN"))
        except NoAnswer, msgspec.ValidationError:
            return False
        is_here = plan.old_address == str(Address(self.host, server.ports[0]))
        return is_here and any(one.code == Code.UNSAFE_REPLICA.code for one in plan.reasons)

    async def _switch_over(self, server: Service, *options: str) -> Any:
        sentinel = next(one for one in self.sentinels if isinstance(one, Address) and one.host == self.host)
        return await self._ask(sentinel, "SENTINEL", "SWITCHOVER", server.master, *options, within_s=SWITCHOVER_S)

    async def info(self, server: Address) -> dict[str, str]:
        """Raises NoAnswer."""
        return info_fields(await self._ask(server, "INFO"))

    async def config(self, port: int) -> dict[str, str]:
        """All settings of this host's server. Raises NoAnswer."""
        return await self._config(Address(self.host, port), "*")

    async def _config(self, server: Address, pattern: str) -> dict[str, str]:
        """Empty if the command was renamed."""
        async with open_connection(server, self.access, resp3=False) as connection:
            return fields_of(await connection.ask("CONFIG", "GET", pattern))

    async def read_settings(self, trial: Address) -> Settings:
        """Those of a trial server. Setting each to its own value shows whether it can be changed. Raises NoAnswer."""
        version = read_profile(resp.encode(await self._ask(trial, "INFO"))).version
        found = [one for one in sorted((await self._config(trial, "*")).items()) if not LEFT_OUT.fullmatch(one[0])]
        async with open_connection(trial, self.access, resp3=False) as connection:
            replies = await connection.ask_all([("CONFIG", "SET", *one) for one in found])
        values = dict(one for one, reply in zip(found, replies, strict=True) if reply == "OK")
        return Settings(release=release_of(version), values=values)

    async def configure(self, port: int, values: Mapping[str, str]) -> dict[str, str]:
        """Change settings in one command, so that no new ``maxmemory`` meets an old policy. Returns those that were
        set: the server may refuse some. Raises NoAnswer."""
        left, server = dict(sorted(values.items())), Address(self.host, port)
        async with open_connection(server, self.access, resp3=False) as connection:
            while left:
                reply = await connection.ask("CONFIG", "SET", *chain.from_iterable(left.items()))
                named = re.search(r"'([^']+)'", reply.text) if isinstance(reply, ErrorText) else None
                if named is None or left.pop(named[1], None) is None:
                    _checked(server, reply)
                    break
        return left

    async def reload_server(self, port: int, acl: str) -> None:
        """Apply the installed certificate and users. Unlike ACL LOAD, this disconnects no client whose user still
        exists. Raises NoAnswer."""
        users = {name: rules for _, name, *rules in map(str.split, acl.splitlines())}
        async with open_connection(Address(self.host, port), self.access, resp3=False) as connection:
            present = await connection.ask("ACL", "USERS")
            commands: list[Sequence[str]] = [("CONFIG", "SET", "tls-cert-file", f"{manifest.ETC}/{manifest.CERT_FILE}")]
            commands += [("ACL", "SETUSER", name, "reset", *rules) for name, rules in users.items()]
            commands += [("ACL", "DELUSER", name) for name in _names(present) if name not in users]
            for reply in await connection.ask_all(commands):
                _checked(connection.where, reply)


def cause_of(error: NoAnswer) -> str:
    """Without the hint, which is about the options of other commands."""
    return f"{error.where}: {error.reason.text}"


def _checked(where: Where, reply: Any) -> Any:
    if isinstance(reply, ErrorText):
        raise NoAnswer(where, denial(reply) or because(Code.ERROR_REPLY, error=reply.text.removeprefix("ERR ")))
    return reply


def _why_unlinked(replica: Address, info: Mapping[str, str]) -> str:
    master = Address(info.get("master_host", ""), number(info, "master_port"))
    if detach_address.is_mark(master):
        return f"{replica} is detached until the sentinels have chosen a master"
    if "1" in (info.get("loading"), info.get("master_sync_in_progress")):
        return f"{replica} is still loading data"
    return f"{replica} has no connection to its master {master}"


def _is_healthy(replica: Fields) -> bool:
    return replica.get("master-link-status") == "ok" and not flags_of(replica) & {"s_down", "disconnected"}


def _replicas(info: Mapping[str, str]) -> int:
    """How many replicas of a master are online. With a fence, it also says how many have answered recently."""
    online = sum(name.startswith("slave") and "state=online" in value for name, value in info.items())
    return number(info, "min_slaves_good_slaves") if "min_slaves_good_slaves" in info else online


def _names(reply: Any) -> list[str]:
    return [str(name) for name in reply] if isinstance(reply, list) else []
