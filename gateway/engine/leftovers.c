// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/leftovers.h"

#include "common/arithmetic.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/claims.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/internal.h"
#include "gateway/engine/overwrites.h"

enum {
    /* A write that completes within this time is not worth withdrawing. The time doubles with each
     * withdrawal, so that a write which is always slow gets through in the end. */
    PATIENCE_MS = 50,
    PATIENCE_TRIPS = 4,
    DOUBLINGS_MAX = 10,
    CHECK_MS = 100,
    STALL_MS = 1000,
};

/* ---- connections ---- */

uint64_t session_wait_ms(const struct session *s)
{
    const struct call *first = STAILQ_FIRST(&s->calls);

    /* A client that has replies left to read is not waiting for the gateway. */
    if (first == nullptr || s->backlog.length > 0 || session_awaits_reader(s)) {
        return 0;
    }
    return s->engine->now_ms - greater(first->began_us / 1000, s->replied_ms);
}

bool session_reads_on(const struct session *s)
{
    enum { READ_AHEAD_MAX = 64 << 20 };
    const struct engine *e = s->engine;

    /* The end of the connection may be all that follows a large request. */
    if (buffer_length(&s->input) + s->read_ahead.length == 0 && !memory_is_short(e)) {
        return true;
    }
    return session_wait_ms(s) >= STALL_MS && s->read_ahead.length < READ_AHEAD_MAX &&
           engine_free_memory(e) > e->memory_max / 4 * 3;
}

static void withdraw_at(struct session *s, uint64_t ms)
{
    struct engine *e = s->engine;

    s->leftover.withdraw_ms = ms;
    if (s->leftover.is_listed) {
        e->leftovers.due_ms = lesser(e->leftovers.due_ms, ms);
    }
}

static uint64_t patience_ms(const struct session *s)
{
    const uint64_t trip_us = s->user == nullptr ? 0 : s->user->round_trip_us;

    return (PATIENCE_MS + PATIENCE_TRIPS * trip_us / 1000) << s->leftover.withdrawals_n;
}

void session_note_leaving(struct session *s, uint64_t heard_us)
{
    struct leftover *l = &s->leftover;

    if (l->has_left || planted(s->engine->plants, GATEWAY_PLANT_IGNORES_LEAVING)) {
        return;
    }
    l->has_left = true;
    l->since_us = greater(l->since_us, overwrites_date_us(s, heard_us));
    withdraw_at(s, heard_us / 1000 + patience_ms(s));
    claims_update(s);
    session_wake(s);
}

void session_dismiss(struct session *s)
{
    session_stop(s);
    s->leftover.has_left = s->leftover.is_dismissed = true;
    withdraw_at(s, s->engine->now_ms);
    claims_update(s);
    session_wake(s);
}

void leftover_note_verdict(struct session *s)
{
    if (s->leftover.is_late) {
        withdraw_at(s, s->engine->now_ms + patience_ms(s));
    }
}

/* A client that has closed only its sending side still reads this. */
void leftover_refuse(struct call *c)
{
    struct session *s = c->session;

    s->doomed_up_to = s->received;
    reply_error(&c->reply, "UNAVAILABLE The connection was closed while this command waited for "
                           "the replicas; nothing was done");
}

bool leftover_may_run(struct call *c)
{
    if (c->session->leftover.is_dismissed) {
        leftover_refuse(c);
    } else if (c->is_superseded) {
        reply_error(&c->reply, "UNAVAILABLE The connection was closed, and this command would have "
                               "undone a later write; nothing was done");
    }
    return !c->session->leftover.is_dismissed && !c->is_superseded;
}

bool leftover_may_hold(const struct call *c)
{
    for (size_t i = 0; i < c->uses_n; i++) {
        if (!session_may(c->session, ACCESS_READ, key_name(c->uses[i].key))) {
            return false;
        }
    }
    return c->writes && !planted(c->session->engine->plants, GATEWAY_PLANT_VERDICT_UNGUARDED);
}

/* ---- withdrawing ---- */

/* An attempt that began when the session was already late sends nothing before its verdict. A flush
 * that has begun to delete keeps later writes away by itself. */
static void withdraw_step(struct call *c, bool was_late)
{
    const struct batch *b = c->batch;

    if (c->state == CALL_DIRECT) {
        c->is_withdrawn = c->session->user->has_withdrawn_asks = true;
    } else if (c->state == CALL_FORWARDED) {
        forwarder_of(c)->withdraw(c);
    } else if (c->state == CALL_BATCHED &&
               (c->session->leftover.is_dismissed ||
                (!b->has_effects && (!was_late || b->attempt.is_judged)))) {
        attempt_withdraw(c->batch);
    }
}

static void withdraw_writes(struct session *s)
{
    struct leftover *l = &s->leftover;
    struct call *c;

    STAILQ_FOREACH (c, &s->calls, link) {
        if (c->writes && !call_is_answered(c) && c->state != CALL_PARKED) {
            s->engine->counters.commands_abandoned += !l->is_late;
            withdraw_step(c, l->is_late);
        }
    }
    if (l->is_late && l->withdrawals_n < DOUBLINGS_MAX) {
        l->withdrawals_n++;
    }
    l->is_late = true;
    l->withdraw_ms = UINT64_MAX;
}

void leftovers_check(struct engine *e)
{
    uint64_t due_ms = e->now_ms + CHECK_MS;

    for (struct session *s = TAILQ_FIRST(&e->leftovers.sessions), *next; s != nullptr; s = next) {
        next = TAILQ_NEXT(s, leftover.link);
        if (s->leftover.withdraw_ms <= e->now_ms) {
            withdraw_writes(s);
        }
        due_ms = lesser(due_ms, s->leftover.withdraw_ms);
        claims_review(s);
    }
    e->leftovers.due_ms = TAILQ_EMPTY(&e->leftovers.sessions) ? UINT64_MAX : due_ms;
}

void attempt_withdraw(struct batch *b)
{
    const bool is_evaluating = b->evaluation != nullptr;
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

bool ask_is_withdrawn(const struct ask *a)
{
    const bool is_write = a->kind == ASK_COMMIT || a->kind == ASK_MULTI_PUT ||
                          (a->kind == ASK_REQUEST && a->txn == nullptr && a->request.op != AVO_GET);

    if (!is_write) {
        return false;
    }
    if (a->call != nullptr) {
        return a->call->is_withdrawn;
    }
    return a->batch != nullptr && a->batch->attempt.is_withdrawn;
}
