// SPDX-License-Identifier: Apache-2.0
/* EVI-5: chooses victims while memory is short, and has them deleted in batches. */
#include "trusted/abd/eviction/abd_evict.h"
#include "trusted/store/store_markers.h"

enum {
    VICTIM_SHARE = 8,  /* Victims come from this part of the keys with the lowest ranks. */
    EXTRA_SHARE = 512, /* of host memory is freed beyond what is missing, so that batches fill */
    FILL_SPAN = 600,   /* The limit of keys would reach zero so far above ABD_FILL_HIGH. */
    STEP_COST = 4096,
    FUTILE_KEYS_MIN = 4 * STEP_COST, /* One step often misses the only leaf with a victim. */
    RETRY_NS = 1000000,
    BACKOFF_NS = 100000, /* times the square of the failures */
    FAILURES_MAX = 24,   /* Their pauses add up to half a second. */
    FUTILE_PAUSE_MS = 100,
    RECHECK_MS = 1000,
    STALL_MS = 2000,   /* EVI-8: how long eviction waits for pages that nobody frees */
    STALL_SHARE = 64,  /* Less garbage than this part of host memory is no reason to stall. */
    LARGE_SHARE = 128, /* EVI-9: a victim above this part of a group's memory is large. */
    LOTTERY_MS = 50,
    SMALL_VALUE = 4, /* It stands in the index, and only collection frees anything (STORE-25). */
};

/* What this step should delete. */
struct goal {
    uint64_t bytes, keys;
    uint64_t large_bytes; /* A victim with more bytes in pages is taken only by chance. */
};

/* EVI-6. Leaves are joined only once they are nearly empty, so evicting until the index shrinks
 * would take most of the cache. It is kept from growing instead. */
static uint64_t excess_keys(struct abd *a, const struct store_stats *s)
{
    struct abd_evictor *v = a->expiry.evictor;
    const unsigned fill = store_enclave_fill(a->store);
    const uint64_t keys = s->keys - lesser(s->keys, v->victims_n);
    uint64_t most;

    if (fill < ABD_FILL_HIGH) {
        v->keys_max = 0;
        return 0;
    }
    v->keys_max = v->keys_max == 0 ? keys : v->keys_max;
    most = v->keys_max - v->keys_max * lesser(fill - ABD_FILL_HIGH, FILL_SPAN / 2) / FILL_SPAN;
    return keys > most && abd_all_are_up(a) ? keys - most + most / EXTRA_SHARE : 0;
}

/* EVI-8: notices that eviction has been waiting for pages that nobody frees. */
static void watch_sweep(struct abd *a, const struct store_stats *s)
{
    struct abd_evictor *v = a->expiry.evictor;
    const uint64_t missing = store_shortfall(a->store, ABD_FREE_SHARE);
    const bool was_stalled = v->is_sweep_stalled;

    if (s->garbage_bytes < missing || s->garbage_bytes <= s->arena_limit / STALL_SHARE) {
        v->stalls_at_ns = 0;
    } else if (v->stalls_at_ns == 0) {
        v->stalls_at_ns = a->now_ns + STALL_MS * ABD_MS;
    }
    v->is_sweep_stalled = v->stalls_at_ns != 0 && v->stalls_at_ns <= a->now_ns;
    if (v->is_sweep_stalled != was_stalled) {
        v->samples_n = v->futile_keys = 0; /* Other keys are candidates now. */
    }
    v->at_ns = v->stalls_at_ns > a->now_ns ? v->stalls_at_ns : ABD_NEVER;
}

/* A tombstone takes as much of the index as its key did, so those that are about to be collected
 * count as freed. Otherwise the whole cache would go meanwhile. */
static struct goal goal_of(struct abd *a, const struct store_stats *s)
{
    const struct abd_evictor *v = a->expiry.evictor;
    uint64_t missing = store_shortfall(a->store, ABD_FREE_SHARE);
    uint64_t coming = v->bytes;
    uint64_t garbage = abd_has_plant(a, ABD_PLANT_IGNORES_GARBAGE) ? 0 : s->garbage_bytes;
    struct goal g = {.keys = excess_keys(a, s)};

    if (s->pages_cold != 0 && abd_all_are_up(a)) {
        coming += s->tombstones * (ABD_KEY_OVERHEAD + s->key_bytes / (s->keys + s->tombstones + 1));
    }
    if (v->is_sweep_stalled) {
        missing = garbage = 0; /* Only refused writers have keys evicted. */
    }
    if (missing != 0 || (v->need != 0 && !v->is_index_full)) {
        const uint64_t shared = missing + s->arena_limit / EXTRA_SHARE, all = shared + v->need;

        /* EVI-7: garbage lies anywhere in the shard, so it also serves this group's writers. */
        g.bytes = garbage <= shared ? (shared - garbage) / abd_groups_n(a) + v->need
                                    : all - lesser(all, garbage);
        g.bytes -= lesser(g.bytes, coming);
    }
    g.large_bytes = g.bytes + s->arena_limit / LARGE_SHARE / abd_groups_n(a);
    return g;
}

static bool has_victim(const struct abd_batch *b, const struct store_walk *w)
{
    for (uint32_t i = 0; i < b->items_n; i++) {
        if (b->items[i].vote.tag.ts == w->entry.tag.ts &&
            bytes_equal(item_key(b, &b->items[i]), w->key)) {
            return true;
        }
    }
    return false;
}

/* Returns false if it has stopped at a large victim that lost the lottery of EVI-9. */
static bool choose(struct abd *a, struct abd_batch *b, struct goal g, struct abd_out *out)
{
    struct abd_evictor *v = a->expiry.evictor;
    uint64_t limit = abd_rank_limit(a, VICTIM_SHARE), rank, bytes = 0;
    struct abd_sampler s;
    const struct store_walk *w = &s.walk;
    bool has_candidates = false, has_lost = false;

    s.cost = 0;
    s.in_leaf = false;
    while ((bytes < g.bytes || b->items_n < g.keys) && abd_reclaim_has_room(b) &&
           abd_sample_next(a, &s, STEP_COST, &rank)) {
        struct abd_item *m;
        uint64_t pages;

        if (w->entry.value_len <= SMALL_VALUE && !abd_all_are_up(a)) {
            continue;
        }
        has_candidates = true;
        if (rank > limit || has_victim(b, w)) {
            continue;
        }
        pages = store_walk_page_bytes(a->store, &s.walk);
        has_lost = pages > g.large_bytes && prng_below(&a->prng, pages) > g.large_bytes;
        if (has_lost || abd_reclaim_add(a, b, w->key, &w->entry, out) != OK) {
            break;
        }
        m = &b->items[b->items_n - 1];
        m->size = (uint32_t)lesser(m->size + pages, UINT32_MAX);
        bytes += m->size;
    }
    if (has_candidates && !has_lost && b->items_n == 0) {
        v->samples_n = 0; /* The keys below the limit are gone, so the next step needs a new one. */
    }
    v->bytes += bytes;
    v->futile_keys = has_candidates ? 0 : v->futile_keys + s.cost + 1;
    return !has_lost;
}

static void pause_for(struct abd *a, uint64_t ns)
{
    a->expiry.evictor->not_before_ns = a->now_ns + ns;
    abd_evictor_wake(a);
}

/* Writers are refused from now on, and each of them has eviction tried again. */
static void give_up(struct abd *a)
{
    struct abd_evictor *v = a->expiry.evictor;

    v->is_futile = true;
    v->is_index_full = false;
    v->need = 0;
    v->not_before_ns = a->now_ns + FUTILE_PAUSE_MS * ABD_MS;
    v->at_ns = a->now_ns + RECHECK_MS * ABD_MS;
    abd_expiry_wake(a, a->now_ns); /* for the counter */
}

/* An attempt has evicted nothing. Attempts are counted rather than timed, so that a replica that
 * has stood still does not give up. */
static void back_off(struct abd *a, uint64_t least_ns)
{
    struct abd_evictor *v = a->expiry.evictor;

    if (v->failures_n == FAILURES_MAX) {
        give_up(a);
    } else {
        v->failures_n++;
        pause_for(a, least_ns + v->failures_n * v->failures_n * BACKOFF_NS);
    }
}

void abd_evict_step(struct abd *a, struct abd_out *out)
{
    struct abd_evictor *v = a->expiry.evictor;
    struct store_stats stats;
    struct abd_batch *b;
    struct goal g;
    uint64_t pause_ns;

    store_stats(a->store, &stats);
    watch_sweep(a, &stats);
    g = goal_of(a, &stats);
    if (abd_has_plant(a, ABD_PLANT_NO_EVICTION) ||
        (v->is_index_full && g.bytes == 0 && g.keys == 0 && v->batches_n == 0 &&
         (stats.tombstones == 0 || !abd_all_are_up(a)))) {
        give_up(a);
        return;
    }
    if (g.bytes == 0 && g.keys == 0) {
        v->need = v->failures_n = 0;
        v->is_futile = v->is_index_full = false;
        return;
    }
    if (v->batches_n >= abd_reclaim_batches_max(a)) {
        return;
    }
    b = abd_reclaim_open(a, BATCH_KIND_EVICT, out);
    if (b == NULL) {
        back_off(a, RETRY_NS);
        return;
    }
    pause_ns = choose(a, b, g, out) ? ABD_AT_ONCE_NS : LOTTERY_MS * ABD_MS;
    if (b->items_n != 0) {
        pause_for(a, pause_ns);
        v->batches_n++;
        v->victims_n += b->items_n;
        abd_reap(a, b, out);
        return;
    }
    abd_batch_drop(a, b, out);
    if (pause_ns != ABD_AT_ONCE_NS) {
        pause_for(a, pause_ns);
        return;
    }
    if (v->batches_n != 0) { /* The end of one wakes the evictor. */
        return;
    }
    if (v->futile_keys > 2 * (stats.keys + stats.tombstones) + FUTILE_KEYS_MIN) {
        give_up(a);
    } else {
        back_off(a, ABD_AT_ONCE_NS);
    }
}

void abd_evict_ended(struct abd *a, const struct abd_batch *b)
{
    struct abd_evictor *v = a->expiry.evictor;
    uint64_t freed = 0;

    if (v == NULL || v->batches_n == 0) { /* Eviction was switched off meanwhile. */
        return;
    }
    v->batches_n--;
    v->victims_n -= (uint32_t)lesser(v->victims_n, b->items_n);
    for (uint32_t i = 0; i < b->items_n; i++) {
        const struct abd_item *m = &b->items[i];

        v->bytes -= lesser(v->bytes, m->size);
        if (m->vote.tombstone) {
            freed += m->size;
        } else if ((m->vote.refused & ~a->self_bit) != 0) {
            /* EVI-4: another replica has served its readers. */
            a->counters.evictions_vetoed++;
            abd_note_use(a, item_key(b, m));
        }
    }
    if (freed != 0) {
        v->need = 0; /* A writer that still finds no room asks again. */
        v->failures_n = 0;
        v->is_futile = false;
        abd_evictor_wake(a);
        return;
    }
    back_off(a, ABD_AT_ONCE_NS + prng_below(&a->prng, RETRY_NS)); /* Rivals miss each other. */
}
