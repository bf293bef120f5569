"""The points at which a process can be made to crash (protocol/safety-properties.md 9), and a planned crash."""

from __future__ import annotations

from typing import Final

from attrs import define

from trio_sentinel.model import effects as fx
from trio_sentinel.model.events import LeaderElected, PromotionSeen

SAVE_BEGINS, SAVE_HALF, SAVE_DONE = "before a save", "during a save", "after a save, before its completion is reported"
CRASH_POINTS: Final[tuple[str, ...]] = (
    SAVE_BEGINS,
    SAVE_HALF,
    SAVE_DONE,
    *(
        f"{when} {kind.__name__}"
        for when in ("before", "after")
        for kind in (
            fx.AskPeer,
            fx.AnswerOpinion,
            fx.Promote,
            fx.Repoint,
            fx.HandOver,
            fx.SayHello,
            fx.KillClients,
        )
    ),
    *(f"after the event {kind.__name__}" for kind in (LeaderElected, PromotionSeen)),
)


@define(eq=False)
class PlannedCrash:
    """The process crashes when it has reached `point` ``left`` times."""

    point: str
    left: int
    with_host: bool = False
    """Whether it is a power failure of the host."""
