"""The description of a client in CLIENT LIST, CLIENT INFO, ACL LOG and the log.

A list of thousands of clients is written in slices, with pauses between them (`Throttle.delay`). So only the client
that asked for it waits. Clients that disconnect meanwhile are left out.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final

from msgspec import Struct, field

from trio_sentinel.model.effects import Announce
from trio_sentinel.model.events import CommandRun
from trio_sentinel.model.values import Origin
from trio_sentinel.runtime.clients.outbox import Reply
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.wire import resp
from trio_sentinel.wire.resp import decode

Filter = Callable[["Session"], bool]

SLICE_S: Final = 0.001
CLIENTS_AT_ONCE: Final = 8  # lines to write before the clock is read again
CONNECTION_COST: Final = 7 * 1024  # bytes of memory for an idle client, measured (docs/performance.md)


def flags_of(session: Session) -> str:
    """The letters of ``flags``."""
    letters = ""
    if session.subscriptions:
        letters += "P"
    if session.tracking is not None:
        letters += "tB" if b"bcast" in session.tracking.modes else "t"
    if session.closing:
        letters += "c"
    if session.transport.local_host == "":
        letters += "U"
    if session.no_evict:
        letters += "e"
    return letters or "N"


def client_summary(session: Session) -> str:
    """A client's addresses, name and user, for a line of the log."""
    return (
        f"id={session.id} addr={session.transport.remote} laddr={session.transport.local} fd=0 "
        f"name={decode(session.name)} user={session.user_name} "
        f"lib-name={decode(session.lib_name)} lib-ver={decode(session.lib_ver)}"
    )


def origin_of(session: Session, reason: str = "") -> Origin:
    """Who sends a request over this connection."""
    return Origin(user=session.user_name, name=decode(session.name), address=session.transport.remote, reason=reason)


def note_change(session: Session, what: str) -> None:
    """Tell the log and the journal what a client changed, where the model does not know of it."""
    session.context.publisher.publish(Announce(CommandRun(what=what, origin=origin_of(session)), None))


def line_of(session: Session) -> bytes:
    """One line of CLIENT LIST.

    There are no transactions and no buffers of a fixed size here, so ``multi-mem``, ``qbuf-free``, ``rbs``, ``rbp`` and
    ``obl`` are 0. ``fd`` is 0 as well: a client cannot use it.
    """
    now_ms = session.context.model.now_ms()
    held = session.context.publisher.subscriptions(session)
    unsent = session.output_bytes
    return resp.encode(
        f"id={session.id} addr={session.transport.remote} laddr={session.transport.local} fd=0 "
        f"name={decode(session.name)} age={(now_ms - session.connected_at_ms) // 1000} "
        f"idle={(now_ms - session.active_at_ms) // 1000} flags={flags_of(session)} capa= db=0 "
        f"sub={len(held.channels)} psub={len(held.patterns)} ssub=0 multi=-1 watch=0 "
        f"qbuf={session.reader.unread} qbuf-free=0 argv-mem={session.held_words} multi-mem=0 rbs=0 rbp=0 obl=0 "
        f"oll={len(session.outbox.slots)} omem={unsent} tot-mem={CONNECTION_COST + session.memory} "
        f"events={'rw' if unsent else 'r'} cmd={session.last_command or 'NULL'} "
        f"user={session.user_name} "
        f"redir={-1 if session.tracking is None else session.tracking.redirect} resp={session.proto} "
        f"lib-name={decode(session.lib_name)} lib-ver={decode(session.lib_ver)} "
        f"tot-net-in={session.net_input} tot-net-out={session.net_output} tot-cmds={session.commands_run}"
    )


def listed(asking: Session, fits: Filter) -> Reply:
    """CLIENT LIST of all clients that match `fits`: the reply when one slice is enough, else its slot."""
    listing = _Listing(asking, fits, deque(asking.context.clients))
    if listing.write():
        return listing.reply()
    return asking.wait_for(listing.go_on, lambda reply, slot: asking.fill(slot, reply))


class _Listing(Struct, eq=False):
    """A list that is being written. Its lines count as output of the client that asked, so the output limits hold."""

    asking: Session
    fits: Filter
    left: deque[Session]
    _lines: list[bytes] = field(default_factory=list)
    _size: int = 0
    _took_s: float = 0.0

    def write(self) -> bool:
        """Write one slice. Returns whether it was the last one."""
        clock_s = self.asking.context.throttle.cpu_s
        began_s = clock_s()
        while self.left:
            for _ in range(min(CLIENTS_AT_ONCE, len(self.left))):
                self._write_line(self.left.popleft())
            self._took_s = clock_s() - began_s
            if self._took_s >= SLICE_S:
                break
        return not self.left

    def _write_line(self, client: Session) -> None:
        if client.gone or not self.fits(client):
            return
        line = line_of(client) + b"\n"
        self._lines.append(line)
        self._size += len(line)
        self.asking.outbox.size += len(line)

    def go_on(self, then: Callable[[bytes], None]) -> None:
        """Write the other slices, with pauses between them, and call `then` with the reply."""

        def again() -> None:
            if self.asking.gone:
                return
            if self.write():
                then(self.reply())
            else:
                self.go_on(then)

        self.asking.context.throttle.delay(again, self._took_s)

    def reply(self) -> bytes:
        """The whole list. Its bytes are no longer counted here, because writing the reply counts them."""
        self.asking.outbox.size -= self._size
        return resp.verbatim(b"".join(self._lines), self.asking.proto)
