"""The settings that a server has by its inventory, in the form in which ``CONFIG GET`` returns them.

The installer reads them from a trial server, so they include the defaults, and nothing here knows units or aliases. It
applies them to the running server, and ``doctor`` compares the servers with them.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec
from msgspec import Struct

from trio_sentinel.files import read_small
from trio_sentinel.model.records.profile import Version
from trio_sentinel.provision import manifest
from trio_sentinel.provision.inventory import MANAGED, NAME
from trio_sentinel.wire.lexer import split_line

LEFT_OUT: Final = re.compile(
    rf"{MANAGED.pattern}|bind|tls-.*|unixsocket.*|pidfile|logfile|.*(pass|auth|secret).*"
    r"|min-(replicas|slaves)-.*|repl-ping-(replica|slave)-period|proc-title-template"
)
"""Settings that are secret, differ between hosts or in a trial, or belong to the fence."""
READ_BY_SERVE: Final = frozenset({"appendonly"})
"""``CONFIG SET`` accepts it, but ``serve`` would go on handling the data files by the old value."""


class Settings(Struct, frozen=True, kw_only=True):
    """The file `manifest.server_settings`."""

    release: str
    """Of the trial server, as in `release_of`. Other releases have other defaults."""
    values: dict[str, str]
    """What ``CONFIG SET`` can change, except for `LEFT_OUT`."""

    def differences(self, running: Mapping[str, str]) -> dict[str, str]:
        """The values that a server lacks, by its reply to ``CONFIG GET *``."""
        return {name: value for name, value in self.values.items() if running.get(name, value) != value}

    def read_at_start(self, conf: bytes) -> str:
        """A digest of the lines of a server's configuration that take effect only with a restart."""
        live = self.values.keys() - READ_BY_SERVE
        return f"server.conf {manifest.digest(repr([one for one in lines_of(conf) if one[0] not in live]).encode())}"


def release_of(version: Version | None) -> str:
    """Such as ``Redis 7.0``."""
    return "" if version is None else f"{version.product} {'.'.join(map(str, version.release))}"


def lines_of(conf: bytes) -> list[list[str]]:
    """The words of each directive in a generated file, with its name in lower case."""
    split = (split_line(line) for line in conf.split(b"\n") if not line.strip().startswith(b"#"))
    return [[word.decode(errors="replace") for word in (words[0].lower(), *words[1:])] for words in split if words]


def load(directory: Path, master: str) -> Settings | None:
    """Those that are installed in `directory`, if any. Raises OSError and msgspec.DecodeError."""
    if NAME.fullmatch(master) is None:  # not from an inventory, and perhaps no file name
        return None
    try:
        return msgspec.json.decode(read_small(directory / manifest.server_settings(master)), type=Settings)
    except FileNotFoundError, NotADirectoryError:
        return None
