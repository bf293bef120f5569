"""Which masters get a relay, and the table ``[detect]`` of an inventory."""

from __future__ import annotations

import json
import tomllib
from pathlib import Path

import pytest

HOST = Path("shop/hosts/10.0.0.1")


def write(lines: str) -> None:
    Path("shop.toml").write_text(f'hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]\n[masters.shop]\n{lines}\n')


def state() -> tuple[bool, bool]:
    """Whether the relay listens, and whether HAProxy uses it."""
    listens = "relay_port = 9379" in (HOST / "servers/shop/profile.toml").read_text()
    assert ("+spublish" in (HOST / "servers/shop/users.acl").read_text()) is listens
    return listens, "server 10.0.0.2:6379 10.0.0.2:9379" in (HOST / "haproxy.cfg").read_text()


def test_a_new_durable_master_has_a_relay_and_changes_its_setup_in_one_step(init) -> None:
    for setup, expected in (("durable", (True, True)), ("available", (True, False)), ("durable", (True, True))):
        write(f'setup = "{setup}"')
        assert (init("shop")[0], state()) == (0, expected)
        assert "Nothing has changed" in init("shop")[1]


def test_an_installed_master_gets_a_relay_only_on_request_and_in_two_steps(init) -> None:
    write("")
    init("shop")
    vault = json.loads(Path("shop/secrets.json").read_text())
    vault["masters"]["shop"] = {key: vault["masters"]["shop"][key] for key in ("group", "port", "hosts")}  # as in 0.2.0
    Path("shop/secrets.json").write_text(json.dumps(vault))
    assert (init("shop")[0], state()) == (0, (False, False))

    def restarts_for() -> set[str]:
        return set(json.loads((HOST / "manifest.json").read_text())["services"][1]["reads_at_start"])

    before = restarts_for()
    write('relay = "enabled"')
    assert 'relay = "standby" first' in init("shop")[1]
    write('relay = "standby"')
    assert (init("shop")[0], state()) == (0, (True, False))
    assert not before <= restarts_for()
    write('relay = "enabled"')
    assert (init("shop")[0], state()) == (0, (True, True))
    for lines, refusal in (('relay = "disabled"', '"standby" first'), ("relay_port = 9400", "is on port 9379")):
        write(lines)
        assert refusal in init("shop")[1]


@pytest.mark.parametrize(
    ("lines", "refusal"),
    [
        ('setup = "available"\nrelay = "enabled"', 'needs setup = "durable"'),
        ("relay_port = 7379", "are both 7379"),
        ("port = 63000", "Set masters.shop.relay_port"),
        ("host_after = 0.5", "Move 'host_after' into a table [detect]"),
        ("[detect]\nhost_after = 500", "must be 0.3 to 60 seconds"),
    ],
)
def test_refusals(init, lines: str, refusal: str) -> None:
    write(lines)
    status, output = init("shop")
    assert (status, refusal in output) == (1, True), output


@pytest.mark.parametrize("more", ["", "wait_for_fence = false"])
def test_the_detect_table_reaches_the_sentinels(init, more: str) -> None:
    write(f"[detect]\nhost_after = 0.5\n{more}")
    assert ("waits 4 s for the fence" in init("shop")[1]) is not bool(more)
    found = tomllib.loads((HOST / "sentinel.toml").read_text())["detect"]
    assert found == {"crash_after": 0.25, "host_after": 0.5, **tomllib.loads(more)}
