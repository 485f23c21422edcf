// SPDX-License-Identifier: Apache-2.0
/*
 * ABD-26: a replica carries a client's look to its partner, and the answer back. The client judges
 * both answers as ever; the gain is that the looks of many clients share datagrams. Atomic reads
 * (replica_read.c) travel in the same way.
 */
#include "trusted/replica/replica_internal.h"

/* A longer round trip to the partner costs a get more than shared datagrams save. */
static const uint64_t NEAR_NS = 300000;

uint32_t replica_relay_crowd(struct replica_group *g)
{
    const struct replica *r = g->replica;
    uint8_t place;

    return replica_errands_have_room(r) && abd_partner(g->abd, &place) &&
                   rpc_base_rtt_ns(r->rpc, g->peers->member_session[g->member_at[place]]) < NEAR_NS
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

/* An errand that carries `body` to this place, with room to append to it, or NULL. */
static struct replica_errand *new_errand(struct replica_group *g, const struct rpc_event *e,
                                         uint8_t place, struct bytes body, size_t further_bytes)
{
    struct replica_errand *errand =
        replica_errand_new(g->replica, g->shard, g->member_at[place], 1 + body.n + further_bytes);

    if (errand != NULL) {
        errand->user = e->user;
        errand->request = e->request;
        errand->len = (uint32_t)(1 + body.n);
        errand->body[0] = LOOK_RELAY_MARK;
        memcpy(errand->body + 1, body.p, body.n);
    }
    return errand;
}

void replica_relay(struct replica_group *g, const struct rpc_event *e)
{
    struct replica *r = g->replica;
    struct replica_errand *errand = NULL;
    uint8_t place;

    if (may_read_all(r, e) && replica_errands_have_room(r) && abd_partner(g->abd, &place)) {
        errand = new_errand(g, e, place, e->body, 0);
    }
    if (errand == NULL) {
        decline(r, e->request);
    } else {
        replica_errand_send(r, errand);
    }
}

/* ---- the path of an atomic read (ATR-7) ---- */

/* The places that a READ or a CHECK has passed before this replica. */
static uint8_t path_of(const struct replica_group *g, const struct rpc_event *e,
                       const struct read_request *request)
{
    uint8_t sender;

    if (!replica_is_member(e->user)) {
        return 0;
    }
    sender = g->place_of[replica_member_of(e->user)];
    CHECK(sender < NODES_MAX); /* replica_read_has_path has said so. */
    return request->path != 0 ? request->path : (uint8_t)(1U << sender);
}

bool replica_read_has_path(const struct replica_group *g, const struct rpc_event *e,
                           const struct read_request *request)
{
    uint8_t sender;

    if (!replica_is_member(e->user)) {
        return abd_has_paths(g->abd);
    }
    sender = g->place_of[replica_member_of(e->user)];
    return abd_has_paths(g->abd) && sender != REPLICA_NOWHERE &&
           abd_path_is_valid(g->abd, path_of(g, e, request), sender);
}

bool replica_read_goes_on(const struct replica_group *g, const struct rpc_event *e,
                          const struct read_request *request)
{
    return abd_hops_left(g->abd, path_of(g, e, request)) != 0 &&
           !planted(g->replica->plants, REPLICA_PLANT_READ_ENDS_AT_MIDDLE);
}

struct replica_errand *replica_relay_check(struct replica_group *g, const struct rpc_event *e,
                                           const struct read_request *request, uint32_t n,
                                           size_t further_bytes)
{
    const uint8_t before = path_of(g, e, request);
    const uint8_t path = before == 0 ? 0 : (uint8_t)(before | 1U << g->self);
    const size_t head_len = read_check_head_len(path);
    struct replica_errand *errand = NULL;
    uint8_t place;

    if (replica_errands_have_room(g->replica) &&
        abd_next_hop(g->abd, before, before == 0 && request->wants_other_partner, &place)) {
        errand = new_errand(g, e, place, (struct bytes){e->body.p, e->body.n - request->check_len},
                            head_len + (size_t)n * LOOK_ITEM_LEN + further_bytes);
    }
    if (errand != NULL) {
        struct writer w = {.to = {errand->body + errand->len, head_len}};

        read_check_put_head(&w, g->replica->members.epoch,
                            request->spans_shards ? 0 : abd_gc_epoch(g->abd), (uint16_t)n, path);
        errand->len += (uint32_t)w.len;
    }
    return errand;
}

uint64_t replica_read_trip_ns(const struct replica_group *g, uint8_t member)
{
    const uint64_t trip_ns = rpc_base_rtt_ns(g->replica->rpc, g->peers->member_session[member]);

    return abd_has_long_paths(g->abd) ? greater(trip_ns, abd_majority_ns(g->abd)) : trip_ns;
}

/* ---- the answer ---- */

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
