"""What a declaration of an operator command consists of, and how it turns words and values into a request."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final, TypeAlias

from msgspec import Struct

from trio_sentinel.model.inputs import StandingOrderAsked, StandingOrderEndAsked, SwitchoverAsked
from trio_sentinel.model.records.override_kinds import MAX_LENGTH_MS, StandingOrder, What
from trio_sentinel.model.servers.overrides import place_of
from trio_sentinel.model.values import Millis, Origin, RunId
from trio_sentinel.wire import overrides
from trio_sentinel.wire.operator.members import server_of
from trio_sentinel.wire.operator.value_types import ValueType
from trio_sentinel.wire.requests import NO_SUCH_MASTER, refuse
from trio_sentinel.wire.resp import Argv, decode

if TYPE_CHECKING:
    from trio_sentinel.model.state import Master, SentinelState

Values: TypeAlias = Mapping[str, Any]
"""The arguments of one call, by `Argument.name`."""
SWITCHOVER_MS: Final = 10_000


class Argument(Struct, frozen=True):
    """One argument. It is positional unless it has a `token` (in RESP) or a `flag` (on the command line)."""

    name: str
    type: ValueType
    help: str
    token: str = ""
    flag: str = ""
    optional: bool = False
    """For a positional argument; one with a token always is."""
    default: Any = None
    cli_default: Any = None
    """Where the command line has another default."""

    @property
    def form(self) -> str:
        """As it is written in RESP: ``TO ip port``."""
        return " ".join(filter(None, (self.token, *(word.partition(":")[0] for word in self.type.words))))


class SetOverride(Struct, frozen=True):
    """Sets an override on all sentinels. With an argument ``timeout_ms``, the reply waits until it has taken effect."""

    what: Callable[[SentinelState, Values], What]
    length_ms: Millis = MAX_LENGTH_MS
    """For a command without an argument ``length_ms``."""

    def request(self, state: SentinelState, values: Values, origin: Origin, wall_ms: Millis) -> StandingOrderAsked:
        """The request, still without its number. Raises CommandRefused."""
        what = _storable(state, self.what(state, values), origin)
        length_ms, wait_ms = values.get("length_ms", self.length_ms), values.get("timeout_ms", 0)
        return StandingOrderAsked(
            request=0,
            what=what,
            length_ms=length_ms,
            origin=origin,
            wall_ms=wall_ms,
            wait_ms=wait_ms,
            fenced=values.get("fenced", False),
        )


class EndOverride(Struct, frozen=True):
    """Ends an override on all sentinels."""

    what: Callable[[SentinelState, Values], What]

    def request(self, state: SentinelState, values: Values, origin: Origin, wall_ms: Millis) -> StandingOrderEndAsked:
        """The request, still without its number. Raises CommandRefused."""
        what = _storable(state, self.what(state, values), origin)
        return StandingOrderEndAsked(request=0, what=what, origin=origin, wall_ms=wall_ms)


class Promote(Struct, frozen=True):
    """Promotes a replica, and replies when that is over."""

    rescue: bool = False

    def request(self, state: SentinelState, values: Values, origin: Origin, wall_ms: Millis) -> SwitchoverAsked:
        """The request, still without its number. Raises CommandRefused."""
        master, timeout_ms = master_of(state, values), values.get("timeout_ms", SWITCHOVER_MS)
        to, zone = server_of(state, master, values.get("to")), values.get("zone")
        if to is not None and zone is not None:
            raise refuse("Specify a replica or a zone, not both")
        force, fenced = values.get("force", False), values.get("fenced", False)
        return SwitchoverAsked(
            0, master.name, to, timeout_ms, origin, self.rescue, zone, force, fenced, wall_ms * fenced
        )


class OperatorCommand(Struct, frozen=True):
    """A subcommand of SENTINEL. One with an `action` is also a command of ``trio-sentinel``."""

    name: str
    summary: str
    arguments: tuple[Argument, ...] = ()
    action: SetOverride | EndOverride | Promote | None = None
    """None: a query, which needs a handler of its own."""
    details: str = ""
    """Follows the summary, except in the overview of ``trio-sentinel --help``."""
    marker: str = ""
    """A word after the positional arguments that tells this command from another form of the subcommand, in which
    the last of them is repeated."""
    since: str = "9.1.0"
    complexity: str = "O(1)"

    @property
    def description(self) -> str:
        """The summary and the details."""
        return f"{self.summary} {self.details}".rstrip()

    @property
    def positional(self) -> list[Argument]:
        """The arguments that come first in RESP."""
        return [one for one in self.arguments if not one.token]

    @property
    def options(self) -> dict[str, Argument]:
        """The others, by token. They may come in any order."""
        return {one.token: one for one in self.arguments if one.token}

    @property
    def arity(self) -> int:
        """As COMMAND shows it."""
        required = [one for one in self.positional if not one.optional]
        words = 2 + sum(len(one.type.words) for one in required)
        return words if len(required) == len(self.arguments) else -words

    def check(self, **values: Any) -> Values:
        """These values in their normal form, and the defaults of the others. Raises CommandRefused or TypeError."""
        checked = {}
        for one in self.arguments:
            value = values.get(one.name, one.default)
            is_left_out = one.name not in values or (value is None and one.default is None and one.token)
            checked[one.name] = value if is_left_out else one.type.check(value)
        return checked

    def parse(self, argv: Argv) -> Values:
        """The checked values of a whole RESP request that has the right arity. Raises CommandRefused."""
        words, values, options = [decode(word) for word in argv[2:]], {}, self.options
        for one in self.positional:
            if not one.optional or len(words) % 2:  # the options after an optional argument are pairs
                size = len(one.type.words)
                values[one.name], words = one.type.from_resp(words[:size]), words[size:]
        at = 1 if self.marker else 0
        while at < len(words):
            option = options.get(words[at].upper())
            if option is None or (end := at + 1 + len(option.type.words)) > len(words):
                *most, last = [one.form for one in options.values()]
                forms = " and ".join(filter(None, (", ".join(most), last)))
                takes = f"SENTINEL {self.name.upper()} takes {forms}"
                raise refuse(f"Unknown or incomplete option '{words[at].lower()}': {takes}")
            values[option.name], at = option.type.from_resp(words[at + 1 : end]), end
        return self.check(**values)

    def words(self, values: Values) -> tuple[str, ...]:
        """The words after SENTINEL that `parse` reads as these values."""
        words = [self.name.upper()]
        for one in self.positional:
            if not one.optional or values.get(one.name) is not None:
                words += one.type.to_resp(values[one.name])
        words += [self.marker] if self.marker else []
        for token, one in self.options.items():
            if values.get(one.name, one.default) != one.default:
                words += [token, *one.type.to_resp(values[one.name])]
        return tuple(words)


def master_of(state: SentinelState, values: Values) -> Master:
    """The master in the argument ``name``. Raises CommandRefused."""
    if values["name"] not in state.masters:
        raise refuse(NO_SUCH_MASTER)
    return state.masters[values["name"]]


def _storable(state: SentinelState, what: What, origin: Origin) -> What:
    """`what`, unless its texts are too long for sentinel.conf."""
    most_ms = 2**53
    longest = StandingOrder(
        what=what,
        given_at_ms=most_ms,
        by=RunId("0" * 40),
        until_ms=most_ms,
        length_ms=MAX_LENGTH_MS,
        origin=origin,
        over=True,
        place=place_of(state, what),
    )
    if not overrides.fits(longest):
        raise refuse("The command is too long for a line of the configuration file: shorten the reason")
    return what
