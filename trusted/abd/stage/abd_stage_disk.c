// SPDX-License-Identifier: Apache-2.0
/*
 * Staged commits in a journal, and in a return from disks (STG-12 to STG-14, STG-17, STG-18).
 *
 * An accepted commit is recorded as a note under a name that is derived from its own. The note's
 * data is the commit's name and its results. So a return copies it like any other note, and drops
 * it if its name has ended.
 */
#include "trusted/abd/abd_return.h"
#include "trusted/abd/stage/abd_chain.h"
#include "trusted/abd/stage/abd_span.h"

struct write_note abd_commit_note(const struct abd *a, const struct write_name *name,
                                  struct tag tag, struct bytes data, bool is_decided)
{
    struct write_note m = {.name = commit_note_name(name),
                           .key = abd_commit_key(a),
                           .plan = {.kind = PLAN_DONE, .tag = tag, .has_data = true},
                           .data = data};

    /* The claim 1 marks it as decided. The note of its own lane may be replaced by then. */
    m.name.claim = m.plan.claim = is_decided;
    return m;
}

static struct write_note note_of(const struct abd *a, const struct abd_stage *s)
{
    return abd_commit_note(a, &s->op->name, s->tag, abd_value(s->op),
                           abd_stage_is_decided(s) || s->log == STAGE_LOG_HINTED);
}

static void log_note(struct abd *a, const struct abd_stage *s, bool may_wait)
{
    struct write_note m = note_of(a, s);

    abd_log_commit_note(a, &m, may_wait);
}

/* ---- space (SPC-7) ---- */

enum err abd_stage_check_space(const struct abd *a, size_t bytes, bool only_deletes)
{
    const struct store_write w = {.key = abd_commit_key(a),
                                  .value.n = bytes,
                                  .form = only_deletes ? VALUE_TOMBSTONE : VALUE_PLAIN};

    return a->disk == NULL || store_allows(a->store, &w) ? OK : ERR_HOST_MEMORY;
}

/* ---- recording ---- */

bool abd_stage_is_plain(const struct abd *a, struct bytes items)
{
    struct reader r = {.rest = items};
    struct commit_item m;

    if (a->disk == NULL || items.n == 0) {
        return false;
    }
    while (commit_item_next(&r, &m)) {
        if ((m.form & COMMIT_IS_PLAIN) == 0) {
            return false;
        }
    }
    return !a->disk->is_synchronous(a->disk_ctx);
}

/* DUR-20: whatever comes to rest on one of these writes flushes it first. */
static void note_plain_writes(const struct abd *a, struct bytes results)
{
    struct reader r = {.rest = results};

    for (struct commit_item m; commit_item_next(&r, &m);) {
        CHECK(!commit_item_has(&m, COMMIT_HAS_BASE));
        a->disk->note_plain(a->disk_ctx, m.key);
    }
}

void abd_stage_log_accepted(struct abd *a, struct abd_stage *s)
{
    CHECK(s->span == NULL);
    if (a->disk != NULL && !abd_stage_is_logged_as_accepted(s) &&
        !abd_has_plant(a, ABD_PLANT_STAGE_UNLOGGED)) {
        log_note(a, s, !abd_stage_is_decided(s) && abd_stage_is_plain(a, abd_stage_results(s->op)));
        abd_stage_enter_log(s, STAGE_LOG_ACCEPTED);
    }
}

static void log_results(struct abd *a, const struct write_name *name, struct tag tag,
                        struct bytes results, bool may_wait)
{
    uint8_t head[TAG_WIRE_LEN + COMMIT_NAME_LEN];
    struct writer w = {.to = {head, sizeof(head)}};

    if (a->disk != NULL && (is_named(name) || results.n != 0)) {
        const bool is_plain = !a->once.stages.are_paused && abd_stage_is_plain(a, results);

        put_tag(&w, tag);
        commit_name_put(&w, name);
        a->disk->commit(a->disk_ctx, DISK_COMMIT, (struct bytes){head, w.len}, results,
                        is_plain || may_wait);
        if (is_plain && !abd_has_plant(a, ABD_PLANT_PLAIN_COMMIT_UNNOTED)) {
            note_plain_writes(a, results);
        }
    }
}

/* EXP-15: a replay knows no date, and would start these timers at their whole duration. */
static void log_shortened_timers(struct abd *a, struct bytes results)
{
    struct reader r = {.rest = results};

    for (struct commit_item m; a->expiry.has_unlogged_wait && commit_item_next(&r, &m);) {
        abd_log_timer(a, m.key);
    }
    a->expiry.has_unlogged_wait = false;
}

void abd_stage_log_applied(struct abd *a, const struct write_name *name, struct tag tag,
                           struct bytes results)
{
    log_results(a, name, tag, results, false);
    log_shortened_timers(a, results);
}

void abd_stage_log_end(struct abd *a, const struct write_name *name, bool may_wait)
{
    log_results(a, name, (struct tag){0}, (struct bytes){0}, may_wait);
}

void abd_stage_log_branch(struct abd *a, struct tag tag, struct bytes results)
{
    log_results(a, &(struct write_name){0}, tag, results, true);
    log_shortened_timers(a, results);
}

void abd_stage_log_finished(struct abd *a, struct abd_stage *s, struct bytes results)
{
    /* STG-17: a decided note stands for the results on this disk, whenever the power fails. */
    s->is_unflushed = s->log == STAGE_LOG_CONFIRMED;
    log_results(a, &s->op->name, s->tag, results, s->is_unflushed || s->log == STAGE_LOG_HINTED);
    log_shortened_timers(a, results);
    abd_stage_enter_log(s, STAGE_LOG_FINISHED);
}

/* The middle accepts the commit, and passes the hint on. When the home accepts it, it is decided,
 * but the home shows nothing of it until the whole path has flushed. */
void abd_disk_on_hint(struct abd *a, uint8_t peer, struct bytes hint)
{
    struct reader r = {.rest = hint};
    const struct tag tag = get_tag(&r);
    const struct write_name name = commit_name_get(&r);
    struct abd_stage *s = r.failed ? NULL : abd_stage_find(a, &name);

    if (s == NULL || s->state != STAGE_UNDECIDED || !stage_role_asks(s->role) || s->other != peer ||
        s->epoch != a->config.epoch || !tag_is_zero(s->tag) || !abd_chain_may_accept(a, s) ||
        !abd_stage_tag_is_valid(a, s->op, tag) || abd_stage_accept(a, &name, tag) != OK) {
        return;
    }
    if (s->role == STAGE_MIDDLE) {
        abd_stage_record_acceptance(a, s, tag);
        return;
    }
    s->tag = tag;
    if (s->span != NULL) {
        abd_span_set_tag(s->span, tag);
        abd_span_record(a, s->span, RECORD_DECIDED);
    } else {
        abd_stage_enter_log(s, STAGE_LOG_HINTED);
        if (abd_has_plant(a, ABD_PLANT_STAGE_AHEAD_AS_RESULTS)) {
            log_results(a, &name, tag, abd_stage_results(s->op), false);
        } else {
            log_note(a, s, false);
        }
    }
}

void abd_disk_put_commits(struct abd *a)
{
    uint64_t cursor = 0;

    abd_log_commit_note(a, NULL, false);
    for (struct abd_note *n; (n = notes_next_lane(&a->once.notes, &cursor)) != NULL;) {
        abd_log_commit_plan(a, n);
    }
    for (struct abd_stage_link *l = a->once.stages.oldest; l != NULL; l = l->next) {
        struct abd_stage *s = (struct abd_stage *)l;

        if (abd_stage_has_note(s)) {
            log_note(a, s, false);
        }
    }
    abd_spans_record_again(a);
}

/* ---- replaying ---- */

enum err abd_disk_replay_commit(struct abd *a, struct bytes record, struct abd_out *scratch)
{
    struct reader r = {.rest = record};
    const struct tag tag = get_tag(&r);
    const struct write_name name = commit_name_get(&r), derived = commit_note_name(&name);
    struct abd_note *n = notes_find(&a->once.notes, &derived, abd_commit_key(a));
    struct commit_item m;

    if (r.failed) {
        return ERR_MALFORMED;
    }
    if (n != NULL) {
        notes_drop(&a->once.notes, n);
    }
    abd_note_ts(a, tag.ts);
    for (struct bytes at = r.rest; commit_item_next(&r, &m); at = r.rest) {
        at.n -= r.rest.n;
        abd_note_ts(a, m.base.ts);
        if (slot_range_has(&a->config.slots, m.key) &&
            abd_stage_apply(a, at, tag, 0, scratch) == 0) {
            return ERR_HOST_MEMORY;
        }
    }
    return r.failed ? ERR_MALFORMED : OK;
}

/* ---- the return (STG-14) ---- */

void abd_stage_keep_for_return(struct abd *a, struct abd_stage *s)
{
    struct abd_op *op = s->op;
    const struct write_note m = note_of(a, s);
    struct abd_note *n;

    if (tag_is_zero(s->tag) || s->state == STAGE_APPLIED) {
        return;
    }
    if (s->span != NULL) {
        if (!s->span->is_applied) {
            abd_span_set_tag(s->span, s->tag);
            abd_span_keep_for_return(a, s->span, abd_stage_is_decided(s));
        }
        return;
    }
    abd_stage_enter_log(s, STAGE_LOG_NONE); /* The note stands for it from now on. */
    if (notes_need(&a->once.notes, &m.name, abd_commit_key(a), 0, false, &n) != OK) {
        a->once.stages.has_lost_one = true; /* Nobody may copy from this replica any more. */
        return;
    }
    abd_plan_set(a, n, &m.plan, (struct mbytes){op->value, op->vote.value_len}, op->value_cap);
    op->value = NULL;
    op->value_cap = 0;
}

static bool has_plan_to_abort(const struct abd *a, const struct write_name *name)
{
    const struct abd_note *n = notes_find(&a->once.notes, name, abd_commit_key(a));

    return n != NULL && n->plan.claim != 0 && n->plan.kind != PLAN_DONE &&
           !abd_has_plant(a, ABD_PLANT_STAGE_ABORT_RETURNS);
}

/* STG-64. The ancestors have the end of the link, so their plans are kept as long as it counts. */
static bool has_aborted_ancestor(const struct abd *a, struct bytes results)
{
    struct reader names = commit_ancestors_read(commit_ancestors_take(&results));
    bool has_found = false;

    while (!names.failed && names.rest.n != 0 && !has_found) {
        const struct write_name name = commit_name_get(&names);

        has_found = has_plan_to_abort(a, &name);
    }
    return has_found && !abd_has_plant(a, ABD_PLANT_CHAIN_RETURNS_ORPHAN);
}

static struct bytes results_of(const struct abd_note *accepted)
{
    return (struct bytes){accepted->data + COMMIT_NAME_LEN, accepted->data_len - COMMIT_NAME_LEN};
}

static struct write_name name_of(const struct abd_note *accepted)
{
    return commit_name_get(&(struct reader){.rest = {accepted->data, accepted->data_len}});
}

/* The sources have copied each other's notes, so all of them come to the same verdict. */
static bool is_skipped(const struct abd *a, const struct abd_note *accepted)
{
    const struct write_name name = name_of(accepted);

    return accepted->plan.claim == 0 &&
           (name.end_ms <= a->once.clock.ended || has_plan_to_abort(a, &name) ||
            has_aborted_ancestor(a, results_of(accepted)));
}

static const struct abd_note *parent_of(const struct abd *a, const struct abd_note *accepted)
{
    return abd_commit_parent_note(a, (struct bytes){accepted->data, accepted->data_len});
}

/* STG-64: parents are applied first and skipped last. So another power cut, after which other
 * sources may decide otherwise, finds no link without its parent. */
static bool comes_later(struct abd *a, const struct abd_note *accepted)
{
    const struct abd_note *parent = parent_of(a, accepted);
    uint64_t cursor = 0;

    if (!is_skipped(a, accepted)) {
        return parent != NULL && !is_skipped(a, parent);
    }
    for (const struct abd_note *n; (n = notes_next_lane(&a->once.notes, &cursor)) != NULL;) {
        if (is_accepted_commit(n) && parent_of(a, n) == accepted && is_skipped(a, n)) {
            return true;
        }
    }
    return false;
}

static enum err decide(struct abd *a, struct abd_note *accepted, struct abd_out *scratch)
{
    const struct write_name name = name_of(accepted);
    const struct bytes results = is_skipped(a, accepted) ? (struct bytes){0} : results_of(accepted);
    bool has_span = false;

    TRY(abd_span_apply_note(a, &name, accepted->plan.tag, results, scratch, &has_span));
    if (has_span) {
        return OK; /* The span drops the note. */
    }
    TRY(abd_stage_check_space(a, results.n, true)); /* A return may use what is left for deletes. */
    if (abd_stage_apply(a, results, accepted->plan.tag, 0, scratch) != results.n) {
        return ERR_HOST_MEMORY;
    }
    abd_stage_log_applied(a, &name, accepted->plan.tag, results);
    notes_drop(&a->once.notes, accepted);
    return OK;
}

/* Counts the commits that have to wait for others, unless `keeps_order` is false. */
static enum err decide_some(struct abd *a, bool keeps_order, struct abd_out *scratch,
                            size_t *ret_left_n)
{
    uint64_t cursor = 0;

    *ret_left_n = 0;
    for (struct abd_note *n; (n = notes_next_lane(&a->once.notes, &cursor)) != NULL;) {
        if (is_accepted_commit(n) && keeps_order && comes_later(a, n)) {
            (*ret_left_n)++;
        } else if (is_accepted_commit(n)) {
            TRY(decide(a, n, scratch));
        }
    }
    return OK;
}

enum err abd_return_finish_commits(struct abd *a, struct abd_out *scratch)
{
    size_t left_n = SIZE_MAX;
    bool keeps_order = true;

    while (left_n != 0 && a->once.stages.returning_n == 0) {
        const size_t before_n = left_n;

        TRY(decide_some(a, keeps_order, scratch, &left_n));
        keeps_order = left_n < before_n; /* Only false lists of ancestors can form a circle. */
    }
    if (a->once.stages.returning_n != 0) {
        return ERR_BUSY;
    }
    a->once.stages.are_paused = false;
    return OK;
}

bool abd_return_has_commits(const struct abd *a)
{
    return a->once.stages.are_paused;
}
