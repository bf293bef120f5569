"""The metadata of a dump."""

from __future__ import annotations

from trio_sentinel.serve.saved import facts_of

VERSION = b"\xfa\x0avalkey-ver\x059.1.2"
HISTORY = b"\xfa\x07repl-id\x28" + b"7" * 40
OFFSET = b"\xfa\x0brepl-offset"
REST = b"\xfe\x00\xfb\x01\x00\x00\x01a\xc0\x01\xff"


def test_the_facts_of_a_dump() -> None:
    """The numbers may have one, two or four bytes, or be text; a long text has a length of two bytes."""
    head = b"VALKEY080" + VERSION + HISTORY + OFFSET + b"\xc0\x65" + REST
    assert facts_of(head) == {"valkey-ver": "9.1.2", "repl-id": "7" * 40, "repl-offset": "101"}
    for number in (b"\xc1\x2c\x01", b"\xc2\x2c\x01\x00\x00", b"\x03300", b"\x40\x03300"):
        assert facts_of(b"REDIS0011" + OFFSET + number + REST) == {"repl-offset": "300"}


def test_a_dump_that_ends_early_and_a_file_that_is_none() -> None:
    head = b"REDIS0011" + VERSION + HISTORY
    assert facts_of(head[:-1]) == {"valkey-ver": "9.1.2"}
    assert facts_of(head) == {"valkey-ver": "9.1.2", "repl-id": "7" * 40}
    assert facts_of(b"") == facts_of(b"#!/bin/sh") == {}
