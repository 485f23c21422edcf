// SPDX-License-Identifier: Apache-2.0
/* What a batch answers when all of its items are closed. */
#include "common/check.h"
#include "trusted/abd/batch/abd_batch.h"

/* Calls of PUSH go on for a while, so that slow replicas converge (ABD-14). */
static void batch_end(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    if (b->phase == BATCH_PUSH_ROUND) {
        abd_batch_linger(a, b);
        return;
    }
    abd_batch_drop(a, b, out);
}

void abd_batch_reply(struct abd *a, struct abd_batch *b, struct mbytes body, struct abd_out *out)
{
    if (b->needs_flush) {
        abd_need_flush(a, (struct bytes){0});
    }
    abd_reply_now(a, b->user, OK, out);
    out->reply.response.value = (struct bytes){.p = body.p, .n = body.n};
    batch_end(a, b, out);
}

void abd_batch_fail(struct abd *a, struct abd_batch *b, enum err why, struct abd_out *out)
{
    if (b->kind == BATCH_KIND_SYNC) {
        abd_sync_failed(a, b, out);
        return;
    }
    if (b->kind == BATCH_KIND_COLLECT) {
        abd_collect_failed(a, b, out);
        return;
    }
    if (b->kind >= BATCH_KIND_EXPIRE) {
        b->has_failed = true;
        abd_batch_finish(a, b, out);
        return;
    }
    if (abd_is_reaping(b)) {
        abd_reap_give_up(a, b);
    }
    abd_reply_now(a, b->user, why, out);
    batch_end(a, b, out);
}

/* TXN-22: the keys that hold an intent, from the first one on, as far as they fit. */
static void put_intents(const struct abd_batch *b, struct writer *w)
{
    struct writer count = *w;
    uint16_t n = 0;

    put_u16(w, 0);
    for (uint32_t i = b->intent_at - 1; i < b->items_n && n < BATCH_KEYS_MAX; i++) {
        const struct batch_item item = {.key = item_key(b, &b->items[i])};

        if (b->items[i].is_intent && w->len + batch_item_len(BATCH_MGET, &item) <= w->to.n) {
            batch_item_put(w, BATCH_MGET, &item);
            n++;
        }
    }
    put_u16(&count, n);
}

void abd_batch_fail_at(struct abd *a, struct abd_batch *b, uint32_t item, struct abd_out *out)
{
    enum { KEYS_BYTES = 16 * KEY_MAX };
    const struct bytes key = item_key(b, &b->items[item]);
    struct writer w = {.to.n = TXN_NOTICE_LEN + (b->intents ? KEYS_BYTES : key.n)};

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
    if (b->intents) {
        put_intents(b, &w);
    } else {
        put_bytes(&w, key);
    }
    abd_batch_reply(a, b, (struct mbytes){w.to.p, w.len}, out);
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

        if (m->status == OK && m->value_kind != 0) { /* KND-2 */
            m->status = ERR_WRONG_KIND;
        }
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
        struct batch_item wire = {.state = (uint8_t)abd_status_for_client(m->status)};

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
    bool lacks_room = false;

    put_u16(&w, (uint16_t)b->items_n);
    for (uint32_t i = 0; i < b->items_n; i++) {
        const struct abd_item *m = &b->items[i];
        enum err status = (enum err)m->status;

        if (is_named(&m->vote.origin)) {
            status = abd_attempt_end(a, &m->vote.origin, item_key(b, m), status, m->vote.tag);
        }
        lacks_room |= status == ERR_HOST_MEMORY || status == ERR_ENCLAVE_MEMORY;
        put_u8(&w, (uint8_t)abd_status_for_client(status));
    }
    CHECK(!w.failed);
    abd_batch_reply(a, b, (struct mbytes){a->states, w.len}, out);
    out->reply.has_item_without_room = lacks_room;
}

void abd_batch_finish(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    bool is_read = b->kind == BATCH_KIND_SCAN || b->kind == BATCH_KIND_MGET;

    if (is_read && b->phase != BATCH_CHECKING && abd_batch_check_leases(a, b, out)) {
        return;
    }
    if (b->kind == BATCH_KIND_SCAN) {
        abd_scan_finish(a, b, out);
    } else if (b->kind == BATCH_KIND_SYNC) {
        abd_sync_finish(a, b, out);
    } else if (b->kind == BATCH_KIND_COLLECT) {
        abd_collect_established(a, b, out);
    } else if (b->kind >= BATCH_KIND_EXPIRE) {
        abd_reclaim_ended(a, b, out);
        batch_end(a, b, out);
    } else if (b->kind == BATCH_KIND_MGET) {
        finish_mget(a, b, out);
    } else {
        finish_mput(a, b, out);
    }
}
