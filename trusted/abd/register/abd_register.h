// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_REGISTER_ABD_REGISTER_H
#define TRUSTED_ABD_REGISTER_ABD_REGISTER_H

/*
 * The multi-writer ABD register: get, put and delete of one key, as coordinator and as replica.
 * Clauses ABD-n: docs/internals/protocol/abd.md.
 */

#include "trusted/abd/core/abd_upcalls.h"
#include "trusted/abd/expiry/abd_stopwatch.h"
#include "trusted/abd/gc/abd_listed.h"
#include "trusted/abd/once/abd_plan.h"
#include "trusted/abd/reclaim/abd_throttle.h"
#include "trusted/store/store_holds.h"

static inline void abd_note_tag(struct abd *a, struct tag tag)
{
    abd_note_ts(a, tag.ts);
    if ((tag.writer & TAG_CREATED) != 0 && tag.ts > a->reg.created_ts) {
        a->reg.created_ts = tag.ts;
    }
}

/* ---- abd_replica.c: what this replica holds ---- */

/* COL-10: the tag that a new write must exceed; a floor is a tag of nobody. */
struct tag abd_seen_tag(const struct abd *a, struct tag held);
/* ABD-17 for such a tag of a peer. New tags are above it from then on. */
bool abd_seen_plausible(struct abd *a, struct bytes key, struct tag tag);
/* ABD-17 */
bool abd_tag_plausible(struct abd *a, struct bytes key, struct tag tag);
/* store_write of any form, giving up tails for memory. */
enum err abd_keep_any(struct abd *a, struct store_write *w, struct abd_out *out);

/* The same, without a further call for the usual value. */
static inline enum err abd_keep(struct abd *a, struct store_write *w, struct abd_out *out)
{
    if (abd_has_plant(a, ABD_PLANT_NO_CARRY) && (w->tag.writer & TAG_CREATED) == 0) {
        w->tag.writer %= TAG_LAP;
    }
    if (w->form == VALUE_PLAIN && a->gc.listed_n == 0 && a->expiry.evictor == NULL) {
        abd_note_tag(a, w->tag);
        a->reg.has_news = true;
        if (store_write(a->store, w) == OK) {
            return OK;
        }
    }
    return abd_keep_any(a, w, out);
}

/* ABD-11: puts a value back that does not open here. OK also when something newer stands here by
 * now, which is as good. */
enum err abd_mend(struct abd *a, struct bytes key, enum hold_rule holds, struct tag tag,
                  struct bytes value);
/* MALFORMED or POLICY unless a peer can have sent this. */
enum err abd_check_value(struct abd *a, struct bytes key, struct tag tag, enum value_form form,
                         struct bytes value);
/* ABD-3, ABD-12, ABD-17: what a peer wants this replica to hold. ret_applied may be NULL. */
enum err abd_take_in(struct abd *a, const struct peer_ask *ask, enum hold_rule holds,
                     bool *ret_applied, struct abd_out *out);
/* ABD-4: a tag of ours above *tag and above all that this replica has seen or given out.
 * UNAVAILABLE when the key's tags are used up; LOST, HELD. */
enum err abd_next_tag(struct abd *a, struct bytes key, struct tag *tag);
/* Gives the write its tag, and keeps it here. UNAVAILABLE, LOST, HELD, ENCLAVE_MEMORY, HOST_MEMORY:
 * nothing happened. */
enum err abd_mint(struct abd *a, struct bytes key, enum value_form form, struct bytes value,
                  struct tag *tag, struct abd_out *out);
/* Reads the value of `e` into memory that is lent with the output. INTEGRITY, ENCLAVE_MEMORY,
 * LOST, HELD. */
enum err abd_read_lent(struct abd *a, struct bytes key, enum hold_rule holds,
                       const struct store_entry *e, struct bytes *ret, struct abd_out *out);

/* ---- abd_vote.c ---- */

/* Begins a vote with what this replica holds, and reads its value into `room`. TOO_BIG: call again
 * with room for v->value_len bytes. LOST (ABD-20), HELD. */
enum err abd_vote_read_own(struct abd *a, struct abd_vote *v, struct bytes key, struct mbytes room);
/* ABD-9, ABD-17: whether a peer can have said this, given the tag that it was asked with. */
bool abd_vote_makes_sense(struct abd *a, const struct abd_vote *v, struct bytes key,
                          const struct abd_held *m);
/* Whether the answer brings the value that the owner must keep, before it calls abd_vote_take. */
bool abd_vote_wants_value(const struct abd_vote *v, const struct abd_held *m);
void abd_vote_take(struct abd *a, struct abd_vote *v, uint8_t bit, const struct abd_held *m);
/* Counts a tag that comes without its value. Returns how it compares with the greatest before. */
int abd_vote_take_tag(struct abd_vote *v, uint8_t bit, struct tag tag, bool opens);
/* With `may_skip_damaged`, a quorum of intact votes decides without the others (ABD-30). */
enum abd_read_state abd_vote_read_state(const struct abd *a, const struct abd_vote *v,
                                        struct abd_quorum q, bool may_skip_damaged);
/* ABD-7, ABD-11: makes this replica a holder of the tag, by keeping or by repairing the value.
 * REPLAY (ONCE-6). */
enum err abd_vote_hold_here(struct abd *a, struct abd_vote *v, struct bytes key, struct bytes value,
                            struct abd_out *out);

/* Makes this replica hold the operation's tag; that is its own vote. */
static inline enum err abd_hold_here(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    return abd_vote_hold_here(a, &op->vote, abd_key(op), abd_value(op), out);
}

/* ---- abd_peer.c: what other members ask ---- */

void abd_on_read(struct abd *a, const struct abd_in *in, enum hold_rule holds, struct abd_out *out);
void abd_on_query(struct abd *a, const struct abd_in *in, struct abd_out *out);
void abd_on_offer(struct abd *a, const struct abd_in *in, struct abd_out *out);
void abd_on_apply(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* Carries out APPLY or an item of PUSH, with or without a name. */
enum err abd_apply(struct abd *a, const struct peer_ask *ask, enum hold_rule holds,
                   struct abd_out *out);

/* ---- abd_refusal.c ---- */

/* How long an operation waits for a peer without which it cannot end (ONCE-21). */
static inline uint64_t abd_stuck_ns(const struct abd *a)
{
    return 20 * ABD_MS + 8 * a->pace.round_trip_ns;
}

/* The members that count as having refused when this replica has. If it only holds the key (STG-4),
 * a new attempt is quicker than waiting for a voter that is down, slow or far. */
uint8_t abd_own_refusal(struct abd *a, enum err why);
/* The call has ended without a vote (ABD-16). */
void abd_no_vote(struct abd *a, struct abd_op *op, uint8_t bit, struct abd_out *out);
/* APPLY: `bit` said no. True: that was the end. */
bool abd_on_refused(struct abd *a, struct abd_op *op, uint8_t bit, enum err why,
                    struct abd_out *out);

/* ---- abd_read.c: get and repair ---- */

/* Begins the operation's vote with what stands here, value included. ENCLAVE_MEMORY, LOST. */
enum err abd_read_own(struct abd *a, struct abd_op *op, struct abd_out *out);
/* R1 from the start, whatever the operation did so far. ENCLAVE_MEMORY, LOST. */
enum err abd_start_read(struct abd *a, struct abd_op *op, enum abd_op_kind kind,
                        struct abd_out *out);
/* ONCE-6: what it has found may not be written back. */
void abd_read_again(struct abd *a, struct abd_op *op, struct abd_out *out);
void abd_read_answer(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                     struct abd_out *out);
/* ABD-13: replaces the damaged value of `key`, unless enough of that is going on already. */
void abd_repair(struct abd *a, struct bytes key, struct abd_out *out);
void abd_repair_ended(struct abd *a, const struct abd_op *op, enum err status);

/* ---- abd_write.c: put and delete ---- */

void abd_write_start(struct abd *a, struct abd_op *op, struct abd_out *out);
/* ABD-25: a majority holds what the operation wrote; hands it to the driver for the other
 * members. Returns false if they have to be called instead. */
bool abd_copy_lazily(struct abd *a, const struct abd_op *op, const struct store_write *w,
                     uint8_t holders, struct abd_out *out);
/* ONCE-3: writes under op->vote.tag, which is above what a majority held. */
void abd_write_propose(struct abd *a, struct abd_op *op, struct abd_out *out);
void abd_write_restart(struct abd *a, struct abd_op *op, struct abd_out *out);
/* QUERY: the peer holds this. OFFER: it holds this, which is above what it was offered. */
void abd_write_on_tag(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                      struct abd_out *out);
/* OFFER: the peer took it. */
void abd_write_on_taken(struct abd *a, struct abd_op *op, uint8_t bit, struct abd_out *out);
/* OFFER: the peer said no for another reason, and has not taken it. */
void abd_write_on_refused(struct abd *a, struct abd_op *op, uint8_t bit, enum err why,
                          struct abd_out *out);
/* The time to ask again has come: from the start, if nothing can have come of it. */
void abd_write_retry(struct abd *a, struct abd_op *op, struct abd_out *out);
/* OFFER: the operation ends, with `why` if nothing can have come of it. */
void abd_write_give_up(struct abd *a, struct abd_op *op, enum err why, struct abd_out *out);

#endif
