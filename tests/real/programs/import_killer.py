"""``import_killer.py SIGNAL N WORDS``: runs ``trio-sentinel WORDS``, which signals itself after its Nth step.

A step is any packet that changes a server, so a new one is covered without being listed. N can also be a text in it.
"""

import os
import re
import signal
import sys
from itertools import count

from trio_sentinel.cli import main
from trio_sentinel.cli.importing import old_deployment
from trio_sentinel.client.connection import Connection

CHANGE = re.compile(rb"\r\n(SET|REWRITE|REPLICAOF|FLUSHALL)\r\n")

if __name__ == "__main__":
    name, last, *words = sys.argv[1:]
    send, steps = Connection._send, count(1)

    async def send_and_count(connection, data):
        await send(connection, data)
        if CHANGE.search(data) and (next(steps) == int(last) if last.isdecimal() else last.encode() in data):
            os.kill(os.getpid(), signal.Signals[name])

    async def no_hellos(*_):
        """These tests have no old sentinels, and each cutover would listen for their whole, generous ``--timeout``."""
        return []

    Connection._send, old_deployment._listen = send_and_count, no_hellos
    if name != "SIGKILL":
        signal.signal(signal.Signals[name], signal.SIG_DFL)  # a background job inherits ignored signals
    status = main(words)
    if last == "0":
        print(next(steps) - 1)
    sys.exit(status)
