"""Answers that are given again to the same bytes. Most clients ask the same short question again and again."""

from __future__ import annotations

from typing import Final, NamedTuple

from attrs import Factory, define

MAX_KNOWN: Final = 1024
MAX_ASKED: Final = 4096  # bytes
MAX_REPLY: Final = 16 * 1024  # bytes


class KnownAnswer(NamedTuple):
    """The replies to all requests in a received chunk."""

    reply: bytes
    requests: int
    last_command: str | None


@define(eq=False, repr=False)
class KnownAnswers:
    """Protocol version and received chunk -> its answer, until the next event of the model. `version` is that of the
    model."""

    _known: dict[tuple[int, bytes], KnownAnswer] = Factory(dict)
    _version: int = -1

    def find(self, proto: int, chunk: bytes, version: int) -> KnownAnswer | None:
        """What was answered to the same bytes, if nothing has happened since."""
        if version != self._version:
            self._known.clear()
            self._version = version
        return self._known.get((proto, chunk))

    def forget(self) -> None:
        """The answer that is being made depends on more than the state, so `remember` must not keep it."""
        self._version = -1

    def remember(self, proto: int, chunk: bytes, version: int, answer: KnownAnswer) -> None:
        """Keep an answer that depends on nothing but the state of the model. Call `find` before it is made."""
        if version == self._version and len(chunk) <= MAX_ASKED and len(answer.reply) <= MAX_REPLY:
            if len(self._known) >= MAX_KNOWN:
                self._known.clear()
            self._known[proto, chunk] = answer
