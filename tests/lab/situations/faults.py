"""How each situation is made: real processes, networks, disks and files, broken on purpose."""

from __future__ import annotations

import sys
import time
from contextlib import suppress

import redis

from tests.lab.harness.certificates import Certificates
from tests.lab.harness.machines import SERVER_PORT
from tests.lab.harness.processes import REPOSITORY
from tests.lab.harness.sentinels import MASTER
from tests.lab.situations.scene import ADDRESS, SERVER, Scene

DAY_S = 86_400
CLOCK = """\
import time
def later(clock, unit): return lambda: clock() + {ahead_s} * unit
time.time, time.time_ns = later(time.time, 1), later(time.time_ns, 10**9)
"""


def nothing(scene: Scene) -> None:
    """All is well."""


# ---------------------------------------------------------------- the network


def line_of_master_cut(scene: Scene) -> None:
    scene.cut("a", "b")


def line_of_replicas_cut(scene: Scene) -> None:
    scene.cut("b", "c")


def one_direction_cut(scene: Scene) -> None:
    scene["a"].block(scene["b"])


def master_cut_off(scene: Scene) -> None:
    scene.cut("a")


def replica_cut_off(scene: Scene) -> None:
    scene.cut("c")


def all_cut_off(scene: Scene) -> None:
    scene.cut("a")
    scene.cut("b", "c")


def replica_refuses_strangers(scene: Scene) -> None:
    scene.order("c", "CONFIG", "SET", "protected-mode", "yes")
    drop_sentinels(scene, "c")


# ---------------------------------------------------------------- hosts and processes


def host_lost(scene: Scene, *names: str) -> None:
    """No power: nobody hears of the end of its processes."""
    for name in names:
        scene.cut(name)
    for name in names:
        scene[name].server.kill()
        scene[name].sentinel.kill()


def host_of_master_lost(scene: Scene) -> None:
    host_lost(scene, "a")


def host_of_replica_lost(scene: Scene) -> None:
    host_lost(scene, "c")


def hosts_of_replicas_lost(scene: Scene) -> None:
    host_lost(scene, "b", "c")


def master_and_another_host_lost(scene: Scene) -> None:
    host_lost(scene, "a", "c")


def master_killed(scene: Scene) -> None:
    scene["a"].server.kill()


def master_frozen(scene: Scene) -> None:
    scene["a"].server.stop()


def replica_frozen(scene: Scene) -> None:
    scene["c"].server.stop()


def replicas_killed(scene: Scene) -> None:
    scene["b"].server.kill()
    scene["c"].server.kill()


def sentinel_killed(scene: Scene) -> None:
    scene["c"].sentinel.kill()


def sentinel_frozen(scene: Scene) -> None:
    scene["c"].sentinel.stop()


def two_sentinels_killed(scene: Scene) -> None:
    scene["b"].sentinel.kill()
    scene["c"].sentinel.kill()


def master_and_two_sentinels_killed(scene: Scene) -> None:
    scene["a"].server.kill()
    scene["a"].sentinel.kill()
    scene["b"].sentinel.kill()


def master_killed_and_none_may_follow(scene: Scene) -> None:
    for name in "bc":
        scene.order(name, "CONFIG", "SET", "replica-priority", 0)
    for name in "abc":  # each sentinel asks the servers once in ten seconds

        def knows(name: str = name) -> bool:
            return "0 of 2 replicas could be promoted" in scene.ask(name, "explain", MASTER, "--only").words

        scene.until(knows, f"{name} knows the new priorities")
    scene["a"].server.kill()


def master_loads(scene: Scene) -> None:
    """Loading takes minutes, so an in-sync replica takes over."""
    load_slowly(scene, "a")


def only_master_loads(scene: Scene) -> None:
    replicas_killed(scene)
    master_loads(scene)


def paused_and_master_loads(scene: Scene) -> None:
    paused(scene)
    master_loads(scene)


def replica_loads(scene: Scene) -> None:
    load_slowly(scene, "c")


def load_slowly(scene: Scene, name: str) -> None:
    scene.order("a", "EVAL", "for n = 1, 60000 do redis.call('SET', n, n) end", 0)
    scene.until(lambda: scene.order(name, "DBSIZE") == 60_000, "it has all keys")
    scene.until(lambda: scene.order(name, "SAVE") is not None, "it has saved")  # another one may run
    server = scene[name].server
    server.kill()
    server.spawn("--key-load-delay", "2000", "--loading-process-events-interval-bytes", "1024")


# ---------------------------------------------------------------- the disk


def disk_full(scene: Scene, name: str) -> None:
    with open(scene[name].directory / "big", "wb", buffering=0) as file:
        try:
            while True:
                file.write(bytes(4096))
        except OSError:
            pass


def disk_of_master_full(scene: Scene) -> None:
    disk_full(scene, "a")
    with suppress(redis.RedisError):  # as soon as a snapshot has failed
        for number in range(20):
            scene.order("a", "SET", number, "x" * 1000)


def disk_of_replica_full(scene: Scene) -> None:
    disk_full(scene, "c")


# ---------------------------------------------------------------- logins


def drop_sentinels(scene: Scene, name: str) -> None:
    """End their connections to a server, so that they must log in again."""
    with scene.client(name) as client:
        for one in client.client_list():
            if "entinel" in one["name"]:
                client.client_kill_filter(_id=one["id"])


def set_passwords(scene: Scene) -> None:
    """Servers and sentinels have a common password."""
    scene.everywhere("SENTINEL", "SET", MASTER, "auth-pass", "secret", what="sentinel")
    scene.everywhere("CONFIG", "SET", "masterauth", "secret")
    scene.everywhere("ACL", "SETUSER", "default", ">secret")
    scene.passwords["server"] = "secret"


def one_sentinel_with_old_password(scene: Scene) -> None:
    set_passwords(scene)
    scene.order("c", "SENTINEL", "SET", MASTER, "auth-pass", "old", what="sentinel")


def new_password_on_servers_only(scene: Scene) -> None:
    """Old connections live on."""
    scene.everywhere("CONFIG", "SET", "masterauth", "new")
    scene.everywhere("CONFIG", "SET", "requirepass", "new")


def user_without_rights(scene: Scene) -> None:
    for name in "abc":
        rights = "+ping", "+info", "+subscribe", "+publish", "+client|setname", "+multi", "+exec", "&*"
        scene.order(name, "ACL", "SETUSER", "watcher", "on", ">secret", *rights)
        scene.order(name, "SENTINEL", "SET", MASTER, "auth-user", "watcher", what="sentinel")
        scene.order(name, "SENTINEL", "SET", MASTER, "auth-pass", "secret", what="sentinel")


def replica_without_masterauth(scene: Scene) -> None:
    set_passwords(scene)
    scene.order("c", "CONFIG", "SET", "masterauth", "old")
    scene.order("a", "CLIENT", "KILL", "TYPE", "replica")


def sentinels_with_passwords_but_one(scene: Scene) -> None:
    """Two sentinels want a password, and the third one does not know it."""
    for name in "ab":
        scene.order(name, "SENTINEL", "CONFIG", "SET", "sentinel-pass", "secret", what="sentinel")
        scene.order(name, "ACL", "SETUSER", "default", ">secret", what="sentinel")
    scene.passwords["sentinel"] = "secret"
    scene.restart_sentinel("c")  # old connections live on


def tls_on_one_side(scene: Scene) -> None:
    """One sentinel speaks TLS to servers that do not."""
    files = Certificates(scene.home).lines(0)[1:]
    lines = "\n".join([*files, "tls-replication yes", ""])
    scene.restart_sentinel("c", lambda text: lines + text)


def max_clients(scene: Scene) -> None:
    """Others have taken all places for clients at the master."""

    def take_place() -> None:
        client = scene.client("a")
        with suppress(redis.RedisError):  # all are taken
            client.ping()
            scene.kept.append(client)

    scene.order("a", "CONFIG", "SET", "maxclients", 60)
    for _ in range(60):
        take_place()

    def has_no_sentinel() -> bool:
        found = [one["id"] for one in scene.kept[0].client_list() if "entinel" in one["name"]]
        for number in found:
            scene.kept[0].client_kill_filter(_id=number)
            take_place()
        return not found

    scene.until(has_no_sentinel, "the sentinels have lost their slots")


# ---------------------------------------------------------------- what operators did


def paused(scene: Scene) -> None:
    scene.ask("a", "pause", MASTER, "--for", "30m", "--reason", "new switch")


def paused_and_master_killed(scene: Scene) -> None:
    paused(scene)
    master_killed(scene)


def replica_drained(scene: Scene) -> None:
    scene.ask("a", "drain", ADDRESS["c"], "--reason", "new kernel")


def quorum_too_high(scene: Scene) -> None:
    scene.everywhere("SENTINEL", "SET", MASTER, "quorum", 4, what="sentinel")


def quorums_differ(scene: Scene) -> None:
    scene.order("c", "SENTINEL", "SET", MASTER, "quorum", 3, what="sentinel")


def old_configuration(scene: Scene) -> None:
    """Configuration management has restored the first file of a sentinel after a failover."""
    first = (
        f"port 26379\nunixsocket {scene['c'].sentinel.socket_path}\nsentinel monitor {MASTER} {ADDRESS['a']} 6379 2\n"
    )
    scene.fail_over()
    scene.restart_sentinel("c", lambda _: first)


def copied_file(scene: Scene) -> None:
    """One sentinel was made from the file of another one."""
    copy = (scene["b"].directory / "sentinel.conf").read_text().replace("/b/", "/c/").replace("/b\n", "/c\n")
    scene.restart_sentinel("c", lambda _: copy)


def second_master(scene: Scene) -> None:
    """An operator has made a replica a master by hand."""
    scene.order("c", "REPLICAOF", "NO", "ONE")


def replica_follows_replica(scene: Scene) -> None:
    scene.order("c", "REPLICAOF", ADDRESS["b"], SERVER_PORT)


# ---------------------------------------------------------------- strange things


def clock_ahead(scene: Scene, ahead_s: int = DAY_S) -> None:
    """The clock of one host is a day ahead; its sentinel was started with it."""
    folder = scene.home / "clock"
    folder.mkdir()
    (folder / "sitecustomize.py").write_text(CLOCK.format(ahead_s=ahead_s))
    sentinel = scene["c"].sentinel
    assert sentinel is not None
    sentinel.environment["PYTHONPATH"] = f"{folder}:{REPOSITORY}"
    scene.restart_sentinel("c")
    master_killed(scene)


def foreign_server(scene: Scene) -> None:
    """The address of a dead replica has gone to the master of another deployment."""
    scene["c"].server.kill()
    time.sleep(3.0)
    home = scene.home / "other"
    home.mkdir()
    binary = scene["c"].server.argv[-2]
    usual = ["--protected-mode", "no", "--save", "", "--dir", str(home)]
    scene["c"].run(
        "other-master", binary, "--port", str(SERVER_PORT), "--unixsocket", str(home / "server.sock"), *usual
    )
    scene["c"].run("other-replica", binary, "--port", "6380", "--replicaof", ADDRESS["c"], str(SERVER_PORT), *usual)
    conf = home / "sentinel.conf"
    conf.write_text(f"port 26380\nprotected-mode no\nsentinel monitor other {SERVER['c'].replace(':', ' ')} 1\n")
    scene["c"].run("other-sentinel", sys.executable, "-m", "trio_sentinel", str(conf))


def wrong_secret(scene: Scene) -> None:
    """All sentinels must prove themselves, and one has another secret."""
    for name in "abc":
        secret = scene[name].directory / "secret"
        secret.write_text(("another" if name == "c" else "common") + "-secret-of-these-sentinels-0123456789\n")
        (scene[name].directory / "sentinel.toml").write_text(f'[peers]\nsecret_file = "{secret}"\nrequire = true\n')
        scene.restart_sentinel(name)
