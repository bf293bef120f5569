"""The operator's own values of the fence's settings, which return when durable mode is turned off.

They are noted in the server's process title, a setting that is set and saved together with the fence. So every sentinel
can read them, and a server that restarts has either both the fence and the note, or neither.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from trio_sentinel.model.servers.durable import fence

TITLE: Final = "proc-title-template"
"""Servers before Redis 6.2 do not have it."""
DEFAULTS: Final = dict(zip(fence.settings(0), ("0", "10", "10"), strict=True))
"""The servers' defaults, which replace a fence without a note."""
_NOTE: Final = re.compile(r" unfenced=([0-9]{1,10}),([0-9]{1,10}),([0-9]{1,10})")


def noting(found: Mapping[str, str]) -> dict[str, str]:
    """The setting that notes the values which were `found` on a server. An existing note stays: the values next to it
    are those of a fence, perhaps with another W, or lifted during a pause."""
    note = " unfenced=" + ",".join(found.get(name, "") for name in DEFAULTS)
    if TITLE not in found or not _NOTE.fullmatch(note):
        return {}
    return {TITLE: found[TITLE] if _NOTE.search(found[TITLE]) else found[TITLE] + note}


def restoring(found: Mapping[str, str]) -> dict[str, str]:
    """The settings that remove the fence from a server; empty if the values that were `found` are the operator's."""
    note = _NOTE.search(found.get(TITLE, ""))
    if note is None:
        return DEFAULTS if fence.is_fence(found) else {}
    own = dict(zip(DEFAULTS, note.groups(), strict=True))
    if not fence.TIMING.items() <= found.items():  # the operator has set new values since
        own = {name: found[name] for name in DEFAULTS if name in found}
    if fence.is_fence(own):  # without the note, they would be taken for a fence and removed
        return {} if own.items() <= found.items() else own
    return {**own, TITLE: _NOTE.sub("", found[TITLE])}
