"""Finds out whether the server would let the relay work. A replica has no term that could show it."""

from __future__ import annotations

from typing import Final

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import FOUND_SERVER, WRONG_LOGIN, NoAnswer, open_connection
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.values import Address
from trio_sentinel.wire import barrier
from trio_sentinel.wire.replies import ErrorText

LOCKED_OUT: Final = {*WRONG_LOGIN, *(one.code for one in (Code.CERTIFICATE, Code.OUR_CERTIFICATE))}


async def why_denied(server: Address, access: Access, *, is_logged_in: bool) -> str | None:
    """The error that the relay would get; empty without one. None if the server does not answer.
    `is_logged_in`: a term is serving, and keeps its connection through a rotation of the credentials."""
    try:
        async with open_connection(server, access, resp3=False, longest=FOUND_SERVER) as connection:
            _, *replies = await connection.ask_all(barrier.TRIAL)
    except NoAnswer as error:
        if error.reason.code not in LOCKED_OUT:
            return None
        return "" if is_logged_in else error.reason.text
    errors = (one.text[:200] for one in replies if isinstance(one, ErrorText) and barrier.is_denial(one.text))
    return next((one for one in errors if not (is_logged_in and one.startswith("NOAUTH"))), "")
