"""Receivers over HTTPS, with a private CA as ``openssl req -x509`` creates it: without key usage."""

from __future__ import annotations

import json
import os
import ssl
import subprocess
import sys
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
import trustme
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from trio_sentinel.notify import send


def plain_authority() -> trustme.CA:
    usual, now = trustme.CA(), datetime.now(UTC)
    key = serialization.load_pem_private_key(usual.private_key_pem.bytes(), None)
    name = x509.load_pem_x509_certificate(usual.cert_pem.bytes()).subject
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    builder = builder.add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    pem = builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
    return trustme.CA.from_pem(pem, usual.private_key_pem.bytes())


class Accepts(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()


@pytest.mark.slow
@pytest.mark.parametrize("case", ["trusted", "another authority", "another name"])
@pytest.mark.parametrize("scheme", ["https", "jsons"], ids=["webhook", "Apprise"])
def test_such_an_authority_is_accepted_and_still_verified(scheme: str, case: str, tmp_path) -> None:
    authority, context = plain_authority(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("other.example" if case == "another name" else "127.0.0.1").configure_cert(context)
    (plain_authority() if case == "another authority" else authority).cert_pem.write_to_path(ca := tmp_path / "ca.pem")
    with HTTPServer(("127.0.0.1", 0), Accepts) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever).start()
        url = f"{scheme}://127.0.0.1:{server.server_port}/"
        message = {"id": "1", "title": "Title", "text": "Text", "level": "info"}
        order = {"webhook": url if scheme == "https" else None, "url": url, "secret_file": None, "message": message}
        trust = {"SSL_CERT_FILE": str(ca), "REQUESTS_CA_BUNDLE": str(ca), "no_proxy": "*"}
        try:
            command = [sys.executable, "-P", send.__file__]
            done = subprocess.run(command, input=json.dumps(order), text=True, env=os.environ | trust, check=False)
        finally:
            server.shutdown()
    assert done.returncode == (0 if case == "trusted" else send.AGAIN)
