// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/pages/string_value.h"

#include "gateway/engine/pages/large.h"

/* ---- limits ---- */

bool string_fits(struct call *c, uint64_t length)
{
    if (length > LARGE_VALUE_MAX) {
        string_refuse_length(c, LARGE_VALUE_MAX);
        call_note_limit(c);
    }
    return length <= LARGE_VALUE_MAX;
}

/* ---- reading ---- */

bool string_open_chunks(struct call *c, struct cell *cell, enum avo_kind kind, struct string *ret)
{
    *ret = (struct string){.call = c, .cell = cell};
    if (!call_object(c, cell, kind, false, &ret->object)) {
        return false;
    }
    ret->length = large_string_length(ret->object);
    return !object_has_failed(ret->object);
}

bool string_open(struct call *c, struct cell *cell, struct string *ret)
{
    if (cell->kind == AVO_LARGE_STRING) {
        return string_open_chunks(c, cell, AVO_LARGE_STRING, ret);
    }
    *ret = (struct string){.call = c, .cell = cell, .length = buffer_length(&cell->value)};
    return call_expect_kind(c, cell, AVO_STRING);
}

bool string_read(const struct string *s, size_t offset, struct mbytes to)
{
    const size_t left = offset < s->length ? s->length - offset : 0, n = left < to.n ? left : to.n;

    if (s->object != NULL) {
        large_string_read(s->object, offset, to);
        return !object_has_failed(s->object);
    }
    if (n > 0) {
        memcpy(to.p, buffer_bytes(&s->cell->value).p + offset, n);
    }
    if (n < to.n) {
        memset(to.p + n, 0, to.n - n);
    }
    return true;
}

bool string_stream(const struct string *s, size_t offset, size_t n)
{
    struct call *c = s->call;
    const size_t part_max = s->object == NULL ? n : call_large_bytes(c) / 4;

    while (n > 0 && (s->object == NULL || call_stream_reply(c))) {
        const size_t part = n < part_max ? n : part_max;
        uint8_t *to = buffer_extend(&c->reply.buffer, part);

        if (to == NULL || !string_read(s, offset, (struct mbytes){to, part})) {
            return false;
        }
        offset += part;
        n -= part;
    }
    return true;
}

void string_reply(const struct string *s, size_t offset, size_t n)
{
    if (s->object != NULL && !call_expect_reply(s->call, n)) {
        return;
    }
    reply_bulk_begin(&s->call->reply, n);
    if (string_stream(s, offset, n)) {
        reply_bulk_end(&s->call->reply);
    }
}

bool string_assemble(const struct string *s, bool releases_pages, struct bytes *ret)
{
    struct call *c = s->call;
    struct cell *cell = s->cell;

    if (s->object != NULL && !cell->is_assembled) {
        buffer_clear(&cell->former);
        if (s->length > 0 && (!call_may_allocate(c, 2 * s->length) ||
                              buffer_extend(&cell->former, s->length) == NULL)) {
            return false;
        }
        for (size_t at = 0, part; at < s->length; at += part) {
            part = s->length - at < call_large_bytes(c) ? s->length - at : call_large_bytes(c);
            if (!string_read(s, at, (struct mbytes){cell->former.p + at, part})) {
                return false;
            }
            if (releases_pages) {
                call_release_pages(c);
            }
        }
        cell->is_assembled = true;
    }
    *ret = buffer_bytes(s->object != NULL ? &cell->former : &cell->value);
    return true;
}

bool string_get(struct call *c, struct cell *cell, struct bytes *ret)
{
    struct string s;

    return string_open(c, cell, &s) && string_assemble(&s, false, ret);
}

/* ---- writing ---- */

static bool write_plain(struct string *s, size_t offset, struct bytes part)
{
    struct buffer *value = &s->cell->value;
    const size_t end = offset + part.n;

    if (end > s->length) {
        uint8_t *padding = buffer_extend(value, end - s->length);

        if (padding == NULL) {
            return false;
        }
        memset(padding, 0, end - s->length);
        s->length = end;
    }
    if (part.n > 0) {
        CHECK(value->size != 0); /* It is not borrowed. */
        bytes_copy(value->p + value->start + offset, part);
    }
    return true;
}

static bool make_large(struct string *s)
{
    struct cell *cell = s->cell;

    cell->exists = false; /* so that call_object creates one */
    if (!call_object(s->call, cell, AVO_LARGE_STRING, true, &s->object)) {
        return false;
    }
    large_string_init(s->object, s->call->session->user->value_max, s->is_bitmap);
    large_string_write(s->object, 0, buffer_bytes(&cell->value));
    buffer_clear(&cell->value);
    return true;
}

bool string_write(struct string *s, size_t offset, struct bytes part)
{
    struct cell *cell = s->cell;

    if (!string_fits(s->call, offset + part.n) || !call_may_allocate(s->call, part.n) ||
        (s->object == NULL && offset + part.n > cell->value_max && !make_large(s))) {
        return false;
    }
    cell->exists = cell->has_new_value = true;
    cell->is_assembled = false;
    if (s->object == NULL) {
        return write_plain(s, offset, part);
    }
    large_string_write(s->object, offset, part);
    s->length = large_string_length(s->object);
    return !object_has_failed(s->object);
}

bool string_set(struct call *c, struct cell *cell, struct bytes value)
{
    if (value.n <= cell->value_max) {
        cell_set(cell, value);
        return true;
    }
    cell_set(cell, (struct bytes){0});
    return string_write(&(struct string){.call = c, .cell = cell}, 0, value);
}

/* ---- requests ---- */

/* The batch has failed with an error of its own, or will when the command ends. */
static const struct avo_result FAILED = {.status = AVO_USAGE};

static struct avo_result serve_append(struct call *c, struct cell *cell, struct bytes part)
{
    struct bytes digits;
    struct string s;

    if (!string_open(c, cell, &s) || !string_write(&s, s.length, part)) {
        return FAILED;
    }
    digits = word_from_integer((int64_t)s.length, cell->digits);
    return (struct avo_result){.op = AVO_APPEND, .value = digits.p, .value_len = digits.n};
}

/* For a request that returns or compares a large string. */
static struct avo_result serve_with_old_value(struct call *c, struct cell *cell,
                                              struct avo_request q)
{
    struct buffer kept = {.memory = cell->former.memory};
    struct avo_result result;
    struct bytes old;
    struct string s;

    if (!string_open(c, cell, &s) || !string_assemble(&s, true, &old)) {
        return FAILED;
    }
    if (q.when == AVO_IF_VALUE) {
        q.when = bytes_equal(old, (struct bytes){q.expect, q.expect_len}) ? AVO_IF_PRESENT
                                                                          : AVO_IF_ABSENT;
    }
    q.flags |= AVO_ANY_KIND;
    buffer_move(&kept, &cell->former);
    result = cell_serve(cell, &q);
    buffer_clear(&cell->former);
    buffer_move(&cell->former, &kept);
    result.value = old.p;
    result.value_len = old.n;
    return result;
}

struct avo_result string_serve(struct call *c, struct cell *cell, const struct avo_request *q)
{
    const struct bytes value = {q->value, q->value_len};
    struct avo_request plain = *q;
    struct avo_result result;

    if (q->op == AVO_INCR) {
        return (struct avo_result){.status = AVO_NOT_NUMBER};
    }
    if (q->op == AVO_APPEND) {
        return serve_append(c, cell, value);
    }
    if (!string_fits(c, value.n)) {
        return FAILED;
    }
    /* The cell applies condition and time to live with an empty value, which is then filled. */
    plain.value_len = 0;
    result = cell_serve(cell, &plain);
    if (result.status == AVO_WRONG_KIND && cell->kind == AVO_LARGE_STRING) {
        result = serve_with_old_value(c, cell, plain);
    }
    if (result.status == AVO_OK && q->op == AVO_PUT &&
        !string_write(&(struct string){.call = c, .cell = cell}, 0, value)) {
        return FAILED;
    }
    return result;
}
