"""The rules of ``doctor``: what the answers of servers mean for the next failover."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, Literal, TypeAlias

from attrs import frozen
from msgspec.structs import replace

from trio_sentinel.model.diagnosis import limits, zone_loss
from trio_sentinel.model.reasons.reason import LOGIN, Code, Reason, because, hint_about, length, noted, size
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.records.profile import UNKNOWN, Profile, Users, Version
from trio_sentinel.model.records.title import TITLE_SETTING
from trio_sentinel.model.servers import zones
from trio_sentinel.model.servers.comparison import rules
from trio_sentinel.model.servers.data import file_starts
from trio_sentinel.model.servers.data.positions import MAX_LAG_MS
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.settings import ExtraSettings
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import Address, Hello, InfoReading, Role, RunId

Level: TypeAlias = Literal["ok", "warning", "problem"]
Login: TypeAlias = tuple[str | None, str | None]
"""User and password."""
NO_INFO: Final = InfoReading()
BACKLOG_S: Final = 10
"""The backlog should hold the writes of this many seconds. The advice is twice that, because the rate varies."""
OUTPUT_BUFFER_LIMIT: Final = "client-output-buffer-limit"
_REPLICA_LIMITS: Final = re.compile(r"(?:slave|replica) ([0-9]{1,20}) ([0-9]{1,20}) ([0-9]{1,20})")
KEEP_REPLICAS_PASSIVE: Final = ("replica-read-only", "replica-ignore-maxmemory")
"""With ``no``, a replica appends changes of its own to its file."""
SWITCHOVER_NEEDS: Final = ("FAILOVER", "CLIENT PAUSE", "CLIENT UNPAUSE")
SALVAGE_NEEDS: Final = ("PSYNC", "CLIENT PAUSE", "CLIENT UNPAUSE")


@frozen(kw_only=True)
class Server:
    """What one server answered."""

    address: Address
    unreachable: Reason | None = None
    refused: Mapping[str, str]
    """The commands that a sentinel needs and cannot use, with the errors."""
    reading: InfoReading = NO_INFO
    """Its INFO."""
    config: Mapping[str, str] | None
    """None: CONFIG GET is refused."""
    denied: Mapping[str, str] = {}
    """Like `refused`, for the commands that only a switchover, salvage or durable mode needs."""
    profile: Profile = UNKNOWN
    users: Users | None = None
    hides_users: bool = False
    reader_refused: Reason | None = None
    """Why the second login failed."""
    config_file: str = ""
    executable: str = ""
    process_id: int = 0
    snapshot_s: int = 0
    """How long its latest snapshots took, for a replica, a dump or an append-only file."""
    delayed_fsyncs: int = 0
    """How often an fsync took more than 2 s, with ``appendfsync everysec``."""
    has_expiring_fields: bool = False
    """Whether it reports hash fields with an expiry time the way Redis does. Valkey replays those correctly."""

    @property
    def is_master(self) -> bool:
        """Whether it says so itself."""
        return self.reading.role is Role.MASTER

    @property
    def source(self) -> Address:
        """The master of a replica."""
        return Address(self.reading.master_host or "", self.reading.master_port or 0)


@frozen(kw_only=True)
class Finding:
    """One thing that was tried."""

    level: Level
    about: str
    """The address of a server or sentinel, the name of a master, or a file."""
    code: str
    """For programs; it never changes its meaning."""
    text: str
    hint: str = ""
    """What to do next."""


def finding(level: Level, about: Address | str, reason: Reason) -> Finding:
    """A reason with its weight and its place."""
    return Finding(level=level, about=str(about), code=reason.code, text=reason.text, hint=reason.hint)


def about_server(
    master: MasterSnapshot,
    server: Server,
    *,
    is_spare: bool = False,
    is_master_ready: bool = True,
    master_version: Version | None = None,
    has_login: bool = False,
) -> Iterator[Finding]:
    """Authentication, permissions and CONFIG at one server. `is_spare`: a failover would work without it. `has_login`:
    the master is known to accept its ``masterauth``."""
    about = server.address
    if server.unreachable is not None:
        yield finding("warning" if is_spare else "problem", about, _unreachable(master, about, server.unreachable))
        return
    if server.reading.loading:
        yield finding("warning", about, because(Code.STILL_LOADING))
        return
    yield from (finding("problem", about, reason) for reason in _refused(master, server.refused))
    if server.reader_refused is not None:
        yield finding("warning", about, noted(server.reader_refused, Note.SECOND_LOGIN))
    if server.config is None and "CONFIG REWRITE" not in server.refused:
        yield finding("ok", about, because(Code.NO_CONFIG_GET, user=master.settings.auth_user or "default"))
    if detach_address.is_mark(server.source):
        yield finding("warning" if is_spare else "problem", about, because(Code.DETACHED))
    elif server.reading.role is Role.REPLICA and server.reading.master_link_up is False and is_master_ready:
        yield _unlinked(server, master_version, has_login)


def _unlinked(server: Server, master_version: Version | None, has_login: bool) -> Finding:
    if rules.incompatibility(master_version, server.profile.version) is not None:
        return finding("problem", server.address, noted(because(Code.UNLINKED), Note.VERSION_IS_CAUSE))
    if server.reading.syncing:
        return finding("warning", server.address, because(Code.SYNCING))
    reason = because(Code.UNLINKED_WITH_LOGIN, address=server.source) if has_login else because(Code.UNLINKED)
    return finding("problem", server.address, reason)


def without_mirrors(servers: Sequence[Server]) -> tuple[list[Server], list[Address]]:
    """Each master once, and the other addresses under which one of them has answered."""
    first = {one.reading.run_id: one for one in reversed(servers) if one.is_master and one.reading.run_id}
    mirrors = [one.address for one in servers if one.is_master and first.get(one.reading.run_id or "", one) is not one]
    return [one for one in servers if one.address not in mirrors], mirrors


def about_features(master: MasterSnapshot, servers: Sequence[Server], *, salvage: bool) -> Iterator[Finding]:
    """The permissions of a switchover, and those of salvage if it is enabled."""
    user = master.settings.auth_user or "default"
    features: list[tuple[Level, Code, tuple[str, ...]]] = [("warning", Code.NO_SWITCHOVER, SWITCHOVER_NEEDS)]
    features += [("problem", Code.NO_SALVAGE, SALVAGE_NEEDS)] if salvage else []
    for server in servers:
        for level, row, needed in features:
            if missing := [one for one in needed if server.denied.get(one, "").startswith("NOPERM")]:
                reason = because(row, commands=", ".join(missing), user=user, rights=" ".join(_acl_rules(missing)))
                yield finding(level, server.address, reason)


def about_differences(master: MasterSnapshot, servers: Sequence[Server]) -> Iterator[Finding]:
    """How each replica differs from the master, and what could not be compared."""
    masters = [one for one in servers if one.is_master]
    replicas = [one for one in servers if one.reading.role is Role.REPLICA and not one.reading.loading]
    if len(masters) != 1 or not replicas:
        return
    (wanted,) = masters
    for one in replicas:
        linked = one.reading.master_link_up and one.reading.replid == wanted.reading.replid
        lag = (wanted.reading.written_offset or 0) - (one.reading.repl_offset or 0) if linked else 0
        for found in rules.compare(wanted.profile, one.profile, lag_bytes=lag, users=(wanted.users, one.users)):
            yield finding("problem" if found.severity == "unsafe" else "warning", one.address, found.reason)
    if any(one.hides_users for one in (wanted, *replicas)):
        reason = because(Code.NOT_COMPARED, user=master.settings.auth_user or "default")
        yield finding("ok", master.name, noted(reason, Note.OR_SECOND_LOGIN))
    if (unreported := rules.not_reported(wanted.profile, [one.profile for one in replicas])) is not None:
        yield finding("ok", master.name, unreported)


def _acl_rules(commands: Sequence[str]) -> list[str]:
    return [f"+{command.lower().replace(' ', '|')}" for command in commands]


def _unreachable(master: MasterSnapshot, address: Address, reason: Reason) -> Reason:
    """The reason of a failed connection, with the next step for a server instead of the one for a sentinel."""
    if reason.code in LOGIN:
        reason = noted(reason, Note.AUTH_PASS_IN_FILE, master=master.name)
    elif reason.code == Code.NO_NAME.value:
        reason = replace(reason, hint=Code.NAME_UNRESOLVED.hint)
    elif reason.code == Code.REFUSED.value:
        reason = noted(reason, Note.SERVER_REFUSES)
    return noted(reason, Note.IS_THE_MASTER) if address == master.address else reason


def _refused(master: MasterSnapshot, errors: Mapping[str, str]) -> Iterator[Reason]:
    if forbidden := [command for command, error in errors.items() if "NOPERM" in error]:
        rights = _acl_rules(forbidden)
        rights += ["&__sentinel__:hello"] if {"PUBLISH", "SUBSCRIBE"} & set(forbidden) else []
        user = master.settings.auth_user or "default"
        yield because(Code.RIGHTS_MISSING, commands=", ".join(forbidden), user=user, rights=" ".join(rights))
    for command, error in errors.items():
        if command in forbidden:
            continue
        if error.startswith("ERR unknown command"):
            yield because(
                Code.COMMAND_REFUSED, command=command, error=error, master=master.name, name=command.split()[0]
            )
        else:
            yield replace(because(Code.ANSWERS_BADLY, command=command, error=error), hint=hint_about(error))


def about_data(master: MasterSnapshot, servers: Sequence[Server], *, durable: bool = False) -> Iterator[Finding]:
    """What would stop writes after a failover, or lose data."""
    reached = [server for server in servers if server.unreachable is None]
    masters = [server for server in reached if server.is_master]
    if not masters and len(reached) == len(servers):
        row = Code.NO_MASTER_CHOSEN if any(detach_address.is_mark(one.source) for one in reached) else Code.NO_MASTER
        yield finding("problem", master.name, because(row, master=master.name))
    if masters and any(one.address == master.address and one.reading.role is Role.REPLICA for one in reached):
        host, port = masters[0].address
        reason = because(Code.MONITORS_REPLICA, address=master.address, master=master.name, host=host, port=port)
        yield finding("warning", master.name, reason)
    if len(writable := [server for server in masters if not server.reading.loading]) > 1:
        addresses = " and ".join(str(server.address) for server in writable)
        yield finding("problem", master.name, because(Code.TWO_MASTERS, addresses=addresses))
    if len(servers) == len(masters) == 1:
        yield finding("problem", master.name, because(Code.NOTHING_TO_PROMOTE))
    replicas = [server for server in reached if not server.is_master]
    if replicas and all(server.reading.priority == 0 for server in replicas):
        yield finding("problem", master.name, because(Code.ALL_PRIORITY_ZERO))
    for server in () if durable else reached:  # there a master restarts as a replica, and the fence is meant
        config = server.config or {}
        least = config.get("min-replicas-to-write", config.get("min-slaves-to-write", "0"))
        left = len(servers) - 2  # of the servers, one is lost and one is the new master
        if least.isdecimal() and int(least) > left >= 0:
            yield finding("warning", server.address, because(Code.WRITES_STOP, least=least, left=left))
        if server.is_master and config.get("save") == "" and config.get("appendonly") == "no":
            yield finding("warning", server.address, because(Code.NO_PERSISTENCE))
    if len(servers) > 1 and not durable and (hasty := [str(one.address) for one in reached if _syncs_immediately(one)]):
        yield finding("warning", master.name, because(Code.NO_SYNC_DELAY, addresses=", ".join(hasty)))
    if expiring := [str(one.address) for one in reached if one.has_expiring_fields]:
        yield finding("warning", master.name, because(Code.FIELD_EXPIRY, servers=", ".join(expiring)))


def about_limits(servers: Sequence[Server], *, durable: bool = False) -> Iterator[Finding]:
    """Whether the master refuses writes or connections, or soon will."""
    for server in (one for one in servers if one.is_master and not one.reading.loading):
        profile, reading = server.profile, server.reading
        if profile.is_near_maxmemory and not limits.can_be_evicted(profile, reading.keys, reading.expiring_keys):
            is_full = limits.is_at_maxmemory(profile)
            reason = limits.about_memory(Code.MAXMEMORY if is_full else Code.NEAR_MAXMEMORY, profile)
            yield finding("problem" if is_full else "warning", server.address, reason)
        if profile.is_near_maxclients:  # at the limit, this connection would have been rejected
            reason = because(Code.NEAR_MAXCLIENTS, count=profile.connections, limit=profile.maxclients)
            yield finding("warning", server.address, reason)
        least, count = (server.config or {}).get("min-replicas-to-write", ""), reading.good_replicas
        if not durable and count is not None and count < (int(least) if least.isdecimal() else 1):
            yield finding("problem", server.address, because(Code.TOO_FEW_REPLICAS, count=count))


def about_silent_links(servers: Sequence[Server]) -> Iterator[Finding]:
    """The replicas that report a link which their master does not hear."""
    linked = {one.address for one in servers if one.reading.master_link_up}
    for reading in (one.reading for one in servers if one.is_master):
        for address, lag_ms in zip(reading.replicas, reading.heard_ago_ms, strict=False):  # empty without any lag
            if lag_ms > MAX_LAG_MS and address in linked:
                yield finding("problem", address, because(Code.LINK_SILENT, since=length(lag_ms)))


def about_backlog(master: MasterSnapshot, servers: Sequence[Server], rate: float) -> Iterator[Finding]:
    """Whether replicas could continue after a short interruption. The stream grows by `rate` bytes a second."""
    sizes = {one.address: one.reading.backlog_bytes for one in servers if one.reading.backlog_bytes}
    if small := {address: length for address, length in sizes.items() if length < rate * BACKLOG_S}:
        reason = because(
            Code.SMALL_BACKLOG,
            rate=size(int(rate)),
            seconds=f"{min(small.values()) / rate:.1f}",
            addresses=", ".join(map(str, small)),
            needed=math.ceil(2 * rate * BACKLOG_S / 2**20),
        )
        yield finding("warning", master.name, reason)


def about_output_buffers(master: MasterSnapshot, servers: Sequence[Server], rate: float) -> Iterator[Finding]:
    """Whether a full resynchronisation could finish. The master buffers all writes until the replica has loaded its
    snapshot. Servers report only how long they took to write one; loading it takes no longer."""
    seconds = 2 * max((one.snapshot_s for one in servers), default=0)
    if small := [one.address for one in servers if _drops_replica(one, rate, seconds)]:
        reason = because(
            Code.SMALL_OUTPUT_BUFFER,
            seconds=seconds,
            rate=size(int(rate)),
            addresses=", ".join(map(str, small)),
            needed=max(256, math.ceil(2 * rate * seconds / 2**20)),
        )
        yield finding("warning", master.name, reason)


def _drops_replica(server: Server, rate: float, seconds: int) -> bool:
    found = _REPLICA_LIMITS.search((server.config or {}).get(OUTPUT_BUFFER_LIMIT, ""))
    if found is None:
        return False
    hard, soft, soft_s = map(int, found.groups())
    if hard and (version := server.profile.version) is not None and version.release >= (7, 0):
        hard = max(hard, server.reading.backlog_bytes or 0)  # replicas share the backlog's memory
    return 0 < hard < rate * seconds or 0 < soft < rate * (seconds - soft_s)


def about_zones(
    master: MasterSnapshot,
    servers: Sequence[Server],
    sentinels: Sequence[Address | None],
    extras: ExtraSettings,
    ip_of: zones.IpOf,
) -> Iterator[Finding]:
    """What the loss of the master's zone would take with it. It is no warning where the change of zone is manual."""
    placed = {one.address: zones.of_member(extras.zones, one.address, ip_of, one.reading.zone) for one in servers}
    leader = next((one.address for one in servers if one.is_master), master.address)
    found = zone_loss.Placement(
        master=placed.get(leader),
        replicas={address: zone for address, zone in placed.items() if address != leader},
        sentinels=[one and zones.of_sentinel(extras.zones, one, ip_of, placed) for one in sentinels],
        quorum=master.settings.quorum,
        confirmations=extras.confirmations(master.name),
        settings=extras.zones,
    )
    yield from (finding("ok" if found.is_manual else "warning", master.name, one) for one in zone_loss.risks(found))


def about_durable_mode(master: MasterSnapshot, servers: Sequence[Server], replicas: int) -> Iterator[Finding]:
    """What keeps the promise of durable mode from holding, or stops writes. `replicas` must confirm a write."""
    reached = [server for server in servers if server.unreachable is None]
    user = master.settings.auth_user or "default"
    for server in reached:
        if server.config is None or server.denied.keys() & {"CONFIG GET", "CONFIG SET"}:
            error = f"it refuses CONFIG {'GET' if server.config is None or 'CONFIG GET' in server.denied else 'SET'}"
            yield finding("problem", server.address, because(Code.NO_FENCE, address="it", error=error, user=user))
        elif denied := [name for name in ("EVAL", "SELECT", "GET", "SET", "DEL") if name in server.denied]:
            if any(one.reading.aof_bytes is not None for one in reached):
                reason = because(Code.NO_MARKER, address="it", error=f"it refuses {', '.join(denied)}", user=user)
                yield finding("warning", server.address, reason)
    if skipping := [str(server.address) for server in reached if server.profile.skips_transactions(server.users)]:
        yield finding("problem", master.name, because(Code.SKIPS_TRANSACTIONS, servers=", ".join(skipping)))
    titles = [one.config[TITLE_SETTING] for one in reached if one.config and TITLE_SETTING in one.config]
    for profile in (server.profile for server in reached if server.is_master):
        if file_starts.may_lose_marker(profile, [one.profile for one in reached], titles):
            yield finding("warning", master.name, because(Code.EVICTS_MARKER, policy=profile.eviction_policy))
    yield from (finding("warning", master.name, one) for one in _about_files(reached))
    if fileless := [str(server.address) for server in reached if not server.reading.has_config_file]:
        yield finding("problem", master.name, because(Code.NO_CONFIG_FILE, servers=", ".join(fileless)))
    if tools := [tool.host for server in reached if server.is_master for tool in server.reading.readers]:
        yield finding("problem", master.name, because(Code.STREAM_READER, hosts=", ".join(tools)))
    # By the master's own count: a replica that cannot be asked from here may still replicate.
    counts = (one.reading for one in reached if one.is_master)
    count = max((len(one.replicas) if one.good_replicas is None else one.good_replicas for one in counts), default=-1)
    if 0 <= count < replicas:
        yield finding(
            "problem", master.name, because(Code.NOT_WRITABLE, count=count, needed=replicas, master=master.name)
        )
    elif count == replicas:
        yield finding("warning", master.name, because(Code.NO_SPARE_REPLICA, needed=replicas))


def _about_files(servers: Sequence[Server]) -> Iterator[Reason]:
    """What makes an append-only file differ from the master's data. Any server can become a replica."""
    logging = [one for one in servers if one.profile.appendonly]
    for name in KEEP_REPLICAS_PASSIVE:
        if writing := [str(one.address) for one in logging if (one.config or {}).get(name) == "no"]:
            yield because(Code.OWN_WRITES, setting=f"{name} no", servers=", ".join(writing))


def _syncs_immediately(server: Server) -> bool:
    config = server.config or {}
    return config.get("repl-diskless-sync") == "no" or config.get("repl-diskless-sync-delay") == "0"


def about_masterauth(
    master: MasterSnapshot, servers: Sequence[Server], refused: Mapping[tuple[Address, Login], str]
) -> Iterator[Finding]:
    """Every server may have to follow every other one."""
    for server in servers:
        login = login_of(server)
        if login is None:
            continue
        others = [other.address for other in servers if other is not server and (other.address, login) in refused]
        if others:
            row = Code.NO_MASTERAUTH if login[1] is None else Code.MASTERAUTH
            yield finding("problem", server.address, because(row, addresses=" and ".join(map(str, others))))


def login_of(server: Server) -> Login | None:
    """With what a server logs in at its master; None where that cannot be seen."""
    if server.config is None:
        return None
    return server.config.get("masteruser") or None, server.config.get("masterauth") or None


def about_ids(master: MasterSnapshot, my_id: RunId | None, hellos: Sequence[Hello], running: bool) -> Iterator[Finding]:
    """Two sentinels with one id count as one, and vote twice."""
    places: dict[RunId, dict[Address, None]] = {}
    for hello in hellos:
        places.setdefault(hello.run_id, {})[Address(hello.host, hello.port)] = None
    for run_id, addresses in places.items():
        if len(addresses) > 1 or (run_id == my_id and not running):
            row = Code.SAME_ID if len(addresses) > 1 else Code.ID_IN_USE
            yield finding(
                "problem", master.name, because(row, addresses=" and ".join(map(str, addresses)), id=run_id[:8])
            )
