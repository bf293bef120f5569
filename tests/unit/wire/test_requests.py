"""Words become requests or refusals in stock's order of checks (protocol/sentinel-commands.md 1). Each row names its
sentence."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from trio_sentinel.errors import CommandRefused
from trio_sentinel.model.inputs import CrashPointsSetAsked, FailoverAsked, OpinionAsked, SetAsked, TimingSetAsked
from trio_sentinel.model.settings import GlobalSettings
from trio_sentinel.model.values import MAX_EPOCH
from trio_sentinel.wire import requests
from trio_sentinel.wire.operator.commands import RESCUE
from trio_sentinel.wire.requests import ScriptRules
from trio_sentinel.wire.resp import Argv

ID = "c" * 40


def argv(*words: str) -> Argv:
    return tuple(word.encode("utf-8", "surrogateescape") for word in words)


def refusal(act: Callable[[], object]) -> str:
    with pytest.raises(CommandRefused) as caught:
        act()
    return str(caught.value)


# ---------------------------------------------------------------- opinions


def test_a_question_without_and_with_a_candidate() -> None:
    ask = argv("SENTINEL", "is-master-down-by-addr", "10.0.0.2", "6379", "7", "*")
    assert requests.opinion(ask)(4) == OpinionAsked(4, "10.0.0.2", 6379, 7, None)
    vote = requests.opinion((*ask[:5], ID.encode()))(5)
    assert isinstance(vote, OpinionAsked)
    assert vote.candidate == ID


@pytest.mark.parametrize(
    ("port", "epoch"), [("x", "1"), ("1", "x"), ("01", "1"), ("1", "-1"), ("1", str(MAX_EPOCH + 1)), ("1", "1.0")]
)
def test_numbers_of_a_question_are_checked(port: str, epoch: str) -> None:
    """protocol/sentinel-commands.md 1.3: -1 would be taken as 2^64-1, and stay for ever."""
    words = argv("SENTINEL", "is-master-down-by-addr", "h", port, epoch, ID)
    assert refusal(lambda: requests.opinion(words)) == "ERR value is not an integer or out of range"


@pytest.mark.parametrize("candidate", ["", "a b", "a\nb", 'a"b', "a;b", "x" * 65])
def test_an_impossible_candidate_gets_no_vote(candidate: str) -> None:
    asked = requests.opinion(argv("S", "i", "h", "1", "1", candidate))(1)
    assert isinstance(asked, OpinionAsked)
    assert asked.candidate is None


# ---------------------------------------------------------------- MONITOR, FAILOVER


@pytest.mark.parametrize(
    ("words", "text"),
    [
        (("m\x01", "h", "z", "a"), "ERR Invalid argument at index 2 for SENTINEL MONITOR: control characters are "),
        (("m", "h", "z", "\x7f"), "ERR Invalid argument at index 5 for SENTINEL MONITOR: control characters are "),
        (("m", "h", "z", "a"), "ERR Invalid quorum"),
        (("m", "h", "z", "0"), "ERR Invalid port"),
        (("m", "h", "-1", "0"), "ERR Quorum must be 1 or greater."),
        (("m", "h", "1", "2147483648"), "ERR Invalid quorum"),
    ],
)
def test_monitor_is_checked_in_order(words: tuple[str, ...], text: str) -> None:
    """7.7."""
    assert refusal(lambda: requests.monitor(argv("SENTINEL", "MONITOR", *words))).startswith(text)


def test_monitor_leaves_host_and_port_to_later_checks() -> None:
    assert requests.monitor(argv("S", "M", "m", "h", "70000", "2")) == requests.MonitorRequest("m", "h", 70000, 2)
    assert refusal(lambda: requests.checked_host(False)) == "ERR Invalid IP address or hostname specified"
    assert refusal(lambda: requests.checked_port(70000)) == "ERR Invalid port number."
    assert refusal(lambda: requests.checked_port(-1)) == "ERR Invalid port number."
    assert requests.checked_port(0) == 0


@pytest.mark.parametrize("options", [("REASON", "why", "PLAN"), ("plan", "reason", "why")])
def test_rescue_takes_its_options_in_any_order(options: tuple[str, ...]) -> None:
    wanted = RESCUE.parse(argv("SENTINEL", "RESCUE", "m", *options))
    assert wanted == {"name": "m", "reason": "why", "plan": True, "fenced": False}


@pytest.mark.parametrize("options", [("TO", "10.0.0.1", "6379"), ("PLAN", "TO", "plan", "6379"), ("REASON",)])
def test_rescue_refuses_other_options_under_its_own_name(options: tuple[str, ...]) -> None:
    text = refusal(lambda: RESCUE.parse(argv("SENTINEL", "RESCUE", "m", *options)))
    assert text.endswith("SENTINEL RESCUE takes REASON text, PLAN and FENCED")


def test_failover() -> None:
    """7.6."""
    assert requests.failover(argv("S", "FAILOVER", "m"))(1) == FailoverAsked(1, "m", False)
    assert requests.failover(argv("S", "FAILOVER", "m", "Coordinated"))(1) == FailoverAsked(1, "m", True)
    assert refusal(lambda: requests.failover(argv("S", "F", "m", "x"))) == "ERR Unknown failover option specified"


# ---------------------------------------------------------------- SET


def change(*words: str, locked: bool = False) -> SetAsked:
    scripts = ScriptRules(locked, is_executable="/bin/true".__eq__)
    make = requests.settings_change(argv("SENTINEL", "SET", "m", *words), scripts)
    asked = make(9)
    assert isinstance(asked, SetAsked)
    assert (asked.request, asked.name) == (9, "m")
    return asked


def test_set_gives_typed_values_and_the_words_as_typed() -> None:
    asked = change("QuoRum", "3", "rename-command", "A", "b", "auth-pass", "", "notification-script", "/bin/true")
    assert asked.refusal is None
    assert asked.options == (
        ("quorum", 3, ("QuoRum", "3")),
        ("rename_command", ("A", "b"), ("rename-command", "A", "b")),
        ("auth_pass", None, ("auth-pass", "")),
        ("notification_script", "/bin/true", ("notification-script", "/bin/true")),
    )


@pytest.mark.parametrize(
    ("words", "text"),
    [
        (("Foo", "1"), "ERR Unknown option or number of arguments for SENTINEL SET 'Foo'"),
        (("auth-user",), "ERR Unknown option or number of arguments for SENTINEL SET 'auth-user'"),
        (("rename-command", "a"), "ERR Unknown option or number of arguments for SENTINEL SET 'rename-command'"),
        (("rename-command", "a", ""), "ERR Invalid argument '' for SENTINEL SET 'rename-command'"),
        (("rename-command", "", "a"), "ERR Invalid argument '' for SENTINEL SET 'rename-command'"),
        (("Quorum", "0"), "ERR Invalid argument '0' for SENTINEL SET 'Quorum'"),
        (("quorum", "4294967296"), "ERR Invalid argument '4294967296' for SENTINEL SET 'quorum'"),
        (("parallel-syncs", "x"), "ERR Invalid argument 'x' for SENTINEL SET 'parallel-syncs'"),
        (("failover-timeout", "-1"), "ERR Invalid argument '-1' for SENTINEL SET 'failover-timeout'"),
        (("down-after-milliseconds", "01"), "ERR Invalid argument '01' for SENTINEL SET 'down-after-milliseconds'"),
        (
            ("primary-reboot-down-after-period", "-1"),
            "ERR Invalid argument '-1' for SENTINEL SET 'primary-reboot-down-after-period'",
        ),
        (("notification-script", "/no"), "ERR Notification script seems non existing or non executable"),
        (("client-reconfig-script", "/no"), "ERR Client reconfiguration script seems non existing or non executable"),
    ],
)
def test_set_keeps_the_good_groups_before_the_bad_one(words: tuple[str, ...], text: str) -> None:
    """7.10: pairs are applied left to right, not atomically."""
    whole = len(words) == (3 if words[0] == "rename-command" else 2)
    asked = change("quorum", "2", *words, *(("quorum", "5") if whole else ()))
    assert asked.options == (requests.setting_of("quorum", 2),)
    assert asked.refusal == text


def test_scripts_are_locked_before_they_are_looked_at() -> None:
    for option in ("notification-script", "client-reconfig-script"):
        assert change(option, "", locked=True).refusal == "ERR " + requests.SCRIPTS_LOCKED
        assert change(option, "").refusal is None


def test_control_characters_spoil_the_whole_set() -> None:
    words = argv("SENTINEL", "SET", "m", "quorum", "2", "auth-pass", "a\tb")
    text = refusal(lambda: requests.settings_change(words, ScriptRules(False, bool)))
    assert text == "ERR Invalid argument at index 6 for SENTINEL SET: control characters are not allowed"


@pytest.mark.parametrize(
    ("field", "value", "text"),
    [
        ("quorum", "3", "quorum must be int, not str"),
        ("quorum", True, "quorum must be int, not bool"),
        ("down_after_ms", 1.5, "down_after_ms must be int, not float"),
        ("auth_pass", 12345, "auth_pass must be str, not int"),
        ("auth_user", "\ud800", "auth_user has characters that cannot be encoded as UTF-8"),
        ("notification_script", Path("/bin/true"), "notification_script must be str, not PosixPath"),
        ("rename_command", ("PING",), "rename_command must be a command and its new name, not tuple"),
        ("rename_command", None, "rename_command must be a command and its new name, not NoneType"),
        ("rename_command", ("PING", 1), "rename_command must be str, not int"),
    ],
)
def test_a_program_may_pass_only_what_can_be_saved(field: str, value: Any, text: str) -> None:
    """Otherwise the next save would fail, and end the sentinel."""
    scripts = ScriptRules(locked=False, is_executable=lambda path: True)
    with pytest.raises((TypeError, ValueError)) as refused:
        requests.settings_of({field: value}, scripts)
    assert str(refused.value) == text


@pytest.mark.parametrize("name", ["announce_ip", "sentinel_user", "sentinel_pass"])
def test_a_text_of_the_whole_process_must_be_one(name: str) -> None:
    value: Any = 5
    with pytest.raises(TypeError, match=f"{name} must be str, not int"):
        requests.globals_of({name: value}, GlobalSettings())
    assert requests.globals_of({name: None}, GlobalSettings()).settings == GlobalSettings()


def test_a_zero_reboot_period_is_allowed() -> None:
    assert change("master-reboot-down-after-period", "0").refusal is None


# ---------------------------------------------------------------- CONFIG, DEBUG, SIMULATE-FAILURE

FORMS = (
    "ERR Only SENTINEL CONFIG GET <param> [<param> <param> ...] / "
    "SET <param> <value> [<param> <value> ...] are supported."
)


@pytest.mark.parametrize("words", [("set", "x"), ("foo", "x"), ("foo", "x", "y")])
def test_config_forms(words: tuple[str, ...]) -> None:
    assert refusal(lambda: requests.config_verb(argv("SENTINEL", "CONFIG", *words))) == FORMS


@pytest.mark.parametrize(
    ("words", "text"),
    [
        (("FOO", "1"), "ERR Invalid argument 'FOO' to SENTINEL CONFIG SET"),
        (("foo", "1", "announce-port", "x"), "ERR Invalid argument 'foo' to SENTINEL CONFIG SET"),
        (("announce-port", "x", "foo", "1"), "ERR Invalid value 'x' to SENTINEL CONFIG SET 'announce-port'"),
        (("announce-port", "65536"), "ERR Invalid value '65536' to SENTINEL CONFIG SET 'announce-port'"),
        (("announce-port", "1", "Announce-Port", "2"), "ERR Duplicate argument 'Announce-Port' to SENTINEL CONFIG SET"),
        (("announce-port", "1", "announce-port"), "ERR Duplicate argument 'announce-port' to SENTINEL CONFIG SET"),
        (("announce-port", "1", "Announce-IP"), "ERR Missing argument 'Announce-IP' value"),
        (("resolve-hostnames", "1"), "ERR Invalid value '1' to SENTINEL CONFIG SET 'resolve-hostnames'"),
        (("sentinel-pass", requests.MASK), "ERR Invalid value '******' to SENTINEL CONFIG SET 'sentinel-pass'"),
        (("loglevel", "loud"), "ERR Invalid value 'loud' to SENTINEL CONFIG SET 'loglevel'"),
        (
            ("announce-ip", "\n"),
            "ERR Invalid argument at index 4 for SENTINEL CONFIG SET: control characters are not allowed",
        ),
    ],
)
def test_config_set_is_all_or_nothing(words: tuple[str, ...], text: str) -> None:
    """7.11; order within a pair as observed: name, twice, value missing, value bad."""
    given = argv("SENTINEL", "CONFIG", "SET", *words)
    assert refusal(lambda: requests.globals_change(given, GlobalSettings())) == text


def test_config_set_gives_the_whole_new_settings() -> None:
    words = "resolve-hostnames YES announce-hostnames yes announce-ip 1.2.3.4 announce-port 7 sentinel-user u".split()
    given = argv("SENTINEL", "CONFIG", "SET", *words, "sentinel-pass", "p", "loglevel", "DEBUG")
    changed = requests.globals_change(given, GlobalSettings(deny_scripts_reconfig=False))
    assert changed.loglevel == "debug"
    assert changed.settings == GlobalSettings(
        announce_ip="1.2.3.4",
        announce_port=7,
        sentinel_user="u",
        sentinel_pass="p",
        resolve_hostnames=True,
        announce_hostnames=True,
        deny_scripts_reconfig=False,
    )


@pytest.mark.parametrize("option", ["announce-ip", "sentinel-user", "sentinel-pass"])
def test_an_empty_text_unsets(option: str) -> None:
    """7.11, trap: upstream would announce an empty host."""
    before = GlobalSettings(announce_ip="x", sentinel_user="y", sentinel_pass="z")
    after = requests.globals_change(argv("S", "C", "SET", option, ""), before).settings
    assert getattr(after, option.replace("-", "_")) is None


def test_names_of_lengths_of_time_are_those_of_debug() -> None:
    assert requests.timing_word("min_link_reconnect_period_ms") == "MIN-LINK-RECONNECT-PERIOD"


@pytest.mark.parametrize(
    ("words", "good", "text"),
    [
        (("ping-period", "5", "Info-Period", "6"), [("ping_period_ms", 5), ("info_period_ms", 6)], None),
        (
            ("ping-period", "5", "foo", "6"),
            [("ping_period_ms", 5)],
            "ERR Unknown option or number of arguments for SENTINEL DEBUG 'foo'",
        ),
        (("PING-period",), [], "ERR Unknown option or number of arguments for SENTINEL DEBUG 'PING-period'"),
        (("ping-period", "0"), [], "ERR Invalid argument '0' for SENTINEL DEBUG 'ping-period'"),
        (("ping-period", "x"), [], "ERR Invalid argument 'x' for SENTINEL DEBUG 'ping-period'"),
    ],
)
def test_debug_applies_pairs_one_by_one(words: tuple[str, ...], good: list[tuple[str, int]], text: str | None) -> None:
    makes, wrong = requests.timing_changes(argv("SENTINEL", "DEBUG", *words))
    assert [make(1) for make in makes] == [TimingSetAsked(1, name, value) for name, value in good]
    assert wrong == text


@pytest.mark.parametrize(
    ("words", "election", "promotion", "helped", "text"),
    [
        (("Crash-After-Election",), True, False, False, None),
        (("crash-after-election", "crash-after-promotion"), True, True, False, None),
        (("crash-after-promotion", "help", "foo"), False, True, True, None),
        (("crash-after-promotion", "foo"), False, True, False, "ERR Unknown failure simulation specified"),
        (("foo", "crash-after-promotion"), False, False, False, "ERR Unknown failure simulation specified"),
    ],
)
def test_crash_points(words: tuple[str, ...], election: bool, promotion: bool, helped: bool, text: str | None) -> None:
    """7.8."""
    points = requests.crash_points(argv("SENTINEL", "SIMULATE-FAILURE", *words))
    assert points.make(3) == CrashPointsSetAsked(3, election, promotion)
    assert (points.help, points.refusal) == (helped, text)
