// SPDX-License-Identifier: Apache-2.0
/* The functions of batch.h that only stand between the layers above and a batch's members. */
#include "client/near.h"
#include "gateway/engine/evaluate.h"

uint64_t batch_number(const struct batch *b)
{
    return b->number;
}

struct call *batch_first_step(const struct batch *b)
{
    return TAILQ_FIRST(&b->steps);
}

bool batch_writes(const struct batch *b)
{
    return b->writes;
}

bool batch_has_met_conflict(const struct batch *b)
{
    return b->history.conflicts > 0;
}

uint32_t batch_read_flags(const struct batch *b)
{
    return b->history.avoids_near_reads ? 0 : CLIENT_READ_NEAR;
}

struct memory *batch_memory(struct batch *b)
{
    return &b->memory;
}

struct bytes cell_key(struct cell *cell)
{
    return copy_of(cell)->lock->key;
}

struct call *call_step(const struct call *c)
{
    return c->batch->evaluation->step;
}

bool call_is_within_step(const struct call *c)
{
    return c != call_step(c);
}

uint64_t batch_count_expired_fields(struct batch *b, uint64_t n)
{
    b->attempt.counts.fields_expired += n;
    return b->attempt.counts.fields_expired;
}

/* Only a few evaluations of a batch wait, because the write may not help. A batch that holds its
 * keys would block the write, and one that streams its reply cannot run again. */
bool batch_may_await_write(const struct batch *b)
{
    enum { WAITS_MAX = 3 };

    return (b->yielding_evaluation == 0 || b->evaluations_n - b->yielding_evaluation < WAITS_MAX) &&
           plan_is_optimistic(&b->plan) && b->stream == NULL;
}

void batch_await_write(struct batch *b)
{
    b->yielding_evaluation =
        b->yielding_evaluation == 0 ? b->evaluations_n : b->yielding_evaluation;
    b->is_closed = true; /* A newer step would need a wait of its own. */
    batch_expect_answer(b);
    batch_share_keys(b);
}

struct bytes batch_effects(const struct batch *b)
{
    return buffer_bytes(&b->effects);
}

bool batch_next_write(const struct batch *b, struct batch_write *w)
{
    struct avo_request unused;

    for (const struct copy *k = w->position == NULL ? b->copies : w->position->next; k != NULL;
         k = k->next) {
        if (key_space_of(k->lock->key) < KEY_SPACE_DATABASES &&
            cell_write_request(&k->cell, &unused)) {
            *w = (struct batch_write){k->lock->key, &k->cell, .sent_ms = b->attempt.asked_ms,
                                      .position = k};
            if (b->copies_n == 1 && k->cell.exists) {
                w->version = b->attempt.written;
            }
            return true;
        }
    }
    return false;
}

uint32_t batch_count_remote_steps(const struct batch *b)
{
    uint32_t n = 0;

    for (const struct call *c = b->user->forwarding == NULL ? NULL : TAILQ_FIRST(&b->steps);
         c != NULL; c = TAILQ_NEXT(c, step_link)) {
        n += c->session->is_remote;
    }
    return n;
}

bool batch_has_writing_step(const struct batch *b)
{
    const struct call *c = TAILQ_FIRST(&b->steps);

    while (c != NULL && !c->writes) {
        c = TAILQ_NEXT(c, step_link);
    }
    return c != NULL;
}

bool batch_is_plain(const struct batch *b)
{
    const struct call *c = b->user->has_slow_commits ? TAILQ_FIRST(&b->steps) : NULL;

    while (c != NULL && c->is_direct && (!c->writes || c->uses->need == NEED_NOTHING)) {
        c = TAILQ_NEXT(c, step_link);
    }
    return c == NULL && b->user->has_slow_commits;
}

void batch_expect_answer(struct batch *b)
{
    b->awaited++;
}
