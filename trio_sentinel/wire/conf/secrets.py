"""Masks passwords in a line of sentinel.conf, for errors and warnings.

redis-sentinel shows the whole line, and the report may be kept in a journal or a log. A line that is reported usually
has a typo, so this goes by what a line resembles and does not rely on its grammar.
"""

from __future__ import annotations

import re
from typing import Final

from trio_sentinel.wire.requests import MASK

MAX_SHOWN: Final = 2000
"""A longer line is from a file that was named by mistake."""
_NAME: Final = r"""["']?[\w-]*?(?:pas|psw|pwd|secret|auth(?![-_](?:user|clients)))[\w-]*["']?"""
_BEFORE_SECRET: Final = re.compile(
    rf"""\s*(?:["']?(?:export|config|set|require|master|se\w+l)["']?\s+){{0,3}}{_NAME}[\s=:]++(?=\S)"""
    r"""|\s*(?:acl\s+)?["']?(?:set)?users?["']?\s.*?(?<!\S)["']?[><#!]"""
    r"""|.*?://(?=.*@)|.*?(?<!~):(?=[^\s+-]\S*@)""",
    re.IGNORECASE,
)


def shown_line(line: str) -> str:
    """`line` with a mask instead of everything from a possible password to the end of the line."""
    start = line[:MAX_SHOWN]
    if secret := _BEFORE_SECRET.match(start):
        return start[: secret.end()] + MASK
    return line if start == line else f"{start}..."
