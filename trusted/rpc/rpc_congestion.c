// SPDX-License-Identifier: Apache-2.0
/*
 * Congestion control (RPC-25, ADR 4). Two limits are kept, and the smaller one is the window:
 *
 *   by_loss   follows CUBIC (RFC 9438), as the TCP flows on the same link do.
 *   by_delay  follows Swift (Kumar et al., SIGCOMM 2020), and keeps our own queue short. It is
 *             lifted for a while when cutting it does not shorten the queue.
 *
 * Both change once per round trip at most, and only if the window was in use.
 */
#include "trusted/rpc/rpc_internal.h"

static const uint64_t MS = UINT64_C(1000000);
static const uint64_t BASE_NS = 10000 * MS; /* how long a shortest round trip counts */
static const uint64_t COMPETE_NS = 5000 * MS;
static const uint64_t STALE_NS = 60000 * MS; /* an unused window says nothing about the path */
/* What may be queued on the way: above it the window shrinks. Five replicas and clients that share
 * two cores see 4 ms at full load without any network (ADR 4). */
static const uint64_t QUEUE_NS = 5 * MS;

static uint32_t window_min(const struct rpc_session *s)
{
    return RPC_WINDOW_MIN * s->mtu.bytes;
}

static void set_limit(struct rpc_session *s, uint32_t *limit, uint64_t bytes)
{
    *limit = (uint32_t)lesser(greater(bytes, window_min(s)), RPC_WINDOW_MAX);
    s->window = (uint32_t)lesser(s->congestion.by_loss, s->congestion.by_delay);
}

void rpc_window_reset(const struct rpc *r, struct rpc_session *s)
{
    struct rpc_congestion *c = &s->congestion;

    c->by_delay = RPC_WINDOW_MAX;
    c->before_loss = c->yield_flight = 0;
    c->used_ns = r->now_ns;
    set_limit(s, &c->by_loss, (uint64_t)RPC_WINDOW_START * r->config.datagram_bytes);
}

void rpc_window_wake(const struct rpc *r, struct rpc_session *s)
{
    if (r->now_ns - s->congestion.used_ns >= STALE_NS) {
        rpc_window_reset(r, s);
    }
}

/* The most that was in flight in this round trip and the one before. */
static uint32_t flight_top(const struct rpc_session *s)
{
    return (uint32_t)greater(s->flight_top, s->congestion.former_top);
}

/* A session that sends little has not caused the congestion that it sees. One that sends much has,
 * even if its window is larger still. */
static bool is_in_use(const struct rpc_session *s, uint32_t flight)
{
    return flight >= lesser(s->window / 2, (uint64_t)RPC_WINDOW_START * s->mtu.bytes);
}

/* ---- loss ---- */

void rpc_window_lost(struct rpc *r, struct rpc_session *s)
{
    struct rpc_congestion *c = &s->congestion;
    bool is_slow_start = c->before_loss == 0;

    /* The losses of one round trip are one sign of congestion. */
    if (!is_in_use(s, flight_top(s)) || (!is_slow_start && r->now_ns - c->lost_ns < s->srtt_ns)) {
        return;
    }
    c->undo_by_loss = c->by_loss;
    c->undo_before_loss = c->before_loss;
    c->before_loss = (uint32_t)lesser(c->by_loss, greater(flight_top(s), c->by_loss / 2));
    c->lost_ns = c->cut_ns = r->now_ns;
    set_limit(s, &c->by_loss, c->before_loss * UINT64_C(7) / 10);
    r->counters.window_cuts++;
}

/* No retransmission is acknowledged within half a round trip, so the fragments were only
 * overtaken. */
void rpc_window_found(const struct rpc *r, struct rpc_session *s)
{
    struct rpc_congestion *c = &s->congestion;

    if (c->undo_by_loss != 0 && r->now_ns - c->lost_ns < c->base_ns / 2) {
        c->before_loss = c->undo_before_loss;
        set_limit(s, &c->by_loss, c->undo_by_loss);
    }
    c->undo_by_loss = 0;
}

static int64_t cube_root(uint64_t n)
{
    uint64_t root = 0;

    for (uint64_t bit = 1 << 20; bit != 0; bit >>= 1) {
        uint64_t x = root | bit;

        root = x * x * x <= n ? x : root;
    }
    return (int64_t)root;
}

/* RFC 9438 §4.2: W(t) = C (t - K)^3 + W_max in datagrams and seconds, with C = 0.4. */
static uint64_t cubic(const struct rpc_session *s, uint64_t since_ns)
{
    const struct rpc_congestion *c = &s->congestion;
    int64_t k_ms = cube_root(c->before_loss * UINT64_C(750000000) / s->mtu.bytes);
    int64_t ms = (int64_t)lesser(since_ns / MS, 100000) - k_ms;
    int64_t bytes = c->before_loss + ms * ms * ms / 1000000 * s->mtu.bytes / 2500;

    return bytes > 0 ? (uint64_t)bytes : 0;
}

static void grow_by_loss(const struct rpc *r, struct rpc_session *s)
{
    struct rpc_congestion *c = &s->congestion;
    uint64_t bytes = 2 * (uint64_t)c->by_loss;

    if (c->before_loss != 0) {
        bytes = lesser(cubic(s, r->now_ns - c->lost_ns), c->by_loss * UINT64_C(3) / 2);
        bytes = greater(bytes, (uint64_t)c->by_loss + s->mtu.bytes);
    }
    set_limit(s, &c->by_loss, bytes);
}

/* ---- delay ---- */

static uint64_t base_of(const struct rpc_congestion *c)
{
    return lesser(c->base_ns, c->old_base_ns);
}

/* The shortest round trip of the last ten to twenty seconds. It does not age while others keep the
 * queue full, for their queue would then pass for distance. */
static uint64_t base_rtt(const struct rpc *r, struct rpc_congestion *c, uint64_t rtt_ns)
{
    if (c->base_ns == 0 ||
        (r->now_ns - c->base_at_ns >= BASE_NS && r->now_ns >= c->competes_until_ns + BASE_NS)) {
        c->old_base_ns = c->base_ns == 0 ? rtt_ns : c->base_ns;
        c->base_ns = rtt_ns;
        c->base_at_ns = r->now_ns;
    }
    c->base_ns = lesser(rtt_ns, c->base_ns);
    return base_of(c);
}

uint64_t rpc_base_rtt_ns(const struct rpc *r, uint32_t session)
{
    const struct rpc_session *s = rpc_session_find(r, session);

    return s == NULL ? 0 : base_of(&s->congestion);
}

/* If the queue were our own, half of the window would have left half of it at most. */
static bool is_foreign_queue(struct rpc_session *s, uint32_t flight, uint64_t queue_ns)
{
    struct rpc_congestion *c = &s->congestion;

    if (c->yield_flight != 0) {
        c->yield_queue_ns = greater(c->yield_queue_ns, queue_ns);
        if (s->window > greater(c->yield_flight / 2, window_min(s))) {
            return false;
        }
        if (queue_ns >= c->yield_queue_ns / 8 * 5) {
            return true;
        }
    }
    c->yield_flight = (uint32_t)lesser(flight, s->window);
    c->yield_queue_ns = queue_ns;
    return false;
}

static void cut_for_delay(struct rpc *r, struct rpc_session *s, uint32_t flight, uint64_t queue_ns)
{
    struct rpc_congestion *c = &s->congestion;
    uint64_t excess = s->window * UINT64_C(4) * (queue_ns - QUEUE_NS) / 5 / (base_of(c) + queue_ns);

    if (is_foreign_queue(s, flight, queue_ns) && !planted(r->plants, RPC_PLANT_ALWAYS_YIELDS)) {
        c->competes_until_ns = r->now_ns + COMPETE_NS;
        c->yield_flight = 0;
        set_limit(s, &c->by_delay, RPC_WINDOW_MAX);
        return;
    }
    set_limit(s, &c->by_delay, s->window - lesser(excess, s->window / 2));
    c->cut_ns = r->now_ns;
    r->counters.window_cuts++;
}

/* By half if nothing is queued, and by less the nearer the target is. */
static void grow_by_delay(struct rpc_session *s, uint64_t queue_ns)
{
    struct rpc_congestion *c = &s->congestion;
    uint64_t step = c->by_delay * (QUEUE_NS - queue_ns) / (2 * QUEUE_NS);

    set_limit(s, &c->by_delay, c->by_delay + step + s->mtu.bytes);
    if (s->window > c->yield_flight) {
        c->yield_flight = 0;
    }
}

static NOINLINE void adjust(struct rpc *r, struct rpc_session *s, uint32_t flight,
                            uint64_t queue_ns)
{
    struct rpc_congestion *c = &s->congestion;

    c->used_ns = r->now_ns;
    if (queue_ns > QUEUE_NS && r->now_ns >= c->competes_until_ns) {
        cut_for_delay(r, s, flight, queue_ns);
        return;
    }
    if (flight >= c->by_loss / 2) {
        grow_by_loss(r, s);
    }
    if (flight >= c->by_delay / 2 && queue_ns <= QUEUE_NS) {
        grow_by_delay(s, queue_ns);
    }
}

void rpc_window_sample(struct rpc *r, struct rpc_session *s, uint64_t rtt_ns, uint64_t sent_ns)
{
    struct rpc_congestion *c = &s->congestion;
    uint64_t queue_ns = lesser(rtt_ns - base_rtt(r, c, rtt_ns), RPC_DEAD_NS);
    uint32_t flight = s->flight_top;

    c->former_top = flight;
    s->flight_top = s->flight;
    /* What was sent before the last cut does not show its effect. */
    if (is_in_use(s, flight) && sent_ns >= c->cut_ns) {
        adjust(r, s, flight, queue_ns);
    }
}
