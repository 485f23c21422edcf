// SPDX-License-Identifier: Apache-2.0
#include "cli/data/lines.h"

#include "admin/backup/scratch.h"
#include "admin/utf.h"
#include "common/arithmetic.h"
#include "common/limits.h"
#include "os/slurp.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    CHUNK = 1 << 16,
    LINE_BYTES_MAX = 6 * (KEY_MAX + VALUE_MAX) + 1024, /* JSON may take six for one */
};

static enum err fail_io(struct explain *why)
{
    explain(why, "cannot be read: %s", strerror(errno));
    return ERR_IO;
}

/* ---- opening ---- */

static enum err fail_spill(struct explain *why)
{
    explain(why,
            "is a pipe of over %d MiB, whose rest cannot be kept in %.200s until it is validated: "
            "%s; set TMPDIR to a folder with room, or import a file",
            LINES_KEPT_MAX >> 20, scratch_folder(), strerror(errno));
    return ERR_IO;
}

static enum err spill_rest(struct lines *l, struct explain *why)
{
    uint8_t chunk[CHUNK];
    ssize_t n;

    l->rest = spill_file_new(scratch_open);
    if (l->rest == nullptr) {
        return fail_spill(why);
    }
    while ((n = TEMP_FAILURE_RETRY(read(l->fd, chunk, sizeof(chunk)))) > 0) {
        if (!spill_file_append(l->rest, (struct bytes){chunk, (size_t)n})) {
            return fail_spill(why);
        }
    }
    return n < 0 ? fail_io(why) : OK;
}

/* Keeps what cannot be read twice, or is in another encoding. */
static enum err keep(struct lines *l, bool raw, struct explain *why)
{
    bool is_all = false;
    enum utf_mark mark;

    if (slurp_first(l->fd, LINES_KEPT_MAX, &l->kept, &l->kept_n, &is_all) != SLURP_OK) {
        return fail_io(why);
    }
    mark = raw ? UTF_NO_MARK : utf_mark_of(l->kept, l->kept_n);
    l->has_mark = mark != UTF_NO_MARK;
    if (!is_all && mark > UTF_8) {
        explain(why, "is UTF-16 and longer than %d MiB; save it as UTF-8", LINES_KEPT_MAX >> 20);
        return ERR_TOO_BIG;
    }
    TRY(l->has_mark ? utf_decode(&l->kept, &l->kept_n, why) : OK);
    return is_all ? OK : spill_rest(l, why);
}

enum err lines_open(const char *path, bool raw, struct lines *ret, struct explain *why)
{
    uint8_t first[4];
    enum utf_mark mark;
    struct stat st;
    off_t from;
    ssize_t n;

    *ret = (struct lines){.is_ours = strcmp(path, "-") != 0};
    ret->fd = ret->is_ours ? open(path, O_RDONLY | O_CLOEXEC) : STDIN_FILENO;
    if (ret->fd < 0) {
        explain(why, "cannot be opened: %s", strerror(errno));
        ret->is_ours = false;
        return ERR_IO;
    }
    from = lseek(ret->fd, 0, SEEK_CUR);
    if (fstat(ret->fd, &st) != 0 || !S_ISREG(st.st_mode) || from < 0) {
        return keep(ret, raw, why);
    }
    n = pread(ret->fd, first, sizeof(first), from);
    if (n < 0) {
        return fail_io(why);
    }
    mark = raw ? UTF_NO_MARK : utf_mark_of(first, (size_t)n);
    if (mark > UTF_8) {
        return keep(ret, raw, why);
    }
    ret->has_mark = mark == UTF_8;
    ret->from = ret->at = (uint64_t)from + (mark == UTF_8 ? 3 : 0);
    return OK;
}

enum err lines_set_encoding(struct lines *l, const char *name, struct explain *why)
{
    const struct bytes newline = {(const uint8_t *)"\n", 1};
    uint8_t converted[8];
    size_t n = 0;

    if (l->has_mark) {
        return OK;
    }
    if (utf_convert(name, newline, (struct mbytes){converted, sizeof(converted)}, &n) ==
        UTF_UNKNOWN_ENCODING) {
        explain(why, "this system knows no encoding '%.40s'; 'iconv -l' lists them", name);
        return ERR_USAGE;
    }
    if (!bytes_equal((struct bytes){converted, n}, newline)) {
        explain(why, "%.40s has other line ends than ASCII; convert it with 'iconv -t UTF-8'",
                name);
        return ERR_USAGE;
    }
    l->encoding = name;
    return OK;
}

void lines_close(struct lines *l)
{
    free(l->converted);
    if (l->is_ours) {
        (void)close(l->fd);
    }
    free(l->kept);
    spill_file_free(l->rest);
    free(l->buffer);
    *l = (struct lines){0};
}

void lines_rewind(struct lines *l)
{
    l->at = l->from;
    l->next = l->end = l->searched = 0;
    l->number = l->array_newlines = 0;
    l->array = (struct json_array){0};
}

/* ---- reading ---- */

/* The next bytes of this reading; 0 at its end. */
static ssize_t take(struct lines *l, uint8_t *to, size_t room)
{
    ssize_t n;

    if (l->kept != NULL && l->at < l->kept_n) {
        size_t left = l->kept_n - l->at;

        n = (ssize_t)(room < left ? room : left);
        memcpy(to, l->kept + l->at, (size_t)n);
    } else if (l->rest != NULL) {
        const uint64_t at = l->at - l->kept_n;
        const struct mbytes part = {to, lesser(room, spill_file_size(l->rest) - at)};

        n = spill_file_read(l->rest, at, part) ? (ssize_t)part.n : -1;
    } else {
        n = l->kept != NULL ? 0 : TEMP_FAILURE_RETRY(pread(l->fd, to, room, (off_t)l->at));
    }
    l->at += n < 0 ? 0 : (uint64_t)n;
    return n;
}

/* A tab in the first line makes it a plain record, whatever its key looks like. */
static bool begins_array(const uint8_t *p, size_t n)
{
    const uint8_t *newline = memchr(p, '\n', n);

    return json_array_begins(p, n) &&
           memchr(p, '\t', newline == NULL ? n : (size_t)(newline - p)) == NULL;
}

enum err lines_find_form(struct lines *l, bool may_be_array, struct explain *why)
{
    uint8_t chunk[4096];
    bool has_cr = false;
    ssize_t n = take(l, chunk, sizeof(chunk));

    l->is_array = may_be_array && n > 0 && begins_array(chunk, (size_t)n);
    while (!l->is_array && n > 0 && memchr(chunk, '\n', (size_t)n) == NULL) {
        has_cr |= memchr(chunk, '\r', (size_t)n) != NULL;
        n = take(l, chunk, sizeof(chunk));
    }
    l->ends_in_cr = has_cr && n == 0;
    lines_rewind(l);
    return n < 0 ? fail_io(why) : OK;
}

/* Room for more behind the unread bytes. */
static enum err make_room(struct lines *l, struct explain *why)
{
    size_t n = l->end - l->next, cap = l->cap == 0 ? CHUNK : l->cap;
    uint8_t *grown;

    if (n > LINE_BYTES_MAX) {
        explain(why, "line %llu is longer than a key and a value can be",
                (unsigned long long)l->number + 1);
        return ERR_TOO_BIG;
    }
    if (l->next > 0) {
        memmove(l->buffer, l->buffer + l->next, n);
        l->next = 0;
        l->end = n;
    }
    if (l->cap != 0 && l->cap - n >= CHUNK / 2) {
        return OK;
    }
    cap = l->cap == 0 ? cap : 2 * cap;
    grown = realloc(l->buffer, cap);
    if (grown == NULL) {
        explain(why, "this process is out of memory");
        return ERR_FULL;
    }
    l->buffer = grown;
    l->cap = cap;
    return OK;
}

static enum err convert(struct lines *l, struct line *line, struct explain *why)
{
    const size_t room = 4 * line->n + 16;
    uint8_t *to = realloc(l->converted, room);

    if (to == NULL) {
        explain(why, "this process is out of memory");
        return ERR_FULL;
    }
    l->converted = to;
    if (utf_convert(l->encoding, (struct bytes){line->p, line->n}, (struct mbytes){to, room},
                    &line->n) != UTF_DONE) {
        explain(why, "line %llu is not in the encoding that --encoding names",
                (unsigned long long)line->number);
        return ERR_MALFORMED;
    }
    line->p = to;
    return OK;
}

static enum err hand_over(struct lines *l, size_t n, bool is_ended, struct line *ret,
                          struct explain *why)
{
    *ret = (struct line){l->buffer + l->next, n, ++l->number, is_ended};
    l->next += n + (is_ended ? 1 : 0);
    l->searched = 0;
    return l->encoding != nullptr ? convert(l, ret, why) : OK;
}

static enum err fail_array(const struct lines *l, const char *what, struct explain *why)
{
    explain(why, "line %llu: %s", (unsigned long long)l->number + 1, what);
    return ERR_MALFORMED;
}

/* `number` counts the newlines before the object. */
static enum err next_object(struct lines *l, struct line *ret, struct explain *why)
{
    for (;;) {
        ssize_t got;

        while (l->searched < l->end - l->next) {
            const uint8_t byte = l->buffer[l->next + l->searched];

            switch (json_array_step(&l->array, byte)) {
            case JSON_ARRAY_BETWEEN:
                l->number += byte == '\n';
                l->next++;
                break;
            case JSON_ARRAY_INSIDE:
                l->array_newlines += byte == '\n';
                l->searched++;
                break;
            case JSON_ARRAY_LAST:
                TRY(hand_over(l, l->searched + 1, false, ret, why));
                l->number = ret->number - 1 + l->array_newlines;
                l->array_newlines = 0;
                return OK;
            case JSON_ARRAY_WRONG:
                return fail_array(
                    l, "a JSON array of records has only objects, with commas between them", why);
            }
        }
        TRY(make_room(l, why));
        got = take(l, l->buffer + l->end, l->cap - l->end);
        if (got < 0) {
            return fail_io(why);
        }
        if (got == 0) {
            return l->array.state == JSON_ARRAY_OUTSIDE
                       ? ERR_NOT_FOUND
                       : fail_array(l, "the JSON array has no end; was the file cut off?", why);
        }
        l->end += (size_t)got;
    }
}

enum err lines_next(struct lines *l, struct line *ret, struct explain *why)
{
    if (l->is_array) {
        return next_object(l, ret, why);
    }
    for (;;) {
        size_t n = l->end - l->next;
        const uint8_t *newline = n == l->searched
                                     ? NULL
                                     : memchr(l->buffer + l->next + l->searched,
                                              l->ends_in_cr ? '\r' : '\n', n - l->searched);
        ssize_t got;

        if (newline != NULL) {
            return hand_over(l, (size_t)(newline - l->buffer) - l->next, true, ret, why);
        }
        l->searched = n;
        TRY(make_room(l, why));
        got = take(l, l->buffer + l->end, l->cap - l->end);
        if (got < 0) {
            return fail_io(why);
        }
        if (got == 0) {
            if (n == 0) {
                return ERR_NOT_FOUND;
            }
            return hand_over(l, n, false, ret, why);
        }
        l->end += (size_t)got;
    }
}
