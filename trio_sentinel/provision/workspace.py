"""An inventory ``NAME.toml`` and its folder ``NAME``. Everything is checked before the first write."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime
from pathlib import Path
from typing import Final

import msgspec
from attrs import frozen

from trio_sentinel.files import exists, read_small
from trio_sentinel.model.values import is_ip
from trio_sentinel.provision import contents, flushing, relays, vault
from trio_sentinel.provision.atomic import write_file
from trio_sentinel.provision.deployment import Deployment, Refused, Setup
from trio_sentinel.provision.inventory import (
    MIN_HOSTS,
    Inventory,
    MasterEntry,
    check_name,
    confirmations_for,
    deployment_of,
    read_inventory,
    simple_inventory,
)
from trio_sentinel.provision.vault import Vault

VAULT: Final = "secrets.json"
SUFFIX: Final = ".toml"


@frozen(kw_only=True)
class Plan:
    """What one run of ``init`` would do."""

    inventory: Path
    folder: Path
    deployment: Deployment
    before: Vault | None
    """None in the first run."""
    vault: Vault
    new_inventory: bytes | None
    writes: Mapping[str, bytes]
    """The files that are new or differ, by their paths in the folder."""
    removals: Sequence[str]


def locate(argument: str) -> tuple[Path, Path]:
    """The inventory and the folder, of which `argument` names one. Raises Refused."""
    path = Path(argument).expanduser()
    if path.name in ("", "..") and argument:
        path = path.resolve()
    name = path.name.removesuffix(SUFFIX)
    if is_ip(name):
        raise Refused(f"Put the name first: trio-sentinel init NAME {name} ...")
    check_name("deployment", name)
    if not path.parent.is_dir():
        raise Refused(f"There is no folder {path.parent}. A name cannot contain '/'")
    return path.with_name(name + SUFFIX), path.with_name(name)


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    """Two concurrent runs would each generate their own secrets, so one waits for the other."""
    descriptor = os.open(folder.parent, os.O_RDONLY)
    try:
        with suppress(OSError):  # some network file systems have no locks
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def make_plan(
    argument: str,
    addresses: Sequence[str],
    now: datetime,
    *,
    rotate: Sequence[str] = (),
    retire: bool = False,
    renew: bool = False,
    setup: Setup | None = None,
) -> Plan:
    """Work out all files, and write none. Raises Refused and OSError."""
    inventory, folder = locate(argument)
    deployment, new_inventory = _deployment(inventory, folder.name, addresses, setup)
    before = _read_vault(folder)
    if before is None and (rotate or retire or renew):
        raise Refused(f"There are no secrets in {folder} yet. Run this in the directory where you first ran init")
    if before is not None:
        vault.refuse_moves(before, deployment)
    known = {} if before is None else before.masters
    deployment = flushing.settled(relays.settled(deployment, known), known)
    after = _read_vault(folder) or vault.new_vault(now)
    vault.update(after, deployment, now, rotate=rotate, retire=retire, renew=renew)
    files = contents.render(deployment, after)
    removals = [path for path in after.files if path not in files]
    after.files = sorted(files)
    # The vault comes first: all other files follow from it, so the next run completes an interrupted one.
    files = {VAULT: contents.as_json(after), **files}
    return Plan(
        inventory=inventory,
        folder=folder,
        deployment=deployment,
        before=before,
        vault=after,
        new_inventory=new_inventory,
        writes={path: content for path, content in files.items() if _content(folder / path) != content},
        removals=removals,
    )


def apply(plan: Plan) -> None:
    """Write the files, readable only by their owner. Raises OSError."""
    if plan.new_inventory is not None:
        write_file(plan.inventory, plan.new_inventory, mode=0o644)
    plan.folder.mkdir(exist_ok=True, mode=0o700)
    if plan.before is None:
        plan.folder.chmod(0o700)
    for path, content in plan.writes.items():
        for parent in reversed(Path(path).parents):
            (plan.folder / parent).mkdir(exist_ok=True, mode=0o700)
        write_file(plan.folder / path, content, mode=0o700 if path.endswith(".sh") else 0o600)
    for path in plan.removals:
        (plan.folder / path).unlink(missing_ok=True)
        with suppress(OSError):  # stops at the first folder that is not empty
            for parent in Path(path).parents[:-1]:
                (plan.folder / parent).rmdir()


def _content(path: Path) -> bytes | None:
    try:
        return read_small(path)
    except FileNotFoundError:
        return None


def _deployment(
    inventory: Path, name: str, addresses: Sequence[str], setup: Setup | None
) -> tuple[Deployment, bytes | None]:
    """With it, the new content of the inventory if `addresses` or `setup` change it."""
    content = _content(inventory)
    if content is None:
        return _create(inventory, name, addresses, setup)
    if 0 < len(addresses) < MIN_HOSTS:
        raise Refused(f"List all hosts, at least three, including those that are in {inventory} already")
    known = read_inventory(content, str(inventory))
    hosts = _with_defaults(name, addresses).hosts if addresses else known.hosts
    masters = known.masters
    differing = [one.name for one in masters if setup not in (None, one.setup)]  # the others keep their W
    has_hosts, has_setup = set(hosts) == set(known.hosts), not differing
    stated = masters[0].durable if masters[0].is_setup_chosen else None
    if content != simple_inventory(name, known.hosts, stated):  # rewriting it would lose the edits
        if has_hosts and has_setup:
            return known, None
        choose = f'Write setup = "{setup}" for {", ".join(differing)}, in place of any line with durable'
        if setup == "available" and any(one.relay == "enabled" for one in masters):
            choose += ' or relay = "enabled"'
        edit = choose if has_hosts else "Change the hosts there"
        raise Refused(
            f"{inventory} was edited, so init does not rewrite it. {edit}, and run:\ntrio-sentinel init {inventory}"
        )
    if setup is not None:
        stated = masters[0].durable if has_setup else confirmations_for(setup, len(hosts))
    wanted = simple_inventory(name, known.hosts if has_hosts else hosts, stated)
    return read_inventory(wanted, str(inventory)), None if wanted == content else wanted


def _create(inventory: Path, name: str, addresses: Sequence[str], setup: Setup | None) -> tuple[Deployment, bytes]:
    if not addresses:
        if (other := inventory.with_name(name)).is_file():
            raise Refused(f"{other} is not an inventory. Write one in TOML (docs/inventory.md), and name it NAME.toml")
        example = f"trio-sentinel init {name} 10.0.0.1 10.0.0.2 10.0.0.3"
        raise Refused(f"There is no inventory {inventory}. To create one, list the hosts:\n{example}")
    unchosen = _with_defaults(name, addresses)
    content = simple_inventory(name, unchosen.hosts, confirmations_for(setup, len(unchosen.hosts)))
    return read_inventory(content, str(inventory)) if setup else unchosen, content


def _with_defaults(name: str, addresses: Sequence[str]) -> Deployment:
    return deployment_of(Inventory(hosts=tuple(addresses), masters={name: MasterEntry()}))


def _read_vault(folder: Path) -> Vault | None:
    if os.path.lexists(folder) and not folder.is_dir():
        raise Refused(f"{folder} exists and is not a folder. Choose another name, or run init in another directory")
    content = _content(folder / VAULT)
    if content is None:
        if (folder / contents.HOSTS).is_dir() and exists(folder / contents.CA_CERTIFICATE):
            raise Refused(
                f"{folder / VAULT} is missing. Restore it from a backup: new secrets would not match those on the "
                "hosts. Without a backup, see 'Replacing lost secrets' in docs/rotation.md"
            )
        if exists(folder) and any(folder.iterdir()):
            raise Refused(
                f"The folder {folder} is in use: it has files that init did not write. "
                "Choose another name, or run init in another directory"
            )
        return None
    try:
        # A newer format need not fit `Vault`.
        if msgspec.json.decode(content, type=dict).get("format", vault.FORMAT) != vault.FORMAT:
            raise Refused(f"{folder / VAULT} was written by a newer version of trio-sentinel. Use that version")
        return msgspec.json.decode(content, type=Vault)
    except msgspec.DecodeError as error:
        raise Refused(f"{folder / VAULT} is damaged, or init did not write it: {error}") from None
