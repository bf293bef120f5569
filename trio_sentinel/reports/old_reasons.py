"""The fields of reasons from older sentinels, which send only the sentences.

The pattern has the words of those releases. It stays as it is when ``model/reasons/wording.py`` changes.
"""

from __future__ import annotations

import re
from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.reasons.reason import Reason

_ERROR: Final = re.compile(r"(?:It answers with an error|It turns this Sentinel away): (?P<error>.*)")


def with_fields(reason: Reason) -> Reason:
    """`reason` with the fields that the command line reads, whichever version sent it."""
    found = None if reason.fields else _ERROR.search(reason.text)
    return reason if found is None else replace(reason, fields=found.groupdict())
