"""The current master's address for components that route clients to it. Unlike a client, a Service never asks again."""

from __future__ import annotations

from msgspec import Struct

from trio_sentinel.model.decide import election, liveness
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.diagnosis.members import master_named_by
from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.observations import Observations, ServerObservation
from trio_sentinel.model.observe.support import support_of
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.servers.data import restarts
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Address, Epoch, Millis, Role

COMPARED_MS = 3000
"""How long a restarted master waits for the INFO of its replicas, which may have writes that it lost. A reply
that is merely slow has ``down-after-milliseconds``."""


class Location(Struct, frozen=True, kw_only=True):
    """A master that was found where it should be."""

    name: str
    address: Address
    """As it is known, perhaps by a host name."""
    ip: str
    run_id: str
    """The process that answers there."""
    config_epoch: Epoch
    agreed: bool
    """Whether most sentinels name it."""

    @property
    def place(self) -> tuple[object, ...]:
        """What clients must hear of when it changes."""
        return self.address, self.ip, self.run_id, self.config_epoch


def locate(state: SentinelState, observations: Observations, master: Master, now_ms: Millis) -> Location | None:
    """Where clients of `master` may write; None while this sentinel is not sure.

    The address alone does not suffice. A server that was restarted has the name that it had before, and it may be
    empty: what clients write there is lost when a replica takes its place. So the process must have said over the
    present connection that it is the master, and nothing may speak against it. A sentinel in a minority is never sure.
    """
    s, address = situation_at(state, observations, now_ms), master.current_address
    server = master if address == master.address else master.replicas.get(address)
    observed = observations.servers.get((master.name, address))
    if server is None or observed is None or server.role is not Role.MASTER or server.s_down:
        return None
    if not (observed.command.open and observed.identified) or observed.loading or observed.foreign_reason:
        return None
    if observed.run_id is None or observed.run_id != server.run_id:  # it has not said who it is since a switch
        return None
    if server is master and (observed.dns_changed_at_ms is not None or _may_be_replaced(s, master, observed)):
        return None
    ip = state.ip(address.host)
    if not ip or support_of(s, master).in_minority:
        return None
    return Location(
        name=master.name,
        address=address,
        ip=ip,
        run_id=observed.run_id,
        config_epoch=master.config_epoch,
        agreed=_is_agreed(s, master),
    )


class Outage(Struct, frozen=True, kw_only=True):
    """A master that a majority of the sentinels marks as down, and that has no successor yet."""

    address: Address
    config_epoch: Epoch


def outage_of(s: Situation, master: Master) -> Outage | None:
    """The quorum alone is not enough: a minority must not take a Service down that the majority can use."""
    if not master.o_down or master.current_address != master.address:
        return None
    is_agreed = is_majority(election.agreed(s, master), master.voters)
    return Outage(address=master.address, config_epoch=master.config_epoch) if is_agreed else None


def _may_be_replaced(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether something speaks against the master, or it is too early to say that nothing does."""
    if any(code is not Code.MASTER_SILENT for code, _, _ in liveness.down_causes(s, master)):
        return True
    if observed.restart is None:
        return False
    replicas = master.replicas.values()
    awaited = [
        s.server(master, one.address) for one in replicas if not (one.s_down or restarts.is_compared(s, master, one))
    ]
    waited_ms = s.now_ms - observed.restart.seen_at_ms
    is_coming = waited_ms <= master.settings.down_after_ms and any(one.polling.in_flight for one in awaited)
    return is_coming or (bool(awaited) and waited_ms <= COMPARED_MS)


def _is_agreed(s: Situation, master: Master) -> bool:
    count = 1
    for run_id in master.peers:
        named = master_named_by(master, s.opinion(master, run_id))
        count += named is not None and s.state.same_address(named, master.current_address)
    return is_majority(count, master.voters)
