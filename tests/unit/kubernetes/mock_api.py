"""An API server on this machine that knows enough of Kubernetes for its clients here: names, tokens, versions."""

from __future__ import annotations

import json
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import trustme
from attrs import Factory, define

from trio_sentinel.wire.conf.extras import Kubernetes

NAMESPACE = "shop"


@define(eq=False)
class MockApi:
    """Its objects, and how it misbehaves."""

    settings: Kubernetes
    objects: dict[tuple[str, str], dict[str, Any]] = Factory(dict)
    """By kind and name."""
    token: str = "first"
    hangs: threading.Event | None = None
    """While it is there and not set, nobody gets an answer."""
    refuses: int = 0
    retry_after: str | None = None
    asked: list[tuple[str, str]] = Factory(list)
    before_write: Any = None
    """Called once before the next write, as if somebody else were faster."""
    _version: int = 0
    _lock: threading.Lock = Factory(threading.Lock)

    def put(self, kind: str, name: str, /, **document: Any) -> dict[str, Any]:
        """Set an object as an administrator would."""
        self._version += 1
        metadata = {"name": name, "uid": f"uid-{self._version}", **document.pop("metadata", {})}
        metadata["resourceVersion"] = str(self._version)
        self.objects[kind, name] = {"metadata": metadata, **document}
        return self.objects[kind, name]

    def add_service(self, name: str = "redis-master", **spec: Any) -> None:
        """A Service without selector."""
        self.put("services", name, spec={"ports": [{"name": "redis", "port": 6379}], **spec})

    def leads_to(self, name: str = "redis-master") -> list[str]:
        """The addresses to which a Service leads."""
        known = self.objects.get(("endpointslices", name))
        ready = [] if known is None else [one for one in known["endpoints"] if one["conditions"]["ready"]]
        return [ip for one in ready for ip in one["addresses"]]

    def answer(self, method: str, path: str, token: str, sent: Any) -> tuple[int, Any]:
        """Carry out one request."""
        if self.hangs is not None:
            self.hangs.wait(20)
        parts = path.partition("/namespaces/")[2].split("/")
        place, kind, name = (*parts, "")[:3]
        self.asked.append((method, "/".join(parts[1:])))
        if self.refuses:
            return _no(self.refuses, "refused")
        if token != f"Bearer {self.token}" or place != NAMESPACE:
            return _no(401, "Unauthorized")
        if method != "GET" and self.before_write is not None:
            before, self.before_write = self.before_write, None
            before()
        with self._lock:
            return self._carry_out(method, kind, name or (sent or {}).get("metadata", {}).get("name", ""), sent)

    def _carry_out(self, method: str, kind: str, name: str, sent: Any) -> tuple[int, Any]:
        known = self.objects.get((kind, name))
        if method == "POST":
            if known is not None:
                return _no(409, "AlreadyExists")
        elif known is None:
            return _no(404, "NotFound")
        if method == "GET":
            return 200, known
        if known is not None:
            terms = sent["metadata"] if method == "PUT" else sent["preconditions"]
            if terms["resourceVersion"] != known["metadata"]["resourceVersion"]:
                return _no(409, "Conflict")
            if method == "DELETE":
                return 200, self.objects.pop((kind, name))
            if known["addressType"] != sent["addressType"]:
                return _no(422, "Invalid")
        return 201 if known is None else 200, self.put(kind, name, **sent)


def _no(status: int, reason: str) -> tuple[int, Any]:
    return status, {"kind": "Status", "reason": reason, "message": f"it is {reason}"}


@contextmanager
def mock_api(place: Path, **settings: Any) -> Iterator[MockApi]:
    """It runs while the block runs; `place` gets the files of a service account."""
    authority = trustme.CA()
    authority.cert_pem.write_to_path(str(place / "ca.crt"))
    (place / "token").write_text("first\n")
    (place / "namespace").write_text(NAMESPACE)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    authority.issue_cert("127.0.0.1").configure_cert(context)

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def _serve(self) -> None:
            length = int(self.headers.get("content-length") or 0)
            sent = json.loads(self.rfile.read(length)) if length else None
            status, document = api.answer(self.command, self.path, self.headers["authorization"], sent)
            content = json.dumps(document).encode()
            self.send_response(status)
            self.send_header("content-length", str(len(content)))
            if api.retry_after is not None:
                self.send_header("retry-after", api.retry_after)
            self.end_headers()
            self.wfile.write(content)

        do_GET = do_POST = do_PUT = do_DELETE = _serve  # noqa: N815 - the names of the standard library

        def log_message(self, *about: Any) -> None:
            """Quiet."""

    class Server(ThreadingHTTPServer):
        daemon_threads = True
        block_on_close = False

        def handle_error(self, request: Any, client_address: Any) -> None:
            """A client that has gone."""

    with Server(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        api = MockApi(Kubernetes(api=f"127.0.0.1:{server.server_port}", account_dir=str(place), **settings))
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05})
        thread.start()
        try:
            yield api
        finally:
            server.shutdown()
            thread.join()
