"""Logs the progress of a restore: at most ten lines for each step, however long it takes."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import trio
from attrs import define

from trio_sentinel.client.access import Access, Where
from trio_sentinel.client.connection import FOUND_SERVER, NoAnswer, open_connection
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.wire.fields import info_fields, number

AGAIN_S: Final = 0.25


@define
class Progress:
    """Of one step."""

    step: str
    log: Log
    _tenths: int = 0

    async def follow_copy(self, source: str, target: str) -> None:
        """Run until cancelled."""
        while True:
            await trio.sleep(AGAIN_S)
            with suppress(OSError):
                self._report((await trio.Path(target).stat()).st_size, (await trio.Path(source).stat()).st_size)

    async def follow_load(self, where: Where, access: Access) -> None:
        """Return when the server reports that it has loaded its data."""
        while True:
            await trio.sleep(AGAIN_S)
            with suppress(NoAnswer):
                async with open_connection(where, access, resp3=False, endless=True, longest=FOUND_SERVER) as server:
                    while isinstance(reply := await server.ask("INFO", "persistence"), str):
                        if (info := info_fields(reply)).get("loading") == "0":
                            return
                        self._report(number(info, "loading_loaded_bytes"), number(info, "loading_total_bytes"))
                        await trio.sleep(AGAIN_S)

    def _report(self, done_bytes: int, total_bytes: int) -> None:
        percent = 100 * done_bytes // total_bytes if total_bytes else 0
        if percent // 10 > self._tenths:
            self._tenths = percent // 10
            self.log(Level.NOTICE, f"{self.step}: {percent} % of {total_bytes / 1e6:,.1f} MB")
