# SPDX-License-Identifier: Apache-2.0
"""The clients of test_crashes.py. Each method of Loads is one step of a load, which a thread repeats."""

import collections
import contextlib
import itertools
import random
import re
import threading
import time

from cluster import OK
from gateway import Error, request

LISTS, TOKENS, TRANSACTIONS_PER_LISTS = 6, 10, 150


class Refused(Exception):
    """Nothing was done."""


class Unknown(Exception):
    """It may have been done."""


def elements(text):
    return [int(e) for e in (text or b"").split(b",") if e]


class User:
    """One thread's connections, through the gateway and through the library. Both come back after a failure."""

    def __init__(self, number, seed, kv, cluster, gateway):
        self.number, self.rng, self.counter = number, random.Random(f"{seed}/{number}"), itertools.count(1)
        self.kv, self.cluster, self.gateway = kv, cluster, gateway
        self.connection = self.client = None

    def redis(self, *commands):
        """The replies to a pipeline."""
        try:
            self.connection = self.connection or self.gateway.connect()
            self.connection.send(b"".join(request(*words) for words in commands))
            replies = [self.connection.reply() for _ in commands]
        except OSError as e:
            self.disconnect()
            raise Unknown(e) from None
        if errors := [r for r in replies if isinstance(r, Error)]:
            self.disconnect()  # which also ends a WATCH
            raise (Unknown if any(e.code == "INDETERMINATE" for e in errors) else Refused)(errors)
        return replies

    @contextlib.contextmanager
    def native(self):
        try:
            self.client = self.client or self.kv.Client(self.cluster.yaml, timeout=3, connect_timeout=3, wait=False)
            yield self.client
        except self.kv.Indeterminate as e:
            raise Unknown(e) from None
        except self.kv.Error as e:
            if self.client is not None and not self.client.ready(1):  # The nodes may have new ports.
                self.client.close()
                self.client = None
            raise Refused(e) from None

    def disconnect(self):
        if self.connection is not None:
            self.connection.__exit__()
        self.connection = None

    def close(self):
        self.disconnect()
        if self.client is not None:
            self.client.close()


def by_gateway(user, ops):
    """Runs the appends and reads atomically in one of Redis' ways, and fills in what was read."""
    commands = [("APPEND", key, f"{element},") if op == "append" else ("GET", key) for op, key, element in ops]
    keys, form = sorted({key for _, key, _ in ops}), user.rng.random()
    if len(ops) == 1 and form < 0.7:
        got = user.redis(*commands)
    elif all(op == "read" for op, _, _ in ops) and form < 0.7:
        got = user.redis(("MGET", *[key for _, key, _ in ops]))[0]
    elif form < 0.5:
        ttl = user.rng.choice([[], [("EXPIRE", keys[0], 99999)], [("PERSIST", keys[0])], [("PTTL", keys[0])]])
        got = user.redis(("MULTI",), *commands, *ttl, ("EXEC",))[-1]
    else:
        held, got = dict(zip(keys, user.redis(("WATCH", *keys), *[("GET", key) for key in keys])[1:])), []
        for op, key, element in ops:
            held[key] = (held[key] or b"") + b"%d," % element if op == "append" else held[key]
            got.append(held[key])
        writes = [("SET", key, held[key], "KEEPTTL") for key in {key for op, key, _ in ops if op == "append"}]
        if user.redis(("MULTI",), *writes, ("EXEC",))[-1] is None:
            raise Refused("a watched key has changed")
    for op, value in zip(ops, got):
        op[2] = elements(value) if op[0] == "read" else op[2]


def by_library(user, ops, prefix):
    """Reads the whole range in the place of the single reads."""
    appends = [op for op in ops if op[0] == "append"]

    def body(t):
        held = {key.decode(): value for key, value in t.scan(prefix)}
        ops[:] = [["read", f"{prefix}{i}", elements(held.get(f"{prefix}{i}"))] for i in range(LISTS)] + appends
        for _, key, element in appends:
            held[key] = held.get(key, b"") + b"%d," % element
            t.put(key, held[key])

    with user.native() as client:
        client.transact(body)


class Loads:
    """`wrong` collects what must never happen; `history` and `plain` are judged at the end."""

    def __init__(self, is_synchronous):
        self.is_synchronous = is_synchronous
        self.history, self.wrong, self.plain, self.holders = [], [], {}, []
        self.done, self.is_over = collections.Counter(), threading.Event()

    def prepare(self, user):
        with user.native() as client:
            client.transact(lambda t: [t.put(f"token:{i}", str(i)) for i in range(TOKENS)])

    def repeat(self, load, user):
        with contextlib.closing(user):
            while not self.is_over.wait(user.rng.uniform(0, 0.03)):
                with contextlib.suppress(Refused, Unknown):
                    load(user)
                    self.done[load.__name__] += 1

    def record(self, user, ops, run):
        entry = {"client": user.number, "txn": ops, "status": "unknown", "invoke_ns": time.monotonic_ns(), "return_ns": None}
        self.history.append(entry)
        try:
            run()
            entry.update(status="ok", return_ns=time.monotonic_ns())
        except Refused:
            entry.update(status="fail", return_ns=time.monotonic_ns())
            raise

    def prefixes(self):
        """New lists are begun now and then, so that they stay short."""
        return [f"list:{i}:" for i in range(len(self.history) // TRANSACTIONS_PER_LISTS + 1)]

    def lists(self, user):
        prefix, rng = self.prefixes()[-1], user.rng
        keys = [f"{prefix}{rng.randrange(LISTS)}" for _ in range(rng.choice([1, 1, 2, 2, 3, 4]))]
        ops = [["append", key, next(user.counter) * 100 + user.number] if rng.random() < 0.5 else ["read", key, None]
               for key in keys]
        self.record(user, ops, lambda: by_library(user, ops, prefix) if user.number % 3 == 0 else by_gateway(user, ops))

    def read_lists(self, user, prefix):
        ops = []
        self.record(user, ops, lambda: by_library(user, ops, prefix))

    def check_tokens(self, how, held):
        if sorted(map(int, held.values())) != list(range(TOKENS)):
            self.wrong.append(f"{how} does not show each token once: {held}")

    def tokens(self, user):
        """RENAMENX moves ten values among thirty keys."""
        with user.native() as client, client.transaction(read_only=True) as t:
            held = dict(t.scan("token:"))
        self.check_tokens("a transaction", held)
        user.redis(("RENAMENX", user.rng.choice(list(held)), f"token:{user.rng.randrange(3 * TOKENS)}"))

    def exports(self, user):
        done = user.cluster.avocado("export", "--snapshot", "--prefix", "token:")
        if done.returncode != OK:
            raise Refused(done.stderr)
        self.check_tokens("an export", dict(re.findall(rb"^(token:\d+)\t(\d+)$", done.stdout, re.M)))
        self.is_over.wait(0.3)

    def leases(self, user):
        """A key with a short time to live never ends early, and never comes back."""
        key, ttl, rng = f"lease:{user.number}:{next(user.counter)}", user.rng.randrange(30, 400), user.rng
        forms = [[("SET", key, 1, "NX", "PX", ttl)], [("MULTI",), ("SET", key, 1, "PX", ttl), ("INCR", "lease:n"), ("EXEC",)]]
        began, absent = time.monotonic(), 0
        user.redis(*rng.choice(forms + [[("SET", key, 1, "PX", ttl)]] * self.is_synchronous))
        while absent < 4 and not self.is_over.wait(0.02):
            with contextlib.suppress(Refused, Unknown):
                is_there = rng.choice([lambda: user.redis(("GET", key))[0], lambda: user.redis(("MGET", key, "lease:n"))[0][0],
                                       lambda: user.redis(("SET", key, 2, "XX", "KEEPTTL"))[0]])() is not None
                if is_there and absent:
                    self.wrong.append(f"{key} has come back")
                if not is_there and time.monotonic() - began < ttl / 1000:
                    self.wrong.append(f"{key} has ended before its {ttl} ms")
                absent += not is_there

    def writes(self, user):
        """Plain puts and deletes of keys of their own; `plain` has what each must hold, and in which generation."""
        for _ in range(10):
            key, value = f"plain:{user.number}:{next(user.counter)}", user.rng.randbytes(user.rng.choice([8, 600, 9000]))
            with user.native() as client:
                generation = client.generation
                client.put(key, value)
                if user.rng.random() < 0.7:
                    client.delete(key)
                    value = None
                self.plain[key] = (value, generation)

    def locks(self, user):
        """The recipe of docs/use/locks.md, while former holders release by a plain DEL."""
        mine, began = b"%d:%d" % (user.number, next(user.counter)), time.monotonic()
        try:
            if user.redis(("SET", "lock", mine, "NX", "PX", 500))[0] is None:
                raise Refused("another one holds it")
            taken = time.monotonic()
            token = user.redis(("INCR", "fence"))[0]
            if user.redis(("GET", "lock"))[0] == mine:
                self.holders.append((token, began, taken))
        finally:
            user.redis(("DEL", "lock"))
