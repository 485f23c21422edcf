// SPDX-License-Identifier: Apache-2.0
/* GW-60: the round trips of users with `reads: zone`, and what they see while the replica of their
 * zone lags or is away. Gateway i is in the zone of replica i, and only gateway 0 has the setting.
 */
#include "gateway/resp/word.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"
#include "trusted/wire/page_keys.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>

#include <cmocka.h>

static const uint64_t MS = UINT64_C(1000000);

enum { ZONES = 3, WORDS_MAX = 16, REPLY_MAX = 256 };

#define FILL(command) "eval for\ti=1,300\tdo\tredis.call(" command ")end 0"

static struct trips *trips;
static struct proxy *gateways[ZONES];
static uint64_t last_trips; /* of the last `ask`, rounded */

static struct run *run(void)
{
    return trips_run(trips);
}

/* Commands are separated by semicolons. Returns their number. */
static size_t send_on(size_t zone, size_t session, const char *text)
{
    struct bytes words[WORDS_MAX];
    size_t n = 0, commands_n = 0;

    for (const char *p = text; *p != '\0'; p += strspn(p, " ;")) {
        words[n] = (struct bytes){(const uint8_t *)p, strcspn(p, " ;")};
        p += words[n++].n;
        if (*p != ' ') {
            proxy_command(gateways[zone], words, n);
            commands_n++;
            n = 0;
        }
    }
    proxy_send(gateways[zone], session);
    return commands_n;
}

/* The beginning of the next reply, which must be no error. It is valid until the next call. */
static const char *await_reply(size_t zone, size_t session)
{
    static char text[REPLY_MAX];
    const uint64_t hang_ns = run()->world.now_ns + 10000 * MS;
    struct buffer *replies = proxy_replies(gateways[zone], session);
    struct proxy_reply reply;

    while (buffer_length(replies) == 0 || !proxy_parse(buffer_bytes(replies), &reply)) {
        assert_true(run()->world.now_ns < hang_ns);
        trips_step(trips);
    }
    (void)snprintf(text, sizeof(text), "%.*s", (int)reply.length - 2,
                   (const char *)buffer_bytes(replies).p);
    buffer_drop(replies, reply.length);
    if (text[0] == '-') {
        fail_msg("%s", text);
    }
    return text;
}

/* Returns the last reply. */
static const char *ask(size_t zone, const char *text)
{
    const uint64_t began_ns = run()->world.now_ns;
    const char *reply = NULL;

    for (size_t n = send_on(zone, 0, text); n > 0; n--) {
        reply = await_reply(zone, 0);
    }
    last_trips = (run()->world.now_ns - began_ns + MS / 2) / MS;
    return reply;
}

static void expect_in_zone(const char *text, const char *reply)
{
    const char *got = ask(0, text);

    if (last_trips != 0 || strcmp(got, reply) != 0) {
        fail_msg("%.60s: %s after %d round trips", text, got, (int)last_trips);
    }
}

static int open_zones(void **state)
{
    struct swarm s = trips_swarm(ZONES, MS);

    (void)state;
    s.clients_n = ZONES;
    s.true_clocks_n = s.hosts_n;
    s.txn.inner_max = 2048;
    memcpy(s.zones.of_client, (uint8_t[]){0, 1, 2}, ZONES);
    trips = trips_open(&s, 1);
    for (uint32_t i = 0; i < ZONES; i++) {
        gateways[i] = trips_gateway(
            trips, i,
            (struct proxy_config){.habits = {.timeout_ms = 900, .reads_in_zone = i == 0},
                                  .sessions_n = 2,
                                  .never_forwards = true,
                                  .page_bytes = 256,
                                  .large_bytes = 16 << 10});
    }
    for (size_t i = 0; i < (size_t)4 * ZONES; i++) { /* They measure round trips. */
        (void)ask(i % ZONES, "mset warm 1 up 1");
        trips_pass(trips, 10 * MS);
    }
    return 0;
}

static int close_zones(void **state)
{
    (void)state;
    trips_close(trips);
    return 0;
}

static void write_everywhere(const char *text)
{
    (void)ask(1, text);
    trips_pass(trips, 100 * MS);
}

/* Zone 0 hears late of what gateway 1 writes, for that needs only the zones 1 and 2. */
static void write_behind_its_back(const char *text)
{
    run()->swarm.zones.one_way_ns[1][0] = run()->swarm.zones.one_way_ns[2][0] = 40 * MS;
    (void)ask(1, text);
}

static void reads_of_every_type_stay_in_the_zone(void **state)
{
    static const char *const reads[][2] = {
        {"get s", "$1\r\nv"},
        {"get none", "$-1"},
        {"exists s", ":1"},
        {"strlen s", ":1"},
        {"type h", "+hash"},
        {"get brief", "$1\r\nv"},
        {"ttl brief", ":100"},
        {"hget h f", "$1\r\nv"},
        {"sismember t m", ":1"},
        {"zscore z m", "$1\r\n1"},
        {"xlen x", ":1"},
        {"lindex large 149", "$10\r\nelement150"},
        {"get s;hget h f", "$1\r\nv"},
        {"get s;hget h f;ttl brief;scard t;lindex large 9", "$9\r\nelement10"},
    };
    static char pipeline[1000 * 16];

    (void)state;
    write_everywhere("set s v;hset h f v;sadd t m;zadd z 1 m;xadd x * f v");
    write_everywhere(FILL("'rpush','large','element'..i"));
    write_everywhere("set brief v ex 100");
    for (size_t i = 0; i < countof(reads); i++) {
        expect_in_zone(reads[i][0], reads[i][1]);
    }
    assert_int_equal(proxy_counters(gateways[0])->zone_reads, 19);
    for (size_t i = 0, n = 0; i < 1000; i++) {
        n += (size_t)snprintf(pipeline + n, sizeof(pipeline) - n, "get key%zu;", i);
    }
    expect_in_zone(pipeline, "$-1");

    (void)ask(2, "get s");
    assert_int_equal(last_trips, 1);
    assert_int_equal(proxy_counters(gateways[2])->zone_reads, 0);
}

static void other_commands_see_the_newest_value(void **state)
{
    static const char *const reads[][2] = {
        {"mget k none", "*2\r\n$3\r\nnew\r\n$-1"},
        {"multi;get k;exec", "*1\r\n$3\r\nnew"},
        {"eval_ro return(redis.call('get',KEYS[1])) 1 k", "$3\r\nnew"},
        {"hello 3;client tracking on;get k", "$3\r\nnew"},
        {"xread streams x 0",
         "*1\r\n*2\r\n$1\r\nx\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*2\r\n$1\r\nf\r\n$1\r\nv"},
    };

    for (size_t i = 0; i < countof(reads); i++) {
        (void)open_zones(state);
        write_everywhere("set k old");
        write_behind_its_back("set k new;xadd x 1-1 f v");
        expect_in_zone("get k", "$3\r\nold");
        assert_string_equal(ask(0, reads[i][0]), reads[i][1]);
        assert_int_equal(proxy_counters(gateways[0])->zone_reads, 1);
        (void)close_zones(state);
    }
}

static void reads_after_watch_see_the_newest_value(void **state)
{
    (void)state;
    write_everywhere("set k old");
    (void)ask(0, "watch other;unwatch");
    expect_in_zone("get k", "$3\r\nold");
    (void)ask(0, "watch other");
    write_behind_its_back("set k new");
    assert_string_equal(ask(0, "get k"), "$3\r\nnew");
}

static void a_gateway_sees_its_own_writes(void **state)
{
    static const char *const writes[] = {"set n 1", "incr n", "mset n 3 m 3",
                                         "multi;incr n;incr m;exec", "incr a;incr b;incr c;incr n"};

    (void)state;
    for (size_t i = 0; i < countof(writes); i++) {
        (void)ask(0, writes[i]);
        assert_int_equal(ask(0, "get n")[4], '1' + (int)i);
    }
}

static void expired_keys_and_fields_are_not_returned(void **state)
{
    struct access reader = {0};

    (void)state;
    assert_int_equal(access_add(&reader, "read:"), OK);
    write_everywhere("hset g f v other v;hpexpire g 400 fields 1 f");
    (void)ask(0, "set s v px 300;hset h f v;pexpire h 300");
    expect_in_zone("get s", "$1\r\nv");
    expect_in_zone("hget h f", "$1\r\nv");
    expect_in_zone("hget g f", "$1\r\nv");
    trips_pass(trips, 301 * MS);
    write_behind_its_back("avocado.hpurge g");
    /* The gateway cannot remove the field itself, which would bring its replica up to date. */
    proxy_set_rights(gateways[0], &reader);
    (void)send_on(0, 1, "hget g f");
    assert_string_equal(ask(0, "get s"), "$-1");
    assert_string_equal(ask(0, "hget h f"), "$-1");
    assert_string_equal(await_reply(0, 1), "$-1");
}

/* Replica 0 hears that the pages are freed before it hears of the new root. */
static void a_root_whose_pages_are_gone_is_read_again(void **state)
{
    struct store *store = run()->ops->store(run(), 0, 0);
    uint8_t key[KEY_MAX];
    struct store_entry e;
    bool is_applied;

    (void)state;
    write_everywhere(FILL("'rpush','large','old'..i"));
    write_behind_its_back("del large;" FILL("'rpush','large','new'..i"));
    expect_in_zone("lindex large 0", "$4\r\nold1");
    for (size_t n = 0; store_next(store, (struct bytes){key, n}, n > 0,
                                  (struct mbytes){key, sizeof(key)}, &n, &e) == OK;) {
        if (key_space_has_pages(key_space_of((struct bytes){key, n}))) {
            e.tag.ts++;
            assert_int_equal(store_apply(store, (struct bytes){key, n}, e.tag, true,
                                         (struct bytes){0}, &is_applied),
                             OK);
        }
    }
    assert_memory_equal(ask(0, "lrange large 0 -1"), "*300\r\n$4\r\nnew1\r\n", 16);
    assert_int_equal(proxy_counters(gateways[0])->zone_reads, 2);
    assert_int_equal(proxy_counters(gateways[0])->updates_repeated, 0);
}

static void a_majority_answers_while_the_nearest_replica_is_away(void **state)
{
    (void)state;
    write_everywhere("set s v;hset h f v");
    proxy_cut(gateways[0], 1U << 0, UINT64_MAX);
    assert_string_equal(ask(0, "get s"), "$1\r\nv");
    assert_string_equal(ask(0, "hget h f"), "$1\r\nv");
    assert_int_equal(proxy_counters(gateways[0])->zone_reads, 0);
}

/* A stream cannot begin again, so it must not rest on a stale root (GW-40). */
static void a_streamed_reply_is_read_from_a_majority(void **state)
{
    (void)state;
    write_everywhere(FILL("'rpush','long',('x'):rep(200)"));
    assert_memory_equal(ask(0, "lrange long 0 -1"), "*300\r\n", 6);
    assert_int_equal(proxy_counters(gateways[0])->zone_reads, 1); /* which has shown its size */
}

#define IN_ZONES(test) cmocka_unit_test_setup_teardown(test, open_zones, close_zones)

int main(void)
{
    const struct CMUnitTest tests[] = {
        IN_ZONES(reads_of_every_type_stay_in_the_zone),
        cmocka_unit_test(other_commands_see_the_newest_value),
        IN_ZONES(reads_after_watch_see_the_newest_value),
        IN_ZONES(a_gateway_sees_its_own_writes),
        IN_ZONES(expired_keys_and_fields_are_not_returned),
        IN_ZONES(a_root_whose_pages_are_gone_is_read_again),
        IN_ZONES(a_majority_answers_while_the_nearest_replica_is_away),
        IN_ZONES(a_streamed_reply_is_read_from_a_majority),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
