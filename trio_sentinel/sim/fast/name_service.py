"""A DNS server whose answers may be late, wrong or missing.

In runs with host names, the network knows a server by its name, and the server announces this name. The answer of the
DNS server is a numeric address that leads to a name. Replicas always find their master, because how they resolve
names does not concern sentinels.
"""

from __future__ import annotations

import random

from attrs import Factory, define

DEADLINE_MS = 5000
"""How long a sentinel waits for an answer, as the resolver of the daemon does."""
SOON_MS = (0, 3)


@define(eq=False)
class Names:
    """The names, and the current faults of DNS."""

    addresses: dict[str, str] = Factory(dict)
    """Host name -> its real numeric address. Empty in a run without names."""
    places: dict[str, str] = Factory(dict)
    """Numeric address -> host name."""
    wrong: dict[str, str] = Factory(dict)
    """Host name -> the wrong address that is answered now."""
    shared: dict[str, tuple[str, ...]] = Factory(dict)
    """Host name -> all the addresses that are answered now, its own among them, each time in another order."""
    misdirected: set[str] = Factory(set)
    """Names that have ever been answered with the address of another host."""
    failing: set[str] = Factory(set)
    """Names for which there is no answer."""
    delay_ms: tuple[int, int] = SOON_MS

    def add(self, host: str, ip: str) -> None:
        self.addresses[host] = ip
        self.places[ip] = host

    def length_ms(self, rng: random.Random) -> int:
        """How long it takes until a question is answered or has timed out."""
        return min(rng.randint(*self.delay_ms), DEADLINE_MS)

    def answer(self, host: str) -> str | None:
        """The address that DNS returns now, or None."""
        return next(iter(self.answers(host)), None)

    def answers(self, host: str) -> tuple[str, ...]:
        if host in self.failing or host not in self.addresses:
            return ()
        if host in self.wrong or host in self.shared:
            self.misdirected.add(host)
        if host in self.wrong or host not in self.shared:
            return (self.wrong.get(host, self.addresses[host]),)
        first, *others = self.shared[host]
        self.shared[host] = (*others, first)
        return self.shared[host]

    def place(self, ip: str) -> str:
        """The host at a numeric address: its name, or the address itself when it has none."""
        return self.places.get(ip, ip)

    @property
    def is_well(self) -> bool:
        """Whether every answer is right and comes soon."""
        return not (self.wrong or self.shared or self.failing) and self.delay_ms == SOON_MS

    def heal(self) -> None:
        """Answer correctly and quickly again."""
        self.wrong.clear()
        self.shared.clear()
        self.failing.clear()
        self.delay_ms = SOON_MS
