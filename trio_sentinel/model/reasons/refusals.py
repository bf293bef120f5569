"""Why the model refuses a request, as a value: the model raises exceptions only for defects of its own."""

from __future__ import annotations

import enum
from typing import Final

from msgspec import Struct

from trio_sentinel.model.reasons.reason import Code, Reason

NO_SUCH_HOST: Final = "NOSUCHHOST"
NO_SUCH_MEMBER: Final = "NOSUCHMEMBER"
NO_SUCH_OVERRIDE: Final = "NOSUCHOVERRIDE"
"""The error codes of the refusals that the command line acts on."""


class Refusal(enum.Enum):
    """Why a request was refused; the value is the error reply. Do not reword those that are the same as stock's."""

    NO_SUCH_MASTER = "ERR No such master with that name"
    NO_SUCH_PEER = "ERR No such sentinel for that master. SENTINEL SENTINELS lists their IDs"
    DUPLICATE_MASTER = "ERR Duplicate master name."
    IN_PROGRESS = "INPROG Failover already in progress"
    NO_GOOD_REPLICA = "NOGOODSLAVE No suitable replica to promote"
    NO_HANDOVER = "NOGOODPRIMARY Primary does not support FAILOVER command"
    NO_MORE_EPOCHS = "ERR The epoch has reached its maximum, so no failover can start"
    NOT_KNOWN = f"{NO_SUCH_MEMBER} No replica and no other sentinel of that master has this address or id"
    NOT_DOWN = "ERR The instance is not down and would be rediscovered. Stop it, and wait until it is marked as down"
    NOT_ORDERED = f"{NO_SUCH_OVERRIDE} There is no such order"
    TOO_MANY_ORDERS = "ERR Too many overrides are active. SENTINEL ORDERS lists them"
    BAD_LENGTH = "ERR The duration must be between 1 second and 30 days"
    NOT_SAVED = "ERR Failed to save config file. Check server logs."

    @property
    def text(self) -> str:
        """The error reply without its RESP error code."""
        return self.value.split(maxsplit=1)[1]


_WORDS: Final = {
    Code.FAILOVER_RUNNING.value: "INPROG",
    Code.NO_MAJORITY.value: "NOQUORUM",
    Code.NO_GOOD_REPLICA.value: "NOGOODSLAVE",
    Code.UNKNOWN_REPLICA.value: "NOGOODSLAVE",
    Code.MASTER_SILENT.value: "NOGOODPRIMARY",
    Code.UNKNOWN_MACHINE.value: NO_SUCH_HOST,
}
"""The first word of the error reply, where programs know one for it."""


class Refused(Struct, frozen=True):
    """A refusal with what stands in the way."""

    reason: Reason

    @property
    def text(self) -> str:
        """The error reply without its RESP error code."""
        return f"{self.reason.text}. {self.reason.hint}" if self.reason.hint else self.reason.text

    @property
    def value(self) -> str:
        """The error reply."""
        return f"{_WORDS.get(self.reason.code, 'ERR')} {self.text}"
