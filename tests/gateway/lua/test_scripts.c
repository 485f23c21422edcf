// SPDX-License-Identifier: Apache-2.0
/* Scripts in the engine. The rig has no clock, so a script's time is its count of polls. */
#include "gateway/lua/scripts.h"
#include "tests/gateway/talk.h"

#include <stdcountof.h>

#define FOREVER "while true do end"
#define KILLED "-ERR Script killed by user"
#define NO_MEMORY "-ERR The script needs more memory"
#define NO_STACK "-ERR C stack overflow"
#define READ_ONLY "Attempt to modify a readonly table"

static struct session *third;
static uint64_t clock_now_us;

/* For tests that need the limits of time to come soon. */
static uint64_t fast_clock(void)
{
    return clock_now_us += 1000;
}

static int set_up_all(void **state)
{
    (void)state;
    rig = rig_new_with(RIG_KEYS_MAX, 2 << 20);
    me = &rig->sessions[0];
    other = &rig->sessions[1];
    third = &rig->sessions[2];
    for (size_t i = 0; i < 3; i++) {
        session_vouch(&rig->sessions[i], &rig->user, &rig->user.copied.access);
    }
    return 0;
}

static void send_words(struct session *s, const char *const *words, size_t n)
{
    struct reply request = {.buffer.memory = &rig->store_memory};

    reply_array(&request, n);
    for (size_t i = 0; i < n; i++) {
        reply_text(&request, words[i]);
    }
    session_receive(s, buffer_bytes(&request.buffer));
    buffer_clear(&request.buffer);
    rig_advance(rig);
}

#define SEND(s, ...)                                                                               \
    send_words(s, (const char *[]){__VA_ARGS__}, countof((const char *[]){__VA_ARGS__}))

/* Takes the output as it is now, which must contain `wanted`. */
static void has_said(struct session *s, const char *wanted)
{
    buffer_append(&s->output, (struct bytes){(const uint8_t *)"", 1});
    if (strstr((const char *)buffer_bytes(&s->output).p, wanted) == NULL) {
        fail_msg("wanted %s, got %.300s", wanted, (const char *)buffer_bytes(&s->output).p);
    }
    buffer_clear(&s->output);
}

static void answers(struct session *s, const char *wanted)
{
    rig_answer_all(rig);
    has_said(s, wanted);
}

static void evaluates(const char *script, const char *wanted)
{
    SEND(me, "eval", script, "0");
    answers(me, wanted);
}

static void pass_turns(size_t n)
{
    for (size_t i = 0; i < n; i++) {
        rig_pass_time(rig, 1);
        rig_answer_round(rig);
    }
}

/* The script must let other connections run until it is killed, and leave no write. */
static void check_killable(const char *loop)
{
    char script[512];

    (void)snprintf(script, sizeof(script), "redis.call('set', 'k', 'lost') %s", loop);
    SEND(me, "eval", script, "1", "k");
    pass_turns(40);
    if (buffer_length(&me->output) > 0) {
        has_said(me, loop);
    }
    say(other, "script kill");
    has_said(other, "+OK");
    answers(me, KILLED);
    TALK(me, "get k", "$-1");
}

TEST(no_loop_escapes_the_bounds) /* LUA-3 */
{
    static const char *const loops[] = {
        FOREVER,
        "while true do pcall(function() " FOREVER " end) end",
        "xpcall(error, function() " FOREVER " end)",
        "coroutine.wrap(function() while true do pcall(function() " FOREVER " end) end end)()",
        "local c = coroutine.wrap(function() while true do coroutine.yield() end end) "
        "while true do c() end",
        "while true do redis.call('ping') end",
        "string.rep('a', 50):find(string.rep('a*', 50) .. 'b')",
        "string.rep('a', 1e6):find(string.rep('a', 5e5) .. 'b', 1, true)",
        "string.rep('(', 1e6):gsub('%b()', '')",
        "table.insert({}, -2^31, 1)",
        "local t = {1, 2, 3, 4} for i = 28, 2, -1 do t[2^i + 1] = 1 end "
        "while true do table.foreachi(t, math.randomseed) end",
        "local s, t = string.rep('a', 1e5), {} for i = 1, 1e4 do t[i] = s end table.sort(t)",
        "local t = {} for i = 1, 200 do t = {t, t} end cjson.encode(t)",
        "local t = {} for i = 1, 16 do t = {t, t, t, t, t, t, t, t} end cmsgpack.pack(t)",
        "local t = {} for i = 1, 200 do t = {t, t} end return t",
        "load(math.random)",
    };

    rig->engine.clock_us = fast_clock;
    for (size_t i = 0; i < countof(loops); i++) {
        check_killable(loops[i]);
    }
    TALK(me, "script kill", "-NOTBUSY");
}

TEST(time_ends_a_script) /* LUA-5 */
{
    rig->engine.clock_us = fast_clock;
    evaluates("redis.call('set', 'k', 1) " FOREVER, "-ERR The script has used up its time");
    TALK(me, "get k", "$-1");
    SEND(me, "function", "load", "#!lua name=slow\n" FOREVER);
    answers(me, "FUNCTION LOAD timeout");
    evaluates("return string.rep('', 2^40)", "$0");
}

TEST(memory_and_stack_end_a_script) /* LUA-3 */
{
    rig->engine.memory_max = 32 << 20;
    evaluates("redis.call('set', 'k', 1) local t = {} "
              "while true do pcall(function() t[#t + 1] = {} end) end",
              NO_MEMORY);
    evaluates("local s = 'x' while true do s = s .. s end", NO_MEMORY);
    evaluates("return pcall(string.rep, 'ab', 2^62)", NO_MEMORY);
    evaluates("local function f() ('x'):gsub('.', f) end f()", NO_STACK);
    evaluates("string.rep('a', 1e5):find(string.rep('a?', 1e5))", NO_STACK);
    evaluates("cjson.decode_max_depth(1e6) cjson.decode(string.rep('[', 1e5))", "-ERR");
    evaluates("cmsgpack.unpack(string.rep('\\145', 1e5))", "-ERR");
    evaluates("local function f() return 1 + f() end f()", "stack overflow");
    evaluates("local function f() coroutine.wrap(f)() end f()", "stack overflow");
    evaluates("return select(2, loadstring(string.rep('(', 1e4)))", "too many syntax levels");
    evaluates("local t = {} for i = 1, 7999 do t[i] = 'a' end "
              "return redis.call('exists', unpack(t))",
              ":0");
    evaluates("return unpack({}, -2^31, 2^31 - 1)", "too many results");
    TALK(me, "get k;script flush", "$-1 +OK");
    assert_int_equal(rig->user.scripts->memory.used, 0);
}

TEST(memory_may_run_out_anywhere)
{
    bool is_done = false;

    evaluates("return 1", ":1");
    for (size_t limit = 0; !is_done; limit += 509) {
        TALK(me, "script flush", "+OK");
        rig->user.scripts->memory.limit = limit;
        SEND(me, "eval", "return redis.call('incr', 'n') + #cjson.decode('[1, 2]')", "0");
        is_done = strcmp(heard(me), ":3") == 0;
        assert_true(limit < 1 << 20);
    }
}

TEST(nothing_outlasts_a_run) /* LUA-2 */
{
    static const char *const writes[] = {
        "x = 1",
        "rawset(_G, 'x', 1)",
        "rawset(redis, 'call', 1)",
        "setmetatable(string, nil)",
        "table.insert(math, 1)",
        "getmetatable('').__index = {}",
        "getmetatable('').__index.len = 1",
        "getmetatable(cjson).__index = {}",
        "getfenv(type).x = 1",
        "select(2, pairs(_G)).x = 1",
        "rawget(_G, 'bit').band = 1",
    };

    for (size_t i = 0; i < countof(writes); i++) {
        evaluates(writes[i], READ_ONLY);
    }
    evaluates("for k, v in pairs(_G) do if type(v) == 'table' and k ~= 'KEYS' and k ~= 'ARGV' then "
              "assert(not pcall(rawset, v, 1, 1), k) end end return 1",
              ":1");
    for (int i = 0; i < 2; i++) {
        evaluates("local t = type(redis) setfenv(0, {}) setfenv(1, {}) return t", "table");
        evaluates("return loadstring('return type(KEYS)')()", "table");
        evaluates("local t = cjson.encode(1/3) cjson.encode_number_precision(2) return t",
                  "0.33333333333333");
    }
    evaluates("for _, k in ipairs{'io', 'debug', 'require', 'package', 'dofile', 'loadfile', "
              "'print', 'newproxy', 'module'} do assert(rawget(_G, k) == nil, k) end return 1",
              ":1");
    evaluates("assert(next(os) == 'clock' and next(os, 'clock') == nil) return 1", ":1");
    evaluates("return select(2, loadstring(string.dump(function() end)))", "binary chunks");
    evaluates("local s = string.dump(function() end) "
              "return select(2, load(function() local t = s s = nil return t end))",
              "binary chunks");
    evaluates("\033Lua", "binary chunks");
    SEND(me, "function", "load",
         "#!lua name=l\nlocal n = 0 redis.register_function('f', function() "
         "assert(not rawget(_G, 'KEYS')) n = n + 1 return n end)");
    answers(me, "$1");
    TALK(me, "fcall f 0;fcall F 0", ":1 :1");
}

TEST(users_share_only_functions) /* LUA-1, LUA-6 */
{
    static struct user guest;
    struct session *s = &rig->sessions[3];
    char sha1[ENGINE_SHA1_TEXT];

    guest = (struct user){.name = "guest", .habits = rig->user.habits, .value_max = 100};
    engine_add_user(&rig->engine, &guest);
    session_vouch(s, &guest, &guest.copied.access);
    rig->engine.sha1(word_of("return 1"), sha1);
    evaluates("return 1", ":1");
    SEND(s, "script", "exists", sha1);
    answers(s, ":0");
    rig->engine.clock_us = fast_clock;
    SEND(me, "eval", FOREVER, "0");
    pass_turns(40);
    say(s, "script kill;script flush");
    has_said(s, "-NOTBUSY");
    say(other, "function kill");
    has_said(other, "-BUSY");
    TALK(other, "script kill", "+OK");
    answers(me, KILLED);
    SEND(me, "evalsha", sha1, "0");
    answers(me, ":1");

    SEND(me, "function", "load",
         "#!lua name=l\nredis.register_function('f', function(_, a) "
         "return redis.call('incr', a[1]) end)");
    answers(me, "$1");
    assert_int_equal(access_add(&other->peer_access, "read,write:f"), 0);
    TALK(other, "fcall f 0 fine;fcall f 0 secret;function flush;function delete l",
         ":1 -NOPERM -NOPERM -NOPERM");
    other->peer_access = (struct access){0};
    assert_int_equal(access_add(&other->peer_access, "scan,status:"), 0);
    TALK(other, "function list withcode;function dump", "-NOPERM -NOPERM");
}

TEST(a_slow_script_holds_up_nobody) /* LUA-4 */
{
    rig->engine.clock_us = fast_clock;
    say(third, "append k a");
    say(third, "rename k k");
    SEND(me, "eval", "redis.call('append', 'k', 'lost') " FOREVER, "1", "k");
    say(other, "append k b;append k c");
    pass_turns(100);
    has_said(other, ":3");
    say(third, "multi;append k d;set j 1;exec");
    pass_turns(20);
    has_said(third, ":4");
    assert_int_equal(buffer_length(&me->output), 0);
    answers(me, "-ERR The script has used up its time");
    TALK(me, "get k", "$4 abcd");
}

TEST(a_user_can_ask_to_be_told_busy) /* LUA-4 */
{
    rig->engine.clock_us = fast_clock;
    TALK(me, "config set busy-reply-threshold 10", "+OK");
    SEND(me, "eval", FOREVER, "0");
    pass_turns(40);
    TALK(other, "multi;exec;ping;script kill", "+OK -EXECABORT -BUSY +OK");
    answers(me, KILLED);
    TALK(other, "ping", "+PONG");
}

TEST(a_slow_script_commits_while_its_key_is_written) /* LUA-4 */
{
    char wanted[32];
    int n = 0;

    rig->engine.clock_us = fast_clock;
    SEND(me, "eval", "for i = 1, 2e5 do end return redis.call('incrby', 'k', 1000)", "1", "k");
    for (; buffer_length(&me->output) == 0; n++) {
        assert_true(n < 200);
        say(other, "incr k");
        pass_turns(10);
    }
    answers(me, ":10");
    (void)snprintf(wanted, sizeof(wanted), "$4 %d", 1000 + n);
    TALK(third, "get k", wanted);
}

/* Another client changes both keys between the script's two reads. */
static void check_torn_read(const char *astray)
{
    char script[256];

    (void)snprintf(script, sizeof(script),
                   "if redis.call('get', 'a') ~= redis.call('get', 'b') then %s end return 7",
                   astray);
    TALK(me, "mset a 1 b 1", "+OK");
    SEND(me, "eval", script, "0");
    rig_answer(rig, AVO_OK);
    rig_advance(rig);
    rig_put(rig, "a", "2");
    rig_put(rig, "b", "2");
    HEARS(me, ":7");
}

TEST(a_failure_counts_only_for_values_of_one_instant) /* LUA-5 */
{
    const uint64_t before = rig->engine.counters.updates_repeated;

    check_torn_read("error('torn')");
    check_torn_read(FOREVER);
    check_torn_read("string.rep('x', 2^30)");
    assert_int_equal(rig->engine.counters.updates_repeated, before + 3);
}

TEST(an_error_keeps_the_writes_and_an_abort_drops_them) /* LUA-5 */
{
    evaluates("redis.call('set', 'kept', 1) error('late')", "user_script:1: late script: ");
    say(me, "set a 1");
    say(me, "incr a;eval redis.call('incr','a')string.rep('x',2^30) 1 a;incr a;get kept");
    HEARS(me, "+OK :2 -ERR :3 $1 1");
    TALK(me, "multi;incr a;eval string.rep('x',2^30) 0;exec;get a",
         "+OK +QUEUED +QUEUED -ERR $1 3");
}

TEST(scripts_wait_side_by_side)
{
    static const char script[] = "local mine = ARGV[1] "
                                 "return coroutine.wrap(function() redis.call('incr', mine) "
                                 "return mine .. ARGV[1] end)()";

    SEND(me, "eval", script, "0", "x");
    SEND(other, "eval", script, "0", "y");
    assert_int_equal(rig_asks(rig), 2);
    HEARS(me, "$2 xx");
    HEARS(other, "$2 yy");
    rig_pass_time(rig, 60000);
    assert_int_equal(scripts_usage(&rig->user).interpreter_bytes, 0);
}

TEST(scripts_of_a_batch_read_further_keys_together) /* LUA-7 */
{
    static const char chase[] = "return redis.call('incr', redis.call('get', ARGV[1]) or 'none')";

    TALK(me, "mset p1 x p2 y x 10 y 20;pexpire x 5000", "+OK :1");
    say(third, "mset q 1 r 1");
    SEND(me, "eval", chase, "2", "q", "r", "p1");
    SEND(other, "eval", chase, "2", "q", "r", "p2");
    HEARS(me, ":11");
    HEARS(other, ":21");
    HEARS(third, "+OK");
    TALK(me, "exists none;pttl x;eval return(redis.call('pttl','x')) 2 q r", ":0 :5000 :5000");
    say(me,
        "eval return(redis.call('incr','n1')) 2 q r;eval return(redis.call('incr','n2')) 2 q r");
    rig_answer_round(rig);
    assert_int_equal(rig_asks(rig), 2);
    HEARS(me, ":1 :1");
}

TEST(scripts_see_further_keys_that_they_had_guessed_absent) /* LUA-7 */
{
    static const char both[] =
        "eval return(redis.call('incr','n1')) 2 q r;eval return(redis.call('incr','n2')) 2 q r";

    TALK(me, both, ":1 :1");
    TALK(me, both, ":2 :2");
    rig_put(rig, "n2", "7");
    TALK(me, both, ":3 :8");
    TALK(other, "pexpire n1 5000", ":1");
    TALK(me, both, ":4 :9");
    TALK(me, both, ":5 :10");
    TALK(me, "eval return(redis.call('pttl','n1')) 2 q r;eval return(1) 2 q r", ":5000 :1");
}

TEST(the_cache_evicts_loaded_scripts_last)
{
    static char large[(SCRIPTS_BYTES_MAX >> 5) + 1];
    char sha1[ENGINE_SHA1_TEXT];

    SEND(me, "script", "load", "return 5");
    answers(me, "$40");
    memset(large, ' ', sizeof(large) - 1);
    for (size_t i = 0; i < 34; i++) {
        large[i] = '\n';
        evaluates(large, "$-1");
    }
    assert_true(scripts_usage(&rig->user).scripts_bytes <= SCRIPTS_BYTES_MAX);
    rig->engine.sha1(word_of("return 5"), sha1);
    SEND(me, "evalsha", sha1, "0");
    answers(me, ":5");
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up_all, tear_down)
    const struct CMUnitTest tests[] = {
        CASE(no_loop_escapes_the_bounds),
        CASE(time_ends_a_script),
        CASE(memory_and_stack_end_a_script),
        CASE(memory_may_run_out_anywhere),
        CASE(nothing_outlasts_a_run),
        CASE(users_share_only_functions),
        CASE(a_slow_script_holds_up_nobody),
        CASE(a_user_can_ask_to_be_told_busy),
        CASE(a_slow_script_commits_while_its_key_is_written),
        CASE(a_failure_counts_only_for_values_of_one_instant),
        CASE(an_error_keeps_the_writes_and_an_abort_drops_them),
        CASE(scripts_wait_side_by_side),
        CASE(scripts_of_a_batch_read_further_keys_together),
        CASE(scripts_see_further_keys_that_they_had_guessed_absent),
        CASE(the_cache_evicts_loaded_scripts_last),
    };

    (void)set_up;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
