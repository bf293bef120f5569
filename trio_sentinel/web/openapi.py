"""The routes with JSON in the form of OpenAPI 3.1. The schemas are made from the classes that are the documents."""

from __future__ import annotations

from functools import cache
from typing import Any, Final

import msgspec

from trio_sentinel.adapters.system import VERSION
from trio_sentinel.reports.history import HistoryReport, JournalEntry
from trio_sentinel.reports.status import MasterReport, StatusReport

_NAME: Final = {"name": "name", "in": "path", "required": True, "schema": {"type": "string"}}
_AFTER: Final = {"name": "after", "in": "query", "schema": {"type": "integer"}, "description": "Entries after this id"}
_ADDRESS: Final = {
    "name": "address",
    "in": "query",
    "schema": {"type": "string"},
    "description": "HOST:PORT of the server; HAProxy can send it in X-Haproxy-Server-State instead",
}
_LAG: Final = {
    "name": "lag",
    "in": "query",
    "schema": {"type": "string", "examples": ["1048576", "10MB"]},
    "description": "Maximum replication lag",
}
_WAIT: Final = {
    "name": "wait",
    "in": "query",
    "schema": {"type": "number", "minimum": 0, "maximum": 60},
    "description": "Long poll: wait up to this many seconds for the result to differ from state",
}
_STATE: Final = {
    "name": "state",
    "in": "query",
    "schema": {"type": "string", "enum": ["up", "down"]},
    "description": "The result of the last check; HAProxy can send it in X-Haproxy-Server-State instead",
}
_ROLE: Final[list[dict[str, Any]]] = [_NAME, _ADDRESS, _WAIT, _STATE]
_ONE_MASTER: Final = {"name": "master", "in": "query", "schema": {"type": "string"}, "description": "Only this master"}
_LIMIT: Final = {"name": "limit", "in": "query", "schema": {"type": "integer", "maximum": 1000, "default": 100}}

_DOCUMENTS: Final[dict[str, tuple[str, type, list[dict[str, Any]]]]] = {
    "/api/v1/status": ("Status of this sentinel and all its masters", StatusReport, []),
    "/api/v1/masters/{name}": ("One master, and whether a failover would work now", MasterReport, [_NAME]),
    "/api/v1/masters/{name}/explain": ("Status, limited to one master", StatusReport, [_NAME]),
    "/api/v1/history": ("Past failovers and other events", HistoryReport, [_ONE_MASTER, _AFTER, _LIMIT]),
    "/api/v1/events": (
        "New journal entries as server-sent events; resume with Last-Event-ID or after",
        JournalEntry,
        [_AFTER],
    ),
}
_CHECKS: Final[dict[str, tuple[str, list[dict[str, Any]]]]] = {
    "/masters/{name}/primary": ("Whether clients should write to this server", _ROLE),
    "/masters/{name}/replica": ("Whether this server is a readable replica", [*_ROLE, _LAG]),
    "/masters/{name}/read-only": ("Whether clients can read from this server", [*_ROLE, _LAG]),
    "/masters/{name}/majority": ("Whether this sentinel is in the majority; if not, role checks fail", [_NAME]),
    "/health": ("Whether this sentinel can take part in a failover", []),
    "/liveness": ("Whether this sentinel is alive; if not, restart it", []),
    "/readiness": ("Whether this sentinel is serving clients", []),
}


@cache
def description() -> dict[str, Any]:
    """The whole document."""
    schemas, components = msgspec.json.schema_components(
        [shape for _, shape, _ in _DOCUMENTS.values()], ref_template="#/components/schemas/{name}"
    )
    paths: dict[str, Any] = {}
    for (path, (about, _, parameters)), schema in zip(_DOCUMENTS.items(), schemas, strict=True):
        kind = "text/event-stream" if path.endswith("/events") else "application/json"
        paths[path] = _get(about, parameters, {"200": {"description": about, "content": {kind: {"schema": schema}}}})
    for path, (about, parameters) in _CHECKS.items():
        responses = {"200": {"description": "Yes"}, "503": {"description": "No"}}
        if _WAIT in parameters:
            responses["409"] = {"description": "No (with wait, where 503 means a sentinel in a minority)"}
        paths[path] = _get(about, parameters, responses)
    return {
        "openapi": "3.1.0",
        "info": {"title": "trio-sentinel", "version": VERSION},
        "paths": paths,
        "components": {
            "schemas": components,
            "securitySchemes": {
                "password": {"type": "http", "scheme": "basic"},
                "token": {"type": "http", "scheme": "bearer"},
            },
        },
        "security": [{"password": []}, {"token": []}, {}],
    }


def _get(about: str, parameters: list[dict[str, Any]], responses: dict[str, Any]) -> dict[str, Any]:
    return {"get": {"summary": about, "parameters": parameters, "responses": responses}}
