"""The task tree that Trio reports for a running sentinel is the one drawn in docs/architecture.md."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from pathlib import Path

import trio
from msgspec.structs import replace
from trio.testing import MockClock, wait_all_tasks_blocked

from tests.unit.library.test_embedding import config
from tests.unit.runtime.links.test_link import HELLO
from trio_sentinel import Monitor, open_sentinel
from trio_sentinel.model import effects as fx
from trio_sentinel.model.state import Failover, FailoverMode, WaitingForVotes
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.wire.conf.peers import peer_proofs

ARCHITECTURE = Path(__file__).parents[3] / "docs" / "architecture.md"
COMMENT_COLUMN = 38


def drawn() -> list[str]:
    block = ARCHITECTURE.read_text().partition("\n## Tasks\n")[2].split("```\n")[1]
    return [line[:COMMENT_COLUMN].rstrip() for line in block.splitlines()]


def draw(task: trio.lowlevel.Task, order: list[str], indent: str = "") -> Iterator[str]:
    """The descendants of `task`. A nursery does not order its tasks, so they are sorted as in `order`."""
    for nursery in task.child_nurseries:
        children = sorted(nursery.child_tasks, key=lambda child: order.index(child.name) if child.name in order else -1)
        for number, child in enumerate(children):
            yield f"{indent}{'  ' if number else '- '}{child.name}"
            yield from draw(child, order, indent + "    ")


async def test_the_documented_task_tree_is_the_real_one(tmp_path: Path, mock_clock: MockClock) -> None:
    """The server never answers and time stands still, so the election and the conversations stay in flight."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        address, peer = Address(*server.getsockname()), RunId("f" * 40)
        masters = [Monitor("orders", address.host, address.port, quorum=2)]
        proofs = peer_proofs("correct-horse-battery-staple-and-more", require=True)
        async with open_sentinel(config(tmp_path, masters=masters, peers=proofs)) as sentinel:
            bridge = sentinel._running.bridge
            master = bridge.state.masters["orders"]
            voting = WaitingForVotes(vote_saved=False)  # else any input would have the votes counted, and end it
            master.failover = Failover(epoch=1, mode=FailoverMode.AUTOMATIC, phase=voting, phase_since_ms=0)
            bridge.converse(fx.CheckPermissions(master.link()))
            bridge.converse(fx.ReadUsers(master.link()))
            bridge.converse(fx.ProbeRelay(master.link(), master.address.port))
            bridge.converse(fx.Introduce(peer, address, replace(HELLO, master="orders")))
            bridge.converse(fx.TryConnections(master.link()))
            bridge.converse(fx.RequestAcks(master.link(), 10))
            bridge.converse(fx.PauseWriters(master.link(), 10, everybody=True))
            await wait_all_tasks_blocked()
            order = [line.lstrip(" -").replace("HOST", str(address)) for line in drawn()]
            reported = [line.replace(str(address), "HOST") for line in draw(trio.lowlevel.current_task(), order)]
    assert reported == drawn()
