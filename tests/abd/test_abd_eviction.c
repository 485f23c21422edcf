// SPDX-License-Identifier: Apache-2.0
/* Which keys a full store gives up, under each policy. */
#include "common/prng.h"
#include "sim/faults/replica_plants.h"
#include "tests/abd/reclaim_world.h"
#include "trusted/store/store_sample.h"
#include "trusted/wire/key_space.h"

enum { ARENA = 2 << 20, VALUE = 1000, FITS = 1500 /* and about 1,800 at most */ };

static void set_policy(struct world *w, struct eviction policy)
{
    for (uint8_t i = 0; i < w->n; i++) {
        abd_set_eviction(w->nodes[i].abd, &policy);
    }
}

static struct world *open_cache(uint64_t plant, struct eviction policy)
{
    struct world *w = OPEN(plant, .arena_bytes = ARENA);

    set_policy(w, policy);
    return w;
}

static enum err fill(struct world *w, const char *prefix, uint32_t from, uint32_t to, size_t len,
                     uint64_t ttl_ms)
{
    for (uint32_t i = from; i < to; i++) {
        TRY(put(w, key_of(prefix, i), len, ttl_ms));
        pass_ns(w, MS / 10);
    }
    return OK;
}

/* EVI-5 */
static void test_on_and_off(void **state)
{
    struct world *w = OPEN(0, .arena_bytes = ARENA);
    uint64_t full;

    (void)state;
    assert_int_equal(fill(w, "k", 0, 3000, VALUE, 0), ERR_HOST_MEMORY);
    full = stats_of(w, 0).keys;
    set_policy(w, (struct eviction){.mode = EVICTION_ALLKEYS_LRU});
    assert_int_equal(fill(w, "l", 0, 3000, VALUE, 0), OK);
    assert_in_range(stats_of(w, 0).keys, full * 9 / 10, full);
    assert_int_equal(stats_of(w, 0).keys, stats_of(w, 2).keys);
    assert_int_equal(held(w, "l", 2500, 3000), 500);
    set_policy(w, (struct eviction){0});
    full = held(w, "l", 0, 3000);
    assert_int_equal(fill(w, "m", 0, 3000, VALUE, 0), ERR_HOST_MEMORY);
    assert_int_equal(held(w, "l", 0, 3000), full);
    world_close(w);
}

/* EVI-1 */
static void test_prefixes(void **state)
{
    (void)state;
    for (int is_broken = 0; is_broken < 2; is_broken++) {
        struct world *w = open_cache(is_broken ? ABD_PLANT_EVICTS_ANY_PREFIX : 0,
                                     (struct eviction){EVICTION_ALLKEYS_LRU, 2, {"b:", "d:"}});

        assert_int_equal(fill(w, "b", 0, 200, VALUE, 0), OK);
        assert_int_equal(fill(w, "c:", 0, 200, VALUE, 0), OK);
        assert_int_equal(fill(w, "b:", 0, FITS, VALUE, 0), OK);
        assert_int_equal(fill(w, "d:", 0, FITS, VALUE, 0), OK);
        assert_int_equal(held(w, "b", 0, 200) + held(w, "c:", 0, 200) != 400, is_broken);
        if (!is_broken) { /* Other keys displace the cache, and then are refused. */
            assert_int_equal(fill(w, "e:", 0, 3000, VALUE, 0), ERR_HOST_MEMORY);
            assert_int_equal(held(w, "b:", 0, FITS) + held(w, "d:", 0, FITS), 0);
        }
        world_close(w);
    }
}

/* EVI-1, EVI-3 */
static void test_keys_with_a_time_to_live(void **state)
{
    (void)state;
    for (uint8_t mode = EVICTION_VOLATILE_LRU; mode <= (uint8_t)EVICTION_VOLATILE_TTL; mode++) {
        struct world *w = open_cache(0, (struct eviction){.mode = mode});

        assert_int_equal(fill(w, "lasting", 0, 200, VALUE, 0), OK);
        assert_int_equal(fill(w, "late", 0, 200, VALUE, 9000000), OK);
        assert_int_equal(fill(w, "soon", 0, 2 * FITS, VALUE, 8000000), OK);
        assert_int_equal(held(w, "lasting", 0, 200), 200);
        if (mode == EVICTION_VOLATILE_TTL) {
            assert_int_equal(held(w, "late", 0, 200), 200);
        } else {
            assert_in_range(held(w, "late", 0, 200), 0, 20);
        }
        world_close(w);
    }
}

/* EVI-1 */
static void test_transactions_are_left_alone(void **state)
{
    (void)state;
    for (int is_broken = 0; is_broken < 2; is_broken++) {
        struct world *w = open_cache(is_broken ? ABD_PLANT_EVICTS_INTENTS : 0,
                                     (struct eviction){.mode = EVICTION_ALLKEYS_LRU});
        static const uint8_t value[VALUE_HEAD_LEN + TXN_PLACE_LEN];
        const struct tag tag = {.ts = 1, .writer = 1};
        uint8_t record[TXN_RECORD_KEY_LEN];
        struct store_entry e;
        bool applied;

        (void)txn_record_key(1, record);
        for (uint8_t i = 0; i < w->n; i++) {
            assert_int_equal(store_apply_headed(w->nodes[i].store, key_of("k", 0), tag,
                                                &(struct value_head){.is_intent = true},
                                                (struct bytes){value, sizeof(value)}, &applied),
                             OK);
            assert_int_equal(store_apply(w->nodes[i].store, (struct bytes){record, sizeof(record)},
                                         tag, false, (struct bytes){value, TXN_RECORD_LEN},
                                         &applied),
                             OK);
        }
        assert_int_equal(fill(w, "k", 1, 3 * FITS, VALUE, 0), OK);
        assert_int_equal(held(w, "k", 0, 1), !is_broken);
        assert_int_equal(store_find(w->nodes[0].store, (struct bytes){record, sizeof(record)}, &e),
                         OK);
        assert_false(e.tombstone);
        world_close(w);
    }
}

/* A quorum read, which replica 2 never hears of. */
static bool read_at_two(struct world *w, struct bytes key)
{
    static struct store_burst burst;
    static uint8_t room[2 * VALUE];
    struct look_item item;
    uint32_t len;

    for (uint8_t i = 0; i < 2; i++) {
        store_burst_begin(w->nodes[i].store, &burst, &key, 1, i == 0);
        abd_show(w->nodes[i].abd, &burst, 0, (struct mbytes){room, sizeof(room)}, &item, &len);
    }
    return item.state == LOOK_LIVE;
}

/* EVI-2, EVI-4 */
static void test_reads_count_at_every_proposer(void **state)
{
    (void)state;
    for (int is_broken = 0; is_broken < 2; is_broken++) {
        struct world *w = open_cache(is_broken ? ABD_PLANT_REAP_UNJUDGED : 0,
                                     (struct eviction){.mode = EVICTION_ALLKEYS_LRU});

        assert_int_equal(fill(w, "hot", 0, 100, VALUE, 0), OK);
        for (uint32_t i = 0; i < 3 * FITS; i++) {
            assert_int_equal(fill(w, "cold", i, i + 1, VALUE, 0), OK);
            (void)read_at_two(w, key_of("hot", i % 100));
        }
        assert_int_equal(held(w, "hot", 0, 100) != 100, is_broken);
        assert_true(is_broken || world_counters(w, 2)->evictions_vetoed > 0);
        assert_in_range(world_counters(w, 2)->rmw_records, 0, 20);
        world_close(w);
    }
}

/* The key of rank i is drawn with a weight of 1/i. */
static uint32_t draw_zipf(struct prng *p, uint32_t n)
{
    for (;;) {
        uint32_t octave = 1U << prng_below(p, 32U - (unsigned)__builtin_clz(n));
        uint32_t i = octave + (uint32_t)prng_below(p, octave);

        if (i <= n && prng_below(p, i) < octave) {
            return i - 1;
        }
    }
}

/* An exact LRU that holds as many keys as the store does when it is full. */
static void test_hit_rate(void **state)
{
    enum { KEYS = 18000, WARM = 10000, OPS = 40000 };
    static uint32_t order[KEYS];
    struct world *w = OPEN(0, .arena_bytes = ARENA);
    uint32_t capacity, n = 0, hits = 0, exact_hits = 0;
    struct prng p = {1};

    (void)state;
    assert_int_equal(fill(w, "old", 0, 3000, VALUE, 0), ERR_HOST_MEMORY);
    capacity = (uint32_t)stats_of(w, 0).keys;
    set_policy(w, (struct eviction){.mode = EVICTION_ALLKEYS_LRU});
    for (uint32_t op = 0; op < WARM + OPS; op++) {
        uint32_t key = draw_zipf(&p, KEYS), at = 0;

        while (at < n && order[at] != key) {
            at++;
        }
        exact_hits += op >= WARM && at < n;
        n += at == n && n < capacity;
        memmove(order + 1, order, lesser(at, n - 1) * sizeof(*order));
        order[0] = key;
        if (read_at_two(w, key_of("k", key))) {
            hits += op >= WARM;
        } else {
            assert_int_equal(fill(w, "k", key, key + 1, VALUE, 0), OK);
        }
    }
    print_message("%u keys: %.1f %% hits, and %.1f %% with an exact LRU\n", capacity,
                  100.0 * hits / (double)OPS, 100.0 * exact_hits / (double)OPS);
    assert_true(hits + OPS * 2 / 100 > exact_hits);
    world_close(w);
}

/* Keys of 150 bytes, in no order. */
static struct bytes long_key(uint32_t i)
{
    char prefix[144] = "";

    memset(prefix, 'p', sizeof(prefix) - 1);
    memcpy(prefix, key_of("", (uint32_t)(i * UINT64_C(6180339) % 10000000)).p, 7);
    return key_of(prefix, i);
}

/* Writes past the protocol, which is quicker. Returns which memory has run short. */
static enum err fill_index(struct store *s, uint32_t *ret_n)
{
    bool applied;

    for (*ret_n = 0;; ++*ret_n) {
        const struct bytes key = long_key(*ret_n);

        while (store_tidy_is_wanted(s)) {
            store_tidy(s);
        }
        store_balance(s);
        TRY(store_admit(s, key, STORE_NEED_WRITE, 0));
        if (store_enclave_fill(s) > 800) {
            return ERR_ENCLAVE_MEMORY;
        }
        assert_int_equal(store_apply(s, key, (struct tag){.ts = 1, .writer = 1}, false,
                                     (struct bytes){0}, &applied),
                         OK);
    }
}

/* EVI-5, EVI-6: empty values take no memory of their own, so only collection frees anything. */
static void test_the_index_fills_memory(void **state)
{
    (void)state;
    for (int is_enclave = 0; is_enclave < 2; is_enclave++) {
        const size_t limit = is_enclave ? 64 << 20 : 4 << 20;
        struct world *w = OPEN(0, .n = 1, .heap_bytes = 3 << 19, .arena_bytes = 2 * limit);
        uint32_t full;

        store_share(w->nodes[0].store, limit, limit);
        set_policy(w, (struct eviction){.mode = EVICTION_ALLKEYS_LRU});
        assert_int_equal(fill_index(w->nodes[0].store, &full),
                         is_enclave ? ERR_ENCLAVE_MEMORY : ERR_HOST_MEMORY);
        for (uint32_t i = full; i < full + (is_enclave ? 20000 : 1000); i++) {
            assert_int_equal(put(w, long_key(i), 0, 0), OK);
            pass_ns(w, MS / 10);
            assert_true(stats_of(w, 0).keys > (uint64_t)full / 4 * 3);
        }
        assert_true(world_counters(w, 0)->evicted > 0);
        world_close(w);
    }
}

/* EVI-5 */
static void test_sizes_change(void **state)
{
    struct world *w = open_cache(0, (struct eviction){.mode = EVICTION_ALLKEYS_LRU});

    (void)state;
    assert_int_equal(fill(w, "large", 0, 100, 60000, 0), OK);
    assert_in_range(held(w, "large", 0, 100), 20, 35);
    assert_int_equal(fill(w, "small", 0, 2 * FITS, VALUE, 0), OK);
    assert_in_range(held(w, "small", 0, 2 * FITS), FITS * 8 / 10, 2 * FITS);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_on_and_off),
        cmocka_unit_test(test_prefixes),
        cmocka_unit_test(test_keys_with_a_time_to_live),
        cmocka_unit_test(test_transactions_are_left_alone),
        cmocka_unit_test(test_reads_count_at_every_proposer),
        cmocka_unit_test(test_hit_rate),
        cmocka_unit_test(test_the_index_fills_memory),
        cmocka_unit_test(test_sizes_change),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
