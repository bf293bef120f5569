"""The mistakes: which small changes a source file offers, each as one replaced piece of its text.

Preferred are changes that a type checker would not notice. Never changed are texts, annotations, decorators,
`TYPE_CHECKING` blocks, `__all__`, `__repr__` and `__str__`, and `assert` statements: an assertion tells what is true
anyway, so nothing can fail when it is missing.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from itertools import pairwise
from typing import Final, TypeAlias

from attrs import evolve, frozen

COMPARISONS: Final[dict[type[ast.cmpop], tuple[str, tuple[str, ...]]]] = {
    ast.Lt: ("<", ("<=", ">=")),
    ast.LtE: ("<=", ("<", ">")),
    ast.Gt: (">", (">=", "<=")),
    ast.GtE: (">=", (">", "<")),
    ast.Eq: ("==", ("!=",)),
    ast.NotEq: ("!=", ("==",)),
    ast.Is: ("is", ("is not",)),
    ast.IsNot: ("is not", ("is",)),
    ast.In: ("in", ("not in",)),
    ast.NotIn: ("not in", ("in",)),
}
ARITHMETIC: Final[dict[type[ast.operator], tuple[str, str]]] = {ast.Add: ("+", "-"), ast.Sub: ("-", "+")}
EXCHANGED_NAMES: Final = {"min": "max", "max": "min", "any": "all", "all": "any"}
FIXED_ORDER: Final = {"min", "max", "isinstance", "issubclass", "cast", "getattr", "setattr", "NewType", "TypeVar"}
"""Calls whose arguments are not exchanged: it changes nothing, or nobody would fail to notice."""
SMALL: Final = 100
"""Numbers up to this one change by one. Greater ones are doubled: 30001 ms instead of 30000 is no mistake."""

Function: TypeAlias = ast.FunctionDef | ast.AsyncFunctionDef
Span: TypeAlias = tuple[int, int]


@frozen
class Place:
    """Where a change is."""

    function: str = ""
    """The function, with its classes; empty at module level."""
    code: tuple[str, int] | None = None
    """Name and first line of the outermost function around it; None for what is evaluated at import."""
    lines: tuple[int, int] = (0, 0)
    """The first and last line of the statement, without the statements in it."""
    names: frozenset[str] = frozenset()
    """What is defined there, when it is evaluated at import."""


@frozen
class Mutant:
    """One small change: `text` instead of the bytes from `start` to `end`."""

    path: str
    place: Place
    kind: str
    line: int
    start: int
    end: int
    text: str
    before: str
    """The lines it concerns, as they are ..."""
    after: str
    """... and as they become."""

    @property
    def key(self) -> tuple[str, str, str, str]:
        """What stays the same when lines are added elsewhere."""
        return self.path, self.place.function, " ".join(self.before.split()), " ".join(self.after.split())

    def applied(self, source: bytes) -> bytes:
        """The source with the mistake in it."""
        return source[: self.start] + self.text.encode() + source[self.end :]


def mutants(path: str, source: bytes) -> list[Mutant]:
    """All that `source` offers, in its order."""
    return list(_Finder(path, source).found())


class _Finder:
    def __init__(self, path: str, source: bytes) -> None:
        self.path, self.source = path, source
        self.begins = [0]
        for line in source.splitlines(keepends=True):
            self.begins.append(self.begins[-1] + len(line))

    def found(self) -> Iterator[Mutant]:
        for statement in ast.parse(self.source).body:
            yield from self._statement(statement, Place())

    # ------------------------------------------------------------ the walk

    def _statement(self, node: ast.stmt, place: Place) -> Iterator[Mutant]:
        match node:
            case ast.FunctionDef() | ast.AsyncFunctionDef():
                yield from self._function(node, place)
            case ast.ClassDef():
                inner = evolve(place, function=_joined(place.function, node.name), names=frozenset({node.name}))
                for statement in node.body:
                    yield from self._statement(statement, inner)
            case ast.Import() | ast.ImportFrom() | ast.Assert():
                return
            case ast.If(test=ast.Name(id="TYPE_CHECKING")):
                return
            case ast.AnnAssign(annotation=ast.Name(id="TypeAlias")):
                return
            case ast.Assign(targets=[ast.Name(id="__all__")]):
                return
            case _:
                yield from self._plain(node, place)

    def _function(self, node: Function, place: Place) -> Iterator[Mutant]:
        if node.name in ("__repr__", "__str__"):
            return
        for default in (*node.args.defaults, *node.args.kw_defaults):
            if default is not None:
                lines = (default.lineno, default.end_lineno or default.lineno)
                yield from self._expression(default, evolve(place, lines=lines, names=place.names | {node.name}))
        name = _joined(place.function, node.name)
        first = min([node.lineno, *(decorator.lineno for decorator in node.decorator_list)])
        inside = evolve(place, function=name, code=place.code or (name, first), names=frozenset())
        for statement in node.body:
            yield from self._statement(statement, inside)
            if isinstance(statement, ast.Return) and statement.value is not None:
                yield from self._returned(statement, statement.value, node, inside)
            for inner in _statements_in(statement):
                if isinstance(inner, ast.Return) and inner.value is not None:
                    yield from self._returned(inner, inner.value, node, inside)

    def _plain(self, node: ast.stmt, place: Place) -> Iterator[Mutant]:
        compound = any(isinstance(child, (ast.stmt, ast.ExceptHandler, ast.match_case)) for child in _children(node))
        if not compound:
            place = evolve(place, lines=(node.lineno, node.end_lineno or node.lineno))
        if place.code is None:
            place = evolve(place, names=place.names | defined(node))
        elif _can_be_left_out(node):
            yield self._mutant("statement left out", place, self._span(node), "pass")
        if isinstance(node, ast.For):
            yield from self._one_left_out(node.iter, _at(place, node.iter))
        if isinstance(node, ast.If) and not isinstance(node.test, ast.Constant):
            yield self._mutant("condition dropped", _at(place, node.test), self._span(node.test), "True")
        for child in _children(node):
            if child is getattr(node, "annotation", None):
                continue
            yield from self._any(child, place if not compound else _at(place, child))
        if isinstance(node, ast.AugAssign) and type(node.op) in ARITHMETIC:
            old, new = ARITHMETIC[type(node.op)]
            yield from self._between(node.target, node.value, old, new, "arithmetic", place)

    def _any(self, node: ast.AST, place: Place) -> Iterator[Mutant]:
        """What stands below a statement: expressions, other statements, and what is neither."""
        if isinstance(node, ast.stmt):
            yield from self._statement(node, place)
        elif isinstance(node, ast.expr):
            yield from self._expression(node, place)
        elif not isinstance(node, ast.pattern):
            is_clause = isinstance(node, ast.match_case | ast.withitem)
            for child in _children(node):
                yield from self._any(child, _at(place, child) if is_clause else place)

    def _expression(self, node: ast.expr, place: Place) -> Iterator[Mutant]:
        match node:
            case ast.JoinedStr():
                return  # a text
            case ast.Compare():
                yield from self._compared(node, place)
            case ast.BoolOp():
                yield from self._joined(node, place)
            case ast.UnaryOp(op=ast.Not()):
                yield self._mutant("negation dropped", place, self._span(node), self._text(node.operand, True))
            case ast.IfExp() if not isinstance(node.test, (ast.Compare, ast.UnaryOp)):
                yield self._mutant("condition negated", place, self._span(node.test), self._negated(node.test))
            case ast.BinOp(op=ast.Add() | ast.Sub()) if not _is_text(node.left) and not _is_text(node.right):
                old, new = ARITHMETIC[type(node.op)]
                yield from self._between(node.left, node.right, old, new, "arithmetic", place)
            case ast.Constant(value=bool()):
                yield self._mutant("constant", place, self._span(node), str(not node.value))
            case ast.Constant(value=int() | float()):
                yield from self._number(node, place)
            case ast.Call():
                yield from self._call(node, place)
            case ast.ListComp() | ast.SetComp() | ast.DictComp() | ast.GeneratorExp():
                for part in node.generators:
                    yield from self._one_left_out(part.iter, place)
                for condition in (one for part in node.generators for one in part.ifs):
                    yield self._mutant("condition dropped", place, self._span(condition), "True")
        for child in _children(node):
            yield from self._any(child, place)

    # ------------------------------------------------------------ the changes

    def _compared(self, node: ast.Compare, place: Place) -> Iterator[Mutant]:
        sides = [node.left, *node.comparators]
        for left, right, op in zip(sides, sides[1:], node.ops, strict=False):
            if isinstance(op, (ast.In, ast.NotIn)):
                yield from self._one_left_out(right, place)
            old, turned = COMPARISONS[type(op)]
            for new in turned:
                yield from self._between(left, right, old, new, "comparison", place)

    def _joined(self, node: ast.BoolOp, place: Place) -> Iterator[Mutant]:
        old, new = ("and", "or") if isinstance(node.op, ast.And) else ("or", "and")
        for left, right in pairwise(node.values):
            yield from self._between(left, right, old, new, "and/or", place)
        around = self._span(node)
        spans = [self._with_brackets(self._span(value), around) for value in node.values]
        for number, (start, end) in enumerate(spans):
            cut = (spans[number - 1][1], end) if number else (start, spans[1][0])
            yield self._mutant("condition dropped", place, cut, "")

    def _number(self, node: ast.Constant, place: Place) -> Iterator[Mutant]:
        value = node.value
        assert isinstance(value, (int, float))
        if isinstance(value, float) or value > SMALL:
            yield self._mutant("constant", place, self._span(node), repr(value * 2 or 1.0))
            return
        yield self._mutant("constant", place, self._span(node), str(value + 1))
        if value > 0:
            yield self._mutant("constant", place, self._span(node), str(value - 1))

    def _one_left_out(self, node: ast.expr, place: Place) -> Iterator[Mutant]:
        """Of some things that are looked at together, one is forgotten."""
        match node:
            case ast.Tuple(elts=values) | ast.List(elts=values) | ast.Set(elts=values):
                first, last = {ast.Tuple: "()", ast.List: "[]", ast.Set: "{}"}[type(node)]
            case ast.Call(func=ast.Name(id="min" | "max"), args=values, keywords=[]):
                first, last = f"{self._text(node.func)}(", ")"
            case _:
                return
        for number in range(len(values) if len(values) > 1 else 0):
            rest = [self._text(value) for value in (*values[:number], *values[number + 1 :])]
            if len(rest) == 1 and isinstance(node, ast.Call):
                text = self._text(values[1 - number], True)  # the function wants more than one
            else:
                comma = "," if len(rest) == 1 and isinstance(node, ast.Tuple) else ""
                text = f"{first}{', '.join(rest)}{comma}{last}"
            yield self._mutant("one left out", place, self._span(node), text)

    def _call(self, node: ast.Call, place: Place) -> Iterator[Mutant]:
        name = node.func.id if isinstance(node.func, ast.Name) else ""
        if not any(isinstance(one, ast.Starred) for one in node.args):
            yield from self._one_left_out(node, place)
        if name in EXCHANGED_NAMES:
            yield self._mutant("function", place, self._span(node.func), EXCHANGED_NAMES[name])
        if name in FIXED_ORDER:
            return
        values = [keyword.value for keyword in node.keywords if keyword.arg is not None]
        for group in (node.args, values):
            for one, other in pairwise(group):
                if isinstance(one, ast.Starred) or isinstance(other, ast.Starred):
                    continue
                first, second = self._text(one), self._text(other)
                if first != second:
                    (start, middle), (again, end) = self._span(one), self._span(other)
                    between = self.source[middle:again].decode()
                    yield self._mutant("arguments exchanged", place, (start, end), second + between + first)

    def _returned(self, node: ast.Return, value: ast.expr, function: Function, place: Place) -> Iterator[Mutant]:
        """Another value of the type that the function promises."""
        promised = ast.unparse(function.returns) if function.returns else ""
        own = isinstance(value, (ast.Constant, ast.Compare, ast.UnaryOp))  # these have changes of their own
        other = ""
        if promised == "bool" and not own:
            other = self._negated(value)
        elif promised.endswith("| None"):
            other = "None"
        elif promised.startswith("tuple") and promised.endswith("...]"):
            other = "()"
        elif promised in ("int", "float") and not own:
            other = f"{self._text(value, True)} + 1"
        if other not in ("", self._text(value)):
            place = evolve(place, lines=(node.lineno, node.end_lineno or node.lineno))
            yield self._mutant("return value", place, self._span(value), other)

    # ------------------------------------------------------------ text

    def _between(
        self, left: ast.expr, right: ast.expr, old: str, new: str, kind: str, place: Place
    ) -> Iterator[Mutant]:
        start, end = self._span(left)[1], self._span(right)[0]
        pattern = re.escape(old).replace(r"\ ", r"\s+").encode()
        if found := re.search(pattern, self.source[start:end]):
            yield self._mutant(kind, place, (start + found.start(), start + found.end()), new)

    def _mutant(self, kind: str, place: Place, span: Span, text: str) -> Mutant:
        start, end = span
        first = self.source.rfind(b"\n", 0, start) + 1
        last = self.source.find(b"\n", end)
        last = len(self.source) if last < 0 else last
        before = self.source[first:last].decode()
        after = (self.source[first:start] + text.encode() + self.source[end:last]).decode()
        line = self.source.count(b"\n", 0, start) + 1
        return Mutant(self.path, place, kind, line, start, end, text, before, after)

    def _span(self, node: ast.expr | ast.stmt) -> Span:
        assert node.end_lineno is not None and node.end_col_offset is not None
        return self.begins[node.lineno - 1] + node.col_offset, self.begins[node.end_lineno - 1] + node.end_col_offset

    def _with_brackets(self, span: Span, around: Span) -> Span:
        """With the round brackets around it, which belong to no node."""
        start, end = span
        while True:
            left, right = self.source[around[0] : start].rstrip(), self.source[end : around[1]]
            if not left.endswith(b"(") or not right.lstrip().startswith(b")"):
                return start, end
            start, end = around[0] + len(left) - 1, end + right.index(b")") + 1

    def _text(self, node: ast.expr, part: bool = False) -> str:
        """As it is written; in brackets where it becomes a part of something and needs them."""
        start, end = self._span(node)
        text = self.source[start:end].decode()
        simple = isinstance(node, (ast.Name, ast.Attribute, ast.Call, ast.Subscript, ast.Constant))
        return f"({text})" if part and not simple else text

    def _negated(self, node: ast.expr) -> str:
        return f"not {self._text(node, True)}"


def _children(node: ast.AST) -> list[ast.AST]:
    return list(ast.iter_child_nodes(node))


def _statements_in(node: ast.stmt) -> Iterator[ast.stmt]:
    """All statements below, without those of other functions."""
    if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
        return
    waiting = _children(node)
    while waiting:
        child = waiting.pop(0)
        if isinstance(child, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef, ast.expr)):
            continue
        if isinstance(child, ast.stmt):
            yield child
        waiting.extend(_children(child))


def _joined(function: str, name: str) -> str:
    return f"{function}.{name}" if function else name


def _at(place: Place, node: ast.AST) -> Place:
    if isinstance(node, ast.expr):
        return evolve(place, lines=(node.lineno, node.end_lineno or node.lineno))
    return place


def defined(node: ast.stmt) -> frozenset[str]:
    """The names that an assignment gives a value."""
    targets = node.targets if isinstance(node, ast.Assign) else [getattr(node, "target", None)]
    return frozenset(target.id for target in targets if isinstance(target, ast.Name))


def _can_be_left_out(node: ast.stmt) -> bool:
    match node:
        case ast.Expr(value=ast.Call() | ast.Await()) | ast.Raise() | ast.Delete():
            return True
        case ast.Assign(targets=[target, *_]) | ast.AugAssign(target=target):
            return isinstance(target, (ast.Attribute, ast.Subscript)) or isinstance(node, ast.AugAssign)
    return False


def _is_text(node: ast.expr) -> bool:
    return isinstance(node, ast.JoinedStr) or (isinstance(node, ast.Constant) and isinstance(node.value, (str, bytes)))
