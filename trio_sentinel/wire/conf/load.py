"""sentinel.conf -> general directives and the snapshot of the state (protocol/configuration.md 1.1 to 1.4).

1. General directives act line by line, the last one wins; ``sentinel`` lines are collected and applied at the end.
2. Files, standard input and command line options become one text, so that line numbers are those of redis-sentinel.
3. A wrong line raises `ConfigError` with the text of redis-sentinel, the number and the text of the line.
4. Relative paths are joined to ``dir`` as it is at that line: the caller need not change its directory.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct, field
from msgspec.structs import replace

from trio_sentinel.errors import ConfigError, StartupError
from trio_sentinel.model.snapshot import Snapshot
from trio_sentinel.model.structs import hiding
from trio_sentinel.wire import commands, overrides, resp
from trio_sentinel.wire import lexer as conf_lexer
from trio_sentinel.wire.acl import file as acl_file
from trio_sentinel.wire.acl import later
from trio_sentinel.wire.conf import directives, ledger
from trio_sentinel.wire.conf.directives import BadValue, Directives
from trio_sentinel.wire.conf.hints import BAD_DIRECTIVE, FORMS, hint_for
from trio_sentinel.wire.conf.secrets import shown_line
from trio_sentinel.wire.conf.statements import Origin, Statement, Statements, place_of
from trio_sentinel.wire.resp import decode
from trio_sentinel.wire.signs import slips_in

QUOTES: Final = "Unbalanced quotes in configuration line"
MAX_INCLUDES: Final = 16
"""How deep files may include each other. redis-sentinel has no limit, and crashes when a file includes itself."""
_MAY_SLIP: Final = re.compile(rb"[^\t\r -~]|\\x|[$<%@_{][\w({]", re.ASCII)
"""Most lines have nothing that `slips_in` could find, and need not be looked at twice."""


def _nothing(path: str) -> None:
    """Used instead of a function that the caller does not pass."""


class Configuration(Struct, frozen=True, kw_only=True):
    """A loaded configuration. `path` is the file it came from, absolute; None if there was no file."""

    path: str | None
    directives: Directives
    snapshot: Snapshot
    warnings: tuple[str, ...] = ()
    """Lines for the log about values that were probably meant otherwise. There is no password in them."""
    misread_time: bool = False
    """Whether one of them is about a time that is no plain number, such as ``5s``."""
    included_values: Mapping[str, Any] = field(default_factory=dict)
    """Attributes of `directives` whose value came from an included file that stays included, with that value."""
    absorbed_includes: Mapping[str, tuple[tuple[str, str], ...]] = field(default_factory=dict)
    """Words of ``include`` lines whose files have ``sentinel`` or ``user`` lines, each with the ``rename-command``
    pairs of that file. Such lines change while the sentinel runs. So a rewrite moves the content of these files to the
    main file and removes the ``include`` line; otherwise the next start would read them twice."""

    __repr__ = hiding("included_values", "absorbed_includes")


def load_configuration(
    text: bytes,
    *,
    path: str | None,
    options: Sequence[str] = (),
    stdin: bytes | None = None,
    read_file: Callable[[str], bytes],
    glob_files: Callable[[str], list[str]],
    is_executable: Callable[[str], bool],
    resolve: Callable[[str], str | None],
    working_dir: str,
    enter_dir: Callable[[str], None] = _nothing,
    open_log: Callable[[str], None] = _nothing,
    absorb_includes: bool = False,
) -> Configuration:
    """Load `text`, the content of `path`, with what came on standard input and the words after the file name.

    The functions get absolute paths; `enter_dir` and `open_log` raise `OSError`.

    Args:
        options: words such as ``--port``, ``5000``; ``-`` is skipped (it asks for `stdin`).
        read_file: reads an included file; an `OSError` becomes a `StartupError`.
        glob_files: the files that match an ``include`` pattern, in order.
        resolve: name -> numeric address or None; called only with ``resolve-hostnames yes``, for two servers of one
            master that have the same port and different names. A name that cannot be resolved is accepted.
        working_dir: the directory in which the process was started, absolute.
        enter_dir: changes the directory for the ``dir`` directive.
        open_log: opens the final ``logfile`` for append and closes it.
        absorb_includes: a rewrite takes over the content of all included files, so that one file has everything.

    Raises:
        ConfigError: a line is wrong, or the lines do not fit together.
        StartupError: an included file cannot be read.
    """
    loading = _Loading(
        read_file=read_file,
        glob_files=glob_files,
        enter_dir=enter_dir,
        known=Directives(dir=working_dir),
        table=dict(commands.COMMANDS),
        absorb_all=absorb_includes,
    )
    typed = text if stdin is None else _ended(text) + stdin
    whole = typed + b"\n" + option_lines(options) if options else typed
    loading.read(whole, own_lines=_ended(text).count(b"\n"))
    loading.known = replace(loading.known, users=tuple(loading.users.values()))
    loading.check_log(open_log)
    final_dir = loading.known.dir

    def may_run(script: str) -> bool:
        return bool(script) and is_executable(posixpath.join(final_dir, script))

    statements = Statements(is_executable=may_run, resolve=resolve)
    snapshot, lines = statements.applied(loading.statements), text.split(b"\n")
    return Configuration(
        path=path,
        directives=loading.known,
        snapshot=replace(
            snapshot, masters=ledger.with_ledgers(snapshot.masters, lines), orders=overrides.in_lines(lines)
        ),
        warnings=(*loading.warnings, *statements.warnings),
        misread_time=statements.misread_time,
        included_values=loading.kept_included(),
        absorbed_includes=loading.taken_over(),
    )


def option_lines(options: Sequence[str]) -> bytes:
    """Words of the command line as lines of the file: ``--name`` begins one, other words follow it in quotes."""
    words = list(options)
    if words and words[-1] == "-":
        words.pop()
    if words and words[0] == "-":
        words.pop(0)
    lines: list[bytes] = []
    for word in words:
        if word.startswith("--"):
            lines.append(resp.encode(word[2:]))
        elif lines:
            lines[-1] += b" " + conf_lexer.quoted(word)
        else:
            lines.append(conf_lexer.quoted(word))
    return b"\n".join(lines)


class _Loading(Struct, eq=False, kw_only=True):
    """The state of loading: `known` are the directives so far, `statements` the ``sentinel`` lines so far."""

    read_file: Callable[[str], bytes]
    glob_files: Callable[[str], list[str]]
    enter_dir: Callable[[str], None]
    known: Directives
    table: dict[bytes, commands.Command]
    statements: list[Statement] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    absorb_all: bool = False
    absorbed: set[str] = field(default_factory=set)
    renamings: list[tuple[tuple[str, str], str | None]] = field(default_factory=list)
    depth: int = 0
    origin: Origin = Origin.FILE
    source: str | None = None
    """The word of the outermost ``include`` line of the file that is being loaded; None outside of it."""
    roles: dict[str, tuple[str, ...]] = field(default_factory=dict)
    users: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """By name; they are put into `known` at the end."""
    set_by: dict[str, str | None] = field(default_factory=dict)
    """Attribute of `known` -> `source` of the line that set it last."""

    def read(self, text: bytes, *, own_lines: int | None = None) -> None:
        """Apply `text`; lines beyond `own_lines` did not come from the file."""
        self.roles |= later.roles_in(text.split(b"\n"))
        for number, raw in enumerate(text.split(b"\n"), 1):
            if own_lines is not None:
                self.origin = Origin.FILE if number <= own_lines else Origin.COMMAND_LINE
            line = raw.strip(conf_lexer.TRIMMED)
            if not line or line.startswith(b"#"):
                continue
            shown = shown_line(decode(line.partition(b"\0")[0]))
            words: list[str] = []
            try:
                words = [decode(word) for word in conf_lexer.split_line(line)]
                if words:
                    self.apply(words[0].lower(), words[1:], Statement(tuple(words[1:]), number, shown, self.origin))
            except (conf_lexer.Unbalanced, BadValue) as error:
                problem = QUOTES if isinstance(error, conf_lexer.Unbalanced) else str(error)
                raise ConfigError(problem, line=number, source=shown, hint=hint_for(problem, words)) from None
            if _MAY_SLIP.search(line):
                place = place_of(number, shown)
                self.warnings += [f"{place}: {slip}; is that intended?" for slip in slips_in(words)]

    def apply(self, name: str, values: list[str], statement: Statement) -> None:
        """One line. Raises `BadValue`, and `ConfigError` from an included file."""
        if name in ("sentinel", "user") and values and self.source is not None:
            self.absorbed.add(self.source)
        if name == "sentinel":
            if values:
                self.statements.append(statement)
        elif name in directives.KINDS:
            if len(values) != 1:
                raise BadValue("wrong number of arguments")
            self.single(name, values[0])
        elif name in _LISTS:
            _LISTS[name](self, _split(values) if name in directives.LISTS else values)
        elif name in directives.IGNORED:
            if len(values) != 1 and name not in directives.IGNORED_LISTS:
                raise BadValue("wrong number of arguments")
        elif self.origin is Origin.FILE and name not in FORMS and directives.is_later(name):
            text = "this directive is unknown and has no effect; it may be from a newer server version"
            self.warnings.append(f"{place_of(statement.line, statement.source)}: {text}")
        elif "." in name:
            if not values:
                raise BadValue("Module config specified without value")
        else:
            raise BadValue(BAD_DIRECTIVE)

    def set(self, attribute: str, value: Any) -> None:
        self.set_by[attribute] = self.source
        self.known = replace(self.known, **{attribute: value})

    def single(self, name: str, word: str) -> None:
        value = directives.KINDS[name].read(word)
        self.set(directives.attribute(name), self.enter(word) if name == "dir" else value)

    def enter(self, word: str) -> str:
        if not word:
            raise BadValue("dir can't be empty")
        target = posixpath.normpath(posixpath.join(self.known.dir, word))
        try:
            self.enter_dir(target)
        except OSError as error:
            raise BadValue(error.strerror or str(error)) from None
        return target

    def include(self, values: list[str]) -> None:
        if len(values) != 1:
            raise BadValue(BAD_DIRECTIVE)
        if self.depth == MAX_INCLUDES:
            raise BadValue("Includes are nested too deeply")
        target = posixpath.join(self.known.dir, values[0])
        found = self.glob_files(target) if any(sign in values[0] for sign in "*?[") else [target]
        outermost = self.depth == 0 and self.origin is Origin.FILE
        if outermost:
            self.source = values[0]
            if self.absorb_all:
                self.absorbed.add(values[0])
        self.depth += 1
        self.read(b"".join(_ended(self.read_included(name)) for name in found))
        self.depth -= 1
        if outermost:
            self.source = None

    def read_included(self, name: str) -> bytes:
        try:
            return self.read_file(name)
        except OSError as error:
            reason = error.strerror or str(error)
            raise StartupError(f"Fatal error, can't open config file '{name}': {reason}") from None

    def bind(self, values: list[str]) -> None:
        self.set("bind", directives.read_bind(values))

    def buffer_limits(self, values: list[str]) -> None:
        limits = directives.read_buffer_limits(values, self.known.client_output_buffer_limits)
        self.set("client_output_buffer_limits", limits)

    def user(self, values: list[str]) -> None:
        if not values:
            raise BadValue(BAD_DIRECTIVE)
        try:
            rules = later.understood(values[1:], self.roles)
        except later.NoSuchRole as error:
            raise BadValue(f"Error in user declaration '{values[0]}': There is no role '{error}'") from None
        if len(rules) != len(values) - 1:
            text = "some of these rules are only for newer servers, and have no effect here"
            self.warnings.append(f"Configuration line of the user '{values[0]}': {text}")
        values = [values[0], *rules]
        problem = acl_file.problem_of_line(values, acl_file.fresh_selector(self.known.acl_pubsub_default))
        if values[0] in self.users:
            if self.origin is Origin.COMMAND_LINE:
                return  # an earlier start has written this user to the file, and it may have changed there
            problem = (values[0], "Duplicate user found. A user can only be defined once in config files")
        if problem is not None:
            raise BadValue(f"Error in user declaration '{acl_file.shown_rule(problem[0])}': {problem[1]}")
        self.users[values[0]] = tuple(values)

    def rename_command(self, values: list[str]) -> None:
        if len(values) != 2:
            raise BadValue(BAD_DIRECTIVE)
        old, new = (resp.encode(value).lower() for value in values)
        if old not in self.table:
            raise BadValue("No such command in rename-command")
        command = self.table.pop(old)
        if new in self.table:
            raise BadValue("Target command name already exists")
        if new:
            self.table[new] = command
        pair = (values[0], values[1])
        self.renamings.append((pair, self.source))
        self.set("renamed_commands", (*self.known.renamed_commands, pair))

    def taken_over(self) -> dict[str, tuple[tuple[str, str], ...]]:
        """See `Configuration.absorbed_includes`."""
        return {
            word: tuple(pair for pair, source in self.renamings if source == word) for word in sorted(self.absorbed)
        }

    def check_log(self, open_log: Callable[[str], None]) -> None:
        """Check that the log file can be written; its path is relative to the last ``dir``."""
        if self.known.logfile:
            path = posixpath.join(self.known.dir, self.known.logfile)
            try:
                open_log(path)
            except OSError as error:
                hint = f"'logfile' is set to {path}"
                raise ConfigError(f"Can't open the log file: {error.strerror or error}", hint=hint) from None

    def kept_included(self) -> dict[str, Any]:
        """See `Configuration.included_values`."""
        kept = {name for name, source in self.set_by.items() if source is not None and source not in self.absorbed}
        return {name: getattr(self.known, name) for name in kept - {"dir", "users", "renamed_commands"}}


def _split(values: list[str]) -> list[str]:
    """The values of a list, which may all be in one pair of quotes, as scripts write them."""
    if len(values) != 1 or not values[0]:
        return values
    return [decode(word) for word in conf_lexer.split_line(resp.encode(values[0]))]


def _ended(text: bytes) -> bytes:
    """`text` with a line end, so that the next text begins on a line of its own."""
    return text if text.endswith(b"\n") or not text else text + b"\n"


_LISTS: Final[dict[str, Callable[[_Loading, list[str]], None]]] = {
    "include": _Loading.include,
    "bind": _Loading.bind,
    "client-output-buffer-limit": _Loading.buffer_limits,
    "user": _Loading.user,
    "rename-command": _Loading.rename_command,
}
