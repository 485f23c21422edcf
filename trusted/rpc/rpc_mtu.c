// SPDX-License-Identifier: Apache-2.0
/*
 * Path MTU discovery without ICMP (RFC 8899; RPC-27, RPC-28). An attempt is two datagrams: a short
 * PING, and a probe of the size in question. A size has failed when only the short one is
 * answered, so neither a silent peer nor a long queue is taken for a narrow path. There is no
 * timer: a session probes when it has more to send than fits a datagram, or has lost something.
 */
#include "trusted/rpc/rpc_internal.h"

enum { FAILURES_MAX = 4, STEP = RPC_PING_FRAME_LEN };

static const uint64_t RAISE_NS = 30 * UINT64_C(1000000000); /* until a wider path is tried again */
static const uint64_t VERIFY_NS = 100 * UINT64_C(1000000);

_Static_assert((RPC_MTU_FLOOR - RPC_OVERHEAD) % STEP == 0 &&
                   (RPC_MTU_BASE - RPC_OVERHEAD) % STEP == 0 && RPC_MTU_BASE <= (int)DATAGRAM_MIN,
               "both sizes can be probed");

static uint32_t round_down(uint32_t bytes)
{
    return bytes - (bytes - RPC_OVERHEAD) % STEP;
}

static uint32_t ceiling(const struct rpc *r)
{
    return round_down(r->config.datagram_bytes);
}

/* Ends the attempts at one size, and says when the next is due. */
static void settle(const struct rpc *r, struct rpc_session *s)
{
    struct rpc_mtu *m = &s->mtu;

    m->probe = m->ping = m->failures = 0;
    m->is_probe_next = false;
    s->due &= (uint8_t)~RPC_DUE_MTU;
    if (m->too_big != 0 && m->too_big <= m->bytes + STEP) {
        m->too_big = 0;
        m->raise_at_ns = r->now_ns + RAISE_NS;
    }
    m->probe_at_ns = m->bytes >= ceiling(r) ? UINT64_MAX : m->raise_at_ns;
}

void rpc_mtu_init(const struct rpc *r, struct rpc_session *s, uint32_t known)
{
    s->mtu.bytes = known == 0 ? RPC_MTU_BASE : known;
    CHECK(s->mtu.bytes >= RPC_MTU_FLOOR && s->mtu.bytes <= r->config.datagram_bytes);
    settle(r, s);
}

void rpc_mtu_passed(struct rpc *r, struct rpc_session *s, uint32_t bytes)
{
    struct rpc_mtu *m = &s->mtu;

    if (m->probe != 0 && bytes == m->probe) {
        m->bytes = bytes > m->bytes ? bytes : m->bytes;
        m->unproven = 0;
        m->verify_at_ns = r->now_ns + VERIFY_NS;
        settle(r, s);
    }
}

/* Messages may be stuck while the size in use is in doubt, so those attempts follow each other by
 * round trips, and do not wait for time-outs that double. */
void rpc_mtu_ponged(struct rpc_session *s, uint32_t number)
{
    const struct rpc_mtu *m = &s->mtu;

    if (m->ping != 0 && number == m->ping && m->probe <= m->bytes) {
        s->due |= RPC_DUE_MTU;
    }
}

void rpc_mtu_suspect(struct rpc *r, struct rpc_session *s)
{
    struct rpc_mtu *m = &s->mtu;

    if (m->unproven <= RPC_MTU_FLOOR - RPC_OVERHEAD || r->now_ns < m->verify_at_ns ||
        planted(r->plants, RPC_PLANT_MTU_STAYS)) {
        return;
    }
    if (m->probe != round_down(m->bytes)) {
        settle(r, s);
        m->probe = round_down(m->bytes);
        m->probe_at_ns = r->now_ns;
    }
    if (r->now_ns >= m->probe_at_ns) {
        s->due |= RPC_DUE_MTU;
        rpc_session_dirty(r, s);
    }
}

static void give_up(struct rpc *r, struct rpc_session *s)
{
    struct rpc_mtu *m = &s->mtu;

    m->too_big = m->probe;
    if (m->probe <= m->bytes) {
        /* A black hole. The losses were no congestion, so the window starts anew. */
        m->bytes = m->probe > RPC_MTU_BASE ? RPC_MTU_BASE : RPC_MTU_FLOOR;
        m->unproven = 0;
        m->raise_at_ns = 0;
        s->backoff = 0;
        rpc_window_reset(r, s);
        r->counters.mtu_black_holes++;
    }
    settle(r, s);
}

/* False: the last attempt has ended the search for that size. */
static bool begin_attempt(struct rpc *r, struct rpc_session *s)
{
    struct rpc_mtu *m = &s->mtu;

    if (m->ping != 0 && !seq_newer(m->ping, s->ponged) && ++m->failures == FAILURES_MAX) {
        give_up(r, s);
        return false;
    }
    if (m->probe == 0) {
        m->probe = m->too_big == 0 ? ceiling(r) : round_down((m->bytes + m->too_big) / 2);
    }
    return true;
}

void rpc_mtu_write(struct rpc *r, struct rpc_session *s, struct writer *w)
{
    struct rpc_mtu *m = &s->mtu;
    struct rpc_frame f;

    if (!m->is_probe_next) {
        if (begin_attempt(r, s)) {
            f = rpc_path_ping(r, s, 0);
            rpc_frame_encode(w, &f);
            m->ping = s->pings;
            m->is_probe_next = true;
        }
        return;
    }
    f = rpc_path_ping(r, s, m->probe);
    for (uint32_t n = RPC_OVERHEAD; n < m->probe; n += STEP) {
        rpc_frame_encode(w, &f);
    }
    m->is_probe_next = false;
    m->probe_at_ns = r->now_ns + rpc_session_rto(s);
    s->due &= (uint8_t)~RPC_DUE_MTU;
    r->counters.mtu_probes++;
}
