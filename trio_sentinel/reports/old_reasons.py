"""The fields of reasons and the error codes of older sentinels, which send only the sentences.

These are the words of those releases. They stay as they are when ``model/reasons/wording.py`` changes.
"""

from __future__ import annotations

import re
from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.reasons.reason import Reason
from trio_sentinel.model.reasons.refusals import NO_SUCH_HOST, NO_SUCH_MEMBER, NO_SUCH_OVERRIDE

_ERROR: Final = re.compile(r"(?:It answers with an error|It turns this Sentinel away): (?P<error>.*)")
_CODES: Final = {
    "ERR No server and no other sentinel is known on that machine": NO_SUCH_HOST,
    "ERR No server is known there": NO_SUCH_HOST,
    "ERR No replica and no other sentinel of that master has this address or id": NO_SUCH_MEMBER,
    "ERR There is no such order": NO_SUCH_OVERRIDE,
}


def with_fields(reason: Reason) -> Reason:
    """`reason` with the fields that the command line reads, whichever version sent it."""
    found = None if reason.fields else _ERROR.search(reason.text)
    return reason if found is None else replace(reason, fields=found.groupdict())


def error_code(reply: str) -> str:
    """The code of an error reply, whichever version sent it."""
    return next((code for text, code in _CODES.items() if reply.startswith(text)), reply.partition(" ")[0])
