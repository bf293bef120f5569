"""The commands with a profile, against sentinels in this process."""

from __future__ import annotations

import json
import re
import socket
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
import trio
import trustme
from attrs import define

from trio_sentinel import open_sentinel
from trio_sentinel.adapters.expiry import read_expiry
from trio_sentinel.cli import events, main, serve, watch
from trio_sentinel.cli import status as status_command
from trio_sentinel.cli.client import access
from trio_sentinel.cli.client.selection import select
from trio_sentinel.cli.doctor import command as doctor
from trio_sentinel.cli.doctor.logins import reader_of
from trio_sentinel.cli.screens.page import text_of
from trio_sentinel.client import profile
from trio_sentinel.client.access import PASSWORD_VARIABLES
from trio_sentinel.model.values import Address

MASTERS = {"east": {"orders": "127.0.0.2", "both": "127.0.0.3"}, "west": {"cache": "127.0.0.4", "both": "127.0.0.3"}}
DEAD = '[groups.dead]\nsentinels = ["127.0.0.1:1"]\n'


@define
class Operator:
    """Types commands, with a profile in the usual place."""

    path: Path
    capsys: pytest.CaptureFixture[str]
    addresses: dict[str, str]

    def add(self, text: str) -> None:
        self.path.write_text(self.path.read_text() + text)

    async def types(self, line: str) -> tuple[int, str]:
        status = await trio.to_thread.run_sync(main, line.split())
        return status, " ".join("".join(self.capsys.readouterr()).split())

    async def reads(self, line: str) -> tuple[int, Any]:
        status = await trio.to_thread.run_sync(main, [*line.split(), "--json"])
        return status, json.loads(self.capsys.readouterr().out)


@pytest.fixture
def operator(tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Operator:
    for name in (*PASSWORD_VARIABLES, profile.VARIABLE):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    (path := tmp_path / "trio-sentinel" / "profile.toml").parent.mkdir()
    path.touch(0o600)
    return Operator(path, capsys, {})


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as sock:
        return int(sock.getsockname()[1])


@pytest.fixture
async def two_groups(operator: Operator, tmp_path: Path) -> AsyncIterator[Operator]:
    """Each has its own password, and a dead sentinel comes first. No server runs."""
    async with AsyncExitStack() as stack:
        for number, (name, masters) in enumerate(MASTERS.items(), 2):
            lines = [f"port {(port := free_port())}", "bind 127.0.0.1", f"requirepass {name}-secret"]
            lines += [f"sentinel monitor {master} {host} 1 1" for master, host in masters.items()]
            (conf := tmp_path / f"{name}.conf").write_text("\n".join(lines))
            await stack.enter_async_context(open_sentinel(conf))
            operator.addresses[name] = address = f"127.0.0.1:{port}"
            operator.add(f'[groups.{name}]\nsentinels = ["127.0.0.1:{number}", "{address}"]\n')
            operator.add(f'password = "{name}-secret"\n')
        yield operator


async def test_status_covers_all_groups(two_groups: Operator, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("REDISCLI_AUTH", "that of a server")
    status, found = await two_groups.reads("status")
    assert status == 1
    assert {one["name"]: {it["name"] for it in one["result"]["masters"]} for one in found["groups"]} == {
        name: set(masters) for name, masters in MASTERS.items()
    }
    two_groups.add(DEAD)
    status, found = await two_groups.reads("status")
    assert (status, found["groups"][2]["exit_status"], found["groups"][2]["error"]["code"]) == (3, 3, "refused")
    _, said = await two_groups.types("status")
    assert said.index("Group east") < said.index("orders") < said.index("Group west") < said.index("cache")
    assert len((await two_groups.reads("status --group west"))[1]["masters"]) == 2


async def test_watch_and_events_cover_all_groups(two_groups: Operator) -> None:
    two_groups.add(DEAD)
    given = status_command.make_parser("watch").parse_args([])
    views = [watch._View(given, one) for one in access.targets_of(given, [], select(given, []))]
    for view in views:
        await view.refresh()
    assert re.search("east.*orders.*west.*cache.*dead.*NO ANSWER", text_of(watch._frame(views)), re.DOTALL)
    await two_groups.types("pause --all --for 1m")
    status = await events._events(events.make_parser().parse_args([]), [view.target for view in views])
    said = two_groups.capsys.readouterr().out
    assert (status, [address in said for address in two_groups.addresses.values()]) == (3, [True, True])


async def test_a_command_finds_the_group_of_its_master(two_groups: Operator) -> None:
    assert (await two_groups.reads("explain cache"))[1]["where"] == two_groups.addresses["west"]
    assert await two_groups.types("explain both") == (
        3,
        "both is in the groups east, west. Choose one with --group NAME",
    )
    assert "The masters are: both, cache, orders" in (await two_groups.types("explain typo"))[1]
    places, login = await trio.to_thread.run_sync(serve._sentinels, serve.make_parser().parse_args(["cache"]))
    assert (places[1], login.password) == (two_groups.addresses["west"], "west-secret")


async def test_nothing_is_changed_while_a_silent_group_may_have_the_same_name(two_groups: Operator) -> None:
    two_groups.add(DEAD)
    assert (await two_groups.types("explain cache"))[0] == 1
    status, said = await two_groups.types("pause cache --for 1m")
    assert (status, "Add --group west" in said) == (3, True)
    two_groups.add('masters = ["another"]\n')
    assert (await two_groups.types("pause cache --for 1m"))[0] == 0


async def test_a_drain_covers_every_group_with_that_host(two_groups: Operator) -> None:
    for host, names in (("127.0.0.3", ["east", "west"]), ("127.0.0.4", ["west"])):
        status, found = await two_groups.reads(f"drain {host} --plan")
        assert (status, [one["name"] for one in found["groups"]]) == (1, names)
    assert (await two_groups.types("drain 127.0.0.9 --plan"))[0] == 3
    two_groups.add(DEAD)
    assert (await two_groups.types("drain 127.0.0.4 --plan"))[0] == 3


async def test_a_password_goes_only_to_the_addresses_of_its_group(two_groups: Operator, tmp_path: Path) -> None:
    west = two_groups.addresses["west"]
    assert (await two_groups.types(f"status {west}"))[0] == 1
    (wrong := tmp_path / "wrong").write_text("wrong")
    assert (await two_groups.reads(f"status {west} --password-file {wrong}"))[1]["error"]["code"] == "wrong-password"
    assert "needs a password" in (await two_groups.types(f"status {west} --user other"))[1]
    assert (await two_groups.reads(f"status {west} --profile none"))[1]["error"]["code"] == "password-missing"
    two_groups.path.write_text('sentinels = ["127.0.0.1:1"]\npassword = "west-secret"\n')
    for typed in (west, f"127.0.0.1:1 {west}"):
        status, said = await two_groups.types(f"status {typed}")
        assert (status, "add --group default" in said) == (3, True)
    assert (await two_groups.types(f"status {west} --group default"))[0] == 1


async def test_doctor_gives_a_server_only_the_login_of_its_group(two_groups: Operator) -> None:
    two_groups.add('server_user = "admin"\nserver_password = "x"\n')
    for words, logins in (([], [None, ("admin", "x")]), (["--group", "west"], [("admin", "x")] * 2)):
        reader = await reader_of(doctor.make_parser().parse_args(["FILE", *words]), "UNSET")
        assert [reader(Address(host, 1)) for host in ("127.0.0.2", "127.0.0.4")] == logins


async def test_a_broken_profile_stops_only_the_commands_that_need_it(operator: Operator) -> None:
    operator.add("sentinel = 1")
    status, said = await operator.types("status")
    assert (status, "Did you mean 'sentinels'" in said, "--profile none" in said) == (3, True, True)
    assert (await operator.reads("status 127.0.0.1:1"))[1]["error"]["code"] == "refused"


def issue(authority: trustme.CA, path: Path, days_old: int, days_left: int) -> datetime:
    now = datetime.now(UTC).replace(microsecond=0)
    end = now + timedelta(days_left)
    issued = authority.issue_cert("127.0.0.1", not_before=now - timedelta(days_old), not_after=end)
    issued.private_key_and_cert_chain_pem.write_to_path(str(path))
    return end


@pytest.mark.parametrize(("old", "left", "notice"), [(300, 65, 30), (4, 1, 1), (1, 20_000, 30)])
def test_the_dates_of_a_certificate_are_read(tmp_path: Path, old: int, left: int, notice: int) -> None:
    end = issue(trustme.CA(), path := tmp_path / "cert.pem", old, left)
    (found,) = read_expiry([str(path), None, str(tmp_path), __file__], None)
    assert (found.expires_at, found.renew_by) == (end, end - timedelta(notice))


async def test_status_warns_until_a_certificate_is_renewed(operator: Operator, tmp_path: Path) -> None:
    authority, own, client = trustme.CA(), tmp_path / "own.pem", tmp_path / "client.pem"
    authority.cert_pem.write_to_path(str(tmp_path / "ca.pem"))
    end = issue(authority, own, 300, 10)
    issue(authority, client, 300, 100)
    lines = ["port 0", "bind 127.0.0.1", f"tls-port {(port := free_port())}", f"tls-ca-cert-file {tmp_path}/ca.pem"]
    (conf := tmp_path / "sentinel.conf").write_text("\n".join([*lines, f"tls-cert-file {own}", f"tls-key-file {own}"]))
    operator.add(f'sentinels = ["127.0.0.1:{port}"]\ncacert = "../ca.pem"\ncert = "{client}"\n')
    async with AsyncExitStack() as stack:
        server = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        sentinel = await stack.enter_async_context(open_sentinel(conf))
        assert await operator.types("ping") == (0, "PONG")
        await sentinel.monitor("m", *server.getsockname(), quorum=1)
        issue(authority, own, 0, 365)
        assert f"expires on {end:%Y-%m-%d}" in (await operator.types("status"))[1]
        assert (await operator.types("pause m --for 1m --plan"))[0] == 0  # the sentinel announces port 0
        assert await sentinel.reload_certificates()
        assert "expires" not in (await operator.types("status"))[1]
        issue(authority, client, 300, 10)
        assert "of this client expires" in (await operator.types("status"))[1]
