// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ONCE_ABD_ONCE_H
#define TRUSTED_ABD_ONCE_ABD_ONCE_H

/*
 * Named writes take effect once and have an end. Clauses ONCE-n: docs/internals/protocol/once.md.
 *
 * A question about a named write is refused with REPLAY if a later claim, a later write of its
 * lane, or its end has overtaken it.
 */

#include "trusted/abd/abd_internal.h"

/* ONCE-10: a replica that is past the end of a write has promised this claim. */
static const uint32_t CLAIM_LATE = UINT32_C(1) << 28;

enum { ABD_READING_AHEAD_MS = 5000 }; /* A host cannot tell clients a time that is further ahead. */

/* ---- abd_plan.c: what every replica does with names ---- */

int plan_compare(const struct write_plan *x, const struct write_plan *y);
/* Whether an attempt would be stored under this tag. */
bool plan_leads_to(const struct write_plan *p, struct tag tag);

/* ONCE-3: returns the note if it may accept the plan, which is of the name's claim. */
RESULT abd_plan_check(struct abd *a, const struct write_name *name, struct bytes key,
                      const struct write_plan *p, struct abd_note **ret);
/* Accepts it. The note owns `data` from now on, unless `cap` is 0. */
void abd_plan_set(struct abd *a, struct abd_note *n, const struct write_plan *p, struct mbytes data,
                  size_t cap);
/* Both, with a copy of the data. */
RESULT abd_plan_accept(struct abd *a, const struct write_name *name, struct bytes key,
                       const struct write_plan *p, struct bytes data);
/* The same for a read-modify-write that this replica is about to accept. */
RESULT abd_plan_accept_rmw(struct abd *a, const struct peer_ask *ask, struct abd_note **ret);
/* RMW-24: the same for the riders that a PREPARE lists. */
RESULT abd_plan_accept_rides(struct abd *a, const struct peer_ask *ask);
/* RMW-25: OK if the convoy in this data of a ride is known to have succeeded. Otherwise
 * INDETERMINATE with the convoy's note, or ENCLAVE_MEMORY. */
RESULT abd_ride_fate(struct abd *a, struct bytes key, struct bytes ride, struct abd_note **ret);
/* Closes the note if it is of such a ride, which saves its settlement. */
void abd_ride_review(struct abd *a, struct abd_note *n);
bool abd_claim_is_overtaken(const struct abd *a, const struct write_name *name, struct bytes key);
/* ONCE-10: another write may have to wait for this one. */
void abd_plan_hurry(struct abd *a, const struct write_name *name, struct bytes key);
/* ONCE-8: what was accepted under this name for the successor of `base` counts no longer. */
bool abd_plan_is_void(const struct abd *a, const struct write_name *name, struct bytes key,
                      struct tag base);

/* ONCE-5, ONCE-6: these two enclose the storing of a value that has a name. */
RESULT abd_pass_begin(struct abd *a, const struct write_name *name, struct bytes key,
                      struct tag tag, struct abd_note **ret);
RESULT abd_pass_end(struct abd *a, struct abd_note *n, const struct write_name *name,
                    struct tag tag, bool applied);
/* Carries out APPLY or an item of PUSH, with or without a name. */
RESULT abd_apply(struct abd *a, const struct peer_ask *ask, struct abd_out *out);
/* Keeps what the instance of ACCEPT or COMMIT has decided. `value` is NULL if it is closed here. */
RESULT abd_keep_decided(struct abd *a, const struct peer_ask *ask, enum value_form form,
                        const struct bytes *value, struct abd_out *out);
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
RESULT abd_promise(struct abd *a, const struct write_name *name, struct bytes key,
                   struct write_note *ret, struct tag *ret_held);
void abd_on_claim(struct abd *a, const struct abd_in *in, struct abd_out *out);
void abd_on_verdict(struct abd *a, const struct abd_in *in, struct abd_out *out);

/* ---- abd_attempt.c: the coordinator's own note ---- */

/* Whether this replica takes a request with that name now. TIMEOUT, FULL, UNAVAILABLE. */
RESULT abd_name_admit(const struct abd *a, const struct client_request *r);
/* Makes the note of a write that this replica coordinates. FULL, USAGE. */
static inline RESULT abd_attempt_begin(struct abd *a, const struct write_name *name,
                                       struct bytes key, struct abd_note **ret)
{
    enum err err = notes_need(&a->notes, name, key, (uint32_t)a->config.epoch, true, ret);

    if (err == ERR_ENCLAVE_MEMORY) {
        return ERR_FULL;
    }
    return err == OK ? OK : ERR_USAGE;
}

/* Accepts the operation's tag as its plan here. The note borrows the value. */
RESULT abd_attempt_plan(struct abd *a, struct abd_op *op);

/* The same while a->blank_note is the operation's note, when nothing can be against it. Its claim
 * is then 0. */
static inline void abd_attempt_plan_first(struct abd *a, struct abd_op *op)
{
    struct abd_note *n = a->blank_note;

    /* A literal would be built on the stack, and copying it would wait for its single bytes. */
    n->plan = (struct write_plan){0};
    n->plan.kind = PLAN_PUT;
    n->plan.tag = op->vote.tag;
    n->plan.form = (uint8_t)FORM_OF(&op->vote);
    n->plan.has_data = true;
    notes_set_data(&a->notes, n, op->value, op->vote.value_len, 0);
    notes_set_open(&a->notes, n, true);
    a->blank_note = NULL;
    op->has_plan = true;
    op->vote.origin = op->name;
}

/* The attempt has ended with `status`, under `tag` if that is OK. Returns what may be answered. */
enum err abd_attempt_end(struct abd *a, const struct write_name *name, struct bytes key,
                         enum err status, struct tag tag);
/* The common end of a put: a peer has taken its first attempt, and nobody has claimed it. Stores
 * `w` here and closes its note, so that it goes on without a name. False: that is not the case. */
bool abd_attempt_complete(struct abd *a, struct abd_op *op, struct store_write *w,
                          struct abd_out *out);
/* The operation is done with its value, which goes to the note if that still needs it. */
void abd_attempt_hand_over(struct abd *a, struct abd_op *op);
/* Ends a named attempt that waits for a member that is down: a claim can do without it. */
void abd_attempt_leave_if_stuck(struct abd *a, struct abd_op *op, struct abd_out *out);

/* ---- abd_repeat.c: repetitions and settlements ---- */

/* Without a request it is a settlement. */
RESULT abd_repeat_start(struct abd *a, struct abd_op *op, const struct client_request *r,
                        struct abd_out *out);
/* The pause is over. */
void abd_repeat_go(struct abd *a, struct abd_op *op, struct abd_out *out);
/* What the operation did for the repetition has ended. Returns false if that was a new attempt
 * which has succeeded, and is answered like any other. */
bool abd_repeat_step_ended(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out);
struct peer_ask abd_repeat_question(const struct abd_op *op);
void abd_repeat_on_note(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                        struct abd_out *out);
void abd_repeat_on_recorded(struct abd *a, struct abd_op *op, uint8_t bit, struct abd_out *out);
/* Whom its reads should ask first; 0: anybody. */
uint8_t abd_repeat_witnesses(const struct abd_op *op);
void abd_repeat_free(struct abd *a, struct abd_op *op);

/* ---- abd_clock.c: the time of the group, and the sweep over the notes ---- */

void abd_clock_init(struct abd *a);
/* Places have other members now. */
void abd_clock_forget(struct abd *a);
/* A peer has come up. */
void abd_clock_wake(struct abd *a);
/* a->clock.due_ns has come. */
void abd_clock_serve(struct abd *a, struct abd_out *out);
/* The group's time as this replica estimates it. */
static inline uint64_t abd_clock_now(const struct abd *a)
{
    return a->clock.offset + a->now_ns / UINT64_C(1000000);
}

/* Whether a majority has lately confirmed that estimate. */
static inline bool abd_clock_is_current(const struct abd *a)
{
    return a->clock.runs && (abd_clock_now(a) <= a->clock.agreed + ABD_READING_AHEAD_MS ||
                             abd_has_plant(a, ABD_PLANT_NO_END));
}

/* ONCE-16: voters without notes have come since a write with this end began. */
bool abd_clock_is_of_former_founding(const struct abd *a, uint64_t end_ms);
struct clock_marks abd_clock_marks(const struct abd *a);
/* ONCE-12: takes over the marks of a voter that is being copied. */
void abd_clock_import(struct abd *a, const struct clock_marks *m);
void abd_on_clock(struct abd *a, const struct abd_in *in, struct abd_out *out);
void abd_clock_on_marks(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                        struct abd_out *out);
/* A write with this end is not settled here any more. */
void abd_clock_hold(struct abd *a, uint64_t end_ms);
void abd_clock_sweep_within(struct abd *a, uint64_t ns);
/* Begins a settlement of the note, which is tended then, if there is room for one. */
void abd_clock_settle(struct abd *a, struct abd_note *n, struct abd_out *out);
void abd_clock_settlement_ended(struct abd *a);

#endif
