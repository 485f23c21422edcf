// SPDX-License-Identifier: Apache-2.0
/* Looks ahead in the datagram under way. Nothing here changes anything. */
#include "trusted/rpc/rpc_internal.h"

bool rpc_peek(const struct rpc *r, struct bytes *rest, struct bytes *ret, uint64_t *ret_user)
{
    /* This skips frames that were taken meanwhile, and those of a session that has ended. */
    struct reader frames = {
        .rest = rest->p == NULL || rest->n > r->rx_frames.rest.n ? r->rx_frames.rest : *rest};
    struct rpc_frame f;

    while (frames.rest.n != 0 && rpc_frame_decode(&frames, &f) == OK) {
        if (f.kind == RPC_FRAME_REQUEST) {
            *rest = frames.rest;
            *ret = f.body;
            *ret_user = r->rx_session->user;
            return true;
        }
    }
    *rest = (struct bytes){r->rx, 0};
    return false;
}
