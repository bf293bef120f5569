"""The fields with which a sentinel describes an instance: SENTINEL MASTER, REPLICAS and SENTINELS."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeAlias

from trio_sentinel.model.values import Address

Fields: TypeAlias = Mapping[str, str]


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
