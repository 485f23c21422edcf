// SPDX-License-Identifier: Apache-2.0
#include "admin/objects/object_writer.h"

#include "admin/objects/page_collector.h"
#include "client/embed.h"
#include "common/check.h"
#include "common/level.h"
#include "common/plant.h"
#include "os/clock.h"
#include "trusted/crypto/entropy.h"
#include "trusted/wire/page_keys.h"

enum {
    SMALL_PAGES_MAX = 64,
    SMALL_BYTES_MAX = 512 << 10,
    LEASE_MS = 15000,
    RENEWALS_PER_LEASE = 10,
    STAGING_ATTEMPTS = 3,
};

/* The user word of a request is the index of its write, times two, plus one of these. */
enum { OF_ROOT, OF_LEASE };

/* The root must have an id. */
static void object_root_set_id(struct mbytes root, uint64_t id)
{
    put_u64(&(struct writer){.to = {root.p + ROOT_ID_AT, root.n - ROOT_ID_AT}}, id);
}

static void draw_id(struct object_write *w)
{
    for (w->id = 0; w->id == 0 && w->object.id != 0;) {
        entropy_fill(&w->id, sizeof(w->id));
    }
}

static struct bytes lease_key(const struct object_write *w, uint8_t to[static KEY_MAX])
{
    return owned_key(KEY_SPACE_PAGES, w->object.root.key, w->id, PAGE_SERIAL_LEASE, to);
}

/* False: the spool has failed. */
static bool prepare_page(const struct object_write *w, size_t i, struct avo_request *r,
                         uint8_t key[static KEY_MAX])
{
    const struct bytes owner = w->object.root.key;
    const bool is_guarded = w->method == PAGES_STAGED || page_owner_is_truncated(owner);
    struct stored_record page;

    if (!record_spool_get(w->object.spool, w->object.pages[i], &page)) {
        return false;
    }
    *r = (struct avo_request){
        .op = AVO_PUT,
        .key = key,
        .key_len = owned_key(KEY_SPACE_PAGES, owner, w->id, owned_key_number(page.key), key).n,
        .value = page.value.p,
        .value_len = page.value.n};
    r->kind = is_guarded ? (enum avo_kind)PAGE_KIND_GUARDED : AVO_STRING;
    return true;
}

static bool may_replace(const struct object_write *w, const struct stored_record *found)
{
    return w->condition == WRITE_ALWAYS ||
           (w->condition == WRITE_IF_BROKEN && stored_is_same_damage(found, w->broken_id));
}

/* ---- the transaction that writes the root ---- */

static void decide(struct object_write *w, enum avo_status status)
{
    w->status = status;
    w->is_decided = true;
}

static void start_read(struct tool_client *t, struct object_write *w, struct bytes key, size_t user)
{
    const struct avo_request get = {
        .op = AVO_GET, .flags = AVO_ANY_KIND, .key = key.p, .key_len = key.n};

    if (w->status == AVO_OK) {
        w->status = tool_explain(t, avo_txn_start_get(w->txn, &get, user));
    }
}

static void start_reads(struct tool_client *t, struct object_write *w, size_t index)
{
    uint8_t key[KEY_MAX];

    w->status = tool_explain(t, w->txn == NULL ? avo_txn_begin(t->client, 0, &w->txn)
                                               : avo_txn_restart(w->txn));
    start_read(t, w, w->object.root.key, 2 * index + OF_ROOT);
    if (w->method == PAGES_STAGED) {
        start_read(t, w, lease_key(w, key), 2 * index + OF_LEASE);
    }
}

static void take_result(struct tool_client *t, struct object_write *w, const struct avo_result *r)
{
    const struct stored_record found = stored_record_of(w->object.root.key, r);

    if (!tool_is_answer(r->status)) {
        w->status = tool_explain(t, r->status);
    } else if (r->user % 2 == OF_LEASE) {
        w->has_lease = r->status == AVO_OK || planted(t->plants, TOOL_PLANT_IGNORES_LOST_LEASE);
    } else if (r->op == AVO_COMMIT || (w->id != 0 && stored_id(&found) == w->id)) {
        decide(w, AVO_OK); /* The id shows that an attempt of unknown outcome has committed. */
    } else if (r->status == AVO_OK && !may_replace(w, &found)) {
        decide(w, AVO_MISMATCH);
    }
}

static void collect_results(struct tool_client *t, struct object_write *writes)
{
    struct avo_result result;

    while (avo_in_flight(t->client) > 0 && avo_collect(t->client, &result, 1, -1) == 1) {
        if (!writes[result.user / 2].is_decided) {
            take_result(t, &writes[result.user / 2], &result);
        }
    }
}

/* A write that fails spoils the transaction, whose commit then reports the cause. */
static void put_root(const struct object_write *w)
{
    const struct stored_record *root = &w->object.root;
    const uint64_t now_ms = clock_now_ms();
    struct avo_request put = {.op = AVO_PUT,
                              .key = root->key.p,
                              .key_len = root->key.n,
                              .value = root->value.p,
                              .value_len = root->value.n};

    put.kind = root->kind;
    if (root->expires_ms != 0) {
        put.ttl_ms = root->expires_ms > now_ms ? root->expires_ms - now_ms : 1;
    }
    if (w->id != 0) {
        object_root_set_id((struct mbytes){w->object.copy + root->key.n, root->value.n}, w->id);
    }
    (void)avo_txn_request(w->txn, &put, NULL);
}

static void start_commit(struct tool_client *t, struct object_write *w, size_t index)
{
    uint8_t key[KEY_MAX];
    struct avo_request put;

    if (w->method != PAGES_STAGED) {
        draw_id(w);
    } else if (w->has_lease) {
        (void)avo_txn_delete(w->txn, key, lease_key(w, key).n);
    } else {
        decide(w, AVO_NOT_FOUND);
        return;
    }
    for (size_t i = 0; w->method == PAGES_IN_TRANSACTION && i < w->object.pages_n; i++) {
        if (!prepare_page(w, i, &put, key)) {
            decide(w, record_spool_status(w->object.spool, &t->why));
            return;
        }
        (void)avo_txn_request(w->txn, &put, NULL);
    }
    put_root(w);
    w->status = tool_explain(t, avo_txn_start_commit(w->txn, 2 * index + OF_ROOT));
}

/* Frees the transactions that have ended, and returns a failure of the others. */
static enum avo_status end_round(struct object_write *writes, size_t n, bool is_last)
{
    enum avo_status failure = AVO_OK;

    for (struct object_write *w = writes; w < writes + n; w++) {
        if (w->is_decided || is_last) {
            avo_txn_free(w->txn);
            w->txn = NULL;
        } else {
            failure = w->status;
        }
    }
    return failure;
}

/* Runs one transaction for each write that is not decided. AVO_NOT_FOUND: its lease has gone. */
static void commit_all(struct tool_client *t, struct object_write *writes, size_t n)
{
    const uint64_t began_ms = clock_now_ms();

    do {
        for (size_t i = 0; i < n; i++) {
            if (!writes[i].is_decided) {
                start_reads(t, &writes[i], i);
            }
        }
        collect_results(t, writes);
        for (size_t i = 0; i < n; i++) {
            if (!writes[i].is_decided && writes[i].status == AVO_OK) {
                start_commit(t, &writes[i], i);
            }
        }
        collect_results(t, writes);
    } while (tool_wait_to_retry(t, end_round(writes, n, false), began_ms));
    (void)end_round(writes, n, true);
}

static enum avo_status commit_one(struct tool_client *t, struct object_write *w)
{
    w->is_decided = false;
    commit_all(t, w, 1);
    return w->status;
}

/* ---- pages outside the transaction ---- */

struct page_batch {
    const struct object_write *write;
    size_t first;
    enum avo_condition when;
};

static bool prepare_put(void *context, size_t i, struct avo_request *r, uint8_t *key)
{
    const struct page_batch *b = context;
    const bool is_read = prepare_page(b->write, b->first + i, r, key);

    r->when = b->when;
    return is_read;
}

static uint64_t lease_ms(const struct tool_client *t)
{
    return t->lease_ms != 0 ? t->lease_ms : LEASE_MS;
}

/* The condition makes each put durable (DUR-4). AVO_NOT_FOUND: the lease has gone. */
static enum avo_status put_pages(struct tool_client *t, const struct object_write *w)
{
    const struct avo_request renew = {.op = AVO_EXPIRE, .ttl_ms = lease_ms(t)};
    struct page_batch pages = {
        w, .when = planted(t->plants, TOOL_PLANT_PLAIN_PAGES) ? AVO_ALWAYS : AVO_IF_ABSENT};
    struct tool_batch batch = {.prepare = prepare_put, .context = &pages};
    uint64_t renewed_ms = clock_now_ms();
    enum avo_status status = AVO_OK;
    uint8_t key[KEY_MAX];

    for (; status == AVO_OK && pages.first < w->object.pages_n; pages.first += batch.n) {
        const size_t left = w->object.pages_n - pages.first;

        if (w->method == PAGES_STAGED &&
            clock_now_ms() - renewed_ms > lease_ms(t) / RENEWALS_PER_LEASE) {
            renewed_ms = clock_now_ms();
            status = tool_run(t, lease_key(w, key), renew, NULL);
        }
        batch.n = left < TOOL_BATCH_MAX ? left : TOOL_BATCH_MAX;
        status = status == AVO_OK ? tool_run_batch(t, &batch) : status;
        status = status == AVO_OK ? record_spool_status(w->object.spool, &t->why) : status;
        if (w->progress != NULL) {
            w->progress(w->context, pages.first);
        }
    }
    return status;
}

static enum avo_status create_key(struct tool_client *t, struct bytes key, uint64_t ttl_ms,
                                  unsigned kind)
{
    struct avo_request put = {.op = AVO_PUT, .when = AVO_IF_ABSENT, .ttl_ms = ttl_ms};
    enum avo_status status;

    put.kind = (enum avo_kind)kind;
    status = tool_run(t, key, put, NULL);
    return status == AVO_MISMATCH ? AVO_OK : status; /* An earlier attempt has created it. */
}

static enum avo_status put_marker(struct tool_client *t, const struct object_write *w)
{
    uint8_t key[KEY_MAX];

    return create_key(t, owned_key(KEY_SPACE_MARKERS, w->object.root.key, w->id, 0, key), 0,
                      AVO_STRING);
}

/* Frees the pages at once, for they may have filled the store, and no gateway need be running. If
 * that fails, the lease expires and the marker leads a sweep to them. */
static void abandon(const struct tool_client *t, const struct object_write *w)
{
    const struct avo_request remove = {
        .op = AVO_DELETE, .when = AVO_IF_PRESENT, .flags = AVO_ANY_KIND};
    struct tool_client once = *t; /* The first failure keeps its explanation. */
    uint8_t key[KEY_MAX];

    once.retry_ms = 0;
    if (tool_is_answer(tool_run(&once, lease_key(w, key), remove, NULL))) {
        (void)put_marker(&once, w);
        (void)pages_collect_object(&once, w->object.root.key, w->id);
    }
}

/* OBJ-9 */
static enum avo_status stage_and_commit(struct tool_client *t, struct object_write *w)
{
    uint8_t key[KEY_MAX];
    enum avo_status status;

    draw_id(w);
    status = create_key(t, lease_key(w, key), lease_ms(t), PAGE_KIND_GUARDED);
    if (status != AVO_OK) {
        return status;
    }
    status = put_marker(t, w);
    status = status == AVO_OK ? put_pages(t, w) : status;
    status = status == AVO_OK ? commit_one(t, w) : status;
    if (status != AVO_OK) {
        abandon(t, w);
    }
    return status;
}

static enum avo_status write_staged(struct tool_client *t, struct object_write *w)
{
    const struct avo_request exists = {.op = AVO_GET, .flags = AVO_NO_VALUE | AVO_ANY_KIND};

    if (w->condition == WRITE_IF_ABSENT &&
        tool_run(t, w->object.root.key, exists, NULL) == AVO_OK) {
        return AVO_MISMATCH;
    }
    for (int i = 0; i < STAGING_ATTEMPTS; i++) {
        const enum avo_status status = stage_and_commit(t, w);

        if (status != AVO_NOT_FOUND) {
            return status;
        }
    }
    explain(&t->why, "the write of a large object has stalled for too long, %d times",
            STAGING_ATTEMPTS);
    return AVO_UNAVAILABLE;
}

static enum avo_status write_large(struct tool_client *t, struct object_write *w)
{
    if (planted(t->plants, TOOL_PLANT_ROOT_FIRST)) {
        w->method = PAGES_AFTER_ROOT;
        return commit_one(t, w) == AVO_OK ? put_pages(t, w) : w->status;
    }
    w->method = PAGES_STAGED;
    return write_staged(t, w);
}

void objects_write(struct tool_client *t, struct object_write *writes, size_t n)
{
    const size_t pages_max = t->txn_pages_max != 0 ? t->txn_pages_max : SMALL_PAGES_MAX;

    CHECK(avo_in_flight(t->client) == 0);
    for (struct object_write *w = writes; w < writes + n; w++) {
        w->method = PAGES_IN_TRANSACTION;
        w->is_decided = false;
        w->id = 0;
        if (w->object.pages_n > pages_max || w->object.page_bytes > SMALL_BYTES_MAX) {
            decide(w, write_large(t, w));
        }
    }
    commit_all(t, writes, n);
}
