// SPDX-License-Identifier: Apache-2.0
/* GW-18: steps that want the same keys gather in one batch while the batch before it commits. A
 * batch takes all its locks at once, and waits only for older ones and those under way. */
#include "gateway/engine/internal.h"

#include "common/arithmetic.h"
#include "gateway/engine/chain.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/ranges.h"

enum { MEMORY_MAX = 6 * STEP_BYTES_MAX };

static uint64_t hash_of(const struct engine *e, struct bytes key)
{
    return siphash(e->secret, key);
}

/* ---- gathering ---- */

/* GW-17: a staged commit carries the whole new values, however short the commands are. Their
 * lengths are not known before the keys are read, so the last lengths stand in for them. Keys that
 * share an entry get the length of another recent key, which is right on average. */
static uint16_t *expected_length_of(struct engine *e, uint64_t hash)
{
    return &e->value_lengths[hash % ENGINE_VALUE_LENGTHS];
}

/* Returns the last waiter at the lock that is not younger than the batch, or NULL. */
static struct copy *last_waiter_up_to(const struct lock *l, const struct batch *b)
{
    struct copy *k = l == NULL ? NULL : TAILQ_LAST(&l->waiters, copies);

    while (k != NULL && k->batch->number > b->number) {
        k = TAILQ_PREV(k, copies, lock_link);
    }
    return k;
}

/* Keys that the batch has already add nothing. */
bool batch_has_room_for_values(const struct batch *b, const struct session *s,
                               const struct sequence *q)
{
    const struct call *c = TAILQ_FIRST(&s->ready);
    size_t added = 0;

    if (!b->writes || !batch_may_stage(b)) {
        return true;
    }
    for (size_t i = 0; i < q->n; i++, c = TAILQ_NEXT(c, step_link)) {
        for (const struct key_use *u = c->uses; u < c->uses + c->uses_n; u++) {
            const struct copy *k =
                last_waiter_up_to(locks_find(&b->engine->locks, u->key, u->hash), b);

            if (u->need != NEED_NOTHING && (k == NULL || k->batch != b)) {
                added += *expected_length_of(b->engine, u->hash);
            }
        }
    }
    return added == 0 || b->bytes + b->value_bytes + q->bytes + added <= batch_bytes_max(b->user);
}

bool batch_takes(const struct batch *b, const struct user *user, const struct sequence *q)
{
    const size_t most = batch_steps_max_if(user, b->spans_parts || q->spans_parts);

    return b->user == user && b->writes == q->writes && !b->is_closed &&
           b->steps_n + q->n <= most && b->copies_n + q->keys_n <= most &&
           b->bytes + q->bytes <= batch_bytes_max(user);
}

static struct batch *find_at(const struct lock *l, const struct user *user,
                             const struct sequence *q)
{
    const struct copy *k = l == NULL ? NULL : TAILQ_LAST(&l->waiters, copies);

    while (k != NULL && !batch_takes(k->batch, user, q)) {
        k = TAILQ_PREV(k, copies, lock_link);
    }
    return k == NULL ? NULL : k->batch;
}

static void hash_keys_of(struct call *c)
{
    for (struct key_use *u = c->uses; u < c->uses + c->uses_n; u++) {
        u->hash = hash_of(c->session->engine, u->key);
    }
}

static void hash_keys(const struct session *s, const struct sequence *q)
{
    struct call *c = TAILQ_FIRST(&s->ready);

    for (size_t i = 0; i < q->n; i++, c = TAILQ_NEXT(c, step_link)) {
        hash_keys_of(c);
    }
}

/* Returns a batch that waits for one of the keys and has room, or NULL. Sets the keys' hashes. */
static struct batch *find_batch(const struct session *s, const struct sequence *q)
{
    enum { FULL_BATCHES_MAX = 4 }; /* Each costs a pass over the keys. */
    const struct engine *e = s->engine;
    const struct call *c = TAILQ_FIRST(&s->ready);
    const struct batch *full = NULL;
    unsigned full_n = 0;

    hash_keys(s, q);
    if (c->company != COMPANY_ANY || TAILQ_EMPTY(&e->batches)) {
        return NULL;
    }
    for (size_t i = 0; i < q->n; i++, c = TAILQ_NEXT(c, step_link)) {
        for (const struct key_use *u = c->uses; u < c->uses + c->uses_n; u++) {
            struct batch *b = find_at(locks_find(&e->locks, u->key, u->hash), s->user, q);

            if (b == NULL || b == full) {
                continue;
            }
            if (batch_has_room_for_values(b, s, q)) {
                return b;
            }
            if (++full_n == FULL_BATCHES_MAX) {
                return NULL;
            }
            full = b;
        }
    }
    return NULL;
}

struct batch *batch_new(const struct session *s, const struct sequence *q)
{
    struct engine *e = s->engine;
    struct batch *b = memory_take(&e->memory, sizeof(*b));

    if (b == NULL) {
        return NULL;
    }
    *b = (struct batch){.engine = e,
                        .user = s->user,
                        .memory = {.allocator = &e->allocator, .limit = MEMORY_MAX},
                        .number = e->batches_made++,
                        .writes = q->writes,
                        .is_closed = TAILQ_FIRST(&s->ready)->company != COMPANY_ANY,
                        .made_us = e->now_us,
                        .since_ms = e->now_ms};
    b->effects.memory = b->failure.error.buffer.memory = &b->memory;
    b->user->references++;
    TAILQ_INIT(&b->steps);
    TAILQ_INSERT_TAIL(&e->batches, b, link);
    e->are_batches_due = true;
    return b;
}

void batch_init_copy(struct batch *b, struct copy *k, struct lock *l)
{
    k->batch = b;
    k->next = b->copies;
    k->lock = l;
    k->need = NEED_NOTHING;
    k->origin = COPY_NAMED;
    k->state = COPY_LOADED;
    k->is_near = k->is_rewritten = false;
    k->role = (struct copy_role){0};
    k->page = NULL;
    k->opened_in = 0;
    k->cell = (struct cell){.value.memory = &b->memory, .former.memory = &b->memory};
    b->copies = k;
    b->copies_n++;
}

/* NULL: the batch has failed, as it has if the lock is NULL. */
static struct copy *new_copy(struct batch *b, struct lock *l)
{
    struct copy *k =
        l == NULL || b->copies_n == AVO_TXN_KEYS_LIMIT ? NULL : memory_take(&b->memory, sizeof(*k));

    if (k == NULL) {
        batch_fail(b, b->copies_n == AVO_TXN_KEYS_LIMIT ? AVO_TOO_BIG : AVO_NO_MEMORY);
        if (l != NULL) {
            locks_give(&b->engine->locks, l);
        }
        return NULL;
    }
    batch_init_copy(b, k, l);
    return k;
}

/* NULL: the batch has failed. */
static struct copy *copy_for(struct batch *b, const struct key_use *u)
{
    struct lock *l = locks_take(&b->engine->locks, u->key, u->hash);
    struct copy *k = last_waiter_up_to(l, b), *before;

    if (k != NULL && k->batch == b) {
        return k;
    }
    if (u->need != NEED_NOTHING) {
        b->value_bytes += *expected_length_of(b->engine, u->hash);
    }
    before = k;
    k = new_copy(b, l);
    if (k != NULL && before == NULL) { /* The waiters are sorted by age. */
        TAILQ_INSERT_HEAD(&k->lock->waiters, k, lock_link);
    } else if (k != NULL) {
        TAILQ_INSERT_AFTER(&k->lock->waiters, before, k, lock_link);
    }
    return k;
}

enum batch_purpose batch_purpose_of(const struct call *c, const struct sequence *q)
{
    if (c->writes ? !c->is_direct : !c->has_one_key) {
        return PURPOSE_ATOMIC;
    }
    if (q->keys_n == 1 && c->is_direct && c->uses->need != NEED_NOTHING && step_prefers_commit(c)) {
        return PURPOSE_ATOMIC; /* STG-19 */
    }
    return c->is_direct && q->n == 1 && !c->session->leftover.has_left ? PURPOSE_SAVES_REQUESTS
                                                                       : PURPOSE_KEEPS_ORDER;
}

void batch_append_step(struct batch *b, struct call *c, enum batch_purpose purpose)
{
    b->purpose = purpose > b->purpose ? purpose : b->purpose;
    b->opens |= c->opens;
    c->batch = b;
    c->evaluation = 0;
    TAILQ_INSERT_TAIL(&b->steps, c, step_link);
    b->steps_n++;
}

/* Gives the step's keys their copies, which wait for the locks. */
static void add_keys(struct batch *b, struct call *c)
{
    for (struct key_use *u = c->uses; u < c->uses + c->uses_n && !batch_has_failed(b); u++) {
        struct copy *k = copy_for(b, u);

        if (k != NULL) {
            k->need |= u->need;
            k->origin = COPY_NAMED;
            u->cell = &k->cell;
        }
    }
}

static void add_step(struct batch *b, struct call *c, enum batch_purpose purpose)
{
    add_keys(b, c);
    batch_append_step(b, c, purpose);
}

void batch_add(struct session *s, const struct sequence *q)
{
    struct batch *b = find_batch(s, q);
    const bool may_merge = b == NULL && sequence_may_merge(s, q);

    if (may_merge && (b = sequence_find_merged(s, q)) != NULL) {
        b->is_merged = true;
    }
    if (b == NULL && (b = batch_new(s, q)) != NULL) {
        b->takes_other_keys = may_merge;
    }
    for (size_t i = 0; i < q->n; i++) {
        struct call *c = TAILQ_FIRST(&s->ready);

        pipeline_take(c, CALL_BATCHED);
        if (b == NULL) {
            call_fail(c, AVO_NO_MEMORY);
            pipeline_end(c, 0);
            call_finish(c);
        } else {
            add_step(b, c, batch_purpose_of(c, q));
        }
    }
    if (b != NULL) {
        b->bytes += q->bytes;
        b->spans_parts |= q->spans_parts; /* Otherwise their common key puts them in one part. */
    }
}

bool batch_add_behind(const struct call *before, const struct sequence *q)
{
    struct call *c = TAILQ_FIRST(&before->session->ready);
    struct batch *b = before->batch;

    if (b == NULL || find_batch(c->session, q) != b) {
        return false;
    }
    pipeline_take(c, CALL_BATCHED);
    add_step(b, c, batch_purpose_of(c, q) == PURPOSE_ATOMIC ? PURPOSE_ATOMIC : PURPOSE_KEEPS_ORDER);
    b->bytes += q->bytes;
    b->spans_parts |= q->spans_parts;
    return true;
}

/* ---- locking ---- */

static bool may_lock(const struct copy *k)
{
    const struct copy *other = TAILQ_FIRST(&k->lock->holders);

    while (other != NULL && copy_shares_key(other)) {
        other = TAILQ_NEXT(other, lock_link);
    }
    if (other != NULL && (other->batch->writes || k->batch->writes)) {
        return false;
    }
    for (other = TAILQ_FIRST(&k->lock->waiters); other != k; other = TAILQ_NEXT(other, lock_link)) {
        if (other->batch->writes || k->batch->writes) {
            return false;
        }
    }
    return true;
}

static bool has_steps_for_executor(const struct batch *b)
{
    struct call *c = b->engine->now_ms < b->engine->shared_until_ms ? TAILQ_FIRST(&b->steps) : NULL;

    while (c != NULL && !step_goes_to_executor(c)) {
        c = TAILQ_NEXT(c, step_link);
    }
    return c != NULL;
}

static bool is_pausing(struct batch *b, uint64_t earliest_us)
{
    struct engine *e = b->engine;
    const uint64_t resume_us = greater(
        earliest_us, e->contention == NULL || b->reader != NULL ? 0 : contention_resume_us(b));

    if (resume_us > e->now_us) {
        engine_resume_at(e, resume_us);
    }
    return resume_us > e->now_us;
}

static bool may_lock_all(const struct batch *b)
{
    for (const struct copy *k = b->copies; k != NULL && b->reader == NULL; k = k->next) {
        if (!may_lock(k) && !planted(b->engine->plants, GATEWAY_PLANT_NO_LOCKS)) {
            return false;
        }
    }
    return true;
}

static void lock_all(struct batch *b)
{
    for (struct copy *k = b->copies; k != NULL && b->reader == NULL; k = k->next) {
        TAILQ_REMOVE(&k->lock->waiters, k, lock_link);
        TAILQ_INSERT_HEAD(&k->lock->holders, k, lock_link);
    }
    TAILQ_REMOVE(&b->engine->batches, b, link);
    TAILQ_INSERT_TAIL(&b->engine->running, b, link);
}

static void start_if_free(struct batch *b)
{
    struct batch *parent = NULL;
    uint64_t earliest_us = 0;

    if (!may_lock_all(b) && (parent = chain_find_parent(b, &earliest_us)) == NULL) {
        return;
    }
    if (has_steps_for_executor(b)) {
        if (parent == NULL) { /* They must not overtake the commit of this gateway. */
            lock_all(b);
            attempt_dissolve(b);
        }
    } else if (!is_pausing(b, earliest_us)) {
        lock_all(b);
        if (parent != NULL) {
            chain_join(b, parent);
        } else if (b->writes) { /* Its steps may be reads that had hoped to become a link. */
            b->writes = batch_has_writing_step(b);
        }
        attempt_begin(b);
    }
}

void batches_start(struct engine *e)
{
    for (struct batch *b = TAILQ_FIRST(&e->batches), *next; b != NULL; b = next) {
        next = TAILQ_NEXT(b, link);
        b->takes_other_keys = false;
        if (LIST_EMPTY(&e->range_locks) || ranges_let_start(b)) {
            start_if_free(b);
        }
    }
}

struct copy *batch_find_copy(const struct batch *b, struct bytes key)
{
    const struct lock *l = locks_find(&b->engine->locks, key, hash_of(b->engine, key));
    struct copy *k = l == NULL ? NULL : TAILQ_FIRST(&l->holders);

    while (k != NULL && k->batch != b) {
        k = TAILQ_NEXT(k, lock_link);
    }
    return k;
}

/* To wait here could deadlock. If the other holder commits first, the store reports a conflict. */
struct copy *batch_add_copy(struct batch *b, struct bytes key, enum copy_origin origin,
                            unsigned need)
{
    struct copy *k = new_copy(b, locks_take(&b->engine->locks, key, hash_of(b->engine, key)));
    const struct copy *other = k == NULL ? NULL : TAILQ_FIRST(&k->lock->holders);

    if (k == NULL) {
        return NULL;
    }
    k->origin = origin;
    k->need = need;
    if (other != NULL && (other->batch->writes || b->writes) &&
        !chain_has_ancestor(b, other->batch)) {
        b->attempt.has_local_rival = other->batch->attempt.has_local_rival = true;
    }
    if (b->writes) {
        TAILQ_INSERT_HEAD(&k->lock->holders, k, lock_link);
    } else {
        TAILQ_INSERT_TAIL(&k->lock->holders, k, lock_link);
    }
    return k;
}

static void free_copy(struct copy *k)
{
    struct batch *b = k->batch;

    if (b->writes && k->origin == COPY_NAMED && k->need != NEED_NOTHING && k->cell.exists) {
        *expected_length_of(b->engine, k->lock->node.hash) =
            (uint16_t)lesser(buffer_length(&k->cell.value), UINT16_MAX);
    }
    TAILQ_REMOVE(&k->lock->holders, k, lock_link);
    b->engine->are_batches_due |= !TAILQ_EMPTY(&k->lock->waiters);
    locks_give(&b->engine->locks, k->lock);
    cell_fini(&k->cell);
    memory_give(&b->memory, k, sizeof(*k));
}

void batch_drop_temporary_copies(struct batch *b)
{
    for (struct copy **at = &b->copies, *k; (k = *at) != NULL;) {
        if (k->origin == COPY_SCRATCH || k->origin == COPY_READ_AHEAD) {
            *at = k->next;
            b->copies_n--;
            free_copy(k);
        } else {
            at = &k->next;
        }
    }
}

void batch_share_keys(struct batch *b)
{
    b->shares_keys = true;
    b->engine->are_batches_due |= !TAILQ_EMPTY(&b->engine->batches);
}

/* The batch that has gathered during its attempt, if all its steps can join. */
static struct batch *follower_of(const struct batch *b)
{
    const struct call *first = TAILQ_FIRST(&b->steps);
    const struct copy *k =
        first->uses_n == 0 || batch_has_failed(b) ? NULL : copy_of(first->uses->cell);
    struct batch *other;

    k = k == NULL ? NULL : TAILQ_PREV(k, copies, lock_link);
    other = k == NULL ? NULL : k->batch;

    return other != NULL && other->history.conflicts == 0 && !other->is_closed &&
                   !batch_has_failed(other) &&
                   batch_takes(b, other->user,
                               &(struct sequence){other->steps_n, other->copies_n, other->bytes,
                                                  other->writes, other->spans_parts})
               ? other
               : NULL;
}

/* Turns at a contended key are scarce, so each one carries all steps that wait. */
static void absorb(struct batch *b, struct batch *other)
{
    struct call *c;

    while ((c = TAILQ_FIRST(&other->steps)) != NULL) {
        TAILQ_REMOVE(&other->steps, c, step_link);
        add_step(b, c, other->purpose);
    }
    b->bytes += other->bytes;
    b->spans_parts |= other->spans_parts;
    lock_all(other);
    attempt_dissolve(other);
}

static void queue_for_locks(struct batch *b)
{
    if (b->reader != NULL) {
        reader_free(b);
        for (struct call *c = TAILQ_FIRST(&b->steps); c != NULL; c = TAILQ_NEXT(c, step_link)) {
            hash_keys_of(c);
            add_keys(b, c);
        }
        return;
    }
    for (struct copy *k = b->copies; k != NULL; k = k->next) {
        TAILQ_REMOVE(&k->lock->holders, k, lock_link);
        TAILQ_INSERT_TAIL(&k->lock->waiters, k, lock_link);
    }
}

void batch_requeue(struct batch *b)
{
    struct engine *e = b->engine;
    struct batch *other;

    batch_enter(b, BATCH_WAITING);
    b->number = e->batches_made++;
    queue_for_locks(b);
    b->is_closed |= b->history.is_long || b->ranges != NULL;
    ranges_lock(b);
    TAILQ_REMOVE(&e->running, b, link);
    TAILQ_INSERT_TAIL(&e->batches, b, link);
    if ((other = follower_of(b)) != NULL) {
        absorb(b, other);
    }
    e->are_batches_due = true;
}

/* A queue that moves uses up nobody's time. After a conflict, a batch gets new time only behind
 * one that `was_slow`. */
static void note_queue_moved(struct batch *waiter, bool was_slow)
{
    if (waiter->history.conflicts == 0) {
        waiter->since_ms = waiter->engine->now_ms;
    } else if (was_slow) {
        batch_note_progress(waiter);
    }
}

/* Behind a silent store the time of the waiting batches has run. */
void batch_unlock(struct batch *b, bool has_store_answered)
{
    struct engine *e = b->engine;

    if (b->reader != NULL) {
        reader_free(b);
    }
    for (struct copy *k = b->copies, *next; k != NULL; k = next) {
        next = k->next;
        for (const struct copy *waiter = TAILQ_FIRST(&k->lock->waiters);
             waiter != NULL && has_store_answered; waiter = TAILQ_NEXT(waiter, lock_link)) {
            note_queue_moved(waiter->batch, b->history.is_long);
        }
        free_copy(k);
    }
    b->copies = NULL;
    TAILQ_REMOVE(&e->running, b, link);
    if (!LIST_EMPTY(&e->range_locks)) { /* Any batch may have waited for this one. */
        for (struct batch *waiter = TAILQ_FIRST(&e->batches);
             waiter != NULL && has_store_answered && (b->ranges != NULL || b->history.is_long);
             waiter = TAILQ_NEXT(waiter, link)) {
            note_queue_moved(waiter, true);
        }
        e->are_batches_due = true;
    }
    if (b->ranges != NULL) {
        ranges_free(b);
    }
}

void batch_free(struct batch *b)
{
    CHECK(b->memory.used == 0);
    b->user->references--;
    memory_give(&b->engine->memory, b, sizeof(*b));
}
