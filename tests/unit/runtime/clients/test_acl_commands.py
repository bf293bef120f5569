"""ACL on the client port: refusals, ACL LOG, and the effect of changes on connected clients (protocol/acl.md)."""

from __future__ import annotations

import ssl
from typing import Any

import pytest

from tests.unit.runtime.clients.port import Client, ClientPort, MemoryFile, RecordingTransport, parsed, request
from trio_sentinel.runtime.clients import acl_commands
from trio_sentinel.runtime.clients.admission import RejectedConnection, admit
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.runtime.sockets.tls import TlsTransport
from trio_sentinel.wire.conf.directives import Directives

BOB = ("bob", "on", ">pw", "+@all", "&*")


@pytest.fixture
def port() -> ClientPort:
    return ClientPort()


def bob(port: ClientPort, *rules: str) -> Client:
    """A client logged in as bob, who may do everything except what `rules` take away."""
    assert port.client().do("acl", "setuser", *BOB, *rules) == b"+OK\r\n"
    client = port.client()
    assert client.do("auth", "bob", "pw") == b"+OK\r\n"
    return client


def test_whoami_tells_the_user_of_the_connection(port: ClientPort) -> None:
    assert port.client().read("acl", "whoami") == "default"
    assert bob(port).read("acl", "whoami") == "bob"


# ---------------------------------------------------------------- refusals


def test_a_command_that_is_not_allowed(port: ClientPort) -> None:
    client = bob(port, "-info", "-sentinel", "+sentinel|masters")
    assert client.do("info") == b"-NOPERM User bob has no permissions to run the 'info' command\r\n"
    assert (
        client.do("sentinel", "myid") == b"-NOPERM User bob has no permissions to run the 'sentinel|myid' command\r\n"
    )
    assert client.do("sentinel", "masters") == b"*0\r\n"
    assert client.do("auth", "bob", "wrong").startswith(b"-WRONGPASS")
    assert port.context.clients.denied_command == 2


def test_a_malformed_request_is_reported_before_missing_permissions(port: ClientPort) -> None:
    """protocol/commands.md 1.5."""
    client = bob(port, "-sentinel")
    assert client.do("sentinel", "foo") == b"-ERR unknown subcommand 'foo'. Try SENTINEL HELP.\r\n"
    assert client.do("sentinel", "master").startswith(b"-ERR wrong number of arguments")


def test_one_forbidden_channel_refuses_the_whole_command(port: ClientPort) -> None:
    client = bob(port, "resetchannels", "&ok*", "-info")
    assert client.do("subscribe", "ok1", "no") == b"-NOPERM No permissions to access a channel\r\n"
    assert client.do("psubscribe", "ok") == b"-NOPERM No permissions to access a channel\r\n"
    assert client.do("publish", "__sentinel__:hello", "x") == b"-NOPERM No permissions to access a channel\r\n"
    assert client.do("publish", "ok", "x") == b"-ERR Only HELLO messages are accepted by Sentinel instances.\r\n"
    assert client.session.subscriptions == 0
    assert client.do("subscribe", "ok1").endswith(b":1\r\n")
    assert client.do("info").startswith(b"-NOPERM")
    assert client.do("client", "id").startswith(b"-ERR Can't execute")
    assert port.context.clients.denied_channel == 3


def test_acl_log(port: ClientPort) -> None:
    client = bob(port, "-info", "resetchannels")
    client.do("info")
    client.do("info")
    client.do("subscribe", "x")
    client.do("AUTH", "nobody", "pw")
    client.do("hello", "3", "auth", "carl", "pw")
    port.model.clock_ms += 1500
    reader = port.client()
    reader.do("hello", "3")
    entries = reader.read("acl", "log")
    seen = [(e["count"], e["reason"], e["context"], e["object"], e["username"], e["entry-id"]) for e in entries]
    assert seen == [
        (1, "auth", "toplevel", "hello", "carl", 3),
        (1, "auth", "toplevel", "AUTH", "nobody", 2),
        (1, "channel", "toplevel", "x", "bob", 1),
        (2, "command", "toplevel", "info", "bob", 0),
    ]
    assert entries[0]["age-seconds"] == 1.5
    assert entries[0]["client-info"].startswith("id=")
    assert "cmd=info user=bob" in entries[3]["client-info"]
    assert len(reader.read("acl", "log", "2")) == 2
    assert reader.read("acl", "log", "0") == reader.read("acl", "log", "-1") == []
    assert reader.do("acl", "log", "reset") == b"+OK\r\n"
    assert reader.read("acl", "log") == []


def test_acl_log_is_bounded_and_merges_recent_entries_only() -> None:
    port = ClientPort(directives=Directives(acllog_max_len=3))
    client = port.client()
    for name in "abcdef":
        client.do("auth", name, "x")
    assert [refusal.user for refusal in port.context.acl_log.entries] == [b"f", b"e", b"d"]
    port.model.clock_ms += 60_001
    client.do("auth", "e", "x")
    assert [refusal.count for refusal in port.context.acl_log.entries] == [1, 1, 1]
    client.do("auth", "e", "x")
    assert [refusal.count for refusal in port.context.acl_log.entries] == [2, 1, 1]


def test_refused_clients_cannot_fill_the_memory(port: ClientPort) -> None:
    client = port.client()
    client.do("client", "setname", "n" * 100_000)
    client.do("auth", "u" * 100_000, "x")
    client.do("acl", "setuser", "default", "resetchannels")
    client.do("subscribe", "c" * 100_000)
    assert len(port.context.acl_log.entries) == 2
    for refusal in port.context.acl_log.entries:
        assert max(len(refusal.object), len(refusal.user)) == 1024
        assert len(refusal.client) <= 4096


def test_acl_log_holds_no_password(port: ClientPort) -> None:
    client = port.client()
    client.do("auth", "bob", "hunter2")
    assert b"hunter2" not in client.do("acl", "log")


class CertifiedTransport(TlsTransport):
    """A TLS connection whose client showed a certificate with the common name `name`, or none."""

    def __init__(self, name: str | None) -> None:
        super().__init__(
            RecordingTransport(),
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER),
            server_side=True,
            defer=lambda callback: None,
            on_ready=lambda transport: RejectedConnection(),
            on_failed=lambda reason: None,
        )
        self._name = name

    @property
    def peer_certificate(self) -> dict[str, Any]:
        """In the form of `ssl`."""
        return {} if self._name is None else {"subject": ((("commonName", self._name),),)}


@pytest.mark.parametrize(
    ("name", "user", "refused"),
    [("bob", "bob", []), ("off", "default", [b"off"]), ("nobody", "default", [b"nobody"]), (None, "default", [])],
)
def test_a_certificate_logs_its_user_in_or_is_recorded(name: str | None, user: str, refused: list[bytes]) -> None:
    port = ClientPort(users=[BOB, ("off", "off")], directives=Directives(tls_auth_clients_user="CN"))
    session = admit(port.context, CertifiedTransport(name))
    assert isinstance(session, Session)
    assert session.user is port.context.acl.account(user)
    assert [entry.user for entry in port.context.acl_log.entries if entry.reason == "tls-cert"] == refused
    assert port.context.clients.denied_certificate == len(refused)


# ---------------------------------------------------------------- changes while connected


def test_new_rules_apply_to_the_next_command(port: ClientPort) -> None:
    client = bob(port)
    assert client.do("ping") == b"+PONG\r\n"
    port.client().do("acl", "setuser", "bob", "-ping")
    assert client.do("ping") == b"-NOPERM User bob has no permissions to run the 'ping' command\r\n"


def test_a_disabled_user_stays_connected_but_cannot_log_in_again(port: ClientPort) -> None:
    client = bob(port)
    port.client().do("acl", "setuser", "bob", "off")
    assert client.do("ping") == b"+PONG\r\n"
    assert port.client().do("auth", "bob", "pw").startswith(b"-WRONGPASS")


def test_clients_of_a_deleted_user_are_closed_at_once(port: ClientPort) -> None:
    client, other = bob(port), port.client()
    assert other.do("acl", "deluser", "bob", "nobody") == b":1\r\n"
    assert not client.is_open()
    assert other.is_open()
    assert other.do("acl", "deluser", "nobody", "default") == b"-ERR The 'default' user cannot be removed\r\n"


def test_a_client_that_deletes_its_own_user_gets_only_that_reply(port: ClientPort) -> None:
    client = bob(port)
    assert client.say(request("acl", "deluser", "bob") + request("ping")) == b":1\r\n"
    assert not client.is_open()


def test_a_subscriber_is_closed_when_it_loses_access_to_its_channel(port: ClientPort) -> None:
    lost, kept = bob(port, "resetchannels", "&a", "&b"), bob(port)
    lost.do("subscribe", "a")
    kept.do("subscribe", "b")
    pattern = bob(port)
    pattern.do("psubscribe", "b*")
    port.client().do("acl", "setuser", "bob", "resetchannels", "&b*")
    assert not lost.is_open()
    assert kept.is_open()
    assert pattern.is_open()


def test_a_selector_that_allows_the_channel_keeps_the_subscriber(port: ClientPort) -> None:
    client = bob(port)
    client.do("subscribe", "a")
    port.client().do("acl", "setuser", "bob", "resetchannels", "(+subscribe &a)")
    assert client.is_open()


def test_disabling_the_default_user_keeps_connected_clients(port: ClientPort) -> None:
    before = port.client()
    assert before.do("acl", "setuser", "default", "off") == b"+OK\r\n"
    assert before.do("ping") == b"+PONG\r\n"
    after = port.client()
    assert after.do("ping") == b"-NOAUTH Authentication required.\r\n"
    assert after.do("auth", "x").startswith(b"-ERR AUTH <password> called without any password")
    assert after.do("auth", "default", "x").startswith(b"-WRONGPASS")


def test_clients_without_a_login_follow_the_password_of_the_default_user(port: ClientPort) -> None:
    admin = port.client()
    admin.do("acl", "setuser", "default", ">secret")
    waiting = port.client()
    assert waiting.do("ping").startswith(b"-NOAUTH")
    admin.do("acl", "setuser", "default", "nopass")
    assert waiting.do("ping") == b"+PONG\r\n"
    admin.do("acl", "setuser", "default", ">secret")
    assert waiting.do("ping").startswith(b"-NOAUTH")
    assert admin.do("ping") == b"+PONG\r\n"
    waiting.do("auth", "secret")
    admin.do("acl", "setuser", "default", ">other")
    assert waiting.do("ping") == b"+PONG\r\n"


def test_errors_of_setuser_change_nothing(port: ClientPort) -> None:
    client = port.client()
    assert client.do("acl", "setuser", "bob", "on", "+get") == (
        b"-ERR Error in ACL SETUSER modifier '+get': Unknown command or category name in ACL\r\n"
    )
    assert client.do("acl", "setuser", "bob", "(+ping") == (
        b"-ERR Unmatched parenthesis in acl selector starting at '(+ping'.\r\n"
    )
    assert client.do("acl", "setuser", "a b") == b"-ERR Usernames can't contain spaces or null characters\r\n"
    assert client.read("acl", "users") == ["default"]


def test_the_number_of_users_is_limited(port: ClientPort, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(acl_commands, "MAX_USERS", len(port.context.acl.users) + 1)
    client = port.client()
    assert client.do("ACL", "SETUSER", "new") == b"+OK\r\n"
    assert client.do("ACL", "SETUSER", "newer") == b"-ERR Too many users\r\n"
    assert client.do("ACL", "SETUSER", "new", "on") == b"+OK\r\n"


def test_dryrun(port: ClientPort) -> None:
    client = port.client()
    client.do("acl", "setuser", "t", "+subscribe", "&foo*")
    assert client.do("acl", "dryrun", "t", "subscribe", "foo1") == b"+OK\r\n"
    assert client.read("acl", "dryrun", "t", "ping") == "User t has no permissions to run the 'ping' command"
    assert client.read("acl", "dryrun", "t", "subscribe", "x") == "User t has no permissions to access the 'x' channel"
    assert client.do("acl", "dryrun", "t", "quit") == b"-ERR Command 'quit' not found\r\n"
    for word in ("publish", "client"):
        refused = client.do("acl", "dryrun", "t", word)
        assert refused == b"-ERR wrong number of arguments for '%b' command\r\n" % word.encode()
    assert port.context.acl_log.entries == []


# ---------------------------------------------------------------- the file


def test_without_a_file_there_is_nothing_to_save_or_load(port: ClientPort) -> None:
    for word in ("save", "load"):
        assert port.client().do("acl", word).startswith(b"-ERR This instance is not configured to use an ACL file.")


def test_save_replies_when_the_file_is_written() -> None:
    file = MemoryFile()
    client = ClientPort(acl_file=file).client()
    client.do("acl", "setuser", "bob", "on", "+ping")
    assert client.say(request("acl", "save") + request("ping")) == b""
    file.answer()  # it is read first
    assert client.transport.take() == b""
    file.answer()
    assert client.transport.take() == b"+OK\r\n+PONG\r\n"
    assert file.content == b"user bob on resetchannels -@all +ping\nuser default on nopass ~* &* +@all\n"


def test_a_failed_save_is_reported() -> None:
    file = MemoryFile(problem="disk full")
    client = ClientPort(acl_file=file).client()
    client.do("acl", "save")
    file.answer()
    file.answer()
    assert client.transport.take() == (
        b"-ERR There was an error trying to save the ACLs. Please check the server logs for more information\r\n"
    )


def test_load_replaces_all_users_and_closes_clients_of_deleted_users() -> None:
    file = MemoryFile(content=b"user bob on >pw +@all &*\nuser carl on nopass +@all &*\n")
    port = ClientPort(acl_file=file)
    admin, carl = port.client(), port.client()
    stays, hears = bob(port), bob(port)
    admin.do("acl", "setuser", "carl", "on", "nopass")
    assert carl.do("auth", "carl", "x") == b"+OK\r\n"
    hears.do("subscribe", "x")
    file.content = b"user bob on >pw +@all &y\n"
    assert admin.do("acl", "load") == b""
    file.answer()
    assert admin.transport.take() == b"+OK\r\n"
    assert stays.is_open()
    assert not carl.is_open()
    assert not hears.is_open()
    assert admin.read("acl", "users") == ["bob", "default"]


@pytest.mark.parametrize(
    ("content", "text"),
    [
        (
            b"user bob on +foo\n",
            (
                "users.acl:1: Error in applying operation '+foo': Unknown command or category name in ACL. WARNING: "
                "ACL errors detected, no change to the previously active ACL rules was performed"
            ),
        ),
        ("Error loading ACLs, opening file 'users.acl': No such file or directory",) * 2,
    ],
)
def test_a_load_that_fails_changes_nothing(content: bytes | str, text: str) -> None:
    file = MemoryFile(content=content)
    client = ClientPort(acl_file=file).client()
    client.do("acl", "setuser", "carl")
    client.do("acl", "load")
    file.answer()
    assert str(parsed(client.transport.take())) == f"ERR {text}"
    assert client.read("acl", "users") == ["carl", "default"]


def test_a_client_that_left_while_the_file_was_read_gets_no_reply() -> None:
    file = MemoryFile(content=b"user bob on\n")
    port = ClientPort(acl_file=file)
    client = port.client()
    client.do("acl", "load")
    client.session.lost("reset")
    file.answer()
    assert client.transport.take() == b""


# ---------------------------------------------------------------- who changed what

BY: str = ", requested by ops@host (user default, 127.0.0.1:50001)"


def named(port: ClientPort) -> Client:
    client = port.client()
    client.do("client", "setname", "ops@host")
    return client


def test_each_change_of_a_user_is_told_with_the_old_value_and_without_a_secret(port: ClientPort) -> None:
    client, hashed = named(port), "0123456789abcdef" * 4
    client.do("acl", "setuser", "bob", "on", ">hunter2", "+@all", "&*")
    client.do("acl", "setuser", "bob", "#" + hashed, "-info")
    client.do("acl", "setuser", "bob", "<hunter2", "!" + hashed, ">hunter3")
    client.do("acl", "setuser", "bob", "nopass", "off", "(+ping &a)")
    client.do("acl", "setuser", "bob", "off")  # changes nothing
    assert client.do("acl", "setuser", "bob", "hunter2").startswith(b"-ERR")
    client.do("acl", "setuser", ">hunter2", "on")  # the name was left out
    client.do("acl", "deluser", "bob", "nobody")
    assert port.log == [
        f"ACL SETUSER created the user bob: enabled yes; passwords 1; commands +@all; channels &*{BY}",
        f"ACL SETUSER changed the user bob: passwords 2, 1 new (was 1); commands +@all -info (was +@all){BY}",
        f"ACL SETUSER changed the user bob: passwords 1 new (was 2){BY}",
        (
            "ACL SETUSER changed the user bob: enabled no (was yes); passwords not required (was 1); "
            f"selectors (resetchannels &a -@all +ping) (was none){BY}"
        ),
        f"ACL SETUSER created the user >******: enabled yes{BY}",
        (
            "ACL DELUSER removed the user bob: passwords not required; commands +@all -info; channels &*; "
            f"selectors (resetchannels &a -@all +ping){BY}"
        ),
    ]


def test_of_many_rules_those_that_changed_are_told(port: ClientPort) -> None:
    client = named(port)
    client.do("acl", "setuser", "bob", *(f"&channel{number}" for number in range(100)))
    client.do("acl", "setuser", "bob", "&last")
    assert port.log[1] == f"ACL SETUSER changed the user bob: channels ... &channel99 &last (was ... &channel99){BY}"
    assert len(port.log[0]) < 500


def test_what_a_file_brings_and_what_it_loses_is_told() -> None:
    """Also when the client does not wait for the answer."""
    file = MemoryFile(content=b"user bob on >pw +ping\n")
    port = ClientPort(acl_file=file)
    client = named(port)
    client.do("acl", "load")
    file.answer()
    file.content = b"user zoe on >hunter2\nuser bob on >pw +ping\n"
    client.do("acl", "save")
    client.session.lost("reset")
    file.answer()
    file.answer()
    file.content = b"user bob on >hunter2 +nonsense\n"
    named(port).do("acl", "save")
    file.answer()
    file.answer()
    assert port.log == [
        f"ACL LOAD from users.acl created the user bob: enabled yes; passwords 1; commands -@all +ping{BY}",
        f"ACL SAVE to users.acl removed the user zoe: enabled yes; passwords 1{BY}",
        f"ACL SAVE to users.acl overwrote a file that could not be loaded{BY}",
    ]


# ---------------------------------------------------------------- frequent requests

GET = request("sentinel", "get-master-addr-by-name", "m1")


def test_repeated_requests_of_a_restricted_user_are_checked_each_time(port: ClientPort) -> None:
    port.model.monitor("m1")
    client = bob(port, "-@all", "+sentinel|get-master-addr-by-name")
    port.client().say(GET)  # now the answer is known
    first = client.say(GET)
    assert client.say(GET) == first
    port.client().do("acl", "setuser", "bob", "-sentinel")
    assert client.say(GET).startswith(b"-NOPERM")
    assert client.say(GET).startswith(b"-NOPERM")


def test_a_chunk_allowed_for_one_user_is_not_allowed_for_another(port: ClientPort) -> None:
    port.model.monitor("m1")
    free = port.client()
    free.say(GET)
    free.say(GET)
    client = bob(port, "-@all", "+ping")
    assert client.say(GET).startswith(b"-NOPERM")
