// SPDX-License-Identifier: Apache-2.0
/*
 * LVL-8: at level 0 the CAS of release 0.1 must be able to open the state again. It refuses rows
 * that it does not know, but it ignores unknown members of a row's JSON and never rewrites
 * meta/owner. So later rows are kept inside that one, as "annex": {table: {id: text}}, and become
 * rows of their own with the commit that raises the level.
 */
#include "trusted/cas/cas_internal.h"

#include "common/hex.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

static bool is_known_to_0_1(const struct cas_row *row)
{
    static const struct {
        const char *table, *id; /* id NULL: any */
    } known[] = {{"audit", NULL},     {"claim", NULL},      {"epoch", "now"},  {"las", NULL},
                 {"meta", "ca"},      {"meta", "ca-other"}, {"meta", "owner"}, {"policy", "now"},
                 {"register", "now"}, {"revoked", NULL}};

    for (size_t i = 0; i < countof(known); i++) {
        if (strcmp(known[i].table, row->table) == 0 &&
            (known[i].id == NULL || strcmp(known[i].id, row->id) == 0)) {
            return true;
        }
    }
    return false;
}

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

/* The rows as they go to the store. Their values are borrowed, but for that of meta/owner. */
struct commit {
    struct cas_rows rows;
    char *owner;
};

/* `annex` may be NULL. */
static enum err append_owner(struct commit *k, const struct cas *c, json_t *annex)
{
    struct cas_row row = {.table = "meta", .id = "owner"};
    char hex[2 * EVIDENCE_KEY_HASH_LEN + 1];
    json_t *owner;

    (void)hex_encode(c->owner_hash, sizeof(c->owner_hash), hex);
    owner = json_pack("{s:s,s:O*}", "key", hex, "annex", annex);
    k->owner = json_dumps(owner, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(owner);
    if (k->owner == NULL) {
        return ERR_IO;
    }
    row.value = (struct bytes){(const uint8_t *)k->owner, strlen(k->owner)};
    return cas_rows_append(&k->rows, &row);
}

static enum err gather(struct commit *k, const struct cas *c, const struct cas_batch *b)
{
    bool annex_changed = false;

    for (size_t i = 0; i < b->n; i++) {
        if (is_known_to_0_1(&b->row[i])) {
            TRY(cas_rows_append(&k->rows, &b->row[i]));
        } else {
            TRY(cas_annex_enter(c->annex, &b->row[i]));
            annex_changed = true;
        }
    }
    if (b->level > LEVEL_0_1) {
        TRY(cas_annex_each(c->annex, cas_rows_append, &k->rows));
        return append_owner(k, c, NULL);
    }
    return annex_changed ? append_owner(k, c, c->annex) : OK;
}

enum err cas_annex_commit(struct cas *c, const struct cas_batch *b, struct explain *why)
{
    struct commit k = {0};
    enum err err;

    if (c->annex == NULL) {
        c->annex = json_object();
    }
    if (b->level > LEVEL_0_1) {
        cas_store_convert(c->store);
    }
    err = gather(&k, c, b);
    if (err == OK) {
        err = cas_store_commit(c->store, k.rows.row, k.rows.n, why);
    } else {
        explain(why, "out of memory");
    }
    OPENSSL_cleanse(k.owner, k.owner == NULL ? 0 : strlen(k.owner));
    free(k.owner);
    free(k.rows.row);
    return err;
}
