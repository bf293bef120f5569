"""How the new servers differ from the old master, and the lines of the inventory that would remove the differences.

The sentinels' rules compare what INFO reports, and the users. Only the settings that need CONFIG GET are added here.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from msgspec.structs import replace

from trio_sentinel.cli.importing import servers
from trio_sentinel.cli.importing.output import say
from trio_sentinel.cli.importing.source import Source
from trio_sentinel.cli.importing.target import Target
from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import NoAnswer, at_once, open_connection
from trio_sentinel.model.reasons.reason import Code, size
from trio_sentinel.model.records.profile import Profile, Users, read_profile
from trio_sentinel.model.servers.comparison import rules
from trio_sentinel.model.values import Address
from trio_sentinel.provision.permissions import LOGIN_RULES, RESERVED
from trio_sentinel.wire.fields import Fields, fields_of, info_fields, number
from trio_sentinel.wire.replies import as_map
from trio_sentinel.wire.server_users import read_users

BUFFERS: Final = "client-output-buffer-limit"
# fmt: off
NOTICED: Final = (
    "databases", "notify-keyspace-events", "timeout", "lua-time-limit", "locale-collate", "tracking-table-max-keys",
    "proto-max-bulk-len", "client-query-buffer-limit", f"{BUFFERS} normal", f"{BUFFERS} pubsub",
    "maxmemory-clients", "maxmemory-samples", "lfu-log-factor", "lfu-decay-time",
    "replica-read-only", "replica-serve-stale-data",
    # These decide how much memory the same data takes. All versions know their older names.
    "hash-max-ziplist-entries", "hash-max-ziplist-value", "zset-max-ziplist-entries", "zset-max-ziplist-value",
    "list-max-ziplist-size", "list-compress-depth", "set-max-intset-entries",
)
# fmt: on
_READ: Final = (*dict.fromkeys(name.split()[0] for name in NOTICED), "appendfsync")


class Server(NamedTuple):
    """What a server has told. Settings and users are empty if it denies CONFIG or ACL."""

    info: Fields
    profile: Profile
    settings: Fields
    acl: Sequence[str] = ()
    module_lines: Mapping[str, str] = {}

    @property
    def users(self) -> Users | None:
        return read_users(line.encode(errors="replace") for line in self.acl) if self.acl else None


class Finding(NamedTuple):
    """One difference."""

    text: str
    lines: tuple[str, ...] = ()
    """For ``server_config``."""
    blocks: bool = False
    """Whether the data cannot be copied whole."""


async def report(target: Target, source: Source, *, ignores_modules: bool) -> list[str]:
    """Print the differences. Returns those that keep a new server from holding the data."""

    async def ask(address: Address) -> Server | None:
        with suppress(NoAnswer):
            return await _read(address, target.login)
        return None

    old, new = await _read(source.address, source.login), [*filter(None, await at_once(ask, target.addresses))]
    findings = [*dict.fromkeys(one for server in new for one in compare(old, server, ignores_modules=ignores_modules))]
    if findings:
        say(f"Settings and users are not copied. {target.name} differs from {source.address}:")
        say("\n".join(f"  - {one.text}" for one in findings))
    if new and (lines := inventory_lines(findings, old, new[0])):
        say(f"To match the old master, merge this into [masters.{target.name}] in the inventory:")
        say("\n".join(f"    {line}" for line in lines))
        say("Then run init, and install.sh on each host (docs/migrating.md).")
    if denied := [name for name, told in (("CONFIG GET", old.settings), ("ACL LIST", old.acl)) if not told]:
        say(f"The comparison is incomplete, because {source.address} does not accept {' or '.join(denied)}.")
    return [one.text for one in findings if one.blocks]


def compare(old: Server, new: Server, *, ignores_modules: bool = False) -> Iterator[Finding]:
    """The differences of one new server."""
    profile = replace(new.profile, used_memory=0, rejected=0)  # its present data is replaced
    copied = replace(old.profile, used_memory=number(old.info, "used_memory_dataset"))  # buffers stay behind
    for difference in rules.compare(copied, profile, users=(old.users, new.users)):
        if finding := _reword(difference, old, new, ignores_modules=ignores_modules):
            yield finding
    yield from _lack_of_room(old, new)
    names = [*NOTICED]
    if old.profile.appendonly and old.settings.get("appendfsync") == "always":
        names.append("appendfsync")
    databases, highest = number(new.settings, "databases"), max(servers.keys_by_database(old.info), default=0)
    if 0 < databases <= highest:
        names.remove("databases")
        text = f"The old master has keys in database {highest}, but databases is {databases}"
        yield Finding(text, (f"databases {number(old.settings, 'databases', highest + 1)}",), blocks=True)
    for name in names:
        if name in old.settings and new.settings.get(name, old.settings[name]) != old.settings[name]:
            its, wanted = (one.settings[name] or '""' for one in (new, old))
            yield _setting(name, its, wanted, f"{name} {wanted}")


def _lack_of_room(old: Server, new: Server) -> Iterator[Finding]:
    """The backlog counts towards ``maxmemory``, and from Redis 7 on it grows only with the writes after the copy."""
    limit, backlog = new.profile.maxmemory or 0, number(new.info, "repl_backlog_size")
    data = number(old.info, "used_memory") - number(old.info, "mem_not_counted_for_evict")
    data -= number(old.info, "mem_replication_backlog")
    if data <= limit < data + backlog and backlog > number(old.info, "repl_backlog_size"):
        text = f"maxmemory is {size(limit)}, too little for the {size(data)} in use and a backlog of {size(backlog)}"
        yield Finding(
            f"{text}. As that fills, the new master evicts keys or refuses writes",
            (f"maxmemory {(limit + backlog >> 20) + 1}mb",),
        )


def _reword(difference: rules.Difference, old: Server, new: Server, *, ignores_modules: bool) -> Finding | None:
    """The sentinels' texts and hints are about a replica and its master, and would mislead here."""
    reason, was = difference.reason, old.profile
    fields = reason.fields
    values = {
        "maxmemory": _memory(was),
        "maxmemory-policy": was.eviction_policy,
        "maxclients": was.maxclients,
        "appendonly": "yes",
    }
    lines = {name: f"{name} {value}" for name, value in values.items()}
    if reason.code == Code.NEWER_VERSION.code:
        return None
    if reason.code == Code.OLDER_VERSION.code:
        is_known = all(one and one.is_redis_family for one in (was.version, new.profile.version))
        text = f"{new.profile.version} {'cannot' if is_known else 'may be unable to'} replicate from {was.version}"
        return Finding(f"{text}. Install at least {was.version}" if is_known else text, blocks=is_known)
    if reason.code == Code.MISSING_MODULE.code:
        missing = [line for name, line in old.module_lines.items() if name not in (new.profile.modules or ())]
        hint = "" if ignores_modules else ". If no key and no client uses them, add --ignore-modules"
        return Finding(f"Modules are missing: {fields['modules']}{hint}", tuple(missing), blocks=not ignores_modules)
    if reason.code == Code.WOULD_EVICT.code:
        text = f"maxmemory is {fields['limit']}, which is too low for the {fields['used']} of the old master"
        return Finding(text, (lines["maxmemory"],), blocks=True)
    if reason.code == Code.LOW_MAXCLIENTS.code:
        text = f"maxclients is {fields['its']}, and the old master has {fields['clients']} clients"
        return Finding(text, (lines["maxclients"],))
    if reason.code == Code.MISSING_USER.code:
        return Finding(f"The new servers reject the old credentials of: {fields['users']}")
    if (name := fields.get("setting")) is not None:
        its = _memory(new.profile) if name == "maxmemory" else fields["its"]
        return _setting(name, its, str(values[name]), lines[name])
    if (name := fields.get("module")) is not None:
        return Finding(f"The version of the module {name}: {fields['wanted']} (old), {fields['its']} (new)")
    return Finding(f"These users have other permissions: {fields['users']}" if "users" in fields else reason.text)


def _memory(server: Profile) -> str:
    limit = server.maxmemory or 0
    return f"{limit >> 20}mb" if limit and limit % 2**20 == 0 else str(limit)


def _setting(name: str, its: str, wanted: str, line: str) -> Finding:
    return Finding(f"{name}: {wanted} (old), {its} (new)", (line,))


def inventory_lines(findings: Sequence[Finding], old: Server, new: Server) -> list[str]:
    """TOML for the master's table. Users have no password there, because ``init`` generates those."""
    settings = [*dict.fromkeys(line for one in findings for line in one.lines)]
    lines = [f"server_config = {json.dumps(settings, ensure_ascii=False)}"] if settings else []
    known = {*RESERVED, *(line.split()[1] for line in new.acl)}
    for _, user, *words in map(str.split, old.acl if new.acl else ()):
        if "on" in words and user not in known:
            kept = " ".join(word for word in words if word[0] != "#" and word not in LOGIN_RULES)
            lines.append("users.{} = {}".format(*(json.dumps(one, ensure_ascii=False) for one in (user, kept))))
    return lines


async def _read(address: Address, login: Access) -> Server:
    async with open_connection(address, login) as connection:
        questions = [("INFO",), ("ACL", "LIST"), ("MODULE", "LIST"), *(("CONFIG", "GET", name) for name in _READ)]
        info, acl, modules, *replies = await connection.ask_all(questions)
    settings = {name: value for reply in replies for name, value in fields_of(reply).items()}
    limits = settings.pop(BUFFERS, "").split()  # a class and three numbers, for each class
    settings |= {f"{BUFFERS} {limits[at]}": " ".join(limits[at + 1 : at + 4]) for at in range(0, len(limits), 4)}
    profile = read_profile(str(info).encode(errors="replace"))
    loaded = [*map(as_map, modules)] if isinstance(modules, list) else []
    if loaded and profile.modules is None:  # the INFO of Redis 5 has no modules
        profile = replace(profile, modules={one["name"]: one["ver"] for one in loaded})
    lines = {one["name"]: " ".join(["loadmodule", one["path"], *one["args"]]) for one in loaded if one.get("path")}
    return Server(info_fields(info), profile, settings, acl if isinstance(acl, list) else (), lines)
