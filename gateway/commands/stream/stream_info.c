// SPDX-License-Identifier: Apache-2.0
/* XINFO. */
#include "gateway/commands/stream/handlers.h"

enum { FULL_COUNT = 10 };

static void put_count(struct reply *r, const char *name, struct ranks ranks)
{
    reply_integer_pair(r, name, (int64_t)(ranks.end - ranks.first));
}

static void put_if_known(struct reply *r, const char *name, bool is_known, int64_t value)
{
    reply_text(r, name);
    if (is_known) {
        reply_integer(r, value);
    } else {
        reply_null(r);
    }
}

static void put_id(struct reply *r, const char *name, struct stream_id id)
{
    reply_text(r, name);
    reply_id(r, id);
}

/* Begins a map whose first pair is the name. */
static void begin_named(struct reply *r, size_t pairs, struct bytes name)
{
    reply_map(r, pairs);
    reply_text(r, "name");
    reply_bulk(r, name);
}

static void put_progress(struct reply *r, struct stream *s, const struct stream_group *g)
{
    int64_t lag;
    const bool has_lag = stream_group_lag(s, g, &lag);

    put_id(r, "last-delivered-id", g->last_id);
    put_if_known(r, "entries-read", g->entries_read >= 0, g->entries_read);
    put_if_known(r, "lag", has_lag, lag);
}

static bool open_stream(struct call *c, struct stream *ret)
{
    if (!call_stream(c, 0, false, ret)) {
        return false;
    }
    if (ret->object == NULL) {
        reply_error(&c->reply, "ERR no such key");
    }
    return ret->object != NULL;
}

void cmd_xinfo_groups(struct call *c)
{
    struct reply *r = &c->reply;
    struct stream_group g;
    struct stream s;

    if (!open_stream(c, &s)) {
        return;
    }
    reply_array(r, tree_count(s.object, STREAM_GROUPS));
    for (uint64_t i = 0; stream_group_at(&s, i, &g); i++) {
        begin_named(r, 6, g.name);
        put_count(r, "consumers", stream_ranks(&s, STREAM_CONSUMERS, g.number));
        put_count(r, "pending", stream_ranks(&s, STREAM_PENDING, g.number));
        put_progress(r, &s, &g);
    }
}

void cmd_xinfo_consumers(struct call *c)
{
    struct reply *r = &c->reply;
    struct stream_consumer k;
    struct stream_group g;
    struct ranks all;
    struct stream s;

    if (!open_stream(c, &s)) {
        return;
    }
    if (!stream_find_group(&s, c->argv[3], &g)) {
        call_fail_no_group(c, c->argv[3]);
        return;
    }
    all = stream_ranks(&s, STREAM_CONSUMERS, g.number);
    reply_array(r, all.end - all.first);
    while (all.first < all.end && stream_consumer_at(&s, all.first++, &k)) {
        begin_named(r, 4, k.name);
        put_count(r, "pending", stream_ranks(&s, STREAM_OWNED, k.number));
        reply_integer_pair(r, "idle", ms_since(call_cluster_date_ms(c), k.seen_ms));
        reply_integer_pair(r, "inactive",
                           k.active_ms < 0 ? -1 : ms_since(call_cluster_date_ms(c), k.active_ms));
    }
}

/* ---- XINFO STREAM ---- */

/* The first pending entries of a group, or of a consumer. */
static void put_pending(struct call *c, struct stream *s, const struct stream_group *g,
                        const struct stream_consumer *k, uint64_t count)
{
    const unsigned tree = k == NULL ? STREAM_PENDING : STREAM_OWNED;
    const struct ranks all = stream_ranks(s, tree, k == NULL ? g->number : k->number);
    struct elements found = elements_for(c);
    struct stream_pending p;

    while (found.n < at_most(all.end - all.first, count) &&
           stream_pending_at(s, g, tree, all.first + found.n, &p)) {
        reply_array(elements_add(&found), k == NULL ? 4 : 3);
        reply_id(&found.reply, p.id);
        if (k == NULL) {
            reply_bulk(&found.reply, p.consumer);
        }
        reply_integer(&found.reply, p.delivered_ms);
        reply_integer(&found.reply, (int64_t)p.deliveries);
    }
    put_count(&c->reply, "pel-count", all);
    reply_text(&c->reply, "pending");
    reply_elements(&c->reply, &found);
}

static void describe_group(struct call *c, struct stream *s, const struct stream_group *g,
                           uint64_t count)
{
    struct ranks all = stream_ranks(s, STREAM_CONSUMERS, g->number);
    struct reply *r = &c->reply;
    struct stream_consumer k;

    begin_named(r, 7, g->name);
    put_progress(r, s, g);
    put_pending(c, s, g, NULL, count);
    reply_text(r, "consumers");
    reply_array(r, all.end - all.first);
    while (all.first < all.end && stream_consumer_at(s, all.first++, &k)) {
        begin_named(r, 5, k.name);
        reply_integer_pair(r, "seen-time", k.seen_ms);
        reply_integer_pair(r, "active-time", k.active_ms);
        put_pending(c, s, g, &k, count);
    }
}

static void put_entry_at(struct reply *r, const char *name, struct stream *s, uint64_t rank)
{
    struct stream_entry e;

    reply_text(r, name);
    if (stream_entry_at(s, rank, &e)) {
        reply_entry(r, e);
    } else {
        reply_null(r);
    }
}

/* There is no radix tree. Its sizes are given as the blocks that approximate trimming removes. */
static void put_counters(struct call *c, struct stream *s)
{
    struct reply *r = &c->reply;
    const uint64_t block = stream_block(c);
    const int64_t blocks = (int64_t)((stream_length(s) + block - 1) / block);

    reply_integer_pair(r, "length", (int64_t)stream_length(s));
    reply_integer_pair(r, "radix-tree-keys", blocks);
    reply_integer_pair(r, "radix-tree-nodes", blocks + 1);
    put_id(r, "last-generated-id", s->last_id);
    put_id(r, "max-deleted-entry-id", s->max_deleted_id);
    reply_integer_pair(r, "entries-added", (int64_t)s->entries_added);
    put_id(r, "recorded-first-entry-id", stream_first_id(s));
}

static void describe_in_full(struct call *c, struct stream *s, uint64_t count)
{
    struct reply *r = &c->reply;
    struct stream_group g;

    reply_map(r, 9);
    put_counters(c, s);
    reply_text(r, "entries");
    reply_entries(r, s, 0, at_most(stream_length(s), count));
    reply_text(r, "groups");
    reply_array(r, tree_count(s->object, STREAM_GROUPS));
    for (uint64_t i = 0; stream_group_at(s, i, &g); i++) {
        describe_group(c, s, &g, count);
    }
}

void cmd_xinfo_stream(struct call *c)
{
    const bool has_count = c->argc == 6 && word_is(c->argv[4], "count");
    struct reply *r = &c->reply;
    int64_t count = FULL_COUNT;
    struct stream s;

    if (!open_stream(c, &s)) {
        return;
    }
    if (c->argc == 3) {
        reply_map(r, 10);
        put_counters(c, &s);
        reply_integer_pair(r, "groups", (int64_t)tree_count(s.object, STREAM_GROUPS));
        put_entry_at(r, "first-entry", &s, 0);
        put_entry_at(r, "last-entry", &s, stream_length(&s) - 1);
    } else if (!word_is(c->argv[3], "full") || (c->argc > 4 && !has_count)) {
        call_fail_subcommand(c);
    } else if (!has_count || call_integer(c, c->argv[5], &count)) {
        describe_in_full(c, &s, count < 0 ? FULL_COUNT : (uint64_t)count);
    }
}
