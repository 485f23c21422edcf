// SPDX-License-Identifier: Apache-2.0
/* Requests that were made without knowing of a split (GROW-9, GROW-10). */
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/batch_wire.h"

enum {
    HEAD_LEN = 3,    /* the mark, the group, and the client's account */
    HEAP_SHARE = 16, /* Beyond this part of the heap under way, clients ask again later. */
};

/* The choice changes every 134 ms, so that a client gets past a voter that only refuses. */
static bool choose_voter(const struct replica *r, uint32_t group, uint8_t *ret)
{
    const struct replica_peers *peers = &r->shards.peers[replica_shard_of_group(r, group)];
    uint32_t up = 0;

    for (uint8_t i = 0; i < r->members.members_n; i++) {
        up |= (uint32_t)peers->member_up[i] << i & r->members.groups[group].voters;
    }
    if (up == 0) {
        return false;
    }
    for (uint64_t n = ((r->now_ns >> 27) + group) % (uint32_t)__builtin_popcount(up); n > 0; n--) {
        up &= up - 1;
    }
    *ret = (uint8_t)__builtin_ctz(up);
    return true;
}

void replica_forward(struct replica *r, const struct rpc_event *e, uint32_t group)
{
    struct replica_errand *errand = NULL;
    uint8_t member;

    if (!choose_voter(r, group, &member)) {
        replica_respond(r, e->request, &(struct client_response){.status = ERR_UNAVAILABLE});
        return;
    }
    if (r->errands.bytes < heap_limit(r->heap) / HEAP_SHARE) {
        errand =
            replica_errand_new(r, replica_shard_of_group(r, group), member, HEAD_LEN + e->body.n);
    }
    if (errand == NULL) {
        replica_respond(r, e->request, &(struct client_response){.status = ERR_BUSY});
        return;
    }
    errand->request = e->request;
    errand->len = (uint32_t)(HEAD_LEN + e->body.n);
    errand->body[0] = PEER_FORWARD_MARK;
    errand->body[1] = replica_cluster_group(r, group);
    errand->body[2] = replica_member_of(e->user);
    memcpy(errand->body + HEAD_LEN, e->body.p, e->body.n);
    replica_errand_send(r, errand);
}

/* Clients repeat a read whose outcome is unknown, and a write if it has a request id. */
void replica_forward_ended(struct replica *r, const struct replica_errand *errand,
                           struct bytes answer)
{
    const bool was_sent = errand->link != NULL;
    struct mbytes room;

    if (answer.n != 0 && rpc_reply_begin(r->rpc, errand->request, answer.n, &room) == OK) {
        memcpy(room.p, answer.p, answer.n);
        rpc_reply_send(r->rpc, errand->request, answer.n);
    } else {
        replica_respond(
            r, errand->request,
            &(struct client_response){.status = was_sent ? ERR_INDETERMINATE : ERR_BUSY});
    }
}

void replica_on_forwarded(struct replica *r, const struct rpc_event *e)
{
    struct rpc_event inner = *e;

    if (e->body.n <= HEAD_LEN || e->body.p[1] >= r->shards.cluster_groups) {
        replica_refuse_client(r, e->request, ERR_MALFORMED);
        return;
    }
    inner.user = replica_user_of_connection(replica_connection_of(e)) |
                 replica_user_of_shard(replica_shard_of(e->user)) | REPLICA_IS_FORWARDED |
                 replica_user_of_group(e->body.p[1]) | (uint64_t)REPLICA_PEER_CLIENT << 8 |
                 e->body.p[2];
    inner.body = (struct bytes){e->body.p + HEAD_LEN, e->body.n - HEAD_LEN};
    replica_on_client_request(r, &inner);
}

void replica_return_batch(struct replica *r, struct rpc_request to, const struct client_request *m)
{
    const unsigned fields = m->op == CLIENT_MPUT ? BATCH_STATES : BATCH_VALUES;
    const uint16_t n = get_u16(&(struct reader){.rest = m->value});
    struct writer w = {.to = {r->look, sizeof(r->look)}};

    put_u16(&w, n);
    for (uint16_t i = 0; i < n && !w.failed; i++) {
        batch_item_put(&w, fields, &(struct batch_item){.state = ERR_BUSY});
    }
    if (w.failed) {
        replica_refuse_client(r, to, ERR_MALFORMED);
    } else {
        replica_respond(r, to, &(struct client_response){.status = OK, .value = {w.to.p, w.len}});
    }
}
