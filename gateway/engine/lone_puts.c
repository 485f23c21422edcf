// SPDX-License-Identifier: Apache-2.0
/* GW-74: where plain writes are staged commits, those that different connections start in one turn
 * share a commit. Each commit costs the replicas several messages, whatever it carries. */
#include "gateway/engine/internal.h"

enum {
    /* Commits of two gateways meet with a chance that grows with the square of their size. */
    PUTS_MAX = 64,
    BATCHES_SEARCHED = 8,
};

static uint32_t part_of(const struct call *c)
{
    return partitioning_part_of(&c->session->user->parts, key_in_store(c->uses->key));
}

bool step_is_lone_put(const struct call *c, const struct sequence *q)
{
    return q->n == 1 && !c->session->is_remote && step_prefers_commit(c) &&
           c->uses->need == NEED_NOTHING &&
           locks_find(&c->session->engine->locks, c->uses->key, c->uses->hash) == nullptr;
}

static bool takes_put(const struct batch *b, const struct call *c, const struct sequence *q)
{
    return b->takes_lone_puts && b->purpose == PURPOSE_SAVES_REQUESTS && b->steps_n < PUTS_MAX &&
           batch_takes(b, c->session->user, q) && part_of(TAILQ_FIRST(&b->steps)) == part_of(c);
}

struct batch *lone_puts_find_batch(const struct call *c, const struct sequence *q)
{
    struct batch *b = TAILQ_LAST(&c->session->engine->batches, batches);

    for (int i = 0; b != nullptr && i < BATCHES_SEARCHED; i++) {
        if (takes_put(b, c, q)) {
            return b;
        }
        b = TAILQ_PREV(b, batches, link);
    }
    return nullptr;
}
