"""Where pods are. A pod keeps its name and gets another address whenever it starts, and the cluster DNS
may give the old one for half a minute. The API server knows the new one immediately.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Final, NamedTuple

from attrs import define

from trio_sentinel.adapters.kubernetes_api import CORE, ApiError, Session, connected
from trio_sentinel.adapters.lookup import ask_system_for_all
from trio_sentinel.wire.conf.extras import DNS_LABEL, Kubernetes

ANSWER_S: Final = 1.0
SKIPPED_S: Final = 10.0
"""How long DNS is asked instead after the API server has not answered."""


class PodName(NamedTuple):
    """The name of a pod behind a headless Service: ``POD.SERVICE.NAMESPACE.svc``, usually with the domain of the
    cluster."""

    pod: str
    service: str
    namespace: str


def pod_named(host: str) -> PodName | None:
    """The parts of a host name; None if it names no pod."""
    parts = host.lower().rstrip(".").split(".")
    if len(parts) < 4 or parts[3] != "svc" or not all(map(DNS_LABEL.fullmatch, parts[:3])):
        return None
    return PodName(*parts[:3])


class Pod(NamedTuple):
    """What the API server knows of a pod."""

    name: str
    namespace: str
    uid: str | None
    node: str | None
    ips: tuple[str, ...]
    ports: frozenset[int] = frozenset()
    """Those that its containers declare."""


def find_pod(session: Session, name: PodName) -> Pod | None:
    """None if there is no such pod in our namespace, or we may not read it. Blocks. Raises ApiError."""
    if session.namespace != name.namespace:
        return None
    answer = session.ask("GET", CORE, "pods", name.pod)
    about, spec, status = (answer.document.get(key) or {} for key in ("metadata", "spec", "status"))
    if answer.status != 200 or (spec.get("hostname"), spec.get("subdomain")) != (name.pod, name.service):
        return None
    ips = tuple(one["ip"] for one in status.get("podIPs") or ())
    ports = frozenset(port["containerPort"] for one in spec.get("containers") or () for port in one.get("ports") or ())
    return Pod(name.pod, name.namespace, about.get("uid"), spec.get("nodeName"), ips, ports)


@define(eq=False, repr=False)
class PodNames:
    """Looks names up: those of pods in our namespace at the API server, all others in DNS."""

    _settings: Kubernetes
    _skipped_until_s: float = 0.0

    def ask(self, host: str) -> Sequence[str]:
        """The addresses of `host`, the best one first. Blocks."""
        name = pod_named(host)
        if name is not None and time.monotonic() >= self._skipped_until_s:
            try:
                found = self._find(name)
            except ApiError as error:
                self._skipped_until_s = time.monotonic() + max(SKIPPED_S, error.retry_after_s)
            else:
                if found:
                    return found
        return ask_system_for_all(host)

    def _find(self, name: PodName) -> tuple[str, ...]:
        """Empty if there is no such pod, it has no address yet, or we may not ask for it."""
        with connected(self._settings, answer_s=ANSWER_S) as session:
            pod = find_pod(session, name)
        return () if pod is None else pod.ips
