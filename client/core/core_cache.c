// SPDX-License-Identifier: Apache-2.0
#include "client/core/core_internal.h"
#include "common/patch.h"
#include "trusted/mem/heap_buckets.h"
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
enum { ENTRY_OVERHEAD = 320 }; /* its bucket, and what the allocators add to two blocks */

struct cached_root {
    struct hash_node node; /* first, so that it leads back to the entry */
    TAILQ_ENTRY(cached_root) link;
    struct look_values *value; /* Gets share it, and may outlive the entry. */
    size_t key_len;
    uint8_t key[] __attribute__((counted_by(key_len)));
};

static size_t gain_min(const struct core *c)
{
    return c->config.patch_gain != 0 ? c->config.patch_gain : PATCH_GAIN_MIN;
}

static struct bytes bytes_of(const struct look_values *v)
{
    return (struct bytes){v->bytes, v->n - sizeof(*v)};
}

static struct bytes key_of(const struct op *o)
{
    return (struct bytes){o->block, o->key_len};
}

static struct cached_root *find(const struct core *c, struct bytes key)
{
    struct cached_root *e =
        (struct cached_root *)hash_table_find(&c->cache.by_key, siphash(c->config.cluster, key));

    return e != NULL && bytes_equal((struct bytes){e->key, e->key_len}, key) ? e : NULL;
}

static size_t size_of(const struct cached_root *e)
{
    return ENTRY_OVERHEAD + sizeof(*e) + e->key_len + e->value->n;
}

static void set_bytes(struct core *c, size_t bytes)
{
    if (c->config.all_cached_bytes != NULL) {
        *c->config.all_cached_bytes = *c->config.all_cached_bytes - c->cache.bytes + bytes;
    }
    c->cache.bytes = bytes;
}

static void drop_value(struct core *c, struct cached_root *e)
{
    TAILQ_REMOVE(&c->cache.by_age, e, link);
    set_bytes(c, c->cache.bytes - size_of(e));
    core_look_values_give(c, e->value);
}

static bool is_too_full(const struct core *c)
{
    const size_t *all = c->config.all_cached_bytes;

    return all == NULL ? c->cache.bytes > LONE_BYTES_MAX
                       : *all + c->cache.bytes / TIMES_UNUSED > c->config.all_cached_max;
}

static void shrink(struct core *c, size_t bytes)
{
    while (c->cache.bytes > bytes || (c->cache.bytes > 0 && is_too_full(c))) {
        struct cached_root *e = TAILQ_FIRST(&c->cache.by_age);

        drop_value(c, e);
        hash_table_remove(&c->cache.by_key, &e->node);
        heap_free(c->config.heap, e, sizeof(*e) + e->key_len);
    }
    hash_table_trim(&c->cache.by_key, heap_buckets(c->config.heap));
}

void core_cache_clear(struct core *c)
{
    shrink(c, 0);
    TAILQ_INIT(&c->cache.by_age);
    c->cache.cleared_ns = core_speed_clock(c);
}

void core_cache_trim(struct core *c)
{
    shrink(c, IDLE_BYTES);
}

static void add(struct core *c, struct bytes key, struct tag version, struct bytes value,
                uint64_t began_ns)
{
    const size_t n = sizeof(struct look_values) + value.n;
    struct heap *heap = c->config.heap;
    struct look_values *copy;
    struct cached_root *e;

    if (value.n <= gain_min(c) || began_ns <= c->cache.cleared_ns ||
        key_space_of(key) >= KEY_SPACE_DATABASES || (copy = heap_alloc(heap, n)) == NULL) {
        return;
    }
    if ((e = find(c, key)) != NULL) {
        drop_value(c, e);
    } else if ((e = heap_zalloc(heap, sizeof(*e) + key.n)) != NULL) {
        e->key_len = key.n;
        memcpy(e->key, key.p, key.n);
        e->node.hash = siphash(c->config.cluster, key);
        hash_table_add(&c->cache.by_key, heap_buckets(heap), &e->node);
    } else {
        heap_free(heap, copy, n);
        return;
    }
    *copy = (struct look_values){.users = 1, .n = n, .version = version};
    bytes_copy(copy->bytes, value);
    e->value = copy;
    TAILQ_INSERT_TAIL(&c->cache.by_age, e, link);
    set_bytes(c, c->cache.bytes + size_of(e));
    shrink(c, SIZE_MAX);
}

static uint32_t hash_version(struct tag version)
{
    const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);

    return (uint32_t)(((version.ts * odd + version.writer) * odd + version.rmwc) * odd >> 32);
}

static bool is_cached(const struct core *c, struct bytes key, struct tag version)
{
    const struct cached_root *e = find(c, key);

    return e != NULL && tag_compare(e->value->version, version) == 0;
}

static bool was_seen(const struct core *c, struct tag version)
{
    const uint32_t hash = hash_version(version);

    return c->cache.seen[hash % SEEN_STRINGS] == hash;
}

/* Most strings are read once, and a copy would only make that dearer. So a string is kept when its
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

static bool has_cached_length(unsigned kind, size_t n)
{
    return kind != 0 ? n <= ROOT_MAX : n >= CACHED_STRING_MIN && n <= STRING_MAX;
}

/* A written string is kept if it replaces one that was read lately. */
static bool keeps_written_string(const struct core *c, struct bytes key, struct tag base)
{
    return was_seen(c, base) || is_cached(c, key, base);
}

void core_cache_add_read(struct core *c, struct bytes key, unsigned kind, struct tag version,
                         struct bytes value, uint64_t began_ns)
{
    if (has_cached_length(kind, value.n) && (kind != 0 || keeps_read_string(c, key, version))) {
        add(c, key, version, value, began_ns);
    }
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

    if (o->op == CLIENT_GET) {
        if (o->kind != 0 || may_cache_strings(o)) {
            core_cache_add_read(c, key_of(o), o->kind, o->tag, value, began_ns);
        }
    } else if (has_cached_length(o->terms.kind, value.n) &&
               (o->terms.kind != 0 || (o->terms.when == CLIENT_IF_VERSION &&
                                       keeps_written_string(c, key_of(o), get_tag(&request))))) {
        add(c, key_of(o), o->tag, value, began_ns);
    }
}

/* If an abort has followed the base, the result has a later version than is assumed here. No value
 * ever has the assumed one then (TXN-7). */
void core_cache_add_commit(struct core *c, const struct op *o)
{
    struct reader r = {.rest = {o->block + o->key_len, o->value_len}};

    for (struct commit_item m; commit_item_next(&r, &m);) {
        const unsigned kind = m.form & VALUE_KIND_MAX;

        if (has_cached_length(kind, m.value.n) && commit_item_has(&m, COMMIT_IF_VERSION) &&
            !commit_item_has(&m, COMMIT_IF_ABSENT | COMMIT_IS_PATCH) &&
            (kind != 0 || keeps_written_string(c, m.key, m.base))) {
            add(c, m.key, tag_after(m.base, 1), m.value, o->calls[0].began_ns);
        }
    }
}

struct look_values *core_cache_find(struct core *c, struct bytes key)
{
    struct cached_root *e = find(c, key);

    if (e == NULL) {
        return NULL;
    }
    TAILQ_REMOVE(&c->cache.by_age, e, link);
    TAILQ_INSERT_TAIL(&c->cache.by_age, e, link);
    return e->value;
}

void core_cache_lend(struct core *c, struct op *o)
{
    struct look_values *cached = op_omits_value(o) ? NULL : core_cache_find(c, key_of(o));

    if (cached != NULL) {
        o->values = cached;
        o->values->users++;
        o->value = bytes_of(cached);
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
        const struct cached_root *e = is_worth_a_patch(c, &item) ? find(c, item.key) : NULL;
        const bool has_base = e != NULL && tag_compare(e->value->version, item.base) == 0;

        core_put_commit_item(c, &item, has_base ? bytes_of(e->value) : (struct bytes){0}, &w);
    }
    m->value = (struct bytes){w.to.p, w.len};
}

void core_cache_patch(struct core *c, struct op *o, struct client_request *m)
{
    const struct tag version = get_tag(&(struct reader){.rest = m->value});
    const struct cached_root *e;
    size_t n;

    if (m->rmw == CLIENT_RMW_COMMIT) {
        patch_commit(c, o, m);
        return;
    }
    /* A write with a proof expects an intent at its key, and that is no base. */
    if (m->rmw != CLIENT_RMW_SET || m->terms.when != CLIENT_IF_VERSION || m->name.claim != 0 ||
        o->has_proof || o->patch.p != NULL || o->block == o->key_inline ||
        m->value.n <= TAG_WIRE_LEN + gain_min(c) || (e = find(c, key_of(o))) == NULL ||
        tag_compare(e->value->version, version) != 0) {
        return;
    }
    o->patch.n = m->value.n - gain_min(c);
    o->patch.p = heap_alloc(c->config.heap, o->patch.n);
    if (o->patch.p == NULL) {
        return;
    }
    memcpy(o->patch.p, m->value.p, TAG_WIRE_LEN);
    n = make_patch(bytes_of(e->value), m->value, TAG_WIRE_LEN,
                   (struct mbytes){o->patch.p + TAG_WIRE_LEN, o->patch.n - TAG_WIRE_LEN});
    if (n != 0) {
        m->is_patch = true;
        m->value = (struct bytes){o->patch.p, TAG_WIRE_LEN + n};
    }
}
