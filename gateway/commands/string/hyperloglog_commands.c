// SPDX-License-Identifier: Apache-2.0
/* PFADD, PFCOUNT and PFMERGE. Unlike Redis', PFCOUNT stores no count, so that it is a read.
 * The gateway remembers the count instead. */
#include "gateway/commands/string/hyperloglog.h"
#include "gateway/commands/string/parts.h"
#include "gateway/objects/key_cache.h"
#include "gateway/pubsub/events.h"
#include "gateway/resp/digest.h"

enum {
    KEYS_PER_TURN = 128,
    SPARSE_EDITS_MAX =
        8, /* Each walks the whole value, so more elements are added by decoding it. */
    COUNT_SETS = 512,
};

static void reply_damaged(struct call *c)
{
    reply_error(&c->reply, "INVALIDOBJ Corrupted HLL object detected");
}

/* False: it has replied. */
static bool read_counter(struct call *c, size_t i, struct bytes *ret)
{
    if (!string_get(c, call_cell(c, i), ret)) {
        return false;
    }
    if (call_cell(c, i)->exists && !hll_has_header(*ret)) {
        reply_error(&c->reply, "WRONGTYPE Key is not a valid HyperLogLog string value.");
        return false;
    }
    return true;
}

/* Returns false if it has replied, or the batch has failed. */
static bool merge_keys(struct call *c, struct hll *h)
{
    struct bytes value;

    for (size_t i = 0; i < c->keys.n; i++) {
        if (!read_counter(c, i, &value)) {
            return false;
        }
        if (value.n > 0 && !hll_merge(h, value)) {
            reply_damaged(c);
            return false;
        }
        if ((i + 1) % KEYS_PER_TURN == 0 && !call_pause(c) && call_has_failed(c)) {
            return false;
        }
    }
    return true;
}

static void free_registers(struct call *c, struct hll *h)
{
    memory_give(c->reply.buffer.memory, h, sizeof(*h));
}

/* The union of all keys of the call, which is too large for a stack frame. Returns NULL if it has
 * replied, or the batch has failed. */
static struct hll *read_union(struct call *c)
{
    struct hll *h = memory_take(c->reply.buffer.memory, sizeof(*h));

    if (h == NULL) {
        return NULL;
    }
    memset(h, 0, sizeof(*h));
    if (!merge_keys(c, h)) {
        free_registers(c, h);
        return NULL;
    }
    return h;
}

/* Returns false if it has replied. */
static bool store(struct call *c, const struct hll *h)
{
    struct buffer value = {.memory = c->reply.buffer.memory};
    bool fits;

    hll_encode(h, &value);
    fits = string_set(c, call_cell(c, 0), buffer_bytes(&value));
    buffer_clear(&value);
    return fits;
}

/* ---- PFADD ---- */

/* Changes a plain string. Returns false if there is no memory. */
static bool apply_edit(struct cell *cell, const struct hll_edit *e)
{
    struct buffer *value = &cell->value;
    const size_t tail_n = buffer_length(value) - e->at - e->old_n;
    uint8_t *p;

    CHECK(value->size != 0); /* It is not borrowed. */
    if (e->n > e->old_n && buffer_extend(value, e->n - e->old_n) == NULL) {
        return false;
    }
    p = value->p + value->start + e->at;
    if (e->n != e->old_n) {
        memmove(p + e->n, p + e->old_n, tail_n);
        value->end = value->start + e->at + e->n + tail_n;
    }
    memcpy(p, e->bytes, e->n);
    cell->has_new_value = true;
    return true;
}

/* Adds elements to the stored form for as long as that is possible and cheap. Returns the index of
 * the first argument that is left. */
static size_t add_in_place(struct call *c, struct bytes value, bool *has_changed)
{
    struct cell *cell = call_cell(c, 0);
    struct hll_edit edit;
    size_t i = 2;

    /* A sparse value grows, and only string_set handles one that outgrows value_max. */
    if (!cell->exists || cell->kind != AVO_STRING ||
        (!hll_is_dense(value) &&
         (c->argc - i > SPARSE_EDITS_MAX || cell->value_max < HLL_REGISTERS))) {
        return i;
    }
    for (; i < c->argc; i++) {
        const enum hll_effect effect =
            hll_find_edit(buffer_bytes(&cell->value), hll_update_for(c->argv[i]), &edit);

        if (effect == HLL_NEEDS_DECODING || (effect == HLL_EDITED && !apply_edit(cell, &edit))) {
            break;
        }
        *has_changed |= effect == HLL_EDITED;
    }
    if (*has_changed) {
        edit = hll_stale_header(buffer_bytes(&cell->value));
        (void)apply_edit(cell, &edit);
    }
    return i;
}

/* Adds the arguments from `first` on. Returns false if it has replied, or the batch has failed. */
static bool add_by_decoding(struct call *c, size_t first, bool *has_changed)
{
    struct hll *h = read_union(c);
    bool is_stored;

    if (h == NULL) {
        return false;
    }
    *has_changed |= !call_cell(c, 0)->exists;
    for (size_t i = first; i < c->argc; i++) {
        *has_changed |= hll_add(h, hll_update_for(c->argv[i]));
    }
    is_stored = !*has_changed || store(c, h);
    free_registers(c, h);
    return is_stored;
}

static void cmd_pfadd(struct call *c)
{
    bool has_changed = false;
    struct bytes value;
    size_t next;

    if (!read_counter(c, 0, &value)) {
        return;
    }
    next = add_in_place(c, value, &has_changed);
    if ((next < c->argc || c->argc == 2) && !add_by_decoding(c, next, &has_changed)) {
        return;
    }
    if (has_changed) {
        call_notify(c, EVENT_STRING, "pfadd", c->argv[1]);
    }
    reply_integer(&c->reply, has_changed);
}

/* ---- PFCOUNT and PFMERGE ---- */

/* A digest of the value takes a tenth of the time of its count. It need not resist an attacker: who
 * can write the key can also put any count into its header. Returns false if the value is
 * damaged. */
static bool count_one(struct call *c, struct bytes value, int64_t *ret)
{
    struct engine *e = c->session->engine;
    const uint64_t id = siphash(e->secret, call_stored_key(c, 0)) + c->session->user->id;
    const uint64_t digest = digest_of(value);
    struct key_fact *known;

    if (e->hll_counts == NULL) {
        e->hll_counts = key_cache_new(&e->memory, COUNT_SETS);
    }
    if (e->hll_counts == NULL) {
        return hll_count_stored(value, ret);
    }
    known = key_cache_slot(e->hll_counts, id, id);
    if (known->id == id && known->digest == digest) {
        *ret = known->count;
    } else if (!hll_count_stored(value, ret)) {
        return false;
    }
    *known = (struct key_fact){.id = id, .stamp = e->now_us, .digest = digest, .count = *ret};
    return true;
}

static void cmd_pfcount(struct call *c)
{
    struct bytes value;
    int64_t count = 0;

    if (c->keys.n > 1) {
        struct hll *h = read_union(c);

        if (h != NULL) {
            reply_integer(&c->reply, hll_count(h));
            free_registers(c, h);
        }
    } else if (!read_counter(c, 0, &value)) {
        return;
    } else if (value.n == 0 || hll_cached_count(value, &count) || count_one(c, value, &count)) {
        reply_integer(&c->reply, count);
    } else {
        reply_damaged(c);
    }
}

static void cmd_pfmerge(struct call *c)
{
    struct hll *h = read_union(c);

    if (h != NULL && store(c, h)) {
        call_notify(c, EVENT_STRING, "pfadd", c->argv[1]);
        reply_ok(&c->reply);
    }
    free_registers(c, h);
}

static void end_engine(struct engine *e)
{
    key_cache_free(&e->memory, e->hll_counts);
}

enum { R = COMMAND_READ, RW = COMMAND_READ | COMMAND_WRITE, MERGES = COMMAND_KEEPS_OTHERS };

static const struct command rows[] = {
    {"pfadd", -2, KEYS_FIRST, RW, CAT_HYPERLOGLOG | CAT_FAST, cmd_pfadd, "key [element...]",
     "Adds elements to a HyperLogLog."},
    {"pfcount", -2, KEYS_ALL, R, CAT_HYPERLOGLOG, cmd_pfcount, "key...",
     "Estimates the number of distinct elements in HyperLogLogs."},
    {"pfmerge", -2, KEYS_ALL, RW | MERGES, CAT_HYPERLOGLOG, cmd_pfmerge, "destination [key...]",
     "Adds the elements of HyperLogLogs to another."},
};

const struct family hyperloglog_family = {
    .group = "hyperloglog", FAMILY_COMMANDS(rows), .end_engine = end_engine};
