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
_CANNOT_LOG_IN: Final = "The sentinel {sentinel} cannot log in at {places}. Others can"
_ACL: Final = "On that server: ACL SETUSER {user} {rights}, then ACL SAVE or CONFIG REWRITE"
_RIGHTS: Final = ". docs/security.md lists all rights that are needed"
_EXPLAIN: Final = ". For details: SENTINEL EXPLAIN {explain}"
_REPAIR: Final = "Repair one of the replicas"
_NETWORK: Final = "Look at the server and at the network between"
_REPLICA_LOG: Final = "Look at its log: it needs the right masterauth, and a way to the master"
_SECRET: Final = "Give all of them the same secret. trio-sentinel check FILE shows its fingerprint, on each machine"
_THEY_RUN: Final = "It runs: look at the network between these machines, and for a firewall"
_ANNOUNCE: Final = "Let it announce an address that all machines reach: "
_LOOPBACK: Final = "It is announced as {address}, which means this machine here and another one elsewhere"
_LOWER: Final = ": SENTINEL SET {master} quorum {majority}"
_FIND_DOWN: Final = "{agreed} of {voters} sentinels find the master down"
_COPIED: Final = (
    "One sentinel.conf was copied after its first start. Stop one, remove its line sentinel myid, start it again")
_GIVE_PASSWORD: Final = "Give it with --password-file FILE or in {variable}; with ACL users also --user NAME"
_ALIVE: Final = ", and the master is alive: it only refuses the password of this sentinel"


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
        "The configuration cannot be saved, so this Sentinel gives no votes and starts no failover: {cause}",
        "Make the configuration file and its directory writable, and free space on the disk")
    CANNOT_SAVE = ("disk/command", "This sentinel cannot save its state")
    DISK_SILENT = ("disk-silent",
        "The disk does not answer, so this Sentinel gives no votes and starts no failover",
        "Look at the disk or the file server that has the configuration file")
    REPLACED = ("replaced",
        "The configuration file was replaced outside of this container, where only the old one is seen. The next start "
        "finds the new one, without the votes and servers that are saved here",
        "Stop this Sentinel before its file is changed, or keep the state elsewhere with --state-dir")
    TILT = ("tilt",
        "The clock jumped or the process stood still, so nothing is decided for a while (TILT)",
        "If this comes again, look at the time service, at suspended machines and at the load")
    DESCRIPTORS = ("descriptors",
        "No file descriptor is free, so no connection or file can be opened: {detail}",
        "Raise the limit of open files (ulimit -n, LimitNOFILE), or lower maxclients")
    SCRIPT = ("script",
        "The script {detail} is missing or not executable, so nobody is told of a failover by it",
        "Restore the script, or set another one with SENTINEL SET")
    SERVICE = ("service",
        "Kubernetes may lead clients to another server than the master. {detail}",
        "If this lasts, look whether the API server answers, and at the rights of this Sentinel there")
    OPTIONAL_SERVICE = ("optional-service",
        "An optional service failed and is being restarted: {detail}",
        "Failovers are not affected. The log has the traceback: please report it as a bug")

    # ---- What servers and sentinels answer, and where they are
    WRONG_PASSWORD = ("wrong-password", "{who} refuses the login of this Sentinel: {error}", "Set the right password")
    PASSWORD_MISSING = ("password-missing", "{who} refuses the login of this Sentinel: {error}", "Set the password")
    NOT_PERMITTED = ("not-permitted",
        "{who} refuses a command of this Sentinel: {error}",
        "Give the user this right with ACL SETUSER there" + _RIGHTS)
    RIGHT_MISSING = ("not-permitted/known", "{who} refuses a command of this Sentinel: {error}", _ACL + _RIGHTS)
    FAILOVER_NOT_PERMITTED = ("not-permitted/failover",
        "{who} would refuse the orders of a failover: the user {user} may not run {commands}", _ACL + _RIGHTS)
    COMMAND_MISSING = ("command-missing",
        "{who} does not know a command that a failover needs: {error}",
        "If it was renamed there, tell how: SENTINEL SET {master} rename-command CONFIG newname")
    FAILOVER_MISSING = ("command-missing/failover",
        "{who} does not know FAILOVER, which only a coordinated failover needs",
        "A plain failover works without it: SENTINEL FAILOVER {master}")
    NO_HANDOVER = ("command-missing/switchover",
        "{version} does not support switchovers: it has no FAILOVER command",
        "Stop the writers, wait until the replica has caught up, then run SENTINEL FAILOVER {master}")
    UNCONNECTED = ("unconnected",
        "There is no connection to it", "Look whether the process runs, and whether a firewall lies between")
    NAME_SHARED = ("unconnected/name", "There is no connection to it: its name has led to {twin}")
    TURNED_AWAY = ("unconnected/error", "{who} turns this Sentinel away: {error}")
    NAME_UNRESOLVED = ("name-unresolved",
        "The name {host} has no address", "Repair the name service, or use an IP address")
    NAME_LOST = ("name-unresolved/lost", "The name {host} has no address any more. This Sentinel still uses {ip}")
    FOREIGN_LOOPBACK = ("foreign-loopback",
        "{address} is another machine for sentinel {sentinel}",
        _ANNOUNCE + "monitor the master under another one, on all sentinels")
    REPLICA_ON_LOOPBACK = ("foreign-loopback/replica", _LOOPBACK, _ANNOUNCE + "replica-announce-ip there")
    SENTINEL_ON_LOOPBACK = ("foreign-loopback/sentinel", _LOOPBACK, _ANNOUNCE + "sentinel announce-ip in its file")
    UNUSABLE_ADDRESS = ("unusable-address",
        "The master lists a replica at {host}, which cannot be used: {fault}", "")
    UNUSABLE_SENTINEL = ("unusable-address/sentinel",
        "Sentinel {id} says that it is at {host}, which cannot be used: {fault}")

    # ---- Whether enough sentinels can agree and vote
    NO_MAJORITY = ("no-majority",
        "{usable} of {voters} sentinels can vote, and {needed} must",
        "Start the missing sentinels, or repair the network: this side may be the one that is cut off")
    VOTERS_UNABLE = ("no-majority/unable",
        "{usable} of {voters} sentinels can vote, and {needed} must. These have problems: {unable}",
        "Look below at what they say of themselves")
    TOO_FEW_TO_MOVE = ("no-majority/switchover",
        "{usable} of {voters} sentinels are reachable, and a switchover needs {needed} votes")
    TOO_FEW_TO_FORGET = ("no-majority/forget",
        "Only {usable} of {voters} sentinels are up here, and this side may be the one that is cut off",
        "If the others are powered off and stay so, add --fenced (docs/zones.md)")
    IN_MINORITY = ("no-majority/command",
        "This sentinel is in a minority: it reaches {usable} of {voters} sentinels, including itself. No answer from "
        "{sentinels}",
        "Send the command to another sentinel, or bring the missing ones back")
    NO_QUORUM = ("no-quorum",
        "{usable} of {voters} sentinels could agree, and the quorum is {quorum}", "Start the missing sentinels")
    QUORUM_TOO_HIGH = ("quorum-too-high",
        "The quorum is {quorum}, and only {voters} sentinels are known",
        "Start the other sentinels. If they run, check the address of the master there and here")
    ALONE = ("quorum-too-high/alone", "The quorum is {quorum}, and only 1 sentinel is known")
    NO_SPARE_SENTINEL = ("no-spare-sentinel",
        "{usable} of {voters} sentinels can vote. If one fails, no failover is possible",
        "Put the one in order that cannot vote")
    NO_SPARE_LEFT = ("no-spare-sentinel/left",
        "{usable} of {voters} sentinels can vote. If one more fails, no failover is possible")
    SENTINEL_DOWN = ("sentinel-down",
        "It is down: no good answer for {silent}", "Start it again, or repair the network to it")
    SENTINEL_UNPROVEN = ("sentinel-unproven",
        "It has not proven that it has our secret, so nothing that it says counts",
        "Give it the secret of the others: [peers] in its sentinel.toml. Start it if it is down")
    PROOF_REFUSED = ("sentinel-unproven/refused", "{who} does not prove itself: {error}")
    COPIED_ID = ("copied-id",
        "The sentinels at {here} and {address} have the same id: together they have one vote",
        "If it is one sentinel with two addresses, set its announce-ip. If a file was copied: stop the copy, remove "
        "the line `sentinel myid` there, and start it again")
    TWO_ADDRESSES = ("copied-id/peer", "Its hellos come from two addresses in turn: two sentinels have this id")
    OTHER_MASTER = ("other-master",
        "It names {named} as the master, and this sentinel {address}",
        "If this lasts, compare SENTINEL MASTER {master} on both, and monitor it anew on the wrong one")

    # ---- The master
    MASTER_SILENT = ("master-silent", "The master has not answered for {since}", _NETWORK)
    MASTER_ERROR = ("master-silent/error", "The master has answered with an error for {since}: {error}")
    CANNOT_HAND_OVER = ("master-silent/switchover", "The master does not answer, so it cannot hand over")
    MASTER_GONE = ("master-gone",
        "The process of the master is gone: connections have been refused for {since}",
        "Start it again. If a replica has taken its place, it follows that one")
    MASTER_IS_REPLICA = ("master-is-replica", "The master has said for {since} that it is a replica", "")
    MIGRATING = ("master-is-replica/migration",
        "The master replicates from {leader}, which is not monitored. It accepts no writes",
        "In a migration, cut over with REPLICAOF NO ONE on the master. Otherwise monitor that address instead")
    MASTER_REBOOTED = ("master-rebooted",
        "The master was started again {since} ago and does not answer yet", "It may still load its data")
    MASTER_LOST_DATA = ("master-lost-data",
        "The master has restarted, and cannot prove that it has a replica's writes",
        "A replica takes over. To restore a backup on purpose, pause failovers before you restart the master: "
        "trio-sentinel pause {master} --for 1h")
    WRITERS_PAUSED = ("writers-paused",
        "The master answers, but has held its writers back for {since} (CLIENT PAUSE)",
        "If nobody is at work there, end it: CLIENT UNPAUSE, on the master")
    FOREIGN_MASTER = ("foreign-master",
        "Another server has been at the address of the master for {since}",
        "Find out who was given the address of the master. A replica takes its place meanwhile")
    NOT_AGREED = ("not-agreed",
        _FIND_DOWN + ", and the quorum is {quorum}",
        "If the others reach the master, look at the network of this machine")
    NEVER_REACHED = ("not-agreed/unreached",
        _FIND_DOWN + ", and {needed} must, because this one has not reached it yet")
    TOO_FEW_TO_RESCUE = ("not-agreed/rescue", _FIND_DOWN + ", and {needed} must")

    # ---- When a failover may begin
    PAUSED = ("paused",
        "Automatic failovers are paused for another {left}, {origin}",
        "When the work is done: trio-sentinel resume {name}")
    AWAITS_DATA = ("awaits-data",
        "{address} may have more data than any replica that could be promoted now. The failover waits {left} for it",
        "Start that server. To fail over now and risk data loss: SENTINEL FAILOVER {master}")
    RECENT_ATTEMPT = ("recent-attempt",
        "The last attempt was {ago} ago, and another one would lead to nothing now. It is tried again in {left}, and "
        "at once when that has changed",
        "Fix the other problems in this list")
    VOTED_FOR_ANOTHER = ("voted-for-another",
        "Sentinel {sentinel} got the vote {ago} ago. If nothing comes of it, this one may begin in {left}",
        "Nothing to do: if that sentinel fails, another one takes over")
    STUCK_LEADER = ("stuck-leader",
        "Sentinel {sentinel} still leads the last failover, and gives no vote. It is made to end it in {left}",
        "If its vote is needed and you cannot wait: SENTINEL FAILOVER {master}, at another sentinel")
    STUCK_LEADER_OVERDUE = ("stuck-leader/overdue",
        "Sentinel {sentinel} still leads the last failover, and gives no vote. It is made to end it as soon as a "
        "majority is heard")
    ITS_TURN = ("its-turn",
        "This sentinel begins in {left}, unless another one begins before",
        "Nothing to do: sentinels begin one after the other, so that they do not split the votes")
    OTHER_ELECTIONS = ("other-elections",
        "Elections for other masters are decided first, for {left} at most",
        "Nothing to do: the elections that run are decided first")
    NO_MORE_EPOCHS = ("no-more-epochs",
        "The epoch is the highest possible one, so no sentinel can be elected any more",
        "Somebody sent this epoch. Stop all sentinels, and lower the epochs in their files")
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
        "No replica of the master is known", "Start a replica: REPLICAOF with the address of the master")
    NO_GOOD_REPLICA = ("no-good-replica", "0 of {count} replicas could be promoted. {refused}", _REPAIR)
    NONE_TAKES_OVER = ("no-good-replica/switchover", "No replica could take over. {refused}", _REPAIR + _EXPLAIN)
    NONE_TO_TAKE_OVER = ("no-good-replica/none", "No replica of the master is known", _REPAIR + _EXPLAIN)
    NONE_TO_RESCUE = ("no-good-replica/rescue", "No replica is reachable, loaded and not drained", _REPAIR + _EXPLAIN)
    REPLICA_DOWN = ("replica-down", "It is down: no good answer for {silent}", _NETWORK)
    REPLICA_SILENT = ("replica-silent",
        "Its last good answer to PING came {ago} ago, the limit is {limit}",
        "Look at the load of the server and at the network between")
    DRAINED = ("drained",
        "It is about to stop: drained {origin}",
        "No action is needed if it restarts soon. To cancel the drain: trio-sentinel return {machine}")
    PRIORITY_ZERO = ("priority-zero",
        "Its replica-priority is 0, so it is never promoted",
        "If it may become a master: CONFIG SET replica-priority 100, there")
    INFO_TOO_OLD = ("info-too-old",
        "Its last INFO came {ago} ago, the limit is {limit}", "Look whether the server answers INFO, and at its load")
    NO_INFO_YET = ("info-too-old/none", "It has not answered INFO yet")
    DATA_NOT_REPORTED = ("info-too-old/data", "It has not told yet which data it has loaded")
    NO_INFO_SINCE_DOWN = ("info-too-old/since-down", "It has not answered INFO since the master went down")
    CUT_OFF = ("cut-off", "The master has written for {since} without it, the limit is {limit}", _REPLICA_LOG)
    OUT_OF_SYNC = ("cut-off/behind", "It is out of sync: the master went on without it")
    LOADING = ("loading", "It is loading its data", "Wait: it can be promoted as soon as it has loaded its data")
    MASTER_LOADING = ("loading/master",
        "The master is loading its data. Nobody can read or write before that is done",
        "Wait: no promotable replica is in sync. To risk data loss instead: SENTINEL FAILOVER {master}")
    NO_DATA = ("no-data",
        "It has no data: its first copy is not complete",
        "Wait until its first copy is complete. If the master is lost for good and this server must replace it, empty "
        "as it is: SENTINEL FAILOVER {master}")
    SAYS_MASTER = ("says-master",
        "It says that it is a master",
        "It will be ordered to follow the master soon. If not: REPLICAOF with the address of the master")
    SECOND_MASTER = ("says-master/second", "{address} is a master, too, by its own word: what is written there is lost")
    MASTER_AGAIN = ("says-master/same",
        "This address leads to the master itself, which has the same run ID",
        "Usually a proxy or NAT hides the address of a replica. "
        "Set replica-announce-ip on every server (and replica-announce-port, if ports are mapped). Then, on each "
        "sentinel: SENTINEL RESET {master}")
    FOREIGN_SERVER = ("foreign-server",
        "{who} does not belong to this master, and is left alone: {evidence}",
        "Nothing to do if it is somebody else's: it gets no order. If it is yours, and its data may be deleted: "
        "redis-cli -h {host} -p {port} REPLICAOF {master_host} {master_port}")
    MASTER_ALIVE = ("master-alive",
        "It is not in sync" + _ALIVE, "Give the sentinels the master's password: " + _AUTH_PASS)
    SYNC_UNKNOWN = ("master-alive/unknown", "It is not known whether it is in sync" + _ALIVE)
    MASTER_REJECTS = ("master-alive/connection",
        "It is not known to be in sync, and the master is alive: it only rejects this sentinel's connections ({error})",
        "Check the master's log, certificates and maxclients")
    LINK_DOWN = ("link-down", "It has had no link to the master for {since}", _REPLICA_LOG)
    NEVER_LINKED = ("link-down/never", "It has never had a link to the master")
    SYNCING = ("link-down/syncing",
        "It is copying the master's data (full resynchronisation)", "Wait until the copy is complete")
    FOLLOWS_ANOTHER = ("follows-another",
        "It follows {leader}, not the master", "It will be ordered to follow the master after failover-timeout")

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
        "Nothing to do: it copies the data of the master as soon as it follows it")
    OLDER_DATA = ("older-data",
        "Its data is older than that of the chosen one",
        "Nothing to do: it gets the newer data as soon as it follows the master")
    UNKNOWN_DATA = ("unknown-data",
        "Its position is unknown: nothing connects its data with the master's",
        "If it may have data that no other server has, copy its files before it resynchronises")
    INCOMPARABLE = ("unknown-data/tie", "It is unknown whether it has more or less than the chosen one")
    PROMOTION_FAILED = ("promotion-failed",
        "Its promotion failed a moment ago",
        "Look at its log, and whether it answers; it is tried again after the others")
    NEVER_SYNCED = ("never-synced",
        "It has not synchronised with the master since it was started",
        "Look at its log, and wait until its first synchronisation is complete")
    OTHER_ZONE = ("other-zone",
        "The chosen replica is in the master's zone, {zone}, and this one is not",
        "To promote it anyway: trio-sentinel switchover {master} --to {address}")
    ZONE_EXCLUDED = ("zone-excluded",
        "It is in the excluded zone {zone}",
        "To move the master there: trio-sentinel switchover {master} --zone {zone}")
    LOWER_PRIORITY = ("lower-priority",
        "Its replica-priority is {priority}, and that of the chosen one {best}: the lowest comes first",
        "If it should come first, give it the lowest replica-priority above 0")
    RUNS_LONGER = ("runs-longer",
        "Of those that can take over at once, the chosen one was started last",
        "Nothing to do: name a replica if you want another one")
    LESS_DATA = ("less-data",
        "Its replication offset is {offset}, and that of the chosen one {best}",
        "Nothing to do: the replica with the newest data is chosen")
    LACKS_CONFIRMED = ("less-data/confirmed", "It may lack confirmed writes")
    EMPTY = ("less-data/empty", "It has no data: its first copy is not complete")
    NO_RUN_ID = ("no-run-id", "Its run id is not known yet", "Nothing to do: its first INFO is still missing")
    HIGHER_RUN_ID = ("higher-run-id",
        "It is as good as the chosen one, whose run id comes first in the alphabet",
        "Nothing to do: both are equally good")

    # ---- Durable mode
    MISSING_REPLICA = ("missing-replica",
        "Confirmed writes may be only on {servers}: {needed} servers with intact data must answer, and {count} can",
        "Start or reconnect {servers}. To fail over now and accept data loss: trio-sentinel rescue {master}")
    DIVERGED = ("diverged",
        "The data of {servers} has diverged or cannot be compared, and each may have confirmed writes",
        "Back up each of them. Then, to continue with the most advanced one: trio-sentinel rescue {master}")
    UNPROMOTABLE = ("unpromotable",
        "Only {servers} is known to have every confirmed write, and it may not be promoted",
        "See why with trio-sentinel explain {master}. To override replica-priority 0: trio-sentinel rescue {master}")
    UNSETTLED = ("unsettled",
        "The master has restarted, or a failover has left servers detached",
        "An election compares all servers and chooses the master. No action is needed")
    NOT_WRITABLE = ("not-writable",
        "The master refuses writes: it has {count} of the {needed} replicas that durable mode requires",
        "Start or reconnect a replica. To accept unconfirmed writes meanwhile: trio-sentinel pause {master}, then "
        "CONFIG SET min-replicas-to-write 0 on the master")
    NO_SPARE_REPLICA = ("no-spare-replica",
        "The master has only as many replicas as durable mode requires ({needed}). Losing any server stops writes",
        "Add a replica, or repair one that is down")
    NO_FENCE = ("no-fence",
        "The sentinels cannot fence {address}, so a split brain is possible: {error}",
        "On that server: ACL SETUSER {user} +config|get +config|set +config|rewrite, then ACL SAVE or CONFIG REWRITE")
    FENCE_NOT_SAVED = ("no-fence/file",
        "{address} cannot save its fence, so a restart can lose confirmed writes: {error}",
        "Make its configuration file and that directory writable, and allow CONFIG REWRITE")
    FENCE_DISPUTED = ("no-fence/changed",
        "Something keeps setting min-replicas-to-write to {value} on {address}, and this sentinel requires {needed}",
        "Remove the setting from your configuration management, and check the [durable] table of each sentinel")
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
    NOT_DOWN_YET = ("not-needed/replica", "The master says that it is a replica, and does not count as down yet")
    CAN_CHOOSE = ("not-needed/choice", "The sentinels can choose a replica by themselves")
    ONLY_DATA = ("not-needed/data", "No replica has data, but the server at {address}, which was made a replica, has")

    # ---- What a running failover waits for
    AWAITS_VOTES = ("awaits-votes",
        "{votes} of {needed} votes came in {since}, for epoch {epoch}",
        "If this takes long, look whether the other sentinels are up and can save")
    AWAITS_SAVE = ("awaits-votes/save", "Its own vote must be saved before others are asked for theirs")
    AWAITS_INFO = ("awaits-info", "The newest INFO is missing of {replicas}", "Nothing to do: it takes 300 ms at most")
    AWAITS_PROMOTION = ("awaits-promotion",
        "{address} was ordered {since} ago to become the master, and does not say so yet",
        "If this takes long, look at the log of the chosen replica")
    AWAITS_CANDIDATE = ("awaits-promotion/unsent",
        "{address} is chosen, and gets its order when it is connected and has all data")
    AWAITS_REPLICAS = ("awaits-replicas",
        "{address} is the master. Not following it yet: {replicas}",
        "Nothing to do: clients use the new master. parallel-syncs says how many follow at a time")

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
    ACTIVE_DRAIN = ("drained/listed",
        "{override}, until {until}, set {origin}",
        "It ends when a server there restarts, or with: trio-sentinel return {name}")

    # ---- What `status` and `explain` find by comparing the sentinels
    QUORUMS_DIFFER = ("quorums-differ",
        "The sentinels have different quorums: {quorums}",
        "Set the same one on all: SENTINEL SET {master} quorum NUMBER")
    CUT_LINK = ("cut-link",
        "The sentinel {sentinel} does not reach {places}. Others do", "If this lasts, look for a firewall between them")
    HOSTS_PARTITIONED = ("cut-link/hosts",
        "{one} and {other} do not reach each other. Others reach both", "Look at the network between these machines")
    REACHES_NOBODY = ("reaches-nobody",
        "The sentinel {sentinel} reaches nobody, neither servers nor sentinels, and can be reached itself",
        "Look at its log, and at the lines about TLS and bind in its file: trio-sentinel doctor FILE, there")
    DOES_NOT_WATCH = ("does-not-watch",
        "does not watch this master",
        "Give it the lines of {master}, or make the others forget it: SENTINEL RESET {master}")
    NAMES_ANOTHER = ("other-master/asked",
        "names {named} as the master, not {address}",
        "After a failover this lasts some seconds. If it stays so, not all sentinels reach the same servers")
    UNKNOWN_MASTER = ("unknown-master",
        "This sentinel does not watch a master named {master}", "trio-sentinel status shows which it watches")
    NOT_ASKED = ("unproven",
        "It has not proven that it is one of your sentinels, so it was told no password",
        "If it is one of yours, name its address in the command, too")

    # ---- What `doctor` finds at servers
    SERVER_READY = ("server", "Master: no problems found", "")
    REPLICA_READY = ("server/replica", "Replica: no problems found")
    STILL_LOADING = ("loading/doctor",
        "It is loading its data, so not everything could be tried", "Wait until it is done, and ask again")
    RIGHTS_MISSING = ("not-permitted/doctor",
        "The sentinel may not use {commands}, which a failover needs",
        "Give its user these rights: ACL SETUSER {user} {rights}")
    COMMAND_REFUSED = ("command-missing/doctor",
        "{command} is refused, which a failover needs: {error}",
        "If the command has another name there, say so: sentinel rename-command {master} {name} NEW-NAME")
    ANSWERS_BADLY = ("answers-badly", "It answers {command} with an error: {error}", "")
    NO_CONFIG_GET = ("no-config-get",
        "Not checked: masterauth, min-replicas-to-write and persistence, because CONFIG GET is denied",
        "Allow it with ACL SETUSER {user} +config|get, or pass --server-user and --server-password-file")
    NO_SWITCHOVER = ("not-permitted/switchover",
        "A switchover would fail: the user {user} may not run {commands}", _ACL)
    NO_SALVAGE = ("not-permitted/salvage", "Salvage would fail: the user {user} may not run {commands}", _ACL)
    UNLINKED = ("link-down/doctor",
        "It has no connection to its master, so its data are old",
        "Its own log says why. Often masterauth there is missing or wrong")
    NO_MASTER = ("no-master", "None of its servers says that it is a master", "Is the address right?")
    MONITORS_REPLICA = ("master-is-replica/doctor",
        "{address} is monitored as the master, and it is a replica",
        "A new sentinel needs the master: sentinel monitor {master} {host} {port} QUORUM")
    TWO_MASTERS = ("two-masters",
        "{addresses} both say that they are the master",
        "A running sentinel makes the old one a replica, and the writes that it took alone are lost. It leaves alone "
        "what belongs to another deployment")
    NOTHING_TO_PROMOTE = ("no-replica/doctor",
        "The master has no replica, so there is nothing to fail over to", "Start a replica of it")
    ALL_PRIORITY_ZERO = ("priority-zero/doctor",
        "No replica may become the master: replica-priority is 0 on all of them",
        "On one of them at least: CONFIG SET replica-priority 100, and CONFIG REWRITE")
    WRITES_STOP = ("writes-stop",
        "min-replicas-to-write is {least}; after a failover {left} would be left, and it would refuse all writes",
        "Lower it, or add a replica")
    NO_PERSISTENCE = ("no-persistence",
        "The master writes nothing to its disk. If it restarts before a failover, it is empty, and its replicas may "
        "copy that before a sentinel can stop them",
        "Set appendonly yes or save there, or start it with trio-sentinel serve")
    NO_SYNC_DELAY = ("no-sync-delay",
        "A full resynchronisation starts without delay on {addresses}. If the master restarts with older data, its "
        "replicas can copy that before a sentinel has promoted one of them",
        "Set repl-diskless-sync yes and repl-diskless-sync-delay 5, or start the servers with trio-sentinel serve")
    MASTERAUTH = ("masterauth",
        "It has a wrong masterauth or masteruser: {addresses} would refuse it as a replica",
        "Set masterauth there to the password of the servers, also on the master: after a failover it is a replica")
    NO_MASTERAUTH = ("masterauth/missing", "It has no masterauth: {addresses} would refuse it as a replica")

    # ---- What `doctor` finds at sentinels
    SAME_ID = ("copied-id/doctor", "{addresses} have the same id {id}...", _COPIED)
    ID_IN_USE = ("copied-id/file", "{addresses} runs with the id that is in this file", _COPIED)
    OTHER_SECRET = ("unproven/doctor",
        "It does not prove that it has the secret of this file, so it was told no password",
        "Is it one of yours? Then give it the same secret, or name its address in 'admit'")
    NOT_RUNNING = ("not-running", "The sentinel of this file does not run now", "")
    PEER_REACHED = ("peer-reached", "Reached in both directions", "")
    REACHED_FROM_HERE = ("peer-reached/from-here", "Reached from here")
    NO_ANSWER = ("no-answer", "This sentinel does not tell which others watch {master}: {error}", "")
    NOT_KNOWN = ("not-known",
        "It does not know the sentinel of this file, which runs",
        "Sentinels find each other through the master: does each of them reach the same one?")
    NOT_REACHED = ("not-reached",
        "It does not reach the sentinel of this file at {host}:{port}",
        "Open that port for it, or announce another address: sentinel announce-ip, sentinel announce-port")
    SAVE = ("save", "A save takes {ms} ms, and each vote waits for one", "")
    SLOW_SAVE = ("slow-save",
        "A save takes {ms} ms, and each vote waits for one",
        "Put the file on a faster disk, or keep the state there: --state-dir DIR")

    # ---- Why a command cannot reach a sentinel
    TIMEOUT = ("timeout",
        "No answer within {seconds} s",
        "Look whether the machine is up, whether a firewall lets this one through, and whether both speak TLS. "
        "--timeout S waits longer")
    LOCAL_TIMEOUT = ("timeout/local",
        "No answer within {seconds} s",
        "Its process hangs or is stopped. Another sentinel can be asked by its address. --timeout S waits longer")
    REFUSED = ("refused",
        "Connection refused",
        "It does not run, or has another port. Another sentinel can be asked by its address: HOST:PORT")
    ERROR_REPLY = ("refused/error", "{error}", "")
    NOT_SAVED = ("refused/disk", "{error}", "Free space on its disk, or name another sentinel: HOST:PORT")
    NO_NAME = ("no-name",
        "This host name has no address", "Check the spelling, or use the IP address. To name a master: --master NAME")
    NETWORK = ("network", "{error}", "")
    CONNECTION_LOST = ("network/lost", "The connection was lost")
    CLOSED = ("closed",
        "The connection was closed without an answer",
        "If this is a tls-port, add --tls. Too many clients at the sentinel are another possible cause")
    CLOSED_WITH_ERROR = ("closed/error", "It answers: {error}", "")
    TLS = ("tls",
        "No TLS connection: {error}",
        "Is it a tls-port? If not, leave --tls out. If it asks for a certificate, add --cert and --key")
    CERTIFICATE = ("certificate", "Its certificate is refused: {error}", "Name its authority with --cacert FILE")
    CERTIFICATE_EXPIRED = ("certificate/expired",
        "Its certificate is refused: {error}", "Renew it there, or set the clock of this machine right")
    OUR_CERTIFICATE = ("certificate/ours",
        "It refuses our certificate: {error}", "Renew our certificate, or name another one with --cert and --key")
    PROTECTED = ("protected",
        "It answers only its own machine (protected-mode)", "Set a password there, or the line protected-mode no")
    NO_SENTINEL = ("no-sentinel",
        "This is a server and no sentinel", "Sentinels have a port of their own, mostly 26379")
    MAYBE_TARGET = ("no-sentinel/switchover", "This host has a replica of {master}. Nothing was changed")
    NOT_RESP = ("no-sentinel/protocol",
        "This is no answer of a sentinel", "Is this the port of another program? If it is a tls-port, add --tls")
    CLIENT_NEEDS_PASSWORD = ("password-missing/client", "A password is needed", _GIVE_PASSWORD)
    CLIENT_WRONG_PASSWORD = ("wrong-password/client", "The user name or password is wrong", _GIVE_PASSWORD)
    CLIENT_NOT_PERMITTED = ("not-permitted/client",
        "{error}", "Log in as another user (--user NAME), or give this one the right with ACL SETUSER")
    CLIENT_TURNED_AWAY = ("unconnected/client", "It turns us away: {error}")
    REFUSED_LOGIN = ("refused-login", "{error}", "")
    REFUSED_COMMAND = ("refused-command", "{error}", "")

    # ---- Why a command is not carried out, or not by all sentinels
    LOST = ("lost", "The connection was lost before the sentinel reported the result", "")
    NO_HISTORY = ("no-history",
        "It keeps no history",
        "redis-sentinel and valkey-sentinel write only logs. trio-sentinel events --follow shows what they publish")
    STOCK = ("stock",
        "This sentinel is not trio-sentinel, or is older",
        "Name one that runs trio-sentinel: HOST:PORT. The votes of the others count as well")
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
        "{master} refuses the login of this Sentinel, so it counts as down and may be replaced although it works: "
        "{error}",)
    LOCKED_OUT = (
        "The master has always refused the login of this Sentinel, which knows neither replicas nor other sentinels",)
    NEXT_LOGIN = ("{who} would refuse a new login of this Sentinel, which is still logged in from before: {error}",)
    MAY_TAKE_WRITES = (
        "{address} refuses the login of this Sentinel. If it was the master before, it may still take writes, and "
        "they are lost",)

    # ---- Addresses
    SET_ADDRESS = ("{text}", "Set {setting} to the IP address that the others reach")
    RESOLVE_NAMES = ("{text}",
        "Let all sentinels resolve names (sentinel resolve-hostnames yes), or set {setting} to the IP address that the "
        "others reach")

    # ---- Instances that are down
    WITH_ERROR = ("{text}. It answers with an error: {error}",)
    COUNTS_AS_DOWN = ("{text}. It counts as down",)
    DOWN_SOON = ("{text}. It counts as down after {limit}",)
    FORGOTTEN_LATER = ("{text}. {successor} came in its place, so it is forgotten in {left}", "")
    FORGOTTEN_SOON = ("{text}. {successor} came in its place, so it is forgotten soon", "")
    HELLOS_COME = ("{text}, but its hellos still come", _THEY_RUN)
    FORGET = ("{text}", "{hint}. If it is gone for good: trio-sentinel forget {master} {id}")

    # ---- Votes
    DOWN = ("{text}. Down: {down}",)
    UNPROVEN = ("{text}. Without a proof of our secret: {unproven}",)
    OPINIONS = ("{text}. {opinions}",)
    COMPARE_SECRETS = ("{text}", _SECRET)
    THEY_RUN = ("{text}", _THEY_RUN)
    START_THEM = ("{text}", "Start those that are down, or repair the network to them")
    RUN_THREE = ("{text}", "Run at least three sentinels, on three machines")
    LOWER_QUORUM = ("{text}", "Lower the quorum on all" + _LOWER)
    OR_LOWER_QUORUM = ("{text}", "{hint}, or lower the quorum on all" + _LOWER)
    ELSE_LOWER_QUORUM = ("{text}", "{hint}. If there are no others, lower the quorum on all" + _LOWER)

    # ---- The master and its replicas
    FOLLOWS_LEADER = ("{text}",
        "Do not make it a master beside {leader}, which it follows. The sentinels will agree on one of them")
    HAS_ONLY_DATA = ("{text}", "Wait: only this server has data, so the sentinels make it the master again")
    WILL_BE_REPLACED = ("{text}", "Wait: the sentinels choose a new master")
    LEADER_GONE = ("{text}", "If {leader}, for which it waits, is gone for good: REPLICAOF NO ONE, there")
    REPLICA_TAKES_OVER = ("{text}",
        "An in-sync replica takes over after down-after-milliseconds, unless failovers are paused")
    RESUME_NOW = ("{text}", "To have it replaced now: trio-sentinel resume {name}")
    MONITOR_ANEW = ("{text}",
        "If the master is lost: REPLICAOF NO ONE at the best replica. On each sentinel SENTINEL REMOVE {master}, and "
        "SENTINEL MONITOR {master} with its address")
    ALL_REPLICAS = ("All servers are replicas, and nobody is the master. {text}",)
    RESCUE = ("{text}",
        "Repair a replica, or promote the one with the best data: trio-sentinel rescue --plan {master}")
    END_DRAIN = ("{text}", "To make a drained replica eligible again: trio-sentinel return {machine}")
    SEE_EXPLAIN = ("{text}", "{hint}" + _EXPLAIN)
    CANNOT_TAKE_OVER = ("{address} cannot take over: {text}",)
    VERSION_IS_CAUSE = ("{text}", "The likely cause is its version: upgrade it (docs/upgrades.md)")
    KNOWN_MACHINES = ("{text}", "Known are {known}")

    # ---- Comparing the sentinels
    ONE_LACKS_AUTH_PASS = (_CANNOT_LOG_IN,
        "{hint}: redis-cli -h {host} -p {port} " + _AUTH_PASS + " (and auth-user, with ACL users)")
    ONE_LACKS_SENTINEL_PASS = (_CANNOT_LOG_IN, "{hint}: redis-cli -h {host} -p {port} " + _SENTINEL_PASS)
    AT = ("{address}: {text}",)
    ONLY_FOR_ONE = ("{text}. The sentinel {sentinel} says so, and others reach it",)
    WITH_TLS_ERROR = ("{text}. It meets an error of {error}",)
    REACHED_ELSEWHERE = ("{text}", "Others reach it: look at the network between")
    NOT_REACHED_FROM_HERE = ("{text}. Others reach it", "Look at the network between this machine and that one")
    ASK_THERE = ("{text}", "What to do: trio-sentinel explain MASTER {sentinel}")
    WATCHES = ("{text}", "It watches {masters}")
    WATCHES_NONE = ("{text}", "It watches none. SENTINEL MONITOR adds one")

    # ---- Commands
    USE_TO = ("{text}", "To make it the master: trio-sentinel switchover {master} --to {address}")
    OR_SENTINEL = ("{text}", "{hint}. To send the command to the sentinel on that host, add its port: {sentinel}")
    RECORDED = ("{text}. The command is recorded here, and reaches the others when they are back",)
    STOP_STOCK = ("{text}", "Stop them during the maintenance, or replace them with trio-sentinel")

    # ---- A connection of `doctor` has failed
    SECOND_LOGIN = ("The second login failed: {text}", "Check --server-user and its password")
    OR_SECOND_LOGIN = ("{text}", "{hint}, or pass --server-user and --server-password-file")
    IS_THE_MASTER = ("{text}. This is the master",)
    AUTH_PASS_IN_FILE = ("{text}",
        "Set the right one: sentinel auth-pass {master} PASSWORD (and auth-user, with ACL users)")
    SERVER_REFUSES = ("{text}",
        "Is the server running, and does it listen on this address? See bind and protected-mode there")
    OWN_HANGS = ("The sentinel of this file listens and does not answer: {text}",
        "Its process hangs or is stopped: look at its log and at the load of this machine, then restart it")
    OWN_REFUSES = ("A sentinel listens at the port of this file and refuses the login: {text}",
        "Other sentinels log in there with the same words: sentinel sentinel-user, sentinel-pass, or requirepass")
    PEER_NOT_REACHED = ("This sentinel is not reached from here: {text}",)
    PEER_TLS = ("{text}",
        "With 'tls-replication yes' sentinels speak TLS with each other: all need that line, and a tls-port")
    PEER_PASSWORD = ("{text}",
        "All sentinels need the same requirepass, or sentinel sentinel-pass with the password of the others")


class Step(enum.Enum):
    """What ends an outage (``outage.py``): a row is a sentence, and the shell command that follows it."""

    def __init__(self, text: str, command: str = "") -> None:
        self.text, self.command = text, command

    WAIT = ("No action is needed: the sentinels are replacing the master",)
    WAIT_FOR_LOAD = ("Wait until the master has loaded its data",)
    CHECK_NETWORK = (
        "Other sentinels have not marked the master as down. If clients cannot write, check the network to {address}",)
    RESUME = ("End the pause", "trio-sentinel resume {master}")
    RESUME_ALL = ("End the pause of all masters", "trio-sentinel resume --all")
    RETURN = ("End the drain of {machine}, so that its replica can be promoted", "trio-sentinel return {machine}")
    RESCUE = (
        "Promote the replica with the best data. This can lose writes: add --plan to see how many",
        "trio-sentinel rescue {master}")
    START_SENTINELS = (
        "Start the sentinels at {sentinels}. If they are running, this host is partitioned and they may have a "
        "master. On their hosts, with systemd",
        "systemctl start trio-sentinel")
    FIX_SENTINELS = ("Repair the sentinels that cannot vote: their problems are listed with them",)
    LOWER_QUORUM = (
        "Lower the quorum to a majority", "redis-cli -h {host} -p {port} SENTINEL SET {master} quorum {quorum}")
    SET_PASSWORD = (
        "The master rejects the sentinel's credentials. Set its password, on each sentinel",
        "redis-cli -h {host} -p {port} SENTINEL SET {master} auth-pass PASSWORD")
    START_MASTER = (
        "Start the master {address}, or repair the network to it. On its host, with systemd",
        "systemctl start {service}")
    REPAIR_MASTER = (
        "Check the log of the master {address}. To restart it on its host, with systemd",
        "systemctl restart {service}")
    START_REPLICA = ("Start the replica {address}. On its host, with systemd", "systemctl start {service}")
    START_WITNESS = (
        "Start {address}, which may have confirmed writes (if it is lost: trio-sentinel rescue {master}). On its host, "
        "with systemd",
        "systemctl start {service}")
    REPAIR_REPLICA = ("Reconnect a replica to the master. To see what is wrong", "trio-sentinel explain {master}")
    DETACH = (
        "If {leader} is gone for good, make its replica the master", "redis-cli -h {host} -p {port} REPLICAOF NO ONE")
    UNPAUSE = ("Unless a client has paused writes on purpose, resume them",
        "redis-cli -h {host} -p {port} CLIENT UNPAUSE")


class _Words(enum.Enum):
    def __call__(self, **fields: object) -> str:
        """The words, with these fields."""
        return str(self.value).format_map(fields)


class Caution(_Words):
    """A warning about a configuration or a plan. It has no code, and its next step is a part of the sentence."""

    # ---- `check`
    QUORUM_ABOVE_LIMIT = "{master}: a quorum of {quorum} is never reached: at most {limit} sentinels watch a master"
    QUORUM_ABOVE_KNOWN = (
        "{master}: a quorum of {quorum} is not reached, because only {known} sentinels are known, this one included; "
        "set it to {majority}, or start more sentinels")
    DURABLE_UNKNOWN = "durable mode is set for {master}, but no master of that name is monitored"
    DURABLE_TOO_FEW = (
        "{master}: durable mode requires {needed} replicas and only {known} are known, so the master refuses writes; "
        "add replicas, or lower the number")
    DURABLE_NO_SPARE = (
        "{master}: durable mode requires all {known} known replicas, so losing any server stops writes; add a replica")
    SECONDS_MEANT = "{master}: {setting} is {ms} milliseconds; {meant} was probably meant"
    PORT_ZERO = "{master}: port 0 is never connected to"
    NAME_UNRESOLVED = "{master}: the name {host} has no address now; the sentinel will ask for it again"
    LOOPBACK = (
        "{master}: {host} is another master for sentinels on other machines, so they never agree with this one; use an "
        "address that all machines reach, unless everything runs on this one")
    ANNOUNCE_IP = (
        "no other sentinel finds this one at 'sentinel announce-ip {host}': {fault}; write the IP address that the "
        "others reach, or 'sentinel resolve-hostnames yes' on all")
    NO_TLS_PORT = (
        "'tls-replication yes' makes the other sentinels speak TLS to port {port}, which has none: add a line "
        "'tls-port'")

    # ---- `simulate`
    ONE_SENTINEL = "one sentinel: while it is down, nobody replaces a dead master; run three"
    TWO_SENTINELS = (
        "two sentinels: a leader needs 2 votes of 2, so while either is down, nobody replaces a dead master; run three")
    EVEN_SENTINELS = (
        "an even number of sentinels: {count} tolerate the loss of {spare}, as {fewer} do, and when a partition cuts "
        "them into equal halves, neither half can elect a leader")
    QUORUM_TOO_HIGH = (
        "quorum {quorum} with {sentinels}: they can never agree that the master is down, so nobody will replace it")
    QUORUM_ABOVE_MAJORITY = (
        "quorum {quorum} is more than a majority of {count}: {spare} of them may be missing, where a quorum of "
        "{majority} would allow {most_spare}")
    QUORUM_ONE = (
        "quorum 1: a single sentinel with a bad connection can have a healthy master replaced; with a quorum of "
        "{majority}, that many sentinels must find the master down")
    NO_REPLICA = "no replica: there is nothing to promote"
    ONE_REPLICA = "one replica: after a failover there is none left until the old master is back"
    NO_MIN_REPLICAS = (
        "min-replicas-to-write is not set on the servers (if it is, add --min-replicas N): a master that is cut off "
        "keeps accepting writes, and all of them are lost when it is replaced")
    MIN_REPLICAS_TOO_HIGH = "min-replicas-to-write {wanted} with {replicas}: no write is ever accepted"
    MIN_REPLICAS_ALL = (
        "min-replicas-to-write {wanted} with {replicas}: when any replica is down, no write is accepted, and after a "
        "failover none until the old master is back")
    PARALLEL_SYNCS = (
        "parallel-syncs {syncs}: after a failover all {others} other replicas may be loading the new master's data at "
        "once, and none of them answers until that is done")
    SENTINELS_IN_ONE_ZONE = "all sentinels are in zone {zone}: when it is lost, nobody replaces a dead master"
    ZONE_HAS_THE_VOTES = (
        "without zone {zone} {are_sentinels} left, and a leader needs {votes}: when that zone is lost, nobody replaces "
        "a dead master")
    SERVERS_IN_ONE_ZONE = "all servers are in zone {zone}: when it is lost, there is nothing to promote"
    ZONE_HAS_THE_REPLICAS = (
        "without zone {zone} {are_servers} left, a master with {replicas}: with min-replicas-to-write {wanted} it "
        "accepts no writes until that zone is back")
    ZONE_WRITES_ALONE = (
        "zone {zone} has the master and {replicas}, enough for min-replicas-to-write {wanted}: when that zone is cut "
        "off, the old master keeps accepting writes, and all of them are lost when it is replaced")
    DOWN_AFTER_WITHIN_LATENCY = (
        "down-after-milliseconds {ms} is within two round trips ({trips_ms} ms): healthy servers will count as down")
    DOWN_AFTER_SHORT = (
        "down-after-milliseconds {ms}: one slow answer (during a fork, a command on a big key, a pause of the machine) "
        "causes a failover")
    DOWN_AFTER_LONG = "down-after-milliseconds {ms}: for {seconds} s after the master's death nobody replaces it"
    TIMEOUT_WITHIN_LATENCY = (
        "failover-timeout {ms} is within two round trips ({trips_ms} ms): elections and promotions are aborted before "
        "the answers arrive")
    TIMEOUT_SHORT = (
        "failover-timeout {ms} is short beside down-after-milliseconds {down_after_ms}: a promotion that takes a "
        "little longer is aborted")


class Phrase(_Words):
    """Words that fill a field of a row above."""

    THE_MASTER = "The master"
    THE_SERVER = "The server at {address}"
    THIS_MACHINE = "this machine"
    NONE = "none"
    AND_MORE = "{listed} and {count} more"
    DOWN_FOR = "{address} for {since}"
    SAYS_UP = "{address} says that it is up"
    NO_OPINION = "{address} has not answered for {since}"
    REPLICA_ANNOUNCE_IP = "replica-announce-ip of that replica"
    SENTINEL_ANNOUNCE_IP = "sentinel announce-ip in its file"
    QUORUM_OF = "{quorum} for {sentinels}"
    NO_REPLICAS = "no replicas"

    # ---- Why an address cannot be used
    NO_MACHINE = "it means no machine"
    EMPTY_HOST = "it is empty"
    SPACE_IN_HOST = "it has a space beside the address"
    VARIABLE_IN_HOST = "a variable was not filled in"
    PORT_IN_HOST = "it contains a port, which has a line of its own"
    NO_HOST = "it is neither an IP address nor a host name"
    NAMES_OFF = "it is a host name, and resolve-hostnames is off"


ERROR_HINTS: Final = {
    "MISCONF": "It cannot save its data: free space on its disk. Its log says more",
    "DENIED": "Set a password there, or the line protected-mode no",
    "ERR max number of clients": "Raise maxclients there, or end some of its clients",
    "LOADING": "Wait: it was started again, and loads its data",
    "BUSY": "A script runs there for too long. SCRIPT KILL ends it, if it has not written anything",
    "MASTERDOWN": "It has lost its master and answers nothing before it is back (replica-serve-stale-data no)",
    "TLS: ": "Both need TLS, and certificates that are valid now. trio-sentinel doctor FILE tries them",
    "": "Put the server in order: its log says more. The network works",
}
"""The next step for a server that answers with an error that begins so, instead of the one for a silent server."""
