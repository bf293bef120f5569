"""All that the stock programs know is known here, and a test shows it; docs/parity.md gives each difference a reason
and a test that exists."""

from __future__ import annotations

import ast
import re
from functools import cache
from pathlib import Path

import pytest

from tests.real.parity.masks import ADDITIONS, name_of
from tests.real.parity.tables import GUARDED, NAMED, STORIES
from tests.unit.wire.conf.test_rewrite import GENERAL
from tests.unit.wire.test_notifications import OWN_CHANNELS, STOCK_CHANNELS
from trio_sentinel.adapters import network
from trio_sentinel.model.decide import topology
from trio_sentinel.runtime.clients import acl_commands
from trio_sentinel.runtime.clients.commands import MAX_PATTERNS
from trio_sentinel.runtime.clients.tracking import MAX_PREFIXES
from trio_sentinel.wire import resp
from trio_sentinel.wire.acl.user import MAX_RULES
from trio_sentinel.wire.commands import COMMANDS, every
from trio_sentinel.wire.conf import directives
from trio_sentinel.wire.conf.load import _LISTS
from trio_sentinel.wire.conf.statements import _GLOBAL, _OF_MASTER
from trio_sentinel.wire.glob import MAX_LENGTH
from trio_sentinel.wire.resp import split_words

ROOT = Path(__file__).resolve().parents[2]
DIFFERENCES = (ROOT / "docs" / "parity.md").read_text()
EVENTS = (ROOT / "docs" / "protocol" / "events.md").read_text()
TOLD = {**STORIES, **GUARDED, **NAMED}
STORIES_FILE = "tests/real/parity/tables.py"
LINK = re.compile(r'\[test\]\(\.\./(tests/[\w/]+\.py) "([^"]+)"\)')
"""A link to a file with the name of a test in it, or of a story."""
SCRIPT_EVENTS = set(re.findall(r'"([+-]script-[a-z]+)"', (ROOT / "trio_sentinel/runtime/scripts.py").read_text()))

OWN_COMMANDS = {
    "sentinel|drain": "unit/runtime/clients/test_operator_commands.py: test_a_machine_is_drained_and_returned",
    "sentinel|explain": "unit/runtime/clients/test_sentinel_commands.py: "
    "test_explain_answers_the_status_document_of_one_master",
    "sentinel|forget": "unit/model/test_trust.py: test_a_made_up_sentinel_is_forgotten_on_request",
    "sentinel|history": "unit/runtime/test_journal.py: test_a_client_reads_the_history_of_one_master",
    "sentinel|orders": "unit/runtime/clients/test_operator_commands.py: test_orders_tell_who_wants_what_until_when",
    "sentinel|pause": "unit/runtime/clients/test_operator_commands.py: test_a_pause_is_saved_before_it_is_answered",
    "sentinel|prove": "unit/runtime/test_proofs.py: test_two_sentinels_prove_themselves_to_each_other",
    "sentinel|rescue": "unit/model/test_rescue.py: test_an_operator_can_take_the_best_data_that_there_are",
    "sentinel|resume": "unit/runtime/clients/test_operator_commands.py: test_a_pause_can_be_taken_back",
    "sentinel|return": "unit/runtime/clients/test_operator_commands.py: test_a_machine_is_drained_and_returned",
    "sentinel|signed": "unit/runtime/test_proofs.py: test_what_is_changed_or_repeated_on_the_way_closes_the_connection",
    "sentinel|switchover": "unit/runtime/clients/test_sentinel_commands.py: "
    "test_switchover_answers_when_it_is_over_with_a_document",
}
"""Stock has none to compare them with, so no story asks for them."""
DIRECTIVES = {
    "acl-pubsub-default": "unit/wire/acl/test_users.py: test_new_users_hear_everything_where_the_configuration_says_so",
    "aclfile": "real/port/test_acl.py: test_an_acl_file_is_saved_and_loaded",
    "acllog-max-len": "unit/runtime/clients/test_acl_commands.py: "
    "test_acl_log_is_bounded_and_merges_recent_entries_only",
    "bind": "unit/wire/conf/test_rewrite.py: test_what_is_written_is_read_again",
    "client-output-buffer-limit": "unit/wire/conf/test_load.py: test_buffer_limits_accumulate",
    "dir": "unit/wire/conf/test_rewrite.py: test_what_is_written_is_read_again",
    "include": "unit/wire/conf/test_load.py: test_included_files_act_where_they_are_included",
    "tls-auth-clients-user": "real/port/test_acl.py: test_a_certificate_logs_its_user_in",
    "user": "real/port/test_acl.py: test_users_go_over_and_come_back_in_sentinel_conf",
}
"""`GENERAL` draws all others for a test of its own: what is written is read again."""
DIRECTIVES_IN_STORIES = {
    "availability-zone": "3.3 hello with the names of redis",
    "extended-redis-compatibility": "5.1 info with the names of redis",
    "rename-command": "1.1 renamed commands",
    "requirepass": "6.1 the password of requirepass",
}
STATEMENTS = {
    "primary-reboot-down-after-period": "unit/wire/conf/test_rewrite.py",
    "sentinel-pass": "real/port/test_acl.py",
    "sentinel-user": "real/port/test_acl.py",
}
"""What comes after the word ``sentinel``, and a file that tests it. All others are in ``wire/conf/test_load.py``."""


@cache
def functions_in(path: Path) -> frozenset[str]:
    tree = ast.parse(path.read_text())
    found = (node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef))
    return frozenset(node.name for node in found)


def test_a_story_asks_for_every_command_of_stock() -> None:
    """So the replies are compared with those of running stock sentinels."""
    asked = {name_of(words) for lines in TOLD.values() for words in map(_words, lines) if words}
    assert {command.name for command in every(COMMANDS)} - asked == set(OWN_COMMANDS) == ADDITIONS


def _words(line: str) -> list[bytes] | None:
    return split_words(line.partition(" ")[2].encode("latin-1"))


@pytest.mark.parametrize("proof", [*OWN_COMMANDS.values(), *DIRECTIVES.values()])
def test_the_test_of_a_command_or_directive_exists(proof: str) -> None:
    path, _, function = proof.partition(": ")
    assert function in functions_in(ROOT / "tests" / path)


def test_every_directive_has_a_test() -> None:
    drawn = {name for name in directives.KINDS if directives.attribute(name) in GENERAL}
    assert {*directives.KINDS, *_LISTS} == {*drawn, *DIRECTIVES, *DIRECTIVES_IN_STORIES}
    assert set(DIRECTIVES_IN_STORIES.values()) <= set(TOLD)


@pytest.mark.parametrize("name", sorted({*_GLOBAL, *_OF_MASTER, "monitor"}))
def test_every_word_after_sentinel_has_a_test(name: str) -> None:
    assert name in (ROOT / "tests" / STATEMENTS.get(name, "unit/wire/conf/test_load.py")).read_text()


def test_the_page_of_events_has_every_event() -> None:
    rows = re.findall(r"^\| (`[^|]+`) \|", EVENTS, re.MULTILINE)
    described = {name for row in rows for name in re.findall(r"`([^`]+)`", row)}
    assert {*STOCK_CHANNELS.split(), *OWN_CHANNELS, *SCRIPT_EVENTS} <= described


def test_every_event_of_a_script_has_a_test() -> None:
    """`tests/unit/wire/test_notifications.py` has a case for every other event."""
    tests = (ROOT / "tests/unit/runtime/test_scripts.py").read_text()
    assert [name for name in SCRIPT_EVENTS if name not in tests] == []


def test_the_tests_and_stories_of_differences_exist() -> None:
    links = LINK.findall(DIFFERENCES)
    assert links
    for path, name in links:
        known = TOLD if path == STORIES_FILE else functions_in(ROOT / path)
        assert name in known, f"{path}: {name}"


def accepted() -> list[list[str]]:
    """The rows of all tables of differences: what, why, and the test."""
    tables = DIFFERENCES.split("| trio-sentinel | why | test |\n|---|---|---|\n")[1:]
    lines = [line for table in tables for line in table.partition("\n\n")[0].splitlines()]
    return [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in lines]


def test_every_difference_has_a_reason_and_a_test() -> None:
    assert len(accepted()) == len(re.findall(r"^\| .*\[test\]", DIFFERENCES, re.MULTILINE)) > 0
    for what, why, proof in accepted():
        assert len(why.split()) > 3, what
        assert all(LINK.fullmatch(link) for link in proof.split("; ")), what


@pytest.mark.parametrize(
    ("number", "words"),
    [
        (resp.MAX_ARGUMENTS, "arguments"),
        (acl_commands.MAX_USERS, "users"),
        (MAX_RULES, "rules and passwords"),
        (MAX_PATTERNS, "distinct patterns"),
        (MAX_LENGTH, "bytes"),
        (MAX_PREFIXES, "tracking prefixes"),
        (network.LONG_BACKLOG, "pending connections"),
        (topology.MAX_REPLICAS, "replicas"),
        (topology.MAX_PEERS, "other sentinels"),
    ],
)
def test_the_limits_of_the_page_are_those_of_the_code(number: int, words: str) -> None:
    assert any(f"{number} {words}" in what for what, _, _ in accepted())
