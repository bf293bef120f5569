"""What changed in the users, in words for the log and the history. They contain no password and no hash."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from trio_sentinel.wire.acl.file import Users, shown_rule
from trio_sentinel.wire.acl.user import User
from trio_sentinel.wire.resp import decode

MAX_VALUE: Final = 300
"""Characters. A user may have a thousand rules, so only those from the first difference on are shown."""
NOBODY: Final = User(name="")


def changes(before: Users, after: Users) -> Iterator[str]:
    """One text for each user that is new, gone, or different."""
    for name in sorted(before.keys() | after.keys()):
        old, new, called = before.get(name), after.get(name), f"the user {_shown(shown_rule(name), 0)}"
        if old is None or new is None:
            one, what = (new, "created") if old is None else (old, "removed")
            assert one is not None
            told = [f"{fact} {now}" for fact, now, _ in _different(NOBODY, one, one.hashes)]
            yield f"{what} {called}: {'; '.join(told) or 'no permissions'}"
        elif told := [f"{fact} {now} (was {was})" for fact, now, was in _different(old, new, old.hashes)]:
            yield f"changed {called}: {'; '.join(told)}"


def _different(old: User, new: User, known: Collection[str]) -> Iterator[tuple[str, str, str]]:
    """The facts that differ: name, new value and old value. Passwords are told apart by the `known` hashes."""
    for (fact, was), now in zip(_facts(old, old.hashes).items(), _facts(new, known).values(), strict=True):
        if was != now:
            same = _common_words(was, now) if max(len(was), len(now)) > MAX_VALUE else 0
            yield fact, _shown(now, same), _shown(was, same)


def _common_words(was: str, now: str) -> int:
    """The length of the whole words that both begin with."""
    differences = (at for at, (one, other) in enumerate(zip(was, now, strict=False)) if one != other)
    return was.rfind(" ", 0, next(differences, min(len(was), len(now)))) + 1


def _facts(user: User, known: Collection[str]) -> dict[str, str]:
    root, count, added = user.root, len(user.hashes), len(set(user.hashes) - set(known))
    passwords = f"{count} new" if 0 < added == count else f"{count}, {added} new" if added else str(count)
    rules = {
        "commands": root.shown_commands,
        "channels": root.shown_channels,
        "keys": root.shown_keys,
        "databases": root.shown_databases,
        "selectors": b" ".join(b"(%b)" % selector.words for selector in user.selectors),
    }
    return {
        "enabled": "yes" if user.enabled else "no",
        "passwords": "not required" if user.nopass else passwords,
        **{fact: decode(words) or "none" for fact, words in rules.items()},
    }


def _shown(text: str, start: int) -> str:
    end = start + MAX_VALUE
    return f"{'... ' if start else ''}{text[start:end]}{' ...' if len(text) > end else ''}"
