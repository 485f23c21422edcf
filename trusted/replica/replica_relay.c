// SPDX-License-Identifier: Apache-2.0
/*
 * ABD-26: a replica carries a client's look to its partner, and the answer back. The client judges
 * both answers as ever; the gain is that the looks of many clients share datagrams. Atomic reads
 * (replica_read.c) travel in the same way.
 */
#include "trusted/replica/replica_internal.h"

/* A longer round trip to the partner costs a get more than shared datagrams save. */
static const uint64_t NEAR_NS = 300000;

static bool can_relay(struct replica_group *g, bool wants_other_partner, uint8_t *ret_member)
{
    uint8_t place;

    if (g->replica->members.level < LEVEL_0_2 || !replica_errands_have_room(g->replica) ||
        !(wants_other_partner ? abd_other_partner(g->abd, &place) : abd_partner(g->abd, &place))) {
        return false;
    }
    *ret_member = g->member_at[place];
    return true;
}

uint32_t replica_relay_crowd(struct replica_group *g)
{
    const struct replica *r = g->replica;
    uint8_t member;

    return can_relay(g, false, &member) &&
                   rpc_base_rtt_ns(r->rpc, g->peers->member_session[member]) < NEAR_NS
               ? r->crowd.mean
               : 0;
}

/* The partner does not know the client's rules. */
static bool may_read_all(const struct replica *r, const struct rpc_event *e)
{
    for (uint32_t i = 0; (e->user & REPLICA_HAS_RULES) != 0 && i < r->look_ask.n; i++) {
        if (!replica_access_may_read(r, e->user, e->session, r->look_ask.keys[i])) {
            return false;
        }
    }
    return true;
}

static void decline(struct replica *r, struct rpc_request request)
{
    replica_respond(r, request, &(struct client_response){.status = ERR_UNAVAILABLE});
}

struct replica_errand *replica_relay_new(struct replica_group *g, const struct rpc_event *e,
                                         size_t further_bytes, bool wants_other_partner)
{
    struct replica_errand *errand = NULL;
    uint8_t member;

    /* The partner would take the group that an older client names for the real one (GROW-10). */
    if (can_relay(g, wants_other_partner, &member) && replica_only_group(e->user) == 0) {
        errand = replica_errand_new(g->replica, g->shard, member, 1 + e->body.n + further_bytes);
    }
    if (errand != NULL) {
        errand->user = e->user;
        errand->request = e->request;
        errand->len = (uint32_t)(1 + e->body.n);
        errand->body[0] = LOOK_RELAY_MARK;
        memcpy(errand->body + 1, e->body.p, e->body.n);
    }
    return errand;
}

void replica_relay(struct replica_group *g, const struct rpc_event *e)
{
    struct replica *r = g->replica;
    struct replica_errand *errand = may_read_all(r, e) ? replica_relay_new(g, e, 0, false) : NULL;

    if (errand == NULL) {
        decline(r, e->request);
    } else {
        replica_errand_send(r, errand);
    }
}

/* The request is admitted anew, because anything may have changed meanwhile. */
void replica_relay_ended(struct replica *r, const struct replica_errand *errand,
                         struct bytes answer)
{
    const struct rpc_event again = {.kind = RPC_EVENT_REQUEST,
                                    .session = errand->request.session,
                                    .user = errand->user,
                                    .request = errand->request,
                                    .body = {errand->body + 1, errand->len - 1}};

    if (answer.n == 0 || answer.p[0] != OK) {
        decline(r, errand->request);
    } else if (rpc_request_waits(r->rpc, errand->request)) {
        r->relayed = answer;
        r->relayed_by = errand->member;
        replica_on_client_request(r, &again);
        r->relayed = (struct bytes){0};
    }
}

void replica_on_relayed(struct replica *r, const struct rpc_event *e)
{
    struct rpc_event inner = *e;

    inner.body = (struct bytes){e->body.p + 1, e->body.n - 1};
    replica_on_client_request(r, &inner);
}
