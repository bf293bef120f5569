"""Log lines that belong to no event, with the texts of redis-sentinel, which operators look for (protocol/events.md 3).

1. A line about an input is written just before the model gets the input. Nothing here decides anything.
2. A line that would be repeated (a name is looked up for every connection) is written once, until something changes.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any, Final

from trio_sentinel.interfaces import Clock, Log
from trio_sentinel.model.decide.topology import MAX_REPLICAS
from trio_sentinel.model.diagnosis.explain import next_attempt_at_ms
from trio_sentinel.model.events import AgreedDown, Event, FailoverAborted, MasterRemoved, VoteCast, WentDown
from trio_sentinel.model.inputs import (
    AccessDenied,
    BadHelloHeard,
    HelloHeard,
    InfoHeard,
    LinkLost,
    LinkOpened,
    NameResolved,
    OpinionHeard,
    OrdersTried,
)
from trio_sentinel.model.observations import OF_TLS, Observations, is_login_error
from trio_sentinel.model.observe.on_input import MAX_STRANGERS
from trio_sentinel.model.peers import trust
from trio_sentinel.model.reasons.hosts import fault_of
from trio_sentinel.model.reasons.reason import hint_about
from trio_sentinel.model.servers.imports import is_copied_hello
from trio_sentinel.model.servers.problems import denied_commands, refusal
from trio_sentinel.model.state import SentinelState
from trio_sentinel.model.values import Address, Channel, InfoReading, Level, LinkId, Millis, PeerLink, Subject, is_ip
from trio_sentinel.runtime.sockets.dialing import CANNOT_BIND
from trio_sentinel.wire.proofs import REFUSED, UNPROVEN

MAX_NAMES: Final = 1024
"""How many unresolved names are remembered. When there are more, their lines are written again."""
MAX_LONG_INFOS: Final = 8
"""At most this many servers of one master are named because of their long INFO."""


class Diagnostics:
    """`about` maps the type of an input to the method that logs it; `hear` must get every event."""

    def __init__(self, state: SentinelState, observations: Observations, clock: Clock, log: Log) -> None:
        self._state = state
        self._observations = observations
        self._clock = clock
        self._log = log
        self._unresolved: set[str] = set()
        self._unusable: set[str] = set()  # announced addresses
        self._unproven: set[str] = set()  # peers, of which there are few
        self._delayed: dict[str, Millis] = {}  # master -> the attempt after which it has to wait
        self._long_infos: dict[str, set[Address]] = {}  # master -> its servers whose INFO was too long
        self._full: set[str] = set()  # masters that have more replicas than are watched
        self.about: Final[dict[type, Callable[[Any], None]]] = {
            OpinionHeard: self._vote,
            HelloHeard: self._hello,
            BadHelloHeard: self._bad_hello,
            InfoHeard: self._info,
            NameResolved: self._name,
            LinkLost: self._lost,
            AccessDenied: self._denied,
            OrdersTried: self._tried,
            LinkOpened: self._opened,
        }

    def hear(self, events: tuple[Event, ...]) -> None:
        """Log when a failover must wait although the master is down, and when a master is down although it was not
        silent for long."""
        for event in events:
            if isinstance(event, WentDown) and (event.crashed or event.host_silent):
                self._log(Level.WARNING, f"{event.subject} is down: {event.why}")
            elif isinstance(event, AgreedDown | VoteCast | FailoverAborted):
                self._delay(event.subject.master)
            elif isinstance(event, MasterRemoved):
                self._delayed.pop(event.subject.master, None)
                self._long_infos.pop(event.subject.master, None)
                self._full.discard(event.subject.master)

    def _delay(self, name: str) -> None:
        master = self._state.masters.get(name)
        if master is None or not master.o_down or master.failover is not None or master.attempt_at_ms is None:
            return
        now_ms = self._clock.now_ms()
        wait_ms = next_attempt_at_ms(self._state, self._observations, master, now_ms) - now_ms
        if wait_ms <= 0 or self._delayed.get(name) == master.attempt_at_ms:
            return
        self._delayed[name] = master.attempt_at_ms
        until = time.ctime((self._clock.wall_ms() + wait_ms) / 1000)
        self._log(Level.NOTICE, f"Next failover delay: I will not start a failover before {until}")

    def _vote(self, heard: OpinionHeard) -> None:
        master = self._state.masters.get(heard.master)
        known = self._observations.opinions.get((heard.master, heard.peer.run_id))
        if heard.down is None or heard.leader is None or master is None or known is None:
            return
        if heard.address == master.address and heard.leader_epoch != known.vote_epoch:
            self._log(Level.NOTICE, f"{heard.peer.run_id} voted for {heard.leader} {heard.leader_epoch}")

    def _hello(self, heard: HelloHeard) -> None:
        """Without ``resolve-hostnames`` the hello of a sentinel that announces a host name is ignored; this line says
        why."""
        hello, state = heard.hello, self._state
        if state.peer_rules.required and self._is_new_unauthenticated_peer(heard):
            where = Address(hello.host, hello.port)
            text = f"Ignoring unauthenticated peer {where}, which claims to be a sentinel of {hello.master}"
            if is_copied_hello(state, heard):
                text += f" at {hello.named}. That is outside this deployment, as is expected during an import"
            self._log(Level.WARNING, text)
            return
        if not (state.settings.resolve_hostnames or is_ip(hello.host)) and hello.master in state.masters:
            self._fail(hello.host)

    def _bad_hello(self, heard: BadHelloHeard) -> None:
        if heard.master in self._state.masters:
            self._tell_unusable(heard.host, f"Sentinel {heard.run_id} of {heard.master} announces")

    def _unusable_replicas(self, name: str, reading: InfoReading) -> None:
        """Log once which replicas are missing because of their address."""
        names = self._state.settings.resolve_hostnames
        faulty = [str(one) for one in reading.replicas if fault_of(one.host, names=names) is not None]
        for text in (*faulty, *reading.unusable):
            self._tell_unusable(text, f"The master {name} lists a replica at")

    def _tell_unusable(self, address: str, who: str) -> None:
        if address not in self._unusable and len(self._unusable) < MAX_NAMES:
            self._unusable.add(address)
            self._log(Level.WARNING, f"{who} {address}, which cannot be used. SENTINEL EXPLAIN shows what to change")

    def _is_new_unauthenticated_peer(self, heard: HelloHeard) -> bool:
        hello, strangers = heard.hello, self._observations.strangers
        if hello.master not in self._state.masters or hello.run_id in (self._state.my_id, *strangers):
            return False
        known = trust.is_heard(self._state, hello.run_id, Address(hello.host, hello.port), heard.proof)
        return not known and len(strangers) < MAX_STRANGERS

    def _info(self, heard: InfoHeard) -> None:
        """Log once what of an INFO is not used: the end of a long one, and more replicas than are watched."""
        name, address = heard.link.master, heard.link.address
        if heard.size > len(heard.text):
            named = self._long_infos.setdefault(name, set())
            subject = self._subject(heard.link)
            if subject is not None and address not in named and len(named) < MAX_LONG_INFOS:
                named.add(address)
                self._log(
                    Level.WARNING,
                    f"The INFO of {subject} has {heard.size} bytes. Only the first {len(heard.text)} are read, and "
                    "this server is polled less often. Check who can write to it",
                )
        master = self._state.masters.get(name)
        if master is not None and master.address == address and heard.reading is not None:
            if heard.reading.unusable or any(one not in master.replicas for one in heard.reading.replicas):
                self._unusable_replicas(name, heard.reading)
        if master is None or len(master.replicas) < MAX_REPLICAS or name in self._full or heard.reading is None:
            return
        if master.address == address and any(one not in master.replicas for one in heard.reading.replicas):
            self._full.add(name)
            self._log(
                Level.WARNING,
                f"{self._subject(heard.link)} has more than {MAX_REPLICAS} replicas. The others are not "
                "monitored. Check who can write to it, then forget those that do not exist with SENTINEL RESET "
                f"{name}",
            )

    def _name(self, heard: NameResolved) -> None:
        if heard.ip is None:
            self._fail(heard.host)
        else:
            self._unresolved.discard(heard.host)

    def _lost(self, heard: LinkLost) -> None:
        """Log only a connection that could not be tried, and one that TLS ended. Refused and closed connections are
        events: +sdown and so on."""
        observed = self._observations.of(heard.link)
        if heard.reason.startswith(OF_TLS) and observed is not None and observed.ping_error != heard.reason:
            self._log(Level.WARNING, f"{self._subject(heard.link)}: {heard.reason}. {hint_about(heard.reason)}")
            return
        if heard.reason.startswith(UNPROVEN) and (peer := self._subject(heard.link)) is not None:
            if peer.name not in self._unproven:
                hint = "" if heard.reason != UNPROVEN else ". If its host was rebuilt, this is just its old ID"
                self._log(Level.WARNING, f"Ignoring all messages from {peer}: {heard.reason}{hint}")
            self._unproven.add(peer.name)
            return
        subject = self._subject(heard.link) if heard.reason.startswith(CANNOT_BIND) else None
        if subject is not None:
            channel = "-cmd-link-reconnection" if heard.channel is Channel.COMMAND else "-pubsub-link-reconnection"
            self._log(Level.DEBUG, f"{channel} {subject} #{heard.reason}")

    def _opened(self, heard: LinkOpened) -> None:
        if heard.proven and isinstance(heard.link, PeerLink):
            self._unproven.discard(heard.link.run_id)

    def _denied(self, heard: AccessDenied) -> None:
        """Log once why a server or sentinel refuses us. Errors that only follow from a refused login say no more."""
        observed = self._observations.of(heard.link)
        subject = self._subject(heard.link)
        if observed is None or subject is None or heard.text in (*observed.denied, observed.ping_error):
            return
        if heard.text.startswith(REFUSED):
            self._log(Level.WARNING, refusal(heard.text, None, str(subject)).text)
        elif not (is_login_error(heard.text) and observed.refuses_login):
            master = None if isinstance(heard.link, PeerLink) else self._state.masters[heard.link.master]
            reason = refusal(heard.text, master, str(subject))
            self._log(Level.WARNING, f"{reason.text}. {reason.hint}")

    def _tried(self, heard: OrdersTried) -> None:
        """Log once what a server would refuse."""
        observed = self._observations.servers.get(heard.link)
        if observed is None or heard.refused == observed.denied_commands:
            return
        who = str(self._subject(heard.link))
        for reason in denied_commands(heard.refused, self._state.masters[heard.link.master], who):
            self._log(Level.WARNING, f"{reason.text}. {reason.hint}")

    def _subject(self, link: LinkId) -> Subject | None:
        """The instance at the other end; a peer that several masters share is named with the first of them."""
        state = self._state
        if isinstance(link, PeerLink):
            knowing = next((master for master in state.masters.values() if link.run_id in master.peers), None)
            if knowing is None:
                return None
            return state.subject_of_peer(knowing, link.run_id, knowing.peers[link.run_id].address)
        master = state.masters.get(link.master)
        if master is None:
            return None
        if link.address == master.address:
            return state.subject_of_master(master)
        return state.subject_of_replica(master, link.address)

    def _fail(self, host: str) -> None:
        if host in self._unresolved:
            return
        if len(self._unresolved) >= MAX_NAMES:
            self._unresolved.clear()
        self._unresolved.add(host)
        self._log(Level.WARNING, f"Failed to resolve hostname '{host}'")
