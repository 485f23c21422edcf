// SPDX-License-Identifier: Apache-2.0
#include "sim/redis/probes.h"

#include "gateway/resp/word.h"
#include "sim/redis/resp.h"

#include <stdcountof.h>

struct probe {
    /* A bar separates the words of a command, and a tab the commands. */
    const char *commands;
    const char *reply; /* A glob pattern for what resp_describe makes of the last reply. */
};

#define EVAL(code) "eval|" code "|0"
/* A script that only makes assertions. fails() demands an error. */
#define ASSERTIONS(code)                                                                           \
    {EVAL("local function fails(...) assert(not pcall(...)) end " code " return 1"), ":1"}
#define LIBRARY(name, code) "function|load|replace|#!lua name=" name "\n" code
/* Probes load and use this library in one transaction, so others cannot disturb them. */
#define ECHO_LIBRARY                                                                               \
    LIBRARY("echo", "redis.register_function{function_name = 'echo', description = 'Echoes.', "    \
                    "flags = {'no-writes'}, callback = function(keys, args) return args[1] end}")
#define MULTI(commands) "multi\t" commands "\texec"

/* The key "rz" exists only within a transaction. */
static const struct probe probes[] = {
    /* Connections, and commands that are refused. */
    {"echo|hello", "hello"},
    {"nonsense|a|b", "-ERR unknown command 'nonsense', with args beginning with: 'a' 'b'*"},
    {"client|nonsense", "-ERR unknown subcommand 'nonsense'*"},
    {"get", "-ERR wrong number of arguments for 'get' command"},
    {"set|rz|a|nonsense", "-ERR syntax error"},
    {"select|16", "-ERR DB index is out of range"},
    {"exec", "-ERR EXEC without MULTI"},
    {"multi\tmulti\twatch|rz\tset|rz|a\tdiscard\tdiscard", "-ERR DISCARD without MULTI"},
    {"watch|rz\tunwatch\t" MULTI("ping\techo|a"), "\\*2 +PONG a"},
    {MULTI("set|rz|1\tincrby|rz|41\tget|rz\tdel|rz"), "\\*4 +OK :42 42 :1"},
    {"blpop|rz|-1", "-ERR timeout is negative"},

    /* Scripts. */
    {"script|kill", "*"},
    {"function|kill", "*"},
    {"script|flush|sync", "+OK"},
    {"script|exists|ffffffffffffffffffffffffffffffffffffffff", "\\*1 :0"},
    {"script|load|return 1", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"},
    {"eval|return 1|1", "-ERR Number of keys can't be greater than number of args"},
    {EVAL("return ("), "-ERR Error compiling script*"},
    {EVAL("error('boom')"), "-ERR user_script:1: boom script: *"},
    {EVAL("return redis.call('nonsense')"), "-ERR Unknown Redis command called from script*"},
    {EVAL("return redis.call('multi')"), "-ERR This Redis command is not allowed from script*"},
    {EVAL("#!lua flags=no-writes,allow-stale\nreturn redis.call('set', 'rz', 1)"),
     "-ERR Write commands are not allowed from read-only scripts*"},
    {EVAL("#!lua flags=nonsense\nreturn 1"), "-ERR Unexpected flag in script shebang: nonsense"},
    {EVAL("return {1, 'a', {2.9}, true, false, redis.status_reply('A'), redis.error_reply('B c')}"),
     "\\*7 :1 a \\*1 :2 :1 _ +A -B c"},
    {EVAL("return {{double = 1.5}, {map = {a = 1}}, {set = {a = true}}, {big_number = '12'}, "
          "{verbatim_string = {format = 'txt', string = 'v'}}}"),
     "\\*5 1.5 \\*2 a :1 \\*1 a 12 v"},
    ASSERTIONS("redis.setresp(3) redis.call('zadd', 'rz', 1.5, 'a') "
               "assert(redis.call('zscore', 'rz', 'a').double == 1.5) redis.call('del', 'rz') "
               "assert(redis.call('hgetall', 'rz').map and redis.call('smembers', 'rz').set) "
               "assert(redis.call('get', 'rz') == nil) fails(redis.setresp, 4)"),
    ASSERTIONS("assert(redis.acl_check_cmd('get', 'rz')) fails(redis.acl_check_cmd, 'nonsense') "
               "redis.log(redis.LOG_DEBUG, 'a') redis.set_repl(redis.REPL_ALL) "
               "assert(redis.replicate_commands()) fails(redis.log, 9, 'a') fails(redis.call, {}) "
               "assert(redis.sha1hex('') == 'da39a3ee5e6b4b0d3255bfef95601890afd80709')"),

    /* LUA-2: no run can change what a later one finds. */
    ASSERTIONS("fails(function() leak = 1 end) fails(function() return leak end) "
               "fails(function() string.len = nil end) fails(rawset, _G, 'leak', 1) "
               "fails(setmetatable, _G, nil) fails(table.insert, math, 1) "
               "assert(rawget(_G, 'leak') == nil and rawget(_G, 'type') == type) "
               "local n = 0 for _ in pairs(bit) do n = n + 1 end assert(n == 12 and next(bit))"),
    ASSERTIONS("assert(cjson.encode(1 / 3) == '0.33333333333333') cjson.encode_number_precision(2) "
               "assert(cjson.encode(1 / 3) == '0.33') cjson.encode_max_depth(1) "
               "fails(cjson.encode, {{}}) cjson.decode_max_depth(1) fails(cjson.decode, '[[1]]') "
               "fails(cjson.encode, 1 / 0) cjson.encode_invalid_numbers('null') "
               "assert(cjson.encode(1 / 0) == 'null') cjson.decode_invalid_numbers(false) "
               "fails(cjson.decode, 'inf') fails(cjson.encode, {[99] = 1}) "
               "cjson.encode_sparse_array(true) assert(cjson.encode({[99] = 1}) == '{\"99\":1}')"),

    /* The libraries of the interpreter. */
    ASSERTIONS("local t = cjson.decode([=[ {\"a\": [1, -2.5e1, true, false, null, {}, []], "
               "\"b\": \"x\\n\\\"\\u0041\\u00e9\\u20ac\\ud83d\\ude00\"} ]=]) "
               "assert(t.a[2] == -25 and t.a[5] == cjson.null and #t.b == 13) "
               "assert(cjson.encode(t.a) == '[1,-25,true,false,null,{},{}]') "
               "assert(cjson.decode(cjson.encode({b = t.b .. '\\1'})).b == t.b .. '\\1') "
               "for _, bad in ipairs({'{', '[1,', '\"a', '{\"a\" 1}', 'tru', '1 2', '\"\\\\q\"'}) "
               "do fails(cjson.decode, bad) end fails(cjson.encode, type)"),
    ASSERTIONS("local all = {1, -1, -100, 200, 70000, -70000, 2 ^ 40, -2 ^ 40, 1.5, 0.1, true, "
               "false, 'a', ('b'):rep(40), ('c'):rep(300), 300, -300} "
               "local back, map = cmsgpack.unpack(cmsgpack.pack(all, {a = {1}})) "
               "for i, v in ipairs(all) do assert(back[i] == v) end assert(map.a[1] == 1) "
               "assert(select(2, cmsgpack.unpack_one(cmsgpack.pack(7, 8))) == 7) "
               "assert(select(3, cmsgpack.unpack_limit(cmsgpack.pack(7, 8, 9), 2)) == 8) "
               "fails(cmsgpack.unpack, '\\146\\1') fails(cmsgpack.unpack, '\\193') "
               "fails(cmsgpack.pack)"),
    ASSERTIONS("local format = '>bBhHi3lx<I4!4fdc2sBc0' "
               "local all = {-1, 200, -300, 400, -5, 6, 7, 1.5, 0.1, 'ab', 'cd'} "
               "local values = {unpack(all)} values[12], values[13] = 2, 'ef' "
               "local back = {struct.unpack(format, struct.pack(format, unpack(values)))} "
               "for i, v in ipairs(all) do assert(back[i] == v) end assert(back[12] == 'ef') "
               "assert(struct.size('!4bi4') == 8) fails(struct.unpack, 'i4', 'a') "
               "fails(struct.size, 's')"),
    ASSERTIONS(
        "assert(bit.band(12, 10) == 8 and bit.bor(12, 10) == 14 and bit.bxor(12, 10) == 6) "
        "assert(bit.bnot(0) == -1 and bit.tobit(2 ^ 32 + 1) == 1 and bit.lshift(1, 4) == 16) "
        "assert(bit.rshift(-1, 28) == 15 and bit.arshift(-16, 2) == -4) "
        "assert(bit.rol(1, 33) == 2 and bit.ror(2, 1) == 1 and bit.bswap(1) == 2 ^ 24) "
        "assert(bit.tohex(255) == '000000ff' and bit.tohex(255, -2) == 'FF')"),
    ASSERTIONS(
        "local s = 'Job 12: (a (b)) = x_y, x_y' "
        "assert(s:find('12', 1, true) == 5 and s:find('%d+', -30) == 5 and not s:find('^x')) "
        "assert(s:match('%b()') == '(a (b))' and s:match('([%w_]+), %1$') == 'x_y') "
        "assert(s:match('%f[%l]%a-%s') == 'ob ' and s:match('%u?.*()%p') == 25) "
        "assert(s:match('[^a-z%s]') == 'J' and not s:match('%c%x%z')) "
        "local n = 0 for _ in s:gmatch('%a+') do n = n + 1 end assert(n == 7) "
        "assert(('ab'):gsub('(%a)', '%1%0%%') == 'aa%bb%') "
        "assert(('ab'):gsub('.', {a = 1}) == '1b' and ('ab'):gsub('.', s.upper, 1) == 'Ab') "
        "fails(s.find, s, '[a') fails(s.find, s, '(a') fails(s.find, s, '%')"),
    ASSERTIONS(
        "local t = {3, 1} table.insert(t, 2) table.insert(t, 1, 4) table.sort(t) "
        "assert(table.remove(t, 1) == 1 and table.remove(t) == 4 and table.concat(t) == '23') "
        "assert(('ab'):rep(2) == 'abab' and string.format('%d %s', 1, 'a') == '1 a') "
        "math.randomseed(1) assert(math.random() < 1 and math.random(3) <= 3) "
        "assert(math.random(5, 5) == 5 and tonumber('10', 2) == 2 and tostring(1) == '1') "
        "assert(loadstring('return 1')() == 1 and not loadstring('(')) "
        "local parts = {'2', 'return '} "
        "assert(load(function() return table.remove(parts) end)() == 2) "
        "assert(select(2, xpcall(error, function() return 3 end)) == 3) "
        "assert(collectgarbage('count') > 0) collectgarbage()"),
    ASSERTIONS("local co = coroutine.create(function(a) error(coroutine.yield(a + 1), 0) end) "
               "assert(select(2, coroutine.resume(co, 1)) == 2) "
               "assert(select(2, coroutine.resume(co, 'e')) == 'e' and not coroutine.resume(co)) "
               "assert(coroutine.wrap(function() return redis.call('exists', 'rz') end)() == 0) "
               "fails(coroutine.wrap(function() error('e') end))"),

    /* Functions. */
    {MULTI(ECHO_LIBRARY "\tfcall_ro|echo|0|a\tfunction|delete|echo\tfcall|echo|0"),
     "\\*4 echo a +OK -ERR Function not found"},
    {MULTI(ECHO_LIBRARY "\tfunction|list|libraryname|ec*|withcode\tfunction|stats"),
     "\\*3 echo \\*1 \\*8 library_name echo engine LUA functions \\*1 \\*6 name echo description "
     "Echoes. flags \\*1 *no-writes library_code #!lua* running_script * libraries_count *"},
    {MULTI(ECHO_LIBRARY
           "\tfunction|load|#!lua name=echo\nredis.register_function('echo', function() end)"),
     "\\*2 echo -ERR Library 'echo' already exists"},
    {MULTI(ECHO_LIBRARY "\t" LIBRARY("rival", "redis.register_function('echo', function() end)")),
     "\\*2 echo -ERR Function echo already exists"},
    {MULTI(ECHO_LIBRARY "\tfunction|flush|sync\tfunction|dump\tfunction|list"),
     "\\*4 echo +OK * \\*0"},
    {"function|restore|nonsense|replace", "-ERR DUMP payload version or checksum are wrong"},
    {LIBRARY("empty", "local a"), "-ERR No functions registered"},
    {LIBRARY("wrong", "redis.register_function('a-b', function() end)"), "-ERR *names can only*"},
    {"function|load|return 1", "-ERR Missing library metadata"},
};

const struct probe *probe_draw(struct prng *p)
{
    return &probes[prng_below(p, countof(probes))];
}

size_t probe_put(const struct probe *probe, struct reply *to)
{
    const char *at = probe->commands;
    size_t commands_n = 0;

    do {
        size_t words_n = 1;

        for (size_t i = 0; at[i] != '\t' && at[i] != '\0'; i++) {
            words_n += at[i] == '|';
        }
        reply_array(to, words_n);
        while (words_n-- > 0) {
            const size_t n = strcspn(at, "|\t");

            reply_bulk(to, (struct bytes){(const uint8_t *)at, n});
            at += n + 1;
        }
        commands_n++;
    } while (at[-1] != '\0');
    return commands_n;
}

bool probe_accepts(const struct probe *probe, struct bytes reply)
{
    char line[RESP_LINE_MAX];

    return word_matches(word_of(probe->reply), word_of(resp_describe(reply, SIZE_MAX, line)));
}
