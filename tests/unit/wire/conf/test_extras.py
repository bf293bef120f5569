"""sentinel.toml: our own settings, with errors that name file and key."""

from __future__ import annotations

import pytest

from trio_sentinel.errors import ConfigError
from trio_sentinel.wire.conf.extras import Extras, load_extras


def test_settings_and_defaults() -> None:
    assert load_extras(b"# nothing\n", path="x.toml") == Extras() == Extras(log_format="stock")
    assert load_extras(b'log_format = "json"\n', path="x.toml") == Extras(log_format="json")
    assert load_extras(b'state_dir = "/s"\n', path="x.toml") == Extras(state_dir="/s")


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (b"log_formt = 'json'", f"unknown key 'log_formt'; known: {', '.join(Extras.__struct_fields__)}"),
        (b"[http]\nlisen = ':1'", "unknown key 'http.lisen'; known: listen, hosts, tls"),
        (b"[http]", "'http.listen' is missing"),
        (b"[http]\nlisten = '8080'", "'listen' must be HOST:PORT, such as \"127.0.0.1:8080\" (at 'http')"),
        (b"http = 1", "'http' must be a table"),
        (b"state_dir = 1", "'state_dir' must be a string in quotes"),
        (b"state_dir = ''", "'state_dir' must not be empty"),
        (b"[kubernetes]\nservices = {a = 'x', b = 'x'}", "each master needs a Service of its own (at 'kubernetes')"),
        (b"[kubernetes]\nservices = {a = 'X/y'}", "'X/y' is not a valid Kubernetes name (at 'kubernetes')"),
        (b"[kubernetes]\napi = '10.96.0.1'", "'api' must be HOST:PORT, such as \"10.96.0.1:443\" (at 'kubernetes')"),
        (b"[detect]\ncrash_after = 250", "'crash_after' must be 0.05 to 60 seconds, not 250 (at 'detect')"),
        (b"log_format = 'xml'", "'log_format' cannot be 'xml'"),
    ],
)
def test_what_is_wrong_is_named(text: bytes, problem: str) -> None:
    with pytest.raises(ConfigError) as caught:
        load_extras(text, path="/etc/x.toml")
    assert str(caught.value) == f"/etc/x.toml: {problem}"


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (b'log_format = "JSON"', "stock, json"),
        (b'[notify]\nevents = ["fail"]', "failover, down, problem, change, loss"),
    ],
)
def test_a_wrong_word_is_answered_with_the_right_ones(text: bytes, words: str) -> None:
    with pytest.raises(ConfigError) as caught:
        load_extras(text, path="/etc/x.toml")
    assert caught.value.hint == f"Use one of these values: {words}"


@pytest.mark.parametrize("text", [b"log_format", b"\xff"])
def test_what_is_no_toml_is_refused(text: bytes) -> None:
    with pytest.raises(ConfigError, match=r"^/etc/x\.toml: "):
        load_extras(text, path="/etc/x.toml")
