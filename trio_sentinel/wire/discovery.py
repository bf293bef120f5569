"""What the discovery port shows: each master as one server, at its relay's address
(docs/decisions/0025-discovery-port.md).

No address on that port may lead a client around the relay. One that cannot be translated is therefore left out.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import asdict, replace

from trio_sentinel.model import events
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Address, Kind, Subject
from trio_sentinel.model.views import MasterView, PeerView
from trio_sentinel.wire import answers
from trio_sentinel.wire.fields import READ_REPLICAS
from trio_sentinel.wire.notifications import notifications_of

HIDDEN: Final = 0
"""In place of a port that is not known."""
NO_RELAY: Final = "This master is durable, but its relay's port is not in the table [relay] of sentinel.toml"


class Discovery(Struct, frozen=True, eq=False):
    """Translates the addresses in the replies and events of one sentinel."""

    _state: SentinelState

    def port_of(self, master: Master) -> int:
        """Where the clients of `master` write, or `HIDDEN`."""
        host, port = master.current_address
        return self._server_port(master.name, self._state.announced_host(host), port)

    def is_direct(self, master: Master) -> bool:
        """Whether it is shown as on the first port, because it neither has a relay nor needs one."""
        return self.port_of(master) == master.current_address.port

    def master_fields(self, view: MasterView, replicas: Iterable[Address]) -> answers.Fields:
        """The description of a master that has a relay. Only ``follow_master`` knows the field with its `replicas`,
        and never writes to them."""
        shown = replace(view, port=self._server_port(view.name, view.host, view.port), replicas=0)
        others = ",".join(str(one) for one in replicas if one != view.address)
        return [*answers.master_fields(shown), (READ_REPLICAS, others)]

    def peers(self, views: Iterable[PeerView]) -> list[PeerView]:
        """The other sentinels at their own discovery ports."""
        return [replace(one, port=port) for one in views if (port := self._peer_port(one.host, one.port)) != HIDDEN]

    def payloads(self, event: events.Event) -> Iterator[str | None]:
        """One for each notification of `event`; None if it is not published on this port."""
        shown = self._event(event)
        subject = shown.replica if isinstance(shown, events.PromotionPublished) else getattr(shown, "subject", None)
        for notification in notifications_of(shown):
            about = notification.about or subject
            ports = () if about is None else (about.port, about.master_port)
            if isinstance(shown, events.PeerMoved):
                yield None if HIDDEN in (*ports, shown.address.port) else notification.payload
            elif isinstance(shown, events.MasterSwitched) and notification.about is None:
                yield None if shown.new.port == HIDDEN else notification.payload
            else:
                yield None if HIDDEN in ports else notification.payload

    def _event(self, event: events.Event) -> events.Event:
        changes: dict[str, Any] = {
            name: self._subject(value) for name, value in asdict(event).items() if isinstance(value, Subject)
        }
        if isinstance(event, events.MasterSwitched):
            name, old, new = event.subject.name, event.old, event.new
            changes["old"] = old._replace(port=self._server_port(name, event.announced_old_host, old.port))
            changes["new"] = new._replace(port=self._server_port(name, event.announced_new_host, new.port))
            changes["replica_subjects"] = tuple(map(self._subject, event.replica_subjects))
        elif isinstance(event, events.PeerMoved):
            changes["address"] = event.address._replace(port=self._peer_port(event.announced_host, event.address.port))
        return replace(event, **changes)

    def _subject(self, one: Subject) -> Subject:
        is_peer = one.kind is Kind.PEER
        port = self._peer_port(one.host, one.port) if is_peer else self._server_port(one.master, one.host, one.port)
        return replace(
            one,
            name=str(Address(one.host, port)) if one.kind is Kind.REPLICA else one.name,
            port=port,
            master_port=self._server_port(one.master, one.master_host, one.master_port),
        )

    def _server_port(self, master: str, host: str, port: int) -> int:
        extras = self._state.extras
        return extras.relay.port_of(master, Address(host, port)) or (HIDDEN if extras.confirmations(master) else port)

    def _peer_port(self, host: str, port: int) -> int:
        return self._state.extras.relay.discovery_port_of(Address(host, port), self._state.own_port) or HIDDEN
