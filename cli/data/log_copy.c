// SPDX-License-Identifier: Apache-2.0
#include "cli/data/log_copy.h"

#include "os/file_identity.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"

#include <openssl/sha.h>

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    BUFFER_BYTES = 1 << 20, /* The file is searched backwards in parts of this size. */
};

struct log_copy {
    char path[PATH_MAX], cursor_path[PATH_MAX];
    int fd, lock;
    int error;                    /* of the first failure; 0: none */
    char cursor[LOG_CURSOR_TEXT]; /* of the last line; "": there has been none */
    /* After a gap the reader may repeat records, so the file's lines are then looked up here. */
    uint64_t *known;
    size_t known_n;
    bool has_known;
    size_t batch_n;
    char batch[BUFFER_BYTES];
};

/* ---- lines that the file has ---- */

/* A gap that has a time is the same gap whichever cursor it comes with, and whether or not its end
 * is known by then. */
static uint64_t identity_of(const char *line, size_t n)
{
    static const char timed[] = "{\"time\":\"", gap[] = "\",\"event\":\"gap\"";
    const char *period = strstr(line, ",\"from\":");
    const char *rest = period != NULL ? period : strstr(line, ",\"cursor\":\"");
    uint8_t hash[SHA256_DIGEST_LENGTH];
    uint64_t identity;

    if (rest != NULL && strncmp(line, timed, strlen(timed)) == 0 && strstr(line, gap) != NULL) {
        n = (size_t)(rest - line);
    }
    (void)SHA256((const uint8_t *)line, n, hash);
    memcpy(&identity, hash, sizeof(identity));
    return identity;
}

static int compare(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

static bool read_identities(struct log_copy *c, FILE *from)
{
    size_t line_size = 0, capacity = 0;
    char *line = NULL;
    bool is_good = true;
    ssize_t n;

    c->known_n = 0;
    while (is_good && (n = getline(&line, &line_size, from)) > 0) {
        if (c->known_n == capacity) {
            uint64_t *more = reallocarray(c->known, capacity = 2 * capacity + 1024, sizeof(*more));

            is_good = more != NULL;
            c->known = is_good ? more : c->known;
        }
        if (is_good) {
            c->known[c->known_n++] = identity_of(line, (size_t)n - 1);
        }
    }
    free(line);
    return is_good && feof(from);
}

static void load_known(struct log_copy *c)
{
    FILE *from = fopen(c->path, "re");

    if (from == NULL ? errno != ENOENT : !read_identities(c, from)) {
        c->error = errno;
    }
    if (from != NULL) {
        (void)fclose(from);
    }
    c->has_known = c->known_n > 0;
    if (c->has_known) {
        qsort(c->known, c->known_n, sizeof(*c->known), compare);
    }
}

static bool is_known(const struct log_copy *c, const char *line)
{
    const uint64_t identity = c->has_known ? identity_of(line, strlen(line)) : 0;

    return c->has_known &&
           bsearch(&identity, c->known, c->known_n, sizeof(*c->known), compare) != NULL;
}

/* ---- opening ---- */

static enum err fail(const struct log_copy *c, int error, struct explain *why)
{
    explain(why, "--append %s: %s; the next start goes on where the copy has ended", c->path,
            strerror(error));
    return ERR_IO;
}

/* Returns whether the line is a record. Release 0.7 has also written its errors into such files. */
static bool take_last_line(struct log_copy *c, const char *line, size_t n, bool *ret_is_gap)
{
    json_t *record = json_loadb(line, n, JSON_ALLOW_NUL, NULL);
    const char *text = field_text(record, "cursor");
    const bool is_record = log_cursor_parse(text, &(struct log_cursor){0});

    if (is_record) {
        (void)snprintf(c->cursor, sizeof(c->cursor), "%s", text);
        *ret_is_gap = field_is(record, "event", "gap");
    }
    json_decref(record);
    return is_record;
}

static size_t start_of_line(const char *text, size_t end)
{
    const char *before = memrchr(text, '\n', end);

    return before == NULL ? 0 : (size_t)(before - text) + 1;
}

/* Finds the last record, reading backwards a part at a time. Sets *ret_size behind the last
 * complete line. Returns false if the file cannot be read. */
static bool find_last_record(struct log_copy *c, off_t *ret_size, bool *ret_is_gap)
{
    bool has_complete_line = false;

    for (off_t until = *ret_size; until > 0;) {
        const off_t from = until > BUFFER_BYTES ? until - BUFFER_BYTES : 0;
        size_t end = (size_t)(until - from);

        if (pread(c->fd, c->batch, end, from) != (ssize_t)end) {
            return false;
        }
        end = start_of_line(c->batch, end);
        if (!has_complete_line) {
            *ret_size = from + (off_t)end;
            has_complete_line = end > 0;
        }
        for (size_t start; end > 0; end = start) {
            start = start_of_line(c->batch, end - 1);
            if (start == 0 && from > 0) { /* It may begin in the part before this one. */
                break;
            }
            if (take_last_line(c, c->batch + start, end - start, ret_is_gap)) {
                return true;
            }
        }
        until = from + (off_t)end < until ? from + (off_t)end : from;
    }
    return true;
}

/* Whether a file without a record holds the torn start of a copy, errors of release 0.7, or the
 * zeros that a power cut can leave. Any other file must not be cut. */
static bool may_be_copy(const struct log_copy *c)
{
    static const char starts[][16] = {"{\"time\":", "{\"status\":", ""};
    char first[sizeof(starts[0])];
    const ssize_t n = pread(c->fd, first, sizeof(first), 0);

    for (size_t i = 0; n >= 0 && i < countof(starts); i++) {
        const size_t length = starts[i][0] == '\0' ? sizeof(first) : strlen(starts[i]);

        if (memcmp(first, starts[i], (size_t)n < length ? (size_t)n : length) == 0) {
            return true;
        }
    }
    return false;
}

static enum err resume(struct log_copy *c, struct explain *why)
{
    bool is_gap = false;
    struct stat st;
    off_t size;

    if (fstat(c->fd, &st) != 0) {
        return fail(c, errno, why);
    }
    size = st.st_size;
    if (S_ISREG(st.st_mode) && !find_last_record(c, &size, &is_gap)) {
        return fail(c, errno, why);
    }
    if (!S_ISREG(st.st_mode) || (c->cursor[0] == '\0' && !may_be_copy(c))) {
        explain(why, "--append %s: this is no copy of the access log; name a new file", c->path);
        return ERR_USAGE;
    }
    if (size != st.st_size && ftruncate(c->fd, size) != 0) {
        return fail(c, errno, why);
    }
    if (c->cursor[0] == '\0' && access(c->cursor_path, F_OK) == 0) {
        (void)slurp_into(AT_FDCWD, c->cursor_path, c->cursor, sizeof(c->cursor));
        if (!log_cursor_parse(c->cursor, &(struct log_cursor){0})) {
            explain(why, "%s holds no cursor; delete it to copy the whole log", c->cursor_path);
            return ERR_IO;
        }
    }
    if (is_gap) {
        load_known(c);
    }
    return OK;
}

static int open_file(const char *path)
{
    return open(path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0640);
}

static bool save_cursor(const struct log_copy *c)
{
    return c->cursor[0] == '\0' ||
           (fdatasync(c->fd) == 0 &&
            replace_file(AT_FDCWD, c->cursor_path, 0640, c->cursor, strlen(c->cursor)));
}

static enum err open_files(struct log_copy *c, const char *path, struct explain *why)
{
    char lock[PATH_MAX];

    (void)snprintf(c->path, sizeof(c->path), "%s", path);
    (void)snprintf(lock, sizeof(lock), "%s.lock", path);
    if (snprintf(c->cursor_path, sizeof(c->cursor_path), "%s.cursor", path) >= PATH_MAX) {
        return fail(c, ENAMETOOLONG, why);
    }
    if ((c->fd = open_file(path)) < 0 || (c->lock = open_file(lock)) < 0) {
        return fail(c, errno, why);
    }
    if (flock(c->lock, LOCK_EX | LOCK_NB) != 0) {
        explain(why, "--append %s: another 'avocado audit' writes this file; stop that first",
                path);
        return ERR_BUSY;
    }
    TRY(resume(c, why));
    return save_cursor(c) ? OK : fail(c, errno, why);
}

enum err log_copy_open(const char *path, struct log_copy **ret, struct log_cursor *cursor,
                       struct explain *why)
{
    struct log_copy *c = calloc(1, sizeof(*c));
    enum err err;

    if (c == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    c->fd = c->lock = -1;
    err = open_files(c, path, why);
    if (err != OK) {
        log_copy_close(c);
        return err;
    }
    if (c->cursor[0] != '\0') {
        (void)log_cursor_parse(c->cursor, cursor);
    }
    *ret = c;
    return OK;
}

/* ---- writing ---- */

static bool follow_rotation(struct log_copy *c)
{
    if (!file_is_at(c->fd, c->path)) {
        (void)close(c->fd);
        c->fd = open_file(c->path);
    }
    return c->fd >= 0;
}

/* An ordinary stop waits for the cursor, so that a rotation afterwards repeats nothing. */
static void write_batch(struct log_copy *c)
{
    sigset_t all, before;

    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_BLOCK, &all, &before);
    if (c->error == 0 && c->batch_n > 0 &&
        !(follow_rotation(c) && write_fully(c->fd, c->batch, c->batch_n) && save_cursor(c))) {
        c->error = errno == 0 ? EIO : errno;
    }
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    c->batch_n = 0;
}

void log_copy_add(struct log_copy *c, const struct log_record *r, const char *line)
{
    const size_t n = strlen(line);

    /* The cluster has lost the end of its log, or the reader's place in it. The oldest records
     * follow, and the file may have them. */
    if (r->kind == RECORD_CURSOR_GONE) {
        write_batch(c);
        load_known(c);
    } else if (is_known(c, line)) {
        return;
    }
    if (c->batch_n + n + 1 > sizeof(c->batch)) {
        write_batch(c);
    }
    memcpy(c->batch + c->batch_n, line, n);
    c->batch[c->batch_n + n] = '\n';
    c->batch_n += n + 1;
    (void)log_cursor_format(&r->cursor, c->cursor);
}

enum err log_copy_flush(struct log_copy *c, struct explain *why)
{
    write_batch(c);
    return c->error == 0 ? OK : fail(c, c->error, why);
}

void log_copy_close(struct log_copy *c)
{
    if (c == NULL) {
        return;
    }
    if (c->fd >= 0) {
        (void)close(c->fd);
    }
    if (c->lock >= 0) {
        (void)close(c->lock);
    }
    free(c->known);
    free(c);
}
