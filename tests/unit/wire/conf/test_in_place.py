"""A file that is written in place says the old content or the new one, wherever the power fails.

The disk of these tests keeps any of the sectors that were written since the last sync, and any length of the file
between the old one and the new one. What was never written reads as zeros.
"""

from __future__ import annotations

import functools
import itertools
from collections.abc import Iterator, Sequence

import pytest

from trio_sentinel.wire.conf.in_place import (
    HEADER,
    SECTOR,
    Step,
    Truncate,
    Write,
    applied,
    content_of,
    steps_to_write,
    steps_within,
)


def conf(epoch: int, size: int) -> bytes:
    """A configuration of exactly `size` bytes."""
    lines = b"".join(b"sentinel known-replica m 10.0.%d.%d 6379\n" % (epoch, number) for number in range(size // 20))
    return (b"sentinel current-epoch %d\n" % epoch + lines)[: size - 1] + b"\n"


def said(found: bytes) -> bytes:
    """The content, without the line ends that a failure in the first step may leave behind it."""
    return content_of(found).rstrip(b"\n") + b"\n"


def after_power_failure(present: bytes, step: Step) -> Iterator[bytes]:
    """All that may be on the disk when the power fails after `step` and before its sync."""
    yield present
    whole = applied(present, step)
    yield whole
    if isinstance(step, Truncate):
        return
    first, last = step.offset // SECTOR, (step.offset + len(step.data) - 1) // SECTOR
    sizes = {len(present), len(whole), *range((len(present) // SECTOR + 1) * SECTOR, len(whole), SECTOR)}
    for kept in itertools.product((False, True), repeat=last - first + 1):
        disk = bytearray(present.ljust(len(whole), b"\0"))
        for sector in itertools.compress(range(first, last + 1), kept):
            disk[sector * SECTOR : (sector + 1) * SECTOR] = whole[sector * SECTOR : (sector + 1) * SECTOR]
        for size in sizes:
            yield bytes(disk[:size])


def failures(present: bytes, steps: Sequence[Step]) -> Iterator[tuple[int, bytes]]:
    """What may be found, with the number of steps that were synced."""
    for done, step in enumerate(steps):
        for found in after_power_failure(present, step):
            yield done, found
        present = applied(present, step)
    yield len(steps), present


SIZES = (40, 700, SECTOR, 2 * SECTOR - 1, 2 * SECTOR, 2 * SECTOR + 1)


@pytest.mark.parametrize(("old", "new"), list(itertools.product(SIZES, SIZES)))
def test_a_power_failure_leaves_the_old_content_or_the_new_one(old: int, new: int) -> None:
    before, after = conf(1, old), conf(2, new)
    seen = set()
    for done, found in failures(before, steps_to_write(before, after)):
        seen.add(said(found))
        assert said(found) in ((before, after) if done == 0 else (after,)), f"after {done} synced steps"
    assert seen == {before, after}


def test_a_save_after_an_interrupted_one_is_as_safe() -> None:
    """The second save begins on whatever the first one has left, and may be interrupted, too."""
    first, second, third = conf(1, 600), conf(2, 700), conf(3, 500)
    for _, left in set(failures(first, steps_to_write(first, second))):
        assert_safe(left, said(left), third, steps_to_write(left, third))


def test_a_save_after_a_failed_sync_is_as_safe() -> None:
    """After the error the system shows what was written, and has forgotten that some of it is not on the disk."""
    first, second, third = conf(1, 1200), conf(2, 1100), conf(3, 1000)
    journal, rewrite, _ = steps_to_write(first, second)
    synced = applied(first, journal)
    shown = applied(synced, rewrite)
    for on_disk in set(after_power_failure(synced, rewrite)):
        assert_safe(on_disk, second, third, steps_to_write(shown, third))


@pytest.mark.parametrize("sizes", [(600, 700, 500), (700, 40, 600), (SECTOR, SECTOR, SECTOR)])
def test_saves_on_a_full_disk_are_as_safe_and_keep_their_blocks(sizes) -> None:
    present = before = conf(0, 500)
    for epoch, size in enumerate(sizes, 1):
        steps = steps_within(present, after := conf(epoch, size))
        assert_safe(present, before, after, steps)
        length, present, before = len(present), functools.reduce(applied, steps, present), after
        assert (content_of(present), present.rstrip(b"\0")) == (after, after)
        assert length <= len(present) < 3 * max(sizes)
    assert_safe(present, before, after := conf(9, 600), steps_to_write(present, after))


def assert_safe(present: bytes, before: bytes, after: bytes, steps: Sequence[Step]) -> None:
    """Until the last two steps the old content may be found, then only the new one."""
    for done, found in failures(present, steps):
        assert said(found) in ((before, after) if done < len(steps) - 2 else (after,)), f"after {done} synced steps"


@pytest.mark.parametrize("forgotten", [0, 1])
def test_each_sync_is_needed(forgotten: int) -> None:
    """Without the sync of a step, its sectors may be missing while the next step is on the disk."""
    before, after = conf(1, 700), conf(2, 900)
    steps = steps_to_write(before, after)
    present = before
    for step in steps[:forgotten]:
        present = applied(present, step)
    found = {
        said(then)
        for torn in after_power_failure(present, steps[forgotten])
        for then in after_power_failure(torn, steps[forgotten + 1])
    }
    assert found - {before, after}


def test_the_steps_between_are_comments_for_others() -> None:
    before, after = conf(1, 700), conf(2, 300)
    present = before
    read = []
    for step in steps_to_write(before, after):
        present = applied(present, step)
        read.append([line for line in present.split(b"\n") if line and not line.startswith(b"#")])
    old, new = ([line for line in text.split(b"\n") if line] for text in (before, after))
    assert read == [old, new, new]


def _interrupted(before: bytes, after: bytes, steps: int) -> bytes:
    present = before
    for step in steps_to_write(before, after)[:steps]:
        present = applied(present, step)
    return present


@pytest.mark.parametrize("steps", [1, 2])
def test_what_others_wrote_after_the_interruption_counts(steps: int) -> None:
    """A stock sentinel that runs on the file keeps the comments. Its newer votes must not be lost."""
    left = _interrupted(conf(1, 700), conf(2, 700), steps)
    assert HEADER in left
    changed = left.replace(b"current-epoch %d" % steps, b"current-epoch 9")
    assert content_of(changed).startswith(b"sentinel current-epoch 9\n")
    assert HEADER not in content_of(changed)
    longer = left + b"sentinel known-sentinel m 10.0.0.9 26379 x\n"
    assert content_of(longer).startswith(b"sentinel current-epoch %d\n" % steps)
    assert content_of(longer).endswith(b"sentinel known-sentinel m 10.0.0.9 26379 x\n")


def test_a_file_that_was_never_interrupted_is_read_as_it_is() -> None:
    for text in (b"", b"port 1", b"#> a comment of the operator\n\n\nport 1\n\n", b"#=====\r\n"):
        assert content_of(text) == text
    assert content_of(b"#> a comment of the operator\nport 1\n#") == b"#> a comment of the operator\nport 1\n"


def test_a_file_may_be_empty_at_first() -> None:
    assert [content_of(found) for _, found in failures(b"", steps_to_write(b"", b"port 1\n"))][-1] == b"port 1\n"
    assert isinstance(steps_to_write(b"", b"port 1\n")[0], Write)
