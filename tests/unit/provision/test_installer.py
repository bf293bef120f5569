"""The installer's decisions, on folders that ``init`` has written."""

from __future__ import annotations

from pathlib import Path

import pytest

from trio_sentinel.model.values import Address
from trio_sentinel.provision.deployment import Refused
from trio_sentinel.provision.install import installer, servers
from trio_sentinel.provision.install.installer import as_tried, read_folder, refuse_full_memory, refuse_mismatch
from trio_sentinel.provision.install.live import monitored
from trio_sentinel.provision.install.record import Installed
from trio_sentinel.provision.install.services import action_for
from trio_sentinel.provision.install.trial import SCRATCH, trial_conf
from trio_sentinel.provision.manifest import Manifest, Service
from trio_sentinel.provision.server_settings import Settings, lines_of

HOSTS = ("10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4")
FOLDER = Path("shop/hosts/10.0.0.1")
NAMES = "maxmemory appendonly repl-backlog-size client-output-buffer-limit save shutdown-on-sigterm"
SETTABLE = Settings(release="", values=dict.fromkeys(NAMES.split(), "0"))


def tried(program: str = "/bin/sh") -> list[Service]:
    """The services of the folder, after a trial."""
    return [as_tried(one, FOLDER, program, SETTABLE) if one.master else one for one in read_folder(FOLDER).services]


def configure(init, *lines: str) -> None:
    Path("shop.toml").write_text(f"hosts = {list(HOSTS)}\n[masters.shop]\nserver_config = {list(lines)}\n")
    assert init("shop")[0] == 0


def installed(plan: Manifest) -> Installed:
    return Installed(deployment=plan.deployment, host=plan.host, serial=plan.serial)


@pytest.mark.parametrize(
    ("words", "sentinel", "server", "haproxy"),
    [
        ((), None, None, None),
        (("--renew",), "reload", "reload", None),
        (("--rotate", "app"), "restart", "reload", None),
        (("--rotate", "replication"), "restart", "restart", None),
        (("--rotate", "ca"), "reload", "restart", "reload"),
        ((*HOSTS, "10.0.0.5"), "reload", "reload", "reload"),
        (HOSTS[:3], "restart", "restart", "reload"),
    ],
)
def test_a_service_is_restarted_only_for_what_it_cannot_reload(init, words, sentinel, server, haproxy) -> None:
    init("shop", *HOSTS)
    before = tried()
    init("shop", *words)
    pairs = zip(tried(), before, strict=True)
    assert [action_for(new, old, active=True) for new, old in pairs] == [sentinel, server, haproxy]


@pytest.mark.parametrize(
    ("before", "after", "action"),
    [
        ((), ("MaxMemory 1gb", "# a cache"), "reload"),
        (("maxmemory 1gb", "databases 4"), ("databases 4",), "reload"),
        (("maxmemory 1gb",), ("maxmemory 1gb", "databases 4"), "restart"),
        (("loadmodule /opt/a.so",), (), "restart"),
        ((), ("appendonly no",), "restart"),
    ],
)
def test_only_a_line_that_config_set_cannot_apply_restarts_a_server(init, before, after, action) -> None:
    configure(init, *before)
    old = tried()
    configure(init, *after)
    assert [action_for(*pair, active=True) for pair in zip(tried(), old, strict=True)] == [None, action, None]


def test_a_server_is_restarted_when_the_link_to_its_program_changes(init) -> None:
    configure(init)
    (link := Path("valkey-server").absolute()).symlink_to("9.0")
    old = tried(str(link))[1]
    link.unlink()
    link.symlink_to("9.1")
    assert action_for(tried(str(link))[1], old, active=True) == "restart"
    assert action_for(old, old, active=True, outdated=True) == "restart"


def test_a_trial_keeps_the_log_file_and_takes_nothing_from_the_running_server(init) -> None:
    configure(init, "logfile /var/log/a.log", "unixsocket /run/a.sock")
    conf = trial_conf((FOLDER / "servers/shop/server.conf").read_bytes(), read_folder(FOLDER), 5000)
    last = {name: " ".join(words) for name, *words in lines_of(conf)}
    names = ("logfile", "unixsocket", "tls-port", "dir")
    assert [last[name] for name in names] == ["/var/log/a.log", "/run/a.sock.trial", "5000", f"{SCRATCH}/data"]
    assert b"/etc/" not in conf


def test_a_limit_that_would_stop_writes_is_refused() -> None:
    info = {"used_memory": "200", "maxmemory": "0", "maxmemory_policy": "noeviction"}

    def settings(limit: int, policy: str = "noeviction") -> Settings:
        return Settings(release="", values={"maxmemory": str(limit), "maxmemory-policy": policy})

    for harmless in (settings(0), settings(300), settings(100, "allkeys-lru")):
        refuse_full_memory(harmless, info)
    refuse_full_memory(settings(100), info | {"maxmemory": "100"})  # it is full already
    with pytest.raises(Refused, match="would refuse writes"):
        refuse_full_memory(settings(100), info)


def test_a_folder_that_cannot_be_read_is_not_called_incomplete(init) -> None:
    init("shop", *HOSTS)
    (FOLDER / "haproxy.cfg").unlink()
    (FOLDER / "haproxy.cfg").mkdir()  # unlike a permission, this also stops root
    with pytest.raises(IsADirectoryError):
        read_folder(FOLDER)


def test_an_older_or_foreign_folder_is_refused(init) -> None:
    init("shop", *HOSTS)
    init("other", *HOSTS)
    old = read_folder(FOLDER)
    init("shop", "--renew")
    new = read_folder(FOLDER)
    refuse_mismatch(new, installed(old))
    with pytest.raises(Refused, match="older"):
        refuse_mismatch(old, installed(new))
    with pytest.raises(Refused, match="another deployment"):
        refuse_mismatch(read_folder(Path("other/hosts/10.0.0.1")), installed(old))


def test_a_folder_for_another_address_is_refused_with_both_addresses(init) -> None:
    init("shop", *HOSTS)
    with pytest.raises(Refused, match=r"installed as 10\.0\.0\.1, and this folder is for 10\.0\.0\.2"):
        refuse_mismatch(read_folder(FOLDER.with_name("10.0.0.2")), installed(read_folder(FOLDER)))


def test_an_edited_or_incomplete_folder_is_refused(init) -> None:
    init("shop", *HOSTS)
    (FOLDER / "haproxy.cfg").write_text("")
    with pytest.raises(Refused, match=r"haproxy\.cfg is not the file"):
        read_folder(FOLDER)
    (FOLDER / "haproxy.cfg").unlink()
    with pytest.raises(Refused, match="incomplete"):
        read_folder(FOLDER)


class Running:
    async def current_masters(self) -> dict[str, Address]:
        return {"shop": Address("10.0.0.3", 6379)}


async def test_a_new_sentinel_monitors_the_current_master_and_an_old_one_keeps_its_line(
    init, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    init("shop", *HOSTS)
    monkeypatch.setattr(installer, "SENTINEL_STATE", str(tmp_path))
    conf = (FOLDER / "sentinel.conf").read_text()
    assert monitored(await installer.with_known_masters(conf, Running())) == {"shop": ("10.0.0.3", 6379)}
    (tmp_path / "operator.conf").write_text('dir "/"\nsentinel monitor shop 10.0.0.2 6379 2\n')
    assert "sentinel monitor shop 10.0.0.2 6379 3\n" in await installer.with_known_masters(conf, Running())


def test_a_server_keeps_its_role_and_its_fence_but_no_old_password() -> None:
    kept = b"replicaof 127.0.0.2 0\nmin-replicas-to-write 1\nmin-replicas-max-lag 2\nrepl-ping-replica-period 1\n"
    kept += b'proc-title-template "{title} {listen-addr} unfenced=1,10,10"\n'
    merged = servers.merged_conf(b"masterauth new\n", b'masterauth "old"\n' + kept + b"maxmemory 5\n")
    assert merged == b"masterauth new\n" + kept


def test_a_setting_of_an_earlier_inventory_is_not_taken_for_a_fence() -> None:
    assert servers.merged_conf(b"min-replicas-to-write 1\n", b"min-replicas-to-write 2\n").endswith(b"write 1\n")


def test_the_record_of_an_import_survives_a_new_configuration() -> None:
    note = b' migration=3,finished,10.0.0.11:6379,0,abcd1234"\n'
    running = b'proc-title-template "earlier relay=9379' + note
    assert servers.merged_conf(b"", running) == b'proc-title-template "{title} {listen-addr} {server-mode}' + note
    assert servers.merged_conf(b"proc-title-template own\n", running).endswith(b'"own' + note)


@pytest.mark.parametrize(
    "sign",
    [{"db3": "keys=1"}, {"connected_clients": "2"}, {"connected_slaves": "1"}, {"role": "slave"}, {"loading": "1"}],
)
def test_a_packaged_server_that_is_in_use_is_not_stopped(sign: dict[str, str]) -> None:
    idle = {"role": "master", "loading": "0", "connected_clients": "1", "connected_slaves": "0"}
    assert servers.is_unused(idle) and not servers.is_unused(idle | sign)


def test_a_manifest_of_another_release_is_refused(init) -> None:
    init("shop", *HOSTS)
    installer.refuse_other_release(read_folder(FOLDER), "release")
    with pytest.raises(Refused, match="Copy it again"):
        installer.refuse_other_release(read_folder(FOLDER), "earlier")
