"""Which applications are sent to the discovery port, and the steps by which that changes."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from trio_sentinel.model.settings import Relay
from trio_sentinel.wire.conf.extras import load_extras

ON = Relay(sentinel_port=29379, ports={"shop": 9379})


def write(lines: str, top: str = "") -> None:
    Path("shop.toml").write_text(f'{top}\nhosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]\n[masters.shop]\n{lines}\n')


def state(master: str = "shop", host: str = "10.0.0.1") -> tuple[Relay | None, int, int]:
    """The sentinel's table, the port in the URLs for writing, and how many of the three routes are protected."""
    text, toml = Path(f"shop/urls/{master}/app.env").read_text(), Path(f"shop/hosts/{host}/sentinel.toml").read_bytes()
    told = dict(re.findall(r"(?m)^(\w+)='(.*)'$", text))
    assert told["REDIS_READ_SENTINELS"].count(":26379") == 3
    writing = " ".join(told[name] for name in ("FOLLOW_URL", "REDIS_SENTINELS", "CELERY_SENTINEL_URL"))
    (port,) = set(re.findall(r"10\.0\.0\.\d:(\d+)", writing))
    relay = load_extras(toml, path="").relay if b"[relay" in toml else None
    services = json.loads(Path(f"shop/hosts/{host}/manifest.json").read_text())["services"]
    assert services[0]["ports"][2:] == ([] if relay is None else [relay.sentinel_port])
    return relay, int(port), text.count("# Protected")


def test_applications_keep_their_port_when_the_setup_changes(init) -> None:
    write('setup = "durable"')
    assert ("What remains" in init("shop")[1], state()) == (False, (ON, 29379, 3))
    write('setup = "available"')
    assert (init("shop")[0], state()) == (0, (Relay(sentinel_port=29379), 29379, 0))
    write('setup = "durable"')
    assert ("Open connections still bypass" in init("shop")[1], state()) == (True, (ON, 29379, 3))
    write("discovery = false")
    assert ("First update the applications" in init("shop")[1], state()) == (True, (None, 26379, 1))


def test_an_installed_master_keeps_its_addresses_until_it_opts_in(init) -> None:
    write("")
    init("shop")
    vault = json.loads(Path("shop/secrets.json").read_text())
    del vault["masters"]["shop"]["discovery_port"], vault["masters"]["shop"]["advertises_relay"]  # as in 0.3.0
    Path("shop/secrets.json").write_text(json.dumps(vault))
    for _ in range(2):
        assert ("Set discovery = true" in init("shop")[1], state()) == (True, (None, 26379, 1))
    write("discovery = true")
    assert ("restart the applications" in init("shop")[1], state()) == (True, (ON, 29379, 3))


def test_the_steps_from_available_to_durable_are_printed_and_work(init) -> None:
    write('setup = "available"')
    assert (init("shop")[0], state()) == (0, (None, 26379, 0))
    write('setup = "durable"')
    assert re.search('(?s)Set relay = "standby".*Set relay = "enabled" and discovery = true', init("shop")[1])
    for lines in ('relay = "standby"', 'relay = "enabled"\ndiscovery = true'):
        write(lines)
        assert init("shop")[0] == 0
    assert state() == (ON, 29379, 3)


def test_other_masters_and_groups_keep_the_first_port(init) -> None:
    hosts = ", ".join(f'{{ address = "10.0.0.{n}", group = "{"ab"[n > 3]}" }}' for n in range(1, 7))
    Path("shop.toml").write_text(
        f'hosts = [{hosts}]\n[masters]\nshop = {{ group = "a" }}\n'
        'cache = { group = "a", port = 6380, setup = "available" }\nfar = { group = "b", setup = "available" }\n'
    )
    assert init("shop")[0] == 0
    assert [state(), state("cache"), state("far", "10.0.0.4")] == [(ON, 29379, 3), (ON, 26379, 0), (None, 26379, 0)]


@pytest.mark.parametrize(
    ("before", "lines", "top", "refusal"),
    [
        ((), "", "http_port = 29379", "discovery_port and http_port are both"),
        ((), "", "sentinel_port = 65000", "Set discovery_port"),
        ((), 'relay = "disabled"\ndiscovery = true', "", "needs the relay"),
        (("",), "", "discovery_port = 29400", "use the discovery port 29379"),
        (("", 'relay = "standby"'), 'relay = "disabled"', "", "discovery = false"),
        (("", 'relay = "standby"'), 'relay = "standby"\nrelay_port = 9400', "", "discovery = false"),
        (("durable = 0",), 'relay = "standby"\ndiscovery = true', "", "Only then set discovery"),
        (("durable = 0\ndiscovery = true",), "", "", "Only then set setup"),
    ],
)
def test_refusals(init, before: tuple[str, ...], lines: str, top: str, refusal: str) -> None:
    for earlier in before:
        write(earlier)
        assert init("shop")[0] == 0
    write(lines, top)
    status, output = init("shop")
    assert (status, refusal in output) == (1, True), output
