// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/shortage.h"

#include "common/check.h"
#include "sim/faults/paged.h"
#include "sim/reach/points.h"
#include "trusted/mem/heap.h"
#include "trusted/store/store.h"

#include <stdio.h>

/* ---- enclave memory ---- */

/* The blocks of a squeeze are a list that lies in the blocks themselves. */
struct squeezed {
    struct squeezed *next;
    size_t n;
};

void squeeze_begin(struct run *r, uint8_t node)
{
    struct squeeze *s = &r->squeezes[node];
    struct heap *heap = r->ops->heap(r, node);
    bool brief_too = prng_chance(&r->faults, 1, 3); /* The part that is set aside (STORE-30). */
    struct squeezed *b;

    squeeze_end(r, node);
    if (heap == NULL) {
        return;
    }
    trace_event(&r->trace, r->world.now_ns, "squeeze", node, brief_too, 0);
    reach_mark("short memory");
    s->heap = heap;
    /* The steps are small enough to meet every size class. */
    for (size_t n = (size_t)4 << 20; n >= sizeof(*b); n -= n > 65536 ? n / 2 : n / 20 + 1) {
        while ((b = brief_too ? heap_alloc_brief(heap, n) : heap_alloc(heap, n)) != NULL) {
            *b = (struct squeezed){.next = s->blocks, .n = n};
            s->blocks = b;
        }
    }
}

void squeeze_end(struct run *r, uint8_t node)
{
    struct squeeze *s = &r->squeezes[node];

    while (s->blocks != NULL) {
        struct squeezed *b = s->blocks;

        s->blocks = b->next;
        heap_free(s->heap, b, b->n);
    }
    s->heap = NULL;
}

bool squeeze_release(struct run *r, const struct heap *heap)
{
    for (uint8_t node = 0; node < r->swarm.hosts_n; node++) {
        if (r->squeezes[node].heap == heap) {
            squeeze_end(r, node);
            return true;
        }
    }
    return false;
}

/* ---- host memory ---- */

void shortage_set_limit(const struct run *r, struct store *store)
{
    const uint64_t limit = r->swarm.arena_bytes - r->swarm.spare_bytes;

    if (r->swarm.spare_bytes != 0) {
        store_share(store, limit, limit);
    }
}

void shortage_compact(struct run *r)
{
    for (uint8_t node = 0; r->swarm.tight && node < r->swarm.hosts_n; node++) {
        for (uint32_t group = 0; r->ops->heap(r, node) != NULL && group < run_groups(r); group++) {
            struct store *store = r->ops->store(r, node, group);

            for (bool more = store != NULL; more && store_tidy_is_wanted(store); more = r->healed) {
                store_tidy(store);
            }
        }
    }
}

enum { BALLAST_BYTES = 900, BALLAST_WRITER = 901, BALLAST_KEY_MAX = 20 };

static struct bytes ballast_key(uint32_t i, char to[static BALLAST_KEY_MAX])
{
    int n = snprintf(to, BALLAST_KEY_MAX, "weight%04u", i);

    return (struct bytes){.p = (const uint8_t *)to, .n = (size_t)n};
}

void ballast_sow(struct run *r)
{
    static const uint8_t value[BALLAST_BYTES];
    const struct tag tag = {.ts = 1, .writer = BALLAST_WRITER};
    char name[BALLAST_KEY_MAX];
    bool applied;

    paged_sow(r);
    for (; r->swarm.ballast && r->swarm.tight; r->ballast_n++) {
        struct bytes key = ballast_key(r->ballast_n, name);
        /* The first opens a span for the shortest values of clients; longer ones are refused. */
        size_t n = r->ballast_n == 0 ? HISTORY_VALUE_MIN : sizeof(value);

        if (store_admit(r->ops->store(r, 0, 0), key, STORE_NEED_WRITE, n) != OK) {
            return;
        }
        for (uint8_t node = 0; node < r->swarm.nodes_n; node++) {
            CHECK(store_apply(r->ops->store(r, node, 0), key, tag, false, (struct bytes){value, n},
                              &applied) == OK);
        }
    }
}

void ballast_check(struct run *r)
{
    char name[BALLAST_KEY_MAX];
    struct store_entry e;

    paged_check(r);
    for (uint8_t node = 0; r->ballast_n != 0 && node < r->swarm.hosts_n; node++) {
        for (uint32_t i = 0; i < r->ballast_n; i++) {
            const struct bytes key = ballast_key(i, name);
            const uint32_t group = r->swarm.groups_first == 0 ? 0 : run_group_of(r, key);

            if (r->ops->serves(r, node, group) &&
                store_find(r->ops->store(r, node, group), key, &e) != OK) {
                run_fault(r, VERDICT_WRONG, "host %u votes without the key %s", node, name);
            }
        }
    }
}
