// SPDX-License-Identifier: Apache-2.0
/* The commands on entries that a group has delivered: acknowledging, listing and claiming. */
#include "gateway/commands/stream/handlers.h"

enum { AUTOCLAIM_COUNT = 100, AUTOCLAIM_TRIES_PER_COUNT = 10 };
#define AUTOCLAIM_COUNT_MAX (INT64_MAX / 16)

static bool open_group(struct call *c, struct stream *ret_stream, struct stream_group *ret)
{
    if (!call_stream(c, 0, false, ret_stream)) {
        return false;
    }
    if (ret_stream->object == NULL || !stream_find_group(ret_stream, c->argv[2], ret)) {
        reply_error(&c->reply, "NOGROUP No such key '%.*s' or consumer group '%.*s'",
                    WORD_QUOTE(c->argv[1]), WORD_QUOTE(c->argv[2]));
        return false;
    }
    return true;
}

void cmd_xack(struct call *c)
{
    int64_t acknowledged = 0;
    struct stream_group g;
    struct stream_id id;
    struct stream s;

    if (!call_stream(c, 0, false, &s)) {
        return;
    }
    if (s.object != NULL && stream_find_group(&s, c->argv[2], &g)) {
        if (!call_has_ids(c, 3)) {
            return;
        }
        for (size_t i = 3; i < c->argc; i++) {
            acknowledged += word_to_id(c->argv[i], 0, &id) && stream_remove_pending(&s, &g, id);
        }
    }
    reply_integer(&c->reply, acknowledged);
}

/* ---- XPENDING ---- */

static void reply_pending_id(struct reply *r, struct stream *s, const struct stream_group *g,
                             struct ranks all, uint64_t rank)
{
    struct stream_pending p;

    if (all.first < all.end && stream_pending_at(s, g, STREAM_PENDING, rank, &p)) {
        reply_id(r, p.id);
    } else {
        reply_null(r);
    }
}

static void summarize(struct call *c, struct stream *s, const struct stream_group *g)
{
    const struct ranks all = stream_ranks(s, STREAM_PENDING, g->number);
    struct elements owners = elements_for(c);
    uint8_t digits[WORD_INTEGER_MAX];
    struct stream_consumer k;

    reply_array(&c->reply, 4);
    reply_integer(&c->reply, (int64_t)(all.end - all.first));
    reply_pending_id(&c->reply, s, g, all, all.first);
    reply_pending_id(&c->reply, s, g, all, all.end - 1);
    if (all.first == all.end) {
        reply_null_array(&c->reply);
        return;
    }
    for (struct ranks r = stream_ranks(s, STREAM_CONSUMERS, g->number);
         r.first < r.end && stream_consumer_at(s, r.first, &k); r.first++) {
        const struct ranks own = stream_ranks(s, STREAM_OWNED, k.number);

        if (own.first < own.end) {
            reply_array(elements_add(&owners), 2);
            reply_bulk(&owners.reply, k.name);
            reply_bulk(&owners.reply, word_from_integer((int64_t)(own.end - own.first), digits));
        }
    }
    reply_elements(&c->reply, &owners);
}

struct filter {
    int64_t idle_ms, count;
    struct stream_id start, end;
    const struct bytes *consumer; /* or NULL */
};

static bool read_filter(struct call *c, struct filter *f)
{
    const bool has_idle = word_is(c->argv[3], "idle");
    const size_t at = has_idle ? 5 : 3;

    if (c->argc >= 6 && c->argc <= 9 && has_idle && !call_integer(c, c->argv[4], &f->idle_ms)) {
        return false;
    }
    if (c->argc < at + 3 || c->argc > 9) {
        call_fail_syntax(c);
        return false;
    }
    f->consumer = at + 3 < c->argc ? &c->argv[at + 3] : NULL;
    return call_integer(c, c->argv[at + 2], &f->count) &&
           call_id_start(c, c->argv[at], &f->start) && call_id_end(c, c->argv[at + 1], &f->end);
}

static void list_pending(struct call *c, struct stream *s, const struct stream_group *g,
                         const struct filter *f)
{
    const unsigned tree = f->consumer == NULL ? STREAM_PENDING : STREAM_OWNED;
    struct elements found = elements_for(c);
    struct stream_consumer k;
    struct stream_pending p;
    struct ranks r = {0};

    if (f->consumer == NULL) {
        r = stream_ranks_from(s, tree, g->number, f->start);
    } else if (stream_find_consumer(s, g, *f->consumer, &k)) {
        r = stream_ranks_from(s, tree, k.number, f->start);
    }
    while (r.first < r.end && (int64_t)found.n < f->count &&
           stream_pending_at(s, g, tree, r.first++, &p) && stream_id_compare(p.id, f->end) <= 0) {
        const int64_t idle_ms = ms_since(call_cluster_date_ms(c), p.delivered_ms);

        if (idle_ms >= f->idle_ms) {
            reply_array(elements_add(&found), 4);
            reply_id(&found.reply, p.id);
            reply_bulk(&found.reply, p.consumer);
            reply_integer(&found.reply, idle_ms);
            reply_integer(&found.reply, (int64_t)p.deliveries);
        }
    }
    reply_elements(&c->reply, &found);
}

void cmd_xpending(struct call *c)
{
    struct filter f = {0};
    struct stream_group g;
    struct stream s;

    if ((c->argc > 3 && !read_filter(c, &f)) || !open_group(c, &s, &g)) {
        return;
    }
    if (c->argc == 3) {
        summarize(c, &s, &g);
    } else {
        list_pending(c, &s, &g, &f);
    }
}

/* ---- claiming ---- */

struct claim {
    struct stream stream;
    struct stream_group group;
    struct stream_consumer consumer;
    int64_t idle_ms, delivered_ms;
    int64_t deliveries; /* negative: they are counted */
    bool is_forced, wants_ids;
    bool keeps_deleted; /* A pending entry is claimed although its message has been deleted. */
    struct stream_id last_id;
    struct elements claimed;
};

enum claim_result { CLAIMED, NOT_CLAIMED, ENTRY_IS_GONE };

static enum claim_result claim_entry(struct claim *k, struct stream_id id)
{
    const int64_t now_ms = k->consumer.seen_ms;
    struct stream_pending p = {.id = id, .deliveries = 1};
    const bool is_pending = stream_find_pending(&k->stream, &k->group, id, &p);
    struct stream_entry e = {};

    if (!stream_find_entry(&k->stream, id, &e) && !(k->keeps_deleted && is_pending)) {
        (void)stream_remove_pending(&k->stream, &k->group, id);
        return ENTRY_IS_GONE;
    }
    if (is_pending ? ms_since(now_ms, p.delivered_ms) < k->idle_ms : !k->is_forced) {
        return NOT_CLAIMED;
    }
    p.delivered_ms = k->delivered_ms < 0 || k->delivered_ms > now_ms ? now_ms : k->delivered_ms;
    p.deliveries = k->deliveries >= 0 ? (uint64_t)k->deliveries : p.deliveries + !k->wants_ids;
    stream_put_pending(&k->stream, &k->group, &k->consumer, &p);
    k->consumer.active_ms = now_ms;
    if (k->wants_ids) {
        reply_id(elements_add(&k->claimed), id);
    } else {
        reply_entry(elements_add(&k->claimed), e);
    }
    return CLAIMED;
}

static bool read_number(struct call *c, struct bytes word, const char *complaint, int64_t *ret)
{
    return call_at_least(c, word, INT64_MIN, complaint, ret);
}

static bool read_claim_options(struct call *c, size_t at, struct claim *k)
{
    int64_t idle_ms = 0;
    bool ok = true;

    for (; ok && at < c->argc; at++) {
        const struct bytes option = c->argv[at];
        const bool has_more = at + 1 < c->argc;

        if (word_is(option, "force")) {
            k->is_forced = true;
        } else if (word_is(option, "justid")) {
            k->wants_ids = true;
        } else if (word_is(option, "avocado.keep")) { /* for imports from Redis 6 and of XNACK */
            k->wants_ids = k->keeps_deleted = true;
        } else if (has_more && word_is(option, "idle")) {
            ok = read_number(c, c->argv[++at], "Invalid IDLE option argument for XCLAIM", &idle_ms);
            k->delivered_ms = idle_ms < 0 || idle_ms > call_cluster_date_ms(c)
                                  ? -1
                                  : call_cluster_date_ms(c) - idle_ms;
        } else if (has_more && word_is(option, "time")) {
            ok = read_number(c, c->argv[++at], "Invalid TIME option argument for XCLAIM",
                             &k->delivered_ms);
        } else if (has_more && word_is(option, "retrycount")) {
            ok = read_number(c, c->argv[++at], "Invalid RETRYCOUNT option argument for XCLAIM",
                             &k->deliveries);
        } else if (has_more && word_is(option, "lastid")) {
            ok = call_id(c, c->argv[++at], &k->last_id);
        } else {
            reply_error(&c->reply, "ERR Unrecognized XCLAIM option '%.*s'", WORD_QUOTE(option));
            ok = false;
        }
    }
    return ok;
}

void cmd_xclaim(struct call *c)
{
    struct claim k = {.delivered_ms = -1, .deliveries = -1, .claimed = elements_for(c)};
    size_t options = 5;
    struct stream_id id;

    while (options < c->argc && word_to_id(c->argv[options], 0, &id)) {
        options++;
    }
    if (!open_group(c, &k.stream, &k.group) ||
        !read_number(c, c->argv[4], "Invalid min-idle-time argument for XCLAIM", &k.idle_ms) ||
        !read_claim_options(c, options, &k)) {
        return;
    }
    if (stream_id_compare(k.last_id, k.group.last_id) > 0) {
        k.group.last_id = k.last_id;
        stream_put_group(&k.stream, &k.group);
    }
    k.consumer = call_consumer(c, 0, &k.stream, &k.group, c->argv[3]);
    for (size_t i = 5; i < options && word_to_id(c->argv[i], 0, &id); i++) {
        (void)claim_entry(&k, id);
    }
    stream_put_consumer(&k.stream, &k.group, &k.consumer);
    reply_elements(&c->reply, &k.claimed);
}

static bool read_autoclaim_options(struct call *c, struct claim *k, int64_t *ret_count)
{
    for (size_t at = 6; at < c->argc; at++) {
        if (word_is(c->argv[at], "justid")) {
            k->wants_ids = true;
        } else if (at + 1 == c->argc || !word_is(c->argv[at], "count")) {
            call_fail_syntax(c);
            return false;
        } else if (!word_to_integer(c->argv[++at], ret_count) || *ret_count < 1 ||
                   *ret_count > AUTOCLAIM_COUNT_MAX) {
            reply_error(&c->reply, "ERR COUNT must be > 0");
            return false;
        }
    }
    return true;
}

void cmd_xautoclaim(struct call *c)
{
    struct claim k = {.delivered_ms = -1, .deliveries = -1, .claimed = elements_for(c)};
    struct elements gone = elements_for(c);
    int64_t count = AUTOCLAIM_COUNT;
    struct stream_pending p;
    struct stream_id start;
    struct ranks r;
    bool has_next;

    if (!read_number(c, c->argv[4], "Invalid min-idle-time argument for XAUTOCLAIM", &k.idle_ms) ||
        !call_id_start(c, c->argv[5], &start) || !read_autoclaim_options(c, &k, &count) ||
        !open_group(c, &k.stream, &k.group)) {
        return;
    }
    k.consumer = call_consumer(c, 0, &k.stream, &k.group, c->argv[3]);
    r = stream_ranks_from(&k.stream, STREAM_PENDING, k.group.number, start);
    for (int64_t tries = count * AUTOCLAIM_TRIES_PER_COUNT;; tries--) {
        has_next =
            r.first < r.end && stream_pending_at(&k.stream, &k.group, STREAM_PENDING, r.first, &p);
        if (!has_next || tries == 0 || k.claimed.n + gone.n == (size_t)count) {
            break;
        }
        if (claim_entry(&k, p.id) == ENTRY_IS_GONE) {
            reply_id(elements_add(&gone), p.id);
            r.end--;
        } else {
            r.first++;
        }
    }
    stream_put_consumer(&k.stream, &k.group, &k.consumer);
    reply_array(&c->reply, 3);
    reply_id(&c->reply, has_next ? p.id : STREAM_ID_MIN);
    reply_elements(&c->reply, &k.claimed);
    reply_elements(&c->reply, &gone);
}
