"""The `Host` of a real process: supplies the runtime with its adapters."""

from __future__ import annotations

import errno
import importlib
import os
import secrets
import sys
from collections.abc import Callable, Collection
from functools import partial
from typing import Final

import trio
from attrs import Factory, frozen
from msgspec.structs import replace

from trio_sentinel.adapters import disk
from trio_sentinel.adapters.lookup import ask_system_for_all
from trio_sentinel.adapters.names import Ask, Resolver
from trio_sentinel.adapters.processes import start_script
from trio_sentinel.adapters.salvage_dir import SalvageDirectory
from trio_sentinel.adapters.system import VERSION, client_limit, growing_client_limit
from trio_sentinel.adapters.users import ThreadedUserFile
from trio_sentinel.interfaces import Log
from trio_sentinel.model.observe.pace import PINGS_A_SECOND
from trio_sentinel.model.settings import Salvage
from trio_sentinel.model.snapshot import Snapshot
from trio_sentinel.model.values import HostProblemKind, Level, Millis, is_ip
from trio_sentinel.runtime.assembly import Host
from trio_sentinel.runtime.clients.accounts import AclUsers
from trio_sentinel.runtime.clients.registry import Identity
from trio_sentinel.runtime.clock import TrioClock
from trio_sentinel.runtime.config_writer import HANGS_S
from trio_sentinel.runtime.journal import JournalStore
from trio_sentinel.wire.conf import Configuration, Rewriter
from trio_sentinel.wire.conf.extras import DEFAULT_JOURNAL, Journal, Kubernetes

FIRST_NAMES_S: Final = 2.0
"""How long a start may wait for slow name servers."""


class SystemRandomSource:
    """Random numbers from the operating system."""

    def below(self, limit: int) -> int:
        """A uniform integer in 0..limit-1."""
        return secrets.randbelow(limit)


@frozen(eq=False, repr=False)
class FileStore:
    """Where the config writer saves: sentinel.conf."""

    configuration: Configuration
    path: str
    resolved: Callable[[str], str | None]
    log: Log
    acl: AclUsers
    rewriter: Rewriter = Factory(Rewriter)

    async def save(self, snapshot: Snapshot) -> None:
        """Rewrite the file as it is on disk now, in a worker thread: fsync may take long. Raises OSError."""
        await trio.to_thread.run_sync(self._save, snapshot)

    async def check(self) -> HostProblemKind | None:
        """See whether a save would succeed, and be found by the next start. Raises OSError, also when that takes too
        long.

        Then a thread is left behind. It stays the only one: the config writer saves next, and does not check again
        before the disk has answered.
        """
        with trio.move_on_after(HANGS_S):
            return await trio.to_thread.run_sync(self._check, abandon_on_cancel=True)
        raise TimeoutError(errno.ETIMEDOUT, os.strerror(errno.ETIMEDOUT))

    def _check(self) -> HostProblemKind | None:
        is_full = disk.try_save(self.path) is disk.SaveMethod.RESERVE
        if disk.is_replaced_outside(self.path):
            return HostProblemKind.REPLACED
        return HostProblemKind.DISK_FULL if is_full else None

    def _save(self, snapshot: Snapshot) -> None:
        before = disk.read_file_if_any(self.path)
        directives = replace(self.configuration.directives, users=self.acl.lines)
        current = replace(self.configuration, directives=directives)
        content = self.rewriter.rewrite(before, current, snapshot, resolved=self.resolved)
        disk.save_file(self.path, content, reserves=True)
        self.log(Level.DEBUG, f"Rewritten config file ({self.path}) successfully")
        self.log(Level.NOTICE, "Sentinel new configuration saved on disk")


async def name_service(snapshot: Snapshot, kubernetes: Kubernetes | None) -> Ask:
    """The resolver: the API server knows where pods are before the DNS of the cluster does."""
    if kubernetes is None or not snapshot.settings.resolve_hostnames:
        return ask_system_for_all
    pods = await trio.to_thread.run_sync(importlib.import_module, "trio_sentinel.adapters.pods")
    ask: Ask = pods.PodNames(kubernetes).ask
    return ask


async def resolve_names(snapshot: Snapshot, ask: Ask = ask_system_for_all) -> dict[str, str]:
    """The addresses of the host names in the file, as far as they are found in time: the first events and
    hellos name the masters by address. A missing one is looked up again at every connection."""
    if not snapshot.settings.resolve_hostnames:
        return {}
    found: dict[str, str] = {}
    hosts = {master.address.host for master in snapshot.masters}
    for master in snapshot.masters:
        hosts.update(address.host for address in master.replicas)
        hosts.update(address.host for _, address in master.peers)

    def learn(host: str, ip: str | None, *others: str) -> None:
        if ip is not None:
            found[host] = ip

    async with trio.open_nursery() as nursery:
        resolver = Resolver(nursery, learn, deadline_s=FIRST_NAMES_S, ask=ask)
        for host in sorted(host for host in hosts if not is_ip(host)):
            resolver.resolve(host)
    return found


def journal_maker(configuration: Configuration, settings: Journal) -> Callable[[], JournalStore] | None:
    """What makes the journal of this configuration, in a thread, because SQLite is imported for it."""
    if not settings.enabled:
        return None

    def make() -> JournalStore:
        from trio_sentinel.adapters.journal_file import DAY_MS, JournalFile

        return JournalFile(
            path=str(settings.path or "") or f"{os.path.realpath(configuration.path or '')}.journal",
            is_usual=settings.path is None,
            max_bytes=settings.max_mb * 1024 * 1024,
            max_age_ms=settings.max_days * DAY_MS,
        )

    return make


def host(
    configuration: Configuration,
    acl: AclUsers,
    resolving: trio.Nursery,
    log: Log,
    journal: Journal = DEFAULT_JOURNAL,
    *,
    salvage: Salvage | None = None,
    ask: Ask = ask_system_for_all,
    owns_process: bool = False,
) -> Host:
    """The host of this process; names are looked up by `ask`, in tasks of `resolving`. With `owns_process`, it may
    raise the limit of open files."""
    clock = TrioClock()
    directives = configuration.directives
    return Host(
        clock=clock,
        rng=SystemRandomSource(),
        make_store=lambda engine: FileStore(configuration, configuration.path or "", engine.state.names.get, log, acl),
        make_resolver=partial(Resolver, resolving, ask=ask),
        start_script=start_script,
        is_executable=disk.is_executable,
        find_unusable=_find_unusable,
        random_bytes=secrets.token_bytes,
        identity=_identity(configuration, clock.now_ms()),
        cpu_seconds=_cpu_seconds,
        client_limit=growing_client_limit(partial(log, Level.WARNING)) if owns_process else client_limit,
        pings_a_second=PINGS_A_SECOND,
        make_journal=journal_maker(configuration, journal),
        salvage_store=None if salvage is None else SalvageDirectory(salvage),
        acl_file=ThreadedUserFile(directives, resolving) if directives.aclfile else None,
        restarts_services=True,
    )


async def _find_unusable(scripts: Collection[str]) -> list[str]:
    """In a thread: the directory may be on a file server that does not answer."""

    def find() -> list[str]:
        return [path for path in scripts if not disk.is_executable(path)]

    return await trio.to_thread.run_sync(find, abandon_on_cancel=True)


def _identity(configuration: Configuration, now_ms: Millis) -> Identity:
    uname = os.uname()
    directives = configuration.directives
    listeners = [
        f"name={name}" + "".join(f",bind={host}" for host in directives.bind) + f",port={port}"
        for name, port in (("tcp", directives.port), ("tls", directives.tls_port))
        if port
    ]
    return Identity(
        version=VERSION,
        run_id=secrets.token_hex(20),
        pid=os.getpid(),
        started_at_ms=now_ms,
        config_file=configuration.path or "",
        executable=sys.executable,
        os=f"{uname.sysname} {uname.release} {uname.machine}",
        arch_bits=sys.maxsize.bit_length() + 1,
        listeners=tuple(listeners),
    )


def _cpu_seconds() -> dict[str, float]:
    times = os.times()
    return {
        "used_cpu_sys": times.system,
        "used_cpu_user": times.user,
        "used_cpu_sys_children": times.children_system,
        "used_cpu_user_children": times.children_user,
        "used_cpu_sys_main_thread": times.system,
        "used_cpu_user_main_thread": times.user,
    }
