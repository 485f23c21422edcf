// SPDX-License-Identifier: Apache-2.0
/* DBSIZE and INFO by the counters of the replicas, while those lag, differ or keep changing.
 * Gateway i is in the zone of replica i. SCAN-11, SCAN-12, GW-23 */
#include "sim/faults/faults.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static const uint64_t MS = UINT64_C(1000000);

/* There are more keys than a gateway would rather scan. */
enum { ZONES = 3, SESSIONS = 16, KEYS = 4500, WORDS_MAX = 1024, REPLY_MAX = 256 };

static struct trips *trips;
static struct proxy *gateways[ZONES];

static struct run *run(void)
{
    return trips_run(trips);
}

static void send_on(size_t zone, size_t session, const char *text)
{
    static struct bytes words[WORDS_MAX];
    size_t n = 0;

    for (const char *p = text; *p != '\0'; p += strspn(p, " ")) {
        words[n] = (struct bytes){(const uint8_t *)p, strcspn(p, " ")};
        p += words[n++].n;
    }
    proxy_command(gateways[zone], words, n);
    proxy_send(gateways[zone], session);
}

/* The next reply, or NULL. It is valid until the next call. */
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

static const char *await_reply(size_t zone, size_t session)
{
    const char *reply;

    while ((reply = take_reply(zone, session)) == NULL) {
        trips_step(trips);
    }
    return reply;
}

static const char *ask(size_t zone, const char *text)
{
    send_on(zone, 0, text);
    return await_reply(zone, 0);
}

static long number_in(const char *reply)
{
    assert_int_equal(reply[0], ':');
    return strtol(reply + 1, NULL, 10);
}

static long dbsize(size_t zone)
{
    return number_in(ask(zone, "dbsize"));
}

/* One transaction sets the keys `prefix`first and so on. */
static void mset(size_t zone, const char *prefix, unsigned first, unsigned n)
{
    static char text[8 * WORDS_MAX];
    size_t at = (size_t)snprintf(text, sizeof(text), "mset");

    for (unsigned i = first; i < first + n; i++) {
        at += (size_t)snprintf(text + at, sizeof(text) - at, " %s%u v", prefix, i);
    }
    assert_string_equal(ask(zone, text), "+OK");
}

static uint64_t keys_scanned(void)
{
    static struct replica_report report;
    uint64_t n = 0;

    for (size_t i = 0; i < ZONES; i++) {
        replica_report(replicas_of(run())->ends[i].replica, &report);
        n += report.abd.scan_keys;
    }
    return n;
}

static void open_zones(unsigned plant, uint8_t groups_n)
{
    struct swarm s = trips_swarm(ZONES, MS);

    s.clients_n = ZONES;
    s.groups_n = groups_n;
    s.true_clocks_n = s.hosts_n;
    s.txn.inner_max = 2048;
    memcpy(s.zones.of_client, (uint8_t[]){0, 1, 2}, ZONES);
    trips = trips_open(&s, 1);
    for (uint32_t i = 0; i < ZONES; i++) {
        core_plant(replicas_of(run())->ends[FIRST_CLIENT + i].core, plant);
        gateways[i] = trips_gateway(trips, i,
                                    (struct proxy_config){.habits.timeout_ms = 3000,
                                                          .sessions_n = SESSIONS,
                                                          .never_forwards = true,
                                                          .page_bytes = 256});
    }
    for (unsigned i = 0; i < KEYS; i += 500) {
        mset(1, "a:", i, 500);
    }
    for (size_t i = 0; i < (size_t)4 * ZONES; i++) { /* They measure round trips. */
        assert_string_equal(ask(i % ZONES, "set a:0 v"), "+OK");
        trips_pass(trips, 20 * MS);
    }
}

/* What the other replicas send to this one is lost, and the reverse. */
static void isolate(uint8_t node, bool is_isolated)
{
    for (uint8_t i = 0; i < (uint8_t)ZONES; i++) {
        faults_set_blocked(run(), i, node, is_isolated);
        faults_set_blocked(run(), node, i, is_isolated);
    }
}

static bool counts_a_write_of_two_replicas(unsigned plant)
{
    bool does;

    open_zones(plant, 0);
    run()->swarm.zones.one_way_ns[1][0] = run()->swarm.zones.one_way_ns[2][0] = 20 * MS;
    assert_string_equal(ask(1, "hset new f v"), ":1");
    does = dbsize(0) == KEYS + 1;
    assert_int_equal(keys_scanned(), 0);
    trips_close(trips);
    return does;
}

static void a_replica_that_lags_does_not_decide(void **state)
{
    (void)state;
    assert_true(counts_a_write_of_two_replicas(0));
    assert_false(counts_a_write_of_two_replicas(CORE_PLANT_COUNT_ONE_REPLICA));
}

/* A commit is answered before its intents are settled. */
static void a_transaction_is_counted_as_soon_as_it_is_answered(void **state)
{
    (void)state;
    open_zones(0, 4);
    mset(0, "b:", 0, 300);
    assert_int_equal(dbsize(0), KEYS + 300);
    assert_string_equal(ask(0, "eval redis.call('del','b:1','b:2','b:3') 0"), "$-1");
    assert_int_equal(dbsize(0), KEYS + 297);
    assert_int_equal(keys_scanned(), 0);
    trips_close(trips);
}

/* Each replica misses the deletion of another key, so all have the same wrong number. */
static void replicas_that_differ_for_good_are_scanned_once(void **state)
{
    uint64_t scanned;

    (void)state;
    open_zones(0, 0);
    for (uint8_t i = 0; i < (uint8_t)ZONES; i++) {
        isolate(i, true);
        trips_pass(trips, 3000 * MS);
        assert_string_equal(
            ask((i + 1U) % ZONES, (const char *[]){"del a:1", "del a:2", "del a:3"}[i]), ":1");
        trips_pass(trips, 3000 * MS);
        isolate(i, false);
        trips_pass(trips, 3000 * MS);
    }
    assert_int_equal(dbsize(0), KEYS - 3);
    scanned = keys_scanned();
    assert_true(scanned > 0);
    assert_int_equal(dbsize(1), KEYS - 3);
    assert_int_equal(keys_scanned(), scanned);
    trips_close(trips);
}

/* Each zone creates a key in every turn, so no two replicas ever have the same keys. */
static void busy_writers_cause_no_scan(void **state)
{
    long sent = 0, acknowledged = 0, least = 0;
    char text[64];

    (void)state;
    open_zones(0, 0);
    for (unsigned turn = 0, counts_n = 0; counts_n < 3; turn++) {
        const char *reply;

        for (size_t zone = 0; zone < ZONES; zone++) {
            const size_t session = 1 + turn % (SESSIONS - 1);

            acknowledged += take_reply(zone, session) != NULL;
            (void)snprintf(text, sizeof(text), "set x%ld v", sent++);
            send_on(zone, session, text);
        }
        trips_pass(trips, MS / 5);
        if (turn == SESSIONS) {
            send_on(0, 0, "dbsize");
        } else if ((reply = take_reply(0, 0)) != NULL) {
            assert_in_range(number_in(reply), KEYS + least, KEYS + sent);
            least = acknowledged;
            counts_n++;
            send_on(0, 0, "dbsize");
        }
    }
    assert_true(number_in(await_reply(0, 0)) > KEYS);
    trips_pass(trips, 200 * MS);
    assert_int_equal(dbsize(0), KEYS + sent);
    assert_int_equal(keys_scanned(), 0);
    trips_close(trips);
}

static void callers_share_a_count_that_begins_after_them(void **state)
{
    const struct core_counters *counters;
    uint64_t before;

    (void)state;
    open_zones(0, 0);
    counters = core_counters(replicas_of(run())->ends[FIRST_CLIENT].core);
    before = counters->submitted;
    for (size_t i = 0; i < SESSIONS; i++) {
        send_on(0, i, "dbsize");
    }
    for (size_t i = 0; i < SESSIONS; i++) {
        assert_int_equal(number_in(await_reply(0, i)), KEYS);
    }
    assert_in_range(counters->submitted - before, ZONES, 2 * ZONES);
    /* The first count has the figure of its own zone, and waits for the others. */
    run()->swarm.zones.one_way_ns[1][0] = run()->swarm.zones.one_way_ns[2][0] = 50 * MS;
    send_on(0, 1, "dbsize");
    trips_pass(trips, 5 * MS);
    assert_string_equal(ask(1, "set new v"), "+OK");
    assert_int_equal(dbsize(0), KEYS + 1);
    assert_int_equal(number_in(await_reply(0, 1)), KEYS);
    trips_close(trips);
}

static void expired_keys_of_a_small_database_are_never_counted(void **state)
{
    (void)state;
    open_zones(0, 0);
    assert_string_equal(ask(0, "select 3"), "+OK");
    assert_string_equal(ask(0, "set brief v px 60000"), "+OK");
    assert_int_equal(dbsize(0), 1);
    trips_pass(trips, 60000 * MS);
    assert_int_equal(dbsize(0), 0);
    trips_close(trips);
}

static void a_count_that_fails_is_not_zero(void **state)
{
    (void)state;
    open_zones(0, 0);
    proxy_cut(gateways[0], 7, run()->world.now_ns + 60000 * MS);
    assert_int_equal(ask(0, "dbsize")[0], '-');
    assert_int_equal(ask(0, "info keyspace")[0], '-');
    assert_null(strstr(ask(0, "info keyspace cluster"), "Keyspace"));
    trips_close(trips);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_replica_that_lags_does_not_decide),
        cmocka_unit_test(a_transaction_is_counted_as_soon_as_it_is_answered),
        cmocka_unit_test(replicas_that_differ_for_good_are_scanned_once),
        cmocka_unit_test(busy_writers_cause_no_scan),
        cmocka_unit_test(callers_share_a_count_that_begins_after_them),
        cmocka_unit_test(expired_keys_of_a_small_database_are_never_counted),
        cmocka_unit_test(a_count_that_fails_is_not_zero),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
