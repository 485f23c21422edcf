// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/snapshot.h"

#include "admin/redis/rewrite.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

struct reading {
    struct snapshot *snapshot;
    struct gateway_child *child;
    rdb_visitor *visit;
    void *arg;
};

static struct bytes read_more(void *arg)
{
    static uint8_t chunk[64 << 10];
    struct snapshot *s = ((struct reading *)arg)->snapshot;
    struct gateway_child *g = ((struct reading *)arg)->child;
    ssize_t n;

    g->meanwhile(g->arg);
    if (!outcome_is_good(g->outcome)) {
        return (struct bytes){0};
    }
    n = s->fd < 0
            ? (ssize_t)spool_read(&s->spool, g->outcome, (struct mbytes){chunk, sizeof(chunk)}).n
            : pread(s->fd, chunk, sizeof(chunk), (off_t)(s->offset + s->read_n));
    if (n < 0) {
        (void)outcome_fail(g->outcome, AVO_USAGE, "%s cannot be read: %s", s->name,
                           strerror(errno));
        return (struct bytes){0};
    }
    s->read_n += (uint64_t)n;
    return (struct bytes){chunk, (size_t)n};
}

static struct bytes read_first(struct reading *r)
{
    r->snapshot->read_n = 0;
    r->snapshot->spool.read_n = 0;
    return read_more(r);
}

static bool visit_item(void *arg, const struct rdb_item *item)
{
    const struct reading *r = arg;

    if (r->snapshot->skew_ms == 0 && r->snapshot->field_skew_ms == 0) {
        return r->visit(r->arg, item);
    }
    struct rdb_item shifted = *item;

    if (item->expires) {
        shifted.expires_ms = date_shift(item->expires_ms, r->snapshot->skew_ms);
    }
    if (item->what == RDB_ELEMENT && item->element.deadline_ms != 0) {
        shifted.element.deadline_ms =
            date_shift(item->element.deadline_ms, r->snapshot->field_skew_ms);
    }
    return r->visit(r->arg, &shifted);
}

static void explain_fault(const struct snapshot *s, const struct rdb_reader *r, struct outcome *o)
{
    if (r->fault == RDB_CUT || r->fault == RDB_DAMAGED) {
        (void)outcome_fail(o, AVO_USAGE, "%s is damaged at byte %" PRIu64 ": %s; save it again",
                           s->name, r->offset, r->why);
    } else if (r->fault != RDB_STOPPED && r->is_in_key) {
        (void)outcome_fail(o, AVO_USAGE,
                           "%s, key '%s' of database %" PRIu64
                           " can be neither kept nor skipped: %s; change or delete the key in "
                           "Redis, unless the file is damaged",
                           s->name, excerpt_of(r->item.key, 64).text, r->item.database, r->why);
    } else if (r->fault != RDB_STOPPED) {
        (void)outcome_fail(o, AVO_USAGE, "%s cannot be read at byte %" PRIu64 ": %s", s->name,
                           r->offset, r->why);
    }
}

bool snapshot_read(struct snapshot *s, struct gateway_child *g, rdb_visitor *visit, void *arg)
{
    struct reading reading = {s, g, visit, arg};
    struct rdb_reader r = {.memory = &g->outcome->memory,
                           .more = read_more,
                           .visit = visit_item,
                           .arg = &reading,
                           .has_commands = s->is_append_only,
                           .window = read_first(&reading)};

    if (s->is_append_only ? !rdb_is_file(r.window) : snapshot_begins_with_command(r.window)) {
        s->is_append_only = true;
        return outcome_is_good(g->outcome);
    }
    if (!rdb_read_file(&r)) {
        explain_fault(s, &r, g->outcome);
    }
    if ((r.traits & RDB_IS_AOF_BASE) != 0 && !r.has_commands) {
        (void)outcome_fail(g->outcome, AVO_USAGE,
                           "%s is only the base of an append-only folder, and lacks the later "
                           "writes; name that folder instead",
                           s->name);
    }
    s->is_append_only = r.has_commands;
    s->length = r.offset;
    s->traits |= r.traits;
    s->stream_database = r.stream_database;
    rdb_reader_fini(&r);
    return outcome_is_good(g->outcome);
}

void snapshot_copy_commands(struct snapshot *s, struct gateway_child *g, struct spool *to)
{
    struct reading reading = {.snapshot = s, .child = g};

    for (struct bytes part = read_first(&reading); part.n > 0; part = read_more(&reading)) {
        const uint64_t beyond = s->read_n > s->length ? s->read_n - s->length : 0;
        const size_t n = beyond < part.n ? beyond : part.n;

        spool_write(to, g->outcome, (struct bytes){part.p + part.n - n, n});
    }
}

void snapshot_discard(struct snapshot *s)
{
    spool_close(&s->spool);
    if (s->fd >= 0) {
        (void)close(s->fd);
        s->fd = -1;
    }
}
