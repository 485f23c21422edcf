// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_RPC_LINK_H
#define TESTS_RPC_LINK_H

/* Two endpoints and a link with a rate, a queue, an MTU and loss between them, in virtual time. End
 * a asks and end b answers. A TCP flow with CUBIC can share the link from a to b. */

#include "common/prng.h"
#include "tests/rpc/pair.h"

/* One direction. Bytes leave at `rate`; what would wait longer than `depth_ns` is dropped. */
struct wire {
    uint64_t rate; /* bytes a second */
    uint64_t delay_ns, depth_ns;
    uint64_t jitter_ns; /* each packet takes up to so much longer, and may be overtaken */
    uint32_t mtu;       /* longer datagrams vanish */
    uint32_t loss;      /* of 1000 */
    uint64_t free_ns;   /* when the last byte has left */
    uint64_t sent, dropped, queued_top_ns;
    uint32_t head, tail;
    struct packet *queue;
};

/* RFC 9438 in segments, with an ideal receiver: every gap is noticed at the next segment. */
struct tcp_flow {
    bool is_on;
    double window, before_loss, reno, k;
    uint64_t next, acked, recovered, lost_ns;
    uint64_t bytes; /* that have arrived */
};

struct net {
    struct pair p;
    struct wire ab, ba;
    struct tcp_flow tcp;
    struct prng prng;
    uint64_t done, bytes;
    uint32_t in_flight;
    size_t ask_n, answer_n;
    uint64_t took_ns; /* by the call that ended last */
};

struct net_options {
    uint64_t rate, rtt_ns, depth_ns;
    size_t ask_n, answer_n;
    struct pair_options pair;
};

struct net *net_open(const struct net_options *o);
void net_close(struct net *n);
/* One call with a request of ask_n bytes. */
struct rpc_call net_ask(struct net *n);
/* Keeps `depth` calls in flight for so long. */
void net_run(struct net *n, uint32_t depth, uint64_t ns);
/* Until no more than `left` calls are in flight, within a minute. */
void net_wait(struct net *n, uint32_t left);
/* One call from its beginning to its end. Returns the time that it took. */
uint64_t net_call(struct net *n);
struct rpc_session_info net_info(const struct end *e);

#endif
