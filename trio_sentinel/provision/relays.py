"""Decides which masters have a relay, and use the discovery port. A new durable one does both; an installed one
changes only in steps that are safe while hosts are updated one at a time: no proxy or sentinel may point to a relay
that another host does not run."""

from __future__ import annotations

from collections.abc import Mapping

from attrs import evolve

from trio_sentinel.provision.deployment import Deployment, Group, Master, Refused, RelayMode
from trio_sentinel.provision.inventory import refuse_port_clashes
from trio_sentinel.provision.vault import MasterRecord


def settled(deployment: Deployment, known: Mapping[str, MasterRecord]) -> Deployment:
    """`deployment` with a mode for each relay. `known` has the masters of the last run. Raises Refused."""
    deployment = deployment.with_masters(lambda group, master: _settled(group, master, known.get(master.name)))
    for group in deployment.groups:
        refuse_port_clashes(group)
    return deployment


def _settled(group: Group, master: Master, was: MasterRecord | None) -> Master:
    master = evolve(master, relay=_mode(master, was))
    if master.discovery is None:  # applications depend on the port that they were given
        master = evolve(master, discovery=master.relay == "enabled" if was is None else was.discovery_port is not None)
    if master.discovery and group.discovery_port > 65535:
        raise Refused("Set discovery_port: its default would be above 65535")
    if was is not None:
        _refuse_unsafe_discovery(group, master, was)
    elif master.advertises_relay and not master.runs_relay:
        raise Refused(f'masters.{master.name}.discovery needs the relay. Remove the line relay = "disabled"')
    return master


def _refuse_unsafe_discovery(group: Group, master: Master, was: MasterRecord) -> None:
    key = f"masters.{master.name}"
    leave = f"First set {key}.discovery = false, give the applications their new URLs, and install all hosts"
    if master.discovery and was.discovery_port not in (None, group.discovery_port):
        raise Refused(f"The applications of {master.name} use the discovery port {was.discovery_port}. {leave}")
    keeps_relay = master.runs_relay and was.relay != "disabled" and master.relay_port == was.relay_port
    if was.advertises_relay and not keeps_relay:
        raise Refused(f"The sentinels send the clients of {master.name} to its relay on port {was.relay_port}. {leave}")
    if master.advertises_relay and not keeps_relay:
        later = "discovery = true" if was.discovery_port is None else 'setup = "durable"'
        raise Refused(
            f'{master.name} has no relay on port {master.relay_port} yet. Set {key}.relay = "standby" first, and '
            f"install that on all hosts. Only then set {later}. In one step, the sentinels would report relays that "
            "are not running"
        )


def _mode(master: Master, was: MasterRecord | None) -> RelayMode:
    mode, key = master.relay or _default(master, was), f"masters.{master.name}"
    if mode != "disabled" and master.relay_port > 65535:
        raise Refused(f"Set {key}.relay_port: its default would be above 65535")
    if was is None:
        return mode
    if {was.relay, mode} == {"enabled", "disabled"}:
        raise Refused(
            f'The relay of {master.name} is {was.relay}. Set {key}.relay = "standby" first, and install that on all '
            f'hosts. Then set it to "{mode}". In one step, proxies would point to relays that are not running'
        )
    if "enabled" in (was.relay, mode) and master.relay_port != was.relay_port:
        raise Refused(
            f"The relay of {master.name} is on port {was.relay_port}. Change that port only while {key}.relay is "
            '"standby", and install each step on all hosts'
        )
    return mode


def _default(master: Master, was: MasterRecord | None) -> RelayMode:
    """A relay that is running keeps running, so that a change of set-up takes one step."""
    if was is not None and was.relay == "disabled":
        return "disabled"
    if master.durable:
        return "enabled"
    return "disabled" if was is None else "standby"
