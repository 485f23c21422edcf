// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_NET_H
#define CLIENT_NET_H

/*
 * The UDP socket of a client: datagrams of all nodes and shards, in batches (os/net/udp_batch.h).
 * A datagram that the kernel refuses is lost, as the network may lose it. Shards of the
 * same machine may invite it to links in shared memory (host/shm/shm.h).
 */

#include "boundary/abi.h"
#include "common/bytes.h"
#include "common/result.h"
#include "host/shm/shm.h"
#include "os/courtesy.h"
#include "os/net/udp_batch.h"

enum { NET_BATCH = UDP_BATCH };

struct net {
    int fd;
    bool is_v6; /* takes IPv4 too, as mapped addresses */
    uint8_t *rx, *tx;
    bool shares_rx, refuses_links;
    struct udp_counters calls;
    struct udp_receiver receiver;
    struct udp_sender sender;
    struct udp_arrived arrived[NET_BATCH];

    int epoll;         /* of net_watch, */
    uint32_t event;    /* and what it reports */
    struct shm *shm;   /* NULL until an invitation comes */
    bool has_udp;      /* With links: the socket may have more. */
    bool has_used_udp; /* for the last burst that was sent, so that answers will come that way */
    bool is_linked;    /* The last burst came through links, and is in `linked`. */
    struct abi_packet linked[NET_BATCH];
};

/* With `shared_rx` (tenant.h), the caller must take all that is pending before another user of that
 * buffer receives. IO: errno says why. */
enum err net_open(bool is_v6, uint8_t *shared_rx, struct net **ret);
void net_close(struct net *n); /* NULL is allowed */
/* Makes `epoll` report `event` when datagrams come. False: errno says why. */
bool net_watch(struct net *n, int epoll, uint32_t event);

/* How many datagrams came, at most NET_BATCH; one system call or none. net_received gives each
 * until the next call. */
uint32_t net_receive(struct net *n);
/* False for one that is longer than any of ours, and for an invitation. */
bool net_received(struct net *n, uint32_t i, struct bytes *ret, struct abi_addr *ret_from);
/* More has come than the last call gave: the socket may not be readable, call again. */
bool net_pending(const struct net *n);
/* Watches the links, if there are any, for as long as `courtesy` says and at most for `left_ns`, so
 * that nobody has to wake us. True: call net_receive. */
bool net_poll_links(struct net *n, struct courtesy *courtesy, uint64_t left_ns);

/* Room for one datagram; p is NULL when the batch is full and the kernel takes no more now. */
struct mbytes net_room(struct net *n);
/* What was written to net_room goes to `to`. */
void net_queue(struct net *n, const struct abi_addr *to, size_t len);
/* Sends what is queued. False: the kernel takes no more now; the rest stays queued. */
bool net_flush(struct net *n);

#endif
