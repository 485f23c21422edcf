// SPDX-License-Identifier: Apache-2.0
#include "fuzz/fakes/search_rig.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "gateway/resp/word.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

size_t rig_failing_allocation;

static void *take(size_t n)
{
    return rig_failing_allocation > 0 && --rig_failing_allocation == 0 ? nullptr : malloc(n);
}

static struct allocator store_allocator = {.take = malloc, .give = free, .limit = SIZE_MAX};
static struct memory store_memory = {.allocator = &store_allocator, .limit = SIZE_MAX};

void rig_split(const char *line, struct rig_words *ret)
{
    size_t numbers_n = 0;

    for (ret->n = 0; *(line += strspn(line, " ")) != '\0' && ret->n < RIG_WORDS; ret->n++) {
        const bool is_quoted = *line == '`';
        const size_t n = strcspn(line + is_quoted, is_quoted ? "`" : " "), first = numbers_n;

        ret->words[ret->n] = (struct bytes){(const uint8_t *)line + is_quoted, n};
        for (const char *p = line;
             *line == '#' && p < line + n && numbers_n < countof(ret->numbers);
             p += 1 + strcspn(p + 1, ", ")) {
            ret->numbers[numbers_n++] = strtof(p + 1, nullptr);
            ret->words[ret->n] =
                (struct bytes){(void *)&ret->numbers[first], 4 * (numbers_n - first)};
        }
        line += is_quoted + n;
        line += *line != '\0';
    }
}

static void put_text(struct search_rig *rig, size_t *at, const void *text, size_t n)
{
    n = lesser(n, RIG_TEXT - 1 - *at);
    memcpy(rig->text + *at, text, n);
    rig->text[ *at += n] = '\0';
}

static const char *render(struct search_rig *rig, size_t *at, const char *p, const char *end)
{
    CHECK(p < end);
    const char *next = (const char *)memchr(p, '\n', (size_t)(end - p)) + 1;
    const long n = strtol(p + 1, nullptr, 10);

    if (*p == '_' || (*p == '$' && n < 0)) {
        put_text(rig, at, "nil", 3);
    } else if (*p == '$') {
        put_text(rig, at, next, (size_t)n);
        next += n + 2;
    } else if (*p == '*' || *p == '%') {
        put_text(rig, at, *p == '*' ? "[" : "{", 1);
        for (long i = 0; i < (*p == '*' ? n : 2 * n); i++) {
            put_text(rig, at, " ", i > 0);
            next = render(rig, at, next, end);
        }
        put_text(rig, at, *p == '*' ? "]" : "}", 1);
    } else {
        put_text(rig, at, p + 1, (size_t)(next - p - 3));
    }
    return next;
}

static const char *text_of(struct search_rig *rig, struct reply *reply, const char *otherwise)
{
    const struct bytes b = buffer_bytes(&reply->buffer);
    size_t at = 0;

    if (b.n > 0) {
        const char *end = (const char *)b.p + b.n;

        CHECK(render(rig, &at, (const char *)b.p, end) == end);
    }
    buffer_clear(&reply->buffer);
    return b.n > 0 ? rig->text : otherwise;
}

const char *rig_open(struct search_rig *rig, const char *definition)
{
    struct reply reply = {.buffer.memory = &store_memory};
    struct rig_words w;

    memset(rig, 0, offsetof(struct search_rig, text));
    rig->allocator = (struct allocator){.take = take, .give = free, .limit = 256 << 20};
    rig->memory = (struct memory){.allocator = &rig->allocator, .limit = SIZE_MAX};
    rig->limits =
        (struct search_limits){.depth = 32, .terms = 10000, .dimensions = 2048, .results = 1000};
    rig->steps_max = UINT64_MAX;
    rig_split(definition, &w);
    rig->schema = schema_parse(&rig->memory, w.words, w.n, &rig->limits, &reply);
    if (rig->schema != nullptr) {
        rig->rows = rows_new(&rig->memory, rig->schema, (uint8_t[SIPHASH_KEY_LEN]){7});
    }
    return text_of(rig, &reply, rig->rows != nullptr ? "OK" : "FAILED");
}

void rig_close(struct search_rig *rig)
{
    for (size_t i = 0; i < RIG_KEYS; i++) {
        document_free(rig->keys[i].document);
    }
    rows_free(rig->rows);
    schema_discard(rig->schema);
    CHECK(rig->memory.used == 0 && store_memory.used == 0);
}

const char *rig_describe(struct search_rig *rig)
{
    struct reply reply = {.buffer.memory = &store_memory, .resp3 = rig->resp3};

    reply_map(&reply, SCHEMA_DESCRIPTION_PAIRS);
    schema_describe(rig->schema, &reply);
    return text_of(rig, &reply, "");
}

static struct bytes place(uint8_t **to, struct bytes from)
{
    bytes_copy(*to, from);
    *to += from.n;
    return (struct bytes){*to - from.n, from.n};
}

static struct document *document_new(struct bytes key, const struct bytes *words, size_t n)
{
    size_t size = sizeof(struct document) + n * sizeof(struct bytes) + key.n;

    for (size_t i = 0; i < n; i++) {
        size += words[i].n;
    }
    struct document *d = memory_take(&store_memory, size);
    uint8_t *to = (uint8_t *)d + sizeof(*d) + n * sizeof(struct bytes);

    *d = (struct document){
        .memory = &store_memory, .size = size, .key = place(&to, key), .fields_n = n / 2};
    if (n == 1) {
        d->json = place(&to, words[0]);
    }
    for (size_t i = 0; i < n / 2; i++) {
        d->fields[i].name = place(&to, words[2 * i]);
        d->fields[i].value = place(&to, words[2 * i + 1]);
    }
    return d;
}

void rig_store(struct search_rig *rig, size_t key, const struct bytes *words, size_t n)
{
    char name[24];

    (void)snprintf(name, sizeof(name), "k%zu", key);
    document_free(rig->keys[key].document);
    rig->keys[key].document = nullptr;
    if (n > 0) {
        rig->keys[key].document = document_new(word_of(name), words, n);
        rig->keys[key].document->stamp.words[1] = ++rig->writes;
    }
}

enum row_outcome rig_index(struct search_rig *rig, size_t key)
{
    struct work work = {.steps_max = UINT64_MAX};
    enum row_outcome outcome = ROW_UNFIT;
    const char *why;

    if (rig->keys[key].has_row) {
        rows_remove(rig->rows, rig->keys[key].row);
    }
    if (rig->keys[key].document != nullptr) {
        outcome = rows_add(rig->rows, rig->keys[key].document, &work, &rig->keys[key].row, &why);
    }
    rig->keys[key].has_row = outcome == ROW_ADDED;
    return outcome;
}

enum row_outcome rig_put(struct search_rig *rig, size_t key, const char *content)
{
    struct rig_words w = {.words = {word_of(content)}, .n = 1};

    if (!schema_is_json(rig->schema)) {
        rig_split(content, &w);
    }
    rig_store(rig, key, w.words, w.n);
    return rig_index(rig, key);
}

static struct document *read_document(const struct document *d, const struct bytes *fields,
                                      size_t fields_n)
{
    struct bytes words[RIG_WORDS] = {d->json};
    size_t n = d->json.n > 0;

    for (size_t i = 0; i < d->fields_n; i++) {
        bool is_wanted = fields == nullptr;

        for (size_t k = 0; !is_wanted && k < fields_n; k++) {
            is_wanted = bytes_equal(fields[k], d->fields[i].name);
        }
        if (is_wanted) {
            words[n++] = d->fields[i].name;
            words[n++] = d->fields[i].value;
        }
    }
    struct document *copy = document_new(d->key, words, n);

    copy->stamp = d->stamp;
    return copy;
}

static bool fetch(void *context, const struct bytes *keys, size_t keys_n,
                  const struct bytes *fields, size_t fields_n, struct document **ret)
{
    struct search_rig *rig = context;

    CHECK(keys_n > 0 && keys_n <= SEARCH_FETCH_MAX);
    for (size_t i = 0; i < keys_n; i++) {
        int64_t key;

        CHECK(word_to_integer((struct bytes){keys[i].p + 1, keys[i].n - 1}, &key));
        if (rig->on_fetch != nullptr) {
            rig->on_fetch((size_t)key);
        }
        const struct document *d = rig->keys[key].document;

        ret[i] = d == nullptr ? nullptr : read_document(d, fields, fields_n);
    }
    rig->fetched_n += keys_n;
    return true;
}

static void reveals(void *context, [[maybe_unused]] struct bytes key)
{
    ((struct search_rig *)context)->revealed_n++;
}

const char *rig_run(struct search_rig *rig, bool is_aggregation, const struct bytes *words,
                    size_t n)
{
    struct work work = {.steps_max = rig->steps_max, .poll = rig->on_poll, .context = rig};
    const struct search_host host = {&rig->memory, &rig->limits, &work, rig, fetch, reveals};
    struct reply reply = {.buffer.memory = &store_memory, .resp3 = rig->resp3};
    struct work *outer = rig->work;
    struct search_cursor_options cursor;

    rig->fetched_n = rig->revealed_n = 0;
    rig->work = &work;
    work.steps = rig->on_poll != nullptr ? WORK_POLL_STEPS : 0;
    struct search_request *q = search_parse(&host, rig->schema, is_aggregation, words, n, &reply);
    struct search_result *result =
        q == nullptr ? nullptr : search_run(&host, rig->rows, q, &rig->memory, &reply);
    const bool has_cursor = q != nullptr && search_wants_cursor(q, &cursor) && cursor.count > 0;

    search_request_free(q);
    if (result != nullptr && has_cursor) { /* It shows the first two pages. */
        reply_array(&reply, 2);
        search_result_reply(result, cursor.count, &work, &reply);
    }
    if (result != nullptr) {
        search_result_reply(result, has_cursor ? cursor.count : SIZE_MAX, &work, &reply);
    }
    search_result_free(result);
    if (work.has_stopped) {
        buffer_clear(&reply.buffer);
    }
    CHECK(buffer_length(&reply.buffer) > 0 || work.has_stopped || rig->memory.failed);
    rig->steps = work.steps;
    rig->work = outer;
    return text_of(rig, &reply, "FAILED");
}

const char *rig_search(struct search_rig *rig, const char *line)
{
    struct rig_words w;

    rig_split(line, &w);
    return rig_run(rig, false, w.words, w.n);
}

const char *rig_aggregate(struct search_rig *rig, const char *line)
{
    struct rig_words w;

    rig_split(line, &w);
    return rig_run(rig, true, w.words, w.n);
}
