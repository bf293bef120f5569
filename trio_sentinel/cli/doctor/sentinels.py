"""Whether the sentinels of a master reach each other: asked from here, and asked from them."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Final

from trio_sentinel.adapters import system
from trio_sentinel.cli.client.cluster import explained
from trio_sentinel.cli.doctor.advice import Finding
from trio_sentinel.cli.doctor.trust import Trust
from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import (
    FOUND_SERVER,
    WRONG_LOGIN,
    NoAnswer,
    denial,
    open_connection,
)
from trio_sentinel.model.diagnosis.reasons import Code, Reason
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.wire.conf import Directives
from trio_sentinel.wire.fields import flags_of, instances_of
from trio_sentinel.wire.replies import ErrorText

SILENT: Final = "timeout"
NOT_RUNNING: Final = "not-running"
EVERY: Final = ("*", "::*", "::", "0.0.0.0")
"""How `bind` names all addresses of the machine."""


def own_address(directives: Directives) -> Address:
    """Where a sentinel with these directives is reached on this machine."""
    hosts = [host.lstrip("-") for host in directives.bind if host.lstrip("-") not in EVERY]
    return Address((*hosts, "127.0.0.1")[0], system.main_port(directives))


async def is_running(directives: Directives, my_id: RunId | None, access: Access) -> bool | Reason:
    """Whether a sentinel runs on this machine with the port and the id of the file; or why the one that listens there
    does not say it."""
    try:
        async with open_connection(own_address(directives), access) as connection:
            reply = await connection.ask("SENTINEL", "MYID")
    except NoAnswer as error:
        return error.reason if error.reason.code in (*WRONG_LOGIN, Code.NOT_PERMITTED.value, SILENT) else False
    refusal = denial(reply) if isinstance(reply, ErrorText) else None
    return refusal or (my_id is not None and reply == my_id)


async def foreign_servers(directives: Directives, master: str, access: Access) -> dict[Address, Reason]:
    """The known servers of a master whose addresses others have got, as the running sentinel says, and why."""
    try:
        async with open_connection(own_address(directives), access) as connection:
            report = await explained(connection, [master])
    except NoAnswer:
        return {}
    replicas = [one for known in report.masters for one in known.replicas] if report is not None else []
    found = ((Address.read(one.address), reason) for one in replicas for reason in one.reasons)
    return {at: reason for at, reason in found if at is not None and reason.code == Code.FOREIGN_SERVER.value}


def about_itself(directives: Directives, my_id: RunId | None, answer: bool | Reason) -> Iterator[Finding]:
    """What `is_running` found, if that is worth telling. Before its first start a sentinel has no id."""
    about = str(own_address(directives))
    if answer is False and my_id is not None:
        yield Finding(level="ok", about=about, code=NOT_RUNNING, text="The sentinel of this file does not run now")
    if not isinstance(answer, Reason):
        return
    if answer.code == SILENT:
        text = f"The sentinel of this file listens and does not answer: {answer.text}"
        hint = "Its process hangs or is stopped: look at its log and at the load of this machine, then restart it"
        yield Finding(level="problem", about=about, code=SILENT, text=text, hint=hint)
        return
    text = f"A sentinel listens at the port of this file and refuses the login: {answer.text}"
    hint = "Other sentinels log in there with the same words: sentinel sentinel-user, sentinel-pass, or requirepass"
    yield Finding(level="warning", about=about, code=answer.code, text=text, hint=hint)


async def ask_peer(
    name: str, peer: tuple[RunId, Address], my_id: RunId | None, access: Access, trust: Trust, *, running: bool
) -> Finding:
    """What is found at one other sentinel of the master `name`."""
    run_id, address = peer
    check = partial(trust.check, run_id=run_id, address=address)
    about = str(address)
    try:
        async with open_connection(address, access, check=check, longest=FOUND_SERVER) as connection:
            reply = await connection.ask("SENTINEL", "SENTINELS", name)
    except NoAnswer as error:
        hint = error.reason.hint
        if error.reason.code == "tls":
            hint = "With 'tls-replication yes' sentinels speak TLS with each other: all need that line, and a tls-port"
        if error.reason.code in WRONG_LOGIN:
            hint = "All sentinels need the same requirepass, or sentinel sentinel-pass with the password of the others"
        text = f"This sentinel is not reached from here: {error.reason.text}"
        return Finding(level="problem", about=about, code=error.reason.code, text=text, hint=hint)
    if isinstance(reply, ErrorText):
        text = f"This sentinel does not tell which others watch {name}: {reply.text}"
        return Finding(level="warning", about=about, code="no-answer", text=text)
    if running:
        mine = next((one for one in instances_of(reply) if one.get("runid") == my_id), None)
        if mine is None:
            text = "It does not know the sentinel of this file, which runs"
            hint = "Sentinels find each other through the master: does each of them reach the same one?"
            return Finding(level="problem", about=about, code="not-known", text=text, hint=hint)
        if {"s_down", "disconnected"} & flags_of(mine):
            text = f"It does not reach the sentinel of this file at {mine.get('ip')}:{mine.get('port')}"
            hint = "Open that port for it, or announce another address: sentinel announce-ip, sentinel announce-port"
            return Finding(level="problem", about=about, code="not-reached", text=text, hint=hint)
    text = "Reached in both directions" if running else "Reached from here"
    return Finding(level="ok", about=about, code="peer-reached", text=text)
