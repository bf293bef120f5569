"""The parser of replies: bytes -> values, in pieces as they come, with a limit for every size.

A sentinel's links read RESP2 with small limits (`LINK`). A status or bulk string is `bytes`, an error an `ErrorReply`,
an integer `int`, an array `list`, null `None`. Of a long string only the beginning is kept (`CutString`), so it is no
reason to close the link, and takes no memory.

Clients read RESP3 as well, with limits for replies that describe thousands of instances (`client_reader`). They get
`str` and `ErrorText`, and also `float`, `bool` and `dict`. Bytes that are no UTF-8 become surrogates, so that a name
can be sent back as it came.

Whatever arrives is read once, however it is cut: the work grows with the number of bytes only. hiredis would be faster
with big arrays, but it allocates an array before its elements arrive, so ten bytes could take gigabytes.
"""

from __future__ import annotations

from typing import Any, Final, TypeAlias, Union

from msgspec import Struct

from trio_sentinel.errors import ProtocolError

MAX_BULK: Final = 512 * 1024 * 1024  # proto-max-bulk-len of a server
KEPT: Final = 32 * 1024
"""At most this many bytes of a string are kept, unless the reader is told otherwise. INFO has some 8000."""
KEPT_IN_ARRAY: Final = 4 * 1024  # longer than any hello
MAX_LINE: Final = 64 * 1024
MAX_ELEMENTS: Final = 64
MAX_DEPTH: Final = 2
MAX_ARRAY: Final = 512 * 1024
MAX_REPLY: Final = 256 * 1024 * 1024
"""Bytes of one reply to a client, which may be the history of a thousand masters."""
MAX_VALUES: Final = 5_000_000
"""Elements of all arrays in one reply."""


class Limits(Struct, frozen=True, kw_only=True):
    """What a reader accepts. Anything else is a `ProtocolError`."""

    kinds: bytes
    """The first bytes of the types."""
    string: int
    """Bytes of a string, kept or not."""
    kept_in_array: int
    """How many bytes are kept of a string in an array."""
    array: int
    """Bytes of an array with all its elements, without those of strings that are not kept."""
    elements: int
    depth: int


LINK: Final = Limits(
    kinds=b"+-:$*",
    string=MAX_BULK,
    kept_in_array=KEPT_IN_ARRAY,
    array=MAX_ARRAY,
    elements=MAX_ELEMENTS,
    depth=MAX_DEPTH,
)


class ErrorReply(Struct, frozen=True):
    """An error reply, without its dash."""

    text: bytes


class ErrorText(Struct, frozen=True):
    """An error reply, decoded."""

    text: str


class CutString(bytes):
    """The beginning of a string that was too long to be kept."""

    size: int
    """How many bytes the whole string had."""


Reply: TypeAlias = Union[bytes, int, ErrorReply, list["Reply"], None]  # noqa: UP007 - a string has no "|"

_NOTHING: Final = b""
_BEGUN: Final = object()
_TRUTH: Final = {b"t": True, b"f": False}


class ReplyReader:
    """Cuts a stream of bytes into replies."""

    __slots__ = (
        "_arrays",
        "_decodes",
        "_kind",
        "_length",
        "_limits",
        "_missing",
        "_rest",
        "_size",
        "_text",
        "_values",
        "idle",
        "kept",
    )

    def __init__(self, kept: int = KEPT, limits: Limits = LINK, *, decode: bool = False) -> None:
        """With `decode`, strings are `str` and errors `ErrorText`."""
        self.kept = kept
        """How many bytes are kept of a string outside an array."""
        self.idle = True
        """Whether there is no unfinished reply."""
        self._limits = limits
        self._decodes = decode
        self._rest: bytes | bytearray = _NOTHING  # an unfinished line, or one byte of the end of a string
        self._kind = 0  # of the string that is being read
        self._length = -1  # of that string; -1 between two strings
        self._missing = 0  # bytes of it that did not come yet, without its line end
        self._text: bytearray | None = None  # what is kept of it
        self._arrays: list[tuple[list[Any], int, int]] | None = None  # unfinished ones: elements, length and kind
        self._size = 0  # bytes of the outermost one before the data that is being read
        self._values = 0  # elements that it and its inner ones announce

    @property
    def skips(self) -> bool:
        """Whether what comes next is the rest of a string of which no more is kept."""
        return self._missing > 0 and self._length - self._missing >= self.kept and not self._arrays

    def feed(self, data: bytes) -> list[Reply]:
        """The replies that `data` completes.

        Raises:
            ProtocolError: `data` is no RESP, or too large. The replies before it in `data` are dropped.
        """
        if self._rest:
            if self._length < 0 and b"\n" not in data:  # a long line in many pieces is joined once
                self._rest += data
                self._check_line(self._rest)
                return []
            data = bytes(self._rest) + data
            self._rest = _NOTHING
        replies: list[Reply] = []
        value: Any
        at, size = 0, len(data)
        while at < size:
            if self._length < 0:
                end = data.find(b"\r\n", at, at + MAX_LINE)
                if end < 0:
                    self._rest = bytearray(data[at:])
                    self._check_line(self._rest)
                    break
                kind, text = data[at], data[at + 1 : end]
                if kind != 0x24 or not text.isdigit() or end - at > 20:  # not $ and a length
                    value = self._line(kind, text, at)
                    at = end + 2
                    if value is _BEGUN:
                        continue
                else:
                    at, length = end + 2, int(text)
                    end = at + length
                    whole = length <= (self._limits.kept_in_array if self._arrays else self.kept)
                    if not whole or data[end : end + 2] != b"\r\n":
                        self._begin_string(kind, length)
                        continue
                    value = data[at:end].decode("utf-8", "surrogateescape") if self._decodes else data[at:end]
                    at = end + 2
            else:
                at = self._read_string(data, at)
                if self._missing or size - at < 2:
                    self._rest = data[at:]
                    break
                if data[at : at + 2] != b"\r\n":
                    raise ProtocolError("unterminated bulk string")
                at += 2
                value = self._end_string()
            while self._arrays:
                items, length, kind = self._arrays[-1]
                items.append(value)
                if len(items) < length:
                    break
                if self._size + at > self._limits.array:
                    raise ProtocolError("array too large")
                self._arrays.pop()
                value = as_map(items) if kind == 0x25 else items  # %
            else:
                replies.append(value)
        if self._arrays:
            self._size += at
            if self._size > self._limits.array:
                raise ProtocolError("array too large")
        self.idle = not (self._rest or self._arrays) and self._length < 0
        return replies

    def _check_line(self, line: bytes | bytearray) -> None:
        """Whether an unfinished line may still become one."""
        self.idle = False
        if line[0] not in self._limits.kinds:
            raise ProtocolError("invalid reply type")
        if len(line) >= MAX_LINE:
            raise ProtocolError("line too long")

    def _line(self, kind: int, text: bytes, at: int) -> Any:
        """The value in the line that starts at `at`; `_BEGUN` when it only begins an array or a string."""
        if kind == 0x3A:  # :
            return _integer(text)
        if kind == 0x2B:  # +
            return text.decode("utf-8", "surrogateescape") if self._decodes else text
        if kind == 0x2D:  # -
            return self._error(text)
        if kind not in self._limits.kinds:
            raise ProtocolError("invalid reply type")
        if kind in b"*%~>":  # array, map, set, push
            return None if text == b"-1" else self._begin_array(kind, _integer(text), at)
        if kind in b"$=!":  # bulk string, verbatim string, bulk error
            return None if text == b"-1" else self._begin_string(kind, _integer(text))
        return _resp3_scalar(kind, text)

    def _error(self, text: bytes) -> ErrorReply | ErrorText:
        return ErrorText(text.decode("utf-8", "surrogateescape")) if self._decodes else ErrorReply(text)

    def _begin_array(self, kind: int, length: int, at: int) -> Any:
        """`_BEGUN`, or the value if it has no elements."""
        if not self._arrays:
            self._arrays, self._size, self._values = [], -at, 0
        if kind == 0x25:  # %
            length *= 2
        self._values += length
        limits = self._limits
        if not 0 <= length <= limits.elements or len(self._arrays) >= limits.depth or self._values > MAX_VALUES:
            raise ProtocolError("array too large")
        if not length:
            return {} if kind == 0x25 else []
        self._arrays.append(([], length, kind))
        return _BEGUN

    def _begin_string(self, kind: int, length: int) -> object:
        if not 0 <= length <= self._limits.string:
            raise ProtocolError("bulk string too long")
        self._kind = kind
        self._length = self._missing = length
        return _BEGUN

    def _read_string(self, data: bytes, at: int) -> int:
        """Keep what is wanted of the string, and return where it ends in `data`."""
        missing = self._missing
        end = min(at + missing, len(data))
        room = (self._limits.kept_in_array if self._arrays else self.kept) - (self._length - missing)
        kept = max(0, min(room, end - at))
        if kept:
            if self._text is None:
                self._text = bytearray()
            self._text += data[at : at + kept]
        if self._arrays:
            self._size -= end - at - kept
        self._missing = missing - (end - at)
        return end

    def _end_string(self) -> Any:
        text, length = bytes(self._text or b""), self._length
        self._text, self._length = None, -1
        if self._kind == 0x21:  # !
            return self._error(text)
        if len(text) < length:
            text = CutString(text)
            text.size = length
        if self._kind == 0x3D:  # =, which starts with its format, such as "txt:"
            text = text[4:]
        return text.decode("utf-8", "surrogateescape") if self._decodes else text


def client_reader(longest: int = MAX_REPLY) -> ReplyReader:
    """A reader of RESP2 and RESP3 that decodes strings and cuts none. A reply has at most `longest` bytes."""
    limits = Limits(
        kinds=b"+-:$*%~>_#,(=!", string=longest, kept_in_array=longest, array=longest, elements=MAX_VALUES, depth=16
    )
    return ReplyReader(longest, limits, decode=True)


def as_map(value: object) -> dict[str, Any]:
    """A map, which is a flat list in RESP2. Raises ProtocolError for anything else."""
    if isinstance(value, dict):
        return value
    if not isinstance(value, list) or len(value) % 2:
        raise ProtocolError("invalid map")
    try:
        return dict(zip(value[::2], value[1::2], strict=True))
    except TypeError:
        raise ProtocolError("invalid map key") from None


def _integer(digits: bytes) -> int:
    magnitude = digits[1:] if digits[:1] == b"-" else digits
    if not magnitude.isdigit() or len(magnitude) > 19:
        raise ProtocolError("invalid integer")
    return int(digits)


def _resp3_scalar(kind: int, text: bytes) -> bool | int | float | None:
    """Null, a boolean, a big number or a double."""
    if kind == 0x5F:  # _
        return None
    try:
        return _TRUTH[text] if kind == 0x23 else int(text[:100]) if kind == 0x28 else float(text[:100])  # #, (
    except KeyError, ValueError:
        raise ProtocolError("invalid reply type") from None
