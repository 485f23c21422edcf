// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "common/limits.h"
#include "trusted/crypto/kdf.h"
#include "trusted/store/store_burst.h"
#include "trusted/store/store_core.h"
#include "trusted/wire/page_keys.h"

/* From 512 bytes on the heap aligns to a cache line. */
_Static_assert(sizeof(struct store_core) >= 512 && _Alignof(struct store_core) <= 64,
               "the heap aligns it");
_Static_assert(offsetof(struct store_record, place) == sizeof(struct tag), "a tag comes first");
_Static_assert((int)STORE_PREFETCH_MAX == (int)STORE_HINTS_MAX, "the index takes all at once");
_Static_assert(VALUE_PART_LEASE == 1 && VALUE_PART_INTENT * STORE_EXPIRES == STORE_INTENT,
               "a record takes these two bits from the head");
_Static_assert((int)VALUE_MAX < (int)STORE_LASTING, "no length looks like the mark of a root");

static size_t reserve_of(const struct store_config *c)
{
    return c->reserve != 0 ? c->reserve : heap_limit(c->heap) / 16;
}

static struct store *open(struct heap *heap, struct store_core *core)
{
    struct store *s = heap_zalloc(heap, sizeof(*s));

    if (s != NULL) {
        s->heap = heap;
        s->core = core;
        s->index = &core->index;
        s->sealer = &core->sealer;
        s->arena = &core->arena;
        s->tally.counts.is_complete = true;
    }
    return s;
}

enum err store_init(const struct store_config *c, struct store **ret)
{
    SECRET_LOCAL cache_key;
    struct store_core *core = heap_zalloc(c->heap, sizeof(*core));
    struct store *s = core == NULL ? NULL : open(c->heap, core);

    if (s == NULL) {
        goto no_store;
    }
    s->owns = true;
    core->holders.horizon = UINT64_MAX;
    core->changes.size = c->changes_max;
    core->limit_bytes = UINT64_MAX;
    if (store_arena_init(&core->arena, c->heap, c->arena, c->arena_bytes) != OK) {
        goto no_arena;
    }
    kdf_expand(&c->master, "avocado store hold key",
               (struct mbytes){(uint8_t *)&core->hold_secret, sizeof(core->hold_secret)});
    kdf_secret(&c->master, "avocado store cache key", &cache_key);
    if (store_index_init(&core->index, c->heap, &core->arena, &core->sealer, reserve_of(c),
                         cache_key.b) != OK) {
        goto no_index;
    }
    core->index.near_bytes /= greater(1, c->shards_n);
    store_seal_init(&core->sealer, c->aead, c->shard, &c->master);
    *ret = s;
    return OK;
no_index:
    store_arena_fini(&core->arena);
no_arena:
    heap_free(c->heap, s, sizeof(*s));
no_store:
    heap_free(c->heap, core, sizeof(*core));
    return ERR_ENCLAVE_MEMORY;
}

enum err store_open_part(struct store *whole, uint8_t part, struct store **ret)
{
    struct store *s = open(whole->heap, whole->core);

    CHECK(part <= STORE_PART_MAX && !whole->is_part);
    if (s == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    s->is_part = true;
    s->part = part;
    *ret = s;
    return OK;
}

void store_fini(struct store *s)
{
    if (s == NULL) {
        return;
    }
    s->core->last.store = NULL;
    store_count_fini(s);
    if (s->sliced_slots != 0) {
        CHECK(!s->owns);
        s->is_finished = true;
        return;
    }
    if (s->slice != NULL) {
        store_slice_fini(s);
    }
    if (s->owns) {
        store_changes_fini(s);
        store_seal_fini(s->sealer);
        store_index_fini(s->index);
        store_arena_fini(s->arena);
        heap_free(s->heap, s->core, sizeof(*s->core));
    }
    heap_free(s->heap, s, sizeof(*s));
}

enum err store_find_with(struct store *s, struct bytes key, enum hold_rule holds,
                         struct store_entry *ret)
{
    struct store_record r;

    if (store_is_held(s, key, false, holds)) {
        return ERR_HELD;
    }
    if (!store_find_record(s, key, &r)) {
        return store_missing(s);
    }
    *ret = store_entry_of(&r);
    return OK;
}

enum err store_find_once(struct store *s, struct bytes key, struct store_record *ret_record,
                         struct store_entry *ret)
{
    struct store_record r;

    if (store_is_held(s, key, false, HOLDS_RESPECTED)) {
        return ERR_HELD;
    }
    if (!store_find_record_once(s, key, &r)) {
        return store_missing(s);
    }
    *ret = store_entry_of(&r);
    *ret_record = r;
    return OK;
}

bool store_waits(const struct store *s)
{
    return store_index_is_far(s->index);
}

bool store_is_below(const struct store *s, uint64_t ts)
{
    return s->greatest_ts <= ts && s->index->pager.cold == 0 && s->index->pager.lost == 0;
}

/* Not inline: a store without parts would have to clear the copies, too. */
static NOINLINE void prefetch_in_parts(struct store *s, struct store *const *stores,
                                       const struct bytes *keys, size_t n)
{
    enum { SHORT = 96 }; /* longer ones are not worth the copy */
    uint8_t copies[STORE_PREFETCH_MAX][SHORT];
    struct bytes own[STORE_PREFETCH_MAX];
    size_t own_n = 0;

    for (size_t i = 0; i < n; i++) {
        if (keys[i].n < SHORT) {
            copies[own_n][0] = (stores != NULL ? stores[i] : s)->part;
            memcpy(copies[own_n] + 1, keys[i].p, keys[i].n);
            own[own_n] = (struct bytes){copies[own_n], keys[i].n + 1};
            own_n++;
        }
    }
    store_index_prefetch(s->index, own, own_n);
}

void store_prefetch_across(struct store *s, struct store *const *stores, const struct bytes *keys,
                           size_t n)
{
    CHECK(n <= STORE_PREFETCH_MAX);
    if (s->is_part) {
        prefetch_in_parts(s, stores, keys, n);
    } else {
        store_index_prefetch(s->index, keys, n);
    }
}

void store_prefetch_next(struct store *s, struct bytes key)
{
    store_index_prefetch_next(s->index,
                              key.n - 1 < KEY_MAX ? store_in_index(s, key) : (struct bytes){0});
}

enum err store_read_with(struct store *s, struct bytes key, enum hold_rule holds, struct mbytes to,
                         struct store_entry *ret)
{
    struct store_record r;
    enum err err;

    if (store_is_held(s, key, false, holds)) {
        return ERR_HELD;
    }
    if (!store_find_record_once(s, key, &r)) {
        return store_missing(s);
    }
    err = store_read_value(s, &r, key, to, ret);
    if (err == ERR_INTEGRITY && (r.value & STORE_DAMAGED) == 0) {
        uint8_t *payload = store_seek(s, key);

        if (payload == NULL) { /* the record was remembered, and its page is lost */
            return store_missing(s);
        }
        store_mark_damaged(s, key, payload, &r);
    }
    return err;
}

static uint32_t block_of(const struct store_record *r)
{
    return store_seal_block(store_padded(store_record_len(r)));
}

/* Finds room for the new value, a long one, before anything changes (STORE-11). `was` is what the
 * key is held with, NULL for a new key. *ret_kept: the new value goes where the old one lies. */
static enum err find_room(struct store *s, const struct store_record *was, struct store_record *r,
                          bool *ret_kept)
{
    uint32_t padded = store_padded(store_record_len(r));
    uint32_t block = store_seal_block(padded);
    bool holds = was != NULL && store_record_is_outside(was);
    struct store_place place = {0};

    /* Sealing cannot fail, so nothing is lost by writing over the old value. */
    *ret_kept = holds && padded == store_padded(store_record_len(was));
    if (!*ret_kept) {
        enum err err = store_arena_take(s->arena, padded, block, &place);

        *ret_kept = err != OK && holds &&
                    store_arena_reuse(s->arena, store_record_place(was), block_of(was), block);
        if (err != OK && !*ret_kept) {
            return err;
        }
        s->index->longest = block > s->index->longest ? block : s->index->longest;
    }
    store_record_set_place(r, *ret_kept ? store_record_place(was) : place);
    return OK;
}

static NOINLINE void count_reserved(struct store *s, struct bytes key, uint32_t len, uint64_t by)
{
    if (len == TXN_RECORD_LEN && txn_is_record_key(key)) {
        s->txn_records += by;
    } else if (key_space_of(key) >= KEY_SPACE_DATABASES) {
        s->internal_keys += by;
        s->core->garbage_bytes += by * marker_bytes(key);
        if (key_is_of_access_log(key)) {
            store_count_log_block(s, len, by);
        }
    }
}

static void count(struct store *s, struct bytes key, const struct store_record *r, bool held)
{
    uint64_t by = held ? 1 : (uint64_t)-1;

    s = store_counter(s);
    if (r->value == STORE_TOMBSTONE) {
        s->tombstones += by;
    } else {
        s->keys += by;
        if (key.p[0] == 0xff) { /* All reserved prefixes begin so. */
            count_reserved(s, key, store_record_len(r), by);
        }
    }
    if ((r->value & STORE_DAMAGED) != 0) {
        s->damaged += by;
    }
    s->value_bytes += by * store_record_len(r);
    s->key_bytes += by * key.n;
}

/* Keeps a new value of a key that is held with *was at `payload`, or that is new. */
static enum err keep(struct store *s, struct bytes key, struct store_record *r, struct bytes value,
                     const uint8_t *head, uint8_t *payload)
{
    struct store_record was = {.value = STORE_TOMBSTONE};
    struct store_binding binding = store_binding_of(r, key);
    bool kept = false;

    binding.head = head;
    if (payload != NULL) {
        was = store_record_load(payload);
    }
    if (store_record_is_outside(r)) {
        TRY(find_room(s, payload == NULL ? NULL : &was, r, &kept));
        store_seal_put(s->sealer, &binding, value, store_padded(store_record_len(r)),
                       store_locate(s, r, &binding));
    } else if (head == NULL && value.n > 0) { /* A value with a head is always outside. */
        memcpy(&r->place, value.p, store_record_len(r));
    }
    if (payload == NULL) {
        enum err err = store_index_insert(s->index, store_in_index(s, key), r);

        if (err != OK && store_record_is_outside(r)) {
            store_arena_give(s->arena, store_record_place(r), block_of(r));
        }
        if (err != OK) {
            return err;
        }
    } else {
        store_index_save(s->index, store_in_index(s, key), payload, r);
        if (!kept && store_record_is_outside(&was)) {
            store_arena_give(s->arena, store_record_place(&was), block_of(&was));
        }
        count(s, key, &was, false);
    }
    count(s, key, r, true);
    if (((was.value ^ r->value) & ~(uint32_t)STORE_VALUE_LEN_MASK) != 0) {
        store_count_change(s, key, was.value, r->value);
    }
    return OK;
}

static struct store_record record_of(const struct store_write *w)
{
    const uint32_t flags[] = {[VALUE_TOMBSTONE] = STORE_TOMBSTONE, [VALUE_HEADED] = STORE_HEADED};

    CHECK(w->form != VALUE_TOMBSTONE || w->value.n == 0);
    return (struct store_record){.ts = w->tag.ts,
                                 .writer = w->tag.writer,
                                 .rmwc = w->tag.rmwc,
                                 .value = (uint32_t)w->value.n | flags[w->form]};
}

static inline struct tag tag_at(const uint8_t *payload)
{
    const struct store_record r = store_record_load(payload);

    return store_tag_of(&r);
}

/* Returns the payload of the key, or NULL. */
static ALWAYS_INLINE uint8_t *begin_write(struct store *s, const struct store_write *w)
{
    CHECK(w->key.n - 1 < KEY_MAX && w->value.n <= VALUE_MAX);
    if (__builtin_expect(s->changing != NULL, 0)) {
        s->changing(s->changing_ctx, w->key, &w->tag);
    }
    s->greatest_ts = w->tag.ts > s->greatest_ts ? w->tag.ts : s->greatest_ts;
    if (store_index_may_be_short(s->index)) {
        store_index_balance(s->index);
    }
    return store_seek(s, w->key);
}

static NOINLINE void tell_watcher(struct store *s, const struct store_write *w)
{
    const struct store_record r = record_of(w);

    s->changed(s->changed_ctx, &(struct store_change){w->key, w->value, store_entry_of(&r), false});
}

static void overwrite_headed(struct store *s, const struct store_write *w,
                             const struct store_record *r, const uint8_t *head, uint8_t *payload)
{
    struct store_binding binding = store_binding_of(r, w->key);

    binding.head = head;
    memcpy(payload, &w->tag, sizeof(w->tag));
    store_seal_put(s->sealer, &binding, w->value, store_padded(binding.value_len),
                   store_arena_at(s->arena, store_record_load(payload).place));
    store_index_saved(s->index, store_in_index(s, w->key), payload);
}

/* Sets the flags for the roots in a value, and returns their deadline. */
static NOINLINE uint64_t note_roots(struct store_record *r, struct bytes value)
{
    struct paged_roots roots;

    r->value |= paged_roots_find(value, &roots) ? STORE_PAGED : 0U;
    r->value |= roots.deadline != 0 ? STORE_HAS_DEADLINE : 0U;
    return roots.deadline;
}

static NOINLINE enum err write_record(struct store *s, struct store_write *w, const uint8_t *head,
                                      uint8_t *payload)
{
    const uint32_t was = payload == NULL ? 0 : store_record_load(payload).value;
    struct store_record r = record_of(w);
    uint64_t deadline = 0;

    w->applied = false;
    if (s->index->lost) {
        return ERR_LOST;
    }
    if (tag_compare(w->tag, payload == NULL ? (struct tag){0} : tag_at(payload)) <= 0) {
        return OK;
    }
    if (s->changed != NULL && !w->is_logged && !store_allows(s, w)) {
        return ERR_HOST_MEMORY;
    }
    if (head != NULL) {
        r.value |= (head[VALUE_STOPWATCH_LEN] & (VALUE_PART_LEASE | VALUE_PART_INTENT)) *
                   (uint32_t)STORE_EXPIRES;
        r.value |= (r.value & (STORE_EXPIRES | STORE_INTENT)) == 0
                       ? store_lasting_bits(head, w->value.n)
                       : 0;
        deadline = value_may_be_paged(w->value.p) ? note_roots(&r, w->value) : 0;
    }
    if (head != NULL && payload != NULL && was == r.value) {
        overwrite_headed(s, w, &r, head, payload);
    } else {
        TRY(keep(s, w->key, &r, w->value, head, payload));
    }
    if (s->changed != NULL && !w->is_logged) {
        tell_watcher(s, w);
    }
    if (((was | r.value) & STORE_HAS_DEADLINE) != 0) {
        store_index_deadline(s, w, deadline);
    }
    store_note_change(s, w->key);
    w->applied = true;
    return OK;
}

/* OBJ-8 */
static NOINLINE enum err replace_root(struct store *s, struct store_write *w, const uint8_t *head,
                                      uint8_t *payload)
{
    const struct store_record was = store_record_load(payload);
    struct store_orphans orphans;

    if (tag_compare(w->tag, store_tag_of(&was)) <= 0) {
        return write_record(s, w, head, payload);
    }
    store_note_payload(s, w->key, payload);
    store_find_orphans(s, w, store_record_len(&was), &orphans);
    TRY(write_record(s, w, head, store_seek(s, w->key)));
    store_mark_orphans(s, w, &orphans);
    return OK;
}

static inline enum err write_any(struct store *s, struct store_write *w, const uint8_t *head,
                                 uint8_t *payload)
{
    return payload != NULL && (store_record_load(payload).value & STORE_PAGED) != 0
               ? replace_root(s, w, head, payload)
               : write_record(s, w, head, payload);
}

/* Most writes replace a plain value by one of the same length, so that place and counts stay. */
enum err store_write(struct store *s, struct store_write *w)
{
    uint8_t *payload;

    if (store_is_held(s, w->key, true, w->holds)) {
        return ERR_HELD;
    }
    payload = begin_write(s, w);
    if (payload == NULL || store_record_load(payload).value != w->value.n ||
        w->value.n - 1 >= STORE_CHUNK || w->form != VALUE_PLAIN || s->changed != NULL ||
        tag_compare(w->tag, tag_at(payload)) <= 0) {
        CHECK(w->form != VALUE_HEADED);
        return write_any(s, w, NULL, payload);
    }
    memcpy(payload, &w->tag, sizeof(w->tag));
    if (w->value.n <= STORE_SMALL_MAX) {
        for (size_t i = 0; i < w->value.n; i++) {
            payload[sizeof(w->tag) + i] = w->value.p[i];
        }
    } else {
        store_seal_write(s->sealer, w, store_arena_at(s->arena, store_record_load(payload).place));
    }
    store_index_saved(s->index, store_in_index(s, w->key), payload);
    store_note_change(s, w->key);
    w->applied = true;
    return OK;
}

enum err store_apply(struct store *s, struct bytes key, struct tag tag, bool tombstone,
                     struct bytes value, bool *ret_applied)
{
    struct store_write w = {
        .tag = tag, .key = key, .value = value, .form = tombstone ? VALUE_TOMBSTONE : VALUE_PLAIN};

    TRY(store_write(s, &w));
    *ret_applied = w.applied;
    return OK;
}

enum err store_write_headed(struct store *s, struct store_write *w, const struct value_head *head)
{
    uint8_t bytes[VALUE_HEAD_LEN];

    CHECK(w->form == VALUE_HEADED && w->value.n >= VALUE_HEAD_LEN);
    if (store_is_held(s, w->key, true, w->holds)) {
        return ERR_HELD;
    }
    value_head_encode(head, bytes);
    return write_any(s, w, bytes, begin_write(s, w));
}

enum err store_apply_headed(struct store *s, struct bytes key, struct tag tag,
                            const struct value_head *head, struct bytes value, bool *ret_applied)
{
    struct store_write w = {.tag = tag, .key = key, .value = value, .form = VALUE_HEADED};

    TRY(store_write_headed(s, &w, head));
    *ret_applied = w.applied;
    return OK;
}

enum err store_repair(struct store *s, struct bytes key, struct tag tag, struct bytes value)
{
    uint8_t *payload = store_seek(s, key);

    if (payload == NULL) {
        return s->index->lost ? ERR_LOST : ERR_MISMATCH;
    }
    struct store_record r = store_record_load(payload);

    if (tag_compare(store_tag_of(&r), tag) != 0 || store_record_len(&r) != value.n) {
        return ERR_MISMATCH;
    }
    if ((r.value & STORE_DAMAGED) != 0) {
        struct store_binding binding = store_binding_of(&r, key);

        store_seal_put(s->sealer, &binding, value, store_padded(store_record_len(&r)),
                       store_locate(s, &r, &binding));
        r.value &= ~(uint32_t)STORE_DAMAGED;
        store_index_save(s->index, store_in_index(s, key), payload, &r);
        store_counter(s)->damaged--;
        s->repairs++;
    }
    return OK;
}

enum err store_remove(struct store *s, struct bytes key, struct tag tag, bool *ret_removed)
{
    const uint8_t *payload;

    if (s->changing != NULL) {
        s->changing(s->changing_ctx, key, NULL);
    }
    payload = store_index_seek(s->index, store_in_index(s, key), STORE_KEEP);
    *ret_removed = false;
    if (payload == NULL) {
        return s->index->lost ? ERR_LOST : OK;
    }
    struct store_record r = store_record_load(payload);

    if (r.value == STORE_TOMBSTONE && tag_compare(store_tag_of(&r), tag) == 0) {
        store_index_remove(s->index, store_in_index(s, key));
        count(s, key, &r, false);
        store_note_change(s, key);
        if (s->changed != NULL) {
            s->changed(s->changed_ctx, &(struct store_change){key, {0}, store_entry_of(&r), true});
        }
        *ret_removed = true;
    }
    return OK;
}

void store_watch(struct store *s, void (*changed)(void *ctx, const struct store_change *c),
                 void *ctx)
{
    s->changed = changed;
    s->changed_ctx = ctx;
}

void store_watch_before(struct store *s,
                        void (*changing)(void *ctx, struct bytes key, const struct tag *tag),
                        void *ctx)
{
    s->changing = changing;
    s->changing_ctx = ctx;
}

uint64_t store_greatest_ts(const struct store *s)
{
    return s->greatest_ts;
}

bool store_forget(struct store *s, struct bytes key)
{
    const uint8_t *payload = store_index_seek(s->index, key, STORE_KEEP);
    struct store_record r;

    if (payload == NULL) {
        return false;
    }
    r = store_record_load(payload);
    store_index_remove(s->index, key);
    if (store_record_is_outside(&r)) {
        store_arena_give(s->arena, store_record_place(&r), block_of(&r));
    }
    key = (struct bytes){key.p + s->is_part, key.n - s->is_part};
    count(s, key, &r, false);
    store_count_change(s, key, r.value, STORE_TOMBSTONE);
    store_note_change(s, key);
    return true;
}

bool store_shed(struct store *s, uint32_t most)
{
    if (s->slice != NULL) {
        return store_slice_shed(s, most);
    }
    for (uint32_t i = 0; i < most; i++) {
        struct bytes key = store_in_index(s, (struct bytes){0});
        const uint8_t *payload = store_index_walk(s->index, key, false);

        if (payload == NULL) {
            return true;
        }
        key = (struct bytes){s->key, store_index_key(s->index, s->key)};
        if ((s->is_part && s->key[0] != s->part) || !store_forget(s, key)) {
            return true;
        }
    }
    return false;
}
