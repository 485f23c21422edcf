// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/search/documents.h"

#include "common/arithmetic.h"
#include "gateway/commands/collection/support.h"
#include "gateway/commands/json/stored.h"
#include "gateway/engine/batch.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/internal_call.h"

/* The commands that one caller waits for. */
struct errand {
    struct internal_call call; /* first, so that the session leads back here */
    struct call *caller;
    struct buffer *replies;
    const struct document_query *query;
    struct key_read *reads;
    size_t bytes;
    uint64_t began_ms;
};

/* ---- the command that reads one key ---- */

static struct bytes put_text(uint8_t **at, struct bytes text)
{
    bytes_copy(*at, text);
    *at += text.n;
    return (struct bytes){*at - text.n, text.n};
}

static struct document *make_document(struct memory *memory, struct bytes key, struct bytes json,
                                      const struct elements *fields)
{
    size_t size = sizeof(struct document) + key.n + json.n;
    struct document *d;

    for (size_t i = 0; i < fields->n; i++) {
        size += sizeof(*d->fields) + fields->at[i].name.n + fields->at[i].value.n;
    }
    d = memory_take(memory, size);
    if (d == nullptr) {
        return nullptr;
    }
    uint8_t *at = (uint8_t *)d + sizeof(*d) + fields->n * sizeof(*d->fields);

    *d = (struct document){.memory = memory, .size = size, .fields_n = fields->n};
    d->key = put_text(&at, key);
    d->json = put_text(&at, json);
    for (size_t i = 0; i < fields->n; i++) {
        d->fields[i].name = put_text(&at, fields->at[i].name);
        d->fields[i].value = put_text(&at, fields->at[i].value);
    }
    return d;
}

static void note_end(struct key_read *read, const struct errand *errand, int64_t left_ms)
{
    const uint64_t due_ms = errand->began_ms + (left_ms > 1 ? (uint64_t)left_ms : 1);

    read->due_ms = read->due_ms == 0 ? due_ms : lesser(read->due_ms, due_ms);
}

/* Returns how many fields the hash has, which falls without a new version when one expires. */
static uint64_t read_hash(struct call *c, const struct errand *errand, struct key_read *read,
                          struct elements *fields)
{
    const struct document_query *query = errand->query;
    struct collection s;
    struct element field;

    if (!collection_of(c, call_cell(c, 0), AVO_HASH, &s)) {
        return 0;
    }
    if (query->fields == nullptr) {
        elements_add_all(fields, &s);
    }
    for (size_t i = 0; query->fields != nullptr && i < query->fields_n; i++) {
        if (collection_find(&s, query->fields[i], &field)) {
            (void)elements_add(fields, &field);
        }
    }
    if (hash_next_deadline(&s) != 0) {
        note_end(read, errand, hash_next_deadline(&s) - call_cluster_date_ms(c));
    }
    return collection_count_visible(&s);
}

/* The last evaluation is the one whose reply counts, so each replaces what an earlier one read. */
static void read_key(struct call *c, struct errand *errand, struct key_read *read)
{
    const enum document_type type = errand->query->type;
    struct cell *cell = call_cell(c, 0);
    struct elements fields = no_elements(c);
    struct bytes text = {};
    uint64_t count = 0;

    errand->bytes -= read->document == nullptr ? 0 : read->document->size;
    document_free(read->document);
    *read = (struct key_read){.name = read->name,
                              .is_done = errand->bytes < errand->query->bytes_max,
                              .version = cell->exists ? cell->version : cell->tombstone};
    if (!read->is_done || !cell->exists) {
        return;
    }
    if (type == DOCUMENT_HASH && cell->kind == AVO_HASH) {
        count = read_hash(c, errand, read, &fields);
    } else if (type == DOCUMENT_JSON) {
        count = cell_holds_document(cell) && document_read(c, cell, &text);
    } else if (type == DOCUMENT_DEFINITION) {
        text = buffer_bytes(&cell->value);
        count = cell->kind == AVO_STRING;
    }
    if (count > 0 && !call_has_failed(c)) {
        read->document =
            make_document(batch_memory(errand->caller->batch), read->name, text, &fields);
    }
    if (read->document != nullptr) {
        memcpy(read->document->stamp.words, &read->version, sizeof(read->version));
        read->document->stamp.words[2] = count;
        errand->bytes += read->document->size;
    }
    if (cell->ttl_ms != 0) {
        note_end(read, errand, (int64_t)cell->ttl_ms);
    }
    elements_fini(&fields);
}

void cmd_read_document(struct call *c)
{
    struct errand *errand = (struct errand *)c->session;
    int64_t number;

    if (!c->session->is_internal) {
        reply_error(&c->reply, "ERR only the gateway itself sends this; use HGETALL or JSON.GET");
        return;
    }
    CHECK(word_to_integer(c->argv[2], &number));
    read_key(c, errand, &errand->reads[number]);
    if (buffer_length(&c->reply.buffer) == 0) {
        reply_ok(&c->reply);
    }
}

/* ---- errands ---- */

static void on_replies(struct internal_call *call, struct bytes replies)
{
    const struct errand *errand = (struct errand *)call;

    buffer_append(errand->replies, replies);
    batch_note_answer(errand->caller->batch, replies.n == 0 ? AVO_NO_MEMORY : AVO_OK);
}

static struct errand *errand_new(struct call *c, unsigned space)
{
    struct engine *e = c->session->engine;
    struct errand *errand =
        (struct errand *)internal_call_new(e, c->session->user, space, sizeof(*errand));

    if (errand == nullptr) {
        batch_fail(c->batch, AVO_NO_MEMORY);
        return nullptr;
    }
    errand->call.done = on_replies;
    errand->caller = c;
    errand->bytes = 0;
    errand->began_ms = e->now_ms;
    return errand;
}

/* GW-6: the engine words the failures of the store, because it knows the caller's pipeline. */
static void pass_error_on(struct call *c, struct bytes error, struct bytes key)
{
    if (word_has_prefix(error, word_of("OVERLOADED"))) {
        batch_fail(c->batch, AVO_BUSY);
    } else if (word_has_prefix(error, word_of("UNAVAILABLE")) ||
               word_has_prefix(error, word_of("CLUSTERDOWN"))) {
        batch_fail(c->batch, AVO_UNAVAILABLE);
    } else {
        reply_error(&c->reply, "%.*s (at the key '%.*s')", (int)error.n, (const char *)error.p,
                    WORD_QUOTE(key));
    }
}

/* The names of its commands are `stride` bytes apart. */
static bool run_errand(struct errand *errand, const struct bytes *names, size_t stride)
{
    struct call *c = errand->caller;
    struct buffer replies = {.memory = batch_memory(c->batch)};
    bool is_good;

    errand->replies = &replies;
    internal_call_send(&errand->call);
    batch_expect_answer(c->batch);
    is_good = evaluation_wait(c->batch) && !call_has_failed(c);
    for (struct bytes rest = buffer_bytes(&replies), next; is_good && rest.n > 0; rest = next) {
        next = replies_skip_one(rest);
        if (rest.p[0] == '-') {
            pass_error_on(c, (struct bytes){rest.p + 1, rest.n - next.n - strlen("-\r\n")}, *names);
            is_good = false;
        }
        names = (const void *)((const char *)names + stride);
    }
    buffer_clear(&replies);
    return is_good;
}

bool documents_read(struct call *c, const struct document_query *query, struct key_read *reads,
                    size_t n)
{
    struct errand *errand =
        n == 0 ? nullptr
               : errand_new(c, query->type == DOCUMENT_DEFINITION ? KEY_SPACE_INDEXES : 0);

    if (errand == nullptr) {
        return n == 0;
    }
    errand->query = query;
    errand->reads = reads;
    for (size_t i = 0; i < n; i++) {
        uint8_t digits[WORD_INTEGER_MAX];
        const struct bytes words[] = {word_of("avocado.document"), reads[i].name,
                                      word_from_integer((int64_t)i, digits)};

        internal_call_add(&errand->call, words, countof(words));
    }
    if (run_errand(errand, &reads->name, sizeof(*reads))) {
        return true;
    }
    for (size_t i = 0; i < n; i++) {
        document_free(reads[i].document);
        reads[i].document = nullptr;
    }
    return false;
}

bool documents_delete(struct call *c, const struct bytes *names, size_t n)
{
    struct errand *errand = n == 0 ? nullptr : errand_new(c, 0);

    for (size_t i = 0; errand != nullptr && i < n; i++) {
        internal_call_add(&errand->call, (struct bytes[]){word_of("del"), names[i]}, 2);
    }
    return errand == nullptr ? n == 0 : run_errand(errand, names, sizeof(*names));
}

/* ---- aliases ---- */

struct name_ask {
    struct side_ask ask; /* first */
    struct key_read *read;
    struct buffer name;
};

/* An alias whose value has no name of its own is no key of Redis. It is then read as the name that
 * it looks like, which is absent. */
static enum avo_status on_alias(struct side_ask *a, const struct avo_result *result)
{
    struct name_ask *ask = (struct name_ask *)a;
    const struct call *c = batch_first_step(a->batch);
    struct named_value v;

    if (result->status == AVO_OK && result->kind == AVO_LONG_KEY &&
        named_value_decode(result_value(result), &v) && v.name.n <= LONG_KEY_MAX &&
        alias_has_name(ask->read->name, v.name, c->session->engine->sha256)) {
        buffer_append(&ask->name, v.name);
        ask->read->name = v.name.n == 0 ? word_of("") : buffer_bytes(&ask->name);
    }
    return result_is_failure(result) ? result->status : AVO_OK;
}

bool documents_read_stored(struct call *c, const struct document_query *query,
                           struct key_read *reads, size_t n)
{
    struct memory *memory = batch_memory(c->batch);
    struct name_ask *asks = nullptr;
    size_t aliases_n = 0, asks_n = 0;
    bool is_good;

    for (size_t i = 0; i < n; i++) {
        aliases_n += query->type != DOCUMENT_DEFINITION && key_is_alias(reads[i].name);
    }
    if (aliases_n > 0 && (asks = memory_take(memory, aliases_n * sizeof(*asks))) == nullptr) {
        return false;
    }
    batch_restart_timeout(c->batch);
    for (struct key_read *read = reads; asks_n < aliases_n; read++) {
        if (key_is_alias(read->name)) {
            asks[asks_n] =
                (struct name_ask){.ask.done = on_alias, .read = read, .name.memory = memory};
            asks[asks_n].ask.ask.request = (struct avo_request){
                .op = AVO_GET, .flags = AVO_ANY_KIND, .key = read->name.p, .key_len = read->name.n};
            evaluation_send(c->batch, &asks[asks_n++].ask);
        }
    }
    is_good =
        evaluation_wait(c->batch) && !call_has_failed(c) && documents_read(c, query, reads, n);
    for (size_t i = 0; i < asks_n; i++) {
        buffer_clear(&asks[i].name);
    }
    memory_give(memory, asks, aliases_n * sizeof(*asks));
    return is_good;
}
