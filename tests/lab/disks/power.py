"""Power failures of one, two or all hosts in the durable set-up of ``init``, while clients write through the relay.

Each round has a new deployment. A failed host's files are cut at their last fsync. Hosts return in any order,
some over 10 s late. The seed decides the phase and the number of hosts: 32 consecutive ones have all combinations. A
round that misses its phase is judged too, and then repeated.

Bad: an acknowledged write is lost, a read is stale, the deployment does not recover without an operator, a loss report
is false, or a phase is missed three times. The files of such rounds are kept.
"""

from __future__ import annotations

import argparse
import json
import shutil
import ssl
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from datetime import datetime
from functools import partial
from pathlib import Path
from random import Random

from attrs import Factory, define

from tests.lab.disks import phases
from tests.lab.disks.disk import Disk, build_shim, compiler_missing
from tests.lab.disks.phases import PHASES, Scene
from tests.lab.harness.generated import Generated, open_generated
from tests.lab.harness.machines import SERVER_PORT
from tests.lab.harness.processes import REPOSITORY
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import NotYet, Wrong, wait_until
from tests.lab.history.reports import Report
from tests.lab.relay.run import Route, Writers
from tests.lab.size.site import DURABLE, Site
from tests.tools.figures.pages import table

KEY, ATTEMPTS, RECOVERY_S = "written", 3, 120
LATE_S, LATEST_S = 11, 30
VICTIMS = (3, 2, 3, 1)
KEYS, KEY_DELAY_US = 50, 20_000
"""A snapshot takes a second, and hardly any CPU time."""
WRITE_BYTES, IDLE_BYTES_PER_S = 300, 1000
"""More than a write with its barrier, and than the hellos, PINGs and markers, add to the replication stream."""
HEAD = ("the power fails", "on 1, 2, 3 hosts", "missed the phase", "a host over 10 s late", "acknowledged writes")
HEAD += ("of those, lost", "no recovery", "false loss reports")


@define
class Round:
    seed: int
    hosts: int = 0
    is_hit: bool = False
    is_late: bool = False
    has_recovered: bool = False
    acknowledged: int = 0
    lost: int = 0
    false_reports: int = 0
    verdicts: list[str] = Factory(list)
    wrong: list[str] = Factory(list)

    @property
    def phase(self) -> phases.Phase:
        return list(PHASES)[self.seed % len(PHASES)]


def add_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("--seed", type=int, default=int(time.time()), help="of the first round (default: a new one)")
    add("--rounds", type=int, default=32, help="each takes about a minute (default %(default)s)")
    add("--jobs", type=int, default=1, help="rounds at a time; a core is enough for two")
    add("--appendfsync", choices=("always", "everysec"), help="default: that of init")
    add("--logs", type=Path, default=REPOSITORY / "build/power", help="default: build/power")
    parser.set_defaults(servers=Flavour.REDIS70)


def prepare(options: argparse.Namespace) -> str | None:
    return compiler_missing()


def run(options: argparse.Namespace) -> int:
    play = partial(_until_hit, options, build_shim(options.directory))
    with ProcessPoolExecutor(options.jobs) as pool:  # each process has machines of its own
        rounds = [one for some in pool.map(play, range(options.seed, options.seed + options.rounds)) for one in some]
    groups = {text: [one for one in rounds if one.phase is phase] for phase, text in PHASES.items()} | {"all": rounds}
    print(table(HEAD, ((text, *_cells(some)) for text, some in groups.items() if some)))
    verdicts = Counter(verdict for one in rounds for verdict in one.verdicts)
    print("loss reports, as verdict/confirmed:", *(f"{count} {name};" for name, count in verdicts.most_common()))
    wrong = [f"WRONG: seed {one.seed}: {text}" for one in rounds for text in one.wrong]
    print(*wrong, f"verdict: bad; the logs are in {options.logs}" if wrong else "verdict: good", sep="\n")
    return int(bool(wrong))


def _cells(rounds: Sequence[Round]) -> Iterator[str]:
    yield ", ".join(str(sum(one.is_hit and one.hosts == count for one in rounds)) for count in (1, 2, 3))
    rows = ((not r.is_hit, r.is_late, r.acknowledged, r.lost, not r.has_recovered, r.false_reports) for r in rounds)
    yield from (f"{sum(column):,}" for column in zip(*rows, strict=True))


def _until_hit(options: argparse.Namespace, shim: Path, seed: int) -> list[Round]:
    rounds: list[Round] = []
    while not any(one.is_hit or one.wrong for one in rounds):
        rounds.append(result := Round(seed))
        (directory := options.directory / str(seed)).mkdir()
        began_s = time.monotonic()
        with open_generated(directory, options.servers, _settings(options, result)) as deployment:
            try:
                _play(_start(deployment, shim, Random(seed)), result)
            except (Wrong, NotYet, OSError) as error:
                result.wrong.append(str(error).strip())
                (directory / "status.txt").write_text(deployment.operate("status").stdout)
        if len(rounds) == ATTEMPTS and not result.is_hit:
            result.wrong.append("every attempt missed the phase")
        if result.wrong:
            shutil.rmtree(kept := options.logs / str(seed), ignore_errors=True)
            shutil.copytree(directory, kept, ignore=shutil.ignore_patterns("*.sock", "*.whl"))
        shutil.rmtree(directory)
        print(f"  {result.phase.__name__}, {time.monotonic() - began_s:.0f} s: {result}", flush=True)
    return rounds


def _settings(options: argparse.Namespace, result: Round) -> str:
    lines = [f"rdb-key-save-delay {KEY_DELAY_US}"]
    if options.servers.is_valkey and result.phase in (phases.resynchronised, phases.orphaned):
        lines.append("repl-diskless-load swapdb")  # or the snapshot becomes the base of its file, without a rewrite
    choice = f'appendfsync = "{options.appendfsync}"' if options.appendfsync else ""
    return f'setup = "durable"\nserver_config = {json.dumps(lines)}\n{choice}'


def _start(deployment: Generated, shim: Path, rng: Random) -> Scene:
    def note(text: str) -> None:
        with deployment.folder.with_name("timeline.txt").open("a") as file:
            print(f"{datetime.now().astimezone():%T.%f} {text}", file=file)

    disks = {host: Disk(host.machine.directory / "var", shim, can_lose_power=True) for host in deployment.hosts}
    for host, disk in disks.items():
        disk.slow_down(fsync_ms := rng.choice((2, 5, 20)))
        note(f"an fsync takes {fsync_ms} ms on {host}")
        del host.services["haproxy"]
        for service in host.services.values():
            service.environment |= disk.environment
        host.boot()
    site = Site(deployment, DURABLE, ssl.create_default_context(cafile=deployment.ca))
    site.wait_settled(RECOVERY_S)
    master = deployment.wait_healthy()
    site.ask(master, SERVER_PORT, "MSET", *range(2 * KEYS), user="app")
    writers = Writers(Route(deployment, asks_sentinels=True), KEY, clients=3, pause_s=0.02)
    return Scene(site, disks, master, rng.sample(deployment.others(master), 2), writers, rng, note)


def _play(scene: Scene, result: Round) -> None:
    writers, deployment, began_s = scene.writers, scene.site.deployment, time.monotonic()
    try:
        writers.wait_writing()
        _fail_and_return(scene, result)
        scene.site.wait_settled(RECOVERY_S)
        writers.wait_writing(10)
        master, result.has_recovered = deployment.wait_healthy(), True
    finally:
        writers.stop()
    present = set(map(int, scene.site.ask(master, SERVER_PORT, "SMEMBERS", KEY, user="app")))
    lost, unanswered = writers.acknowledged.keys() - present, writers.unanswered - present
    scene.note(f"{master} lacks the acknowledged writes {sorted(lost)}, and the unanswered ones {sorted(unanswered)}")
    history = deployment.operate("history", "--json", "--limit", "1000").stdout
    deployment.folder.with_name("history.json").write_text(history)
    reports = json.loads(history)["data_losses"]
    false = false_reports(reports, len(lost), len(unanswered), time.monotonic() - began_s)
    result.acknowledged, result.lost, result.false_reports = len(writers.acknowledged), len(lost), len(false)
    result.verdicts = [f"{one['verdict']}/{one['confirmed']}" for one in reports]
    result.wrong += [f"{len(lost)} acknowledged writes are lost"] if lost else []
    result.wrong += {"a stale read"} & set(writers.errors)
    result.wrong += [f"a false loss report on {one['server']}: {one['summary']}" for one in false]


def _fail_and_return(scene: Scene, result: Round) -> None:
    rng, count = scene.rng, VICTIMS[sum(divmod(result.seed, len(PHASES))) % len(VICTIMS)]
    holds = result.phase(scene)
    running = [host for host in scene.site.hosts if host not in scene.off]
    result.is_hit = scene.cut_power(rng.sample(running, max(1, count - len(scene.off))), holds)
    result.hosts = len(scene.off)
    scene.release()
    late = rng.choice((None, result.hosts - 1, rng.randrange(result.hosts)))
    result.is_late = late is not None
    for number, host in enumerate(rng.sample(scene.off, result.hosts)):
        time.sleep(rng.uniform(0, 2))
        if number == late:
            _stay_away(scene.writers)
        scene.note(f"{host} boots")
        host.boot()


def _stay_away(writers: Writers) -> None:
    """Until the others accept writes without this host, or have had ample time to start and to give up on it."""
    time.sleep(LATE_S)
    count = len(writers.acknowledged)
    with suppress(Wrong):
        wait_until(lambda: len(writers.acknowledged) > count, "writes resume", seconds=LATEST_S - LATE_S)


def false_reports(reports: Sequence[Report], lost: int, unanswered: int, seconds: float) -> list[Report]:
    """Those that deny that acknowledged writes were `lost`, or claim more than those and the missing `unanswered` ones.
    A report covers one server, so a denial is false only if no other report admits the loss."""
    if lost and all(one["verdict"] == "none" or one["confirmed"] == "kept" for one in reports):
        return list(reports)
    most = lost + unanswered
    most_bytes = most * WRITE_BYTES + seconds * IDLE_BYTES_PER_S
    claims = (one for one in reports if one["verdict"] == "lost")
    return [one for one in claims if (one["commands"] or 1) > most or (one["bytes"] or 0) > most_bytes]
