// SPDX-License-Identifier: Apache-2.0
/*
 * Leaves a coordinator whose disk stalls (CLI-45). Such a replica still acknowledges datagrams and
 * answers quorum reads, so it is neither silent nor down. It only completes no writes. A write may
 * also wait for a busy key, so a probe decides: its answer waits for nothing but the next flush.
 *
 * New operations avoid it early, which costs nothing if the suspicion is wrong. Those under way
 * move later, because repeating a write takes several flushes, and all disks may have become slow.
 */
#include "client/core/core_internal.h"
#include "common/arithmetic.h"

static const uint64_t CHECK_NS = UINT64_C(20000000);
static const uint64_t STALL_NS = UINT64_C(50000000);

enum {
    STALL_WRITES = 4, /* A stall also lasts for so many mean writes. */
    PACE_SHARE = 6,   /* Operations move after this share of their pace (CLI-46). */
    SMOOTHING = 8,
};

static uint64_t limit_ns(const struct core *c)
{
    return STALL_NS + STALL_WRITES * greater(c->stall.write_ns, core_round_trip_ns(c));
}

/* Long values and scans take their time at any replica. */
static bool is_watched(const struct op *o)
{
    return o->value_len <= CORE_TIMED_BYTES && o->op != CLIENT_SCAN && !core_op_has_place(o->op) &&
           (o->inner == NULL || o->inner->only_at == 0);
}

void core_stall_watch(struct core *c)
{
    if (c->stall.due_ns == UINT64_MAX && c->spill &&
        !planted(c->plants, CORE_PLANT_WAITS_FOR_DISK) &&
        !planted(c->plants, CORE_PLANT_KEEPS_SLOW)) {
        c->stall.due_ns = c->now_ns + STALL_NS / 2;
    }
}

void core_stall_note_write(struct core *c, const struct op *o, const struct op_call *call)
{
    const uint64_t took_ns = core_speed_clock(c) - call->began_ns;
    uint64_t *mean_ns = &c->stall.write_ns;

    core_session(c, call->place, o->shard)->progress_ns = core_speed_clock(c);
    core_pace_note_write(c, took_ns);
    *mean_ns = ((SMOOTHING - 1) * *mean_ns + lesser(took_ns, limit_ns(c))) / SMOOTHING;
}

/* For how long the operation's coordinator has completed neither it, nor a write or probe. */
static uint64_t stalled_ns(const struct core *c, const struct op *o)
{
    const struct op_call *call = &o->calls[0];

    return core_speed_clock(c) -
           greater(call->began_ns, core_session(c, call->place, o->shard)->progress_ns);
}

static const struct op *find_longest_wait(const struct core *c)
{
    const struct op *found = NULL;

    for (uint32_t i = 0; i < c->ops_n; i++) {
        const struct op *o = core_op_at(c, i);

        if (o->state == OP_CALLED && o->calls_n == 1 && o->calls[0].live && is_watched(o) &&
            (found == NULL || stalled_ns(c, o) > stalled_ns(c, found))) {
            found = o;
        }
    }
    return found;
}

/* CLI-46: whether so many of the other disks stall too that no coordinator would do better. */
static bool is_stall_shared(struct core *c, const struct op *o, uint32_t others)
{
    uint32_t quick_n = 0;

    for (; others != 0; others &= others - 1) {
        const uint32_t place = (uint32_t)__builtin_ctz(others);

        quick_n += core_probe_wait_ns(c, place, o->shard, o->group) < limit_ns(c);
    }
    return quick_n < core_majority(c, o->group);
}

static struct session *leave(struct core *c, const struct op *o, uint64_t waited_ns)
{
    const uint32_t place = o->calls[0].place, bit = UINT32_C(1) << place;
    const uint32_t others = core_places_able(c, o->shard, o->group) & ~bit;
    const uint64_t pace_ns = core_pace_ns(c, o);

    if ((uint32_t)__builtin_popcount(others) < core_majority(c, o->group)) {
        return NULL; /* Every coordinator needs that disk. */
    }
    if (core_is_paced(c, o) && is_stall_shared(c, o, others)) {
        core_pace_note_write(c, waited_ns);
        return NULL;
    }
    c->stall.last = bit;
    outliers_eject(&c->speed.outliers, c->speed.peers, place,
                   (struct excess){waited_ns, waited_ns, SPEED_KINDS}, c->now_ns);
    if (waited_ns >= pace_ns / PACE_SHARE &&
        (waited_ns >= c->stall.tolerated_ns || c->now_ns >= c->stall.tolerated_until_ns)) {
        /* The next coordinator gets twice as long, so that writes do not move in circles. */
        c->stall.tolerated_ns = 2 * waited_ns;
        c->stall.tolerated_until_ns = c->now_ns + pace_ns;
        return core_session(c, place, o->shard);
    }
    return NULL;
}

struct session *core_stall_check(struct core *c)
{
    const struct op *o = find_longest_wait(c);
    const uint64_t transfer_ns = rpc_progress_ns(c->rpc);

    CHECK(c->spill);
    c->stall.due_ns = o == NULL ? UINT64_MAX : c->now_ns + CHECK_NS;
    if (transfer_ns != 0 && c->now_ns < transfer_ns + limit_ns(c)) {
        return NULL; /* The request may be queued behind a long value. */
    }
    if (o == NULL || stalled_ns(c, o) < limit_ns(c) / 2) {
        return NULL;
    }
    if (core_probe_wait_ns(c, o->calls[0].place, o->shard, o->group) >= limit_ns(c) &&
        stalled_ns(c, o) >= limit_ns(c)) {
        return leave(c, o, stalled_ns(c, o));
    }
    return NULL;
}
