"""The object that a program uses to follow a master, where there is none."""

from __future__ import annotations

import pytest

from trio_sentinel import NoMaster, follow_master


async def test_who_waits_for_changes_hears_that_there_is_no_master() -> None:
    """Otherwise a wrong password would look like a master that never moves."""
    async with follow_master("mymaster", ["127.0.0.1:1"], timeout=2) as master:
        with pytest.raises(NoMaster, match="refused"):
            async for _ in master.changes():
                pass
