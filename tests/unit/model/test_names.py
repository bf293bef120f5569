"""A host name is a way to find a server, never its identity."""

from __future__ import annotations

from tests.unit.model.given import MASTER, NAME, Given, Server, given, master_info, replica_info
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.settings import GlobalSettings
from trio_sentinel.model.values import Address, Channel, InfoReading, ServerLink

NAMED = Address("redis", 6379)
A, B, C = "10.0.0.1", "10.0.0.2", "10.0.0.3"
OURS, OTHERS = "1" * 40, "2" * 40
MASTER_INFO = master_info(run_id="a" * 40, replid=OURS, keys=5)
REPLICA_INFO = replica_info(MASTER, run_id="b" * 40, replid=OURS, keys=5)


class Places(dict[Address, Server]):
    """The servers by their numeric addresses. A name leads to the one at the address that it means now."""

    def __init__(self, kit: Given) -> None:
        super().__init__()
        self.kit = kit
        self.at: dict[str, Server] = {}

    def __getitem__(self, address: Address) -> Server:
        return self.at.get(self.kit.engine.state.ip(address.host), Server(reachable=False))

    def setdefault(self, address: Address, default: Server | None = None) -> Server:
        return self[address]


def watched() -> Given:
    """The master is known as `redis`, and nobody has answered there yet."""
    kit = given(address=NAMED, globals_=GlobalSettings(resolve_hostnames=True), settled=False, replicas=0, peers=0)
    kit.lose(NAMED)
    observed = kit.engine.observations.servers[NAME, NAMED]
    observed.accepted_ip, observed.refusals = None, 0
    kit.servers = Places(kit)
    return kit


def live(kit: Given, length_ms: int = 3000, **servers: InfoReading) -> None:
    """Let time pass while these servers answer, each at its own address: a, b or c."""
    places = {"a": A, "b": B, "c": C}
    assert isinstance(kit.servers, Places)
    kit.servers.at = {places[letter]: Server(info=info) for letter, info in servers.items()}
    kit.wait(length_ms)


def lose(kit: Given) -> None:
    """The master dies."""
    kit.servers = Places(kit)
    kit.lose(NAMED)


def answer(kit: Given, *addresses: str) -> None:
    kit.hear(i.NameResolved(NAMED.host, addresses[0], addresses[1:]))


def test_no_answer_overrules_a_master_that_works() -> None:
    kit = watched()
    answer(kit, A)
    live(kit, a=MASTER_INFO)
    for ip in (B, C, A, B):
        heard = kit.hear(i.NameResolved(NAMED.host, ip))
        assert not heard.has(fx.CloseLink)
        assert kit.engine.state.ip(NAMED.host) == A


def test_where_the_first_address_of_a_name_is_dead_the_next_one_is_tried() -> None:
    kit = watched()
    answer(kit, "fd00::1", A)
    live(kit, a=MASTER_INFO)
    assert kit.engine.observations.servers[NAME, NAMED].command.open
    assert kit.engine.state.ip(NAMED.host) == A


def test_a_name_that_means_all_servers_is_followed_to_the_one_that_is_the_master() -> None:
    kit = watched()
    answer(kit, B, C, A)
    live(kit, a=MASTER_INFO, b=REPLICA_INFO, c=REPLICA_INFO)
    assert kit.engine.state.ip(NAMED.host) == A
    assert not kit.engine.observations.servers[NAME, NAMED].foreign_reason


def test_a_dead_master_is_down_on_time_although_its_name_leads_to_replicas_that_answer() -> None:
    kit = watched()
    answer(kit, A, B, C)
    live(kit, a=MASTER_INFO, b=REPLICA_INFO, c=REPLICA_INFO)
    died_at_ms, log_before = kit.now_ms, len(kit.log)
    lose(kit)
    live(kit, 10_000, b=REPLICA_INFO, c=REPLICA_INFO)
    down = [event for event in kit.log[log_before:] if isinstance(event, e.WentDown)]
    assert down
    assert down[0].at_ms - died_at_ms < 5100
    assert not any(isinstance(event, e.CameBack) for event in kit.log[log_before:])


def test_a_master_that_moved_is_found_under_its_name() -> None:
    kit = watched()
    answer(kit, A)
    live(kit, a=MASTER_INFO)
    lose(kit)
    answer(kit, B)
    live(kit, b=MASTER_INFO)
    assert kit.engine.state.ip(NAMED.host) == B
    assert kit.engine.observations.servers[NAME, NAMED].dns_changed_at_ms is None
    assert not kit.master.s_down


def test_a_master_that_restarts_detached_at_another_address_is_found_under_its_name() -> None:
    """As a pod does in durable mode. It would never be a master before an election has compared it with the others."""
    kit = watched()
    answer(kit, A)
    live(kit, a=MASTER_INFO)
    lose(kit)
    answer(kit, B)
    live(kit, b=replica_info(detach_address.mark(0), run_id="c" * 40, master_link_up=False, keys=0, uptime_ms=1000))
    assert kit.master.run_id == "c" * 40
    assert kit.engine.observations.servers[NAME, NAMED].dns_changed_at_ms is None


def test_server_of_others_under_the_name_of_the_master_is_not_taken_for_it() -> None:
    kit = watched()
    answer(kit, A)
    live(kit, a=MASTER_INFO)
    kit.wait(11_000)
    lose(kit)
    answer(kit, B)
    live(kit, 10_000, b=master_info(run_id="c" * 40, replid=OTHERS, keys=1, uptime_ms=3_600_000))
    assert kit.master.s_down


def test_links_are_closed_on_both_channels_when_a_name_has_led_to_a_replica() -> None:
    kit = watched()
    answer(kit, B, A)
    kit.servers = Places(kit)
    kit.servers.at = {B: Server(info=REPLICA_INFO)}
    heard = kit.wait(2000)
    assert (
        fx.CloseLink(ServerLink(NAME, NAMED), None, "its hostname resolved to a server that is not a master")
        in heard.effects
    )
    assert heard.all(fx.OpenLink)[-1].channel in Channel


def test_a_name_is_looked_up_again_while_an_attempt_hangs() -> None:
    kit = watched()
    live(kit, a=MASTER_INFO)
    kit.muted.add(fx.OpenLink)
    kit.hear(*(i.LinkLost(ServerLink(NAME, NAMED), channel, "reset") for channel in Channel))
    heard = kit.wait(5500)
    assert (len(heard.all(fx.OpenLink)), len(heard.all(fx.ResolveName))) in ((0, 5), (1, 6))
