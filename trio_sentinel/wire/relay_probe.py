"""The one request that a relay answers itself, if a connection begins with it.

It is plain text and needs no credentials, because the relay has neither the TLS session nor the users. So the answer is
one word, and the details are in the log of ``serve``.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.values import RelayAnswer

REQUEST: Final = b"TRIO-SENTINEL-RELAY\r\n"
USABLE: Final = b"+USABLE\r\n"
IN_USE: Final = b"+IN-USE\r\n"
"""Usable, and clients on other hosts use it, although no probe comes from there."""
DENIED: Final = b"-UNUSABLE\r\n"


def answer_in(data: bytes) -> RelayAnswer:
    """What the first bytes from a relay mean."""
    known = {USABLE: RelayAnswer.USABLE, IN_USE: RelayAnswer.USABLE, DENIED: RelayAnswer.DENIED}
    return known.get(data, RelayAnswer.OTHER)
