"""An operator who knows nothing but the output of ``status``, and what can be seen in the server room."""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from tests.lab.harness.generated import Generated, Host
from tests.lab.harness.waiting import Wrong
from tests.lab.search.hardware import Damage
from tests.lab.search.timeline import Timeline

LIMIT_S, LOOK_S = 240, 2
PATIENCE = 2
"""Nobody acts on the first look, which may precede the sentinels' own verdict."""
PROGRAM = "trio-sentinel "
REPAIRS = {
    "power": r"the host may be off|start the missing hosts|Start .* or repair the network",
    "network": r"[Rr]epair the network|Check the network",
    "disk": r"Free space",
    "server": r"systemctl start trio-sentinel-server@",
    "sentinel": r"systemctl start trio-sentinel$|Start the (missing )?sentinels|Restart it",
}
"""The words that lead to each repair."""


class Advice(NamedTuple):
    text: str
    command: str


def advice_in(page: str) -> Iterator[Advice]:
    """The next step, and then what to do if that is impossible. A command has a line of its own."""
    found = re.search(r"^  Next step:(.*?)(?=^  \S|^$)", f"{page}\n\n", re.MULTILINE | re.DOTALL)
    for part in re.split(
        r"^ +(?=If (?:that is|none has|those|their|[\d.:]+ was))", found[1] if found else "", flags=re.MULTILINE
    ):
        commands = re.findall(r"^ {6}(\S.*)", part, re.MULTILINE)
        if text := " ".join(re.sub(r"(?m)^ {6}\S.*", "", part).split()):
            yield Advice(text, " && ".join(commands))


class Operator:
    """`before_rescue` is called with what the operator has read, before a command that may discard data."""

    def __init__(
        self, site: Generated, damage: Damage, timeline: Timeline, before_rescue: Callable[[str], None]
    ) -> None:
        self._site, self._damage, self._timeline, self._before_rescue = site, damage, timeline, before_rescue
        self.refusals: list[str] = []
        self.commands = 0

    def work(self) -> None:
        """Until all damage is repaired, and ``status`` has no complaint about it. Raises Wrong."""
        end_s, seen, repeats = time.monotonic() + LIMIT_S, None, 0
        while self._damage.lost or self._damage.repairs:
            status = self._site.operate("status", "--timeout", "1")
            page, before, seen = status.stdout or status.stderr, seen, [*advice_in(status.stdout)]
            if time.monotonic() > end_s:
                raise Wrong(f"status has not led to the repair of {self._damage}:\n{page}")
            repeats = repeats + 1 if _without_times(seen) == _without_times(before or []) else 1
            if repeats == 1:
                self._timeline.note(f"status exits with {status.returncode}:\n{page}")
            if not status.stdout:  # no sentinel answers, and anybody would look at the hosts then
                seen = [Advice("start the missing hosts", "systemctl start trio-sentinel")]
            if repeats >= PATIENCE or not status.stdout:
                repeats *= not any(self._follow(one, can_write="clients can write" in page) for one in seen)
            time.sleep(LOOK_S)

    def _follow(self, advice: Advice, *, can_write: bool) -> bool:
        """Returns whether it was possible."""
        words, damage = f"{advice.text} {advice.command}".strip(), self._damage
        if re.match(r"No action|Wait", words):
            return True
        named = [host for host in self._site.hosts if re.search(rf"{re.escape(host.address)}\b", words)]
        if "on empty disks" in words and (intact := [one for one in named if damage.has_its_disks(one)]):
            raise Wrong(f"status advises to erase {intact}, which is not lost: {words}")
        kinds = [kind for kind, pattern in REPAIRS.items() if re.search(pattern, words)]
        due = [
            (kind, host)
            for kind, host in damage.repairs
            if kind in kinds and (host in named or not named or kind == "network")
        ]
        for kind, host in due:
            self._timeline.note(f"the operator repairs the {kind} of {host}")
            damage.repairs.pop((kind, host)).close()
        if due:
            return True
        if advice.command.startswith(PROGRAM) and (damage.lost or "lost for good" not in words):
            return self._run(advice)
        return can_write and self._rebuild([host for host in named if host in damage.lost])

    def _rebuild(self, hosts: list[Host]) -> bool:
        """A new host takes long to get, so it never ends an outage."""
        for host in hosts:
            self._timeline.note(f"the operator rebuilds {host}")
            self._damage.rebuild(host)
        return bool(hosts)

    def _run(self, advice: Advice) -> bool:
        for line in advice.command.split(" && "):
            words = shlex.split(line)[1:]
            if words[0] == "rescue" and "--plan" not in words:
                self._before_rescue(advice.text)
            done = self._site.operate(*words)
            self.commands += 1
            self._timeline.note(f"{line} exits with {done.returncode}:\n{done.stdout}{done.stderr}")
            if done.returncode and words[0] not in ("status", "history"):
                self.refusals.append(f"{line}: {' '.join((done.stdout + done.stderr).split())}")
                return True
            if found := re.search(rf"^ {{6}}({PROGRAM}.*)", done.stdout, re.MULTILINE):
                return self._run(Advice(" ".join(done.stdout.split()), found[1]))
        return True


def _without_times(steps: list[Advice]) -> list[str]:
    return [re.sub(r"\d+ (m?s|min)\b", "", one.text) for one in steps]
