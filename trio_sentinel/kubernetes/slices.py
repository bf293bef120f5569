"""The EndpointSlice that says where a Service leads, and whether it may be replaced.

Each sentinel writes it, and the API server decides which one comes first: a write names the version that was read. The
configuration epoch is written together with the address, and a lower one never replaces a higher one.

An isolated sentinel cannot tell whether the majority reaches the API server. So it first leaves a challenge in the
slice, which any sentinel of the majority removes. If the challenge stays, it marks the endpoint as not ready.

A slice has one IP family. The one named after the Service decides all disputes; a dual-stack Service gets a second one
for the other family.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Mapping
from ipaddress import ip_address
from typing import Any, Final

from trio_sentinel.adapters.pods import Pod
from trio_sentinel.model.diagnosis.location import Location, Outage
from trio_sentinel.model.values import Address

EPOCH: Final = "trio-sentinel/config-epoch"
MASTER: Final = "trio-sentinel/master"
RUN_ID: Final = "trio-sentinel/run-id"
WRITTEN_BY: Final = "trio-sentinel/written-by"
CHALLENGE: Final = "trio-sentinel/challenge"
TARGET_PORT: Final = "trio-sentinel/target-port."
"""An annotation of the Service, followed by the name of one of its ports: where that port goes on the master's host."""
RELAY_PORT: Final = "trio-sentinel/relay-port"
"""An annotation of the Service: the port of ``serve --relay-port``, which takes the place of the master's."""

Document = Mapping[str, Any]


class Verdict(enum.Enum):
    """What to do with the slice that is there."""

    WRITE = "write"
    CONFIRM = "confirm"
    """Clients are not affected, but it has a challenge or lacks its pod: write it again."""
    SETTLED = "settled"
    OLDER = "older"
    """It was written under a higher epoch than ours."""
    DISPUTED = "disputed"
    """It names another master under the same epoch."""


def second_name(service: str) -> str:
    """The name of the slice for the other IP family of a dual-stack Service."""
    return f"{service}-dual-stack"


def family_of(ip: str) -> str:
    """As ``ipFamilies`` and ``addressType`` spell it."""
    return f"IPv{ip_address(ip).version}"


def slice_of(
    service: Document, name: str, location: Location, *, pod: Pod | None, by: str, known: Document | None
) -> dict[str, Any]:
    """The slice `name` that points `service` to `location`, as a replacement for `known`."""
    about = service["metadata"]
    metadata = {
        "name": name,
        "labels": {
            "kubernetes.io/service-name": about["name"],
            "endpointslice.kubernetes.io/managed-by": "trio-sentinel",
        },
        "annotations": {
            EPOCH: str(location.config_epoch),
            MASTER: str(location.address),
            RUN_ID: location.run_id,
            WRITTEN_BY: by,
        },
        # With its owner it goes, too: nothing is left behind when the Service is deleted.
        "ownerReferences": [{"apiVersion": "v1", "kind": "Service", "name": about["name"], "uid": about["uid"]}],
    }
    if known is not None:
        metadata["resourceVersion"] = known["metadata"]["resourceVersion"]
    endpoint: dict[str, Any] = {"addresses": [location.ip], "conditions": {"ready": True}}
    if pod is not None:
        endpoint["targetRef"] = {"kind": "Pod", "namespace": pod.namespace, "name": pod.name, "uid": pod.uid}
        endpoint["nodeName"] = pod.node
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": metadata,
        "addressType": family_of(location.ip),
        "ports": _ports(service, location.address.port, pod),
        "endpoints": [endpoint],
    }


def _ports(service: Document, master_port: int, pod: Pod | None) -> list[dict[str, Any]]:
    """The first port of the Service goes to the master's port. Further ones need an annotation. While a relay is being
    rolled out, a pod that does not declare its port yet still gets its clients directly."""
    relay_port = int(_notes(service).get(RELAY_PORT, master_port))
    instead = {master_port: relay_port} if pod is None or relay_port in pod.ports else {}
    first, *others = (one.get("name") for one in service["spec"].get("ports") or [{}])  # a headless one needs none
    targets = {first: master_port, **{name: _notes(service).get(f"{TARGET_PORT}{name}") for name in others}}
    return [
        {"port": instead.get(int(port), int(port)), "protocol": "TCP", **({"name": name} if name else {})}
        for name, port in targets.items()
        if port is not None
    ]


def judge(known: Document, wanted: Document, *, agreed: bool, families: Collection[str]) -> Verdict:
    """Whether `wanted` may replace `known`. `agreed`: most sentinels name the master in `wanted`. `families`: those
    that this slice may have."""
    old, new = _notes(known), _notes(wanted)
    old_epoch, new_epoch = int(old.get(EPOCH, -1)), int(new[EPOCH])
    if new_epoch != old_epoch:
        return Verdict.WRITE if new_epoch > old_epoch else Verdict.OLDER
    if old.get(MASTER) != new[MASTER] and old.get(RUN_ID) != new[RUN_ID] and not agreed:
        return Verdict.DISPUTED
    moved = old.get(RUN_ID) != new[RUN_ID] and _places(known) != _places(wanted)  # one process may have two addresses
    if moved or _terms(known) != _terms(wanted) or not _is_ready(known):
        return Verdict.WRITE
    if known["addressType"] not in families:
        return Verdict.WRITE
    lacks_pod = _has_pod(wanted) and not _has_pod(known)
    return Verdict.CONFIRM if CHALLENGE in old or lacks_pod else Verdict.SETTLED


def record_of(known: Document) -> tuple[Address, int] | None:
    """The master that the slice names, and its epoch."""
    notes = _notes(known)
    address = Address.read(notes.get(MASTER, ""))
    return None if address is None else (address, int(notes.get(EPOCH, -1)))


def is_stale(known: Document, outage: Outage) -> bool:
    """Whether the slice sends clients to the master that is down, or to an earlier one."""
    notes = _notes(known)
    is_newer = int(notes.get(EPOCH, -1)) > outage.config_epoch and notes.get(MASTER) != str(outage.address)
    return _is_ready(known) and not is_newer


def is_superseded(known: Document, location: Location) -> bool:
    """Whether the slice sends clients to an earlier master or process than `location`."""
    notes = _notes(known)
    is_newer = int(notes.get(EPOCH, -1)) > location.config_epoch
    return _is_ready(known) and not is_newer and notes.get(RUN_ID) != location.run_id


def challenge_of(known: Document) -> str | None:
    """The challenge that the majority has not answered yet."""
    return _notes(known).get(CHALLENGE)


def may_challenge(known: Document, config_epoch: int) -> bool:
    """Whether an isolated sentinel may doubt the slice. One with a higher epoch was written by the majority."""
    return _is_ready(known) and int(_notes(known).get(EPOCH, -1)) <= config_epoch


def challenged(known: Document, challenge: str) -> dict[str, Any]:
    """`known` with a challenge. Clients are not affected."""
    return {**known, "metadata": {**known["metadata"], "annotations": {**_notes(known), CHALLENGE: challenge}}}


def closed(known: Document) -> dict[str, Any]:
    """`known` without a ready endpoint, so that new connections are refused."""
    return {**known, "endpoints": [{**endpoint, "conditions": {"ready": False}} for endpoint in known["endpoints"]]}


def _is_ready(document: Document) -> bool:
    return any((one.get("conditions") or {}).get("ready", True) for one in document.get("endpoints") or ())


def _has_pod(document: Document) -> bool:
    return any("targetRef" in endpoint for endpoint in document.get("endpoints") or ())


def _notes(document: Document) -> Mapping[str, str]:
    return document["metadata"].get("annotations") or {}


def _places(document: Document) -> list[str]:
    return [address for endpoint in document.get("endpoints") or () for address in endpoint["addresses"]]


def _terms(document: Document) -> tuple[object, ...]:
    """What depends on the Service and on the port of the master."""
    ports = [(port.get("name") or "", port.get("port")) for port in document.get("ports") or ()]
    return ports, [owner["uid"] for owner in document["metadata"].get("ownerReferences") or ()]
