// SPDX-License-Identifier: Apache-2.0
/* GW-74: writes that different connections begin in one turn share a commit. */
#include "gateway/engine/contention.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/internal.h"
#include "gateway/engine/key_names.h"

/* Each staged commit costs the replicas several messages, whatever it carries. But commits of two
 * gateways meet with a chance that grows with the square of their size. */
enum { MERGED_STEPS_MAX = 64, BATCHES_SEARCHED = 8 };

static uint32_t part_of(const struct call *c)
{
    return partitioning_part_of(&c->session->user->parts, key_in_store(c->uses->key));
}

/* The time of any other command can grow with its value, and the whole batch would wait for it. */
static bool is_quick(const struct call *c)
{
    return c->has_one_key && c->company == COMPANY_ANY && c->multi == nullptr &&
           c->waiter == nullptr && (c->command->flags & COMMAND_BLOCKING) == 0 &&
           ((c->command->categories & CAT_FAST) != 0 ||
            (c->command->flags & (COMMAND_DIRECT | COMMAND_DIVISIBLE)) != 0);
}

bool sequence_may_merge(const struct session *s, const struct sequence *q)
{
    const struct engine *e = s->engine;
    const struct call *first = TAILQ_FIRST(&s->ready), *c = first;

    /* Only a commit of one key tells its new version, which tracking may need. */
    if (!q->writes || q->keys_n != 1 || !s->user->stages_commits || s->is_remote ||
        s->leftover.has_left || e->commands->observer.needs_versions(e)) {
        return false;
    }
    for (size_t i = 0; i < q->n; i++, c = TAILQ_NEXT(c, step_link)) {
        if (!is_quick(c)) {
            return false;
        }
    }
    return (!first->is_direct || q->n > 1 || step_prefers_commit(first)) &&
           !contention_is_contended(e, first->uses->hash) &&
           locks_find(&e->locks, first->uses->key, first->uses->hash) == nullptr;
}

struct batch *sequence_find_merged(const struct session *s, const struct sequence *q)
{
    struct batch *b = TAILQ_LAST(&s->engine->batches, batches);

    for (int i = 0; b != nullptr && i < BATCHES_SEARCHED; i++) {
        if (b->takes_other_keys && b->steps_n + q->n <= MERGED_STEPS_MAX &&
            batch_takes(b, s->user, q) &&
            part_of(TAILQ_FIRST(&b->steps)) == part_of(TAILQ_FIRST(&s->ready)) &&
            batch_has_room_for_values(b, s, q)) {
            return b;
        }
        b = TAILQ_PREV(b, batches, link);
    }
    return nullptr;
}
