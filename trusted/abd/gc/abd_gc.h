// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_GC_ABD_GC_H
#define TRUSTED_ABD_GC_ABD_GC_H

/* Tombstone collection. Clauses COL-n: docs/internals/protocol/collect.md. */

#include "trusted/abd/batch/abd_batch.h"
#include "trusted/wire/collect_wire.h"

/* ---- abd_gc.c: the member's half ---- */

/* COL-2: a question with this stamp comes too late. */
bool abd_gc_refuses(const struct abd *a, uint32_t stamp);
void abd_gc_on_ask(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* COL-8: a member went down; another configuration is in force. */
void abd_gc_restore(struct abd *a, struct abd_out *out);
void abd_gc_reconfigure(struct abd *a, struct abd_out *out);
void abd_gc_fini(struct abd *a);
/* Does one step of a round here; OK, BUSY, EPOCH, ENCLAVE_MEMORY as in a COLLECTED answer. */
enum err abd_gc_step(struct abd *a, const struct collect_ask *m, struct abd_out *out);
/* The same, and the answer's body, the caller's to free. ENCLAVE_MEMORY: no room for it. */
enum err abd_gc_answer(struct abd *a, const struct collect_ask *m, struct abd_out *out,
                       struct mbytes *ret);
/* COL-4: the bit of the member that leads the rounds. */
static inline uint8_t abd_gc_leader(const struct abd *a)
{
    return (uint8_t)(a->quorum.voters & (~(unsigned)a->quorum.voters + 1));
}
/* COL-14: whether this member has a sealed list on which a majority can decide. */
static inline bool abd_gc_is_undecided(const struct abd *a)
{
    return a->gc.listed_n != 0 && a->gc.sealed && a->gc.outcome.has_instance;
}
/* Ends that list here, with the outcome COLLECT_FINISHED or COLLECT_WENT_BACK. */
void abd_gc_decide(struct abd *a, enum err outcome, struct abd_out *out);
/* COL-8: this member refuses all further steps of the present round. */
void abd_gc_leave_round(struct abd *a);
/* COL-12: the stamp that follows one other than 0. */
static inline uint32_t abd_gc_stamp_after(uint32_t stamp)
{
    return stamp == UINT32_MAX ? 1 : stamp + 1;
}

/* ---- abd_collect.c: the collector ---- */

void abd_collect_init(struct abd *a);
void abd_collect_forget(struct abd *a);
uint64_t abd_collect_deadline(const struct abd *a);
void abd_collect_begin(struct abd *a, struct abd_out *out);
/* False: not an answer to what was asked. */
bool abd_collect_answer(struct abd *a, struct abd_batch *b, uint8_t bit,
                        const struct peer_answer *m, struct abd_out *out);
/* Time to look again who was not ready. */
void abd_collect_poll(struct abd *a, struct abd_batch *b, struct abd_out *out);
/* Somebody went down before the round was sealed: it goes back. */
bool abd_collect_is_cut(const struct abd *a, const struct abd_batch *b);

/* ---- abd_resolve.c: a round that does not end ---- */

/* Answers PREPARE and ACCEPT. */
enum err abd_resolve_step(struct abd *a, const struct collect_ask *m, struct abd_out *out);
/* COL-13: when this member stops waiting for the end of its round, or ABD_NEVER. */
uint64_t abd_gc_gives_up_at(const struct abd *a);
/* For a member whose time abd_gc_gives_up_at has come. */
void abd_resolve_begin(struct abd *a, struct abd_out *out);
/* False: the member has to be asked again. */
bool abd_resolve_answer(struct abd *a, struct abd_batch *b, uint8_t bit, struct bytes body,
                        struct abd_out *out);

#endif
