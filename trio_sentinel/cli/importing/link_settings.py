"""The settings that the new master changes to reach the old one, and how they return. Pure.

The command keeps no state. Values that can differ between hosts are noted in the server's process title, which is set
and saved together with the changes. A password cannot be put there, so the shared values come from a replica.
The note also tells the sentinels that the master is a replica on purpose.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final
from urllib.parse import parse_qsl, urlencode

from msgspec.structs import replace

from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.wire.fields import Fields

SHARED: Final = ("masteruser", "masterauth", "tls-replication")
NOTED: Final[Sequence[str]] = (
    "replica-announce-port",
    "tls-ca-cert-file",
    "tls-client-cert-file",
    "tls-client-key-file",
)
ALL: Final = (*SHARED, *NOTED, TITLE_SETTING)


def are_changed(found: Fields) -> bool:
    """Whether a server with these settings has those of an import."""
    return Title.of(found).before_import is not None


def restoring(found: Fields, shared: Fields) -> dict[str, str]:
    """What a server must set to have its own settings again."""
    if (title := Title.of(found)).before_import is None:
        return differences(found, shared)
    noted = dict(parse_qsl(title.before_import, keep_blank_values=True))
    return differences(found, {**shared, **noted, TITLE_SETTING: replace(title, before_import=None).render()})


def changing(found: Fields, shared: Fields, wanted: Fields) -> dict[str, str]:
    """What a server must set to have the `wanted` settings, in place of those of any earlier import."""
    own = {**found, **restoring(found, shared)}
    note = urlencode({name: own[name] for name in NOTED if name in wanted and name in own}, safe="/")
    return differences(found, {**own, **wanted, TITLE_SETTING: replace(Title.of(own), before_import=note).render()})


def differences(found: Fields, wanted: Fields) -> dict[str, str]:
    """The `wanted` values that a server lacks. One without TLS has no such settings, which is the same as ``no``."""
    return {name: value for name, value in wanted.items() if found.get(name, "no") != value}
