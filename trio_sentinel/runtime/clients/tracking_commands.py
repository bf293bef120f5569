"""CLIENT TRACKING, TRACKINGINFO, GETREDIR and CACHING (protocol/commands.md 3.4).

A sentinel has no keys to track, but client libraries turn tracking on and ask for its options.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from trio_sentinel.runtime.clients.outbox import Reply
from trio_sentinel.runtime.clients.registry import CommandHandler
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.runtime.clients.tracking import Tracking, joined
from trio_sentinel.wire import resp
from trio_sentinel.wire.requests import NOT_INTEGER, refuse
from trio_sentinel.wire.resp import Argv, decode, strict_int

_MODES: Final = (b"bcast", b"optin", b"optout", b"noloop")


def tracking(session: Session, argv: Argv) -> Reply:
    """CLIENT TRACKING ON|OFF [REDIRECT id] [PREFIX p ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]."""
    asked = _options(session, argv[3:])
    word = argv[2].lower()
    if word == b"off":
        session.tracking = None
    elif word == b"on":
        session.tracking = joined(session.tracking or Tracking(), asked, is_on=session.tracking is not None)
    else:
        raise refuse("syntax error")
    return resp.OK


def _options(session: Session, words: Argv) -> Tracking:
    modes: set[bytes] = set()
    redirect, prefixes, at = 0, list[bytes](), 0
    while at < len(words):
        word, has_value = words[at].lower(), at + 1 < len(words)
        if word == b"redirect" and has_value:
            if redirect:
                raise refuse("A client can only redirect to a single other client")
            redirect = _existing(session, words[at + 1])
            at += 1
        elif word == b"prefix" and has_value:
            prefixes.append(words[at + 1])
            at += 1
        elif word in _MODES:
            modes.add(word)
        else:
            raise refuse("syntax error")
        at += 1
    return Tracking(modes=frozenset(modes), redirect=redirect, prefixes=tuple(prefixes))


def _existing(session: Session, word: bytes) -> int:
    number = strict_int(word)
    if number is None:
        raise refuse(NOT_INTEGER)
    if number not in session.context.clients.sessions:
        raise refuse("The client ID you want redirect to does not exist")
    return number


def trackinginfo(session: Session, argv: Argv) -> Reply:
    """CLIENT TRACKINGINFO."""
    known = session.tracking
    flags = [b"off"]
    if known is not None:
        flags = [b"on", *(mode for mode in _MODES if mode in known.modes)]
        if known.caching:
            flags.insert(2, b"caching-yes" if b"optin" in known.modes else b"caching-no")
    pairs = [
        (resp.bulk("flags"), resp.set_of([resp.bulk(flag) for flag in flags], session.proto)),
        (resp.bulk("redirect"), resp.integer(-1 if known is None else known.redirect)),
        (resp.bulk("prefixes"), resp.bulks(() if known is None else known.prefixes)),
    ]
    return resp.mapping(pairs, session.proto)


def getredir(session: Session, argv: Argv) -> Reply:
    """CLIENT GETREDIR."""
    return resp.integer(-1 if session.tracking is None else session.tracking.redirect)


def caching(session: Session, argv: Argv) -> Reply:
    """CLIENT CACHING YES|NO."""
    known = session.tracking
    if known is None:
        raise refuse(
            "CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
        )
    word = argv[2].lower()
    mode = {b"yes": b"optin", b"no": b"optout"}.get(word)
    if mode is None:
        raise refuse("syntax error")
    if mode not in known.modes:
        what, needed = decode(word).upper(), decode(mode).upper()
        raise refuse(f"CLIENT CACHING {what} is only valid when tracking is enabled in {needed} mode.")
    session.tracking = replace(known, caching=True)
    return resp.OK


HANDLERS: Final[dict[str, CommandHandler]] = {
    "client|caching": caching,
    "client|getredir": getredir,
    "client|tracking": tracking,
    "client|trackinginfo": trackinginfo,
}
"""By full name."""
