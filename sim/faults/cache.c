// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/cache.h"

#include "common/check.h"
#include "sim/batches.h"
#include "sim/pick.h"
#include "trusted/store/store_sample.h"

#include <stdcountof.h>
#include <stdio.h>

enum { SOWN_KEY = 1000, SOWN_VALUE = 8, SOWN_WRITER = 902, FREE_SHARE = 32 };

/* The number comes first, so that the index can leave nothing out. */
static struct bytes sown_key(bool is_filler, uint32_t i, char to[static SOWN_KEY])
{
    memset(to, '.', SOWN_KEY);
    (void)snprintf(to, SOWN_KEY, "%s%05u", is_filler ? "x" : "y", i);
    return (struct bytes){(const uint8_t *)to, SOWN_KEY};
}

static bool covers_fillers(const struct swarm *s)
{
    return s->eviction.mode == EVICTION_ALLKEYS_LRU && s->eviction.prefixes[0][0] == 'x';
}

void cache_draw(struct swarm *s, struct prng *p)
{
    static const struct eviction policies[] = {
        {EVICTION_NONE, 0, {""}},          {EVICTION_ALLKEYS_LRU, 1, {"k"}},
        {EVICTION_ALLKEYS_LRU, 1, {"k"}},  {EVICTION_ALLKEYS_LRU, 2, {"x", "k\1"}},
        {EVICTION_VOLATILE_LRU, 1, {"k"}}, {EVICTION_VOLATILE_TTL, 1, {"k"}},
    };

    s->eviction = prng_chance(p, 1, 4) ? (struct eviction){EVICTION_ALLKEYS_LRU, 2, {"x", "k"}}
                                       : policies[prng_below(p, countof(policies))];
    s->is_cache = s->tight = true;
    s->ballast = false;
    s->groups_n = 0;
    s->late_ms = s->tamper = s->tampered_n = s->squeeze = 0;
    s->keys_n = (uint32_t)PICK(p, 2, 4, KEYS_MAX);
    s->collect_ns = PICK(p, 5000000, 20000000);
    s->sync_ns = 0;
    s->datagram_bytes = DATAGRAM_MAX;
}

static bool sow_one(struct run *r, bool is_filler, uint32_t i)
{
    static const uint8_t value[SOWN_VALUE];
    char name[SOWN_KEY];
    const struct bytes key = sown_key(is_filler, i, name);
    bool applied;

    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        struct store *store = r->ops->store(r, host, 0);

        if (store != NULL && store_admit(store, key, STORE_NEED_WRITE, sizeof(value)) != OK) {
            return false;
        }
    }
    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        struct store *store = r->ops->store(r, host, 0);

        if (store != NULL &&
            store_apply(store, key, (struct tag){.ts = 1, .writer = SOWN_WRITER}, false,
                        (struct bytes){value, sizeof(value)}, &applied) != OK) {
            return false;
        }
    }
    return true;
}

static bool is_short(struct run *r, uint8_t host)
{
    struct store *store = r->ops->store(r, host, 0);

    return store != NULL && store_shortfall(store, FREE_SHARE) != 0;
}

void cache_sow(struct run *r)
{
    struct store_stats stats;

    if (!r->swarm.is_cache) {
        return;
    }
    /* A store that cannot evict its fillers would refuse nearly all writes, and no key would
     * expire. So most of these begin with a little room. */
    const bool has_room = !covers_fillers(&r->swarm) && prng_chance(&r->faults, 2, 3);

    /* To the checker, a key that may be evicted has a lease that may end at once. */
    for (uint32_t i = 0; r->swarm.eviction.mode != EVICTION_NONE && i < KEYS_MAX; i++) {
        const struct sim_key key = sim_key(i);

        if (eviction_covers(&r->swarm.eviction, (struct bytes){key.b, SIM_KEY_LEN})) {
            r->history.evictable |= 1U << i;
        }
    }
    r->history.evicts_all = r->swarm.eviction.mode == EVICTION_ALLKEYS_LRU;
    while (store_shortfall(r->ops->store(r, 0, 0), has_room ? 4 : 2 * FREE_SHARE) == 0 &&
           sow_one(r, false, r->kept_n)) {
        r->kept_n++;
        r->fillers_n += sow_one(r, true, r->fillers_n);
    }
    store_stats(r->ops->store(r, 0, 0), &stats);
    CHECK(stats.pages_cold != 0);
}

void cache_press(struct run *r)
{
    if (r->swarm.is_cache && covers_fillers(&r->swarm) && !is_short(r, 0)) {
        (void)sow_one(r, true, r->fillers_n++);
    }
}

static uint32_t count_held(struct store *store, bool is_filler, uint32_t n)
{
    char name[SOWN_KEY];
    struct store_entry e;
    uint32_t held = 0;

    for (uint32_t i = 0; i < n; i++) {
        held += store_find(store, sown_key(is_filler, i, name), &e) == OK && !e.tombstone;
    }
    return held;
}

const char *cache_wants(struct run *r)
{
    for (uint8_t host = 0; r->swarm.is_cache && host < r->swarm.hosts_n; host++) {
        struct store *store = r->ops->serves(r, host, 0) ? r->ops->store(r, host, 0) : NULL;
        uint32_t fillers_n = store == NULL ? 0 : count_held(store, true, r->fillers_n);

        if (store == NULL) {
            continue;
        }
        if (count_held(store, false, r->kept_n) != r->kept_n ||
            (!covers_fillers(&r->swarm) && fillers_n != r->fillers_n)) {
            run_fault(r, VERDICT_WRONG, "host %u has lost a key outside the policy",
                      host); /* EVI-1 */
        }
        if (covers_fillers(&r->swarm) && fillers_n == r->fillers_n) {
            return "eviction has made no room"; /* EVI-5 */
        }
    }
    return NULL;
}
