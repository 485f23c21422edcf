// SPDX-License-Identifier: Apache-2.0
/* The store's memory: what is kept free, what is moved together, what goes back, and the figures.
 */
#include "common/check.h"
#include "trusted/store/store_core.h"

/* The host may have less memory than the arena has room (STORE-24, STORE-33). */
static bool is_host_in_doubt(const struct store_arena *a)
{
    return a->reserve != NULL || !a->may_grow;
}

/* Most of the time: nothing has to be reckoned. */
static bool has_plenty(const struct store *s, size_t value_len)
{
    const struct store_arena *a = s->arena;

    return s->index->pager.cold == 0 && a->pages_limit > a->pages_taken + a->pages_limit / 4 +
                                                             STORE_SPAN / STORE_PAGE +
                                                             value_len / 512;
}

RESULT store_admit(struct store *s, struct bytes key, bool tombstone, size_t value_len)
{
    if (has_plenty(s, value_len) && !is_host_in_doubt(s->arena)) {
        return OK;
    }
    struct store_arena *a = s->arena;
    uint64_t kept = store_arena_kept(a) / (tombstone ? 2 : 1);
    uint32_t padded = value_len <= STORE_SMALL_MAX ? 0 : store_padded((uint32_t)value_len);
    bool arena =
        padded == 0 ||
        (store_arena_has_room(a, padded, store_seal_block(padded), kept) &&
         (!is_host_in_doubt(a) || store_arena_is_backed(a, padded, store_seal_block(padded))));
    bool can_page = store_arena_left(a) > kept && store_arena_has_margin(a, 0);
    bool index = !store_index_is_tight(s->index, can_page, tombstone);
    struct store_record was;

    if (index && arena) {
        return OK;
    }
    if (store_index_find(s->index, store_in_index(s, key), &was)) {
        index = true;
        arena = arena ||
                (store_record_is_outside(&was) && padded <= store_padded(store_record_len(&was)));
    }
    if ((index && arena) || s->index->lost) {
        return OK;
    }
    if (store_tidy_is_wanted(s)) {
        return ERR_BUSY;
    }
    return !arena || !can_page ? ERR_HOST_MEMORY : ERR_ENCLAVE_MEMORY;
}

void store_guard(struct store *s, bool (*allows)(void *ctx, const struct store_write *w), void *ctx)
{
    s->core->allows = allows;
    s->core->allows_ctx = ctx;
}

bool store_allows(const struct store *s, const struct store_write *w)
{
    return s->core->allows == NULL || s->core->allows(s->core->allows_ctx, w);
}

void store_limit(struct store *s, uint64_t arena_bytes)
{
    if (arena_bytes / STORE_PAGE < s->arena->pages_n) {
        s->arena->pages_limit = arena_bytes / STORE_PAGE;
    }
}

void store_balance(struct store *s)
{
    store_index_balance(s->index);
}

bool store_relieve(struct store *s)
{
    return store_index_relieve(s->index);
}

bool store_tidy_is_wanted(struct store *s)
{
    return store_tidy_wanted(&s->core->tidier, s->arena);
}

void store_tidy(struct store *s)
{
    store_tidy_step(&s->core->tidier, s->index, s->arena);
}

bool store_trim(struct store *s, uint64_t *ret_off, uint64_t *ret_len)
{
    return store_arena_trim(s->arena, ret_off, ret_len);
}

bool store_has_idle(const struct store *s)
{
    return store_arena_has_idle(s->arena);
}

void store_may_grow(struct store *s, bool may)
{
    store_arena_may_grow(s->arena, may);
}

void store_reserve_with(struct store *s, bool (*reserve)(void *host, uint64_t off, uint64_t len),
                        void *host)
{
    CHECK(s->arena->pages_taken == 0 && s->arena->pages_n % (STORE_SPAN / STORE_PAGE) == 0);
    s->arena->reserve = reserve;
    s->arena->host = host;
    s->arena->idle_min = 4 * STORE_MARGIN; /* Both ends keep their margins. */
}

void store_stats(const struct store *s, struct store_stats *ret)
{
    *ret = (struct store_stats){
        .keys = s->keys - s->txn_records,
        .txn_records = s->txn_records,
        .tombstones = s->tombstones,
        .key_bytes = s->key_bytes,
        .value_bytes = s->value_bytes - s->txn_records * TXN_RECORD_LEN,
        .arena_used = s->arena->pages_taken * STORE_PAGE,
        .arena_limit = s->arena->pages_limit * STORE_PAGE,
        .arena_resident = (uint64_t)s->arena->touched_n * STORE_SPAN,
        .arena_returned = s->arena->returned,
        .values_moved = s->core->tidier.moved,
        .index_bytes = s->index->bytes,
        .pages_cold = s->index->pager.cold,
        .pages_lost = s->index->pager.lost,
        .keys_lost = s->index->pager.lost_keys,
        .page_ins = s->index->pager.ins,
        .page_outs = s->index->pager.outs,
        .page_reads = s->index->pager.reads,
        .cache_hits = s->index->cache.hits,
        .cache_bytes = store_cache_bytes(&s->index->cache),
        .damaged = s->damaged,
        .integrity_failures = s->integrity_failures,
        .repairs = s->repairs,
    };
    if (s->slice != NULL) {
        store_slice_stats(s, ret);
    }
}
