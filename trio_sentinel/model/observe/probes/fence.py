"""Upkeep of the fence (``servers/durable/fence.py``): reading its settings, and keeping a closed fence closed."""

from __future__ import annotations

import re
from typing import Final

from trio_sentinel.model import inputs as i
from trio_sentinel.model import views
from trio_sentinel.model.effects import DropClients, DropReplicas, Effect, ReadSettings, ResolveName
from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.observations import NEVER_MS, ServerObservation, Stall
from trio_sentinel.model.observe.links import PENDING_LIMIT
from trio_sentinel.model.observe.support import support_of
from trio_sentinel.model.peers import silence
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.servers import identity, imports, overwrites
from trio_sentinel.model.servers.comparison.replicas import profile_of
from trio_sentinel.model.servers.data import restores
from trio_sentinel.model.servers.durable import fence, originals
from trio_sentinel.model.servers.overrides import pause_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import LINK_STATE, Millis, is_ip

NAMES: Final = tuple(fence.settings(0))
REREAD_MS: Final = 500
"""The title is changed only right after it was read, so a pending change shortens the period of reading to this."""
SLOTS_MS: Final = 3000
"""Replicas try to connect once a second. If they have not taken a free slot after this time, clients have."""
LONGEST_SLOTS_MS: Final = 60_000
"""Something else may keep the replicas out, and then disconnecting only harms readers. The pause doubles up to this."""
_REFUSED: Final = re.compile(rb"\nerrorstat_NOREPLICAS:count=([0-9]{1,19})")


def ask(s: Situation, observed: ServerObservation, effects: list[Effect]) -> Millis:
    """Ask over each new connection, and then once in an INFO period; returns when to look again."""
    known = observed.durability
    if not identity.is_ours(observed) or observed.loading:
        return NEVER_MS
    asked_at_ms, period_ms = known.settings_asked_at_ms, s.state.timing.info_period_ms
    if _awaits_new_title(s, observed):
        period_ms = min(period_ms, REREAD_MS)
    if asked_at_ms is None or s.now_ms >= asked_at_ms + period_ms:
        known.settings_asked_at_ms = asked_at_ms = s.now_ms
        effects.append(ReadSettings(observed.link, NAMES))
        host = observed.address.host
        lacks_replicas = known.as_master and known.good_replicas < s.state.extras.confirmations(observed.master)
        if not is_ip(host) and (lacks_replicas or host in s.observations.unresolvable):
            effects.append(ResolveName(host))  # the replicas need that name, and this sentinel's connection does not
    return asked_at_ms + period_ms


def _awaits_new_title(s: Situation, observed: ServerObservation) -> bool:
    """Whether the fence has yet to be set or lifted together with its note."""
    known, master = observed.durability, s.state.masters[observed.master]
    if known.settings_error or known.settings_read_at_ms < (known.settings_asked_at_ms or 0):
        return False
    if s.confirmations(master):
        return not fence.is_set(s, master, observed) and TITLE_SETTING in originals.noting(known.settings)
    return TITLE_SETTING in originals.restoring(known.settings)


def ask_title(s: Situation, observed: ServerObservation, effects: list[Effect]) -> None:
    """Ask for the title over each new connection, unless `ask` does. A loss report waits for that of a restarted server
    with an append-only file (``file_starts.py``). Any other is requested with the next INFO, which saves a round trip.
    So is one that reports a skipped restore, until ``serve`` withdraws that."""
    known, start = observed.durability, observed.file_start
    if known.settings_asked_at_ms is not None or observed.foreign_reason:
        return
    if start is not None and start.notes is None and not start.is_asked:
        start.is_asked = True
    else:
        is_with_info = observed.polling.sent_at_ms == s.now_ms != known.title_asked_at_ms and not observed.loading
        is_new = known.title_asked_at_ms < (observed.run_id_changed_at_ms or -1)
        if observed.polling.in_flight and identity.is_ours(observed):
            is_new = is_new or known.title_asked_at_ms < (observed.command.opened_at_ms or 0)
        if not (is_with_info and (is_new or restores.skipped(observed) is not None)):
            return
    known.title_asked_at_ms = s.now_ms
    effects.append(ReadSettings(observed.link, ()))


def ask_provenance(s: Situation, master: Master, observed: ServerObservation, effects: list[Effect]) -> None:
    """Keep the titles current by which ``overwrites.py`` compares servers. It runs after each INFO. In durable mode
    `ask` does that too. Only a server with an append-only file can have such a note, and only under ``serve``."""
    if observed.data is None or observed.data.aof_bytes is None:
        return
    is_unread = observed.durability.title_asked_at_ms < (observed.command.opened_at_ms or 0)
    wanted = [observed] if not s.confirmations(master) and (is_unread or observed.notes.is_from_serve) else []
    if not observed.is_configured_master and overwrites.is_held(s, master, observed.address):
        wanted = [observed, s.server(master)]  # one of the two may be out of date
    for one in wanted:
        is_due = s.now_ms >= one.durability.title_asked_at_ms + REREAD_MS
        if is_due and identity.is_ours(one) and not one.loading and one.pending < PENDING_LIMIT:
            one.durability.title_asked_at_ms = s.now_ms
            effects.append(ReadSettings(one.link, ()))


def keep_closed(s: Situation, master: Master, observed: ServerObservation, effects: list[Effect]) -> None:
    """When a partition heals, TCP delivers the acknowledgements that replicas sent before they were detached. A master
    would count them and accept writes again, so it is made to close those connections. They may not reopen, as at
    ``maxclients``, so that is done only for an election."""
    stall, observed.durability.stall = observed.durability.stall, None
    if stall is not None and identity.is_ours(observed) and _may_be_replaced(s, master, observed, stall):
        effects.append(DropReplicas(observed.link))


def _may_be_replaced(s: Situation, master: Master, observed: ServerObservation, stall: Stall) -> bool:
    """Whether this sentinel knows of an election, or could miss one. If the backlog cannot replace the replicas' output
    buffers, the latter counts only once the other side of a partition can have marked the master as down."""
    is_closed, settings = not fence.is_writable(s, master, observed), master.settings
    if not observed.is_configured_master:
        return is_closed and master.replicas[observed.address].was_master and master.failover is None
    if stall.length_ms >= settings.down_after_ms - fence.ROUNDING_MS and support_of(s, master).in_minority:
        return True
    voted_at_ms = master.attempt_at_ms if master.leader_epoch > master.config_epoch else None
    has_voted = voted_at_ms is not None and s.now_ms - voted_at_ms <= settings.failover_timeout_ms
    could_miss_it = is_majority(sum(not silence.answers(s, one) for one in master.peers), master.voters)
    return is_closed and (has_voted or (could_miss_it and stall.is_in_backlog))


def drop_writers(s: Situation, master: Master, observed: ServerObservation, effects: list[Effect]) -> None:
    """Disconnect the clients of a fenced master if that helps them. It runs after each INFO.

    They ask a sentinel only when they connect, so a minority disconnects them after each refused write. Until then
    readers stay, and so do the relay's clients, whose held replies would be lost. If clients hold the slots that
    replicas need, no refusal is awaited: the writers may be locked out too, or held back by the relay."""
    if not (observed.is_configured_master and identity.is_ours(observed)) or observed.info_at_ms is None:
        return
    known, count = observed.durability, _refused_writes(observed)
    if known.refused_writes is None or fence.is_writable(s, master, observed):
        known.refused_writes = count  # those of an earlier outage do not count
    is_misled = count not in (0, known.refused_writes) and views.is_withheld(s.state, s.observations, master)
    if len(observed.listed) >= s.confirmations(master):
        known.slots_pause_ms = 0
    if needs_slots := _keeps_replicas_out(s, master, observed):
        known.slots_pause_ms = min(2 * known.slots_pause_ms or SLOTS_MS, LONGEST_SLOTS_MS)
    if is_misled or needs_slots:
        effects.append(DropClients(observed.link))
        known.refused_writes, known.clients_dropped_at_ms = count, s.now_ms


def _refused_writes(observed: ServerObservation) -> int:
    return int(found[1]) if (found := _REFUSED.search(observed.info_text)) else 0


def _keeps_replicas_out(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether the fence stays closed because the master is at ``maxclients``, and has too few replicas connected."""
    recent, needed = observed.recent_refusals, s.confirmations(master)
    if recent is None or not recent.maxclients or len(observed.listed) >= needed or pause_of(s, master) is not None:
        return False
    known = observed.durability
    if not (fence.is_fence(known.settings) and known.as_master and profile_of(observed).is_near_maxclients):
        return False
    if s.now_ms < known.clients_dropped_at_ms + max(SLOTS_MS, known.slots_pause_ms):
        return False
    replicas = (s.server(master, one.address) for one in master.replicas.values() if not one.s_down)
    return (
        sum(identity.is_ours(one) and not one.loading and s.follows(one, master.address) for one in replicas) >= needed
    )


def _note_import(s: Situation, master: Master) -> None:
    is_unfinished = imports.unfinished(s, master) is not None
    for one in s.observations.masters[master.name].servers.values():
        one.is_in_import = is_unfinished


def answered(s: Situation, heard: i.SettingHeard) -> tuple[str, ...] | None:
    """One setting, or an error. The rules run after the last one."""
    observed = s.observations.servers.get(heard.link)
    if observed is None:
        return None
    if heard.has_waits:
        s.lineage(s.state.masters[heard.link.master]).uses_wait = True
    known, start = observed.durability, observed.file_start
    if start is not None and start.notes is None and (heard.error or heard.name == TITLE_SETTING):
        start.notes = Title.parse(heard.value).of_process(observed.started_at_s)
    if heard.error:
        known.settings_error = heard.error
        return None
    is_new_title = heard.name == TITLE_SETTING and heard.value != known.settings.get(TITLE_SETTING)
    was_slow = observed.notes.slow_disk is not None
    known.settings[heard.name] = heard.value
    is_first_title = heard.name == TITLE_SETTING and known.title_read_at_ms < (observed.command.opened_at_ms or 0)
    if heard.name == TITLE_SETTING:
        known.title_read_at_ms = s.now_ms
        if observed.notes.slow_disk is not None:
            known.slow_disk_ms = known.slow_disk_ms[0] if was_slow and known.slow_disk_ms else s.now_ms, s.now_ms
    if is_new_title:
        _note_import(s, s.state.masters[observed.master])
    if heard.name == LINK_STATE or is_first_title:  # ``overwrites.is_allowed`` waits for that title
        return observed.masters
    if heard.name != NAMES[-1]:
        return None
    known.settings_are_current, known.settings_read_at_ms = True, s.now_ms
    if _awaits_new_title(s, observed):
        s.due_sooner.append(observed)
    if known.settings_set_at_ms is None:
        known.settings_error = ""  # it was about CONFIG GET
    return observed.masters
