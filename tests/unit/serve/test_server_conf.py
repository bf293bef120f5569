"""What `serve` reads in the configuration of a server, and the command line that it makes."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from trio_sentinel.cli.serve import serve
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.values import Address
from trio_sentinel.serve.server_conf import ServerConf, read, with_master

MASTER = Address("10.0.0.1", 6379)


def conf_of(text: str, *options: str, **files: str) -> ServerConf:
    known = {"valkey.conf": text, **{f"{name}.conf": content for name, content in files.items()}}

    def contents(pattern: str) -> Sequence[bytes]:
        return [known[pattern].encode()] if pattern in known else []

    return read(["valkey-server", "valkey.conf", *options], contents)


def test_the_last_word_wins_as_in_the_server() -> None:
    conf = conf_of("port 7000\ninclude other.conf\n", other='PORT 7001\nrequirepass "a b"\n')
    assert (conf.port, conf.requirepass) == (7001, "a b")
    assert conf_of("port 7000", "--port", "7002", "--save", "60", "1").port == 7002


@pytest.mark.parametrize(
    ("saved", "note", "title"),
    [
        ("", "", None),
        ("{title}", "", None),
        ("", "NEW", "{title} {listen-addr} {server-mode} NEW"),
        ("{title} x", "NEW", "{title} x NEW"),
        ("{title} OLD", "NEW", "{title} NEW"),
        ("{title} OLD x", "", "{title} x"),
        ("OLD", "", "{title} {listen-addr} {server-mode}"),
    ],
)
def test_the_notes_of_a_start_replace_earlier_ones(saved: str, note: str, title: str | None) -> None:
    conf = conf_of(saved and f'proc-title-template "{saved}"'.replace("OLD", "position=1:2+3"))
    options = with_master(["redis-server"], MASTER, conf, Title(relay_port=7) if note else Title())[4:]
    assert options == ([] if title is None else ["--proc-title-template", title.replace("NEW", "relay=7")])


def test_files_that_include_each_other_come_to_an_end() -> None:
    assert conf_of("include valkey.conf\nport 7000").port == 7000


def test_a_line_that_the_server_refuses_is_left_to_the_server() -> None:
    assert conf_of('requirepass "open\nport 7000').port == 7000
    assert conf_of("port many") == conf_of("")


def test_old_names_of_directives() -> None:
    conf = conf_of("slave-announce-ip one.example\nslave-announce-port 7001")
    assert (conf.announced_host, conf.ports) == ("one.example", {7001, 6379})


@pytest.mark.parametrize(
    ("text", "here"),
    [
        ("", Address("127.0.0.1", 6379)),
        ("bind * -::*", Address("127.0.0.1", 6379)),
        ("bind 10.0.0.1 127.0.0.1 -::1", Address("127.0.0.1", 6379)),
        ("bind 10.0.0.1", Address("10.0.0.1", 6379)),
        ("port 0\ntls-port 6380", Address("127.0.0.1", 6380)),
        ("tls-port 6380", Address("127.0.0.1", 6379)),
        ("tls-port 6380\ntls-replication yes", Address("127.0.0.1", 6380)),
    ],
)
def test_where_a_client_beside_the_server_reaches_it(text: str, here: Address) -> None:
    assert conf_of(text).here == here


def test_the_word_of_the_sentinels_comes_last() -> None:
    conf = conf_of("replicaof 10.0.0.9 6379")
    words = ["valkey-server", "valkey.conf", "--save", ""]
    assert with_master(words, MASTER, conf) == [*words, "--replicaof", "10.0.0.1", "6379"]


def test_a_server_that_would_go_to_the_background_stays() -> None:
    words = with_master(["valkey-server", "valkey.conf"], None, conf_of("daemonize yes"))
    assert words[-2:] == ["--daemonize", "no"]


def test_more_configuration_from_standard_input_stays_the_last_word() -> None:
    words = with_master(["valkey-server", "valkey.conf", "-"], MASTER, conf_of(""))
    assert words == ["valkey-server", "valkey.conf", "--replicaof", "10.0.0.1", "6379", "-"]


def test_the_server_may_stand_behind_another_program() -> None:
    conf = read(["gosu", "valkey", "/usr/bin/valkey-server", "--port", "7000"], lambda _: [])
    assert conf.port == read(["any-name", "--port", "7000"], lambda _: []).port == 7000


@pytest.mark.parametrize(
    "line", ["appendonly no", "appendfsync everysec", "no-appendfsync-on-rewrite yes", "repl-diskless-sync no"]
)
def test_a_server_flushes_only_with_all_the_settings(line: str) -> None:
    both = "appendonly yes\nappendfsync ALWAYS"
    assert conf_of(both).flushes
    assert not any(conf_of(text).flushes for text in (f"{both}\n{line}", *both.splitlines()))


def test_whether_a_server_saves_dumps() -> None:
    assert [conf_of(text).saves_dumps for text in ("", "save 60 1", 'save ""')] == [True, True, False]
    assert conf_of("shutdown-on-sigterm NOSAVE now").skips_last_dump and not conf_of("").skips_last_dump


def test_data_files() -> None:
    conf = conf_of("dir /data\ndbfilename one.rdb")
    assert (conf.dump, conf.appendonly) == ("/data/one.rdb", False)
    conf = conf_of("dir /data\nappendonly yes")
    assert (conf.appendonly, conf.aof_dir, conf.aof_file) == (True, "/data/appendonlydir", "/data/appendonly.aof")


@pytest.mark.parametrize(
    "options",
    [
        ["--port 7001"],
        ["--PORT", "7001"],
        ["--include", "port.conf"],
        ["--include port.conf"],
        ["--save", "--port", "7001"],
        ["--port", "7001", "--requirepass", "--port"],
        ["--port", "7001", "-"],
    ],
)
def test_the_command_line_is_read_as_the_server_reads_it(options: list[str]) -> None:
    assert conf_of("port 1", *options, port="port 7001").port == 7001


def test_yes_in_any_case_and_the_names_of_valkey() -> None:
    conf = conf_of("daemonize Yes\nappendonly YES\ntls-replication yEs\nmasterauth a\nprimaryauth b\nprimaryuser c")
    assert (conf.daemonize, conf.appendonly, conf.tls_replication) == (True, True, True)
    assert (conf.masteruser, conf.masterauth) == ("c", "b")


def test_relative_paths_begin_at_the_data_directory() -> None:
    text = "dir /data\ninclude more.conf\ntls-ca-cert-dir cas\ntls-client-cert-file /c.crt\ntls-key-file-pass p"
    conf = conf_of(text, **{"/data/more": "dir one"})
    assert conf.dump == "/data/one/dump.rdb"
    tls = conf.tls
    assert (tls.tls_ca_cert_dir, tls.tls_client_cert_file, tls.tls_key_file_pass) == ("/data/one/cas", "/c.crt", "p")


@pytest.mark.parametrize("text", ["", "replicaof NO ONE"])
def test_a_master_without_a_replicaof_line_starts_unchanged(text: str) -> None:
    assert with_master(["redis-server"], None, conf_of(text)) == ["redis-server"]


@pytest.mark.parametrize(
    "conf",
    [
        conf_of("replicaof 10.0.0.9 6379"),
        conf_of("include other.conf", other="SLAVEOF 10.0.0.9 6379"),
        conf_of("", "--replicaof", "10.0.0.9", "6379"),
        conf_of("replicaof 10.0.0.9 6379", "--replicaof", "no", "one"),
        conf_of("", "-"),
    ],
    ids=["file", "included", "option", "overridden", "stdin"],
)
def test_a_master_with_a_replicaof_line_starts_detached(conf: ServerConf) -> None:
    """With ``--replicaof no one`` it would replicate from itself."""
    assert with_master(["redis-server"], None, conf) == ["redis-server", "--replicaof", "127.0.0.0", "0"]


def test_serve_refuses_a_preload_file(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        serve(["m", "--sentinels", "127.0.0.1:1", "--", "redis-server", "--preload-file", "rdb:/backup.rdb"])
    assert "preload-file is not supported" in capsys.readouterr().err
