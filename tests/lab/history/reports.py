"""What the sentinels reported and salvaged, compared with what the oracle found."""

from __future__ import annotations

import enum
import json
import re
import subprocess
import sys
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from datetime import datetime
from typing import Any

from tests.lab.harness.connection import packed
from tests.lab.harness.machines import Machine
from tests.lab.history.setups import SALVAGE

HELLO_BYTES_PER_S = 100
"""What one sentinel adds to the replication stream, with a share of the master's PINGs."""
WAIT_BYTES = len(packed("REPLCONF", "GETACK", "*"))
"""What a WAIT may add to it."""
COMMANDS_PER_WRITE = 2

Report = dict[str, Any]


class Agreement(enum.Enum):
    """How the reports on one round compare with the lost writes."""

    EXACT = "the amount agrees"
    UNKNOWN = "a lower bound, or unknown"
    DIFFERS = "a wrong amount"
    SILENT = "no report, or `none`"
    FALSE = "`lost`, although nothing was"


def loss_reports(machine: Machine) -> list[Report]:
    """Those of all sentinels, from ``history --json`` on this host. `at` is in seconds."""
    command = machine.command(sys.executable, "-m", "trio_sentinel", "history", "--json", "--limit", "1000")
    text = subprocess.run(command, capture_output=True, text=True, check=True, timeout=120).stdout
    (machine.directory.parent / "history.json").write_text(text)
    return [one | {"at": datetime.fromisoformat(one["at"]).timestamp()} for one in json.loads(text)["data_losses"]]


def salvaged(machines: Iterable[Machine]) -> set[int]:
    """The writes whose keys are in a salvage file. Commands and snapshots both have short keys as plain text."""
    files = (path for machine in machines for path in (machine.directory / SALVAGE).rglob("*") if path.is_file())
    return {int(number) for path in files for number in re.findall(rb"write:(\d+)", path.read_bytes())}


def compare(
    reports: Sequence[Report], lost: Collection[int], unacknowledged: Collection[int], hello_bytes: float
) -> Agreement | None:
    """None if nothing was lost or reported as lost. Reports can overlap. Together they must cover the `lost` writes,
    and none may exceed them by more than hellos, WAITs and the discarded writes that were `unacknowledged`."""
    by_replid: dict[str, list[Report]] = defaultdict(list)
    for report in reports:
        if report["verdict"] != "none":
            by_replid[report["replid"]].append(report)
    if not lost:
        return Agreement.FALSE if not unacknowledged and any(one["verdict"] == "lost" for one in reports) else None
    if not by_replid:
        return Agreement.SILENT
    largest = [max(same, key=lambda one: one["bytes"] or 0) for same in by_replid.values()]
    least, sizes = sum(map(stream_bytes, lost)), [one["bytes"] or 0 for one in largest]
    counts = [one["commands"] / COMMANDS_PER_WRITE for one in largest if one["commands"] is not None]
    most = sum(stream_bytes(number) + WAIT_BYTES for number in (*lost, *unacknowledged)) + hello_bytes
    if max(sizes) > most or max(counts, default=0) > len(lost) + len(unacknowledged):
        return Agreement.DIFFERS
    if not all(one["exact"] and one["verdict"] != "unknown" for same in by_replid.values() for one in same):
        return Agreement.UNKNOWN
    too_few = len(counts) == len(largest) and sum(counts) < len(lost)
    return Agreement.DIFFERS if too_few or sum(sizes) < least else Agreement.EXACT


def stream_bytes(number: int) -> int:
    """The length of a write in the replication stream."""
    commands = (("MULTI",), ("SET", f"write:{number}", number), ("SETBIT", "written", number, 1), ("EXEC",))
    return sum(len(packed(*command)) for command in commands)
