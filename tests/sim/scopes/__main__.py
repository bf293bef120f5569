"""``python -m tests.sim.scopes``: search the situations of `SITUATIONS`, by default with up to two fates among all
steps.

The exit status is 1 when something went wrong. With two fates that takes minutes for each situation.
"""

from __future__ import annotations

import argparse
import multiprocessing
import sys

from tests.sim.scopes.search import SITUATIONS, Findings, search

PARTS = 64
"""Small parts, so that all processes end at nearly the same time."""


def main() -> int:
    """Do what the command line says; returns the exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.sim.scopes", description=__doc__)
    parser.add_argument("situations", nargs="*", metavar="SITUATION", help=f"some of: {', '.join(SITUATIONS)}")
    parser.add_argument("--most", type=int, default=2, help="so many steps are late, lost or the last ones (2)")
    parser.add_argument("--steps", type=int, help="among so many of the first steps (all)")
    parser.add_argument("--jobs", type=int, default=multiprocessing.cpu_count(), help="processes")
    options = parser.parse_args()
    if unknown := set(options.situations) - SITUATIONS.keys():
        parser.error(f"no such situation: {', '.join(sorted(unknown))}")
    found = False
    with multiprocessing.Pool(options.jobs) as pool:
        for situation in options.situations or SITUATIONS:
            tasks = [(situation, options.most, options.steps, part) for part in range(PARTS)]
            findings = Findings()
            for one in pool.imap_unordered(_search, tasks):
                findings.join(one)
            print(text(situation, findings), flush=True)
            found = found or bool(findings.wrong)
    return 1 if found else 0


def _search(task: tuple[str, int, int | None, int]) -> Findings:
    situation, most, count, part = task
    return search(situation, most, count=count, part=part, parts=PARTS)


def text(situation: str, findings: Findings) -> str:
    """The result of one situation, with an example of each kind."""
    longest = f"the slowest good one took {findings.longest_ms} ms"
    lines = [f"{situation}: {findings.wrong.total()} of {findings.trials} trials went wrong; {longest}"]
    for wrong, count in findings.wrong.most_common():
        lines.append(f"  {count} times: {wrong}\n    for example after: {findings.examples[wrong].text}")
    return "\n".join(lines)


if __name__ == "__main__":
    sys.exit(main())
