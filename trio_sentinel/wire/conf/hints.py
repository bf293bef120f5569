"""What to do about a line that is refused. redis-sentinel only says that it is wrong."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from trio_sentinel.wire.conf import directives
from trio_sentinel.wire.global_options import GLOBAL_OPTIONS
from trio_sentinel.wire.master_options import OPTIONS
from trio_sentinel.wire.signs import slips_in

BAD_DIRECTIVE: Final = "Bad directive or wrong number of arguments"
UNRECOGNIZED: Final = "Unrecognized sentinel configuration statement."
UNRESOLVED: Final = "Can't resolve instance hostname."
NO_SUCH_MASTER: Final = "No such master with specified name."
ALLOW_NAMES: Final = "Use an IP address, or allow hostnames with the line: sentinel resolve-hostnames yes"

FORMS: Final = {
    "known-replica": "NAME IP PORT",
    "known-sentinel": "NAME IP PORT ID",
    "monitor": "NAME HOST PORT QUORUM",
    "myid": "ID",
    "rename-command": "NAME COMMAND NEW-NAME",
    **{word: option.form for word, option in GLOBAL_OPTIONS.items()},
    **{word: f"NAME {option.form}" for word, option in OPTIONS.items()},
}
"""The forms of the ``sentinel`` lines that people write."""


def hint_for(problem: str, words: Sequence[str]) -> str:
    """What to do about a line with these `words`; empty where `problem` says it all."""
    slips = slips_in(words)
    if slips:
        return f"Check this line: {'; '.join(slips)}"
    name = words[0].lower() if words else ""
    if (name != "user" and any(word.startswith("#") for word in words[1:])) or "#" in words:
        return "A comment must be on its own line: # is read as a value here"
    if problem == UNRESOLVED:
        return ALLOW_NAMES
    if problem == NO_SUCH_MASTER and len(words) > 2:
        if words[1].lower() == "auth-pass":  # the password may be where the name belongs
            return f"Write it as: sentinel auth-pass {FORMS['auth-pass']}, after the line 'sentinel monitor NAME'"
        return f"Is '{words[2]}' spelled as in its 'sentinel monitor' line? That line must come first"
    if problem == UNRECOGNIZED and len(words) > 1:
        return _about_statement(words[1].lower())
    if problem == BAD_DIRECTIVE:
        return _about_directive(name)
    return ""


def _about_statement(option: str) -> str:
    if option == "quorum":
        return f"The quorum is set at the end of the monitor line: sentinel monitor {FORMS['monitor']}"
    meant = option if option in FORMS else directives.alike(option, FORMS)
    return f"Write it as: sentinel {meant} {FORMS[meant]}" if meant else ""


def _about_directive(name: str) -> str:
    if name in FORMS:
        return f"Write it as: sentinel {name} {FORMS[name]}"
    meant = directives.alike(name, (*directives.KINDS, *directives.WITH_LISTS))
    return f"Did you mean '{meant}'?" if meant and meant != name else ""
