// SPDX-License-Identifier: Apache-2.0
#include "cli/data/transfer.h"

#include "admin/cli.h"
#include "cli/data/odd_keys.h"
#include "os/clock.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum {
    COMPLETIONS = 64,
    FAILURES_MAX = 100,  /* then no more are started */
    BYTES_MAX = 8 << 20, /* of keys and values in flight, unless one record is longer */
    SLOT_BYTES_KEPT = 64 << 10,
    BUCKETS = 1024,
    NONE = TRANSFER_WINDOW,
    PROGRESS_MS = 500,
    TIMEOUT_MS = 5000,
    PATIENCE = 3, /* times the timeout of one write */
};

/* One record in flight. */
struct slot {
    uint8_t *bytes; /* key, then value; kept for the next record */
    size_t cap, key_len, value_len;
    uint64_t line, hash, began_ms, ttl_ms;
    uint16_t next; /* in its bucket, or among the free ones */
};

struct transfer {
    const struct transfer_order *order;
    struct transfer_result *result;
    struct slot slots[TRANSFER_WINDOW];
    uint16_t buckets[BUCKETS]; /* slots in flight, by hash of the key */
    uint16_t free, held;       /* held: read, but its turn has not come */
    bool at_end;
    size_t bytes; /* in flight */
    struct odd_keys odd;
};

/* ---- who is in flight ---- */

static uint16_t *bucket_of(struct transfer *t, const struct slot *s)
{
    return &t->buckets[s->hash % BUCKETS];
}

static bool is_key_busy(struct transfer *t, const struct slot *s)
{
    for (uint16_t i = *bucket_of(t, s); i != NONE; i = t->slots[i].next) {
        const struct slot *k = &t->slots[i];

        if (k->hash == s->hash && k->key_len == s->key_len &&
            memcmp(k->bytes, s->bytes, s->key_len) == 0) {
            return true;
        }
    }
    return false;
}

static void enter(struct transfer *t, uint16_t place)
{
    struct slot *s = &t->slots[place];
    uint16_t *bucket = bucket_of(t, s);

    s->next = *bucket;
    *bucket = place;
    t->bytes += s->key_len + s->value_len;
}

static void leave(struct transfer *t, uint16_t place)
{
    struct slot *s = &t->slots[place];
    uint16_t *at = bucket_of(t, s);

    while (*at != place) {
        at = &t->slots[*at].next;
    }
    *at = s->next;
    s->next = t->free;
    t->free = place;
    t->bytes -= s->key_len + s->value_len;
    if (s->cap > SLOT_BYTES_KEPT) {
        free(s->bytes);
        s->bytes = NULL;
        s->cap = 0;
    }
}

/* ---- results ---- */

static void note_failure(struct transfer *t, uint64_t line, enum avo_status status, const char *why)
{
    struct transfer_result *r = t->result;

    r->failed_n++;
    r->by_status[(unsigned)status < TRANSFER_STATUSES ? status : AVO_UNAVAILABLE]++;
    if (r->first_failure == AVO_OK) {
        r->first_failure = status;
        (void)snprintf(r->why, sizeof(r->why), "%s %" PRIu64 ": %.500s", t->order->unit, line,
                       why[0] == '\0' ? avo_status_text(status) : why);
    }
    if (r->failed_n >= FAILURES_MAX) {
        t->at_end = true;
    }
}

static void compare(struct transfer *t, const struct slot *s, const struct avo_completion *c)
{
    bool is_same =
        c->status == AVO_OK && c->value_len == s->value_len &&
        (s->value_len == 0 || memcmp(c->value, s->bytes + s->key_len, s->value_len) == 0);
    enum oddity now = is_same ? ODD_NOT : c->status == AVO_NOT_FOUND ? ODD_MISSING : ODD_DIFFERENT;

    if (!odd_keys_set(&t->odd, s->hash, now)) {
        note_failure(t, s->line, AVO_NO_MEMORY, "");
    }
}

/* ---- sending ---- */

static enum avo_status submit(struct transfer *t, uint16_t place)
{
    const struct slot *s = &t->slots[place];
    struct avo_request r = {.op = AVO_GET, .key = s->bytes, .key_len = s->key_len};

    if (!t->order->is_check) {
        r.op = AVO_PUT;
        r.when = t->order->keeps_existing ? AVO_IF_ABSENT : AVO_ALWAYS;
        r.value = s->bytes + s->key_len;
        r.value_len = s->value_len;
        r.ttl_ms = s->ttl_ms;
    }
    return avo_start(t->order->client, &r, place);
}

/* Copies the record into a free slot. False: out of memory. */
static bool copy(struct slot *s, const struct record *r)
{
    size_t n = r->key_len + r->value_len;

    if (n > s->cap) {
        uint8_t *grown = realloc(s->bytes, n);

        if (grown == NULL) {
            return false;
        }
        s->bytes = grown;
        s->cap = n;
    }
    memcpy(s->bytes, r->key, r->key_len);
    if (r->value_len > 0) {
        memcpy(s->bytes + r->key_len, r->value, r->value_len);
    }
    s->key_len = r->key_len;
    s->value_len = r->value_len;
    s->line = r->line;
    s->ttl_ms = r->ttl_ms;
    s->hash = odd_keys_hash(r->key, r->key_len);
    return true;
}

/* Reads the next record into `held`. False: there is none. */
static bool hold_next(struct transfer *t)
{
    struct explain why = {{0}};
    struct record r;
    enum err err;

    if (t->at_end || t->free == NONE) {
        return false;
    }
    err = t->order->next(t->order->from, &r, &why);
    if (err != OK) {
        t->at_end = true;
        if (err != ERR_NOT_FOUND) {
            t->result->is_bad_file = true;
            (void)snprintf(t->result->why, sizeof(t->result->why), "%s", why.text);
        }
        return false;
    }
    if (!copy(&t->slots[t->free], &r)) {
        note_failure(t, r.line, AVO_NO_MEMORY, "");
        t->at_end = true;
        return false;
    }
    t->held = t->free;
    t->free = t->slots[t->held].next;
    return true;
}

static void fill(struct transfer *t)
{
    while (t->held != NONE || hold_next(t)) {
        uint16_t place = t->held;
        struct slot *s = &t->slots[place];
        bool is_alone = avo_in_flight(t->order->client) == 0;
        enum avo_status status;

        if (!is_alone && (is_key_busy(t, s) || t->bytes + s->key_len + s->value_len > BYTES_MAX)) {
            return;
        }
        s->began_ms = clock_now_ms();
        status = submit(t, place);
        if (!is_alone && (status == AVO_BUSY || status == AVO_NO_MEMORY)) {
            return; /* when another one has ended */
        }
        t->held = NONE;
        enter(t, place);
        if (status != AVO_OK) {
            leave(t, place);
            t->result->done_n++;
            note_failure(t, s->line, status, avo_last_error(t->order->client));
        }
    }
}

static bool may_repeat(const struct transfer *t, const struct slot *s, enum avo_status status)
{
    uint64_t timeout_ms = t->order->timeout_ms == 0 ? TIMEOUT_MS : t->order->timeout_ms;

    return !t->order->is_check && (status == AVO_INDETERMINATE || status == AVO_UNAVAILABLE) &&
           clock_now_ms() - s->began_ms < PATIENCE * timeout_ms;
}

/* `why`: what the client said last, which is of a completion with the same status, or "". */
static void collect(struct transfer *t, const struct avo_completion *c, const char *why)
{
    uint16_t place = (uint16_t)c->user;
    const struct slot *s = &t->slots[place];

    if (may_repeat(t, s, c->status) && submit(t, place) == AVO_OK) {
        return;
    }
    if (t->order->is_check && (c->status == AVO_OK || c->status == AVO_NOT_FOUND)) {
        compare(t, s, c);
    } else if (c->status == AVO_MISMATCH) {
        t->result->kept_n++;
    } else if (c->status != AVO_OK) {
        note_failure(t, s->line, c->status, why);
    }
    t->result->done_n++;
    leave(t, place);
}

static void collect_all(struct transfer *t, const struct avo_completion *got, size_t n)
{
    enum avo_status last = AVO_OK; /* that avo_last_error speaks of */
    char why[512];

    (void)snprintf(why, sizeof(why), "%s", avo_last_error(t->order->client));
    for (size_t i = 0; i < n; i++) {
        last = got[i].status == AVO_OK || got[i].status == AVO_NOT_FOUND ? last : got[i].status;
    }
    for (size_t i = 0; i < n; i++) {
        collect(t, &got[i], got[i].status == last ? why : "");
    }
}

void transfer_run(const struct transfer_order *o, struct transfer_result *ret)
{
    struct avo_completion got[COMPLETIONS];
    struct transfer *t = calloc(1, sizeof(*t));
    uint64_t shown_ms = clock_now_ms();

    *ret = (struct transfer_result){0};
    if (t == NULL) {
        ret->first_failure = AVO_NO_MEMORY;
        return;
    }
    t->order = o;
    t->result = ret;
    t->held = NONE;
    for (size_t i = 0; i < BUCKETS; i++) {
        t->buckets[i] = NONE;
    }
    for (unsigned i = 0; i < TRANSFER_WINDOW; i++) {
        t->slots[i].next = (uint16_t)(i + 1); /* the last one: NONE */
    }
    for (fill(t); avo_in_flight(o->client) > 0; fill(t)) {
        size_t n = avo_poll(o->client, got, COMPLETIONS, PROGRESS_MS);

        collect_all(t, got, n);
        if (o->progress != NULL && clock_now_ms() - shown_ms >= PROGRESS_MS) {
            shown_ms = clock_now_ms();
            o->progress(o->arg, ret->done_n);
        }
    }
    ret->missing_n = t->odd.n[ODD_MISSING];
    ret->differ_n = t->odd.n[ODD_DIFFERENT];
    odd_keys_free(&t->odd);
    for (size_t i = 0; i < TRANSFER_WINDOW; i++) {
        free(t->slots[i].bytes);
    }
    free(t);
}
