// SPDX-License-Identifier: Apache-2.0
#include "gateway/search/job.h"

#include "common/binary_heap.h"
#include "common/siphash.h"

#include <stdckdint.h>

enum { BLOCK_MIN = 1024, SLICE = 64 * 1024, ALIGNMENT = 8, BYTES_PER_STEP = 2, COMPARE_STEPS = 30 };

struct job_block {
    struct job_block *next;
    size_t size;
};

bool job_stop(struct job *job)
{
    const bool is_first = !job->has_failed;

    job->has_failed = true;
    return is_first;
}

static uint8_t *take_block(struct job *job, size_t n)
{
    struct job_block *block = memory_take(job->memory, sizeof(*block) + n);

    if (block == nullptr) {
        job_stop(job);
        return nullptr;
    }
    *block = (struct job_block){job->blocks, sizeof(*block) + n};
    job->blocks = block;
    return (uint8_t *)(block + 1);
}

/* What is large in relation to the next block gets a block of its own. */
static uint8_t *take_bytes(struct job *job, size_t n)
{
    const size_t block_size = lesser(BLOCK_MIN + job->taken / 2, SLICE);

    n = (greater(n, 1) + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
    job->taken += n;
    if (n > job->unused.n) {
        uint8_t *block = take_block(job, n > block_size / 4 ? n : block_size);

        if (block == nullptr || n > block_size / 4) {
            return block;
        }
        job->unused = (struct mbytes){block, block_size};
    }
    job->unused = (struct mbytes){job->unused.p + n, job->unused.n - n};
    return job->unused.p - n;
}

void *job_take(struct job *job, size_t n, size_t size)
{
    ptrdiff_t total;

    if (job->has_failed || ckd_mul(&total, n, size)) {
        job_stop(job);
        return nullptr;
    }
    uint8_t *p = take_bytes(job, (size_t)total);

    for (size_t at = 0; p != nullptr && at < (size_t)total; at += SLICE) {
        if (at > 0 && !job_spend(job, SLICE / BYTES_PER_STEP)) {
            return nullptr;
        }
        memset(p + at, 0, lesser((size_t)total - at, SLICE));
    }
    return p;
}

void job_move(struct job *job, void *to, struct bytes from)
{
    for (size_t at = 0; at < from.n; at += SLICE) {
        const size_t n = lesser(from.n - at, SLICE);

        memcpy((uint8_t *)to + at, from.p + at, n);
        job_spend(job, n / BYTES_PER_STEP);
    }
}

struct bytes job_join(struct job *job, const struct bytes *parts, size_t n, const char *separator)
{
    const struct bytes between = word_of(separator);
    size_t size = 0;

    for (size_t i = 0; i < n; i++) {
        size += (i > 0 ? between.n : 0) + parts[i].n;
    }
    uint8_t *text = job->has_failed ? nullptr : take_bytes(job, size), *to = text;

    for (size_t i = 0; text != nullptr && i < n && job_spend(job, 10); i++) {
        if (i > 0) {
            bytes_copy(to, between);
            to += between.n;
        }
        job_move(job, to, parts[i]);
        to += parts[i].n;
    }
    return job->has_failed ? word_of("") : (struct bytes){text, size};
}

struct bytes job_copy(struct job *job, struct bytes from)
{
    return job_join(job, &from, 1, "");
}

void job_clear(struct job *job)
{
    while (job->blocks != nullptr) {
        const struct job_block block = *job->blocks;

        memory_give(job->memory, job->blocks, block.size);
        job->blocks = block.next;
        job_spend(job, block.size / 16);
    }
    job->unused = (struct mbytes){};
    job->taken = 0;
}

bool job_grow(struct job *job, void **items, size_t *capacity, size_t size)
{
    const size_t more = greater(2 * *capacity, 2);
    void *larger = job_take(job, more, size);

    if (larger == nullptr) {
        return false;
    }
    job_move(job, larger, (struct bytes){*items, *capacity * size});
    *items = larger;
    *capacity = more;
    return true;
}

struct sorting {
    struct job *job;
    uint64_t *items;
    size_t words; /* of an item */
    struct ordering ordering;
};

static bool is_greater(void *owner, size_t i, size_t k)
{
    const struct sorting *s = owner;

    job_spend(s->job, COMPARE_STEPS);
    return s->ordering.compare(s->ordering.context, s->items + i * s->words,
                               s->items + k * s->words) > 0;
}

static void swap_items(void *owner, size_t i, size_t k)
{
    const struct sorting *s = owner;

    for (size_t w = 0; w < s->words; w++) {
        const uint64_t word = s->items[i * s->words + w];

        s->items[i * s->words + w] = s->items[k * s->words + w];
        s->items[k * s->words + w] = word;
    }
}

/* A heap of the least items needs about one comparison for each item that is not among them. */
void job_sort(struct job *job, void *items, size_t n, size_t first_n, struct ordering ordering)
{
    const struct heap_order order = {is_greater, swap_items};
    struct sorting s = {job, items, ordering.size / sizeof(uint64_t), ordering};

    first_n = lesser(first_n, n);
    for (size_t i = first_n / 2; i-- > 0 && !job->has_failed;) {
        binary_heap_down(order, &s, i, first_n);
    }
    for (size_t i = first_n; first_n > 0 && i < n && !job->has_failed; i++) {
        if (is_greater(&s, 0, i)) {
            swap_items(&s, 0, i);
            binary_heap_down(order, &s, 0, first_n);
        }
    }
    for (size_t i = first_n; i-- > 1 && !job->has_failed;) {
        swap_items(&s, 0, i);
        binary_heap_down(order, &s, 0, i);
    }
}

/* Each level of this tree takes two bits of a name's hash, so it never has to be rebuilt. The hash
 * needs no secret: each further level makes it four times harder to find a name that reaches it. */
struct names {
    struct names *children[4];
    struct bytes name;
    void *value;
};

static struct names **find_name(struct names **link, struct bytes name)
{
    static const uint8_t key[SIPHASH_KEY_LEN] = {};
    uint64_t hash = *link == nullptr ? 0 : siphash(key, name);

    for (; *link != nullptr && !bytes_equal((*link)->name, name); hash >>= 2) {
        link = &(*link)->children[hash & 3];
    }
    return link;
}

void *names_get(struct names *names, struct bytes name)
{
    const struct names *found = *find_name(&names, name);

    return found == nullptr ? nullptr : found->value;
}

void names_put(struct job *job, struct names **names, struct bytes name, void *value)
{
    struct names **link = find_name(names, name);

    if (*link != nullptr || (*link = job_take(job, 1, sizeof(**link))) != nullptr) {
        (*link)->name = name;
        (*link)->value = value;
    }
}
