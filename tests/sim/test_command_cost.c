// SPDX-License-Identifier: Apache-2.0
/* Counts the bytes and datagrams of Redis commands in three zones, and checks patches (PCH) at a
 * replica that lacks their base. Gateway i is in the zone of replica i. It prints its figures. */
#include "gateway/resp/word.h"
#include "sim/faults/replica_plants.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"
#include "tests/sim/shared_cache.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static const uint64_t MS = UINT64_C(1000000);

enum { ZONES = 3, WORDS_MAX = 8, TEXT_MAX = 256, IP_AND_UDP_BYTES = 28 };

static struct trips *trips;
static struct proxy *gateways[ZONES];
static char last_reply[TEXT_MAX];

static struct run *run(void)
{
    return trips_run(trips);
}

__attribute__((format(printf, 2, 3))) static void queue(size_t zone, const char *format, ...)
{
    struct bytes words[WORDS_MAX];
    char text[TEXT_MAX];
    size_t n = 0;
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    for (const char *p = text; *p != '\0'; p += strspn(p, " ")) {
        words[n] = (struct bytes){(const uint8_t *)p, strcspn(p, " ")};
        p += words[n++].n;
    }
    proxy_command(gateways[zone], words, n);
}

/* Sends the queued commands, and leaves the last of their replies in last_reply. */
static void await(size_t zone, unsigned n)
{
    struct buffer *replies = proxy_replies(gateways[zone], 0);
    struct proxy_reply reply;

    proxy_send(gateways[zone], 0);
    for (; n > 0; n--) {
        while (buffer_length(replies) == 0 || !proxy_parse(buffer_bytes(replies), &reply)) {
            trips_step(trips);
        }
        assert_null(reply.error.p);
        (void)snprintf(last_reply, sizeof(last_reply), "%.*s", (int)reply.length,
                       (const char *)buffer_bytes(replies).p);
        buffer_drop(replies, reply.length);
    }
}

static void set_field(size_t zone, unsigned field, unsigned value)
{
    queue(zone, "hset h f%u %0100u", field, value);
    await(zone, 1);
}

static unsigned long get_field(size_t zone, unsigned field)
{
    queue(zone, "hget h f%u", field);
    await(zone, 1);
    return strtoul(last_reply + strlen("$100\r\n"), NULL, 10);
}

/* The hash `h` has 50 fields of 100 bytes. */
static bool avoids_stages; /* A write of one key is then a conditional write. */

static void open_zones(uint64_t replica_plant, unsigned client_plant)
{
    struct swarm s = trips_swarm(ZONES, MS);

    s.clients_n = ZONES;
    s.intent_clients = avoids_stages ? INTENTS_ALL_CLIENTS : INTENTS_NO_CLIENT;
    s.true_clocks_n = s.hosts_n;
    s.txn.inner_max = 2048;
    memcpy(s.zones.of_client, (uint8_t[]){0, 1, 2}, ZONES);
    trips = trips_open_planted(&s, 1, replica_plant);
    for (uint32_t i = 0; i < ZONES; i++) {
        core_plant(replicas_of(run())->ends[FIRST_CLIENT + i].core, client_plant);
        gateways[i] =
            trips_gateway(trips, i,
                          (struct proxy_config){
                              .habits.timeout_ms = 900, .sessions_n = 1, .never_forwards = true});
    }
    for (size_t i = 0; i < (size_t)4 * ZONES; i++) { /* They measure round trips. */
        queue(i % ZONES, "mset warm 1 up 1");
        await(i % ZONES, 1);
        trips_pass(trips, 10 * MS);
    }
    for (unsigned i = 0; i < 50; i++) {
        set_field(0, i, i);
    }
    trips_pass(trips, 10 * MS);
}

/* ---- costs ---- */

struct cost {
    uint64_t far_bytes, far_datagrams, near_bytes;
};

/* The mean of commands that are sent one at a time, so that none shares a datagram. */
static struct cost cost_of(const char *name, unsigned n, void (*command)(void))
{
    struct datagrams *d = &replicas_of(run())->datagrams;
    struct cost c;

    d->near = d->far = (struct traffic){0};
    for (unsigned i = 0; i < n; i++) {
        command();
        await(0, 1);
    }
    c = (struct cost){(d->far.bytes + d->far.datagrams * IP_AND_UDP_BYTES) / n,
                      (d->far.datagrams + n / 2) / n,
                      (d->near.bytes + d->near.datagrams * IP_AND_UDP_BYTES) / n};
    (void)printf("%-22s between zones %5u bytes in %2u datagrams; within the zone %5u bytes\n",
                 name, (unsigned)c.far_bytes, (unsigned)c.far_datagrams, (unsigned)c.near_bytes);
    return c;
}

static unsigned draw(unsigned n)
{
    return (unsigned)prng_below(&run()->work, n);
}

static void hset(void)
{
    char value[101] = {0};

    for (size_t i = 0; i + 1 < sizeof(value); i++) {
        value[i] = (char)('a' + draw(26));
    }
    queue(0, "hset h f%u %s", draw(50), value);
}

static void hget(void)
{
    queue(0, "hget h f%u", draw(50));
}

static void zadd(void)
{
    const unsigned score = draw(1000000);

    queue(0, "zadd z %u m%u", score, draw(100000));
}

static void a_field_costs_far_less_than_its_hash(void **state)
{
    struct cost c;

    (void)state;
    open_zones(0, 0);
    c = cost_of("HSET among 50 fields", 100, hset);
    assert_in_range(c.far_bytes, 1, 1500);
    assert_in_range(c.far_datagrams, 1, 6); /* a STAGE and two SPREADs, with their answers */
    assert_in_range(c.near_bytes, 1, 1100);
    c = cost_of("HGET among 50 fields", 100, hget);
    assert_in_range(c.far_bytes + c.near_bytes, 1, 1000);
    assert_in_range(c.far_datagrams, 1, 2);
    trips_close(trips);
}

static void a_member_of_a_large_set_costs_less_than_a_page(void **state)
{
    struct cost c;

    (void)state;
    open_zones(0, 0);
    for (unsigned i = 0; i < 100000; i++) {
        queue(0, "zadd z %u m%u", draw(1000000), i);
        if (i % 1000 == 999) {
            await(0, 1000);
        }
    }
    c = cost_of("ZADD among 100,000", 2000, zadd);
    assert_in_range(c.far_bytes, 1, 4000);
    assert_in_range(c.far_datagrams, 1, 8);
    trips_close(trips);
}

/* ---- strings of medium length ---- */

enum { BITMAP_BYTES = 100000 };

static void flip_byte(void)
{
    queue(0, "bitfield bits incrby u8 #%u 1", draw(BITMAP_BYTES));
}

static void getbit(void)
{
    queue(0, "getbit bits %u", draw(8 * BITMAP_BYTES));
}

static void assert_reply(size_t zone, const char *command, const char *reply)
{
    queue(zone, "%s", command);
    await(zone, 1);
    assert_string_equal(last_reply, reply);
}

static void a_bit_costs_far_less_than_its_bitmap(void **state)
{
    (void)state;
    open_zones(0, 0);
    assert_reply(0, "setrange bits 99999 x", ":100000\r\n");
    for (unsigned has_ttl = 0; has_ttl < 2; has_ttl++) {
        struct cost c;

        (void)cost_of("the first uses", 3, getbit);
        c = cost_of("GETBIT in 100 KB", 10, getbit);
        assert_in_range(c.far_bytes + c.near_bytes, 1, 1000);
        c = cost_of("BITFIELD in 100 KB", 10, flip_byte);
        assert_in_range(c.far_bytes + c.near_bytes, 1, 2500);
        assert_reply(0, "expire bits 1000", ":1\r\n");
    }
    assert_reply(0, "setrange bits 70000 ab", ":100000\r\n");
    assert_reply(1, "setrange bits 70002 cd", ":100000\r\n");
    assert_reply(0, "setrange bits 99999 yz", ":100001\r\n");
    for (size_t zone = 0; zone < ZONES; zone++) {
        assert_reply(zone, "getrange bits 70000 70003", "$4\r\nabcd\r\n");
        assert_reply(zone, "getrange bits -2 -1", "$2\r\nyz\r\n");
    }
    trips_close(trips);
}

/* ---- the cache of roots ---- */

enum { HASHES = 2000, HASH_BYTES = 6000 };

static void share_cache(size_t *used, size_t most)
{
    for (uint32_t i = 0; i < ZONES; i++) {
        shared_cache_join(replicas_of(run())->ends[FIRST_CLIENT + i].core, used, most);
    }
    trips_pass(trips, MS);
}

/* The mean bytes within the zone for reading the length of each of these hashes. */
static uint64_t read_hashes(size_t zone, unsigned from, unsigned to)
{
    struct traffic *near = &replicas_of(run())->datagrams.near;

    *near = (struct traffic){0};
    for (unsigned i = from; i < to; i++) {
        queue(zone, "hlen h%u", i);
        await(zone, 1);
    }
    return near->bytes / (to - from);
}

static void fill_hashes(unsigned n)
{
    static const uint8_t value[HASH_BYTES];
    char key[TEXT_MAX];

    for (unsigned i = 0; i < n; i++) {
        (void)snprintf(key, sizeof(key), "h%u", i);
        proxy_command(
            gateways[0],
            (struct bytes[]){word_of("hset"), word_of(key), word_of("long"), {value, HASH_BYTES}},
            4);
        await(0, 1);
    }
    trips_pass(trips, 10 * MS);
}

static void one_user_may_fill_most_of_a_large_cache(void **state)
{
    size_t used = 0;

    (void)state;
    open_zones(0, 0);
    share_cache(&used, 16 << 20);
    fill_hashes(HASHES);
    assert_in_range(read_hashes(0, 0, HASHES), 1, 500);
    trips_close(trips);
}

static void a_full_cache_keeps_what_is_used_and_has_room_for_others(void **state)
{
    enum { MOST = 1 << 20, N = 400, HOT = 10 };
    size_t used = 0;

    (void)state;
    open_zones(0, 0);
    share_cache(&used, MOST);
    fill_hashes(N);
    (void)read_hashes(0, 0, HOT);
    for (unsigned i = HOT; i + HOT <= N; i += HOT) {
        (void)read_hashes(0, i, i + HOT);
        assert_in_range(read_hashes(0, 0, HOT), 1, 500);
        assert_in_range(used, MOST / 2, MOST);
    }
    (void)read_hashes(1, 0, HOT);
    assert_in_range(read_hashes(1, 0, HOT), 1, 500);
    assert_in_range(used, MOST / 2, MOST);
    trips_close(trips);
}

/* ---- pipelines ---- */

/* The traffic between zones while many connections send pipelines. */
static struct traffic pipeline_cost(enum gateway_pipeline order, const char *command,
                                    const char *field)
{
    enum { CONNECTIONS = 100, DEPTH = 16, N = CONNECTIONS * DEPTH };
    struct swarm s = trips_swarm(ZONES, MS / 2);
    struct traffic far = {0};
    struct proxy_reply reply;

    s.txn.inner_max = 2048;
    s.zones.of_client[0] = 0;
    trips = trips_open(&s, 1);
    gateways[0] =
        trips_gateway(trips, 0,
                      (struct proxy_config){.habits = {.timeout_ms = 900, .pipeline = order},
                                            .sessions_n = CONNECTIONS});
    for (unsigned round = 0; round < 2; round++) { /* The first one measures round trips. */
        replicas_of(run())->datagrams.far = (struct traffic){0};
        for (unsigned i = 0; i < N; i++) {
            queue(0, "%s key%u %s %064u", command, i, field, round);
            if (i % DEPTH == DEPTH - 1) {
                proxy_send(gateways[0], i / DEPTH);
            }
        }
        for (unsigned i = 0; i < N; i++) {
            struct buffer *replies = proxy_replies(gateways[0], i / DEPTH);

            while (buffer_length(replies) == 0 || !proxy_parse(buffer_bytes(replies), &reply)) {
                trips_step(trips);
            }
            assert_null(reply.error.p);
            buffer_drop(replies, reply.length);
        }
        trips_pass(trips, 10 * MS);
        far = replicas_of(run())->datagrams.far;
    }
    trips_close(trips);
    far.bytes += far.datagrams * IP_AND_UDP_BYTES;
    (void)printf("pipelined %-4s %-7s between zones %5u bytes in %.2f datagrams\n", command,
                 order == PIPELINE_ORDERED ? "ordered" : "per-key", (unsigned)(far.bytes / N),
                 (double)far.datagrams / (double)N);
    return far;
}

static void order_adds_little_traffic_to_busy_pipelines(void **state)
{
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        const char *command = i == 0 ? "set" : "hset", *field = i == 0 ? "" : "field";
        const struct traffic ordered = pipeline_cost(PIPELINE_ORDERED, command, field);
        const struct traffic per_key = pipeline_cost(PIPELINE_PER_KEY, command, field);

        assert_in_range(ordered.bytes, 1, per_key.bytes * 11 / 10);
        assert_in_range(ordered.datagrams, 1, per_key.datagrams * 3 / 2);
    }
}

/* ---- a base that is missing ---- */

/* Replica 2 gets the patch of the second write before that of the first. */
static bool keeps_an_overtaken_write(uint64_t plant)
{
    bool does;

    open_zones(plant, 0);
    set_field(0, 1, 101); /* With both fields in the root, the patch fits the wrong base too. */
    set_field(0, 40, 140);
    trips_pass(trips, 10 * MS);
    run()->swarm.zones.one_way_ns[0][2] = 20 * MS;
    set_field(0, 1, 1001);
    run()->swarm.zones.one_way_ns[0][2] = MS / 2;
    set_field(0, 40, 1040);
    trips_pass(trips, 50 * MS);
    does = get_field(2, 1) == 1001 && get_field(2, 40) == 1040;
    /* It has caught up by itself: no read had to repair it. */
    assert_int_equal(core_counters(replicas_of(run())->ends[FIRST_CLIENT + 2].core)->look_differed,
                     0);
    trips_close(trips);
    return does;
}

static void a_replica_without_the_base_gets_the_value(void **state)
{
    (void)state;
    assert_true(keeps_an_overtaken_write(0));
    avoids_stages = true;
    assert_true(keeps_an_overtaken_write(0));
    assert_false(keeps_an_overtaken_write(ABD_PLANT_PATCH_ANY_BASE));
    avoids_stages = false;
}

static bool sees_another_gateways_write(unsigned plant)
{
    bool does;

    open_zones(0, plant);
    set_field(1, 7, 1007);
    trips_pass(trips, 10 * MS);
    does = get_field(0, 7) == 1007;
    trips_close(trips);
    return does;
}

static void a_cached_root_is_used_only_while_it_is_current(void **state)
{
    (void)state;
    assert_true(sees_another_gateways_write(0));
    assert_false(sees_another_gateways_write(CORE_PLANT_CACHE_ANY_VERSION));
}

static uint64_t all_fallbacks(void)
{
    const struct engine_counters *n = proxy_counters(gateways[0]);

    return n->fallbacks_cluster + n->fallbacks_size + n->fallbacks_scan + n->fallbacks_long +
           n->fallbacks_locked + n->fallbacks_declined + n->fallbacks_aborted +
           n->fallbacks_forwarded;
}

/* Runs a MULTI with this command, and with so many SETs of 4,000 bytes. */
static void run_multi(const char *command, unsigned sets_n)
{
    static const uint8_t value[4000];

    queue(0, "multi");
    queue(0, "%s", command);
    for (unsigned i = 0; i < sets_n; i++) {
        char key[16];

        (void)snprintf(key, sizeof(key), "k%u", i);
        proxy_command(gateways[0],
                      (struct bytes[]){word_of("set"), word_of(key), {value, sizeof(value)}}, 3);
    }
    queue(0, "exec");
    await(0, sets_n + 3);
}

static void commits_with_intents_are_counted_by_reason(void **state)
{
    const struct engine_counters *n;
    uint64_t before;

    (void)state;
    open_zones(0, 0);
    n = proxy_counters(gateways[0]);
    before = all_fallbacks();
    run_multi("incr n", 2);
    assert_int_equal(all_fallbacks(), before);
    run_multi("keys x*", 2);
    assert_int_equal(n->fallbacks_scan, 1);
    run_multi("incr n", 300);
    assert_int_equal(n->fallbacks_size, 1);
    assert_int_equal(all_fallbacks(), before + 2);
    trips_close(trips);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(commits_with_intents_are_counted_by_reason),
        cmocka_unit_test(a_field_costs_far_less_than_its_hash),
        cmocka_unit_test(a_member_of_a_large_set_costs_less_than_a_page),
        cmocka_unit_test(a_bit_costs_far_less_than_its_bitmap),
        cmocka_unit_test(one_user_may_fill_most_of_a_large_cache),
        cmocka_unit_test(a_full_cache_keeps_what_is_used_and_has_room_for_others),
        cmocka_unit_test(order_adds_little_traffic_to_busy_pipelines),
        cmocka_unit_test(a_replica_without_the_base_gets_the_value),
        cmocka_unit_test(a_cached_root_is_used_only_while_it_is_current),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
