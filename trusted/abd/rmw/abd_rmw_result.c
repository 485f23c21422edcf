// SPDX-License-Identifier: Apache-2.0
/* What a read-modify-write proposes for its base, and what it answers in the end. */
#include "trusted/abd/rmw/abd_txn.h"
#include "trusted/wire/key_space.h"

struct tag abd_lease_of(const struct abd_op *op)
{
    const struct value_head h = value_head_decode(op->value);

    return value_lease(op->vote.tag, &h);
}

static bool is_judged(const struct abd_op *op)
{
    return tag_compare(op->rmw->expiry.judged, abd_lease_of(op)) == 0;
}

bool abd_expiry_is_open(const struct abd_op *op)
{
    const struct abd_rmw *rmw = op->rmw;

    return abd_has_lease(op) && !is_judged(op) &&
           (op->vote.due || rmw->expiry.suspected ||
            (rmw->request.terms.flags & CLIENT_RETURN_TTL) != 0);
}

static uint64_t expected_ms_of(const struct abd_op *op)
{
    const struct client_terms *t = &op->rmw->request.terms;

    return (t->flags & CLIENT_IF_TIME_LEFT) != 0 ? t->ttl_ms : 0;
}

bool abd_expiry_is_unchecked(const struct abd_op *op)
{
    return expected_ms_of(op) != 0 && abd_has_lease(op) && !is_judged(op);
}

/* EXP-11. Until a majority has judged the lease, this replica's timer is the first of two. */
static bool has_expected_time(struct abd *a, const struct abd_op *op)
{
    return expected_ms_of(op) == 0 ||
           (abd_has_lease(op) &&
            time_left_agrees(expected_ms_of(op),
                             is_judged(op) ? op->rmw->expiry.left_ms
                                           : abd_show_time_left(a, abd_key(op)),
                             a->pace.round_trip_ns));
}

static bool has_expired(const struct abd_op *op)
{
    return abd_has_lease(op) && is_judged(op) && op->rmw->expiry.left_ms == 0;
}

static bool keeps_lease(const struct client_request *r)
{
    return (r->terms.flags & (CLIENT_KEEP_TTL | CLIENT_TTL_IF_NEW)) != 0 ||
           (r->terms.ttl_ms == 0 && rmw_rules[r->rmw].keeps_ttl);
}

/* EXP-5: the result goes on with the lease of its base, or begins one; ttl_ms 0: it has none. */
static struct value_head next_head(struct abd_op *op)
{
    struct abd_rmw *rmw = op->rmw;
    struct value_head h = {0};

    if (rmw->was_absent || !keeps_lease(&rmw->request)) {
        h.watch = stopwatch_sent_at(rmw->request.terms.sent_date_ms);
        h.since = rmw->base.rmwc + 1;
        h.ttl_ms = rmw->expiry.reply_ms = rmw->request.terms.ttl_ms;
    } else if (op->vote.headed) {
        h = value_head_decode(op->value);
        h.watch = (struct stopwatch){.ends_ms = expected_ms_of(op)};
        h.undone = 0;
    }
    h.kind =
        rmw->request.rmw == CLIENT_RMW_EXPIRE ? abd_kind(op) : rmw->request.terms.kind; /* KND-1 */
    return h;
}

/* ONCE-4: tells the acceptors what to note as the answer. */
static struct write_name name_of_proposal(const struct abd_op *op)
{
    const struct abd_rmw *rmw = op->rmw;
    struct write_name name = op->name;

    if (!is_named(&name) || rmw->expiry.reaping) {
        return (struct write_name){0};
    }
    if (rmw->request.rmw == CLIENT_RMW_INCR) {
        name.use = NAME_NOTE_NEW;
    } else if (!rmw->was_absent && rmw->request.rmw != CLIENT_RMW_TXN &&
               rmw_rule_of(rmw->request.rmw, &rmw->request.terms).result == RMW_RESULT_OLD_VALUE) {
        name.use = NAME_NOTE_OLD;
    }
    return name;
}

static enum err set_proposal(struct abd *a, struct abd_op *op, const struct abd_eval *result,
                             const struct value_head *h, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    bool headed =
        (h->ttl_ms != 0 || h->undone != 0 || h->is_intent || h->kind != 0) && !result->tombstone;
    uint8_t head[VALUE_HEAD_LEN];
    const struct bytes parts[3] = {
        {head, headed ? sizeof(head) : 0}, result->parts[0], result->parts[1]};
    size_t len = parts[0].n + parts[1].n + parts[2].n;

    /* A value with a lease leaves one successor for its tombstone. */
    if (!abd_has_successors(rmw->base, headed ? 2 : 1) ||
        (headed && value_lease_age(tag_after(rmw->base, 1), h) == UINT32_MAX)) {
        return ERR_OVERFLOW;
    }
    if (len > VALUE_MAX) {
        return ERR_TOO_BIG;
    }
    if (headed) {
        value_head_encode(h, head);
    }
    rmw->own.tombstone = result->tombstone;
    rmw->own.headed = headed;
    rmw->own.name = name_of_proposal(op);
    if (!result->is_admitted) {
        enum store_need need = result->tombstone ? STORE_NEED_DELETE : result->need;
        enum err verdict = store_admit(a->store, abd_key(op), need, len);

        TRY(abd_admit(a, verdict, h->ttl_ms != 0 && rmw->was_absent, len, op->expires_at_ns));
    }
    return abd_rmw_set_value(a, &rmw->own, parts, out);
}

static enum err evaluate(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    bool expired = has_expired(op);
    const uint8_t kind = expired ? 0 : abd_kind(op);
    struct abd_eval_in in = {.request = &rmw->request,
                             .absent = expired || op->vote.tombstone || tag_is_zero(op->vote.tag),
                             .kind = kind,
                             .is_guarded_page =
                                 kind != 0 && key_space_has_pages(key_space_of(abd_key(op))),
                             .tag = abd_version(op),
                             .value = abd_body(op),
                             .value_max = a->config.value_max};
    struct abd_eval result;
    struct value_head h = {0};
    bool is_txn = rmw->request.rmw == CLIENT_RMW_TXN || abd_has_intent(op);
    enum err err = is_txn ? abd_txn_evaluate(a, op, &in, &result, &h) : abd_evaluate(&in, &result);

    if (err == OK && !has_expected_time(a, op)) {
        err = ERR_MISMATCH;
    }
    if (tag_compare(rmw->base, op->vote.tag) != 0) {
        rmw->outbid = 0; /* that was another instance */
        rmw->base = op->vote.tag;
    }
    rmw->was_absent = in.absent;
    rmw->text_len = result.text_len;
    memcpy(rmw->text, result.text, sizeof(rmw->text));
    rmw->expiry.reply_ms = abd_has_lease(op) ? rmw->expiry.left_ms : 0;
    /* EXP-3: nobody is told that the key has gone before its tombstone is decided. */
    rmw->expiry.reaping =
        expired && err == ERR_NOT_FOUND && !abd_has_plant(a, ABD_PLANT_GONE_UNWRITTEN);
    if (rmw->expiry.reaping) {
        return set_proposal(a, op, &(struct abd_eval){.tombstone = true}, &h, out);
    }
    if (err == OK && !is_txn) {
        h = next_head(op);
        result.need = rmw->request.rmw == CLIENT_RMW_EXPIRE ? STORE_NEED_TTL : STORE_NEED_WRITE;
    }
    return err == OK ? set_proposal(a, op, &result, &h, out) : err;
}

/* TXN-28: evaluates the operation on what SETTLE would make of its base, and skips that tag. A
 * lease that was kept may have ended under the intent, which only a majority can tell (EXP-4). */
static NOINLINE bool settles_first(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    const uint64_t outbid = tag_compare(rmw->base, op->vote.tag) == 0 ? rmw->outbid : 0;
    struct abd_vote base;
    uint8_t *intent = op->value, *settled;
    struct abd_committed c;
    enum err err;

    if ((rmw->request.terms.flags & ~(CLIENT_KEEP_TTL | CLIENT_ANY_KIND)) != 0 ||
        !abd_txn_find_committed(a, abd_key(op), (struct bytes){intent, op->vote.value_len},
                                op->vote.tag, (uint64_t)rmw->request.delta, &c) ||
        c.keeps_lease || c.is_due ||
        (settled = heap_alloc(a->heap, VALUE_HEAD_LEN + c.value.n)) == NULL) {
        return false;
    }
    value_head_encode(&c.head, settled);
    bytes_copy(settled + VALUE_HEAD_LEN, c.value);
    base = op->vote;
    op->value = settled;
    op->vote.tag = c.tag;
    op->vote.tombstone = c.is_deleted;
    op->vote.headed = !c.is_deleted;
    op->vote.value_len = c.is_deleted ? 0 : (uint32_t)(VALUE_HEAD_LEN + c.value.n);
    err = evaluate(a, op, out);
    heap_free(a->heap, settled, VALUE_HEAD_LEN + c.value.n);
    op->value = intent;
    op->vote = base;
    rmw->base = base.tag;
    rmw->outbid = outbid;
    return err == OK;
}

enum err abd_rmw_evaluate(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    op->rmw->own.op.skipped = client_request_has_proof(&op->rmw->request) && abd_has_intent(op) &&
                              settles_first(a, op, out);
    return op->rmw->own.op.skipped != 0 ? OK : evaluate(a, op, out);
}

/* ---- the end ---- */

enum err abd_rmw_outcome(const struct abd_op *op, enum err status)
{
    if (op->rmw != NULL && op->rmw->finishes) {
        return ERR_INDETERMINATE;
    }
    return status != OK && op->rmw != NULL && !op->rmw->expiry.reaping &&
                   (op->rmw->in_doubt || op->rmw->decided)
               ? ERR_INDETERMINATE
               : status;
}

void abd_rmw_reply(struct abd *a, struct abd_op *op, struct client_response *ret)
{
    const struct abd_rmw *rmw = op->rmw;
    bool answered = rmw != NULL && (ret->status == OK || rmw->was_read);

    if (ret->status == ERR_INTENT) {
        abd_txn_reply(a, op, ret);
        return;
    }
    if (!answered) {
        return;
    }
    ret->tag = op->vote.tag;
    if ((rmw->request.terms.flags & CLIENT_RETURN_TTL) != 0 &&
        (ret->status == OK || ret->status == ERR_MISMATCH)) {
        ret->ttl_ms = rmw->expiry.reply_ms;
    }
    if (ret->status == ERR_WRONG_KIND) {
        ret->kind = abd_kind(op);
    } else if (ret->status == ERR_MISMATCH) {
        ret->kind = abd_kind(op);
        ret->status = rmw->request.op == CLIENT_GET ? OK : ERR_MISMATCH;
        ret->value = abd_body(op);
    } else if (ret->status == OK &&
               rmw_rule_of(rmw->request.rmw, &rmw->request.terms).result == RMW_RESULT_OLD_VALUE) {
        ret->absent = rmw->was_absent;
        ret->kind = rmw->was_absent ? 0 : abd_kind(op);
        ret->value = rmw->was_absent ? (struct bytes){0} : abd_body(op);
    } else if (ret->status == OK && rmw->text_len != 0) {
        memcpy(a->rmw.text, rmw->text, rmw->text_len);
        ret->value = (struct bytes){.p = a->rmw.text, .n = rmw->text_len};
    }
    if (rmw->request.rmw == CLIENT_RMW_TXN || (rmw->was_read && op->vote.headed)) {
        abd_txn_reply(a, op, ret);
    }
}
