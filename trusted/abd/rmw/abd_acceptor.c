// SPDX-License-Identifier: Apache-2.0
/* The acceptor's half of read-modify-write: answers to PREPARE, ACCEPT and COMMIT. */
#include "trusted/abd/rmw/abd_record.h"

static void closed(struct abd *a, uint8_t from, const struct peer_ask *ask,
                   const struct store_entry *e, struct abd_out *out, struct peer_answer *ret)
{
    struct bytes value;

    ret->instance = PEER_CLOSED;
    ret->tag = e->tag;
    abd_recall(a, ask->op, ret);
    if (from == a->config.self || ask->kind != PEER_PREPARE) {
        return;
    }
    ret->name = abd_origin(a, ask->key, e->tag);
    if (e->tombstone) {
        ret->value_given = ret->tombstone = true;
    } else if (abd_read_lent(a, ask->key, HOLDS_RESPECTED, e, &value, out) == OK) {
        ret->value_given = true;
        ret->headed = e->headed;
        ret->value = value;
    }
}

static void on_prepare(struct record *r, const struct peer_ask *ask, bool readable,
                       struct peer_answer *ret)
{
    if (ask->ballot < r->promised) {
        ret->instance = PEER_OUTBID;
        ret->ballot = r->promised;
        return;
    }
    r->promised = ask->ballot;
    ret->instance = PEER_PROMISED;
    ret->holds_base = readable;
    if (r->ballot != 0) {
        ret->ballot = r->ballot;
        ret->op = r->op;
        ret->name = r->name;
        ret->value_given = true;
        ret->tombstone = r->tombstone;
        ret->headed = r->headed;
        ret->value = (struct bytes){.p = r->value_len == 0 ? NULL : r->value, .n = r->value_len};
    }
}

/* Keeps what the instance of ACCEPT or COMMIT has decided. `value` is NULL if it is closed here. */
static enum err keep_decided(struct abd *a, const struct peer_ask *ask, enum value_form form,
                             const struct bytes *value, struct abd_out *out)
{
    const struct tag tag = abd_successor(ask->tag, ask->op);
    struct store_write w = {.tag = tag, .key = ask->key, .form = form};
    struct abd_note *n = NULL;

    if (is_named(&ask->name)) {
        TRY(abd_pass_begin(a, &ask->name, ask->key, tag, &n));
    }
    if (value != NULL) {
        w.value = *value;
        TRY(abd_keep(a, &w, out));
    }
    return abd_pass_end(a, n, &ask->name, tag, w.applied, w.holds);
}

/* RMW-18: it was decided here, by this replica's own voice. Without room the asker commits it. */
static void apply_at_once(struct abd *a, struct record *r, const struct peer_ask *ask,
                          struct abd_out *out, struct peer_answer *ret)
{
    if (keep_decided(a, ask, FORM_OF(ask), &ask->value, out) == OK) {
        abd_remember(a, ask->op, false, true);
        record_drop(a, r);
        ret->committed = true;
    }
}

static enum err on_accept(struct abd *a, uint8_t from, struct record *r, const struct peer_ask *ask,
                          struct abd_out *out, struct peer_answer *ret)
{
    if (ask->ballot < r->promised) {
        ret->instance = PEER_OUTBID;
        ret->ballot = r->promised;
        return OK;
    }
    TRY(abd_memory_need(a, ask->op));
    TRY(record_accept(a, r, ask, out));
    abd_remember(a, ask->op, from != ask->op.owner || ask->name.claim != 0, false);
    ret->instance = PEER_ACCEPTED;
    if (ask->decides && a->quorum.need == 2 && from < NODES_MAX &&
        (a->quorum.voters & abd_bit(from)) != 0) {
        apply_at_once(a, r, ask, out, ret);
    }
    return OK;
}

/* RMW-6 */
static enum err on_commit(struct abd *a, const struct peer_ask *ask, struct abd_out *out)
{
    struct record *r = record_find(a, ask->key, abd_key_hash(a, ask->key));
    bool is_ours = r != NULL && tag_compare(r->base, ask->tag) == 0;
    struct store_entry e;

    TRY(abd_memory_need(a, ask->op));
    if (ask->value_given) {
        TRY(keep_decided(a, ask, FORM_OF(ask), &ask->value, out));
    } else if (is_ours && r->ballot != 0 && rmw_id_equal(r->op, ask->op)) {
        TRY(keep_decided(a, ask, FORM_OF(r), &(struct bytes){r->value, r->value_len}, out));
    } else {
        TRY(abd_find(a, ask->key, &e));
        if (tag_compare(e.tag, ask->tag) <= 0) {
            /* No seed gets here: a decided operation is replaced only by itself, and its record
             * stays while the instance is open. */
            return ERR_MISMATCH;
        }
        TRY(keep_decided(a, ask, VALUE_PLAIN, NULL, out));
    }
    abd_remember(a, ask->op, false, true);
    if (is_ours) {
        record_drop(a, r);
    }
    return OK;
}

static enum err on_question(struct abd *a, uint8_t from, const struct peer_ask *ask,
                            struct abd_out *out, struct peer_answer *ret)
{
    struct store_entry e;
    struct record *r;
    int c;

    TRY(abd_acceptor_need(a));
    if (!abd_is_rmw_id(a, ask->op) || !abd_ballot_is_of(ask->ballot, a->config.epoch) ||
        !abd_has_successors(ask->tag, 1U + ask->op.skipped) ||
        (ask->kind != PEER_PREPARE &&
         !value_is_legal(FORM_OF(ask), ask->value, a->config.value_max))) {
        return ERR_MALFORMED;
    }
    if (!abd_tag_plausible(a, ask->key, ask->tag) ||
        (ask->kind != PEER_COMMIT && (a->quorum.voters & a->self_bit) == 0 &&
         from != a->config.self)) {
        return ERR_POLICY; /* who has no vote promises and accepts nothing (RMW-15) */
    }
    if (ask->kind == PEER_COMMIT) {
        *ret = (struct peer_answer){.kind = PEER_APPLIED};
        return on_commit(a, ask, out);
    }
    if (ask->kind == PEER_PREPARE && is_named(&ask->name) &&
        abd_claim_is_overtaken(a, &ask->name, ask->key)) {
        return ERR_REPLAY;
    }
    if (abd_gc_is_listed(a, ask->key)) {
        abd_gc_note_waiter(a);
        return ERR_BUSY; /* COL-5 */
    }
    TRY(abd_find(a, ask->key, &e));
    c = tag_compare(e.tag, ask->tag);
    if (c < 0) {
        return ERR_MISMATCH; /* RMW-3: the asker sends the base first */
    }
    *ret = (struct peer_answer){.kind = PEER_INSTANCE};
    if (c > 0) {
        closed(a, from, ask, &e, out, ret);
        return OK;
    }
    TRY(record_open(a, ask->key, abd_key_hash(a, ask->key), ask->tag, &r));
    if (ask->kind == PEER_ACCEPT) {
        return on_accept(a, from, r, ask, out, ret);
    }
    if (ask->ballot >= r->promised) {
        TRY(abd_plan_accept_rides(a, ask));
    }
    on_prepare(r, ask, !e.damaged, ret);
    if (is_named(&ret->name) && !is_same_write(&ret->name, &ask->name)) {
        abd_plan_hurry(a, &ret->name, ask->key);
    }
    /* An operation without an owner is of a batch, which has looked at the timer itself. */
    ret->due = e.headed && from != a->config.self && ask->op.owner != RMW_ORPHAN &&
               abd_is_due(a, ask->key, HOLDS_RESPECTED);
    return OK;
}

void abd_on_instance(struct abd *a, uint8_t from, const struct peer_ask *ask, struct abd_out *out,
                     struct peer_answer *ret)
{
    enum err err = on_question(a, from, ask, out, ret);

    if (err != OK) {
        *ret = (struct peer_answer){.kind = PEER_REFUSED, .err = err};
    } else if (from != a->config.self && ret->kind == PEER_INSTANCE) {
        abd_rmw_note_rival(a, ask->key, ret->instance);
    } else if (from != a->config.self && ask->kind == PEER_COMMIT && a->disk != NULL) {
        abd_rmw_note_commit(a, ask->key);
    }
}
