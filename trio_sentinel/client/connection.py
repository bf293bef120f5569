"""One connection to a sentinel or server: login, questions, and reasons why there is no answer."""

from __future__ import annotations

import re
import socket
import ssl
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from typing import Any, Final, TypeVar

import trio

from trio_sentinel.adapters.tls import OUT_OF_DATE
from trio_sentinel.client.access import PASSWORD_VARIABLES, Access, Where
from trio_sentinel.errors import ProtocolError, SentinelError
from trio_sentinel.model.diagnosis.reasons import Code, Reason, hint_about
from trio_sentinel.model.observations import is_turned_away
from trio_sentinel.model.values import Address
from trio_sentinel.wire import resp
from trio_sentinel.wire.login import Handshake
from trio_sentinel.wire.replies import MAX_REPLY, ErrorText, client_reader

T = TypeVar("T")
R = TypeVar("R")

CHUNK: Final = 256 * 1024
BATCH: Final = 200
"""This many questions are sent before their answers are read; they fit into the buffers of a socket."""
FOUND_SENTINEL: Final = 8 * 1024 * 1024
FOUND_SERVER: Final = 1024 * 1024
"""The longest reply of a process that only others named, or that only claims to be one: an attacker may run many."""
PATIENCE: Final = 10
"""A batch of questions may take this many times as long as one answer."""


class NoAnswer(SentinelError):
    """Why somebody cannot be asked."""

    def __init__(self, where: Where, reason: Reason) -> None:
        self.where = where
        self.reason = reason
        super().__init__(f"{where}: {reason.text}" + (f"\n{reason.hint}" if reason.hint else ""))


class Connection:
    """Sends commands, and reads replies. For one task at a time."""

    def __init__(
        self, where: Where, stream: trio.abc.Stream, access: Access, scope: trio.CancelScope, longest: int = MAX_REPLY
    ) -> None:
        """`scope` ends everything when its deadline is over."""
        self.where = where
        self.timeout_s = access.timeout_s
        self._stream = stream
        self._scope = scope
        self._reader = client_reader(longest)
        self._replies: deque[Any] = deque()

    async def ask(self, *words: str) -> Any:
        """One command and its reply, which may be an ErrorText. Raises NoAnswer."""
        return (await self.ask_all([words]))[0]

    async def ask_and_wait(self, words: Sequence[str], seconds: float) -> Any:
        """One command whose reply comes when something is over. Raises NoAnswer."""
        await self._send(resp.bulks(words))
        return await self.hear(seconds)

    async def ask_all(self, questions: Sequence[Sequence[str]]) -> list[Any]:
        """Many commands and their replies, in order. Raises NoAnswer."""
        answers: list[Any] = []
        for start in range(0, len(questions), BATCH):
            batch = questions[start : start + BATCH]
            self.wait_longer()
            await self._send(b"".join(map(resp.bulks, batch)))
            for _ in batch:
                answers.append(await self.hear(self.timeout_s))  # noqa: PERF401 - in order
        return answers

    def wait_longer(self) -> None:
        """Begin a new batch, which has its own time."""
        if self._scope.deadline < float("inf"):
            self._scope.deadline = trio.current_time() + PATIENCE * self.timeout_s

    async def _send(self, data: bytes) -> None:
        with trio.move_on_after(self.timeout_s):
            try:
                await self._stream.send_all(data)
            except (trio.BrokenResourceError, trio.ClosedResourceError, OSError) as error:
                await self._hear_why()
                raise NoAnswer(self.where, reason_of(error)) from None
            return
        raise NoAnswer(self.where, _silent(self.where, self.timeout_s))

    async def _hear_why(self) -> None:
        """A process without a free place says so, and closes the connection before it reads. Raises NoAnswer."""
        reply = await self.hear(self.timeout_s)
        if isinstance(reply, ErrorText):
            raise NoAnswer(self.where, denial(reply) or Reason(code="closed", text=f"It answers: {reply.text[:300]}"))

    async def hear(self, timeout_s: float = float("inf")) -> Any:
        """The next reply or message. Raises NoAnswer."""
        try:
            while not self._replies:
                data = None
                with trio.move_on_after(timeout_s):
                    data = await self._stream.receive_some(CHUNK)
                if data is None:
                    raise NoAnswer(self.where, _silent(self.where, timeout_s))
                if not data:
                    raise NoAnswer(self.where, CLOSED)
                self._replies += self._reader.feed(bytes(data))
        except ProtocolError:
            raise NoAnswer(self.where, NOT_RESP) from None
        except (trio.BrokenResourceError, trio.ClosedResourceError, OSError) as error:
            raise NoAnswer(self.where, reason_of(error)) from None
        return self._replies.popleft()


@asynccontextmanager
async def open_connection(
    where: Where,
    access: Access,
    *,
    resp3: bool = True,
    endless: bool = False,
    check: Callable[[Connection], Awaitable[None]] | None = None,
    longest: int = MAX_REPLY,
) -> AsyncIterator[Connection]:
    """Connect and log in. `check` is called before a password is sent, and may raise NoAnswer. A reply has at most
    `longest` bytes. Raises NoAnswer, also when the block takes far too long, unless it is `endless`."""
    stream = None
    with trio.move_on_after(access.timeout_s) as connecting:
        stream = await _connect(where, access)
        try:
            connection = Connection(where, stream, access, connecting, longest)
            if check is not None:
                await check(connection)
            await _log_in(connection, access, resp3)
            connecting.deadline = float("inf") if endless else connecting.deadline
            yield connection
            return
        finally:
            with trio.move_on_after(0):  # does not wait to say goodbye in TLS if the other side does not read
                await stream.aclose()
    raise NoAnswer(where, _silent(where, access.timeout_s if stream is None else PATIENCE * access.timeout_s))


async def at_once(ask: Callable[[T], Awaitable[R]], everybody: Iterable[T]) -> list[R]:
    """Ask them all at the same time. The answers are in the order of `everybody`."""
    answers: dict[int, R] = {}

    async def note(number: int, one: T) -> None:
        answers[number] = await ask(one)

    async with trio.open_nursery() as nursery:
        for number, one in enumerate(everybody):
            nursery.start_soon(note, number, one)
    return [answers[number] for number in range(len(answers))]


async def _connect(where: Where, access: Access) -> trio.abc.Stream:
    try:
        stream: trio.abc.Stream
        if isinstance(where, str):
            stream = await trio.open_unix_socket(where)
        else:
            stream = await trio.open_tcp_stream(where.host, where.port)
        if access.tls is not None and isinstance(where, Address):
            stream = trio.SSLStream(stream, access.tls, server_hostname=where.host, https_compatible=True)
            await stream.do_handshake()
    except (OSError, trio.BrokenResourceError, RuntimeError, ValueError) as error:
        raise NoAnswer(where, reason_of(error)) from None
    return stream


async def _log_in(connection: Connection, access: Access, resp3: bool) -> None:
    login = Handshake(access.user, access.password, resp3=resp3, falls_back=lambda error: denial(error) is None)
    while login.request:
        if (error := login.on_reply(await connection.ask(*login.request))) is not None:
            raise NoAnswer(connection.where, denial(error) or Reason(code="refused-login", text=error.text))


# ---------------------------------------------------------------- reasons

CLOSED: Final = Reason(
    code="closed",
    text="The connection was closed without an answer",
    hint="If this is a tls-port, add --tls. Too many clients at the sentinel are another possible cause",
)
SERVER: Final = Reason(
    code="no-sentinel",
    text="This is a server and no sentinel",
    hint="Sentinels have a port of their own, mostly 26379",
)
NOT_RESP: Final = Reason(
    code="no-sentinel",
    text="This is no answer of a sentinel",
    hint="Is this the port of another program? If it is a tls-port, add --tls",
)
NO_LOGIN: Final = f"Give it with --password-file FILE or in {PASSWORD_VARIABLES[0]}; with ACL users also --user NAME"


WRONG_LOGIN: Final = (Code.PASSWORD_MISSING.value, Code.WRONG_PASSWORD.value)


def _silent(where: Where, timeout_s: float) -> Reason:
    hint = "Look whether the machine is up, whether a firewall lets this one through, and whether both speak TLS"
    if str(where).startswith(("127.", "[::1]", "localhost:")):
        hint = "Its process hangs or is stopped. Another sentinel can be asked by its address"
    return Reason(code="timeout", text=f"No answer within {timeout_s:g} s", hint=f"{hint}. --timeout S waits longer")


def denial(error: ErrorText) -> Reason | None:
    """Why a login or a command was refused; None for any other error."""
    text = error.text
    if text.startswith("NOAUTH"):
        return Reason(code=Code.PASSWORD_MISSING.value, text="A password is needed", hint=NO_LOGIN)
    if text.startswith("WRONGPASS") or "invalid password" in text:
        return Reason(code=Code.WRONG_PASSWORD.value, text="The user name or password is wrong", hint=NO_LOGIN)
    if text.startswith("NOPERM"):
        hint = "Log in as another user (--user NAME), or give this one the right with ACL SETUSER"
        return Reason(code=Code.NOT_PERMITTED.value, text=text.removeprefix("NOPERM").strip()[:300], hint=hint)
    if text.startswith("DENIED"):
        hint = "Set a password there, or the line protected-mode no"
        return Reason(code="protected", text="It answers only its own machine (protected-mode)", hint=hint)
    if re.search("unknown command.*sentinel", text, re.IGNORECASE):
        return SERVER
    if is_turned_away(text):
        return Reason(code=Code.UNCONNECTED.value, text=f"It turns us away: {text}", hint=hint_about(text))
    return None


def reason_of(error: BaseException) -> Reason:
    """What the system says, for an operator."""
    for one in _causes(error):
        if isinstance(one, ssl.SSLCertVerificationError):
            hint = "Name its authority with --cacert FILE"
            if one.verify_code in OUT_OF_DATE:
                hint = "Renew it there, or set the clock of this machine right"
            return Reason(code="certificate", text=f"Its certificate is refused: {one.verify_message}", hint=hint)
        if isinstance(one, ssl.SSLError):
            _, alert, words = (one.reason or str(one)).replace("_", " ").lower().rpartition(" alert ")
            if alert and "certificate" in words:
                hint = "Renew our certificate, or name another one with --cert and --key"
                return Reason(code="certificate", text=f"It refuses our certificate: {words}", hint=hint)
            hint = "Is it a tls-port? If not, leave --tls out. If it asks for a certificate, add --cert and --key"
            return Reason(code="tls", text=f"No TLS connection: {words}", hint=hint)
        if isinstance(one, ConnectionRefusedError):
            hint = "It does not run, or has another port. Another sentinel can be asked by its address: HOST:PORT"
            return Reason(code="refused", text="Connection refused", hint=hint)
        if isinstance(one, socket.gaierror):
            hint = "Is it misspelt? Try the address. The name of a master goes behind --master"
            return Reason(code="no-name", text="This host name has no address", hint=hint)
        if isinstance(one, ConnectionResetError):
            return CLOSED
        if isinstance(one, OSError) and one.strerror:
            return Reason(code="network", text=one.strerror)
    return Reason(code="network", text=str(error)[:300] or "The connection was lost")


def _causes(error: BaseException) -> Iterable[BaseException]:
    """The errors behind an error, the first cause first."""
    if isinstance(error, BaseExceptionGroup):
        for one in error.exceptions:
            yield from _causes(one)
    for cause in (error.__cause__, error.__context__):
        if cause is not None:
            yield from _causes(cause)
            break
    yield error
