"""Backups that ``serve`` did not restore. It notes why in the server's process title (docs/backup.md)."""

from __future__ import annotations

import enum

from trio_sentinel.model.observations import ServerObservation


class NotRestored(enum.Enum):
    """Why not. The name is in the title."""

    REPLICA = "another server was the master"
    UNPAUSED = "failover was not paused"
    UNREADABLE = "serve could not read the file"
    INCOMPLETE = "it is not a complete RDB file"
    COMPRESSED = "it is compressed, and must be a plain RDB file for this server"
    UNLOADABLE = "the server could not load it"
    UNPREPARED = "serve could not prepare its files, as when the disk is full"
    INTERRUPTED = "serve was stopped or killed while it checked the file"

    @property
    def note(self) -> str:
        """For `Title.unrestored`."""
        return self.name.lower()


def skipped(observed: ServerObservation) -> NotRestored | None:
    """What the server's title said when it was last read."""
    why = observed.notes.unrestored
    return None if why is None else NotRestored.__members__.get(why.upper())
