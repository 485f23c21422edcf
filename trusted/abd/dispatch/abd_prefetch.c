// SPDX-License-Identifier: Apache-2.0
/* Announces the keys that a burst of steps will look up, so that their cache misses overlap.
 * Nothing here changes what a step does. */
#include "trusted/abd/core/abd_core.h"

void abd_expect(struct abd *a, struct abd_expected *run, struct bytes key)
{
    if (run->n++ < STORE_AHEAD) {
        run->keys[run->keys_n] = key;
        run->stores[run->keys_n] = a->store;
        run->keys_n += key.n > 0;
        return;
    }
    store_prefetch_next(a->store, key);
}

void abd_expect_begin(struct abd_expected *run)
{
    if (run->keys_n > 1) {
        store_prefetch_across(run->stores[0], run->stores, run->keys, run->keys_n);
    }
    run->n = STORE_AHEAD;
}

static bool begins_with_lookup(const struct abd *a, const struct client_request *r)
{
    bool is_blind = r->op == CLIENT_PUT || r->op == CLIENT_DELETE;

    return !client_op_is_batch(r->op) && !(is_blind && store_is_below(a->store, a->greatest_ts));
}

void abd_expect_request(struct abd *a, struct abd_expected *run, const struct client_request *r)
{
    abd_expect(a, run, begins_with_lookup(a, r) ? r->key : (struct bytes){0});
}

void abd_expect_answer(struct abd *a, struct abd_expected *run, uint64_t cookie)
{
    const struct abd_op *op =
        abd_cookie_op(cookie) < a->used_n ? &a->ops[abd_cookie_op(cookie)] : NULL;
    /* These store their value once the peer has it. */
    const bool stores =
        op != NULL && (op->phase == ABD_PHASE_OFFER || op->phase == ABD_PHASE_DIRECT);

    abd_expect(a, run, stores ? abd_key(op) : (struct bytes){0});
}
