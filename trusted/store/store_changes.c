// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_changes.h"

#include "common/arithmetic.h"
#include "trusted/store/store_core.h"

enum { ENTRIES_MIN = 16, ENTRIES_MAX = 1 << 15, HEAP_SHARE = 256 };

struct store_change_entry {
    uint64_t stamp : 63;
    bool is_shared : 1;
    uint32_t print;  /* the part of the key's hash that has not chosen the bucket */
    uint32_t before; /* the number of the previous change in that bucket */
};

static size_t bytes_for(uint32_t size)
{
    return size * (sizeof(struct store_change_entry) + sizeof(uint32_t));
}

static NOINLINE void begin_recording(struct store *s)
{
    struct store_changes *c = &s->core->changes;

    c->size = c->size != 0 ? c->size : ENTRIES_MAX;
    while (c->size > ENTRIES_MIN && bytes_for(c->size) > heap_limit(s->heap) / HEAP_SHARE) {
        c->size /= 2;
    }
    c->ring = heap_zalloc(s->heap, bytes_for(c->size));
    c->newest = c->ring == nullptr ? nullptr : (uint32_t *)(c->ring + c->size);
    c->forgotten = c->latest = c->cursor + 1;
}

void store_changes_fini(struct store *s)
{
    store_forget_changes(s);
    heap_free(s->heap, s->core->changes.ring, bytes_for(s->core->changes.size));
}

static ALWAYS_INLINE void prefetch_entries(const struct store_changes *c, const uint64_t *hashes,
                                           uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        __builtin_prefetch(&c->ring[c->newest[hashes[i] & (c->size - 1)] & (c->size - 1)]);
    }
}

static void enter_pending(struct store *s)
{
    struct store_changes *c = &s->core->changes;

    CHECK(c->pending_n == 0 || c->newest != nullptr);
    prefetch_entries(c, c->pending, c->pending_n);
    for (uint32_t i = 0; i < c->pending_n; i++) {
        const uint32_t mask = c->size - 1, print = (uint32_t)(c->pending[i] >> 24);
        uint32_t *newest = &c->newest[c->pending[i] & mask];
        const struct store_change_entry *previous = &c->ring[*newest & mask];
        struct store_change_entry *e = &c->ring[(c->count + 1) & mask];
        /* A busy key must not lengthen the chain that the other keys of its bucket follow. */
        const bool is_repeated = c->count - *newest < c->size && previous->print == print;

        if (!planted(s->plants, STORE_PLANT_CHANGES_OVERRUN)) {
            c->forgotten = greater(c->forgotten, e->stamp);
        }
        *e = (struct store_change_entry){.stamp = c->latest & INT64_MAX,
                                         .print = print,
                                         .before = is_repeated ? previous->before : *newest};
        *newest = ++c->count;
    }
    c->pending_n = 0;
}

uint64_t store_take_cursor(struct store *s, uint64_t now_us)
{
    struct store_changes *c = &s->core->changes;

    if (c->ring == nullptr) {
        begin_recording(s);
    }
    enter_pending(s);
    c->cursor = greater(greater(c->cursor, c->latest), now_us);
    return c->cursor;
}

void store_forget_changes(struct store *s)
{
    struct store_changes *c = &s->core->changes;

    c->forgotten = c->latest = c->cursor + 1;
    if (c->names != nullptr) {
        store_forget_names(s);
    }
}

void store_record_change(struct store *s, struct bytes key)
{
    struct store_changes *c = &s->core->changes;
    const uint64_t hash = store_hash_key(s, key);

    if (c->pending_n == STORE_CHANGES_PENDING) {
        enter_pending(s);
    }
    __builtin_prefetch(&c->newest[hash & (c->size - 1)]);
    c->pending[c->pending_n++] = hash;
    c->latest = c->cursor + 1;
    if (c->names != nullptr) {
        store_record_name(s, key);
    }
}

/* The key's last change, if that is in the ring and later than the cursor. Otherwise NULL. */
static struct store_change_entry *find_change(const struct store_changes *c, uint64_t hash,
                                              uint64_t cursor)
{
    uint32_t number = c->newest[hash & (c->size - 1)];

    /* Each step leads to an older change, unless a number is so old that it has wrapped around. */
    for (uint32_t least_age = 0; c->count - number >= least_age && c->count - number < c->size;) {
        struct store_change_entry *e = &c->ring[number & (c->size - 1)];

        if (e->stamp <= cursor || e->print == (uint32_t)(hash >> 24)) {
            return e->stamp <= cursor ? nullptr : e;
        }
        least_age = c->count - number + 1;
        number = e->before;
    }
    return nullptr;
}

bool store_find_changes(struct store *s, uint64_t last, const struct bytes *keys, uint64_t *cursors,
                        uint32_t n)
{
    const struct store_changes *c = &s->core->changes;
    __attribute__((uninitialized)) uint64_t hashes[STORE_CHANGES_ASKED];
    uint8_t open[STORE_CHANGES_ASKED];
    uint32_t open_n = 0;

    CHECK(n <= STORE_CHANGES_ASKED);
    if (c->ring == nullptr || last > c->cursor) {
        return false;
    }
    enter_pending(s);
    for (uint32_t i = 0; i < n; i++) {
        cursors[i] = greater(cursors[i], c->forgotten);
        if (cursors[i] < c->latest) {
            hashes[open_n] = store_hash_key(s, keys[i]);
            __builtin_prefetch(&c->newest[hashes[open_n] & (c->size - 1)]);
            open[open_n++] = (uint8_t)i;
        }
    }
    prefetch_entries(c, hashes, open_n);
    for (uint32_t i = 0; i < open_n; i++) {
        const struct store_change_entry *e = find_change(c, hashes[i], cursors[open[i]]);

        cursors[open[i]] = e == nullptr ? cursors[open[i]] : e->stamp;
    }
    return true;
}

static struct store_change_entry *find_key(struct store *s, struct bytes key, uint64_t cursor)
{
    if (s->core->changes.ring == nullptr) {
        return nullptr;
    }
    enter_pending(s);
    return find_change(&s->core->changes, store_hash_key(s, key), cursor);
}

void store_note_shared(struct store *s, struct bytes key, uint64_t cursor)
{
    struct store_change_entry *e = find_key(s, key, cursor);

    if (e != nullptr) {
        e->is_shared = true;
        s->core->changes.latest_shared = e->stamp;
    }
}

bool store_is_shared(struct store *s, struct bytes key, uint64_t cursor)
{
    const struct store_change_entry *e =
        s->core->changes.latest_shared > cursor ? find_key(s, key, cursor) : nullptr;

    return e != nullptr && e->is_shared;
}
