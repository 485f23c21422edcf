// SPDX-License-Identifier: Apache-2.0
#include "gateway/objects/elements.h"

#include "gateway/resp/word.h"

enum { MERGES_PER_POLL = 8, RADIX_BITS = 10 };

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

int by_position(const struct element *a, const struct element *b)
{
    return a->position != b->position ? (a->position > b->position) - (a->position < b->position)
                                      : by_name(a, b);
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

/* A damaged root can claim any count, so the list grows with what has been read. */
static void add_walk(struct elements *list, struct collection_walk *w)
{
    while (w->entries.left > 0) {
        const size_t ahead = list->n / 2 + (size_t)2 * COLLECTION_SMALL;
        const size_t more = w->entries.left < ahead ? w->entries.left : ahead;
        size_t n = more < TREE_WALK_BLOCK ? more : TREE_WALK_BLOCK;

        if (list->capacity - list->n < n &&
            !reserve(list, list->n + (more > list->n / 2 ? more : list->n / 2))) {
            return;
        }
        if ((n = collection_walk_next(w, list->at + list->n)) == 0) {
            return;
        }
        list->n += n;
    }
}

void elements_add_range(struct elements *list, const struct collection *s, uint64_t first,
                        uint64_t n)
{
    struct collection_walk w;

    collection_walk_begin(&w, s, first, n, 0);
    add_walk(list, &w);
}

void elements_add_positions(struct elements *list, const struct collection *s, uint64_t first,
                            uint64_t n)
{
    struct collection_walk w;

    position_walk_begin(&w, s, first, n, 0);
    add_walk(list, &w);
}

/* Moves each element to its place, along the cycles of the permutation. */
static void permute(struct element *at, uint16_t *sources, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        struct element first;
        size_t to = i;

        if (sources[i] == i) {
            continue;
        }
        first = at[i];
        for (size_t from; (from = sources[to]) != i; to = from) {
            at[to] = at[from];
            sources[to] = (uint16_t)to;
        }
        at[to] = first;
        sources[to] = (uint16_t)to;
    }
}

/* A stable radix sort of up to COLLECTION_SMALL elements. Arrivals are counted up, so they are
 * usually close enough for one pass. */
static void sort_by_arrival(struct element *at, size_t n)
{
    uint16_t orders[2][COLLECTION_SMALL] = {0}, *from = orders[0], *to = orders[1];
    uint64_t least = UINT64_MAX, most = 0;

    for (size_t i = 0; i < n; i++) {
        least = at[i].arrival < least ? at[i].arrival : least;
        most = at[i].arrival > most ? at[i].arrival : most;
        from[i] = (uint16_t)i;
    }
    for (unsigned shift = 0; shift < 64 && (most - least) >> shift != 0; shift += RADIX_BITS) {
        const uint64_t mask = (1U << RADIX_BITS) - 1, top = (most - least) >> shift;
        uint16_t starts[(1 << RADIX_BITS) + 1] = {0}, *sorted = to;

        for (size_t i = 0; i < n; i++) {
            starts[((at[i].arrival - least) >> shift & mask) + 1]++;
        }
        for (size_t digit = 0, end = top < mask ? top : mask; digit < end; digit++) {
            starts[digit + 1] += starts[digit];
        }
        for (size_t i = 0; i < n; i++) {
            to[starts[(at[from[i]].arrival - least) >> shift & mask]++] = from[i];
        }
        to = from;
        from = sorted;
    }
    permute(at, from, n);
}

void elements_order_as_listed(struct elements *list, const struct collection *s)
{
    if (list->n > 1 && list->n <= COLLECTION_SMALL && collection_count(s) <= COLLECTION_SMALL &&
        s->kind != AVO_ZSET && (s->kind == AVO_HASH || !elements_sort_integers(list))) {
        sort_by_arrival(list->at, list->n);
    }
}

void elements_add_all(struct elements *list, const struct collection *s)
{
    const size_t before = list->n;

    elements_add_range(list, s, 0, collection_count(s));
    if (list->n > before) {
        list->n = before + collection_keep_visible(s, list->at + before, list->n - before);
        elements_order_as_listed(&(struct elements){.memory = list->memory,
                                                    .at = list->at + before,
                                                    .n = list->n - before},
                                 s);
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

static bool is_in_order(const struct sorting *s, const struct element *a, const struct element *b)
{
    return s->is_descending ? s->order(a, b) >= 0 : s->order(a, b) <= 0;
}

static void poll(const struct elements *list)
{
    if (list->poll != NULL) {
        list->poll(list->context);
    }
}

/* Merges all[0, middle) and all[middle, n). Parts that are in order already cost one comparison, so
 * sorted lists that were joined are merged in linear time. */
static void merge(struct element *all, size_t middle, size_t n, struct element *spare,
                  const struct sorting *s)
{
    const struct element *left = spare, *right = all + middle;
    struct element *to = all;

    if (is_in_order(s, right - 1, right)) {
        return;
    }
    memcpy(spare, all, middle * sizeof(*all));
    for (size_t i = 1; left < spare + middle && right < all + n; i++) {
        *to++ = is_in_order(s, left, right) ? *left++ : *right++;
        if (i % MERGES_PER_POLL == 0) {
            poll(s->list);
        }
    }
    memcpy(to, left, (size_t)(spare + middle - left) * sizeof(*all));
}

static void sort(struct element *all, size_t n, struct element *spare, const struct sorting *s)
{
    if (n > 3) {
        sort(all, n / 2, spare, s);
        poll(s->list);
    }
    if (n > 2) {
        sort(all + n / 2, n - n / 2, spare, s);
    }
    merge(all, n / 2, n, spare, s);
}

void elements_sort(struct elements *list, element_order *order, bool is_descending)
{
    const size_t size = list->n / 2 * sizeof(struct element);
    struct element *spare = list->n < 2 ? NULL : memory_take(list->memory, size);

    if (spare != NULL) {
        sort(list->at, list->n, spare, &(struct sorting){list, order, is_descending});
        memory_give(list->memory, spare, size);
    }
}

bool elements_sort_integers(struct elements *list)
{
    int64_t value;

    for (size_t i = 0; i < list->n; i++) {
        if (i == COLLECTION_SMALL || !word_to_integer(list->at[i].name, &value)) {
            return false;
        }
        list->at[i].position = (uint64_t)value ^ UINT64_C(1) << 63;
    }
    for (size_t i = 0; i < list->n; i++) {
        list->at[i].arrival = list->at[i].position;
    }
    if (list->n > 1) {
        sort_by_arrival(list->at, list->n);
    }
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
