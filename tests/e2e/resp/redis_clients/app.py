# SPDX-License-Identifier: Apache-2.0
"""redis-py over TLS, with its lock. See test_gateway_clients.py."""

import sys
from concurrent.futures import ThreadPoolExecutor

import redis

_, port, ca, cert, key = sys.argv[1:]
r = redis.Redis("127.0.0.1", int(port), ssl=True, ssl_ca_certs=ca, ssl_certfile=cert, ssl_keyfile=key,
                ssl_check_hostname=True, client_name="py")

assert r.set("py:a", 1, ex=900, nx=True) and r.set("py:a", 2, keepttl=True, get=True) == b"1"
assert r.pipeline().incr("py:a").persist("py:a").ttl("py:a").execute() == [3, True, -1]
assert r.pipeline(transaction=False).set("py:b", "").mget("py:b", "py:c").execute() == [True, [b"", None]]
assert list(r.scan_iter("py:*", count=1)) == [b"py:a", b"py:b"] and r.delete("py:a", "py:c") == 1
assert r.info()["loading"] == 0 and r.client_info()["name"] == "py" and r.command()["get"]["arity"] == 2
with r.pubsub() as listener:
    listener.psubscribe("py*")
    messages = listener.listen()
    assert next(messages)["data"] == 1 and r.publish("python", "hi") == 1 and next(messages)["data"] == b"hi"


def count_watched(pipe):
    before, twin = (int(n or 0) for n in pipe.mget("py:watched", "py:twin"))
    assert before == twin
    pipe.multi()
    pipe.set("py:watched", before + 1).incr("py:twin")


def count(_):
    r.transaction(count_watched, "py:watched", "py:twin")
    with r.lock("py:lock", timeout=600, sleep=0.005) as lock:
        before = int(r.get("py:locked") or 0)
        assert lock.extend(600) and r.ttl("py:lock") > 600 and lock.reacquire() and r.ttl("py:lock") <= 600
        r.set("py:locked", before + 1)


with ThreadPoolExecutor(2) as pool:
    while not r.exists("stop"):
        list(pool.map(count, range(2)))
        assert int(r.get("py:locked")) == int(r.get("py:watched")) == 2 * r.incr("rounds:python")
