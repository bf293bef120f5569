"""Chooses the profile, and the groups in it that a command line refers to. Needs no Trio.

A group's credentials are used only with addresses that the group lists, unless ``--group`` asks for it.
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Mapping, Sequence

from msgspec import Struct

from trio_sentinel.client import profile
from trio_sentinel.client.access import Unusable, Where
from trio_sentinel.client.profile import Group, Profile
from trio_sentinel.terminal import print_error


class Selection(Struct, frozen=True, kw_only=True):
    """The groups that a command may ask; none if the profile does not apply."""

    groups: tuple[Group, ...] = ()
    note: str = ""
    """Explains a failed login if there is a profile, and it does not apply."""


def select(
    given: argparse.Namespace,
    wheres: Sequence[Where],
    *,
    is_service: bool = False,
    environ: Mapping[str, str] = os.environ,
) -> Selection:
    """The selection for the sentinels that were typed, if any. `is_service`: the command often runs as a user who
    may not read the host's profile, and does without it then. Raises Unusable."""
    found = _load(given, environ, needed=not wheres or given.group is not None, is_service=is_service)
    if found is None:
        if given.group is not None:
            raise Unusable(f"--group needs a profile: use --profile FILE, or set {profile.VARIABLE}")
        return Selection()
    chosen = _choose(found, given.group, wheres)
    if chosen.groups and found.warning:
        print_error(found.warning)
    return chosen


def _load(given: argparse.Namespace, environ: Mapping[str, str], *, needed: bool, is_service: bool) -> Profile | None:
    if given.profile == "":
        raise Unusable("--profile is empty. If it is a variable, check that it is set")
    named = given.profile or environ.get(profile.VARIABLE)
    path = named or profile.default_path(environ)
    if path is None or path == profile.NONE:
        return None
    try:
        return profile.load_profile(path)
    except Unusable as error:
        is_unreadable = isinstance(error, profile.Unreadable)
        if named:
            raise
        if needed and not (is_service and is_unreadable):
            raise Unusable(f"{error}\nTo ignore the profile, add: --profile {profile.NONE}") from None
        if not is_unreadable:
            print_error(f"Ignoring the profile {error}")
        return None


def _choose(found: Profile, name: str | None, wheres: Sequence[Where]) -> Selection:
    names = [group.name for group in found.groups]
    if name is not None:
        if name not in names:
            raise Unusable(f"{found.path} has no group '{name}'. Its groups are: {', '.join(names)}")
        return Selection(groups=(found.groups[names.index(name)],))
    if not wheres:
        return Selection(groups=found.groups)
    for group in found.groups:
        if {*wheres} <= {*group.addresses}:
            return Selection(groups=(group,))
    typed = " and ".join(map(str, wheres))
    option = f"--group {names[0] if len(names) == 1 else 'NAME'}"
    return Selection(note=f"The profile {found.path} was not used: no group lists {typed}. To use it, add {option}")
