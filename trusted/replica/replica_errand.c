// SPDX-License-Identifier: Apache-2.0
/* Calls to members that belong to no operation, such as lazy copies (ABD-25). They are given up
 * when their member goes down. */
#include "trusted/replica/replica_internal.h"

struct replica_errand *replica_errand_new(struct replica *r, uint8_t shard, uint8_t member,
                                          size_t room)
{
    size_t bytes = sizeof(struct replica_errand) + room;
    struct replica_errand *e = heap_alloc_brief(r->heap, bytes);

    if (e != NULL) {
        *e = (struct replica_errand){.member = member, .shard = shard, .bytes = (uint32_t)bytes};
        r->errands.bytes += bytes;
    }
    return e;
}

static void release(struct replica *r, struct replica_errand *e)
{
    if (e->link != NULL) {
        *e->link = e->next;
    }
    if (e->next != NULL) {
        e->next->link = e->link;
    }
    r->errands.bytes -= e->bytes;
    heap_free(r->heap, e, e->bytes);
}

/* `answer` is empty if there is none. */
static void end(struct replica *r, struct replica_errand *e, struct bytes answer)
{
    if (e->body[0] == TXN_ABSENCE_MARK && answer.n == 0) {
        replica_absence_owe(r, e->shard, e->member);
    }
    release(r, e);
}

void replica_errand_send(struct replica *r, struct replica_errand *e)
{
    const struct rpc_question q = {.cookie = REPLICA_ERRAND_COOKIE | (uint64_t)(uintptr_t)e,
                                   .value = {e->body, e->len}};
    const struct replica_peers *peers = &r->shards.peers[e->shard];

    if (!peers->member_up[e->member] ||
        rpc_call(r->rpc, r->now_ns, peers->member_session[e->member], &q, &e->call) != OK) {
        end(r, e, (struct bytes){0});
        return;
    }
    e->link = &r->errands.sent;
    e->next = r->errands.sent;
    if (e->next != NULL) {
        e->next->link = &e->next;
    }
    r->errands.sent = e;
}

void replica_errand_ended(struct replica *r, const struct rpc_event *event)
{
    end(r, (struct replica_errand *)(uintptr_t)(event->cookie & ~REPLICA_ERRAND_COOKIE),
        event->body);
}

void replica_errands_drop(struct replica *r, uint8_t shard, uint8_t member)
{
    for (struct replica_errand *e = r->errands.sent, *next; e != NULL; e = next) {
        next = e->next;
        if (e->member == member && e->shard == shard) {
            rpc_cancel(r->rpc, &e->call);
            end(r, e, (struct bytes){0});
        }
    }
}

void replica_errands_fini(struct replica *r)
{
    for (struct replica_errand *e = r->errands.sent, *next; e != NULL; e = next) {
        next = e->next;
        release(r, e);
    }
    for (unsigned i = 0; i < CLUSTER_MAX; i++) {
        if (r->lazy.filling[i] != NULL) {
            release(r, r->lazy.filling[i]);
        }
    }
}
