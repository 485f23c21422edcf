// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_BATCH_H
#define GATEWAY_ENGINE_BATCH_H

/*
 * What the layers above the engine may do with a batch. A step is a command with keys, a script or
 * an EXEC. A batch is steps of one user, of any connections, that run in order on private copies of
 * their keys and are committed together. Its members are in internal.h, which only the engine may
 * include. Most handlers need call.h alone.
 */

#include "gateway/engine/call.h"
#include "gateway/engine/failure.h"

/* What a batch of several steps may grow to. One step may be as large as a transaction. */
enum { BATCH_STEPS_MAX = 4096, BATCH_COPIES_MAX = 1024, BATCH_BYTES_MAX = 512 << 10 };

/* ---- facts ---- */

/* No other batch of the engine has this number. It changes after a conflict. */
uint64_t batch_number(const struct batch *b);
/* The others follow by `step_link`. A batch that has started has at least one. */
struct call *batch_first_step(const struct batch *b);
/* Whether any of its steps may write. */
bool batch_writes(const struct batch *b);
/* Whether an earlier attempt has ended in a conflict. */
bool batch_has_met_conflict(const struct batch *b);
/* The flags for a get beside its transaction that is to be as near as the batch's own reads. */
uint32_t batch_read_flags(const struct batch *b);
/* For what a handler allocates, and frees before it returns. */
struct memory *batch_memory(struct batch *b);
/* The stored key of one of its cells. */
struct bytes cell_key(struct cell *cell);
/* For a call that runs on copies: its step, which is the call itself, its script or its EXEC. */
struct call *call_step(const struct call *c);
/* Whether such a call is part of a script or a MULTI. */
bool call_is_within_step(const struct call *c);
/* For the step that has just run: moves to the next key that it has opened to write, or from a
 * zeroed struct to the first. False: there is none. */
bool step_next_opened_key(const struct call *step, struct key_use *key);
/* Adds to the hash fields that this evaluation has expired, and returns their total. */
uint64_t batch_count_expired_fields(struct batch *b, uint64_t n);

/* ---- requests of a handler, on the batch's fiber ---- */

/* A request that is no part of the batch's transaction. `done` runs outside the fiber, and returns
 * AVO_OK or the status with which the batch fails. AVO_CONFLICT makes it begin again. */
struct side_ask {
    struct ask ask; /* first; the caller fills in its request */
    struct batch *batch;
    enum avo_status (*done)(struct side_ask *a, const struct avo_result *result);
};

void evaluation_send(struct batch *b, struct side_ask *a);
/* After the last step: makes the attempt a transaction, and returns that. It will be flushed, and
 * will not use the reserve of a full store. Call evaluation_wait before adding to it. */
struct store_txn *evaluation_need_transaction(struct batch *b);
/* As evaluation_send, for an ASK_EXPECT or a write in that transaction. */
void evaluation_send_in_transaction(struct batch *b, struct side_ask *a, enum ask_kind kind);
/* Queues an ask whose `done` calls batch_note_answer. `txn` may be NULL. */
void batch_send(struct batch *b, struct ask *a, enum ask_kind kind, struct store_txn *txn);
/* Makes the batch wait for one more call of batch_note_answer. */
void batch_expect_answer(struct batch *b);
/* An answer that the batch awaits has come. A status other than AVO_OK fails the attempt. */
void batch_note_answer(struct batch *b, enum avo_status status);
/* Returns when everything is answered. False: the batch has failed. */
bool evaluation_wait(struct batch *b);
/* The time so far was no waiting, but work that ends with the data. */
void batch_restart_timeout(struct batch *b);

/* Whether the batch can let another command of this gateway write its keys, and then run again. */
bool batch_may_await_write(const struct batch *b);
/* Lets that command pass. When it has ended, call batch_interrupt and batch_note_answer. */
void batch_await_write(struct batch *b);

/* ---- the result ---- */

/* Of call_defer. */
struct effect {
    call_effect *run;
    struct call *step;
    struct call *owner; /* that step, or its EXEC */
    size_t n;           /* bytes that follow */
};

struct bytes batch_effects(const struct batch *b);
/* Takes the next effect off those bytes. False: there is none. */
bool effects_next(struct bytes *rest, struct effect *ret, struct bytes *ret_data);

/* A key of a database that a batch has committed. */
struct batch_write {
    struct bytes key; /* stored */
    const struct cell *cell;
    struct avo_tag version; /* zero after a deletion or a transaction, which do not tell it */
    uint64_t sent_ms;       /* Its time to live began no sooner. */
    const struct copy *position;
};

/* Moves to the next such key, or from a zeroed struct to the first. False: there is none. */
bool batch_next_write(const struct batch *b, struct batch_write *w);

#endif
