"""Completes the start of a master.

``--replicaof no one`` does not cancel an earlier ``replicaof`` line: the server forgets the host, but still connects to
that port on loopback, and so replicates from itself (with TLS, it may crash). A master with such a line therefore
starts detached, and gets REPLICAOF NO ONE when it has loaded its data.
"""

from __future__ import annotations

from typing import Final

import trio

from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.serve.data_files import SIGNAL_FILE, exists, path_of
from trio_sentinel.serve.machine import is_here
from trio_sentinel.serve.prepare import consume_signal_file
from trio_sentinel.serve.sentinels import Sentinels
from trio_sentinel.serve.server_conf import DETACHED, ServerConf
from trio_sentinel.wire.fields import Fields
from trio_sentinel.wire.replies import ErrorText

AGAIN_S: Final = 0.1
PATIENCE_S: Final = 10.0
"""A server that cannot be queried or promoted for this long is reported ..."""
RETRY_S: Final = 1.0
"""... and then tried at this interval."""


async def become_master(sentinels: Sentinels, conf: ServerConf, log: Log) -> None:
    """Return when the server is the master and has loaded its data, or when the sentinels have chosen another one. The
    signal file stays until then, so that it applies again after a crash. Loading has no time limit."""
    if not conf.has_replicaof and not exists(conf, SIGNAL_FILE):
        return
    fine_at, warned = trio.current_time(), False
    while True:
        info, named = await sentinels.info(conf.here), sentinels.told.named
        if named is not None and not await is_here(named, conf):
            consume_signal_file(conf, log, is_master=False)
            return
        problem = ""
        if info is None:
            problem = "it does not answer INFO, or rejects the credentials"
        elif info.get("loading") == "1":
            pass
        elif info.get("role") == "master":
            consume_signal_file(conf, log, is_master=True)
            return
        elif named is not None and _is_as_started(info):
            problem = await _promote(sentinels, conf)
        if not problem:
            fine_at = trio.current_time()
        elif trio.current_time() - fine_at >= PATIENCE_S and not warned:
            if not conf.has_replicaof:  # it started as the master, and the file must not apply to a later start
                consume_signal_file(conf, log, is_master=True)
                return
            log(Level.WARNING, _cannot_promote(conf, problem))
            warned = True
        await trio.sleep(RETRY_S if warned else AGAIN_S)


def _is_as_started(info: Fields) -> bool:
    """Otherwise a sentinel has reconfigured the server, and a promotion could cause a split brain."""
    return (info.get("master_host"), info.get("master_port")) == (DETACHED.host, str(DETACHED.port))


async def _promote(sentinels: Sentinels, conf: ServerConf) -> str:
    """Returns the error, or an empty string on success."""
    try:
        reply = await sentinels.tell(conf.here, "REPLICAOF", "NO", "ONE")
    except NoAnswer as error:
        return error.reason.text
    return reply.text if isinstance(reply, ErrorText) else ""


def _cannot_promote(conf: ServerConf, problem: str) -> str:
    text = (
        f"Cannot make the server at {conf.here} the master: {problem}. It accepts no writes. Check masteruser and "
        "masterauth, and that this user has +info and +replicaof. Retrying"
    )
    if exists(conf, SIGNAL_FILE):
        text += f". If you promote it by hand, remove {path_of(conf, SIGNAL_FILE)}"
    return text
