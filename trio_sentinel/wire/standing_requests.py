"""Words of a client -> a standing order, or an error."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from trio_sentinel.model.decide.overrides import MAX_NAMED
from trio_sentinel.model.diagnosis.hosts import fault_of
from trio_sentinel.model.diagnosis.refusals import Refusal
from trio_sentinel.model.inputs import StandingOrderAsked, StandingOrderEndAsked
from trio_sentinel.model.operator.override_kinds import MAX_LENGTH_MS, Drain, Forget, Pause, StandingOrder, What
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Millis, Origin, RunId, canonical_ip
from trio_sentinel.wire import standing
from trio_sentinel.wire.requests import (
    MakeRequest,
    MoveOptions,
    checked_port,
    checked_reason,
    decoded_with_reason,
    move_options,
    refuse,
)
from trio_sentinel.wire.resp import Argv

FORGOTTEN_MS: Final = 7 * 86_400_000
"""Nothing that is older brings anybody back."""
DRAINED_MS: Final = 7 * 86_400_000
"""A machine that is not back by then does not come back under this order."""
ALL: Final = "*"
"""Instead of the name of a master."""
UNITS: Final = {"": 1, "s": 1, "m": 60, "min": 60, "h": 3600, "d": 86_400}
_LENGTH: Final = re.compile(r"([0-9]{1,9})(s|m|min|h|d|)")


def length_ms(word: str) -> Millis | None:
    """A length of time such as ``90``, ``90s``, ``30m``, ``2h`` or ``1d``; None for anything else."""
    found = _LENGTH.fullmatch(word.lower())
    return None if found is None else int(found[1]) * UNITS[found[2]] * 1000


def without_plan(argv: Argv, first: int) -> tuple[Argv, bool]:
    """A request without its option PLAN, and whether it had one. Options begin at the word number `first`."""
    for place in (first, first + 2):  # before or after REASON text
        if place < len(argv) and argv[place].lower() == b"plan":
            return (*argv[:place], *argv[place + 1 :]), True
    return argv, False


def pause(argv: Argv) -> tuple[What, Millis, str]:
    """PAUSE name|* length [REASON text]: what is wanted, for how long, and why."""
    words = decoded_with_reason(argv, 2, "PAUSE")
    lasts_ms = length_ms(words[1])
    if lasts_ms is None:
        raise refuse("Write for how long: 1800, 30m or 2h")
    return _master_or_all(words[0]), lasts_ms, _reason(words[2:], "PAUSE")


def resume(argv: Argv) -> tuple[What, str]:
    """RESUME name|* [REASON text]."""
    words = decoded_with_reason(argv, 2, "RESUME")
    return _master_or_all(words[0]), _reason(words[1:], "RESUME")


def forget(argv: Argv) -> tuple[str, str]:
    """FORGET name id|host:port EVERYWHERE [REASON text]: who, and why."""
    words = decoded_with_reason(argv, 2, "FORGET")
    return words[1], _reason(words[3:], "FORGET EVERYWHERE")


def drain(argv: Argv) -> tuple[Drain, MoveOptions]:
    """DRAIN host|host:port [REASON text] [TIMEOUT ms] [PLAN]. The answer waits until the machine may stop, at most for
    the timeout."""
    what = machine(decoded_with_reason(argv, 2, "DRAIN")[0])
    return what, move_options(argv, "DRAIN", ("REASON text", "TIMEOUT ms"), 0)


def return_(argv: Argv) -> tuple[Drain, str]:
    """RETURN host|host:port [REASON text]: where, and why."""
    words = decoded_with_reason(argv, 2, "RETURN")
    return machine(words[0]), _reason(words[1:], "RETURN")


def machine(word: str) -> Drain:
    """A machine, or one server there. Raises CommandRefused."""
    host, colon, port = word.rpartition(":")
    if colon and port.isascii() and port.isdecimal() and (":" not in host or host.endswith("]")):
        checked_port(int(port[:6]))
        word = host
    else:
        port = "0"
    host = word.removeprefix("[").removesuffix("]")
    if fault_of(host) is not None:
        raise refuse(f"This is no machine: {fault_of(host)}")
    return Drain(host=canonical_ip(host) or host, port=int(port))


def member_of(master: Master, known: Iterable[What], word: str) -> Forget:
    """The replica or sentinel that `word` names, also one that is forgotten already. Raises CommandRefused."""
    if word in master.peers:
        return Forget(master=master.name, sentinel=RunId(word))
    for address in master.replicas:
        if str(address) == word:
            return Forget(master=master.name, replica=address)
    for run_id, peer in master.peers.items():
        if str(peer.address) == word:
            return Forget(master=master.name, sentinel=run_id)
    for what in known:
        if isinstance(what, Forget) and what.master == master.name and word in (str(what.replica), what.sentinel):
            return what
    if str(master.address) == word:
        raise refuse(f"This is the master of {master.name}. It can be forgotten when another server is the master")
    members = [*map(str, master.replicas), *(str(peer.address) for peer in master.peers.values())]
    others = f". Known are {', '.join(members[:MAX_NAMED])}" if members else ""
    raise refuse(Refusal.NOT_KNOWN.text + others)


def given(
    what: What, lasts_ms: Millis, origin: Origin, wall_ms: Millis, *, wait_ms: Millis = 0
) -> Callable[[int], StandingOrderAsked]:
    """The request for an order. Raises CommandRefused when its texts are too long to be kept."""
    _require_room(what, origin)
    return lambda request: StandingOrderAsked(
        request=request, what=what, length_ms=lasts_ms, origin=origin, wall_ms=wall_ms, wait_ms=wait_ms
    )


def taken_back(what: What, origin: Origin, wall_ms: Millis) -> MakeRequest:
    """The request that ends an order. Raises CommandRefused as `given` does."""
    _require_room(what, origin)
    return lambda request: StandingOrderEndAsked(request=request, what=what, origin=origin, wall_ms=wall_ms)


def _require_room(what: What, origin: Origin) -> None:
    most_ms = 2**53
    longest = StandingOrder(
        what=what,
        given_at_ms=most_ms,
        by=RunId("0" * 40),
        until_ms=most_ms,
        length_ms=MAX_LENGTH_MS,
        origin=origin,
        over=True,
    )
    if not standing.fits(longest):
        raise refuse("The order is too long for a line of the configuration file: shorten the reason")


def pause_of(name: str | None) -> Pause:
    """None: of all masters. Raises CommandRefused for an empty name, which is usually an unset variable."""
    if name == "":
        raise refuse("The name of the master is empty")
    return Pause(master=name)


def _master_or_all(word: str) -> Pause:
    return pause_of(None if word == ALL else word)


def _reason(options: Sequence[str], command: str) -> str:
    """The option at the end of a request."""
    match options:
        case []:
            return ""
        case [word, text] if word.lower() == "reason":
            return checked_reason(text)
        case _:
            raise refuse(f"Unknown or incomplete option '{options[0]}': SENTINEL {command} takes REASON text")
