// SPDX-License-Identifier: Apache-2.0
/* The calls avo_txn_*: they check their arguments, wait, and explain. The protocol is in txn.h. */
#include "client/txn/transaction.h"

#include "client/embed.h"
#include "client/profile.h"
#include "client/scan/scan_view.h"
#include "client/status.h"
#include "os/clock.h"
#include "trusted/crypto/entropy.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>

static const uint64_t MS = UINT64_C(1000000);
enum { CLOSE_MS = 1000 };

_Static_assert(AVO_TXN_KEYS_LIMIT == TXN_KEYS_MAX && AVO_TXN_BYTES_LIMIT == TXN_BYTES_MAX &&
                   AVO_TXN_KEYS_MAX == TXN_STEPS_MAX,
               "the same limits");

/* ---- the client's part ---- */

/* Like the client's heap, this memory stays out of core dumps. */
static void *map(size_t n)
{
    void *p = mmap(NULL, n, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    if (p == MAP_FAILED) {
        return NULL;
    }
    (void)madvise(p, n, MADV_DONTDUMP);
    return p;
}

static void unmap(void *p, size_t n)
{
    (void)munmap(p, n);
}

static enum avo_status need_txns(struct avo_client *c)
{
    enum avo_status status = client_admit(c, 0);
    struct txns_config k;

    if (status != AVO_OK || c->txns != NULL) {
        return status;
    }
    k = (struct txns_config){.core = c->core, .heap = c->heap};
    entropy_fill(k.secret, sizeof(k.secret));
    status = transaction_explain_failure(c, txns_init(&k, &c->txns), 0);
    if (status == AVO_OK) {
        txns_use_memory(c->txns, map, unmap);
    }
    return status;
}

/* Moves packets until `is_done`, and returns false if `until_ns` came first. */
static bool run_until(struct avo_client *c, bool (*is_done)(void *), void *arg, uint64_t until_ns)
{
    for (;;) {
        uint64_t now_ns = clock_now_ns();
        bool has_come;

        client_serve(c, now_ns);
        client_calls_serve(c);
        has_come = is_done(arg);
        if (has_come || now_ns >= until_ns) {
            client_arm(c, now_ns);
            return has_come;
        }
        client_wait(c, now_ns, until_ns);
    }
}

static bool is_idle(void *client)
{
    const struct avo_client *c = client;

    return txns_are_idle(c->txns) || core_sessions_up(c->core) == 0;
}

void client_end_txns(struct avo_client *c)
{
    if (c->txns != NULL) {
        txns_abort_all(c->txns);
        txns_retire(c->txns);
        /* The intents of a large transaction take longer, and are settled while that goes on. */
        for (uint32_t left = txns_steps_left(c->txns);
             !run_until(c, is_idle, c, clock_now_ns() + CLOSE_MS * MS) && left > TXN_STEPS_MAX &&
             txns_steps_left(c->txns) < left;) {
            left = txns_steps_left(c->txns);
        }
    }
}

enum avo_status client_start_sweep(struct avo_client *c)
{
    enum avo_status status = need_txns(c);

    return status != AVO_OK ? status
                            : status_of(txns_sweep(c->txns, true, c->options.timeout_ms, 0));
}

uint32_t client_records_left(const struct avo_client *c)
{
    return c->txns == NULL ? 0 : txns_records_left(c->txns);
}

/* ---- life ---- */

static bool has_client(const struct avo_txn *t)
{
    return t != NULL && t->client != NULL && !client_is_dead(t->client);
}

static enum avo_status failure_of(const struct avo_txn *t)
{
    uint8_t lacks;
    enum err err = txn_failure(t->life, &lacks);

    if (err == ERR_TOO_BIG) {
        return transaction_explain_limits(t->client);
    }
    return err == OK ? AVO_OK : transaction_explain_failure(t->client, err, lacks);
}

enum avo_status transaction_admit(struct avo_txn *t)
{
    if (!has_client(t)) {
        return AVO_USAGE;
    }
    if (t->has_ended) {
        return client_refuse(t->client, AVO_USAGE,
                             "this transaction was committed or aborted already; restart it or "
                             "begin another");
    }
    return failure_of(t);
}

/* The keys that it holds are released now, for the application may not call again soon. */
enum avo_status transaction_spoil(struct avo_txn *t, enum err why)
{
    txn_spoil(t->life, why);
    if (!t->has_ended && txn_ticket(t->life) != 0 && txns_step_is_due(t->client->txns)) {
        uint64_t now_ns = clock_now_ns();

        txns_step(t->client->txns, now_ns);
        client_transmit(t->client, now_ns);
    }
    return status_of(why);
}

static enum avo_status misuse(struct avo_txn *t, const char *why)
{
    (void)client_refuse(t->client, transaction_spoil(t, ERR_USAGE), why);
    return AVO_USAGE;
}

static enum avo_status begin_life(struct avo_txn *t)
{
    struct avo_client *c = t->client;
    struct txn *former = t->life;
    const struct txn_options o = {c->options.timeout_ms, t->is_read_only, former, t->is_for_update};
    enum err err = txn_begin(c->txns, clock_now_ns(), &o, &t->life);

    if (err != OK) {
        return transaction_explain_failure(c, err, 0);
    }
    if (former != NULL) {
        txn_free(former);
    }
    t->has_ended = t->is_committing = false;
    return AVO_OK;
}

AVO_API enum avo_status avo_txn_begin(struct avo_client *c, uint32_t flags,
                                      struct avo_txn **ret_txn)
{
    enum avo_status status = need_txns(c);
    struct avo_txn *t;

    CLEAR_OUT(ret_txn);
    if (status != AVO_OK) {
        return status;
    }
    if (ret_txn == NULL || (flags > AVO_TXN_FOR_UPDATE && flags != AVO_TXN_READ_NEAR)) {
        return client_refuse(
            c, AVO_USAGE,
            "ret_txn is NULL, a flag is unknown, or it is both read-only and for update");
    }
    t = malloc(sizeof(*t));
    if (t == NULL) {
        return transaction_explain_failure(c, ERR_FULL, 0);
    }
    *t = (struct avo_txn){.client = c,
                          .is_read_only = flags == AVO_TXN_READ_ONLY,
                          .is_for_update = flags == AVO_TXN_FOR_UPDATE};
    status = begin_life(t);
    if (status != AVO_OK) {
        free(t);
        return status;
    }
    txn_read_near(t->life, flags == AVO_TXN_READ_NEAR);
    client_tie(c, &t->tie, &t->client);
    *ret_txn = t;
    return AVO_OK;
}

void client_txn_only_remove(struct avo_txn *t)
{
    txn_only_remove(t->life);
}

void client_txn_read_near(struct avo_txn *t, bool is_allowed)
{
    txn_read_near(t->life, is_allowed);
}

void client_txn_set_plain(struct avo_txn *t, bool is_plain)
{
    txn_set_plain(t->life, is_plain);
}

void client_txn_follow(struct avo_txn *t, struct avo_txn *parent)
{
    txn_follow(t->life, parent->life);
}

void client_txn_expect_child(struct avo_txn *t)
{
    txn_expect_child(t->life);
}

void client_txn_declare_long(struct avo_txn *t)
{
    txn_declare_long(t->life);
}

enum avo_status client_txn_keep_alive(struct avo_txn *t)
{
    txn_keep_alive(t->life);
    return transaction_admit(t);
}

bool client_txn_lacks_proofs(const struct avo_txn *t)
{
    return txn_lacks_proofs(t->life);
}

uint64_t client_heartbeats_heard(const struct avo_client *c)
{
    return c->core == NULL ? 0 : core_counters(c->core)->heartbeats_heard;
}

bool client_take_fallbacks(struct avo_client *c, struct txn_fallbacks *ret)
{
    return c->txns != NULL && txns_take_fallbacks(c->txns, ret);
}

void client_txn_serve_proxy(struct avo_txn *t)
{
    txn_serve_proxy(t->life);
}

AVO_API enum avo_status avo_txn_abort(struct avo_txn *t)
{
    if (!has_client(t) || t->is_committing) {
        return transaction_admit(t);
    }
    (void)transaction_spoil(t, ERR_USAGE);
    t->has_ended = true;
    return AVO_OK;
}

AVO_API enum avo_status avo_txn_restart(struct avo_txn *t)
{
    if (!has_client(t)) {
        return AVO_USAGE;
    }
    scan_views_detach(t);
    (void)transaction_spoil(t, ERR_FULL); /* That is what it says if no new life can begin. */
    return begin_life(t);
}

AVO_API void avo_txn_free(struct avo_txn *t)
{
    if (t == NULL) {
        return;
    }
    scan_views_detach(t);
    if (has_client(t)) {
        (void)transaction_spoil(t, ERR_USAGE);
        txn_free(t->life);
    }
    if (t->client != NULL) {
        client_untie(&t->tie);
    }
    free(t);
}

/* ---- reads and writes ---- */

static const char *fault_of(const struct avo_txn *t, const struct avo_request *r)
{
    if (r == NULL || (r->key == NULL && r->key_len != 0) ||
        (r->value == NULL && r->value_len != 0)) {
        return "the request is NULL, or has a NULL pointer with a length";
    }
    if (r->key_len == 0) {
        return "an empty key; a key has 1 to 1024 bytes";
    }
    if (r->op < AVO_GET || r->op > AVO_DELETE || r->when != AVO_ALWAYS || r->id != NULL ||
        r->delta != 0 || (r->op != AVO_PUT && r->value_len != 0) ||
        (r->op != AVO_GET && (r->flags & ~(uint32_t)(AVO_KEEP_TTL | AVO_ANY_KIND)) != 0)) {
        return "a transaction takes AVO_GET with AVO_RETURN_TTL or AVO_NO_VALUE, AVO_PUT with "
               "ttl_ms or AVO_KEEP_TTL, and AVO_DELETE, without conditions and ids";
    }
    if (r->op != AVO_GET && t->is_read_only) {
        return "a write in a transaction that was begun with AVO_TXN_READ_ONLY";
    }
    return client_request_fault(r);
}

static enum avo_status admit_request(struct avo_txn *t, const struct avo_request *r)
{
    enum avo_status status = transaction_admit(t);
    const char *fault = status == AVO_OK ? fault_of(t, r) : NULL;

    return fault == NULL ? status : misuse(t, fault);
}

AVO_API enum avo_status avo_txn_start_get(struct avo_txn *t, const struct avo_request *request,
                                          uint64_t user)
{
    const struct avo_request *r = request;
    __typeof__(txn_get) *get_key;
    enum avo_status status = admit_request(t, r);

    if (status != AVO_OK) {
        return status;
    }
    if (r->op != AVO_GET) {
        return misuse(t, "avo_txn_start_get takes AVO_GET; give writes to avo_txn_request");
    }
    get_key = (r->flags & AVO_NO_VALUE) != 0   ? txn_get_version
              : (r->flags & AVO_ANY_KIND) != 0 ? txn_get_any_kind
                                               : txn_get;
    return get_key(t->life, (struct bytes){r->key, r->key_len}, (r->flags & AVO_RETURN_TTL) != 0,
                   user) == OK
               ? AVO_OK
               : failure_of(t);
}

/* Its address is the user word of its get. */
struct awaited {
    struct txn *life;
    struct txn_event event;
};

static bool has_come(void *awaited)
{
    struct awaited *a = awaited;

    return txn_take(a->life, (uintptr_t)a, &a->event);
}

static void get(struct avo_txn *t, const struct avo_request *r, struct avo_result *ret)
{
    struct awaited a = {0};

    ret->status = avo_txn_start_get(t, r, (uintptr_t)&a);
    if (ret->status != AVO_OK) {
        return;
    }
    a.life = t->life;
    if (!has_come(&a)) {
        (void)run_until(t->client, has_come, &a, UINT64_MAX);
    }
    a.event.user = 0;
    transaction_result_of(t->client, &a.event, ret);
}

static enum avo_status buffer(struct avo_txn *t, const struct avo_request *r, uint64_t sent_date_ms,
                              bool is_shared)
{
    enum avo_status status = admit_request(t, r);
    struct txn_write w;

    if (status != AVO_OK) {
        return status;
    }
    w = (struct txn_write){.key = {r->key, r->key_len},
                           .value = {r->value, r->value_len},
                           .is_delete = r->op == AVO_DELETE,
                           .keeps_ttl = (r->flags & AVO_KEEP_TTL) != 0,
                           .is_shared = is_shared,
                           .kind = (uint8_t)r->kind,
                           .ttl_ms = r->ttl_ms,
                           .sent_date_ms = sent_date_ms};
    return txn_write(t->life, &w) == OK ? AVO_OK : failure_of(t);
}

enum avo_status client_txn_write(struct avo_txn *t, const struct avo_request *request)
{
    struct avo_request plain = *request;

    plain.reserved[CLIENT_SENT_DATE_WORD] = 0;
    plain.flags &= ~(uint32_t)CLIENT_WRITES_SHARED_KEY;
    return buffer(t, &plain, request->reserved[CLIENT_SENT_DATE_WORD],
                  plain.flags != request->flags);
}

AVO_API enum avo_status avo_txn_request(struct avo_txn *t, const struct avo_request *request,
                                        struct avo_result *ret_result)
{
    struct avo_result result = {.op = request == NULL ? AVO_GET : request->op};

    if (result.op == AVO_GET) {
        get(t, request, &result);
    } else {
        result.status = buffer(t, request, 0, false);
    }
    if (ret_result != NULL) {
        *ret_result = result;
    }
    return result.status;
}

AVO_API enum avo_status avo_txn_get(struct avo_txn *t, const void *key, size_t key_len,
                                    const void **ret_value, size_t *ret_value_len)
{
    struct avo_result result = {0};

    get(t, &(struct avo_request){.op = AVO_GET, .key = key, .key_len = key_len}, &result);
    if (ret_value != NULL) {
        *ret_value = result.value;
    }
    if (ret_value_len != NULL) {
        *ret_value_len = result.value_len;
    }
    return result.status;
}

AVO_API enum avo_status avo_txn_expect(struct avo_txn *t, const void *key, size_t key_len,
                                       struct avo_tag version)
{
    bool wants_absence = avo_tag_compare(version, (struct avo_tag){0}) == 0;
    struct avo_result result = {0};

    get(t,
        &(struct avo_request){.op = AVO_GET, .flags = AVO_ANY_KIND, .key = key, .key_len = key_len},
        &result);
    if (result.status != AVO_OK && result.status != AVO_NOT_FOUND) {
        return result.status;
    }
    if (wants_absence ? result.status == AVO_OK : avo_tag_compare(version, result.version) != 0) {
        return client_refuse(t->client, AVO_MISMATCH, "the key does not have the expected version");
    }
    return AVO_OK;
}

AVO_API enum avo_status avo_txn_put(struct avo_txn *t, const void *key, size_t key_len,
                                    const void *value, size_t value_len)
{
    const struct avo_request r = {
        .op = AVO_PUT, .key = key, .key_len = key_len, .value = value, .value_len = value_len};

    return buffer(t, &r, 0, false);
}

AVO_API enum avo_status avo_txn_delete(struct avo_txn *t, const void *key, size_t key_len)
{
    return buffer(t, &(struct avo_request){.op = AVO_DELETE, .key = key, .key_len = key_len}, 0,
                  false);
}

AVO_API enum avo_status avo_txn_drop_writes(struct avo_txn *t)
{
    enum avo_status status = transaction_admit(t);

    if (status == AVO_OK) {
        txn_forget_writes(t->life);
    }
    return status;
}

/* ---- the commit ---- */

AVO_API enum avo_status avo_txn_start_commit(struct avo_txn *t, uint64_t user)
{
    enum avo_status status = transaction_admit(t);

    if (status != AVO_OK) {
        return status;
    }
    if (txn_commit(t->life, clock_now_ns(), user) != OK) {
        return misuse(t, "a commit while gets of the transaction are in flight; nothing was done");
    }
    t->has_ended = t->is_committing = true;
    return AVO_OK;
}

static bool has_outcome(void *life)
{
    return txn_has_outcome(life);
}

enum avo_status transaction_commit(struct avo_txn *t, uint64_t until_ns)
{
    if (!t->is_committing) {
        enum avo_status status = avo_txn_start_commit(t, 0);

        if (status != AVO_OK) {
            return status;
        }
        txn_mute(t->life);
    }
    if (!run_until(t->client, has_outcome, t->life, until_ns)) {
        t->client->awaits_txn = true;
        return AVO_BUSY;
    }
    return failure_of(t);
}

AVO_API enum avo_status avo_txn_commit(struct avo_txn *t)
{
    enum avo_status status = transaction_admit(t);

    return status != AVO_OK ? status : transaction_commit(t, UINT64_MAX);
}
