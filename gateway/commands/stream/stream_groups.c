// SPDX-License-Identifier: Apache-2.0
/* XGROUP, and how a consumer group counts what it has read. */
#include "gateway/commands/stream/handlers.h"

enum { UNKNOWN = -1 };

/* ---- counting ---- */

/* Whether XDEL may have left a gap at this id or behind it. Trimming leaves none. */
static bool has_gap_from(struct stream *s, struct stream_id id)
{
    return stream_length(s) > 0 && stream_id_compare(s->max_deleted_id, STREAM_ID_MIN) != 0 &&
           stream_id_compare(s->max_deleted_id, id) >= 0;
}

/* How many entries were ever added up to an id. As in Redis, that is known only at the ends. */
static int64_t added_up_to(struct stream *s, struct stream_id id)
{
    const int to_last = stream_id_compare(id, s->last_id);
    int to_first;

    if (s->entries_added == 0 || to_last == 0 || (to_last < 0 && stream_length(s) == 0)) {
        return (int64_t)s->entries_added;
    }
    if (stream_id_compare(id, STREAM_ID_MIN) != 0 && stream_id_compare(id, s->max_deleted_id) < 0) {
        return UNKNOWN;
    }
    to_first = stream_id_compare(id, stream_first_id(s));
    if (to_last > 0 || to_first > 0 || has_gap_from(s, stream_first_id(s))) {
        return UNKNOWN;
    }
    return (int64_t)(s->entries_added - stream_length(s) + (to_first == 0));
}

/* Whether trimming may have removed entries that the group has not read. */
static bool is_before_first(struct stream *s, const struct stream_group *g)
{
    return stream_id_compare(g->last_id, stream_first_id(s)) < 0;
}

void stream_group_advance(struct stream *s, struct stream_group *g, struct stream_id id)
{
    if (g->entries_read != UNKNOWN && !has_gap_from(s, g->last_id) && !is_before_first(s, g)) {
        g->entries_read += g->entries_read < INT64_MAX;
    } else {
        g->entries_read = added_up_to(s, id);
    }
    g->last_id = id;
}

bool stream_group_lag(struct stream *s, const struct stream_group *g, int64_t *ret)
{
    const bool is_counted =
        s->entries_added != 0 && g->entries_read != UNKNOWN && !has_gap_from(s, g->last_id);
    const int64_t read = is_counted ? g->entries_read : added_up_to(s, g->last_id);

    if (stream_length(s) == 0 || (is_before_first(s, g) && !has_gap_from(s, stream_first_id(s)))) {
        *ret = (int64_t)stream_length(s);
        return true;
    }
    *ret = (int64_t)(s->entries_added - (uint64_t)read);
    return read != UNKNOWN;
}

/* ---- for other commands ---- */

void call_fail_no_group(struct call *c, struct bytes group)
{
    reply_error(&c->reply, "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
                WORD_QUOTE(group), WORD_QUOTE(call_key(c, 0)));
}

void call_fail_subcommand(struct call *c)
{
    reply_error(&c->reply,
                "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try %s HELP.",
                WORD_QUOTE(c->argv[1]), word_is(c->argv[0], "xinfo") ? "XINFO" : "XGROUP");
}

struct stream_consumer call_consumer(struct call *c, size_t key, struct stream *s,
                                     const struct stream_group *g, struct bytes name)
{
    struct stream_consumer k = {.name = name, .active_ms = -1};

    if (!stream_find_consumer(s, g, name, &k)) {
        stream_put_consumer(s, g, &k);
        call_notify(c, EVENT_STREAM, "xgroup-createconsumer", call_key(c, key));
    }
    k.seen_ms = call_cluster_date_ms(c);
    return k;
}

/* ---- XGROUP ---- */

/* `ret_creates` is NULL if MKSTREAM is no option. */
static bool read_options(struct call *c, bool *ret_creates, int64_t *ret_entries_read)
{
    *ret_entries_read = UNKNOWN;
    for (size_t i = 5; i < c->argc; i++) {
        if (ret_creates != NULL && word_is(c->argv[i], "mkstream")) {
            *ret_creates = true;
        } else if (i + 1 == c->argc || !word_is(c->argv[i], "entriesread")) {
            call_fail_subcommand(c);
            return false;
        } else if (!call_integer(c, c->argv[++i], ret_entries_read)) {
            return false;
        } else if (*ret_entries_read < UNKNOWN) {
            reply_error(&c->reply, "ERR value for ENTRIESREAD must be positive or -1");
            return false;
        }
    }
    return true;
}

static bool open_stream(struct call *c, bool may_be_absent, struct stream *ret)
{
    if (!call_stream(c, 0, false, ret)) {
        return false;
    }
    if (ret->object == NULL && !may_be_absent) {
        reply_error(&c->reply, "ERR The XGROUP subcommand requires the key to exist. Note that for "
                               "CREATE you may want to use the MKSTREAM option to create an empty "
                               "stream automatically.");
        return false;
    }
    return true;
}

static bool open_group(struct call *c, struct stream *ret_stream, struct stream_group *ret)
{
    if (!open_stream(c, false, ret_stream)) {
        return false;
    }
    if (!stream_find_group(ret_stream, c->argv[3], ret)) {
        call_fail_no_group(c, c->argv[3]);
        return false;
    }
    return true;
}

void cmd_xgroup_create(struct call *c)
{
    struct stream_group g = {.name = c->argv[3]};
    bool creates = false;
    struct stream s;

    if (!read_options(c, &creates, &g.entries_read) || !open_stream(c, creates, &s)) {
        return;
    }
    g.last_id = s.last_id;
    if ((!word_is(c->argv[4], "$") && !call_id(c, c->argv[4], &g.last_id)) ||
        !call_stream(c, 0, true, &s)) {
        return;
    }
    if (stream_find_group(&s, g.name, &g)) {
        reply_error(&c->reply, "BUSYGROUP Consumer Group name already exists");
        return;
    }
    stream_put_group(&s, &g);
    call_notify(c, EVENT_STREAM, "xgroup-create", call_key(c, 0));
    reply_ok(&c->reply);
}

void cmd_xgroup_setid(struct call *c)
{
    struct stream_group g;
    int64_t entries_read;
    struct stream s;

    if (!read_options(c, NULL, &entries_read) || !open_group(c, &s, &g)) {
        return;
    }
    g.last_id = s.last_id;
    g.entries_read = entries_read;
    if (word_is(c->argv[4], "$") || call_id_bound(c, c->argv[4], 0, &g.last_id)) {
        stream_put_group(&s, &g);
        call_notify(c, EVENT_STREAM, "xgroup-setid", call_key(c, 0));
        reply_ok(&c->reply);
    }
}

void cmd_xgroup_destroy(struct call *c)
{
    struct stream_group g;
    struct stream s;
    bool exists;

    if (!open_stream(c, false, &s)) {
        return;
    }
    exists = stream_find_group(&s, c->argv[3], &g);
    if (exists) {
        stream_remove_group(&s, &g);
        call_notify(c, EVENT_STREAM, "xgroup-destroy", call_key(c, 0));
    }
    reply_integer(&c->reply, exists);
}

void cmd_xgroup_createconsumer(struct call *c)
{
    struct stream_consumer k;
    struct stream_group g;
    struct stream s;
    bool is_new;

    if (!open_group(c, &s, &g)) {
        return;
    }
    is_new = !stream_find_consumer(&s, &g, c->argv[4], &k);
    if (is_new) {
        k = call_consumer(c, 0, &s, &g, c->argv[4]);
        stream_put_consumer(&s, &g, &k);
    }
    reply_integer(&c->reply, is_new);
}

void cmd_xgroup_delconsumer(struct call *c)
{
    struct stream_consumer k;
    struct stream_group g;
    uint64_t pending = 0;
    struct stream s;

    if (!open_group(c, &s, &g)) {
        return;
    }
    if (stream_find_consumer(&s, &g, c->argv[4], &k)) {
        pending = stream_remove_consumer(&s, &g, &k);
        call_notify(c, EVENT_STREAM, "xgroup-delconsumer", call_key(c, 0));
    }
    reply_integer(&c->reply, (int64_t)pending);
}
