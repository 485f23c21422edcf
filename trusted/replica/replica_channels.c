// SPDX-License-Identifier: Apache-2.0
#include "trusted/replica/replica_channels.h"

#include "trusted/broker/broker.h"
#include "trusted/replica/replica_internal.h"

enum { HEAP_SHARE = 32 };

struct replica_channels {
    struct broker *broker;
    uint32_t calls_n;
    /* The cookie is the listener's slot and a serial number, since the event of a call that has
     * failed may come after the next has begun. */
    struct push_call {
        uint64_t cookie;
        struct rpc_call call;
    } pushes[BROKER_LISTENERS_MAX];
};

static bool push(void *arg, uint32_t listener, uint32_t session, struct bytes messages)
{
    struct replica *r = arg;
    struct push_call *p = &r->channels->pushes[listener];
    struct rpc_question q = {.head = {CHANNEL_PUSH}, .head_len = 1, .value = messages};

    q.cookie = p->cookie = (uint64_t)++r->channels->calls_n * BROKER_LISTENERS_MAX + listener;
    return rpc_call(r->rpc, r->now_ns, session, &q, &p->call) == OK;
}

static void cancel(void *arg, uint32_t listener)
{
    struct replica *r = arg;

    rpc_cancel(r->rpc, &r->channels->pushes[listener].call);
    r->channels->pushes[listener].cookie = UINT64_MAX;
}

static bool start(struct replica *r)
{
    struct broker_config config = {.heap = r->heap,

                                   .budget = heap_limit(r->heap) / HEAP_SHARE,
                                   .port = {r, replica_session_rules, push, cancel}};

    /* Clients know this key, so it is the bound on a chain that limits a lookup. */
    memcpy(config.hash_key, r->rule.cluster_id, sizeof(config.hash_key));
    r->channels = heap_zalloc(r->heap, sizeof(*r->channels));
    if (r->channels != NULL && (r->channels->broker = broker_new(&config)) == NULL) {
        replica_channels_fini(r);
    }
    return r->channels != NULL;
}

void replica_on_channels(struct replica *r, const struct rpc_event *e,
                         const struct client_request *m)
{
    struct channel_request request;
    struct mbytes room;
    size_t n;

    if (r->shard != 0 || m->group != 0 || replica_session_rules(r, e->session) == NULL ||
        channel_request_decode(m->value, &request) != OK) {
        replica_refuse_client(r, e->request, ERR_USAGE);
        return;
    }
    n = broker_answer_max(&request);
    if ((r->channels == NULL && !start(r)) ||
        rpc_reply_begin(r->rpc, e->request, CLIENT_RESPONSE_HEAD_LEN + n, &room) != OK) {
        replica_refuse_client(r, e->request, ERR_BUSY);
        return;
    }
    /* The broker may cancel calls, which is not allowed while an answer is being written. */
    rpc_reply_reserve(r->rpc, e->request);
    room = (struct mbytes){heap_alloc_brief(r->heap, n), n};
    if (room.p == NULL) {
        replica_refuse_client(r, e->request, ERR_BUSY);
        return;
    }
    n = broker_serve(r->channels->broker, r->now_ns, e->session, &request, room);
    replica_respond(r, e->request, &(struct client_response){.value = {room.p, n}});
    heap_free(r->heap, room.p, room.n);
    broker_send(r->channels->broker);
}

void replica_channels_answered(struct replica *r, const struct rpc_event *e)
{
    const uint32_t listener = e->cookie % BROKER_LISTENERS_MAX;

    if (r->channels != NULL && r->channels->pushes[listener].cookie == e->cookie) {
        broker_pushed(r->channels->broker, r->now_ns, listener, e->kind == RPC_EVENT_RESPONSE);
        if (e->kind == RPC_EVENT_RESPONSE) {
            broker_send(r->channels->broker);
        }
    }
}

void replica_channels_tick(struct replica *r)
{
    broker_tick(r->channels->broker, r->now_ns);
}

void replica_channels_fini(struct replica *r)
{
    if (r->channels != NULL) {
        broker_free(r->channels->broker);
        heap_free(r->heap, r->channels, sizeof(*r->channels));
        r->channels = NULL;
    }
}
