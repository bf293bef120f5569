"""`confirmed_client` against a real master and replica, for each client library. The sentinel is a fake one."""

from __future__ import annotations

import inspect
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, nullcontext
from typing import Any, TypeAlias

import anyio
import anyio.lowlevel
import pytest
import redis
from attrs import evolve, frozen

from tests.lab.harness.lab import DataServer, Lab, open_lab
from tests.lab.harness.servers import FLAVOURS
from tests.unit.follow.fakes import FakeSentinel, wait_for
from trio_sentinel import Address, OutcomeUnknown, SentinelError, WriteRefused, follow_master
from trio_sentinel.follow import lease

pytestmark = [pytest.mark.real, pytest.mark.any_server]

KINDS = ["redis", "valkey", "redis on asyncio", "valkey on asyncio", "coredis on trio"]
LONG_S = 60.0


@frozen
class Pair:
    lab: Lab
    master: DataServer
    replica: DataServer

    @contextmanager
    def replica_frozen(self) -> Iterator[None]:
        self.replica.stop()
        try:
            yield
        finally:
            self.replica.cont()


@pytest.fixture(scope="module", params=FLAVOURS, ids=str)
def servers(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    with open_lab(tmp_path_factory.mktemp("confirmed")) as lab:
        master = lab.server(request.param)
        yield Pair(lab, master, lab.server(request.param, replica_of=master))


@pytest.fixture
def pair(servers: Pair) -> Pair:
    servers.master.ask("REPLICAOF", "NO", "ONE")
    servers.master.ask("CONFIG", "SET", "min-replicas-to-write", 0)
    servers.master.ask("FLUSHALL")
    servers.lab.wait_until(lambda: servers.master.ask("WAIT", 1, 1000) == 1, "the replica follows")
    return servers


async def done(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


@frozen
class Client:
    """One way to call each library."""

    library: str
    it: Any
    master: Any = None
    sentinel: Any = None

    async def call(self, method: str, *args: Any) -> Any:
        return await done(getattr(self.it, method)(*args))

    async def add(self, key: str, member: str) -> Any:
        return await self.call("sadd", key, [member] if self.library == "coredis" else member)

    async def script(self, text: str) -> Any:
        return await (self.call("eval", text) if self.library == "coredis" else self.call("eval", text, 0))

    async def batch(self, fill: Callable[[Any], object], *, transaction: bool) -> list[Any]:
        pipeline = self.it.pipeline(transaction=transaction)
        if self.library != "coredis":
            fill(pipeline)
            return list(await done(pipeline.execute()))
        async with pipeline:
            fill(pipeline)
        return list(pipeline.results)

    async def watched(self, key: str, meanwhile: Callable[[], object]) -> None:
        """INCR in a transaction that watches the key."""
        if self.library == "coredis":
            async with self.it.pipeline() as pipeline, pipeline.watch(key):
                meanwhile()
                pipeline.incr(key)
            return
        pipeline = self.it.pipeline()
        await done(pipeline.watch(key))
        meanwhile()
        pipeline.multi()
        pipeline.incr(key)
        await done(pipeline.execute())


Story: TypeAlias = Callable[[Client], Awaitable[None]]


@asynccontextmanager
async def opened(kind: str, url: str, options: dict[str, Any]) -> AsyncIterator[Client]:
    library: Any = kind.split(maxsplit=1)[0]
    if kind == library:
        with follow_master(url) as blocking, blocking.confirmed_client(library, **options) as client:
            yield Client(library, client, blocking)
    else:
        async with follow_master(url) as master, master.confirmed_client(library, **options) as client:
            yield Client(library, client, master)


def run(kind: str, pair: Pair, story: Story, *, query: str = "", **options: Any) -> None:
    if kind.startswith("coredis") and "socket_timeout" in options:
        options["stream_timeout"] = options.pop("socket_timeout")

    async def main() -> None:
        with FakeSentinel(Address(*pair.master.address)) as sentinel:
            async with opened(kind, f"sentinel://{sentinel.address}/m{query}", options) as client:
                await story(evolve(client, sentinel=sentinel))

    anyio.run(main, backend="trio" if kind.endswith("trio") else "asyncio")


def twice(pipeline: Any) -> None:
    pipeline.incr("n")
    pipeline.incr("n")


def each_form(client: Client) -> list[Callable[[], Awaitable[Any]]]:
    """A command, a pipeline, a transaction and a script, which add 6 to the key n together."""
    return [
        lambda: client.call("incr", "n"),
        lambda: client.batch(twice, transaction=False),
        lambda: client.batch(twice, transaction=True),
        lambda: client.script("return redis.call('incr', 'n')"),
    ]


each_library = pytest.mark.parametrize("kind", KINDS)


@each_library
def test_a_call_returns_its_own_result_once_the_replica_has_it(kind: str, pair: Pair) -> None:
    async def story(client: Client) -> None:
        for write, result, total in zip(each_form(client), (1, [2, 3], [4, 5], 6), "1356", strict=True):
            assert await write() == result
            assert pair.replica.ask("GET", "n") == total
        await client.watched("n", lambda: None)
        assert pair.replica.ask("GET", "n") == "7"

    run(kind, pair, story, wait_timeout=LONG_S)


@each_library
def test_a_write_that_too_few_replicas_confirm_is_unknown_and_applied_once(kind: str, pair: Pair) -> None:
    async def story(client: Client) -> None:
        for write in each_form(client):
            with pytest.raises(OutcomeUnknown, match=r"0 of 1 replicas confirmed it within 0\.0001 s"):
                await write()

    with pair.replica_frozen():
        run(kind, pair, story, wait_timeout=0.0001)  # rounded down, WAIT would block forever
    assert pair.master.ask("GET", "n") == "6"


@each_library
def test_a_retry_that_changes_nothing_is_not_confirmed_by_that(kind: str, pair: Pair) -> None:
    """On Valkey, a plain WAIT succeeds immediately on a connection that has changed nothing."""

    async def story(client: Client) -> None:
        with pytest.raises(OutcomeUnknown):
            await client.add("members", "ann")

    with pair.replica_frozen():
        pair.master.ask("SADD", "members", "ann")
        run(kind, pair, story, wait_timeout=0.01)


@contextmanager
def when_a_client_waits(pair: Pair, act: Callable[[], object]) -> Iterator[None]:
    def watch() -> None:
        pair.lab.wait_until(lambda: pair.master.info("clients")["blocked_clients"], "a client waits")
        act()

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield
    finally:
        thread.join()


@each_library
def test_a_write_whose_connection_breaks_is_confirmed_on_another_and_not_sent_again(kind: str, pair: Pair) -> None:
    def cut() -> None:
        pair.master.ask("CLIENT", "KILL", "TYPE", "normal")
        pair.replica.cont()

    async def story(client: Client) -> None:
        for write, result, total in zip(each_form(client), (1, [2, 3], [4, 5], 6), "1356", strict=True):
            with pair.replica_frozen(), when_a_client_waits(pair, cut):
                assert (await write(), pair.replica.ask("GET", "n")) == (result, total)

    run(kind, pair, story, wait_timeout=LONG_S, **({"max_connections": 1} if "coredis" in kind else {}))


@each_library
def test_without_the_permission_for_info_such_a_write_is_unknown(kind: str, pair: Pair) -> None:
    async def story(client: Client) -> None:
        assert [await client.call("incr", "n") for _ in range(2)] == [1, 2]
        with (
            pair.replica_frozen(),
            when_a_client_waits(pair, lambda: pair.master.ask("CLIENT", "KILL", "USER", "app")),
            pytest.raises(OutcomeUnknown, match="ConnectionError"),
        ):
            await client.call("incr", "n")

    pair.master.ask("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all", "-info")
    run(kind, pair, story, wait_timeout=LONG_S, username="app", password="secret")


@contextmanager
def roles_restored(pair: Pair) -> Iterator[None]:
    try:
        yield
    finally:
        pair.master.ask("REPLICAOF", "NO", "ONE")
        pair.master.ask("CLIENT", "UNPAUSE")
        pair.replica.ask("REPLICAOF", *pair.master.address)


@pytest.mark.long
@each_library
@pytest.mark.parametrize("is_replicated", [True, False])
def test_a_new_master_confirms_a_write_only_if_it_has_it(kind: str, pair: Pair, is_replicated: bool) -> None:
    """The old master has one replica, so WAIT for two blocks there. The new master has two."""

    async def story(client: Client) -> None:
        def move() -> None:
            if is_replicated:
                pair.lab.wait_until(lambda: pair.replica.ask("GET", "n") == "1", "the replica has the write")
                pair.replica.ask("REPLICAOF", "NO", "ONE")
            others.append(pair.lab.server(pair.master.flavour, replica_of=pair.replica))
            client.sentinel.switch("m", Address(*pair.replica.address))
            pair.master.ask("REPLICAOF", *pair.replica.address)

        if not is_replicated:
            pair.replica.ask("REPLICAOF", "NO", "ONE")
        with when_a_client_waits(pair, move), nullcontext() if is_replicated else pytest.raises(OutcomeUnknown):
            assert await client.call("incr", "n") == 1

    others: list[DataServer] = []
    with roles_restored(pair):
        run(kind, pair, story, replicas=2, wait_timeout=LONG_S)
        assert pair.replica.ask("GET", "n") == ("1" if is_replicated else None)
        others[0].kill()


@each_library
@pytest.mark.parametrize("form", range(3), ids=["command", "pipeline", "transaction"])
def test_a_paused_write_is_refused_although_the_new_master_is_known_first(
    kind: str, pair: Pair, form: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lease, "GRACE_S", LONG_S)

    async def story(client: Client) -> None:
        def move() -> None:
            pair.replica.ask("REPLICAOF", "NO", "ONE")
            pair.master.ask("REPLICAOF", *pair.replica.address)
            client.sentinel.switch("m", Address(*pair.replica.address))
            wait_for(lambda: client.master.current == Address(*pair.replica.address))
            pair.master.ask("CLIENT", "UNPAUSE")

        pair.master.ask("CLIENT", "PAUSE", 60_000, "WRITE")
        with when_a_client_waits(pair, move), pytest.raises(WriteRefused, match="read only replica"):
            await each_form(client)[form]()

    with roles_restored(pair):
        run(kind, pair, story, wait_timeout=LONG_S)
        assert pair.replica.ask("GET", "n") is None


@each_library
def test_a_write_to_a_silent_master_ends_when_the_master_moves(kind: str, pair: Pair) -> None:
    async def story(client: Client) -> None:
        pair.master.ask("CLIENT", "PAUSE", 600_000, "WRITE")
        with (
            when_a_client_waits(pair, lambda: client.sentinel.switch("m", Address(*pair.replica.address))),
            pytest.raises(OutcomeUnknown),
        ):
            await client.call("incr", "n")

    with roles_restored(pair):
        run(kind, pair, story, wait_timeout=LONG_S, socket_timeout=None)


@pytest.mark.parametrize("kind", KINDS[:4])
def test_a_connection_that_watches_keys_is_not_replaced(kind: str, pair: Pair) -> None:
    async def story(client: Client) -> None:
        pipeline = client.it.pipeline()
        with (
            when_a_client_waits(pair, lambda: pair.master.ask("CLIENT", "KILL", "TYPE", "normal")),
            pytest.raises(OutcomeUnknown),
        ):
            await done(pipeline.watch("n"))
        await done(pipeline.reset())

    with pair.replica_frozen():
        run(kind, pair, story, wait_timeout=LONG_S)


@pytest.mark.long
@each_library
def test_a_write_without_a_reply_is_unknown_and_not_sent_again(kind: str, pair: Pair) -> None:
    async def story(client: Client) -> None:
        await client.call("ping")
        pair.master.stop()
        try:
            with pytest.raises(OutcomeUnknown, match="TimeoutError"):
                await client.call("incr", "n")
        finally:
            pair.master.cont()

    run(kind, pair, story, wait_timeout=1.0, socket_timeout=1.1)
    assert pair.master.ask("GET", "n") in (None, "1")


@each_library
def test_a_fenced_master_refuses_definitely(kind: str, pair: Pair) -> None:
    def fence(replicas: int) -> None:
        pair.master.ask("CONFIG", "SET", "min-replicas-to-write", replicas)

    async def story(client: Client) -> None:
        with pytest.raises(WriteRefused, match="NOREPLICAS"):
            await client.watched("n", lambda: fence(2))
        *forms, script = each_form(client)
        for write in [*forms, script] if pair.master.flavour.release >= (7, 0) else forms:  # see docs/durability.md
            with pytest.raises(WriteRefused, match="NOREPLICAS"):
                await write()
        fence(0)
        assert await client.call("incr", "n") == 1

    run(kind, pair, story, wait_timeout=LONG_S)


@each_library
def test_a_pipeline_that_is_refused_in_part_is_not_called_refused(kind: str, pair: Pair) -> None:
    def fill(pipeline: Any) -> None:
        pipeline.incr("n")
        pipeline.config_set(*([{"min-replicas-to-write": 2}] if "coredis" in kind else ["min-replicas-to-write", 2]))
        pipeline.incr("n")

    async def story(client: Client) -> None:
        with pytest.raises(OutcomeUnknown):
            await client.batch(fill, transaction=False)

    with pair.replica_frozen():
        run(kind, pair, story, wait_timeout=0.01)
    assert pair.master.ask("GET", "n") == "1"


@pytest.mark.long
@each_library
def test_a_master_that_became_a_replica_refuses_and_then_nothing_is_sent(kind: str, pair: Pair) -> None:
    async def story(client: Client) -> None:
        await client.call("ping")
        pair.master.ask("REPLICAOF", "127.0.0.1", 0)
        with pytest.raises(WriteRefused, match="read only replica"):
            await client.batch(twice, transaction=True)
        with pytest.raises(WriteRefused, match="not sent: No master"):
            await client.call("incr", "n")

    run(kind, pair, story, query="?timeout=1", wait_timeout=LONG_S)
    assert pair.master.ask("GET", "n") is None


@each_library
def test_other_errors_are_the_librarys_once_what_they_wrote_is_confirmed(kind: str, pair: Pair) -> None:
    script = "redis.call('incr', 'n'); return redis.error_reply('WRONGTYPE too late')"

    async def confirmed(client: Client) -> None:
        with pytest.raises(Exception, match="too late") as error:
            await client.script(script)
        assert not isinstance(error.value, SentinelError)
        assert pair.replica.ask("GET", "n") == "1"
        with pytest.raises(Exception, match="Watched variable changed"):
            await client.watched("n", lambda: pair.master.ask("INCR", "n"))

    async def unconfirmed(client: Client) -> None:
        with pytest.raises(OutcomeUnknown):
            await client.script(script)

    run(kind, pair, confirmed, wait_timeout=LONG_S)
    with pair.replica_frozen():
        run(kind, pair, unconfirmed, wait_timeout=0.01)


@pytest.mark.parametrize("kind", KINDS[2:])
def test_a_cancelled_write_leaves_no_reply_for_the_next_one(kind: str, pair: Pair) -> None:
    async def story(client: Client) -> None:
        with pair.replica_frozen():
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(client.call, "incrby", "n", 40)
                while not pair.master.info("clients")["blocked_clients"]:
                    await anyio.sleep(0.01)
                tasks.cancel_scope.cancel()
        assert await client.call("incr", "n") == 41

    run(kind, pair, story, wait_timeout=LONG_S)


@pytest.mark.parametrize("kind", KINDS[2:])
def test_tasks_that_share_a_client_get_their_own_results(kind: str, pair: Pair) -> None:
    async def story(client: Client) -> None:
        async def count(key: str) -> None:
            for total in range(1, 11):
                assert (await client.call("incr", key), pair.replica.ask("GET", key)) == (total, str(total))

        async with anyio.create_task_group() as tasks:
            for key in "abcde":
                tasks.start_soon(count, key)

    run(kind, pair, story, wait_timeout=LONG_S)


@each_library
def test_what_would_bypass_the_confirmation_fails(kind: str, pair: Pair) -> None:
    async def story(client: Client) -> None:
        plain = type(client.it).__mro__[1](connection_pool=client.it.connection_pool)  # as json().pipeline() does
        with pytest.raises(SentinelError, match="would not be confirmed"):
            await Client(client.library, plain).batch(twice, transaction=True)
        with pytest.raises(SentinelError, match="would not be confirmed"):
            await Client(client.library, plain).call("incr", "n")
        if client.library != "coredis":
            with pytest.raises(OutcomeUnknown, match="QUEUED"):
                await client.call("execute_command", "MULTI")

    run(kind, pair, story, wait_timeout=LONG_S)
    assert pair.master.ask("GET", "n") is None


@each_library
@pytest.mark.parametrize(
    ("options", "text"),
    [
        ({"replicas": 0}, "1 or more"),
        ({"wait_timeout": 0}, "a positive, finite number"),
        ({"wait_timeout": 2, "socket_timeout": 2}, "must be longer than wait_timeout"),
        ({"retry_on_timeout": True}, "could apply it twice"),
    ],
)
def test_options_that_break_the_promise_are_rejected(kind: str, pair: Pair, options: dict[str, Any], text: str) -> None:
    with pytest.raises(ValueError, match=text):
        run(kind, pair, lambda client: anyio.lowlevel.checkpoint(), **options)


def test_readers_keep_a_detached_replica_for_as_long_as_max_lag_allows(pair: Pair) -> None:
    """In durable mode, a failover points the replicas at a closed port for a moment."""
    pair.master.ask("SET", "n", 1)
    assert pair.master.ask("WAIT", 1, 60_000) == 1
    with FakeSentinel(Address(*pair.master.address)) as sentinel:
        sentinel.replicas = [Address(*pair.replica.address)]
        try:
            pair.replica.ask("REPLICAOF", "127.0.0.9", 0)
            with follow_master(f"sentinel://{sentinel.address}/m") as master:
                assert redis.Redis.from_pool(master.replica_pool(max_lag=LONG_S)).get("n") == b"1"
        finally:
            pair.replica.ask("REPLICAOF", *pair.master.address)
