// SPDX-License-Identifier: Apache-2.0
#include "trusted/rpc/rpc_ranges.h"

bool rpc_ranges_add(struct rpc_ranges *g, struct rpc_range add)
{
    uint32_t first = 0, past, kept;
    bool is_prefix = add.start <= g->upto;

    if (add.end <= g->upto) {
        return true;
    }
    while (first < g->n && g->at[first].end < add.start) {
        first++;
    }
    for (past = first; past < g->n && g->at[past].start <= add.end; past++) {
        add.start = g->at[past].start < add.start ? g->at[past].start : add.start;
        add.end = g->at[past].end > add.end ? g->at[past].end : add.end;
    }
    /* The ranges from `first` to before `past` merge into the new one. */
    kept = is_prefix ? 0 : first + 1;
    if (kept + g->n - past > RPC_RANGES_MAX) {
        return false;
    }
    memmove(g->at + kept, g->at + past, (g->n - past) * sizeof(g->at[0]));
    g->n = kept + g->n - past;
    if (is_prefix) {
        g->upto = add.end;
    } else {
        g->at[first] = add;
    }
    return true;
}

static uint32_t overlap(struct rpc_range a, uint32_t start, uint32_t end)
{
    start = a.start > start ? a.start : start;
    end = a.end < end ? a.end : end;
    return start < end ? end - start : 0;
}

uint32_t rpc_ranges_missing(const struct rpc_ranges *g, uint32_t start, uint32_t end)
{
    uint32_t n = overlap((struct rpc_range){g->upto, UINT32_MAX}, start, end);

    for (uint32_t i = 0; i < g->n; i++) {
        n -= overlap(g->at[i], start, end);
    }
    return n;
}

struct rpc_range rpc_ranges_gap(const struct rpc_ranges *g, uint32_t from)
{
    from = from > g->upto ? from : g->upto;
    for (uint32_t i = 0; i < g->n; i++) {
        if (from < g->at[i].start) {
            return (struct rpc_range){from, g->at[i].start};
        }
        from = from > g->at[i].end ? from : g->at[i].end;
    }
    return (struct rpc_range){from, UINT32_MAX};
}

void rpc_ranges_to_ack(const struct rpc_ranges *g, struct rpc_frame *ack)
{
    ack->kind = RPC_FRAME_RANGE_ACK;
    ack->offset = g->upto;
    ack->body = (struct bytes){(const uint8_t *)g->at, g->n * sizeof(g->at[0])};
}

void rpc_ranges_of_ack(const struct rpc_frame *ack, struct rpc_ranges *ret)
{
    CHECK(ack->body.n <= sizeof(ret->at));
    ret->upto = ack->offset;
    ret->n = (uint32_t)(ack->body.n / sizeof(ret->at[0]));
    bytes_copy((uint8_t *)ret->at, ack->body);
}
