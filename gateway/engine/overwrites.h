// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_OVERWRITES_H
#define GATEWAY_ENGINE_OVERWRITES_H

/*
 * GW-76, GW-77: every gateway leaves *notes* at the replicas about what its clients write. Just
 * before a leftover writes, an *inquiry* asks them whether it would undo a write that has come
 * since its client fell silent. If so, it is *superseded*, and does not run.
 */

#include "gateway/engine/call.h"

/* Its ask ends with AVO_OK and the verdicts, or with AVO_NOT_FOUND if no notes are kept. */
struct inquiry {
    struct ask ask;          /* first */
    struct buffer questions; /* as in trusted/wire/overwrite_wire.h */
    struct buffer verdicts;  /* one byte for each */
    struct buffer askers;
    bool awaits_notes;  /* Its keys are held, and it lets the last writes of them be noted. */
    struct call *alone; /* the step that waits for it outside of a batch, or null */
};

/* The date of a time on the engine's clock, in the microseconds that notes have. */
uint64_t overwrites_date_us(const struct session *s, uint64_t at_us);

/* A command that may write has its reply, from the copies or from the store. */
void overwrites_note_write(struct call *c);
/* A command on copies replaces a key that it may not have named. */
void overwrites_note_destination(struct call *c, struct bytes stored_key);
/* A step leaves for an executor, which will note it with a slightly later date. */
void overwrites_note_forwarding(struct session *s);
/* Completes the user's notes, and returns them. The driver then empties their buffer. */
struct bytes overwrites_seal_notes(struct user *u);

/* On the fiber: asks about the leftovers that the batch has evaluated. If one of them is
 * superseded, the attempt is interrupted. */
void overwrites_judge(struct batch *b);
void overwrites_end_evaluation(struct batch *b);
/* The same for one command that is about to write beside its batch. False: the batch has failed. */
bool call_may_overwrite(struct call *c);
/* Runs a leftover that writes without a batch, once it is known not to be superseded. */
void overwrites_run_alone(struct call *c);

#endif
