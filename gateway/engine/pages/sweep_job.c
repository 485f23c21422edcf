// SPDX-License-Identifier: Apache-2.0
/*
 * OBJ-6: frees the pages of one object if its root is gone. Each step begins when the one before it
 * has been answered, and safety depends on that order:
 *
 *   read the lease -> list pages -> read their versions -> read the root -> delete those versions
 *
 * The steps repeat until no page is left. Then the marker is deleted, if the job has one.
 *
 * OBJ-17: a job for markers of retained pages takes other steps, because the root may live:
 *
 *   list markers -> read the lease -> for each that no reader needs: read its pages' versions ->
 *   delete those that are expiring -> delete the marker
 */
#include "client/near.h"
#include "common/codec.h"
#include "common/level.h"
#include "gateway/engine/failure.h"
#include "gateway/engine/key_names.h"
#include "gateway/engine/pages/compaction.h"
#include "gateway/engine/pages/readers.h"
#include "gateway/engine/pages/sweep.h"
#include "gateway/engine/ranges.h"
#include "gateway/objects/storage.h"
#include "trusted/wire/page_keys.h"

/* The jobs of a round share the first number of pages, and each lists at least the second. */
enum { ROUND_PAGES = 256, JOB_PAGES_MIN = 8, JOB_MARKERS = 32 };

struct job_ask {
    struct ask ask; /* first */
    struct sweep_job *job;
    struct avo_tag version;
    bool is_found, is_expiring;
};

struct sweep_job {
    struct scan scan; /* first */
    LIST_ENTRY(sweep_job) link;
    struct sweep_round *round;
    size_t awaited;
    void (*next)(struct sweep_job *j);
    uint64_t id;
    bool has_marker, has_deleted_marker, is_live, has_failed;
    bool frees_retained, has_spared, is_short_of_memory, has_revoked;
    struct readers readers; /* of the lease */
    struct buffer markers;  /* a list of keys and values by turns, of retained pages */
    struct bytes untaken;   /* the rest of that list */
    const uint8_t *taken_key;
    size_t deletes_n;
    struct job_ask lease, marker, root;
    struct job_ask *pages; /* room for pages_max, followed by their keys */
    size_t pages_n, pages_max, listed_n;
    size_t key_len, owner_len, start_len;
    uint8_t lease_key[KEY_MAX], marker_key[KEY_MAX], start[KEY_MAX], owner[KEY_MAX];
};

static void read_lease(struct sweep_job *j);

static bool has_plant(const struct sweep_job *j, enum gateway_plant plant)
{
    return plant_is(j->round->engine->plants, plant);
}

static size_t pages_size(const struct sweep_job *j)
{
    return j->pages_max * (sizeof(*j->pages) + j->key_len);
}

static uint8_t *page_key_at(const struct sweep_job *j, size_t i)
{
    return (uint8_t *)(j->pages + j->pages_max) + i * j->key_len;
}

static void free_pages(struct sweep_job *j)
{
    if (j->pages != NULL) {
        memory_give(&j->round->engine->memory, j->pages, pages_size(j));
    }
}

static void free_job(struct sweep_job *j)
{
    j->round->jobs_n--;
    LIST_REMOVE(j, link);
    free_pages(j);
    buffer_clear(&j->markers);
    memory_give(&j->round->engine->memory, j, sizeof(*j));
}

static void end_job(struct sweep_job *j)
{
    struct sweep_round *r = j->round;

    r->has_failed |= j->has_failed;
    if (j->has_failed && j->has_deleted_marker) {
        r->engine->skips_scrub = false; /* Only the scrub can find this object again (OBJ-8). */
    }
    free_job(j);
    if (r->jobs_n == 0) {
        r->ended(r);
    }
}

/* ---- requests ---- */

/* After a failure the job ends instead, and a later pass finds the object again. */
static void when_answered(struct sweep_job *j, void (*next)(struct sweep_job *j))
{
    j->next = next;
    if (j->awaited == 0) {
        (j->has_failed ? end_job : next)(j);
    }
}

static void note_answer(struct sweep_job *j, enum avo_status status)
{
    j->has_failed |= status != AVO_OK && status != AVO_NOT_FOUND && status != AVO_MISMATCH;
    j->awaited--;
    when_answered(j, j->next);
}

static void note_root(struct sweep_job *j, enum avo_kind kind, struct bytes value)
{
    j->is_live |= kind != AVO_STRING && object_root_id(value) == j->id;
}

static void on_answer(struct ask *a, const struct avo_result *result)
{
    struct job_ask *ask = (struct job_ask *)a;
    struct sweep_job *j = ask->job;
    const bool is_root = ask == &j->root;

    ask->is_found = result->status == AVO_OK;
    ask->is_expiring = result->ttl_ms != 0;
    ask->version = result->version;
    if (ask == &j->lease && a->request.op == AVO_GET) {
        readers_decode(result_value(result), &j->readers);
        if (result->ttl_ms != 0) { /* No reader may be left to drop the dead ones from the list. */
            readers_age(&j->readers, result->ttl_ms);
        }
    }
    if (a->request.op == AVO_EXPIRE && status_is_full_store(result->status)) {
        j->is_short_of_memory = true;
        note_answer(j, AVO_OK);
        return;
    }
    if (is_root && ask->is_found) {
        note_root(j, result->kind, result_value(result));
    }
    note_answer(j, is_root && has_plant(j, GATEWAY_PLANT_SWEEP_GUESSES) ? AVO_OK : result->status);
}

static void send(struct sweep_job *j, struct job_ask *ask, const struct avo_request *request)
{
    ask->job = j;
    ask->ask =
        (struct ask){.done = on_answer, .since_ms = j->round->engine->now_ms, .request = *request};
    if (request->op == AVO_GET) {
        ask->ask.request.flags |= CLIENT_YIELDS;
    }
    STAILQ_INSERT_TAIL(&j->round->user->asks, &ask->ask, link);
    j->awaited++;
}

static void read_version(struct sweep_job *j, struct job_ask *ask, const uint8_t *key)
{
    send(j, ask,
         &(struct avo_request){
             .op = AVO_GET, .flags = AVO_NO_VALUE, .key = key, .key_len = j->key_len});
}

static void on_scanned(struct scan *scan, enum avo_status status)
{
    note_answer((struct sweep_job *)scan, status);
}

static void start_scan(struct sweep_job *j)
{
    j->scan.done = on_scanned;
    scan_start(&j->scan, j->round->engine, j->round->user);
    j->awaited++;
}

/* OBJ-21: the gateway that has removed the elements may have ended. */
static void schedule_compaction(const struct sweep_round *r, const struct scan_entry *root)
{
    struct buffer key = {.memory = &r->engine->memory};
    struct bytes stored = root->key;
    struct named_value named;

    if (kind_at(root->key, root->kind) == KIND_ALIASED && named_value_decode(root->value, &named)) {
        stored = stored_key_append(r->engine, key_space_of(root->key), named.name, &key);
    }
    if (stored.n > 0) {
        compaction_schedule(r->engine, r->user, stored, false);
    }
    buffer_clear(&key);
}

static void on_root_scanned(struct scan *scan, const struct scan_entry *entry)
{
    struct sweep_job *j = (struct sweep_job *)scan;

    note_root(j, entry->kind, entry->value);
    if (entry->kind != AVO_STRING && object_root_id(entry->value) == j->id &&
        object_root_hides(entry->value)) {
        schedule_compaction(j->round, entry);
    }
}

/* Unlike a get, a scan does not protect the root from eviction. If the owner's key may have been
 * truncated, the scan covers all keys that begin with it. */
static void scan_root(struct sweep_job *j, bool needs_flush)
{
    j->scan = (struct scan){
        .options = {.prefix = j->owner, .prefix_len = j->owner_len, .flags = AVO_SCAN_VALUES},
        .needs_flush = needs_flush,
        .found = on_root_scanned};
    if (j->key_len < KEY_MAX) {
        j->scan.options.start = j->scan.options.end = j->owner;
        j->scan.options.start_len = j->owner_len;
        j->scan.options.end_len = j->owner_len + 1; /* A zero byte follows the key. */
    }
    start_scan(j);
}

static void send_lease_read(struct sweep_job *j)
{
    send(j, &j->lease,
         &(struct avo_request){.op = AVO_GET,
                               .flags = AVO_ANY_KIND | AVO_RETURN_TTL | CLIENT_READ_FLUSHED,
                               .key = j->lease_key,
                               .key_len = j->key_len});
}

static void send_delete(struct sweep_job *j, struct job_ask *ask, const uint8_t *key)
{
    send(j, ask,
         &(struct avo_request){.op = AVO_DELETE,
                               .flags = AVO_ANY_KIND,
                               .when = AVO_IF_VERSION,
                               .version = ask->version,
                               .key = key,
                               .key_len = j->key_len});
}

/* False: out of memory, and the job has failed. */
static bool reserve_pages(struct sweep_job *j, size_t n)
{
    free_pages(j);
    j->pages_n = 0;
    j->pages_max = n;
    j->pages = memory_take(&j->round->engine->memory, pages_size(j));
    j->has_failed |= j->pages == NULL;
    return j->pages != NULL;
}

/* ---- pages that readers keep (OBJ-18) ---- */

static void list_markers(struct sweep_job *j);

static void revoke_lease(struct sweep_job *j)
{
    if (!j->is_short_of_memory || j->has_revoked ||
        has_plant(j, GATEWAY_PLANT_LEASE_OUTRANKS_KEYS)) {
        j->round->has_spared = true;
        end_job(j);
        return;
    }
    j->has_revoked = true;
    j->start_len = 0;
    send_delete(j, &j->lease, j->lease_key);
    when_answered(j, j->frees_retained ? list_markers : read_lease);
}

/* The replica of the marker knows whether the pages can stay. It is asked by a write whose
 * condition never holds, which it refuses first if memory is short. */
static void spare_unless_short(struct sweep_job *j)
{
    j->is_short_of_memory = j->round->is_urgent;
    if (!j->is_short_of_memory) {
        send(j, &j->marker,
             &(struct avo_request){.op = AVO_EXPIRE,
                                   .ttl_ms = 1,
                                   .when = AVO_IF_VERSION,
                                   .version = {.ts = UINT64_MAX},
                                   .key = j->marker_key,
                                   .key_len = j->key_len});
    }
    when_answered(j, revoke_lease);
}

/* ---- retained pages, from the last step to the first (OBJ-17) ---- */

static void take_marker(struct sweep_job *j);

static void on_retained_deleted(struct sweep_job *j)
{
    size_t freed_n = 0;

    for (size_t i = 0; i < j->pages_n; i++) {
        freed_n += j->pages[i].is_found;
    }
    j->round->engine->counters.pages_swept += freed_n;
    if (freed_n < j->deletes_n) {
        j->round->lost_n += j->deletes_n - freed_n;
        end_job(j); /* Somebody else works on these pages. */
        return;
    }
    j->round->freed_n += freed_n + 1;
    send(j, &j->marker,
         &(struct avo_request){.op = AVO_DELETE, .key = j->taken_key, .key_len = j->key_len});
    when_answered(j, take_marker);
}

/* No root reaches a page that is expiring (OBJ-4), whatever the marker says. */
static void delete_retained(struct sweep_job *j)
{
    j->deletes_n = 0;
    for (size_t i = 0; i < j->pages_n; i++) {
        j->pages[i].is_found &= j->pages[i].is_expiring;
        if (j->pages[i].is_found) {
            send_delete(j, &j->pages[i], page_key_at(j, i));
            j->deletes_n++;
        }
    }
    when_answered(j, on_retained_deleted);
}

static void read_retained(struct sweep_job *j, struct bytes marker)
{
    struct reader r = {.rest = marker};

    (void)get_bytes(&r, RETAINED_HEAD_LEN);
    if (reserve_pages(j, RETAINED_PAGES_MAX)) {
        while (j->pages_n < j->pages_max && reader_has(&r, sizeof(uint64_t))) {
            const uint64_t serial = __builtin_bswap64(get_u64(&r));
            uint8_t *key = memcpy(page_key_at(j, j->pages_n), j->lease_key, j->key_len);

            memcpy(key + j->key_len - sizeof(serial), &serial, sizeof(serial));
            send(j, &j->pages[j->pages_n++],
                 &(struct avo_request){.op = AVO_GET,
                                       .flags = AVO_NO_VALUE | AVO_RETURN_TTL,
                                       .key = key,
                                       .key_len = j->key_len});
        }
    }
    when_answered(j, delete_retained);
}

static void take_marker(struct sweep_job *j)
{
    struct bytes key, value;

    while (key_list_next(&j->untaken, &key) && key_list_next(&j->untaken, &value)) {
        if (!j->lease.is_found || !readers_need(&j->readers, value)) {
            j->taken_key = key.p;
            read_retained(j, value);
            return;
        }
        bytes_copy(j->marker_key, key);
        j->has_spared = true;
    }
    if (j->listed_n == JOB_MARKERS) {
        list_markers(j);
    } else if (j->has_spared && j->lease.is_found) {
        spare_unless_short(j);
    } else {
        end_job(j);
    }
}

/* A reader that a marker is meant for has joined before that marker was written. */
static void read_readers(struct sweep_job *j)
{
    j->untaken = buffer_bytes(&j->markers);
    send_lease_read(j);
    when_answered(j, take_marker);
}

static void on_marker_listed(struct scan *scan, const struct scan_entry *entry)
{
    struct sweep_job *j = (struct sweep_job *)scan;

    if (entry->key.n == j->key_len && entry->value.n > 0) {
        key_list_add(&j->markers, entry->key);
        key_list_add(&j->markers, entry->value);
    }
    if (++j->listed_n == JOB_MARKERS) {
        bytes_copy(j->start, entry->key);
        j->start_len = entry->key.n;
    }
}

/* Each listing begins with the last key of the one before, if that marker has stayed. */
static void list_markers(struct sweep_job *j)
{
    buffer_clear(&j->markers);
    j->listed_n = 0;
    j->scan = (struct scan){.options = {.prefix = j->marker_key,
                                        .prefix_len = j->key_len - sizeof(PAGE_SERIAL_LEASE),
                                        .start = j->start,
                                        .start_len = j->start_len,
                                        .limit = JOB_MARKERS,
                                        .flags = AVO_SCAN_VALUES},
                            .found = on_marker_listed};
    start_scan(j);
    when_answered(j, read_readers);
}

/* ---- the steps, from the last to the first ---- */

/* OBJ-8: the marker may have been put again just before this delete, for new garbage. So the object
 * is checked once more. That also holds if it had no root, because a transaction that was aborted
 * can commit the same object in its next attempt. */
static void on_marker_deleted(struct sweep_job *j)
{
    j->round->freed_n++;
    j->has_marker = false;
    j->is_live = false;
    j->start_len = 0;
    read_lease(j);
}

static void delete_marker(struct sweep_job *j)
{
    if (!j->has_marker) {
        end_job(j);
        return;
    }
    j->has_deleted_marker = true; /* A delete that fails may have taken effect. */
    send(j, &j->marker,
         &(struct avo_request){.op = AVO_DELETE, .key = j->marker_key, .key_len = j->key_len});
    when_answered(j, on_marker_deleted);
}

static void on_pages_deleted(struct sweep_job *j)
{
    size_t freed_n = 0;

    for (size_t i = 0; i < j->pages_n; i++) {
        freed_n += j->pages[i].is_found;
    }
    j->round->engine->counters.pages_swept += freed_n;
    j->round->freed_n += freed_n;
    j->round->lost_n += j->pages_n - freed_n;
    if (freed_n < j->pages_n) {
        end_job(j); /* Somebody else works on these pages. The marker stays. */
    } else if (j->listed_n == j->pages_max) {
        read_lease(j);
    } else {
        delete_marker(j);
    }
}

/* The condition spares a page that has been written again meanwhile. */
static void delete_pages(struct sweep_job *j)
{
    for (size_t i = 0; i < j->pages_n && !j->is_live; i++) {
        if (j->pages[i].is_found) {
            send_delete(j, &j->pages[i], page_key_at(j, i));
        }
    }
    when_answered(j, j->is_live ? delete_marker : on_pages_deleted);
}

/* The removal of the root has to be on the disks before that of its pages (DUR-20). */
static void read_root(struct sweep_job *j)
{
    const bool needs_flush = !has_plant(j, GATEWAY_PLANT_SWEEP_UNFLUSHED);

    if (j->key_len == KEY_MAX) {
        scan_root(j, needs_flush);
    } else {
        send(j, &j->root,
             &(struct avo_request){.op = AVO_GET,
                                   .flags = AVO_ANY_KIND | (needs_flush ? CLIENT_READ_FLUSHED : 0),
                                   .key = j->owner,
                                   .key_len = j->owner_len});
    }
    when_answered(j, delete_pages);
}

static void read_versions(struct sweep_job *j)
{
    for (size_t i = 0; i < j->pages_n; i++) {
        read_version(j, &j->pages[i], page_key_at(j, i));
    }
    when_answered(j, j->pages_n == 0 ? on_pages_deleted : read_root);
}

/* A longer key in the range belongs to another owner, whose name begins like these pages'. */
static void on_page_listed(struct scan *scan, const struct scan_entry *entry)
{
    struct sweep_job *j = (struct sweep_job *)scan;

    if (++j->listed_n == j->pages_max) {
        bytes_copy(j->start, entry->key);
        j->start_len = entry->key.n;
    }
    if (entry->key.n != j->key_len) {
        return;
    }
    if (owned_key_number(entry->key) != PAGE_SERIAL_LEASE && j->pages_n < j->pages_max) {
        bytes_copy(page_key_at(j, j->pages_n++), entry->key);
    }
}

static void list_pages(struct sweep_job *j)
{
    const size_t share = ROUND_PAGES / j->round->jobs_n;
    const bool is_taken = j->has_marker && !j->marker.is_found;
    const bool is_leased = j->lease.is_found && !has_plant(j, GATEWAY_PLANT_SWEEP_IGNORES_LEASE);

    j->round->lost_n += is_taken;
    if (is_taken || (is_leased && marker_bytes((struct bytes){j->marker_key, j->key_len}) == 0)) {
        end_job(j);
        return;
    }
    if (is_leased) { /* A root had these pages, so the lease is that of its readers. */
        spare_unless_short(j);
        return;
    }
    j->listed_n = 0;
    if (reserve_pages(j, share > JOB_PAGES_MIN ? share : JOB_PAGES_MIN)) {
        j->scan = (struct scan){.options = {.prefix = j->lease_key,
                                            .prefix_len = j->key_len - sizeof(PAGE_SERIAL_LEASE),
                                            .start = j->start,
                                            .start_len = j->start_len,
                                            .limit = j->pages_max},
                                .found = on_page_listed};
        start_scan(j);
    }
    when_answered(j, read_versions);
}

static void read_lease(struct sweep_job *j)
{
    if (j->is_live) {
        end_job(j);
        return;
    }
    send_lease_read(j);
    if (j->has_marker) {
        read_version(j, &j->marker, j->marker_key);
    }
    when_answered(j, list_pages);
}

/* ---- rounds ---- */

bool sweep_round_add(struct sweep_round *r, struct bytes key, bool has_value)
{
    struct sweep_job *j = memory_take(&r->engine->memory, sizeof(*j));

    if (j == NULL) {
        return false;
    }
    memset(j, 0, sizeof(*j));
    j->round = r;
    j->id = owned_key_id(key);
    j->has_marker = key_space_has_markers(key_space_of(key));
    j->frees_retained = j->has_marker && has_value;
    j->markers.memory = &r->engine->memory;
    j->key_len = key.n;
    bytes_copy(j->marker_key, key);
    j->owner_len = owned_key_owner(key, j->owner).n;
    /* The lease's key differs from `key` only in its space and its number. */
    bytes_copy(j->lease_key, key);
    j->lease_key[KEY_SPACE_HEAD_LEN - 1] =
        (uint8_t)(KEY_SPACE_PAGES + key_space_of(key) % KEY_SPACE_DATABASES);
    memcpy(j->lease_key + key.n - sizeof(PAGE_SERIAL_LEASE), &PAGE_SERIAL_LEASE,
           sizeof(PAGE_SERIAL_LEASE));
    LIST_INSERT_HEAD(&r->jobs, j, link);
    r->jobs_n++;
    return true;
}

/* Nearly all objects without a marker are live, so their jobs look at the root first. */
void sweep_round_start(struct sweep_round *r)
{
    struct sweep_job *j;

    LIST_FOREACH (j, &r->jobs, link) {
        if (j->frees_retained) {
            list_markers(j);
        } else if (j->has_marker || has_plant(j, GATEWAY_PLANT_SWEEP_GUESSES)) {
            read_lease(j);
        } else {
            scan_root(j, false);
            j->next = read_lease;
        }
    }
}

void sweep_round_cancel(struct sweep_round *r)
{
    while (!LIST_EMPTY(&r->jobs)) {
        free_job(LIST_FIRST(&r->jobs));
    }
}
