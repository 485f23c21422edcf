// SPDX-License-Identifier: Apache-2.0
/* Carries a user's requests about tunnels and receipts to libavocado, and the answers back. */
#include "client/forwarding/client_tunnels.h"
#include "client/forwarding/receipt.h"
#include "client/forwarding/rivals.h"
#include "gateway/driver/internal.h"
#include "gateway/engine/contention.h"
#include "gateway/forward/forward.h"

/* ---- tunnels ---- */

static void view(struct user *u, struct relay_view *ret)
{
    ret->able = client_tunnels_view(((struct driver_user *)u)->tunnels, &ret->near, ret->nodes);
}

static enum err call(struct user *u, uint32_t place, struct bytes request, struct relay_call *owner)
{
    struct driver_user *d = (struct driver_user *)u;

    d->is_due = true;
    return client_tunnels_call(d->tunnels, d->engine->now_us * 1000, place, request, owner);
}

static void cancel(struct user *u, struct relay_call *owner)
{
    client_tunnels_cancel(((struct driver_user *)u)->tunnels, owner);
}

static void note_commit(struct user *u, struct bytes receipt, struct bytes key)
{
    receipt_note_commit(((struct driver_user *)u)->client, receipt, key_in_store(key));
}

static void release_commit(struct user *u, struct receipt *r, bool may_commit)
{
    ((struct driver_user *)u)->is_due = true;
    receipt_release_commit(r, may_commit);
}

const struct relay_driver driver_relays = {view,           call,          cancel,
                                           release_commit, receipt_close, note_commit};

static void on_ended(void *owner, enum err status, struct bytes answer)
{
    relay_call_end(owner, status, answer);
}

static void on_pushed(void *user, uint32_t place, struct bytes body)
{
    forwarding_receive(user, place, body);
}

void driver_follow_forwarding(struct driver_user *d)
{
    const bool is_wanted = !d->keeps_commands && client_has_tunnels(d->client);
    struct bytes key;

    if (is_wanted && d->tunnels == NULL) {
        d->tunnels = client_tunnels_open(
            d->client, &(struct client_tunnels_hooks){on_ended, on_pushed, &d->user});
    }
    d->user.may_forward = is_wanted && d->tunnels != NULL;
    if (d->user.may_forward && client_take_contended_key(d->client, &key)) {
        contention_note_key(d->engine, &d->user, key);
    }
}

void driver_allow_forwarding(struct driver_user *d, bool is_allowed)
{
    d->keeps_commands = !is_allowed;
    driver_follow_forwarding(d);
    d->engine->are_batches_due |= d->user.forwarding != NULL;
}

/* ---- receipts ---- */

static struct bytes receipt_of_inquiry(const struct ask *ask)
{
    return (struct bytes){ask->request.value, ask->request.value_len};
}

static void finish_with_receipt(struct ask *ask, enum avo_status status)
{
    const struct bytes bytes = status == AVO_OK ? receipt_bytes(ask->receipt) : (struct bytes){0};

    ask_finish(ask, &(struct avo_result){.status = status, .value = bytes.p, .value_len = bytes.n});
}

static enum avo_status issue_for_write(struct driver_user *d, struct ask *ask)
{
    const bool is_long = ask_has_long_key(ask);
    enum avo_status status = is_long ? driver_translate_request(d, &ask->request) : AVO_OK;

    if (status == AVO_OK) {
        status = receipt_issue_for_write(d->client, is_long ? &d->translated : &ask->request,
                                         &ask->receipt);
    }
    buffer_clear(&d->translated_value);
    return status;
}

void driver_issue_receipt(struct driver_user *d, struct ask *ask)
{
    const struct bytes key = {ask->request.key, ask->request.key_len};
    enum avo_status status =
        d->engine->now_ms - ask->since_ms > d->user.habits.timeout_ms ? AVO_UNAVAILABLE
        : ask->txn != NULL ? receipt_issue_for_txn(ask->txn->handle, &ask->receipt)
                           : issue_for_write(d, ask);

    if (status == AVO_BUSY && ask->txn == NULL &&
        receipt_start_clock_read(d->client, key_in_store(key), (uintptr_t)ask) == AVO_OK) {
        d->is_due = true;
    } else if (status == AVO_BUSY) {
        STAILQ_INSERT_TAIL(&d->awaiting_receipts, ask, link);
    } else {
        finish_with_receipt(ask, status);
    }
}

void driver_retry_receipts(struct driver_user *d)
{
    STAILQ_HEAD(, ask) asks = STAILQ_HEAD_INITIALIZER(asks);
    struct ask *ask;

    STAILQ_CONCAT(&asks, &d->awaiting_receipts);
    while ((ask = STAILQ_FIRST(&asks)) != NULL) {
        STAILQ_REMOVE_HEAD(&asks, link);
        driver_issue_receipt(d, ask);
    }
}

enum avo_status driver_start_with_receipt(const struct driver_user *d, struct ask *ask,
                                          const struct avo_request *request)
{
    return ask->kind == ASK_INQUIRY
               ? receipt_start_inquiry(d->client, receipt_of_inquiry(ask), (uintptr_t)ask)
               : receipt_start_write(ask->receipt, request, (uintptr_t)ask);
}

void driver_finish_with_receipt(struct driver_user *d, struct ask *ask,
                                const struct avo_result *result)
{
    static const enum avo_status statuses[] = {[RECEIPT_UNKNOWN] = AVO_INDETERMINATE,
                                               [RECEIPT_COMMITTED] = AVO_OK,
                                               [RECEIPT_ABORTED] = AVO_CONFLICT};

    if (ask->kind == ASK_INQUIRY) {
        ask_finish(
            ask,
            &(struct avo_result){
                .status = statuses[receipt_outcome(d->client, receipt_of_inquiry(ask), result)]});
    } else if (result->status == AVO_OK) { /* The clock has been read. */
        STAILQ_INSERT_TAIL(&d->awaiting_receipts, ask, link);
    } else {
        finish_with_receipt(ask, result->status);
    }
}
