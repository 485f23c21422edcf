// SPDX-License-Identifier: Apache-2.0
#ifndef BOUNDARY_SOCKET_RING_H
#define BOUNDARY_SOCKET_RING_H

/*
 * RING-13: the records between a gateway in an enclave and its avocado-hostd. They use the handover
 * and the packet rings of a replica. The two rings of a shard are a *lane*, with one thread at each
 * end. `stream` names a socket of that lane. The host numbers TCP sockets and the gateway UDP
 * ports, and a number is in use until the gateway closes it.
 */

#include "boundary/ring.h"

enum socket_record {
    /* To the host, which answers each with SOCKET_RESULT. */
    SOCKET_BIND = 32,   /* a listener at `addr`; clients may queue at once */
    SOCKET_BIND_SHARED, /* with SO_REUSEPORT; it takes no clients yet */
    SOCKET_LISTEN,      /* begin to accept */
    SOCKET_UNLISTEN,    /* accept those that wait, and close */
    /* To the host. */
    SOCKET_CORK,
    SOCKET_UNCORK,
    SOCKET_CLOSE, /* once the output has left */
    SOCKET_CLOSE_PORT,
    /* To the gateway. */
    SOCKET_RESULT,   /* payload: errno (u32); `addr` is where the listener is bound */
    SOCKET_ACCEPTED, /* payload: socket_accepted; `addr` is the peer */
    SOCKET_BROKEN,
    /* Both ways. */
    SOCKET_DATA,
    SOCKET_CREDIT,     /* payload: so many bytes of DATA (u32) were passed on, and may follow */
    SOCKET_END,        /* no more DATA follows */
    SOCKET_DATAGRAM,   /* from or to `addr`; the first one opens the port */
                       /* To the host. */
    SOCKET_KEEPALIVE,  /* payload: the seconds of tcp-keepalive (u32) */
    SOCKET_PROBE_PEER, /* as tcp_peer_probe; a silent peer causes SOCKET_BROKEN */
    /* RING-16: to a host that offers several lanes. */
    SOCKET_RELEASE, /* The connection leaves this lane. */
    SOCKET_ADOPT,   /* A released connection joins this lane. */
    SOCKET_SYNC,    /* only for its SOCKET_RESULT */
    SOCKET_REST,    /* The lane has no thread until its next record. */
};

/* The credit with which a connection begins (RING-14). */
enum { SOCKET_INPUT_WINDOW = 32 << 10, SOCKET_OUTPUT_WINDOW = 256 << 10 };

struct socket_accepted {
    uint32_t listener;
    struct abi_addr local;
};

static inline struct ring socket_ring_of(uint8_t *memory, uint32_t lane, enum ring_which which)
{
    struct ring r = ring_of_packets(memory, lane, which);

    r.payload_max = RING_PAYLOAD_MAX;
    return r;
}

#endif
