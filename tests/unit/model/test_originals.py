"""The settings that return when durable mode is turned off."""

from __future__ import annotations

from trio_sentinel.model.durable import fence, originals


def test_the_fence_of_an_earlier_release_is_not_noted_as_the_operators_settings() -> None:
    found = {**fence.settings(1), originals.TITLE: "{title}"}
    changed = {**fence.settings(2), **originals.noting(found)}
    assert originals.restoring(changed) == {**originals.DEFAULTS, originals.TITLE: "{title}"}
