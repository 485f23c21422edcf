// SPDX-License-Identifier: Apache-2.0
/* The ranges that a stream has still to copy, the questions for them, and their memory (MEM-32). */
#include "common/check.h"
#include "trusted/copy/copy_internal.h"

enum {
    HEAP_SHARE = 16,        /* All copies of a shard take at most this part of its heap. */
    WINDOW_PAGES = 8,       /* that may be under way however near the voter is */
    WINDOW_NS_PER_BYTE = 5, /* Beyond them the round trip is filled for 200 MB/s. */
    LIST_ITEM_BYTES = 32,   /* that are set aside for each key of a list */
    LIST_END_BYTES = COPY_HELD_HEAD_LEN + 2 * KEY_MAX + COPY_TRAILER_LEN,
    LIST_CACHED_PAGES = 16, /* The voter hashes so many pages of values for one list. */
};

/* ---- the budget ---- */

static size_t limit_of(const struct copy *c)
{
    return heap_limit(c->own.heap) / HEAP_SHARE;
}

/* What may be asked of one member. More would only queue in front of its other answers. It is half
 * of the limit at most, so that a voter that stalls leaves room for another. */
static size_t window_of(const struct copy *c, const struct copy_stream *s)
{
    uint64_t n =
        (uint64_t)WINDOW_PAGES * copy_limits(&c->own)->copy_bytes + s->rtt_ns / WINDOW_NS_PER_BYTE;

    return n < limit_of(c) / 2 ? n : limit_of(c) / 2;
}

static bool has_room(const struct copy *c, const struct copy_stream *s, size_t n)
{
    return c->budget->used + n <= limit_of(c) &&
           c->budget->asked_of[s->member] + n <= window_of(c, s);
}

/* ---- ranges ---- */

struct copy_range *copy_range_open(struct copy *c, struct copy_stream *s, struct bytes after)
{
    struct copy_range *r =
        s->ranges_n == COPY_RANGES_MAX ? NULL : heap_alloc_brief(c->own.heap, sizeof(*r));

    if (r != NULL) {
        *r = (struct copy_range){0};
        copy_bound_set(&r->after, after);
        s->ranges[s->ranges_n++] = r;
        c->budget->used += sizeof(*r);
    }
    return r;
}

void copy_range_close(struct copy *c, struct copy_stream *s, struct copy_range *r)
{
    unsigned i = 0;

    while (s->ranges[i] != r) {
        i++;
    }
    CHECK(!r->is_asked && i < s->ranges_n);
    s->ranges[i] = s->ranges[--s->ranges_n];
    c->budget->used -= sizeof(*r);
    heap_free(c->own.heap, r, sizeof(*r));
}

static uint32_t room_of(const struct copy *c, const struct copy_range *r)
{
    uint32_t page = copy_limits(&c->own)->copy_bytes;

    /* A value may grow before it is asked for again. */
    return r->need > page ? r->need + r->need / 16 : page;
}

bool copy_range_split(struct copy *c, struct copy_stream *s, struct copy_range *r, struct bytes at)
{
    const struct bytes high = copy_bound_bytes(&r->high);
    size_t waiting = (size_t)(s->ranges_n - s->asked_n);
    struct copy_range *upper;

    if (bytes_compare(at, copy_bound_bytes(&r->after)) <= 0 ||
        (high.n > 0 && bytes_compare(at, high) >= 0) ||
        !has_room(c, s, (waiting + 1) * room_of(c, r))) {
        return false;
    }
    upper = copy_range_open(c, s, at);
    if (upper == NULL) {
        return false;
    }
    upper->high = r->high;
    upper->need = r->need;
    copy_bound_set(&r->high, at);
    return true;
}

/* ---- questions ---- */

/* MEM-31. Sets is_list_full if the list has no room for all keys of the range. What is lost here
 * (ABD-20) is not listed, and the page that brings it cannot be taken. But cached values must all
 * be listed, so with a cache that is the error LOST. */
static enum err list_held(struct copy *c, const struct copy_stream *s, struct copy_range *r,
                          struct writer *w, struct copy_held *last)
{
    const struct bytes after = copy_bound_bytes(&r->after);
    uint8_t end[KEY_MAX + 1];
    struct store_walk walk;
    size_t cached_bytes = 0;
    uint32_t n = 0;
    enum err err;

    bytes_copy(end, copy_bound_bytes(&r->high));
    end[r->high.n] = 0; /* the first key above it */
    store_walk_begin(after, (struct bytes){end, r->high.n == 0 ? 0U : r->high.n + 1U}, false,
                     &walk);
    walk.skipped_max = copy_limits(&c->own)->copy_keys;
    while ((err = store_walk_next(c->own.store, &walk)) == OK) {
        if (n == s->list_keys || w->to.n - w->len < LIST_END_BYTES ||
            cached_bytes > (size_t)LIST_CACHED_PAGES * copy_limits(&c->own)->copy_bytes) {
            r->is_list_full = true;
            return OK;
        }
        if (n > 0 || !bytes_equal(walk.key, after)) {
            copy_held_put(w, last, walk.key, walk.entry.tag);
            cached_bytes += copy_tag_is_cached(walk.entry.tag) ? walk.entry.value_len : 0;
            n++;
        }
    }
    if (err == ERR_BUSY) { /* GROW-17: the question ends at a key of another slice. */
        bytes_copy(last->key, walk.key);
        last->key_len = (uint16_t)walk.key.n;
        r->is_list_full = true;
    }
    return err == ERR_LOST && copy_has_cache(c) ? err : OK;
}

/* MEM-34 */
static void put_fingerprints(const struct copy *c, struct bytes held, struct writer *w)
{
    struct copy_held item = {0};

    put_bytes(w, (struct bytes){c->secret, SIPHASH_KEY_LEN});
    for (struct reader list = {.rest = held}; copy_held_get(&list, &item);) {
        const struct copy_hash h = copy_hash_key(c->secret, (struct bytes){item.key, item.key_len});

        if (copy_tag_is_cached(item.tag)) {
            CHECK(copy_has_cache(c));
            put_u32(w, copy_short_hash(h) | COPY_BY_VALUE);
            put_u64(w, copy_cached_fingerprint(item.tag));
        } else {
            put_u32(w, copy_short_hash(h));
            put_u64(w, copy_fingerprint_tag(h, item.tag));
        }
    }
}

static size_t list_bytes(const struct copy_stream *s)
{
    return (size_t)s->list_keys * LIST_ITEM_BYTES + LIST_END_BYTES;
}

static size_t body_bytes(const struct copy *c, const struct copy_stream *s)
{
    if (c->secret == NULL) {
        return list_bytes(s);
    }
    return list_bytes(s) + SIPHASH_KEY_LEN + (size_t)s->list_keys * COPY_FINGERPRINT_LEN;
}

static enum err write_body(struct copy *c, struct copy_stream *s, struct copy_range *r,
                           size_t body_n, struct peer_ask *ask)
{
    struct writer w = {.to = {heap_alloc_brief(c->own.heap, body_n), list_bytes(s)}};
    struct copy_range_ask m = {.room = room_of(c, r), .high = copy_bound_bytes(&r->high)};
    struct copy_held last = {0};
    size_t unsent = 0;

    if (w.to.p == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    if (list_held(c, s, r, &w, &last) != OK) {
        heap_free(c->own.heap, w.to.p, body_n);
        return ERR_LOST;
    }
    w.to.n = body_n;
    r->held = (struct bytes){w.to.p, w.len};
    CHECK(c->secret != NULL || !copy_has_cache(c));
    if (c->secret != NULL) {
        unsent = w.len;
        put_fingerprints(c, r->held, &w);
    }
    if (r->is_list_full) {
        m.high = (struct bytes){last.key, last.key_len};
        if (planted(c->own.plants, ABD_PLANT_COPY_ENDS_AT_LIST)) {
            copy_bound_set(&r->high, m.high);
        } else if (!copy_range_split(c, s, r, m.high)) {
            r->reach = (struct bytes){w.to.p + w.len, m.high.n};
        }
    }
    copy_range_ask_put_end(&w, &m);
    CHECK(!w.failed);
    r->body = w.to;
    ask->kind = c->secret != NULL ? PEER_COPY_DIFF : PEER_COPY_RANGE;
    ask->value = (struct bytes){w.to.p + unsent, w.len - unsent};
    return OK;
}

enum err copy_range_ask(struct copy *c, struct copy_stream *s, uint64_t now_ns,
                        struct copy_question *ret)
{
    static const enum peer_ask_kind kinds[] = {[COPY_GC] = PEER_COPY_GC,
                                               [COPY_ABSENT] = PEER_COPY_ABSENT,
                                               [COPY_KEYS] = PEER_COPY,
                                               [COPY_NOTES] = PEER_COPY_NOTES};
    size_t body_n = copy_is_by_ranges(s) ? body_bytes(c, s) : 0;
    struct copy_range *r = NULL;

    for (unsigned i = 0; i < s->ranges_n && (r == NULL || r->is_asked); i++) {
        r = s->ranges[i];
    }
    /* A stream may always have one page under way, so that it never waits for another group. */
    if (r == NULL || r->is_asked ||
        (s->asked_n > 0 && (s->has_failed || !has_room(c, s, body_n + room_of(c, r))))) {
        return ERR_BUSY;
    }
    ret->ask = (struct peer_ask){
        .kind = kinds[s->phase], .tag = r->again, .key = copy_bound_bytes(&r->after)};
    if (body_n > 0) {
        TRY(write_body(c, s, r, body_n, &ret->ask));
    }
    r->is_asked = true;
    r->ticket = ret->ticket = ++c->budget->questions;
    r->stamp = abd_copy_asked(c->own.abd);
    r->asked_ns = now_ns;
    r->cost = body_n + room_of(c, r);
    s->asked_n++;
    c->budget->asked_n++;
    c->budget->asked_ns = now_ns;
    c->budget->used += r->cost;
    c->budget->asked_of[s->member] += r->cost;
    return OK;
}

struct copy_range *copy_range_asked(const struct copy_stream *s, uint32_t ticket)
{
    for (unsigned i = 0; i < s->ranges_n; i++) {
        if (s->ranges[i]->is_asked && s->ranges[i]->ticket == ticket) {
            return s->ranges[i];
        }
    }
    return NULL;
}

void copy_range_end_question(struct copy *c, struct copy_stream *s, struct copy_range *r)
{
    abd_copy_ended(c->own.abd, r->stamp);
    heap_free(c->own.heap, r->body.p, r->body.n);
    r->body = (struct mbytes){0};
    r->held = r->reach = (struct bytes){0};
    r->is_asked = r->is_list_full = false;
    s->asked_n--;
    c->budget->asked_n--;
    c->budget->used -= r->cost;
    c->budget->asked_of[s->member] -= r->cost;
}
