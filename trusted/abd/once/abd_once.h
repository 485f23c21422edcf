// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ONCE_ABD_ONCE_H
#define TRUSTED_ABD_ONCE_ABD_ONCE_H

/*
 * Named writes take effect once and have an end. Clauses ONCE-n: docs/internals/protocol/once.md.
 *
 * A question about a named write is refused with REPLAY if a later claim, a later write of its
 * lane, or its end has overtaken it.
 */

#include "trusted/abd/once/abd_quota.h"
#include "trusted/abd/rmw/abd_rmw.h"

/* ---- abd_request.c ---- */

/* Replies to a question for the time, and to a request whose name is not admitted. Returns false
 * for any other request. */
bool abd_answer_by_name(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* Any request but those of batches. */
void abd_on_request(struct abd *a, const struct abd_in *in, struct abd_out *out);
/* Begins the get, put, delete or read-modify-write with an operation that has its key. */
enum err abd_start_request(struct abd *a, struct abd_op *op, const struct client_request *r,
                           struct abd_out *out);
/* Ends a named attempt that waits for a member that is down: a claim can do without it. */
void abd_attempt_leave_if_stuck(struct abd *a, struct abd_op *op, struct abd_out *out);
void abd_attempt_on_stuck_alarm(struct abd *a, struct abd_op *op, struct abd_out *out);

/* ---- abd_repeat.c: repetitions and settlements ---- */

struct abd_repeat {
    struct client_request request; /* Its op is 0 in a settlement, and its value lies behind. */
    struct write_note best;        /* The greatest plan heard of, then the verdict. */
    struct mbytes encoded;         /* `best` has views into this. */
    struct tag held[NODES_MAX], passed[NODES_MAX];
    uint64_t yields_until_ns; /* ONCE-20; 0 if it has not yielded since its last claim. */
    uint32_t outbid;
    uint8_t promised, collected, without_plan; /* sets of members */
    uint8_t step, claims_n;
    uint8_t value[];
};

/* abd_repeat_answer.c. The value is borrowed from `r` or `a`. */
struct client_response abd_repeat_first_answer(struct abd *a, const struct abd_repeat *r);
/* abd_repeat_memory.c. No call may borrow the former one. */
enum err abd_repeat_set_best(struct abd *a, struct abd_op *op, const struct write_note *m,
                             struct abd_out *out);
/* Without a request it is a settlement. */
enum err abd_repeat_start(struct abd *a, struct abd_op *op, const struct client_request *r,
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

/* ---- abd_withdraw.c (ONCE-22) ---- */

/* The request is a withdrawal, which may yet be refused. This ends the attempts at its write. */
void abd_withdraw(struct abd *a, const struct client_request *r);
/* A majority has promised, and some of it has a plan of the withdrawn write. Returns true if the
 * operation waits for further promises, which may make a majority without any plan. */
bool abd_withdrawal_awaits_promises(struct abd *a, struct abd_op *op, struct abd_note *n,
                                    struct abd_out *out);

/* ---- abd_clock.c: the rounds that advance the group's time, and the sweep over the notes ---- */

/* a->once.clock.due_ns has come. */
void abd_clock_serve(struct abd *a, struct abd_out *out);

void abd_on_clock(struct abd *a, const struct abd_in *in, struct abd_out *out);
void abd_clock_on_marks(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                        struct abd_out *out);
/* Begins a settlement of the note, which is tended then, if there is room for one. */
void abd_clock_settle(struct abd *a, struct abd_note *n, struct abd_out *out);
void abd_clock_settlement_ended(struct abd *a);

#endif
