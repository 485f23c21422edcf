// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/collection/support.h"

#include "gateway/commands/collection/destination.h"
#include "gateway/commands/collection/field_expiry.h"
#include "gateway/resp/number.h"

/* ---- keys ---- */

struct cell *key_cell(struct call *c, size_t key, unsigned rights)
{
    size_t i = key == c->keys.first ? 0 : key - c->keys.first - c->keys.gap;

    if (i < c->keys.n) {
        return call_cell(c, i);
    }
    return call_open(c, c->database, c->argv[key], rights);
}

static bool attach(struct call *c, struct cell *cell, enum avo_kind kind, bool creates,
                   struct collection *ret)
{
    *ret = (struct collection){.kind = kind, .memory = &c->session->memory};
    if (cell == NULL || !call_object(c, cell, kind, creates, &ret->object)) {
        return false;
    }
    if (kind == AVO_HASH && !cell->are_deadlines_checked && hash_next_deadline(ret) != 0) {
        field_expiry_check(c, cell, ret);
        if (!call_object(c, cell, kind, creates, &ret->object)) {
            return false;
        }
    }
    cell->are_deadlines_checked = true;
    if (kind == AVO_HASH && hash_next_deadline(ret) != 0) {
        field_expiry_hide(c, cell, ret);
    }
    return true;
}

bool collection_of(struct call *c, struct cell *cell, enum avo_kind kind, struct collection *ret)
{
    return attach(c, cell, kind, false, ret);
}

bool open_collection(struct call *c, size_t key, enum avo_kind kind, struct collection *ret)
{
    return attach(c, key_cell(c, key, ACCESS_READ), kind, false, ret);
}

bool make_collection(struct call *c, size_t key, enum avo_kind kind, struct collection *ret)
{
    return attach(c, key_cell(c, key, ACCESS_WRITE), kind, true, ret);
}

void notify_change(struct call *c, size_t key, const struct collection *s, const char *event)
{
    call_notify(c, event_class_of(s->kind), event, c->argv[key]);
    if (collection_count(s) == 0) {
        call_notify(c, EVENT_GENERIC, "del", c->argv[key]);
    }
}

void store_elements(struct call *c, size_t key, enum avo_kind kind, struct elements *list,
                    const char *event)
{
    struct cell *cell = key_cell(c, key, ACCESS_WRITE);
    struct destination d;

    if (cell == NULL) {
        return;
    }
    destination_init(&d, c, cell, kind, BULK_UNORDERED);
    for (size_t i = 0; i < list->n && destination_add(&d, &list->at[i]); i++) {
    }
    destination_store(&d, c->argv[key], event);
}

/* ---- arguments ---- */

struct arguments {
    const struct bytes *first;
    size_t step;
};

static struct bytes argument_at(const void *arg, uint64_t i)
{
    const struct arguments *a = arg;

    return a->first[i * a->step];
}

void expect_arguments(const struct call *c, const struct collection *s, size_t step)
{
    collection_expect(s, (c->argc - 2) / step, argument_at, &(struct arguments){c->argv + 2, step});
}

bool refuse(struct call *c, const char *text)
{
    reply_error(&c->reply, "ERR %s", text);
    return false;
}

bool refuse_syntax(struct call *c)
{
    call_fail_syntax(c);
    return false;
}

bool read_at_least(struct call *c, struct bytes word, int64_t least, const char *error,
                   uint64_t *ret)
{
    int64_t value;

    if (!word_to_integer(word, &value) || value < least) {
        return refuse(c, error);
    }
    *ret = (uint64_t)value;
    return true;
}

bool read_count(struct call *c, struct bytes word, uint64_t *ret)
{
    return read_at_least(c, word, 0, "value is out of range, must be positive", ret);
}

bool read_double(struct call *c, struct bytes word, const char *error, double *ret)
{
    return number_to_double(word, ret) ||
           refuse(c, error != NULL ? error : "value is not a valid float");
}

/* ---- replies ---- */

static bool is_nested(const struct call *c, enum shape shape)
{
    return shape == NESTED_PAIRS || (shape == PAIRS && c->reply.resp3);
}

void reply_elements_head(struct call *c, uint64_t n, enum shape shape)
{
    reply_array(&c->reply, shape == NAMES || is_nested(c, shape) ? n : 2 * n);
}

void reply_element(struct call *c, enum avo_kind kind, const struct element *e, enum shape shape)
{
    if (is_nested(c, shape)) {
        reply_array(&c->reply, 2);
    }
    reply_bulk(&c->reply, e->name);
    if (shape != NAMES && data_types[kind].extra == EXTRA_VALUE) {
        reply_bulk(&c->reply, e->value);
    } else if (shape != NAMES) {
        reply_double(&c->reply, e->score);
    }
}

/* Up to TREE_WALK_BLOCK elements. */
static NOINLINE void reply_strings(struct call *c, const struct element *at, size_t n,
                                   bool has_names, bool has_values)
{
    struct bytes strings[2 * TREE_WALK_BLOCK], *next = strings;

    for (const struct element *e = at; e < at + n; e++) {
        if (has_names) {
            *next++ = e->name;
        }
        if (has_values) {
            *next++ = e->value;
        }
    }
    reply_bulks(&c->reply, strings, (size_t)(next - strings));
}

static void reply_block(struct call *c, enum avo_kind kind, const struct element *at, size_t n,
                        enum shape shape)
{
    if (shape == NAMES || (data_types[kind].extra == EXTRA_VALUE && !is_nested(c, shape))) {
        reply_strings(c, at, n, true, shape != NAMES);
        return;
    }
    for (size_t i = 0; i < n; i++) {
        reply_element(c, kind, &at[i], shape);
    }
}

static size_t block_from(const struct elements *list, size_t i)
{
    return list->n - i < TREE_WALK_BLOCK ? list->n - i : TREE_WALK_BLOCK;
}

void reply_each(struct call *c, enum avo_kind kind, const struct elements *list, enum shape shape)
{
    for (size_t i = 0; i < list->n && !call_has_failed(c); i += TREE_WALK_BLOCK) {
        reply_block(c, kind, list->at + i, block_from(list, i), shape);
    }
}

void reply_walk(struct call *c, struct collection_walk *w, enum shape shape)
{
    struct element block[TREE_WALK_BLOCK];

    for (size_t n;
         w->entries.left > 0 && call_stream_reply(c) && (n = collection_walk_next(w, block)) > 0;) {
        reply_block(c, w->kind, block, n, shape);
    }
}

static void reply_unordered(struct call *c, const struct collection *s, bool has_names,
                            bool has_values)
{
    struct element block[TREE_WALK_BLOCK];
    struct collection_walk w;

    collection_walk_begin(&w, s, 0, collection_count(s), 0);
    for (size_t n;
         w.entries.left > 0 && call_stream_reply(c) && (n = collection_walk_next(&w, block)) > 0;) {
        reply_strings(c, block, collection_keep_visible(s, block, n), has_names, has_values);
    }
}

void reply_whole(struct call *c, const struct collection *s, bool has_names, bool has_values)
{
    struct elements list = no_elements(c);

    if (!collection_is_small(s)) {
        reply_unordered(c, s, has_names, has_values);
        return;
    }
    elements_add_all(&list, s);
    for (size_t i = 0; i < list.n; i += TREE_WALK_BLOCK) {
        reply_strings(c, list.at + i, block_from(&list, i), has_names, has_values);
    }
    elements_fini(&list);
}

/* ---- commands that differ only in the kind ---- */

void cmd_count_elements(struct call *c)
{
    struct collection s;

    if (open_collection(c, 1, family_kind(c), &s)) {
        reply_integer(&c->reply, (int64_t)collection_count_visible(&s));
    }
}

/* A command that takes any number of names, such as HMGET, replies with an array. */
void cmd_find_elements(struct call *c)
{
    const enum element_extra extra = data_types[family_kind(c)].extra;
    struct collection s;
    struct element e;
    size_t i = 2;

    if (!open_collection(c, 1, family_kind(c), &s)) {
        return;
    }
    if (c->command->arity < 0) {
        reply_array(&c->reply, c->argc - 2);
        expect_arguments(c, &s, 1);
    }
    do {
        if (extra == EXTRA_NONE) {
            reply_integer(&c->reply, collection_find(&s, c->argv[i], NULL));
        } else if (!collection_find(&s, c->argv[i], &e)) {
            reply_null(&c->reply);
        } else if (extra == EXTRA_VALUE) {
            reply_bulk(&c->reply, e.value);
        } else {
            reply_double(&c->reply, e.score);
        }
    } while (++i < c->argc && !call_has_failed(c));
}

void cmd_remove_elements(struct call *c)
{
    struct collection s;
    int64_t removed = 0;

    if (!open_collection(c, 1, family_kind(c), &s)) {
        return;
    }
    expect_arguments(c, &s, 1);
    for (size_t i = 2; i < c->argc; i++) {
        removed += collection_remove(&s, c->argv[i]);
    }
    if (removed > 0) {
        notify_change(c, 1, &s, c->command->name);
    }
    reply_integer(&c->reply, removed);
}
