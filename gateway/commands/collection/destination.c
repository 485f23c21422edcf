// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/collection/destination.h"

#include "gateway/commands/collection/support.h"
#include "gateway/objects/sequence_layout.h"
#include "gateway/pubsub/events.h"

/* About what an element takes in the working copy of an object, beyond its pending record. */
enum { ELEMENT_OVERHEAD = 48 };

/* The name follows. */
struct pending_head {
    double score;
    size_t name_len;
};

void destination_init(struct destination *d, struct call *c, struct cell *cell, enum avo_kind kind,
                      enum bulk_order order)
{
    *d = (struct destination){.call = c,
                              .cell = cell,
                              .kind = kind,
                              .order = order,
                              .pending.memory = batch_memory(c->batch)};
    call_note_destination(c, cell);
}

static bool next_pending(struct bytes *rest, struct element *ret)
{
    struct pending_head head;

    if (rest->n == 0) {
        return false;
    }
    memcpy(&head, rest->p, sizeof(head));
    *ret = (struct element){.name = {rest->p + sizeof(head), head.name_len}, .score = head.score};
    *rest = (struct bytes){ret->name.p + head.name_len, rest->n - sizeof(head) - head.name_len};
    return true;
}

/* If neither the batch nor the builder knows the cause, a run was damaged in the store. */
static void fail_load(struct destination *d)
{
    struct bytes unused;

    if (!call_has_failed(d->call)) {
        call_fail_object(d->call, object_builder_finish(d->builder, (struct bytes){0}, &unused));
        call_fail_object(d->call, OBJECT_DAMAGED);
    }
}

static void begin_staging(struct destination *d)
{
    struct batch *b = d->call->batch;
    struct stage *stage = stage_open(b, d->cell);
    struct bytes rest = buffer_bytes(&d->pending);
    struct object_sink sink;
    struct element e;

    if (stage == NULL) {
        return;
    }
    sink = stage_sink(stage);
    d->builder = object_builder_new(batch_memory(b), &sink);
    d->staged_spill = (struct staged_spill){.batch = b, .cell = d->cell};
    d->spill = staged_spill(&d->staged_spill);
    bulk_load_init(&d->load, batch_memory(b), d->builder, &d->spill, d->kind, d->order);
    while (!call_has_failed(d->call) && next_pending(&rest, &e)) {
        if (!bulk_load_add(&d->load, &e)) {
            fail_load(d);
        }
    }
    buffer_clear(&d->pending);
}

static void add_pending(struct destination *d, const struct element *e)
{
    const struct pending_head head = {e->score, e->name.n};
    struct call *c = d->call;

    buffer_append(&d->pending, (struct bytes){(const uint8_t *)&head, sizeof(head)});
    buffer_append(&d->pending, e->name);
    if (buffer_length(&d->pending) + d->n * ELEMENT_OVERHEAD > call_large_bytes(c)) {
        begin_staging(d);
    }
}

bool destination_add(struct destination *d, const struct element *e)
{
    if (call_has_failed(d->call)) {
        return false;
    }
    d->n++;
    if (d->builder == NULL) {
        add_pending(d, e);
    } else if (!bulk_load_add(&d->load, &(struct element){.name = e->name, .score = e->score})) {
        fail_load(d);
    }
    return !call_has_failed(d->call);
}

/* Later commands of the step read the pages from the store, so they must have arrived there. */
static struct object *assign_staged(struct destination *d)
{
    struct bytes root = {0};
    struct object *o = NULL;

    if (!bulk_load_finish(&d->load)) {
        fail_load(d);
        return NULL;
    }
    call_fail_object(d->call, object_builder_finish(d->builder, (struct bytes){0}, &root));
    if (evaluation_wait(d->call->batch)) {
        cell_set(d->cell, root);
        d->cell->kind = d->kind;
        (void)call_object(d->call, d->cell, d->kind, false, &o);
    }
    return o;
}

static struct object *assign_pending(struct destination *d)
{
    struct collection s = {.kind = d->kind, .memory = d->pending.memory};
    struct bytes rest = buffer_bytes(&d->pending);
    struct element e;

    cell_set(d->cell, (struct bytes){0});
    d->cell->exists = false; /* Unlike cell_delete, this keeps the time to live. */
    if (!call_object(d->call, d->cell, d->kind, true, &s.object)) {
        return NULL;
    }
    while (next_pending(&rest, &e)) {
        (void)data_types[d->kind].add(&s, &e);
    }
    return s.object;
}

static struct object *finish(struct destination *d)
{
    struct object *o = NULL;

    if (d->n > 0 && !call_has_failed(d->call)) {
        o = d->builder != NULL ? assign_staged(d) : assign_pending(d);
    }
    bulk_load_fini(&d->load);
    object_builder_free(d->builder);
    buffer_clear(&d->pending);
    return o;
}

void destination_store(struct destination *d, struct bytes key, const char *event)
{
    const bool existed = d->cell->exists;

    if (existed) {
        cell_delete(d->cell);
    }
    if (finish(d) != NULL) {
        call_notify(d->call, event_class_of(d->kind), event, key);
    } else if (existed) {
        call_notify(d->call, EVENT_GENERIC, "del", key);
    }
    reply_integer(&d->call->reply, (int64_t)d->n);
}

struct object *destination_keep(struct destination *d)
{
    struct object *o = finish(d);

    if (o != NULL) {
        object_ignore_growth(o); /* OBJ-7 */
    } else {
        cell_delete(d->cell);
    }
    return o;
}
