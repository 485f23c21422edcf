// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/search/sizes.h"

#include "gateway/commands/search/indexes.h"

void index_sizes_visit(const struct engine *e, void (*visit)(void *, const struct index_size *),
                       void *arg)
{
    const struct user *u;

    LIST_FOREACH (u, &e->users, link) {
        const struct mirror_entry *entry = nullptr;

        while (u->indexes != nullptr &&
               (entry = mirror_next(&u->indexes->catalog, entry)) != nullptr) {
            const struct index *index = entry->has_document ? catalog_index_of(entry) : nullptr;
            const struct copy_of_index *copy = index == nullptr ? nullptr : index->copy;

            if (copy != nullptr && !copy->is_dropped && copy->rows != nullptr) {
                visit(arg, &(struct index_size){u, definition_name(mirror_key(entry)),
                                                rows_count(copy->rows), copy->memory.used});
            }
        }
    }
}
