"""The state of a stock sentinel: our classes (``model/state.py``) with the times and flags that stock has in addition
(protocol/monitoring.md 1.2 and 2.1). The model of stock uses none of our rules."""

from __future__ import annotations

import enum

from attrs import Factory, define
from msgspec import field

from trio_sentinel.model import effects as fx
from trio_sentinel.model.state import Master, Peer, Replica
from trio_sentinel.model.values import Address, Channel, Epoch, LinkId, Millis, RunId


class Flavour(enum.Enum):
    """The stock program."""

    REDIS_7 = "redis 7"
    VALKEY_9 = "valkey 9"


@define(eq=False)
class Socket:
    """One connection. Commands that are queued before it is open are sent when it opens."""

    opened_at_ms: Millis
    ready: bool = False
    unsent: list[fx.Effect] = Factory(list)


@define(eq=False, kw_only=True)
class LinkState:
    """One link (protocol/monitoring.md 2.1). ``ping_since_ms`` is `act_ping_time`, None for 0."""

    link: LinkId
    address: Address
    last_ok_at_ms: Millis
    ping_since_ms: Millis | None
    last_pong_at_ms: Millis
    last_ping_at_ms: Millis = 0
    reconnected_at_ms: Millis = 0
    pending: int = 0
    refcount: int = 1
    command: Socket | None = None
    pubsub: Socket | None = None
    pubsub_heard_at_ms: Millis = 0
    needs: tuple[Channel, ...] = (Channel.COMMAND,)

    @property
    def disconnected(self) -> bool:
        """Whether any connection that the link needs does not exist (defect Q22)."""
        return self.command is None or (self.pubsub is None and Channel.PUBSUB in self.needs)

    @property
    def is_full(self) -> bool:
        """Whether the limit of commands in flight is reached."""
        return self.pending >= 100 * self.refcount

    def restart_clocks(self, now_ms: Millis) -> None:
        """Reset the times, as at a switch (protocol/failover.md 4)."""
        self.ping_since_ms = self.last_ok_at_ms = self.last_pong_at_ms = now_ms
        self.last_ping_at_ms = 0


def new_link_state(link: LinkId, address: Address, now_ms: Millis, *, server: bool) -> LinkState:
    """A new link."""
    needs = (Channel.COMMAND, Channel.PUBSUB) if server else (Channel.COMMAND,)
    return LinkState(
        link=link, address=address, last_ok_at_ms=now_ms, ping_since_ms=now_ms, last_pong_at_ms=now_ms, needs=needs
    )


@define(eq=False, kw_only=True)
class ServerView:
    """What INFO shows about a server, and the times of the last INFO and hello."""

    link_state: LinkState
    published_at_ms: Millis
    info_at_ms: Millis = 0
    """`info_refresh`. 0 means never."""
    conf_changed_at_ms: Millis
    follows_host: str | None = None
    follows_port: int = 0
    link_up: bool = False
    link_down_ms: Millis = 0
    priority: int = 100
    offset: int = 0
    failover_state: str | None = None
    failover_state_since_ms: Millis
    script_killed: bool = False

    @property
    def handing_over(self) -> bool:
        """Whether it last reported a FAILOVER of its own."""
        return self.failover_state not in (None, "no-failover")


def new_server_view(link: LinkId, address: Address, now_ms: Millis) -> ServerView:
    """A server without any INFO yet."""
    return ServerView(
        link_state=new_link_state(link, address, now_ms, server=True),
        published_at_ms=now_ms,
        conf_changed_at_ms=now_ms,
        failover_state_since_ms=now_ms,
    )


class StockReplica(Replica, kw_only=True):
    """A replica, with its link and its INFO."""

    view: ServerView


class StockPeer(Peer, kw_only=True):
    """Another sentinel, as one master knows it. Other masters may share its link."""

    link_state: LinkState
    published_at_ms: Millis
    replied_at_ms: Millis
    """`last_master_down_reply_time`."""
    master_down: bool = False
    voted_for: RunId | None = None
    vote_epoch: Epoch = 0


class StockMaster(Master, kw_only=True):
    """A master, with its link and its INFO. ``attempt_at_ms`` is `failover_start_time`."""

    view: ServerView
    replicas: dict[Address, StockReplica] = field(default_factory=dict)  # type: ignore[assignment]
    peers: dict[RunId, StockPeer] = field(default_factory=dict)  # type: ignore[assignment]
