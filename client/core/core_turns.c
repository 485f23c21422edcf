// SPDX-License-Identifier: Apache-2.0
/* CLI-29: reads for which a replica had no room take turns. They also go on trying after their
 * pauses, so none depends on being called from here. */
#include "client/core/core_internal.h"

void core_turn_await(struct core *c, struct op *o)
{
    if (op_is_read(o) && o->state == OP_PAUSED) {
        op_list_push(&c->turns, o);
    }
}

/* The walk costs little beside the long answer that causes it. */
void core_turn_give(struct core *c, struct session *s)
{
    uint32_t place = (uint32_t)(s - c->sessions) / SHARDS_MAX;
    uint32_t shard = (uint32_t)(s - c->sessions) % SHARDS_MAX;
    struct op *first = NULL;

    if (!s->up || s->leaving) {
        return;
    }
    for (struct op *o = c->turns.head; o != NULL; o = o->next) {
        if ((first == NULL || o->deadline_at_ns < first->deadline_at_ns) && o->shard == shard &&
            (c->map.at[o->group] >> place & 1) != 0) {
            first = o;
        }
    }
    if (first != NULL) {
        (void)core_call(c, first, s);
    }
}
