"""Who may import whom, and that everything can be imported and says what it is."""

from __future__ import annotations

import graphlib
import importlib
import inspect
import pkgutil
import socket
import sys
from pathlib import Path
from typing import Final

import attrs
import grimp
import pytest
from importlinter.cli import lint_imports

import trio_sentinel

ROOT = Path(__file__).resolve().parents[2]
MODULES = sorted(module.name for module in pkgutil.walk_packages(trio_sentinel.__path__, "trio_sentinel."))
CODE = [name for name in MODULES if not name.endswith("__main__")]


def test_imports_point_one_way(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(str(ROOT))
    monkeypatch.setattr("logging.config.dictConfig", lambda config: None)  # it would disable every existing logger
    status = lint_imports(config_filename=str(ROOT / "pyproject.toml"), cache_dir=None)
    assert status == 0, capsys.readouterr().out


TYPES_ONLY: Final = {
    "runtime.clients.session": "the registry and the client slots hold the sessions, which call them",
    "runtime.links.link": "the hello batcher holds the connections that register with it",
    "runtime.sockets.reactor": "transports and dialers register with the reactor that creates them",
    "sim.fast.cluster": "simulated processes and checkers inspect the cluster that owns them",
    "sim.fast.node": "replication is a part of a node, and calls it",
    "sim.fast.sentinel": "a sentinel's saver and the checkers inspect the sentinel that calls them",
    "sim.fast.server": "the INFO reply is built from the server that asks for it",
    "sim.fast.stock_sentinel": "the checker of stock sentinels inspects the sentinel that calls it",
    "sim.full.cluster": "daemons and their clients inspect the cluster that owns them",
    "sim.full.sentinel": "a daemon's disk, host and clients call the daemon that owns them",
    "sim.search.options": "the options validate fault names, and the faults read the options",
    "sim.stock.engine": "the stock sentinel's rules are functions of the engine that calls them",
}
"""Modules that may close a cycle when they are imported under TYPE_CHECKING, and why."""


def test_there_is_no_import_cycle() -> None:
    """Imports inside functions count, too. The error names the modules of the cycle."""
    everything = grimp.build_graph("trio_sentinel", cache_dir=None)
    at_run_time = grimp.build_graph("trio_sentinel", cache_dir=None, exclude_type_checking_imports=True)
    excused = {f"trio_sentinel.{name}" for name in TYPES_ONLY}
    imports = {
        module: (everything.find_modules_directly_imported_by(module) - excused)
        | at_run_time.find_modules_directly_imported_by(module)
        for module in everything.modules
    }
    graphlib.TopologicalSorter(imports).prepare()


@pytest.mark.parametrize("name", CODE)
def test_module_can_be_imported_and_says_what_it_is(name: str) -> None:
    module = importlib.import_module(name)
    assert module.__file__ is not None
    empty = not [line for line in Path(module.__file__).read_text().splitlines() if line and "__future__" not in line]
    assert empty or (module.__doc__ or "").strip(), f"{name} has no docstring"


@pytest.mark.parametrize("name", CODE)
def test_public_classes_and_functions_say_what_they_promise(name: str) -> None:
    module = importlib.import_module(name)
    silent = [
        thing
        for thing, value in vars(module).items()
        if not thing.startswith("_") and getattr(value, "__module__", None) == name
        if inspect.isfunction(value) or (inspect.isclass(value) and "__doc__" not in vars(value))
        if not (inspect.isfunction(value) and value.__doc__)
    ]
    assert not silent, f"no docstring: {silent}"


def test_the_pure_part_brings_no_trio_with_it() -> None:
    """The model and the languages are usable without Trio, in a program that never installs it."""
    import subprocess

    names = [name for name in CODE if name.startswith(("trio_sentinel.model.", "trio_sentinel.wire."))]
    program = "import importlib, sys\n"
    program += "import types; package = types.ModuleType('trio_sentinel'); "
    program += f"package.__path__ = [{trio_sentinel.__path__[0]!r}]; sys.modules['trio_sentinel'] = package\n"
    program += f"for name in {names!r}: importlib.import_module(name)\n"
    program += "assert 'trio' not in sys.modules and 'asyncio' not in sys.modules\n"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


FIRST_ANSWERS: Final = """
import os, socket, sys, threading, time
port = int(sys.argv.pop())
is_open = threading.Event()

class Trio:
    def find_spec(name, *others):
        if name == "trio" and not is_open.wait(60):
            os._exit(1)

def ask():
    while True:
        try:
            with socket.create_connection(("127.0.0.1", port), 60) as client:
                is_open.set()
                client.sendall(b"SENTINEL MYID\\r\\n")
                assert client.recv(100).startswith(b"$40")
                print(*sys.modules, flush=True)
                os._exit(0)
        except ConnectionRefusedError:
            time.sleep(0.01)
        except (AssertionError, OSError):
            os._exit(1)

sys.meta_path.insert(0, Trio)
threading.Thread(target=ask, daemon=True).start()
from trio_sentinel.__main__ import main
main()
"""
"""A daemon that may load Trio only after it has answered a PING. At its first other answer it ends, and names all
modules that it has loaded until then."""
NOT_AT_START: Final = frozenset(
    {
        *("asyncio", "concurrent.futures", "dataclasses", "email", "http", "json", "multiprocessing", "pprint"),
        *("sqlite3", "tomllib", "unittest", "urllib.request", "xml"),
        *("anyio", "apprise", "hiredis", "prometheus_client", "rich", "starlette", "yaml"),
        *(f"trio_sentinel.{name}" for name in ("adapters.journal_file", "follow", "library.config")),
        *(f"trio_sentinel.{name}" for name in ("adapters.pods", "kubernetes", "notify", "web")),
    }
)


@pytest.fixture(scope="module")
def loaded_at_start(tmp_path_factory: pytest.TempPathFactory) -> set[str]:
    """What `trio-sentinel FILE` loads before it can answer everything. Its journal is loaded in a thread meanwhile."""
    import subprocess

    directory = tmp_path_factory.mktemp("start")
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    lines = f"port {port}\nbind 127.0.0.1\nlogfile {directory}/log\nsentinel monitor orders 127.0.0.1 9 1\n"
    (directory / "sentinel.conf").write_text(lines)
    (directory / "sentinel.toml").write_text("[journal]\nenabled = false\n")
    words = [sys.executable, "-c", FIRST_ANSWERS, str(directory / "sentinel.conf"), str(port)]
    loaded = set(subprocess.run(words, capture_output=True, text=True, check=True).stdout.split())
    assert "trio_sentinel.runtime.clients.session" in loaded
    return loaded


def _loaded_with(*names: str) -> set[str]:
    import subprocess

    program = f"import importlib, sys\nfor name in {names!r}: importlib.import_module(name)\nprint(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    return set(done.stdout.split())


def test_a_start_imports_only_what_the_first_reply_needs(loaded_at_start: set[str]) -> None:
    """No time can be tested, so this is: each of these would make the start longer by 2 to 100 ms."""
    needed = _loaded_with("traceback", "tomllib")  # by each version of Python, and for the sentinel.toml of this test
    assert loaded_at_start & NOT_AT_START - needed == set()


def test_a_health_check_imports_little() -> None:
    """It runs every half a minute, and with a twentieth of a core it has five seconds for a quarter of a second."""
    loaded = _loaded_with("trio_sentinel.cli", "trio_sentinel.cli.ping")
    assert not loaded & {"attr", "asyncio", "logging", "rich", "ssl", "trio"}


def test_what_is_made_for_each_message_is_a_struct(loaded_at_start: set[str]) -> None:
    """msgspec makes an object in a sixth of the time, and attrs compiles code for its classes at every start."""
    pure = {name for name in CODE if name.startswith(("trio_sentinel.model.", "trio_sentinel.wire."))}
    modules = [importlib.import_module(name) for name in loaded_at_start & pure]
    things = [(module, thing) for module in modules for thing in vars(module).values()]
    assert not [thing for module, thing in things if attrs.has(thing) and thing.__module__ == module.__name__]
