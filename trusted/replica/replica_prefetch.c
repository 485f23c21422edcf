// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/client_wire.h"
#include "trusted/wire/peer_wire.h"

static void expect_body(const struct replica *r, struct abd_expected *run, struct bytes body,
                        uint64_t user)
{
    struct client_request request;
    struct peer_ask m;

    if (!replica_is_member(user) && client_request_decode(body, &request) == OK) {
        const uint32_t group = r->only != NULL || request.key.n == 0
                                   ? request.group
                                   : slot_run(slot_of(&r->rule, request.key), r->members.groups_n);

        abd_expect_request(replica_prefetch_group(r, group)->abd, run, &request);
        return;
    }
    /* The first byte is the group. */
    if (replica_is_member(user) && body.n > 0 &&
        peer_ask_decode((struct bytes){body.p + 1, body.n - 1}, &m) == OK &&
        !peer_ask_is_batch(m.kind) && !peer_ask_is_copy(m.kind)) {
        abd_expect(replica_prefetch_group(r, body.p[0])->abd, run, m.key);
    } else {
        abd_expect(r->any_group->abd, run, (struct bytes){0});
    }
}

bool replica_prefetch_requests(const struct replica *r, struct replica_ahead *ahead)
{
    struct bytes bodies[STORE_AHEAD];
    uint64_t user;
    size_t n = 0;

    while (n < STORE_AHEAD && rpc_peek(r->rpc, &ahead->frames, &bodies[n], &user)) {
        n++;
    }
    if (n < 2) {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        expect_body(r, &ahead->run, bodies[i], user);
    }
    abd_expect_begin(&ahead->run);
    return n == STORE_AHEAD;
}

void replica_prefetch_request(const struct replica *r, struct replica_ahead *ahead)
{
    struct bytes body;
    uint64_t user;

    if (rpc_peek(r->rpc, &ahead->frames, &body, &user)) {
        expect_body(r, &ahead->run, body, user);
    } else {
        abd_expect(r->any_group->abd, &ahead->run, (struct bytes){0});
    }
}

static void expect_answer(const struct replica *r, struct abd_expected *run, uint64_t cookie)
{
    abd_expect_answer(replica_prefetch_group(r, replica_cookie_group(cookie))->abd, run, cookie);
}

void replica_prefetch_answer(const struct replica *r, struct abd_expected *run,
                             const uint64_t *cookies, size_t n)
{
    if (run->n == 0) {
        for (size_t i = 0; i < n && i < STORE_AHEAD; i++) {
            expect_answer(r, run, cookies[i]);
        }
        abd_expect_begin(run);
    }
    if (STORE_AHEAD < n) {
        expect_answer(r, run, cookies[STORE_AHEAD]);
    } else if (n > 1) {
        abd_expect(r->any_group->abd, run, (struct bytes){0});
    }
}
