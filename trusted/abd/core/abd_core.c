// SPDX-License-Identifier: Apache-2.0
/* What all parts need besides operations and rounds. */
#include "trusted/abd/core/abd_core.h"

void abd_begin_sweep(struct abd *a)
{
    a->sweeping = true;
    a->sweep_at = 0;
}

void abd_peer_leaves(struct abd *a, uint8_t peer)
{
    a->up = (uint8_t)(a->up & ~abd_bit(peer));
    a->sweep_clear = (uint8_t)(a->sweep_clear & ~abd_bit(peer));
    abd_begin_sweep(a);
}

NOINLINE enum err abd_find_with(struct abd *a, struct bytes key, enum hold_rule holds,
                                struct store_entry *ret)
{
    enum err err;

    *ret = (struct store_entry){0};
    err = store_find_with(a->store, key, holds, ret);
    CHECK(err == OK || err == ERR_NOT_FOUND || err == ERR_LOST || err == ERR_HELD);
    return err == ERR_NOT_FOUND ? OK : err;
}

void abd_refuse(struct abd_out *out, enum err err)
{
    out->answer = (struct peer_answer){.kind = PEER_REFUSED, .err = err};
}

void abd_begin_step(struct abd *a, uint64_t now_ns, struct abd_out *out)
{
    CHECK(now_ns >= a->now_ns);
    a->now_ns = now_ns;
    a->takes_lazy = false;
    abd_out_clear(out);
    if (a->limbo != NULL) {
        heap_free(a->heap, a->limbo, a->limbo_n);
        a->limbo = NULL;
    }
}
