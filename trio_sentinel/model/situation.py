"""The context of a rule: state, observations, time and random numbers. The rules in ``decide/`` only read it; the
engine and the probes also use it to record timers that were brought forward."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol

from msgspec import Struct, field

from trio_sentinel.model.connect_queue import ConnectQueue
from trio_sentinel.model.events import Unpause
from trio_sentinel.model.observations import (
    NEVER_MS,
    Lineage,
    Observations,
    Opinion,
    PeerObservation,
    ServerObservation,
    Timer,
)
from trio_sentinel.model.state import Master, Replica, SendingPromotion, SentinelState, WaitingForPromotion
from trio_sentinel.model.structs import often_set
from trio_sentinel.model.values import Address, Hello, Members, Millis, Role, RunId, ServerLink

STILL_REPLICA_MS = 2000
"""A candidate whose last INFO is older than this may have been promoted since."""


SPARING_MASTERS: Final = 6
"""With this many masters or more, nothing is asked twice, and hellos on servers may wait to be read together."""
MANY_MASTERS: Final = 128
"""With this many masters or more, probes are spread over the period. With fewer, all links are probed at the same
moment, and all replies are read at the next one."""
FALLEN_GAP_MS: Final = 20
"""How long it is good enough to know which masters had fallen."""
LISTENED_PERIODS: Final = 4
"""After this many hellos from each peer, this sentinel knows what was decided while it was stalled."""
LEAST_ELECTION_MS: Final = 5000
"""An election needs two saves, one after the other, and losers ask again soon. A shorter `failover-timeout` makes
neither disks nor links faster: with less time, voters would stand while the losers ask them."""
MOST_DOUBLINGS: Final = 5
"""A time limit grows to 32 times its usual length. That of a promotion is then near stock's three minutes."""
RECENT_MS: Final = 30_000
"""A master that is down for longer has not fallen just now."""
NO_MASTERS: Final[tuple[str, ...]] = ()
"""What was heard makes no rule run, but the handler of that input in ``engine.py`` may decide something."""


class RandomSource(Protocol):
    """The source of random numbers. A drawn number is stored in the event that depends on it."""

    def below(self, limit: int) -> int:
        """A uniform integer in 0..limit-1."""


class Pace(Struct, eq=False):
    """How probes are timed with the current number of masters and links (``pace.py``)."""

    many_masters: int = MANY_MASTERS
    """How many are many."""

    phase_ms: Millis = 0
    """When in a period this sentinel sends its probes. It comes from the run id, so that not all sentinels probe in the
    same millisecond."""
    sparing: bool = False
    """Whether a hello is a PING as well, and other sentinels are told seldom what they know."""
    grid_ms: Millis = 0
    """With many masters, the time between the probes of one link and those of the next; 0 with few: all share one
    wake-up."""
    ping_ms: Millis = NEVER_MS
    """The PING period of masters and peers where few links are watched; NEVER_MS: the usual one."""
    overloaded_until_ms: Millis = 0
    """See ``pace.note_overload``."""
    pings_a_second: int = 0
    """How many PINGs a second may be sent to probe more often than stock does. It suffices where few servers are
    watched."""


@often_set
class Situation(Struct, eq=False):
    """What one sentinel knows now."""

    state: SentinelState
    observations: Observations
    rng: RandomSource
    now_ms: Millis
    heard_until_ms: Millis = NEVER_MS
    """What was sent to us up to this moment has been heard."""
    time_passed: bool = False
    """Whether the current input is TimePassed."""
    pace: Pace = field(default_factory=Pace)
    connect_queue: ConnectQueue = field(default_factory=ConnectQueue)
    due_sooner: list[Timer] = field(default_factory=list)
    """Timers at which something is due sooner than planned, because of what was heard."""
    urgent: set[str] = field(default_factory=set)
    """The masters whose replies are read immediately (``pace.may_wait``)."""
    hellos: dict[str, Hello] = field(default_factory=dict)
    """The hello about each master, kept until a decision changes what it says."""
    candidacies: dict[str, None] = field(default_factory=dict)
    """The masters for which this sentinel is currently a candidate."""
    _fallen: tuple[Millis, tuple[str, ...]] = (-NEVER_MS, ())
    """When `fallen` looked last, and what it found."""

    @property
    def judged_ms(self) -> Millis:
        """The moment as of which silence is judged. Where this process gets little time, it is some seconds ago: what
        has come since lies unread."""
        return min(self.now_ms, self.heard_until_ms)

    @property
    def is_overloaded(self) -> bool:
        """Whether there is more to do than there is time for: those who answer are asked less often then."""
        return self.now_ms < self.pace.overloaded_until_ms

    def fallen(self, good_for_ms: Millis = FALLEN_GAP_MS) -> tuple[str, ...]:
        """The masters that have failed just now: they do not answer. Those that fail at the same moment are marked as
        down one after the other, and a candidate that only looks at those already down starts an election too soon for
        the first ones. They are found anew only after a moment, because that looks at all servers."""
        found_at_ms, found = self._fallen
        if self.now_ms - found_at_ms > good_for_ms:
            found = tuple(
                observed.master
                for observed in self.observations.servers.values()
                if observed.ping_since_ms is not None and observed.is_configured_master and self._has_fallen(observed)
            )
            self._fallen = self.now_ms, found
        return found

    def _has_fallen(self, observed: ServerObservation) -> bool:
        since_ms, down_after_ms = observed.ping_since_ms, observed.down_after_ms
        if observed.refused_since_ms is not None and self.state.extras.detect.crash_after_ms is not None:
            since_ms, down_after_ms = observed.refused_since_ms, self.state.extras.detect.crash_after_ms
        elif (probes := observed.host_silence) is not None and probes.ping_since_ms == since_ms and probes.misses:
            down_after_ms = min(down_after_ms, self.state.extras.detect.host_after_ms or down_after_ms)
        return since_ms is not None and down_after_ms // 2 < self.now_ms - since_ms < down_after_ms + RECENT_MS

    def server(self, master: Master, address: Address | None = None) -> ServerObservation:
        """What is observed of the server at `address`, by default of the master itself."""
        return self.observations.servers[master.name, master.address if address is None else address]

    def confirmations(self, master: Master) -> int:
        """How many replicas must confirm a write in durable mode (W); 0 without it. While sentinels differ, clients
        may wait for as few as the lowest of them says."""
        extras = self.state.extras
        if not extras.durable:
            return 0  # the default mode asks on every timer
        replicas = extras.confirmations(master.name)
        if replicas > 1:
            told = (one.members for one in self.observations.masters[master.name].opinions.values())
            return min((replicas, *(one.confirmations for one in told if one is not None)))
        return replicas

    def lineage(self, master: Master) -> Lineage:
        """The replication IDs and processes that were seen with `master`."""
        return self.observations.masters[master.name].lineage

    def server_of(self, link: ServerLink) -> tuple[Master, Replica | None] | None:
        """The master and the replica (None for the master itself) at the other end of a link."""
        master = self.state.masters.get(link.master)
        if master is None:
            return None
        if link.address == master.address:
            return master, None
        replica = master.replicas.get(link.address)
        return None if replica is None else (master, replica)

    def follows(self, observed: ServerObservation, address: Address) -> bool:
        """Whether a server said last that its master is at `address`."""
        return observed.master_host is not None and self.state.same_address(observed.replicates_from, address)

    def opinion(self, master: Master, run_id: RunId) -> Opinion:
        """What a peer last said about `master`."""
        return self.observations.opinions[master.name, run_id]

    def peers_listing(
        self, master: Master, address: Address, among: Callable[[Members], tuple[Address, ...]]
    ) -> list[RunId]:
        """The peers that are up, and have the server in that list of their last report."""
        up = ((one, self.opinion(master, one).members) for one, peer in master.peers.items() if not peer.s_down)
        same = self.state.same_address
        return [one for one, report in up if report and any(same(listed, address) for listed in among(report))]

    def peer(self, run_id: RunId) -> PeerObservation:
        """What is observed of another sentinel process."""
        return self.observations.peers[run_id]

    def awaits_ip(self, host: str) -> bool:
        """Whether the resolver has not answered for `host` yet: until then nothing is concluded from this name. A name
        that no longer has an address, like that of a removed container, is compared as it is written."""
        return self.state.ip(host) == "" and host not in self.observations.unresolvable

    def same_server(self, one: Master | Replica, other: Master | Replica) -> bool:
        """Whether two records are of one server: at the same address, or the same process at two addresses. If one
        were ordered to follow the other, the server would follow itself."""
        if one.run_id is not None and one.run_id == other.run_id:
            return True
        return self.state.same_address(one.address, other.address)

    def fresh(self, opinion: Opinion) -> bool:
        """Whether an opinion still counts: at most five asking periods old (protocol/monitoring.md 7.3)."""
        return self.now_ms - opinion.answered_at_ms <= 5 * self.state.timing.ask_period_ms

    def is_recent(self, hello_at_ms: Millis) -> bool:
        """Whether a sentinel that said a hello then is still heard."""
        return self.now_ms - hello_at_ms <= LISTENED_PERIODS * self.state.timing.publish_period_ms

    def named(self, master: Master) -> list[Address]:
        """Where the master is by the words of all sentinels that are heard and have said so under its epoch."""
        opinions = (self.opinion(master, run_id) for run_id in master.peers)
        said = [one.known_hello for one in opinions if self.is_recent(one.hello_at_ms)]
        return [one.named for one in said if one is not None and one.config_epoch == master.config_epoch]

    def tilt_ms(self) -> Millis:
        """How long this sentinel decides nothing after time jumped (protocol/monitoring.md 8): until it has listened
        again for as long as it takes to find out who does not answer, and what others have decided. In stock it is
        always half a minute, during which a master may die."""
        timing = self.state.timing
        silent_ms = max((master.settings.down_after_ms for master in self.state.masters.values()), default=0)
        return min(timing.tilt_period_ms, max(silent_ms, LISTENED_PERIODS * timing.publish_period_ms))

    def limit_ms(self, master: Master, usual_ms: Millis) -> Millis:
        """A time limit that can make an attempt fail. `usual_ms` suits quick disks and links; as a fixed limit, it
        would fail every attempt on slow ones. So it doubles with each attempt that has run out of time, and allows for
        two saves: this sentinel's own, and that of a peer (decisions/0023)."""
        return (usual_ms << min(master.timeouts, MOST_DOUBLINGS)) + 2 * self.observations.save_ms

    def election_ms(self, master: Master) -> Millis:
        """How long an election may take (protocol/failover.md 3.2)."""
        longest_ms = max(master.settings.failover_timeout_ms, LEAST_ELECTION_MS)
        return self.limit_ms(master, min(self.state.timing.election_timeout_ms, longest_ms))

    def is_healthy(self, master: Master) -> bool:
        """Whether the master is well enough to order others to follow it (protocol/monitoring.md 5.3)."""
        observed = self.server(master)
        return (
            master.role is Role.MASTER
            and not master.s_down
            and not master.o_down
            and observed.info_at_ms is not None
            and self.now_ms - observed.info_at_ms < 2 * self.state.timing.info_period_ms
        )

    def unpause(self, master: Master) -> Unpause | None:
        """How to let the writers go on that are paused for a coordinated failover; None if none are or it is not safe.

        Once the master was ordered to hand over, it is safe only while the candidate is known to be a replica still:
        aborting a handover that is already complete would leave two masters. Otherwise the master's own timeout ends
        the pause.
        """
        running = master.failover
        if running is None or not running.pauses_writers:
            return None
        if isinstance(running.phase, SendingPromotion):
            return Unpause.UNPAUSE if running.phase.demoted_at_ms is None else Unpause.RESTORE
        demoted = isinstance(running.phase, WaitingForPromotion) and running.phase.demoted
        candidate = None if running.promoted is None else master.replicas.get(running.promoted)
        if candidate is None or candidate.role is not Role.REPLICA or candidate.s_down:
            return None
        heard_at_ms = self.server(master, candidate.address).info_at_ms
        if heard_at_ms is None or self.now_ms - heard_at_ms > STILL_REPLICA_MS:
            return None
        if demoted:  # the order to be the master comes with an INFO: any later one shows whether it was obeyed
            return Unpause.RESTORE if heard_at_ms > running.phase_since_ms else None
        return Unpause.ABORT_HANDOVER

    def up_for(self, replica: Replica, length_ms: Millis) -> bool:
        """Whether `replica` did not enter S_DOWN within the last `length_ms` (protocol/monitoring.md 5.3,
        no-down-for)."""
        since = replica.s_down_since_ms
        return since is None or self.now_ms - since > length_ms
