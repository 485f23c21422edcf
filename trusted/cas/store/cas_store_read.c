// SPDX-License-Identifier: Apache-2.0
/* Everything that lies there is opened and compared with what the head says of it. CAS-22 */
#include "trusted/cas/store/cas_store_internal.h"

#include "common/codec.h"
#include "common/decimal.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/ct.h"

#include <stdcountof.h>
#include <stdlib.h>

static bool copy_text(sqlite3_stmt *q, int column, char *to, size_t room)
{
    const char *text = (const char *)sqlite3_column_text(q, column);
    size_t n = text == NULL ? room : strlen(text);

    if (n >= room || (int)n != sqlite3_column_bytes(q, column)) {
        return false;
    }
    memcpy(to, text, n + 1);
    return true;
}

bool cas_row_found(sqlite3_stmt *q, struct cas_row *ret, uint64_t *ret_version)
{
    *ret_version = (uint64_t)sqlite3_column_int64(q, 2);
    ret->value = (struct bytes){sqlite3_column_blob(q, 3), (size_t)sqlite3_column_bytes(q, 3)};
    return copy_text(q, 0, ret->table, sizeof(ret->table)) &&
           copy_text(q, 1, ret->id, sizeof(ret->id));
}

/* Whatever it is: ours for its place and version, opened; NULL: the reason is given. A heap block.
 */
static uint8_t *open_found(const struct cas_check *c, sqlite3_stmt *q, struct cas_row *row,
                           uint64_t *ret_version, struct explain *why)
{
    uint8_t *value = NULL;
    size_t n = 0;

    if (!cas_row_found(q, row, ret_version)) {
        explain(why, "%s: a row has no good name; the file was tampered with", c->s->path);
        return NULL;
    }
    value = cas_row_open(c->s, row, *ret_version, &n);
    if (value == NULL) {
        bool is_head = strcmp(row->table, CAS_HEAD_TABLE) == 0;

        explain(why,
                is_head ? "%s is the state of another CAS, or sealed under another key (%s%s); "
                          "give the right --state and --seal-key (in SGX, a microcode update "
                          "changes the key)"
                        : "%s: row %s/%s was changed, or belongs elsewhere; restore a copy of "
                          "the file",
                c->s->path, row->table, row->id);
        return NULL;
    }
    row->value = (struct bytes){value, n};
    return value;
}

/* Each place once, in order. The file says how it is sorted, and may lie: marks of the same row
 * cancel out, so that an old one that stood there twice would be in no digest. */
static enum err check_place(struct cas_check *c, const struct cas_row *row, struct explain *why)
{
    int order = strcmp(c->last.table, row->table);

    order = order == 0 ? strcmp(c->last.id, row->id) : order;
    if (order >= 0 && !CAS_PLANTED(CAS_PLANT_ROWS_TWICE)) {
        explain(why, "%s: row %s/%s stands there twice, or in disorder; restore a copy of the file",
                c->s->path, row->table, row->id);
        return ERR_AUTH;
    }
    c->last = *row;
    c->last.value = (struct bytes){0};
    return OK;
}

/* The name of a former state. They come in their order, without a gap. */
static enum err take_name(struct cas_check *c, const struct cas_row *row, struct explain *why)
{
    struct cas_history *h = &c->history;
    uint64_t version = decimal_after(row->id, "");

    if (row->value.n != SHA256_LEN || (h->n != 0 && version != h->first + h->n)) {
        explain(why, "%s: its history has a gap; restore a copy of the file", c->s->path);
        return ERR_AUTH;
    }
    if (!cas_history_reserve(h)) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    h->first = h->n == 0 ? version : h->first;
    memcpy(h->name[h->n++], row->value.p, SHA256_LEN);
    return OK;
}

static enum err check_row(struct cas_check *c, sqlite3_stmt *q, struct explain *why)
{
    struct bytes sealed = {sqlite3_column_blob(q, 3), (size_t)sqlite3_column_bytes(q, 3)};
    struct cas_row row = {0};
    uint64_t version = 0;
    uint8_t *value = open_found(c, q, &row, &version, why);
    enum err err;

    if (value == NULL) {
        return ERR_AUTH;
    }
    err = check_place(c, &row, why);
    if (err == OK && strcmp(row.table, CAS_HEAD_TABLE) != 0) { /* the head is in no digest */
        cas_row_mark(c->s, &row, version, sealed, &c->digest);
        err = strcmp(row.table, CAS_HISTORY_TABLE) == 0 ? take_name(c, &row, why)
              : c->each != NULL                         ? c->each(c->ctx, &row)
                                                        : OK;
    } else if (err == OK && strcmp(row.id, "promise") == 0) {
        c->promised = version;
    }
    wipe(value, row.value.n);
    free(value);
    return err;
}

static enum err read_head(struct cas_check *c, sqlite3_stmt *q, struct explain *why)
{
    struct cas_row row = {0};
    uint64_t version = 0;
    uint8_t *value = open_found(c, q, &row, &version, why);
    struct reader r = {.rest = row.value};

    if (value == NULL) {
        return ERR_AUTH;
    }
    c->is_old = row.value.n == CAS_OLD_HEAD_LEN;
    c->version = get_u64(&r);
    get_array(&r, c->said, SHA256_LEN);
    if (!c->is_old) {
        get_array(&r, c->name, SHA256_LEN);
    }
    free(value);
    if (!reader_done(&r) || version != c->version) {
        explain(why, "%s is no state of a CAS, or was cut off", c->s->path);
        return ERR_AUTH;
    }
    return OK;
}

/* Does the head speak of the rows that are there, and is its own name the next of the history? */
static enum err check_head(struct cas_check *c, struct explain *why)
{
    const struct cas_store *s = c->s;
    struct cas_history *h = &c->history;

    if (!ct_equal(c->said, c->is_old ? c->digest.old : c->digest.now, SHA256_LEN) &&
        !CAS_PLANTED(CAS_PLANT_ROWS_MISSING)) {
        explain(why,
                "%s: rows were taken away or replaced by older ones; restore a copy of the file",
                s->path);
        return ERR_AUTH;
    }
    if (s->is_open &&
        (c->version != s->version || !ct_equal(c->digest.now, s->digest.now, SHA256_LEN))) {
        explain(why, "%s was exchanged while we serve from it", s->path);
        return ERR_AUTH;
    }
    if (c->is_old) {
        return OK;
    }
    if (!cas_history_reserve(h)) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    if (h->n != 0 && h->first + h->n != c->version) {
        explain(why, "%s: its history has a gap; restore a copy of the file", s->path);
        return ERR_AUTH;
    }
    h->first = h->n == 0 ? c->version : h->first;
    memcpy(h->name[h->n++], c->name, SHA256_LEN);
    return OK;
}

enum err cas_read_rows(struct cas_check *c, const char *sql,
                       enum err (*take)(struct cas_check *c, sqlite3_stmt *q, struct explain *why),
                       struct explain *why)
{
    sqlite3_stmt *q = NULL;
    enum err err = OK;
    int code = sqlite3_prepare_v2(c->s->db, sql, -1, &q, NULL);

    while (code == SQLITE_OK && err == OK) {
        int step = sqlite3_step(q);

        if (step == SQLITE_DONE) {
            break;
        }
        if (step != SQLITE_ROW) {
            code = step;
            break;
        }
        err = take(c, q, why);
    }
    if (err == OK && code != SQLITE_OK) {
        err = cas_sql_error(c->s, "cannot be read", why);
    }
    (void)sqlite3_finalize(q);
    return err;
}

/* The head, then everything in the order in which it lies there: SQLite sorts nothing, and needs no
 * file for it. */
enum err cas_read_all(struct cas_check *c, struct explain *why)
{
    TRY(cas_read_rows(c, CAS_SELECT "WHERE tbl = 'head' AND id = ''", read_head, why));
    if (c->version == 0) {
        explain(why, "%s is no state of a CAS, or was cut off", c->s->path);
        return ERR_AUTH;
    }
    TRY(cas_read_rows(c, CAS_SELECT "ORDER BY tbl, id", check_row, why));
    return check_head(c, why);
}

enum err cas_store_read(struct cas_store *s, cas_store_each each, void *ctx, struct explain *why)
{
    struct cas_check c = {.s = s, .each = each, .ctx = ctx};
    enum err err = cas_read_all(&c, why);

    free(c.history.name);
    return err;
}

static enum err take_entry(struct cas_check *c, sqlite3_stmt *q, struct explain *why)
{
    struct cas_row row = {0};
    uint64_t version = 0;
    uint8_t *value;
    enum err err;

    if (cas_row_found(q, &row, &version) &&
        (strcmp(row.table, CAS_AUDIT_TABLE) != 0 || decimal_after(row.id, "") < c->from_entry)) {
        return OK;
    }
    value = open_found(c, q, &row, &version, why);
    err = value == NULL ? ERR_AUTH : check_place(c, &row, why);
    err = err == OK ? c->each(c->ctx, &row) : err;
    free(value);
    return err;
}

/* This is the query by which all rows were checked at the start, over the pages that were read
 * then. A query for a range could be led to other rows. */
enum err cas_store_read_log(struct cas_store *s, uint64_t from, cas_store_each each, void *ctx,
                            struct explain *why)
{
    struct cas_check c = {.s = s, .each = each, .ctx = ctx, .from_entry = from};

    return cas_read_rows(&c, CAS_SELECT "ORDER BY tbl, id", take_entry, why);
}

/* A file that the host has made may give other rows for a range than it gave for the whole. */
enum err cas_store_read_core(struct cas_store *s, cas_store_each each, void *ctx,
                             struct explain *why)
{
    static const char *const ranges[] = {CAS_SELECT "WHERE tbl < 'audit' ORDER BY tbl, id",
                                         CAS_SELECT "WHERE tbl = 'audit' ORDER BY id DESC LIMIT 1",
                                         CAS_SELECT
                                         "WHERE tbl > 'audit' AND tbl < 'history' ORDER BY tbl, id",
                                         CAS_SELECT "WHERE tbl > 'history' ORDER BY tbl, id"};
    struct cas_check c = {.s = s, .each = each, .ctx = ctx};
    enum err err = OK;

    for (size_t i = 0; err == OK && i < countof(ranges); i++) {
        err = cas_read_rows(&c, ranges[i], check_row, why);
    }
    if (err == OK && (!ct_equal(c.digest.core, s->digest.core, SHA256_LEN) ||
                      !ct_equal(c.digest.entry, s->digest.entry, SHA256_LEN))) {
        explain(why, "%s was exchanged while we serve from it", s->path);
        err = ERR_AUTH;
    }
    free(c.history.name);
    return err;
}
