// SPDX-License-Identifier: Apache-2.0
/* The commands that address a list's elements by index or by value. */
#include "gateway/commands/collection/destination.h"
#include "gateway/commands/list/handlers.h"

bool list_open(struct call *c, size_t key, bool create, struct object **ret)
{
    return call_object(c, call_cell(c, key), AVO_LIST, create, ret);
}

static uint64_t length_of(const struct object *o)
{
    return o == NULL ? 0 : tree_count(o, LIST_ELEMENTS);
}

void list_notify_removal(struct call *c, size_t key, const struct object *o, const char *event)
{
    call_notify(c, EVENT_LIST, event, call_key(c, key));
    if (length_of(o) == 0) {
        call_notify(c, EVENT_GENERIC, "del", call_key(c, key));
    }
}

void cmd_llen(struct call *c)
{
    struct object *o;

    if (list_open(c, 0, false, &o)) {
        reply_integer(&c->reply, (int64_t)length_of(o));
    }
}

/* ---- by index ---- */

/* A negative index counts from the right. One that lies outside gives a rank past the end. */
static uint64_t rank_of(const struct object *o, int64_t index)
{
    return (uint64_t)index + (index < 0 ? length_of(o) : 0);
}

void cmd_lindex(struct call *c)
{
    struct object *o;
    struct entry e;
    int64_t index = 0;

    if (!list_open(c, 0, false, &o) || (o != NULL && !call_integer(c, c->argv[2], &index))) {
        return;
    }
    if (o != NULL && tree_at(o, LIST_ELEMENTS, rank_of(o, index), &e)) {
        reply_bulk(&c->reply, e.value);
    } else {
        reply_null(&c->reply);
    }
}

void cmd_lset(struct call *c)
{
    struct object *o;
    int64_t index = 0;

    if (!list_open(c, 0, false, &o) || (o != NULL && !call_integer(c, c->argv[2], &index))) {
        return;
    }
    if (o == NULL) {
        reply_error(&c->reply, "ERR no such key");
    } else if (rank_of(o, index) >= length_of(o)) {
        reply_error(&c->reply, "ERR index out of range");
    } else {
        tree_replace_at(o, LIST_ELEMENTS, rank_of(o, index), c->argv[3]);
        call_notify(c, EVENT_LIST, "lset", call_key(c, 0));
        reply_ok(&c->reply);
    }
}

/* Opens the list, and clips the inclusive indexes of LRANGE and LTRIM to it. */
static bool open_range(struct call *c, struct object **ret_list, struct ranks *ret)
{
    int64_t start, stop, n;

    if (!call_integer(c, c->argv[2], &start) || !call_integer(c, c->argv[3], &stop) ||
        !list_open(c, 0, false, ret_list)) {
        return false;
    }
    n = (int64_t)length_of(*ret_list);
    start = start >= 0 ? start : start < -n ? 0 : start + n;
    stop = stop < 0 ? stop + n : stop < n ? stop : n - 1;
    *ret = start > stop ? (struct ranks){0} : (struct ranks){(uint64_t)start, (uint64_t)stop + 1};
    return true;
}

static void reply_block(struct call *c, const struct tree_walk *w)
{
    struct bytes values[TREE_WALK_BLOCK];

    for (size_t i = 0; i < w->n; i++) {
        values[i] = w->entries[i].value;
    }
    reply_bulks(&c->reply, values, w->n);
}

void cmd_lrange(struct call *c)
{
    struct tree_walk w;
    struct object *o;
    struct ranks r;

    if (!open_range(c, &o, &r)) {
        return;
    }
    reply_array(&c->reply, r.end - r.first);
    tree_walk_begin(&w, o, LIST_ELEMENTS, r.first, r.end - r.first, 0);
    while (w.left > 0 && call_stream_reply(c) && tree_walk_next(&w)) {
        reply_block(c, &w);
    }
}

void cmd_ltrim(struct call *c)
{
    struct object *o;
    struct ranks kept;

    if (!open_range(c, &o, &kept)) {
        return;
    }
    if (kept.end < length_of(o)) {
        tree_remove_range(o, LIST_ELEMENTS, kept.end, length_of(o) - kept.end);
    }
    if (kept.first > 0) {
        tree_remove_range(o, LIST_ELEMENTS, 0, kept.first);
    }
    if (o != NULL) {
        list_notify_removal(c, 0, o, "ltrim");
    }
    reply_ok(&c->reply);
}

/* ---- by value ---- */

struct search {
    struct call *call;
    struct object *list;
    struct bytes value;
    bool backwards;
    uint64_t passed, limit; /* elements, counted from where it began */
    struct tree_walk walk;
};

static bool is_match(struct bytes a, struct bytes b)
{
    return a.n == b.n && (a.n == 0 || (a.p[a.n - 1] == b.p[a.n - 1] && bytes_equal(a, b)));
}

/* The list may change between two calls, so each walks anew. */
static bool find_next(struct search *s, uint64_t *ret_rank)
{
    const uint64_t length = length_of(s->list), end = at_most(length, s->limit);
    struct tree_walk *w = &s->walk;

    tree_walk_begin(w, s->list, LIST_ELEMENTS, s->backwards ? length - end : s->passed,
                    end > s->passed ? end - s->passed : 0,
                    WALK_MAY_END_EARLY | (s->backwards ? WALK_BACKWARDS : 0));
    w->passed = s->passed;
    for (call_release_pages(s->call); tree_walk_next(w); call_release_pages(s->call)) {
        for (size_t i = 0; i < w->n; i++) {
            if (is_match(w->entries[i].value, s->value)) {
                s->passed += i + 1;
                *ret_rank = s->backwards ? length - s->passed : s->passed - 1;
                return true;
            }
        }
        s->passed += w->n;
    }
    return false;
}

static uint64_t magnitude(int64_t n)
{
    return n < 0 ? 0 - (uint64_t)n : (uint64_t)n;
}

void cmd_linsert(struct call *c)
{
    const bool is_after = word_is(c->argv[2], "after");
    struct search s = {.call = c, .value = c->argv[3]};
    uint64_t rank;

    if (!is_after && !word_is(c->argv[2], "before")) {
        call_fail_syntax(c);
        return;
    }
    if (!list_open(c, 0, false, &s.list)) {
        return;
    }
    if (!find_next(&s, &rank)) {
        reply_integer(&c->reply, s.list == NULL ? 0 : -1);
        return;
    }
    tree_insert_at(s.list, LIST_ELEMENTS, rank + is_after, c->argv[4]);
    call_notify(c, EVENT_LIST, "linsert", call_key(c, 0));
    reply_integer(&c->reply, (int64_t)length_of(s.list));
}

/* Removes up to `most` further matches by writing the other elements as a new list, and returns
 * how many there were. */
static uint64_t rewrite_without_matches(struct search *s, uint64_t most)
{
    struct ranks matches = {UINT64_MAX, 0};
    uint64_t rank, n = 0;
    struct destination d;
    struct entry e;

    for (; n < most && find_next(s, &rank); n++) {
        matches.first = rank < matches.first ? rank : matches.first;
        matches.end = rank >= matches.end ? rank + 1 : matches.end;
    }
    destination_init(&d, s->call, call_cell(s->call, 0), AVO_LIST, BULK_UNORDERED);
    for (rank = 0; tree_at(s->list, LIST_ELEMENTS, rank, &e); rank++) {
        if ((rank < matches.first || rank >= matches.end || !bytes_equal(e.value, s->value)) &&
            !destination_add(&d, &(struct element){.name = e.value})) {
            break;
        }
        call_release_pages(s->call);
    }
    s->list = destination_keep(&d);
    return n;
}

void cmd_lrem(struct call *c)
{
    struct search s = {.call = c, .value = c->argv[3]};
    /* Each removal in place takes some memory until the batch writes. */
    const uint64_t in_place_max = call_large_bytes(c) / 32;
    uint64_t rank, removed = 0;
    int64_t count;

    if (!call_integer(c, c->argv[2], &count) || !list_open(c, 0, false, &s.list)) {
        return;
    }
    s.backwards = count < 0;
    while ((count == 0 || removed < magnitude(count)) && find_next(&s, &rank)) {
        tree_remove_range(s.list, LIST_ELEMENTS, rank, 1);
        s.passed--;
        if (++removed == in_place_max && call_may_rewrite(c)) {
            removed += rewrite_without_matches(&s, at_most(UINT64_MAX, magnitude(count)) - removed);
            break;
        }
    }
    if (removed > 0) {
        list_notify_removal(c, 0, s.list, "lrem");
    }
    reply_integer(&c->reply, (int64_t)removed);
}

struct position_options {
    int64_t rank, count, limit;
};

static bool read_match_rank(struct call *c, struct bytes word, int64_t *ret)
{
    if (!call_integer(c, word, ret)) {
        return false;
    }
    if (*ret == INT64_MIN) {
        reply_error(&c->reply, "ERR value is out of range, value must between %lld and %lld",
                    -(long long)INT64_MAX, (long long)INT64_MAX);
    } else if (*ret == 0) {
        reply_error(&c->reply, "ERR RANK can't be zero: use 1 to start from the first match, 2 "
                               "from the second ... or use negative to start from the end of the "
                               "list");
    }
    return *ret != INT64_MIN && *ret != 0;
}

static bool read_position_options(struct call *c, struct position_options *ret)
{
    bool ok = true;

    for (size_t i = 3; ok && i < c->argc; i += 2) {
        const struct bytes option = i + 1 < c->argc ? c->argv[i] : word_of("");

        if (word_is(option, "rank")) {
            ok = read_match_rank(c, c->argv[i + 1], &ret->rank);
        } else if (word_is(option, "count")) {
            ok = call_at_least(c, c->argv[i + 1], 0, "COUNT can't be negative", &ret->count);
        } else if (word_is(option, "maxlen")) {
            ok = call_at_least(c, c->argv[i + 1], 0, "MAXLEN can't be negative", &ret->limit);
        } else {
            call_fail_syntax(c);
            ok = false;
        }
    }
    return ok;
}

void cmd_lpos(struct call *c)
{
    struct position_options options = {.rank = 1, .count = -1};
    struct elements found = elements_for(c);
    struct search s = {.call = c, .value = c->argv[2]};
    uint64_t rank, matches = 0;

    if (!read_position_options(c, &options) || !list_open(c, 0, false, &s.list)) {
        return;
    }
    s.backwards = options.rank < 0;
    s.limit = (uint64_t)options.limit;
    while ((options.count == 0 || found.n < magnitude(options.count)) && find_next(&s, &rank)) {
        if (++matches >= magnitude(options.rank)) {
            reply_integer(elements_add(&found), (int64_t)rank);
        }
    }
    if (options.count >= 0) {
        reply_elements(&c->reply, &found);
    } else if (found.n == 0) {
        reply_null(&c->reply);
    } else {
        buffer_move(&c->reply.buffer, &found.reply.buffer);
    }
}
