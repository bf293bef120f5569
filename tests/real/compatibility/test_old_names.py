"""Old names work, and warn; nobody else loads the module that has them."""

import subprocess
import sys
from pathlib import Path

import attrs
import pytest
import trio

import trio_sentinel
from tests.unit.library.test_embedding import config
from trio_sentinel import Address, EventReaderTooSlow, deprecated, events, notifications_of, open_sentinel, sim
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.values import Level
from trio_sentinel.sim.cli import command

pytest_plugins = ["pytester"]
OLD, NEW = Address("10.0.0.1", 1), Address("10.0.0.2", 2)


def test_names_of_the_package() -> None:
    found = {}
    for name in deprecated.NAMES:
        with pytest.warns(DeprecationWarning, match=f"trio_sentinel.{name} is deprecated: use trio_sentinel"):
            found[name] = getattr(trio_sentinel, name)
    assert found == {"Level": Level, "WatcherTooSlow": EventReaderTooSlow, "bulletins_of": notifications_of}


def test_names_of_the_simulator() -> None:
    """A program of the documentation of that time."""
    with pytest.warns(DeprecationWarning) as warned:  # noqa: PT030, PT031
        from trio_sentinel.sim import Outlook, Plan, lessons, placed, sample, tasks

        servers, sentinels = placed("ms,rs,rs")
        settings = MasterSettings(quorum=2, down_after_ms=5000, failover_timeout_ms=60_000)
        outlook = Outlook(Plan(settings=settings, servers=servers, sentinels=sentinels))
        found = sample(next(tasks(outlook.plan, runs=1)))
        outlook.add(found)
        assert list(lessons(outlook)) is not None
        assert found.dead_end is False
    told = [str(warning.message) for warning in warned]
    assert "trio_sentinel.sim.placed is deprecated: use trio_sentinel.sim.parse_zones" in told


def test_every_old_name_of_the_simulator_leads_somewhere() -> None:
    for old, new in deprecated.SIM_NAMES.items():
        with pytest.warns(DeprecationWarning, match=f"use trio_sentinel.sim.{new}"):
            assert getattr(sim, old) is getattr(sim, new)
    for kind, names in deprecated.SIM_FIELDS.items():
        known = {field.name for field in attrs.fields(getattr(sim, kind))} | set(dir(getattr(sim, kind)))
        assert set(names.values()) <= known


def test_simulate_first(capsys: pytest.CaptureFixture[str]) -> None:
    assert command.main(["--first", "7", "--runs", "1", "--jobs", "1", "--plain"]) == 0
    assert "from seed 7" in capsys.readouterr().out


def test_fields_of_events() -> None:
    values = {"announced_old_host": "a", "announced_new_host": "b", "by": None, "replicas": ()}
    fields = {name: values.get(name) for name in events.MasterSwitched.__struct_fields__}
    switched = events.MasterSwitched(**fields)
    with pytest.warns(DeprecationWarning, match="MasterSwitched.shown_new_host is deprecated: use announced_new_host"):
        assert switched.shown_new_host == "b"
    with pytest.raises(AttributeError, match="'MasterSwitched' object has no attribute 'other'"):
        switched.other  # noqa: B018
    for kind, names in deprecated.EVENT_FIELDS.items():
        assert set(names.values()) <= set(getattr(events, kind).__struct_fields__)


async def test_settings_as_words_and_a_function_for_the_log(tmp_path: Path) -> None:
    lines = []
    with pytest.warns(DeprecationWarning, match=r"open_sentinel\(log=\.\.\.\) is deprecated: use logger"):  # noqa: PT031
        async with open_sentinel(config(tmp_path), log=lambda level, text: lines.append((level, text))) as sentinel:
            with pytest.warns(DeprecationWarning, match=r"set\(\"orders\", quorum=3\)"):
                await sentinel.set("orders", "quorum", "3")
            assert sentinel.masters["orders"].quorum == 3
            with pytest.raises(trio_sentinel.CommandRefused), pytest.warns(DeprecationWarning, match="set"):
                await sentinel.set("orders", "quorum", "0")
            with pytest.warns(DeprecationWarning, match="configure"):
                await sentinel.configure("announce-port", "7000")
            assert sentinel.settings.announce_port == 7000
    assert any(text.startswith("+monitor master orders") and level is Level.WARNING for level, text in lines)


async def test_sockets_that_listen_already(tmp_path: Path) -> None:
    from trio_sentinel.adapters import disk, network

    (tmp_path / "sentinel.conf").write_text("port 0\n")
    directives = disk.load_text(b"port 0\nbind 127.0.0.1\n", path=None, open_log=False).directives
    _, listeners = network.open_anywhere(directives, port=True, tls_port=False)
    [port] = [sock.getsockname()[1] for sock in listeners.plain]
    with pytest.warns(DeprecationWarning, match="listeners"):  # noqa: PT031
        async with open_sentinel(tmp_path / "sentinel.conf", listeners=listeners) as sentinel:
            assert sentinel.ports == (port,)
            await (await trio.open_tcp_stream("127.0.0.1", port)).aclose()


@pytest.mark.long
def test_fixtures(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        import pytest

        @pytest.mark.deployment(sentinels=5)
        def test_one(deployment, make_deployment):
            assert len(deployment.sentinels) == 5
            assert len(make_deployment(replicas=1).servers) == 2
        """
    )
    result = pytester.runpytest_subprocess("--strict-markers", "-p", "no:cacheprovider")
    result.assert_outcomes(passed=1, warnings=2)


def test_the_module_is_loaded_for_old_names_only() -> None:
    program = "import sys, trio_sentinel.library.opening; assert 'trio_sentinel.deprecated' not in sys.modules"
    subprocess.run([sys.executable, "-c", program], check=True)
