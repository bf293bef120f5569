"""What is wrong with an announced address, worded so that the line that must change can be found."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final

from trio_sentinel.model.reasons.wording import Phrase
from trio_sentinel.model.values import canonical_ip

MAX_SHOWN: Final = 64
"""At most this many characters are shown of an address that others chose."""
NAMES_OFF: Final = Phrase.NAMES_OFF()
_NO_MACHINE: Final = ("0.0.0.0", "::", "::ffff:0.0.0.0")
_NAME: Final = re.compile(r"(?=.*[^0-9.])[0-9A-Za-z_]([0-9A-Za-z_.-]*[0-9A-Za-z_.])?")
_WITH_PORT: Final = re.compile(r"([^:]+|\[.*\]):[0-9]+")


def fault_of(host: str, *, names: bool = True) -> str | None:
    """Why nothing can be reached at `host`, or None. `names`: whether host names are resolved."""
    ip = canonical_ip(host)
    if ip:
        return Phrase.NO_MACHINE() if ip in _NO_MACHINE else None
    if not host.strip():
        return Phrase.EMPTY_HOST()
    if canonical_ip(host.strip()):
        return Phrase.SPACE_IN_HOST()
    if "$" in host or "{" in host:
        return Phrase.VARIABLE_IN_HOST()
    if _WITH_PORT.fullmatch(host):
        return Phrase.PORT_IN_HOST()
    if _NAME.fullmatch(host) is None:
        return Phrase.NO_HOST()
    return None if names else NAMES_OFF


@lru_cache(maxsize=64)
def usable_host(host: str) -> str | None:
    """`host` without white space around it; None if nothing can be reached there."""
    return None if fault_of(host.strip()) is not None else host.strip()


def shown(host: str) -> str:
    """An address that others chose, safe to print."""
    text = host[:MAX_SHOWN]
    return text if text.isascii() and text.isprintable() and text == text.strip() and text else ascii(text)
