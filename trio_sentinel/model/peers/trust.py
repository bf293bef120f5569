"""Which other sentinels to believe. This is the only place that decides it; the others carry proofs here, or ask.

Without ``PeerRules.required`` everybody is believed, as in stock (docs/decisions/0008-proven-peers.md).
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.events import EpochRaised
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Address, Epoch, Millis, Proof, RunId, Subject

HIGH_EPOCH: Final = 2**62
"""No deployment gets here by itself, so an epoch above was made up, or follows one that was."""
EPOCH_STEP: Final = 2**32
"""Above HIGH_EPOCH, others raise this sentinel's epoch by at most this in one step. Otherwise one message with the
highest number there is would prevent every later failover."""
NEAR_EPOCH: Final = 2**16
"""Above HIGH_EPOCH, epochs so far away come from failovers."""
STEP_GAP_MS: Final = 1000
"""Others can make this sentinel take larger steps at most this often. So a flood of made-up epochs separates one
sentinel from the others only by as many steps as the flood has seconds, and these catch up with each hello."""


def credible_epoch(state: SentinelState, told: Epoch, now_ms: Millis) -> Epoch:
    """As much of an epoch that others tell as is taken now."""
    lowest = max(state.current_epoch, HIGH_EPOCH)
    if told <= lowest + NEAR_EPOCH:
        return told
    if state.stepped_at_ms is not None and now_ms - state.stepped_at_ms < STEP_GAP_MS:
        return state.current_epoch
    return min(told, lowest + EPOCH_STEP)


def raised(state: SentinelState, told: Epoch, subject: Subject, now_ms: Millis) -> Iterator[EpochRaised]:
    """How an epoch that others report changes this sentinel's epoch."""
    epoch = credible_epoch(state, told, now_ms)
    if epoch > state.current_epoch:
        is_step = epoch > max(state.current_epoch, HIGH_EPOCH) + NEAR_EPOCH
        yield EpochRaised(epoch=epoch, subject=subject, stepped_at_ms=now_ms if is_step else None)


def _is_admitted(state: SentinelState, run_id: RunId, address: Address | None = None) -> bool:
    """Whether the operator lets this sentinel do without a proof. By default its known address counts."""
    rules = state.peer_rules
    if run_id in rules.admitted_ids:
        return True
    if not rules.admitted_addresses:
        return False
    if address is not None:
        return may_have_password(state, address)
    known = (master.peers.get(run_id) for master in state.masters.values())
    return any(peer is not None and may_have_password(state, peer.address) for peer in known)


def may_have_password(state: SentinelState, address: Address) -> bool:
    """Whether a password may be sent to `address`, where the other end has not authenticated."""
    rules = state.peer_rules
    return not rules.required or any(state.same_address(address, one) for one in rules.admitted_addresses)


def has_stock_members(state: SentinelState) -> bool:
    """Whether some may be there that cannot read a signed hello."""
    rules = state.peer_rules
    return not rules.required or bool(rules.admitted_ids or rules.admitted_addresses)


def is_heard(state: SentinelState, run_id: RunId, address: Address, proof: Proof) -> bool:
    """Whether a hello counts at all: for epochs, and for the configuration, which only grows. So a recording does no
    harm."""
    return not state.peer_rules.required or proof is not Proof.NONE or _is_admitted(state, run_id, address)


def may_be_old(state: SentinelState, master: Master, epoch: Epoch, proof: Proof) -> bool:
    """Whether a signed hello may tell a configuration from before `master` was removed and monitored again. Its epochs
    begin at 0 again then, so they do not show what is older; this sentinel's last vote does, which is never forgotten.
    Peers report the current configuration themselves."""
    if not state.peer_rules.required or proof is not Proof.SIGNED or master.config_epoch > 0:
        return False
    return epoch < master.leader_epoch or (epoch == master.leader_epoch and master.voted_for is None)


def may_join(state: SentinelState, run_id: RunId, address: Address, proof: Proof) -> bool:
    """Whether a hello makes its sender a voter, or changes where it is."""
    return not state.peer_rules.required or proof is Proof.LIVE or _is_admitted(state, run_id, address)


def may_ask(state: SentinelState, candidate: RunId | None, sender: RunId | None) -> bool:
    """Whether a query may change anything here: get a vote, raise the epoch, or make this sentinel query others."""
    if not state.peer_rules.required or sender is not None:
        return candidate is None or sender is None or candidate == sender
    return candidate is not None and _is_admitted(state, candidate)


def may_answer(state: SentinelState, run_id: RunId, address: Address, *, proven: bool) -> bool:
    """Whether the opinion and the vote of a peer that this sentinel connected to count."""
    return proven or not state.peer_rules.required or _is_admitted(state, run_id, address)
