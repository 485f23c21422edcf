// SPDX-License-Identifier: Apache-2.0
/* Asks the voters what a lease has left, for read-modify-writes and for the reads that need one. */
#include "trusted/abd/rmw/abd_txn.h"

enum {
    AGREE_MS = 50,    /* Stopwatches that differ by more are worth waiting for another one, */
    PATIENCE_MS = 50, /* but for no longer than this and a round trip. */
    REREADS_MAX = 3,  /* A key that is replaced more often than that has a fresh lease. */
};

/* Who has replaced the lease, perhaps by its tombstone, has no stopwatch for it any more. */
static bool was_replaced(const struct abd_expiry *x)
{
    for (uint8_t i = 0; i < x->said_n; i++) {
        if (x->said_ms[i] == PEER_LEFT_REPLACED) {
            return true;
        }
    }
    return false;
}

/* EXP-2: what is left is the time until a majority of the stopwatches has run out. */
static void conclude(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_expiry *x = &op->rmw->expiry;
    uint64_t ttl_ms = value_head_decode(op->value).ttl_ms;
    uint64_t left_ms = x->said_ms[abd_has_plant(a, ABD_PLANT_ONE_CLOCK) ? 0 : a->quorum.need - 1];

    abd_op_enter(a, op, ABD_PHASE_WAIT, out);
    if (left_ms != 0 && was_replaced(x) && x->rereads < REREADS_MAX) {
        x->rereads++;
        op->rmw->behind = true;
        abd_rmw_go(a, op, out);
        return;
    }
    x->judged = abd_lease_of(op);
    x->left_ms = left_ms < ttl_ms ? left_ms : ttl_ms;
    x->suspected = false;
    a->counters.expiry_disputed += x->said_ms[0] == 0 && left_ms > AGREE_MS;
    if (x->after_read) {
        abd_rmw_read_done(a, op, out);
    } else {
        abd_rmw_go(a, op, out);
    }
}

static void count(struct abd *a, struct abd_op *op, uint8_t bit, uint64_t left_ms,
                  struct abd_out *out)
{
    struct abd_expiry *x = &op->rmw->expiry;
    uint64_t least, verdict;

    if ((a->quorum.voters & bit & ~op->vote.voted) != 0) {
        uint8_t at = x->said_n++;

        for (; at > 0 && x->said_ms[at - 1] > left_ms; at--) {
            x->said_ms[at] = x->said_ms[at - 1];
        }
        x->said_ms[at] = left_ms;
        op->vote.voted |= bit;
    }
    if (x->said_n < a->quorum.need) {
        return;
    }
    least = x->said_ms[0];
    verdict = x->said_ms[a->quorum.need - 1];
    if (verdict == 0 || (least != 0 && verdict - least <= AGREE_MS) || op->round.outstanding == 0) {
        conclude(a, op, out);
    } else if (op->round.alarm != ABD_ALARM_PAUSE) {
        abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE,
                            PATIENCE_MS * ABD_MS + a->pace.round_trip_ns);
    }
}

void abd_expiry_ask(struct abd *a, struct abd_op *op, bool after_read, struct abd_out *out)
{
    op->rmw->expiry.after_read = after_read;
    op->rmw->expiry.said_n = 0;
    op->vote.voted = 0;
    abd_op_enter(a, op, ABD_PHASE_LEASE, out);
    abd_round_widen(a, &op->round);
    abd_pursue(a, op, out);
    count(a, op, a->self_bit, abd_lease_left(a, abd_key(op), abd_lease_of(op)), out);
}

void abd_expiry_answer(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                       struct abd_out *out)
{
    count(a, op, bit, m->left_ms, out);
}

bool abd_expiry_nudge(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    if (op->rmw->expiry.said_n < a->quorum.need) {
        return false;
    }
    conclude(a, op, out);
    return true;
}
