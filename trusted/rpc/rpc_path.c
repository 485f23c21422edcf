// SPDX-License-Identifier: Apache-2.0
#include "common/siphash.h"
#include "trusted/crypto/kdf.h"
#include "trusted/rpc/rpc_internal.h"

/*
 * Where the peer is (RPC-11), and how much may go there before it has shown that it listens
 * (RPC-26). The source of a datagram lies outside its seal: whoever forwards one can write
 * anybody's address on it, and would turn our answers on him.
 *
 *     address seen first --> unproven, PING with a token --> PONG with that token --> proven
 *                            credit: RPC_PATH_FACTOR times what came from there
 */

void rpc_path_init(struct rpc *r, uint64_t seed)
{
    struct secret s = {0};

    memcpy(s.b, &seed, sizeof(seed));
    kdf_expand(&s, "avocado rpc token",
               (struct mbytes){.p = r->token_key, .n = sizeof(r->token_key)});
    secret_wipe(&s);
}

/* Nobody but who gets the PING knows it, not even a peer that has seen all others. */
static uint64_t next_token(struct rpc *r)
{
    r->tokens++;
    return siphash(r->token_key,
                   (struct bytes){.p = (const uint8_t *)&r->tokens, .n = sizeof(r->tokens)});
}

void rpc_path_move(struct rpc *r, struct rpc_session *s, const struct abi_addr *to)
{
    bool known = addr_same(to, &s->proven) || planted(r->plants, RPC_PLANT_TRUST_ADDRESS);

    s->addr = *to;
    s->credit = known ? RPC_CREDIT_FULL : 0;
    s->ping_token = next_token(r);
}

void rpc_path_heard(struct rpc *r, struct rpc_session *s, const struct abi_addr *from, size_t bytes)
{
    if (addr_same(from, &s->addr)) {
        s->credit += RPC_PATH_FACTOR * bytes;
        s->due |= RPC_DUE_PING; /* again with every datagram: each may be lost */
        rpc_session_dirty(r, s);
    }
}

/* On a proven path the token also carries the PING's number and the size of a probe. */
struct rpc_frame rpc_path_ping(const struct rpc *r, struct rpc_session *s, uint32_t bytes)
{
    struct rpc_frame f = {.kind = RPC_FRAME_PING, .bits = s->ping_token};

    s->pinged_ns = r->now_ns;
    if (rpc_path_is_proven(s)) {
        f.bits ^= (uint64_t)bytes << 32 | ++s->pings;
    }
    return f;
}

void rpc_path_pong(struct rpc *r, struct rpc_session *s, uint64_t token)
{
    uint64_t bytes = (token ^ s->ping_token) >> 32;
    uint32_t number = (uint32_t)(token ^ s->ping_token);

    if (rpc_path_is_proven(s) && bytes <= DATAGRAM_MAX && !seq_newer(number, s->pings)) {
        s->ponged = seq_newer(number, s->ponged) ? number : s->ponged;
        s->due |= RPC_DUE_RESOLVE;
        rpc_mtu_ponged(s, number);
        rpc_mtu_passed(r, s, (uint32_t)bytes);
        if (s->sampled_ns == 0 && number != 0 && number == s->pings) {
            rpc_session_sample(r, s, r->now_ns - s->pinged_ns);
        }
    } else if (token == s->ping_token) {
        s->credit = RPC_CREDIT_FULL;
        s->proven = s->addr;
    } else {
        r->counters.frames_stale++;
        return;
    }
    rpc_session_dirty(r, s); /* what waited for it */
}

void rpc_path_lost(struct rpc_session *s)
{
    const struct abi_addr *back = s->home.family != 0 ? &s->home : &s->proven;

    if (back->family != 0) {
        s->addr = *back;
        s->credit = RPC_CREDIT_FULL;
    }
}
