"""The commands that ask sentinels, against answers that no good sentinel gives."""

from __future__ import annotations

import json
import socket
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from trio_sentinel.cli import main, switchover
from trio_sentinel.client.access import PASSWORD_VARIABLES, Unusable, parse_where
from trio_sentinel.client.connection import Connection
from trio_sentinel.model.reasons.reason import Code, Reason
from trio_sentinel.model.values import Address
from trio_sentinel.reports.history import DataLoss, HistoryReport, JournalEntry
from trio_sentinel.reports.status import FailoverReport, MasterReport, OwnReport, SentinelReport, StatusReport
from trio_sentinel.terminal import print_error
from trio_sentinel.wire import documents, resp
from trio_sentinel.wire.resp import RequestReader

ESCAPE = "\x1b[2J\x1b]0;title\x07\u202e"
Fake = Callable[[Mapping[str, bytes]], str]


@pytest.fixture(autouse=True)
def _no_passwords(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in PASSWORD_VARIABLES:
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def fake() -> Iterator[Fake]:
    """A sentinel that has a reply for each beginning of a command, and an error for all others."""
    listeners: list[socket.socket] = []

    def begin(replies: Mapping[str, bytes]) -> str:
        listener = socket.create_server(("127.0.0.1", 0))
        listeners.append(listener)

        def serve() -> None:
            while True:
                try:
                    client, _ = listener.accept()
                except OSError:
                    return
                threading.Thread(target=answer, args=(client,), daemon=True).start()

        def answer(client: socket.socket) -> None:
            reader = RequestReader(10_000)
            with client:
                while data := client.recv(65536):
                    reader.feed(data)
                    while (argv := reader.next(False)) is not None:
                        words = b" ".join(argv).decode()
                        found = (reply for begin, reply in replies.items() if words.startswith(begin))
                        client.sendall(next(found, b"-ERR unknown command\r\n"))

        threading.Thread(target=serve, daemon=True).start()
        return f"127.0.0.1:{listener.getsockname()[1]}"

    yield begin
    for listener in listeners:
        listener.shutdown(socket.SHUT_RDWR)
        listener.close()


def instance(**fields: str | int) -> bytes:
    return resp.fields([(name.replace("_", "-"), value) for name, value in fields.items()], 2)


def answers(name: str, text: str, **peer: str | int) -> dict[str, bytes]:
    """One master with a replica and another sentinel, called as the caller likes."""
    master = instance(name=name, ip=text or "10.0.0.1", port=6379, flags="master", quorum=2, runid="a" * 40)
    replica = instance(name=text, ip=text or "10.0.0.2", port=6379, flags=f"slave,{text}", slave_priority=0)
    known: dict[str, str | int] = {"name": text, "ip": "127.0.0.1", "port": 1, "runid": text, "flags": "sentinel"}
    other = instance(**(known | peer))
    return {
        "HELLO": b"%0\r\n",
        "SENTINEL MYID": resp.bulk("b" * 40),
        "SENTINEL MASTERS": resp.array([master]),
        "SENTINEL REPLICAS": resp.array([replica]),
        "SENTINEL SENTINELS": resp.array([other]),
        "PSUBSCRIBE": b"*3\r\n+psubscribe\r\n+*\r\n:1\r\n",
    }


@pytest.mark.parametrize("words", [("status",), ("status", "--all"), ("explain", ESCAPE)])
def test_no_name_or_reply_can_steer_the_terminal(
    fake: Fake, words: tuple[str, ...], capsys: pytest.CaptureFixture[str]
) -> None:
    assert main([*words, fake(answers(ESCAPE, ESCAPE))]) == 1
    out, err = capsys.readouterr()
    assert "\\x1b[2J" in out
    assert all(line.isprintable() for line in (out + err).splitlines())


@pytest.mark.parametrize(
    ("replies", "said"),
    [
        ({"HELLO": b"-NOAUTH HELLO must be called with the client already authenticated\r\n"}, "--password-file"),
        ({"HELLO": b"%0\r\n", "SENTINEL": b"-NOPERM no right to run 'sentinel|masters'\r\n"}, "sentinel|masters"),
        ({"HELLO": b"%0\r\n"}, "This is a data server, not a sentinel"),
        ({"HELLO": b"HTTP/1.1 400 Bad Request\r\n"}, "The reply is not from a sentinel"),
        ({"HELLO": b""}, "No answer within 0.3 s"),
        ({"HELLO": b"-ERR max number of clients reached\r\n"}, "Raise its maxclients"),
    ],
)
def test_a_refusal_says_who_refused_and_what_to_do(
    fake: Fake, capsys: pytest.CaptureFixture[str], replies: dict[str, bytes], said: str
) -> None:
    where, limit = fake(replies), "0.3" if "0.3" in said else "60"
    assert main(["status", "--timeout", limit, where]) == 3
    out, err = capsys.readouterr()
    assert (out, err.startswith(f"{where}: "), said in err) == ("", True, True), err
    assert main(["status", "--timeout", limit, "--json", where]) == 3
    assert json.loads(capsys.readouterr().out)["error"]["address"] == where


def test_no_word_of_a_refusal_is_broken_on_a_terminal(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("COLUMNS", "20")
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    print_error("This side may be the one that is cut off\nStart new ones")
    assert capsys.readouterr().err.splitlines() == ["This side may be the one", "that is cut off", "Start new ones"]


def test_nobody_there_and_words_without_sense(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    assert main(["status", "127.0.0.1:1"]) == 3
    assert main(["status", "127.0.0.1:x"]) == 3
    assert main(["status", "--password-file", str(tmp_path / "none")]) == 3
    assert main(["status", "--user", "me"]) == 3
    said = capsys.readouterr().err
    for words in ("Connection refused\nThe sentinel is not running", "HOST:PORT", "cannot be read", "needs a password"):
        assert words in said
    for line in (["status", "--nonsense"], ["explain"], ["explain", "127.0.0.1:1"], ["history", "one", "two"]):
        with pytest.raises(SystemExit) as ended:
            main(line)
        assert ended.value.code == 3


def test_a_password_comes_from_a_file_or_the_environment(
    fake: Fake, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    known = answers("mm", "") | {"HELLO 3 AUTH bob open sesame": b"%0\r\n", "HELLO": b"-WRONGPASS invalid\r\n"}
    where = fake(dict(sorted(known.items(), reverse=True)))  # the longest beginning first
    (file := tmp_path / "password").write_text("open sesame\n")
    assert main(["status", where]) == 3
    assert main(["status", "--user", "bob", "--password-file", str(file), where]) == 1
    monkeypatch.setenv(PASSWORD_VARIABLES[1], "open sesame")
    assert main(["status", "--user", "bob", where]) == 1


def test_where_sentinels_disagree_is_shown(fake: Fake, capsys: pytest.CaptureFixture[str]) -> None:
    other = answers("mm", "") | {"SENTINEL MYID": resp.bulk("c" * 40)}
    other["SENTINEL MASTERS"] = resp.array([instance(name="mm", ip="10.0.0.9", port=6379, flags="master")])
    port = int(fake(other).rpartition(":")[2])
    first = fake(answers("mm", "", port=port, runid="c" * 40))
    assert main(["status", "--json", first]) == 2
    report = json.loads(capsys.readouterr().out)
    assert [one["differs"] for one in report["asked"]] == [[{"name": "mm", "address": "10.0.0.9:6379"}]]
    assert [one["agrees"] for one in report["masters"][0]["sentinels"]] == [True, False]
    assert main(["status", first]) == 2
    out = capsys.readouterr().out
    assert "10.0.0.9:6379" in out
    assert f"More: trio-sentinel explain mm {first}\n" in out  # it can be copied
    assert out.startswith("mm  10.0.0.1:6379  SPLIT BRAIN, clients can write\n")
    assert main(["explain", "mm", "--timeout", "9", first]) == 2  # an address may stand behind options
    assert "reports 10.0.0.9:6379 as the master, not 10.0.0.1:6379" in capsys.readouterr().out


def test_a_quorum_that_was_changed_on_one_sentinel_only_is_seen(fake: Fake, capsys: pytest.CaptureFixture[str]) -> None:
    """Each goes by its own."""
    master = instance(name="mm", ip="10.0.0.1", port=6379, flags="master", quorum=1)
    other = answers("mm", "") | {"SENTINEL MYID": resp.bulk("c" * 40), "SENTINEL MASTERS": resp.array([master])}
    port = int(fake(other).rpartition(":")[2])
    assert main(["status", fake(answers("mm", "", port=port, runid="c" * 40))]) == 1
    assert f"different quorums: 1 for 127.0.0.1:{port}; 2 for 127.0.0.1:" in " ".join(capsys.readouterr().out.split())


def test_a_sentinel_that_gives_no_votes_is_seen_by_asking_another(
    fake: Fake, capsys: pytest.CaptureFixture[str]
) -> None:
    full = "problem0:code=disk,text=The disk is full; so this Sentinel gives no votes"
    other = answers("mm", "") | {"SENTINEL MYID": resp.bulk("c" * 40), "INFO": resp.bulk(f"# Sentinel\r\n{full}\r\n")}
    port = int(fake(other).rpartition(":")[2])
    assert main(["explain", "mm", fake(answers("mm", "", port=port, runid="c" * 40))]) == 1
    said = " ".join(capsys.readouterr().out.split())
    assert "1 of 2 sentinels can vote, and a failover needs 2" in said
    assert "The disk is full, so this Sentinel gives no votes. Make the configuration file" in said


@pytest.mark.parametrize("words", [("status",), ("explain", "mm")])
def test_what_one_sentinel_lacks_is_told_once_and_does_not_stop_the_others(
    fake: Fake, capsys: pytest.CaptureFixture[str], words: tuple[str, ...]
) -> None:
    full = Reason(code="disk", text="The disk is full, so this Sentinel gives no votes", hint="Free some space")
    names = {letter: f"10.0.0.{number}:26379" for number, letter in enumerate("bcd", 1)}
    known = [SentinelReport(id=letter * 40, address=names[letter], state="ok", agrees=True) for letter in "bcd"]
    master = MasterReport(
        name="mm",
        address="10.0.0.1:6379",
        state="ok",
        quorum=2,
        failover=FailoverReport(possible=True, successor="10.0.0.2:6379", led_elsewhere=True),
        sentinels=(replace(known[0], reasons=(full,)), *known[1:]),
        problems=(full,),
        degraded=True,
    )
    status = StatusReport(sentinel=OwnReport(id="b" * 40, address=names["b"], problems=(full,)), masters=(master,))
    where = fake(answers("mm", "") | {"SENTINEL EXPLAIN": documents.write(status, 3)})
    assert main([*words, "--only", where]) == 1
    said = " ".join(capsys.readouterr().out.split())
    assert "A failover would work now: 10.0.0.2:6379 is next. The sentinel 10.0.0.1:26379 cannot lead it" in said
    assert said.count(full.text) == 1
    assert said.count(full.hint) == 1


def test_events_with_odd_fields_are_shown_as_the_sentinel_tells_them(
    fake: Fake, capsys: pytest.CaptureFixture[str]
) -> None:
    fields = {"instance_type": "master", "host": "10.0.0.1", "port": ["many"]}
    entry = JournalEntry(id=1, at=datetime.now(UTC), event="+sdown", master="mm", text="+sdown odd", fields=fields)
    history = {"SENTINEL HISTORY": documents.write(HistoryReport(entries=(entry,)), 3)}
    assert main(["history", "--only", fake(answers("mm", "") | history)]) == 0
    assert "+sdown odd" in capsys.readouterr().out


def test_a_history_for_programs_has_a_limit_too(fake: Fake, capsys: pytest.CaptureFixture[str]) -> None:
    entries = tuple(JournalEntry(id=n, at=datetime.now(UTC), event="+set", text=f"number {n}") for n in (1, 2, 3))
    history = {"SENTINEL HISTORY": documents.write(HistoryReport(entries=entries), 3)}
    assert main(["history", "--only", "--json", "-n", "2", fake(answers("mm", "") | history)]) == 0
    assert len(json.loads(capsys.readouterr().out)["entries"]) == 2


def test_a_history_for_programs_has_the_loss_reports(fake: Fake, capsys: pytest.CaptureFixture[str]) -> None:
    loss = DataLoss(master="mm", server="10.0.0.1:6379", at=datetime.now(UTC), verdict="lost", summary="", replid="1")
    history = {"SENTINEL HISTORY": documents.write(HistoryReport(entries=(), data_losses=(loss,)), 3)}
    assert main(["history", "--only", "--json", fake(answers("mm", "") | history)]) == 0
    assert [one["server"] for one in json.loads(capsys.readouterr().out)["data_losses"]] == ["10.0.0.1:6379"]


def test_a_sentinel_that_the_first_one_does_not_believe_gets_no_password(
    fake: Fake, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Somebody else may have its address by now. Who names it in the command wants to log in there."""
    monkeypatch.setenv(PASSWORD_VARIABLES[0], "open sesame")
    stranger = fake({"HELLO 3 AUTH": b"-ERR told the password\r\n", "AUTH": b"-ERR told the password\r\n"})
    known = SentinelReport(id="c" * 40, address=stranger, state="disconnected", proven=False)
    outlook = FailoverReport(possible=False)
    master = MasterReport(
        name="mm", address="10.0.0.1:6379", state="ok", quorum=1, failover=outlook, sentinels=(known,)
    )
    status = StatusReport(sentinel=OwnReport(id="b" * 40), masters=(master,))
    first = fake(answers("mm", "") | {"SENTINEL EXPLAIN": documents.write(status, 3)})
    assert main(["status", "--json", first]) != 0
    (asked,) = json.loads(capsys.readouterr().out)["asked"]
    assert asked["reason"]["code"] == "unproven"
    port = stranger.rpartition(":")[2]
    first = fake(answers("mm", "", port=port, flags="sentinel,disconnected,unproven"))
    main(["history", "--json", first])
    assert "told the password" not in capsys.readouterr().out
    main(["status", "--json", first, stranger])
    assert "told the password" in capsys.readouterr().out


@pytest.mark.parametrize("command", ["status", "history"])
def test_a_sentinel_that_another_one_names_cannot_fill_the_memory(
    fake: Fake, capsys: pytest.CaptureFixture[str], command: str
) -> None:
    """There may be dozens, and all of them may be the same attacker."""
    port = int(fake({"HELLO": b"$200000000\r\n"}).rpartition(":")[2])
    main([command, "--json", fake(answers("mm", "", port=port))])
    assert Code.NOT_RESP.text in capsys.readouterr().out


def test_an_address_is_written_in_many_ways() -> None:
    assert parse_where("[::1]:5") == Address("::1", 5)
    assert parse_where("[::1]") == parse_where("::1") == Address("::1", 26379)
    assert parse_where("fd00::2") == Address("fd00::2", 26379)
    assert parse_where("host") == Address("host", 26379)
    assert parse_where(":5") == parse_where("5") == Address("127.0.0.1", 5)
    assert parse_where("/run/s") == "/run/s"
    for wrong in ("host:0", "host:65536", "host:", "host:٣"):
        with pytest.raises(Unusable):
            parse_where(wrong)


# ---------------------------------------------------------------- orders

WELL = {"HELLO": b"%0\r\n", "CLIENT": b"+OK\r\n"}


def test_a_server_named_without_to_is_taken_for_what_was_meant(fake: Fake, capsys: pytest.CaptureFixture[str]) -> None:
    where = fake(WELL | {"SENTINEL": b"-ERR unknown command 'SENTINEL', with args beginning with: 'SWITCHOVER'\r\n"})
    assert main(["switchover", "mymaster", where]) == 3
    assert f"trio-sentinel switchover mymaster --to {where}" in capsys.readouterr().err


def test_a_sentinel_that_is_lost_after_an_order_leaves_no_doubt_what_to_do(
    fake: Fake, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(switchover, "MORE_S", -1.8)  # so that it waits for 0.2 s
    assert main(["switchover", "mymaster", "--timeout", "2", fake(WELL | {"SENTINEL": b""})]) == 3
    said = capsys.readouterr().err
    assert "lost before the sentinel reported the result" in said
    assert "To see where the master is: trio-sentinel status" in said


def test_who_interrupts_a_command_learns_what_goes_on(
    fake: Fake, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def interrupted(self: Connection, words: Sequence[str], seconds: float) -> Any:
        raise KeyboardInterrupt

    where = fake(WELL)
    monkeypatch.setattr(Connection, "ask_and_wait", interrupted)
    assert main(["switchover", "mymaster", where]) == 130
    assert "The command may still be executed" in capsys.readouterr().err


@pytest.fixture
def dead() -> Iterator[list[str]]:
    """Two addresses that refuse connections."""
    with socket.socket() as one, socket.socket() as other:
        for bound in (one, other):
            bound.bind(("127.0.0.1", 0))
        yield [f"127.0.0.1:{bound.getsockname()[1]}" for bound in (one, other)]


@pytest.mark.parametrize("command", ["status", "history"])
def test_an_unreachable_sentinel_is_not_reported_as_unauthenticated(
    fake: Fake, dead: list[str], capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, command: str
) -> None:
    monkeypatch.setenv(PASSWORD_VARIABLES[0], "open sesame")
    peers = (SentinelReport(id="c" * 40, address=dead[0], state="down", proven=False),)
    outlook = FailoverReport(possible=False)
    master = MasterReport(name="mm", address=dead[1], state="ok", quorum=1, failover=outlook, sentinels=peers)
    replies = answers("mm", "", port=dead[0].rpartition(":")[2], flags="sentinel,s_down,disconnected,unproven") | {
        "SENTINEL EXPLAIN": documents.write(StatusReport(sentinel=OwnReport(id="b" * 40), masters=(master,)), 3),
        "SENTINEL HISTORY": documents.write(HistoryReport(), 3),
    }
    main([command, "--json", fake(replies)])
    out = capsys.readouterr().out
    assert Code.REFUSED.text in out
    assert "has not authenticated" not in out


@pytest.mark.parametrize("command", ["status", "history"])
def test_every_sentinel_is_listed_if_none_answers(
    dead: list[str], capsys: pytest.CaptureFixture[str], command: str
) -> None:
    assert main([command, "--json", *dead]) != 0
    out, err = capsys.readouterr()
    assert all(f"{address}: {Code.REFUSED.text}" in err for address in dead)
    assert json.loads(out)["error"]["address"] == dead[-1]
