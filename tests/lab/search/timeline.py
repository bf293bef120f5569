"""The logs of all processes and the steps of a day, in one file. Log lines are also the events at which steps begin."""

from __future__ import annotations

import re
import threading
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from datetime import datetime
from pathlib import Path
from typing import NamedTuple, TextIO

from tests.lab.harness.generated import Host

KINDS = ("sentinel", "server")
POLL_S, AIMING_POLL_S, AIMING_S = 0.05, 0.003, 8.0
TRACEBACK = "Traceback (most recent call last)"
_PREFIX = re.compile(r"^\d+:\w+ \d+ \w+ \d+ [\d:.]+ . ")
EFFECTS = {
    "a leader is elected": "+elected-leader",
    "a replica is promoted": "+promoted-slave",
    "a master is reinstated": "+reinstate-master",
    "a failover is aborted": "-failover-abort",
    "a sentinel enters TILT": "+tilt",
    "a full resynchronisation": "Full resync from",
    "a partial resynchronisation": "Successful partial resync",
    "a rewrite": "append only file rewriting started",
    "a process finds its disk full": "No space left on device",
    "a server is kept from copying the master": "stays detached",
}
"""What the summary counts, by a part of its log line."""


class Line(NamedTuple):
    host: Host
    text: str

    @property
    def event(self) -> str:
        """Its first words, without what varies."""
        words = re.sub(r"\S*[\d/]\S*", "", self.text).split()
        return " ".join(words[: 1 if self.text.startswith(("+", "-")) else 5])


class Timeline:
    """Made by `open_timeline`."""

    def __init__(self, file: TextIO) -> None:
        self.effects: Counter[str] = Counter()
        self.tracebacks: list[str] = []
        """The processes that have logged one."""
        self.poll_s = POLL_S
        self._file, self._changed = file, threading.Condition()
        self._lines: dict[str, list[Line]] = {kind: [] for kind in KINDS}

    def note(self, text: str, source: str = "==") -> None:
        with self._changed:
            print(f"{datetime.now().astimezone():%T.%f}"[:-3], source, text, file=self._file, flush=True)

    def add(self, host: Host, kind: str, logged: str) -> None:
        text = _PREFIX.sub("", logged).rstrip()
        self.note(text, f"{host.machine.name} {kind:8}")
        self.effects.update(effect for effect, part in EFFECTS.items() if part in text)
        self.tracebacks += [f"the {kind} of {host}"] * (TRACEBACK in text)
        with self._changed:
            self._lines[kind].append(Line(host, text))
            self._changed.notify_all()

    def wait_lines(self, kind: str, count: int) -> Line | None:
        """The last of the next `count` lines of such processes; None if they log fewer."""
        with self._changed:
            lines, self.poll_s = self._lines[kind], AIMING_POLL_S
            lines.clear()
            is_reached = self._changed.wait_for(lambda: len(lines) >= count, AIMING_S)
            self.poll_s = POLL_S
            return lines[count - 1] if is_reached else None


@contextmanager
def open_timeline(path: Path, hosts: Sequence[Host]) -> Iterator[Timeline]:
    with ExitStack() as stack:
        timeline, ending = Timeline(stack.enter_context(path.open("w", errors="replace"))), threading.Event()
        logs = {
            (host, kind): stack.enter_context(host.services[kind].out_path.open("a+b", buffering=0))
            for host in hosts
            for kind in KINDS
        }

        def follow() -> None:
            while not ending.wait(timeline.poll_s):
                for (host, kind), log in logs.items():
                    for line in log.read(2**20).decode(errors="replace").splitlines():
                        timeline.add(host, kind, line)

        (thread := threading.Thread(target=follow)).start()
        try:
            yield timeline
        finally:
            ending.set()
            thread.join()
