"""The choice between the two set-ups, and the server settings that follow from the memory limit."""

from __future__ import annotations

import json
import tomllib
from pathlib import Path

import pytest

from trio_sentinel.provision import sizing

FIVE = tuple(f"10.0.0.{n}" for n in range(1, 6))
THREE = FIVE[:3]
HINT = "--setup available"
OF_0_2_0 = """\
# After a change, run: trio-sentinel init shop.toml
# All settings are in docs/inventory.md. Secrets are in the folder next to this file.
hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]

[masters.shop]
"""


def confirmations() -> int:
    return tomllib.loads(Path("shop/hosts/10.0.0.1/sentinel.toml").read_text())["durable"]["shop"]


def stated() -> str | None:
    return tomllib.loads(Path("shop.toml").read_text())["masters"]["shop"].get("setup")


@pytest.mark.parametrize(
    ("hosts", "setup", "expected"),
    [(THREE, "available", 0), (THREE, "durable", 1), (FIVE, "durable", 2), (THREE, None, 1), (FIVE, None, 1)],
)
def test_every_new_inventory_states_its_setup(init, hosts, setup, expected) -> None:
    _, output = init("shop", *hosts, *(["--setup", setup] if setup else []))
    assert (confirmations(), stated(), HINT in output) == (expected, setup or "durable", setup is None)
    assert "Nothing has changed" in init("shop", *hosts)[1]


def test_a_terminal_gets_the_same_setup_as_a_script(init, monkeypatch) -> None:
    for stream in ("stdin", "stdout"):
        monkeypatch.setattr(f"sys.{stream}.isatty", lambda: True)
    monkeypatch.setattr("builtins.input", lambda prompt: "")
    status, output = init("shop", *THREE)
    assert (status, confirmations(), HINT in output) == (0, 1, True)


def test_a_change_of_the_setup_reports_which_clients_are_unprotected(init) -> None:
    init("shop", *THREE, "--setup", "available")
    for more in (["--plan"], []):
        output = init("shop", "--setup", "durable", *more)[1]
        assert "relay of shop off: HAProxy's clients and Sentinel clients are unprotected" in output
        assert "open port 9379" in output
    for lines in ('relay = "standby"', 'relay = "enabled"', 'relay = "enabled"\ndiscovery = true'):
        Path("shop.toml").write_text(OF_0_2_0 + lines)
        assert ("unprotected" in init("shop")[1]) == ("discovery" not in lines)
    assert 'with durable or relay = "enabled"' in init("shop", "--setup", "available")[1]
    Path("shop.toml").write_text(OF_0_2_0 + 'setup = "available"')
    assert "can lose acknowledged writes" in init("shop")[1]


def test_an_inventory_without_a_setup_stays_as_it_is_until_one_is_chosen(init) -> None:
    Path("shop.toml").write_text(OF_0_2_0)
    for words in ((), ("--plan",), FIVE):
        assert HINT in init("shop", *words)[1]
        assert (confirmations(), stated()) == (1, None)
    assert HINT not in init("shop", "--setup", "durable")[1]
    assert (confirmations(), stated()) == (1, "durable")  # its applications send WAIT 1


def test_a_fifth_host_keeps_w_and_says_how_to_raise_it(init) -> None:
    init("shop", *THREE, "--setup", "durable")
    assert "then set durable = 2" in init("shop", *FIVE)[1]
    assert confirmations() == 1


def test_the_option_changes_the_setup_unless_the_inventory_was_edited(init) -> None:
    init("shop", *FIVE, "--setup", "available")
    assert "set-up of shop durable, with WAIT 2" in init("shop", "--setup", "durable")[1]
    assert (init("shop", "--setup", "available")[0], confirmations()) == (0, 0)
    edited = Path("shop.toml").read_text() + "down_after_ms = 2000\n"
    Path("shop.toml").write_text(edited)
    assert init("shop", "--setup", "available")[0] == 0
    status, output = init("shop", "--setup", "durable")
    assert (status, 'Write setup = "durable"' in output, Path("shop.toml").read_text()) == (1, True, edited)
    Path("shop.toml").write_text(edited + "[masters.cart]\nport = 6380\ndurable = 1\n")
    assert '"durable" for shop, in' in init("shop", "--setup", "durable")[1]


@pytest.mark.parametrize(
    ("lines", "backlog", "buffer"),
    [
        ([], 64, 1024),
        (["maxmemory 0"], 64, 1024),
        (["maxmemory 10mb"], 1, 256),
        (["maxmemory 100mb"], 8, 256),
        (["maxmemory 1gb"], 64, 512),
        (["maxmemory 1gb", 'MaxMemory "16GB"'], 512, 8192),
        (["maxmemory 17179869184", "maxmemory-samples 10"], 512, 8192),
        (["maxmemory 900g"], 1024, 65536),
    ],
)
def test_buffers_follow_the_memory_limit(lines, backlog, buffer) -> None:
    expected = {f"repl-backlog-size {backlog}mb", f"client-output-buffer-limit replica {buffer}mb 0 0"}
    assert expected <= set(sizing.defaults_for(lines))


@pytest.mark.parametrize("size", ["2gib", "1.5gb", "2 gb", "-1", ""])
def test_a_memory_limit_that_the_servers_reject_is_refused(init, size: str) -> None:
    Path("shop.toml").write_text(f'{OF_0_2_0}server_config = ["MaxMemory {size}"]\n')
    status, output = init("shop")
    assert (status, "such as 1536mb" in output, Path("shop").exists()) == (1, True, False)


@pytest.mark.parametrize("line", ["save 60 1", 'save ""', "include /etc/more.conf", "appendonly no", "AppendOnly 'No'"])
def test_dumps_are_left_alone_where_the_user_relies_on_them(line: str) -> None:
    assert set(sizing.WITH_APPEND_ONLY_FILE) <= set(sizing.defaults_for(["appendonly yes"]))
    assert set(sizing.WITH_APPEND_ONLY_FILE).isdisjoint(sizing.defaults_for([line]))


def test_only_a_new_master_gets_a_fast_resync_and_its_own_lines_come_later(init) -> None:
    def compression(name: str) -> list[str]:
        lines = Path(f"shop/hosts/10.0.0.1/servers/{name}/server.conf").read_text().splitlines()
        return [line for line in lines if line.startswith("rdbcompression")]

    Path("shop.toml").write_text(OF_0_2_0)
    for _ in range(2):
        assert (init("shop")[0], compression("shop")) == (0, ["rdbcompression no"])
    vault = json.loads(Path("shop/secrets.json").read_text())
    del vault["masters"]["shop"]["has_fast_resync"]  # as in 0.4.0
    Path("shop/secrets.json").write_text(json.dumps(vault))
    Path("shop.toml").write_text(f'{OF_0_2_0}[masters.texts]\nport = 6380\nserver_config = ["rdbcompression yes"]\n')
    for _ in range(2):
        assert (init("shop")[0], compression("shop")) == (0, [])
        assert compression("texts") == ["rdbcompression no", "rdbcompression yes"]


@pytest.mark.parametrize("setup", ["available", "durable"])
def test_only_the_available_setup_makes_connections_wait_for_a_master(init, setup: str) -> None:
    init("shop", *THREE, "--setup", setup)
    assert (" backup\n" in Path("shop/hosts/10.0.0.1/haproxy.cfg").read_text()) == (setup == "available")
