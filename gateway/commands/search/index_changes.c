// SPDX-License-Identifier: Apache-2.0
/* The FT commands that change definitions and aliases (SRCH-1). */
#include "gateway/commands/keys/keyspace.h"
#include "gateway/commands/search/indexes.h"
#include "gateway/engine/batch.h"

enum { DELETED_KEYS = 256 }; /* at a time */

static const char UNKNOWN_INDEX[] = "Unknown index name";

/* ---- names ---- */

static bool is_good_name(struct call *c, struct bytes name)
{
    if (name.n == 0 || name.n > INDEX_NAME_MAX || memchr(name.p, 0, name.n) != nullptr) {
        reply_error(&c->reply, "ERR the name of an index has 1 to %d bytes, and no zero byte",
                    INDEX_NAME_MAX);
        return false;
    }
    return true;
}

/* Replies with the first prefix at which the session lacks a right. */
static bool may_define(struct call *c, const struct schema *schema)
{
    size_t n;
    const struct bytes *prefixes = schema_prefixes(schema, &n);

    for (size_t i = 0; i < n; i++) {
        if (!call_may(c, ACCESS_READ | ACCESS_WRITE | ACCESS_SCAN, prefixes[i])) {
            return false;
        }
    }
    return true;
}

struct name_search {
    struct bytes name;
    struct buffer keys; /* a list of those that have it */
};

static bool note_namesakes(struct call *, unsigned, struct bytes list, void *arg)
{
    struct name_search *search = arg;

    for (struct bytes key; key_list_next(&list, &key);) {
        if (bytes_equal(definition_name(key), search->name)) {
            key_list_add(&search->keys, key);
        }
    }
    return true;
}

/* Lists the keys with this name at all prefixes of the session. The commit validates that list, so
 * two commands cannot give one name to different indexes. The caller clears it. */
static bool find_namesakes(struct call *c, struct bytes name, struct buffer *ret)
{
    struct name_search search = {name, {.memory = batch_memory(c->batch)}};

    c->scan_way = SCAN_IN_TRANSACTION;
    const bool is_good = walk_keys(c, KEY_SPACE_INDEXES, (struct bytes){}, note_namesakes, &search);

    *ret = search.keys;
    return is_good && !call_has_failed(c);
}

static void store(struct call *c, struct bytes key, struct bytes value)
{
    struct cell *cell;

    if (value.n > c->session->user->value_max) {
        reply_error(&c->reply,
                    "ERR the definition has %zu bytes, and the cluster's value_max is %zu; leave "
                    "out fields, or raise that setting",
                    value.n, c->session->user->value_max);
        call_note_limit(c);
    } else if ((cell = call_open(c, KEY_SPACE_INDEXES, key, ACCESS_WRITE)) != nullptr) {
        cell_set(cell, value);
        reply_ok(&c->reply);
    }
}

/* ---- FT.CREATE and FT.ALTER ---- */

/* Adds the words from this argument on. NULL: it has replied, or the batch has failed. */
static struct schema *extend(struct call *c, struct buffer *value, size_t first)
{
    const struct search_limits limits = search_limits_of(c->session->engine);
    struct schema *schema;

    definition_add_words(value, c->argv + first, c->argc - first);
    schema = call_has_failed(c)
                 ? nullptr
                 : definition_parse(value->memory, buffer_bytes(value), &limits, &c->reply);
    if (schema != nullptr && !may_define(c, schema)) {
        schema_discard(schema);
        return nullptr;
    }
    return schema;
}

void cmd_ft_create(struct call *c)
{
    struct buffer value = {.memory = batch_memory(c->batch)}, namesakes = {};
    struct open_index o = {};
    struct schema *schema;
    uint8_t room[DEFINITION_KEY_MAX];

    buffer_append(&value, (struct bytes){&(uint8_t){DEFINES_INDEX}, 1});
    schema = is_good_name(c, c->argv[1]) ? extend(c, &value, 2) : nullptr;
    /* Frameworks send this before nearly every search, and the catalog answers that cheaply. */
    if (schema != nullptr && index_open(c, c->argv[1], false, &o) &&
        (o.exists || find_namesakes(c, c->argv[1], &namesakes))) {
        if (o.exists || buffer_length(&namesakes) > 0) {
            reply_error(&c->reply, "Index already exists");
        } else {
            store(c, definition_key(*schema_prefixes(schema, &(size_t){0}), c->argv[1], room),
                  buffer_bytes(&value));
        }
    }
    index_close(c, &o);
    schema_discard(schema);
    buffer_clear(&namesakes);
    buffer_clear(&value);
}

static void add_fields(struct call *c, struct bytes key, size_t first)
{
    const struct cell *cell = call_open(c, KEY_SPACE_INDEXES, key, ACCESS_WRITE);
    struct buffer value = {.memory = batch_memory(c->batch)};
    struct schema *schema;

    if (cell != nullptr && !cell->exists) {
        reply_error(&c->reply, UNKNOWN_INDEX);
    } else if (cell != nullptr) {
        buffer_append(&value, buffer_bytes(&cell->value));
        if ((schema = extend(c, &value, first)) != nullptr) {
            store(c, key, buffer_bytes(&value));
        }
        schema_discard(schema);
        buffer_clear(&value);
    }
}

void cmd_ft_alter(struct call *c)
{
    struct open_index o = {};

    if (word_is(c->argv[2], "skipinitialscan")) {
        reply_error(&c->reply, "ERR SKIPINITIALSCAN is not supported, because an index always "
                               "covers all its keys; leave it out");
    } else if (!word_is(c->argv[2], "schema") || !word_is(c->argv[3], "add")) {
        reply_error(&c->reply, "ERR syntax error; FT.ALTER takes: index SCHEMA ADD field type ...");
    } else if (index_open(c, c->argv[1], false, &o) && index_is_usable(c, &o, UNKNOWN_INDEX)) {
        add_fields(c, o.key, 4);
    }
    index_close(c, &o);
}

/* ---- FT.DROPINDEX ---- */

struct removal {
    struct rows *rows; /* They stay empty, and only tell which documents fit the index. */
    struct document_query query;
    bool has_deleted;
};

static bool delete_fitting(struct call *c, struct removal *r, struct key_read *reads, size_t n)
{
    struct bytes names[DELETED_KEYS];
    struct work work = work_of_call(c, UINT64_MAX);
    size_t names_n = 0;

    if (!documents_read(c, &r->query, reads, n)) {
        return false;
    }
    for (struct key_read *read = reads; read < reads + n; read++) {
        const char *why;
        uint32_t row;

        if (read->document != nullptr &&
            rows_add(r->rows, read->document, &work, &row, &why) == ROW_ADDED) {
            rows_remove(r->rows, row);
            names[names_n++] = read->name;
        }
        document_free(read->document);
    }
    r->has_deleted |= names_n > 0 && !call_has_failed(c);
    batch_restart_timeout(c->batch);
    return !call_has_failed(c) && documents_delete(c, names, names_n);
}

static bool delete_listed(struct call *c, unsigned, struct bytes list, void *removal)
{
    struct key_read *reads = memory_take(batch_memory(c->batch), DELETED_KEYS * sizeof(*reads));
    bool is_good = reads != nullptr;

    while (is_good && list.n > 0) {
        size_t n = 0;

        for (struct bytes key; n < DELETED_KEYS && key_list_next(&list, &key); n++) {
            reads[n] = (struct key_read){.name = listed_name(key)};
        }
        is_good = delete_fitting(c, removal, reads, n);
    }
    memory_give(batch_memory(c->batch), reads, DELETED_KEYS * sizeof(*reads));
    return is_good;
}

static bool delete_documents(struct call *c, const struct schema *schema, struct removal *r)
{
    size_t n;
    const struct bytes *prefixes = schema_prefixes(schema, &n);
    bool is_good;

    r->query = (struct document_query){
        .type = schema_is_json(schema) ? DOCUMENT_JSON : DOCUMENT_HASH, .bytes_max = SIZE_MAX};
    r->query.fields = schema_hash_fields(schema, &r->query.fields_n);
    r->rows = rows_new(batch_memory(c->batch), schema, c->session->engine->secret);
    is_good = r->rows != nullptr;
    for (size_t i = 0; is_good && i < n; i++) {
        is_good = walk_keys(c, 0, prefixes[i], delete_listed, r);
    }
    rows_free(r->rows);
    return is_good;
}

static enum avo_status on_deleted(struct side_ask *, const struct avo_result *result)
{
    return result_is_failure(result) ? result->status : AVO_OK;
}

/* It is no part of a transaction, whose failure would say that nothing was done. */
static bool delete_definition(struct call *c, struct bytes key)
{
    uint8_t room[KEY_SPACE_HEAD_LEN + DEFINITION_KEY_MAX];
    const struct bytes stored = key_space_join(KEY_SPACE_INDEXES, key, room);
    struct side_ask ask = {.ask.request = {.op = AVO_DELETE, .key = stored.p, .key_len = stored.n},
                           .done = on_deleted};

    batch_restart_timeout(c->batch);
    evaluation_send(c->batch, &ask);
    return evaluation_wait(c->batch);
}

/* The index goes last, so that a command that has failed can be sent again. */
static void drop_index(struct call *c, const struct open_index *o, bool with_documents)
{
    struct buffer keys = {.memory = batch_memory(c->batch)};
    struct removal removal = {};
    bool is_good;

    for (const struct mirror_entry *e = nullptr;
         (e = catalog_next_visible(c->session, e)) != nullptr;) {
        if (bytes_equal(catalog_target_of(e), definition_name(o->key)) &&
            bytes_equal(definition_prefix(mirror_key(e)), definition_prefix(o->key))) {
            key_list_add(&keys, mirror_key(e));
        }
    }
    key_list_add(&keys, o->key);
    is_good =
        !call_has_failed(c) && (!with_documents || delete_documents(c, o->index->schema, &removal));
    for (struct bytes rest = buffer_bytes(&keys), key; is_good && key_list_next(&rest, &key);) {
        is_good = delete_definition(c, key);
        removal.has_deleted |= is_good;
    }
    if (is_good) {
        reply_ok(&c->reply);
    } else if (removal.has_deleted && call_has_failed(c)) {
        batch_replace_failure(c->batch, AVO_INDETERMINATE); /* GW-6 */
    }
    buffer_clear(&keys);
}

void cmd_ft_dropindex(struct call *c)
{
    static const char unknown[] = "Unknown Index name";
    const bool with_documents = c->argc == 3 && word_is(c->argv[2], "dd");
    struct open_index o = {};

    if (c->argc > 2 && !with_documents) {
        call_fail_syntax(c);
    } else if (!index_open(c, c->argv[1], false, &o)) {
        /* It has replied. */
    } else if (o.exists && o.index == nullptr && !with_documents
                   ? call_may(c, ACCESS_WRITE, definition_prefix(o.key))
                   : index_is_usable(c, &o, unknown) && may_define(c, o.index->schema)) {
        drop_index(c, &o, with_documents);
    }
    index_close(c, &o);
}

/* ---- aliases ---- */

/* Deletes the aliases among these keys in the transaction. False: one is an index. */
static bool delete_aliases(struct call *c, struct bytes keys)
{
    for (struct bytes key; key_list_next(&keys, &key);) {
        struct cell *cell = call_open(c, KEY_SPACE_INDEXES, key, ACCESS_WRITE);

        if (cell == nullptr) {
            return false;
        }
        if (cell->exists && !word_has_prefix(buffer_bytes(&cell->value),
                                             (struct bytes){&(uint8_t){DEFINES_ALIAS}, 1})) {
            call_abort(c, "ERR that is the name of an index, and not an alias");
            return false;
        }
        cell_delete(cell);
    }
    return true;
}

static void store_alias(struct call *c, struct bytes index_key)
{
    const struct bytes name = definition_name(index_key);
    const struct cell *index = call_open(c, KEY_SPACE_INDEXES, index_key, ACCESS_READ);
    uint8_t room[DEFINITION_KEY_MAX], value[1 + DEFINITION_KEY_MAX] = {DEFINES_ALIAS};

    if (index != nullptr && !index->exists) {
        call_abort(c, UNKNOWN_INDEX);
    } else if (index != nullptr) {
        bytes_copy(value + 1, name);
        store(c, definition_key(definition_prefix(index_key), c->argv[1], room),
              (struct bytes){value, 1 + name.n});
    }
}

/* FT.ALIASUPDATE is its variant A. */
void cmd_ft_aliasadd(struct call *c)
{
    struct buffer namesakes = {};
    struct open_index o = {};

    if (is_good_name(c, c->argv[1]) && index_open(c, c->argv[2], false, &o) &&
        index_is_usable(c, &o, UNKNOWN_INDEX) && may_define(c, o.index->schema) &&
        find_namesakes(c, c->argv[1], &namesakes)) {
        if (buffer_length(&namesakes) > 0 && (c->command->flags & COMMAND_VARIANT_A) == 0) {
            reply_error(&c->reply, "Alias already exists");
        } else if (delete_aliases(c, buffer_bytes(&namesakes))) {
            store_alias(c, o.key);
        }
    }
    index_close(c, &o);
    buffer_clear(&namesakes);
}

void cmd_ft_aliasdel(struct call *c)
{
    struct buffer namesakes = {};

    if (!find_namesakes(c, c->argv[1], &namesakes)) {
        /* The batch has failed. */
    } else if (buffer_length(&namesakes) == 0) {
        reply_error(&c->reply, "Alias does not exist");
    } else if (delete_aliases(c, buffer_bytes(&namesakes))) {
        reply_ok(&c->reply);
    }
    buffer_clear(&namesakes);
}
