// SPDX-License-Identifier: Apache-2.0
/*
 * An input is a path, a line break and a document. Any bytes may be a stored document, so paths and
 * edits must stay within them. If they are JSON, their compact text parses to itself, and so does
 * whatever an edit makes of it.
 */
#include "common/check.h"
#include "gateway/json/edit.h"
#include "gateway/json/parse.h"
#include "gateway/json/path.h"
#include "gateway/resp/word.h"

#include <stdlib.h>

enum { MEMORY_MAX = 16 << 20, STEPS_MAX = 1 << 21, DEPTH_MAX = 40 };
enum change { REMOVE, MERGE, CHANGES };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct run {
    struct memory memory;
    struct work work;
    struct reply error;
    const struct json_path *path;
};

static bool is_good(const struct run *r)
{
    return !r->memory.failed && !r->work.has_stopped;
}

static void expect_compact(struct run *r, struct bytes text, struct bytes expected)
{
    struct buffer again = {.memory = &r->memory};

    (void)json_parse(text, 2 * DEPTH_MAX, &r->work, &again, &r->error);
    CHECK(!is_good(r) || bytes_equal(buffer_bytes(&again), expected));
    buffer_clear(&again);
}

static void edit(struct run *r, struct bytes document, struct bytes matches, enum change change,
                 bool is_json)
{
    struct buffer result = {.memory = &r->memory};
    struct json_item match;
    struct json_edit e;
    size_t length;

    json_edit_init(&e, &r->memory, &r->work);
    for (size_t at = 0; at < matches.n; at += sizeof(match)) {
        const size_t before = buffer_length(&e.texts);

        memcpy(&match, matches.p + at, sizeof(match));
        CHECK(match.value.p >= document.p &&
              match.value.p + match.value.n <= document.p + document.n);
        if (change == MERGE) {
            json_merge(match.value, word_of("{\"a\":null,\"b\":{\"a\":1}}"), &r->work, &e.texts);
            json_edit_replace(&e, match.value, json_edit_part_from(&e, before));
        } else if (match.value.n < document.n) {
            json_edit_remove(&e, &match, &match);
        }
    }
    (void)json_edit_prepare(&e, document, &length);
    if (is_good(r)) {
        json_edit_apply(&e, document, &result);
        CHECK(buffer_length(&result) <= length);
    }
    if (is_json) {
        expect_compact(r, buffer_bytes(&result), buffer_bytes(&result));
    }
    buffer_clear(&result);
    json_edit_clear(&e);
}

static void use(struct run *r, struct bytes document, bool is_json)
{
    const struct json_style style = {word_of("\t"), word_of("\n"), word_of(" ")};
    struct buffer matches = {.memory = &r->memory}, text = matches;

    json_format(document, &style, MEMORY_MAX, &r->work, &text);
    if (is_json) {
        expect_compact(r, buffer_bytes(&text), document);
    }
    buffer_clear(&text);
    json_unquote(document, &text);
    CHECK(!is_good(r) || buffer_length(&text) == json_unquoted_length(document));
    buffer_clear(&text);
    if (r->path != nullptr) {
        json_path_collect(r->path, document, &r->work, &matches);
    }
    for (unsigned change = 0; change < CHANGES; change++) {
        edit(r, document, buffer_bytes(&matches), (enum change)change, is_json);
    }
    buffer_clear(&matches);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *line_end = size == 0 ? nullptr : memchr(data, '\n', size - 1);

    if (line_end == nullptr) {
        return 0;
    }
    const struct bytes path_text = {data, (size_t)(line_end - data)};
    const struct bytes document = {line_end + 1, size - path_text.n - 1};
    struct allocator allocator = {malloc, free, .limit = MEMORY_MAX};
    struct run r = {.memory = {&allocator, .limit = MEMORY_MAX},
                    .work.steps_max = STEPS_MAX,
                    .error.buffer.memory = &r.memory};
    struct json_path *path = json_path_parse(&r.memory, path_text, DEPTH_MAX, &r.error);
    struct buffer compact = {.memory = &r.memory};

    CHECK(r.memory.failed || (path == nullptr) == (buffer_length(&r.error.buffer) > 0));
    r.path = path;
    if (path != nullptr && !json_path_is_root(path_text) && json_path_is_singular(path)) {
        (void)json_path_parent(path, document, &r.work);
    }
    use(&r, document, false);
    if (json_parse(document, DEPTH_MAX, &r.work, &compact, &r.error) == JSON_PARSED) {
        CHECK(buffer_length(&compact) <= document.n);
        use(&r, buffer_bytes(&compact), true);
    }
    buffer_clear(&compact);
    buffer_clear(&r.error.buffer);
    json_path_free(path);
    CHECK(allocator.used == 0);
    return 0;
}
