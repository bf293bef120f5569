"""What ends an outage: the next step for an operator while clients have no master to write to.

A command that can lose data is offered only where a majority of the sentinels is present and nothing else helps. Where
no command helps, or none is needed, the step says so.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model.data.ranking import rank
from trio_sentinel.model.decide import rescue
from trio_sentinel.model.diagnosis import votes
from trio_sentinel.model.diagnosis.members import shown
from trio_sentinel.model.diagnosis.reasons import Code, Reason, listed
from trio_sentinel.model.diagnosis.wording import Step
from trio_sentinel.model.operator import reach
from trio_sentinel.model.operator.override_kinds import Drain, Pause
from trio_sentinel.model.operator.overrides import drain_of, in_force
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Role

AND: Final = " && "
"""Joins the commands of an outage that has several causes."""
TEMPORARY: Final = frozenset(
    code.value
    for code in (
        Code.AWAITS_DATA,
        Code.ITS_TURN,
        Code.OTHER_ELECTIONS,
        Code.RECENT_ATTEMPT,
        Code.STUCK_LEADER,
        Code.TILT,
        Code.VOTED_FOR_ANOTHER,
    )
)
"""These blockers end without an operator."""
NO_REPLICA: Final = frozenset(
    code.value
    for code in (Code.NO_REPLICA, Code.NO_GOOD_REPLICA, Code.MISSING_REPLICA, Code.DIVERGED, Code.UNPROMOTABLE)
)
NO_ELECTION: Final = frozenset(
    code.value for code in (Code.NO_MAJORITY, Code.NO_QUORUM, Code.QUORUM_TOO_HIGH, Code.NO_MORE_EPOCHS, Code.DISK)
)


class NextStep(Struct, frozen=True):
    """What to do, and the shell command that does it. Both are empty if there is no outage."""

    text: str = ""
    command: str = ""


NO_OUTAGE: Final = NextStep()


def step(row: Step, **fields: object) -> NextStep:
    """The step of a row. Names come from users and servers, so they are quoted for the shell."""
    quoted = {name: shlex.quote(str(value)) for name, value in fields.items()}
    return NextStep(row.text.format_map(fields), row.command.format_map(quoted))


def next_step(s: Situation, master: Master, blockers: Sequence[Reason], problems: Sequence[Reason]) -> NextStep:
    """The step for `master`, given what blocks its failover and what else is wrong with it."""
    if not master.s_down:
        return next(_while_up(s, master, problems), NO_OUTAGE)
    return next(_while_down(s, master, [one for one in blockers if one.code not in TEMPORARY]), step(Step.WAIT))


def check_elsewhere(s: Situation, master: Master) -> NextStep:
    """The only step of a sentinel that reaches no majority."""
    present = reach.reachable(s, master)
    others = [shown(s.state, peer.address) for run_id, peer in master.peers.items() if run_id not in present]
    return step(Step.CHECK_ELSEWHERE, sentinels=listed(others))


def _while_up(s: Situation, master: Master, problems: Sequence[Reason]) -> Iterator[NextStep]:
    """A master can answer PING and still reject writes."""
    codes = {one.code for one in problems}
    if Code.LOADING.value in codes:
        yield step(Step.WAIT_FOR_LOAD)
    if Code.WRITERS_PAUSED.value in codes and master.failover is None:
        yield _at_master(Step.UNPAUSE, s, master)
    if Code.NOT_WRITABLE.value in codes:
        yield from _start_server(Step.START_REPLICA, s, master)
        yield step(Step.REPAIR_REPLICA, master=master.name)


def _while_down(s: Situation, master: Master, blockers: Sequence[Reason]) -> Iterator[NextStep]:
    """The possible steps, best first; none if the sentinels need no help."""
    codes, observed = {one.code for one in blockers}, s.server(master)
    if observed.refuses_login and observed.command.open and blockers:
        yield _at_sentinel(Step.SET_PASSWORD, s, master)
    if observed.loading and observed.command.open and Code.PAUSED.value in codes:
        yield step(Step.WAIT_FOR_LOAD)  # it may be a restore, which a failover would undo
    missing = [shown(s.state, peer.address) for peer in master.peers.values() if votes.is_missing(s, peer)]
    if master.voters - len(missing) < master.votes_needed and missing:
        yield step(Step.START_SENTINELS, sentinels=listed(missing))
    if not blockers:
        return
    if lower := next((one.fields["majority"] for one in blockers if "majority" in one.fields), None):
        yield _at_sentinel(Step.LOWER_QUORUM, s, master, quorum=lower)
    if Code.NOT_AGREED.value in codes:
        yield step(Step.CHECK_NETWORK, address=shown(s.state, master.address))
    if codes.isdisjoint(NO_ELECTION):
        repair = list(_get_a_replica(s, master, codes))
        if repair or codes.isdisjoint(NO_REPLICA):
            yield from _joined([*repair, *_resume(s, master)])
    if master.role is Role.REPLICA and not master.replicas and not observed.master_link_up and observed.command.open:
        yield _at_master(Step.DETACH, s, master, leader=observed.leader)
    if not observed.command.open or observed.foreign:
        yield step(Step.START_MASTER, address=shown(s.state, master.address), service=_service(s, master))
    yield step(Step.REPAIR_MASTER, address=shown(s.state, master.address), service=_service(s, master))


def _joined(steps: Sequence[NextStep]) -> Iterator[NextStep]:
    if steps:
        yield NextStep(". ".join(one.text for one in steps), AND.join(one.command for one in steps))


def _get_a_replica(s: Situation, master: Master, codes: set[str]) -> Iterator[NextStep]:
    """The command that makes a failover possible when no replica is eligible, if there is one."""
    if codes.isdisjoint(NO_REPLICA):
        return
    if (drain := _drain_in_the_way(s, master)) is not None:
        yield step(Step.RETURN, machine=drain.machine)
    elif Code.MISSING_REPLICA.value in codes and (start := next(_start_server(Step.START_WITNESS, s, master), None)):
        yield start
    elif rescue.is_needed(s, master):
        yield step(Step.RESCUE, master=master.name)


def _drain_in_the_way(s: Situation, master: Master) -> Drain | None:
    """The drain of the replica that would be promoted if nothing were drained."""
    others = {what: known for what, known in s.state.standing.items() if not isinstance(what, Drain)}
    if len(others) == len(s.state.standing):
        return None
    undrained = replace(s, state=replace(s.state, standing=others))
    best = rank(undrained, master).best or rescue.best(undrained, master)
    known = None if best is None else drain_of(s, best)
    return known.order.what if known is not None and isinstance(known.order.what, Drain) else None


def _resume(s: Situation, master: Master) -> Iterator[NextStep]:
    if in_force(s, Pause()) is not None:
        yield step(Step.RESUME_ALL)
    elif in_force(s, Pause(master=master.name)) is not None:
        yield step(Step.RESUME, master=master.name)


def _start_server(row: Step, s: Situation, master: Master) -> Iterator[NextStep]:
    """A step for each server that is down, with the master last."""
    down = [replica.address for replica in master.replicas.values() if replica.s_down]
    if master.s_down and not s.server(master).command.open:
        down.append(master.address)
    for address in down:
        yield step(row, address=shown(s.state, address), service=_service(s, master), master=master.name)


def _service(s: Situation, master: Master) -> str:
    """The usual name of the servers' systemd unit. Those that ``init`` installs have one of their own."""
    infos = [s.server(master, address).info_text for address in (master.address, *master.replicas)]
    if any(b"config_file:/var/lib/trio-sentinel-server/" in info for info in infos):
        return f"trio-sentinel-server@{master.name}"
    return "valkey-server" if any(b"valkey_version:" in info for info in infos) else "redis-server"


def _at_master(row: Step, s: Situation, master: Master, **fields: object) -> NextStep:
    return step(row, host=s.state.named_host(master.address.host), port=master.address.port, **fields)


def _at_sentinel(row: Step, s: Situation, master: Master, **fields: object) -> NextStep:
    settings = s.state.settings
    host = settings.announced_ip or s.server(master).local_host or "127.0.0.1"
    return step(row, host=host, port=settings.announce_port or s.state.own_port, master=master.name, **fields)
