"""The count of `serve` against every command that a server lists: a replica's file has the master's count, whatever is
read there, and each change of the data raises it."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest
import redis

from tests.lab.harness.lab import Flavour, Lab
from tests.lab.harness.served import served_servers
from tests.lab.harness.servers import FLAVOURS
from trio_sentinel.serve import server_conf
from trio_sentinel.serve.aof_tail import LEAST_REMOVAL_BYTES, STORED_READS, read_tail
from trio_sentinel.serve.machine import read_files
from trio_sentinel.wire import marker

pytestmark = [
    pytest.mark.real,
    pytest.mark.long,
    pytest.mark.any_server,
    pytest.mark.parametrize("flavour", FLAVOURS),
]
Words = list[Any]


def commands(text: str) -> list[Words]:
    return [shlex.split(one) for one in text.replace("\n", ";").split(";") if one.strip()]


DATA = commands("""
SET s 5; RPUSH l 3 1 2; HSET h f 1 g 2; HSET one f 1; SADD t 1 2 3; SADD u 3 4; ZADD z 1 a 2 b 3 c; PFADD p a b
GEOADD geo 13.3 38.1 a 15 37 b; XADD x 1-1 a 1; XADD x 2-1 a 2; XADD x 3-1 a 3; XGROUP CREATE x g 0; SET ttl 1 EX 900
XREADGROUP GROUP g c COUNT 2 STREAMS x >; HEXPIRE h 900 FIELDS 1 g; VADD v VALUES 2 1 0 a; ARSET ar 0 1 2 3
""")
KEYS = "s l h one t u z p geo x ttl v ar".split()
LIBRARY = """#!lua name={0}
redis.register_function{{function_name='{0}_read', callback=function(k, a) return redis.call(unpack(a)) end,
    flags={{'no-writes'}}}}"""
CALL = "return redis.call(unpack(ARGV))"
WRITES = commands("""
APPEND s x; SET s 1 PX 900000 GET; SET s 1 PXAT 1; SET ttl 2 KEEPTTL; SET new 1 NX; SETEX s 900 1; PSETEX s 900000 1
SETNX new 1; SETRANGE s 3 x; GETSET s 1; GETDEL s; GETEX s EX 900; GETEX ttl PERSIST; GETEX s PXAT 1; MSET s 1 new 2
MSETNX new 1; MSETEX 2 s 1 new 2 EX 900; INCR s; DECR s; INCRBY s 2; DECRBY s 2; INCRBYFLOAT s 0.1
INCREX s BYINT 2 EX 900; INCREX s BYFLOAT 0.1; DELEX s IFEQ 5; DELIFEQ s 5; SETBIT s 99 1; BITOP NOT new s
BITFIELD s INCRBY u8 0 1
DEL s new; UNLINK h; COPY h new; MOVE s 1; RENAME s l; RENAMENX s new; EXPIRE s 900; EXPIRE s -1; PEXPIRE s 900000
EXPIREAT s 9999999999; PEXPIREAT s 9999999999999; PERSIST ttl; RESTORE new 900000 @dump
RESTORE s 1 @dump ABSTTL REPLACE; RESTORE-ASKING new 0 @dump
SORT l STORE new; SORT none STORE s; SWAPDB 0 1; FLUSHDB; FLUSHALL
MIGRATE 127.0.0.1 @port "" 0 60000 REPLACE KEYS s l
LPUSH l 1; RPUSH l 1; LPUSHX l 1; RPUSHX l 1; LPOP l 9; RPOP l; LINSERT l BEFORE 1 9; LSET l 0 9; LREM l 0 1
LTRIM l 0 0; LMOVE l new LEFT RIGHT; RPOPLPUSH l new; LMPOP 1 l LEFT COUNT 2; BLPOP l 0.01; BRPOP l 0.01
BLMOVE l new LEFT LEFT 0.01; BRPOPLPUSH l new 0.01; BLMPOP 0.01 1 l RIGHT COUNT 9
HSET h f 9; HMSET h f 9; HSETNX h n 1; HDEL one f; HINCRBY h g 1; HINCRBYFLOAT h f 0.1; HINCRBYFLOAT h g 0.1
HEXPIRE h 900 FIELDS 2 f none; HPEXPIRE h 900000 NX FIELDS 2 f g; HEXPIREAT h 9999999999 FIELDS 1 f
HPEXPIREAT one 1 FIELDS 1 f; HEXPIRE h 0 FIELDS 1 f; HPERSIST h FIELDS 2 f g; HGETDEL one FIELDS 1 f
HGETEX h EX 900 FIELDS 2 f none; HGETEX h PERSIST FIELDS 1 g; HGETEX one PXAT 1 FIELDS 1 f
HSETEX h EX 900 FIELDS 1 n 1; HSETEX h FXX KEEPTTL FIELDS 1 g 1; HSETEX one PXAT 1 FIELDS 1 f 1
SADD t 9; SREM t 1; SPOP t; SPOP t 2; SPOP t 9; SMOVE t u 1; SDIFFSTORE new t u; SINTERSTORE new t u; SUNIONSTORE t t u
ZADD z GT 9 a; ZINCRBY z 0.1 a; ZREM z a; ZPOPMIN z; ZPOPMAX z 9; ZMPOP 1 z MIN COUNT 2; BZPOPMIN z 0.01
BZPOPMAX z 0.01; BZMPOP 0.01 1 z MAX; ZREMRANGEBYLEX z - +; ZREMRANGEBYRANK z 0 0; ZREMRANGEBYSCORE z 1 2
ZRANGESTORE new z 0 1; ZDIFFSTORE new 1 z; ZINTERSTORE new 1 z; ZUNIONSTORE new 2 z t
GEOADD geo 1 1 c; GEORADIUS geo 13 38 99 km STORE new; GEORADIUSBYMEMBER geo a 9 km STOREDIST new
GEOSEARCHSTORE new geo FROMMEMBER a BYRADIUS 9 km; PFADD p c; PFMERGE new p; PFDEBUG TODENSE p; PFDEBUG GETREG p
XADD x * a 1; XADD x MAXLEN ~ 1 LIMIT 9 * a 1; XADD x MINID 3 4-* a 1; XTRIM x MAXLEN 1; XTRIM x MAXLEN ~ 0
XDEL x 1-1; XSETID x 9-9; XACK x g 1-1; XCLAIM x g d 0 1-1; XCLAIM x g d 0 9-9 LASTID 3-1; XAUTOCLAIM x g d 0 0
XAUTOCLAIM x g d 900000 0; XREADGROUP GROUP g d STREAMS x >; XREADGROUP GROUP g d NOACK STREAMS x >
XREADGROUP GROUP g c STREAMS x 0; XREADGROUP GROUP g d STREAMS x 0; XGROUP CREATE new g $ MKSTREAM
XGROUP CREATECONSUMER x g d; XGROUP DELCONSUMER x g c; XGROUP SETID x g $; XGROUP DESTROY x g; XACKDEL x g IDS 1 1-1
XDELEX x DELREF IDS 1 1-1; XNACK x g FAIL IDS 1 1-1; XCFGSET x IDMP-DURATION 50; XIDMPRECORD x p i 1-1
VADD v VALUES 2 0 1 b; VREM v a; VSETATTR v a {}
ARSET ar 9 x; ARMSET ar 0 x 9 y; ARDEL ar 0; ARDELRANGE ar 0 9; ARINSERT ar x; ARRING ar 2 x; ARSEEK ar 7
FUNCTION LOAD REPLACE @library; FUNCTION DELETE own; FUNCTION FLUSH; FUNCTION RESTORE @functions REPLACE
""")
READS = commands("""
GET s; MGET s ttl; GETRANGE s 0 1; SUBSTR s 0 1; STRLEN s; LCS s ttl; DIGEST s; GETBIT s 1; BITCOUNT s; BITPOS s 1
BITFIELD_RO s GET u8 0; DBSIZE; DUMP s; EXISTS s; TYPE s; TOUCH s; TTL ttl; PTTL ttl; EXPIRETIME ttl; PEXPIRETIME ttl
KEYS *; SCAN 0 COUNT 99; RANDOMKEY; SORT_RO l; LOLWUT; MEMORY USAGE s; OBJECT ENCODING s; OBJECT FREQ s
OBJECT REFCOUNT s; LINDEX l 0; LLEN l; LPOS l 1; LRANGE l 0 -1; HGET h g; HMGET h f g; HGETALL h; HKEYS h; HVALS h
HLEN h; HEXISTS h g; HSTRLEN h g; HRANDFIELD h 2; HRANDFIELD one; HSCAN h 0; HTTL h FIELDS 1 g; HPTTL h FIELDS 1 g
HEXPIRETIME h FIELDS 1 g; HPEXPIRETIME h FIELDS 1 g; SCARD t; SDIFF t u; SINTER t u; SINTERCARD 2 t u; SUNION t u
SISMEMBER t 1; SMISMEMBER t 1 2; SMEMBERS t; SRANDMEMBER t; SSCAN t 0; ZCARD z; ZCOUNT z 1 2; ZDIFF 1 z; ZINTER 1 z
ZINTERCARD 1 z; ZUNION 1 z; ZLEXCOUNT z - +; ZSCORE z a; ZMSCORE z a; ZRANDMEMBER z; ZRANGE z 0 -1; ZRANGEBYLEX z - +
ZRANGEBYSCORE z 1 2; ZREVRANGE z 0 -1; ZREVRANGEBYLEX z + -; ZREVRANGEBYSCORE z 2 1; ZRANK z a; ZREVRANK z a; ZSCAN z 0
GEODIST geo a b; GEOHASH geo a; GEOPOS geo a; GEORADIUS_RO geo 13 38 99 km; GEORADIUSBYMEMBER_RO geo a 9 km
GEOSEARCH geo FROMMEMBER a BYRADIUS 9 km; PFCOUNT p; PFCOUNT p none; XLEN x; XRANGE x - +; XREVRANGE x + -
XREAD STREAMS x 0; XPENDING x g; XINFO STREAM x FULL; XINFO GROUPS x; XINFO CONSUMERS x g
VCARD v; VDIM v; VEMB v a; VGETATTR v a; VINFO v; VISMEMBER v a; VLINKS v a; VRANDMEMBER v; VRANGE v - + 9; VSIM v ELE a
ARCOUNT ar; ARGET ar 0; ARGETRANGE ar 0 2; ARGREP ar 0 2 EXACT 1; ARINFO ar; ARLASTITEMS ar 1; ARLEN ar; ARMGET ar 0 1
ARNEXT ar; AROP ar 0 2 SUM; ARSCAN ar 0 2; PUBLISH channel text; SPUBLISH channel text
""")
SCRIPTS = [
    [name + ending, script, 0, *read]
    for name, script in (("EVAL", CALL), ("EVALSHA", "@sha"), ("FCALL", "own_read"))
    for ending in ("", "_RO")
    for read in (["GET", "s"], ["PFCOUNT", "p"])
]
IN_VAIN = commands("HSETEX h PXAT 1 FIELDS 1 n 1; HSETEX new PXAT 1 FIELDS 1 n 1")
"""Redis 8 stores an HDEL of a field that never existed, and only on the master. No file shows that it did nothing."""
EXCUSED = {
    "object|idletime": "it fails under the eviction policy that OBJECT FREQ needs",
    "cluster|flushslot": "it needs cluster mode",
    "clusterscan": "it needs cluster mode",
    "trimslots": "it needs cluster mode",
}


class Client:
    """Sends words as they are, and returns replies as they come."""

    def __init__(self, port: int) -> None:
        self.connection = redis.Connection(host="127.0.0.1", port=port, protocol=2, socket_timeout=60)

    def ask(self, *words: Any) -> Any:
        self.connection.send_command(*words)
        return self.connection.read_response()

    def attempt(self, *batch: Words) -> None:
        """Errors are expected."""
        self.connection.send_packed_command(self.connection.pack_commands(batch))
        for _ in batch:
            with suppress(redis.ResponseError):
                self.connection.read_response()

    def number(self, section: str, name: str) -> int:
        return int(self.ask("INFO", section).partition(f"\n{name}:".encode())[2].split()[0])


class Pair:
    """A master and its replica, with append-only files."""

    def __init__(self, lab: Lab, flavour: Flavour) -> None:
        lines = ["appendonly yes", "appendfsync no", "auto-aof-rewrite-percentage 0", "enable-debug-command yes"]
        servers = served_servers(lab, *lines, "maxmemory-policy allkeys-lfu", "hz 100", count=2, flavour=flavour)
        for server in servers:
            lab.start(server)
        servers[1].ask("REPLICAOF", *servers[0].address)
        lab.wait_until(lambda: servers[1].follows(servers[0]), "the replica has a link")
        self.master, self.replica = (Client(one.port) for one in servers)
        rewrites = ("aof_rewrite_in_progress", "aof_rewrite_scheduled")
        lab.wait_until(lambda: not any(self.replica.number("persistence", one) for one in rewrites), "it has a file")
        self.confs = [server_conf.read(["redis-server", str(one.conf_path)], read_files) for one in servers]
        self.listed = dict(flags_of(self.master.ask("COMMAND")))
        self.master.attempt(["SET", "s", 1], ["FUNCTION", "LOAD", LIBRARY.format("own")])
        self.replica.ask("SCRIPT", "LOAD", CALL)
        self.values = {
            "@dump": self.master.ask("DUMP", "s"),
            "@functions": self.master.ask("FUNCTION", "DUMP"),
            "@library": LIBRARY.format("other"),
            "@port": lab.server(flavour).port,
            "@sha": self.master.ask("SCRIPT", "LOAD", CALL),
        }
        self._epoch = 0

    def known(self, some: list[Words]) -> list[Words]:
        return [[self.values.get(word, word) for word in one] for one in some if one[0].lower() in self.listed]

    def reset(self, expired: str = "") -> None:
        """The `DATA`, and then a marker. What has expired is deleted only when the master touches it."""
        self._epoch += 1
        expiry = {
            "": [],
            "keys": [["PEXPIRE", key, 1] for key in KEYS],
            "fields": commands("HPEXPIRE h 1 FIELDS 1 g; HPEXPIRE one 1 FIELDS 1 f"),
        }[expired]
        self.master.attempt(
            *commands("DEBUG SET-ACTIVE-EXPIRE 0; FLUSHALL"),
            ["FUNCTION", "LOAD", "REPLACE", LIBRARY.format("own")],
            *self.known(DATA + expiry),
            ["DEBUG", "SLEEP", 0.003 * bool(expired)],
            ["EVAL", marker.WRITE, 1, marker.KEY, self._epoch],
        )
        assert self.counts() == [0, 0]

    def counts(self) -> list[int]:
        assert self.master.ask("WAIT", 1, 0) == 1
        assert not any(one.number("persistence", "aof_buffer_length") for one in (self.master, self.replica))
        tails = [read_tail(conf) for conf in self.confs]
        assert {one.marker.epoch for one in tails} == {self._epoch}
        return [one.replicated for one in tails]

    def digest(self) -> bytes:
        return self.master.ask("DEBUG", "DIGEST")


def flags_of(listed: list[Any]) -> Iterator[tuple[str, set[bytes]]]:
    for one in listed:
        yield one[0].decode().lower(), set(one[2])
        yield from flags_of(one[9])


@pytest.fixture
def pair(lab: Lab, flavour: Flavour) -> Iterator[Pair]:
    flavour.needs_redis_7("serve counts only in a multi-part append-only file")
    made = Pair(lab, flavour)
    yield made
    made.master.connection.disconnect()
    made.replica.connection.disconnect()


def forms(words: Words, *scripts: str) -> list[list[Words]]:
    """Alone, twice in a transaction, and in scripts."""
    return [[words], [["MULTI"], words, words, ["EXEC"]], *([[one, CALL, 0, *words]] for one in scripts)]


def test_every_command_that_touches_data_is_tried_or_excused(pair: Pair) -> None:
    tried = {"|".join(map(str, one[:length])).lower() for one in WRITES + READS + SCRIPTS for length in (1, 2)}
    touching = {name for name, flags in pair.listed.items() if flags & {b"write", b"readonly", b"may_replicate"}}
    assert len(touching) > 150 and not touching - tried - EXCUSED.keys()
    for words in pair.known(WRITES + READS + SCRIPTS[::2]):  # a read-only script may not call PFCOUNT
        pair.reset()
        pair.master.ask(*words)  # it raises if the arguments are wrong


@pytest.mark.parametrize("expired", ["", "keys", "fields"])
def test_a_write_raises_the_count_of_both_files_alike(pair: Pair, expired: str) -> None:
    wrong = []
    for words in pair.known(WRITES):
        for batch in forms(words, "EVAL") if expired != "fields" or words[0].startswith("H") else ():
            pair.reset(expired)
            before = pair.digest()
            pair.master.attempt(*batch)
            own, copied = pair.counts()
            if own != copied or not (own or expired or pair.digest() == before):
                wrong.append((batch, own, copied))
    assert not wrong, "\n".join(map(str, wrong))


@pytest.mark.parametrize("expired", ["", "keys", "fields"])
def test_a_read_counts_only_as_far_as_the_master_replicates_it(pair: Pair, expired: str) -> None:
    wrong = []
    for words in pair.known(READS + SCRIPTS):
        for batch in forms(words, "EVAL", "EVAL_RO") if expired != "fields" or words[0].startswith("H") else ():
            pair.reset(expired)
            pair.replica.attempt(*batch)
            after_replica = pair.counts()
            pair.master.attempt(*batch)
            own, copied = pair.counts()
            if after_replica != [0, 0] or own != copied or (own and not expired):
                wrong.append((batch, after_replica, own, copied))
    assert not wrong, "\n".join(map(str, wrong))


def test_a_deletion_that_finds_nothing_never_puts_a_replica_ahead(pair: Pair) -> None:
    for words in pair.known(IN_VAIN):
        pair.reset()
        pair.master.ask(*words)
        assert pair.counts() in ([0, 0], [LEAST_REMOVAL_BYTES, 0])


def test_only_a_read_that_a_server_stores_is_left_out(pair: Pair) -> None:
    assert all(b"readonly" in pair.listed[name.decode().lower()] for name in STORED_READS)


@pytest.mark.parametrize("expired", ["keys", "fields"])
def test_expiry_in_the_background_counts_alike(lab: Lab, pair: Pair, expired: str) -> None:
    if expired == "fields" and "hpexpire" not in pair.listed:
        pytest.skip("this server has no expiry of hash fields")
    pair.reset(expired)
    keys = pair.master.ask("DBSIZE")
    pair.master.ask("DEBUG", "SET-ACTIVE-EXPIRE", 1)
    lab.wait_until(lambda: pair.master.ask("DBSIZE") == (0 if expired == "keys" else keys - 1), "they are deleted")
    pair.master.attempt(["DEBUG", "SET-ACTIVE-EXPIRE", 0], ["SET", "last", 1])
    own, copied = pair.counts()
    assert own == copied


def test_eviction_and_the_writes_of_waiting_clients_count_alike(lab: Lab, pair: Pair) -> None:
    waiting = Client(pair.master.connection.port)
    for blocked, write in zip(
        commands("BLMOVE new l LEFT LEFT 0; BZMPOP 0 1 new MIN; XREADGROUP GROUP g d BLOCK 0 STREAMS x >"),
        commands("RPUSH new 1; ZADD new 1 a; XADD x * a 1"),
        strict=True,
    ):
        pair.reset()
        pair.master.ask("XGROUP", "SETID", "x", "g", "$")
        waiting.connection.send_command(*blocked)
        lab.wait_until(lambda: pair.master.number("clients", "blocked_clients"), "the client waits")
        pair.master.ask(*write)
        assert waiting.connection.read_response()
        assert len(set(pair.counts())) == 1, blocked
    waiting.connection.disconnect()
    pair.master.attempt(*commands("CONFIG SET maxmemory 1; GET s; CONFIG SET maxmemory 0; SET last 1"))
    assert pair.master.number("stats", "evicted_keys") and len(set(pair.counts())) == 1
