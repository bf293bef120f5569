"""The ACL users, and the least permissions with which each can do its job. The rules for servers use only commands that
Redis 7.0 has, because a server refuses to start with an unknown one."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import Final

from trio_sentinel import haproxy
from trio_sentinel.wire import barrier, marker
from trio_sentinel.wire.operator.commands import OPERATOR_COMMANDS, WITH_ACTION
from trio_sentinel.wire.server_commands import HELLO_CHANNEL

APP, REPLICATION, SENTINEL, OPERATOR, MONITORING = "app", "replication", "sentinel", "operator", "monitoring"
HAPROXY: Final = "haproxy"
GROUP_USERS: Final = (SENTINEL, OPERATOR, MONITORING, HAPROXY)
"""These have one password in a group. All other users have one for each master."""
PEERS, AUTHORITY = "peers", "ca"
"""Secrets that are rotated by name, like the users' passwords."""
RESERVED: Final = frozenset({*GROUP_USERS, REPLICATION, PEERS, AUTHORITY, "default"})
LOGIN_RULES: Final = frozenset({"on", "off", "nopass", "reset", "resetpass"})


def _allow(commands: str, container: str = "") -> str:
    return " ".join(f"+{container}{command}" for command in commands.split())


_CONNECT: Final = _allow("ping hello client|setname")
_SUBSCRIBE: Final = _allow("subscribe psubscribe unsubscribe punsubscribe")

APP_ON_SERVERS: Final = "~* &* +@all -@dangerous +info +role +sort"
ON_SERVERS: Final = {
    # A replica, and `serve`, which uses the same credentials.
    REPLICATION: _allow("ping hello psync sync replconf info role replicaof client|pause") + f" {marker.SERVE_NEEDS}",
    SENTINEL: f"&{HELLO_CHANNEL} {_CONNECT} {marker.PERMISSIONS} "
    + _allow(
        "info role publish subscribe multi exec slaveof failover psync replconf script|kill acl|list "
        "config|rewrite config|get config|set client|kill client|list client|pause client|unpause"
    ),
    # FLUSHALL is for `import --replace`. With REPLICAOF, this user can erase the data anyway.
    OPERATOR: "+@admin +@connection "
    + _allow("info role dbsize memory|stats memory|doctor flushall script|kill function|kill"),
    MONITORING: f"{_CONNECT} " + _allow("info role client|list slowlog|len latency|latest latency|histogram"),
}
WITH_RELAY: Final = {REPLICATION: barrier.RELAY_NEEDS, SENTINEL: barrier.SENTINEL_NEEDS}
"""Further rules on servers that have a relay."""
DEFAULT_ON_SERVERS: Final = "user default off resetpass ~* &* +@all"
"""No client can log in as this user. It keeps its permissions because servers check them when they replay a transaction
from the append-only file, and skip it otherwise."""

_DISCOVER: Final = f"{_CONNECT} +client|setinfo +role " + _allow(
    "get-master-addr-by-name get-primary-addr-by-name master masters primary primaries replicas slaves sentinels myid",
    "sentinel|",
)
_QUERIES: Final = " ".join(name for name in OPERATOR_COMMANDS if name not in WITH_ACTION)
_OBSERVE: Final = f"&* {_DISCOVER} {_SUBSCRIBE} +info " + _allow(f"{_QUERIES} ckquorum", "sentinel|")

APP_ON_SENTINELS: Final = f"&* {_DISCOVER} {_SUBSCRIBE} +client|tracking"
"""rueidis enables client-side caching on every connection, and gives up if that is refused."""
ON_SENTINELS: Final = {
    REPLICATION: f"&+switch-master {_DISCOVER} +subscribe "
    + _allow("orders explain failover switchover drain return", "sentinel|"),
    # Other sentinels, and `doctor`, which uses the same credentials.
    SENTINEL: f"&{HELLO_CHANNEL} {_DISCOVER} +publish +info "
    + _allow(f"is-master-down-by-addr prove signed {_QUERIES}", "sentinel|"),
    OPERATOR: f"{_OBSERVE} " + _allow(f"{' '.join(WITH_ACTION)} failover reset set monitor remove", "sentinel|"),
    MONITORING: _OBSERVE,
    HAPROXY: haproxy.PERMISSIONS.removeprefix("-@all "),
}
DEFAULT_ON_SENTINELS: Final = "user default off resetpass -@all"


def user_line(name: str, passwords: Iterable[str], rules: str) -> str:
    """A line of an ACL file or of sentinel.conf. It has only the hashes of the passwords."""
    hashes = [f"#{hashlib.sha256(password.encode()).hexdigest()}" for password in passwords]
    return " ".join(["user", name, "on", *hashes, "resetchannels", "-@all", *rules.split()])
