"""``trio-sentinel serve NAME -- valkey-server FILE``: its command line."""

from __future__ import annotations

import argparse
import os
from collections.abc import Sequence
from functools import partial
from typing import Final

import trio

from trio_sentinel.adapters.system import NAME
from trio_sentinel.adapters.tls import replication_context
from trio_sentinel.cli.client import access
from trio_sentinel.cli.client.groups import group_of
from trio_sentinel.cli.client.selection import select
from trio_sentinel.client.access import Access, Unusable, parse_where
from trio_sentinel.errors import StartupError
from trio_sentinel.follow.rules import MAX_SENTINELS
from trio_sentinel.follow.start import settings_of
from trio_sentinel.model.settings import Salvage
from trio_sentinel.model.values import Level
from trio_sentinel.serve import server_conf
from trio_sentinel.serve.machine import read_files
from trio_sentinel.serve.readiness import Readiness
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.serve.supervisor import Plan, Supervisor
from trio_sentinel.serve.timing import FAILOVER_TIMEOUT_S, HANDOVER_TIMEOUT_S

SENTINELS_VARIABLE: Final = "TRIO_SENTINEL_SENTINELS"
COUNT_VARIABLE: Final = "TRIO_SENTINEL_SENTINEL_COUNT"
ANSWER_S: Final = 2.0
"""How long a sentinel or a server may take to answer."""
ABOUT: Final = """\
Start a Redis or Valkey server in the role that the sentinels assign to it. On
SIGTERM, a master switches over to a replica before it stops."""
EPILOG: Final = f"""\
Example:
  {NAME} serve mymaster --sentinels 10.0.0.1,10.0.0.2,10.0.0.3 -- \\
      valkey-server /etc/valkey/valkey.conf

The authentication and TLS options apply to the sentinels. Credentials and TLS
settings for the servers come from the server's own configuration.

A second SIGTERM or SIGINT skips the switchover. The exit status is the
server's, or 128 plus the number of the signal that killed it.
"""


def make_parser() -> access.Parser:
    """The options of ``serve``."""
    parser = access.make_parser("serve", ABOUT, epilog=EPILOG)
    parser.refused = 1
    parser.add_argument("name", metavar="NAME", help="the master, as in 'sentinel monitor NAME ...'")
    parser.add_argument(
        "--sentinels",
        metavar="HOST:PORT,...",
        help=f"the sentinels (or set {SENTINELS_VARIABLE}; {access.DEFAULT_SENTINELS})",
    )
    parser.add_argument(
        "--sentinel-count",
        metavar="N",
        type=_count,
        default=os.environ.get(COUNT_VARIABLE) or None,
        help=f"how many sentinels there are, if one address leads to several (or set {COUNT_VARIABLE})",
    )
    parser.add_argument(
        "--handover-timeout",
        metavar="S",
        type=access.seconds,
        default=HANDOVER_TIMEOUT_S,
        help="stop after this time even if no replica has taken over (default: 20)",
    )
    parser.add_argument(
        "--failover-timeout",
        metavar="S",
        type=access.seconds,
        default=FAILOVER_TIMEOUT_S,
        help="how long a restarted master waits for a replica that may have newer data to replace it (default: 60)",
    )
    parser.add_argument(
        "--readiness-port",
        metavar="PORT",
        type=_port,
        help="answer HTTP probes on this port: 200 if the data is loaded and a replica is in sync, otherwise 503. "
        "/metrics has the relay's metrics",
    )
    parser.add_argument(
        "--relay-port",
        metavar="PORT",
        type=_port,
        help="accept clients on this port too, and hold each reply until replicas have confirmed it (durable mode)",
    )
    parser.add_argument(
        "--salvage-dir", metavar="DIR", help="save what the master may lack there before the server starts as a replica"
    )
    usual = Salvage(dir=".")
    for option, kind, default, about in (
        ("--salvage-max-mb", int, usual.max_mb, "the size limit of that directory"),
        ("--salvage-max-days", int, usual.max_days, "remove older salvages when a new one is saved"),
        ("--salvage-timeout", access.seconds, usual.timeout, "start after this time even if the files are not saved"),
    ):
        parser.add_argument(option, metavar="N", type=kind, default=default, help=f"{about} (default: {default:g})")
    access.add_login(parser, timeout=False)
    parser.set_defaults(timeout=ANSWER_S)
    parser.add_argument("command", nargs="*", metavar="-- SERVER FILE", help="the server, with its own options")
    return parser


def serve(words: Sequence[str]) -> int:
    """Run the words after ``serve``; the exit status."""
    at = words.index("--") if "--" in words else len(words)
    command = list(words[at + 1 :])
    parser = make_parser()
    given = parser.parse_args(words[:at])
    if given.command or not command:
        parser.error(f"Put the server command after --: {NAME} serve {given.name} -- valkey-server FILE")
    if server_conf.INFORMS & set(server_conf.arguments(command)[:1]):
        os.execvp(command[0], command)
    conf = server_conf.read(command, read_files)
    if conf.preloads:
        parser.error(
            "preload-file is not supported: the server would load it at every start, while serve chooses the role by "
            "its data files. Remove the setting, and restore the backup as restore.rdb (docs/backup.md)"
        )
    try:
        plan = _plan(given, command, conf)
    except (Unusable, ValueError) as error:
        parser.error(str(error))
    return trio.run(_run, plan, given.readiness_port)


def _port(text: str) -> int:
    if not (text.isdecimal() and 0 < int(text) < 2**16):
        raise argparse.ArgumentTypeError("must be a port from 1 to 65535")
    return int(text)


def _count(text: str) -> int:
    if not (text.isdecimal() and 0 < int(text) <= MAX_SENTINELS):
        raise argparse.ArgumentTypeError(f"must be a number from 1 to {MAX_SENTINELS}")
    return int(text)


async def _run(plan: Plan, readiness_port: int | None) -> int:
    from trio_sentinel.adapters.logs import Log, LogOptions

    log = Log(LogOptions(), stdout=2)
    async with trio.open_nursery() as nursery:
        metrics = None
        if plan.relay_port is not None:
            from trio_sentinel.serve.relay.service import Relay

            try:
                relay = Relay(plan.relay_port, plan, partial(_reread_access, plan.words), log)
            except StartupError as error:
                log(Level.WARNING, f"Cannot listen on --relay-port {plan.relay_port}: {error.lines[0]}")
                return 1
            nursery.start_soon(relay.run)
            metrics = relay.counters.as_text
        if readiness_port is not None:
            try:
                listeners = await trio.open_tcp_listeners(readiness_port)
            except OSError as error:
                log(Level.WARNING, f"Cannot listen on --readiness-port {readiness_port}: {error.strerror}")
                nursery.cancel_scope.cancel()
                return 1
            nursery.start_soon(trio.serve_listeners, Readiness(plan.conf.here, plan.servers, metrics).answer, listeners)
        status = await Supervisor(plan, log).run()
        nursery.cancel_scope.cancel()
    return status


def _plan(given: argparse.Namespace, command: Sequence[str], conf: ServerConf) -> Plan:
    """Raises Unusable and ValueError."""
    places, sentinels = _sentinels(given)
    servers = _access_to_servers(conf)
    if given.relay_port is not None and (given.relay_port in conf.ports or not conf.here.port):
        raise Unusable("--relay-port must differ from the server's port, and the server must listen on TCP")
    settings = settings_of(
        given.name,
        places,
        user=servers.user,
        password=servers.password,
        tls=servers.tls,
        sentinel_user=sentinels.user,
        sentinel_password=sentinels.password,
        sentinel_tls=sentinels.tls,
        answer_timeout=sentinels.timeout_s,
    )
    return Plan(
        words=command,
        conf=conf,
        settings=settings,
        sentinels=sentinels,
        servers=servers,
        failover_timeout_s=given.failover_timeout,
        handover_timeout_s=given.handover_timeout,
        salvage=None if given.salvage_dir is None else _salvage(given),
        relay_port=given.relay_port,
        sentinel_count=given.sentinel_count or 0,
    )


def _sentinels(given: argparse.Namespace) -> tuple[list[str], Access]:
    """The sentinels that were typed, or those of the master's group in the profile, and the login. That group also
    has the defaults for the ports in `given`. Raises Unusable."""
    import trio

    typed = (given.sentinels or os.environ.get(SENTINELS_VARIABLE) or "").replace(",", " ").split()
    wheres = [parse_where(place) for place in typed]
    selection = select(given, wheres, is_service=True)
    target = trio.run(partial(group_of, given.name, access.targets_of(given, wheres, selection), certain=True))
    for group in (one for one in selection.groups if one.name == target.name):
        given.relay_port = given.relay_port or group.relay_port
        given.readiness_port = given.readiness_port or group.readiness_port
    return typed or [str(where) for where in target.wheres], target.login()


def _salvage(given: argparse.Namespace) -> Salvage:
    try:
        return Salvage(**{name: getattr(given, f"salvage_{name}") for name in Salvage.__struct_fields__})
    except ValueError as error:
        raise ValueError(f"salvage: {error}") from None


def _reread_access(command: Sequence[str]) -> Access:
    """Raises Unusable."""
    return _access_to_servers(server_conf.read(command, read_files))


def _access_to_servers(conf: ServerConf) -> Access:
    """How the servers authenticate to each other. Raises Unusable."""
    try:
        tls = replication_context(conf.tls) if conf.uses_tls else None
    except StartupError as error:
        raise Unusable(f"Cannot use the server's TLS settings: {str(error).splitlines()[0]}") from None
    return Access(
        user=conf.masteruser or None,
        password=conf.masterauth or conf.requirepass or None,
        tls=tls,
        timeout_s=ANSWER_S,
    )
