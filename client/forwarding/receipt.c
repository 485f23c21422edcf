// SPDX-License-Identifier: Apache-2.0
/*
 * The bytes of a receipt:
 *
 *   of a write         RECEIPT_OF_WRITE u8 | lane u64 | number u16 | end_ms u64 | key
 *                      A staged commit is a write of its commit key.
 *   of a transaction   RECEIPT_OF_TXN u8 | record u64 | number u32 | ticket u64 | proof u64
 */
#include "client/forwarding/receipt.h"

#include "client/client.h"
#include "client/core/core_intent.h"
#include "client/core/core_reserve.h"
#include "client/status.h"
#include "client/txn/transaction.h"
#include "common/check.h"
#include "os/clock.h"
#include "trusted/wire/commit_wire.h"

#include <stdlib.h>

enum { RECEIPT_OF_WRITE = 1, RECEIPT_OF_TXN };
enum { WRITE_HEAD_LEN = 1 + 8 + 2 + 8, TXN_LEN = 1 + 8 + 4 + 8 + 8 };

struct receipt {
    struct avo_client *client;
    bool is_of_txn;
    union {
        struct core_reservation write;
        struct txn_receipt txn;
    };
    size_t n;
    uint8_t bytes[];
};

/* NULL: out of memory. */
static struct receipt *new_receipt(struct avo_client *c, size_t n)
{
    struct receipt *r = malloc(sizeof(*r) + n);

    if (r != NULL) {
        r->client = c;
        r->is_of_txn = false;
        r->n = n;
    }
    return r;
}

static enum avo_status discard(struct receipt *r, enum err why)
{
    free(r);
    return status_of(why);
}

/* ---- the issuer ---- */

/* The life of the write, which long values extend (CLI-1), and up to a second in which it may wait
 * for its start. A coordinator refuses an end that is much further ahead (ONCE-2). */
static uint32_t life_ms_of(const struct avo_client *c, const struct avo_request *write)
{
    enum { WAIT_MS_MAX = 1000 };
    const uint64_t ms = UINT64_C(1000000);
    const uint32_t timeout_ms = c->options.timeout_ms;
    const size_t bytes = write->key_len + TAG_WIRE_LEN + write->value_len;

    return timeout_ms + (uint32_t)(core_allowance_ns(c->core, bytes, timeout_ms * ms) / ms) +
           (timeout_ms < WAIT_MS_MAX ? timeout_ms : WAIT_MS_MAX);
}

static void put_write(struct writer *w, const struct write_name *name, struct bytes key)
{
    put_u8(w, RECEIPT_OF_WRITE);
    put_u64(w, name->lane);
    put_u16(w, name->number);
    put_u64(w, name->end_ms);
    put_bytes(w, key);
}

enum avo_status receipt_issue_for_write(struct avo_client *c, const struct avo_request *write,
                                        struct receipt **ret)
{
    const struct bytes key = {write->key, write->key_len};
    struct receipt *r = new_receipt(c, WRITE_HEAD_LEN + key.n);
    const enum err err =
        r == NULL ? ERR_FULL
                  : core_reserve(c->core, clock_now_ns(), key, life_ms_of(c, write), &r->write);
    struct writer w;

    if (err != OK) {
        return discard(r, err);
    }
    w = (struct writer){.to = {r->bytes, r->n}};
    put_write(&w, &r->write.name, key);
    *ret = r;
    return AVO_OK;
}

enum avo_status receipt_issue_for_txn(struct avo_txn *t, struct receipt **ret)
{
    struct receipt *r = new_receipt(t->client, WRITE_HEAD_LEN + TXN_RECORD_KEY_LEN);
    const enum err err = r == NULL ? ERR_FULL : txn_issue_receipt(t->life, &r->txn);
    struct writer w;

    if (err != OK) {
        return discard(r, err);
    }
    w = (struct writer){.to = {r->bytes, r->n}};
    if (r->txn.reservation.lane != NULL) {
        uint8_t key[TXN_RECORD_KEY_LEN];

        put_write(&w, &r->txn.reservation.name, commit_key_write(r->txn.commit_slot, key));
    } else {
        put_u8(&w, RECEIPT_OF_TXN);
        put_u64(&w, r->txn.notice.record);
        put_u32(&w, r->txn.notice.number);
        put_u64(&w, r->txn.notice.ticket);
        put_u64(&w, r->txn.commit_proof);
    }
    r->is_of_txn = true;
    r->n = w.len;
    *ret = r;
    return AVO_OK;
}

enum avo_status receipt_start_clock_read(struct avo_client *c, struct bytes key, uint64_t user)
{
    return client_submit(
        c, &(struct core_request){
               .op = CLIENT_CLOCK, .timeout_ms = c->options.timeout_ms, .user = user, .key = key});
}

struct bytes receipt_bytes(const struct receipt *r)
{
    return (struct bytes){r->bytes, r->n};
}

enum avo_status receipt_start_write(struct receipt *r, const struct avo_request *write,
                                    uint64_t user)
{
    CHECK(!r->is_of_txn && write->when != AVO_ALWAYS);
    return client_start_named(r->client, write, &r->write.name, user);
}

void receipt_release_commit(struct receipt *r, bool may_commit)
{
    CHECK(r->is_of_txn);
    txn_release_commit(&r->txn, may_commit);
}

void receipt_close(struct receipt *r, bool is_settled)
{
    if (!r->is_of_txn) {
        core_unreserve(r->client->core, &r->write, is_settled);
    } else {
        txn_close_receipt(r->client->txns, &r->txn, is_settled);
    }
    free(r);
}

/* ---- those who are told of it ---- */

void receipt_note_commit(struct avo_client *c, struct bytes receipt, struct bytes key)
{
    if (receipt.n == TXN_LEN && receipt.p[0] == RECEIPT_OF_TXN) {
        core_note_commit(c->core, key,
                         get_u64(&(struct reader){.rest = {receipt.p + TXN_LEN - 8, 8}}));
    }
}

/* ONCE-7: this repeats the write with a condition that no key meets. It gets the verdict on the
 * write if there is one, and otherwise makes "refused" the verdict. */
static enum avo_status inquire_write(struct avo_client *c, struct reader *r, uint64_t user)
{
    struct avo_request q = {.op = AVO_EXPIRE,
                            .flags = AVO_ANY_KIND,
                            .when = AVO_IF_VERSION,
                            .version = {.ts = UINT64_MAX, .writer = 1}};
    struct write_name name = {.lane = get_u64(r), .claim = 1};

    name.number = get_u16(r);
    name.end_ms = get_u64(r);
    q.key = r->rest.p;
    q.key_len = r->rest.n;
    if (name.lane % 2 == 0) {
        return AVO_USAGE;
    }
    if (is_commit_key(r->rest)) {
        return client_submit(c, &(struct core_request){.op = CLIENT_RMW,
                                                       .rmw = CLIENT_RMW_COMMIT,
                                                       .timeout_ms = c->options.timeout_ms,
                                                       .user = user,
                                                       .key = r->rest,
                                                       .name = &name});
    }
    return client_start_named(c, &q, &name, user);
}

static struct txn_notice get_notice(struct reader *r)
{
    struct txn_notice n = {.record = get_u64(r)};

    n.number = get_u32(r);
    n.ticket = get_u64(r);
    return n;
}

/* TXN-5 */
static enum avo_status inquire_txn(struct avo_client *c, struct reader *r, uint64_t user)
{
    uint8_t key[TXN_RECORD_KEY_LEN], room[TXN_PLACE_LEN];
    const struct txn_step step = {.kind = TXN_ABORT, .notice = get_notice(r)};

    return client_submit(c, &(struct core_request){.op = CLIENT_RMW,
                                                   .rmw = CLIENT_RMW_TXN,
                                                   .timeout_ms = c->options.timeout_ms,
                                                   .user = user,
                                                   .key = txn_record_key(step.notice.record, key),
                                                   .value = txn_step_encode(&step, room)});
}

enum avo_status receipt_start_inquiry(struct avo_client *c, struct bytes receipt, uint64_t user)
{
    struct reader r = {.rest = receipt};
    const uint8_t kind = get_u8(&r);

    if (kind == RECEIPT_OF_WRITE && receipt.n > WRITE_HEAD_LEN) {
        return inquire_write(c, &r, user);
    }
    return kind == RECEIPT_OF_TXN && receipt.n == TXN_LEN ? inquire_txn(c, &r, user) : AVO_USAGE;
}

/* A repetition ends with one of these only as a verdict, which may be that of the issuer's own. */
static bool is_refusal(enum avo_status status)
{
    return status == AVO_MISMATCH || status == AVO_NOT_FOUND || status == AVO_INTEGRITY ||
           status == AVO_OVERFLOW || status == AVO_ENCLAVE_MEMORY || status == AVO_HOST_MEMORY;
}

enum receipt_outcome receipt_outcome(struct avo_client *c, struct bytes receipt,
                                     const struct avo_result *inquiry)
{
    struct reader r = {.rest = receipt};
    struct txn_notice notice;
    uint64_t proof;

    if (get_u8(&r) != RECEIPT_OF_TXN || receipt.n != TXN_LEN) {
        return inquiry->status == AVO_OK     ? RECEIPT_COMMITTED
               : is_refusal(inquiry->status) ? RECEIPT_ABORTED
                                             : RECEIPT_UNKNOWN;
    }
    proof = get_u64(&(struct reader){.rest = {inquiry->value, inquiry->value_len}});
    if (inquiry->status != AVO_OK || proof % 2 == 0) { /* An even proof says: no record (TXN-19). */
        return RECEIPT_UNKNOWN;
    }
    notice = get_notice(&r);
    core_note_outcome(c->core, &notice, proof); /* The issuer may have left intents behind. */
    return proof == get_u64(&r) ? RECEIPT_COMMITTED : RECEIPT_ABORTED;
}
