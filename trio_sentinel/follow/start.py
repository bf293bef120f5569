"""The entry point, `follow_master`."""

from __future__ import annotations

import ssl
from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from trio_sentinel.arguments import AddressLike, Seconds, checked, quoted, to_seconds
from trio_sentinel.follow import url
from trio_sentinel.follow.settings import Login, Settings, addresses
from trio_sentinel.follow.threads import BlockingMaster

if TYPE_CHECKING:
    from trio_sentinel.follow.master import FollowedMaster

TIMEOUT_S: Final = 10.0
ASK_EVERY_S: Final = 3.0
ANSWER_TIMEOUT_S: Final = 1.0


@checked
def follow_master(
    name: str,
    sentinels: AddressLike | Iterable[AddressLike] | None = None,
    *,
    user: str | bytes | None = None,
    password: str | bytes | int | None = None,
    tls: ssl.SSLContext | None = None,
    sentinel_user: str | bytes | None = None,
    sentinel_password: str | bytes | int | None = None,
    sentinel_tls: ssl.SSLContext | None = None,
    timeout: Seconds | None = None,
    ask_every: Seconds | None = None,
    answer_timeout: Seconds | None = None,
) -> Following:
    """Follow the master `name` through trio-sentinel or Redis Sentinel::

        async with follow_master("orders", ["10.0.0.1:26379", "10.0.0.2:26379"]) as master:  # Trio or asyncio
            client = coredis.Redis(connection_pool=master.coredis_pool())

        with follow_master("orders", ["10.0.0.1:26379", "10.0.0.2:26379"]) as master:  # synchronous: uses a thread
            client = redis.Redis(connection_pool=master.redis_pool())

    Args:
        name: the master's name, or a URL: ``sentinel://user:password@10.0.0.1,10.0.0.2/orders``. Other arguments
            override the URL.
        sentinels: their addresses; the default port is 26379. One reachable sentinel is enough to discover the rest.
        user, password, tls: for the servers. Sentinels usually report IP addresses, which matters if the TLS context
            checks host names.
        sentinel_user, sentinel_password, sentinel_tls: for the sentinels.
        timeout: seconds to wait for a master before raising `NoMaster`; default 10.
        ask_every: the polling interval in seconds, in case a failover announcement is lost; default 3.
        answer_timeout: seconds for each request, including connecting; default 1.

    Raises:
        ValueError: an address, the URL or a duration is invalid.
    """
    given = dict(locals())  # the arguments by their names
    if url.is_url(name):
        del given["name"]
        given = url.read(name) | {option: value for option, value in given.items() if value is not None}
    return Following(settings_of(**given))


def settings_of(
    name: str,
    sentinels: AddressLike | Iterable[AddressLike] | None,
    *,
    user: str | None,
    password: str | None,
    tls: ssl.SSLContext | None = None,
    sentinel_user: str | None = None,
    sentinel_password: str | None = None,
    sentinel_tls: ssl.SSLContext | None = None,
    timeout: Seconds | None = None,
    ask_every: Seconds | None = None,
    answer_timeout: Seconds | None = None,
    db: int | None = None,
) -> Settings:
    """The arguments of `follow_master`, with the number of a database that a URL may tell. Raises ValueError."""
    times = [
        TIMEOUT_S if timeout is None else to_seconds("timeout", timeout),
        ASK_EVERY_S if ask_every is None else to_seconds("ask_every", ask_every),
        ANSWER_TIMEOUT_S if answer_timeout is None else to_seconds("answer_timeout", answer_timeout),
    ]
    if min(times) <= 0:
        raise ValueError("timeout, ask_every and answer_timeout must be positive")
    if sentinels is None:
        raise ValueError(
            f"no sentinels given: use follow_master({quoted(name)}, ['HOST:PORT', ...]), or a URL: {url.SHAPE}"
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
    """A context manager for ``with`` or ``async with``."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._inside: FollowedMaster | BlockingMaster | None = None

    def start(self) -> BlockingMaster:
        """Start following without a ``with`` block. Call `close` on the result when you are done."""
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
            raise RuntimeError("this follow_master(...) is already in use: call follow_master again for another block")

    def _leave(self) -> None:
        if self._inside is not None:
            self._inside.close()
        self._inside = None
