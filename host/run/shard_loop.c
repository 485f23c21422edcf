// SPDX-License-Identifier: Apache-2.0
#include "host/run/shard_loop.h"

#include "common/check.h"
#include "host/net/inbox.h"
#include "host/run/arena.h"
#include "os/clock.h"
#include "os/patience.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <unistd.h>

enum {
    /* Sleeping and being woken costs about 5 us of CPU; spinning longer than that cannot pay, as
     * long as somebody else computes on this core. */
    SPIN_NS = 5000,
    SHARED_POLL_NS = 50000, /* It covers the answer of a partner on the same machine. */
    JOIN_PAUSE_US = 200,
};

static const uint64_t NO_GROWTH_NS = 5000000000;

static void drain_wakes(struct shard_loop *l)
{
    uint64_t n;

    (void)!read(l->wake_fd, &n, sizeof(n)); /* EAGAIN when nobody wrote: fine */
}

static uint64_t now_ns(struct shard_loop *l)
{
    return l->io->ops->now != NULL ? l->io->ops->now(l->io) : clock_now_ns();
}

static void receive(struct shard_loop *l)
{
    l->block.rx_n = pktio_receive(l->io, l->block.rx);
}

/* Sleeps until a packet, a wake, or `wake_at_ns`. */
static void sleep_until(struct shard_loop *l, uint64_t wake_at_ns)
{
    struct epoll_event events[2];
    uint64_t now = now_ns(l);
    uint64_t nap;
    int n;

    if (wake_at_ns <= now) {
        return;
    }
    if (l->io->ops->wait != NULL) {
        atomic_fetch_add_explicit(&l->sleeps, 1, memory_order_relaxed);
        l->io->ops->wait(l->io, wake_at_ns - now);
        return;
    }
    nap = pktio_nap(l->io);
    if (nap < wake_at_ns - now) {
        wake_at_ns = now + nap;
    }
    atomic_fetch_add_explicit(&l->sleeps, 1, memory_order_relaxed);
    n = patience_wait_noting(&l->is_coarse, l->epoll_fd, events, 2,
                             wake_at_ns == UINT64_MAX ? UINT64_MAX : wake_at_ns - now);
    for (int i = 0; i < n; i++) {
        if (events[i].data.fd == l->wake_fd) {
            drain_wakes(l);
        }
    }
}

/* How long to look before a sleep. Where nobody would wake us a sleep is a guess; elsewhere we look
 * if packets have come soon of late. *ret_yields: give the core away at each turn. */
static uint64_t patience_of(const struct shard_loop *l, bool *ret_yields)
{
    const uint64_t now = clock_now_ns();

    *ret_yields = courtesy_pays(&l->courtesy, now);
    if (!courtesy_is_on() || l->io->has_cpu_limit) {
        return 0;
    }
    if (*ret_yields) {
        return l->io->is_polled ? COURTESY_POLL_NS
                                : courtesy_server_patience(&l->courtesy, now, SHARED_POLL_NS);
    }
    return !l->io->is_polled && l->courtesy.gap_ns < SPIN_NS ? SPIN_NS : 0;
}

/* Waits for work. If other processes keep this core busy, yielding takes long; courtesy.h then
 * stops polling, and the thread spins only briefly. */
static void idle(struct shard_loop *l, uint64_t since_ns)
{
    struct abi_poll *b = &l->block;
    bool yields;
    uint64_t now, patience = patience_of(l, &yields);

    do {
        receive(l);
        now = now_ns(l);
        if (b->rx_n > 0) {
            atomic_fetch_add_explicit(&l->spin_hits, 1, memory_order_relaxed);
            courtesy_waited(&l->courtesy, now - since_ns);
            return;
        }
        if (l->polling == SHARD_LOOP_BUSY ||
            atomic_load_explicit(&l->is_woken, memory_order_relaxed)) {
            return; /* commands and timers are looked at in every turn */
        }
        if (yields && patience > 0) {
            courtesy_yield(&l->courtesy);
        }
    } while (now - since_ns < patience && now < b->wake_at_ns);
    sleep_until(l, b->wake_at_ns);
    courtesy_waited(&l->courtesy, now_ns(l) - since_ns);
    receive(l);
}

/* In an enclave a yield is an exit, and so may be a look at the clock (RING-6). */
static void idle_in_enclave(struct shard_loop *l)
{
    receive(l);
    if (l->block.rx_n > 0 || l->polling == SHARD_LOOP_BUSY) {
        return;
    }
    if (l->io->ops->spin(l->io, l->block.wake_at_ns)) {
        atomic_fetch_add_explicit(&l->spin_hits, 1, memory_order_relaxed);
    } else {
        sleep_until(l, l->block.wake_at_ns);
    }
    receive(l);
}

/* After a page was missing, nothing new is used for a while; then it is tried again. */
static void look_after_arena(struct shard_loop *l, struct abi_poll *b)
{
    uint64_t faults = arena_faults(l->arena);

    if (faults != l->faults) {
        l->faults = faults;
        l->no_growth_until_ns = b->now_ns + NO_GROWTH_NS;
    }
    b->no_growth = b->now_ns < l->no_growth_until_ns;
}

/* STORE-24: idle memory must be gone before any thread runs the shard again. */
void shard_loop_poll(struct shard_loop *l, struct abi_poll *b)
{
    b->now_ns = now_ns(l);
    if (l->arena != NULL) {
        look_after_arena(l, b);
    }
    l->poll(l->shard, b);
    if (l->arena != NULL && b->idle_len != 0) {
        atomic_fetch_add_explicit(&l->dropped, arena_drop(l->arena, b->idle_off, b->idle_len),
                                  memory_order_relaxed);
    }
    if (b->notify != 0 && l->notify_fd >= 0) {
        (void)eventfd_write(l->notify_fd, 1);
    }
}

static void take_turn_alone(struct shard_loop *l)
{
    struct abi_poll *b = &l->block;

    CHECK(l->enter == NULL || l->enter(l->shard, true));
    shard_loop_poll(l, b);
    b->more |= l->leave != NULL && l->leave(l->shard);
    if (b->tx_n > 0) {
        l->io->ops->tx(l->io, b->tx, b->tx_n);
    }
}

/* Only this thread writes the sum, which saves a locked instruction. */
static void count_busy(struct shard_loop *l)
{
    const uint64_t now = now_ns(l), sum = atomic_load_explicit(&l->busy_ns, memory_order_relaxed);

    if (now > l->block.now_ns) {
        atomic_store_explicit(&l->busy_ns, sum + (now - l->block.now_ns), memory_order_relaxed);
    }
}

static void *run(void *self)
{
    struct shard_loop *l = self;
    struct abi_poll *b = &l->block;

    (void)prctl(PR_SET_NAME, "shard");
    b->rx_n = 0;
    if (l->crew != NULL) {
        crew_join(l);
    }
    while (!atomic_load_explicit(&l->stop, memory_order_relaxed)) {
        atomic_store_explicit(&l->is_woken, false, memory_order_relaxed);
        if (l->crew != NULL) {
            crew_take_turn(l);
        } else {
            take_turn_alone(l);
        }
        if (b->rx_n > 0) {
            count_busy(l);
        }
        if (b->more != 0 || b->rx_n == BURST_MAX) {
            receive(l);
        } else if (l->io->ops->spin != NULL) {
            idle_in_enclave(l);
        } else {
            idle(l, b->now_ns);
        }
    }
    return NULL;
}

static enum err watch(struct shard_loop *l, int fd)
{
    struct epoll_event e = {.events = EPOLLIN, .data = {.fd = fd}};

    return epoll_ctl(l->epoll_fd, EPOLL_CTL_ADD, fd, &e) == 0 ? OK : ERR_IO;
}

static int start_thread(struct shard_loop *l)
{
    pthread_attr_t attr;
    int err = pthread_attr_init(&attr);

    if (err == 0 && l->stack != NULL) {
        err = pthread_attr_setstack(&attr, l->stack, l->stack_bytes);
    }
    if (err == 0 && l->is_pinned) {
        cpu_set_t only;

        CPU_ZERO(&only);
        CPU_SET(l->cpu, &only);
        err = pthread_attr_setaffinity_np(&attr, sizeof(only), &only);
    }
    if (err == 0) {
        err = pthread_create(&l->thread, &attr, run, l);
    }
    (void)pthread_attr_destroy(&attr);
    return err;
}

enum err shard_loop_start(struct shard_loop *l)
{
    l->wake_fd = l->epoll_fd = -1;
    l->courtesy.gap_ns = COURTESY_GAP_MAX_NS;
    l->courtesy.ignores_cpu_limit = l->io->ops->wait != NULL;
    if (l->io->ops->wait == NULL) {
        l->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
        l->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
        if (l->wake_fd < 0 || l->epoll_fd < 0) {
            return ERR_IO;
        }
        TRY(watch(l, l->wake_fd));
        TRY(watch(l, l->io->ops->fd(l->io)));
    }
    if (l->io->inbox != NULL) {
        TRY(watch(l, inbox_fd(l->io->inbox)));
    }
    errno = start_thread(l);
    return errno == 0 ? OK : ERR_IO;
}

void shard_loop_wake(struct shard_loop *l)
{
    uint64_t one = 1;

    atomic_store_explicit(&l->is_woken, true, memory_order_relaxed);
    if (l->io->ops->wake != NULL) {
        l->io->ops->wake(l->io);
    } else {
        (void)!write(l->wake_fd, &one, sizeof(one));
    }
}

void shard_loop_join(struct shard_loop *l)
{
    if (atomic_exchange(&l->stop, true)) {
        return;
    }
    shard_loop_wake(l);
    /* pthread_join would wait on a word in the thread's stack; the kernel refuses that for a stack
     * in memory that is hidden from it. */
    while (pthread_tryjoin_np(l->thread, NULL) == EBUSY) {
        (void)usleep(JOIN_PAUSE_US);
    }
}

void shard_loop_stop(struct shard_loop *l)
{
    shard_loop_join(l);
    if (l->epoll_fd >= 0) {
        (void)close(l->wake_fd);
        (void)close(l->epoll_fd);
    }
}
