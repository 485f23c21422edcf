# SPDX-License-Identifier: Apache-2.0
"""The expected content of a fixture, and the same form read from a cluster.

A content maps "DATABASE KEY" to [TYPE, VALUE]. Bytes are written as Latin-1, so that it is JSON.
"""

from gateway import Error, request

DATABASES = 16
YEAR_S = 365 * 86400
LIFE_S = 90 * YEAR_S  # of all that expires


def text(data):
    """Bytes, or lists of them, as in a content."""
    if isinstance(data, list):
        return list(map(text, data))
    return data.decode("latin-1") if isinstance(data, bytes) else data


def call(redis, *words):
    reply = redis(*words)
    assert not isinstance(reply, Error), f"{words[:2]}: {reply}"
    return reply


def pairs(flat):
    return dict(zip(flat[::2], flat[1::2]))


def read_stream(redis, key):
    groups = {}
    for group in map(pairs, text(call(redis, "XINFO", "GROUPS", key))):
        pending = text(call(redis, "XPENDING", key, group["name"], "-", "+", 1 << 30))
        groups[group["name"]] = {"last": group["last-delivered-id"], "pending": [entry[:2] for entry in pending]}
    return {"entries": text(call(redis, "XRANGE", key, "-", "+")), "groups": groups}


READERS = {
    "list": lambda redis, key: text(call(redis, "LRANGE", key, 0, -1)),
    "set": lambda redis, key: sorted(text(call(redis, "SMEMBERS", key))),
    "hash": lambda redis, key: pairs(text(call(redis, "HGETALL", key))),
    "zset": lambda redis, key: text(call(redis, "ZRANGE", key, 0, -1, "WITHSCORES")),
    "stream": read_stream,
}


def read(redis):
    """Returns the content of all databases, and the seconds that are left to each key and hash field that expires."""
    content, lives = {}, {}
    for db in reversed(range(DATABASES)):
        call(redis, "SELECT", db)
        keys = call(redis, "KEYS", "*")
        redis.send(b"".join(request(command, key) for key in keys for command in ("TYPE", "TTL", "GET")))
        for key, (kind, life, string) in [(key, [redis.reply() for _ in range(3)]) for key in keys]:
            name = f"{db} {text(key)}"
            value = READERS[kind](redis, key) if kind in READERS else text(string)
            content[name], lives[name] = [kind, value], life
            if kind == "hash":
                fields = [field.encode("latin-1") for field in value]
                left = call(redis, "HTTL", key, "FIELDS", len(fields), *fields)
                lives |= {f"{name} {field}": life for field, life in zip(value, left)}
    return content, {name: life for name, life in lives.items() if life != -1}
