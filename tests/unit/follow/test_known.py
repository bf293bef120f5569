"""What a follower shows while its master moves."""

from trio_sentinel.follow.known import Known, MasterAddress, Told
from trio_sentinel.follow.start import follow_master

OLD, NEW = MasterAddress("10.0.0.1", 6379, 1), MasterAddress("10.0.0.2", 6379, 2)


def test_the_old_address_is_withdrawn_before_its_connections_are_closed() -> None:
    """Whoever is woken by the end of a connection asks at once where to go."""
    known = Known(follow_master("orders", ["10.0.1.1"])._settings)
    known.tell(Told(OLD, OLD))
    seen = []

    class Link:
        def shutdown(self, _how: int) -> None:
            seen.append(known.told.address)

    connection = Link()
    assert known.connections.add(connection, OLD, connection)
    known.tell(Told(NEW, NEW))
    assert seen == [None]
    assert known.told.address == NEW
    assert not known.connections.add(connection, OLD, connection), "who still connects to the old one is told so"


def test_an_address_tells_its_epoch_and_is_a_host_and_a_port_for_all_else() -> None:
    assert (OLD.epoch, tuple(OLD), str(OLD)) == (1, ("10.0.0.1", 6379), "10.0.0.1:6379")


def test_an_address_that_failed_is_not_shown_again_before_the_doubt_was_heard() -> None:
    """The thread that tells may just be about to tell it once more."""
    known = Known(follow_master("orders", ["10.0.1.1"])._settings)
    known.joined = True
    known.tell(Told(OLD, OLD))
    known.doubt(OLD)
    known.tell(Told(OLD, OLD, problems="news of something else"))
    assert known.told.address is None
    known.doubt_is_heard(OLD)
    known.tell(Told(OLD, OLD))
    assert known.told.address == OLD
