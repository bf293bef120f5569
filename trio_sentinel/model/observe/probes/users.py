"""ACL LIST: the users of each server, for the comparison of replicas with their master."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model import inputs as i
from trio_sentinel.model.effects import Effect, ReadUsers
from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.observe import pace
from trio_sentinel.model.servers import crash, identity
from trio_sentinel.model.servers.comparison.replicas import MAX_WITH_USERS
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master

PERIOD_MS: Final = 30_000
GAP_MS: Final = 2000
"""Each reading takes a connection. With many servers the period grows, so that there is one in this time."""
DENIED_PERIOD_MS: Final = 600_000
"""The permission is optional, and each denial is an entry in the server's ACL LOG."""


def ask(s: Situation, master: Master, observed: ServerObservation, effects: list[Effect]) -> None:
    """Read the users of a server whose time has come. That cannot be put off if crash detection waits for it."""
    if not crash.is_untried(s, master, observed) and _is_put_off(s, master, observed):
        return
    round_ms, is_first = GAP_MS * len(s.observations.servers), observed.users_due_ms == 0
    if is_first and round_ms > PERIOD_MS:  # not all at once after a start
        observed.users_due_ms = s.now_ms + observed.number * GAP_MS % round_ms
        return
    observed.users_due_ms = s.now_ms + max(PERIOD_MS, round_ms)
    effects.append(ReadUsers(observed.link))


def _is_put_off(s: Situation, master: Master, observed: ServerObservation) -> bool:
    is_compared = observed.identified and 0 < len(master.replicas) <= MAX_WITH_USERS and identity.is_ours(observed)
    return not is_compared or s.is_overloaded or pace.is_urgent(master)


def answered(s: Situation, heard: i.UsersHeard) -> None:
    """Note the users. When they have changed, those of the other servers have probably been changed too."""
    observed = s.observations.servers.get(heard.link)
    if observed is None:
        return
    if observed.users is not None and heard.users not in (None, observed.users):
        for other in s.observations.masters[observed.master].servers.values():
            if other is not observed and not other.hides_users:
                other.users_due_ms = s.now_ms
    observed.users, observed.hides_users = heard.users, heard.users is None
    if observed.hides_users:
        observed.users_due_ms = max(observed.users_due_ms, s.now_ms + DENIED_PERIOD_MS)
