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
from contextlib import suppress
from pathlib import Path
from typing import Final

from trio_sentinel.files import read_small

VARIABLE: Final = re.compile(r"(?P<hashed>#?)\$(?P<name>[A-Z0-9_]+)(?P<optional>\??)")
MORE_EXTRAS: Final = b"TRIO_SENTINEL_MORE_EXTRAS"
"""Tables to append to the command's ``--extras`` file. It is a variable because an older image, which a release may
have pinned, ignores that, but would refuse to start with an unknown option or table."""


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


def _copy(source: Path, target: Path, lines: Sequence[bytes]) -> None:
    try:
        content = read_small(source)
    except OSError as error:
        sys.exit(f"{source}: {error.strerror}")
    with open(target, "wb", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
        file.write(b"\n".join([content, *lines, b""]))


def _extend_extras(source: Path, target: Path, tables: bytes) -> None:
    """Relative paths in the file start in its directory, so the copy gets links to the original's neighbours."""
    _copy(source, target, [tables])
    for neighbour in source.absolute().parent.iterdir():
        with suppress(FileExistsError):
            target.with_name(neighbour.name).symlink_to(neighbour)


def main(words: Sequence[str]) -> None:
    """Write the file and run the command. Returns only by an exception."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--copy", nargs=2, metavar=("SOURCE", "TARGET"), type=Path, required=True)
    parser.add_argument("--append", metavar="LINE", action="append", default=[])
    parser.add_argument("command", nargs="+")
    given = parser.parse_args(words)
    source, target = given.copy
    try:
        _copy(source, target, [os.fsencode(expand(line, os.environb)) for line in given.append])
        if (tables := os.environb.get(MORE_EXTRAS)) and "--extras" in given.command[:-1]:
            at, extras = given.command.index("--extras") + 1, target.with_suffix(".toml")
            _extend_extras(Path(given.command[at]), extras, tables)
            given.command[at] = str(extras)
        os.execvp(given.command[0], given.command)
    except LookupError as error:
        sys.exit(f"The password in ${error.args[0]} is empty. 'kubectl describe pod' shows which Secret it comes from")
    except OSError as error:
        sys.exit(f"{error.filename or given.command[0]}: {error.strerror}")


if __name__ == "__main__":
    main(sys.argv[1:])
