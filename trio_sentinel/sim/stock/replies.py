"""How stock handles replies, INFO and hellos (protocol/monitoring.md 4.1, 5 and 6)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.state import Reconf, WaitingForPromotion
from trio_sentinel.model.values import MAX_EPOCH, Address, Hello, InfoReading, Millis, PeerLink, Role, is_ip
from trio_sentinel.sim.stock import failover, links
from trio_sentinel.sim.stock.state import ServerView, StockMaster, StockPeer, StockReplica

if TYPE_CHECKING:
    from trio_sentinel.sim.stock.engine import StockEngine

ACCEPTABLE = ("PONG", "LOADING", "MASTERDOWN")


# ---------------------------------------------------------------- replies, protocol/monitoring.md 4.1


def ping_answered(engine: StockEngine, heard: i.PingAnswered) -> None:
    """Every reply ends the PING, but only some replies show that the server works."""
    link_state = links.answered(engine, heard.link)
    if link_state is None:
        return
    link_state.last_pong_at_ms = engine.now_ms
    if heard.text.startswith(ACCEPTABLE):
        link_state.last_ok_at_ms, link_state.ping_since_ms = engine.now_ms, None
    if isinstance(heard.link, PeerLink):
        return
    master, view = engine.master(heard.link.master), links.server_view_of(engine, heard.link)
    if master is None or view is None:
        return
    record = master if view is master.view else master.replicas[view.link_state.address]
    if record is master and heard.text.startswith("PONG"):
        master.rebooting_since_ms = None
    if heard.text.startswith("BUSY") and record.s_down and not view.script_killed:
        view.script_killed = True
        links.say(engine, link_state, fx.KillScript(heard.link), answered=False)


def hello_accepted(engine: StockEngine, heard: i.HelloAccepted) -> None:
    """After an error the hello is sent again in the next tick (protocol/monitoring.md 4.1)."""
    links.answered(engine, heard.link)
    if not heard.ok:
        return
    if isinstance(heard.link, PeerLink):
        master = engine.master(heard.master)
        peer = None if master is None else master.peers.get(heard.link.run_id)
        if peer is not None:
            peer.published_at_ms = engine.now_ms
    elif (view := links.server_view_of(engine, heard.link)) is not None:
        view.published_at_ms = engine.now_ms


def opinion_heard(engine: StockEngine, heard: i.OpinionHeard) -> None:
    """A malformed reply changes nothing (protocol/monitoring.md 7.3). Stock does not compare a reply with the request,
    its epoch or its address (Q15)."""
    links.answered(engine, heard.peer)
    master = engine.master(heard.master)
    peer = None if master is None else master.peers.get(heard.peer.run_id)
    if peer is not None and heard.down is not None:
        peer.replied_at_ms, peer.master_down = engine.now_ms, heard.down
        if heard.leader is not None:
            peer.voted_for, peer.vote_epoch = heard.leader, heard.leader_epoch


def pubsub_heard(engine: StockEngine, heard: i.PubSubHeard) -> None:
    """A message shows that the pub/sub connection works."""
    link_state = links.link_state_of(engine, heard.link)
    if link_state is not None:
        link_state.pubsub_heard_at_ms = engine.now_ms


# ---------------------------------------------------------------- INFO, protocol/monitoring.md 5


def info_heard(engine: StockEngine, heard: i.InfoHeard) -> None:
    """Store the content of INFO, and act on it outside TILT."""
    links.answered(engine, heard.link)
    master, view, reading = engine.master(heard.link.master), links.server_view_of(engine, heard.link), heard.reading
    if master is None or view is None or reading is None or reading.role is None:
        return
    replica = None if view is master.view else master.replicas[view.link_state.address]
    record = master if replica is None else replica
    if reading.run_id is not None and record.run_id != reading.run_id:
        _note_run_id(engine, master, record, view.link_state.address, reading.run_id)
    if replica is None:
        for address in reading.replicas:
            if address not in master.replicas and address != master.address:
                engine.add_replica(master, address)
                subject = engine.replica_subject(master, address)
                engine.emit(e.ReplicaFound(subject=subject, address=address, at_ms=engine.now_ms))
                engine.flush()
    _believe(engine, view, reading)
    if reading.role is not record.role:
        record.role, record.role_since_ms = reading.role, engine.now_ms
        if reading.role is Role.REPLICA:
            view.conf_changed_at_ms = engine.now_ms
        address = view.link_state.address
        subject = engine.subject(master) if replica is None else engine.replica_subject(master, address)
        engine.emit(e.RoleReported(subject=subject, address=address, role=reading.role, at_ms=engine.now_ms))
    if replica is not None and engine.state.tilt_since_ms is None:
        _act(engine, master, replica)


def _note_run_id(
    engine: StockEngine, master: StockMaster, record: StockMaster | StockReplica, address: Address, run_id: str
) -> None:
    first, record.run_id = record.run_id is None, run_id
    subject = engine.subject(master) if record is master else engine.replica_subject(master, address)
    if first:
        engine.emit(e.ServerIdentified(subject=subject, address=address, run_id=run_id))
        return
    waiting = record is master and master.settings.reboot_down_after_ms != 0
    if waiting:
        master.rebooting_since_ms = engine.now_ms
    engine.emit(e.ServerRebooted(subject=subject, address=address, run_id=run_id, waiting=waiting, at_ms=engine.now_ms))


def _believe(engine: StockEngine, view: ServerView, reading: InfoReading) -> None:
    view.link_down_ms = reading.master_link_down_ms
    if reading.role is Role.REPLICA:
        now = reading.master_host, reading.master_port
        if reading.master_host is not None and now != (view.follows_host, view.follows_port):
            view.follows_host, view.follows_port = reading.master_host, reading.master_port or 0
            view.conf_changed_at_ms = engine.now_ms
        view.link_up = bool(reading.master_link_up)
        view.priority = view.priority if reading.priority is None else reading.priority
        view.offset = view.offset if reading.repl_offset is None else reading.repl_offset
    if reading.failover_state is not None and reading.failover_state != view.failover_state:
        view.failover_state, view.failover_state_since_ms = reading.failover_state, engine.now_ms
    view.info_at_ms = engine.now_ms


def _act(engine: StockEngine, master: StockMaster, replica: StockReplica) -> None:
    """Cases B to F of a replica's INFO (protocol/monitoring.md 5.3)."""
    running = master.failover
    promoted = None if running is None else running.promoted
    if replica.role is Role.MASTER:
        if running is not None and promoted == replica.address:
            if isinstance(running.phase, WaitingForPromotion):
                failover.promotion_seen(engine, master, running, replica)
            return
        limit_ms = 4 * engine.state.timing.publish_period_ms
        patient = engine.now_ms - replica.role_since_ms > limit_ms
        if patient and _is_sane(engine, master) and _not_down_for(engine, replica, limit_ms):
            failover.repoint(engine, master, replica, master.address)
            subject = engine.replica_subject(master, replica.address)
            engine.emit(e.ReplicaConverted(subject=subject, address=replica.address))
        return
    _bring_home(engine, master, replica)
    if promoted is not None and replica.address != promoted:
        _follow_up(engine, master, replica, promoted)


def _bring_home(engine: StockEngine, master: StockMaster, replica: StockReplica) -> None:
    """Cases D and E: a coordinated failover that hangs, and a replica of another master."""
    view, limit_ms = replica.view, master.settings.failover_timeout_ms
    hangs = engine.valkey and view.handing_over and engine.now_ms - view.failover_state_since_ms > limit_ms
    wrong_master = (view.follows_host, view.follows_port) != (master.address.host, master.address.port)
    wrong_master = wrong_master and engine.now_ms - view.conf_changed_at_ms > limit_ms
    if (hangs or wrong_master) and _is_sane(engine, master) and _not_down_for(engine, replica, limit_ms):
        failover.repoint(engine, master, replica, master.address)
        subject = engine.replica_subject(master, replica.address)
        engine.emit(e.ReplicaRepointed(subject=subject, address=replica.address))


def _follow_up(engine: StockEngine, master: StockMaster, replica: StockReplica, promoted: Address) -> None:
    """Case F: the progress of a replica that is being reconfigured."""
    view = replica.view
    subject = engine.replica_subject(master, replica.address)
    here = (view.follows_host, view.follows_port) == (promoted.host, promoted.port)
    if replica.reconf is Reconf.SENT and here:
        replica.reconf = Reconf.IN_PROGRESS
        engine.emit(e.ReconfInProgress(subject=subject, address=replica.address))
    if replica.reconf is Reconf.IN_PROGRESS and view.link_up:
        replica.reconf = Reconf.DONE
        engine.emit(e.ReconfDone(subject=subject, address=replica.address))


def _is_sane(engine: StockEngine, master: StockMaster) -> bool:
    fresh = engine.now_ms - master.view.info_at_ms < 2 * engine.state.timing.info_period_ms
    return master.role is Role.MASTER and not master.s_down and not master.o_down and fresh


def _not_down_for(engine: StockEngine, replica: StockReplica, limit_ms: Millis) -> bool:
    return replica.s_down_since_ms is None or engine.now_ms - replica.s_down_since_ms > limit_ms


# ---------------------------------------------------------------- hellos, protocol/monitoring.md 6.2


def hello_heard(engine: StockEngine, heard: i.HelloHeard) -> None:
    """Handle a hello: its sender, the current epoch, and the address of the master. Q10: one with the own id that comes
    directly is used as that of another sentinel."""
    hello = heard.hello
    master = engine.master(hello.master)
    if master is None:
        return
    peer = _recognise(engine, master, hello)
    if MAX_EPOCH >= hello.current_epoch > engine.state.current_epoch:
        engine.state.current_epoch = hello.current_epoch
        engine.flush()
        engine.emit(e.EpochRaised(epoch=hello.current_epoch, subject=engine.subject(master)))
    if peer is not None and hello.config_epoch > master.config_epoch:
        _adopt(engine, master, hello, peer)


def _adopt(engine: StockEngine, master: StockMaster, hello: Hello, peer: StockPeer) -> None:
    """Adopt a newer configuration. Q5: the epoch is adopted even when the address is unusable. The same happens in
    reconf_slaves with the address of the *old* master: the epoch of another failover is then sent with the address of
    the promoted replica. (Not in protocol/stock-defects.md: it follows from protocol/monitoring.md 6.2 step 5 with 6.1,
    and the simulator found it.) Q16: an epoch alone is not written to the file."""
    address = hello.named
    usable = is_ip(address.host) and 0 < address.port < 65536
    master.config_epoch = hello.config_epoch
    if not usable or address == master.address != master.current_address:
        engine.wrong_epochs.add((master.name, hello.config_epoch))
    elif address == master.address:
        engine.emit(e.ConfigEpochAdopted(subject=engine.subject(master), epoch=hello.config_epoch))
    else:
        failover.switch(engine, master, address, hello.config_epoch, peer)


def _recognise(engine: StockEngine, master: StockMaster, hello: Hello) -> StockPeer | None:
    """Find or add the record of the sender, and correct ids and addresses that have changed. Q11: a sentinel that moves
    to an unusable address is forgotten."""
    address = Address(hello.host, hello.port)
    known = master.peers.get(hello.run_id)
    if known is not None and known.address == address:
        return known
    usable = is_ip(address.host) and 0 < address.port < 65536
    if known is not None:
        engine.drop_peer(master, hello.run_id)
        subject = engine.subject(master)
        if usable:
            moved = e.PeerMoved(
                subject=subject, run_id=hello.run_id, address=address, announced_host=address.host, at_ms=engine.now_ms
            )
            engine.emit(moved)
    else:
        _evict_namesakes(engine, master, address)
    if not usable:
        return None
    engine.add_peer(master, hello.run_id, address)
    if known is None:
        subject = engine.state.subject_of_peer(master, hello.run_id, address)
        engine.emit(e.PeerFound(subject=subject, run_id=hello.run_id, address=address, at_ms=engine.now_ms))
    else:
        _spread(engine, master, hello, address)
    engine.flush()
    return master.peers[hello.run_id]


def _evict_namesakes(engine: StockEngine, master: StockMaster, address: Address) -> None:
    """Another sentinel has this address now. Remove the old one from every master."""
    gone = next((run_id for run_id, peer in master.peers.items() if peer.address == address), None)
    if gone is None:
        return
    engine.emit(e.PeerEvicted(subject=engine.state.subject_of_peer(master, gone, address), run_id=gone))
    for other in engine.masters():
        if gone in other.peers:
            engine.drop_peer(other, gone)


def _spread(engine: StockEngine, master: StockMaster, hello: Hello, address: Address) -> None:
    """Change the address of a sentinel for the other masters, too."""
    others = [other for other in engine.masters() if other is not master and hello.run_id in other.peers]
    link_state = engine.peer_links[hello.run_id]
    links.hang_up(engine, link_state, "moved")
    link_state.address = address
    for other in others:
        other.peers[hello.run_id].address = address
    if others:
        subject = engine.state.subject_of_peer(master, hello.run_id, address)
        engine.emit(e.PeerAddressSpread(subject=subject, run_id=hello.run_id, address=address, count=len(others)))
