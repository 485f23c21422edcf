// SPDX-License-Identifier: Apache-2.0
/* Scans of the store for a command that runs on copies. */
#include "gateway/commands/keys/cursor.h"
#include "gateway/commands/keys/keyspace.h"
#include "gateway/engine/evaluate.h"

enum { PAGE_KEYS = 4096 };

struct listing {
    struct scan scan; /* first, so that the scan leads back to the listing */
    struct batch *batch;
    struct buffer *keys;
    uint8_t prefix[KEY_SPACE_HEAD_LEN + KEY_MAX], start[KEY_SPACE_HEAD_LEN + BOUND_MAX];
};

void key_list_add(struct buffer *list, struct bytes key)
{
    const uint16_t n = (uint16_t)key.n;

    buffer_append(list, (struct bytes){(const uint8_t *)&n, sizeof(n)});
    buffer_append(list, key);
}

bool key_list_next(struct bytes *list, struct bytes *ret)
{
    uint16_t n;

    if (list->n < sizeof(n)) {
        return false;
    }
    memcpy(&n, list->p, sizeof(n));
    return bytes_slice(*list, sizeof(n), n, ret) &&
           bytes_slice(*list, sizeof(n) + n, list->n - sizeof(n) - n, list);
}

static void on_found(struct scan *s, const struct scan_entry *entry)
{
    key_list_add(((struct listing *)s)->keys, key_space_strip(entry->key));
}

static void on_done(struct scan *s, enum avo_status status)
{
    batch_note_answer(((struct listing *)s)->batch, status == AVO_NOT_FOUND ? AVO_OK : status);
}

bool list_keys(struct call *c, const struct key_range *range, size_t limit, struct buffer *to)
{
    struct listing l = {
        .scan = {.found = on_found, .done = on_done}, .batch = c->batch, .keys = to};
    const struct bytes prefix = key_space_join(range->database, range->prefix, l.prefix);
    const struct bytes start = key_space_join(range->database, range->start, l.start);

    if (prefix.n > KEY_MAX || start.n > BOUND_MAX || call_has_failed(c)) {
        return !call_has_failed(c);
    }
    l.scan.options = (struct avo_scan_options){.prefix = prefix.p,
                                               .prefix_len = prefix.n,
                                               .start = start.p,
                                               .start_len = start.n,
                                               .limit = limit,
                                               .flags = range->is_reversed ? AVO_SCAN_REVERSE : 0};
    scan_start(&l.scan, c->batch->engine, c->batch->user);
    c->batch->awaited++;
    return evaluation_wait(c->batch) && !call_has_failed(c);
}

/* ---- walks ---- */

struct walk {
    struct call *call;
    unsigned database;
    key_visitor *visit;
    void *arg;
    struct buffer found, chosen;
    struct position prefix;
    uint8_t start[BOUND_MAX];
};

static bool visit_chosen(struct walk *w)
{
    const bool goes_on = !call_has_failed(w->call) &&
                         w->visit(w->call, w->database, buffer_bytes(&w->chosen), w->arg);

    buffer_clear(&w->chosen);
    return goes_on;
}

/* The batch's copies stand for their keys, and have been visited. */
static void choose(struct walk *w, struct bytes key)
{
    uint8_t room[KEY_SPACE_HEAD_LEN + KEY_MAX];

    if (batch_find_copy(w->call->batch, key_space_join(w->database, key, room)) == NULL) {
        key_list_add(&w->chosen, key);
    }
}

static bool walk_prefix(struct walk *w)
{
    struct key_range range = {.database = w->database, .prefix = position_bytes(&w->prefix)};

    for (size_t n = PAGE_KEYS; n == PAGE_KEYS;) {
        struct bytes list, key = {0};

        buffer_clear(&w->found);
        if (!list_keys(w->call, &range, PAGE_KEYS, &w->found)) {
            return false;
        }
        list = buffer_bytes(&w->found);
        for (n = 0; key_list_next(&list, &key); n++) {
            choose(w, key);
        }
        bytes_copy(w->start, key);
        w->start[key.n] = 0;
        range.start = (struct bytes){w->start, key.n + 1};
        if (!visit_chosen(w)) {
            return false;
        }
    }
    return true;
}

static bool walk_copies(struct walk *w, struct bytes wanted)
{
    if (!evaluation_wait(w->call->batch)) {
        return false;
    }
    for (const struct copy *k = w->call->batch->copies; k != NULL; k = k->next) {
        const struct bytes key = key_space_strip(k->lock->key);

        if (k->cell.exists && key_space_of(k->lock->key) == w->database &&
            word_has_prefix(key, wanted) && session_may(w->call->session, ACCESS_SCAN, key)) {
            key_list_add(&w->chosen, key);
        }
    }
    return visit_chosen(w);
}

bool walk_keys(struct call *c, unsigned database, struct bytes wanted, key_visitor *visit,
               void *arg)
{
    const struct buffer empty = {.memory = &c->session->memory};
    struct walk w = {.call = c,
                     .database = database,
                     .visit = visit,
                     .arg = arg,
                     .found = empty,
                     .chosen = empty};
    bool goes_on = walk_copies(&w, wanted);
    struct bytes prefix = {0};

    for (bool beyond = false;
         goes_on && next_prefix(c->session, wanted, position_bytes(&w.prefix), beyond, &prefix);
         beyond = true) {
        position_set(&w.prefix, prefix); /* The rules may change while the scan runs. */
        goes_on = walk_prefix(&w);
    }
    buffer_clear(&w.found);
    buffer_clear(&w.chosen);
    return goes_on;
}
