// SPDX-License-Identifier: Apache-2.0
/* Hash-field expiry (HFE-2 to HFE-5) and the time of commands (GW-47, GW-48), through three
 * gateways whose clocks differ. */
#include "sim/faults/replica_plants.h"
#include "sim/redis/resp.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#define MS UINT64_C(1000000)

enum { GATEWAYS = 3, SESSIONS = 2, SWEEP_MS = 1000, WORDS_MAX = 12, HOUR_MS = 3600000 };

static uint64_t round_trip_ns = MS;
static struct trips *trips;
static struct proxy *gateways[GATEWAYS];

static void open_cluster(uint64_t seed, uint64_t replica_plant, struct proxy_config config)
{
    struct swarm s = trips_swarm(3, round_trip_ns);

    s.clients_n = GATEWAYS;
    s.groups_n = 4;
    s.true_clocks_n = 3;
    s.heap_bytes = s.client_heap_bytes = 32 << 20;
    s.datagram_bytes = DATAGRAM_MAX;
    s.collect_ns = 20 * MS;
    s.in_flight_max = 1024;
    memcpy(s.zones.of_client, (uint8_t[]){0, 1, 2}, GATEWAYS);
    trips = trips_open_planted(&s, seed, replica_plant);
    config.habits.timeout_ms = 900;
    config.sessions_n = SESSIONS;
    config.page_bytes = 256;
    for (uint32_t i = 0; i < GATEWAYS; i++) {
        config.seed = seed * GATEWAYS + i;
        gateways[i] = trips_gateway(trips, i, config);
    }
    trips_pass(trips, 100 * MS);
}

static void send_text(size_t gateway, size_t session, char *text)
{
    struct bytes words[WORDS_MAX];
    char *place = NULL;
    size_t n = 0;

    for (char *w = strtok_r(text, " ", &place); w != NULL; w = strtok_r(NULL, " ", &place)) {
        words[n++] = (struct bytes){(const uint8_t *)w, strlen(w)};
    }
    buffer_clear(proxy_replies(gateways[gateway], session));
    proxy_command(gateways[gateway], words, n);
    proxy_send(gateways[gateway], session);
}

static bool has_reply(size_t gateway, size_t session, struct resp_token *ret)
{
    struct bytes rest = buffer_bytes(proxy_replies(gateways[gateway], session)), reply;

    if (!resp_take_value(&rest, &reply)) {
        return false;
    }
    *ret = resp_first(reply);
    if (ret->kind != ':') {
        fail_msg("gateway %zu: %.*s", gateway, (int)reply.n, reply.p);
    }
    return true;
}

/* Returns the reply, which must be an integer. */
__attribute__((format(printf, 2, 3))) static int64_t call(size_t gateway, const char *format, ...)
{
    struct resp_token reply;
    va_list arguments;
    char text[300];

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    send_text(gateway, 0, text);
    while (!has_reply(gateway, 0, &reply)) {
        trips_step(trips);
    }
    return reply.number;
}

/* Of all replicas together, with pages and index entries. */
static uint64_t stored_bytes(void)
{
    struct run *r = trips_run(trips);
    uint64_t bytes = 0;

    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        struct store_stats stats;

        store_stats(r->ops->store(r, host, 0), &stats);
        bytes += stats.arena_live;
    }
    return bytes;
}

/* ---- histories ---- */

enum { FIELDS = 60, FIELD_GAP_MS = 8, FIRST_DEADLINE_MS = 600, SKEW_MS = 100, RUN_MS = 1400 };

/* Each returns the number of fields, as a reader, a writer or a transaction. */
static const char *const counts[] = {
    "hlen h",
    "hlen h",
    "eval_ro return(#redis.call('hkeys',KEYS[1])) 2 h other",
    "eval redis.call('hincrby',KEYS[1],'stays',1)return(redis.call('hlen',KEYS[1])) 1 h",
};

/* Fields only expire, so no command may count more than one that had ended before it began.
 * Returns whether that has happened. */
static bool a_field_returns(uint64_t seed, unsigned plant)
{
    int64_t least = FIELDS + 1, bounds[GATEWAYS * SESSIONS] = {0};
    struct prng prng = {.state = seed};
    bool has_returned = false;
    uint64_t end_ns;

    open_cluster(seed, 0,
                 (struct proxy_config){.plants = plant,
                                       .sweep_ms = seed % 2 ? SWEEP_MS : 0,
                                       .never_forwards = seed % 3 == 0});
    assert_int_equal(call(0, "hset h stays 0"), 1);
    end_ns = trips_run(trips)->world.now_ns + RUN_MS * MS + FIELDS * (3 * MS);
    for (int i = 0; i < FIELDS; i++) {
        assert_int_equal(
            call(0, "hsetex h px %d fields 1 f%d v", FIRST_DEADLINE_MS + i * FIELD_GAP_MS, i), 1);
    }
    while (trips_run(trips)->world.now_ns < end_ns && !has_returned) {
        const size_t client = prng_below(&prng, (uint64_t)GATEWAYS * SESSIONS),
                     g = client / SESSIONS;
        struct resp_token reply;
        char text[200];

        if (bounds[client] == 0) {
            proxy_set_skew(gateways[g],
                           ((int64_t)prng_below(&prng, (uint64_t)2 * SKEW_MS) - SKEW_MS) * 1000);
            (void)snprintf(text, sizeof(text), "%s", counts[prng_below(&prng, countof(counts))]);
            send_text(g, client % SESSIONS, text);
            bounds[client] = least;
        } else if (has_reply(g, client % SESSIONS, &reply)) {
            has_returned = reply.number > bounds[client];
            least = reply.number < least ? reply.number : least;
            bounds[client] = 0;
        } else if (prng_below(&prng, 300) == 0) {
            proxy_pause(gateways[g], trips_run(trips)->world.now_ns + 50 * MS);
        }
        trips_pass(trips, MS / 4);
    }
    assert_true(has_returned || least == 1);
    trips_close(trips);
    return has_returned;
}

static void an_expired_field_never_returns(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 6; seed++) {
        assert_false(a_field_returns(seed, 0));
    }
    assert_true(a_field_returns(2, GATEWAY_PLANT_FIELDS_ONLY_HIDDEN));
}

/* Each is 1 if only the field `stays` is visible. */
static const char *const counts_of_visible[] = {
    "r('hlen','h')",
    "#r('hgetall','h')/2",
    "#r('hscan','h',0,'count',1000)[2]/2",
    "#r('hrandfield','h',5)",
    "table.concat(r('hrandfield','h',-9))==string.rep('stays',9)",
    "not(r('hmget','h',1,2)[1])",
    "r('httl','h','fields',1,1)[1]==-2",
    "not(r('dump','h'):find('secret'))",
};

static void a_gateway_that_cannot_write_hides_due_fields(void **state)
{
    (void)state;
    open_cluster(1, 0, (struct proxy_config){0});
    proxy_set_rights(gateways[1], &(struct access){.rules_n = 1, .rule[0].rights = ACCESS_READ});
    assert_int_equal(call(0, "hsetex h ex 60 fields 1 f v"), 1);
    proxy_set_skew(gateways[1], INT64_C(1000) * HOUR_MS);
    proxy_set_skew(gateways[2], INT64_C(1000) * HOUR_MS);
    assert_int_equal(call(1, "hexists h f"), 0);
    assert_int_equal(call(1, "eval_ro return(redis.call('dump','h'))or(0) 0"), 0);
    assert_int_equal(call(1, "eval_ro return(#redis.call('hrandfield','h',-3)) 0"), 0);
    assert_int_equal(call(0, "hexists h f"), 1);
    assert_int_equal(call(2, "hexists h f"), 0);
    assert_int_equal(call(0, "exists h"), 0);
    for (int fields_n = 2; fields_n < 1000; fields_n *= 300) {
        assert_int_equal(call(0,
                              "eval local\tr=redis.call;for\ti=1,%d\tdo\t"
                              "r('hsetex','h','ex',60,'fields',1,i,'secret')end;"
                              "return(r('hsetnx','h','stays',1)) 0",
                              fields_n),
                         fields_n == 2);
        for (size_t i = 0; i < countof(counts_of_visible); i++) {
            assert_int_equal(
                call(1, "eval_ro local\tr=redis.call;return(%s) 0", counts_of_visible[i]), 1);
        }
    }
    trips_close(trips);
}

/* ---- wrong clocks (GW-48) ---- */

#define NEXT_ID_MS "eval return(tonumber(redis.call('xadd',KEYS[1],'*','f','v'):match('%%d+'))) 1 s"

/* The last gateway and the node on its machine share a wrong clock. Returns whether the clients of
 * the first gateway notice that. */
static bool a_wrong_clock_harms_others(int64_t skew_ms, unsigned plant)
{
    const int64_t nodes_ms[] = {skew_ms, 0, 0};
    int64_t late_ms, now_ms;
    bool is_harmed;

    open_cluster(1, 0, (struct proxy_config){.plants = plant, .sweep_ms = SWEEP_MS});
    for (size_t g = 0; g < GATEWAYS; g++) {
        proxy_tell_node_dates(gateways[g], nodes_ms, 3);
    }
    proxy_set_skew(gateways[2], skew_ms * 1000);
    assert_int_equal(call(0, "hsetex h px 5000 fields 1 ours v"), 1);
    assert_int_equal(call(2, "hsetex h px 5000 fields 1 theirs v"), 1);
    (void)call(2, NEXT_ID_MS);
    late_ms = call(0, NEXT_ID_MS);
    now_ms = PROXY_START_DATE * INT64_C(1000) + (int64_t)(trips_run(trips)->world.now_ns / MS);
    late_ms -= now_ms;
    trips_pass(trips, 4900 * MS);
    is_harmed = late_ms > 1 || call(2, "hlen h") != 2 || call(0, "hlen h") != 2;
    trips_pass(trips, 200 * MS);
    is_harmed |= call(0, "hlen h") != 0;
    trips_close(trips);
    return is_harmed;
}

static void a_wrong_clock_moves_no_deadline_and_no_stream_id(void **state)
{
    static const int64_t skews_ms[] = {
        300, -300, 5000, -30000, INT64_C(2) * HOUR_MS, INT64_C(-2) * HOUR_MS};

    (void)state;
    for (size_t i = 0; i < countof(skews_ms); i++) {
        assert_false(a_wrong_clock_harms_others(skews_ms[i], 0));
        assert_true(a_wrong_clock_harms_others(skews_ms[i], GATEWAY_PLANT_OWN_CLOCK));
    }
}

static void a_minority_of_nodes_cannot_move_a_correct_gateway(void **state)
{
    const int64_t nodes_ms[] = {INT64_C(2) * HOUR_MS, 0, 0};

    (void)state;
    open_cluster(1, 0, (struct proxy_config){0});
    assert_int_equal(call(0, "hsetex h ex 60 fields 1 f v"), 1);
    for (size_t answered_n = 1; answered_n <= 3; answered_n++) {
        proxy_tell_node_dates(gateways[1], nodes_ms, answered_n);
        assert_int_equal(call(1, "hexists h f"), 1);
    }
    trips_close(trips);
}

/* ---- wrong clocks at a shared key (FWD-3, FWD-10) ---- */

static const int64_t SHARED_SKEWS_MS[GATEWAYS] = {0, HOUR_MS, INT64_C(-2) * HOUR_MS};

/* The client of each of the first n gateways gives one key a minute to live, again and again, as a
 * date of its gateway's clock. Returns the greatest error of the times that they read back. */
static int64_t set_dates_together(size_t n)
{
    enum { ROUNDS = 40, MINUTE_MS = 60000 };
    int64_t worst_ms = 0;

    for (int round = 0; round < ROUNDS; round++) {
        const int64_t now_ms =
            PROXY_START_DATE * INT64_C(1000) + (int64_t)(trips_run(trips)->world.now_ns / MS);
        struct resp_token reply;
        char text[300];

        for (size_t g = 0; g < n; g++) {
            (void)snprintf(text, sizeof(text),
                           "eval local\tr=redis.call;r('incr','a')r('pexpireat','a',ARGV[1])"
                           "return(r('pttl','a')) 1 a %" PRId64,
                           now_ms + SHARED_SKEWS_MS[g] + MINUTE_MS);
            send_text(g, 0, text);
        }
        for (size_t g = 0; g < n; g++) {
            while (!has_reply(g, 0, &reply)) {
                trips_step(trips);
            }
            if (llabs(reply.number - MINUTE_MS) > worst_ms) {
                worst_ms = llabs(reply.number - MINUTE_MS);
            }
        }
    }
    return worst_ms;
}

/* Two gateways share a key. A third, whose clock is behind, comes later. Returns whether a date was
 * misread, or the third has displaced the executor. */
static bool clocks_disturb_a_shared_key(size_t dates_n, unsigned plant)
{
    const int64_t nodes_ms[] = {0, 0, 0};
    bool is_disturbed;

    open_cluster(1, 0, (struct proxy_config){.plants = plant});
    for (size_t g = 0; g < GATEWAYS; g++) {
        proxy_tell_node_dates(gateways[g], nodes_ms, dates_n);
        proxy_set_skew(gateways[g], SHARED_SKEWS_MS[g] * 1000);
    }
    is_disturbed = set_dates_together(2) > 100;
    is_disturbed |= set_dates_together(GATEWAYS) > 100;
    is_disturbed |= proxy_counters(gateways[2])->commands_executed_for_others > 0;
    assert_true(is_disturbed || proxy_counters(gateways[2])->commands_forwarded > 0);
    trips_close(trips);
    return is_disturbed;
}

static void a_wrong_clock_neither_elects_the_executor_nor_moves_dates(void **state)
{
    (void)state;
    assert_false(clocks_disturb_a_shared_key(3, 0));
    assert_false(clocks_disturb_a_shared_key(0, 0)); /* Nodes of release 0.4 tell no date. */
    assert_true(clocks_disturb_a_shared_key(3, GATEWAY_PLANT_CLOCK_OF_EXECUTOR));
    assert_true(clocks_disturb_a_shared_key(3, GATEWAY_PLANT_RANKS_BY_CLOCK));
}

/* EXP-11, FWD-8. The write names the time that the script saw, and leaves a round trip later. */
static void a_forwarded_script_that_reads_a_time_to_live_commits_at_once(void **state)
{
    enum { ROUNDS = 20 };
    uint64_t conflicts_n[2] = {0};
    struct resp_token reply;

    (void)state;
    round_trip_ns = 60 * MS;
    open_cluster(1, 0, (struct proxy_config){0});
    round_trip_ns = MS;
    trips_pass(trips, 2000 * MS);
    assert_int_equal(call(0, "incr a"), 1);
    assert_int_equal(call(0, "expire a 600"), 1);
    for (int round = 0; round < 2 * ROUNDS; round++) {
        for (size_t g = 0; g < GATEWAYS; g++) {
            char text[] = "eval redis.call('incr','a')return(redis.call('pttl','a')) 1 a";

            conflicts_n[round / ROUNDS] -= proxy_counters(gateways[g])->updates_repeated;
            send_text(g, 0, text);
        }
        for (size_t g = 0; g < GATEWAYS; g++) {
            while (!has_reply(g, 0, &reply)) {
                trips_step(trips);
            }
        }
        for (size_t g = 0; g < GATEWAYS; g++) {
            conflicts_n[round / ROUNDS] += proxy_counters(gateways[g])->updates_repeated;
        }
    }
    assert_true(conflicts_n[0] > 0); /* These make the gateways forward. */
    assert_int_equal(conflicts_n[1], 0);
    trips_close(trips);
}

/* ---- time stands still in a step (GW-47) ---- */

/* Runs a script without a pause for two seconds, and returns how often it has answered 1. */
static int64_t count_ones(const char *script, unsigned plant)
{
    int64_t n = 0;

    open_cluster(1, 0, (struct proxy_config){.plants = plant});
    for (const uint64_t end_ns = trips_run(trips)->world.now_ns + 2000 * MS;
         trips_run(trips)->world.now_ns < end_ns;) {
        n += call(0, "%s", script) == 1;
    }
    trips_close(trips);
    return n;
}

#define LIMITER(write)                                                                             \
    "eval local\tr=redis.call;local\tn,left=(r('get','a')or(0))+1,r('pttl','a')"                   \
    "left=(left<0)and(200)or(left);" write "return(n) 1 a"

static void a_rate_limiter_that_writes_pttl_back_begins_new_windows(void **state)
{
    static const char *const scripts[] = {
        LIMITER("r('set','a',n,'px',left)"),
        LIMITER("r('set','a',n,'px',left)r('incr','total')"),
        LIMITER("r('set','a',n)r('pexpire','a',left)"),
        LIMITER("r('set','b',n,'px',left)r('rename','b','a')"),
    };

    (void)state;
    for (size_t i = 0; i < countof(scripts); i++) {
        assert_in_range(count_ones(scripts[i], 0), 9, 10);
    }
    assert_in_range(count_ones(scripts[0], GATEWAY_PLANT_END_MOVES), 1, 8);
    assert_in_range(count_ones(scripts[1], GATEWAY_PLANT_END_MOVES), 1, 8);
}

/* The script waits for a key that it has not named, so real time passes in its middle. It answers 1
 * if PTTL has changed meanwhile, or if a rename has lost the key. */
static void a_script_sees_one_instant(void **state)
{
    static const char script[] =
        "eval local\tr=redis.call;r('set','a',1,'px',30,'nx')local\tleft=r('pttl','a')"
        "r('get','other')r('rename','a','b')"
        "return(r('pttl','b')==left)and(r('rename','b','a'))and(0)or(1) 2 a b";

    (void)state;
    assert_int_equal(count_ones(script, 0), 0);
    assert_int_not_equal(count_ones(script, GATEWAY_PLANT_TIME_RUNS), 0);
}

/* ---- memory and cost ---- */

static void memory_returns_without_a_read_after_the_writer_has_died(void **state)
{
    (void)state;
    for (int is_broken = 0; is_broken < 2; is_broken++) {
        uint64_t full;

        open_cluster(1, is_broken ? STORE_PLANT_NO_MARKERS : 0,
                     (struct proxy_config){.sweep_ms = SWEEP_MS});
        assert_int_equal(call(0, "hset paged stays 1"), 1);
        for (int i = 0; i < 300; i++) {
            assert_int_equal(call(0, "hsetex h%d ex 3 fields 1 f %0100d", i, i), 1);
            assert_int_equal(call(0, "hsetex paged ex 3 fields 1 f%d %0100d", i, i), 1);
        }
        assert_int_equal(call(0, "renamenx h0 renamed"), 1);
        assert_int_equal(call(0, "move h1 5"), 1);
        assert_int_equal(call(0, "hsetex later ex 9999 fields 1 f v"), 1);
        trips_kill_gateway(trips, 0);
        full = stored_bytes();
        trips_pass(trips, MS * 6 * SWEEP_MS);
        assert_int_equal(stored_bytes() < full / 20, !is_broken);
        assert_int_equal(call(1, "dbsize"), is_broken ? 301 : 2);
        trips_close(trips);
    }
}

static void an_index_entry_goes_with_its_hash(void **state)
{
    (void)state;
    open_cluster(1, 0, (struct proxy_config){0});
    assert_int_equal(call(0, "hsetex h ex 9999 fields 1 f v"), 1);
    assert_int_equal(call(1, "del h"), 1);
    trips_pass(trips, 100 * MS);
    assert_int_equal(stored_bytes(), 0);
    trips_close(trips);
}

static void setting_a_deadline_takes_one_round_trip(void **state)
{
    uint64_t began_ns = 0;

    (void)state;
    open_cluster(1, 0, (struct proxy_config){.sweep_ms = SWEEP_MS});
    for (int i = 0; i < 100; i++) { /* During the first half the gateway measures distances. */
        began_ns = i == 50 ? trips_run(trips)->world.now_ns : began_ns;
        assert_int_equal(call(0, "hsetex h%d ex 60 fields 1 f v", i), 1);
    }
    assert_in_range(trips_tenths(trips_run(trips)->world.now_ns - began_ns, 50 * MS), 10, 13);
    trips_close(trips);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_expired_field_never_returns),
        cmocka_unit_test(a_gateway_that_cannot_write_hides_due_fields),
        cmocka_unit_test(a_wrong_clock_moves_no_deadline_and_no_stream_id),
        cmocka_unit_test(a_wrong_clock_neither_elects_the_executor_nor_moves_dates),
        cmocka_unit_test(a_forwarded_script_that_reads_a_time_to_live_commits_at_once),
        cmocka_unit_test(a_minority_of_nodes_cannot_move_a_correct_gateway),
        cmocka_unit_test(a_rate_limiter_that_writes_pttl_back_begins_new_windows),
        cmocka_unit_test(a_script_sees_one_instant),
        cmocka_unit_test(memory_returns_without_a_read_after_the_writer_has_died),
        cmocka_unit_test(an_index_entry_goes_with_its_hash),
        cmocka_unit_test(setting_a_deadline_takes_one_round_trip),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
