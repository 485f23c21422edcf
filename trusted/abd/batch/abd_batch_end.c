// SPDX-License-Identifier: Apache-2.0
/* What a batch answers when all of its items are closed. */
#include "common/check.h"
#include "trusted/abd/gc/abd_collect.h"
#include "trusted/abd/once/abd_once.h"
#include "trusted/abd/rmw/abd_rmw.h"

void abd_batch_fail_at(struct abd *a, struct abd_batch *b, uint32_t item, struct abd_out *out)
{
    const struct bytes key = item_key(b, &b->items[item]);
    struct writer w = {.to.n = TXN_NOTICE_LEN + key.n};

    if (b->intent_at != item + 1) {
        abd_batch_fail(a, b, (enum err)b->items[item].status, out);
        return;
    }
    w.to.p = abd_alloc(a, w.to.n, out);
    if (w.to.p == NULL) {
        abd_batch_fail(a, b, ERR_BUSY, out);
        return;
    }
    abd_lend(a, w.to.p, w.to.n);
    put_bytes(&w, (struct bytes){b->notice, TXN_NOTICE_LEN});
    put_bytes(&w, key);
    abd_batch_reply(a, b, w.to, out);
    out->reply.response.status = ERR_INTENT;
}

/* The statuses of all keys in the order asked, with the values as far as they fit. */
static void finish_mget(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    size_t cap = 2 + b->items_n * 5UL;
    struct writer w = {0};
    size_t bytes = 0;
    bool is_stuck = b->intent_at != 0;

    for (uint32_t i = 0; i < b->items_n; i++) {
        struct abd_item *m = &b->items[i];

        if (m->status == OK && bytes > 0 && bytes + m->vote.value_len > BATCH_BYTES) {
            m->status = ERR_BUSY;
        }
        bytes += m->status == OK ? m->vote.value_len : 0;
        is_stuck = is_stuck && m->status == ERR_BUSY;
    }
    if (is_stuck) { /* Otherwise the client comes back with the keys that are left. */
        abd_batch_fail_at(a, b, b->intent_at - 1, out);
        return;
    }
    cap += bytes;
    w.to = (struct mbytes){abd_alloc(a, cap, out), cap};
    if (w.to.p == NULL) {
        abd_batch_fail(a, b, ERR_ENCLAVE_MEMORY, out);
        return;
    }
    abd_lend(a, w.to.p, w.to.n);
    put_u16(&w, (uint16_t)b->items_n);
    for (uint32_t i = 0; i < b->items_n; i++) {
        const struct abd_item *m = &b->items[i];
        struct batch_item wire = {.state = m->status};

        if (m->status == OK) {
            wire.value = item_body(b, m);
        }
        batch_item_put(&w, BATCH_VALUES, &wire);
    }
    CHECK(!w.failed);
    abd_batch_reply(a, b, (struct mbytes){w.to.p, w.len}, out);
}

/* Needs no memory: it has been done. */
static void finish_mput(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    struct writer w = {.to = {a->states, sizeof(a->states)}};

    put_u16(&w, (uint16_t)b->items_n);
    for (uint32_t i = 0; i < b->items_n; i++) {
        const struct abd_item *m = &b->items[i];
        enum err status = (enum err)m->status;

        if (is_named(&m->vote.origin)) {
            status = abd_attempt_end(a, &m->vote.origin, item_key(b, m), status, m->vote.tag);
        }
        put_u8(&w, (uint8_t)status);
    }
    CHECK(!w.failed);
    abd_batch_reply(a, b, (struct mbytes){a->states, w.len}, out);
}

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
    return m->status == OK &&
           (m->vote.due ||
            (m->vote.headed &&
             (b->ttls || ((b->versions || m->vote.value_len != 0) && !take_version(a, b, m)))));
}

/* EXP-4: keys whose lease may be over, or whose time is asked for, are read again one by one.
 * So are intents. Returns true if the batch has to wait for that. */
static bool check_leases(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    for (uint32_t i = 0; i < b->items_n; i++) {
        struct abd_item *m = &b->items[i];
        struct abd_op *op;

        if (!needs_check(a, b, m)) {
            continue;
        }
        if (b->phase != BATCH_CHECKING) {
            abd_round_next(a, &b->round, out);
            b->phase = BATCH_CHECKING;
        }
        m->status = ERR_BUSY; /* Unless the check ends in time, the client asks again. */
        if (abd_expiry_check(a, item_key(b, m), ABD_FOR_BATCH, b->expires_at_ns, out, &op) == OK) {
            op->user = b->round.cookie;
            op->rmw->expiry.item = i;
            op->rmw->request.delta = (int64_t)b->own;
            b->checks_n++;
        }
    }
    return b->checks_n != 0;
}

static enum err take_checked(struct abd *a, struct abd_batch *b, struct abd_item *m,
                             const struct client_response *answer, struct abd_out *out)
{
    m->ttl_ms = answer->ttl_ms;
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
    struct abd_batch *b = a->batches[abd_cookie_op(cookie) - OPS_MAX];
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
    m->vote.tag = answer->tag;
    if (--b->checks_n == 0) {
        b->expires_at_ns = a->now_ns; /* It answers in a step of its own. */
    }
}

void abd_batch_finish(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    bool is_read = b->kind == BATCH_KIND_SCAN || b->kind == BATCH_KIND_MGET;

    if (is_read && b->phase != BATCH_CHECKING && check_leases(a, b, out)) {
        return;
    }
    if (b->kind == BATCH_KIND_SCAN) {
        abd_scan_finish(a, b, out);
    } else if (b->kind == BATCH_KIND_SYNC) {
        abd_sync_finish(a, b, out);
    } else if (b->kind == BATCH_KIND_COLLECT) {
        abd_collect_established(a, b, out);
    } else if (b->kind == BATCH_KIND_MGET) {
        finish_mget(a, b, out);
    } else {
        finish_mput(a, b, out);
    }
}
