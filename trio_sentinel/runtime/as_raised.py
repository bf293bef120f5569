"""Keeps the exceptions of a caller's block out of the exception groups of our nurseries."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager


class _Block:
    """Takes what its block raises."""

    failure: BaseException | None = None

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, failure: BaseException | None, trace: object) -> bool:
        self.failure = failure
        return True


@contextmanager
def as_raised() -> Iterator[_Block]:
    """What the inner block raises comes out as it was raised, after the nurseries between the two blocks have ended:

        with as_raised() as callers_block:
            async with trio.open_nursery():
                with callers_block:
                    yield

    That includes SystemExit and cancellations. Ctrl-C can hit any task; even when it hits one of ours, a plain
    KeyboardInterrupt comes out.
    """
    block = _Block()
    try:
        yield block
    except BaseExceptionGroup as group:
        interrupt, others = group.split(KeyboardInterrupt)
        if interrupt is None or others is not None:
            raise
        raise KeyboardInterrupt from None
    if block.failure is not None:
        raise block.failure
