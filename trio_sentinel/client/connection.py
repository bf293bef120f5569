"""One connection to a sentinel or server: login, questions, and reasons why there is no answer."""

from __future__ import annotations

import os
import re
import socket
import ssl
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any, Final

import trio
from msgspec.structs import replace

from trio_sentinel.adapters.tls import OUT_OF_DATE
from trio_sentinel.client.access import PASSWORD_VARIABLES, Access, Where
from trio_sentinel.errors import ProtocolError, SentinelError
from trio_sentinel.model.observations import is_turned_away
from trio_sentinel.model.reasons.reason import Code, Reason, because, hint_about
from trio_sentinel.model.values import Address
from trio_sentinel.wire import resp
from trio_sentinel.wire.login import Handshake
from trio_sentinel.wire.replies import MAX_REPLY, ErrorText, client_reader

CHUNK: Final = 256 * 1024
BATCH: Final = 200
"""This many questions are sent before their answers are read; they fit into the buffers of a socket."""
FOUND_SENTINEL: Final = 8 * 1024 * 1024
FOUND_SERVER: Final = 1024 * 1024
"""The longest reply of a process that only others named, or that only claims to be one: an attacker may run many."""
PATIENCE: Final = 10
"""A batch of questions may take this many times as long as one answer."""
LEAST_DELIVERY_S: Final = 5.0
"""A command is retransmitted for this long, or for the timeout if that is longer."""


class NoAnswer(SentinelError):
    """Why a sentinel or server cannot be queried."""

    def __init__(self, where: Where, reason: Reason, *, earlier: Sequence[NoAnswer] = ()) -> None:
        """`earlier` are the errors of the sentinels that were tried before this one."""
        self.where = where
        self.reason = reason
        errors = (*earlier, self)
        hints = dict.fromkeys(one.reason.hint for one in errors if one.reason.hint)
        self.lines: tuple[str, ...] = (*(f"{one.where}: {one.reason.text}" for one in errors), *hints)
        super().__init__("\n".join(self.lines))

    @property
    def is_timeout(self) -> bool:
        """Whether the time was up. A command that was sent may still take effect."""
        return self.reason.code == Code.TIMEOUT.code

    @property
    def error_code(self) -> str:
        """The code of a refusal that the command line acts on; otherwise empty."""
        return self.reason.fields.get("error_code", "")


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
            raise NoAnswer(self.where, denial(reply) or because(Code.CLOSED_WITH_ERROR, error=reply.text[:300]))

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
    on_accepted: Callable[[], None] = lambda: None,
) -> AsyncIterator[Connection]:
    """Connect and log in. `check` is called before a password is sent, and may raise NoAnswer. A reply has at most
    `longest` bytes. `on_accepted` is called once the other kernel has accepted the connection, before any handshake.
    Raises NoAnswer, also when the block takes far too long, unless it is `endless`."""
    stream = None
    with trio.move_on_after(access.timeout_s) as connecting:
        stream = await _connect(where, access, connecting, on_accepted)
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


async def at_once[T, R](ask: Callable[[T], Awaitable[R]], everybody: Iterable[T]) -> list[R]:
    """Ask them all at the same time. The answers are in the order of `everybody`."""
    answers: dict[int, R] = {}

    async def note(number: int, one: T) -> None:
        answers[number] = await ask(one)

    async with trio.open_nursery() as nursery:
        for number, one in enumerate(everybody):
            nursery.start_soon(note, number, one)
    return [answers[number] for number in range(len(answers))]


async def _connect(
    where: Where, access: Access, scope: trio.CancelScope, on_accepted: Callable[[], None]
) -> trio.abc.Stream:
    began = trio.current_time()
    try:
        stream: trio.abc.Stream
        if isinstance(where, str):
            stream = await trio.open_unix_socket(where)
        else:
            stream = await trio.open_tcp_stream(where.host, where.port)
            _limit_delivery(stream, access.timeout_s)
        on_accepted()
        if access.tls is not None and isinstance(where, Address):
            scope.deadline += 3 * (trio.current_time() - began)  # that was a round trip, and TLS needs up to two more
            stream = trio.SSLStream(stream, access.tls, server_hostname=where.host, https_compatible=True)
            await stream.do_handshake()
    except (OSError, trio.BrokenResourceError, RuntimeError, ValueError) as error:
        raise NoAnswer(where, reason_of(error)) from None
    return stream


def _limit_delivery(stream: trio.SocketStream, timeout_s: float) -> None:
    """Otherwise the kernel retransmits a command for minutes after this program has timed out, or has been killed. Only
    Linux has the option."""
    with suppress(OSError, AttributeError, OverflowError, TypeError):  # also a timeout too large for the option
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(1000 * max(LEAST_DELIVERY_S, timeout_s)))


async def _log_in(connection: Connection, access: Access, resp3: bool) -> None:
    login = Handshake(access.user, access.password, resp3=resp3, falls_back=lambda error: denial(error) is None)
    while login.request:
        if (error := login.on_reply(await connection.ask(*login.request))) is not None:
            raise NoAnswer(connection.where, denial(error) or because(Code.REFUSED_LOGIN, error=error.text))


# ---------------------------------------------------------------- reasons

CLOSED: Final = because(Code.CLOSED)
SERVER: Final = because(Code.NO_SENTINEL)
NOT_RESP: Final = because(Code.NOT_RESP)
WRONG_LOGIN: Final = (Code.PASSWORD_MISSING.value, Code.WRONG_PASSWORD.value)


def _silent(where: Where, timeout_s: float) -> Reason:
    local = str(where).startswith(("127.", "[::1]", "localhost:"))
    return because(Code.LOCAL_TIMEOUT if local else Code.TIMEOUT, seconds=f"{timeout_s:g}")


def denial(error: ErrorText) -> Reason | None:
    """Why a login or a command was refused; None for any other error."""
    text = error.text
    if text.startswith("NOAUTH"):
        return because(Code.CLIENT_NEEDS_PASSWORD, variable=PASSWORD_VARIABLES[0])
    if text.startswith("WRONGPASS") or "invalid password" in text:
        return because(Code.CLIENT_WRONG_PASSWORD, variable=PASSWORD_VARIABLES[0])
    if text.startswith("NOPERM"):
        return because(Code.CLIENT_NOT_PERMITTED, error=text.removeprefix("NOPERM").strip()[:300])
    if text.startswith("DENIED"):
        return because(Code.PROTECTED)
    if re.search("unknown command.*sentinel", text, re.IGNORECASE):
        return SERVER
    if is_turned_away(text):
        return replace(because(Code.CLIENT_TURNED_AWAY, error=text), hint=hint_about(text))
    return None


def reason_of(error: BaseException) -> Reason:
    """What the system says, for an operator."""
    for one in _causes(error):
        if isinstance(one, ssl.SSLCertVerificationError):
            row = Code.CERTIFICATE_EXPIRED if one.verify_code in OUT_OF_DATE else Code.CERTIFICATE
            return because(row, error=one.verify_message)
        if isinstance(one, ssl.SSLError):
            _, alert, words = (one.reason or str(one)).replace("_", " ").lower().rpartition(" alert ")
            return because(Code.OUR_CERTIFICATE if alert and "certificate" in words else Code.TLS, error=words)
        if isinstance(one, ConnectionRefusedError):
            return because(Code.REFUSED)
        if isinstance(one, socket.gaierror):
            return because(Code.NO_NAME)
        if isinstance(one, ConnectionResetError):
            return CLOSED
        if isinstance(one, OSError) and one.strerror:
            return because(Code.NETWORK, error=os.strerror(one.errno) if one.errno else one.strerror)
    return because(Code.NETWORK if str(error) else Code.CONNECTION_LOST, error=str(error)[:300])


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
