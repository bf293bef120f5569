"""The simulator: sentinels, servers and networks in virtual time. The same seed gives the same run.

A deployment for testing an application:

    deployment = trio_sentinel.sim.Deployment(sentinels=3, replicas=2)

Random deployments with random faults, to search for bugs:

    report = trio_sentinel.sim.run(47)          # report.broken is the violated property, or None
    report = trio_sentinel.sim.run_full(47)     # the same with whole daemons
    totals = trio_sentinel.sim.soak(range(1000), jobs=2)

Incidents in your own deployment:

    results = trio_sentinel.sim.IncidentResults(plan)
    for task in trio_sentinel.sim.tasks(plan, runs=10):
        results.add(trio_sentinel.sim.sample(task))
    print(*trio_sentinel.sim.recommendations(results))

Names are imported lazily, so that importing the package is cheap.
"""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING, Any

from trio_sentinel import deprecated

if TYPE_CHECKING:
    from trio_sentinel.sim.cli.timelines import timeline as timeline
    from trio_sentinel.sim.deployment import CLIENT as CLIENT
    from trio_sentinel.sim.deployment import ConditionTimeout as ConditionTimeout
    from trio_sentinel.sim.deployment import Deployment as Deployment
    from trio_sentinel.sim.deployment import SentinelEvent as SentinelEvent
    from trio_sentinel.sim.deployment import ServerUnreachable as ServerUnreachable
    from trio_sentinel.sim.deployment import Writes as Writes
    from trio_sentinel.sim.incidents import INCIDENTS as INCIDENTS
    from trio_sentinel.sim.incidents import IncidentResults as IncidentResults
    from trio_sentinel.sim.incidents import Sample as Sample
    from trio_sentinel.sim.incidents import Task as Task
    from trio_sentinel.sim.incidents import recommendations as recommendations
    from trio_sentinel.sim.incidents import sample as sample
    from trio_sentinel.sim.incidents import simulate_incident as simulate_incident
    from trio_sentinel.sim.incidents import tasks as tasks
    from trio_sentinel.sim.meter.losses import Loss as Loss
    from trio_sentinel.sim.plan import Plan as Plan
    from trio_sentinel.sim.plan import distribute as distribute
    from trio_sentinel.sim.plan import parse_zones as parse_zones
    from trio_sentinel.sim.plan import warnings as warnings
    from trio_sentinel.sim.search.full_runs import run_full as run_full
    from trio_sentinel.sim.search.full_runs import run_full_options as run_full_options
    from trio_sentinel.sim.search.options import Options as Options
    from trio_sentinel.sim.search.options import draw as draw
    from trio_sentinel.sim.search.report import Report as Report
    from trio_sentinel.sim.search.runs import run as run
    from trio_sentinel.sim.search.runs import run_options as run_options
    from trio_sentinel.sim.search.shrinking import shrink as shrink
    from trio_sentinel.sim.search.soaks import Simulation as Simulation
    from trio_sentinel.sim.search.soaks import Totals as Totals
    from trio_sentinel.sim.search.soaks import full_simulation as full_simulation
    from trio_sentinel.sim.search.soaks import soak as soak

_MODULES = {
    "cli.timelines": "timeline",
    "deployment": "CLIENT ConditionTimeout Deployment SentinelEvent ServerUnreachable Writes",
    "incidents": "INCIDENTS IncidentResults Sample Task recommendations sample simulate_incident tasks",
    "meter.losses": "Loss",
    "plan": "Plan distribute parse_zones warnings",
    "search.full_runs": "run_full run_full_options",
    "search.options": "Options draw",
    "search.report": "Report",
    "search.runs": "run run_options",
    "search.shrinking": "shrink",
    "search.soaks": "Simulation Totals full_simulation soak",
}
__all__ = [name for names in _MODULES.values() for name in names.split()]


def __getattr__(name: str) -> Any:
    for module, names in _MODULES.items():
        if name in names.split():
            return getattr(importlib.import_module(f"trio_sentinel.sim.{module}"), name)
    if name in deprecated.SIM_NAMES:
        return __getattr__(deprecated.sim_name(name))
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return sorted(__all__)
