"""Two sites as in docs/zones.md, in durable mode: a failover within a site, a switchover between sites, and the manual
change of site after one is lost. Site a has the hosts 1 to 3, and site b the hosts 4 and 5."""

from __future__ import annotations

import argparse
import subprocess
import sys
import time

from tests.lab.harness.drop_in import (
    add_servers,
    are_acquainted,
    start_sentinels,
)
from tests.lab.harness.lab import MASTER, Lab, open_lab
from tests.lab.harness.machines import SENTINEL_PORT, Machine, cut_links, restore_links
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import Wrong

DOWN_AFTER_S = 2
SETTINGS = """\
durable = { "*" = 1 }
salvage = { dir = "salvage" }
[zones]
exclude = ["a", "b"]
hosts = { "10.0.0.1" = "a", "10.0.0.2" = "a", "10.0.0.3" = "a", "10.0.0.4" = "b", "10.0.0.5" = "b" }
"""


def add_options(parser: argparse.ArgumentParser) -> None:
    """It has none."""


def run(options: argparse.Namespace) -> int:
    with open_lab(options.directory) as lab:
        hosts = lab.add_machines("12345")
        site_a, site_b = hosts[:3], hosts[3:]
        _start(lab, hosts, options.servers)
        operate(hosts[0], "doctor", str(hosts[0].sentinel.conf_path))
        _confirm(lab, hosts[0], "first")

        print("The master dies, and is replaced within its site")
        hosts[0].server.kill()
        _wait_master(lab, hosts, [hosts[1]])
        hosts[0].server.spawn()
        _wait_ok(lab, hosts[0])

        for zone, site in (("b", site_b), ("a", site_a)):
            operate(hosts[0], "switchover", MASTER, "--zone", zone)
            master = _wait_master(lab, hosts, site)
            _wait_ok(lab, hosts[0])
            _confirm(lab, master, f"at-{zone}")

        _change_site(lab, site_a, site_b, master)
    print("verdict: good")
    return 0


def _change_site(lab: Lab, site_a: list[Machine], site_b: list[Machine], old: Machine) -> None:
    print("Site a is partitioned, confirms a write alone, and is powered off")
    lab.wait_until(lambda: old.server.ask("WAIT", 3, 1000) == 3, "site b has everything")
    cut_links(site_a, site_b)
    _confirm(lab, old, "only-at-a")
    for process in (child for host in site_a for child in host.children):
        process.terminate()
    time.sleep(3 * DOWN_AFTER_S)
    operate(site_b[0], "status", expect=2)
    operate(site_b[0], "rescue", MASTER, expect=1)
    operate(site_b[0], "forget", MASTER, f"{site_a[0].address}:{SENTINEL_PORT}", expect=1)
    for host in site_a:
        operate(site_b[0], "forget", MASTER, f"{host.address}:{SENTINEL_PORT}", "--fenced")
    operate(site_b[0], "rescue", MASTER, "--plan")
    operate(site_b[0], "rescue", MASTER)
    master = _wait_master(lab, site_b, site_b)
    _confirm(lab, master, "rescued")

    print("Site a comes back")
    restore_links(site_a, site_b)
    for host in site_a:
        fresh = host.sentinel.first_conf.replace(f"{MASTER} {site_a[0].address} ", f"{MASTER} {master.address} ")
        host.sentinel.conf_path.write_text(fresh)
        for process in host.children:
            process.spawn()
    _wait_master(lab, site_a + site_b, [master])
    _wait_ok(lab, site_b[0])
    operate(site_b[0], "status")
    keys = sorted(old.server.ask("KEYS", "*"))
    if keys != ["at-a", "at-b", "first", "rescued"]:
        raise Wrong(f"the old master has the keys {keys}")


def _start(lab: Lab, hosts: list[Machine], flavour: Flavour) -> None:
    lab.start(*add_servers([*hosts[:2], *hosts[3:]], flavour, "save 3600 1", "repl-diskless-sync-delay 1"))
    start_sentinels(hosts, hosts[0].address, down_after_ms=DOWN_AFTER_S * 1000, extras=SETTINGS)
    lab.wait_until(lambda: are_acquainted(hosts), "the sentinels know everybody")
    _wait_ok(lab, hosts[0])


def _command(host: Machine, *words: str) -> subprocess.CompletedProcess[str]:
    command = host.command(sys.executable, "-m", "trio_sentinel", *words)
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def operate(host: Machine, *words: str, expect: int = 0) -> None:
    """Run a command as the operator would, and show it."""
    done = _command(host, *words)
    print(f"{host.address}$ trio-sentinel {' '.join(words)}\n{done.stdout}", flush=True)
    if done.returncode != expect:
        raise Wrong(f"{words[0]} ended with {done.returncode}, not {expect}")


def _wait_ok(lab: Lab, host: Machine) -> None:
    lab.wait_until(lambda: time.sleep(1) or _command(host, "status").returncode == 0, "status says ok")


def _wait_master(lab: Lab, asked: list[Machine], among: list[Machine]) -> Machine:
    def agreed() -> Machine | None:
        named = {host.sentinel.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER)[0] for host in asked}
        return next((host for host in among if named == {host.address}), None)

    return lab.wait_until(agreed, f"the master is one of {', '.join(map(str, among))}")


def _confirm(lab: Lab, master: Machine, key: str) -> None:
    ask = master.server.ask
    lab.wait_until(lambda: ask("SET", key, 1) and ask("WAIT", 1, 1000), f"{master} confirms a write")
