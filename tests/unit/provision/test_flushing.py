"""Which masters flush each write."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.unit.provision.test_relays import HOST, write


def flushes() -> bool:
    return "\nappendfsync always\nno-appendfsync-on-rewrite no\n" in (HOST / "servers/shop/server.conf").read_text()


def test_a_new_durable_master_flushes_whenever_it_is_durable(init) -> None:
    assert "survive a power failure" in init("shop", "10.0.0.1", "10.0.0.2", "10.0.0.3", "--setup", "durable")[1]
    for setup in ("durable", "available", "durable"):
        assert (init("shop", "--setup", setup)[0], flushes()) == (0, setup == "durable")


def test_an_installed_master_changes_only_on_request(init) -> None:
    write('setup = "durable"')
    init("shop")
    vault = json.loads(Path("shop/secrets.json").read_text())
    del vault["masters"]["shop"]["appendfsync"]  # as in 0.3.0
    Path("shop/secrets.json").write_text(json.dumps(vault))
    assert 'set appendfsync = "always"' in init("shop")[1] and not flushes()
    for value in ("always", "everysec"):
        for lines in (f'appendfsync = "{value}"', ""):
            write(lines)
            assert (init("shop")[0], flushes()) == (0, value == "always")


@pytest.mark.parametrize(
    "line", ["appendfsync no", "No-Appendfsync-On-Rewrite yes", "appendonly no", "repl-diskless-sync no"]
)
def test_server_config_overrides_the_default_and_its_promise_but_not_a_choice(init, line: str) -> None:
    write(f'server_config = ["{line}"]')
    assert "A power failure can lose" in init("shop")[1]
    write(f'server_config = ["{line}"]\nappendfsync = "always"')
    assert "server_config overrides that" in init("shop")[1]


def test_a_misspelled_appendfsync_is_refused(init) -> None:
    write('server_config = ["appendfsync allways"]')
    status, output = init("shop", "--plan")[:2]
    assert status and "allways" in output


def test_flushing_needs_the_durable_set_up(init) -> None:
    write('setup = "available"\nappendfsync = "always"')
    assert 'needs setup = "durable"' in init("shop")[1]


@pytest.mark.parametrize(("threads", "warns"), [(1, False), (4, True)])
def test_io_threads_get_a_warning(init, threads: int, warns: bool) -> None:
    write(f'server_config = ["io-threads {threads}"]')
    assert ("With io-threads" in init("shop")[1]) is warns
