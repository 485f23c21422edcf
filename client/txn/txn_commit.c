// SPDX-License-Identifier: Apache-2.0
/* The commit of a transaction; its states are drawn in txn_internal.h. */
#include "client/txn/txn_internal.h"
#include "common/check.h"
#include "common/reached.h"

static const uint64_t MS = UINT64_C(1000000);

/* TXN-8: keys that come and go all the time are a conflict in the end. */
enum { VALIDATIONS_MAX = 8, LARGE_VALIDATIONS_MAX = 3 };

/* TXN-28: one commit in so many is settled at once, or others would never find a busy key free. */
enum { CHAIN_LENGTH = 8 };

/* TXN-13: an intent stands for about so many round trips. */
enum { COMMIT_TRIPS = 8 };

static void tell_end(struct txn *t)
{
    if (t->owes_end) {
        t->owes_end = false;
        t->end.m.status = t->failure;
        t->end.m.lacks = t->lacks;
        txn_tell(t->txns, &t->end);
    }
}

/* ---- settling (TXN-6) ---- */

static enum err submit_settle(struct txns *x, struct job *j)
{
    const struct txn *t = j->txn;
    struct core_request q = {.key = ((struct txn_key *)j)->write.key, .timeout_ms = t->timeout_ms};
    struct txn_step step = {.kind = TXN_SETTLE};

    txn_name_intent(t, &step);
    step.proof = t->is_committed ? t->commit_proof : t->abort_proof;
    if (t->is_committed && !t->is_large && ((struct txn_key *)j)->is_written) {
        j->inner.commit_proof = t->commit_proof;
        /* An application may stop calling the library, so only a gateway holds a SETTLE back. */
        j->inner.may_wait = t->rank.is_of_proxy && t->notice.ticket / 2 % CHAIN_LENGTH != 0;
    }
    if ((t->owes_end && !t->is_committed) || txn_follows_progress(t)) {
        q.timeout_ms = core_ms_until(t->deadline_at_ns, x->now_ns);
    }
    return txn_job_submit_step(x, j, &q, &step);
}

static void was_settled(struct txns *x, struct job *j, const struct core_completion *done)
{
    (void)x;
    j->txn->abandons_record |= done->status != OK && j->txn->is_committed; /* TXN-11 */
}

void txn_settle_if_due(struct txn *t, struct txn_key *k)
{
    static const struct job_kind settle = {submit_settle, was_settled};

    if (t->state == TXN_SETTLING && k->has_intent && k->job.kind == NULL && !k->is_placing) {
        k->has_intent = false;
        txn_job_start_write(t, k, &settle);
    }
}

static void end_attempt(struct txn *t)
{
    t->state = TXN_SETTLING;
    t->rank.is_given_up = true;
    t->validates_early = false;
    if ((t->is_committed || t->failure != OK) && txn_follows_progress(t)) {
        txn_extend_deadline(t);
    }
    for (struct txn_key *k = t->keys; k != NULL; k = k->next) {
        txn_settle_if_due(t, k);
    }
}

static void serve_all_gets(struct txn *t)
{
    for (struct txn_key *k = t->keys; k != NULL && t->gets_n != 0; k = k->next) {
        txn_serve_gets(t, k);
    }
}

void txn_fail(struct txn *t, enum err why, uint8_t lacks)
{
    bool has_changed = why == ERR_MISMATCH || why == ERR_NOT_FOUND || why == ERR_INTENT;

    if (t->state < TXN_SETTLING) {
        t->failure = has_changed ? ERR_CONFLICT : why;
        t->failure = t->is_in_doubt ? ERR_INDETERMINATE : t->failure;
        t->lacks = lacks;
        txn_chain_leave(t, t->failure);
        end_attempt(t);
        serve_all_gets(t);
        if (!t->is_large || t->failure == ERR_UNAVAILABLE) { /* TXN-21 */
            tell_end(t);
        }
    }
}

void txn_succeed(struct txn *t)
{
    t->is_committed = true;
    txn_chain_leave(t, OK);
    txn_fence_lift(t);
    end_attempt(t);
    if ((t->keys_n <= TXN_SETTLE_LATER_MAX || t->rank.is_of_proxy) && !t->is_large) {
        tell_end(t);
    }
}

/* ---- the record (TXN-11) ---- */

static void take_number(struct txn *t)
{
    struct record *r = t->record;

    r->number++;
    t->notice = (struct txn_notice){.record = r->name,
                                    .number = r->number,
                                    .ticket = txn_word(r->secret, r->number, TXN_TICKET),
                                    .birth = t->rank.birth};
    t->rank.ticket = t->notice.ticket;
    t->heartbeat_at_ns = t->txns->now_ns;
    t->abort_proof = txn_word(r->secret, r->number, TXN_ABORTED);
    t->commit_proof = txn_word(r->secret, r->number, TXN_COMMITTED);
}

static void leave_record(struct txn *t)
{
    if (t->abandons_record) {
        txn_record_abandon(t->txns, t->record);
    } else if (t->record != NULL) {
        txn_record_give(t->txns, t->record);
    }
    t->record = NULL;
    t->abandons_record = false;
    t->rank.ticket = 0;
}

static enum err submit_open(struct txns *x, struct job *j)
{
    struct txn *t = j->txn;

    t->record = txn_record_new(x);
    return t->record == NULL ? ERR_FULL
                             : txn_record_submit(x, j, t->record, TXN_OPEN, txn_time_left(t));
}

static void was_opened(struct txns *x, struct job *j, const struct core_completion *done)
{
    struct txn *t = j->txn;

    (void)x;
    if (done->status == OK) {
        take_number(t);
    } else {
        t->abandons_record = true;
        t->holds = false;
        leave_record(t);
        if (done->status == ERR_UNAVAILABLE ||
            (t->state == TXN_OPENING && done->status != ERR_INDETERMINATE)) {
            txn_fail(t, done->status, done->lacks);
        }
    }
    serve_all_gets(t);
}

bool txn_need_record(struct txn *t)
{
    static const struct job_kind open = {submit_open, was_opened};
    struct txns *x = t->txns;

    if (t->rank.ticket != 0 || t->job.kind != NULL) {
        return t->rank.ticket != 0;
    }
    if (x->idle == NULL || t->lost_record) {
        txn_job_start(x, t, &t->job, &open);
        return false;
    }
    t->record = x->idle;
    x->idle = t->record->next;
    take_number(t);
    return true;
}

/* ---- placing (TXN-2) ---- */

void txn_name_intent(const struct txn *t, struct txn_step *step)
{
    /* TXN-13. Each key adds a little, for the time that it takes to place. */
    const uint64_t ns = 2 * (t->txns->now_ns - t->rank.began_ns) +
                        COMMIT_TRIPS * core_round_trip_ns(t->txns->config.core);
    const uint64_t ms = TXN_PATIENCE_MS_MIN + ns / MS + t->keys_n / 8;

    step->notice = t->notice;
    step->notice.patience_ms = (uint16_t)(t->is_large                  ? TXN_PATIENCE_MS_LARGE
                                          : ms < TXN_PATIENCE_MS_LARGE ? ms
                                                                       : TXN_PATIENCE_MS_MAX);
    step->proof = t->abort_proof;
    step->commit_proof = t->commit_proof;
}

void txn_note_intent(struct txn *t, struct txn_key *k, enum err status)
{
    k->has_intent |= status == OK || status == ERR_INDETERMINATE;
    if (status == ERR_INDETERMINATE && t->record != NULL && !core_steps_end(t->txns->config.core)) {
        t->record->awaits_intent = true;
    }
    txn_settle_if_due(t, k);
}

static enum err place_key(struct txns *x, struct job *j, const struct txn_key *k)
{
    struct core_request q = {.key = k->write.key, .timeout_ms = txn_time_left(j->txn)};
    struct txn_step step = {
        .kind = TXN_PLACE,
        .flags =
            (uint8_t)((k->is_read ? TXN_IF_VERSION : 0) | (k->write.is_delete ? TXN_DELETES : 0) |
                      (k->write.keeps_ttl ? TXN_KEEPS_TTL : 0) | k->write.kind << TXN_KIND_SHIFT),
        .version = txn_version_of(k),
        .ttl_ms = k->write.ttl_ms,
        .value = k->write.value,
    };

    if (j->txn->only_removes) {
        step.flags |= TXN_REMOVES;
    }
    if (txn_has_plant(j->txn, CORE_PLANT_TXN_PLACES_ANYWHERE)) {
        step.flags &= (uint8_t)~TXN_IF_VERSION;
    }
    q.terms.sent_date_ms = k->write.sent_date_ms;
    txn_name_intent(j->txn, &step);
    return txn_job_submit_step(x, j, &q, &step);
}

static void note_placed(struct job *j, struct txn_key *k, const struct core_completion *done)
{
    txn_note_intent(j->txn, k, done->status);
    if (done->status == OK) {
        k->seen = done->tag;
        k->is_absent = tag_is_zero(done->tag);
    } else if (done->status != ERR_INDETERMINATE) {
        txn_fail(j->txn, done->status, done->lacks);
    } else if (j->txn->state != TXN_SETTLING) {
        end_attempt(j->txn);
    }
}

static enum err submit_place(struct txns *x, struct job *j)
{
    return place_key(x, j, (struct txn_key *)j);
}

static void was_placed(struct txns *x, struct job *j, const struct core_completion *done)
{
    (void)x;
    note_placed(j, (struct txn_key *)j, done);
}

static void place_all(struct txn *t)
{
    static const struct job_kind place = {submit_place, was_placed};

    t->state = TXN_PLACING;
    for (struct txn_key *k = t->keys; k != NULL; k = k->next) {
        if (k->is_written) {
            txn_job_start_write(t, k, &place);
        }
    }
    txn_confirm_near_reads(t);
}

/* ---- placing beside HOLD and validation (TXN-24) ---- */

static enum err submit_early_place(struct txns *x, struct job *j)
{
    return place_key(x, j, ((struct side_job *)j)->key);
}

static void was_placed_early(struct txns *x, struct job *j, const struct core_completion *done)
{
    struct txn_key *k = ((struct side_job *)j)->key;

    (void)x;
    j->txn->side_jobs_n--;
    k->is_placing = false;
    note_placed(j, k, done);
}

static bool is_held(const struct txn *t, const struct txn_key *k)
{
    return ((k->has_intent || k->job.kind != NULL) && !k->is_unholdable) ||
           (k->is_read && txn_has_plant(t, CORE_PLANT_TXN_VALIDATES_UNHELD));
}

/* Absence has no version that would show a write between HOLD and PLACE. So the PLACE of an absent
 * key waits for its HOLD, and the validation for that PLACE. */
static void place_early(struct txn *t)
{
    static const struct job_kind place = {submit_early_place, was_placed_early};
    struct side_job *jobs;
    bool are_held = true;

    for (const struct txn_key *k = t->keys; k != NULL; k = k->next) {
        if (k->is_written && k->is_absent && k->job.kind != NULL) {
            return;
        }
        are_held &= !k->is_written || (is_held(t, k) && !k->is_absent);
    }
    jobs = txn_need_record(t) ? txn_alloc(t, t->writes_n * sizeof(*jobs)) : NULL;
    if (jobs == NULL) {
        return;
    }
    t->state = TXN_PLACING;
    t->validates_early = are_held;
    for (struct txn_key *k = t->keys; k != NULL; k = k->next) {
        if (k->is_written) {
            k->is_placing = true;
            txn_side_job_start(t, jobs++, k, &place);
        }
    }
}

/* ---- deciding (TXN-4) ---- */

static enum err submit_decide(struct txns *x, struct job *j)
{
    struct txn *t = j->txn;
    uint32_t left_ms = txn_time_left(t);
    /* CLI-10: an answer that could hardly come in time would turn certainty into doubt. */
    enum err err =
        txn_record_submit(x, j, t->record, TXN_DECIDE, left_ms < t->timeout_ms / 16 ? 0 : left_ms);

    if (err != OK) {
        txn_fail(t, err, 0);
    }
    return err;
}

/* Takes the record's answer to DECIDE, or to the transaction's own ABORT. */
static void take_decision(struct txns *x, struct job *j, const struct core_completion *done)
{
    struct txn *t = j->txn;
    uint64_t proof = get_u64(&(struct reader){.rest = done->value});

    if (t->state != TXN_DECIDING) {
        return;
    }
    if (proof == t->commit_proof) {
        REACHED("commit with intents");
        REACHED_IF(t->is_large, "large transaction");
        txn_succeed(t);
        if (txn_has_plant(t, CORE_PLANT_TXN_RECORD_EARLY)) {
            leave_record(t);
        }
    } else if (proof == t->abort_proof) {
        /* TXN-21: without heartbeats, any reader would abort its next life for being slow too. */
        t->is_large |= x->now_ns - t->heartbeat_at_ns > TXN_PATIENCE_MS_MAX * MS;
        txn_fail(t, ERR_CONFLICT, 0);
    } else if (done->status == ERR_NOT_FOUND) {
        t->abandons_record = t->lost_record = true; /* TXN-12 */
        t->is_in_doubt = j->inner.was_repeated || t->is_withdrawn;
        (t->is_in_doubt ? txn_validate : end_attempt)(t);
    } else {
        for (struct txn_key *k = t->keys; k != NULL; k = k->next) {
            k->has_intent = false; /* Whoever meets it will ask the record. */
        }
        t->abandons_record = true;
        txn_fail(t, txn_has_plant(t, CORE_PLANT_TXN_DOUBT_FAILS) ? ERR_CONFLICT : ERR_INDETERMINATE,
                 0);
    }
}

/* CLI-51: a DECIDE that was withdrawn may still arrive, unless an ABORT comes first. */
static void was_decided(struct txns *x, struct job *j, const struct core_completion *done)
{
    static const struct job_kind abort = {txn_submit_abort, take_decision};
    struct txn *t = j->txn;

    if (t->is_withdrawn && t->state == TXN_DECIDING && done->status != OK) {
        txn_job_start(x, t, &t->job, &abort);
    } else {
        take_decision(x, j, done);
    }
}

static void conclude_validation(struct txn *t)
{
    static const struct job_kind decide = {submit_decide, was_decided};

    if (t->is_in_doubt) { /* TXN-4: a commit is settled before its record goes. */
        t->is_in_doubt = false;
        end_attempt(t);
    } else if (!txn_ranges_hold(t)) {
        txn_fail(t, ERR_CONFLICT, 0);
    } else if (t->is_unproven && !txn_has_plant(t, CORE_PLANT_TXN_ABSENCE)) {
        if (++t->validations_n == (t->is_large ? LARGE_VALIDATIONS_MAX : VALIDATIONS_MAX)) {
            t->lacks_proofs = true;
            txn_fail(t, ERR_CONFLICT, 0);
        } else {
            txn_validate(t);
        }
    } else if (t->writes_n == 0) {
        REACHED("validated read");
        txn_succeed(t);
    } else {
        /* CLI-44: the outcome is unknown if DECIDE is not answered in time. */
        if (t->rank.is_of_proxy && txn_time_left(t) < t->timeout_ms / 2) {
            txn_extend_deadline(t);
        }
        t->state = TXN_DECIDING;
        txn_job_start(t->txns, t, &t->job, &decide);
    }
}

/* ---- from state to state ---- */

/* Whether it has at most one key, and no read that its commit has to confirm apart. */
static bool is_alone(const struct txn *t)
{
    const struct txn_key *k = t->keys;
    const bool has_near_reads =
        k != NULL && ((k->has_near_ttl && !k->write.keeps_ttl) || (k->is_near && t->writes_n == 0));

    return t->keys_n <= 1 && t->ranges == NULL && !has_near_reads;
}

/* Whether one read-modify-write can commit it. */
static bool is_one_write(const struct txn *t)
{
    return is_alone(t) && t->keys != NULL && t->writes_n != 0 && !t->keys->has_intent &&
           t->keys->job.kind == NULL;
}

static bool should_stage(struct txn *t)
{
    const bool is_in_chain = t->parent != NULL || t->may_get_child;

    return (!is_one_write(t) || is_in_chain || t->rank.is_of_proxy ||
            core_stages_single_keys(t->txns->config.core)) &&
           txn_may_stage(t);
}

void txn_commit_unstaged(struct txn *t)
{
    if (is_one_write(t)) {
        txn_write_alone(t);
    } else if (t->writes_n == 0) {
        place_all(t);
    } else {
        txn_count_fallback(t);
        t->state = TXN_OPENING;
    }
}

static void after_settling(struct txn *t)
{
    leave_record(t);
    if (t->is_withdrawn && !t->is_committed && t->failure == OK) {
        t->failure = ERR_UNAVAILABLE;
    }
    if (t->is_committed || t->failure != OK) {
        t->state = TXN_OVER;
        tell_end(t);
        return;
    }
    t->state = TXN_OPENING;
    t->attempts_n++;
    t->rank.is_given_up = false;
    for (struct txn_key *k = t->keys; k != NULL; k = k->next) {
        if (k->is_absent) {
            k->seen =
                (struct tag){.ts = UINT64_MAX}; /* An intent is no proof of absence any more. */
        }
    }
}

void txn_advance(struct txn *t)
{
    while (t->jobs_n == (t->state == TXN_PLACING && t->validates_early ? t->side_jobs_n : 0)) {
        switch (t->state) {
        case TXN_STAGING:
            txn_stage(t);
            return;
        case TXN_OPENING:
            if (txn_need_record(t)) {
                place_all(t);
            }
            break;
        case TXN_PLACING: /* TXN-10: the quorum read that confirms a single key is enough. */
            (t->keys_n == 1 && t->writes_n == 0 && t->ranges == NULL ? txn_succeed
                                                                     : txn_validate)(t);
            break;
        case TXN_VALIDATING:
            conclude_validation(t);
            break;
        case TXN_SETTLING:
            after_settling(t);
            break;
        case TXN_RUNNING:
        case TXN_DECIDING:
        case TXN_OVER:
            if (t->is_freed) {
                txn_destroy(t);
            }
            return;
        }
    }
}

static void promise_end(struct txn *t, uint64_t user)
{
    t->end = (struct event){.txn = t, .m = {.kind = TXN_ENDED, .user = user}};
    t->owes_end = true;
    t->events_n++;
    t->txns->promised_n++;
}

enum err txn_commit(struct txn *t, uint64_t now_ns, uint64_t user)
{
    if (t->state != TXN_RUNNING || t->gets_n != 0) {
        txn_spoil(t, ERR_USAGE);
        return t->failure != OK ? t->failure : ERR_USAGE;
    }
    t->deadline_at_ns = txn_deadline_from(t, now_ns);
    promise_end(t, user);
    t->is_link =
        t->parent != NULL; /* Otherwise all that it has read from ancestors is committed. */
    if (is_alone(t) && (t->keys == NULL || t->writes_n == 0)) {
        txn_succeed(t);
    } else if ((t->writes_n != 0 || !t->is_link) && should_stage(t)) {
        t->state = TXN_STAGING;
    } else if (t->is_link) {
        txn_fail(t, ERR_CONFLICT, 0);
    } else {
        txn_commit_unstaged(t);
    }
    if (t->state == TXN_OPENING && !t->is_large &&
        (t->is_for_update || txn_has_plant(t, CORE_PLANT_TXN_VALIDATES_UNHELD))) {
        place_early(t);
    }
    txn_advance(t);
    return OK;
}
