"""The operator's own values of the fence's settings, which return when durable mode is turned off.

They are noted in the server's process title, a setting that is set and saved together with the fence. So every sentinel
can read them, and a server that restarts has either both the fence and the note, or neither.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.servers.durable import fence

DEFAULTS: Final = dict(zip(fence.settings(0), ("0", "10", "10"), strict=True))
"""The servers' defaults, which replace a fence without a note."""


def noting(found: Mapping[str, str]) -> dict[str, str]:
    """The setting that notes the values which were `found` on a server. An existing note stays: the values next to it
    are those of a fence, perhaps with another W, or lifted during a pause."""
    title, own = Title.of(found), tuple(found.get(name, "") for name in DEFAULTS)
    if TITLE_SETTING not in found or title.unfenced or not all(map(str.isdecimal, own)):
        return {}
    return {TITLE_SETTING: replace(title, unfenced=own).render()}


def restoring(found: Mapping[str, str]) -> dict[str, str]:
    """The settings that remove the fence from a server; empty if the values that were `found` are the operator's."""
    if (title := Title.of(found)).unfenced is None:
        return DEFAULTS if fence.is_fence(found) else {}
    own = dict(zip(DEFAULTS, title.unfenced, strict=True))
    if not fence.TIMING.items() <= found.items():  # the operator has set new values since
        own = {name: found[name] for name in DEFAULTS if name in found}
    if fence.is_fence(own):  # without the note, they would be taken for a fence and removed
        return {} if own.items() <= found.items() else own
    return {**own, TITLE_SETTING: replace(title, unfenced=None).render()}
