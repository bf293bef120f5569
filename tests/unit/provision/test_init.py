"""``trio-sentinel init`` on the workstation. ``make lab ARGS=systemd`` installs what it writes."""

from __future__ import annotations

import hashlib
import io
import re
import ssl
import stat
import subprocess
import sys
import zipfile
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from trio_sentinel.cli import main
from trio_sentinel.client.profile import load_profile
from trio_sentinel.provision import release, workspace
from trio_sentinel.provision.install.installer import ipv4_only
from trio_sentinel.wire.conf.extras import load_extras

HOSTS = ("10.0.0.1", "10.0.0.2", "10.0.0.3")
THREE = 'hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]\n'
EXAMPLE = (Path(__file__).parents[3] / "docs/inventory.md").read_text().partition("```toml\n")[2].partition("```")[0]


def files(folder: str = ".") -> dict[str, bytes]:
    return {str(path.relative_to(folder)): path.read_bytes() for path in Path(folder).rglob("*") if path.is_file()}


def host_files(host: str = "10.0.0.1") -> dict[str, str]:
    return {name: content.decode() for name, content in files(f"shop/hosts/{host}").items()}


def changed(before: dict[str, bytes]) -> set[str]:
    return {Path(name).name for name, content in files().items() if before.get(name, content) != content}


def accepts(acl: str, user: str, password: str) -> bool:
    line = re.search(rf"(?m)^user {user} .*", acl)[0]
    return f"#{hashlib.sha256(password.encode()).hexdigest()}" in line.split()


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (("shop", *HOSTS[:2]), "At least three hosts"),
        (("shop", *(f"10.0.0.{n}" for n in range(1, 102))), "At most 100 hosts are allowed, not 101"),
        (("shop", *HOSTS, "10.0.0.1"), "10.0.0.1 is listed more than once"),
        (("shop", "fd00::1", "[FD00:0::1]", "fd00::2"), "fd00::1 is listed more than once"),
        (("shop", "a.example", "A.example.", "b.example"), "a.example is listed more than once"),
        (("shop", *HOSTS, "::ffff:10.0.0.1"), "10.0.0.1 is listed more than once"),
        (("shop", *HOSTS[:2], "127.0.0.1"), "loopback"),
        (("shop", *HOSTS[:2], "10.0.0.3:6379"), "has a port"),
        *((("shop", *HOSTS[:2], host), "not the IP address") for host in ("10.0.0.256", "0.0.0.0", "a;b", "root@c")),
        *(((name, *HOSTS), "cannot be the name") for name in ("my shop", "a%i", 'a"', "a\nb", "a$b", "#a", "ü", "")),
        (("a/b", *HOSTS), "There is no folder a"),
        (("10.0.0.4", *HOSTS), "Put the name first"),
        (("shop",), "There is no inventory shop.toml"),
        (("shop", *HOSTS, "--rotate", "app"), "no secrets"),
    ],
)
def test_bad_arguments_write_nothing(init, words: tuple[str, ...], message: str) -> None:
    status, output = init(*words)
    assert (status, list(Path().iterdir())) == (1, [])
    assert message in output


@pytest.mark.parametrize(
    ("inventory", "message"),
    [
        (THREE, "at least one table [masters.NAME]"),
        (THREE + "[masters.a]\nprot = 1", "unknown key 'masters.a.prot'"),
        (THREE + "[masters.a]\nmaxmemory = '1gb'", 'users. Write settings of the servers as: server_config = ["'),
        (THREE + "[masters.a.server_config]\nmaxmemory = '1gb'", "[brackets]. Write settings of the servers as"),
        (THREE + "[masters.a]\nserver_config = 'maxmemory 1gb'", "[brackets]. Write settings of the servers as"),
        (THREE + "[masters.a]\n[notify]\nwebhook = 'example.com/x'", "notify.webhook must begin with http://"),
        (THREE + "[masters.a]\n[notify]\nurls = ['json://a', 'oncall@example.com']", "notify.urls[1] must begin"),
        (THREE + "[masters.a]\nport = '1'", "'masters.a.port' must be an integer"),
        (THREE + "[masters.a]\n[masters.b]\nport = 80", "'masters.b.port' must be >= 1024: 80"),
        ("[masters.a]\n" + THREE, "Move 'hosts' above the first [table] line"),
        ("hosts = [1]", "'hosts[0]' must be a string in quotes or a table"),
        ("#\r\nhosts = [\u201ca\u201d]", "column 10). That character is a left double quotation mark"),
        ("hosts =\u00a0[]", "That character is a no-break space"),
        ("[redis]\n10.0.0.1\n", "line 2, column 9). Write lines like: hosts = ["),
        (THREE + "[masters.a]\n[masters.b]", "masters.a.port and masters.b.port are both 6379"),
        (THREE + "[masters.a]\nport = 7080", "http_port and masters.a.write_port"),
        (THREE + "[masters.'a b']", "cannot be the name"),
        (THREE + "[masters.a]\ngroup = 'eu'", "one of the hosts' groups: main"),
        (THREE + "[masters.a]\nservers = ['10.0.0.1', '10.0.0.9']", "10.0.0.9, which is not one of the hosts"),
        (THREE + "[masters.a]\nservers = ['10.0.0.1', '10.0.0.2']", 'set masters.a.setup = "available"'),
        (THREE + "[masters.a]\nsetup = 'available'\ndurable = 1", "contradicts durable = 1"),
        (THREE + "[masters.a]\nsetup = 'Available'", "Use one of these values: available, durable"),
        (THREE + "setup = 'available'\n[masters.a]", "Move 'setup' into the table [masters.NAME]"),
        (THREE + "[masters.a]\nsetup = 'durable'\ndurable = 0", "contradicts durable = 0"),
        (THREE + "[masters.a]\nserver_config = ['RequirePass x']", "init manages"),
        (THREE + '[masters.a]\nserver_config = ["save 1 1\\nport 1"]', "must be one line"),
        (THREE + "[masters.a]\nusers = {sentinel = '+@all'}", "reserved"),
        (THREE + "[masters.a]\nusers = {b = '+@all nopass'}", "init sets the password"),
        (THREE + "exclude_zones = ['b']\n[masters.a]", "no host is in that zone"),
    ],
)
def test_a_bad_inventory_writes_nothing(init, inventory: str, message: str) -> None:
    Path("shop.toml").write_text(inventory)
    status, output = init("shop.toml")
    assert (status, list(Path().iterdir())) == (1, [Path("shop.toml")])
    assert output.startswith("shop.toml: ") and message in output


@pytest.mark.parametrize("existing", ["shop/notes.txt", "shop/secrets.json", "shop", "shop.toml"])
def test_files_of_others_are_left_alone(init, existing: str) -> None:
    Path(existing).parent.mkdir(exist_ok=True)
    Path(existing).write_text("{}")
    assert init("shop", *HOSTS)[0] == 1
    assert files() == {existing: b"{}"}


@pytest.mark.parametrize(
    ("inventory", "message"),
    [
        (THREE.replace("10.0.0", "10.0.1") + "[masters.shop]", "in use by a deployment on other hosts"),
        (THREE + "[masters.shop]\nport = 6380", "Keep that port"),
        (THREE + "sentinel_port = 5000\n[masters.shop]", "on port 26379"),
        (THREE + "[masters.store]", "cannot be renamed"),
    ],
)
def test_a_change_that_would_leave_the_data_behind_is_refused(init, inventory: str, message: str) -> None:
    init("shop", *HOSTS)
    Path("shop.toml").write_text(inventory)
    before = files()
    status, output = init("shop")
    assert (status, files()) == (1, before) and message in output


def test_secrets_of_a_newer_version_are_not_called_damaged(init) -> None:
    init("shop", *HOSTS)
    Path("shop/secrets.json").write_text('{"format": 2, "authority": []}')
    assert "written by a newer version" in init("shop")[1]


def test_the_wheel_has_the_licence() -> None:
    with zipfile.ZipFile(io.BytesIO(release.pack()[1][release.WHEEL])) as wheel:
        assert wheel.read(f"{release.DIST_INFO}/licenses/LICENSE") == (release.PACKAGE.parent / "LICENSE").read_bytes()


def test_check_refuses_a_url_without_a_scheme_but_the_sentinel_can_start(tmp_path: Path, capsys) -> None:
    (tmp_path / "sentinel.conf").write_text("")
    (tmp_path / "sentinel.toml").write_text(text := "[notify]\nwebhook = 'example.com/hunter2'")
    assert main(["check", str(tmp_path / "sentinel.conf")]) == 1
    output = "".join(capsys.readouterr())
    assert "notify.webhook must begin" in output and "hunter2" not in output
    assert load_extras(text.encode(), path="").notify is not None


def test_secrets_are_private_and_the_key_of_the_ca_stays_on_the_workstation(init) -> None:
    _, output = init("shop", *HOSTS)
    assert not [path for path in (Path("shop"), *Path("shop").rglob("*")) if stat.S_IMODE(path.stat().st_mode) & 0o77]
    vault = workspace.make_plan("shop", (), datetime.now(UTC)).vault
    on_hosts = b"".join(files("shop/hosts").values()).decode()
    assert vault.authority.current.key.splitlines()[1] not in on_hosts
    assert vault.secrets["shop/app"].current not in on_hosts
    assert not [one for one in vault.secrets.values() if one.spare in on_hosts or one.current in output]


def test_a_second_run_changes_nothing_and_repairs_what_is_missing(init) -> None:
    init("shop", *HOSTS)
    before = files()
    assert "Nothing has changed" in init("shop", *HOSTS)[1]
    Path("shop/hosts/10.0.0.2/tls/host.key").unlink()
    assert init("shop.toml")[0] == 0 and files() == before


def test_replicas_wait_only_a_second_for_a_full_sync(init) -> None:
    init("shop", *HOSTS)
    assert any("\nrepl-diskless-sync-delay 1\n" in text for text in host_files().values())


def test_a_plan_writes_nothing(init) -> None:
    assert init("shop", *HOSTS, "--plan")[0] == 0 and not list(Path().iterdir())
    init("shop", *HOSTS)
    before = files()
    assert "hosts/10.0.0.4/ new" in init("shop", *HOSTS, "10.0.0.4", "--plan")[1]
    assert files() == before


def test_hosts_come_and_go_and_the_secrets_stay(init) -> None:
    init("shop", *HOSTS)
    before = files()
    init("shop", *HOSTS, "10.0.0.4")
    assert not changed(before) & {"app", "operator", "ca.crt", "peers.secret", "users.acl", "server.conf"}
    assert "sentinel monitor shop 10.0.0.1 6379 3\n" in host_files()["sentinel.conf"]
    assert re.search(r"install.sh --stop.*scp.*forget shop 10.0.0.4:6379.*10.0.0.4:26379", init("shop", *HOSTS)[1])
    assert files().keys() == before.keys() and not Path("shop/hosts/10.0.0.4").exists()


def test_an_inventory_in_another_format_is_not_reported_as_missing(init) -> None:
    Path("hosts.yaml").write_text("all:")
    status, output = init("hosts.yaml")
    assert status == 1 and "hosts.yaml is not an inventory" in output


def test_addresses_do_not_overwrite_an_edited_inventory(init) -> None:
    Path("shop.toml").write_text(text := THREE + "[masters.shop]\ndurable = 0\n")
    assert [init("shop", *HOSTS)[0], init("shop", *HOSTS, "10.0.0.4")[0]] == [0, 1]
    assert Path("shop.toml").read_text() == text


def test_the_documented_inventory_gives_each_host_its_own_part(init) -> None:
    Path("shop.toml").write_text("\ufeff" + EXAMPLE.replace("\n", "\r\n"))
    assert init("shop.toml")[0] == 0
    eu, us = host_files(), host_files("us1.example.com")
    assert [Path(name).parent.name for name in (*eu, *us) if name.endswith(".acl")] == ["orders", "sessions"]
    extras = load_extras(eu["sentinel.toml"].encode(), path="")
    assert (extras.durable, extras.zones.hosts["10.0.0.2"]) == ({"orders": 1, "cache": 0}, "b")
    assert eu["peers.secret"] != us["peers.secret"] and "resolve-hostnames yes" in us["sentinel.conf"]
    assert [group.masters for group in load_profile("shop/profile.toml").groups] == [("orders", "cache"), ("sessions",)]
    password = Path("shop/passwords/cache/app").read_text().strip()
    assert accepts(eu["sentinel.conf"], "app", password)
    assert not accepts(eu["servers/orders/users.acl"], "app", password)


@pytest.mark.parametrize(
    ("inventory", "http", "proxy"),
    [
        (THREE, "10.0.0.1:8080", ":7379"),
        (THREE + 'certificate_names = ["fd00::9"]', "10.0.0.1:8080", "[::]:7379"),
        ('hosts = ["a", "b", "c"]', "[::]:8080", "[::]:7379"),
    ],
)
def test_ports_are_open_in_each_ip_family_that_may_be_used(init, inventory: str, http: str, proxy: str) -> None:
    Path("shop.toml").write_text(f"{inventory}\n[masters.shop]")
    init("shop")
    first = host_files(min(Path("shop/hosts").iterdir()).name)
    assert f'listen = "{http}"' in first["sentinel.toml"] and f"bind {proxy}\n" in first["haproxy.cfg"]
    assert "bind :7379\n" in ipv4_only(first["haproxy.cfg"])
    assert "resolvers" not in first["haproxy.cfg"], "they ignore /etc/hosts and search domains"


def test_hosts_one_step_apart_in_a_rotation_accept_each_other(init) -> None:
    stages = []
    for words in (HOSTS, ("--rotate", "replication", "--rotate", "peers"), ("--retire",)):
        assert init("shop", *words)[0] == 0
        stages.append(host_files())
    used = [re.search(r"masterauth (\w+)", stage["servers/shop/server.conf"])[1] for stage in stages]
    for name in ("servers/shop/users.acl", "sentinel.conf"):
        accepted = [[accepts(stage[name], "replication", password) for password in used] for stage in stages]
        assert accepted == [[True, True, True], [True, True, True], [False, True, True]]
    first, both, last = (set(stage["peers.secret"].split()) for stage in stages)
    assert first | last == both and first != last


def test_a_rotation_must_be_finished_before_the_next(init) -> None:
    init("shop", *HOSTS)
    steps = (("--retire",), ("--rotate", "nobody"), ("--rotate", "app"), ("--rotate", "shop/app"), ("--retire",))
    assert [init("shop", *words)[0] for words in steps] == [1, 1, 0, 1, 0]


def verifies(client: dict[str, str], server: dict[str, str], name: str = "10.0.0.2") -> bool:
    """A handshake with the checks that Python makes by default."""
    Path("pair.pem").write_text(server["tls/host.crt"] + server["tls/host.key"])
    serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    serving.load_cert_chain("pair.pem")
    checking = ssl.create_default_context(cadata=client["tls/ca.crt"])
    checking.verify_flags |= ssl.VERIFY_X509_STRICT
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    sides = (checking.wrap_bio(down, up, server_hostname=name), serving.wrap_bio(up, down, server_side=True))
    try:
        for side in sides * 3:
            with suppress(ssl.SSLWantReadError):
                side.do_handshake()
    except ssl.SSLCertVerificationError:
        return False
    return True


def test_a_certificate_is_valid_behind_every_proxy_of_its_group(init) -> None:
    Path("shop.toml").write_text(EXAMPLE)
    init("shop")
    names = ("10.0.0.1", "10.0.0.3", "redis.example.com", "us1.example.com")
    assert [verifies(host_files(), host_files(), name) for name in names] == [True, True, True, False]


def test_hosts_one_step_apart_in_a_change_of_the_ca_trust_each_other(init) -> None:
    stages = []
    for words in (HOSTS, ("--rotate", "ca"), ("--retire",)):
        init("shop", *words)
        stages.append(host_files())
    trust = [[verifies(client, server) for server in stages] for client in stages]
    assert trust == [[True, True, False], [True, True, True], [False, True, True]]


def test_certificates_are_renewed_when_due_or_on_request(init) -> None:
    init("shop", *HOSTS)
    due = [
        bool(workspace.make_plan("shop", (), datetime.now(UTC) + timedelta(days)).writes) for days in (400, 500, 800)
    ]
    assert due == [False, True, True]
    before = files()
    init("shop", "--renew")
    assert changed(before) == {"host.crt", "host.key", "manifest.json", "secrets.json"}


@pytest.mark.slow
def test_the_wheel_is_reproducible_and_has_the_installer(tmp_path: Path) -> None:
    name, packed = release.pack()
    assert (name, packed) == release.pack() and name.encode() in packed["install.sh"]
    (wheel := tmp_path / release.WHEEL).write_bytes(packed[release.WHEEL])
    script = "import trio_sentinel.provision.install as it; print(it.__file__)"
    found = subprocess.check_output([sys.executable, "-c", script], env={"PYTHONPATH": str(wheel)}, cwd=tmp_path)
    assert found.startswith(bytes(wheel))
