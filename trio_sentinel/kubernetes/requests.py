"""Reads and writes the EndpointSlices of one Service. Everything here blocks, and raises ApiError."""

from __future__ import annotations

import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import cached_property
from typing import Any, Final

from attrs import define
from msgspec.structs import replace

from trio_sentinel.adapters.kubernetes_api import CORE, DISCOVERY, Answer, ApiError, Session, connected
from trio_sentinel.adapters.lookup import ask_system_for_all
from trio_sentinel.adapters.pods import Pod, find_pod, pod_named
from trio_sentinel.kubernetes import slices
from trio_sentinel.kubernetes.slices import Document, Verdict, family_of, judge, second_name, slice_of
from trio_sentinel.model.diagnosis.location import Location, Outage
from trio_sentinel.model.values import Address
from trio_sentinel.wire.conf.extras import Kubernetes

SLICES: Final = "endpointslices"
CLOSED: Final = "closed"
MAX_CONFLICTS: Final = 10


class Outvoted(ApiError):
    """The slice has a higher epoch, or names another master under the same one."""

    record: tuple[Address, int] | None = None
    """The master and the epoch in the slice."""


def publish(settings: Kubernetes, service: str, location: Location, by: str) -> str | None:
    """Point `service` to `location`, unless a slice is newer. Returns the new target if clients are affected."""
    with _session(settings, service) as session:
        about = _service(session, service)
        families = about["spec"].get("ipFamilies") or ()
        writer = _Writer(session, about, location, by)
        family, changed = writer.write(service, families or ("IPv4", "IPv6"))
        if others := [one for one in families if one != family]:
            if writer.ip(others) is not None:
                changed += writer.write(second_name(service), others)[1]
            else:  # usual for a headless Service, which has both families even in a single-stack cluster
                _close_second(session, service, lambda known: slices.is_superseded(known, location))
    return f"{location.address} ({', '.join(changed)}), config-epoch {location.config_epoch}" if changed else None


def withdraw(settings: Kubernetes, service: str, outage: Outage) -> str | None:
    """Mark the endpoint as not ready, because another pod may get its address. Returns `CLOSED` if it was ready."""
    with _session(settings, service) as session:
        was_ready = _close(session, service, lambda known: slices.is_stale(known, outage))
        _close_second(session, service, lambda known: slices.is_stale(known, outage))
    return CLOSED if was_ready else None


def challenge(settings: Kubernetes, service: str, config_epoch: int, unanswered: str | None) -> str | None:
    """One step of an isolated sentinel: leave a challenge in the slice, or close the Service if the challenge
    `unanswered` is still there. Returns the challenge that is open now, or `CLOSED`."""
    with _session(settings, service) as session:
        before = _slice(session, service)
        if before is None or not slices.may_challenge(before, config_epoch):
            return None
        found = slices.challenge_of(before)
        if found is None:
            found = uuid.uuid4().hex
            return found if _write(session, service, before, slices.challenged(before, found)) else None
        if found != unanswered:
            return found  # of another isolated sentinel
        if not _write(session, service, before, slices.closed(before)):
            return None
        _close_second(session, service, lambda known: slices.may_challenge(known, config_epoch))
        return CLOSED


@define(eq=False, slots=False)
class _Writer:
    """Writes the slices for one location of the master."""

    _session: Session
    _service: Document
    _location: Location
    _by: str

    def write(self, name: str, families: Sequence[str]) -> tuple[str, list[str]]:
        """Update one slice. Returns its IP family, and its address if that is new to clients."""
        location = self._location
        for _ in range(MAX_CONFLICTS):
            before = _slice(self._session, name)
            family = "" if before is None else before["addressType"]
            ip = (self.ip([family]) if family in families else None) or self.ip(families)
            if ip is None:
                raise ApiError(
                    f"The Service {self._service['metadata']['name']} is {families[0]}, but the master "
                    f"{location.address} has no such address. Set the Service's ipFamilies to {family_of(location.ip)}"
                )
            wanted = slice_of(self._service, name, replace(location, ip=ip), pod=self._pod, by=self._by, known=before)
            verdict = Verdict.WRITE
            if before is not None:
                verdict = judge(before, wanted, agreed=location.agreed, families=families)
                if verdict is Verdict.SETTLED:
                    return before["addressType"], []
                if verdict in (Verdict.OLDER, Verdict.DISPUTED):
                    raise _outvoted(before, verdict, location)
            if _write(self._session, name, before, wanted):
                return wanted["addressType"], [ip] if verdict is Verdict.WRITE else []
        raise ApiError(f"The EndpointSlice {name} cannot be written: another writer keeps changing it")

    def ip(self, families: Sequence[str]) -> str | None:
        """An address of the master in one of `families`, preferably the one that this sentinel uses."""
        if family_of(self._location.ip) in families:
            return self._location.ip
        return next((ip for ip in self._ips if family_of(ip) in families), None)

    @cached_property
    def _pod(self) -> Pod | None:
        """A pod without the address that has answered is a successor with the same name."""
        name = pod_named(self._location.address.host)
        pod = None if name is None else find_pod(self._session, name)
        return pod if pod is not None and self._location.ip in pod.ips else None

    @cached_property
    def _ips(self) -> Sequence[str]:
        found = ask_system_for_all(self._location.address.host) if self._pod is None else self._pod.ips
        return found if self._location.ip in found else ()  # DNS may be stale


@contextmanager
def _session(settings: Kubernetes, service: str) -> Iterator[Session]:
    try:
        with connected(settings) as session:
            yield session
    except (AttributeError, LookupError, TypeError, ValueError) as error:  # others can write these objects, too
        told = f"{type(error).__name__}: {error}"
        raise ApiError(f"The Service {service} or its EndpointSlice is malformed: {told}") from error


def _service(session: Session, service: str) -> Document:
    answer = session.ask("GET", CORE, "services", service)
    if answer.status != 200:
        raise ApiError(f"The Service {service} cannot be read: {answer.reason}")
    if answer.document["spec"].get("selector"):
        raise ApiError(f"The Service {service} has a selector, so Kubernetes also sends clients to replicas")
    return answer.document


def _slice(session: Session, name: str, missing: Sequence[int] = (404,)) -> Document | None:
    known = session.ask("GET", DISCOVERY, SLICES, name)
    if known.status not in (200, *missing):
        raise ApiError(f"The EndpointSlice {name} cannot be read: {known.reason}")
    return known.document if known.status == 200 else None


def _close(session: Session, name: str, is_due: Callable[[Document], bool], missing: Sequence[int] = (404,)) -> bool:
    """Mark the endpoint as not ready if `is_due`. After a conflict the other writer has the newer information."""
    before = _slice(session, name, missing)
    return before is not None and is_due(before) and _write(session, name, before, slices.closed(before))


def _close_second(session: Session, service: str, is_due: Callable[[Document], bool]) -> None:
    """The Role for a single-stack Service need not allow reading this slice."""
    _close(session, second_name(service), is_due, missing=(403, 404))


def _write(session: Session, name: str, before: Document | None, wanted: dict[str, Any]) -> bool:
    """False if another writer was faster."""
    answer = _replace(session, name, before, wanted)
    if answer.status not in (200, 201, 404, 409):
        raise ApiError(f"The EndpointSlice {name} cannot be written: {answer.reason}")
    return answer.status in (200, 201)


def _replace(session: Session, name: str, before: Document | None, wanted: dict[str, Any]) -> Answer:
    if before is None:
        return session.ask("POST", DISCOVERY, SLICES, document=wanted)
    if before["addressType"] == wanted["addressType"]:
        return session.ask("PUT", DISCOVERY, SLICES, name, wanted)
    # The address type is immutable.
    condition = {"resourceVersion": before["metadata"]["resourceVersion"]}
    removed = session.ask("DELETE", DISCOVERY, SLICES, name, {"preconditions": condition})
    if removed.status != 200:
        return removed
    wanted["metadata"].pop("resourceVersion")
    return session.ask("POST", DISCOVERY, SLICES, document=wanted)


def _outvoted(known: Document, verdict: Verdict, location: Location) -> Outvoted:
    name = known["metadata"]["name"]
    if verdict is Verdict.OLDER:
        why = "has a higher epoch than this sentinel knows"
    else:
        why = "points to another master with the same epoch"
    error = Outvoted(
        f"The EndpointSlice {name} {why}, and was not changed to {location.address}, config-epoch "
        f"{location.config_epoch}. If that is the right master, run: kubectl delete endpointslice {name}"
    )
    error.record = slices.record_of(known)
    return error
