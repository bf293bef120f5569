"""What the answers of servers and sentinels mean for the next failover. Pure: answers -> findings."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Literal, TypeAlias

from attrs import frozen

from trio_sentinel.model.diagnosis.reasons import Code, hint_about
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import Address, Hello, Role, RunId

if TYPE_CHECKING:
    from trio_sentinel.cli.doctor.servers import Login, Server

Level: TypeAlias = Literal["ok", "warning", "problem"]


@frozen(kw_only=True)
class Finding:
    """One thing that was tried."""

    level: Level
    about: str
    """The address of a server or sentinel, the name of a master, or a file."""
    code: str
    """For programs; it never changes its meaning."""
    text: str
    hint: str = ""
    """What to do next."""


def about_server(
    master: MasterSnapshot, server: Server, *, is_spare: bool = False, is_master_ready: bool = True
) -> Iterator[Finding]:
    """Login, rights and CONFIG at one server. `is_spare`: a failover would work without it."""
    about = str(server.address)
    if server.unreachable is not None:
        reason = server.unreachable
        hint = reason.hint
        if reason.code in (Code.PASSWORD_MISSING.value, Code.WRONG_PASSWORD.value):
            hint = f"Set the right one: sentinel auth-pass {master.name} PASSWORD (and auth-user, with ACL users)"
        elif reason.code == "no-name":
            hint = Code.NAME_UNRESOLVED.hint
        elif reason.code == "refused":
            hint = "Is the server running, and does it listen on this address? See bind and protected-mode there"
        level: Level = "warning" if is_spare else "problem"
        text = f"{reason.text}. This is the master" if server.address == master.address else reason.text
        yield Finding(level=level, about=about, code=reason.code, text=text, hint=hint)
        return
    if server.reading.loading:
        text, hint = "It is loading its data, so not everything could be tried", "Wait until it is done, and ask again"
        yield Finding(level="warning", about=about, code=Code.LOADING.value, text=text, hint=hint)
        return
    if forbidden := [command for command, error in server.refused.items() if "NOPERM" in error]:
        rights = [f"+{command.lower().replace(' ', '|')}" for command in forbidden]
        rights += ["&__sentinel__:hello"] if {"PUBLISH", "SUBSCRIBE"} & set(forbidden) else []
        yield Finding(
            level="problem",
            about=about,
            code=Code.NOT_PERMITTED.value,
            text=f"The sentinel may not use {', '.join(forbidden)}, which a failover needs",
            hint=f"Give its user these rights: ACL SETUSER {master.settings.auth_user or 'default'} {' '.join(rights)}",
        )
    for command, error in server.refused.items():
        if "NOPERM" in error:
            continue
        if not error.startswith("ERR unknown command"):
            text = f"It answers {command} with an error: {error}"
            yield Finding(level="problem", about=about, code="answers-badly", text=text, hint=hint_about(error))
        else:
            yield Finding(
                level="problem",
                about=about,
                code=Code.COMMAND_MISSING.value,
                text=f"{command} is refused, which a failover needs: {error}",
                hint="If the command has another name there, say so: "
                f"sentinel rename-command {master.name} {command.partition(' ')[0]} NEW-NAME",
            )
    if server.config is None and "CONFIG REWRITE" not in server.refused:
        text = "CONFIG GET is refused, so masterauth, min-replicas-to-write and persistence cannot be looked at"
        yield Finding(level="warning", about=about, code="no-config-get", text=text, hint="Look at them on the server")
    if server.reading.role is Role.REPLICA and server.reading.master_link_up is False and is_master_ready:
        yield Finding(
            level="problem",
            about=about,
            code=Code.LINK_DOWN.value,
            text="It has no connection to its master, so its data are old",
            hint="Its own log says why. Often masterauth there is missing or wrong",
        )


def about_data(master: MasterSnapshot, servers: Sequence[Server]) -> Iterator[Finding]:
    """What would stop writes after a failover, or lose data."""
    reached = [server for server in servers if server.unreachable is None]
    masters = [server for server in reached if server.is_master]
    if not masters and len(reached) == len(servers):
        text = "None of its servers says that it is a master"
        yield Finding(level="problem", about=master.name, code="no-master", text=text, hint="Is the address right?")
    for server in reached:
        if server.address == master.address and server.reading.role is Role.REPLICA and masters:
            text = f"{server.address} is monitored as the master, and it is a replica"
            right = masters[0].address
            hint = f"A new sentinel needs the master: sentinel monitor {master.name} {right.host} {right.port} QUORUM"
            yield Finding(level="warning", about=master.name, code=Code.MASTER_IS_REPLICA.value, text=text, hint=hint)
    if len(masters) > 1:
        names = " and ".join(str(server.address) for server in masters)
        text = f"{names} both say that they are the master"
        hint = "A running sentinel makes the old one a replica, and the writes that it took alone are lost. "
        hint += "It leaves alone what belongs to another deployment"
        yield Finding(level="problem", about=master.name, code="two-masters", text=text, hint=hint)
    if len(servers) == len(masters) == 1:
        text, hint = "The master has no replica, so there is nothing to fail over to", "Start a replica of it"
        yield Finding(level="problem", about=master.name, code=Code.NO_REPLICA.value, text=text, hint=hint)
    replicas = [server for server in reached if not server.is_master]
    if replicas and all(server.reading.priority == 0 for server in replicas):
        text = "No replica may become the master: replica-priority is 0 on all of them"
        hint = "On one of them at least: CONFIG SET replica-priority 100, and CONFIG REWRITE"
        yield Finding(level="problem", about=master.name, code=Code.PRIORITY_ZERO.value, text=text, hint=hint)
    for server in reached:
        config = server.config or {}
        least = config.get("min-replicas-to-write", config.get("min-slaves-to-write", "0"))
        left = len(servers) - 2  # of the servers, one is lost and one is the new master
        if least.isdecimal() and int(least) > max(left, 0) and len(servers) > 1:
            yield Finding(
                level="warning",
                about=str(server.address),
                code="writes-stop",
                text=f"min-replicas-to-write is {least}; after a failover {max(left, 0)} would be left, and it would "
                "refuse all writes",
                hint="Lower it, or add a replica",
            )
        if server.is_master and config.get("save") == "" and config.get("appendonly") == "no":
            yield Finding(
                level="warning",
                about=str(server.address),
                code="no-persistence",
                text="The master writes nothing to its disk. If it restarts before a failover, it is empty, and its "
                "replicas may copy that before a sentinel can stop them",
                hint="Set appendonly yes or save there, or start it with trio-sentinel serve",
            )
    if len(servers) > 1 and (hasty := [str(one.address) for one in reached if _syncs_immediately(one)]):
        yield Finding(
            level="warning",
            about=master.name,
            code="no-sync-delay",
            text=f"A full resynchronisation starts without delay on {', '.join(hasty)}. If the master restarts with "
            "older data, its replicas can copy that before a sentinel has promoted one of them",
            hint="Set repl-diskless-sync yes and repl-diskless-sync-delay 5, or start the servers with trio-sentinel "
            "serve",
        )


def _syncs_immediately(server: Server) -> bool:
    config = server.config or {}
    return config.get("repl-diskless-sync") == "no" or config.get("repl-diskless-sync-delay") == "0"


def about_masterauth(
    master: MasterSnapshot, servers: Sequence[Server], refused: Mapping[tuple[Address, Login], str]
) -> Iterator[Finding]:
    """Every server may have to follow every other one."""
    for server in servers:
        login = login_of(server)
        if login is None:
            continue
        others = [other.address for other in servers if other is not server and (other.address, login) in refused]
        if others:
            what = "has no masterauth" if login[1] is None else "has a wrong masterauth or masteruser"
            yield Finding(
                level="problem",
                about=str(server.address),
                code="masterauth",
                text=f"It {what}: {' and '.join(map(str, others))} would refuse it as a replica",
                hint="Set masterauth there to the password of the servers, also on the master: after a failover it "
                "is a replica",
            )


def login_of(server: Server) -> Login | None:
    """With what a server logs in at its master; None where that cannot be seen."""
    if server.config is None:
        return None
    return server.config.get("masteruser") or None, server.config.get("masterauth") or None


def about_ids(master: MasterSnapshot, my_id: RunId | None, hellos: Sequence[Hello], running: bool) -> Iterator[Finding]:
    """Two sentinels with one id count as one, and vote twice."""
    places: dict[RunId, dict[Address, None]] = {}
    for hello in hellos:
        places.setdefault(hello.run_id, {})[Address(hello.host, hello.port)] = None
    hint = "One sentinel.conf was copied after its first start. Stop one, remove its line sentinel myid, start it again"
    for run_id, addresses in places.items():
        names = " and ".join(map(str, addresses))
        if len(addresses) > 1:
            text = f"{names} have the same id {run_id[:8]}..."
            yield Finding(level="problem", about=master.name, code=Code.COPIED_ID.value, text=text, hint=hint)
        elif run_id == my_id and not running:
            text = f"{names} runs with the id that is in this file"
            yield Finding(level="problem", about=master.name, code=Code.COPIED_ID.value, text=text, hint=hint)
