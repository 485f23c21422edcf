// SPDX-License-Identifier: Apache-2.0
/* An annex is a set of rows as JSON: {table: {id: text}}. Capsules carry their rows so. */
#include "trusted/cas/cas_internal.h"

#include <stdio.h>
#include <stdlib.h>

enum err cas_annex_each(json_t *annex, cas_store_each each, void *ctx)
{
    const char *table, *id;
    json_t *rows, *text;

    json_object_foreach(annex, table, rows)
    {
        json_object_foreach(rows, id, text)
        {
            struct cas_row row = {
                .value = {(const uint8_t *)json_string_value(text), json_string_length(text)}};

            (void)snprintf(row.table, sizeof(row.table), "%s", table);
            (void)snprintf(row.id, sizeof(row.id), "%s", id);
            TRY(each(ctx, &row));
        }
    }
    return OK;
}

enum err cas_annex_enter(void *annex, const struct cas_row *row)
{
    json_t *rows;

    if (json_object_get(annex, row->table) == NULL &&
        json_object_set_new(annex, row->table, json_object()) != 0) {
        return ERR_IO;
    }
    rows = json_object_get(annex, row->table);
    if (row->value.n == 0) {
        (void)json_object_del(rows, row->id);
        return OK;
    }
    return json_object_set_new(rows, row->id,
                               json_stringn((const char *)row->value.p, row->value.n)) == 0
               ? OK
               : ERR_IO;
}

enum err cas_rows_append(void *rows, const struct cas_row *row)
{
    struct cas_rows *k = rows;

    if ((k->n & (k->n + 1)) == 0) { /* it is full at 0, 1, 3, 7, ... */
        struct cas_row *more = reallocarray(k->row, 2 * k->n + 1, sizeof(*more));

        if (more == NULL) {
            return ERR_IO;
        }
        k->row = more;
    }
    k->row[k->n++] = *row;
    return OK;
}
