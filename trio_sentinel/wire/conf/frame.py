"""Two comments around the content of a state file, which show whether its last lines are missing.

The first announces the last, so a file from an earlier release, which has neither, counts as complete. Redis Sentinel
and earlier releases keep both, but append new lines after the last one. So that may be anywhere.
"""

from __future__ import annotations

from typing import Final

FIRST: Final = b"# A sentinel's state. It is incomplete without the comment 'End of state'.\n"
LAST: Final = b"# End of state\n"


def is_framed(content: bytes) -> bool:
    """Whether a file announces its end."""
    return content.startswith(FIRST)


def is_truncated(content: bytes) -> bool:
    """Whether the announced end is missing."""
    return is_framed(content) and b"\n" + LAST not in content


def unframed(content: bytes) -> bytes:
    """`content` without the two comments."""
    return content.removeprefix(FIRST).replace(b"\n" + LAST, b"\n") if is_framed(content) else content


def framed(content: bytes) -> bytes:
    """`content` with the two comments as its first and last lines."""
    return FIRST + unframed(content).removesuffix(b"\n") + b"\n" + LAST
