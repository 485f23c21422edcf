// SPDX-License-Identifier: Apache-2.0
/*
 * LUA-8: reads the keys ahead that a script will probably use. A script often loops over a reply,
 * and makes a key of each string by adding a prefix and a suffix. When it has to wait for such a
 * key, the keys of the neighbouring strings are read in the same round trip.
 */
#include "gateway/engine/evaluate.h"
#include "gateway/objects/elements.h"

enum {
    REPLIES_KEPT = 4,
    MISSES_KEPT = 4,
    REPLY_BYTES_MIN = 32,
    /* The window grows by this much for each key that was read ahead and used. */
    WINDOW = 16,
    /* A reply is dropped after so many misses in a row that none of its strings explains. */
    SEARCHES_MAX = 8,
};

struct kept_reply {
    struct buffer bytes;
    struct elements strings; /* They point into `bytes`, and are parsed at the first miss. */
    uint64_t matched_at;     /* as `misses_n` counts; 0: never */
    unsigned searches_n;
};

struct read_ahead {
    struct kept_reply replies[REPLIES_KEPT];
    struct buffer misses[MISSES_KEPT];
    uint64_t misses_n, used_n;
};

/* How many bytes a key shares with an earlier miss, at its beginning and at its end. */
struct shared {
    size_t head, tail;
};

/* The place of a reply's string within a key. */
struct match {
    struct kept_reply *reply;
    size_t index, offset, length;
};

/* ---- replies ---- */

static void drop_reply(struct kept_reply *r)
{
    buffer_clear(&r->bytes);
    elements_fini(&r->strings);
    r->matched_at = r->searches_n = 0;
}

/* NULL: out of memory. */
static struct read_ahead *state_of(struct batch *b)
{
    struct read_ahead *a = b->evaluation->read_ahead;

    if (a == NULL &&
        (a = b->evaluation->read_ahead = memory_take(&b->memory, sizeof(*a))) != NULL) {
        memset(a, 0, sizeof(*a));
        for (size_t i = 0; i < REPLIES_KEPT; i++) {
            a->replies[i].bytes.memory = a->replies[i].strings.memory = &b->memory;
        }
        for (size_t i = 0; i < MISSES_KEPT; i++) {
            a->misses[i].memory = &b->memory;
        }
    }
    return a;
}

void read_ahead_free(struct batch *b)
{
    struct read_ahead *a = b->evaluation->read_ahead;

    for (size_t i = 0; i < REPLIES_KEPT; i++) {
        drop_reply(&a->replies[i]);
    }
    for (size_t i = 0; i < MISSES_KEPT; i++) {
        buffer_clear(&a->misses[i]);
    }
    memory_give(&b->memory, a, sizeof(*a));
    b->evaluation->read_ahead = NULL;
}

static bool is_less_useful(const struct kept_reply *r, const struct kept_reply *than)
{
    return r->matched_at != than->matched_at
               ? r->matched_at < than->matched_at
               : buffer_length(&r->bytes) < buffer_length(&than->bytes);
}

void read_ahead_note_reply(const struct call *c)
{
    const struct bytes reply = buffer_bytes(&c->reply.buffer);
    struct read_ahead *a;
    struct kept_reply *slot;

    if (reply.n < REPLY_BYTES_MIN || reply.n > SHARED_BYTES_MAX ||
        c->batch->history.avoids_read_ahead ||
        (reply.p[0] != '*' && reply.p[0] != '~' && reply.p[0] != '%') ||
        (a = state_of(c->batch)) == NULL) {
        return;
    }
    slot = a->replies;
    for (struct kept_reply *r = slot + 1; r < a->replies + REPLIES_KEPT; r++) {
        slot = is_less_useful(r, slot) ? r : slot;
    }
    drop_reply(slot);
    buffer_append(&slot->bytes, reply);
}

/* Lists the bulk strings at any depth. The engine has made the reply, so it is well formed. */
static void parse_strings(struct kept_reply *r)
{
    const struct bytes all = buffer_bytes(&r->bytes);

    for (size_t at = 0; at < all.n && r->strings.n < AVO_TXN_KEYS_LIMIT;) {
        const size_t line = at;
        struct element e = {0};
        int64_t length;

        while (at < all.n && all.p[at] != '\r') {
            at++;
        }
        if (all.p[line] == '$' &&
            word_to_integer((struct bytes){all.p + line + 1, at - line - 1}, &length) &&
            length >= 0 && bytes_slice(all, at + 2, (size_t)length, &e.name)) {
            at += 2 + e.name.n;
        }
        if (e.name.n > 0 && e.name.n <= KEY_MAX && !elements_add(&r->strings, &e)) {
            return;
        }
        at += 2;
    }
}

/* ---- misses ---- */

static struct shared shared_by(struct bytes a, struct bytes b)
{
    const size_t n = a.n < b.n ? a.n : b.n;
    struct shared s = {0};

    while (s.head < n && a.p[s.head] == b.p[s.head]) {
        s.head++;
    }
    while (s.tail < n && a.p[a.n - 1 - s.tail] == b.p[b.n - 1 - s.tail]) {
        s.tail++;
    }
    return s;
}

/* Looks for a longer string than that of `best`, which covers all that the key does not share with
 * the earlier miss. */
static void search(struct kept_reply *r, struct bytes key, struct shared s, struct match *best)
{
    for (size_t i = 0; i < r->strings.n; i++) {
        const struct bytes string = r->strings.at[i].name;

        if (string.n <= best->length || string.n > key.n) {
            continue;
        }
        for (size_t offset = key.n - string.n > s.tail ? key.n - string.n - s.tail : 0;
             offset <= s.head && offset + string.n <= key.n; offset++) {
            if (memcmp(key.p + offset, string.p, string.n) == 0) {
                *best = (struct match){r, i, offset, string.n};
            }
        }
    }
}

static struct match find_match(struct read_ahead *a, struct bytes key)
{
    struct match best = {0};

    for (struct kept_reply *r = a->replies; r < a->replies + REPLIES_KEPT; r++) {
        if (r->searches_n == SEARCHES_MAX) {
            drop_reply(r);
        }
        if (r->strings.n == 0) {
            parse_strings(r);
        }
        r->searches_n += r->strings.n > 0;
        for (size_t i = 0; i < MISSES_KEPT && i < a->misses_n; i++) {
            search(r, key, shared_by(key, buffer_bytes(&a->misses[i])), &best);
        }
    }
    return best;
}

/* A script may loop in either direction, so the window reaches to both sides. */
static void read_neighbours(struct call *c, struct bytes key, const struct match *m, size_t window)
{
    const struct elements *strings = &m->reply->strings;
    const struct bytes suffix = {key.p + m->offset + m->length, key.n - m->offset - m->length};
    uint8_t room[2 * KEY_MAX];

    memcpy(room, key.p, m->offset);
    for (size_t i = m->index > window ? m->index - window : 0;
         i < strings->n && i <= m->index + window && c->batch->copies_n < AVO_TXN_KEYS_LIMIT; i++) {
        const struct bytes string = strings->at[i].name;

        bytes_copy(room + m->offset, string);
        bytes_copy(room + m->offset + string.n, suffix);
        evaluation_read_ahead(c, (struct bytes){room, m->offset + string.n + suffix.n});
    }
}

void read_ahead_note_miss(struct call *c, struct bytes key)
{
    struct read_ahead *a = c->batch->evaluation->read_ahead;
    const struct match m = a->misses_n == 0 ? (struct match){0} : find_match(a, key);
    struct buffer *slot = &a->misses[a->misses_n++ % MISSES_KEPT];

    buffer_clear(slot);
    buffer_append(slot, key);
    if (m.reply != NULL) {
        m.reply->matched_at = a->misses_n;
        m.reply->searches_n = 0;
        read_neighbours(c, key, &m, WINDOW * (1 + a->used_n));
    }
}

void read_ahead_note_use(struct batch *b)
{
    if (b->evaluation->read_ahead != NULL) {
        b->evaluation->read_ahead->used_n++;
    }
}
