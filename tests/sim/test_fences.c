// SPDX-License-Identifier: Apache-2.0
/* What always commits on Redis commits beside plain writes through other gateways, and those writes
 * do not fail either (TXN-32, GW-34). A sweep waits for a slow commit (TXN-33). KEYS and flushes
 * are atomic beyond the size of a transaction (GW-22, GW-75). */
#include "gateway/engine/ranges.h"
#include "sim/faults/replica_plants.h"
#include "sim/redis/resp.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"
#include "trusted/store/store.h"
#include "trusted/wire/value_head.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>

#include <cmocka.h>

static const uint64_t MS = 1000000;

/* The first sessions of a gateway are its writers, and the next one sends scripts. */
enum { GATEWAYS = 3, WRITERS = 4, SCRIPTS = WRITERS, KEYS = 300, COMPUTING_US = 15000 };

static const char DELETE_BY_PATTERN[] =
    "local keys = redis.call('keys', ARGV[1]) for i = 1, #keys do redis.call('del', keys[i]) end "
    "return #keys";
/* It takes longer than the timeout of the writers. The simulator delivers no packet while a gateway
 * only computes, so it also scans. */
static const char SLOW_COPY[] =
    "local v = redis.call('get', KEYS[1]) for i = 1, 100 do redis.sha1hex('" PROXY_SLOW_TEXT "') "
    "redis.call('keys', 'none*') end redis.call('set', KEYS[2], v) return 1";

static struct trips *trips;
static bool is_narrow; /* The zones are far apart, and a gateway has one step in flight. */
static uint64_t plant_of_replicas;
static struct proxy *gateways[GATEWAYS];
static struct {
    const char *prefix; /* of the keys, which are numbered; NULL: nobody writes */
    bool is_busy[GATEWAYS][WRITERS];
    bool uses_first_gateway, writes_pairs;
    unsigned keys_n, sent_n, errors_n;
} writers;

static void send_words(struct proxy *gateway, size_t session, const char *const *words)
{
    struct bytes all[8];
    size_t n = 0;

    for (; words[n] != NULL; n++) {
        all[n] = (struct bytes){(const uint8_t *)words[n], strlen(words[n])};
    }
    proxy_command(gateway, all, n);
    proxy_send(gateway, session);
}

#define SEND(gateway, session, ...)                                                                \
    send_words(gateway, session, (const char *const[]){__VA_ARGS__, NULL})
#define CALL(...) (SEND(gateways[0], SCRIPTS, __VA_ARGS__), receive(gateways[0]))

/* Returns the first byte of the next reply, which it drops, or 0. */
static uint8_t take_reply(struct proxy *gateway, size_t session)
{
    struct buffer *replies = proxy_replies(gateway, session);
    struct bytes rest = buffer_bytes(replies), reply;
    uint8_t kind;

    if (!resp_take_value(&rest, &reply)) {
        return 0;
    }
    kind = reply.p[0];
    buffer_drop(replies, reply.n);
    return kind;
}

/* Each writer sends its next command as soon as it has a reply. */
static bool serve_writers(void)
{
    bool is_any_busy = false;

    for (size_t i = writers.uses_first_gateway ? 0 : WRITERS; i < (size_t)GATEWAYS * WRITERS; i++) {
        struct proxy *gateway = gateways[i / WRITERS];
        bool *is_busy = &writers.is_busy[i / WRITERS][i % WRITERS];
        const uint8_t kind = *is_busy ? take_reply(gateway, i % WRITERS) : '+';
        char key[32];

        writers.errors_n += kind == '-';
        *is_busy = kind == 0 || writers.prefix != NULL;
        if (kind != 0 && writers.prefix != NULL) {
            (void)snprintf(key, sizeof(key), "%s%u", writers.prefix,
                           writers.sent_n++ % writers.keys_n);
            if (writers.writes_pairs) {
                SEND(gateway, i % WRITERS, "mset", key, "new", key + 1, "new");
            } else {
                SEND(gateway, i % WRITERS, "set", key, "new");
            }
        }
        is_any_busy |= *is_busy;
    }
    return is_any_busy;
}

static uint8_t receive(struct proxy *gateway)
{
    uint8_t kind;

    while ((kind = take_reply(gateway, SCRIPTS)) == 0) {
        (void)serve_writers();
        trips_step(trips);
    }
    return kind;
}

static void open_cluster(const char *written, unsigned keys_n, unsigned plant)
{
    struct swarm s = trips_swarm(3, is_narrow ? 20 * MS : MS);
    struct replicas *r;
    char key[32];

    s.clients_n = GATEWAYS;
    s.groups_n = is_narrow ? 4 : 2;
    s.txn.inner_max = is_narrow ? 1 : s.txn.inner_max;
    s.heap_bytes = s.client_heap_bytes = 32 << 20;
    s.datagram_bytes = DATAGRAM_MAX;
    s.in_flight_max = 1024;
    s.paths.extends_timeouts = true; /* as the client of a real gateway does */
    for (int i = 0; i < GATEWAYS; i++) {
        s.zones.of_client[i] = (uint8_t)i;
    }
    trips = trips_open_planted(&s, 1, plant_of_replicas);
    r = replicas_of(trips_run(trips));
    for (uint32_t i = 0; i < GATEWAYS; i++) {
        gateways[i] = trips_gateway(trips, i,
                                    (struct proxy_config){.habits.timeout_ms = 900,
                                                          .sessions_n = WRITERS + 1,
                                                          .seed = i,
                                                          .computing_us = COMPUTING_US});
    }
    memset(&writers, 0, sizeof(writers));
    assert_int_equal(CALL("set", "hot0", "old"), '+');
    for (unsigned i = 0; i < KEYS; i++) {
        (void)snprintf(key, sizeof(key), "cache:%u", i);
        assert_int_equal(CALL("set", key, "old"), '+');
    }
    for (size_t i = 0; i < countof(r->ends); i++) {
        if (r->ends[i].core != NULL) {
            core_plant(r->ends[i].core, plant);
        }
    }
    writers.prefix = written;
    writers.keys_n = keys_n;
}

static void close_cluster(void)
{
    writers.prefix = NULL;
    while (serve_writers()) {
        trips_step(trips);
    }
    assert_int_equal(writers.errors_n, 0);
    trips_close(trips);
}

static void keys_are_deleted_by_pattern(void **state)
{
    (void)state;
    for (int is_planted = 0; is_planted < 2; is_planted++) {
        open_cluster("cache:", 2 * KEYS, is_planted ? CORE_PLANT_TXN_NO_OWN_FENCE : 0);
        for (int i = 0; i < (is_planted ? 1 : 3); i++) {
            assert_int_equal(CALL("eval", DELETE_BY_PATTERN, "0", "cache:*"),
                             is_planted ? '-' : ':');
        }
        close_cluster();
    }
}

static void the_own_gateway_writes_the_keys_too(void **state)
{
    (void)state;
    for (int writes_pairs = 0; writes_pairs < 2; writes_pairs++) {
        open_cluster("cache:", 2 * KEYS, 0);
        writers.uses_first_gateway = true;
        writers.writes_pairs = writes_pairs;
        for (int i = 0; i < 3; i++) {
            assert_int_equal(CALL("eval", DELETE_BY_PATTERN, "0", "*cache:*"), ':');
        }
        close_cluster();
    }
}

static void all_gateways_delete_at_once(void **state)
{
    (void)state;
    open_cluster("cache:", 2 * KEYS, 0);
    writers.uses_first_gateway = true;
    for (int round = 0; round < 3; round++) {
        for (int i = 0; i < GATEWAYS; i++) {
            SEND(gateways[i], SCRIPTS, "eval", DELETE_BY_PATTERN, "0", "cache:*");
        }
        for (int i = 0; i < GATEWAYS; i++) {
            assert_int_equal(receive(gateways[i]), ':');
        }
    }
    close_cluster();
}

static void a_flush_in_multi_commits(void **state)
{
    (void)state;
    open_cluster("cache:", 2 * KEYS, 0);
    assert_int_equal(CALL("multi"), '+');
    assert_int_equal(CALL("flushall"), '+');
    assert_int_equal(CALL("exec"), '*');
    close_cluster();
}

static void a_slow_script_commits_beside_writes_of_its_key(void **state)
{
    (void)state;
    open_cluster("hot", 1, 0);
    assert_int_equal(CALL("eval", SLOW_COPY, "2", "hot0", "copy"), ':');
    close_cluster();
}

static void a_short_script_commits_beside_writes_of_its_key(void **state)
{
    (void)state;
    open_cluster("hot", 1, 0);
    for (int i = 0; i < 10; i++) {
        assert_int_equal(CALL("copy", "hot0", "copy", "replace"), ':');
    }
    close_cluster();
}

/* Renewing the fence at all voters takes longer here than the time between two renewals. */
static void renewals_leave_room_for_the_steps(void **state)
{
    uint64_t began_ns;

    (void)state;
    is_narrow = true;
    open_cluster("cache:", 2 * KEYS, 0);
    is_narrow = false;
    writers.keys_n = 20;
    proxy_set_timeout(gateways[0], 20000);
    began_ns = trips_run(trips)->world.now_ns;
    assert_int_equal(CALL("eval", DELETE_BY_PATTERN, "0", "cache:1?"), ':');
    /* These are round trips. A renewal after each step would make them 2,500. */
    assert_in_range((trips_run(trips)->world.now_ns - began_ns) / (20 * MS), 0, 1400);
    close_cluster();
}

/* A gateway whose machine has failed closes no session. */
static void the_fence_of_a_dead_gateway_ends(void **state)
{
    (void)state;
    for (int is_silent = 0; is_silent < 2; is_silent++) {
        open_cluster("cache:", 2 * KEYS, 0);
        SEND(gateways[0], SCRIPTS, "eval", DELETE_BY_PATTERN, "0", "cache:*");
        while (proxy_counters(gateways[0])->updates_repeated < 2) {
            (void)serve_writers();
            trips_step(trips);
        }
        trips_pass(trips, 3 * MS);
        if (is_silent) {
            proxy_pause(gateways[0], trips_run(trips)->world.now_ns + 100000 * MS);
            assert_true(serve_writers());
            trips_pass(trips, 100 * MS);
            assert_int_equal(take_reply(gateways[1], 0), 0); /* The fence stands. */
        } else {
            trips_kill_gateway(trips, 0);
        }
        close_cluster();
    }
}

static bool has_intent(const char *key)
{
    struct run *r = trips_run(trips);
    const struct bytes name = {(const uint8_t *)key, strlen(key)};
    struct store *store = r->ops->store(r, 0, run_group_of(r, name));
    struct value_head head;
    struct tag tag;

    return store_head(store, name, &tag, &head) == OK && head.is_intent;
}

/* The gateway stands still in the middle of a commit, while another one sweeps all the time. */
static void a_sweep_waits_for_a_slow_commit(void **state)
{
    static char element[12000];

    (void)state;
    memset(element, 'e', sizeof(element) - 1);
    for (int is_planted = 0; is_planted < 2; is_planted++) {
        open_cluster(NULL, 0, is_planted ? CORE_PLANT_SWEEP_ABORTS : 0);
        assert_int_equal(CALL("rpush", "list", element), ':');
        proxy_set_timeout(gateways[0], 5000);
        proxy_set_timeout(gateways[1], 20);
        proxy_set_sweep(gateways[1], 5);
        SEND(gateways[0], SCRIPTS, "rpush", "list", element);
        while (!has_intent("list")) {
            trips_step(trips);
        }
        proxy_pause(gateways[0], trips_run(trips)->world.now_ns + 500 * MS);
        trips_pass(trips, 490 * MS);
        assert_int_equal(has_intent("list"), !is_planted);
        assert_int_equal(receive(gateways[0]), ':');
        close_cluster();
    }
}

/* ---- ranges that are too large for a transaction ---- */

/* The keys `a` and `z` lie at both ends of the range. */
static void open_large_cluster(void)
{
    static_assert(SMALL_RANGE_KEYS < 5 * 1000);
    open_cluster(NULL, 0, 0);
    for (char part[] = "0"; part[0] < '5'; part[0]++) {
        assert_int_equal(
            CALL("eval",
                 "for i = 1, 1000 do redis.call('set', 'm' .. ARGV[1] .. i, 1) end return 1", "0",
                 part),
            ':');
    }
    assert_int_equal(CALL("mset", "a", "1", "z", "1"), '+');
}

/* Takes the number at the head of the next reply. False: there is none yet. */
static bool take_number(struct proxy *gateway, size_t session, int64_t *ret)
{
    struct bytes rest = buffer_bytes(proxy_replies(gateway, session)), reply;

    if (!resp_take_value(&rest, &reply)) {
        return false;
    }
    *ret = resp_first(reply).number;
    assert_int_not_equal(take_reply(gateway, session), '-');
    return true;
}

static int64_t await_number(struct proxy *gateway, size_t session)
{
    int64_t n;

    while (!take_number(gateway, session, &n)) {
        trips_step(trips);
    }
    return n;
}

/* A client of each gateway reads, in its own way, until it finds `a` gone. It then writes a key
 * that the flush has yet to pass. Returns whether any has seen half of the flush, or lost its
 * key. */
static bool a_flush_tears(size_t flushes_n)
{
    static const char *const reads[GATEWAYS][4] = {
        {"exists", "a", "z"}, {"exists", "a"}, {"exists", "z", "a"}};
    static const char *const written[GATEWAYS] = {"y0", "y1", "y2"};
    bool is_torn = false, has_written[GATEWAYS] = {};
    int64_t n;

    open_large_cluster();
    for (size_t g = 0; g < GATEWAYS; g++) {
        if (g < flushes_n) {
            SEND(gateways[g], SCRIPTS, "flushall");
        }
        send_words(gateways[g], 0, reads[g]);
    }
    for (size_t left = GATEWAYS; left > 0; trips_step(trips)) {
        for (size_t g = 0; g < GATEWAYS; g++) {
            if (has_written[g] || !take_number(gateways[g], 0, &n)) {
                continue;
            }
            is_torn |= n == 1 && reads[g][2] != nullptr;
            if (n > 0) {
                send_words(gateways[g], 0, reads[g]);
            } else {
                SEND(gateways[g], 0, "incr", written[g]);
                has_written[g] = true;
                left--;
            }
        }
    }
    for (size_t g = 0; g < GATEWAYS; g++) {
        assert_true(g >= flushes_n || receive(gateways[g]) == '+');
        assert_int_equal(await_number(gateways[g], 0), 1);
    }
    SEND(gateways[0], 0, "keys", flushes_n == 1 ? "*" : "[amz]*");
    is_torn |= await_number(gateways[0], 0) != (flushes_n == 1 ? GATEWAYS : 0);
    close_cluster();
    return is_torn;
}

static void nobody_sees_half_of_a_large_flush(void **)
{
    assert_false(a_flush_tears(1));
    assert_false(a_flush_tears(2));
    plant_of_replicas = REPLICA_PLANT_BARRIER_OPEN;
    assert_true(a_flush_tears(1));
    plant_of_replicas = 0;
}

static bool is_deleted(const char *key)
{
    struct run *r = trips_run(trips);
    const struct bytes name = {(const uint8_t *)key, strlen(key)};
    struct store_entry entry;

    return store_find(r->ops->store(r, 0, run_group_of(r, name)), name, &entry) != OK ||
           entry.tombstone;
}

static void a_flush_that_has_lost_its_barrier_spares_newer_keys(void **)
{
    open_large_cluster();
    proxy_set_timeout(gateways[0], 35000);
    proxy_set_timeout(gateways[1], 35000);
    SEND(gateways[0], SCRIPTS, "flushdb");
    while (!is_deleted("a")) {
        trips_step(trips);
    }
    proxy_pause(gateways[0], trips_run(trips)->world.now_ns + 12000 * MS);
    SEND(gateways[1], 0, "incr", "z");
    (void)await_number(gateways[1], 0);
    assert_int_equal(receive(gateways[0]), '-');
    SEND(gateways[1], 0, "exists", "z");
    assert_int_equal(await_number(gateways[1], 0), 1);
    close_cluster();
}

/* The reader may not write, and so could not fence the range for long. */
static void keys_of_a_large_range_shows_one_name_of_a_renamed_key(void **)
{
    static const char *const renames[][4] = {{"renamenx", "a", "z"}, {"renamenx", "z", "a"}};
    static char long_key[2000];
    size_t renames_n = 0;
    int64_t n;

    open_large_cluster();
    proxy_set_rights(gateways[2],
                     &(struct access){.rules_n = 1, .rule[0].rights = ACCESS_READ | ACCESS_SCAN});
    assert_int_equal(CALL("del", "z"), ':');
    send_words(gateways[1], 0, renames[0]);
    for (int i = 0; i < 4; i++) {
        if (i == 3) { /* Its name is in its value. */
            memset(long_key, 'l', sizeof(long_key) - 2);
            long_key[sizeof(long_key) - 2] = 'z';
            assert_int_equal(CALL("set", long_key, "1"), '+');
        }
        SEND(gateways[2], 0, "keys", "*[az]");
        while (!take_number(gateways[2], 0, &n)) {
            if (take_number(gateways[1], 0, &n)) {
                send_words(gateways[1], 0, renames[++renames_n % 2]);
            }
            trips_step(trips);
        }
        assert_int_equal(n, i == 3 ? 2 : 1);
    }
    assert_int_equal(await_number(gateways[1], 0), 1);
    assert_int_equal(proxy_counters(gateways[2])->updates_repeated, 0);
    close_cluster();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_are_deleted_by_pattern),
        cmocka_unit_test(the_own_gateway_writes_the_keys_too),
        cmocka_unit_test(all_gateways_delete_at_once),
        cmocka_unit_test(a_flush_in_multi_commits),
        cmocka_unit_test(a_slow_script_commits_beside_writes_of_its_key),
        cmocka_unit_test(a_short_script_commits_beside_writes_of_its_key),
        cmocka_unit_test(renewals_leave_room_for_the_steps),
        cmocka_unit_test(the_fence_of_a_dead_gateway_ends),
        cmocka_unit_test(a_sweep_waits_for_a_slow_commit),
        cmocka_unit_test(nobody_sees_half_of_a_large_flush),
        cmocka_unit_test(a_flush_that_has_lost_its_barrier_spares_newer_keys),
        cmocka_unit_test(keys_of_a_large_range_shows_one_name_of_a_renamed_key),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
