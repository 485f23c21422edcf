// SPDX-License-Identifier: Apache-2.0
#include "trusted/rpc/rpc_internal.h"

/*
 * One datagram for one session: control frames, answers, acknowledgements, requests, fragments, as
 * many as fit (RPC-16). Every second datagram begins with a fragment when one is ready, so that a
 * flood of small messages does not starve the long ones. Pieces of a message are copied once, from
 * where the caller left them to where they are sealed in place.
 */

static size_t room_of(const struct writer *w)
{
    return w->to.n - w->len;
}

/* Rare frames are written to this, so that the writer of the common ones can stay in registers. */
static struct mbytes rest_of(const struct writer *w)
{
    return (struct mbytes){w->to.p + w->len, room_of(w)};
}

/* Appends a REQUEST or RESPONSE, and returns where its body belongs. There is room for it. */
static uint8_t *begin_message(struct writer *w, enum rpc_frame_kind kind, uint16_t slot,
                              uint32_t seq, uint32_t len)
{
    struct writer head = {.to = {w->to.p + w->len, RPC_MESSAGE_FRAME_LEN}};

    put_rpc_message(&head, kind, slot, seq, (uint16_t)len);
    w->len += RPC_MESSAGE_FRAME_LEN + len;
    return head.to.p + RPC_MESSAGE_FRAME_LEN;
}

/* False: it does not fit. */
static bool put_frame(struct writer *w, const struct rpc_frame *f)
{
    struct writer rest = {.to = rest_of(w)};

    rpc_frame_encode(&rest, f);
    w->len += rest.len;
    return !rest.failed;
}

static void control(struct rpc *r, struct rpc_session *s, struct writer *w)
{
    if ((s->due & RPC_DUE_PONG) != 0) {
        rpc_frame_encode(w, &(struct rpc_frame){.kind = RPC_FRAME_PONG, .bits = s->pong_token});
    }
    if ((s->due & RPC_DUE_PING) != 0) {
        struct rpc_frame f = rpc_path_ping(r, s, 0);

        rpc_frame_encode(w, &f);
    }
    if ((s->due & RPC_DUE_REFUSAL) != 0) {
        (void)put_frame(w, &(struct rpc_frame){.kind = RPC_FRAME_RANGE_ACK,
                                               .slot = s->refusal.slot,
                                               .seq = s->refusal.seq,
                                               .code = s->refusal.of});
    }
    s->due &= (uint8_t)~(RPC_DUE_PONG | RPC_DUE_PING | RPC_DUE_REFUSAL);
}

static bool answer_ack(const struct rpc_answer *a, uint16_t slot, struct writer *w)
{
    struct rpc_frame f = {.kind = RPC_FRAME_FRAG_ACK,
                          .slot = slot,
                          .seq = a->seq,
                          .code = RPC_FRAME_REQ_FRAG,
                          .offset = a->request_total};

    if (a->state == RPC_ANSWER_RECEIVING) {
        rpc_ranges_to_ack(&a->u.in->got, &f);
    }
    return put_frame(w, &f);
}

static void answer_body(const struct rpc_answer *a, uint16_t slot, struct writer *w)
{
    const uint8_t *p = (a->flags & RPC_ANSWER_BLOCK) != 0 ? a->u.block.p : a->u.small;

    bytes_copy(begin_message(w, RPC_FRAME_RESPONSE, slot, a->seq, a->len),
               (struct bytes){.p = p, .n = a->len});
}

/* Says how far a request has come. Returns the length; what does not fit stays wanted. */
static NOINLINE size_t answer_news(struct rpc_answer *a, uint16_t slot, struct mbytes to)
{
    struct writer w = {.to = to};

    if ((a->flags & RPC_WANT_ACK) != 0) {
        if (!answer_ack(a, slot, &w)) {
            return w.len;
        }
        a->flags &= (uint8_t)~RPC_WANT_ACK;
    }
    if ((a->flags & RPC_WANT_WORKING) != 0) {
        struct rpc_frame f = {.kind = RPC_FRAME_WORKING, .slot = slot, .seq = a->seq};

        if (RPC_WORKING_FRAME_LEN > room_of(&w)) {
            return w.len;
        }
        rpc_frame_encode(&w, &f);
        a->flags &= (uint8_t)~RPC_WANT_WORKING;
    }
    return w.len;
}

/* False: something did not fit and stays wanted. */
static bool answer(struct rpc *r, struct rpc_session *s, struct rpc_answer *a, uint16_t slot,
                   struct writer *w)
{
    if ((a->flags & RPC_WANT_ANSWER) != 0) {
        if (RPC_MESSAGE_FRAME_LEN + a->len > room_of(w)) {
            if (rpc_path_fits(s, a->len)) {
                return false;
            }
            rpc_answer_split(r, s, slot);
            return true;
        }
        answer_body(a, slot, w);
        a->flags &= (uint8_t)~(RPC_WANT_ANSWER | RPC_WANT_WORKING | RPC_WANT_ACK);
        return true; /* an answer says that the request arrived, too */
    }
    w->len += answer_news(a, slot, rest_of(w));
    return (a->flags & (RPC_WANT_ACK | RPC_WANT_WORKING)) == 0;
}

static bool answers(struct rpc *r, struct rpc_session *s, struct writer *w)
{
    while (s->answering.head != RPC_NIL) {
        uint16_t slot = s->answering.head;
        struct rpc_answer *a = answer_at(s, slot);

        if (!answer(r, s, a, slot, w)) {
            return false;
        }
        a->flags &= (uint8_t)~RPC_ANSWER_QUEUED;
        s->answering.head = a->next;
        if (a->next == RPC_NIL) {
            s->answering.tail = RPC_NIL;
        }
    }
    return true;
}

/* What the asking end has to say in one slot. False: something did not fit and stays due. */
static bool ask_news(struct rpc_ask *a, uint16_t slot, struct writer *w)
{
    struct rpc_frame f = {.kind = RPC_FRAME_FRAG_ACK,
                          .slot = slot,
                          .seq = a->ack_seq,
                          .code = RPC_FRAME_RSP_FRAG,
                          .offset = a->ack_total};

    if ((a->flags & RPC_ASK_ACK_DONE) != 0 && put_frame(w, &f)) {
        a->flags &= (uint8_t)~RPC_ASK_ACK_DONE;
    }
    f.seq = a->seq;
    if ((a->flags & RPC_ASK_ACK_PART) != 0) {
        rpc_ranges_to_ack(&a->in->got, &f);
        a->flags &= put_frame(w, &f) ? (uint8_t)~RPC_ASK_ACK_PART : UINT8_MAX;
    }
    f = (struct rpc_frame){
        .kind = RPC_FRAME_CANCEL, .slot = slot, .seq = a->seq - (a->state != RPC_ASK_FREE)};
    if ((a->flags & RPC_ASK_CANCEL) != 0 && put_frame(w, &f)) {
        a->flags &= (uint8_t)~RPC_ASK_CANCEL;
    }
    return (a->flags & (RPC_ASK_ACK_DONE | RPC_ASK_ACK_PART | RPC_ASK_CANCEL)) == 0;
}

static bool acks(struct rpc_session *s, struct writer *w)
{
    while (s->acks.head != RPC_NIL) {
        struct rpc_ask *a = ask_at(s, s->acks.head);

        if (!ask_news(a, s->acks.head, w)) {
            return false;
        }
        a->flags &= (uint8_t)~RPC_ASK_ACK_QUEUED;
        s->acks.head = a->ack_next;
        if (a->ack_next == RPC_NIL) {
            s->acks.tail = RPC_NIL;
        }
    }
    return true;
}

static void put_fragment(const struct rpc_session *s, const struct rpc_frame *f, struct writer *w)
{
    size_t n = f->body.n;

    put_rpc_fragment(w, f, (uint16_t)n);
    if (f->kind == RPC_FRAME_REQ_FRAG) {
        rpc_ask_gather(ask_at(s, f->slot), f->offset,
                       (struct mbytes){.p = w->to.p + w->len, .n = n});
        w->len += n;
    } else {
        const struct rpc_answer *a = answer_at(s, f->slot);

        put_bytes(w, (struct bytes){.p = a->u.block.p + f->offset, .n = n});
    }
}

/* RPC-13: a long request that had arrived whole is asked about again by its first byte. */
static NOINLINE size_t probe(const struct rpc_session *s, const struct rpc_ask *a, uint16_t slot,
                             struct mbytes to)
{
    struct writer w = {.to = to};
    struct rpc_frame f = {.kind = RPC_FRAME_REQ_FRAG,
                          .slot = slot,
                          .seq = a->seq,
                          .total = a->total,
                          .body = {.n = 1}};

    if (RPC_FRAG_FRAME_LEN + f.body.n <= to.n) {
        put_fragment(s, &f, &w);
    }
    return w.len;
}

static bool request(const struct rpc_session *s, const struct rpc_ask *a, uint16_t slot,
                    struct writer *w)
{
    uint8_t *to;

    if ((a->flags & RPC_ASK_LONG) != 0) {
        size_t n = probe(s, a, slot, rest_of(w));

        w->len += n;
        return n != 0;
    }
    if (RPC_MESSAGE_FRAME_LEN + a->total > room_of(w)) {
        return false;
    }
    to = begin_message(w, RPC_FRAME_REQUEST, slot, a->seq, a->total);
    bytes_copy(to, (struct bytes){a->head, a->head_len});
    bytes_copy(to + a->head_len, a->key);
    bytes_copy(to + a->head_len + a->key.n, a->value);
    return true;
}

/* RPC-25: fragments may fill the window, but never so that a few short requests have to wait. */
static bool may_request(const struct rpc_session *s, uint32_t bytes)
{
    return s->flight + bytes <= s->window ||
           s->flight - s->sending.flight + bytes <= RPC_WINDOW_MIN * s->mtu.bytes ||
           s->flight == s->sending.flight;
}

/* RPC-28 */
static bool must_split(const struct rpc_session *s, const struct rpc_ask *a)
{
    return (a->flags & RPC_ASK_LONG) == 0 && !rpc_path_fits(s, a->total);
}

static bool requests(struct rpc *r, struct rpc_session *s, struct writer *w)
{
    while (s->tosend.head != RPC_NIL) {
        uint16_t slot = s->tosend.head;
        struct rpc_ask *a = ask_at(s, slot);
        uint32_t bytes = rpc_ask_bytes(a);

        if (!may_request(s, bytes)) {
            return false;
        }
        if (!request(s, a, slot, w)) {
            if (!must_split(s, a)) {
                return false;
            }
            rpc_ask_split(r, s, slot);
            continue;
        }
        rpc_flight_add(s, bytes);
        rpc_ask_pop(s, &s->tosend, a);
        a->state = RPC_ASK_WAITING;
        a->sent_ns = r->now_ns;
        if (a->tries < UINT8_MAX) {
            a->tries++;
        }
        rpc_ask_enqueue(s, &s->waiting, a, slot);
    }
    return true;
}

static bool fragment(struct rpc *r, struct rpc_session *s, struct writer *w)
{
    struct rpc_frame f;

    if (!rpc_out_next(r, s, room_of(w), &f)) {
        return false;
    }
    put_fragment(s, &f, w);
    return true;
}

static NOINLINE size_t fill_any(struct rpc *r, struct rpc_session *s, struct mbytes to)
{
    struct writer w = {.to = to};

    if ((s->due & RPC_DUE_RESOLVE) != 0) {
        s->due &= (uint8_t)~RPC_DUE_RESOLVE;
        rpc_out_resolve(r, s);
    }
    control(r, s, &w);
    s->turn = !s->turn;
    /* After a PONG the acknowledgements come first, or the peer would take them for lost. */
    if (s->turn && w.len == 0 && fragment(r, s, &w)) {
        return w.len; /* it takes a whole datagram, the last one apart */
    }
    if (answers(r, s, &w) && acks(s, &w)) {
        (void)requests(r, s, &w);
        while (fragment(r, s, &w)) {
        }
    }
    CHECK(!w.failed);
    return w.len;
}

static bool has_only_messages(const struct rpc_session *s)
{
    return s->due == 0 && s->acks.head == RPC_NIL && !rpc_out_is_ready(&s->sending);
}

static bool has_more(const struct rpc_session *s)
{
    return s->answering.head != RPC_NIL || s->tosend.head != RPC_NIL || !has_only_messages(s);
}

/* Returns the bytes of frames. */
static size_t fill(struct rpc *r, struct rpc_session *s, struct mbytes to)
{
    struct writer w = {.to = to};

    if (!has_only_messages(s)) {
        return fill_any(r, s, to);
    }
    if (answers(r, s, &w)) {
        (void)requests(r, s, &w);
    }
    CHECK(!w.failed);
    return w.len;
}

/* What is left when `fill` has found nothing: messages that it has just split, and last the probes
 * of the MTU, because a peer answers only the last of the PINGs that it gets together. */
static NOINLINE size_t fill_last(struct rpc *r, struct rpc_session *s, struct mbytes to)
{
    struct writer w = {.to = {to.p, r->config.datagram_bytes - RPC_OVERHEAD}};

    w.len = fill_any(r, s, to);
    if (w.len != 0 || !rpc_path_is_proven(s)) {
        s->mtu.unproven = w.len > s->mtu.unproven ? (uint32_t)w.len : s->mtu.unproven;
        return w.len;
    }
    if ((s->due & RPC_DUE_MTU) != 0) {
        rpc_mtu_write(r, s, &w);
    }
    return w.len != 0 ? w.len : fill_any(r, s, to);
}

/* Another turn, after the others. A session that needs one has a use for longer datagrams. */
static NOINLINE void take_turn_again(struct rpc *r, struct rpc_session *s)
{
    if (r->now_ns >= s->mtu.probe_at_ns && (s->due == 0 || rpc_out_is_ready(&s->sending))) {
        s->due |= RPC_DUE_MTU;
    }
    rpc_session_dirty(r, s);
}

static NOINLINE FLATTEN bool transmit(struct rpc *r, struct mbytes to, struct abi_addr *ret_addr,
                                      size_t *ret_len)
{
    CHECK(to.n >= r->config.datagram_bytes);
    if (!link_empty(&r->closing) && rpc_session_farewell(r, to, ret_addr, ret_len)) {
        return true;
    }
    while (!link_empty(&r->dirty)) {
        struct rpc_session *s = LINK_OWNER(r->dirty.next, struct rpc_session, dirty);
        size_t room = rpc_path_room(s), len;

        link_take(&s->dirty);
        /* RPC-11, RPC-26: without room it is dirty again once the peer was heard. */
        len = room == 0 ? 0 : fill(r, s, (struct mbytes){to.p + RPC_HEADER_LEN, room});
        if (len != 0) {
            s->mtu.unproven = len > s->mtu.unproven ? (uint32_t)len : s->mtu.unproven;
        } else if (room != 0 && has_more(s)) {
            len = fill_last(r, s, (struct mbytes){to.p + RPC_HEADER_LEN, room});
        }
        if (len != 0 && rpc_packet_seal(r, s, to.p, len)) {
            if (has_more(s)) {
                take_turn_again(r, s);
            }
            *ret_addr = s->addr;
            *ret_len = RPC_HEADER_LEN + len + AEAD_TAG_LEN;
            if (!rpc_path_is_proven(s)) {
                s->credit -= *ret_len;
            }
            return true;
        }
    }
    return false;
}

bool rpc_has_output(const struct rpc *r)
{
    return !link_empty(&r->dirty) || !link_empty(&r->closing);
}

bool rpc_transmit(struct rpc *r, uint64_t now_ns, struct mbytes to, struct abi_addr *ret_addr,
                  size_t *ret_len)
{
    r->now_ns = now_ns;
    if (!rpc_has_output(r)) {
        return false;
    }
    return transmit(r, to, ret_addr, ret_len);
}

bool rpc_transmit_hint(struct rpc *r, uint32_t session, struct bytes hint, struct mbytes to,
                       struct abi_addr *ret_addr, size_t *ret_len)
{
    struct rpc_session *s = rpc_session_find(r, session);
    struct writer w = {.to.p = to.p + RPC_HEADER_LEN};

    if (s == NULL || s->ended || !rpc_path_is_proven(s)) {
        return false;
    }
    w.to.n = rpc_path_room(s);
    rpc_frame_encode(&w, &(struct rpc_frame){.kind = RPC_FRAME_HINT, .body = hint});
    *ret_addr = s->addr;
    *ret_len = RPC_OVERHEAD + w.len;
    return !w.failed && rpc_packet_seal(r, s, to.p, w.len);
}
