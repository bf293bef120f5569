"""What a client asked of CLIENT TRACKING, and which combinations are refused (protocol/commands.md 3.4)."""

from __future__ import annotations

from itertools import pairwise
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.wire.requests import refuse
from trio_sentinel.wire.resp import decode

MAX_PREFIXES: Final = 256  # of one client; stock has no limit
_OVERLAP: Final = "Prefix '{}' overlaps with {} prefix '{}'. Prefixes for a single client must not overlap."
_SWITCH: Final = (
    "You can't switch {} before disabling tracking for this client, and then re-enabling it with a different mode."
)


class Tracking(Struct, frozen=True, kw_only=True):
    """The tracking options of a client. `redirect` is the number of another client, 0 for none."""

    modes: frozenset[bytes] = frozenset()
    redirect: int = 0
    prefixes: tuple[bytes, ...] = ()
    caching: bool = False
    """Whether CLIENT CACHING was sent for the next command."""

    def after(self, command: str) -> Tracking:
        """What is left once `command` has run: CLIENT CACHING is valid for one command outside CLIENT."""
        if not self.caching or command.startswith("client|"):
            return self
        return replace(self, caching=False)


def joined(known: Tracking, asked: Tracking, *, is_on: bool) -> Tracking:
    """The options of a client that had `known` and asks for `asked`. Prefixes add up; contradictions are refused."""
    broadcast = b"bcast" in asked.modes
    opts = asked.modes & {b"optin", b"optout"}
    if asked.prefixes and not broadcast:
        raise refuse("PREFIX option requires BCAST mode to be enabled")
    if is_on and broadcast != (b"bcast" in known.modes):
        raise refuse(_SWITCH.format("BCAST mode on/off"))
    if broadcast and opts:
        raise refuse("OPTIN and OPTOUT are not compatible with BCAST")
    if len(opts) == 2:
        raise refuse("You can't specify both OPTIN mode and OPTOUT mode")
    before = known.modes & {b"optin", b"optout"}
    if opts and before and opts != before:
        raise refuse(_SWITCH.format("OPTIN/OPTOUT mode"))
    prefixes = known.prefixes
    if broadcast:
        prefixes = tuple(sorted({*known.prefixes, *(asked.prefixes or (b"",))}))
        if max(len(prefixes), len(asked.prefixes)) > MAX_PREFIXES:  # before they are compared, each with all others
            raise refuse("Too many prefixes for a single client")
        _check_overlap(known.prefixes, asked.prefixes)
    return Tracking(modes=asked.modes, redirect=asked.redirect, prefixes=prefixes)


def _check_overlap(known: tuple[bytes, ...], asked: tuple[bytes, ...]) -> None:
    if not any(after.startswith(before) for before, after in pairwise(sorted((*known, *asked)))):
        return  # in this order, a prefix stands directly before a word that begins with it
    for at, prefix in enumerate(asked):
        for what, others in (("an existing", known), ("another provided", asked[at + 1 :])):
            for other in others:
                if prefix.startswith(other) or other.startswith(prefix):
                    raise refuse(_OVERLAP.format(decode(prefix), what, decode(other)))
