// SPDX-License-Identifier: Apache-2.0
/* XREAD and XREADGROUP. */
#include "gateway/commands/stream/handlers.h"
#include "gateway/objects/storage.h"

struct reading {
    struct call *call;
    struct wait wait;
    bool is_group, has_group, blocks, skips_pending;
    struct bytes consumer;
    uint64_t count;
    const struct bytes *ids; /* one for each key */
    struct elements found;   /* one for each stream that has something */
};

/* ---- arguments ---- */

static bool is_for_groups(struct reading *r, const char *option)
{
    if (!r->is_group) {
        reply_error(&r->call->reply,
                    "ERR The %s option is only supported by XREADGROUP. You called XREAD instead.",
                    option);
    }
    return r->is_group;
}

/* Leaves *at on the option's last word. */
static bool read_option(struct reading *r, size_t *at)
{
    struct call *c = r->call;
    const struct bytes option = c->argv[*at];
    const size_t more = c->argc - *at - 1;
    int64_t count;

    if (more >= 1 && word_is(option, "block")) {
        r->blocks = true;
        return call_timeout_ms(c, c->argv[++*at], &r->wait.timeout_ms);
    }
    if (more >= 1 && word_is(option, "count")) {
        if (!call_integer(c, c->argv[++*at], &count)) {
            return false;
        }
        r->count = count < 0 ? 0 : (uint64_t)count;
        return true;
    }
    if (more >= 2 && word_is(option, "group")) {
        r->has_group = true;
        r->wait.group = c->argv[++*at];
        r->consumer = c->argv[++*at];
        return is_for_groups(r, "GROUP");
    }
    if (word_is(option, "noack")) {
        r->skips_pending = true;
        return is_for_groups(r, "NOACK");
    }
    call_fail_syntax(c);
    return false;
}

static bool read_options(struct reading *r)
{
    struct call *c = r->call;
    size_t at = 1;

    for (; at < c->argc && !(at + 1 < c->argc && word_is(c->argv[at], "streams")); at++) {
        if (!read_option(r, &at)) {
            return false;
        }
    }
    if (at < c->argc && (c->argc - at) % 2 == 0) {
        reply_error(&c->reply,
                    "ERR Unbalanced '%s' list of streams: for each stream key an ID or '%c' must "
                    "be specified.",
                    c->command->name, r->is_group ? '>' : '$');
    } else if (at < c->argc && r->is_group && !r->has_group) {
        reply_error(&c->reply, "ERR Missing GROUP option for XREADGROUP");
    } else if (c->keys.n == 0 || c->keys.first != at + 1) {
        call_fail_syntax(c);
    } else {
        r->ids = c->argv + c->keys.first + c->keys.n;
        return true;
    }
    return false;
}

/* An XREAD that waits stays blocked while its key holds something else. */
static bool open_key(struct reading *r, size_t key, struct stream *ret)
{
    if (!r->is_group && call_has_waited(r->call) && call_cell(r->call, key)->kind != AVO_STREAM) {
        *ret = (struct stream){0};
        return true;
    }
    return call_stream(r->call, key, false, ret);
}

/* All keys are checked before the first is read, because a group's read changes it. */
static bool check_key(struct reading *r, size_t key)
{
    const bool is_last = word_is(r->ids[key], "$") || word_is(r->ids[key], "+");
    const bool is_new = word_is(r->ids[key], ">");
    struct call *c = r->call;
    struct stream_group g;
    struct stream_id id;
    struct stream s;

    if (!open_key(r, key, &s)) {
        return false;
    }
    if (r->is_group && (s.object == NULL || !stream_find_group(&s, r->wait.group, &g))) {
        reply_error(&c->reply,
                    "NOGROUP No such key '%.*s' or consumer group '%.*s' in XREADGROUP with GROUP "
                    "option",
                    WORD_QUOTE(call_key(c, key)), WORD_QUOTE(r->wait.group));
    } else if (r->is_group && is_last) {
        reply_error(&c->reply,
                    "ERR The %c ID is meaningless in the context of XREADGROUP: you want to read "
                    "the history of this consumer by specifying a proper ID, or use the > ID to "
                    "get new messages. The %c ID would just return an empty result set.",
                    r->ids[key].p[0], r->ids[key].p[0]);
    } else if (!r->is_group && is_new) {
        reply_error(&c->reply, "ERR The > ID can be specified only when calling XREADGROUP using "
                               "the GROUP <group> <consumer> option.");
    } else {
        return is_last || is_new || call_id(c, r->ids[key], &id);
    }
    return false;
}

/* ---- reading ---- */

/* Begins the part of the reply for a key. An array of entries has to follow. */
static struct reply *answer_for(struct reading *r, size_t key)
{
    struct reply *to = elements_add(&r->found);

    if (!to->resp3) {
        reply_array(to, 2);
    }
    reply_bulk(to, call_key(r->call, key));
    return to;
}

static void read_plain(struct reading *r, size_t key, struct stream *s)
{
    struct stream_id after;
    uint64_t first;

    if (!word_to_id(r->ids[key], 0, &after)) {
        const uint64_t *memo = call_has_waited(r->call) ? call_wait_memo(r->call, key) : NULL;

        after = memo == NULL ? s->last_id : (struct stream_id){memo[0], memo[1]};
    }
    first = stream_entries_up_to(s, after);
    if (first > 0 && word_is(r->ids[key], "+") && !call_has_waited(r->call)) {
        first--;
    }
    if (first < stream_length(s)) {
        reply_entries(answer_for(r, key), s, first, at_most(stream_length(s) - first, r->count));
    }
}

/* The consumer's pending entries once more. */
static void read_history(struct reading *r, struct reply *to, struct stream *s,
                         const struct stream_group *g, const struct stream_consumer *k,
                         struct stream_id from)
{
    const struct ranks own = stream_ranks_from(s, STREAM_OWNED, k->number, from);
    const uint64_t n = at_most(own.end - own.first, r->count);
    struct stream_pending p;
    struct stream_entry e;

    reply_array(to, n);
    for (uint64_t i = 0; i < n && !object_has_failed(s->object); i++) {
        if (!stream_pending_at(s, g, STREAM_OWNED, own.first + i, &p)) {
            reply_null_array(to); /* The index is damaged. */
        } else if (stream_find_entry(s, p.id, &e)) {
            reply_entry(to, e);
            p.delivered_ms = k->seen_ms;
            p.deliveries++;
            stream_put_pending(s, g, k, &p);
        } else {
            reply_array(to, 2);
            reply_id(to, p.id);
            reply_null_array(to);
        }
    }
}

static void deliver(struct reading *r, struct reply *to, struct stream *s, struct stream_group *g,
                    struct stream_consumer *k, uint64_t first)
{
    const uint64_t n = at_most(stream_length(s) - first, r->count);
    struct stream_entry e;

    reply_entries(to, s, first, n);
    for (uint64_t i = 0; i < n && stream_entry_at(s, first + i, &e); i++) {
        stream_group_advance(s, g, e.id);
        if (!r->skips_pending) {
            stream_put_pending(s, g, k, &(struct stream_pending){e.id, k->seen_ms, 1, {0}});
            k->active_ms = k->seen_ms;
        }
    }
    stream_put_group(s, g);
}

/* OBJ-7: workers must go on in a full store, or nothing would drain it. Those that acknowledge
 * nothing must not use up the reserve for deletes. */
static bool may_use_reserve(const struct stream *s)
{
    enum { RECORDS_MAX = 4096 };

    return tree_count(s->object, STREAM_PENDING) + tree_count(s->object, STREAM_CONSUMERS) <=
           RECORDS_MAX;
}

static void read_for_group(struct reading *r, size_t key, struct stream *s)
{
    struct stream_id from;
    const bool is_history = word_to_id(r->ids[key], 0, &from) && stream_id_next(&from);
    const bool had_grown = object_has_grown(s->object);
    struct stream_consumer k;
    struct stream_group g;
    bool has_new;
    uint64_t first;

    if (!stream_find_group(s, r->wait.group, &g)) {
        return;
    }
    first = is_history ? stream_length(s) : stream_entries_up_to(s, g.last_id);
    has_new = first < stream_length(s) && (!r->blocks || call_has_turn(r->call, &r->wait, key));
    /* BLK-5: if it stored the time seen, waiters at two gateways would wake each other for ever. */
    if (!has_new && call_has_waited(r->call)) {
        return;
    }
    call_cell(r->call, key)->was_drained = false; /* FWD-1: this gateway drains it itself. */
    k = call_consumer(r->call, key, s, &g, r->consumer);
    if (is_history) {
        read_history(r, answer_for(r, key), s, &g, &k, from);
    } else if (has_new) {
        deliver(r, answer_for(r, key), s, &g, &k, first);
    }
    stream_put_consumer(s, &g, &k);
    if (!had_grown && may_use_reserve(s)) {
        object_ignore_growth(s->object);
    }
}

/* "$" keeps meaning the id that was the last when the command began to wait. */
static void remember_last_ids(struct reading *r)
{
    struct stream s;
    uint64_t *memo;

    for (size_t key = 0; key < r->call->keys.n && !call_has_waited(r->call); key++) {
        memo = call_wait_memo(r->call, key);
        if (memo != NULL && open_key(r, key, &s)) {
            memo[0] = s.last_id.ms;
            memo[1] = s.last_id.seq;
        }
    }
}

static void read_streams(struct call *c, bool is_group)
{
    struct reading r = {.call = c,
                        .wait = {.kind = AVO_STREAM, .is_shared = !is_group},
                        .is_group = is_group,
                        .found = elements_for(c)};
    struct stream s;

    if (!read_options(&r)) {
        return;
    }
    for (size_t key = 0; key < c->keys.n; key++) {
        if (!check_key(&r, key)) {
            return;
        }
    }
    for (size_t key = 0; key < c->keys.n && open_key(&r, key, &s); key++) {
        if (s.object != NULL) {
            (is_group ? read_for_group : read_plain)(&r, key, &s);
        }
    }
    if (r.found.n > 0) {
        (c->reply.resp3 ? reply_map : reply_array)(&c->reply, r.found.n);
        buffer_move(&c->reply.buffer, &r.found.reply.buffer);
    } else if (r.blocks && call_may_block(c)) {
        call_block(c, &r.wait);
        remember_last_ids(&r);
    } else {
        reply_null_array(&c->reply);
    }
}

void cmd_xread(struct call *c)
{
    read_streams(c, false);
}

void cmd_xreadgroup(struct call *c)
{
    read_streams(c, true);
}
