// SPDX-License-Identifier: Apache-2.0
#include "gateway/json/edit.h"

#include "common/arithmetic.h"
#include "gateway/json/names.h"

enum { SPLICE_STEPS = 16 };

struct splice {
    struct bytes old;
    struct json_part part;
};

void json_edit_init(struct json_edit *e, struct memory *memory, struct work *work)
{
    *e = (struct json_edit){work, {.memory = memory}, {.memory = memory}};
}

void json_edit_clear(struct json_edit *e)
{
    buffer_clear(&e->texts);
    buffer_clear(&e->splices);
}

struct json_part json_edit_add_text(struct json_edit *e, struct bytes text)
{
    const size_t at = buffer_length(&e->texts);

    buffer_append(&e->texts, text);
    return json_edit_part_from(e, at);
}

void json_edit_replace(struct json_edit *e, struct bytes old, struct json_part part)
{
    const struct splice s = {old, part};

    buffer_append(&e->splices, (struct bytes){(const uint8_t *)&s, sizeof(s)});
    (void)work_spend(e->work, SPLICE_STEPS);
}

void json_edit_append(struct json_edit *e, struct bytes value, struct json_part part)
{
    const struct bytes inside = json_inside(value);

    json_edit_replace(e, (struct bytes){inside.p + inside.n, 0}, part);
}

void json_edit_remove(struct json_edit *e, const struct json_item *first,
                      const struct json_item *last)
{
    const uint8_t *start = first->name.n > 0 ? first->name.p : first->value.p;

    json_edit_replace(e, (struct bytes){start, (size_t)(last->value.p - start) + last->value.n},
                      (struct json_part){});
}

/* ---- applying ---- */

static struct splice *splices_of(const struct buffer *b)
{
    return (struct splice *)(void *)b->p;
}

/* One pass of a radix sort by position. */
static void distribute(const struct json_edit *e, const uint8_t *document, unsigned shift,
                       struct splice *to)
{
    const struct splice *from = splices_of(&e->splices);
    const size_t n = buffer_length(&e->splices) / sizeof(*from);
    size_t next[UINT8_MAX + 2] = {};

    for (size_t i = 0; i < n; i++) {
        next[(uint8_t)((from[i].old.p - document) >> shift) + 1]++;
    }
    for (size_t digit = 1; digit <= UINT8_MAX; digit++) {
        next[digit] += next[digit - 1];
    }
    for (size_t i = 0; i < n; i++) {
        to[next[(uint8_t)((from[i].old.p - document) >> shift)]++] = from[i];
        (void)work_spend(e->work, SPLICE_STEPS);
    }
}

/* Only `..` and unions find their matches out of order. */
static void sort_splices(struct json_edit *e, struct bytes document)
{
    const struct splice *all = splices_of(&e->splices);
    const size_t size = buffer_length(&e->splices), n = size / sizeof(*all);
    struct buffer spare = {.memory = e->splices.memory};
    size_t sorted_n = 1;

    while (sorted_n < n && all[sorted_n - 1].old.p <= all[sorted_n].old.p) {
        sorted_n++;
    }
    if (sorted_n >= n || buffer_extend(&spare, size) == nullptr) {
        return;
    }
    for (unsigned shift = 0; document.n >> shift != 0; shift += 8) {
        const struct buffer before = e->splices;

        distribute(e, document.p, shift, splices_of(&spare));
        e->splices = spare;
        spare = before;
    }
    buffer_clear(&spare);
}

size_t json_edit_prepare(struct json_edit *e, struct bytes document, size_t *ret_length)
{
    size_t kept_n = 0;

    sort_splices(e, document);
    struct splice *all = splices_of(&e->splices);

    *ret_length = document.n;
    for (size_t i = 0; i < buffer_length(&e->splices) / sizeof(*all); i++) {
        if (kept_n == 0 ||
            all[i].old.p >= all[kept_n - 1].old.p + greater(all[kept_n - 1].old.n, 1)) {
            *ret_length += all[i].part.n - all[i].old.n;
            all[kept_n++] = all[i];
        }
    }
    e->splices.end = kept_n * sizeof(*all);
    return kept_n;
}

void json_edit_apply(const struct json_edit *e, struct bytes document, struct buffer *to)
{
    const struct splice *all = splices_of(&e->splices);
    const uint8_t *at = document.p, *const end = document.p + document.n;

    for (size_t i = 0; i < buffer_length(&e->splices) / sizeof(*all); i++) {
        const struct splice *s = &all[i];

        buffer_append(to, (struct bytes){at, at < s->old.p ? (size_t)(s->old.p - at) : 0});
        at = s->old.p + s->old.n;
        if (s->part.n > 0) {
            buffer_append(to, (struct bytes){e->texts.p + s->part.at, s->part.n});
        } else if (s->old.n > 0 && at < end && *at == ',') {
            at++;
        } else if (s->old.n > 0 && buffer_length(to) > 0 && to->p[to->end - 1] == ',') {
            to->end--; /* The removed item was the last one. */
        }
        (void)work_spend(e->work, SPLICE_STEPS + s->part.n);
    }
    buffer_append(to, (struct bytes){at, (size_t)(end - at)});
}

/* ---- merging ---- */

static void begin_member(struct buffer *to, struct bytes name, size_t *members_n)
{
    if ((*members_n)++ > 0) {
        json_put_byte(to, ',');
    }
    buffer_append(to, name);
    json_put_byte(to, ':');
}

/* Each change applies once, and is then emptied. */
static void apply_change(struct json_name *change, struct bytes old, struct work *work,
                         struct buffer *to, size_t *members_n)
{
    if (json_type_of(change->text) != JSON_NULL) {
        begin_member(to, change->name, members_n);
        json_merge(old, change->text, work, to);
    }
    change->text = (struct bytes){};
}

void json_merge(struct bytes target, struct bytes patch, struct work *work, struct buffer *to)
{
    struct json_items old = json_items_of(target, work), added = json_items_of(patch, work);
    struct json_names changes;
    struct json_item item;
    size_t members_n = 0;

    if (!added.has_names) {
        buffer_append(to, patch);
        (void)work_spend(work, patch.n);
        return;
    }
    if (!json_names_init(&changes, to->memory, work, json_count_items(patch, work))) {
        return;
    }
    for (struct json_items all = added; json_items_next(&all, &item);) {
        json_names_add(&changes, item.name)->text = item.value;
    }
    json_put_byte(to, '{');
    while (old.has_names && json_items_next(&old, &item)) {
        struct json_name *change = json_names_find(&changes, item.name);

        if (change != nullptr) {
            apply_change(change, item.value, work, to, &members_n);
        } else {
            begin_member(to, item.name, &members_n);
            buffer_append(to, item.value);
        }
    }
    while (json_items_next(&added, &item)) {
        apply_change(json_names_add(&changes, item.name), (struct bytes){}, work, to, &members_n);
    }
    json_put_byte(to, '}');
    json_names_fini(&changes);
}
