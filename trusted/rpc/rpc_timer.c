// SPDX-License-Identifier: Apache-2.0
#include "trusted/rpc/rpc_internal.h"

/*
 * Retransmission (RPC-15) and dead peers (RPC-17). The time-out belongs to the session, not to the
 * slot: slots wait in the order in which they were sent, so the oldest is the first to expire and
 * nobody looks at the others.
 */

uint64_t rpc_session_rto(const struct rpc_session *s)
{
    uint64_t rto = s->rto_ns << (s->backoff < 8 ? s->backoff : 8);

    return rto < RPC_RTO_MAX_NS ? rto : RPC_RTO_MAX_NS;
}

static void record(struct rpc *r, struct rpc_session *s, uint64_t rtt_ns)
{
    uint64_t us = rtt_ns / 1000;
    uint32_t bucket = us == 0 ? 0 : 63 - (uint32_t)__builtin_clzll(us);

    bucket = bucket < RPC_RTT_BUCKETS ? bucket : RPC_RTT_BUCKETS - 1;
    s->rtt[bucket]++;
    r->counters.rtt[bucket]++;
    r->counters.rtt_sum_us += us;
}

/* RFC 6298 §2 with a floor for local networks. */
void rpc_session_measure(struct rpc *r, struct rpc_session *s, uint64_t rtt_ns)
{
    s->sampled_ns = r->now_ns;
    record(r, s, rtt_ns);
    if (rtt_ns > RPC_DEAD_NS) {
        rtt_ns = RPC_DEAD_NS; /* the clock is the host's: no sample may make us wait for ever */
    }
    if (s->srtt_ns == 0) {
        s->srtt_ns = rtt_ns;
        s->rttvar_ns = rtt_ns / 2;
    } else {
        uint64_t off = s->srtt_ns > rtt_ns ? s->srtt_ns - rtt_ns : rtt_ns - s->srtt_ns;

        s->rttvar_ns = (3 * s->rttvar_ns + off) / 4;
        s->srtt_ns = (7 * s->srtt_ns + rtt_ns) / 8;
    }
    s->rto_ns =
        s->srtt_ns + (4 * s->rttvar_ns > RPC_RTO_MIN_NS ? 4 * s->rttvar_ns : RPC_RTO_MIN_NS);
    s->backoff = 0;
    r->latest_srtt_ns = s->srtt_ns;
    /* The fastest answer tells of the way; others waited for what they asked. */
    rpc_window_sample(r, s, s->fastest_ns, r->now_ns - rtt_ns);
    s->fastest_ns = 0;
}

/* Once per time-out, however many slots share it. */
void rpc_session_back_off(struct rpc *r, struct rpc_session *s)
{
    uint64_t rto = rpc_session_rto(s);

    s->jitter_ns = prng_below(&r->prng, rto / 8 + 1);
    if (r->now_ns - s->backed_off_ns >= rto) {
        s->backed_off_ns = r->now_ns;
        if (rto < RPC_RTO_MAX_NS) {
            s->backoff++;
        }
    }
}

void rpc_session_resume(struct rpc *r, struct rpc_session *s)
{
    if (s->down) {
        s->down = false;
        s->backoff = 0;
        r->counters.sessions_down--;
        rpc_session_notice(r, s, RPC_NOTICE_UP);
        if (s->busy == 0) {
            link_take(&s->active);
        }
    }
    if (s->tosend.head != RPC_NIL || rpc_out_is_ready(&s->sending)) {
        rpc_session_dirty(r, s); /* what waited for the address */
    }
}

static uint64_t silent_since(const struct rpc_session *s)
{
    return s->heard_ns > s->asked_ns ? s->heard_ns : s->asked_ns;
}

static uint64_t ping_at(const struct rpc_session *s)
{
    uint64_t since = silent_since(s);

    return (since > s->pinged_ns ? since : s->pinged_ns) + RPC_PING_NS;
}

static void tick_peer(struct rpc *r, struct rpc_session *s)
{
    if (r->now_ns >= ping_at(s)) {
        s->due |= RPC_DUE_PING;
        s->pinged_ns = r->now_ns;
        rpc_session_dirty(r, s);
    }
    if (!s->down && r->now_ns >= silent_since(s) + RPC_DEAD_NS) {
        s->down = true;
        rpc_window_reset(r, s);
        rpc_path_lost(s); /* RPC-11: a forged source address does not outlast the forger */
        r->counters.sessions_down++;
        rpc_session_notice(r, s, RPC_NOTICE_DOWN);
    }
}

/* An answer that takes its time looks like a loss. So this cuts the window only if short requests
 * are what fills it, and puts the MTU in doubt only the second time. */
static void on_silence(struct rpc *r, struct rpc_session *s, const struct rpc_ask *a)
{
    rpc_session_back_off(r, s);
    if (s->flight - s->sending.flight >= s->window / 2) {
        rpc_window_lost(r, s);
    }
    if (s->sampled_ns == 0 && s->pings == 0) {
        s->due |= RPC_DUE_PING; /* RPC-15: a distant peer's answers all come too late to be timed */
    }
    if (a->tries > 1) {
        rpc_mtu_suspect(r, s);
    }
}

/* RPC-15: a request that the peer works on is repeated only in case its answer is lost. So the
 * intervals double, for as long as they stay short. */
static bool skips_repetition(struct rpc_ask *a, uint64_t patience)
{
    static const uint64_t INTERVAL_MAX_NS = 32 * UINT64_C(1000000);
    uint32_t interval = 1;

    a->waits++;
    while (2 * interval <= a->waits && 2 * patience * interval <= INTERVAL_MAX_NS) {
        interval *= 2;
    }
    return a->waits % interval != 0;
}

static void tick_requests(struct rpc *r, struct rpc_session *s, uint64_t patience)
{
    while (s->waiting.head != RPC_NIL) {
        uint16_t slot = s->waiting.head;
        struct rpc_ask *a = ask_at(s, slot);

        if (r->now_ns < a->sent_ns + patience) {
            return;
        }
        if ((a->flags & RPC_ASK_WORKING) == 0) {
            on_silence(r, s, a);
        } else if (skips_repetition(a, patience)) {
            rpc_ask_pop(s, &s->waiting, a);
            a->sent_ns = r->now_ns;
            rpc_ask_enqueue(s, &s->waiting, a, slot);
            continue;
        }
        rpc_ask_send_again(r, s, slot);
    }
}

/* RPC-35: where the path reorders, the probe and its PING can overtake late fragments, and would
 * have them declared lost. So the upper limit of the time-out does not apply there. */
static uint64_t expires_at(const struct rpc *r, const struct rpc_session *s,
                           const struct rpc_out *o, uint64_t patience)
{
    return o->active_ns + greater(patience, rpc_reorder_wait_ns(r, s));
}

static void tick_fragments(struct rpc *r, struct rpc_session *s, uint64_t patience)
{
    while (!link_empty(&s->sending.timers)) {
        struct rpc_out *o = LINK_OWNER(s->sending.timers.next, struct rpc_out, timer);

        if (r->now_ns < expires_at(r, s, o, patience)) {
            return;
        }
        rpc_out_expire(r, s, o);
    }
}

void rpc_tick(struct rpc *r, uint64_t now_ns)
{
    r->now_ns = now_ns;
    rpc_keys_tick(r);
    for (struct rpc_link *l = r->active.next; l != &r->active; l = l->next) {
        struct rpc_session *s = LINK_OWNER(l, struct rpc_session, active);
        uint64_t patience = rpc_session_rto(s) + s->jitter_ns;

        tick_requests(r, s, patience);
        tick_fragments(r, s, patience);
        tick_peer(r, s);
    }
}

static uint64_t session_deadline(const struct rpc *r, const struct rpc_session *s)
{
    uint64_t patience = rpc_session_rto(s) + s->jitter_ns;
    uint64_t at = ping_at(s);

    if (!s->down) {
        at = lesser(at, silent_since(s) + RPC_DEAD_NS);
    }
    if (s->waiting.head != RPC_NIL) {
        at = lesser(at, ask_at(s, s->waiting.head)->sent_ns + patience);
    }
    if (!link_empty(&s->sending.timers)) {
        const struct rpc_out *o = LINK_OWNER(s->sending.timers.next, struct rpc_out, timer);

        at = lesser(at, expires_at(r, s, o, patience));
    }
    return at;
}

uint64_t rpc_deadline(const struct rpc *r)
{
    uint64_t at = rpc_keys_deadline(r);

    for (struct rpc_link *l = r->active.next; l != &r->active; l = l->next) {
        at = lesser(at, session_deadline(r, LINK_OWNER(l, struct rpc_session, active)));
    }
    return at;
}
