// SPDX-License-Identifier: Apache-2.0
#include "client/flush.h"

#include "client/calls.h"
#include "os/clock.h"
#include "trusted/wire/view_wire.h"

enum {
    /* A replica flushes by itself within the longest flush interval, which is one second. */
    SELF_FLUSH_MS = 1500,
    RETRY_MS = 5,
};

static const uint64_t MS = UINT64_C(1000000);

struct flush_round {
    uint32_t pending, confirmed; /* Each node has a bit. */
    bool has_ended;
};

static void on_answer(void *owner, uint32_t place, const struct core_completion *done)
{
    struct flush_round *r = owner;

    r->pending &= ~(1U << place);
    r->confirmed |= done->status == OK ? 1U << place : 0;
    r->has_ended = r->pending == 0;
}

/* Asks the voters of one part to flush. Returns whether all have, or a majority once the others
 * have had the time to flush by themselves. */
static bool flush_part(struct avo_client *c, uint32_t part, uint64_t began_ms)
{
    uint8_t body[VIEW_REQUEST_MAX];
    struct core_request q = {
        .op = CLIENT_VIEW,
        .timeout_ms = c->options.timeout_ms,
        .value = {body, view_request_encode(&(struct view_request){.step = VIEW_FLUSH}, body)}};
    struct flush_round r = {0};
    uint32_t voters;
    bool is_flushed;

    if (!core_part(c->core, part, &q.shard, &q.group)) {
        return true;
    }
    voters = core_voters(c->core, q.group);
    for (uint32_t left = voters & core_places_up(c->core); left != 0; left &= left - 1) {
        q.place = (uint32_t)__builtin_ctz(left);
        r.pending |= client_call(c, &q, &r, on_answer, q.place) == AVO_OK ? 1U << q.place : 0;
    }
    do {
        client_run(c, &r.has_ended, clock_now_ns() + RETRY_MS * MS);
        is_flushed = r.confirmed == voters ||
                     (clock_now_ms() - began_ms >= SELF_FLUSH_MS &&
                      2 * __builtin_popcount(r.confirmed) > __builtin_popcount(voters));
    } while (!is_flushed && r.pending != 0);
    client_calls_forget(c, &r);
    return is_flushed;
}

static void serve_for(struct avo_client *c, uint64_t ms)
{
    client_run(c, &(bool){false}, clock_now_ns() + ms * MS);
}

static bool flush_all_parts(struct avo_client *c)
{
    const uint64_t began_ms = clock_now_ms();
    uint64_t advanced_ms = began_ms;
    uint32_t parts_n = core_parts(c->core);

    for (uint32_t part = 0; part < parts_n;) {
        if (flush_part(c, part, began_ms)) {
            part++;
            advanced_ms = clock_now_ms();
        } else if (clock_now_ms() - advanced_ms > SELF_FLUSH_MS + c->options.timeout_ms) {
            return false;
        } else {
            serve_for(c, RETRY_MS);
        }
        if (parts_n != core_parts(c->core)) { /* A split has renumbered the parts. */
            parts_n = core_parts(c->core);
            part = 0;
        }
    }
    return true;
}

enum avo_status client_flush(struct avo_client *c, uint64_t generation)
{
    const enum avo_status status = client_admit(c, 0);
    bool is_flushed;

    if (status != AVO_OK) {
        return status;
    }
    is_flushed = flush_all_parts(c);
    if (c->generation != generation) {
        return client_refuse(c, AVO_UNAVAILABLE,
                             "the cluster has lost data meanwhile, perhaps some of these writes");
    }
    return is_flushed ? AVO_OK
                      : client_refuse(c, AVO_UNAVAILABLE,
                                      "no majority has confirmed that the last writes are safe");
}
