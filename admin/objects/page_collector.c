// SPDX-License-Identifier: Apache-2.0
#include "admin/objects/page_collector.h"

#include "admin/objects/stored_object.h"
#include "client/embed.h"
#include "common/plant.h"
#include "os/clock.h"
#include "trusted/wire/page_keys.h"

#include <stdcountof.h>
#include <stdlib.h>

struct candidate {
    struct bytes key;
    struct avo_tag version; /* All zero: it has gone. */
    bool is_unreachable;
    struct candidate *first; /* The first candidate of its id, which has the next two for all. */
    bool has_lease, has_root;
    uint8_t key_bytes[KEY_MAX];
};

struct collector {
    struct tool_client *tool;
    struct page_collection *collection;
    struct candidate batch[TOOL_BATCH_MAX];
    size_t n;
    /* A marker is judged before the pages are listed, and deleted after them. So it never goes
     * while pages of its id are left. The value of each record is the marker's version. */
    struct record_spool dead_markers;
};

static struct bytes without_number(struct bytes key)
{
    return (struct bytes){key.p, key.n - sizeof(uint64_t)};
}

static struct candidate *add_candidate(struct collector *c, struct bytes key)
{
    struct candidate *k = &c->batch[c->n++];

    *k = (struct candidate){.key = {k->key_bytes, key.n}, .first = k};
    bytes_copy(k->key_bytes, key);
    if (c->n > 1 && bytes_equal(without_number(k[-1].key), without_number(key))) {
        k->first = k[-1].first;
    }
    return k;
}

static struct candidate *candidate_at(void *collector, size_t i)
{
    return &((struct collector *)collector)->batch[i];
}

static struct avo_request get_of(struct bytes key, uint32_t flags)
{
    return (struct avo_request){
        .op = AVO_GET, .flags = AVO_ANY_KIND | flags, .key = key.p, .key_len = key.n};
}

static enum avo_status next_entry(struct tool_client *t, struct avo_scan *scan,
                                  struct avo_entry *ret)
{
    const uint64_t began_ms = clock_now_ms();
    enum avo_status status;

    do {
        status = tool_explain(t, avo_scan_next(scan, ret, -1));
    } while (tool_wait_to_retry(t, status, began_ms));
    return status;
}

/* ---- the steps of the rule, each for a whole batch ---- */

static bool ask_version(void *context, size_t i, struct avo_request *r, uint8_t *key)
{
    const struct candidate *k = candidate_at(context, i);

    bytes_copy(key, k->key);
    *r = get_of((struct bytes){key, k->key.n}, AVO_NO_VALUE);
    return true;
}

static void take_version(void *context, size_t i, const struct avo_result *result)
{
    if (result->status == AVO_OK) {
        candidate_at(context, i)->version = result->version;
    }
}

static bool ask_lease(void *context, size_t i, struct avo_request *r, uint8_t *key)
{
    const struct collector *c = context;
    const struct candidate *k = &c->batch[i];
    uint8_t owner[KEY_MAX];

    *r = get_of(owned_key(KEY_SPACE_PAGES, owned_key_owner(k->key, owner), owned_key_id(k->key),
                          PAGE_SERIAL_LEASE, key),
                CLIENT_READ_FLUSHED);
    return k->first == k && !planted(c->tool->plants, TOOL_PLANT_FREES_STAGED);
}

static void take_lease(void *context, size_t i, const struct avo_result *result)
{
    candidate_at(context, i)->has_lease = result->status == AVO_OK;
}

static bool names_id(const struct candidate *k, enum avo_kind kind, struct bytes value)
{
    return kind != AVO_STRING && object_root_id(value) == owned_key_id(k->key);
}

static bool ask_root(void *context, size_t i, struct avo_request *r, uint8_t *key)
{
    const struct candidate *k = candidate_at(context, i);

    *r = get_of(owned_key_owner(k->key, key), CLIENT_READ_FLUSHED);
    return k->first == k;
}

static void take_root(void *context, size_t i, const struct avo_result *result)
{
    struct candidate *k = candidate_at(context, i);

    k->has_root = names_id(k, result->kind, (struct bytes){result->value, result->value_len});
}

/* A key of the greatest length may hold only the beginning of its owner's key. */
static enum avo_status search_root(struct tool_client *t, struct candidate *k)
{
    uint8_t owner[KEY_MAX];
    const struct avo_scan_options options = {.prefix = owner,
                                             .prefix_len = owned_key_owner(k->key, owner).n,
                                             .flags = AVO_SCAN_VALUES | AVO_SCAN_ANY_KIND};
    struct avo_scan *scan;
    struct avo_entry e;
    enum avo_status status = tool_explain(t, avo_scan_open(t->client, &options, &scan));

    if (status == AVO_OK) {
        client_scan_read_flushed(scan);
    }
    while (status == AVO_OK && !k->has_root && (status = next_entry(t, scan, &e)) == AVO_OK) {
        k->has_root = names_id(k, avo_scan_kind(scan), (struct bytes){e.value, e.value_len});
    }
    avo_scan_close(scan);
    return status == AVO_NOT_FOUND ? AVO_OK : status;
}

static bool is_garbage(const struct candidate *k)
{
    return avo_tag_compare(k->version, (struct avo_tag){0}) != 0 && !k->first->has_lease &&
           (!k->first->has_root || k->is_unreachable);
}

static bool ask_delete(void *context, size_t i, struct avo_request *r, uint8_t *key)
{
    const struct candidate *k = candidate_at(context, i);

    bytes_copy(key, k->key);
    *r = (struct avo_request){.op = AVO_DELETE,
                              .when = AVO_IF_VERSION,
                              .flags = AVO_ANY_KIND,
                              .key = key,
                              .key_len = k->key.n,
                              .version = k->version};
    return is_garbage(k);
}

static void take_delete(void *context, size_t i, const struct avo_result *result)
{
    const struct collector *c = context;

    c->collection->freed_n +=
        result->status == AVO_OK && key_space_has_pages(key_space_of(c->batch[i].key));
}

static enum avo_status delete_batch(struct collector *c)
{
    const struct tool_batch deletes = {c->n, ask_delete, take_delete, c};

    c->n = 0;
    return tool_run_batch(c->tool, &deletes);
}

static enum avo_status process_batch(struct collector *c)
{
    const struct tool_batch steps[] = {{c->n, ask_version, take_version, c},
                                       {c->n, ask_lease, take_lease, c},
                                       {c->n, ask_root, take_root, c}};
    enum avo_status status = AVO_OK;

    for (size_t i = 0; i < countof(steps) && status == AVO_OK; i++) {
        status = tool_run_batch(c->tool, &steps[i]);
    }
    for (struct candidate *k = c->batch; k < c->batch + c->n && status == AVO_OK; k++) {
        status = k->first == k && k->key.n == KEY_MAX ? search_root(c->tool, k) : AVO_OK;
        if (key_space_has_markers(key_space_of(k->key)) && is_garbage(k)) {
            const struct stored_record marker = {
                k->key, .value = {(const uint8_t *)&k->version, sizeof(k->version)}};

            record_spool_append(&c->dead_markers, &marker);
            k->version = (struct avo_tag){0};
        }
    }
    return status == AVO_OK ? delete_batch(c) : status;
}

/* ---- passes ---- */

static void consider(struct collector *c, struct bytes key)
{
    const struct page_collection *p = c->collection;
    enum page_state state;

    if (!owned_key_is_valid(key)) {
        return;
    }
    state = p->classify == NULL ? PAGE_UNKNOWN : p->classify(p->context, key);
    if (state != PAGE_IN_USE && owned_key_number(key) != PAGE_SERIAL_LEASE) {
        add_candidate(c, key)->is_unreachable = state == PAGE_UNREACHABLE;
    }
}

static enum avo_status walk_space(struct collector *c, unsigned space, struct bytes prefix)
{
    uint8_t start[KEY_MAX];
    const struct avo_scan_options options = {.prefix = start,
                                             .prefix_len = key_space_join(space, prefix, start).n};
    struct avo_scan *scan;
    struct avo_entry e;
    enum avo_status status = tool_explain(c->tool, avo_scan_open(c->tool->client, &options, &scan));

    while (status == AVO_OK && (status = next_entry(c->tool, scan, &e)) == AVO_OK) {
        consider(c, (struct bytes){e.key, e.key_len});
        status = c->n == TOOL_BATCH_MAX ? process_batch(c) : AVO_OK;
    }
    avo_scan_close(scan);
    return status == AVO_NOT_FOUND ? process_batch(c) : status;
}

static enum avo_status delete_markers(struct collector *c)
{
    enum avo_status status = AVO_OK;
    struct stored_record marker;

    for (uint64_t at = 0; status == AVO_OK && record_spool_read(&c->dead_markers, &at, &marker);) {
        memcpy(&add_candidate(c, marker.key)->version, marker.value.p, sizeof(struct avo_tag));
        status = c->n == TOOL_BATCH_MAX ? delete_batch(c) : AVO_OK;
    }
    status = status == AVO_OK ? delete_batch(c) : status;
    return status == AVO_OK ? record_spool_status(&c->dead_markers, &c->tool->why) : status;
}

static enum avo_status collect_database(struct tool_client *t, unsigned db, struct bytes prefix,
                                        struct page_collection *collection)
{
    struct collector *c = calloc(1, sizeof(*c));
    enum avo_status status;

    if (c == NULL) {
        explain(&t->why, "this process is out of memory");
        return AVO_NO_MEMORY;
    }
    c->tool = t;
    c->collection = collection;
    c->dead_markers.create_file = t->create_file;
    status = walk_space(c, KEY_SPACE_MARKERS + db, prefix);
    status = status == AVO_OK ? walk_space(c, KEY_SPACE_PAGES + db, prefix) : status;
    status = status == AVO_OK ? delete_markers(c) : status;
    record_spool_clear(&c->dead_markers);
    free(c);
    return status;
}

enum avo_status pages_collect(struct tool_client *t, struct bytes prefix, struct page_collection *c)
{
    enum avo_status status = AVO_OK;

    prefix.n = prefix.n < PAGE_OWNER_MAX ? prefix.n : PAGE_OWNER_MAX;
    for (unsigned db = 0; db < KEY_SPACE_DATABASES && status == AVO_OK; db++) {
        status = collect_database(t, db, prefix, c);
    }
    return status;
}

enum avo_status pages_collect_object(struct tool_client *t, struct bytes owner, uint64_t id)
{
    uint8_t key[KEY_MAX];
    const struct bytes prefix = without_number(owned_key(KEY_SPACE_PAGES, owner, id, 0, key));

    return collect_database(t, key_space_of(owner), key_space_strip(prefix),
                            &(struct page_collection){0});
}
