"""Steps in which the operator changes the hosts, the settings or the programs."""

from __future__ import annotations

import re
from pathlib import Path

from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import wait_until
from tests.lab.systemd.application import MASTER
from tests.lab.systemd.containers import Container
from tests.lab.systemd.guide import blocks
from tests.lab.systemd.site import SERVER_UNIT, SETTLE_S, Site, expect
from trio_sentinel.provision.manifest import RELEASES
from trio_sentinel.provision.units import SENTINEL_UNIT

CONF = f"etc/trio-sentinel/servers/{MASTER}/server.conf"
MB = 2**20
FILL = "for i = 1, 200 do redis.call('SET', 'cache:' .. i, string.rep('x', 100000), 'EX', 3600) end"
"""20 MB of keys that may be evicted, unlike the clients' writes."""


def _install(host: Container) -> str:
    at = host.address
    return f"scp -r shop/hosts/{at} root@{at}: && ssh root@{at} sh {at}/install.sh"


def _make_master(site: Site, host: Container) -> None:
    command = f"trio-sentinel switchover {MASTER} --to {host.address}:6379"
    wait_until(lambda: site.user.attempt(command).returncode == 0, "a switchover", seconds=SETTLE_S, pause=1)
    site.wait_ok()


def switchover(site: Site) -> None:
    master = site.master()
    site.user.type(f"trio-sentinel switchover {MASTER}")
    site.wait_replaced(master)


def change_setup(site: Site) -> None:
    """To the other set-up and back, without a restart of a server."""
    before = site.infos("run_id")
    for _ in range(2):
        site.user.setup = {"available": "durable", "durable": "available"}[site.user.setup]
        site.user.follow("Change the set-up")
        site.apply()
        site.wait_setup()
        site.wait_ok()
    expect(before == site.infos("run_id"), "a server was restarted")


def backup(site: Site) -> None:
    """Both ways of the manual give a current snapshot."""
    master = site.master()
    site.ask(master, 6379, "SET", "backup", "of-this-moment")
    login = "--tls --cacert shop/ca.crt --user operator --pass $(cat shop/passwords/main/operator)"
    site.user.type(f"redis-cli -h {master.address} {login} --rdb backup.rdb && grep -q of-this-moment backup.rdb")
    # The server refuses BGSAVE until it has noticed the end of the fork that sent the snapshot.
    wait_until(lambda: not site.administer(master, "INFO")["rdb_bgsave_in_progress"], "the fork has ended")
    saved = site.administer(master, "LASTSAVE")
    site.administer(master, "BGSAVE")
    wait_until(lambda: site.administer(master, "LASTSAVE") != saved, "the dump is written")
    master.check(f"grep -q of-this-moment /var/lib/trio-sentinel-server/{MASTER}/dump.rdb")


def add_host(site: Site) -> None:
    """The inventory's first host is not the master at that time."""
    if site.master() is site.hosts[0]:
        switchover(site)
    before = site.master(), site.identities()
    site.user.follow("Add a host")
    site.apply()
    expect(
        before == (site.master(), site.identities()), "adding a host moved the master, or replaced a sentinel's state"
    )
    site.hosts.append(site.spare)


def remove_host(site: Site) -> None:
    if site.spare in site.hosts:
        site.user.type(f"trio-sentinel switchover {MASTER} --to {site.spare.address}:6379")
        site.user.follow("Remove a host")
        site.hosts.remove(site.spare)
        for port in (6379, 26379):
            plan = f"trio-sentinel forget {MASTER} {site.spare.address}:{port} --plan"
            wait_until(lambda plan=plan: site.user.attempt(plan).returncode == 0, "the host is marked as down", pause=2)
        site.user.follow("Remove a host", 1)
        site.apply()


def rebuild_host(site: Site) -> None:
    """The inventory's first master loses its state, and must not come back as an empty master."""
    host = site.hosts[0]
    host.check(f"sh /root/{host.address}/install.sh --stop; rm -r /etc/trio-sentinel /var/lib/trio-sentinel*")
    site.user.type(f"ssh root@{host.address} sh {host.address}/install.sh")


def reconfigure(site: Site) -> None:
    """A setting that needs a restart: while replicas are down, while failover is blocked, then with all in order."""
    host = site.master()
    others = [one for one in site.hosts if one is not host]
    down = others[:1] if site.user.setup == "durable" else others
    site.set_inventory("server_config = ['tcp-backlog 500']\nusers = { cleanup = '~* +@connection +keys +flushdb' }")
    for one in down:
        one.check(f"systemctl stop {SERVER_UNIT}")
    site.user.expect_refusal(f"{_install(host)} --timeout 10", f"has {len(others) - len(down)} replica", "online")
    for one in down:
        one.check(f"systemctl start {SERVER_UNIT}")
    site.wait_ok()
    replicas = [one.address for one in others]
    for address in replicas:
        site.user.type(f"trio-sentinel drain {address}")
    site.user.expect_refusal(f"{_install(host)} --timeout 3", "drained")
    for address in replicas:
        site.user.type(f"trio-sentinel return {address}")
    site.wait_ok()
    site.apply()
    cleanup = {"username": "cleanup", "password": site.user.read("shop/passwords/shop/cleanup").strip()}
    for one in site.hosts:
        expect(site.setting(one, "tcp-backlog") == "500", f"{one.machine} has the old setting")
        site.ask(one, 6379, "KEYS", "none", **cleanup)


def bad_config(site: Site) -> None:
    """Lines that the trial refuses, and one that fails only with the data, which is rolled back."""
    _make_master(site, site.hosts[0])
    site.ask(site.hosts[0], 6379, "SET", "key", "value", db=1)
    processes, files = site.infos("run_id"), [(host.root / CONF).read_text() for host in site.hosts]
    site.hosts[0].check("mkdir -p /var/log/redis; echo 'hz 20' > /root/extra.conf")
    for line, error in (
        ("maxmemroy 1gb", "maxmemroy"),
        ("logfile /var/log/redis/redis-server.log", "Can't open the log file"),
        ("include /root/extra.conf", "/root/extra.conf"),
        ("unixsocket /run/shop.sock', 'logfile server.log", "Unix socket"),
        ("maxmemory 100kb", "it would refuse writes"),
    ):
        site.set_inventory(f"server_config = ['{line}']")
        site.user.expect_refusal(blocks("Apply a change")[0], error)
    expect(site.infos("run_id") == processes, "a server was restarted for a configuration that cannot work")
    site.set_inventory("server_config = ['databases 1']")
    site.user.expect_refusal(blocks("Apply a change")[0], "more than 1 databases", "was rolled back")
    expect(files == [(host.root / CONF).read_text() for host in site.hosts], "the previous files were not restored")
    expect(site.setting(site.hosts[0], "databases") == "16", "the server does not run with its previous files")
    site.wait_ok()
    for host in site.hosts:
        host.check(blocks("Server settings")[0])
    site.set_inventory("server_config = ['logfile /var/log/shop/server.log']")
    site.apply()
    site.set_inventory("")
    site.apply()


def lower_maxmemory(site: Site) -> None:
    """The master's host comes last. First without a restart, then together with a setting that needs one."""

    def limit(megabytes: int, *more: str) -> None:
        _make_master(site, site.hosts[-1])
        lines = [f"maxmemory {megabytes}mb", "maxmemory-policy volatile-lru", "repl-backlog-size 1mb", *more]
        site.set_inventory(f"server_config = {lines}")
        site.apply()
        expect(set(site.infos("maxmemory")) == {megabytes * MB}, "a server has the old limit")

    site.ask(site.master(), 6379, "EVAL", FILL, 0)
    _make_master(site, site.hosts[-1])
    before = site.infos("run_id"), site.infos("sync_full")
    limit(16)
    expect(before == (site.infos("run_id"), site.infos("sync_full")), "a server was restarted or resynchronised")
    expect(site.infos("evicted_keys")[-1], "the cache was not full")
    limit(10, "tcp-backlog 400")
    processes = site.infos("run_id")
    site.set_inventory("server_config = ['tcp-backlog 400']")
    site.apply()
    expect((set(site.infos("maxmemory")), site.infos("run_id")) == ({0}, processes), "a removed line stays in effect")


def config_rewrite(site: Site) -> None:
    """`doctor` reports a setting that was changed by hand, and its hints repair that."""
    master = site.master()
    site.administer(master, "CONFIG", "SET", "maxmemory", "1gb")
    site.administer(master, "CONFIG", "REWRITE")
    found = site.findings(master)
    expect("maxmemory" in found.get("not-as-inventory", ""), f"doctor found {found}")
    expect(("no-replicaof" in found) == (site.user.setup == "durable"), f"doctor found {found}")
    site.administer(master, "CONFIG", "SET", "maxmemory", "0")
    switchover(site)
    site.wait_ok()
    for host in site.hosts:
        expect(not (found := site.findings(host)), f"doctor found {found}")


def upgrade_server(site: Site) -> None:
    """The image has one version, so the same one replaces it."""
    before = site.infos("run_id")
    for host in site.hosts:
        if site.user.flavour is Flavour.VALKEY9:
            program = Path(host.check("realpath /opt/trio-sentinel/data-server").strip())
            host.check(f"cp -p {program} {program}.new; mv {program}.new {program}")
        else:
            host.check("apt-get install -y --reinstall redis-server redis-tools")
        expect("old-program" in (found := site.findings(host)), f"doctor found {found}")
    site.user.follow("Upgrading servers that `init` installed")
    expect(set(before).isdisjoint(site.infos("run_id")), "a server still runs the old program")
    expect("Restarting" not in site.apply(), "a second run restarted a service")


def upgrade(site: Site) -> None:
    _change_version(site, None)


def roll_back(site: Site) -> None:
    _change_version(site, site.user.earlier)


def _change_version(site: Site, commit: str | None) -> None:
    """As in docs/upgrades.md."""
    before = site.identities(), site.user.read("shop/passwords/shop/app"), site.user.read("shop/ca.crt")
    earlier = _running_releases(site.hosts[0])
    site.user.check_out(commit)
    site.user.type("pip install ~/trio-sentinel'[init]' && trio-sentinel init shop")
    site.apply()
    after = site.identities(), site.user.read("shop/passwords/shop/app"), site.user.read("shop/ca.crt")
    expect(before == after, "a sentinel's state or a secret was replaced")
    site.wait_ok()
    site.wait_setup()
    for host in site.hosts:
        wanted = host.check(f"sed -n 's/^release=//p' /root/{host.address}/install.sh").strip()
        running = _running_releases(host)
        expect(running == {wanted} != earlier, f"{host.machine} runs {running} after {earlier}, and not {wanted}")


def _running_releases(host: Container) -> set[str]:
    """The folders from which the sentinel and `serve` have loaded code. Two commits can have the same version."""
    maps = (f"cat /proc/$(systemctl show --value -p MainPID {unit})/maps" for unit in (SENTINEL_UNIT, SERVER_UNIT))
    return set(re.findall(f"{RELEASES}/[^/]+", host.check("; ".join(maps))))


def uninstall(site: Site) -> None:
    for host in site.hosts:
        host.check("".join(blocks("Uninstall")).replace("10.0.0.1", host.address))
        left = host.run("grep trio-sentinel /etc/passwd /etc/group || find /etc /opt /usr /var/lib -name '*trio-sen*'")
        expect(not left.stdout, f"left on {host.machine}:\n{left.stdout}")
