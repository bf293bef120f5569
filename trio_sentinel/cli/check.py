"""``trio-sentinel check FILE``: what a configuration means, or what is wrong with it."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final, TextIO

from attrs import frozen

from trio_sentinel.adapters import system
from trio_sentinel.adapters.system import NAME, VERSION
from trio_sentinel.daemon.command_line import load, load_extras, parse
from trio_sentinel.daemon.process import REFUSED
from trio_sentinel.errors import ConfigError, StartupError
from trio_sentinel.terminal import plain_lines, print_error, wrapped

if TYPE_CHECKING:
    from trio_sentinel.wire.conf import Configuration, Directives
    from trio_sentinel.wire.conf.extras import Extras
    from trio_sentinel.wire.conf.peers import PeerProofs

HELP: Final = f"""\
Usage: {NAME} check FILE [--DIRECTIVE VALUE ...]

Validate a configuration, check that it can be saved, and print a summary.
Does not start a sentinel or change any file.

Exit status 0: the configuration is valid. Warnings point out settings that are
accepted but probably unintended, such as a quorum that cannot be reached.
Exit status 1: the configuration is invalid; the output gives the reason.
"""


OF_SERVERS: Final = frozenset(
    {b"appendonly", b"databases", b"dbfilename", b"masterauth", b"maxmemory", b"replicaof", b"save", b"slaveof"}
)
"""Directives of servers that mean nothing to a sentinel."""


@frozen(kw_only=True)
class Checked:
    """A configuration that could be read."""

    path: str
    configuration: Configuration
    extras: Extras
    proofs: PeerProofs | None
    problems: tuple[str, ...]
    """Why a sentinel could not run with it."""
    warnings: tuple[str, ...]
    taken: tuple[int, ...]
    """Its ports on which a program listens now."""

    @property
    def verdict(self) -> str:
        """In a few words."""
        return "cannot be used" if self.problems else "valid, with warnings" if self.warnings else "valid"

    def summary(self) -> Iterator[str]:
        """What it means, for people."""
        yield from _summary(self.configuration)
        if self.proofs is not None:
            marks = " and ".join(self.proofs.keys.fingerprints)
            yield f"authenticates peers with a shared secret; the fingerprint must match on all sentinels: {marks}"
        if self.extras.http is not None:
            yield f"serves HTTP{'S' * self.extras.http.tls} on {self.extras.http.listen}"
        if self.extras.kubernetes is not None:
            for master, service in self.extras.kubernetes.services.items():
                yield f"points the Service {service} to {master}"
        if (crash_after := self.extras.detect.crash_after) is not None:
            yield f"a master that refuses connections for {crash_after:g} s is marked as down"
        if (host_after := self.extras.detect.host_after) is not None:
            yield f"a master whose host is silent for {host_after:g} s is marked as down"
        for name in (one.name for one in self.configuration.snapshot.masters):
            if replicas := self.extras.confirmations(name):
                no_wait = "" if self.extras.detect.wait_for_fence else "; failovers do not wait for the fence"
                yield f"durable mode for {name}, for writes confirmed by WAIT {replicas}{no_wait}"
            if (relay_port := self.extras.relay.port_of(name)) is not None:
                yield f"the relays of {name} are on port {relay_port}"
        if (discovery := self.extras.relay.sentinel_port) is not None:
            tls = ", with TLS" if self.configuration.directives.tls_port else ""
            yield f"reports the relays to clients of the discovery port {discovery}{tls}"
        for kind, count in (("sentinels", self.extras.expected.sentinels), ("servers", self.extras.expected.servers)):
            if count is not None:
                yield f"forgets {kind} that are down while {count} others are up"
        if (salvage := self.extras.salvage) is not None:
            yield f"salvages diverged writes to {salvage.dir}: up to {salvage.max_mb} MB, for {salvage.max_days} days"
        for port in self.taken:
            yield f"note: port {port} is in use, possibly by this sentinel"


def check(words: Sequence[str]) -> int:
    """``trio-sentinel check FILE``: 0 when a sentinel could run with it. Starts nothing, and leaves all files as they
    are."""
    if list(words) in (["-h"], ["--help"]):
        print(HELP, end="")
        return 0
    checked = read(words, "check")
    if checked is None:
        return REFUSED
    _show(f"{checked.path}: {checked.verdict}", sys.stdout)
    for line in checked.summary():
        _show(f"  {line}", sys.stdout)
    findings = [f"warning: {one}" for one in checked.warnings] + [f"problem: {one}" for one in checked.problems]
    # A saved report is complete, and a file of errors alone has them all; on a terminal each is shown once.
    for stream in (sys.stderr,) if _is_one_place() else (sys.stdout, sys.stderr):
        for finding in findings:
            _show(finding, stream)
    return REFUSED if checked.problems else 0


def _show(text: str, stream: TextIO) -> None:
    """One line; on a terminal no word is cut at its edge."""
    text = plain_lines(text)
    if stream.isatty():
        width = shutil.get_terminal_size().columns
        text = "\n".join(wrapped(text.strip(), width, indent=len(text) - len(text.lstrip())))
    print(text, file=stream)


def _is_one_place() -> bool:
    """Whether standard output and errors go to the same terminal, pipe or file."""
    with suppress(OSError):
        return os.path.sameopenfile(1, 2)
    return True


def warnings_of(configuration: Configuration, resolve: Callable[[str], str | None]) -> Iterator[str]:
    """What would not work as the operator probably wants; `resolve` gives the address of a host name, or None."""
    from trio_sentinel.adapters.users import warning_of_password
    from trio_sentinel.model.diagnosis.config_warnings import about_announcement, about_master

    directives, snapshot = configuration.directives, configuration.snapshot
    yield from configuration.warnings
    if (about_password := warning_of_password(directives)) is not None:
        yield about_password
    yield from about_announcement(
        snapshot.settings,
        port=directives.port,
        tls_port=directives.tls_port,
        tls_replication=directives.tls_replication,
    )
    for master in snapshot.masters:
        yield from about_master(master, resolve, times=not configuration.misread_time)


def read(words: Sequence[str], command: str) -> Checked | None:
    """Read FILE and the options after it, for `command`. None if impossible; then the reason was printed."""
    from trio_sentinel.adapters.disk import NAMES_S
    from trio_sentinel.adapters.extras_file import load_proofs
    from trio_sentinel.adapters.logs import Log, LogOptions
    from trio_sentinel.adapters.lookup import asking_until
    from trio_sentinel.model.diagnosis.config_warnings import about_durable_mode, about_relay
    from trio_sentinel.runtime.assembly import announced_port
    from trio_sentinel.wire.conf import full_report

    try:
        line = parse(words, str(Path.cwd()))
        if line.path is None:
            raise StartupError(f"Usage: {NAME} {command} FILE [--DIRECTIVE VALUE ...]")
        configuration = load(line, Log(LogOptions(level="nothing")), check_only=True)
        extras = load_extras(line)
        proofs = load_proofs(extras.peers)
    except ConfigError as error:
        sys.stderr.write(full_report(error, VERSION))
        return None
    except StartupError as error:
        print_error(str(error))
        return None
    taken, elsewhere, refusals = _try_listeners(configuration.directives, extras)
    resolve = asking_until(NAMES_S)
    return Checked(
        path=line.path,
        configuration=configuration,
        extras=extras,
        proofs=proofs,
        problems=tuple(dict.fromkeys([*_problems(configuration), *refusals, *_problems_with_services(extras)])),
        warnings=(
            *_wrong_file(line.path),
            *warnings_of(configuration, resolve),
            *_services_without_master(configuration, extras),
            *about_durable_mode(configuration.snapshot, extras),
            *about_relay(configuration.snapshot, extras, announced_port(configuration.directives), resolve),
            *_doubts_about_tls(configuration.directives),
            *(
                f"bind {host}: this host does not have that address, so the sentinel cannot start here"
                for host in elsewhere
            ),
        ),
        taken=taken,
    )


def _wrong_file(path: str) -> Iterator[str]:
    """A sentinel could start with the file of a server, and would watch nothing."""
    from trio_sentinel.adapters import disk

    words = {line.split()[0].lower() for line in disk.read_file_if_any(path).splitlines() if line.split()}
    if b"sentinel" not in words and len(words & OF_SERVERS) > 1:
        yield "this looks like a server configuration: no line begins with `sentinel`"


def _doubts_about_tls(directives: Directives) -> tuple[str, ...]:
    from trio_sentinel.adapters.tls import make_contexts

    with suppress(StartupError):  # that is a problem, and told as one
        contexts = make_contexts(directives)
        return () if contexts is None else contexts.warnings
    return ()


def _services_without_master(configuration: Configuration, extras: Extras) -> Iterator[str]:
    known = {master.name for master in configuration.snapshot.masters}
    for master, service in () if extras.kubernetes is None else extras.kubernetes.services.items():
        if master not in known:
            yield f"the Service {service} will not be updated: the master {master} is not monitored"


def _try_listeners(directives: Directives, extras: Extras) -> tuple[tuple[int, ...], tuple[str, ...], tuple[str, ...]]:
    """The ports that are taken, the addresses that this machine does not have, and why it could not listen at all."""
    from trio_sentinel.adapters.network import try_listeners

    try:
        tried = try_listeners(directives, extras)
    except StartupError as error:
        return (), (), tuple(line.removeprefix("Warning: ") for line in error.lines[:-1] or error.lines)
    return tried.taken, tried.elsewhere, ()


def _problems(configuration: Configuration) -> Iterator[str]:
    """Why a sentinel could not start, or could not save."""
    from trio_sentinel.adapters import disk
    from trio_sentinel.adapters.tls import FAILED, make_contexts
    from trio_sentinel.adapters.users import load_users
    from trio_sentinel.model.servers.problems import cause_of

    assert configuration.path is not None
    directives = configuration.directives
    can_save = True
    try:
        disk.try_save(configuration.path)
    except disk.SaveError as error:
        can_save = False
        yield f"{configuration.path} cannot be saved: {cause_of(str(error))}. {system.STATE_DIR_HINT}"
    steps: list[Callable[[], object]] = [
        partial(system.refuse_two_user_lists, directives),
        partial(system.refuse_no_listener, directives),
        partial(load_users, directives),
        partial(make_contexts, directives),
    ]
    if can_save:  # else the reason was printed above
        steps.insert(0, partial(system.refuse_unwritable, configuration.path))
    if directives.logfile:
        steps.append(partial(disk.refuse_no_log, directives.logfile))
    for step in steps:
        try:
            step()
        except StartupError as error:
            yield from (line for line in error.lines if line != FAILED)


def _problems_with_services(extras: Extras) -> Iterator[str]:
    from trio_sentinel.wire.conf.extras import unusable_urls

    yield from unusable_urls(extras.notify)
    if extras.http is not None:
        from trio_sentinel.web.start import missing_packages

        if (problem := missing_packages()) is not None:
            yield problem


def _summary(configuration: Configuration) -> Iterator[str]:
    """What the configuration means, for people."""
    from trio_sentinel.adapters import disk
    from trio_sentinel.wire.conf.directives import DEFAULT_BIND

    directives, snapshot = configuration.directives, configuration.snapshot
    ports = [f"port {directives.port}"] if directives.port else []
    ports += [f"TLS port {directives.tls_port}"] if directives.tls_port else []
    if ports:
        addresses = "every address" if directives.bind == DEFAULT_BIND else " ".join(directives.bind)
        yield f"listens on {addresses}, {' and '.join(ports)}"
    if directives.unixsocket:
        yield f"listens on {directives.unixsocket}"
    with suppress(disk.SaveError):
        assert configuration.path is not None
        yield f"keeps its state in {configuration.path} ({disk.try_save(configuration.path).value} on each save)"
    yield f"id {snapshot.my_id or 'not assigned until the first start'}; epoch {snapshot.current_epoch}"
    for master in snapshot.masters:
        settings = master.settings
        yield f"master {master.name} at {master.address}, quorum {settings.quorum}, epoch {master.config_epoch}"
        yield f"  known replicas: {len(master.replicas)}; other known sentinels: {len(master.peers)}"
        yield f"  down after {settings.down_after_ms} ms, failover timeout {settings.failover_timeout_ms} ms"
    if not snapshot.masters:
        yield "note: no master is monitored yet; SENTINEL MONITOR adds one"
