"""Which sentinels `doctor` believes: the same sentinels as the sentinel of the file (``model/peers/trust.py``)."""

from __future__ import annotations

import secrets

from attrs import define, field

from trio_sentinel.client.connection import Connection, NoAnswer
from trio_sentinel.model.peers import trust
from trio_sentinel.model.reasons.reason import Code, because
from trio_sentinel.model.settings import PeerRules
from trio_sentinel.model.state import SentinelState
from trio_sentinel.model.values import Address, Hello, Proof, RunId
from trio_sentinel.wire import readings
from trio_sentinel.wire.conf.peers import PeerProofs
from trio_sentinel.wire.proofs import NONCE, Call
from trio_sentinel.wire.resp import encode

UNPROVEN = because(Code.OTHER_SECRET)


@define(eq=False)
class Trust:
    """What ``[peers]`` in sentinel.toml says; `proofs` is None without it."""

    proofs: PeerProofs | None = None
    _state: SentinelState = field(init=False)

    def __attrs_post_init__(self) -> None:
        rules = PeerRules() if self.proofs is None else self.proofs.rules
        self._state = SentinelState(my_id=RunId(""), peer_rules=rules)

    def hello(self, payload: bytes) -> Hello | None:
        """A hello heard on a server; None if it does not count, because everybody can write there."""
        signed = None if self.proofs is None else self.proofs.keys.signed_hello(payload)
        hello = readings.hello(signed or payload)
        if hello is None:
            return None
        proof = Proof.SIGNED if signed else Proof.NONE
        return hello if trust.is_heard(self._state, hello.run_id, Address(hello.host, hello.port), proof) else None

    async def check(self, connection: Connection, run_id: RunId, address: Address) -> None:
        """Raises NoAnswer unless the sentinel at the other end may get a password."""
        if self.proofs is None or trust.may_have_password(self._state, address):
            return
        words = (secrets.token_hex(20), secrets.token_hex(NONCE), address.host, address.host, str(address.port))
        call = Call(self.proofs.keys, tuple(map(encode, words)))
        told = await connection.ask("SENTINEL", "PROVE", *words, *(tag.decode() for tag in call.tags))
        answer = [encode(word) for word in told if isinstance(word, str)] if isinstance(told, list) else []
        if call.accept(answer, run_id) is None:
            raise NoAnswer(address, UNPROVEN)
