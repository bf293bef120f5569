"""Installs the Helm chart in a Kubernetes on this machine, and operates or breaks it while clients write.

It needs root, micromamba, apt, nft, and cgroups of version 1; README.md has more.
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median
from typing import Any

from tests.lab.cluster.cases import CASES, LARGE
from tests.lab.cluster.cluster import Cluster, Unavailable, open_cluster
from tests.lab.cluster.events import CLUSTER_WIDE, EVENTS
from tests.lab.cluster.images import (
    BEFORE_DISCOVERY,
    BEFORE_PROVENANCE,
    LAST_RELEASE,
    make_first_release,
    make_runtime_of,
)

SETUPS = ("available", "durable")
USUAL = ("delete-master", "kill-server")
COMPARED = ("delete-master", "kill-container", "partition", "update-servers")
MAX_JOBS = 2 * (os.cpu_count() or 1)
"""A release requests 0.45 cores. Pods that do not fit on the node stay pending."""
Result = dict[str, Any]


def add_options(parser: argparse.ArgumentParser) -> None:
    steps = {**{name: event.happen for name, event in EVENTS.items()}, **CASES}
    parser.epilog = "\n".join(f"{name}\n    {step.__doc__}" for name, step in steps.items())

    def name(word: str) -> str:
        if word not in (*steps, "cases", "events", "compare", "none"):
            raise ValueError(word)
        return word

    parser.add_argument(
        "names", nargs="*", type=name, default=USUAL, metavar="NAME", help="below; cases; events; compare; none"
    )
    parser.add_argument("--times", type=int, default=1, help="how often each of them runs (default: 1)")
    parser.add_argument("--setup", choices=(*SETUPS, "both"), default="durable", help="(default: durable)")
    parser.add_argument(
        "--jobs", type=int, default=1, help=f"how many releases run at the same time (default: 1, at most {MAX_JOBS})"
    )
    parser.add_argument("--dir", default="/tmp/trio-sentinel-cluster", help="where packages and the cluster are kept")
    parser.add_argument("--keep", action="store_true", help="leave the cluster running; node/down.sh ends it")
    parser.add_argument("--nodes", type=int, choices=(1, 2), default=1, help="'drain' needs 2 (default: 1)")
    parser.add_argument("--set", metavar="VALUES", default="", help="values of the chart, as for helm")
    parser.add_argument("--cache", action="store_true", help="DNS returns the old address of a pod for up to 30 s")


def run(given: argparse.Namespace) -> int:
    """Returns 1 if anything was wrong."""
    groups = {"cases": list(CASES), "events": [name for name in EVENTS if name != "drain" or given.nodes > 1]}
    names = [name for word in given.names for name in groups.get(word, [word])]
    setups = SETUPS if given.setup == "both" else (given.setup,)
    options, place = ("--times", str(given.times), "--set", given.set), Path(given.dir)
    results: list[Result] = []
    try:
        with open_cluster(place, nodes=given.nodes, keep=given.keep, cache=given.cache) as cluster:
            if "upgrade-from-first-release" in names:
                cluster.load(make_first_release(place))
            if "upgrade-from-last-release" in names:
                cluster.load(make_runtime_of(place, LAST_RELEASE))
            if "enable-discovery" in names:
                cluster.load(make_runtime_of(place, BEFORE_DISCOVERY))
            if "upgrade-without-provenance" in names:
                cluster.load(make_runtime_of(place, BEFORE_PROVENANCE))
            results += _play(cluster, names, setups, options, min(given.jobs, MAX_JOBS))
            if given.times > 1:
                measured = [one for one in results if one["name"] in EVENTS]
                _print_medians({f"{setup}, ": [one for one in measured if one["setup"] == setup] for setup in setups})
            if "compare" in names:
                for setup in setups:
                    results += _compare(cluster, (*options, "--setup", setup))
    except Unavailable as why:
        print(f"left out: {why}")
    return int(any(one["is_wrong"] for one in results))


def _play(
    cluster: Cluster, names: list[str], setups: tuple[str, ...], options: tuple[str, ...], jobs: int
) -> list[Result]:
    """In each set-up, the events share one release, and each case has its own."""

    def play(words: list[str], setup: str) -> list[Result]:
        return _shown(cluster.play(*words, *options, "--setup", setup), f"{setup}: ")

    def play_together(releases: list[list[str]], count: int) -> list[Result]:
        with ThreadPoolExecutor(count) as pool:
            plays = [pool.submit(play, words, setup) for words in releases if words for setup in setups]
            try:
                return [found for one in plays for found in one.result()]
            finally:
                pool.shutdown(cancel_futures=True)

    events = [name for name in names if name in EVENTS]
    alone = [name for name in events if name in CLUSTER_WIDE and jobs > 1]
    cases = [[name] for name in names if name in CASES and name not in LARGE]
    return [
        *play_together([[name for name in events if name not in alone], *cases], jobs),
        *play_together([[name] for name in names if name in LARGE], min(jobs, MAX_JOBS // 2)),
        *play_together([alone], 1),
    ]


def _compare(cluster: Cluster, options: tuple[str, ...]) -> list[Result]:
    """Both designs run at the same time, each in its own namespace. Returns our results."""
    with ThreadPoolExecutor() as pool:
        stock = pool.submit(_shown, cluster.play(*COMPARED, *options, "--stock"), "stock: ")
        ours = _shown(cluster.play(*COMPARED, *options))
    _print_medians({"this chart, ": ours, "stock design, ": stock.result()})
    return ours


def _shown(results: Iterable[Result], prefix: str = "") -> list[Result]:
    kept = []
    for found in results:
        kept.append(found)
        verdict = f"WRONG (logs in {found['logs']})" if found["is_wrong"] else "ok"
        title = f"{prefix}{found['name']} {found.get('step', '')}".strip()
        lines = [f"{title}: {verdict} after {found['took_s']:.0f} s", found.get("error")]
        for way, one in found.get("clients", {}).items():
            lost = f"{one['lost']} of {one['acknowledged']} lost, {one['confirmed_lost']} confirmed"
            longest_s = max((gap_s for _, gap_s in one["gaps"]), default=0)  # on a busy machine, short gaps add up
            down = f"{one['s']:6.2f} s without writes, at most {longest_s:.2f} s at a time"
            lines.append(f"{way:9} {down}; {lost}  {one['last_error']}".rstrip())
        if "masters" in found:
            lines.append(f"{' -> '.join(found['masters'])}; two masters for {found['two_masters_s']:.1f} s")
        print("\n  ".join(filter(None, lines)), flush=True)
    return kept


def _print_medians(sides: dict[str, list[Result]]) -> None:
    rows: dict[tuple[str, str], list[tuple[float, ...]]] = {}
    for side, results in sides.items():
        for found in results:
            for way, one in found.get("clients", {}).items():
                figures = (one["s"], one["lost"], one["confirmed_lost"], found["two_masters_s"])
                rows.setdefault((found["name"], side + way), []).append(figures)
    if rows:
        print("\n| event | client | runs | without writes | writes lost | confirmed ones, in all | two masters |")
        print("|---" * 7 + "|")
    for (name, way), runs in sorted(rows.items()):
        down_s, lost, confirmed, two_s = zip(*runs, strict=True)
        figures = f"{median(down_s):.2f} s | {median(lost):g} | {sum(confirmed)} | {median(two_s):.1f} s"
        print(f"| {name} | {way} | {len(runs)} | {figures} |")
