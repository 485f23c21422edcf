// SPDX-License-Identifier: Apache-2.0
#include "common/binary_heap.h"
#include "common/check.h"
#include "trusted/abd/core/abd_upcalls.h"

_Static_assert((int)OPS_MAX < (int)ABD_NONE, "a place is never NONE");

/* ---- deadlines: a binary heap of places; the usual case, equal timeouts, appends in O(1) ---- */

static uint64_t expiry(const struct abd *a, size_t at)
{
    return a->ops[a->timers[at]].expires_at_ns;
}

static void timer_set(struct abd *a, size_t at, uint16_t place)
{
    a->timers[at] = place;
    a->ops[place].timer_at = (uint16_t)at;
}

static inline bool is_before(void *owner, size_t i, size_t k)
{
    const struct abd *a = owner;

    return expiry(a, i) < expiry(a, k);
}

static inline void swap(void *owner, size_t i, size_t k)
{
    struct abd *a = owner;
    const uint16_t was = a->timers[i];

    timer_set(a, i, a->timers[k]);
    timer_set(a, k, was);
}

static const struct heap_order by_expiry = {is_before, swap};

static NOINLINE void timer_fix(struct abd *a, size_t at)
{
    binary_heap_fix(by_expiry, a, at, a->timers_n);
}

static void timer_enter(struct abd *a, struct abd_op *op, uint16_t place)
{
    const uint16_t at = a->timers_n++;

    CHECK(at < a->config.ops_max);
    a->timers[at] = place;
    op->timer_at = at;
    if (at > 0 && expiry(a, (at - 1U) / 2) > op->expires_at_ns) {
        timer_fix(a, at);
    }
}

static ALWAYS_INLINE void timer_leave(struct abd *a, struct abd_op *op)
{
    uint16_t at = op->timer_at;
    uint16_t last;

    if (at == ABD_NONE) {
        return;
    }
    op->timer_at = ABD_NONE;
    last = a->timers[--a->timers_n];
    if (at != a->timers_n) {
        timer_set(a, at, last);
        if (a->ops[last].expires_at_ns != op->expires_at_ns) {
            timer_fix(a, at);
        }
    }
}

/* ---- memory ---- */

NOINLINE bool abd_relieve(struct abd *a, struct abd_out *out)
{
    struct abd_op *op;

    /* The operation that wants the memory may still have to take its own calls back. */
    if (out->cancels_n + 2 * (a->config.members_n - 1U) > ABD_CANCELS_MAX) {
        return false;
    }
    if (a->alarms[ABD_ALARM_TAIL].head == ABD_NONE) {
        return abd_batch_relieve(a, out);
    }
    op = &a->ops[a->alarms[ABD_ALARM_TAIL].head];
    abd_round_cancel(&op->round, out);
    abd_op_give(a, op);
    return true;
}

static NOINLINE void *alloc_with_relief(struct abd *a, size_t n, struct abd_out *out)
{
    void *p = NULL;

    while (p == NULL && abd_relieve(a, out)) {
        p = heap_alloc_brief(a->heap, n);
    }
    out->starved = out->starved || p == NULL;
    return p;
}

void *(abd_alloc)(struct abd * a, size_t n, struct abd_out *out)
{
    void *p = heap_alloc_brief(a->heap, n);

    return p != NULL ? p : alloc_with_relief(a, n, out);
}

void *abd_alloc_lasting(struct abd *a, size_t n, struct abd_out *out)
{
    void *p;

    do {
        p = heap_alloc(a->heap, n);
    } while (p == NULL && abd_relieve(a, out));
    return p;
}

void abd_lend(struct abd *a, void *p, size_t n)
{
    CHECK(a->limbo == NULL);
    a->limbo = p;
    a->limbo_n = n;
}

enum err abd_op_reserve(struct abd *a, struct abd_op *op, size_t n, struct abd_out *out)
{
    CHECK(n <= VALUE_MAX);
    if (n <= op->value_cap) {
        return OK;
    }
    if (op->value != NULL) {
        heap_free(a->heap, op->value, op->value_cap);
    }
    op->value_cap = 0;
    op->value = abd_alloc(a, n, out);
    if (op->value == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    op->value_cap = (uint32_t)n;
    return OK;
}

/* ---- places ---- */

static enum err key_set(struct abd *a, struct abd_op *op, struct bytes key, struct abd_out *out)
{
    CHECK(key.n >= 1 && key.n <= KEY_MAX);
    op->key = op->key_inline;
    if (key.n > ABD_KEY_INLINE) {
        op->key = abd_alloc(a, key.n, out);
        if (op->key == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
    }
    bytes_copy(op->key, key);
    op->key_len = (uint16_t)key.n;
    return OK;
}

static void key_free(struct abd *a, struct abd_op *op)
{
    if (op->key != op->key_inline) {
        heap_free(a->heap, op->key, op->key_len);
    }
}

enum err abd_op_take(struct abd *a, struct bytes key, uint64_t expires_at_ns, struct abd_out *out,
                     struct abd_op **ret)
{
    struct abd_op *op;
    uint16_t place;
    enum err err;

    /* ABD-14: the index and the RPC layer cannot end a tail to get its memory. */
    if (a->tail_bytes > heap_limit(a->heap) / 64 && heap_used(a->heap) > heap_limit(a->heap) / 2) {
        (void)abd_relieve(a, out);
    }
    if (a->taken_n == a->config.ops_max &&
        (a->alarms[ABD_ALARM_TAIL].head == ABD_NONE || !abd_relieve(a, out))) {
        return ERR_BUSY;
    }
    place = a->places[a->taken_n++];
    op = &a->ops[place];
    err = key_set(a, op, key, out);
    if (err != OK) {
        a->places[--a->taken_n] = place;
        return err;
    }
    /* Only what a round does not set; the rest of a place is whatever its last user left. */
    if (place >= a->used_n) {
        a->used_n = (uint16_t)(place + 1);
    }
    abd_round_open(a, &op->round, place);
    op->value = NULL;
    op->rmw = NULL;
    op->repeat = NULL;
    op->stage = NULL;
    op->name.lane = op->vote.origin.lane = 0;
    op->has_plan = op->needs_flush = false;
    op->vote.value_len = op->value_cap = 0;
    op->vote.tag = op->vote.own = (struct tag){0};
    op->vote.tombstone = op->vote.headed = op->vote.damaged = op->stale = op->doubt = false;
    op->expires_at_ns = expires_at_ns;
    op->gc = abd_flight_enter(a);
    timer_enter(a, op, place);
    a->counters.ops++;
    *ret = op;
    return OK;
}

void abd_op_give(struct abd *a, struct abd_op *op)
{
    CHECK(op->round.outstanding == 0 && op->phase != ABD_PHASE_FREE);
    if (!abd_round_is_tail(&op->round)) {
        a->counters.ops--;
    } else {
        a->tail_bytes -= op->tail_bytes;
    }
    if (op->has_plan) {
        abd_attempt_hand_over(a, op);
    }
    if (op->repeat != NULL) {
        abd_repeat_free(a, op);
    }
    if (op->stage != NULL) {
        abd_stage_free(a, op);
    }
    abd_flight_leave(a, op->gc);
    timer_leave(a, op);
    abd_round_clear_alarm(a, &op->round);
    if (op->rmw != NULL) {
        abd_rmw_free(a, op); /* It needs the key to find the operation that waits behind it. */
    }
    key_free(a, op);
    heap_free(a->heap, op->value, op->value_cap);
    op->phase = ABD_PHASE_FREE;
    a->places[--a->taken_n] = abd_place(a, op);
}

void abd_op_remove_deadline(struct abd *a, struct abd_op *op)
{
    timer_leave(a, op);
}

void abd_op_expire_soon(struct abd *a, struct abd_op *op)
{
    if (op->timer_at != ABD_NONE) {
        op->expires_at_ns = a->now_ns;
        timer_fix(a, op->timer_at);
    }
}

void abd_op_linger(struct abd *a, struct abd_op *op)
{
    timer_leave(a, op);
    abd_round_set_alarm(a, &op->round, ABD_ALARM_TAIL, ABD_TAIL_NS);
    op->tail_bytes = op->value_cap;
    a->tail_bytes += op->tail_bytes;
    a->counters.ops--;
}

enum err abd_pool_init(struct abd *a)
{
    uint32_t n = a->config.ops_max;

    for (size_t i = 0; i < ABD_ALARMS_N; i++) {
        a->alarms[i] = (struct abd_list){.head = ABD_NONE, .tail = ABD_NONE};
    }
    a->ops = heap_alloc(a->heap, n * sizeof(*a->ops));
    a->timers = heap_alloc(a->heap, n * sizeof(*a->timers));
    a->places = heap_alloc(a->heap, n * sizeof(*a->places));
    if (a->ops == NULL || a->timers == NULL || a->places == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    for (uint32_t i = 0; i < n; i++) {
        a->ops[i].phase = ABD_PHASE_FREE;
        a->places[i] = (uint16_t)i;
    }
    return OK;
}

void abd_pool_fini(struct abd *a)
{
    for (uint16_t i = 0; i < a->used_n; i++) {
        struct abd_op *op = &a->ops[i];

        if (op->phase != ABD_PHASE_FREE) {
            if (op->repeat != NULL) {
                abd_repeat_free(a, op);
            }
            if (op->stage != NULL) {
                abd_stage_free(a, op);
            }
            abd_rmw_free(a, op);
            key_free(a, op);
            heap_free(a->heap, op->value, op->value_cap);
        }
    }
    heap_free(a->heap, a->limbo, a->limbo_n);
    heap_free(a->heap, a->ops, a->config.ops_max * sizeof(*a->ops));
    heap_free(a->heap, a->timers, a->config.ops_max * sizeof(*a->timers));
    heap_free(a->heap, a->places, a->config.ops_max * sizeof(*a->places));
}
