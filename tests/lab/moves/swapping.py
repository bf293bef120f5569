"""Two deployments whose machines swap their addresses in random order.

Replicas follow an address by themselves, and no sentinel can keep them from copying what is there. So copies need a
password here, a different one in each deployment, as docs/run.md advises, and addresses are swapped at any moment.
Everything else needs no password: a sentinel could order any server. Without passwords (`guarded` is false), an address
is given away only when nobody follows it any more.
"""

from __future__ import annotations

import argparse
import random
import re
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial

from attrs import define, field

from tests.lab.harness.drop_in import (
    IN_MEMORY,
    add_servers,
    are_acquainted,
    start_sentinels,
)
from tests.lab.harness.lab import Flavour, Lab, open_lab
from tests.lab.harness.machines import SERVER_PORT, Machine
from tests.lab.harness.waiting import Wrong, wait_until

LIMIT_S = 180.0
PATIENCE_S = 20.0
"""An operator looks after a server that was lost for so long."""
FAILOVER_TIMEOUT_S = 15
CALM_S = FAILOVER_TIMEOUT_S + 15.0
"""By then, sentinels have given orders to every server that they take for their own."""
GROWN_UP_S = 20.0
"""Servers that were started in the same seconds as the master cannot be told from it, started again
(``lineage.MARGIN_MS``)."""
_ORDER = re.compile(r"(REPLICAOF \S+|\w+ MODE) enabled \(user request from '.* name=sentinel-(\w{8})-cmd")
_COPY = re.compile(r"Full resync from (?:master|primary): (\w{40})")


@define(eq=False)
class Tenant:
    """The owner of three servers and three sentinels, each on a machine of its own, and the repairs made by hand."""

    name: str
    servers: list[Machine]
    sentinels: list[Machine]
    lost_since: dict[Machine, float] = field(factory=dict)
    ids: set[str] = field(factory=set)
    orders_of_operator: int = 0

    @property
    def machines(self) -> list[Machine]:
        return [*self.servers, *self.sentinels]

    def start(self, lab: Lab, flavour: Flavour, guarded: bool) -> None:
        """Start all, in the state that they have after an installation."""
        lines = [*IN_MEMORY, "repl-timeout 4", "repl-ping-replica-period 1"]
        if flavour is Flavour.VALKEY9:
            lines.append("hide-user-data-from-log no")  # the names of clients tell who gave an order
        if guarded:
            lines += ["user default on nopass ~* &* +@all -psync -sync", f"masteruser copier\nmasterauth {self.name}"]
            lines.append(f"user copier on >{self.name} +psync +replconf +ping")
        lab.start(*add_servers(self.servers, flavour, *lines))
        first = self.servers[0].address
        start_sentinels(self.sentinels, first, down_after_ms=2000, failover_timeout_ms=1000 * FAILOVER_TIMEOUT_S)

    def master(self) -> Machine | None:
        """Its server that most of its sentinels name, and that is a master."""
        awake = [machine for machine in self.sentinels if machine.sentinel.alive]
        votes = Counter(machine.sentinel.address()[0] for machine in awake)
        address, count = votes.most_common(1)[0]
        found = next((machine for machine in self.servers if machine.address == address), None)
        return found if count >= 2 and found is not None and found.server.role == "master" else None

    def is_whole(self) -> bool:
        """Whether it has one master and two replicas with its data, and all its sentinels know where they are."""
        master = self.master()
        if master is None:
            return False
        replicas = [machine for machine in self.servers if machine is not master]
        told = [machine.server.info() for machine in replicas]
        if any(one["role"] != "slave" or one["master_link_status"] != "up" for one in told):
            return False
        return all(
            machine.sentinel.address()[0] == master.address
            and {(one.address, SERVER_PORT) for one in replicas} <= set(machine.sentinel.replicas())
            for machine in self.sentinels
        )

    def help_the_lost(self) -> None:
        """Order servers to follow the master that no sentinel can know: they lost their address as a master, or with
        their master, or they follow a replica that got the address of their master."""
        master = self.master()
        for machine in self.servers:
            info = machine.server.info()
            follows = master is not None and info.get("master_host") == master.address
            if master is None or machine is master or (follows and info["master_link_status"] == "up"):
                self.lost_since.pop(machine, None)
            elif time.monotonic() - self.lost_since.setdefault(machine, time.monotonic()) > PATIENCE_S:
                machine.server.ask("REPLICAOF", master.address, SERVER_PORT)
                self.orders_of_operator += 1
                del self.lost_since[machine]

    def note_ids(self) -> None:
        """Ask its sentinels how they are called in the logs of servers."""
        self.ids = {machine.sentinel.id[:8] for machine in self.sentinels}


@define(eq=False)
class Swaps:
    """The run."""

    deployments: tuple[Tenant, Tenant]
    dice: random.Random
    guarded: bool
    restarts: float
    """How often a sentinel of each deployment is off while addresses are swapped."""
    count: int = 0

    @property
    def machines(self) -> list[Machine]:
        return [machine for one in self.deployments for machine in one.machines]

    def go_on(self, seconds: float) -> None:
        """Swap for so long."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            one, other = pair = self.pair()
            for machine in pair:
                machine.unplug()
            asleep = [self.dice.choice(one.sentinels) for one in self.deployments if self.dice.random() < self.restarts]
            for machine in asleep:
                machine.sentinel.kill()
            if self.guarded:
                self.watch(self.dice.uniform(0.0, 3.0))
            else:
                self.wait_until_free(pair)
            one_address, other_address = one.address, other.address
            one.plug_in(other_address)
            other.plug_in(one_address)
            self.count += 1
            for machine in asleep:
                machine.sentinel.spawn()
            print(f"{time.strftime('%H:%M:%S')} {one} and {other} have swapped their addresses", flush=True)
            for machine in asleep:
                wait_until(
                    lambda machine=machine: machine.sentinel.ask("PING"),
                    f"the sentinel of {machine} starts",
                    seconds=LIMIT_S,
                )
                print(f"{time.strftime('%H:%M:%S')} the sentinel of {machine} was started again", flush=True)
            self.watch(self.dice.choice((1.0, 5.0, 15.0)) * self.dice.uniform(0.5, 1.0))

    def pair(self) -> list[Machine]:
        """A machine of each deployment, more often one with a server. Sentinels that do not know where the only replica
        is cannot promote it, so servers move one after the other."""
        return [
            self.dice.choice(one.servers if one.is_whole() and self.dice.random() < 0.7 else one.sentinels)
            for one in self.deployments
        ]

    def wait_until_free(self, pair: Sequence[Machine]) -> None:
        """Until nobody follows these addresses, and no sentinel calls one of them the master."""
        addresses = {machine.address for machine in pair}

        def is_free() -> bool:
            self.watch(0.5)
            rest = [machine for machine in self.machines if machine not in pair]
            followed = {machine.server.info().get("master_host") for machine in rest if machine.server}
            return addresses.isdisjoint(
                followed | {one.sentinel.address()[0] for one in rest if one.sentinel and one.sentinel.alive}
            )

        wait_until(is_free, f"nobody follows {' or '.join(addresses)} any more", seconds=LIMIT_S)

    def wait_until_whole(self, one: Tenant) -> None:
        """Until it has a master and two replicas again."""

        def is_whole() -> bool:
            self.watch(0.5)
            return one.is_whole()

        began = time.monotonic()
        wait_until(is_whole, f"{one.name} has one master and two replicas", seconds=LIMIT_S)
        took_s = time.monotonic() - began
        orders = f"{one.orders_of_operator} orders of an operator"
        print(f"{one.name} has one master and two replicas after {took_s:.0f} s, and had {orders}", flush=True)

    def watch(self, seconds: float) -> None:
        """Look whose data the servers have, and be the operator."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for one in self.deployments:
                for machine in one.servers:
                    owner = machine.server.ask("GET", "owner")
                    if owner not in (None, one.name):
                        raise Wrong(f"the server {machine.name} has data of {owner}")
                one.help_the_lost()
            time.sleep(0.25)

    def wrongs(self) -> Iterator[str]:
        """What the logs of the servers tell: orders from sentinels of the others, and copies of their data."""
        copied = []
        for one, others in zip(self.deployments, reversed(self.deployments), strict=True):
            histories = set()
            for machine in one.servers:
                log = machine.server.log()
                histories |= {machine.server.info()["master_replid"], *_COPY.findall(log)}
                for order, sentinel in _ORDER.findall(log):
                    if sentinel in others.ids:
                        yield f"a sentinel of {others.name} ordered the server {machine.name}: {order}"
            copied.append(histories)
        if both := copied[0] & copied[1]:
            yield f"both deployments have data of one history: {', '.join(both)}"


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--seed", type=int, help="of the order of swaps (default: any)")
    parser.add_argument("--seconds", type=float, default=600.0, help="how long (default %(default)s)")
    parser.add_argument("--no-passwords", action="store_true", help="copies need no password")
    parser.add_argument("--restarts", type=float, default=0.5, help="how often a sentinel is off meanwhile, 0 to 1")


def run(options: argparse.Namespace) -> int:
    """Swap addresses for so many seconds."""
    seed = random.SystemRandom().randrange(10_000) if options.seed is None else options.seed
    print(f"seed {seed}, {options.servers.value}", flush=True)
    with open_lab(options.directory) as lab:
        hosts = lab.add_machines([f"{name}-{number}" for name in ("ours", "theirs") for number in range(1, 7)])
        deployments = Tenant("ours", hosts[:3], hosts[3:6]), Tenant("theirs", hosts[6:9], hosts[9:])
        swaps = Swaps(deployments, random.Random(seed), not options.no_passwords, options.restarts)
        for one in deployments:
            one.start(lab, options.servers, swaps.guarded)
        for one in deployments:
            lab.wait_until(partial(are_acquainted, one.machines), f"{one.name} is complete", seconds=LIMIT_S)
            one.note_ids()
            one.servers[0].server.ask("SET", "owner", one.name)
        time.sleep(GROWN_UP_S)
        try:
            swaps.go_on(options.seconds)
            print(f"{swaps.count} swaps; now all stay where they are")
            for one in deployments:
                swaps.wait_until_whole(one)
            swaps.watch(CALM_S)
        except Wrong as wrong:  # the logs may tell how it came
            raise Wrong("\n".join([str(wrong), *swaps.wrongs()])) from wrong
        if wrongs := "\n".join(swaps.wrongs()):
            raise Wrong(wrongs)
    print("verdict: good")
    return 0
