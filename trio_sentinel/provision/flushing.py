"""Decides whether the servers of a durable master flush each write before they acknowledge it.

A new master does. An installed one keeps what it has, because its disks may be too slow for its applications.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from attrs import evolve

from trio_sentinel.provision.deployment import Deployment, Master, Refused
from trio_sentinel.provision.sizing import directives_in
from trio_sentinel.provision.vault import MasterRecord

ALWAYS: Final = ("appendfsync always", "no-appendfsync-on-rewrite no")
PRESUMED: Final = ("appendonly yes", ALWAYS[1], "repl-diskless-sync yes")
"""Defaults without which ``serve`` does not count a server as flushing."""


def settled(deployment: Deployment, known: Mapping[str, MasterRecord]) -> Deployment:
    """`deployment` with the defaults of ``appendfsync``. `known` has the masters of the last run. Raises Refused."""
    return deployment.with_masters(lambda _, master: _settled(master, known.get(master.name)))


def lines_for(master: Master) -> tuple[str, ...]:
    """To put before its `server_config`. ``everysec`` is the servers' default."""
    return ALWAYS if master.durable and master.appendfsync == "always" else ()


def flushes(master: Master) -> bool:
    """Whether its servers do, after `server_config` has overridden those lines."""
    given = directives_in([*PRESUMED, *lines_for(master), *master.server_config])
    return directives_in([*PRESUMED, *ALWAYS]).items() <= given.items()


def has_io_threads(master: Master) -> bool:
    """Whether its `server_config` asks for more than one. Only the hosts know if their server then flushes in time."""
    return directives_in(master.server_config).get(b"io-threads", "1") != "1"


def _settled(master: Master, was: MasterRecord | None) -> Master:
    key, wants_flushing = f"masters.{master.name}", master.appendfsync == "always"
    for line in master.server_config:
        if directives_in([line]).get(b"appendfsync") not in (None, "always", "everysec", "no"):
            raise Refused(f'{key}.server_config has "{line}". Set appendfsync to always, everysec or no')
    if master.appendfsync is None:
        if was is not None:
            return evolve(master, appendfsync=was.appendfsync)
        return evolve(master, appendfsync="always") if master.durable else master
    if wants_flushing and not master.durable:
        raise Refused(
            f'{key}.appendfsync is "always", which needs setup = "durable". Remove that line. To flush anyway, add '
            '"appendfsync always" to server_config'
        )
    overriding = directives_in(master.server_config).get(b"appendfsync", master.appendfsync)
    if overriding != master.appendfsync or wants_flushing != flushes(master):
        raise Refused(
            f'{key}.appendfsync is "{master.appendfsync}", but server_config overrides that. Remove appendonly, '
            "appendfsync, no-appendfsync-on-rewrite and repl-diskless-sync from server_config"
        )
    return master
