// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_RPC_RPC_MTU_H
#define TRUSTED_RPC_RPC_MTU_H

/* Packetization layer path MTU discovery (RFC 8899; RPC-27, RPC-28). Sizes are UDP payloads. */

#include "common/codec.h"

struct rpc;
struct rpc_session;

/* Probes consist of PING frames, which every release answers, so sizes lie 9 bytes apart. */
enum {
    RPC_MTU_FLOOR = 545, /* fits the 576 bytes that every IPv4 path carries */
    RPC_MTU_BASE = 1193, /* fits the 1280 bytes of IPv6 */
};

struct rpc_mtu {
    uint32_t bytes;        /* the longest datagram that we send */
    uint32_t too_big;      /* the shortest size that is known not to pass; 0: none */
    uint32_t unproven;     /* the most bytes of frames since `bytes` was last seen to pass */
    uint32_t probe;        /* the size that is being tried; 0: none */
    uint32_t ping;         /* number of the short PING that went before the last probe */
    uint8_t failures;      /* of this size */
    bool is_probe_next;    /* that PING has left, the probe has not */
    uint64_t probe_at_ns;  /* UINT64_MAX: there is nothing to find */
    uint64_t raise_at_ns;  /* no search begins before */
    uint64_t verify_at_ns; /* losses before it raise no suspicion */
};

/* `known`: a size that passes, or 0. */
void rpc_mtu_init(const struct rpc *r, struct rpc_session *s, uint32_t known);
/* A datagram of this size has arrived. */
void rpc_mtu_passed(struct rpc *r, struct rpc_session *s, uint32_t bytes);
/* A PONG has come for the PING of this number. */
void rpc_mtu_ponged(struct rpc_session *s, uint32_t number);
/* Something was lost, perhaps for its size. */
void rpc_mtu_suspect(struct rpc *r, struct rpc_session *s);
/* Writes the next datagram of a probe, while RPC_DUE_MTU is set. `w` has room for any size. */
void rpc_mtu_write(struct rpc *r, struct rpc_session *s, struct writer *w);

#endif
