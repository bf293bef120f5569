"""``make lowest``: the quick tests with the lowest versions that ``pyproject.toml`` allows, in their own environment.

A lower bound is a promise to people who cannot update. What fails here needs a higher one.
"""

from __future__ import annotations

import argparse
import subprocess
import sys

from tests.tools.environments import with_versions

EXTRAS = "demo,notify,simulate,test,web"


def main() -> int:
    """Install, and run the quick tests; their exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.lowest", description=__doc__.partition("\n")[0])
    parser.add_argument("--python", default=sys.executable, help="for the new environment")
    parser.add_argument("--jobs", default="2", help="test processes")
    parser.add_argument("tests", nargs="*", help="folders or files instead of all quick tests")
    options = parser.parse_args()
    with with_versions(options.python, "lowest-direct", EXTRAS) as folder:
        tests = [folder / "bin/python", "-m", "pytest", "-n", options.jobs, "-m", "not (real or slow or long)"]
        return subprocess.run([*tests, "--hypothesis-profile", "quick", *options.tests], check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
