// SPDX-License-Identifier: Apache-2.0
/* Notices that the files of an open state are gone, and writes them again. SQLite's cache holds the
 * whole state, so this needs nothing of the former file. CAS-92 */
#include "trusted/cas/store/cas_store_internal.h"

#include "common/arithmetic.h"
#include "os/clock.h"
#include "os/file_identity.h"
#include "os/replace.h"
#include "trusted/config/explain.h"

#include <inttypes.h>
#include <sys/file.h>

static const char journal_suffix[] = "-journal";

static const char *beside(const struct cas_store *s, const char *suffix, char to[static PATH_MAX])
{
    return snprintf(to, PATH_MAX, "%s%s", s->path, suffix) < PATH_MAX ? to : "";
}

/* It reads through SQLite's descriptor, because closing another one would release the lock. */
static bool file_matches_cache(const struct cas_store *s)
{
    sqlite3_int64 n = 0;
    unsigned char *image = sqlite3_serialize(s->db, "main", &n, 0), chunk[4096];
    sqlite3_file *file = NULL;
    bool matches = image != NULL && sqlite3_file_control(s->db, "main", SQLITE_FCNTL_FILE_POINTER,
                                                         (void *)&file) == SQLITE_OK;

    for (sqlite3_int64 at = 0; matches && at < n; at += (sqlite3_int64)sizeof(chunk)) {
        const size_t length = lesser((size_t)(n - at), sizeof(chunk));

        matches = file->pMethods->xRead(file, chunk, (int)length, at) == SQLITE_OK &&
                  memcmp(chunk, image + at, length) == 0;
    }
    sqlite3_free(image);
    return matches;
}

static bool is_state_in_place(struct cas_store *s)
{
    char journal[PATH_MAX];
    const bool has_journal = access(beside(s, journal_suffix, journal), F_OK) == 0;
    struct stat now;

    if (stat(s->path, &now) != 0 || !file_is_same(&now, &s->stamp)) {
        return false;
    }
    /* SQLite keeps its rollback journal open, too. Without that file a crash could tear a
     * commit. */
    if (s->has_journal_file && !has_journal) {
        return false;
    }
    if (s->stamp_changes != sqlite3_total_changes(s->db)) {
        s->stamp_changes = sqlite3_total_changes(s->db);
        s->stamp = now;
        s->has_journal_file = has_journal;
    }
    if (now.st_size != s->stamp.st_size) {
        return false;
    }
    /* `touch` changes only the time, and so may a network file system. */
    if ((now.st_mtim.tv_sec != s->stamp.st_mtim.tv_sec ||
         now.st_mtim.tv_nsec != s->stamp.st_mtim.tv_nsec) &&
        !file_matches_cache(s)) {
        return false;
    }
    s->stamp = now;
    return true;
}

static bool is_anchor_in_place(const struct cas_store *s)
{
    struct stat now;

    return s->anchor_fd < 0 ||
           (stat(s->anchor, &now) == 0 && file_is_same(&now, &s->anchor_stamp) &&
            now.st_size == s->anchor_stamp.st_size);
}

bool cas_store_is_in_place(struct cas_store *s)
{
    return is_state_in_place(s) && is_anchor_in_place(s);
}

static bool has_other_holder(const struct cas_store *s)
{
    struct stat now;
    const bool is_ours = stat(s->anchor, &now) == 0 && file_is_same(&now, &s->anchor_stamp);
    const int fd = is_ours ? -1 : open(s->anchor, O_RDWR | O_CLOEXEC);
    const bool is_locked = fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK;

    if (fd >= 0) {
        (void)close(fd);
    }
    return is_locked;
}

/* A rollback journal of the other state would be applied to ours. False: see errno. */
static bool clear_path(const struct cas_store *s)
{
    char suffix[64], journal[PATH_MAX], aside[PATH_MAX];
    const int n = snprintf(suffix, sizeof(suffix), ".aside-%" PRIu64, clock_wall_ns() / 1000000);

    (void)beside(s, journal_suffix, journal);
    if (!rename_flushed(AT_FDCWD, s->path, beside(s, suffix, aside))) {
        return errno == ENOENT && (unlink(journal) == 0 || errno == ENOENT);
    }
    memcpy(suffix + n, journal_suffix, sizeof(journal_suffix));
    return rename_flushed(AT_FDCWD, journal, beside(s, suffix, aside)) || errno == ENOENT;
}

static enum err write_file(const struct cas_store *s, struct explain *why)
{
    sqlite3_int64 n = 0;
    unsigned char *image = sqlite3_serialize(s->db, "main", &n, 0);
    struct replacement r;
    bool good;

    if (image == NULL) {
        return cas_sql_error(s, "cannot be read from memory", why);
    }
    good = replace_begin(&r, AT_FDCWD, s->path, 0600) && write_fully(r.fd, image, (size_t)n) &&
           clear_path(s) && replace_commit(&r);
    replace_end(&r);
    if (!good) {
        explain(why, "%s cannot be written: %s", s->path, strerror(errno));
    }
    sqlite3_free(image);
    return good ? OK : ERR_IO;
}

static enum err skip_row(void *ctx, const struct cas_row *row)
{
    (void)ctx;
    (void)row;
    return OK;
}

struct connection {
    sqlite3 *db;
    sqlite3_stmt *put, *remove, *find, *oldest;
    struct stat stamp;
};

static struct connection exchange(struct cas_store *s, struct connection next)
{
    const struct connection former = {s->db, s->put, s->remove, s->find, s->oldest, s->stamp};

    s->db = next.db;
    s->put = next.put;
    s->remove = next.remove;
    s->find = next.find;
    s->oldest = next.oldest;
    s->stamp = next.stamp;
    return former;
}

/* The host may have exchanged the new file already, so it counts only if all its rows are those of
 * the state in memory. Until then the former connection, which has the only copy, stays open. */
static enum err switch_to_new_file(struct cas_store *s, struct explain *why)
{
    struct connection kept = exchange(s, (struct connection){0});
    enum err err = cas_sql_open(s, false, why);

    if (err == OK) {
        err = cas_store_read(s, skip_row, NULL, why);
    }
    if (err == OK) {
        kept = exchange(s, kept);
        s->has_journal_file = false;
    } else {
        (void)unlink(s->path);
    }
    cas_sql_close(s);
    (void)exchange(s, kept);
    return err;
}

enum err cas_store_rewrite(struct cas_store *s, struct explain *why)
{
    if (has_other_holder(s)) {
        explain(why, "%s belongs to another CAS that runs", s->anchor);
        return ERR_BUSY;
    }
    if (!is_state_in_place(s)) {
        TRY(write_file(s, why));
        TRY(switch_to_new_file(s, why));
    }
    return cas_anchor_write(s, why);
}
