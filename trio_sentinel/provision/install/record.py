"""What the installer remembers on a host: what it has installed, and the files to which a failed change returns."""

from __future__ import annotations

from pathlib import Path
from typing import Final, Literal

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.files import exists
from trio_sentinel.provision import manifest
from trio_sentinel.provision.atomic import write_file
from trio_sentinel.provision.deployment import Refused
from trio_sentinel.provision.install import system
from trio_sentinel.provision.manifest import Service

RECORD: Final = Path(manifest.ETC, "installed.json")
INTERRUPTED: Final = "interrupted"
"""Stands for a service's files or settings while they are being applied, so that the next run applies them again."""
LINKS: Final = (manifest.PROGRAM, manifest.SERVER_PROGRAM)


class Copy(Struct, frozen=True, kw_only=True):
    """A file as it was."""

    content: bytes
    mode: int
    owner: tuple[int, int]


class Previous(Struct, frozen=True, kw_only=True):
    """The host before a change."""

    serial: int
    files: dict[str, Copy]
    links: dict[str, str]
    services: dict[str, Service]


class Installed(Struct, kw_only=True):
    """`RECORD`: what earlier runs have done on this host."""

    deployment: str = ""
    host: str = ""
    serial: int = 0
    files: list[str] = []
    services: dict[str, Service] = {}
    """By unit, as each was last applied."""
    previous: Previous | None = None
    """Kept until all services run with the new files, which may take several runs."""
    unverified: set[str] = set()
    """The units whose restart has begun, and that have not been seen working since."""
    invocations: dict[str, str] = {}
    """By unit, the process that `services` describes while a change is unfinished."""

    def save(self) -> None:
        """Write it to `RECORD`."""
        RECORD.parent.mkdir(exist_ok=True)
        write_file(RECORD, msgspec.json.encode(self, order="deterministic"), mode=0o600)

    def keep_previous(self) -> None:
        """Copy the installed files, unless an unfinished change has replaced them, or a service has not started."""
        is_broken = any(INTERRUPTED in one.reads_at_start for one in self.services.values())
        if self.previous is None and self.services and not is_broken:
            self.previous = Previous(
                serial=self.serial,
                files={path: _copy(Path(path)) for path in self.files if exists(path)},
                links={path: str(Path(path).readlink()) for path in LINKS if Path(path).is_symlink()},
                services=dict(self.services),
            )
            self.invocations = {unit: system.invocation_of(unit) for unit in self.services}

    def finish(self) -> None:
        """All services run with the installed files."""
        self.previous, self.invocations = None, {}
        self.save()

    def mark_unfinished(self, service: Service, part: Literal["reads_at_start", "reloads"]) -> None:
        """The next run restarts or reloads it, whichever files are installed by then. Until then it may hold its old
        ports or its new ones."""
        applied = self.services.get(service.unit, service)
        ports = tuple(dict.fromkeys((*service.ports, *applied.ports)))
        self.services[service.unit] = replace(applied, ports=ports, **{part: frozenset({INTERRUPTED})})
        self.save()

    def replace_files(self, files: dict[str, Copy], links: dict[str, str]) -> None:
        """Install these, and remove the files that are not among them."""
        changed = {path: file for path, file in files.items() if not exists(path) or _copy(Path(path)) != file}
        self.files = list(dict.fromkeys((*self.files, *files)))  # so that no file of an interrupted run is left behind
        self.save()
        for path, file in changed.items():
            Path(path).parent.mkdir(parents=True, exist_ok=True)
            write_file(Path(path), file.content, mode=file.mode, owner=file.owner)
        for old in set(self.files) - files.keys():
            Path(old).unlink(missing_ok=True)
        self.files = list(files)
        self.save()
        for path, target in links.items():
            system.link(path, target)
        system.systemctl("daemon-reload")


def _copy(path: Path) -> Copy:
    about = path.stat()
    return Copy(content=path.read_bytes(), mode=about.st_mode & 0o777, owner=(about.st_uid, about.st_gid))


def read_record() -> Installed | None:
    """None on a new host. Raises Refused and OSError."""
    try:
        return msgspec.json.decode(RECORD.read_bytes(), type=Installed)
    except FileNotFoundError:
        return None
    except msgspec.DecodeError as error:
        raise Refused(f"{RECORD} is damaged: {error}. Remove it, and add --force") from None
