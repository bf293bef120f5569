"""Rewrites sentinel.conf with the same result as `rewrite_configuration`, usually in a tenth of the time.

A vote, an epoch or a promotion changes a few lines of a file that may have thousands. If the file on disk is the one
that was written last, and nothing else has changed, only these lines are replaced. This matters because a vote is sent
only when it is on disk, and with a thousand masters a full rewrite takes a tenth of a second.
"""

from __future__ import annotations

from itertools import zip_longest

from msgspec import Struct

from trio_sentinel.model.snapshot import MasterSnapshot, Snapshot
from trio_sentinel.wire.conf import frame
from trio_sentinel.wire.conf.load import Configuration
from trio_sentinel.wire.conf.rewrite import (
    MARKER,
    Resolved,
    has_no_names,
    loadable,
    master_lines,
    rewrite_configuration,
    without_double_blanks,
)


class _Written(Struct, frozen=True):
    """The last result, and what it was made from."""

    content: bytes
    configuration: Configuration
    snapshot: Snapshot


class Rewriter:
    """Rewrites one file."""

    def __init__(self) -> None:
        self._last: _Written | None = None
        self._numeric: dict[str, MasterSnapshot] = {}
        """The masters without host names, as they were last saved."""

    def rewrite(
        self, old: bytes, configuration: Configuration, snapshot: Snapshot, *, resolved: Resolved | None = None
    ) -> bytes:
        """See `rewrite_configuration`."""
        if not (snapshot.settings.resolve_hostnames or self._all_numeric(snapshot)):
            snapshot = loadable(snapshot, resolved)
        last, content = self._last, None
        if last is not None and last.content == old and last.configuration == configuration:
            content = _patched(last, snapshot)
        if content is None:
            content = rewrite_configuration(old, configuration, snapshot)
        self._last = _Written(content, configuration, snapshot)
        return content

    def _all_numeric(self, snapshot: Snapshot) -> bool:
        """Whether `loadable` has nothing to do. It would look at each address of each master at every save."""
        before, masters = self._numeric, snapshot.masters
        self._numeric = {one.name: one for one in masters if before.get(one.name) is one or has_no_names(one)}
        return len(self._numeric) == len(masters)


class _Edits:
    """What happens to the lines about masters."""

    def __init__(self) -> None:
        self.changed: dict[bytes, bytes] = {}
        """Old line -> new line about the same."""
        self.replaced: list[tuple[list[bytes], list[bytes]]] = []
        """Lines that are gone and lines that are new, by master and kind."""

    def compare(self, before: MasterSnapshot | None, now: MasterSnapshot | None) -> bool:
        """Note what has changed about one master. False where two lines are about the same."""
        old_lines = [] if before is None else list(master_lines(before))
        new_lines = [] if now is None else list(master_lines(now))
        old, new = dict(old_lines), dict(new_lines)
        if (len(old), len(new)) != (len(old_lines), len(new_lines)):
            return False
        groups: dict[tuple[str, str], tuple[list[bytes], list[bytes]]] = {}
        for key, content in old_lines:
            if key not in new:
                groups.setdefault((key.name, key.owner), ([], []))[0].append(content)
            elif new[key] != content:
                self.changed[content] = new[key]
        for key, content in new_lines:
            if key not in old:
                groups.setdefault((key.name, key.owner), ([], []))[1].append(content)
        self.replaced += groups.values()
        return True

    def apply(self, lines: list[bytes]) -> list[bytes] | None:
        """The new lines. None unless each old one occurs exactly once."""
        old = {*self.changed, *(line for gone, _ in self.replaced for line in gone)}
        places: dict[bytes, int] = {}
        for number, line in enumerate(lines):
            if line in old:
                if line in places:
                    return None
                places[line] = number
        if len(places) != len(old):
            return None
        for line, content in self.changed.items():
            lines[places[line]] = content
        more: list[bytes] = []
        for gone, come in self.replaced:
            free = sorted(places[line] for line in gone)
            for place, content in zip_longest(free, come[: len(free)], fillvalue=b""):
                assert isinstance(place, int)
                lines[place] = content
            more += come[len(free) :]
        if more and MARKER not in lines:
            return None
        return without_double_blanks([*lines, *more])


def _patched(last: _Written, now: Snapshot) -> bytes | None:
    """The last content with the changed lines; None when a full rewrite is needed."""
    before = last.snapshot
    if (before.my_id, before.settings, before.orders) != (now.my_id, now.settings, now.orders):
        return None
    edits = _Edits()
    if before.current_epoch != now.current_epoch:
        line = b"sentinel current-epoch %d"
        edits.changed[line % before.current_epoch] = line % now.current_epoch
    known = {master.name: master for master in before.masters}
    for master in now.masters:
        one = known.pop(master.name, None)
        if one is not master and one != master and not edits.compare(one, master):
            return None
    if not all(edits.compare(removed, None) for removed in known.values()):
        return None
    lines = edits.apply(frame.unframed(last.content).split(b"\n"))
    if lines is None:
        return None
    content = b"\n".join(lines) + b"\n"
    return frame.framed(content) if frame.is_framed(last.content) else content
