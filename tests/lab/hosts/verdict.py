"""The verdict on a run: which acknowledged writes are lost, who had them, and for how long nobody took writes."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import partial
from itertools import combinations, pairwise

from attrs import frozen

from tests.lab.harness.writer import Write
from tests.lab.hosts.records import Records, ServerLook
from tests.lab.hosts.site import Change

RETURN_S = 3.0
"""Replicas wait for longer than this before they copy a master that was restarted: time to promote one of them."""
LATE_S = 0.5
SILENCE_S = 1.0
ORDERED_S = 5.0
"""A new master that comes so soon after an order of an operator was ordered."""


@frozen
class Loss:
    """Acknowledged writes that were lost in the same moment."""

    at: float
    numbers: tuple[int, ...]
    confirmed: int
    """For how many of them WAIT said that a replica had them."""
    how: str
    holders: dict[str, str]
    """Each server that had them then, and in what state it was."""
    avoidable: bool
    """Whether a usable replica had them."""
    reached_s: float = 0.0
    """For how long a majority of sentinels reached the replaced master that took them."""


@frozen
class Gap:
    """A time in which no write was acknowledged by a master that lasts."""

    begun_at: float
    ended_at: float
    possible_s: float
    """The longest time in it during which a majority of sentinels and a server with data reached each other."""


@frozen
class Verdict:
    """What became of the writes."""

    master: str | None
    """The master for all at the end."""
    acknowledged: int
    losses: tuple[Loss, ...]
    gaps: tuple[Gap, ...]
    """The longest ones, by the time during which a master was possible."""


def judge(records: Records, master: str | None) -> Verdict:
    """The verdict, when all faults are over. `master` is the one that all agree on."""
    line = Line(records, master)
    return Verdict(master, len(records.writes), tuple(_losses(records, line)), tuple(_gaps(records, line)))


class Line:
    """Who was the master when: the one of the newest configuration that any sentinel had."""

    def __init__(self, records: Records, last: str | None) -> None:
        self.since: list[float] = []
        self.masters: list[str] = []
        newest, teller = -1, ""
        for look in records.sentinels:
            # A leader has the new epoch a moment before it names the new master.
            if look.epoch > newest or (look.epoch == newest and look.sentinel == teller):
                newest, teller = look.epoch, look.sentinel
                self._append(look.at, look.master)
        if last is not None:
            self._append(records.sentinels[-1].at, last)

    def _append(self, at: float, master: str) -> None:
        if not self.masters or self.masters[-1] != master:
            self.since.append(at)
            self.masters.append(master)

    def at(self, moment: float) -> str:
        """The master then."""
        return self.masters[max(0, bisect_right(self.since, moment) - 1)]

    def names(self, server: str, moment: float) -> bool:
        """Whether this server was the master then. A client may hear of a new one before we do."""
        return server in (self.at(moment), self.at(moment + LATE_S))

    def replaced_at(self, server: str, moment: float) -> float:
        """When the successor of `server` came that was the master at `moment`."""
        return self.since[max(0, bisect_right(self.since, moment) - 1)]


# ---------------------------------------------------------------- lost writes


def _losses(records: Records, line: Line) -> Iterator[Loss]:
    last = line.masters[-1]
    final = next((look for look in reversed(records.servers) if look.server == last and look.run_id), None)
    lost = sorted((each for each in records.writes if final is None or not final.has(each.number)), key=_time)
    replaced: dict[tuple[float, str], list[Write]] = defaultdict(list)
    for each in lost:
        if not line.names(each.server, each.at):
            replaced[line.replaced_at(each.server, each.at), each.server].append(each)
    for (at, server), writes in replaced.items():
        end = max(each.at for each in writes)
        reached_s = _longest(records, at, end, partial(_usable, records, server))
        how = f"{server} took them up to {end - at:.1f} s after {line.at(at)} had replaced it"
        how += f", while a majority of sentinels reached it for {reached_s:.1f} s"
        yield _loss(at, writes, how, {}, False, reached_s)
    yield from _lost_on_the_way(records, line, [each for each in lost if line.names(each.server, each.at)])


def _lost_on_the_way(records: Records, line: Line, lost: list[Write]) -> Iterator[Loss]:
    """Writes that the master had, and a later one had not. If a promotion brought them back, the last loss counts."""
    after: ServerLook | None = None
    for look in reversed(records.servers):
        if not look.run_id or look.server != line.at(look.asked_at):
            continue
        if after is not None:
            gone = [each for each in lost if each.at > look.asked_at or look.has(each.number)]
            if gone:
                numbers = {each.number for each in gone}
                lost = [each for each in lost if each.number not in numbers]
                yield from _explain(records, line, look, after, gone)
        after = look
    if lost:
        yield _loss(_time(lost[-1]), lost, "nobody saw how", {}, False)


def _explain(records: Records, line: Line, before: ServerLook, look: ServerLook, gone: list[Write]) -> Iterator[Loss]:
    """Why the master of `look` has not what the master had `before`, and who had it."""
    begun_at = at = _decided_at(records, look)
    ordered = False
    if before.server != look.server:
        ordered = any(0 <= at - order < ORDERED_S for order in records.orders)
        how = f"{look.server} became the master without them" + (", by order of an operator" if ordered else "")
    elif before.run_id != look.run_id:
        how = f"the master {look.server} was restarted without them"
        at += RETURN_S
    else:
        how = f"the master {look.server} copied the data of {look.follows or 'another server'}"
    latest = _latest_looks(records, at)
    states = {name: _state(records, latest[name], at) for name in latest if name != look.server}
    if before.server in states:
        states[before.server] = OLD_MASTER
    groups: dict[tuple[tuple[str, str], ...], list[Write]] = defaultdict(list)
    for each in gone:
        groups[tuple((name, states[name]) for name in states if latest[name].has(each.number))].append(each)
    for holders, writes in groups.items():
        usable = any(state == USABLE for _, state in holders)
        yield _loss(begun_at, writes, how, dict(holders), usable and not ordered)


def _decided_at(records: Records, look: ServerLook) -> float:
    """When this server turned into the master that `look` shows: the first look at this run of it in this role."""
    at = look.asked_at
    for each in reversed(records.servers):
        if each.server == look.server and each.asked_at <= look.asked_at and each.run_id:
            if (each.run_id, each.role) != (look.run_id, look.role):
                break
            at = each.asked_at
    return at


def _latest_looks(records: Records, at: float) -> dict[str, ServerLook]:
    """The last answer of each server before `at`."""
    return {look.server: look for look in records.servers if look.run_id and look.at <= at}


USABLE, OLD_MASTER = "a usable replica", "the old master"


def _state(records: Records, look: ServerLook, at: float) -> str:
    """What a server was good for when another one became the master. `look` is the last one at it."""
    if look.role == "master":
        return OLD_MASTER
    past = [change for change in records.changes if change.at <= at]
    settled = [change for change in past if change.at > at - records.settled_s]
    settled.append(past[-len(settled) - 1] if len(past) > len(settled) else past[0])
    if any(f"server {look.server}" not in change.running for change in settled):
        return "a replica that was dead or frozen"
    if not all(_majority_reaches(change, records.voters, look.server) for change in settled):
        return "a replica that no majority of sentinels reached"
    return USABLE


def _loss(
    at: float, writes: list[Write], how: str, holders: dict[str, str], avoidable: bool, reached_s: float = 0.0
) -> Loss:
    numbers = tuple(each.number for each in writes)
    return Loss(at, numbers, sum(bool(each.replicas) for each in writes), how, holders, avoidable, reached_s)


def _time(write: Write) -> float:
    return write.at


# ---------------------------------------------------------------- time without a master


def _majority_reaches(change: Change, voters: tuple[str, ...], server: str) -> bool:
    """Whether enough sentinels run that reach each other and the host of `server`."""
    near = [each for each in voters if f"sentinel {each}" in change.running and (each, server) not in change.cut]
    need = len(voters) // 2 + 1
    return any(all(pair not in change.cut for pair in combinations(group, 2)) for group in combinations(near, need))


def _usable(records: Records, server: str, moment: float) -> bool:
    """Whether this server ran then, and a majority of sentinels could give it orders."""
    change = _change_at(records, moment)
    return f"server {server}" in change.running and _majority_reaches(change, records.voters, server)


def _longest(records: Records, begin: float, end: float, holds: Callable[[float], bool]) -> float:
    """The longest time between `begin` and `end` during which this was true."""
    seen = (each.at for each in (*records.changes, *records.servers) if begin < each.at < end)
    longest = since = 0.0
    for one, other in pairwise(sorted((begin, end, *seen))):
        since = since + other - one if holds(one) else 0.0
        longest = max(longest, since)
    return longest


def _gaps(records: Records, line: Line) -> list[Gap]:
    """The three worst times without a write that counts."""
    looks = {host: [look for look in records.servers if look.server == host and look.run_id] for host in records.hosts}

    def possible(moment: float) -> bool:
        for host, told in looks.items():
            latest = bisect_right(told, moment, key=lambda look: look.at) - 1
            if latest >= 0 and told[latest].written and _usable(records, host, moment):
                return True
        return False

    times = sorted(each.at for each in records.writes if _counts(records, line, each))
    silences = [(one, other) for one, other in pairwise(times) if other - one > SILENCE_S]
    gaps = [Gap(one, other, _longest(records, one, other, possible)) for one, other in silences]
    return sorted(gaps, key=lambda gap: -gap.possible_s)[:3]


def _counts(records: Records, line: Line, write: Write) -> bool:
    """Whether it was taken by the present master, on the side of the majority."""
    if not line.names(write.server, write.at):
        return False
    change = _change_at(records, write.at)
    near = [host for host in records.voters if (host, write.server) not in change.cut]
    return len(near) > len(records.voters) // 2


def _change_at(records: Records, at: float) -> Change:
    return records.changes[max(0, bisect_right(records.changes, at, key=lambda change: change.at) - 1)]
