// SPDX-License-Identifier: Apache-2.0
/* DUMP and RESTORE, and AVOCADO.EXTEND, with which a client restores a large object in parts. */
#include "gateway/commands/collection/field_expiry.h"
#include "gateway/commands/json/stored.h"
#include "gateway/commands/keys/keys.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/pages/large.h"
#include "gateway/engine/pages/string_value.h"
#include "gateway/pubsub/events.h"
#include "gateway/rdb/object_items.h"
#include "gateway/rdb/reader.h"
#include "gateway/rdb/writer.h"

enum { ITEMS_PER_TURN = 8192 };

/* Lets other connections run now and then. False: the batch has failed. */
static bool goes_on(struct call *c, uint64_t *items_n)
{
    if (++*items_n % ITEMS_PER_TURN == 0) {
        (void)call_pause(c);
    }
    return !call_has_failed(c) && !c->reply.buffer.memory->failed;
}

/* ---- DUMP ---- */

struct dump {
    struct call *call;
    struct rdb_writer writer;
    uint64_t items_n;
};

bool dump_omits(struct call *c, const struct rdb_item *item)
{
    return item->what == RDB_ELEMENT &&
           field_is_due(&item->element, field_expiry_hidden_until(c, call_cell(c, 0)));
}

static bool dump_item(void *arg, const struct rdb_item *item)
{
    struct dump *d = arg;

    if (!dump_omits(d->call, item)) {
        rdb_writer_add(&d->writer, item);
    }
    return goes_on(d->call, &d->items_n) && rdb_writer_size(&d->writer) <= STEP_BYTES_MAX;
}

static bool is_large(const struct call *c, struct object *o, enum avo_kind kind)
{
    return object_bytes(o) > 2 * call_large_bytes(c) &&
           (data_types[kind].is_sequence ||
            !collection_is_small(&(struct collection){.object = o, .kind = kind}));
}

/* A string and a JSON document are dumped as one text, and all else from its object. */
static bool open_value(struct call *c, struct cell *cell, struct bytes *ret_text,
                       struct object **ret_object)
{
    if (kind_is_string(cell->kind)) {
        return string_get(c, cell, ret_text);
    }
    return cell->kind == KIND_JSON ? document_read(c, cell, ret_text)
                                   : call_object(c, cell, cell->kind, false, ret_object);
}

static void cmd_dump(struct call *c)
{
    struct cell *cell = call_cell(c, 0);
    struct buffer payload = {.memory = c->reply.buffer.memory};
    struct dump d = {.call = c};
    struct object *o = NULL;
    struct bytes string = {0};
    const enum rdb_version target = c->argc > 2 ? rdb_target_named(c->argv[2]) : RDB_ANY;
    struct collection hash = {0};

    if (c->argc > 2 && target == RDB_ANY) {
        reply_error(&c->reply, "ERR the server must be " RDB_TARGET_NAMES);
        return;
    }
    if (cell->exists && cell->kind == KIND_ALIASED) {
        call_fail(c, AVO_WRONG_KIND);
        return;
    }
    if (cell->kind == AVO_HASH && !collection_of(c, cell, AVO_HASH, &hash)) {
        return;
    }
    if (target == RDB_REDIS_7_0 && hash_next_deadline(&hash) != 0) {
        reply_error(&c->reply, "ERR Fields of this hash expire, which needs Redis 7.4 or Valkey 9");
        return;
    }
    if (!cell->exists || (hash.hidden_until_ms != 0 && collection_count_visible(&hash) == 0)) {
        reply_null(&c->reply);
        return;
    }
    if (!open_value(c, cell, &string, &o)) {
        return;
    }
    rdb_writer_init(&d.writer, payload.memory, kind_is_string(cell->kind) ? AVO_STRING : cell->kind,
                    target, hash_next_deadline(&hash) != 0);
    if (o != NULL && is_large(c, o, cell->kind)) {
        dump_large(c, o, &d.writer);
        return;
    }
    if (o == NULL) {
        rdb_writer_add(&d.writer, &(struct rdb_item){.what = RDB_ELEMENT, .element.name = string});
    } else {
        object_visit(o, cell->kind, payload.memory, dump_item, &d);
    }
    rdb_writer_finish(&d.writer, &payload);
    if (buffer_length(&payload) > STEP_BYTES_MAX) {
        call_fail(c, AVO_NO_MEMORY);
    } else {
        reply_bulk(&c->reply, buffer_bytes(&payload));
    }
    buffer_clear(&payload);
}

/* ---- payloads ---- */

struct restore {
    struct call *call;
    struct bytes payload;
    enum avo_kind kind;
    uint64_t items_n, elements_n;
    size_t string_len;
    struct object_loader loader;
};

static bool judge_item(void *arg, const struct rdb_item *item)
{
    struct restore *r = arg;

    r->kind = item->kind;
    if (item->what == RDB_ELEMENT || item->what == RDB_STREAM) {
        r->elements_n++;
        r->string_len = item->kind == AVO_STRING ? item->element.name.n : 0;
    }
    if (item->what == RDB_ELEMENT && item->kind == KIND_JSON) {
        return document_restore(r->call, nullptr, item->element.name);
    }
    return goes_on(r->call, &r->items_n);
}

static bool load_item(void *arg, const struct rdb_item *item)
{
    struct restore *r = arg;

    if (item->what == RDB_ELEMENT && item->element.deadline_ms != 0 &&
        item->element.deadline_ms <= call_cluster_date_ms(r->call)) {
        return true;
    }
    if (item->what == RDB_END && item->has_deadlines) {
        field_expiry_expect(r->call, &(struct collection){.object = r->loader.object});
    }
    if (r->kind == KIND_JSON) {
        return item->what != RDB_ELEMENT ||
               document_restore(r->call, call_cell(r->call, 0), item->element.name);
    }
    if (r->kind != AVO_STRING) {
        object_load(&r->loader, item);
        return !object_has_failed(r->loader.object) && goes_on(r->call, &r->items_n);
    }
    return item->what != RDB_ELEMENT ||
           string_set(r->call, call_cell(r->call, 0), item->element.name);
}

/* False: it has replied, or the batch has failed. */
static bool read_payload(struct restore *r, rdb_visitor *visit)
{
    /* While it is judged, a payload that swells too far fails alone; later it fails the batch. */
    struct memory own = {.allocator = r->call->reply.buffer.memory->allocator,
                         .limit = STEP_BYTES_MAX};
    struct rdb_reader reader = {
        .memory = visit == judge_item ? &own : r->loader.memory, .visit = visit, .arg = r};

    (void)rdb_read_payload(&reader, r->payload);
    rdb_reader_fini(&reader);
    if (reader.fault == RDB_NO_MEMORY) {
        call_fail(r->call, AVO_NO_MEMORY);
    } else if (reader.fault == RDB_UNSUPPORTED) {
        reply_error(&r->call->reply, "ERR Bad data format: %s", reader.why);
        call_note_limit(r->call);
    } else if (reader.fault == RDB_CUT || reader.fault == RDB_DAMAGED ||
               (reader.fault == RDB_OK && r->elements_n == 0)) {
        reply_error(&r->call->reply, "ERR Bad data format");
    }
    return reader.fault == RDB_OK && r->elements_n > 0;
}

/* Reads all of the payload, and changes nothing. False: as above. */
static bool judge(struct restore *r)
{
    if (!rdb_payload_is_intact(r->payload)) {
        reply_error(&r->call->reply, "ERR DUMP payload version or checksum are wrong");
        return false;
    }
    return read_payload(r, judge_item) && string_fits(r->call, r->string_len);
}

static bool load(struct restore *r)
{
    r->loader.memory = r->call->reply.buffer.memory;
    return (kind_is_text(r->kind) ||
            call_object(r->call, call_cell(r->call, 0), r->kind, true, &r->loader.object)) &&
           read_payload(r, load_item);
}

/* ---- RESTORE ---- */

struct options {
    bool replaces, is_date;
    bool has_idle_time, has_frequency; /* checked, and without effect */
};

static bool read_range(struct call *c, struct bytes word, int64_t max, const char *error,
                       int64_t *ret)
{
    if (!call_integer(c, word, ret)) {
        return false;
    }
    if (*ret < 0 || *ret > max) {
        reply_error(&c->reply, "ERR Invalid %s", error);
    }
    return *ret >= 0 && *ret <= max;
}

static bool read_options(struct call *c, struct options *o)
{
    bool is_good = true;
    int64_t unused;

    for (size_t i = 4; i < c->argc && is_good; i++) {
        if (word_is(c->argv[i], "replace")) {
            o->replaces = true;
        } else if (word_is(c->argv[i], "absttl")) {
            o->is_date = true;
        } else if (word_is(c->argv[i], "idletime") && i + 1 < c->argc && !o->has_frequency) {
            o->has_idle_time = true;
            is_good =
                read_range(c, c->argv[++i], INT64_MAX, "IDLETIME value, must be >= 0", &unused);
        } else if (word_is(c->argv[i], "freq") && i + 1 < c->argc && !o->has_idle_time) {
            o->has_frequency = true;
            is_good =
                read_range(c, c->argv[++i], 255, "FREQ value, must be >= 0 and <= 255", &unused);
        } else {
            call_fail_syntax(c);
            is_good = false;
        }
    }
    return is_good;
}

static void cmd_restore(struct call *c)
{
    struct restore r = {.call = c, .payload = c->argv[3]};
    struct cell *cell = call_cell(c, 0);
    const bool existed = cell->exists;
    struct options o = {0};
    int64_t ms;

    if (!read_options(c, &o)) {
        return;
    }
    if (existed && !o.replaces) {
        reply_error(&c->reply, "BUSYKEY Target key name already exists.");
        return;
    }
    if (!read_range(c, c->argv[2], INT64_MAX, "TTL value, must be >= 0", &ms) || !judge(&r)) {
        return;
    }
    if (ms > 0 && o.is_date) {
        ms = expiry_date_from_client(c, ms);
        ms = ms > 0 ? ms : 1;
    }
    cell_delete(cell);
    if (ms > 0 && o.is_date && ms <= call_date_ms(c)) {
        if (existed) {
            call_notify(c, EVENT_GENERIC, "del", c->argv[1]);
        }
    } else if (!load(&r)) {
        return;
    } else {
        if (ms > 0 && o.is_date) {
            expiry_set_date(c, cell, ms);
        } else if (ms > 0) {
            cell_expire(cell, ms);
            cell_set_date(cell, call_key_date_ms(c, cell), false);
        }
        call_notify(c, EVENT_GENERIC, "restore", c->argv[1]);
    }
    reply_ok(&c->reply);
}

/* A key that has expired or was evicted since its first part stays away. */
static void cmd_extend(struct call *c)
{
    struct restore r = {.call = c, .payload = c->argv[2]};
    const bool exists = call_cell(c, 0)->exists;

    if (!judge(&r)) {
        return;
    }
    if (kind_is_text(r.kind)) {
        call_fail(c, AVO_WRONG_KIND);
    } else if (!exists) {
        reply_integer(&c->reply, 0);
    } else if (load(&r)) {
        call_notify(c, EVENT_GENERIC, "restore", c->argv[1]);
        reply_integer(&c->reply, 1);
    }
}

enum { LOADS = COMMAND_READ | COMMAND_WRITE | COMMAND_LONG_ARGUMENTS };

static const struct command rows[] = {
    {"avocado.dump", 3, KEYS_FIRST, COMMAND_READ, CAT_KEYSPACE, cmd_dump,
     "key redis-7.0|redis-7.4|redis-8.8|valkey-9", "As DUMP, in the format of that server."},
    {"avocado.extend", 3, KEYS_FIRST, LOADS, CAT_KEYSPACE, cmd_extend, "key payload",
     "Adds the elements of a payload of DUMP to a key, if that exists."},
    {"dump", 2, KEYS_FIRST, COMMAND_READ, CAT_KEYSPACE, cmd_dump, "key",
     "Returns a value of any type in the form that RESTORE takes, here and in Redis."},
    {"restore", -4, KEYS_FIRST, LOADS, CAT_KEYSPACE | CAT_DANGEROUS, cmd_restore,
     "key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ n]",
     "Makes a key from a payload of DUMP."},
};

const struct family dump_family = {.group = "generic", FAMILY_COMMANDS(rows)};
