// SPDX-License-Identifier: Apache-2.0
/* What the home or the middle of a path does with the answer of the next replica. */
#include "common/reached.h"
#include "trusted/abd/stage/abd_chain.h"
#include "trusted/abd/stage/abd_span.h"

/* Ends a stage that this replica or a later one has refused. The middle passes the reason on, but
 * not so that it would seem to be full or leaving itself. */
static void refuse(struct abd *a, struct abd_op *op, enum err why, struct abd_out *out)
{
    if (op->stage->role == STAGE_HOME) {
        why = abd_stage_refusal(a, why);
    } else if (why == ERR_HOST_MEMORY || why == ERR_ENCLAVE_MEMORY) {
        why = ERR_FULL;
    } else if (why == ERR_CLOSED) {
        why = ERR_BUSY;
    }
    abd_chain_note_outcome(a, op->stage, ANCESTRY_ABORTED);
    abd_stage_drop(a, op, why, out);
}

void abd_stage_end_read_only(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out)
{
    if (status == OK) {
        abd_stage_drop(a, op, OK, out);
    } else {
        refuse(a, op, status, out);
    }
}

/* STG-11: a commit that only reads has held nothing, so its keys are checked once more. */
static void check_again(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    const struct bytes request = op->stage->request;
    const struct bytes items = {request.p + COMMIT_NAME_LEN, request.n - COMMIT_NAME_LEN};

    if (abd_has_plant(a, ABD_PLANT_STAGE_READS_UNHELD) ||
        (op->stage->role == STAGE_MIDDLE && abd_has_plant(a, ABD_PLANT_PATH_READS_UNHELD))) {
        abd_stage_end_read_only(a, op, OK, out);
    } else if (op->stage->span != NULL) {
        CHECK(abd_span_post(op->stage->span, a->config.shards.jobs, SPAN_RECHECK));
    } else {
        abd_stage_end_read_only(
            a, op, abd_stage_evaluate(a, items, STAGE_PARTNER, 0, &(struct writer){0}, NULL), out);
    }
}

/* The set of those that this answer says to have checked the commit, or 0 unless they complete a
 * majority. */
static uint8_t checkers_of(const struct abd *a, const struct abd_stage *s,
                           const struct peer_answer *m)
{
    const uint8_t before = s->route.path | a->self_bit;

    if (m != NULL && m->kind == PEER_TAG && s->route.hops_left == 1) {
        return abd_bit(s->other);
    }
    if (m != NULL && m->kind == PEER_STAGED && abd_set_n(m->path) == s->route.hops_left &&
        abd_is_quorum(a->quorum, m->path | before)) {
        return m->path;
    }
    return 0;
}

/* The whole path has accepted the commit. */
static void commit(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_stage *s = op->stage;
    const bool has_several_keys = (s->span != NULL ? s->span->keys_n : s->holds_n) > 1;

    CHECK(s->role == STAGE_HOME && abd_is_quorum(a->quorum, s->checkers));
    a->counters.commits_staged++;
    a->counters.txn_commits += has_several_keys;
    a->counters.commits_in_one_tag += has_several_keys && !s->has_several_tags;
    a->counters.commits_across_tags += s->has_several_tags;
    a->counters.commits_linked += s->is_link;
    REACHED("staged commit");
    REACHED_IF(s->span != nullptr, "staged commit across workers");
    REACHED_IF(a->quorum.need > 2, "staged commit among five");
    REACHED_IF(s->is_link, "staged commit in a chain");
    s->partners = s->checkers & (uint8_t)~a->self_bit;
    abd_stage_decide(a, op, s->tag, out);
    abd_stage_enter(s, STAGE_APPLYING);
    abd_stage_spread(a, op, out);
}

/* STG-52: the middle has accepted the commit, unless a hint has made it do that before. */
static void pass_back(struct abd *a, struct abd_op *op, struct tag tag, struct abd_out *out)
{
    if (tag_is_zero(op->stage->tag)) {
        abd_stage_record_acceptance(a, op->stage, tag);
    }
    abd_stage_answer_client(a, op, OK, out);
    abd_stage_await_other_replica(a, op);
}

/* STG-62: the home handles the answer about a link only when the parent has an outcome. That
 * outcome sets the alarm of a link that waits here. */
void abd_stage_on_path_accepted(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_stage *s = op->stage;
    const bool skips_accepting =
        s->role == STAGE_MIDDLE && abd_has_plant(a, ABD_PLANT_PATH_MIDDLE_ABSTAINS);

    s->awaits_parent = s->role == STAGE_HOME && s->ancestry == ANCESTRY_UNDECIDED;
    if (s->awaits_parent) {
        abd_round_clear_alarm(a, &op->round);
    } else if (!abd_chain_may_accept(a, s)) {
        abd_stage_seek_verdict(a, op, out);
    } else if (!skips_accepting && abd_stage_accept(a, &op->name, s->answered_tag) != OK) {
        s->tag = s->answered_tag;
        abd_stage_seek_verdict(a, op, out);
    } else if (s->role == STAGE_MIDDLE) {
        pass_back(a, op, s->answered_tag, out);
    } else {
        s->tag = s->answered_tag;
        commit(a, op, out);
    }
}

void abd_stage_on_path_answer(struct abd *a, struct abd_op *op, const struct peer_answer *m,
                              struct abd_out *out)
{
    struct abd_stage *s = op->stage;
    const uint8_t checkers = checkers_of(a, s, m);
    const bool is_yes = checkers != 0 && abd_stage_tag_is_valid(a, op, m->tag);

    CHECK(stage_role_asks(s->role));
    s->checkers = checkers | a->self_bit;
    if (m != NULL && m->kind == PEER_REFUSED &&
        (m->err != ERR_INDETERMINATE || abd_has_plant(a, ABD_PLANT_PATH_DOUBT_REFUSES))) {
        refuse(a, op, m->err, out); /* The question was asked once (RPC-1). */
    } else if (!is_named(&op->name) && is_yes) {
        s->tag = s->role == STAGE_MIDDLE ? m->tag : s->tag; /* for its answer */
        check_again(a, op, out);
    } else if (!is_named(&op->name)) {
        abd_stage_end_read_only(a, op, ERR_BUSY, out);
    } else if (is_yes) {
        s->answered_tag = m->tag;
        abd_stage_on_path_accepted(a, op, out);
    } else {
        abd_stage_seek_verdict(a, op, out);
    }
}
