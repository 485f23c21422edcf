// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_index_internal.h"

/* The payload of the key's entry, or NULL. Pins the leaf where it is or belongs, unless that is
 * lost, and writes the way there to `path`, unless that is NULL. */
static uint8_t *seek(struct store_index *x, struct bytes key, enum store_want want,
                     struct store_path *path)
{
    struct store_node *node = node_at(x, x->root);

    x->lost = false;
    for (uint32_t level = 0; level < x->depth; level++) {
        unsigned at = store_node_route(node, key);

        if (path != NULL) {
            path->level[level].node = node;
            path->level[level].at = at;
        }
        node = go_down(x, node, at, want, store_index_lines(x, level));
        if (node == NULL) {
            return NULL;
        }
    }
    struct store_position p = store_leaf_search(node, key);

    if (path != NULL) {
        path->level[x->depth].node = node;
        path->level[x->depth].at = p.at;
    }
    x->pager.pinned[0] = node;
    if (want != STORE_PEEK) {
        use(x, node);
    }
    return p.found ? store_node_payload(node, p.at) : NULL;
}

static NOINLINE uint8_t *seek_near_slowly(struct store_index *x, struct bytes key,
                                          struct store_node *node)
{
    while (node->leaf == 0) {
        node = node_at(x, child(node, store_node_route(node, key)));
    }
    struct store_position p = store_leaf_search(node, key);

    use(x, node);
    return p.found ? store_node_payload(node, p.at) : NULL;
}

/* This makes no call but the last, and so has no registers to save. */
uint8_t *store_index_seek_near(struct store_index *x, struct bytes key)
{
    enum { PROBES = 3 };
    struct store_node *node = node_at(x, x->root);
    const uint8_t *entry;
    struct bytes suffix;
    uint32_t head, ref;

    for (;; node = node_at(x, ref)) {
        suffix = store_node_suffix(node, key);
        head = store_head_of(suffix);
        entry = store_node_lower(node, head);
        if (store_entry_has_head(node, entry, head)) {
            break;
        }
        if (node->leaf != 0) {
            return NULL;
        }
        ref = node->first;
        if (entry != node->b) {
            memcpy(&ref, store_entry_payload(node, entry - STORE_ENTRY_LEN), sizeof(ref));
        }
    }
    for (unsigned i = 0; node->leaf != 0 && suffix.n <= STORE_BRIEF && i < PROBES; i++) {
        uint8_t *payload = store_entry_payload(node, entry);

        if (store_record_has_tail(payload, suffix)) {
            use(x, node);
            return payload;
        }
        entry += STORE_ENTRY_LEN;
        if (!store_entry_has_head(node, entry, head)) {
            return NULL;
        }
    }
    return seek_near_slowly(x, key, node);
}

/* The shortcut for a key that was announced. NULL: seek decides. */
static uint8_t *seek_by_hint(struct store_index *x, struct bytes key, struct store_hint *hint)
{
    uint32_t ref = child(hint->parent, hint->at);
    struct store_node *leaf = store_is_cold(ref) ? store_leaf_opened(x, ref) : node_at(x, ref);

    if (leaf == NULL) {
        return NULL;
    }
    if (!store_leaf_has_at(leaf, hint->entry, store_node_suffix(leaf, key))) {
        struct store_position p = store_leaf_search(leaf, key);

        if (!p.found) {
            return NULL;
        }
        hint->entry = p.at;
    }
    x->lost = false;
    if (store_is_cold(ref)) {
        leaf = store_leaf_load(x, hint->parent, hint->at, STORE_USE);
        CHECK(leaf != NULL);
    }
    use(x, leaf);
    return store_node_payload(leaf, hint->entry);
}

/* `path` is written if the key is not found, which is when an insertion needs it. */
static STORE_INLINE uint8_t *look_up(struct store_index *x, struct bytes key,
                                     struct store_hint *hint, struct store_path *path)
{
    bool has_way = hint != NULL && hint->parent != NULL && hint->stage == STORE_STAGE_DONE;
    uint8_t *payload = has_way ? seek_by_hint(x, key, hint) : NULL;

    return payload != NULL ? payload : seek(x, key, STORE_USE, path);
}

/* How the cache knows the key; made once if the lookup was announced. */
static struct store_hash hash_of(const struct store_index *x, struct bytes key,
                                 const struct store_hint *hint)
{
    if (hint != NULL && hint->hashed) {
        return hint->hash;
    }
    struct store_hash hash;

    store_cache_hash(&x->cache, key, &hash);
    store_cache_fetch(&x->cache, &hash);
    return hash;
}

void store_index_change_cached(struct store_index *x, struct bytes key,
                               const struct store_record *r)
{
    if (x->cache.chunks_n > 0) {
        struct store_hash hash = hash_of(x, key, store_index_hint(x, key));

        store_cache_changed(&x->cache, &hash, r);
    }
}

/* A read has found this payload in the pinned leaf. The cache keeps it if that is only a copy. */
static const uint8_t *remembered(struct store_index *x, const struct store_hash *hash,
                                 const uint8_t *payload)
{
    if (!store_leaf_stays(x->pager.pinned[0])) {
        const struct store_record r = store_record_load(payload);

        store_leaf_remember(x, hash, &r);
    }
    return payload;
}

const uint8_t *store_index_find_far(struct store_index *x, struct bytes key)
{
    struct store_hint *hint = store_index_hint(x, key);
    struct store_hash hash = {0}; /* of no use while there is no cache */
    const uint8_t *payload;

    if (x->cache.chunks_n > 0) {
        hash = hash_of(x, key, hint);
        const struct store_cached *known = store_cache_get(&x->cache, &hash);

        if (known != NULL) {
            x->lost = false;
            return (const uint8_t *)&known->record;
        }
    }
    payload = look_up(x, key, hint, NULL);
    return payload == NULL ? NULL : remembered(x, &hash, payload);
}

const uint8_t *store_index_find_below(struct store_index *x, const struct store_way *w,
                                      struct bytes key, const struct store_hash *hash)
{
    const struct store_cached *known = store_cache_get(&x->cache, hash);

    x->lost = false;
    if (known != NULL) {
        return (const uint8_t *)&known->record;
    }
    struct store_node *leaf = go_down(x, w->parent, w->at, STORE_USE, STORE_HEAD_LINES);

    if (leaf == NULL) {
        return NULL;
    }
    const struct store_position p = store_leaf_search(leaf, key);

    use(x, leaf);
    return p.found ? remembered(x, hash, store_node_payload(leaf, p.at)) : NULL;
}

/* The record in the cache, if it is lent and may be changed there. */
static uint8_t *seek_lent(struct store_index *x, struct bytes key, const struct store_hint *hint)
{
    const struct store_hash hash = hash_of(x, key, hint);
    struct store_cached *known = store_cache_get(&x->cache, &hash);

    if (known == NULL || known->lender == 0 || store_leaf_is_lost(x, known->lender)) {
        return NULL;
    }
    x->lost = false;
    x->pager.pinned[0] = NULL;
    return (uint8_t *)&known->record;
}

uint8_t *store_index_seek_far(struct store_index *x, struct bytes key, enum store_want want)
{
    uint8_t *payload;

    x->hints.writes++;
    if (want == STORE_USE) {
        struct store_hint *hint = store_index_hint(x, key);

        payload = x->cache.chunks_n > 0 ? seek_lent(x, key, hint) : NULL;
        payload = payload != NULL ? payload : look_up(x, key, hint, &x->path);
    } else {
        payload = seek(x, key, want, &x->path);
        if (payload != NULL && store_is_lent(payload)) {
            store_loan_recall(x, x->pager.pinned[0], payload);
        }
    }
    if (x->lost) {
        store_index_change_cached(x, key, NULL); /* what was called lost once stays lost */
    }
    return payload;
}

/* A key that is written while the cache knows it is likely to be written again. */
static void save_cold(struct store_index *x, struct bytes key, struct store_node *leaf,
                      uint8_t *payload)
{
    const struct store_record r = store_record_load(payload);
    const struct store_hash hash =
        x->cache.chunks_n > 0 ? hash_of(x, key, store_index_hint(x, key)) : (struct store_hash){0};
    struct store_cached *known = store_cache_find(&x->cache, &hash);

    if (known != NULL) {
        known->record = r;
        store_loan_begin(x, known, &hash, leaf, payload);
    }
    (void)store_leaf_changed(x, leaf);
    if (known == NULL) {
        store_leaf_remember(x, &hash, &r);
    }
}

void store_index_saved_paged(struct store_index *x, struct bytes key, uint8_t *payload)
{
    struct store_node *leaf = x->pager.pinned[0];

    if (leaf == NULL || (uintptr_t)payload - (uintptr_t)leaf >= leaf->block) {
        return; /* It lies in the cache. */
    }
    if (store_leaf_stays(leaf)) {
        const struct store_record r = store_record_load(payload);

        store_index_change_cached(x, key, &r);
        leaf->dirty = 1;
    } else {
        save_cold(x, key, leaf, payload);
    }
}

enum err store_index_init(struct store_index *x, struct heap *heap, struct store_arena *arena,
                          struct store_sealer *sealer, size_t reserve,
                          const uint8_t key[static SIPHASH_KEY_LEN])
{
    struct store_node *root;
    struct store_change c = {.index = x};

    x->heap = heap;
    x->root = x->depth = x->inserted_at = x->longest = 0;
    x->bytes = 0;
    x->near_bytes = STORE_NEAR;
    x->pager =
        (struct store_pager){.arena = arena, .sealer = sealer, .reserve = reserve, .period = 1};
    x->pager.copies[0] = (void *)x->pager.scratch;
    store_hints_clear(&x->hints);
    store_cache_init(&x->cache, heap, key);
    root = store_change_build(&c, true, sizeof(struct store_node), (struct bytes){0});
    if (root == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    x->root = store_ref(heap, root);
    store_change_settle(&c);
    heap_set_owner(heap, store_index_evict, x);
    return OK;
}

static void discard_below(struct store_index *x, uint32_t ref, uint32_t inner_levels)
{
    struct store_node *node = node_at(x, ref & ~STORE_REF_COLD);

    if (store_is_cold(ref)) {
        store_pager_forget(x, ref);
        return;
    }
    for (unsigned i = 0; inner_levels > 0 && i <= node->n; i++) {
        discard_below(x, child(node, i), inner_levels - 1);
    }
    if (inner_levels == 0) {
        store_pager_forget(x, node->first);
    }
    store_index_discard(x, node);
}

void store_index_fini(struct store_index *x)
{
    heap_set_owner(x->heap, NULL, NULL);
    if (x->root != 0) {
        discard_below(x, x->root, x->depth);
    }
    store_cache_fini(&x->cache);
    store_pager_fini(x);
    wipe(x->cache.key, sizeof(x->cache.key));
    x->root = 0;
}

/* ---- walks ---- */

/* Goes down from `node` at `level` to the first (or last) entry below it. False: lost. */
static bool descend(struct store_index *x, struct store_node *node, uint32_t level, bool last)
{
    for (; level < x->depth; level++) {
        x->path.level[level].node = node;
        x->path.level[level].at = last ? node->n : 0;
        node = go_down(x, node, x->path.level[level].at, STORE_PEEK, store_index_lines(x, level));
        if (node == NULL) {
            return false;
        }
    }
    x->path.level[level].node = node;
    x->path.level[level].at = last && node->n > 0 ? node->n - 1U : 0;
    x->pager.pinned[0] = node;
    return true;
}

/* From the edge of a leaf into its neighbour: up to where there is a way, and down again. */
static bool cross_once(struct store_index *x, bool backwards)
{
    struct store_path *path = &x->path;
    uint32_t level = x->depth;
    struct store_node *node;

    do {
        if (level == 0) {
            return false;
        }
        level--;
    } while (path->level[level].at == (backwards ? 0U : path->level[level].node->n));
    path->level[level].at += backwards ? UINT32_MAX : 1U;
    node = go_down(x, path->level[level].node, path->level[level].at, STORE_PEEK,
                   store_index_lines(x, level));
    return node != NULL && descend(x, node, level + 1, backwards);
}

/* To the next leaf that is not empty. False: there is none. */
static bool cross(struct store_index *x, bool backwards)
{
    do {
        if (!cross_once(x, backwards)) {
            return false;
        }
    } while (x->path.level[x->depth].node->n == 0);
    return true;
}

uint8_t *store_index_here(const struct store_index *x)
{
    uint8_t *payload = store_node_payload(x->path.level[x->depth].node, x->path.level[x->depth].at);

    return store_is_lent(payload) ? store_loan_record(x, payload) : payload;
}

uint8_t *store_index_walk(struct store_index *x, struct bytes from, bool backwards)
{
    struct store_node *leaf;
    uint32_t at;

    if (backwards && from.n == 0) {
        x->lost = false;
        if (!descend(x, node_at(x, x->root), 0, true)) {
            return NULL;
        }
        return x->path.level[x->depth].node->n > 0 || cross(x, true) ? store_index_here(x) : NULL;
    }
    /* An empty bound may come without a pointer. */
    (void)seek(x, from.n > 0 ? from : (struct bytes){(const uint8_t *)"", 0}, STORE_PEEK, &x->path);
    if (x->lost) {
        return NULL;
    }
    leaf = x->path.level[x->depth].node;
    at = x->path.level[x->depth].at;
    if (backwards) {
        return store_index_step(x, true);
    }
    return at < leaf->n || cross(x, false) ? store_index_here(x) : NULL;
}

uint8_t *store_index_step(struct store_index *x, bool backwards)
{
    const struct store_node *leaf = x->path.level[x->depth].node;
    uint32_t *at = &x->path.level[x->depth].at;

    if (backwards ? *at > 0 : *at + 1 < leaf->n) {
        *at += backwards ? UINT32_MAX : 1U;
        return store_index_here(x);
    }
    return cross(x, backwards) ? store_index_here(x) : NULL;
}

size_t store_index_key(struct store_index *x, uint8_t *to)
{
    struct store_node *leaf = x->path.level[x->depth].node;
    struct store_cell c = store_node_cell(leaf, x->path.level[x->depth].at, STORE_RECORD_LEN);
    struct bytes prefix = store_node_prefix(leaf);

    if (prefix.n > 0) {
        memcpy(to, prefix.p, prefix.n);
    }
    store_node_write_suffix(&c, to + prefix.n);
    return prefix.n + c.suffix_len;
}
