"""Rules that servers newer than this program write in their files: they must be no reason to refuse a file.

1. A category or subcommand that is unknown here has none of our commands, so the rule has no effect. One that is like a
   known one is probably misspelt, and stays an error.
2. A role of Valkey 9.2 is a named set of rules; a user with ``role=NAME`` has it in addition to its own. Here it
   becomes selectors of the user, which mean the same.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from trio_sentinel.wire.commands import CATEGORIES, COMMANDS, find
from trio_sentinel.wire.resp import decode

ALIKE: Final = 0.7
"""How much a misspelt word has in common with the right one, from 0 to 1."""
_CATEGORY: Final = re.compile(r"[+-]@([a-z]{3,})", re.IGNORECASE)
_SUBCOMMAND: Final = re.compile(r"[+-]([a-z-]+)\|([a-z-]{3,})", re.IGNORECASE)
_ROLE: Final = "role="

Roles = Mapping[str, Sequence[str]]


class NoSuchRole(Exception):
    """A user has a role that the file does not define."""


def roles_in(lines: Iterable[bytes]) -> dict[str, tuple[str, ...]]:
    """The roles that a file defines. They may come after the users that have them."""
    roles = {}
    for line in lines:
        if line[:5].lower() in (b"role ", b"role\t") and len(words := decode(line).split()) > 1:
            roles[words[1]] = tuple(words[2:])
    return roles


def is_later(rule: str) -> bool:
    """Whether `rule` is about something that only newer servers have."""
    if (category := _CATEGORY.fullmatch(rule)) is not None:
        return not _is_like(category[1], (*CATEGORIES, "all"))
    if (pair := _SUBCOMMAND.fullmatch(rule)) is not None:
        holder = find(COMMANDS, pair[1].encode())
        return holder is not None and bool(holder.subcommands) and not _is_like(pair[2], _names(holder.subcommands))
    return False


def _names(subcommands: Mapping[bytes, object]) -> list[str]:
    return [name.decode().rpartition("|")[2] for name in subcommands]


def _is_like(word: str, known: Sequence[str]) -> bool:
    if word.lower() in known:
        return True
    import difflib  # only here, because each start of a sentinel imports this module

    return bool(difflib.get_close_matches(word.lower(), known, n=1, cutoff=ALIKE))


def understood(rules: Sequence[str], roles: Roles) -> tuple[str, ...]:
    """The rules of a user without those that only newer servers know, and with those of its roles. Raises
    NoSuchRole."""
    kept: list[str] = []
    of_roles: list[str] = []
    for rule in rules:
        if rule.lower().startswith(_ROLE):
            name = rule[len(_ROLE) :]
            if name not in roles:
                raise NoSuchRole(name)
            of_roles += _selectors(roles[name])
        elif rule.lower() == "resetroles":
            of_roles.clear()
        elif not is_later(rule):
            kept.append(rule)
    return (*kept, *of_roles)


def _selectors(rules: Sequence[str]) -> Iterator[str]:
    """A role as selectors: its own rules are one, and each of its selectors is another."""
    whole = " ".join(rule for rule in rules if not is_later(rule))
    inner = re.findall(r"\([^()]*\)", whole)
    if own := re.sub(r"\([^()]*\)", "", whole).strip():
        yield f"({own})"
    yield from inner
