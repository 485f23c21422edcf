// SPDX-License-Identifier: Apache-2.0
/* Seals the whole state under another root key, in one transaction. QRM-28 */
#include "trusted/cas/store/cas_store_internal.h"

#include "trusted/cas/group/cas_box.h"
#include "trusted/config/explain.h"

#include <inttypes.h>
#include <stdlib.h>

struct opened {
    struct opened *next;
    struct cas_row row;
    uint8_t value[];
};

static enum err keep(void *list, const struct cas_row *row)
{
    struct opened **first = list, *o = malloc(sizeof(*o) + row->value.n);

    if (o == NULL) {
        return ERR_IO;
    }
    o->next = *first;
    o->row = *row;
    o->row.value.p = memcpy(o->value, row->value.p, row->value.n);
    *first = o;
    return OK;
}

static bool seal(struct cas_store *s, const struct cas_row *row)
{
    struct cas_row sealed = *row;
    uint8_t *p = cas_row_seal(s, row, s->version, &sealed.value.n);
    bool good;

    sealed.value.p = p;
    good = p != NULL && cas_row_store(s, &sealed, s->version, &s->digest);
    free(p);
    return good;
}

/* The commit that follows writes the head, and the last name of the history. */
static bool seal_all(struct cas_store *s, const struct opened *rows)
{
    const struct cas_history *h = &s->history;
    bool good = cas_sql_run(s, "BEGIN IMMEDIATE; DELETE FROM row");

    s->digest = (struct cas_digests){0};
    for (size_t i = 0; good && i + 1 < h->n; i++) {
        struct cas_row row = {.table = CAS_HISTORY_TABLE, .value = {h->name[i], SHA256_LEN}};

        (void)snprintf(row.id, sizeof(row.id), "%020" PRIu64, h->first + i);
        good = seal(s, &row);
    }
    for (; good && rows != NULL; rows = rows->next) {
        good = seal(s, &rows->row);
    }
    return good;
}

static enum err rekey(struct cas_store *s, const struct secret *root, const struct opened *rows,
                      struct explain *why)
{
    cas_store_use_key(s, root);
    cas_recent_clear(s);
    if (!seal_all(s, rows)) {
        return cas_sql_error(s, "cannot be written", why);
    }
    TRY(s->promised == 0 ? OK : cas_store_promise(s, s->promised, why));
    return cas_store_note_root(s, why);
}

enum err cas_store_rekey(struct cas_store *s, const struct secret *root, struct explain *why)
{
    struct opened *rows = NULL;
    enum err err;

    explain(why, "out of memory");
    err = cas_store_read(s, keep, &rows, why);
    err = err == OK ? rekey(s, root, rows, why) : err;
    s->broken |= err != OK;
    while (rows != NULL) {
        struct opened *o = rows;

        rows = o->next;
        wipe(o->value, o->row.value.n);
        free(o);
    }
    return err;
}
