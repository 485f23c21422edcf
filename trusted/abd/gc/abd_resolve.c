// SPDX-License-Identifier: Apache-2.0
/*
 * Ends a round of collection without a member that is dead or slow, because writes of the listed
 * keys wait for it (COL-13). A member that is not sealed goes back by itself. A sealed one asks the
 * others, since either all members finish a round or none does (COL-14).
 */
#include "common/check.h"
#include "trusted/abd/gc/abd_gc.h"

enum { ASK_MS = 1000, AGAIN_MS = 1 };

static void end_own_round(struct abd *a, struct abd_out *out)
{
    for (uint32_t i = 0; i < BATCHES_MAX; i++) {
        struct abd_batch *b = a->batch.places[i];

        if (b != NULL && b->kind == BATCH_KIND_COLLECT && !abd_round_is_tail(&b->round)) {
            abd_batch_fail(a, b, ERR_UNAVAILABLE, out);
        }
    }
    CHECK(!a->gc.collect.active);
}

/* The leader seals itself before it asks anybody else to, and is never the first to go back. */
static bool are_all_seals_final(const struct abd *a, uint8_t final)
{
    return (final | a->self_bit | abd_gc_leader(a)) == a->all;
}

static void ask_others(struct abd *a, struct abd_out *out)
{
    struct abd_collect *c = &a->gc.collect;
    const struct collect_ask m = {.step = abd_gc_leader(a) == a->self_bit ? COLLECT_UNSEAL
                                                                          : COLLECT_INQUIRE,
                                  .round = a->gc.round,
                                  .gc = a->flight.stamp};
    struct abd_batch *b;

    if (abd_batch_take(a, a->now_ns + ASK_MS * ABD_MS + 2 * a->pace.round_trip_ns, out, &b) != OK) {
        return;
    }
    c->active = c->is_resolving = true;
    c->step = m.step;
    c->round = m.round;
    c->final = 0;
    b->kind = BATCH_KIND_COLLECT;
    abd_flight_leave(a, b->gc); /* No barrier waits for it. */
    b->quorum = (struct abd_quorum){.voters = a->all, .need = a->config.members_n};
    abd_batch_enter(a, b, BATCH_COLLECT_ROUND, out);
    if (abd_buffer_room(a, &b->body, COLLECT_ASK_HEAD, out) != OK) {
        abd_batch_fail(a, b, ERR_ENCLAVE_MEMORY, out);
        return;
    }
    collect_ask_put_head(&(struct writer){.to = {b->body.p, COLLECT_ASK_HEAD}}, &m, 0);
    b->body.n = COLLECT_ASK_HEAD;
    b->answered = a->self_bit;
    abd_batch_pursue(a, b, out);
}

void abd_resolve_begin(struct abd *a, struct abd_out *out)
{
    if (a->gc.collect.active) {
        end_own_round(a, out); /* From here on this leader sends no FINISH. */
    } else if (!a->gc.sealed) {
        a->gc.is_awaited = false;
        abd_gc_restore(a, out);
    } else if (abd_has_plant(a, ABD_PLANT_UNSEALS_ALONE)) {
        abd_gc_decide(a, COLLECT_WENT_BACK, out);
    } else if (are_all_seals_final(a, 0)) {
        abd_gc_decide(a, COLLECT_FINISHED, out);
    } else {
        ask_others(a, out);
    }
    if (a->gc.listed_n != 0) {
        a->gc.collect.at_ns = a->now_ns + AGAIN_MS * ABD_MS;
    }
}

/* Returns whether the batch has served its purpose. */
static bool take_status(struct abd *a, struct abd_batch *b, uint8_t bit, enum err status,
                        struct abd_out *out)
{
    struct abd_collect *c = &a->gc.collect;

    b->answered |= bit;
    c->final |= status == OK ? bit : 0;
    if (status == COLLECT_FINISHED || status == COLLECT_WENT_BACK) {
        abd_gc_decide(a, status, out);
    } else if (are_all_seals_final(a, c->final)) {
        abd_gc_decide(a, COLLECT_FINISHED, out);
    } else if (b->answered == a->all) {
        a->gc.seal = SEAL_INHERITED; /* Nobody knows, but all are there for another round. */
    }
    return !abd_gc_is_undecided(a, c->round);
}

bool abd_resolve_answer(struct abd *a, struct abd_batch *b, uint8_t bit, struct bytes body,
                        struct abd_out *out)
{
    struct abd_collect *c = &a->gc.collect;
    struct collect_answer m;

    if (abd_gc_is_undecided(a, c->round)) {
        if (collect_answer_decode(body, c->step, &m) != OK || m.status == ERR_BUSY) {
            return false;
        }
        if (!take_status(a, b, bit, m.status, out)) {
            return true;
        }
    }
    c->active = c->is_resolving = false;
    c->at_ns = a->now_ns + a->config.collect_ns;
    abd_batch_drop(a, b, out);
    return true;
}
