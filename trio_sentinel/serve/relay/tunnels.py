"""The relay's data path: each client has a tunnel to the server, which holds replies until a barrier is confirmed.

1. Commands are never parsed, so TLS, scripts, transactions and blocking commands pass through. The relay answers
   only the sentinels' probe itself, so a connection counts as a client once it has begun with anything else.
2. A reply is released only by a barrier that was sent after it arrived. All tunnels share one barrier at a time.
3. Requests are read even while replies are backed up, because a client may send a whole pipeline before it reads. The
   replies then wait in the server, under its own output buffer limits.
4. A tunnel connects to the address that its client connected to. So the server sees a loopback connection only for a
   local client, and enforces ``protected-mode`` itself.
5. Each step of a TLS handshake waits until the server has room for it (``handshakes.py``).
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Final, NamedTuple

import trio
from attrs import Factory, define

from trio_sentinel.interfaces import Handler, Transport
from trio_sentinel.model.values import is_loopback
from trio_sentinel.runtime.sockets.dialing import Dialing
from trio_sentinel.runtime.sockets.reactor import Reactor
from trio_sentinel.runtime.sockets.transport import CHUNK, HIGH_WATER, SocketTransport
from trio_sentinel.serve.relay.eager_reactor import EagerReactor
from trio_sentinel.serve.relay.handshakes import Handshakes, read_flight
from trio_sentinel.serve.relay.metrics import Counters
from trio_sentinel.wire import relay_probe

TUNNEL_BYTES: Final = HIGH_WATER - CHUNK
"""A tunnel stops reading replies at this size. With more, its client's transport would stop reading requests."""
TOTAL_BYTES: Final = 64 * 1024 * 1024
"""Above this many in all tunnels, each reads only one chunk at a time."""
FIRST_BYTES_S: Final = 1.0
WARN_S: Final = 60.0
"""Without a local port or a file descriptor, every new client fails. That is logged this often."""
FAILED_S: Final = 1.0
"""It also fails the probes for this long, or until a client is connected. One failure is too short for a switchover."""
UNPROBED_S, USED_S = 1.5, 60.0
"""Each sentinel probes once a second. A pool of connections may be idle for a while."""
SWEEP_S: Final = 1.0
"""How often to look for clients that have disconnected while their request is held back."""


class _Callbacks(NamedTuple):
    """A `Handler`."""

    received: Callable[[bytes], None]
    ended: Callable[[], None]
    drained: Callable[[], None]
    lost: Callable[[str], None]


@define(eq=False)
class Tunnel:
    """One client, and its connection to the server."""

    _all: Tunnels
    _client: SocketTransport
    accepted_at_s: float = Factory(trio.current_time)
    _server: SocketTransport | None = None
    _dialing: Dialing | None = None
    _request: bytes = b""
    """Read, but not forwarded yet: there is no connection to the server, or the relay holds requests back."""
    _size: int = 0
    """Bytes of replies that the client's kernel has not taken yet ..."""
    _held: int = 0
    """... and how many of them await a barrier."""
    _is_server_gone: bool = False
    _may_be_probe: bool = True
    _flight: bytes | None = b""
    """The incomplete records of a TLS handshake; None once the client has sent anything else."""

    @property
    def is_remote(self) -> bool:
        """Whether the client is on another host."""
        return self._client.remote_host != self._client.local_host and not is_loopback(self._client.remote_host)

    def start(self) -> Handler:
        """The handler of the client's connection."""
        return _Callbacks(self._forward, self._client_ended, self._flow, self.close)

    def count_as_client(self) -> None:
        """It is no probe. One that stays silent is connected too, so that the server's limits apply to it."""
        if self._may_be_probe:
            self._may_be_probe = False
            self._all.add(self)

    def connect(self, reactor: Reactor, port: int) -> None:
        """Open the connection to the server."""
        self._dialing = reactor.dial((self._client.local_host, port), self._connected, on_failed=self._not_connected)

    def _not_connected(self, reason: str) -> None:
        assert self._dialing is not None
        if not self._dialing.refused:  # else the server is down, and the sentinels see that themselves
            self._all.failed_at_s = trio.current_time()
        if self.accepted_at_s >= self._all.warn_at_s:
            self._all.warn_at_s = self.accepted_at_s + WARN_S
            self._all.warn(f"The relay cannot connect a client to the server: {reason}")
        self.close()

    def _connected(self, server: Transport) -> Handler:
        assert isinstance(server, SocketTransport)
        self._server, self._dialing = server, None
        self._all.failed_at_s = -math.inf
        self.resume()
        return _Callbacks(self._hold, self._server_ended, self.resume, self._server_ended)

    # ------------------------------------------------------------ requests

    def _forward(self, data: bytes) -> None:
        if self._flight is not None:
            self._begin(self._flight + data)
        elif self._server is not None and not self._all.holds_requests:
            self._send(self._server, data)
        else:
            self._hold_back(data)

    def _begin(self, data: bytes) -> None:
        """The client has sent no command yet."""
        if self._may_be_probe and data == relay_probe.REQUEST:
            self._client.send(self._all.answer(self))
            self.close()
        elif (flight := read_flight(data)) is None:
            self._flight = data
        else:
            self._flight = None if flight.is_last else b""
            self._hold_back(data)
            if flight.has_handshake:
                self._all.queue_handshake(self)
            self.count_as_client()
            self.resume()

    def _hold_back(self, data: bytes) -> None:
        self._request += data
        self._client.pause()

    def _send(self, server: SocketTransport, data: bytes) -> None:
        server.send(data)
        if server.unsent:
            self._client.pause()

    def resume(self) -> None:
        """Forward requests again, if that is possible."""
        is_held = self._all.holds_requests or self in self._all.handshakes.queued
        if self._server is not None and not (is_held or self._server.unsent):
            request, self._request = self._request, b""
            self._client.resume()
            self._send(self._server, request)

    def close_if_abandoned(self) -> None:
        """A client that has timed out sends its request again, and its BRPOP would take a job that is never read."""
        if self._request and self._client.is_ended_by_peer():
            self.close()

    def _client_ended(self) -> None:
        """The server must learn it now, or an abandoned BLPOP would take a job. The client may still read, so the
        tunnel stays open until the server closes it. No request is pending: reading pauses while one is."""
        if self._server is None:
            self.close()
        else:
            self._server.send_eof()

    # ------------------------------------------------------------ replies

    def _hold(self, data: bytes) -> None:
        if self._keep(data) or len(data) == CHUNK:
            self._fill()

    def _keep(self, data: bytes) -> bool:
        """Add replies to those that await a barrier. Returns whether a limit is reached."""
        counters, size = self._all.counters, len(data)
        self._all.hold(self, data)
        self._held += size
        self._size += size
        counters.buffered_bytes += size
        return self._size >= TUNNEL_BYTES or counters.buffered_bytes > TOTAL_BYTES

    def release(self, replies: bytes) -> None:
        """Send replies that a barrier has confirmed."""
        self._held -= len(replies)
        self._client.send(replies)
        self._flow()
        if self._is_server_gone and not self._held:
            self.close()

    def _flow(self) -> None:
        """The client's kernel has taken replies, which may make room for more."""
        if self._server is not None:
            size = self._held + self._client.unsent
            self._all.counters.buffered_bytes += size - self._size
            self._size = size
            if self._server.paused:
                self._fill()

    def _fill(self) -> None:
        """Read all that there is room for, and pause if none is left. A large reply then needs few barriers, and its
        parts need no copy."""
        assert self._server is not None
        counters, room = self._all.counters, TUNNEL_BYTES - self._size
        if 0 < room <= TOTAL_BYTES - counters.buffered_bytes and (data := self._server.take(room)):
            self._keep(data)
        if self._size >= TUNNEL_BYTES or (self._size > 0 and counters.buffered_bytes > TOTAL_BYTES):
            self._server.pause()
        elif self._server.paused:
            self._server.resume()

    def _server_ended(self, reason: str = "") -> None:
        """Its last replies are still delivered, as after QUIT."""
        self._is_server_gone = True
        assert self._server is not None
        self._server.close(flush=False)
        if not self._held:
            self.close()

    def close(self, reason: str = "") -> None:
        """Close both connections. Released replies are still sent, and held ones are dropped."""
        self._all.forget(self)
        self._all.counters.buffered_bytes -= self._size
        self._client.close()
        if self._dialing is not None:
            self._dialing.close()
        if self._server is not None:
            self._server.close(flush=False)
        self._server, self._size, self._may_be_probe = None, 0, False


@define(eq=False)
class Tunnels:
    """All clients of one relay."""

    _reactor: EagerReactor
    _server_port: int
    counters: Counters
    answer_probe: Callable[[], bytes]
    warn: Callable[[str], None]
    warn_at_s: float = 0.0
    failed_at_s: float = -math.inf
    """When the relay failed to connect a client to the server, if it has connected none since."""
    holds_requests: bool = False
    """Whether requests are held back. The term decides that anew at each check."""
    waiting: dict[Tunnel, None] = Factory(dict)
    """Clients that are not connected to the server yet, the oldest first."""
    arrived: trio.lowlevel.ParkingLot = Factory(trio.lowlevel.ParkingLot)
    """Woken when a client has to wait."""
    handshakes: Handshakes[Tunnel] = Factory(Handshakes)
    _open: dict[Tunnel, None] = Factory(dict)
    _send_barrier: Callable[[], None] | None = None
    _is_admitting: bool = False
    _held: dict[Tunnel, list[bytes]] = Factory(dict)
    """Replies for the next barrier."""
    _covered: dict[Tunnel, list[bytes]] | None = None
    """Replies for the barrier in flight; None if there is none."""
    _sent_at_s: float = 0.0
    _sweep_at_s: float = 0.0
    _served: Tunnel | None = None
    """The last client that got a reply since the last probe."""
    _used_at_s: float = -math.inf
    _probed_at_s: float = -math.inf
    """When a client and a sentinel on another host were last seen."""
    _idle: trio.lowlevel.ParkingLot = Factory(trio.lowlevel.ParkingLot)

    def accept(self, client: Transport) -> Handler:
        """The handler of a new connection."""
        assert isinstance(client, SocketTransport)
        tunnel = Tunnel(self, client)
        if is_loopback(client.local_host) and not is_loopback(client.remote_host):
            tunnel.close()  # forwarded by NAT. The server would take it for a local client
        self._reactor.call_later(tunnel.count_as_client, FIRST_BYTES_S)
        return tunnel.start()

    def answer(self, probe: Tunnel) -> bytes:
        """The reply to a probe. The sentinel on this host learns whether only clients pass the firewall."""
        now_s, reply, served = trio.current_time(), self.answer_probe(), self._served
        self._served = None
        reply = relay_probe.DENIED if now_s - self.failed_at_s < FAILED_S else reply
        self._used_at_s = now_s if served is not None and served.is_remote else self._used_at_s
        self._probed_at_s = now_s if probe.is_remote else self._probed_at_s
        has_only_clients = now_s - self._probed_at_s > UNPROBED_S and now_s - self._used_at_s <= USED_S
        return relay_probe.IN_USE if reply == relay_probe.USABLE and has_only_clients else reply

    def add(self, tunnel: Tunnel) -> None:
        """Connect a client to the server, or let it wait."""
        self.counters.connections += 1
        self.counters.clients += 1
        self.waiting[tunnel] = None
        if not self._is_admitting or self.holds_requests:
            self.arrived.unpark_all()
        elif tunnel not in self.handshakes.queued:
            self._admit(tunnel)

    def _admit(self, tunnel: Tunnel) -> None:
        del self.waiting[tunnel]
        self._open[tunnel] = None
        tunnel.connect(self._reactor, self._server_port)

    def queue_handshake(self, tunnel: Tunnel) -> None:
        """Hold its request back until the server has room for it, unless it continues a step that has begun."""
        if tunnel not in self.handshakes.begun:
            self.handshakes.queued[tunnel] = None
            self._reactor.defer(self._begin_handshakes)

    def _begin_handshakes(self) -> None:
        for tunnel in self.handshakes.begin() if self._is_admitting and not self.holds_requests else ():
            tunnel.close_if_abandoned()
            if tunnel in self.waiting:
                self._admit(tunnel)
            else:
                tunnel.resume()

    def _end_handshake(self, tunnel: Tunnel) -> None:
        if self.handshakes.end(tunnel):
            self._reactor.defer(self._begin_handshakes)

    def forget(self, tunnel: Tunnel) -> None:
        """It is closed."""
        self.counters.clients -= tunnel in self.waiting or tunnel in self._open
        for tunnels in (self.waiting, self._open, self._held):
            tunnels.pop(tunnel, None)
        self._end_handshake(tunnel)

    # ------------------------------------------------------------ barriers

    @property
    def is_admitting(self) -> bool:
        """Whether a barrier has been confirmed since `open`."""
        return self._is_admitting

    def open(self, send_barrier: Callable[[], None]) -> None:
        """Use a new barrier connection. Clients are connected once its first barrier is confirmed, so an isolated
        master gets no further requests."""
        assert not self._open, "a barrier covers only connections that were opened after its own"
        self._send_barrier = send_barrier
        self._begin_barrier()

    def hold(self, tunnel: Tunnel, data: bytes) -> None:
        """Keep a reply for the next barrier. That waits for the sockets that are ready, so that it covers more."""
        if not self._held and self._covered is None:
            self._reactor.when_idle(self._begin_planned)
        self._served = tunnel
        self._held.setdefault(tunnel, []).append(data)

    def _begin_planned(self) -> None:
        if self._held and self._covered is None:
            self._begin_barrier()
        elif self._covered is None:
            self._idle.unpark_all()

    def _begin_barrier(self) -> None:
        assert self._send_barrier is not None
        self._covered, self._held, self._sent_at_s = self._held, {}, self._reactor.stopwatch_s()
        self._send_barrier()

    def confirmed(self) -> None:
        """The barrier in flight is confirmed."""
        assert self._covered is not None
        covered, self._covered = self._covered, None
        self.counters.note_barrier(self._reactor.stopwatch_s() - self._sent_at_s)
        if self._held or self._idle:
            self._reactor.when_idle(self._begin_planned)
        for tunnel, replies in covered.items():
            if tunnel in self._open:
                tunnel.release(b"".join(replies))
        for tunnel in covered.keys() & self.handshakes.begun.keys() if self.handshakes.begun else ():
            self._end_handshake(tunnel)
        if not self._is_admitting:
            self._is_admitting = True
            self._resume()

    def disconnect(self) -> int:
        """The barrier connection has ended. Close all that depend on it, and return how many."""
        tunnels, covered = tuple(self._open), self._covered or {}
        self.counters.dropped += sum(one in covered or one in self._held for one in tunnels)
        for tunnel in tunnels:
            tunnel.close()
        self._send_barrier = self._covered = None
        self._is_admitting = self.holds_requests = False
        return len(tunnels)

    # ------------------------------------------------------------ holding back requests

    def hold_requests(self, *, holds: bool) -> None:
        """Hold requests back, or forward them again. The term calls this at each check."""
        if (self.holds_requests and not holds) or trio.current_time() >= self._sweep_at_s:
            self._sweep_at_s = trio.current_time() + SWEEP_S
            for tunnel in (*self._open, *self.waiting) if self.holds_requests else tuple(self.handshakes.queued):
                tunnel.close_if_abandoned()
        if holds != self.holds_requests:
            self.holds_requests = holds
            self._resume()
        self.handshakes.expire()
        self._begin_handshakes()

    async def wait_answered(self) -> None:
        """Return once the requests that were forwarded have been answered. The server answers them before it answers
        a later barrier, unless they block."""
        for _ in range(2):  # the first barrier may have been sent before the last request
            if self._covered is None and self._send_barrier is not None:
                self._begin_barrier()
            await self._idle.park()

    def _resume(self) -> None:
        if self._is_admitting and not self.holds_requests:
            for tunnel in tuple(self._open):
                tunnel.resume()
            for tunnel in [one for one in self.waiting if one not in self.handshakes.queued]:
                self._admit(tunnel)
            self._begin_handshakes()
