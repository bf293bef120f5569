"""The figures of a deployment left alone, and under attack, as a table."""

from __future__ import annotations

import argparse
import sys

from attrs import fields

from tests.lab.hostile.under_attack import Figures, measure_under_attack
from tests.tools.bench.harness import sides


def run(options: argparse.Namespace) -> int:
    """Measure and print. Fails when a promise is broken, never because something was slow."""
    for side in sides((), options.without):
        found: dict[int, list[Figures]] = {0: [], options.connections: []}
        for connections in [0, options.connections] * options.samples:
            print(f"  {side.name}, {connections} hostile connections ...", file=sys.stderr, flush=True)
            found[connections].append(measure_under_attack(side, connections, options.seconds))
        print(f"\n| {side.name} | left alone | under attack |\n|---|---|---|")
        for field in fields(Figures):
            cells = [" / ".join(f"{getattr(one, field.name):.4g}" for one in ones) for ones in found.values()]
            print(f"| {field.name} | {cells[0]} | {cells[1]} |", flush=True)
    return 0


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--connections", type=int, default=500, help="hostile connections in all (default %(default)s)")
    parser.add_argument("--seconds", type=float, default=20.0, help="length of the attack before the master dies")
    parser.add_argument("--samples", type=int, default=1, help="so many of each")
    parser.add_argument("--without", nargs="*", default=["valkey", "redis7"], help="leave out (default: stock)")
