"""Reads when certificates expire. `ssl` has no public function for that, and the dates are easy to find in DER."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from typing import Final, NamedTuple

from trio_sentinel.files import read_small
from trio_sentinel.reports.certificates import CertificateReport, certificate_report

_PEM: Final = re.compile(rb"-----BEGIN (?:TRUSTED )?CERTIFICATE-----([^-]*)-----END")
_VERSION, _UTC_TIME = 0xA0, 0x17


class Validity(NamedTuple):
    """The dates of one certificate."""

    not_before: datetime
    not_after: datetime


def validity(path: str) -> list[Validity]:
    """The dates of each certificate in a PEM file; none for what cannot be read."""
    try:
        return [_dates(base64.b64decode(found)) for found in _PEM.findall(read_small(path))]
    except OSError, ValueError, IndexError:
        return []


def read_expiry(chains: Iterable[str | None], authorities: str | None) -> tuple[CertificateReport, ...]:
    """When each file stops working. A chain ends with its first certificate to expire. A CA file ends with its last:
    it keeps the old CA during a rotation, and a public bundle always has some that are about to expire."""
    found = {}
    for path, choose in ((authorities, max), *((path, min) for path in chains)):
        if path and (dates := validity(path)):
            found[path] = certificate_report(path, *choose(dates, key=lambda one: one.not_after))
    return tuple(found.values())


def _dates(der: bytes) -> Validity:
    """RFC 5280, 4.1: the optional version, serial number, signature, issuer, validity."""
    (_, certificate), *_ = _elements(der)
    (_, signed), *_ = _elements(certificate)
    fields = [content for tag, content in _elements(signed) if tag != _VERSION]
    not_before, not_after = (_time(*one) for one in _elements(fields[3]))
    return Validity(not_before, not_after)


def _elements(data: bytes) -> Iterator[tuple[int, bytes]]:
    """The tag and content of each element of a DER sequence."""
    while data:
        tag, size, start = data[0], data[1], 2
        if size >= 0x80:
            start += size - 0x80
            size = int.from_bytes(data[2:start])
        yield tag, data[start : start + size]
        data = data[start + size :]


def _time(tag: int, content: bytes) -> datetime:
    text = content.decode("ascii")
    if tag == _UTC_TIME:
        text = ("19" if text >= "50" else "20") + text
    return datetime.fromisoformat(f"{text[:8]}T{text[8:14]}").replace(tzinfo=UTC)
