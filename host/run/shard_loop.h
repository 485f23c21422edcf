// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_RUN_SHARD_LOOP_H
#define HOST_RUN_SHARD_LOOP_H

/*
 * One thread per shard: moves packets, calls into the trusted side, and waits when there is nothing
 * to do. It knows the trusted side only as `poll`.
 */

#include "boundary/abi.h"
#include "host/net/pktio.h"
#include "host/run/arena.h"
#include "host/run/crew.h"
#include "os/courtesy.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

enum shard_loop_polling {
    SHARD_LOOP_ADAPTIVE, /* spin while spinning pays, then sleep in epoll */
    SHARD_LOOP_BUSY,     /* never sleep: one core per shard and nothing else on it */
    SHARD_LOOP_NEVER,    /* sleep at once; the program calls courtesy_turn_off */
};

struct shard_loop {
    /* set by the caller before shard_loop_start */
    void *shard;
    void (*poll)(void *shard, struct abi_poll *io);
    /* Where other threads may run the shard (JOB-4), else NULL. Only `enter` with `waits` cannot
     * fail. `leave` returns true if the shard has to be polled again. */
    bool (*enter)(void *shard, bool waits);
    bool (*leave)(void *shard);
    struct crew *crew; /* NULL: this thread polls no other shard, and no other thread this one */
    uint32_t worker;   /* its number in the crew */
    struct pktio *io;
    enum shard_loop_polling polling;
    bool is_pinned; /* to `cpu` */
    uint16_t cpu;
    const struct arena *arena; /* whose memory is given back and watched; NULL: none */
    int notify_fd;             /* eventfd written when abi_poll.notify is set; -1: none */
    void *stack; /* the thread's, for trusted code runs on it; NULL: an ordinary one */
    size_t stack_bytes;

    /* the loop's own */
    pthread_t thread;
    int wake_fd, epoll_fd;
    _Atomic bool stop;
    _Atomic bool is_woken; /* ends a spin, as wake_fd ends a sleep */
    atomic_bool is_coarse; /* patience.h */
    struct courtesy courtesy;
    _Atomic uint64_t sleeps, spin_hits;
    _Atomic uint64_t busy_ns; /* in turns that had packets, so polling does not count */
    _Atomic uint64_t dropped; /* bytes of the arena given back to the kernel */
    struct abi_poll block;
    struct crew_member member;

    /* of the thread that has entered the shard */
    uint64_t faults; /* of the arena, known so far */
    uint64_t no_growth_until_ns;
};

/* IO: a descriptor or the thread could not be made; errno tells. */
enum err shard_loop_start(struct shard_loop *l);
/* For crew.c: polls the shard once. The calling thread has entered it. */
void shard_loop_poll(struct shard_loop *l, struct abi_poll *b);
/* Any thread: makes the loop poll soon. */
void shard_loop_wake(struct shard_loop *l);
/* Ends the thread. Others may still call shard_loop_wake, until shard_loop_stop. */
void shard_loop_join(struct shard_loop *l);
/* Stops and joins; `io` is not closed. */
void shard_loop_stop(struct shard_loop *l);

#endif
