"""A Redis 7 server in memory, with what ``import`` uses: settings, a configuration file, permissions, replication."""

from __future__ import annotations

from bisect import bisect
from itertools import count
from typing import NamedTuple

from trio_sentinel.model.values import Address
from trio_sentinel.wire.replies import ErrorText

REQUIRED, MAX_LAG, TITLE = "min-replicas-to-write", "min-replicas-max-lag", "proc-title-template"
SETTINGS = {
    REQUIRED: "0",
    MAX_LAG: "10",
    TITLE: "{title}",
    "databases": "16",
    "timeout": "0",
    "masteruser": "",
    "replica-announce-port": "0",
    "tls-replication": "no",
    "tls-auth-clients": "yes",
    "tls-ca-cert-file": "",
    "tls-client-cert-file": "",
    "tls-client-key-file": "",
}
NO_ID = "0" * 40
_serials = count(1)


def _new_id():
    return f"{next(_serials):08x}" * 5


class Write(NamedTuple):
    """It creates one key, and takes one byte of the replication stream, so that an offset that is off by one shows."""

    at: float
    key: int


class Server:
    def __init__(self, host, clock, password, master=None):
        self.address, self.clock, self.login = Address(host, 6379), clock, ("default", password)
        self.file = SETTINGS | {"masterauth": password, "replicaof": master and master.address}
        self.errors = {}
        """The error for each command that begins with these words."""
        self.reports = {}
        """Fields of INFO that a test adds or replaces."""
        self.users, self.modules = ["user default on ~* &* +@all"], []
        self.stream, self.flushed, self.lag_s = [], 0, 0
        self.clients, self.replicas = [], []
        self.restart()

    def __repr__(self):
        return self.address.host

    # ------------------------------------------------------------ what tests do and see

    def stop(self):
        self.is_up = False
        self.clients.clear()

    def restart(self):
        self.clients.clear()
        self.settings = dict(self.file)
        self.master, self.calls = self.settings.pop("replicaof"), set()
        self.run_id, self.replid, self.replid2, self.fork = _new_id(), _new_id(), NO_ID, -1
        self.is_up, self.is_linked, self.is_cut = True, False, False

    def save(self):
        self.calls.add("config|rewrite")
        self.file = self.settings | {"replicaof": self.master}

    def promote(self):
        if self.master:
            self.master, self.is_linked = None, False
            self.replid, self.replid2, self.fork = _new_id(), self.replid, len(self.stream) + 1

    def cut_link(self):
        """Replication stops, while clients still reach it."""
        self.is_cut = True

    def deny(self, command):
        self.errors[command] = f"NOPERM this user has no permissions to run the '{command.lower()}' command"

    def flush(self):
        self.flushed = len(self.stream)

    def write(self):
        """Returns the keys that were acknowledged: one or none."""
        if not self.is_writable:
            return set()
        self.stream.append(write := Write(self.clock.current_time(), next(_serials)))
        return {write.key}

    @property
    def keys(self):
        return {one.key for one in self.stream[self.flushed :]}

    @property
    def is_fenced(self):
        return self.settings[MAX_LAG] != "0" and int(self.settings[REQUIRED]) > len(self.replicas)

    @property
    def is_writable(self):
        return self.is_up and not self.master and not self.is_fenced

    # ------------------------------------------------------------ the protocol

    def replicate(self, master):
        """Receive all that is older than the lag. Like a full resynchronisation, this erases any other data."""
        login = (self.settings["masteruser"] or "default", self.settings["masterauth"])
        is_offered = master and master.is_up and (master.is_linked or not master.master) and master.login == login
        self.is_linked = is_offered and self.is_up and not self.is_cut
        if self.is_linked:
            master.replicas.append(self)
            end = bisect(master.stream, (self.clock.current_time() - self.lag_s,)) if self.lag_s else None
            self.stream, self.flushed = master.stream[:end], master.flushed
            self.replid, self.replid2, self.fork = master.replid, master.replid2, master.fork

    def execute(self, client, words):
        for command, error in self.errors.items():
            if " ".join(words).startswith(command):
                return ErrorText(error)
        match words:
            case ["HELLO", "3", "AUTH", *login] | ["AUTH", *login]:
                client.is_authenticated = ("default", *login)[-2:] == self.login
                return "OK" if client.is_authenticated else ErrorText("WRONGPASS invalid username-password pair")
            case _ if not client.is_authenticated:
                return ErrorText("NOAUTH Authentication required.")
            case ["CONFIG", "GET", name]:
                return {name: self.settings[name]} if name in self.settings else {}
            case ["INFO"]:
                return self._info()
            case ["INFO", "commandstats"]:
                return "".join(f"cmdstat_{name}:calls=1\r\n" for name in self.calls)
            case ["CONFIG", "SET", *pairs] if pairs and {*pairs[::2]} <= self.settings.keys():
                self.settings.update(zip(pairs[::2], pairs[1::2], strict=True))
            case ["CONFIG", "SET", *_]:
                return ErrorText("ERR Unknown option or number of arguments for CONFIG SET")
            case ["CONFIG", "REWRITE"]:
                self.save()
            case ["REPLICAOF", *_] if self.reports.get("loading"):
                return ErrorText("LOADING Redis is loading the dataset in memory")
            case ["REPLICAOF", "NO", "ONE"]:
                self.promote()
            case ["REPLICAOF", host, port] if port.isdecimal():
                self.master = Address(host, int(port))
            case ["REPLICAOF", _, _]:
                return ErrorText("ERR Invalid master port")
            case ["PSYNC", _, _, "FAILOVER"]:
                return ErrorText("ERR PSYNC FAILOVER can't be sent to a master.")
            case ["FLUSHALL", "ASYNC"] if self.master:
                return ErrorText("READONLY You can't write against a read only replica.")
            case ["FLUSHALL", "ASYNC"]:
                self.flush()
            case ["CLIENT", "ID"]:
                return client.id
            case ["CLIENT", "SETNAME", name]:
                client.name = name
            case ["CLIENT", "LIST", "TYPE", "normal"]:
                return "".join(f"id={one.id} addr=laptop:5000 fd=8 name={one.name} age=0\n" for one in self.clients)
            case ["ACL", "LIST"]:
                return self.users
            case ["MODULE", "LIST"]:
                return [{"name": name, "ver": 1, "path": f"/{name}.so", "args": []} for name in self.modules]
            case _:
                assert words[0] in ("PING", "REPLCONF", "SUBSCRIBE"), f"The fake lacks {words}"
        return "OK"

    def _info(self):
        offset = len(self.stream)
        fields = {
            "redis_version": "7.0.15",
            "redis_mode": "standalone",
            "run_id": self.run_id,
            "maxmemory": 0,
            "maxmemory_policy": "noeviction",
            "rdb_changes_since_last_save": offset,
            "rdb_last_save_time": 1,
            "role": "slave" if self.master else "master",
            "master_replid": self.replid,
            "master_replid2": self.replid2,
            "master_repl_offset": offset,
            "second_repl_offset": self.fork,
            "db0": f"keys={offset - self.flushed},expires=0" if offset > self.flushed else None,
        }
        if self.master:
            fields |= {"master_host": self.master.host, "master_port": self.master.port, "slave_repl_offset": offset}
            fields["master_link_status"] = "up" if self.is_linked else "down"
        for number, one in enumerate(self.replicas):
            port = int(one.settings["replica-announce-port"]) or one.address.port
            fields[f"slave{number}"] = f"ip={one.address.host},port={port},state=online"
        lines = [f"{name}:{value}" for name, value in (fields | self.reports).items() if value is not None]
        modules = [f"module:name={name},ver=1" for name in self.modules]
        return "\r\n".join(["# Server", *lines, "# Modules", *modules, "", ""])
