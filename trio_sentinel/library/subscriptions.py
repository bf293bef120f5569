"""What an application subscribes to: events, and a master's address.

Both are evaluated in the sentinel's own task, so nothing that the application passes may raise there.
"""

from __future__ import annotations

import fnmatch
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import aclosing, contextmanager
from typing import TYPE_CHECKING, Any, Final, TypeAlias, get_args

from trio_util import AsyncValue

from trio_sentinel.arguments import AddressLike, Seconds, synchronous, to_address
from trio_sentinel.model.conversion import convert
from trio_sentinel.model.events import Abort, Event
from trio_sentinel.model.values import Address
from trio_sentinel.wire.notifications import notifications_of

EventKind: TypeAlias = type[Event] | str
Condition: TypeAlias = AddressLike | Callable[[Address], bool]
Transition: TypeAlias = AddressLike | Callable[[Address, Address], bool]

CLASSES: Final = {kind.__name__.lower(): kind for kind in get_args(Event)}
CHANNELS: Final = (
    *"""
    +attach +config-update-from +convert-to-slave +detach +elected-leader +failover-end +failover-end-for-timeout
    +failover-held -failover-held +failover-state-reconf-slaves +failover-state-select-slave
    +failover-state-send-slaveof-noone +failover-state-wait-promotion +fix-slave-config +monitor -monitor +new-epoch
    +odown -odown +promoted-slave +reboot +reconnect-slave +reinstate-master +reset-master +role-change -role-change
    +sdown -sdown +selected-slave +sentinel +sentinel-address-switch +sentinel-address-update +sentinel-invalid-addr
    +set +slave +slave-reconf-done +slave-reconf-inprog +slave-reconf-sent +slave-reconf-sent-be
    -slave-reconf-sent-timeout +standing-order -standing-order +switch-master +tilt -tilt +try-failover +vote-for-leader
    """.split(),
    *(f"-failover-abort-{reason.value}" for reason in Abort if reason is not Abort.BY_OPERATOR),
)
"""Those of ``wire/notifications.py``, which a test compares. A misspelt one would wait forever."""


def event_filter(kinds: tuple[object, ...]) -> Callable[[Event], bool]:
    """Whether an event is of one of these classes, or published on one of these channels. Raises TypeError or
    ValueError."""
    wanted = frozenset(_resolve(kinds))
    if not wanted and () not in kinds:  # an empty tuple matches nothing, as in isinstance()
        raise ValueError("the list of events is empty; call events() without arguments for all events")
    return lambda event: type(event) in wanted or any(one.channel in wanted for one in notifications_of(event))


def _resolve(kind: object) -> Iterator[EventKind]:
    if isinstance(kind, str):
        if named := CLASSES.get(kind.replace("-", "").lower()):  # the journal writes DiskFailed as disk-failed
            yield named
        elif channels := fnmatch.filter(CHANNELS, kind):
            yield from channels
        else:
            raise ValueError(f"unknown event {kind!r}: use a channel such as '+switch-master', or an event class")
    elif isinstance(kind, bytes):
        yield from _resolve(kind.decode(errors="replace"))
    elif isinstance(kind, type) and (classes := [one for one in CLASSES.values() if issubclass(one, kind)]):
        yield from classes
    elif isinstance(members := get_args(kind) or kind, Iterable):  # a union, or a list
        for member in members:
            yield from _resolve(member)
    else:
        raise TypeError(f"events() takes event classes or names, not {kind!r}; read the result with 'async for'")


class _Guard:
    """Keeps the exception of a predicate for the task that waits."""

    def __init__(self, given: object) -> None:
        if not callable(given):
            address = to_address("the value to wait for", given)
            given = lambda now, *_: now == address  # noqa: E731
        self._predicate = convert("the predicate", given, Callable)
        self._error: BaseException | None = None

    def __call__(self, *addresses: Address) -> bool:
        try:
            return self._error is not None or bool(synchronous("the predicate", self._predicate(*addresses)))
        except KeyboardInterrupt:
            raise
        except BaseException as error:  # also from sys.exit and pytest.fail
            self._error = error
            return True  # wakes that task

    def result(self, value: Any) -> Any:
        if self._error is not None:
            raise self._error
        return value

    async def results(self, values: Any) -> AsyncIterator[Any]:
        async with aclosing(values):
            async for value in values:
                yield self.result(value)


def _always(*addresses: Address) -> bool:
    return True


def _held(seconds: Seconds) -> float:
    """What remains until a deadline may be negative."""
    return max(0.0, float(convert("held_for", seconds, float)))


class AddressValue(AsyncValue[Address]):  # type: ignore[misc]
    """An `AsyncValue` of an address. It raises the exception of a predicate where that predicate was passed."""

    if TYPE_CHECKING:  # trio-util has no py.typed
        value: Address

    async def wait_value(self, value_or_predicate: Condition, *, held_for: Seconds = 0) -> Address:
        guard = _Guard(value_or_predicate)
        found: Address = guard.result(await super().wait_value(guard, held_for=_held(held_for)))
        return found

    def eventual_values(self, value_or_predicate: Condition = _always, held_for: Seconds = 0) -> AsyncIterator[Address]:
        guard = _Guard(value_or_predicate)
        return guard.results(super().eventual_values(guard, _held(held_for)))

    async def wait_transition(self, value_or_predicate: Transition = _always) -> tuple[Address, Address]:
        guard = _Guard(value_or_predicate)
        found: tuple[Address, Address] = guard.result(await super().wait_transition(guard))
        return found

    def transitions(self, value_or_predicate: Transition = _always) -> AsyncIterator[tuple[Address, Address]]:
        guard = _Guard(value_or_predicate)
        return guard.results(super().transitions(guard))

    @contextmanager
    def open_transform(self, function: Callable[[Address], Any]) -> Iterator[Any]:
        """After an exception, the derived value stays as it is, and the end of the block raises it."""
        derived = AsyncValue(synchronous("the function", function(self.value)))
        guard = _Guard(lambda now: setattr(derived, "value", function(now)))  # which also runs its predicates
        with super().open_transform(guard):
            yield derived
        guard.result(None)
