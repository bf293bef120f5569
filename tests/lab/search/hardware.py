"""The power, disks and services of the hosts. Steps overlap, so a fault lasts until the last one that holds it ends."""

from __future__ import annotations

import signal
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from random import Random

from tests.lab.harness.disks import SlowFsync, Volume
from tests.lab.harness.generated import Host


class Hardware:
    """The server and the sentinel of each host have a volume each, as in the Helm chart."""

    def __init__(self, hosts: Sequence[Host], fsync_ms: Sequence[float]) -> None:
        self.lock = threading.RLock()
        """While it is held, all volumes are mounted."""
        self.volumes: dict[Host, dict[str, Volume]] = {}
        self.replaced: dict[Host, set[str]] = {}
        """The volumes of each host that were replaced in this round."""
        self.has_lost_power = False
        """Whether a host has done so in this round, without a shutdown."""
        self.all_off_at_s: list[float] = []
        """When the last running host went off, also in a clean reboot."""
        self.has_had_io_threads = False
        self._outages, self._stops = Counter[Host](), Counter[tuple[Host, str]]()
        self._fsyncs = {host: SlowFsync(host.machine.directory) for host in hosts}
        self._delays_ms = {host: [ms] for host, ms in zip(hosts, fsync_ms, strict=True)}
        for host in hosts:
            paths = {"server": host.data.parent, "sentinel": host.state}
            self.volumes[host] = {
                kind: Volume(path, host.machine.directory / f"{kind}.img") for kind, path in paths.items()
            }
            host.install()
            self.flush(host)
            self._fsyncs[host].slow_down(*self._delays_ms[host])
            for service in host.services.values():
                service.environment |= self._fsyncs[host].environment

    def begin_round(self) -> None:
        self.replaced.clear()
        self.has_lost_power = False

    def emptied(self, kind: str) -> int:
        """How many hosts have lost that volume in this round."""
        return sum(kind in kinds for kinds in self.replaced.values())

    def is_on(self, host: Host) -> bool:
        return not self._outages[host]

    def power_off(self, hosts: Sequence[Host], tearing: Random | None = None) -> dict[str, tuple[int, int]]:
        """All at one moment. Each then needs `power_on`. Returns the result of `Volume.recover` for all volumes."""
        with self.lock:
            running, cuts = [host for host in hosts if self.is_on(host)], {}
            self._outages.update(hosts)
            for service in (one for host in running for one in host.services.values()):
                service.signal_all(signal.SIGSTOP)
            if running and not any(map(self.is_on, self.volumes)):
                self.all_off_at_s.append(time.monotonic())
            for volume in (one for host in running for one in self.volumes[host].values()):
                volume.lose_power()
            for host in running:
                host.power_off()
            for host in running:
                host.machine.forget_connections()
                for volume in self.volumes[host].values():
                    cuts |= {f"{host.machine.name}/{name}": cut for name, cut in volume.recover(tearing).items()}
            return cuts

    def power_on(self, host: Host) -> None:
        with self.lock:
            self._outages[host] -= 1
            if self.is_on(host):
                host.machine.plug_in(host.address)
            for kind in host.services:
                self._start(host, kind)

    def flush(self, host: Host) -> None:
        with self.lock:
            subprocess.run(["sync", "--file-system", host.data, host.state], check=True)

    def replace_disks(self, host: Host, kinds: Sequence[str]) -> bool:
        """Of a host that is off. Returns False for the last host that has its data."""
        with self.lock:
            if self.replaced.keys() | {host} == self.volumes.keys():
                return False
            self.replaced.setdefault(host, set()).update(kinds)
            for kind in kinds:
                self.volumes[host][kind].replace()
            host.install()
            self.flush(host)
            return True

    @contextmanager
    def stopped(self, host: Host, kind: str) -> Iterator[None]:
        """``systemctl stop``, and ``start`` after the block. A second signal would cut the shutdown short."""
        with self.lock:
            self._stops[host, kind] += 1
            is_first = self._stops[host, kind] == 1
        host.services[kind].end(signal.SIGTERM if is_first else 0)
        yield
        with self.lock:
            self._stops[host, kind] -= 1
            self._start(host, kind)

    @contextmanager
    def slow(self, host: Host, fsync_ms: float) -> Iterator[None]:
        delays_ms = self._delays_ms[host]
        with self.lock:
            delays_ms.append(fsync_ms)
            self._fsyncs[host].slow_down(max(delays_ms))
        yield
        with self.lock:
            delays_ms.remove(fsync_ms)
            self._fsyncs[host].slow_down(max(delays_ms))

    def _start(self, host: Host, kind: str) -> None:
        if self.is_on(host) and not self._stops[host, kind]:
            host.services[kind].start()


class Damage:
    """What stays broken until an operator acts."""

    def __init__(self, hardware: Hardware) -> None:
        self._hardware = hardware
        self.lost: set[Host] = set()
        """These are off, and their disks are gone."""
        self.repairs: dict[tuple[str, Host], ExitStack] = {}
        """Closing one does that kind of repair."""

    def has_its_disks(self, host: Host) -> bool:
        """Whether it has neither lost nor replaced them in this round."""
        return host not in self.lost and host not in self._hardware.replaced

    def rebuild(self, host: Host) -> None:
        self.lost.remove(host)
        self._hardware.replace_disks(host, ["server", "sentinel"])
        self._hardware.power_on(host)

    def __str__(self) -> str:
        return ", ".join(
            [*(f"the lost host {one}" for one in self.lost), *(f"the {a} of {b}" for a, b in self.repairs)]
        )
