// SPDX-License-Identifier: Apache-2.0
#include "cli/data/print_object.h"

#include "admin/cli.h"
#include "gateway/objects/sequence_layout.h"
#include "gateway/objects/string_layout.h"
#include "gateway/objects/types.h"
#include "gateway/resp/number.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

enum { RELEASE_BYTES = 256 << 10, CELL_OVERHEAD = 16 };

struct printer {
    struct stored_object *source;
    json_t *row; /* NULL: the output is text. */
    size_t cells_n;
    size_t bytes; /* since the pages were last released */
};

static void add_cell(struct printer *p, json_t *to, const char *name, struct bytes cell)
{
    p->bytes += cell.n + CELL_OVERHEAD;
    if (p->row != NULL) {
        cli_json_bytes(to, name, cell.p, cell.n);
        return;
    }
    if (p->cells_n++ != 0) {
        (void)putchar('\t');
    }
    escape_write(stdout, cell.p, cell.n, ESCAPE_FILE);
}

static bool add_element(struct printer *p, enum avo_kind kind, uint64_t rank)
{
    const struct collection collection = {
        .object = p->source->object, .kind = kind, .memory = &p->source->memory};
    const struct data_type *type = &data_types[kind];
    uint8_t score[NUMBER_DOUBLE_MAX];
    struct element e;

    if (type->element_at == NULL || !type->element_at(&collection, rank, &e)) {
        return false;
    }
    add_cell(p, p->row, type->element_label, e.name);
    if (type->extra == EXTRA_VALUE) {
        add_cell(p, p->row, "value", e.value);
    } else if (type->extra == EXTRA_SCORE) { /* JSON has no infinite numbers, so it is text. */
        add_cell(p, p->row, "score", number_from_double(e.score, score));
    }
    return true;
}

static bool add_stream_entry(struct printer *p, uint64_t rank)
{
    struct stream stream = stream_open(p->source->object, &p->source->memory);
    struct stream_entry e;
    json_t *fields;
    char id[48];

    if (!stream_entry_at(&stream, rank, &e)) {
        return false;
    }
    (void)snprintf(id, sizeof(id), "%" PRIu64 "-%" PRIu64, e.id.ms, e.id.seq);
    add_cell(p, p->row, "id", (struct bytes){(const uint8_t *)id, strlen(id)});
    fields = p->row == NULL ? NULL : json_array();
    for (size_t left = e.words_n / 2; left > 0; left--) {
        json_t *pair = fields == NULL ? NULL : json_object();

        add_cell(p, pair, "field", stream_next_word(&e));
        add_cell(p, pair, "value", stream_next_word(&e));
        (void)json_array_append_new(fields, pair);
    }
    (void)json_object_set_new(p->row, "fields", fields);
    return true;
}

/* Prints a JSON value without its last bytes. */
static bool print_json(const json_t *value, size_t omitted_n)
{
    char *text = json_dumps(value, JSON_COMPACT);

    if (text == NULL) {
        return false;
    }
    cli_write(text, strlen(text) - omitted_n, ESCAPE_JSON);
    free(text);
    return true;
}

static bool print_elements(struct printer *p, enum avo_kind kind)
{
    const uint64_t n = tree_count(p->source->object, 0); /* Every kind has its elements there. */
    bool is_good = true;

    for (uint64_t rank = 0; rank < n && is_good && !ferror(stdout); rank++) {
        p->cells_n = 0;
        (void)json_object_clear(p->row);
        is_good = kind == AVO_STREAM ? add_stream_entry(p, rank) : add_element(p, kind, rank);
        is_good = is_good && (p->row == NULL || print_json(p->row, 0));
        (void)fputs(p->row == NULL ? "\n" : rank + 1 < n ? "," : "", stdout);
        if (p->bytes > RELEASE_BYTES) {
            stored_object_release(p->source);
            p->bytes = 0;
        }
    }
    return is_good;
}

static bool print_json_elements(struct stored_object *o, enum avo_kind kind, json_t *head)
{
    static const char end[] = "]}";
    struct printer p = {.source = o, .row = json_object()};
    const bool is_good = p.row != NULL &&
                         json_object_set_new(head, "elements", json_array()) == 0 &&
                         print_json(head, strlen(end)) && print_elements(&p, kind);

    (void)puts(is_good ? end : "");
    json_decref(p.row);
    return is_good;
}

static void print_string(struct bytes value, json_t *head)
{
    if (head != NULL) {
        cli_json_bytes(head, "value", value.p, value.n);
        cli_json_print(json_incref(head));
        return;
    }
    cli_write(value.p, value.n, ESCAPE_TEXT);
    if (isatty(STDOUT_FILENO)) {
        (void)putchar('\n');
    }
}

/* Escaping has to see whole characters, so the string is put together first. */
static bool print_large_string(struct stored_object *o, json_t *head)
{
    const size_t n = large_string_length(o->object);
    uint8_t *value = malloc(n + 1);

    if (value == NULL) {
        o->spool->error = ENOMEM;
        return false;
    }
    for (size_t at = 0; at < n; at += RELEASE_BYTES) {
        large_string_read(
            o->object, at,
            (struct mbytes){value + at, n - at < RELEASE_BYTES ? n - at : RELEASE_BYTES});
        stored_object_release(o);
    }
    if (!object_has_failed(o->object)) {
        print_string((struct bytes){value, n}, head);
    }
    free(value);
    return !object_has_failed(o->object);
}

bool print_object(struct stored_object *o, json_t *head)
{
    const struct stored_record view = stored_user_view(&o->root);
    bool is_good = true;

    if (view.kind == AVO_STRING) {
        print_string(view.value, head);
    } else if (stored_object_read(o) == NULL) {
        is_good = false;
    } else if (view.kind == AVO_LARGE_STRING || view.kind == KIND_JSON) {
        is_good = print_large_string(o, head);
    } else {
        is_good = head != NULL ? print_json_elements(o, view.kind, head)
                               : print_elements(&(struct printer){.source = o}, view.kind);
    }
    json_decref(head);
    return is_good;
}
