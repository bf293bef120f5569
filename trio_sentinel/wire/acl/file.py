"""Users as text: the ``user`` lines of sentinel.conf and the ACL file, with the errors of redis-sentinel.

An ACL file is split at single blanks, and has no quotes or comments. The lines of sentinel.conf come as words.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from trio_sentinel.errors import StartupError
from trio_sentinel.wire.acl import later
from trio_sentinel.wire.acl.selector import UNKNOWN, Selector
from trio_sentinel.wire.acl.user import BadWord, Unmatched, User, is_name, merged
from trio_sentinel.wire.requests import MASK
from trio_sentinel.wire.resp import decode, encode

DEFAULT: Final = "default"
_UNCHANGED: Final = "WARNING: ACL errors detected, no change to the previously active ACL rules was performed"
_BLANKS: Final = b" \t\r\n"

Users = Mapping[str, User]


class BadFile(Exception):
    """An ACL file that cannot be used; the message names every bad line."""


def shown_rule(rule: str) -> str:
    """A rule as it may appear in a log: a mask replaces the password or hash in it, unlike in redis-sentinel."""
    return rule[:1] + MASK if rule[:1] in ("<", ">", "#", "!") else rule


def fresh_selector(pubsub_default: str) -> Selector:
    """The root of a new user under ``acl-pubsub-default``."""
    return Selector(all_channels=pubsub_default == "allchannels")


def default_user(password: str = "") -> User:
    """The user ``default``, if no line defines it. It may do everything, and has the password of ``requirepass``, if
    any."""
    words = b"on ~* &* +@all nopass".split()
    if password:
        words.append(b">" + encode(password))
    return User(name=DEFAULT).changed(words, Selector())


# ---------------------------------------------------------------- sentinel.conf


def problem_of_line(words: Sequence[str], fresh: Selector) -> tuple[str, str] | None:
    """What is wrong with a ``user`` line, whose first word is the name: the word that redis-sentinel reports, and why.

    It reports the word two before the bad one. Unknown commands are found later, at the start (`users_of`).
    """
    blamed = ("user", *words)
    try:
        rules = merged([encode(word) for word in words[1:]])
    except Unmatched as open_one:
        return _shown_word(blamed, open_one.place), "Wrong format"
    try:
        User(name=words[0]).changed(rules, fresh)
    except BadWord as bad:
        return None if bad.reason == UNKNOWN else (_shown_word(blamed, bad.place), bad.reason)
    return None


def _shown_word(words: Sequence[str], place: int) -> str:
    """After a password, a word that looks like no rule may be the rest of that password, which had a space."""
    word = words[place]
    follows_password = any(one.startswith((">", "<")) for one in words[2:place])
    return MASK if follows_password and not word.startswith(tuple("+-~%&(><#!")) else shown_rule(word)


def users_of(lines: Iterable[Sequence[str]], fresh: Selector, *, password: str) -> dict[str, User]:
    """The users of a configuration whose lines `problem_of_line` has checked.

    Raises:
        StartupError: a name is not allowed, or a command does not exist.
    """
    users = {DEFAULT: default_user(password)}
    for name, *words in lines:
        if not is_name(name):
            raise StartupError("Spaces not allowed in ACL usernames", _CRITICAL)
        try:
            users[name] = User(name=name, root=fresh).changed(merged([encode(word) for word in words]), fresh)
        except BadWord as bad:
            rule = shown_rule(decode(bad.word))
            problem = f"Error loading ACL rule '{rule}' for the user named '{name}': {bad.reason}"
            raise StartupError(problem, _CRITICAL) from None
    return users


_CRITICAL: Final = "Critical error while loading ACLs. Exiting."


def line_words(user: User) -> tuple[str, ...]:
    """A user as the words of a ``user`` line, name first. No rule holds a blank."""
    return (user.name, *(decode(word) for word in user.words.split(b" ")))


# ---------------------------------------------------------------- the ACL file


MAX_PROBLEMS: Final = 20
"""A file with more bad lines was probably named by mistake, and may have millions."""


def read_file(content: bytes, path: str, fresh: Selector) -> dict[str, User]:
    """The users of an ACL file; the default user exists also without a line.

    Raises:
        BadFile: with one message for each bad line.
    """
    users: dict[str, User] = {}
    problems: list[str] = []
    lines = [raw.strip(_BLANKS) for raw in content.split(b"\n")]
    roles = later.roles_in(lines)
    for number, line in enumerate(lines, 1):
        if not line or line.startswith(b"role "):
            continue
        place = f"{path}:{number}"
        if len(problems) >= MAX_PROBLEMS:
            problems.append(f"{place}: too many errors; is this an ACL file? ")
            break
        words = line.split(b" ")
        name = decode(words[1]) if len(words) > 1 else ""
        if words[0] != b"user" or len(words) < 2:
            problems.append(f"{place} should start with user keyword followed by the username. ")
        elif name in users:
            problems.append(f"WARNING: Duplicate user '{name}' found on line {number}. ")
        elif not is_name(name):
            problems.append(f"'{place}: username '{name}' contains invalid characters. ")
        else:
            try:
                rules = later.understood([decode(word) for word in words[2:]], roles)
            except later.NoSuchRole as error:
                problems.append(f"{place}: There is no role '{error}'. ")
                continue
            users[name], wrong = _applied(User(name=name, root=fresh), [*map(encode, rules)], place, fresh)
            problems += wrong
    if problems:
        raise BadFile("".join(problems) + _UNCHANGED)
    return {DEFAULT: default_user(), **users}


def _applied(user: User, words: Sequence[bytes], place: str, fresh: Selector) -> tuple[User, list[str]]:
    """`user` after all words of a line that can be applied, and what is wrong with the others."""
    try:
        rules = merged([word.strip(b"\t\r\n") for word in words])
    except Unmatched:
        return user, [f"{place}: Unmatched parenthesis in selector definition."]
    problems: dict[str, None] = {}
    for rule in rules:
        try:
            user = user.changed((rule,), fresh)
        except BadWord as bad:
            doing = f"Error in applying operation '{decode(bad.word)}': " if bad.reason == UNKNOWN else ""
            problems[f"{place}: {doing}{bad.reason}. "] = None
    return user, list(problems)


def write_file(users: Users) -> bytes:
    """The content of an ACL file, sorted by name."""
    return b"".join(line + b"\n" for line in lines_of(users))


def lines_of(users: Users) -> list[bytes]:
    """The lines of ACL LIST."""
    return [users[name].line for name in sorted(users, key=encode)]
