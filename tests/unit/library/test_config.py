"""`SentinelConfig` says all that sentinel.conf can say, and its reader is that of sentinel.conf."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from attrs import fields

from trio_sentinel import (
    BufferLimit,
    ConfigError,
    Journal,
    Kubernetes,
    Monitor,
    Notify,
    Peers,
    Salvage,
    SentinelConfig,
    Tls,
)
from trio_sentinel.adapters import disk
from trio_sentinel.library import text
from trio_sentinel.library.sentinel import GlobalChanges, MasterChanges, _in_ms
from trio_sentinel.model.settings import GlobalSettings, MasterSettings
from trio_sentinel.wire.conf import Configuration, directives
from trio_sentinel.wire.conf.directives import Directives
from trio_sentinel.wire.global_options import GLOBAL_OPTIONS
from trio_sentinel.wire.master_options import OPTIONS
from trio_sentinel.wire.requests import GLOBALS

OF_A_PROCESS = frozenset(
    """
    dir logfile loglevel log-format log-timestamp-format syslog-enabled syslog-ident syslog-facility daemonize pidfile
    supervised set-proc-title proc-title-template always-show-logo tls-cluster
    """.split()
)
"""Directives that mean nothing inside another program, or nothing at all."""


def read(**settings: Any) -> Configuration:
    """What the reader of sentinel.conf makes of it."""
    content, places = text.text_of(SentinelConfig(state="state", **settings))
    try:
        return disk.load_text(content, path=None, open_log=False)
    except ConfigError as error:
        raise text.named(error, places) from None


def test_every_directive_is_a_field() -> None:
    named = {each.name.replace("_", "-") for each in fields(SentinelConfig)}
    named |= {"tls-" + each.name.replace("_", "-") for each in fields(Tls)}
    assert set(directives.KINDS) - named == OF_A_PROCESS
    of_masters = set(MasterSettings.__struct_fields__) - {"renamed_commands"}
    assert {name.removesuffix("_ms") for name in of_masters} <= {each.name for each in fields(Monitor)}
    assert set(GlobalSettings.__struct_fields__) <= {each.name for each in fields(SentinelConfig)}


def test_every_setting_of_a_master_has_its_row_and_its_keywords() -> None:
    in_table = {option.field for option in OPTIONS.values()}
    assert in_table == set(MasterSettings.__struct_fields__) - {"quorum", "renamed_commands"}
    keywords = {option.keyword for option in OPTIONS.values()}
    assert keywords == set(MasterChanges.__annotations__) - {"quorum", "rename_command"}
    assert keywords <= {each.name for each in fields(Monitor)}


def test_every_global_setting_has_its_row_and_its_keyword() -> None:
    assert {option.field for option in GLOBAL_OPTIONS.values()} == set(GlobalSettings.__struct_fields__)
    assert {option.field for option in GLOBALS.values()} == set(GlobalChanges.__annotations__)
    numbers = {word for word, option in GLOBAL_OPTIONS.items() if type(option.default) is int}
    assert numbers == {word for word, option in GLOBAL_OPTIONS.items() if option.limits is not None}


def test_without_a_value_the_defaults_are_those_of_a_file() -> None:
    loaded = read(masters=[Monitor("m", "10.0.0.1", quorum=2)])
    assert loaded.directives == Directives(dir=str(Path.cwd()))
    assert loaded.snapshot.settings == GlobalSettings()
    assert loaded.snapshot.masters[0].settings == MasterSettings(quorum=2)
    for each in fields(SentinelConfig):
        directive = each.name.replace("_", "-")
        if directive in directives.KINDS:
            assert (each.default or 0) == (directives.DEFAULTS[directive] or 0), each.name


def test_values_arrive() -> None:
    master = Monitor(
        "my orders",
        "10.0.0.1",
        quorum=2,
        down_after=1.5,
        failover_timeout=60,
        reboot_down_after=2,
        parallel_syncs=3,
        auth_user="u",
        auth_pass='a "b" #\n',
        notification_script=Path("/bin/true"),
        rename_commands={"CONFIG": "C2"},
    )
    loaded = read(
        masters=[master],
        port=None,
        bind=["127.0.0.1"],
        unixsocket="s",
        unixsocketperm=0o770,
        timeout=60.0,
        users={"ops": "on >a +@all ~* &*"},
        announce_port=7000,
        rename_commands={"ROLE": ""},
        client_output_buffer_limit={"normal": BufferLimit(hard=5, soft=4, soft_seconds=3)},
        tls=Tls(port=7001, cert_file="c", auth_clients="optional"),
    )
    settings = loaded.snapshot.masters[0].settings
    assert loaded.snapshot.masters[0].name == "my orders"
    times = (settings.down_after_ms, settings.failover_timeout_ms, settings.reboot_down_after_ms)
    assert times == (1500, 60_000, 2000)
    assert (settings.auth_user, settings.auth_pass, settings.parallel_syncs) == ("u", 'a "b" #\n', 3)
    assert (settings.notification_script, settings.renamed_commands) == ("/bin/true", (("CONFIG", "C2"),))
    known = loaded.directives
    assert (known.port, known.bind, known.unixsocketperm, known.timeout) == (0, ("127.0.0.1",), 0o770, 60)
    assert (known.unixsocket, known.tls_cert_file) == (str(Path("s").absolute()), str(Path("c").absolute()))
    assert (known.tls_port, known.tls_auth_clients) == (7001, "optional")
    assert known.users == (("ops", "on", ">a", "+@all", "~*", "&*"),)
    assert ("normal", 5, 4, 3) in known.client_output_buffer_limits
    assert loaded.snapshot.settings.announce_port == 7000


MASTER = ("m", "10.0.0.1")
WRONG: list[tuple[dict[str, Any], str]] = [
    ({"port": 70000}, "SentinelConfig.port: argument must be between 0 and 65535 inclusive"),
    ({"port": "1"}, "SentinelConfig.port: must be int, not str"),
    ({"timeout": 1.5}, "SentinelConfig.timeout: must be whole seconds"),
    ({"users": {"ops": "on perhaps"}}, "SentinelConfig.users['ops']: Error in user declaration"),
    ({"tls": Tls(auth_clients="perhaps")}, "Tls.auth_clients: argument(s) must be one of"),  # type: ignore[arg-type]
    ({"masters": [Monitor(*MASTER, quorum=0)]}, "Monitor('m', '10.0.0.1', 6379, quorum=0): Quorum must be 1"),
    ({"masters": [Monitor("m", "db", quorum=1)]}, "Monitor('m', 'db', 6379, quorum=1): Can't resolve instance"),
    ({"masters": [Monitor(*MASTER, quorum=1, down_after=-1)]}, "Monitor('m').down_after: negative or zero time"),
    (
        {"masters": [Monitor(*MASTER, quorum=1, down_after=0.0001)]},
        "Monitor('m').down_after: must be at least a millisecond",
    ),
    ({"masters": [Monitor(*MASTER, quorum=1, notification_script="/no")]}, "Monitor('m').notification_script: "),
]


@pytest.mark.parametrize(("settings", "said"), WRONG, ids=[said.partition(":")[0] for _, said in WRONG])
def test_an_error_names_the_field(settings: dict[str, Any], said: str) -> None:
    with pytest.raises(ConfigError) as error:
        read(**settings)
    assert str(error.value).startswith(said)


def test_an_error_does_not_show_a_password() -> None:
    wrong: Any = b"hidden"
    with pytest.raises(ConfigError) as error:
        read(masters=[Monitor(*MASTER, quorum=1, auth_pass=wrong)])
    assert str(error.value) == "Monitor('m').auth_pass: must be str, not bytes"


@pytest.mark.parametrize(
    ("table", "name"),
    [(Salvage, "dir"), (Journal, "path"), (Peers, "secret_file"), (Notify, "secret_file"), (Kubernetes, "account_dir")],
)
def test_the_tables_take_a_path_object(table: Any, name: str) -> None:
    assert table(**{name: Path("some/where")}) == table(**{name: "some/where"})


def test_a_script_can_be_changed_to_a_path_object() -> None:
    assert _in_ms({"notification_script": Path("/bin/true")}) == {"notification_script": "/bin/true"}
