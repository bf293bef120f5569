"""What the tests of ``trio-sentinel import`` share."""

import redis

from tests.lab.harness.lab import MASTER, Kind, Lab, Monitor, Sentinel
from tests.lab.harness.servers import DataServer
from trio_sentinel.cli import main


def deployment(lab: Lab, durable: int = 0) -> tuple[DataServer, DataServer, Sentinel]:
    master = lab.server()
    (replica,) = lab.replicas_of(master, 100)
    sentinel = lab.sentinel(Kind.OURS, Monitor(master.port, quorum=1), start=False)
    sentinel.conf_path.with_name("sentinel.toml").write_text(f"[durable]\n{MASTER} = {durable}\n")
    lab.start(sentinel)
    lab.wait_acquainted([sentinel], replicas=1)
    return master, replica, sentinel


def words(old: DataServer, sentinel: Sentinel, *options: str) -> list[str]:
    return ["import", MASTER, f"127.0.0.1:{old.port}", f":{sentinel.port}", "--profile", "none", *options]


def run(old: DataServer, sentinel: Sentinel, *options: str) -> int:
    return main(words(old, sentinel, *options))


def writable(*servers: DataServer) -> list[DataServer]:
    """Those that accept a write command. It changes no data."""

    def accepts(server: DataServer) -> bool:
        try:
            server.ask("DEL", "no-such-key")
        except redis.ResponseError:
            return False
        return True

    return [*filter(accepts, servers)]
