"""The child process that brings one message to one receiver.

It reads a request as JSON from its standard input, so that no address and no secret is in the list of processes, and
prints why it failed. It imports nothing of this package, so that it starts quickly.
Exit status 1: try again; 2: that would not help.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import json
import ssl
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from typing import Any, NoReturn

AGAIN, NEVER = 1, 2
MAX_SECRET = 65536


def fail(status: int, text: str) -> NoReturn:
    """End, with the reason for the log. `text` must hold nothing of an address."""
    print(text)
    sys.exit(status)


def signature(secret: bytes, message_id: str, at_s: int, body: bytes) -> str:
    """As standardwebhooks.com says; a secret that begins with ``whsec_`` is base64."""
    if secret.startswith(b"whsec_"):
        secret = base64.b64decode(secret.removeprefix(b"whsec_"))
    signed = b"%b.%d.%b" % (message_id.encode(), at_s, body)
    return "v1," + base64.b64encode(hmac.new(secret, signed, hashlib.sha256).digest()).decode()


class _NoRedirect(urllib.request.HTTPRedirectHandler):
    """A message goes to the address that was given, and nowhere else."""

    def redirect_request(self, *about: Any) -> None:
        """None ends in an error with the status."""


def post(url: str, secret_file: str | None, message: dict[str, Any]) -> None:
    """To a webhook."""
    body, at_s = json.dumps(message).encode(), int(time.time())
    headers = {"Content-Type": "application/json", "webhook-id": message["id"], "webhook-timestamp": str(at_s)}
    if secret_file is not None:
        try:
            with open(secret_file, "rb") as file:
                secret = file.read(MAX_SECRET + 1)
        except OSError as error:
            fail(AGAIN, f"secret_file cannot be read: {error.strerror}")
        if len(secret) > MAX_SECRET:
            fail(NEVER, f"secret_file is larger than {MAX_SECRET:,} bytes")
        headers["webhook-signature"] = signature(secret.strip(), message["id"], at_s, body)
    if not url.startswith(("http://", "https://")):
        fail(NEVER, "webhook must begin with http:// or https://")
    there = urllib.parse.urlsplit(url)
    if there.username is not None:
        login = f"{urllib.parse.unquote(there.username)}:{urllib.parse.unquote(there.password or '')}"
        headers["Authorization"] = f"Basic {base64.b64encode(login.encode()).decode()}"
        url = there._replace(netloc=there.netloc.rpartition("@")[2]).geturl()
    try:
        request = urllib.request.Request(url, data=body, headers=headers, method="POST")
        with urllib.request.build_opener(_NoRedirect).open(request, timeout=20):
            pass
    except urllib.error.HTTPError as error:
        fail(AGAIN, f"HTTP status {error.code}")
    except urllib.error.URLError as error:
        reason = error.reason
        fail(AGAIN, reason.strerror or type(reason).__name__ if isinstance(reason, OSError) else "no connection")


def by_apprise(url: str, message: dict[str, Any]) -> None:
    """To any service that Apprise knows."""
    try:
        import apprise
    except ImportError:
        fail(NEVER, "'urls' needs the apprise package: pip install 'trio-sentinel[notify]'")
    receiver = apprise.Apprise()
    if not receiver.add(url):
        fail(NEVER, "Apprise does not support this URL")
    # Without body_format the text goes out unescaped where a service takes HTML, as mail does.
    if not receiver.notify(
        title=message["title"],
        body=message["text"],
        body_format=apprise.NotifyFormat.TEXT,
        notify_type=message["level"],
    ):
        fail(AGAIN, "Apprise could not deliver it")


def accept_usual_authorities() -> None:
    """Python's strict checks reject a CA without key usage, which is what ``openssl req -x509`` creates. Chains and
    host names are still verified. Apprise takes no context, so this changes the defaults of the whole process."""
    strict, create = ssl.VERIFY_X509_STRICT, ssl.create_default_context

    def lenient(*arguments: Any, **keywords: Any) -> ssl.SSLContext:
        context = create(*arguments, **keywords)
        context.verify_flags &= ~strict
        return context

    # For smtplib, urllib and urllib3, in this order.
    vars(ssl).update(create_default_context=lenient, _create_default_https_context=lenient, VERIFY_X509_STRICT=0)


def main() -> None:
    """Do what the order says."""
    accept_usual_authorities()
    order = json.load(sys.stdin)
    try:
        if order["webhook"] is not None:
            post(order["webhook"], order["secret_file"], order["message"])
        else:
            by_apprise(order["url"], order["message"])
    except Exception as error:  # its text may have the address in it
        fail(AGAIN, type(error).__name__)


if __name__ == "__main__":
    main()
