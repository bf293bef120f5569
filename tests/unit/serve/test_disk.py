"""What `serve` notices of its data disk, and the files that it removes there."""

from __future__ import annotations

import errno
import os
from collections import deque
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from trio_sentinel.model.records.override_kinds import DiskFault
from trio_sentinel.model.values import Address
from trio_sentinel.serve import disk, leftovers, server_conf
from trio_sentinel.serve.server_conf import ServerConf


@pytest.fixture
def conf(tmp_path: Path) -> ServerConf:
    return server_conf.read(["redis-server", "--dir", str(tmp_path), "--appendonly", "yes"], lambda _: [])


def test_a_working_disk_is_full_only_for_what_does_not_fit(conf: ServerConf, tmp_path: Path) -> None:
    assert (disk.fault_of(conf), disk.fault_of(conf, 2**62)) == (None, DiskFault.FULL)
    assert not [*tmp_path.iterdir()]


@pytest.mark.parametrize(
    ("number", "fault"),
    [(errno.EDQUOT, DiskFault.FULL), (errno.EROFS, DiskFault.READ_ONLY), (errno.EMFILE, None), (errno.ENOENT, None)],
)
def test_only_errors_of_the_disk_count(conf: ServerConf, monkeypatch, number: int, fault: DiskFault | None) -> None:
    def fail(**_: object) -> None:
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(disk.tempfile, "TemporaryFile", fail)
    assert disk.fault_of(conf) is fault


@pytest.mark.parametrize(
    ("times_ms", "noted_ms", "change"),
    [
        ([900, 900, 5, 900, 900], 0, None),
        ([900, 300, 900, 900, 900], 0, 300),
        ([400] * 5, 300, None),
        ([1500] * 5, 300, 1500),
        ([200] * 5, 1500, 200),
        ([90] * 5, 110, None),
        ([5, 5, 900, 5, 5], 300, None),
        ([5] * 5, 110, 0),
    ],
)
def test_the_note_changes_only_for_a_lasting_and_clear_difference(times_ms, noted_ms: int, change: int | None) -> None:
    assert disk.latency_ms(deque(times_ms), noted_ms) == change


async def test_only_the_unfinished_files_of_dead_processes_are_removed(conf, tmp_path: Path, autojump_clock) -> None:
    dead = ["temp-rewriteaof-9999999.aof", "temp-rewriteaof-bg-9999999.aof", "temp-9999999.rdb"]
    dead.append(f"temp-1700000000.{os.getpid()}.rdb")  # its pid is in use again
    kept = [f"temp-{os.getpid()}.rdb", "temp-backup.rdb", "temp-20270109.rdb", "dump.rdb"]
    for name in dead + kept:
        (tmp_path / name).write_bytes(b"data")
    descriptor = os.open(tmp_path / kept[0], os.O_RDONLY)
    await leftovers.remove_leftovers(conf, lambda level, text: None)
    os.close(descriptor)
    assert sorted(os.listdir(tmp_path)) == sorted(kept)


@pytest.mark.parametrize(
    ("reason", "commands"), [(None, [DiskFault.FULL, "RETURN"]), ("new kernel", [])], ids=["none", "an operator's"]
)
async def test_a_fault_sets_and_ends_only_its_own_drain(conf, monkeypatch, reason, commands) -> None:
    own, master = Address("127.0.0.1", 6379), Address("127.0.0.1", 6380)
    drains, sent, faults = {own: reason} if reason else {}, [], iter([DiskFault.FULL, DiskFault.FULL, None])

    async def drain(address: Address, why: str) -> None:
        drains[address] = why
        sent.append(why)

    sentinels = AsyncMock(drain=drain, told=Mock(named=master))
    sentinels.standing.return_value = Mock(address=master, replicas=[Mock(address=own)])
    sentinels.drains.return_value, sentinels.info.return_value = drains, {"role": "master"}
    sentinels.order.side_effect = lambda command, *_: sent.append(command)
    monkeypatch.setattr(disk, "fault_of", lambda *_: next(faults))
    monkeypatch.setattr(disk, "PERIOD_S", 0)
    await disk.DiskWatch(lambda: nullcontext(sentinels), conf, lambda level, text: None).wait_usable()
    assert sent == commands
