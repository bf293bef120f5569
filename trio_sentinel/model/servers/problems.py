"""Why this sentinel alone could not do its part now: the one place that INFO, the log and CKQUORUM read.

A server that is down or a peer that is missing is no such problem: all sentinels see that.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.observations import (
    LinkObservation,
    Observations,
    ServerObservation,
    is_about,
    is_login_error,
    is_turned_away,
)
from trio_sentinel.model.reasons.reason import IT, Code, Reason, because, hint_about, noted
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import HostProblem, HostProblemKind

NO_PROOF: Final = "ERR No proof: "
"""How the error reply begins with which a sentinel refuses to authenticate."""
_OF_HOST: Final = {
    HostProblemKind.SCRIPT: Code.SCRIPT,
    HostProblemKind.SERVICE: Code.SERVICE,
    HostProblemKind.OPTIONAL_SERVICE: Code.OPTIONAL_SERVICE,
    HostProblemKind.DISK: Code.DISK_SILENT,
    HostProblemKind.DISK_FULL: Code.DISK_FULL,
    HostProblemKind.REPLACED: Code.REPLACED,
    HostProblemKind.DESCRIPTORS: Code.DESCRIPTORS,
}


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
            yield noted(refused_login(error, one), Note.MAY_BE_REPLACED)


def locked_out(observed: ServerObservation, master: Master) -> Reason | None:
    """Why nothing is known of a master that has always refused our login; None if it has not."""
    if not observed.refuses_login or observed.info_at_ms is not None:
        return None
    return noted(refused_login(next(filter(is_login_error, observed.denied)), master), Note.LOCKED_OUT)


def refused_login(error: str, master: Master | None, who: str = IT) -> Reason:
    """What an error means that refuses our login. `master` is None for a sentinel."""
    reason = because(Code.PASSWORD_MISSING if error.startswith("NOAUTH") else Code.WRONG_PASSWORD, who=who, error=error)
    if master is None:
        return noted(reason, Note.SET_SENTINEL_PASS)
    return noted(reason, Note.SET_AUTH_PASS, master=master.name)


def refusals(observed: LinkObservation, master: Master | None, who: str = IT) -> Iterator[Reason]:
    """What the other side of a link refused. `master` is None for a sentinel."""
    wrong_password = any(error.startswith("WRONGPASS") for error in observed.denied)  # NOAUTH follows from it
    errors = (error for error in observed.denied if not (wrong_password and error.startswith("NOAUTH")))
    yield from dict.fromkeys(refusal(error, master, who) for error in errors)
    if not isinstance(observed, ServerObservation) or master is None:
        return
    yield from denied_commands(observed.denied_commands, master, who)
    if observed.next_login and not observed.refuses_login:
        yield noted(refused_login(observed.next_login.rstrip("."), master), Note.NEXT_LOGIN, who=who)


RIGHTS: Final = ("multi", "exec", "slaveof", "config|rewrite", "client|kill")
"""What a promotion needs. Without the first ones, a server does not tell whether the others are missing."""


def denied_commands(errors: Sequence[str], master: Master, who: str = IT) -> Iterator[Reason]:
    """What would keep a server from being promoted, or from following another one, by its own report. Permissions that
    are missing are reported together, with the command that gives all."""
    rights = [right for error in errors if (right := _missing_right(error))]
    if rights:
        user = master.settings.auth_user or "default"
        commands = ", ".join(right.replace("|", " ").upper() for right in rights)
        yield because(Code.FAILOVER_NOT_PERMITTED, who=who, user=user, commands=commands, rights=_granted(RIGHTS))
    yield from dict.fromkeys(refusal(one, master, who) for one in errors if not _missing_right(one))


def _missing_right(error: str) -> str:
    """The command that a server does not let us run, as ``ACL SETUSER`` calls it; empty if the error names none. Redis
    6 leaves out the subcommand."""
    found = re.match(r"NOPERM .*'([a-z|]+)' command", error)
    command = "" if found is None else found[1]
    return {"config": "config|rewrite", "client": "client|kill"}.get(command, command)


def _granted(rights: Iterable[str]) -> str:
    return " ".join(f"+{right}" for right in rights)


def refusal(error: str, master: Master | None, who: str = IT) -> Reason:
    """What an error means with which our login or a command was refused."""
    quoted = error.strip().rstrip(".:,")
    if is_login_error(error):
        return refused_login(quoted, master, who)
    if is_turned_away(error):
        return replace(because(Code.TURNED_AWAY, who=who, error=quoted), hint=hint_about(error))
    if error.startswith("NOPERM"):
        if master is None or not (right := _missing_right(error)):
            return because(Code.NOT_PERMITTED, who=who, error=quoted)
        user = master.settings.auth_user or "default"
        return because(Code.RIGHT_MISSING, who=who, error=quoted, user=user, rights=_granted([right]))
    if master is None:
        return because(Code.PROOF_REFUSED, who=who, error=quoted.removeprefix(NO_PROOF))
    row = Code.FAILOVER_MISSING if is_about(error, "failover") else Code.COMMAND_MISSING
    return because(row, who=who, error=quoted.partition(", with args beginning with")[0], master=master.name)


def _problems(state: SentinelState, master: Master | None) -> Iterator[Reason]:
    if state.disk_failing:
        yield disk_problem(state.disk_reason)
    if state.tilt_since_ms is not None:
        yield because(Code.TILT)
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
    return because(Code.DISK, cause=cause_of(reason))


def cause_of(reason: str) -> str:
    """Why a save failed. Stock names a step with its cause in brackets, and people need the cause."""
    step, _, cause = reason.rpartition(" (")
    return cause.removesuffix(")") if step and cause.endswith(")") else reason


def host_problem(found: HostProblem) -> Reason:
    """What the host was found to lack."""
    return because(_OF_HOST[found.what], detail=found.detail)


def from_info(code: str, text: str, sentinel: str) -> Reason:
    """A problem that another sentinel lists in its INFO, which has no hints. A newer one may have unknown codes."""
    row = next((row for row in (Code.DISK, Code.TILT, *_OF_HOST.values()) if row.code == code), None)
    reason = Reason(code=code, text=text, hint="" if row is None else row.hint)
    return noted(reason, Note.ASK_THERE, sentinel=sentinel) if row is None else reason


def scripts_of(state: SentinelState) -> frozenset[str]:
    """The scripts that all masters together need."""
    return frozenset(path for master in state.masters.values() for path in _scripts(master))


def _scripts(master: Master) -> tuple[str, ...]:
    settings = master.settings
    return tuple(path for path in (settings.notification_script, settings.client_reconfig_script) if path)
