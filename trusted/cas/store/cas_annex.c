// SPDX-License-Identifier: Apache-2.0
/*
 * An annex is a set of rows as JSON: {table: {id: text}}. Capsules carry their rows so. A state
 * that was stored at level 0 has its later rows in such an annex, inside the row meta/owner
 * (LVL-8).
 */
#include "trusted/cas/cas_internal.h"

#include "common/hex.h"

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

/* The rows of the annex become rows of their own, in the same commit as the batch. */
enum err cas_annex_commit(struct cas *c, const struct cas_batch *b, struct explain *why)
{
    struct cas_row owner = {.table = "meta", .id = "owner"};
    char hex[2 * EVIDENCE_KEY_HASH_LEN + 1], text[sizeof(hex) + 16];
    struct cas_rows all = {0};
    enum err err = cas_annex_each(c->annex, cas_rows_append, &all);

    (void)hex_encode(c->owner_hash, sizeof(c->owner_hash), hex);
    owner.value = (struct bytes){(const uint8_t *)text,
                                 (size_t)snprintf(text, sizeof(text), "{\"key\":\"%s\"}", hex)};
    err = err == OK ? cas_rows_append(&all, &owner) : err;
    for (size_t i = 0; err == OK && i < b->n; i++) {
        err = cas_rows_append(&all, &b->row[i]);
    }
    explain(why, "out of memory");
    err = err == OK ? cas_store_commit(c->store, all.row, all.n, why) : err;
    free(all.row);
    if (err == OK) {
        json_decref(c->annex);
        c->annex = nullptr;
    }
    return err;
}
