"""Installs the Helm chart in a Kubernetes on this machine, and lets things happen to it.

It needs root, micromamba, apt, nft, and cgroups of version 1; README.md has more.
"""

from __future__ import annotations

import argparse
import time
from pathlib import Path
from statistics import median
from typing import Any

from tests.lab.cluster.cluster import Cluster, Unavailable, open_cluster
from tests.lab.cluster.events import EVENTS

USUAL = ("delete-master", "kill-server")
FIRST_WRITE_S = 120
WAYS = ("service", "sentinels")


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("events", nargs="*", default=USUAL, metavar="EVENT", help=f"{', '.join(EVENTS)}, or none")
    parser.add_argument("--times", type=int, default=1, help="how often each of them happens (default: 1)")
    parser.add_argument("--dir", default="/tmp/trio-sentinel-cluster", help="where packages and the cluster are kept")
    parser.add_argument("--keep", action="store_true", help="let the cluster run; node/down.sh ends it")
    parser.add_argument("--nodes", type=int, choices=(1, 2), default=1, help="'drain' needs 2 (default: 1)")
    parser.add_argument("--set", metavar="VALUES", default="", help="values of the chart, as for helm")
    parser.add_argument("--cache", action="store_true", help="names of pods lead to old addresses for up to 30 s")


def run(given: argparse.Namespace) -> int:
    """Returns 1 if a write was lost, or if two masters took writes."""
    try:
        with open_cluster(Path(given.dir), nodes=given.nodes, keep=given.keep, cache=given.cache) as cluster:
            return _measure(cluster, [name for name in given.events if name != "none"], given.times, given.set)
    except Unavailable as why:
        print(f"left out: {why}")
        return 0


def _measure(cluster: Cluster, names: list[str], times: int, values: str) -> int:
    began_s = time.monotonic()
    cluster.install("--set", values)
    first_write_s = time.monotonic() - began_s
    print(f"{first_write_s:.0f} s from the installation to the first write", flush=True)
    bad = first_write_s > FIRST_WRITE_S
    for name in names:
        outages: dict[str, list[float]] = {way: [] for way in WAYS}
        for found in cluster.happen(name, times):
            print(_told(found), flush=True)
            bad |= bool(found["service"]["lost"] or found["sentinels"]["lost"] or found["two_masters_s"])
            for way in WAYS:
                outages[way].append(found[way]["s"])
        if times > 1:
            print(f"{name:18} median: " + "; ".join(f"{way} {median(outages[way]):.2f} s" for way in WAYS), flush=True)
    return int(bad)


def _told(found: dict[str, Any]) -> str:
    ways = [
        f"{way} {found[way]['s']:6.2f} s in {len(found[way]['outages'])}, {found[way]['lost']} lost" for way in WAYS
    ]
    masters = " > ".join(name.removeprefix("shop-") for name in found["masters"])
    return f"{found['event']:18} {'; '.join(ways)}; {masters}; two masters {found['two_masters_s']:.1f} s"
