"""What programs can call, as text: ``python -m tests.real.compatibility.record >
tests/real/compatibility/names-VERSION.txt``.

One line for each name, with its arguments; those in brackets may be left out.
"""

import enum
import importlib
import inspect
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NewType

MODULES = tuple(
    """
    trio_sentinel trio_sentinel.errors trio_sentinel.model.events trio_sentinel.sim trio_sentinel.testing
    trio_sentinel.reports.history trio_sentinel.reports.status trio_sentinel.wire.conf.extras
    """.split()
)


def arguments(value) -> str:
    """The arguments of something that can be called, as far as Python knows them."""
    if isinstance(value, NewType):
        return ""  # the records were made by a Python that knew none
    try:
        found = inspect.signature(value).parameters.values()
    except TypeError, ValueError:
        return ""
    words = []
    for one in found:
        if one.name in ("self", "cls"):
            continue
        by_name = "*" if one.kind is one.KEYWORD_ONLY else "**" if one.kind is one.VAR_KEYWORD else ""
        word = by_name + ("*" if one.kind is one.VAR_POSITIONAL else "") + one.name
        words.append(word if one.default is one.empty else f"[{word}]")
    return " ".join(words)


def members(value: type) -> Iterator[tuple[str, str]]:
    """The fields, properties and methods of a class."""
    builtin = {name for base in value.__mro__ if base.__module__ == "builtins" for name in vars(base)}
    fields = set(getattr(value, "__struct_fields__", ())) | set(getattr(value, "__annotations__", ()))
    for name in sorted({name for name in dir(value) if name not in builtin} | fields):
        if not name.startswith("_"):
            member = inspect.getattr_static(value, name, None)
            function = member.__func__ if isinstance(member, classmethod | staticmethod) else member
            yield name, arguments(function) if inspect.isfunction(function) else "-"


def outside() -> Iterator[str]:
    """What people and programs use from outside: options of commands, directives, paths and metrics."""
    from trio_sentinel.cli.first_words import all_commands, parser_of
    from trio_sentinel.web import metrics, openapi
    from trio_sentinel.wire.conf.directives import KINDS

    for command in all_commands():
        parser = parser_of(command)
        for action in [] if parser is None else parser._actions:
            yield from (f"{command} {word}: -" for word in action.option_strings or [action.dest])
    yield from (f"directive {name}: -" for name in KINDS)
    yield from (f"path {path}: -" for path in openapi.description()["paths"])
    names = re.findall(r"\"((?:redis|trio)_sentinel_\w+)\"", Path(metrics.__file__).read_text())
    yield from (f"metric {name}: -" for name in dict.fromkeys(names))


def lines() -> Iterator[str]:
    """The whole record."""
    yield from outside()
    for module_name in MODULES:
        module = importlib.import_module(module_name)
        public = getattr(module, "__all__", None) or [name for name in vars(module) if not name.startswith("_")]
        for name in sorted(public):
            value = getattr(module, name)
            if inspect.ismodule(value) or getattr(value, "__module__", module_name).split(".")[0] != "trio_sentinel":
                continue
            place = f"{module_name}.{name}"
            yield f"{place}: {arguments(value) if callable(value) and not isinstance(value, enum.EnumMeta) else '-'}"
            if inspect.isclass(value):
                yield from (f"{place}.{member}: {told}" for member, told in members(value))


if __name__ == "__main__":
    print(*lines(), sep="\n")
