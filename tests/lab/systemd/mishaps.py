"""Steps in which the installer is repeated or interrupted, or files are damaged."""

from __future__ import annotations

from tests.lab.harness.waiting import wait_until
from tests.lab.systemd.containers import Container
from tests.lab.systemd.guide import blocks
from tests.lab.systemd.site import SERVER_UNIT, Site, expect
from trio_sentinel.provision.manifest import ETC, SENTINEL_STATE
from trio_sentinel.provision.units import HAPROXY_UNIT, SENTINEL_UNIT

SYSTEMCTL = """\
#!/bin/sh
/usr/bin/systemctl "$@" || exit
case "$*" in *"$AFTER"*) kill -s "$SIGNAL" $PPID;; esac
"""
"""Signals the installer after one of its commands."""


def _copy(site: Site, host: Container) -> str:
    """Returns the command that installs the folder."""
    site.user.type(f"scp -r shop/hosts/{host.address} root@{host.address}:")
    return f"sh /root/{host.address}/install.sh"


def _fingerprint(host: Container) -> str:
    return host.check(
        f"find {ETC} /etc/systemd/system -type f ! -name installed.json -printf '%p %T@\\n' | sort\n"
        f"sha256sum {ETC}/installed.json; systemctl show -p InvocationID {SENTINEL_UNIT} {SERVER_UNIT} {HAPROXY_UNIT}"
    )


def _interrupt(host: Container, install: str, signal: str, after: str) -> None:
    wrapper = host.root / "root/bin/systemctl"
    wrapper.parent.mkdir(exist_ok=True)
    wrapper.write_text(SYSTEMCTL)
    wrapper.chmod(0o700)
    done = host.run(f"env --default-signal PATH=/root/bin:$PATH SIGNAL={signal} AFTER='{after}' {install} || exit")
    expect(done.returncode == (137 if signal == "KILL" else 130), f"not interrupted after {after}:\n{done.stdout}")


def repeat(site: Site) -> None:
    """Two runs at once, one of them without a reader of its output."""
    host = site.master()
    install, before = _copy(site, host), _fingerprint(host)
    host.check(f"{install} | true & {install}; wait")
    expect(before == _fingerprint(host), "a repeated run changed a file or restarted a service")


def interrupt(site: Site) -> None:
    """A change that restarts a sentinel and a master, and gives HAProxy a new port. Each run gets a step further."""
    host = site.master()
    site.set_inventory("down_after_ms = 6000\nread_port = 8400\nserver_config = ['databases 32', 'maxmemory 1gb']")
    install = _copy(site, host)
    for after in ("start trio-sentinel-trial", "enable", f"stop {SENTINEL_UNIT}", f"stop {SERVER_UNIT}"):
        _interrupt(host, install, "KILL", after)
    _interrupt(host, install, "HUP", f"stop {SERVER_UNIT}")
    host.check(f"systemctl is-active {SERVER_UNIT}")
    _interrupt(host, install, "KILL", f"reload {HAPROXY_UNIT}")
    for expected in (("32", str(2**30)), ("16", "0")):
        site.apply()
        found = {(site.setting(one, "databases"), site.setting(one, "maxmemory")) for one in site.hosts}
        expect(found == {expected}, f"the servers have {found}")
        site.wait_ok()
        site.set_inventory("")


def corrupt_state(site: Site) -> None:
    """The log's advice works, although the sentinel's configuration has the address of a former master."""
    host, state = site.hosts[0], f"{SENTINEL_STATE}/sentinel.conf"
    if site.master() is host:
        site.user.type("trio-sentinel switchover shop")
        site.wait_replaced(host)
    master, install = site.master(), _copy(site, host)
    for damage in ("echo garbage >>", "truncate -s 900", "truncate -s 0", "head -c 4096 /dev/zero >"):
        since = host.check(f"systemctl stop {SENTINEL_UNIT}; {damage} {state}; date +%s.%6N").strip()
        expect(host.run(f"systemctl start {SENTINEL_UNIT}").returncode, f"it starts after {damage}")
        search = f"journalctl -o cat -u {SENTINEL_UNIT} --since @{since} | grep -m1 ' mv '"
        advice = wait_until(lambda search=search: host.run(search).stdout, "the log has advice")
        site.user.expect_refusal(f"ssh root@{host.address} {install}", "nothing was changed", advice.strip())
        site.user.type(blocks("A sentinel's state file is corrupt")[0])
        site.wait_ok()
        expect(all(site.master(one) is master for one in site.hosts), "the master has changed")


def restore(site: Site) -> None:
    """A backup of a newer version, then a good one. The trial load must work inside the unit's sandbox."""
    master, data = site.master(), "/var/lib/trio-sentinel-server/shop"
    site.ask(master, 6379, "SET", "restored", 1)
    wait_until(lambda: site.administer(master, "SAVE"), "the master has saved")
    master.check(f"cp {data}/dump.rdb /root/good.rdb; (printf REDIS0099; tail -c +10 /root/good.rdb) >/root/newer.rdb")
    site.ask(master, 6379, "SET", "restored", 0)
    site.user.type("trio-sentinel pause shop --for 1h --reason restore")
    for name, value in (("newer", 0), ("good", 1)):
        master.check(f"install -m 644 /root/{name}.rdb {data}/restore.rdb; systemctl restart trio-sentinel-server@shop")

        def is_served(value: int = value) -> bool:
            values = {int(site.ask(host, 6379, "GET", "restored")) for host in site.hosts}
            return values == {value} and site.ask(master, 6379, "SET", "writable", 1)

        wait_until(is_served, f"the right data is served after {name}.rdb", seconds=120, pause=1)
    site.user.type("trio-sentinel resume shop")
    site.wait_ok()
    print("restore: a newer backup is rejected, and a good one reaches all servers", flush=True)
