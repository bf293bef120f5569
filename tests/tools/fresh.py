"""``make tool ARGS=fresh``: every check and test with the newest version of each package, in its own environment.

The lock files keep ``make test`` the same from day to day. This run finds out first what a new release breaks.
Mend that, then take the new versions over with ``make lock ARGS=--upgrade``.
"""

from __future__ import annotations

import argparse
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from tests.tools.environments import with_versions

LOCK = Path("requirements-dev.lock")


def main() -> int:
    """Install, compare with the lock, run every check; the exit status is 1 when one of them fails."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.fresh", description=__doc__.partition("\n")[0])
    parser.add_argument("--python", default=sys.executable, help="for the new environment")
    parser.add_argument("--jobs", default="2", help="test processes")
    parser.add_argument("--no-tests", action="store_true", help="lint, types and import contracts only")
    options = parser.parse_args()
    with with_versions(options.python, "highest", "dev") as folder:
        return _run(options, folder)


def _run(options: argparse.Namespace, folder: Path) -> int:
    python = folder / "bin/python"
    freeze = [python, "-m", "uv", "pip", "freeze", "--python", python]
    installed = subprocess.run(freeze, check=True, stdout=subprocess.PIPE, text=True).stdout
    changes = list(differences(LOCK.read_text(), installed))
    print("\n".join(changes) or "Nothing is newer than the lock.", flush=True)
    checks: dict[str, list[str | Path]] = {
        "lint": [folder / "bin/ruff", "check", "."],
        "types": [folder / "bin/mypy", f"--cache-dir={folder}/mypy"],
        "import contracts": [folder / "bin/lint-imports", "--no-cache"],
    }
    if not options.no_tests:
        checks["tests"] = [python, "-m", "pytest", "-n", options.jobs]
    failed = [name for name, command in checks.items() if subprocess.run(command, check=False).returncode]
    print(f"\nWith the newest versions these fail: {', '.join(failed)}" if failed else "\nThe newest versions work.")
    return int(bool(failed))


def versions(text: str) -> dict[str, set[str]]:
    """The versions of each package in a lock file, or in what ``pip freeze`` prints. A lock may have two of one
    package, for different Pythons."""
    found: dict[str, set[str]] = {}
    for name, version in re.findall(r"^([\w.-]+)==([^\s;]+)", text, re.MULTILINE):
        found.setdefault(re.sub(r"[-_.]+", "-", name).lower(), set()).add(version)
    return found


def differences(lock: str, installed: str) -> Iterator[str]:
    """One line for each installed package whose version is not in the lock."""
    locked = versions(lock)
    for name, got in sorted(versions(installed).items()):
        known = locked.get(name, set())
        if not got <= known:
            yield f"  {name} {', '.join(sorted(known)) or '(not in the lock)'} -> {', '.join(sorted(got))}"


if __name__ == "__main__":
    sys.exit(main())
