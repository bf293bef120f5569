"""A simulated `serve` knows only what the real one can see."""

from __future__ import annotations

import pytest

from trio_sentinel.model.records.title import Title
from trio_sentinel.sim.fast.serve import LAUNCH_MS, ServedServer
from trio_sentinel.sim.search.options import draw
from trio_sentinel.sim.search.runs import build


@pytest.fixture
def replica() -> ServedServer:
    cluster = build(draw(1, "init"))
    cluster.world.run_for(5000)
    return next(one for one in cluster.servers.values() if one.master is not None)


def restarted(server: ServedServer) -> Title:
    server.restart(server.cluster.new_id())
    server.world.run_for(LAUNCH_MS + 1)
    assert server.up
    return Title.parse(server.title.decode())


def test_a_marker_in_the_base_file_is_not_counted_even_if_no_write_has_followed(replica: ServedServer) -> None:
    replica.data = replica.data._replace(marked_at=replica.offset)
    assert replica.data.marker is not None
    replica.rewrite_aof()
    replica.kill(with_host=True)
    assert restarted(replica).position[:2] == (None, 0)


@pytest.mark.parametrize("in_place", [False, True])
def test_older_files_are_not_complete(replica: ServedServer, in_place: bool) -> None:
    backup = replica.copy()
    replica.world.run_for(2000)
    replica.kill(with_host=True)
    assert restarted(replica).flushing.is_file_complete
    replica.kill(with_host=True)
    replica.put_back(backup, in_place=in_place)
    assert not restarted(replica).flushing.is_file_complete


def test_a_start_without_serve_has_the_saved_notes_of_an_earlier_process(replica: ServedServer) -> None:
    replica.kill()
    saved = restarted(replica)
    replica.world.run_for(3000)
    replica.kill()
    replica.restart_without_serve(replica.cluster.new_id())
    title = Title.parse(replica.title.decode())
    assert replica.up and (title.position, title.flushing) == (saved.position, saved.flushing)
    replica.kill()
    assert restarted(replica).position.noted_at_s > saved.position.noted_at_s
