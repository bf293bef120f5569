"""What the pools of redis-py and valkey-py have in common, with blocking calls and on asyncio."""

from __future__ import annotations

import copy
import inspect
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from importlib.metadata import version
from types import ModuleType
from typing import Any, Final

from trio_sentinel.errors import SentinelError
from trio_sentinel.follow.confirmation import Confirmation
from trio_sentinel.follow.settings import FollowerClosed
from trio_sentinel.follow.targets import MasterTarget

SAME_S: Final = 2.0
"""Retries of one command come after shorter pauses than this."""
LEAST_S: Final = 0.1
WRAPPED: Final = ("_send_command_parse_response", "_execute_transaction", "_execute_pipeline")
"""The methods of clients and pipelines that send commands and read their replies."""


def relied_on(one: Any, *names: str) -> Any:
    """`one`, a class or object of a client library, after a look whether it has these names. We override or read them,
    and the library does not promise to keep them."""
    missing = [name for name in names if not hasattr(one, name)]
    if missing:
        kind = one if isinstance(one, type) else type(one).__mro__[1]
        package = kind.__module__.partition(".")[0]
        text = f"{kind.__name__} of {package} {version(package)} has no {', '.join(missing)}"
        raise SentinelError(f"{text}: install an older {package}, or a newer trio-sentinel")
    return one


class NoAddress(OSError):
    """There is no server to connect to. An OSError, because libraries do not try it again where the socket is made."""


class Patience:
    """How long a connection waits for a server. All retries of a command have one timeout together."""

    def __init__(self, timeout_s: float, clock: Callable[[], float] = time.monotonic) -> None:
        self._timeout_s = timeout_s
        self._clock = clock
        self._until_s = self._failed_s = float("-inf")

    def left_s(self) -> float:
        """How long to wait now."""
        now_s = self._clock()
        if now_s - self._failed_s > SAME_S:
            self._until_s = now_s + self._timeout_s
        return max(min(LEAST_S, self._timeout_s), self._until_s - now_s)

    @contextmanager
    def waiting(self, failure: type[Exception]) -> Iterator[float]:
        """A block that waits for a server, at most for the seconds that it gets. Raises `failure` when there was
        none."""
        try:
            yield self.left_s()
        except FollowerClosed:
            raise
        except SentinelError as error:
            self._failed_s = self._clock()
            raise failure(str(error)) from error
        self._failed_s = float("-inf")  # the next wait is another one


def pool_options(library: ModuleType, target: MasterTarget, given: dict[str, Any]) -> dict[str, Any]:
    """The options of a pool. It gets the retries that the client of `library` has without a pool, because a client with
    a pool has those of the pool."""
    settings = target.settings
    options: dict[str, Any] = {"username": settings.server_login.user, "password": settings.server_login.password}
    if settings.db is not None:
        options["db"] = settings.db
    retry = inspect.signature(client_of(library).__init__).parameters.get("retry")
    if retry is not None and retry.default is not None:
        options["retry"] = copy.deepcopy(retry.default)
    return {**options, **given, "target": target}


def confirmed_options(
    library: ModuleType, target: MasterTarget, confirmation: Confirmation, given: dict[str, Any]
) -> dict[str, Any]:
    """The options of a pool for confirmed writes, which has no retries. Raises ValueError."""
    options = pool_options(library, target, confirmation.pool_options(given, "socket_timeout"))
    options.pop("retry", None)
    return options


def with_position(packed: Any, info: Any) -> list[bytes]:
    """Two packed commands. The libraries send each piece separately, so `info` joins the last one."""
    *pieces, last = [packed] if isinstance(packed, bytes) else packed
    return [*pieces, b"".join([last, *info])]


def client_of(library: ModuleType) -> Any:
    """The class of its clients."""
    return getattr(library, "Redis", None) or library.Valkey
