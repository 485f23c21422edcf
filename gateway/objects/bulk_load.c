// SPDX-License-Identifier: Apache-2.0
#include "gateway/objects/bulk_load.h"

#include "gateway/objects/sequence_layout.h"
#include "gateway/objects/types.h"

void bulk_load_init(struct bulk_load *l, struct memory *m, struct object_builder *builder,
                    struct spill *spill, enum avo_kind kind, enum bulk_order order)
{
    *l = (struct bulk_load){.builder = builder, .kind = kind, .order = order, .scratch.memory = m};
    entry_sorter_init(&l->names, m, spill);
    entry_sorter_init(&l->scores, m, spill);
}

static unsigned second_tree(const struct bulk_load *l)
{
    return l->kind == AVO_HASH ? BY_DEADLINE : BY_SCORE;
}

static bool add_to_second_tree(struct bulk_load *l, const struct element *e)
{
    struct entry entry;

    if (l->kind != AVO_ZSET && e->deadline_ms == 0) {
        return true;
    }
    return collection_encode(l->kind, second_tree(l), e, &l->scratch, &entry) &&
           (l->order == BULK_BY_SCORE ? object_builder_add(l->builder, BY_SCORE, entry)
                                      : entry_sorter_add(&l->scores, entry));
}

bool bulk_load_add(struct bulk_load *l, const struct element *e)
{
    struct entry entry;

    if (data_types[l->kind].is_sequence) {
        return object_builder_add(l->builder, LIST_ELEMENTS, (struct entry){.value = e->name});
    }
    if (l->order != BULK_UNORDERED && !add_to_second_tree(l, e)) {
        return false;
    }
    return collection_encode(l->kind, BY_NAME, e, &l->scratch, &entry) &&
           (l->order == BULK_BY_POSITION ? object_builder_add(l->builder, BY_NAME, entry)
                                         : entry_sorter_add(&l->names, entry));
}

/* Unordered scores are added only now, when it is known which element of each name counts. */
static bool add_sorted_name(struct bulk_load *l, struct entry entry)
{
    const struct element e = collection_decode(l->kind, BY_NAME, entry);

    return object_builder_add(l->builder, BY_NAME, entry) &&
           (l->order != BULK_UNORDERED || add_to_second_tree(l, &e));
}

static bool finish_names(struct bulk_load *l)
{
    struct buffer key = {.memory = l->scratch.memory}, value = key;
    struct entry next;
    bool has_next = entry_sorter_next(&l->names, &next), is_ok = true;

    buffer_clear(&l->scratch);
    while (has_next && is_ok) {
        key.end = value.end = 0;
        buffer_append(&key, next.key);
        buffer_append(&value, next.value);
        has_next = entry_sorter_next(&l->names, &next);
        if (!has_next || !bytes_equal(next.key, buffer_bytes(&key))) {
            is_ok = add_sorted_name(l, (struct entry){buffer_bytes(&key), buffer_bytes(&value)});
        }
    }
    buffer_clear(&key);
    buffer_clear(&value);
    entry_sorter_fini(&l->names);
    return is_ok && !l->names.has_failed;
}

bool bulk_load_finish(struct bulk_load *l)
{
    bool is_ok = finish_names(l);
    struct entry entry;

    while (is_ok && entry_sorter_next(&l->scores, &entry)) {
        if (l->kind == AVO_HASH && l->meta.n == 0) {
            l->meta = hash_meta(collection_decode(AVO_HASH, BY_DEADLINE, entry).deadline_ms, 0,
                                l->meta_room);
        }
        is_ok = object_builder_add(l->builder, second_tree(l), entry);
    }
    return is_ok && !l->scores.has_failed;
}

void bulk_load_fini(struct bulk_load *l)
{
    entry_sorter_fini(&l->names);
    entry_sorter_fini(&l->scores);
    buffer_clear(&l->scratch);
}
