"""A natural argument works or is refused by name, and an application's mistake never stops the sentinel."""

import enum
import inspect
import logging
import re
import ssl
from datetime import timedelta
from pathlib import Path
from unittest.mock import Mock

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

import trio_sentinel as api
from tests.unit.library.test_embedding import NOBODY, config
from trio_sentinel import Address, ConfigError, Monitor, events, follow_master, open_sentinel, sim
from trio_sentinel.library.subscriptions import CHANNELS
from trio_sentinel.wire import notifications

MASTER = Address("127.0.0.1", NOBODY)
Text = enum.Enum("Text", {"MASTER": str(MASTER)}, type=str)
FORMS = [Text.MASTER, MASTER, str(MASTER), tuple(MASTER), list(MASTER), str(MASTER).encode(), (b"127.0.0.1", b"9")]
FORMS += [f" {MASTER}\n", (" 127.0.0.1", " 9")]
SECOND = timedelta(seconds=1)


@pytest.fixture
async def sentinel(tmp_path):
    async with open_sentinel(config(tmp_path, relay=api.Relay(ports={"orders": 7}))) as running:
        yield running


async def move_master(sentinel):
    await sentinel.remove("orders")
    await sentinel.monitor("orders", "127.0.0.2", NOBODY, 2)


async def test_wait_master_recognises_the_old_master_in_any_form(sentinel, nursery):
    async def wait(old):
        returned.append(await sentinel.wait_master("orders", other_than=old))

    returned = []
    for old in (*FORMS, sentinel.status().masters[0], sentinel.masters["orders"], "127.0.0.1:7"):
        nursery.start_soon(wait, old)
    await wait_all_tasks_blocked()
    assert not returned
    assert await sentinel.wait_master("orders", other_than="127.0.0.1:8") == MASTER


async def test_wait_master_resolves_a_name_that_only_the_application_uses(sentinel, monkeypatch, nursery):
    await sentinel.configure(resolve_hostnames=True)
    monkeypatch.setattr(type(sentinel._running.bridge), "resolve", lambda _, host, answer: answer(MASTER.host))
    nursery.start_soon(lambda: sentinel.wait_master("orders", other_than="localhost:9"))
    await wait_all_tasks_blocked()
    assert nursery.child_tasks
    nursery.cancel_scope.cancel()


@pytest.mark.parametrize("nobody", [Address("", 0), "", (), "unknown", b"unknown", ("", 0), (None, None), ":0"])
async def test_wait_master_takes_a_placeholder_for_no_master(sentinel, nobody):
    assert await sentinel.wait_master("orders", other_than=nobody) == MASTER


async def test_a_limit_may_be_a_fraction_or_infinite(tmp_path):
    journal = api.Journal(max_days=1.5, max_mb=2.5)
    assert journal.max_days == 1.5
    async with open_sentinel(config(tmp_path, journal=journal)) as sentinel:
        await move_master(sentinel)
        assert (await sentinel.history(limit=float("inf"))).entries


async def test_a_computed_argument_may_turn_out_empty(tmp_path):
    assert follow_master("m", [MASTER], tls=False)._settings.server_login.tls is None
    async with open_sentinel(config(tmp_path, balancers=None, salvage="", durable={"*": True})) as sentinel:
        assert sentinel.status().masters[0].durable == 1
        assert await sentinel.address("orders").wait_value(MASTER, held_for=-1) == MASTER
        nothing = sentinel.events(())
        await move_master(sentinel)
    assert [event async for event in nothing] == []


@pytest.mark.parametrize("empty", ["", False, 0])
async def test_a_table_may_be_the_result_of_a_false_condition(tmp_path, empty):
    async with open_sentinel(config(tmp_path, zones=empty, salvage=empty)) as sentinel:
        assert sentinel.masters
    with pytest.raises(api.ConfigError, match="journal must be"):
        async with open_sentinel(config(tmp_path, journal=empty)):
            pass


def test_a_list_of_sentinels_may_end_with_a_comma():
    assert follow_master("m", [str(MASTER), " ", ""])._settings.sentinels == (MASTER,)
    with pytest.raises(ValueError, match="at least one sentinel"):
        follow_master("m", [" "])


async def test_false_does_not_stand_for_all_masters(tmp_path):
    async with open_sentinel(config(tmp_path)) as sentinel:
        with pytest.raises(TypeError, match="name must not be False"):
            await sentinel.pause(False, 60)
        with pytest.raises(TypeError, match="name must not be False"):
            await sentinel.resume(name=False)


async def test_operator_commands_take_an_address_in_any_form(sentinel):
    for form in FORMS:
        assert sentinel.plan_switchover("orders", to=form).master == "orders"
        with pytest.raises(api.CommandRefused, match="This is the master"):
            await sentinel.forget("orders", form)


async def test_events_are_selected_by_class_name_or_channel(sentinel):
    kind = events.MasterMonitored
    forms = [kind, kind | events.PeerFound, [kind], "MasterMonitored", "+monitor", b"+monitor", "+mon*", {"+monitor"}]
    streams = list(map(sentinel.events, forms))
    await move_master(sentinel)
    assert {type(await anext(stream)) for stream in streams} == {kind}


def test_every_channel_can_be_subscribed_to():
    written = set(re.findall(r'"([+-][a-z-]+)"', inspect.getsource(notifications)))
    assert written == {one for one in CHANNELS if not re.search("failover-abort|role-change", one)}


async def outcome(function, *values, **keywords):
    result = function(*values, **keywords)
    return await result if inspect.isawaitable(result) else result


async def test_every_argument_of_a_sentinel_refuses_a_wrong_type_by_name(sentinel):
    usual = {"name": "orders", "host": "127.0.0.1", "member": MASTER, "machine": MASTER}
    for method in (getattr(sentinel, name) for name in dir(sentinel) if not name.startswith("_")):
        parameters = inspect.signature(method).parameters.values() if callable(method) else ()
        named = [one for one in parameters if one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)]
        required = {one.name: usual.get(one.name, 9) for one in named if one.default is one.empty}
        for one in named:
            with pytest.raises(TypeError, match=f"^{one.name} must be"):
                await outcome(method, **required | {one.name: object()})
    await sentinel.flush()


REFUSED = {
    "unknown event 'switch-master'": lambda s: s.events("switch-master"),
    "list of events is empty": lambda s: s.events([]),
    "takes event classes or names": lambda s: s.events(print),
    "other_than must be an address": lambda s: s.wait_master("orders", other_than="127.0.0.1"),
    "other_than must have an IP address": lambda s: s.wait_master("orders", other_than="localhost:9"),
    "host must not include the port": lambda s: s.monitor("m", str(MASTER), 9, 1),
    "force must be bool, not str": lambda s: s.switchover("orders", force="no"),
    "must be keyword arguments": lambda s: s.set("orders", {"quorum": 1}),
    "limit must be 0 or more": lambda s: s.history(limit=-1),
    "predicate must be an ordinary function": lambda s: s.address("orders").wait_value(move_master),
    "Http.listen must be str": lambda _: api.Http(listen=MASTER),
    "Relay.ports must be a dict": lambda _: api.Relay(ports=9379),
    "'sentinel_port' must be 1 to": lambda _: api.Relay(sentinel_port=1.5),
    "Notify.events must be 'failover' or": lambda _: api.Notify(events="+switch-master"),
    "secret must be str or bytes": lambda _: api.peer_proofs(Path("secret")),
    "tls must be SSLContext": lambda _: follow_master("m", [MASTER], tls=True),
    "each sentinel must be an address": lambda _: follow_master("m", "a:1,b:2"),
    "each key of sentinels must be an address": lambda _: follow_master("m", {"127.0.0.1": 9}),
    "seeds must be a list": lambda _: sim.soak(100),
    "Plan.servers must be a list": lambda _: sim.Plan(settings={"quorum": 1}, servers=3),
}


@pytest.mark.parametrize("message", REFUSED)
async def test_a_refusal_names_its_cause(sentinel, message):
    with pytest.raises((TypeError, ValueError), match=message):
        await outcome(REFUSED[message], sentinel)


async def transform(address, function):
    with address.open_transform(function):
        await address.wait_value("127.0.0.2:9")


@pytest.mark.parametrize(
    "wait",
    [
        lambda address, faulty: address.wait_value(faulty),
        lambda address, faulty: address.wait_transition(faulty),
        lambda address, faulty: anext(address.eventual_values(faulty)),
        lambda address, faulty: anext(address.transitions(faulty)),
        transform,
    ],
)
async def test_a_faulty_predicate_fails_in_the_task_that_waits(sentinel, wait):
    async def subscriber():
        with pytest.raises(AttributeError, match="hostname"):
            await wait(sentinel.address("orders"), lambda now, *_: now != MASTER and now.hostname)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(subscriber)
        await wait_all_tasks_blocked()
        await move_master(sentinel)
    await sentinel.flush()


async def test_a_predicate_may_subscribe_to_another_master_or_exit(sentinel):
    def predicate(new, old):
        raise SystemExit(sentinel.address("other").value)

    async def subscriber():
        with pytest.raises(SystemExit):
            await sentinel.address("orders").wait_transition(predicate)

    await sentinel.monitor("other", "127.0.0.3", NOBODY, 2)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(subscriber)
        await wait_all_tasks_blocked()
        await move_master(sentinel)
    await sentinel.flush()


@pytest.mark.parametrize("flag", [None, "", 0, 1, "1", "yes", "True"])
def test_a_flag_may_come_from_the_environment(flag):
    assert api.Journal(enabled=flag).enabled is bool(flag)


async def test_a_configuration_takes_subclasses_pairs_and_empty_values(tmp_path):
    class OwnJournal(api.Journal, frozen=True, kw_only=True):
        parent: OwnJournal | None = None

    class OwnConfig(api.SentinelConfig):
        def __init__(self):
            given = {"masters": {}, "durable": [("*", False)], "journal": OwnJournal(max_mb=1)}
            limits = {"replica": api.BufferLimit()}
            super().__init__(state=tmp_path, port=0, bind="127.0.0.1", client_output_buffer_limit=limits, **given)

    async with open_sentinel(OwnConfig(), options=None) as sentinel:
        assert not sentinel.masters
    assert api.Zones(exclude="").exclude == ()


def test_follow_master_takes_the_keys_of_a_dict_and_a_wrapped_tls_context():
    context = Mock(spec=dir(ssl.SSLContext))
    settings = follow_master("m", {MASTER: "west"}, tls=context)._settings
    assert (settings.sentinels, settings.server_login.tls) == ((MASTER,), context)


def test_a_password_may_be_a_number_as_yaml_reads_it():
    assert follow_master("m", [MASTER], password=1234)._settings.server_login.password == 1234


def test_the_current_master_can_be_doubted_while_there_is_none():
    with follow_master("m", [MASTER]) as master:
        master.doubt(master.current)


@pytest.mark.parametrize("host", ["127.0.0.1", b"127.0.0.1", "::1", "[::1]"])
def test_a_doubt_about_a_host_without_a_port_is_ignored(host):
    with follow_master("m", [MASTER]) as master:
        master.doubt(host)
        with pytest.raises(ValueError, match="address must be"):
            master.doubt("redis://127.0.0.1:6379")


def test_a_simulation_can_be_seeded_with_a_name():
    assert sim.Deployment(sentinels=1, replicas=0, seed="orders").master
    assert sim.draw("orders") == sim.draw("orders") != sim.draw("sessions")


async def test_a_faulty_log_filter_does_not_stop_the_sentinel(tmp_path, capsys):
    logger = logging.getLogger("faulty")
    logger.setLevel("INFO")
    logger.addFilter(lambda record: record.sentinel["misspelt"])
    async with open_sentinel(config(tmp_path), logger="faulty") as sentinel:
        await move_master(sentinel)
    assert "misspelt" in capsys.readouterr().err


async def test_a_configuration_takes_single_items_dicts_and_timedeltas(tmp_path):
    master = {"name": "m", "host": "127.0.0.1", "port": NOBODY, "quorum": 1, "down_after": SECOND}
    given = config(tmp_path, masters=master, bind="127.0.0.1", durable=1, timeout=SECOND, detect={"host_after": SECOND})
    async with open_sentinel(given) as sentinel:
        (report,) = sentinel.status().masters
        assert (report.durable, report.host_after_ms, sentinel.masters["m"].down_after_ms) == (1, 1000, 1000)
        await sentinel.set("m", down_after=2 * SECOND, rename_command=["CONFIG", "C"])
        assert sentinel.masters["m"].down_after_ms == 2000
    assert api.Zones(exclude="west").exclude == ("west",)


async def test_every_field_of_a_configuration_refuses_a_wrong_type_by_name(tmp_path):
    wrong = [(name, {name: object()}) for name in inspect.signature(api.SentinelConfig).parameters]
    for name, settings in (*wrong, ("not include the port", {"masters": [Monitor("m", str(MASTER), quorum=1)]})):
        with pytest.raises(ConfigError, match=name):
            async with open_sentinel(config(tmp_path, **settings)):
                pass


async def test_durable_mode_for_an_unknown_master_is_logged(tmp_path, caplog):
    async with open_sentinel(config(tmp_path, durable={"mymaster": 1})):
        assert "mymaster" in caplog.text


@pytest.mark.parametrize("form", FORMS)
def test_follow_master_takes_one_sentinel_or_a_list(form):
    for sentinels in (form, [form], [form, form]):
        settings = follow_master("m", sentinels, timeout=SECOND, password=b"secret")._settings
        assert (settings.sentinels, settings.timeout) == ((MASTER,), 1)


@pytest.mark.parametrize("method", ["confirmed_client", "replica_pool", "redis_pool", "valkey_pool"])
async def test_on_trio_an_asyncio_library_is_refused_in_favour_of_coredis(method):
    async with follow_master("m", [MASTER]) as master:
        with pytest.raises(RuntimeError, match="Use coredis"):
            getattr(master, method)()
