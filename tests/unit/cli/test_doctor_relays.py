"""What ``doctor`` reads from a master's clients and from the kernel."""

import pytest

from trio_sentinel.cli.doctor.direct_writers import writers_in
from trio_sentinel.cli.doctor.relays import _about_local_ports
from trio_sentinel.model.values import Address


def client(host, command, user="app", name=""):
    return f"id=1 addr={host}:5000 laddr=10.0.0.1:6379 name={name} cmd={command} user={user}\n"


def test_only_applications_that_write_without_the_relay_and_without_wait_are_named():
    harmless = [client("10.0.0.1", "set"), client("10.0.0.2", "eval", "sentinel"), client("10.0.0.3", "hgetall")]
    harmless += [client("10.0.0.4", "exec", "default", "sentinel-1a-cmd"), client("10.0.0.5", "client|setname")]
    harmless += [client("10.0.0.6", "set"), client("10.0.0.6", "wait")]
    assert writers_in([*harmless, client("10.0.0.9", "brpop")], "sentinel") == ["10.0.0.9"]


@pytest.mark.parametrize(("reuse", "sockets", "codes"), [(2, 30, ["relay-ports"]), (1, 30, []), (2, 20, [])])
def test_sockets_in_time_wait_are_reported_before_the_ports_run_out(tmp_path, reuse, sockets, codes):
    files = {"sys/net/ipv4/tcp_tw_reuse": f"{reuse}\n", "sys/net/ipv4/ip_local_port_range": "1000\t1099\n"}
    files["net/tcp"] = "   0: 0100000A:03E8 0100000A:18EB 06 00000000:00000000\n" * sockets
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert [one.code for one in _about_local_ports(Address("127.0.0.1", 6379), tmp_path)] == codes
