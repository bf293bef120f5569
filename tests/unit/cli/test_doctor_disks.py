"""What ``doctor`` finds out about the servers' disks. This process stands in for a local server."""

import errno
import os
from pathlib import Path
from unittest.mock import Mock

import pytest
import trio
from attrs import evolve

from trio_sentinel.cli.doctor.disks import about_disks, predict
from trio_sentinel.model.diagnosis.preflight import Server
from trio_sentinel.model.values import Address

HIDDEN = Server(address=Address("127.0.0.1", 6379), refused={}, config={"appendonly": "yes"})


@pytest.fixture
def local(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    program = Path("/proc/self/cmdline").read_text().partition("\0")[0]
    return evolve(HIDDEN, process_id=os.getpid(), executable=f"/{program}")


def codes(*servers):
    return [(one.level, one.code) for one in trio.run(about_disks, "shop", servers)]


def test_the_data_directory_is_flushed_and_nothing_stays_there(local, tmp_path, monkeypatch):
    flushed = set()
    monkeypatch.setattr(os, "fdatasync", lambda file: flushed.add(Path(f"/proc/self/fd/{file.fileno()}").readlink()))
    assert codes(local, HIDDEN) == [("ok", "fsync")]
    assert [path.parent for path in flushed] == [tmp_path] and not any(tmp_path.iterdir())


def test_it_says_when_it_cannot_measure_and_uses_what_the_server_reports(local, monkeypatch):
    monkeypatch.setattr(os, "fdatasync", Mock(side_effect=OSError(errno.EACCES, "Permission denied")))
    assert codes(local) == [("ok", "disk-not-measured")]
    assert codes(evolve(HIDDEN, delayed_fsyncs=2)) == [("ok", "disk-not-measured"), ("warning", "slow-fsync")]


@pytest.mark.parametrize(
    ("policy", "ms", "level", "words"),
    [
        ("always", 2, "ok", "4.5 ms"),
        ("always", 50, "warning", "10 writes a second"),
        ("everysec", 50, "ok", "too slow"),
    ],
)
def test_a_slow_disk_is_a_warning_only_where_writes_wait_for_it(policy, ms, level, words):
    found = predict(evolve(HIDDEN, config={"appendfsync": policy}), ms)
    assert found.level == level and words in found.text
