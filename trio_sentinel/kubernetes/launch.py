"""``python -m trio_sentinel.kubernetes.launch``: the first step of a container in the Helm chart.

A ConfigMap is read-only and must not hold passwords, a command line is visible to everyone on the node, and durable
mode needs a file that the server can rewrite. So this copies the configuration to a private file, appends lines with
passwords from the environment, and becomes the command.
"""

from __future__ import annotations

import argparse
import hashlib
import os
import re
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from trio_sentinel.files import read_small

VARIABLE: Final = re.compile(r"(?P<hashed>#?)\$(?P<name>[A-Z0-9_]+)(?P<optional>\??)")


def expand(line: str, environ: Mapping[bytes, bytes]) -> str:
    """Replace the words ``$NAME`` by the quoted value and ``#$NAME`` by an ACL password hash. With a trailing ``?``
    the word is dropped if the variable is empty; without it that raises LookupError."""
    words = []
    for word in line.split(" "):
        if (found := VARIABLE.fullmatch(word)) is None:
            words.append(word)
        elif value := environ.get(found["name"].encode()):
            words.append(f"#{hashlib.sha256(value).hexdigest()}" if found["hashed"] else _quoted(value))
        elif not found["optional"]:
            raise LookupError(found["name"])
    return " ".join(words)


def _quoted(value: bytes) -> str:
    return '"' + "".join(chr(byte) if bytes([byte]).isalnum() else f"\\x{byte:02x}" for byte in value) + '"'


def main(words: Sequence[str]) -> None:
    """Write the file and run the command. Returns only by an exception."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--copy", nargs=2, metavar=("SOURCE", "TARGET"), type=Path, required=True)
    parser.add_argument("--append", metavar="LINE", action="append", default=[])
    parser.add_argument("command", nargs="+")
    given = parser.parse_args(words)
    source, target = given.copy
    try:
        content = read_small(source)
    except OSError as error:
        sys.exit(f"{source}: {error.strerror}")
    try:
        lines = "".join(f"\n{expand(line, os.environb)}" for line in given.append)
        with open(target, "wb", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
            file.write(content + os.fsencode(lines) + b"\n")
        os.execvp(given.command[0], given.command)
    except LookupError as error:
        sys.exit(f"The password in ${error.args[0]} is empty. 'kubectl describe pod' shows which Secret it comes from")
    except OSError as error:
        sys.exit(f"{error.filename or given.command[0]}: {error.strerror}")


if __name__ == "__main__":
    main(sys.argv[1:])
