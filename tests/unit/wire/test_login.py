"""What a client sends to log in, and when it is refused."""

import pytest

from trio_sentinel.wire.login import Handshake
from trio_sentinel.wire.replies import ErrorText

OLD, WRONG = ErrorText("ERR unknown command 'HELLO'"), ErrorText("WRONGPASS invalid username-password pair")
OPEN = ErrorText("ERR AUTH <password> called without any password configured for the default user")
FALLS_BACK = {"falls_back": lambda error: error == OLD}


@pytest.mark.parametrize(
    ("user", "password", "options", "dialogue", "refusal"),
    [
        (None, None, {}, {"HELLO 3": {}}, None),
        (None, "pw", {}, {"HELLO 3 AUTH default pw": {}}, None),
        ("me", "pw", FALLS_BACK, {"HELLO 3 AUTH me pw": WRONG}, WRONG),
        ("me", "pw", {}, {"HELLO 3 AUTH me pw": OLD}, OLD),
        ("me", "pw", FALLS_BACK, {"HELLO 3 AUTH me pw": OLD, "AUTH me pw": "OK"}, None),
        (None, "pw", FALLS_BACK, {"HELLO 3 AUTH default pw": OLD, "AUTH pw": WRONG}, WRONG),
        (None, None, FALLS_BACK, {"HELLO 3": OLD}, None),
        (None, None, {"resp3": False}, {}, None),
        (None, "pw", {"resp3": False}, {"AUTH pw": OPEN}, None),
    ],
)
def test_login(user, password, options, dialogue, refusal) -> None:
    login, error = Handshake(user, password, **options), None
    for request, reply in dialogue.items():
        assert (" ".join(login.request), error) == (request, None)
        error = login.on_reply(reply)
    assert (login.request, error) == ([], refusal)
