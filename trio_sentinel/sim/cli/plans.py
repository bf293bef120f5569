"""What incidents do to the deployment that a sentinel.conf describes."""

from __future__ import annotations

import argparse
import glob
import json
import statistics
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from attrs import evolve

from trio_sentinel.errors import StartupError
from trio_sentinel.files import read_small
from trio_sentinel.model.diagnosis.layout import warnings
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.snapshot import MasterSnapshot
from trio_sentinel.model.values import is_ip
from trio_sentinel.sim import incidents
from trio_sentinel.sim.cli.arguments import INTERRUPTED
from trio_sentinel.sim.cli.screen import Screen
from trio_sentinel.sim.incidents import INCIDENTS, IncidentResults, Sample, Task
from trio_sentinel.sim.plan import Plan, distribute, parse_zones
from trio_sentinel.sim.search.pool import in_parallel
from trio_sentinel.terminal import counted
from trio_sentinel.wire.conf.extras import Extras, load_extras

DEFAULT_RUNS = 10
"""Of each incident."""
DEFAULT_LATENCY_MS = 0, 2
LONGEST_MS = 6 * 3_600_000
"""The longest virtual time of a run. It takes some ten minutes."""
OWN_SETTINGS = "sentinel.toml"
"""Next to the configuration."""
COMPARED = ("dies", "power", "cut off", "zone power", "zone cut off")
MODES_HEADER = ("", "downtime", "split brain", "lost", "confirmed")
NEVER = "never"
NEVER_MS = 10**12
"""Takes the place of the time when there was no failover."""


def try_deployment(args: argparse.Namespace, screen: Screen) -> int:
    """Show the deployment, warnings about it, and what each incident does to it. Returns the exit status."""
    masters = _configured(args.config)
    master = _chosen(masters, args)
    plan = _plan(master, args, _extras_next_to(args.config))
    screen.title(f"Master {plan.name} in {args.config}")
    _show_plan(plan, screen)
    others = [other.name for other in masters if other.name != plan.name]
    if others:
        screen.note(f"Other masters in this file are not simulated: {', '.join(others)}. Choose one with --master.")
    assumed = _assumed(master, args)
    if assumed:
        screen.note(
            f"Assuming {' and '.join(assumed)}, because the file lists none. Use --replicas and --sentinels to change "
            "that."
        )
    screen.title("Warnings")
    found = list(warnings(evolve(plan, min_replicas=plan.durable or plan.min_replicas)))
    for warning in found:
        screen.warn(warning)
    if not found:
        screen.say("  none")
    failover_limit_ms = max(incidents.failover_limit_ms(plan, incident) for incident in INCIDENTS.values())
    if failover_limit_ms > LONGEST_MS:
        raise ValueError(
            f"cannot simulate: down-after-milliseconds plus twice failover-timeout is "
            f"{failover_limit_ms / 3_600_000:,.0f} hours, and the limit is {LONGEST_MS // 3_600_000}"
        )
    return _simulate(plan, args, screen)


def _simulate(plan: Plan, args: argparse.Namespace, screen: Screen) -> int:
    first, last = args.seeds or (0, (args.runs or DEFAULT_RUNS) - 1)
    runs = last + 1 - first
    total = runs * len(incidents.incidents_of(plan))
    screen.title(f"Incidents, each simulated {'once' if runs == 1 else f'{runs:,} times'}")
    results, interrupted = IncidentResults(plan), False
    try:
        tasks = incidents.tasks(plan, runs=runs, first_seed=first)
        for sample in in_parallel(incidents.sample, tasks, args.jobs, seconds=args.seconds):
            results.add(sample)
            screen.progress(results.count, total, INCIDENTS[sample.incident].title)
    except KeyboardInterrupt:
        interrupted = True
    if results.count < total:
        reason = "interrupted" if interrupted else "time limit reached"
        screen.warn(f"{reason} after {results.count:,} of {counted(total, 'run')}")
    if results.count:
        show_results(results, screen)
    if results.count == total and len(plan.servers) > 1:
        try:
            _compare_modes(results, args, screen)
        except KeyboardInterrupt:
            interrupted = True
    return INTERRUPTED if interrupted else 0


def _compare_modes(results: IncidentResults, args: argparse.Namespace, screen: Screen) -> None:
    """Repeat the incidents in which the master fails, with durable mode if it is off, and without it otherwise."""
    plan = results.plan
    other = IncidentResults(plan.with_durable(0 if plan.durable else 1))
    names = [name for name in results.samples if name in COMPARED]
    tasks = [Task(other.plan, name, one.seed) for name in names for one in results.samples[name]]
    default, durable = (other, results) if plan.durable else (results, other)
    screen.title(f"Default mode compared with durable mode (WAIT {durable.plan.durable})")
    for sample in in_parallel(incidents.sample, iter(tasks), args.jobs, seconds=args.seconds):
        other.add(sample)
        screen.progress(other.count, len(tasks), INCIDENTS[sample.incident].title)
    rows = []
    for name in (name for name in names if name in other.samples):
        rows += [(INCIDENTS[name].title, "", "", "", "")]
        rows += [_mode_row("  default", default.samples[name]), _mode_row("  durable", durable.samples[name])]
    screen.table(MODES_HEADER, rows)
    screen.say("")
    screen.note("Worst of all runs; times are in seconds.")
    screen.facts(
        [
            ("split brain", "time with two writable masters, such as after the old one restarts"),
            ("confirmed", "lost writes that WAIT had confirmed"),
        ]
    )
    if len(plan.zones) == 1:
        screen.note(
            "No client is on the master's side of the partition. Add --zones 3 to see data loss from a split brain."
        )
    if not plan.durable:
        screen.note(f"To enable durable mode, add this to {OWN_SETTINGS}: durable = {{ {json.dumps(plan.name)} = 1 }}")


def _mode_row(mode: str, samples: list[Sample]) -> tuple[str, str, str, str, str]:
    return (
        mode,
        _seconds(max(NEVER_MS if one.needs_operator else one.unavailable_ms for one in samples)),
        _seconds(max(one.split_brain_ms for one in samples)),
        str(max(one.lost for one in samples)),
        str(max(one.lost_confirmed for one in samples)),
    )


# ---------------------------------------------------------------- the deployment


ASSUMED = {"replicas": 2, "sentinels": 3}


def _assumed(master: MasterSnapshot, args: argparse.Namespace) -> list[str]:
    """The numbers that neither the file nor the command line gives."""
    if args.zones is not None and not args.zones.isdecimal():
        return []
    known = {"replicas": master.replicas, "sentinels": master.peers}
    return [f"{many} {what}" for what, many in ASSUMED.items() if getattr(args, what) is None and not known[what]]


def _plan(master: MasterSnapshot, args: argparse.Namespace, extras: Extras) -> Plan:
    replicas = args.replicas if args.replicas is not None else len(master.replicas) or ASSUMED["replicas"]
    sentinels = args.sentinels or (len(master.peers) + 1 if master.peers else ASSUMED["sentinels"])
    if args.zones is None or args.zones.isdecimal():
        servers_at, sentinels_at = distribute(int(args.zones or 1), replicas=replicas, sentinels=sentinels)
    else:
        servers_at, sentinels_at = parse_zones(args.zones)
    return Plan(
        name=master.name,
        settings=MasterSettings(
            quorum=master.settings.quorum,
            down_after_ms=master.settings.down_after_ms,
            failover_timeout_ms=master.settings.failover_timeout_ms,
            parallel_syncs=master.settings.parallel_syncs,
        ),
        servers=servers_at,
        sentinels=sentinels_at,
        latency_ms=args.latency or DEFAULT_LATENCY_MS,
        zone_latency_ms=args.zone_latency or 0,
        min_replicas=args.min_replicas or 0,
        extras=extras.for_rules(),
    )


def _configured(path: str) -> tuple[MasterSnapshot, ...]:
    """The masters that a configuration file watches. Raises ConfigError or StartupError."""
    from trio_sentinel.wire.conf import load_configuration

    try:
        text = read_small(path)
    except OSError as error:
        raise StartupError(f"cannot read {path}: {error.strerror}") from error
    loaded = load_configuration(
        text,
        path=path,
        read_file=read_small,
        glob_files=lambda pattern: sorted(glob.glob(pattern)),  # noqa: PTH207 - may be absolute
        is_executable=lambda script: True,
        resolve=lambda host: host if is_ip(host) else None,
        working_dir=str(Path.cwd()),
    )
    return loaded.snapshot.masters


def _extras_next_to(path: str) -> Extras:
    """What the file of our own settings next to a configuration says. Raises ConfigError or StartupError."""
    beside = Path(path).with_name(OWN_SETTINGS)
    try:
        return load_extras(read_small(beside), path=str(beside))
    except FileNotFoundError:
        return Extras()
    except OSError as error:
        raise StartupError(f"cannot read {beside}: {error.strerror}") from error


def _chosen(masters: tuple[MasterSnapshot, ...], args: argparse.Namespace) -> MasterSnapshot:
    name: str | None = args.master
    found = next((master for master in masters if name in (None, master.name)), None)
    if found is None:
        raise ValueError(f"{args.config} monitors no master" + ("" if name is None else f" named {name}"))
    return found


def _show_plan(plan: Plan, screen: Screen) -> None:
    settings, detect = plan.settings, plan.extras.detect
    rows = [
        ("quorum", f"{settings.quorum}; a leader needs {plan.votes_needed} of {counted(len(plan.sentinels), 'vote')}"),
        ("down-after-milliseconds", f"{settings.down_after_ms}"),
        *(() if detect.crash_after is None else [("crash_after", f"{detect.crash_after:g} s")]),
        *(() if detect.host_after is None else [("host_after", f"{detect.host_after:g} s")]),
        *([] if detect.wait_for_fence else [("wait_for_fence", "false")]),
        *([("durable", f"{counted(plan.durable, 'replica')} must confirm a write")] if plan.durable else ()),
        ("failover-timeout", f"{settings.failover_timeout_ms}"),
        ("parallel-syncs", f"{settings.parallel_syncs}"),
    ]
    for zone in plan.zones:
        members = Counter("master" if n == 0 else "replica" for n, at in enumerate(plan.servers) if at == zone)
        members += Counter("sentinel" for at in plan.sentinels if at == zone)
        rows.append((f"zone {zone + 1}", ", ".join(counted(many, what) for what, many in members.items())))
    screen.facts(rows)


# ---------------------------------------------------------------- the results

HEADER = ("", "failover", "downtime", "lost writes")


def show_results(results: IncidentResults, screen: Screen) -> None:
    """Show the figures of each incident, what they mean, and recommendations."""
    screen.table(HEADER, [_row(INCIDENTS[name].title, samples) for name, samples in results.samples.items()])
    screen.say("")
    screen.note("Median / maximum of all runs; times are in seconds.")
    screen.facts(
        [
            ("failover", "time from the incident to the first write on the new master"),
            ("downtime", "longest write outage for clients outside the failed zone"),
            ("lost writes", "acknowledged writes missing from the final master, from all zones"),
            ("never", "writes did not resume until the fault was repaired"),
        ]
    )
    screen.note(
        f"A client in each zone writes every {incidents.WRITE_MS} ms. The fault is repaired "
        f"{incidents.AFTER_FAILOVER_MS // 1000} s after the failover."
    )
    screen.title("Recommendations")
    found = list(incidents.recommendations(results))
    for recommendation in found:
        screen.warn(recommendation)
    if not found:
        screen.say("  none: every failover succeeded, no healthy master was replaced, and no write was lost")


def _row(title: str, samples: list[Sample]) -> tuple[str, ...]:
    failovers = [NEVER_MS if one.needs_operator else one.recovered_ms for one in samples]
    gaps = [NEVER_MS if one.needs_operator else one.unavailable_ms for one in samples]
    return (
        title,
        _figures([time_ms for time_ms in failovers if time_ms is not None], _seconds),
        _figures(gaps, _seconds),
        _figures([one.lost for one in samples], str),
    )


def _figures(values: list[int], text: Callable[[int], str]) -> str:
    """The median and the maximum."""
    if not values:
        return "-"
    middle, most = text(statistics.median_low(values)), text(max(values))
    return middle if middle == NEVER else f"{middle} / {most}"


def _seconds(length_ms: int) -> str:
    return NEVER if length_ms >= NEVER_MS else f"{length_ms / 1000:.1f}"
