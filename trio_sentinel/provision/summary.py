"""What ``init`` prints: the changes, the commands that install them, and the settings for applications."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import datetime
from pathlib import Path
from typing import Final

from trio_sentinel.model.reasons.wording import Caution
from trio_sentinel.model.values import Address
from trio_sentinel.provision import config_files, flushing, manifest, release, urls, vault
from trio_sentinel.provision.contents import CA_CERTIFICATE, PASSWORDS, host_folder
from trio_sentinel.provision.deployment import Group, Master, Setup
from trio_sentinel.provision.inventory import confirmations_for
from trio_sentinel.provision.permissions import APP
from trio_sentinel.provision.workspace import VAULT, Plan
from trio_sentinel.terminal import Screen, counted

SHORT_NAMES: Final = {
    release.WHEEL: "trio-sentinel itself",
    manifest.CERT_FILE: "a new certificate",
    **dict.fromkeys((manifest.KEY_FILE, manifest.MANIFEST, "install.sh", release.REQUIREMENTS), ""),
}
SETUPS: Final[Mapping[Setup, str]] = {
    "available": (
        "The master accepts writes without replicas, unless you set min-replicas-to-write. The cost: a failover can "
        "lose the last writes, and a network partition can lose all that the old master accepts meanwhile."
    ),
    "durable": (
        "A write survives a failover if it was acknowledged through the relay, or confirmed by WAIT. The cost: writes "
        "stop while the master has too few replicas, and recovery can take longer."
    ),
}
SALVAGE: Final = (
    "Writes that a failover would discard are saved first. The cost: each sentinel and each server keeps up to "
    f"{config_files.SALVAGE_MB // 1024} GB of user data on its disk."
)
CRASH_DETECTION: Final = (
    "A master whose process is gone is replaced after {seconds:g} s. The cost: every crash causes a "
    "failover, even if a restart would have been enough."
)
RELAY: Final = (
    "The relay holds each reply until replicas have confirmed it. The cost: each request, even a read, waits for a "
    "replica. Without pipelines, peak throughput falls to between a half and a fifth of a direct connection's."
)
FLUSHING: Final = (
    "Confirmed writes to {names} also survive a power failure of all hosts. The cost: each waits for two fsyncs or "
    'more, which doctor measures. For speed instead, set appendfsync = "everysec" in the inventory.'
)
NO_FLUSHING: Final = "A power failure can lose the last confirmed writes to {names}."
IO_THREADS: Final = (
    "With io-threads, Redis 8.2 and later can acknowledge a write before flushing it, so a power failure can lose "
    "confirmed writes to {names}. On those servers, remove io-threads from server_config."
)
HOST_DETECTION: Final = (
    "A master whose host is silent is replaced after {seconds:g} s. The cost: a network outage of that length causes a "
    "failover too."
)


def show(screen: Screen, plan: Plan, now: datetime, *, dry_run: bool) -> None:
    """Print everything about a run."""
    changed = [host for host in plan.deployment.hosts if _changed_files(plan, host)]
    if not (plan.writes or plan.removals or plan.new_inventory):
        screen.note(f"Nothing has changed: {plan.folder}/ is up to date.")
    else:
        verb = "Would write" if dry_run else "Wrote"
        inventory = f"{plan.inventory} and " if plan.new_inventory else ""
        screen.say(f"{verb} {inventory}{plan.folder}/", "bold")
        screen.facts(list(_changes(plan, changed)))
    if dry_run:
        _suggest_choice(screen, plan)
        _before_installing(screen, plan)
        _after_installing(screen, plan)
        screen.say("\nNo file was changed. To apply this plan, run the command without --plan.")
        return
    if plan.before is None:
        _heading(screen, "Enabled features and their trade-offs")
        screen.facts(list(_costs(plan)))
    _suggest_choice(screen, plan)
    for group in plan.deployment.groups:
        for master in group.masters:
            if plan.before is None or not changed or _clients_affected(plan, group, master):
                _heading(screen, f"Client settings for {master.name}")
                screen.facts(list(_application(plan.folder, group, master)))
    for host in () if plan.before is None else sorted(plan.before.hosts.keys() - plan.vault.hosts.keys()):
        _heading(screen, f"First stop {host}")
        screen.say(f"  ssh root@{host} sh {Path(host_folder(host)).name}/install.sh --stop")
    _before_installing(screen, plan)
    departures = list(_departures(plan))
    _install(screen, plan, changed or plan.deployment.hosts, {address.host for _, address in departures})
    if departures:
        _heading(screen, "Forget the removed servers and sentinels")
    for name, address in departures:
        screen.say(f"  trio-sentinel forget {name} {address} {_profile_option(plan)}")
    _heading(screen, "Check the result")
    screen.say(f"  trio-sentinel status {_profile_option(plan)}")
    screen.say(f"  ssh root@{plan.deployment.hosts[0]} trio-sentinel doctor {manifest.ETC}/{manifest.SENTINEL_CONF}")
    _after_installing(screen, plan)
    if plan.vault.rotating:
        _heading(screen, "Finish the rotation")
        screen.note(
            f"The old and the new secret are both valid for {', '.join(plan.vault.rotating)}. When every host and "
            "application has the new one, run this and install the folders again:"
        )
        screen.say(f"  trio-sentinel init {_quoted(plan.inventory)} --retire")
    if vault.authority_expires_first(plan.vault, plan.deployment, now):
        _heading(screen, f"The certificate authority expires on {plan.vault.authority.current.expires:%Y-%m-%d}")
        screen.say(f"  trio-sentinel init {_quoted(plan.inventory)} --rotate ca")


def _heading(screen: Screen, text: str) -> None:
    screen.say(f"\n{text}", "bold")


def _quoted(path: Path) -> str:
    return shlex.quote(str(path))


def _profile_option(plan: Plan) -> str:
    return f"--profile {_quoted(plan.folder / manifest.PROFILE)}"


def _changed_files(plan: Plan, host: str) -> list[str]:
    prefix = f"{host_folder(host)}/"
    return [path.removeprefix(prefix) for path in (*plan.writes, *plan.removals) if path.startswith(prefix)]


def _changes(plan: Plan, changed: Sequence[str]) -> Iterator[tuple[str, str]]:
    known = {} if plan.before is None else plan.before.hosts
    for group in plan.deployment.groups:
        for host in group.hosts:
            if host not in known:
                servers = sum(master.runs_on(host) for master in group.masters)
                yield f"{host_folder(host)}/", f"new: a sentinel, {counted(servers, 'server')} and HAProxy"
            elif host in changed:
                names = (SHORT_NAMES.get(path, path) for path in _changed_files(plan, host))
                yield f"{host_folder(host)}/", ", ".join(filter(None, names)) or "the installer's files"
    for host in known:
        if host not in plan.vault.hosts:
            yield f"{host_folder(host)}/", "removed"
    if plan.before is None:
        yield manifest.PROFILE, "the client profile for status, switchover and so on"
        yield VAULT, "all secrets and the CA's key: back it up"
        return
    for master in plan.deployment.masters:
        yield f"set-up of {master.name}", _setup(master)
        if master.runs_relay or master.durable:
            yield f"relay of {master.name}", _relay(master)
        if master.durable:
            yield f"flushing of {master.name}", _flushing(master)
    for name in sorted(plan.before.masters.keys() - plan.vault.masters.keys()):
        yield (
            f"master {name}",
            f"removed. The installer stops its servers, and keeps the data in {manifest.SERVER_STATE}",
        )
    for path in plan.writes:
        if path.startswith(PASSWORDS) or path in (CA_CERTIFICATE, manifest.PROFILE):
            yield path, "changed" if path in plan.before.files else "new"
    retired = [name for name in plan.before.rotating if name not in plan.vault.rotating]
    yield VAULT, f"retired the old secret of {', '.join(retired)}" if retired else "all other secrets are kept"


def _setup(master: Master) -> str:
    if not master.durable:
        return "available: a failover can lose acknowledged writes, even with the relay or WAIT"
    text, usual = f"durable, with WAIT {master.durable}", confirmations_for("durable", len(master.servers))
    if master.durable < usual:
        text += f". To survive the loss of {usual} servers, make clients send WAIT {usual}, then set durable = {usual}"
    return text


def _relay(master: Master) -> str:
    text = f"{master.relay}, on port {master.relay_port}" if master.runs_relay else "off"
    if master.durable and (clients := " and ".join(_bypassing(master).values())):
        text += f": {clients} are unprotected unless they send WAIT {master.durable}. See the steps below"
    return text


def _bypassing(master: Master) -> dict[str, str]:
    """The clients that bypass the relay, by the line of the inventory that would change that."""
    missing = {} if master.relay == "enabled" else {'relay = "enabled"': "HAProxy's clients"}
    return missing | ({} if master.discovery else {"discovery = true": "Sentinel clients"})


def _flushing(master: Master) -> str:
    if flushing.flushes(master) and flushing.has_io_threads(master):
        return "on, but with io-threads, a power failure can lose confirmed writes on Redis 8.2 and later"
    if flushing.flushes(master):
        return "on: confirmed writes survive a power failure, and wait for two fsyncs or more"
    advice = "" if master.appendfsync else '. To prevent that, set appendfsync = "always"; doctor predicts the cost'
    return f"off: a power failure can lose the last confirmed writes{advice}"


def _suggest_choice(screen: Screen, plan: Plan) -> None:
    detect = plan.deployment.detect
    if detect.host_after is not None and detect.wait_for_fence and any(one.durable for one in plan.deployment.masters):
        screen.note(f"\nWarning: {Caution.HOST_AFTER_WITH_WAIT()}.")
    if names := [master.name for master in plan.deployment.masters if not master.is_setup_chosen]:
        _heading(screen, "Choose a set-up")
        screen.note(
            f"None was chosen for {', '.join(names)}, so it is durable. If downtime costs you more than a few lost "
            'writes, the available one suits you better. Write setup = "available" or "durable" in the master\'s '
            "table, or run:"
        )
        screen.say(f"  trio-sentinel init {_quoted(plan.inventory)} --setup available")


def _costs(plan: Plan) -> Iterator[tuple[str, str]]:
    for setup in sorted({master.setup for master in plan.deployment.masters}):
        yield f"{setup} set-up", SETUPS[setup]
    if any(master.relay == "enabled" for master in plan.deployment.masters):
        yield "relay", RELAY
    durable = [master for master in plan.deployment.masters if master.durable]
    for title, text, flushes in (("flushing", FLUSHING, True), ("no flushing", NO_FLUSHING, False)):
        if names := [master.name for master in durable if flushing.flushes(master) is flushes]:
            yield title, text.format(names=", ".join(names))
    if names := [master.name for master in durable if flushing.flushes(master) and flushing.has_io_threads(master)]:
        yield "I/O threads", IO_THREADS.format(names=", ".join(names))
    yield "salvage", SALVAGE
    yield "crash detection", CRASH_DETECTION.format(seconds=plan.deployment.detect.crash_after or 0)
    if (host_after := plan.deployment.detect.host_after) is not None:
        yield "host detection", HOST_DETECTION.format(seconds=host_after)
    expiry = min(record.pair.expires for record in plan.vault.hosts.values())
    yield "TLS", f"Clients must use TLS. To renew the certificates, run init again before {expiry:%Y-%m-%d}."


def _clients_affected(plan: Plan, group: Group, master: Master) -> bool:
    assert plan.before is not None
    was = {host for host, record in plan.before.hosts.items() if record.group == group.name}
    files = (CA_CERTIFICATE, *(f"{PASSWORDS}/{master.name}/{user}" for user in master.users))
    return was != set(group.hosts) or _moves_clients(plan, master) or any(path in plan.writes for path in files)


def _moves_clients(plan: Plan, master: Master) -> bool:
    """Whether this run changes the sentinel port in the URLs of an installed master."""
    was = None if plan.before is None else plan.before.masters.get(master.name)
    return was is not None and was.discovery_port != plan.vault.masters[master.name].discovery_port


def _before_installing(screen: Screen, plan: Plan) -> None:
    for master in plan.deployment.masters:
        if _moves_clients(plan, master) and not master.discovery:
            _heading(screen, f"First update the applications of {master.name}")
            screen.note(
                f"Give them the new files in {plan.folder}/{urls.URLS}/{master.name}/ before you install a host. The "
                "discovery port will stop serving them."
            )


def _after_installing(screen: Screen, plan: Plan) -> None:
    for master in plan.deployment.masters:
        if steps := list(_steps_to_protection(plan, master)):
            _heading(screen, f"What remains to protect all writes to {master.name}")
            screen.facts([(f"{number}.", step) for number, step in enumerate(steps, 1)])


def _steps_to_protection(plan: Plan, master: Master) -> Iterator[str]:
    if not master.durable:
        return
    was = None if plan.before is None else plan.before.masters.get(master.name)
    apply = "in the master's table, run init, and install all hosts."
    if not master.runs_relay:
        yield f'Set relay = "standby" {apply} The servers restart, one at a time.'
    if missing := _bypassing(master):
        group = next(one for one in plan.deployment.groups if master in one.masters)
        yield (
            f"In the firewall, open port {master.relay_port} to all hosts and applications, and port "
            f"{group.discovery_port} to the applications."
        )
        yield (
            f"Set {' and '.join(missing)} {apply} Until then, {' and '.join(missing.values())} bypass the relay, and "
            f"need WAIT {master.durable}."
        )
    if not master.discovery or _moves_clients(plan, master):
        yield (
            f"Once all hosts are installed, restart the applications with the new files in {plan.folder}/{urls.URLS}/"
            f"{master.name}/. To read from replicas, a library's own Sentinel support then needs "
            "REDIS_READ_SENTINELS, and follow_master must be newer than 0.3.0."
        )
    elif was is not None and (not was.advertises_relay or was.relay != master.relay == "enabled"):
        yield (
            "Open connections still bypass the relay. Once all hosts are installed, close them with: "
            f"trio-sentinel switchover {master.name} {_profile_option(plan)}"
        )


def _application(folder: Path, group: Group, master: Master) -> Iterator[tuple[str, str]]:
    yield "URLs", f"in {folder}/{urls.path_of(master, APP)}; see docs/frameworks.md"
    yield "sentinels", " ".join(map(str, group.sentinels_for(master)))
    if master.discovery:
        yield "replica reads", f"a library's own Sentinel support finds the replicas on port {group.sentinel_port}"
    yield "master name", master.name
    others = "".join(f"; also {user}" for user in master.users if user != APP)
    yield "user", f"{APP}, on the servers and on the sentinels{others}"
    yield "password", f"in {folder}/{PASSWORDS}/{master.name}/{APP}"
    yield "TLS", f"required, with the CA certificate {folder}/{CA_CERTIFICATE}"
    routes = ["through these sentinels"] if master.advertises_relay else []
    routes += [f"on HAProxy's port {master.write_port}"] if master.relay == "enabled" else []
    if routes:
        protected = f"writes {' and '.join(routes)} are protected"
        yield "durable writes", f"{protected}; follow any other write with WAIT {master.durable} 1000"
        more = f", and port {group.discovery_port} to the applications" if master.discovery else ""
        yield "firewall", f"also open the relay's port {master.relay_port} to all hosts and applications{more}"
    elif master.durable:
        yield "durable writes", f"follow each with WAIT {master.durable} 1000, or enable the relay (docs/relay.md)"
    proxy = Address(group.hosts[0], master.write_port)
    yield "without Sentinel", f"HAProxy on any host, such as {proxy}; port {master.read_port} for reads from replicas"


def _install(screen: Screen, plan: Plan, hosts: Sequence[str], losing_members: Collection[str]) -> None:
    """A server that is removed must stop, and hand over, while the other hosts' proxies still know it."""
    known = {} if plan.before is None else plan.before.hosts
    new = [host for host in hosts if host not in known]
    hosts = sorted(hosts, key=lambda host: (host in known, host not in losing_members))
    first, folder = hosts[0], Path(host_folder(hosts[0]))
    _heading(screen, f"Install on {first}")
    target = shlex.quote(f"root@[{first}]:" if ":" in first else f"root@{first}:")
    screen.say(f"  scp -r {_quoted(plan.folder / folder)} {target}")
    if new or not plan.writes:  # the output of the first run may be gone
        screen.say(f"  ssh root@{first} apt-get install -y haproxy redis-server")
    screen.say(f"  ssh root@{first} sh {folder.name}/install.sh")
    notes = ["For Valkey, replace redis-server with valkey-server."] if new else []
    if hosts[1:]:
        notes.append(f"Then install on {', '.join(hosts[1:])}{', one at a time' if known else ''}.")
    if notes:
        screen.note(" ".join(notes))


def _departures(plan: Plan) -> Iterator[tuple[str, Address]]:
    """The servers and sentinels that a master has lost."""
    before, after = plan.before or plan.vault, plan.vault
    for name, was in before.masters.items():
        if name in after.masters:
            yield from ((name, Address(host, was.port)) for host in was.hosts if host not in after.masters[name].hosts)
            for host, record in before.hosts.items():
                if record.group == was.group and host not in after.hosts:
                    yield name, Address(host, record.sentinel_port)
