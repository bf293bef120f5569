"""The installer's work on data servers: choosing the program, and writing its configuration."""

from __future__ import annotations

import os
import pwd
import re
import shutil
from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import NoAnswer, open_connection
from trio_sentinel.files import exists
from trio_sentinel.model.records.title import DEFAULT_TITLE, TITLE_SETTING, Title
from trio_sentinel.model.servers.durable import fence
from trio_sentinel.model.values import Address
from trio_sentinel.provision import manifest
from trio_sentinel.provision.atomic import write_file
from trio_sentinel.provision.deployment import Refused
from trio_sentinel.provision.install import system
from trio_sentinel.wire.fields import info_fields
from trio_sentinel.wire.lexer import Unbalanced, quoted, split_line

PROGRAMS: Final = ("valkey-server", "redis-server")
PACKAGED_UNITS: Final = ("valkey-server.service", "redis-server.service", "valkey.service", "redis.service")
PACKAGED_PORT: Final = 6379
HIDDEN: Final = ("/home/", "/root/", "/tmp/", "/var/tmp/")
"""The services cannot see these directories."""
SET_BY_SENTINELS: Final = re.compile(rf"(?m)^(replicaof|{'|'.join(fence.settings(1))}|{TITLE_SETTING}) (.+)$")


def find_program(chosen: str | None) -> str:
    """The server that was `chosen`, or the one in use, or one on the PATH. Raises Refused."""
    current = Path(manifest.SERVER_PROGRAM)
    usual = (str(current.readlink()), *PROGRAMS) if current.is_symlink() else PROGRAMS
    for name in usual if chosen is None else (chosen,):
        if (found := shutil.which(name)) is not None:
            if str(Path(found).resolve()).startswith(HIDDEN):
                raise Refused(f"A service cannot run {found}. Install the server in /usr/local/bin or /opt")
            return str(Path(found).absolute())
    raise Refused(
        f"{chosen or 'Neither valkey-server nor redis-server'} was {'not ' if chosen else ''}found. Install one "
        "(apt-get install redis-server), or give its path: sh install.sh --server PATH"
    )


def write_working_conf(master: str) -> None:
    """Copy the installed configuration for the server's next start. What the sentinels have set is kept."""
    account = pwd.getpwnam(manifest.SERVER_ACCOUNT)
    path = Path(manifest.working_conf(master))
    if not exists(path.parent):
        path.parent.parent.mkdir(exist_ok=True)
        path.parent.mkdir(mode=0o700)
        os.chown(path.parent, account.pw_uid, account.pw_gid)
    generated = Path(manifest.ETC, manifest.server_conf(master)).read_bytes()
    content = merged_conf(generated, path.read_bytes() if exists(path) else b"")
    write_file(path, content, mode=0o600, owner=(account.pw_uid, account.pw_gid))


def merged_conf(generated: bytes, running: bytes) -> bytes:
    """The `generated` configuration, with the role and the fence from the one that the server last ran with. Other
    values of the fence's settings came from an earlier inventory, and must not override this one."""
    found = dict(SET_BY_SENTINELS.findall(running.decode("latin-1")))
    kept = {name: value for name, value in found.items() if name == "replicaof" or fence.is_fence(found)}
    # Without the record of a finished import, a repeated import command could erase the data.
    if TITLE_SETTING not in kept and (note := _title_in(running).migration) is not None:
        kept[TITLE_SETTING] = quoted(replace(_title_in(generated), migration=note).render()).decode()
    return generated + "".join(f"{name} {value}\n" for name, value in kept.items()).encode("latin-1")


def _title_in(conf: bytes) -> Title:
    value = dict(SET_BY_SENTINELS.findall(conf.decode("latin-1"))).get(TITLE_SETTING, "")
    with suppress(Unbalanced, IndexError):
        return Title.parse(split_line(value.encode("latin-1"))[0].decode(errors="surrogateescape"))
    return Title(DEFAULT_TITLE)


async def unused_packaged_unit() -> str | None:
    """The service that a distribution's package has started, if it has no password, data, clients or replicas."""
    unit = next(filter(system.is_active, PACKAGED_UNITS), None)
    if unit is None:
        return None
    try:
        async with open_connection(Address("127.0.0.1", PACKAGED_PORT), Access(), resp3=False) as connection:
            reply = await connection.ask("INFO")
    except NoAnswer:
        return None
    return unit if isinstance(reply, str) and is_unused(info_fields(reply)) else None


def is_unused(info: dict[str, str]) -> bool:
    """Whether a server with this INFO can be stopped without anybody noticing. The one client is the installer."""
    idle = {"role": "master", "loading": "0", "connected_clients": "1", "connected_slaves": "0"}
    return idle.items() <= info.items() and not any(re.fullmatch(r"db\d+", name) for name in info)
