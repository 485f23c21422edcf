// SPDX-License-Identifier: Apache-2.0
/* The note that a coordinator keeps of its own attempt at a named write. */
#include "trusted/abd/once/abd_once.h"
#include "trusted/abd/rmw/abd_rmw.h"

/* Clients and replicas estimate the group's time, and may differ by so much. */
enum { ESTIMATES_DIFFER_MS = 3000 };

/* The client usually repeats a failed attempt before this replica settles it. */
static const uint64_t SETTLE_AFTER_NS = UINT64_C(50000000);

RESULT abd_name_admit(const struct abd *a, const struct client_request *r)
{
    bool is_first = r->name.claim == 0;
    uint64_t now_ms = abd_clock_now(a);
    /* A coordinator is given at least half of the time that is left (CLI-5). */
    uint64_t life_ms = is_first ? 2 * (uint64_t)r->timeout_ms + WRITE_GRACE_MS : WRITE_LIFE_MS_MAX;
    bool is_late = r->name.end_ms <= now_ms + (is_first ? r->timeout_ms : 0);

    if (!abd_clock_is_current(a)) {
        return abd_has_notes(a) ? ERR_UNAVAILABLE : ERR_FULL;
    }
    if (r->op == CLIENT_CLOCK) {
        return OK;
    }
    if ((is_late && !abd_has_plant(a, ABD_PLANT_NO_END)) ||
        r->name.end_ms > now_ms + life_ms + ESTIMATES_DIFFER_MS) {
        return ERR_TIMEOUT; /* ONCE-2 */
    }
    /* ONCE-15. A replica that is short of memory stores a write before anybody else does, so that
     * it can still refuse it, and a named write does not allow that. */
    if (is_first) {
        return a->notes.bytes < a->config.notes_bytes && a->now_ns >= a->tight_until_ns ? OK
                                                                                        : ERR_FULL;
    }
    return a->notes.bytes < 2 * a->config.notes_bytes ? OK : ERR_FULL;
}

static struct write_plan plan_of(const struct abd_op *op)
{
    return (struct write_plan){.kind = PLAN_PUT,
                               .claim = op->name.claim,
                               .tag = op->vote.tag,
                               .form = (uint8_t)FORM_OF(&op->vote),
                               .has_data = true};
}

RESULT abd_attempt_plan(struct abd *a, struct abd_op *op)
{
    const struct write_plan p = plan_of(op);
    struct abd_note *n;

    if (a->blank_note != NULL) {
        abd_attempt_plan_first(a, op);
        return OK;
    }
    TRY(abd_plan_check(a, &op->name, abd_key(op), &p, &n));
    abd_plan_set(a, n, &p, (struct mbytes){op->value, op->vote.value_len}, 0);
    op->has_plan = true;
    op->vote.origin = op->name;
    return OK;
}

bool abd_attempt_complete(struct abd *a, struct abd_op *op, struct store_write *w,
                          struct abd_out *out)
{
    struct abd_note *n = notes_find(&a->notes, &op->name, w->key);

    if (n == NULL || n->name.claim != 0 || n->is_unconfirmed || op->vote.origin.use != NAME_TAKE ||
        abd_keep(a, w, out) != OK) {
        return false;
    }
    n->passed = op->vote.tag;
    n->plan.has_data = n->is_tended = false;
    notes_set_open(&a->notes, n, false);
    notes_set_data(&a->notes, n, NULL, 0, 0);
    op->vote.holders |= a->self_bit;
    op->name.lane = 0;
    op->has_plan = false;
    return true;
}

void abd_attempt_hand_over(struct abd *a, struct abd_op *op)
{
    struct abd_note *n = notes_find(&a->notes, &op->name, abd_key(op));

    op->has_plan = false;
    if (n != NULL && n->data == op->value) {
        notes_set_data(&a->notes, n, op->value, n->data_len, op->value_cap);
        op->value = NULL;
        op->value_cap = 0;
    }
}

enum err abd_attempt_end(struct abd *a, const struct write_name *name, struct bytes key,
                         enum err status, struct tag tag)
{
    struct abd_note *n = notes_find(&a->notes, name, key);

    if (status == ERR_REPLAY || (n == NULL && status != OK)) {
        status = ERR_INDETERMINATE;
    }
    if (n == NULL) {
        return status;
    }
    n->is_tended = false;
    if (status == OK) {
        abd_note_confirm(a, n, tag);
    } else if (n->name.claim != 0 || name->claim != 0) {
        status = ERR_INDETERMINATE; /* Whoever has claimed it may carry out its plan. */
    } else if (status != ERR_INDETERMINATE && n->plan.kind == PLAN_PUT) {
        if (n->epoch == a->config.epoch) {
            abd_plan_set(a, n, &(struct write_plan){.kind = PLAN_NOTHING}, (struct mbytes){0}, 0);
        } else {
            status = ERR_INDETERMINATE; /* So may whoever has copied it. */
        }
    }
    if (status == ERR_INDETERMINATE && n->open_link != NULL) {
        n->is_urgent = true;
        n->age = 1;
        abd_clock_sweep_within(a, SETTLE_AFTER_NS);
    }
    return status;
}

static bool is_stuck(const struct abd *a, const struct abd_op *op)
{
    uint8_t silent = a->quorum.voters & (uint8_t) ~(a->up | a->self_bit);

    if (silent == 0 || (op->round.outstanding & a->up) != 0 ||
        !abd_is_quorum(a->quorum, a->up | a->self_bit)) {
        return false;
    }
    if (op->phase == ABD_PHASE_OFFER) {
        return (op->round.asked & silent) != 0;
    }
    return op->rmw != NULL && op->rmw->in_doubt &&
           (op->phase == ABD_PHASE_PREPARE || op->rmw->clean != 0);
}

void abd_attempt_leave_if_stuck(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    if (op->phase != ABD_PHASE_FREE && !abd_is_last_round(op) && is_named(&op->name) &&
        is_stuck(a, op)) {
        abd_finish(a, op, ERR_INDETERMINATE, out);
    }
}
