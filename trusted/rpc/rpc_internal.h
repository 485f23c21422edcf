// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_RPC_RPC_INTERNAL_H
#define TRUSTED_RPC_RPC_INTERNAL_H

/*
 * What the files of this room share. Nobody else includes it.
 *
 *   rpc.c           the door: start, stop, datagram in, events out
 *   rpc_session.c   open, close, look up; lists of sessions
 *   rpc_packet.c    keys, phases, seal and open
 *   rpc_path.c      the peer's address, and whether it listens there
 *   rpc_replay.c    packet numbers seen
 *   rpc_call.c      slots of the asking end
 *   rpc_serve.c     slots of the answering end
 *   rpc_hold.c      messages that may not leave yet
 *   rpc_frag.c      long messages, out
 *   rpc_reassembly.c  long messages, in
 *   rpc_ranges.c    which bytes of one have arrived
 *   rpc_mtu.c       how long a datagram may be
 *   rpc_transmit.c  frames into datagrams
 *   rpc_congestion.c  how much may be under way
 *   rpc_timer.c     round-trip time, retransmission, dead peers
 */

#include "common/arithmetic.h"
#include "common/check.h"
#include "common/plant.h"
#include "common/prng.h"
#include "common/siphash.h"
#include "trusted/rpc/rpc.h"
#include "trusted/rpc/rpc_congestion.h"
#include "trusted/rpc/rpc_frag.h"
#include "trusted/rpc/rpc_mtu.h"
#include "trusted/rpc/rpc_replay.h"
#include "trusted/wire/rpc_wire.h"

enum {
    RPC_NIL = 0xffff,     /* no slot */
    RPC_CHUNK_SLOTS = 64, /* slot records are allocated so many at a time */

    RPC_ANSWERS_KEPT = 16, /* times message_usual: bytes of long answers kept */
    RPC_OVERHEAD = RPC_HEADER_LEN + AEAD_TAG_LEN,
};

static const uint64_t RPC_RTO_START_NS = 10 * UINT64_C(1000000);
static const uint64_t RPC_RTO_MIN_NS = UINT64_C(500000); /* above srtt */
static const uint64_t RPC_RTO_MAX_NS = 250 * UINT64_C(1000000);
static const uint64_t RPC_LATELY_NS = 60 * UINT64_C(1000000000);
static const uint64_t RPC_PING_NS = 250 * UINT64_C(1000000);

enum { RPC_PATH_FACTOR = 3 }; /* RPC-26: times what came from an address that has not answered */
static const uint64_t RPC_CREDIT_FULL = UINT64_MAX;

static const uint64_t RPC_KEY_PACKETS = UINT64_C(1) << 26;
static const uint64_t RPC_KEY_PACKETS_MAX = UINT64_C(1) << 28;
static const uint64_t RPC_KEY_NS = 120 * UINT64_C(1000000000);
static const uint64_t RPC_KEY_FORMER_NS = 3 * UINT64_C(1000000000); /* no datagram is later */
static const uint64_t RPC_AUTH_FAILURES_MAX = UINT64_C(1) << 36;

_Static_assert((int)RPC_SLOTS_PEER < (int)RPC_NIL, "every slot has a number");

/* Slot numbers in a queue; the links are in the slots. */
struct rpc_fifo {
    uint16_t head, tail;
};

enum rpc_ask_state {
    RPC_ASK_FREE,
    RPC_ASK_QUEUED,  /* in tosend */
    RPC_ASK_WAITING, /* in waiting */
    RPC_ASK_SENDING, /* `out` has fragments to send or to be acknowledged */
    RPC_ASK_HELD,    /* in held_asks */
};

enum {
    RPC_ASK_WORKING = 1,    /* the peer said so: its silence is no sign of loss */
    RPC_ASK_ACK_QUEUED = 2, /* in asking.acks */
    RPC_ASK_ACK_DONE = 4,   /* say that (ack_seq, ack_total) arrived whole */
    RPC_ASK_ACK_PART = 8,   /* say what of `in` arrived */
    RPC_ASK_LONG = 16,      /* it goes, or went, in fragments */
    RPC_ASK_ABANDONED = 32, /* the peer may hold part of a cancelled request in this slot */
    RPC_ASK_CANCEL = 64,    /* say that the rest of that will not come */
};

struct rpc_ask {
    uint64_t cookie;
    uint64_t sent_ns;
    uint32_t seq; /* of the call, or of the last one when free; begins anew (RPC-12) */
    uint32_t total;
    uint16_t prev, next;
    uint8_t state, flags, tries, head_len;
    uint32_t ack_seq, ack_total;
    uint16_t ack_next;
    uint16_t waits;  /* time-outs since the peer has said WORKING */
    uint32_t ticket; /* while it is held */
    struct rpc_out *out;
    struct rpc_in *in;
    struct bytes key, value;
    uint8_t head[MESSAGE_HEAD_MAX];
};

enum rpc_answer_state {
    RPC_ANSWER_NONE,      /* nothing was ever asked in this slot */
    RPC_ANSWER_RECEIVING, /* `in` collects the request */
    RPC_ANSWER_EXECUTING,
    RPC_ANSWER_HELD, /* answered, but the answer may not leave yet */
    RPC_ANSWER_KEPT, /* answered; the answer is kept */
    RPC_ANSWER_DONE, /* answered, and the long answer arrived: nothing is kept */
};

enum {
    RPC_WANT_ANSWER = 1,
    RPC_WANT_WORKING = 2,
    RPC_WANT_ACK = 4,
    RPC_ANSWER_QUEUED = 8,    /* in answering.queue */
    RPC_ANSWER_BLOCK = 16,    /* u.block is valid */
    RPC_ANSWER_RESERVED = 32, /* and for the answer to come, whatever its length */
};

struct rpc_answer {
    uint32_t seq;
    uint32_t len;           /* of the kept answer */
    uint32_t request_total; /* of a request that came in fragments, else 0 */
    uint16_t next;
    uint8_t state, flags;
    uint32_t ticket; /* while it is held */
    uint16_t held_next;
    bool is_in_held_queue;
    union {
        uint8_t small[RPC_SMALL_REPLY];
        struct {
            uint8_t *p;
            size_t n;            /* as allocated */
            struct rpc_out *out; /* for a long answer */
        } block;
        struct rpc_in *in;
    } u;
};
_Static_assert(sizeof(struct rpc_answer) == 64, "a slot of the answering end stays small");

enum {
    RPC_NOTICE_DOWN = 1,
    RPC_NOTICE_UP = 2,
    RPC_NOTICE_CLOSED = 4,
};

/* What a session has to send or do at its next turn, besides calls and answers. */
enum {
    RPC_DUE_PING = 1,
    RPC_DUE_PONG = 2,
    RPC_DUE_REFUSAL = 4,
    RPC_DUE_PROBE = 8,    /* sending.probe */
    RPC_DUE_RESOLVE = 16, /* rpc_out_resolve, once the acknowledgements behind a PONG are taken */
    RPC_DUE_MTU = 32,
};

struct rpc_refusal {
    uint32_t seq;
    uint16_t slot;
    uint8_t of;
};

struct rpc_direction_key {
    struct aead_key key;
    uint8_t iv[AEAD_IV_LEN];
};

/* RPC-10. Both directions share the phase number, give or take the step that is under way. */
struct rpc_keys {
    struct rpc_direction_key send, before, now, after; /* the last three open */
    struct secret send_secret;                         /* of send_phase */
    struct secret after_secret;                        /* of recv_phase + 1 */
    uint64_t send_number;                              /* of the next packet */
    uint64_t send_first;                               /* of this phase */
    uint64_t recv_first;                               /* the lowest number opened in recv_phase */
    uint64_t began_ns;
    uint64_t before_ns; /* when `before` became the former key */
    uint8_t send_phase, recv_phase;
    bool has_before;
    bool leads; /* this end starts key updates */
};

struct rpc_session {
    struct rpc_link dirty;  /* in rpc.dirty: something may be ready to send */
    struct rpc_link active; /* in rpc.active: a timer may run */
    struct rpc_link notice; /* in rpc.notices or, once closed, rpc.closing */
    struct rpc_link former; /* in rpc.former, by keys->before_ns, while there is a former key */
    struct rpc_link holding;
    uint32_t holds_n; /* in rpc.holding: a message may be held */
    uint64_t user;
    uint32_t index, peer_index;
    uint32_t slots, chunks;
    struct rpc_keys *keys;
    void *keys_block;
    struct rpc_replay replay;
    struct abi_addr addr;   /* where we send */
    struct abi_addr home;   /* as given at opening; family 0: none */
    struct abi_addr proven; /* where the peer answered last; family 0: nowhere yet */
    /* Bytes that may go to `addr`; 0 while there is none; RPC_CREDIT_FULL: it is proven. */
    uint64_t credit;
    uint64_t auth_failures;

    struct rpc_ask **asks; /* chunks */
    uint32_t asks_n;       /* slots in existing chunks */
    uint16_t free;         /* last freed first: few slots stay warm */
    uint16_t abandoned;    /* free too, and taken first: see finish() */
    struct rpc_fifo tosend, waiting, acks;
    struct rpc_answer **answers; /* chunks */
    struct rpc_fifo answering;
    struct rpc_fifo held_asks, held_answers;

    uint32_t flight, window; /* bytes under way; how many may be (RPC-25) */
    uint32_t flight_top;     /* the most since the last sample */
    struct rpc_mtu mtu;
    struct rpc_sending sending;
    struct rpc_congestion congestion;
    uint64_t acked_ns, received_ns;  /* the last progress of our long messages; of long answers */
    uint64_t sampled_ns, fastest_ns; /* of this round trip; fastest 0: none yet */

    uint64_t reassembly; /* bytes of requests in reassembly */
    uint64_t kept;       /* bytes of long answers, until they are acknowledged */

    uint64_t srtt_ns, rttvar_ns, rto_ns, jitter_ns, backed_off_ns;
    uint64_t rx_packets, rx_bytes, tx_bytes, retransmits; /* sent packets: keys->send_number */
    uint32_t rtt[RPC_RTT_BUCKETS];
    uint32_t backoff;
    uint32_t busy; /* calls, and long answers not yet acknowledged */
    uint64_t heard_ns, asked_ns, pinged_ns;
    uint64_t ping_token, pong_token;
    uint32_t pings, ponged; /* numbers of the last PING, and of the highest that was answered */
    struct rpc_refusal refusal;
    uint8_t notices, due;
    bool down, ended, turn;

    /* closing */
    uint32_t failed_at; /* slots below it have had their FAILED event */
    uint8_t farewell[RPC_HEADER_LEN + RPC_CLOSE_FRAME_LEN + AEAD_TAG_LEN];
    bool farewell_due;
    size_t bytes; /* of this block */
};

struct rpc {
    struct heap *heap;
    struct aead *aead;
    struct rpc_config config;
    uint64_t now_ns;
    struct prng prng;
    uint32_t small_max; /* largest message that is not fragmented, if the path allows */
    struct rpc_link dirty, active, notices, closing, former, holding;
    uint32_t ticket;  /* of rpc_hold */
    uint32_t holds_n; /* messages that were ever held */
    struct rpc_counters counters;
    unsigned plants;
    uint8_t token_key[SIPHASH_KEY_LEN];
    uint64_t tokens;
    uint64_t latest_srtt_ns; /* of the session that was measured last */
    uint32_t bulk_n;         /* messages above RPC_MEDIUM_MAX, in either direction */

    /* The datagram that rpc_next takes apart, and the body of the event it returned last. */
    struct rpc_session *rx_session;
    struct reader rx_frames;
    bool rx_is_newest;
    void *body_block;
    size_t body_block_n;

    struct rpc_session **sessions;
    struct rpc_frame rx_frame;
    uint8_t nonce[AEAD_IV_LEN];
    uint8_t rx[DATAGRAM_MAX];
};

static inline struct rpc_ask *ask_at(const struct rpc_session *s, uint32_t slot)
{
    return &s->asks[slot / RPC_CHUNK_SLOTS][slot % RPC_CHUNK_SLOTS];
}

static inline struct rpc_answer *answer_at(const struct rpc_session *s, uint32_t slot)
{
    return &s->answers[slot / RPC_CHUNK_SLOTS][slot % RPC_CHUNK_SLOTS];
}

/* Sequence numbers of a slot wrap; half the circle is the past (RPC-12). */
static inline bool seq_newer(uint32_t a, uint32_t b)
{
    return (int32_t)(a - b) > 0;
}

static inline uint32_t index_slot(uint32_t index)
{
    return index % RPC_SESSIONS_MAX; /* The bits above name the shard (RPC-34). */
}

/* RPC-3: generation and place must agree. */
static inline struct rpc_session *rpc_session_find(const struct rpc *r, uint32_t index)
{
    uint32_t slot = index_slot(index);
    struct rpc_session *s = slot < r->config.sessions_max ? r->sessions[slot] : NULL;

    return s != NULL && s->index == index ? s : NULL;
}

/* Whether rpc_session_next may have an event. */
static inline bool rpc_has_news(const struct rpc *r)
{
    return !link_empty(&r->notices) || !link_empty(&r->closing);
}

static inline void rpc_session_dirty(struct rpc *r, struct rpc_session *s)
{
    if (link_empty(&s->dirty)) {
        link_put(&r->dirty, &s->dirty);
    }
}

static inline void rpc_session_holds(struct rpc *r, struct rpc_session *s)
{
    if (link_empty(&s->holding)) {
        link_put(&r->holding, &s->holding);
    }
}

static inline void rpc_ask_enqueue(struct rpc_session *s, struct rpc_fifo *q, struct rpc_ask *a,
                                   uint16_t slot)
{
    a->prev = q->tail;
    a->next = RPC_NIL;
    if (q->tail == RPC_NIL) {
        q->head = slot;
    } else {
        ask_at(s, q->tail)->next = slot;
    }
    q->tail = slot;
}

/* The first of a queue leaves it. */
static inline void rpc_ask_pop(struct rpc_session *s, struct rpc_fifo *q, const struct rpc_ask *a)
{
    q->head = a->next;
    if (a->next == RPC_NIL) {
        q->tail = RPC_NIL;
    } else {
        ask_at(s, a->next)->prev = RPC_NIL;
    }
}

static inline void rpc_ask_dequeue(struct rpc_session *s, struct rpc_fifo *q,
                                   const struct rpc_ask *a)
{
    if (a->prev == RPC_NIL) {
        q->head = a->next;
    } else {
        ask_at(s, a->prev)->next = a->next;
    }
    if (a->next == RPC_NIL) {
        q->tail = a->prev;
    } else {
        ask_at(s, a->next)->prev = a->prev;
    }
}

static inline void rpc_session_busy(struct rpc *r, struct rpc_session *s)
{
    if (s->busy++ == 0) {
        s->asked_ns = r->now_ns;
        if (link_empty(&s->active)) {
            link_put(&r->active, &s->active);
        }
    }
}

static inline void rpc_session_idle(struct rpc_session *s)
{
    CHECK(s->busy > 0);
    if (--s->busy == 0 && !s->down) {
        link_take(&s->active);
    }
}

/* rpc_session.c */
void rpc_session_notice(struct rpc *r, struct rpc_session *s, uint8_t notice);
/* The session is over for the peer's or a limit's sake; the owner still has to close it. */
void rpc_session_end(struct rpc *r, struct rpc_session *s);
bool rpc_session_next(struct rpc *r, struct rpc_event *ret);
void rpc_session_free_all(struct rpc *r);
/* A closed session's last words. False: none. */
bool rpc_session_farewell(struct rpc *r, struct mbytes to, struct abi_addr *ret_addr,
                          size_t *ret_len);

/* rpc_path.c */
void rpc_path_init(struct rpc *r, uint64_t seed);
/* The newest datagram came from another address than we send to. */
void rpc_path_move(struct rpc *r, struct rpc_session *s, const struct abi_addr *to);
/* A datagram came while that is not proven. */
void rpc_path_heard(struct rpc *r, struct rpc_session *s, const struct abi_addr *from,
                    size_t bytes);
/* The next PING. `bytes`: the size of its datagram if that is a probe of the MTU, else 0. */
struct rpc_frame rpc_path_ping(const struct rpc *r, struct rpc_session *s, uint32_t bytes);
void rpc_path_pong(struct rpc *r, struct rpc_session *s, uint64_t token);
/* Nobody is there. */
void rpc_path_lost(struct rpc_session *s);

static inline bool addr_same(const struct abi_addr *a, const struct abi_addr *b)
{
    uint64_t differ = 0;

    _Static_assert(sizeof(*a) == 3 * sizeof(differ), "compared in three steps, without a call");
#pragma GCC unroll 3
    for (size_t at = 0; at < sizeof(*a); at += sizeof(differ)) {
        uint64_t x, y;

        memcpy(&x, (const uint8_t *)a + at, sizeof(x));
        memcpy(&y, (const uint8_t *)b + at, sizeof(y));
        differ |= x ^ y;
    }
    return differ == 0;
}

static inline bool rpc_path_is_proven(const struct rpc_session *s)
{
    return __builtin_expect(s->credit == RPC_CREDIT_FULL, 1);
}

/* Bytes of frames that fit the next datagram; 0: none may leave. */
static inline size_t rpc_path_room(const struct rpc_session *s)
{
    if (s->credit >= s->mtu.bytes) {
        return s->mtu.bytes - RPC_OVERHEAD;
    }
    return s->credit < RPC_OVERHEAD + 2 * RPC_PING_FRAME_LEN ? 0 : (size_t)s->credit - RPC_OVERHEAD;
}

/* How long an overtaken fragment may still take (RPC-35), or 0 if the path keeps the order. */
static inline uint64_t rpc_reorder_wait_ns(const struct rpc *r, const struct rpc_session *s)
{
    return r->now_ns < s->sending.reorders_until_ns ? lesser(s->rto_ns, RPC_DEAD_NS) : 0;
}

/* Whether a REQUEST or RESPONSE with this body fits a datagram on the path as it is now. */
static inline bool rpc_path_fits(const struct rpc_session *s, uint32_t bytes)
{
    return RPC_OVERHEAD + RPC_MESSAGE_FRAME_LEN + bytes <= s->mtu.bytes;
}

/* rpc_packet.c */
enum err rpc_keys_open(struct rpc *r, struct rpc_session *s, const struct rpc_session_params *p);
void rpc_keys_close(struct rpc *r, struct rpc_session *s);
/* Sets rx_session, rx_frames and rx_is_newest. */
enum err rpc_packet_open(struct rpc *r, struct bytes datagram);
/* Seals n bytes of frames that stand behind the header's place in `to`, in place. False: the
 * session has just reached a limit. */
bool rpc_packet_seal(struct rpc *r, struct rpc_session *s, uint8_t *to, size_t n);
/* Wipes former keys whose time is over, also of sessions where nothing comes any more. */
void rpc_keys_tick(struct rpc *r);
/* When that is due. */
static inline uint64_t rpc_keys_deadline(const struct rpc *r)
{
    return link_empty(&r->former)
               ? UINT64_MAX
               : LINK_OWNER(r->former.next, struct rpc_session, former)->keys->before_ns +
                     RPC_KEY_FORMER_NS;
}

/* rpc_call.c: frames to the asking end. True: *ret is an event. */
bool rpc_ask_response(struct rpc *r, struct rpc_session *s, const struct rpc_frame *f,
                      struct rpc_event *ret);
bool rpc_ask_fragment(struct rpc *r, struct rpc_session *s, const struct rpc_frame *f,
                      struct rpc_event *ret);
void rpc_ask_acked(struct rpc *r, struct rpc_session *s, const struct rpc_frame *f);
void rpc_ask_working(struct rpc *r, struct rpc_session *s, const struct rpc_frame *f);
/* Starts to send a request that is in no queue. */
void rpc_ask_send(struct rpc *r, struct rpc_session *s, uint16_t slot);
void rpc_ask_send_again(struct rpc *r, struct rpc_session *s, uint16_t slot);
/* Takes a queued request that is too long for the path out of its queue, to go in fragments. */
void rpc_ask_split(struct rpc *r, struct rpc_session *s, uint16_t slot);
/* Ends every call of a closed session without touching queues; for rpc_session.c. */
void rpc_ask_release(struct rpc *r, struct rpc_session *s, struct rpc_ask *a);
void rpc_ask_gather(const struct rpc_ask *a, uint32_t offset, struct mbytes to);

/* rpc_serve.c: frames to the answering end. */
bool rpc_answer_request(struct rpc *r, struct rpc_session *s, const struct rpc_frame *f,
                        struct rpc_event *ret);
bool rpc_answer_fragment(struct rpc *r, struct rpc_session *s, const struct rpc_frame *f,
                         struct rpc_event *ret);
void rpc_answer_acked(struct rpc *r, struct rpc_session *s, const struct rpc_frame *f);
void rpc_answer_cancelled(struct rpc *r, struct rpc_session *s, const struct rpc_frame *f);
/* Starts to send the answer that the slot has. */
void rpc_answer_send(struct rpc *r, struct rpc_session *s, uint16_t slot);
/* A kept answer is too long for the path, and goes in fragments. */
void rpc_answer_split(struct rpc *r, struct rpc_session *s, uint16_t slot);
void rpc_answer_release(struct rpc *r, struct rpc_session *s, struct rpc_answer *a);

static inline void rpc_flight_add(struct rpc_session *s, uint32_t bytes)
{
    s->flight += bytes;
    s->flight_top = s->flight > s->flight_top ? s->flight : s->flight_top;
}

static inline void rpc_flight_sub(struct rpc_session *s, uint32_t bytes)
{
    CHECK(s->flight >= bytes);
    s->flight -= bytes;
}

/* What a request that waits for its answer has under way: nothing when it is known to have arrived;
 * a long one counts by its fragments. */
static inline uint32_t rpc_ask_bytes(const struct rpc_ask *a)
{
    bool arrived = (a->flags & (RPC_ASK_LONG | RPC_ASK_WORKING)) != 0;

    return arrived ? 0 : RPC_MESSAGE_FRAME_LEN + a->total;
}

/* rpc_timer.c */
uint64_t rpc_session_rto(const struct rpc_session *s);
void rpc_session_measure(struct rpc *r, struct rpc_session *s, uint64_t rtt_ns);
/* The peer was heard while it was down, or while something waited to be sent. */
void rpc_session_resume(struct rpc *r, struct rpc_session *s);
void rpc_session_back_off(struct rpc *r, struct rpc_session *s);

/* One sample per round trip counts: the hundred answers of one datagram took the same way, and
 * would teach the variance that nothing ever varies. */
static inline void rpc_session_sample(struct rpc *r, struct rpc_session *s, uint64_t rtt_ns)
{
    if (s->fastest_ns == 0 || rtt_ns < s->fastest_ns) {
        s->fastest_ns = rtt_ns + 1;
    }
    if (s->backoff != 0 || r->now_ns - s->sampled_ns >= s->srtt_ns ||
        r->now_ns - s->sampled_ns >= rtt_ns) {
        rpc_session_measure(r, s, rtt_ns);
    }
}

#endif
