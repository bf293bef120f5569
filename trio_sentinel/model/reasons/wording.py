"""The table of reasons: every sentence of a diagnosis, and its next step. Rules choose a row and supply its fields.

No code depends on these words, so they can be changed here alone. Names in braces are fields; ``{who}`` is "It" unless
the caller names the subject. docs/reasons.md explains each code.
"""

from __future__ import annotations

import enum
from typing import Final, cast

# fmt: off
# ruff: noqa: ISC004
_AUTH_PASS: Final = "SENTINEL SET {master} auth-pass PASSWORD"
_SENTINEL_PASS: Final = "SENTINEL CONFIG SET sentinel-pass PASSWORD (and sentinel-user, with ACL users)"
_CANNOT_LOG_IN: Final = "The sentinel {sentinel} cannot authenticate to {places}. Others can"
_ACL: Final = "On that server: ACL SETUSER {user} {rights}, then ACL SAVE or CONFIG REWRITE"
_PERMISSIONS: Final = ". docs/security.md lists the required permissions"
_EXPLAIN: Final = ". For details: SENTINEL EXPLAIN {explain}"
_REPAIR: Final = "Repair one of the replicas"
_NETWORK: Final = "Check the server and the network path to it"
_REPLICA_LOG: Final = "Check the replica's log, its masterauth, and its network path to the master"
_SECRET: Final = (
    "Give all sentinels the same shared secret. To compare fingerprints, run trio-sentinel check FILE on each host")
_THEY_RUN: Final = "The process is running: check the network and firewalls between these hosts"
_ANNOUNCE: Final = "Use an address that all hosts can reach: "
ATTACH: Final = "redis-cli -h {host} -p {port} REPLICAOF {master_host} {master_port}"
_LOOPBACK: Final = "It is announced as {address}, a loopback address that other hosts cannot reach"
_LOWER: Final = " on all sentinels: SENTINEL SET {master} quorum {majority}"
_SEE_AS_DOWN: Final = "{agreed} of {voters} sentinels see the master as down"
_AUTHENTICATE_PEERS: Final = (
    "Set a secret under [peers] in sentinel.toml, or deny applications the channel __sentinel__:hello "
    "(docs/security.md)"
)
_COPIED: Final = (
    "A sentinel.conf was copied after its first start. Stop one sentinel, remove its sentinel myid line, and restart "
    "it")
_GIVE_PASSWORD: Final = "Pass it with --password-file FILE or in {variable}. For an ACL user, add --user NAME"
_FSYNC_COST: Final = (
    "An fsync takes {ms} ms on its disk. With appendfsync always, a confirmed write takes about {write_ms} ms plus the "
    "network, and longer under load: up to {rate} writes a second for each connection without pipelining")
_SAVE_TIME: Final = "Saving the state takes {ms} ms, which is added to each vote"
_MAKE_WRITABLE: Final = (
    "Make its configuration file and that directory writable, and allow CONFIG REWRITE. Mount the directory, not the "
    "single file. A replica then saves within 30 s; a master needs a switchover")
_MAY_BE_PARTITIONED: Final = "This host may be partitioned, and the others may have another master"
_FREE_MEMORY: Final = "Delete keys, or raise maxmemory on every server if the hosts have the memory"
_MEMORY: Final = "{used} of its maxmemory of {limit}, and finds no key to evict ({policy})"
_ALIVE: Final = ", and the master is alive: it only rejects this sentinel's password"


class Code(enum.Enum):
    """A row is a code, a sentence and a next step. A code is for programs, and never changes its meaning.

    ``code/case`` is another sentence for a code further up. It has that row's next step unless it gives its own.
    """

    _value_: str
    code: str
    text: str
    hint: str

    def __new__(cls, key: str, text: str = "", hint: str | None = None) -> Code:
        """Make a row."""
        row = object.__new__(cls)
        row._value_, row.code, row.text = key, key.partition("/")[0], text
        row.hint = cast("Code", cls._value2member_map_[row.code]).hint if hint is None else hint
        return row

    # ---- This sentinel alone
    DISK = ("disk",
        "The configuration cannot be saved, so this sentinel cannot vote or start a failover: {cause}",
        "Make the configuration file and its directory writable, and free space on the disk")
    CANNOT_SAVE = ("disk/command", "This sentinel cannot save its state")
    DISK_SILENT = ("disk-silent",
        "The disk is not responding, so this sentinel cannot vote or start a failover",
        "Check the disk or file server that holds the configuration file")
    DISK_FULL = ("disk-full",
        "The disk of the configuration file is full. This sentinel still votes, in the space that it has reserved",
        "Free space on that disk")
    REPLACED = ("replaced",
        "The configuration file was replaced outside this container, which still sees the old one. A restart will load "
        "the new file and lose the votes and servers saved here",
        "Stop this sentinel before changing its file, or store the state elsewhere with --state-dir")
    TILT = ("tilt",
        "The clock jumped or the process stalled, so decisions are suspended for a while (TILT)",
        "If this recurs, check time synchronisation, VM pauses and CPU load")
    DESCRIPTORS = ("descriptors",
        "The sentinel is out of file descriptors, so it cannot open connections or files: {detail}",
        "Raise the limit of open files (ulimit -n, LimitNOFILE), or lower maxclients")
    SCRIPT = ("script",
        "The script {detail} is missing or not executable, so it will not run on a failover",
        "Restore the script, or set another one with SENTINEL SET")
    SERVICE = ("service",
        "Kubernetes may route clients to a server that is not the master. {detail}",
        "If this persists, check the API server and this sentinel's RBAC permissions")
    OPTIONAL_SERVICE = ("optional-service",
        "An optional service failed and is being restarted: {detail}",
        "Failovers are not affected. The log has the traceback: please report it as a bug")

    # ---- What servers and sentinels answer, and where they are
    WRONG_PASSWORD = ("wrong-password", "{who} rejects this sentinel's credentials: {error}", "Set the right password")
    PASSWORD_MISSING = ("password-missing", "{who} rejects this sentinel's credentials: {error}", "Set the password")
    NOT_PERMITTED = ("not-permitted",
        "{who} denies this sentinel a command: {error}",
        "Grant the permission with ACL SETUSER on that server" + _PERMISSIONS)
    RIGHT_MISSING = ("not-permitted/known", "{who} denies this sentinel a command: {error}", _ACL + _PERMISSIONS)
    FAILOVER_NOT_PERMITTED = ("not-permitted/failover",
        "{who} would reject the failover commands: the user {user} may not run {commands}", _ACL + _PERMISSIONS)
    COMMAND_MISSING = ("command-missing",
        "{who} does not know a command that a failover needs: {error}",
        "If the command was renamed, configure its new name: SENTINEL SET {master} rename-command CONFIG newname")
    FAILOVER_MISSING = ("command-missing/failover",
        "{who} does not know FAILOVER, which only a coordinated failover needs",
        "A plain failover works without it: SENTINEL FAILOVER {master}")
    NO_HANDOVER = ("command-missing/switchover",
        "{version} does not support switchovers: it has no FAILOVER command",
        "Stop the writers, wait until the replica has caught up, then run SENTINEL FAILOVER {master}")
    UNCONNECTED = ("unconnected",
        "There is no connection to it", "Check that the process is running and that no firewall blocks it")
    NAME_SHARED = ("unconnected/name", "There is no connection to it: its hostname resolved to {twin}")
    TURNED_AWAY = ("unconnected/error", "{who} rejects this sentinel's connections: {error}")
    NAME_UNRESOLVED = ("name-unresolved", "DNS lookup failed for {host}", "Fix the DNS record, or use an IP address")
    NAME_LOST = ("name-unresolved/lost", "DNS lookup now fails for {host}. This sentinel still uses {ip}")
    FOREIGN_LOOPBACK = ("foreign-loopback",
        "{address} points to a different host for sentinel {sentinel}",
        _ANNOUNCE + "change the master's address on all sentinels")
    REPLICA_ON_LOOPBACK = ("foreign-loopback/replica", _LOOPBACK, _ANNOUNCE + "set replica-announce-ip on the replica")
    SENTINEL_ON_LOOPBACK = ("foreign-loopback/sentinel", _LOOPBACK, _ANNOUNCE + "set sentinel announce-ip in its file")
    UNUSABLE_ADDRESS = ("unusable-address",
        "The master lists a replica at {host}, which cannot be used: {fault}", "")
    UNUSABLE_SENTINEL = ("unusable-address/sentinel",
        "Sentinel {id} announces the address {host}, which cannot be used: {fault}")

    # ---- Whether enough sentinels can agree and vote
    NO_MAJORITY = ("no-majority",
        "{usable} of {voters} sentinels can vote, and a failover needs {needed}",
        "Start the missing sentinels, or repair the network: this host may be in a minority partition")
    VOTERS_UNABLE = ("no-majority/unable",
        "{usable} of {voters} sentinels can vote, and a failover needs {needed}. These have problems: {unable}",
        "Repair the problems that they report")
    PARTITIONED = ("no-majority/view",
        "This sentinel reaches only {usable} of {voters} sentinels, itself included. " + _MAY_BE_PARTITIONED)
    NOBODY_ELSE = ("no-majority/asked", "No other sentinel answers here. " + _MAY_BE_PARTITIONED)
    TOO_FEW_TO_MOVE = ("no-majority/switchover",
        "{usable} of {voters} sentinels are reachable, and a switchover needs {needed} votes")
    TOO_FEW_TO_FORGET = ("no-majority/forget",
        "Only {usable} of {voters} sentinels are reachable, so this host may be in a minority partition",
        "If the others are powered off and will stay off, add --fenced")
    IN_MINORITY = ("no-majority/command",
        "This sentinel is in a minority: it reaches {usable} of {voters} sentinels, including itself. No answer from "
        "{sentinels}",
        "Send the command to another sentinel, or bring the missing ones back")
    HALF_TO_RESCUE = ("no-majority/rescue",
        "This sentinel reaches {usable} of {voters} sentinels, including itself. That is too few to elect a leader",
        "Bring the missing ones back")
    NOT_YET_LOST = ("not-fenced",
        "These sentinels are not marked as down yet: {sentinels}", "Repeat the command in a moment")
    NOT_FENCED = ("not-fenced/alive",
        "{hosts} cannot be off: a server or sentinel still answers from there",
        "Start the sentinels there, or repair the network. To continue without those hosts, power them off first")
    HOSTS_LOST = ("hosts-lost",
        "Lost sentinels were removed, and only {voters} of {size} are left",
        "Set up {hosts} again on empty disks, or add new hosts. With init, run install.sh from each host's folder. "
        "They must reach this host when they start, and must not have their old state, or you can get a split brain")
    NO_QUORUM = ("no-quorum",
        "{usable} of {voters} sentinels could agree, and the quorum is {quorum}", "Start the missing sentinels")
    QUORUM_TOO_HIGH = ("quorum-too-high",
        "The quorum is {quorum}, and only {voters} sentinels are known",
        "Start the other sentinels. If they are running, check that all of them monitor the same master address")
    ALONE = ("quorum-too-high/alone", "The quorum is {quorum}, and only 1 sentinel is known")
    NO_SPARE_SENTINEL = ("no-spare-sentinel",
        "{usable} of {voters} sentinels can vote. If one fails, no failover is possible",
        "Repair the sentinel that cannot vote")
    NO_SPARE_LEFT = ("no-spare-sentinel/left",
        "{usable} of {voters} sentinels can vote. If one more fails, no failover is possible")
    SENTINEL_DOWN = ("sentinel-down",
        "It is down: no valid reply for {silent}", "Restart it, or repair the network to it")
    SENTINEL_UNPROVEN = ("sentinel-unproven",
        "It has not authenticated with the shared secret, so it is ignored",
        "If its host was just rebuilt, its new ID is accepted within seconds. Otherwise set the shared secret under "
        "[peers] in its sentinel.toml")
    PROOF_REFUSED = ("sentinel-unproven/refused", "{who} failed peer authentication: {error}")
    COPIED_ID = ("copied-id",
        "The sentinels at {here} and {address} have the same id: together they have one vote",
        "If this is one sentinel with two addresses, set its announce-ip. If a file was copied, stop the copy, remove "
        "its `sentinel myid` line, and restart it")
    TWO_ADDRESSES = ("copied-id/peer", "Its hello messages alternate between two addresses: two sentinels have this id")
    OTHER_MASTER = ("other-master",
        "It reports {named} as the master, but this sentinel reports {address}",
        "If this persists, compare SENTINEL MASTER {master} on both, then remove and re-add the master on the wrong "
        "one")

    # ---- The master
    MASTER_SILENT = ("master-silent", "The master has not answered for {since}", _NETWORK)
    MASTER_ERROR = ("master-silent/error", "The master has answered with an error for {since}: {error}")
    CANNOT_HAND_OVER = ("master-silent/switchover", "The master does not answer, so it cannot hand over")
    MASTER_GONE = ("master-gone",
        "The master's process is gone: connections have been refused for {since}",
        "Restart it. If a replica has been promoted, the old master rejoins as a replica")
    HOST_SILENT = ("host-silent",
        "The master's host has acknowledged no packet for {since}",
        "Check whether the host is up. If the network was only interrupted, raise host_after")
    MASTER_IS_REPLICA = ("master-is-replica", "The master has reported the replica role for {since}", "")
    FOLLOWS_OUTSIDER = ("master-is-replica/outsider",
        "The master was made a replica of {leader}, which is not monitored", "")
    MIGRATING = ("master-is-replica/migration",
        "The master replicates from {leader}, which is not monitored. It accepts no writes", "")
    FIRST_COPY = ("master-is-replica/first-copy",
        "The master is receiving the data of {leader}, which is not monitored. It accepts no writes", "")
    SOURCE_SILENT = ("master-is-replica/no-link",
        "The master is set to replicate from {leader}, which is not monitored, and has no link to it. It accepts no "
        "writes", "")
    SOURCE_OVERDUE = ("master-is-replica/silent-source",
        "The master replicates from {leader}, which is not monitored and has sent nothing for {since}. The master "
        "accepts no writes", "")
    CUTOVER = ("master-is-replica/cutover",
        "A cutover from {leader} is not finished. The master accepts no writes, and {leader} may be fenced and refuse "
        "them too", "")
    MASTER_REBOOTED = ("master-rebooted",
        "The master restarted {since} ago and does not answer yet", "It may still be loading its data")
    MASTER_LOST_DATA = ("master-lost-data",
        "The master has restarted, and cannot prove that it has a replica's writes",
        "A replica will be promoted. To restore a backup instead, pause failovers before you restart the master: "
        "trio-sentinel pause {master} --for 1h")
    WRITERS_PAUSED = ("writers-paused",
        "The master answers, but writes have been paused for {since} (CLIENT PAUSE)",
        "Unless the pause is intended, run CLIENT UNPAUSE on the master")
    MAXMEMORY = ("maxmemory", "The master refuses writes (OOM): it uses " + _MEMORY, _FREE_MEMORY)
    NEAR_MAXMEMORY = ("maxmemory/near", "The master will soon refuse writes: it uses " + _MEMORY)
    MAXCLIENTS = ("maxclients",
        "The master refuses new connections, also from replicas: it has reached maxclients ({limit})",
        "Restart the application that leaks connections, or raise maxclients")
    SENTINEL_TURNED_AWAY = ("maxclients/sentinel",
        "The master refuses new connections, also from sentinels and replicas: it has reached maxclients")
    NEAR_MAXCLIENTS = ("maxclients/near",
        "The master will soon refuse new connections: it has {count}, and maxclients is {limit}")
    NOT_REPLICATED = ("not-replicated",
        "No replica receives the master's writes, so a failover would lose them", _REPAIR)
    FOREIGN_MASTER = ("foreign-master",
        "A different server has been at the master's address for {since}",
        "Find out which server took over the address. Meanwhile, a replica replaces the master")
    NOT_AGREED = ("not-agreed",
        _SEE_AS_DOWN + ", and the quorum is {quorum}",
        "If the other sentinels can reach the master, check this host's network")
    NEVER_REACHED = ("not-agreed/unreached",
        _SEE_AS_DOWN + ", and {needed} must agree, because this one has never reached it")
    TOO_FEW_TO_RESCUE = ("not-agreed/rescue", _SEE_AS_DOWN + ", and {needed} must agree")
    TOO_FEW_VOTERS = ("not-agreed/voters",
        "{usable} of {voters} sentinels are reachable, and a rescue needs {needed} votes",
        "Start the other sentinels. If their hosts are lost for good, run the command with --fenced on a host that has "
        "kept its state")
    NOT_RESTORED = ("not-restored",
        "The backup on {address} was not restored, because {why}",
        "See the log of serve there, and repeat the restore. Deleting restore.rdb.ignored ends this warning")
    DATA_CONFLICT = ("data-conflict",
        "{address} is not attached, because that would erase its data, and the master's data {why}",
        "Choose which data to keep. The number of keys is {keys} there, and {master_keys} on the master. Check each "
        "host first: it may have a server that no sentinel knows. To replace the data of all servers with that of "
        "{address}, run trio-sentinel pause {master} --for 1h, send {address} SAVE, copy its dump.rdb to restore.rdb "
        "in the master's data directory, and restart the master. Then run trio-sentinel resume {master}, and restart "
        "the servers that stay detached. To erase {address} instead: " + ATTACH)
    NEW_DEPLOYMENT = ("data-conflict/new-deployment",
        "The sentinels {sentinels} have begun a new deployment, and their master {rival} does not have the data of "
        "{address}",
        "Send {address} SAVE, and copy its dump.rdb to another host. Then reinstall its host without its data and its "
        "sentinel's state, so that it joins the others. After that, choose which data to keep. To give up the new "
        "data on all servers, run trio-sentinel pause {master} --for 1h, copy the dump to restore.rdb in the master's "
        "data directory, restart the master, and run trio-sentinel resume {master}")
    DATA_DISK_FULL = ("data-disk",
        "The data disk of {address} is full",
        "Free space on that disk, or enlarge it. The server then goes on by itself")
    DATA_DISK_READ_ONLY = ("data-disk/read-only",
        "The data disk of {address} is read-only",
        "Look for I/O errors in the kernel log of {host}, and repair or replace that disk")
    SLOW_DISK = ("slow-disk",
        "The data disk of {address} is slow: an fsync takes {latency}, and each write that it stores waits for one",
        "Check the load and the health of that disk")
    CUTOVER_UNVERIFIED = ("cutover-unverified",
        "A cutover from {source} was not finished. That server may be fenced, and the master may lack its last writes",
        "For the state of the import and the next step: trio-sentinel import {master} {source} --check")

    # ---- When a failover may begin
    PAUSED = ("paused",
        "Automatic failovers are paused for another {left}, {origin}",
        "When the work is done: trio-sentinel resume {name}")
    AWAITS_DATA = ("awaits-data",
        "{address} may have more data than any replica that could be promoted now. The failover waits {left} for it",
        "Start that server. To fail over now and risk data loss: SENTINEL FAILOVER {master}")
    AWAITS_HOLDER = ("awaits-data/durable",
        "Confirmed writes of the last second may be only on {servers}. The failover waits {left} more, then goes on",
        "No action is needed")
    AWAITS_POSITION = ("awaits-data/position",
        "The writes on {servers} are being counted, to compare them with a file. The failover waits at most {left}",
        "No action is needed: the sentinels are choosing the master")
    AWAITS_LOAD = ("awaits-data/loading",
        "Confirmed writes of the last second may be only on {servers}. The failover waits until loading has finished",
        "No action is needed")
    AWAITS_REWRITE = ("awaits-data/rewrite",
        "New writes might reach no disk until the append-only files of {servers} are rewritten",
        "Wait for the rewrites. If they do not end, check the servers' logs and their free disk space")
    RECENT_ATTEMPT = ("recent-attempt",
        "The last attempt was {ago} ago, and another one would fail now. It is retried in {left}, or as soon as it can "
        "succeed",
        "Fix the other problems in this list")
    VOTED_FOR_ANOTHER = ("voted-for-another",
        "Sentinel {sentinel} got the vote {ago} ago. If it does not fail over, this sentinel may try in {left}",
        "No action is needed: if that sentinel fails, another one takes over")
    STUCK_LEADER = ("stuck-leader",
        "Sentinel {sentinel} still leads the last failover, and will not vote. That failover will be ended in {left}",
        "If its vote is needed and you cannot wait, run SENTINEL FAILOVER {master} on another sentinel")
    STUCK_LEADER_OVERDUE = ("stuck-leader/overdue",
        "Sentinel {sentinel} still leads the last failover, and will not vote. That failover will be ended as soon as "
        "a majority is reachable")
    ITS_TURN = ("its-turn",
        "This sentinel starts an election in {left}, unless another one does so first",
        "No action is needed: elections are staggered to avoid split votes. A sentinel that has missed a failover"
        " goes last")
    OTHER_ELECTIONS = ("other-elections",
        "Elections for other masters are decided first, for {left} at most",
        "No action is needed: this election starts when those have finished")
    NO_MORE_EPOCHS = ("no-more-epochs",
        "The epoch is the highest possible one, so no sentinel can be elected any more",
        "A peer or client sent this epoch. Stop all sentinels, and lower the epochs in their files")
    NO_EPOCH_FOR_COMMAND = ("no-more-epochs/command",
        "The epoch is the highest possible one, so no sentinel can be elected")

    # ---- Whether an operator can move the master
    FAILOVER_RUNNING = ("failover-running",
        "A failover of this master is running",
        "Check where the master is, and repeat the command if it still has to move")
    JUST_MOVED = ("failover-running/over", "The master was changed {ago} ago")
    UNKNOWN_REPLICA = ("unknown-replica",
        "{address} is not a replica of {master}",
        "Name one of its replicas: {known}. A new replica is discovered within ten seconds")
    EMPTY_ZONE = ("unknown-replica/zone",
        "No replica of {master} is in the zone {zone}", "Known zones: {known}. docs/zones.md shows how to set them")

    # ---- What the loss of a zone would mean
    ZONE_HAS_MAJORITY = ("zone-has-majority",
        "The zone {zone} has the master and {lost} of {voters} sentinels. If it is lost, too few remain for the "
        "{needed} votes that a failover needs",
        "Spread the sentinels over three zones. With two sites, change sites manually: docs/zones.md")
    ZONE_HAS_REPLICAS = ("zone-has-replicas",
        "The zone {zone} has the master and all its replicas. If it is lost, no replica is left to promote",
        "Run a replica in another zone")
    ZONE_CONFIRMS = ("zone-has-replicas/durable",
        "Replicas in the master's zone, {zone}, are enough to confirm a write (WAIT {needed}). If that zone is lost, "
        "confirmed writes may be lost with it, and failover needs trio-sentinel rescue",
        "Run each server in a zone of its own, or require more confirmations in [durable]")
    ZONE_UNKNOWN = ("zone-unknown",
        "The zone of {servers} is not known, so no zone rule applies there",
        "Add each host to [zones.hosts] in sentinel.toml, or set availability-zone on Valkey")

    # ---- Whether a replica could be promoted
    NO_REPLICA = ("no-replica",
        "No replica of the master is known",
        "Start a replica: REPLICAOF with the address of the master, which erases the replica's own data")
    NO_GOOD_REPLICA = ("no-good-replica", "0 of {count} replicas could be promoted. {refused}", _REPAIR)
    NONE_TAKES_OVER = ("no-good-replica/switchover", "No replica could take over. {refused}", _REPAIR + _EXPLAIN)
    NONE_TO_TAKE_OVER = ("no-good-replica/none", "No replica of the master is known", _REPAIR + _EXPLAIN)
    NONE_TO_RESCUE = ("no-good-replica/rescue", "No replica is reachable, loaded and not drained", _REPAIR + _EXPLAIN)
    REPLICA_DOWN = ("replica-down", "It is down: no valid reply for {silent}", _NETWORK)
    REPLICA_SILENT = ("replica-silent",
        "Its last valid reply to PING was {ago} ago, and the limit is {limit}",
        "Check the server's load and the network path to it")
    DRAINED = ("drained",
        "It is drained for maintenance, {origin}",
        "No action is needed if it restarts soon. To cancel the drain: trio-sentinel return {machine}")
    PRIORITY_ZERO = ("priority-zero",
        "Its replica-priority is 0, so it is never promoted",
        "To allow its promotion, run CONFIG SET replica-priority 100 on it")
    INFO_TOO_OLD = ("info-too-old",
        "Its last INFO reply was {ago} ago, and the limit is {limit}",
        "Check the server's load, and that it answers INFO")
    NO_INFO_YET = ("info-too-old/none", "It has not answered INFO yet")
    DATA_NOT_REPORTED = ("info-too-old/data", "It has not yet reported which data it loaded")
    NO_INFO_SINCE_DOWN = ("info-too-old/since-down", "It has not answered INFO since the master went down")
    CUT_OFF = ("cut-off",
        "Its data is stale: it has missed {since} of the master's writes, and the limit is {limit}", _REPLICA_LOG)
    OUT_OF_SYNC = ("cut-off/behind", "It is out of sync: it has missed writes of the master")
    LOADING = ("loading", "It is loading its data", "Wait: it can be promoted as soon as it has loaded its data")
    MASTER_LOADING = ("loading/master",
        "The master is loading its data. Clients cannot read or write until it finishes",
        "Wait: no promotable replica is in sync. To risk data loss instead: SENTINEL FAILOVER {master}")
    NO_DATA = ("no-data",
        "It has no data: it has restarted empty, or its initial sync is not complete",
        "Wait for the initial sync to finish. If the master is permanently lost, you can promote this empty server: "
        "SENTINEL FAILOVER {master}")
    SAYS_MASTER = ("says-master",
        "It reports the master role",
        "The sentinels will reconfigure it as a replica shortly. If they do not, run REPLICAOF on it with the master's "
        "address. Either way, writes that only it has are erased")
    SECOND_MASTER = ("says-master/second",
        "{address} also reports the master role (split brain): writes to it will be lost")
    PROMOTED_MEANWHILE = ("says-master/promoted",
        "{address} reports the master role, but no failover to it has finished",
        "Do not reconfigure it while there is no master: the sentinels compare its data, and choose the master")
    MASTER_AGAIN = ("says-master/same",
        "This address points to the master itself, which has the same run ID",
        "Usually a proxy or NAT hides the address of a replica. Set replica-announce-ip on every server (and "
        "replica-announce-port, if ports are mapped). Then, on each sentinel: SENTINEL RESET {master}")
    FOREIGN_SERVER = ("foreign-server",
        "{who} does not belong to this master, and is left alone: {evidence}",
        "If a replica behind NAT or a port mapping advertises this address, set its replica-announce-ip and "
        "replica-announce-port. Otherwise, another deployment's server needs no action. If it belongs to this master "
        "and its data may be deleted: " + ATTACH)
    MASTER_ALIVE = ("master-alive",
        "It is not in sync" + _ALIVE, "Give the sentinels the master's password: " + _AUTH_PASS)
    SYNC_UNKNOWN = ("master-alive/unknown", "It is not known whether it is in sync" + _ALIVE)
    MASTER_REJECTS = ("master-alive/connection",
        "It is not known to be in sync, and the master is alive: it only rejects this sentinel's connections ({error})",
        "Check the master's log, certificates and maxclients")
    LINK_DOWN = ("link-down", "It has had no link to the master for {since}", _REPLICA_LOG)
    NEVER_LINKED = ("link-down/never", "It has had no link to the master since it started or became a replica")
    SYNCING = ("link-down/syncing",
        "It is copying the master's data (full resynchronisation)", "Wait until the copy is complete")
    LINK_SILENT = ("link-silent",
        "The master has not heard from it for {since}. It still reports its link as up",
        "The sentinels make it reconnect if that is cheap. If this persists, check its load, and the firewalls and NAT "
        "on its path to the master. To force a new link, run CLIENT KILL TYPE master on it")
    LINK_UNLISTED = ("link-silent/unlisted", "The master has no connection from it. It still reports its link as up")
    FOLLOWS_ANOTHER = ("follows-another",
        "It replicates from {leader}, not the master",
        "The sentinels will point it at the master after failover-timeout")

    # ---- How a replica differs from its master
    OLDER_VERSION = ("older-version",
        "Its version is incompatible: {its} drops the commands of {wanted} that it does not know",
        "Upgrade it, and start it without its data files so that it resynchronises (docs/upgrades.md)")
    OLDER_FORMAT = ("older-version/rdb",
        "Its version is incompatible: {its} drops the commands of {wanted} that it does not know, and cannot load its "
        "RDB format")
    NEWER_VERSION = ("newer-version",
        "It runs a newer version ({its}): if it is promoted, servers with {wanted} cannot replicate it",
        "Upgrade the other replicas first, then switch over and upgrade the master (docs/upgrades.md)")
    STRANDS_OTHERS = ("newer-version/rank", "Its version is too new for other servers to replicate it")
    CANNOT_FOLLOW = ("newer-version/plan",
        "{servers} could not follow {address}, which runs a newer version ({its})",
        "Upgrade all replicas before the switchover, and the old master right after it (docs/upgrades.md)")
    MISSING_MODULE = ("missing-module",
        "It lacks modules of the master ({modules}): it drops their commands, and cannot load their data",
        "Load the same modules on every server, and restart it without its data files")
    DROPPED_WRITES = ("dropped-writes",
        "It lacks writes: replicated commands have failed there (unexpected_error_replies is {count})",
        "Its log names the commands. Fix the cause, then restart it without its data files so that it resynchronises")
    FEWER_KEYS = ("dropped-writes/keys",
        "It lacks writes: at the same replication offset it has {its} keys, and the master {wanted}",
        "Restart it without its data files so that it resynchronises")
    WOULD_EVICT = ("low-maxmemory",
        "Its maxmemory is too low: with a limit of {limit} and {used} in use, it would evict keys as the master "
        "({policy})",
        "Give it the maxmemory and maxmemory-policy of the master: CONFIG SET, then CONFIG REWRITE")
    WOULD_BE_FULL = ("low-maxmemory/noeviction",
        "Its maxmemory is too low: with a limit of {limit} and {used} in use, it would refuse writes as the master")
    LOW_MAXCLIENTS = ("low-maxclients",
        "Its maxclients is too low: the limit is {its}, and the master has {clients} clients",
        "Raise maxclients there, and its limit of open files if that caps it")
    MISSING_USER = ("missing-user",
        "It lacks ACL users of the master: {users}",
        "Users are not replicated. Run the same ACL SETUSER on every server, then ACL SAVE or CONFIG REWRITE")
    USER_PASSWORD = ("missing-user/password", "It would refuse passwords that the master accepts, for: {users}")
    OTHER_SETTING = ("other-setting",
        "Its {setting} setting is {its}, and the master's is {wanted}",
        "Settings are not replicated. Unless this is intended, run CONFIG SET and CONFIG REWRITE there")
    USER_PERMISSIONS = ("other-setting/acl",
        "ACL users have other permissions there than on the master: {users}", "Compare ACL LIST on both servers")
    MODULE_VERSION = ("other-setting/module",
        "Its module {module} has version {its}, and the master's has {wanted}", "Load the same version on every server")
    LAGGING = ("lagging",
        "It is {lag} behind the master: a failover would lose these writes, and a switchover has to wait for them",
        "Check the load of the replica and the network between the two")
    DURABLE_LAGGING = ("lagging/durable", "It is {lag} behind the master, and a switchover to it has to wait for that")
    RESYNC_LOOP = ("resync-loop",
        "The master has begun {count} full resynchronisations in the last {period}, and a replica still has no link",
        "Check that replica's log. Common causes are an older version, a full disk, repl-timeout, and "
        "client-output-buffer-limit replica on the master")
    NOT_COMPARED = ("not-compared",
        "ACL users are not compared: the user {user} may not run ACL LIST",
        "To compare them, on every server: ACL SETUSER {user} +acl|list")
    TOO_MANY_FOR_USERS = ("not-compared/many",
        "ACL users are not compared, because there are more than {limit} replicas", "Run trio-sentinel doctor FILE")
    NOT_IN_INFO = ("not-compared/info",
        "Not compared, because INFO does not report them: {names}", "Compare them by hand")
    UNSAFE_REPLICA = ("unsafe-replica",
        "A switchover to {address} is unsafe. {why}",
        "{remedy}. To accept the risk: trio-sentinel switchover {master} --to {address} --force")
    UNSAFE_CHOICE = ("unsafe-replica/rank",
        "It could lose data as the master, and the chosen one would not", "Fix the problem that is listed for it")

    # ---- Why another replica is chosen first
    OTHER_HISTORY = ("other-history",
        "Its data diverged from the master's at a failover or restart",
        "No action is needed: it resynchronises when it connects to the master")
    OLDER_DATA = ("older-data",
        "Its data is older than the chosen replica's",
        "No action is needed: it catches up when it connects to the master")
    UNKNOWN_DATA = ("unknown-data",
        "Its position is unknown: it shares no replication ID with the master",
        "If it may have data that no other server has, copy its files before it resynchronises")
    INCOMPARABLE = ("unknown-data/tie", "Its data cannot be compared with the chosen replica's")
    PROMOTION_FAILED = ("promotion-failed",
        "Its promotion failed a moment ago",
        "Check its log, and that it answers. It is retried after the other replicas")
    NEVER_SYNCED = ("never-synced",
        "It has not synchronised with the master since it was started",
        "Check its log, and wait for its initial sync to finish")
    OTHER_ZONE = ("other-zone",
        "The chosen replica is in the master's zone, {zone}, and this one is not",
        "To promote it anyway: trio-sentinel switchover {master} --to {address}")
    ZONE_EXCLUDED = ("zone-excluded",
        "It is in the excluded zone {zone}",
        "To move the master there: trio-sentinel switchover {master} --zone {zone}")
    LOWER_PRIORITY = ("lower-priority",
        "Its replica-priority is {priority}, and the chosen replica's is {best}: the lowest wins",
        "To prefer it, give it the lowest replica-priority above 0")
    RUNS_LONGER = ("runs-longer",
        "Of the replicas that can take over immediately, the chosen one was started last",
        "No action is needed. To choose another replica, pass --to to trio-sentinel switchover")
    LESS_DATA = ("less-data",
        "Its replication offset is {offset}, and the chosen replica's is {best}",
        "No action is needed: the replica with the newest data is chosen")
    LACKS_CONFIRMED = ("less-data/confirmed", "It may lack confirmed writes")
    EMPTY = ("less-data/empty", "It has no data: it has restarted empty, or its initial sync is not complete")
    NO_RUN_ID = ("no-run-id", "Its run id is not known yet", "No action is needed: its first INFO reply is pending")
    HIGHER_RUN_ID = ("higher-run-id",
        "It ties with the chosen replica, whose run ID sorts first", "No action is needed: both are equally good")

    # ---- Durable mode
    MISSING_REPLICA = ("missing-replica",
        "Confirmed writes may be only on {servers}: {needed} servers with intact data must answer, and {count} can",
        "Bring the missing servers back, and let restarted ones catch up")
    WOULD_MISS_REPLICA = ("missing-replica/next",
        "If the master failed now, the failover would wait for {servers}: {needed} servers with intact data must "
        "answer, and {count} could",
        "Bring the missing servers back, and let restarted ones catch up")
    SOLE_HOLDER = ("missing-replica/master",
        "Only {address} has the writes since the rescue, so no other server can replace it",
        "Bring the missing servers back")
    HOLDERS_AWAY = ("missing-replica/outage",
        "A failover could lose confirmed writes, which may be only on servers that are unavailable: {servers}")
    UNCOMPARED_FILES = ("missing-replica/files",
        "A rewrite on {rewritten} hides which file has the last confirmed writes, so {servers} must answer too",
        "Bring the missing servers back. To risk the last 2 s of writes instead: trio-sentinel rescue {master}")
    UNFENCED_REPLICA = ("missing-replica/fence",
        "An unreachable master could still confirm writes with {servers}, so only a crashed master can be replaced",
        "Start or reconnect them. Remove one that is permanently lost: trio-sentinel forget {master} ADDRESS")
    DIVERGED = ("diverged",
        "The data of {servers} has diverged or cannot be compared, and each may have confirmed writes",
        "Back up each of them. Then, to continue with the most advanced one: trio-sentinel rescue {master}")
    UNPROMOTABLE = ("unpromotable",
        "Only {servers} is known to have every confirmed write, and it may not be promoted",
        "See why with trio-sentinel explain {master}. To override replica-priority 0: trio-sentinel rescue {master}")
    COPYING = ("copying",
        "Only {servers} has every confirmed write, and it may not be promoted. {address} is copying from it",
        "The failover follows when the copy is complete. If that does not happen, check the log of {address}")
    UNSETTLED = ("unsettled",
        "The master has restarted, no replica can connect to it, or a failover has left servers detached",
        "An election compares all servers and chooses the master. No action is needed")
    RELAY_UNUSABLE = ("relay-unusable",
        "The relay is unusable: {count} of {voters} sentinels cannot connect to {relay}",
        "Open port {port} of {host} to the sentinels and the applications, and check that serve runs its relay there")
    RELAY_SILENT = ("relay-unusable/silent",
        "The relay is unusable: {relay} accepts connections, but serve does not answer",
        "Restart serve on {host}, and check that it has enough CPU and memory")
    RELAY_DENIED = ("relay-unusable/denied",
        "The relay is unusable: the server refuses the credentials or commands of {relay}, or it has no local ports",
        "The log of serve on {host} has the error, and docs/relay.md lists the required permissions")
    RELAY_CHOICE = ("relay-unusable/rank",
        "More sentinels can use the relay of the chosen one", "Fix the problem that is listed for it")
    RELAY_SUSPECT = ("relay-suspect",
        "The relay is suspect: {count} of {voters} sentinels cannot use {relay}, which is below the quorum",
        "Check the log of serve on {host}, and that every sentinel can connect to its port {port}")
    NO_NEW_CONNECTIONS = ("no-new-connections",
        "It accepts no new connections from some sentinels, so clients and replicas may fail to connect too",
        "Check the firewall and the connection table of {host} for port {port}, and the server's TLS certificate")
    UNCONNECTABLE_CHOICE = ("no-new-connections/rank",
        "It accepts no new connections from some sentinels", "Fix the problem that is listed for it")
    NOT_WRITABLE = ("not-writable",
        "The master refuses writes: it has {count} of the {needed} replicas that durable mode requires",
        "Start or reconnect a replica")
    TOO_FEW_REPLICAS = ("not-writable/own",
        "The master refuses writes (NOREPLICAS): min-replicas-to-write requires more replicas than the {count} in sync")
    UNCONFIRMED = ("unconfirmed-writes",
        "The master accepts writes without confirmation, and loses them if it fails. That was requested {origin}",
        "Start or rebuild a replica. Durable mode resumes by itself when {needed} are in sync")
    NO_SPARE_REPLICA = ("no-spare-replica",
        "The master has only as many replicas as durable mode requires ({needed}). Losing any server stops writes",
        "Add a replica, or repair one that is down")
    NO_FENCE = ("no-fence",
        "The sentinels cannot fence {address}, so a split brain is possible: {error}",
        "On that server: ACL SETUSER {user} +config|get +config|set +config|rewrite, then ACL SAVE or CONFIG REWRITE")
    FENCE_NOT_SAVED = ("no-fence/file",
        "The fence cannot be saved on {address}, so a restart can lose confirmed writes: {error}",
        _MAKE_WRITABLE)
    FENCE_NEVER_SAVED = ("no-fence/statistics",
        "The fence cannot be saved on {address}, so a restart can lose confirmed writes: every CONFIG REWRITE failed",
        _MAKE_WRITABLE)
    FENCE_DISPUTED = ("no-fence/changed",
        "Something keeps setting min-replicas-to-write to {value} on {address}, and this sentinel requires {needed}",
        "Remove the setting from your configuration management, and check the [durable] table of each sentinel")
    NO_MARKER = ("no-marker",
        "The sentinels cannot write the position marker on {address}, so restarted servers cannot be compared: {error}",
        "On each server: ACL SETUSER {user} +eval +select +get +set +del ~__trio_sentinel__:position, then save that")
    SKIPS_TRANSACTIONS = ("no-marker/default-user",
        "After a restart, {servers} would lack every transaction in the append-only file, including the position "
        "marker: the default user may not write",
        "Keep that user disabled, with permissions: ACL SETUSER default off ~* &* +@all, then save that")
    EVICTS_MARKER = ("no-marker/eviction",
        "maxmemory-policy {policy} evicts the position marker, and nothing reads it from the files. After a crash of "
        "several servers, the choice between them can lose confirmed writes",
        "Run Redis 7 or later under trio-sentinel serve, or use another maxmemory-policy, such as allkeys-lru")
    NOT_FLUSHING = ("not-flushing",
        "Flushing is off on {servers}, unlike on the other servers, so a power failure can lose confirmed writes",
        "Finish the rollout if one is in progress. Otherwise set appendonly yes, appendfsync always, "
        "no-appendfsync-on-rewrite no and repl-diskless-sync yes there, and run the server under trio-sentinel serve")
    ACKNOWLEDGES_EARLY = ("not-flushing/io-threads",
        "With io-threads, Redis on {servers} can acknowledge a write before it has flushed it, so a power failure can "
        "lose confirmed writes",
        "Set io-threads 1 there, and restart those servers one at a time")
    STREAM_READER = ("stream-reader",
        "A tool at {hosts} reads the master's stream and counts for WAIT, so a confirmed write may be on no replica",
        "Connect it to a replica instead. Until then, a failover needs the old master")
    NO_CONFIG_FILE = ("no-config-file",
        "No configuration file at {servers}: a master that restarts there is not fenced, and can lose confirmed writes",
        "Start each server with a writable configuration file")
    NOT_DURABLE = ("not-durable",
        "Not in durable mode: {sentinels}. As the leader of a failover, such a sentinel can lose confirmed writes",
        "Run trio-sentinel on each sentinel host, with the same [durable] table in sentinel.toml")
    OTHER_DURABILITY = ("not-durable/doctor",
        "It is not in durable mode with {needed} confirming replicas. As a leader, it can lose confirmed writes")
    DETACHED = ("detached",
        "It was detached for a failover, and replicates nothing", "The sentinels attach it when a master is chosen")
    AWAITS_DETACH = ("awaits-detach",
        "The servers are being detached, so that their positions can be compared",
        "This takes milliseconds. If it lasts, check the network and the sentinels' logs")
    AWAITS_FENCE = ("awaits-fence",
        "The old master may accept writes for another {left}", "No action is needed: the promotion follows then")

    # ---- Why an operator need not help
    NOT_NEEDED = ("not-needed", "The master answers", "See: trio-sentinel explain {master}")
    NOT_DOWN_YET = ("not-needed/replica", "The master reports the replica role, and is not marked as down yet")
    CAN_CHOOSE = ("not-needed/choice", "The sentinels can choose a replica by themselves")
    CAN_CHOOSE_LATER = ("not-needed/paused",
        "A replica is eligible, but failover is paused", "End the pause: trio-sentinel resume {master}")
    ONLY_DATA = ("not-needed/data", "No replica has data, but the demoted server at {address} does")

    # ---- What a running failover waits for
    AWAITS_VOTES = ("awaits-votes",
        "{votes} of {needed} votes received in {since}, for epoch {epoch}",
        "If this persists, check that the other sentinels are up and can save their state")
    AWAITS_SAVE = ("awaits-votes/save", "This sentinel must save its own vote before it requests the others")
    OVERDUE = ("awaits-votes/overdue", "The failover is overdue: the master was marked as down {since} ago")
    AWAITS_INFO = ("awaits-info",
        "Waiting for a fresh INFO reply from {replicas}", "No action is needed: this takes at most 300 ms")
    AWAITS_PROMOTION = ("awaits-promotion",
        "{address} was sent the promotion command {since} ago, and does not report the master role yet",
        "If this persists, check the chosen replica's log")
    AWAITS_CANDIDATE = ("awaits-promotion/unsent",
        "{address} is chosen, and will be promoted when it is connected and has caught up")
    SLOW_ROLE_CHANGE = ("slow-role-change",
        "No reply from {servers} for {since} after a change of role: its CONFIG REWRITE waits for the disk",
        "If this lasts, check the fsync latency there")
    SLOW_FOR_LEADER = ("slow-role-change/voter",
        "No reply from {servers} for {since} during the failover: a CONFIG REWRITE is probably waiting for the disk")
    AWAITS_REPLICAS = ("awaits-replicas",
        "{address} is the master. Not following it yet: {replicas}",
        "No action is needed: clients use the new master. parallel-syncs limits how many replicas sync at a time")

    # ---- Draining a machine
    UNKNOWN_MACHINE = ("unknown-machine", "No server and no other sentinel is known on that machine", "")
    UNKNOWN_SERVER = ("unknown-machine/server", "No server is known there")
    MASTER_THERE = ("master-there", "{master} is still there, and moves as soon as it can", "")
    MASTER_STAYS = ("master-there/blocked", "{master} is still there. {why}")
    LAST_REPLICA = ("no-good-replica/drain",
        "No failover is possible for {masters} while {machine} is drained: no other replica can be promoted",
        "Keep the maintenance short, or add a replica first")
    LAST_VOTER = ("no-majority/drain",
        "No failover is possible for {masters} while the sentinel on {machine} is stopped: too few others can vote",
        "Start the missing sentinels first")
    LAST_CONFIRMER = ("not-writable/drain",
        "{masters} will reject writes while {machine} is stopped: too few replicas are left for durable mode",
        "Add or repair a replica first")
    MASTER_WOULD_STAY = ("master-there/plan", "{master} could not leave it. {why}")

    # ---- Active overrides, in `status` and `explain`
    ACTIVE_PAUSE = ("paused/listed",
        "{override}, until {until}, set {origin}", "To end it: trio-sentinel resume {name}")
    LONG_PAUSE = ("paused/long",
        "{override}, until {until}, set {origin}. WARNING: it lasts {length}. A duration without a unit is in seconds",
        "To end it: trio-sentinel resume {name}")
    ACTIVE_DRAIN = ("drained/listed",
        "{override}, until {until}, set {origin}",
        "It ends when a server there restarts, or with: trio-sentinel return {name}")
    DISK_DRAIN = ("drained/disk", "{override}, set {origin}", "It ends by itself when that disk works again")

    # ---- What `status` and `explain` find by comparing the sentinels
    QUORUMS_DIFFER = ("quorums-differ",
        "The sentinels have different quorums: {quorums}",
        "Set the same quorum on every sentinel: SENTINEL SET {master} quorum NUMBER")
    SPLIT_BRAIN = ("split-brain",
        "{count} servers accept writes as the master (split brain): {masters}",
        "Stop the writers, back up each of these servers, and choose one. Send the other servers REPLICAOF with its "
        "address, which erases their data. Send their sentinels SENTINEL REMOVE {master}, and SENTINEL MONITOR with "
        "that address")
    PARTITIONED_MASTERS = ("split-brain/partition",
        "{count} servers accept writes as the master (split brain): {masters}",
        "Repair the network between these hosts. The sentinels then demote the replaced master, and its latest writes "
        "are lost. Until then, keep the clients away from it")
    CUT_LINK = ("cut-link",
        "The sentinel {sentinel} cannot reach {places}. Others can",
        "If this persists, check for a firewall between them")
    HOSTS_PARTITIONED = ("cut-link/hosts",
        "{one} and {other} cannot reach each other. Other hosts reach both", "Check the network between these hosts")
    HOST_PARTITIONED = ("cut-link/host", "{host} is partitioned from {others}", "Check the network of {host}")
    MANY_PARTITIONED = ("cut-link/many",
        "These hosts cannot reach each other: {pairs}", "Check the network between these hosts")
    REACHES_NOBODY = ("reaches-nobody",
        "The sentinel {sentinel} is reachable, but cannot connect to any server or sentinel",
        "Check its log and its TLS and bind settings: run trio-sentinel doctor FILE on its host")
    DOES_NOT_WATCH = ("does-not-watch",
        "does not monitor this master",
        "Add {master} to its configuration, or make the others forget it: SENTINEL RESET {master}")
    NAMES_ANOTHER = ("other-master/asked",
        "reports {named} as the master, not {address}",
        "This is normal for a few seconds after a failover. If it persists, check that all sentinels reach the same "
        "servers")
    UNKNOWN_MASTER = ("unknown-master",
        "This sentinel does not monitor a master named {master}", "To list its masters: trio-sentinel status")
    NOT_ASKED = ("unproven",
        "It has not authenticated as one of your sentinels, so no password was sent to it",
        "If it is yours, add its address to the command")

    # ---- What `doctor` finds at servers
    SERVER_READY = ("server", "Master: no problems found", "")
    REPLICA_READY = ("server/replica", "Replica: no problems found")
    STILL_LOADING = ("loading/doctor",
        "It is loading its data, so some checks were skipped", "Run doctor again when it has finished")
    RIGHTS_MISSING = ("not-permitted/doctor",
        "The sentinel may not use {commands}, which a failover needs",
        "Grant its user these permissions: ACL SETUSER {user} {rights}")
    COMMAND_REFUSED = ("command-missing/doctor",
        "A failover needs {command}, which is rejected: {error}",
        "If the command was renamed, configure its new name: sentinel rename-command {master} {name} NEW-NAME")
    ANSWERS_BADLY = ("answers-badly", "It answers {command} with an error: {error}", "")
    NO_CONFIG_GET = ("no-config-get",
        "Not checked: masterauth, min-replicas-to-write and persistence, because CONFIG GET is denied",
        "Allow it with ACL SETUSER {user} +config|get, or pass --server-user and --server-password-file")
    NO_SWITCHOVER = ("not-permitted/switchover",
        "A switchover would fail: the user {user} may not run {commands}", _ACL)
    NO_SALVAGE = ("not-permitted/salvage", "Salvage would fail: the user {user} may not run {commands}", _ACL)
    UNLINKED = ("link-down/doctor",
        "It has no connection to its master, so its data is stale",
        "Check the replica's log. A missing or wrong masterauth is a common cause")
    UNLINKED_WITH_LOGIN = ("link-down/login-works",
        "It has no connection to its master {address}, so its data is stale",
        "The master accepts its credentials. Check the network between them, and the replica's log")
    NO_MASTER = ("no-master",
        "None of its servers reports the master role", "Check the address in the sentinel monitor line")
    NO_MASTER_CHOSEN = ("no-master/detached",
        "There is no master: the servers are detached until the sentinels have chosen one",
        "To see what they are waiting for: trio-sentinel explain {master}")
    MONITORS_REPLICA = ("master-is-replica/doctor",
        "{address} is monitored as the master, and it is a replica",
        "A new sentinel needs the master: sentinel monitor {master} {host} {port} QUORUM")
    TWO_MASTERS = ("two-masters",
        "{addresses} both report the master role (split brain)",
        "A running sentinel demotes the old master, and writes that only it accepted are lost. Servers of another "
        "deployment are left alone")
    NOTHING_TO_PROMOTE = ("no-replica/doctor",
        "The master has no replica, so there is nothing to fail over to", "Start a replica of it")
    ALL_PRIORITY_ZERO = ("priority-zero/doctor",
        "No replica may become the master: replica-priority is 0 on all of them",
        "On at least one of them, run CONFIG SET replica-priority 100, then CONFIG REWRITE")
    WRITES_STOP = ("writes-stop",
        "min-replicas-to-write is {least}; after a failover {left} would be left, and it would refuse all writes",
        "Lower it, or add a replica")
    NO_PERSISTENCE = ("no-persistence",
        "The master has no persistence. If it restarts before a failover, it comes back empty, and its replicas may "
        "copy the empty dataset before a sentinel can stop them",
        "Set appendonly yes or save there, or start it with trio-sentinel serve")
    NO_SYNC_DELAY = ("no-sync-delay",
        "A full resynchronisation starts without delay on {addresses}. If the master restarts with older data, its "
        "replicas can copy that before a sentinel has promoted one of them",
        "Set repl-diskless-sync yes and repl-diskless-sync-delay 5, or start the servers with trio-sentinel serve")
    SMALL_BACKLOG = ("small-backlog",
        "At the current {rate} of writes a second, the replication backlog lasts only {seconds} s on {addresses}. "
        "After a longer interruption, replicas need a full resynchronisation",
        "Set repl-backlog-size to at least {needed}mb on every server")
    OWN_WRITES = ("own-writes",
        "With {setting}, {servers} can write as a replica. After a restart that counts as data from the master, so a "
        "lagging replica can be promoted, and confirmed writes lost",
        "Remove that setting from the server's configuration, and restart it")
    FIELD_EXPIRY = ("field-expiry",
        "Hash fields have expiry times on {servers}. When Redis lags as a replica or loads its append-only file, it "
        "can lose a field whose expiry was extended or removed, or reset its value",
        "Let whole keys expire instead, or do not change a field once it has an expiry time")
    SMALL_OUTPUT_BUFFER = ("small-output-buffer",
        "A full resynchronisation may never finish. By the last snapshot it takes about {seconds} s, and the current "
        "{rate} of writes a second would exceed the replicas' output buffer limit on {addresses}",
        "Set client-output-buffer-limit replica {needed}mb 0 0 on every server, and leave that much memory free")
    DECLARED_TWICE = ("declared-twice",
        "It may not start again: CONFIG REWRITE copies {lines} into {file}, and the server exits if an included file "
        "or its command line declares the same",
        "Declare each only in that file, above the line '# Generated by CONFIG REWRITE', or start the server with "
        "trio-sentinel serve")
    NO_REPLICAOF = ("no-replicaof",
        "CONFIG REWRITE has removed the replicaof line from {file}. If this master is restarted without serve, it "
        "skips the election and can lose confirmed writes",
        "A switchover restores the line: trio-sentinel switchover {master}")
    NOT_AS_INVENTORY = ("not-as-inventory",
        "It differs from the inventory that is installed on this host: {settings}",
        "To keep a value, put it in server_config and install all hosts. To undo it, use CONFIG SET")
    INVENTORY_UNREADABLE = ("not-as-inventory/unreadable",
        "The servers were not compared with the inventory, whose settings cannot be read: {error}",
        "Run doctor as root. If the file is damaged, install.sh writes it again")
    RELAY_READY = ("relay", "The relay confirms replies", "")
    NO_RELAY = ("no-relay",
        "It has no relay, unlike other servers. If it is promoted, clients of the relay have no master",
        "Start it with serve --relay-port")
    RELAY_UNREACHABLE = ("no-relay/unreachable",
        "The relay's port cannot be reached from this host",
        "Check that serve is running there, and open the port in the firewall")
    RELAY_REFUSES = ("no-relay/refuses",
        "The master's relay answers no requests",
        "The log of serve for {server} has the cause. It needs W replicas, and Redis 7 or Valkey. Its masteruser "
        "needs: {rules}")
    RELAY_NOT_DURABLE = ("no-relay/not-durable",
        "The servers have a relay, but durable mode is off, so a failover can lose the writes that it has confirmed",
        "Add the master to [durable] in sentinel.toml on every sentinel")
    RELAY_NOT_DRAINED = ("no-relay/switchover",
        "The sentinels may not announce a switchover to the relay, so it would drop the last replies",
        "Grant the user {user}: {rules}")
    RELAY_PORTS = ("relay-ports",
        "Closed connections of the relay hold {count} of this host's {limit} local ports. Without one, clients fail",
        "Set the kernel parameter net.ipv4.tcp_tw_reuse=1 on every server's host, or use connection pools")
    DIRECT_WRITES = ("direct-writes",
        "Clients on {hosts} write without the relay and without WAIT, so a failover can lose their writes",
        "Give them the sentinels' discovery port or HAProxy's write port, and restart them. An existing deployment "
        "must first enable the discovery port, in an inventory with discovery = true (docs/relay.md)")
    UNCONFIRMED_WRITES = ("direct-writes/no-relay",
        "Clients on {hosts} write without WAIT, and no relay is enabled, so a failover can lose their writes",
        "Enable the relay (docs/relay.md), or follow each important write with WAIT")
    NO_FENCE_WAIT = ("no-fence-wait",
        "Failovers do not wait for the fence, and there is no relay: only writes confirmed by WAIT are safe from a "
        "split brain", "")
    OLD_PROGRAM = ("old-program",
        "It still runs the program that {program} was before an upgrade",
        "Restart it, after a switchover if it is the master. On a host from init, run install.sh again")
    MASTERAUTH = ("masterauth",
        "It has a wrong masterauth or masteruser: {addresses} would refuse it as a replica",
        "Set masterauth to the servers' password, on the master too: it becomes a replica after a failover")
    NO_MASTERAUTH = ("masterauth/missing", "It has no masterauth: {addresses} would refuse it as a replica")

    # ---- What `doctor` finds at sentinels
    SAME_ID = ("copied-id/doctor", "{addresses} have the same id {id}...", _COPIED)
    ID_IN_USE = ("copied-id/file", "{addresses} runs with the id that is in this file", _COPIED)
    OTHER_SECRET = ("unproven/doctor",
        "It did not authenticate with this file's shared secret, so no password was sent to it",
        "If it is yours, give it the same secret, or add its address to 'admit'")
    OPEN_GOSSIP = ("no-peer-authentication",
        "Peers are not authenticated. A client that may publish on a server can pose as a sentinel, block or cause "
        "failovers, and get any password that sentinels send to each other", _AUTHENTICATE_PEERS)
    SHARED_PASSWORD = ("no-peer-authentication/password",
        "Peers are not authenticated, and are sent the same password as the servers of {master}. A client that may "
        "publish on a server can pose as a sentinel, and get it", _AUTHENTICATE_PEERS)
    NOT_RUNNING = ("not-running", "The local sentinel is not running", "")
    PEER_REACHED = ("peer-reached", "Reached in both directions", "")
    REACHED_FROM_HERE = ("peer-reached/from-here", "Reached from here")
    NO_ANSWER = ("no-answer", "This sentinel does not list the other sentinels of {master}: {error}", "")
    NOT_KNOWN = ("not-known",
        "It has not discovered the local sentinel, which is running",
        "Sentinels discover each other through the master: check that they all reach the same one")
    NOT_REACHED = ("not-reached",
        "It cannot reach the local sentinel at {host}:{port}",
        "Open that port for it, or announce another address: sentinel announce-ip, sentinel announce-port")
    SAVE = ("save", _SAVE_TIME, "")
    SLOW_SAVE = ("slow-save",
        _SAVE_TIME,
        "Put the file on a faster disk, or keep the state there: --state-dir DIR")
    FSYNC = ("fsync", _FSYNC_COST, "")
    FSYNC_UNUSED = ("fsync/unused", f"It does not flush each write. {_FSYNC_COST}", "")
    FSYNC_UNSUITED = ("fsync/unsuited",
        f"It does not flush each write, and its disk is too slow for that. {_FSYNC_COST}", "")
    SLOW_FSYNC = ("slow-fsync",
        f"Its disk is too slow to flush each write. {_FSYNC_COST}",
        "Use a faster disk, or set appendfsync to everysec, with which a power failure can lose confirmed writes")
    FSYNC_HANGS = ("slow-fsync/hangs",
        "A test of its disk with fsync did not finish in {seconds} s", "Check the disk and its load")
    FSYNC_STALLS = ("slow-fsync/stalls",
        "It reports fsyncs of more than 2 s (aof_delayed_fsync is {count}), so a power failure can lose more than the "
        "last second. With appendfsync always, they would block the server",
        "Check the disk and its load, then clear the count with CONFIG RESETSTAT")
    DISK_NOT_MEASURED = ("disk-not-measured",
        "Its disk was not measured: {error}", "Run doctor as root, or as the server's user")
    NO_LOCAL_DISK = ("disk-not-measured/remote",
        "No disk was measured, because the servers run on other hosts or in other containers",
        "To predict the cost of appendfsync always, run doctor next to a server")

    # ---- Why a command cannot reach a sentinel
    TIMEOUT = ("timeout",
        "No answer within {seconds} s",
        "Check that the host is up, that no firewall blocks the port, and that both sides agree on TLS. To wait "
        "longer: --timeout S")
    LOCAL_TIMEOUT = ("timeout/local",
        "No answer within {seconds} s",
        "Its process hangs or is stopped. To query another sentinel, pass its HOST:PORT. To wait longer: --timeout S")
    REFUSED = ("refused",
        "Connection refused",
        "The sentinel is not running, or uses another port. To query another sentinel, pass its HOST:PORT")
    ERROR_REPLY = ("refused/error", "{error}", "")
    NOT_SAVED = ("refused/disk", "{error}", "Free space on its disk, or name another sentinel: HOST:PORT")
    NO_NAME = ("no-name",
        "DNS lookup failed for this hostname",
        "Check the spelling, or use the IP address. To name a master: --master NAME")
    NETWORK = ("network", "{error}", "")
    CONNECTION_LOST = ("network/lost", "The connection was lost")
    CLOSED = ("closed",
        "The connection was closed without an answer",
        "If this is a tls-port, add --tls. The sentinel may also have reached maxclients")
    CLOSED_WITH_ERROR = ("closed/error", "It answers: {error}", "")
    TLS = ("tls",
        "No TLS connection: {error}",
        "If this is not a tls-port, omit --tls. If it requires a client certificate, add --cert and --key. It may also "
        "have reached maxclients")
    CERTIFICATE = ("certificate", "Its certificate is refused: {error}", "Pass its CA certificate with --cacert FILE")
    CERTIFICATE_EXPIRED = ("certificate/expired",
        "Its certificate is refused: {error}", "Renew its certificate, or correct this host's clock")
    OUR_CERTIFICATE = ("certificate/ours",
        "It refuses our certificate: {error}",
        "Renew the client certificate, or pass another one with --cert and --key")
    PROTECTED = ("protected",
        "It accepts only local connections (protected-mode)", "Set a password on it, or set protected-mode no")
    NO_SENTINEL = ("no-sentinel", "This is a data server, not a sentinel", "Use the sentinel's port, usually 26379")
    MAYBE_TARGET = ("no-sentinel/switchover",
        "Note: {address} selects the sentinel to ask, not the new master")
    NOT_RESP = ("no-sentinel/protocol",
        "The reply is not from a sentinel", "Check the port. If it is a tls-port, add --tls")
    CLIENT_NEEDS_PASSWORD = ("password-missing/client", "Authentication is required", _GIVE_PASSWORD)
    CLIENT_WRONG_PASSWORD = ("wrong-password/client", "The user name or password is wrong", _GIVE_PASSWORD)
    CLIENT_NOT_PERMITTED = ("not-permitted/client",
        "{error}", "Log in as another user (--user NAME), or grant the permission with ACL SETUSER")
    CLIENT_TURNED_AWAY = ("unconnected/client", "It rejects the connection: {error}")
    REFUSED_LOGIN = ("refused-login", "{error}", "")
    REFUSED_COMMAND = ("refused-command", "{error}", "")

    # ---- Why a command is not carried out, or not by all sentinels
    LOST = ("lost", "The connection was lost before the sentinel reported the result", "")
    NO_HISTORY = ("no-history",
        "It keeps no history",
        "redis-sentinel and valkey-sentinel write only logs. trio-sentinel events --follow shows what they publish")
    STOCK = ("stock",
        "This sentinel is not trio-sentinel, or is older",
        "Pass the HOST:PORT of a sentinel that runs trio-sentinel. The votes of the others still count")
    STOCK_SENTINEL = ("stock-sentinel",
        "This sentinel is not trio-sentinel, or is older",
        "redis-sentinel and valkey-sentinel do not support overrides. Name another sentinel: HOST:PORT")
    STOCK_PEERS = ("stock-sentinel/peers", "These sentinels do not support overrides: {sentinels}", "")
    OTHER_VERSION = ("other-version", "Its answer cannot be read: it may be of another version", "")
    NOT_CONFIRMED = ("not-confirmed",
        "These sentinels have not confirmed it yet: {sentinels}", "It is resent until they do")
    PEERS_DOWN = ("sentinel-down/override", "Down: {sentinels}", "They will get it when they are back")
    NOT_BINDING = ("not-binding",
        "The sentinels that are unaware of it could still elect a leader and fail over",
        "Check the status when they are back")
    NOT_DOWN = ("not-down",
        "{member} is not a dead replica or sentinel of {master}", "See: trio-sentinel status {sentinel}")
    STILL_ANSWERS = ("answers", "{member} still answers another sentinel, so it is not forgotten", "Stop it first")


class Note(enum.Enum):
    """What a rule adds to a reason: a row is the new sentence and the new next step. ``{text}`` and ``{hint}`` stand
    for those that the reason had. The code stays."""

    def __init__(self, text: str, hint: str = "{hint}") -> None:
        self.text, self.hint = text, hint

    # ---- Logins
    SET_AUTH_PASS = ("{text}",
        "{hint}: " + _AUTH_PASS + ", on each sentinel (and auth-user, with ACL users)")
    SET_SENTINEL_PASS = ("{text}", "{hint}: " + _SENTINEL_PASS)
    MAY_BE_REPLACED = (
        "{master} rejects this sentinel's credentials, so it is marked as down and may be replaced although it works: "
        "{error}",)
    LOCKED_OUT = (
        "The master has always rejected this sentinel's credentials, so no replicas or other sentinels have been "
        "discovered",)
    NEXT_LOGIN = ("{who} would refuse a new login from this sentinel, whose existing connection still works: {error}",)
    MAY_TAKE_WRITES = (
        "{address} rejects this sentinel's credentials. If it is a former master, it may still accept writes, which "
        "will be lost",)

    # ---- Addresses
    SET_ADDRESS = ("{text}", "Set {setting} to the IP address that the others reach")
    RESOLVE_NAMES = ("{text}",
        "Set sentinel resolve-hostnames yes on all sentinels, or set {setting} to the IP address that the others reach")

    # ---- Instances that are down
    STEP = ("{text}", "{step}")
    COMMAND = ("{text}", "{step}: {shell}")
    WITH_ITS_SENTINEL = ("The server {address} and the sentinel {sentinel} are down: no valid reply for {silent}",)
    WITH_ERROR = ("{text}. It answers with an error: {error}",)
    COUNTS_AS_DOWN = ("{text}. It is marked as down",)
    DOWN_SOON = ("{text}. It will be marked as down after {limit}",)
    FORGOTTEN_LATER = ("{text}. {successor} seems to have replaced it, so it is forgotten in {left}",)
    FORGOTTEN_SOON = ("{text}. {successor} seems to have replaced it, so it is forgotten soon",)
    HELLOS_COME = ("{text}, but its hello messages still arrive", _THEY_RUN)
    FORGET = ("{text}", "{hint}. If it is permanently lost: trio-sentinel forget {master} {id}")

    # ---- Votes
    DOWN = ("{text}. Down: {down}",)
    UNPROVEN = ("{text}. Not authenticated: {unproven}",)
    OPINIONS = ("{text}. {opinions}",)
    COMPARE_SECRETS = ("{text}", _SECRET)
    THEY_RUN = ("{text}", _THEY_RUN)
    START_THEM = ("{text}", "Start the sentinels that are down, or repair the network to them")
    CHECK_ELSEWHERE = ("{text}", "Change no server: this sentinel reaches no majority. Check from another one")
    RUN_THREE = ("{text}", "Run at least three sentinels, on three machines")
    LOWER_QUORUM = ("{text}", "Lower the quorum" + _LOWER)
    OR_LOWER_QUORUM = ("{text}", "{hint}, or lower the quorum" + _LOWER)
    ELSE_LOWER_QUORUM = ("{text}", "{hint}. If there are no others, lower the quorum" + _LOWER)

    # ---- The master and its replicas
    FOLLOWS_LEADER = ("{text}",
        "Do not promote it: it replicates from {leader}, so that would cause a split brain. The sentinels will agree "
        "on one of them")
    HAS_ONLY_DATA = ("{text}", "Wait: only this server has data, so the sentinels make it the master again")
    WILL_BE_REPLACED = ("{text}", "Wait: the sentinels choose a new master")
    LEADER_GONE = ("{text}", "If its master {leader} is permanently lost, run REPLICAOF NO ONE on this server")
    REPLICA_TAKES_OVER = ("{text}",
        "An in-sync replica takes over after down-after-milliseconds, unless loading is nearly finished or failovers "
        "are paused")
    MOVES_TO = ("{text}", "{hint}. If it stays slow, the sentinels switch over to {successor}")
    RESUME_NOW = ("{text}", "To have it replaced now: trio-sentinel resume {name}")
    MONITOR_ANEW = ("{text}",
        "If the master is lost, run REPLICAOF NO ONE on the best replica. Then, on each sentinel, run SENTINEL REMOVE "
        "{master} and SENTINEL MONITOR {master} with the new address")
    ALL_REPLICAS = ("All servers are replicas, so there is no master. {text}",)
    RESCUE = ("{text}",
        "Repair a replica, or promote the one with the best data: trio-sentinel rescue --plan {master}")
    ELSE_FENCED = ("{text}",
        "{hint}. If their hosts are lost for good, and you have made sure that they are off: trio-sentinel rescue "
        "{master} --fenced")
    OR_FORCED = ("{text}", "{hint}. On the same condition, SENTINEL FAILOVER {master} promotes a replica without votes")
    OR_RESCUE = ("{text}", "{hint}. To fail over now and accept data loss: trio-sentinel rescue {master}")
    RESTORE_FIRST = ("{text}", "Do not resume yet. {backup}. {remedy}")
    END_IMPORT = ("{text}",
        "The master cannot change during an import. To see how to end that: trio-sentinel status {master}")
    END_DRAIN = ("{text}", "To make a drained replica eligible again: trio-sentinel return {machine}")
    SEE_EXPLAIN = ("{text}", "{hint}" + _EXPLAIN)
    CANNOT_TAKE_OVER = ("{address} cannot take over: {text}",)
    VERSION_IS_CAUSE = ("{text}", "The likely cause is its version: upgrade it (docs/upgrades.md)")
    MAXCLIENTS_IS_CAUSE = ("{text}", "It cannot reconnect while the master is at maxclients")
    KNOWN_MACHINES = ("{text}", "Known hosts: {known}")
    KNOWN_SERVERS = ("{text}", "Known servers: {known}")

    # ---- Comparing the sentinels
    ONE_LACKS_AUTH_PASS = (_CANNOT_LOG_IN,
        "{hint}: redis-cli -h {host} -p {port} " + _AUTH_PASS + " (and auth-user, with ACL users)")
    ONE_LACKS_SENTINEL_PASS = (_CANNOT_LOG_IN, "{hint}: redis-cli -h {host} -p {port} " + _SENTINEL_PASS)
    AT = ("{address}: {text}",)
    ONLY_FOR_ONE = ("{text}. Only the sentinel {sentinel} reports this; others reach it",)
    SEEN_BY = ("{text}. Reported by the sentinel {sentinel}",)
    WITH_TLS_ERROR = ("{text}. Its connections fail with {error}",)
    REACHED_ELSEWHERE = ("{text}", "Other sentinels reach it: check the network path to it")
    NOT_REACHED_FROM_HERE = ("{text}. Others reach it", "Check the network between this host and that one")
    ASK_THERE = ("{text}", "What to do: trio-sentinel explain MASTER {sentinel}")
    WATCHES = ("{text}", "It monitors {masters}")
    WATCHES_NONE = ("{text}", "It monitors no masters. Add one with SENTINEL MONITOR")

    # ---- Commands
    USE_TO = ("{text}", "To make it the master: trio-sentinel switchover {master} --to {address}")
    RECORDED = ("{text}. The command is recorded here, and reaches the others when they are back",)
    STOP_STOCK = ("{text}", "Stop them during the maintenance, or replace them with trio-sentinel")

    # ---- A connection of `doctor` has failed
    SECOND_LOGIN = ("The second login failed: {text}", "Check --server-user and its password")
    OR_SECOND_LOGIN = ("{text}", "{hint}, or pass --server-user and --server-password-file")
    IS_THE_MASTER = ("{text}. This is the master",)
    AUTH_PASS_IN_FILE = ("{text}",
        "Set the right password: sentinel auth-pass {master} PASSWORD (and auth-user, with ACL users)")
    SERVER_REFUSES = ("{text}", "Check that the server is running and listens on this address (bind, protected-mode)")
    OWN_HANGS = (
        "The local sentinel accepts connections but is not responding. {text}",
        "Its process hangs or is stopped: check its log and this host's load, then restart it")
    OWN_REFUSES = (
        "A sentinel is listening on this file's port, and rejects the credentials: {text}",
        "Other sentinels use the same credentials: check sentinel sentinel-user, sentinel-pass and requirepass")
    PEER_NOT_REACHED = ("Cannot query this peer. {text}",)
    PEER_REFUSES = ("{text}", "Check that the sentinel is running there and listens on this address (bind, port)")
    PEER_TLS = ("{text}",
        "With 'tls-replication yes', sentinels use TLS between them: all need that line and a tls-port")
    PEER_PASSWORD = ("{text}",
        "All sentinels need the same requirepass, or sentinel sentinel-pass with the password of the others")


class Step(enum.Enum):
    """A next step (``steps.py``, ``outage.py``): a row is a sentence, and the shell command that follows it."""

    def __init__(self, text: str, command: str = "") -> None:
        self.text, self.command = text, command

    # ---- Waiting
    WAIT = ("No action is needed: the sentinels are choosing the master",)
    WAIT_FOR_DOWN = ("No action is needed: the sentinels begin to choose a master in {left}",)
    REPAIR_RELAY = ("{remedy}. If it stays unusable, the sentinels switch over to {address}",)
    WAIT_FOR_LOAD = ("Wait until the master has loaded its data",)
    WAIT_FOR_SERVER = ("Wait for {servers} to load the data and answer",)
    WAIT_FOR_REPLICA = ("Wait for {servers} to synchronise with the master",)
    WAIT_FOR_DISK = ("No action is needed: the sentinels wait for the reply. If this lasts, check the disk there",)

    # ---- Looking
    CHECK_ELSEWHERE = ("Change nothing here. Run trio-sentinel status on the host of another sentinel: {sentinels}",)
    RESTORE_MAJORITY = (
        "If none has a majority, repair the network, or start the missing hosts and sentinels. Run there",
        "systemctl start trio-sentinel")
    COMPARE_SENTINELS = (
        "Find out which sentinel cannot vote or be reached", "trio-sentinel status")
    SEE_ATTEMPTS = (
        "The sentinels retry, with longer time limits after a timeout. To see why attempts were aborted",
        "trio-sentinel history {master}")
    CHECK_NETWORK = ("If this lasts, check the network between this host and {address}",)

    # ---- Bringing back servers and sentinels
    START_HOST = ("Check {hosts}: the host may be off, the network may be down, or the server may hang",)
    START_WITNESS = (
        "Bring back {sentinels} and its server. A rebuilt server waits for that sentinel, which may know of a later "
        "master",)
    START_SERVER = ("Start {servers}, and check the log if that fails. Run there", "systemctl start {service}")
    START_SOMEHOW = ("Start {servers}, and check the log if that fails",)
    WAKE_SERVER = ("Check the log, load, disk and firewall of {servers}: the host is up, so the server may hang",)
    OPEN_FIREWALL = ("Check the firewall of {servers}: other sentinels get answers from there, and this one does not",)
    REPAIR_DISK = ("{remedy}",)
    END_ERROR = ("Repair {servers}. {remedy}",)
    GRANT_ACCESS = ("Give the sentinels their credentials and permissions on {servers} (docs/security.md)",)
    EVICT_STRANGER = ("Find out which server took over {servers}, and start yours there",)
    ATTACH_STRANGER = (
        "Find out which server took over {servers}, and start yours there. If it is yours and its data may be deleted, "
        "{remedy} attaches it",)
    RECONNECT = ("Reconnect {servers} to the master: check its log, its masterauth, and the network to {master}",)
    CHECK_LINK = (
        "The sentinels make {servers} reconnect. If this lasts, check the load there, and the firewalls and NAT on the "
        "path to {master}",)
    FIX_DNS = ("Repair the DNS records of {hosts}, or the name server. If a record needs a running host, start that",)
    ADD_REPLICA = ("Start a replica of {master}",)
    START_SENTINELS = ("Start {sentinels}, or repair the network. Run there",
        "systemctl start trio-sentinel")

    # ---- Changing the sentinels
    RESUME = ("End the pause", "trio-sentinel resume {master}")
    RESUME_ALL = ("End the pause of all masters", "trio-sentinel resume --all")
    RETURN = ("End the drain of {machine}, so that its replica can be promoted", "trio-sentinel return {machine}")
    LOWER_QUORUM = (
        "Lower the quorum to a majority", "redis-cli -h {host} -p {port} SENTINEL SET {master} quorum {quorum}")
    SET_PASSWORD = (
        "Set the master's password, on each sentinel",
        "redis-cli -h {host} -p {port} SENTINEL SET {master} auth-pass PASSWORD")
    UNPAUSE = ("Unless a client has paused writes on purpose, resume them",
        "redis-cli -h {host} -p {port} CLIENT UNPAUSE")

    # ---- Making room on the master
    FREE_MEMORY = (_FREE_MEMORY, "redis-cli -h {host} -p {port} CONFIG SET maxmemory SIZE")
    FREE_INSTALLED_MEMORY = (f"{_FREE_MEMORY}: set it in server_config of the inventory, and install all hosts",)
    FREE_SLOTS = (
        "Restart the application that holds the most connections. If all are needed, raise maxclients. To list them, "
        "run on {host}", "ss -tn sport = :{port}")

    # ---- Accepting a risk
    LOWER_MIN_REPLICAS = (
        "If that is impossible, lower the requirement. This can lose writes in a failover",
        "redis-cli -h {host} -p {port} CONFIG SET min-replicas-to-write {count}")
    RESCUE = (
        "Promote the server with the best data. This can lose writes: add --plan to see what is known about that",
        "trio-sentinel rescue {master}")
    ELSE_RESCUE = (
        "If that is impossible, promote the best remaining data. This can lose writes, even confirmed ones",
        "trio-sentinel rescue {master}")
    ELSE_START_REPLICA = (
        "If that is impossible, start a replica, and run status again. This can lose writes: all that it has missed",)
    ELSE_FAIL_OVER = (
        "If that is impossible, wait, or fail over now. This can lose writes: all that only this server has",
        "redis-cli -h {host} -p {port} SENTINEL FAILOVER {master}")
    ELSE_FORGET_WITNESS = (
        "If that host is lost for good, forget its sentinel. That gives up any writes that only its server has",
        "trio-sentinel forget {master} {address}")
    ELSE_FORGET = (
        "If {address} was already gone for good before this outage, forget it. That loses no write",
        "trio-sentinel forget {master} {address}")
    ELSE_START_MASTER = (
        "If that is impossible, bring back the master {address}. This can lose writes: if it restarts empty or with "
        "older data, returning replicas copy that",)
    RUN_UNCONFIRMED = (
        "If those servers are lost for good, and you have made sure that they are off, accept unconfirmed writes. "
        "This can lose writes, because only the master then has them. To see what it would do",
        "trio-sentinel rescue {master} --fenced --plan")
    RESCUE_FENCED = (
        "If those hosts are lost for good, and you have made sure that they are off, continue without them. This can "
        "lose writes, even confirmed ones, and causes a split brain if they still run. To see what it would do",
        "trio-sentinel rescue {master} --fenced --plan")
    START_SURVIVOR = ("If those hosts are lost for good, status can offer a rescue once a surviving server runs",)
    MONITOR_OR_DETACH = (
        "Check who made it a replica. If {leader} should be the master, send each sentinel SENTINEL REMOVE {master}, "
        "and SENTINEL MONITOR with that address. Otherwise make this server the master again",
        "redis-cli -h {host} -p {port} REPLICAOF NO ONE")
    FINISH_IMPORT = (
        "If this is not a migration, monitor {leader} instead. Otherwise, when you are ready to move the clients",
        "trio-sentinel import {master} {leader} --finish")
    FINISH_CUTOVER = (
        "If the import command was interrupted, go back with --abort, or complete the cutover",
        "trio-sentinel import {master} {leader} --finish")
    CHECK_IMPORT = (
        "Check whether {leader} is up, and whether the master can reach it. For the state of the import",
        "trio-sentinel import {master} {leader} --check")
    RESUME_IMPORT = (
        "If the link does not come up, read the master's log. To abort the migration",
        "trio-sentinel import {master} {leader} --abort")
    DETACH = (
        "If {leader} is permanently lost, make its replica the master",
        "redis-cli -h {host} -p {port} REPLICAOF NO ONE")


class _Words(enum.Enum):
    def __call__(self, **fields: object) -> str:
        """The words, with these fields."""
        return str(self.value).format_map(fields)


class Caution(_Words):
    """A warning about a configuration or a plan. It has no code, and its next step is a part of the sentence."""

    # ---- `check`
    QUORUM_ABOVE_LIMIT = "{master}: a quorum of {quorum} is never reached: at most {limit} sentinels watch a master"
    QUORUM_ABOVE_KNOWN = (
        "{master}: a quorum of {quorum} cannot be reached, because only {known} sentinels are known, this one "
        "included; set it to {majority}, or start more sentinels")
    DURABLE_UNKNOWN = "durable mode is set for {master}, but no master of that name is monitored"
    DURABLE_TOO_FEW = (
        "{master}: durable mode requires {needed} replicas and only {known} are known, so the master refuses writes; "
        "add replicas, or lower the number")
    DURABLE_NO_SPARE = (
        "{master}: durable mode requires all {known} known replicas, so losing any server stops writes; add a replica")
    HOST_AFTER_WITH_WAIT = (
        "with host_after, a short network outage causes a failover, which then waits 4 s for the fence; set "
        "wait_for_fence = false in [detect], or remove host_after")
    RELAY_UNKNOWN = "relay.ports lists {master}, but no master of that name is monitored"
    RELAY_MISSING = (
        "{master} is durable, but no relay is set for {server}, so the discovery port does not report that server; "
        "add the port of 'serve --relay-port', which is not the server's own, to relay.ports")
    RELAY_NOT_DURABLE = (
        "{master}: the discovery port reports a relay, but without durable mode a failover can still lose writes; "
        "enable durable mode, or set its entry in relay.ports to 0")
    RELAY_SHARED = "{master}: servers on one host need different ports for their relays; list them in relay.addresses"
    DISCOVERY_PEER = (
        "the discovery port does not list the sentinel {peer}, which uses other ports than this one; add its "
        "discovery port to relay.addresses")
    SECONDS_MEANT = "{master}: {setting} is {ms} milliseconds; {meant} was probably meant"
    PORT_ZERO = "{master}: the sentinel cannot connect to port 0"
    NAME_UNRESOLVED = "{master}: DNS lookup failed for {host}; the sentinel will retry"
    LOOPBACK = (
        "{master}: {host} is a loopback address, so sentinels on other hosts can never agree with this one; use an "
        "address that all hosts can reach, unless everything runs on this one")
    ANNOUNCE_IP = (
        "other sentinels cannot reach this one at 'sentinel announce-ip {host}': {fault}; use the IP address that the "
        "others reach, or set 'sentinel resolve-hostnames yes' on all")
    NO_TLS_PORT = (
        "'tls-replication yes' makes the other sentinels use TLS on port {port}, which is a plaintext port: add a "
        "'tls-port' line")

    # ---- `simulate`
    ONE_SENTINEL = "one sentinel: while it is down, no failover is possible; run three"
    TWO_SENTINELS = (
        "two sentinels: a leader needs 2 votes of 2, so while either is down, no failover is possible; run three")
    EVEN_SENTINELS = (
        "an even number of sentinels: {count} tolerate the loss of {spare}, as {fewer} do, and when a partition cuts "
        "them into equal halves, neither half can elect a leader")
    QUORUM_TOO_HIGH = (
        "quorum {quorum} with {sentinels}: they can never agree that the master is down, so no failover is possible")
    QUORUM_ABOVE_MAJORITY = (
        "quorum {quorum} is more than a majority of {count}: {spare} of them may be missing, where a quorum of "
        "{majority} would allow {most_spare}")
    QUORUM_ONE = (
        "quorum 1: a single sentinel with a bad connection can have a healthy master replaced; with a quorum of "
        "{majority}, that many sentinels must see the master as down")
    NO_REPLICA = "no replica: there is nothing to promote"
    ONE_REPLICA = "one replica: after a failover there is none left until the old master is back"
    NO_MIN_REPLICAS = (
        "min-replicas-to-write is not set on the servers (if it is, add --min-replicas N): a partitioned master keeps "
        "accepting writes, and all of them are lost when it is replaced")
    MIN_REPLICAS_TOO_HIGH = "min-replicas-to-write {wanted} with {replicas}: no write is ever accepted"
    MIN_REPLICAS_ALL = (
        "min-replicas-to-write {wanted} with {replicas}: when any replica is down, no write is accepted, and after a "
        "failover none until the old master is back")
    PARALLEL_SYNCS = (
        "parallel-syncs {syncs}: after a failover all {others} other replicas may be loading the new master's data at "
        "once, and none of them answers until that is done")
    SENTINELS_IN_ONE_ZONE = "all sentinels are in zone {zone}: when it is lost, no failover is possible"
    ZONE_HAS_THE_VOTES = (
        "without zone {zone} {are_sentinels} left, and a leader needs {votes}: when that zone is lost, no failover is "
        "possible")
    SERVERS_IN_ONE_ZONE = "all servers are in zone {zone}: when it is lost, there is nothing to promote"
    ZONE_HAS_THE_REPLICAS = (
        "without zone {zone} {are_servers} left, a master with {replicas}: with min-replicas-to-write {wanted} it "
        "accepts no writes until that zone is back")
    ZONE_WRITES_ALONE = (
        "zone {zone} has the master and {replicas}, enough for min-replicas-to-write {wanted}: when that zone is "
        "partitioned, the old master keeps accepting writes, and all of them are lost when it is replaced")
    DOWN_AFTER_WITHIN_LATENCY = (
        "down-after-milliseconds {ms} is within two round trips ({trips_ms} ms): healthy servers will be marked as "
        "down")
    DOWN_AFTER_SHORT = (
        "down-after-milliseconds {ms}: one slow answer (during a fork, a command on a big key, a pause of the machine) "
        "causes a failover")
    DOWN_AFTER_LONG = "down-after-milliseconds {ms}: a failover starts only {seconds} s after the master fails"
    TIMEOUT_WITHIN_LATENCY = (
        "failover-timeout {ms} is within two round trips ({trips_ms} ms): a promotion can be aborted before its "
        "answer arrives, which costs a retry")
    TIMEOUT_SHORT = (
        "failover-timeout {ms} is short compared with down-after-milliseconds {down_after_ms}: a promotion that takes "
        "a little longer is aborted")


class Phrase(_Words):
    """Words that fill a field of a row above."""

    THE_MASTER = "The master"
    BYTES_OF_WRITES = "{size} of writes"
    SINCE_MARKER = "the writes since the last position marker"
    LAST_SECOND = "the last second on {servers}"
    THE_SERVER = "The server at {address}"
    THIS_MACHINE = "this machine"
    NONE = "none"
    OTHER_VALUE = "{name} is {its}, not {wanted}"
    AND_MORE = "{listed} and {count} more"
    DOWN_FOR = "{address} for {since}"
    SAYS_UP = "{address} sees it as up"
    NO_OPINION = "{address} has not answered for {since}"
    REPLICA_ANNOUNCE_IP = "replica-announce-ip of that replica"
    SENTINEL_ANNOUNCE_IP = "sentinel announce-ip in its file"
    PAIR = "{one} and {other}"
    QUORUM_OF = "{quorum} for {sentinels}"
    MASTER_OF = "{address} for the sentinel {sentinels}"
    NO_REPLICAS = "no replicas"
    LOADING_LEFT = "{step} (loading needs about {left} more)"

    # ---- Why an address cannot be used
    NO_MACHINE = "it is a wildcard address"
    EMPTY_HOST = "it is empty"
    SPACE_IN_HOST = "it contains whitespace"
    VARIABLE_IN_HOST = "it contains an unexpanded variable"
    PORT_IN_HOST = "it contains a port, which is a separate setting"
    NO_HOST = "it is neither an IP address nor a host name"
    NAMES_OFF = "it is a host name, and resolve-hostnames is off"


ERROR_HINTS: Final = {
    "MISCONF": "It cannot save its data: free space on its disk, and check its log",
    "DENIED": "Set a password on it, or set protected-mode no",
    "ERR max number of clients": "Raise its maxclients, or disconnect some clients",
    "LOADING": "Wait: it has restarted and is loading its data",
    "BUSY": "A long-running script blocks it. SCRIPT KILL stops the script, if it has not written anything",
    "MASTERDOWN": "It has lost its master and rejects commands until it reconnects (replica-serve-stale-data no)",
    "TLS: ": "Both sides need TLS and valid certificates. To check them: trio-sentinel doctor FILE",
    "": "Check the server's log. The network is working",
}
"""The next step for a server that answers with an error that begins so, instead of the one for a silent server."""
