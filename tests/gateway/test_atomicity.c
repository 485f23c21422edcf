// SPDX-License-Identifier: Apache-2.0
/* What belongs to a step: its scans (GW-34), limits (GW-35), time (GW-36) and rights (GW-37). */
#include "tests/gateway/talk.h"

#include <stdcountof.h>

enum { MANY = 600 };

#define TOO_LONG                                                                                   \
    "0123456789012345678901234567890123456789012345678901234567890123456789"                       \
    "0123456789012345678901234567890"
_Static_assert(sizeof(TOO_LONG) - 1 == RIG_VALUE_MAX + 1, "it is one byte too long");

static int set_up_with(size_t value_max)
{
    rig = rig_new_with((size_t)4 * MANY, value_max);
    me = &rig->sessions[0];
    other = &rig->sessions[1];
    for (size_t i = 0; i < RIG_SESSIONS; i++) {
        session_vouch(&rig->sessions[i], &rig->user, &rig->user.copied.access);
    }
    return 0;
}

static int set_up_all(void **state)
{
    (void)state;
    return set_up_with(RIG_VALUE_MAX);
}

static int set_up_for_objects(void **state)
{
    (void)state;
    return set_up_with(1 << 20);
}

/* Sends a script. `say` cannot, because it splits at spaces. */
static void send_script(struct session *s, const char *command, const char *script, const char *key)
{
    struct reply request = {.buffer.memory = &rig->store_memory};

    reply_array(&request, key == NULL ? 3 : 4);
    reply_text(&request, command);
    reply_text(&request, script);
    reply_text(&request, key == NULL ? "0" : "1");
    if (key != NULL) {
        reply_text(&request, key);
    }
    session_receive(s, buffer_bytes(&request.buffer));
    buffer_clear(&request.buffer);
    rig_advance(rig);
}

#define EVALUATES(script, replies)                                                                 \
    do {                                                                                           \
        send_script(me, "eval", script, NULL);                                                     \
        HEARS(me, replies);                                                                        \
    } while (0)

static bool is_answered(const struct session *s)
{
    return buffer_length(&s->output) > 0;
}

static void put_many(const char *prefix)
{
    char key[32];

    for (unsigned i = 0; i < MANY; i++) {
        (void)snprintf(key, sizeof(key), "%s%u", prefix, i);
        rig_put(rig, key, "v");
    }
}

/* ---- scans ---- */

TEST(only_one_script_takes_the_free_seat)
{
    static const char claim[] = "if #redis.call('keys', 'seat:*') > 0 then return 0 end "
                                "redis.call('set', KEYS[1], 1) return 1";
    static const char *const seats[RIG_SESSIONS] = {"seat:a", "seat:b", "seat:c", "seat:d"};
    unsigned winners = 0;

    for (size_t i = 0; i < RIG_SESSIONS; i++) {
        send_script(&rig->sessions[i], "eval", claim, seats[i]);
    }
    while (rig_asks(rig) > 0) {
        rig_answer_round(rig);
    }
    for (size_t i = 0; i < RIG_SESSIONS; i++) {
        winners += strcmp(heard(&rig->sessions[i]), ":1") == 0;
    }
    assert_int_equal(winners, 1);
    TALK(me, "dbsize", ":1");
}

TEST(a_key_that_another_gateway_adds_before_the_commit_is_seen)
{
    static const struct {
        const char *commands, *replies, *left;
    } cases[] = {
        {"multi;dbsize;exec", "+OK +QUEUED *1 :2", ":2"},
        {"multi;keys p*;exec", "+OK +QUEUED *1 *1 $7 phantom", ":2"},
        {"multi;scan 0 match p*;exec", "+OK +QUEUED *1 *2 $1 0 *1 $7 phantom", ":2"},
        {"multi;flushdb;exec", "+OK +QUEUED *1 +OK", ":0"},
        {"swapdb 0 1", "+OK", ":0"},
    };

    for (size_t i = 0; i < countof(cases); i++) {
        TALK(me, "flushall;set a 1", "+OK +OK");
        say(me, cases[i].commands);
        rig_put(rig, "phantom", "1");
        HEARS(me, cases[i].replies);
        TALK(me, "dbsize", cases[i].left);
    }
}

TEST(a_scan_sees_the_commands_before_it_and_not_those_behind)
{
    TALK(me, "mset b 1 d 1 f 1", "+OK");
    TALK(me, "multi;scan 0;del b;exec", "+OK +QUEUED +QUEUED *2 *2 $1 0 *3 $1 b $1 d $1 f :1");
    EVALUATES(
        "redis.call('mset', 'a', 1, 'e', 1, 'g', 1) redis.call('del', 'd') "
        "local cursor, all = '0', '' repeat local page = redis.call('scan', cursor, 'count', 1) "
        "cursor, all = page[1], all .. table.concat(page[2]) until cursor == '0' return all",
        "$4 aefg");
    EVALUATES("redis.call('del', 'e') redis.call('sadd', 'e', 1) "
              "return redis.call('scan', 0, 'type', 'set')[2]",
              "*1 $1 e");
    EVALUATES("redis.call('del', 'a', 'e', 'f', 'g') redis.call('set', 'z', 1) "
              "return redis.call('randomkey')",
              "$1 z");
}

TEST(a_script_that_scans_commits_while_this_gateway_adds_keys)
{
    char command[32];
    unsigned n = 0;

    send_script(me, "eval", "return redis.call('set', 'count', #redis.call('keys', 'job:*'))",
                NULL);
    for (; !is_answered(me); n++) {
        assert_true(n < 30);
        (void)snprintf(command, sizeof(command), "set job:%u 1", n);
        say(other, command);
        (void)snprintf(command, sizeof(command), "lpush job:list%u 1", n);
        say(&rig->sessions[2], command);
        rig_answer_round(rig);
    }
    HEARS(me, "+OK");
    assert_null(strchr(heard(other), '-'));
}

/* ---- limits ---- */

TEST(a_limit_discards_the_whole_transaction)
{
    static const char *const commands[] = {
        "set new " TOO_LONG,      "setrange new 67108864 x",  "setbit new 536870912 1",
        "mset a 1 new " TOO_LONG, "hset new field " TOO_LONG, "srandmember set -999999999",
        "getset new " TOO_LONG,
    };
    char text[256];

    TALK(me, "set old 1;sadd set 1", "+OK :1");
    for (size_t i = 0; i < countof(commands); i++) {
        (void)snprintf(text, sizeof(text), "multi;del old;%s;exec;exists old", commands[i]);
        TALK(me, text, "+OK +QUEUED +QUEUED -ERR :1");
    }
}

TEST(a_message_that_is_too_long_is_refused_before_the_commit)
{
    rig->user.shares_channels = true;
    TALK(me, "multi;set k 1;publish news " TOO_LONG ";exec;exists k",
         "+OK +QUEUED -ERR -EXECABORT :0");
}

TEST(a_script_cannot_catch_a_limit)
{
    EVALUATES("redis.call('set', 'k', 1) redis.pcall('set', 'new', '" TOO_LONG "') return 1",
              "-ERR");
    EVALUATES("redis.call('set', 'k', 1) redis.pcall('get', string.rep('k', 65537)) return 1",
              "-ERR");
    EVALUATES("redis.call('set', 'k', 1) redis.call('keys', string.rep('k', 9000))", "-ERR");
    TALK(me, "exists k", ":0");
}

TEST(errors_that_redis_has_too_fail_only_their_command)
{
    TALK(me, "multi;set k v;incr k;lpush k 1;mset a 1 b;exec;get k",
         "+OK +QUEUED +QUEUED +QUEUED +QUEUED *4 +OK -ERR -WRONGTYPE -ERR $1 v");
}

TEST(a_limit_fails_no_other_step_of_the_batch)
{
    TALK(me, "append k a;append k " TOO_LONG ";append k b;get k", ":1 -ERR :2 $2 ab");
}

/* ---- rights ---- */

static void keep_only(const char *rule)
{
    memset(&rig->user.copied.access, 0, sizeof(rig->user.copied.access));
    assert_int_equal(access_add_typed(&rig->user.copied.access, rule), OK);
}

static void permit_everything(void)
{
    memset(&rig->user.copied.access, 0, sizeof(rig->user.copied.access));
}

TEST(queued_commands_need_their_rights_at_exec)
{
    static const char *const commands[] = {"get pay:a", "set pay:a 1", "publish pay:news 1",
                                           "keys *"};
    char text[64];

    for (size_t i = 0; i < countof(commands); i++) {
        (void)snprintf(text, sizeof(text), "multi;set web:a 1;%s", commands[i]);
        TALK(me, text, "+OK +QUEUED +QUEUED");
        keep_only("read,write:web:");
        TALK(me, "exec;exists web:a", "-NOPERM :0");
        permit_everything();
    }
}

/* The first COPY waits for its target, and the second checks its rights again when it runs. */
TEST(a_transaction_that_loses_a_right_halfway_is_not_torn)
{
    enum { ANSWERS_MAX = 8 };
    static struct access narrow;

    assert_int_equal(access_add_typed(&narrow, "read,write:web:"), OK);
    for (int answers_n = 0; answers_n < ANSWERS_MAX; answers_n++) {
        bool is_refused;

        TALK(me, "flushall;set web:a 1", "+OK +OK");
        TALK(me, "multi;copy web:a web:b db 1;copy web:a pay:a;set web:c 1",
             "+OK +QUEUED +QUEUED +QUEUED");
        say(me, "exec");
        for (int i = 0; i < answers_n && rig_asks(rig) > 0; i++) {
            rig_answer(rig, AVO_OK);
        }
        me->peer_access = narrow;
        is_refused = strcmp(heard(me), "-NOPERM") == 0;
        memset(&me->peer_access, 0, sizeof(me->peer_access));
        TALK(me, "exists pay:a web:c", is_refused ? ":0" : ":2");
    }
}

TEST(a_command_behind_a_slow_one_needs_its_rights_when_it_starts)
{
    rig->user.habits.pipeline = PIPELINE_SERIAL;
    say(me, "set web:a 1;set pay:a 1");
    keep_only("read,write:web:");
    HEARS(me, "+OK -NOPERM");
}

TEST(a_waiter_without_rights_takes_nothing)
{
    struct session *pusher = &rig->sessions[2];
    static struct access narrow;

    assert_int_equal(access_add_typed(&narrow, "read,write:web:"), OK);
    TALK(me, "blpop pay:jobs 0", "");
    TALK(other, "blpop pay:jobs 0", "");
    me->peer_access = narrow;
    TALK(pusher, "rpush pay:jobs secret", ":1");
    HEARS(me, "-NOPERM");
    HEARS(other, "*2 $8 pay:jobs $6 secret");
}

TEST(a_waiter_needs_its_rights_to_all_of_its_keys)
{
    TALK(me, "blpop web:jobs pay:jobs 0", "");
    keep_only("read,write:web:");
    TALK(other, "rpush web:jobs a", ":1");
    HEARS(me, "-NOPERM");
    TALK(other, "llen web:jobs", ":1");
}

/* ---- long steps ---- */

TEST(a_long_command_lets_other_connections_run)
{
    unsigned answered = 0;

    EVALUATES("for i = 1, 30000 do redis.call('zadd', 'board', i, i) end", "$-1");
    say(me, "zunion 1 board");
    while (!is_answered(me)) {
        say(other, "get k");
        rig_answer_round(rig);
        answered += is_answered(other) && rig->engine.are_batches_due;
        buffer_clear(&other->output);
    }
    buffer_clear(&me->output);
    assert_in_range(answered, 2, 1000);
}

TEST(a_long_reader_ends_while_another_gateway_overwrites_its_keys)
{
    static const char *const commands[] = {"eval_ro", "eval"};

    for (size_t i = 0; i < 2; i++) {
        send_script(me, commands[i],
                    "local both = redis.call('mget', 'a', 'b') for i = 1, 2e7 do end "
                    "return both[1] == both[2]",
                    "a");
        for (unsigned ms = 0; !is_answered(me); ms++) {
            if (ms % 20 == 0) {
                rig_put(rig, "a", ms % 40 == 0 ? "even" : "odd");
                rig_put(rig, "b", ms % 40 == 0 ? "even" : "odd");
            }
            rig_pass_time(rig, 1);
            rig_answer_round(rig);
        }
        HEARS(me, ":1");
    }
}

/* ---- reading ahead, LUA-8 ---- */

static unsigned count_round_trips(const char *script, const char *reply)
{
    unsigned n = 0;

    send_script(me, "eval", script, NULL);
    while (!is_answered(me)) {
        n += rig_asks(rig) > 0;
        rig_answer_round(rig);
        rig_pass_time(rig, 0);
    }
    HEARS(me, reply);
    return n;
}

TEST(a_script_reads_the_keys_of_a_reply_in_few_round_trips)
{
    static const char *const loops[] = {
        "for _, k in ipairs(redis.call('keys', 'job:*')) do n = n + redis.call('strlen', k) end",
        "for _, k in ipairs(redis.call('keys', 'job:*')) do redis.call('get', k) "
        "n = n - redis.call('ttl', k) end",
        "for _, id in ipairs(redis.call('smembers', 'ids')) do "
        "n = n + redis.call('exists', 'job:' .. id) "
        "n = n - redis.call('exists', 'log2:' .. id .. ':x') end",
        "local ids = redis.call('smembers', 'ids') "
        "for i = #ids, 1, -1 do n = n + redis.call('exists', 'job:' .. ids[i]) end",
        "local cursor = '0' repeat "
        "local page = redis.call('scan', cursor, 'match', 'job:*', 'count', 200) "
        "cursor = page[1] for _, k in ipairs(page[2]) do n = n + redis.call('del', k) end "
        "until cursor == '0'",
    };
    char script[512];

    put_many("job:");
    EVALUATES("for i = 0, 599 do redis.call('sadd', 'ids', i) end", "$-1");
    for (size_t i = 0; i < countof(loops); i++) {
        (void)snprintf(script, sizeof(script), "local n = 0 %s return n", loops[i]);
        assert_in_range(count_round_trips(script, ":600"), 1, 12);
    }
}

TEST(a_script_that_uses_few_keys_of_a_reply_reads_few)
{
    unsigned reads = 0;

    put_many("job:");
    send_script(me, "eval",
                "local keys = redis.call('keys', 'job:*') "
                "for i = 1, 3 do redis.call('del', keys[i]) end return 1",
                NULL);
    while (!is_answered(me)) {
        reads += (unsigned)rig_asks(rig);
        rig_answer_round(rig);
    }
    HEARS(me, ":1");
    assert_in_range(reads, 3, 40);
}

TEST(keys_that_are_only_deleted_are_read_without_their_values)
{
    const struct ask *a;
    unsigned values_n = 0;

    put_many("job:");
    send_script(me, "eval",
                "local keys = redis.call('keys', 'job:*') "
                "for i = 1, #keys - 1 do redis.call('del', keys[i]) end "
                "return redis.call('get', keys[#keys])",
                NULL);
    while (!is_answered(me)) {
        STAILQ_FOREACH (a, &rig->user.asks, link) {
            values_n += a->kind == ASK_REQUEST && a->request.op == AVO_GET &&
                        (a->request.flags & AVO_NO_VALUE) == 0;
        }
        rig_answer_round(rig);
    }
    HEARS(me, "$1 v");
    assert_in_range(values_n, 1, 10);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up_all, tear_down)
#define CASE_WITH_OBJECTS(name) cmocka_unit_test_setup_teardown(name, set_up_for_objects, tear_down)
    const struct CMUnitTest tests[] = {
        CASE(only_one_script_takes_the_free_seat),
        CASE(a_key_that_another_gateway_adds_before_the_commit_is_seen),
        CASE(a_scan_sees_the_commands_before_it_and_not_those_behind),
        CASE(a_script_that_scans_commits_while_this_gateway_adds_keys),
        CASE(a_limit_discards_the_whole_transaction),
        CASE(a_message_that_is_too_long_is_refused_before_the_commit),
        CASE(a_script_cannot_catch_a_limit),
        CASE(errors_that_redis_has_too_fail_only_their_command),
        CASE(a_limit_fails_no_other_step_of_the_batch),
        CASE(queued_commands_need_their_rights_at_exec),
        CASE(a_transaction_that_loses_a_right_halfway_is_not_torn),
        CASE(a_command_behind_a_slow_one_needs_its_rights_when_it_starts),
        CASE(a_waiter_without_rights_takes_nothing),
        CASE(a_waiter_needs_its_rights_to_all_of_its_keys),
        CASE_WITH_OBJECTS(a_long_command_lets_other_connections_run),
        CASE(a_long_reader_ends_while_another_gateway_overwrites_its_keys),
        CASE_WITH_OBJECTS(a_script_reads_the_keys_of_a_reply_in_few_round_trips),
        CASE(a_script_that_uses_few_keys_of_a_reply_reads_few),
        CASE(keys_that_are_only_deleted_are_read_without_their_values),
    };

    (void)set_up;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
