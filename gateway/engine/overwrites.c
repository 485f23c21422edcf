// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/overwrites.h"

#include "common/arithmetic.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/leftovers.h"
#include "gateway/engine/tables/write_kinds.h"
#include "trusted/wire/overwrite_wire.h"

enum {
    NOTES_BYTES_MAX = 1 << 20, /* that wait for the driver; further writes go unnoted */
    /* The nodes' dates are known to milliseconds. Within this, the own clock is more exact. */
    DATE_TOLERANCE_MS = 5,
    FORWARDING_US = 1000,
};

/* A write has a target, which is a key, an element of a key, or a database. Each target has an even
 * number. Its aspects are that number if it was replaced, and the next one if it was changed. */
enum { TARGET_KEY = 0, ASPECT_REPLACED = 0, ASPECT_CHANGED = 1 };

static uint64_t database_target(unsigned database)
{
    return 2 + 2 * (uint64_t)database;
}

static uint64_t element_target(struct bytes element)
{
    return overwrite_fingerprint(element, 0) * 2;
}

uint64_t overwrites_date_us(const struct session *s, uint64_t at_us)
{
    const struct engine *e = s->engine;
    int64_t error_ms = s->user == nullptr ? 0 : dates_now_ms(e) - dates_cluster_ms(e, s->user);

    if (error_ms >= -DATE_TOLERANCE_MS && error_ms <= DATE_TOLERANCE_MS) {
        error_ms = 0;
    }
    return (uint64_t)(e->unix_us - error_ms * 1000) + at_us - e->now_us;
}

/* ---- the targets of a command ---- */

struct write {
    struct call *step;
    uint64_t date_us;        /* of its arrival; or of its client's last bytes, for an inquiry */
    struct inquiry *inquiry; /* null: the write is to be noted */
};

struct asker {
    struct call *step;
    bool needs_proof; /* It is superseded unless the replicas know that it is not. */
};

static void append_note(struct user *u, struct bytes key, uint64_t aspect, uint64_t date_us)
{
    struct writer w = {
        .to = {buffer_extend(&u->notes.buffer, OVERWRITE_NOTE_LEN), OVERWRITE_NOTE_LEN}};

    if (w.to.p != nullptr) {
        overwrite_note_put(&w,
                           (struct overwrite_note){overwrite_fingerprint(key, aspect), date_us});
    }
}

static void append_question(const struct write *write, struct bytes key, uint64_t aspect,
                            bool needs_proof)
{
    const struct asker asker = {write->step, needs_proof};
    const size_t n = OVERWRITE_QUESTION_HEAD_LEN + key.n;
    struct inquiry *q = write->inquiry;
    struct writer w = {.to = {buffer_extend(&q->questions, n), n}};

    if (w.to.p != nullptr) {
        overwrite_question_put(&w, (struct overwrite_question){write->date_us, aspect, key});
        buffer_append(&q->verdicts, (struct bytes){&(uint8_t){0}, 1});
        buffer_append(&q->askers, (struct bytes){(const uint8_t *)&asker, sizeof(asker)});
    }
}

/* Any write undoes a later replacement of its target. One that does not only add also undoes any
 * later change. */
static void add_target(const struct write *write, struct bytes key, uint64_t target,
                       enum write_effect effect)
{
    struct user *u = write->step->session->user;

    if (write->inquiry != nullptr) {
        append_question(write, key, target + ASPECT_REPLACED, effect != WRITE_ADDS);
        if (effect != WRITE_ADDS) {
            append_question(write, key, target + ASPECT_CHANGED, true);
        }
    } else if (buffer_length(&u->notes.buffer) < NOTES_BYTES_MAX) {
        append_note(u, key, target + (effect == WRITE_REPLACES ? ASPECT_REPLACED : ASPECT_CHANGED),
                    write->date_us);
    }
}

/* Every write changes its database. One note says that for all of them. */
static void add_database(const struct write *write, unsigned database)
{
    uint64_t *written_us = &write->step->session->user->notes.databases_us[database];

    if (write->inquiry != nullptr) {
        add_target(write, (struct bytes){}, database_target(database), WRITE_ADDS);
    } else {
        *written_us = greater(*written_us, write->date_us);
    }
}

struct bytes overwrites_seal_notes(struct user *u)
{
    for (unsigned database = 0; database < KEY_SPACE_DATABASES; database++) {
        if (u->notes.databases_us[database] != 0) {
            append_note(u, (struct bytes){}, database_target(database) + ASPECT_CHANGED,
                        u->notes.databases_us[database]);
            u->notes.databases_us[database] = 0;
        }
    }
    return buffer_bytes(&u->notes.buffer);
}

/* FLUSHALL and SWAPDB count for all databases. */
static void add_flush(const struct write *write, const struct call *c)
{
    const bool has_one = word_is(c->argv[0], "flushdb");

    for (unsigned database = 0; database < KEY_SPACE_DATABASES; database++) {
        if (!has_one || database == c->database) {
            add_target(write, (struct bytes){}, database_target(database), WRITE_REPLACES);
        }
    }
}

static void add_command(const struct write *write, const struct call *c)
{
    const struct write_kind kind = write_kind_of(c);
    struct bytes elements[WRITE_ELEMENTS_MAX];
    const size_t elements_n = kind.elements == ELEMENTS_NONE ? 0 : write_list_elements(c, elements);

    if (kind.effect == WRITE_FLUSHES) {
        add_flush(write, c);
        return;
    }
    for (size_t i = 0; i < c->keys.n; i++) {
        const struct bytes key = key_in_store(call_stored_key(c, i));

        if ((c->command->flags & (i == 0 ? COMMAND_KEEPS_FIRST : COMMAND_KEEPS_OTHERS)) != 0) {
            continue;
        }
        add_target(write, key, TARGET_KEY, elements_n > 0 ? WRITE_ADDS : kind.effect);
        for (size_t k = 0; k < elements_n; k++) {
            add_target(write, key, element_target(elements[k]), kind.effect);
        }
    }
    add_database(write, c->database);
}

/* ---- notes and questions ---- */

/* Returns null without memory. */
static struct inquiry *inquiry_new(struct memory *m)
{
    struct inquiry *q = memory_take(m, sizeof(*q));

    if (q != nullptr) {
        *q = (struct inquiry){.questions.memory = m, .verdicts.memory = m, .askers.memory = m};
    }
    return q;
}

static void inquiry_free(struct inquiry *q)
{
    struct memory *m = q->questions.memory;

    buffer_clear(&q->questions);
    buffer_clear(&q->verdicts);
    buffer_clear(&q->askers);
    memory_give(m, q, sizeof(*q));
}

/* A leftover is acknowledged to nobody, and so leaves no note. False: there is nothing to do. */
static bool begin_write(struct call *c, struct write *ret)
{
    struct session *s = c->session;
    struct evaluation *v = c->is_on_copies ? c->batch->evaluation : nullptr;

    *ret = (struct write){.step = v != nullptr ? v->step : c, .date_us = s->leftover.since_us};
    if (!s->leftover.has_left) {
        if (!s->user->notes.are_wanted || s->is_internal) {
            return false;
        }
        ret->date_us = overwrites_date_us(s, ret->step->arrived_us);
        s->leftover.since_us = greater(s->leftover.since_us, ret->date_us);
        return true;
    }
    if (v == nullptr || c->batch->has_effects) {
        return false;
    }
    if (v->inquiry == nullptr) {
        v->inquiry = inquiry_new(&c->batch->memory);
    }
    ret->inquiry = v->inquiry;
    return v->inquiry != nullptr;
}

void overwrites_note_write(struct call *c)
{
    const enum write_effect effect = write_kind_of(c).effect;
    const bool has_keys = c->keys.n > 0 && (c->command->flags & COMMAND_PUBSUB) == 0;
    struct write write;

    if (effect != WRITE_NESTS && (has_keys || effect == WRITE_FLUSHES) && write_has_counted(c) &&
        begin_write(c, &write)) {
        add_command(&write, c);
    }
}

void overwrites_note_destination(struct call *c, struct bytes stored_key)
{
    struct write write;

    if (c->is_on_copies && begin_write(c, &write)) {
        add_target(&write, key_in_store(stored_key), TARGET_KEY, WRITE_REPLACES);
    }
}

void overwrites_note_forwarding(struct session *s)
{
    const uint64_t noted_us = s->engine->now_us + s->user->round_trip_us + FORWARDING_US;

    s->leftover.since_us = greater(s->leftover.since_us, overwrites_date_us(s, noted_us));
}

/* ---- verdicts ---- */

/* Marks the steps that are superseded, and returns whether there are any. A lack of knowledge
 * counts only against a leftover that is late. */
static bool apply_verdicts(const struct inquiry *q, bool are_known)
{
    const struct bytes askers = buffer_bytes(&q->askers), verdicts = buffer_bytes(&q->verdicts);
    bool is_any_superseded = false;

    CHECK(verdicts.n == 0 || askers.p != nullptr);
    for (size_t i = 0; i < verdicts.n; i++) {
        const bool is_unknown = !are_known || (verdicts.p[i] & OVERWRITE_FORGOTTEN) != 0;
        struct asker asker;
        struct session *s;

        memcpy(&asker, askers.p + i * sizeof(asker), sizeof(asker));
        s = asker.step->session;
        leftover_note_verdict(s);
        if (((verdicts.p[i] & OVERWRITE_FOUND) != 0 ||
             planted(s->engine->plants, GATEWAY_PLANT_DROPS_LEFTOVERS) ||
             (is_unknown && asker.needs_proof && s->leftover.is_late)) &&
            !asker.step->is_superseded &&
            !planted(s->engine->plants, GATEWAY_PLANT_IGNORES_VERDICTS)) {
            is_any_superseded = asker.step->is_superseded = true;
            s->engine->counters.commands_superseded++;
        }
    }
    return is_any_superseded;
}

static void on_batch_verdicts(struct ask *a, const struct avo_result *result)
{
    struct batch *b = a->batch;

    if (result_is_failure(result)) {
        batch_note_answer(b, result->status);
        return;
    }
    b->attempt.is_judged = true;
    if (apply_verdicts((struct inquiry *)a, result->status == AVO_OK)) {
        batch_interrupt(b);
    }
    batch_note_answer(b, AVO_OK);
}

void overwrites_end_evaluation(struct batch *b)
{
    if (b->evaluation->inquiry != nullptr) {
        inquiry_free(b->evaluation->inquiry);
        b->evaluation->inquiry = nullptr;
    }
}

void overwrites_judge(struct batch *b)
{
    struct inquiry *q = b->evaluation->inquiry;

    if (q == nullptr) {
        return;
    }
    if (b->memory.failed) {
        batch_fail(b, AVO_NO_MEMORY);
    }
    if (evaluation_wait(b)) {
        q->ask.done = on_batch_verdicts;
        q->awaits_notes = b->plan.guards_verdict;
        batch_send(b, &q->ask, ASK_INQUIRY, nullptr);
        (void)evaluation_wait(b);
    }
    overwrites_end_evaluation(b);
}

bool call_may_overwrite(struct call *c)
{
    struct write write;

    if (c->session->leftover.has_left && begin_write(c, &write)) {
        add_command(&write, c);
        overwrites_judge(c->batch);
        c->batch->attempt.is_judged = false; /* It may take its time from here on. */
    }
    return !call_has_failed(c);
}

static void on_lone_verdicts(struct ask *a, const struct avo_result *result)
{
    struct inquiry *q = (struct inquiry *)a;
    struct call *c = q->alone;

    c->pending--;
    if (result_is_failure(result)) {
        call_fail(c, result->status);
    } else {
        (void)apply_verdicts(q, result->status == AVO_OK);
        if (leftover_may_run(c)) {
            c->command->run(c);
        }
    }
    inquiry_free(q);
    call_settle(c);
}

void overwrites_run_alone(struct call *c)
{
    struct session *s = c->session;
    struct inquiry *q = inquiry_new(&s->memory);

    if (q == nullptr) {
        return;
    }
    add_command(&(struct write){c, s->leftover.since_us, q}, c);
    if (s->memory.failed) {
        inquiry_free(q);
        return;
    }
    q->alone = c;
    q->ask =
        (struct ask){.kind = ASK_INQUIRY, .done = on_lone_verdicts, .since_ms = s->engine->now_ms};
    c->pending++;
    STAILQ_INSERT_TAIL(&s->user->asks, &q->ask, link);
}
