"""``make figures``: measure everything in docs/performance.md, and write its tables and those in the README.

Run it as root on idle cores, which takes about five hours on two. It needs the same programs as the labs ``haproxy``,
``libraries``, ``etcd`` and ``cluster``.
"""

from __future__ import annotations

import argparse
import signal
import subprocess
import sys
import time
import traceback
from collections.abc import Callable
from functools import partial

from tests.lab.balancers import run as balancers
from tests.lab.harness.machines import hosts_missing
from tests.tools.bench.harness import compile_all
from tests.tools.figures import benchmarks, pages, programs, readme


def sections(seed: int) -> dict[str, Callable[[], str]]:
    """What measures each block."""
    return {
        "size": programs.size,
        "failover": partial(benchmarks.compare, benchmarks.FAILOVER),
        "history": partial(programs.history, seed),
        "default-mode": partial(programs.default_mode, seed),
        "init": partial(programs.recommended, seed),
        "on-call": partial(programs.on_call, seed),
        "paired-days": partial(programs.paired_days, seed),
        "durable-days": partial(programs.durable_days, seed),
        "relay": programs.relay,
        "relay-speed": programs.relay_speed,
        "reconnects": programs.reconnects,
        "etcd": programs.etcd,
        "flushing": programs.flushing,
        "libraries": programs.libraries,
        "load-balancers": programs.load_balancers,
        "kubernetes": programs.kubernetes,
        "clients": benchmarks.python_clients,
        "resources": benchmarks.resources,
        "cpu-limits": partial(benchmarks.compare, benchmarks.CPU_LIMITS),
        "throughput": partial(benchmarks.compare, benchmarks.THROUGHPUT),
        "scaling": benchmarks.scaling,
        "work": benchmarks.instructions,
    }


def main() -> int:
    """Write each table when it is done. 1 if one could not be measured; it then stays as it was."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.figures", description=__doc__)
    parser.add_argument("--only", nargs="+", choices=sections(0), metavar="TABLE", help=", ".join(sections(0)))
    parser.add_argument("--seed", type=int, default=int(time.time()), help="the first one (default: a new one)")
    given = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # leaves the blocks, which end all processes
    if (missing := hosts_missing()) is not None:
        sys.exit(f"several hosts are needed, but {missing}")
    names = given.only or sections(given.seed)
    if "load-balancers" in names and (missing := balancers.missing()) is not None:  # now, and not after two hours
        sys.exit(missing)
    compile_all()
    commit = subprocess.check_output(["git", "rev-parse", "--short=8", "HEAD"], text=True).strip()
    failed = []
    for name in names:
        began_s = time.monotonic()
        try:
            text = sections(given.seed)[name]()
        except Exception:
            traceback.print_exc()
            failed.append(name)
            continue
        text += f"\n\n<!-- measured at {commit}, in {time.monotonic() - began_s:.0f} s -->"
        pages.PERFORMANCE.write_text(page := pages.with_block(pages.PERFORMANCE.read_text(), name, text))
        pages.README.write_text(readme.with_figures(pages.README.read_text(), page))
        print(f"{name}\n\n{text}\n", flush=True)
    if failed:
        print(f"not measured: {', '.join(failed)}")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
