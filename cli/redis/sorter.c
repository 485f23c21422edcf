// SPDX-License-Identifier: Apache-2.0
#include "cli/redis/sorter.h"

#include <stdlib.h>

struct row {
    uint64_t position;
    double score;
    uint32_t at, name_len, value_len;
};

size_t sorter_add(struct sorter *s, struct memory *m, const struct element *e)
{
    const struct row row = {name_position(e->name), e->score, (uint32_t)buffer_length(&s->bytes),
                            (uint32_t)e->name.n, (uint32_t)e->value.n};

    s->bytes.memory = s->index.memory = m;
    buffer_append(&s->bytes, e->name);
    buffer_append(&s->bytes, e->value);
    if (!m->failed) {
        buffer_append(&s->index, (struct bytes){(const uint8_t *)&row, sizeof(row)});
    }
    return buffer_length(&s->bytes) + buffer_length(&s->index);
}

static int by_position(const void *a, const void *b)
{
    const struct row *x = a, *y = b;

    return (x->position > y->position) - (x->position < y->position);
}

void sorter_sort(struct sorter *s)
{
    if (s->index.p != NULL) {
        qsort(s->index.p, buffer_length(&s->index) / sizeof(struct row), sizeof(struct row),
              by_position);
    }
}

bool sorter_take(struct sorter *s, struct element *ret)
{
    const struct bytes all = buffer_bytes(&s->bytes);
    struct row row;

    if (s->index.p == NULL) {
        sorter_clear(s);
        return false;
    }
    memcpy(&row, s->index.p + s->index.start, sizeof(row));
    buffer_drop(&s->index, sizeof(row));
    *ret = (struct element){.score = row.score};
    return bytes_slice(all, row.at, row.name_len, &ret->name) &&
           bytes_slice(all, (size_t)row.at + row.name_len, row.value_len, &ret->value);
}

void sorter_clear(struct sorter *s)
{
    buffer_clear(&s->bytes);
    buffer_clear(&s->index);
}
