// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_RPC_RPC_CONGESTION_H
#define TRUSTED_RPC_RPC_CONGESTION_H

/* Congestion control: how many bytes of a session may be unacknowledged (RPC-25). */

#include <stdint.h>

struct rpc;
struct rpc_session;

enum {
    RPC_WINDOW_START = 32, /* full datagrams */
    RPC_WINDOW_MIN = 4,
    RPC_WINDOW_MAX = 4 << 20, /* bytes: half of what a receiver's socket holds */
};

/* The session's window is the smaller of by_loss and by_delay. */
struct rpc_congestion {
    uint32_t by_loss, by_delay;
    uint32_t before_loss;                    /* by_loss when it was last cut; 0: slow start */
    uint32_t undo_by_loss, undo_before_loss; /* both before the last cut; 0: that cut stands */
    uint32_t former_top; /* the session's flight_top of the round trip before this one */
    uint64_t lost_ns, cut_ns, used_ns;

    /* Bytes in flight when the cuts for delay began (0: there are none); the most delay since. */
    uint32_t yield_flight;
    uint64_t yield_queue_ns;
    uint64_t competes_until_ns; /* until then delay is ignored */

    uint64_t base_ns, old_base_ns, base_at_ns; /* shortest round trips of two periods */
};

/* Slow start from the initial window. */
void rpc_window_reset(const struct rpc *r, struct rpc_session *s);
/* A message has arrived whole, although some of its fragments were taken for lost. */
void rpc_window_found(const struct rpc *r, struct rpc_session *s);
/* Before a long message begins. */
void rpc_window_wake(const struct rpc *r, struct rpc_session *s);
/* Once per round trip, with the shortest time in it, and when its last sample was sent. */
void rpc_window_sample(struct rpc *r, struct rpc_session *s, uint64_t rtt_ns, uint64_t sent_ns);
void rpc_window_lost(struct rpc *r, struct rpc_session *s);

#endif
