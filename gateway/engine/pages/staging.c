// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/pages/staging.h"

#include "common/level.h"
#include "common/reached.h"
#include "gateway/engine/pages/lease.h"
#include "gateway/engine/pages/pages.h"
#include "trusted/wire/page_keys.h"

enum { PUTS_IN_FLIGHT_MAX = 256, BYTES_IN_FLIGHT_MAX = 1 << 20, PUT_ATTEMPTS = 3 };
enum { SPILL_BLOCK_BYTES = 60 << 10 };

struct stage {
    struct stage *next;
    struct page_owner owner;
    struct cell *cell;
    struct lease *lease;
    struct object_sink sink;
    size_t bytes_in_flight;
    bool is_in_commit;
};

struct staged_put {
    struct side_ask ask; /* first */
    struct stage *stage;
    size_t size; /* with the key and the page, which follow */
    unsigned attempts;
};

/* Nothing that is staged is visible, so an unknown outcome still means that nothing was done. */
static void fail_batch(struct batch *b, enum avo_status status)
{
    static const char FULL[] = "OOM command not allowed when used memory > 'maxmemory'. It writes "
                               "a large value beside the old one; nothing was done. Free memory, "
                               "or add some";

    if (status_is_full_store(status) && !b->user->are_disks_full) {
        batch_fail_with_error(b, status, word_of(FULL), "");
    } else if (status == AVO_INDETERMINATE) {
        batch_fail(b, AVO_UNAVAILABLE);
    } else if (status == AVO_NOT_FOUND || status == AVO_MISMATCH) {
        batch_fail(b, AVO_CONFLICT);
    } else {
        batch_fail(b, status);
    }
}

static struct bytes key_of(const struct stage *s, uint64_t serial, uint8_t *to)
{
    return owned_key(KEY_SPACE_PAGES, s->owner.key, s->sink.fresh_id, serial, to);
}

/* ---- pages ---- */

static enum avo_status on_put(struct side_ask *a, const struct avo_result *result)
{
    struct staged_put *put = (struct staged_put *)a;
    struct batch *b = a->batch;

    /* One slow request among a hundred thousand should not fail them all. */
    if (failure_kind_of(result->status) == FAILURE_STORE && !batch_has_failed(b) &&
        ++put->attempts < PUT_ATTEMPTS) {
        batch_restart_timeout(b);
        evaluation_send(b, a);
        return AVO_OK;
    }
    /* Only an earlier attempt can have written a page of this name. */
    if (result->status == AVO_OK || (result->status == AVO_MISMATCH && put->attempts > 0)) {
        b->engine->counters.pages_written++;
        batch_restart_timeout(b);
    } else {
        fail_batch(b, result->status);
    }
    put->stage->bytes_in_flight -= put->size;
    memory_give(&b->memory, put, put->size);
    return AVO_OK;
}

/* The put has a condition because a durable cluster then flushes it before it answers. */
static void put_staged(struct stage *s, uint64_t serial, struct bytes page)
{
    struct batch *b = s->owner.batch;
    const size_t key_len = owned_key_len(s->owner.key);
    const size_t size = sizeof(struct staged_put) + key_len + page.n;
    struct staged_put *put;
    uint8_t *bytes;

    if (!batch_has_plant(b, GATEWAY_PLANT_LEASE_IGNORED)) {
        fail_batch(b, lease_status(s->lease));
    }
    if (batch_has_failed(b) || (put = memory_take(&b->memory, size)) == NULL) {
        fail_batch(b, AVO_NO_MEMORY);
        return;
    }
    bytes = (uint8_t *)(put + 1);
    bytes_copy(bytes + key_len, page);
    *put = (struct staged_put){.ask.done = on_put, .stage = s, .size = size};
    put->ask.ask.request = (struct avo_request){.op = AVO_PUT,
                                                .when = AVO_IF_ABSENT,
                                                .kind = (enum avo_kind)PAGE_KIND_GUARDED,
                                                .key = key_of(s, serial, bytes).p,
                                                .key_len = key_len,
                                                .value = bytes + key_len,
                                                .value_len = page.n};
    evaluation_send(b, &put->ask);
    s->bytes_in_flight += size;
    if (b->awaited >= PUTS_IN_FLIGHT_MAX || s->bytes_in_flight >= BYTES_IN_FLIGHT_MAX) {
        (void)evaluation_wait(b);
    }
}

static void put_page(void *stage, const struct page_name *name, struct bytes page)
{
    put_staged(stage, owned_key_number((struct bytes){name->bytes, sizeof(name->bytes)}), page);
}

struct stage *stage_open_without_holds(struct batch *b, struct cell *cell)
{
    struct stage *s;

    b->purpose = PURPOSE_ATOMIC;
    b->history.is_long = true;
    b->engine->are_batches_due = true; /* Those that wait for a destination can start (OBJ-19). */
    if (batch_has_failed(b) || stored_objects(b) == NULL ||
        (s = memory_take(&b->memory, sizeof(*s))) == NULL) {
        fail_batch(b, AVO_NO_MEMORY);
        return NULL;
    }
    *s = (struct stage){.next = b->objects->stages,
                        .owner = {.batch = b, .key = copy_of(cell)->lock->key},
                        .cell = cell};
    b->objects->stages = s;
    s->sink = pages_sink(&s->owner);
    if (s->sink.fresh_id != 0) {
        s->lease = lease_acquire(b, b->user, LEASE_FOR_STAGING, s->owner.key, s->sink.fresh_id);
    }
    s->sink.put = put_page;
    s->sink.context = s;
    fail_batch(b, s->lease == NULL ? AVO_NO_MEMORY : lease_status(s->lease));
    return !batch_has_failed(b) ? s : NULL;
}

struct stage *stage_open(struct batch *b, struct cell *cell)
{
    if (b->plan.holds != HOLDS_WITH_HEARTBEATS && !batch_has_failed(b)) {
        b->history.footprint = FOOTPRINT_STAGED;
        batch_interrupt(b);
    }
    return stage_open_without_holds(b, cell);
}

struct object_sink stage_sink(struct stage *s)
{
    return s->sink;
}

/* ---- the runs of a sort ---- */

struct block_read {
    struct side_ask ask; /* first */
    struct buffer *to;
};

static uint64_t block_serial(uint32_t run, uint32_t block)
{
    return (uint64_t)run << 32 | block;
}

static bool write_block(void *context, uint32_t run, uint32_t block, struct bytes bytes)
{
    struct staged_spill *s = context;

    if (s->stage != NULL || (s->stage = stage_open(s->batch, s->cell)) != NULL) {
        put_staged(s->stage, block_serial(run, block), bytes);
    }
    return !batch_has_failed(s->batch);
}

static enum avo_status on_block(struct side_ask *a, const struct avo_result *result)
{
    if (result->status == AVO_OK) {
        buffer_append(((struct block_read *)a)->to, result_value(result));
    }
    fail_batch(a->batch, result->status);
    return AVO_OK;
}

static bool read_block(void *context, uint32_t run, uint32_t block, struct buffer *to)
{
    const struct staged_spill *s = context;
    uint8_t room[KEY_MAX];
    const struct bytes key = key_of(s->stage, block_serial(run, block), room);
    struct block_read read = {.ask.done = on_block, .to = to};

    if (s->stage->bytes_in_flight > 0 && !evaluation_wait(s->batch)) {
        return false;
    }
    read.ask.ask.request =
        (struct avo_request){.op = AVO_GET, .flags = AVO_ANY_KIND, .key = key.p, .key_len = key.n};
    evaluation_send(s->batch, &read.ask);
    return evaluation_wait(s->batch);
}

static void poll_batch(void *context)
{
    evaluation_poll(((const struct staged_spill *)context)->batch);
}

struct spill staged_spill(struct staged_spill *s)
{
    const size_t value_max = s->batch->user->value_max;

    return (struct spill){.run_bytes = 2 * s->batch->engine->large_bytes,
                          .block_bytes =
                              value_max < SPILL_BLOCK_BYTES ? value_max : SPILL_BLOCK_BYTES,
                          .write = write_block,
                          .read = read_block,
                          .poll = poll_batch,
                          .context = s};
}

/* ---- the commit ---- */

bool staging_has_id(const struct batch *b, uint64_t id)
{
    const struct stage *s = b->objects->stages;

    while (s != NULL && s->sink.fresh_id != id) {
        s = s->next;
    }
    return s != NULL;
}

/* NULL: the batch has failed. */
static struct cell *read_lease(const struct stage *s)
{
    uint8_t room[KEY_MAX];

    return evaluation_read_scratch(s->owner.batch, key_of(s, PAGE_SERIAL_LEASE, room),
                                   NEED_VERSION);
}

void staging_prepare_commit(struct batch *b)
{
    if (!evaluation_wait(b)) {
        return;
    }
    /* A renewal would change the version that the transaction reads. */
    for (struct stage *s = b->objects->stages; s != NULL; s = s->next) {
        s->is_in_commit = s->cell->kind != AVO_STRING &&
                          object_root_id(buffer_bytes(&s->cell->value)) == s->sink.fresh_id;
        lease_freeze(s->lease, b);
    }
    if (!evaluation_wait(b) || batch_has_plant(b, GATEWAY_PLANT_LEASE_IGNORED)) {
        return;
    }
    for (const struct stage *s = b->objects->stages; s != NULL; s = s->next) {
        if (s->is_in_commit) {
            (void)read_lease(s);
        }
    }
    for (const struct stage *s = b->objects->stages; s != NULL && evaluation_wait(b); s = s->next) {
        struct cell *lease = s->is_in_commit ? read_lease(s) : NULL;

        if (lease != NULL) {
            fail_batch(b, lease->exists ? AVO_OK : AVO_CONFLICT);
            cell_delete(lease);
        }
    }
}

/* Abandoning is also safe after a commit of unknown outcome: the sweep reads the root, and that
 * read decides the transaction. */
void staging_conclude(struct batch *b, bool has_committed)
{
    /* OBJ-16: another attempt would write its pages beside those of this one. */
    const bool is_repeated =
        b->failure.kind == FAILURE_CONFLICT || b->failure.kind == FAILURE_INTERRUPTION;
    struct stage *s;

    while ((s = b->objects->stages) != NULL) {
        b->objects->stages = s->next;
        if (has_committed && s->is_in_commit) {
            REACHED("commit of leased pages");
            lease_release(s->lease);
        } else if (s->lease != NULL) {
            lease_abandon(s->lease, is_repeated ? b : NULL);
        }
        memory_give(&b->memory, s, sizeof(*s));
    }
}
