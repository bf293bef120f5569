"""Finds the salvages of a host. The sentinel and each ``serve`` have a directory, and often a user, of their own."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import pairwise, takewhile
from pathlib import Path
from typing import Final

from attrs import Factory, define, frozen

from trio_sentinel.adapters.extras_file import load_extras
from trio_sentinel.adapters.salvage_dir import DRAFT, RECORD, Salvaged, has_salvage_name
from trio_sentinel.adapters.system import EXTRAS, NAME
from trio_sentinel.cli.salvage_owner import Owner
from trio_sentinel.errors import ConfigError, StartupError
from trio_sentinel.model.values import Address
from trio_sentinel.provision.manifest import ETC, SENTINEL_STATE, SERVER_STATE
from trio_sentinel.terminal import counted

CHART_VOLUME: Final = "/data"
PROCESSES: Final = "/proc"


@define(eq=False)
class Search:
    """What was found, where it was looked for, and why the result may be incomplete."""

    found: list[Salvaged] = Factory(list)
    directories: list[Path] = Factory(list)
    problems: list[str] = Factory(list)
    warnings: list[str] = Factory(list)
    """Problems that do not change the exit status."""

    def add_host(self) -> None:
        """Search the directories of ``init`` and of the Helm chart, and that of each running ``serve``."""
        with self._reading(configuration := Path(ETC, EXTRAS)):
            configuration.stat()
            self.add_sentinel(configuration)
        homes = [Path(SENTINEL_STATE), Path(CHART_VOLUME)]
        with self._reading(Path(SERVER_STATE)):
            homes += sorted(Path(SERVER_STATE).iterdir())
        of_serve = filter(None, (one.salvage_dir for one in _processes()))
        for directory in (*(home / "salvage" for home in homes), *of_serve):
            self.add_directory(directory)

    def add_sentinel(self, path: Path) -> bool:
        """Search the directory of this sentinel.conf or sentinel.toml. False if it is known to have none."""
        try:
            settings = (load_extras(None, str(path)) if path.suffix == ".toml" else load_extras(str(path))).salvage
        except (ConfigError, StartupError) as error:
            self.problems.append(str(error))
            return True
        if settings is not None:
            self.add_directory(Path(settings.dir))
        return settings is not None

    def drop_other_deployments(self, path: Path, *, but: list[Salvaged]) -> None:
        """Keep the salvages of the servers of this sentinel.conf or sentinel.toml. A script may replay or delete
        them, so one that nothing ties to that sentinel is left out."""
        processes = [*_processes()]
        state_dirs = [Path(SENTINEL_STATE), *(place for one in processes for place in one.state_dirs)]
        owner = Owner.load(path, state_dirs)
        serves = [(place, one.option("--sentinels")) for one in processes if (place := one.salvage_dir) is not None]

        def is_own(one: Salvaged) -> bool:
            master, server = one.record.master, Address.read(one.record.server)
            if server is not None and owner.has_server(master, server):
                return True
            writers = [sentinels for place, sentinels in serves if _is_same(place, one.path.parent)]
            return bool(writers) and all(owner.is_among(master, sentinels) for sentinels in writers)

        kept = [one for one in self.found if one in but or is_own(one)]
        if left_out := len(self.found) - len(kept):
            self.warnings.append(f"Left out {counted(left_out, 'salvage')} of other servers. Omit PATH to list all")
        self.found = kept

    def add_directory(self, directory: Path) -> None:
        """Search one directory, unless that was done under any name."""
        if any(_is_same(directory, one) for one in self.directories):
            return
        self.directories.append(directory)
        with self._reading(directory):
            for path in directory.iterdir():
                if not (path.name.startswith(DRAFT) or path.is_symlink()):
                    with self._reading(path) if has_salvage_name(path) else suppress(OSError):  # as for lost+found
                        self._add_salvage(path)
        self.found.sort(key=lambda one: one.record.at)

    def _add_salvage(self, path: Path) -> None:
        if (one := Salvaged.read(path)) is not None:
            if one.has_commands:
                with suppress(FileNotFoundError):  # then it is listed as damaged
                    one.stream().close()
            self.found.append(one)
        elif has_salvage_name(path):
            self.problems.append(f"{path} has no valid {RECORD}")

    @contextmanager
    def _reading(self, path: Path) -> Iterator[None]:
        """Only a path that does not exist is known to have no salvage."""
        try:
            with suppress(FileNotFoundError, NotADirectoryError):
                yield
        except OSError as error:
            advice = ". Run this command as root" if isinstance(error, PermissionError) else ""
            self.problems.append(f"Cannot read {path}: {error.strerror}{advice}")


def _is_same(one: Path, other: Path) -> bool:
    with suppress(OSError):
        return one.samefile(other)
    return one == other


@frozen
class _Process:
    """A running program. No file has to name its directories."""

    path: Path
    words: list[str]

    @property
    def salvage_dir(self) -> Path | None:
        if "serve" not in self.words or not (value := self.option("--salvage-dir")):
            return None
        directory = self.path / "cwd" / value
        with suppress(OSError):  # the search then reports that it cannot be read
            directory = directory.resolve()
        return directory

    @property
    def state_dirs(self) -> list[Path]:
        """A sentinel replaces its command line with a title, but keeps its state directory open to lock it."""
        with suppress(OSError):  # it has exited, or belongs to another user
            if any(NAME in word for word in self.words):
                return [one for one in (self.path / "fd").iterdir() if one.is_dir()]
        return []

    def option(self, name: str) -> str:
        """Empty if it is not given. The last one counts."""
        found = ""
        for word, following in pairwise([*self.words, ""]):
            given, _, value = word.partition("=")
            found = (value or following) if given == name else found
        return found


def _processes() -> Iterator[_Process]:
    for process in Path(PROCESSES).glob("[0-9]*"):
        try:
            words = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
        except OSError:  # it has exited, or is hidden from this user
            continue
        start = words.index("serve") if "serve" in words else 0  # a wrapper may have a "--" of its own
        yield _Process(process, [*takewhile("--".__ne__, words[start:])])
