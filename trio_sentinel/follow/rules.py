"""Decides which server is the master, from the replies of sentinels and of the server. Pure: no I/O, and time is an
argument.

1. The address with the highest configuration epoch wins, so a partitioned sentinel cannot bring back an old master.
2. At startup, a single sentinel's answer is accepted only if no other responds.
3. An address is used only while a reachable sentinel reports it, and after the server has confirmed its role.
4. Once all reachable sentinels report another server, writes to the old one are blocked.
5. Any client that may publish on a server can pose as a sentinel, and be discovered. So while sentinels that the
   application configured answer, a server that none of them knows is not used.

Times are seconds on a monotonic clock.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final, TypeAlias

from attrs import Factory, define, evolve, frozen

from trio_sentinel.model.values import Address

MAX_SENTINELS: Final = 32
"""At most this many are asked; addresses beyond them that sentinels name are ignored."""
HURRY_S: Final = 0.5
"""The time between two questions while there is no master. Sentinels also tell a switch without being asked."""
FORGET_S: Final = 60.0
"""How long a sentinel that the program did not name is still asked after it last answered or another one named it. It
may be starting again, and the others may have been reset."""
ROLE_AGAIN_S: Final = (0.05, 0.1, 0.2, 0.5)
"""The time between two questions to a server that did not prove to be a master."""


@frozen
class Answer:
    """What a sentinel says about the master."""

    sentinel_id: str
    address: Address | None
    """None: it does not monitor a master with this name."""
    epoch: int = 0
    """The config epoch."""
    peers: Mapping[str, Address] = Factory(dict)
    """The other sentinels that it knows, by id."""
    replicas: tuple[Address, ...] = ()
    withheld: str = ""
    """Why it does not report the replicas, or the master."""
    hides_replicas: bool = False
    """Whether it counts more replicas than it lists, as with ``replica-announced no``."""
    is_relayed: bool = False
    """Whether `address` has the port of a relay, while `replicas` have the servers' own ports."""

    def may_know(self, server: Address) -> bool:
        """Whether `server` is its master or one of its replicas, as far as this answer shows."""
        if self.withheld or self.hides_replicas or server == self.address:
            return True
        return any(one.host == server.host for one in self.replicas) if self.is_relayed else server in self.replicas


@frozen
class AskSentinel:
    """Connect if there is no connection, subscribe to ``+switch-master``, and ask for an `Answer`."""

    sentinel: Address


@frozen
class Disconnect:
    """End the connection to a sentinel that does not answer."""

    sentinel: Address


@frozen
class AskRole:
    """Ask a server whether it is a master."""

    server: Address


Order: TypeAlias = AskSentinel | Disconnect | AskRole


@define
class _Sentinel:
    """One sentinel, as the follower sees it."""

    given: bool
    """Whether the program named it, and not another sentinel."""
    answer: Answer | None = None
    """The last one, while it can be reached."""
    settled: bool = False
    """Whether it has answered, or failed to."""
    asked_at: float | None = None
    """When the question was sent to which there is no answer yet."""
    known_at: float = float("-inf")
    """When it last answered, or another one named it."""
    settled_at: float = float("-inf")
    """When it answered or was lost."""
    ask_now: bool = True
    """Whether it has news, or was never asked."""
    problem: str = "no answer yet"

    def is_gone(self, now: float) -> bool:
        """Whether there has been no news of it for a long time."""
        return self.settled and self.answer is None and now - self.known_at > FORGET_S


class Follower:
    """Takes what was heard, and says what to do (`orders`), when (`due_at`), and where the master is."""

    def __init__(self, sentinels: Iterable[Address], *, ask_every: float = 3.0, timeout: float = 1.0) -> None:
        """A sentinel that says nothing is asked each `ask_every` seconds, and counts as silent after `timeout` seconds
        without an answer."""
        self._sentinels = {address: _Sentinel(given=True) for address in sentinels}
        self._ask_every = ask_every
        self._timeout = timeout
        self._forgotten: list[Address] = []  # their connections must be ended
        self._named: Address | None = None
        self._asked_where_to: Address | None = None  # the sentinel that says that the master moved
        self._epoch = 0
        self._is_named = False  # whether a sentinel that can be reached names it
        self._is_master = False
        self._role_problem = "not asked yet"
        self._roles_asked = 0
        self._asking_role = False
        self._ask_role_at = float("-inf")

    @property
    def named(self) -> Address | None:
        """The server to which connections may stay open; None: close all of them."""
        return self._named if self._asked_where_to is None else None

    @property
    def address(self) -> Address | None:
        """The master, for new connections; None while no sentinel reports one."""
        return self.named if self._is_named and self._is_master else None

    @property
    def epoch(self) -> int:
        """The config epoch with which the master was named last."""
        return self._epoch

    def replicas(self) -> tuple[frozenset[Address], str] | None:
        """The replicas of the master that is named, and why a sentinel withholds them. None while no sentinel
        answers."""
        answers = [one.answer for one in self._sentinels.values() if one.answer and one.answer.address == self.named]
        if not answers:
            return None
        found = frozenset(address for answer in answers for address in answer.replicas if self._may_use(address))
        return found - {self.named}, next((answer.withheld for answer in answers if answer.withheld), "")

    def problems(self) -> str:
        """Why there is no address, for people."""
        told = [f"sentinel {where}: {one.problem}" for where, one in self._sentinels.items() if one.problem]
        if self.named is not None and self._is_named and not self._is_master:
            told.append(f"server {self.named}: {self._role_problem}")
        return "; ".join(told) or "the sentinels do not agree"

    # ---------------------------------------------------------------- what was heard

    def heard(self, sentinel: Address, answer: Answer, now: float) -> None:
        one = self._sentinels.get(sentinel)
        if one is None:
            return
        if not answer.sentinel_id:  # Redis before 6.2 does not tell it
            answer = evolve(answer, sentinel_id=str(sentinel))
        one.answer, one.settled, one.asked_at = answer, True, None
        one.settled_at = one.known_at = now
        one.problem = "" if answer.address else answer.withheld or "it does not monitor a master with this name"
        self._forget_second_addresses(answer.sentinel_id)
        self._meet(now)
        self._choose(now)

    def switched(self, sentinel: Address, old: Address) -> None:
        """A sentinel published ``+switch-master``. It is queried immediately for its current state. Until it answers,
        nothing may be written to the `old` master."""
        if sentinel in self._sentinels:
            self._sentinels[sentinel].ask_now = True
            if old == self.named:
                self._asked_where_to = sentinel

    def lost(self, sentinel: Address, problem: str, now: float) -> None:
        """A sentinel cannot be reached, or its connection ended."""
        one = self._sentinels.get(sentinel)
        if one is None:
            return
        one.answer, one.settled, one.asked_at, one.settled_at = None, True, None, now
        one.ask_now, one.problem = False, problem
        self._meet(now)
        self._choose(now)

    def role_told(self, server: Address, problem: str | None, now: float) -> None:
        """A server said that it is a master (`problem` is None), or did not."""
        if server != self._named:
            return
        self._asking_role = False
        self._is_master = problem is None
        self._role_problem = problem or ""
        if problem is not None:
            self._ask_role_at = now + ROLE_AGAIN_S[min(self._roles_asked, len(ROLE_AGAIN_S)) - 1]

    def doubted(self, server: Address, now: float) -> None:
        """A connection to the master failed: it is handed out again when it has proven itself again."""
        if server != self._named or not self._is_master:
            return
        self._is_master = False
        self._role_problem = "a connection failed"
        self._roles_asked, self._ask_role_at = 0, now

    # ---------------------------------------------------------------- what to do

    def due_at(self) -> float:
        """When `orders` has something new, if nothing is heard before."""
        times = [self._due_at(one) for one in self._sentinels.values()]
        if self._wants_role():
            times.append(self._ask_role_at)
        return min(times, default=float("inf"))

    def orders(self, now: float) -> list[Order]:
        """What must be done now. Each question is ordered once."""
        found: list[Order] = [Disconnect(sentinel) for sentinel in self._forgotten]
        self._forgotten.clear()
        for address, one in list(self._sentinels.items()):
            if now < self._due_at(one):
                continue
            if one.asked_at is None:
                one.asked_at, one.ask_now = now, False
                found.append(AskSentinel(address))
            else:
                found.append(Disconnect(address))
                self.lost(address, f"no answer within {self._timeout:g} s", now)
        if self._named is not None and self._wants_role() and now >= self._ask_role_at:
            self._asking_role = True
            self._roles_asked += 1
            found.append(AskRole(self._named))
        return found

    def _wants_role(self) -> bool:
        return self._named is not None and self._is_named and not self._is_master and not self._asking_role

    def _due_at(self, one: _Sentinel) -> float:
        """When a sentinel must be asked, or has not answered in time."""
        if one.asked_at is not None:
            return one.asked_at + self._timeout
        if one.ask_now:
            return one.settled_at
        return one.settled_at + (self._ask_every if self.address is not None else min(HURRY_S, self._ask_every))

    # ---------------------------------------------------------------- other sentinels

    def _forget_second_addresses(self, sentinel_id: str) -> None:
        """One sentinel may have two addresses, of which the program has given one."""
        sentinels = self._sentinels.items()
        same = [where for where, one in sentinels if one.answer and one.answer.sentinel_id == sentinel_id]
        for where in sorted(same, key=lambda where: not self._sentinels[where].given)[1:]:
            self._forget(where)

    def _forget(self, sentinel: Address) -> None:
        del self._sentinels[sentinel]
        self._forgotten.append(sentinel)

    def _meet(self, now: float) -> None:
        """Ask also those that the given ones name, as soon as it is clear who of them answers."""
        if any(one.given and not one.settled for one in self._sentinels.values()):
            return
        answers = [one.answer for one in self._sentinels.values() if one.answer is not None]
        ids = {answer.sentinel_id for answer in answers}
        named = {address: run_id for answer in answers for run_id, address in answer.peers.items()}
        for address, run_id in named.items():
            if address in self._sentinels:
                self._sentinels[address].known_at = now
            elif run_id not in ids and len(self._sentinels) < MAX_SENTINELS:
                self._sentinels[address] = _Sentinel(given=False, known_at=now)
        for address, one in list(self._sentinels.items()):
            if answers and one.is_gone(now) and not one.given:
                self._forget(address)

    # ---------------------------------------------------------------- which address

    def _choose(self, now: float) -> None:
        """Decide whom to follow, after an answer came or a sentinel was lost."""
        if self._asked_where_to in self._sentinels:
            one = self._sentinels[self._asked_where_to]
            if one.ask_now or one.asked_at is not None:
                return
        self._asked_where_to = None
        answers = {one.answer.sentinel_id: one.answer for one in self._sentinels.values() if one.answer is not None}
        said = [(answer.address, answer) for answer in answers.values() if answer.address is not None]
        # The current master stays eligible: a configured sentinel may return with a file that predates it.
        said = [(address, answer) for address, answer in said if address == self._named or self._may_use(address)]
        if not said:
            self._is_named = False  # the master is unknown, so connections stay as they are, and there are no new ones
            return
        newest = max(answer.epoch for _, answer in said)
        votes = Counter(address for address, answer in said if answer.epoch == newest)
        best, count = min(votes.items(), key=lambda item: (item[0] != self._named, -item[1], item[0]))
        known = 1 + max(len(one.peers) for address, one in said if address == best)
        if self._may_follow(best, newest, count, known, now):
            self._epoch = newest
            self._follow(best, now)
        else:
            stays = any(address == self._named for address, _ in said)
            self._follow(self._named if stays else None, now)

    def _may_use(self, server: Address) -> bool:
        """Whether `server` may be sent the password (rule 5). A failover promotes a known replica, so it does not wait
        for the configured sentinels to learn of it."""
        configured = [one.answer for one in self._sentinels.values() if one.given and one.answer and one.answer.address]
        return not configured or any(answer.may_know(server) for answer in configured)

    def _may_follow(self, best: Address, epoch: int, count: int, known: int, now: float) -> bool:
        """Whether `best` is right, which `count` of `known` sentinels name with the newest `epoch` heard now."""
        if epoch < self._epoch:
            # They have old knowledge, unless an operator has reconfigured all of them. One may be gone for good.
            return count == sum(1 for one in self._sentinels.values() if not one.is_gone(now))
        if best == self._named or count * 2 > known:
            return True
        if self._named is None:
            return all(one.settled for one in self._sentinels.values())
        return epoch > self._epoch

    def _follow(self, address: Address | None, now: float) -> None:
        self._is_named = address is not None
        if address == self._named:
            return
        self._named = address
        self._is_master = self._asking_role = False
        self._role_problem = "not asked yet"
        self._roles_asked, self._ask_role_at = 0, now
