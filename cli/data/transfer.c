// SPDX-License-Identifier: Apache-2.0
#include "cli/data/transfer.h"

#include "admin/backup/range_scan.h"
#include "admin/cli.h"
#include "admin/node_report.h"
#include "admin/objects/object_fetch.h"
#include "cli/data/transfer_internal.h"
#include "client/embed.h"
#include "client/profile.h"
#include "common/eviction.h"
#include "os/clock.h"
#include "os/json_field.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum {
    COMPLETIONS = 64,
    FAILURES_MAX = 100,  /* then no more are started */
    BYTES_MAX = 8 << 20, /* of keys and values in flight, unless one record is longer */
    SLOT_BYTES_KEPT = 4 << 10,
    /* Where commits are staged (STG-1), one of them writes so many records. */
    COMMIT_RECORDS_MAX = 1024,
    COMMIT_BYTES_MAX = 256 << 10,
    SINGLES_AFTER_FAILURE = 4 * SLOTS,
};

static struct bytes key_of(const struct slot *s)
{
    return (struct bytes){s->bytes, s->key_len};
}

static struct bytes value_of(const struct slot *s)
{
    return (struct bytes){s->bytes + s->key_len, s->value_len};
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
    t->entered_n++;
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
    t->entered_n--;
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

static bool holds_the_same(const struct slot *s, const struct avo_result *c)
{
    return c->value != NULL && c->kind == s->kind &&
           bytes_equal((struct bytes){c->value, c->value_len}, value_of(s));
}

static void compare(struct transfer *t, const struct slot *s, const struct avo_result *c)
{
    enum oddity now = holds_the_same(s, c) ? ODD_NOT : ODD_DIFFERENT;

    if (c->status == AVO_NOT_FOUND) {
        now = transfer_oddity_of_absence(s->expires_ms);
    }
    if (!odd_keys_set(&t->odd, s->hash, now)) {
        note_failure(t, s->line, AVO_NO_MEMORY, "");
    }
}

/* ---- sending ---- */

static struct avo_request request_of(const struct transfer *t, const struct slot *s)
{
    struct avo_request r = {
        .op = AVO_GET, .flags = AVO_ANY_KIND, .key = s->bytes, .key_len = s->key_len};

    if (!t->order->is_check) {
        r.op = AVO_PUT;
        r.when = t->order->keeps_existing ? AVO_IF_ABSENT : AVO_ALWAYS;
        r.kind = s->kind;
        r.value = s->bytes + s->key_len;
        r.value_len = s->value_len;
    }
    if (!t->order->is_check && s->expires_ms != 0) { /* A retry must not prolong the key. */
        const uint64_t now_ms = clock_now_ms();

        r.ttl_ms = s->expires_ms > now_ms ? s->expires_ms - now_ms : 1;
    }
    return r;
}

static enum avo_status submit(struct transfer *t, uint16_t place)
{
    const struct avo_request r = request_of(t, &t->slots[place]);

    return avo_start(t->order->client, &r, place);
}

/* Sends a record that has entered. Returns false if it has to wait for another one to end. */
static bool send_alone(struct transfer *t, uint16_t place)
{
    const bool is_alone = avo_in_flight(t->order->client) == 0;
    struct slot *s = &t->slots[place];
    enum avo_status status;

    s->began_ms = clock_now_ms();
    status = submit(t, place);
    if (!is_alone && (status == AVO_BUSY || status == AVO_NO_MEMORY)) {
        return false;
    }
    if (status != AVO_OK) {
        leave(t, place);
        t->result->done_n++;
        note_failure(t, s->line, status, avo_last_error(t->order->client));
    }
    return true;
}

static void send_later(struct transfer *t, uint16_t place)
{
    t->slots[place].next_together = t->again;
    t->again = place;
}

/* After a failure records go one by one for a while, so that each gets its own result. */
static void end_commit(struct transfer *t, uint16_t first, enum avo_status status)
{
    avo_txn_free(t->slots[first].commit);
    t->slots[first].commit = NULL;
    if (status != AVO_OK) {
        t->commits_from_n = t->result->done_n + SINGLES_AFTER_FAILURE;
    }
    for (uint16_t i = first, next; i != NONE; i = next) {
        next = t->slots[i].next_together;
        if (status == AVO_OK) {
            t->result->done_n++;
            leave(t, i);
        } else {
            send_later(t, i);
        }
    }
}

static enum avo_status write_and_commit(struct transfer *t, uint16_t first)
{
    struct avo_txn *commit = t->slots[first].commit;
    enum avo_status status = AVO_OK;

    for (uint16_t i = first; i != NONE && status == AVO_OK; i = t->slots[i].next_together) {
        struct avo_request r = request_of(t, &t->slots[i]);

        r.when = AVO_ALWAYS; /* The reads of the transaction are its conditions. */
        status = avo_txn_request(commit, &r, NULL);
    }
    return status == AVO_OK ? avo_txn_start_commit(commit, first) : status;
}

/* A commit that must keep existing keys first reads them all. */
static enum avo_status start_reads(struct transfer *t, uint16_t first)
{
    struct slot *head = &t->slots[first];
    enum avo_status status = AVO_OK;

    head->are_absent = true;
    for (uint16_t i = first; i != NONE && status == AVO_OK; i = t->slots[i].next_together) {
        const struct avo_request r = {.op = AVO_GET,
                                      .flags = AVO_NO_VALUE,
                                      .key = t->slots[i].bytes,
                                      .key_len = t->slots[i].key_len};

        status = avo_txn_start_get(head->commit, &r, first);
        head->reads_n++;
    }
    return status;
}

static void on_commit_result(struct transfer *t, uint16_t first, enum avo_status status)
{
    struct slot *head = &t->slots[first];

    if (head->reads_n == 0) {
        end_commit(t, first, status);
        return;
    }
    head->are_absent &= status == AVO_NOT_FOUND;
    if (--head->reads_n == 0) {
        status = head->are_absent ? write_and_commit(t, first) : AVO_MISMATCH;
        if (status != AVO_OK) {
            end_commit(t, first, status);
        }
    }
}

static void start_commit(struct transfer *t)
{
    const uint16_t first = t->gathered;
    enum avo_status status;

    if (first == NONE) {
        return;
    }
    t->slots[first].reads_n = 0;
    status = avo_txn_begin(t->order->client, 0, &t->slots[first].commit);
    if (status == AVO_OK) {
        status = t->order->keeps_existing ? start_reads(t, first) : write_and_commit(t, first);
    }
    if (status != AVO_OK) {
        end_commit(t, first, status);
    }
    t->gathered = NONE;
    t->gathered_bytes = t->gathered_n = 0;
}

/* Adds a record that has entered to the next commit. Returns false if it has to go by itself. */
static bool gather(struct transfer *t, uint16_t place)
{
    enum { RECORD_OVERHEAD = 64 };
    const struct partitioning parts = client_partitioning(t->order->client);
    const size_t half_value = avo_value_max(t->order->client) / 2;
    const size_t most = half_value < COMMIT_BYTES_MAX ? half_value : COMMIT_BYTES_MAX;
    struct slot *s = &t->slots[place];
    const size_t bytes = s->key_len + s->value_len + RECORD_OVERHEAD;

    if (t->order->is_check || t->result->done_n < t->commits_from_n || bytes > most / 2 ||
        !client_stages_commits(t->order->client) || partitioning_is_divided(&parts)) {
        return false;
    }
    s->next_together = t->gathered;
    t->gathered = place;
    t->gathered_bytes += bytes;
    if (++t->gathered_n == COMMIT_RECORDS_MAX || t->gathered_bytes >= most) {
        start_commit(t);
    }
    return true;
}

static uint64_t end_of(const struct record *r)
{
    return r->ttl_ms == 0 ? 0 : clock_now_ms() + r->ttl_ms;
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
    s->expires_ms = end_of(r);
    s->hash = odd_keys_hash(r->key, r->key_len);
    s->kind = r->kind;
    return true;
}

/* The next record that can be sent at once. A later record of a deferred key replaces that one.
 * BUSY: many have been deferred, and the client has to be served. */
static enum err next_record(struct transfer *t, struct record *ret, struct explain *why)
{
    for (int i = 0; i < TRANSFER_WINDOW; i++) {
        struct stored_record r;

        TRY(t->order->next(t->order->from, ret, why));
        r = (struct stored_record){
            {ret->key, ret->key_len}, {ret->value, ret->value_len}, end_of(ret), ret->kind};
        if (!stored_needs_spool(&r) && !record_spool_find(&t->objects, r.key, &(uint32_t){0})) {
            return OK;
        }
        record_spool_add(&t->objects, &r);
    }
    return ERR_BUSY;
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
        t->at_end = err != ERR_BUSY;
        t->is_read = err == ERR_NOT_FOUND;
        if (t->at_end && !t->is_read) {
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

/* Returns whether no record is left that has to be sent by itself. */
static bool send_waiting(struct transfer *t)
{
    while (t->again != NONE && send_alone(t, t->again)) {
        t->again = t->slots[t->again].next_together;
    }
    return t->again == NONE;
}

static void fill(struct transfer *t)
{
    while (send_waiting(t) && (t->held != NONE || hold_next(t))) {
        const uint16_t place = t->held;
        const struct slot *s = &t->slots[place];

        if (t->entered_n != 0 &&
            (is_key_busy(t, s) || t->bytes + s->key_len + s->value_len > BYTES_MAX)) {
            break;
        }
        t->held = NONE;
        enter(t, place);
        if (!gather(t, place)) {
            send_later(t, place);
        }
    }
    start_commit(t);
    (void)send_waiting(t);
}

static bool may_repeat(const struct transfer *t, const struct slot *s, enum avo_status status)
{
    return !t->order->is_check && (status == AVO_INDETERMINATE || status == AVO_UNAVAILABLE) &&
           clock_now_ms() - s->began_ms < t->tool.retry_ms;
}

/* Whether the key holds an object that has to be read with its pages, to see if it is equal or
 * broken. */
static bool meets_object(struct transfer *t, const struct slot *s, const struct avo_result *c)
{
    const struct stored_record held = stored_record_of(key_of(s), c);

    return c->value != NULL && stored_needs_spool(&held) &&
           !record_spool_find(&t->objects, held.key, &(uint32_t){0});
}

/* `why`: what the client said last, which is of a completion with the same status, or "". */
static void collect(struct transfer *t, const struct avo_result *c, const char *why)
{
    uint16_t place = (uint16_t)c->user;
    const struct slot *s = &t->slots[place];

    if (s->commit != NULL) {
        on_commit_result(t, place, c->status);
        return;
    }
    if (may_repeat(t, s, c->status) && submit(t, place) == AVO_OK) {
        return;
    }
    if (meets_object(t, s, c)) {
        record_spool_add(&t->objects,
                         &(struct stored_record){key_of(s), value_of(s), s->expires_ms, s->kind});
        leave(t, place);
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

static void run(const struct transfer_order *o, struct transfer_result *ret)
{
    struct avo_result got[COMPLETIONS];
    struct transfer *t = calloc(1, sizeof(*t));
    const uint64_t generation = avo_generation(o->client);

    *ret = (struct transfer_result){0};
    if (t == NULL) {
        ret->first_failure = AVO_NO_MEMORY;
        return;
    }
    t->order = o;
    t->result = ret;
    t->held = t->gathered = t->again = NONE;
    for (size_t i = 0; i < BUCKETS; i++) {
        t->buckets[i] = NONE;
    }
    t->tool = tool_client_of(o->client, o->timeout_ms);
    t->objects.create_file = t->tool.create_file;
    t->shown_ms = clock_now_ms();
    for (unsigned i = 0; i < SLOTS; i++) {
        t->slots[i].next = (uint16_t)(i + 1); /* the last one: NONE */
    }
    for (fill(t); t->entered_n > 0 || !t->at_end; fill(t)) {
        size_t n = avo_collect(o->client, got, COMPLETIONS, t->entered_n > 0 ? PROGRESS_MS : 0);

        collect_all(t, got, n);
        transfer_show_progress(t, 0);
    }
    transfer_finish(t, generation);
    ret->missing_n = t->odd.n[ODD_MISSING];
    ret->differ_n = t->odd.n[ODD_DIFFERENT];
    odd_keys_free(&t->odd);
    record_spool_clear(&t->objects);
    for (size_t i = 0; i < SLOTS; i++) {
        free(t->slots[i].bytes);
    }
    free(t);
}

/* ---- eviction: every write may succeed, and yet only a part of the records stay ---- */

/* Returns -1 if the node does not tell. */
static int64_t evicted_at(struct avo_client *client, size_t place)
{
    enum { REPORT_MS = 2000 };
    struct node_report report;
    int64_t n;

    if (place >= avo_nodes(client)) {
        return 0;
    }
    node_report_ask(client, place, REPORT_MS, &report);
    n = report.is_up ? (int64_t)report.evicted : -1;
    node_report_free(&report);
    return n;
}

void transfer_run(const struct transfer_order *o, struct transfer_result *ret)
{
    const struct eviction *policy = client_eviction(o->client, &(uint64_t){0});
    const bool may_evict = !o->is_check && policy != NULL && policy->mode != EVICTION_NONE;
    int64_t before[CLUSTER_MAX] = {0};

    for (size_t place = 0; may_evict && place < CLUSTER_MAX; place++) {
        before[place] = evicted_at(o->client, place);
    }
    run(o, ret);
    for (size_t place = 0; may_evict && place < CLUSTER_MAX; place++) {
        const int64_t after = before[place] < 0 ? -1 : evicted_at(o->client, place);

        if (after < 0 || after < before[place]) {
            ret->is_eviction_unknown = true;
        } else {
            ret->evicted_n += (uint64_t)(after - before[place]);
        }
    }
}

struct reading_back {
    const struct transfer_order *order;
    uint64_t began_ms;
};

/* Gives each record the time that it has left at least, so that an expiry is not taken for an
 * eviction. */
static enum err next_aged_record(void *reading, struct record *ret, struct explain *why)
{
    const struct reading_back *b = reading;

    for (;;) {
        uint64_t age_ms;

        TRY(b->order->next(b->order->from, ret, why));
        age_ms = ret->ttl_ms == 0 ? 0 : clock_now_ms() - b->began_ms;
        if (ret->ttl_ms == 0 || ret->ttl_ms > age_ms) {
            ret->ttl_ms -= age_ms;
            return OK;
        }
    }
}

bool transfer_are_all_kept(const struct transfer_order *o, uint64_t began_ms)
{
    struct reading_back reading = {o, began_ms};
    struct transfer_order check = *o;
    struct transfer_result found;

    check.next = next_aged_record;
    check.from = &reading;
    check.is_check = true;
    check.keeps_existing = false;
    check.progress = nullptr;
    run(&check, &found);
    broken_list_clear(&found.broken);
    return found.first_failure == AVO_OK && !found.is_bad_file && found.missing_n == 0;
}
