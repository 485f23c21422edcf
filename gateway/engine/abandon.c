// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/abandon.h"

#include "common/arithmetic.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/group.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/internal.h"

/* ---- connections ---- */

enum {
    /* A client that does not want to wait closes its connection within this time. */
    PROMPT_MS = 20,
    /* A busy machine can delay such a close, so the commands get this time in any case. */
    TIMEOUT_MS = 75,
    STALL_MS = 1000,
    CHECK_MS = 5,
};

uint64_t abandon_wait_ms(const struct session *s)
{
    const struct call *first = STAILQ_FIRST(&s->calls);

    /* A client that has replies left to read is not waiting for the gateway. */
    if (first == NULL || s->backlog.length > 0 || session_awaits_reader(s)) {
        return 0;
    }
    return s->engine->now_ms - greater(first->began_us / 1000, s->replied_ms);
}

/* The requests of a step without a batch are withdrawn because its session is abandoned. */
static void withdraw_step(struct call *c)
{
    if (c->state == CALL_BATCHED) {
        attempt_withdraw(c->batch);
    } else if (c->state == CALL_FORWARDED) {
        forwarder_of(c)->withdraw(c);
    }
}

static void session_abandon(struct session *s)
{
    struct call *c;

    CHECK(s->has_input_ended && !s->is_abandoned);
    abandon_forget(s);
    if (planted(s->engine->plants, GATEWAY_PLANT_RUNS_ABANDONED)) {
        return;
    }
    s->is_abandoned = true;
    s->doomed_up_to = s->received; /* This stops the commands without keys, such as PUBLISH. */
    if (s->user != NULL) {
        s->user->has_withdrawn_asks = true;
    }
    STAILQ_FOREACH (c, &s->calls, link) {
        if (c->writes && !call_is_answered(c) && c->state != CALL_PARKED) {
            s->engine->counters.commands_abandoned++;
            withdraw_step(c);
            if (s->engine->group != NULL) {
                group_note_withdrawn(c);
            }
        }
    }
    session_wake(s);
}

static void abandon_if_late(struct session *s, uint32_t wait_max_ms)
{
    s->wait_max_ms = wait_max_ms;
    s->is_in_closed_list = true;
    LIST_INSERT_HEAD(&s->engine->closed, s, closed_link);
}

void session_note_close(struct session *s, struct close_time close)
{
    const struct call *first = STAILQ_FIRST(&s->calls);

    s->has_input_ended = true;
    if (s->is_abandoned || s->is_in_closed_list || session_is_quiet(s)) {
        return;
    }
    if (close.after_silence_ms >= TIMEOUT_MS ||
        planted(s->engine->plants, GATEWAY_PLANT_ABANDONS_PROMPT_CLOSE)) {
        session_abandon(s);
    } else if (close.after_silence_ms >= PROMPT_MS) {
        abandon_if_late(s, TIMEOUT_MS);
    } else if (first != NULL && close.at_ms >= first->arrived_us / 1000 + PROMPT_MS) {
        abandon_if_late(s, STALL_MS); /* It was still sending, and may be a bulk load. */
    }
}

void abandon_forget(struct session *s)
{
    if (s->is_in_closed_list) {
        s->is_in_closed_list = false;
        LIST_REMOVE(s, closed_link);
    }
}

void abandon_check_closed(struct engine *e)
{
    for (struct session *s = LIST_FIRST(&e->closed), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, closed_link);
        if (abandon_wait_ms(s) >= s->wait_max_ms) {
            session_abandon(s);
        } else if (session_is_quiet(s)) {
            abandon_forget(s);
        }
    }
    if (!LIST_EMPTY(&e->closed)) {
        engine_wake_at(e, e->now_ms + CHECK_MS);
    }
}

bool abandon_reads_on(const struct session *s)
{
    enum { READ_AHEAD_MAX = 64 << 20 };
    const struct engine *e = s->engine;

    /* The end of the connection may be all that follows a large request. */
    if (buffer_length(&s->input) + s->read_ahead.length == 0 && !memory_is_short(e)) {
        return true;
    }
    return abandon_wait_ms(s) >= STALL_MS && s->read_ahead.length < READ_AHEAD_MAX &&
           engine_free_memory(e) > e->memory_max / 4 * 3;
}

/* A client that has closed only its sending side still reads this. */
void abandon_refuse(struct call *c)
{
    struct session *s = c->session;

    s->doomed_up_to = s->received;
    reply_error(&c->reply, "UNAVAILABLE The connection was closed while this command waited for "
                           "the replicas; nothing was done");
}

/* ---- batches ---- */

void attempt_withdraw(struct batch *b)
{
    const bool is_evaluating = b->evaluation != NULL;
    const bool has_evaluated = b->state == BATCH_WRITING || b->state == BATCH_COMMITTING;

    if (b->attempt.is_withdrawn || (!is_evaluating && !has_evaluated) ||
        batch_has_plant(b, GATEWAY_PLANT_PURSUES_BATCHES)) {
        return;
    }
    b->attempt.is_withdrawn = b->user->has_withdrawn_asks = true;
    b->engine->are_batches_due = true;
    /* Single writes pass batches that only save requests. They must not pass this one. */
    if (b->purpose == PURPOSE_SAVES_REQUESTS) {
        b->purpose = PURPOSE_KEEPS_ORDER;
    }
    if (is_evaluating) {
        batch_interrupt(b);
    }
}

/* ---- requests ---- */

bool ask_is_withdrawn(const struct ask *a)
{
    const bool is_write = a->kind == ASK_COMMIT || a->kind == ASK_MULTI_PUT ||

                          (a->kind == ASK_REQUEST && a->txn == NULL && a->request.op != AVO_GET);

    if (!is_write) {
        return false;
    }
    if (a->call != NULL) {
        return a->call->session->is_abandoned;
    }
    return a->batch != NULL && a->batch->attempt.is_withdrawn;
}

/* A commit has no key of its own. Its batch holds the locks. */
static size_t count_keys(const struct ask *a)
{
    if (a->kind == ASK_MULTI_PUT) {
        return ((const struct multi_put *)a)->n;
    }
    return a->kind == ASK_COMMIT ? 0 : 1;
}

static struct bytes key_at(const struct ask *a, size_t i)
{
    if (a->kind == ASK_MULTI_PUT) {
        const struct avo_item *item = &((const struct multi_put *)a)->items[i];

        return (struct bytes){item->key, item->key_len};
    }
    return (struct bytes){a->request.key, a->request.key_len};
}

/* Without memory the remaining keys stay unlocked, and only the order of writes is less certain. */
void abandon_lock_keys(struct engine *e, struct ask *a)
{
    while (a->locked_n < count_keys(a) && !planted(e->plants, GATEWAY_PLANT_WITHDRAWAL_UNLOCKED)) {
        const struct bytes key = key_at(a, a->locked_n);
        struct lock *l = locks_take(&e->locks, key, siphash(e->secret, key));

        if (l == NULL) {
            return;
        }
        l->withdrawn_n++;
        a->locked_n++;
    }
}

void abandon_unlock_keys(struct engine *e, struct ask *a)
{
    while (a->locked_n > 0) {
        const struct bytes key = key_at(a, --a->locked_n);
        struct lock *l = locks_find(&e->locks, key, siphash(e->secret, key));

        CHECK(l != NULL && l->withdrawn_n > 0);
        l->withdrawn_n--;
        e->are_batches_due |= !TAILQ_EMPTY(&l->waiters);
        locks_give(&e->locks, l);
    }
}

bool ask_meets_withdrawn(const struct engine *e, const struct ask *a)
{
    const struct call *c = a->call;
    const struct lock *l;

    if (c == NULL || c->state != CALL_DIRECT || !c->writes || c->company != COMPANY_ANY) {
        return false;
    }
    l = locks_find(&e->locks, c->uses->key, siphash(e->secret, c->uses->key));
    return l != NULL && l->withdrawn_n > 0;
}
