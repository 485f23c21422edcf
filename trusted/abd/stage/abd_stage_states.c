// SPDX-License-Identifier: Apache-2.0
/*
 * The transitions of a stage, and what is true in each state. A replica that breaks one of these
 * rules could lose or tear a commit, so it stops instead.
 *
 * The rules concern only what this replica has done. They assume nothing about the content or the
 * order of messages, about clocks, or about whether memory and disk space suffice.
 */
#include "trusted/abd/stage/abd_span.h"

#define TO(state) (1U << (state))

static const unsigned transitions[] = {
    [STAGE_CHECKING] = TO(STAGE_READ_ONLY) | TO(STAGE_UNDECIDED),
    [STAGE_READ_ONLY] = 0,
    [STAGE_UNDECIDED] = TO(STAGE_FETCHING) | TO(STAGE_DECIDED),
    [STAGE_FETCHING] = TO(STAGE_FETCHING) | TO(STAGE_DECIDED), /* the next key; a late SPREAD */
    [STAGE_DECIDED] = TO(STAGE_APPLYING),
    [STAGE_APPLYING] = TO(STAGE_APPLIED),
    [STAGE_APPLIED] = 0,
};

/* A record stops counting when it has to be written again, or when a note replaces it (STG-14). */
static const unsigned log_transitions[] = {
    [STAGE_LOG_NONE] = TO(STAGE_LOG_ACCEPTED) | TO(STAGE_LOG_HINTED) | TO(STAGE_LOG_FINISHED),
    [STAGE_LOG_ACCEPTED] = TO(STAGE_LOG_NONE) | TO(STAGE_LOG_CONFIRMED) | TO(STAGE_LOG_FINISHED),
    [STAGE_LOG_CONFIRMED] = TO(STAGE_LOG_NONE) | TO(STAGE_LOG_ACCEPTED) | TO(STAGE_LOG_FINISHED),
    [STAGE_LOG_HINTED] = TO(STAGE_LOG_NONE) | TO(STAGE_LOG_ACCEPTED) | TO(STAGE_LOG_FINISHED),
    [STAGE_LOG_FINISHED] = 0,
};

static void check_span(const struct abd_stage *s)
{
    const struct abd_span *span = s->span;

    /* STG-40: the branches hold the keys, and the span makes the records. */
    CHECK(span->op == s->op && s->holds_n == 0 && s->log == STAGE_LOG_NONE);
    /* STG-8: it stays open until all results are stored. */
    CHECK(s->link.at != NULL || s->state == STAGE_APPLIED || !is_named(&s->op->name));
    /* STG-7: nothing is stored while the commit can still abort. */
    CHECK(span->is_applied ? s->state >= STAGE_APPLYING : s->state != STAGE_APPLIED);
    /* STG-46: it counts as applied only once a return from disks would bring it back. */
    CHECK(s->state != STAGE_APPLIED || span->record != RECORD_ACCEPTED || span->is_flushed ||
          abd_has_plant(span->lead, ABD_PLANT_SPAN_VOTES_UNFLUSHED));
}

void abd_stage_check(const struct abd_stage *s)
{
    const struct abd_op *op = s->op;

    CHECK(op->stage == s && (s->state != STAGE_CHECKING || s->span != NULL));
    CHECK(op->phase == (abd_stage_is_decided(s) ? ABD_PHASE_SPREAD : ABD_PHASE_STAGED));
    CHECK(stage_role_asks(s->role) || s->client == STAGE_CLIENT_NONE);
    CHECK(s->role == STAGE_HOME || s->partners == 0);
    /* STG-52: the middle has answered by the time that it knows the decision. */
    CHECK(s->role != STAGE_MIDDLE || s->client != STAGE_CLIENT_WAITING ||
          s->state <= STAGE_UNDECIDED);
    /* STG-54, STG-55: only a decided commit is spread. */
    CHECK(abd_stage_is_decided(s) || (!s->is_passive && s->recorders == 0));
    CHECK(s->role != STAGE_HELPER || (s->state != STAGE_READ_ONLY && s->state != STAGE_FETCHING));
    /* STG-62: a stage depends on its parent only until that is applied. */
    CHECK(s->parent == NULL || (s->parent->child == s && s->ancestry == ANCESTRY_UNDECIDED));
    CHECK(!s->awaits_parent || (s->role == STAGE_HOME && s->state == STAGE_UNDECIDED));
    /* STG-1: exactly the commits that write have a name. */
    CHECK(s->state == STAGE_CHECKING || is_named(&op->name) == (s->state != STAGE_READ_ONLY));
    /* STG-3: a commit is neither decided nor recorded without its tag. */
    CHECK(!tag_is_zero(s->tag) || (!abd_stage_is_decided(s) && s->log == STAGE_LOG_NONE));
    if (s->span != NULL) {
        check_span(s);
        return;
    }

    switch (s->state) {
    case STAGE_CHECKING:
    case STAGE_READ_ONLY:
        /* STG-11 */
        CHECK(s->holds_n == 0 && s->link.at == NULL && s->log == STAGE_LOG_NONE);
        break;
    case STAGE_UNDECIDED:
    case STAGE_FETCHING:
    case STAGE_DECIDED:
    case STAGE_APPLYING:
        /* STG-4, STG-8: it stays open and holds its keys until all results are stored. */
        CHECK(s->holds_n != 0 && s->link.at != NULL && s->log != STAGE_LOG_FINISHED);
        CHECK(s->applied_len < abd_stage_results(op).n);
        /* STG-7: nothing is stored while the commit can still abort. */
        CHECK(s->state != STAGE_UNDECIDED || s->applied_len == 0);
        break;
    case STAGE_APPLIED:
        /* STG-12: the store and the journal have the whole commit. */
        CHECK(s->applied_len == abd_stage_results(op).n && s->log == STAGE_LOG_FINISHED);
        CHECK(s->holds_n == 0);
        break;
    }
}

void abd_stage_enter(struct abd_stage *s, enum stage_state next)
{
    CHECK((transitions[s->state] & TO(next)) != 0);
    s->state = next;
    abd_stage_check(s);
}

void abd_stage_enter_log(struct abd_stage *s, enum stage_log next)
{
    CHECK(next == s->log || (log_transitions[s->log] & TO(next)) != 0);
    /* STG-17: only the home writes ahead, and only until it knows the decision. */
    CHECK(next != STAGE_LOG_HINTED || (s->role == STAGE_HOME && !abd_stage_is_decided(s)));
    /* STG-18: a flush is saved only for a commit that is decided. */
    CHECK(next != STAGE_LOG_CONFIRMED || abd_stage_is_decided(s));
    s->log = next;
}
