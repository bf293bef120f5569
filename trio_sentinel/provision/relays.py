"""Decides which masters have a relay. A new durable one does; an installed one changes only in steps that are safe
while hosts are updated one at a time: a proxy must never point to a relay that another host does not run."""

from __future__ import annotations

from collections.abc import Mapping

from attrs import evolve

from trio_sentinel.provision.deployment import Deployment, Master, Refused, RelayMode
from trio_sentinel.provision.inventory import refuse_port_clashes
from trio_sentinel.provision.vault import MasterRecord


def settled(deployment: Deployment, known: Mapping[str, MasterRecord]) -> Deployment:
    """`deployment` with a mode for each relay. `known` has the masters of the last run. Raises Refused."""
    groups = tuple(
        evolve(group, masters=tuple(evolve(one, relay=_mode(one, known.get(one.name))) for one in group.masters))
        for group in deployment.groups
    )
    for group in groups:
        refuse_port_clashes(group)
    return evolve(deployment, groups=groups)


def _mode(master: Master, was: MasterRecord | None) -> RelayMode:
    mode, key = master.relay or _default(master, was), f"masters.{master.name}"
    if mode != "disabled" and master.relay_port > 65535:
        raise Refused(f"Set {key}.relay_port: its default would be above 65535")
    if was is None or was.port != master.port:  # the vault refuses that, with better advice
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
