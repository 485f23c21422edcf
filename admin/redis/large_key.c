// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/large_key.h"

#include "admin/backup/object_tools.h"
#include "admin/backup/scratch.h"
#include "admin/objects/object_restore.h"
#include "admin/redis/spool.h"
#include "os/clock.h"
#include "trusted/wire/page_keys.h"

enum { RUN_BYTES = 32 << 20, BLOCK_BYTES = 64 << 10, PAGES_PER_POLL = 64 };
enum { DRAFT_ID = 1 }; /* The object gets its real id when it is written. */

/* ---- temporary files ---- */

static struct spool *run_at(const struct large_key *k, size_t run)
{
    return (struct spool *)(void *)k->runs.p + run;
}

static bool write_block(void *context, uint32_t run, uint32_t block, struct bytes bytes)
{
    static const struct spool empty;
    struct large_key *k = context;
    struct outcome *o = k->child->outcome;

    if (block == 0) {
        buffer_append(&k->runs, (struct bytes){(const uint8_t *)&empty, sizeof(empty)});
    }
    if (outcome_is_good(o)) {
        spool_write(run_at(k, run), o, bytes);
    }
    return outcome_is_good(o);
}

static bool read_block(void *context, uint32_t run, uint32_t block, struct buffer *to)
{
    static uint8_t room[BLOCK_BYTES];
    const struct large_key *k = context;
    struct outcome *o = k->child->outcome;

    if (block == 0) {
        run_at(k, run)->read_n = 0;
    }
    buffer_append(to, spool_read(run_at(k, run), o, (struct mbytes){room, sizeof(room)}));
    return outcome_is_good(o);
}

static void close_runs(struct large_key *k)
{
    for (size_t run = 0; run < buffer_length(&k->runs) / sizeof(struct spool); run++) {
        spool_close(run_at(k, run));
    }
    buffer_clear(&k->runs);
}

static void put_page(void *context, const struct page_name *name, struct bytes page)
{
    const uint64_t serial = owned_key_number((struct bytes){name->bytes, sizeof(name->bytes)});
    struct large_key *k = context;
    uint8_t room[KEY_MAX];

    record_spool_add(&k->records,
                     &(struct stored_record){
                         .key = owned_key(KEY_SPACE_PAGES, k->stored_key, DRAFT_ID, serial, room),
                         .value = page});
    if (serial % PAGES_PER_POLL == 0) {
        k->child->meanwhile(k->child->arg);
    }
}

/* ---- building ---- */

void large_key_begin(struct large_key *k, struct gateway_child *g, const struct rdb_item *item)
{
    struct memory *m = &g->outcome->memory;
    const struct object_sink sink = {.value_max = g->value_max,
                                     .fresh_id = DRAFT_ID,
                                     .next_serial = &k->next_serial,
                                     .put = put_page,
                                     .context = k};
    uint8_t alias[ALIAS_LEN];

    memset(k, 0, sizeof(*k));
    k->child = g;
    k->stored_key = key_space_join((unsigned)item->database,
                                   stored_name(item->database, item->key, alias), k->key_room);
    k->records.create_file = scratch_open;
    k->next_serial = page_serial_start(0);
    k->builder = object_builder_new(m, &sink);
    k->spill = (struct spill){RUN_BYTES, BLOCK_BYTES, write_block, read_block, .context = k};
    k->runs.memory = k->groups.memory = m;
    bulk_load_init(&k->elements, m, k->builder, &k->spill, item->kind, BULK_UNORDERED);
    k->groups.object = object_open(m, NULL, (struct bytes){0});
    if (k->groups.object != NULL) {
        object_load(&k->groups, item);
    }
}

/* A failure shows in the outcome, or when the builder is finished. */
void large_key_add(struct large_key *k, const struct rdb_item *item)
{
    struct buffer room = {.memory = k->groups.memory};

    if (item->what == RDB_ELEMENT) {
        (void)bulk_load_add(&k->elements, &item->element);
    } else if (item->what == RDB_ENTRY) {
        (void)object_builder_add(k->builder, STREAM_ENTRIES,
                                 stream_encode_entry(item->id, item->words, item->words_n, &room));
        buffer_clear(&room);
        k->groups.stream.entries_added++;
    } else {
        object_load(&k->groups, item);
    }
}

static bool finish_object(struct large_key *k, struct bytes *ret_root)
{
    const bool is_loaded = bulk_load_finish(&k->elements);
    struct object *groups = k->groups.object;
    struct entry e;

    close_runs(k);
    for (unsigned tree = 0; tree < OBJECT_TREES; tree++) {
        for (uint64_t rank = 0; tree_at(groups, tree, rank, &e); rank++) {
            (void)object_builder_add(k->builder, tree, e);
        }
    }
    return is_loaded && !object_has_failed(groups) &&
           object_builder_finish(k->builder,
                                 k->elements.meta.n > 0 ? k->elements.meta : object_meta(groups),
                                 ret_root) == OBJECT_OK;
}

/* ---- writing ---- */

static void on_progress(void *context, uint64_t records_n)
{
    const struct gateway_child *g = context;

    (void)records_n;
    g->meanwhile(g->arg);
}

/* On the clock of a restore. The time may have run out while the object was built. */
static uint64_t expiry_of(int64_t deadline_ms)
{
    const int64_t left_ms = deadline_ms - (int64_t)clock_wall_ms();

    return deadline_ms == 0 ? 0 : clock_now_ms() + (uint64_t)(left_ms > 0 ? left_ms : 0);
}

static void add_root(struct large_key *k, const struct rdb_item *item, struct bytes root,
                     int64_t deadline_ms)
{
    struct stored_record record = {k->stored_key, root, expiry_of(deadline_ms), item->kind};
    const struct named_value named = {item->key, root, item->kind};
    struct buffer room = {.memory = k->runs.memory};

    if (name_needs_alias((unsigned)item->database, item->key) &&
        buffer_extend(&room, named_value_len(&named)) != NULL) {
        record.value = named_value_encode(&named, room.p);
        record.kind = AVO_LONG_KEY;
    }
    record_spool_add(&k->records, &record);
    buffer_clear(&room);
}

void large_key_write(struct large_key *k, const struct rdb_item *item, int64_t deadline_ms)
{
    struct gateway_child *g = k->child;
    struct tool_client tool = tool_client_of(g->client, 0);
    struct object_restore restore = {.progress = on_progress, .context = g};
    struct bytes root;
    const bool is_built = finish_object(k, &root);
    enum avo_status status = AVO_OK;

    if (is_built) {
        add_root(k, item, root, deadline_ms);
    }
    if (is_built && child_drain(g)) {
        status = record_spool_status(&k->records, &tool.why);
        status = status == AVO_OK ? objects_restore(&tool, &k->records, &restore) : status;
    }
    if (status != AVO_OK) {
        (void)outcome_fail(g->outcome, status, "key '%s' could not be written: %s",
                           excerpt_of(item->key, 64).text, tool.why.text);
    } else if (outcome_is_good(g->outcome) && (!is_built || restore.broken_n > 0)) {
        (void)outcome_fail(g->outcome, AVO_TOO_BIG,
                           "key '%s' has too long an element, or too many; shorten it in Redis",
                           excerpt_of(item->key, 64).text);
    }
}

void large_key_close(struct large_key *k)
{
    if (k->child != NULL) {
        close_runs(k);
        bulk_load_fini(&k->elements);
        object_builder_free(k->builder);
        object_free(k->groups.object);
        record_spool_clear(&k->records);
        k->child = NULL;
    }
}
