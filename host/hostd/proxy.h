// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_HOSTD_PROXY_H
#define HOST_HOSTD_PROXY_H

/* The sockets of a gateway in an enclave, with a thread for each lane (boundary/socket_ring.h). */

#include "boundary/socket_ring.h"
#include "common/bytes.h"
#include "host/net/handover.h"
#include "os/malloc_buckets.h"
#include "os/net/udp_batch.h"

#include <pthread.h>
#include <sys/queue.h>
#include <sys/types.h>

struct proxy {
    const struct handover *handover;
    uint32_t lane;
    pthread_t thread;
    bool is_resting; /* The gateway has no thread for this lane. */
    struct ring to_gateway, to_host;
    STAILQ_HEAD(, proxy_record) backlog; /* records that have found the ring full */
    int epoll;
    struct hash_table sockets, ports;
    size_t closing_n; /* sockets that are closed once their output has left */
    uint8_t input[SOCKET_INPUT_WINDOW];
    uint8_t datagrams[UDP_BATCH * UDP_BUFFER];
    struct proxy_port *sending; /* It has datagrams queued that lie in the ring. */
};

/* What begins each socket and port, and what epoll reports. */
struct proxy_source {
    struct hash_node node; /* Its hash is the number. */
    int fd;
    void (*ready)(struct proxy *p, struct proxy_source *s, uint32_t events);
};

/* Serves until the gateway has ended. False: errno says why it cannot. */
bool proxy_run(const struct handover *h, pid_t gateway);
/* Sends a record to the gateway, now or when the ring has room. */
void proxy_send(struct proxy *p, struct ring_record r, const void *payload);

/* ---- proxy_tcp.c ---- */

void proxy_tcp_take(struct proxy *p, const struct ring_record *r, struct bytes payload);
/* Accepts again where descriptors had run out. */
void proxy_tcp_resume(struct proxy *p);
/* Closes all sockets but those that the gateway has closed with output left. */
void proxy_tcp_abandon(struct proxy *p);

/* ---- proxy_udp.c ---- */

/* The payload must stay until proxy_udp_flush. */
void proxy_udp_send(struct proxy *p, const struct ring_record *r, uint8_t *payload);
void proxy_udp_flush(struct proxy *p);
void proxy_udp_close(struct proxy *p, uint32_t number);

#endif
