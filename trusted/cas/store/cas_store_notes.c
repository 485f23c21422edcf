// SPDX-License-Identifier: Apache-2.0
/* What must be read before the root key is known. Notes lie in the state's file, so that a copy of
 * that one file is complete, but they are no rows of the state and prove nothing. QRM-14 */
#include "trusted/cas/store/cas_store_internal.h"

#include <stdlib.h>

json_t *cas_note_read(sqlite3 *db, const char *name)
{
    sqlite3_stmt *q = NULL;
    json_t *note = NULL;

    if (sqlite3_prepare_v2(db, "SELECT json FROM note WHERE name = ?", -1, &q, NULL) == SQLITE_OK &&
        sqlite3_bind_text(q, 1, name, -1, SQLITE_STATIC) == SQLITE_OK &&
        sqlite3_step(q) == SQLITE_ROW && sqlite3_column_bytes(q, 0) <= CAS_VALUE_MAX) {
        note = json_loads((const char *)sqlite3_column_text(q, 0), JSON_DECODE_ANY, NULL);
    }
    (void)sqlite3_finalize(q);
    return note;
}

json_t *cas_store_read_note(const struct cas_store *s, const char *name)
{
    return cas_note_read(s->db, name);
}

json_t *cas_store_peek_note(const char *path, const char *name)
{
    json_t *note = NULL;
    sqlite3 *db = NULL;

    if (sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY, NULL) == SQLITE_OK &&
        sqlite3_exec(db, "PRAGMA trusted_schema = OFF", NULL, NULL, NULL) == SQLITE_OK) {
        note = cas_note_read(db, name);
    }
    (void)sqlite3_close(db);
    return note;
}

enum err cas_store_note(struct cas_store *s, const char *name, const json_t *note,
                        struct explain *why)
{
    json_t *former = cas_note_read(s->db, name);
    bool good = json_equal(former, note);
    char *text = good ? NULL : json_dumps(note, JSON_COMPACT | JSON_ENCODE_ANY);
    char *sql = text == NULL
                    ? NULL
                    : sqlite3_mprintf("CREATE TABLE IF NOT EXISTS note(name TEXT PRIMARY KEY, "
                                      "json TEXT); REPLACE INTO note VALUES(%Q, %Q)",
                                      name, text);

    good = good || (sql != NULL && cas_sql_run(s, sql));
    sqlite3_free(sql);
    free(text);
    json_decref(former);
    return good ? OK : cas_sql_error(s, "cannot be written", why);
}
