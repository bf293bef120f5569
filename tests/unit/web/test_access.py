"""Access rights over HTTP."""

from __future__ import annotations

import re
import ssl
from pathlib import Path

import pytest
import trustme

from tests.lab.harness.ports import PortClaims
from tests.unit.web.http import basic, open_port
from trio_sentinel.errors import StartupError
from trio_sentinel.runtime.clients.accounts import AclUsers
from trio_sentinel.web.access import Access, Refused
from trio_sentinel.wire.acl.user import User
from trio_sentinel.wire.conf.extras import Http

STATUS = "/api/v1/status"


async def test_users_see_over_http_what_they_may_ask_at_the_port(tmp_path: Path) -> None:
    users = (
        "user default on >secret +@all",
        "user limited on >few -@all +sentinel|masters",
        "user reader on >long -@all +sentinel|explain",
    )
    async with open_port(tmp_path, *users) as port:
        answers = {
            word: (await port.ask(STATUS, authorization=word)).status
            for word in (
                basic("default", "secret"),
                basic("reader", "long"),
                "Bearer long",
                basic("limited", "few"),
                basic("reader", "wrong"),
                "Bearer wrong",
                "Basic !",
            )
        }
        assert list(answers.values()) == [200, 200, 200, 403, 401, 401, 401]
        refused = port.running.port.acl_log.entries
        assert [(one.object, one.user, one.count) for one in refused] == [(b"HTTP", b"", 2), (b"HTTP", b"reader", 1)]
        anonymous = await port.ask(STATUS)
        assert anonymous.status == 401
        assert anonymous.headers["www-authenticate"].startswith("Basic ")
        assert (await port.ask("/")).status == 401


async def test_other_web_pages_cannot_read_through_a_browser(tmp_path: Path) -> None:
    async with open_port(tmp_path) as port:
        here = f"127.0.0.1:{port.number}"
        assert (await port.ask(STATUS, host="evil.example")).status == 421
        assert (await port.ask(STATUS, host=here, origin="http://evil.example")).status == 403
        assert (await port.ask(STATUS, host=here, origin=f"http://{here}")).status == 200
        assert (await port.ask(STATUS, host="localhost")).status == 200


async def test_who_logs_in_may_use_any_name(tmp_path: Path) -> None:
    """Prometheus asks by the names that it was given. A browser gives no password to a name of somebody else."""
    async with open_port(tmp_path, "requirepass secret") as port:
        assert (await port.ask(STATUS, host="sentinel1.example")).status == 401
        assert (await port.ask(STATUS, host="sentinel1.example", authorization="Bearer secret")).status == 200


@pytest.mark.parametrize("client", ["10.0.0.9", "::ffff:10.0.0.9", ""])
def test_without_a_password_only_this_machine_may_ask(client: str) -> None:
    access = Access(AclUsers({"default": User(name="default", enabled=True, nopass=True)}))
    assert access.user_of({}, "127.0.0.1", None).name == "default"
    assert access.user_of({}, "::1", None).name == "default"
    with pytest.raises(Refused, match="Remote access needs a password"):
        access.user_of({}, client, None)


def test_a_certificate_logs_in_the_user_that_it_names() -> None:
    users = {name: User(name=name, enabled=name != "off") for name in ("default", "ops", "off")}
    access = Access(AclUsers(users), certificate_field="CN")
    assert access.user_of({}, "10.0.0.9", {"subject": ((("commonName", "ops"),),)}).name == "ops"
    with pytest.raises(Refused, match="Authentication required"):
        access.user_of({}, "10.0.0.9", {"subject": ((("commonName", "off"),),)})


async def test_https_uses_the_certificates_of_the_sentinel_and_knows_its_clients_by_theirs(tmp_path: Path) -> None:
    authority = trustme.CA()
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    authority.issue_cert("localhost").private_key_and_cert_chain_pem.write_to_path(tmp_path / "server.pem")
    authority.issue_cert("localhost", common_name="ops").private_key_and_cert_chain_pem.write_to_path(tmp_path / "ops")
    pair = f"tls-cert-file {tmp_path}/server.pem", f"tls-key-file {tmp_path}/server.pem"
    claims = PortClaims()
    tls = (*pair, f"tls-ca-cert-file {tmp_path}/ca.pem", "tls-auth-clients optional", f"tls-port {claims.claim()}")
    users = "tls-auth-clients-user CN", "user default on >secret +@all", "user ops on >x -@all +sentinel|explain"
    client = ssl.create_default_context(cafile=str(tmp_path / "ca.pem"))
    async with open_port(tmp_path, *tls, *users, http=Http(listen="127.0.0.1:0", tls=True)) as port:
        assert (await port.ask(STATUS, tls=client)).status == 401
        client.load_cert_chain(tmp_path / "ops")
        assert (await port.ask(STATUS, tls=client)).status == 200
        assert (await port.ask("/metrics", tls=client)).status == 403
    claims.release()


async def test_https_without_certificates_says_what_is_missing(tmp_path: Path) -> None:
    with pytest.raises(StartupError, match="needs tls-port and tls-cert-file"):
        async with open_port(tmp_path, http=Http(listen="127.0.0.1:0", tls=True)):
            pass


async def test_each_right_of_the_page_opens_its_paths_and_no_others(tmp_path: Path) -> None:
    page = (Path(__file__).parents[3] / "docs" / "http.md").read_text()
    rows = re.findall(r"^\| `(\+[^`]+)` \| ([^|]+) \|", page, re.MULTILINE)
    rights = {rule.replace("\\|", "|"): re.findall(r"`([^`]+)`", paths) for rule, paths in rows}
    (everything,) = re.findall(r"^    user monitoring on >PASSWORD (.*)$", page, re.MULTILINE)
    assert set(everything.split()) == {"-@all", *" ".join(rights).split()}
    check = "/masters/mymaster/primary?address=a:1"
    examples = {"/api/v1/masters/...": "/api/v1/masters/mymaster", "/masters/...": check}
    users = [f"user u{number} on >x -@all {rule}" for number, rule in enumerate(rights)]
    async with open_port(tmp_path, "user default on >secret &* +@all", *users) as port:
        for path in [path for paths in rights.values() for path in paths]:
            asked = examples.get(path, path)
            if asked.endswith("/events"):
                continue  # has no end; it needs the same as the history
            allowed = {
                rule
                for number, rule in enumerate(rights)
                if (await port.ask(asked, authorization=basic(f"u{number}", "x"))).status != 403
            }
            assert allowed == {rule for rule, paths in rights.items() if path in paths}, path
