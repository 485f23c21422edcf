// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/cells.h"

#include "common/check.h"

static const size_t BYTES_PER_KEY = sizeof(struct keyed_cell) + sizeof(struct keyed_cell *);

bool cells_init(struct cells *cells, struct memory *m, size_t mentions)
{
    *cells = (struct cells){.memory = m,
                            .room = mentions < AVO_TXN_KEYS_MAX ? mentions : AVO_TXN_KEYS_MAX};
    cells->all = memory_take(m, cells->room * BYTES_PER_KEY);
    if (cells->all == NULL) {
        return false;
    }
    cells->sorted = (struct keyed_cell **)(cells->all + cells->room);
    return true;
}

void cells_fini(struct cells *cells)
{
    for (size_t i = 0; i < cells->n; i++) {
        cell_fini(&cells->all[i].cell);
    }
    memory_give(cells->memory, cells->all, cells->room * BYTES_PER_KEY);
}

/* *ret_place is where the key stands or belongs. */
static bool search(const struct cells *cells, struct bytes key, size_t *ret_place)
{
    size_t low = 0, high = cells->n;

    while (low < high) {
        size_t middle = (low + high) / 2;

        if (bytes_compare(cells->sorted[middle]->key, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    *ret_place = low;
    return low < cells->n && bytes_equal(cells->sorted[low]->key, key);
}

void cells_add(struct cells *cells, struct bytes key, enum cell_need need)
{
    struct keyed_cell *k;
    size_t place;

    if (search(cells, key, &place)) {
        k = cells->sorted[place];
        k->need = need > k->need ? need : k->need;
    } else if (cells->n == cells->room) {
        cells->has_overflowed = true;
    } else {
        memmove(cells->sorted + place + 1, cells->sorted + place,
                (cells->n - place) * sizeof(struct keyed_cell *));
        k = cells->sorted[place] = &cells->all[cells->n++];
        k->key = key;
        k->need = need;
        cell_init(&k->cell, cells->memory, 0, &(struct avo_result){.status = AVO_NOT_FOUND});
    }
}

struct cell *cells_find(const struct cells *cells, struct bytes key)
{
    size_t place;
    bool is_there = search(cells, key, &place);

    CHECK(is_there);
    return &cells->sorted[place]->cell;
}
