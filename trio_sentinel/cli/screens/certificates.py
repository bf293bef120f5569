"""Warnings about certificates that are about to expire."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime

from rich.console import RenderableType
from rich.text import Text

from trio_sentinel.cli.screens import page
from trio_sentinel.reports.certificates import CertificateReport
from trio_sentinel.reports.cluster import ClusterReport


def due(report: ClusterReport) -> list[tuple[str, CertificateReport]]:
    """The certificates to renew now, each with its place."""
    owners = [(f"at {report.sentinel.address}", report.sentinel.certificates)]
    owners += [(f"at {one.address}", one.certificates) for one in report.asked]
    owners.append(("of this client", report.client_certificates))
    now = datetime.now(UTC)
    return [(place, one) for place, certificates in owners for one in certificates if one.renew_by <= now]


def expiry_lines(report: ClusterReport) -> Iterator[RenderableType]:
    """A line for each of them, and what to do."""
    if found := due(report):
        yield Text()
        for place, one in found:
            verb = "expires" if one.expires_at > datetime.now(UTC) else "EXPIRED"
            text = f"The certificate {one.file} {place} {verb} on {one.expires_at:%Y-%m-%d at %H:%M} UTC."
            yield page.say(text, page.POOR)
        yield page.say("Renew the files, and reload the sentinels (SIGHUP) and servers that use them.", page.QUIET)
