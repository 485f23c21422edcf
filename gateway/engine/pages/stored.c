// SPDX-License-Identifier: Apache-2.0
/* An object is decoded when a step first asks for it, and encoded after the last step. */
#include "common/level.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/pages/large.h"
#include "gateway/engine/pages/pages.h"
#include "gateway/engine/pages/staging.h"
#include "gateway/engine/pages/string_value.h"
#include "gateway/engine/pages/sweep.h"
#include "gateway/objects/sequence_layout.h"
#include "gateway/objects/types.h"

/* Other clients may keep making garbage in a store that will never have room for the batch. */
enum { ATTEMPTS_FOR_ROOM = 8 };

/* It counts while its cell points to it: whatever replaces the cell's value lets go of it. */
struct cell_object {
    LIST_ENTRY(cell_object) link;
    struct cell_object *next_used;
    struct object *object;
    struct cell *cell;
    struct page_owner source;
    bool is_copy; /* It was renamed or copied, and `source` is where it came from. */
    bool is_used; /* by the command that runs */
    bool is_new;  /* That command has created it, and the cell had the following. */
    bool had_new_value;
    uint64_t bytes; /* of the object; 0 until a large read asks */
};

static const char DAMAGED[] = "ERR The stored value of this key is malformed; nothing was done. "
                              "Delete or restore the key";

static void note_failure(struct batch *b, enum object_failure failure)
{
    if (failure == OBJECT_DAMAGED) {
        batch_refuse(b, DAMAGED);
    } else if (failure == OBJECT_TOO_BIG) {
        batch_refuse(b, "ERR A collection holds fewer than 2^32 elements, and each of its pages "
                        "must fit into value_max; nothing was done. Split the collection, or raise "
                        "value_max");
    } else if (failure != OBJECT_OK) {
        batch_fail(b, AVO_NO_MEMORY);
    }
}

void call_fail_object(struct call *c, enum object_failure failure)
{
    note_failure(c->batch, failure);
}

struct batch_objects *stored_objects(struct batch *b)
{
    if (b->objects == NULL && (b->objects = memory_take(&b->memory, sizeof(*b->objects))) != NULL) {
        *b->objects = (struct batch_objects){.pins.pages.memory = &b->memory};
    }
    return b->objects;
}

/* ---- passing over large objects ---- */

static void release_all(struct batch *b)
{
    struct cell_object *h;

    LIST_FOREACH (h, &b->objects->all, link) {
        if (h->object != NULL) {
            object_release(h->object);
        }
    }
    pages_unpin(b, &b->objects->pins);
}

void stored_release_pages(struct batch *b)
{
    if (b->objects != NULL && b->objects->pins.bytes > b->engine->large_bytes / 2) {
        release_all(b);
    }
}

void call_release_pages(struct call *c)
{
    struct batch *b = c->batch;

    stored_release_pages(b);
    if (b->objects != NULL && b->objects->pins.passed > 2 * b->engine->large_bytes) {
        batch_restart_timeout(b);
    }
}

/* Writers look for a reader's lease from half of this size on (OBJ-15). */
bool stored_is_large_read(const struct call *c)
{
    const size_t least = 2 * c->batch->engine->large_bytes;
    struct cell_object *h = call_cell(c, 0)->object;

    if (h == NULL || c->batch->objects->pins.passed < least) {
        return false;
    }
    h->bytes = h->bytes == 0 ? object_bytes(h->object) : h->bytes;
    return h->bytes >= least;
}

bool call_may_rewrite(struct call *c)
{
    struct batch_objects *objects = stored_objects(c->batch);

    if (objects == NULL || objects->space == SPACE_LACKING) {
        return false;
    }
    objects->space = SPACE_SPENT;
    return true;
}

/* ---- commands ---- */

/* Without its object. NULL: out of memory. */
static struct cell_object *new_holder(struct batch *b, struct cell *cell)
{
    struct cell_object *h = stored_objects(b) == NULL ? NULL : memory_take(&b->memory, sizeof(*h));

    if (h != NULL) {
        *h = (struct cell_object){.cell = cell,
                                  .source = {b, &b->objects->pins, copy_of(cell)->lock->key}};
        LIST_INSERT_HEAD(&b->objects->all, h, link);
    }
    return h;
}

static void free_holder(struct batch *b, struct cell_object *h)
{
    h->cell->object = h->cell->object == h ? NULL : h->cell->object;
    LIST_REMOVE(h, link);
    object_free(h->object);
    memory_give(&b->memory, h, sizeof(*h));
}

static void use(struct batch *b, struct cell_object *h)
{
    if (!h->is_used) {
        h->is_used = true;
        h->next_used = b->objects->used;
        b->objects->used = h;
    }
}

static bool is_well_formed(const struct cell *cell, const struct object *o)
{
    return object_failure(o) != OBJECT_DAMAGED &&
           (!cell->exists || data_types[cell->kind].may_be_empty || object_has_failed(o) ||
            !object_is_empty(o));
}

/* False: it has replied, or the batch has failed. */
static bool open_object(struct call *c, struct cell *cell)
{
    struct batch *b = c->batch;
    const struct bytes root = cell->exists ? buffer_bytes(&cell->value) : (struct bytes){0};
    struct cell_object *h = new_holder(b, cell);
    struct page_source source;

    if (h == NULL) {
        return false;
    }
    copy_of(cell)->role.is_source |= !cell->has_new_value && cell->exists;
    source = pages_source(&h->source);
    /* Only a batch that writes can replace the root while the object lives. */
    h->object = b->reader != NULL ? object_open_borrowed(&b->memory, &source, root)
                                  : object_open(&b->memory, &source, root);
    if (h->object != NULL && is_well_formed(cell, h->object)) {
        cell->object = h;
        return true;
    }
    free_holder(b, h);
    buffer_clear(&c->reply.buffer); /* The command may have replied for other keys. */
    reply_error(&c->reply, "%s", DAMAGED);
    call_note_limit(c);
    return false;
}

bool call_object(struct call *c, struct cell *cell, enum avo_kind kind, bool creates,
                 struct object **ret)
{
    *ret = NULL;
    if (call_has_failed(c) || !call_expect_kind(c, cell, kind)) {
        return false;
    }
    if (!cell->exists && !creates) {
        return true;
    }
    if (cell->object == NULL && !open_object(c, cell)) {
        return false;
    }
    if (!cell->exists) {
        cell->object->is_new = true;
        cell->object->had_new_value = cell->has_new_value;
        cell->exists = cell->has_new_value = true;
        cell->kind = kind;
    }
    use(c->batch, cell->object);
    *ret = cell->object->object;
    return !object_has_failed(*ret);
}

/* Otherwise its bytes are all that a copy needs. A long key leaves less room for a root. */
static bool needs_holder(const struct cell *from, const struct cell *to)
{
    return from->kind != AVO_STRING &&
           (from->object != NULL || object_root_id(buffer_bytes(&from->value)) != 0 ||
            buffer_length(&from->value) > to->value_max);
}

/* A copy of the object of `from`, to which `to` does not point yet. NULL: out of memory. */
static struct cell_object *copy_holder(struct batch *b, struct cell *to, struct cell *from)
{
    struct cell_object *h = new_holder(b, to);
    struct page_source source;

    if (h == NULL) {
        return NULL;
    }
    h->source.key = from->object == NULL ? copy_of(from)->lock->key : from->object->source.key;
    source = pages_source(&h->source);
    h->object = from->object == NULL ? object_open(&b->memory, &source, buffer_bytes(&from->value))
                                     : object_clone(from->object->object, &source);
    if (h->object == NULL) {
        free_holder(b, h);
        return NULL;
    }
    h->is_copy = true;
    use(b, h);
    return h;
}

/* GW-33: WATCH must tell a stream from an equal one that its key has had before. */
static void give_identity(struct batch *b, struct object *o)
{
    struct stream s = stream_open(o, &b->memory);

    stream_renew_identity(&s, (uint32_t)prng_u64(&b->engine->prng));
}

/* The value is that of the holder, if there is one. */
static void assign(struct call *c, struct cell *to, enum avo_kind kind, struct bytes value,
                   struct cell_object *h)
{
    struct object *o;

    cell_delete(to);
    /* A long key's name takes a part of its value (KND-11), so the same string may need pages. */
    if (kind == AVO_STRING && value.n > to->value_max) {
        (void)string_set(c, to, value);
        return;
    }
    cell_set(to, h == NULL ? value : (struct bytes){0});
    to->object = h;
    to->kind = kind == KIND_ALIASED ? AVO_LONG_KEY : kind; /* The store has no such kind. */
    if (kind == AVO_STREAM && call_object(c, to, AVO_STREAM, false, &o) && o != nullptr) {
        give_identity(c->batch, o);
    }
}

void call_copy_value(struct call *c, struct cell *to, struct cell *from)
{
    struct cell_object *h = NULL;

    copy_of(from)->role.is_source = true;
    call_note_destination(c, to);
    if (!needs_holder(from, to) || (h = copy_holder(c->batch, to, from)) != NULL) {
        assign(c, to, from->kind, buffer_bytes(&from->value), h);
    }
}

void call_swap_values(struct call *c, struct cell *const pair[static 2])
{
    struct cell_object *holders[2] = {NULL, NULL};
    struct {
        struct buffer value;
        enum avo_kind kind;
        bool exists;
    } before[2];

    for (size_t i = 0; i < 2; i++) {
        if (needs_holder(pair[i], pair[1 - i]) &&
            (holders[i] = copy_holder(c->batch, pair[1 - i], pair[i])) == NULL) {
            return;
        }
    }
    for (size_t i = 0; i < 2; i++) {
        before[i].value = pair[i]->value;
        before[i].kind = pair[i]->kind;
        before[i].exists = pair[i]->exists;
        pair[i]->value = (struct buffer){.memory = before[i].value.memory};
    }
    for (size_t i = 0; i < 2; i++) {
        if (before[i].exists) {
            assign(c, pair[1 - i], before[i].kind, buffer_bytes(&before[i].value), holders[i]);
        } else {
            cell_delete(pair[1 - i]);
        }
        buffer_clear(&before[i].value);
    }
}

static void end_use(struct batch *b, struct cell_object *h)
{
    struct cell *cell = h->cell;

    if (h->is_new && cell->kind == AVO_STREAM) {
        give_identity(b, h->object);
    }
    if (data_types[cell->kind].may_be_empty || !object_is_empty(h->object)) {
        cell->has_new_value |= object_is_changed(h->object);
    } else if (h->is_new && !object_is_changed(h->object)) {
        cell->object = NULL; /* The key was never there, as WATCH has to see. */
        cell->kind = AVO_STRING;
        cell->exists = false;
        cell->has_new_value = h->had_new_value;
        cell->ttl_ms = 0;
    } else {
        cell_delete(cell);
    }
}

static void end_command(struct call *c)
{
    struct batch *b = c->batch;
    struct cell_object *h;

    while ((h = b->objects->used) != NULL) {
        b->objects->used = h->next_used;
        note_failure(b, object_failure(h->object));
        if (h->cell->object == h) {
            end_use(b, h);
        }
        h->is_used = h->is_new = false;
        if (h->cell->object != h) {
            free_holder(b, h);
        }
    }
    b->objects->pins.passed = 0;
    stored_release_pages(b);
}

/* ---- the end of an attempt ---- */

static void encode(struct batch *b, struct cell_object *h)
{
    note_failure(b, object_write(b, h->cell, h->object, h->is_copy));
    object_free(h->object);
    h->object = NULL;
    pages_unpin(b, &b->objects->pins);
}

/* OBJ-7: whether the batch removes elements, and adds nothing. It is asked before pages are put. */
static bool only_removes(const struct batch *b)
{
    bool removes = false;

    for (const struct copy *k = b->copies; k != NULL; k = k->next) {
        const struct cell_object *h = k->cell.object;

        if (k->cell.exists && (k->cell.has_new_value || k->cell.has_new_ttl) &&
            (h == NULL || h->is_copy || !k->cell.existed || object_has_grown(h->object))) {
            return false;
        }
        removes |= h != NULL && k->cell.has_new_value;
    }
    return removes;
}

static void flush(struct batch *b)
{
    struct cell_object *h;

    if (!b->writes) {
        return;
    }
    b->txn.only_removes = only_removes(b);
    release_all(b); /* From here on only the object that is being written refers to pages. */
    LIST_FOREACH (h, &b->objects->all, link) {
        if (h->cell->object == h && h->cell->has_new_value && !batch_has_failed(b)) {
            encode(b, h);
        }
    }
    if (b->memory.failed) {
        batch_fail(b, AVO_NO_MEMORY);
    }
    if (b->objects->stages != NULL) {
        staging_prepare_commit(b);
    }
}

static void retry_in_full_store(struct batch *b)
{
    if (object_write_retries_without_space(b)) {
        b->history.needs_transaction = true;
        batch_clear_failure(b);
        batch_interrupt(b);
    }
}

/* A batch that can do with less memory tries that first. */
static bool await_room(struct batch *b)
{
    if (b->attempt.has_awaited_room || batch_has_plant(b, GATEWAY_PLANT_OOM_AT_ONCE) ||
        (b->objects != NULL && b->objects->space == SPACE_SPENT) ||
        b->evaluations_n > b->history.conflicts + ATTEMPTS_FOR_ROOM) {
        return false;
    }
    b->attempt.has_awaited_room = true;
    return sweep_await(b);
}

static void conclude(struct batch *b, bool has_committed)
{
    if (status_is_full_store(b->failure.status)) {
        retry_in_full_store(b);
    }
    if (b->stream != NULL) {
        reply_stream_conclude(b);
    }
    staging_conclude(b, has_committed);
    b->objects->page_bytes_put = 0;
    b->txn.only_removes = false;
    while (!LIST_EMPTY(&b->objects->all)) {
        free_holder(b, LIST_FIRST(&b->objects->all));
    }
    b->objects->used = NULL;
    b->objects->pins.passed = 0;
    pages_conclude(b, &b->objects->pins, has_committed);
}

static void release(struct batch *b)
{
    if (b->stream != NULL) {
        reply_stream_free(b);
    }
    memory_give(&b->memory, b->objects, sizeof(*b->objects));
    b->objects = NULL;
}

static struct object *opened_object(const struct cell *cell)
{
    return cell->object->object;
}

const struct pager pager = {.command_ended = end_command,
                            .flush = flush,
                            .conclude = conclude,
                            .release = release,
                            .serve_string = string_serve,
                            .resume_stream = reply_stream_resume,
                            .opened_object = opened_object,
                            .clear_cache = pages_clear_cache,
                            .await_room = await_room};
