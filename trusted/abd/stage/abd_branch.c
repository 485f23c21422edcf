// SPDX-License-Identifier: Apache-2.0
/* What one shard does for a commit that another shard leads. Each function here runs in the shard
 * of the branch, and only reads the rest of the span (JOB-1). */
#include "trusted/abd/gc/abd_gc.h"
#include "trusted/abd/stage/abd_span.h"

static const struct abd_span *span_of(const struct shard_task *t)
{
    CHECK(t->job->kind == JOB_COMMIT);
    return (const struct abd_span *)t->job;
}

static struct abd_branch *branch_of(struct shard_task *t)
{
    CHECK(t != &span_of(t)->own_task);
    return (struct abd_branch *)t;
}

/* ---- open branches ---- */

static struct abd_branch **place_of(const struct abd *a, uint64_t number)
{
    return &a->once.stages.tables->open[number / OPS_MAX % BRANCHES_MAX];
}

struct abd_branch *abd_branch_find(const struct abd *a, uint64_t number)
{
    struct abd_branch *b = a->once.stages.tables == NULL ? NULL : *place_of(a, number);

    return b != NULL && b->number == number && b->holds_n != 0 ? b : NULL;
}

/* STG-41: an open branch counts as an operation of its shard (COL-3), and as a stage (STG-10). */
static enum err open_branch(struct abd *a, struct abd_branch *b, struct abd_out *out)
{
    struct abd_span_tables *t = abd_span_tables(a, out);

    if (t == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    if (t->open_n >= BRANCHES_MAX / 4 * 3) {
        return ERR_BUSY;
    }
    do {
        b->number = ++a->once.stages.holders->opened * OPS_MAX;
    } while (*place_of(a, b->number) != NULL);
    *place_of(a, b->number) = b;
    t->open_n++;
    b->part = a;
    b->is_open = true;
    b->waiters = (struct stage_waiters){0};
    b->chain = span_of(&b->task)->chain;
    b->role = span_of(&b->task)->role;
    b->home = span_of(&b->task)->route.home;
    b->epoch = a->config.epoch;
    b->staged_ns = a->now_ns;
    b->skipped_ms = a->expiry.skipped_ms;
    b->stamp = abd_flight_enter(a);
    if (b->role == STAGE_HELPER) {
        abd_flight_inherit(a, b->asked_stamp);
    }
    return OK;
}

static void release_keys(struct abd *a, struct abd_branch *b)
{
    if (b->holds_n != 0) {
        abd_holds_release(a, b->holds, b->holds_n, b->held_bytes, b->waiters.has_any);
        b->holds_n = 0;
    }
}

static void leave_shard(struct abd *a, struct abd_branch *b)
{
    CHECK(b->part == a && *place_of(a, b->number) == b);
    release_keys(a, b);
    *place_of(a, b->number) = NULL;
    a->once.stages.tables->open_n--;
    abd_flight_leave(a, b->stamp);
    b->part = NULL;
}

static void close_branch(struct abd *a, struct abd_branch *b)
{
    if (b->part != NULL) {
        leave_shard(a, b);
    }
    b->is_open = false;
}

void abd_branches_abandon(struct abd *a)
{
    struct abd_span_tables *t = a->once.stages.tables;

    for (size_t i = 0; t != NULL && t->open_n != 0; i++) {
        if (t->open[i] != NULL) {
            leave_shard(a, t->open[i]);
        }
    }
}

/* STG-20: as for a stage, but by what the lead knew when it last asked for the step APPLY. */
static bool allows_copy(const struct abd *a, const struct abd_branch *b, uint8_t copier)
{
    const uint8_t appliers = b->appliers_epoch == a->config.epoch ? b->appliers : 0;

    return abd_has_two_voters(a) &&
           (b->is_applied || abd_set_n(appliers & (a->quorum.voters | abd_bit(copier))) >= 2);
}

bool abd_branches_stop_copy(const struct abd *a, uint8_t copier)
{
    const struct abd_span_tables *t = a->once.stages.tables;

    for (size_t i = 0, seen = 0; t != NULL && seen < t->open_n; i++) {
        const struct abd_branch *b = t->open[i];

        seen += b != NULL;
        if (b != NULL && b->epoch != a->config.epoch && !allows_copy(a, b, copier) &&
            !abd_has_plant(a, ABD_PLANT_STAGE_COPIED)) {
            return true;
        }
    }
    return false;
}

/* ---- checking ---- */

/* COL-2, COL-12: the lead has judged only the stamp of its own shard. */
static bool is_stamp_refused(struct abd *a, const struct abd_span *s, const struct abd_branch *b)
{
    if (s->role == STAGE_HOME || s->is_of_return || abd_has_plant(a, ABD_PLANT_SPAN_ONE_STAMP) ||
        !((a->gc.worn & abd_bit(s->route.sender)) != 0 || abd_gc_refuses(a, b->asked_stamp))) {
        return false;
    }
    a->counters.gc_refused++;
    return true;
}

static enum err evaluate(struct abd *a, const struct abd_span *s, struct abd_branch *b)
{
    struct writer results = {.to = {b->results.p, b->size.result_bytes}};
    struct writer request = {.to = {b->request, b->items.n}};

    TRY(abd_stage_evaluate(a, b->items, s->role, s->ancestors.n != 0 ? s->chain : 0, &results,
                           stage_role_asks(s->role) ? &request : NULL));
    b->results.n = results.len;
    if (results.len == 0) {
        return OK;
    }
    if (s->role != STAGE_OTHER) {
        return abd_stage_check_space(a, STAGE_RECORDS_MAX * results.len, false);
    }
    return abd_stage_check_space(a, results.len,
                                 s->is_of_return || b->size.deletes_n == b->size.writes_n);
}

/* STG-42: a branch that meets another commit only reports it, because the other branches must not
 * keep their keys while it waits. */
static enum err admit(struct abd *a, const struct abd_span *s, struct abd_branch *b)
{
    if (!abd_may_stage(a, s->writes_n != 0)) {
        return abd_stage_decline(&a->counters.declined_paused);
    }
    if (s->wait_ms != 0 && store_has_holds(a->store)) {
        b->blocker = s->role == STAGE_HOME
                         ? abd_commit_blocker(a, b->items)
                         : abd_stage_items_blocker(a, s->route.home, is_named(&s->name), b->items);
    }
    if (b->blocker != 0) {
        return ERR_HELD;
    }
    return abd_stage_check_headroom(a, &b->size, s->writes_n);
}

static enum err check_for_stage(struct abd *a, const struct abd_span *s, struct abd_branch *b,
                                struct abd_out *out)
{
    TRY(s->role == STAGE_HELPER ? OK : admit(a, s, b));
    TRY(evaluate(a, s, b));
    b->seen_ts = greater(a->greatest_ts, abd_gc_floor(a));
    TRY(open_branch(a, b, out));
    if (s->writes_n == 0) {
        return OK;
    }
    b->held_bytes = b->results.n;
    return abd_holds_take(
        a, b->holds, &b->holds_n, b->items,
        (struct stage_holder){
            b->number, b->held_bytes, {b->results.p, b->results.n}, s->role, s->ancestors.n != 0});
}

static enum err check(struct abd *a, const struct abd_span *s, struct abd_branch *b,
                      struct abd_out *out)
{
    CHECK(!b->is_open && b->holds_n == 0);
    b->blocker = 0;
    if ((s->job.epoch != a->config.epoch && !s->is_of_return) || is_stamp_refused(a, s, b)) {
        return ERR_EPOCH;
    }
    if (s->role != STAGE_OTHER) {
        return check_for_stage(a, s, b, out);
    }
    TRY(evaluate(a, s, b));
    return s->step == SPAN_FOLLOW ? OK : open_branch(a, b, out);
}

/* ---- applying ---- */

static enum err apply(struct abd *a, const struct abd_span *s, struct abd_branch *b,
                      struct abd_out *out)
{
    struct bytes rest = {b->results.p + b->applied_len, b->results.n - b->applied_len};
    uint64_t age_ms = 0;

    if (s->step == SPAN_APPLY && b->part == NULL) {
        return ERR_EPOCH;
    }
    if (s->role != STAGE_OTHER) {
        age_ms = abd_timer_since(a, b->staged_ns, b->skipped_ms);
    } else if (is_stamp_refused(a, s, b)) { /* Nothing has held the keys since the check. */
        return ERR_EPOCH;
    }
    /* STG-41: results from before a barrier of collection could bring a collected key back. */
    CHECK(s->role != STAGE_OTHER || s->is_of_return || !abd_gc_refuses(a, b->asked_stamp) ||
          abd_has_plant(a, ABD_PLANT_SPAN_ONE_STAMP));
    abd_note_ts(a, s->tag.ts); /* The lead has found it plausible (ABD-17). */
    rest.n = abd_stage_apply(a, rest, s->tag, age_ms, out);
    b->applied_len += rest.n;
    abd_stage_log_branch(a, s->tag, rest);
    b->appliers = s->appliers;
    b->appliers_epoch = s->job.epoch;
    if (b->applied_len < b->results.n) {
        return ERR_HOST_MEMORY;
    }
    b->is_applied = true;
    release_keys(a, b);
    return OK;
}

/* STG-44. The new stage takes the number of the branch, so that the same reads wait for it. */
static enum err hand_over(struct abd *a, const struct abd_span *s, struct abd_branch *b,
                          struct abd_out *out)
{
    const struct bytes results = {b->results.p, b->results.n};
    struct abd_op *op = NULL;

    if (b->part != NULL && results.n != 0) {
        TRY(s->job.epoch == a->config.epoch ? OK : ERR_EPOCH);
        TRY(abd_stage_open_for_fetch(a, results, b->size.writes_n, out, &op));
        op->stage->number = b->number + abd_place(a, op);
        op->stage->epoch = b->epoch;
        op->stage->voters_n = b->epoch == a->config.epoch ? op->stage->voters_n : 0;
    }
    close_branch(a, b);
    if (op != NULL) {
        abd_stage_begin_fetch(a, op, out);
    }
    return OK;
}

/* ---- entry points ---- */

bool abd_span_task_request(const struct shard_task *t, struct task_request *ret)
{
    const struct abd_span *s = span_of(t);

    if ((s->step != SPAN_CHECK && s->step != SPAN_FOLLOW) || s->is_of_return) {
        return false;
    }
    *ret = (struct task_request){.items = ((const struct abd_branch *)t)->items,
                                 .connection = s->connection,
                                 .is_of_client = s->role == STAGE_HOME};
    return true;
}

void abd_span_task_refuse(struct shard_task *t, enum err why, bool is_fenced)
{
    if (t != &span_of(t)->own_task) {
        struct abd_branch *b = branch_of(t);

        CHECK(b->part == NULL);
        b->status = why;
        b->is_fenced = is_fenced;
        b->is_open = false;
        b->blocker = 0;
    }
}

static struct task_wait run_branch(struct abd *a, const struct abd_span *s, struct abd_branch *b,
                                   struct abd_out *out)
{
    const struct task_wait for_items = {.kind = TASK_WAITS_FOR_ITEMS, .items = b->items};

    b->status = OK;
    switch (s->step) {
    case SPAN_CHECK:
        b->status = check(a, s, b, out);
        return b->status == OK ? for_items : (struct task_wait){0};
    case SPAN_FOLLOW:
        b->status = check(a, s, b, out);
        b->status = b->status == OK ? apply(a, s, b, out) : b->status;
        return for_items;
    case SPAN_WAIT:
        close_branch(a, b);
        if (b->blocker == 0 || !abd_stage_await(a, b->blocker, true)) {
            break;
        }
        return (struct task_wait){
            .kind = TASK_WAITS_FOR_HOLDER, .holder = b->blocker, .wait_ms = s->wait_ms};
    case SPAN_RECHECK:
        b->status = b->part == NULL || s->job.epoch != a->config.epoch
                        ? ERR_EPOCH
                        : abd_stage_evaluate(a, (struct bytes){b->request, b->items.n},
                                             STAGE_PARTNER, 0, &(struct writer){0}, NULL);
        break;
    case SPAN_APPLY:
        b->status = b->is_applied ? OK : apply(a, s, b, out);
        break;
    case SPAN_FLUSH:
        return (struct task_wait){.kind = TASK_WAITS_FOR_FLUSH};
    case SPAN_HAND_OVER:
        b->status = hand_over(a, s, b, out);
        break;
    case SPAN_END:
        /* STG-41: the lead may have dropped a decided commit because it has lost its vote. */
        if (a->config.epoch < s->job.epoch && !abd_has_plant(a, ABD_PLANT_SPAN_ENDS_EARLY)) {
            return (struct task_wait){.kind = TASK_WAITS_FOR_EPOCH};
        }
        close_branch(a, b);
        break;
    case SPAN_RECORD:
    case SPAN_ERASE:
        CHECK(false);
    }
    return (struct task_wait){0};
}

struct task_wait abd_span_run_task(struct abd *a, uint64_t now_ns, struct shard_task *t,
                                   struct abd_out *out)
{
    const struct abd_span *s = span_of(t);

    abd_begin_step(a, now_ns, out);
    if (s->step == SPAN_RECORD) {
        return (struct task_wait){.kind = TASK_WAITS_FOR_COMMIT, .name = s->name};
    }
    if (s->step == SPAN_ERASE) {
        return (struct task_wait){.kind = TASK_WAITS_FOR_FLUSH};
    }
    return run_branch(a, s, branch_of(t), out);
}
