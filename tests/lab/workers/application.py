"""An application with the libraries' default settings: its job, its Celery app, and the program that sends jobs.

The environment has `LIBRARY`, `ROUTE`, the URLs that ``init`` wrote, and `RECORDS`: the start of the names of two
files, which get a line for each accepted and each finished job.
"""

from __future__ import annotations

import itertools
import os
import sys
import time
from collections.abc import Callable
from pathlib import Path

LIBRARY, ROUTE, RECORDS = (os.environ[name] for name in ("LIBRARY", "ROUTE", "RECORDS"))
URL = os.environ[f"{ROUTE.upper()}_URL"]
QUEUE = f"{LIBRARY}-{ROUTE}"


def note(what: str, number: int) -> None:
    with Path(f"{RECORDS}.{what}").open("a") as file:
        file.write(f"{number} {time.monotonic()}\n")


def job(number: int) -> int:
    note("finished", number)
    return number


if LIBRARY == "Celery":
    from celery import Celery

    app = Celery(QUEUE, broker=URL, backend=URL)
    app.conf.task_default_queue = QUEUE
    if ROUTE == "follow":
        app.conf.broker_transport = "trio_sentinel.follow.celery:Transport"
        app.conf.result_backend = f"trio_sentinel.follow.celery:Backend+{URL}"
    task = app.task(job, name="job")


def sender() -> Callable[[int], object]:
    if LIBRARY == "Celery":
        return task.delay
    import redis
    import rq

    from trio_sentinel.follow import pools

    queue = rq.Queue(QUEUE, connection=(pools.Redis if ROUTE == "follow" else redis.Redis).from_url(URL))
    return lambda number: queue.enqueue("tests.lab.workers.application.job", number)


def send_forever(per_second: float) -> None:
    """A job whose sending fails is not repeated, and does not count as accepted."""
    send = sender()
    for number in itertools.count(int(time.monotonic()) * 1000):
        try:
            send(number)
            note("accepted", number)
        except Exception as error:
            print(f"{number}: {error!r}", flush=True)
        time.sleep(1 / per_second)


if __name__ == "__main__":
    send_forever(float(sys.argv[1]))
