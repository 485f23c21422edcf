// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/json/stored.h"

#include "common/level.h"
#include "gateway/engine/pages/large.h"
#include "gateway/engine/pages/string_value.h"

/* Once an object stands for the cell's value, its bytes may be out of date. */
static bool find_flat_text(const struct cell *cell, struct bytes *ret)
{
    return cell->object == nullptr && flat_root_text(buffer_bytes(&cell->value), ret);
}

static bool open_chunks(struct call *c, struct cell *cell, struct string *ret)
{
    if (!string_open_chunks(c, cell, KIND_JSON, ret)) {
        return false;
    }
    if (ret->length == 0) {
        call_fail_object(c, OBJECT_DAMAGED);
    }
    return ret->length > 0;
}

bool document_read(struct call *c, struct cell *cell, struct bytes *ret)
{
    struct string s;

    *ret = (struct bytes){};
    if (!cell_holds_document(cell) || find_flat_text(cell, ret)) {
        return true;
    }
    return open_chunks(c, cell, &s) && string_assemble(&s, false, ret);
}

void document_reply(struct call *c, struct cell *cell, bool is_list)
{
    struct bytes text;
    struct string s;

    if (find_flat_text(cell, &text)) {
        document_reply_text(&c->reply, text, is_list);
    } else if (open_chunks(c, cell, &s) && call_expect_reply(c, s.length)) {
        reply_bulk_begin(&c->reply, s.length + (is_list ? strlen("[]") : 0));
        buffer_append(&c->reply.buffer, word_of(is_list ? "[" : ""));
        if (string_stream(&s, 0, s.length)) {
            buffer_append(&c->reply.buffer, word_of(is_list ? "]" : ""));
            reply_bulk_end(&c->reply);
        }
    }
}

void document_reply_text(struct reply *r, struct bytes text, bool is_list)
{
    enum { FRAME_BYTES_MAX = 32 };

    if (!is_list) {
        reply_bulk(r, text);
        return;
    }
    /* Otherwise the closing bracket would make the buffer grow, and copy the text again. */
    if (buffer_resize(&r->buffer, buffer_length(&r->buffer) + text.n + FRAME_BYTES_MAX)) {
        reply_bulk_begin(r, text.n + strlen("[]"));
        buffer_append(&r->buffer, word_of("["));
        buffer_append(&r->buffer, text);
        buffer_append(&r->buffer, word_of("]"));
        reply_bulk_end(r);
    }
}

bool document_fits(struct call *c, size_t length)
{
    const uint64_t most_mib = c->session->engine->options->json_size_mib;

    if (length <= most_mib << 20) {
        return true;
    }
    buffer_clear(&c->reply.buffer);
    reply_error(&c->reply,
                "ERR a JSON document has at most %llu MiB, which is the gateway's --json-size; "
                "nothing was done",
                (unsigned long long)most_mib);
    call_note_limit(c);
    return false;
}

bool document_write(struct call *c, struct cell *cell, struct bytes text)
{
    struct object *o;

    if (c->session->user->level < LEVEL_0_9) {
        buffer_clear(&c->reply.buffer);
        reply_error(&c->reply,
                    "ERR JSON documents need format level %d; finish the upgrade of the cluster "
                    "with 'avocado upgrade'. Nothing was done",
                    LEVEL_0_9);
        call_note_limit(c);
        return false;
    }
    if (!call_may_allocate(c, text.n)) {
        return false;
    }
    cell_set(cell, (struct bytes){});
    if (flat_root_length(text.n) <= cell->value_max) {
        cell->kind = KIND_JSON;
        flat_root_put(&cell->value, text);
        return !call_has_failed(c);
    }
    cell->exists = false; /* so that call_object creates one */
    if (!call_object(c, cell, KIND_JSON, true, &o)) {
        return false;
    }
    large_string_init(o, c->session->user->value_max, false);
    large_string_write(o, 0, text);
    return !object_has_failed(o);
}
