"""The deployment of the guide, as its operator and its application see it."""

from __future__ import annotations

import json
from typing import Any

import redis
from attrs import define, field

from tests.lab.harness.waiting import Wrong, check, wait_until
from tests.lab.systemd.application import MASTER, login
from tests.lab.systemd.containers import Container
from tests.lab.systemd.guide import User

SERVER_UNIT = f"trio-sentinel-server@{MASTER}"
DOCTOR = "trio-sentinel doctor /etc/trio-sentinel/sentinel.conf"
SETTLE_S = 180


@define
class Site:
    """The deployment, its operator and its application."""

    user: User
    hosts: list[Container]
    spare: Container
    options: dict[str, Any] = field(factory=dict)

    def update_application(self) -> None:
        self.options = login(self.user.read("shop/passwords/shop/app").strip(), self.user.read("shop/ca.crt"))

    def ask(self, host: Container, port: int, *words: object, **options: Any) -> Any:
        """As the application."""
        with (
            self.user.workstation.machine.inside(),
            redis.Redis(host.address, port, **self.options | options) as client,
        ):
            return client.execute_command(*words)

    def administer(self, host: Container, *words: str) -> Any:
        """As the operator, at a server."""
        password = self.user.read("shop/passwords/main/operator").strip()
        return self.ask(host, 6379, *words, username="operator", password=password)

    def setting(self, host: Container, name: str) -> str:
        return self.administer(host, "CONFIG GET", name)[name]

    def master(self, seen_by: Container | None = None) -> Container:
        address, _ = self.ask(seen_by or self.hosts[0], 26379, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER)
        return next(host for host in self.hosts if host.address == address.decode())

    def wait_replaced(self, old: Container) -> None:
        other = next(host for host in self.hosts if host is not old)
        wait_until(lambda: self.master(other) is not old, f"{old.machine} is replaced", seconds=SETTLE_S, pause=0.3)

    def wait_ok(self) -> None:
        def is_ok() -> bool:
            status = self.user.attempt("trio-sentinel status --profile ~/shop/profile.toml")
            check(status.returncode == 0, status.stdout)
            return True

        wait_until(is_ok, "status is ok", seconds=SETTLE_S, pause=2)

    def wait_setup(self) -> None:
        """Until the servers have the fence of the user's set-up, or none."""
        fence = {"available": "0", "durable": "1"}[self.user.setup]

        def has_it() -> bool:
            return all(self.setting(host, "min-replicas-to-write") == fence for host in self.hosts)

        wait_until(has_it, f"the set-up is {self.user.setup}", seconds=SETTLE_S, pause=1)

    def apply(self) -> str:
        return self.user.follow("Apply a change")

    def set_inventory(self, lines: str) -> None:
        """Replace the settings of the master, and run init. Without `lines`, that undoes all edits."""
        inventory = self.user.workstation.root / "root/shop.toml"
        head, table, _ = inventory.read_text().partition(f"[masters.{MASTER}]\n")
        setup = f'setup = "{self.user.setup}"\n' + "durable = 1\n" * (self.user.setup == "durable")
        inventory.write_text(f"{head}{table}{setup}{lines}".rstrip() + "\n")
        self.user.type("trio-sentinel init shop")

    def findings(self, host: Container) -> dict[str, str]:
        """What `doctor` objects to there, by code."""
        found = json.loads(host.run(f"{DOCTOR} --json").stdout)["findings"]
        return {one["code"]: one["text"] for one in found if one["level"] != "ok"}

    def infos(self, field: str) -> list[Any]:
        """A field of each server's INFO."""
        return [self.ask(host, 6379, "INFO")[field] for host in self.hosts]

    def identities(self) -> list[bytes]:
        return [self.ask(host, 26379, "SENTINEL", "MYID") for host in self.hosts]


def expect(holds: object, wrong: str) -> None:
    if not holds:
        raise Wrong(wrong)
