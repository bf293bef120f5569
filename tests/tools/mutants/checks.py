"""The two checks that a mutant must pass to survive: a test, and a seed of the simulator."""

from __future__ import annotations

import importlib

import pytest


def same_examples() -> None:
    """Hypothesis tries the same each time, keeps nothing, and makes nothing shorter."""
    import hypothesis

    phases = [hypothesis.Phase.explicit, hypothesis.Phase.generate]
    hypothesis.settings.register_profile("mutants", deadline=None, derandomize=True, phases=phases, database=None)
    hypothesis.settings.load_profile("mutants")


def run_test(item: pytest.Item, following: pytest.Item | None) -> bool:
    """Whether it passed."""
    failed: list[pytest.TestReport] = []

    class Watch:
        def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
            if not report.passed:
                failed.append(report)

    watch = Watch()
    item.config.pluginmanager.register(watch)
    try:
        item.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
    finally:
        item.config.pluginmanager.unregister(watch)
    return not failed


def run_seed(package: str, simulation: str, seed: int) -> bool:
    """Whether nothing was found, by the simulator's own command line."""
    main = importlib.import_module(f"{package}.sim.cli.command").main
    words = ["--seeds", f"{seed}..{seed}", "--jobs", "1", "--plain", "--no-shrink"]
    return not main([*words, "--full"] if simulation == "full" else words)
