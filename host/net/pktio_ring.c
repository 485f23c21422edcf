// SPDX-License-Identifier: Apache-2.0
/* The replica's end of the rings of one shard. It runs inside the trusted process: whatever it
 * reads of shared memory comes through boundary/ring.c, and the shard checks each descriptor again.
 */
#include "host/net/bell.h"
#include "host/net/handover.h"
#include "host/net/pktio.h"
#include "os/clock.h"
#include "os/courtesy.h"

#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

struct pktio_ring {
    struct pktio base;
    struct ring in, out;
    struct ring_page *page;
    uint32_t shard;
    _Atomic uint64_t out_bad; /* a copy of out.bad, which is read without the lock */
    atomic_int bell;          /* -1: the host has ended */
    int wake_fd;              /* eventfd, for wake() */
    uint8_t *tx;              /* where the shard leaves packets */
    /* Another shard's thread may reserve memory (JOB-4), so `out` has a lock. */
    atomic_bool is_out_locked;
    atomic_bool owes_wake; /* records were published since we last looked whether the host sleeps */
    _Atomic bool is_due, is_waiting; /* wake() was called; it must write to wake_fd */

    const volatile struct ring_host *host; /* in an enclave; else NULL */
    uint64_t host_ns, now_ns;              /* the host's clock when it was last read, and ours */
    uint64_t spins;                        /* that may be made before the next wait */
    uint64_t reservations;
};

enum {
    /* RING-6. A spin takes some 40 ns, so half a megabyte a second keeps the thread from waiting,
     * and it waits within a tenth of a second after the load has ended (ADR 1). */
    SPINS_PER_BYTE = 64,
    SPINS_MAX = 1 << 21,
    ANSWER_NAP_US = 1000,
    ANSWER_NAPS = 5000,
};

/* No wait is longer: a host that loses a wake costs this much, not for ever. */
static const uint64_t WAIT_MAX_NS = 2000000000;

static void relax(void)
{
#if defined(__x86_64__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    __asm__ volatile("yield");
#endif
}

static void lock_out(struct pktio_ring *p)
{
    while (atomic_exchange_explicit(&p->is_out_locked, true, memory_order_acquire)) {
        relax();
    }
}

static void unlock_out(struct pktio_ring *p)
{
    atomic_store_explicit(&p->is_out_locked, false, memory_order_release);
}

static void publish(struct pktio_ring *p)
{
    ring_publish(&p->out);
    atomic_store_explicit(&p->owes_wake, true, memory_order_relaxed);
    atomic_store_explicit(&p->out_bad, p->out.bad, memory_order_relaxed);
}

static void wake_host(struct pktio_ring *p)
{
    bool must_wake;

    if (!atomic_load_explicit(&p->owes_wake, memory_order_relaxed)) {
        return;
    }
    lock_out(p);
    must_wake = ring_must_wake(&p->out);
    pktio_count(&p->base.counters.wakes, must_wake);
    atomic_store_explicit(&p->owes_wake, false, memory_order_relaxed);
    unlock_out(p);
    if (must_wake) {
        bell_ring(p->bell);
    }
}

/* Nothing to do for the moment: the only time at which the host may be told of packets by a system
 * call. An enclave does not even then end a short nap of the host (RING-6). */
static void remind_host(struct pktio_ring *p)
{
    if (p->host == NULL || p->host->naps == 0) {
        wake_host(p);
    }
}

static void earn_spins(struct pktio_ring *p, uint64_t bytes)
{
    p->spins += bytes * SPINS_PER_BYTE;
    p->spins = p->spins < SPINS_MAX ? p->spins : SPINS_MAX;
}

/* ---- packets ---- */

static uint32_t rx(struct pktio *base, struct abi_packet *to)
{
    struct pktio_ring *p = (struct pktio_ring *)base;
    struct ring_record r;
    uint32_t n = 0, off;

    ring_release(&p->in); /* the packets of the last call have been copied in */
    while (n < BURST_MAX && ring_next(&p->in, &r, &off)) {
        if (r.kind == RING_PACKET) {
            to[n++] = (struct abi_packet){.off = off, .len = r.len, .addr = r.addr};
            earn_spins(p, r.len);
        } else {
            p->in.bad++;
        }
    }
    if (n == 0) {
        base->has_cpu_limit = ((const volatile struct ring_page *)p->page)->has_cpu_limit != 0;
        remind_host(p);
    }
    pktio_count(&base->counters.rx_calls, 1);
    pktio_count(&base->counters.rx_packets, n);
    pktio_set_count(&base->counters.ring_bad, p->in.bad + p->out_bad);
    return n;
}

static void tx(struct pktio *base, const struct abi_packet *packets, uint32_t n)
{
    struct pktio_ring *p = (struct pktio_ring *)base;

    lock_out(p);
    for (uint32_t i = 0; i < n; i++) {
        struct ring_record r = {
            .kind = RING_PACKET, .len = packets[i].len, .addr = packets[i].addr};
        uint8_t *to = ring_reserve(&p->out, r.len);

        if (to == NULL) {
            pktio_count(&base->counters.tx_dropped, n - i); /* the RPC layer repeats them */
            n = i;
            break;
        }
        memcpy(to, p->tx + packets[i].off, r.len);
        ring_add(&p->out, &r);
        earn_spins(p, r.len);
    }
    publish(p);
    unlock_out(p);
    pktio_count(&base->counters.tx_calls, 1);
    pktio_count(&base->counters.tx_packets, n);
}

/* ---- time and waiting ---- */

/* RING-7: a hint. The host can make it say anything; the shard lets it never run backwards. A
 * reading may be a little behind what we worked out during a wait, and is then passed over. */
static uint64_t now(struct pktio *base)
{
    struct pktio_ring *p = (struct pktio_ring *)base;
    uint64_t ns = p->host->now_ns;

    if (ns != p->host_ns && p->now_ns - ns > WAIT_MAX_NS) {
        p->now_ns = ns;
    }
    p->host_ns = ns;
    return p->now_ns;
}

static bool spin(struct pktio *base, uint64_t until_ns)
{
    struct pktio_ring *p = (struct pktio_ring *)base;

    if (base->has_cpu_limit || !courtesy_is_on()) {
        return false;
    }
    for (; p->spins > 0; p->spins--) {
        if (ring_is_ready(&p->in) || now(base) >= until_ns ||
            (atomic_load(&p->is_due) && atomic_exchange(&p->is_due, false))) {
            return true;
        }
        remind_host(p);
        relax();
    }
    return false;
}

static void block(struct pktio_ring *p, uint64_t timeout_ns)
{
    const struct timespec timeout = clock_timespec(timeout_ns);
    struct pollfd fds[] = {{p->bell, POLLIN, 0}, {p->wake_fd, POLLIN, 0}};
    uint64_t began = clock_now_ns(), n;
    int ready = ppoll(fds, 2, &timeout, NULL);

    /* The host's clock stands while the host sleeps, too. Ours may step, for it is Gramine's. */
    n = ready == 0 ? timeout_ns : clock_now_ns() - began;
    p->now_ns += n <= timeout_ns ? n : 0;
    if (ready > 0 && fds[0].revents != 0 && !bell_clear(p->bell)) {
        p->bell = -1; /* the control thread notices it too, and ends the replica */
    }
    if (ready > 0 && fds[1].revents != 0) {
        (void)!read(p->wake_fd, &n, sizeof(n));
    }
    pktio_count(&p->base.counters.waits, 1);
}

static void wait_for_packets(struct pktio *base, uint64_t timeout_ns)
{
    struct pktio_ring *p = (struct pktio_ring *)base;

    wake_host(p);
    if (!ring_doze(&p->in)) {
        return;
    }
    atomic_store(&p->is_waiting, true);
    if (!atomic_load(&p->is_due)) {
        block(p, timeout_ns < WAIT_MAX_NS ? timeout_ns : WAIT_MAX_NS);
    }
    atomic_store(&p->is_waiting, false);
    (void)atomic_exchange(&p->is_due, false);
    ring_awake(&p->in);
}

static void wake(struct pktio *base)
{
    struct pktio_ring *p = (struct pktio_ring *)base;
    uint64_t one = 1;

    atomic_store(&p->is_due, true);
    if (atomic_exchange(&p->is_waiting, false)) {
        (void)!write(p->wake_fd, &one, sizeof(one));
    }
}

/* ---- the arena's memory, RING-11 ---- */

static bool ask(struct pktio_ring *p, enum ring_kind kind, const struct ring_range *range)
{
    uint8_t *to;

    lock_out(p);
    to = ring_reserve(&p->out, sizeof(*range));
    if (to != NULL) {
        memcpy(to, range, sizeof(*range));
        ring_add(&p->out, &(struct ring_record){.kind = kind, .len = sizeof(*range)});
        publish(p);
    }
    unlock_out(p);
    return to != NULL;
}

bool pktio_ring_reserve(void *ring, uint64_t off, uint64_t len)
{
    struct pktio_ring *p = ring;
    const struct ring_range range = {off, len, ++p->reservations};
    bool is_asked = false;

    for (uint32_t turn = 0; turn < SPINS_MAX + ANSWER_NAPS; turn++) {
        uint64_t answer = p->host->reserved;

        if (is_asked && answer >> 1 == range.number) {
            return (answer & 1) != 0;
        }
        is_asked = is_asked || ask(p, RING_RESERVE, &range);
        remind_host(p);
        if (turn < SPINS_MAX) {
            relax();
        } else {
            (void)usleep(ANSWER_NAP_US);
        }
    }
    return false;
}

bool pktio_ring_release(void *ring, uint64_t off, uint64_t len)
{
    return ask(ring, RING_RELEASE, &(struct ring_range){off, len, 0});
}

/* ---- life ---- */

static void close_ring(struct pktio *base)
{
    (void)close(((struct pktio_ring *)base)->wake_fd);
    free(base);
}

static uint64_t dropped(const struct pktio *base)
{
    const struct pktio_ring *p = (const struct pktio_ring *)base;

    return ((const volatile struct ring_page *)p->page)->kernel_dropped[p->shard];
}

#define RING_OPS                                                                                   \
    .rx = rx, .tx = tx, .close = close_ring, .dropped = dropped, .wait = wait_for_packets,         \
    .wake = wake
static const struct pktio_ops process_ops = {RING_OPS};
static const struct pktio_ops enclave_ops = {RING_OPS, .spin = spin, .now = now};

enum err pktio_ring_open(const struct handover *h, uint32_t shard, struct abi_regions *regions,
                         struct pktio **ret)
{
    struct pktio_ring *p = calloc(1, sizeof(*p));

    if (p == NULL) {
        return ERR_IO;
    }
    p->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (p->wake_fd < 0) {
        free(p);
        return ERR_IO;
    }
    p->base.ops = h->is_enclave ? &enclave_ops : &process_ops;
    p->host = h->is_enclave ? ring_host_of(h->memory, shard) : NULL;
    p->in = ring_of_packets(h->memory, shard, RING_TO_REPLICA);
    p->out = ring_of_packets(h->memory, shard, RING_TO_HOST);
    p->page = (struct ring_page *)(void *)h->memory;
    p->shard = shard;
    p->bell = h->bell_shard[shard];
    p->tx = regions->tx;
    regions->rx = p->in.data;
    regions->rx_bytes = p->in.size;
    *ret = &p->base;
    return OK;
}
