"""A client without Sentinel support that writes forever: ``python client.py redis-cli|glide HOST PORT PAUSE``.

It prints the time and the server's run ID for each acknowledged write. Both clients have their default settings.
"""

from __future__ import annotations

import asyncio
import importlib
import re
import subprocess
import sys
import time
from typing import Final

WRITE: Final = "redis.call('incr', 'counter') return string.match(redis.call('info', 'server'), 'run_id:(%x+)')"


def note(reply: str) -> None:
    if re.fullmatch("[0-9a-f]{40}", reply):
        print(time.monotonic(), reply, flush=True)


def with_redis_cli(host: str, port: str, pause_s: str) -> None:
    """One process reads commands from a pipe. After an error it reconnects for the next command."""
    pipe, words = subprocess.PIPE, ["redis-cli", "-h", host, "-p", port]
    with subprocess.Popen(words, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True) as cli:
        assert cli.stdin is not None
        assert cli.stdout is not None
        while True:
            print(f'EVAL "{WRITE}" 0', file=cli.stdin, flush=True)
            note(next(filter(None, map(str.strip, cli.stdout))))
            time.sleep(float(pause_s))


async def with_glide(host: str, port: str, pause_s: str) -> None:
    glide = importlib.import_module("glide")
    glide.Logger.set_logger_config(glide.LogLevel.OFF)
    client = None
    while True:
        try:
            client = client or await glide.GlideClient.create(
                glide.GlideClientConfiguration([glide.NodeAddress(host, int(port))])
            )
            note((await client.custom_command(["EVAL", WRITE, "0"])).decode())
        except glide.GlideError:
            pass
        await asyncio.sleep(float(pause_s))


if __name__ == "__main__":
    if sys.argv[1] == "glide":
        asyncio.run(with_glide(*sys.argv[2:]))
    else:
        with_redis_cli(*sys.argv[2:])
