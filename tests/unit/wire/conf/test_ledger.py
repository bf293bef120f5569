"""The ledger of a master in sentinel.conf."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from tests.unit.wire.conf.test_rewrite import first_start, load
from trio_sentinel.model.records.ledger import Entry, Fork, Ledger, Point
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import Address
from trio_sentinel.wire.conf import ledger, rewrite_configuration
from trio_sentinel.wire.resp import decode

BEFORE = b"port 5000\nsentinel monitor mymaster 127.0.0.1 6379 2\n"
IDS = tuple(f"{number:040x}" for number in range(10))


LEDGER = Ledger(
    (Entry(IDS[0], 0), Entry(IDS[1], 3, Fork(IDS[0], 900, 900)), Entry(IDS[2], 3, Fork(IDS[1], 5000, 0))),
    ((Address("10.0.0.2", 6379), Point(IDS[1], 4000)), (Address("::1", 6380), None)),
    head=77,
)


def written(known: tuple[str, ...] = IDS, whole: Ledger | None = None) -> bytes:
    configuration = load(first_start(BEFORE))
    (master,) = configuration.snapshot.masters
    after = replace(configuration.snapshot, masters=(replace(master, histories=known, ledger=whole or Ledger()),))
    return rewrite_configuration(first_start(BEFORE), configuration, after)


def test_they_are_kept_in_a_comment() -> None:
    text = written()
    assert load(text).snapshot.masters[0].histories == IDS
    (line,) = (line for line in text.splitlines() if IDS[0].encode() in line)
    assert line.startswith(b"#")


def test_that_the_master_is_empty_is_kept() -> None:
    whole = replace(LEDGER, is_empty=True)
    assert load(written(IDS[:3], whole)).snapshot.masters[0].ledger == whole


def test_what_a_replica_has_missed_is_kept_only_while_it_is_out_of_sync() -> None:
    missed = (Address("10.0.0.2", 6379), 50_000), (Address("10.0.0.3", 6379), 50_000)
    assert load(written(IDS[:3], replace(LEDGER, missed=missed))).snapshot.masters[0].ledger.missed == missed[:1]


def test_the_failed_masters_are_kept_even_without_their_replication_id() -> None:
    failed = (Address("10.0.0.2", 6379), IDS[0]), (Address("10.0.0.3", 6379), "unknown-4")
    whole = replace(LEDGER, failed=failed)
    assert load(written(IDS[:3], whole)).snapshot.masters[0].ledger == whole


def test_the_servers_without_a_file_are_kept() -> None:
    whole = replace(LEDGER, memory_only=(Address("10.0.0.2", 6379), Address("127.0.0.1", 6379)))
    assert load(written(IDS[:3], whole)).snapshot.masters[0].ledger == whole


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (b"monitor mymaster 127.0.0.1", b"monitor mymaster 127.0.0.2"),
        (IDS[0].encode(), b"damaged"),
        (b"ids: mymaster", b'ids: "mymaster'),
        (b"ids: mymaster 127.0.0.1 6379", b"ids: mymaster 127.0.0.1"),
    ],
)
def test_they_say_nothing_of_another_address_and_none_is_believed_where_one_is_damaged(old: bytes, new: bytes) -> None:
    text = written().replace(old, new, 1)
    loaded = load(text)
    assert loaded.snapshot.masters[0].histories == ()
    assert ledger.COMMENTS[0] not in rewrite_configuration(text, loaded, loaded.snapshot)


@given(st.binary(min_size=1, max_size=1200).filter(lambda name: b"\0" not in name).map(decode))
def test_the_line_is_shorter_than_the_1024_bytes_that_stock_reads_at_once(name: str) -> None:
    master = MasterSnapshot(
        name=name,
        address=Address("10.0.0.1", 6379),
        settings=MasterSettings(quorum=1),
        histories=IDS,
        ledger=Ledger(tuple(Entry(one, 2**62, Fork(one, 2**62, 2**62)) for one in IDS)),
    )
    lines = [content for _, _, content in ledger.lines(master)]
    assert all(len(line) <= ledger.MOST for line in lines)
    if lines:
        (read,) = ledger.with_ledgers((replace(master, histories=(), ledger=Ledger()),), lines)
        assert IDS[-1] in read.histories, "the newest stay"


def test_the_whole_ledger_is_read_as_it_was_written_and_rewritten_in_place() -> None:
    text = written(LEDGER.replids, LEDGER)
    loaded = load(text)
    assert loaded.snapshot.masters[0].ledger == LEDGER
    assert rewrite_configuration(text, loaded, loaded.snapshot).rstrip() == text.rstrip()


def test_a_timeline_is_ignored_that_a_version_without_the_ledger_has_left_behind() -> None:
    """That version updates the replication IDs only."""
    ids = " ".join(LEDGER.replids).encode()
    (master,) = load(written(LEDGER.replids, LEDGER).replace(ids, b"%s %s" % (ids, IDS[3].encode()))).snapshot.masters
    assert (master.histories, master.ledger) == (IDS[:4], Ledger())
