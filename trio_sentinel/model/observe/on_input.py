"""Updates the observations from each input. `PERCEIVE` maps input types to their handlers.

A handler returns the masters whose rules must run, or None if the input needs no further work. It may also bring a
probe forward, by adding its timer to ``Situation.due_sooner``. Connection changes are handled in ``links.py`` and probe
replies in ``probes/``; this module has the rest, mainly hellos from other sentinels.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide import (
    conflicts,
    topology,
)
from trio_sentinel.model.observations import (
    MOVES_KEPT,
    Stranger,
)
from trio_sentinel.model.observe import links, names
from trio_sentinel.model.observe.history import holdings, lineage
from trio_sentinel.model.observe.probes import (
    fence,
    hellos,
    hosts,
    info,
    markers,
    members,
    new_connections,
    overrides,
    ping,
    questions,
    relays,
    users,
)
from trio_sentinel.model.peers import trust
from trio_sentinel.model.records.override_kinds import What
from trio_sentinel.model.servers import imports
from trio_sentinel.model.servers.overrides import forgets_sentinel
from trio_sentinel.model.situation import NO_MASTERS, Situation
from trio_sentinel.model.state import (
    Master,
)
from trio_sentinel.model.values import (
    Address,
    Hello,
    Proof,
)

MAX_UNRESOLVABLE = 10_000
"""At most this many names without an address are remembered, because others choose these names."""
MAX_STRANGERS = 32
"""At most this many unauthenticated peers are remembered, to be shown."""
MAX_COPIES = 8
"""At most this many sentinels with this sentinel's id are remembered."""
HELLOS_OF_A_LIVING_ONE = 3
MOST_SILENT_PERIODS = 5
"""A forgotten sentinel counts as alive after this many hellos, with no gap longer than this many periods."""


# ---------------------------------------------------------------- hellos of others


def _hello_heard(s: Situation, heard: i.HelloHeard) -> tuple[str, ...] | None:
    hello = heard.hello
    if hello.run_id == s.state.my_id:
        _note_copy(s, hello)
        return None
    if s.state.peer_rules.required:
        address, peer = Address(hello.host, hello.port), s.observations.peers.get(hello.run_id)
        speaks_for_itself = peer is not None and peer.proven and peer.command.open
        if (speaks_for_itself and heard.proof is Proof.NONE) or not trust.is_heard(
            s.state, hello.run_id, address, heard.proof
        ):
            is_foreign = imports.is_copied_hello(s.state, heard)
            _note_unauthenticated_peer(s, Stranger(hello.run_id, address, hello.master, is_foreign))
            return None
        if not trust.may_join(s.state, hello.run_id, address, heard.proof):
            return (hello.master,) if _says_more(s, hello) else None
    opinion = s.observations.opinions.get((hello.master, hello.run_id))
    if opinion is None:
        forgotten = forgets_sentinel(s, hello.master, hello.run_id)
        if forgotten is not None:  # it is one of ours, whichever master it names
            if not _goes_on(s, forgotten.order.what):
                return None
        elif lineage.note_hello(s, heard):
            return None
        if hello.master in s.state.masters and not topology.usable(s, Address(hello.host, hello.port)):
            names.note_unusable(s, hello.master, hello.host, hello.host, hello.run_id)
        return (hello.master,) if hello.master in s.state.masters else None
    opinion.hello_at_ms = s.now_ms
    if heard.direct:
        opinion.told_us_at_ms = s.now_ms
    if opinion.known_hello is hello:
        return None
    master = s.state.masters[hello.master]
    address = master.peers[hello.run_id].address
    same = address.port == hello.port and address.host == hello.host
    disputed = conflicts.contradicts(s, master, hello)
    if disputed:
        _note_dispute(s, master)
    if same and hello.config_epoch <= master.config_epoch and hello.current_epoch <= s.state.current_epoch:
        if disputed:
            opinion.known_hello = replace(hello)  # a copy, so that the next one is looked at as well
            return NO_MASTERS  # two addresses of one server may contradict each other forever
        opinion.known_hello = hello
        return None
    if not same and (peer := s.observations.peers.get(hello.run_id)) is not None:
        peer.moved_at_ms = (*peer.moved_at_ms[1 - MOVES_KEPT :], s.now_ms)
    return (hello.master,)


def _goes_on(s: Situation, forgotten: What) -> bool:
    """Whether a sentinel that is forgotten says hello again and again. What it said before it died may come late, but
    all at once."""
    period_ms, returning = s.state.timing.publish_period_ms, s.observations.returning
    times = returning.get(forgotten, ())
    if times and s.now_ms - times[-1] < period_ms // 2:
        return False
    if times and s.now_ms - times[-1] > MOST_SILENT_PERIODS * period_ms:
        times = ()
    returning[forgotten] = times = (*times, s.now_ms)
    if len(times) < HELLOS_OF_A_LIVING_ONE:
        return False
    del returning[forgotten]
    return True


def _bad_hello_heard(s: Situation, heard: i.BadHelloHeard) -> None:
    known = heard.master in s.state.masters and heard.run_id != s.state.my_id
    if known and not s.state.peer_rules.required:
        names.note_unusable(s, heard.master, heard.host, heard.host, heard.run_id)


def _note_unauthenticated_peer(s: Situation, stranger: Stranger) -> None:
    known = stranger.master in s.state.masters and stranger.run_id != s.state.my_id
    strangers = s.observations.strangers
    if known and len(strangers) < MAX_STRANGERS and strangers.setdefault(stranger.run_id, stranger).is_foreign:
        strangers[stranger.run_id] = stranger  # it may advertise one of our servers by now


def _note_dispute(s: Situation, master: Master) -> None:
    """Another sentinel names a different master under the same epoch."""
    timer = s.observations.masters[master.name]
    if timer.disputed_at_ms is None or not s.is_recent(timer.disputed_at_ms):
        timer.disputed_since_ms = s.now_ms
    timer.disputed_at_ms = s.now_ms


def _says_more(s: Situation, hello: Hello) -> bool:
    """Whether a signed hello, which may be a recording, says something new: a higher epoch, or that there is a sentinel
    which is no peer yet."""
    master = s.state.masters.get(hello.master)
    if master is None or hello.run_id == s.state.my_id:
        return False
    higher = hello.config_epoch > master.config_epoch or hello.current_epoch > s.state.current_epoch
    return higher or hello.run_id not in master.peers


def _note_copy(s: Situation, hello: Hello) -> None:
    """A hello carries this sentinel's id. Usually it is its own: servers echo its hellos back to it."""
    master, address = s.state.masters.get(hello.master), Address(hello.host, hello.port)
    copies = s.observations.copies
    if master is None or topology.is_mine(s, master, address):
        return
    if address in copies or len(copies) < MAX_COPIES:
        copies[address] = s.now_ms


# ---------------------------------------------------------------- everything else


def _pause_answered(s: Situation, heard: i.PauseAnswered) -> tuple[str, ...] | None:
    """Replies come in order: every INFO after this one was written while writers were paused."""
    observed = s.observations.servers.get(heard.link)
    if observed is None:
        return None
    s.due_sooner.append(observed)
    observed.writers_paused, observed.paused_at_offset = heard.ok, heard.offset
    return (observed.master,)


def _master_stopped(s: Situation, heard: i.MasterStopped) -> tuple[str, ...] | None:
    observed = s.observations.servers.get(heard.link)
    if observed is None:
        return None
    s.due_sooner.append(observed)
    observed.stopped, observed.stopped_at_offset = True, heard.offset
    return (observed.master,)


def _former_masters(s: Situation, heard: i.FormerMasters) -> None:
    for (name, _), server in s.observations.servers.items():
        server.was_up_at_kill = heard.was_killed and name not in heard.degraded
        if server.had_exited is None:
            server.had_exited = not (heard.was_killed or heard.is_new)
    for name, address in heard.addresses:
        observed = s.observations.servers.get((name, address))
        if observed is not None:
            observed.was_master = True
    for master in s.state.masters.values():
        holdings.recall_failed_masters(s, master, heard.reported)


def _name_resolved(s: Situation, heard: i.NameResolved) -> tuple[str, ...]:
    unresolvable = s.observations.unresolvable
    if heard.ip is not None:
        unresolvable.discard(heard.host)
    elif len(unresolvable) < MAX_UNRESOLVABLE:
        unresolvable.add(heard.host)
    return NO_MASTERS


def _no_masters(s: Situation, heard: i.Input) -> tuple[str, ...]:
    return NO_MASTERS


def _of_asked(s: Situation, heard: Any) -> tuple[str, ...]:
    return (heard.name,) if heard.name in s.state.masters else NO_MASTERS


PERCEIVE: dict[type[i.Input], Callable[[Situation, Any], tuple[str, ...] | None]] = {
    i.LinkOpened: links.opened,
    i.LinkLost: links.lost,
    i.HostProbed: hosts.answered,
    i.AccessDenied: links.access_denied,
    i.LoginTried: links.login_tried,
    i.OrdersTried: links.orders_tried,
    i.RelayProbed: relays.answered,
    i.ConnectionTried: new_connections.tried,
    i.UsersHeard: users.answered,
    i.SettingHeard: fence.answered,
    i.MarkerHeard: markers.heard,
    i.MarkerWritten: markers.written,
    i.PingAnswered: ping.answered,
    i.InfoHeard: info.answered,
    i.PauseAnswered: _pause_answered,
    i.MasterStopped: _master_stopped,
    i.SalvageEnded: holdings.salvage_ended,
    i.HelloAccepted: hellos.answered,
    i.PubSubHeard: links.pubsub_heard,
    i.HelloHeard: _hello_heard,
    i.BadHelloHeard: _bad_hello_heard,
    i.FormerMasters: _former_masters,
    i.OpinionHeard: questions.answered,
    i.StandingOrdersHeard: overrides.answered,
    i.MembersHeard: members.heard,
    i.NoticeHeard: _no_masters,
    i.TimePassed: _no_masters,
    i.ConfigSaved: _no_masters,
    i.ConfigSaveFailed: _no_masters,
    i.HostChecked: _no_masters,
    i.NameResolved: _name_resolved,
    i.OpinionAsked: _no_masters,
    i.MonitorAsked: _no_masters,
    i.RemoveAsked: _of_asked,
    i.ResetAsked: _no_masters,
    i.ForgetAsked: _of_asked,
    i.SetAsked: _of_asked,
    i.GlobalsSetAsked: _no_masters,
    i.TimingSetAsked: _no_masters,
    i.FailoverAsked: _of_asked,
    i.SwitchoverAsked: _of_asked,
    i.CrashPointsSetAsked: _no_masters,
    i.FlushAsked: _no_masters,
    i.CatchUpAsked: _no_masters,
    i.StandingOrderAsked: _no_masters,
    i.StandingOrderEndAsked: _no_masters,
    i.RollCallAsked: _no_masters,
}
