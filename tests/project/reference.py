"""Writes docs/reference.md from the docstrings of the public names, and the pages of generated.py:
``python -m tests.project.reference``."""

from __future__ import annotations

import ast
import importlib
import inspect
import re
from collections.abc import Iterable, Iterator
from functools import cache
from itertools import groupby
from pathlib import Path
from types import ModuleType
from typing import Any, Final

import trio_sentinel
from tests.project import generated

PAGE: Final = Path(__file__).parents[2] / "docs" / "reference.md"
HEAD: Final = """\
# Python API reference

All names that `trio_sentinel`, `trio_sentinel.testing` and `trio_sentinel.sim` have for programs, and the classes of
what they return. [library.md](library.md) shows how they belong together. Times are in milliseconds where the name ends
in `_ms`, else in seconds. The part on the search only says what its classes are: `help(trio_sentinel.sim.Options)` has
the rest.
`python -m tests.project.reference` makes this page from the source.
"""
SECTIONS: Final = {
    "Run a sentinel": """
        open_sentinel SentinelConfig Monitor Tls BufferLimit ANY_PORT Http Peers peer_proofs Journal Notify
        Kubernetes Detect Expected Salvage
    """,
    "What it gives": "Sentinel Address MasterView ReplicaView PeerView QuorumView events notifications_of",
    "Follow a master": "follow_master FollowedMaster BlockingMaster MasterAddress",
    "Errors": """
        SentinelError ConfigError StartupError CommandRefused FailoverFailed EventReaderTooSlow NoMaster NoReplica
        FollowerClosed OutcomeUnknown WriteRefused
    """,
}

OTHERS: Final = {
    "What `Sentinel.status` returns": """
        trio_sentinel.reports.status: StatusReport OwnReport MasterReport FailoverReport ReplicaReport SentinelReport
        StrangerReport
        trio_sentinel.model.diagnosis.reasons: Reason
    """,
    "What `Sentinel.history` returns": """
        trio_sentinel.reports.history: HistoryReport FailoverRecord PhaseTime JournalEntry
    """,
    "What other methods of `Sentinel` take and return": """
        trio_sentinel.library.sentinel: MasterChanges GlobalChanges
        trio_sentinel.reports.switchover: SwitchoverReport
        trio_sentinel.reports.standing: OrderReport Hearer
    """,
    "`trio_sentinel.testing`": "trio_sentinel.testing.local: LocalDeployment MasterTimeout CLIENT",
    "`trio_sentinel.sim`: a deployment on virtual time": """
        trio_sentinel.sim.deployment: Deployment Writes SentinelEvent ServerUnreachable ConditionTimeout
    """,
    "`trio_sentinel.sim`: incidents in a deployment of your own": """
        trio_sentinel.sim.plan: Plan parse_zones distribute warnings
        trio_sentinel.sim.incidents: INCIDENTS tasks Task sample simulate_incident Sample IncidentResults
        recommendations
    """,
    "`trio_sentinel.sim`: the search for mistakes": """
        trio_sentinel.sim.search.runs: run run_options
        trio_sentinel.sim.search.full_runs: run_full run_full_options
        trio_sentinel.sim.search.soaks: soak Totals Simulation full_simulation
        trio_sentinel.sim.search.report: Report
        trio_sentinel.sim.meter.losses: Loss
        trio_sentinel.sim.search.options: Options draw
        trio_sentinel.sim.search.shrinking: shrink
        trio_sentinel.sim.cli.timelines: timeline
    """,
}
"""By the module in which they are written."""
IN_A_LINE: Final = "`trio_sentinel.sim`: the search for mistakes"
"""Of these classes the page says only what they are."""
LIKE_ANOTHER: Final = "BlockingMaster"
"""Its methods are told of `FollowedMaster`."""
WITH_HEADING: Final = {"SentinelConfig", "Tls", "Sentinel", "FollowedMaster", "LocalDeployment", "Deployment"}
"""All other classes are items of a list."""
EXPLAINED_IN: Final = {
    "Http": "configuration.md#http",
    "Peers": "configuration.md#peers",
    "Journal": "configuration.md#journal",
    "Notify": "configuration.md#notify",
    "Kubernetes": "configuration.md#kubernetes",
    "Expected": "configuration.md#expected",
    "Salvage": "configuration.md#salvage",
    "Zones": "configuration.md#zones",
    "Detect": "configuration.md#detect",
    "Reason": "reasons.md#reasons",
}
"""A page for operators explains the fields of these classes."""


@cache
def tree_of(path: str) -> ast.Module:
    """The syntax tree of a module."""
    return ast.parse(Path(path).read_text())


def text_of(docstring: str) -> str:
    """A docstring as Markdown: lists of arguments and errors, and programs, keep their lines."""
    text = re.sub(r" \((``\w+\.py``|protocol/[^)]*)\)", "", inspect.cleandoc(docstring))  # for maintainers
    blocks = []
    raises = False
    for block in text.replace("``", "`").split("\n\n"):
        if re.match(r"(Args|Raises):\n", block):
            head, _, block = block.partition("\n")
            raises = head == "Raises:"
        if re.match(r" {4}\w+(, \w+)*: ", block):
            items = [" ".join(map(str.strip, item.splitlines())) for item in re.split(r"\n(?= {4}\w)", block)]
            blocks.append("\n".join(f"- raises {item}" if raises else f"- {item}" for item in items))
        else:
            blocks.append(block if block.startswith("    ") else " ".join(block.splitlines()))
    return re.sub(r"(\n- .*)\n\n- raises", r"\1\n- raises", "\n\n".join(blocks))


def signature_of(node: ast.FunctionDef | ast.AsyncFunctionDef) -> str:
    """As one writes it, without `self`."""
    arguments = re.sub(r"^self(, )?", "", ast.unparse(node.args)).removeprefix("/, ")
    result = "" if node.returns is None else f" -> {ast.unparse(node.returns)}"
    awaited = "await " if isinstance(node, ast.AsyncFunctionDef) else ""
    return f"{awaited}{node.name}({arguments}){result}"


def default_of(value: ast.expr | None) -> str:
    """The default of a field, as far as it can be told in a word."""
    if isinstance(value, ast.Call):
        value = next((keyword.value for keyword in value.keywords if keyword.arg == "default"), None)
    return f" = {ast.unparse(value)}" if isinstance(value, ast.Constant) else ""


def members_of(node: ast.ClassDef) -> Iterator[str]:
    """The fields with their types and defaults, and the methods."""
    for member, after in zip(node.body, [*node.body[1:], None], strict=True):
        if isinstance(member, ast.AnnAssign) and isinstance(member.target, ast.Name):
            if member.target.id.startswith("_"):
                continue
            said = after.value.value if isinstance(after, ast.Expr) and isinstance(after.value, ast.Constant) else ""
            shown = f"{member.target.id}: {ast.unparse(member.annotation)}{default_of(member.value)}"
            yield f"- `{shown}`" + (f": {text_of(str(said))}" if said else "")
        elif isinstance(member, ast.FunctionDef) and member.name == "__init__" and ast.get_docstring(member):
            shown = signature_of(member).replace("__init__", node.name).removesuffix(" -> None")
            yield f"\n`{shown}`\n\n{text_of(ast.get_docstring(member) or '')}\n"
        elif isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef) and not member.name.startswith("_"):
            marks = [ast.unparse(mark) for mark in member.decorator_list]
            if "overload" in marks:
                continue
            shown = signature_of(member)
            if "property" in marks:
                shown = shown.replace("() -> ", ": ")
            said = text_of(ast.get_docstring(member) or "").replace("\n\nRaises ", " Raises ")
            said = said.replace("\n\n- ", "\n- ").replace("\n", "\n    ")
            yield re.sub(r" +\n", "\n", f"- `{shown}`" + (f": {said}" if said else ""))


def joined(members: Iterable[str]) -> Iterator[str]:
    """Neighbours of which there is nothing to say share a line."""
    for silent, group in groupby(members, lambda line: re.fullmatch("- `[^`]*`", line) is not None):
        lines = list(group)
        yield from ["- " + ", ".join(line.removeprefix("- ") for line in lines)] if silent else lines


def named(name: str, about: str, members: Iterable[str]) -> str:
    """A small class in one item of a list: fields of which there is nothing to say stand behind its name."""
    fields = list(members)
    silent = [line.removeprefix("- ") for line in fields if re.fullmatch("- `[^`]*`", line)]
    told = [f"    {line}" for line in fields if not re.fullmatch("- `[^`]*`", line)]
    behind = f" ({', '.join(silent)})" if silent else ""
    return "\n".join([f"- **`{name}`**{behind}: {about}", *told])


def node_of(value: Any) -> ast.stmt:
    """Where a class or function is written."""
    function = inspect.unwrap(value)
    source = inspect.getsourcefile(function)
    assert source is not None
    return next(one for one in tree_of(source).body if getattr(one, "name", None) == value.__name__)


def event_of(kind: type[Any]) -> str:
    """An event as a row of a table: its name, what happened, and its fields."""
    node = node_of(kind)
    assert isinstance(node, ast.ClassDef)
    fields = [line.removeprefix("- ") for line in members_of(node) if not line.startswith("- `durable")]
    shown = ", ".join(re.sub(r"`: (.*?)\.?$", r"` (\1)", field) for field in fields)
    cells = (f"`{kind.__name__}`", text_of(kind.__doc__ or "").split(". ")[0].rstrip("."), shown)
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |"


def entry(name: str, home: ModuleType = trio_sentinel) -> str:
    """All about one public name: an item of a list, or a part with a heading."""
    value: Any = getattr(home, name)
    if inspect.ismodule(value):
        classes = [one for one in vars(value).values() if inspect.isclass(one) and one.__module__ == value.__name__]
        told = [one for one in classes if hasattr(one, "durable")]
        about = "What can happen, as classes with their fields. `at_ms` is a time of a monotonic clock."
        rows = ["| event | what happened | fields |", "|---|---|---|", *map(event_of, told)]
        return f"### `{name}`\n\n{about}\n\n" + "\n".join(rows)
    if not callable(value):
        return f"- **`{name}`**: {CONSTANTS[name]}"
    node = node_of(value)
    about = text_of(ast.get_docstring(node) or "")
    if name == LIKE_ANOTHER:
        return named(name, about, ())
    if isinstance(node, ast.ClassDef):
        bases = [one for one in value.__mro__[:0:-1] if one.__module__.startswith("trio_sentinel.")]
        hidden = [node_of(one) for one in bases if not hasattr(trio_sentinel, one.__name__)]
        members = [line for one in (*hidden, node) if isinstance(one, ast.ClassDef) for line in members_of(one)]
        if link := EXPLAINED_IN.get(name):
            about = re.sub(r" \(docs/[^)]*\)", "", about) + f" [{link.partition('#')[0]}]({link}) explains the fields."
            members = [re.sub("`: .*", "`", line) for line in members]
        if name not in WITH_HEADING:
            return named(name, about.replace("\n\n", " "), members)
        shown = "\n".join(joined(members)).strip("\n")
        return f"### `{name}`\n\n{about}\n\n{shown}".rstrip()
    assert isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    signature = signature_of(node).removeprefix("await ")
    if "\n\n    " in about:
        return f"### `{name}`\n\n`{signature}`\n\n{about}"
    about = about.replace("\n\n- ", "\n- ").replace("\n\n", " ").replace("\n", "\n    ")
    return f"- `{signature}`: {about}"


CONSTANTS: Final = {
    "ANY_PORT": "Any free port; `Sentinel.ports` has its number.",
    "CLIENT": "The place of the application in `partition`.",
    "INCIDENTS": "The names of all incidents that can be simulated, with what happens in each.",
}


def part(title: str, entries: Iterable[str]) -> str:
    """Those with headings first, then a list of the others."""
    told = list(entries)
    large = [one for one in told if one.startswith("#")]
    small = "\n".join(one for one in told if not one.startswith("#"))
    return "\n\n".join([f"## {title}", *large, *(["### Others"] if large and small else []), small]).rstrip() + "\n"


def page() -> str:
    """The whole page."""
    parts = [HEAD, *(part(title, map(entry, names.split())) for title, names in SECTIONS.items())]
    for title, names in OTHERS.items():
        found, home = list[str](), trio_sentinel
        for word in names.split():
            if word.endswith(":"):
                home = importlib.import_module(word.removesuffix(":"))
            else:
                value = getattr(home, word)
                short = title == IN_A_LINE and inspect.isclass(value)
                found.append(named(word, text_of(value.__doc__), ()) if short else entry(word, home))
        parts.append(part(title, found))
    return re.sub(r"\n{3,}", "\n\n", "\n".join(parts))


if __name__ == "__main__":
    PAGE.write_text(page())
    generated.update()
