// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_REAP_WIRE_H
#define TRUSTED_WIRE_REAP_WIRE_H

/*
 * Bodies of REAP and REAPED: one phase of Paxos for a tombstone at each of several keys (EXP-8).
 *
 *   REAP    step u8 | writer u32 | number u64 | n u16 | items (base, ballot, key)
 *   REAPED  n u16 | items (state), in the order of the question
 *
 * An item is one of batch_wire.h, with the ballot in the place of the print. `writer` and `number`
 * are the id of the operation, which has no owner (RMW-17).
 */

#include "trusted/wire/batch_wire.h"
#include "trusted/wire/rmw_id.h"

enum reap_step {
    REAP_PREPARE_EXPIRED = 1, /* Promise where the timer has run out. */
    REAP_PREPARE_EVICTED,     /* Promise where the eviction policy allows it (EVI-4). */
    REAP_ACCEPT,              /* The asker has accepted these tombstones itself. */
    REAP_STEPS_END,
};

enum reap_state {
    REAP_CONTENDED = 0, /* The key has another tag, a greater ballot, or another proposal. */
    REAP_KEPT,          /* The timer or the policy says that the key stays. */
    REAP_VOTED,
    REAP_APPLIED, /* ACCEPT: this vote has decided it (RMW-18). */
    REAP_STATES_END,
};

enum { REAP_ITEMS = BATCH_TAG | BATCH_PRINT | BATCH_KEY, REAP_ASK_HEAD = 1 + 4 + 8 + 2 };

struct reap_ask {
    enum reap_step step;
    struct rmw_id op;
    struct batch_list list;
};

static inline void reap_ask_put_head(struct writer *w, const struct reap_ask *m, uint16_t n)
{
    put_u8(w, (uint8_t)m->step);
    put_u32(w, m->op.writer);
    put_u64(w, m->op.number);
    put_u16(w, n);
}

static inline enum err reap_ask_decode(struct bytes from, struct reap_ask *ret)
{
    struct reader r = {.rest = from};
    uint8_t step = get_u8(&r);

    if (step == 0 || step >= REAP_STEPS_END) {
        return ERR_MALFORMED;
    }
    ret->step = (enum reap_step)step;
    ret->op = (struct rmw_id){.writer = get_u32(&r), .owner = RMW_ORPHAN};
    ret->op.number = get_u64(&r);
    return batch_list_get(&r, REAP_ITEMS, 1, false, &ret->list);
}

#endif
