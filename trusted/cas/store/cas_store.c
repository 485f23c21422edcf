// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/store/cas_store_internal.h"

#include "trusted/cas/group/cas_box.h"
#include "trusted/config/explain.h"

#include "common/codec.h"
#include "common/decimal.h"

#include <openssl/crypto.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* Rows of a table that one commit removes. It is more than a commit adds, so a backlog shrinks. */
enum { TRUNCATED_MAX = 256 };

enum err cas_sql_error(const struct cas_store *s, const char *what, struct explain *why)
{
    explain(why, "%s: %s: %s", s->path, what, sqlite3_errmsg(s->db));
    return ERR_IO;
}

bool cas_sql_run(const struct cas_store *s, const char *sql)
{
    return sqlite3_exec(s->db, sql, NULL, NULL, NULL) == SQLITE_OK;
}

/* ---- commit ---- */

static bool put_row(const struct cas_store *s, const struct cas_row *sealed, uint64_t version)
{
    bool good = sqlite3_bind_text(s->put, 1, sealed->table, -1, SQLITE_STATIC) == SQLITE_OK &&
                sqlite3_bind_text(s->put, 2, sealed->id, -1, SQLITE_STATIC) == SQLITE_OK &&
                sqlite3_bind_int64(s->put, 3, (sqlite3_int64)version) == SQLITE_OK &&
                sqlite3_bind_blob(s->put, 4, sealed->value.p, (int)sealed->value.n,
                                  SQLITE_STATIC) == SQLITE_OK &&
                sqlite3_step(s->put) == SQLITE_DONE;

    (void)sqlite3_reset(s->put);
    (void)sqlite3_clear_bindings(s->put);
    return good;
}

static bool remove_row(const struct cas_store *s, const struct cas_row *row)
{
    bool good = sqlite3_bind_text(s->remove, 1, row->table, -1, SQLITE_STATIC) == SQLITE_OK &&
                sqlite3_bind_text(s->remove, 2, row->id, -1, SQLITE_STATIC) == SQLITE_OK &&
                sqlite3_step(s->remove) == SQLITE_DONE;

    (void)sqlite3_reset(s->remove);
    return good;
}

/* Takes the row that is there now, if any, out of the digest. */
static bool unmark(const struct cas_store *s, const struct cas_row *row, struct cas_digests *digest)
{
    int code;
    bool good = sqlite3_bind_text(s->find, 1, row->table, -1, SQLITE_STATIC) == SQLITE_OK &&
                sqlite3_bind_text(s->find, 2, row->id, -1, SQLITE_STATIC) == SQLITE_OK;

    code = good ? sqlite3_step(s->find) : SQLITE_ERROR;
    if (code == SQLITE_ROW) {
        struct bytes sealed = {sqlite3_column_blob(s->find, 1),
                               (size_t)sqlite3_column_bytes(s->find, 1)};

        good = sealed.n >= CAS_ROW_OVERHEAD;
        if (good) {
            cas_row_mark(s, row, (uint64_t)sqlite3_column_int64(s->find, 0), sealed, digest);
        }
    }
    (void)sqlite3_reset(s->find);
    return good && (code == SQLITE_ROW || code == SQLITE_DONE);
}

bool cas_row_store(const struct cas_store *s, const struct cas_row *sealed, uint64_t version,
                   struct cas_digests *digest)
{
    if (digest != NULL && strcmp(sealed->table, CAS_HEAD_TABLE) != 0) {
        if (!unmark(s, sealed, digest)) {
            return false;
        }
        if (sealed->value.n != 0) {
            cas_row_mark(s, sealed, version, sealed->value, digest);
        }
    }
    return sealed->value.n == 0 ? remove_row(s, sealed) : put_row(s, sealed, version);
}

static bool apply(const struct cas_store *s, const struct cas_row *row, uint64_t version,
                  struct cas_digests *digest)
{
    struct cas_row sealed = *row;
    uint8_t *p = NULL;
    bool good;

    if (row->value.n > CAS_VALUE_MAX ||
        (row->value.n != 0 && (p = cas_row_seal(s, row, version, &sealed.value.n)) == NULL)) {
        return false;
    }
    sealed.value.p = p;
    good = cas_row_store(s, &sealed, version, digest) &&
           (s->records == NULL || cas_record_write(s->records, &sealed, version));
    free(p);
    return good;
}

/* The name of the state that this one follows becomes a row; that of this one stands in the head.
 */
static bool put_history(const struct cas_store *s, uint64_t version, struct cas_digests *digest)
{
    const struct cas_history *h = &s->history;
    struct cas_row row = {0};

    if (h->n == 0) {
        return true;
    }
    (void)snprintf(row.table, sizeof(row.table), "%s", CAS_HISTORY_TABLE);
    (void)snprintf(row.id, sizeof(row.id), "%020" PRIu64, s->version);
    row.value = (struct bytes){h->name[h->n - 1], SHA256_LEN};
    return apply(s, &row, version, digest);
}

static bool put_head(const struct cas_store *s, uint64_t version, const struct cas_digests *digest,
                     const uint8_t name[static SHA256_LEN])
{
    uint8_t value[CAS_HEAD_LEN];
    struct writer w = {.to = {value, sizeof(value)}};
    struct cas_row head = {.value = {value, CAS_HEAD_LEN}};

    put_u64(&w, version);
    put_bytes(&w, (struct bytes){digest->now, SHA256_LEN});
    put_bytes(&w, (struct bytes){name, SHA256_LEN});
    (void)snprintf(head.table, sizeof(head.table), "%s", CAS_HEAD_TABLE);
    return !w.failed && apply(s, &head, version, NULL);
}

/* ---- truncation, CAS-90 ---- */

void cas_store_truncate(struct cas_store *s, uint64_t version, uint64_t entry)
{
    s->kept_version = version;
    s->kept_entry = entry;
}

static size_t names_to_drop(const struct cas_store *s)
{
    const struct cas_history *h = &s->history;
    const uint64_t kept = s->kept_version < s->version ? s->kept_version : s->version;
    const uint64_t n = h->n == 0 || kept < h->first ? 0 : kept - h->first;

    return n < TRUNCATED_MAX ? (size_t)n : TRUNCATED_MAX;
}

/* The number of the oldest entry of the audit log, which has gaps after a recovery (QRM-24). */
static uint64_t oldest_entry(const struct cas_store *s)
{
    const char *id = sqlite3_step(s->oldest) == SQLITE_ROW
                         ? (const char *)sqlite3_column_text(s->oldest, 0)
                         : NULL;
    const uint64_t number = id == NULL ? UINT64_MAX : decimal_after(id, "");

    (void)sqlite3_reset(s->oldest);
    return number;
}

static bool remove_numbered(const struct cas_store *s, const char *table, uint64_t number,
                            struct cas_digests *digest)
{
    struct cas_row row = {0};

    (void)snprintf(row.table, sizeof(row.table), "%s", table);
    (void)snprintf(row.id, sizeof(row.id), "%020" PRIu64, number);
    return apply(s, &row, s->version + 1, digest);
}

static bool remove_oldest(const struct cas_store *s, struct cas_digests *digest)
{
    bool good = true;

    for (size_t i = 0; good && i < names_to_drop(s); i++) {
        good = remove_numbered(s, CAS_HISTORY_TABLE, s->history.first + i, digest);
    }
    for (size_t i = 0; good && s->kept_entry > 0 && i < TRUNCATED_MAX; i++) {
        const uint64_t oldest = oldest_entry(s);

        if (oldest >= s->kept_entry) {
            break;
        }
        good = remove_numbered(s, CAS_AUDIT_TABLE, oldest, digest);
    }
    return good;
}

/* ---- all rows of a commit ---- */

/* All but the COMMIT. */
static bool write_all(const struct cas_store *s, const struct cas_row *rows, size_t n,
                      struct cas_digests *digest, uint8_t name[static SHA256_LEN])
{
    uint64_t version = s->version + 1;
    bool begins_line = s->version % CAS_LINE == 0;
    bool has_begun = sqlite3_get_autocommit(s->db) == 0; /* cas_store_rekey */
    bool good = (has_begun || cas_sql_run(s, "BEGIN IMMEDIATE")) &&
                (!begins_line || cas_sql_run(s, CAS_DELETE_ALL)) && put_history(s, version, digest);

    for (size_t i = 0; good && i < n; i++) {
        good = apply(s, &rows[i], version, digest);
    }
    good = good && remove_oldest(s, digest);
    cas_history_next(s, version, digest->now, name);
    return good && put_head(s, version, digest, name);
}

static enum err commit(struct cas_store *s, const struct cas_row *rows, size_t n,
                       struct explain *why)
{
    struct cas_history *h = &s->history;
    struct cas_digests digest = s->digest;
    uint8_t name[SHA256_LEN];
    enum err err = OK;

    if (s->broken || !cas_history_reserve(h)) {
        explain(why, "%s: %s", s->path, s->broken ? "must be opened again" : "out of memory");
        return ERR_IO;
    }
    if (!write_all(s, rows, n, &digest, name)) {
        err = ERR_IO;
    } else if (!cas_sql_run(s, "COMMIT")) {
        /* The COMMIT may have happened; only reopening the database tells. */
        err = ERR_INDETERMINATE;
    }
    if (err != OK) {
        explain(why, "%s cannot be written: %s", s->path, sqlite3_errmsg(s->db));
        (void)cas_sql_run(s, "ROLLBACK");
        s->broken = true;
        return err;
    }
    cas_history_drop(h, names_to_drop(s));
    s->version++;
    s->digest = digest;
    memcpy(h->name[h->n++], name, sizeof(name));
    h->first = h->n == 1 ? s->version : h->first;
    if (cas_anchor_write(s, why) != OK && !CAS_PLANTED(CAS_PLANT_ANSWER_EARLY)) {
        s->broken = true;
        return ERR_INDETERMINATE;
    }
    return OK;
}

enum err cas_store_commit(struct cas_store *s, const struct cas_row *rows, size_t n,
                          struct explain *why)
{
    char *records = NULL;
    size_t records_n = 0;
    enum err err;

    s->records = open_memstream(&records, &records_n);
    err = commit(s, rows, n, why);
    if (s->records != NULL && fclose(s->records) == 0 && err == OK) {
        cas_recent_add(s, (struct bytes){(const uint8_t *)records, records_n});
    }
    s->records = NULL;
    free(records);
    return err;
}

enum err cas_store_begin_line(struct cas_store *s, uint64_t line,
                              const uint8_t name[static CAS_MARK_LEN], const struct cas_row *rows,
                              size_t n, struct explain *why)
{
    if (!cas_history_reserve(&s->history)) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    s->version = s->history.first = line * CAS_LINE;
    s->history.n = 1;
    memcpy(s->history.name[0], name, SHA256_LEN);
    s->digest = (struct cas_digests){0};
    cas_store_truncate(s, 0, 0);
    return commit(s, rows, n, why);
}

/* The row's version is the term, and is covered by its seal. */
enum err cas_store_promise(struct cas_store *s, uint64_t term, struct explain *why)
{
    const struct cas_row row = {CAS_HEAD_TABLE, "promise", {(const uint8_t *)"", 1}};

    if (s->broken || !apply(s, &row, term, NULL)) {
        s->broken = true;
        return cas_sql_error(s, "cannot be written", why);
    }
    s->promised = term;
    return OK;
}

uint64_t cas_store_promised(const struct cas_store *s)
{
    return s->promised;
}

const struct secret *cas_store_key(const struct cas_store *s)
{
    return &s->root;
}

uint64_t cas_store_version(const struct cas_store *s)
{
    return s->version;
}

/* ---- opening ---- */

static bool prepare(struct cas_store *s)
{
    return sqlite3_prepare_v2(s->db,
                              "INSERT INTO row(tbl, id, version, sealed) VALUES(?, ?, ?, ?) "
                              "ON CONFLICT(tbl, id) DO UPDATE SET version = excluded.version, "
                              "sealed = excluded.sealed",
                              -1, &s->put, NULL) == SQLITE_OK &&
           sqlite3_prepare_v2(s->db, "DELETE FROM row WHERE tbl = ? AND id = ?", -1, &s->remove,
                              NULL) == SQLITE_OK &&
           sqlite3_prepare_v2(s->db, "SELECT version, sealed FROM row WHERE tbl = ? AND id = ?", -1,
                              &s->find, NULL) == SQLITE_OK &&
           sqlite3_prepare_v2(s->db, "SELECT id FROM row WHERE tbl = 'audit' ORDER BY id LIMIT 1",
                              -1, &s->oldest, NULL) == SQLITE_OK;
}

/* SQLite keeps a lock in this mode, but takes the one that keeps others out only with the first
 * transaction that asks for it. */
static enum err lock_file(const struct cas_store *s, struct explain *why)
{
    if (cas_sql_run(s, "PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE; COMMIT")) {
        return OK;
    }
    if ((sqlite3_errcode(s->db) & 0xff) != SQLITE_BUSY) {
        return cas_sql_error(s, "cannot be opened", why);
    }
    explain(why,
            "%s belongs to a CAS that runs: two of them must not serve one cluster; end the other "
            "one first",
            s->path);
    return ERR_BUSY;
}

static enum err check_place(const struct cas_store *s, bool create, struct explain *why)
{
    bool exists = access(s->path, F_OK) == 0;

    if (create && exists) {
        explain(why,
                "%s exists: a CAS never founds a second cluster over its state; start it "
                "without --found",
                s->path);
        return ERR_USAGE;
    }
    if (!create && !exists) {
        explain(why,
                "%s does not exist; give the right --state, or --found to found a cluster; "
                "if it is lost, see 'avocado recover'",
                s->path);
        return ERR_USAGE;
    }
    return OK;
}

enum err cas_sql_open(struct cas_store *s, bool create, struct explain *why)
{
    int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_EXRESCODE | (create ? SQLITE_OPEN_CREATE : 0);

    if (sqlite3_open_v2(s->path, &s->db, flags, NULL) != SQLITE_OK ||
        sqlite3_busy_timeout(s->db, CAS_BUSY_MS) != SQLITE_OK) {
        return cas_sql_error(s, "cannot be opened", why);
    }
    TRY(lock_file(s, why));
    /* What was read and checked stays in our memory: room for all of it (KiB), and the lock that is
     * ours from now on, keep SQLite from reading a page again after the host has changed it. */
    if (!cas_sql_run(s, "PRAGMA cache_size = -1048576; "
                        "PRAGMA journal_mode = DELETE; PRAGMA synchronous = EXTRA; "
                        "PRAGMA trusted_schema = OFF; PRAGMA temp_store = MEMORY;")) {
        return cas_sql_error(s, "cannot be opened", why);
    }
    if (create &&
        !cas_sql_run(s, "CREATE TABLE row(tbl TEXT NOT NULL, id TEXT NOT NULL, version INTEGER "
                        "NOT NULL, sealed BLOB NOT NULL, PRIMARY KEY(tbl, id)) WITHOUT ROWID")) {
        return cas_sql_error(s, "cannot be made", why);
    }
    if (!prepare(s)) {
        return cas_sql_error(s, "is no state of a CAS", why);
    }
    (void)stat(s->path, &s->stamp);
    s->stamp_changes = -1;
    return OK;
}

void cas_sql_close(struct cas_store *s)
{
    (void)sqlite3_finalize(s->put);
    (void)sqlite3_finalize(s->remove);
    (void)sqlite3_finalize(s->find);
    (void)sqlite3_finalize(s->oldest);
    (void)sqlite3_close(s->db);
    s->put = s->remove = s->find = s->oldest = NULL;
    s->db = NULL;
}

void cas_store_use_key(struct cas_store *s, const struct secret *root)
{
    SECRET_LOCAL row_key;

    if (s->has_key) {
        aead_key_fini(s->aead, &s->key);
    }
    kdf_secret(root, "avocado cas row key", &row_key);
    kdf_secret(root, "avocado cas state key", &s->state_key);
    kdf_secret(root, "avocado cas mark key", &s->old_key);
    aead_key_init(s->aead, &s->key, &row_key);
    s->root = *root;
    s->has_key = true;
}

enum err cas_store_adopt(struct cas_store *s, struct explain *why)
{
    struct cas_check c = {.s = s};
    enum err err;

    s->is_open = false;
    err = cas_read_all(&c, why);
    s->is_open = true;
    if (err != OK) {
        free(c.history.name);
        return err;
    }
    free(s->history.name);
    s->version = c.version;
    s->history = c.history;
    s->digest = c.digest;
    s->promised = c.promised > s->promised ? c.promised : s->promised;
    return OK;
}

/* The anchor names what was found before anybody is told anything: a commit that nobody heard of
 * may be in it, and must not be put back once somebody has. */
enum err cas_store_check_age(struct cas_store *s, struct explain *why)
{
    TRY(cas_anchor_check(s, why));
    if (CAS_PLANTED(CAS_PLANT_ANCHOR_LATE)) {
        return OK;
    }
    return cas_anchor_write(s, why);
}

enum err cas_store_note_root(struct cas_store *s, struct explain *why)
{
    json_t *box = cas_box_seal_key(&s->seal_key, "own root", &s->root);
    enum err err = cas_store_note(s, "root", box, why);

    json_decref(box);
    return err;
}

static enum err unlock(struct cas_store *s, const struct cas_store_options *o,
                       const struct secret *root, struct explain *why)
{
    json_t *box = cas_note_read(s->db, "root");
    SECRET_LOCAL kept;

    s->seal_key = *o->key;
    /* Release 0.1 sealed its rows under the seal key itself. */
    cas_store_use_key(s, root != NULL                                       ? root
                         : cas_box_open_key(o->key, "own root", box, &kept) ? &kept
                                                                            : o->key);
    json_decref(box);
    TRY(o->create ? OK : cas_store_adopt(s, why));
    return root == NULL ? OK : cas_store_note_root(s, why);
}

enum err cas_store_open_any_age(const struct cas_store_options *o, const struct secret *root,
                                struct cas_store **ret, struct explain *why)
{
    enum { ALIGN = _Alignof(struct cas_store) };
    void *block = OPENSSL_zalloc(sizeof(struct cas_store) + ALIGN);
    struct cas_store *s = NULL;
    enum err err = ERR_IO;

    if (block == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    s = (struct cas_store *)(((uintptr_t)block + ALIGN - 1) / ALIGN * ALIGN);
    s->block = block;
    s->anchor_fd = -1;
    s->path = strdup(o->path);
    s->anchor = strdup(o->anchor);
    s->aead = aead_open_impl(AEAD_OPENSSL);
    if (s->path == NULL || s->anchor == NULL || s->aead == NULL) {
        explain(why, "out of memory");
    } else {
        err = check_place(s, o->create, why);
    }
    if (err == OK) {
        err = cas_anchor_lock(s, why);
    }
    if (err == OK) {
        err = cas_sql_open(s, o->create, why);
    }
    if (err == OK) {
        err = unlock(s, o, root, why);
    }
    if (err != OK) {
        cas_store_close(s);
        return err;
    }
    s->is_open = true;
    *ret = s;
    return OK;
}

void cas_store_close(struct cas_store *s)
{
    if (s == NULL) {
        return;
    }
    cas_sql_close(s);
    if (s->has_key) {
        aead_key_fini(s->aead, &s->key);
    }
    aead_close_impl(s->aead);
    if (s->anchor_fd >= 0) {
        (void)close(s->anchor_fd);
    }
    free(s->history.name);
    cas_recent_clear(s);
    free(s->path);
    free(s->anchor);
    OPENSSL_clear_free(s->block, sizeof(*s) + _Alignof(struct cas_store));
}
