"""The journal on disk: an SQLite file that this process alone has open.

1. A commit waits for no fsync (WAL, synchronous=NORMAL), so the disk stays free for votes. A power failure can take the
   last seconds from the journal. Only a loss report is flushed: nothing else may show that writes are gone.
2. The lock is exclusive. So no second connection can write or checkpoint, which corrupts files in SQLite before 3.51.3.
3. A file that is damaged is renamed, and a new one begun. A file that is no journal, or that a newer version of this
   program wrote, is left alone: the operator may have named the wrong one.
4. Rows are never rewritten: each has the version of its content, and is brought up to date when it is read.
"""

from __future__ import annotations

import errno
import os
import signal
import sqlite3
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final, TypeAlias

import msgspec
from attrs import define, field

from trio_sentinel.interfaces import OpenedJournal
from trio_sentinel.reports.history import FailoverRecord, JournalEntry
from trio_sentinel.reports.losses import DATA_LOSS

TABLES_VERSION: Final = 1
KEEP_FREE_BYTES: Final = 16 * 1024 * 1024
"""This much of the disk is left free for the configuration, which holds the votes."""
PRUNE_SHARE: Final = 8
"""When the file is too large or too old, this part of it is removed."""
PRUNE_EVERY: Final = 1000
"""The size and the age are checked after this many entries."""
MAX_PRUNES: Final = 32
DAY_MS: Final = 24 * 3600 * 1000
BUSY_S: Final = 0.5
Migration: TypeAlias = Callable[[dict[str, Any]], dict[str, Any]]
MIGRATIONS: Final[tuple[Migration, ...]] = ()
"""The first one turns the content of a row of version 1 into that of version 2, and so on. A new field that has a
default needs none."""
_MAGIC: Final = b"SQLite format 3\0"
_SIZE: Final = (
    "SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size"
)
_MORE_FAILOVERS: Final = "SELECT (SELECT count(*) FROM failovers) > (SELECT count(*) FROM entries)"
"""If so, failovers are removed from a file that is too large; else entries, of which unauthenticated clients can cause
any number."""
_IS_LOSS: Final = f"""instr(body, '"event":"{DATA_LOSS}"') > 0"""
_TABLES: Final = """
CREATE TABLE entries(id INTEGER PRIMARY KEY, at_ms INTEGER, master TEXT, version INTEGER, body TEXT);
CREATE TABLE failovers(id INTEGER PRIMARY KEY, at_ms INTEGER, master TEXT, version INTEGER, body TEXT);
"""


@define(eq=False, repr=False, kw_only=True)
class JournalFile:
    """One journal. All methods block; they may be called from any thread, but not at the same time. They raise OSError
    with a text for the operator, and then the next call must be `open`."""

    path: str
    max_bytes: int
    max_age_ms: int
    is_usual: bool = False
    """Whether the path is the default one, where any file must have been a journal."""
    keep_free_bytes: int = KEEP_FREE_BYTES
    wall_s: Callable[[], float] = time.time
    migrations: tuple[Migration, ...] = MIGRATIONS
    _connection: sqlite3.Connection | None = field(init=False, default=None)
    _identity: tuple[int, int] = field(init=False, default=(0, 0))
    _damaged: bool = field(init=False, default=False)
    _unpruned: int = field(init=False, default=PRUNE_EVERY)

    # ------------------------------------------------------------ opening

    def open(self) -> OpenedJournal:
        """Open the file, or make one."""
        self.close()
        damage = self._move_away() if self._damaged or self._is_empty_of_data() else None
        self._create()
        with self._told():
            try:
                return self._look(damage)
            except sqlite3.DatabaseError as error:
                if not self._is_damage(error):
                    raise
                self.close()
                damage = self._move_away()
                self._create()
                return self._look(damage)

    def _create(self) -> None:
        """Make an empty file if there is none, which only we may read."""
        try:
            os.close(os.open(self.path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600))
        except FileExistsError:
            return
        except OSError as error:
            raise OSError(error.errno, f"{self.path}: {error.strerror}") from error
        for end in ("-wal", "-shm"):  # those of another file would damage this one
            with suppress(FileNotFoundError):
                Path(self.path + end).unlink()

    def _is_empty_of_data(self) -> bool:
        """Whether the file begins with zeros, as some file systems leave it after a power failure."""
        try:
            with open(self.path, "rb") as file:
                return file.read(len(_MAGIC)) == bytes(len(_MAGIC))
        except OSError:
            return False

    def _move_away(self) -> str:
        """Keep the damaged file under another name."""
        aside = f"{self.path}.damaged"
        with suppress(FileNotFoundError):
            Path(self.path).replace(aside)
        self._damaged = False
        return f"The journal {self.path} was corrupt. It was moved to {aside}, and a new one was created"

    def _look(self, damage: str | None) -> OpenedJournal:
        """Connect, make the tables if there are none, and read where the journal ends."""
        if not _may_chown(self.path):
            reason = "SQLite calls chown as root, which the service forbids; run it as another user"
            raise OSError(errno.EPERM, f"{self.path}: {reason}")
        connection = sqlite3.connect(self.path, timeout=BUSY_S, check_same_thread=False, isolation_level=None)
        self._connection = connection
        found = Path(self.path).stat()
        self._identity = found.st_dev, found.st_ino
        connection.execute("PRAGMA locking_mode=EXCLUSIVE")
        (version,) = connection.execute("PRAGMA user_version").fetchone()
        (tables,) = connection.execute("SELECT count(*) FROM sqlite_master").fetchone()
        if version > TABLES_VERSION:
            raise OSError(errno.EINVAL, f"{self.path} was written by a newer version of trio-sentinel")
        if version == 0 and tables:
            raise OSError(errno.EINVAL, f"{self.path} is not a journal")
        if not tables:
            connection.execute("PRAGMA auto_vacuum=INCREMENTAL")
        connection.execute("PRAGMA journal_mode=WAL")
        connection.execute("PRAGMA synchronous=NORMAL")
        connection.execute(f"PRAGMA journal_size_limit={1024 * 1024}")
        if not tables:
            connection.executescript(f"BEGIN; {_TABLES} PRAGMA user_version={TABLES_VERSION}; COMMIT")
        connection.execute(f"CREATE INDEX IF NOT EXISTS data_losses ON entries(id) WHERE {_IS_LOSS}")
        (last_id,) = connection.execute("SELECT ifnull(max(id), 0) FROM entries").fetchone()
        rows = connection.execute('SELECT version, body FROM failovers WHERE body LIKE \'%"result":"running"%\'')
        running = tuple(self._read(rows, FailoverRecord))
        return OpenedJournal(last_id=last_id, running=running, is_new=not tables, damage=damage)

    def close(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            with suppress(sqlite3.Error):
                connection.close()

    # ------------------------------------------------------------ using

    def write(self, entries: Sequence[JournalEntry], records: Sequence[FailoverRecord]) -> None:
        """Keep all of them, or none."""
        with self._told():
            connection = self._open_connection()
            found = Path(self.path).stat()
            if (found.st_dev, found.st_ino) != self._identity:
                raise FileNotFoundError(errno.ENOENT, f"{self.path} was replaced")
            disk = os.statvfs(self.path)
            if disk.f_bavail * disk.f_frsize < self.keep_free_bytes:
                raise OSError(errno.ENOSPC, f"the disk of {self.path} is nearly full")
            has_loss = any(entry.event == DATA_LOSS for entry in entries)
            connection.execute(f"PRAGMA synchronous={'FULL' if has_loss else 'NORMAL'}")
            connection.execute("BEGIN")
            version = 1 + len(self.migrations)
            for table, rows in (("entries", map(_row, entries)), ("failovers", map(_row, records))):
                connection.executemany(f"INSERT OR REPLACE INTO {table} VALUES(?, ?, ?, {version}, ?)", rows)
            connection.execute("COMMIT")
            self._unpruned += len(entries)
            if self._unpruned >= PRUNE_EVERY:
                self._unpruned = 0
                self._prune(connection)

    def _prune(self, connection: sqlite3.Connection) -> None:
        """Remove the oldest rows when the file is too large or they are too old. Only a part of the old ones
        goes each time: the clock may be wrong."""
        too_old_ms = self.wall_s() * 1000 - self.max_age_ms
        for table in ("entries", "failovers"):
            self._remove_oldest(connection, table, before_ms=too_old_ms)
        for _ in range(MAX_PRUNES):
            (size,) = connection.execute(_SIZE).fetchone()
            if size <= self.max_bytes:
                break
            (more_failovers,) = connection.execute(_MORE_FAILOVERS).fetchone()
            self._remove_oldest(connection, "failovers" if more_failovers else "entries", before_ms=float("inf"))
        connection.execute("PRAGMA incremental_vacuum").fetchall()

    def _remove_oldest(self, connection: sqlite3.Connection, table: str, *, before_ms: float) -> None:
        part = f"SELECT id FROM {table} ORDER BY id LIMIT (SELECT 1 + count(*) / {PRUNE_SHARE} FROM {table})"
        connection.execute(f"DELETE FROM {table} WHERE at_ms < ? AND id IN ({part})", (before_ms,))

    def entries(self, master: str | None, after: int | None, limit: int) -> list[JournalEntry]:
        """The first entries with an id above `after`, or the last ones; oldest first."""
        with self._told():
            connection = self._open_connection()
            order = "DESC" if after is None else ""
            rows = connection.execute(
                "SELECT version, body FROM entries "
                "WHERE id > :after AND (:master IS NULL OR master IS NULL OR master = :master) "
                f"ORDER BY id {order} LIMIT :limit",
                {"after": -1 if after is None else after, "master": master, "limit": limit},
            )
            found = list(self._read(rows, JournalEntry))
            return found[::-1] if after is None else found

    def failovers(self, master: str | None, limit: int) -> list[FailoverRecord]:
        """The last ones, oldest first."""
        with self._told():
            connection = self._open_connection()
            rows = connection.execute(
                "SELECT version, body FROM failovers WHERE :master IS NULL OR master = :master "
                "ORDER BY id DESC LIMIT :limit",
                {"master": master, "limit": limit},
            )
            return list(self._read(rows, FailoverRecord))[::-1]

    def data_losses(self, master: str | None, limit: int) -> list[JournalEntry]:
        """The last entries about data loss, oldest first."""
        with self._told():
            rows = self._open_connection().execute(
                f"SELECT version, body FROM entries INDEXED BY data_losses WHERE {_IS_LOSS} "
                "AND (:master IS NULL OR master = :master) ORDER BY id DESC LIMIT :limit",
                {"master": master, "limit": limit},
            )
            return list(self._read(rows, JournalEntry))[::-1]

    def entries_named(self, events: Sequence[str]) -> list[JournalEntry]:
        """All entries of these events, oldest first."""
        with self._told():
            is_named = " OR ".join("instr(body, ?) > 0" for _ in events)
            rows = self._open_connection().execute(
                f"SELECT version, body FROM entries WHERE {is_named} ORDER BY id",
                [f'"event":"{event}"' for event in events],
            )
            return list(self._read(rows, JournalEntry))

    def _read[T](self, rows: Iterable[tuple[int, str]], kind: type[T]) -> Iterator[T]:
        """Rows as what they hold; one that cannot be understood is left out."""
        for version, body in rows:
            with suppress(msgspec.DecodeError):
                if version > len(self.migrations):
                    yield msgspec.json.decode(body, type=kind)
                    continue
                content = msgspec.json.decode(body)
                for migrate in self.migrations[version - 1 :]:
                    content = migrate(content)
                yield msgspec.convert(content, kind)

    def _open_connection(self) -> sqlite3.Connection:
        if self._connection is None:
            raise OSError(errno.EBADF, f"{self.path} is not open")
        return self._connection

    @contextmanager
    def _told(self) -> Iterator[None]:
        """Errors of SQLite as OSError; after one, the file must be opened again."""
        try:
            yield
        except sqlite3.Error as error:
            self._damaged = self._is_damage(error)
            self.close()
            text = f"{self.path}: {error}"
            if getattr(error, "sqlite_errorcode", 0) & 0xFF == sqlite3.SQLITE_BUSY:
                text += (
                    ". Does another sentinel use the same sentinel.conf? Both would have the same ID: stop one of them"
                )
            raise OSError(errno.EIO, text) from error
        except OSError:
            self.close()
            raise

    def _is_damage(self, error: sqlite3.Error) -> bool:
        code = getattr(error, "sqlite_errorcode", 0) & 0xFF
        return code == sqlite3.SQLITE_CORRUPT or (code == sqlite3.SQLITE_NOTADB and self.is_usual)


# ---------------------------------------------------------------- rows


def _row(one: JournalEntry | FailoverRecord) -> tuple[Any, ...]:
    at = one.at if isinstance(one, JournalEntry) else one.started_at
    return one.id, int(at.timestamp() * 1000), one.master, msgspec.json.encode(one).decode()


def _may_chown(path: str) -> bool:
    """Whether this process would survive a call of chown, which SQLite makes as root. Some services kill a
    process that calls it, so another program tries it."""
    if os.geteuid() != 0 or "\nSeccomp:\t2\n" not in _about_process():
        return True
    try:
        tried = subprocess.run(["chown", "--reference", path, path], capture_output=True, check=False)
    except OSError:
        return True
    return tried.returncode != -signal.SIGSYS


def _about_process() -> str:
    try:
        return Path("/proc/self/status").read_text()
    except OSError:
        return ""
