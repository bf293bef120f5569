"""Runs inside the cluster's namespaces: plays cases or events, and prints a line of JSON for each result."""

from __future__ import annotations

import argparse
import json
import sys
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[3]))

from tests.lab.cluster.cases import CASES
from tests.lab.cluster.events import measure
from tests.lab.cluster.release import Release, remove_released_volumes, wait_until
from tests.lab.cluster.stock import StockRelease
from tests.lab.harness.waiting import Wrong


@contextmanager
def _fresh(kind: type[Release], setup: str, values: str) -> Iterator[Release]:
    remove_released_volumes()
    shop = kind(f"lab-{uuid.uuid4().hex[:6]}", setup, values)
    shop.prepare()
    try:
        yield shop
    finally:
        shop.remove()


def _play(shop: Release, name: str, steps: Callable[[], None]) -> None:
    began_s = time.monotonic()
    try:
        steps()
    except (Wrong, OSError) as error:
        shop.results.append({"is_wrong": True, "error": str(error)})
    logs = str(shop.save_logs()) if any(one["is_wrong"] for one in shop.results) else ""
    for found in shop.results or [{"is_wrong": False}]:
        about = {"name": name, "setup": shop.setup, "logs": logs, "took_s": time.monotonic() - began_s}
        print(json.dumps(about | found), flush=True)
    shop.results.clear()


def _uninstall(shop: Release) -> None:
    shop.helm("uninstall", "shop")
    kinds = "all,endpointslices,configmaps,roles"
    wait_until(lambda: "shop" not in shop.kubectl("get", kinds, "--output", "name"), "nothing is left")


def main() -> None:
    """Events share one release, and take turns so that Kubernetes does not delay the restart of one container."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="+")
    parser.add_argument("--times", type=int, default=1)
    parser.add_argument("--setup", default="")
    parser.add_argument("--set", default="")
    parser.add_argument("--stock", action="store_true")
    given = parser.parse_args()
    if events := [name for name in given.names if name not in CASES]:
        with _fresh(StockRelease if given.stock else Release, given.setup, given.set) as shop:
            _play(shop, "install", shop.install)
            for name in events * given.times:
                _play(shop, name, lambda name=name: measure(shop, name))
            if not given.stock:
                _play(shop, "uninstall", lambda: _uninstall(shop))
    for name in [name for name in given.names if name in CASES] * given.times:
        with _fresh(Release, given.setup, given.set) as shop:
            _play(shop, name, lambda name=name, shop=shop: CASES[name](shop))


if __name__ == "__main__":
    main()
