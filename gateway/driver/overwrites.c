// SPDX-License-Identifier: Apache-2.0
/* GW-76, GW-77: carries the engine's notes and inquiries to the replicas. */
#include "client/overwrites.h"

#include "common/arithmetic.h"
#include "common/level.h"
#include "gateway/driver/internal.h"
#include "gateway/engine/overwrites.h"

enum {
    /* Notes leave at once. Under load they leave together, so that they cost few datagrams. */
    NOTES_PERIOD_MS = 10,
    /* When a stall ends, the writes that have waited at other gateways need so long to be noted. */
    RECOVERY_MS = 400,
    EXCHANGES_MAX = 64, /* While there are so many, notes wait. */
};

struct exchange {
    struct overwrite_exchange exchange; /* first */
    struct driver_user *user;
    struct inquiry *inquiry; /* null: it carries the notes that follow */
    size_t size;
    uint64_t began_us;
    bool is_repeated;
};

static void on_done(struct overwrite_exchange *exchange, enum avo_status status);

static void ask(struct exchange *x, uint64_t from_ms)
{
    x->exchange = (struct overwrite_exchange){
        .step = OVERWRITE_ASK,
        .items = buffer_bytes(&x->inquiry->questions),
        .verdicts = x->inquiry->verdicts.p,
        .from_ms = from_ms,
        .until_ms = greater(from_ms, x->user->engine->now_ms) + x->user->user.habits.timeout_ms,
        .done = on_done};
    client_overwrites_start(x->user->overwrites, &x->exchange);
}

/* GW-77: a verdict that comes just after a stall is asked for once more. */
static bool comes_too_early(const struct exchange *x)
{
    struct driver_user *d = x->user;

    window_note_duration(d, d->engine->now_us - x->began_us);
    return d->window.stalled_ms != 0 && d->engine->now_ms < d->window.stalled_ms + RECOVERY_MS &&
           !planted(d->engine->plants, GATEWAY_PLANT_TRUSTS_FIRST_VERDICT);
}

static void on_done(struct overwrite_exchange *exchange, enum avo_status status)
{
    struct exchange *x = (struct exchange *)exchange;
    struct inquiry *inquiry = x->inquiry;

    if (inquiry != nullptr && status == AVO_OK && !x->is_repeated && comes_too_early(x)) {
        x->is_repeated = true;
        ask(x, x->user->window.stalled_ms + RECOVERY_MS);
        return;
    }
    x->user->exchanges_n--;
    memory_give(&x->user->engine->memory, x, x->size);
    if (inquiry != nullptr) {
        ask_finish(&inquiry->ask, &(struct avo_result){.status = status});
    }
}

/* Returns null without memory. */
static struct exchange *exchange_new(struct driver_user *d, size_t notes_len)
{
    const size_t size = sizeof(struct exchange) + notes_len;
    struct exchange *x;

    if (d->overwrites == nullptr) {
        d->overwrites = client_overwrites_open(d->client);
    }
    x = d->overwrites == nullptr ? nullptr : memory_take(&d->engine->memory, size);
    if (x != nullptr) {
        *x = (struct exchange){.user = d, .size = size, .began_us = d->engine->now_us};
        d->exchanges_n++;
    }
    return x;
}

static bool are_notes_due(const struct driver_user *d)
{
    const size_t length = buffer_length(&d->user.notes.buffer);

    return length > 0 && d->exchanges_n < EXCHANGES_MAX &&
           (length >= OVERWRITE_ITEMS_MAX || d->engine->now_ms >= d->next_notes_ms);
}

static void send_notes(struct driver_user *d)
{
    const struct bytes notes = overwrites_seal_notes(&d->user);
    struct exchange *x = exchange_new(d, notes.n);

    if (x != nullptr) {
        x->exchange =
            (struct overwrite_exchange){.step = OVERWRITE_NOTE,
                                        .items = {memcpy(x + 1, notes.p, notes.n), notes.n},
                                        .until_ms = d->engine->now_ms + d->user.habits.timeout_ms,
                                        .done = on_done};
        client_overwrites_start(d->overwrites, &x->exchange);
    }
    buffer_clear(&d->user.notes.buffer);
    d->next_notes_ms = d->engine->now_ms + NOTES_PERIOD_MS;
}

/* From the reply to a write until the replicas have its note. */
static uint64_t notes_delay_ms(const struct driver_user *d)
{
    return UINT64_C(2) * NOTES_PERIOD_MS + d->user.round_trip_us / 1000;
}

enum avo_status driver_start_inquiry(struct driver_user *d, struct inquiry *inquiry)
{
    struct exchange *x;

    if (d->user.level < LEVEL_0_9) {
        return AVO_NOT_FOUND;
    }
    if (buffer_length(&d->user.notes.buffer) > 0) { /* It has to find those, too. */
        send_notes(d);
    }
    x = exchange_new(d, 0);
    if (x == nullptr) {
        return AVO_NO_MEMORY;
    }
    x->inquiry = inquiry;
    ask(x, inquiry->awaits_notes ? d->engine->now_ms + notes_delay_ms(d) : 0);
    return AVO_OK;
}

void driver_serve_overwrites(struct driver_user *d)
{
    if (are_notes_due(d)) {
        send_notes(d);
    }
    if (d->exchanges_n > 0) {
        d->is_due |= client_overwrites_step(d->overwrites);
    }
}
