// SPDX-License-Identifier: Apache-2.0
/* Carries the engine's reads to the checks of libavocado (GW-67), and their results back. */
#include "gateway/driver/internal.h"

bool driver_start_get(const struct driver_user *d, struct ask *ask,
                      const struct avo_request *request)
{
    const struct store_txn *txn = ask->txn;
    const bool is_near = txn != nullptr && txn->reads_near;

    return client_start_read(
        d->client,
        &(struct client_read){.keys = &(struct bytes){request->key, request->key_len},
                              .n = 1,
                              .flags = request->flags | (is_near ? CLIENT_READ_NEAR : 0U),
                              .txn = txn != nullptr ? txn->handle : nullptr,
                              .is_plain = txn != nullptr && txn->is_plain,
                              .user = (uintptr_t)ask});
}

bool driver_start_atomic_read(const struct driver_user *d, struct atomic_read *read)
{
    return client_start_read(d->client, &(struct client_read){.keys = read->keys,
                                                              .n = read->n,
                                                              .flags = read->ask.request.flags,
                                                              .user = (uintptr_t)read});
}

static void finish_get(struct driver_user *d, struct ask *ask, const struct client_read_end *end)
{
    const bool has_long_key = ask_has_long_key(ask);
    struct avo_result result;

    if (ask->txn != nullptr ? !client_read_enter(end->read, ask->txn->handle) : end->found_n == 0) {
        window_note_return(d, ask);
        d->returned_n++;
        ask->late_places = end->late_places;
        STAILQ_INSERT_HEAD(&d->user.asks, ask, link);
        return;
    }
    client_read_result(end->read, 0, ask->request.flags | (has_long_key ? AVO_ANY_KIND : 0U),
                       &result);
    window_note_result(d, ask, &result);
    if (has_long_key) {
        driver_translate_result(&ask->request, &result);
    }
    ask_finish(ask, &result);
}

static void finish_atomic_read(struct driver_user *d, struct atomic_read *read,
                               const struct client_read_end *end)
{
    struct avo_result result = {.status = AVO_OK, .value_len = end->value_bytes};

    if (end->found_n == 0) {
        window_note_return(d, &read->ask);
    } else {
        window_note_result(d, &read->ask, &result);
    }
    read->ends_later = end->ends_later;
    for (uint32_t i = 0; i < end->found_n; i++) {
        client_read_result(end->read, i, AVO_ANY_KIND, &result);
        read->found(read, &result);
    }
    ask_finish(&read->ask, &(struct avo_result){.status = AVO_OK});
}

static void free_read(struct user *u, void *read)
{
    client_free_read(((struct driver_user *)u)->client, read);
}

void driver_finish_reads(struct driver_user *d)
{
    struct client_read_end end;

    while (client_take_read(d->client, &end)) {
        struct ask *ask = (struct ask *)(uintptr_t)end.user;
        const bool is_lent =
            end.found_n != 0 &&
            ask_offer_loan(ask, &(struct loan){end.read, end.held_bytes, free_read});

        if (ask->kind == ASK_ATOMIC_READ) {
            finish_atomic_read(d, (struct atomic_read *)ask, &end);
        } else {
            finish_get(d, ask, &end);
        }
        if (!is_lent) {
            free_read(&d->user, end.read);
        }
    }
}
