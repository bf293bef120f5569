"""Whether a server belongs to its master, and may be sent commands. ``observe/history/lineage.py`` finds that out."""

from __future__ import annotations

from trio_sentinel.model.observations import Claim, ServerObservation
from trio_sentinel.model.reasons.reason import IT, Code, Reason, because
from trio_sentinel.model.servers import overwrites
from trio_sentinel.model.servers.durable import membership
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Millis, Role

CLAIM_MS = 30_000
"""The claim of a foreign sentinel counts for this long."""


def may_follow(s: Situation, master: Master, server: Address, to: Address) -> bool:
    """Whether `server` may be told to replicate from `to`, which may delete its data. Both must have been identified as
    members of this deployment over their current connections."""
    return _is_decided(s, master, server, to) and overwrites.is_allowed(s, master, server, to)


def must_stop_writing(s: Situation, master: Master, server: Address) -> bool:
    """Whether a second master may not copy the master, and is detached instead. That erases nothing, and ends the split
    brain. Only a majority may do it, or two sides could stop each other."""
    is_held = master.replicas[server].role is Role.MASTER and overwrites.is_held(s, master, server)
    return is_held and _is_decided(s, master, server, master.address) and membership.is_confirmed_by_peers(s, master)


def _is_decided(s: Situation, master: Master, server: Address, to: Address) -> bool:
    ours = all(is_ours(s.server(master, address)) for address in (server, to))
    return ours and (not s.confirmations(master) or membership.may_attach(s, master, server, to))


def is_ours(observed: ServerObservation) -> bool:
    """Whether the server was identified over an open connection, and is not foreign."""
    return observed.identified and observed.command.open and not observed.foreign_reason


def may_be_ours(observed: ServerObservation) -> bool:
    """Whether the server has sent INFO over an open connection, and is not known to be foreign. That is not enough to
    send it commands. But replicas copy the server at their master's address, whether it is identified or not."""
    command, info_at_ms = observed.command, observed.info_at_ms
    has_reported = command.open and info_at_ms is not None and info_at_ms >= (command.opened_at_ms or 0)
    return has_reported and not observed.foreign_reason


def run_id_changed(s: Situation, master: Master, address: Address, since_ms: Millis) -> bool:
    """Whether the run ID at an address has changed since `since_ms`. If the new process is a master, that is no
    promotion: it may have older data or belong to another deployment, and all our servers would copy it."""
    run_id_changed_at_ms = s.server(master, address).run_id_changed_at_ms
    return run_id_changed_at_ms is not None and run_id_changed_at_ms >= since_ms


def claim_on(s: Situation, observed: ServerObservation) -> Claim | None:
    """The recent claim of a foreign sentinel that this server is its master, if there is one."""
    claim = observed.claim
    return claim if claim is not None and s.now_ms - claim.at_ms < CLAIM_MS else None


def foreign_server(s: Situation, master: Master, address: Address, who: str = IT) -> Reason:
    """Why the foreign server at the address of a replica is not reconfigured, and the command that attaches
    it anyway."""
    state = s.state
    return because(
        Code.FOREIGN_SERVER,
        who=who,
        evidence=s.server(master, address).foreign_reason,
        host=state.named_host(address.host),
        port=address.port,
        master_host=state.named_host(master.current_address.host),
        master_port=master.current_address.port,
    )
