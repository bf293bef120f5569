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

    @property
    def is_own_source(self) -> bool:
        """Whether the command names the server that is or was imported, or another one of its deployment."""
        if self.copied == self.source or (self.note and self.note.source == str(self.source)):
            return True
        if self.note and self.note.fenced and self.old.get("run_id", "").startswith(self.note.fenced):
            return True
        return bool(_replication_ids(self.new) & _replication_ids(self.old))

    @property
    def other_source(self) -> Address | str | None:
        """The server that is or was imported, if the command names an unrelated one."""
        return None if self.is_own_source else self.copied or (self.note.source if self.note else None)

    @property
    def may_be_only_copy(self) -> bool:
        """Whether the source has no keys, as after a restart without persistence, while imported ones exist."""
        is_emptied = bool(self.old) and not servers.keys_by_database(self.old)
        return is_emptied and self.keys > 0 and self.note is not None

    @property
    def may_have_unique_keys(self) -> bool:
        """Whether the new master has keys other than a live copy, or an unfinished one of this source. Offsets cannot
        show that clients have written nothing, because pings and hellos raise them too."""
        if self.copied is not None:
            return self.keys > 0 and self.new.get("master_link_status") != "up"
        return self.keys > 0 and not (self.stage is Stage.COPYING and self.is_own_source)


def _replication_ids(info: Fields) -> set[str]:
    return {one for name in ("master_replid", "master_replid2") if (one := info.get(name, "")).strip("0")}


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
    ROLLBACK = "rolls back"
    START_OVER = "rolls back, erases, copies"

    @property
    def erases(self) -> bool:
        return self in (Action.REPLACE, Action.START_OVER)

    @property
    def discards_writes(self) -> bool:
        """Whether it always needs ``--discard-new-writes``."""
        return self in (Action.ROLLBACK, Action.START_OVER)


class Row(NamedTuple):
    """The action without an option, and with ``--finish``, ``--abort`` and ``--replace``."""

    copy: Action
    finish: Action
    abort: Action
    replace: Action


# fmt: off
TABLE: Final[Mapping[State, Row]] = {
    State.EMPTY:               Row(Action.COPY,    Action.REFUSE,   Action.ABORT,    Action.REPLACE),
    State.OCCUPIED:            Row(Action.REFUSE,  Action.REFUSE,   Action.ABORT,    Action.REPLACE),
    State.COPYING:             Row(Action.COPY,    Action.CUT_OVER, Action.ABORT,    Action.COPY),
    State.SOURCE_LOST:         Row(Action.REFUSE,  Action.REFUSE,   Action.ABORT,    Action.REFUSE),
    State.SOURCE_MOVED:        Row(Action.COPY,    Action.REFUSE,   Action.ABORT,    Action.COPY),
    State.SOURCE_UNRELATED:    Row(Action.REFUSE,  Action.REFUSE,   Action.ABORT,    Action.REPLACE),
    State.COPY_BROKEN:         Row(Action.REFUSE,  Action.REFUSE,   Action.ABORT,    Action.REPLACE),
    State.CUTOVER_INTERRUPTED: Row(Action.REFUSE,  Action.CUT_OVER, Action.ABORT,    Action.REFUSE),
    State.CUTOVER_UNVERIFIED:  Row(Action.REFUSE,  Action.REFUSE,   Action.ROLLBACK, Action.START_OVER),
    State.FINISHED:            Row(Action.CONFIRM, Action.CONFIRM,  Action.ROLLBACK, Action.START_OVER),
    State.FENCE_LOST:          Row(Action.REFUSE,  Action.WARN,     Action.ROLLBACK, Action.START_OVER),
    State.OTHER_SOURCE:        Row(Action.REFUSE,  Action.REFUSE,   Action.REFUSE,   Action.START_OVER),
}
# fmt: on


def state_of(facts: Facts) -> State:
    """Roles outrank the note, because a restart or a failover ends a copy without changing the note."""
    if facts.copied is not None:
        return _while_copying(facts)
    if facts.note is not None and facts.stage is Stage.FINISHED and facts.is_own_source:
        is_writable = facts.is_fenced is False and not facts.problem
        return State.FENCE_LOST if facts.note.fenced and is_writable else State.FINISHED
    if not facts.keys:
        return State.EMPTY
    if facts.stage is Stage.FINISHED:
        return State.OTHER_SOURCE
    if facts.is_fenced or facts.stage is Stage.CUTOVER:
        return State.CUTOVER_UNVERIFIED
    return State.COPY_BROKEN if facts.stage is Stage.COPYING else State.OCCUPIED


def _while_copying(facts: Facts) -> State:
    is_named = facts.copied == facts.source
    if is_named and facts.is_source_gone:
        return State.SOURCE_LOST
    if is_named or facts.problem or servers.follows(facts.new, facts.old):
        return State.CUTOVER_INTERRUPTED if facts.is_fenced or facts.stage is Stage.CUTOVER else State.COPYING
    is_successor = facts.new.get("master_replid") in (facts.old.get("master_replid"), facts.old.get("master_replid2"))
    return State.SOURCE_MOVED if is_successor or not facts.keys else State.SOURCE_UNRELATED


# ---------------------------------------------------------------- the state in words, with the next step

_REPLACE: Final = "To delete all its keys, including any that exist nowhere else, repeat the command with {replace}"
_ROLLBACK: Final = (
    "A rollback loses every write that {name} has accepted. "
    "If you must, stop its clients, and repeat the command with --abort --discard-new-writes"
)
_ONLY_COPY: Final = (
    "{source} is empty, so the {keys} of {name} may be the only copy, and no option erases them. "
    "Keep {name}: --abort ends an unfinished import, and deletes nothing"
)
_TEXTS: Final[Mapping[State, tuple[str, ...]]] = {
    State.EMPTY: (
        "{name} is empty, and is not copying another server. {writes}",
        "To start the copy, repeat the command without --finish or --check",
    ),
    State.OCCUPIED: (
        "{name} is not copying another server. It has {keys}, which a copy of {source} would erase. {writes}",
        "If clients already use {name}, keep it: their writes exist nowhere else.",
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
        "If it has none, --abort makes {name} writable with these keys.",
        "Do that first if {source} may restart without its data: {name} would copy the empty server",
    ),
    State.SOURCE_MOVED: (
        "{name} is copying {copied}, not {source}. {writes}",
        "To copy {source} instead, repeat the command without --finish or --check.",
        "That erases any write that {source} lacks",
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
        "If not, erase its {keys} and copy again: repeat the command with --replace --discard-new-writes.",
        "To return to the old servers without erasing anything, use --abort --discard-new-writes",
    ),
    State.FINISHED: ("The import is finished: {name} has replaced {noted}. {writes}", _ROLLBACK),
    State.FENCE_LOST: (
        "The import is finished, but the old master is writable again, and its writes are not copied. {writes}",
        "A restart removes the fence. Shut the old servers down, after their sentinels.",
        _ROLLBACK,
    ),
    State.OTHER_SOURCE: (
        "{name} has finished an import from {noted}, not from {source}. Check the address.",
        "To erase its {keys}, with all writes since that cutover, use --replace --discard-new-writes",
    ),
}


def describe(facts: Facts) -> str:
    """The state, what it means, and the next step."""
    state = state_of(facts)
    texts = _TEXTS[state]
    if facts.may_be_only_copy and TABLE[state].replace.erases:
        texts = (texts[0], _ONLY_COPY)
    lines = (
        line.format(
            name=facts.name,
            keys=counted(facts.keys, "key"),
            source=facts.source,
            copied=facts.copied,
            noted=facts.note and facts.note.source,
            writes=_writes(facts),
            replace="--replace --discard-new-writes" if facts.may_have_unique_keys else "--replace",
        ).rstrip()
        for line in texts
    )
    return "\n".join([f"State: {state}", *lines])


def _writes(facts: Facts) -> str:
    if not facts.old:
        return f"{facts.source} cannot be queried."
    if (successor := servers.master_of(facts.old)) is not None:
        return f"{facts.source} is now a replica of {successor}, which may accept writes."
    if facts.is_fenced:
        return "The old master is fenced, and refuses writes."
    keys = counted(sum(servers.keys_by_database(facts.old).values()), "key")
    return f"The old master has {keys}{'' if facts.is_fenced is None else ', and is not fenced'}."
