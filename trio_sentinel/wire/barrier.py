"""The relay's barrier: its commands, and what their replies prove (docs/decisions/0024-relay.md).

The replication stream is ordered. So once W replicas have acknowledged a message that was published after a reply
arrived, they have every write that this reply can depend on. They also still followed this master after it had replied,
so no other master had been promoted.

The channels are shard channels, because pattern subscriptions do not match those. Otherwise each barrier would cause a
reply to ``PSUBSCRIBE *``, and that reply another barrier.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from functools import cache
from typing import Final

from trio_sentinel.model.servers.durable import fence
from trio_sentinel.wire import resp

CHANNEL: Final = "__trio_sentinel__:barrier"
DRAIN_CHANNEL: Final = "__trio_sentinel__:drain"
"""Before a switchover, the leader publishes here until the relay has delivered its replies and unsubscribed."""
RELAY_NEEDS: Final = f"+multi +wait +spublish +ssubscribe &{CHANNEL} &{DRAIN_CHANNEL}"
SENTINEL_NEEDS: Final = f"+spublish &{DRAIN_CHANNEL}"
DRAIN_S: Final = 0.5
"""How long the leader waits for that."""
WAIT_MS: Final = 1000
LONGEST_WAIT_MS: Final = 16_000
SETTINGS: Final = tuple(fence.settings(0))
CHECK_WORDS: Final = (("CONFIG", "GET", *SETTINGS), ("INFO", "replication"))
CHECK: Final = b"".join(map(resp.bulks, CHECK_WORDS))
TRIAL: Final = (
    ("MULTI",),
    ("CONFIG", "GET", fence.REQUIRED),
    ("INFO", "replication"),
    ("SPUBLISH", CHANNEL, ""),
    ("WAIT", "0", "1"),
    ("SSUBSCRIBE", DRAIN_CHANNEL),
)
"""The relay's commands, only queued so that the server checks the permissions. If MULTI is denied, they do no harm."""

_BEGIN: Final = b"".join(
    map(resp.bulks, [("CONFIG", "GET", fence.REQUIRED), ("INFO", "replication"), ("SPUBLISH", CHANNEL, "")])
)
_REPLID: Final = re.compile(rb"\nmaster_replid:([0-9a-f]{40})")
_GOOD_REPLICAS: Final = re.compile(rb"\nmin_slaves_good_slaves:([0-9]{1,9})")
_LAG: Final = re.compile(rb",state=online,offset=[0-9]+,lag=(-?[0-9]{1,12})")


def settings_in(reply: Sequence[object]) -> dict[str, str]:
    """The reply to CONFIG GET."""
    words = [resp.decode(one) for one in reply if isinstance(one, bytes)]
    return dict(zip(words[::2], words[1::2], strict=False))


def confirmations(settings: Mapping[str, str]) -> int:
    """W, from a server's `SETTINGS`. It is 0 only if an operator has lifted the fence: a server that has none yet still
    needs one replica."""
    required = int(settings.get(fence.REQUIRED, "0"))
    return required if fence.TIMING.items() <= settings.items() else max(1, required)


@cache
def commands(replicas: int, wait_ms: int = WAIT_MS) -> bytes:
    """A whole barrier. It has four replies. It reads W, which may have been raised a moment ago. Alone, WAIT would
    return immediately on a connection that has published nothing."""
    return _BEGIN + resp.bulks(("WAIT", str(replicas), str(wait_ms)))


def replid_as_master(info: bytes) -> bytes | None:
    """The replication ID in ``INFO replication``; None for a replica. It changes with every restart and promotion."""
    found = _REPLID.search(info)
    return found[1] if found is not None and b"\nrole:master" in info else None


def is_fence_closing(info: bytes, replicas: int) -> bool:
    """Whether the master refuses writes, or may do so within a second. It also does for up to a second after the
    replicas are back. Clients should not see that, because most libraries do not retry after ``NOREPLICAS``."""
    found, recent = _GOOD_REPLICAS.search(info), sum(int(lag) < fence.MAX_LAG_S for lag in _LAG.findall(info))
    return found is not None and min(int(found[1]), recent) < replicas


def is_denial(error: str) -> bool:
    """Whether an error lasts until an operator acts, unlike BUSY or LOADING."""
    return error.startswith(("NOPERM", "NOAUTH", "ERR unknown"))
