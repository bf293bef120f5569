"""The size of a server's data and the speed of its disk, and the times that follow from them.

The constants were measured with Redis 7.0.15 and Valkey 9.1 on one core of a virtual machine, with a million keys of
128 bytes: a dump of 142 MB. ``tests/real/test_fake_hardware.py`` counts the fsyncs again.
"""

from __future__ import annotations

from typing import Final

from attrs import field, frozen, validators

SAVE_BYTES_PER_S: Final = 80_000_000
"""Writing the dump took 1.4 to 2.0 s of CPU time."""
LOAD_BYTES_PER_S: Final = 65_000_000
"""Loading it took 2.1 to 2.5 s of CPU time."""
FORK_BYTES_PER_S: Final = 21_000_000_000
"""``latest_fork_usec`` was 6700."""
REPLACE_FSYNCS: Final = 2
"""To replace a file, one for the new file and one for its directory: CONFIG REWRITE, a dump, a sentinel's save."""
MANIFEST_FSYNCS: Final = 2 * REPLACE_FSYNCS
"""A new append-only file is added to the manifest, and then the old one is removed from it."""


@frozen(kw_only=True)
class Hardware:
    """By default nothing takes any time. A server without keys has the times of `without_data`."""

    data_bytes: int = field(default=0, validator=validators.ge(0))
    """The size of a dump. It should be the same for all servers of one master."""
    disk_bytes_per_s: int = field(default=500_000_000, validator=validators.gt(0))
    fsync_ms: int = field(default=0, validator=validators.ge(0))

    def _pass_ms(self, cpu_bytes_per_s: int) -> int:
        """One pass over the data. The disk and the CPU work at the same time, so the slower one decides."""
        return 1000 * self.data_bytes // min(cpu_bytes_per_s, self.disk_bytes_per_s)

    @property
    def without_data(self) -> Hardware:
        """The same disk under an empty server."""
        return Hardware(disk_bytes_per_s=self.disk_bytes_per_s, fsync_ms=self.fsync_ms)

    @property
    def config_rewrite_ms(self) -> int:
        """For how long CONFIG REWRITE blocks the server."""
        return REPLACE_FSYNCS * self.fsync_ms

    @property
    def fork_ms(self) -> int:
        """For how long a master is blocked when it begins a full resync."""
        return 1000 * self.data_bytes // FORK_BYTES_PER_S

    @property
    def load_ms(self) -> int:
        """Loading a file, at a start or after a transfer."""
        return self._pass_ms(LOAD_BYTES_PER_S)

    @property
    def transfer_ms(self) -> int:
        """The master's child process sends a snapshot, and the replica writes it to this disk."""
        return self._pass_ms(SAVE_BYTES_PER_S)

    @property
    def save_ms(self) -> int:
        """Writing a dump."""
        return self.transfer_ms + REPLACE_FSYNCS * self.fsync_ms

    @property
    def resync_ms(self) -> int:
        """From PSYNC until the link is up, without an append-only file and ``repl-diskless-sync-delay``."""
        return self.save_ms + self.load_ms

    @property
    def aof_rewrite_ms(self) -> int:
        """A child process writes and syncs the base of a new append-only file."""
        return self.transfer_ms + self.fsync_ms


INSTANT: Final = Hardware()
