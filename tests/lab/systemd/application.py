"""The application: clients with the settings that `init` prints, and what its user may do at a sentinel."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any

import redis
from attrs import define
from redis.backoff import NoBackoff
from redis.retry import Retry
from redis.sentinel import Sentinel

from tests.lab.harness.processes import Address
from tests.lab.harness.writer import Client
from trio_sentinel.wire import commands

MASTER = "shop"
HARMLESS = {
    *"auth hello ping role subscribe psubscribe unsubscribe punsubscribe client|setname client|setinfo".split(),
    *(f"sentinel|{name}" for name in "master masters primary primaries replicas slaves sentinels myid".split()),
    *"sentinel|get-master-addr-by-name sentinel|get-primary-addr-by-name client|tracking".split(),
}


def login(password: str, ca: str) -> dict[str, Any]:
    """The options of redis-py. It verifies host names, and never repeats a command on another connection."""
    return {
        "username": "app",
        "password": password,
        "ssl": True,
        "ssl_ca_data": ca,
        "ssl_check_hostname": True,
        "socket_timeout": 2,
        "socket_connect_timeout": 1,
        "retry": Retry(NoBackoff(), 0),
    }


@define(eq=False, kw_only=True)
class AppClient(Client):
    """redis-py, with Sentinel support or through a proxy. Each write is a transaction that is followed by WAIT."""

    options: Callable[[], dict[str, Any]]
    proxies: Sequence[Address] = ()
    """After an error it tries the next one."""
    trusts_replies: bool = False
    """Behind the relay it sends no WAIT, since the reply is the confirmation."""
    _used: dict[str, Any] | None = None
    _redis: redis.Redis | None = None

    def write(self, number: int, wait: tuple[int, int] | None) -> Iterator[int]:
        if (options := self.options()) is not self._used:
            self.close()
            self._used, self.server = options, "HAProxy" if self.proxies else "Sentinel"
            if self.proxies:
                self._redis = redis.Redis(*self.proxies[next(self._lookups) % len(self.proxies)], **options)
            else:
                self._redis = Sentinel(self.sentinels, sentinel_kwargs=options, **options).master_for(MASTER)
        pipeline = self._redis.pipeline(transaction=False)
        waiting = [] if self.trusts_replies else [("WAIT", *wait)]
        for command in (("MULTI",), ("SET", f"write:{number}", number), ("EXEC",), *waiting):
            pipeline.execute_command(*command)
        try:
            _, _, result, *waited = pipeline.execute(raise_on_error=False)
            if not isinstance(result, list):
                raise redis.ConnectionError(repr(result))
        except redis.RedisError:
            self.close()
            self._used = None if self.proxies else self._used
            raise
        (replicas,) = waited or [1]
        yield replicas if isinstance(replicas, int) else 0

    def close(self) -> None:
        if self._redis is not None:
            self._redis.connection_pool.disconnect()


def not_refused(sentinel: redis.Redis) -> tuple[int, list[str]]:
    """Send every command that is not known to be harmless. How many there are, and those that got past the ACL."""
    tried = [one for one in commands.every(commands.COMMANDS) if not one.subcommands and one.name not in HARMLESS]
    passed = []
    for command in tried:
        words = command.name.split("|")
        try:
            sentinel.execute_command(*words, *[MASTER] * (abs(command.arity) - len(words)))
        except redis.exceptions.NoPermissionError:
            continue
        except redis.ResponseError as error:
            # PROVE and SIGNED need the peer secret, not a login.
            if str(error).startswith(("No proof", "Invalid message signature")):
                sentinel.connection_pool.disconnect()
                continue
        passed.append(command.name)
    return len(tried), passed
