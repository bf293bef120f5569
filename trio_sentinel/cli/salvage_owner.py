"""Tells the servers of one sentinel from those of another deployment on this host, which may use the same names."""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from attrs import frozen

from trio_sentinel.adapters.disk import load_file
from trio_sentinel.adapters.extras_file import load_extras
from trio_sentinel.adapters.lookup import ask_system_for_all
from trio_sentinel.adapters.state_dir import STATE
from trio_sentinel.daemon.command_line import STATE_DIR_VARIABLE
from trio_sentinel.errors import ConfigError, StartupError
from trio_sentinel.follow.settings import SENTINEL_PORT
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import Address, is_loopback
from trio_sentinel.serve.machine import is_local
from trio_sentinel.serve.server_conf import EVERYWHERE
from trio_sentinel.wire.conf.directives import Directives
from trio_sentinel.wire.conf.load import Configuration


@frozen
class Owner:
    """What the files of a sentinel say about its deployment. It need not be running."""

    directives: Directives
    masters: tuple[MasterSnapshot, ...]

    @classmethod
    def load(cls, path: Path, state_dirs: Iterable[Path]) -> Owner:
        """From sentinel.conf or sentinel.toml. With a state directory, only the state has the replicas and the peers.
        `state_dirs` may belong to any sentinel of this host."""
        is_toml = path.suffix == ".toml"
        if (given := _read(path.with_suffix(".conf") if is_toml else path)) is None:
            return cls(Directives(), ())
        named = [os.environ.get(STATE_DIR_VARIABLE)]
        with suppress(ConfigError, StartupError):  # the search has reported it
            named.append((load_extras(None, str(path)) if is_toml else load_extras(str(path))).state_dir)
        places = [*(Path(one) for one in named if one), *state_dirs]
        states = filter(None, (_read(one / STATE) for one in places))
        own = [given, *(one for one in states if _is_state_of(given, one))]
        return cls(given.directives, tuple(master for one in own for master in one.snapshot.masters))

    def has_server(self, name: str, server: Address) -> bool:
        """Whether the sentinel knows this server of that master, by the address that a salvage has for it."""
        known = (one for master in self.masters if master.name == name for one in (master.address, *master.replicas))
        return any(_is_server(server.host, one.host) for one in known if one.port == server.port)

    def is_among(self, name: str, sentinels: str) -> bool:
        """Whether the value of ``--sentinels`` has this sentinel, or a peer that monitors that master with it."""
        masters = [master for master in self.masters if master.name == name]
        peers = [address for master in masters for _, address in master.peers]
        return bool(masters) and any(
            self._is_at(one) or any(one.port == peer.port and _is_same_host(one.host, peer.host) for peer in peers)
            for one in filter(None, (Address.read(text, SENTINEL_PORT) for text in sentinels.replace(",", " ").split()))
        )

    def _is_at(self, address: Address) -> bool:
        if address.port not in (self.directives.port, self.directives.tls_port):
            return False
        bound = (one.removeprefix("-") for one in self.directives.bind)
        return any(is_local(address.host) if one in EVERYWHERE else _is_same_host(address.host, one) for one in bound)


def _read(path: Path) -> Configuration | None:
    with suppress(ConfigError, StartupError):
        return load_file(str(path), open_log=False)
    return None


def _is_state_of(given: Configuration, state: Configuration) -> bool:
    """A file that is never rewritten has no ID, but no two sentinels of a host listen at the same place."""
    places = {(one.bind, one.port, one.tls_port) for one in (given.directives, state.directives)}
    return len(places) == 1 and given.snapshot.my_id in (None, state.snapshot.my_id)


def _is_server(recorded: str, known: str) -> bool:
    """``serve`` records a server that announces no address under its loopback address, while the sentinels know it by
    another address of this host."""
    return _is_same_host(recorded, known) or (is_loopback(recorded) and not is_loopback(known) and is_local(known))


def _is_same_host(one: str, other: str) -> bool:
    return one == other or not set(ask_system_for_all(one)).isdisjoint(ask_system_for_all(other))
