"""The subcommands of CLIENT (protocol/commands.md 3.4, V9)."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from trio_sentinel.runtime.clients.listing import Filter, flags_of, line_of, listed
from trio_sentinel.runtime.clients.outbox import NOTHING, Mute, Reply
from trio_sentinel.runtime.clients.registry import CommandHandler
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.wire import resp
from trio_sentinel.wire.requests import NOT_INTEGER, refuse
from trio_sentinel.wire.resp import Argv, decode, strict_int

_SHOWABLE = re.compile(rb"[!-~]*")
_BAD_BYTES: Final = "cannot contain spaces, newlines or special characters."
MAX_PAUSE_MS: Final = 60_000
MAX_NAME: Final = 1024  # bytes; otherwise a few clients make CLIENT LIST too long for an operator
_FLAGS: Final = b"AbBcdeFiIMNOPrRStTuUx"
_CAPAS: Final = b"r"


def checked_name(name: bytes, what: str = "Client names") -> bytes:
    """A name that can be shown in CLIENT LIST; empty means none."""
    if len(name) > MAX_NAME:
        raise refuse(f"{what} cannot be longer than {MAX_NAME} bytes")
    if not _SHOWABLE.fullmatch(name):
        raise refuse(f"{what} {_BAD_BYTES}")
    return name


# ---------------------------------------------------------------- filters


def _seconds(word: bytes, what: str) -> int:
    number = strict_int(word)
    if number is None:
        raise refuse(f"{what} is not an integer or out of range")
    if number <= 0:
        raise refuse(f"{what} should be greater than 0")
    return number


def _of_type(value: bytes) -> Filter:
    kind = value.lower()
    if kind not in (b"normal", b"master", b"primary", b"slave", b"replica", b"pubsub"):
        raise refuse(f"Unknown client type '{decode(value)}'")
    if kind == b"pubsub":
        return lambda client: client.subscriptions > 0
    if kind == b"normal":
        return lambda client: client.subscriptions == 0
    return lambda client: False


def _of_user(asking: Session, value: bytes) -> Filter:
    name = decode(value)
    if asking.context.acl.account(name) is None:
        raise refuse(f"No such user '{name}'")
    return lambda client: name == client.user_name


def _with_flags(value: bytes, place: str) -> Filter:
    if any(letter not in _FLAGS for letter in value):
        raise refuse(f"Unknown flags found in the {place} filter: {decode(value)}")
    return lambda client: all(letter in flags_of(client).encode() for letter in value)


def _with_capa(value: bytes, place: str) -> Filter:
    if any(letter not in _CAPAS for letter in value):
        raise refuse(f"Unknown capa found in the {place} filter: {decode(value)}")
    return lambda client: not value


def _in_database(value: bytes, name: str) -> Filter:
    number = strict_int(value)
    if number is None:
        raise refuse(f"{name} is not an integer or out of range")
    if not 0 <= number <= 15:
        raise refuse(f"{name} number should be between 0 and 15")
    return lambda client: number == 0


def _older(asking: Session, value: bytes) -> Filter:
    limit = _seconds(value, "maxage") * 1000
    now_ms = asking.context.model.now_ms()
    return lambda client: now_ms - client.connected_at_ms >= limit


def _idler(asking: Session, value: bytes) -> Filter:
    limit = _seconds(value, "idle") * 1000
    now_ms = asking.context.model.now_ms()
    return lambda client: now_ms - client.active_at_ms >= limit


_MAKERS: Final[dict[bytes, Callable[[Session, bytes], Filter]]] = {
    b"type": lambda asking, value: _of_type(value),
    b"addr": lambda asking, value: lambda client: client.transport.remote == decode(value),
    b"laddr": lambda asking, value: lambda client: client.transport.local == decode(value),
    b"ip": lambda asking, value: lambda client: client.host == decode(value),
    b"user": _of_user,
    b"name": lambda asking, value: lambda client: bool(value) and client.name == value,
    b"lib-name": lambda asking, value: lambda client: bool(value) and client.lib_name == value,
    b"lib-ver": lambda asking, value: lambda client: bool(value) and client.lib_ver == value,
    b"flags": lambda asking, value: _with_flags(value, "provided"),
    b"not-flags": lambda asking, value: _with_flags(value, "NOT-FLAGS"),
    b"capa": lambda asking, value: _with_capa(value, "provided"),
    b"not-capa": lambda asking, value: _with_capa(value, "NOT-CAPA"),
    b"db": lambda asking, value: _in_database(value, "DB"),
    b"not-db": lambda asking, value: _in_database(value, "NOT-DB"),
    b"maxage": _older,
    b"idle": _idler,
}
_NEVER_NEGATED: Final = (b"maxage", b"idle")


def _negated(fits: Filter) -> Filter:
    return lambda client: not fits(client)


def wanted(asking: Session, words: Argv, *, skip_me: bool) -> Filter:
    """A filter that combines all filters in `words`. When an option is repeated, the last value counts; ids add up."""
    filters: dict[bytes, Filter] = {}
    ids: dict[bytes, set[int]] = {}
    at = 0
    while at < len(words):
        if at + 1 == len(words):
            raise refuse("syntax error")
        option, value = words[at].lower(), words[at + 1]
        base = option.removeprefix(b"not-")
        if base == b"id":
            named, at = _numbers(words, at + 1)
            ids.setdefault(option, set()).update(named)
            fits = _numbered(ids[option])
            filters[option] = fits if base == option else _negated(fits)
            continue
        at += 2
        if option == b"skipme":
            if value.lower() not in (b"yes", b"no"):
                raise refuse("syntax error")
            skip_me = value.lower() == b"yes"
            continue
        if base not in _MAKERS or (base != option and base in _NEVER_NEGATED):
            raise refuse("syntax error")
        fits = _MAKERS.get(option, _MAKERS[base])(asking, value)
        filters[option] = fits if base == option else _negated(fits)
    all_of = tuple(filters.values())
    return lambda client: not (skip_me and client is asking) and all(fits(client) for fits in all_of)


def _numbers(words: Argv, at: int) -> tuple[set[int], int]:
    """The client numbers that begin at `at`, possibly none, and the position after them."""
    found: set[int] = set()
    while at < len(words) and (number := strict_int(words[at])) is not None:
        if number <= 0:
            raise refuse("client-id should be greater than 0")
        found.add(number)
        at += 1
    return found, at


def _numbered(ids: set[int]) -> Filter:
    return lambda client: client.id in ids


def info(session: Session, argv: Argv) -> Reply:
    """CLIENT INFO."""
    return resp.verbatim(line_of(session) + b"\n", session.proto)


def list_(session: Session, argv: Argv) -> Reply:
    """CLIENT LIST [filters]."""
    return listed(session, wanted(session, argv[2:], skip_me=False))


def kill(session: Session, argv: Argv) -> Reply:
    """CLIENT KILL ip:port, or with filters. A client that closes itself still gets the reply."""
    by_address = len(argv) == 3
    fits = wanted(session, (b"addr", argv[2]) if by_address else argv[2:], skip_me=not by_address)
    found = [client for client in session.context.clients if fits(client)]
    if by_address and not found:
        raise refuse("No such client")
    for client in found:
        if client is session:
            client.closing = True
        else:
            client.close(flush=False)
    return resp.OK if by_address else resp.integer(len(found))


# ---------------------------------------------------------------- the connection itself


def id_(session: Session, argv: Argv) -> Reply:
    """CLIENT ID."""
    return resp.integer(session.id)


def getname(session: Session, argv: Argv) -> Reply:
    """CLIENT GETNAME."""
    return resp.bulk(session.name) if session.name else resp.null_bulk(session.proto)


def setname(session: Session, argv: Argv) -> Reply:
    """CLIENT SETNAME."""
    session.name = checked_name(argv[2])
    return resp.OK


def setinfo(session: Session, argv: Argv) -> Reply:
    """CLIENT SETINFO LIB-NAME|LIB-VER value."""
    attribute, value = argv[2].lower(), argv[3]
    if attribute not in (b"lib-name", b"lib-ver"):
        raise refuse(f"Unrecognized option '{decode(argv[2])}'")
    checked_name(value, decode(argv[2]))
    if attribute == b"lib-name":
        session.lib_name = value
    else:
        session.lib_ver = value
    return resp.OK


def reply(session: Session, argv: Argv) -> Reply:
    """CLIENT REPLY ON|OFF|SKIP."""
    match argv[2].lower():
        case b"on":
            session.mute = Mute.NO
            session.write(resp.OK)
        case b"off":
            session.mute = Mute.YES
        case b"skip":
            session.mute = Mute.YES if session.mute is Mute.YES else Mute.NEXT
        case _:
            raise refuse("syntax error")
    return NOTHING


def pause(session: Session, argv: Argv) -> Reply:
    """CLIENT PAUSE ms [WRITE|ALL]."""
    mode = argv[3].lower() if len(argv) > 3 else b"all"
    if mode not in (b"write", b"all"):
        raise refuse("CLIENT PAUSE mode must be WRITE or ALL")
    length = strict_int(argv[2])
    if length is None:
        raise refuse("timeout is not an integer or out of range")
    if length < 0:
        raise refuse("timeout is negative")
    if length > MAX_PAUSE_MS:
        raise refuse(f"timeout is too long: the clients of a sentinel can be paused for at most {MAX_PAUSE_MS} ms")
    session.context.clients.pause(session.context.model.now_ms() + length, writes_only=mode == b"write")
    return resp.OK


def unpause(session: Session, argv: Argv) -> Reply:
    """CLIENT UNPAUSE."""
    session.context.clients.unpause()
    return resp.OK


def unblock(session: Session, argv: Argv) -> Reply:
    """CLIENT UNBLOCK id [TIMEOUT|ERROR]. Always 0: no command blocks its client here."""
    if len(argv) > 3 and argv[3].lower() not in (b"timeout", b"error"):
        raise refuse("CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
    if strict_int(argv[2]) is None:
        raise refuse(NOT_INTEGER)
    return resp.integer(0)


def no_evict(session: Session, argv: Argv) -> Reply:
    """CLIENT NO-EVICT on|off."""
    word = argv[2].lower()
    if word not in (b"on", b"off"):
        raise refuse("syntax error")
    session.no_evict = word == b"on"
    return resp.OK


HANDLERS: Final[dict[str, CommandHandler]] = {
    "client|getname": getname,
    "client|id": id_,
    "client|info": info,
    "client|kill": kill,
    "client|list": list_,
    "client|no-evict": no_evict,
    "client|pause": pause,
    "client|reply": reply,
    "client|setinfo": setinfo,
    "client|setname": setname,
    "client|unblock": unblock,
    "client|unpause": unpause,
}
"""By full name."""
