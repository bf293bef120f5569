"""Places where people keep sentinel.conf. In each one, a sentinel of root and one of another user start, fail over, and
remember their votes after they were killed. docs/deploy/README.md has the table."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

import pytest
from attrs import frozen

from tests.lab.harness.lab import LOOPBACK, MASTER, Kind, Lab, Monitor, Sentinel, check
from tests.lab.harness.processes import answers_ping

pytestmark = [pytest.mark.real, pytest.mark.ours_only]

UNKNOWN_ID: Final = "c" * 40
USER: Final = 65532
AS_USER: Final = ("setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", "--bounding-set=-all")
UNSHARE: Final = ("unshare", "--mount", "--propagation", "private")
READ_ONLY: Final = "mount --bind conf conf; mount -o remount,bind,ro conf"
TMPFS: Final = "cp -a conf copy; mount -t tmpfs -o size=256k none conf; cp -a copy/. conf; chown --reference copy conf"

RENAMES_FAIL: Final = """
import errno, itertools, os, runpy
rename, turns = os.rename, itertools.count()
def over_nfs(*names):
    fails = os.path.exists("/srv/trouble")
    if fails and next(turns) % 2 == 0:
        raise OSError(errno.ESTALE, os.strerror(errno.ESTALE))
    rename(*names)
    if fails:
        raise OSError(errno.ENOENT, os.strerror(errno.ENOENT))
os.rename = over_nfs
runpy.run_module("trio_sentinel", run_name="__main__", alter_sys=True)
"""
"""As NFS does: a rename fails; or it is done, its answer is lost, and the second attempt no longer finds the file."""


@frozen
class Place:
    """What is mounted, as shell commands in the directory of a sentinel, and how the sentinel is started there."""

    mounts: str = "true"
    program: tuple[str, ...] = ("-m", "trio_sentinel")
    options: tuple[str, ...] = ()
    state_variable: str = ""
    is_config_map: bool = False
    trouble: str = ""
    """A file; while it is there, it fills the disk, or renames fail."""


PLACES: Final = {
    "writable": Place(),
    "file mounted alone": Place("mount --bind conf/sentinel.conf conf/sentinel.conf"),
    "directory read-only": Place(
        f"touch file; mount --bind conf/sentinel.conf file; {READ_ONLY}; mount --bind file conf/sentinel.conf"
    ),
    "read-only with state-dir": Place(READ_ONLY, options=("--state-dir", "/srv/state")),
    "ConfigMap": Place(READ_ONLY, state_variable="/srv/state", is_config_map=True),
    "tmpfs": Place(TMPFS),
    "full disk": Place(TMPFS, trouble="conf/trouble"),
    "rename errors": Place(program=("-c", RENAMES_FAIL), trouble="trouble"),
}


@frozen
class Host:
    """A sentinel with mounts of its own, which stay when it ends. It sees its directory as /srv."""

    sentinel: Sentinel
    place: Place
    root: Path

    @contextmanager
    def trouble(self) -> Iterator[None]:
        path = self.root / "srv" / self.place.trouble
        with path.open("wb", buffering=0) as file:
            if self.place.mounts == TMPFS:
                with pytest.raises(OSError, match="No space left"):
                    while True:
                        file.write(bytes(4096))
        yield
        path.unlink()


def refuse_without_rights(environment: dict[str, str]) -> None:
    """Skip where mounts or another user are not permitted."""
    ours = [*AS_USER, sys.executable, "-c", "import trio_sentinel"]
    for what, command in (("mounts", [*UNSHARE, "mount", "-t", "tmpfs", "none", "/mnt"]), ("another user", ours)):
        probe = subprocess.run(command, check=False, capture_output=True, text=True, env=environment, cwd="/")
        if probe.returncode:
            pytest.skip(f"{what} not permitted here ({probe.stderr.strip()[-200:]})")


def swap(sentinel: Sentinel, text: str) -> None:
    """Replace the directory with the file by another one, in one step, as Kubernetes does with a ConfigMap."""
    directory = sentinel.conf_path.parent
    version = f"..version{len(list(directory.iterdir()))}"
    (directory / version).mkdir()
    (directory / version / "sentinel.conf").write_text(text)
    (directory / "..next").symlink_to(version)
    (directory / "..next").rename(directory / "..data")


@contextmanager
def open_host(sentinel: Sentinel, place: Place, user: int) -> Iterator[Host]:
    """Prepare `sentinel`, which does not run yet, for `place`."""
    directory = sentinel.directory
    text = sentinel.conf().replace(str(directory), "/srv")
    sentinel.conf_path.write_text(text)
    if place.is_config_map:
        sentinel.conf_path.unlink()
        swap(sentinel, text)
        sentinel.conf_path.symlink_to("..data/sentinel.conf")
    (directory / "state").mkdir()
    for path in (directory, *directory.rglob("*")):
        shutil.chown(path, user, user)
    script = f'set -e; mount --bind "$1" /srv; cd /srv; {place.mounts}; echo mounted; exec sleep 600'
    holder = subprocess.Popen([*UNSHARE, "sh", "-c", script, "sh", str(directory)], stdout=subprocess.PIPE, text=True)
    try:
        assert holder.stdout is not None
        assert holder.stdout.readline() == "mounted\n"
        program = [sys.executable, *place.program, "/srv/conf/sentinel.conf", *place.options]
        enter = ["nsenter", "--target", str(holder.pid), "--mount"]
        sentinel.argv = [*enter, *(AS_USER if user else ()), *program]
        if place.state_variable:
            sentinel.environment["TRIO_SENTINEL_STATE_DIR"] = place.state_variable
        yield Host(sentinel, place, Path(f"/proc/{holder.pid}/root"))
    finally:
        holder.kill()
        holder.communicate()


@pytest.mark.parametrize("name", PLACES)
@pytest.mark.long
def test_a_place_takes_votes_a_failover_and_a_restart(lab: Lab, name: str) -> None:
    place = PLACES[name]
    servers = lab.trio_of_servers()
    # Whoever voted starts no failover of its own for twice the timeout, and in trouble both are asked for a vote.
    monitor = Monitor(servers[0].port, failover_timeout_ms=2000 if place.trouble else 5000)
    sentinels = [lab.sentinel(Kind.OURS, monitor, start=False) for _ in range(2)]
    refuse_without_rights(sentinels[0].environment)
    with ExitStack() as stack:
        hosts = [
            stack.enter_context(open_host(one, place, user)) for one, user in zip(sentinels, (0, USER), strict=True)
        ]
        lab.start(*sentinels)
        lab.wait_acquainted(sentinels, replicas=2)
        if place.mounts == TMPFS and place.trouble:
            for host in hosts:
                stack.enter_context(host.trouble())
                lab.wait_until(lambda host=host: "disk-full" in str(host.sentinel.info()), "it reports the full disk")
        elif place.trouble:
            promises_nothing_in_trouble(lab, hosts, servers[0].port)
        servers[0].kill()
        new, epoch = lab.wait_agreement(sentinels, servers)
        for one in sentinels:
            if place.mounts == READ_ONLY:
                assert "leader-epoch" not in one.conf()
            if place.is_config_map:
                swap(one, one.conf().replace("milliseconds mymaster 1000", "milliseconds mymaster 1234"))
        for one in sentinels:
            assert one.ask("SENTINEL", "FLUSHCONFIG") == "OK"  # a process that is killed during a save leaves a file
            assert one.opinion(new.port, epoch + 5, UNKNOWN_ID) == (False, UNKNOWN_ID, epoch + 5)
        ids = [one.id for one in sentinels]
        for one in sentinels:
            one.kill()
        for host, run_id in zip(hosts, ids, strict=True):  # one after the other: nobody tells it what it forgot
            one = host.sentinel
            lab.start(one)
            assert (one.id, one.address()) == (run_id, (LOOPBACK, new.port))
            assert one.opinion(new.port, epoch + 5, "d" * 40)[1:] == ("*", epoch + 5)
            master = one.master()
            down_after_ms = "1234" if place.is_config_map else "1000"
            assert (master["config-epoch"], master["down-after-milliseconds"]) == (str(epoch), down_after_ms)
            assert one.terminate() == 0
            if not place.trouble:
                assert "not able to save" not in one.log() + one.output()
            if not place.is_config_map:
                left = [path.name for path in (host.root / "srv/conf").iterdir()]
                assert [name for name in left if ".journal" not in name and name != "trouble"] == ["sentinel.conf"]


def promises_nothing_in_trouble(lab: Lab, hosts: list[Host], port: int) -> None:
    """While no save succeeds, a sentinel gives no vote, and says why. Then it is well again by itself."""
    with ExitStack() as troubles:
        for host in hosts:
            troubles.enter_context(host.trouble())
            assert host.sentinel.opinion(port, 5, UNKNOWN_ID) == (False, "*", 0)
            told = host.sentinel.ask_error("SENTINEL", "CKQUORUM", MASTER)
            assert "The configuration cannot be saved" in told

    def are_well() -> bool:
        for host in hosts:
            check(host.sentinel.info()["sentinel_problems"] == "0", host.sentinel.info())
        return True

    lab.wait_until(are_well, "the configuration can be saved again")


@pytest.mark.long
def test_a_sentinel_that_starts_in_trouble_promises_nothing_until_it_is_over(lab: Lab) -> None:
    master = lab.server()
    one = lab.sentinel(Kind.OURS, Monitor(master.port, quorum=1), start=False)
    refuse_without_rights(one.environment)
    with open_host(one, PLACES["rename errors"], USER) as host:
        with host.trouble():
            one.spawn()
            lab.wait_until(answers_ping(one.client), "it answers PING")
            assert one.opinion(master.port, 5, UNKNOWN_ID) == (False, "*", 0)
            assert "The configuration cannot be saved" in one.ask_error("SENTINEL", "CKQUORUM", MASTER)
        lab.wait_until(lambda: one.opinion(master.port, 6, UNKNOWN_ID)[1:] == (UNKNOWN_ID, 6), "it votes")
