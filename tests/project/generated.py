"""Generates the tables of the reference pages from the declarations in the source.

A page is written by hand down to `MARK`, and generated below it. ``python -m tests.project.reference`` updates all.
"""

from __future__ import annotations

import argparse
import ast
import inspect
import json
import re
import textwrap
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from itertools import pairwise
from pathlib import Path
from typing import Final, get_args

from msgspec import Struct, structs

from trio_sentinel.cli import first_words
from trio_sentinel.web.metrics import FAMILIES
from trio_sentinel.wire.conf.extras import Extras
from trio_sentinel.wire.operator.commands import OPERATOR_COMMANDS
from trio_sentinel.wire.operator.declaration import OperatorCommand

DOCS: Final = Path(__file__).parents[2] / "docs"
MARK: Final = "<!-- Generated below this line: python -m tests.project.reference -->\n"
COMMON_FROM: Final = 4
"""An option that this many commands share is described once."""


def markdown(text: str) -> str:
    """A docstring or help text on one line."""
    text = " ".join(text.replace("``", "`").split())
    return "`".join(part if odd % 2 else part.replace("*", r"\*") for odd, part in enumerate(text.split("`")))


def section(*parts: str) -> str:
    return "\n\n".join(filter(None, parts)) + "\n"


# ---------------------------------------------------------------- commands.md


def arguments(parser: argparse.ArgumentParser) -> list[argparse.Action]:
    return [one for one in parser._actions if one.dest != "help" and one.help != argparse.SUPPRESS]


def form(argument: argparse.Action) -> str:
    """An argument as it is typed."""
    value = "|".join(argument.choices) if argument.choices else str(argument.metavar or argument.dest.upper())
    if argument.option_strings:
        return argument.option_strings[-1] + ("" if argument.nargs == 0 else f" {value}")
    if value.startswith("--"):
        return value
    return {"?": f"[{value}]", "*": f"[{value} ...]"}.get(str(argument.nargs), value)


def options_of(name: str, parser: argparse.ArgumentParser) -> Iterator[str]:
    """One line for each option, with the limits of its value."""
    declared = OPERATOR_COMMANDS.get(name)
    limits = {one.flag: one.type.limits for one in declared.arguments} if declared else {}
    for one in arguments(parser):
        if one.option_strings:
            yield f"- `{form(one)}`: " + markdown(
                "; ".join(filter(None, (one.help, limits.get(one.option_strings[-1]))))
            )


def resp_options(command: OperatorCommand) -> Iterator[str]:
    """The options that only the RESP form has."""
    return (f"- `{one.form}` (RESP): {markdown(one.help)}" for one in command.options.values() if not one.flag)


def resp_form(command: OperatorCommand) -> str:
    words = [f"[{one.form}]" if one.optional else one.form for one in command.positional]
    words += [command.marker, *(f"[{one.form}]" for one in command.options.values())]
    return " ".join(filter(None, ["    SENTINEL", command.name.upper(), *words]))


def command_section(name: str, parser: argparse.ArgumentParser, common: Iterable[str]) -> str:
    """The usage, the RESP form, the command's own options and its exit statuses."""
    words = ["[OPTIONS]"] if any(one.option_strings for one in arguments(parser)) else []
    words += [form(one) for one in arguments(parser) if one.required or not one.option_strings]
    forms = [" ".join(["    trio-sentinel", name, *words])]
    options = [line for line in options_of(name, parser) if line not in common]
    if declared := OPERATOR_COMMANDS.get(name):
        forms.append(resp_form(declared))
        options += resp_options(declared)
    statuses = re.search(r"(Exit status|The exit status).*?(?=\n\n|\Z)", parser.epilog or "", re.DOTALL)
    about = markdown((parser.description or "").split("\n\n")[0])
    return section(
        f"### `{name}`", "\n".join(forms), about, "\n".join(options), markdown(statuses[0] if statuses else "")
    )


def query_section(command: OperatorCommand) -> str:
    options = "\n".join(resp_options(command))
    return section(f"### `SENTINEL {command.name.upper()}`", resp_form(command), markdown(command.description), options)


def commands() -> str:
    parsers = {name: parser for name in first_words.all_commands() if (parser := first_words.parser_of(name))}
    uses = Counter(line for name, parser in parsers.items() for line in options_of(name, parser))
    common = sorted(line for line, count in uses.items() if count >= COMMON_FROM)
    queries = [one for one in OPERATOR_COMMANDS.values() if one.name not in parsers]
    return "\n".join(
        [
            section("## Common options", "`--help` shows which of these a command accepts.", "\n".join(common)),
            section("## Commands"),
            *(command_section(name, parser, common) for name, parser in parsers.items()),
            section("## Queries over RESP only"),
            *map(query_section, queries),
        ]
    )


# ---------------------------------------------------------------- configuration.md


def field_docs(table: type[Struct]) -> dict[str, str]:
    """The docstring below each field, including inherited fields."""
    docs = {}
    for base in table.__mro__[: table.__mro__.index(Struct)]:
        (node,) = ast.parse(textwrap.dedent(inspect.getsource(base))).body
        assert isinstance(node, ast.ClassDef)
        for field, after in pairwise(node.body):
            if isinstance(field, ast.AnnAssign) and isinstance(after, ast.Expr):
                docs[ast.unparse(field.target)] = markdown(ast.literal_eval(after.value))
    return docs


def table_of(field: structs.FieldInfo) -> type[Struct] | None:
    kinds = (field.type, *get_args(field.type))
    return next((one for one in kinds if isinstance(one, type) and issubclass(one, Struct)), None)


def setting(field: structs.FieldInfo, docs: dict[str, str]) -> str:
    """One key with its default. Raises KeyError if the field has no docstring."""
    default = field.default_factory() if callable(field.default_factory) else field.default
    shown = " (required)" if field.required else "" if default is None else f" (default `{json.dumps(default)}`)"
    return f"- `{field.name}`{shown}: {docs[field.name]}"


def settings() -> Iterator[str]:
    """The top-level keys, and then each table."""
    docs, fields = field_docs(Extras), structs.fields(Extras)
    mappings = [one for one in fields if one.default_factory is dict]
    keys = [one for one in fields if table_of(one) is None and one not in mappings]
    yield section("### Top-level keys", "\n".join(setting(one, docs) for one in keys))
    for field in sorted((one for one in fields if one not in keys), key=lambda one: one.name):
        table = table_of(field)
        about = markdown(table.__doc__ or "") if table else docs[field.name]
        about = re.sub(r"^The table `\S+`: (.)", lambda found: found[1].upper(), about)
        about = re.sub(r"\bdocs/(\S+\.md)", r"[\1](\1)", about)
        rows = [setting(one, field_docs(table)) for one in structs.fields(table)] if table else []
        yield section(f"### `[{field.name}]`", about, "\n".join(rows))


# ---------------------------------------------------------------- metrics.md


def metrics() -> Iterator[str]:
    for name, family in FAMILIES.items():
        labels = f"{{{','.join(family.labels)}}}" if family.labels else ""
        kind = "" if family.kind == "gauge" else f" ({family.kind})"
        yield f"- `{name}{labels}`{kind}: {family.help}\n"


PAGES: Final[dict[str, Callable[[], str]]] = {
    "commands.md": commands,
    "configuration.md": lambda: "\n".join(settings()),
    "metrics.md": lambda: "".join(metrics()),
}


def page(name: str) -> str:
    """What the page should contain."""
    by_hand, _ = (DOCS / name).read_text().split(MARK)
    return f"{by_hand}{MARK}\n{PAGES[name]()}"


def update() -> None:
    for name in PAGES:
        (DOCS / name).write_text(page(name))
