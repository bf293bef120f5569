"""Shows the data loss that the meter has measured in a search."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from trio_sentinel.sim.cli.screen import Screen
from trio_sentinel.sim.meter.losses import LossClass
from trio_sentinel.sim.meter.promotions import Flaw
from trio_sentinel.sim.search.against_stock import Comparison
from trio_sentinel.sim.search.loss_totals import LossTotals
from trio_sentinel.sim.search.options import DURABLE_PROFILES
from trio_sentinel.terminal import counted, wrapped

MOST_SEEDS = 40
"""How many seeds one list shows."""
LARGEST = 10


def show_losses(by_profile: Mapping[str, LossTotals], screen: Screen, whose: str = "") -> None:
    """For each profile: runs and writes by class, and the seeds with avoidable loss by cause."""
    for profile, totals in sorted(by_profile.items()):
        screen.title(f"Data loss{whose}, profile {profile}")
        rows = [
            (kind.value, f"{totals.runs_by_class[kind]:,}", f"{totals.writes_by_class[kind]:,}") for kind in LossClass
        ]
        everything = "total runs and acknowledged writes", f"{totals.runs:,}", f"{totals.acknowledged:,}"
        screen.table(("type of loss", "runs", "writes"), [*rows, everything])
        screen.say("")
        avoidable = len(totals.avoidable_seeds)
        _line(
            screen, f"avoidable loss in {avoidable:,} of {counted(totals.runs, 'run')} ({avoidable / totals.runs:.1%})"
        )
        for cause, seeds in sorted(totals.seeds_by_cause.items(), key=lambda item: (-len(item[1]), item[0])):
            size = f"{counted(len(seeds), 'run')}, {counted(totals.writes_by_cause[cause], 'write')}"
            _line(screen, f"- {size}: {cause}. Seeds: {_listed(seeds)}")
        for flaw in Flaw:
            _share_line(screen, flaw.value, totals.seeds_by_flaw.get(flaw, []), totals.runs)
        _line(screen, f"all lost writes: {totals.writes_by_class.total():,} of {totals.acknowledged:,}")
        mean_s, part = totals.downtime_ms / 1000 / totals.runs, totals.downtime_ms / max(1, totals.virtual_ms)
        _line(screen, f"time without writes: {mean_s:.1f} s per run ({part:.1%} of the virtual time)")
        if totals.came_back:
            size = f"{counted(len(totals.came_back), 'run')}, {counted(totals.came_back.total(), 'write')}"
            most = ", ".join(f"{writes:,} in seed {seed}" for seed, writes in totals.came_back.most_common(LARGEST))
            _line(screen, f"a dead or unreachable server returned with the lost writes: {size}; worst: {most}")
        if totals.foreign_seeds:
            _seeds_line(screen, "a foreign server was changed", totals.foreign_seeds)
        if totals.cut_short_seeds:
            _seeds_line(screen, "an error ended the measurement early", totals.cut_short_seeds)
        length_ms, seed = totals.longest_split_brain
        if length_ms:
            _line(screen, f"longest split brain that clients could reach: {length_ms / 1000:.1f} s (seed {seed})")
        if profile in DURABLE_PROFILES:
            _show_durability(totals, screen)


def _show_durability(totals: LossTotals, screen: Screen) -> None:
    screen.title("Durability and availability")
    for what, seeds in (
        (
            "confirmed writes lost, with or without an excuse",
            [*{*totals.overwritten_seeds, *totals.overwritten_later_seeds}],
        ),
        ("confirmed writes overwritten while a reachable server had them", totals.overwritten_seeds),
        ("confirmed writes lost that no reachable server had", totals.overwritten_later_seeds),
        ("an operator is needed although all servers are back", totals.operator_seeds),
    ):
        _share_line(screen, what, seeds, totals.runs)
    missing = totals.not_salvaged
    counts = f"{totals.salvaged:,} salvaged, {missing.total():,} not salvaged"
    listed = f". Seeds: {_listed(sorted(missing))}" if missing else ""
    _line(screen, f"lost writes that a resync overwrote: {counts}{listed}")


def show_comparison(comparison: Comparison, screen: Screen) -> None:
    """The totals of both sides, and the seeds in which they differ."""
    show_losses(comparison.ours, screen, " with trio-sentinel")
    show_losses(comparison.stock, screen, " with Redis Sentinel")
    for profile, ours in sorted(comparison.ours.items()):
        stock = comparison.stock[profile]
        screen.title(f"trio-sentinel compared with Redis Sentinel, profile {profile}")
        for what, our_seeds, stock_seeds in (
            ("avoidable loss", ours.avoidable_seeds, stock.avoidable_seeds),
            ("a foreign server changed", ours.foreign_seeds, stock.foreign_seeds),
        ):
            _seeds_line(screen, f"{what} only with trio-sentinel", sorted({*our_seeds} - {*stock_seeds}), most=None)
            _seeds_line(screen, f"{what} only with Redis Sentinel", sorted({*stock_seeds} - {*our_seeds}))
            _seeds_line(screen, f"{what} with both", sorted({*stock_seeds} & {*our_seeds}))
    if comparison.excess:
        screen.title("Writes lost in excess of Redis Sentinel (all types of loss)")
        largest = (f"{writes:,} in seed {seed}" for writes, seed in sorted(comparison.excess, reverse=True)[:LARGEST])
        _line(screen, f"in {counted(len(comparison.excess), 'run')}; worst: {', '.join(largest)}")
    screen.say("")


def _share_line(screen: Screen, what: str, seeds: Sequence[int], runs: int) -> None:
    share = f"{counted(len(seeds), 'run')} ({len(seeds) / runs:.1%})"
    _line(screen, f"{what}: {share}" + (f". Seeds: {_listed(sorted(seeds))}" if seeds else ""))


def _seeds_line(screen: Screen, what: str, seeds: Sequence[int], most: int | None = MOST_SEEDS) -> None:
    _line(screen, f"{what}: {counted(len(seeds), 'run')}" + (f". Seeds: {_listed(seeds, most)}" if seeds else ""))


def _listed(seeds: Sequence[int], most: int | None = MOST_SEEDS) -> str:
    shown = seeds[:most]
    return " ".join(map(str, shown)) + (f" and {len(seeds) - len(shown):,} more" if len(shown) < len(seeds) else "")


def _line(screen: Screen, text: str) -> None:
    for line in wrapped(text, screen.width, indent=4, first="  "):
        screen.say(line)
