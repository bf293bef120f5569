"""Steps that follow docs/rotation.md."""

from __future__ import annotations

import ssl

import redis

from tests.lab.systemd.containers import Container
from tests.lab.systemd.guide import blocks
from tests.lab.systemd.site import Site, expect


def renew(site: Site) -> None:
    site.user.follow("Renewing certificates")
    expect("Restarting" not in site.apply(), "a service was restarted for a certificate")
    for host in site.hosts:
        wanted = site.user.read(f"shop/hosts/{host.address}/tls/host.crt")
        for port in (6379, 26379, 8080):
            with site.user.workstation.machine.inside():
                expect(ssl.get_server_certificate((host.address, port)) == wanted, f"old certificate on port {port}")


def password(site: Site) -> None:
    def accepted(word: str) -> set[bool]:
        return {_accepts(site, host, port, word) for host in site.hosts for port in (6379, 26379)}

    old = site.options["password"]
    site.user.follow("Changing a password")
    site.apply()
    site.update_application()
    new = site.options["password"]
    expect(new != old and accepted(old) == accepted(new) == {True}, "the two passwords are not both valid")
    site.user.follow("Changing a password", 1)
    site.apply()
    expect((accepted(old), accepted(new)) == ({False}, {True}), "the old password was not retired")


def _accepts(site: Site, host: Container, port: int, word: str) -> bool:
    try:
        return bool(site.ask(host, port, "PING", password=word))
    except redis.AuthenticationError:
        return False


def all_secrets(site: Site) -> None:
    users = "".join(f" --rotate {user}" for user in ("sentinel", "replication", "operator", "haproxy"))
    site.user.type(blocks("Replacing the peer secret or the CA")[0].strip() + users)
    site.apply()
    site.update_application()
    site.user.follow("Changing a password", 1)
    site.apply()


def lost_secrets(site: Site) -> None:
    site.user.type("rm shop/secrets.json")
    site.user.expect_refusal("trio-sentinel init shop", "Replacing lost secrets")
    site.user.follow("Replacing lost secrets")
    site.user.expect_refusal(blocks("Apply a change")[0], "install.sh --stop on all hosts")
    site.user.follow("Replacing lost secrets", 1)
    site.update_application()
