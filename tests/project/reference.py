"""Writes docs/reference.md from the docstrings of the public names, and the pages of generated.py:
``python -m tests.project.reference``."""

from __future__ import annotations

import ast
import importlib
import inspect
import re
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from itertools import groupby
from pathlib import Path
from types import ModuleType
from typing import Any, Final, NamedTuple

import attrs
import msgspec

import trio_sentinel
from tests.project import generated

PAGE: Final = Path(__file__).parents[2] / "docs" / "reference.md"
HEAD: Final = """\
# Python API reference

Import each name from the package in its section's title, or else from `trio_sentinel`. For examples, see
[library.md](library.md), [follow.md](follow.md) and [testing.md](testing.md).

Arguments after `*` must be passed by name. Times are in seconds unless the name ends in `_ms`, and settings are named
after [the directives](configuration.md). [Other forms of an argument](library.md#passing-arguments) are converted.

| type | meaning |
|---|---|
| `AddressLike` | An `Address`, `"host:port"` or `(host, port)`. |
| `Place` | The address of a server or sentinel, a simulated sentinel's name, or `CLIENT`. |
| `Seconds` | An `int`, a `float` or a `datetime.timedelta`. |
| `Seed` | An `int`, or any name. |
| `StrPath` | A `str` or a `pathlib.Path`. |
| `EventKind` | An [event class](#events), its name, or a Pub/Sub channel. |
| `Millis`, `Epoch` | An `int`: a time in milliseconds, and an election's epoch. |
| `RunId` | A `str` with the ID of a sentinel or a server process. |
| `Moment` | A `datetime.datetime` with a time zone. |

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
CONSTRUCTED: Final = {*SECTIONS["Running a sentinel"].split(), "Address", "Plan", "Task", "IncidentResults"}
"""Classes whose fields users pass as arguments. They only receive the others, so those are shown without a call."""
WITH_HEADING: Final = {*CONSTRUCTED, "Sentinel", "FollowedMaster", "LocalDeployment", "Deployment"}
"""All other classes are items of a list."""
TABLES: Final = "Http Peers Journal Notify Kubernetes Detect Balancers Relay Expected Salvage Zones"
"""configuration.md has the meanings of these classes' fields."""
WIDTH: Final = 100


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


class Source(str):
    """Text that `inspect.Signature` shows without quotes."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str(self)


def default_of(owner: Any, parameter: inspect.Parameter) -> Any:
    """A default as one would write it. A factory is called."""
    value = parameter.default
    if value is attrs.NOTHING:
        value = attrs.fields_dict(owner)[parameter.name].default.factory()
    elif repr(value) == "<factory>":
        value = next(one for one in msgspec.structs.fields(owner) if one.name == parameter.name).default_factory()
    if value is parameter.empty or isinstance(value, int | float | str | tuple | dict | None):
        return value
    if isinstance(value, msgspec.Struct):
        return Source(f"{type(value).__name__}()")
    return Source(next(name for name, one in vars(inspect.getmodule(owner)).items() if one is value))


def arguments_of(value: Any, types: Mapping[str, str]) -> str:
    """The real parameters in parentheses, with the types as the source spells them."""
    shown = [
        one.replace(annotation=Source(types[name]), default=default_of(value, one))
        for name, one in inspect.signature(value).parameters.items()
        if name != "self"
    ]
    return re.sub(r"Annotated\[(.*?), AS_GIVEN\]", r"\1", str(inspect.Signature(shown)))


def block_of(signature: str) -> str:
    """A signature as a code block, with one argument on each line if it is long."""
    if len(signature) > WIDTH:
        name, arguments, result = re.fullmatch(r"(\w+)\((.*)\)(.*)", signature).groups()
        lines = "".join(f"    {one},\n" for one in re.split(r", (?=\*|\w+: )", arguments))
        signature = f"{name}(\n{lines}){result}"
    return f"```py\n{signature}\n```"


def signature_of(node: ast.FunctionDef | ast.AsyncFunctionDef, function: Any) -> str:
    """The signature as a caller sees it."""
    arguments = arguments_of(function, function.__annotations__)
    result = "None" if node.returns is None else ast.unparse(node.returns)
    if "asynccontextmanager" in map(ast.unparse, node.decorator_list):
        result = result.replace("AsyncIterator", "AsyncContextManager")
    awaited = isinstance(node, ast.AsyncFunctionDef) and not result.startswith("Async")
    return f"{'await ' if awaited else ''}{node.name}{arguments} -> {result}"


class Member(NamedTuple):
    """A field or property with its type, or a method with its signature as `name`."""

    name: str
    kind: str = ""
    about: str = ""

    @property
    def code(self) -> str:
        return f"`{self.name}: {self.kind}`" if self.kind else f"`{self.name}`"

    @property
    def item(self) -> str:
        return f"- {self.code}: {self.about}"


def members_of(node: ast.ClassDef, kind: type[Any]) -> Iterator[Member]:
    """The public fields, properties and methods."""
    for member, after in zip(node.body, [*node.body[1:], None], strict=True):
        if isinstance(member, ast.AnnAssign) and not (name := ast.unparse(member.target)).startswith("_"):
            said = after.value.value if isinstance(after, ast.Expr) and isinstance(after.value, ast.Constant) else ""
            about = text_of(str(said))
            yield Member(name, ast.unparse(member.annotation), about)
        elif isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef) and not member.name.startswith("_"):
            marks = [ast.unparse(mark) for mark in member.decorator_list]
            said = text_of(ast.get_docstring(member) or "").replace("\n\nRaises ", " Raises ")
            said = re.sub(r" +\n", "\n", said.replace("\n\n- ", "\n- ").replace("\n", "\n    "))
            if "property" in marks and member.returns is not None:
                yield Member(member.name, ast.unparse(member.returns), said)
            elif "overload" not in marks:
                yield Member(signature_of(member, getattr(kind, member.name)), about=said)


def body_of(kind: type[Any], members: list[Member]) -> Iterator[str]:
    """How a class is constructed, if users do that, and then what its instances have besides."""
    name = kind.__name__
    if name in CONSTRUCTED:
        arguments = inspect.signature(kind).parameters
        yield block_of(name + arguments_of(kind, {one.name: one.kind for one in members}))
        if name not in TABLES.split():
            yield "\n".join(f"- `{one.name}`: {one.about}" for one in members if one.name in arguments and one.about)
        members = [one for one in members if one.name not in arguments]
    elif kind.__init__.__doc__:
        yield from (block_of(name + arguments_of(kind, kind.__init__.__annotations__)), text_of(kind.__init__.__doc__))
    if members:
        yield from ("Properties and methods:", "\n".join(items_of(members)))


def in_a_line(members: Iterable[Member]) -> str:
    """Members without their descriptions."""
    return ", ".join(member.code for member in members)


def items_of(members: Iterable[Member]) -> Iterator[str]:
    """A list item for each member. Neighbours without a description share one."""
    for described, group in groupby(members, lambda member: bool(member.about)):
        run = list(group)
        yield from (member.item for member in run) if described else [f"- {in_a_line(run)}"]


def named(name: str, about: str, members: Iterable[Member]) -> str:
    """A small class as one list item."""
    return "\n".join([f"- **`{name}`**: {about}", *(f"    {item}" for item in items_of(members))])


def node_of(value: Any) -> ast.stmt:
    """Where a class or function is written."""
    function = inspect.unwrap(value)
    source = inspect.getsourcefile(function)
    assert source is not None
    return next(one for one in tree_of(source).body if getattr(one, "name", None) == value.__name__)


def event_of(kind: type[Any]) -> str:
    """An event's name, the first sentence of its docstring, and its own fields."""
    own = set(kind.__struct_fields__) - {"subject"}
    fields = in_a_line(one for one in members_of(node_of(kind), kind) if one.name in own)
    about = text_of(kind.__doc__ or "").split(". ")[0].rstrip(".") + "."
    return named(kind.__name__, f"{about} Fields: {fields}." if fields else about, ())


def events_of(module: ModuleType) -> str:
    """All events, in two lists."""
    classes = [one for one in vars(module).values() if inspect.isclass(one) and one.__module__ == module.__name__]
    kinds = [one for one in classes if hasattr(one, "durable")]
    return "\n\n".join(
        [
            "The field `at_ms` is a monotonic time. `model/events.py` describes the other fields.",
            "\n".join(event_of(one) for one in kinds if "subject" not in one.__struct_fields__),
            "The following events also have a `subject`: the server or sentinel concerned.",
            "\n".join(event_of(one) for one in kinds if "subject" in one.__struct_fields__),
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
        members = [m for one in (*hidden, node) if isinstance(one, ast.ClassDef) for m in members_of(one, value)]
        if name in TABLES.split():
            about = f"The arguments are the keys of [`[{name.lower()}]`](configuration.md#{name.lower()})."
        if name == "Reason":
            return named(
                name, "See [reasons.md](reasons.md).", (Member(member.name, member.kind) for member in members)
            )
        if name not in WITH_HEADING:
            return named(name, about.replace("\n\n", " "), members)
        return "\n\n".join([f"### `{name}`", about, *body_of(value, members)])
    assert isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    signature = signature_of(node, value)
    if "\n\n    " in about:
        return f"### `{name}`\n\n{block_of(signature)}\n\n{about}"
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
    return re.sub(r"\n{3,}", "\n\n", "\n".join(parts))


if __name__ == "__main__":
    PAGE.write_text(page())
    generated.update()
