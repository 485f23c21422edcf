// SPDX-License-Identifier: Apache-2.0
/* Looks ahead in the datagram under way, and asks for the slots that will be needed. With deep
 * queues a slot has left the processor's caches between two uses. Nothing here changes anything. */
#include "common/prefetch.h"
#include "trusted/rpc/rpc_internal.h"

static ALWAYS_INLINE void fetch_answer(const struct rpc_session *s, uint32_t slot)
{
    if (s != NULL && slot < s->slots && s->answers[slot / RPC_CHUNK_SLOTS] != NULL) {
        prefetch(answer_at(s, slot), sizeof(struct rpc_answer));
    }
}

bool rpc_peek(const struct rpc *r, struct bytes *rest, struct bytes *ret, uint64_t *ret_user)
{
    /* This skips frames that were taken meanwhile, and those of a session that has ended. */
    struct reader frames = {
        .rest = rest->p == NULL || rest->n > r->rx_frames.rest.n ? r->rx_frames.rest : *rest};
    struct rpc_frame f;

    while (frames.rest.n != 0 && rpc_frame_decode(&frames, &f) == OK) {
        if (f.kind == RPC_FRAME_REQUEST) {
            fetch_answer(r->rx_session, f.slot);
            *rest = frames.rest;
            *ret = f.body;
            *ret_user = r->rx_session->user;
            return true;
        }
    }
    *rest = (struct bytes){r->rx, 0};
    return false;
}

size_t rpc_peek_cookies(const struct rpc *r, uint64_t ret[static RPC_SLOTS_CLIENT])
{
    struct reader frames = r->rx_frames;
    struct rpc_frame f;
    size_t n = 0;

    while (n < RPC_SLOTS_CLIENT && frames.rest.n != 0 && rpc_frame_decode(&frames, &f) == OK) {
        if (f.kind == RPC_FRAME_RESPONSE && f.slot < r->rx_session->asks_n) {
            prefetch(ask_at(r->rx_session, f.slot), offsetof(struct rpc_ask, key));
            ret[n++] = f.slot;
        }
    }
    for (size_t i = 0; i < n; i++) {
        const struct rpc_ask *a = ask_at(r->rx_session, (uint32_t)ret[i]);

        ret[i] = a->state == RPC_ASK_FREE ? UINT64_MAX : a->cookie;
    }
    return n;
}

void rpc_expect_reply(const struct rpc *r, struct rpc_request q)
{
    fetch_answer(rpc_session_find(r, q.session), q.slot);
    PREFETCHES_COUNT();
}
