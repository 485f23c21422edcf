// SPDX-License-Identifier: Apache-2.0
/* Sending long messages: flow control, scheduling and loss recovery (RPC-19 to RPC-23). */
#include "trusted/rpc/rpc_internal.h"

enum { REORDER = 2 }; /* A gap is a loss when more than so many later fragments have arrived. */

static constexpr uint64_t REORDERS_NS = 10'000'000'000; /* after the last sign of reordering */

static uint32_t least(uint32_t a, uint32_t b)
{
    return a < b ? a : b;
}

static uint32_t fragment_bytes(const struct rpc_session *s)
{
    return s->mtu.bytes - RPC_OVERHEAD - RPC_FRAG_FRAME_LEN;
}

static enum rpc_class class_of(const struct rpc_out *o)
{
    return o->total <= RPC_MEDIUM_MAX ? RPC_CLASS_MEDIUM : RPC_CLASS_BULK;
}

/* ---- which message goes next ---- */

static bool can_send(const struct rpc_out *o)
{
    if (o->is_refused) {
        return false;
    }
    return rpc_ranges_gap(&o->acked, o->resent).start < o->lost || o->next < o->total;
}

/* RPC-19: a message that has begun goes before one that has not, so that few are in reassembly. */
static void place(struct rpc_session *s, struct rpc_out *o)
{
    struct rpc_link *ready = &s->sending.ready[class_of(o)];
    const bool has_begun = o->next != 0;

    if (!can_send(o)) {
        link_take(&o->ready);
    } else if (link_empty(&o->ready)) {
        link_put(has_begun ? ready->next : ready, &o->ready);
    }
}

/* RPC-29: neither class takes the whole of the receiver's limit from the other. */
static bool may_admit(const struct rpc *r, const struct rpc_sending *q, const struct rpc_out *o)
{
    uint64_t unit = r->config.message_usual, limit = RPC_REASSEMBLY_FACTOR * unit;
    uint64_t medium = q->admitted[RPC_CLASS_MEDIUM], bulk = q->admitted[RPC_CLASS_BULK];

    if (medium + bulk == 0 || planted(r->plants, RPC_PLANT_BEGINS_ALL)) {
        return true;
    }
    if (medium + bulk + o->total > limit) {
        return false;
    }
    if (class_of(o) == RPC_CLASS_BULK) {
        return bulk + o->total <= limit - unit;
    }
    return medium + o->total <= unit || link_empty(&q->held[RPC_CLASS_BULK]);
}

static void admit(struct rpc *r, struct rpc_session *s)
{
    struct rpc_sending *q = &s->sending;

    for (int c = RPC_CLASSES - 1; c >= 0; c--) {
        while (!link_empty(&q->held[c])) {
            struct rpc_out *o = LINK_OWNER(q->held[c].next, struct rpc_out, ready);

            if (!may_admit(r, q, o)) {
                break;
            }
            link_take(&o->ready);
            o->is_admitted = true;
            q->admitted[c] += o->total;
            place(s, o);
        }
    }
}

/* ---- life ---- */

void rpc_sending_init(struct rpc_sending *q)
{
    link_init(&q->timers);
    for (int c = 0; c < RPC_CLASSES; c++) {
        link_init(&q->ready[c]);
        link_init(&q->held[c]);
    }
}

struct rpc_out *rpc_out_open(struct rpc *r, enum rpc_frame_kind kind, uint16_t slot, uint32_t seq)
{
    struct rpc_out *o = heap_zalloc(r->heap, sizeof(*o));

    if (o == NULL) {
        r->counters.no_memory++;
        return NULL;
    }
    link_init(&o->timer);
    link_init(&o->ready);
    o->kind = (uint8_t)kind;
    o->slot = slot;
    o->seq = seq;
    return o;
}

void rpc_out_start(struct rpc *r, struct rpc_session *s, struct rpc_out *o, uint32_t total)
{
    CHECK(total > 0);
    o->total = total;
    r->bulk_n += total > RPC_MEDIUM_MAX;
    rpc_window_wake(r, s);
    if (o->kind == RPC_FRAME_REQ_FRAG) {
        link_put(&s->sending.held[class_of(o)], &o->ready);
        admit(r, s);
    } else {
        place(s, o);
    }
}

static void set_flight(struct rpc_session *s, struct rpc_out *o, uint32_t bytes)
{
    rpc_flight_sub(s, o->flight);
    rpc_flight_add(s, bytes);
    s->sending.flight += bytes - o->flight;
    o->flight = bytes;
}

void rpc_out_close(struct rpc *r, struct rpc_session *s, struct rpc_out *o)
{
    set_flight(s, o, 0);
    link_take(&o->timer);
    link_take(&o->ready);
    if (s->sending.probe == o) {
        s->sending.probe = NULL;
    }
    if (o->is_admitted) {
        s->sending.admitted[class_of(o)] -= o->total;
    }
    r->bulk_n -= o->total > RPC_MEDIUM_MAX;
    heap_free(r->heap, o, sizeof(*o));
    admit(r, s);
    if (rpc_out_is_ready(&s->sending) && !s->ended) {
        rpc_session_dirty(r, s);
    }
}

bool rpc_has_bulk(const struct rpc *r)
{
    return r->bulk_n != 0;
}

static void touch(struct rpc *r, struct rpc_session *s, struct rpc_out *o)
{
    o->active_ns = r->now_ns;
    link_take(&o->timer);
    link_put(&s->sending.timers, &o->timer);
}

/* ---- acknowledgements and loss (RPC-22, RPC-23) ---- */

/* After `acked`, `resent` or `lost` have changed. */
static void recount(struct rpc *r, struct rpc_session *s, struct rpc_out *o)
{
    set_flight(s, o,
               rpc_ranges_missing(&o->acked, 0, o->resent) +
                   rpc_ranges_missing(&o->acked, o->lost, o->next));
    place(s, o);
    rpc_session_dirty(r, s);
}

/* What is missing below `upto` is lost; with `again` also what was sent a second time. */
static void lose(struct rpc *r, struct rpc_session *s, struct rpc_out *o, uint32_t upto, bool again)
{
    uint32_t bytes = rpc_ranges_missing(&o->acked, o->lost, upto) +
                     rpc_ranges_missing(&o->acked, 0, again ? o->resent : 0);
    uint32_t fragments = (bytes + fragment_bytes(s) - 1) / fragment_bytes(s);

    if (bytes == 0) {
        return;
    }
    o->lost = upto > o->lost ? upto : o->lost;
    o->resent = again ? 0 : o->resent;
    o->timed_ns = o->timed.start < o->lost ? 0 : o->timed_ns;
    r->counters.retransmits += fragments;
    s->retransmits += fragments;
    rpc_window_lost(r, s);
}

/* The end of the last gap that more than REORDER fragments below `top` have overtaken, or 0. */
static uint32_t overtaken_upto(const struct rpc_session *s, const struct rpc_out *o, uint32_t top)
{
    const uint32_t slack = REORDER * fragment_bytes(s);
    uint32_t upto = 0;

    for (uint32_t i = 0; i < o->acked.n && o->acked.at[i].start + slack < top; i++) {
        upto = o->acked.at[i].start;
    }
    return upto;
}

/* RPC-35: a fragment that was sent only once has filled a gap that looked like a loss. */
static void note_reordering(const struct rpc *r, struct rpc_session *s, const struct rpc_out *o,
                            const struct rpc_ranges *acked)
{
    const uint32_t upto = overtaken_upto(s, o, rpc_ranges_top(&o->acked));
    const uint32_t missing = rpc_ranges_missing(&o->acked, o->repeated, upto);

    if (rpc_ranges_missing(acked, o->repeated, upto) < missing &&
        !planted(r->plants, RPC_PLANT_REORDERING_IS_LOSS)) {
        s->sending.reorders_until_ns = r->now_ns + REORDERS_NS;
    }
}

/* The end of what has arrived, for judging the gaps below it. Where the path reorders, only what
 * had arrived a while ago counts, because the gaps may still be filled until then (RPC-35). */
static uint32_t settled_top(const struct rpc *r, const struct rpc_session *s, struct rpc_out *o)
{
    const uint32_t top = rpc_ranges_top(&o->acked), marked = o->marked_top;
    const uint64_t wait_ns = rpc_reorder_wait_ns(r, s);

    if (wait_ns == 0) {
        return top;
    }
    if (marked != 0 && r->now_ns - o->marked_ns < wait_ns) {
        return 0;
    }
    CHECK(marked <= o->next);
    o->marked_top = top;
    o->marked_ns = r->now_ns;
    return marked;
}

static void find_losses(struct rpc *r, struct rpc_session *s, struct rpc_out *o)
{
    const uint32_t top = settled_top(r, s, o), slack = REORDER * fragment_bytes(s);

    if (o->doubt != 0 && rpc_ranges_top(&o->acked) >= o->doubt) {
        lose(r, s, o, o->doubt, true);
        o->doubt = 0;
    }
    lose(r, s, o, overtaken_upto(s, o, top), top > o->next_at_resend + slack);
}

/* RTT from one fragment at a time, sent once (Karn). */
static void sample(struct rpc *r, struct rpc_session *s, struct rpc_out *o)
{
    if (o->timed_ns != 0) {
        rpc_session_sample(r, s, r->now_ns - o->timed_ns);
        rpc_mtu_passed(r, s, RPC_OVERHEAD + RPC_FRAG_FRAME_LEN + o->timed.end - o->timed.start);
        o->timed_ns = 0;
    }
}

NOINLINE void rpc_out_arrived(struct rpc *r, struct rpc_session *s, struct rpc_out *o)
{
    sample(r, s, o);
    s->acked_ns = r->now_ns;
    if (o->acked.n != 0) {
        note_reordering(r, s, o, &(struct rpc_ranges){.upto = o->total});
    }
    if (o->lost != 0) {
        rpc_window_found(r, s);
    }
}

/* RPC-29: nothing of it has arrived, but that is no congestion. One probe a time-out asks again. */
static void on_refusal(struct rpc *r, struct rpc_session *s, struct rpc_out *o)
{
    o->is_refused = true;
    o->lost = o->next;
    o->resent = o->doubt = 0;
    o->timed_ns = 0;
    recount(r, s, o);
}

/* False: it tells of what was never sent. */
static bool read_ack(const struct rpc_out *o, const struct rpc_frame *ack, struct rpc_ranges *ret)
{
    if (o->next == 0 || ack->kind != RPC_FRAME_RANGE_ACK) {
        return false;
    }
    rpc_ranges_of_ack(ack, ret);
    return rpc_ranges_top(ret) <= o->next;
}

bool rpc_out_acked(struct rpc *r, struct rpc_session *s, struct rpc_out *o,
                   const struct rpc_frame *ack)
{
    struct rpc_ranges acked;

    if (ack->offset == o->total) {
        rpc_out_arrived(r, s, o);
        return true; /* or needed no more: the asker may have cancelled */
    }
    if (!read_ack(o, ack, &acked)) {
        r->counters.frames_refused++;
        return false;
    }
    /* The receiver's set only grows, so an acknowledgement that names no more is an old one. */
    if (rpc_ranges_missing(&acked, 0, o->next) >= rpc_ranges_missing(&o->acked, 0, o->next)) {
        if (rpc_ranges_top(&o->acked) == 0) {
            on_refusal(r, s, o);
        }
        return false;
    }
    if (o->acked.n != 0) {
        note_reordering(r, s, o, &acked);
    }
    o->acked = acked;
    o->is_refused = false;
    s->acked_ns = r->now_ns;
    if (rpc_ranges_missing(&acked, o->timed.start, o->timed.end) == 0) {
        sample(r, s, o);
    }
    find_losses(r, s, o);
    touch(r, s, o);
    recount(r, s, o);
    return false;
}

/* A host that was not scheduled for a while is the usual cause of a time-out, and the window may
 * be megabytes. So a time-out alone declares nothing lost: it sends a probe and a PING. */
void rpc_out_expire(struct rpc *r, struct rpc_session *s, struct rpc_out *o)
{
    touch(r, s, o);
    if (o->flight == 0 && !o->is_refused) {
        link_take(&o->timer);
        return;
    }
    if (!o->is_refused) {
        rpc_session_back_off(r, s);
    }
    if (rpc_ranges_top(&o->acked) == o->next) {
        lose(r, s, o, o->next, true);
        rpc_mtu_suspect(r, s);
        recount(r, s, o);
        return;
    }
    if (o->doubt == 0 && !o->is_refused) {
        o->doubt = o->next;
        o->doubt_ping = s->pings + 1;
    }
    s->sending.probe = s->sending.probe == NULL ? o : s->sending.probe;
    s->due |= RPC_DUE_PROBE;
    rpc_session_dirty(r, s);
}

void rpc_out_resolve(struct rpc *r, struct rpc_session *s)
{
    for (struct rpc_link *l = s->sending.timers.next; l != &s->sending.timers; l = l->next) {
        struct rpc_out *o = LINK_OWNER(l, struct rpc_out, timer);

        if (o->doubt != 0 && !seq_newer(o->doubt_ping, s->ponged)) {
            uint32_t flight = o->flight;

            lose(r, s, o, o->doubt, true);
            o->doubt = 0;
            recount(r, s, o);
            if (o->flight < flight) {
                rpc_mtu_suspect(r, s);
            }
        }
    }
}

/* ---- fragments ---- */

static struct rpc_frame frame_of(const struct rpc_out *o, struct rpc_range range)
{
    return (struct rpc_frame){.kind = (enum rpc_frame_kind)o->kind,
                              .slot = o->slot,
                              .seq = o->seq,
                              .total = o->total,
                              .offset = range.start,
                              .body = {.n = range.end - range.start}};
}

/* The last fragment that was sent goes once more, outside the window (RFC 8985 §7). The PING that
 * follows is short, and so passes also where the fragment is too long. */
static bool next_probe(struct rpc *r, struct rpc_session *s, size_t room, struct rpc_frame *ret)
{
    struct rpc_out *o = s->sending.probe;

    if (o != NULL) {
        struct rpc_range range = {(o->next - 1) - (o->next - 1) % fragment_bytes(s), o->next};

        if (RPC_FRAG_FRAME_LEN + range.end - range.start > room) {
            return false;
        }
        o->timed_ns = o->timed.end > range.start ? 0 : o->timed_ns;
        o->repeated = range.end;
        r->counters.retransmits++;
        s->retransmits++;
        touch(r, s, o);
        *ret = frame_of(o, range);
    }
    s->sending.probe = NULL;
    s->due = (uint8_t)((s->due & ~RPC_DUE_PROBE) | RPC_DUE_PING);
    return o != NULL;
}

static bool next_of(struct rpc *r, struct rpc_session *s, struct rpc_out *o, size_t room,
                    struct rpc_frame *ret)
{
    struct rpc_range range = rpc_ranges_gap(&o->acked, o->resent);
    bool is_again = range.start < o->lost;
    uint32_t frag = fragment_bytes(s), len;

    range = is_again ? (struct rpc_range){range.start, least(range.end, o->lost)}
                     : (struct rpc_range){o->next, o->total};
    len = least(frag, range.end - range.start);
    range.end = range.start + len;
    if (RPC_FRAG_FRAME_LEN + len > room || (s->flight != 0 && s->flight + len > s->window)) {
        return false;
    }
    if (is_again) {
        o->resent = range.end;
        o->repeated = (uint32_t)greater(o->repeated, range.end);
        o->next_at_resend = o->next;
        o->doubt = 0;
    } else {
        o->next = range.end;
        if (o->timed_ns == 0) {
            o->timed_ns = r->now_ns;
            o->timed = range;
        }
    }
    set_flight(s, o, o->flight + len);
    touch(r, s, o);
    place(s, o);
    *ret = frame_of(o, range);
    return true;
}

bool rpc_out_next(struct rpc *r, struct rpc_session *s, size_t room, struct rpc_frame *ret)
{
    struct rpc_sending *q = &s->sending;
    int c = link_empty(&q->ready[q->turn]) ? !q->turn : q->turn;

    if ((s->due & RPC_DUE_PROBE) != 0) {
        return next_probe(r, s, room, ret);
    }
    if (link_empty(&q->ready[c]) ||
        !next_of(r, s, LINK_OWNER(q->ready[c].next, struct rpc_out, ready), room, ret)) {
        return false;
    }
    q->turn = !c;
    return true;
}
