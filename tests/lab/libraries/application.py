"""The Python client that ``$CLIENT`` names. It connects by importing the manual's files.

It appends items to a list, or jobs to a queue without a worker, and prints ``written ITEM TIME`` for each acknowledged
one. Jobs for the worker are printed as ``queued``, and by the worker as ``finished``. The separate queues show whether
a job was lost by the server or on its way to the worker.
"""

from __future__ import annotations

import itertools
import os
import time
from collections.abc import Callable
from functools import partial
from importlib import import_module

CLIENT = os.environ["CLIENT"]
PAUSE_S = 0.2


def note(what: str, item: str) -> None:
    os.write(1, f"{what} {item} {time.time()}\n".encode())  # Celery replaces sys.stdout


def job(item: str) -> None:
    note("finished", item)


if CLIENT.startswith("Celery"):
    from celery import Celery

    app = import_module("tasks").app if CLIENT == "Celery-follow" else Celery(config_source="celeryconfig")
    app.conf.task_default_queue = f"{CLIENT}-jobs"
    app.conf.control_exchange = app.conf.event_exchange = CLIENT  # the two applications share a database
    task = app.task(job, name="job")


def senders() -> dict[str, Callable[[str], object]]:
    if CLIENT.startswith("Celery"):
        return {"written": lambda item: task.apply_async([item], queue=CLIENT), "queued": task.delay}
    if CLIENT == "RQ-follow":
        from rq import Queue

        queue, function = import_module("jobs").queue, "tests.lab.libraries.application.job"
        unread = Queue(CLIENT, connection=queue.connection)
        return {
            "written": lambda item: unread.enqueue(function, item, job_id=item),
            "queued": partial(queue.enqueue, function),
        }
    if CLIENT == "follow_master":
        from redis import Redis

        from trio_sentinel import follow_master

        master = follow_master(os.environ["FOLLOW_URL"]).start()
        client = Redis(connection_pool=master.redis_pool(socket_timeout=None))
    else:
        client = import_module("connection").client
    return {"written": partial(client.rpush, CLIENT)}


def send_forever() -> None:
    """It does not retry, so every repetition is the library's."""
    for number, (what, send) in enumerate(itertools.cycle(senders().items())):
        try:
            send(item := f"item-{number}")
            note(what, item)
        except Exception as error:
            print(f"{time.time()} {error!r}", flush=True)
        time.sleep(PAUSE_S)


if __name__ == "__main__":
    send_forever()
