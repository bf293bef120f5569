"""Writes docs/reference.md from the docstrings of the public names, and the pages of generated.py:
``python -m tests.project.reference``."""

from __future__ import annotations

import ast
import copy
import importlib
import inspect
import re
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from itertools import groupby
from pathlib import Path
from types import ModuleType
from typing import Any, Final, NamedTuple

import trio_sentinel
from tests.project import generated

PAGE: Final = Path(__file__).parents[2] / "docs" / "reference.md"
HEAD: Final = """\
# Python API reference

Import each name from the package in its section's title, or else from `trio_sentinel`. For examples, see
[library.md](library.md), [follow.md](follow.md) and [testing.md](testing.md).

Times are in seconds unless the name ends in `_ms`. Optional settings without a stated default are None or empty.
Settings are named after [the directives](configuration.md). Obvious types are omitted; the package has full type hints.

<!-- Generated: python -m tests.project.reference -->
"""
SECTIONS: Final = {
    "Running a sentinel": """
        open_sentinel SentinelConfig Monitor Tls BufferLimit ANY_PORT Http Peers peer_proofs Journal Notify
        Kubernetes Detect Balancers Relay Expected Salvage Zones
    """,
    "Using a sentinel": "Sentinel Address MasterView ReplicaView PeerView QuorumView events notifications_of",
    "Follow a master": "follow_master FollowedMaster BlockingMaster MasterAddress",
    "Errors": """
        SentinelError ConfigError StartupError CommandRefused FailoverFailed EventReaderTooSlow NoMaster NoReplica
        FollowerClosed OutcomeUnknown WriteRefused
    """,
    "Status reports": """
        StatusReport OwnReport CertificateReport MasterReport FailoverReport ReplicaReport SentinelReport StrangerReport
        Diagnosis Reason Difference
    """,
    "History reports": "HistoryReport FailoverRecord PhaseTime DataLoss JournalEntry Origin",
    "Other arguments and results": "MasterChanges GlobalChanges SwitchoverReport OrderReport Hearer",
}

OTHERS: Final = {
    "`trio_sentinel.testing`": "trio_sentinel.testing.local: LocalDeployment MasterTimeout CLIENT",
    "`trio_sentinel.sim`: testing in virtual time": """
        trio_sentinel.sim.deployment: Deployment Writes SentinelEvent ServerUnreachable ConditionTimeout
    """,
    "`trio_sentinel.sim`: simulating incidents": """
        trio_sentinel.sim.plan: Plan parse_zones distribute warnings
        trio_sentinel.sim.incidents: INCIDENTS tasks Task sample simulate_incident Sample IncidentResults
        recommendations
    """,
    "`trio_sentinel.sim`: searching for bugs": """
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
"""Grouped by the module that defines them."""
IN_A_LINE: Final = "`trio_sentinel.sim`: searching for bugs"
"""The classes of this section are shown without their members."""
LIKE_ANOTHER: Final = "BlockingMaster"
"""Its methods are described under `FollowedMaster`."""
WITH_DEFAULTS: Final = {*SECTIONS["Running a sentinel"].split(), "Plan"}
"""Classes that users construct. They only receive the others, so those defaults do not matter."""
WITH_HEADING: Final = {"SentinelConfig", "Tls", "Sentinel", "FollowedMaster", "LocalDeployment", "Deployment"}
"""All other classes are items of a list."""
TABLES: Final = "Http Peers Journal Notify Kubernetes Detect Balancers Relay Expected Salvage Zones"
"""configuration.md has the defaults and meanings of these classes' fields."""
PLAIN_TYPES: Final = {"str", "int", "float", "bool", "StrPath", "Millis", "Epoch"}
"""Fields of these types are shown without them."""
SHOWN_TYPES: Final = re.compile("Literal|Unpack|SSLContext|Address|Callable")
"""Arguments are shown with their types only if these match."""


@cache
def tree_of(path: str) -> ast.Module:
    """The syntax tree of a module."""
    return ast.parse(Path(path).read_text())


def text_of(docstring: str) -> str:
    """A docstring as Markdown: lists of arguments and errors, and programs, keep their lines."""
    text = re.sub(r" \((``\w+\.py``|protocol/[^)]*)\)", "", inspect.cleandoc(docstring))  # for maintainers
    text = re.sub("::$", ":", text, flags=re.MULTILINE)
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
    """The signature as a caller sees it, without the obvious types."""
    bare = copy.deepcopy(node.args)
    for argument in ast.walk(bare):
        if isinstance(argument, ast.arg) and not SHOWN_TYPES.search(ast.unparse(argument)):
            argument.annotation = None
    arguments = re.sub(r"^(self|cls)(, )?", "", ast.unparse(bare)).removeprefix("/, ")
    result = "None" if node.returns is None else ast.unparse(node.returns)
    if "asynccontextmanager" in map(ast.unparse, node.decorator_list):
        result = result.replace("AsyncIterator", "AsyncContextManager")
    awaited = isinstance(node, ast.AsyncFunctionDef) and not result.startswith("Async")
    return f"{'await ' if awaited else ''}{node.name}({arguments})" + ("" if result == "None" else f" -> {result}")


class Member(NamedTuple):
    """A field or property with its type and default, or a method with its signature as `name`."""

    name: str
    kind: str = ""
    about: str = ""
    default: str = ""

    @property
    def code(self) -> str:
        if not self.kind or self.kind in PLAIN_TYPES:
            return f"`{self.name}{self.default and '='}{self.default}`"
        return f"`{self.name}: {self.kind}{self.default and ' = '}{self.default}`"

    @property
    def item(self) -> str:
        return f"- {self.code}: {self.about}"


def defaults_of(kind: type[Any]) -> dict[str, str]:
    """The defaults of a class's fields, except empty collections."""
    values = {name: one.default for name, one in inspect.signature(kind).parameters.items()}
    simple = int | float | str | tuple | None
    return {name: repr(value) for name, value in values.items() if isinstance(value, simple) and value != ()}


def field_of(name: str, kind: str, about: str, default: str) -> Member:
    """A field. A plain optional type is omitted if the default or the description shows that it can be None."""
    plain = kind.removesuffix(" | None")
    if plain in PLAIN_TYPES and (default or "None" in about):
        return Member(name, plain, about, default)
    return Member(name, kind, about, "" if default == "None" else default)


def members_of(node: ast.ClassDef, defaults: Mapping[str, str]) -> Iterator[Member]:
    """The public fields, properties and methods."""
    for member, after in zip(node.body, [*node.body[1:], None], strict=True):
        if isinstance(member, ast.AnnAssign) and not (name := ast.unparse(member.target)).startswith("_"):
            said = after.value.value if isinstance(after, ast.Expr) and isinstance(after.value, ast.Constant) else ""
            about = text_of(str(said))
            yield field_of(name, ast.unparse(member.annotation), about, defaults.get(name, ""))
        elif isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef) and not member.name.startswith("_"):
            marks = [ast.unparse(mark) for mark in member.decorator_list]
            said = text_of(ast.get_docstring(member) or "").replace("\n\nRaises ", " Raises ")
            said = re.sub(r" +\n", "\n", said.replace("\n\n- ", "\n- ").replace("\n", "\n    "))
            if "property" in marks and member.returns is not None:
                yield Member(member.name, ast.unparse(member.returns), said)
            elif "overload" not in marks:
                yield Member(signature_of(member), about=said)


def constructor_of(node: ast.ClassDef) -> Iterator[str]:
    """The signature and docstring of a documented ``__init__``."""
    for member in node.body:
        if isinstance(member, ast.FunctionDef) and member.name == "__init__" and (said := ast.get_docstring(member)):
            yield from (f"`{signature_of(member).replace('__init__', node.name)}`", text_of(said))


def in_a_line(members: Iterable[Member]) -> str:
    """Members without a description. Fields with the same type share it."""
    groups: dict[str, list[Member]] = {}
    for member in members:
        shares = member.kind and member.kind not in PLAIN_TYPES and not member.default
        groups.setdefault(member.kind if shares else member.name, []).append(member)
    return ", ".join(same[0]._replace(name=", ".join(one.name for one in same)).code for same in groups.values())


def items_of(members: Iterable[Member]) -> Iterator[str]:
    """A list item for each member. Neighbours without a description share one."""
    for described, group in groupby(members, lambda member: bool(member.about)):
        run = list(group)
        yield from (member.item for member in run) if described else [f"- {in_a_line(run)}"]


def named(name: str, about: str, members: Iterable[Member]) -> str:
    """A small class as one list item. Fields without a description follow its name."""
    fields = list(members)
    plain = in_a_line(member for member in fields if not member.about)
    head = f"- **`{name}`**{plain and f' ({plain})'}: {about}"
    return "\n".join([head, *(f"    {member.item}" for member in fields if member.about)])


def node_of(value: Any) -> ast.stmt:
    """Where a class or function is written."""
    function = inspect.unwrap(value)
    source = inspect.getsourcefile(function)
    assert source is not None
    return next(one for one in tree_of(source).body if getattr(one, "name", None) == value.__name__)


def fields_of(kind: type[Any]) -> list[str]:
    """The names of an event's fields."""
    node = node_of(kind)
    assert isinstance(node, ast.ClassDef)
    return [member.name for member in members_of(node, {}) if member.kind and member.name != "durable"]


def event_of(kind: type[Any]) -> Member:
    """An event's name, its own fields, and the first sentence of its docstring."""
    fields = ", ".join(name for name in fields_of(kind) if name not in {"subject", "at_ms"})
    about = text_of(kind.__doc__ or "").split(". ")[0].rstrip(".") + "."
    return Member(f"{kind.__name__}({fields})", about=about)


def events_of(module: ModuleType) -> str:
    """All events, in two lists."""
    classes = [one for one in vars(module).values() if inspect.isclass(one) and one.__module__ == module.__name__]
    kinds = [one for one in classes if hasattr(one, "durable")]
    return "\n\n".join(
        [
            "Many events also have `at_ms`, the monotonic time. `model/events.py` has the details.",
            "\n".join(items_of(event_of(one) for one in kinds if "subject" not in fields_of(one))),
            "The following events also have a `subject`: the master, replica or sentinel concerned.",
            "\n".join(items_of(event_of(one) for one in kinds if "subject" in fields_of(one))),
        ]
    )


def entry(name: str, home: ModuleType = trio_sentinel) -> str:
    """All about one public name: an item of a list, or a part with a heading."""
    value: Any = getattr(home, name)
    if inspect.ismodule(value):
        return f"### `{name}`\n\n{events_of(value)}"
    if not callable(value):
        return f"- **`{name}`**: {CONSTANTS[name]}"
    node = node_of(value)
    about = text_of(ast.get_docstring(node) or "")
    if name == LIKE_ANOTHER:
        return named(name, about, ())
    if isinstance(node, ast.ClassDef):
        bases = [one for one in value.__mro__[:0:-1] if one.__module__.startswith("trio_sentinel.")]
        hidden = [node_of(one) for one in bases if not hasattr(trio_sentinel, one.__name__)]
        defaults = defaults_of(value) if name in WITH_DEFAULTS else {}
        members = [m for one in (*hidden, node) if isinstance(one, ast.ClassDef) for m in members_of(one, defaults)]
        if name in TABLES.split():
            fields = in_a_line(Member(member.name) for member in members)
            return f"- **`{name}`** ({fields}): see [`[{name.lower()}]`](configuration.md#{name.lower()})."
        if name == "Reason":
            return named(name, "See [reasons.md](reasons.md).", (Member(member.name) for member in members))
        if name not in WITH_HEADING:
            return named(name, about.replace("\n\n", " "), members)
        return "\n\n".join([f"### `{name}`", about, *constructor_of(node), "\n".join(items_of(members))])
    assert isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    signature = signature_of(node)
    if "\n\n    " in about:
        return f"### `{name}`\n\n`{signature}`\n\n{about}"
    about = about.replace("\n\n- ", "\n- ").replace("\n\n", " ").replace("\n", "\n    ")
    return f"- `{signature}`: {about}"


CONSTANTS: Final = {
    "ANY_PORT": "Picks a free port; see `Sentinel.ports`.",
    "CLIENT": "Stands for your application in `partition`.",
    "INCIDENTS": "The name and description of each incident.",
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
    text = re.sub(r"tuple\[(\w+), \.\.\.\]", r"Sequence[\1]", "\n".join(parts))
    return re.sub(r"\n{3,}", "\n\n", text)


if __name__ == "__main__":
    PAGE.write_text(page())
    generated.update()
