// SPDX-License-Identifier: Apache-2.0
/* Staged writes and streamed replies (OBJ-14, OBJ-15, GW-40, GW-41), with a lowered threshold. */
#include "gateway/engine/pages/pages.h"
#include "tests/gateway/talk.h"
#include "trusted/wire/page_keys.h"

#include <stdcountof.h>

enum { LARGE_BYTES = 1024, LONG_ELEMENT = 8000, LONG_LIST = 400 };

static int set_up_large(void **state)
{
    (void)state;
    rig = rig_new_with(1 << 14, 1 << 14);
    rig->engine.page_bytes = 512;
    rig->engine.large_bytes = LARGE_BYTES;
    me = &rig->sessions[0];
    other = &rig->sessions[1];
    session_vouch(me, &rig->user, &rig->user.copied.access);
    session_vouch(other, &rig->user, &rig->user.copied.access);
    return 0;
}

/* Reads replies as a client would, until no more come. Returns a hash of them. */
static uint64_t drain(struct session *s)
{
    uint64_t hash = 0;

    for (rig_answer_all(rig); buffer_length(&s->output) > 0; rig_answer_all(rig)) {
        const struct bytes part = buffer_bytes(&s->output);

        for (size_t i = 0; i < part.n; i++) {
            hash = hash * 1000003 + part.p[i];
        }
        buffer_clear(&s->output);
        session_wake(s);
    }
    return hash;
}

__attribute__((format(printf, 1, 2))) static uint64_t run(const char *format, ...)
{
    static char text[2 * LONG_ELEMENT];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    say(me, text);
    return drain(me);
}

static struct cell *find_lease(bool must_exist)
{
    for (struct rig_key *k = rig->keys; k < rig->keys + rig->keys_n; k++) {
        const struct bytes key = buffer_bytes(&k->name);

        if (owned_key_is_valid(key) && owned_key_number(key) == PAGE_SERIAL_LEASE &&
            (k->cell.exists || !must_exist)) {
            return &k->cell;
        }
    }
    return NULL;
}

static size_t keys_after_sweep(void)
{
    size_t n = 0;

    rig->engine.sweep_ms = 100;
    engine_wake_at(&rig->engine, rig->engine.now_ms);
    for (unsigned i = 0; i < 50; i++) {
        rig_pass_time(rig, 100);
        rig_answer_all(rig);
    }
    rig->engine.sweep_ms = 0;
    for (size_t i = 0; i < rig->keys_n; i++) {
        n += rig->keys[i].cell.exists;
    }
    return n;
}

static void fill_sources(void)
{
    (void)run("multi");
    for (unsigned i = 0; i < 600; i++) {
        (void)run("rpush l %u 7;sadd a m%u;sadd b m%u;zadd y %u m%u;zadd z %u m%u;xadd x %u f v",
                  i * 37 % 101, i, 2 * i, i % 7, i, i * 31 % 97, 3 * i, i + 1);
    }
    (void)run("xgroup create x g 0;xreadgroup group g c count 9 streams x >;exec");
    (void)run("expire l 100;expire z 100;set d old ex 50");
}

TEST(large_and_small_paths_agree)
{
    static const char *const cases[] = {
        "rename l d;lrange d 0 -1;exists l",
        "multi;lpop l;rename l d;rpush d x;copy d l;lset l 5 y;exec;lrange d 0 -1;lrange l 0 -1",
        "move z 1;swapdb 0 1;zrange z 0 -1 withscores;select 1;xrevrange x + -;smembers a",
        "sunionstore d a b none a;sort d alpha;smismember d m1 m601 m602",
        "sinterstore a a b;sort a alpha;sintercard 2 a b;sintercard 2 a b limit 77",
        "sdiffstore d a b;sort d alpha;sdiffstore b b b;exists b",
        "zunionstore d 3 y z a weights 2 -1 3;zrange d 0 -1 withscores;zmscore d m3 m1500",
        "zinterstore z 2 y z aggregate max;zrange z 0 -1 withscores;zscan z 0 count 999",
        "zinter 2 y z withscores;zunion 2 a z;zdiffstore d 2 y z;zrange d 0 -1 withscores",
        "multi;zrangestore d z 5 500 rev;zpopmin d 200;zadd d 1 n;exec;zscan d 0 count 999",
        "zremrangebyscore z 10 70;zrange z 0 -1 withscores;zscan z 0 count 999",
        "zremrangebyrank z 2 -3;zrange z 0 -1;zremrangebyrank y 9 130;zscan y 0 count 999",
        "lrem l 0 7;lrange l 0 -1",
        "lrem l -300 7;lrem l 32 7;lrem l 100 7;lrange l 0 -1;lpos l 100 rank -2",
        "ltrim l 500 510;lrange l 0 -1;xtrim x maxlen 3;xrange x - +;xpending x g",
        "sort l desc limit 3 900 store d;lrange d 0 -1;sort a store d;sort z alpha store d;dump d",
        "sort z by nosort desc store d;lrange d 0 -1",
        "geosearchstore d z fromlonlat -180 -85.05 byradius 9 km storedist;zrange d 0 -1",
        "dump l;dump a;dump z;dump x;multi;dump x;exec",
    };

    for (size_t i = 0; i < countof(cases); i++) {
        uint64_t replies[2];

        for (size_t is_large = 0; is_large < 2; is_large++) {
            (void)set_up_large(NULL);
            rig->engine.large_bytes = ENGINE_LARGE_BYTES_DEFAULT;
            fill_sources();
            rig->engine.objects->cache->bytes_max = 0; /* A page is freed when it is released. */
            rig->engine.large_bytes = is_large ? LARGE_BYTES : ENGINE_LARGE_BYTES_DEFAULT;
            replies[is_large] = run("%s;persist d;persist l;persist z", cases[i]);
            if ((find_lease(false) != NULL) != is_large) {
                fail_msg("on the wrong path: %s", cases[i]);
            }
            (void)tear_down(NULL);
        }
        if (replies[0] != replies[1]) {
            fail_msg("%s", cases[i]);
        }
    }
}

static void fill_list(unsigned n, int element_len)
{
    for (unsigned i = 0; i < n; i++) {
        (void)run("rpush l %0*u", element_len, i);
    }
}

TEST(a_staged_write_that_fails_at_any_request_leaves_nothing)
{
    size_t keys, failed = 0;

    fill_list(30, 100);
    keys = keys_after_sweep();
    for (size_t answers = 0; failed == answers; answers++) {
        say(me, "rename l d");
        for (size_t i = 0; buffer_length(&me->output) == 0; i++) {
            rig_answer(rig, i < answers ? AVO_OK : AVO_HOST_MEMORY);
        }
        if (strcmp(heard(me), "-OOM") == 0) {
            failed++;
            assert_int_equal(keys_after_sweep(), keys);
            TALK(me, "llen l;exists d", ":30 :0");
        }
    }
    assert_true(failed > keys);
    assert_null(find_lease(true));
    TALK(me, "llen d;exists l", ":30 :0");
}

TEST(a_staged_write_starts_again_if_its_lease_expires)
{
    fill_list(30, 100);
    say(me, "copy l d");
    while (find_lease(true) == NULL) {
        rig_answer(rig, AVO_OK);
    }
    cell_delete(find_lease(true));
    HEARS(me, ":1");
    assert_int_equal(rig->engine.counters.updates_repeated, 1);
    assert_int_equal(run("lrange l 0 -1"), run("lrange d 0 -1"));
}

/* Returns the hash of the reply that `other` is in the middle of. */
static uint64_t begin_slow_read(void)
{
    uint64_t expected;

    rig->engine.memory_max = 1 << 20; /* The cache holds few of the pages. */
    fill_list(LONG_LIST, LONG_ELEMENT);
    rig->engine.memory_max = 8 << 20;
    rig->engine.large_bytes = ENGINE_LARGE_BYTES_DEFAULT;
    expected = run("lrange l 0 -1;ping");
    rig->engine.large_bytes = 64 << 10;
    say(other, "lrange l 0 -1;ping");
    rig_answer_all(rig);
    assert_in_range(buffer_length(&other->output), 1, LONG_LIST * LONG_ELEMENT / 2);
    return expected;
}

TEST(a_slow_reader_sees_one_instant_and_delays_no_writer)
{
    const uint64_t expected = begin_slow_read();

    for (unsigned i = 0; i < 20; i++) {
        TALK(me, "ltrim l 0 -3;lset l 300 changed", "+OK +OK");
    }
    TALK(me, "ltrim l 0 150", "+OK");
    TALK(me, "del l", ":1");
    (void)keys_after_sweep();
    assert_int_equal(drain(other), expected);
}

TEST(a_reply_that_cannot_be_completed_ends_its_connection)
{
    (void)begin_slow_read();
    cell_delete(find_lease(true));
    TALK(me, "ltrim l 0 150", "+OK");
    (void)drain(other);
    assert_true(other->is_killed);
    assert_int_equal(rig->engine.streams_n, 0);
}

TEST(a_connection_can_end_in_the_middle_of_a_reply)
{
    (void)begin_slow_read();
    session_stop(other);
    session_wake(other);
    rig_answer_all(rig);
    assert_true(session_is_over(other));
    assert_true(LIST_EMPTY(&rig->engine.leases));
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up_large, tear_down)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_and_small_paths_agree),
        CASE(a_staged_write_that_fails_at_any_request_leaves_nothing),
        CASE(a_staged_write_starts_again_if_its_lease_expires),
        CASE(a_slow_reader_sees_one_instant_and_delays_no_writer),
        CASE(a_reply_that_cannot_be_completed_ends_its_connection),
        CASE(a_connection_can_end_in_the_middle_of_a_reply),
    };

    (void)set_up;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
