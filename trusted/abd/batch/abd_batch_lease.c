// SPDX-License-Identifier: Apache-2.0
/* The keys of a batch that are read again one by one, because they may have expired. */
#include "trusted/abd/batch/abd_batch.h"
#include "trusted/abd/expiry/abd_expiry.h"

/* TXN-7: turns the tag into the version. Returns false if the head is not here, or an intent's. */
static bool take_version(struct abd *a, const struct abd_batch *b, struct abd_item *m)
{
    struct value_head h;
    struct tag tag;

    if (m->vote.value_len != 0) {
        h = value_head_decode(item_value(b, m).p);
    } else if (store_head(a->store, item_key(b, m), &tag, &h) != OK ||
               tag_compare(tag, m->vote.tag) != 0) {
        return false;
    }
    m->vote.tag = tag_before(m->vote.tag, h.is_intent ? 0 : h.undone);
    return !h.is_intent;
}

static bool needs_check(struct abd *a, const struct abd_batch *b, struct abd_item *m)
{
    if (m->status != OK || batch_hides(b, item_key(b, m))) {
        return false;
    }
    if (m->vote.due || !m->vote.headed) {
        m->value_kind = 0;
        return m->vote.due;
    }
    if (m->vote.value_len != 0) {
        m->value_kind = value_kind(true, item_value(b, m).p);
        m->has_ttl = value_ttl_ms(item_value(b, m).p) != 0;
    } else if (tag_compare(m->vote.tag, m->vote.own) != 0) {
        return true;
    }
    return (b->ttls && m->has_ttl) ||
           ((b->versions || m->vote.value_len != 0) && !take_version(a, b, m));
}

/* EXP-8: marks the keys that are due. Returns true if they are enough for a batch. */
static bool choose_due(const struct abd *a, struct abd_batch *b)
{
    enum { DUE_MIN = 3 };
    size_t bytes = 0;
    uint32_t n = 0;

    for (uint32_t i = 0; i < b->items_n; i++) {
        struct abd_item *m = &b->items[i];

        m->asked = m->status == OK && m->vote.due && n < BATCH_KEYS_MAX && bytes < BATCH_BYTES / 2;
        bytes += m->asked ? m->key_len : 0;
        n += m->asked;
    }
    return n >= DUE_MIN && a->now_ns < b->expires_at_ns;
}

bool abd_batch_check_leases(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    if (!b->has_reaped && !b->spans_shards && (a->quorum.voters & a->self_bit) != 0 &&
        choose_due(a, b)) {
        abd_reap(a, b, out);
        return true;
    }
    for (uint32_t i = 0; i < b->items_n; i++) {
        struct abd_item *m = &b->items[i];
        struct abd_op *op;

        if (!needs_check(a, b, m)) {
            continue;
        }
        if (b->spans_shards) { /* Only the key's own shard can check it. */
            m->status = SCAN_BY_SHARD;
            continue;
        }
        if (b->phase != BATCH_CHECKING) {
            abd_round_next(a, &b->round, out);
            b->phase = BATCH_CHECKING;
        }
        m->status = ERR_BUSY; /* Unless the check ends in time, the client asks again. */
        if (abd_expiry_check(a, item_key(b, m), ABD_FOR_BATCH, b->expires_at_ns, out, &op) == OK) {
            op->user = b->round.cookie;
            op->needs_flush = b->needs_flush;
            op->rmw->expiry.item = i;
            op->rmw->request.delta =
                b->versions || b->met_key == txn_key_digest(item_key(b, m)) ? (int64_t)b->own : 0;
            b->checks_n++;
        }
    }
    return b->checks_n != 0;
}

static enum err take_checked(struct abd *a, struct abd_batch *b, struct abd_item *m,
                             const struct client_response *answer, struct abd_out *out)
{
    m->ttl_ms = answer->ttl_ms;
    m->value_kind = answer->kind;
    if (tag_compare(answer->tag, m->vote.tag) == 0 || (b->kind == BATCH_KIND_SCAN && !b->values)) {
        return OK;
    }
    if (b->bytes.n > 4 * BATCH_BYTES + a->config.value_max ||
        abd_buffer_room(a, &b->bytes, answer->value.n, out) != OK) {
        return ERR_BUSY;
    }
    m->vote.headed = false;
    m->vote.value_len = (uint32_t)answer->value.n;
    m->value_at = b->bytes.n;
    if (answer->value.n != 0) {
        memcpy(b->bytes.p + b->bytes.n, answer->value.p, answer->value.n);
    }
    b->bytes.n += m->vote.value_len;
    return OK;
}

void abd_batch_checked(struct abd *a, uint64_t cookie, uint32_t item,
                       const struct client_response *answer, struct abd_out *out)
{
    struct abd_batch *b = a->batch.places[abd_cookie_op(cookie) - OPS_MAX];
    struct abd_item *m;

    if (b == NULL || b->round.cookie != cookie) {
        return;
    }
    m = &b->items[item];
    if (answer->status == OK) {
        m->status = (uint8_t)take_checked(a, b, m, answer, out);
    } else if (answer->status == ERR_NOT_FOUND || answer->status == ERR_INTEGRITY) {
        m->status = (uint8_t)answer->status;
    } else if (answer->status == ERR_INTENT && (b->intent_at == 0 || item < b->intent_at)) {
        b->intent_at = item + 1;
        memcpy(b->notice, answer->value.p, TXN_NOTICE_LEN);
    }
    m->is_intent = answer->status == ERR_INTENT;
    m->vote.tag = answer->tag;
    if (--b->checks_n == 0) {
        b->expires_at_ns = a->now_ns; /* It answers in a step of its own. */
    }
}
