// SPDX-License-Identifier: Apache-2.0
/* RANDOMKEY. A replica begins a scan at a random key (SCAN-14). Any key can be drawn, but not each
 * with the same probability. If that scan finds none, one of the first keys is drawn. */
#include "gateway/commands/keys/cursor.h"
#include "gateway/commands/keys/keyspace.h"
#include "gateway/engine/batch.h"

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

static void draw_at_replica(struct call *c, struct bytes prefix, struct draw *draw)
{
    struct buffer keys = {.memory = &c->session->memory};
    const struct key_scan range = {
        .database = c->database, .prefix = prefix, .starts_at_random = true, .limit = 1};

    if (list_keys(c, range, &keys)) {
        (void)sample(c, c->database, buffer_bytes(&keys), draw);
    }
    buffer_clear(&keys);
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
    draw_at_replica(c, position_bytes(&prefix), &d);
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
