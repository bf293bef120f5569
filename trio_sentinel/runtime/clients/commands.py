"""The commands without subcommands (connection, publish and subscribe, INFO, ROLE, SHUTDOWN), and the table of all."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from trio_sentinel.errors import CommandRefused
from trio_sentinel.model.inputs import BadHelloHeard, HelloHeard, MembersHeard, NoticeHeard, StandingOrdersHeard
from trio_sentinel.runtime.clients import (
    acl_commands,
    client_commands,
    operator_commands,
    peer_commands,
    sentinel_commands,
    tracking_commands,
)
from trio_sentinel.runtime.clients.accounts import Account
from trio_sentinel.runtime.clients.listing import client_summary, note_change
from trio_sentinel.runtime.clients.outbox import NOTHING, Reply
from trio_sentinel.runtime.clients.registry import CommandHandler
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.wire import info, members, notices, overrides, readings, resp
from trio_sentinel.wire.command_docs import help_lines
from trio_sentinel.wire.command_replies import reply_to_command
from trio_sentinel.wire.requests import refuse
from trio_sentinel.wire.resp import Argv
from trio_sentinel.wire.server_commands import HELLO_CHANNEL

MAX_PATTERNS: Final = 16384  # different patterns of all clients together

_NO_PASSWORD: Final = (
    "AUTH <password> called without any password configured for the default user. "
    "Are you sure your configuration is correct?"
)
_HELLO_FIRST: Final = (
    "HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> "
    "option can be used to authenticate the client and select the RESP protocol version at the same time"
)


# ---------------------------------------------------------------- connection


def ping(session: Session, argv: Argv) -> Reply:
    """PING [message]."""
    if len(argv) > 2:
        raise refuse("wrong number of arguments for 'ping' command")
    if session.in_pubsub:
        return resp.bulks([b"pong", argv[1] if len(argv) == 2 else b""])
    return resp.bulk(argv[1]) if len(argv) == 2 else resp.PONG


def _login(session: Session, command: bytes, name: bytes, password: bytes) -> Account:
    """The user with that password; raises the error of protocol/commands.md 3.2. The ACL log shows `command`."""
    user = session.context.acl.login(name, password)
    if user is None:
        acl_commands.note_failed_login(session, command, name)
        raise CommandRefused("WRONGPASS", "invalid username-password pair or user is disabled.")
    return user


def auth(session: Session, argv: Argv) -> Reply:
    """AUTH [user] password."""
    if len(argv) > 3:
        raise refuse("syntax error")
    if len(argv) == 2 and session.context.acl.passwordless:
        raise refuse(_NO_PASSWORD)
    session.log_in(_login(session, argv[0], argv[1] if len(argv) == 3 else b"default", argv[-1]))
    return resp.OK


def hello(session: Session, argv: Argv) -> Reply:
    """HELLO [protover [AUTH user pass] [SETNAME name]]. Checks all arguments before it changes anything (V9)."""
    proto = session.proto
    login: tuple[bytes, bytes] | None = None
    name: bytes | None = None
    if len(argv) > 1:
        asked = resp.strict_int(argv[1])
        if asked is None:
            raise refuse("Protocol version is not an integer or out of range")
        if asked not in (2, 3):
            raise CommandRefused("NOPROTO", "unsupported protocol version")
        proto = asked
    at = 2
    while at < len(argv):
        option, left = argv[at].lower(), len(argv) - at - 1
        if option == b"auth" and left >= 2:
            login = (argv[at + 1], argv[at + 2])
            at += 3
        elif option == b"setname" and left >= 1:
            name = client_commands.checked_name(argv[at + 1])
            at += 2
        else:
            raise refuse(f"Syntax error in HELLO option '{resp.decode(argv[at])}'")
    if login is not None:
        session.log_in(_login(session, argv[0], *login))
    if session.user is None:
        raise CommandRefused("NOAUTH", _HELLO_FIRST)
    if name is not None:
        session.name = name
    session.proto = proto
    directives = session.context.directives
    redis = directives.extended_redis_compatibility
    pairs = [
        (resp.bulk("server"), resp.bulk("redis" if redis else "valkey")),
        (resp.bulk("version"), resp.bulk(info.COMPATIBLE_VERSION if redis else info.SPOKEN_VERSION)),
        (resp.bulk("proto"), resp.integer(proto)),
        (resp.bulk("id"), resp.integer(session.id)),
        (resp.bulk("mode"), resp.bulk("sentinel")),
        (resp.bulk("modules"), resp.array([])),
    ]
    if directives.availability_zone:
        pairs.append((resp.bulk("availability_zone"), resp.bulk(directives.availability_zone)))
    return resp.mapping(pairs, proto)


def command(session: Session, argv: Argv) -> Reply:
    """COMMAND and its subcommands."""
    return reply_to_command(session.context.commands, argv, session.proto)


def _help_of(container: str) -> CommandHandler:
    return lambda session, argv: resp.simples(help_lines(container))


# ---------------------------------------------------------------- publish and subscribe


def _confirm(session: Session, kind: str, name: bytes | None) -> None:
    """Confirm one channel or pattern, with the new number of subscriptions."""
    shown = resp.null_bulk(session.proto) if name is None else resp.bulk(name)
    session.write(resp.push([resp.bulk(kind), shown, resp.integer(session.subscriptions)], session.proto))


def subscribe(session: Session, argv: Argv) -> Reply:
    """SUBSCRIBE channel ..."""
    for name in argv[1:]:
        session.context.publisher.subscribe(session, name)
        _confirm(session, "subscribe", name)
    return NOTHING


def psubscribe(session: Session, argv: Argv) -> Reply:
    """PSUBSCRIBE pattern ..."""
    for name in argv[1:]:
        session.context.publisher.psubscribe(session, name)
        _confirm(session, "psubscribe", name)
    if session.context.publisher.patterns > MAX_PATTERNS:
        session.context.clients.cut_patterns()
    return NOTHING


def unsubscribe(session: Session, argv: Argv) -> Reply:
    """UNSUBSCRIBE [channel ...]."""
    publisher = session.context.publisher
    return _end(session, "unsubscribe", argv[1:] or publisher.subscriptions(session).channels, publisher.unsubscribe)


def punsubscribe(session: Session, argv: Argv) -> Reply:
    """PUNSUBSCRIBE [pattern ...]."""
    publisher = session.context.publisher
    return _end(session, "punsubscribe", argv[1:] or publisher.subscriptions(session).patterns, publisher.punsubscribe)


def _end(session: Session, kind: str, names: Iterable[bytes], end: Callable[[Session, bytes], None]) -> Reply:
    for name in tuple(names) or (None,):
        if name is not None:
            end(session, name)
        _confirm(session, kind, name)
    return NOTHING


def publish(session: Session, argv: Argv) -> Reply:
    """PUBLISH of a hello. A malformed hello gets the same reply and is ignored."""
    if resp.decode(argv[1]) != HELLO_CHANNEL:
        raise refuse("Only HELLO messages are accepted by Sentinel instances.")
    hello, model = readings.hello(argv[2]), session.context.model
    if hello is not None:
        model.hear(HelloHeard(hello, direct=True))
    elif (told := overrides.in_message(argv[2])) is not None:
        model.hear(StandingOrdersHeard(*told, model.wall_ms()))
    elif (listed := members.in_message(argv[2])) is not None:
        model.hear(MembersHeard(listed))
    elif (notice := notices.in_message(argv[2])) is not None:
        model.hear(NoticeHeard(notice))
    elif (bad := readings.bad_hello(argv[2])) is not None:
        model.hear(BadHelloHeard(*bad))
    return resp.integer(1)


# ---------------------------------------------------------------- the process


def role(session: Session, argv: Argv) -> Reply:
    """ROLE."""
    return resp.array([resp.bulk("sentinel"), resp.bulks(session.context.model.state.masters)])


def shutdown(session: Session, argv: Argv) -> Reply:
    """SHUTDOWN [NOSAVE|SAVE] [NOW] [FORCE] [SAFE] [FAILOVER] [ABORT]. No reply on success."""
    words = {word.lower() for word in argv[1:]}
    known = {b"nosave", b"save", b"now", b"force", b"safe", b"failover", b"abort"}
    if words - known or {b"save", b"nosave"} <= words or (b"abort" in words and len(argv) > 2):
        raise refuse("syntax error")
    if b"abort" in words:
        raise refuse("No shutdown in progress.")
    if b"failover" in words:
        raise refuse("SHUTDOWN FAILOVER is only supported in cluster mode.")
    session.context.shutdown(f"User requested shutdown... (user request from '{client_summary(session)}')")
    note_change(session, "SHUTDOWN")  # the journal has only events
    session.closing = True  # later commands of the same packet must not run
    return NOTHING


def information(session: Session, argv: Argv) -> Reply:
    """INFO [section ...]. A bulk string in RESP3 as well."""
    context = session.context
    sections = info.wanted_sections(argv[1:])
    scripts, model = context.scripts, context.model
    lines = info.sentinel_lines(
        model.state, scripts.running, scripts.queued, model.now_ms(), model.observations, session.discovery
    )
    facts = _facts(session) if sections != ("sentinel",) else {}
    mode = "redis_mode" if context.directives.extended_redis_compatibility else "server_mode"
    return resp.bulk(info.render(sections, facts, context.identity.listeners, lines, mode=mode))


def _facts(session: Session) -> dict[str, str | int]:
    """The fields of INFO outside the Sentinel section."""
    context, clients, publisher = session.context, session.context.clients, session.context.publisher
    identity, now_ms = context.identity, context.model.now_ms()
    uptime_s = max(0, now_ms - identity.started_at_ms) // 1000
    wall_ms = context.model.wall_ms()
    paused = clients.paused_until_ms is not None
    return {
        "os": identity.os,
        "arch_bits": identity.arch_bits,
        "process_id": identity.pid,
        "run_id": identity.run_id,
        "tcp_port": context.directives.port,
        "server_time_usec": wall_ms * 1000,
        "uptime_in_seconds": uptime_s,
        "uptime_in_days": uptime_s // 86400,
        "hz": 10,
        "configured_hz": 10,
        "clients_hz": 10,
        "lru_clock": wall_ms // 1000 & 0xFFFFFF,
        "executable": identity.executable,
        "config_file": identity.config_file,
        "availability_zone": context.directives.availability_zone,
        "trio_sentinel_version": identity.version,
        "connected_clients": len(clients),
        "maxclients": context.directives.maxclients,
        "tracking_clients": sum(other.tracking is not None for other in clients),
        "pubsub_clients": publisher.clients,
        "paused_reason": "client_pause" if paused else "none",
        "paused_actions": ("write" if clients.pause_writes_only else "all") if paused else "none",
        "paused_timeout_milliseconds": max(0, (clients.paused_until_ms or now_ms) - now_ms),
        "total_connections_received": clients.received,
        "total_commands_processed": clients.commands,
        "total_net_input_bytes": clients.net_input,
        "total_net_output_bytes": clients.net_output,
        "rejected_connections": clients.rejected,
        "pubsub_channels": publisher.channels,
        "pubsub_patterns": publisher.patterns,
        "total_error_replies": clients.errors,
        "total_reads_processed": clients.reads,
        "total_writes_processed": clients.writes,
        "evicted_clients": clients.evicted,
        "client_query_buffer_limit_disconnections": clients.cut_for_query,
        "client_output_buffer_limit_disconnections": clients.cut_for_output,
        "acl_access_denied_auth": clients.denied_auth,
        "acl_access_denied_cmd": clients.denied_command,
        "acl_access_denied_channel": clients.denied_channel,
        "acl_access_denied_tls_cert": clients.denied_certificate,
        **clients.rates.fields(),
        **{name: f"{seconds:.6f}" for name, seconds in context.cpu_seconds().items()},
    }


HANDLERS: Final[dict[str, CommandHandler]] = {
    "auth": auth,
    "command": command,
    "hello": hello,
    "info": information,
    "ping": ping,
    "psubscribe": psubscribe,
    "publish": publish,
    "punsubscribe": punsubscribe,
    "role": role,
    "shutdown": shutdown,
    "subscribe": subscribe,
    "unsubscribe": unsubscribe,
    **{f"{container}|help": _help_of(container) for container in ("acl", "client", "sentinel")},
    **{f"command|{sub}": command for sub in ("count", "docs", "getkeys", "getkeysandflags", "help", "info", "list")},
    **acl_commands.HANDLERS,
    **client_commands.HANDLERS,
    **operator_commands.HANDLERS,
    **peer_commands.HANDLERS,
    **sentinel_commands.HANDLERS,
    **tracking_commands.HANDLERS,
}
"""All handlers, by the full name in the table of commands."""
