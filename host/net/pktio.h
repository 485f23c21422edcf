// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_NET_PKTIO_H
#define HOST_NET_PKTIO_H

/*
 * Packet I/O back-ends: bursts of UDP datagrams between a socket or NIC and the packet regions of
 * one shard. Untrusted code; nothing here can do more harm than the network can.
 */

#include "boundary/abi.h"
#include "common/result.h"

#include <stdbool.h>

#include <stdatomic.h>

struct pktio;

/* Any thread may read them. Only the thread that does the I/O writes, so an increment needs no
 * locked instruction. */
struct pktio_counters {
#define IO_COUNTER(name, ...) _Atomic uint64_t name;
#define DPDK_COUNTER(name, ...) _Atomic uint64_t name;
#include "common/counters.def"
};

static inline void pktio_set_count(_Atomic uint64_t *counter, uint64_t n)
{
    atomic_store_explicit(counter, n, memory_order_relaxed);
}

static inline void pktio_count(_Atomic uint64_t *counter, uint64_t n)
{
    pktio_set_count(counter, atomic_load_explicit(counter, memory_order_relaxed) + n);
}

struct pktio_ops {
    /* Fills up to BURST_MAX descriptors and the rx region; returns how many. Never blocks. */
    uint32_t (*rx)(struct pktio *p, struct abi_packet *to);
    /* Sends n packets of the tx region. What the kernel refuses is dropped and counted: the RPC
     * layer repeats it. Never blocks. */
    void (*tx)(struct pktio *p, const struct abi_packet *packets, uint32_t n);
    int (*fd)(const struct pktio *p); /* readable when rx has something; NULL: wait and wake */
    void (*close)(struct pktio *p);
    /* Datagrams that the kernel dropped on their way here (index_gate.h); NULL: nobody knows. */
    uint64_t (*dropped)(const struct pktio *p);
    /* Called before each wait for `fd`: nanoseconds after which rx must be called again although fd
     * is not readable; 0: at once. NULL: fd tells everything. */
    uint64_t (*nap)(struct pktio *p);

    /* Only where there is no fd. Waits for packets, wake() or timeout_ns, and may return early. */
    void (*wait)(struct pktio *p, uint64_t timeout_ns);
    void (*wake)(struct pktio *p); /* any thread: the present or the next wait ends at once */
    /* Where every system call is dear: polls for as long as the load justifies. True: there is a
     * packet or a wake(), or `until_ns` has come. False: it is time to wait. NULL elsewhere. */
    bool (*spin)(struct pktio *p, uint64_t until_ns);
    /* The clock to go by; NULL: CLOCK_MONOTONIC. */
    uint64_t (*now)(struct pktio *p);
};

struct pktio {
    const struct pktio_ops *ops;
    bool is_polled;      /* packets are likely that wake nobody: look longer before a sleep */
    bool has_cpu_limit;  /* Behind rings, this is the host's word for it. */
    atomic_bool packs;   /* The cluster's level allows parcels (RPC-36). Any thread may set it. */
    struct inbox *inbox; /* NULL unless other workers share the port (inbox.h) */
    struct pktio_counters counters;
};

/* Kernel UDP. `address` is an IPv4 or IPv6 literal; the rx region must have UDP_BATCH times
 * UDP_BUFFER bytes (udp_batch.h). On failure IO and errno tells why. Free with ops->close. */
enum err pktio_udp_open(const char *address, uint16_t port, const struct abi_regions *regions,
                        struct pktio **ret);

/* Adds links in shared memory (host/shm) to *io, which pktio_udp_open made with the same arguments.
 * The rx region must have SHM_BURST_BYTES more. `index_bits` are those of the worker's shard. On
 * failure IO, errno tells why, and *io stays. */
enum err pktio_shm_wrap(const char *address, uint32_t index_bits, const struct abi_regions *regions,
                        struct pktio **io);

/* Split mode, the replica's end of one shard's rings: no system call but to wait when there is
 * nothing to do, and to wake the host before that. Sets regions->rx to the ring; regions->tx stays
 * private. */
struct handover;
enum err pktio_ring_open(const struct handover *h, uint32_t shard, struct abi_regions *regions,
                         struct pktio **ret);
/* For an enclave: the host allocates and frees the memory of the arena (RING-11). `ring` is what
 * pktio_ring_open made. Only the thread that is running the shard calls these. */
bool pktio_ring_reserve(void *ring, uint64_t off, uint64_t len);
bool pktio_ring_release(void *ring, uint64_t off, uint64_t len);

#endif
