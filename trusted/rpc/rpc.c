// SPDX-License-Identifier: Apache-2.0
#include "trusted/rpc/rpc_internal.h"

static size_t rpc_bytes(uint32_t sessions_max)
{
    return sizeof(struct rpc) + sessions_max * sizeof(struct rpc_session *);
}

enum err rpc_init(const struct rpc_config *c, struct rpc **ret)
{
    struct rpc *r;

    CHECK(c->sessions_max > 0 && c->sessions_max <= RPC_SESSIONS_MAX);
    CHECK(c->datagram_bytes >= DATAGRAM_MIN && c->datagram_bytes <= DATAGRAM_MAX);
    CHECK(c->message_max > 0 && c->message_max <= MESSAGE_MAX);
    r = heap_zalloc(c->heap, rpc_bytes(c->sessions_max));
    if (r == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    r->heap = c->heap;
    r->aead = c->aead;
    r->config = *c;
    if (r->config.key_packets == 0) {
        r->config.key_packets = RPC_KEY_PACKETS;
    }
    if (r->config.message_usual == 0) {
        r->config.message_usual = c->message_max;
    }
    if (r->config.answers_kept == 0) {
        r->config.answers_kept = RPC_ANSWERS_KEPT;
    }
    r->prng.state = c->seed;
    rpc_path_init(r, c->seed);
    r->small_max = c->datagram_bytes - RPC_OVERHEAD - RPC_MESSAGE_FRAME_LEN;
    link_init(&r->dirty);
    link_init(&r->active);
    link_init(&r->notices);
    link_init(&r->closing);
    link_init(&r->former);
    link_init(&r->holding);
    r->sessions = (struct rpc_session **)(void *)(r + 1);
    *ret = r;
    return OK;
}

void rpc_raise_message_max(struct rpc *r, uint32_t message_max, uint32_t message_usual)
{
    CHECK(message_max >= r->config.message_max && message_max <= MESSAGE_MAX);
    CHECK(message_usual >= r->config.message_usual);
    r->config.message_max = message_max;
    r->config.message_usual = message_usual;
}

static void drop_body(struct rpc *r)
{
    if (r->body_block != NULL) {
        heap_free(r->heap, r->body_block, r->body_block_n);
        r->body_block = NULL;
    }
}

void rpc_fini(struct rpc *r)
{
    struct heap *heap;
    size_t n;

    if (r == NULL) {
        return;
    }
    drop_body(r);
    rpc_session_free_all(r);
    heap = r->heap;
    n = rpc_bytes(r->config.sessions_max);
    wipe(r->rx, sizeof(r->rx));
    heap_free(heap, r, n);
}

enum err rpc_receive(struct rpc *r, uint64_t now_ns, struct bytes datagram, struct abi_addr from)
{
    struct rpc_session *s;

    CHECK(r->rx_frames.rest.n == 0); /* the former datagram was drained */
    drop_body(r);
    r->now_ns = now_ns;
    r->counters.rx_packets++;
    r->counters.rx_bytes += datagram.n;
    TRY(rpc_packet_open(r, datagram));
    s = r->rx_session;

    /* Below this line the peer speaks, not the network. */
    r->counters.opened++;
    s->rx_packets++;
    s->rx_bytes += datagram.n;
    if (r->rx_is_newest && !addr_same(&from, &s->addr)) {
        rpc_path_move(r, s, &from); /* RPC-11: the newest authentic one says where the peer is */
    }
    if (!rpc_path_is_proven(s)) {
        rpc_path_heard(r, s, &from, datagram.n);
    }
    s->heard_ns = now_ns;
    if (s->down || s->tosend.head != RPC_NIL || rpc_out_is_ready(&s->sending)) {
        rpc_session_resume(r, s);
    }
    return OK;
}

static bool ping(struct rpc *r, struct rpc_session *s, const struct rpc_frame *f)
{
    if (f->kind == RPC_FRAME_PING) {
        s->pong_token = f->bits;
        s->due |= RPC_DUE_PONG;
        rpc_session_dirty(r, s);
    } else {
        rpc_path_pong(r, s, f->bits);
    }
    return false;
}

/* True: *ret is an event. */
static bool take_frame(struct rpc *r, struct rpc_session *s, const struct rpc_frame *f,
                       struct rpc_event *ret)
{
    switch (f->kind) {
    case RPC_FRAME_REQUEST:
        return rpc_answer_request(r, s, f, ret);
    case RPC_FRAME_RESPONSE:
        return rpc_ask_response(r, s, f, ret);
    case RPC_FRAME_REQ_FRAG:
        return rpc_answer_fragment(r, s, f, ret);
    case RPC_FRAME_RSP_FRAG:
        return rpc_ask_fragment(r, s, f, ret);
    case RPC_FRAME_FRAG_ACK:
    case RPC_FRAME_RANGE_ACK:
        if (f->code == RPC_FRAME_REQ_FRAG) {
            rpc_ask_acked(r, s, f);
        } else {
            rpc_answer_acked(r, s, f);
        }
        return false;
    case RPC_FRAME_WORKING:
        rpc_ask_working(r, s, f);
        return false;
    case RPC_FRAME_CANCEL:
        rpc_answer_cancelled(r, s, f);
        return false;
    case RPC_FRAME_HINT:
        *ret = (struct rpc_event){RPC_EVENT_HINT, s->index, s->user, .body = f->body};
        return true;
    case RPC_FRAME_PING:
    case RPC_FRAME_PONG:
        return ping(r, s, f);
    case RPC_FRAME_CLOSE:
        rpc_session_end(r, s);
        return rpc_session_next(r, ret);
    }
    return false;
}

static NOINLINE bool next_event(struct rpc *r, struct rpc_event *ret)
{
    drop_body(r);
    if (rpc_has_news(r) && rpc_session_next(r, ret)) {
        return true;
    }
    while (r->rx_frames.rest.n != 0) {
        if (rpc_frame_decode(&r->rx_frames, &r->rx_frame) != OK) {
            r->counters.frames_malformed++;
            r->rx_frames = (struct reader){0};
        } else if (take_frame(r, r->rx_session, &r->rx_frame, ret)) {
            return true;
        }
    }
    return false;
}

/* A short request or response is nearly always next, and nearly always an event. */
static NOINLINE bool next_message(struct rpc *r, struct rpc_event *ret)
{
    struct rpc_frame *f = &r->rx_frame;
    bool is_event = rpc_frame_is_message(r->rx_frames.rest.p[0]) &&
                    rpc_frame_decode_message(&r->rx_frames, f) == OK &&
                    (f->kind == RPC_FRAME_REQUEST ? rpc_answer_request(r, r->rx_session, f, ret)
                                                  : rpc_ask_response(r, r->rx_session, f, ret));

    return is_event || next_event(r, ret);
}

bool rpc_next(struct rpc *r, struct rpc_event *ret)
{
    if (r->body_block != NULL || rpc_has_news(r)) {
        return next_event(r, ret);
    }
    return r->rx_frames.rest.n != 0 && next_message(r, ret);
}

const struct rpc_counters *rpc_counters(const struct rpc *r)
{
    return &r->counters;
}

static uint64_t session_bytes(const struct rpc_session *s)
{
    uint64_t n = s->bytes + sizeof(struct rpc_keys) + _Alignof(struct rpc_keys);

    for (uint32_t i = 0; i < s->chunks; i++) {
        n += s->asks[i] != NULL ? RPC_CHUNK_SLOTS * sizeof(struct rpc_ask) : 0;
        n += s->answers[i] != NULL ? RPC_CHUNK_SLOTS * sizeof(struct rpc_answer) : 0;
    }
    return n;
}

bool rpc_session_info(const struct rpc *r, uint32_t *cursor, struct rpc_session_info *ret)
{
    while (*cursor < r->config.sessions_max) {
        const struct rpc_session *s = r->sessions[(*cursor)++];

        if (s != NULL) {
            *ret = (struct rpc_session_info){
                .index = s->index,
                .user = s->user,
                .addr = s->addr,
                .down = s->down,
                .srtt_ns = s->srtt_ns,
                .rttvar_ns = s->rttvar_ns,
                .base_rtt_ns = rpc_base_rtt_ns(r, s->index),
                .rto_ns = rpc_session_rto(s),
                .window = s->window,
                .flight = s->flight,
                .mtu = s->mtu.bytes,
                .rx_packets = s->rx_packets,
                .rx_bytes = s->rx_bytes,
                .tx_packets = s->keys->send_number,
                .tx_bytes = s->tx_bytes,
                .retransmits = s->retransmits,
                .auth_failed = s->auth_failures,
                .heap_bytes = session_bytes(s),
            };
            for (uint32_t i = 0; i < RPC_RTT_BUCKETS; i++) {
                ret->rtt[i] = s->rtt[i];
            }
            return true;
        }
    }
    return false;
}
