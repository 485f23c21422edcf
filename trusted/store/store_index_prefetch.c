// SPDX-License-Identifier: Apache-2.0
#include "common/prefetch.h"
#include "trusted/store/store_index_internal.h"

/*
 * Lookups that are about to come, made side by side: each step of one asks for the memory that its
 * next step needs and goes on with the others. One lookup waits for memory some five times; sixteen
 * of these wait hardly longer than one. Copies of cold leaves are opened, so that the values can be
 * asked for as well. What is read here is read again by the lookup itself, from the processor's
 * caches; only the way from the root is not gone twice.
 */

enum { KEY_TAIL = 24 }; /* what stands behind a record, for most keys */

/* A set of the announced lookups, a bit for each. */
typedef uint32_t lookups;

static unsigned take_first(lookups *set)
{
    unsigned i = (unsigned)__builtin_ctz(*set);

    *set &= *set - 1;
    return i;
}

struct steps {
    const struct bytes *keys;
    bool with_values;
    uint32_t refs[STORE_HINTS_MAX]; /* of the node that is next */
};

static STORE_INLINE void fetch_value(const struct store_index *x, const uint8_t *payload)
{
    const struct store_record r = store_record_load(payload);

    if (store_record_is_outside(&r)) {
        size_t block = store_padded(store_record_len(&r)) + STORE_BLOCK_EXTRA;

        prefetch(store_arena_at(x->pager.arena, r.place),
                 block < STORE_PREFETCH_BYTES ? block : STORE_PREFETCH_BYTES);
    }
}

/* ---- down to the leaf ---- */

static void go_to_inner(const struct store_index *x, struct steps *all, lookups set)
{
    while (set != 0) {
        unsigned i = take_first(&set);
        struct store_node *node = node_at(x, all->refs[i]);

        all->refs[i] = child(node, store_node_route(node, all->keys[i]));
        (void)enter(x, all->refs[i], STORE_INNER_LINES);
    }
}

/* Returns those whose leaf is cold. */
static lookups go_to_leaves(struct store_index *x, struct steps *all, lookups set)
{
    lookups cold = 0;

    while (set != 0) {
        unsigned i = take_first(&set);
        struct store_hint *hint = &x->hints.hint[i];
        struct store_node *parent = node_at(x, all->refs[i]);
        unsigned at = store_node_route(parent, all->keys[i]);
        uint32_t ref = child(parent, at);

        hint->parent = parent;
        hint->at = at;
        all->refs[i] = ref;
        if (store_is_cold(ref)) {
            __builtin_prefetch(node_at(x, ref & ~STORE_REF_COLD));
            cold |= 1U << i;
        } else {
            (void)enter(x, ref, STORE_HEAD_LINES + 1);
        }
    }
    return cold;
}

/* Notes the entry whose head is the key's, or the next one. False: there is none. */
static STORE_INLINE bool guess_entry(struct store_hint *hint, const struct store_node *leaf,
                                     struct bytes key)
{
    hint->entry = store_node_bound(leaf, store_head_of(store_node_suffix(leaf, key)));
    return hint->entry < leaf->n;
}

static void fetch_resident(struct store_index *x, const struct steps *all, lookups set)
{
    const uint8_t *payloads[STORE_HINTS_MAX];
    unsigned n = 0;

    while (set != 0) {
        unsigned i = take_first(&set);
        struct store_node *leaf = node_at(x, all->refs[i]);

        if (guess_entry(&x->hints.hint[i], leaf, all->keys[i])) {
            payloads[n] = store_node_payload(leaf, x->hints.hint[i].entry);
            prefetch(payloads[n++], STORE_RECORD_LEN + KEY_TAIL);
        }
    }
    for (unsigned i = 0; all->with_values && i < n; i++) {
        fetch_value(x, payloads[i]);
    }
}

/* ---- cold leaves ---- */

/* Pages are long: so many are on their way while one is opened. */
enum { PAGES_AHEAD = 4 };

static STORE_INLINE void fetch_page(const struct store_index *x, uint32_t ref, size_t most)
{
    const struct store_cold *cold = store_deref(x->heap, ref & ~STORE_REF_COLD);
    size_t n = cold->block + (size_t)AEAD_TAG_LEN;

    if (cold->block != 0) {
        prefetch(store_arena_at(x->pager.arena, cold->place), n < most ? n : most);
    }
}

static void open_pages(struct store_index *x, const struct steps *all, lookups set)
{
    lookups ahead = set;

    for (lookups rest = set; rest != 0;) {
        fetch_page(x, all->refs[take_first(&rest)], 1);
    }
    for (unsigned k = 0; k < PAGES_AHEAD && ahead != 0; k++) {
        fetch_page(x, all->refs[take_first(&ahead)], STORE_COPY_MAX);
    }
    while (set != 0) {
        unsigned i = take_first(&set);
        struct store_node *leaf;

        if (ahead != 0) {
            fetch_page(x, all->refs[take_first(&ahead)], STORE_COPY_MAX);
        }
        leaf = store_leaf_prefetch(x, all->refs[i], i);
        if (leaf != NULL && guess_entry(&x->hints.hint[i], leaf, all->keys[i]) &&
            all->with_values) {
            fetch_value(x, store_node_payload(leaf, x->hints.hint[i].entry));
        }
    }
}

/* ---- cached records ---- */

/* Returns those that need no leaf. A copy of its record spares a read the leaf, but not a write. */
static lookups find_cached(struct store_index *x, const struct steps *all, size_t n, bool writes)
{
    const struct store_cached *known[STORE_HINTS_MAX];
    struct store_hash hashes[STORE_HINTS_MAX] = {0};
    lookups cached = 0, lent = 0;

    for (unsigned i = 0; i < n; i++) {
        x->hints.hint[i].hash = hashes[i] = store_cache_hash(&x->cache, all->keys[i]);
        x->hints.hint[i].hashed = true;
    }
    store_cache_peek(&x->cache, hashes, n, known);
    for (unsigned i = 0; i < n; i++) {
        cached |= (lookups)(known[i] != NULL) << i;
    }
    for (lookups rest = all->with_values ? cached : 0; rest != 0;) {
        unsigned i = take_first(&rest);

        fetch_value(x, (const uint8_t *)&known[i]->record);
        lent |= (lookups)(known[i]->lender != 0) << i;
    }
    return writes ? lent : cached;
}

/* ---- what is remembered ---- */

static STORE_INLINE struct store_ends ends_of(struct bytes key)
{
    struct store_ends ends = {0};

    if (key.n >= sizeof(ends.last)) {
        return (struct store_ends){store_word_at(key.p),
                                   store_word_at(key.p + key.n - sizeof(ends.last))};
    }
    for (size_t i = 0; i < key.n; i++) {
        ends.last = ends.last << 8 | key.p[i];
    }
    return ends;
}

static void remember(struct store_hint *hint, struct bytes key)
{
    hint->ends = ends_of(key);
    hint->key_len = key.n;
    hint->parent = NULL;
    hint->hashed = false;
    if (key.n > sizeof(hint->key)) {
        hint->key_len = 0;
    } else if (key.n > sizeof(hint->ends)) {
        memcpy(hint->key, key.p, key.n);
    }
}

void store_index_prefetch(struct store_index *x, const struct bytes *keys, size_t n,
                          bool with_values)
{
    struct steps all = {.keys = keys, .with_values = with_values};
    /* Bursts resemble the one before. */
    bool expects_writes = with_values && x->hints.writes > x->hints.n / 2;
    lookups set, cold = 0;

    CHECK(n <= STORE_HINTS_MAX);
    x->hints.n = (uint32_t)n;
    x->hints.next = x->hints.misses = x->hints.writes = 0;
    for (unsigned i = 0; i < n; i++) {
        remember(&x->hints.hint[i], keys[i]);
        all.refs[i] = x->root;
    }
    set = (1U << n) - 1;
    if (x->cache.chunks_n > 0) {
        set &= ~find_cached(x, &all, n, expects_writes);
    }
    for (uint32_t level = 1; level < x->depth; level++) {
        go_to_inner(x, &all, set);
    }
    if (x->depth > 0) {
        cold = go_to_leaves(x, &all, set);
    }
    fetch_resident(x, &all, set & ~cold);
    open_pages(x, &all, cold);
}

/* ---- lookups that end here ---- */

uint32_t store_index_find_many(struct store_index *x, const struct bytes *keys, size_t n,
                               bool with_values, struct store_record *to)
{
    struct store_node *nodes[STORE_HINTS_MAX];
    unsigned entries[STORE_HINTS_MAX];
    lookups found = 0;

    CHECK(n <= STORE_HINTS_MAX && store_index_is_inside(x));
    for (size_t i = 0; i < n; i++) {
        nodes[i] = node_at(x, x->root);
    }
    for (uint32_t level = 0; level < x->depth; level++) {
        unsigned lines = level + 1 < x->depth ? STORE_INNER_LINES : STORE_HEAD_LINES + 1;

        for (size_t i = 0; i < n; i++) {
            nodes[i] = enter(x, child(nodes[i], store_node_route(nodes[i], keys[i])), lines);
        }
    }
    for (size_t i = 0; i < n; i++) {
        entries[i] =
            store_node_bound(nodes[i], store_head_of(store_node_suffix(nodes[i], keys[i])));
        if (entries[i] < nodes[i]->n) {
            prefetch(store_node_payload(nodes[i], entries[i]), STORE_RECORD_LEN + KEY_TAIL);
        }
    }
    for (size_t i = 0; i < n; i++) {
        struct store_position p = store_leaf_search_from(nodes[i], keys[i], entries[i]);

        if (p.found) {
            const uint8_t *payload = store_node_payload(nodes[i], p.at);

            if (with_values) {
                fetch_value(x, payload);
            }
            to[i] = store_record_load(payload);
            use(x, nodes[i]);
            found |= 1U << i;
        }
    }
    return found;
}

struct store_hint *store_hints_search(struct store_hints *all, struct bytes key)
{
    const struct store_ends ends = ends_of(key);
    uint32_t i = all->next;

    do {
        struct store_hint *hint = &all->hint[i];

        if (hint->ends.last == ends.last && hint->ends.first == ends.first &&
            hint->key_len == key.n &&
            (key.n <= sizeof(ends) || memcmp(hint->key, key.p, key.n) == 0)) {
            all->next = i;
            return hint;
        }
        i = i + 1 < all->n ? i + 1 : 0;
    } while (i != all->next);
    if (++all->misses >= STORE_HINTS_MAX) {
        all->n = 0;
    }
    return NULL;
}

void store_index_forget_ways(struct store_index *x, const struct store_node *node)
{
    for (uint32_t i = 0; i < x->hints.n; i++) {
        if (x->hints.hint[i].parent == node) {
            x->hints.hint[i].parent = NULL;
        }
    }
}
