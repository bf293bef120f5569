"""A stock sentinel as docs/protocol/ describes it: ticks at irregular times, one step of a failover in each, and
defects.

It replaces our engine (``feed(input, now_ms) -> Outcome``). It uses the same inputs, events and effects, and none of
our rules. Three things differ:

1. All ages are measured with the wall clock (Q21), so ``now_ms`` is moved by the step that the last tick noticed.
2. A write of the file happens in the middle of a turn, as in stock. The process is frozen afterwards for the time of
   the write.
3. There are no DNS, scripts and authentication.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, cast

from msgspec.structs import replace

from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.engine import Outcome
from trio_sentinel.model.observations import Observations
from trio_sentinel.model.reasons.refusals import Refusal
from trio_sentinel.model.replay import NOT_YET, restored, snapshot_of
from trio_sentinel.model.settings import ExtraSettings, MasterSettings, PeerRules, Timing
from trio_sentinel.model.situation import RandomSource
from trio_sentinel.model.snapshot import MasterSnapshot, Snapshot
from trio_sentinel.model.state import FailoverMode, Master, SentinelState
from trio_sentinel.model.values import Address, Epoch, Millis, PeerLink, RunId, ServerLink, Subject
from trio_sentinel.sim.stock import agreement, failover, links, replies
from trio_sentinel.sim.stock.state import (
    Flavour,
    LinkState,
    StockMaster,
    StockPeer,
    StockReplica,
    new_link_state,
    new_server_view,
)

HZ: Final = 10
HZ_SPREAD: Final = 10
SINCE_1970_MS: Final = 1_750_000_000_000
"""The wall clock starts long after 0, because 0 means "never". So no step back leads to 0."""


class _Exit(Exception):
    """SIMULATE-FAILURE ends the process in the middle of a turn."""


class StockEngine:
    """The engine of one stock sentinel."""

    def __init__(
        self,
        rng: RandomSource,
        now_ms: Millis,
        write: Callable[[Snapshot], None],
        flavour: Flavour = Flavour.REDIS_7,
        *,
        wall_offset_ms: int = 0,
    ) -> None:
        self.state = SentinelState(my_id=NOT_YET)
        self.observations = Observations()
        """Always empty, because the model of stock keeps its observations in its state. Both engines need this
        attribute."""
        self.flavour = flavour
        self.rng = rng
        self.now_ms = now_ms
        self.peer_links: dict[RunId, LinkState] = {}
        """Links to other sentinels, shared by the records of all masters [protocol/monitoring.md 2.5]."""
        self.wrong_epochs: set[tuple[str, Epoch]] = set()
        """Where Q5 happened: (master, epoch)."""
        self.clock_fell = False
        """Whether the wall clock was set back since the start. Then periodic work pauses until the clock shows the old
        time again, and lost connections stay lost for as long (Q21)."""
        self._write = write
        self._events: list[e.Event] = []
        self._effects: list[fx.Effect] = []
        self._due_ms = now_ms
        self._wall_offset_ms = wall_offset_ms
        self._ticked_wall_ms: Millis | None = None

    # ------------------------------------------------------------ the way in

    def start(self, snapshot: Snapshot, now_ms: Millis, *, own_port: int = 0) -> Outcome:
        """Start with the content of the file. Candidates of votes, failovers and flags are not in it."""
        assert snapshot.my_id is not None
        self.now_ms = SINCE_1970_MS + now_ms + self._wall_offset_ms
        opening = restored(snapshot, snapshot.my_id, own_port, Timing(), PeerRules(), ExtraSettings())
        state = self.state
        state.my_id, state.own_port = opening.my_id, own_port
        state.current_epoch, state.settings = opening.current_epoch, opening.settings
        self.emit(opening)
        for line in snapshot.masters:
            self.monitor(line)
        self._plan_tick(now_ms)
        return self._outcome()

    def feed(self, heard: i.Input, now_ms: Millis) -> Outcome:
        if type(heard) is i.TimePassed:
            self._wall_offset_ms = heard.wall_ms - now_ms
        self.now_ms = SINCE_1970_MS + now_ms + self._wall_offset_ms
        try:
            HANDLERS[type(heard)](self, heard)
        except _Exit:
            self._effects.append(fx.Crash())
        if type(heard) is i.TimePassed:
            self._plan_tick(now_ms)
        return self._outcome()

    def _plan_tick(self, now_ms: Millis) -> None:
        """The period is drawn again after every tick (protocol/monitoring.md 3)."""
        self._due_ms = now_ms + 1000 // (HZ + self.rng.below(HZ_SPREAD))

    def next_due_ms(self) -> Millis:
        return self._due_ms

    def snapshot(self) -> Snapshot:
        """The content that the file would have now."""
        return snapshot_of(self.state)

    def _outcome(self) -> Outcome:
        outcome = Outcome(tuple(self._events), tuple(self._effects))
        self._events, self._effects = [], []
        return outcome

    # ------------------------------------------------------------ for the rules

    def emit(self, event: e.Event) -> None:
        """Record an event. Stock has changed its state already."""
        self._events.append(event)

    def do(self, effect: fx.Effect) -> None:
        """Add an effect, which is carried out at the end of the turn."""
        self._effects.append(effect)

    def flush(self) -> None:
        """Write the file. When that fails, stock only logs it (Q3) (protocol/failover.md 7)."""
        self._write(self.snapshot())

    def crash_now(self) -> None:
        """Exit with status 99. The remaining messages of this turn are not sent (protocol/failover.md 5.2)."""
        raise _Exit

    @property
    def valkey(self) -> bool:
        return self.flavour is Flavour.VALKEY_9

    def masters(self) -> list[StockMaster]:
        return cast("list[StockMaster]", list(self.state.masters.values()))

    def master(self, name: str) -> StockMaster | None:
        return cast("StockMaster | None", self.state.masters.get(name))

    def subject(self, master: Master) -> Subject:
        """The subject of events about a master."""
        return self.state.subject_of_master(master)

    def replica_subject(self, master: Master, address: Address) -> Subject:
        """The subject of events about a replica."""
        return self.state.subject_of_replica(master, address)

    # ------------------------------------------------------------ records

    def monitor(self, line: MasterSnapshot) -> None:
        """Begin to watch a master."""
        master = StockMaster(
            name=line.name,
            address=line.address,
            settings=line.settings,
            config_epoch=line.config_epoch,
            leader_epoch=line.leader_epoch,
            role_since_ms=self.now_ms,
            view=new_server_view(ServerLink(line.name, line.address), line.address, self.now_ms),
        )
        self.state.masters[line.name] = master
        for address in line.replicas:
            self.add_replica(master, address)
        for run_id, address in line.peers:
            self.add_peer(master, run_id, address)
        self.emit(e.MasterMonitored(subject=self.subject(master), snapshot=line, at_ms=self.now_ms))

    def add_replica(self, master: StockMaster, address: Address) -> None:
        view = new_server_view(ServerLink(master.name, address), address, self.now_ms)
        master.replicas[address] = StockReplica(address=address, role_since_ms=self.now_ms, view=view)

    def add_peer(self, master: StockMaster, run_id: RunId, address: Address) -> None:
        """Add another sentinel. All masters share its link."""
        link_state = self.peer_links.get(run_id)
        if link_state is None:
            link_state = self.peer_links[run_id] = new_link_state(PeerLink(run_id), address, self.now_ms, server=False)
        else:
            link_state.refcount += 1
        master.peers[run_id] = StockPeer(
            run_id=run_id,
            address=address,
            link_state=link_state,
            published_at_ms=self.now_ms,
            replied_at_ms=self.now_ms,
        )

    def drop_peer(self, master: StockMaster, run_id: RunId) -> None:
        """Remove a sentinel from one master. Its link is closed with its last record."""
        peer = master.peers.pop(run_id)
        peer.link_state.refcount -= 1
        if peer.link_state.refcount == 0:
            links.hang_up(self, peer.link_state, "forgotten")
            del self.peer_links[run_id]

    # ------------------------------------------------------------ the tick [protocol/monitoring.md 3]

    def _tick(self, heard: i.TimePassed) -> None:
        self._watch_clock(heard.wall_ms)
        ended: StockMaster | None = None
        for master in self.masters():
            self._handle_master(master)
            for replica in master.replicas.values():
                links.keep_up(self, replica.view.link_state)
                links.periodic(self, master, replica.view, replica)
                if self._acts():
                    agreement.check_down(self, master, replica)
            for peer in master.peers.values():
                links.keep_up(self, peer.link_state)
                links.periodic_peer(self, master, peer)
                if self._acts():
                    agreement.check_down(self, master, peer)
            if failover.is_ended(master):
                if self.valkey:
                    failover.switch_to_promoted(self, master)
                else:
                    ended = master  # one switch in each tick, of the last one found
        if ended is not None:
            failover.switch_to_promoted(self, ended)

    def _handle_master(self, master: StockMaster) -> None:
        links.keep_up(self, master.view.link_state)
        links.periodic(self, master, master.view, None)
        if not self._acts():
            return
        agreement.check_down(self, master, master)
        agreement.check_objectively_down(self, master)
        if failover.may_start(self, master):
            failover.start(self, master, FailoverMode.AUTOMATIC)
            agreement.ask_peers(self, master, forced=True)
        failover.step(self, master)
        agreement.ask_peers(self, master, forced=False)

    def _watch_clock(self, wall_ms: Millis) -> None:
        """Enter TILT, again in each tick that is late or early (protocol/monitoring.md 8)."""
        before_ms, self._ticked_wall_ms = self._ticked_wall_ms, wall_ms
        if before_ms is not None and not 0 <= wall_ms - before_ms <= self.state.timing.tilt_trigger_ms:
            self.state.tilt_since_ms = self.now_ms
            self.clock_fell = self.clock_fell or wall_ms < before_ms
            self.state.total_tilt += 1
            self.emit(e.TiltEntered(at_ms=self.now_ms))

    def _acts(self) -> bool:
        """Whether the sentinel is not in TILT. TILT ends here when its time is over (protocol/monitoring.md 3)."""
        if self.state.tilt_since_ms is None:
            return True
        if self.now_ms - self.state.tilt_since_ms < self.state.timing.tilt_period_ms:
            return False
        self.state.tilt_since_ms = None
        self.emit(e.TiltExited())
        return True

    # ------------------------------------------------------------ requests

    def _opinion_asked(self, heard: i.OpinionAsked) -> None:
        """Answer a question about the first master with that address (protocol/monitoring.md 7.3)."""
        asked = Address(heard.host, heard.port)
        master = next((m for m in self.masters() if m.address == asked), None)
        if master is None:
            self.do(fx.AnswerOpinion(heard.request, False, None, 0))
            return
        down = master.s_down and self.state.tilt_since_ms is None
        leader, epoch = None, 0
        if heard.candidate is not None:
            leader, epoch = agreement.vote(self, master, heard.epoch, heard.candidate)
        self.do(fx.AnswerOpinion(heard.request, down, leader, epoch))

    def _answer(self, request: int, refusal: Refusal | None = None) -> None:
        self.do(fx.Answer(request, None if refusal is None else refusal.value))

    def _monitor_asked(self, heard: i.MonitorAsked) -> None:
        """Q25: the epoch of the last vote is forgotten after a REMOVE."""
        if heard.name in self.state.masters:
            self._answer(heard.request, Refusal.DUPLICATE_MASTER)
            return
        settings = MasterSettings(quorum=heard.quorum)
        self.monitor(MasterSnapshot(name=heard.name, address=heard.address, settings=settings))
        self.flush()
        self._answer(heard.request)

    def _remove_asked(self, heard: i.RemoveAsked) -> None:
        master = self.master(heard.name)
        if master is None:
            self._answer(heard.request, Refusal.NO_SUCH_MASTER)
            return
        self.emit(e.MasterRemoved(subject=self.subject(master)))
        self._forget_instances(master)
        del self.state.masters[heard.name]
        self.flush()
        self._answer(heard.request)

    def _forget_instances(self, master: StockMaster) -> None:
        for view in (master.view, *(replica.view for replica in master.replicas.values())):
            links.hang_up(self, view.link_state, "forgotten")
        master.replicas.clear()
        for run_id in list(master.peers):
            self.drop_peer(master, run_id)

    def _reset_asked(self, heard: i.ResetAsked) -> None:
        """A switch to the same address that also removes the peers. It is not written to the file (Q16,
        protocol/failover.md 4)."""
        for name in heard.names:
            master = self.master(name)
            if master is None:
                continue
            self._forget_instances(master)
            failover.reset(self, master, master.address)
            self.emit(e.MasterReset(subject=self.subject(master), at_ms=self.now_ms))
        self.do(fx.Answer(heard.request, None, number=len(heard.names)))

    def _set_asked(self, heard: i.SetAsked) -> None:
        master = self.master(heard.name)
        if master is None:
            self._answer(heard.request, Refusal.NO_SUCH_MASTER)
            return
        for field, value, words in heard.options:
            if field in SETTINGS:
                change: dict[str, Any] = {field: value}
                master.settings = replace(master.settings, **change)
                self.emit(e.SettingChanged(subject=self.subject(master), words=words, settings=master.settings))
        self.flush()
        self._answer(heard.request)

    def _failover_asked(self, heard: i.FailoverAsked) -> None:
        master = self.master(heard.name)
        if heard.coordinated and not self.valkey:
            self.do(fx.Answer(heard.request, "ERR wrong number of arguments for 'sentinel|failover' command"))
        elif master is None:
            self._answer(heard.request, Refusal.NO_SUCH_MASTER)
        elif heard.coordinated and master.view.failover_state is None:
            self.do(fx.Answer(heard.request, "NOGOODPRIMARY Primary does not support FAILOVER command"))
        elif master.failover is not None:
            self._answer(heard.request, Refusal.IN_PROGRESS)
        elif failover.best_replica(self, master) is None:
            self._answer(heard.request, Refusal.NO_GOOD_REPLICA)
        else:
            if self.valkey:  # [protocol/failover.md 5.1] without an event; the next tick says -sdown when it is well
                master.s_down, master.s_down_since_ms = True, self.now_ms
            failover.start(self, master, FailoverMode.COORDINATED if heard.coordinated else FailoverMode.FORCED)
            if heard.coordinated:
                agreement.ask_peers(self, master, forced=True)
            self._answer(heard.request)

    def _crash_points_set_asked(self, heard: i.CrashPointsSetAsked) -> None:
        self.state.crash_after_election = heard.after_election
        self.state.crash_after_promotion = heard.after_promotion
        self._answer(heard.request)

    def _globals_set_asked(self, heard: i.GlobalsSetAsked) -> None:
        self.state.settings = heard.settings
        self.emit(e.GlobalsChanged(settings=heard.settings))
        self.flush()
        self._answer(heard.request)

    def _accepted(self, heard: i.TimingSetAsked | i.FlushAsked) -> None:
        """Inputs that the model ignores."""
        self.flush()
        self._answer(heard.request)

    def _unheard(self, heard: i.Input) -> None:
        """Inputs that never come: the file is written inside a turn, there are no names, and only ours know
        overrides, FORGET and SWITCHOVER."""


HANDLERS: Final[dict[type[i.Input], Callable[[StockEngine, Any], None]]] = {
    i.TimePassed: StockEngine._tick,
    i.ConfigSaved: StockEngine._unheard,
    i.ConfigSaveFailed: StockEngine._unheard,
    i.HostChecked: StockEngine._unheard,
    i.NameResolved: StockEngine._unheard,
    i.LinkOpened: links.opened,
    i.LinkLost: links.lost,
    i.HostProbed: StockEngine._unheard,
    i.AccessDenied: StockEngine._unheard,
    i.SettingHeard: StockEngine._unheard,
    i.MarkerHeard: StockEngine._unheard,
    i.MarkerWritten: StockEngine._unheard,
    i.LoginTried: StockEngine._unheard,
    i.OrdersTried: StockEngine._unheard,
    i.RelayProbed: StockEngine._unheard,
    i.ConnectionTried: StockEngine._unheard,
    i.UsersHeard: StockEngine._unheard,
    i.PingAnswered: replies.ping_answered,
    i.InfoHeard: replies.info_heard,
    i.PauseAnswered: StockEngine._unheard,
    i.HelloAccepted: replies.hello_accepted,
    i.PubSubHeard: replies.pubsub_heard,
    i.HelloHeard: replies.hello_heard,
    i.FormerMasters: StockEngine._unheard,
    i.BadHelloHeard: StockEngine._unheard,
    i.MasterStopped: StockEngine._unheard,
    i.OpinionHeard: replies.opinion_heard,
    i.MembersHeard: StockEngine._unheard,
    i.NoticeHeard: StockEngine._unheard,
    i.SalvageEnded: StockEngine._unheard,
    i.StandingOrdersHeard: StockEngine._unheard,
    i.OpinionAsked: StockEngine._opinion_asked,
    i.MonitorAsked: StockEngine._monitor_asked,
    i.RemoveAsked: StockEngine._remove_asked,
    i.ForgetAsked: StockEngine._unheard,
    i.ResetAsked: StockEngine._reset_asked,
    i.SetAsked: StockEngine._set_asked,
    i.FailoverAsked: StockEngine._failover_asked,
    i.SwitchoverAsked: StockEngine._unheard,
    i.StandingOrderAsked: StockEngine._unheard,
    i.StandingOrderEndAsked: StockEngine._unheard,
    i.CatchUpAsked: StockEngine._unheard,
    i.RollCallAsked: StockEngine._unheard,
    i.CrashPointsSetAsked: StockEngine._crash_points_set_asked,
    i.GlobalsSetAsked: StockEngine._globals_set_asked,
    i.TimingSetAsked: StockEngine._accepted,
    i.FlushAsked: StockEngine._accepted,
}

SETTINGS: Final = frozenset({"quorum", "down_after_ms", "failover_timeout_ms", "parallel_syncs"})
