// SPDX-License-Identifier: Apache-2.0
/* RANDOMKEY. The store lists keys only in order, so a prefix is narrowed at random until it has
 * few keys. Any key can be drawn, but not each with the same probability. */
#include "gateway/commands/keys/cursor.h"
#include "gateway/commands/keys/keyspace.h"
#include "gateway/engine/batch.h"

enum { FEW = 32 };

struct draw {
    uint64_t seen;
    struct buffer name;
};

static uint64_t random_below(struct engine *e, uint64_t n)
{
    e->keys_drawn++;
    return siphash(e->secret,
                   (struct bytes){(const uint8_t *)&e->keys_drawn, sizeof(e->keys_drawn)}) %
           n;
}

/* Reservoir sampling. */
static bool sample(struct call *c, unsigned database, struct bytes list, void *arg)
{
    struct draw *d = arg;
    struct bytes key;

    (void)database;
    while (key_list_next(&list, &key)) {
        if (session_may(c->session, ACCESS_SCAN, listed_name(key)) &&
            random_below(c->session->engine, ++d->seen) == 0) {
            buffer_clear(&d->name);
            buffer_append(&d->name, listed_name(key));
        }
    }
    return d->seen == 0;
}

/* Returns how many keys the range has, up to `limit`, and the first of them. If it has fewer, one
 * of them is drawn, unless `draw` is NULL. */
static size_t peek(struct call *c, struct key_scan range, size_t limit, struct position *ret,
                   struct draw *draw)
{
    struct buffer keys = {.memory = &c->session->memory};
    struct bytes list, key;
    bool is_complete;
    size_t n = 0;

    range.limit = limit;
    is_complete = list_keys(c, range, &keys);
    for (list = buffer_bytes(&keys); key_list_next(&list, &key); n++) {
        if (n == 0) {
            position_set(ret, key);
        }
    }
    if (draw != NULL && is_complete && n < limit) {
        (void)sample(c, range.database, buffer_bytes(&keys), draw);
    }
    buffer_clear(&keys);
    return n;
}

/* Lengthens the prefix to the first byte in which its keys differ. Returns false if it has few
 * keys, of which one may have been drawn already. */
static bool narrow(struct call *c, struct position *prefix, struct draw *draw)
{
    struct key_scan range = {.database = c->database, .prefix = position_bytes(prefix)};
    struct position first = {0}, last = {0};
    size_t n = prefix->n;

    if (peek(c, range, FEW, &first, draw) < FEW) {
        return false;
    }
    range.is_reversed = true;
    (void)peek(c, range, 1, &last, NULL);
    while (n < first.n && n < last.n && first.p[n] == last.p[n]) {
        n++;
    }
    if (n >= last.n || (n == first.n && random_below(c->session->engine, FEW) == 0)) {
        *prefix = first; /* The first key is a prefix of the others, and would never be drawn. */
        return false;
    }
    first.p[n] = n < first.n && first.p[n] < last.p[n] ? first.p[n] : 0;
    first.p[n] += (uint8_t)random_below(c->session->engine, 1U + last.p[n] - first.p[n]);
    range.start = (struct bytes){first.p, n + 1};
    range.is_reversed = false;
    if (peek(c, range, 1, &last, NULL) == 0 || last.n <= prefix->n) {
        return false;
    }
    position_set(prefix, (struct bytes){last.p, n < last.n ? n + 1 : last.n});
    return true;
}

static void draw_prefix(struct call *c, struct position *ret)
{
    struct bytes prefix = {0};

    for (uint64_t n = 1; next_prefix(c->session, (struct bytes){0}, prefix, n > 1, &prefix); n++) {
        if (random_below(c->session->engine, n) == 0) {
            position_set(ret, prefix);
        }
    }
}

void cmd_randomkey(struct call *c)
{
    const bool may_validate = !call_is_within_step(c) && c->scan_way != SCAN_WITHOUT_TRANSACTION;
    struct position prefix = {0};
    struct draw d = {.name.memory = &c->session->memory};

    c->scan_way = may_validate ? SCAN_KEY_BY_KEY : c->scan_way;
    draw_prefix(c, &prefix);
    while (narrow(c, &prefix, &d)) {
    }
    if (d.seen == 0) {
        (void)walk_keys(c, c->database, position_bytes(&prefix), sample, &d);
    }
    /* GW-22: another prefix may have keys, and the only key may have been renamed meanwhile. */
    if (d.seen == 0 && (prefix.n > 0 || may_validate)) {
        c->scan_way = may_validate ? SCAN_IN_TRANSACTION_IF_SMALL : c->scan_way;
        (void)walk_keys(c, c->database, (struct bytes){0}, sample, &d);
    }
    if (d.seen == 0) {
        reply_null(&c->reply);
    } else {
        reply_bulk(&c->reply, buffer_bytes(&d.name));
    }
    buffer_clear(&d.name);
}
