"""Routine operations and bad days, each on a fresh release. A case raises Wrong, and `Release.writing` judges what
the clients saw."""

from __future__ import annotations

import json
import shutil
import signal
import ssl
import time
from collections.abc import Callable
from contextlib import closing, suppress

import trustme

from tests.lab.cluster import events
from tests.lab.cluster.images import BEFORE_DISCOVERY, BEFORE_PROVENANCE, CHART, FIRST_RELEASE, LAST_RELEASE, chart_of
from tests.lab.cluster.release import Release, expect, kill_in, run, wait_until
from tests.lab.cluster.stock import StockRelease
from tests.lab.harness.waiting import Wrong
from trio_sentinel.adapters.system import VERSION

KEYS = 4000
SERVERS = tuple(f"shop-server-{number}" for number in range(3))
SENTINELS = tuple(f"shop-sentinel-{number}" for number in range(3))


def _fill(shop: Release) -> None:
    shop.ask("EVAL", f"for i=1,{KEYS} do redis.call('set', 'k'..i, redis.sha1hex(i)) end", 0)


def _expect_keys(shop: Release) -> None:
    expect(len(shop.ask("KEYS", "k*")) == KEYS, "all keys are there")


def _set_secret(shop: Release, **values: str) -> None:
    data = {key.replace("_", "-"): value for key, value in values.items()}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "shop"}, "stringData": data}
    shop.kubectl("apply", "--filename", "-", stdin=json.dumps(secret))


def _is_locked_out(connect: Callable[[], object]) -> bool:
    try:
        connect()
    except OSError as error:
        return str(error).startswith(("WRONGPASS", "NOAUTH"))
    return False


def _wait_log(shop: Release, pod: str, text: str) -> None:
    wait_until(lambda: text in shop.kubectl("logs", pod), f"the log of {pod} has {text!r}")


def _empty(shop: Release, claim: str) -> None:
    for path in shop.volume(claim).iterdir():
        shutil.rmtree(path) if path.is_dir() else path.unlink()


def _scale(shop: Release, count: int) -> None:
    shop.kubectl("scale", "statefulset", "shop-server", "shop-sentinel", f"--replicas={count}")


def _lose_volumes(shop: Release, count: int) -> None:
    """All pods stop. The first `count` servers and sentinels lose their volumes, and run alone for a while."""
    shop.install()
    _fill(shop)
    _scale(shop, 0)
    shop.wait_gone()
    for number in range(count):
        _empty(shop, f"data-{SERVERS[number]}")
        _empty(shop, f"state-{SENTINELS[number]}")
    _scale(shop, count)


def rotate_password(shop: Release) -> None:
    """The password in an existing Secret is replaced: first carelessly, then in steps."""
    old, new = "first", 'second "one" $HOME'
    _set_secret(shop, password=old)
    shop.install("auth.existingSecret=shop")
    with shop.writing("replaced at once"):
        _set_secret(shop, password=new)
        shop.restart("sentinel", "server")
        _wait_log(shop, SERVERS[2], "WRONGPASS")
        time.sleep(10)
    with shop.writing("in steps"):
        for password, additional in ((old, new), (new, old), (new, "")):
            _set_secret(shop, password=password, additional_password=additional)
            shop.restart("sentinel", "server")
            shop.settle()
            shop.clients.password = new
    shop.clients.password = old
    expect(_is_locked_out(shop.clients.by_service) and _is_locked_out(shop.clients.sentinel), "the old one is refused")


def _issue_certificate(shop: Release) -> ssl.SSLContext:
    """Creates the Secret ``certificate``, and returns a client's context for it."""
    authority, context = trustme.CA(), ssl.create_default_context()
    certificate = authority.issue_cert(f"*.{shop.clients.domain}")
    files = {"ca.crt": authority.cert_pem, "tls.crt": certificate.cert_chain_pems[0]}
    literals = [f"--from-literal={name}={pem.bytes().decode()}" for name, pem in files.items()]
    literals.append(f"--from-literal=tls.key={certificate.private_key_pem.bytes().decode()}")
    shop.kubectl("create", "secret", "generic", "certificate", *literals)
    authority.configure_trust(context)
    certificate.configure_cert(context)
    context.check_hostname = False
    return context


def enable_tls(shop: Release) -> None:
    """TLS is refused as a rolling update, and enabled in steps."""
    context = _issue_certificate(shop)
    shop.install()
    with shop.writing("second port"):
        shop.expect_refusal("tls.enabled=true,tls.existingSecret=certificate", saying="tls.extraPort=6380")
        shop.change("tls.extraPort=6380,tls.existingSecret=certificate")
    shop.clients.service_tls = (6380, context)
    with shop.writing("stop and start"):
        shop.upgrade("stopped=true")
        shop.wait_gone()
        shop.clients.tls = context
        shop.change("stopped=false,tls.enabled=true")
    events.measure(shop, "delete-master")
    shop.expect_healthy()


def slow_update(shop: Release, *values: str) -> None:
    """A rolling update with data that loads slowly: only one server at a time may lack it."""
    shop.install("configuration=key-load-delay 1000\nloading-process-events-interval-bytes 1024", *values)
    _fill(shop)
    loading: list[int] = []

    def is_done() -> bool:
        loading.append(0)
        for name in SERVERS:
            with suppress(OSError), closing(shop.clients.server(f"{name}.shop-server.{shop.clients.domain}")) as server:
                loading[-1] += "loading:1" in server.ask("INFO", "persistence")
        return shop.is_settled()

    with shop.writing():
        shop.restart("server")
        wait_until(is_done, "the update has finished")
    expect(max(loading) == 1, f"one server loads at a time, not {max(loading)}")
    _expect_keys(shop)


def slow_update_without_volumes(shop: Release) -> None:
    """The same without persistence."""
    slow_update(shop, "persistence.enabled=false")


def empty_master_first(shop: Release) -> None:
    """All servers stop, and the master comes back first, with an empty volume."""
    shop.install()
    _fill(shop)
    with shop.writing():
        shop.kubectl("scale", "statefulset", "shop-server", "--replicas=0")
        shop.wait_gone("server")
        _empty(shop, "data-shop-server-0")
        shop.kubectl("scale", "statefulset", "shop-server", "--replicas=1")
        time.sleep(15)
        shop.kubectl("scale", "statefulset", "shop-server", "--replicas=3")
        shop.settle()
    _expect_keys(shop)


def lose_first_volumes(shop: Release) -> None:
    """The master and its sentinel lose their volumes, and come back before the others."""
    _lose_volumes(shop, 1)
    _wait_log(shop, SERVERS[0], "Waiting for more sentinels")
    _scale(shop, 2)
    time.sleep(15)
    _scale(shop, 3)
    shop.settle()
    _expect_keys(shop)


def lose_most_volumes(shop: Release) -> None:
    """Two servers and two sentinels lose their volumes, and begin a new deployment before the only copy returns."""
    _lose_volumes(shop, 2)
    wait_until(lambda: shop.ask("SET", "new", "deployment"), "the new deployment accepts writes")
    _scale(shop, 3)

    def is_reported() -> bool:
        try:
            shop.command("status")
        except Wrong as error:
            return "erase its data" in " ".join(str(error).split())
        return False

    wait_until(is_reported, "status reports the conflict")
    time.sleep(30)
    with closing(shop.clients.server(shop.pods("server")[SERVERS[2]]["status"]["podIP"])) as third:
        expect(len(third.ask("KEYS", "k*")) == KEYS, "the third server has all keys")


def partitioned_master(shop: Release) -> None:
    """The master is partitioned from the other pods, but not from its clients."""
    shop.install()
    shop.expect_healthy()
    events.measure(shop, "partition")
    expect(shop.master() != SERVERS[0], "the master was replaced")


def silent_master(shop: Release) -> None:
    """The relay and host detection are enabled in a rolling update. Then the master is partitioned, three times. It is
    replaced while it still accepts writes, and yet no client of the Service loses one."""
    shop.install("setup=durable", "relay.enabled=false")
    with shop.writing("enable the relay"):
        shop.change("relay.enabled=true", "sentinel.waitForFence=false", "sentinel.hostAfterSeconds=0.5")
    for _ in range(3):
        shop.expect_healthy()
        expect(shop.get("endpointslices", "shop-master")["ports"][0]["port"] == 9379, "the Service points to the relay")
        with shop.writing("partition", may_lose=True, may_split=True):
            with shop.partitioned(shop.master()):
                time.sleep(6)
            shop.settle()
        found = shop.results[-1]
        expect(len(set(found["masters"])) == 2, "the master was replaced")
        expect(not found["clients"]["service"]["lost"], "no write through the Service is lost")


def _wait_replaced(shop: Release, master: str) -> None:
    def is_replaced() -> bool:
        with closing(shop.clients.by_notes()) as client:
            return shop.master() != master and bool(client.ask("SET", "again", 1))

    wait_until(is_replaced, "the master is replaced")
    time.sleep(5)  # the writers must recover while the fault lasts, or their downtime shows it


def _restarts(shop: Release) -> dict[str, int]:
    return {name: pod["status"]["containerStatuses"][0]["restartCount"] for name, pod in shop.pods("server").items()}


def sentinel_client(shop: Release) -> None:
    """redis-py connects as the notes say, and sends no WAIT. It loses no write in a partition, when the master's host
    dies, or in a switchover."""
    shop.install("setup=durable")
    shop.follow_notes()
    shop.expect_healthy()
    with shop.writing("partition", may_lose=True):
        with shop.partitioned(master := shop.master()):
            _wait_replaced(shop, master)
        shop.settle()
    expect(shop.results[-1]["clients"]["sentinels"]["lost"], "the partition costs the client of port 26379 writes")
    shop.expect_healthy()
    with shop.writing("dead host", may_lose=True):
        with shop.partitioned(master := shop.master(), from_clients=True):
            shop.kill(master)
            _wait_replaced(shop, master)
        shop.settle()
    shop.expect_healthy()
    with shop.writing("switchover"):
        shop.move_to((SERVERS.index(shop.master()) + 1) % len(SERVERS))
    expect(not any(one["clients"]["notes"]["last_error"] for one in shop.results), "the client has always recovered")


def frozen_serve(shop: Release) -> None:
    """The master's serve freezes. The sentinels switch over without loss, and only then is it restarted. A server that
    does not respond for just as long is not restarted."""
    shop.install("setup=durable,replicas=4,terminationGracePeriodSeconds=20,sentinel.failoverTimeout=20000")
    shop.follow_notes()
    shop.expect_healthy()
    master = shop.master()
    with shop.writing():
        kill_in(shop.cgroups("memory", master), "trio-sentinel", signal.SIGSTOP)
        _wait_replaced(shop, master)
        expect(not any(_restarts(shop).values()), "the switchover comes before the restart")
        busy = shop.cgroups("memory", min(set(SERVERS) - {master, shop.master()}))
        kill_in(busy, "valkey-server", signal.SIGSTOP)
        wait_until(lambda: _restarts(shop)[master], "serve has restarted")
        kill_in(busy, "valkey-server", signal.SIGCONT)
        shop.settle()
    failed = [one for one in shop.get("events")["items"] if "Liveness probe failed" in one["message"]]
    expect({one["involvedObject"]["name"] for one in failed} & {*SERVERS} == {master}, "only that pod fails its probe")
    shop.expect_healthy()


def enable_discovery(shop: Release) -> None:
    """A durable release of 0.3.0 is upgraded, gets the discovery port on request, and is rolled back. Its old image
    also starts with that port in the manifest, as when Argo CD updates only the chart."""
    shop.install(f"setup=durable,image.tag={BEFORE_DISCOVERY}", chart=chart_of(shop.place, BEFORE_DISCOVERY))
    with shop.writing("upgrade"):
        shop.change(f"image.tag={VERSION}")
    expect(len(shop.get("service", "shop-sentinel")["spec"]["ports"]) == 1, "the upgrade adds no port")
    with shop.writing("opt in"):
        shop.change("relay.discovery=true")
    shop.follow_notes()
    shop.expect_healthy()
    events.measure(shop, "partition")
    shop.ways = Release.ways
    with shop.writing("rollback"):
        shop.helm("rollback", "shop", "1")
        shop.settle()
    with shop.writing("old image"):
        shop.change("relay.discovery=true")
    shop.expect_healthy()


def kill_all(shop: Release) -> None:
    """All containers die at once."""
    shop.install()
    with shop.writing(may_lose=True):
        time.sleep(5)
        shop.kill(*SERVERS, *SENTINELS)
        time.sleep(3)
        shop.settle()


def delete_all_pods(shop: Release) -> None:
    """All pods are deleted while the master is not the first server."""
    shop.install()
    shop.move_to(2)
    events.measure(shop, "delete-all")


def enable_aof(shop: Release) -> None:
    """A single server gets an append-only file, and later goes back to dumps, although it stops without saving one."""
    shop.install("replicas=1,setup=available", "configuration=appendonly no")
    _fill(shop)
    with shop.writing():
        shop.change("configuration=appendonly yes")
    with shop.writing("and back"):
        shop.change("configuration=appendonly no")
    _expect_keys(shop)


def scale_down(shop: Release) -> None:
    """Five sentinels and five servers become three. Then a node with the master and a sentinel fails."""
    shop.install("replicas=5,sentinel.replicas=5")
    shop.expect_fence(2 if shop.setup == "durable" else 0)
    shop.move_to(4)
    if shop.setup == "durable":
        shop.expect_refusal("replicas=3,sentinel.replicas=3", saying="Move the master first")
        with shop.writing("removing the master"):
            shop.change("replicas=4,sentinel.replicas=3")
        shop.expect_fence(1)
        shop.move_to(3)
    with shop.writing("scaling"):
        shop.change("replicas=3,sentinel.replicas=3")
    shop.expect_healthy()
    master = shop.master()
    with shop.writing("node failure", may_lose=True, isolates=True):
        with shop.frozen(master, SENTINELS[2]):
            wait_until(lambda: shop.master() != master and shop.ask("SET", "again", 1), "the master is replaced")
        shop.settle()
    shop.kubectl("delete", "persistentvolumeclaim", f"state-{SENTINELS[1]}", "--wait=false")
    shop.delete(SENTINELS[1])
    shop.settle()
    shop.expect_healthy()


def scale_down_with_tls(shop: Release) -> None:
    """The master is among two servers that go. Durable mode refuses that, and its advice is run as printed."""
    shop.clients.tls = _issue_certificate(shop)
    shop.install("replicas=5,tls.enabled=true,tls.existingSecret=certificate")
    shop.move_to(4)
    with shop.writing():
        if shop.setup == "durable":
            refusal = shop.expect_refusal("replicas=3", saying="Move the master first")
            run("sh", "-c", refusal.partition(" 1. ")[2].partition(" 2. ")[0])
            expect(shop.master() == SERVERS[0], "the printed command has moved the master")
        shop.change("replicas=3")
    shop.expect_healthy()


def lose_sentinel_volumes(shop: Release) -> None:
    """All sentinels lose their volumes. The Service must still follow the next failover."""
    shop.install()
    shop.move_to(1)
    shop.move_to(2)
    with shop.writing():
        shop.kubectl("delete", "persistentvolumeclaims", *(f"state-{name}" for name in SENTINELS), "--wait=false")
        shop.delete(*SENTINELS)
        shop.settle()
        shop.expect_healthy()
        expect(shop.master() == SERVERS[2], "the sentinels have found the master")
        shop.delete(SERVERS[2])
        shop.settle()
        expect(shop.master() != SERVERS[2], "the master has switched over")


def render_twice(shop: Release) -> None:
    """As Argo CD does it: each rendering generates a password. The update must stop, and log why."""

    def apply(*options: str) -> None:
        values = f"--set=minReadySeconds=0,setup={shop.setup}"
        shop.kubectl("apply", "-f", "-", stdin=shop.helm("template", "shop", CHART, values, *options))

    apply()
    shop.clients.password = shop.secret("password")
    shop.settle()
    with shop.writing():
        apply("--set=configuration=maxmemory 100mb")
        _wait_log(shop, SERVERS[2], "password")
        time.sleep(10)


def scale_to_one(shop: Release) -> None:
    """Three servers become one, and the master is among those that go."""
    shop.install()
    shop.move_to(2)
    with shop.writing():
        if shop.setup == "durable":
            shop.expect_refusal("replicas=1", saying="setup=available")
            shop.expect_refusal("replicas=1,setup=available", saying="Turn it off first")
            shop.change("setup=available")
            shop.move_to(2)
        shop.expect_refusal("replicas=1,configuration=maxmemory 1gb", saying="would restart")
        shop.change("replicas=1")
    with shop.writing("and back"):
        shop.expect_refusal("replicas=3,setup=durable", saying="Add the servers first")
        shop.change("replicas=3")
        shop.change(f"setup={shop.setup}")
    shop.expect_healthy()


def change_setup(shop: Release) -> None:
    """The release changes to the other set-up and back. No server restarts, and each set-up survives a switchover."""
    shop.install()
    shop.follow_notes()
    for setup in ("available" if shop.setup == "durable" else "durable", shop.setup):
        before = [one["metadata"]["uid"] for one in shop.pods("server").values()]
        with shop.writing(f"to {setup}"):
            shop.change(f"setup={setup}")
            shop.expect_fence(int(setup == "durable"))
            shop.expect_healthy()
            expect([one["metadata"]["uid"] for one in shop.pods("server").values()] == before, "no server restarts")
            shop.delete(shop.master())
            shop.settle()
        shop.expect_fence(int(setup == "durable"))


def starve_sentinels(shop: Release) -> None:
    """Each sentinel gets 3 % of a core for 100 seconds. No probe may kill it."""
    shop.install()
    with shop.writing():
        for group in shop.cgroups("cpu", *SENTINELS):
            (group / "cpu.cfs_quota_us").write_text("3000")
        time.sleep(100)
    restarts = [one["restartCount"] for pod in shop.pods().values() for one in pod["status"]["containerStatuses"]]
    expect(not any(restarts), "no container has restarted")


def upgrade_from_first_release(shop: Release) -> None:
    """Chart 0.1.0 is upgraded in place, rolled back, and upgraded again."""
    shop.install(chart=chart_of(shop.place, FIRST_RELEASE))
    shop.expect_refusal(saying="Build and push the new image")
    _upgrade_and_roll_back(shop, f"image.repository=registry.example.com/trio-sentinel-runtime,image.tag={VERSION}")


def upgrade_from_last_release(shop: Release) -> None:
    """The same from the last release. Unchanged values keep durable mode."""
    shop.install(f"image.tag={LAST_RELEASE}", chart=chart_of(shop.place, LAST_RELEASE))
    shop.expect_fence(1)
    _upgrade_and_roll_back(shop, f"image.tag={VERSION}")


def upgrade_without_provenance(shop: Release) -> None:
    """A release of 0.4.0 is upgraded, rolled back and upgraded again. Its data then has a provenance."""
    shop.install(f"setup={shop.setup},image.tag={BEFORE_PROVENANCE}", chart=chart_of(shop.place, BEFORE_PROVENANCE))
    with shop.writing("upgrade"):
        shop.change(f"image.tag={VERSION}")
    with shop.writing("rollback"):
        shop.helm("rollback", "shop", "1")
        shop.settle()
    with shop.writing("upgrade again"):
        shop.change(f"image.tag={VERSION}")
    shop.expect_healthy()

    def records() -> set[str]:
        return {(shop.volume(f"data-{name}") / "appendonly.aof.provenance").read_text() for name in SERVERS}

    wait_until(lambda: len(records()) == 1 and "[null,null]" not in records(), "all servers have the same provenance")


def _upgrade_and_roll_back(shop: Release, image: str) -> None:
    def tags() -> set[str]:
        return {one["spec"]["containers"][0]["image"].rpartition(":")[2] for one in shop.pods("sentinel").values()}

    _fill(shop)
    with shop.writing("upgrade"):
        shop.change(image)
    shop.expect_healthy()
    shop.expect_fence(1)
    expect("--set setup=available" in shop.helm("get", "notes", "shop"), "the notes say how to choose a set-up")
    expect(tags() == {VERSION}, "the new version runs")
    with shop.writing("rollback"):
        shop.helm("rollback", "shop")
        shop.settle()
    expect(VERSION not in tags(), "the old version runs")
    shop.ask("SET", "rolled-back", 1)
    with shop.writing("upgrade again, with a set-up"):
        shop.change(image, f"setup={shop.setup}")
    shop.expect_fence(int(shop.setup == "durable"))
    expect(shop.ask("GET", "rolled-back"), "a write after the rollback is there")
    _expect_keys(shop)


def enable_authentication(shop: Release) -> None:
    """Authentication is enabled in steps, and the chart's own password is rotated."""
    shop.install("auth.enabled=false")
    with shop.writing("enabling"):
        shop.expect_refusal("auth.enabled=true", saying="auth.required=false")
        shop.change("auth.enabled=true,auth.required=false")
        shop.clients.password = old = shop.secret("password")
        shop.change("auth.required=true")
    with shop.writing("rotating"):
        shop.expect_refusal("auth.password=new", saying="auth.additionalPassword=NEW")
        shop.upgrade("auth.additionalPassword=new")
        shop.expect_refusal(f"auth.password=new,auth.additionalPassword={old}", saying="has not finished")
        shop.settle()
        shop.clients.password = "new"
        shop.change(f"auth.password=new,auth.additionalPassword={old}")
        shop.change("auth.additionalPassword=")
    for shop.clients.password in ("", old):
        expect(_is_locked_out(lambda: shop.clients.by_service().ask("PING")), "only the new password is accepted")


def restore_backup(shop: Release) -> None:
    """A backup is taken and restored with the commands of the chart's README."""
    shop.install()
    _fill(shop)
    master, backup = shop.master(), shop.files / "backup.rdb"
    shop.kubectl("exec", master, "--", "valkey-cli", "--rdb", "/data/backup.rdb")
    shop.kubectl("cp", f"{master}:/data/backup.rdb", backup)
    shop.ask("FLUSHALL")
    shop.ask("SET", "later", 1)
    shop.command("pause", "mymaster", "--for", "1h")
    shop.kubectl("cp", backup, f"{master}:/data/restore.tmp")
    shop.kubectl("exec", master, "--", "mv", "/data/restore.tmp", "/data/restore.rdb")
    shop.delete(master)
    shop.settle()
    shop.command("resume", "mymaster")
    shop.expect_healthy()
    events.measure(shop, "delete-master")
    _expect_keys(shop)
    expect(shop.ask("GET", "later") is None, "later writes are gone")


def migrate(shop: Release) -> None:
    """The data of another deployment is taken over with the commands of moving.md."""
    old = StockRelease(f"{shop.namespace}-old")
    old.prepare()
    try:
        old.install()
        _fill(old)
        shop.install()
        shop.kubectl("scale", "statefulset", "shop-sentinel", "--replicas=0")
        shop.wait_gone("sentinel")
        for words in (("CONFIG", "SET", "masterauth", "old"), ("REPLICAOF", old.clients.named_master(), "6379")):
            shop.kubectl("exec", SERVERS[0], "--", "valkey-cli", *words)

        def is_copied() -> bool:
            info = shop.kubectl("exec", SERVERS[0], "--", "valkey-cli", "INFO", "replication")
            return "master_link_status:up" in info and info.count("state=online") == 2

        wait_until(is_copied, "all new servers are in sync")
        shop.kubectl("exec", SERVERS[0], "--", "valkey-cli", "REPLICAOF", "NO", "ONE")
        shop.kubectl("exec", SERVERS[0], "--", "valkey-cli", "CONFIG", "SET", "masterauth", shop.clients.password)
        shop.kubectl("scale", "statefulset", "shop-sentinel", "--replicas=3")
        shop.settle()
        events.measure(shop, "delete-master")
        expect(old.namespace in old.clients.named_master(), "the old deployment keeps its master")
        _expect_keys(old)
    finally:
        old.remove()
    _expect_keys(shop)
    shop.expect_healthy()


def other_values(shop: Release) -> None:
    """The Redis image, another user ID, ACL users and a separate sentinel password; then unsafe changes."""
    shop.kubectl("create", "secret", "generic", "users", "--from-literal=app=for app", "--from-literal=sentinel=own")
    shop.clients.sentinel_password = "own"
    shop.install(
        "serverImage.repository=docker.io/library/redis,serverImage.tag=7",
        *(f"podSecurityContext.{field}=1000680000" for field in ("runAsUser", "fsGroup")),
        "podSecurityContext.runAsGroup=null,commonLabels.team=shop,metrics.enabled=true",
        "auth.usersExistingSecret=users,auth.aclUsers.app.permissions=~app:* +@write,sentinel.existingSecret=users",
    )
    events.measure(shop, "update-servers")
    with closing(shop.clients.by_service()) as connection:
        connection.ask("AUTH", "app", "for app")
        connection.ask("SET", "app:key", 1)
        with suppress(OSError):
            connection.ask("SET", "other", 1)
    expect(shop.ask("GET", "other") is None, "the ACL user is restricted")
    expect(shop.clients.password not in run("ps", "axww"), "no command line has the password")
    for values, text in {
        "sentinel.existingSecret=": "sentinel.additionalPassword=NEW",
        "auth.existingSecret=missing": "does not exist",
        "sentinel.masterSet=other": "switchover",
        "fullnameOverride=other": "empty ones",
        "persistence.size=9Gi": "--cascade=orphan",
        "persistence.enabled=false": "cannot be changed in place",
        "configuration=dir /elsewhere": "The directive dir",
        "stopped=true,replicas=2,setup=available": "newest data",
    }.items():
        shop.expect_refusal(values, saying=text)
    shop.upgrade("persistence.size=8192Mi")  # the same size
    with shop.writing("larger volumes"):
        shop.kubectl("delete", "statefulset", "shop-server", "--cascade=orphan")
        shop.change("persistence.size=9Gi")
    shop.expect_healthy()


CASES: dict[str, Callable[[Release], None]] = {
    case.__name__.replace("_", "-"): case
    for case in (
        *(rotate_password, enable_tls, slow_update, slow_update_without_volumes, empty_master_first),
        *(partitioned_master, silent_master, kill_all, delete_all_pods, enable_aof, scale_down, lose_sentinel_volumes),
        *(render_twice, scale_down_with_tls, scale_to_one, change_setup, starve_sentinels),
        *(lose_first_volumes, lose_most_volumes),
        *(upgrade_from_first_release, upgrade_from_last_release, upgrade_without_provenance),
        *(sentinel_client, frozen_serve, enable_discovery),
        *(enable_authentication, restore_backup, migrate, other_values),
    )
}
LARGE = ("scale-down", "scale-down-with-tls", "migrate")
"""These request up to twice the CPU of the others."""
