"""The times of `serve` that the simulator uses too."""

from __future__ import annotations

from typing import Final

FAILOVER_TIMEOUT_S: Final = 60.0
HANDOVER_TIMEOUT_S: Final = 20.0
"""The defaults of ``--failover-timeout`` and ``--handover-timeout``."""
REPLICA_POLL_S: Final = 1.0
"""The interval between two checks of the replicas while one of them should take over."""
SENTINEL_POLL_S: Final = 0.25
"""The interval between two polls of the sentinels while they have no majority."""
REPLACED_S: Final = 3.0
"""After its server has ended, `serve` asks the sentinels to replace it for this long. The next start continues that."""
SWITCH_S: Final = 10.0
"""The time limit of the first attempt at a switchover. It doubles after each attempt that has used it up."""
TOGETHER_S: Final = 1.0
"""A replica that is asked to stop stays this long, in case its master is stopping too."""
