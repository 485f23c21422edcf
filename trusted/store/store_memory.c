// SPDX-License-Identifier: Apache-2.0
/* The store's memory: what is kept free, what is moved together, what goes back, and the figures.
 */
#include "common/arithmetic.h"
#include "common/check.h"
#include "trusted/store/store_core.h"
#include "trusted/store/store_discard.h"
#include "trusted/wire/key_space.h"

/* The host may have less memory than the arena has room (STORE-24, STORE-33). */
static bool is_host_in_doubt(const struct store_arena *a)
{
    return a->reserve != NULL || !a->may_grow;
}

/* Most of the time: nothing has to be reckoned. */
static bool has_plenty(const struct store *s, size_t value_len)
{
    const struct store_arena *a = s->arena;

    return s->index->pager.cold == 0 &&
           a->spans_soft > store_arena_used(a) + a->spans_soft / 4 + 1 + value_len / (1 << 15);
}

static uint64_t clients_max(const struct store_arena *a)
{
    return (a->pages_limit - a->pages_kept) * STORE_PAGE;
}

/* LOG-9: the part of the access log's reserve that its blocks do not fill yet. */
static uint64_t log_reserve_left(const struct store_core *c)
{
    return c->log_reserve - c->log_uncharged;
}

/* Eviction, compaction and the admission of clients see only the limit that the log leaves. */
static void apply_limit(struct store_core *c)
{
    const uint64_t most = (c->arena.pages_n - c->arena.pages_spare) * STORE_PAGE;
    const uint64_t bytes = lesser(c->limit_bytes, most);

    store_arena_limit(&c->arena, (bytes - lesser(log_reserve_left(c), bytes)) / STORE_PAGE);
}

/* The log may also use what clients leave free (STORE-29). Their concurrent writes can reach into
 * that, and a store that was full before the log was turned on has nothing else. */
static uint64_t log_live_max(const struct store *s)
{
    return s->arena->pages_limit * STORE_PAGE + log_reserve_left(s->core);
}

/* STORE-29: how many live bytes there may be after a write. */
static uint64_t live_max(const struct store *s, enum store_need need)
{
    const struct store_arena *a = s->arena;
    const uint64_t reserve = a->pages_kept + a->pages_spare;

    switch (need) {
    case STORE_NEED_WRITE:
        break;
    case STORE_NEED_PEER: /* A new member must be able to copy data that is older than the log. */
        return (a->pages_limit + a->pages_spare / 8) * STORE_PAGE + log_reserve_left(s->core);
    case STORE_NEED_TTL:
        return (a->pages_n - reserve / 2) * STORE_PAGE - log_reserve_left(s->core);
    case STORE_NEED_DELETE:
        return (a->pages_n - reserve / 4) * STORE_PAGE;
    }
    /* However long the value is, it is taken while an eighth is free. */
    return store_arena_live(a) < a->pages_limit * STORE_PAGE / 8 * 7
               ? clients_max(a) + a->pages_spare / 8 * STORE_PAGE
               : clients_max(a);
}

/* Whether a block finds a place as the values lie now. Clients do not outrun compaction. */
static bool has_place(struct store_arena *a, enum store_need need, bool is_log, uint32_t padded,
                      uint32_t block)
{
    const uint64_t pages = store_arena_fresh_pages(a, padded, block);
    const uint64_t left = (a->pages_kept + a->pages_spare) / 4;
    const uint64_t used = padded > STORE_PADDED_SLOT_MAX
                              ? a->pages_taken / (STORE_SPAN / STORE_PAGE)
                              : store_arena_used(a);

    if (need == STORE_NEED_PEER || pages == 0) {
        return true;
    }
    if (need == STORE_NEED_WRITE && !is_log &&
        used > a->spans_soft + a->pages_spare / 8 / (STORE_SPAN / STORE_PAGE)) {
        return false;
    }
    /* What deletes takes a few pages where there is no span, and the host's margin, too. */
    if (need != STORE_NEED_WRITE) {
        return store_arena_left(a) > block / STORE_PAGE + (a->may_grow ? left : 0);
    }
    return a->pages_taken + pages + left <= a->pages_n &&
           (!is_host_in_doubt(a) || store_arena_is_backed(a, padded, block));
}

static NOINLINE enum err admit(struct store *s, struct bytes key, enum store_need need,
                               size_t value_len)
{
    struct store_arena *a = s->arena;
    const uint32_t padded = value_len <= STORE_SMALL_MAX ? 0 : store_padded((uint32_t)value_len);
    const uint32_t block = store_seal_block(padded);
    const bool is_log = need == STORE_NEED_WRITE && key_is_of_access_log(key);
    const uint64_t live = store_arena_live(a), most = is_log ? log_live_max(s) : live_max(s, need);
    const bool is_within = live + block <= most;
    const bool can_page = live < most && store_arena_has_margin(a, 0);
    bool arena = padded == 0 || (is_within && has_place(a, need, is_log, padded, block));
    bool index = !store_index_is_tight(s->index, can_page, is_log || need != STORE_NEED_WRITE);
    struct store_record was;

    if (index && arena) {
        return OK;
    }
    if (store_find_record(s, key, &was)) {
        index = true;
        arena = arena ||
                (store_record_is_outside(&was) && padded <= store_padded(store_record_len(&was)));
    }
    if ((index && arena) || s->index->lost) {
        return OK;
    }
    if (index && is_within && store_tidy_is_wanted(s)) {
        return ERR_BUSY;
    }
    return !arena || !can_page ? ERR_HOST_MEMORY : ERR_ENCLAVE_MEMORY;
}

enum err store_admit(struct store *s, struct bytes key, enum store_need need, size_t value_len)
{
    if (has_plenty(s, value_len) && !is_host_in_doubt(s->arena)) {
        return OK;
    }
    return admit(s, key, planted(s->plants, STORE_PLANT_NO_RESERVE) ? STORE_NEED_WRITE : need,
                 value_len);
}

uint64_t store_headroom(const struct store *s)
{
    const uint64_t live = store_arena_live(s->arena), most = clients_max(s->arena);

    if (planted(s->plants, STORE_PLANT_ALL_AT_ONCE)) {
        return UINT64_MAX;
    }
    return s->arena->pages_kept * STORE_PAGE + (live < most ? most - live : 0);
}

uint64_t store_charge(const struct store *s)
{
    const uint64_t live = store_arena_live(s->arena) - s->core->log_uncharged;

    return live + live / (STORE_KEPT_SHARE - 1);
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

void store_share(struct store *s, uint64_t share_bytes, uint64_t most_bytes)
{
    struct store_arena *a = s->arena;

    a->pages_share = share_bytes / STORE_PAGE < a->pages_n ? share_bytes / STORE_PAGE : a->pages_n;
    a->pages_spare =
        most_bytes / STORE_PAGE < a->pages_n ? a->pages_n - most_bytes / STORE_PAGE : 0;
    store_limit(s, most_bytes);
}

void store_limit(struct store *s, uint64_t bytes)
{
    s->core->limit_bytes = bytes;
    apply_limit(s->core);
}

static void follow_log(struct store_core *c)
{
    c->log_uncharged = lesser(c->log_bytes, c->log_reserve);
    apply_limit(c);
}

void store_reserve_for_log(struct store *s, uint64_t share_bytes, uint64_t most_bytes)
{
    /* The policy gives the log at most a quarter of the memory. */
    s->core->log_reserve = lesser(most_bytes, s->arena->pages_n / 2 * STORE_PAGE);
    s->core->log_share = share_bytes;
    follow_log(s->core);
}

void store_count_log_block(struct store *s, uint32_t value_len, uint64_t by)
{
    if (value_len > STORE_SMALL_MAX) {
        s->core->log_bytes += by * store_seal_block(store_padded(value_len));
        follow_log(s->core);
    }
}

enum err store_discard(struct store *s, struct bytes key)
{
    return store_forget(s, store_in_index(s, key)) ? OK : ERR_LOST;
}

void store_balance(struct store *s)
{
    store_index_balance(s->index);
}

bool store_tidy_is_urgent(const struct store *s)
{
    return store_arena_is_over(s->arena);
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
        .internal_keys = s->internal_keys,
        .txn_records = s->txn_records,
        .tombstones = s->tombstones,
        .key_bytes = s->key_bytes,
        .value_bytes = s->value_bytes - s->txn_records * TXN_RECORD_LEN,
        .arena_used = s->arena->pages_taken * STORE_PAGE + s->core->log_share -
                      lesser(s->core->log_bytes, s->core->log_share),
        .arena_limit = s->arena->pages_share * STORE_PAGE,
        .garbage_bytes = s->core->garbage_bytes,
        .arena_live = store_arena_live(s->arena),
        .arena_resident = (uint64_t)s->arena->touched_n * STORE_SPAN,
        .arena_returned = s->arena->returned,
        .values_moved = s->core->tidier.moved,
        .heap_failures = heap_failures(s->heap),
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
