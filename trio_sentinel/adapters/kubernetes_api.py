"""The API of Kubernetes, as a pod uses it: a few requests with the token of its service account.

Everything here blocks, so it is called in threads. Each answer has a deadline of its own, because a thread cannot be
stopped.
"""

from __future__ import annotations

import errno
import http.client
import json
import os
import ssl
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Any, Final

from attrs import define, field, frozen

from trio_sentinel.files import read_small
from trio_sentinel.wire.conf.extras import Kubernetes

CORE: Final = "/api/v1"
DISCOVERY: Final = "/apis/discovery.k8s.io/v1"
ANSWER_S: Final = 3.0
MAX_BYTES: Final = 4 * 1024 * 1024
"""No answer to our questions is longer."""
MAX_RETRY_AFTER_S: Final = 120.0
"""A misconfigured proxy must not silence the sentinels for hours."""


class ApiError(Exception):
    """The API server was not reached, or refuses; the text says why, for people."""

    retry_after_s: float = 0.0
    """How long the API server has asked its clients to wait."""


@frozen(eq=False, repr=False)
class Answer:
    """What the API server said."""

    status: int
    document: Mapping[str, Any]

    @property
    def reason(self) -> str:
        """Its own words for an error."""
        return f"{self.status} {self.document.get('message') or self.document.get('reason') or ''}".strip()


@define(eq=False, repr=False)
class Session:
    """A connection to the API server."""

    namespace: str
    _connection: http.client.HTTPSConnection
    _token: str = field(repr=False)

    def ask(self, method: str, group: str, kind: str, name: str = "", document: object = None) -> Answer:
        """Send a request about objects in our namespace: ``ask("GET", CORE, "pods", "redis-0")``. Raises ApiError if no
        answer comes, or the API server asks to retry later."""
        path = f"{group}/namespaces/{self.namespace}/{kind}{'/' if name else ''}{name}"
        headers = {"Authorization": f"Bearer {self._token}", "Accept": "application/json"}
        if document is not None:
            headers["Content-Type"] = "application/json"
        try:
            body = None if document is None else json.dumps(document)
            self._connection.request(method, path, body, headers)
            answer = self._connection.getresponse()
            content = answer.read(MAX_BYTES)
        except (OSError, http.client.HTTPException) as error:
            raise ApiError(_told(self._connection, error)) from error
        try:
            found = json.loads(content)
        except ValueError:  # the answer of a proxy, for example
            found = None
        result = Answer(answer.status, found if isinstance(found, dict) else {})
        wait_s = _retry_after_s(answer.getheader("Retry-After", ""))
        if answer.status == 429 or (answer.status >= 500 and wait_s):
            asks = f" and asks to wait {wait_s:.0f} s" if wait_s else ""
            busy = ApiError(f"The API server is overloaded{asks}: {result.reason}")
            busy.retry_after_s = wait_s
            raise busy
        return result


def _retry_after_s(header: str) -> float:
    """The API server sends seconds; a proxy may send a date."""
    try:
        seconds = (
            float(header) if header.strip().isdecimal() else parsedate_to_datetime(header).timestamp() - time.time()
        )
    except ValueError, OverflowError:
        return 0.0
    return min(max(seconds, 0.0), MAX_RETRY_AFTER_S)


def _told(connection: http.client.HTTPSConnection, error: Exception) -> str:
    reason = error.strerror if isinstance(error, OSError) and error.strerror else str(error) or type(error).__name__
    return f"The API server at {connection.host}:{connection.port} is unavailable: {reason}"


@contextmanager
def connected(settings: Kubernetes, *, answer_s: float = ANSWER_S) -> Iterator[Session]:
    """A connection with the token and the certificate as they are on disk now: the cluster renews them. Raises ApiError
    if they cannot be used."""
    where = settings.api or _in_this_cluster()
    host, _, port = where.rpartition(":")
    try:
        namespace = settings.namespace or _line_of(Path(settings.account_dir, "namespace"))
        token = _line_of(Path(settings.account_dir, "token"))
        trusted = ssl.create_default_context(cafile=str(Path(settings.account_dir, "ca.crt")))
    except OSError as error:
        name = error.filename or f"{settings.account_dir}/ca.crt"
        raise ApiError(f"The service account cannot be used: {name}: {error.strerror or error}") from error
    trusted.verify_flags &= ~ssl.VERIFY_X509_STRICT  # CAs of older clusters have no key IDs
    connection = http.client.HTTPSConnection(host.strip("[]"), int(port), timeout=answer_s, context=trusted)
    try:
        yield Session(namespace, connection, token)
    finally:
        connection.close()


def _line_of(path: Path) -> str:
    """Checked here, because `http.client` would quote a token that is not valid in a header."""
    try:
        line = read_small(path).decode("latin-1").strip()
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None
    if not (line.isascii() and line.isprintable()):
        raise OSError(errno.EILSEQ, "It is not one line of ASCII text", str(path))
    return line


def _in_this_cluster() -> str:
    host, port = os.environ.get("KUBERNETES_SERVICE_HOST"), os.environ.get("KUBERNETES_SERVICE_PORT", "443")
    if not host:
        raise ApiError(
            "This sentinel is not running in a pod, so 'api' in [kubernetes] must be set to the API server's address"
        )
    return f"{host}:{port}"
