// SPDX-License-Identifier: Apache-2.0
/*
 * RDB files and payloads. The reader finds the same items whether bytes come whole or in pieces,
 * what the writer makes of a key reads back as the same items, and an object takes them.
 */
#include "common/check.h"
#include "gateway/objects/storage.h"
#include "gateway/rdb/crc64.h"
#include "gateway/rdb/object_items.h"
#include "gateway/rdb/reader.h"
#include "gateway/rdb/writer.h"

#include <stdlib.h>

enum { MEMORY_MAX = 64 << 20, ITEMS_MAX = 4000, PIECE = 7 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct pass {
    struct memory *memory;
    struct bytes rest;
    size_t piece;
    bool rewrites;
    uint64_t items_n, digest, key_digest;
    struct rdb_writer writer;
    struct object_loader loader; /* has an object from KEY to END, if it rewrites */
};

static struct bytes more(void *arg)
{
    struct pass *p = arg;
    const struct bytes piece = {p->rest.p, p->rest.n < p->piece ? p->rest.n : p->piece};

    CHECK(bytes_slice(p->rest, piece.n, p->rest.n - piece.n, &p->rest));
    return piece;
}

#define MIX(digest, field) crc64(digest, (struct bytes){(const uint8_t *)&(field), sizeof(field)})

static uint64_t mix_item(uint64_t d, const struct rdb_item *i)
{
    d = MIX(MIX(d, i->what), i->kind);
    if (i->what == RDB_ELEMENT) {
        d = MIX(crc64(crc64(d, i->element.name), i->element.value), i->element.score);
    } else if (i->what == RDB_ENTRY) {
        for (size_t k = 0; k < i->words_n; k++) {
            d = MIX(crc64(d, i->words[k]), i->id);
        }
    } else if (i->what == RDB_STREAM) {
        d = MIX(MIX(MIX(d, i->last_id), i->max_deleted_id), i->entries_added);
    } else if (i->what == RDB_GROUP) {
        d = MIX(MIX(crc64(d, i->group.name), i->group.last_id), i->group.entries_read);
    } else if (i->what == RDB_CONSUMER) {
        d = MIX(MIX(crc64(d, i->consumer.name), i->consumer.seen_ms), i->consumer.active_ms);
    } else if (i->what == RDB_PENDING) {
        d = MIX(MIX(MIX(d, i->pending.id), i->pending.delivered_ms), i->pending.deliveries);
    } else if (i->what == RDB_INDEX) {
        d = crc64(crc64(crc64(crc64(d, i->key), i->index.words), i->index.aliases),
                  i->index.unsupported);
    }
    return d;
}

static rdb_visitor visit;

static void end_key(struct pass *p, const struct rdb_item *end)
{
    struct buffer payload = {.memory = p->memory};
    struct pass again = {.memory = p->memory}, listed = again;
    struct rdb_reader r = {.memory = p->memory, .visit = visit, .arg = &again};

    rdb_writer_finish(&p->writer, &payload);
    if (end != NULL && !p->memory->failed) {
        CHECK(rdb_payload_is_intact(buffer_bytes(&payload)));
        CHECK((rdb_read_payload(&r, buffer_bytes(&payload)) && again.key_digest == p->key_digest) ||
              p->memory->failed);
    }
    if (end != NULL && !kind_is_text(end->kind)) {
        object_visit(p->loader.object, end->kind, p->memory, visit, &listed);
        CHECK(listed.items_n <= p->items_n);
    }
    rdb_reader_fini(&r);
    buffer_clear(&payload);
    object_free(p->loader.object);
    p->loader.object = NULL;
}

static bool visit(void *arg, const struct rdb_item *item)
{
    struct pass *p = arg;

    p->digest = mix_item(p->digest, item);
    p->key_digest = mix_item(item->what == RDB_KEY ? 0 : p->key_digest, item);
    if (p->rewrites && item->what == RDB_KEY) {
        rdb_writer_init(&p->writer, p->memory, item->kind, RDB_VALKEY_9, item->has_deadlines);
        p->loader = (struct object_loader){
            .object = object_open(p->memory, NULL, (struct bytes){0}), .memory = p->memory};
    }
    if (p->loader.object != NULL && item->what == RDB_END) {
        end_key(p, item);
    } else if (p->loader.object != NULL) {
        rdb_writer_add(&p->writer, item);
        if (!kind_is_text(item->kind)) {
            object_load(&p->loader, item);
        }
    }
    return ++p->items_n <= ITEMS_MAX;
}

/* With piece 0 it is a payload, whose footer is not checked. 0: memory has run out. */
static uint64_t read_input(struct bytes input, size_t piece, bool rewrites)
{
    struct allocator allocator = {malloc, free, .limit = MEMORY_MAX};
    struct memory memory = {&allocator, .limit = MEMORY_MAX};
    struct pass p = {.memory = &memory, .rest = input, .piece = piece, .rewrites = rewrites};
    struct rdb_reader r = {
        .memory = &memory, .more = piece > 0 ? more : NULL, .visit = visit, .arg = &p};

    (void)(piece > 0 ? rdb_read_file(&r) : rdb_read_payload(&r, input));
    CHECK(r.offset <= input.n && (r.fault == RDB_OK || r.why != NULL));
    if (p.loader.object != NULL) {
        end_key(&p, NULL);
    }
    rdb_reader_fini(&r);
    CHECK(allocator.used == 0);
    return memory.failed ? 0 : MIX(MIX(p.digest, r.fault), r.offset);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = {data, size};

    if (rdb_is_file(input)) {
        const uint64_t whole = read_input(input, SIZE_MAX, true);

        CHECK(whole == 0 || whole == read_input(input, PIECE, false));
    } else if (size >= RDB_FOOTER_LEN) {
        (void)rdb_payload_is_intact(input);
        (void)read_input(input, 0, true);
    }
    return 0;
}
