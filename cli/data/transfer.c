// SPDX-License-Identifier: Apache-2.0
#include "cli/data/transfer.h"

#include "admin/backup/range_scan.h"
#include "admin/cli.h"
#include "cli/data/object_ids.h"
#include "cli/data/odd_keys.h"
#include "gateway/objects/root_id.h"
#include "os/clock.h"
#include "trusted/crypto/entropy.h"
#include "trusted/wire/key_space.h"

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
    uint64_t old_id; /* of a root with pages, as in the file; else 0 */
    bool is_renamed; /* a page */
    enum avo_kind kind;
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
    struct object_ids ids;
    uint64_t salt;
    size_t roots_n; /* with pages, in flight */
    struct snapshot
        later; /* pages that come before their roots, and wait for the end of the file */
    size_t later_at;
    bool is_read; /* The file has ended. */
};

static struct bytes key_of(const struct slot *s)
{
    return (struct bytes){s->bytes, s->key_len};
}

static struct bytes value_of(const struct slot *s)
{
    return (struct bytes){s->bytes + s->key_len, s->value_len};
}

static bool is_page(struct bytes key)
{
    return key_space_has_pages(key_space_of(key));
}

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
    t->roots_n += s->old_id != 0;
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
    t->roots_n -= s->old_id != 0;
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

static bool holds_the_same(const struct slot *s, const struct avo_result *c)
{
    const struct bytes held = {c->value, c->value_len};

    return c->value != NULL && c->kind == s->kind &&
           (s->kind == AVO_STRING ? bytes_equal : object_roots_match)(held, value_of(s));
}

/* KND-10: a root that was found gets the pages too if it is the file's, or stems from an earlier
 * run that was cut short. */
static void note_root(struct transfer *t, const struct slot *s, const struct avo_result *c)
{
    const uint64_t own = object_root_id(value_of(s));
    const uint64_t found =
        c->kind == s->kind ? object_root_id((struct bytes){c->value, c->value_len}) : 0;
    uint64_t id = holds_the_same(s, c) || (found == own && !t->order->is_check) ? found : 0;

    if (c->status == AVO_OK && !t->order->is_check) {
        id = own;
    }
    if (!object_ids_set(&t->ids, key_of(s), s->old_id, id)) {
        note_failure(t, s->line, AVO_NO_MEMORY, "");
    }
}

static void compare(struct transfer *t, const struct slot *s, const struct avo_result *c)
{
    const bool is_same = holds_the_same(s, c);
    enum oddity now = is_same ? ODD_NOT : c->status == AVO_NOT_FOUND ? ODD_MISSING : ODD_DIFFERENT;

    if (!odd_keys_set(&t->odd, s->hash, now)) {
        note_failure(t, s->line, AVO_NO_MEMORY, "");
    }
}

/* ---- sending ---- */

static enum avo_status submit(struct transfer *t, uint16_t place)
{
    const struct slot *s = &t->slots[place];
    struct avo_request r = {
        .op = AVO_GET, .flags = AVO_ANY_KIND, .key = s->bytes, .key_len = s->key_len};

    if (!t->order->is_check) {
        r.op = AVO_PUT;
        r.when = t->order->keeps_existing && !is_page(key_of(s)) ? AVO_IF_ABSENT
                                                                 : AVO_ALWAYS; /* OBJ-6 */
        r.kind = s->kind;
        r.value = s->bytes + s->key_len;
        r.value_len = s->value_len;
        r.ttl_ms = s->ttl_ms;
    }
    return avo_start(t->order->client, &r, place);
}

/* Copies the record into a free slot. False: out of memory. */
static bool copy(struct slot *s, const struct record *r, uint64_t salt)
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
    s->kind = r->kind;
    s->is_renamed = false;
    s->old_id = r->kind == AVO_STRING ? 0 : object_root_id(value_of(s));
    if (s->old_id != 0) {
        object_root_set_id((struct mbytes){s->bytes + s->key_len, s->value_len},
                           object_id_for(key_of(s), value_of(s), salt));
    }
    return true;
}

/* The records of the file, but with every page behind its root. */
static enum err next_record(struct transfer *t, struct record *ret, struct explain *why)
{
    const struct snapshot_entry *e;

    while (!t->is_read) {
        const enum err err = t->order->next(t->order->from, ret, why);
        struct snapshot_entry page;

        t->is_read = err == ERR_NOT_FOUND;
        if (t->is_read) {
            break;
        }
        TRY(err);
        page = (struct snapshot_entry){.key = {ret->key, ret->key_len},
                                       .value = {ret->value, ret->value_len}};
        if (!is_page(page.key) || !object_follows_its_pages(page.key)) {
            return OK;
        }
        if (snapshot_add(&t->later, page) != AVO_OK) {
            explain(why, "this process is out of memory");
            return ERR_FULL;
        }
    }
    if (t->later_at == t->later.n) {
        return ERR_NOT_FOUND;
    }
    e = &t->later.entries[t->later_at++];
    *ret = (struct record){
        .key = e->key.p, .key_len = e->key.n, .value = e->value.p, .value_len = e->value.n};
    return OK;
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
    err = next_record(t, &r, &why);
    if (err != OK) {
        t->at_end = true;
        if (err != ERR_NOT_FOUND) {
            t->result->is_bad_file = true;
            (void)snprintf(t->result->why, sizeof(t->result->why), "%s", why.text);
        }
        return false;
    }
    if (!copy(&t->slots[t->free], &r, t->salt)) {
        note_failure(t, r.line, AVO_NO_MEMORY, "");
        t->at_end = true;
        return false;
    }
    t->held = t->free;
    t->free = t->slots[t->held].next;
    return true;
}

/* Gives a page the id of its root, once. False: it is left out, with a root that was. */
static bool name_page(struct transfer *t, struct slot *s)
{
    if (!s->is_renamed && !object_ids_rename(&t->ids, (struct mbytes){s->bytes, s->key_len})) {
        t->result->done_n++;
        t->result->kept_n++;
        s->next = t->free;
        t->free = t->held;
        t->held = NONE;
        return false;
    }
    s->is_renamed = true;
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
        if (is_page(key_of(s)) && t->roots_n != 0) {
            return;
        }
        if (is_page(key_of(s)) && !name_page(t, s)) {
            continue;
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
static void collect(struct transfer *t, const struct avo_result *c, const char *why)
{
    uint16_t place = (uint16_t)c->user;
    const struct slot *s = &t->slots[place];

    if (may_repeat(t, s, c->status) && submit(t, place) == AVO_OK) {
        return;
    }
    if (s->old_id != 0) {
        note_root(t, s, c);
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

static void collect_all(struct transfer *t, const struct avo_result *got, size_t n)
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

bool transfer_takes_kinds(struct avo_client *client, struct explain *why)
{
    explain(why, "the file has data types or databases, which need a later release than "
                 "this cluster works as; finish the upgrade");
    return snapshot_scan_is_possible(client);
}

void transfer_run(const struct transfer_order *o, struct transfer_result *ret)
{
    struct avo_result got[COMPLETIONS];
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
    if (!o->keeps_existing) { /* Otherwise a second run must come to the same ids. */
        entropy_fill(&t->salt, sizeof(t->salt));
    }
    for (unsigned i = 0; i < TRANSFER_WINDOW; i++) {
        t->slots[i].next = (uint16_t)(i + 1); /* the last one: NONE */
    }
    for (fill(t); avo_in_flight(o->client) > 0; fill(t)) {
        size_t n = avo_collect(o->client, got, COMPLETIONS, PROGRESS_MS);

        collect_all(t, got, n);
        if (o->progress != NULL && clock_now_ms() - shown_ms >= PROGRESS_MS) {
            shown_ms = clock_now_ms();
            o->progress(o->arg, ret->done_n);
        }
    }
    ret->missing_n = t->odd.n[ODD_MISSING];
    ret->differ_n = t->odd.n[ODD_DIFFERENT];
    odd_keys_free(&t->odd);
    object_ids_free(&t->ids);
    snapshot_clear(&t->later);
    for (size_t i = 0; i < TRANSFER_WINDOW; i++) {
        free(t->slots[i].bytes);
    }
    free(t);
}
