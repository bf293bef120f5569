"""What a URL says to `follow_master`, and to pools."""

import itertools
import re
import ssl

import pytest

from trio_sentinel import follow_master
from trio_sentinel.follow import url
from trio_sentinel.follow.pools import RedisPool
from trio_sentinel.follow.settings import Login
from trio_sentinel.model.values import Address


def settings(*arguments, **options):
    return follow_master(*arguments, **options)._settings


def test_a_url_says_all_that_the_arguments_say() -> None:
    told = settings(
        "sentinel://me:p%40ss@10.0.0.1,10.0.0.2:26380,[::1]:5/my%20master/3"
        "?sentinel_user=app&sentinel_password=word&timeout=2.5&ask_every=4&answer_timeout=0.5"
    )
    assert told.name == "my master"
    assert told.sentinels == (Address("10.0.0.1", 26379), Address("10.0.0.2", 26380), Address("::1", 5))
    assert (told.server_login, told.sentinel_login) == (Login("me", "p@ss"), Login("app", "word"))
    assert (told.db, told.timeout, told.ask_every, told.answer_timeout) == (3, 2.5, 4.0, 0.5)


def test_what_is_given_beside_the_url_wins() -> None:
    told = settings("sentinel://me:word@10.0.0.1/orders?timeout=2", ["10.0.0.9"], password="other", timeout=3)
    assert (told.sentinels, told.server_login.password, told.timeout) == ((Address("10.0.0.9", 26379),), "other", 3)


def test_sentinels_with_an_s_encrypts_everything() -> None:
    told = settings("sentinels://10.0.0.1/orders?ssl_check_hostname=yes")
    assert told.server_login.tls is told.sentinel_login.tls
    assert isinstance(told.server_login.tls, ssl.SSLContext)
    assert told.server_login.tls.check_hostname
    assert not settings("sentinels://10.0.0.1/orders").server_login.tls.check_hostname


@pytest.mark.parametrize(
    ("wrong", "text"),
    [
        ("redis://:secret@10.0.0.1/0", "unsupported URL scheme redis://"),
        ("sentinel://:secret@10.0.0.1", "has no master name: expected sentinel://"),
        ("sentinel://:secret@/orders", "has no sentinel: expected sentinel://"),
        ("sentinel://:secret@10.0.0.1/orders/users", "invalid database number"),
        ("sentinel://:secret@10.0.0.1:port/orders", "sentinel must be an address, .* not '10.0.0.1:port'"),
        (
            "sentinel://:secret@10.0.0.1/orders?time=3",
            "has an unknown option 'time'; the options are answer_timeout, ask_every",
        ),
        ("sentinel://:secret@10.0.0.1/orders?timeout=soon", "timeout in the URL must be a number of seconds"),
        ("sentinel://:secret@10.0.0.1/orders?timeout=nan", "timeout in the URL must be a number of seconds"),
        ("sentinel://:secret@10.0.0.1/orders?timeout=0", "must be positive"),
        ("sentinel://:secret@10.0.0.1/orders?ssl_ca_certs=ca.pem", "need the scheme sentinels://"),
    ],
)
def test_a_mistake_is_told_without_the_password(wrong: str, text: str) -> None:
    with pytest.raises(ValueError, match=text) as raised:
        follow_master(wrong)
    assert "secret" not in str(raised.value)


def test_without_sentinels_a_name_is_not_enough() -> None:
    with pytest.raises(ValueError, match="no sentinels given"):
        follow_master("orders")


def test_a_pool_may_read_from_replicas() -> None:
    base = "sentinel://10.0.0.1/orders"
    assert url.reading(base + "?timeout=3") == (base + "?timeout=3", None)
    assert url.reading(base + "?replicas=yes&timeout=3") == (base + "?timeout=3", (10.0, False))
    assert url.reading(base + "?replicas=yes&max_lag=2&or_master=yes") == (base, (2.0, True))
    with pytest.raises(ValueError, match="need replicas=yes"):
        RedisPool.from_url(base + "?or_master=yes")


def test_passwords_stay_out_of_logs() -> None:
    shown = url.without_password("sentinel://me:secret@10.0.0.1:1,10.0.0.2:2/orders?sentinel_password=word&timeout=2")
    assert shown == "sentinel://me:**@10.0.0.1:1,10.0.0.2:2/orders?sentinel_password=**&timeout=2"


@pytest.mark.parametrize("place", ["me:{}@10.0.0.1/orders", "me:{}@10.0.0.1/1", "10.0.0.1/orders?sentinel_password={}"])
def test_no_part_of_a_password_is_ever_shown(place: str) -> None:
    """With any two special characters in it, a password is read whole, or refused with the way to write it."""
    for first, second in itertools.product(["", *"/?#&@[]:=,; "], repeat=2):
        password = f"Top{first}Very{second}Secret"
        address = f"sentinel://{place.format(password)}"
        shown = url.without_password(address)
        try:
            told = settings(url.reading(address)[0])
            assert password in (told.server_login.password, told.sentinel_login.password)
        except ValueError as error:
            shown += str(error)
            assert "%2F" in shown, address
        assert not re.search("Top|Very|Secret", shown), address


def test_a_login_without_a_host_is_not_quoted() -> None:
    with pytest.raises(ValueError, match="invalid sentinel address") as raised:
        follow_master("sentinel://me:secret/orders")
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize("between", [",", ";", ", ", " "])
def test_a_list_of_hosts_is_read_as_people_write_it(between: str) -> None:
    told = settings(f"sentinel://127.0.0.1{between}[::1]/my@master")
    assert (told.sentinels, told.name) == ((Address("127.0.0.1", 26379), Address("::1", 26379)), "my@master")


def test_a_database_may_follow_a_name_with_an_at_sign() -> None:
    assert url.read("sentinel://:secret@10.0.0.1/my@master/3")["name"] == "my@master"


@pytest.mark.parametrize("name", ["my@10.0.0.2", "my@db:6379"])
@pytest.mark.parametrize("hosts", ["one", "one,two", "10.0.0.1:1", "[::1]", "one:1,two:2", ":pw@10.0.0.1", ":pw@one:1"])
def test_a_database_may_follow_a_name_that_ends_in_an_address(hosts: str, name: str) -> None:
    found = url.read(f"sentinel://{hosts}/{name}/3")
    assert (found["name"], found["db"]) == (name, 3)


@pytest.mark.parametrize("login", ["me:1234/Secret", "me:Top@Very/Secret", "me:12,Top/Secret", "m/e:Secret"])
def test_a_name_that_may_be_the_end_of_a_password_is_refused(login: str) -> None:
    address = f"sentinel://{login}@10.0.0.1/3"
    with pytest.raises(ValueError, match="%2F"):
        url.read(address)
    assert url.without_password(address) == "**"


def test_a_hash_sign_is_a_part_of_a_password_and_of_nothing_else() -> None:
    found = url.read("sentinel://me:a#b@10.0.0.1/orders?sentinel_password=c#d&timeout=2")
    assert (found["password"], found["sentinel_password"], found["timeout"]) == ("a#b", "c#d", 2)
    for rest in ("one#two/orders", "one/orders#x", "one/orders?sentinel_user=a#b"):
        with pytest.raises(ValueError, match="%23"):
            url.read(f"sentinel://{rest}")
