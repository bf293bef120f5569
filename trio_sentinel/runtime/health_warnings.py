"""Logs whatever would block a failover or refuses clients. Each reason is logged once while it lasts.

Problems that the log already shows (a dead sentinel, failed authentication, a full disk) are not repeated.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import trio

from trio_sentinel.interfaces import Log, Model
from trio_sentinel.model.diagnosis.explain import outlook
from trio_sentinel.model.diagnosis.steps import shown
from trio_sentinel.model.reasons.reason import Code, Reason, told_of
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Level

AT_ONCE: Final = 15
"""How many masters one call looks at in turn."""
MOST_RECHECKED: Final = 50
"""How many it looks at out of turn, because they have a reason that has not been logged yet."""
SAID: Final = 100
TOLD: Final = frozenset(
    code.value
    for code in (
        Code.NO_MAJORITY,
        Code.NO_QUORUM,
        Code.QUORUM_TOO_HIGH,
        Code.NOT_AGREED,
        Code.NO_MORE_EPOCHS,
        Code.NO_REPLICA,
        Code.NO_GOOD_REPLICA,
        Code.MAXMEMORY,
        Code.MAXCLIENTS,
        Code.RELAY_UNUSABLE,
        Code.RELAY_SUSPECT,
        Code.NO_NEW_CONNECTIONS,
        Code.LINK_DOWN,
        Code.LINK_SILENT,
        Code.CUT_OFF,
        Code.INFO_TOO_OLD,
        Code.FOREIGN_LOOPBACK,
        Code.COPIED_ID,
        Code.OTHER_MASTER,
    )
)


class HealthWarnings:
    """`look` is to be called every ten seconds. A reason counts when it is there twice in a row: after a start or a
    failover, servers and sentinels are found one after the other. An old master that is back says for some seconds that
    it is one, so this counts when it is there five times."""

    def __init__(self, model: Model, log: Log) -> None:
        self._model = model
        self._log = log
        self._waiting: list[str] = []
        self._found: dict[str, dict[tuple[str, str, bool], int]] = {}
        """Master -> place, code, and whether the master was down -> how often it was there, or `SAID`. An obstacle
        is logged again when a failover is needed."""

    async def look(self) -> None:
        """Look at the next masters. Clients are served in between."""
        masters = self._model.state.masters
        if not self._waiting:
            self._waiting = list(masters)
            self._found = {name: found for name, found in self._found.items() if name in masters}
        names, self._waiting = self._waiting[:AT_ONCE], self._waiting[AT_ONCE:]
        unconfirmed = [name for name, found in self._found.items() if min(found.values(), default=SAID) < SAID]
        for name in dict.fromkeys((*unconfirmed[:MOST_RECHECKED], *names)):
            if (master := masters.get(name)) is not None:
                self._look_at(master)
                await trio.lowlevel.checkpoint()

    def _look_at(self, master: Master) -> None:
        model = self._model
        if master.failover is not None or model.state.tilt_since_ms is not None:
            return  # events tell what happens now
        before, now = self._found.get(master.name, {}), dict[tuple[str, str, bool], int]()
        for place, reason, passes in self._reasons(master):
            key = place, reason.code, master.s_down and not place
            now[key] = min(before.get(key, 0) + 1, SAID)
            if (5 if passes else 2) <= now[key] < SAID:
                text = told_of(place, reason) if place else reason.text
                self._log(Level.WARNING, f"{master.name}: {text}. {reason.hint}")
                now[key] = SAID
        if now or before:
            self._found[master.name] = now

    def _reasons(self, master: Master) -> Iterator[tuple[str, Reason, bool]]:
        """Those that are worth a line, with the instance that they are about, and whether they will pass soon."""
        model = self._model
        seen = outlook(model.state, model.observations, master, model.now_ms())
        places = [("", (*seen.reasons, *seen.problems))]
        places += [(shown(model.state, at), (*one.refused, *one.problems)) for at, one in seen.replicas.items()]
        places += [(shown(model.state, master.peers[one].address), why) for one, why in seen.sentinels.items()]
        refused = {one.refused[0].code for one in seen.replicas.values() if one.refused}
        passing = Code.NO_GOOD_REPLICA.value if refused == {Code.SAYS_MASTER.value} else None
        for place, reasons in places:
            yield from ((place, reason, reason.code == passing) for reason in reasons if reason.code in TOLD)
