"""Who gets a place when there are as many clients as may be connected.

1. A client that must log in has `LOGIN_MS` for it. When too many clients have not logged in, or all places are taken,
   the one that has waited longest is closed for the next newcomer. So unauthenticated clients never lock out clients
   that know a password.
2. Where no authentication is required, or all places belong to authenticated clients, newcomers are refused as by
   redis-sentinel, except those from this host and from the hosts of known peers: an idle client is closed for them. So
   peers can vote, and an operator can look for the reason, no matter who else is connected.
3. Such a host takes at most `FEW` places from others: anybody may claim to be a peer. Then its own clients are closed.
4. When new links to servers and peers leave fewer places than there are clients, idle clients are closed.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import islice
from typing import TYPE_CHECKING, Final

from attrs import Factory, define

from trio_sentinel.model.values import Millis

if TYPE_CHECKING:  # a cycle of types only: the registry passes the sessions in
    from trio_sentinel.runtime.clients.session import Session

LOGIN_MS: Final = 60_000
LOGIN_SHARE: Final = 4
"""One of this many places may be taken by clients that must log in and have not."""
MIN_LOGINS: Final = 16
FEW: Final = 16
COMPARED: Final = 64
"""How many clients of a host are compared to find an idle one; newcomers may be many."""
CLOSED_AT_ONCE: Final = 64


@define(eq=False, repr=False)
class ClientSlots:
    """Knows where the clients come from, and chooses whose place a newcomer gets."""

    _by_host: dict[str, dict[Session, None]] = Factory(dict)
    """Those that have been connected longest come first."""
    _waiting: dict[Session, Millis] = Factory(dict)
    """Clients that must log in and have not, and since when; the one that has waited longest comes first."""

    def enter(self, client: Session) -> None:
        """`client` has connected."""
        self._by_host.setdefault(client.host, {})[client] = None

    def leave(self, client: Session) -> None:
        """`client` is gone."""
        self._waiting.pop(client, None)
        same = self._by_host.get(client.host, {})
        same.pop(client, None)
        if not same:
            self._by_host.pop(client.host, None)

    def must_log_in(self, client: Session, now_ms: Millis) -> None:
        """The time of `client` for a login begins."""
        self._waiting[client] = now_ms

    def need_not_log_in(self, client: Session) -> None:
        """`client` has logged in, or no longer needs a login."""
        self._waiting.pop(client, None)

    def close_late(self, now_ms: Millis) -> None:
        """Close the clients whose time for a login is over."""
        while self._waiting:
            client, since_ms = next(iter(self._waiting.items()))
            if now_ms - since_ms < LOGIN_MS:
                return
            client.close(flush=False)

    def find(self, host: str, taken: int, capacity: int, matters: Callable[[], bool]) -> bool:
        """Whether there is a place for a newcomer from `host`; another client may have been closed for it.

        `matters` says whether `host` is this one or that of a peer.
        """
        is_full = taken >= capacity
        if self._waiting and (is_full or len(self._waiting) >= max(MIN_LOGINS, capacity // LOGIN_SHARE)):
            next(iter(self._waiting)).close(flush=False)
            return True
        if not is_full:
            return True
        if not matters():
            return False
        same = self._by_host.get(host, {})
        if len(same) < FEW:
            self._close_least()
        else:
            min(islice(same, COMPARED), key=_worth).close(flush=False)
        return True

    def give_back(self, number: int) -> None:
        """Close this many clients, but not more than `CLOSED_AT_ONCE`."""
        for _ in range(min(number, CLOSED_AT_ONCE)):
            if self._waiting:
                next(iter(self._waiting)).close(flush=False)
            else:
                self._close_least()

    def _close_least(self) -> None:
        """Close an idle client of the host that has most. Where all have as many, a sentinel must not lose its place to
        clients that say nothing."""
        most = max(map(len, self._by_host.values()))
        clients = (client for same in self._by_host.values() if len(same) == most for client in same)
        min(islice(clients, COMPARED), key=_worth).close(flush=False)


def _worth(client: Session) -> tuple[bool, bool, Millis]:
    """Lowest for a client that never asked anything, then for the one silent for longest; highest for subscribers."""
    return client.subscriptions > 0, client.commands_run > 0, client.active_at_ms
