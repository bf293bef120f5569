"""Users and logins: ``requirepass``, ``user`` lines, client certificates, and changes of the rules."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence

import pytest

from trio_sentinel.errors import StartupError
from trio_sentinel.runtime.clients.accounts import AclUsers, names_in
from trio_sentinel.wire.acl.file import users_of
from trio_sentinel.wire.acl.selector import Selector
from trio_sentinel.wire.acl.user import User

DIGEST = hashlib.sha256(b"secret").hexdigest()
STOCK_LINE = ("default", "on", "nopass", "~*", "&*", "+@all")


def acl_users(requirepass: str = "", lines: Sequence[Sequence[str]] = ()) -> AclUsers:
    return AclUsers(users_of(lines, Selector(), password=requirepass))


def test_without_a_password_a_new_client_is_the_default_user() -> None:
    acl = acl_users()
    assert acl.open
    initial_account = acl.initial_account()
    assert initial_account is not None
    assert initial_account.unrestricted


@pytest.mark.parametrize(
    "acl",
    [
        acl_users("secret"),
        acl_users("", [("default", "on", ">secret", "~*", "&*", "+@all")]),
        acl_users("", [("default", "on", "sanitize-payload", f"#{DIGEST}", "~*", "&*", "+@all")]),
        acl_users("other", [("default", "on", ">first", ">secret", "~*", "&*", "+@all")]),
    ],
)
def test_only_the_right_password_logs_in(acl: AclUsers) -> None:
    assert not acl.open
    assert acl.initial_account() is None
    assert acl.login(b"default", b"secret") is not None
    assert acl.login(b"default", b"other") is None
    assert acl.login(b"default", b"") is None
    assert acl.login(b"admin", b"secret") is None


def test_the_default_line_of_stock_needs_no_password() -> None:
    assert acl_users("", [STOCK_LINE]).open


def test_a_default_line_replaces_requirepass() -> None:
    """As in stock, which applies the ``user default`` line after ``requirepass``."""
    assert acl_users("secret", [STOCK_LINE]).open


def test_a_default_line_starts_without_any_rules() -> None:
    acl = acl_users("", [("default", "+ping")])
    assert not acl.open
    assert acl.login(b"default", b"") is None


@pytest.mark.parametrize(
    ("line", "text"),
    [
        (("bob", "on", "+get"), "Error loading ACL rule '\\+get' for the user named 'bob': Unknown command"),
        (("a b", "on"), "Spaces not allowed in ACL usernames"),
    ],
)
def test_unknown_rules_prevent_the_start(line: Sequence[str], text: str) -> None:
    with pytest.raises(StartupError, match=text):
        acl_users("", [line])


def test_an_account_stays_the_same_until_its_user_is_deleted() -> None:
    acl = acl_users("", [("bob", "on", "nopass", "+ping")])
    bob = acl.login(b"bob", b"")
    assert bob is not None
    narrow = bob.unrestricted
    acl.put(User(name="bob").changed([b"on", b"nopass", b"+@all", b"&*"], Selector()))
    assert acl.account("bob") is bob
    assert (narrow, bob.unrestricted) == (False, True)
    assert acl.remove("bob")
    assert not acl.remove("bob")
    acl.put(User(name="bob"))
    assert acl.account("bob") is not bob


def test_lines_can_be_loaded_again() -> None:
    acl = acl_users("secret", [("bob", "on", ">secret", "+ping", "(+@pubsub", "&x)")])
    assert acl.lines == (
        ("default", "on", f"#{DIGEST}", "~*", "&*", "+@all"),
        ("bob", "on", f"#{DIGEST}", "resetchannels", "-@all", "+ping", "(resetchannels", "&x", "-@all", "+@pubsub)"),
    )
    assert acl_users("", acl.lines).users == acl.users


def test_a_certificate_names_an_enabled_user() -> None:
    acl = acl_users("", [("bob", "on", "+ping"), ("carl", "off", "+ping")])
    subject = ((("countryName", "XX"),), (("commonName", "bob"),))
    certificate = {"subject": subject, "subjectAltName": (("DNS", "x"), ("URI", "urn:a"), ("URI", "carl"))}
    assert names_in(certificate, "CN") == ["bob"]
    assert names_in(certificate, "URI") == ["urn:a", "carl"]
    assert names_in(certificate, "off") == names_in({}, "CN") == names_in({}, "URI") == []
    assert acl.by_certificate(["urn:a", "bob"]) is acl.account("bob")
    assert acl.by_certificate(["carl"]) is None
    assert acl.by_certificate([]) is None
