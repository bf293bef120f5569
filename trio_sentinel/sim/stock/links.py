"""The links of stock, and its periodic commands (protocol/monitoring.md 2 and 4)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.state import FailoverMode, SendingPromotion, WaitingForPromotion, WaitingForVotes
from trio_sentinel.model.values import Channel, Hello, LinkId, Millis, PeerLink
from trio_sentinel.sim.stock.state import LinkState, ServerView, Socket, StockMaster, StockPeer, StockReplica

if TYPE_CHECKING:
    from trio_sentinel.sim.stock.engine import StockEngine

FAST_INFO_MS = 1000


def link_state_of(engine: StockEngine, link: LinkId) -> LinkState | None:
    """The link with this id."""
    if isinstance(link, PeerLink):
        return engine.peer_links.get(link.run_id)
    view = server_view_of(engine, link)
    return None if view is None else view.link_state


def server_view_of(engine: StockEngine, link: Any) -> ServerView | None:
    """The server at the other end of a link."""
    master = engine.master(link.master)
    if master is None:
        return None
    if link.address == master.address:
        return master.view
    replica = master.replicas.get(link.address)
    return None if replica is None else replica.view


# ---------------------------------------------------------------- connections, protocol/monitoring.md 2.2


def keep_up(engine: StockEngine, link_state: LinkState) -> None:
    """Open missing connections, at most once in a PING period."""
    if not link_state.disconnected or link_state.address.port == 0:
        return
    if engine.now_ms - link_state.reconnected_at_ms < engine.state.timing.ping_period_ms:
        return
    link_state.reconnected_at_ms = engine.now_ms
    if link_state.command is None:
        link_state.command = Socket(engine.now_ms)
        link_state.pending = 0
        engine.do(fx.OpenLink(link_state.link, link_state.address, Channel.COMMAND))
        _ping(engine, link_state)
    if link_state.pubsub is None and Channel.PUBSUB in link_state.needs:
        link_state.pubsub = Socket(engine.now_ms)
        engine.do(fx.OpenLink(link_state.link, link_state.address, Channel.PUBSUB))


def hang_up(engine: StockEngine, link_state: LinkState, reason: str, channel: Channel | None = None) -> None:
    """Close one connection of a link, or both. The times of the link stay."""
    if channel in (None, Channel.COMMAND):
        link_state.command, link_state.pending = None, 0
    if channel in (None, Channel.PUBSUB):
        link_state.pubsub = None
    engine.do(fx.CloseLink(link_state.link, channel, reason))


def opened(engine: StockEngine, heard: i.LinkOpened) -> None:
    """A connection is open. Commands that were queued for it are sent now."""
    link_state = link_state_of(engine, heard.link)
    if link_state is None:
        return
    socket = link_state.command if heard.channel is Channel.COMMAND else link_state.pubsub
    if socket is not None:
        socket.ready = True
        for effect in socket.unsent:
            engine.do(effect)
        socket.unsent.clear()
    if heard.channel is Channel.PUBSUB:
        link_state.pubsub_heard_at_ms = engine.now_ms


def lost(engine: StockEngine, heard: i.LinkLost) -> None:
    """A connection failed. Its missing replies will not arrive."""
    link_state = link_state_of(engine, heard.link)
    if link_state is None:
        return
    if heard.channel is Channel.COMMAND:
        link_state.command, link_state.pending = None, 0
    else:
        link_state.pubsub = None


def kill_if_silent(engine: StockEngine, link_state: LinkState, down_after_ms: Millis) -> None:
    """Close open connections without answers (protocol/monitoring.md 2.4)."""
    now_ms, timing, half_ms = engine.now_ms, engine.state.timing, down_after_ms // 2
    old_ms = timing.min_link_reconnect_period_ms
    command, since_ms = link_state.command, link_state.ping_since_ms
    if command is not None and now_ms - command.opened_at_ms > old_ms and since_ms is not None:
        if now_ms - since_ms > half_ms and now_ms - link_state.last_pong_at_ms > half_ms:
            hang_up(engine, link_state, "silent", Channel.COMMAND)
    if link_state.pubsub is not None and now_ms - link_state.pubsub.opened_at_ms > old_ms:
        if now_ms - link_state.pubsub_heard_at_ms > 3 * timing.publish_period_ms:
            hang_up(engine, link_state, "silent", Channel.PUBSUB)


def say(engine: StockEngine, link_state: LinkState, effect: fx.Effect, *, answered: bool = True) -> None:
    """Queue a command for the command connection, which need not be open yet."""
    if link_state.command is None:
        return
    link_state.pending += answered
    if link_state.command.ready:
        engine.do(effect)
    else:
        link_state.command.unsent.append(effect)


def answered(engine: StockEngine, link: LinkId) -> LinkState | None:
    """A reply has arrived."""
    link_state = link_state_of(engine, link)
    if link_state is not None and link_state.pending > 0:
        link_state.pending -= 1
    return link_state


# ---------------------------------------------------------------- periodic commands, protocol/monitoring.md 4


def _ping(engine: StockEngine, link_state: LinkState) -> None:
    link_state.last_ping_at_ms = engine.now_ms
    if link_state.ping_since_ms is None:
        link_state.ping_since_ms = engine.now_ms
    say(engine, link_state, fx.SendPing(link_state.link))


def _ping_if_due(engine: StockEngine, link_state: LinkState, down_after_ms: Millis) -> None:
    now_ms, period_ms = engine.now_ms, min(down_after_ms, engine.state.timing.ping_period_ms)
    if now_ms - link_state.last_pong_at_ms > period_ms and now_ms - link_state.last_ping_at_ms > period_ms // 2:
        _ping(engine, link_state)


def periodic(engine: StockEngine, master: StockMaster, view: ServerView, replica: StockReplica | None) -> None:
    """INFO, PING and hello to a server, in this order. Q9: INFO and hellos are repeated in every tick until the reply
    arrives."""
    link_state, now_ms = view.link_state, engine.now_ms
    if link_state.disconnected or link_state.is_full:
        return
    if view.info_at_ms == 0 or now_ms - view.info_at_ms > _info_period_ms(engine, master, replica):
        say(engine, link_state, fx.PollInfo(master.link(link_state.address)))
    _ping_if_due(engine, link_state, master.settings.down_after_ms)
    due = now_ms - view.published_at_ms > engine.state.timing.publish_period_ms
    if due and not _muted(engine, master, view, replica):
        say(engine, link_state, fx.SayHello(link_state.link, hello_of(engine, master)))


def periodic_peer(engine: StockEngine, master: StockMaster, peer: StockPeer) -> None:
    """PING (once for all records of a link) and hello to another sentinel."""
    link_state = peer.link_state
    if link_state.disconnected or link_state.is_full:
        return
    _ping_if_due(engine, link_state, master.settings.down_after_ms)
    if engine.now_ms - peer.published_at_ms > engine.state.timing.publish_period_ms:
        say(engine, link_state, fx.SayHello(link_state.link, hello_of(engine, master)))


def _info_period_ms(engine: StockEngine, master: StockMaster, replica: StockReplica | None) -> Millis:
    if replica is not None:
        if master.o_down or master.failover is not None or replica.view.link_down_ms != 0:
            return FAST_INFO_MS
    return engine.state.timing.info_period_ms


def _muted(engine: StockEngine, master: StockMaster, view: ServerView, replica: StockReplica | None) -> bool:
    """Valkey publishes nothing to a server whose writes are paused for a failover."""
    if not engine.valkey:
        return False
    running = master.failover
    if replica is None and running is not None and running.mode is FailoverMode.COORDINATED:
        if isinstance(running.phase, WaitingForVotes | SendingPromotion | WaitingForPromotion):
            return True
    return view.handing_over


def hello_of(engine: StockEngine, master: StockMaster) -> Hello:
    """A hello about a master. From reconf_slaves on it has the promoted address (protocol/monitoring.md 6.1)."""
    state, address = engine.state, master.current_address
    return Hello(
        host=state.settings.announce_ip or "",
        port=state.settings.announce_port or state.own_port,
        run_id=state.my_id,
        current_epoch=state.current_epoch,
        master=master.name,
        master_host=address.host,
        master_port=address.port,
        config_epoch=master.config_epoch,
    )


def publish_soon(engine: StockEngine, master: StockMaster) -> None:
    """Send hellos in the next tick, after a promotion (protocol/monitoring.md 6.3)."""
    back_ms = engine.state.timing.publish_period_ms + 1
    master.view.published_at_ms -= back_ms
    for replica in master.replicas.values():
        replica.view.published_at_ms -= back_ms
    for peer in master.peers.values():
        peer.published_at_ms -= back_ms
