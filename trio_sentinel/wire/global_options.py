"""The settings of the whole sentinel as people write them: one row for each field of `GlobalSettings`.

The reader and the writer of sentinel.conf, SENTINEL CONFIG, the hints about wrong lines and the library all use this
table. The default of a field says whether it is yes or no, a number, or a text.
"""

from __future__ import annotations

from typing import Final, TypeAlias

from msgspec import Struct

from trio_sentinel.model.settings import GlobalSettings

GlobalValue: TypeAlias = str | int | None
"""A text, a number, or True for ``yes``. None: not set."""

_DEFAULTS: Final = GlobalSettings()


class GlobalOption(Struct, frozen=True):
    """One setting."""

    word: str
    """Its name in the file and in SENTINEL CONFIG."""
    form: str = "yes|no"
    """What a hint calls its value."""
    limits: tuple[int, int] | None = None
    """The lowest and the highest value of a number."""
    secret: bool = False
    """CONFIG GET masks it."""
    file_only: bool = False
    """SENTINEL CONFIG neither shows nor changes it."""

    @property
    def field(self) -> str:
        """Its name in `GlobalSettings` and in the library."""
        return self.word.replace("-", "_")

    @property
    def default(self) -> GlobalValue:
        """Its value without a line."""
        value: GlobalValue = getattr(_DEFAULTS, self.field)
        return value

    @property
    def is_switch(self) -> bool:
        """Whether it is yes or no."""
        return isinstance(self.default, bool)


GLOBAL_OPTIONS: Final = {
    option.word: option
    for option in (
        GlobalOption("deny-scripts-reconfig", file_only=True),
        GlobalOption("resolve-hostnames"),
        GlobalOption("announce-hostnames"),
        GlobalOption("announce-ip", "IP"),
        GlobalOption("announce-port", "PORT", limits=(0, 65535)),
        GlobalOption("sentinel-user", "USER"),
        GlobalOption("sentinel-pass", "PASSWORD", secret=True),
    )
}
"""By word, in the order in which redis-sentinel writes and shows them."""
