// SPDX-License-Identifier: Apache-2.0
#include "gateway/objects/elements.h"

#include "gateway/resp/word.h"

enum { MERGES_PER_POLL = 8 };

int by_name(const struct element *a, const struct element *b)
{
    return bytes_compare(a->name, b->name);
}

int by_score(const struct element *a, const struct element *b)
{
    return a->score != b->score ? (a->score > b->score) - (a->score < b->score) : by_name(a, b);
}

int by_arrival(const struct element *a, const struct element *b)
{
    return (a->arrival > b->arrival) - (a->arrival < b->arrival);
}

static bool reserve(struct elements *list, size_t capacity)
{
    struct element *at = memory_take(list->memory, capacity * sizeof(*at));

    if (at == NULL) {
        return false;
    }
    if (list->n > 0) {
        memcpy(at, list->at, list->n * sizeof(*at));
    }
    memory_give(list->memory, list->at, list->capacity * sizeof(*at));
    list->at = at;
    list->capacity = capacity;
    return true;
}

bool elements_add(struct elements *list, const struct element *e)
{
    if (list->n == list->capacity && !reserve(list, list->n + list->n / 2 + 16)) {
        return false;
    }
    list->at[list->n++] = *e;
    return true;
}

void elements_add_range(struct elements *list, const struct collection *s, uint64_t first,
                        uint64_t n)
{
    struct element e;

    collection_prefetch(s, first, n);
    for (uint64_t i = 0; i < n; i++) {
        if (!collection_at(s, first + i, &e) || !elements_add(list, &e)) {
            return;
        }
    }
}

void elements_add_all(struct elements *list, const struct collection *s)
{
    size_t before = list->n;

    elements_add_range(list, s, 0, collection_count(s));
    if (list->n == before || list->n - before > COLLECTION_SMALL || s->kind == AVO_ZSET) {
        return;
    }
    struct elements added = {
        .memory = list->memory, .at = list->at + before, .n = list->n - before};

    if (s->kind == AVO_HASH || !elements_sort_integers(&added)) {
        elements_sort(&added, by_arrival, false);
    }
}

static struct bytes name_in_list(const void *list, uint64_t i)
{
    return ((const struct elements *)list)->at[i].name;
}

void elements_expect(const struct elements *list, const struct collection *s)
{
    collection_expect(s, list->n, name_in_list, list);
}

struct sorting {
    const struct elements *list;
    element_order *order;
    bool is_descending;
};

/* Merges from[0, middle) and from[middle, n). */
static void merge(struct element *to, const struct element *from, size_t middle, size_t n,
                  const struct sorting *s)
{
    for (size_t left = 0, right = middle, i = 0; i < n; i++) {
        bool takes_left = right == n;

        if (left < middle && right < n) {
            int sign = s->order(&from[left], &from[right]);

            takes_left = s->is_descending ? sign >= 0 : sign <= 0;
        }
        to[i] = from[takes_left ? left++ : right++];
        if (i % MERGES_PER_POLL == 0 && s->list->poll != NULL) {
            s->list->poll(s->list->context);
        }
    }
}

void elements_sort(struct elements *list, element_order *order, bool is_descending)
{
    size_t n = list->n, size = n * sizeof(struct element);
    struct element *spare = n < 2 ? NULL : memory_take(list->memory, size);
    struct element *from = list->at, *to = spare;
    const struct sorting sorting = {list, order, is_descending};

    if (spare == NULL) {
        return;
    }
    for (size_t width = 1; width < n; width *= 2) {
        struct element *merged = to;

        for (size_t at = 0; at < n; at += 2 * width) {
            size_t run = n - at < 2 * width ? n - at : 2 * width;

            merge(to + at, from + at, run < width ? run : width, run, &sorting);
        }
        to = from;
        from = merged;
    }
    if (from == spare) {
        memcpy(list->at, spare, size);
    }
    memory_give(list->memory, spare, size);
}

/* Both names are integers in their one spelling. */
static int by_integer(const struct element *a, const struct element *b)
{
    bool is_negative = a->name.p[0] == '-';
    int by_size =
        a->name.n != b->name.n ? (a->name.n > b->name.n) - (a->name.n < b->name.n) : by_name(a, b);

    if (is_negative != (b->name.p[0] == '-')) {
        return is_negative ? -1 : 1;
    }
    return is_negative ? -by_size : by_size;
}

bool elements_sort_integers(struct elements *list)
{
    int64_t unused;

    for (size_t i = 0; i < list->n; i++) {
        if (i == COLLECTION_SMALL || !word_to_integer(list->at[i].name, &unused)) {
            return false;
        }
    }
    elements_sort(list, by_integer, false);
    return true;
}

void elements_reverse(struct elements *list)
{
    for (size_t i = 0; i < list->n / 2; i++) {
        struct element e = list->at[i];

        list->at[i] = list->at[list->n - 1 - i];
        list->at[list->n - 1 - i] = e;
    }
}

void elements_fini(struct elements *list)
{
    memory_give(list->memory, list->at, list->capacity * sizeof(*list->at));
    *list = (struct elements){.memory = list->memory};
}
