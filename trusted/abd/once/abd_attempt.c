// SPDX-License-Identifier: Apache-2.0
/* The note that a coordinator keeps of its own attempt at a named write. */
#include "trusted/abd/core/abd_upcalls.h"
#include "trusted/abd/once/abd_plan.h"

/* The client usually repeats a failed attempt before this replica settles it. */
static const uint64_t SETTLE_AFTER_NS = UINT64_C(50000000);

static struct write_plan plan_of(const struct abd_op *op)
{
    return (struct write_plan){.kind = PLAN_PUT,
                               .claim = op->name.claim,
                               .tag = op->vote.tag,
                               .form = (uint8_t)FORM_OF(&op->vote),
                               .has_data = true};
}

enum err abd_attempt_plan(struct abd *a, struct abd_op *op)
{
    const struct write_plan p = plan_of(op);
    struct abd_note *n;

    if (a->once.blank_note != NULL) {
        abd_attempt_plan_first(a, op);
        return OK;
    }
    TRY(abd_plan_check(a, &op->name, abd_key(op), &p, &n));
    abd_plan_set(a, n, &p, (struct mbytes){op->value, op->vote.value_len}, 0);
    op->has_plan = true;
    op->vote.origin = op->name;
    return OK;
}

void abd_attempt_hand_over(struct abd *a, struct abd_op *op)
{
    struct abd_note *n = notes_find(&a->once.notes, &op->name, abd_key(op));

    op->has_plan = false;
    if (n != NULL && n->data == op->value) {
        notes_set_data(&a->once.notes, n, op->value, n->data_len, op->value_cap);
        op->value = NULL;
        op->value_cap = 0;
    }
}

enum err abd_attempt_end(struct abd *a, const struct write_name *name, struct bytes key,
                         enum err status, struct tag tag)
{
    struct abd_note *n = notes_find(&a->once.notes, name, key);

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
        abd_clock_sweep_within(a, SETTLE_AFTER_NS +
                                      4 * (a->pace.round_trip_ns + abd_pace_flush_ns(a)));
    }
    return status;
}
