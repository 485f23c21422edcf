// SPDX-License-Identifier: Apache-2.0
/* Near reads (GW-5) while the nearest replica lags, is ahead, or has a wrong clock, and commits
 * that follow each other at a busy key (TXN-28). Gateway i is in the zone of replica i. */
#include "gateway/resp/word.h"
#include "sim/faults/replica_plants.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static const uint64_t MS = UINT64_C(1000000);

enum { ZONES = 3, SESSIONS = 2, WORDS_MAX = 16, REPLY_MAX = 256 };

struct plants {
    uint64_t of_replicas;
    unsigned of_clients; /* or of gateways */
    bool uses_intents;
};

static struct trips *trips;
static struct proxy *gateways[ZONES];

static struct run *run(void)
{
    return trips_run(trips);
}

static void send_on(size_t zone, size_t session, const char *text)
{
    struct bytes words[WORDS_MAX];
    size_t n = 0;

    for (const char *p = text; *p != '\0'; p += strspn(p, " ")) {
        words[n] = (struct bytes){(const uint8_t *)p, strcspn(p, " ")};
        p += words[n++].n;
    }
    proxy_command(gateways[zone], words, n);
    proxy_send(gateways[zone], session);
}

/* The beginning of the next reply, or NULL. It is valid until the next call. */
static const char *take_reply(size_t zone, size_t session)
{
    static char text[REPLY_MAX];
    struct buffer *replies = proxy_replies(gateways[zone], session);
    struct proxy_reply reply;

    if (buffer_length(replies) == 0 || !proxy_parse(buffer_bytes(replies), &reply)) {
        return NULL;
    }
    (void)snprintf(text, sizeof(text), "%.*s", (int)reply.length - 2,
                   (const char *)buffer_bytes(replies).p);
    buffer_drop(replies, reply.length);
    return text;
}

static const char *await_reply(size_t zone)
{
    const char *reply;

    while ((reply = take_reply(zone, 0)) == NULL) {
        trips_step(trips);
    }
    return reply;
}

static const char *ask(size_t zone, const char *text)
{
    send_on(zone, 0, text);
    return await_reply(zone);
}

static long number(size_t zone, const char *text)
{
    const char *reply = ask(zone, text);

    assert_int_equal(reply[0], ':');
    return strtol(reply + 1, NULL, 10);
}

static void open_zones(struct plants p)
{
    struct swarm s = trips_swarm(ZONES, MS);

    s.clients_n = ZONES;
    s.true_clocks_n = s.hosts_n;
    s.txn.inner_max = 2048;
    s.intent_clients = p.uses_intents ? INTENTS_ALL_CLIENTS : INTENTS_NO_CLIENT;
    memcpy(s.zones.of_client, (uint8_t[]){0, 1, 2}, ZONES);
    trips = trips_open_planted(&s, 1, p.of_replicas);
    for (uint32_t i = 0; i < ZONES; i++) {
        core_plant(replicas_of(run())->ends[FIRST_CLIENT + i].core, p.of_clients);
        gateways[i] = trips_gateway(trips, i,
                                    (struct proxy_config){.habits.timeout_ms = 900,
                                                          .sessions_n = SESSIONS,
                                                          .never_forwards = true,
                                                          .page_bytes = 256,
                                                          .plants = p.of_clients});
    }
    for (size_t i = 0; i < (size_t)4 * ZONES; i++) { /* They measure round trips. */
        assert_string_equal(ask(i % ZONES, "mset warm 1 up 1"), "+OK");
        trips_pass(trips, 10 * MS);
    }
}

/* ---- a replica that lags, or is ahead ---- */

/* Zone 0 hears late of what gateway 1 writes, for that needs only the zones 1 and 2. */
static void write_behind_its_back(const char *text)
{
    trips_pass(trips, 100 * MS);
    run()->swarm.zones.one_way_ns[1][0] = run()->swarm.zones.one_way_ns[2][0] = 20 * MS;
    assert_int_not_equal(ask(1, text)[0], '-');
}

static bool sees_a_recent_write(unsigned plant, const char *text, const char *reply)
{
    bool does;

    open_zones((struct plants){.of_clients = plant,
                               .uses_intents = plant == CORE_PLANT_TXN_NEAR_UNCONFIRMED});
    write_behind_its_back("hset h f 1");
    does = strcmp(ask(0, text), reply) == 0;
    trips_close(trips);
    return does;
}

static void replies_and_errors_rest_on_confirmed_reads(void **state)
{
    /* Without the field it names too long a key, which is a limit (GW-35). */
    static const char fails_if_stale[] =
        "eval return(redis.call('exists',redis.call('hget','h','f')or('x'):rep(70000))) 0";

    (void)state;
    assert_true(sees_a_recent_write(0, "hincrby h f 1", ":2"));
    assert_true(sees_a_recent_write(0, "hdel h f", ":1"));
    assert_false(sees_a_recent_write(CORE_PLANT_TXN_NEAR_UNCONFIRMED, "hdel h f", ":1"));
    assert_true(sees_a_recent_write(0, fails_if_stale, ":0"));
    assert_false(sees_a_recent_write(GATEWAY_PLANT_NEAR_UNCONFIRMED, fails_if_stale, ":0"));
    assert_true(sees_a_recent_write(0, "eval return(redis.call('exists','h','none')) 0", ":1"));
}

static bool pipeline_sees_a_recent_write(bool uses_intents)
{
    bool does;

    open_zones((struct plants){.uses_intents = uses_intents});
    write_behind_its_back("hset h f 1");
    proxy_command(gateways[0], (struct bytes[]){word_of("incr"), word_of("n")}, 2);
    assert_int_equal(number(0, "hdel h f"), 1); /* the reply to INCR */
    does = strcmp(await_reply(0), ":1") == 0;
    trips_close(trips);
    return does;
}

static void the_second_step_of_a_pipeline_sees_a_recent_write(void **state)
{
    (void)state;
    assert_true(pipeline_sees_a_recent_write(false));
    assert_true(pipeline_sees_a_recent_write(true));
}

static void pages_that_have_not_arrived_are_read_by_quorum(void **state)
{
    (void)state;
    open_zones((struct plants){0});
    write_behind_its_back(
        "eval for\ti=1,300\tdo\tredis.call('rpush',KEYS[1],'element'..i)end 1 list");
    trips_pass(trips, 2 * MS);
    assert_string_equal(ask(0, "lindex list 149"), "$10\r\nelement150");
    assert_true(proxy_counters(gateways[0])->pages_read > 0);
    trips_close(trips);
}

/* GW-33 */
static void exec_notices_a_recent_life_of_an_absent_key(void **state)
{
    (void)state;
    open_zones((struct plants){0});
    assert_string_equal(ask(0, "watch claim"), "+OK");
    write_behind_its_back("set claim theirs");
    assert_int_equal(number(1, "del claim"), 1);
    (void)ask(0, "multi");
    (void)ask(0, "set claim mine");
    assert_string_equal(ask(0, "exec"), "*-1");
    trips_close(trips);
}

/* TXN-27. A put of x has reached replica 0 alone. Another client writes y, and still finds the old
 * x. A script that sees the new x must then see the new y. */
static unsigned cycles_found(unsigned plant)
{
    unsigned found = 0;

    open_zones((struct plants){.of_clients = plant});
    run()->swarm.zones.one_way_ns[0][1] = run()->swarm.zones.one_way_ns[0][2] = 10 * MS;
    for (uint64_t round = 1; round <= 20; round++) {
        const struct bytes x = word_of("x");
        struct store *store = run()->ops->store(run(), 0, 0);
        struct store_entry e;
        bool is_applied, is_x_old;

        (void)ask(1, "mset x 0 y 0");
        trips_pass(trips, 100 * MS);
        assert_int_equal(store_find(store, x, &e), OK);
        e.tag = (struct tag){.ts = e.tag.ts + 1, .writer = 1};
        assert_int_equal(store_apply(store, x, e.tag, false, word_of("1"), &is_applied), OK);
        send_on(0, 0,
                "eval redis.call('incr','z')return(redis.call('get','x')-redis.call('get','y')) "
                "3 x y z");
        trips_pass(trips, round * 2 * MS);
        (void)ask(1, "set y 1");
        is_x_old = strcmp(ask(1, "get x"), "$1\r\n0") == 0;
        found += strcmp(await_reply(0), ":1") == 0 && is_x_old;
    }
    trips_close(trips);
    return found;
}

static void a_value_of_a_minority_is_confirmed_before_the_validation(void **state)
{
    (void)state;
    assert_int_equal(cycles_found(0), 0);
    assert_int_not_equal(cycles_found(CORE_PLANT_TXN_NEAR_UNCONFIRMED), 0);
}

/* ---- a clock that is wrong ---- */

/* The clock of replica 0 jumps by 400 ms. Returns whether the reply is the true time left. */
static bool tells_true_time(struct plants p, const char *text)
{
    long left_ms;

    open_zones(p);
    assert_string_equal(ask(0, "set n 1 px 5000"), "+OK");
    trips_pass(trips, 5 * MS);
    run()->clock_ns[0] += (int64_t)(400 * MS);
    left_ms = number(0, text);
    trips_close(trips);
    return left_ms > 4900 && left_ms <= 5000;
}

/* EXP-10, EXP-11 */
static void one_clock_does_not_set_the_time_left(void **state)
{
    static const char counts[] = "eval redis.call('incr','n')return(redis.call('pttl','n')) 1 n";
    static const char *const texts[] = {
        "pttl n",
        counts,
        "eval return(redis.call('pttl','n')) 1 n",
        "eval local\tms=redis.call('pttl','n')redis.call('pexpire','n',ms)return(ms) 1 n",
        "eval redis.call('incr','m')return(redis.call('pttl','n')) 2 m n",
        "eval redis.call('incr','m')redis.call('incr','n')return(redis.call('pttl','n')) 2 m n",
        "eval local\tms=redis.call('pttl','n')redis.call('incr','m')return(ms) 0",
    };

    (void)state;
    for (size_t i = 0; i < countof(texts); i++) {
        assert_true(tells_true_time((struct plants){0}, texts[i]));
        assert_true(tells_true_time((struct plants){.uses_intents = true}, texts[i]));
    }
    assert_false(tells_true_time((struct plants){0, CORE_PLANT_LOOK_ONE_TIMER, false}, "pttl n"));
    assert_false(tells_true_time((struct plants){ABD_PLANT_STAGE_UNTIMED, 0, false}, counts));
    assert_false(tells_true_time((struct plants){ABD_PLANT_DIRECT_UNTIMED, 0, true}, counts));
    assert_false(tells_true_time((struct plants){ABD_PLANT_DIRECT_OUTLIVES, 0, true}, counts));
}

/* The key expires on the clocks of the replicas 1 and 2, but not on that of its coordinator. */
static bool finds_expired_key(struct plants p, const char *text)
{
    long sum;

    open_zones(p);
    assert_string_equal(ask(0, "set n 1 px 300"), "+OK");
    trips_pass(trips, 5 * MS);
    run()->clock_ns[1] += (int64_t)(400 * MS);
    run()->clock_ns[2] += (int64_t)(400 * MS);
    sum = number(0, text);
    assert_true(sum != 1 || number(1, "incr n") == 2);
    trips_close(trips);
    return sum != 1;
}

/* RMW-27 */
static void one_clock_does_not_keep_a_key(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        const struct plants none = {.uses_intents = i != 0};

        assert_false(finds_expired_key(none, "incr n"));
        assert_false(finds_expired_key(none, "eval return(redis.call('incr','n')) 1 n"));
        assert_false(finds_expired_key(none, "eval return(redis.call('incr','n')) 2 n m"));
    }
    assert_true(finds_expired_key((struct plants){ABD_PLANT_STAGE_UNTIMED, 0, false}, "incr n"));
    assert_true(finds_expired_key((struct plants){ABD_PLANT_DIRECT_UNTIMED, 0, true}, "incr n"));
    assert_true(finds_expired_key((struct plants){ABD_PLANT_DIRECT_OUTLIVES, 0, true}, "incr n"));
}

/* ---- busy keys ---- */

struct busy_result {
    double trips_each, longest_read;
};

/* Two connections of gateway 0 keep a and b busy, while gateway 1 repeats `read` if it is set. */
static struct busy_result keep_busy(const char *first, const char *read)
{
    static const char text[] = "eval redis.call('incr','a')return(redis.call('incr','b')) 2 a b";
    enum { COMMITS = 100 };
    uint64_t began_ns, read_ns, longest_ns = 0;
    const char *reply;
    long done_n = 0;

    open_zones((struct plants){.uses_intents = true});
    (void)ask(0, first);
    read_ns = began_ns = run()->world.now_ns;
    send_on(0, 0, text);
    trips_pass(trips, MS);
    send_on(0, 1, text);
    if (read != NULL) {
        send_on(1, 0, read);
    }
    while (done_n < COMMITS) {
        trips_step(trips);
        if ((reply = take_reply(0, (size_t)done_n % SESSIONS)) != NULL) {
            assert_int_equal(strtol(reply + 1, NULL, 10), done_n + 1);
            send_on(0, (size_t)done_n++ % SESSIONS, text);
        }
        if (read != NULL && run()->world.now_ns - read_ns > longest_ns) {
            longest_ns = run()->world.now_ns - read_ns;
        }
        if ((reply = take_reply(1, 0)) != NULL) {
            assert_int_not_equal(reply[0], '-');
            read_ns = run()->world.now_ns;
            send_on(1, 0, read);
        }
    }
    began_ns = run()->world.now_ns - began_ns;
    assert_int_equal(proxy_counters(gateways[0])->updates_repeated, 0);
    trips_close(trips);
    printf("after \"%s\" and beside \"%s\": %.2f round trips for each commit, %.1f for a read\n",
           first, read == NULL ? "" : read, (double)began_ns / (double)(COMMITS * MS),
           (double)longest_ns / (double)MS);
    return (struct busy_result){(double)began_ns / (double)(COMMITS * MS),
                                (double)longest_ns / (double)MS};
}

/* TXN-28. A key that keeps its time to live is settled by itself. */
static void commits_at_busy_keys_follow_every_three_round_trips(void **state)
{
    (void)state;
    assert_true(keep_busy("set a 0", NULL).trips_each < 3.4);
    assert_true(keep_busy("set a 0 ex 600", NULL).trips_each < 4.4);
}

/* TXN-29 */
static void others_read_busy_keys_without_aborting_a_commit(void **state)
{
    static const char *const reads[] = {"get a", "scan 0 match a*"};

    (void)state;
    for (size_t i = 0; i < countof(reads); i++) {
        const struct busy_result r = keep_busy("set a 0", reads[i]);

        assert_true(r.trips_each < 3.4 && r.longest_read < 20);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(replies_and_errors_rest_on_confirmed_reads),
        cmocka_unit_test(the_second_step_of_a_pipeline_sees_a_recent_write),
        cmocka_unit_test(pages_that_have_not_arrived_are_read_by_quorum),
        cmocka_unit_test(exec_notices_a_recent_life_of_an_absent_key),
        cmocka_unit_test(a_value_of_a_minority_is_confirmed_before_the_validation),
        cmocka_unit_test(one_clock_does_not_set_the_time_left),
        cmocka_unit_test(one_clock_does_not_keep_a_key),
        cmocka_unit_test(commits_at_busy_keys_follow_every_three_round_trips),
        cmocka_unit_test(others_read_busy_keys_without_aborting_a_commit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
