// SPDX-License-Identifier: Apache-2.0
/* The commit of a transaction with one key, as one conditional write (TXN-10). */
#include "client/txn/txn_internal.h"

/* SPC-3: a full store refuses the same value once more, but it takes a new time to live. */
static bool only_sets_ttl(const struct txn_key *k)
{
    return k->knows_value && !k->is_absent && !k->write.is_delete && !k->write.keeps_ttl &&
           k->write.kind == k->value_kind && bytes_equal(k->value, k->write.value);
}

static enum err submit_alone(struct txns *x, struct job *j)
{
    const struct txn_key *k = (struct txn_key *)j;
    struct writer w = {.to.n = TAG_WIRE_LEN + k->write.value.n};
    struct core_request q = {
        .op = CLIENT_RMW,
        .rmw = k->write.is_delete ? CLIENT_RMW_DELETE : CLIENT_RMW_SET,
        .timeout_ms = txn_time_left(j->txn),
        .key = k->write.key,
        .value = k->write.value,
        .terms = {.ttl_ms = k->write.ttl_ms,
                  .sent_date_ms = k->write.sent_date_ms,
                  .flags = k->write.keeps_ttl ? CLIENT_KEEP_TTL : 0,
                  .kind = k->write.kind},
    };

    /* GW-33: a gateway deletes an absent key only to leave a tombstone. */
    if (k->is_read && k->is_absent && k->write.is_delete && j->txn->rank.is_of_proxy) {
        q.terms = (struct client_terms){.when = CLIENT_IF_ABSENT, .flags = CLIENT_EVEN_IF_ABSENT};
    } else if (k->is_read && !txn_has_plant(j->txn, CORE_PLANT_TXN_ALONE_BLIND)) {
        w.to.p = txn_alloc(j->txn, w.to.n);
        if (w.to.p == NULL) {
            return ERR_FULL;
        }
        put_tag(&w, txn_version_of(k));
        if (j->txn->rank.is_of_proxy && only_sets_ttl(k)) {
            q.rmw = CLIENT_RMW_EXPIRE;
            q.terms.kind = 0;
        } else {
            put_bytes(&w, k->write.value);
        }
        q.value = (struct bytes){w.to.p, w.len};
        q.expect_len = TAG_WIRE_LEN;
        q.terms.when = CLIENT_IF_VERSION;
        if (k->has_near_ttl) { /* EXP-11 */
            q.terms.flags |= CLIENT_IF_TIME_LEFT;
            q.terms.ttl_ms = txn_time_left_of(j->txn, k);
        }
    }
    return txn_job_submit(x, j, &q);
}

static void was_written(struct txns *x, struct job *j, const struct core_completion *done)
{
    const struct txn_key *k = (struct txn_key *)j;

    (void)x;
    if (done->status == OK ||
        (done->status == ERR_NOT_FOUND && k->write.is_delete && (k->is_absent || !k->is_read))) {
        j->txn->end.m.version = j->txn->rank.is_of_proxy ? done->tag : (struct tag){0};
        txn_succeed(j->txn);
    } else if (j->txn->only_removes &&
               (done->status == ERR_HOST_MEMORY || done->status == ERR_ENCLAVE_MEMORY)) {
        txn_count_fallback(j->txn); /* OBJ-7: only intents may use the reserve of a full store. */
        j->txn->state = TXN_OPENING;
    } else {
        txn_fail(j->txn, done->status, done->lacks);
    }
}

void txn_write_alone(struct txn *t)
{
    static const struct job_kind alone = {submit_alone, was_written};

    t->state = TXN_DECIDING;
    txn_job_start(t->txns, t, &t->keys->job, &alone);
}
