// SPDX-License-Identifier: Apache-2.0
/* `avocado export --rdb`. A record of an RDB file is the payload of DUMP with a key after its first
 * byte, and without its footer. */
#include "admin/redis/export.h"

#include "admin/backup/object_tools.h"
#include "admin/backup/scratch.h"
#include "admin/objects/stored_object.h"
#include "common/arithmetic.h"
#include "common/codec.h"
#include "gateway/objects/string_layout.h"
#include "gateway/objects/types.h"
#include "gateway/rdb/crc64.h"
#include "gateway/rdb/object_items.h"
#include "gateway/resp/reply.h"
#include "gateway/resp/word.h"
#include "os/clock.h"
#include "trusted/wire/key_space.h"

#include <errno.h>

/* So many bytes of a large value are in memory at a time. */
constexpr size_t PART_BYTES = 256 << 10;

/* The system keys of FUNCTION (gateway/lua/library.h). */
static const char catalog_name[] = "functions", library_prefix[] = "library:";

static void write_bytes(struct rdb_export *e, struct bytes b)
{
    e->crc = crc64(e->crc, b);
    if (outcome_is_good(&e->outcome) && b.n > 0 && fwrite(b.p, 1, b.n, stdout) != b.n) {
        (void)outcome_fail(&e->outcome, AVO_UNAVAILABLE, "cannot write: %s", strerror(errno));
    }
}

/* Empties the buffer, but leaves it its memory. */
static void write_buffer(struct rdb_export *e, struct buffer *b)
{
    write_bytes(e, buffer_bytes(b));
    b->end = b->start;
}

/* A Redis with fewer databases refuses the number of one, so it is written only for a key. */
static void begin_key(struct rdb_export *e, const struct stored_record *r, uint8_t type)
{
    if (key_space_of(r->key) != e->database) {
        e->database = key_space_of(r->key);
        rdb_put_byte(&e->out, RDB_OP_DATABASE);
        rdb_put_length(&e->out, e->database);
    }
    if (r->expires_ms != 0) {
        rdb_put_byte(&e->out, RDB_OP_EXPIRES_MS);
        rdb_put_u64(&e->out, r->expires_ms);
    }
    rdb_put_byte(&e->out, type);
    rdb_put_string(&e->out, stored_user_view(r).key);
}

/* ---- objects ---- */

/* Writes a large string or a JSON document. */
static void write_text(struct rdb_export *e, struct stored_object *o, enum avo_kind kind)
{
    const size_t n = large_string_length(o->object);
    uint8_t part[PART_BYTES];

    begin_key(e, &o->root, kind == KIND_JSON ? RDB_MODULE : RDB_STRING);
    if (kind == KIND_JSON) {
        rdb_put_document_head(&e->out);
    }
    rdb_put_length(&e->out, n);
    write_buffer(e, &e->out);
    for (size_t at = 0; at < n; at += PART_BYTES) {
        const size_t part_n = lesser(n - at, PART_BYTES);

        large_string_read(o->object, at, (struct mbytes){part, part_n});
        stored_object_release(o);
        write_bytes(e, (struct bytes){part, part_n});
    }
    if (kind == KIND_JSON) {
        rdb_put_length(&e->out, RDB_FIELD_END);
        write_buffer(e, &e->out);
    }
}

/* The count of a collection's elements comes before them. So a first pass counts them, and a second
 * one writes them. */
struct pass {
    struct rdb_export *export;
    struct stored_object *object;
    bool is_writing;
    bool keeps_pages; /* A small collection is read whole, and then sorted by arrival. */
    struct rdb_writer writer;
    uint64_t items_n;
    struct buffer head, rest; /* The type and the count; what follows the bytes that were taken. */
};

static bool take_item(void *pass, const struct rdb_item *item)
{
    struct pass *p = pass;
    struct buffer *taken = &p->writer.elements.bytes;

    if (item->what != RDB_ELEMENT || !field_is_due(&item->element, p->export->began_ms)) {
        rdb_writer_add(&p->writer, item);
        p->items_n++;
    }
    /* The names of groups and consumers stay in use for several items. */
    if (buffer_length(taken) >= PART_BYTES &&
        (item->what == RDB_ELEMENT || item->what == RDB_ENTRY)) {
        if (p->is_writing) {
            write_bytes(p->export, buffer_bytes(taken));
        }
        taken->end = taken->start;
        if (!p->keeps_pages) {
            stored_object_release(p->object);
        }
    }
    return outcome_is_good(&p->export->outcome);
}

static void run_pass(struct pass *p, const struct collection *c, bool has_deadlines)
{
    struct memory *memory = &p->export->outcome.memory;

    p->head = p->rest = (struct buffer){.memory = memory};
    p->keeps_pages = !data_types[c->kind].is_sequence && collection_is_small(c);
    rdb_writer_init(&p->writer, memory, c->kind, p->export->target, has_deadlines);
    object_visit(c->object, c->kind, memory, take_item, p);
    rdb_writer_finish_parts(&p->writer, &p->head, &p->rest);
}

static void end_pass(struct pass *p)
{
    buffer_clear(&p->head);
    buffer_clear(&p->rest);
}

static void write_collection(struct rdb_export *e, struct stored_object *o, enum avo_kind kind)
{
    constexpr size_t VERSION_LEN = 2; /* It ends a payload, and is no part of a file's record. */
    const struct collection collection = {.object = o->object, .kind = kind, .memory = &o->memory};
    const bool has_deadlines = kind == AVO_HASH && hash_next_deadline(&collection) != 0;
    struct pass counting = {e, o, .is_writing = false}, writing = {e, o, .is_writing = true};

    if (has_deadlines && e->target == RDB_REDIS_7_0) {
        (void)outcome_fail(&e->outcome, AVO_USAGE,
                           "fields of the hash %s expire, which needs Redis 7.4 or Valkey 9; name "
                           "such a server with --rdb-for",
                           key_label_of(&o->root).text);
        return;
    }
    run_pass(&counting, &collection, has_deadlines);
    if (counting.items_n > 0 && outcome_is_good(&e->outcome)) {
        struct reader head = {.rest = buffer_bytes(&counting.head)};

        e->has_expiring_fields |= has_deadlines;
        begin_key(e, &o->root, get_u8(&head));
        buffer_append(&e->out, head.rest);
        write_buffer(e, &e->out);
        run_pass(&writing, &collection, has_deadlines);
        if (outcome_is_good(&e->outcome)) {
            write_bytes(e, (struct bytes){buffer_bytes(&writing.rest).p,
                                          buffer_length(&writing.rest) - VERSION_LEN});
        }
        end_pass(&writing);
    }
    end_pass(&counting);
}

static void write_object(struct rdb_export *e, struct stored_object *o)
{
    const enum avo_kind kind = stored_user_view(&o->root).kind;

    if (!stored_object_verify(o)) {
        if (e->spool.error == 0) {
            e->broken(e->context, &o->root);
        }
        return;
    }
    if (stored_object_read(o) == nullptr) {
        return;
    }
    if (kind == AVO_LARGE_STRING || kind == KIND_JSON) {
        write_text(e, o, kind);
    } else {
        write_collection(e, o, kind);
    }
    if (object_has_failed(o->object) && e->spool.error == 0) {
        (void)outcome_fail(&e->outcome, AVO_INTEGRITY, "%s cannot be read; see 'avocado check'",
                           key_label_of(&o->root).text);
    }
}

/* ---- the file ---- */

static bool is_going_well(struct rdb_export *e)
{
    struct explain why;
    const enum avo_status status = record_spool_status(&e->spool, &why);

    return status == AVO_OK ? outcome_is_good(&e->outcome)
                            : outcome_fail(&e->outcome, status, "%s", why.text);
}

void rdb_export_begin(struct rdb_export *e)
{
    const enum rdb_version version = e->target == RDB_ANY ? RDB_REDIS_7_0 : e->target;

    outcome_init(&e->outcome);
    e->spool.create_file = scratch_open;
    e->out.memory = &e->outcome.memory;
    e->database = KEY_SPACE_DATABASES;
    e->began_ms = (int64_t)clock_wall_ms();
    buffer_format(&e->out, version == RDB_VALKEY_9 ? "VALKEY%03d" : "REDIS%04d", (int)version);
    write_buffer(e, &e->out);
}

bool rdb_export_add(struct rdb_export *e, const struct stored_record *r)
{
    const struct stored_record view = stored_user_view(r);
    const bool is_key = key_space_of(r->key) < KEY_SPACE_DATABASES;

    e->has_indexes |= key_space_of(r->key) == KEY_SPACE_INDEXES;
    if (stored_needs_spool(r)) {
        record_spool_add(&e->spool, r);
    } else if (is_key && view.kind == AVO_STRING) {
        begin_key(e, r, RDB_STRING);
        rdb_put_string(&e->out, view.value);
    } else if (is_key) {
        struct stored_object o;

        if (stored_object_open_root(&o, &e->spool, r)) {
            write_object(e, &o);
        }
        stored_object_close(&o);
    } else if (key_space_of(r->key) == KEY_SPACE_SYSTEM &&
               word_has_prefix(view.key, word_of(library_prefix))) {
        rdb_put_byte(&e->out, RDB_OP_FUNCTION);
        rdb_put_string(&e->out, r->value);
    }
    write_buffer(e, &e->out);
    return is_going_well(e);
}

static struct bytes take_until(struct bytes *rest, uint8_t separator)
{
    const uint8_t *end = rest->n == 0 ? nullptr : memchr(rest->p, separator, rest->n);
    const struct bytes taken = {rest->p, end == nullptr ? rest->n : (size_t)(end - rest->p)};

    *rest = end == nullptr ? (struct bytes){0} : (struct bytes){end + 1, rest->n - taken.n - 1};
    return taken;
}

/* Returns false if there is no such key. The record lasts until the next request. */
static bool get_system_key(struct rdb_export *e, struct tool_client *t, struct bytes name,
                           uint8_t key[static KEY_MAX], struct stored_record *ret)
{
    const struct bytes stored = key_space_join(KEY_SPACE_SYSTEM, name, key);
    struct avo_result result;
    const enum avo_status status =
        tool_run(t, stored, (struct avo_request){.op = AVO_GET}, &result);

    if (status == AVO_OK) {
        *ret = stored_record_of(stored, &result);
    } else if (status != AVO_NOT_FOUND) {
        (void)outcome_fail(&e->outcome, status, "the libraries of FUNCTION: %s", t->why.text);
    }
    return status == AVO_OK;
}

void rdb_export_fetch_libraries(struct rdb_export *e, struct tool_client *t)
{
    struct buffer catalog = {.memory = &e->outcome.memory}, name = catalog;
    struct stored_record r;
    uint8_t key[KEY_MAX];

    if (get_system_key(e, t, word_of(catalog_name), key, &r)) {
        buffer_append(&catalog, r.value);
    }
    /* Each line of the catalog begins with the name of a library. */
    for (struct bytes rest = buffer_bytes(&catalog), line;
         is_going_well(e) && (line = take_until(&rest, '\n')).n > 0; buffer_clear(&name)) {
        buffer_append(&name, word_of(library_prefix));
        buffer_append(&name, take_until(&line, ' '));
        if (buffer_length(&name) <= KEY_MAX - KEY_SPACE_HEAD_LEN &&
            get_system_key(e, t, buffer_bytes(&name), key, &r)) {
            (void)rdb_export_add(e, &r);
        }
    }
    buffer_clear(&catalog);
}

void rdb_export_finish(struct rdb_export *e)
{
    for (uint32_t i = 0; i < e->spool.n && is_going_well(e); i++) {
        struct stored_object o;

        if (e->spool.entries[i].is_page) {
            continue;
        }
        if (stored_object_open(&o, &e->spool, i)) {
            write_object(e, &o);
        }
        stored_object_close(&o);
    }
    if (is_going_well(e)) {
        rdb_put_byte(&e->out, RDB_OP_END);
        write_buffer(e, &e->out);
        rdb_put_u64(&e->out, e->crc);
        write_buffer(e, &e->out);
    }
}

void rdb_export_close(struct rdb_export *e)
{
    record_spool_clear(&e->spool);
    buffer_clear(&e->out);
}
