"""The limits at which a server refuses something: ``maxclients``, ``maxmemory`` and the replicas' output buffer."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Final

from attrs import define

from trio_sentinel.model.values import Address
from trio_sentinel.wire import server_commands

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.network import Connection
    from trio_sentinel.sim.fast.server import FakeServer

MAXCLIENTS, MAXMEMORY = 10_000, 1 << 30
OUT_OF_MEMORY: Final = "OOM command not allowed when used memory > 'maxmemory'."


@define(eq=False)
class Limits:
    """Those of one server. A fault sets the first three."""

    at_maxclients: bool = False
    """An application leaks connections, and takes each slot that is freed. Open connections work. New ones of clients,
    sentinels and replicas get an error, and are closed."""
    above_maxmemory: bool = False
    """Under ``noeviction``. A master refuses writes, and up to Redis 7.2 all commands in a transaction. A replica
    ignores the limit."""
    output_buffer_writes: int | None = None
    """``client-output-buffer-limit replica``: a replica is disconnected when more writes wait for it. A real server
    uses the size of its backlog if that is larger."""
    refill_ms: int = 2000
    """How long the leak needs to take all slots again, after a restart or CLIENT KILL."""
    has_room_until_ms: int = 0
    rejected_connections: int = 0
    oom_errors: int = 0
    fence_errors: int = 0
    readonly_errors: int = 0
    full_syncs: int = 0
    syncs: int = 0

    def is_full(self, now_ms: int) -> bool:
        """Whether a new connection is refused."""
        return self.at_maxclients and now_ms >= self.has_room_until_ms

    def lose_clients(self, now_ms: int) -> None:
        """All connections of applications are closed."""
        self.has_room_until_ms = now_ms + self.refill_ms

    def restart(self, now_ms: int) -> None:
        """A new process has no clients, and has counted nothing."""
        self.lose_clients(now_ms)
        self.rejected_connections = self.oom_errors = self.fence_errors = self.readonly_errors = 0
        self.full_syncs = self.syncs = 0

    @property
    def are_reported(self) -> bool:
        """Whether INFO has `info_lines`. Most runs reach no limit, and need not parse them."""
        refusals = self.rejected_connections + self.oom_errors + self.readonly_errors
        return self.at_maxclients or self.above_maxmemory or refusals > 0


def info_lines(server: FakeServer) -> dict[str, list[str]]:
    """The lines about connections and memory, by their section of INFO."""
    limits = server.limits
    clients = MAXCLIENTS - len(server.feeds) if limits.is_full(server.world.now_ms) else 1
    used = MAXMEMORY + 1000 if limits.above_maxmemory else MAXMEMORY // 2
    errors = {"OOM": limits.oom_errors, "NOREPLICAS": limits.fence_errors, "READONLY": limits.readonly_errors}
    return {
        "Clients": [f"connected_clients:{clients}", f"maxclients:{MAXCLIENTS}"],
        "Memory": [f"used_memory:{used}", f"maxmemory:{MAXMEMORY}", "maxmemory_policy:noeviction"],
        "Stats": [f"rejected_connections:{limits.rejected_connections}"],
        "Errorstats": [f"errorstat_{name}:count={count}" for name, count in errors.items() if count],
    }


def info_text(server: FakeServer) -> bytes:
    """What the model parses only on demand (``model/records/profile.py``), as far as it concerns the limits."""
    if not server.limits.are_reported:
        return b""
    lines = (line for name, section in info_lines(server).items() for line in (f"# {name}", *section))
    return "\r\n".join((*lines, f"connected_slaves:{len(server.shown().replicas)}", "")).encode()


# ---------------------------------------------------------------- transactions above maxmemory


def commands_of(effect: Any) -> Iterator[list[str]]:
    """What the daemon sends for an effect if its transaction is refused, so that the simulation follows each change to
    that."""
    order = server_commands.ORDERS[type(effect)](effect, "", None)
    fallbacks = (one.commands for one in order.expected if isinstance(one, server_commands.Fallback))
    words = iter(b"".join((order.data, *fallbacks)).decode().split("\r\n")[:-1])
    for head in words:
        yield [(next(words), next(words))[1] for _ in range(int(head[1:]))]


def obey_above_maxmemory(server: FakeServer, connection: Connection, effect: Any) -> bool:
    """Run an effect command by command, on a master that refuses transactions. It no longer does once it is a replica.
    Returns False, and does nothing, if the effect has no transaction."""
    if connection.owner.kind != "ours":
        server.limits.oom_errors += 1
        return True  # stock sends nothing outside its transaction
    commands = list(commands_of(effect))
    if ["MULTI"] not in commands:
        return False
    is_refused = False
    for words in commands:
        if words in (["MULTI"], ["EXEC"]):
            is_refused = words == ["MULTI"] and server.refuses_transactions
        elif is_refused:
            server.limits.oom_errors += 1
        else:
            _run(server, connection, words)
    return True


def _run(server: FakeServer, connection: Connection, words: list[str]) -> None:
    match words:
        case ["SLAVEOF", host, port]:
            if not server.handing_over:
                server.obey_replicaof(None if host == "NO" else Address(host, int(port)))
        case ["CONFIG", "REWRITE"]:
            server.rewrite_config()
        case ["CONFIG", "SET", name, value]:
            server.configure({name: value})
        case ["CLIENT", "KILL", "TYPE", "normal"]:
            server.kill_clients(caller=connection)
        case ["CLIENT", "UNPAUSE"]:
            server.pause(0)
        case ["FAILOVER", "ABORT"]:
            server.end_handover()
        case _:
            assert words in (["INFO"], ["CLIENT", "KILL", "TYPE", "pubsub"]), f"not simulated: {words}"
