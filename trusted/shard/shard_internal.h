// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_SHARD_SHARD_INTERNAL_H
#define TRUSTED_SHARD_SHARD_INTERNAL_H

/* What shard.c shares with shard_disk.c. */

#include "trusted/replica/stats/replica_pinned.h"
#include "trusted/shard/shard.h"
#include "trusted/shard/shard_limit.h"

#include <stdatomic.h>

enum { COMMANDS_N = 256 }; /* power of two */

/* DUR-41. Another thread takes the step to KEY_OFFERED, and the shard takes the others. */
enum disk_key_state { KEY_SETTLED, KEY_OFFERED, KEY_CHANGING };

/* What two threads write lies on lines of their own: padding is the point.
 * NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding) */
struct shard {
    struct heap *heap;
    struct aead *aead;
    struct replica *replica;
    struct abd_limits limits;
    struct abi_regions regions;
    uint64_t now_ns; /* our time: never runs backwards, nor far ahead at once */
    struct shard_host_counters host;
    bool notify, has_disk;
    _Atomic bool disk_has_news;
    uint64_t mark_at_close; /* 0: none */
    _Atomic uint64_t mark_asked, mark_written;
    _Atomic(enum disk_key_state) key_state;
    const struct secret *offered_key;

    /* Single producer (control thread), single consumer (this shard). */
    _Alignas(64) _Atomic uint64_t produced;
    _Alignas(64) _Atomic uint64_t consumed;
    struct shard_command commands[COMMANDS_N];
    /* Of the one RECONFIGURE that may wait: too large for every place in the ring. */
    struct replica_members members;
    _Atomic bool members_wait;

    /* Written by the shard, then published by report_done; read by the control thread after. */
    struct replica_report report;
    struct shard_host_counters report_host;
    _Atomic uint64_t report_done;
    uint64_t report_seen; /* control thread's */

    struct shard_exchange exchange;
    uint64_t polled_ns; /* the host's time at the last poll */
    uint64_t due_ns;    /* of ours: the next poll comes no later */

    uint64_t host_ns;            /* the time, as the host said it last */
    struct clock_offsets clocks; /* from host_ns */
    int64_t behind_ns; /* host_ns less now_ns, when the replica was last told the clocks */
    bool are_clocks_told;
    uint64_t trim_ns; /* no host memory is given back before, */
    uint64_t tidy_ns; /* and no value moved */
    struct shard_limit limit;
    struct rpc_heard unopened, report_unopened;
    struct pinned_walk pinned_walk;

    /* One packet each way in enclave memory: the host cannot change what we look at. */
    _Alignas(64) uint8_t rx_private[DATAGRAM_MAX];
    _Alignas(64) uint8_t tx_private[DATAGRAM_MAX];
};

/* Follows the orders for the disk, and begins or ends its flushes. */
void shard_serve_disk(struct shard *s);

#endif
