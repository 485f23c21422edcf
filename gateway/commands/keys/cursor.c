// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/keys/cursor.h"
#include "gateway/engine/key_names.h"

#include "common/check.h"
#include "gateway/resp/word.h"

enum {
    /* From the lowest bit: the last byte, the stem's length modulo 8, its hash, and a one. */
    LENGTH_SHIFT = 8,
    LENGTHS = 8,
    HASH_SHIFT = 11,
    MARK_SHIFT = 52,

    CACHED_MAX = 16384,
    AWAITED_EXAMINED_MAX = 256,
};

struct cursor {
    struct hash_node node; /* first, so that the node leads back to the cursor */
    TAILQ_ENTRY(cursor) by_age;
    uint64_t user;
    uint64_t awaited; /* how often it was issued and not used */
    enum cursor_state state;
    size_t n;
    uint8_t position[] __attribute__((counted_by(n)));
};

struct cursors {
    TAILQ_HEAD(cursor_list, cursor) used, awaited; /* the newest first */
    struct hash_table by_number;
};

/* ---- positions and numbers ---- */

void position_set(struct position *p, struct bytes key)
{
    key = listed_in_store(key);
    if (key.n > 0) {
        memmove(p->p, key.p, key.n);
    }
    p->n = key.n;
}

static size_t shared_length(struct bytes a, struct bytes b)
{
    size_t n = 0;

    while (n < a.n && n < b.n && a.p[n] == b.p[n]) {
        n++;
    }
    return n;
}

struct bytes position_between(struct bytes low, struct bytes high)
{
    CHECK(bytes_compare(low, high) < 0);
    return (struct bytes){high.p, shared_length(low, high) + 1};
}

/* All gateways of all releases must agree on this. */
uint64_t cursor_of(struct bytes position)
{
    static const uint8_t key[SIPHASH_KEY_LEN] = "avocado cursor";
    const struct bytes stem = {position.p, position.n - 1};

    return UINT64_C(1) << MARK_SHIFT |
           siphash(key, stem) >> (64 - MARK_SHIFT + HASH_SHIFT) << HASH_SHIFT |
           stem.n % LENGTHS << LENGTH_SHIFT | position.p[stem.n];
}

bool cursor_is_well_formed(uint64_t cursor)
{
    return cursor >> MARK_SHIFT == 1;
}

bool cursor_resolve(uint64_t cursor, struct bytes key, struct bytes tried, struct position *ret)
{
    const size_t shared = shared_length(key, tried);

    for (size_t n = (cursor >> LENGTH_SHIFT) % LENGTHS; n <= key.n && n < KEY_MAX; n += LENGTHS) {
        if (n >= shared) {
            position_set(ret, (struct bytes){key.p, n});
            ret->p[ret->n++] = (uint8_t)cursor;
            if (cursor_of(position_bytes(ret)) == cursor) {
                return true;
            }
        }
    }
    return false;
}

/* ---- the cache ---- */

/* Positions with one stem differ only in the lowest bits. No two numbers share a hash. */
static uint64_t hash_of(uint64_t number)
{
    return number ^ number >> HASH_SHIFT;
}

static struct cursor_list *list_of(struct cursors *all, const struct cursor *c)
{
    return c->awaited > 0 ? &all->awaited : &all->used;
}

static struct cursor *find(const struct cursors *all, const struct user *u, uint64_t number)
{
    struct hash_node *node = all == NULL ? NULL : hash_table_find(&all->by_number, hash_of(number));

    while (node != NULL && ((struct cursor *)node)->user != u->id) {
        node = hash_node_next(node);
    }
    return (struct cursor *)node;
}

static void forget(struct engine *e, struct cursor *c)
{
    hash_table_remove(&e->cursors->by_number, &c->node);
    hash_table_trim(&e->cursors->by_number, memory_buckets(&e->memory));
    TAILQ_REMOVE(list_of(e->cursors, c), c, by_age);
    memory_give(&e->memory, c, sizeof(*c) + c->n);
}

static void evict(struct engine *e)
{
    struct cursors *all = e->cursors;

    forget(e, TAILQ_LAST(TAILQ_EMPTY(&all->used) ? &all->awaited : &all->used, cursor_list));
}

static struct cursors *cache_of(struct engine *e)
{
    if (e->cursors == NULL && (e->cursors = memory_take(&e->memory, sizeof(*e->cursors))) != NULL) {
        memset(e->cursors, 0, sizeof(*e->cursors));
        TAILQ_INIT(&e->cursors->used);
        TAILQ_INIT(&e->cursors->awaited);
    }
    return e->cursors;
}

void cursors_issue(struct engine *e, const struct user *u, uint64_t cursor, enum cursor_state state,
                   struct bytes position)
{
    struct cursors *all = cache_of(e);
    struct cursor *old = find(all, u, cursor);
    struct cursor *c = all == NULL ? NULL : memory_take(&e->memory, sizeof(*c) + position.n);

    if (c == NULL) {
        return;
    }
    *c = (struct cursor){.node.hash = hash_of(cursor),
                         .user = u->id,
                         .awaited = old == NULL ? 1 : old->awaited + 1,
                         .state = state,
                         .n = position.n};
    memcpy(c->position, position.p, position.n);
    if (old != NULL) {
        forget(e, old);
    } else if (all->by_number.n == CACHED_MAX) {
        evict(e);
    }
    hash_table_add(&all->by_number, memory_buckets(&e->memory), &c->node);
    TAILQ_INSERT_HEAD(&all->awaited, c, by_age);
}

enum cursor_state cursors_use(struct engine *e, const struct user *u, uint64_t cursor,
                              struct position *ret)
{
    struct cursor *c = find(e->cursors, u, cursor);

    if (c == NULL) {
        return CURSOR_UNKNOWN;
    }
    position_set(ret, (struct bytes){c->position, c->n});
    if (c->state == CURSOR_SEARCHING) {
        forget(e, c);
        return CURSOR_SEARCHING;
    }
    TAILQ_REMOVE(list_of(e->cursors, c), c, by_age);
    c->awaited -= c->awaited > 0;
    TAILQ_INSERT_HEAD(list_of(e->cursors, c), c, by_age);
    return CURSOR_KNOWN;
}

bool cursors_awaited(const struct engine *e, const struct user *u, struct bytes prefix, size_t skip,
                     struct position *ret)
{
    const struct cursor *c = e->cursors == NULL ? NULL : TAILQ_FIRST(&e->cursors->awaited);

    for (size_t i = 0; c != NULL && i < AWAITED_EXAMINED_MAX; i++, c = TAILQ_NEXT(c, by_age)) {
        const struct bytes position = {c->position, c->n};

        if (c->user == u->id && word_has_prefix(position, prefix) && skip-- == 0) {
            position_set(ret, position);
            return true;
        }
    }
    return false;
}

void cursors_fini(struct engine *e)
{
    while (e->cursors != NULL && e->cursors->by_number.n > 0) {
        evict(e);
    }
    memory_give(&e->memory, e->cursors, sizeof(*e->cursors));
}
