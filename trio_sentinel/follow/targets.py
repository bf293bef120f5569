"""Where a pool's connections go: to the master, or to its replicas. Thread-safe."""

from __future__ import annotations

import re
import time
from typing import Final

from trio_sentinel.arguments import AddressLike, Seconds, lacks_port, to_address, to_seconds
from trio_sentinel.errors import SentinelError
from trio_sentinel.follow import hub
from trio_sentinel.follow.known import Connections, Known, MasterAddress, Told
from trio_sentinel.follow.settings import NoMaster, NoReplica, Settings
from trio_sentinel.model.conversion import convert
from trio_sentinel.model.values import Address

AVOIDED_S: Final = 1.0
"""A replica to which a connection failed is the last choice for this long."""
_FENCED: Final = re.compile(r"(Transaction discarded because of: )?NOREPLICAS ")


class MasterTarget:
    """The master, wherever it is."""

    def __init__(self, known: Known) -> None:
        self.known = known

    @property
    def settings(self) -> Settings:
        """How to connect and log in."""
        return self.known.settings

    @property
    def connections(self) -> Connections:
        """Those that are closed immediately when they lead to the wrong server."""
        return self.known.connections

    def check_open(self) -> None:
        """Raises FollowerClosed after the end."""
        if self.known.closed:
            raise self.settings.closed()

    def find(self) -> Address | None:
        """Where a new connection leads, or None while there is no such server. Raises FollowerClosed."""
        self.check_open()
        if not self.known.joined:  # in a forked process
            hub.join(self.known)
        return self.known.told.address

    def wait(self, timeout_s: float) -> Address:
        """The same, as soon as there is one. Blocks. Raises `failure` after `timeout_s` seconds."""
        until_s = time.monotonic() + timeout_s
        if (address := self.find()) is not None:
            return address
        with self.known.changed:
            while (address := self.find()) is None:
                if not self.known.changed.wait(until_s - time.monotonic()):
                    raise self.failure()
        return address

    def keeps(self, address: Address) -> bool:
        """Whether a currently idle connection is reused."""
        return True

    def failed(self, address: Address) -> None:
        """A connection failed. The address is handed out again when the server has proven itself."""
        hub.doubt(self.known, address)

    def failure(self) -> SentinelError:
        """Why there is no address."""
        return NoMaster(
            f"No master {self.settings.name} within {self.settings.timeout:g} s: {self.known.told.problems}"
        )

    def tells_demotion(self, error: Exception) -> bool:
        """Whether an error reply says that the server is no longer a master: to a write, or to a command that waited
        for data."""
        return type(error).__name__ in ("ReadOnlyError", "UnblockedError") or str(error).startswith("UNBLOCKED")

    def tells_fence(self, error: Exception) -> bool:
        """Whether an error reply says that the master has too few replicas to write. That passes like an outage, with
        or without a failover, but libraries retry only connection errors."""
        return _FENCED.match(str(error)) is not None


class Followed:
    """What programs with an event loop and without one have of a master."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self._known = Known(settings)
        self._target = MasterTarget(self._known)
        hub.join(self._known)

    def close(self) -> None:
        """Stop following and close all connections."""
        hub.leave(self._known)

    @property
    def current(self) -> MasterAddress | None:
        """The master's address; None if it is unknown, or after `close`."""
        if not self._known.closed:
            self._target.find()  # a forked process begins to follow
        return self._known.told.address

    def doubt(self, address: AddressLike | None) -> None:
        """Report a failed connection. The address is used again once the server confirms that it is a master."""
        # `current` is None during a failover, and no connection of ours leads to a host without a port.
        if address is not None and not lacks_port(address):
            self._target.failed(to_address("address", address))


class ReplicaTarget(MasterTarget):
    """The replica with the fewest connections of this pool, of those that are near enough to the master."""

    def __init__(self, known: Known, max_lag: Seconds, or_master: bool) -> None:
        super().__init__(known)
        self._max_lag = to_seconds("max_lag", max_lag)
        self._or_master: bool = convert("or_master", or_master, bool)
        self._connections = Connections()
        self._failed_at: dict[Address, float] = {}
        with known.changed:
            known.pools.append(self)
            self.close_lost(known.told)
        known.wants_replicas = True
        hub.join(known)

    @property
    def connections(self) -> Connections:
        return self._connections

    def after_fork(self) -> object:
        """Forget the connections of the parent."""
        kept, self._connections = self._connections, Connections()
        return kept

    def close_lost(self, told: Told) -> None:
        """Connections to a replica that is only behind are not closed, but not used again: see `keeps`."""
        master = {told.named} if self._or_master and told.named is not None else set()
        self._connections.keep_only(frozenset(told.lags) | master)

    def _near(self) -> list[Address]:
        return [address for address, lag in self.known.told.lags.items() if lag <= self._max_lag]

    def find(self) -> Address | None:
        master = super().find()
        near = self._near()
        if not near:
            return master if self._or_master else None
        counts, now = self._connections.counts(), time.monotonic()
        failed = {address for address, at in tuple(self._failed_at.items()) if now - at < AVOIDED_S}
        return min(near, key=lambda address: (address in failed, counts[address], address))

    def keeps(self, address: Address) -> bool:
        near = self._near()
        return address in near if near else self._or_master and address == self.known.told.named

    def failed(self, address: Address) -> None:
        self._failed_at[address] = time.monotonic()
        if address == self.known.told.address:
            super().failed(address)

    def failure(self) -> SentinelError:
        told = self.known.told
        behind = [f"replica {address} is {lag:.1f} s behind" for address, lag in told.lags.items()]
        limit = f" less than {self._max_lag:g} s behind" if behind else ""
        problems = "; ".join([*behind, *([told.replica_problems] if told.replica_problems else [])])
        return NoReplica(f"No replica of {self.settings.name}{limit} within {self.settings.timeout:g} s: {problems}")

    def tells_demotion(self, error: Exception) -> bool:
        return False
