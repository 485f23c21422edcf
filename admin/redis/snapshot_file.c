// SPDX-License-Identifier: Apache-2.0
/* Recognises and opens the files of Redis. All but a plain file are copied to a spool. */
#include "admin/redis/snapshot.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

enum { FIRST_BYTES = 16, CHUNK = 64 << 10, SHORT_PIPE_TRIES = 100, SHORT_PIPE_MS = 10 };

/* ---- recognising ---- */

static bool has_suffix(const char *text, const char *suffix)
{
    return strlen(text) >= strlen(suffix) &&
           strcmp(text + strlen(text) - strlen(suffix), suffix) == 0;
}

static int open_path(const char *path)
{
    return strcmp(path, "-") == 0 ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
                                  : open(path, O_RDONLY | O_CLOEXEC);
}

static ssize_t peek_pipe(int fd, uint8_t to[static FIRST_BYTES])
{
    int copy[2];
    ssize_t n;

    if (pipe2(copy, O_CLOEXEC) != 0) {
        return -1;
    }
    n = tee(fd, copy[1], FIRST_BYTES, 0);
    n = n > 0 ? read(copy[0], to, FIRST_BYTES) : -1;
    (void)close(copy[0]);
    (void)close(copy[1]);
    return n;
}

/* A pipe's writer may send the first bytes in several parts. */
static struct bytes peek(int fd, uint8_t to[static FIRST_BYTES])
{
    const off_t at = lseek(fd, 0, SEEK_CUR);
    ssize_t n = at >= 0 ? pread(fd, to, FIRST_BYTES, at) : peek_pipe(fd, to);
    bool is_open = at < 0;

    for (int i = 0; i < SHORT_PIPE_TRIES && is_open && n > 0 && n < FIRST_BYTES; i++) {
        is_open = poll(&(struct pollfd){.fd = fd}, 1, SHORT_PIPE_MS) == 0;
        n = peek_pipe(fd, to);
    }
    return (struct bytes){to, n > 0 ? (size_t)n : 0};
}

static bool is_gzip(struct bytes first)
{
    return word_has_prefix(first, word_of("\x1f\x8b\x08"));
}

bool snapshot_begins_with_command(struct bytes first)
{
    struct reader r = {.rest = first};
    int64_t seconds;

    if (word_has_prefix(first, word_of("#TS:"))) {
        return first.n >= FIRST_BYTES && first.p[14] == '\r' &&
               word_to_integer((struct bytes){first.p + 4, 10}, &seconds);
    }
    return token_next(&r).type == '*' && get_u8(&r) == '$';
}

static int is_manifest(const struct dirent *entry)
{
    return has_suffix(entry->d_name, ".manifest") &&
           !word_has_prefix(word_of(entry->d_name), word_of("temp-"));
}

/* Returns how many manifests the folder has, and the path of one. */
static int find_manifest(const char *folder, char to[static PATH_MAX])
{
    struct dirent **found = NULL;
    const int n = scandir(folder, &found, is_manifest, NULL);

    for (int i = 0; i < n; i++) {
        (void)snprintf(to, PATH_MAX, "%.3800s/%s", folder, found[i]->d_name);
        free(found[i]);
    }
    free(found);
    return n;
}

static bool is_manifest_file(const char *path, struct bytes first)
{
    return has_suffix(path, ".manifest") && word_has_prefix(first, word_of("file "));
}

bool snapshot_is_at(const char *path)
{
    uint8_t room[FIRST_BYTES];
    char manifest[PATH_MAX];
    const int fd = open_path(path);
    const struct bytes first = fd < 0 ? (struct bytes){0} : peek(fd, room);

    if (fd >= 0) {
        (void)close(fd);
    }
    return rdb_is_file(first) || is_gzip(first) || snapshot_begins_with_command(first) ||
           is_manifest_file(path, first) || find_manifest(path, manifest) > 0;
}

/* ---- copying ---- */

/* Appends the file to the spool, decompressed if it is gzipped, and closes it. */
static void copy_file(struct snapshot *s, struct gateway_child *g, int fd, const char *name)
{
    static uint8_t chunk[CHUNK];
    gzFile file = fd < 0 ? NULL : gzdopen(fd, "rb");
    int n, error = Z_ERRNO;

    while (file != NULL && outcome_is_good(g->outcome) && (n = gzread(file, chunk, CHUNK)) > 0) {
        const struct bytes part = {chunk, (size_t)n};

        if (s->spool.length == 0 && !gzdirect(file) && !rdb_is_file(part) &&
            !snapshot_begins_with_command(part)) {
            (void)outcome_fail(g->outcome, AVO_USAGE,
                               "%s is gzipped, but holds no file of Redis; for text, use 'gunzip < "
                               "FILE | avocado import -'",
                               name);
        }
        spool_write(&s->spool, g->outcome, part);
        g->meanwhile(g->arg);
    }
    if (file != NULL) {
        (void)gzerror(file, &error);
    }
    if (error != Z_OK) {
        (void)outcome_fail(g->outcome, AVO_USAGE, "%s cannot be read: %s", name,
                           error == Z_ERRNO ? strerror(errno) : "its gzip data is cut or damaged");
    }
    (void)gzclose(file);
}

/* ---- append-only folders ---- */

/* Redis quotes a name that has blanks. A name that needs escapes is refused. */
static struct bytes next_field(struct reader *r)
{
    const uint8_t last = r->rest.n > 0 && r->rest.p[0] == '"' ? get_u8(r) : ' ';
    const uint8_t *end = r->rest.n == 0 ? NULL : memchr(r->rest.p, last, r->rest.n);
    const struct bytes field = get_bytes(r, end == NULL ? r->rest.n : (size_t)(end - r->rest.p));

    (void)get_bytes(r, last == '"');
    (void)get_bytes(r, r->rest.n > 0);
    return field;
}

bool manifest_parse_line(struct bytes line, struct manifest_entry *ret)
{
    struct reader r = {.rest = line};

    memset(ret, 0, sizeof(*ret));
    while (r.rest.n > 0 && !r.failed) {
        const struct bytes name = next_field(&r), value = next_field(&r);

        if (word_is(name, "file") && value.n < sizeof(ret->name) && ret->name[0] == '\0') {
            bytes_copy((uint8_t *)ret->name, value);
        } else if (word_is(name, "type") && value.n == 1) {
            ret->type = (char)value.p[0];
        }
    }
    return !r.failed && ret->name[0] != '\0' && strpbrk(ret->name, "/\\") == NULL &&
           (ret->type == 'b' || ret->type == 'i' || ret->type == 'h');
}

/* Returns the number of files. */
static size_t copy_listed(struct snapshot *s, struct gateway_child *g, const char *path,
                          FILE *manifest, char type)
{
    const char *slash = strrchr(path, '/');
    char line[1024], file[PATH_MAX];
    struct manifest_entry entry;
    size_t n = 0;

    rewind(manifest);
    while (outcome_is_good(g->outcome) && fgets(line, sizeof(line), manifest) != NULL) {
        const struct bytes text = {(const uint8_t *)line, strcspn(line, "\r\n")};

        if (line[0] == '#') {
            continue;
        }
        if (!manifest_parse_line(text, &entry)) {
            (void)outcome_fail(g->outcome, AVO_USAGE, "%s has a malformed line: %s", path,
                               excerpt_of(text, 100).text);
        } else if (entry.type == type) {
            (void)snprintf(file, sizeof(file), "%.*s%s",
                           slash == NULL ? 0 : (int)(slash - path) + 1, path, entry.name);
            copy_file(s, g, open(file, O_RDONLY | O_CLOEXEC),
                      excerpt_of(word_of(file), SIZE_MAX).text);
            n++;
        }
    }
    return n;
}

static void copy_folder(struct snapshot *s, struct gateway_child *g, const char *path)
{
    FILE *manifest = fopen(path, "re");

    s->is_append_only = true;
    if (manifest == NULL) {
        copy_file(s, g, -1, path);
        return;
    }
    const size_t bases_n = copy_listed(s, g, path, manifest, 'b');

    if (copy_listed(s, g, path, manifest, 'i') + bases_n == 0) {
        (void)outcome_fail(g->outcome, AVO_USAGE, "%s lists no file", path);
    }
    (void)fclose(manifest);
}

void snapshot_open(struct snapshot *s, struct gateway_child *g, const char *path)
{
    uint8_t room[FIRST_BYTES];
    char manifest[PATH_MAX];
    const int manifests_n = find_manifest(path, manifest), fd = open_path(path);
    const off_t at = fd < 0 ? -1 : lseek(fd, 0, SEEK_CUR);
    const struct bytes first = at < 0 ? (struct bytes){0} : peek(fd, room);

    *s = (struct snapshot){.name = strcmp(path, "-") == 0 ? "standard input" : path, .fd = -1};
    if (at < 0 || is_gzip(first)) {
        copy_file(s, g, fd, s->name);
    } else if (manifests_n > 1) {
        (void)close(fd);
        (void)outcome_fail(g->outcome, AVO_USAGE, "%s has several manifests; name one", path);
    } else if (manifests_n == 1 || is_manifest_file(path, first)) {
        (void)close(fd);
        copy_folder(s, g, manifests_n == 1 ? manifest : path);
    } else {
        s->fd = fd;
        s->offset = (uint64_t)at;
    }
    if (strstr(basename(path), ".incr.aof") != NULL ||
        strstr(basename(path), ".base.aof") != NULL) {
        (void)outcome_fail(g->outcome, AVO_USAGE,
                           "%s is only a part of an append-only folder; name that folder instead",
                           path);
    }
}
