// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_RPC_RPC_FRAG_H
#define TRUSTED_RPC_RPC_FRAG_H

/* Long messages: sending (rpc_frag.c) and reassembly (rpc_reassembly.c), RPC-19 to RPC-24. */

#include "trusted/rpc/rpc_list.h"
#include "trusted/rpc/rpc_ranges.h"

struct rpc;
struct rpc_session;

enum {
    RPC_REASSEMBLY_FACTOR = 4, /* times message_usual: bytes of requests in reassembly */
    RPC_MEDIUM_MAX = 64 << 10, /* bytes of a message that does not wait behind longer ones */
};

enum rpc_class { RPC_CLASS_MEDIUM, RPC_CLASS_BULK, RPC_CLASSES };

/*
 * A long message on its way out. What is not in `acked` is in one of four states, by its offset:
 *
 *      0              resent            lost              next              total
 *      | in flight again | to be sent again | in flight       | never sent      |
 */
struct rpc_out {
    struct rpc_link timer; /* in sending.timers, by active_ns, while an acknowledgement is due */
    struct rpc_link ready; /* in sending.held or, while it has a fragment to send, sending.ready */
    uint64_t active_ns;
    uint64_t timed_ns; /* when the fragment `timed` was sent; 0: none is timed */
    struct rpc_range timed;
    uint64_t marked_ns; /* when `marked_top` was the end of `acked` (RPC-35) */
    uint32_t marked_top;
    uint32_t repeated; /* nothing from here on was sent twice */
    uint32_t total, resent, lost, next;
    uint32_t flight;
    uint32_t next_at_resend; /* `next` when a fragment was last sent again */
    /* After a time-out: what is missing below `doubt` is lost once this PING is answered. */
    uint32_t doubt, doubt_ping;
    uint32_t seq;
    uint16_t slot;
    uint8_t kind; /* RPC_FRAME_REQ_FRAG or RPC_FRAME_RSP_FRAG */
    bool is_admitted;
    bool is_refused; /* the receiver has no memory for it at present */
    struct rpc_ranges acked;
};

/* The long messages that a session sends. */
struct rpc_sending {
    struct rpc_link timers;
    struct rpc_link ready[RPC_CLASSES];
    struct rpc_link held[RPC_CLASSES]; /* requests that the receiver would not hold yet */
    uint32_t admitted[RPC_CLASSES];    /* bytes of the other requests */
    uint32_t flight;                   /* the part of the session's flight that is fragments */
    uint64_t reorders_until_ns; /* until then the path counts as one that reorders (RPC-35) */
    struct rpc_out *probe;      /* whose last fragment is to be sent once more */
    uint8_t turn;               /* enum rpc_class */
};

/* A long message on its way in. */
struct rpc_in {
    uint8_t *block; /* total bytes */
    uint32_t total;
    struct rpc_ranges got;
};

enum rpc_in_verdict {
    RPC_IN_TAKEN = 1,
    RPC_IN_COMPLETE,
    RPC_IN_REFUSED,
};

/* NULL: out of memory (counted). */
struct rpc_in *rpc_in_open(struct rpc *r, uint32_t total);
void rpc_in_close(struct rpc *r, struct rpc_in *in);
/* Frees `in` but hands its block over as the body of the event about to be returned. */
struct bytes rpc_in_detach(struct rpc *r, struct rpc_in *in);
enum rpc_in_verdict rpc_in_take(struct rpc_in *in, const struct rpc_frame *f);
/* Tells the sender of this fragment that its message cannot be held now. */
void rpc_in_refuse(struct rpc *r, struct rpc_session *s, const struct rpc_frame *f);

void rpc_sending_init(struct rpc_sending *q);
struct rpc_out *rpc_out_open(struct rpc *r, enum rpc_frame_kind kind, uint16_t slot, uint32_t seq);
void rpc_out_start(struct rpc *r, struct rpc_session *s, struct rpc_out *o, uint32_t total);
void rpc_out_close(struct rpc *r, struct rpc_session *s, struct rpc_out *o);
/* True: it has arrived whole. */
bool rpc_out_acked(struct rpc *r, struct rpc_session *s, struct rpc_out *o,
                   const struct rpc_frame *ack);
/* The peer has shown that it has all of it. */
void rpc_out_arrived(struct rpc *r, struct rpc_session *s, struct rpc_out *o);
void rpc_out_expire(struct rpc *r, struct rpc_session *s, struct rpc_out *o);
/* Declares lost what was sent before a PING that has been answered. */
void rpc_out_resolve(struct rpc *r, struct rpc_session *s);
/* The next fragment, without its bytes, if the window and `room` allow one. */
bool rpc_out_next(struct rpc *r, struct rpc_session *s, size_t room, struct rpc_frame *ret);

static inline bool rpc_out_is_ready(const struct rpc_sending *q)
{
    return !link_empty(&q->ready[RPC_CLASS_MEDIUM]) || !link_empty(&q->ready[RPC_CLASS_BULK]);
}

#endif
