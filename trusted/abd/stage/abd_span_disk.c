// SPDX-License-Identifier: Apache-2.0
/*
 * A commit across shards in durable mode (STG-45 to STG-47). Each shard has its own journal, so a
 * power cut can keep the results of some branches and lose those of others. The lead's journal
 * therefore has the whole commit as a note for as long as that is possible, and a return from disks
 * applies it like any other accepted commit.
 */
#include "trusted/abd/stage/abd_span.h"

static struct write_note note_of(const struct abd *a, const struct abd_span *s, bool is_decided)
{
    return abd_commit_note(a, &s->name, s->tag, (struct bytes){s->results.p, s->results.n},
                           is_decided);
}

static void log_note(struct abd *a, const struct abd_span *s)
{
    struct write_note m = note_of(a, s, s->record == RECORD_DECIDED);

    if (!abd_has_plant(a, ABD_PLANT_STAGE_UNLOGGED)) {
        abd_log_commit_note(a, &m, false);
    }
}

void abd_span_record(struct abd *a, struct abd_span *s, enum span_record record)
{
    CHECK(!tag_is_zero(s->tag));
    if (a->disk != NULL && record > s->record && !s->is_flushed) {
        s->record = record;
        log_note(a, s);
    }
}

void abd_span_record_unless_plain(struct abd *a, struct abd_span *s, enum span_record record)
{
    if (a->disk != NULL && !abd_stage_is_plain(a, abd_span_results(s))) {
        abd_span_record(a, s, record);
    }
}

void abd_span_erase(struct abd *a, struct abd_span *s)
{
    CHECK(s->record != RECORD_NONE);
    s->record = RECORD_NONE;
    abd_stage_log_end(a, &s->name, s->is_applied);
}

void abd_spans_record_again(struct abd *a)
{
    for (const struct abd_span *s = a->once.stages.spans; s != NULL; s = s->next) {
        if (s->record != RECORD_NONE && !abd_has_plant(a, ABD_PLANT_SPAN_LEAVES_SNAPSHOT)) {
            log_note(a, s);
        }
    }
}

/* ---- the return ---- */

void abd_span_keep_for_return(struct abd *a, struct abd_span *s, bool is_decided)
{
    const struct write_note m = note_of(a, s, is_decided || s->record == RECORD_DECIDED);
    const struct mbytes copy = {heap_alloc(a->heap, m.data.n), m.data.n};
    struct abd_note *n;

    s->record = RECORD_NONE; /* The note stands for it from now on. */
    if (copy.p == NULL || notes_need(&a->once.notes, &m.name, m.key, 0, false, &n) != OK) {
        heap_free(a->heap, copy.p, copy.n);
        a->once.stages.has_lost_one = true; /* Nobody may copy from this replica any more. */
        return;
    }
    memcpy(copy.p, m.data.p, copy.n);
    abd_plan_set(a, n, &m.plan, copy, copy.n);
}

/* Stages that are not applied keep their own commits, when they see the new configuration. */
void abd_spans_keep_for_return(struct abd *a)
{
    for (struct abd_span *s = a->once.stages.spans; s != NULL; s = s->next) {
        if (s->record != RECORD_NONE && (s->op == NULL || s->is_applied) &&
            (s->role == STAGE_OTHER || s->is_applied)) {
            abd_span_keep_for_return(a, s, true);
        }
    }
}

enum err abd_span_apply_note(struct abd *a, const struct write_name *name, struct tag tag,
                             struct bytes results, struct abd_out *scratch, bool *ret_has_begun)
{
    struct abd_span *s = NULL;

    if (abd_may_span(a) && results.n != 0) {
        TRY(abd_span_open(a, (struct span_commit){STAGE_OTHER, name, results, {0}}, scratch, &s));
    }
    *ret_has_begun = s != NULL;
    if (s != NULL) {
        s->is_of_return = true;
        abd_span_follow(a, s, tag, true);
    }
    return OK;
}

/* After a failure the note stays, in memory and in the journal, and is tried again. */
void abd_span_end_return(struct abd *a, struct abd_span *s, enum err status)
{
    const struct write_note m = note_of(a, s, true);
    struct abd_note *n = notes_find(&a->once.notes, &m.name, m.key);

    CHECK(a->once.stages.returning_n != 0);
    a->once.stages.returning_n--;
    if (status != OK) {
        s->record = RECORD_NONE;
    } else if (n != NULL && s->record != RECORD_NONE) {
        notes_drop(&a->once.notes, n);
    }
}
