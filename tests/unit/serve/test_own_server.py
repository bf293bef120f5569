"""The duties of `serve` share the title of its server, and nothing else."""

from __future__ import annotations

from functools import partial

import trio
from msgspec.structs import replace

from tests.unit.serve.deployment import ACCESS, Deployment
from trio_sentinel.serve.own_server import OwnServer, Session
from trio_sentinel.serve.server_conf import ServerConf


async def note(session: Session, **notes: object) -> None:
    await session.change_title(lambda title: replace(title, **notes))


async def test_notes_that_are_written_together_all_stay(deployment: Deployment, autojump_clock) -> None:
    own = OwnServer(ServerConf(), ACCESS, deployment.write)
    async with trio.open_nursery() as nursery:
        for notes in ({"relay_port": 7}, {"unrestored": "replica"}, {"clean_start_s": 9}):
            nursery.start_soon(partial(own.keep_connected, partial(note, **notes), pause_s=1))
    title = deployment.server.title
    assert (title.relay_port, title.unrestored, title.clean_start_s) == (7, "replica", 9)


async def test_a_slow_duty_delays_no_other(deployment: Deployment, nursery: trio.Nursery, autojump_clock) -> None:
    async def slow(session: Session) -> None:
        await note(session, relay_port=7)
        await session.wait_closed()

    own = OwnServer(ServerConf(), ACCESS, deployment.write)
    nursery.start_soon(partial(own.keep_connected, slow, pause_s=1))
    await trio.sleep(1)
    with trio.fail_after(1):
        await own.keep_connected(partial(note, relay_port=8), pause_s=1)
    assert deployment.server.title.relay_port == 8
