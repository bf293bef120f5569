"""Files of servers that are newer than this program are read; what is misspelt is still refused."""

from __future__ import annotations

import pytest

from tests.unit.wire.conf.test_load import M, load
from trio_sentinel.errors import ConfigError
from trio_sentinel.wire.acl import file as acl_file
from trio_sentinel.wire.acl.selector import Selector
from trio_sentinel.wire.conf import rewrite_configuration


def test_a_directive_of_a_newer_server_is_a_warning_and_stays_in_the_file() -> None:
    text = M + b"tls-groups X25519MLKEM768\nmoon-phase-sync yes 1\n"
    loaded = load(text)
    assert ["has no effect" in warning for warning in loaded.warnings] == [True, True]
    saved = rewrite_configuration(text, loaded, loaded.snapshot)
    assert b"\ntls-groups X25519MLKEM768\nmoon-phase-sync yes 1\n" in saved


@pytest.mark.parametrize("line", ["array-slice-size 9", "priority-subnets 10.0.0.0/8 10.1.0.0/16", "hotkeys-top-k 9"])
def test_the_directives_of_redis_8_8_and_valkey_9_2_are_known(line: str) -> None:
    assert load(M + line.encode() + b"\n").warnings == ()


@pytest.mark.parametrize("line", ["require-pass x", "tls-auth-client no", "down-after-milliseconds m 5", "colour blue"])
def test_a_misspelt_directive_is_refused(line: str) -> None:
    with pytest.raises(ConfigError, match="Bad directive"):
        load(M + line.encode() + b"\n")


def test_an_unknown_option_of_the_command_line_is_refused() -> None:
    with pytest.raises(ConfigError, match="Bad directive"):
        load(M, "--moon-phase-sync", "yes")


RULES = "user x on nopass -@all +@connection +@array -@moon +acl|getrole role=watcher"
ROLE = "role watcher &* +info (+publish &a)"


def test_acl_rules_of_newer_servers_have_no_effect_and_roles_have_theirs() -> None:
    """The role may stand behind the user."""
    as_lines = load(f"{RULES}\n{ROLE}\n".encode())
    in_conf = acl_file.users_of(as_lines.directives.users, Selector(), password="")["x"]
    in_file = acl_file.read_file(f"{RULES}\n{ROLE}\n".encode(), "users.acl", Selector())["x"]
    assert in_conf == in_file
    assert in_file.words.endswith(b"-@all +@connection (&* -@all +info) (resetchannels &a -@all +publish)")
    saved = rewrite_configuration(f"{RULES}\n{ROLE}\n".encode(), as_lines, as_lines.snapshot)
    assert as_lines.directives.users[0] in load(saved).directives.users


@pytest.mark.parametrize("rule", ["-@dangeros", "+sentinel|failovr", "role=nobody"])
def test_a_misspelt_acl_rule_is_refused(rule: str) -> None:
    """Without it, the user could do more than was meant."""
    with pytest.raises(acl_file.BadFile):
        acl_file.read_file(f"user x on nopass +@all {rule}\n".encode(), "users.acl", Selector())
