"""Finds the server or sentinel that an operator means. A short form is accepted if it fits only one."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Final

from trio_sentinel.errors import CommandRefused
from trio_sentinel.model.reasons.reason import listed
from trio_sentinel.model.reasons.refusals import NO_SUCH_MEMBER, Refusal
from trio_sentinel.model.records.override_kinds import Forget
from trio_sentinel.model.servers.overrides import vacant_places
from trio_sentinel.model.values import Address, is_ip
from trio_sentinel.wire.operator.value_types import address_of
from trio_sentinel.wire.requests import refuse

if TYPE_CHECKING:
    from trio_sentinel.model.state import Master, SentinelState

MAX_NAMED: Final = 10
"""The error about an unknown member lists at most this many known ones."""
SHORTEST_ID: Final = 8
"""``status`` shows this many characters of a sentinel's id."""


def server_of(state: SentinelState, master: Master, wanted: Address | None) -> Address | None:
    """The server of `master` that `wanted` means; unchanged if there is none. Raises CommandRefused if several fit."""
    servers = (master.address, *master.replicas)
    if wanted is None or any(state.same_address(one, wanted) for one in servers):
        return wanted
    found = _matching(state, servers, wanted)
    _refuse_several(wanted.host, found)
    return found[0] if found else wanted


def member_of(state: SentinelState, master: Master, word: str) -> Forget:
    """The replica or sentinel that `word` means, even if it is forgotten already. Of several on one host, only those
    that are down can be meant. Raises CommandRefused."""
    members = {one.address: Forget(master=master.name, replica=one.address) for one in master.replicas.values()}
    members |= {one.address: Forget(master=master.name, sentinel=one.run_id) for one in master.peers.values()}
    gone = [what for what in state.standing if isinstance(what, Forget) and what.master == master.name]
    members = {what.replica: what for what in gone if what.replica is not None} | members
    ids = {*master.peers, *(what.sentinel for what in gone if what.sentinel is not None)}
    if len(word) >= SHORTEST_ID and (by_id := sorted(one for one in ids if one.startswith(word))):
        _refuse_several(word, by_id)
        return Forget(master=master.name, sentinel=by_id[0])
    wanted = address_of(word)
    found = [] if wanted is None else _matching(state, members, wanted)
    down = {one.address for one in master.replicas.values() if one.s_down}
    down |= {one.address for one in master.peers.values() if one.s_down}
    found = [one for one in found if one == wanted] or [one for one in found if one in down] or found
    _refuse_several(word, found)
    if found:
        return members[found[0]]
    forgotten = vacant_places(state, master)
    if wanted is not None and _matching(state, (master.address,), wanted):
        raise refuse(f"This is the master of {master.name}. It can only be forgotten after a failover or switchover")
    if wanted is not None and (found := _matching(state, forgotten, wanted)):
        return forgotten[found[0]]
    known = [*map(str, master.replicas), *(str(peer.address) for peer in master.peers.values())]
    others = f". Known instances: {', '.join(known[:MAX_NAMED])}" if known else ""
    raise CommandRefused(NO_SUCH_MEMBER, Refusal.NOT_KNOWN.text + others)


def _matching(state: SentinelState, known: Iterable[Address], wanted: Address) -> list[Address]:
    """Port 0 fits any port, and ``db2`` fits ``db2.example.com``."""
    on_port = [one for one in known if wanted.port in (0, one.port)]
    same = [one for one in on_port if state.same_host(one.host, wanted.host)]
    prefix = f"{wanted.host.lower()}."
    return same or [one for one in on_port if not is_ip(one.host) and one.host.lower().startswith(prefix)]


def _refuse_several(word: str, found: Sequence[object]) -> None:
    if len(found) > 1:
        raise refuse(f"{word} is ambiguous. Specify one of: {listed([str(one) for one in found])}")
