"""The subcommands of ACL (protocol/acl.md 2).

Every change of the users must be followed by `_tell` and by `_apply_to_clients`, which applies it to the connected
clients.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from trio_sentinel.errors import CommandRefused
from trio_sentinel.runtime.clients.accounts import PROVEN_PEER
from trio_sentinel.runtime.clients.listing import line_of, note_change
from trio_sentinel.runtime.clients.outbox import Reply, Slot
from trio_sentinel.runtime.clients.registry import CommandHandler, UserFile
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.wire import resp
from trio_sentinel.wire.acl import file as acl_file
from trio_sentinel.wire.acl.changes import changes
from trio_sentinel.wire.acl.selector import Denial, Selector
from trio_sentinel.wire.acl.user import BAD_NAME, BadWord, Unmatched, User, is_name, merged
from trio_sentinel.wire.commands import CATEGORIES, COMMANDS, every
from trio_sentinel.wire.requests import NOT_INTEGER, refuse
from trio_sentinel.wire.resp import Argv, bulk, decode, encode, strict_int

_NO_FILE: Final = (
    "This instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER command "
    "and then issue a CONFIG REWRITE (assuming you have a configuration file set) in order to store users in the "
    "configuration."
)
_BITS: Final = "ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096"
_NOT_SAVED: Final = "There was an error trying to save the ACLs. Please check the server logs for more information"
_SHOWN_REFUSALS: Final = 10
MAX_USERS: Final = 4096  # stock has no limit


def _wrong(argv: Argv) -> str:
    return f"unknown subcommand or wrong number of arguments for '{decode(argv[1])}'. Try ACL HELP."


# ---------------------------------------------------------------- refusals


def note_denial(session: Session, denial: Denial, user: str) -> None:
    """Record a refused command or channel for ACL LOG and INFO."""
    clients = session.context.clients
    if denial.reason == "channel":
        clients.denied_channel += 1
    else:
        clients.denied_command += 1
    _note(session, denial.reason, denial.object, encode(user))


def note_failed_login(session: Session, command: bytes, name: bytes) -> None:
    """Record a failed login for ACL LOG and INFO."""
    session.context.clients.denied_auth += 1
    _note(session, "auth", command, name)


def note_unknown_certificate(session: Session, name: str) -> None:
    """Record a client certificate that names no enabled user."""
    session.context.clients.denied_certificate += 1
    _note(session, "tls-cert", b"TLS", encode(name))


def _note(session: Session, reason: str, what: bytes, user: bytes) -> None:
    session.context.acl_log.note(reason, what, user, line_of(session), session.context.model.wall_ms())


def log(session: Session, argv: Argv) -> Reply:
    """ACL LOG [count | RESET]."""
    if len(argv) > 3:
        raise refuse(_wrong(argv))
    known = session.context.acl_log
    count = strict_int(argv[2]) if len(argv) == 3 else _SHOWN_REFUSALS
    if count is None:
        if argv[2].lower() != b"reset":
            raise refuse(NOT_INTEGER)
        known.clear()
        return resp.OK
    now_ms = session.context.model.wall_ms()
    return resp.array([refusal.entry(now_ms, session.proto) for refusal in known.entries[: max(0, count)]])


# ---------------------------------------------------------------- showing


def whoami(session: Session, argv: Argv) -> Reply:
    """ACL WHOAMI."""
    return bulk(session.user_name)


def users(session: Session, argv: Argv) -> Reply:
    """ACL USERS."""
    return resp.bulks(sorted(map(encode, session.context.acl.users)))


def list_(session: Session, argv: Argv) -> Reply:
    """ACL LIST."""
    return resp.bulks(acl_file.lines_of(session.context.acl.users))


def getuser(session: Session, argv: Argv) -> Reply:
    """ACL GETUSER name."""
    user = session.context.acl.users.get(decode(argv[2]))
    if user is None:
        return resp.null_bulk(session.proto)
    selectors = [resp.mapping(_selector_pairs(selector), session.proto) for selector in user.selectors]
    pairs = [
        (bulk("flags"), resp.set_of([bulk(flag) for flag in user.flags], session.proto)),
        (bulk("passwords"), resp.bulks(user.hashes)),
        *_selector_pairs(user.root),
        (bulk("selectors"), resp.array(selectors)),
    ]
    return resp.mapping(pairs, session.proto)


def _selector_pairs(selector: Selector) -> list[tuple[bytes, bytes]]:
    return [
        (bulk("commands"), bulk(selector.shown_commands)),
        (bulk("keys"), bulk(selector.shown_keys)),
        (bulk("channels"), bulk(selector.shown_channels)),
        (bulk("databases"), bulk(selector.shown_databases)),
    ]


def cat(session: Session, argv: Argv) -> Reply:
    """ACL CAT [category]. Shows commands that ``rename-command`` removed as well, because rules may name them."""
    if len(argv) > 3:
        raise refuse(_wrong(argv))
    if len(argv) == 2:
        return resp.bulks(CATEGORIES)
    category = decode(argv[2]).lower()
    if category not in CATEGORIES:
        raise refuse(f"Unknown category '{decode(argv[2])}'")
    return resp.bulks([command.name for command in every(COMMANDS) if "@" + category in command.categories])


def genpass(session: Session, argv: Argv) -> Reply:
    """ACL GENPASS [bits]: hexadecimal digits."""
    if len(argv) > 3:
        raise refuse(_wrong(argv))
    bits = strict_int(argv[2]) if len(argv) == 3 else 256
    if bits is None:
        raise refuse(NOT_INTEGER)
    if not 1 <= bits <= 4096:
        raise refuse(_BITS)
    digits = (bits + 3) // 4
    return bulk(session.context.random_bytes((digits + 1) // 2).hex()[:digits])


def dryrun(session: Session, argv: Argv) -> Reply:
    """ACL DRYRUN user command [arg ...]. A refusal is a normal reply here, not an error."""
    user = session.context.acl.users.get(decode(argv[2]))
    if user is None:
        raise refuse(f"User '{decode(argv[2])}' not found")
    request = argv[3:]
    command = session.context.commands.get(request[0].lower())
    if command is not None and command.subcommands and len(request) > 1:
        command = command.subcommands.get(request[1].lower())
    if command is None:
        raise refuse(f"Command '{decode(request[0])}' not found")
    if not command.accepts(len(request)):
        raise refuse(f"wrong number of arguments for '{command.name}' command")
    denial = user.denial(command, request)
    if denial is None:
        return resp.OK
    kind = "run the '{}' command" if denial.reason == "command" else "access the '{}' channel"
    return bulk(f"User {user.name} has no permissions to {kind.format(decode(denial.object))}")


# ---------------------------------------------------------------- changing


def setuser(session: Session, argv: Argv) -> Reply:
    """ACL SETUSER name [rule ...]. Applies all rules, or none when one is wrong."""
    acl, name = session.context.acl, decode(argv[2])
    if not is_name(name):
        raise refuse(BAD_NAME)
    if name not in acl.users and len(acl.users) >= MAX_USERS:
        raise refuse("Too many users")
    user = acl.users.get(name) or User(name=name, root=acl.fresh)
    try:
        changed = user.changed(merged(argv[3:]), acl.fresh)
    except Unmatched as opened:
        raise refuse(f"Unmatched parenthesis in acl selector starting at '{decode(opened.word)}'.") from None
    except BadWord as bad:
        raise refuse(f"Error in ACL SETUSER modifier '{decode(bad.word)}': {bad.reason}") from None
    before = acl.users
    acl.put(changed)
    _tell(session, "SETUSER", before, acl.users)
    _apply_to_clients(session)
    return resp.OK


def deluser(session: Session, argv: Argv) -> Reply:
    """ACL DELUSER name ..."""
    names = [decode(word) for word in argv[2:]]
    if acl_file.DEFAULT in names:
        raise refuse("The 'default' user cannot be removed")
    acl = session.context.acl
    before = acl.users
    deleted = sum([acl.remove(name) for name in names])
    _tell(session, "DELUSER", before, acl.users)
    _apply_to_clients(session)
    return resp.integer(deleted)


def _tell(session: Session, command: str, before: acl_file.Users, after: acl_file.Users) -> None:
    """Say who changed which user."""
    for change in changes(before, after):
        note_change(session, f"ACL {command} {change}")


def _apply_to_clients(session: Session) -> None:
    """Apply the current users to all connected clients.

    A client is closed when its user was deleted, or may no longer read a channel that the client subscribed to. A
    client that has not logged in follows the default user.
    """
    acl = session.context.acl
    for client in session.context.clients:
        user = client.user
        if user is PROVEN_PEER:
            continue
        if user is not None and acl.account(user.name) is not user:
            client.close_soon()
            continue
        client.follow_default(acl.initial_account())
        if user is not None and not user.unrestricted:
            held = session.context.publisher.subscriptions(client)
            heard = [(name, False) for name in held.channels] + [(name, True) for name in held.patterns]
            if not all(user.user.may_hear(name, pattern=pattern) for name, pattern in heard):
                client.close_soon()


# ---------------------------------------------------------------- the file


def save(session: Session, argv: Argv) -> Reply:
    """ACL SAVE. The reply comes when the file is on disk. It is read before, to tell what it loses."""
    file = session.context.acl_file
    if file is None:
        raise refuse(_NO_FILE)

    def replace(found: bytes | str, then: Callable[[str | None], None]) -> None:
        users = session.context.acl.users

        def written(problem: str | None) -> None:
            if problem is None:
                _tell_saved(session, file, found, users)
            then(problem)

        file.write(acl_file.write_file(users), written)

    def saved(problem: str | None, slot: Slot) -> None:
        if problem is not None:
            session.context.warn(problem)
            raise refuse(_NOT_SAVED)
        session.fill(slot, resp.OK)

    return session.wait_for(lambda then: file.read(lambda found: replace(found, then)), saved)


def _tell_saved(session: Session, file: UserFile, found: bytes | str, users: acl_file.Users) -> None:
    """Say who replaced `found` by `users`."""
    command = f"SAVE to {file.name}"
    try:
        _tell(session, command, _users_in(session, file, found), users)
    except CommandRefused:
        note_change(session, f"ACL {command} overwrote a file that could not be loaded")


def _users_in(session: Session, file: UserFile, found: bytes | str) -> acl_file.Users:
    """The users in what was read of the file. Raises CommandRefused."""
    if isinstance(found, str):
        raise refuse(found)
    try:
        return acl_file.read_file(found, file.name, session.context.acl.fresh)
    except acl_file.BadFile as bad:
        raise refuse(str(bad)) from None


def load(session: Session, argv: Argv) -> Reply:
    """ACL LOAD: the users of the file, or no change at all."""
    file = session.context.acl_file
    if file is None:
        raise refuse(_NO_FILE)

    def read(found: bytes | str, slot: Slot) -> None:
        acl = session.context.acl
        before = acl.users
        acl.put_all(_users_in(session, file, found))
        _tell(session, f"LOAD from {file.name}", before, acl.users)
        session.fill(slot, resp.OK)
        _apply_to_clients(session)

    return session.wait_for(file.read, read)


HANDLERS: Final[dict[str, CommandHandler]] = {
    "acl|cat": cat,
    "acl|deluser": deluser,
    "acl|dryrun": dryrun,
    "acl|genpass": genpass,
    "acl|getuser": getuser,
    "acl|list": list_,
    "acl|load": load,
    "acl|log": log,
    "acl|save": save,
    "acl|setuser": setuser,
    "acl|users": users,
    "acl|whoami": whoami,
}
"""By full name."""
