"""Role checks for load balancers: whether a server has a role now, as the majority of sentinels sees it.

The paths and the statuses are those of Patroni. An address is compared as text, so it must be written as the sentinel
names it (`SENTINEL GET-MASTER-ADDR-BY-NAME`, `SENTINEL REPLICAS`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.observe.support import Support
from trio_sentinel.model.values import Address
from trio_sentinel.reports.status import MasterReport
from trio_sentinel.web.access import Refused
from trio_sentinel.web.switches import Switch

MAX_WAIT_S: Final = 60
_SIZE: Final = re.compile(r"(\d{1,18})\s*(B|kB|MB|GB|TB)?", re.IGNORECASE)
_UNITS: Final = {"": 1, "b": 1, "kb": 1024, "mb": 1024**2, "gb": 1024**3, "tb": 1024**4}
_STATE_FIELD: Final = re.compile(r"\s*(address|port)=([^;]*)")


def size_of(text: str) -> int:
    """Bytes from ``16kB``, ``64MB`` or a number. Raises Refused."""
    found = _SIZE.fullmatch(text.strip())
    if found is None:
        raise Refused(400, "lag must be a size such as 1048576, 16kB or 10MB")
    return int(found[1]) * _UNITS[(found[2] or "").lower()]


def address_of(query: Mapping[str, str], headers: Mapping[str, str]) -> str:
    """Whom a check is about: ``?address=HOST:PORT``, or what HAProxy tells with ``http-check send-state``. Raises
    Refused."""
    if "address" in query:
        address = Address.read(query["address"])  # HAProxy allows no brackets in the name of a server
        return query["address"] if address is None else str(address)
    told = dict(_STATE_FIELD.findall(headers.get("x-haproxy-server-state", "")))
    if "address" not in told or "port" not in told:
        raise Refused(400, "Missing server address: add ?address=HOST:PORT")
    host = told["address"].strip()
    return f"[{host}]:{told['port'].strip()}" if ":" in host else f"{host}:{told['port'].strip()}"


def wait_of(query: Mapping[str, str]) -> float | None:
    """How long a long poll may be held, in seconds; None for a plain check. Raises Refused."""
    if "wait" not in query:
        return None
    if not re.fullmatch(r"[0-9]{1,2}(\.[0-9]{1,3})?", query["wait"]) or float(query["wait"]) > MAX_WAIT_S:
        raise Refused(400, f"wait must be a number of seconds from 0 to {MAX_WAIT_S}")
    return float(query["wait"])


def was_up(query: Mapping[str, str], headers: Mapping[str, str]) -> bool | None:
    """The result of the client's last check: ``?state=up``, or HAProxy's header. None if unknown. Raises Refused."""
    if "state" in query:
        if query["state"] not in ("up", "down"):
            raise Refused(400, "state must be up or down")
        return query["state"] == "up"
    state = headers.get("x-haproxy-server-state")
    return None if state is None else not state.startswith("DOWN")


def why_no_majority(name: str, support: Support | None) -> str | None:
    """Why this sentinel cannot vouch for any server of the master `name`; None if it can."""
    if support is None:
        return f"No such master: {name}"
    if not support.in_minority:
        return None
    return (
        f"This sentinel is in a minority: {support.missing} of {support.voters} sentinels of {name} are unreachable, "
        "have not reported yet, or report a different master"
    )


def after_switch(master: MasterReport, switch: Switch) -> MasterReport | str:
    """The report with its new address, or why this sentinel cannot vouch for that."""
    if switch.support.config_epoch <= master.config_epoch:
        return with_notice(master, switch.support)  # its address is at least as new
    return why_no_majority(master.name, switch.support) or replace(master, address=switch.address)


def with_notice(master: MasterReport, support: Support | None) -> MasterReport:
    """The report, in which no server is the master while that is about to hand over."""
    is_leaving = support is not None and support.is_handing_over and support.config_epoch == master.config_epoch
    return replace(master, address="changing in a switchover") if is_leaving else master


def _why_no_primary(master: MasterReport, address: str, lag: int | None = None) -> str | None:
    """Why clients must not write to the server at `address`; None if they may."""
    return None if master.address == address else f"The master of {master.name} is {master.address}"


def _why_no_replica(master: MasterReport, address: str, lag: int | None = None) -> str | None:
    """Why clients should not read from that replica; None if they may."""
    replica = next((one for one in master.replicas if one.address == address), None)
    if replica is None or master.address == address:
        return f"{address} is not a replica of {master.name}"
    if replica.state != "ok":
        return f"{address} is not responding to this sentinel"
    if replica.link != "up":
        return f"{address} is not connected to its master"
    if lag is not None and (replica.lag_bytes is None or replica.lag_bytes > lag):
        behind = "an unknown number of" if replica.lag_bytes is None else replica.lag_bytes
        return f"{address} is {behind} bytes behind its master"
    return None


def _why_not_readable(master: MasterReport, address: str, lag: int | None = None) -> str | None:
    """Why clients should not read from that server; None if they may."""
    return _why_no_primary(master, address) and _why_no_replica(master, address, lag)


CHECKS: Final[Mapping[str, Callable[[MasterReport, str, int | None], str | None]]] = {
    "primary": _why_no_primary,
    "replica": _why_no_replica,
    "read-only": _why_not_readable,
}
"""The last word of the path -> what decides."""
