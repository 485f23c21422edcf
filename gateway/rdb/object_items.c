// SPDX-License-Identifier: Apache-2.0
#include "gateway/rdb/object_items.h"

#include "gateway/objects/elements.h"
#include "gateway/objects/types.h"

struct walk {
    rdb_visitor *visit;
    void *arg;
    bool has_stopped;
    struct rdb_item item;
};

static void emit(struct walk *w, enum rdb_what what)
{
    w->item.what = what;
    w->has_stopped = w->has_stopped || !w->visit(w->arg, &w->item);
}

/* A small collection keeps the order in which it is listed. */
static void visit_elements(struct walk *w, const struct collection *s)
{
    const struct data_type *type = &data_types[s->kind];
    struct elements few = {.memory = s->memory};

    if (type->is_sequence || !collection_is_small(s)) {
        for (uint64_t rank = 0; !w->has_stopped && type->element_at(s, rank, &w->item.element);
             rank++) {
            emit(w, RDB_ELEMENT);
        }
        return;
    }
    elements_add_all(&few, s);
    for (size_t i = 0; i < few.n; i++) {
        w->item.element = few.at[i];
        emit(w, RDB_ELEMENT);
    }
    elements_fini(&few);
}

static void visit_entry(struct walk *w, struct stream_entry *e, struct memory *m)
{
    const size_t n = e->words_n, size = n * sizeof(struct bytes);
    struct bytes *words = n == 0 ? NULL : memory_take(m, size);

    if (words == NULL) {
        return;
    }
    for (size_t i = 0; i < n; i++) {
        words[i] = stream_next_word(e);
    }
    w->item.id = e->id;
    w->item.words = words;
    w->item.words_n = n;
    emit(w, RDB_ENTRY);
    memory_give(m, words, size);
}

static void visit_group(struct walk *w, struct stream *s)
{
    struct rdb_item *item = &w->item;

    emit(w, RDB_GROUP);
    for (struct ranks k = stream_ranks(s, STREAM_CONSUMERS, item->group.number);
         k.first < k.end && !w->has_stopped && stream_consumer_at(s, k.first, &item->consumer);
         k.first++) {
        struct ranks p = stream_ranks(s, STREAM_OWNED, item->consumer.number);

        emit(w, RDB_CONSUMER);
        while (p.first < p.end && !w->has_stopped &&
               stream_pending_at(s, &item->group, STREAM_OWNED, p.first++, &item->pending)) {
            emit(w, RDB_PENDING);
        }
    }
}

static void visit_stream(struct walk *w, struct object *o, struct memory *m)
{
    struct stream s = stream_open(o, m);
    struct stream_entry e;

    for (uint64_t rank = 0; !w->has_stopped && stream_entry_at(&s, rank, &e); rank++) {
        visit_entry(w, &e, m);
    }
    w->item.last_id = s.last_id;
    w->item.max_deleted_id = s.max_deleted_id;
    w->item.entries_added = s.entries_added;
    emit(w, RDB_STREAM);
    for (uint64_t rank = 0; !w->has_stopped && stream_group_at(&s, rank, &w->item.group); rank++) {
        visit_group(w, &s);
    }
}

void object_visit(struct object *o, enum avo_kind kind, struct memory *m, rdb_visitor *visit,
                  void *arg)
{
    struct walk w = {.visit = visit, .arg = arg, .item.kind = kind};

    if (kind == AVO_STREAM) {
        visit_stream(&w, o, m);
    } else {
        visit_elements(&w, &(struct collection){.object = o, .kind = kind, .memory = m});
    }
}

/* ---- loading ---- */

static struct stream_id later(struct stream_id a, struct stream_id b)
{
    return stream_id_compare(a, b) > 0 ? a : b;
}

/* These only rise, so no payload can leave a stream with entries beyond its last id. */
static void load_stream(struct stream *s, const struct rdb_item *item)
{
    const uint64_t length = tree_count(s->object, STREAM_ENTRIES);

    s->last_id = later(s->last_id, item->last_id);
    s->max_deleted_id = later(s->max_deleted_id, item->max_deleted_id);
    s->entries_added = s->entries_added > length ? s->entries_added : length;
    s->entries_added =
        s->entries_added > item->entries_added ? s->entries_added : item->entries_added;
    stream_save(s);
}

static void load_group(struct object_loader *l, const struct stream_group *given)
{
    const uint64_t number =
        stream_find_group(&l->stream, given->name, &l->group) ? l->group.number : 0;

    l->group = *given;
    l->group.number = number;
    stream_put_group(&l->stream, &l->group);
}

static void load_consumer(struct object_loader *l, const struct stream_consumer *given)
{
    const uint64_t number = stream_find_consumer(&l->stream, &l->group, given->name, &l->consumer)
                                ? l->consumer.number
                                : 0;

    l->consumer = *given;
    l->consumer.number = number;
    stream_put_consumer(&l->stream, &l->group, &l->consumer);
}

void object_load(struct object_loader *l, const struct rdb_item *item)
{
    if (item->what == RDB_ELEMENT) {
        (void)data_types[item->kind].add(
            &(struct collection){.object = l->object, .kind = item->kind, .memory = l->memory},
            &item->element);
    } else if (item->what == RDB_KEY && item->kind == AVO_STREAM) {
        l->stream = stream_open(l->object, l->memory);
    } else if (item->what == RDB_ENTRY) {
        stream_put_entry(&l->stream, item->id, item->words, item->words_n);
    } else if (item->what == RDB_STREAM) {
        load_stream(&l->stream, item);
    } else if (item->what == RDB_GROUP) {
        load_group(l, &item->group);
    } else if (item->what == RDB_CONSUMER) {
        load_consumer(l, &item->consumer);
    } else if (item->what == RDB_PENDING) {
        stream_put_pending(&l->stream, &l->group, &l->consumer, &item->pending);
    }
}
