"""Hosts with addresses of their own: network namespaces on one bridge. Nothing outside of them is touched."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from attrs import frozen

_INSIDE = "TRIO_SENTINEL_INSIDE"
_ASK = "import redis, sys; print(redis.Redis(sys.argv[1], int(sys.argv[2]), decode_responses=True)"
_ASK += ".execute_command(*sys.argv[3:]))"


def hosts_missing() -> str | None:
    """Why there can be no such hosts here; None when there can."""
    if shutil.which("ip") is None:
        return "ip is not installed (Debian: apt-get install iproute2)"
    if os.geteuid() != 0:
        return "only root may make network namespaces"
    name = f"ts-{os.getpid()}-try"
    made = subprocess.run(["ip", "netns", "add", name], capture_output=True, text=True, check=False)
    if made.returncode != 0:
        return f"network namespaces cannot be made: {made.stderr.strip()}"
    subprocess.run(["ip", "netns", "delete", name], check=True)
    return None


def enter_own_namespaces(module: str) -> None:
    """Start ``python -m module`` again as the first process of new namespaces, and return there: whatever happens, no
    host, process or mount remains of it. Ends with status 2 where there can be no hosts."""
    if os.environ.pop(_INSIDE, None) is None:
        if missing := hosts_missing():
            print(f"This needs several hosts: {missing}", file=sys.stderr)
            sys.exit(2)
        os.environ[_INSIDE] = "yes"
        spaces = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        os.execvp("unshare", ["unshare", *spaces, sys.executable, "-m", module, *sys.argv[1:]])
    for number in (signal.SIGINT, signal.SIGTERM):  # the end of the first process of a namespace ends all others
        signal.signal(number, lambda number, _: os._exit(128 + number))
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run"], check=True)  # memory that only these processes see


@frozen
class Host:
    """One machine, as far as the network is concerned."""

    namespace: str
    address: str

    def command(self, *words: str) -> list[str]:
        """The command line that runs `words` on this host."""
        return ["ip", "netns", "exec", self.namespace, *words]

    def ask(self, address: str, port: int, *words: str) -> str:
        """What the server at `address` answers to a client on this host. Raises CalledProcessError if it does not."""
        command = self.command(sys.executable, "-c", _ASK, address, str(port), *words)
        return subprocess.run(command, capture_output=True, text=True, check=True, timeout=30).stdout.strip()


def _ip(words: str) -> None:
    subprocess.run(["ip", *words.split()], check=True)


@contextmanager
def open_hosts(addresses: Sequence[str]) -> Iterator[tuple[Host, ...]]:
    """One host for each address, all in one network. They are gone at the end, and so must be their processes."""
    bridge = f"ts-{os.getpid()}-bridge"
    hosts = tuple(Host(f"ts-{os.getpid()}-{number}", address) for number, address in enumerate(addresses))
    try:
        _ip(f"netns add {bridge}")
        _ip(f"-n {bridge} link add bridge type bridge")
        _ip(f"-n {bridge} link set bridge up")
        for number, host in enumerate(hosts):
            _ip(f"netns add {host.namespace}")
            _ip(f"-n {host.namespace} link add eth0 type veth peer name port{number} netns {bridge}")
            _ip(f"-n {bridge} link set port{number} master bridge up")
            _ip(f"-n {host.namespace} address add {host.address}/24 dev eth0")
            _ip(f"-n {host.namespace} link set eth0 up")
            _ip(f"-n {host.namespace} link set lo up")
        yield hosts
    finally:
        for namespace in (bridge, *(host.namespace for host in hosts)):
            subprocess.run(["ip", "netns", "delete", namespace], capture_output=True, check=False)
