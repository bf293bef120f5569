"""The settings of a master as people write them: one row for each.

The reader and the writer of sentinel.conf, SENTINEL SET, the hints about wrong lines and the library all use this
table. ``quorum`` and ``rename-command`` are not in it, because their lines have other forms.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from trio_sentinel.model.settings import MasterSettings

MAX_NUMBER: Final = 2**31 - 1  # redis-sentinel keeps 32 bits and wraps around; larger numbers are refused here
MAX_MS: Final = 2**63 - 1

_DEFAULTS: Final = MasterSettings(quorum=1)


class Option(Struct, frozen=True):
    """One setting."""

    field: str
    """Its field of `MasterSettings`. The name of a time ends with ``_ms``."""
    form: str
    """What a hint calls its value."""
    limits: tuple[int, int] | None = None
    """The lowest and the highest number that SENTINEL SET takes; None for a text."""
    no_script: str = ""
    """The refusal of a path that cannot be executed; empty when the value is no path."""

    @property
    def is_time(self) -> bool:
        """Whether it is in milliseconds here, and in seconds in the library."""
        return self.field.endswith("_ms")

    @property
    def keyword(self) -> str:
        """Its name in the library."""
        return self.field.removesuffix("_ms")

    @property
    def default(self) -> object:
        """The value without a line in the file."""
        return getattr(_DEFAULTS, self.field)


OPTIONS: Final = {
    "down-after-milliseconds": Option("down_after_ms", "MILLISECONDS", (1, MAX_MS)),
    "failover-timeout": Option("failover_timeout_ms", "MILLISECONDS", (1, MAX_MS)),
    "parallel-syncs": Option("parallel_syncs", "NUMBER", (1, MAX_NUMBER)),
    "notification-script": Option(
        "notification_script", "PATH", no_script="Notification script seems non existing or non executable"
    ),
    "client-reconfig-script": Option(
        "client_reconfig_script", "PATH", no_script="Client reconfiguration script seems non existing or non executable"
    ),
    "auth-pass": Option("auth_pass", "PASSWORD"),
    "auth-user": Option("auth_user", "USER"),
    "master-reboot-down-after-period": Option("reboot_down_after_ms", "MILLISECONDS", (0, MAX_MS)),
}
"""By the word after ``sentinel``, in the order in which they are written to the file."""

ALIASES: Final = {"primary-reboot-down-after-period": "master-reboot-down-after-period"}
"""Other words for them, which are read and never written."""
