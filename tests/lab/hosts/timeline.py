"""What happened, line by line, for a person: faults, events of the sentinels, roles of the servers, and the clients."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime

from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT
from tests.lab.hosts.records import Records
from tests.lab.hosts.site import Site
from tests.lab.hosts.verdict import Loss, Verdict

_LINE = re.compile(r"^\d+:X (\d+ \w+ \d+ [\d:.]+) ([-.*#]) (.*)$")
_EVENT = re.compile(r"[+-][a-z][a-z-]*")
UNTOLD = re.compile(
    r"[+-](monitor|slave|sentinel|sentinel-address-switch|dup-sentinel|set|new-epoch|reboot|role-change"
    r"|failover-state-[a-z-]+|slave-reconf-[a-z]+|failover-detected|sentinel-invalid-addr|fix-slave-config"
    r"|[so]down (slave|sentinel).*)( .*)?"
    r"|oO0.*|.*just started|Configuration loaded|Sentinel ID is .*"
)
"""Events that say what other lines say as well."""
TOGETHER_S = 1.5
"""The same event of several sentinels within this time is one line."""
SILENCE_S = 1.0


def timeline(site: Site, records: Records, verdict: Verdict) -> str:
    """The whole run. Time is in seconds since its first line."""
    lines = [(one.at, f"FAULT     {one.text}") for one in records.faults]
    lines += _events(site)
    lines += _roles(records)
    lines += _clients(records)
    lines += [(loss.at, f"LOST      {describe(loss)}") for loss in verdict.losses]
    begun = records.changes[0].at
    return "\n".join(f"{at - begun:7.2f}  {text}" for at, text in sorted(lines))


def describe(loss: Loss) -> str:
    """One loss in a sentence."""
    count = len(loss.numbers)
    who = ", ".join(f"{name} ({state})" for name, state in loss.holders.items()) or "no other server"
    confirmed = f", {loss.confirmed} of them confirmed by a replica" if loss.confirmed else ""
    return f"{count} acknowledged writes{confirmed}: {loss.how}; had by {who}"


def _events(site: Site) -> Iterator[tuple[float, str]]:
    """The log lines of all sentinels that matter, those that several of them wrote only once."""
    names = _names(site)
    seen: dict[str, list[tuple[float, str]]] = {}
    for machine in site.machines.values():
        path = machine.directory / "sentinel.log"
        for line in path.read_text(errors="replace").splitlines() if path.exists() else ():
            found = _LINE.match(line)
            if found is None or (found[2] != "#" and not _EVENT.match(found[3])) or UNTOLD.fullmatch(found[3]):
                continue
            at = datetime.strptime(found[1], "%d %b %Y %H:%M:%S.%f").astimezone().timestamp()
            seen.setdefault(_shorten(found[3], names), []).append((at, machine.name))
    for text, told in seen.items():
        told.sort()
        while told:
            at = told[0][0]
            together = [who for when, who in told if when < at + TOGETHER_S]
            told = told[len(together) :]
            yield at, f"{' '.join(sorted(set(together))):<8}  {text}"


def _names(site: Site) -> dict[str, str]:
    """What stands for addresses and run ids in the log."""
    names = {}
    for machine in site.machines.values():
        names[f"{machine.address}:{SERVER_PORT}"] = names[f"{machine.address} {SERVER_PORT}"] = machine.name
        names[f"{machine.address} {SENTINEL_PORT}"] = machine.name
        conf = (machine.directory / "sentinel.conf").read_text()
        if found := re.search(r"^sentinel myid (\w+)", conf, re.MULTILINE):
            names[found[1]] = f"sentinel {machine.name}"
    return names


def _shorten(text: str, names: dict[str, str]) -> str:
    for long, short in names.items():
        text = text.replace(long, short)
    text = re.sub(r"\bsentinel (sentinel \w) \w @ \w+ \w\b", r"\1", text)
    text = re.sub(r"\bslave (\w) \1 @ \w+ \w\b", r"replica \1", text)
    return re.sub(r"\bmaster mymaster (\w)\b", r"master \1", text)


def _roles(records: Records) -> Iterator[tuple[float, str]]:
    """When a server turned into something else, and how many writes it had then."""
    latest: dict[str, tuple[str, str, bool, str]] = {}
    for look in records.servers:
        now = (look.role, look.follows, look.link_up, look.run_id)
        if latest.get(look.server) == now:
            continue
        latest[look.server] = now
        count = int.from_bytes(look.written, "big").bit_count()
        link = "" if look.link_up else ", without a link to it"
        text = {"master": "a master", "slave": f"a replica of {look.follows}{link}"}.get(look.role, look.role)
        yield look.at, f"server {look.server}  is {text}" + (f", with {count} writes" if look.run_id else "")


def _clients(records: Records) -> Iterator[tuple[float, str]]:
    """When each client could not write, and where it wrote then."""
    latest: dict[str, tuple[float, str]] = {}
    for write in sorted(records.writes, key=lambda write: write.at):
        at, server = latest.get(write.client, (write.at, ""))
        if server != write.server or write.at - at > SILENCE_S:
            after = f", after {write.at - at:.1f} s without" if server else ""
            yield write.at, f"client {write.client}  writes to {write.server}{after}"
        latest[write.client] = write.at, write.server
