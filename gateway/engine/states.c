// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/states.h"

#include "gateway/engine/internal.h"

#define TO(state) (1U << (state))

static const unsigned call_transitions[] = {
    [CALL_RECEIVED] = TO(CALL_RUNNING) | TO(CALL_DONE),
    [CALL_RUNNING] = TO(CALL_QUEUED) | TO(CALL_READY) | TO(CALL_DONE),
    [CALL_QUEUED] = TO(CALL_RECEIVED) | TO(CALL_DONE), /* by session_splice */
    [CALL_READY] = TO(CALL_DIRECT) | TO(CALL_BATCHED) | TO(CALL_FORWARDED),
    [CALL_DIRECT] = TO(CALL_READY) | TO(CALL_DONE),
    [CALL_BATCHED] = TO(CALL_READY) | TO(CALL_PARKED) | TO(CALL_DONE),
    [CALL_FORWARDED] = TO(CALL_READY) | TO(CALL_DONE),
    [CALL_PARKED] = TO(CALL_READY) | TO(CALL_DONE),
    [CALL_DONE] = 0,
};

static const unsigned batch_transitions[] = {
    [BATCH_WAITING] = TO(BATCH_READING) | TO(BATCH_ENDING),
    [BATCH_READING] = TO(BATCH_VALIDATING) | TO(BATCH_RUNNABLE) | TO(BATCH_RESTARTING),
    [BATCH_VALIDATING] = TO(BATCH_RUNNABLE),
    [BATCH_RUNNABLE] = TO(BATCH_EVALUATING),
    [BATCH_EVALUATING] =
        TO(BATCH_SUSPENDED) | TO(BATCH_PAUSED) | TO(BATCH_READING) | TO(BATCH_WRITING),
    [BATCH_SUSPENDED] = TO(BATCH_RUNNABLE),
    [BATCH_PAUSED] = TO(BATCH_RUNNABLE),
    [BATCH_WRITING] = TO(BATCH_COMMITTING),
    [BATCH_COMMITTING] = TO(BATCH_RESTARTING) | TO(BATCH_REQUEUING) | TO(BATCH_ENDING),
    [BATCH_RESTARTING] = TO(BATCH_READING),
    [BATCH_REQUEUING] = TO(BATCH_WAITING),
    [BATCH_ENDING] = 0,
};

static const unsigned place_transitions[] = {
    [PLACE_AT_MAIN] = TO(PLACE_LEAVING),
    [PLACE_LEAVING] = TO(PLACE_AT_EXTRA) | TO(PLACE_AT_MAIN), /* The move may be called off. */
    [PLACE_AT_EXTRA] = TO(PLACE_RETURNING),
    [PLACE_RETURNING] = TO(PLACE_AT_MAIN),
};

void place_enter(struct session *s, enum place_state next)
{
    CHECK((place_transitions[s->placement.state] & TO(next)) != 0);
    s->placement.state = next;
}

void call_enter(struct call *c, enum call_state next)
{
    CHECK((call_transitions[c->state] & TO(next)) != 0);
    c->state = next;
}

void batch_enter(struct batch *b, enum batch_state next)
{
    CHECK((batch_transitions[b->state] & TO(next)) != 0);
    b->state = next;
}
