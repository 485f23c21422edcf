# SPDX-License-Identifier: Apache-2.0
"""Data in every encoding of Redis, and a server's contents in a form that can be compared.

`python3 rdb_samples.py PORT` fills the server at that port of 127.0.0.1. The files named *.rdb in
fuzz/corpus/rdb are what the servers of their names saved after that.
"""

import socket
import sys

from gateway import Connection, Error, request

YEAR_2100_MS = 4102444800000
LIBRARY = "#!lua name=sample\nredis.register_function('seven', function() return 7 end)"
# Each width of an integer in a ziplist or listpack, and what only looks like an integer.
INTEGERS = [0, 12, 13, 127, 128, -1, -128, 4095, -4096, 4096, 32767, -32768, 2**23 - 1, -2**23, 2**23, 2**31 - 1,
            -2**31, 2**31, 2**63 - 1, -2**63, 2**63, "007", "-0", "1.0"]
TEXTS = [b"", b"\0\xff\r\n", b"a" * 63, b"b" * 64, b"c" * 300, b"d" * 4096, b"e" * 16378, b"f" * 16384]


def run_all(redis, commands):
    replies = []
    for at in range(0, len(commands), 500):
        redis.send(b"".join(request(*words) for words in commands[at:at + 500]))
        replies += [redis.reply() for _ in commands[at:at + 500]]
    errors = [(words[:2], reply) for words, reply in zip(commands, replies) if isinstance(reply, Error)]
    assert not errors, errors[:3]
    return replies


def pairs(items):
    return [word for pair in items for word in pair]


def fill(redis):
    run_all(redis, [
        *(["set", f"integer:{i}", n] for i, n in enumerate(INTEGERS)),
        *(["set", f"text:{i}", text] for i, text in enumerate(TEXTS)),
        ["set", b"binary\0\xff", 1], ["set", 12345, "a key that is an integer"],
        ["rpush", "list", *INTEGERS, *TEXTS], ["rpush", "list:short", "a", 1],
        *(["sadd", f"set:{bits}", 1, -2, 2**(bits - 1) - 1] for bits in (16, 32, 64)),
        ["sadd", "set:short", "a", "b", 3], ["sadd", "set", *INTEGERS, *TEXTS[:5]],
        ["hset", "hash:short", "z", 1, "a", "", 5, "m"], ["hset", "hash", *pairs(zip(TEXTS[:6], INTEGERS))],
        ["zadd", "zset:short", 1, "a", 0.1, "b", "-inf", "c", "inf", 4, 1e300, "e"],
        ["zadd", "zset", *pairs(zip([1, -0.5, "inf", "-inf", 2**53], TEXTS))],
        ["pfadd", "counter", *range(100)], ["setbit", "bits", 1000, 1],
        *(["xadd", "stream", f"{1 + i // 3}-{i % 3 * 7}", "n", i, *(["more", TEXTS[i % 6]] if i % 16 == 5 else [])]
          for i in range(110)),
        ["xadd", "stream", f"{2**64 - 1}-5", "f", "v"],
        ["xgroup", "create", "stream", "workers", 0], ["xgroup", "create", "stream", "idle", "$"],
        *(["xreadgroup", "group", "workers", who, "count", 2, "streams", "stream", ">"] for who in "babac"),
        ["xack", "stream", "workers", "3-14", "4-0"], ["xdel", "stream", "1-7", "20-0"],
        ["xclaim", "stream", "workers", "a", 0, "1-0", "retrycount", 300, "time", 1000],
        ["xadd", "stream:empty", "maxlen", 0, "5-5", "f", "v"],
        *(["pexpireat", key, YEAR_2100_MS] for key in ("text:1", "list", "stream", "hash:short")),
        ["select", 1], ["set", "list", "another database"], ["select", 15], ["sadd", "last", "x"], ["select", 0]])
    redis("function", "load", LIBRARY)  # Redis 6 has none.


def as_dict(words):
    return dict(zip(words[::2], words[1::2]))


def stream_of(reply):
    """Without clock readings, and what Redis 6 does not count."""
    said = as_dict(reply)
    groups = [(g[b"name"], g[b"last-delivered-id"], [(p[0], p[1], p[3]) for p in g[b"pending"]],
               [(k[b"name"], k[b"pel-count"]) for k in map(as_dict, g[b"consumers"])])
              for g in map(as_dict, said[b"groups"])]
    return said[b"last-generated-id"], said[b"entries"], groups


READS = {
    "string": (lambda key: ["get", key], lambda v: v[:8] + v[16:] if v.startswith(b"HYLL") else v),  # no cached count
    "list": (lambda key: ["lrange", key, 0, -1], list),
    "set": (lambda key: ["smembers", key], sorted),
    "hash": (lambda key: ["hgetall", key], as_dict),
    "zset": (lambda key: ["zrange", key, 0, -1, "withscores"], lambda r: list(zip(r[::2], map(float, r[1::2])))),
    "stream": (lambda key: ["xinfo", "stream", key, "full", "count", 0], stream_of),
}


def contents(redis, idle_consumers=True, delivery_counts=True):
    """{(database, key): (type, value, seconds to live or None)}"""
    found = {}
    for database in reversed(range(16)):
        redis("select", database)
        keys = redis("keys", "*")
        kinds = run_all(redis, [["type", key] for key in keys])
        values = run_all(redis, [READS[kind][0](key) for key, kind in zip(keys, kinds)])
        for key, kind, value, ttl in zip(keys, kinds, values, run_all(redis, [["ttl", key] for key in keys])):
            value = READS[kind][1](value)
            for *_, consumers in value[2] if kind == "stream" and not idle_consumers else []:
                # Entries that XNACK has released have the owner "", which only a gateway lists as a consumer.
                consumers[:] = [(name, pending) for name, pending in consumers if pending and name]
            for _, _, pending, _ in value[2] if kind == "stream" and not delivery_counts else []:
                pending[:] = [entry[:2] for entry in pending]
            found[database, key] = kind, value, None if ttl < 0 else ttl
    return found


if __name__ == "__main__":
    fill(Connection(socket.create_connection(("127.0.0.1", int(sys.argv[1])))))
