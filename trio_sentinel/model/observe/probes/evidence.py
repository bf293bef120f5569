"""Asks for the facts that INFO lacks, where a rule would otherwise have to guess. The permissions are optional."""

from __future__ import annotations

from trio_sentinel.model.effects import Effect, ReadSettings
from trio_sentinel.model.observations import NEVER_SYNCED_MS, ServerObservation
from trio_sentinel.model.observe.probes.users import DENIED_PERIOD_MS, PERIOD_MS
from trio_sentinel.model.servers import identity, imports
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import LINK_STATE, SAVE_RULES


def ask(s: Situation, master: Master, observed: ServerObservation, effects: list[Effect]) -> None:
    """Called when an INFO has arrived."""
    if observed.loading or not identity.is_ours(observed):
        return
    if observed.address in master.ledger.memory_only:  # with `save` rules, a shutdown would write its first dump
        period_ms = PERIOD_MS if observed.durability.settings.get(SAVE_RULES) == "" else DENIED_PERIOD_MS
        if observed.save_rules_asked_at_ms is None or s.now_ms - observed.save_rules_asked_at_ms >= period_ms:
            observed.save_rules_asked_at_ms = s.now_ms
            effects.append(ReadSettings(observed.link, (SAVE_RULES,), with_title=False))
    is_redirected = observed.is_configured_master and observed.master_link_down_ms == NEVER_SYNCED_MS
    if is_redirected and observed.master_port and master.ledger.is_empty:  # see ``servers/imports.py``
        effects.append(ReadSettings(observed.link, (LINK_STATE,)))
    elif observed.is_in_import or (observed.is_configured_master and imports.needs_title(s, master)):
        effects.append(ReadSettings(observed.link, ()))  # its title tells of a cutover
