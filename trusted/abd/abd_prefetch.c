// SPDX-License-Identifier: Apache-2.0
/* Asks for the memory that a burst of steps will need, so that their cache misses overlap. Nothing
 * here changes what a step does. */
#include "common/check.h"
#include "common/prefetch.h"
#include "trusted/abd/abd_internal.h"

void abd_expect(struct abd *a, const struct abd_expected *soon)
{
    size_t lanes_n = a->notes.heads == NULL ? 0 : soon->lanes_n;

    for (size_t i = 0; i < lanes_n; i++) {
        __builtin_prefetch(notes_lane_head(&a->notes, soon->lanes[i]));
    }
    if (soon->keys_n > 1) {
        store_prefetch(a->store, soon->keys, soon->keys_n);
    }
    for (size_t i = 0; i < lanes_n; i++) {
        const struct abd_note *n = *notes_lane_head(&a->notes, soon->lanes[i]);

        if (n != NULL) {
            prefetch(n, sizeof(*n) + 1);
        }
    }
}

bool abd_begins_with_lookup(const struct abd *a, const struct client_request *r)
{
    bool is_blind = r->op == CLIENT_PUT || r->op == CLIENT_DELETE;

    return !client_op_is_batch(r->op) && !(is_blind && store_is_below(a->store, a->greatest_ts));
}

void abd_expect_requests(const struct abd *a, size_t n)
{
    for (size_t i = a->taken_n; i < a->taken_n + n && i < a->config.ops_max; i++) {
        prefetch(&a->ops[a->places[i]], sizeof(struct abd_op));
    }
    PREFETCHES_COUNT();
}

size_t abd_expect_answers(struct abd *a, const uint64_t *cookies, size_t n, uint64_t *ret_users)
{
    const struct abd_op *ops[STORE_PREFETCH_MAX];
    struct abd_expected soon = {0};
    size_t ops_n = 0, users_n = 0;

    CHECK(n <= STORE_PREFETCH_MAX);
    for (size_t i = 0; i < n; i++) {
        if (abd_cookie_op(cookies[i]) < a->used_n) {
            ops[ops_n] = &a->ops[abd_cookie_op(cookies[i])];
            prefetch(ops[ops_n++], sizeof(struct abd_op));
        }
    }
    /* These store their value once the peer has it. */
    for (size_t i = 0; i < ops_n; i++) {
        if (ops[i]->phase == ABD_PHASE_OFFER || ops[i]->phase == ABD_PHASE_DIRECT) {
            __builtin_prefetch(ops[i]->value);
            abd_expected_add(&soon, abd_key(ops[i]), &ops[i]->name);
            ret_users[users_n++] = ops[i]->user;
        }
    }
    abd_expect(a, &soon);
    return users_n;
}
