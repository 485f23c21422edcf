// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/stage/abd_chain.h"

#include "trusted/abd/stage/abd_span.h"

#include <stdcountof.h>

enum { PARENT_WAIT_TRIPS = 3, PARENT_WAIT_MS_MAX = 200 };

/* ---- joining (STG-60) ---- */

static bool may_follow(const struct abd *a, const struct abd_stage *s,
                       const struct abd_stage *parent)
{
    if (parent->has_had_child || parent->chain == 0 ||
        s->op->name.end_ms != parent->op->name.end_ms) {
        return false;
    }
    if (parent->state >= STAGE_APPLYING) {
        return true;
    }
    /* Only a span can put its check off until the parent's has ended. */
    return parent->epoch == a->config.epoch && parent->role == s->role &&
           parent->state != STAGE_FETCHING && !abd_chain_is_broken(parent) &&
           (parent->state != STAGE_CHECKING || s->span != NULL);
}

static bool is_known_as_applied(const struct abd *a, const struct write_name *name)
{
    const struct abd_note *n = notes_find(&a->once.notes, name, abd_commit_key(a));

    return (n != NULL && n->is_durable) || abd_has_plant(a, ABD_PLANT_CHAIN_LACKS_PARENT);
}

/* STG-65: a commit that was settled may have the plan "nothing" at a minority. */
static bool may_have_plan_to_abort(const struct abd *a, const struct abd_stage *at_home,
                                   const struct write_name *name)
{
    const struct abd_note *n;

    if (a->disk == NULL || at_home->role != STAGE_HOME ||
        abd_has_plant(a, ABD_PLANT_CHAIN_FREES_LANE)) {
        return false;
    }
    n = notes_find(&a->once.notes, name, abd_commit_key(a));
    return n == NULL || n->plan.kind != PLAN_DONE || n->plan.claim != 0;
}

static enum err refuse(struct abd *a)
{
    return abd_stage_decline(&a->counters.links_refused);
}

enum err abd_chain_join(struct abd *a, struct abd_stage *s, struct bytes ancestors)
{
    struct reader names = commit_ancestors_read(ancestors);
    struct write_name name;
    struct abd_stage *parent;

    /* A branch compares this with the chains of other leads. */
    s->chain = s->number * SHARDS_MAX + (abd_may_span(a) ? a->config.shards.jobs->shard : 0U);
    if (ancestors.n == 0) {
        return OK;
    }
    name = commit_name_get(&names);
    if (!is_named(&name) || !is_named(&s->op->name) || is_same_write(&name, &s->op->name)) {
        return ERR_MALFORMED;
    }
    s->is_link = true;
    parent = abd_stage_find(a, &name);
    if ((parent == NULL || abd_stage_is_decided(parent)) && may_have_plan_to_abort(a, s, &name)) {
        return refuse(a);
    }
    if (parent == NULL) {
        return is_known_as_applied(a, &name) ? OK : refuse(a);
    }
    TRY(may_follow(a, s, parent) ? OK : refuse(a));
    s->chain = parent->chain;
    parent->has_had_child = true;
    if (parent->state < STAGE_APPLYING) {
        CHECK(parent->child == NULL);
        parent->child = s;
        s->parent = parent;
        s->ancestry = ANCESTRY_UNDECIDED;
    }
    return OK;
}

/* A small cache of the names of commits that have ended here without being applied. */
static size_t failed_index(const struct abd *a, const struct write_name *name)
{
    return (name->lane / 2 + name->number) % countof(a->once.stages.failed);
}

/* Messages have no order (RPC-19), and a long one may need a retransmission. */
uint32_t abd_link_wait_ms(const struct abd *a, struct bytes items)
{
    struct reader names = commit_ancestors_read(commit_ancestors_take(&items));
    const struct write_name name = commit_name_get(&names);

    if (names.failed || abd_stage_find(a, &name) != NULL || is_known_as_applied(a, &name) ||
        a->once.stages.failed[failed_index(a, &name)] == name.lane + name.number) {
        return 0;
    }
    return 1 +
           (uint32_t)lesser(PARENT_WAIT_TRIPS * a->pace.round_trip_ns / ABD_MS, PARENT_WAIT_MS_MAX);
}

void abd_chain_note_checked(struct abd *a, const struct abd_stage *s)
{
    if (s->child != NULL && s->child->span != NULL) {
        abd_span_resume_check(a, s->child->span);
    }
}

/* ---- outcomes (STG-62, STG-63) ---- */

static void detach_child(struct abd_stage *s)
{
    CHECK(s->child->parent == s);
    s->child->parent = NULL;
    s->child = NULL;
}

/* A refusal of the next replica is better than a wakeup, because it lets the client keep its lane.
 * It is not worth waiting for if that replica has been silent. */
static bool needs_wakeup(const struct abd_stage *child)
{
    const struct abd_op *op = child->op;

    if (op->stale || child->state != STAGE_UNDECIDED) {
        return false;
    }
    return child->awaits_parent || op->round.alarm == ABD_ALARM_PAUSE ||
           (abd_chain_is_broken(child) && (op->round.outstanding == 0 || child->timed_out_ns != 0));
}

void abd_chain_note_outcome(struct abd *a, struct abd_stage *s, enum stage_ancestry outcome)
{
    CHECK(outcome != ANCESTRY_UNDECIDED);
    CHECK((outcome == ANCESTRY_COMMITTED) == (s->state >= STAGE_APPLYING));
    if (outcome == ANCESTRY_FORGOTTEN && abd_has_plant(a, ABD_PLANT_CHAIN_FORGOTTEN_ABORTS)) {
        outcome = ANCESTRY_ABORTED;
    }
    abd_chain_note_checked(a, s);
    while (s->child != NULL) {
        struct abd_stage *child = s->child;

        child->ancestry = outcome;
        child->timed_out_ns = outcome == ANCESTRY_COMMITTED ? child->timed_out_ns : s->timed_out_ns;
        if (needs_wakeup(child)) {
            abd_round_set_alarm(a, &child->op->round, ABD_ALARM_PAUSE, 0);
        }
        detach_child(s);
        if (outcome == ANCESTRY_COMMITTED || abd_stage_is_decided(child)) {
            return; /* The next one depends on the outcome of this child. */
        }
        s = child;
        abd_chain_note_checked(a, s);
    }
}

/* A stage that has passed its check ends without an outcome only if all stages of its replica end
 * (STG-10, STG-14). Its child is then never decided here. */
void abd_chain_leave(struct abd *a, struct abd_stage *s)
{
    const struct write_name *name = &s->op->name;

    if (!abd_stage_is_decided(s) && is_named(name)) {
        a->once.stages.failed[failed_index(a, name)] = name->lane + name->number;
        abd_stages_wake_links(a);
    }
    if (s->child != NULL && s->child->state == STAGE_CHECKING && !abd_stage_is_decided(s)) {
        abd_chain_note_outcome(a, s, ANCESTRY_ABORTED); /* That child is refused. */
    }
    if (s->child != NULL) {
        detach_child(s);
    }
    if (s->parent != NULL) {
        detach_child(s->parent);
    }
}

/* ---- durable mode (STG-64, STG-65) ---- */

bool abd_chain_may_accept(const struct abd *a, const struct abd_stage *s)
{
    const struct abd_stage *parent = s->parent;

    if (parent == NULL) {
        return s->ancestry == ANCESTRY_COMMITTED;
    }
    if (a->disk == NULL || abd_has_plant(a, ABD_PLANT_CHAIN_AHEAD_OF_PARENT)) {
        return true;
    }
    /* A replica never has a link on its disk without the parent. */
    if (parent->span != NULL) {
        return parent->span->record != RECORD_NONE;
    }
    return parent->log != STAGE_LOG_NONE;
}

bool abd_chain_keeps_lane(const struct abd *a, const struct abd_stage *s)
{
    return s->has_had_child && may_have_plan_to_abort(a, s, &s->op->name);
}

/* ---- the keys of a chain (STG-61) ---- */

/* The lead has finished with the results of a branch before it lets a child begin its check. */
static struct commit_item result_of(const struct holding *holder, const struct store_hold *h)
{
    struct reader r = {0};
    struct commit_item m;

    if (holder->branch != NULL) {
        r.rest = (struct bytes){holder->branch->results.p, holder->branch->results.n};
    } else {
        r.rest = abd_stage_results(holder->stage->op);
    }
    (void)get_bytes(&r, h->result_at);
    CHECK(commit_item_next(&r, &m) && bytes_equal(m.key, h->key));
    return m;
}

enum err abd_chain_find_write(const struct abd *a, uint64_t chain, const struct commit_item *m,
                              struct held_write *ret)
{
    const bool writes = commit_item_has(m, COMMIT_WRITES);
    uint64_t newest = 0;

    CHECK(chain != 0);
    *ret = (struct held_write){0};
    for (const struct store_hold *h = store_next_hold(a->store, m->key, NULL); h != NULL;
         h = store_next_hold(a->store, m->key, h)) {
        const struct holding holder = abd_holding_of(a, h->owner);

        if (holder.chain != chain) {
            TRY(writes || h->writes ? ERR_HELD : OK);
        } else if (holder.waiters->has_writer && !abd_has_plant(a, ABD_PLANT_CHAIN_STARVES)) {
            return ERR_HELD;
        } else if (h->writes && h->owner > newest) {
            ret->result = result_of(&holder, h);
            ret->staged_ns = holder.staged_ns;
            newest = h->owner;
        }
    }
    /* STG-30: a plain write has no record for a link to rest on. */
    return (ret->result.form & COMMIT_IS_PLAIN) != 0 ? ERR_HELD : OK;
}
