"""Brings a host's services up to date with its installed files, one at a time and without interrupting writes."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from pathlib import Path
from typing import Final

import trio
from attrs import define, field
from msgspec.structs import replace

from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.provision import manifest, server_settings
from trio_sentinel.provision.deployment import Refused
from trio_sentinel.provision.install import servers, system
from trio_sentinel.provision.install.live import Live, cause_of
from trio_sentinel.provision.install.record import INTERRUPTED, Installed
from trio_sentinel.provision.manifest import ETC, Service

PEERS_S: Final = 60.0
"""How long to wait for other hosts."""
POLL_S: Final = 0.5
SEE_LOG: Final = "Do not continue with the next host yet. See:\njournalctl --unit {}\ntrio-sentinel status"
NOT_RESTARTED: Final = (
    "{} was not restarted, because that could interrupt writes. Repair the cause and run this again, or add --force"
)


def say(text: str) -> None:
    """A lost ssh connection must not end a change or its rollback."""
    with suppress(OSError):
        print(text, flush=True)


class Failed(Refused):
    """A service does not run with the installed files."""


def action_for(service: Service, applied: Service | None, *, active: bool, outdated: bool = False) -> str | None:
    """The least that brings a service up to date: ``start``, ``restart``, ``reload`` or nothing. `outdated`: its
    process may differ from `applied`, as when its program has been replaced."""
    if not active:
        return "start"
    if outdated or applied is None or not applied.reads_at_start <= service.reads_at_start:
        return "restart"
    return "reload" if (applied.reloads, applied.settings) != (service.reloads, service.settings) else None


def disable(unit: str, record: Installed) -> None:
    """Stop a service for good."""
    say(f"Stopping {unit}")
    system.systemctl("disable --now", unit)
    del record.services[unit]
    record.unverified.discard(unit)
    record.save()


@define(kw_only=True)
class Services:
    """Each service is recorded once it runs with the new files, so a second run continues where the first stopped."""

    record: Installed
    live: Live
    timeout_s: float
    force: bool
    _starts: dict[str, tuple[float, str]] = field(factory=dict, init=False)
    """Since when this run has watched a unit, and the ID of that invocation."""

    def disable_others(self, wanted: Collection[Service]) -> None:
        """Stop the services that are not `wanted`."""
        for unit in self.record.services.keys() - {one.unit for one in wanted}:
            disable(unit, self.record)

    async def apply(self, service: Service) -> None:
        """Raises Failed if it does not start, and Refused if the other hosts are not ready."""
        unit, applied = service.unit, self.record.services.get(service.unit)
        replaced = system.replaced_programs(unit)
        # A process that started during an unfinished change, as after a reboot, may have read either set of files.
        is_unknown = self.record.invocations.get(unit) not in (None, system.invocation_of(unit))
        action = action_for(service, applied, active=system.is_active(unit), outdated=bool(replaced) or is_unknown)
        for program in replaced:
            say(f"{program} has changed since {unit} started")
        system.systemctl("enable --no-reload", unit)
        if action == "reload" and applied is not None and not await self._reload(service, applied):
            action = "restart"
        if action == "restart" and service.kind == "server" and not self.force:
            await self._wait(service, self._release, "the other servers can take over", NOT_RESTARTED, PEERS_S)
        if action == "restart":
            self.record.unverified.add(unit)
        began = time.time()
        if action in ("start", "restart"):
            say(f"{action.capitalize()}ing {unit}")
            began = self._restart(service)
        self.record.services[unit], self.record.invocations[unit] = service, system.invocation_of(unit)
        self.record.save()
        self._starts[unit] = began, self.record.invocations[unit]
        if action == "restart" or (unit in self.record.unverified and not self.force):
            await self._verify(service)
        self.record.unverified.discard(unit)
        self.record.save()

    async def _verify(self, service: Service) -> None:
        if service.kind == "sentinel":
            await self._wait(service, self.live.why_no_majority, "the sentinel reaches a majority", SEE_LOG, PEERS_S)
        elif service.kind == "server":
            await self.wait_in_sync(service)

    async def wait_in_sync(self, server: Service) -> None:
        """Raises Failed and Refused."""
        await self._wait(server, self.live.why_not_in_sync, f"{server.master} is replicating", SEE_LOG, self.timeout_s)

    def _restart(self, service: Service) -> float:
        """Returns the time at which the new process's log begins."""
        self.record.mark_unfinished(service, "reads_at_start")
        system.systemctl("stop", service.unit)
        if service.kind == "server":
            servers.write_working_conf(service.master)
        began = time.time()
        self._systemctl("start", service.unit)
        return began

    def _systemctl(self, verb: str, unit: str) -> None:
        began = time.time()
        try:
            system.systemctl(verb, unit)
        except Refused:
            raise Failed(f"{unit} does not {verb}:\n{system.log_of(unit, began)}") from None

    async def _reload(self, service: Service, applied: Service) -> bool:
        """False if it needs a restart after all."""
        say(f"Reloading {service.unit}")
        self.record.mark_unfinished(service, "reloads")
        if service.kind != "server":
            self._systemctl("reload", service.unit)
            return True
        try:
            if service.reloads != applied.reloads:
                acl = Path(ETC, manifest.server_acl(service.master)).read_text()
                await self.live.reload_server(service.ports[0], acl)
            return service.settings == applied.settings or await self._configure(service)
        except NoAnswer as error:
            say(f"The server could not be reloaded: {cause_of(error)}")
            return False

    async def _configure(self, server: Service) -> bool:
        """Give the running server the installed settings. False if it lacks some afterwards. Raises NoAnswer."""
        wanted = server_settings.load(Path(ETC), server.master)
        if wanted is None or not wanted.values:
            return False
        changes = wanted.differences(await self.live.config(server.ports[0]))
        if (applied := self.record.services.get(server.unit)) is not None:
            # If this run ends early, the next one compares the settings, even with the earlier inventory.
            self.record.services[server.unit] = replace(applied, settings=INTERRUPTED)
            self.record.save()
        done = await self.live.configure(
            server.ports[0], {name: changes[name] for name in changes.keys() - server_settings.READ_BY_SERVE}
        )
        for name, value in done.items():
            say(f"  {name} {value}")
        # Not CONFIG REWRITE, which would remove the master's replicaof line.
        servers.write_working_conf(server.master)
        return not wanted.differences(await self.live.config(server.ports[0]))

    async def _release(self, server: Service) -> str:
        """Replicas that already have a lower ``maxmemory`` are unsafe until their master has it too. It does not get
        the new settings any sooner, because a higher limit would make the remaining replicas unsafe."""
        obstacle = await self.live.release(server)
        if obstacle and await self.live.has_unsafe_successor(server):
            with suppress(NoAnswer):
                await self._configure(server)
        return obstacle

    async def _wait(
        self, service: Service, why_not: Callable[[Service], Awaitable[str]], goal: str, advice: str, limit_s: float
    ) -> None:
        seconds = min(limit_s, self.timeout_s)
        deadline, is_first = trio.current_time() + seconds, True
        while obstacle := await why_not(service):
            self._refuse_exit(service)
            if trio.current_time() >= deadline:
                raise Refused(f"Timed out after {seconds:g} s: {obstacle}\n{advice.format(service.unit)}")
            if is_first:
                say(f"Waiting until {goal}")
            is_first = False
            await trio.sleep(POLL_S)

    def _refuse_exit(self, service: Service) -> None:
        """systemd restarts a service that exits, so it may be active again by now."""
        if (start := self._starts.get(service.unit)) is None:
            return
        if not system.is_active(service.unit) or system.invocation_of(service.unit) != start[1]:
            del self._starts[service.unit]
            self.record.mark_unfinished(service, "reads_at_start")
            raise Failed(f"{service.unit} exited after its start:\n{system.log_of(service.unit, start[0])}")
