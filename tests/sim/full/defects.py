"""Mistakes planted into the runtime, which only the full simulation can find."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import attrs
import pytest
from msgspec.structs import replace

from tests.sim.properties.defects.planting import CRASHES, DISKS, FAILOVERS, TORN, short_run
from trio_sentinel.model.effects import AskPeer
from trio_sentinel.model.inputs import ConfigSaved
from trio_sentinel.model.situation import MANY_MASTERS
from trio_sentinel.model.snapshot import Snapshot
from trio_sentinel.runtime.clients import session
from trio_sentinel.runtime.clients.known_answers import KnownAnswer, KnownAnswers
from trio_sentinel.runtime.config_writer import ConfigWriter
from trio_sentinel.runtime.links import hello_batcher, link
from trio_sentinel.runtime.links.link import CommandConnection
from trio_sentinel.runtime.links.manager import LinkManager
from trio_sentinel.runtime.publisher import EventPublisher
from trio_sentinel.runtime.sockets.transport import SocketTransport
from trio_sentinel.sim.full.cluster import ExtraOptions
from trio_sentinel.sim.full.disk import VirtualDisk
from trio_sentinel.sim.full.sentinel import DaemonSentinel
from trio_sentinel.sim.search.options import Options
from trio_sentinel.wire import conf, server_commands
from trio_sentinel.wire.conf.in_place import Step, Truncate, Write
from trio_sentinel.wire.replies import Reply, ReplyReader

Patch = pytest.MonkeyPatch


SLOW = (*FAILOVERS, ("slow disk", 15), ("operator set", 6))
SHAKY = (("operator failover", 6), ("failing disk", 8), ("crash sentinel", 8))
EXTRA = ExtraOptions(fragmented=True)
IN_PLACE = ExtraOptions(in_place=True)
CALM = (("priorities", 1),)


def small(
    seed: int, weights: tuple[tuple[str, int], ...], pause_ms: int = 1500, many_masters: int = MANY_MASTERS
) -> Options:
    """Options for runs in which such a mistake shows soon."""
    return short_run(
        seed, weights, faults_ms=15_000, stable_ms=8000, write_ms=500, pause_ms=pause_ms, many_masters=many_masters
    )


@attrs.frozen
class RuntimeDefect:
    """A planted mistake, what may find it (properties or an exception), and the options of its runs."""

    plant: Callable[[Patch], None]
    found_by: tuple[str, ...]
    weights: tuple[tuple[str, int], ...] = FAILOVERS
    pause_ms: int = 1500
    seeds: int = 20
    """How many seeds may be needed."""
    extra: ExtraOptions = EXTRA
    many_masters: int = MANY_MASTERS
    """See ``Options``."""


def says_saved_too_early(patch: Patch) -> None:
    """The config writer reports a save when it begins."""
    save = ConfigWriter._save

    async def planted(self: ConfigWriter) -> None:
        self._hear(ConfigSaved(self._wanted))
        await save(self)

    patch.setattr(ConfigWriter, "_save", planted)


def newest_is_reported_saved(patch: Patch) -> None:
    """Changes that were made during a save are reported as saved with it."""

    async def save(self: ConfigWriter) -> None:
        await self._store.save(self._engine.snapshot())
        self._saved = self._wanted
        self._hear(ConfigSaved(self._wanted))

    patch.setattr(ConfigWriter, "_save", save)


def _forgets(patch: Patch, forget: Callable[[Snapshot], Snapshot]) -> None:
    write = conf.Rewriter.rewrite

    def rewrite(self: conf.Rewriter, old: bytes, configuration: Any, snapshot: Snapshot, **more: Any) -> bytes:
        return write(self, old, configuration, forget(snapshot), **more)

    patch.setattr(conf.Rewriter, "rewrite", rewrite)


def file_is_trusted_at_the_start(patch: Patch) -> None:
    """A start uses a file that a power failure may still undo."""
    patch.setattr(DaemonSentinel, "settle", lambda self: True)


def file_is_renamed_before_it_is_synced(patch: Patch) -> None:
    """The file is renamed before it is synced, so a power failure may leave a part of it."""
    patch.setattr(VirtualDisk, "sync", lambda self, path: None)


def file_is_overwritten_without_a_journal(patch: Patch) -> None:
    """A file that no rename can replace is emptied, and written anew."""

    def steps(present: bytes, content: bytes) -> tuple[Step, ...]:
        return Truncate(0), Write(0, content), Truncate(len(content))

    patch.setattr("trio_sentinel.sim.full.disk.steps_to_write", steps)


def file_without_votes(patch: Patch) -> None:
    """The file has no epochs of votes."""

    def forget(snapshot: Snapshot) -> Snapshot:
        masters = tuple(replace(master, leader_epoch=0) for master in snapshot.masters)
        return replace(snapshot, masters=masters)

    _forgets(patch, forget)


def file_without_new_address(patch: Patch) -> None:
    """The file keeps the address of the first master."""
    first: dict[str, Any] = {}

    def forget(snapshot: Snapshot) -> Snapshot:
        masters = tuple(
            replace(master, address=first.setdefault(master.name, master.address)) for master in snapshot.masters
        )
        return replace(snapshot, masters=masters)

    _forgets(patch, forget)


def replies_kept_too_long(patch: Patch) -> None:
    """Answers are given again although something has happened since."""

    def find(self: KnownAnswers, proto: int, chunk: bytes, version: int) -> KnownAnswer | None:
        self._version = version
        return self._known.get((proto, chunk))

    patch.setattr(KnownAnswers, "find", find)


def rest_of_a_partial_write_is_lost(patch: Patch) -> None:
    """Bytes that the kernel does not accept at once are never sent."""

    def send(self: SocketTransport, data: bytes) -> None:
        if not self.closing and not self.closed and data:
            try:
                self._sock.send(data)
            except OSError as error:
                self._break(str(error))

    patch.setattr(SocketTransport, "send", send)


def room_is_not_waited_for(patch: Patch) -> None:
    """The poller is not asked when the kernel accepts more bytes."""
    rewatch = SocketTransport._rewatch

    def planted(self: SocketTransport) -> None:
        unsent, self.unsent = self.unsent, 0
        rewatch(self)
        self.unsent = unsent

    patch.setattr(SocketTransport, "_rewatch", planted)


def half_a_reply_is_thrown_away(patch: Patch) -> None:
    """The first part of a reply that arrives in two parts is lost."""

    class Forgetful(ReplyReader):
        def feed(self, data: bytes) -> list[Reply]:
            replies = super().feed(data)
            super().__init__()
            return replies

    patch.setattr(link, "ReplyReader", Forgetful)


def one_reply_too_few_expected(patch: Patch) -> None:
    """One reply too few is expected for the transaction of a promotion."""
    promote = server_commands.promote

    def short(renamed: Any, **options: bool) -> server_commands.Order:
        order = promote(renamed, **options)
        return server_commands.Order(order.data, order.expected[1:])

    patch.setattr(server_commands, "promote", short)


def every_answer_is_a_vote(patch: Patch) -> None:
    """Every answer of a peer counts as a down report and a vote."""
    answer = CommandConnection._answer

    def wrong(self: CommandConnection, expected: Any, reply: Any) -> None:
        if isinstance(expected, AskPeer) and isinstance(reply, list) and len(reply) == 3:
            reply = [1, str(expected.candidate or "*").encode(), expected.epoch]
        answer(self, expected, reply)

    patch.setattr(CommandConnection, "_answer", wrong)


def notifications_have_the_wrong_text(patch: Patch) -> None:
    """The text of +switch-master is reversed."""
    deliver = EventPublisher._await_delivery

    def planted(self: EventPublisher, notification: Any) -> None:
        if notification.channel == "+switch-master":
            notification = replace(notification, payload=notification.payload[::-1])
        deliver(self, notification)

    patch.setattr(EventPublisher, "_await_delivery", planted)


def delayed_answer_never_leaves(patch: Patch) -> None:
    """An answer that waited for the disk is never sent."""
    patch.setattr(session.Session, "fill", lambda self, slot, reply: None)


def last_command_is_lost(patch: Patch) -> None:
    """A command that is sent in the turn in which its connection is closed is lost."""
    close = CommandConnection.close

    def planted(self: CommandConnection) -> None:
        self._orders.clear()
        close(self)

    patch.setattr(CommandConnection, "close", planted)


def hellos_are_read_too_late(patch: Patch) -> None:
    """Hellos that are read together wait for ten seconds, nobody reads them before the model judges who said them, and
    their connection seems to be dead."""
    patch.setattr(hello_batcher, "PARTS", 100)
    patch.setattr(LinkManager, "read_now", lambda self, link: None)


RUNTIME_DEFECTS: dict[str, RuntimeDefect] = {
    "hellos are read too late": RuntimeDefect(hellos_are_read_too_late, ("unread",), CALM, many_masters=1),
    "a save is reported when it begins": RuntimeDefect(says_saved_too_early, ("1", "4", "15"), CRASHES),
    "changes made during a save are reported as saved": RuntimeDefect(newest_is_reported_saved, ("1", "4", "15"), SLOW),
    "a start uses a file that may not be on the disk": RuntimeDefect(
        file_is_trusted_at_the_start, ("1", "4", "15", "20"), SHAKY, 300, seeds=30
    ),
    "the file is renamed before it is synced": RuntimeDefect(
        file_is_renamed_before_it_is_synced, ("1", "4", "20", "21", "22", "ConfigError"), TORN, 500
    ),
    "the file is overwritten without a journal": RuntimeDefect(
        file_is_overwritten_without_a_journal,
        ("1", "4", "15", "20", "21", "22", "ConfigError"),
        TORN,
        500,
        extra=IN_PLACE,
    ),
    "the rest of a partial write waits for ever": RuntimeDefect(room_is_not_waited_for, ("29", "30", "31", "32")),
    "votes are not in the file": RuntimeDefect(file_without_votes, ("4",), CRASHES),
    "the promoted address is not in the file": RuntimeDefect(file_without_new_address, ("15",)),
    "replies are cached for ever": RuntimeDefect(replies_kept_too_long, ("reply",)),
    "the rest of a partial write is lost": RuntimeDefect(rest_of_a_partial_write_is_lost, ("framing", "ProtocolError")),
    "the first part of a reply is lost": RuntimeDefect(half_a_reply_is_thrown_away, ("framing",)),
    "one reply too few is expected": RuntimeDefect(one_reply_too_few_expected, ("framing",)),
    "every answer of a peer counts as a vote": RuntimeDefect(every_answer_is_a_vote, ("7", "12", "29"), DISKS),
    "notifications have the wrong text": RuntimeDefect(notifications_have_the_wrong_text, ("notifications",)),
    "a delayed answer never leaves": RuntimeDefect(delayed_answer_never_leaves, ("29", "30", "31", "32")),
    "the last command before a connection is closed is lost": RuntimeDefect(
        last_command_is_lost, ("writers",), (("operator forgets handover", 5), ("kill server", 1))
    ),
}
