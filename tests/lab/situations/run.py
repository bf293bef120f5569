"""What operators read on each of three hosts while something is wrong.

Ends with status 1 if `trio-sentinel status` says different things on different hosts, or not what the table
(`table.py`) has. All that the commands said is kept for reading.
"""

from __future__ import annotations

import argparse
import re
import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.lab.harness.processes import NO_ANSWER
from tests.lab.harness.waiting import Wrong
from tests.lab.situations.scene import Page, Scene, open_scene
from tests.lab.situations.table import TABLE, Situation

CALM_S = 3.0
"""What is right must be said again after this time."""


def run(options: argparse.Namespace) -> int:
    """Try the situations that are wanted; 1 if something is wrong."""
    options.pages.mkdir(parents=True, exist_ok=True)
    wanted = [one for one in TABLE if not options.names or one.name in options.names]
    wrong = 0
    for one in wanted:
        try:
            with open_scene(options.directory / one.name, options.servers) as scene:
                one.make(scene)
                found = _settle(scene, one, options.limit)
                (options.pages / f"{one.name}.txt").write_text(_all_pages(scene, one))
        except (*NO_ANSWER, Wrong) as error:
            found = [f"It could not be made: {error!r}"]
        wrong += bool(found)
        print(f"{'WRONG' if found else 'right'}  {one.name}: {one.what}", *found, sep="\n         ", flush=True)
    print(f"{len(wanted)} situations, {wrong} wrong. What was read is in {options.pages}")
    return int(wrong > 0)


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.epilog = "\n".join(f"  {one.name:36}{one.what}" for one in TABLE)
    parser.add_argument("names", nargs="*", type=_known, metavar="NAME", help="only these (default: all)")
    parser.add_argument("--pages", type=Path, default=Path("build/situations"), help="the folder (default %(default)s)")
    parser.add_argument("--limit", type=float, default=45.0, help="seconds until all hosts must be right (%(default)s)")


def _known(name: str) -> str:
    if name not in {one.name for one in TABLE}:
        raise argparse.ArgumentTypeError(f"there is no situation {name}")
    return name


def _settle(scene: Scene, one: Situation, limit_s: float) -> list[str]:
    """What is still wrong when all should be settled; nothing as soon as all is right, and stays so."""
    end = time.monotonic() + limit_s
    while True:
        found = judge(one, _ask(scene, one))
        if not found:
            time.sleep(CALM_S)
            found = judge(one, _ask(scene, one))
        if not found or time.monotonic() > end:
            return found
        time.sleep(1.0)


def _ask(scene: Scene, one: Situation) -> dict[str, Page]:
    names = [name for name in scene.machines if name not in one.off]
    with ThreadPoolExecutor() as threads:
        return dict(zip(names, threads.map(lambda name: scene.ask(name, "status"), names), strict=True))


def judge(one: Situation, pages: Mapping[str, Page]) -> list[str]:
    """What is wrong with the pages that were read on the hosts."""
    found = []
    for name, page in pages.items():
        if name in one.apart:
            wanted: tuple[str, ...] = (one.apart[name],)
        else:
            wanted = one.says
            if not re.fullmatch(rf"\S+  \S+  {re.escape(one.state)}( for .*|, .*write.*)?", page.heading):
                found.append(f"{name} says {page.heading!r}, not {one.state!r}")
        found += [f"{name} does not say {text!r}" for text in wanted if text not in page.words]
    verdicts = {_verdict(page) for name, page in pages.items() if name not in one.apart}
    if len(verdicts) > 1:
        found.append(f"the hosts disagree: {verdicts}")
    return found


def _verdict(page: Page) -> tuple[str, int]:
    """What must be the same on each host: the first line without times, and the exit status."""
    return page.heading.partition(" for ")[0], page.status


def _all_pages(scene: Scene, one: Situation) -> str:
    """What the commands say, and the ends of the logs."""
    parts = []
    hosts = [name for name in scene.machines if name not in one.off]
    for command in ("status",), ("explain", "mymaster"), ("history",), ("doctor",):
        for name in hosts if command == ("status",) else hosts[-1:]:
            words = (*command, str(scene[name].directory / "sentinel.conf")) if command == ("doctor",) else command
            page = scene.ask(name, *words)
            parts.append(f"##### {name}: {' '.join(command)}, exit status {page.status}\n\n{page.text}")
    for name in scene.machines:
        log = (scene[name].directory / "sentinel.log").read_text(errors="replace").splitlines()
        parts.append(f"##### {name}: the end of its log\n\n" + "\n".join(log[-25:]))
    return "\n\n".join(parts) + "\n"
