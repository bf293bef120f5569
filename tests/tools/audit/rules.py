"""The rules of the default mode that change whether, when or whom we promote, or when clients are disconnected.

Each has the function that implements it, and what Redis Sentinel does in its place. docs/parity.md has the same names.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from trio_sentinel.model import react
from trio_sentinel.model.decide import (
    conflicts,
    election,
    failover,
    liveness,
    recall,
    silent_links,
    switchover,
    topology,
)
from trio_sentinel.model.observations import NEVER_MS, is_turned_away
from trio_sentinel.model.observe import links
from trio_sentinel.model.observe.history import lineage
from trio_sentinel.model.observe.probes import stranded_clients
from trio_sentinel.model.peers import candidacy
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.servers import identity, imports
from trio_sentinel.model.servers.comparison import replicas as comparison
from trio_sentinel.model.servers.data import evidence, power_failures, ranking, restarts, waits
from trio_sentinel.model.situation import Situation
from trio_sentinel.sim.fast import limits


class Rule(NamedTuple):
    function: Callable[..., Any]
    without: Callable[..., Any]
    """The result without the rule, from the result with it and the function's arguments. Where the two cannot
    act differently yet, they should be equal: each difference costs another run of the day."""


def _always(value):
    return lambda *_, **__: value


def _stock_wait_for_role(causes, s, master):
    limit_ms = master.settings.down_after_ms + 2 * s.state.timing.info_period_ms
    return [(code, since, limit_ms if code is Code.MASTER_IS_REPLICA else limit) for code, since, limit in causes]


def _stock_pause(at_ms, s, master):
    return at_ms and master.attempt_at_ms + 2 * master.settings.failover_timeout_ms


def _stock_patience(aborts, s, master, running, phase):
    is_over = s.now_ms - running.phase_since_ms > master.settings.failover_timeout_ms
    return aborts if is_over or identity.run_id_changed(s, master, phase.candidate, running.phase_since_ms) else []


def _stock_order(found, s, master, **_):
    def key(address):
        observed = s.server(master, address)
        return observed.priority, -observed.repl_offset, observed.run_id or ""

    eligible = [one for one in (found.best, *found.behind) if one is not None]
    best = min(eligible, key=key, default=None)
    behind = {one: ranking.UNPLACED for one in eligible if one != best}
    return found if best == found.best else ranking.Ranking(best, found.refused, behind)


def _own_age_only(reason, s, master, replica):
    return reason if s.server(master, replica.address).master_link_down_ms > 0 else None


def _unchecked_permissions(reason, s, master, replica, **_):
    return None if s.server(master, replica.address).denied_commands and not replica.s_down else reason


def _only_transaction(commands, effect):
    return commands[: commands.index(["EXEC"]) + 1] if ["EXEC"] in commands else commands


RULES = {
    # When the master counts as down
    "last connection attempt": Rule(links._last_try_ms, lambda at_ms, s, *_: at_ms if s.now_ms < at_ms else NEVER_MS),
    "connection kept at maxclients": Rule(links._kept_until_ms, _always(0)),
    "short TILT": Rule(Situation.tilt_ms, _always(30_000)),
    "master turned replica": Rule(liveness.down_causes, _stock_wait_for_role),
    "import": Rule(imports.copies_outside_server, _always(False)),
    "restarted master": Rule(evidence.is_ahead, _always(False)),
    "loading master": Rule(restarts.loading_since_ms, _always(None)),
    "nearly loaded master": Rule(liveness._loading_limit_ms, lambda _, master, *__: master.settings.down_after_ms),
    # Elections
    "ordered candidates": Rule(candidacy.stand_delay_ms, lambda _, s, master: s.now_ms * 7919 % 100),
    "uninformed candidate last": Rule(candidacy.has_only_heard_of, _always(False)),
    "quick retry": Rule(candidacy.next_attempt_at_ms, _stock_pause),
    "never reached master": Rule(election._partitioned_until_ms, _always(0)),
    "returned master": Rule(failover._has_come_back, _always(False)),
    "simultaneous requests": Rule(election._is_outvoted, _always(False)),
    "outdated request": Rule(failover._was_ordered_before_restart, _always(False)),
    "conflict in one epoch": Rule(conflicts.settle, _always([])),
    "members recalled": Rule(recall.check, _always([])),
    # Whom to promote
    "most data first": Rule(ranking.rank, _stock_order),
    "priority restored": Rule(switchover._preferred, _always(None)),
    "unsafe replica last": Rule(comparison.risks, _always([])),
    "permissions checked": Rule(ranking.disqualified, _unchecked_permissions),
    "empty replica": Rule(ranking._lacks_data, _always(False)),
    "lost cache": Rule(power_failures.is_wiped, _always(False)),
    "age survives a restart": Rule(ranking.staleness, _own_age_only),
    "locked-out sentinels": Rule(is_turned_away, _always(False)),
    "only copy restored": Rule(ranking.has_the_only_data, _always(False)),
    "no sooner with less data": Rule(waits.earliest_promotion_ms, _always(0)),
    "wait for a better server": Rule(waits._likely_to_have_more, _always([])),
    "failed promotion": Rule(failover._await_promotion, _stock_patience),
    "restarted candidate": Rule(identity.run_id_changed, _always(False)),
    # Other servers, and clients
    "immediate demotion": Rule(react._may_demote, _always(False)),
    "demotion on return": Rule(topology._was_replaced, _always(False)),
    "demotion above maxmemory": Rule(limits.commands_of, _only_transaction),
    "stranded clients": Rule(stranded_clients._may_disconnect, _always(False)),
    "silent link": Rule(silent_links._is_worth_closing, _always(False)),
    "chained replica": Rule(topology._follows_a_replica, _always(False)),
    "outdated file": Rule(topology._upstream_of, _always(None)),
    "foreign server": Rule(lineage.judge, _always("")),
}
