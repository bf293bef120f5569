"""The one thread in which a server runs commands. While it waits for the disk, everything else waits too."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from trio_sentinel.sim.fast.network import RETRY_MS
from trio_sentinel.sim.fast.world import Action

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.node import Node


class MainThread:
    """When a block ends, the command that caused it is finished first. Then the server reads what has arrived."""

    def __init__(self, server: Node) -> None:
        self._server = server
        self.is_blocked = False
        self._until_ms = 0
        self._rest: deque[tuple[Action, tuple[Any, ...]]] = deque()
        self._unread: deque[tuple[Action, tuple[Any, ...]]] = deque()

    def block(self, length_ms: int) -> None:
        """Wait for `length_ms` longer."""
        if length_ms:
            world = self._server.world
            self._until_ms = (max(self._until_ms, world.now_ms) if self.is_blocked else world.now_ms) + length_ms
            self.is_blocked = True
            world.at(self._until_ms, self._resume)

    def finish(self, action: Callable[..., object], *args: Any) -> None:
        """Do the rest of the current command: now, or when the block ends."""
        if self.is_blocked:
            self._rest.append((action, args))
        else:
            action(*args)

    def read_later(self, action: Callable[..., object], *args: Any) -> None:
        """Handle what has arrived during the block, in the order of arrival."""
        assert self.is_blocked
        self._unread.append((action, args))

    def end(self) -> None:
        """The process has ended, and nothing that waited is done."""
        self.is_blocked = False
        self._rest.clear()
        self._unread.clear()

    def _resume(self) -> None:
        world = self._server.world
        if not self.is_blocked or world.now_ms < self._until_ms:
            return
        if self._server.frozen:
            world.after(RETRY_MS[1], self._resume)
            return
        self.is_blocked = False
        while not self.is_blocked and (self._rest or self._unread):
            action, args = (self._rest or self._unread).popleft()
            action(*args)
