"""``trio-sentinel demo``: kills a real master and shows how three sentinels replace it.

1. All processes run on free ports of 127.0.0.1, in a temporary directory. The demo stops each one by its pid.
2. The demo is an ordinary client: it sees only the sentinels' events and replies.
3. The daemon imports nothing from here. The ``demo`` extra installs the demo's dependencies.
"""

from __future__ import annotations

from trio_sentinel.demo.command import main
from trio_sentinel.demo.options import make_parser

__all__ = ["main", "make_parser"]
