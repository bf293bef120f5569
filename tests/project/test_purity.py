"""Only ``observe/`` writes observations, and rules only read: a walk through the syntax trees of the model."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

import trio_sentinel

MODEL = Path(trio_sentinel.__path__[0]) / "model"
STATEFUL = sorted([MODEL / "engine.py", MODEL / "saves.py", *(MODEL / "requests").glob("*.py")])
"""They keep work of their own: the current step, delayed effects, and replies that wait."""
READERS = sorted(
    [
        *(path for folder in ("decide", "peers", "servers", "diagnosis") for path in (MODEL / folder).rglob("*.py")),
        *(MODEL / f"{name}.py" for name in ("react", "replay", "situation", "views")),
    ]
)
CACHES = {"observed.profile", "self._fallen", "s.candidacies"}
"""What a reader may write: a parsed INFO, the list of failed masters, and a part of a situation that it has built."""
CONTAINERS = {"dict", "list", "set", "sorted", "Counter", "defaultdict"}
MUTATORS = {"append", "add", "clear", "discard", "extend", "insert", "pop", "popitem", "remove", "setdefault", "update"}

Function = ast.FunctionDef | ast.AsyncFunctionDef


def writes(tree: ast.Module) -> list[str]:
    """Every place where a function changes something that it did not make itself."""
    functions = [node for node in ast.walk(tree) if isinstance(node, Function)]
    return sorted({found for function in functions for found in _writes_of(function)})


def _observation_classes() -> list[ast.ClassDef]:
    sources = [ast.parse((MODEL / name).read_text()) for name in ("observations.py", "records/loss.py")]
    classes = [node for tree in sources for node in tree.body if isinstance(node, ast.ClassDef)]
    return [one for one in classes if "frozen=True" not in map(ast.unparse, one.keywords)]


MEMBERS = [member for one in _observation_classes() for member in one.body]
FIELDS = {ast.unparse(member.target) for member in MEMBERS if isinstance(member, ast.AnnAssign)}
METHODS = [member for member in MEMBERS if isinstance(member, Function)]
WRITING_METHODS = {one.name for one in METHODS if ast.unparse(one.returns or ast.Pass()) == "None"}


def observation_writes(tree: ast.Module) -> list[str]:
    """Every place that changes a field which an observation has, unless it is the object's own."""
    return sorted(
        f"line {node.lineno}: {ast.unparse(target)}"
        for node in ast.walk(tree)
        for target in _targets(node)
        if _is_observed(target)
    )


def _is_observed(target: ast.expr) -> bool:
    while isinstance(target, ast.Subscript):
        target = target.value
    return isinstance(target, ast.Attribute) and target.attr in FIELDS and ast.unparse(target.value) != "self"


def writing_calls(tree: ast.Module) -> list[str]:
    """Every call of a method with which an observation changes itself."""
    calls = (node.func for node in ast.walk(tree) if isinstance(node, ast.Call))
    return [ast.unparse(one) for one in calls if isinstance(one, ast.Attribute) and one.attr in WRITING_METHODS]


def _writes_of(function: Function) -> Iterator[str]:
    own = set(_made_here(function))
    for node in ast.walk(function):
        for target in _targets(node):
            if _root(target) not in own and ast.unparse(target) not in CACHES:
                yield f"line {node.lineno}: {ast.unparse(target)}"  # type: ignore[attr-defined]


def _targets(node: ast.AST) -> Iterator[ast.expr]:
    """What `node` writes to: attributes and items, and what a mutating method is called on."""
    if isinstance(node, ast.Assign | ast.Delete):
        nested = [part for target in node.targets for part in ast.walk(target)]
        yield from (part for part in nested if isinstance(part, ast.Attribute | ast.Subscript) and _stored(part))
    elif isinstance(node, ast.AugAssign | ast.AnnAssign) and isinstance(node.target, ast.Attribute | ast.Subscript):
        yield node.target
    elif isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in MUTATORS:
        yield node.func.value


def _stored(part: ast.Attribute | ast.Subscript) -> bool:
    return isinstance(part.ctx, ast.Store | ast.Del)


def _root(node: ast.expr) -> str | None:
    while isinstance(node, ast.Attribute | ast.Subscript | ast.Call):
        node = node.func if isinstance(node, ast.Call) else node.value
    return node.id if isinstance(node, ast.Name) else None


def _made_here(function: Function) -> Iterator[str]:
    """Names bound to a container that this function has made. The result of any other call may be an observation."""
    for node in ast.walk(function):
        if isinstance(node, ast.Assign | ast.AnnAssign) and node.value is not None:
            for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
                is_unpacked = isinstance(target, ast.Tuple) and isinstance(node.value, ast.Tuple)
                pairs = zip(target.elts, node.value.elts, strict=False) if is_unpacked else [(target, node.value)]
                yield from (name.id for name, value in pairs if isinstance(name, ast.Name) and _is_new(value))


def _is_new(value: ast.expr) -> bool:
    if isinstance(value, ast.Call):
        return _root(value) in CONTAINERS
    return isinstance(value, ast.Dict | ast.List | ast.Set | ast.ListComp | ast.DictComp | ast.SetComp)


def _name(path: Path) -> str:
    return str(path.relative_to(MODEL))


@pytest.mark.parametrize("path", READERS, ids=_name)
def test_a_rule_only_reads(path: Path) -> None:
    tree = ast.parse(path.read_text())
    assert (writes(tree), writing_calls(tree)) == ([], [])


@pytest.mark.parametrize("path", STATEFUL, ids=_name)
def test_the_engine_and_its_parts_leave_observations_to_observe(path: Path) -> None:
    tree = ast.parse(path.read_text())
    assert (observation_writes(tree), writing_calls(tree)) == ([], [])


def test_an_injected_write_of_an_observation_is_found() -> None:
    assert observation_writes(ast.parse("self._s.observations.masters[name].vote_refused_epoch = 1"))
    assert observation_writes(ast.parse("self.observations.doubtful.update(hosts)"))
    assert writing_calls(ast.parse("observed.polling.make_due()"))


@pytest.mark.parametrize(
    "line",
    [
        "master.down = True",
        "master.epoch += 1",
        "s.state.masters['a'] = master",
        "del s.state.masters['a']",
        "master.replicas.pop(1)",
        "a, master.down = 1, 2",
        "observed = s.server(master); observed.loading = True",
        "s.lineage(master).forks.clear()",
    ],
)
def test_the_walk_finds_an_injected_write(line: str) -> None:
    assert writes(ast.parse(f"def decide(s, master):\n    {line}\n")) != []


def test_the_walk_lets_a_function_fill_what_it_made() -> None:
    assert writes(ast.parse("def decide(s):\n    found = []\n    found.append(s)\n    return found\n")) == []
