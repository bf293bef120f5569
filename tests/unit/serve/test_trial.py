"""The trial load of a backup, with a shell script in place of the server."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from trio_sentinel.client.access import Access
from trio_sentinel.serve import server_conf
from trio_sentinel.serve.restore.files import staged
from trio_sentinel.serve.restore.progress import Progress
from trio_sentinel.serve.restore.trial import why_unloadable

LOG = "echo '7:S 02 Jan 2027 13:00:00.000 {}';"


async def tried(script: str) -> str:
    words = ["sh", "-c", script, "redis-server", "--tls-port", "6380", "--save", "1 1", "--daemonize", "yes"]
    conf = staged(server_conf.read(words, lambda _: []))
    return await why_unloadable(words, None, conf, Access(), Progress("Checking", lambda level, text: None))


async def test_the_temporary_server_shares_no_file_and_no_port_and_is_ended(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    ready = LOG.format("* Ready to accept connections unix")
    assert await tried(f'printf "%s\\n" $$ "$0" "$@" > words; {ready} exec sleep 600') == ""
    pid, *words = (tmp_path / "words").read_text().splitlines()
    conf = server_conf.read(words, lambda _: [])
    assert (conf.dump, conf.aof_file) == ("./dump.rdb.restoring", "./appendonly.aof.restoring")
    assert conf.has_replicaof and not (conf.ports or conf.saves_dumps or conf.daemonize)
    with pytest.raises(ProcessLookupError):
        os.kill(int(pid), 0)


@pytest.mark.parametrize(
    ("lines", "quoted"),
    [
        ([], ""),
        (["# Bad directive"], "Bad directive"),
        (["# Starting", "# Server initialized", "# WARNING overcommit", "* Loading RDB", "# Wrong RDB"], "Wrong RDB"),
    ],
)
async def test_any_exit_before_it_is_ready_rejects_the_backup(lines: list[str], quoted: str) -> None:
    assert await tried("".join(map(LOG.format, lines))) == f'It exited with status 0: "{quoted}"'
