"""Settings that redis-sentinel would refuse in sentinel.conf: the optional file ``sentinel.toml`` next to it.

`Extras` is the file: a field is a key, and a field that is such a class itself is a table. The limits of a value are
in its type and its `__post_init__`. The tables that rules read are in ``model/settings.py``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final, Literal, TypeAlias

from msgspec import Struct

from trio_sentinel.errors import ConfigError
from trio_sentinel.model.settings import ExtraSettings
from trio_sentinel.model.structs import StrPath, convert_fields, hiding
from trio_sentinel.model.values import Address
from trio_sentinel.wire.toml_files import Invalid, as_struct, parse_toml

LogFormat: TypeAlias = Literal["stock", "json"]


def _refuse_empty(**values: StrPath | None) -> None:
    for name, value in values.items():
        if value == "":
            raise ValueError(f"'{name}' must not be empty")


class Http(Struct, frozen=True, kw_only=True):
    """The table ``[http]``: the HTTP port for the dashboard, health checks and metrics (docs/http.md)."""

    listen: str
    """The address to listen on, as ``host:port``. ``[::]:port`` serves both IPv4 and IPv6."""
    hosts: tuple[str, ...] = ()
    """Host names that clients without a password may use, besides ``localhost`` and IP addresses."""
    tls: bool = False
    """Serve HTTPS, with the certificates of the sentinel's TLS port."""

    def __post_init__(self) -> None:
        convert_fields(self)
        if Address.read(self.listen) is None:
            raise ValueError("'listen' must be HOST:PORT, such as \"127.0.0.1:8080\"")


class Peers(Struct, frozen=True, kw_only=True):
    """The table ``[peers]``: sentinels authenticate each other with a shared secret (docs/security.md)."""

    secret_file: StrPath
    """The file that contains the shared secret."""
    require: bool = False
    """Ignore unauthenticated sentinels."""
    admit: tuple[str, ...] = ()
    """Sentinels that are trusted without authentication, by ID or ``host:port``."""

    def __post_init__(self) -> None:
        convert_fields(self)
        _refuse_empty(secret_file=self.secret_file)


class Journal(Struct, frozen=True, kw_only=True):
    """The table ``[journal]``: the record of events behind ``history`` (docs/monitoring.md)."""

    enabled: bool = True
    """Write the journal to disk."""
    path: StrPath | None = None
    """The journal file. Defaults to the path of the state file plus ``.journal``."""
    max_mb: int = 32
    """The size limit, in MB."""
    max_days: int = 365
    """How many days to keep entries."""

    def __post_init__(self) -> None:
        convert_fields(self)
        _refuse_empty(path=self.path)
        for name, value in (("max_mb", self.max_mb), ("max_days", self.max_days)):
            if value < 1:
                raise ValueError(f"'{name}' must be at least 1, not {value}")


DEFAULT_JOURNAL: Final = Journal()


class Notify(Struct, frozen=True, kw_only=True):
    """The table ``[notify]``: notifications by webhook, mail, chat or pager (docs/monitoring.md)."""

    events: tuple[Literal["failover", "down", "problem", "change", "loss"], ...] = (
        "failover",
        "down",
        "problem",
        "loss",
    )
    """Which events to send. ``"change"`` can be added."""
    webhook: str | None = None
    """A URL that receives each notification as JSON."""
    secret_file: StrPath | None = None
    """The file with the secret that signs webhook requests."""
    urls: tuple[str, ...] = ()
    """Apprise URLs for mail, chat and pagers."""

    __repr__ = hiding("webhook", "urls")

    def __post_init__(self) -> None:
        convert_fields(self)
        _refuse_empty(webhook=self.webhook, secret_file=self.secret_file)


def unusable_urls(notify: Notify | None) -> Iterator[str]:
    """What is wrong with each URL that cannot work, without its text, which may be secret. This does not keep a
    sentinel from starting: it is needed for failovers more than for notifications."""
    if notify is None:
        return
    if notify.webhook is not None and not re.match(r"https?://[^/\s]", notify.webhook):
        yield "notify.webhook must begin with http:// or https:// and a host"
    for index, url in enumerate(notify.urls):
        if not re.match(r"\s*[A-Za-z0-9][A-Za-z0-9+.-]*://", url):
            yield f"notify.urls[{index}] must begin with a scheme, such as mailto:// or slack://"


SERVICE_ACCOUNT: Final = "/var/run/secrets/kubernetes.io/serviceaccount"
DNS_LABEL: Final = re.compile("[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


class Kubernetes(Struct, frozen=True, kw_only=True):
    """The table ``[kubernetes]``: Services that point to the current master (docs/deploy/kubernetes.md)."""

    services: dict[str, str] = {}
    """Maps a master's name to the name of its Service, which must have no selector."""
    namespace: str | None = None
    """The namespace of the Services and the server pods. Defaults to that of the sentinel's pod."""
    api: str | None = None
    """``host:port`` of the API server, for a sentinel outside the cluster."""
    account_dir: StrPath = SERVICE_ACCOUNT
    """A directory with the files ``token``, ``ca.crt`` and ``namespace``. They are reread for each request."""

    def __post_init__(self) -> None:
        convert_fields(self)
        _refuse_empty(account_dir=self.account_dir)
        for name in (*self.services.values(), *(() if self.namespace is None else (self.namespace,))):
            if DNS_LABEL.fullmatch(name) is None:
                raise ValueError(f"{name!r} is not a valid Kubernetes name")
        if len(set(self.services.values())) < len(self.services):
            raise ValueError("each master needs a Service of its own")
        if self.api is not None and Address.read(self.api) is None:
            raise ValueError("'api' must be HOST:PORT, such as \"10.96.0.1:443\"")


class Extras(ExtraSettings, frozen=True, kw_only=True):
    """The settings in ``sentinel.toml``."""

    log_format: LogFormat = "stock"
    """``"json"`` writes one JSON object per line; ``"stock"`` follows ``log-format`` in sentinel.conf."""
    state_dir: str | None = None
    """Keep the state in this directory, and never write to sentinel.conf."""
    http: Http | None = None
    peers: Peers | None = None
    journal: Journal = DEFAULT_JOURNAL
    notify: Notify | None = None
    kubernetes: Kubernetes | None = None

    def __post_init__(self) -> None:
        super().__post_init__()
        _refuse_empty(state_dir=self.state_dir)

    def for_rules(self) -> ExtraSettings:
        """Only the tables that rules read."""
        return ExtraSettings(**{name: getattr(self, name) for name in ExtraSettings.__struct_fields__})


NO_EXTRAS: Final = Extras()


def load_extras(text: bytes, *, path: str) -> Extras:
    """The settings in `text`, the content of `path`.

    Raises:
        ConfigError: no TOML, an unknown key, or a value of the wrong kind; the text names file and key.
    """
    try:
        return as_struct(parse_toml(text, example='state_dir = "/var/lib/trio-sentinel"'), Extras)
    except Invalid as error:
        raise ConfigError(f"{path}: {error.problem}", hint=error.hint) from None
