"""Confirmed writes of the durable set-up next to etcd, which gives the same guarantee.

Both have three members with TLS on the same hosts, flush to the same disk, and take turns. The clients are
redis-benchmark through the relay, and h2load with gRPC to the leader. Each connection overwrites one key with 256
bytes, and waits for the reply. The rates are counted by the servers. It prints the medians of the runs, with their
range. Run it on idle cores.
"""

from __future__ import annotations

import argparse
import json
import re
import shutil
import signal
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Sequence

from tests.lab.harness.generated import RELAY_PORT, Generated, Host, Service
from tests.lab.harness.machines import SERVER_PORT
from tests.lab.harness.processes import REPOSITORY
from tests.lab.harness.waiting import Wrong, check, wait_until
from tests.lab.relay import durable
from tests.tools.figures.pages import spread, table
from trio_sentinel.provision.manifest import CERT_FILE, KEY_FILE

PROGRAMS = REPOSITORY / "build/etcd/bin"
CLIENT_PORT, PEER_PORT = 2379, 2380
CLIENTS, VALUE_BYTES, WARM_UP_S = (1, 50), 256, 1


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--seconds", type=float, default=5, help="of each load (default %(default)s)")
    durable.add_options(parser)


def prepare(options: argparse.Namespace) -> str | None:
    if not shutil.which("h2load"):
        return "h2load is not installed (Debian: apt-get install nghttp2-client)"
    if not (PROGRAMS / "etcd").exists() and shutil.which("micromamba"):
        subprocess.run(["micromamba", "create", "-yq", "-p", PROGRAMS.parent, "-c", "conda-forge", "etcd"], check=False)
    return None if (PROGRAMS / "etcd").exists() else f"This needs micromamba, or etcd and etcdctl in {PROGRAMS}"


def run(options: argparse.Namespace) -> int:
    found = defaultdict[str, list[list[float]]](list)
    for site, master, version in durable.deployments(options):
        found[f"durable{version}"].append([_relay_rate(site, master, count, options.seconds) for count in CLIENTS])
        if not version:
            leader = _change_to_etcd(site)
            found["etcd"].append([_etcd_rate(site, leader, count, options.seconds) for count in CLIENTS])
        print(f"  durable{version}: {found[f'durable{version}'][-1]}", file=sys.stderr, flush=True)
    etcd, rows = found.pop("etcd"), []
    for number, count in enumerate(CLIENTS):
        rows.append([f"{count} client{'s' * (count > 1)}", spread([one[number] for one in etcd])])
        for runs in found.values():
            ratios = [ours[number] / its[number] for ours, its in zip(runs, etcd, strict=True)]
            rows[-1] += [spread([one[number] for one in runs]), spread(ratios)]
    release = subprocess.check_output([PROGRAMS / "etcd", "--version"], text=True).split()[2]
    print(table(["writes per second", f"etcd {release}", *(one for name in found for one in (name, "ratio"))], rows))
    print("verdict: good")
    return 0


def _rate(site: Generated, words: Sequence[str], written: Callable[[], int], seconds: float) -> float:
    (client := Service(site.outside, "benchmark", words)).start()
    time.sleep(WARM_UP_S)
    before, began_s = written(), time.monotonic()
    time.sleep(seconds)
    per_second = (written() - before) / (time.monotonic() - began_s)
    client.clean_up()
    if client.exits or not per_second:
        raise Wrong(f"{words[0]} failed: {client.out_path.read_text()[-500:]}")
    return per_second


def _relay_rate(site: Generated, master: Host, clients: int, seconds: float) -> float:
    def written() -> int:
        return int(re.findall(r"cmdstat_set:calls=(\d+)", site.call(master, SERVER_PORT, "INFO", "commandstats"))[0])

    words = f"redis-benchmark -h {master.address} -p {RELAY_PORT} -t set -c {clients} -n {10**9} -d {VALUE_BYTES} -q"
    login = ["--tls", "--cacert", str(site.ca), "--user", "app", "-a", site.password("app")]
    return _rate(site, [*words.split(), *login], written, seconds)


def _change_to_etcd(site: Generated) -> Host:
    """Returns the leader's host."""
    members = ",".join(f"{host.machine.name}=https://{host.address}:{PEER_PORT}" for host in site.hosts)
    for service in (one for host in site.hosts for one in host.services.values()):
        service.end(signal.SIGKILL)
    for host in site.hosts:
        files = {"cert-file": host.etc / CERT_FILE, "key-file": host.etc / KEY_FILE}
        settings = {
            "name": host.machine.name,
            "data-dir": host.data / "etcd",
            "initial-cluster": members,
            **dict.fromkeys(("listen-client-urls", "advertise-client-urls"), f"https://{host.address}:{CLIENT_PORT}"),
            **dict.fromkeys(("listen-peer-urls", "initial-advertise-peer-urls"), f"https://{host.address}:{PEER_PORT}"),
            **{prefix + name: path for name, path in files.items() for prefix in ("", "peer-")},
            "peer-trusted-ca-file": site.ca,
        }
        words = [str(PROGRAMS / "etcd"), *(f"--{name}={value}" for name, value in settings.items())]
        Service(host.machine, "etcd", words).start()

    def leader() -> Host | None:
        found = ((host, _status(site, host)) for host in site.hosts)
        return next((host for host, status in found if status.get("leader") == status["header"]["member_id"]), None)

    return wait_until(leader, "etcd has a leader", seconds=60)


def _status(site: Generated, host: Host) -> dict:
    words = [f"--endpoints=https://{host.address}:{CLIENT_PORT}", f"--cacert={site.ca}", "-w", "json"]
    command = site.outside.command(str(PROGRAMS / "etcdctl"), *words, "endpoint", "status")
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    check(done.returncode == 0, done.stderr)
    return json.loads(done.stdout)[0]["Status"]


def _etcd_rate(site: Generated, leader: Host, clients: int, seconds: float) -> float:
    # A PutRequest in Protocol Buffers, with the frame of gRPC.
    request = b"\x0a\x03key\x12" + bytes([VALUE_BYTES & 0x7F | 0x80, VALUE_BYTES >> 7]) + b"x" * VALUE_BYTES
    (body := site.outside.directory / "put").write_bytes(len(request).to_bytes(5) + request)
    words = ["h2load", "-c", str(clients), "-n", str(10**7), "-d", str(body), "-H", "content-type: application/grpc"]
    words.append(f"https://{leader.address}:{CLIENT_PORT}/etcdserverpb.KV/Put")
    return _rate(site, words, lambda: _status(site, leader)["header"]["revision"], seconds)
