"""Why this sentinel alone could not do its part now: the one place that INFO, the log and CKQUORUM read.

A server that is down or a peer that is missing is no such problem: all sentinels see that.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from trio_sentinel.model.diagnosis.reasons import Code, Reason, because, hint_about
from trio_sentinel.model.observations import (
    LinkObservation,
    Observations,
    ServerObservation,
    is_about,
    is_login_error,
    is_turned_away,
)
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import HostProblem, HostProblemKind


def problems_of(
    state: SentinelState, master: Master | None = None, observations: Observations | None = None
) -> tuple[Reason, ...]:
    """The present problems; for one master without those that concern only others. Without `observations`, those that
    the host or the state shows."""
    return (*_problems(state, master), *_refused_logins(state, master, observations))


def _refused_logins(state: SentinelState, master: Master | None, observations: Observations | None) -> Iterator[Reason]:
    """Masters that do not accept our password. Their replicas usually have the same one."""
    if observations is None:
        return
    for one in state.masters.values() if master is None else (master,):
        observed = observations.servers.get((one.name, one.address))
        if observed is not None and observed.refuses_login:
            error = next(filter(is_login_error, observed.denied))
            text = (
                f"{one.name} refuses the login of this Sentinel, so it counts as down and may be replaced although it "
                f"works: {error}"
            )
            yield because(_login_code(error), text, how=_how_to_log_in(one))


def locked_out(observed: ServerObservation, master: Master) -> Reason | None:
    """Why nothing is known of a master that has always refused our login; None if it has not."""
    if not observed.refuses_login or observed.info_at_ms is not None:
        return None
    text = "The master has always refused the login of this Sentinel, which knows neither replicas nor other sentinels"
    error = next(filter(is_login_error, observed.denied))
    return because(_login_code(error), text, how=_how_to_log_in(master))


ON_EACH: Final = ", on each sentinel"
"""What a hint adds while it is not known who else lacks a password."""


def _how_to_log_in(master: Master) -> str:
    return f"SENTINEL SET {master.name} auth-pass PASSWORD{ON_EACH} (and auth-user, with ACL users)"


def _login_code(error: str) -> Code:
    """What an error says that refuses our login."""
    return Code.PASSWORD_MISSING if error.startswith("NOAUTH") else Code.WRONG_PASSWORD


def refusals(observed: LinkObservation, master: Master | None) -> Iterator[Reason]:
    """What the other side of a link refused. `master` is None for a sentinel."""
    wrong_password = any(error.startswith("WRONGPASS") for error in observed.denied)  # NOAUTH follows from it
    errors = (error for error in observed.denied if not (wrong_password and error.startswith("NOAUTH")))
    yield from dict.fromkeys(refusal(error, master) for error in errors)
    if not isinstance(observed, ServerObservation) or master is None:
        return
    yield from refused_orders(observed.refused_orders, master)
    if observed.next_login and not observed.refuses_login:
        text = (
            f"It would refuse a new login of this Sentinel, which is still logged in from before: {observed.next_login}"
        )
        yield because(_login_code(observed.next_login), text, how=_how_to_log_in(master))


RIGHTS: Final = ("multi", "exec", "slaveof", "config|rewrite", "client|kill")
"""What a promotion needs. Without the first ones, a server does not tell whether the others are missing."""


def refused_orders(errors: Sequence[str], master: Master) -> Iterator[Reason]:
    """What would keep a server from being promoted, or from following another one, by its own word. Rights that are
    missing are told together, with the command that gives all."""
    rights = [right for error in errors if (right := _missing_right(error))]
    if rights:
        user = master.settings.auth_user or "default"
        commands = ", ".join(right.replace("|", " ").upper() for right in rights)
        text = f"It would refuse the orders of a failover: the user {user} may not run {commands}"
        yield because(Code.NOT_PERMITTED, text, how=_how_to_permit(user, RIGHTS))
    yield from dict.fromkeys(refusal(one, master) for one in errors if not _missing_right(one))


def _missing_right(error: str) -> str:
    """The command that a server does not let us run, as ``ACL SETUSER`` calls it; empty if the error names none. Redis
    6 leaves out the subcommand."""
    found = re.match(r"NOPERM .*'([a-z|]+)' command", error)
    command = "" if found is None else found[1]
    return {"config": "config|rewrite", "client": "client|kill"}.get(command, command)


def _how_to_permit(user: str, rights: Iterable[str]) -> str:
    given = " ".join(f"+{right}" for right in rights)
    return f"On that server: ACL SETUSER {user} {given}, then ACL SAVE or CONFIG REWRITE"


def refusal(error: str, master: Master | None) -> Reason:
    """What an error means with which our login or a command was refused."""
    text, name = error.strip().rstrip(".:,"), "" if master is None else master.name
    if is_login_error(error):
        how = "SENTINEL CONFIG SET sentinel-pass PASSWORD (and sentinel-user, with ACL users)"
        how = how if master is None else _how_to_log_in(master)
        return because(_login_code(error), f"It refuses the login of this Sentinel: {text}", how=how)
    if is_turned_away(error):
        return Reason(code=Code.UNCONNECTED.value, text=f"It turns this Sentinel away: {text}", hint=hint_about(error))
    if error.startswith("NOPERM"):
        user = None if master is None else master.settings.auth_user or "default"
        right = _missing_right(error)
        how = _how_to_permit(user, [right]) if user and right else "Give the user this right with ACL SETUSER there"
        return because(Code.NOT_PERMITTED, f"It refuses a command of this Sentinel: {text}", how=how)
    if master is None:
        return because(Code.SENTINEL_UNPROVEN, f"It does not prove itself: {text.removeprefix('ERR No proof: ')}")
    text = text.partition(", with args beginning with")[0]
    if is_about(error, "failover"):
        hint = f"A plain failover works without it: SENTINEL FAILOVER {name}"
        text = "It does not know FAILOVER, which only a coordinated failover needs"
        return Reason(code=Code.COMMAND_MISSING.value, text=text, hint=hint)
    return because(Code.COMMAND_MISSING, f"It does not know a command that a failover needs: {text}", master=name)


def _problems(state: SentinelState, master: Master | None) -> Iterator[Reason]:
    if state.disk_failing:
        yield disk_problem(state.disk_reason)
    if state.tilt_since_ms is not None:
        text = "The clock jumped or the process stood still, so nothing is decided for a while (TILT)"
        yield because(Code.TILT, text)
    yield from map(host_problem, _host_problems(state, master))


def _host_problems(state: SentinelState, master: Master | None) -> Iterator[HostProblem]:
    """Those of one master are looked up: SENTINEL MASTERS asks for each of a thousand, and each may miss a script."""
    found = state.host_problems
    if master is None or not found:
        yield from found.values()
        return
    script = HostProblemKind.SCRIPT
    keys = [*((what, "") for what in HostProblemKind), *((script, path) for path in dict.fromkeys(_scripts(master)))]
    yield from (found[key] for key in keys if key in found)


def disk_problem(reason: str) -> Reason:
    """The configuration cannot be saved."""
    text = "The configuration cannot be saved, so this Sentinel gives no votes and starts no failover"
    return because(Code.DISK, f"{text}: {cause_of(reason)}")


def cause_of(reason: str) -> str:
    """Why a save failed. Stock names a step with its cause in brackets, and people need the cause."""
    step, _, cause = reason.rpartition(" (")
    return cause.removesuffix(")") if step and cause.endswith(")") else reason


def host_problem(found: HostProblem) -> Reason:
    """What the host was found to lack."""
    if found.what is HostProblemKind.SCRIPT:
        text = f"The script {found.detail} is missing or not executable, so nobody is told of a failover by it"
        return because(Code.SCRIPT, text)
    if found.what is HostProblemKind.SERVICE:
        return because(Code.SERVICE, f"Kubernetes may lead clients to another server than the master. {found.detail}")
    if found.what is HostProblemKind.OPTIONAL_SERVICE:
        return because(Code.OPTIONAL_SERVICE, f"An optional service failed and is being restarted: {found.detail}")
    if found.what is HostProblemKind.DISK:
        text = "The disk does not answer, so this Sentinel gives no votes and starts no failover"
        return because(Code.DISK_SILENT, text)
    if found.what is HostProblemKind.REPLACED:
        text = (
            "The configuration file was replaced outside of this container, where only the old one is seen. The "
            "next start finds the new one, without the votes and servers that are saved here"
        )
        return because(Code.REPLACED, text)
    text = f"No file descriptor is free, so no connection or file can be opened: {found.detail}"
    return because(Code.DESCRIPTORS, text)


def scripts_of(state: SentinelState) -> frozenset[str]:
    """The scripts that all masters together need."""
    return frozenset(path for master in state.masters.values() for path in _scripts(master))


def _scripts(master: Master) -> tuple[str, ...]:
    settings = master.settings
    return tuple(path for path in (settings.notification_script, settings.client_reconfig_script) if path)
