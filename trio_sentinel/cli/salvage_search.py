"""Finds the salvages of a host. The sentinel and each ``serve`` have a directory, and often a user, of their own."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import pairwise, takewhile
from pathlib import Path
from typing import Final

from attrs import Factory, define

from trio_sentinel.adapters.disk import load_file
from trio_sentinel.adapters.extras_file import load_extras
from trio_sentinel.adapters.salvage_dir import DRAFT, RECORD, Salvaged, has_salvage_name
from trio_sentinel.adapters.system import EXTRAS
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
        for directory in (*(home / "salvage" for home in homes), *_directories_of_serve()):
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
        """Keep the salvages of the servers of this sentinel.conf or sentinel.toml. A file that is not rewritten lacks
        the replicas, so servers are recognised by the master's name and by their port."""
        ports: set[tuple[str, int]] = set()
        with suppress(ConfigError, StartupError):
            conf = path.with_suffix(".conf") if path.suffix == ".toml" else path
            for master in load_file(str(conf), open_log=False).snapshot.masters:
                ports.update((master.name, address.port) for address in (master.address, *master.replicas))
        kept = [one for one in self.found if one in but or (one.record.master, _port(one.record.server)) in ports]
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


def _port(server: object) -> int | None:
    return address.port if (address := Address.read(str(server))) is not None else None


def _is_same(one: Path, other: Path) -> bool:
    with suppress(OSError):
        return one.samefile(other)
    return one == other


def _directories_of_serve() -> Iterator[Path]:
    """No file has to name them, so they are taken from the command lines."""
    for process in Path(PROCESSES).glob("[0-9]*"):
        try:
            words = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
        except OSError:  # it has exited, or is hidden from this user
            continue
        options = takewhile("--".__ne__, words[words.index("serve") :] if "serve" in words else [])
        for word, following in pairwise([*options, ""]):
            name, _, value = word.partition("=")
            if name == "--salvage-dir":
                directory = process / "cwd" / (value or following)
                with suppress(OSError):  # the search then reports that it cannot be read
                    directory = directory.resolve()
                yield directory
