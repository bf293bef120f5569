"""Unauthenticated peers. Where sentinels authenticate, nothing that such a peer says is the reason of a decision
(property 33). And an address is no identity: a server of another deployment never receives a command, whatever its
address was before (37), and a healthy master stays the master, whatever names and files say (42)."""

from __future__ import annotations

from collections import Counter
from typing import Any, Final

from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.values import Address, Proof
from trio_sentinel.sim.properties.broken import require, require_unless
from trio_sentinel.sim.properties.single_events import MEANWHILE

HOST: Final = "10.66.6.6"
"""Where unauthenticated peers claim that they and their servers are."""
MADE_UP_EPOCH: Final = 2**40
"""No run gets this far by itself."""
CHOSEN: Final = frozenset({e.ReplicaSelected, e.PromotionSent, e.PromotionSeen})
MEMBERS: Final = frozenset({e.PeerFound, e.PeerMoved, e.PeerAddressSpread, e.PeerEvicted})


def changes_nothing(who: str, heard: Any, events: tuple[e.Event, ...]) -> None:
    """Check the events that one input led to."""
    kinds = {type(event) for event in events} - MEANWHILE
    if type(heard) is i.HelloHeard:
        believed = heard.proof is not Proof.NONE
        recorded = heard.proof is Proof.SIGNED
        require(
            not (recorded and kinds & MEMBERS), 33, f"{who} changes its peers because of a replayed message: {heard}"
        )
    elif type(heard) is i.OpinionAsked:
        believed = heard.sender is not None
    else:
        return
    names = sorted(kind.__name__ for kind in kinds)
    require(believed or not kinds, 33, f"{who} trusts an unauthenticated peer: {names} because of {heard}")


def is_not_made_up(who: str, event: e.Event) -> None:
    """Check one event for what only unauthenticated peers claim, in whichever way it got there."""
    epochs = (getattr(event, "epoch", 0), getattr(event, "config_epoch", 0))
    require(max(epochs) < MADE_UP_EPOCH, 33, f"{who} accepts a forged epoch: {event}")
    address: Address | None = None
    if isinstance(event, e.MasterSwitched):
        address = event.new
    elif type(event) in CHOSEN or type(event) in MEMBERS:
        address = getattr(event, "address", None)
    require(address is None or address.host != HOST, 33, f"{who} accepts a forged address: {event}")


HARMLESS: Final = frozenset({"name with several addresses", "first file", "operator failover", "operator coordinated"})
"""After these the master is well."""


def gets_no_order(address: Address, master: Address | None) -> None:
    """Called when a server of another deployment gets one."""
    require(False, 37, f"the foreign server at {address} is told to replicate from {master}")


def stays_the_master(address: Address, coverage: Counter[str]) -> None:
    """Called when a leader is elected to replace a healthy master. `coverage` has the faults of the run."""
    faults = {name.removeprefix("fault ") for name in coverage if name.startswith("fault ")}
    only_names = sorted(faults) if faults and faults <= HARMLESS else None
    exemption = None if only_names else "the run has faults other than DNS, files and requested failovers"
    require_unless(exemption, False, 42, f"the healthy master at {address} is replaced because of: {only_names}")
