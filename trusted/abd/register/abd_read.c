// SPDX-License-Identifier: Apache-2.0
/* Gets: R1 finds the greatest tag of a majority, and R2 writes it back if no majority holds it. */
#include "common/reached.h"
#include "trusted/abd/register/abd_register.h"

static bool may_answer(const struct abd *a, const struct abd_op *op)
{
    if (abd_vote_is_held(&op->vote, a->quorum) || abd_has_plant(a, ABD_PLANT_NO_WRITE_BACK)) {
        return true;
    }
    /* With this plant peers that all lack the tag count as agreeing. */
    return abd_has_plant(a, ABD_PLANT_WRONG_AGREEMENT) && op->vote.holders == a->self_bit;
}

static void answer_or_write_back(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    enum err err = (op->vote.holders & a->self_bit) == 0 ? abd_hold_here(a, op, out) : OK;

    if (err == ERR_REPLAY) {
        abd_read_again(a, op, out);
        return;
    }
    if (may_answer(a, op)) {
        a->counters.reads_one_round += op->kind == ABD_OP_GET;
        REACHED_IF(op->kind == ABD_OP_GET, "coordinated get");
        abd_finish_read(a, op, out);
        return;
    }
    a->counters.write_backs++;
    REACHED("read with write-back");
    abd_op_enter(a, op, ABD_PHASE_APPLY, out);
    abd_pursue(a, op, out);
    if (err != OK && abd_on_refused(a, op, a->self_bit, err, out)) {
        return;
    }
    if (abd_has_plant(a, ABD_PLANT_EARLY_REPLY)) {
        abd_finish_read(a, op, out);
    }
}

/* ABD-30: a repair and the settlement of a named write ask about that very value. */
static bool may_skip_damaged(const struct abd_op *op)
{
    return op->kind == ABD_OP_RMW || (op->kind == ABD_OP_GET && op->repeat == NULL);
}

static void check_read(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    switch (abd_vote_read_state(a, &op->vote, a->quorum, may_skip_damaged(op))) {
    case ABD_READ_OPEN:
        break;
    case ABD_READ_UNREADABLE:
        abd_round_widen(a, &op->round);
        abd_pursue(a, op, out);
        break;
    case ABD_READ_DESTROYED:
        abd_finish(a, op, ERR_INTEGRITY, out);
        break;
    case ABD_READ_KNOWN:
        answer_or_write_back(a, op, out);
        break;
    }
}

/* This takes one search of the index unless the value is large. */
enum err abd_read_own(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    enum err err = ERR_TOO_BIG;

    for (size_t n = ABD_READ_ROOM; err == ERR_TOO_BIG; n = op->vote.value_len) {
        TRY(abd_op_reserve(a, op, n, out));
        err =
            abd_vote_read_own(a, &op->vote, abd_key(op), (struct mbytes){op->value, op->value_cap});
    }
    return err;
}

enum err abd_start_read(struct abd *a, struct abd_op *op, enum abd_op_kind kind,
                        struct abd_out *out)
{
    op->kind = (uint8_t)kind;
    abd_op_enter(a, op, ABD_PHASE_READ, out);
    TRY(abd_read_own(a, op, out));
    if (op->repeat != NULL && op->witnesses != 0) {
        abd_round_narrow(a, &op->round, op->witnesses & (uint8_t)~a->self_bit);
    } else {
        abd_round_choose(a, &op->round, a->quorum);
    }
    if (op->vote.damaged) {
        abd_round_widen(a, &op->round);
    }
    abd_pursue(a, op, out);
    check_read(a, op, out);
    return OK;
}

void abd_read_again(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    enum err err = abd_start_read(a, op, (enum abd_op_kind)op->kind, out);

    if (err != OK) {
        abd_finish(a, op, err, out);
    }
}

void abd_read_answer(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                     struct abd_out *out)
{
    const struct abd_held held = {m->holds, m->tombstone, m->headed, m->due,
                                  m->tag,   m->value,     m->name};

    if (!abd_vote_makes_sense(a, &op->vote, abd_key(op), &held)) {
        abd_no_vote(a, op, bit, out);
        return;
    }
    if (m->value.n != 0 && abd_vote_wants_value(&op->vote, &held)) {
        if (abd_op_reserve(a, op, m->value.n, out) != OK) {
            abd_finish(a, op, ERR_ENCLAVE_MEMORY, out);
            return;
        }
        memcpy(op->value, m->value.p, m->value.n);
    }
    abd_vote_take(a, &op->vote, bit, &held);
    check_read(a, op, out);
}

/* ---- repair ---- */

void abd_repair(struct abd *a, struct bytes key, struct abd_out *out)
{
    struct abd_op *op;

    for (uint16_t i = 0; i < a->reg.repairs_n; i++) {
        if (bytes_equal(abd_key(&a->ops[a->reg.repairs[i]]), key)) {
            return;
        }
    }
    /* Even a small pool keeps half of its places for clients. */
    if (a->reg.repairs_n == ABD_REPAIRS_MAX || 2U * a->reg.repairs_n >= a->config.ops_max ||
        abd_op_take(a, key, a->now_ns + ABD_REPAIR_NS, out, &op) != OK) {
        return;
    }
    a->reg.repairs[a->reg.repairs_n++] = abd_place(a, op);
    op->phase = ABD_PHASE_READ;
    if (abd_start_read(a, op, ABD_OP_REPAIR, out) != OK) {
        abd_finish(a, op, ERR_ENCLAVE_MEMORY, out);
    }
}

void abd_repair_ended(struct abd *a, const struct abd_op *op, enum err status)
{
    a->counters.repairs_failed += status != OK && status != ERR_NOT_FOUND;
    for (uint16_t i = 0; i < a->reg.repairs_n; i++) {
        if (a->reg.repairs[i] == abd_place(a, op)) {
            a->reg.repairs[i] = a->reg.repairs[--a->reg.repairs_n];
            return;
        }
    }
}
