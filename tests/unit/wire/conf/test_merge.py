"""The operator's file and the state become one configuration."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from trio_sentinel.model.settings import GlobalSettings, MasterSettings
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.wire.acl.file import default_user, line_words
from trio_sentinel.wire.conf import Configuration, load_configuration
from trio_sentinel.wire.conf.directives import Directives
from trio_sentinel.wire.conf.merge import merge

ME, PEER = "a" * 40, "b" * 40
BASE = b"port 7\nsentinel monitor m 10.0.0.1 6379 2\nsentinel down-after-milliseconds m 5000\n"
"""The operator's file at first."""
STATE = (
    BASE.replace(b"10.0.0.1", b"10.0.0.2")
    + b"""
sentinel myid %s
sentinel current-epoch 9
sentinel config-epoch m 8
sentinel leader-epoch m 9
sentinel known-replica m 10.0.0.1 6379
sentinel known-replica m 10.0.0.3 6379
sentinel known-sentinel m 10.0.1.1 26379 %s
"""
    % (ME.encode(), PEER.encode())
)
"""What a sentinel made of it: a failover to 10.0.0.2, and a vote in epoch 9."""


def load(text: bytes) -> Configuration:
    return load_configuration(
        text,
        path="/etc/s.conf",
        read_file=lambda path: b"",
        glob_files=lambda pattern: [],
        is_executable=lambda path: True,
        resolve=lambda host: None,
        working_dir="/",
    )


def merged(now: bytes, state: bytes = STATE, before: bytes = BASE) -> Configuration:
    return merge(load(before), load(now), load(state))


def master(configuration: Configuration) -> MasterSnapshot:
    (only,) = configuration.snapshot.masters
    return only


def test_without_changes_the_state_counts() -> None:
    state = load(STATE + b"sentinel parallel-syncs m 3\nloglevel debug\n")
    result = merge(load(BASE), load(BASE), state)
    assert result.snapshot == state.snapshot
    assert replace(result.directives, users=()) == state.directives


def test_what_the_operator_changed_wins_and_everything_else_stays() -> None:
    state = STATE + b"sentinel parallel-syncs m 3\nsentinel announce-port 1\nsentinel failover-timeout m 1000\n"
    now = BASE.replace(b"5000", b"6000").replace(b"6379 2", b"6379 3").replace(b"port 7", b"port 8")
    result = merged(now + b"sentinel announce-ip 1.1.1.1\nsentinel failover-timeout m 2000\n", state)
    settings = master(result).settings
    assert (settings.down_after_ms, settings.quorum, settings.failover_timeout_ms) == (6000, 3, 2000)
    assert settings.parallel_syncs == 3
    assert result.directives.port == 8
    assert (result.snapshot.settings.announce_ip, result.snapshot.settings.announce_port) == ("1.1.1.1", 1)
    assert replace(master(result), settings=settings) == replace(master(load(STATE)), settings=settings)


def test_a_line_that_the_operator_removed_has_its_default_again() -> None:
    now = BASE.replace(b"sentinel down-after-milliseconds m 5000\n", b"")
    assert master(merged(now)).settings.down_after_ms == MasterSettings(quorum=1).down_after_ms


OTHER: dict[type, Any] = {int: 77, bool: None, str: "x", tuple: (("PING", "p"),), type(None): "y"}


@pytest.mark.parametrize("kind", [Directives, GlobalSettings, MasterSettings])
def test_every_setting_is_merged(kind: type[Any]) -> None:
    """A new setting needs no line in the merge."""
    from trio_sentinel.wire.conf.merge import _fields

    plain = kind(quorum=2) if kind is MasterSettings else kind()
    for name in kind.__struct_fields__:
        value = getattr(plain, name)
        other = not value if isinstance(value, bool) else OTHER[type(value)]
        changed = replace(plain, **{name: other})
        assert _fields(plain, changed, plain) == changed, "the operator's"
        assert _fields(plain, plain, changed) == changed, "a command's"
        assert _fields(changed, plain, changed) == plain, "removed from the file"


def test_an_epoch_never_goes_back_and_the_id_stays() -> None:
    now = BASE + b"sentinel myid %s\nsentinel current-epoch 3\nsentinel leader-epoch m 2\n" % (b"c" * 40)
    result = merged(now)
    assert (result.snapshot.my_id, result.snapshot.current_epoch) == (ME, 9)
    assert (master(result).leader_epoch, master(result).config_epoch) == (9, 8)


def test_a_file_that_was_used_without_the_state_is_newer() -> None:
    """Address and epoch go together: the epoch of one configuration with another's address would mislead everybody."""
    now = BASE.replace(b"10.0.0.1", b"10.0.0.3") + b"sentinel config-epoch m 12\nsentinel leader-epoch m 13\n"
    found = master(merged(now))
    assert (found.address.host, found.config_epoch, found.leader_epoch) == ("10.0.0.3", 12, 13)


@pytest.mark.parametrize(
    ("host", "replicas"),
    [
        (b"10.0.0.1", ["10.0.0.1", "10.0.0.3"]),  # as it was: the master is where the failover put it
        (b"10.0.0.2", ["10.0.0.1", "10.0.0.3"]),  # the operator has followed the failover
        (b"10.0.0.3", ["10.0.0.1"]),  # another server of this deployment
        (b"10.9.9.9", []),  # another deployment: its servers must not be joined with the old ones
    ],
)
def test_the_master_is_where_the_state_says_unless_the_operator_moved_it(host: bytes, replicas: list[str]) -> None:
    found = master(merged(BASE.replace(b"10.0.0.1", host)))
    assert found.address.host == ("10.0.0.2" if host == b"10.0.0.1" else host.decode())
    assert [each.host for each in found.replicas] == replicas
    assert found.peers == master(load(STATE)).peers


@pytest.mark.parametrize(("host", "known"), [(b"10.0.0.3", True), (b"10.9.9.9", False)])
def test_data_of_another_deployment_are_not_compared_with_those_of_before(host: bytes, known: bool) -> None:
    state = STATE + b"# trio-sentinel replication ids: m 10.0.0.2 6379 %s\n" % ME.encode()
    moved = merged(BASE.replace(b"10.0.0.1", host), state)
    assert master(moved).histories == ((ME,) if known else ())


def test_a_changed_setting_forgets_nobody_who_was_found_before_the_first_failover() -> None:
    """Both files have configuration epoch 0, and only the state knows the replicas and the other sentinels."""
    state = BASE + b"sentinel myid %s\nsentinel known-replica m 10.0.0.3 6379\n" % ME.encode()
    state += b"sentinel known-sentinel m 10.0.1.1 26379 %s\n" % PEER.encode()
    found = master(merged(BASE.replace(b"5000", b"7000"), state))
    assert found.settings.down_after_ms == 7000
    assert [each.host for each in found.replicas] == ["10.0.0.3"]
    assert [run_id for run_id, _ in found.peers] == [PEER]


def test_masters_come_and_go() -> None:
    added = b"sentinel monitor %s 10.0.0.9 1 1\n"
    names = [each.name for each in merged(BASE + added % b"new", STATE + added % b"command").snapshot.masters]
    assert names == ["m", "new", "command"]
    assert merged(b"port 7\n").snapshot.masters == (), "removed by the operator"
    assert merged(BASE, b"port 7\n").snapshot.masters == (), "removed by a command"
    again = merged(BASE.replace(b"5000", b"6000"), b"port 7\n")
    assert master(again) == master(load(BASE.replace(b"5000", b"6000"))), "changed in the file after that"


def test_a_renamed_master_gets_no_second_vote_in_an_epoch() -> None:
    """Candidates ask by address, so the old vote, in epoch 9, was for the same servers (Q25)."""
    assert master(merged(BASE.replace(b" m ", b" renamed "))).leader_epoch == 9


def test_a_master_that_comes_back_gets_no_second_vote_in_an_epoch() -> None:
    """The vote in epoch 9 was forgotten when the master was removed from the file."""
    assert master(merged(BASE, b"sentinel current-epoch 9\n", before=b"port 7\n")).leader_epoch == 9


def test_a_vote_under_a_removed_name_counts_for_the_second_name_of_the_servers() -> None:
    second = b"sentinel monitor second 10.0.0.1 6379 2\n"
    assert master(merged(second, STATE + second, BASE + second)).leader_epoch == 9


def test_a_master_that_a_command_added_may_be_written_to_the_file_later() -> None:
    found = master(merged(BASE, STATE, before=b"port 7\n"))
    assert found == master(load(STATE))


def test_users_are_merged_one_by_one() -> None:
    before = BASE + b"user a on >1\nuser b on >1\nuser gone on >1\n"
    now = BASE + b"user a on >2\nuser b on >1\nuser new on >1\n"
    state = STATE + b"user default on nopass\nuser a on >3\nuser b on >3\nuser gone on >1\nuser command on >3\n"
    users = merged(now, state, before).directives.users
    words = {user[0]: user[-1] for user in users}
    assert words == {"default": "nopass", "a": ">2", "b": ">3", "new": ">1", "command": ">3"}


def test_a_changed_requirepass_is_the_password_of_the_default_user() -> None:
    """The saved file has a line for the default user with the old password."""
    before, now = BASE + b"requirepass old\n", BASE + b"requirepass new\n"
    state = STATE + b"requirepass old\nuser default on >old\n"
    assert merged(before, state, before).directives.users == (("default", "on", ">old"),)
    result = merged(now, state, before)
    assert result.directives.requirepass == "new"
    assert result.directives.users == (line_words(default_user("new")),)


def test_an_acl_file_replaces_all_users() -> None:
    result = merged(BASE + b"aclfile /etc/users.acl\n", STATE + b"user default on nopass\n")
    assert (result.directives.aclfile, result.directives.users) == ("/etc/users.acl", ())
