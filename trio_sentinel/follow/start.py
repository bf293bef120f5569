"""`follow_master`."""

from __future__ import annotations

import ssl
from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from trio_sentinel.follow import url
from trio_sentinel.follow.settings import Login, Settings, Where, addresses, quoted
from trio_sentinel.follow.threads import BlockingMaster

if TYPE_CHECKING:
    from trio_sentinel.follow.master import FollowedMaster

TIMEOUT_S: Final = 10.0
ASK_EVERY_S: Final = 3.0
ANSWER_TIMEOUT_S: Final = 1.0


def follow_master(
    name: str,
    sentinels: Iterable[Where] | None = None,
    *,
    user: str | None = None,
    password: str | None = None,
    tls: ssl.SSLContext | None = None,
    sentinel_user: str | None = None,
    sentinel_password: str | None = None,
    sentinel_tls: ssl.SSLContext | None = None,
    timeout: float | None = None,
    ask_every: float | None = None,
    answer_timeout: float | None = None,
) -> Following:
    """Follow the master `name` as `sentinels` name it, ours or stock::

        async with follow_master("orders", ["10.0.0.1:26379", "10.0.0.2:26379"]) as master:  # on Trio or asyncio
            client = coredis.Redis(connection_pool=master.coredis_pool())

        with follow_master("orders", ["10.0.0.1:26379", "10.0.0.2:26379"]) as master:  # with neither: uses a thread
            client = redis.Redis(connection_pool=master.redis_pool())

    Args:
        name: as in ``sentinel monitor NAME ...``; or a URL that says it all:
            ``sentinel://user:password@10.0.0.1,10.0.0.2/orders``. What is given beside the URL wins.
        sentinels: ``"HOST:PORT"`` or ``(host, port)``. One that answers is enough; it names the others.
        user, password, tls: for the servers. TLS contexts decide whether host names are checked: sentinels usually name
            numeric addresses.
        sentinel_user, sentinel_password, sentinel_tls: for the sentinels.
        timeout: seconds that a program waits for a master before it gets `NoMaster`; by default 10.
        ask_every: seconds between two questions to a sentinel that says nothing. It tells a switch at once; if that
            message is lost, the old connections stay open until the next question. By default 3.
        answer_timeout: seconds for each question, the connection included; by default 1.

    Raises:
        ValueError: an address or the URL cannot be read, or a time is not positive.
    """
    given = dict(locals())  # the arguments by their names
    if url.is_url(name):
        del given["name"]
        given = url.read(name) | {option: value for option, value in given.items() if value is not None}
    return Following(settings_of(**given))


def settings_of(
    name: str,
    sentinels: Iterable[Where] | None,
    *,
    user: str | None,
    password: str | None,
    tls: ssl.SSLContext | None = None,
    sentinel_user: str | None = None,
    sentinel_password: str | None = None,
    sentinel_tls: ssl.SSLContext | None = None,
    timeout: float | None = None,
    ask_every: float | None = None,
    answer_timeout: float | None = None,
    db: int | None = None,
) -> Settings:
    """The arguments of `follow_master`, with the number of a database that a URL may tell. Raises ValueError."""
    times = [
        default if given is None else given
        for given, default in ((timeout, TIMEOUT_S), (ask_every, ASK_EVERY_S), (answer_timeout, ANSWER_TIMEOUT_S))
    ]
    if min(times) <= 0:
        raise ValueError("timeout, ask_every and answer_timeout must be more than 0 seconds")
    if sentinels is None:
        raise ValueError(
            f"name the sentinels: follow_master({quoted(name)}, ['HOST:PORT', ...]), or give a URL: {url.SHAPE}"
        )
    return Settings(
        name=name,
        sentinels=addresses(sentinels),
        server_login=Login(user, password, tls),
        sentinel_login=Login(sentinel_user, sentinel_password, sentinel_tls),
        timeout=times[0],
        ask_every=times[1],
        answer_timeout=times[2],
        db=db,
    )


class Following:
    """What `follow_master` returns: a block for ``async with`` or ``with``."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._inside: FollowedMaster | BlockingMaster | None = None

    def start(self) -> BlockingMaster:
        """For programs without a block to put it in, such as web frameworks. End it with its method `close`."""
        return BlockingMaster(self._settings)

    def __enter__(self) -> BlockingMaster:
        self._check_free()
        self._inside = master = self.start()
        return master

    def __exit__(self, *_: object) -> None:
        self._leave()

    async def __aenter__(self) -> FollowedMaster:
        self._check_free()
        from trio_sentinel.follow.master import FollowedMaster

        self._inside = master = FollowedMaster(self._settings)
        return master

    async def __aexit__(self, *_: object) -> None:
        self._leave()

    def _check_free(self) -> None:
        if self._inside is not None:
            raise RuntimeError("this follow_master(...) is in use already: call follow_master again for another block")

    def _leave(self) -> None:
        if self._inside is not None:
            self._inside.close()
        self._inside = None
