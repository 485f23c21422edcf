// SPDX-License-Identifier: Apache-2.0
/* What an operation does when a member fails it, in any phase. */
#include "trusted/abd/register/abd_register.h"

void abd_no_vote(struct abd *a, struct abd_op *op, uint8_t bit, struct abd_out *out)
{
    abd_round_no_vote(a, &op->round, bit);
    abd_pursue(a, op, out);
}

uint8_t abd_own_refusal(struct abd *a, enum err why)
{
    if (why == ERR_HELD) {
        return (uint8_t)(a->self_bit | (a->quorum.voters & ~abd_pace_preferred(a)));
    }
    return a->self_bit;
}

/* ABD-9, ABD-10: once too many have said no, waiting does not help. A write stands here at least,
 * so its outcome is unknown; a get had no effect and says why. True: that was the end. */
bool abd_on_refused(struct abd *a, struct abd_op *op, uint8_t bit, enum err why,
                    struct abd_out *out)
{
    bool memory = why == ERR_ENCLAVE_MEMORY || why == ERR_HOST_MEMORY;

    op->vote.refused |= bit == a->self_bit ? abd_own_refusal(a, why) : bit;
    if (!abd_vote_is_hopeless(&op->vote, a->quorum)) {
        if (bit == a->self_bit && why == ERR_HELD) {
            /* A voter may be dead and not yet down. */
            abd_round_set_alarm(a, &op->round, ABD_ALARM_STUCK, abd_stuck_ns(a));
        }
        return false;
    }
    if (op->kind == ABD_OP_WRITE) {
        abd_finish(a, op, ERR_INDETERMINATE, out);
    } else {
        abd_finish(a, op, memory ? why : ERR_UNAVAILABLE, out);
    }
    return true;
}
