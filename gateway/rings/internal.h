// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RINGS_INTERNAL_H
#define GATEWAY_RINGS_INTERNAL_H

#include "gateway/rings/rings.h"
#include "host/net/addr.h"
#include "os/malloc_buckets.h"

#include <stdatomic.h>
#include <sys/queue.h>

struct rings {
    struct handover handover; /* The first lane owns it. */
    uint32_t index;           /* in the array of all lanes */
    struct ring in, out;
    const volatile struct ring_host *host;
    struct event_base *base; /* NULL: the lane is not in use. */
    atomic_bool is_called, is_asleep;
    struct event *bell, *timer;
    uint64_t spins;        /* that may be made before the next wait */
    uint64_t events_at_ns; /* when the events of `base` are polled next */
    bool is_host_gone;

    struct hash_table sockets, listeners, ports; /* by number */
    uint32_t ports_opened;
    TAILQ_HEAD(, ring_socket) ready; /* those that may have an event */
    size_t ready_n;
    LIST_HEAD(, ring_socket) leaving; /* those that will move to another lane */

    bool has_result;
    struct ring_record result;
    int result_errno;
    uint8_t payload[RING_PAYLOAD_MAX];
};

static inline struct address address_from_ring(const struct abi_addr *a)
{
    struct address to = {0};

    to.len = addr_to_sockaddr(a, &to.any);
    return to;
}

/* ---- rings.c ---- */

/* Waits if the ring is full, as a system call waits for the host. */
void rings_send(struct rings *r, struct ring_record record, const void *payload);

/* ---- sockets.c ---- */

void ring_sockets_take(struct rings *r, const struct ring_record *record, struct bytes payload);
/* Calls the handler of each ready socket once. */
void ring_sockets_dispatch(struct rings *r);
void ring_sockets_break_all(struct rings *r);
/* The two halves of moving the lane's sockets that are leaving. */
void ring_sockets_release(struct rings *r);
void ring_sockets_hand_over(struct rings *r);

/* ---- host_clock.c ---- */

/* From now on this thread's clocks follow the host's word, or with NULL the system again. */
void host_clock_follow(const volatile struct ring_host *host);
void host_clock_resync(void);

#endif
