"""Each dispatch table has a row for each event, input, effect or phase."""

from __future__ import annotations

from typing import Any, get_args

import pytest

from trio_sentinel.model import effects, events, inputs, state
from trio_sentinel.model.decide.failover import PHASE_RULES
from trio_sentinel.model.engine import _HANDLERS
from trio_sentinel.model.evolve import ALLOWED_TRANSITIONS, EVOLVE
from trio_sentinel.model.observe.on_input import PERCEIVE
from trio_sentinel.model.react import REACT
from trio_sentinel.runtime.bridge import Bridge
from trio_sentinel.wire.notifications import TABLE as NOTIFICATIONS

EVENTS = get_args(events.Event)
INPUTS = get_args(inputs.Input)
EFFECTS = get_args(effects.Effect)
PHASES = get_args(state.Phase)


@pytest.mark.parametrize(
    ("table", "union"),
    [
        pytest.param(EVOLVE, EVENTS, id="evolve"),
        pytest.param(NOTIFICATIONS, EVENTS, id="notifications"),
        pytest.param(PERCEIVE, INPUTS, id="perceive"),
        pytest.param(PHASE_RULES, PHASES, id="phase rules"),
        pytest.param(ALLOWED_TRANSITIONS, PHASES, id="allowed transitions"),
        pytest.param(state.PHASE_WORDS, PHASES, id="phase words"),
        pytest.param(Bridge._EFFECT_HANDLERS, EFFECTS, id="handlers of effects"),
    ],
)
def test_table_has_a_row_for_every_member(table: dict[type, Any], union: tuple[type, ...]) -> None:
    assert set(table) == set(union)


@pytest.mark.parametrize(
    ("table", "union"),
    [pytest.param(REACT, EVENTS, id="react"), pytest.param(_HANDLERS, INPUTS, id="engine")],
)
def test_table_has_no_row_for_anything_else(table: dict[type, Any], union: tuple[type, ...]) -> None:
    assert set(table) <= set(union)


def test_every_request_reaches_the_engine() -> None:
    """A request without a handler would never be answered."""
    assert set(get_args(inputs.Request)) <= set(_HANDLERS)


@pytest.mark.parametrize("event", EVENTS, ids=lambda event: event.__name__)
def test_event_says_whether_it_must_be_on_disk(event: type) -> None:
    assert isinstance(vars(event)["durable"], bool)


@pytest.mark.parametrize("effect", EFFECTS, ids=lambda effect: effect.__name__)
def test_effect_says_whether_anybody_hears_of_it(effect: type) -> None:
    assert isinstance(vars(effect)["audible"], bool)


def test_every_event_input_and_effect_is_in_the_union_of_its_module() -> None:
    for module, members in ((events, EVENTS), (inputs, INPUTS), (effects, EFFECTS)):
        marked = "durable" if module is events else "audible" if module is effects else None
        own = [v for v in vars(module).values() if isinstance(v, type) and v.__module__ == module.__name__]
        found = [v for v in own if hasattr(v, "__struct_fields__") and (marked is None or hasattr(v, marked))]
        assert set(found) == set(members), module.__name__
