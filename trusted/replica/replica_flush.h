// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_FLUSH_H
#define TRUSTED_REPLICA_REPLICA_FLUSH_H

/* Group commit in durable mode: when a flush begins, and which messages wait for it (DUR-4). */

#include "trusted/abd/abd_disk.h"
#include "trusted/replica/replica_internal.h"

enum { FLUSH_FILTER_LOG = 16, FLUSH_FILTER_BYTES = (1 << FLUSH_FILTER_LOG) / 8 };

/* The records that one flush covers. Messages wait for the required ones. An optional record
 * becomes required when an operation depends on it (DUR-20). */
struct flush_batch {
    bool has_required, has_optional;
    bool concerns_all_keys; /* A required record may change what any key shows. */
    bool has_collection;    /* A required record has changed the state of garbage collection. */
    bool is_wanted;         /* It is flushed even if nothing is required. */
    /* Only answers that no client needs wait for it, so it may begin as late as this; else 0. */
    uint64_t postponed_until_ns;
    uint32_t postponed_n; /* those answers */
    uint64_t mark;
    uint64_t snapshot_bytes;
    /* Filters of the records' keys, and of the names of their commits. */
    uint8_t required[FLUSH_FILTER_BYTES], optional[FLUSH_FILTER_BYTES];
};

struct replica_flush {
    struct flush_batch *next;      /* takes the new records */
    struct flush_batch *running;   /* is empty unless a flush runs */
    uint64_t running_number;       /* of that flush, as the journal counts; 0: none runs */
    uint64_t began_ns, took_ns[2]; /* of that flush, and of the two before it */
    uint32_t next_ticket;          /* of the messages that are created now */
    uint32_t running_ticket;       /* Messages up to this one need only the running flush. */
    uint32_t holds_seen;           /* rpc_count_holds, when it was last looked at */
    uint64_t flushed_mark;
    struct flush_batch batches[2];
};

void replica_flush_init(struct replica *r);

/* ---- new records ---- */

/* A record or a task needs this flush, and does not let it be postponed. */
static inline void flush_batch_require(struct flush_batch *b)
{
    b->has_required = true;
    b->postponed_until_ns = 0;
}

void replica_flush_add_key(struct replica_flush *f, struct bytes key, bool is_required);
/* A required record about a staged commit. `name` is encoded; either argument may be empty. */
void replica_flush_add_commit(struct replica_flush *f, struct bytes name, struct bytes results);
/* STG-17: the store now shows the results of a commit whose note may not be flushed yet. Messages
 * about their keys wait for that note. */
void replica_flush_add_results(struct replica_flush *f, struct bytes name, struct bytes results);
/* As needs_flush in abd_disk.h. */
void replica_flush_require(void *group, struct bytes key);
struct abd_disk_speed replica_flush_speed(const void *group);
/* Every further message about keys waits for all that is recorded up to the next flush. */
void replica_flush_barrier(struct replica *r);

/* ---- flushes that no client waits for (DUR-25) ---- */

/* Before a question is handled: until when its flush may be postponed, or 0. */
uint64_t replica_flush_slack(const struct replica *r, const struct peer_ask *ask);
/* Right after its answer, with that time. */
void replica_flush_postpone(struct replica *r, uint64_t until_ns);
uint64_t replica_flush_deadline(const struct replica *r);

/*
 * ---- messages that wait for less than all required records (DUR-23) ----
 *
 * Each of these sets what the next messages wait for, until replica_hold_for_all. Only the first
 * and the last may be called for a replica without a disk.
 */

void replica_hold_for_nothing(struct replica *r);
/* For a quorum read of the keys in r->look_ask. */
void replica_hold_for_look(struct replica *r, bool is_plain);
/* For a listing of any keys of the group. It may require the flush of all records first. */
void replica_hold_for_range(struct replica_group *g, bool needs_flush);
/* For the records of a staged commit, and for what its check of these items has rested on. Either
 * may be empty. */
void replica_hold_for_commit(struct replica *r, const struct write_name *name, struct bytes items);
void replica_hold_for_question(struct replica *r, const struct peer_ask *ask);
void replica_hold_for_answer(struct replica *r, const struct peer_ask *ask,
                             const struct peer_answer *answer);
/* For a bundle of questions, or for their answers. */
void replica_hold_for_bundle(struct replica *r, struct bytes bundle);
/* For the answer to a client's request. A failure still waits for all records. */
void replica_hold_for_response(struct replica *r, const struct replica_pending *p, enum err status);
void replica_hold_for_all(struct replica *r);
/* Asserts that messages wait for all required records. After a missing replica_hold_for_all, the
 * answers to the next event would leave before their records are flushed. Only with a disk. */
void replica_check_hold(const struct replica *r);

/* Notes what the success of this request will depend on. */
void replica_flush_note_request(const struct client_request *m, struct replica_pending *to);

#endif
