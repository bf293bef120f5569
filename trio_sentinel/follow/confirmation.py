"""The rules of a confirmed write, for every client library: what is sent after it, and what the replies mean.

A switchover can interrupt a write in two places:

1. Before it is applied. The master has paused it, and refuses it as a replica. The connection must stay open for that
   reply, although the follower already knows the new master (``lease.py``).
2. Before it is confirmed. INFO is sent with each write, and gives its position in the master's stream. If the new
   master has that stream up to this position, WAIT there confirms the write, which is never sent again.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from attrs import define, frozen

from trio_sentinel.errors import SentinelError

CHANNEL: Final = "__confirm__"
"""An empty message is published here before each WAIT. Since Redis 7.2, WAIT covers only what its own connection has
changed. Without the message, a retried SADD that finds its member would count as confirmed, although no replica has
the first attempt."""
REPLY_S: Final = 5.0
"""By default, the socket timeout is this much longer than that of WAIT."""
POSITION: Final = (b"INFO", b"replication")
_NO_WRITES: Final = frozenset(
    "AUTH HELLO CLIENT SELECT PING WATCH UNWATCH MONITOR QUIT RESET".split()
    + [f"{kind}{name}" for kind in ("", "P", "S") for name in ("SUBSCRIBE", "UNSUBSCRIBE")]
)
"""What client libraries send by themselves, and Pub/Sub."""
_REFUSAL: Final = re.compile(r"(Transaction discarded because of: )?(NOREPLICAS|READONLY) ")


class OutcomeUnknown(SentinelError):
    """A write was sent but not confirmed. It may have been applied, and a failover may undo it. Retry only if it is
    idempotent; client libraries do not retry this error."""


class WriteRefused(SentinelError):
    """A write was not applied, and is safe to retry: the master has too few replicas (``NOREPLICAS``), has become a
    replica, or was unreachable."""


@frozen
class Confirmation:
    """How many replicas must confirm a write, and within how many seconds. Raises ValueError."""

    replicas: int
    timeout: float

    def __attrs_post_init__(self) -> None:
        if type(self.replicas) is not int or self.replicas < 1:
            raise ValueError(f"replicas must be an integer, 1 or more, not {self.replicas!r}")
        if not 0 < self.timeout < math.inf:
            raise ValueError(f"wait_timeout must be a positive, finite number of seconds, not {self.timeout!r}")

    @property
    def commands(self) -> tuple[tuple[Any, ...], ...]:
        """What follows a write on its connection. The time is rounded up, because WAIT takes 0 to mean forever."""
        return (b"PUBLISH", CHANNEL, b""), (b"WAIT", self.replicas, math.ceil(self.timeout * 1000))

    def pool_options(self, given: dict[str, Any], read_timeout: str) -> dict[str, Any]:
        """The options of the pool; `read_timeout` is the library's name for its socket timeout. Raises ValueError."""
        for name in given:
            if name.startswith("retry"):
                raise ValueError(f"{name} is not allowed: retrying a confirmed write could apply it twice")
        options = {read_timeout: self.timeout + REPLY_S, **given, "confirmation": self}
        if options[read_timeout] is not None and options[read_timeout] <= self.timeout:
            raise ValueError(f"{read_timeout} must be longer than wait_timeout ({self.timeout:g} s), or None")
        return options


class Position(NamedTuple):
    """A place in a master's replication stream."""

    replid: str
    offset: int


def _positions(info: object) -> list[Position]:
    """How much a master has of its own stream, and of its predecessor's; empty for any other reply."""
    text = info.decode("latin-1") if isinstance(info, bytes) else info if isinstance(info, str) else ""
    fields: Mapping[str, str] = dict(re.findall(r"(?m)^(\w+):(\S*)", text))
    try:
        own = Position(fields["master_replid"], int(fields["master_repl_offset"]))
        before = Position(fields["master_replid2"], int(fields["second_repl_offset"]) - 1)
        counts = fields["role"] == "master" and fields["repl_backlog_active"] == "1"  # else the offset stands still
    except KeyError, ValueError:
        return []
    return [own, before] if counts else []


@define(eq=False)
class Write:
    """One command, transaction or pipeline, from sending it to its confirmation."""

    confirmation: Confirmation
    parts: int
    """How many parts the server may refuse separately: the commands of a pipeline, otherwise 1."""
    awaits_position: bool = False
    """Whether the reply to INFO is unread."""
    is_demoted: bool = False
    """Whether the server has refused a part as a replica."""
    position: Position | None = None
    """Where the master was just after it; None if the user may not run INFO."""
    _refusals: int = 0
    _refusal: str = ""

    def on_error_reply(self, error: Exception) -> None:
        """Note an error reply as the server sent it, before the library adds the user's data to its text."""
        is_read_only = type(error).__name__ == "ReadOnlyError"
        self.is_demoted = self.is_demoted or is_read_only
        if is_read_only or _REFUSAL.match(str(error)):
            self._refusals += 1
            self._refusal = self._refusal or str(error)

    def on_position(self, info: object) -> None:
        """Note the reply to the INFO that was sent with the write."""
        self.position = next(iter(_positions(info)), None)

    def may_be_inherited(self, error: Exception) -> bool:
        """Whether a successor can confirm it after this error of WAIT: a lost connection, or a replica's refusal."""
        is_lost = "Connection" in type(error).__name__ or "cannot be used with replica" in str(error)
        return is_lost and self.position is not None

    def check_inherited(self, info: object) -> None:
        """Raises OutcomeUnknown unless the server that replied `info` is a master that has the write."""
        assert self.position is not None
        replid, offset = self.position
        if not any(one.replid == replid and one.offset >= offset for one in _positions(info)):
            raise unknown("the master has changed, and the new one is not known to have it")

    def check_not_refused(self) -> None:
        """Raises WriteRefused if the server has refused all of it."""
        if self._refusals >= max(self.parts, 1):
            raise WriteRefused(f"The server refused the write: {self._refusal}")

    def check_confirmed(self, reply: object) -> None:
        """Raises OutcomeUnknown unless this reply to WAIT confirms the write."""
        wanted, timeout = self.confirmation.replicas, self.confirmation.timeout
        if not isinstance(reply, int):  # QUEUED, after a MULTI that the application sent by itself
            raise unknown(f"WAIT returned {reply!r}")
        if reply < wanted:
            raise unknown(f"{reply} of {wanted} replicas confirmed it within {timeout:g} s")


def check_is_no_write(command: object) -> None:
    """For a command that is sent outside a confirmed call. Raises SentinelError."""
    name = command.decode("latin-1") if isinstance(command, bytes) else str(command)
    if name.partition(" ")[0].upper() not in _NO_WRITES:
        raise foreign_client()


def foreign_client() -> SentinelError:
    """The error for another client or pipeline that uses the pool of a confirmed client."""
    return SentinelError(
        "Writes on this connection would not be confirmed: use the confirmed client itself and its pipeline(), "
        "and not its connection pool"
    )


def unknown(why: str | Exception) -> OutcomeUnknown:
    """The error for a write that was sent and not confirmed."""
    text = why if isinstance(why, str) else f"{type(why).__name__}: {why}"
    if "permission" in text.lower():  # each library has its own class for NOPERM
        text += ". To confirm writes, the ACL user needs +wait +publish &__confirm__"
    return OutcomeUnknown(f"The outcome of the write is unknown: {text}")


def not_sent(error: Exception) -> Exception:
    """The error for a write that got no connection. A wrong password stays what it is: no retry would help."""
    if "Auth" in type(error).__name__:
        return error
    refused = WriteRefused(f"The write was not sent: {error}")
    refused.__cause__ = error
    return refused
