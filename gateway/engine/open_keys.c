// SPDX-License-Identifier: Apache-2.0
/* GW-21: keys that a step adds to its batch while it runs. */
#include "gateway/engine/evaluate.h"
#include "gateway/engine/group.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/transaction.h"

enum { GUESSING_EVALUATIONS_MAX = 4 };

/* Finds the copy, or adds it and starts its read. NULL: the batch has failed. */
static struct copy *request_copy(struct batch *b, struct bytes key, enum copy_origin origin,
                                 unsigned need)
{
    struct copy *k = !batch_has_failed(b) ? batch_find_copy(b, key) : NULL;

    if (k == NULL && !batch_has_failed(b) && (k = batch_add_copy(b, key, origin, need)) != NULL) {
        reads_add_key(k);
    }
    return k;
}

static struct copy *request_named(struct batch *b, unsigned space, struct bytes name,
                                  enum copy_origin origin, unsigned need)
{
    struct buffer key = {.memory = &b->memory};
    struct copy *k = NULL;

    if (space == 0 && !name_needs_alias(space, name)) {
        return request_copy(b, name, origin, need);
    }
    if (stored_key_append(b->engine, space, name, &key).n > 0) {
        k = request_copy(b, buffer_bytes(&key), origin, need);
    }
    buffer_clear(&key);
    return k;
}

struct cell *evaluation_overwrite(struct batch *b, struct bytes key)
{
    struct copy *k = request_copy(b, key, COPY_SCRATCH, NEED_NOTHING);

    return k == NULL || (k->state != COPY_LOADED && !evaluation_wait(b)) ? NULL : &k->cell;
}

struct cell *evaluation_read_scratch(struct batch *b, struct bytes key, unsigned need)
{
    struct copy *k = request_copy(b, key, COPY_SCRATCH, need);

    return k == NULL ? NULL : &k->cell;
}

/* A transaction has to confirm each time to live that it has read near (TXN-27). So it reads one
 * only for a command that needs it. */
static unsigned need_to_read(const struct call *c)
{
    return c->batch->plan.is_transaction ? NEED_VALUE | (call_need(c) & NEED_TTL) : NEED_ALL;
}

/* Whether the command only deletes or replaces the keys that it opens. Other steps than scripts and
 * flushes may open keys for more than their rows say. */
static bool ignores_values(const struct call *c)
{
    return (c->command->flags & COMMAND_WRITE) != 0 &&
           (call_need(c) & ~(unsigned)NEED_VERSION) == 0 &&
           (c->parent != NULL || (c->command->flags & COMMAND_SCAN) != 0);
}

/* Starts the read of what the command needs and the copy lacks. False: it lacks nothing. */
static bool complete_copy(const struct call *c, struct copy *k)
{
    const struct cell *cell = &k->cell;

    if (cell->existed && !cell->has_new_value && (k->need & NEED_VALUE) == 0 &&
        !ignores_values(c)) {
        k->need |= need_to_read(c);
        reads_add_key(k);
        return true;
    }
    if (cell->existed && !cell->has_new_ttl && (call_need(c) & ~k->need & NEED_TTL) != 0 &&
        !c->batch->evaluation->has_guessed_wrong) {
        reads_add_ttl(k);
        return true;
    }
    return false;
}

/* A WATCH must not take what follows from a guess for something that it has seen. */
static bool can_use_guess(const struct call *c, const struct copy *k)
{
    return k->state == COPY_GUESSED && c->session->transaction.multi.watches_n == 0;
}

/* False: the batch has failed. */
static bool wait_for_key(struct call *c, struct bytes key)
{
    if (c->batch->evaluation->read_ahead != NULL && c->parent != NULL && key.n - 1 < KEY_MAX) {
        read_ahead_note_miss(c, key);
    }
    return evaluation_wait(c->batch);
}

static struct cell *open_cell(struct call *c, unsigned space, struct bytes key, bool may_guess)
{
    struct batch *b = c->batch;
    struct copy *k = request_named(b, space, key, COPY_OPENED, need_to_read(c));

    CHECK(b->opens);
    if (k == NULL) {
        return NULL;
    }
    if (k->origin == COPY_READ_AHEAD) {
        k->origin = COPY_OPENED;
        read_ahead_note_use(b);
    }
    if (k->state == COPY_READING && may_guess) {
        reads_guess_key(k);
    }
    if (k->state != COPY_LOADED && !can_use_guess(c, k) && !wait_for_key(c, key)) {
        return NULL;
    }
    if (complete_copy(c, k) && !wait_for_key(c, key)) {
        return NULL;
    }
    if (k->cell.exists && !b->evaluation->has_guessed_wrong) {
        transaction_saw_key(c->session, k->lock->key);
    }
    if ((c->command->flags & COMMAND_WRITE) != 0 && k->opened_in != b->opened_lists_n) {
        k->opened_in = b->opened_lists_n;
        k->next_opened = b->evaluation->opened;
        b->evaluation->opened = k;
    }
    return &k->cell;
}

bool step_next_opened_key(const struct call *step, struct key_use *key)
{
    struct copy *k =
        key->cell == nullptr ? step->batch->evaluation->opened : copy_of(key->cell)->next_opened;

    if (!step->opens || k == nullptr) {
        return false;
    }
    *key = (struct key_use){k->lock->key, k->need, k->lock->node.hash, &k->cell};
    return true;
}

struct cell *call_open(struct call *c, unsigned space, struct bytes key, unsigned rights)
{
    if (!call_may_use(c, space, key, rights | ACCESS_READ)) {
        return NULL;
    }
    if ((rights & ACCESS_WRITE) != 0 && engine_has_company(c->session->engine) &&
        !group_may_write_opened(c, key)) {
        return nullptr;
    }
    if (access_log_is_on(c)) {
        recorder_of(c)->opening(c, space, key);
    }
    return open_cell(c, space, key, false);
}

/* Steps that wait for their keys one after the other would take a round trip for each. */
struct cell *evaluation_open_nested(struct call *c, struct bytes key)
{
    const struct batch *b = c->batch;
    const bool may_guess = b->plan.is_transaction && b->steps_n > 1 &&
                           b->evaluations_n - b->history.conflicts <= GUESSING_EVALUATIONS_MAX;

    return call_may_use(c, c->database, key, ACCESS_READ)
               ? open_cell(c, c->database, key, may_guess)
               : NULL;
}

static void prefetch(struct call *c, unsigned space, struct bytes key, enum copy_origin origin)
{
    struct copy *k;

    if (key.n == 0 || key.n > LONG_KEY_MAX || (space == 0 && key_space_of(key) != 0) ||
        !session_may(c->session, ACCESS_READ, key)) {
        return;
    }
    evaluation_poll(c->batch);
    k = request_named(c->batch, space, key, origin,
                      c->batch->plan.is_transaction && ignores_values(c) ? NEED_VERSION
                                                                         : need_to_read(c));
    if (k != NULL && k->state == COPY_LOADED) {
        (void)complete_copy(c, k);
    }
}

void call_prefetch(struct call *c, unsigned space, struct bytes key)
{
    prefetch(c, space, key, COPY_OPENED);
}

void evaluation_read_ahead(struct call *c, struct bytes key)
{
    prefetch(c, c->database, key, COPY_READ_AHEAD);
}
