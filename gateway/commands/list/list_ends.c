// SPDX-License-Identifier: Apache-2.0
/* Pushes, pops and moves at the ends of lists, with and without waiting. */
#include "gateway/commands/list/handlers.h"

enum end { LEFT, RIGHT };

static bool read_end(struct call *c, struct bytes word, enum end *ret)
{
    *ret = word_is(word, "left") ? LEFT : RIGHT;
    if (*ret == RIGHT && !word_is(word, "right")) {
        call_fail_syntax(c);
        return false;
    }
    return true;
}

/* ---- pushes ---- */

static void add(struct call *c, size_t key, struct object *o, enum end end,
                const struct bytes *elements, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        tree_insert_at(o, LIST_ELEMENTS, end == LEFT ? 0 : tree_count(o, LIST_ELEMENTS),
                       elements[i]);
    }
    call_notify(c, EVENT_LIST, end == LEFT ? "lpush" : "rpush", call_key(c, key));
}

static void push(struct call *c, enum end end, bool create)
{
    struct object *o;

    if (!list_open(c, 0, create, &o)) {
        return;
    }
    if (o != NULL) {
        add(c, 0, o, end, c->argv + 2, c->argc - 2);
    }
    reply_integer(&c->reply, o == NULL ? 0 : (int64_t)tree_count(o, LIST_ELEMENTS));
}

void cmd_lpush(struct call *c)
{
    push(c, LEFT, true);
}

void cmd_rpush(struct call *c)
{
    push(c, RIGHT, true);
}

void cmd_lpushx(struct call *c)
{
    push(c, LEFT, false);
}

void cmd_rpushx(struct call *c)
{
    push(c, RIGHT, false);
}

/* ---- pops ---- */

/* Replies with the n outermost elements, and removes them. Returns the last. */
static struct bytes take(struct call *c, struct object *o, enum end end, uint64_t n)
{
    const uint64_t length = tree_count(o, LIST_ELEMENTS), first = end == LEFT ? 0 : length - n;
    struct entry e = {0};

    if (n > 1) {
        tree_prefetch(o, LIST_ELEMENTS, first, n);
    }
    for (uint64_t i = 0; i < n; i++) {
        if (!tree_at(o, LIST_ELEMENTS, end == LEFT ? i : length - 1 - i, &e)) {
            return (struct bytes){0};
        }
        reply_bulk(&c->reply, e.value);
    }
    tree_remove_range(o, LIST_ELEMENTS, first, n);
    return e.value;
}

static const char *pop_event(enum end end)
{
    return end == LEFT ? "lpop" : "rpop";
}

/* A count of zero asks for one element without an array. */
static void pop_from(struct call *c, size_t key, struct object *o, enum end end, uint64_t count)
{
    const uint64_t n = count == 0 ? 1 : at_most(tree_count(o, LIST_ELEMENTS), count);

    if (count != 0) {
        reply_array(&c->reply, n);
    }
    (void)take(c, o, end, n);
    list_notify_removal(c, key, o, pop_event(end));
}

static void pop(struct call *c, enum end end)
{
    const bool has_count = c->argc == 3;
    struct object *o;
    int64_t count = 0;

    if (c->argc > 3) {
        call_fail_arity(c);
        return;
    }
    if ((has_count &&
         !call_at_least(c, c->argv[2], 0, "value is out of range, must be positive", &count)) ||
        !list_open(c, 0, false, &o)) {
        return;
    }
    if (o == NULL) {
        (has_count ? reply_null_array : reply_null)(&c->reply);
    } else if (has_count && count == 0) {
        reply_array(&c->reply, 0);
    } else {
        pop_from(c, 0, o, end, (uint64_t)count);
    }
}

void cmd_lpop(struct call *c)
{
    pop(c, LEFT);
}

void cmd_rpop(struct call *c)
{
    pop(c, RIGHT);
}

/* Pops from the first key that has elements, and names it. `timeout_at` is 0 for LMPOP. */
static void pop_first(struct call *c, enum end end, uint64_t count, size_t timeout_at)
{
    struct wait w = {.kind = AVO_LIST};
    struct object *o;
    size_t key;

    if (timeout_at != 0 && !call_timeout_seconds(c, c->argv[timeout_at], &w.timeout_ms)) {
        return;
    }
    o = call_await(c, &w, &key);
    if (o != NULL) {
        reply_array(&c->reply, 2);
        reply_bulk(&c->reply, call_key(c, key));
        pop_from(c, key, o, end, count);
    }
}

void cmd_blpop(struct call *c)
{
    pop_first(c, LEFT, 0, c->argc - 1);
}

void cmd_brpop(struct call *c)
{
    pop_first(c, RIGHT, 0, c->argc - 1);
}

/* `at` is the place of the number of keys. */
static void pop_many(struct call *c, size_t at, size_t timeout_at)
{
    int64_t keys_n, count = 0;
    enum end end;

    if (!call_at_least(c, c->argv[at], 1, "numkeys should be greater than 0", &keys_n)) {
        return;
    }
    if ((uint64_t)keys_n >= c->argc - at - 1) {
        call_fail_syntax(c);
        return;
    }
    at += (size_t)keys_n + 1;
    if (!read_end(c, c->argv[at], &end)) {
        return;
    }
    for (at++; at < c->argc; at += 2) {
        if (count != 0 || at + 1 == c->argc || !word_is(c->argv[at], "count")) {
            call_fail_syntax(c);
            return;
        }
        if (!call_at_least(c, c->argv[at + 1], 1, "count should be greater than 0", &count)) {
            return;
        }
    }
    pop_first(c, end, count == 0 ? 1 : (uint64_t)count, timeout_at);
}

void cmd_lmpop(struct call *c)
{
    pop_many(c, 1, 0);
}

void cmd_blmpop(struct call *c)
{
    pop_many(c, 2, 1);
}

/* ---- moves ---- */

static void move(struct call *c, enum end from, enum end to, size_t timeout_at)
{
    struct wait w = {.kind = AVO_LIST, .moves = true};
    struct object *source, *target;
    struct bytes element;
    size_t key;

    if (timeout_at != 0 && !call_timeout_seconds(c, c->argv[timeout_at], &w.timeout_ms)) {
        return;
    }
    if (!call_may_block(c) && !call_cell(c, 0)->exists) {
        reply_null(&c->reply);
        return;
    }
    source = call_await(c, &w, &key);
    if (source == NULL || !list_open(c, 1, true, &target)) {
        return;
    }
    element = take(c, source, from, 1);
    add(c, 1, target, to, &element, 1);
    list_notify_removal(c, 0, source, pop_event(from));
}

static void move_as_told(struct call *c, size_t timeout_at)
{
    enum end from, to;

    if (read_end(c, c->argv[3], &from) && read_end(c, c->argv[4], &to)) {
        move(c, from, to, timeout_at);
    }
}

void cmd_lmove(struct call *c)
{
    move_as_told(c, 0);
}

void cmd_blmove(struct call *c)
{
    move_as_told(c, 5);
}

void cmd_rpoplpush(struct call *c)
{
    move(c, RIGHT, LEFT, 0);
}

void cmd_brpoplpush(struct call *c)
{
    move(c, RIGHT, LEFT, 3);
}
