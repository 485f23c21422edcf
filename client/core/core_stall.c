// SPDX-License-Identifier: Apache-2.0
/*
 * Leaves a replica whose disk stalls (CLI-45). It still acknowledges datagrams and answers reads of
 * keys that nobody writes, so it is neither silent nor down. A late request does not tell which
 * replica it waits for, and may also wait for a busy key. So all voters get a probe, whose answer
 * waits for nothing but the next flush.
 *
 * If a majority answers and one replica does not, its operations move at once, because reads of the
 * same keys may be queued behind them. Otherwise they stay: repeating a write takes several
 * flushes, and gains nothing if all disks have become slow.
 */
#include "client/core/core_internal.h"
#include "client/core/core_reach.h"
#include "common/arithmetic.h"

static const uint64_t CHECK_NS = UINT64_C(10000000);
static const uint64_t STALL_NS = UINT64_C(50000000);

enum {
    STALL_WRITES = 4,  /* A stall also lasts for so many mean writes. */
    WRITE_FLUSHES = 2, /* A record waits for the running flush, and then for its own. */
    SMOOTHING = 8,
};

/* If all disks have become slow, probes tell that sooner than writes do. */
static uint64_t limit_ns(const struct core *c)
{
    uint64_t ns = greater(c->stall.write_ns, core_round_trip_ns(c));

    for (uint32_t group = 0; group < c->map.groups_n; group++) {
        ns = greater(ns, WRITE_FLUSHES * c->speed.near[group].flush_ns);
    }
    return STALL_NS + STALL_WRITES * ns;
}

/* Long values and scans take their time at any replica. */
static bool is_watched(const struct op *o)
{
    return o->value_len <= CORE_TIMED_BYTES && o->op != CLIENT_SCAN && !core_op_has_place(o->op) &&
           (o->inner == NULL || o->inner->only_at == 0);
}

static bool is_enabled(const struct core *c)
{
    return c->spill && c->config.probes && !planted(c->plants, CORE_PLANT_WAITS_FOR_DISK) &&
           !planted(c->plants, CORE_PLANT_KEEPS_SLOW);
}

void core_stall_watch(struct core *c)
{
    if (c->stall.due_ns == UINT64_MAX && is_enabled(c)) {
        c->stall.due_ns = c->now_ns + STALL_NS / 4;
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

void core_stall_suspect(struct core *c, uint32_t shard, uint32_t group)
{
    if (!core_has_seen_disks(c) || !is_enabled(c) || c->stall.is_probing) {
        return;
    }
    for (uint32_t left = core_places_able(c, shard, group); left != 0; left &= left - 1) {
        (void)core_probe_wait_ns(c, (uint32_t)__builtin_ctz(left), shard, group);
    }
    c->stall.is_probing = true;
    c->stall.shard = shard;
    c->stall.group = group;
    c->stall.began_ns = core_speed_clock(c);
    c->stall.due_ns = lesser(c->stall.due_ns, c->now_ns + CHECK_NS);
}

static struct session *leave(struct core *c, uint32_t place, uint64_t waited_ns)
{
    const uint32_t bit = UINT32_C(1) << place;
    const bool is_news = c->stall.last != bit;
    const uint64_t probed_ns = core_speed_clock(c) - c->stall.began_ns;

    /* The next replica gets twice as long, so that writes do not move in circles. */
    if (is_news && probed_ns < c->stall.tolerated_ns && c->now_ns < c->stall.tolerated_until_ns) {
        c->stall.is_probing = true;
        return NULL;
    }
    if (is_news) {
        c->stall.tolerated_ns = 2 * probed_ns;
        c->stall.tolerated_until_ns = c->now_ns + CORE_PACE_NS;
    }
    c->stall.last = bit;
    outliers_eject(&c->speed.outliers, c->speed.peers, place,
                   (struct excess){waited_ns, waited_ns, SPEED_KINDS}, c->now_ns);
    return core_session(c, place, c->stall.shard);
}

/* A probe may be queued behind a long value. But some clients transfer those all the time. */
static uint64_t probe_timeout_ns(const struct core *c)
{
    const uint64_t transfer_ns = rpc_progress_ns(c->rpc), ns = limit_ns(c);

    return transfer_ns != 0 && c->now_ns < transfer_ns + ns ? 2 * ns : ns;
}

/* Ends the probing when every disk has been seen to work, or one has been silent for too long. */
static struct session *judge_probes(struct core *c)
{
    const uint32_t shard = c->stall.shard, group = c->stall.group;
    uint32_t quick_n = 0, slowest = UINT32_MAX;
    uint64_t longest_ns = 0;

    for (uint32_t left = core_places_able(c, shard, group); left != 0; left &= left - 1) {
        const uint32_t place = (uint32_t)__builtin_ctz(left);
        uint64_t waited_ns;

        if (core_session(c, place, shard)->progress_ns >= c->stall.began_ns) {
            quick_n++;
            continue;
        }
        waited_ns = core_probe_wait_ns(c, place, shard, group);
        if (waited_ns == UINT64_MAX) { /* Its requests may have taken all slots. */
            waited_ns = core_speed_clock(c) - c->stall.began_ns;
        }
        if (waited_ns >= longest_ns) {
            longest_ns = waited_ns;
            slowest = place;
        }
    }
    c->stall.is_probing = slowest != UINT32_MAX && longest_ns < probe_timeout_ns(c);
    if (slowest == UINT32_MAX || c->stall.is_probing) {
        return NULL;
    }
    if (quick_n < core_majority(c, group)) { /* No coordinator would do better. */
        core_pace_note_write(c, longest_ns); /* CLI-46 */
        c->stall.last = 0;                   /* It may only have been the first to flush. */
        return NULL;
    }
    return leave(c, slowest, longest_ns);
}

struct session *core_stall_check(struct core *c)
{
    const struct op *o = find_longest_wait(c);
    struct session *stalled = NULL;

    CHECK(c->spill);
    if (c->stall.is_probing) {
        stalled = judge_probes(c);
    } else if (o != NULL && stalled_ns(c, o) >= limit_ns(c) / 4) {
        core_stall_suspect(c, o->shard, o->group);
    }
    c->stall.due_ns = o == NULL && !c->stall.is_probing ? UINT64_MAX : c->now_ns + CHECK_NS;
    return stalled;
}
