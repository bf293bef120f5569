"""The states of an import, and what each option does in each of them. Pure.

The command stores nothing on its own host. A state follows from the roles of both masters, the fence of the old one,
and the note in the process titles of the new servers. docs/migrating.md has the same table.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Final, NamedTuple

from attrs import frozen

from trio_sentinel.cli.importing import servers
from trio_sentinel.model.records.title import Migration, Stage
from trio_sentinel.model.values import Address
from trio_sentinel.terminal import counted
from trio_sentinel.wire.fields import Fields


@frozen(kw_only=True)
class Facts:
    """Both deployments at one moment."""

    name: str
    new: Fields
    """The INFO of the new master."""
    keys: int
    copied: Address | None
    """The outside server that the new master replicates from."""
    note: Migration | None
    source: Address
    old: Fields
    """The INFO of the source; empty if it does not answer."""
    is_fenced: bool | None
    """None if the source does not tell."""
    problem: str = ""
    """Why the source cannot be copied, with advice."""
    is_source_gone: bool = False
    """Whether that is because it is down or has become a replica, rather than a wrong login or certificate."""

    @property
    def stage(self) -> Stage | None:
        return None if self.note is None else self.note.stage


class State(enum.StrEnum):
    """Where an import stands."""

    EMPTY = "empty"
    OCCUPIED = "occupied"
    COPYING = "copying"
    SOURCE_LOST = "source lost"
    SOURCE_MOVED = "source moved"
    SOURCE_UNRELATED = "source unrelated"
    COPY_BROKEN = "copy broken"
    CUTOVER_INTERRUPTED = "cutover interrupted"
    CUTOVER_UNVERIFIED = "cutover unverified"
    FINISHED = "finished"
    FENCE_LOST = "fence lost"
    FENCE_LIFTED = "fence lifted"
    OTHER_SOURCE = "other source"


class Action(enum.StrEnum):
    """What the command does."""

    REFUSE = "refuses"
    CONFIRM = "succeeds"
    WARN = "warns"
    COPY = "copies"
    REPLACE = "erases, copies"
    CUT_OVER = "cuts over"
    ABORT = "aborts"
    GO_BACK = "goes back"
    START_OVER = "goes back, erases, copies"

    @property
    def discards_writes(self) -> bool:
        """Whether it needs ``--discard-new-writes``."""
        return self in (Action.GO_BACK, Action.START_OVER)


class Row(NamedTuple):
    """The action without an option, and with ``--finish``, ``--abort`` and ``--replace``."""

    copy: Action
    finish: Action
    abort: Action
    replace: Action


# fmt: off
TABLE: Final[Mapping[State, Row]] = {
    State.EMPTY:               Row(Action.COPY,    Action.REFUSE,   Action.ABORT,   Action.REPLACE),
    State.OCCUPIED:            Row(Action.REFUSE,  Action.REFUSE,   Action.ABORT,   Action.REPLACE),
    State.COPYING:             Row(Action.COPY,    Action.CUT_OVER, Action.ABORT,   Action.COPY),
    State.SOURCE_LOST:         Row(Action.REFUSE,  Action.REFUSE,   Action.ABORT,   Action.REFUSE),
    State.SOURCE_MOVED:        Row(Action.COPY,    Action.REFUSE,   Action.ABORT,   Action.COPY),
    State.SOURCE_UNRELATED:    Row(Action.REFUSE,  Action.REFUSE,   Action.ABORT,   Action.REPLACE),
    State.COPY_BROKEN:         Row(Action.REFUSE,  Action.REFUSE,   Action.ABORT,   Action.REPLACE),
    State.CUTOVER_INTERRUPTED: Row(Action.REFUSE,  Action.CUT_OVER, Action.ABORT,   Action.REFUSE),
    State.CUTOVER_UNVERIFIED:  Row(Action.REFUSE,  Action.REFUSE,   Action.GO_BACK, Action.START_OVER),
    State.FINISHED:            Row(Action.CONFIRM, Action.CONFIRM,  Action.GO_BACK, Action.START_OVER),
    State.FENCE_LOST:          Row(Action.REFUSE,  Action.WARN,     Action.GO_BACK, Action.START_OVER),
    State.FENCE_LIFTED:        Row(Action.REFUSE,  Action.WARN,     Action.ABORT,   Action.REPLACE),
    State.OTHER_SOURCE:        Row(Action.REFUSE,  Action.REFUSE,   Action.GO_BACK, Action.START_OVER),
}
# fmt: on


def state_of(facts: Facts) -> State:
    """Roles outrank the note, because a restart or a failover ends a copy without changing the note."""
    if facts.copied is not None:
        return _while_copying(facts)
    is_finished = facts.stage is Stage.FINISHED
    if not facts.keys and not (is_finished and facts.is_fenced):
        return State.EMPTY
    if facts.note is not None and is_finished:
        return _after_cutover(facts, facts.note)
    if facts.is_fenced or (facts.is_fenced is None and facts.stage is Stage.CUTOVER):
        return State.CUTOVER_UNVERIFIED
    return State.COPY_BROKEN if facts.stage in (Stage.COPYING, Stage.CUTOVER) else State.OCCUPIED


def _while_copying(facts: Facts) -> State:
    is_named = facts.copied == facts.source
    if is_named and facts.is_source_gone:
        return State.SOURCE_LOST
    if is_named or facts.problem or servers.follows(facts.new, facts.old):
        return State.CUTOVER_INTERRUPTED if facts.is_fenced or facts.stage is Stage.CUTOVER else State.COPYING
    is_successor = facts.new.get("master_replid") in (facts.old.get("master_replid"), facts.old.get("master_replid2"))
    return State.SOURCE_MOVED if is_successor or not facts.keys else State.SOURCE_UNRELATED


def _after_cutover(facts: Facts, note: Migration) -> State:
    if facts.is_fenced:
        return State.FINISHED
    is_same_process = bool(note.fenced) and facts.old.get("run_id", "").startswith(note.fenced)
    if not is_same_process and note.source != str(facts.source):
        return State.OTHER_SOURCE
    if not note.fenced or facts.is_fenced is None or facts.problem:
        return State.FINISHED
    return State.FENCE_LIFTED if is_same_process else State.FENCE_LOST


# ---------------------------------------------------------------- the state in words, with the next step

_REPLACE: Final = "To delete all its keys, including any that exist nowhere else, repeat the command with --replace"
_GO_BACK: Final = (
    "Going back loses every write that {name} has accepted. "
    "If you must, stop its clients, and use --abort --discard-new-writes"
)
_TEXTS: Final[Mapping[State, tuple[str, ...]]] = {
    State.EMPTY: (
        "{name} is empty, and is not copying another server. {writes}",
        "To start the copy, repeat the command without --finish, --abort or --check",
    ),
    State.OCCUPIED: (
        "{name} is not copying another server. It has {keys}, which a copy of {source} would erase.",
        _REPLACE,
    ),
    State.COPYING: (
        "{name} is copying {copied}, and accepts no writes. {writes}",
        "To cut over, repeat the command with --finish. To end the import, use --abort",
    ),
    State.SOURCE_LOST: (
        "{name} has {keys} from {source}, and accepts no writes.",
        (
            "If {source} has a successor, repeat the command without --finish, and with that address. "
            "That erases any write that the successor lacks."
        ),
        "If the old deployment is lost, --abort makes {name} writable with the data that it has",
    ),
    State.SOURCE_MOVED: (
        "{name} is copying {copied}, not {source}. {writes}",
        "To copy {source} instead, repeat the command without --finish. That erases any write that {source} lacks",
    ),
    State.SOURCE_UNRELATED: (
        "{name} has {keys} from {copied}, and {source} has an unrelated replication ID. Check the address.",
        _REPLACE,
        "To keep the keys and make {name} writable, use --abort",
    ),
    State.COPY_BROKEN: (
        "{name} is not copying any more: a restart or a failover has ended the copy. {writes}",
        "{name} has {keys}, which may be incomplete or outdated, so the import must begin again.",
        _REPLACE,
    ),
    State.CUTOVER_INTERRUPTED: (
        "A cutover has begun, and is not finished. {name} accepts no writes. {writes}",
        "To complete it, repeat the command with --finish. To return to the old servers, use --abort",
    ),
    State.CUTOVER_UNVERIFIED: (
        ("{name} accepts writes, but has no record of a finished cutover, so it may lack writes of {source}. {writes}"),
        "If clients already write to {name}, keep it: their writes exist nowhere else.",
        "If not, erase its {keys} and copy again: repeat the command with --replace --discard-new-writes",
    ),
    State.FINISHED: ("The import is finished: {name} has replaced {noted}. {writes}", _GO_BACK),
    State.FENCE_LOST: (
        "The import is finished, but {source} has restarted and accepts writes again. They are not copied.",
        "Shut it down, after its sentinels.",
        _GO_BACK,
    ),
    State.FENCE_LIFTED: (
        "The import is finished, but {source} has been made writable again. Its new writes are not copied.",
        "If the clients use {name}, shut the old master down, after its sentinels.",
        "If they have gone back, without the writes that {name} has accepted, repeat the command with --abort",
    ),
    State.OTHER_SOURCE: (
        "{name} has finished an import from {noted}, not from {source}. Check the address.",
        "To erase its {keys}, with all writes since that cutover, use --replace --discard-new-writes",
    ),
}


def describe(facts: Facts) -> str:
    """The state, what it means, and the next step."""
    state = state_of(facts)
    lines = (
        line.format(
            name=facts.name,
            keys=counted(facts.keys, "key"),
            source=facts.source,
            copied=facts.copied,
            noted=facts.note and facts.note.source,
            writes=_writes(facts),
        ).rstrip()
        for line in _TEXTS[state]
    )
    return "\n".join([f"State: {state}", *lines])


def _writes(facts: Facts) -> str:
    if facts.is_fenced:
        return f"{facts.source} is fenced, and refuses writes."
    if not facts.old:
        return f"{facts.source} cannot be queried."
    return "" if facts.is_fenced is None or facts.problem else f"{facts.source} accepts writes."
