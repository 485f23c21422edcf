// SPDX-License-Identifier: Apache-2.0
/*
 * A best-first search over partial orders. Few operations of unknown outcome have taken effect, so
 * a partial order gains points with required operations and loses some with each optional
 * one. At a dead end the search therefore revises its last steps before it tries combinations of
 * optional operations, of which there are exponentially many.
 */
#include "sim/check/order.h"

#include "common/prng.h"
#include "common/siphash.h"
#include "sim/grow.h"

#include <stdcountof.h>
#include <string.h>

enum { BUCKETS = 1 << 16, WORD_BITS = 64, STORED_BYTES_MAX = 256 << 20 };
/* Work is counted in comparisons of two nodes. */
enum { WORK_OF_APPLY = 8, WORK_FIRST = 1 << 18, WORK_LAST = 1 << 24, WORK_GROWTH = 8 };

/* What an operation adds to the score. The urgent one is that which returned first of those that
 * are left, and adds 1. */
struct scoring {
    int early; /* It is required, and returned after the urgent one. */
    int optional;
    int late;      /* This is added for an optional one whose likely time has passed, */
    int unrelated; /* and this if it shares no key with the urgent one. */
};

/* A history that is hard under one of these is mostly easy under another. */
static const struct scoring scorings[] = {{0, -2, -2, -2}, {-1, -6, -10, -10}, {0, -3, -6, -6}};

/* A partial order. Its data is the bit set of the operations taken, and then the model's state. */
struct node {
    uint64_t hash; /* It covers the state and the required operations. */
    struct node *next_in_bucket;
    size_t state_n;
    int64_t score;
    uint64_t data[];
};

/* A node whose required or optional successors have yet to be tried. */
struct task {
    struct node *node;
    int64_t score;
    uint64_t number; /* Of equal scores the newest task goes first. */
    bool tries_optional;
};

struct search {
    const struct order_problem *problem;
    const struct scoring *scoring;
    size_t words_n;
    uint64_t *required; /* A bit set. */
    struct node *scratch;
    struct node **buckets;
    struct task *heap;
    size_t heap_n, heap_cap;
    uint64_t tasks_n, work, work_max, stored_bytes;
    size_t stuck;
};

static void set_bit(uint64_t *bits, size_t i)
{
    bits[i / WORD_BITS] |= UINT64_C(1) << i % WORD_BITS;
}

static struct bytes state_of(const struct search *s, const struct node *n)
{
    return (struct bytes){(const uint8_t *)(n->data + s->words_n), n->state_n};
}

/* ---- the queue of tasks ---- */

static bool goes_before(const struct task *a, const struct task *b)
{
    return a->score != b->score ? a->score > b->score : a->number > b->number;
}

static void push(struct search *s, struct node *node, bool tries_optional)
{
    const struct task task = {node, node->score - (tries_optional ? 1 : 0), s->tasks_n++,
                              tries_optional};
    size_t at = s->heap_n++;

    s->heap = grow(s->heap, at, &s->heap_cap, sizeof(*s->heap));
    for (; at > 0 && goes_before(&task, &s->heap[(at - 1) / 2]); at = (at - 1) / 2) {
        s->heap[at] = s->heap[(at - 1) / 2];
    }
    s->heap[at] = task;
}

static struct task pop(struct search *s)
{
    const struct task first = s->heap[0], last = s->heap[--s->heap_n];
    size_t at = 0;

    for (size_t child = 1; child < s->heap_n; at = child, child = 2 * at + 1) {
        child += child + 1 < s->heap_n && goes_before(&s->heap[child + 1], &s->heap[child]);
        if (!goes_before(&s->heap[child], &last)) {
            break;
        }
        s->heap[at] = s->heap[child];
    }
    s->heap[at] = last;
    return first;
}

/* ---- nodes ---- */

static uint64_t hash_of(const struct search *s, const struct node *n)
{
    static const uint8_t key[SIPHASH_KEY_LEN] = {0};
    uint64_t hash = siphash(key, state_of(s, n));

    for (size_t i = 0; i < s->words_n; i++) {
        struct prng mixer = {.state = hash ^ (n->data[i] & s->required[i])};

        hash = prng_u64(&mixer);
    }
    return hash;
}

/* A node offers nothing new if another has reached its state with fewer optional operations. */
static bool covers(const struct search *s, const struct node *old, const struct node *n)
{
    bool is_covered = old->hash == n->hash;

    for (size_t i = 0; is_covered && i < s->words_n; i++) {
        is_covered = (old->data[i] & ~n->data[i]) == 0;
    }
    return is_covered;
}

/* Stores a copy of the scratch node and queues it, unless it offers nothing new. */
static void keep_scratch(struct search *s)
{
    const size_t size = sizeof(struct node) + s->words_n * sizeof(uint64_t) + s->scratch->state_n;
    struct node **bucket, *n;

    s->scratch->hash = hash_of(s, s->scratch);
    bucket = &s->buckets[s->scratch->hash % BUCKETS];
    for (n = *bucket; n != NULL; n = n->next_in_bucket) {
        s->work++;
        if (covers(s, n, s->scratch)) {
            return;
        }
    }
    n = malloc(size);
    CHECK(n != NULL);
    memcpy(n, s->scratch, size);
    n->next_in_bucket = *bucket;
    *bucket = n;
    s->stored_bytes += size;
    push(s, n, false);
}

static int64_t score_of(const struct scoring *scoring, const struct order_op *op,
                        const struct order_op *urgent)
{
    if (op->presence == ORDER_REQUIRED) {
        return op->ret == urgent->ret ? 1 : scoring->early;
    }
    return scoring->optional + (op->likely_by < urgent->call ? scoring->late : 0) +
           ((op->keys & urgent->keys) == 0 ? scoring->unrelated : 0);
}

/* Puts the successor into the scratch node. Returns false if the operation cannot come next. */
static bool try_op(struct search *s, const struct node *from, size_t index,
                   const struct order_op *urgent)
{
    const struct order_problem *p = s->problem;
    const struct order_op *op = &p->ops[index];
    struct mbytes state = {(uint8_t *)(s->scratch->data + s->words_n), p->state_max};

    if (order_has(from->data, index) || op->call > urgent->ret) {
        return false;
    }
    for (size_t i = op->follows; i < op->follows + op->follows_n; i++) {
        if (order_has(s->required, i) && !order_has(from->data, i)) {
            return false;
        }
    }
    s->work += WORK_OF_APPLY;
    if (!p->apply(p->model, index, from->data, state_of(s, from), &state)) {
        return false;
    }
    memcpy(s->scratch->data, from->data, s->words_n * sizeof(uint64_t));
    set_bit(s->scratch->data, index);
    s->scratch->state_n = state.n;
    s->scratch->score = from->score + score_of(s->scoring, op, urgent);
    return true;
}

/* ---- the search ---- */

/* Of the required operations that are left, the one that returned first; n if none is left. */
static size_t most_urgent(const struct search *s, const struct node *node)
{
    const struct order_problem *p = s->problem;
    size_t first = p->n;

    for (size_t word = 0; word < s->words_n; word++) {
        for (uint64_t left = s->required[word] & ~node->data[word]; left != 0; left &= left - 1) {
            const size_t i = word * WORD_BITS + (size_t)__builtin_ctzll(left);

            first = first == p->n || p->ops[i].ret < p->ops[first].ret ? i : first;
        }
    }
    return first;
}

/* Nothing is gained by putting off a read that fits, so it is the only successor. */
static bool take_read(struct search *s, const struct node *from, const struct order_op *urgent)
{
    for (size_t i = 0; i < s->problem->n; i++) {
        if (order_has(s->required, i) && !s->problem->ops[i].writes && try_op(s, from, i, urgent) &&
            bytes_equal(state_of(s, s->scratch), state_of(s, from))) {
            keep_scratch(s);
            return true;
        }
    }
    return false;
}

static void expand(struct search *s, const struct task *task, const struct order_op *urgent)
{
    const enum order_presence wanted = task->tries_optional ? ORDER_OPTIONAL : ORDER_REQUIRED;

    if (!task->tries_optional) {
        if (take_read(s, task->node, urgent)) {
            return;
        }
        push(s, task->node, true);
    }
    /* The oldest operation is queued last, and so is tried first. */
    for (size_t i = s->problem->n; i-- > 0;) {
        if (s->problem->ops[i].presence == wanted && try_op(s, task->node, i, urgent)) {
            keep_scratch(s);
        }
    }
}

static enum linear_verdict explore(struct search *s)
{
    const struct order_problem *p = s->problem;
    uint64_t furthest = 0;

    while (s->heap_n > 0) {
        const struct task task = pop(s);
        const size_t urgent = most_urgent(s, task.node);

        if (urgent == p->n) {
            return LINEAR_YES;
        }
        if (s->work > s->work_max || s->stored_bytes > STORED_BYTES_MAX) {
            return LINEAR_GAVE_UP;
        }
        if (p->ops[urgent].ret >= furthest) {
            furthest = p->ops[urgent].ret;
            s->stuck = urgent;
        }
        expand(s, &task, &p->ops[urgent]);
    }
    return LINEAR_NO;
}

static enum linear_verdict search_with(const struct order_problem *problem,
                                       const struct scoring *scoring, uint64_t work_max,
                                       size_t *ret_stuck)
{
    struct search s = {.problem = problem,
                       .scoring = scoring,
                       .work_max = work_max,
                       .words_n = problem->n / WORD_BITS + 1};
    enum linear_verdict verdict;

    s.required = zeroed(s.words_n, sizeof(*s.required));
    s.buckets = zeroed(BUCKETS, sizeof(struct node *));
    s.scratch = zeroed(sizeof(struct node) + s.words_n * sizeof(uint64_t) + problem->state_max, 1);
    for (size_t i = 0; i < problem->n; i++) {
        if (problem->ops[i].presence == ORDER_REQUIRED) {
            set_bit(s.required, i);
        }
    }
    bytes_copy((uint8_t *)(s.scratch->data + s.words_n), problem->initial);
    s.scratch->state_n = problem->initial.n;
    keep_scratch(&s);
    verdict = explore(&s);
    *ret_stuck = s.stuck;
    for (size_t i = 0; i < BUCKETS; i++) {
        for (struct node *n = s.buckets[i], *next; n != NULL; n = next) {
            next = n->next_in_bucket;
            free(n);
        }
    }
    free(s.heap);
    free(s.scratch);
    free(s.buckets);
    free(s.required);
    return verdict;
}

enum linear_verdict order_search(const struct order_problem *problem, size_t *ret_stuck)
{
    enum linear_verdict verdict = LINEAR_GAVE_UP;

    for (uint64_t work = WORK_FIRST; work <= WORK_LAST; work *= WORK_GROWTH) {
        for (size_t i = 0; i < countof(scorings) && verdict == LINEAR_GAVE_UP; i++) {
            verdict = search_with(problem, &scorings[i], work, ret_stuck);
        }
    }
    return verdict;
}
