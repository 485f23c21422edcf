// SPDX-License-Identifier: Apache-2.0
#include "common/prefetch.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/client_wire.h"
#include "trusted/wire/peer_wire.h"

static void expect_question(struct abd_expected *soon, struct bytes body)
{
    struct peer_ask m;

    /* The first byte is the group. */
    if (body.n > 0 && peer_ask_decode((struct bytes){body.p + 1, body.n - 1}, &m) == OK &&
        !peer_ask_is_batch(m.kind) && !peer_ask_is_copy(m.kind)) {
        abd_expected_add(soon, m.key, &m.name);
    }
}

static void expect_request(const struct abd *a, struct abd_expected *soon, struct bytes body)
{
    struct client_request m;

    if (client_request_decode(body, &m) == OK) {
        abd_expected_add(soon, abd_begins_with_lookup(a, &m) ? m.key : (struct bytes){0}, &m.name);
    }
}

static NOINLINE void expect_all(struct abd *a, const struct bytes *bodies, size_t n, uint64_t user)
{
    struct abd_expected soon = {0};

    if (!replica_is_member(user)) {
        abd_expect_requests(a, n);
    }
    for (size_t i = 0; i < n; i++) {
        if (replica_is_member(user)) {
            expect_question(&soon, bodies[i]);
        } else {
            expect_request(a, &soon, bodies[i]);
        }
    }
    abd_expect(a, &soon);
}

void replica_prefetch(const struct replica *r)
{
    struct bytes bodies[REPLICA_PREFETCH];
    uint64_t user;
    size_t n = rpc_peek(r->rpc, bodies, REPLICA_PREFETCH, &user);

    if (n > 1) {
        expect_all(r->groups[0]->abd, bodies, n, user);
    }
}

void replica_prefetch_answers(const struct replica *r, uint8_t member, const uint64_t *cookies,
                              size_t n)
{
    const struct replica_group *g = r->groups[0];
    const uint8_t place = g->place_of[member];
    uint64_t users[REPLICA_PREFETCH];
    size_t users_n;

    for (size_t i = 0; i < n && place != REPLICA_NOWHERE && g->calls[place] != NULL; i++) {
        if (abd_cookie_op(cookies[i]) < g->places_n) {
            __builtin_prefetch(&g->calls[place][abd_cookie_op(cookies[i])]);
        }
    }
    users_n = abd_expect_answers(g->abd, cookies, n, users);
    for (size_t i = 0; i < users_n; i++) {
        if (users[i] < OPS_MAX) {
            rpc_expect_reply(r->rpc, r->pending[users[i]].request);
        }
    }
}
