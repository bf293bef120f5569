"""Network partitions: what one sentinel does not reach and others do. So each host reports a fault in the same way."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model.observations import OF_TLS
from trio_sentinel.model.reasons.reason import LOGIN, Code, Reason, because, listed, lowered, noted
from trio_sentinel.model.reasons.wording import Note, Phrase

UNREACHED: Final = frozenset({Code.REPLICA_DOWN.value, Code.UNCONNECTED.value})
"""With these codes, the field ``error`` is what a replica answers instead of PONG."""


class Viewpoint(Struct, frozen=True, kw_only=True):
    """What one sentinel reports of one master. Instances are named by their addresses."""

    name: str
    master: str
    reaches: Mapping[str, bool]
    """Whether each server and each other sentinel answers it."""
    reasons: tuple[Reason, ...]
    """About the master and its failover."""
    replicas: Mapping[str, tuple[Reason, ...]]
    peers: Mapping[str, tuple[Reason, ...]]


def alive(views: Mapping[str, Viewpoint]) -> set[str]:
    """The sentinels that have reported, and everything that one of them reaches."""
    return {place for view in views.values() for place, answers in view.reaches.items() if answers} | views.keys()


def cuts(views: Mapping[str, Viewpoint]) -> Iterator[Reason]:
    """What one sentinel does not reach and others do. `views` are those of the sentinels that answer, by address."""
    living = alive(views)
    hosts: set[tuple[str, ...]] = set()
    nameless = {sentinel: _unresolved(view) for sentinel, view in views.items()}
    yield from _failed_lookups(nameless, living)
    for sentinel, view in sorted(views.items()):
        others = {place: answers for place, answers in view.reaches.items() if place != sentinel}
        missing = {place for place, answers in others.items() if not answers and place in living}
        if missing and (refusal := _refused_login(sentinel, view, missing)) is not None:
            yield refusal
            continue
        missing -= nameless[sentinel].keys()
        if len(missing) > 1 and not any(others.values()):
            yield _isolated(sentinel, view)
            continue
        here = _host(sentinel)
        whole = {host for host in map(_host, missing) if host != here and not _reaches_any(view, host)}
        hosts |= {tuple(sorted((here, host))) for host in whole}
        yield from _hidden(sentinel, view, {place for place in missing if _host(place) not in whole})
    if hosts:  # in one sentence, whichever of them could be asked
        yield _between(sorted(hosts))


def _unresolved(view: Viewpoint) -> dict[str, str]:
    """The places that a sentinel does not reach and cannot look up, with their host names."""
    return {
        place: one.fields.get("host", _host(place))
        for place, reasons in {view.master: view.reasons, **view.replicas, **view.peers}.items()
        for one in reasons
        if one.code == Code.NAME_UNRESOLVED.code and view.reaches.get(place) is False
    }


def _failed_lookups(nameless: Mapping[str, Mapping[str, str]], living: set[str]) -> Iterator[Reason]:
    """One sentence for all sentinels. `nameless` has the result of `_unresolved` for each."""
    failed = [(one, name) for one, places in nameless.items() for place, name in places.items() if place in living]
    if failed:
        sentinels, names = (listed(sorted(set(column))) for column in zip(*failed, strict=True))
        yield noted(because(Code.NAME_UNRESOLVED, host=names), Note.AT, address=sentinels)


def _between(pairs: Sequence[tuple[str, ...]]) -> Reason:
    """The hosts in each of `pairs` do not reach each other."""
    if len(pairs) == 1:
        return because(Code.HOSTS_PARTITIONED, one=pairs[0][0], other=pairs[0][1])
    for host in set(pairs[0]).intersection(*pairs):
        return because(Code.HOST_PARTITIONED, host=host, others=listed([a if b == host else b for a, b in pairs]))
    return because(Code.MANY_PARTITIONED, pairs=listed([Phrase.PAIR(one=a, other=b) for a, b in pairs], "; "))


def _hidden(sentinel: str, view: Viewpoint, missing: set[str]) -> Iterator[Reason]:
    """Processes that a sentinel misses although it reaches their machines."""
    places = set(missing)
    for address, reasons in view.replicas.items():
        for reason in reasons if address in places else ():
            if reason.code in UNREACHED and "error" in reason.fields and reason.hint:
                there = noted(replace(reason, text=lowered(reason.text)), Note.AT, address=address)
                yield noted(there, Note.ONLY_FOR_ONE, sentinel=sentinel)
                places.discard(address)
    if places:
        yield because(Code.CUT_LINK, sentinel=sentinel, places=listed(sorted(places)))


def _host(place: str) -> str:
    return place.rpartition(":")[0]


def _reaches_any(view: Viewpoint, host: str) -> bool:
    return any(answers for place, answers in view.reaches.items() if _host(place) == host)


def _isolated(sentinel: str, view: Viewpoint) -> Reason:
    reason = because(Code.REACHES_NOBODY, sentinel=sentinel)
    errors = (one.fields.get("error", "") for of in (*view.replicas.values(), *view.peers.values()) for one in of)
    error = next((one for one in errors if one.startswith(OF_TLS)), None)
    return reason if error is None else noted(reason, Note.WITH_TLS_ERROR, error=error)


def _refused_login(sentinel: str, view: Viewpoint, missing: set[str]) -> Reason | None:
    """That a sentinel cannot log in at one of `missing`, by its own report, with the command that only it needs."""
    of_servers = [*view.reasons, *(one for at, of in view.replicas.items() if at in missing for one in of)]
    of_peers = [one for at, of in view.peers.items() if at in missing for one in of]
    host, _, port = sentinel.rpartition(":")
    places = listed(sorted(missing))
    for reasons, note in ((of_servers, Note.ONE_LACKS_AUTH_PASS), (of_peers, Note.ONE_LACKS_SENTINEL_PASS)):
        if code := next((one.code for one in reasons if one.code in LOGIN), None):
            reason = because(Code(code), error="")
            return noted(
                reason, note, sentinel=sentinel, places=places, host=host.strip("[]"), port=port, master=view.name
            )
    return None
