// SPDX-License-Identifier: Apache-2.0
/*
 * OBJ-14: chooses how a changed object reaches the store. Usually it keeps its id, and the batch's
 * transaction puts and deletes the pages that differ. A copy, and an object whose changes are too
 * many for that, is written whole under a new id: in the transaction if it is small, else staged.
 */
#include "common/codec.h"
#include "common/level.h"
#include "gateway/engine/pages/compaction.h"
#include "gateway/engine/pages/pages.h"
#include "gateway/engine/pages/readers.h"
#include "gateway/engine/pages/staging.h"
#include "gateway/objects/builder.h"
#include "gateway/objects/copy.h"
#include "trusted/wire/page_keys.h"
#include "trusted/wire/paged_value.h"

/* In units of the engine's large_bytes, which makes 72 MiB and 98,304 pages by default. The rest of
 * a transaction is left to roots and strings. */
enum { TXN_BYTES_UNITS = 9, TXN_PAGES_UNITS = 48 };
enum { REWRITES_MAX = 8 }; /* of one batch, because each takes an attempt */
enum { RETAINED_LEASE_TIMES = 12 };

/* A write through the batch's transaction. */
struct page_writer {
    struct page_owner owner;
    struct buffer dropped; /* of struct page_name */
    uint64_t first_serial; /* No page that it puts has a lower one. */
};

static size_t page_bytes_of(const struct engine *e)
{
    return e->page_bytes == 0 ? OBJECT_PAGE_BYTES : e->page_bytes;
}

/* ---- giving up a write in place ---- */

static bool may_rewrite(const struct batch *b)
{
    return b->objects->rewrites_n < REWRITES_MAX;
}

/* Encoding has used the object up, so the steps have to run again. */
void object_write_overflow(struct batch *b)
{
    if (!batch_has_failed(b) && b->objects->written_in_place != NULL && may_rewrite(b)) {
        b->objects->written_in_place->is_rewritten = true;
        b->objects->rewrites_n++;
        batch_interrupt(b);
    }
}

/* ---- pages in the transaction ---- */

/* Deleting first takes the time to live from a page that is put. NULL: the batch has failed. */
static struct cell *overwrite(const struct page_owner *owner, const struct page_name *name)
{
    uint8_t room[KEY_MAX];
    struct cell *cell = evaluation_overwrite(owner->batch, page_key(owner->key, name, room));

    if (cell != NULL) {
        cell_delete(cell);
    }
    return cell;
}

static void put_page(void *context, const struct page_name *name, struct bytes page)
{
    const struct page_writer *w = context;
    struct batch *b = w->owner.batch;
    struct cell *cell = overwrite(&w->owner, name);

    if (cell != NULL) {
        cell_set(cell, page);
        cell->kind =
            page_owner_is_truncated(w->owner.key) ? (enum avo_kind)PAGE_KIND_GUARDED : AVO_STRING;
    }
    b->objects->page_bytes_put += page.n;
    if (b->objects->page_bytes_put > (TXN_BYTES_UNITS + 1) * b->engine->large_bytes) {
        object_write_overflow(b);
    }
}

static void drop_page(void *context, const struct page_name *name)
{
    buffer_append(&((struct page_writer *)context)->dropped,
                  (struct bytes){name->bytes, sizeof(name->bytes)});
}

/* ---- pages that readers may need (OBJ-15, OBJ-17) ---- */

/* The retained pages that one marker will name. */
struct retained {
    const struct page_owner *owner;
    uint64_t id, oldest_reader, newest_reader, bytes;
    size_t n;
    uint64_t serials[RETAINED_PAGES_MAX];
};

static uint64_t serial_of(const struct page_name *name)
{
    return owned_key_number((struct bytes){name->bytes, sizeof(name->bytes)});
}

/* NULL: the object has no reader. The read is part of the transaction, so a reader that comes
 * meanwhile is a conflict. */
static struct cell *read_lease(const struct page_owner *owner, uint64_t id)
{
    struct batch *b = owner->batch;
    struct cell *lease;
    uint8_t room[KEY_MAX];

    if (b->objects->space == SPACE_LACKING || staging_has_id(b, id)) {
        return NULL;
    }
    lease = evaluation_read_scratch(
        b, owned_key(KEY_SPACE_PAGES, owner->key, id, PAGE_SERIAL_LEASE, room), NEED_VALUE);
    return evaluation_wait(b) && lease->exists ? lease : NULL;
}

/* The marker states their size, so that replicas evict no key for them (EVI-7). */
static void mark_retained(struct retained *r)
{
    struct batch *b = r->owner->batch;
    uint8_t room[KEY_MAX], value[RETAINED_HEAD_LEN + sizeof(r->serials)];
    struct writer w = {.to = {value, sizeof(value)}};
    struct cell *marker;
    uint64_t number;

    if (r->n > 0) {
        number =
            r->bytes << MARKER_NONCE_BITS | prng_below(&b->engine->prng, 1 << MARKER_NONCE_BITS);
        marker = evaluation_overwrite(
            b, owned_key(KEY_SPACE_MARKERS, r->owner->key, r->id, number, room));
        put_u64(&w, r->oldest_reader);
        put_u64(&w, r->newest_reader);
        for (size_t i = 0; i < r->n; i++) {
            put_u64(&w, r->serials[i]);
        }
        if (marker != NULL) {
            cell_delete(marker);
            cell_set(marker, (struct bytes){value, w.len});
        }
    }
    r->n = r->bytes = 0;
}

static const struct listed_reader *reader_of(const struct batch *b, const struct readers *readers,
                                             const struct page_name *name)
{
    if (batch_has_plant(b, GATEWAY_PLANT_RETAINS_ALL)) {
        return &readers->at[0];
    }
    return readers_reaching(readers, serial_of(name));
}

/* Lets the pages expire whose oldest reader is this one. They have been read. */
static void retain_for(struct page_writer *w, struct retained *r, const struct readers *readers,
                       const struct listed_reader *reader)
{
    struct batch *b = w->owner.batch;
    const struct page_name *names = (const void *)w->dropped.p;
    uint8_t room[KEY_MAX];

    r->oldest_reader = reader->joined;
    for (size_t i = 0; i < buffer_length(&w->dropped) / sizeof(*names) && !batch_has_failed(b);
         i++) {
        struct cell *page;

        if (reader_of(b, readers, &names[i]) != reader) {
            continue;
        }
        page = &batch_find_copy(b, page_key(w->owner.key, &names[i], room))->cell;
        cell_expire(page, (int64_t)(RETAINED_LEASE_TIMES * b->engine->lease_ms));
        r->bytes += buffer_length(&page->value);
        r->serials[r->n++] = serial_of(&names[i]);
        if (r->n == RETAINED_PAGES_MAX ||
            RETAINED_HEAD_LEN + (r->n + 1) * sizeof(uint64_t) > b->user->value_max) {
            mark_retained(r);
        }
    }
    mark_retained(r);
}

/* Deletes the dropped pages that no reader can reach, and retains the others. */
static void drop_beside_readers(struct page_writer *w, uint64_t id, struct cell *lease)
{
    struct batch *b = w->owner.batch;
    const struct page_name *names = (const void *)w->dropped.p;
    struct retained retained = {.owner = &w->owner, .id = id};
    uint8_t room[KEY_MAX], value[READERS_BYTES_MAX];
    struct readers readers;

    b->objects->space = SPACE_SPENT;
    readers_decode(buffer_bytes(&lease->value), &readers);
    if (readers_note_birth(&readers, batch_has_plant(b, GATEWAY_PLANT_RETAINS_TOO_FEW)
                                         ? w->first_serial - 1000000
                                         : w->first_serial)) {
        cell_set(lease, readers_encode(&readers, value));
        lease->kind = (enum avo_kind)PAGE_KIND_GUARDED;
    }
    for (size_t i = 0; i < buffer_length(&w->dropped) / sizeof(*names) && !batch_has_failed(b);
         i++) {
        if (reader_of(b, &readers, &names[i]) == NULL) {
            (void)overwrite(&w->owner, &names[i]);
        } else {
            (void)evaluation_read_scratch(b, page_key(w->owner.key, &names[i], room), NEED_VALUE);
        }
    }
    retained.newest_reader = readers.clock;
    for (size_t i = 0; i < readers.n && evaluation_wait(b); i++) {
        retain_for(w, &retained, &readers, &readers.at[i]);
    }
}

/* The sizes are those of the object's pages before and after this write. */
static void drop_pages(struct page_writer *w, uint64_t id, uint64_t before, uint64_t after)
{
    struct batch *b = w->owner.batch;
    const struct page_name *names = (const void *)w->dropped.p;
    const size_t n = buffer_length(&w->dropped) / sizeof(*names);
    const size_t large = b->engine->large_bytes, many = large / page_bytes_of(b->engine);
    struct cell *lease = before > large ? read_lease(&w->owner, id) : NULL;
    const bool is_read = lease != NULL;
    const uint64_t dropped_bytes = before + b->objects->page_bytes_put - after;

    if (n > many && b->copies_n + n > TXN_PAGES_UNITS * many) {
        object_write_overflow(b);
    } else if (b->objects->space != SPACE_LACKING && may_rewrite(b) &&
               ((n > many && after < before / 8) || (is_read && dropped_bytes > 2 * large))) {
        b->objects->space = SPACE_SPENT;
        object_write_overflow(b);
    }
    if (is_read) {
        drop_beside_readers(w, id, lease);
    }
    for (size_t i = 0; !is_read && i < n && !batch_has_failed(b); i++) {
        (void)overwrite(&w->owner, &names[i]);
    }
}

/* ---- the object ---- */

static void set_root(struct cell *cell, struct bytes root)
{
    buffer_clear(&cell->value);
    buffer_append(&cell->value, root);
}

static void write_in_place(struct page_writer *w, struct cell *cell, struct object *o,
                           const struct object_sink *sink)
{
    struct batch *b = w->owner.batch;
    const struct bytes old = buffer_bytes(&cell->value);
    const bool is_compacting = object_is_compacting(o);
    struct bytes root;

    b->objects->written_in_place = copy_of(cell);
    if (object_encode(o, sink, &root)) {
        if (buffer_length(&w->dropped) > 0) {
            drop_pages(w, object_root_id(old), paged_root_bytes(old), paged_root_bytes(root));
        }
        if (object_root_hides(root)) {
            compaction_schedule(b->engine, b->user, cell_key(cell), is_compacting);
        }
        set_root(cell, root);
    }
    b->objects->written_in_place = NULL;
}

/* Unlike object_copy, this takes bounded memory however many pages the changes touch. */
static enum object_failure rebuild(struct batch *b, struct cell *cell, struct object *o,
                                   const struct object_sink *sink)
{
    struct object_builder *builder = object_builder_new(&b->memory, sink);
    enum object_failure failure = OBJECT_NO_MEMORY;
    struct bytes root = {0};
    struct entry e;

    for (unsigned tree = 0; builder != NULL && tree < OBJECT_TREES; tree++) {
        tree_prefetch(o, tree, 0, tree_count(o, tree));
        for (uint64_t rank = 0; !batch_has_failed(b) && tree_at(o, tree, rank, &e) &&
                                object_builder_add(builder, tree, e);
             rank++) {
            stored_release_pages(b);
        }
    }
    if (builder != NULL) {
        failure = object_builder_finish(builder, object_meta(o), &root);
        set_root(cell, root);
    }
    object_builder_free(builder);
    return object_has_failed(o) ? object_failure(o) : failure;
}

static bool fits_transaction(const struct batch *b, uint64_t bytes)
{
    return bytes <= 2 * page_bytes_of(b->engine) ||
           b->objects->page_bytes_put + bytes <= TXN_BYTES_UNITS * b->engine->large_bytes;
}

/* OBJ-19: the readers of a key wait while a transaction places its pages, but not while they are
 * staged. Staging takes more round trips, so small values are not worth it. */
static bool would_stall_readers(const struct batch *b, struct cell *cell, uint64_t bytes)
{
    enum { LARGE_SHARE = 16, PAGES_MIN = 8 };

    return copy_of(cell)->role.is_destination && bytes > b->engine->large_bytes / LARGE_SHARE &&
           bytes > PAGES_MIN * page_bytes_of(b->engine);
}

/* `is_computed`: the steps have made most of it, so that it lies in memory. */
static enum object_failure write_whole(struct batch *b, struct cell *cell, struct object *o,
                                       struct object_sink *sink, bool is_computed)
{
    const uint64_t bytes = object_live_bytes(o);
    struct stage *stage;
    struct bytes root;

    if (sink->put != NULL && (bytes > b->engine->large_bytes || !fits_transaction(b, bytes) ||
                              would_stall_readers(b, cell, bytes))) {
        stage = is_computed ? stage_open_without_holds(b, cell) : stage_open(b, cell);
        if (stage == NULL) {
            return OBJECT_OK;
        }
        *sink = stage_sink(stage);
    }
    if (sink->put != NULL && bytes > b->engine->large_bytes &&
        object_pending_bytes(o) > 4 * page_bytes_of(b->engine)) {
        return rebuild(b, cell, o, sink);
    }
    if (object_copy(o, sink, &root)) {
        set_root(cell, root);
    }
    return object_failure(o);
}

/* Whether it is clear beforehand that the changes are too many to be written in place. */
static bool has_large_changes(const struct batch *b, struct cell *cell, struct object *o)
{
    const size_t large = b->engine->large_bytes;
    uint64_t bytes;

    if (b->memory.used < large && !copy_of(cell)->role.is_destination) {
        return false;
    }
    bytes = object_pending_bytes(o);
    return !fits_transaction(b, bytes) || ((bytes > large || would_stall_readers(b, cell, bytes)) &&
                                           object_root_id(buffer_bytes(&cell->value)) == 0);
}

enum object_failure object_write(struct batch *b, struct cell *cell, struct object *o, bool is_copy)
{
    struct page_writer w = {
        {.batch = b, .key = copy_of(cell)->lock->key}, {.memory = &b->memory}, 0};
    struct object_sink sink = pages_sink(&w.owner);
    enum object_failure failure;

    if (sink.fresh_id != 0) {
        sink.put = put_page;
        sink.drop = drop_page;
        sink.context = &w;
        w.first_serial = *sink.next_serial;
    }
    if (is_copy || copy_of(cell)->is_rewritten) {
        failure = write_whole(b, cell, o, &sink, false);
    } else if (has_large_changes(b, cell, o)) {
        failure = write_whole(b, cell, o, &sink, true);
    } else {
        write_in_place(&w, cell, o, &sink);
        failure = object_failure(o);
    }
    buffer_clear(&w.dropped);
    return failure;
}

bool object_write_retries_without_space(struct batch *b)
{
    if (b->objects->space != SPACE_SPENT) {
        return false;
    }
    b->objects->space = SPACE_LACKING;
    for (struct copy *k = b->copies; k != NULL; k = k->next) {
        k->is_rewritten = false;
    }
    return true;
}
