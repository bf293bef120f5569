"""The URLs that ``init`` writes, read by a shell and then by the libraries. ``make lab ARGS=workers`` connects."""

from __future__ import annotations

import subprocess
from pathlib import Path

import kombu
import pytest
import redis

from trio_sentinel.follow import url
from trio_sentinel.follow.start import settings_of
from trio_sentinel.provision import urls


def variables(path: str) -> dict[str, str]:
    shown = subprocess.run(["sh", "-ac", f". {path}; env"], capture_output=True, text=True, check=True).stdout
    return dict(line.replace(urls.CA_PATH, "shop/ca.crt").partition("=")[::2] for line in shown.splitlines())


@pytest.mark.parametrize("pattern", ["10.0.0.{}", "fd00::{}", "db{}.example.com"])
def test_the_libraries_find_the_hosts_and_the_credentials_in_the_urls(init, pattern: str) -> None:
    hosts = [pattern.format(number) for number in (1, 2, 3)]
    assert "shop/urls/shop/app.env" in init("shop", *hosts)[1]
    found, password = variables("shop/urls/shop/app.env"), Path("shop/passwords/shop/app").read_text().strip()
    settings = settings_of(**url.read(found["FOLLOW_URL"]))
    assert (settings.name, list(settings.sentinels)) == ("shop", [(host, 29379) for host in hosts])
    for login in (settings.server_login, settings.sentinel_login):
        assert (login.user, login.password, login.tls.check_hostname) == ("app", password, True)
    for name, port in (("HAPROXY_URL", 7379), ("HAPROXY_READ_URL", 8379), ("HAPROXY_BARE_URL", 7379)):
        options = redis.ConnectionPool.from_url(found[name]).connection_kwargs
        assert [options[key] for key in ("host", "port", "username", "password")] == [hosts[0], port, "app", password]
    assert redis.ConnectionPool.from_url(found["HAPROXY_RQ_URL"]).make_connection().retry.get_retries() == 1
    sentinels = [kombu.Connection(one) for one in kombu.Connection(found["CELERY_SENTINEL_URL"]).alt]
    assert [(one.hostname, one.port, one.password) for one in sentinels] == [(host, 29379, password) for host in hosts]


def test_a_user_gets_only_its_own_password_and_the_shared_address(init) -> None:
    Path("shop.toml").write_text(
        'hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]\ncertificate_names = ["redis.example.com"]\n'
        '[masters.shop.users]\nreports = "~* +@read"\n'
    )
    assert init("shop")[0] == 0
    text = Path("shop/urls/shop/reports.env").read_text()
    assert f"rediss://reports:{Path('shop/passwords/shop/reports').read_text().strip()}@redis.example.com:7379" in text
    assert Path("shop/passwords/shop/app").read_text().strip() not in text
