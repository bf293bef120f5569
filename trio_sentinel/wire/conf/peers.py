"""How sentinels authenticate to each other: the table ``[peers]`` of sentinel.toml, and the file that it names."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from trio_sentinel.errors import ConfigError
from trio_sentinel.model.settings import PeerRules
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.wire.proofs import Keys, read_keys

_ID: Final = re.compile(r"[0-9a-f]{40}")
_ADDRESS: Final = re.compile(r"(?:\[(?P<ipv6>[0-9A-Fa-f:.%]+)\]|(?P<host>[^\s:\[\]]+)):(?P<port>[0-9]{1,5})")


class PeerProofs(Struct, frozen=True):
    """The secrets, and which members to believe without a proof. `open_sentinel` takes it; `peer_proofs` makes it."""

    keys: Keys
    rules: PeerRules


def peer_proofs(
    secret: str | bytes, *, require: bool = False, admit: Iterable[str] = (), path: str = "The secret"
) -> PeerProofs:
    """Authenticate sentinels with a shared `secret`. Errors refer to it as `path`.

    Args:
        secret: one line, or two during a rotation.
        require: ignore unauthenticated sentinels.
        admit: sentinels that are exempt, by ID or ``host:port``.

    Raises:
        ConfigError: the secret is too short, or an entry of `admit` is invalid.
    """
    from trio_sentinel.model.conversion import convert

    if not isinstance(secret, str | bytes | bytearray):  # a path must not become the secret
        raise TypeError(f"secret must be str or bytes, not {type(secret).__name__}; for a file, use Peers")
    require, admit = convert("require", require, bool), convert("admit", admit, Iterable[str])
    keys = read_keys(secret.encode() if isinstance(secret, str) else secret, path=path)
    ids, addresses = [], []
    for entry in admit:
        if _ID.fullmatch(entry):
            ids.append(RunId(entry))
        elif (found := _ADDRESS.fullmatch(entry)) and int(found["port"]) <= 65535:
            addresses.append(Address(found["ipv6"] or found["host"], int(found["port"])))
        else:
            raise ConfigError(f"'{entry}' cannot be admitted: expected a sentinel ID or HOST:PORT")
    rules = PeerRules(proves=True, required=require, admitted_ids=frozenset(ids), admitted_addresses=tuple(addresses))
    return PeerProofs(keys, rules)
