# SPDX-License-Identifier: Apache-2.0
"""A case for every data command of the gateway, and the data that it runs on.

A case is one command, or several that together leave the data as they found it. These fields are drawn for each use:

    {k}  a key with the family's data         {m}  an element that the key has      {n}  an index below the size
    {o}  a key with every other element       {u}  an element that it lacks         {b}  a bit of the string
    {d}  a key for results                    {v}  a value of 16 bytes              {whole}  a string of the size
    {dump}  what DUMP returns for the data    {last}  the highest index
"""

import hashlib
import json
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

Words = list[str]


class Size(NamedTuple):
    elements: int
    string_bytes: int
    keys: int
    whole_load: tuple[int, int]  # connections and depth for the cases that touch a whole value


LOAD = (20, 8)
# These lie in a root, in a few pages and in many. The medium string is one value, and the large one has pages.
SIZES = {"small": Size(10, 64, 100, LOAD), "medium": Size(1000, 100_000, 2, (20, 1)), "large": Size(20_000, 2_000_000, 1, (2, 1))}


class Case(NamedTuple):
    commands: str  # separated by semicolons
    is_whole: bool = False
    on_redis: str = ""  # the nearest equivalent, if Redis 7.0 lacks a command


class Family(NamedTuple):
    fill: Callable[[str, list[int], Size], Iterable[Words]]  # for a key, with the numbers of its elements
    cases: list[Case]  # Those that change the data for good come last.


def member(i: int) -> str:
    return f"member:{i:09}"


def text(n: int) -> str:
    return (hashlib.sha256().hexdigest() * (n // 64 + 1))[:n]


def in_parts(command: str, words_of: Callable[[int], Words]) -> Callable[[str, list[int], Size], Iterator[Words]]:
    def fill(key: str, numbers: list[int], _: Size) -> Iterator[Words]:
        for at in range(0, len(numbers), 1000):
            yield [command, key, *(word for i in numbers[at:at + 1000] for word in words_of(i))]
    return fill


def fill_string(key: str, _: list[int], size: Size) -> list[Words]:
    return [["SET", key, text(size.string_bytes)]]


def fill_stream(key: str, numbers: list[int], _: Size) -> Iterator[Words]:
    yield from (["XADD", key, f"{i}-1", "event", member(i)] for i in numbers)
    yield ["XGROUP", "CREATE", key, "group", "0"]
    yield ["XREADGROUP", "GROUP", "group", "consumer", "COUNT", "1000", "STREAMS", key, ">"]


def fill_database(key: str, numbers: list[int], _: Size) -> Iterator[Words]:
    for at in range(0, len(numbers) if key == "k0" else 0, 500):
        yield ["MSET", *(word for i in numbers[at:at + 500] for word in (member(i), "1"))]


def fill_json(key: str, numbers: list[int], _: Size) -> list[Words]:
    document = {"count": 0, "flag": True, "name": "", "queue": [], "members": {member(i): 1 for i in numbers}}
    return [["JSON.SET", key, "$", json.dumps(document)]]


fill_hash = in_parts("HSET", lambda i: [member(i), "1"])
SCRIPT, READING_SCRIPT = "return(redis.call('HINCRBY',KEYS[1],ARGV[1],1))", "return(redis.call('HGET',KEYS[1],ARGV[1]))"
LIBRARY = """#!lua name=cases
redis.register_function('add', function(keys, args) return redis.call('HINCRBY', keys[1], args[1], 1) end)
redis.register_function{function_name='read', flags={'no-writes'},
                        callback=function(keys, args) return redis.call('HGET', keys[1], args[1]) end}"""


def fill_scripts(key: str, numbers: list[int], size: Size) -> Iterator[Words]:
    yield from fill_hash(key, numbers, size)
    if key == "k0":
        yield from (["SCRIPT", "LOAD", SCRIPT], ["SCRIPT", "LOAD", READING_SCRIPT], ["FUNCTION", "LOAD", "REPLACE", LIBRARY])


def sha(script: str) -> str:
    return hashlib.sha1(script.encode()).hexdigest()


def each(*commands: str) -> list[Case]:
    return [Case(c) for c in commands]


def whole(*commands: str) -> list[Case]:
    return [Case(c, is_whole=True) for c in commands]


YEAR_2100 = 4102444800
EXPIRY = each("EXPIRE {k} 9{n}000", "PEXPIRE {k} 9{n}000000", f"EXPIREAT {{k}} {YEAR_2100}", f"PEXPIREAT {{k}} {YEAR_2100}000",
              "TTL {k}", "PTTL {k}", "EXPIRETIME {k}", "PEXPIRETIME {k}", "EXPIRE {k} 9000;PERSIST {k}")
ANY_KEY = [*each("EXISTS {k}", "TYPE {k}", "TOUCH {k}", "OBJECT ENCODING {k}", "MEMORY USAGE {k}"),
           *whole("DUMP {k}", "RESTORE {d} 0 {dump} REPLACE", "COPY {k} {d} REPLACE", "COPY {k} {d};DEL {d}",
                  "COPY {k} {d};UNLINK {d}", "MULTI;RENAME {k} moved;RENAME moved {k};EXEC",
                  "MULTI;RENAMENX {k} moved;RENAMENX moved {k};EXEC", "COPY {k} {d};MOVE {d} 1;SELECT 1;DEL {d};SELECT 0"), *EXPIRY]
FIELD = "FIELDS 1 {m}"
NEAR = "13.05 52.0"

FAMILIES = {
    "string": Family(fill_string, [
        *each("STRLEN {k}", "GETRANGE {k} {n} {n}", "SUBSTR {k} {n} {n}", "SETRANGE {k} {n} {v}", "SETNX {k} {v}", "MSETNX {k} {v} {o} {v}"),
        *whole("GET {k}", "MGET {k} {o}", "GETEX {k} EX 9000", "SET {k} {whole}", "SETEX {k} 9000 {whole}", "PSETEX {k} 9000000 {whole}",
               "GETSET {k} {whole}", "MSET {k} {whole} {o} {whole}", "SET {d} {whole};GETDEL {d}"),
        Case("MSETEX 2 {k} {whole} {o} {whole} EX 9000", True, "MSET {k} {whole} {o} {whole}"),
        Case("DIGEST {k}", True, "BITCOUNT {k}"),
        Case("SET {d} {whole};DELEX {d} IFNE {v}", True, "SET {d} {whole};DEL {d}"),
        Case("SET {d} {whole};DELIFEQ {d} {whole}", True, "SET {d} {whole};GETDEL {d}"),
        *ANY_KEY, Case("APPEND {k} x")]),
    "bitmap": Family(fill_string, [
        *each("GETBIT {k} {b}", "SETBIT {k} {b} 1;SETBIT {k} {b} 0", "BITFIELD {k} INCRBY u8 #{n} 1", "BITFIELD_RO {k} GET u8 #{n}",
              "BITPOS {k} 1 {n}"),
        *whole("BITCOUNT {k}", "BITOP XOR {d} {k} {o}")]),
    # Redis 7.0 has no JSON, so it reads or writes a string of the size instead.
    "json": Family(fill_json, [
        *(Case(commands, True, "GET {k}") for commands in (
            "JSON.GET {k}", "JSON.GET {k} $.members.{m}", "JSON.MGET {k} $.count", "JSON.TYPE {k} $.count", "JSON.STRLEN {k} $.name",
            "JSON.OBJLEN {k} $.members", "JSON.OBJKEYS {k}", "JSON.ARRLEN {k} $.queue", "JSON.ARRINDEX {k} $.queue 1")),
        *(Case(commands, True, "SETRANGE {k} {n} x") for commands in (
            'JSON.SET {d} $ "{whole}"', "JSON.SET {k} $.members.{m} {n}", "JSON.MSET {k} $.count {n}", "JSON.MERGE {k} $.count {n}",
            "JSON.NUMINCRBY {k} $.count 1", "JSON.NUMMULTBY {k} $.count 1", "JSON.TOGGLE {k} $.flag",
            'JSON.STRAPPEND {k} $.name "x";JSON.SET {k} $.name ""', "JSON.ARRAPPEND {k} $.queue 1;JSON.ARRPOP {k} $.queue",
            "JSON.ARRINSERT {k} $.queue 0 1;JSON.ARRTRIM {k} $.queue 1 0", "JSON.ARRAPPEND {k} $.queue 1;JSON.CLEAR {k} $.queue",
            "JSON.SET {k} $.new 1;JSON.DEL {k} $.new", "JSON.SET {k} $.new 1;JSON.FORGET {k} $.new"))]),
    "hyperloglog": Family(in_parts("PFADD", lambda i: [member(i)]), each(
        "PFCOUNT {k}", "PFCOUNT {k} {o}", "PFMERGE {d} {k} {o}", "PFADD {k} {m}", "PFADD {k} {u}")),
    "hash": Family(fill_hash, [
        *each("HGET {k} {m}", "HMGET {k} {m} {u}", "HEXISTS {k} {m}", "HSTRLEN {k} {m}", "HLEN {k}", "HRANDFIELD {k}", "HSCAN {k} 0",
              "HSET {k} {m} {n}", "HMSET {k} {m} 1{n}", "HSETNX {k} {u} {v};HDEL {k} {u}", "HINCRBY {k} {m} 1", "HINCRBYFLOAT {k} {m} 0.5"),
        *whole("HGETALL {k}", "HKEYS {k}", "HVALS {k}"), *ANY_KEY,
        Case(f"HSET {{k}} {{m}} 1;HGETDEL {{k}} {FIELD};HSET {{k}} {{m}} 1", on_redis="HSET {k} {m} 1;HDEL {k} {m};HSET {k} {m} 1"),
        *(Case(f"{command} {FIELD}", on_redis="HSET {k} {m} {n}") for command in (
            "HEXPIRE {k} 9000", "HPEXPIRE {k} 9000000", f"HEXPIREAT {{k}} {YEAR_2100}", f"HPEXPIREAT {{k}} {YEAR_2100}000", "HGETEX {k} EX 9000")),
        Case(f"HSETEX {{k}} EX 9000 {FIELD} {{n}}", on_redis="HSET {k} {m} {n}"),
        *(Case(f"{command} {{k}} {FIELD}", on_redis="HGET {k} {m}") for command in ("HTTL", "HPTTL", "HEXPIRETIME", "HPEXPIRETIME")),
        Case(f"HEXPIRE {{k}} 9000 {FIELD};HPERSIST {{k}} {FIELD}", on_redis="HSET {k} {m} {n};HSET {k} {m} 1")]),
    "list": Family(in_parts("RPUSH", lambda i: [member(i)]), [
        *each("LLEN {k}", "LINDEX {k} {n}", "LRANGE {k} 0 99", "LSET {k} {n} {m}", "LMOVE {k} {k} LEFT RIGHT", "RPOPLPUSH {k} {k}",
              "BLMOVE {k} {k} LEFT RIGHT 1", "BRPOPLPUSH {k} {k} 1"),
        *whole("LRANGE {k} 0 -1", "LPOS {k} {m}", "LINSERT {k} BEFORE {m} {u};LREM {k} 1 {u}", "SORT {k} ALPHA LIMIT 0 10",
               "SORT_RO {k} ALPHA LIMIT 0 10"),
        *each("LPUSH {k} {v};RPOP {k}", "RPUSH {k} {v};LPOP {k}", "LPUSHX {k} {v};BRPOP {k} 1", "RPUSHX {k} {v};BLPOP {k} 1",
              "RPUSH {k} {v};LMPOP 1 {k} LEFT", "RPUSH {k} {v};BLMPOP 1 1 {k} LEFT", "LPUSH {k} {v};LTRIM {k} 0 {last}")]),
    "set": Family(in_parts("SADD", lambda i: [member(i)]), [
        *each("SISMEMBER {k} {m}", "SMISMEMBER {k} {m} {u}", "SCARD {k}", "SRANDMEMBER {k}", "SSCAN {k} 0", "SADD {k} {u};SREM {k} {u}",
              "SMOVE {k} {d} {m};SMOVE {d} {k} {m}"),
        *whole("SMEMBERS {k}", "SINTER {k} {o}", "SUNION {k} {o}", "SDIFF {k} {o}", "SINTERCARD 2 {k} {o}", "SINTERSTORE {d} {k} {o}",
               "SUNIONSTORE {d} {k} {o}", "SDIFFSTORE {d} {k} {o}"),
        Case("SADD {k} {u};SPOP {k}")]),
    "sorted-set": Family(in_parts("ZADD", lambda i: [str(i), member(i)]), [
        *each("ZSCORE {k} {m}", "ZMSCORE {k} {m} {u}", "ZCARD {k}", "ZRANK {k} {m}", "ZREVRANK {k} {m}", "ZCOUNT {k} {n} +inf",
              "ZLEXCOUNT {k} [{m} +", "ZRANDMEMBER {k}", "ZSCAN {k} 0", "ZRANGE {k} 0 9 WITHSCORES", "ZREVRANGE {k} 0 9 WITHSCORES",
              "ZRANGEBYSCORE {k} {n} +inf LIMIT 0 50", "ZREVRANGEBYSCORE {k} {n} -inf LIMIT 0 50", "ZRANGEBYLEX {k} [{m} + LIMIT 0 50",
              "ZREVRANGEBYLEX {k} [{m} - LIMIT 0 50", "ZRANGESTORE {d} {k} 0 9", "ZADD {k} {n} {u};ZREM {k} {u}",
              "ZADD {k} -1 {u};ZREMRANGEBYSCORE {k} -1 -1", "ZADD {k} -1 a{u};ZREMRANGEBYLEX {k} - (b"),
        *whole("ZRANGE {k} 0 -1", "ZINTER 2 {k} {o}", "ZUNION 2 {k} {o}", "ZDIFF 2 {k} {o}", "ZINTERCARD 2 {k} {o}",
               "ZINTERSTORE {d} 2 {k} {o}", "ZUNIONSTORE {d} 2 {k} {o}", "ZDIFFSTORE {d} 2 {k} {o}"),
        *each("ZADD {k} -1 {u};ZPOPMIN {k}", "ZADD {k} 1e9 {u};ZPOPMAX {k}", "ZADD {k} -1 {u};BZPOPMIN {k} 1", "ZADD {k} 1e9 {u};BZPOPMAX {k} 1",
              "ZADD {k} -1 {u};ZMPOP 1 {k} MIN", "ZADD {k} -1 {u};BZMPOP 1 1 {k} MIN", "ZADD {k} -1 {u};ZREMRANGEBYRANK {k} 0 0",
              "ZINCRBY {k} 1 {m}")]),
    "geo": Family(in_parts("GEOADD", lambda i: [f"{13 + i % 141 / 100:.2f}", f"{52 + i // 141 / 100:.2f}", member(i)]), each(
        "GEOPOS {k} {m}", "GEOHASH {k} {m}", f"GEODIST {{k}} {{m}} {member(0)}", f"GEOSEARCH {{k}} FROMLONLAT {NEAR} BYRADIUS 3 km ASC COUNT 10",
        f"GEOSEARCHSTORE {{d}} {{k}} FROMLONLAT {NEAR} BYBOX 4 4 km", f"GEORADIUS {{k}} {NEAR} 3 km", f"GEORADIUS_RO {{k}} {NEAR} 3 km",
        "GEORADIUSBYMEMBER {k} {m} 3 km", "GEORADIUSBYMEMBER_RO {k} {m} 3 km", "GEOADD {k} 13.{b} 52.{n} {m}")),
    "stream": Family(fill_stream, [
        *each("XLEN {k}", "XRANGE {k} {n} + COUNT 100", "XREVRANGE {k} + - COUNT 10", "XREAD COUNT 10 STREAMS {k} {n}", "XINFO STREAM {k}",
              "XPENDING {k} group - + 10", "XAUTOCLAIM {k} group consumer 0 0 COUNT 1", "XCLAIM {k} group consumer 0 {n}-1 FORCE;XACK {k} group {n}-1",
              "XGROUP CREATECONSUMER {k} group {u};XGROUP DELCONSUMER {k} group {u}", "XSETID {k} 99999-1", "XDEL {k} {n}-1"),
        Case("XDELEX {k} IDS 1 {n}-1", on_redis="XDEL {k} {n}-1"), Case("XACKDEL {k} group IDS 1 {n}-1", on_redis="XDEL {k} {n}-1"),
        *each("XADD {k} MAXLEN ~ {last} * event {v}", "XADD {k} * event {v};XTRIM {k} MAXLEN {last}",
              "XADD {k} MAXLEN ~ {last} * event {v};XREADGROUP GROUP group consumer COUNT 1 NOACK STREAMS {k} >")]),
    "scripting": Family(fill_scripts, each(
        f"EVAL {SCRIPT} 1 {{k}} {{m}}", f"EVAL_RO {READING_SCRIPT} 1 {{k}} {{m}}", f"EVALSHA {sha(SCRIPT)} 1 {{k}} {{m}}",
        f"EVALSHA_RO {sha(READING_SCRIPT)} 1 {{k}} {{m}}", "FCALL add 1 {k} {m}", "FCALL_RO read 1 {k} {m}")),
    # Here the size is the number of keys.
    "database": Family(fill_database, [
        *each("INCR {m}", "DECR {m}", "INCRBY {m} 2", "DECRBY {m} 2", "MULTI;INCR {m};GET {m};EXEC", "MULTI;INCR {m};DISCARD",
              "WATCH {m};MULTI;INCR {m};EXEC", "WATCH {m};UNWATCH", "INCRBYFLOAT {m} 0.5", f"LCS {{m}} {member(0)}", "PUBLISH {m} {v}",
              "SPUBLISH {m} {v}", "RANDOMKEY", "SCAN 0", "SCAN 0 COUNT 100", "DBSIZE"),
        *whole("KEYS *1", "SWAPDB 1 2", "SET {m} 1;FLUSHDB", "SET {m} 1;FLUSHALL")]),
}
