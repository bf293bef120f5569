"""Next steps for an operator, and the one that brings a server back, given how it fails to answer."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from trio_sentinel.model.peers import reach
from trio_sentinel.model.reasons.reason import Code, Reason, because, hint_about, listed, noted
from trio_sentinel.model.reasons.wording import ATTACH, Note, Step
from trio_sentinel.model.records.override_kinds import DiskFault
from trio_sentinel.model.servers import identity
from trio_sentinel.model.servers.durable import holders
from trio_sentinel.model.servers.overrides import disk_fault
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Address, Millis

AND: Final = " && "
"""Joins the commands of a step that has several parts."""
NEEDS_NOBODY: Final = frozenset(
    {Step.WAIT, Step.WAIT_FOR_DOWN, Step.WAIT_FOR_LOAD, Step.WAIT_FOR_SERVER, Step.WAIT_FOR_REPLICA, Step.WAIT_FOR_DISK}
)
REFUSED_WITHIN_MS: Final = 500
"""A host that is up refuses a connection sooner."""
INSTALLED: Final = b"/var/lib/trio-sentinel-server/"
"""In the path of the configuration file of a server that ``init`` has installed."""


class NextStep(Struct, frozen=True):
    """What to do, and the shell command that does it."""

    text: str = ""
    command: str = ""
    needs_operator: bool = True


def shown(state: SentinelState, address: Address) -> str:
    """An address as it is announced, or as it was given while its name has no address."""
    return str(Address(state.named_host(address.host), address.port))


def step(row: Step, **fields: object) -> NextStep:
    """The step of a row. Names come from users and servers, so they are quoted for the shell."""
    quoted = {name: shlex.quote(str(value)) for name, value in fields.items()}
    return NextStep(row.text.format_map(fields), row.command.format_map(quoted), row not in NEEDS_NOBODY)


def joined(steps: Sequence[NextStep]) -> NextStep:
    """One step that does all of these."""
    commands = AND.join(one.command for one in steps if one.command)
    return NextStep(". ".join(one.text for one in steps), commands, any(one.needs_operator for one in steps))


def with_step(reason: Reason, next_step: NextStep) -> Reason:
    """`reason` with a step as its hint."""
    return noted(reason, Note.COMMAND if next_step.command else Note.STEP, step=next_step.text, shell=next_step.command)


def step_of(reason: Reason) -> NextStep:
    """The hint of a reason as a step."""
    return NextStep(reason.fields.get("step", reason.hint), reason.fields.get("shell", ""))


def bring_back(s: Situation, master: Master, servers: Iterable[Address]) -> NextStep:
    """What makes these servers answer again. Waiting is left out if there is work to do."""
    alike: dict[tuple[Step, str], list[Address]] = {}
    for address in sorted(servers):
        alike.setdefault(_remedy(s, master, address), []).append(address)
    steps = [
        step(
            row,
            servers=listed([shown(s.state, one) for one in addresses]),
            hosts=listed([*dict.fromkeys(s.state.named_host(one.host) for one in addresses)]),
            remedy=remedy,
            service=_service(s, master),
        )
        for (row, remedy), addresses in alike.items()
    ]
    work = [one for one in steps if one.needs_operator]
    return joined(sorted(work, key=lambda one: bool(one.command)) or steps)  # a command ends the sentence


def _remedy(s: Situation, master: Master, address: Address) -> tuple[Step, str]:
    observed = s.observations.servers.get((master.name, address))
    if observed is None:  # only another sentinel knows it
        return Step.START_HOST, ""
    if (disk := disk_problem(s, address)) is not None:
        return Step.REPAIR_DISK, f"{disk.text}. {disk.hint}"
    if not s.state.ip(address.host):
        return Step.FIX_DNS, ""
    if not observed.command.open and holders.has_answered_a_peer(s, master, observed):
        return Step.OPEN_FIREWALL, ""
    hangs = observed.command.opening and s.now_ms - (observed.command.wanted_at_ms or 0) > REFUSED_WITHIN_MS
    if observed.durability.refuses_connections and not (observed.command.open or hangs):
        return Step.START_SERVER if _service(s, master) else Step.START_SOMEHOW, ""
    if observed.foreign_reason and address != master.current_address:
        return Step.ATTACH_STRANGER, ATTACH.format_map(identity.foreign_server(s, master, address).fields)
    if observed.foreign_reason:
        return Step.EVICT_STRANGER, ""
    if observed.refuses_login or observed.denied_commands:
        return Step.GRANT_ACCESS, ""
    if observed.command.open and observed.loading:
        return Step.WAIT_FOR_SERVER, ""
    if observed.ping_error:
        return Step.END_ERROR, hint_about(observed.ping_error)
    has_answered = observed.command.open or observed.info_at_ms is not None  # a failover restarts its clock
    if has_answered and s.now_ms - observed.last_ok_at_ms <= 2 * s.state.timing.ping_period_ms:
        return Step.WAIT_FOR_SERVER, ""
    has_accepted = observed.command.open and (observed.command.opened_at_ms or 0) > observed.last_ok_at_ms
    return Step.WAKE_SERVER if has_accepted or _is_up(s, master, address.host) else Step.START_HOST, ""


def disk_problem(s: Situation, address: Address) -> Reason | None:
    """That the disk of a server takes no writes."""
    if not s.state.standing or (fault := disk_fault(s, address)) is None:
        return None
    row = Code.DATA_DISK_FULL if fault is DiskFault.FULL else Code.DATA_DISK_READ_ONLY
    return because(row, address=shown(s.state, address), host=s.state.named_host(address.host))


def loading_left_ms(s: Situation, master: Master) -> Millis:
    """How long the slowest loading server still needs, by its own estimate; 0 if none has one."""
    servers = (s.server(master, one) for one in (master.address, *master.replicas))
    ends_ms = (one.loaded_at_ms or 0 for one in servers if one.loading and one.command.open)
    return max((0, *(end_ms - s.now_ms for end_ms in ends_ms)))


def _is_up(s: Situation, master: Master, host: str) -> bool:
    """Whether a sentinel on this host answers."""
    hosts = [own_host(s, master), *(master.peers[one].address.host for one in reach.reachable(s, master))]
    return any(s.state.same_host(one, host) for one in hosts)


def own_host(s: Situation, master: Master) -> str:
    """Where this sentinel is reached."""
    servers = (s.server(master, one) for one in (master.address, *master.replicas))
    return s.state.settings.announced_ip or next((one.local_host for one in servers if one.local_host), "127.0.0.1")


def _service(s: Situation, master: Master) -> str:
    """The usual name of the servers' systemd unit; empty before any has answered. Those that ``init`` installs have one
    of their own, and the package's unit would start an empty server on their port."""
    servers = [s.server(master, address) for address in (master.address, *master.replicas)]
    infos = [one.info_text for one in servers if one.info_at_ms is not None]
    if not infos:
        return ""
    if any(INSTALLED in info for info in infos):
        return f"trio-sentinel-server@{master.name}"
    return "valkey-server" if any(b"valkey_version:" in info for info in infos) else "redis-server"
