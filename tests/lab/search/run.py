"""Runs random days on real servers with the unchanged files of ``init``, until its time is up.

A day is a new deployment, and rounds of overlapping faults and operations under a random workload. A day with a finding
keeps its folder, with the logs and a schedule that --replay runs again. Real processes are not deterministic, so that
can take several tries. Exit status: 1 after a finding, 2 if no day was played, 77 if the search cannot run here.
"""

from __future__ import annotations

import argparse
import itertools
import math
import random
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from tests.lab.harness.generated import Programs
from tests.lab.harness.processes import REPOSITORY
from tests.lab.search import programs, schedule
from tests.lab.search.oracle import Finding
from tests.lab.search.schedule import SERVERS, SETUPS, Day
from tests.lab.search.summary import Outcome, summarise

UNSHARE = ("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")
ROUND_LIMIT_S = 600
NOT_PLAYED, CANNOT_RUN = 2, 77


def add_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("--minutes", type=_minutes, default=10, help="begin no day after this time (default: %(default)s)")
    add("--seed", type=int, default=random.randrange(10**7) * 1000, help="of the first day (default: a new one)")
    add("--days", type=_positive, help="play so many seeds, or each schedule so often, however long that takes")
    add("--rounds", type=_positive, default=6, help="in a day; each takes about 40 s (default: %(default)s)")
    add("--jobs", type=_positive, default=2, help="days at a time; a core is enough for two (default: %(default)s)")
    add("--setup", nargs="+", choices=SETUPS, help="play each day in these; the last two are measured, not judged")
    add("--server", choices=SERVERS, help="default: drawn for each day")
    add("--hosts", type=int, choices=(3, 5), help="default: drawn for each day")
    only = parser.add_mutually_exclusive_group().add_argument
    only("--only", nargs="+", choices=schedule.KINDS, metavar="STEP", help="one step of these kinds in each round")
    about = "one in each round, with an operator who follows status"
    only("--emergencies", dest="only", action="store_const", const=[*schedule.EMERGENCIES], help=about)
    add("--replay", nargs="+", type=_schedule, metavar="FILE", help="play these schedules instead of new days")
    add("--commit", help="run the product of this commit (default: the working tree)")
    add("--logs", type=Path, default=REPOSITORY / "build/search", help="default: build/search")
    add("--keep", action="store_true", help="also keep the logs of days without a finding")


def _positive(word: str) -> int:
    if not word.isdecimal() or int(word) < 1:
        raise argparse.ArgumentTypeError(f"{word!r} is no positive number")
    return int(word)


def _minutes(word: str) -> float:
    try:
        minutes = float(word)
    except ValueError:
        minutes = math.nan
    if not minutes > 0:
        raise argparse.ArgumentTypeError(f"{word!r} is no positive number")
    return minutes


def _schedule(word: str) -> Day:
    try:
        day = schedule.load(Path(word, "schedule.json") if Path(word).is_dir() else Path(word))
    except (OSError, ValueError, msgspec.DecodeError) as error:
        raise argparse.ArgumentTypeError(f"{word}: {error}") from None
    if any(max(step.delay_s, *step.seconds) >= _limit_s(day) for one in day.rounds for step in one.steps):
        raise argparse.ArgumentTypeError(f"{word}: a step outlasts the day's time limit of {_limit_s(day)} s")
    return day


def _limit_s(day: Day) -> int:
    return ROUND_LIMIT_S * (1 + len(day.rounds))


def run(options: argparse.Namespace) -> int:
    try:
        options.logs.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        print(f"--logs needs a folder, and cannot create {options.logs}: {error.strerror}", file=sys.stderr)
        return NOT_PLAYED
    outcomes: list[Outcome] = []
    earlier_handler = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with suppress(KeyboardInterrupt), tempfile.TemporaryDirectory(prefix="trio-sentinel-search-") as copy:
            programs.prepare_machine()
            options.commit = options.commit and programs.commit_id(options.commit)
            product = programs.product(Path(copy), options.commit)
            needed = [options.server] if options.server else {day.server for day in options.replay or ()} or SERVERS
            by_server = {server: Programs(programs.server_program(server), product) for server in needed}
            outcomes.extend(_search(options, by_server))
    except programs.Missing as missing:
        print(f"The search cannot run: {missing}", file=sys.stderr)
        return CANNOT_RUN
    finally:
        signal.signal(signal.SIGTERM, earlier_handler)
    if not outcomes:
        print("The search has ended before it finished a day, so it has no result.", file=sys.stderr)
        return NOT_PLAYED
    bad = sum(bool(one.findings) for one in outcomes)
    print(f"\n{summarise(outcomes)}\n\n{bad} of {len(outcomes)} days had a finding.")
    return int(bad > 0)


def _days(options: argparse.Namespace) -> Iterator[Day]:
    end_s = time.monotonic() + 60 * options.minutes
    if options.replay:
        days = iter(options.replay * (options.days or 1))
    else:
        seeds = itertools.islice(itertools.count(options.seed), options.days)
        in_time = itertools.takewhile(lambda _: options.days or time.monotonic() < end_s, seeds)
        days = (schedule.draw(seed, options.rounds, hosts=options.hosts) for seed in in_time)
        days = (schedule.with_only(day, options.only) if options.only else day for day in days)
    for day in days:
        setups = options.setup or [day.setup]
        has_checks = not {"stock", "drop-in"} & {*setups}  # which HAProxy needs from the sentinels
        for setup in setups:
            yield replace(day, setup=setup, server=options.server or day.server, haproxy=day.haproxy and has_checks)


def _search(options: argparse.Namespace, by_server: dict[str, Programs]) -> Iterator[Outcome]:
    """Ctrl-C or SIGTERM ends the days that are running, without a result."""
    days, began_s, running = _days(options), time.monotonic(), dict[Future[Outcome], Path]()
    processes: list[subprocess.Popen[bytes]] = []
    print(f"The logs are in {options.logs}. Each day takes a few minutes.", flush=True)
    with ThreadPoolExecutor(options.jobs) as pool:
        with suppress(KeyboardInterrupt):
            while True:
                for day in itertools.islice(days, options.jobs - len(running)):
                    folder = _new_folder(options.logs.resolve(), day)
                    processes.append(_start(folder, by_server[day.server]))
                    running[pool.submit(_outcome, processes[-1], day, folder)] = folder
                if not running:
                    break
                for task in wait(running, return_when=FIRST_COMPLETED).done:
                    outcome, folder = task.result(), running.pop(task)
                    _report(outcome, folder, time.monotonic() - began_s, options.commit)
                    if not (outcome.findings or outcome.excuses or options.keep):
                        shutil.rmtree(folder)
                    yield outcome
        for process in processes:
            process.kill()


def _new_folder(logs: Path, day: Day) -> Path:
    names = itertools.chain([day.name], (f"{day.name}.{number}" for number in itertools.count(2)))
    (folder := next(logs / name for name in names if not (logs / name).exists())).mkdir(parents=True)
    schedule.save(day, folder / "schedule.json")
    return folder


def _start(folder: Path, its: Programs) -> subprocess.Popen[bytes]:
    words = [*UNSHARE, sys.executable, "-m", "tests.lab.search.day", folder, its.server, *its.product]
    with (folder / "errors.txt").open("w") as errors:
        return subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *words], cwd=REPOSITORY, stderr=errors)


def _outcome(process: subprocess.Popen[bytes], day: Day, folder: Path) -> Outcome:
    try:
        process.wait(_limit_s(day))
        return msgspec.json.decode((folder / "outcome.json").read_bytes(), type=Outcome)
    except subprocess.TimeoutExpired, FileNotFoundError:
        process.kill()
        errors = (folder / "errors.txt").read_text()[-1500:]
        return Outcome(day=day, findings=[Finding("search-failed", errors or "the day did not end")])


def _report(outcome: Outcome, folder: Path, after_s: float, commit: str | None) -> None:
    played = f"{outcome.totals.get('rounds', 0)} rounds, {sum(outcome.steps.values())} steps"
    lines = [f"{after_s / 60:5.1f} min  {folder.name}: {played}, {'WRONG' if outcome.findings else 'ok'}"]
    lines += [f"{one.kind}: {one.text}" for one in outcome.findings]
    lines += [f"excused: {one}" for one in outcome.excuses]
    again = shlex.join(["--replay", str(folder), *(["--commit", commit] if commit else [])])
    lines += [f"again: make search ARGS={shlex.quote(again)}"] * bool(outcome.findings)
    print("\n".join(lines).replace("\n", "\n           "), flush=True)
