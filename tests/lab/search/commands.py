"""Random commands, made from the grammar that the server itself reports in COMMAND DOCS."""

from __future__ import annotations

import time
from collections.abc import Iterator
from random import Random
from typing import Any, NamedTuple

from tests.lab.harness.connection import Conn

STRINGS = ("a", "b", "c", "0", "1", "2", "*", "-", "+", ">", "1-1", "0.5", "u8")
"""The grammar calls IDs, ranges and members all strings. The server rejects the commands that get a wrong one."""
INTEGERS = (0, 1, 1, 1, 2, 2, 3, -1, 900)
GENERIC = "generic"


class Command(NamedTuple):
    name: str
    group: str
    is_write: bool
    arguments: list[Any]


def listed(conn: Conn) -> list[Command]:
    """Those that read or write keys, and that the application's user may run. Scripts come from ``clients.py``."""
    docs = {name.lower(): _mapping(doc) for name, doc in _mapping(conn.ask("COMMAND", "DOCS")).items()}
    for doc in list(docs.values()):
        docs |= {name: _mapping(one) for name, one in _mapping(doc.get("subcommands", [])).items()}
    found = []
    for entry in (one for parent in conn.ask("COMMAND") for one in (parent, *parent[9])):
        name, flags, categories, keys = entry[0].lower(), entry[2], entry[6], entry[8]
        if keys and {"write", "readonly"} & {*flags} and not {"@dangerous", "@scripting"} & {*categories}:
            found.append(Command(name, docs[name]["group"], "write" in flags, docs[name].get("arguments", [])))
    return sorted(found)


class Grammar:
    """The commands of some of the data types, and those for any type."""

    def __init__(self, commands: list[Command], rng: Random) -> None:
        written, read = ({one.group for one in commands if one.is_write is wanted} for wanted in (True, False))
        types = sorted(written & read - {GENERIC})
        self.types = rng.sample(types, rng.choice((1, 2, 3, len(types))))
        self._commands: dict[tuple[str, bool], list[Command]] = {}
        for one in commands:
            self._commands.setdefault((one.group if one.group in types else GENERIC, one.is_write), []).append(one)

    def draw(self, rng: Random, *, is_write: bool) -> tuple[str, list[object]]:
        """A command's name, and its words. It may block, so send it in a transaction or a script."""
        data_type = rng.choice(self.types)
        group = GENERIC if rng.random() < 0.1 else data_type
        command = rng.choice(self._commands[group, is_write])
        words = [*command.name.split("|"), *_words(command.arguments, data_type, rng)]
        if command.name == "bitfield":  # one that fails by OVERFLOW FAIL creates its key, and no server replicates that
            words = ["SAT" if word == "FAIL" else word for word in words]
        return command.name, words


def _words(arguments: list[Any], data_type: str, rng: Random) -> Iterator[object]:
    for argument in map(_mapping, arguments):
        if "optional" in argument.get("flags", ()) and rng.random() < 0.7:
            continue
        if "token" in argument:
            yield argument["token"]
        match argument["type"]:
            case "block":
                yield from _words(argument["arguments"], data_type, rng)
            case "oneof":
                yield from _words([rng.choice(argument["arguments"])], data_type, rng)
            case "key":
                yield f"{data_type}:{rng.randrange(3)}"
            case "integer":
                yield 1 if argument["name"].startswith("num") else rng.choice(INTEGERS)
            case "double":
                yield rng.choice((0.5, 1, 2, 13.25))
            case "unix-time":
                yield round((time.time() + rng.choice(INTEGERS)) * (1000 if "milli" in argument["name"] else 1))
            case "string" | "pattern":
                yield rng.choice(STRINGS) if rng.random() < 0.8 else rng.randrange(10_000)


def _mapping(reply: list[Any]) -> dict[str, Any]:
    return dict(zip(reply[::2], reply[1::2], strict=True))
