"""Renders the HAProxy configuration for clients without Sentinel support (docs/load-balancing.md).

``init`` uses it, and the examples in docs/deploy are its output. It needs HAProxy 2.6 or later.
"""

from __future__ import annotations

import base64
import hashlib
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from trio_sentinel.model.structs import hiding
from trio_sentinel.model.values import Address, is_ip

HTTP_PORT: Final = 8080
CHECK_PORT: Final = 8099
"""HAProxy sends its own health checks to this loopback port, and passes them on to a sentinel."""
NOTICE_S: Final = 0.1
"""For ``[balancers] notice``: a held check is answered immediately, and the next one begins 10 ms after the last."""
HOLD_S: Final = 30
PERMISSIONS: Final = "-@all +sentinel|get-master-addr-by-name"
MAX_CLIENTS: Final = 9500
"""On all ports of one proxy. A server accepts 10,000 by default, and needs some for its replicas and the sentinels."""
_LIMIT_CLIENTS: Final = """\
    tcp-request connection track-sc2 int(0) table clients
    tcp-request connection reject if { sc2_conn_cur,sub(proc.max_clients) gt 0 }"""
_WAIT_BRIEFLY: Final = """\
    # In a switchover no server is up for a moment. A new connection waits for that to pass.
    tcp-request inspect-delay 250ms
    tcp-request content accept if { nbsrv gt 0 } || WAIT_END
    # While the master is dead, a new connection waits up to 5 s for its successor.
    timeout connect 100ms
    retries 50"""
_HOLD: Final = f"""\
    # A new connection waits up to {HOLD_S} s for a master. HAProxy would close it if no server were up, so it keeps
    # retrying a port on which nothing listens.
    server no-master 127.0.0.1:1 backup
    timeout connect 100ms
    retries {10 * HOLD_S}"""
_NAME: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]*")


class Service(Struct, frozen=True, kw_only=True):
    """One master behind HAProxy."""

    name: str
    servers: Sequence[Address]
    """The master and its replicas, written as the sentinels report them."""
    sentinels: Sequence[Address]
    """Their HTTP ports; for `render_polling`, their RESP ports. List the proxy's own host first."""
    write_port: int = 6379
    read_port: int = 6380
    bind: str = ""
    """The IP address for both ports. Empty: all addresses."""
    user: str = "haproxy"
    password: str | None = None
    """For the HTTP port, which requires one from other hosts: see `sentinel_user`."""
    ca_file: str | None = None
    """Set it if the HTTP port uses TLS. TLS between clients and servers is passed through, and needs no setting."""
    cert_file: str | None = None
    """A client certificate and its key, in one PEM file."""
    holds_connections: bool = False
    """While the proxy knows no master, new connections wait up to `HOLD_S` for one, instead of being closed."""
    relay_port: int | None = None
    """The port of ``serve --relay-port`` on the servers' hosts. The write port then points to the master's relay."""
    relay_grace_s: int = 0
    """With a relay: how long its clients stay connected while no sentinel has a majority, as in a network stall."""

    __repr__ = hiding("password")


def sentinel_user(password: str, user: str = "haproxy") -> str:
    """The line of sentinel.conf, or of an ACL file, that lets HAProxy run its checks and nothing else."""
    return f"user {user} on #{hashlib.sha256(password.encode()).hexdigest()} {PERMISSIONS}"


def render_haproxy(services: Sequence[Service], *, check_port: int = CHECK_PORT) -> str:
    """A complete haproxy.cfg whose health checks are long polls of the sentinels' HTTP port.

    Raises:
        ValueError: a name, an address or a port cannot be used; the message says which.
    """
    _validate(services, check_port)
    parts = [_common(services)]
    for number, service in enumerate(services):
        parts += [_client_ports(service, number, check_port), _sentinels(service, number)]
    return "\n".join([*parts, _check_relay(services, check_port)])


def render_polling(service: Service, *, check_port: int = CHECK_PORT) -> str:
    """A complete haproxy.cfg that polls servers and sentinels over RESP, without TLS or passwords. It reacts more
    slowly, but needs no HTTP port, and so works with Redis Sentinel. Raises ValueError like `render_haproxy`."""
    _validate([service], check_port)
    if service.password or service.ca_file:
        raise ValueError("Passwords and TLS need the checks over HTTP")
    servers = _lines(f"server server{n} {one}" for n, one in enumerate(service.servers, 1))
    sentinels = _lines(f"server sentinel{n} {one}" for n, one in enumerate(service.sentinels, 1))
    votes = "".join(
        rf"""
backend votes_for_server{n}
    option tcp-check
    tcp-check send SENTINEL\ GET-MASTER-ADDR-BY-NAME\ {service.name}\r\n
    tcp-check expect min-recv 1 string \n{one.host}\r\n${len(str(one.port))}\r\n{one.port}\r
{sentinels}
"""
        for n, one in enumerate(service.servers, 1)
    )
    checks = "    timeout check 1s\n    default-server check inter 500ms fall 2 rise 1\n"
    return rf"""{_common([service], checks)}
frontend master
    bind {Address(service.bind, service.write_port)}
{_LIMIT_CLIENTS}
    # After a start or reload all servers count as up until they are checked, so the first clients wait two seconds.
    acl checked date(0,ms),sub(proc.started) gt 2000
    acl one_master nbsrv(master_server) eq 1
    tcp-request inspect-delay 2s
    tcp-request content reject if checked !one_master
    tcp-request content accept if checked || WAIT_END one_master
    tcp-request content reject
    default_backend master_server

frontend replicas
    bind {Address(service.bind, service.read_port)}
{_LIMIT_CLIENTS}
    tcp-request inspect-delay 2s
    tcp-request content accept if {{ date(0,ms),sub(proc.started) gt 2000 }} || WAIT_END
    default_backend replica_servers

backend master_server
    option tcp-check
    tcp-check connect
    # With passwords, add:   tcp-check send AUTH\ user\ password\r\n
    #                        tcp-check expect string +OK
    # The QUIT ends the reply, so that HAProxy need not wait for more.
    tcp-check send INFO\ replication\r\nQUIT\r\n
    tcp-check expect string role:master
    tcp-check connect addr 127.0.0.1 port {check_port}
    tcp-check send-lf "HEAD /votes_for_%[srv_name] HTTP/1.0\r\n\r\n"
    tcp-check expect string " 200 "
    default-server inter 250ms on-marked-down shutdown-sessions
{servers}

backend replica_servers
    balance leastconn
    option tcp-check
    tcp-check connect
    tcp-check send INFO\ replication\r\nQUIT\r\n
    # Also while there is no master. Not during a full resynchronisation: the replica has no data then, or stale data.
    tcp-check expect rstring role:slave[^@]*master_sync_in_progress:0
    tcp-check connect addr 127.0.0.1 port {check_port}
    tcp-check send "HEAD /sentinels HTTP/1.0\r\n\r\n"
    tcp-check expect string " 200 "
    default-server on-marked-down shutdown-sessions
{servers}

# Tells the checks above whether a majority of the sentinels is up in the backend that the path names.
frontend majority
    mode http
    timeout client 5s
    bind 127.0.0.1:{check_port}
    http-request return status 200 if {{ path,field(2,/),nbsrv ge {len(service.sentinels) // 2 + 1} }}
    http-request return status 503

# In these backends a sentinel is up while it reports that server as the master. Write the address as the sentinels
# return it. If they need a password, add the two AUTH lines to each backend.{votes}
backend sentinels
    option tcp-check
    tcp-check send PING\r\n
    tcp-check expect string +PONG
{sentinels}
"""


def _common(services: Sequence[Service], more_defaults: str = "") -> str:
    """Everything before the first frontend."""
    hosts = {one.host for service in services for one in (*service.servers, *service.sentinels)}
    # HAProxy's own resolver would ignore /etc/hosts and search domains, and close all connections when DNS is down.
    lookup = "" if all(map(is_ip, hosts)) else "    default-server init-addr libc,none\n"
    # Each server has two checks, and each of them may overlap with the next one.
    reserve = 100 + 4 * sum(len(service.servers) for service in services)
    return f"""\
global
    # Keep maxconn {reserve} above max_clients: health checks count against it, and a failed one closes all connections.
    maxconn {MAX_CLIENTS + reserve}
    set-var proc.max_clients int({MAX_CLIENTS})
    # After a reload the old process runs no checks, so it would never close its connections to a former master.
    hard-stop-after 5s
    max-spread-checks 1
    set-var proc.started date(0,ms)

defaults
    mode tcp
    timeout connect 1s
    option redispatch 1
    # Idle subscribers stay connected; keepalives find dead peers.
    timeout client 24d
    timeout server 24d
    option tcpka
{lookup}{more_defaults}
# Counts the clients on all ports.
backend clients
    stick-table type integer size 1 store conn_cur
"""


def _client_ports(service: Service, number: int, check_port: int) -> str:
    name, count = service.name, len(service.servers)

    def gate(role: str) -> str:
        return f"""\
    acl checked str(/masters/{name}/{role}),table_http_req_cnt(checked_servers) ge {count}
    acl checked date(0,ms),sub(proc.started) gt 5000
    tcp-request inspect-delay 500ms
    tcp-request content accept if checked || WAIT_END checked
    tcp-request content reject"""

    def servers(query: str, port: int | None = None) -> str:
        timeout_s = 4 + (service.relay_grace_s if port else 0)
        return f"""\
    option httpchk
    http-check send meth HEAD uri-lf /masters/{name}/{query}address=%[srv_name] ver HTTP/1.1 hdr Host localhost
    http-check send-state
    http-check expect status 200
    timeout check {timeout_s}s
    default-server check addr 127.0.0.1 port {check_port} inter 10ms fall 1 rise 1 on-marked-down shutdown-sessions
{_lines(f"server {one.host}:{one.port} {Address(one.host, port or one.port)}" for one in service.servers)}"""

    fallback, direct = "master", ""
    if service.relay_port is not None:
        names = [(f"{one.host}:{one.port}", one) for one in service.servers]
        fallback = "direct"
        direct = f"""
# The master without its relay, which answers no reads while it has no replicas.
backend {name}.direct
{_WAIT_BRIEFLY}
    use-server %[var(proc.master{number})] if TRUE
    default-server on-marked-down shutdown-sessions
{_lines(f"server {server} {one} track {name}.master/{server}" for server, one in names)}
"""

    return f"""\
frontend {name}.write
    bind {Address(service.bind, service.write_port)}
{_LIMIT_CLIENTS}
    # After a start or reload HAProxy counts unchecked servers as up. Clients wait until all {count} are checked.
{gate("primary")}
    default_backend {name}.master

frontend {name}.read
    bind {Address(service.bind, service.read_port)}
{_LIMIT_CLIENTS}
{gate("replica")}
    use_backend {name}.replicas if {{ nbsrv({name}.replicas) gt 0 }}
    use_backend {name}.{fallback} if {{ str(/masters/{name}/primary),table_http_req_cnt(checked_servers) ge {count} }}

# A server's name is its address as the sentinels report it, because the check sends that name.
backend {name}.master
{_HOLD if service.holds_connections else _WAIT_BRIEFLY}
    option abortonclose
    # During a switch two servers are up for a moment. The one that was confirmed last is the master.
    use-server %[var(proc.master{number})] if TRUE
{servers("primary?", service.relay_port)}
{direct}
backend {name}.replicas
    balance leastconn
{servers("replica?lag=10MB&")}
"""


def _sentinels(service: Service, number: int) -> str:
    first = number % len(service.sentinels)  # each master starts with another one, which spreads the load
    ordered = [*service.sentinels[first:], *service.sentinels[:first]]
    login = header = tls = grace = ""
    if service.relay_port is not None and service.relay_grace_s:
        grace = f"""\
    # Closing a connection drops the replies that the relay holds, and a replaced master's relay confirms nothing. So
    # the master passes its check for another {service.relay_grace_s} s while no sentinel can answer.
    acl is_master var(txn.server),strcmp(proc.master{number}) eq 0
    acl is_recent date,sub(proc.confirmed{number}) le {service.relay_grace_s}
    http-response set-var(proc.confirmed{number}) date if is_master {{ status 200 }}
    http-after-response set-status 200 if is_master is_recent {{ status ge 500 }}
"""
    if service.password is not None:
        token = base64.b64encode(f"{service.user}:{service.password}".encode()).decode()
        value = f'"Basic {token}"'
        login = f"""\
    # Both Authorization headers: printf '{service.user}:PASSWORD' | base64
    http-request set-header Authorization {value}
"""
        header = f" hdr Authorization {value}"
    if service.ca_file is not None:
        tls = f" ssl verify required ca-file {_quoted(service.ca_file)}"
        tls += "" if service.cert_file is None else f" crt {_quoted(service.cert_file)}"
    return f"""\
# The first sentinel that has a majority answers the checks. If it fails, or loses its majority, the next one does.
backend {service.name}.sentinels
    mode http
    balance first
    http-reuse always
    timeout connect 500ms
    timeout server 2s
    timeout check 2s
    retries {len(ordered) - 1 or 1}
    retry-on conn-failure empty-response response-timeout 503
    http-request set-var(txn.server) url_param(address) if {{ path_end /primary }}
    http-response set-var(proc.master{number}) var(txn.server) if {{ status 200 }} {{ var(txn.server) -m found }}
{grace}{login}    option httpchk
    http-check send meth HEAD uri /masters/{service.name}/majority{header}
    default-server check inter 1s fastinter 250ms fall 2 rise 1{tls}
    # With TLS, these versions would require the name in the Host header, localhost, in each sentinel's certificate.
    .if version_atleast(3.3)
    default-server no-sni-auto
    .endif
{_lines(f"server sentinel{n} {one}" for n, one in enumerate(ordered, 1))}
"""


def _check_relay(services: Sequence[Service], check_port: int) -> str:
    no_majority = " ".join(f"{{ nbsrv({one.name}.sentinels) eq 0 }}" for one in services)
    return f"""\
# All role checks pass through here. A sentinel holds a check until the role changes, or for a second.
frontend role_checks
    mode http
    bind 127.0.0.1:{check_port}
    timeout client 5s
    # For keepalived: 200 while this proxy reaches a sentinel that has a majority.
    monitor-uri /ready
    monitor fail if {no_majority}
    # The first check of a server is answered immediately. When the second one arrives, its result is in effect.
    stick-table type string len 512 size 10k store http_req_cnt
    http-request track-sc0 url
    http-request track-sc1 path table checked_servers if {{ sc0_http_req_cnt eq 2 }}
    http-request set-query %[query]&wait=%[sc0_http_req_cnt,sub(1),bool]
    # Without a sentinel, checks fail. They are repeated less often from then on.
    timeout tarpit 200ms
    http-request set-var-fmt(txn.sentinels) %[path,field(3,/)].sentinels
    acl was_down req.fhdr(x-haproxy-server-state) -m beg DOWN
    http-request tarpit deny_status 503 if was_down {{ var(txn.sentinels),nbsrv eq 0 }}
    use_backend %[var(txn.sentinels)]

backend checked_servers
    stick-table type string len 512 size 10k store http_req_cnt
"""


def _validate(services: Sequence[Service], check_port: int) -> None:
    if not services:
        raise ValueError("HAProxy needs at least one master")
    for service in services:
        hosts = [one.host for one in (*service.servers, *service.sentinels) if not is_ip(one.host)]
        for word in (service.name, service.user, *hosts):
            if not _NAME.fullmatch(word):
                raise ValueError(f"HAProxy cannot use the name {word!r}: use only letters, digits, '_', '.' and '-'")
        if not (service.servers and service.sentinels):
            raise ValueError(f"{service.name} needs at least one server and one sentinel")
        if service.bind and not is_ip(service.bind):
            raise ValueError(f"HAProxy needs an IP address to listen on, not {service.bind!r}")
        if service.cert_file is not None and service.ca_file is None:
            raise ValueError("A client certificate for HAProxy also needs a CA file")
        if service.relay_port is not None and not 0 < service.relay_port < 65536:
            raise ValueError(f"{service.relay_port} is not a valid port")
        _refuse_repeats("server", service.servers)
    _refuse_repeats("master", (one.name for one in services))
    ports = [("127.0.0.1", check_port)]
    ports += [(one.bind, port) for one in services for port in (one.write_port, one.read_port)]
    for at, (host, port) in enumerate(ports):
        if not 0 < port < 65536:
            raise ValueError(f"{port} is not a valid port")
        if any(port == taken and (host == other or not host or not other) for other, taken in ports[:at]):
            raise ValueError(f"HAProxy would listen on port {port} twice: give each master two ports of its own")


def _refuse_repeats(kind: str, values: Iterable[object]) -> None:
    for value, count in Counter(values).items():
        if count > 1:
            raise ValueError(f"The {kind} {value} is listed twice")


def _quoted(path: str) -> str:
    if "'" in path or not path.isprintable():
        raise ValueError(f"HAProxy cannot use the path {path!r}")
    return f"'{path}'"


def _lines(lines: Iterable[str]) -> str:
    return "\n".join(f"    {line}" for line in lines)
