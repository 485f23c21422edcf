// SPDX-License-Identifier: Apache-2.0
/* Reassembly of long messages from fragments of any size, in any order (RPC-21). */
#include "trusted/rpc/rpc_internal.h"

struct rpc_in *rpc_in_open(struct rpc *r, uint32_t total)
{
    struct rpc_in *in = heap_zalloc(r->heap, sizeof(*in));
    uint8_t *block = heap_alloc_brief(r->heap, total);

    if (in == NULL || block == NULL) {
        heap_free(r->heap, in, sizeof(*in));
        heap_free(r->heap, block, total);
        r->counters.no_memory++;
        return NULL;
    }
    in->block = block;
    in->total = total;
    r->bulk_n += total > RPC_MEDIUM_MAX;
    return in;
}

void rpc_in_close(struct rpc *r, struct rpc_in *in)
{
    r->bulk_n -= in->total > RPC_MEDIUM_MAX;
    heap_free(r->heap, in->block, in->total);
    heap_free(r->heap, in, sizeof(*in));
}

struct bytes rpc_in_detach(struct rpc *r, struct rpc_in *in)
{
    struct bytes body = {.p = in->block, .n = in->total};

    r->bulk_n -= in->total > RPC_MEDIUM_MAX;
    r->body_block = in->block;
    r->body_block_n = in->total;
    heap_free(r->heap, in, sizeof(*in));
    return body;
}

enum rpc_in_verdict rpc_in_take(struct rpc_in *in, const struct rpc_frame *f)
{
    const struct rpc_range range = {f->offset, f->offset + (uint32_t)f->body.n};

    if (f->total != in->total) {
        return RPC_IN_REFUSED;
    }
    /* A fragment that would leave too many gaps is dropped, and comes again like a lost one. */
    if (rpc_ranges_add(&in->got, range)) {
        memcpy(in->block + f->offset, f->body.p, f->body.n);
    }
    return in->got.upto == in->total ? RPC_IN_COMPLETE : RPC_IN_TAKEN;
}

void rpc_in_refuse(struct rpc *r, struct rpc_session *s, const struct rpc_frame *f)
{
    s->refusal = (struct rpc_refusal){.seq = f->seq, .slot = f->slot, .of = (uint8_t)f->kind};
    s->due |= RPC_DUE_REFUSAL;
    rpc_session_dirty(r, s);
}
