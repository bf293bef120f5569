"""The start of an import: every refusal comes before a key is erased, and success means that the data has arrived."""

import pytest

from tests.unit.cli.importing import deployments as states
from tests.unit.cli.importing.deployments import DONE, REFUSED, WARNED
from tests.unit.cli.importing.fake_server import REQUIRED
from trio_sentinel.cli.client import access
from trio_sentinel.cli.importing.command import PASSWORD_VARIABLE
from trio_sentinel.model.values import Address

TLS = "--source-cacert /old/ca --source-cert /old/cert --source-key /old/key"


@pytest.fixture(autouse=True)
def _no_certificate_files(monkeypatch):
    monkeypatch.setattr(access, "tls_of", lambda _: None)


@pytest.mark.parametrize(
    ("state", "options"),
    [
        (states.empty, ""),
        (states.occupied, "--replace --discard-new-writes"),
        (states.copy_broken, "--replace"),
        (states.cutover_unverified, "--replace --discard-new-writes"),
        (states.finished, "--replace --discard-new-writes"),
    ],
)
def test_all_new_servers_get_the_data_while_the_old_master_accepts_writes(both, state, options):
    both.has_writer = False
    state(both)
    both.expect(DONE, options, "3 servers have 1 key")
    assert all(one.keys == both.acknowledged for one in both.news)
    assert both.writable == [both.old] and not both.fenced
    assert both.new.file["replicaof"] is None
    assert both.new.settings["replica-announce-port"] == "1"  # or the old sentinels could promote it


def test_a_running_copy_can_be_replaced_by_that_of_an_unrelated_server(both):
    states.copying(both)
    both.expect(DONE, "--replace", source="other")
    assert both.new.keys == both.other.keys


def test_a_new_copy_lifts_the_fences_of_its_own_interrupted_cutover(both):
    states.cutover_interrupted(both)
    both.fail_over()
    both.expect(DONE, source="old1")
    assert both.writable == [both.olds[1]]


def test_a_copy_leaves_any_other_fence(both):
    both.old.settings[REQUIRED] = "1000000"
    both.expect(WARNED, "", "another deployment")
    assert both.old.is_fenced


OBSTACLES = {
    "Cannot query the old master": lambda both: both.old.stop(),
    "--source-password-file": lambda both: setattr(both.old, "login", ("default", "changed")),
    "runs in cluster mode": lambda both: both.old.reports.update(redis_mode="cluster"),
    "runs in sentinel mode": lambda both: both.old.reports.update(redis_mode=None, server_mode="sentinel"),
    "is a replica of other:6379": lambda both: setattr(both.old, "master", both.other.address),
    "is a server of shop": lambda both: both.old.reports.update(run_id=both.new.run_id),
    "Install at least Redis 7.0": lambda both: both.news[2].reports.update(redis_version="6.2.7"),
    "loadmodule /json.so": lambda both: both.old.modules.append("json"),
    "keys in database 16": lambda both: both.old.reports.update(db16="keys=1"),
    "+replconf": lambda both: both.old.deny("REPLCONF"),
    "refuses PSYNC": lambda both: both.old.deny("PSYNC"),
    "refuses REPLICAOF": lambda both: both.new.errors.update(REPLICAOF="ERR unknown command 'REPLICAOF'"),
    "refuses FLUSHALL": lambda both: both.new.deny("FLUSHALL"),
    "refuses CONFIG SET": lambda both: both.new.errors.update(
        {"CONFIG SET": "ERR unknown command 'CONFIG', with args beginning with: 'SET' 'masterauth' 'old-secret'"}
    ),
    "differ in masterauth": lambda both: both.new.settings.update(masterauth="another"),
    "No replica of shop answers": lambda both: [one.stop() for one in both.news[1:]],
    "s2:26379 would end the copy": lambda both: both.sentinels["s2"].update(empty=None),
    "s1:26379, s2:26379 would": lambda both: both.before("INFO", lambda: both.sentinels.update(s1=None, s2=None)),
}


@pytest.mark.parametrize("cause", OBSTACLES)
def test_replace_erases_nothing_if_the_copy_would_fail(both, cause):
    both.new.write()
    OBSTACLES[cause](both)
    both.refuses("--replace --discard-new-writes", cause)


def test_the_fences_stay_if_a_new_copy_would_fail(both):
    states.finished(both)
    both.old.deny("PSYNC")
    both.refuses("--replace --discard-new-writes", "refuses PSYNC")


@pytest.mark.parametrize("options", ["", "--replace"])
@pytest.mark.parametrize("master", [Address("new1", 6379), Address("127.0.0.1", 0)], ids=["demoted", "detached"])
def test_a_master_that_the_new_sentinels_are_replacing_is_left_alone(both, options, master):
    both.new.master = master
    both.refuses(options, "is not the master now")


def test_missing_modules_are_ignored_on_request_or_once_the_data_has_loaded(both):
    both.old.modules.append("json")
    both.refuses("--check", "--ignore-modules")
    for options in ("--ignore-modules", "", "--finish"):
        both.expect(DONE, options, "Modules are missing: json\n")


def test_a_loaded_copy_outweighs_the_estimate_of_its_size(both):
    both.old.reports["used_memory_dataset"], both.new.reports["maxmemory"] = 2000, 1000
    both.refuses("", "too low")
    states.copying(both)
    both.expect(DONE, "", "too low")


def test_the_comparison_prints_the_inventory_without_passwords(both):
    both.old.reports["aof_enabled"] = 1
    both.old.settings |= {"appendfsync": "always", "client-output-buffer-limit": "normal 0 0 0 pubsub 1 2 3"}
    both.new.settings |= {"appendfsync": "everysec", "client-output-buffer-limit": "normal 0 0 0 pubsub 4 5 6"}
    both.old.users += ["user reports on #hashed-secret ~report:* +get", "user former off +get"]
    both.expect(DONE, "--check", "appendfsync: always (old), everysec (new)")
    assert "reject the old credentials of: reports" in both.said and "incomplete" not in both.said
    assert [line.strip() for line in both.said.splitlines() if " = " in line] == [
        'server_config = ["client-output-buffer-limit pubsub 1 2 3", "appendfsync always"]',
        'users."reports" = "~report:* +get"',
    ]


# ---------------------------------------------------------------- whether the new master is empty


@pytest.mark.parametrize("step", ["REPLCONF", "new1: CONFIG SET"])
def test_a_key_that_a_client_writes_meanwhile_is_not_erased(both, step):
    both.before(step, both.new.write)
    both.expect(REFUSED, "", "has just written 1 key")
    assert both.new.is_writable and len(both.new.keys) == 1


@pytest.mark.parametrize(
    ("durable", "appendonly", "databases", "keys", "state"),
    [
        (1, 1, 16, {"db15": "keys=1"}, "empty"),
        (1, 1, 15, {"db0": "keys=1"}, "empty"),
        (1, 1, 16, {}, "empty"),
        (1, 1, 16, {"db15": "keys=2"}, "occupied"),
        (1, 1, 16, {"db0": "keys=1"}, "occupied"),
        (1, 1, 16, {"db0": "keys=1", "db15": "keys=1"}, "occupied"),
        (1, 0, 16, {"db15": "keys=1"}, "occupied"),
        (0, 1, 16, {"db15": "keys=1"}, "occupied"),
    ],
)
def test_only_the_marker_of_durable_mode_does_not_count_as_a_key(both, durable, appendonly, databases, keys, state):
    both.sentinels["s1"] = {"durable": durable}
    both.new.settings["databases"] = str(databases)
    both.new.reports = {"aof_enabled": appendonly, **keys}
    both.expect(DONE, "--check", f"State: {state}")


def test_the_copy_waits_until_every_sentinel_that_answers_has_seen_the_empty_master(both):
    both.sentinels |= {"s2": {"empty": False}, "s3": None}
    both.refuses("", "s2:26379 would end the copy with a failover")
    both.after(35, both.sentinels["s2"].clear)
    both.expect(DONE)


def test_a_new_copy_waits_for_a_sentinel_that_has_not_seen_the_previous_one_end(both):
    both.sentinels["s2"] = {"empty": True, "diagnosis": states.IMPORTING}
    both.refuses("", "s2:26379 would end the copy with a failover")
    both.after(10, both.sentinels["s2"].clear)
    both.expect(DONE)


def test_silent_sentinels_have_not_seen_the_empty_master(both):
    both.before("INFO", lambda: both.sentinels.update(s1=None, s2=None))
    both.refuses("", "would end the copy with a failover")


# ---------------------------------------------------------------- the link


def test_the_link_uses_the_old_credentials_only_until_the_import_ends(both, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "password").write_text("mover-secret")
    both.old.login = ("mover", "mover-secret")
    own = {"replica-announce-port": "7000", "tls-ca-cert-file": "/new/my ca", "tls-auth-clients": "no"}
    both.new.settings |= own
    options = f"--source-user mover --source-password-file password {TLS}"
    for _ in range(2):
        both.expect(DONE, options)
        names = ("replication", "ca-cert-file", "client-cert-file", "client-key-file")
        assert [both.new.settings[f"tls-{name}"] for name in names] == ["yes", "/old/ca", "/old/cert", "/old/key"]
    both.expect(DONE, f"{options} --abort")
    assert both.new.settings == both.news[1].settings | own


def test_the_new_password_is_never_sent_to_the_old_master(both, monkeypatch):
    monkeypatch.delenv(PASSWORD_VARIABLE)
    both.old.login = both.new.login
    both.refuses("", "Cannot query the old master")
    both.refuses("--source-user mover", "The user mover needs")


def test_the_new_servers_can_have_another_login_than_the_sentinels(both, tmp_path):
    (tmp_path / "password").write_text("admin-secret")
    for server in both.news:
        server.login = ("admin", "admin-secret")
    both.expect(DONE, f"--check --server-user admin --server-password-file {tmp_path}/password")


@pytest.mark.parametrize("source", ["old:0", ":6379", "old:port"])
def test_a_malformed_address_is_refused(both, source):
    both.refuses("--abort", "as HOST:PORT", source)


def test_an_old_master_that_forks_for_longer_than_the_timeout_is_awaited(both):
    both.before("REPLICAOF", lambda: both.before("old: INFO", lambda: both.delay(10)))
    both.expect(DONE)


def test_a_master_that_verifies_its_clients_keeps_its_ca(both):
    both.new.settings["tls-ca-cert-file"] = "/new/ca"
    both.refuses(TLS, "Add the old CA")
    both.expect(DONE, "--source-cacert /new/ca")


def test_servers_without_tls_can_copy_only_without_it(both):
    for server in both.news:
        server.settings = {name: value for name, value in server.settings.items() if not name.startswith("tls")}
    both.refuses(f"--replace --discard-new-writes {TLS}", "refuses CONFIG SET")
    both.expect(DONE)


@pytest.mark.parametrize(("options", "limit_s"), [("", 20), ("--timeout 25", 25)])
def test_a_copy_without_a_sign_of_life_fails(both, options, limit_s):
    both.new.cut_link()
    both.expect(REFUSED, options, "does not receive the replication stream")
    assert both.took_s == pytest.approx(limit_s, abs=1)


@pytest.mark.parametrize("sign", [{}, {"master_sync_in_progress": 1}, {"loading": 1}])
def test_a_slow_snapshot_is_awaited(both, sign):
    both.before("REPLICAOF", lambda: both.before("INFO", lambda: both.new.reports.update(sign)))
    both.new.reports["master_link_status"] = "down"
    both.new.is_cut = bool(sign)  # otherwise the only sign is that the old master lists it
    both.after(22, both.new.reports.clear, both.new.cut_link)
    both.after(23, lambda: setattr(both.new, "is_cut", False))
    both.expect(DONE, "", "snapshot")


@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        (lambda both: both.new.restart(), "has stopped copying"),
        (lambda both: both.old.reports.update(sync_full=14), "snapshots in vain"),
        (lambda both: setattr(both.old, "master", both.other.address), "is a replica of"),
    ],
)
def test_a_copy_that_cannot_succeed_is_reported(both, fault, cause):
    both.old.reports["sync_full"] = 10
    both.new.cut_link()
    both.after(1, lambda: fault(both))
    both.expect(REFUSED, "", cause)
