"""The metadata of a dump."""

from __future__ import annotations

from trio_sentinel.serve.saved import facts_of, has_no_keys, is_whole_dump

VERSION = b"\xfa\x0avalkey-ver\x059.1.2"
HISTORY = b"\xfa\x07repl-id\x28" + b"7" * 40
OFFSET = b"\xfa\x0brepl-offset"
REST = b"\xfe\x00\xfb\x01\x00\x00\x01a\xc0\x01\xff"
ENVELOPE = b"VCS\x01\x01\x00\x01"
COMPRESSED = ENVELOPE + bytes.fromhex(
    "04224d187440bd4d000000ff1756414c4b4559303830fa0a76616c6b65792d76657205392e312e32fa077265706c2d6964283701001421"
    "fa0b3200f00c6f6666736574c065fe00fb0100000161c001ff0000000000000000246e981500000000ea69fda4"
)
"""The dump of the first test, from ``lz4 -BD -BX``."""
COMPRESSED_EMPTY = ENVELOPE + bytes.fromhex("04224d186040821200008056414c4b4559303830ff010203040506070800000000")
"""A dump without keys, from ``lz4 --no-frame-crc``, which stored it as it is."""


def test_the_facts_of_a_dump() -> None:
    """The numbers may have one, two or four bytes, or be text; a long text has a length of two bytes."""
    head = b"VALKEY080" + VERSION + HISTORY + OFFSET + b"\xc0\x65" + REST
    assert facts_of(head) == {"valkey-ver": "9.1.2", "repl-id": "7" * 40, "repl-offset": "101"}
    for number in (b"\xc1\x2c\x01", b"\xc2\x2c\x01\x00\x00", b"\x03300", b"\x40\x03300"):
        assert facts_of(b"REDIS0011" + OFFSET + number + REST) == {"repl-offset": "300"}
    assert facts_of(b"REDIS0011" + OFFSET + b"\xc2\x00\x00\x00\x01" + REST) == {"repl-offset": str(2**24)}


def test_a_long_fact_is_read_and_a_compressed_one_is_not_misread() -> None:
    assert facts_of(b"REDIS0011\xfa\x01a\x41\x2c" + b"x" * 300 + HISTORY) == {"a": "x" * 300, "repl-id": "7" * 40}
    assert facts_of(b"REDIS0011" + OFFSET + b"\xc3" + b"\x01" * 4000) == {}


def test_a_dump_that_ends_early_and_a_file_that_is_none() -> None:
    head = b"REDIS0011" + VERSION + HISTORY
    assert facts_of(head[:-1]) == {"valkey-ver": "9.1.2"}
    assert facts_of(head) == {"valkey-ver": "9.1.2", "repl-id": "7" * 40}
    assert facts_of(b"") == facts_of(b"#!/bin/sh") == {}


def test_a_compressed_dump_shows_what_a_plain_one_does() -> None:
    assert facts_of(COMPRESSED) == {"valkey-ver": "9.1.2", "repl-id": "7" * 40, "repl-offset": "101"}
    assert (has_no_keys(COMPRESSED), has_no_keys(COMPRESSED_EMPTY)) == (False, True)
    for dump in (COMPRESSED, COMPRESSED_EMPTY):
        assert is_whole_dump(dump, dump)
        assert not is_whole_dump(dump[:34], dump[:34])


def test_a_compressed_dump_that_cannot_be_read_may_have_keys() -> None:
    other_codec = ENVELOPE + b"\x28\xb5\x2f\xfd" + COMPRESSED_EMPTY[11:]
    assert not is_whole_dump(other_codec, other_codec)
    for dump in (other_codec, *(COMPRESSED[:end] for end in range(1, len(COMPRESSED)))):
        assert not has_no_keys(dump)


def test_the_facts_may_span_several_blocks_with_checksums() -> None:
    blocks = [(len(one) | 1 << 31).to_bytes(4, "little") + one + bytes(4) for one in (b"VALKEY080", HISTORY)]
    header_with_content_size = bytes.fromhex("04224d187840") + bytes(9)
    assert facts_of(ENVELOPE + header_with_content_size + b"".join(blocks)) == {"repl-id": "7" * 40}


def test_a_checksum_may_contain_a_line_break() -> None:
    for dump in (b"REDIS0011\xff" + b"\n" * 8, COMPRESSED_EMPTY + b"\n" * 4):
        assert has_no_keys(dump) and is_whole_dump(dump, dump)
