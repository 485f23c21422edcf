// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/hold.h"

#include "gateway/rdb/reader.h"
#include "gateway/rdb/writer.h"

static struct deadline_name name_of(const struct held_command *c, struct bytes key)
{
    return (struct deadline_name){.database = c->database, .key = key};
}

static struct deadline_name field_name_of(const struct held_command *c, struct bytes field)
{
    return (struct deadline_name){c->database, c->argv[1], field, true};
}

/* ---- keys ---- */

static void hold_keys(struct deadlines *d, struct held_command *c, const struct command_date *date)
{
    const int64_t date_ms =
        date_shift(date->ms, date->is_duration ? c->time.latest_ms : c->time.skew_ms);
    const int64_t stored_ms = deadlines_stored_ms(d, date_ms, false);
    const bool is_multiple = word_is(c->argv[0], "msetex");
    int64_t keys_n = 1;

    if (is_multiple) {
        (void)word_to_integer(c->argv[1], &keys_n); /* rewrite_to_date has validated it. */
    }
    c->had_duration = date->is_duration;
    for (int64_t i = 0; i < keys_n; i++) {
        deadlines_set(d, name_of(c, c->argv[is_multiple ? 2 + 2 * i : 1]), date_ms, stored_ms,
                      date->is_duration ? c->time.uncertainty_ms : 0);
    }
    c->argv[date->at] = word_from_integer(stored_ms, c->rooms[0]);
}

/* ---- fields ---- */

/* The table may still have a field that has lost its deadline. The cluster knows, but answers only
 * outside a MULTI, so a transaction is split here. */
static void drop_stale_fields(struct deadlines *d, const struct held_command *c, size_t first)
{
    struct gateway_child *g = d->child;

    if (c->is_in_multi) {
        child_send(g, WORDS(word_of("EXEC")));
    }
    if (g->database != c->database) {
        child_select(g, c->database);
    }
    for (size_t at = first; at < c->argc && child_drain(g);) {
        const size_t end = c->argc - at < CHILD_SCAN_KEYS ? c->argc : at + CHILD_SCAN_KEYS;

        deadlines_drop_stale_fields(d, name_of(c, c->argv[1]), c->argv + at, end - at);
        at = end;
    }
    if (c->is_in_multi) {
        child_send(g, WORDS(word_of("MULTI")));
    }
}

/* Valkey replicates a condition together with the fields that have failed it. The cluster cannot
 * evaluate it, because it does not store the real dates. */
static void drop_failing_fields(struct deadlines *d, struct held_command *c, size_t first,
                                unsigned conditions, int64_t date_ms)
{
    size_t kept = first;

    drop_stale_fields(d, c, first);
    for (size_t i = first; i < c->argc; i++) {
        int64_t old_ms = INT64_MAX;
        const bool has_old = deadlines_find(d, field_name_of(c, c->argv[i]), &old_ms);

        if (!((conditions & IF_NONE) != 0 && has_old) &&
            !((conditions & IF_ANY) != 0 && !has_old) &&
            !((conditions & IF_LATER) != 0 && date_ms <= old_ms) &&
            !((conditions & IF_EARLIER) != 0 && date_ms >= old_ms)) {
            c->argv[kept++] = c->argv[i];
        }
    }
    c->argv[first - 1] = word_from_integer((int64_t)(kept - first), c->rooms[1]);
    c->argc = kept == first ? 0 : kept;
}

static void hold_fields(struct deadlines *d, struct held_command *c,
                        const struct command_date *date)
{
    const int64_t date_ms =
        date_shift(date->ms, date->is_duration ? c->time.latest_ms + d->child->cluster_skew_ms
                                               : c->time.field_skew_ms);
    const size_t step = word_is(c->argv[0], "hsetex") ? 2 : 1;

    /* A command is replicated only if it has changed something, so a single field has passed. */
    if (date->conditions != 0 && c->argc - date->first_field > 1) {
        drop_failing_fields(d, c, date->first_field, date->conditions, date_ms);
    }
    const int64_t stored_ms = deadlines_stored_ms(d, date_ms, true);

    for (size_t i = date->first_field; i < c->argc; i += step) {
        deadlines_set(d, field_name_of(c, c->argv[i]), date_ms, stored_ms, 0);
    }
    c->argv[date->at] = word_from_integer(stored_ms, c->rooms[0]);
}

struct restored_hash {
    struct deadlines *deadlines;
    const struct held_command *command;
    struct rdb_writer writer;
};

static bool hold_restored_field(void *arg, const struct rdb_item *item)
{
    struct restored_hash *h = arg;
    struct rdb_item held = *item;

    if (item->what != RDB_ELEMENT) {
        return true;
    }
    if (item->element.deadline_ms != 0) {
        const int64_t date_ms =
            date_shift(item->element.deadline_ms, h->command->time.field_skew_ms);

        held.element.deadline_ms = deadlines_stored_ms(h->deadlines, date_ms, true);
        deadlines_set(h->deadlines, field_name_of(h->command, item->element.name), date_ms,
                      held.element.deadline_ms, 0);
    }
    rdb_writer_add(&h->writer, &held);
    return true;
}

/* The payload of a hash has the dates of its fields. One that cannot be read is left for the
 * gateway to refuse. */
static void hold_payload(struct deadlines *d, struct held_command *c)
{
    struct restored_hash h = {.deadlines = d, .command = c};
    struct rdb_reader r = {
        .memory = &d->child->outcome->memory, .visit = hold_restored_field, .arg = &h};
    const struct bytes payload = c->argv[3];

    if (payload.n == 0 || payload.p[0] < RDB_HASH_TTL_EARLY ||
        payload.p[0] > RDB_HASH_TTL_LISTPACK || !rdb_payload_is_intact(payload)) {
        return;
    }
    rdb_writer_init(&h.writer, r.memory, AVO_HASH, RDB_VALKEY_9, true);
    const bool is_read = rdb_read_payload(&r, payload);

    rdb_reader_fini(&r);
    c->payload.memory = r.memory;
    rdb_writer_finish(&h.writer, &c->payload);
    c->argv[3] = is_read ? buffer_bytes(&c->payload) : payload;
}

/* ---- commands that remove or move deadlines ---- */

static bool parse_database(struct bytes word, uint64_t *ret)
{
    int64_t n;

    if (!word_to_integer(word, &n) || n < 0 || n >= KEY_SPACE_DATABASES) {
        return false;
    }
    *ret = (uint64_t)n;
    return true;
}

/* Redis 6 can be set to replicate a script itself, which may give its keys any deadline. */
static void abandon_keys(struct deadlines *d, const struct held_command *c)
{
    int64_t keys_n = 0;

    (void)word_to_integer(c->argv[2], &keys_n);
    for (int64_t i = 0; i < keys_n && 3 + (size_t)i < c->argc; i++) {
        deadlines_abandon(d, name_of(c, c->argv[3 + i]));
    }
}

static void note_movement(struct deadlines *d, const struct held_command *c)
{
    const struct bytes *argv = c->argv;
    const struct deadline_name from = name_of(c, argv[1]);
    struct deadline_name to = name_of(c, argv[2]);
    uint64_t a, b;

    if (IS_ONE_OF(argv[0], "rename", "renamenx", "copy")) {
        for (size_t i = 3; i + 1 < c->argc; i++) {
            if (word_is(argv[i], "db")) {
                (void)parse_database(argv[i + 1], &to.database);
            }
        }
        deadlines_copy(d, from, to, !word_is(argv[0], "copy"));
    } else if (word_is(argv[0], "move") && parse_database(argv[2], &to.database)) {
        to.key = from.key;
        deadlines_copy(d, from, to, true);
    } else if (word_is(argv[0], "swapdb") && parse_database(argv[1], &a) &&
               parse_database(argv[2], &b)) {
        deadlines_swap_databases(d, a, b);
    } else if (word_is(argv[0], "hdel")) {
        for (size_t i = 2; i < c->argc; i++) {
            deadlines_forget(d, field_name_of(c, argv[i]));
        }
    } else if (IS_ONE_OF(argv[0], "eval", "evalsha") && !rewrite_has_made_script(argv[1])) {
        abandon_keys(d, c);
    }
}

void hold_command(struct deadlines *d, struct held_command *c)
{
    struct command_date date;

    if (c->argc > 3 && word_is(c->argv[0], "restore")) {
        hold_payload(d, c);
    }
    if (!rewrite_to_date(c->argv, &c->argc, &date)) {
        if (IS_ONE_OF(c->argv[0], "del", "unlink")) {
            for (size_t i = 1; i < c->argc; i++) {
                deadlines_forget(d, name_of(c, c->argv[i]));
            }
        } else if (c->argc > 2) {
            note_movement(d, c);
        }
    } else if (date.first_field != 0) {
        hold_fields(d, c, &date);
    } else {
        hold_keys(d, c, &date);
    }
}
