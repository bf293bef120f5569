"""The TLS context that `serve` shares with the other clients."""

from __future__ import annotations

import ssl

import pytest

from trio_sentinel.follow.tls import client_context


def test_certificates_are_verified_but_not_more_strictly_than_by_the_servers(monkeypatch: pytest.MonkeyPatch) -> None:
    since_python_3_13 = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    since_python_3_13.verify_flags |= ssl.VERIFY_X509_STRICT
    monkeypatch.setattr(ssl, "create_default_context", lambda **_: since_python_3_13)
    context = client_context()
    assert context.verify_mode is ssl.CERT_REQUIRED
    assert not context.verify_flags & ssl.VERIFY_X509_STRICT
