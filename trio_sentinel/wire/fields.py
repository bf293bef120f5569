"""Decodes what clients get from SENTINEL MASTER, MASTERS, REPLICAS, SENTINELS and GET-MASTER-ADDR-BY-NAME, and INFO."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, TypeAlias

from trio_sentinel.errors import ProtocolError
from trio_sentinel.model.values import Address
from trio_sentinel.wire.replies import ErrorText, as_map

Fields: TypeAlias = Mapping[str, str]
READ_REPLICAS: Final = "read-replicas"
"""A field of ``SENTINEL MASTER`` on the discovery port: the replicas' own addresses, separated by commas."""
WITHHELD: Final = "IDONTKNOW"
"""The error with which a sentinel sends a client to the next one."""


def fields_of(reply: object) -> dict[str, str]:
    """The description of one instance; empty for an error or any other reply."""
    try:
        return {str(name): str(text) for name, text in as_map(reply).items()}
    except ProtocolError:
        return {}


def instances_of(reply: object) -> tuple[dict[str, str], ...]:
    """The descriptions in a list; none for an error."""
    return tuple(map(fields_of, reply)) if isinstance(reply, list) else ()


def master_address(reply: object, described: object = None) -> Address | None:
    """The reply to GET-MASTER-ADDR-BY-NAME; None for an unknown master or an error. An address that is only withheld
    is taken from `described`, the reply to SENTINEL MASTER: for callers that compare several sentinels."""
    if isinstance(reply, ErrorText) and reply.text.startswith(WITHHELD) and fields_of(described):
        return address_of(fields_of(described))
    if isinstance(reply, list) and len(reply) == 2:
        return address_of({"ip": reply[0], "port": reply[1]})
    return None


def number(fields: Fields, name: str, default: int = 0) -> int:
    """A field as a number."""
    text = str(fields.get(name, ""))[:20]
    return int(text) if text.removeprefix("-").isdecimal() and text.isascii() else default


def info_fields(reply: object) -> dict[str, str]:
    """The ``name:value`` lines in a reply to INFO; nothing in an error."""
    lines = reply.splitlines() if isinstance(reply, str) else ()
    return dict(line.split(":", 1) for line in lines if ":" in line)


def address_of(fields: Fields) -> Address:
    """Where the instance listens."""
    return Address(str(fields.get("ip", "")), number(fields, "port"))


def flags_of(fields: Fields) -> set[str]:
    """Its flags, such as ``s_down``."""
    return set(str(fields.get("flags", "")).split(","))
