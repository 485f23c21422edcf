// SPDX-License-Identifier: Apache-2.0
/* What expiry and eviction share: one timer, and their batches. */
#include "trusted/abd/reclaim/abd_reclaim.h"

enum {
    BATCHES_AT_ONCE = 8,
    HEAP_A_BATCH = 2 << 20,
    KEYS_BYTES = BATCH_BYTES / 4,
    BATCH_MS = 2000,
    WAIT_MS = 100, /* for a vote, a majority or memory */
};

void abd_reclaim_init(struct abd *a)
{
    a->expiry.at_ns = a->expiry.reaper.step_ns = a->expiry.reaper.soonest_ms = ABD_NEVER;
}

void abd_reclaim_fini(struct abd *a)
{
    abd_wheel_clear(a);
    abd_evictor_fini(a);
}

static uint64_t evictor_deadline(struct abd *a)
{
    if (abd_evictor_need(a)) {
        return a->expiry.evictor->at_ns;
    }
    return a->expiry.policy.mode == EVICTION_NONE ? ABD_NEVER : a->now_ns + WAIT_MS * ABD_MS;
}

void abd_reclaim_step(struct abd *a, struct abd_out *out)
{
    bool can_delete =
        (a->quorum.voters & a->self_bit) != 0 && abd_is_quorum(a->quorum, a->up | a->self_bit);
    uint64_t soonest_ns = a->now_ns, at_ns;

    if (!can_delete) {
        soonest_ns += WAIT_MS * ABD_MS;
    } else if (evictor_deadline(a) <= a->now_ns) {
        abd_evict_step(a, out);
    } else {
        abd_reaper_step(a, out);
    }
    a->counters.expiry_overdue = abd_wheel_overdue(a) + abd_walk_overdue(a).n +
                                 a->expiry.reaper.keys_n + a->expiry.reaper.checks_n;
    a->counters.eviction_blocked = a->expiry.evictor != NULL && a->expiry.evictor->is_futile;
    at_ns = lesser(abd_reaper_deadline(a), evictor_deadline(a));
    a->expiry.at_ns = at_ns > soonest_ns ? at_ns : soonest_ns;
}

uint32_t abd_reclaim_batches_max(const struct abd *a)
{
    return (uint32_t)lesser(1 + abd_heap_share(a) / HEAP_A_BATCH, BATCHES_AT_ONCE);
}

struct abd_batch *abd_reclaim_open(struct abd *a, enum abd_batch_kind kind, struct abd_out *out)
{
    struct abd_batch *b;

    if (abd_batch_take(a, a->now_ns + BATCH_MS * ABD_MS, out, &b) != OK) {
        return NULL;
    }
    b->kind = (uint8_t)kind;
    return b;
}

bool abd_reclaim_has_room(const struct abd_batch *b)
{
    return b->items_n < BATCH_KEYS_MAX && b->bytes.n < KEYS_BYTES;
}

RESULT abd_reclaim_add(struct abd *a, struct abd_batch *b, struct bytes key,
                       const struct store_entry *e, struct abd_out *out)
{
    struct abd_item *m;

    TRY(abd_batch_add(a, b, key, out, &m));
    m->vote.tag = e->tag;
    m->size = abd_key_size(key, e->value_len);
    m->closed = m->asked = true;
    return OK;
}

void abd_reclaim_ended(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    abd_reap_give_up(a, b);
    if (b->kind == BATCH_KIND_EVICT) {
        abd_evict_ended(a, b);
    } else {
        abd_reaper_ended(a, b, out);
    }
}
