// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ONCE_ABD_PLAN_H
#define TRUSTED_ABD_ONCE_ABD_PLAN_H

/* The half of deduplication that lies below the register, and sends nothing (abd_once.h). */

#include "trusted/abd/once/abd_notes.h"
#include "trusted/abd/once/abd_time.h"

/* ONCE-10: a replica that is past the end of a write has promised this claim. */
static const uint32_t CLAIM_LATE = UINT32_C(1) << 28;

/* ---- abd_plan.c: what every replica does with names ---- */

int plan_compare(const struct write_plan *x, const struct write_plan *y);
/* Whether an attempt would be stored under this tag. */
bool plan_leads_to(const struct write_plan *p, struct tag tag);

/* ONCE-3: returns the note if it may accept the plan, which is of the name's claim. */
enum err abd_plan_check(struct abd *a, const struct write_name *name, struct bytes key,
                        const struct write_plan *p, struct abd_note **ret);
/* Accepts it. The note owns `data` from now on, unless `cap` is 0. */
void abd_plan_set(struct abd *a, struct abd_note *n, const struct write_plan *p, struct mbytes data,
                  size_t cap);
/* Both, with a copy of the data. */
enum err abd_plan_accept(struct abd *a, const struct write_name *name, struct bytes key,
                         const struct write_plan *p, struct bytes data);
/* The same for a read-modify-write that this replica is about to accept. */
enum err abd_plan_accept_rmw(struct abd *a, const struct peer_ask *ask, struct abd_note **ret);
/* RMW-24: the same for the riders that a PREPARE lists. */
enum err abd_plan_accept_rides(struct abd *a, const struct peer_ask *ask);
/* RMW-25: OK if the convoy in this data of a ride is known to have succeeded. Otherwise
 * INDETERMINATE with the convoy's note, or ENCLAVE_MEMORY. */
enum err abd_ride_fate(struct abd *a, struct bytes key, struct bytes ride, struct abd_note **ret);
/* Closes the note if it is of such a ride, which saves its settlement. */
void abd_ride_review(struct abd *a, struct abd_note *n);
bool abd_claim_is_overtaken(const struct abd *a, const struct write_name *name, struct bytes key);
/* ONCE-10: another write may have to wait for this one. */
void abd_plan_hurry(struct abd *a, const struct write_name *name, struct bytes key);
/* ONCE-8: what was accepted under this name for the successor of `base` counts no longer. */
bool abd_plan_is_void(const struct abd *a, const struct write_name *name, struct bytes key,
                      struct tag base);

/* ONCE-5, ONCE-6: these two enclose the storing of a value that has a name. */
enum err abd_pass_begin(struct abd *a, const struct write_name *name, struct bytes key,
                        struct tag tag, struct abd_note **ret);
enum err abd_pass_end(struct abd *a, struct abd_note *n, const struct write_name *name,
                      struct tag tag, bool applied, enum hold_rule holds);
/* A majority has let the write pass under this tag. */
void abd_note_confirm(struct abd *a, struct abd_note *n, struct tag tag);
/* Call after any change of the note's promise, plan or tag. */
void abd_note_changed(struct abd *a, struct abd_note *n);

static inline bool abd_note_needs_claim(const struct abd_note *n)
{
    return n->open_link != NULL || (n->name.claim > CLAIM_LATE && !n->is_final);
}

static inline bool abd_note_is_settled(const struct abd_note *n)
{
    return !abd_note_needs_claim(n) && !n->is_unconfirmed;
}

/* ---- abd_claim.c: claims and verdicts at every replica, and copies of notes ---- */

/* ONCE-7: promises the name's claim, and says what is noted and held. MISMATCH: ret->name.claim was
 * promised already. TIMEOUT: the write has ended. */
enum err abd_promise(struct abd *a, const struct write_name *name, struct bytes key,
                     struct write_note *ret, struct tag *ret_held);
/* ONCE-20: these members have accepted the verdict. */
void abd_note_verdict(struct abd *a, struct abd_note *n, const struct write_plan *verdict,
                      uint8_t accepted);
/* STG-12, in durable mode: records the clock's marks, and this note of a commit unless it is NULL.
 * `may_wait` is that of abd_disk_calls.commit. */
void abd_log_commit_note(struct abd *a, struct write_note *m, bool may_wait);
/* The same if the note has a verdict on a commit under a claim, or stands for an accepted one. */
void abd_log_commit_plan(struct abd *a, const struct abd_note *n);
/* STG-64: given the data of an accepted commit, the note that stands for its parent, or NULL. */
const struct abd_note *abd_commit_parent_note(const struct abd *a, struct bytes data);
void abd_on_claim(struct abd *a, const struct abd_in *in, struct abd_out *out);
void abd_on_verdict(struct abd *a, const struct abd_in *in, struct abd_out *out);

/* ---- abd_attempt.c: the coordinator's own note ---- */

/* Makes the note of a write that this replica coordinates. FULL, USAGE. */
static inline enum err abd_attempt_begin(struct abd *a, const struct write_name *name,
                                         struct bytes key, struct abd_note **ret)
{
    enum err err = notes_need(&a->once.notes, name, key, (uint32_t)a->config.epoch, true, ret);

    if (err == ERR_ENCLAVE_MEMORY) {
        return ERR_FULL;
    }
    return err == OK ? OK : ERR_USAGE;
}

/* Accepts the operation's tag as its plan here. The note borrows the value. */
enum err abd_attempt_plan(struct abd *a, struct abd_op *op);

/* The same while a->once.blank_note is the operation's note, when nothing can be against it. Its
 * claim is then 0. */
static inline void abd_attempt_plan_first(struct abd *a, struct abd_op *op)
{
    struct abd_note *n = a->once.blank_note;

    /* A literal would be built on the stack, and copying it would wait for its single bytes. */
    n->plan = (struct write_plan){0};
    n->plan.kind = PLAN_PUT;
    n->plan.tag = op->vote.tag;
    n->plan.form = (uint8_t)FORM_OF(&op->vote);
    n->plan.has_data = true;
    notes_set_data(&a->once.notes, n, op->value, op->vote.value_len, 0);
    notes_set_open(&a->once.notes, n, true);
    a->once.blank_note = NULL;
    op->has_plan = true;
    op->vote.origin = op->name;
}

/* The attempt has ended with `status`, under `tag` if that is OK. Returns what may be answered. */
enum err abd_attempt_end(struct abd *a, const struct write_name *name, struct bytes key,
                         enum err status, struct tag tag);

/* ---- staged commits ---- */

static inline struct bytes abd_commit_key(const struct abd *a)
{
    return (struct bytes){a->once.stages.key, sizeof(a->once.stages.key)};
}

static inline bool abd_has_all_slots(const struct abd *a)
{
    return slot_range_is_all(&a->config.slots);
}

/* STG-1 */
static inline bool abd_level_has_stages(const struct abd *a)
{
    return a->config.slots.end != 0;
}

#endif
