"""Which deployment a server belongs to. An address alone does not identify a server.

The address of a dead replica may be reused by the master of another deployment. So no server is told to follow a master
until its INFO has arrived over the same connection and shows no sign of a foreign server. A member is recognised

- by its data (replication ids), or by its process (run id), which have been seen with this master;
- by what it does: it follows this master or one of its replicas;
- by having nothing to lose: it is empty, and no other deployment uses it.

It is a foreign server if it has data of another lineage, replicas that are unknown here, or a sentinel that does not
belong to us and calls it its master. So is a server of another master that this sentinel watches. A master that is
restarted from an append-only file also has a new replication ID. So one more thing counts: whether it may be the
previous master, restarted after its last reply.

What a sentinel knows of the data survives its own restart (`Master.ledger`). Another server may have the address of
the master since, so a server there with other data is trusted only when the members confirm that it is the master, or
when no foreign sentinel publishes hellos on it.
"""

from __future__ import annotations

from trio_sentinel.model.inputs import HelloHeard
from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.observations import Claim, Lineage, ServerObservation
from trio_sentinel.model.reasons.reason import length
from trio_sentinel.model.records.ledger import ancestry
from trio_sentinel.model.servers import imports
from trio_sentinel.model.servers.data import positions
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.servers.identity import claim_on, is_ours, may_follow
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, InfoReading, Proof, Role

MAX_KNOWN = 4096
"""At most this many replication IDs and run IDs of one master are remembered."""
ACQUAINTED_MS = 10_000
"""Within this time, the known peers have updated a restarted sentinel, and the sentinels of other deployments
have sent hellos."""
STARTED_TOGETHER_MS = 60_000
"""Processes of one machine are started within this time."""
MARGIN_MS = 5000
"""INFO reports the uptime in whole seconds, and the clocks of two machines may differ."""
MAX_NAMED = 3


def judge(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> str:
    """Why the server with this INFO does not belong to `master`; empty if there is no such evidence. The replication
    IDs and the run ID of a server that certainly belongs to it are remembered."""
    lineage = s.lineage(master)
    if reading.replid is None:  # the server is too old to tell
        return ""
    if reading.replid in lineage.histories and reading.run_id in lineage.processes:
        observed.was_master = observed.was_master or reading.role is Role.MASTER
        return ""  # nearly always
    unknown = _unknown_replicas(s, master, reading)
    used_by_others = bool(unknown) and not _follows_ours(s, master, reading)
    known = {*lineage.histories, *(() if observed.is_configured_master else master.ledger.replids)}
    goes_on = reading.replid2 in known and not used_by_others and not _ran_before(s, observed, reading)
    by_history = reading.replid in known or goes_on  # else it may be a copy that others made of our data
    if not (by_history or reading.run_id in lineage.processes):
        elsewhere = _belongs_elsewhere(s, master, reading, lineage)
        if elsewhere and not _follows_ours(s, master, reading):  # else an operator moves it from there to here
            return elsewhere
        if observed.is_configured_master:
            why = _why_no_master_of_ours(s, observed, reading, unknown, lineage)
            if why:
                return why
        else:
            why = _why_no_replica_of_ours(s, master, observed, reading, unknown, lineage)
            unheard = master.s_down if lineage.in_doubt else not lineage.histories
            if not why and unheard and _follows_ours(s, master, reading):
                _remember(lineage.processes, reading.run_id)  # the master may be dead, and this one the next
            return why
    elif reading.role is Role.MASTER and not observed.is_configured_master and _is_copy(reading, lineage):
        return ""  # a new process with a copy of our data: it may get replicas and sentinels of its own yet
    _remember(lineage.histories, reading.replid, reading.replid2)
    _remember(lineage.processes, reading.run_id)
    observed.was_master = observed.was_master or reading.role is Role.MASTER
    return ""


def _is_copy(reading: InfoReading, lineage: Lineage) -> bool:
    """Whether both the run ID and the replication ID are new, so that only the parent replication ID is known."""
    return reading.replid not in lineage.histories and reading.run_id not in lineage.processes


def adopt(s: Situation, master: Master, address: Address) -> None:
    """Record a server as a member because this deployment promoted it. A restarted sentinel may know no other
    replication ID yet."""
    observed, lineage = s.server(master, address), s.lineage(master)
    _remember(lineage.histories, observed.replid, observed.replid2)
    _remember(lineage.processes, observed.run_id)
    observed.foreign_reason, lineage.in_doubt = "", False
    for replica in (s.server(master, one) for one in master.replicas):
        if replica.replid in lineage.histories:  # it may have been judged before this ID was known
            replica.foreign_reason = ""


def follow_hello(s: Situation, master: Master) -> None:
    """Handle a newer configuration that names the master. It may be stale, from a sentinel that was also
    down, and another server may have that address by now. So a dataset unrelated to the known lineage is in
    doubt, as after a start."""
    observed, lineage = s.server(master), s.lineage(master)
    known = observed.run_id in lineage.processes or lineage.histories.keys() & {observed.replid, observed.replid2}
    if (known and not observed.foreign_reason) or not lineage.histories:
        adopt(s, master, master.address)
    else:
        lineage.in_doubt, lineage.doubted_at_ms = True, s.now_ms
        observed.identified, observed.foreign_reason = False, ""  # its next INFO is judged anew


def forget_all(s: Situation, name: str) -> None:
    """Discard what was learnt from the master in the config file: it was never the master, and may be a foreign server.
    Every server must be identified again."""
    timer = s.observations.masters[name]
    timer.lineage.histories.clear()
    timer.lineage.processes.clear()
    for observed in timer.servers.values():
        observed.identified = observed.was_master = observed.was_leading = False
        observed.data, observed.holdings = None, {}


def _remember(known: dict[str, None], *ids: str | None) -> None:
    known.update(dict.fromkeys(filter(None, ids)))
    while len(known) > MAX_KNOWN:
        del known[next(iter(known))]


def _belongs_elsewhere(s: Situation, master: Master, reading: InfoReading, lineage: Lineage) -> str:
    """The reason if this process or its data belongs to another monitored master; otherwise empty. Two master names for
    the same servers share an address, a run ID or a replication ID."""
    for name, timer in s.observations.masters.items():
        theirs = timer.lineage
        if name != master.name and (reading.run_id in theirs.processes or reading.replid in theirs.histories):
            others = theirs.histories.keys() | theirs.processes.keys()
            others -= {reading.run_id, reading.replid, reading.replid2}
            apart = others and others.isdisjoint(lineage.histories.keys() | lineage.processes.keys())
            if lineage.histories and apart and timer.servers.keys().isdisjoint((master.address, *master.replicas)):
                return f'it belongs to the master "{name}"'
    return ""


def _why_no_master_of_ours(
    s: Situation, observed: ServerObservation, reading: InfoReading, unknown: list[Address], lineage: Lineage
) -> str:
    """Why the server at the master's address is foreign; empty if it is not. Operators configured that address, so a
    restarted master is trusted whatever data it has, and so is one that the known replicas follow."""
    if not lineage.histories or not _ran_before(s, observed, reading) or len(unknown) < len(reading.replicas):
        return ""
    uptime = length(reading.uptime_ms or 0)
    return f"it has been up for {uptime} while another server was the master, and has different data"


def _why_no_replica_of_ours(
    s: Situation,
    master: Master,
    observed: ServerObservation,
    reading: InfoReading,
    unknown: list[Address],
    lineage: Lineage,
) -> str:
    if (claim := claim_on(s, observed)) is not None:
        return f'the sentinel {claim.by} reports it as the master "{claim.master}"'
    of_master = reading.role is Role.REPLICA and s.state.same_address(_leader(reading), master.address)
    if of_master and not _ran_before(s, observed, reading):
        return ""  # whoever follows it in turn
    if unknown:
        named = ", ".join(map(str, unknown[:MAX_NAMED]))
        return f"it has replicas that do not belong to this master: {named}"
    elsewhere = reading.master_link_up and not _follows_ours(s, master, reading)
    if not lineage.histories and reading.role is not Role.MASTER and not elsewhere:
        return ""  # the master has not been heard yet
    data = "data" if reading.keys is None else "1 key" if reading.keys == 1 else f"{reading.keys} keys"
    if reading.role is Role.REPLICA:
        leader, ours = _leader(reading), _follows_ours(s, master, reading)
        if detach_address.is_mark(leader) and observed.run_id == reading.run_id and not observed.foreign_reason:
            return ""  # it was a member until an election detached it
        if ours and not _is_unknown_process(s, master, observed, reading) and not _ran_before(s, observed, reading):
            return ""
        if not ours and reading.keys == 0 and not reading.master_link_up:
            return ""
        return f"it replicates from {leader}" + (
            f", and has {data} that did not come from this master" if reading.keys else ""
        )
    if reading.keys == 0:
        return ""
    if _restarted_in_place(s, master, observed, reading) or _continues_own_dump(s, master, observed, reading):
        return ""
    replica = master.replicas.get(observed.address)
    was_master = observed.was_master or (replica is not None and replica.was_master)
    if was_master and not (_ran_before(s, observed, reading) or _is_unknown_process(s, master, observed, reading)):
        return ""
    return f"it is a master with {data} that did not come from this one"


def _restarted_in_place(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> bool:
    """Whether this is our replica, restarted from its append-only file. That leaves no replication ID to go by. But its
    file has grown by no more than the master had sent. Where that cannot be known, it must be back within moments."""
    before, head = observed.data, observed.disconnect_point or s.server(master).point
    if before is not None and before.run_id == reading.run_id:
        return not before.empty  # it was recognised before
    if reading.aof_bytes is None or reading.uptime_ms is None or _ran_before(s, observed, reading):
        return False
    started_at_ms = s.now_ms - reading.uptime_ms
    if before is None:  # this sentinel was restarted too, as in a cold start
        return abs(started_at_ms - s.observations.masters[master.name].since_ms) <= STARTED_TOGETHER_MS
    grown = positions.file_growth(before, reading.aof_bytes)
    sent = None if head is None else positions.timeline_of(s, master).missing(before.point, head)
    if grown is not None and grown <= (sent or 0):
        return True
    unbounded = before.aof_rewriting or (grown is not None and observed.disconnect_point is None and master.s_down)
    return unbounded and started_at_ms - before.at_ms <= s.state.timing.info_period_ms + MARGIN_MS


def _continues_own_dump(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> bool:
    """Whether a member has restarted from its own dump, which descends from our data. INFO names only the parent of a
    replication ID, and each start as a master adds a generation, so the recorded forks must supply the others."""
    if observed.data is None or observed.foreign_reason or _ran_before(s, observed, reading):
        return False
    lineage = s.lineage(master)
    had = ancestry(lineage.forks, observed.data.point).keys()
    return reading.replid2 in had and not had.isdisjoint((*lineage.histories, *master.ledger.replids))


def _leader(reading: InfoReading) -> Address:
    return Address(reading.master_host or "", reading.master_port or 0)


def _follows_ours(s: Situation, master: Master, reading: InfoReading) -> bool:
    leader = _leader(reading)
    return detach_address.is_mark(leader) or any(
        s.state.same_address(leader, one) for one in (master.address, *master.replicas)
    )


def _unknown_replicas(s: Situation, master: Master, reading: InfoReading) -> list[Address]:
    if not reading.replicas:
        return []
    known = {place for address in (master.address, *master.replicas) for place in s.state.address_keys(address)}
    return [address for address in reading.replicas if known.isdisjoint(s.state.address_keys(address))]


def _ran_before(s: Situation, observed: ServerObservation, reading: InfoReading) -> bool:
    """Whether this process was already running while another one answered at its address. If so, it is not a restart of
    that one."""
    if reading.uptime_ms is None or observed.run_id in (None, reading.run_id):
        return False
    return s.now_ms - reading.uptime_ms < observed.run_id_at_ms - MARGIN_MS


def _is_unknown_process(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> bool:
    """Whether this process was already running when this sentinel restarted. The sentinel remembers no other process at
    that address, so only data replicated from the master shows that the server is a member."""
    if reading.uptime_ms is None or observed.run_id not in (None, reading.run_id):
        return False
    return s.now_ms - reading.uptime_ms < s.observations.masters[master.name].since_ms - STARTED_TOGETHER_MS


def note_hello(s: Situation, heard: HelloHeard) -> bool:
    """Note what the hello of a sentinel that is no peer says of the server on which it was heard; returns whether it
    comes from a foreign sentinel, so that nothing else in it matters here.

    Sentinels of two deployments whose masters have the same name would take each other for peers otherwise, and the
    higher epoch would decide whose data survives.
    """
    hello, server = heard.hello, heard.server
    named = hello.named
    claim = Claim(Address(hello.host, hello.port), hello.master, s.now_ms)
    observed = None if server is None else s.observations.servers.get((server.master, server.address))
    if heard.proof is Proof.NONE:
        if (
            observed is not None
            and observed.is_configured_master
            and s.observations.masters[observed.master].lineage.in_doubt
        ):
            if not (hello.master == observed.master and hello.run_id in s.observations.peers):  # a peer for another one
                observed.claim = claim
        if not _names_our_master(s, heard, named) and _members_know_better(
            s, hello.master, named, direct=server is None
        ):
            return True
    if observed is None:
        return heard.proof is Proof.LIVE and _is_for_a_predecessor(s, hello.master, named)
    master = s.state.masters[observed.master]
    if hello.run_id in master.peers:
        return False
    histories = s.lineage(master).histories
    if not _hears_same_server(observed) and (histories or not observed.is_configured_master):
        return True  # it comes again in two seconds
    if observed.is_configured_master:
        if hello.master not in s.state.masters:
            observed.claim = claim
        return bool(observed.foreign_reason)
    if not s.state.same_address(named, observed.address):
        return bool(observed.foreign_reason)
    if histories and observed.replid not in histories:
        observed.claim = claim
        return True
    # Its master had this address before, unless our replica was promoted just now, and will say so.
    return bool(observed.foreign_reason) or master.replicas[observed.address].role is Role.REPLICA


def _is_for_a_predecessor(s: Situation, name: str, named: Address) -> bool:
    """Whether an unknown sentinel advertises none of our servers. It may have had a peer at this address
    (``hellos.to_successor``), in another deployment with the same secret. Only a sentinel that has never found its
    master has nothing better to go by."""
    master = s.state.masters.get(name)
    if master is None or (master.s_down and not s.lineage(master).histories):
        return False
    return not any(s.state.same_address(named, one) for one in (master.address, *master.replicas))


def _names_our_master(s: Situation, heard: HelloHeard, named: Address) -> bool:
    """Whether an unknown sentinel announces on one of our servers that another of them is the master, and
    that server reports the same. Then that sentinel has promoted it, and the known peers may have lost the
    file that listed the sentinel."""
    master, server = s.state.masters.get(heard.hello.master), heard.server
    if master is None or server is None or server.master != master.name or s.state.same_address(named, server.address):
        return False
    promoted = (one.address for one in master.replicas.values() if one.role is Role.MASTER)
    return any(
        s.state.same_address(address, named) and may_follow(s, master, server.address, address) for address in promoted
    )


def _members_know_better(s: Situation, name: str, named: Address, *, direct: bool) -> bool:
    """Whether to ignore the hello of an unknown sentinel. Either it advertises another master, which the known peers
    would have reported if it belonged to this deployment; or it advertises the same address, which another server may
    have taken since this sentinel restarted."""
    master = s.state.masters.get(name)
    if master is None:
        return False
    timer = s.observations.masters[name]
    starts_again = bool(master.peers) and s.now_ms - timer.since_ms < ACQUAINTED_MS
    if s.state.same_address(named, master.address):
        return timer.lineage.in_doubt and (starts_again or s.server(master).command.open)
    if direct and timer.lineage.histories:
        return True  # meant for the sentinel that had our address before, or else it is also heard on our servers
    if starts_again or imports.is_hello_of_source(s, master, named):
        return True
    is_importing = bool(master.peers) and imports.was_redirected_empty(s, master)
    if (master.role is not Role.MASTER and not is_importing) or master.s_down:
        return False
    member = any(s.state.same_address(named, address) for address in master.replicas)
    if not is_ours(s.server(master)):
        return not (member or direct or s.server(master).foreign_reason)  # it comes again when the master has answered
    # Silent sentinels may have lost their files, and be the foreign ones that our replica follows by now.
    replicas = (s.server(master, address) for address in master.replicas)
    followed = any(is_ours(one) and one.master_link_up and s.follows(one, named) for one in replicas)
    if not (member or followed):
        return True  # a hello alone does not replace a master that works: tools that copy data copy hellos too
    said = [one.known_hello for one in timer.opinions.values() if not followed or s.is_recent(one.hello_at_ms)]
    return any(one is not None and s.state.same_address(one.named, master.address) for one in said)


def _compare_with_file(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> str | None:
    """After a restart of this sentinel, why the server at the address of the master is foreign; empty if it is not,
    None while that is not known.

    After a power failure all servers may have new replication IDs. Then those in the file say nothing about them.
    """
    lineage = s.lineage(master)
    if reading.replid is not None and {reading.replid, reading.replid2}.isdisjoint(lineage.histories):
        if lineage.doubted_at_ms and (elsewhere := _belongs_elsewhere(s, master, reading, lineage)):
            return elsewhere  # a hello has named it, and that name may lead to another server for its sender
        if not _members_call_it_master(s, master, reading):
            since_ms = max(observed.command.opened_at_ms or s.now_ms, lineage.doubted_at_ms)
            if observed.loading or s.now_ms - since_ms < ACQUAINTED_MS:
                return None
            claim = claim_on(s, observed)
            if claim is not None and claim.at_ms >= (observed.command.opened_at_ms or 0):  # else of the one before
                return f'it has different data, and the sentinel {claim.by} monitors it for the master "{claim.master}"'
        lineage.histories.clear()
        lineage.from_file = False
    lineage.in_doubt, observed.claim = False, None
    return ""


def _members_call_it_master(s: Situation, master: Master, reading: InfoReading) -> bool:
    """Whether a majority of the known members confirm this master: peers by advertising it, replicas by having its
    data. Some of them may only repeat what is in their files. In durable mode a master restarts detached, in its own
    epoch or in none, and no replica can have its data before an election."""
    timer, members = s.observations.masters[master.name], len(master.peers) + len(master.replicas)
    named = [one.known_hello for one in timer.opinions.values() if one.known_hello is not None]
    count = sum(s.state.same_address(one.named, master.address) for one in named)
    if s.confirmations(master) and _leader(reading) in (
        detach_address.mark(master.config_epoch),
        detach_address.UNASSIGNED,
    ):
        return is_majority(1 + count, master.voters)
    for replica in (s.server(master, address) for address in master.replicas):
        count += replica.identified and replica.master_link_up and replica.replid == reading.replid
    return is_majority(count, members) or not members


def _hears_same_server(observed: ServerObservation) -> bool:
    """Whether hellos come from the server that was identified. A reopened connection may lead to another server before
    the loss of the other connection is noticed."""
    command, pubsub = observed.command, observed.pubsub
    if not (command.open and observed.identified):
        return False
    opened_at_ms, info_at_ms = pubsub.opened_at_ms or 0, observed.info_at_ms or 0
    return info_at_ms > opened_at_ms or (pubsub.lost_at_ms or 0) <= (command.opened_at_ms or 0)


def note_info(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Decide whether the server that sent this INFO belongs to `master`."""
    unlike_before: str | None = "the master replicates from it" if observed.upstream else ""
    if observed.is_configured_master and s.lineage(master).in_doubt:
        unlike_before = _compare_with_file(s, master, observed, reading)
    observed.identified = unlike_before is not None
    if unlike_before is None:
        return
    observed.was_leading = observed.was_leading or (observed.is_configured_master and reading.role is Role.MASTER)
    was_foreign, observed.foreign_reason = observed.foreign_reason, unlike_before or judge(s, master, observed, reading)
    if observed.foreign_reason and not was_foreign:
        observed.foreign_since_ms = s.now_ms
    if not observed.foreign_reason or observed.run_id is None:
        observed.run_id, observed.run_id_at_ms = reading.run_id, s.now_ms
