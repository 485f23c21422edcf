// SPDX-License-Identifier: Apache-2.0
#include "client/core/core_tunnels.h"

#include "client/core/core_internal.h"

/* Operations leave so many slots of the session free. Otherwise a busy executor would seem dead. */
enum { RESERVED_SLOTS = 16 };

void core_tunnels_attach(struct core *c, struct core_tunnels *k)
{
    c->tunnels = k;
}

uint32_t core_tunnels_able(const struct core *c, uint32_t *ret_near)
{
    const uint32_t able = core_places_able(c, 0, 0);

    *ret_near = able & c->speed.near[0].one;
    return able;
}

enum err core_tunnels_call(struct core *c, uint64_t now_ns, uint32_t place, struct bytes request,
                           void *owner)
{
    const struct client_request m = {.op = CLIENT_TUNNEL, .timeout_ms = 1, .value = request};
    struct core_tunnel_call *calls = c->tunnels->calls;
    struct session *s = core_session(c, place, 0);
    struct rpc_question q = {.value = request};
    uint32_t i = 0;

    core_hear(c, now_ns);
    if (c->now_ns >= c->speed.probe_at_ns) { /* A sender may submit nothing else. */
        core_probe_all(c);
    }
    if (!s->open) {
        return ERR_CLOSED;
    }
    s->reserved = RESERVED_SLOTS;
    while (i < CORE_TUNNEL_CALLS_MAX && calls[i].owner != NULL) {
        i++;
    }
    if (i == CORE_TUNNEL_CALLS_MAX || s->in_rpc >= s->limit) {
        return ERR_BUSY;
    }
    q.cookie = (uint64_t)TUNNELS_CALL_COOKIE << 24 | (uint32_t)++calls[i].serial << 8 | i;
    q.head_len = (uint8_t)client_request_encode_head(&m, q.head);
    if (rpc_call(c->rpc, c->now_ns, s->index, &q, &calls[i].call) != OK) {
        return ERR_BUSY;
    }
    calls[i].owner = owner;
    s->in_rpc++;
    return OK;
}

static void release(struct core *c, struct core_tunnel_call *k)
{
    struct session *s = &c->sessions[k->call.session & INDEX_SLOT_MASK];

    k->owner = NULL;
    if (s->index == k->call.session && s->in_rpc > 0) {
        s->in_rpc--;
        core_pump(c, s);
    }
}

void core_tunnels_cancel(struct core *c, const void *owner)
{
    for (size_t i = 0; i < CORE_TUNNEL_CALLS_MAX; i++) {
        struct core_tunnel_call *k = &c->tunnels->calls[i];

        if (k->owner == owner) {
            rpc_cancel(c->rpc, &k->call);
            release(c, k);
            return;
        }
    }
}

void core_tunnels_ended(struct core *c, const struct rpc_event *e)
{
    struct core_tunnel_call *k =
        c->tunnels == NULL ? NULL : &c->tunnels->calls[e->cookie % CORE_TUNNEL_CALLS_MAX];
    struct client_response m;

    if (k == NULL || k->owner == NULL || k->serial != (uint16_t)(e->cookie >> 8)) {
        return;
    }
    if (e->kind == RPC_EVENT_FAILED || client_response_decode(e->body, &m) != OK) {
        m = (struct client_response){.status = ERR_CLOSED};
    }
    c->tunnels->ended(k->owner, m.status, m.value);
    release(c, k);
}

void core_tunnels_pushed(struct core *c, const struct rpc_event *e)
{
    const uint32_t place = (e->session & INDEX_SLOT_MASK) / SHARDS_MAX;
    struct mbytes room;

    if (c->tunnels != NULL) {
        c->tunnels->pushed(c->tunnels->arg, place, (struct bytes){e->body.p + 1, e->body.n - 1});
    }
    if (rpc_reply_begin(c->rpc, e->request, 1, &room) == OK) {
        room.p[0] = 0;
        rpc_reply_send(c->rpc, e->request, 1);
    }
}
