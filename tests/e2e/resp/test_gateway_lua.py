# SPDX-License-Identifier: Apache-2.0
"""Scripts and functions: the replies of a real Redis, and what several gateways share."""

import unittest
from concurrent.futures import ThreadPoolExecutor

from gateway import Gateway, GatewayCase, request
from oracle import SERVER, start_redis

# One script in each line.
SCRIPTS = r"""
return {1, 2.9, -2.9, 'x', true, false, {ok = 'a\nb'}, {{}}, nil, 5}
return {{double = 1.5}, {big_number = '1\r2'}, {map = {a = 1}}, {set = {b = 1}}, {err = 'MY own'}, type}
return {verbatim_string = {format = 'mkd', string = 'text'}}
return {redis.error_reply('-A b'), redis.error_reply('word'), redis.status_reply(1), redis.pcall()}
return {redis.pcall('set', 'n', 0.5), redis.pcall('get', 'n'), redis.pcall('get', 'none'), redis.pcall('get', {})}
redis.setresp(3) return {redis.call('get', 'none') == nil, redis.call('ping'), redis.call('mget', 'n', 'none')}
redis.call('set', 'n', 'x') redis.call('incr', 'n')
return {pcall(redis.call, 'incr', 'n')}
return {redis.pcall('nonsense'), redis.pcall('get'), redis.pcall('multi'), redis.pcall('eval', 'return 1', 0)}
error('text')
error({err = 'MY table'})
local t = nil; return t.x
return absent
absent = 1
return +
return {redis.sha1hex('a'), KEYS[1], ARGV[1], #ARGV, _VERSION}
math.randomseed(7) return {tostring(math.random()), math.random(10), math.random(-5, 5), pcall(math.random, 0)}
local t = {5, 1, 4} table.insert(t, 2, 9) table.insert(t, 0) table.remove(t, 1) table.sort(t) return t
local t = {'b', 'a'} table.sort(t, function(a, b) return a > b end) return {t, unpack(t, 2), ('ab'):rep(3)}
local c = coroutine.wrap(function(a) return 2 * coroutine.yield(a + 1) end) return {c(1), c(5), pcall(c)}
return {coroutine.resume(coroutine.create(function() error('inner') end))}
return {('hello world'):gsub('(%w+) (%w+)', '%2 %1'), ('a.b'):find('.', 1, true), ('k=v'):match('^(.-)=(.*)$')}
return {cjson.encode({1, 'a/\0\127"', {}, {x = cjson.null}, 1e20, 0.1, [8] = false}), cjson.encode({[1.5] = 1})}
return {pcall(cjson.encode, {[99] = 1})}
return {select(2, pcall(cjson.encode, type)), select(2, pcall(cjson.encode, 1 / 0))}
return cjson.encode(cjson.decode(' [1e2, -0.5, "\\u00e9\\ud83d\\ude00\\t", {"a": [null, true]}, 0x10, +1] '))
local t = {} for _, s in ipairs{'', '[1,]', '{"a" 1}', '{1}', '[1 2]', '"a', '"\\x"', '"\\ud800"', 'nul', '-', '1 1'} do \
t[#t + 1] = select(2, pcall(cjson.decode, s)) end return t
return {cjson.encode_sparse_array(true, 3), cjson.encode({[99] = 1}), cjson.encode_sparse_array(false, 2)}
return cmsgpack.pack(0, 127, 128, 256, 2^16, 2^32, -32, -33, -128, -129, -2^15 - 1, -2^31 - 1, 0.5, 0.1, 2^63, 1 / 0)
return cmsgpack.pack({}, {1, {2}}, {a = true}, {[2] = false}, nil, type, ('x'):rep(32), ('y'):rep(256))
return {cmsgpack.unpack(cmsgpack.pack(-129, 2^40, 'a', {1, {2}}, -2^31))}
return {{cmsgpack.unpack_one('\1\2', 1)}, {pcall(cmsgpack.unpack, '\146\1')}, {pcall(cmsgpack.unpack, '\196')}}
return {struct.pack('>!4bi4<Hxc2sdfI3', -1, 258, 513, 'abc', 'de', 0.5, 0.25, 2^20), struct.size('!bdh')}
return {struct.unpack('>hBc0s<i3', '\255\254\2abcd\0\1\0\128')}
return {{pcall(struct.unpack, 'i', 'abc')}, {pcall(struct.unpack, 's', 'abc')}, {pcall(struct.pack, 'q')}}
return {bit.tobit(2^32 + 5), bit.bnot(0), bit.band(7, 6, 12), bit.bor(1, 2), bit.bxor(5, 1), bit.bswap(1)}
return {bit.lshift(1, 31), bit.rshift(-1, 28), bit.arshift(-16, 2), bit.rol(-2, 1), bit.ror(1, 33), bit.tohex(255, -4)}
""".replace("\\\n", "").strip().split("\n")

LIBRARY = """#!lua name=bank
redis.register_function('move', function(_, names)
    redis.call('decr', names[1])
    return redis.call('incr', names[2])
end)"""
TOTAL = "return redis.call('get', 'left') + redis.call('get', 'right')"


class Lua(GatewayCase):
    def raw(self, connection, *words):
        connection.send(request(*words) + request("echo", "end"))
        return b"".join(iter(connection.file.readline, b"end\r\n"))

    @unittest.skipUnless(SERVER, "takes redis-tools")
    def test_replies_are_those_of_redis(self):
        oracle = start_redis(self)
        for version in (2, 3):
            for server in (self.redis, oracle):
                server("hello", version)
            replies = [[self.raw(server, "eval", script, 1, "key", "argument") for server in (self.redis, oracle)]
                       for script in SCRIPTS]
            self.assertFalse([(script, *pair) for script, pair in zip(SCRIPTS, replies) if pair[0] != pair[1]])

    @unittest.skipUnless(SERVER, "takes redis-tools")
    def test_libraries_move_to_redis_and_back(self):
        oracle, source = start_redis(self), LIBRARY + "\n-- Redis compresses this." * 50
        self.assertEqual(self.redis("function", "load", "replace", source), b"bank")
        self.assertEqual(oracle("function", "restore", self.redis("function", "dump")), "OK")
        self.assertEqual(self.redis("function", "flush"), "OK")
        self.assertEqual(self.redis("function", "restore", oracle("function", "dump")), "OK")
        self.assertEqual(*(server("function", "list", "withcode") for server in (self.redis, oracle)))

    def test_a_long_script(self):
        sha1 = self.redis("script", "load", "local n = 0\n" + "n = n + 1 -- counts\n" * 2500 + "return n")
        self.assertEqual(self.redis("evalsha", sha1.upper(), 0), 2500)
        second = self.connect(self.enterContext(Gateway(self.cluster)))
        self.assertEqual(second("evalsha", sha1, 0).code, "NOSCRIPT")

    def test_functions_are_atomic_through_two_gateways(self):
        gateways = [self.gateway, self.enterContext(Gateway(self.cluster))]
        self.redis("mset", "left", 0, "right", 0)
        self.redis("function", "load", "replace", LIBRARY)

        def work(r):
            return [(r("fcall", "move", 0, "left", "right"), r("eval_ro", TOTAL, 0)) for _ in range(25)]

        with ThreadPoolExecutor(4) as pool:
            seen = sorted(sum(pool.map(work, [self.connect(g) for g in gateways * 2]), []))
        self.assertEqual(seen, [(n, 0) for n in range(1, 101)])
        self.connect(gateways[1])("function", "load", "replace", LIBRARY.replace("return", "return 1000 +"))
        self.assertEqual(self.redis("fcall", "move", 0, "left", "right"), 1101)

    def test_pipelined_scripts_see_what_another_gateway_wrote_to_undeclared_keys(self):
        script = """local n = redis.call('incr', 'count')
                    redis.call('zadd', 'ranks', -n, n .. ('x'):rep(500))
                    return {n, redis.call('zcard', 'ranks'), redis.call('zcount', 'ranks', -n, -1)}"""
        self.redis("del", "count", "ranks")
        one, other = self.redis, self.connect(self.enterContext(Gateway(self.cluster)))
        seen = []
        for r in [one, one, other] * 10:
            r.send(request("eval", script, 2, "a", "b") * 8)
            seen += [r.reply() for _ in range(8)]
        self.assertEqual(seen, [[n] * 3 for n in range(1, 241)])

    def test_others_go_on_beside_an_endless_script(self):
        other = self.connect()
        self.redis.send(request("eval", "redis.call('set', KEYS[1], 'lost') while true do end", 1, "busy"))
        for _ in range(10_000):
            if other("script", "kill") == "OK":
                break
            self.assertEqual(other.pipeline("multi", "del busy", "exec")[2], [0])
        self.assertRegex(self.redis.reply(), "killed by user|used up its time")
        self.assertIsNone(other("get", "busy"))
