"""Whether the configured master imports the data of an outside server (docs/migrating.md)."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.inputs import HelloHeard
from trio_sentinel.model.observations import NEVER_SYNCED_MS, ServerObservation
from trio_sentinel.model.reasons.reason import Code, Reason, because, noted
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.records.title import TITLE_SETTING, Migration, Stage
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import LINK_STATE, Address, Millis, Role

FIRST_LINK_MS: Final = 300_000
"""An import may wait this long for its first snapshot to begin. The source may have to finish another first."""
SOURCE_PING_MS: Final = 12_000
"""By default, an idle source pings its replicas every 10 s. Its timer and the rounding in INFO can each add 1 s."""
_LAST_IO: Final = re.compile(rb"\nmaster_last_io_seconds_ago:([0-9]{1,19})")


def copies_outside_server(s: Situation, master: Master) -> bool:
    """Whether the configured master replicates from a server that no file names, and had no data of its own, as in a
    migration. A failover would then rescue nothing, and would end the copy unnoticed."""
    if master.role is not Role.REPLICA:
        return False
    observed = s.server(master)
    # An epoch shows only that some failover has happened. The title shows that an import has begun since.
    is_recorded = observed.notes.before_import is not None and bool(observed.master_port)
    has_never_led = not (master.ledger.entries or observed.was_leading) and (is_recorded or not master.config_epoch)
    return (has_never_led or was_redirected_empty(s, master)) and _follows_an_outsider(s, master)


def needs_title(s: Situation, master: Master) -> bool:
    """Whether the master's title can show an import, or the stage of one."""
    observed = s.server(master)
    is_unknown = master.role is Role.REPLICA and not (master.ledger.entries or observed.was_leading)
    may_import = is_unknown and bool(observed.master_port) and _follows_an_outsider(s, master)
    return may_import or copies_outside_server(s, master)


def blockers(s: Situation, master: Master) -> Iterator[Reason]:
    """Why an operator cannot change the master: its successor would not continue the copy."""
    if copies_outside_server(s, master) and not master.s_down:
        reason = because(Code.MIGRATING, leader=s.server(master).replicates_from)
        yield noted(reason, Note.END_IMPORT, master=master.name)


def is_cutting_over(observed: ServerObservation) -> bool:
    """Whether ``import`` has begun to fence the server that this one copies."""
    note = observed.notes.migration
    return note is not None and note.stage is Stage.CUTOVER


def source_silent_ms(observed: ServerObservation) -> Millis:
    """For how long the source has sent nothing, if it has missed a ping; otherwise 0. A link to a dead host counts as
    up until ``repl-timeout``. Only reports need this, so it is parsed on demand."""
    silent_ms = 1000 * int(found[1]) if (found := _LAST_IO.search(observed.info_text)) else 0
    return silent_ms if silent_ms > SOURCE_PING_MS else 0


def unfinished(s: Situation, master: Master) -> Migration | None:
    """The newest record in the titles that were read, unless its import has ended."""
    servers = s.observations.masters[master.name].servers.values()
    note = max(filter(None, (one.notes.migration for one in servers)), default=None)
    return note if note is not None and note.stage in (Stage.COPYING, Stage.CUTOVER) else None


def unverified_cutover(s: Situation, master: Master) -> Iterator[Reason]:
    """That the copy has ended during a cutover. The master's title must have been read since its promotion, which
    comes with the last record. A replica may have missed that record."""
    if master.role is Role.MASTER and s.server(master).durability.title_read_at_ms >= master.role_since_ms:
        if (note := unfinished(s, master)) is not None and note.stage is Stage.CUTOVER:
            yield because(Code.CUTOVER_UNVERIFIED, source=note.source, master=master.name)


def is_hello_of_source(s: Situation, master: Master, named: Address) -> bool:
    """An import also replicates the hellos of its source's sentinels. A failover of ours would have promoted a known
    replica instead of `named`. This needs no peers, and holds while the master is down."""
    if master.role is not Role.REPLICA or not s.server(master).master_port:
        return False
    if not (master.ledger.is_empty or _may_be_noted(s, master, named)):
        return False
    return _follows_an_outsider(s, master) and not any(s.state.same_address(named, one) for one in _replicas(master))


def _may_be_noted(s: Situation, master: Master, source: Address) -> bool:
    """Whether the servers' titles show an import. A sentinel that has started without state knows it only from them,
    so it skips the first round of hellos unless it has read the master's title."""
    observed = s.server(master)
    if TITLE_SETTING not in observed.durability.settings and copies_outside_server(s, master):
        if s.now_ms - master.role_since_ms < s.state.timing.publish_period_ms:
            return True
    notes = (s.server(master, one).notes.migration for one in (master.address, *master.replicas))
    sources = (one.source for one in notes if one is not None and one.stage in (Stage.COPYING, Stage.CUTOVER))
    return observed.notes.before_import is not None or str(source) in sources


def is_copied_hello(state: SentinelState, heard: HelloHeard) -> bool:
    """Whether an unknown sentinel's hello on one of our servers advertises none of them. Sentinels publish only on
    their own servers, so it came with the data. It can arrive before INFO shows an import, and after the cutover."""
    master = state.masters.get(heard.hello.master)
    if master is None or heard.server is None or heard.hello.run_id in master.peers:
        return False
    return not any(state.same_address(heard.hello.named, one) for one in (master.address, *_replicas(master)))


def _follows_an_outsider(s: Situation, master: Master) -> bool:
    return not any(s.follows(s.server(master), address) for address in (master.address, *_replicas(master)))


def _replicas(master: Master) -> list[Address]:
    return [one.address for one in master.replicas.values() if not one.upstream]


def was_redirected_empty(s: Situation, master: Master) -> bool:
    """Whether the master was empty when it became a replica, and only an operator can have made it one: it was not
    detached (port 0), not restarted with an outdated ``replicaof``, and not replaced by one of its replicas."""
    observed = s.server(master)
    if master.role is not Role.REPLICA or not master.ledger.is_empty or not observed.master_port:
        return False
    if observed.restarted_at_ms is not None and master.role_since_ms <= observed.restarted_at_ms:
        return False
    is_arriving = observed.master_link_up or observed.syncing or observed.loading
    if not is_arriving and observed.master_link_down_ms == NEVER_SYNCED_MS:
        if not observed.was_leading:
            return False  # it may have restarted while this sentinel was down
        if not _is_intended(observed):
            return False
        if s.now_ms - max(observed.conf_changed_at_ms, observed.syncing_at_ms) > FIRST_LINK_MS:
            return False  # it has copied nothing, so a failover loses nothing
    return not any(one.role is Role.MASTER and not (one.upstream or one.s_down) for one in master.replicas.values())


def _is_intended(observed: ServerObservation) -> bool:
    """Whether ``import`` has announced the copy, or the source has answered. INFO does not tell a dead address from a
    source that prepares its snapshot, but ROLE does. If the server denies that, the copy is not interrupted."""
    is_unreached = observed.durability.settings.get(LINK_STATE) in ("connect", "connecting")
    is_announced = observed.notes.before_import is not None
    return is_announced or observed.syncing_at_ms >= observed.conf_changed_at_ms or not is_unreached
