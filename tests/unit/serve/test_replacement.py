"""When the relay gives up a master whose barriers are late."""

import pytest

from trio_sentinel.serve.relay.replacement import ISOLATED, REPLACED, Contact, Quorum


def silent(seconds, name=None):
    return Contact(name, silent_s=seconds, host_silent_s=seconds)


HERE, BUSY = silent(0, "here"), Contact(silent_s=5, host_silent_s=0)
SWITCHED = [Contact(name, names_another=True) for name in "ab"]


@pytest.mark.parametrize(
    ("quorum", "contacts", "verdict"),
    [
        pytest.param(Quorum(3, 5), [HERE, silent(0), silent(99)], "", id="one dead sentinel"),
        pytest.param(Quorum(4, 5), [HERE, silent(0), silent(99), silent(99)], "", id="half cannot elect"),
        pytest.param(Quorum(3, 5), [HERE, silent(5.5), silent(5.5)], "", id="a short partition"),
        pytest.param(Quorum(3, 5), [HERE, silent(6), silent(6)], ISOLATED, id="a partition"),
        pytest.param(Quorum(3, 30), [HERE, silent(20), silent(20)], "", id="patient sentinels"),
        pytest.param(Quorum(3, 5), [HERE, HERE, silent(6), silent(6)], ISOLATED, id="two addresses of one"),
        pytest.param(Quorum(3, 5, 0.5), [HERE, silent(2), silent(2)], ISOLATED, id="host detection"),
        pytest.param(Quorum(3, 5, 0.5), [HERE, BUSY, BUSY], "", id="busy sentinels on living hosts"),
        pytest.param(Quorum(3, 5), [HERE, silent(0), SWITCHED[0]], "", id="one is outdated"),
        pytest.param(Quorum(3, 5), [HERE, *SWITCHED], REPLACED, id="a failover"),
    ],
)
def test_the_verdict(quorum, contacts, verdict):
    assert quorum.verdict(contacts) == verdict
