// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/replica_tunnels.h"

#include "trusted/replica/replica_internal.h"

enum { HEAP_SHARE = 32 };

/* Only the answer to FIND is longer, and that question is asked again and again. */
_Static_assert(CLIENT_RESPONSE_HEAD_LEN + sizeof(uint64_t) <= RPC_SMALL_REPLY,
               "a message that was accepted is never called refused");

static bool push(void *arg, uint32_t session, const struct rpc_question *q, struct rpc_call *ret)
{
    struct replica *r = arg;

    return rpc_call(r->rpc, r->now_ns, session, q, ret) == OK;
}

static void cancel(void *arg, const struct rpc_call *call)
{
    rpc_cancel(((struct replica *)arg)->rpc, call);
}

/* Tunnels use no group's state, so they also work while this replica joins or leaves. */
void replica_on_tunnel(struct replica *r, const struct rpc_event *e, const struct client_request *m)
{
    const struct tunnels_port port = {r, replica_session_rules, push, cancel};
    uint8_t room[TUNNEL_ANSWER_MAX];
    struct writer answer = {.to = {room, sizeof(room)}};
    enum err err = r->shard != 0 ? ERR_USAGE : OK;

    if (err == OK && r->tunnels == NULL) {
        r->tunnels = tunnels_new(r->heap, heap_limit(r->heap) / HEAP_SHARE, &port);
    }
    if (err == OK) {
        err = r->tunnels == NULL
                  ? ERR_BUSY
                  : tunnels_serve(r->tunnels, r->now_ns, e->session, m->value, &answer);
    }
    replica_respond(r, e->request,
                    &(struct client_response){.status = err, .value = {room, answer.len}});
}
