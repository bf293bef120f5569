"""Why this sentinel alone could not do its part: told when it begins and when it ends, and read from one place."""

from __future__ import annotations

from typing import Any

from tests.unit.model.given import MASTER, NAME, P1, R1, Given, given, replica_info
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model import views
from trio_sentinel.model.diagnosis.explain import outlook
from trio_sentinel.model.reasons.reason import Code, can_vote
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.servers.problems import problems_of
from trio_sentinel.model.settings import GlobalSettings
from trio_sentinel.model.values import Address, Channel, HostProblem, HostProblemKind, ServerLink
from trio_sentinel.wire.requests import setting_of

NO_DESCRIPTOR = HostProblem(HostProblemKind.DESCRIPTORS, "Too many open files")
NO_SCRIPT = HostProblem(HostProblemKind.SCRIPT, "/opt/notify.sh")


def test_a_sentinel_that_is_well_has_no_problem() -> None:
    kit = given()
    assert problems_of(kit.engine.state) == ()
    quorum = views.ckquorum(kit.engine.state, kit.master)
    assert (quorum.usable, quorum.problems) == (quorum.voters, ())


def test_a_disk_that_fails_again_and_again_is_told_once() -> None:
    kit = given()
    kit.saving = False
    heard = kit.vote_asked(P1, 3)
    heard.events += kit.wait(10_000).events
    assert heard.kinds.count(e.DiskFailed) == 1
    (problem,) = problems_of(kit.engine.state)
    assert (problem.code, can_vote([problem])) == (Code.DISK.value, False)
    assert "No space left on device" in problem.text
    kit.saving = True
    assert kit.wait(1100).kinds.count(e.DiskRecovered) == 1
    assert problems_of(kit.engine.state) == ()
    kit.saving = False
    assert kit.vote_asked(P1, 4).has(e.DiskFailed)


def test_a_sentinel_that_cannot_vote_does_not_count_itself() -> None:
    kit = given()
    kit.hear(i.ConfigSaveFailed(0, "Permission denied"))
    quorum = views.ckquorum(kit.engine.state, kit.master)
    assert quorum.usable == quorum.voters - 1
    assert [problem.code for problem in quorum.problems] == [Code.DISK.value]


def test_what_the_host_lacks_is_told_when_it_begins_and_when_it_ends() -> None:
    kit = given()
    assert kit.hear(i.HostChecked(())).events == []
    assert kit.hear(i.HostChecked((NO_DESCRIPTOR,))).events == [e.HostProblemFound(problem=NO_DESCRIPTOR)]
    assert kit.hear(i.HostChecked((NO_DESCRIPTOR,))).events == []
    assert kit.hear(i.HostChecked((NO_SCRIPT,))).events == [
        e.HostProblemOver(problem=NO_DESCRIPTOR),
        e.HostProblemFound(problem=NO_SCRIPT),
    ]
    assert kit.hear(i.HostChecked(())).events == [e.HostProblemOver(problem=NO_SCRIPT)]


def test_a_missing_script_is_a_problem_of_the_masters_that_use_it() -> None:
    kit = given()
    kit.hear(i.HostChecked((NO_SCRIPT,)))
    assert [problem.code for problem in problems_of(kit.engine.state)] == [Code.SCRIPT.value]
    assert problems_of(kit.engine.state, kit.master) == ()
    kit.ask(lambda n: i.SetAsked(n, NAME, (setting_of("notification_script", NO_SCRIPT.detail),)))
    (problem,) = problems_of(kit.engine.state, kit.master)
    assert can_vote([problem])


def test_a_master_that_refuses_our_password_is_a_problem_until_it_accepts_it() -> None:
    kit = given()
    kit.hear(i.AccessDenied(kit.master.link(), "WRONGPASS invalid username-password pair or user is disabled."))
    (problem,) = problems_of(kit.engine.state, None, kit.engine.observations)
    assert (problem.code, can_vote([problem])) == (Code.WRONG_PASSWORD.value, True)
    error = "WRONGPASS invalid username-password pair or user is disabled."
    assert problem.text == Note.MAY_BE_REPLACED.text.format(master=NAME, error=error)
    assert views.ckquorum(kit.engine.state, kit.master, kit.engine.observations).problems == (problem,)
    kit.hear(i.PingAnswered(kit.master.link(), "PONG"))
    assert problems_of(kit.engine.state, None, kit.engine.observations) == ()


def test_who_was_never_logged_in_is_not_told_to_start_what_it_cannot_see() -> None:
    kit = given(peers=0, replicas=0)
    kit.engine.observations.servers[NAME, MASTER].info_at_ms = None
    kit.hear(i.AccessDenied(kit.master.link(), "WRONGPASS invalid username-password pair"))
    (reason,) = outlook(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms).reasons
    assert reason.code == Code.WRONG_PASSWORD.value
    assert "auth-pass" in reason.hint


def test_a_master_that_loads_its_data_is_the_cause_and_not_the_links_to_it() -> None:
    kit = given()
    kit.hear(i.PingAnswered(kit.master.link(), "LOADING Redis is loading the dataset in memory"))
    kit.info(R1, replica_info(master_link_up=False, master_link_down_ms=9000))
    seen = outlook(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)
    assert [problem.code for problem in seen.problems] == [Code.LOADING.value]
    assert not seen.replicas[R1].problems


def test_a_certificate_that_is_refused_is_named() -> None:
    kit = given()
    kit.lose(R1)
    kit.wait(10_000)
    kit.hear(i.LinkLost(ServerLink(NAME, R1), Channel.COMMAND, "TLS: certificate has expired"))
    (reason,) = outlook(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms).replicas[R1].refused
    assert reason.text.endswith("TLS: certificate has expired")
    assert "doctor" in reason.hint


def test_a_name_without_an_address_is_named_while_the_old_one_is_used() -> None:
    kit = given(address=Address("redis-1.example", 6379), globals_=GlobalSettings(resolve_hostnames=True))
    kit.hear(i.NameResolved("redis-1.example", "10.0.0.1"))
    kit.hear(i.NameResolved("redis-1.example", None))
    (problem,) = outlook(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms).problems
    assert problem.text.startswith("DNS lookup now fails for redis-1.example")
    kit.hear(i.NameResolved("redis-1.example", "10.0.0.1"))
    assert not outlook(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms).problems


def test_a_password_that_was_changed_is_noticed_while_old_connections_live() -> None:
    kit = given()
    link, refused = kit.master.link(), "WRONGPASS invalid username-password pair or user is disabled."

    def told() -> list[str]:
        seen = outlook(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)
        return [problem.text for problem in seen.problems if problem.code == Code.WRONG_PASSWORD.value]

    tried = [effect.link for effect in kit.wait(60_000).effects if isinstance(effect, fx.TryLogin)]
    assert 1 <= tried.count(link) <= 2
    kit.hear(i.LoginTried(link, refused))
    assert told() == [
        f"The master would refuse a new login from this sentinel, whose existing connection still works: {refused[:-1]}"
    ]
    kit.wait(5000)
    assert told(), "the answers over the old connection say nothing of the next one"
    assert not kit.master.s_down
    kit.hear(i.LoginTried(link, ""))
    assert told() == []


def test_the_quorum_is_blamed_only_where_it_is_too_high() -> None:
    def advice(kit: Given) -> str:
        seen = outlook(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)
        return next(problem.hint for problem in seen.problems if problem.code == Code.NO_SPARE_SENTINEL.value)

    assert advice(given(quorum=3)) == "Lower the quorum on all sentinels: SENTINEL SET mymaster quorum 2"
    kit = given(quorum=2)
    kit.saving = False
    kit.vote_asked(P1, 3)
    assert advice(kit) == "Repair the sentinel that cannot vote"


def test_an_old_master_that_nobody_can_log_in_to_may_still_take_writes() -> None:
    kit = given()
    refused = "NOAUTH Authentication required."
    kit.servers[MASTER].pong, kit.servers[MASTER].info = refused, None
    kit.hear(i.AccessDenied(kit.master.link(), refused))
    kit.hello(P1, master=R1, config_epoch=1)
    kit.wait(5000)
    assert kit.master.address == R1
    seen = outlook(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)
    assert any("it may still accept writes" in problem.text for problem in seen.problems), seen.problems


def test_the_problems_of_one_master_are_looked_up_and_not_searched() -> None:
    """Where the directory of the scripts is gone, each of a thousand masters may miss another one. SENTINEL MASTERS
    took five seconds then, which is long enough for TILT."""
    kit = given()

    class Counted(dict[Any, Any]):
        def values(self) -> Any:
            raise AssertionError("every problem is looked at")

    kit.hear(i.HostChecked((NO_DESCRIPTOR, NO_SCRIPT)))
    kit.engine.state.host_problems = Counted(kit.engine.state.host_problems)
    assert [problem.code for problem in problems_of(kit.engine.state, kit.master)] == [Code.DESCRIPTORS.value]


def test_a_server_that_refuses_the_login_is_disconnected_until_it_answers() -> None:
    """As stock shows it, although the connections are open."""
    kit = given(replicas=1)

    def flags() -> tuple[str, ...]:
        return views.view_of_master(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms).flags

    link = kit.master.link()
    kit.hear(i.AccessDenied(link, "NOPERM this user has no permissions to run the 'info' command"))
    assert flags() == ("master",)
    kit.hear(i.AccessDenied(link, "WRONGPASS invalid username-password pair"))
    assert flags() == ("master", "disconnected")
    kit.hear(i.PingAnswered(link, "NOAUTH Authentication required."))
    assert flags() == ("master", "disconnected")
    kit.hear(i.PingAnswered(link, "PONG"))
    assert flags() == ("master",)


def test_tilt_is_a_problem_while_it_lasts() -> None:
    kit = given()
    kit.stall(5000)
    assert [problem.code for problem in problems_of(kit.engine.state)] == [Code.TILT.value]
    kit.wait(31_000)
    assert problems_of(kit.engine.state) == ()
