// SPDX-License-Identifier: Apache-2.0
#include "client/core/core_internal.h"
#include "common/patch.h"
#include "common/prefetch.h"
#include "trusted/mem/heap_buckets.h"
#include "trusted/mem/heap_overflow.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/key_space.h"

enum {
    LONE_BYTES_MAX = 8 << 20,
    IDLE_BYTES = 128 << 10,
    ROOT_MAX = 16 << 10,
    STRING_MAX = 2 << 20
};
/* A client that shares its limit holds at most this many times what is still unused. So there is
 * always room for another, and busy clients tend to equal parts. */
enum { TIMES_UNUSED = 7 };
enum { ENTRY_OVERHEAD = 128 }; /* its bucket, and what the allocators add to a block */
/* A full cache takes only every so many short strings, so that data far beyond its size costs few
 * copies. A key that is read often still gets in. */
enum { FULL_ADMITS_ONE_IN = 16 };

static size_t gain_min(const struct core *c)
{
    return c->config.patch_gain != 0 ? c->config.patch_gain : PATCH_GAIN_MIN;
}

static struct bytes key_of(const struct op *o)
{
    return (struct bytes){o->block, o->key_len};
}

uint64_t core_cache_hash(const struct core *c, struct bytes key)
{
    const struct hash_table *t = &c->cache.by_key;
    const uint64_t hash = siphash(c->config.cluster, key);

    if (t->buckets != NULL) {
        __builtin_prefetch(&t->buckets[hash & t->mask]);
    }
    return hash;
}

static struct cached_copy *copy_of(struct hash_node *node)
{
    return node == NULL ? NULL : (void *)((uint8_t *)node - offsetof(struct cached_copy, node));
}

/* Each round follows every chain one node further. */
static void prefetch_hashes(const struct core *c, const uint64_t *hashes, uint32_t n)
{
    enum { ROUNDS = 3, KEY_BYTES = 32 };
    const struct hash_table *t = &c->cache.by_key;
    __attribute__((uninitialized)) struct hash_node *at[LOOK_KEYS_MAX];

    for (unsigned round = 0; round < ROUNDS && t->buckets != NULL; round++) {
        for (uint32_t i = 0; i < n; i++) {
            if (round == 0) {
                at[i] = t->buckets[hashes[i] & t->mask];
            } else if (at[i] != NULL) {
                at[i] = at[i]->hash == hashes[i] ? NULL : at[i]->next;
            }
            if (at[i] != NULL) {
                prefetch(copy_of(at[i]), sizeof(struct cached_copy) + KEY_BYTES);
            }
        }
    }
    PREFETCHES_COUNT();
}

void core_cache_prefetch(const struct core *c, struct read_key *const *keys, uint32_t n)
{
    __attribute__((uninitialized)) uint64_t hashes[LOOK_KEYS_MAX];

    for (uint32_t i = 0; i < n; i++) {
        hashes[i] = keys[i]->hash;
    }
    prefetch_hashes(c, hashes, n);
}

static struct cached_copy *find_hashed(const struct core *c, struct bytes key, uint64_t hash)
{
    struct cached_copy *e = copy_of(hash_table_find(&c->cache.by_key, hash));

    return e != NULL && bytes_equal((struct bytes){(const uint8_t *)(e + 1), e->key_len}, key)
               ? e
               : NULL;
}

static struct cached_copy *find(const struct core *c, struct bytes key)
{
    return c->cache.bytes == 0 ? NULL : find_hashed(c, key, core_cache_hash(c, key));
}

static void set_bytes(struct core *c, size_t bytes)
{
    if (c->config.all_cached_bytes != NULL) {
        *c->config.all_cached_bytes = *c->config.all_cached_bytes - c->cache.bytes + bytes;
    }
    c->cache.bytes = bytes;
}

void core_cache_drop(struct core *c, struct cached_copy *e)
{
    if (e != NULL && e->node.link != NULL) {
        hash_table_remove(&c->cache.by_key, &e->node);
        TAILQ_REMOVE(&c->cache.by_age, e, link);
        set_bytes(c, c->cache.bytes - ENTRY_OVERHEAD - e->block.n);
        core_look_values_give(c, &e->block);
    }
}

static bool is_too_full(const struct core *c)
{
    const size_t *all = c->config.all_cached_bytes;

    return all == NULL ? c->cache.bytes > LONE_BYTES_MAX
                       : *all + c->cache.bytes / TIMES_UNUSED > c->config.all_cached_max;
}

/* A copy that has been used gets a second turn. Returns whether any copy had to go. */
static bool shrink(struct core *c, size_t bytes)
{
    const size_t before = c->cache.bytes;

    while (c->cache.bytes > bytes || (c->cache.bytes > 0 && is_too_full(c))) {
        struct cached_copy *e = TAILQ_FIRST(&c->cache.by_age);

        if (e->is_used) {
            e->is_used = false;
            TAILQ_REMOVE(&c->cache.by_age, e, link);
            TAILQ_INSERT_TAIL(&c->cache.by_age, e, link);
        } else {
            core_cache_drop(c, e);
        }
    }
    hash_table_trim(&c->cache.by_key, heap_buckets(c->config.heap));
    return c->cache.bytes != before;
}

void core_cache_clear(struct core *c)
{
    (void)shrink(c, 0);
    c->cache.is_full = false;
    c->cache.cleared_ns = core_speed_clock(c);
}

void core_cache_trim(struct core *c)
{
    (void)shrink(c, IDLE_BYTES);
    c->cache.is_full = false;
}

/* Returns a copy that is listed, and has only the key yet; or NULL. */
static struct cached_copy *add_empty(struct core *c, struct bytes key, uint64_t hash, size_t n)
{
    struct heap *heap = c->config.heap;
    struct cached_copy *e = heap_alloc_lasting(heap, n);

    if (e == NULL) {
        return NULL;
    }
    *e = (struct cached_copy){
        .block = {.users = 2, .n = n}, .node.hash = hash, .key_len = (uint16_t)key.n};
    bytes_copy((uint8_t *)(e + 1), key);
    hash_table_add(&c->cache.by_key, heap_buckets(heap), &e->node);
    TAILQ_INSERT_TAIL(&c->cache.by_age, e, link);
    set_bytes(c, c->cache.bytes + ENTRY_OVERHEAD + n);
    c->cache.is_full = shrink(c, SIZE_MAX);
    const bool is_kept = e->node.link != NULL;

    core_look_values_give(c, &e->block);
    return is_kept ? e : NULL;
}

/* A key's next value overwrites its copy, unless a read still has that or their sizes differ. */
static struct cached_copy *add(struct core *c, const struct cache_offer *m)
{
    const size_t n = sizeof(struct cached_copy) + m->key.n + m->value.n;

    if (m->began_ns <= c->cache.cleared_ns || key_space_of(m->key) >= KEY_SPACE_DATABASES) {
        return NULL;
    }
    const uint64_t hash = m->hash != 0 ? m->hash : core_cache_hash(c, m->key);
    struct cached_copy *e = find_hashed(c, m->key, hash);

    if (e != NULL && (e->block.users > 1 || n > e->block.n || n < e->block.n - e->block.n / 4)) {
        core_cache_drop(c, e);
        e = NULL;
    }
    if (e == NULL && (e = add_empty(c, m->key, hash, heap_block_bytes(n))) == NULL) {
        return NULL;
    }
    e->block.version = m->version;
    e->block.value_len = (uint32_t)m->value.n;
    e->kind = m->kind;
    memset(e->proofs, 0, sizeof(e->proofs));
    bytes_copy((uint8_t *)(e + 1) + m->key.n, m->value);
    return e;
}

/* Keeps a value as the base of a patch. */
static void add_base(struct core *c, const struct cache_offer *m)
{
    if (m->value.n > gain_min(c)) {
        (void)add(c, m);
    }
}

static uint32_t hash_version(struct tag version)
{
    const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);

    return (uint32_t)(((version.ts * odd + version.writer) * odd + version.rmwc) * odd >> 32);
}

static bool is_cached(const struct core *c, struct bytes key, struct tag version)
{
    const struct cached_copy *e = find(c, key);

    return e != NULL && tag_compare(e->block.version, version) == 0;
}

static bool was_seen(const struct core *c, struct tag version)
{
    const uint32_t hash = hash_version(version);

    return c->cache.seen[hash % SEEN_STRINGS] == hash;
}

/* Most long strings are read once, and a copy would only make that dearer. So one is kept when its
 * version is met again. */
static bool keeps_read_string(struct core *c, struct bytes key, struct tag version)
{
    const uint32_t hash = hash_version(version);

    if (was_seen(c, version)) {
        return !is_cached(c, key, version);
    }
    c->cache.seen[hash % SEEN_STRINGS] = hash;
    return false;
}

/* KND-14: a long value of the last kind is a JSON document or a string under a long key. It is
 * cached like a string. */
static bool is_root(unsigned kind, size_t n)
{
    return kind != 0 && (kind != VALUE_KIND_MAX || n <= ROOT_MAX);
}

static bool has_cached_length(unsigned kind, size_t n)
{
    return is_root(kind, n) ? n <= ROOT_MAX : n >= CACHED_STRING_MIN && n <= STRING_MAX;
}

/* A written string is kept if it replaces one that was read lately. */
static bool keeps_written_string(const struct core *c, struct bytes key, struct tag base)
{
    return was_seen(c, base) || is_cached(c, key, base);
}

struct cached_copy *core_cache_offer(struct core *c, const struct cache_offer *m)
{
    if (!is_root(m->kind, m->value.n) && m->value.n >= CACHED_STRING_MIN) {
        return m->value.n <= STRING_MAX && keeps_read_string(c, m->key, m->version) ? add(c, m)
                                                                                    : NULL;
    }
    if (m->is_for_write) {
        return m->kind != 0 && m->value.n > gain_min(c) && m->value.n <= ROOT_MAX ? add(c, m)
                                                                                  : NULL;
    }
    if (m->value.n > ROOT_MAX ||
        (c->cache.is_full && m->kind == 0 && ++c->cache.offers_n % FULL_ADMITS_ONE_IN != 0)) {
        return NULL;
    }
    return add(c, m);
}

/* Only a reader that also handles objects, such as a gateway, caches strings. */
static bool may_cache_strings(const struct op *o)
{
    return (o->terms.flags & CLIENT_ANY_KIND) != 0 ||
           (o->inner != NULL && o->inner->rank != NULL && o->inner->rank->is_of_proxy);
}

void core_cache_add(struct core *c, const struct op *o, struct bytes value, uint64_t began_ns)
{
    struct reader request = {.rest = {o->block + o->key_len, o->expect_len}};
    const uint8_t kind = o->op == CLIENT_GET ? o->kind : o->terms.kind;
    const struct cache_offer m = {key_of(o), value, o->tag, kind, true, began_ns, 0};

    if (o->op == CLIENT_GET) {
        if (kind != 0 || may_cache_strings(o)) {
            (void)core_cache_offer(c, &m);
        }
    } else if (has_cached_length(kind, value.n) &&
               (is_root(kind, value.n) ||
                (o->terms.when == CLIENT_IF_VERSION &&
                 keeps_written_string(c, key_of(o), get_tag(&request))))) {
        add_base(c, &m);
    }
}

static bool becomes_base(const struct core *c, const struct commit_item *m, struct tag commit)
{
    const unsigned kind = m->form & VALUE_KIND_MAX;

    if (!has_cached_length(kind, m->value.n) || commit_item_has(m, COMMIT_IS_PATCH)) {
        return false;
    }
    /* The tag of a new key follows from the commit's, unless it had a tombstone (STG-3). */
    if (commit_item_has(m, COMMIT_IF_ABSENT)) {
        return is_root(kind, m->value.n) && tag_is_zero(m->base) && !tag_is_zero(commit);
    }
    return commit_item_has(m, COMMIT_IF_VERSION) &&
           (is_root(kind, m->value.n) || keeps_written_string(c, m->key, m->base));
}

/* If an abort has followed the base, the result has a later version than is assumed here. No value
 * ever has the assumed one then (TXN-7). */
void core_cache_add_commit(struct core *c, const struct op *o)
{
    enum { TOGETHER = 16 };
    struct reader r = {.rest = {o->block + o->key_len, o->value_len}};
    __attribute__((uninitialized)) struct cache_offer offers[TOGETHER];
    uint64_t hashes[TOGETHER];

    for (uint32_t n = TOGETHER; n == TOGETHER;) {
        n = 0;
        for (struct commit_item m; n < TOGETHER && commit_item_next(&r, &m);) {
            const uint8_t kind = m.form & VALUE_KIND_MAX;

            if (becomes_base(c, &m, o->tag)) {
                hashes[n] = core_cache_hash(c, m.key);
                offers[n] = (struct cache_offer){m.key,    m.value, commit_result_tag(&m, o->tag),
                                                 kind,     true,    o->calls[0].began_ns,
                                                 hashes[n]};
                n++;
            }
        }
        prefetch_hashes(c, hashes, n);
        for (uint32_t i = 0; i < n; i++) {
            add_base(c, &offers[i]);
        }
    }
}

struct cached_copy *core_cache_find(struct core *c, struct bytes key, uint64_t hash)
{
    struct cached_copy *e = find_hashed(c, key, hash);

    if (e != NULL) {
        e->is_used = true;
    }
    return e;
}

void core_cache_lend(struct core *c, struct op *o)
{
    struct cached_copy *e = op_omits_value(o) ? NULL : find(c, key_of(o));

    if (e != NULL) {
        e->is_used = true;
        o->values = &e->block;
        o->values->users++;
        o->value = cached_value(e);
    }
}

/* Returns the length of the patch, or 0. The value has a head of `head_len` that the base lacks. */
static size_t make_patch(struct bytes base, struct bytes value, size_t head_len, struct mbytes to)
{
    if (value.n <= PATCH_VALUE_MAX) {
        return patch_make(base, value, to);
    }
    return patch_make_long(base, value, head_len, to);
}

static bool is_worth_a_patch(const struct core *c, const struct commit_item *m)
{
    return (m->flags & (COMMIT_IF_VERSION | COMMIT_IF_ABSENT | COMMIT_IS_PATCH)) ==
               COMMIT_IF_VERSION &&
           m->value.n > gain_min(c);
}

void core_put_commit_item(const struct core *c, struct commit_item *m, struct bytes base,
                          struct writer *w)
{
    size_t n = 0;

    if (base.n != 0 && is_worth_a_patch(c, m)) {
        uint8_t *to = w->to.p + w->len + commit_item_len(m) - m->value.n;

        n = make_patch(base, m->value, 0, (struct mbytes){to, m->value.n - gain_min(c)});
    }
    if (n == 0) {
        commit_item_put_head(w, m);
        put_bytes(w, m->value);
        return;
    }
    m->flags |= COMMIT_IS_PATCH;
    m->value.n = n;
    commit_item_put_head(w, m);
    w->len += n;
}

static void patch_commit(struct core *c, struct op *o, struct client_request *m)
{
    struct reader r = {.rest = m->value};
    struct writer w;

    if (m->name.claim != 0 || m->value.n <= gain_min(c) || o->block == o->key_inline ||
        o->patch.p != NULL) {
        return;
    }
    o->patch = (struct mbytes){heap_alloc(c->config.heap, m->value.n), m->value.n};
    if (o->patch.p == NULL) {
        return;
    }
    w = (struct writer){.to = o->patch};
    put_bytes(&w, commit_ancestors_take(&r.rest));
    for (struct commit_item item; commit_item_next(&r, &item);) {
        const struct cached_copy *e = is_worth_a_patch(c, &item) ? find(c, item.key) : NULL;
        const bool has_base = e != NULL && tag_compare(e->block.version, item.base) == 0;

        core_put_commit_item(c, &item, has_base ? cached_value(e) : (struct bytes){0}, &w);
    }
    m->value = (struct bytes){w.to.p, w.len};
}

void core_cache_patch(struct core *c, struct op *o, struct client_request *m)
{
    const struct tag version = get_tag(&(struct reader){.rest = m->value});
    const struct cached_copy *e;
    size_t n;

    if (m->rmw == CLIENT_RMW_COMMIT) {
        patch_commit(c, o, m);
        return;
    }
    /* A write with a proof expects an intent at its key, and that is no base. */
    if (m->rmw != CLIENT_RMW_SET || m->terms.when != CLIENT_IF_VERSION || m->name.claim != 0 ||
        o->has_proof || o->patch.p != NULL || o->block == o->key_inline ||
        m->value.n <= TAG_WIRE_LEN + gain_min(c) || (e = find(c, key_of(o))) == NULL ||
        tag_compare(e->block.version, version) != 0) {
        return;
    }
    o->patch.n = m->value.n - gain_min(c);
    o->patch.p = heap_alloc(c->config.heap, o->patch.n);
    if (o->patch.p == NULL) {
        return;
    }
    memcpy(o->patch.p, m->value.p, TAG_WIRE_LEN);
    n = make_patch(cached_value(e), m->value, TAG_WIRE_LEN,
                   (struct mbytes){o->patch.p + TAG_WIRE_LEN, o->patch.n - TAG_WIRE_LEN});
    if (n != 0) {
        m->is_patch = true;
        m->value = (struct bytes){o->patch.p, TAG_WIRE_LEN + n};
    }
}
