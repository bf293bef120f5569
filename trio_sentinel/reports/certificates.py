"""When the TLS certificates in use expire."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final

from msgspec import Struct

NOTICE: Final = timedelta(days=30)
SHORT_NOTICE: Final = 5
"""A short-lived certificate is due in the last fifth of its life. Automatic renewal usually comes at two thirds."""


class CertificateReport(Struct, frozen=True, kw_only=True):
    """A certificate file as it was when it was loaded."""

    file: str
    expires_at: datetime
    renew_by: datetime
    """From then on, ``status`` warns."""


def certificate_report(file: str, not_before: datetime, not_after: datetime) -> CertificateReport:
    """The report on a certificate with these dates."""
    notice = min(NOTICE, (not_after - not_before) / SHORT_NOTICE)
    return CertificateReport(file=file, expires_at=not_after, renew_by=(not_after - notice).replace(microsecond=0))
