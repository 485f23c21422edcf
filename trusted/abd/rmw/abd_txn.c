// SPDX-License-Identifier: Apache-2.0
/* What the steps of transactions make of intents and records, and what they answer. A step that has
 * nothing left to do evaluates to MISMATCH, which makes it a get (RMW-11), and answers OK. */
#include "trusted/abd/rmw/abd_txn.h"

/* TXN-17: for HOLD, PLACE, SETTLE and the tombstone of expiry. */
enum { SUCCESSORS_NEEDED = 4 };

/* ---- intents ---- */

static bool has_version(const struct abd_eval_in *in, struct tag version)
{
    return tag_compare(in->absent ? (struct tag){0} : in->tag, version) == 0;
}

/* TXN-2, TXN-14 */
static enum err place(const struct abd_op *op, struct abd_eval_in in, const struct txn_step *m,
                      struct abd_eval *ret, struct value_head *ret_head)
{
    const struct value_head h = abd_head(op);
    bool is_foreign = false;

    if (h.is_intent) {
        struct txn_step intent;

        txn_step_decode(in.value, &intent);
        is_foreign = intent.kind != TXN_HOLD || m->kind != TXN_PLACE ||
                     intent.commit_proof != m->commit_proof;
        in.absent = h.was_absent;
        in.value = intent.before;
    }
    /* No outcome of an intent brings a version back, so that is not worth waiting for. But it may
     * bring absence, or the version that a look has shown ahead of its SETTLE (TXN-28). */
    if ((m->flags & TXN_IF_VERSION) != 0 && !has_version(&in, m->version) &&
        !(is_foreign &&
          (tag_is_zero(m->version) || tag_compare(m->version, tag_after(op->vote.tag, 1)) == 0))) {
        return in.absent ? ERR_NOT_FOUND : ERR_MISMATCH;
    }
    if (is_foreign) {
        return ERR_INTENT;
    }
    if (in.request->old_max != 0 && !in.absent && in.value.n > in.request->old_max) {
        return ERR_BUSY; /* ABD-10 */
    }
    if (!abd_has_successors(op->vote.tag, SUCCESSORS_NEEDED) ||
        h.undone > UINT32_MAX - SUCCESSORS_NEEDED ||
        value_lease_age(op->vote.tag, &h) > UINT32_MAX - SUCCESSORS_NEEDED) {
        return ERR_OVERFLOW;
    }
    if (!in.absent) {
        *ret_head = (struct value_head){
            .since = h.since, .ttl_ms = h.ttl_ms, .undone = h.undone + 1, .kind = h.kind};
        ret->parts[0] = in.value;
    }
    ret->need = m->kind == TXN_HOLD || (m->flags & (TXN_DELETES | TXN_REMOVES)) != 0
                    ? STORE_NEED_DELETE
                    : STORE_NEED_WRITE;
    ret_head->watch = stopwatch_sent_at(in.request->terms.sent_date_ms);
    ret_head->is_intent = true;
    ret_head->was_absent = in.absent;
    ret->parts[1] = in.request->value;
    return OK;
}

static bool is_proven_absent(const struct abd *a, const struct txn_step *m)
{
    return a->config.absence != NULL &&
           txn_absence_is_proven(a->config.absence, &m->notice, m->proof);
}

/* TXN-7: the head of the value that a commit makes of the PLACE `intent`, which has this tag. */
static struct value_head committed_head(const struct value_head *h, const struct txn_step *intent,
                                        struct tag tag)
{
    const bool keeps_ttl = (intent->flags & TXN_KEEPS_TTL) != 0;

    return (struct value_head){.since = keeps_ttl ? h->since : tag.rmwc + 1,
                               .ttl_ms = keeps_ttl ? h->ttl_ms : intent->ttl_ms,
                               .kind = intent->flags >> TXN_KIND_SHIFT};
}

/* TXN-6, TXN-7. NOT_FOUND: the proof is not one of this intent. */
static enum err settle(const struct abd *a, const struct abd_op *op, const struct txn_step *m,
                       struct abd_eval *ret, struct value_head *ret_head)
{
    const struct value_head h = abd_head(op);
    struct txn_step intent;

    if (!h.is_intent) {
        return ERR_MISMATCH;
    }
    txn_step_decode(abd_body(op), &intent);
    if (intent.notice.ticket != m->notice.ticket || intent.notice.record != m->notice.record ||
        intent.notice.number != m->notice.number) {
        return ERR_MISMATCH;
    }
    if (m->proof != intent.commit_proof && m->proof != intent.proof && m->flags != TXN_FORCED &&
        !is_proven_absent(a, m)) {
        return ERR_NOT_FOUND;
    }
    *ret_head = (struct value_head){.since = h.since, .ttl_ms = h.ttl_ms, .kind = h.kind};
    if (m->proof != intent.commit_proof || intent.kind == TXN_HOLD) {
        ret_head->undone = abd_has_plant(a, ABD_PLANT_TXN_NEW_VERSION) ? 0 : h.undone + 1;
        ret->tombstone = h.was_absent;
        ret->parts[0] = intent.before;
        return OK;
    }
    *ret_head = committed_head(&h, &intent, op->vote.tag);
    ret->tombstone = (intent.flags & TXN_DELETES) != 0;
    ret->parts[0] = intent.value;
    return OK;
}

/* TXN-1, TXN-9. The `delta` of a scan's check is its own ticket, or a word of TXN-29. */
static enum err meet(const struct abd *a, const struct abd_op *op, const struct client_request *r)
{
    struct txn_step intent;

    txn_step_decode(abd_body(op), &intent);
    if (r->op == CLIENT_GET && ((uint64_t)r->delta == intent.notice.ticket ||
                                txn_word_passes((uint64_t)r->delta, intent.notice.ticket) ||
                                abd_has_plant(a, ABD_PLANT_TXN_READS_PAST))) {
        return abd_head(op).was_absent ? ERR_NOT_FOUND : ERR_MISMATCH;
    }
    return ERR_INTENT;
}

/* ---- intents that are known to be committed (TXN-28) ---- */

bool abd_txn_find_committed(struct abd *a, struct bytes key, struct bytes value, struct tag tag,
                            uint64_t proof, struct abd_committed *ret)
{
    const struct value_head h = value_head_decode(value.p);
    struct txn_step intent;

    txn_step_decode(value_body(true, value), &intent);
    *ret =
        (struct abd_committed){.tag = tag_after(tag, 1),
                               .head = committed_head(&h, &intent, tag),
                               .value = intent.value,
                               .is_deleted = (intent.flags & TXN_DELETES) != 0,
                               .keeps_lease = (intent.flags & TXN_KEEPS_TTL) != 0 && h.ttl_ms != 0};
    if (ret->keeps_lease) {
        ret->is_due = abd_is_due(a, key, HOLDS_RESPECTED);
    } else if (ret->head.ttl_ms != 0) {
        ret->left_ms = abd_time_left_after_commit(a, key, tag, ret->head.ttl_ms);
        ret->is_due = ret->left_ms == 0;
    }
    return intent.kind == TXN_PLACE && proof != 0 &&
           (intent.commit_proof == proof || abd_has_plant(a, ABD_PLANT_TXN_ANY_PROOF));
}

/* TXN-29 */
static struct bytes show_base(struct bytes value, struct tag tag, const struct txn_step *intent,
                              struct look_item *item)
{
    const struct value_head h = value_head_decode(value.p);

    *item = (struct look_item){.state = h.was_absent ? LOOK_TOMBSTONE : LOOK_LIVE,
                               .kind = h.kind,
                               .tag = tag_before(tag, h.undone)};
    return intent->before;
}

uint32_t abd_show_intent(struct abd *a, struct bytes key, uint64_t proof, struct mbytes room,
                         struct look_item *item, uint64_t *left_ms)
{
    struct bytes value = {.p = room.p}, shown;
    struct abd_committed c;
    struct txn_step intent;
    struct store_entry e;

    if (store_find(a->store, key, &e) != OK || e.value_len > room.n) {
        return 0;
    }
    value.n = e.value_len;
    txn_step_decode(value_body(true, value), &intent);
    if (txn_word_passes(proof, intent.notice.ticket)) {
        shown = show_base(value, e.tag, &intent, item);
    } else if (abd_txn_find_committed(a, key, value, e.tag, proof, &c) && !c.is_due) { /* EXP-4 */
        *item = (struct look_item){
            .state = c.is_deleted ? LOOK_TOMBSTONE : LOOK_LIVE, .kind = c.head.kind, .tag = c.tag};
        *left_ms = c.keeps_lease ? *left_ms : c.left_ms;
        shown = c.value;
    } else {
        return 0;
    }
    memmove(room.p, shown.p, shown.n);
    return (uint32_t)shown.n;
}

/* ---- records ---- */

struct record {
    const uint8_t *secret;
    uint32_t number;
    bool is_committed;
};

static void write_record(struct abd *a, const struct record *r, struct abd_eval *ret)
{
    struct writer w = {.to = {a->rmw.txn_text, sizeof(a->rmw.txn_text)}};

    put_bytes(&w, (struct bytes){r->secret, SIPHASH_KEY_LEN});
    put_u32(&w, r->number);
    put_u8(&w, r->is_committed);
    ret->parts[0] = (struct bytes){w.to.p, w.len};
}

/* TXN-15. The ticket shows that the number was used, so nobody moves a record past a commit. */
static bool is_entitled(const struct record *r, const struct txn_step *m, struct tag version)
{
    uint8_t differs = 0;

    if (m->kind == TXN_ABORT) {
        return m->notice.ticket == txn_word(r->secret, m->notice.number, TXN_TICKET);
    }
    if (m->flags == TXN_FORCED) {
        return m->notice.number == version.rmwc;
    }
    for (size_t i = 0; i < SIPHASH_KEY_LEN; i++) {
        differs |= r->secret[i] ^ m->secret[i];
    }
    return differs == 0;
}

static void answer_proof(uint64_t proof, struct abd_eval *ret)
{
    ret->text_len = sizeof(proof);
    put_u64(&(struct writer){.to = {ret->text, ret->text_len}}, proof);
}

/* TXN-19. The proof names the record that was read, whichever one the step claims to be about. */
static enum err answer_absence(const struct abd *a, struct bytes key, const struct txn_step *m,
                               struct abd_eval *ret)
{
    struct txn_notice attempt = m->notice;

    if (m->kind != TXN_ABORT || a->config.absence == NULL ||
        abd_has_plant(a, ABD_PLANT_TXN_ORPHANS_STAY)) {
        return ERR_NOT_FOUND;
    }
    if (!abd_has_plant(a, ABD_PLANT_TXN_ABSENCE_UNBOUND)) {
        attempt.record =
            get_u64(&(struct reader){.rest = {key.p + TXN_PREFIX_LEN, sizeof(uint64_t)}});
    }
    answer_proof(txn_absence_prove(a->config.absence, &attempt), ret);
    return ERR_MISMATCH;
}

/* TXN-4, TXN-5, TXN-11 */
static enum err change_record(struct abd *a, struct bytes key, const struct abd_eval_in *in,
                              const struct txn_step *m, struct abd_eval *ret)
{
    const uint32_t n = m->notice.number;
    struct reader from = {.rest = in->value};
    struct record r;
    bool writes;

    if (m->kind == TXN_OPEN) {
        write_record(a, &(struct record){.secret = m->secret}, ret);
        return in->absent ? OK : ERR_NOT_FOUND;
    }
    r.secret = get_bytes(&from, SIPHASH_KEY_LEN).p;
    r.number = get_u32(&from);
    r.is_committed = get_u8(&from) != 0;
    if (in->absent || !reader_done(&from) ||
        !(is_entitled(&r, m, in->tag) || abd_has_plant(a, ABD_PLANT_TXN_CLEARS_CHANGED))) {
        return answer_absence(a, key, m, ret);
    }
    if (m->kind == TXN_CLEAR) {
        ret->tombstone = true;
        return OK;
    }
    if (r.number < n && m->kind == TXN_HEARTBEAT) { /* TXN-22 */
        write_record(a, &r, ret);
        return OK;
    }
    if (r.number < n && m->flags == TXN_IF_IDLE && m->proof != txn_stamp(in->tag)) {
        answer_proof(txn_stamp(in->tag), ret);
        return ERR_MISMATCH;
    }
    writes = r.number < n || (abd_has_plant(a, ABD_PLANT_TXN_ABORT_LOSES) && r.number == n &&
                              m->kind == TXN_DECIDE);
    if (writes) {
        r.number = n;
        r.is_committed = m->kind == TXN_DECIDE;
        write_record(a, &r, ret);
    }
    answer_proof(
        txn_word(r.secret, n, r.number == n && r.is_committed ? TXN_COMMITTED : TXN_ABORTED), ret);
    return writes ? OK : ERR_MISMATCH;
}

enum err abd_txn_evaluate(struct abd *a, const struct abd_op *op, const struct abd_eval_in *in,
                          struct abd_eval *ret, struct value_head *ret_head)
{
    struct txn_step m;

    *ret = (struct abd_eval){0};
    if (in->request->rmw != CLIENT_RMW_TXN) {
        return meet(a, op, in->request);
    }
    txn_step_decode(in->request->value, &m);
    if (m.kind <= TXN_HOLD) {
        enum err err = place(op, *in, &m, ret, ret_head);

        if (abd_has_plant(a, ABD_PLANT_TXN_LOSES_LEASE)) {
            ret_head->ttl_ms = 0;
        }
        if (abd_has_plant(a, ABD_PLANT_TXN_LOSES_KIND)) {
            ret_head->kind = 0;
        }
        return err;
    }
    ret->is_admitted = m.kind != TXN_OPEN;
    ret->need = STORE_NEED_DELETE;
    return m.kind == TXN_SETTLE ? settle(a, op, &m, ret, ret_head)
                                : change_record(a, abd_key(op), in, &m, ret);
}

bool abd_txn_is_late_abort(const struct abd_op *op)
{
    struct txn_step m;

    if (op->rmw->request.rmw != CLIENT_RMW_TXN || op->rmw->was_absent) {
        return false;
    }
    txn_step_decode(op->rmw->request.value, &m);
    return m.kind == TXN_ABORT && m.flags == 0;
}

/* ---- replies ---- */

static void reply_to_step(struct abd *a, const struct abd_op *op, struct client_response *ret)
{
    const struct abd_rmw *rmw = op->rmw;
    const struct value_head h = abd_head(op);

    ret->tag = (struct tag){0};
    if (txn_kind_of(rmw->request.value) > TXN_HOLD) {
        ret->status = ret->status == ERR_MISMATCH ? OK : ret->status;
        ret->kind = 0;
        memcpy(a->rmw.txn_text, rmw->text, rmw->text_len);
        ret->value = (struct bytes){a->rmw.txn_text, ret->status == OK ? rmw->text_len : 0};
    } else if (ret->status != OK) {
        *ret = (struct client_response){.status = ret->status,
                                        .kind = ret->status == ERR_WRONG_KIND ? ret->kind : 0};
    } else if (rmw->own.op.skipped != 0) { /* TXN-28 */
        ret->tag = rmw->was_absent ? (struct tag){0} : tag_after(rmw->base, 1);
    } else if (!rmw->was_absent && !h.was_absent) {
        ret->tag = tag_before(rmw->base, h.undone);
    }
}

/* TXN-9: to its owner's scan an intent is what it stands on. */
static void show_old_value(struct abd *a, const struct abd_op *op, struct client_response *ret)
{
    const struct value_head h = abd_head(op);
    uint64_t left_ms = abd_lease_left(a, abd_key(op), abd_lease_of(op));
    struct txn_step intent;

    if (h.was_absent) {
        *ret = (struct client_response){.status = ERR_NOT_FOUND};
        return;
    }
    txn_step_decode(abd_body(op), &intent);
    ret->value = intent.before;
    ret->ttl_ms = left_ms < h.ttl_ms ? left_ms + 1 : h.ttl_ms;
}

void abd_txn_reply(struct abd *a, const struct abd_op *op, struct client_response *ret)
{
    if (ret->status == ERR_INTENT) {
        a->counters.intents_met++;
        memcpy(a->rmw.txn_text, txn_intent_notice((struct bytes){op->value, op->vote.value_len}).p,
               TXN_NOTICE_LEN);
        ret->value = (struct bytes){a->rmw.txn_text, TXN_NOTICE_LEN};
    } else if (op->rmw != NULL && op->rmw->request.rmw == CLIENT_RMW_TXN) {
        uint8_t done = ret->status == OK ? txn_kind_of(op->rmw->request.value) : 0;

        a->counters.txn_commits += done == TXN_DECIDE;
        a->counters.txn_aborts += done == TXN_ABORT;
        a->counters.txn_steps++;
        reply_to_step(a, op, ret);
    } else {
        ret->tag = abd_version(op);
        /* A named write that was claimed meanwhile ends INDETERMINATE, not INTENT. */
        if (abd_has_intent(op) && (ret->status == OK || ret->status == ERR_NOT_FOUND)) {
            show_old_value(a, op, ret);
        }
    }
}
