"""The same switchover is requested at a second sentinel while the first one leads it."""

from tests.sim.test_durable import cut, happened
from trio_sentinel.model.events import FailoverStarted
from trio_sentinel.model.inputs import SwitchoverAsked
from trio_sentinel.model.values import Origin
from trio_sentinel.sim import Deployment


def test_one_election_answers_both_requests() -> None:
    made, answers = Deployment(down_after=10, failover_timeout=60), []
    old, new, _ = made.servers
    made.start_writing()
    cut(made, old.host, new.host)
    for name in ("s1", "s2"):
        made.advance(0.3)
        made._sentinel(name).ask(lambda n: SwitchoverAsked(n, made.name, new, 20_000, Origin()), answers.append)
    made.cluster.cut.clear()
    made.advance_until(lambda: len(answers) == 2)
    assert [one.error for one in answers] == [None, None]
    assert len(happened(made, FailoverStarted)) == 1
