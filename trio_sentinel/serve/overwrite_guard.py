"""Keeps a server from copying a master whose data does not descend from its own (``model/records/provenance.py``).

A server gets a master in three ways. The sentinels check before they attach it (``model/servers/overwrites.py``). This
module checks at its start, and whenever it may reconnect by itself. An operator's REPLICAOF is not checked.

A replica reconnects without asking, so the check races with the master's ``repl-diskless-sync-delay``. Until the master
has passed it, the files are therefore pinned (``pinned_files.py``).
"""

from __future__ import annotations

import re
import time
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, NamedTuple, NoReturn

import trio
from attrs import Factory, define
from msgspec.structs import replace

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import FOUND_SERVER, WRONG_LOGIN, NoAnswer, open_connection
from trio_sentinel.interfaces import Log
from trio_sentinel.model.records.provenance import Conflict, Provenance, ProvenanceNote, conflict
from trio_sentinel.model.records.title import TITLE_SETTING, Stage, Title
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve import control_files, provenance
from trio_sentinel.serve.checkpoints import keys_in
from trio_sentinel.serve.data_files import SIGNAL_FILE, awaits_rewrite, exists, saved_data, uses_aof
from trio_sentinel.serve.own_server import OwnServer, Session
from trio_sentinel.serve.pinned_files import Pins
from trio_sentinel.serve.provenance import Claim, Former
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.barrier import is_denial
from trio_sentinel.wire.fields import Fields, fields_of, info_fields, number
from trio_sentinel.wire.replies import ErrorText

POLL_S: Final = 0.5
"""The interval between two looks at the own server. A master that has just started sends no snapshot for a second."""
RACE_POLL_S: Final = 0.1
"""The same without a link. Until the master accepts one, each look opens a connection, as TCP retries too slowly."""
RECHECK_S: Final = 1.0
"""A master that has answered is asked again after this time. That doubles up to `LONGEST_RECHECK_S` with a link."""
LONGEST_RECHECK_S: Final = 60.0
SILENT_S: Final = 3
"""A link without a byte for this long may lead to a host that is gone. The sentinels' hellos come every 2 s."""
START_CHECK_S: Final = 0.5
"""How long a start waits for the master's answer. After that, the server starts with pinned files."""
REJECTED_S: Final = 10.0
"""The pause after the server has rejected a change of its title."""
CANNOT_GUARD: Final = "Cannot keep a master with other data from overwriting this server"


class Report(NamedTuple):
    """The answer of a master."""

    provenance: Provenance | None = None
    replids: tuple[str, ...] = ()
    """Its replication ID and the one before. Empty if it has not let `serve` read its provenance."""


async def ask_master(master: Address, access: Access, on_accepted: Callable[[], None] = lambda: None) -> Report | None:
    """None if it does not answer, or is too busy to. One connection shows that the provenance and the IDs are of the
    same process."""
    try:
        async with open_connection(
            master, access, resp3=False, longest=FOUND_SERVER, on_accepted=on_accepted
        ) as connection:
            text, settings = await connection.ask_all([["INFO"], ["CONFIG", "GET", TITLE_SETTING]])
    except NoAnswer as error:
        return Report() if error.reason.code in WRONG_LOGIN else None
    errors = [one.text for one in (text, settings) if isinstance(one, ErrorText)]
    if errors or not isinstance(text, str):
        return Report() if any(map(is_denial, errors)) else None
    info = info_fields(text)
    if info.get("master_port") == "0" and info.get("loading") == "0" and not keys_in(info):
        return None  # a rebuilt server that awaits an election: it sends no snapshot, and has no data to compare yet
    started_at_s = number(info, "server_time_usec") // 10**6 - number(info, "uptime_in_seconds")
    note = Title.of(fields_of(settings)).of_process(started_at_s).provenance
    replids = (str(info.get("master_replid")), str(info.get("master_replid2")))
    return Report(note.value if note is not None else None, replids)


@define(eq=False)
class _Source:
    """The master of the own server, and the probes of it."""

    address: Address
    is_allowed: bool
    """Whether a conflict is accepted. It is right after a command: sentinels check first, and operators decide."""
    is_flowing: bool = False
    """Whether the link was up and not silent at the last look."""
    has_answered: bool = False
    report: Report | None = None
    """Its last answer, until that is handled."""
    own_replid: str | None = None
    is_copied_unchecked: bool = False
    """Whether the server's own replication ID has changed since the master's last answer."""
    probe_at_s: float = 0.0
    gap_s: float = RECHECK_S
    _accepted: set[trio.lowlevel.Task] = Factory(set)
    """The probes that have a connection, and wait for the master's process."""

    @property
    def is_racing(self) -> bool:
        """Whether the server may connect at any moment to a process that has not been checked."""
        return not (self.is_flowing or self.has_answered)

    @property
    def is_changing(self) -> bool:
        """Whether the server may get other data at any moment, or has only just got it."""
        return not self.is_flowing or self.gap_s <= 2 * RECHECK_S

    def note_link(self, info: Fields) -> None:
        before, self.own_replid = self.own_replid, str(info.get("master_replid"))
        self.is_copied_unchecked |= before not in (None, self.own_replid) and not self.is_allowed
        is_flowing = info.get("master_link_status") == "up" and number(info, "master_last_io_seconds_ago") < SILENT_S
        if is_flowing != self.is_flowing:
            self.is_flowing, self.has_answered, self.probe_at_s, self.gap_s = is_flowing, False, 0.0, RECHECK_S

    def take_turn(self, now_s: float) -> bool:
        """Whether to send another probe now."""
        if now_s < self.probe_at_s and not self.is_racing:
            return False
        self.probe_at_s = now_s + self.gap_s
        self.gap_s = min(2 * self.gap_s, LONGEST_RECHECK_S) if self.is_flowing else RECHECK_S
        return True

    async def probe(self, access: Access) -> None:
        """A second connection gets no answer sooner than one that was accepted. But each costs the master a TLS
        handshake, even after its timeout, so ten a second would keep an overloaded master from ever catching up."""
        if self._accepted:
            return
        task = trio.lowlevel.current_task()
        try:
            report = await ask_master(self.address, access, partial(self._accepted.add, task))
        finally:
            self._accepted.discard(task)
        if report is None:
            self.has_answered = self.is_allowed = False
        else:
            self.has_answered, self.report = True, report


class OverwriteGuard:
    """The provenance of one process of the server, and the checks of its masters."""

    def __init__(self, conf: ServerConf, access: Access, log: Log, is_rescued: Callable[[], Awaitable[bool]]) -> None:
        """`is_rescued` asks the sentinels whether a rescue has made this server the master."""
        self._is_rescued, self._was_rescued = is_rescued, False
        self._conf, self._access, self._log = conf, access, log
        self._claim = Claim(stored=None, reported=None)
        self._former: Former | None = None
        self._is_unsaved = False
        self._replid: str | None = None
        """The server's replication ID at the last look."""
        self._source: _Source | None = None
        self._unchecked: Address | None = None
        """A master that `serve` itself is giving the server, although it has not answered."""
        self._pins = Pins(conf, log)

    @property
    def is_needed(self) -> bool:
        """A server without an append-only file loses its data at a restart anyway, so a provenance would only block."""
        return self._conf.appendonly and self._conf.here.port > 0

    def note(self, started_at_s: int) -> ProvenanceNote | None:
        """For the title of the server."""
        return None if self._claim.reported is None else ProvenanceNote(started_at_s, self._claim.reported)

    async def before_start(self, master: Address | None) -> Address | None:
        """Returns the master with which the server may start: `master`, or the address of a detached server."""
        conf, has_keys = self._conf, saved_data(self._conf).any
        await self._pins.settle()
        self._claim = Claim(stored=control_files.take_provenance(conf), reported=None)
        self._former, self._replid, self._was_rescued = None, None, False
        claim = provenance.starting(
            self._claim.stored,
            has_files=uses_aof(conf),
            has_keys=has_keys,
            is_master=master is None,
            is_forced=master is None and exists(conf, SIGNAL_FILE),
            now_us=time.time_ns() // 1000,
        )
        await self._store(claim)
        if master is None or detach_address.is_mark(master) or not has_keys:
            return master
        if (checked := await self.checked(master)) == master:
            self._source, self._unchecked = _Source(master, is_allowed=False), None
        return checked

    async def checked(self, master: Address) -> Address:
        """What `serve` itself may give the server: `master`, or else the address of a detached server."""
        report = None
        with trio.move_on_after(START_CHECK_S):
            report = await ask_master(master, self._access)
        if report is None:
            self._unchecked = master
            await self._pins.pin()
        elif (found := conflict(self._claim.reported, report.provenance)) is not None:
            self._log(Level.WARNING, _why_detached(master, found))
            return detach_address.UNASSIGNED
        elif not self._claim.is_master:
            await self._store(provenance.attached(self._claim, master, report.provenance))
        return master

    async def run(self, server: OwnServer) -> None:
        """A duty. It runs until cancelled."""

        async def talk(session: Session) -> NoReturn:
            while True:
                if (info := await session.info("replication")) is not None:
                    await self._publish(server, session, await self._look(session, info, probes))
                await trio.sleep(RACE_POLL_S if self._source is not None and self._source.is_changing else POLL_S)

        async with trio.open_nursery() as probes:
            await server.keep_connected(talk, pause_s=RACE_POLL_S, most_pause_s=POLL_S, problem=CANNOT_GUARD)

    async def _look(self, session: Session, info: Fields, nursery: trio.Nursery) -> Claim:
        address = Address(str(info.get("master_host", "")), number(info, "master_port"))
        if (address if address.port else None) != (self._source and self._source.address):
            is_checked, self._unchecked = address != self._unchecked, None
            if is_checked:
                await (self._pins.keep() if self._source and self._source.is_copied_unchecked else self._pins.release())
            self._source = _Source(address, is_allowed=is_checked) if address.port else None
        self._was_rescued &= info.get("role") == "master"
        claim = provenance.following(self._claim, address, has_received=self._has_received(info))
        if info.get("role") == "master":
            if not claim.is_master:
                nursery.start_soon(self._ask_for_rescue)
            elif self._was_rescued and not provenance.is_replacement(claim):
                return provenance.rescued(claim, time.time_ns() // 1000)
            has_copied, now_us = number(info, "second_repl_offset") > 1, time.time_ns() // 1000
            return provenance.as_master(claim, has_copied=has_copied, is_followed=_is_followed(info), now_us=now_us)
        claim = provenance.as_replica(claim, has_copied=info.get("repl_backlog_active") == "1")
        if (source := self._source) is None:
            return claim
        source.note_link(info)
        report, source.report = source.report, None
        if report is not None:
            source.is_copied_unchecked = False
            return await self._judge(session, info, source, report, claim)
        if source.take_turn(trio.current_time()) and not await _is_importing(session):
            if source.is_racing:
                await self._pins.pin()
            nursery.start_soon(source.probe, self._access)
        return claim

    def _has_received(self, info: Fields) -> bool:
        """Whether the server has had a link since the last look. A promotion keeps the last ID as the second one."""
        before, self._replid = self._replid, str(info.get("master_replid"))
        stream = info.get("master_replid2" if info.get("role") == "master" else "master_replid")
        return info.get("master_link_status") == "up" or before not in (None, stream)

    async def _ask_for_rescue(self) -> None:
        self._was_rescued = await self._is_rescued()

    async def _judge(self, session: Session, info: Fields, source: _Source, report: Report, claim: Claim) -> Claim:
        """Act on a master's answer."""
        found, replid = conflict(claim.reported, report.provenance), info.get("master_replid")
        if found is None or source.is_allowed:
            await self._pins.release()
        elif replid in report.replids:  # it has that master's stream already
            await self._pins.keep()
        else:
            await self._refuse(session, source, found)
        has_copied = info.get("master_link_status") == "up" and report.replids[:1] == (replid,)
        source.is_allowed &= found is not None and not has_copied  # a command excuses one conflict, and no later one
        if has_copied:
            return provenance.linked(claim, report.provenance)
        return claim if found else provenance.attached(claim, source.address, report.provenance)

    async def _refuse(self, session: Session, source: _Source, found: Conflict) -> None:
        """Detach the server, unless it has nothing left to lose. A server that is loading rejects the command, and is
        looked at again after the next probe."""
        mark = detach_address.UNASSIGNED
        if await _is_empty(session):
            await self._pins.keep()
            source.is_allowed = True
        elif not isinstance(await session.ask("REPLICAOF", mark.host, str(mark.port)), ErrorText):
            # It can finish a copy between any two commands, and a master takes a new replication ID for its first
            # replica. So only answers from after the detach show whose data the server has.
            own, master = await session.info("replication"), await ask_master(source.address, self._access)
            if own is None or master is None or not master.replids or own.get("master_replid") in master.replids:
                await self._pins.keep()
            else:
                self._log(Level.WARNING, _why_detached(source.address, found))

    async def _publish(self, server: OwnServer, session: Session, claim: Claim) -> None:
        """The title comes first. Without it no replica takes this provenance, so the record must not insist on it.
        It is compared at each look, because a sentinel may write back a title that it had read before the note."""
        note = None if claim.reported is None else ProvenanceNote(server.started_at_s, claim.reported)
        try:
            await session.change_title(lambda title: replace(title, provenance=note))
        except PermissionError as error:
            if (claim.reported, claim.stored) != (self._claim.reported, self._claim.stored):
                if is_denial(str(error)):
                    server.warn(CANNOT_GUARD, error)
                    await self._store(Claim(stored=None, reported=None))
                    await trio.sleep(REJECTED_S)
                return
        await self._store(claim)

    async def _store(self, claim: Claim) -> None:
        """A failed save is retried at each look. A stale record would make the server look like an older copy."""
        before, self._claim = self._claim, claim
        if claim.stored != before.stored or self._former is not None or self._is_unsaved:
            try:
                await trio.to_thread.run_sync(self._save, before, claim)
                self._is_unsaved = False
            except OSError as error:
                if not self._is_unsaved:
                    self._log(Level.WARNING, f"Cannot record where the server's data comes from: {error}")
                self._is_unsaved = True

    def _save(self, before: Claim, claim: Claim) -> None:
        recorded, extent = self._former, control_files.look(self._conf).extent
        self._former = provenance.former_of(recorded, before, claim, extent, awaits_rewrite=awaits_rewrite(self._conf))
        if (claim.stored, self._former) != (before.stored, recorded) or self._is_unsaved:
            control_files.save_provenance(self._conf, claim.stored, self._former)


async def _is_empty(session: Session) -> bool:
    info = await session.info()
    return info is not None and info.get("loading") != "1" and not keys_in(info)


async def _is_importing(session: Session) -> bool:
    """The source of an import is another deployment, which must not get this one's password."""
    migration = Title.of(fields_of(await session.ask("CONFIG", "GET", TITLE_SETTING))).migration
    return migration is not None and migration.stage in (Stage.COPYING, Stage.CUTOVER)


def _is_followed(info: Fields) -> bool:
    """Whether a replica has recently acknowledged some of this master's stream."""
    replicas = (str(line) for name, line in info.items() if name.startswith("slave") and name[5:].isdecimal())
    lags = (re.search(r",lag=([0-9]+)", one) for one in replicas if "state=online" in one and ",offset=0," not in one)
    return any(lag is None or int(lag[1]) <= provenance.FOLLOWING_LAG_S for lag in lags)


def _why_detached(master: Address, found: Conflict) -> str:
    return (
        f"The data of the master {master} {found.value}. This server stays detached and keeps its own. "
        "To give up the master's data, send this server SAVE, and restore its dump.rdb on the master (docs/backup.md). "
        "That replaces the data of all servers, so first compare the other detached ones. Then restart each of them. "
        f"To erase this server instead, send it REPLICAOF {master.host} {master.port}"
    )
