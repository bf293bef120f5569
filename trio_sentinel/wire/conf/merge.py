"""The operator's file and the state of the last run -> the configuration of this run.

Used when the state is kept apart from the operator's file (``state-dir``). There are three configurations: the
operator's file as it was when it was last merged (`before`), as it is (`now`), and the state, which began as `before`
and was changed by commands and by what the sentinel learnt. docs/run.md states the rules for operators:

1. A setting that the operator has changed since has the operator's value, every other one that of the state.
2. What was promised or learnt comes from the state: the id, the votes, the epochs, the replicas and the other
   sentinels. An epoch never goes back.
3. The master's address comes from the state, unless the operator has changed it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from msgspec.structs import replace

from trio_sentinel.model.records.ledger import Ledger
from trio_sentinel.model.settings import GlobalSettings, MasterSettings
from trio_sentinel.model.snapshot import MasterSnapshot, Snapshot
from trio_sentinel.wire.conf.directives import Directives
from trio_sentinel.wire.conf.load import Configuration
from trio_sentinel.wire.conf.rewrite import users_by_name


def merge(before: Configuration, now: Configuration, state: Configuration) -> Configuration:
    """See above; all three without included files (`load_configuration` with `absorb_includes`)."""
    return replace(
        now,
        directives=_directives(before.directives, now.directives, state.directives),
        snapshot=_snapshot(before.snapshot, now.snapshot, state.snapshot),
    )


def _fields[A: (Directives, GlobalSettings, MasterSettings)](before: A, now: A, state: A) -> A:
    """`state` with each attribute that differs between `before` and `now`."""
    names = now.__struct_fields__
    return replace(state, **{name: getattr(now, name) for name in names if getattr(now, name) != getattr(before, name)})


def _items[T](
    before: Mapping[str, T], now: Mapping[str, T], state: Mapping[str, T], both: Callable[[T | None, T, T], T]
) -> tuple[T, ...]:
    """The items by name, in the order that the operator chose; `both` merges one that is in the file and in the state.

    One that only the file has is new, or a command has removed it: then it comes back only if the operator has changed
    it since. One that only the state has was added by a command, or the operator has removed it from the file.
    """
    merged = [
        both(before.get(name), item, state[name]) if name in state else item
        for name, item in now.items()
        if name in state or item != before.get(name)
    ]
    return (*merged, *(item for name, item in state.items() if name not in now and name not in before))


def _directives(before: Directives, now: Directives, state: Directives) -> Directives:
    merged = _fields(before, now, state)
    if merged.aclfile:
        return replace(merged, users=())
    # The default user is compared, too: a saved file has a line for it, which would win over a changed requirepass.
    old, new, kept = map(users_by_name, (before, now, state))
    return replace(merged, users=_items(old, new, kept, lambda was, wanted, saved: saved if wanted == was else wanted))


def _snapshot(before: Snapshot, now: Snapshot, state: Snapshot) -> Snapshot:
    old, new, kept = ({master.name: master for master in each.masters} for each in (before, now, state))
    masters = _items(old, new, kept, _master)
    names = {master.name for master in masters}
    # Candidates ask by address. So a vote that was given under a name that is gone counts for the names that are left,
    # and a new name, which may be an old one that comes back, gets no vote in the current epoch (defect Q25).
    voted = max((master.leader_epoch for name, master in kept.items() if name not in names), default=0)
    epoch = max(now.current_epoch, state.current_epoch, voted)
    return Snapshot(
        orders=state.orders,
        my_id=state.my_id or now.my_id,
        current_epoch=epoch,
        settings=_fields(before.settings, now.settings, state.settings),
        masters=tuple(
            replace(master, leader_epoch=max(master.leader_epoch, voted if master.name in kept else epoch))
            for master in masters
        ),
    )


def _master(before: MasterSnapshot | None, now: MasterSnapshot, state: MasterSnapshot) -> MasterSnapshot:
    # The file may be newer, after a sentinel has run on it without the state. Address and epoch go together.
    learnt = now if now.config_epoch > state.config_epoch else state
    settings = now.settings if before is None else _fields(before.settings, now.settings, state.settings)
    merged = replace(learnt, settings=settings, leader_epoch=max(now.leader_epoch, state.leader_epoch))
    if before is None or now.address in (before.address, learnt.address):
        return merged
    # Replicas of another deployment must not be ordered to follow the new master: they would lose their data.
    if now.address not in learnt.replicas:
        return replace(merged, address=now.address, replicas=(), histories=(), ledger=Ledger())
    return replace(merged, address=now.address, replicas=tuple(each for each in learnt.replicas if each != now.address))
