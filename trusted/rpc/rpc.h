// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_RPC_RPC_H
#define TRUSTED_RPC_RPC_H

/*
 * Secure RPC over datagrams, as a pure machine: datagrams and time in, events and datagrams out.
 * No socket, clock, thread, system call or global; memory only from the heap given at start.
 *
 *     rpc_receive(datagram) --> rpc_next() --> events     (pull until none)
 *     rpc_call, rpc_reply   --> rpc_transmit() --> datagrams (pull until none)
 *     rpc_tick(now) when rpc_deadline() has come
 *
 * A session joins two endpoints; each end may ask the other. A request takes a slot; (slot, seq)
 * names it. The answering end executes a request at most once and keeps the answer until it is
 * known to have arrived (the next request in that slot, or an acknowledgement of a long answer), so
 * a repeated request is answered again, not executed again. Messages that do not fit one datagram
 * travel as fragments under a window with selective acknowledgement. All frames that are ready for
 * a session share datagrams; nothing waits for company.
 *
 * Order of checks on a datagram (RPC-8): length, version and type, index, replay pre-check, open,
 * replay commit, frames. Before the open succeeded nothing is allocated, changed or answered; each
 * refusal has a counter.
 *
 * After eRPC (NSDI'19) for slots and at-most-once, RFC 6479 for the window, RFC 9001 §6 for keys.
 * Clauses: docs/internals/protocol/rpc.md.
 */

#include "boundary/abi.h"
#include "common/bytes.h"
#include "common/level.h"
#include "common/limits.h"
#include "common/result.h"
#include "trusted/crypto/aead.h"
#include "trusted/mem/heap.h"

struct rpc;

struct rpc_config {
    struct heap *heap;
    struct aead *aead;       /* borrowed, this thread's */
    uint32_t sessions_max;   /* at most RPC_SESSIONS_MAX */
    uint32_t datagram_bytes; /* largest datagram we try, DATAGRAM_MIN..DATAGRAM_MAX */
    uint32_t message_max;    /* largest request or response accepted, at most MESSAGE_MAX */
    uint32_t
        message_usual;    /* the unit of bounds on memory, at least a third of that; 0: the same */
    uint64_t key_packets; /* key update after so many packets; 0 means the default, 2^26 */
    uint64_t seed;        /* jitter, and tokens that only who gets a PING knows */
    /* Long answers that a peer has not acknowledged, in units of `message_usual` (RPC-24). 0 means
     * the default, 16 */
    uint32_t answers_kept;
};

/* What both ends must agree on, from the control channel. */
struct rpc_session_params {
    uint32_t index;       /* ours: generation << 20 | slot; what the peer writes in its headers */
    uint32_t peer_index;  /* theirs */
    struct secret send;   /* traffic secret of our direction */
    struct secret recv;   /* traffic secret of theirs */
    uint32_t slots;       /* rpc_slots_for; both ends the same */
    uint32_t replay_bits; /* REPLAY_BITS_PEER or REPLAY_BITS_CLIENT */
    struct abi_addr addr; /* where to send; family 0: learn it from the first authentic datagram */
    uint64_t user;        /* comes back in events */
    uint32_t mtu;         /* a size of datagrams that is known to pass; 0: find it */
};

enum rpc_event_kind {
    RPC_EVENT_REQUEST = 1, /* answer it once with rpc_reply_* (or let the session end) */
    RPC_EVENT_RESPONSE,    /* ends the call named by `cookie` */
    RPC_EVENT_FAILED,      /* ends the call named by `cookie` without an answer: err says why */
    RPC_EVENT_DOWN,        /* nothing heard for RPC_DEAD_NS although we asked; calls go on trying */
    RPC_EVENT_UP,          /* heard again after DOWN */
    RPC_EVENT_CLOSED, /* the peer closed in order, or a limit was reached; remove the session */
    RPC_EVENT_HINT,   /* `body` is from rpc_transmit_hint, and needs no answer */
};

/* Names a request that waits for its answer. Stale handles are refused, never misdirected. */
struct rpc_request {
    uint32_t session; /* our index */
    uint32_t seq;
    uint16_t slot;
};

struct rpc_event {
    enum rpc_event_kind kind;
    uint32_t session; /* our index */
    uint64_t user;    /* of the session */
    uint64_t cookie;  /* RESPONSE, FAILED */
    enum err err;     /* FAILED, CLOSED */
    struct rpc_request request;
    struct bytes body; /* REQUEST, RESPONSE, HINT: valid until the next rpc_next or rpc_receive */
};

/* A question. `head` is copied; `key` and `value` are borrowed until the call has ended: a RESPONSE
 * or FAILED event with this cookie was taken, or rpc_cancel returned. */
struct rpc_question {
    uint64_t cookie;
    uint8_t head_len;
    uint8_t head[MESSAGE_HEAD_MAX];
    struct bytes key, value;
};

/* Handle of a call for rpc_cancel. */
struct rpc_call {
    uint32_t session, seq;
    uint16_t slot;
};

enum { RPC_RTT_BUCKETS = 20 };

/* Here as in every counter of 64 bits: at ten million a second they last for 58,000 years, and
 * times in nanoseconds for 584. */
struct rpc_counters {
#define RPC_COUNTER(name, ...) uint64_t name;
#include "common/counters.def"
    uint64_t rtt[RPC_RTT_BUCKETS]; /* samples of 2^i to 2^(i+1) us; the ends take the rest */
    uint64_t rtt_sum_us;
};

/* What a session looks like, for a report. */
struct rpc_session_info {
    uint32_t index;
    uint64_t user;
    struct abi_addr addr; /* family 0: not yet heard */
    bool down;
    uint64_t srtt_ns, rttvar_ns, base_rtt_ns; /* 0: no sample yet */
    uint64_t rto_ns;
    uint32_t window, flight; /* bytes */
    uint32_t mtu;            /* the longest datagram that is sent at present */
    uint64_t rx_packets, rx_bytes, tx_packets, tx_bytes, retransmits, auth_failed;
    uint64_t heap_bytes; /* the session, its keys and its slots; not messages under way */
    uint64_t rtt[RPC_RTT_BUCKETS];
};

/* Time after which an asked peer that says nothing is reported DOWN. */
static const uint64_t RPC_DEAD_NS = UINT64_C(1000000000);

enum err rpc_init(const struct rpc_config *c, struct rpc **ret); /* ENCLAVE_MEMORY */
void rpc_fini(struct rpc *r); /* wipes all keys; NULL is allowed */
/* Neither limit may fall. */
void rpc_raise_message_max(struct rpc *r, uint32_t message_max, uint32_t message_usual);

/* FULL: index slot out of range or taken. ENCLAVE_MEMORY. The secrets are copied; wipe yours. */
enum err rpc_session_open(struct rpc *r, uint64_t now_ns, const struct rpc_session_params *p);
static inline uint32_t rpc_slots_for(bool is_between_replicas)
{
    enum { WITH_EXTRA_SLOTS = 8 * RPC_SLOTS_CLIENT }; /* CLI-6 */

    return is_between_replicas ? RPC_SLOTS_PEER : WITH_EXTRA_SLOTS;
}
/* Calls in flight end with FAILED(CLOSED) events; wipes keys. With `say` a CLOSE frame is sent as
 * the very next datagram. Unknown index: nothing happens. */
void rpc_session_close(struct rpc *r, uint32_t index, bool say);
/* Sets these bits in the `user` of the session's further events. False: it is unknown. */
bool rpc_session_mark(struct rpc *r, uint32_t index, uint64_t bits);
void rpc_session_unmark(struct rpc *r, uint32_t index, uint64_t bits);

/* Says a word (PING), so that the peer knows that we have the session; and whether one came. */
void rpc_session_greet(struct rpc *r, uint32_t index);
bool rpc_session_was_heard(const struct rpc *r, uint32_t index);

/* Whose peer was heard in the last minute: bit = place of the session's index. */
struct rpc_heard {
    uint64_t places[RPC_SESSIONS_MAX / 64];
};
void rpc_heard(const struct rpc *r, struct rpc_heard *ret);

/* Takes one datagram (private memory, already copied in). The result is for tests and counters
 * only: whatever it is, carry on. Drain rpc_next before the next call (CHECKed). */
enum err rpc_receive(struct rpc *r, uint64_t now_ns, struct bytes datagram, struct abi_addr from);
/* False when there is nothing more. */
bool rpc_next(struct rpc *r, struct rpc_event *ret);
/* Looks ahead: the body of the next request that lies whole in the datagram under way, and the user
 * of its session. *rest is zeroed before the first call for a datagram. The body is the peer's
 * bytes, and whether it becomes an event is not decided yet: for hints only. It is valid as the
 * body of an event is. */
bool rpc_peek(const struct rpc *r, struct bytes *rest, struct bytes *ret, uint64_t *ret_user);
/* Detaches the body of the event just returned: true if it was a reassembled message, whose heap
 * block (*ret_block, *ret_block_n for heap_free; the body lies inside) is the caller's now. False:
 * it lies in the receive buffer, copy it. */
bool rpc_take_body(struct rpc *r, void **ret_block, size_t *ret_block_n);

/* FULL: no free slot. CLOSED: no such session. TOO_BIG: more than message_max. ENCLAVE_MEMORY: for
 * slot records, or for a request that needs fragments. */
enum err rpc_call(struct rpc *r, uint64_t now_ns, uint32_t session, const struct rpc_question *q,
                  struct rpc_call *ret);
/* Ends a call without an event. A call that has ended is left alone. */
void rpc_cancel(struct rpc *r, const struct rpc_call *call);

/* Whether the call has a short request that has never left. */
bool rpc_call_is_unsent(const struct rpc *r, const struct rpc_call *call);
/* When the transfer of this call's long request or long answer last made progress, or a transfer
 * that it waits behind (RPC-30). 0: never, or the call has ended. */
uint64_t rpc_call_progress_ns(const struct rpc *r, const struct rpc_call *call);
/* The same for any transfer of a session that has calls. */
uint64_t rpc_progress_ns(const struct rpc *r);
/* Whether messages of over 64 KiB are on their way in or out, and so hold memory for a while. */
bool rpc_has_bulk(const struct rpc *r);

/* False: its session has ended, or its slot has a newer request. */
bool rpc_request_waits(const struct rpc *r, struct rpc_request q);
/* Room for an answer of up to n bytes: write to ret->p, then rpc_reply_send. ENCLAVE_MEMORY,
 * TOO_BIG, or CLOSED when the request is stale; BUSY when the peer has to acknowledge others first
 * (RPC-24). Answers up to RPC_SMALL_REPLY never fail for memory. */
enum { RPC_SMALL_REPLY = 40 };
enum err rpc_reply_begin(struct rpc *r, struct rpc_request q, size_t n, struct mbytes *ret);
/* After a rpc_reply_begin, in place of rpc_reply_send: keeps that room for an answer that may not
 * fail. The next rpc_reply_begin of this request for as much, or less, finds it. */
void rpc_reply_reserve(struct rpc *r, struct rpc_request q);
/* The longest answer that the session's share has room for now; 0: there is no such session. */
size_t rpc_reply_share(const struct rpc *r, uint32_t session);
/* n <= what was begun. Once per rpc_reply_begin, with no other rpc call in between. */
void rpc_reply_send(struct rpc *r, struct rpc_request q, size_t n);
/* Both at once, where the slot itself has room: write the n bytes to what is returned before the
 * next call. NULL: nothing was done, take the two steps. */
uint8_t *rpc_reply_small(struct rpc *r, struct rpc_request q, size_t n);

/* RPC-33: further requests and answers get this ticket, and are not sent until it is released.
 * 0: they are not held. Tickets wrap as sequence numbers do. */
void rpc_hold(struct rpc *r, uint32_t ticket);
/* What rpc_hold has set last. */
uint32_t rpc_hold_ticket(const struct rpc *r);
/* Releases the messages that are held now with this ticket or an earlier one. */
void rpc_release(struct rpc *r, uint64_t now_ns, uint32_t ticket);
/* Whether a message may be held. */
bool rpc_has_held(const struct rpc *r);
/* Changes whenever a message is held. */
uint32_t rpc_count_holds(const struct rpc *r);

/* Whether rpc_transmit may have a datagram. */
bool rpc_has_output(const struct rpc *r);
/* Seals the next datagram into `to` (private memory, at least datagram_bytes). False: nothing due.
 */
bool rpc_transmit(struct rpc *r, uint64_t now_ns, struct mbytes to, struct abi_addr *ret_addr,
                  size_t *ret_len);
/* Seals a datagram with only this hint, ahead of all that waits for rpc_transmit (RPC-32). Returns
 * false, and drops the hint, if the session cannot carry it now. */
bool rpc_transmit_hint(struct rpc *r, uint32_t session, struct bytes hint, struct mbytes to,
                       struct abi_addr *ret_addr, size_t *ret_len);

/* Retransmissions and dead peers. Afterwards drain rpc_next and rpc_transmit. */
void rpc_tick(struct rpc *r, uint64_t now_ns);
/* When rpc_tick is due; UINT64_MAX: never. */
uint64_t rpc_deadline(const struct rpc *r);

/* The shortest round trip of late; 0: unknown. */
uint64_t rpc_base_rtt_ns(const struct rpc *r, uint32_t session);
/* The smoothed round trip of the session that was measured last; 0 before any. */
uint64_t rpc_latest_rtt_ns(const struct rpc *r);
const struct rpc_counters *rpc_counters(const struct rpc *r);
/* The next session from place *cursor on, which begins at 0 and moves. False: no more. */
bool rpc_session_info(const struct rpc *r, uint32_t *cursor, struct rpc_session_info *ret);

/* For the simulator and tests: sim/faults/replica_plants.h */
void rpc_plant(struct rpc *r, unsigned plants);

#endif
