"""Saves the diverged writes of a server, and then demotes it (docs/loss-reports.md).

1. The fence is CLIENT PAUSE WRITE with a timeout. No setting changes, so CONFIG REWRITE has nothing to persist, and if
   this sentinel dies or the task is cancelled, the server ends the pause by itself.
2. PSYNC from the fork returns the lost commands, or a snapshot if the backlog does not reach back that far. The last
   commands are kept too if that may be too large. A replica without a link refuses PSYNC, so it is made a master while
   it is paused.
3. Sentinels need no lock. A reader appears in INFO as a replica with port 0, and each sentinel waits until there is
   none before it sends REPLICAOF.
4. Whatever fails, the server is demoted by the deadline, unless the model's decision no longer stands.
5. A demotion closes the other sentinels' connections, so that no outdated command arrives. This task reconnects, so it
   checks on each connection that the server has not been detached or promoted.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final, Protocol

import trio
from attrs import Factory, define, field
from msgspec.structs import replace

from trio_sentinel.interfaces import Log, Model
from trio_sentinel.model.effects import Repoint
from trio_sentinel.model.inputs import SalvageEnded
from trio_sentinel.model.records.ledger import Point
from trio_sentinel.model.records.loss import SalvagePlan, SalvageResult
from trio_sentinel.model.servers.data import salvage
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.values import Address, InfoReading, Level, Role
from trio_sentinel.reports.salvage import FILE_NAMES, SalvageRecord
from trio_sentinel.runtime.links.conversation import Conversation, ConversationError
from trio_sentinel.wire import marker, readings, server_commands
from trio_sentinel.wire.replication_stream import Count, first_command
from trio_sentinel.wire.replies import ErrorReply

ANSWER_S: Final = 2.0
"""How long a server may take to accept the demotion after the deadline. Then the model retries it."""
POLL_S: Final = 0.02
READER_S: Final = 0.2
ATTEMPTS: Final = 5
"""Each other sentinel that begins a salvage closes our connection once."""
BATCH_BYTES: Final = 1024 * 1024
SNAPSHOT_BYTES_PER_S: Final = 64 * 1024 * 1024
"""A server saves and sends about this much of its memory in a second ..."""
MEMORY_PER_SNAPSHOT: Final = 3
"""... and usually uses at most this many times the size of its snapshot. No snapshot is refused because of these."""
MAX_LINE: Final = 1024
UNPAUSE: Final = ("CLIENT", "UNPAUSE")
OUTDATED: Final = "the master failed or was replaced during the salvage"
_DATABASE: Final = re.compile(rb"\r\ndb([0-9]{1,9}):keys=([0-9]{1,19})")
_DATASET: Final = re.compile(rb"\r\nused_memory_dataset:([0-9]{1,19})")
_NEW_REPLID: Final = re.compile(rb"\+FULLRESYNC (\w+)")
_SNAPSHOT: Final = re.compile(rb"\$([0-9]{1,18})")


class SalvageDraft(Protocol):
    """A salvage that is being written."""

    def write(self, name: str, data: bytes) -> None:
        """Append to one of its files."""

    def commit(self) -> str:
        """Complete it; returns its path."""

    def discard(self) -> None:
        """Remove it, unless it was committed."""


class SalvageStore(Protocol):
    """Where salvages are kept. Its methods and those of its drafts are called in threads, and raise OSError."""

    def begin(self, record: SalvageRecord, size: int) -> SalvageDraft:
        """Begin a salvage of `size` bytes, if the limits allow it."""

    def room(self, record: SalvageRecord) -> int:
        """How large this salvage may be."""

    def running_counts(self, path: str) -> Iterator[Count]:
        """Count the writes of a salvaged stream in short steps. One without any is removed."""


class _Refused(Exception):
    """The server cannot be salvaged; the text says why."""


@define(eq=False, repr=False, kw_only=True)
class Salvaging:
    """One salvage, and the demotion after it."""

    model: Model
    effect: Repoint
    plan: SalvagePlan
    connect: Callable[[], Conversation]
    store: SalvageStore
    threads: trio.CapacityLimiter
    """Separate from those that save votes: the disk may hang."""
    timeout_s: float
    log: Log
    _result: SalvageResult = field(init=False, factory=SalvageResult)
    _deadline: float = field(init=False, default=0.0)
    _replid: str = field(init=False, default=Factory(lambda self: self.plan.replid, takes_self=True))
    """The server's replication ID, with the changes that this task has caused."""
    _is_taken_over: bool = field(init=False, default=False)
    _killed_clients: bool = field(init=False, default=False)
    _is_copied: bool = field(init=False, default=False)

    async def run(self) -> None:
        """Salvage and demote. The model hears the result before the demotion, and again if that does not happen."""
        self._deadline, demoted = trio.current_time() + self.timeout_s, False
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._cancel_when_outdated, nursery.cancel_scope, name="check of the decision")
            await self._try_salvage()
            with trio.move_on_at(self._deadline + ANSWER_S), suppress(ConversationError, _Refused):
                demoted = self._result.point is not None and await _retried(self._demote)
            nursery.cancel_scope.cancel()
        if demoted:
            return
        is_current = self._is_current() and not self._is_taken_over
        problem = self._result.problem or ("" if is_current or self._result.path else OUTDATED)
        self._report(replace(self._result, fenced=False, commands=None, problem=problem), unreachable=is_current)
        if self._result.fenced and not is_current:  # it may be the next master
            with trio.move_on_after(ANSWER_S), suppress(ConversationError, _Refused):
                await _retried(self._unpause)

    def _is_current(self) -> bool:
        return salvage.is_current(self.model.state, self.model.observations, self.effect.link.master, self.plan)

    async def _cancel_when_outdated(self, scope: trio.CancelScope) -> None:
        while self._is_current():  # noqa: ASYNC110 - the model has no event for this
            await trio.sleep(POLL_S)
        scope.cancel()

    def _report(self, result: SalvageResult, *, unreachable: bool = False) -> None:
        self.model.hear(SalvageEnded(self.effect.link, result, unreachable))

    @property
    def _settings(self) -> MasterSettings:
        return self.model.state.masters[self.effect.link.master].settings

    # ------------------------------------------------------------ the salvage

    async def _try_salvage(self) -> None:
        problem = f"timed out after {self.timeout_s:g} s"
        try:
            with trio.move_on_at(self._deadline):
                await _retried(self._salvage)
                return
            if self._is_copied:
                problem += (
                    ", but the copy is complete, and appears in the salvage directory once the disk has flushed it"
                )
        except OSError as error:
            problem = f"{error.filename}: {error.strerror}" if error.filename else error.strerror or str(error)
        except (ConversationError, _Refused) as error:
            problem = str(error)
        except Exception as error:  # a bug here must neither stop the sentinel nor leave two masters
            problem = f"unexpected error: {type(error).__name__}"
        if not self._result.path:
            self._result = replace(self._result, problem=problem)
            self.log(
                Level.WARNING, f"Cannot salvage {self.effect.link.address} of {self.effect.link.master}: {problem}"
            )
        self._report(self._result)

    async def _salvage(self) -> None:
        async with self.connect() as server:
            reading, text = await self._fence(server)
            fork, point = salvage.fork_of(self.plan, reading), _point(reading)
            if self._is_demoted(reading) or (fork.offset >= point.offset if fork else reading.keys == 0):
                return
            databases = await _client_databases(server, text)
            if reading.role is Role.REPLICA and not reading.master_link_up:
                await self._command(server, ("SLAVEOF", "NO", "ONE"), "slaveof")
                self._replid = readings.info(await self._command(server, ("INFO",), "info")).replid or ""
            record = SalvageRecord(
                master=self.effect.link.master.encode(errors="backslashreplace").decode(),
                server=str(self.effect.link.address),
                at=datetime.fromtimestamp(self.model.wall_ms() / 1000, UTC),
                kind="stream",
                replid=point.replid,
                fork_offset=None if fork is None else fork.offset,
                offset=point.offset,
                databases=databases,
                removed_keys=reading.removed_keys,
                is_precaution=fork is None,
                is_fork_estimated=self.plan.is_fork_estimated,
            )
            await self._copy_most(server, record, fork, reading, text)
            self._report(self._result)  # while we still count as a reader, so that it has not been demoted yet

    async def _copy_most(
        self, server: Conversation, record: SalvageRecord, fork: Point | None, reading: InfoReading, info: bytes
    ) -> None:
        """Copy everything after the fork, or else the end of the backlog. Only the attempt shows whether a snapshot
        fits, and one that times out leaves no time. So if it is in doubt, the backlog is read while it is saved."""
        room, end = await self._in_thread(self.store.room, record), record.offset or 0
        tail = Point(record.replid, max(reading.backlog_from or 0, end - room))
        if fork is None or reading.backlog_from is None or not fork.offset < tail.offset < end:
            await server.send(_psync(fork))
            await self._copy(server, record, fork)
            return
        if fork.offset >= reading.backlog_from:  # the server would send a stream that exceeds the room
            await self._copy_tail(server, record, tail)
            return
        memory = int(found[1]) if (found := _DATASET.search(info)) else 0
        is_in_doubt = memory > min(MEMORY_PER_SNAPSHOT * room, SNAPSHOT_BYTES_PER_S * self.timeout_s)
        await server.send(_psync(fork))
        if is_in_doubt:
            await self._try_tail(record, tail)
        try:
            await self._copy(server, record, fork)
        except OSError:
            if not is_in_doubt:
                await self._try_tail(record, tail)
            raise

    async def _try_tail(self, record: SalvageRecord, start: Point) -> None:
        """A connection can send only one PSYNC, so this opens another."""

        async def attempt() -> None:
            async with self.connect() as server:
                await self._info(server)
                await self._copy_tail(server, record, start)

        with suppress(OSError, ConversationError, _Refused):
            await _retried(attempt)

    async def _copy_tail(self, server: Conversation, record: SalvageRecord, start: Point) -> None:
        await server.send(_psync(start))
        await self._copy(server, replace(record, is_partial=True), start)

    async def _fence(self, server: Conversation) -> tuple[InfoReading, bytes]:
        """Pause the server's writes, and disconnect its clients so that they look for the master. Returns its INFO."""
        reading, text = await self._info(server)
        self._result = replace(self._result, point=_point(reading))
        if self._is_demoted(reading):
            return reading, text
        pause_ms = round(1000 * (self._deadline + ANSWER_S + 1 - trio.current_time()))
        self._result = replace(self._result, fenced=True)  # from now on it may be
        try:
            await self._command(server, ("CLIENT", "PAUSE", str(pause_ms), "WRITE"), "client|pause")
        except _Refused:
            self._result = replace(self._result, fenced=False)
            raise
        if not self._killed_clients:
            self._killed_clients = True
            await server.send(("CLIENT", "KILL", "TYPE", "normal"))
            await server.reply()
        reading, text = await self._info(server)
        self._result = replace(self._result, point=_point(reading))
        return reading, text

    async def _copy(self, server: Conversation, record: SalvageRecord, fork: Point | None) -> None:
        """Save the answer to `_psync`."""
        unread, self._is_copied = bytearray(), False
        answer = await _line(server, unread)
        if found := _NEW_REPLID.match(answer):  # a server that creates its backlog changes its ID
            self._replid = found[1].decode()
        if answer.startswith(b"+CONTINUE") and fork is not None:
            size = (record.offset or 0) - fork.offset
        elif answer.startswith(b"+FULLRESYNC") and (found := _SNAPSHOT.fullmatch(await _line(server, unread))):
            record, size = replace(record, kind="snapshot", is_partial=False), int(found[1])
        else:
            raise self._refusal(answer.removeprefix(b"-"), "PSYNC", "psync")
        draft = await self._in_thread(self.store.begin, record, size)
        is_aligned, copied = record.kind == "snapshot" or not (record.is_partial or record.is_fork_estimated), size
        try:
            while size:
                while len(unread) < min(size, BATCH_BYTES):
                    unread += await server.receive_bytes()
                batch = bytes(unread[:size])
                size -= len(batch)
                if not is_aligned:  # the start of the backlog, like an estimate, can be inside a command
                    at = await self._in_thread(first_command, batch)
                    batch, is_aligned = (b"", False) if at is None else (batch[at:], True)
                await self._in_thread(draft.write, FILE_NAMES[record.kind], batch)
                unread.clear()
            self._is_copied = True
            path = await self._in_thread(draft.commit)
        except BaseException as error:
            is_flushing = self._is_copied and isinstance(error, trio.Cancelled)  # its thread completes the salvage
            if not is_flushing:
                with trio.move_on_after(POLL_S, shield=True):  # the thread goes on; the demotion must not wait for it
                    await self._in_thread(draft.discard)
            raise
        self._result = replace(self._result, path=path, problem="")
        if record.kind == "stream":
            count = await self._count(path)
            self._result = replace(self._result, path=path if count.writes else "")
            if record.is_partial:  # its count is not that of the loss
                missing = (record.offset or 0) - (record.fork_offset or 0) - copied
                problem = f"the first {missing:,} bytes of the stream, which exceeded the backlog or max_mb"
                self._result = replace(self._result, problem=problem)
            else:
                self._result = replace(self._result, commands=count.writes, deletions=count.deletions)
        if self._result.path:
            self.log(Level.WARNING, f"Salvaged the diverged data of {record.server} of {record.master} to {path}")

    async def _count(self, path: str) -> Count:
        """A thread that computes without a break keeps the interpreter lock from the loop, for seconds if it also
        reads a file. So the loop starts each step, and nothing goes on counting after the deadline."""
        count, steps = Count(), self.store.running_counts(path)
        while (so_far := await self._in_thread(lambda: next(steps, None))) is not None:
            count = so_far
        return count

    async def _in_thread[T](self, work: Callable[..., T], *args: object) -> T:
        return await trio.to_thread.run_sync(work, *args, abandon_on_cancel=True, limiter=self.threads)

    # ------------------------------------------------------------ the demotion

    async def _demote(self) -> bool:
        """Send the model's REPLICAOF when no other sentinel is reading; returns whether the server obeyed."""
        async with self.connect() as server:
            while True:
                reading, _ = await self._info(server)
                if not (_has_readers(reading) and self._result.fenced) or trio.current_time() >= self._deadline:
                    break
                await trio.sleep(POLL_S)
            if not self._is_current():
                return False
            if not self._is_demoted(reading):
                order = server_commands.repoint(self.effect, self._settings.renamed)
                await server.send_bytes(order.data)
                await server.replies(len(order.expected))
            if self._result.fenced:
                await server.send(UNPAUSE)
                await server.reply()
            return self._is_demoted((await self._info(server))[0])

    async def _unpause(self) -> None:
        """The pause stays for another sentinel that has made the server a master, and is about to read it."""
        await trio.sleep(READER_S if self._is_taken_over else 0)
        async with self.connect() as server:
            reading = readings.info(await self._command(server, ("INFO",), "info"))
            if reading.run_id == self.plan.process and not (self._is_taken_over and _has_readers(reading)):
                await self._command(server, UNPAUSE, "client|unpause")

    def _is_demoted(self, reading: InfoReading) -> bool:
        follows = (reading.master_host or "").lower(), reading.master_port
        return reading.role is Role.REPLICA and follows == (self.effect.host.lower(), self.effect.port)

    # ------------------------------------------------------------ commands

    async def _info(self, server: Conversation) -> tuple[InfoReading, bytes]:
        """INFO, which also proves that this connection leads to the server as the model has seen it."""
        text = await self._command(server, ("INFO",), "info")
        reading = readings.info(text)
        if reading.run_id != self.plan.process:
            raise _Refused("a different process is now at its address")
        follows = Address(reading.master_host or "", reading.master_port or 0)
        unchanged = reading.replid == self._replid and (reading.role is Role.MASTER or follows == self.plan.follows)
        if not (unchanged or self._is_demoted(reading)):
            self._is_taken_over = True
            raise _Refused("another sentinel or an operator changed its role first")
        return reading, text

    async def _command(self, server: Conversation, words: tuple[str, ...], permission: str) -> bytes:
        await server.send(words)
        reply = await server.reply()
        if isinstance(reply, ErrorReply):
            raise self._refusal(reply.text, " ".join(words[:2]), permission)
        return reply if isinstance(reply, bytes) else b""

    def _refusal(self, error: bytes, command: str, permission: str) -> _Refused:
        if error.startswith(b"NOPERM"):
            user = self._settings.auth_user or "default"
            return _Refused(f"{command} is not permitted. On each server: ACL SETUSER {user} +{permission}")
        if error.startswith(b"NOMASTERLINK"):
            return _Refused("it was demoted first, by another sentinel or an operator")
        text = self._settings.with_usual_names(error[: readings.MAX_DENIAL].decode("ascii", "backslashreplace"))
        return _Refused(f"the server replied to {command} with: {text}")


async def _client_databases(server: Conversation, info: bytes) -> tuple[int, ...]:
    """The databases with keys other than the position marker. A script cannot read it, because EVAL is paused."""
    keys = {int(database): int(count) for database, count in _DATABASE.findall(info)}
    if 1 in (keys.get(marker.DATABASE), keys.get(0)):
        await server.send(("SELECT", str(marker.DATABASE)), ("GET", marker.KEY))
        selected, value = await server.replies(2)
        database = 0 if isinstance(selected, ErrorReply) else marker.DATABASE
        if keys.get(database) == 1 and isinstance(value, bytes) and marker.parse(value) is not None:
            del keys[database]
    return tuple(keys)


def _psync(start: Point | None) -> tuple[str, ...]:
    return ("PSYNC", "?", "-1") if start is None else ("PSYNC", start.replid, str(start.offset + 1))


def _has_readers(reading: InfoReading) -> bool:
    return any(replica.port == 0 for replica in reading.replicas)


def _point(reading: InfoReading) -> Point:
    offset = reading.written_offset if reading.role is Role.MASTER else reading.repl_offset
    return Point(reading.replid or "", offset or 0)


async def _line(server: Conversation, unread: bytearray) -> bytes:
    """The next line. A server sends empty ones while it prepares a snapshot."""
    while True:
        while b"\n" not in unread:
            if len(unread) > MAX_LINE:
                raise _Refused("the server's reply to PSYNC is malformed")
            unread += await server.receive_bytes()
        end = unread.index(b"\n") + 1
        line = bytes(unread[:end]).strip()
        del unread[:end]
        if line:
            return line
        await trio.lowlevel.checkpoint()


async def _retried[T](step: Callable[[], Awaitable[T]]) -> T:
    for _ in range(ATTEMPTS - 1):
        with suppress(ConversationError):
            return await step()
        await trio.sleep(POLL_S)
    return await step()
