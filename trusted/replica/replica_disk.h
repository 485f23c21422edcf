// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_DISK_H
#define TRUSTED_REPLICA_REPLICA_DISK_H

/* Durable mode of one shard: what it writes into its journal, and when.
 * docs/internals/protocol/durable.md */

#include "trusted/journal/journal.h"
#include "trusted/replica/replica.h"

struct replica_disk_config {
    struct aead *aead;
    struct journal_config journal;
    bool is_synchronous;   /* plain writes are flushed before anything is sent, too */
    uint64_t growth_bytes; /* the least that is written between two snapshots */
    /* DUR-35: whether a file has lost some of its blocks. It gets journal.disk.ctx. May be NULL. */
    bool (*is_damaged)(void *ctx);
    /* If the disk holds the memory of our predecessor (DUR-7): */
    bool is_inherited;
    bool counts_downtime; /* Its timers have run while the machine was off (DUR-34). */
    uint64_t mark_least;
    struct mbytes room; /* private, replica_disk_room bytes; only for the call */
};

static inline size_t replica_disk_room(uint32_t value_max)
{
    return (size_t)value_max + value_intent_extra(value_max) + 2 * (size_t)JOURNAL_BLOCK;
}

/* Right after replica_init: loads the disk if it is inherited, else empties it. Fails as
 * journal_load does, or for lack of memory; then only replica_fini may follow. */
enum err replica_disk_open(struct replica *r, uint64_t now_ns, const struct replica_disk_config *c);

/* Begins the next flush if one is due, and releases the messages whose records are flushed (DUR-4).
 * Call it before replica_transmit, and whenever the disk has completed a call. */
void replica_disk_poll(struct replica *r, uint64_t now_ns);
/* STG-17: like replica_transmit, for hints. */
bool replica_disk_transmit_hint(struct replica *r, struct mbytes to, struct abi_addr *ret_addr,
                                size_t *ret_len);
/* Hands all records to the disk and begins a flush, even if another one runs. */
void replica_disk_flush(struct replica *r);
/* Whether something was recorded since the last mark. */
bool replica_disk_has_news(const struct replica *r);
/* The mark that was written last, or that the loaded journal ended with. */
uint64_t replica_disk_last_mark(const struct replica *r);
/* The last mark whose flush replica_disk_poll has seen complete. */
uint64_t replica_disk_flushed_mark(const struct replica *r);
/* DUR-6: asks for a flush, which carries this mark. */
void replica_disk_mark(struct replica *r, uint64_t mark);
/* DUR-41: as journal_change_key and journal_has_one_key. The snapshots follow by themselves. */
void replica_disk_change_key(struct replica *r, const struct secret *key);
bool replica_disk_has_one_key(const struct replica *r);
/* Simulator only: the milliseconds that this replica's timer of a lease has left. */
uint64_t replica_disk_time_left(struct replica *r, uint64_t now_ns, uint32_t group,
                                struct bytes key, struct tag lease);

#endif
