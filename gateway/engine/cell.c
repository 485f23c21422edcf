// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/cell.h"

#include <stdckdint.h>

void cell_init(struct cell *cell, struct memory *m, size_t value_max, const struct avo_result *read,
               bool borrows)
{
    const struct bytes value = {read->value, read->value_len};

    *cell = (struct cell){.value.memory = m, .former.memory = m, .value_max = value_max};
    if (read->status == AVO_OK) {
        cell->exists = cell->existed = true;
        cell->kind = read->kind;
        cell->ttl_ms = read->ttl_ms;
        cell->version = read->version;
        if (borrows) {
            buffer_borrow(&cell->value, value);
        } else {
            buffer_append(&cell->value, value);
        }
    } else if (read->version.writer != 0) { /* Other proofs of absence have no writer (TXN-8). */
        cell->tombstone = read->version;
    }
}

bool cell_holds(const struct cell *cell, struct bytes value)
{
    return cell->exists && cell->kind == AVO_STRING &&
           bytes_equal(buffer_bytes(&cell->value), value);
}

int64_t cell_pttl(const struct cell *cell)
{
    if (!cell->exists) {
        return -2;
    }
    return cell->ttl_ms == 0 ? -1 : (int64_t)cell->ttl_ms;
}

bool cell_has_version(const struct cell *cell, struct avo_tag version)
{
    return cell->exists && cell->version.ts == version.ts &&
           cell->version.writer == version.writer && cell->version.rmwc == version.rmwc;
}

static void set_ttl(struct cell *cell, uint64_t ttl_ms)
{
    cell->ttl_ms = ttl_ms;
    cell->has_new_ttl = true;
    cell_set_date(cell, 0, false);
}

void cell_set_date(struct cell *cell, int64_t date_ms, bool is_kept)
{
    cell->date_ms = date_ms;
    cell->keeps_date = is_kept;
}

void cell_set(struct cell *cell, struct bytes value)
{
    buffer_clear(&cell->former);
    buffer_move(&cell->former, &cell->value);
    buffer_append(&cell->value, value);
    cell->kind = AVO_STRING;
    cell->object = NULL;
    cell->hidden_until_ms = 0;
    cell->is_assembled = cell->are_deadlines_checked = false;
    cell->exists = cell->has_new_value = true;
}

void cell_delete(struct cell *cell)
{
    cell->was_deleted |= cell->exists;
    cell_set(cell, (struct bytes){0});
    set_ttl(cell, 0);
    cell->exists = false;
}

void cell_expire(struct cell *cell, int64_t ttl_ms)
{
    if (ttl_ms <= 0) {
        cell_delete(cell);
    } else if (cell->exists) {
        set_ttl(cell, (uint64_t)ttl_ms);
    }
}

enum avo_status cell_increment(struct cell *cell, int64_t delta, int64_t *ret_sum)
{
    int64_t value = 0;

    if (cell->exists && !word_to_integer(buffer_bytes(&cell->value), &value)) {
        return AVO_NOT_NUMBER;
    }
    if (ckd_add(ret_sum, value, delta)) {
        return AVO_OVERFLOW;
    }
    cell_set(cell, word_from_integer(*ret_sum, cell->digits));
    return AVO_OK;
}

static bool uses_value(const struct avo_request *q)
{
    return q->op == AVO_INCR || q->op == AVO_APPEND || q->when == AVO_IF_VALUE ||
           ((q->flags & (AVO_ANY_KIND | AVO_NO_VALUE)) == 0 &&
            (q->op == AVO_GET || (q->flags & AVO_RETURN_OLD) != 0));
}

static enum avo_status judge(const struct cell *cell, const struct avo_request *q)
{
    size_t kept = q->op == AVO_APPEND ? buffer_length(&cell->value) : 0;
    bool needs_key = q->op == AVO_GET || q->op == AVO_EXPIRE ||
                     (q->when != AVO_ALWAYS && q->when != AVO_IF_ABSENT);

    if (cell->kind != AVO_STRING && uses_value(q)) {
        return AVO_WRONG_KIND;
    }
    if (kept + q->value_len > cell->value_max) {
        return AVO_TOO_BIG;
    }
    if (!cell->exists) {
        return needs_key ? AVO_NOT_FOUND : AVO_OK;
    }
    if (q->when == AVO_IF_ABSENT ||
        (q->when == AVO_IF_VERSION && !cell_has_version(cell, q->version)) ||
        (q->when == AVO_IF_VALUE && !cell_holds(cell, (struct bytes){q->expect, q->expect_len}))) {
        return AVO_MISMATCH;
    }
    return AVO_OK;
}

static enum avo_status change(struct cell *cell, const struct avo_request *q, struct bytes *answer)
{
    struct bytes value = {q->value, q->value_len};
    enum avo_status status = AVO_OK;
    int64_t sum = 0;

    if (q->op == AVO_PUT) {
        cell_set(cell, value);
        cell->kind = q->kind;
    } else if (q->op == AVO_DELETE) {
        cell_delete(cell);
    } else if (q->op == AVO_INCR) {
        status = cell_increment(cell, q->delta, &sum);
        *answer = word_from_integer(sum, cell->digits);
    } else if (q->op == AVO_APPEND) {
        buffer_append(&cell->value, value);
        cell->exists = cell->has_new_value = true;
        *answer = word_from_integer((int64_t)buffer_length(&cell->value), cell->digits);
    }
    if (q->op == AVO_EXPIRE || (q->op == AVO_PUT && (q->flags & AVO_KEEP_TTL) == 0)) {
        set_ttl(cell, q->ttl_ms);
    }
    return status;
}

struct avo_result cell_serve(struct cell *cell, const struct avo_request *q)
{
    struct avo_result r = {
        .op = q->op, .status = judge(cell, q), .version = cell->version, .kind = cell->kind};
    struct bytes answer = buffer_bytes(&cell->value);

    if (cell->exists && answer.p == NULL) {
        answer = word_of(""); /* NULL means that there was no value */
    }
    if (r.status == AVO_OK) {
        r.status = change(cell, q, &answer);
    }
    r.value = answer.p;
    r.value_len = answer.n;
    r.ttl_ms = cell->ttl_ms;
    return r;
}

bool cell_write_request(const struct cell *cell, struct avo_request *q)
{
    *q = (struct avo_request){.op = cell->exists ? AVO_PUT : AVO_DELETE};
    if (cell->exists) {
        q->value = buffer_bytes(&cell->value).p;
        q->value_len = buffer_length(&cell->value);
        q->kind = cell->kind;
        q->ttl_ms = cell->has_new_ttl ? cell->ttl_ms : 0;
        q->flags = cell->existed && !cell->has_new_ttl ? AVO_KEEP_TTL : 0;
    }
    return cell->exists ? cell->has_new_value || cell->has_new_ttl
                        : cell->existed || cell->was_deleted;
}
