"""``trio-sentinel doctor FILE``: the command and what it shows."""

from __future__ import annotations

import secrets
import shutil
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final

from trio_sentinel.cli.client import access
from trio_sentinel.cli.client.access import CRITICAL, GOOD, UNKNOWN, WARNING
from trio_sentinel.client.access import TIMEOUT_S, Unusable
from trio_sentinel.model.diagnosis.preflight import Finding, finding
from trio_sentinel.model.reasons.reason import Code, because

if TYPE_CHECKING:
    from rich.console import RenderableType

    from trio_sentinel.cli.check import Checked

ABOUT: Final = """\
Check a configuration, then connect to its servers and sentinels as a sentinel
would: passwords, permissions, masterauth, persistence, connectivity, how
each replica differs from its master, and how long a save and an fsync take.
Changes nothing on the servers."""
EPILOG: Final = """\
--DIRECTIVE VALUE after FILE is read like a line at its end, as by check.
Exit status: 0 no findings; 1 warnings; 2 problems that can make a failover
fail; 3 the file cannot be read.
"""
SLOW_SAVE_MS: Final = 100
SERVER_PASSWORD: Final = "TRIO_SENTINEL_SERVER_PASSWORD"
SKIPPED: Final = (Code.NO_CONFIG_GET.code, Code.NOT_COMPARED.code, Code.DISK_NOT_MEASURED.code)


def make_parser() -> access.Parser:
    """The options of ``doctor``."""
    parser = access.make_parser("doctor", ABOUT, epilog=EPILOG)
    parser.add_argument("file", metavar="FILE", help="a sentinel.conf")
    parser.add_argument("--timeout", metavar="S", type=access.seconds, default=TIMEOUT_S, help="timeout for each reply")
    about = "for the settings and ACL users that the sentinel's user may not read"
    add = parser.add_argument_group("additional server credentials", about).add_argument
    add("--server-user", metavar="NAME", help="a user with +config|get and +acl|list")
    add("--server-password-file", metavar="FILE", help=f"its password (or set {SERVER_PASSWORD})")
    access.add_output(parser)
    access.add_profile(parser)
    return parser


def doctor(words: Sequence[str]) -> int:
    """Run the words after ``doctor``; the exit status."""
    parser = make_parser()
    given, directives = parser.parse_known_args(words)
    import trio

    from trio_sentinel.cli.doctor.logins import reader_of

    try:
        reader = trio.run(reader_of, given, SERVER_PASSWORD)
    except Unusable as error:
        parser.error(str(error))
    from trio_sentinel.cli.check import read

    checked = read([given.file, *directives], "doctor")
    if checked is None:
        return UNKNOWN

    from trio_sentinel.cli.client.run import tell
    from trio_sentinel.cli.doctor.deployment import examine

    # Each finding is shown once: many masters have the same sentinels.
    examined = trio.run(examine, checked, given.timeout, reader)
    told = {finding.text for finding in examined}
    findings = list(dict.fromkeys([*(one for one in _about_file(checked) if one.text not in told), *examined]))
    levels = {finding.level for finding in findings}
    findings += _about_peers(checked)  # it applies to every usual file, so scripts must not fail on it
    document = {"file": checked.path, "verdict": checked.verdict, "findings": findings}
    tell(given, document, lambda: _page(checked, findings))
    return CRITICAL if "problem" in levels else WARNING if "warning" in levels else GOOD


# ---------------------------------------------------------------- the file


def _about_file(checked: Checked) -> Iterator[Finding]:
    """What `check` finds, and a real save."""
    for text in checked.problems:
        yield Finding(level="problem", about=checked.path, code="file", text=text)
    for text in checked.warnings:
        yield Finding(level="warning", about=checked.path, code="file", text=text)
    if not checked.problems:
        yield from _save(checked)


def _about_peers(checked: Checked) -> Iterator[Finding]:
    """What a client that may publish on a server can still do (docs/security.md)."""
    if checked.proofs is not None and checked.proofs.rules.required:
        return
    snapshot = checked.configuration.snapshot
    _, password = snapshot.settings.peer_login(checked.configuration.directives.requirepass or None)
    shared = next((one.name for one in snapshot.masters if password and one.settings.auth_pass == password), None)
    reason = because(Code.OPEN_GOSSIP) if shared is None else because(Code.SHARED_PASSWORD, master=shared)
    yield finding("warning", checked.path, reason)


def _save(checked: Checked) -> Iterator[Finding]:
    """Save a copy next to the file as a sentinel would, and remove it. The file itself may be in use."""
    from trio_sentinel.adapters import disk

    path = checked.configuration.path
    assert path is not None
    usage = shutil.disk_usage(Path(path).parent) if Path(path).exists() else None
    if usage is not None and usage.total and not usage.free:  # root could still save, in the blocks reserved for it
        yield finding("problem", path, because(Code.DISK_FULL))
        return
    copy = Path(f"{path}.doctor-{secrets.token_hex(6)}")
    begun_s = time.monotonic()
    try:
        disk.save_file(str(copy), disk.read_file_if_any(path))
    except OSError:
        return  # only the file itself can be written, and `check` has looked at that
    finally:
        copy.unlink(missing_ok=True)
    took_ms = round((time.monotonic() - begun_s) * 1000)
    slow = took_ms > SLOW_SAVE_MS
    yield finding("warning" if slow else "ok", path, because(Code.SLOW_SAVE if slow else Code.SAVE, ms=took_ms))


def _page(checked: Checked, findings: Sequence[Finding]) -> RenderableType:
    from rich.padding import Padding
    from rich.text import Text

    from trio_sentinel.cli.screens import page
    from trio_sentinel.terminal import counted

    marks = {"ok": ("ok", page.GOOD), "warning": ("WARNING", page.POOR), "problem": ("PROBLEM", page.BAD)}
    special = {Code.NOT_RUNNING.code: ("off", page.POOR), **dict.fromkeys(SKIPPED, ("skipped", page.QUIET))}
    parts: list[RenderableType] = [Text(f"{page.safe(checked.path)}: {checked.verdict}", style="bold")]
    parts += [Padding(page.say(line), (0, 0, 0, 2)) for line in checked.summary()]
    parts.append(Text())
    for found in findings:
        mark, style = special.get(found.code) or marks[found.level]
        about = "" if found.about == checked.path else f"{found.about}: "
        parts.append(page.marked(mark, style, f"{about}{page.sentence(found.text)}", page.sentence(found.hint)))
    count = {level: sum(found.level == level for found in findings) for level in marks}
    parts.append(Text())
    if count["problem"] or count["warning"]:
        words = f"{counted(count['problem'], 'problem')}, {counted(count['warning'], 'warning')}."
        parts.append(Text(words, style=page.BAD if count["problem"] else page.POOR))
    elif any(found.code == Code.NOT_RUNNING.value for found in findings):
        parts.append(Text("Nothing is wrong, but this sentinel is not running.", style=page.POOR))
    elif any(found.code in SKIPPED for found in findings):
        parts.append(Text("Nothing is wrong, but some checks were skipped.", style=page.GOOD))
    else:
        parts.append(Text("Nothing is wrong.", style=page.GOOD))
    return page.pages(parts)
