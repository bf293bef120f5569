"""The deployment of a day, and the tracebacks of the operator's commands."""

from __future__ import annotations

import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import override

from tests.lab.harness.generated import Generated, Programs
from tests.lab.harness.machines import Machine
from tests.lab.search.timeline import TRACEBACK


class Deployment(Generated):
    """The steps, the oracle and the harness all run their commands through `operate`."""

    def __init__(self, directory: Path, machines: Sequence[Machine], programs: Programs, settings: str) -> None:
        super().__init__(directory, machines, programs, settings)
        self.tracebacks: dict[str, str] = {}
        """The first output with a traceback, by command line."""

    @override
    def operate(self, *words: str) -> subprocess.CompletedProcess[str]:
        """No fault reaches the machine that runs it. Of the signals that can end it, only Ctrl-C prints a traceback."""
        done = super().operate(*words)
        if TRACEBACK in (output := done.stdout + done.stderr) and done.returncode != -signal.SIGINT:
            self.tracebacks.setdefault(" ".join(words), output)
        return done
