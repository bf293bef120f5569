"""The note in a server's process title by which ``serve`` reports its relay to the sentinels and to ``doctor``."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from trio_sentinel.model.servers.durable.originals import TITLE

NOTE: Final = re.compile(r" ?relay=([0-9]{1,5})")


def note(port: int) -> str:
    """For a relay on this port."""
    return f"relay={port}"


def port_in(settings: Mapping[str, str]) -> int | None:
    """The relay's port, from a server's settings; None if it has no relay."""
    found = NOTE.search(settings.get(TITLE, ""))
    return None if found is None else int(found[1])
