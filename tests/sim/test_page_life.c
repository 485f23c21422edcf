// SPDX-License-Identifier: Apache-2.0
/* What freeing pages costs, and how full a cache of paged objects stays (OBJ-8, EVI-7 to EVI-9).
 * Dead pages cause neither an eviction nor a refusal (OBJ-16 to OBJ-18). */
#include "gateway/resp/word.h"
#include "sim/faults/replica_plants.h"
#include "sim/redis/resp.h"
#include "sim/replicas.h"
#include "sim/zones/trips.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static const uint64_t MS = 1000000;

enum { GATEWAYS = 3, SWEEP_MS = 1000, MEMORY = 8 << 20, SMALL = 12000, LARGE = 200000 };

static struct trips *trips;
static struct proxy *gateways[GATEWAYS];
static size_t large_bytes; /* of the gateways; 0: the default */
static unsigned gateway_plant;
static uint64_t seed = 1;

static void open_cluster(enum eviction_mode mode, uint8_t groups_n, uint64_t plant)
{
    struct swarm s = trips_swarm(3, MS);

    s.clients_n = GATEWAYS;
    s.groups_n = groups_n;
    s.spare_bytes = MEMORY / 2;
    s.arena_bytes = MEMORY + s.spare_bytes;
    s.heap_bytes = s.client_heap_bytes = 32 << 20;
    s.datagram_bytes = DATAGRAM_MAX;
    s.eviction.mode = (uint8_t)mode;
    s.true_clocks_n = 3;
    s.collect_ns = 20 * MS;
    s.in_flight_max = 1024;
    for (int i = 0; i < GATEWAYS; i++) {
        s.zones.of_client[i] = (uint8_t)i;
    }
    trips = trips_open_planted(&s, seed, plant);
    for (uint32_t i = 0; i < GATEWAYS; i++) {
        gateways[i] = trips_gateway(trips, i,
                                    (struct proxy_config){.habits.timeout_ms = 900,
                                                          .sessions_n = 2,
                                                          .plants = gateway_plant,
                                                          .seed = i + GATEWAYS * (seed - 1),
                                                          .sweep_ms = SWEEP_MS,
                                                          .large_bytes = large_bytes});
    }
}

/* A shard does this between its polls. */
static void compact_stores(void)
{
    struct run *r = trips_run(trips);

    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        struct store *store = r->ops->store(r, host, 0);

        if (store_tidy_is_wanted(store)) {
            store_tidy(store);
        }
    }
}

static void step(void)
{
    trips_step(trips);
    compact_stores();
}

/* Sends one command, with a last argument of `padding` bytes unless that is 0. */
static void send_text(struct proxy *gateway, size_t padding, const char *command)
{
    static const uint8_t zeros[LARGE];
    struct bytes words[8];
    char text[100], *place = NULL;
    size_t n = 0;

    (void)snprintf(text, sizeof(text), "%s", command);
    for (char *w = strtok_r(text, " ", &place); w != NULL; w = strtok_r(NULL, " ", &place)) {
        words[n++] = (struct bytes){(const uint8_t *)w, strlen(w)};
    }
    words[n] = (struct bytes){zeros, padding};
    buffer_clear(proxy_replies(gateway, 0));
    proxy_command(gateway, words, n + (padding != 0));
    proxy_send(gateway, 0);
}

/* Waits for the reply, which must be no error. */
static struct resp_token receive(struct proxy *gateway, const char *command)
{
    struct bytes rest = buffer_bytes(proxy_replies(gateway, 0)), reply;

    while (!resp_take_value(&rest, &reply)) {
        step();
        rest = buffer_bytes(proxy_replies(gateway, 0));
    }
    if (reply.p[0] == '-') {
        fail_msg("%s: %.*s", command, (int)reply.n, reply.p);
    }
    return resp_first(reply);
}

__attribute__((format(printf, 2, 3))) static struct resp_token call(size_t padding,
                                                                    const char *format, ...)
{
    char text[100];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    send_text(gateways[0], padding, text);
    return receive(gateways[0], text);
}

static void add_hashes(unsigned from, unsigned to, size_t bytes)
{
    for (unsigned i = from; i < to; i++) {
        assert_int_equal(call(bytes, "hset h%05u field", i).kind, ':');
    }
}

static uint64_t pages_swept(void)
{
    uint64_t n = 0;

    for (int i = 0; i < GATEWAYS; i++) {
        n += proxy_counters(gateways[i])->pages_swept;
    }
    return n;
}

static uint64_t datagrams_in(uint64_t ms)
{
    const uint64_t before = replicas_of(trips_run(trips))->datagrams.n;

    trips_pass(trips, ms * MS);
    return replicas_of(trips_run(trips))->datagrams.n - before;
}

static void set_sweeps(uint32_t ms)
{
    for (int i = 0; i < GATEWAYS; i++) {
        proxy_set_sweep(gateways[i], ms);
    }
}

static void garbage_is_found_without_a_walk_over_live_objects(void **state)
{
    (void)state;
    for (int is_broken = 0; is_broken < 2; is_broken++) {
        uint64_t empty;

        open_cluster(EVICTION_NONE, 4, is_broken ? STORE_PLANT_NO_MARKERS : 0);
        empty = datagrams_in(10000);
        add_hashes(0, 300, SMALL);
        trips_pass(trips, 1000 * MS);
        assert_in_range(datagrams_in(10000), 0, 3 * empty / 2);
        assert_int_equal(call(0, "del h00299").number, 1);
        assert_int_equal(call(0, "set h00298 string").kind, '+');
        assert_int_equal(call(0, "pexpire h00297 10").number, 1);
        assert_int_equal(call(0, "rename h00296 h00295").kind, '+');
        trips_pass(trips, MS * 2 * SWEEP_MS);
        assert_int_equal(pages_swept(), is_broken ? 0 : 5);
        trips_close(trips);
    }
}

/* Returns the least share of memory, in percent, that live objects took after it was full. */
static int64_t least_fill(size_t bytes, uint8_t groups_n, uint64_t plant)
{
    struct store_stats one;
    int64_t least = INT64_MAX;
    unsigned fits;

    open_cluster(EVICTION_ALLKEYS_LRU, groups_n, plant);
    add_hashes(0, 1, bytes);
    trips_pass(trips, 10 * MS);
    store_stats(trips_run(trips)->ops->store(trips_run(trips), 0, 0), &one);
    fits = (unsigned)(MEMORY / one.arena_live);
    add_hashes(1, fits, bytes);
    for (unsigned i = fits; i < 2 * fits && least > fits / 2; i++) {
        add_hashes(i, i + 1, bytes);
        if (i % (fits / 32) == 0) {
            const int64_t keys = call(0, "dbsize").number;

            least = keys < least ? keys : least;
        }
    }
    trips_close(trips);
    print_message("objects of %zu bytes: at least %d of %u\n", bytes, (int)least, fits);
    return 100 * least / fits;
}

static void a_cache_of_objects_stays_full(void **state)
{
    (void)state;
    assert_in_range(least_fill(SMALL, 4, 0), 85, 100);
    assert_in_range(least_fill(SMALL, 1, ABD_PLANT_IGNORES_GARBAGE), 0, 50);
}

/* Each transaction writes its record, and those of one client lie in one group. */
static void a_busy_group_does_not_evict_for_all(void **state)
{
    enum { FITS = MEMORY / SMALL, WRITTEN = 3 * FITS, RECENT = FITS / 3 };
    int64_t found = 0;

    (void)state;
    open_cluster(EVICTION_ALLKEYS_LRU, 4, 0);
    add_hashes(0, WRITTEN, SMALL);
    for (unsigned i = WRITTEN - RECENT; i < WRITTEN; i++) {
        found += call(0, "exists h%05u", i).number;
    }
    assert_in_range(found, RECENT * 97 / 100, RECENT);
    trips_close(trips);
}

static void groups_do_not_each_evict_a_large_object(void **state)
{
    (void)state;
    assert_in_range(least_fill(LARGE, 4, 0), 80, 100);
}

static void eviction_spares_objects_while_nobody_frees_pages(void **state)
{
    enum { FITS = MEMORY / SMALL };
    int64_t full;

    (void)state;
    open_cluster(EVICTION_ALLKEYS_LRU, 1, 0);
    add_hashes(0, FITS, SMALL);
    full = call(0, "dbsize").number;
    set_sweeps(0);
    proxy_set_timeout(gateways[0], 5000);
    for (unsigned i = 0; i < FITS; i++) { /* Strings displace each other. */
        assert_int_equal(call(SMALL, "set s%05u", i).kind, '+');
    }
    assert_int_equal(call(0, "exists s%05u", FITS - 1).number, 1);
    assert_in_range(call(0, "keys h*").number, full * 9 / 10, full);
    set_sweeps(SWEEP_MS);
    add_hashes(FITS, FITS + FITS / 4, SMALL);
    trips_close(trips);
}

/* ---- dead pages ---- */

static const enum eviction_mode MODES[] = {EVICTION_NONE, EVICTION_ALLKEYS_LRU};

/* Objects of over 128 KiB are staged, and their replies streamed from twice that size on. */
static void open_scaled_cluster(enum eviction_mode mode, uint64_t plant)
{
    large_bytes = 128 << 10;
    open_cluster(mode, 4, plant);
    large_bytes = 0;
}

/* Adds strings until the store is about so many percent full. Returns the number of all keys. */
static int64_t fill_to(unsigned percent)
{
    struct store_stats stats = {0};

    for (unsigned i = 0; stats.arena_live < (uint64_t)MEMORY * percent / 100; i++) {
        assert_int_equal(call(SMALL, "set s%05u", i).kind, '+');
        store_stats(trips_run(trips)->ops->store(trips_run(trips), 0, 0), &stats);
    }
    return call(0, "dbsize").number;
}

static void push_bytes(const char *key, size_t bytes)
{
    for (size_t i = 0; i < bytes / SMALL; i++) {
        assert_int_equal(call(SMALL, "rpush %s", key).kind, ':');
    }
}

static void a_write_waits_for_the_pages_of_a_deleted_key(void **state)
{
    (void)state;
    open_scaled_cluster(EVICTION_NONE, 0);
    push_bytes("list", MEMORY / 4);
    (void)fill_to(90);
    assert_int_equal(call(0, "del list").number, 1);
    for (unsigned i = 0; i < MEMORY / 5 / LARGE; i++) {
        assert_int_equal(call(LARGE, "set new%u", i).kind, '+');
    }
    trips_close(trips);
}

/* The store has room for one copy. The gateway stands still when that is nearly written, so a
 * competing writer aborts the attempt. */
static void a_second_attempt_does_not_stage_beside_the_first(void **state)
{
    (void)state;
    for (size_t i = 0; i < countof(MODES); i++) {
        const uint64_t *written;
        uint64_t nearly_all;
        int64_t keys;

        open_scaled_cluster(MODES[i], 0);
        push_bytes("old", MEMORY / 4);
        keys = fill_to(62);
        written = &proxy_counters(gateways[0])->pages_written;
        nearly_all = *written + MEMORY / 4 / SMALL * 3 / 4;
        send_text(gateways[0], 0, "rename old new");
        while (*written < nearly_all) {
            step();
        }
        proxy_pause(gateways[0], trips_run(trips)->world.now_ns + 1500 * MS);
        proxy_set_timeout(gateways[0], 5000);
        proxy_set_timeout(gateways[1], 5000);
        send_text(gateways[1], 0, "rpush old last");
        assert_int_equal(receive(gateways[1], "rpush").kind, ':');
        assert_int_equal(receive(gateways[0], "rename").kind, '+');
        assert_int_equal(call(0, "llen new").number, MEMORY / 4 / SMALL + 1);
        assert_int_equal(call(0, "dbsize").number, keys);
        trips_close(trips);
    }
}

/* ---- a slow reader beside writers ---- */

enum { FIELDS = 640, FIELD_BYTES = 3200, HASH_BYTES = FIELDS * FIELD_BYTES, READER = 1 };

struct reading {
    unsigned most_percent,
        last_percent; /* dead memory, of the hash's size: at most, and at the end */
    unsigned refused_n, evicted_n;
    bool is_whole; /* The reader has got its whole reply. */
};

static uint64_t live_bytes(void)
{
    struct store_stats stats;

    store_stats(trips_run(trips)->ops->store(trips_run(trips), 0, 0), &stats);
    return stats.arena_live;
}

static unsigned dead_percent(uint64_t at_first)
{
    return live_bytes() > at_first ? (unsigned)((live_bytes() - at_first) * 100 / HASH_BYTES) : 0;
}

/* Returns false if the reply is an error. */
static bool change_field(struct proxy *gateway, uint64_t field)
{
    struct bytes rest, reply;
    static size_t changes_n;
    char text[40];

    (void)snprintf(text, sizeof(text), "hset hash %u", (unsigned)field);
    send_text(gateway, FIELD_BYTES + changes_n++ % 64, text); /* The length makes it differ. */
    do {
        step();
        rest = buffer_bytes(proxy_replies(gateway, 0));
    } while (!resp_take_value(&rest, &reply));
    return reply.p[0] != '-';
}

/* Reads until the reply is whole, or nothing has come for a second. */
static bool take_stream(struct proxy *gateway)
{
    size_t bytes = 0;

    for (unsigned idle_ms = 0; bytes < HASH_BYTES && idle_ms < 1000; idle_ms += 10) {
        trips_pass(trips, 10 * MS);
        idle_ms = buffer_length(proxy_replies(gateway, READER)) > 0 ? 0 : idle_ms;
        bytes += buffer_length(proxy_replies(gateway, READER));
        proxy_drop_replies(gateway, READER);
    }
    return bytes >= HASH_BYTES;
}

/* A client asks for a hash of a quarter of the store, and does not read the reply while all
 * gateways in turn overwrite each field twice on average. */
static struct reading read_beside_writers(enum eviction_mode mode, unsigned percent, unsigned plant)
{
    struct reading result = {0};
    struct prng fields = {seed};
    uint64_t at_first;
    int64_t keys;

    gateway_plant = plant;
    open_scaled_cluster(mode, 0);
    gateway_plant = 0;
    for (unsigned i = 0; i < FIELDS; i++) {
        assert_true(change_field(gateways[0], i));
    }
    keys = fill_to(percent);
    at_first = live_bytes();
    proxy_command(gateways[1], (struct bytes[]){word_of("hvals"), word_of("hash")}, 2);
    proxy_send(gateways[1], READER);
    for (unsigned i = 0; i < 2 * FIELDS; i++) {
        result.refused_n += !change_field(gateways[i / 8 % GATEWAYS], prng_below(&fields, FIELDS));
        if (dead_percent(at_first) > result.most_percent) {
            result.most_percent = dead_percent(at_first);
        }
    }
    result.is_whole = take_stream(gateways[1]);
    trips_pass(trips, 2000 * MS);
    result.last_percent = dead_percent(at_first);
    result.evicted_n = (unsigned)(keys - call(0, "dbsize").number);
    trips_close(trips);
    print_message("seed %u, plant %u: dead %u %%, then %u %%; %u refused, %u evicted, whole %d\n",
                  (unsigned)seed, plant, result.most_percent, result.last_percent, result.refused_n,
                  result.evicted_n, result.is_whole);
    return result;
}

/* Removed entries may take half as much as the live ones (OBJ-10), and a reader one more copy. */
enum { HIDDEN_PERCENT = 50, PINNED_PERCENT = 100 };

static void a_reader_pins_one_copy_until_it_has_finished(void **state)
{
    const struct reading r = read_beside_writers(EVICTION_NONE, 0, 0);

    (void)state;
    assert_true(r.is_whole);
    assert_in_range(r.most_percent, 0, HIDDEN_PERCENT + PINNED_PERCENT);
    assert_in_range(r.last_percent, 0, HIDDEN_PERCENT);
    assert_int_equal(r.refused_n + r.evicted_n, 0);

    assert_true(read_beside_writers(EVICTION_NONE, 0, GATEWAY_PLANT_RETAINS_ALL).most_percent >
                HIDDEN_PERCENT + PINNED_PERCENT);
    assert_true(read_beside_writers(EVICTION_NONE, 0, GATEWAY_PLANT_READER_STAYS).last_percent >
                HIDDEN_PERCENT);
    assert_false(read_beside_writers(EVICTION_NONE, 0, GATEWAY_PLANT_RETAINS_TOO_FEW).is_whole);
}

static void a_reader_gives_way_to_live_keys(void **state)
{
    struct reading r;

    (void)state;
    for (size_t i = 0; i < countof(MODES); i++) {
        r = read_beside_writers(MODES[i], 80, 0);
        assert_int_equal(r.refused_n + r.evicted_n, 0);
    }
    r = read_beside_writers(EVICTION_ALLKEYS_LRU, 80, GATEWAY_PLANT_LEASE_OUTRANKS_KEYS);
    assert_int_not_equal(r.refused_n + r.evicted_n, 0);
}

/* ---- replacing a large collection (OBJ-19) ---- */

static void step_for(uint64_t ns)
{
    for (const uint64_t until_ns = trips_run(trips)->world.now_ns + ns;
         trips_run(trips)->world.now_ns < until_ns;) {
        trips_wake_at(trips, until_ns);
        step();
    }
}

static bool has_reply(struct proxy *gateway)
{
    return buffer_length(proxy_replies(gateway, 0)) > 0;
}

/* Fills the sorted set `new`, and returns when the command has begun to stage its pages. */
static void begin_replacing(const char *command)
{
    enum { MEMBERS = 500, MEMBER_BYTES = 1500 };
    char text[100];
    uint64_t written;

    for (unsigned i = 0; i < MEMBERS; i++) {
        (void)snprintf(text, sizeof(text), "zadd new %u", i);
        send_text(gateways[0], MEMBER_BYTES - i, text);
        (void)receive(gateways[0], text);
    }
    step_for(100 * MS);
    written = proxy_counters(gateways[0])->pages_written;
    send_text(gateways[0], 0, command);
    while (proxy_counters(gateways[0])->pages_written == written) {
        step();
    }
}

static struct resp_token call_at(struct proxy *gateway, const char *command)
{
    send_text(gateway, 0, command);
    return receive(gateway, command);
}

static void a_destination_is_read_and_written_while_its_pages_are_staged(void **state)
{
    static const char *const commands[] = {"rename new live", "copy new live replace",
                                           "zrangestore live new 0 -1"};

    (void)state;
    large_bytes = 128 << 10;
    for (size_t i = 0; i < countof(commands); i++) {
        open_cluster(EVICTION_NONE, 1, 0);
        (void)call(0, "zadd live 1 old");
        begin_replacing(commands[i]);
        proxy_command(gateways[0], (struct bytes[]){word_of("zcard"), word_of("live")}, 2);
        proxy_send(gateways[0], 1);
        send_text(gateways[1], 0, "zcard live");
        send_text(gateways[2], 0, "zadd live 2 old");
        assert_true(word_is(receive(gateways[1], "zcard").text, "1"));
        assert_true(word_is(receive(gateways[2], "zadd").text, "0"));
        assert_false(has_reply(gateways[0]));
        assert_true(word_is(buffer_bytes(proxy_replies(gateways[0], 1)), ":1\r\n"));
        (void)receive(gateways[0], commands[i]);
        assert_int_equal(proxy_counters(gateways[0])->updates_repeated, 0);
        assert_true(word_is(call_at(gateways[1], "zcard live").text, "500"));
        trips_close(trips);
    }
    large_bytes = 0;
}

/* Returns whether RENAMENX has replaced a key that was created meanwhile. */
static bool renames_over_a_new_key(unsigned plant)
{
    bool has_renamed;

    large_bytes = 128 << 10;
    gateway_plant = plant;
    open_cluster(EVICTION_NONE, 1, 0);
    begin_replacing("renamenx new live");
    assert_true(word_is(call_at(gateways[1], "zadd live 1 first").text, "1"));
    has_renamed = word_is(receive(gateways[0], "renamenx").text, "1");
    trips_close(trips);
    large_bytes = gateway_plant = 0;
    return has_renamed;
}

static void a_destination_that_appears_meanwhile_is_noticed(void **state)
{
    (void)state;
    assert_false(renames_over_a_new_key(0));
    assert_true(renames_over_a_new_key(GATEWAY_PLANT_DESTINATION_UNCHECKED));
}

/* An argument is another seed. */
int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(garbage_is_found_without_a_walk_over_live_objects),
        cmocka_unit_test(a_cache_of_objects_stays_full),
        cmocka_unit_test(a_busy_group_does_not_evict_for_all),
        cmocka_unit_test(groups_do_not_each_evict_a_large_object),
        cmocka_unit_test(eviction_spares_objects_while_nobody_frees_pages),
        cmocka_unit_test(a_write_waits_for_the_pages_of_a_deleted_key),
        cmocka_unit_test(a_second_attempt_does_not_stage_beside_the_first),
        cmocka_unit_test(a_reader_pins_one_copy_until_it_has_finished),
        cmocka_unit_test(a_reader_gives_way_to_live_keys),
        cmocka_unit_test(a_destination_is_read_and_written_while_its_pages_are_staged),
        cmocka_unit_test(a_destination_that_appears_meanwhile_is_noticed),
    };

    if (argc > 1) {
        seed = strtoull(argv[1], NULL, 10);
        cmocka_set_test_filter("a_reader_*");
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
