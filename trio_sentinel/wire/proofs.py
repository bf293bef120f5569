"""Proofs between sentinels that share a secret: who speaks, and that no message was altered or replayed.

1. The secret never leaves this module. What is sent are HMACs, over texts that name their purpose.
2. A connection has a key of its own, made from the secret and two random numbers, one from each side. Every message has
   a number. So nothing that was recorded is of use on another connection, or a second time on this one.
3. The side that connects says where it wants to be connected, and the other side answers only if it is there. So no man
   in the middle can pass the answers of a real sentinel off as its own.
4. A signed hello may be repeated by anybody, and be old. What may follow from it is the model's matter
   (``model/peers/trust.py``).
"""

from __future__ import annotations

import hmac
import re
from collections.abc import Sequence
from functools import lru_cache
from typing import Final

from msgspec import Struct

from trio_sentinel.errors import ConfigError
from trio_sentinel.model.servers.problems import NO_PROOF
from trio_sentinel.model.structs import hiding
from trio_sentinel.model.values import RunId
from trio_sentinel.wire.signs import is_utf_16, odd_sign, without_mark

MIN_SECRET: Final = 32
"""Characters. Secrets can be tried offline on a recorded proof, so a password that people remember is too short."""
UNPROVEN: Final = "it did not authenticate with the shared secret"
"""Why a connection to a sentinel was abandoned."""
REFUSED: Final = NO_PROOF
"""How a sentinel begins to say why it does not authenticate."""
MAX_SECRETS: Final = 2
NONCE: Final = 16  # bytes
_PROOF: Final = 32  # hexadecimal characters
_FINGERPRINT: Final = 12  # the same
_PLAIN: Final = re.compile(rb"(?!\w+ *= )(?:(?! #)[ -~])+")  # not a setting, and no comment follows
_QUOTED: Final = re.compile(rb"([\"'])(.*)\1")
_HELLO_WORDS: Final = 8
_MAX_HELLO: Final = 2048  # bytes, with its proofs; what was checked is remembered


def _mac(key: bytes, *parts: bytes) -> bytes:
    text = b"".join([b"%d:%b" % (len(part), part) for part in parts])
    return hmac.digest(key, text, "sha256").hex()[:_PROOF].encode()


class Keys(Struct, frozen=True):
    """The secrets: one, or two while one replaces the other. Each is as good as the other."""

    secrets: tuple[bytes, ...]

    __repr__ = hiding("secrets")

    @property
    def fingerprints(self) -> tuple[str, ...]:
        """One for each secret, to compare the files of several sentinels. It tells no more than a signed hello does."""
        return tuple(_mac(secret, b"fingerprint")[:_FINGERPRINT].decode() for secret in self.secrets)

    def signatures(self, hello: bytes) -> bytes:
        """What follows a hello on the servers, where everybody reads it and anybody can write."""
        return b"".join([b"," + _mac(secret, b"hello", hello) for secret in self.secrets])

    def signed_hello(self, payload: bytes) -> bytes | None:
        """The hello in a signed one; None for anything else."""
        return _signed_hello(self, payload) if len(payload) <= _MAX_HELLO else None


@lru_cache(maxsize=8192)  # the same hello comes every two seconds over every server
def _signed_hello(keys: Keys, payload: bytes) -> bytes | None:
    words = payload.split(b",")
    proofs = words[_HELLO_WORDS:]
    if not 1 <= len(proofs) <= MAX_SECRETS:
        return None
    hello = b",".join(words[:_HELLO_WORDS])
    known = [_mac(secret, b"hello", hello) for secret in keys.secrets]
    return hello if any(hmac.compare_digest(one, other) for one in proofs for other in known) else None


def without_proofs(payload: bytes) -> bytes:
    """What a hello says that is signed with other secrets."""
    words = payload.split(b",")
    return b",".join(words[:_HELLO_WORDS]) if len(words) <= _HELLO_WORDS + MAX_SECRETS else payload


def read_keys(text: bytes, *, path: str) -> Keys:
    """The secrets in `text`, the content of `path`: one on each line. Lines that begin with ``#`` are comments.

    Raises:
        ConfigError: there is none, there are too many, or one is too short or not plain text.
    """
    if is_utf_16(text):
        raise ConfigError(f"{path} is UTF-16 text; save it as UTF-8")
    lines = [(number, line.strip()) for number, line in enumerate(without_mark(text).splitlines(), 1)]
    found = [_secret(line, f"{path}, line {number}") for number, line in lines if line and not line.startswith(b"#")]
    secrets = tuple(dict.fromkeys(found))
    if not secrets:
        only = "only comments: lines that begin with #" if any(line for _, line in lines) else "no secret"
        raise ConfigError(f"{path} has {only}. Generate a secret with: openssl rand -hex 32")
    if len(secrets) > MAX_SECRETS:
        raise ConfigError(f"{path} has {len(secrets)} secrets; at most {MAX_SECRETS} lines are allowed, new and old")
    if min(map(len, secrets)) < MIN_SECRET:
        raise ConfigError(f"{path}: a secret needs {MIN_SECRET} characters. Generate one with: openssl rand -hex 32")
    return Keys(secrets)


def _secret(line: bytes, place: str) -> bytes:
    """The secret in a line, without the quotes around it. Sentinels that read one line in different ways would not
    believe each other."""
    quoted = _QUOTED.fullmatch(line)
    word = line if quoted is None else quoted[2]
    if _PLAIN.fullmatch(word):
        return word
    odd = odd_sign(word.decode("utf-8", "replace"))
    problem = odd or "must be on a line of its own"
    hint = "Comments need a line of their own" if b"#" in word else "Generate one with: openssl rand -hex 32"
    raise ConfigError(f"{place}: the secret {problem}. {hint}")


class Signer(Struct, eq=False):
    """Signs and checks the messages of one proven connection."""

    run_id: RunId
    """Who is at the other end."""
    _key: bytes
    _asked: int = 0
    """How many requests were signed or checked; the replies have the same numbers."""
    _answered: int = 0

    __repr__ = hiding("_key")

    def sign_request(self, body: bytes) -> bytes:
        """The proof for the next request."""
        self._asked += 1
        return self._proof(b"request", self._asked, body)

    def check_request(self, proof: bytes, body: bytes) -> int | None:
        """The number of a request; None when it was not made by the other side for this moment."""
        if not hmac.compare_digest(proof, self._proof(b"request", self._asked + 1, body)):
            return None
        self._asked += 1
        return self._asked

    def sign_reply(self, number: int, body: bytes) -> bytes:
        """The proof for the reply to a request."""
        return self._proof(b"reply", number, body)

    def check_reply(self, proof: bytes, body: bytes) -> bool:
        """Whether this is the reply to the next request that has none."""
        self._answered += 1
        return hmac.compare_digest(proof, self._proof(b"reply", self._answered, body))

    def _proof(self, kind: bytes, number: int, body: bytes) -> bytes:
        return _mac(self._key, kind, b"%d" % number, body)


class Call(Struct, frozen=True):
    """What the side that dials says first, and needs to understand the answer."""

    keys: Keys
    words: tuple[bytes, ...]
    """Own id, random number, and where it believes to be connected to: host, IP and port."""

    @property
    def tags(self) -> tuple[bytes, ...]:
        """One for each secret. The other side answers only callers with one of its own secrets."""
        return tuple(_mac(secret, b"call", *self.words) for secret in self.keys.secrets)

    def accept(self, answer: Sequence[object], run_id: RunId | None) -> Signer | None:
        """The signer of the connection; None when the answer does not prove that `run_id` gave it. Without `run_id`,
        any sentinel with the secret may answer."""
        texts = [word for word in answer if isinstance(word, bytes)]
        if len(texts) != 3 or len(answer) != 3 or (run_id is not None and texts[0] != run_id.encode()):
            return None
        for secret in self.keys.secrets:
            key = _session_key(secret, self.words, texts[0], texts[1])
            if hmac.compare_digest(texts[2], _mac(key, b"answer")):
                return Signer(RunId(texts[0].decode("ascii", "replace")), key)
        return None


def answer_call(
    keys: Keys, words: tuple[bytes, ...], tags: Sequence[bytes], my_id: RunId, nonce: bytes
) -> tuple[tuple[bytes, ...], Signer] | None:
    """The answer to a call, and the signer of the connection; None for a caller that has none of our secrets."""
    for secret in keys.secrets:
        tag = _mac(secret, b"call", *words)
        if any(hmac.compare_digest(tag, other) for other in tags):
            me, number = my_id.encode(), nonce.hex().encode()
            key = _session_key(secret, words, me, number)
            return (me, number, _mac(key, b"answer")), Signer(RunId(words[0].decode("ascii")), key)
    return None


def _session_key(secret: bytes, call: tuple[bytes, ...], run_id: bytes, nonce: bytes) -> bytes:
    return _mac(secret, b"session", *call, run_id, nonce)
